//! Tracks a client's `PRAGMA foreign_keys`.
//!
//! SQLite ignores an OFF in a transaction, so a migration would drop a table with foreign keys on.
//! Here it takes effect: tools such as knex and MikroORM send it in a transaction that their user
//! does not control.
//!
//! *Invariant*: after a transaction, the setting is the same as before the transaction.

use crate::sqlite::connection::foreign_keys::KeyActions;
use crate::sqlite::{RowSink, pragma};
use quire_base::sql::Verb;

use super::super::Failure;
use super::exit::DraftResult;
use super::work::Work;
use super::{QueryAnswer, Session};

/// Whether the client has asked for foreign keys, or only has them because they are on by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum KeyChoice {
    #[default]
    None,
    Off,
    On,
}

impl KeyChoice {
    /// Returns the choice after a `PRAGMA foreign_keys`.
    fn after(self, is_on: bool, in_transaction: bool) -> KeyChoice {
        match (self, is_on) {
            (_, false) => KeyChoice::Off,
            // Tools end their work with an ON, whatever the setting was before.
            (KeyChoice::Off, true) => KeyChoice::None,
            // SQLite ignores an ON in a transaction.
            (choice, true) if in_transaction => choice,
            (_, true) => KeyChoice::On,
        }
    }
}

/// The foreign key settings of a session and its open transaction.
#[derive(Default)]
pub(super) struct ForeignKeyState {
    /// Set while a PRAGMA in the transaction has turned foreign keys off.
    are_suspended: bool,
    /// Whether ON DELETE and ON UPDATE actions may fire. An HTTP client may still rely on an OFF
    /// that it sent in an earlier session.
    pub actions: KeyActions,
    choice: KeyChoice,
    /// Set if a migration has announced that its next statement must fire the ON DELETE actions.
    next_fires_actions: bool,
}

impl Session {
    pub(crate) fn set_key_actions(&mut self, actions: KeyActions) {
        self.foreign_keys.actions = actions;
    }

    /// Acts as an explicit ON, so that DROP TABLE fires ON DELETE actions as in SQLite.
    pub(crate) fn choose_foreign_keys(&mut self) {
        self.foreign_keys.choice = KeyChoice::On;
    }

    pub(crate) fn has_chosen_foreign_keys(&self) -> bool {
        self.foreign_keys.choice == KeyChoice::On
    }

    /// Copies the client's setting to `work`, and updates it if `work` is `PRAGMA foreign_keys`.
    #[inline]
    pub(super) fn track_foreign_keys<S>(&mut self, work: &mut Work<S>) {
        let is_announced = std::mem::take(&mut self.foreign_keys.next_fires_actions);
        work.keys.is_explicitly_on = is_announced || self.has_chosen_foreign_keys();
        work.keys.is_migration = self.is_exempt;
        if !matches!(work.verb, Verb::Pragma | Verb::Explain) {
            return;
        }

        // The transaction around a single request is not the client's.
        let in_transaction = self.in_transaction() && !self.is_single_request;
        let state = &mut self.foreign_keys;
        state.next_fires_actions = &*work.sql == quire_schema::FIRE_ACTIONS;
        if let Some(is_on) = pragma::foreign_keys(&work.sql) {
            state.choice = state.choice.after(is_on, in_transaction);
        }
    }

    /// Runs a statement on the own connection, with foreign keys as the client has asked.
    pub(super) async fn run_with_foreign_keys<S: RowSink + Send + 'static>(
        &mut self,
        work: Box<Work<S>>,
    ) -> DraftResult<QueryAnswer<S>> {
        if !self.in_transaction() {
            self.resume_foreign_keys()?;
            return self.run_on_own(work).await;
        }

        let may_be_pragma = matches!(work.verb, Verb::Pragma | Verb::Explain);
        let wanted = if may_be_pragma { pragma::foreign_keys(&work.sql) } else { None };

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
