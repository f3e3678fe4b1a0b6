//! Writes a node's row in `quire_nodes`, and updates its name and address.
//!
//! *Invariant*: each name and each address belongs to one node. The row of a new node is `pending`
//! until that node has passed the gate, so nobody waits for a node that never served.

use std::cmp::Ordering;

use super::level::Level;
use super::{
    LEVEL_COLUMNS, LevelRow, OwnNode, UNCLUSTERED, ensure_levels, level_counts, level_of,
    publications, publish, write_detail,
};
use crate::database::Tx;
use crate::database::query::{count_in_gate_tables, execute, rows};
use crate::error::{Context, Error};
use crate::nodes;
use quire_client::{Value, params};

/// Identity of this node, with which the gate writes the node's row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// Id of the node in the cluster.
    pub id: u64,
    /// Name of the node.
    pub name: String,
    /// Address where the node listens.
    pub address: String,
}

impl Registration {
    fn id(&self) -> i64 {
        self.id.cast_signed()
    }
}

/// Writes this node's level, name and address into its row. A new node gets a pending row.
pub(crate) async fn register(
    tx: &mut dyn Tx,
    own: &Registration,
    level: &Level,
) -> Result<(), Error> {
    let sql = "SELECT name, address FROM quire_nodes WHERE id = ?";
    let mut found: Vec<(String, String)> = rows(tx, sql, params![own.id()]).await?;
    let Some((name, address)) = found.pop() else {
        check_new(tx, own).await?;
        return insert(tx, own, level, true).await;
    };
    if name != own.name || address != own.address {
        check_names(tx, own).await?;
        nodes::update(tx, own.id, &own.name, &own.address).await.within("failed to update node")?;
    }
    let published = publish(tx, "id", Value::from(own.id()), level).await;
    published.map(drop).within("failed to update node version info")
}

/// Checks that a new node has the schema level of all others, and adds a row for it. The row's
/// column `pending` marks the node as still joining, until the node passes the schema gate.
///
/// # Errors
///
/// [`Error::NotClustered`], [`Error::NameTaken`], [`Error::AddressTaken`],
/// [`Error::SchemaMismatch`], [`Error::ApiMismatch`], or an empty name or address.
pub async fn accept(tx: &mut dyn Tx, own: &Registration, level: &Level) -> Result<(), Error> {
    check_new(tx, own).await?;
    ensure_levels(tx).await?;
    let sql = format!("SELECT {LEVEL_COLUMNS} WHERE quire_nodes.pending = 0");
    for row in rows::<LevelRow>(tx, &sql, params![]).await? {
        check_equal(&level_of(row), level)?;
    }
    insert(tx, own, level, true).await
}

/// Checks that a node with this identity can get a row, whatever its level.
async fn check_new(tx: &mut dyn Tx, own: &Registration) -> Result<(), Error> {
    if own.name.is_empty() || own.address.is_empty() {
        let what = if own.name.is_empty() { "name" } else { "address" };
        return Err(Error::other(format!("node {what} must not be empty")));
    }
    let sql = "SELECT count(*) FROM quire_nodes WHERE address = ?";
    if count_in_gate_tables(tx, sql, params![UNCLUSTERED]).await? > 0 {
        return Err(Error::NotClustered);
    }
    check_names(tx, own).await
}

/// Checks that no other node has this name or address.
async fn check_names(tx: &mut dyn Tx, own: &Registration) -> Result<(), Error> {
    for (column, value) in [("name", &own.name), ("address", &own.address)] {
        let sql = format!("SELECT count(*) FROM quire_nodes WHERE {column} = ? AND id <> ?");
        if count_in_gate_tables(tx, &sql, params![value, own.id()]).await? > 0 {
            return Err(match column {
                "name" => Error::NameTaken(value.clone()),
                _ => Error::AddressTaken(value.clone()),
            });
        }
    }
    Ok(())
}

pub(super) fn check_equal(cluster: &Level, own: &Level) -> Result<(), Error> {
    if cluster.compare(own) == Some(Ordering::Equal) {
        return Ok(());
    }
    let same_modules = match (&cluster.detail, &own.detail) {
        (Some(cluster), Some(own)) => cluster.modules == own.modules,
        _ => true,
    };
    if cluster.schema != own.schema || !same_modules {
        let (cluster, own) = (cluster.schema_text(), own.schema_text());
        return Err(Error::SchemaMismatch { cluster, own });
    }
    let api = |level: &Level| level.api_extensions.to_string();
    Err(Error::ApiMismatch { cluster: api(cluster), own: api(own) })
}

async fn insert(
    tx: &mut dyn Tx,
    own: &Registration,
    level: &Level,
    pending: bool,
) -> Result<(), Error> {
    let (schema, api) = level_counts(level);
    let sql = "INSERT INTO quire_nodes(id, name, address, schema, api_extensions, pending) \
               VALUES (?, ?, ?, ?, ?, ?)";
    let params = params![own.id(), &own.name, &own.address, schema, api, i64::from(pending)];
    execute(tx, sql, params).await?;
    write_detail(tx, own.id(), level).await
}

/// Completes this node's row in the gate's transaction, after the levels were compared and any
/// updates ran. Inserts a missing row, or clears the column `pending`. If a new node fails before
/// this point, its row is missing or still `pending`, so other nodes do not wait for the node.
pub(crate) async fn complete_own_row(
    tx: &mut dyn Tx,
    registration: &Registration,
    own: &OwnNode,
) -> Result<(), Error> {
    // With this heartbeat other nodes see at once that the node is online.
    let sql = "UPDATE quire_nodes SET pending = 0, heartbeat = CURRENT_TIMESTAMP WHERE id = ?";
    if execute(tx, sql, params![registration.id()]).await? == 0 {
        ensure_levels(tx).await?;
        insert(tx, registration, &own.level, false).await?;
    }
    publications::record(tx, registration.id, own).await
}
