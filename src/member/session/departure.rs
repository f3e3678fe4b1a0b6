//! Behaviour of a session when its database is dropped, replaced or renamed.
//!
//! A session belongs to a *name*. Between transactions it continues with the database that has the
//! name now. If there is none, its statements fail with an error that says what happened.
//!
//! *Invariant*: a transaction never continues in another database. A session creates no database.

use std::sync::Arc;

use rusqlite::ffi;

use super::super::Failure;
use super::super::database::Database;
use super::Session;

impl Session {
    /// Switches to the store that has the session's name now. A snapshot, a repair, an import or a
    /// renaming may have changed it. Must not be called while the session has its own connection.
    #[inline]
    pub(super) fn reopen_if_replaced(&mut self) -> Result<(), Failure> {
        debug_assert!(self.own.is_none(), "a transaction never continues in another database");

        if self.database.is_outdated() {
            if !self.dependencies.is_empty() || self.dependencies.has_committed() {
                // The statements of one request must not run in two databases.
                return Err(Failure::NotLeader);
            }
            let name = self.database.name();
            // A member that got a snapshot only knows that the name is gone.
            let unknown = || format!("the database {name} was dropped or renamed");
            let gone = || Failure::DatabaseGone(self.database.why_gone().unwrap_or_else(unknown));
            self.database = self.member.find_database(name).ok_or_else(gone)?;
        }
        // `drop_stale_connection` has not reported lost state if the name had no database then.
        if self.state_lost { Err(Failure::NotLeader) } else { Ok(()) }
    }

    /// Returns the database that has the session's name now. Fails within a transaction, because a
    /// wait for changes could hold the write slot.
    pub fn database_for_watch(&mut self) -> Result<Arc<Database>, Failure> {
        if !self.is_plain() {
            let text = "a watch needs a connection without a transaction, settings or temporary \
                        tables";
            return Err(Failure::Refused(text.to_owned()));
        }
        self.reopen_if_replaced()?;
        Ok(self.database.clone())
    }

    /// Returns true if the session has neither a transaction nor a connection of its own.
    pub fn is_plain(&self) -> bool {
        self.own.is_none() && self.client_transaction.is_none()
    }

    /// Returns true if a statement failed only because its store was replaced while it began.
    /// Nothing was executed. A [plain](Session::is_plain) session can repeat the statement.
    pub(crate) fn failed_by_replacement<T>(&self, result: &Result<T, Failure>) -> bool {
        matches!(result, Err(Failure::NotLeader)) && self.database.is_outdated() && !self.state_lost
    }

    /// Replaces `failure` with a clearer one if its cause was a drop, a replacement or a renaming.
    pub(super) fn explain_database_gone(&mut self, failure: Failure) -> Failure {
        let is_caused = match &failure {
            Failure::NotLeader | Failure::Interrupted | Failure::Stopped(_) => true,
            Failure::Sql(error) => error.primary() == ffi::SQLITE_IOERR,
            _ => false,
        };
        if !is_caused {
            return failure;
        }
        let Some(why) = self.database.why_gone() else { return failure };

        self.drop_own();
        if !self.client_transaction.is_none() {
            return Failure::TransactionEnded(super::client_transaction::ended_because(&why));
        }
        let has_replacement = self.member.catalog().by_name(self.database.name()).is_some();
        match failure {
            // Nothing was executed, so the client repeats the statement on the new database.
            Failure::NotLeader if has_replacement => failure,
            _ => Failure::DatabaseGone(why),
        }
    }
}
