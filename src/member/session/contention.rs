//! Decides how a session's transaction begins: as a plain one, as a concurrent one (validated at
//! COMMIT), or with the write slot although the client has not asked for that. The last is a
//! *fallback*. A transaction that holds the slot from its start cannot conflict.
//!
//! *Invariant*: no session has more than [`CONFLICTS_MAX`] conflicts in a row, so none starves. A
//! transaction that begins and commits within one request has none. A full disk is an exception:
//! such a transaction then begins without the slot, because it might only read.

use std::sync::Arc;

use rusqlite::ffi;

use crate::sqlite::connection::OtherWriters;
use crate::sqlite::{RowidsGuard, SqlError, SqlText};
use quire_base::memory::Account;
use quire_base::sql::{self, Verb};

use super::super::database::Database;
use super::route::begins_writing;

/// After this many conflicts of concurrent transactions in a row, the next BEGIN takes the slot.
const CONFLICTS_MAX: u8 = 2;

/// Why a transaction that was to be concurrent holds the slot before its COMMIT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fallback {
    /// The session's last attempts have failed.
    Retry,
    /// One request holds both its BEGIN and its COMMIT.
    WholeRequest,
    /// Most concurrent transactions of the database conflict.
    Conflicts,
    /// It has a statement that cannot be replayed.
    Statement,
}

impl Fallback {
    pub(super) fn label(self) -> &'static str {
        match self {
            Fallback::Retry => "retry",
            Fallback::WholeRequest => "whole_request",
            Fallback::Conflicts => "conflicts",
            Fallback::Statement => "statement",
        }
    }
}

/// Counts the COMMIT and RELEASE statements that a request still has to run. They are not counted
/// in a request that only reads, because such a request cannot conflict.
#[derive(Clone, Copy, Default)]
pub(crate) struct Lookahead {
    commits: usize,
    releases: usize,
}

impl Lookahead {
    /// Looks through all statements of a request, before the first one runs.
    pub(crate) fn of<'a>(statements: impl IntoIterator<Item = &'a str>) -> Lookahead {
        let mut lookahead = Lookahead::default();
        let mut may_write = false;
        for statement in statements.into_iter().map(SqlText::new) {
            match statement.verb {
                Verb::Commit => lookahead.commits += 1,
                Verb::Release => lookahead.releases += 1,
                Verb::Begin | Verb::Savepoint | Verb::Rollback => {}
                _ => may_write = may_write || !statement.is_read_only(),
            }
        }

        if may_write { lookahead } else { Lookahead::default() }
    }

    /// True if the request writes, and may end a transaction.
    pub(crate) fn may_commit(self) -> bool {
        self.commits + self.releases > 0
    }
}

/// How a transaction runs that has begun without the write slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConcurrencyMode {
    /// It takes the slot at its first write.
    Plain,
    /// It writes to private pages, and takes the slot at COMMIT.
    Concurrent,
    /// It was to be concurrent, but runs as a plain one: see [`Fallback::Conflicts`].
    Demoted,
}

/// A session's state of concurrent transactions: that of the open one, and the conflicts before it.
#[derive(Default)]
pub(super) struct Contention {
    /// Keeps the database's rowid counters alive, from a concurrent transaction's BEGIN until its
    /// last answer.
    rowids_guard: Option<RowidsGuard>,
    /// Why the last transaction that began was to take the slot at once, if it was.
    fallback: Option<Fallback>,
    /// Set if the client has begun that transaction with the word CONCURRENT.
    pub is_explicit: bool,
    /// Number of holders that had given the write slot back when that transaction began.
    releases_at_begin: u64,
    pub lookahead: Lookahead,
    /// Conflicts of concurrent transactions in a row.
    conflicts: u8,
    /// Set if the next BEGIN takes the slot, so that a retry cannot fail in the same way.
    must_retry_with_slot: bool,
}

impl Contention {
    /// Removes a statement that is about to run from the lookahead.
    #[inline]
    pub(super) fn advance_lookahead(&mut self, verb: Verb) {
        match verb {
            Verb::Commit => self.lookahead.commits = self.lookahead.commits.saturating_sub(1),
            Verb::Release => self.lookahead.releases = self.lookahead.releases.saturating_sub(1),
            _ => {}
        }
    }

