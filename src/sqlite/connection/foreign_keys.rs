//! Foreign keys during the rebuild of a table, and while a client may believe that they are off.
//!
//! Foreign keys start on in Quire, and off in SQLite. With foreign keys on, DROP TABLE fires the
//! ON DELETE actions. So a migration that keeps all rows in SQLite would delete rows here.
//!
//! *Invariant*: [`Connection::protecting_child_rows`] leaves the connection's setting as it was.
//! While a client may wrongly believe that foreign keys are off, no change by an action of a
//! foreign key is kept.

use std::sync::Arc;

use rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY;
use xxhash_rust::xxh3::xxh3_64;

use super::super::tokens::{quoted, tokens, unquote};
use super::{Connection, ExecSummary, SqlError, SqlText, with_cause};
use crate::sqlite::program::any_instruction;

/// Finds the copy of the table `?1` that drizzle-kit, Alembic, GORM or knex makes in a rebuild.
/// Alembic cuts the name after 50 characters. knex has a random number in place of the table's
/// name. The last two rebuild only in a transaction, `?2`.
const FIND_COPY: &str = "SELECT 1 FROM main.sqlite_schema \
    WHERE type = 'table' AND name <> ?1 COLLATE NOCASE AND ( \
        name COLLATE NOCASE IN ('__new_' || ?1, substr('_alembic_tmp_' || ?1, 1, 50)) \
        OR ?2 AND (name = ?1 || '__temp' COLLATE NOCASE OR name GLOB '_knex_temp_alter[0-9]*'))";

/// Finds another table that changes when the rows of the table `?1` are deleted.
const FIND_CHILD: &str = "SELECT 1 FROM main.sqlite_schema s, pragma_foreign_key_list(s.name) k \
    WHERE s.type = 'table' AND s.name <> ?1 COLLATE NOCASE AND k.[table] = ?1 COLLATE NOCASE \
        AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')";

const OTHER_TABLES: &str =
    "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND name <> ?1 COLLATE NOCASE";

const EARLIER_OFF_ENDED: &str = "this statement would change the rows of child tables, because an earlier \
    PRAGMA foreign_keys = OFF does not hold here: it has ended with its request or stream. To keep \
    those rows, send the OFF and this statement in one request, as migrate() of @libsql/client \
    does. To change them, begin the request with PRAGMA foreign_keys = ON";

/// The hash of a table's name, which itself can have any length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NameHash(pub i64);

impl NameHash {
    pub(crate) fn of(name: &[u8]) -> NameHash {
        NameHash(xxh3_64(&name.to_ascii_lowercase()).cast_signed())
    }
}

/// What to do with ON DELETE and ON UPDATE actions, if the client may rely on a `PRAGMA
/// foreign_keys = OFF` from an earlier session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum KeyActions {
    /// The connection's setting decides.
    #[default]
    AsSet,
    /// The statement fails if it fires one: the client may believe that foreign keys are off.
    Refused,
    /// The statement is a DROP TABLE, and runs with foreign keys off.
    Skipped,
    /// Like `Skipped`, but only if one of these tables is a copy of the dropped one.
    SkippedForCopy(Arc<[NameHash]>),
}

/// What a session knows about the foreign keys of its next statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyRules {
    pub actions: KeyActions,
    /// The client has explicitly turned foreign keys on, so a DROP TABLE may delete child rows.
    pub is_explicitly_on: bool,
    pub in_transaction: bool,
    /// The schema gate or `quire migrate` runs the statement, and detects table rebuilds itself.
    pub is_migration: bool,
}

/// Returns the stored columns of a table in `main`.
pub(super) fn column_names(
    raw: &rusqlite::Connection,
    table: &str,
) -> Result<Vec<String>, SqlError> {
    let mut names = Vec::new();
    raw.pragma(Some("main"), "table_info", table, |row| {
        names.push(row.get("name")?);
        Ok(())
    })?;
    Ok(names)
}

