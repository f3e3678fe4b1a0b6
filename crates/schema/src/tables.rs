//! Names of the gate's tables, and the view `nodes`. The view shows `quire_nodes` under the name
//! that the table had in Quire 0.1.
//!
//! *Invariant*: the gate reserves only names that begin with `quire_`. An application may use the
//! name `nodes`.

use super::database::Tx;
use super::error::Error;
use super::query::{count, rows};
use quire_client::{params, sql};

/// Tables that the schema engine and the gate create directly, not through a schema update. The
/// flattened schema omits them.
pub(super) const BOOKKEEPING: [&str; 6] = [
    "quire_schema",
    "quire_schema_modules",
    "quire_schema_patches",
    "quire_schema_digests",
    "quire_node_levels",
    "quire_renaming",
];

/// Tables that Quire's own schema updates create.
const STANDARD: [&str; 2] = ["quire_nodes", "quire_config"];

pub(super) const NODES_VIEW: &str = "CREATE VIEW nodes AS SELECT * FROM quire_nodes";

fn is_own(name: &str) -> bool {
    BOOKKEEPING.iter().chain(&STANDARD).any(|own| own.eq_ignore_ascii_case(name))
}

/// True for a character that ends a name in SQL.
pub(super) fn ends_name(c: char) -> bool {
    !c.is_alphanumeric() && c != '_'
}

/// Returns a table of the gate that a statement in `text` creates, alters or drops.
pub(super) fn redefined_in(text: &str) -> Option<&str> {
    let is_any = |word: &str, of: &str| of.split(' ').any(|one| one.eq_ignore_ascii_case(word));
    sql::pieces(text).find_map(|piece| {
        let mut words = piece.text.split(ends_name).filter(|word| !word.is_empty());
        words.next().filter(|verb| is_any(verb, "CREATE ALTER DROP"))?;
        let before_name = "TEMP TEMPORARY VIRTUAL UNIQUE TABLE VIEW INDEX IF NOT EXISTS main";
        words.find(|word| !is_any(word, before_name)).filter(|name| is_own(name))
    })
}

/// Returns true when the database has a table of an application.
pub(super) async fn has_application(tx: &mut dyn Tx) -> Result<bool, Error> {
    let sql = "SELECT name FROM sqlite_master WHERE type = 'table' \
               AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '_quire_*'";
    let tables: Vec<String> = rows(tx, sql, params![]).await?;
    Ok(tables.iter().any(|name| !is_own(name)))
}

/// Creates the view `nodes`, if that name is free.
pub(super) async fn create_nodes_view(tx: &mut dyn Tx) -> Result<(), Error> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE name = 'nodes' COLLATE NOCASE";
    if count(tx, sql, params![]).await? == 0 {
        tx.execute(NODES_VIEW, params![]).await?;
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
