//! `PRAGMA foreign_keys = OFF` in a transaction. SQLite ignores it there, so a migration would drop
//! a table with foreign keys on, and delete the rows of its children.
//!
//! Here it takes effect: tools such as knex and MikroORM send it in a transaction that their user
//! does not control.
//!
//! *Invariant*: after a transaction, the setting is the same as before the transaction.

use crate::sqlite::connection::foreign_keys::Actions;
use crate::sqlite::{RowSink, pragma};
use quire_base::sql::Verb;

use super::super::Failure;
use super::exit::Drafted;
use super::work::Work;
use super::{Answer, Session};

/// What a session and its open transaction have said about foreign keys.
#[derive(Default)]
pub(super) struct ForeignKeyState {
    /// Set while a PRAGMA in the transaction has turned foreign keys off.
    are_suspended: bool,
    /// How an earlier session's OFF bears on the next statements.
    pub actions: Actions,
}

impl Session {
    pub(crate) fn set_key_actions(&mut self, actions: Actions) {
        self.foreign_keys.actions = actions;
    }

    /// Runs a statement on the own connection, with foreign keys as the client has asked.
    pub(super) async fn run_following_foreign_keys<S: RowSink + Send + 'static>(
        &mut self,
        work: Box<Work<S>>,
    ) -> Drafted<Answer<S>> {
        if !self.in_transaction() {
            self.resume_foreign_keys()?;
            return self.run_on_own(work).await;
        }

        let is_setting =
            matches!(work.verb, Verb::Pragma | Verb::Explain) && pragma::is_setting(&work.sql);
        let setting = if is_setting { pragma::setting(&work.sql) } else { None };
        let wanted = setting.filter(|it| it.name() == pragma::FOREIGN_KEYS).map(|it| it.is_on);

        let answer = self.run_on_own(work).await?;
        match wanted {
            // Foreign keys that were off before BEGIN stay off, as in SQLite. Tools rely on that
            // when they run several migrations, each with a closing ON, in one transaction.
            Some(true) => self.resume_foreign_keys()?,
            Some(false) => self.suspend_foreign_keys()?,
            None => {}
        }
        Ok(answer)
    }

    /// Turns foreign keys off for the rest of the transaction.
    fn suspend_foreign_keys(&mut self) -> Result<(), Failure> {
        let Some(connection) = self.own_connection() else { return Ok(()) };
        let were_on = connection.set_foreign_keys(false)?;
        self.foreign_keys.are_suspended |= were_on;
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
