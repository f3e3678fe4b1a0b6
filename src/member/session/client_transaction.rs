//! State of the transaction as the client sees it. The node can end a transaction without a
//! request of the client. The reasons are a conflict, a time limit, an interrupt, a full disk and a
//! change of leadership. The client gets an error, but programs often continue after errors.
//!
//! *Invariant*: after the node ended a transaction, no statement runs until the client ends it.
//! After a failed COMMIT, each further COMMIT fails too, until the client rolls back or begins
//! again.

use rusqlite::ffi;

use crate::sqlite::{SqlError, SqlText};
use quire_base::Fate;
use quire_base::phrases::ADVICE_ROLLBACK;
use quire_base::sql::{self, Control, Verb};

use super::super::Failure;
use super::{OwnConnection, Session, only_statement};

#[derive(Debug, Default)]
pub(crate) enum ClientTransaction {
    #[default]
    None,
    /// A transaction is open. `savepoint` is the savepoint that opened it, if any.
    Open { savepoint: Option<String> },
    /// The node rolled the transaction back because of `why`, and the client has not ended it yet.
    Ended { savepoint: Option<String>, why: String },
    /// The COMMIT has failed, and the node has rolled back.
    CommitFailed(FailedCommit),
    /// Like `CommitFailed`, but the transaction may have been committed.
    CommitInDoubt,
}

/// State of the client after a COMMIT that has certainly failed.
///
/// Some drivers repeat a failed COMMIT, and would take SQLite's "no transaction is active" for
/// success. Others, such as Go's pool, forget the transaction and send no ROLLBACK.
#[derive(Debug, Default)]
pub(crate) struct FailedCommit {
    why: String,
    /// Set if the client expects the transaction to be open still, as it is in SQLite. Then only
    /// BEGIN and ROLLBACK may follow.
    seems_open: bool,
    /// Set once a later statement may have been committed by itself.
    has_written: bool,
}

impl FailedCommit {
    fn because(why: String) -> ClientTransaction {
        ClientTransaction::CommitFailed(FailedCommit { why, ..FailedCommit::default() })
    }

    /// Refuses a statement that would let the client assume that its transaction still exists. A
    /// ROLLBACK goes to [`ClientTransaction::admit_rollback`] instead.
    fn admit(&mut self, statement: SqlText<'_>) -> Result<(), Failure> {
        match statement.control() {
            Some(Control::Begin) => Ok(()),
            Some(Control::Commit) => {
                // Only a client that assumes its transaction is open repeats the COMMIT.
                self.seems_open = true;
                Err(Failure::TransactionEnded(self.message()))
            }
            // The client may believe that the savepoint is inside its lost transaction, and not
            // know that its RELEASE would commit. A client that has written since has given that
            // transaction up.
            Some(Control::Savepoint) if !self.has_written => Err(needs_rollback(&self.message())),
            _ if self.seems_open => Err(needs_rollback(&self.message())),
            _ => {
                self.has_written |= !statement.is_read_only();
                Ok(())
            }
        }
    }

    /// Says what has become of the transaction, and of the statements after it.
    fn message(&self) -> String {
        let ended = ended_because(&self.why);
        if !self.has_written {
            return ended;
        }
        format!("{ended}, but any successful writes after that COMMIT were committed one by one")
    }
}

impl ClientTransaction {
    /// True when the client has no transaction that it must end.
    pub(crate) fn is_none(&self) -> bool {
        match self {
            ClientTransaction::None | ClientTransaction::CommitInDoubt => true,
            ClientTransaction::Open { .. } | ClientTransaction::Ended { .. } => false,
            ClientTransaction::CommitFailed(failed) => !failed.seems_open,
        }
    }

    fn has_failed_commit(&self) -> bool {
        matches!(self, ClientTransaction::CommitFailed(_) | ClientTransaction::CommitInDoubt)
    }

