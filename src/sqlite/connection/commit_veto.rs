//! Keeps SQLite from committing a statement that has failed halfway, or a transaction that has
//! [lost rows](super::lost_rows).
//!
//! Outside a transaction, SQLite commits when an unfinished statement is reset. A write with
//! RETURNING is unfinished if the sink has refused one of its rows. Its client gets an error, so
//! its changes must not be kept.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::super::query::Statement;

#[derive(Default)]
pub(super) struct CommitVeto {
    /// Shared with SQLite's commit hook.
    is_raised: Arc<AtomicBool>,
    /// Why the last call of [`CommitVeto::hold`] that raised the flag did so.
    reason: RefCell<String>,
}

impl CommitVeto {
    /// Returns the commit hook. If the hook returns true, SQLite rolls back instead.
    pub(super) fn hook(&self) -> impl Fn() -> bool + Send + use<> {
        let is_raised = self.is_raised.clone();
        move || is_raised.load(Ordering::Relaxed)
    }

    /// With a `reason`, refuses all commits from now on. With `None`, allows them again.
    pub(super) fn hold(&self, reason: Option<String>) {
        self.is_raised.store(reason.is_some(), Ordering::Relaxed);
        if let Some(reason) = reason {
            self.reason.replace(reason);
        }
    }

    pub(super) fn reason(&self) -> String {
        self.reason.borrow().clone()
    }

    /// Resets `statement`, and refuses the commit that the reset would cause.
    pub(super) fn reset_without_commit(&self, statement: &mut Statement) {
        self.is_raised.store(true, Ordering::Relaxed);
        statement.reset();
        self.is_raised.store(false, Ordering::Relaxed);
    }
}
