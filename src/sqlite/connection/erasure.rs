//! Leaves no stale copies of the encryption keys in `ev_key`. Erasing events overwrites their key.
//! But SQLite moves rows, and keeps the old bytes unless `PRAGMA secure_delete` is on.
//!
//! That PRAGMA makes deltas larger, because zeros are changes too. So a connection turns it on only
//! before its first statement that may move keys, and again after a client has set it.
//!
//! *Invariant*: the node leaves the PRAGMA alone while `ev_key` is empty and no statement writes to
//! it.

use quire_base::sql::pragma::Pragma;

use super::super::pragma;
use super::{Connection, SqlError, SqlText, Verb};

const ANY_KEY: &str = "/* quire */ SELECT 1 FROM main.ev_key LIMIT 1";

impl Connection {
    /// Handles a client's `PRAGMA secure_delete`. Returns the text to prepare instead, if the
    /// connection is shared and the client asks for the default.
    pub(super) fn handle_secure_delete(&self, sql: &str) -> Option<&'static str> {
        let setting = pragma::setting(sql).filter(|it| it.name() == pragma::SECURE_DELETE)?;
        if self.is_shared() {
            let is_whole = Pragma::parse_exact(sql).is_some();
            return (is_whole && setting.is_default()).then_some("SELECT 0 AS secure_delete");
        }
        self.has_secure_delete.set(false);
        None
    }

    /// Makes SQLite zero the bytes that it frees, if the prepared statement may move keys.
    #[inline]
    pub(super) fn ensure_secure_delete(&self, sql: SqlText<'_>) -> Result<(), SqlError> {
        if self.has_secure_delete.get() {
            return Ok(());
        }
        // The authorizer sees no write of keys in VACUUM, REINDEX or ALTER. With `auto_vacuum`,
        // even a new table moves a page of another table.
        let verb = sql.verb;
        let may_move_rows =
            matches!(verb, Verb::Create | Verb::Alter | Verb::Analyze | Verb::Vacuum | Verb::Other);
        if self.guard.writes_keys()
            || may_move_rows
                && self.link.may_write()
                && self.has_keys()?
                && !self.only_frees(sql.text)?
        {
            self.stop.uncounted(|| self.execute_internal("PRAGMA main.secure_delete = ON"))?;
            self.has_secure_delete.set(true);
        }
        Ok(())
    }

    /// True for DROP TABLE without `auto_vacuum`, which moves no page. The authorizer sees a drop
    /// of `ev_key` as a write of keys.
    fn only_frees(&self, sql: &str) -> Result<bool, SqlError> {
        if !sql.trim_start().get(..11).is_some_and(|it| it.eq_ignore_ascii_case("DROP TABLE ")) {
            return Ok(false);
        }
        let mode = || self.raw.pragma_query_value(None, "auto_vacuum", |row| row.get::<_, i64>(0));
        self.stop.uncounted(|| Ok(self.unguarded(mode)? == 0))
    }

    fn has_keys(&self) -> Result<bool, SqlError> {
        let has_row = || self.run_own_statement(ANY_KEY, |it| it.exists([]));
        self.stop.uncounted(|| {
            let has_table = self.unguarded(|| self.raw.table_exists(Some("main"), "ev_key"))?;
            if has_table { self.preserving_deferral(has_row) } else { Ok(false) }
        })
    }
}
