//! Databases of Quire 0.1, in which the gate's tables do not have the prefix `quire_`.
//!
//! Nodes of Quire 0.1 may still run on such a database. So a newer node does not rename the tables
//! at once, but replaces the new names by the old names in its statements. The node also adds its
//! id to the table `quire_renaming`, to record that it knows the new names. The last upgraded node
//! renames the tables.
//!
//! *Invariant*: the tables are renamed only when every node has recorded that it knows the new
//! names.

use std::time::Duration;

use super::database::{Answer, Tx};
use super::error::Error;
use super::query::{count, has_table};
use super::tables::{self, ends_name};
use quire_client::{Rows, Value, params};

const RENAMED: [&str; 5] = ["nodes", "node_levels", "schema", "schema_modules", "schema_patches"];

/// Returns true when the gate's tables have their old names.
pub(super) async fn are_used(tx: &mut dyn Tx) -> Result<bool, Error> {
    let sql = "SELECT count(*) FROM sqlite_master \
               WHERE name IN ('schema', 'schema_modules', 'schema_patches') \
               AND NOT EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'quire_schema')";
    Ok(count(tx, sql, params![]).await? == 3)
}

/// Returns a transaction in which statements can use the new table names, even in a database of
/// Quire 0.1. [`Cluster`](super::Cluster) does this for its own transactions.
///
/// # Errors
///
/// An error of the database.
pub async fn with_present_names(mut tx: Box<dyn Tx>) -> Result<Box<dyn Tx>, Error> {
    Ok(if are_used(&mut *tx).await? { Box::new(Translated(tx)) } else { tx })
}

/// Records that a node knows the new table names. Returns true when all nodes do.
pub(super) async fn note_node(
    tx: &mut dyn Tx,
    id: Option<u64>,
    address: &str,
) -> Result<bool, Error> {
    let sql = "CREATE TABLE IF NOT EXISTS quire_renaming(node_id INTEGER PRIMARY KEY)";
    tx.execute(sql, params![]).await?;
    let sql = "INSERT OR IGNORE INTO quire_renaming SELECT ?1 WHERE ?1 IS NOT NULL \
               UNION SELECT id FROM nodes WHERE ?1 IS NULL AND address IN (?2, '0.0.0.0')";
    tx.execute(sql, params![id.map(u64::cast_signed), address]).await?;
    let sql = "SELECT count(*) FROM nodes WHERE pending = 0 AND id NOT IN quire_renaming";
    Ok(count(tx, sql, params![]).await? == 0)
}

/// Renames the gate's tables, and drops the tables of Quire 0.1 that the gate no longer uses. An
/// application may still use such a table. So the table stays if it has rows, or if an applied
/// update of the application mentions it (`is_named`).
pub(super) async fn rename(tx: &mut dyn Tx, is_named: impl Fn(&str) -> bool) -> Result<(), Error> {
    tx.execute("DROP TABLE quire_renaming", params![]).await?;
    for name in RENAMED {
        if has_table(tx, name).await? {
            tx.execute(&format!("ALTER TABLE {name} RENAME TO quire_{name}"), params![]).await?;
        }
    }
    tx.execute(include_str!("../../../schema/0002_config.sql"), params![]).await?;
    if has_table(tx, "config").await? {
        tx.execute("INSERT INTO quire_config SELECT id, key, value FROM config", params![]).await?;
    }
    for name in ["config", "operations", "tasks", "services"] {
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
struct Translated(Box<dyn Tx>);

fn translate(sql: &str) -> String {
    let is_old = |word: &&str| {
        let name = word.trim_end_matches(ends_name);
        name == "config" || RENAMED.contains(&name)
    };
    let words = sql.split_inclusive(ends_name);
    words.map(|word| word.strip_prefix("quire_").filter(is_old).unwrap_or(word)).collect()
}

impl Tx for Translated {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Box::pin(async move { self.0.execute(&translate(sql), params).await })
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Box::pin(async move { self.0.query(&translate(sql), params).await })
    }

    fn exempt(&mut self) -> Answer<'_, ()> {
        self.0.exempt()
    }

    fn set_statement_timeout(&mut self, limit: Duration) {
        self.0.set_statement_timeout(limit);
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        self.0.commit()
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        self.0.rollback()
    }
}