    /// Examines the BEGIN or SAVEPOINT that is about to open a transaction. Returns true if the
    /// transaction falls back, and so should take the slot first.
    pub(super) fn open(&mut self, sql: SqlText<'_>) -> bool {
        let is_begin = sql.verb == Verb::Begin;
        // A transaction that a SAVEPOINT opens can also end with a RELEASE.
        let ends_in_request =
            self.lookahead.commits > 0 || (!is_begin && self.lookahead.releases > 0);
        // In libSQL's syntax, BEGIN READONLY promises not to write.
        let only_reads = is_begin && sql.has_any_word(&["READONLY"]);

        self.is_explicit = sql::concurrent_word(sql.text).is_some();
        self.fallback = if only_reads {
            None
        } else if is_begin && self.must_retry_with_slot {
            Some(Fallback::Retry)
        } else if ends_in_request {
            Some(Fallback::WholeRequest)
        } else {
            None
        };
        self.fallback.is_some()
    }

    /// Records that the statement `begin` has begun a transaction that holds the slot. Returns the
    /// reason, if the transaction would otherwise have been concurrent.
    pub(super) fn begin_with_slot(
        &mut self,
        begin: SqlText<'_>,
        database: &Database,
        account: &Arc<Account>,
    ) -> Option<Fallback> {
        self.use_up_retry();
        self.reset_conflicts();

        let reason = self.fallback?;
        if begins_writing(begin) || !self.wants_concurrency(database, account) {
            return None;
        }
        Some(reason)
    }

    /// Chooses the mode of a transaction that has just begun without the slot.
    pub(super) fn begin_without_slot(
        &mut self,
        database: &Database,
        account: &Arc<Account>,
    ) -> ConcurrencyMode {
        self.use_up_retry();

        let mode = if !self.wants_concurrency(database, account) {
            ConcurrencyMode::Plain
        } else if database.concurrency.admits() {
            self.rowids_guard = Some(database.concurrency.rowids.register_user());
            ConcurrencyMode::Concurrent
        } else {
            ConcurrencyMode::Demoted
        };

        self.releases_at_begin = database.slot().release_count();
        mode
    }

    /// A retry is used up only once its transaction has begun. If the wait for the slot fails, the
    /// next BEGIN takes the slot again.
    fn use_up_retry(&mut self) {
        if self.fallback == Some(Fallback::Retry) {
            self.must_retry_with_slot = false;
        }
    }

    /// True if the database's setting or the client asks for a concurrent transaction.
    fn wants_concurrency(&self, database: &Database, account: &Arc<Account>) -> bool {
        database.is_concurrent_by_default(account) || self.is_explicit
    }

    /// True from a concurrent transaction's BEGIN until its last answer, also after its replay.
    pub(super) fn began_concurrent(&self) -> bool {
        self.rowids_guard.is_some()
    }

    /// True if the transaction has fallen back at its start, and so must not conflict.
    pub(super) fn must_keep_slot(&self) -> bool {
        self.fallback.is_some()
    }

    /// Returns whether any writer has had a turn in the slot since the transaction began.
    pub(super) fn other_writers(&self, database: &Database) -> OtherWriters {
        if database.slot().release_count() == self.releases_at_begin {
            OtherWriters::None
        } else {
            OtherWriters::Some
        }
    }

    /// Makes the next BEGIN take the slot, if the slot would have prevented a statement's `error`.
    pub(super) fn record_error(&mut self, error: &SqlError) {
        let has_old_snapshot = error.code == ffi::SQLITE_BUSY_SNAPSHOT;
        // A concurrent transaction's pages count as its session's memory. With the slot they do
        // not.
        let is_too_large = error.code == ffi::SQLITE_NOMEM && self.began_concurrent();
        if has_old_snapshot || is_too_large {
            self.must_retry_with_slot = true;
        }
    }

    /// Counts a replay of a concurrent transaction that has ended in a conflict.
    pub(super) fn count_conflict(&mut self) {
        self.conflicts = self.conflicts.saturating_add(1);
        self.must_retry_with_slot = self.conflicts >= CONFLICTS_MAX;
    }

    /// Resets the count of conflicts, because a transaction is at head and holds the slot.
    pub(super) fn reset_conflicts(&mut self) {
        self.conflicts = 0;
    }

    /// Releases the rowid counters once the transaction's commit is applied, or has failed. Until
    /// then, a transaction that begins does not see its rows, and could choose their rowids again.
    pub(super) fn end_transaction(&mut self) {
        self.rowids_guard = None;
    }
}
