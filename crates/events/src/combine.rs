//! Group commit: concurrent writes share one transaction. A single write is not delayed.
//!
//! *Invariant*: each write stays atomic, and gets its own result. If the database refuses a group,
//! each of its writes is retried in its own transaction. So no write fails because of another.

use std::iter::zip;

use futures::future::join_all;
use tokio::sync::{mpsc, oneshot};

use crate::db::DbError;
use crate::limits::PAGE_BYTES_MAX;

/// Capacity of the queue. Further callers wait for room.
const QUEUED_MAX: usize = 1024;

/// A log or a data store, which can commit several writes in one transaction.
pub(crate) trait GroupCommitter: Send + Sync + 'static {
    /// An event or an operation. A write is a list of them.
    type Item: Send + Sync;
    type Output: Send;
    type Error: Clone + From<DbError> + Send + Sync;

    /// Most items in one transaction.
    const ITEMS_MAX: usize;

    fn bytes(item: &Self::Item) -> usize;

    /// Returns true if one write of a group can be the cause of `error`.
    fn is_refusal(error: &Self::Error) -> bool;

    /// Commits the writes in order, as one transaction. Returns the output of each.
    fn commit(
        &self,
        writes: &[Vec<Self::Item>],
    ) -> impl Future<Output = Result<Vec<Self::Output>, Self::Error>> + Send;
}

type ResultSender<T> =
    oneshot::Sender<Result<<T as GroupCommitter>::Output, <T as GroupCommitter>::Error>>;
type WaitingWrite<T> = (Vec<<T as GroupCommitter>::Item>, ResultSender<T>);

/// The queue of a task that writes. The task ends after the last clone is dropped.
pub(crate) struct Combiner<T: GroupCommitter>(mpsc::Sender<WaitingWrite<T>>);

impl<T: GroupCommitter> Clone for Combiner<T> {
    fn clone(&self) -> Combiner<T> {
        Combiner(self.0.clone())
    }
}

impl<T: GroupCommitter> Combiner<T> {
    pub(crate) fn spawn(target: T) -> Combiner<T> {
        let (sender, mut queue) = mpsc::channel(QUEUED_MAX);
        tokio::spawn(async move {
            let mut waiting = Vec::new();
            while queue.recv_many(&mut waiting, QUEUED_MAX).await > 0 {
                // Skips the writes whose callers were cancelled while they waited.
                waiting.retain(|(_, answer): &WaitingWrite<T>| !answer.is_closed());
                // The groups run concurrently. Otherwise their timeouts would add up in an outage.
                let mut groups = Vec::new();
                while !waiting.is_empty() {
                    let (writes, answers) = waiting.drain(..group_size::<T>(&waiting)).unzip();
                    groups.push(commit_group(&target, writes, answers));
                }
                join_all(groups).await;
            }
        });
        Combiner(sender)
    }

    pub(crate) async fn write(&self, items: Vec<T::Item>) -> Result<T::Output, T::Error> {
        const ENDED: &str = "the handle's task has ended, perhaps with its runtime: open it again";
        let (answer, answered) = oneshot::channel();
        let queued = self.0.send((items, answer)).await;
        queued.map_err(|_| DbError::Refused(ENDED.to_owned()))?;
        answered.await.map_err(|_| DbError::OutcomeUnknown(ENDED.to_owned()))?
    }
}

/// Returns how many of the first writes fit into one transaction. The first one always does.
fn group_size<T: GroupCommitter>(waiting: &[WaitingWrite<T>]) -> usize {
    let (mut items, mut bytes) = (0, 0);
    let fits = |(write, _): &&WaitingWrite<T>| {
        items += write.len();
        bytes += write.iter().map(T::bytes).sum::<usize>();
        items <= T::ITEMS_MAX && bytes <= PAGE_BYTES_MAX
    };
    waiting.iter().take_while(fits).count().max(1)
}

/// Commits a group, and sends each caller its result.
async fn commit_group<T: GroupCommitter>(
    target: &T,
    writes: Vec<Vec<T::Item>>,
    answers: Vec<ResultSender<T>>,
) {
    match target.commit(&writes).await {
        Ok(outputs) => zip(answers, outputs).for_each(|(answer, it)| drop(answer.send(Ok(it)))),
        Err(error) if writes.len() > 1 && T::is_refusal(&error) => {
            let alone = |(answer, write): (ResultSender<T>, _)| async move {
                let result = target.commit(&[write]).await;
                drop(answer.send(result.map(|mut outputs| outputs.remove(0))));
            };
            join_all(zip(answers, writes).map(alone)).await;
        }
        Err(error) => answers.into_iter().for_each(|answer| drop(answer.send(Err(error.clone())))),
    }
}