/// True if `copy` has most columns of `table`, and one of its rows or as many rows.
fn is_copy(raw: &rusqlite::Connection, copy: &str, table: &str) -> Result<bool, SqlError> {
    let (of_copy, of_table) = (column_names(raw, copy)?, column_names(raw, table)?);
    let is_shared = |name: &&String| of_copy.iter().any(|it| it.eq_ignore_ascii_case(name));
    let shared: Vec<String> = of_table.iter().filter(is_shared).map(|name| quoted(name)).collect();
    if shared.len() * 2 <= of_table.len() {
        return Ok(false);
    }
    let (shared, copy, table) = (shared.join(", "), quoted(copy), quoted(table));
    let compare = format!(
        "SELECT (SELECT count(*) FROM main.{copy}) = (SELECT count(*) FROM main.{table}) OR EXISTS \
         (SELECT {shared} FROM main.{copy} INTERSECT SELECT {shared} FROM main.{table})"
    );
    Ok(raw.query_row(&compare, [], |row| row.get(0))?)
}

/// Returns the table of a DROP TABLE statement.
pub(crate) fn dropped_table(sql: &str) -> Option<String> {
    let mut tokens = tokens(sql).filter(|token| *token != ";");
    let mut is = |word: &str| tokens.next().is_some_and(|token| token.eq_ignore_ascii_case(word));
    if !is("DROP") || !is("TABLE") {
        return None;
    }
    tokens.last().map(unquote)
}

/// Searches SQLite's program for `sql`. Each trigger and each action is a subprogram, which EXPLAIN
/// lists after the main program. Only that of a trigger has a name, and RESTRICT opens no table for
/// writing.
fn program_has_action(connection: &rusqlite::Connection, sql: &str) -> rusqlite::Result<bool> {
    let mut programs = 0;
    let mut in_action = false;
    any_instruction(connection, sql, |instruction| {
        if instruction.address == 0 {
            programs += 1;
            in_action = programs > 1 && !instruction.p4.starts_with("-- TRIGGER");
        }
        in_action && instruction.opcode == "OpenWrite"
    })
}

impl Connection {
    /// Turns foreign keys on or off. Unlike the PRAGMA, this also works in a transaction. Returns
    /// the setting before.
    pub(crate) fn set_foreign_keys(&self, on: bool) -> Result<bool, SqlError> {
        let before = self.raw.db_config(SQLITE_DBCONFIG_ENABLE_FKEY)?;
        self.raw.set_db_config(SQLITE_DBCONFIG_ENABLE_FKEY, on)?;
        Ok(before)
    }

    /// Sets the rules for the next statements of a client. Without any, SQLite alone decides.
    pub(crate) fn set_key_rules(&self, rules: Option<KeyRules>) {
        self.key_rules.replace(rules);
    }

    /// Calls `run`, which prepares and steps `sql`. A DROP TABLE keeps its child rows in a table
    /// rebuild. Otherwise it may delete them only if the client has turned foreign keys on.
    #[inline]
    pub(super) fn protecting_child_rows<T>(
        &self,
        sql: SqlText<'_>,
        run: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let rules = self.key_rules.borrow().clone();
        let Some((rules, table)) = rules.and_then(|it| Some((it, dropped_table(sql.text)?))) else {
            return run();
        };
        // The searches below need the present schema.
        self.before_statement(sql)?;
        if !self.raw.db_config(SQLITE_DBCONFIG_ENABLE_FKEY)? {
            return run();
        }

        let is_rebuild =
            self.preserving_deferral(|| self.unguarded(|| self.is_rebuild(&table, &rules)));
        if is_rebuild.map_err(|error| with_cause(&self.link, error))? {
            self.set_foreign_keys(false)?;
            let dropped = run();
            self.set_foreign_keys(true)?;
            dropped
        } else if rules.is_explicitly_on || rules.actions == KeyActions::Refused {
            run()
        } else {
            self.saving_lost_rows(&table, run)
        }
    }

