//! State of the transaction as the client sees it. The node can end a transaction without a
//! request of the client. The reasons are a time limit, an interrupt, a full disk and a change of
//! leadership. The client gets an error, but programs often continue after errors.
//!
//! *Invariant*: after the node ended a transaction, no statement runs until the client ends it.

use rusqlite::ffi;

use crate::sqlite::SqlError;
use quire_base::sql::{self, Control};

use super::super::Failure;
use super::{Own, Session, only_statement};

#[derive(Debug, Default)]
pub(crate) enum ClientTransaction {
    #[default]
    None,
    /// A transaction is open. `savepoint` is the savepoint that opened it, if any.
    Open { savepoint: Option<String> },
    /// The node rolled the transaction back because of `why`, and the client has not ended it yet.
    Ended { savepoint: Option<String>, why: String },
}

impl ClientTransaction {
    pub(crate) fn is_none(&self) -> bool {
        matches!(self, ClientTransaction::None)
    }

    /// Returns true if the statement may run. After the node has ended a transaction, no statement
    /// runs until the client ends the transaction too. ROLLBACK does that and returns false, which
    /// means success without running. COMMIT does that and fails, and so does RELEASE of the
    /// savepoint that opened the transaction. All other statements just fail.
    pub(crate) fn admit(&mut self, statement: &str) -> Result<bool, Failure> {
        let ClientTransaction::Ended { savepoint, why } = self else { return Ok(true) };
        let message = ended_because(why);
        let releases_opener = || {
            savepoint.is_some()
                && sql::operation(statement).eq_ignore_ascii_case("RELEASE")
                && sql::savepoint(statement) == *savepoint
        };
        match sql::control(statement) {
            Some(Control::Rollback) => {
                *self = ClientTransaction::None;
                Ok(false)
            }
            Some(Control::Commit) => {
                *self = ClientTransaction::None;
                Err(Failure::TransactionEnded(message))
            }
            Some(Control::Release) if releases_opener() => {
                *self = ClientTransaction::None;
                Err(Failure::TransactionEnded(message))
            }
            _ => Err(Failure::TransactionEnded(format!("{message}: send ROLLBACK first"))),
        }
    }

    /// Updates the state after a statement. `open` is true if SQLite has an open transaction now.
    pub(crate) fn follow(&mut self, statement: &str, open: bool, error: Option<&SqlError>) {
        match self {
            ClientTransaction::None if open => {
                let begun = sql::control(statement);
                let savepoint =
                    (begun == Some(Control::Savepoint)).then(|| sql::savepoint(statement));
                *self = ClientTransaction::Open { savepoint: savepoint.flatten() };
            }
            ClientTransaction::Open { .. } if !open => match sql::control(statement) {
                Some(Control::Commit | Control::Rollback) => *self = ClientTransaction::None,
                Some(Control::Release) if error.is_none() => *self = ClientTransaction::None,
                _ => {
                    let error = error.map_or(String::new(), |error| format!(" ({error})"));
                    self.end(&format!("a statement in it failed{error}"));
                }
            },
            _ => {}
        }
    }

    pub(crate) fn end(&mut self, why: &str) {
        if let ClientTransaction::Open { savepoint } = self {
            *self = ClientTransaction::Ended { savepoint: savepoint.take(), why: why.to_owned() };
        }
    }

    /// Replaces the reason for the rollback. Returns true if the node had rolled back.
    pub(crate) fn explain(&mut self, reason: &str) -> bool {
        let ClientTransaction::Ended { why, .. } = self else { return false };
        reason.clone_into(why);
        true
    }
}

pub(super) fn ended_because(why: &str) -> String {
    format!("the transaction was rolled back because {why}")
}

/// Returns true if this error may have ended the transaction. For these codes SQLite may or may not
/// roll back. dqlite's Python client assumes a rollback, so the node always rolls back.
fn may_end_transaction(failure: &Failure) -> bool {
    const CODES: &[i32] = &[
        ffi::SQLITE_NOMEM,
        ffi::SQLITE_INTERRUPT,
        ffi::SQLITE_IOERR,
        ffi::SQLITE_CORRUPT,
        ffi::SQLITE_FULL,
    ];
    match failure {
        Failure::Sql(error) => CODES.contains(&error.primary()),
        Failure::Damaged(_) | Failure::Stopped(_) => true,
        _ => false,
    }
}

/// Returns true if the client has no transaction after `sql` failed. `outside` is true if the
/// client had no transaction before `sql`.
///
/// A failed BEGIN begins no transaction. After a failed COMMIT, Go's `database/sql` assumes that
/// the transaction has ended. So the node ends the transaction, even if SQLite keeps it open.
pub(crate) fn leaves_none(sql: &str, outside: bool) -> bool {
    outside && only_statement(sql).is_ok() || ends_transaction(sql)
}

/// Returns true if the last BEGIN, COMMIT or ROLLBACK in `sql` is a COMMIT or ROLLBACK.
fn ends_transaction(sql: &str) -> bool {
    let controls = sql::pieces(sql).filter_map(|piece| sql::control(piece.text));
    let last = controls.filter(|it| !matches!(it, Control::Savepoint | Control::Release)).last();
    matches!(last, Some(Control::Commit | Control::Rollback))
}

