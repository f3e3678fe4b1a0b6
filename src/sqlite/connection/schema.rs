//! Keeps what a connection has cached about the schema in step with the database.

use std::sync::atomic::Ordering;

use rusqlite::TransactionState;

use super::super::tokens::quoted;
use super::{Connection, SqlError, SqlText, with_cause};

const FULL_TEXT_TABLES: &str = "SELECT name FROM main.sqlite_schema \
    WHERE type = 'table' AND rootpage = 0 AND sql LIKE '%fts5%'";

/// Makes SQLite load the schema again before the next statement. Reads nothing itself.
pub(super) const FORGET_SCHEMA: &str = "PRAGMA writable_schema = RESET";

impl Connection {
    /// Loads the schema again if another connection has changed it. SQLite itself notices a change
    /// only when a statement reads a table. Without this function, PRAGMAs about the schema,
    /// EXPLAIN, REINDEX and `SELECT *` in a union would use the old schema.
    pub(super) fn refresh_schema(&self, sql: SqlText<'_>) -> Result<(), SqlError> {
        if self.link.knows_schema() || sql.control().is_some() {
            return Ok(());
        }
        self.recorder.mark_unchecked();

        // The first read of a transaction selects its snapshot, and `PRAGMA schema_version` is a
        // read. So until the client's transaction has read, the schema version is taken directly
        // from the store.
        let reads_nothing = !self.is_autocommit() && !self.link.holds_version();
        let version = if reads_nothing && let Ok(version) = self.link.newest_schema() {
            version
        } else {
            let ask = "PRAGMA schema_version";
            let asked = || self.raw.prepare_cached(ask)?.query_row([], |row| row.get(0));
            self.unguarded(asked).map_err(|error| with_cause(&self.link, error.into()))?
        };

        // The connection may have cached the head's schema, and now reads the applied version.
        let may_be_ahead = self.link.head_schema_differs(version);
        if self.schema_version.swap(version, Ordering::Relaxed) != version || may_be_ahead {
            self.forget_schema()?;
        }
        // A rewind during the checks above could have hidden a schema that was never committed.
        self.check_valid()?;

        // Without a snapshot, the next statement may read a newer version, and must check again.
        if !reads_nothing {
            self.link.mark_schema_valid();
        }
        Ok(())
    }

    /// Makes a check of integrity see what a new connection would. FTS5 checks a table against its
    /// cached structure, even if another connection has written since.
    pub(super) fn prepare_for_check(&self) -> Result<(), SqlError> {
        if self.raw.transaction_state(None::<&str>)? != TransactionState::Write {
            return self.forget_schema();
        }
        // A write transaction must keep its virtual tables, which may buffer its changes. A query
        // on each makes FTS5 reload what other connections have written.
        self.unguarded(|| {
            let mut tables = self.raw.prepare(FULL_TEXT_TABLES)?;
            for table in tables.query_map([], |row| row.get::<_, String>(0))? {
                let query = format!("SELECT 1 FROM main.{} WHERE rowid = 0", quoted(&table?));
                // The check itself reports a table that cannot be read.
                let _ = self.raw.prepare(&query).and_then(|mut it| it.exists([]));
            }
            Ok(())
        })
    }

    pub(super) fn forget_schema(&self) -> Result<(), SqlError> {
        self.raw.flush_prepared_statement_cache();
        self.statements.borrow_mut().clear();
        self.recorder.forget_tables();
        self.numbering.forget_tables();
        self.execute_internal(FORGET_SCHEMA)?;
        Ok(())
    }

    /// Returns `PRAGMA schema_version`. As a read, this takes the snapshot of a new transaction.
    pub(super) fn read_schema_version(&self) -> Result<i64, SqlError> {
        let ask = "/* quire */ PRAGMA main.schema_version";
        self.run_own_statement(ask, |it| it.query_row([], |row| row.get(0)))
    }
}
