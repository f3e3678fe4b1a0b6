//! The table `quire_publications`: who has published the schema level in a row of `quire_nodes`,
//! and in which database.
//!
//! Only releases of Quire that support compatible updates write it. An import or a restore gives
//! the database another id, so the copied rows prove nothing about the nodes that run now.
//!
//! *Invariant*: when any other program writes a node's level, or passes the gate for it, a trigger
//! deletes that node's publication.

use std::collections::BTreeSet;

use super::OwnNode;
use crate::database::Tx;
use crate::database::query::{execute, has_table, rows};
use crate::error::{DatabaseErrorKind, Error};
use crate::tables::PUBLICATIONS_TRIGGER;
use quire_client::params;

const TABLE: &str = "CREATE TABLE quire_publications(\
     node_id INTEGER PRIMARY KEY REFERENCES quire_nodes(id) ON DELETE CASCADE, \
     database_id INTEGER NOT NULL, \
     address TEXT NOT NULL)";

/// Records that this node has published the level in the row `id`.
pub(super) async fn record(tx: &mut dyn Tx, id: u64, own: &OwnNode) -> Result<(), Error> {
    if !has_table(tx, "quire_publications").await? && !create(tx).await? {
        return Ok(());
    }
    let sql = "INSERT INTO quire_publications VALUES (?1, ?2, ?3) ON CONFLICT(node_id) DO UPDATE \
               SET database_id = ?2, address = ?3 WHERE (database_id, address) <> (?2, ?3)";
    execute(tx, sql, params![id.cast_signed(), own.database_id.cast_signed(), &own.address])
        .await?;
    Ok(())
}

/// Returns false if this program may not change the schema. Passing the gate needs no such right.
async fn create(tx: &mut dyn Tx) -> Result<bool, Error> {
    match execute(tx, TABLE, params![]).await {
        Err(error) if error.kind == DatabaseErrorKind::Refused => return Ok(false),
        created => created?,
    };
    let trigger = format!(
        "CREATE TRIGGER IF NOT EXISTS {PUBLICATIONS_TRIGGER} \
         AFTER UPDATE OF schema, api_extensions, pending ON quire_nodes \
         BEGIN DELETE FROM quire_publications WHERE node_id = old.id; END"
    );
    execute(tx, &trigger, params![]).await?;
    Ok(true)
}

/// Returns each node that has a publication, with the id of the database that it was made in.
pub(super) async fn all(tx: &mut dyn Tx) -> Result<Vec<(i64, u64)>, Error> {
    if !has_table(tx, "quire_publications").await? {
        return Ok(Vec::new());
    }
    rows(tx, "SELECT node_id, database_id FROM quire_publications ORDER BY 1", params![]).await
}

/// Returns the nodes that have published their levels in this database.
pub(super) async fn in_database(tx: &mut dyn Tx, id: u64) -> Result<BTreeSet<u64>, Error> {
    let here = all(tx).await?.into_iter().filter(|(_, database)| *database == id);
    Ok(here.map(|(node, _)| node.cast_unsigned()).collect())
}