    /// Returns true if the statement may run. False means success without running: that is the
    /// answer to the ROLLBACK of a transaction which the node has rolled back already.
    pub(crate) fn admit(&mut self, statement: SqlText<'_>) -> Result<bool, Failure> {
        let rolls_back =
            || statement.control() == Some(Control::Rollback) && sql::is_bare_end(statement.text);
        match self {
            ClientTransaction::None | ClientTransaction::Open { .. } => Ok(true),
            _ if rolls_back() => std::mem::take(self).admit_rollback(),
            ClientTransaction::Ended { savepoint, why } => {
                let message = ended_because(why);
                if !commits(statement, savepoint.as_deref()) {
                    // The statement would commit by itself, without the earlier ones.
                    return Err(needs_rollback(&message));
                }

                *self = FailedCommit::because(std::mem::take(why));
                Err(Failure::TransactionEnded(message))
            }
            ClientTransaction::CommitFailed(failed) => failed.admit(statement).map(|()| true),
            ClientTransaction::CommitInDoubt if commits(statement, None) => {
                // No later answer may claim to know the outcome.
                Err(Failure::LeadershipLost)
            }
            ClientTransaction::CommitInDoubt => Ok(true),
        }
    }

    /// Like [`ClientTransaction::admit`], for a ROLLBACK. A ROLLBACK that succeeds tells the client
    /// that nothing since its BEGIN is stored. So it fails if that is not true.
    fn admit_rollback(self) -> Result<bool, Failure> {
        match self {
            ClientTransaction::CommitFailed(failed) if failed.has_written => {
                let text = format!("cannot rollback - {}", failed.message());
                Err(SqlError::new(ffi::SQLITE_ERROR, &text).into())
            }
            ClientTransaction::Ended { .. } | ClientTransaction::CommitFailed(_) => Ok(false),
            // After a COMMIT with an unknown outcome, SQLite refuses it.
            _ => Ok(true),
        }
    }

    /// Updates the state after a statement. `is_open` is true if SQLite has an open transaction
    /// now.
    pub(crate) fn after_statement(
        &mut self,
        statement: SqlText<'_>,
        is_open: bool,
        error: Option<&SqlError>,
    ) {
        match self {
            // Only the client's COMMIT or ROLLBACK leaves this state: see `admit`.
            ClientTransaction::Ended { .. } => {}
            ClientTransaction::Open { .. } if is_open => {}
            // The statement has ended the transaction: as the client has asked, or by an error.
            ClientTransaction::Open { .. } => match (statement.control(), error) {
                (Some(Control::Rollback), _) | (Some(Control::Commit | Control::Release), None) => {
                    *self = ClientTransaction::None;
                }
                (_, Some(error)) => self.end(&format!("a statement in it failed ({error})")),
                (_, None) => self.end("a statement in it failed"),
            },
            // The statement has begun a transaction.
            _ if is_open => {
                let is_savepoint = statement.control() == Some(Control::Savepoint);
                let savepoint = if is_savepoint { sql::savepoint(statement.text) } else { None };
                *self = ClientTransaction::Open { savepoint };
            }
            _ => {}
        }
    }

    /// Updates the state after a failed request that should have committed a transaction.
    fn fail_commit(&mut self, failure: &Failure) {
        let why = match self {
            ClientTransaction::CommitFailed(_) | ClientTransaction::CommitInDoubt => return,
            _ if failure.fate() == Fate::OutcomeUnknown => {
                *self = ClientTransaction::CommitInDoubt;
                return;
            }
            ClientTransaction::Ended { why, .. } => std::mem::take(why),
            ClientTransaction::Open { .. } => format!("its COMMIT failed ({failure})"),
            // SQLite has committed, but the transaction never reached the log.
            ClientTransaction::None if matches!(failure, Failure::NotLeader) => {
                "the leadership changed".to_owned()
            }
            // There was nothing to commit, or a statement after the COMMIT has failed.
            ClientTransaction::None => return,
        };
        *self = FailedCommit::because(why);
    }

