//! Appends without conditions that wait at the same time share one write. A log has one writer at a
//! time anyway, so this saves a commit for each of them. An append that comes alone does not wait.
//!
//! *Invariant*: each append is still kept whole or not at all, and gets its own result. If the
//! shared write is refused, its appends are tried one by one.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use super::error::Error;
use super::event::NewEvent;
use super::plan::{Append, Plan};
use super::table::LogTable;
use crate::db::{Database, DbError, Fate, WriteId};
use crate::limits::{APPEND_EVENTS_MAX, PAGE_BYTES_MAX};

/// Most appends in the queue. Further callers wait before it.
const QUEUED_MAX: usize = 1024;

struct Waiting {
    events: Vec<NewEvent>,
    answer: oneshot::Sender<Result<u64, Error>>,
}

/// The queue of a task that writes. The task ends after the last clone is dropped.
#[derive(Clone)]
pub(super) struct Combiner(mpsc::Sender<Waiting>);

impl Combiner {
    pub(super) fn spawn(db: Arc<dyn Database>, log: LogTable) -> Combiner {
        let (sender, mut queue) = mpsc::channel(QUEUED_MAX);
        tokio::spawn(async move {
            let mut waiting = Vec::new();
            while !waiting.is_empty() || queue.recv_many(&mut waiting, APPEND_EVENTS_MAX).await > 0
            {
                // A caller that has given up before its turn wants no write.
                waiting.retain(|append: &Waiting| !append.answer.is_closed());
                let group: Vec<_> = waiting.drain(..group_size(&waiting)).collect();
                write_group(&*db, &log, group).await;
            }
        });
        Combiner(sender)
    }

    pub(super) async fn append(&self, events: Vec<NewEvent>) -> Result<u64, Error> {
        const ENDED: &str = "the runtime that opened the log has ended";
        let (answer, answered) = oneshot::channel();
        let queued = self.0.send(Waiting { events, answer }).await;
        queued.map_err(|_| DbError::Refused(ENDED.to_owned()))?;
        answered.await.map_err(|_| DbError::OutcomeUnknown(ENDED.to_owned()))?
    }
}

/// Returns how many of the first appends fit into one write. The first one always does.
fn group_size(waiting: &[Waiting]) -> usize {
    let (mut events, mut bytes) = (0, 0);
    let fits = |append: &&Waiting| {
        events += append.events.len();
        bytes += append.events.iter().map(NewEvent::bytes).sum::<usize>();
        events <= APPEND_EVENTS_MAX && bytes <= PAGE_BYTES_MAX
    };
    waiting.iter().take_while(fits).count().max(1).min(waiting.len())
}

async fn write_group(db: &dyn Database, log: &LogTable, group: Vec<Waiting>) {
    if group.is_empty() {
        return;
    }
    let events: Vec<_> = group.iter().flat_map(|append| append.events.clone()).collect();
    let mut later = events.len() as u64;
    let shared = write(db, log, events).await;
    let is_alone = group.len() == 1;
    for Waiting { events, answer } in group {
        later -= events.len() as u64;
        let result = match &shared {
            Ok(head) => Ok(head - later),
            Err(Error::Db(error)) if error.fate() != Fate::Reject => Err(error.clone().into()),
            Err(error) if is_alone => Err(error.clone()),
            Err(_) => write(db, log, events).await,
        };
        // An error means that the caller has given up.
        let _ = answer.send(result);
    }
}

async fn write(db: &dyn Database, log: &LogTable, events: Vec<NewEvent>) -> Result<u64, Error> {
    let (plan, batch) = Plan::new(vec![Append { log, events, only_if: Vec::new() }], None)?;
    Ok(plan.heads(db.write(&WriteId::random(), batch).await)?[0])
}
