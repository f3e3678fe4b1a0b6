//! What a session's statements have cost, beyond their time.

use std::time::Duration;

use super::work::WriteSummary;

#[derive(Clone, Copy, Default)]
pub(crate) struct StatementCost {
    /// Includes the rows that triggers and foreign keys have changed.
    pub rows_changed: u64,
    /// Set if SQLite has gone through a table or an index without a key to search for.
    pub has_scanned: bool,
    /// The time for which other sessions had the write slot that this one needed.
    pub slot_wait: Option<Duration>,
    pub has_conflicted: bool,
}

impl StatementCost {
    pub(super) fn add(&mut self, done: &WriteSummary) {
        if let Ok(ran) = &done.result
            && done.has_changed
        {
            self.rows_changed += ran.total_changes;
        }
        self.has_scanned |= done.has_scanned;
    }
}
