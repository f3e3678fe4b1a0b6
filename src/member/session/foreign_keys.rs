//! `PRAGMA foreign_keys = OFF` in a transaction. SQLite ignores it there, so a migration would drop
//! a table with foreign keys on, and delete the rows of its children.
//!
//! At the start of a transaction the PRAGMA is refused, because it can move before BEGIN. Later it
//! takes effect: tools such as knex send it in a transaction that their user does not control.
//!
//! *Invariant*: after a transaction, the setting is the same as before the transaction.

use rusqlite::ffi;

use crate::sqlite::{RowSink, SqlError, pragma};
use quire_base::sql::Verb;

use super::super::Failure;
use super::pending::PendingVersions;
use super::work::Work;
use super::{Answer, Session};

const TOO_LATE: &str = "PRAGMA foreign_keys has no effect after BEGIN: send it before BEGIN";

/// What a session and its open transaction have said about foreign keys.
#[derive(Default)]
pub(super) struct ForeignKeyState {
    /// Set once the transaction has had a statement other than a setting.
    has_worked: bool,
    /// Set while a PRAGMA in the transaction has turned foreign keys off.
    are_suspended: bool,
    /// Set while the client may believe that an earlier session's OFF still holds.
    are_uncertain: bool,
}

impl ForeignKeyState {
    pub(super) fn are_uncertain(&self) -> bool {
        self.are_uncertain
    }
}

impl Session {
    /// While `are_uncertain` is true, a statement fails if it fires an action of a foreign key.
    pub(crate) fn set_foreign_keys_uncertain(&mut self, are_uncertain: bool) {
        self.foreign_keys.are_uncertain = are_uncertain;
    }

    /// Runs a statement on the own connection, with foreign keys as the client has asked.
    pub(super) async fn run_following_foreign_keys<S: RowSink + Send + 'static>(
        &mut self,
        work: Box<Work<S>>,
        pending: &mut PendingVersions,
    ) -> Result<Answer<S>, Failure> {
        if !self.in_transaction() {
            self.resume_foreign_keys()?;
            self.foreign_keys.has_worked = false;
            return self.run_on_own(work, pending).await;
        }

        let is_setting =
            matches!(work.verb, Verb::Pragma | Verb::Explain) && pragma::is_setting(&work.sql);
        self.foreign_keys.has_worked |= !is_setting;
        let setting = if is_setting { pragma::setting(&work.sql) } else { None };
        let wanted = setting.filter(|it| it.name() == pragma::FOREIGN_KEYS).map(|it| it.is_on);

        let answer = self.run_on_own(work, pending).await?;
        match wanted {
            // Foreign keys that were off before BEGIN stay off, as in SQLite. Tools rely on that
            // when they run several migrations, each with a closing ON, in one transaction.
            Some(true) => self.resume_foreign_keys()?,
            Some(false) => self.suspend_foreign_keys()?,
            None => {}
        }
        Ok(answer)
    }

    /// Turns foreign keys off for the rest of the transaction. If the PRAGMA could have come before
    /// BEGIN, ends the transaction instead.
    fn suspend_foreign_keys(&mut self) -> Result<(), Failure> {
        let Some(connection) = self.own_connection() else { return Ok(()) };
        let were_on = connection.set_foreign_keys(false)?;
        self.foreign_keys.are_suspended |= were_on;

        if were_on && !self.foreign_keys.has_worked && !self.is_single_request {
            // A client that ignores this error must not go on to drop a table.
            self.resume_foreign_keys()?;
            self.expire(TOO_LATE);
            return Err(SqlError::new(ffi::SQLITE_ERROR, TOO_LATE).into());
        }
        Ok(())
    }

    /// Turns foreign keys on again, if a PRAGMA in a transaction has turned them off.
    fn resume_foreign_keys(&mut self) -> Result<(), Failure> {
        if self.foreign_keys.are_suspended
            && let Some(connection) = self.own_connection()
        {
            connection.set_foreign_keys(true)?;
        }
        self.foreign_keys.are_suspended = false;
        Ok(())
    }
}
