//! Keeps SQLite from committing a statement that has failed halfway.
//!
//! Outside a transaction, SQLite commits when an unfinished statement is reset. A write with
//! RETURNING is unfinished if the sink has refused one of its rows. Its client gets an error, so
//! its changes must not be kept.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::super::query::Statement;

/// A flag that a connection shares with SQLite's commit hook.
#[derive(Clone, Default)]
pub(super) struct CommitVeto {
    is_raised: Arc<AtomicBool>,
}

impl CommitVeto {
    /// Answers the commit hook: true turns the commit into a rollback.
    pub(super) fn is_raised(&self) -> bool {
        self.is_raised.load(Ordering::Relaxed)
    }

    /// Resets `statement`, and refuses the commit that the reset would cause.
    pub(super) fn reset_without_commit(&self, statement: &mut Statement) {
        self.is_raised.store(true, Ordering::Relaxed);
        statement.reset();
        self.is_raised.store(false, Ordering::Relaxed);
    }
}
