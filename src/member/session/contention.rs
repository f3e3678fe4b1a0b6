//! Decides when a session's transaction holds the write slot from its start, although the client
//! has not asked for that. Such a transaction cannot conflict.
//!
//! *Invariant*: no session has more than [`CONFLICTS_MAX`] conflicts in a row, so none starves. A
//! transaction that begins and commits within one request has none.

use quire_base::sql::{self, Verb};

use crate::sqlite::Counting;

/// Conflicts of a session's concurrent transactions in a row.
const CONFLICTS_MAX: u8 = 2;

/// Why a transaction that was to be concurrent holds the slot before its COMMIT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fallback {
    /// The session's last attempts have failed.
    Retry,
    /// One request holds all of it.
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

/// The ends of transactions that a request still has to run. A request that only reads has none,
/// because it cannot conflict.
#[derive(Clone, Copy, Default)]
pub(crate) struct Outlook {
    commits: usize,
    releases: usize,
}

impl Outlook {
    pub(crate) fn of<'a>(statements: impl IntoIterator<Item = &'a str>) -> Outlook {
        let mut outlook = Outlook::default();
        let mut may_write = false;
        for statement in statements {
            match Verb::of(statement) {
                Verb::Commit => outlook.commits += 1,
                Verb::Release => outlook.releases += 1,
                Verb::Begin | Verb::Savepoint | Verb::Rollback => {}
                _ => may_write = may_write || !sql::is_read_only(statement),
            }
        }
        if may_write { outlook } else { Outlook::default() }
    }
}

#[derive(Default)]
pub(super) struct Contention {
    /// Set from a concurrent transaction's BEGIN until its last answer.
    pub counting: Option<Counting>,
    /// Set if the last transaction that began has taken the slot for this reason.
    pub fallback: Option<Fallback>,
    /// Set if the client has begun it with the word CONCURRENT.
    pub is_explicit: bool,
    /// Turns of the write slot before it began.
    pub turns_before: u64,
    pub outlook: Outlook,
    /// Conflicts of concurrent transactions in a row.
    conflicts: u8,
    must_retry_with_slot: bool,
}

impl Contention {
    /// Takes each statement before it runs.
    #[inline]
    pub(super) fn note_statement(&mut self, verb: Verb) {
        match verb {
            Verb::Commit => self.outlook.commits = self.outlook.commits.saturating_sub(1),
            Verb::Release => self.outlook.releases = self.outlook.releases.saturating_sub(1),
            _ => {}
        }
    }

    /// Takes the BEGIN or SAVEPOINT that opens a transaction. Returns true if it needs the slot.
    pub(super) fn open(&mut self, sql: &str) -> bool {
        let is_begin = Verb::of(sql) == Verb::Begin;
        let is_whole = self.outlook.commits > 0 || (!is_begin && self.outlook.releases > 0);
        self.is_explicit = sql::concurrent_word(sql).is_some();

        // In libSQL's syntax, such a transaction promises not to write.
        let only_reads = || sql::words(sql).any(|word| word.eq_ignore_ascii_case("READONLY"));
        self.fallback = if is_begin && only_reads() {
            None
        } else if is_begin && std::mem::take(&mut self.must_retry_with_slot) {
            Some(Fallback::Retry)
        } else {
            is_whole.then_some(Fallback::WholeRequest)
        };
        self.fallback.is_some()
    }

    /// Makes the next BEGIN take the slot, so that a retry cannot fail in the same way.
    pub(super) fn retry_with_slot(&mut self) {
        self.must_retry_with_slot = true;
    }

    pub(super) fn note_conflict(&mut self) {
        self.conflicts = self.conflicts.saturating_add(1);
        self.must_retry_with_slot = self.conflicts >= CONFLICTS_MAX;
    }

    /// Notes that a transaction is at head and holds the slot.
    pub(super) fn note_progress(&mut self) {
        self.conflicts = 0;
    }
}
