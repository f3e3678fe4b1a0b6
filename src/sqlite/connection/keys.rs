//! Foreign keys during the rebuild of a table.
//!
//! Foreign keys start on in Quire, and off in SQLite. With foreign keys on, DROP TABLE fires the
//! ON DELETE actions. So a migration that keeps all rows in SQLite would delete rows here.
//!
//! *Invariant*: [`Connection::keeping_children`] leaves the connection's setting as it was.

use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY;

use super::super::tokens::{tokens, unquote};
use super::{Connection, SqlError, with_cause};

/// Finds the copy of the table `?1` that drizzle-kit, Alembic or knex makes in a rebuild. Alembic
/// cuts the name after 50 characters. knex has a random number in place of the table's name.
const FIND_COPY: &str = "SELECT 1 FROM main.sqlite_schema \
    WHERE type = 'table' AND name <> ?1 COLLATE NOCASE AND ( \
        name COLLATE NOCASE IN ('__new_' || ?1, substr('_alembic_tmp_' || ?1, 1, 50)) \
        OR ?2 AND name GLOB '_knex_temp_alter[0-9]*')";

/// Finds another table that changes when the rows of the table `?1` are deleted.
const FIND_CHILD: &str = "SELECT 1 FROM main.sqlite_schema s, pragma_foreign_key_list(s.name) k \
    WHERE s.type = 'table' AND s.name <> ?1 COLLATE NOCASE AND k.[table] = ?1 COLLATE NOCASE \
        AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')";

const IN_DOUBT: &str = "DROP TABLE would change the rows of child tables, because an earlier \
    PRAGMA foreign_keys = OFF does not hold here: begin this request with that PRAGMA, OFF or ON";

/// Returns the table of a DROP TABLE statement.
pub(crate) fn dropped_table(sql: &str) -> Option<String> {
    let mut tokens = tokens(sql).filter(|token| *token != ";");
    let mut is = |word: &str| tokens.next().is_some_and(|token| token.eq_ignore_ascii_case(word));
    if !is("DROP") || !is("TABLE") {
        return None;
    }
    tokens.last().map(unquote)
}

impl Connection {
    /// Turns foreign keys on or off. Unlike the PRAGMA, this also works in a transaction. Returns
    /// the setting before.
    pub(crate) fn set_foreign_keys(&self, on: bool) -> Result<bool, SqlError> {
        let before = self.raw.db_config(SQLITE_DBCONFIG_ENABLE_FKEY)?;
        self.raw.set_db_config(SQLITE_DBCONFIG_ENABLE_FKEY, on)?;
        Ok(before)
    }

    /// Runs `drop`, which drops `table`. Foreign keys are off meanwhile if a migration tool has
    /// copied the table, and will put the copy in its place. Otherwise, with `doubts_keys`, refuses
    /// a drop that fires ON DELETE actions.
    pub(crate) fn keeping_children<T>(
        &self,
        table: &str,
        doubts_keys: bool,
        drop: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.check_valid()?;
        let find = || self.raw.prepare(FIND_COPY)?.exists((table, !self.is_autocommit()));
        let failed = |error: rusqlite::Error| with_cause(&self.link, error.into());
        if !self.unjudged(find).map_err(failed)? {
            if doubts_keys
                && self.raw.db_config(SQLITE_DBCONFIG_ENABLE_FKEY)?
                && self
                    .unjudged(|| self.raw.prepare(FIND_CHILD)?.exists([table]))
                    .map_err(failed)?
            {
                return Err(SqlError::new(rusqlite::ffi::SQLITE_ERROR, IN_DOUBT));
            }
            return drop();
        }
        let before = self.set_foreign_keys(false)?;
        let dropped = drop();
        self.set_foreign_keys(before)?;
        dropped
    }

    /// Runs a read of the node between two transactions of the client. SQLite would reset the
    /// client's `PRAGMA defer_foreign_keys` after that read.
    pub(crate) fn keeping_deferral<T>(
        &self,
        read: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let is_deferred = self.defers_keys()?;
        let done = read()?;
        self.defer_keys(is_deferred)?;
        Ok(done)
    }

    pub(super) fn defers_keys(&self) -> Result<bool, SqlError> {
        let ask =
            || self.raw.prepare_cached("PRAGMA defer_foreign_keys")?.query_row([], |it| it.get(0));
        Ok(self.has_client_state() && self.unjudged(ask)?)
    }

    pub(super) fn defer_keys(&self, is_deferred: bool) -> Result<(), SqlError> {
        if is_deferred { self.internally("PRAGMA defer_foreign_keys = ON") } else { Ok(()) }
    }
}
