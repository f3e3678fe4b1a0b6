//! Commits the batches of one data store, several in one transaction if they wait together.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::plan::Planner;
use crate::combine::GroupCommitter;
use crate::db::{Batch, Database, DbError, Done};
use crate::feed::Position;
use crate::lease::Fence;
use crate::limits::BATCH_OPERATIONS_MAX;
use crate::persistence::batch::content_bytes;
use crate::persistence::data::BatchResult;
use crate::persistence::error::Error;
use crate::persistence::operation::Operation;

pub(super) struct Writer {
    pub(super) db: Arc<dyn Database>,
    pub(super) sql: Arc<Planner>,
    pub(super) fence: Fence,
    /// Number of the last event that this store has written. A restore may lose that event but keep
    /// the lease. `None` with an application's driver, which may keep its events elsewhere.
    pub(super) written: Option<AtomicU64>,
}

impl GroupCommitter for Writer {
    type Item = Operation;
    type Output = BatchResult;
    type Error = Error;

    const ITEMS_MAX: usize = BATCH_OPERATIONS_MAX;

    fn bytes(operation: &Operation) -> usize {
        content_bytes(operation)
    }

    fn is_refusal(error: &Error) -> bool {
        match error {
            Error::Db(error) => !error.is_temporary(),
            other => !matches!(other, Error::LockExpired | Error::LockNotRenewed(_)),
        }
    }

    async fn commit(&self, batches: &[Vec<Operation>]) -> Result<Vec<BatchResult>, Error> {
        let Planner { driver, dialect, log, .. } = &*self.sql;
        let operations = batches.iter().flatten();
        let events = operations.clone().filter_map(event_id).count() as u64;

        // Statement 0 checks the fencing token. Statement 1 checks that no restore has lost an
        // event of this store.
        let mut batch = Batch::from(self.fence.check(*dialect));
        let written = self.written.as_ref().map_or(0, |it| it.load(Ordering::Relaxed));
        if written > 0 {
            batch.statements.push(log.check_position(Position::unmarked(written)));
        }
        let checks = batch.statements.len();

        if events > 0 {
            batch.topics.push(log.topic());
            // The log is locked before any other row. Two batches with events then cannot deadlock.
            batch.statements.push(driver.update_next_offset(log, events));
            batch.statements.push(driver.select_next_event_offset(log));
        }

        // `causes` has the operation of each statement, to name it in an error.
        let (mut causes, mut events_after) = (vec![None; batch.statements.len()], events);
        for operation in operations {
            events_after -= u64::from(event_id(operation).is_some());
            batch.statements.extend(self.sql.plan(operation, events_after)?);
            causes.resize(batch.statements.len(), Some(operation));
        }

        let done = self.db.write_new(batch).await.map_err(|error| {
            match error.statement().map(|index| (index, causes.get(index).copied().flatten())) {
                Some((0, _)) => Error::LockExpired,
                Some((1, _)) if written > 0 => Error::LockNotRenewed(DbError::Refused(
                    "the database was restored to an earlier state: open the store again".into(),
                )),
                Some((_, Some(operation))) => Error::caused_by(operation),
                _ => Error::Db(error),
            }
        })?;

        let next = if events == 0 { 0 } else { Done::number(&done, checks + 1)? };
        if let Some(written) = &self.written {
            written.fetch_max(next, Ordering::Relaxed);
        }
        let mut offsets = next.saturating_sub(events)..next;
        let result = |operations: &Vec<Operation>| {
            let ids = operations.iter().filter_map(event_id).cloned();
            BatchResult { event_offsets: ids.zip(&mut offsets).collect() }
        };
        Ok(batches.iter().map(result).collect())
    }
}

fn event_id(operation: &Operation) -> Option<&String> {
    match operation {
        Operation::SaveEvent(it) => Some(&it.envelope.message_id),
        _ => None,
    }
}