    /// Records that the node ends the open transaction, if there is one.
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

pub(crate) fn ended_because(why: &str) -> String {
    format!("the transaction was rolled back because {why}")
}

fn needs_rollback(message: &str) -> Failure {
    Failure::TransactionEnded(format!("{message}{ADVICE_ROLLBACK}"))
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

/// True for COMMIT, and for the RELEASE of `opener`, the savepoint that began the transaction.
fn commits(statement: SqlText<'_>, opener: Option<&str>) -> bool {
    match statement.verb {
        Verb::Commit => true,
        Verb::Release => opener.is_some() && sql::savepoint(statement.text).as_deref() == opener,
        _ => false,
    }
}

/// Whether a request was meant to end the client's transaction. The client assumes that end even if
/// the request fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestEnding {
    /// The client may have a transaction afterwards.
    None,
    /// The request is one statement outside of a transaction. A failed BEGIN begins none.
    Autocommit,
    /// After a failed COMMIT, Go's `database/sql` assumes that the transaction has ended. So the
    /// node ends the transaction, even if SQLite keeps it open.
    Commit,
    Rollback,
}

impl RequestEnding {
    /// `had_no_transaction` is true if the client had no transaction before `sql`.
    pub(super) fn of(sql: &str, had_no_transaction: bool) -> RequestEnding {
        if had_no_transaction && only_statement(sql).is_ok() {
            return RequestEnding::Autocommit;
        }

        // The last BEGIN, COMMIT or ROLLBACK of the request decides.
        let last = sql::pieces(sql)
            .filter_map(|piece| sql::control(piece.text))
            .filter(|control| !matches!(control, Control::Savepoint | Control::Release))
            .last();
        match last {
            Some(Control::Commit) => RequestEnding::Commit,
            Some(Control::Rollback) => RequestEnding::Rollback,
            _ => RequestEnding::None,
        }
    }
}

impl Session {
    /// Closes the session's own connection if that connection may have seen dropped versions, or if
    /// its database was renamed, dropped or replaced.
    pub(super) fn drop_stale_connection(&mut self) -> Result<(), Failure> {
        let epoch = self.database.store().epoch();
        let is_old =
            |own: &OwnConnection| own.borrowed.epoch != epoch || self.database.is_outdated();
        if self.own.as_ref().is_some_and(is_old) {
            self.drop_own();
        }

        // A client must not go on as if it still had its settings and temporary tables.
        if self.has_lost_state() {
            return Err(self.explain_database_gone(Failure::NotLeader));
        }
        Ok(())
    }

    /// If the last COMMIT has failed, refuses all statements until the client sends BEGIN or
    /// ROLLBACK.
    pub(crate) fn require_rollback(&mut self) {
        if let ClientTransaction::CommitFailed(failed) = &mut self.client_transaction {
            failed.seems_open = true;
        }
    }

    /// Reports a failed COMMIT as `TransactionEnded`, if its error code means that SQLite may have
    /// rolled back. Other statements report such errors in the same way.
    pub(crate) fn as_ended_transaction(&self, failure: Failure) -> Failure {
        let may_have_ended =
            may_end_transaction(&failure) || matches!(failure, Failure::Interrupted);
        match &self.client_transaction {
            ClientTransaction::CommitFailed(failed) if may_have_ended => {
                Failure::TransactionEnded(failed.message())
            }
            _ => failure,
        }
    }

    /// Refuses all statements until the client ends a transaction lost before this session.
    pub(crate) fn inherit_lost_transaction(&mut self, why: &str) {
        self.client_transaction = ClientTransaction::Ended { savepoint: None, why: why.to_owned() };
    }

    /// Rolls SQLite's transaction back, and releases the slot. The caller records in
    /// [`ClientTransaction`] why the transaction has ended.
    pub(super) fn roll_back(&mut self) {
        if !self.in_transaction() {
            return;
        }

        if let Some(connection) = self.own_connection() {
            connection.roll_back();
        }
        self.drain_guard = None;
        self.once = None;
        self.is_exempt = false;

        if self.in_transaction() {
            // If SQLite could not roll back, closing the connection does it.
            self.drop_own();
        } else {
            self.release_connection();
        }
    }

