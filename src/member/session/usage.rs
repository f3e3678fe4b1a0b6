//! What a session's statements have cost, beyond their time.

use std::time::Duration;

use super::work::WriteSummary;

#[derive(Clone, Copy, Default)]
pub(crate) struct StatementCost {
    /// Includes the rows that triggers and foreign keys have changed.
    pub rows_changed: u64,
    /// Set if SQLite has made a full scan of a table or an index.
    pub has_scanned: bool,
    /// Time spent waiting for the write slot.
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