impl Session {
    /// Closes the session's own connection if that connection may have seen dropped versions, or if
    /// its database no longer has the session's name for it.
    pub(super) fn leave_old_epoch(&mut self) -> Result<(), Failure> {
        let epoch = self.database.store().epoch();
        let is_old = |own: &Own| own.borrowed.epoch != epoch || self.database.is_outdated();
        if self.own.as_ref().is_some_and(is_old) {
            self.drop_own();
        }
        if self.has_lost_state() { Err(self.explain_departure(Failure::NotLeader)) } else { Ok(()) }
    }

    /// Refuses all statements until the client sends ROLLBACK. Call this after a failed COMMIT, if
    /// the client expects its transaction to be open still, as it is in SQLite.
    pub fn demand_rollback(&mut self) {
        self.inherit_lost_transaction("its COMMIT failed");
    }

    /// Refuses all statements until the client ends a transaction that this session does not have.
    pub(crate) fn inherit_lost_transaction(&mut self, why: &str) {
        self.client_transaction = ClientTransaction::Ended { savepoint: None, why: why.to_owned() };
    }

    pub(super) fn roll_back(&mut self) {
        if !self.in_transaction() {
            return;
        }
        if let Some(own) = &self.own {
            own.borrowed.connection.roll_back();
        }
        (self.once, self.is_exempt) = (None, false);
        if self.in_transaction() {
            // If SQLite could not roll back, closing the connection does it.
            self.drop_own();
        } else {
            self.give_back();
        }
    }

    /// Updates the client's transaction after a failed request. Returns the error for the client.
    pub(super) fn after_failure(&mut self, leaves_none: bool, failure: Failure) -> Failure {
        let failure = self.explain_departure(failure);
        if leaves_none {
            self.client_transaction = ClientTransaction::None;
            self.roll_back();
            return failure;
        }
        if !may_end_transaction(&failure) {
            return failure;
        }
        self.expire(&format!("a statement in it failed ({failure})"));
        match &self.client_transaction {
            ClientTransaction::Ended { why, .. } => Failure::TransactionEnded(ended_because(why)),
            _ => failure,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(begin: &str) -> ClientTransaction {
        let mut client = ClientTransaction::default();
        client.follow(begin, true, None);
        client.end("it was idle for too long");
        client
    }

    /// Past bug: a program ignored the first error, and its later statements committed one by one.
    #[test]
    fn an_ended_transaction_stays_ended_until_the_client_ends_it() {
        for (end, runs) in [("ROLLBACK", Some(false)), ("COMMIT", None), ("end;", None)] {
            let mut client = ended("BEGIN");
            for refused in ["INSERT INTO t VALUES(1)", "BEGIN", "ROLLBACK TO a", "RELEASE a"] {
                assert!(client.admit(refused).is_err(), "{refused}");
            }
            assert_eq!(client.admit(end).ok(), runs, "{end}");
            assert_eq!(client.admit("INSERT INTO t VALUES(1)").ok(), Some(true));
        }
    }

    /// Django begins a transaction with SAVEPOINT, and ends it with RELEASE instead of COMMIT.
    #[test]
    fn a_transaction_begun_by_a_savepoint_ends_with_it() {
        let mut client = ended("SAVEPOINT \"a\"");
        assert!(client.admit("RELEASE b").is_err() && client.admit("ROLLBACK TO a").is_err());
        assert!(matches!(client, ClientTransaction::Ended { .. }));
        assert!(client.admit("RELEASE SAVEPOINT a").is_err());
        assert!(matches!(client, ClientTransaction::None));
    }

    #[test]
    fn statements_that_end_their_transaction_are_told_apart() {
        let mut client = ClientTransaction::default();
        client.follow("BEGIN", true, None);
        client.follow("COMMIT", false, None);
        assert!(matches!(client, ClientTransaction::None));
        client.follow("BEGIN", true, None);
        client.follow("INSERT OR ROLLBACK INTO t VALUES(1)", false, None);
        assert!(matches!(client, ClientTransaction::Ended { .. }));
    }

    /// Past bug: a failed BEGIN counted as an open transaction. The client had no transaction, but
    /// got the error "send ROLLBACK first".
    #[test]
    fn a_begin_that_failed_leaves_nothing_to_end() {
        assert!(leaves_none("BEGIN", true) && leaves_none("COMMIT", false));
        // The script may have failed after its BEGIN.
        assert!(!leaves_none("BEGIN; INSERT INTO t VALUES(1)", true));
        assert!(!leaves_none("INSERT INTO t VALUES(1)", false));
    }

    #[test]
    fn the_last_word_of_a_script_tells_whether_a_transaction_is_left() {
        for sql in ["COMMIT", "BEGIN; INSERT INTO t VALUES(1); END", "rollback; SAVEPOINT a"] {
            assert!(ends_transaction(sql), "{sql}");
        }
        for sql in ["", "BEGIN; SELECT 1", "COMMIT; BEGIN", "ROLLBACK TO a", "RELEASE a"] {
            assert!(!ends_transaction(sql), "{sql}");
        }
    }
}
