//! Names of the gate's tables, and the view `nodes`. The view lets programs read and write
//! `quire_nodes` under the name that the table had in Quire 0.1.
//!
//! *Invariant*: the gate reserves only names that begin with `quire_`. An application may use the
//! name `nodes`.

use super::database::Tx;
use super::database::query::{count, rows};
use super::error::{DatabaseErrorKind, Error};
use super::statement::is_listed;
use quire_client::{params, sql};

/// Tables that the schema engine and the gate create directly, not through a schema update. The
/// flattened schema omits them.
pub(super) const BOOKKEEPING: [&str; 8] = [
    "quire_schema",
    "quire_schema_modules",
    "quire_schema_patches",
    "quire_schema_digests",
    "quire_node_levels",
    "quire_publications",
    "quire_renaming",
    "quire_inherited",
];

/// Trigger on `quire_nodes` that belongs to the table `quire_publications`.
pub(super) const PUBLICATIONS_TRIGGER: &str = "quire_nodes_republished";

/// Tables that Quire's own schema updates create.
const STANDARD: [&str; 2] = ["quire_nodes", "quire_config"];

pub(super) const NODES_VIEW: &str = "CREATE VIEW nodes AS SELECT * FROM quire_nodes";

/// Triggers that make the view `nodes` writable. Dropping the view drops them too.
pub(super) const NODES_TRIGGERS: [&str; 3] = [
    "CREATE TRIGGER quire_nodes_insert INSTEAD OF INSERT ON nodes BEGIN \
     INSERT INTO \"quire_nodes\" VALUES (new.id, new.name, coalesce(new.description, ''), \
     new.address, new.schema, new.api_extensions, coalesce(new.heartbeat, CURRENT_TIMESTAMP), \
     coalesce(new.pending, 0)); END",
    "CREATE TRIGGER quire_nodes_update INSTEAD OF UPDATE ON nodes BEGIN \
     UPDATE \"quire_nodes\" SET id = new.id, name = new.name, description = new.description, \
     address = new.address, schema = new.schema, api_extensions = new.api_extensions, \
     heartbeat = new.heartbeat, pending = new.pending WHERE id = old.id; END",
    "CREATE TRIGGER quire_nodes_delete INSTEAD OF DELETE ON nodes BEGIN \
     DELETE FROM \"quire_nodes\" WHERE id = old.id; END",
];

/// Tables of the gate that had no prefix in Quire 0.1.
pub(super) const GATE: [&str; 6] =
    ["nodes", "node_levels", "schema", "schema_modules", "schema_patches", "config"];

/// Tables that Quire 0.1 created, but never used.
pub(super) const UNUSED: [&str; 3] = ["operations", "tasks", "services"];

pub(super) fn is_own(name: &str) -> bool {
    BOOKKEEPING.iter().chain(&STANDARD).any(|own| own.eq_ignore_ascii_case(name))
}

/// True for a character that ends a name in SQL.
pub(super) fn ends_name(c: char) -> bool {
    !c.is_alphanumeric() && c != '_'
}

/// Returns a table of the gate that a statement in `text` creates, alters or drops.
pub(super) fn redefined_in(text: &str) -> Option<&str> {
    sql::pieces(text).find_map(|piece| {
        let mut words = piece.text.split(ends_name).filter(|word| !word.is_empty());
        words.next().filter(|verb| is_listed(verb, "CREATE ALTER DROP"))?;
        let before_name = "TEMP TEMPORARY VIRTUAL UNIQUE TABLE VIEW INDEX IF NOT EXISTS main";
        words.find(|word| !is_listed(word, before_name)).filter(|name| is_own(name))
    })
}

/// Returns true when the database has a table of an application.
pub(super) async fn has_application(tx: &mut dyn Tx) -> Result<bool, Error> {
    Ok(!of_application(tx).await?.is_empty())
}

/// Returns the names of the tables that are not Quire's or SQLite's.
pub(super) async fn of_application(tx: &mut dyn Tx) -> Result<Vec<String>, Error> {
    let sql = "SELECT name FROM sqlite_master WHERE type = 'table' \
               AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '_quire_*'";
    let mut tables: Vec<String> = rows(tx, sql, params![]).await?;
    let has_old_names = super::old_names::are_translated(tx);
    let is_old = |name: &str| has_old_names && GATE.iter().chain(&UNUSED).any(|old| *old == name);
    tables.retain(|name| !is_own(name) && !is_old(name));
    Ok(tables)
}

/// Creates the view `nodes`, if that name is free.
pub(super) async fn create_nodes_view(tx: &mut dyn Tx) -> Result<(), Error> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE name = 'nodes' COLLATE NOCASE";
    if count(tx, sql, params![]).await? == 0 {
        tx.execute(NODES_VIEW, params![]).await?;
    }
    make_nodes_view_writable(tx).await
}

/// Adds the triggers to the gate's view `nodes`, if they are missing. Quire 0.14 creates none.
pub(super) async fn make_nodes_view_writable(tx: &mut dyn Tx) -> Result<(), Error> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE sql = ? AND NOT EXISTS \
               (SELECT 1 FROM sqlite_master WHERE type = 'trigger' AND tbl_name = 'nodes')";
    if count(tx, sql, params![NODES_VIEW]).await? == 0 {
        return Ok(());
    }
    for trigger in NODES_TRIGGERS {
        match tx.execute(trigger, params![]).await {
            // A program that only checks its level needs no right to change the schema.
            Err(error) if error.kind == DatabaseErrorKind::Refused => {
                tracing::debug!(%error, "the view nodes stays read-only");
                break;
            }
            Err(error) => return Err(error.into()),
            Ok(_) => {}
        }
    }
    Ok(())
}

/// Drops the gate's view `nodes`, so that an update can use that name.
pub(super) async fn drop_nodes_view(tx: &mut dyn Tx) -> Result<(), Error> {
    if count(tx, "SELECT count(*) FROM sqlite_master WHERE sql = ?", params![NODES_VIEW]).await? > 0
    {
        tx.execute("DROP VIEW nodes", params![]).await?;
    }
    Ok(())
}
