//! Databases of Quire 0.1, in which the gate's tables do not have the prefix `quire_`.
//!
//! The first node that passes the gate renames the tables. But a database *keeps* the old names if
//! its updates use them, or if the application has a table with one of the new names. The gate then
//! replaces the new names by the old ones in its statements.
//!
//! *Invariant*: a database that keeps the old names has a trigger that discards each row for
//! `quire_renaming`. A node of 0.17 would rename the tables once that table lists all nodes.

use std::borrow::Cow;
use std::time::Duration;

use super::database::query::{count, has_table, rows};
use super::database::{Answer, Tx};
use super::error::Error;
use super::tables::{self, GATE, UNUSED, ends_name};
use quire_client::{Rows, Value, params};

/// Query that returns 1 when the gate's tables have their old names, and otherwise 0.
#[doc(hidden)]
pub const OLD_NAMES_QUERY: &str = "SELECT \
    count(*) FILTER (WHERE name IN ('schema', 'schema_modules', 'schema_patches')) = 3 \
    AND count(*) FILTER (WHERE name IN ('quire_schema', 'quire_schema_modules')) < 2 \
    FROM sqlite_master";

const RENAMING: &str = "CREATE TABLE IF NOT EXISTS quire_renaming(node_id INTEGER PRIMARY KEY)";

/// Returns true when the gate's tables have their old names. `tx` must not translate names.
pub(super) async fn are_used(tx: &mut dyn Tx) -> Result<bool, Error> {
    Ok(count(tx, OLD_NAMES_QUERY, params![]).await? == 1)
}

/// True when `tx` replaces the new names by the old ones.
pub(super) fn are_translated(tx: &dyn Tx) -> bool {
    tx.gate_sql("quire_nodes") == "nodes"
}

/// Returns true when the database keeps the old names permanently.
pub(super) async fn are_kept(tx: &mut dyn Tx) -> Result<bool, Error> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE name = 'quire_keep_names'";
    Ok(count(tx, sql, params![]).await? > 0)
}

/// Records that the database keeps the old names permanently.
pub(super) async fn keep(tx: &mut dyn Tx) -> Result<(), Error> {
    let trigger = "CREATE TRIGGER quire_keep_names BEFORE INSERT ON quire_renaming \
                   BEGIN SELECT RAISE(IGNORE); END";
    for sql in [RENAMING, "DELETE FROM quire_renaming", trigger] {
        tx.execute(sql, params![]).await?;
    }
    Ok(())
}

/// Returns the new names that belong to the application, in a database with the old names.
pub(super) async fn names_taken_by_app(tx: &mut dyn Tx) -> Result<Vec<String>, Error> {
    let sql = "SELECT lower(name) FROM sqlite_master WHERE name LIKE 'quire%'";
    let mut names: Vec<String> = rows(tx, sql, params![]).await?;
    names.retain(|name| name.strip_prefix("quire_").is_some_and(|old| GATE.contains(&old)));
    Ok(names)
}

/// Returns a transaction in which statements can use the new table names, even in a database of
/// Quire 0.1. [`Cluster`](super::Cluster) does this for its own transactions.
///
/// # Errors
///
/// An error of the database.
pub async fn with_present_names<'t>(mut tx: Box<dyn Tx + 't>) -> Result<Box<dyn Tx + 't>, Error> {
    if !are_used(&mut *tx).await? {
        return Ok(tx);
    }
    let names_taken_by_app = names_taken_by_app(&mut *tx).await?;
    Ok(Box::new(OldNamesTx { tx, names_taken_by_app }))
}

/// Renames the gate's tables, and drops the tables of Quire 0.1 that the gate no longer uses. An
/// application may still use such a table. So the table stays if it has rows, or if an applied
/// update of the application mentions it (`is_named`).
pub(super) async fn rename(tx: &mut dyn Tx, is_named: impl Fn(&str) -> bool) -> Result<(), Error> {
    tx.execute("DROP TABLE IF EXISTS quire_renaming", params![]).await?;
    for name in GATE {
        if name != "config" && has_table(tx, name).await? {
            tx.execute(&format!("ALTER TABLE {name} RENAME TO quire_{name}"), params![]).await?;
        }
    }
    tx.execute(include_str!("../sql/0002_config.sql"), params![]).await?;
    if has_table(tx, "config").await? {
        tx.execute("INSERT INTO quire_config SELECT id, key, value FROM config", params![]).await?;
    }
    for name in [&["config"][..], &UNUSED].concat() {
        if !has_table(tx, name).await? {
            continue;
        }
        if is_named(name)
            || count(tx, &format!("SELECT count(*) FROM {name}"), params![]).await? > 0
        {
            tracing::info!(table = name, "the schema gate leaves this table to the application");
        } else {
            tracing::info!(table = name, "the schema gate drops its unused, empty table");
            tx.execute(&format!("DROP TABLE {name}"), params![]).await?;
        }
    }
    tables::create_nodes_view(tx).await
}

/// Transaction that replaces the new table names in each statement by the old ones.
struct OldNamesTx<'t> {
    tx: Box<dyn Tx + 't>,
    /// New names that belong to the application. Only the gate's statements get them replaced.
    names_taken_by_app: Vec<String>,
}

fn translate(sql: &str, names_taken_by_app: &[String]) -> String {
    let mut translated = String::with_capacity(sql.len());
    for word in sql.split_inclusive(ends_name) {
        let name = word.trim_end_matches(ends_name);
        let is_gates = name.strip_prefix("quire_").is_some_and(|old| GATE.contains(&old))
            && !names_taken_by_app.iter().any(|names_taken_by_app| names_taken_by_app == name);
        translated += word.strip_prefix("quire_").filter(|_| is_gates).unwrap_or(word);
    }
    translated
}

impl Tx for OldNamesTx<'_> {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Box::pin(
            async move { self.tx.execute(&translate(sql, &self.names_taken_by_app), params).await },
        )
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Box::pin(
            async move { self.tx.query(&translate(sql, &self.names_taken_by_app), params).await },
        )
    }

    fn exempt(&mut self) -> Answer<'_, ()> {
        self.tx.exempt()
    }

    fn set_statement_timeout(&mut self, limit: Duration) {
        self.tx.set_statement_timeout(limit);
    }

    fn gate_sql<'s>(&self, sql: &'s str) -> Cow<'s, str> {
        Cow::Owned(translate(sql, &[]))
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        self.tx.commit()
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        self.tx.rollback()
    }
}