    /// True if a migration tool has copied `table`, and will replace it with the copy.
    fn is_rebuild(&self, table: &str, rules: &KeyRules) -> Result<bool, SqlError> {
        if let KeyActions::SkippedForCopy(new) = &rules.actions {
            let mut list = self.raw.prepare(OTHER_TABLES)?;
            for name in list.query_map([table], |row| row.get::<_, String>(0))? {
                let name = name?;
                if new.contains(&NameHash::of(name.as_bytes())) && is_copy(&self.raw, &name, table)?
                {
                    return Ok(true);
                }
            }
        }
        Ok(rules.actions == KeyActions::Skipped
            || !rules.is_migration
                && self.raw.prepare(FIND_COPY)?.exists((table, rules.in_transaction))?)
    }

    /// Runs `step`, which steps the writing statement `sql`. With [`KeyActions::Refused`], undoes
    /// the statement if an action of a foreign key may have changed a row.
    ///
    /// SQLite counts the rows that actions and triggers change, but does not tell the two apart. So
    /// a statement that has an action is also refused if only its triggers have changed rows.
    #[inline]
    pub(super) fn refusing_uncertain_actions(
        &self,
        sql: &str,
        step: impl FnOnce() -> Result<ExecSummary, SqlError>,
    ) -> Result<ExecSummary, SqlError> {
        let is_refused = |rules: &KeyRules| rules.actions == KeyActions::Refused;
        let are_uncertain = self.key_rules.borrow().as_ref().is_some_and(is_refused);
        if !are_uncertain || !self.raw.db_config(SQLITE_DBCONFIG_ENABLE_FKEY)? {
            return step();
        }
        let mut counters = self.counters();
        let ran = self.in_savepoint(|| {
            let ran = step();
            let counts = self.last_write.get().unwrap_or_default();

            // Some errors end the whole transaction, and nothing is left to undo.
            let has_side_effects = counts.total_changes > counts.changes && !self.is_autocommit();
            let has_fired = if has_side_effects { self.has_action(sql) } else { Ok(false) };
            let refusal = match has_fired {
                Ok(false) => {
                    counters = self.counters();
                    let has_failed_whole = ran.is_err() && counts.total_changes == 0;
                    return (ran, has_failed_whole);
                }
                Ok(true) => SqlError::new(rusqlite::ffi::SQLITE_ERROR, EARLIER_OFF_ENDED),
                Err(error) => error,
            };

            // A statement that has failed is undone too: the conflict rule FAIL would keep a part.
            self.last_write.set(None);
            (ran.and(Err(refusal)), true)
        });
        // At the savepoint's end, FTS5 writes its index, which overwrites `changes()`.
        self.set_counters(&counters);
        ran
    }

    /// True if `sql` has an action of a foreign key that writes, also by way of a trigger.
    fn has_action(&self, sql: &str) -> Result<bool, SqlError> {
        let search = || match dropped_table(sql) {
            // The table is gone, so SQLite cannot prepare the statement again.
            Some(table) => self.raw.prepare(FIND_CHILD)?.exists([table]),
            None => program_has_action(&self.raw, sql),
        };
        Ok(self.stop.uncounted(|| self.unguarded(search))?)
    }

    /// Runs a read of the node between two transactions of the client. SQLite would reset the
    /// client's `PRAGMA defer_foreign_keys` after that read.
    pub(crate) fn preserving_deferral<T>(
        &self,
        read: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let is_deferred = self.defers_foreign_keys()?;
        let done = read()?;
        self.defer_foreign_keys(is_deferred)?;
        Ok(done)
    }

    pub(super) fn defers_foreign_keys(&self) -> Result<bool, SqlError> {
        let ask =
            || self.raw.prepare_cached("PRAGMA defer_foreign_keys")?.query_row([], |it| it.get(0));
        Ok(self.has_client_state() && self.unguarded(ask)?)
    }

    pub(super) fn defer_foreign_keys(&self, is_deferred: bool) -> Result<(), SqlError> {
        if is_deferred { self.execute_internal("PRAGMA defer_foreign_keys = ON") } else { Ok(()) }
    }
}