    /// Updates the client's transaction after a failed request. Returns the error for the client.
    pub(super) fn after_failure(&mut self, ending: RequestEnding, failure: Failure) -> Failure {
        let failure = self.explain_database_gone(failure);
        match ending {
            RequestEnding::None => {}
            RequestEnding::Commit => self.client_transaction.fail_commit(&failure),
            // A failed COMMIT is remembered until the client rolls back or begins again.
            RequestEnding::Autocommit if self.client_transaction.has_failed_commit() => {}
            RequestEnding::Autocommit | RequestEnding::Rollback => {
                self.client_transaction = ClientTransaction::None
            }
        }

        if ending != RequestEnding::None {
            // The client assumes that it has no transaction now, so none may stay open.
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
        client.after_statement(SqlText::new(begin), true, None);
        client.end("it was idle for too long");
        client
    }

    /// If a program ignores the first error, its later statements must not commit one by one.
    #[test]
    fn an_ended_transaction_stays_ended_until_the_client_ends_it() {
        for (end, runs) in [("ROLLBACK", Some(false)), ("COMMIT", None), ("end;", None)] {
            let mut client = ended("BEGIN");
            for refused in ["INSERT INTO t VALUES(1)", "BEGIN", "ROLLBACK TO a", "RELEASE a"] {
                assert!(client.admit(SqlText::new(refused)).is_err(), "{refused}");
            }
            assert!(client.admit(SqlText::new("ROLLBACK\nDELETE FROM t")).is_err());
            assert_eq!(client.admit(SqlText::new(end)).ok(), runs, "{end}");
            assert_eq!(client.admit(SqlText::new("INSERT INTO t VALUES(1)")).ok(), Some(true));
        }
    }

    /// Django begins a transaction with SAVEPOINT, and ends it with RELEASE instead of COMMIT.
    #[test]
    fn a_transaction_begun_by_a_savepoint_ends_with_it() {
        let mut client = ended("SAVEPOINT \"a\"");
        assert!(
            client.admit(SqlText::new("RELEASE b")).is_err()
                && client.admit(SqlText::new("ROLLBACK TO a")).is_err()
        );
        assert!(matches!(client, ClientTransaction::Ended { .. }));
        assert!(client.admit(SqlText::new("RELEASE SAVEPOINT a")).is_err());
        assert!(client.is_none());
    }

    #[test]
    fn statements_that_end_their_transaction_are_told_apart() {
        let mut client = ClientTransaction::default();
        client.after_statement(SqlText::new("BEGIN"), true, None);
        client.after_statement(SqlText::new("COMMIT"), false, None);
        assert!(matches!(client, ClientTransaction::None));
        client.after_statement(SqlText::new("BEGIN"), true, None);
        client.after_statement(SqlText::new("INSERT OR ROLLBACK INTO t VALUES(1)"), false, None);
        assert!(matches!(client, ClientTransaction::Ended { .. }));
    }

    /// After a failed BEGIN the client has no transaction, so it must not get "send ROLLBACK
    /// first".
    #[test]
    fn a_begin_that_failed_leaves_nothing_to_end() {
        assert_eq!(RequestEnding::of("BEGIN", true), RequestEnding::Autocommit);
        // The script may have failed after its BEGIN.
        assert_eq!(RequestEnding::of("BEGIN; INSERT INTO t VALUES(1)", true), RequestEnding::None);
        assert_eq!(RequestEnding::of("INSERT INTO t VALUES(1)", false), RequestEnding::None);
    }

    #[test]
    fn the_last_word_of_a_script_tells_whether_a_transaction_is_left() {
        for sql in ["COMMIT", "BEGIN; INSERT INTO t VALUES(1); END"] {
            assert_eq!(RequestEnding::of(sql, false), RequestEnding::Commit, "{sql}");
        }
        assert_eq!(RequestEnding::of("rollback; SAVEPOINT a", false), RequestEnding::Rollback);
        for sql in ["", "BEGIN; SELECT 1", "COMMIT; BEGIN", "ROLLBACK TO a", "RELEASE a"] {
            assert_eq!(RequestEnding::of(sql, false), RequestEnding::None, "{sql}");
        }
    }

    /// The leader lost its quorum during a COMMIT. No later answer may claim to know the outcome.
    #[test]
    fn a_commit_in_doubt_stays_in_doubt() {
        let mut client = ClientTransaction::default();
        client.fail_commit(&Failure::LeadershipLost);
        assert!(matches!(client.admit(SqlText::new("COMMIT")), Err(Failure::LeadershipLost)));
        assert_eq!(client.admit(SqlText::new("ROLLBACK")).ok(), Some(true));
    }
}
