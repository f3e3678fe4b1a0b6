//! Turns one operation into its statements.
//!
//! *Invariant*: this module does no I/O.

use super::driver::Driver;
use crate::db::{DbError, Dialect, Statement};
use crate::log::LogTable;
use crate::persistence::operation::Operation;

/// The things that all statements of one store refer to.
pub(super) struct Planner {
    pub(super) driver: std::sync::Arc<dyn Driver>,
    pub(super) dialect: Dialect,
    pub(super) app: String,
    pub(super) log: LogTable,
}

impl Planner {
    /// Returns the statements of an operation. `events_after` events follow it in its batch.
    pub(super) fn plan(
        &self,
        operation: &Operation,
        events_after: u64,
    ) -> Result<Vec<Statement>, DbError> {
        let Planner { driver, dialect, app, log } = self;
        Ok(match operation {
            Operation::SaveAggregateMetaData(save) => vec![match &save.meta_data {
                it if it.revision == 0 => driver.insert_aggregate_meta_data(app, it),
                it => driver.update_aggregate_meta_data(app, it),
            }],
            Operation::SaveProcessInstance(save) => vec![match &save.instance {
                it if it.revision == 0 => driver.insert_process_instance(app, it),
                it => driver.update_process_instance(app, it),
            }],
            Operation::SaveQueueMessage(save) => vec![match &save.message {
                it if it.revision == 0 => driver.insert_queue_message(app, it),
                it => driver.update_queue_message(app, it),
            }],
            Operation::RemoveProcessInstance(it) => vec![
                driver.delete_process_instance(app, &it.instance),
                driver.delete_queue_timeout_messages_by_process_instance(app, &it.instance),
            ],
            Operation::RemoveQueueMessage(it) => {
                vec![driver.delete_queue_message(app, &it.message)]
            }
            Operation::SaveEvent(it) => driver.insert_event(log, &it.envelope, events_after),
            Operation::SaveOffset(it) => {
                let (current, next) = (it.current_offset, it.next_offset);
                driver.update_offset(*dialect, app, &it.application_key, current, next)?
            }
        })
    }
}
