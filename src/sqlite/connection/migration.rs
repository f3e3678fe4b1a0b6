//! Lets a schema migration switch foreign keys within its transaction. SQLite ignores `PRAGMA
//! foreign_keys` there, and a migration must be one transaction.
//!
//! *Invariant*: a connection that has switched stays with its session, and serves no other client.

use super::{Connection, SqlError};

/// Statement without effect and without rows.
pub(super) const NOTHING: &str = "PRAGMA synchronous = OFF";

impl Connection {
    /// Switches foreign keys if `sql` is `quire_schema`'s PRAGMA for that, and returns the text to
    /// prepare instead. Outside a transaction, the guard refuses it as an unknown PRAGMA.
    pub(super) fn switch_foreign_keys(&self, sql: &str) -> Result<Option<&'static str>, SqlError> {
        if sql == quire_schema::FIRE_ACTIONS {
            // The session has already acted on it: see `track_foreign_keys`.
            return Ok(Some(NOTHING));
        }
        let Some(on) = quire_schema::foreign_keys_switch(sql) else { return Ok(None) };
        if self.is_shared() || self.is_autocommit() {
            return Ok(None);
        }
        self.guard.require_own_connection(true);
        self.set_foreign_keys(on)?;
        Ok(Some(NOTHING))
    }
}
