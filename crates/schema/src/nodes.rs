//! Queries and changes of the table `quire_nodes`, each in a transaction of the caller.
//!
//! Times are seconds since 1970, given by the caller. A node is *pending* while it is still joining
//! the cluster.
//!
//! *Invariant*: a function that must change one row fails if it changes none or several.

use std::cmp::Ordering;
use std::time::Duration;

use serde::Deserialize;

use super::database::Tx;
use super::database::query::{config, count_in_gate_tables, execute, has_table, rows, update_one};
use super::error::Error;
use super::gate::level::Level;
use super::gate::status::NodeStatus;
use super::gate::{LEVEL_COLUMNS, level_of};
use super::schema::AppliedUpdates;
use quire_client::{SchemaNode, Value, params};

/// Time without a heartbeat after which a node is offline; the key `cluster.offline_threshold` in
/// the table `quire_config` overrides this default.
pub const OFFLINE_THRESHOLD: Duration = Duration::from_secs(30);

/// Start of an UPDATE that never makes a node abort another client's idle transaction.
#[doc(hidden)]
pub const BACKGROUND_UPDATE: &str = "UPDATE /* in the background */";

/// Interval of the heartbeats that Quire writes.
#[doc(hidden)]
pub const HEARTBEAT_EVERY: Duration = Duration::from_secs(4);

/// Shortest time without a heartbeat after which a node counts as offline. It overrides a shorter
/// time in the table `quire_config`, because a change of leader can delay a heartbeat this long.
#[doc(hidden)]
pub const OFFLINE_MIN: Duration = Duration::from_secs(10);

const OFFLINE_KEY: &str = "cluster.offline_threshold";

/// Row of the table `quire_nodes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRow {
    /// Id of the node.
    pub id: u64,
    /// Name of the node.
    pub name: String,
    /// Address where the node listens.
    pub address: String,
    /// Schema level of the node.
    pub level: Level,
    /// Time of the last heartbeat, in seconds since 1970.
    pub heartbeat: i64,
    /// True while the node is joining. Other nodes ignore its level.
    pub pending: bool,
}

impl NodeRow {
    /// True when the last heartbeat is older than the threshold.
    pub fn is_offline(&self, now: i64, threshold: Duration) -> bool {
        let threshold = i64::try_from(threshold.as_secs()).unwrap_or(i64::MAX);
        self.heartbeat < now.saturating_sub(threshold)
    }
}

#[derive(Deserialize)]
struct StoredNode {
    id: i64,
    name: String,
    address: String,
    heartbeat: Option<i64>,
    pending: i64,
    schema: u64,
    api_extensions: u64,
    modules: Option<String>,
    extensions: Option<String>,
}

const FROM: &str = "name, address, pending, \
    CAST(strftime('%s', heartbeat) AS INTEGER) AS heartbeat,";

async fn select(
    tx: &mut dyn Tx,
    condition: &str,
    params: Vec<Value>,
) -> Result<Vec<NodeRow>, Error> {
    let levels = if has_table(tx, "quire_node_levels").await? {
        LEVEL_COLUMNS
    } else {
        "id, schema, api_extensions, NULL AS modules, NULL AS extensions \
         FROM quire_nodes"
    };
    let sql = format!("SELECT {FROM} {levels} WHERE {condition} ORDER BY id");
    let found: Vec<StoredNode> = rows(tx, &sql, params).await?;
    let row = |raw: StoredNode| NodeRow {
        id: raw.id.cast_unsigned(),
        name: raw.name,
        address: raw.address,
        level: level_of((raw.id, raw.schema, raw.api_extensions, raw.modules, raw.extensions)),
        heartbeat: raw.heartbeat.unwrap_or(0),
        pending: raw.pending != 0,
    };
    Ok(found.into_iter().map(row).collect())
}

fn single(mut found: Vec<NodeRow>) -> Result<NodeRow, Error> {
    match found.len() {
        0 | 1 => found.pop().ok_or(Error::NoSuchObject),
        _ => Err(Error::MoreThanOneNode),
    }
}

/// Returns all nodes that are not pending (still joining), sorted by id.
pub async fn all(tx: &mut dyn Tx) -> Result<Vec<NodeRow>, Error> {
    select(tx, "quire_nodes.pending = 0", params![]).await
}

/// Returns the pending nodes.
pub async fn pending(tx: &mut dyn Tx) -> Result<Vec<NodeRow>, Error> {
    select(tx, "pending <> 0", params![]).await
}

/// Returns [`all`] nodes, and after them the [`pending`] ones.
pub async fn with_pending(tx: &mut dyn Tx) -> Result<Vec<NodeRow>, Error> {
    let mut nodes = all(tx).await?;
    nodes.extend(pending(tx).await?);
    Ok(nodes)
}

/// Adds a node and returns its id. An existing node with this name gets the new address and level.
pub async fn add(
    tx: &mut dyn Tx,
    name: &str,
    address: &str,
    schema: u64,
    api_extensions: u64,
) -> Result<u64, Error> {
    let number = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let sql = "INSERT INTO quire_nodes(name, address, schema, api_extensions) VALUES (?, ?, ?, ?) \
               ON CONFLICT(name) DO UPDATE SET address = excluded.address, \
               schema = excluded.schema, api_extensions = excluded.api_extensions RETURNING id";
    let params = params![name, address, number(schema), number(api_extensions)];
    let ids: Vec<i64> = rows(tx, sql, params).await?;
    ids.first().map(|id| id.cast_unsigned()).ok_or(Error::UpdatedRows(0))
}

/// Sets whether a node is pending. Other nodes ignore the level of a pending node.
pub async fn set_pending(tx: &mut dyn Tx, id: u64, pending: bool) -> Result<(), Error> {
    let sql = "UPDATE quire_nodes SET pending = ? WHERE id = ?";
    update_one(tx, sql, params![i64::from(pending), id.cast_signed()]).await
}

/// Changes the name and the address of a node.
pub async fn update(tx: &mut dyn Tx, id: u64, name: &str, address: &str) -> Result<(), Error> {
    let sql = "UPDATE quire_nodes SET name = ?, address = ? WHERE id = ?";
    update_one(tx, sql, params![name, address, id.cast_signed()]).await
}

/// Removes a node.
pub async fn remove(tx: &mut dyn Tx, id: u64) -> Result<(), Error> {
    update_one(tx, "DELETE FROM quire_nodes WHERE id = ?", params![id.cast_signed()]).await
}

/// Returns the node with this id, pending or not.
pub async fn by_id(tx: &mut dyn Tx, id: u64) -> Result<NodeRow, Error> {
    single(select(tx, "id = ?", params![id.cast_signed()]).await?)
}

/// Returns the node with this name, unless it is pending.
pub async fn by_name(tx: &mut dyn Tx, name: &str) -> Result<NodeRow, Error> {
    single(select(tx, "name = ? AND pending = 0", params![name]).await?)
}

/// Returns the node with this address, unless it is pending.
pub async fn by_address(tx: &mut dyn Tx, address: &str) -> Result<NodeRow, Error> {
    single(select(tx, "address = ? AND pending = 0", params![address]).await?)
}

/// Returns the pending node with this address.
pub async fn pending_by_address(tx: &mut dyn Tx, address: &str) -> Result<NodeRow, Error> {
    single(select(tx, "address = ? AND pending <> 0", params![address]).await?)
}

/// Changes the name of a node.
///
/// # Errors
///
/// [`Error::AlreadyDefined`]: a node already has the new name.
pub async fn rename(tx: &mut dyn Tx, old: &str, new: &str) -> Result<(), Error> {
    let sql = "SELECT count(*) FROM quire_nodes WHERE name = ?";
    if count_in_gate_tables(tx, sql, params![new]).await? > 0 {
        return Err(Error::AlreadyDefined);
    }
    update_one(tx, "UPDATE quire_nodes SET name = ? WHERE name = ?", params![new, old]).await
}

/// Returns the number of nodes that are not pending.
pub async fn nodes_count(tx: &mut dyn Tx) -> Result<u64, Error> {
    count_in_gate_tables(tx, "SELECT count(*) FROM quire_nodes WHERE pending = 0", params![]).await
}

/// Returns true when another node has a higher level than the node at this address.
///
/// # Errors
///
/// [`Error::LocalNodeNotFound`]: no node has this address, the node is pending, or its level is
/// still zero (no updates and no extensions).
pub async fn is_outdated(tx: &mut dyn Tx, address: &str) -> Result<bool, Error> {
    let nodes = all(tx).await?;
    let own = nodes.iter().find(|node| node.address == address);
    let has_level = |node: &&NodeRow| (node.level.schema, node.level.api_extensions) != (0, 0);
    let own = own.filter(has_level).ok_or(Error::LocalNodeNotFound)?;
    let ahead = |node: &NodeRow| own.level.compare(&node.level) == Some(Ordering::Less);
    Ok(nodes.iter().any(ahead))
}

/// Records a heartbeat of the node at this address.
///
/// # Errors
///
/// [`Error::HeartbeatRows`]: no node has this address.
pub async fn heartbeat(tx: &mut dyn Tx, address: &str, at: i64) -> Result<(), Error> {
    let sql = "UPDATE quire_nodes SET heartbeat = datetime(?, 'unixepoch') WHERE address = ?";
    match execute(tx, sql, params![at, address]).await? {
        1 => Ok(()),
        n => Err(Error::HeartbeatRows(n)),
    }
}

/// Returns each node with its status, pending ones too. Unlike [`NodeStatus::of`], this knows that
/// builds serve side by side if they differ only by applied compatible updates.
pub async fn statuses(
    tx: &mut dyn Tx,
    now: i64,
    offline_after: Duration,
) -> Result<Vec<(NodeRow, NodeStatus)>, Error> {
    let applied = AppliedUpdates::read(tx).await?;
    let nodes = with_pending(tx).await?;
    // A node that has died before it passed the gate is no reason to upgrade the others.
    let compared =
        nodes.iter().filter(|node| !(node.pending && node.is_offline(now, offline_after)));
    let levels: Vec<Level> = compared.map(|node| node.level.usable_on(&applied)).collect();

    let with_status = |node: NodeRow| {
        let status = NodeStatus::offline(&node, now, offline_after)
            .unwrap_or_else(|| NodeStatus::among(&node.level.usable_on(&applied), &levels));
        (node, status)
    };
    Ok(nodes.into_iter().map(with_status).collect())
}

/// Status of a member on which an update has failed. The table of nodes does not show that.
#[doc(hidden)]
pub const FAILED: &str = "Failed";

/// Returns a node and its status as a line of a report for operators.
#[doc(hidden)]
pub fn report(node: NodeRow, status: &NodeStatus) -> SchemaNode {
    let (status, message) = match status {
        NodeStatus::Online if node.pending => {
            ("Pending".to_owned(), "has not passed its gate yet".to_owned())
        }
        NodeStatus::Offline(_) if node.pending => {
            (status.to_string(), format!("{}; nobody waits for it", status.message()))
        }
        _ => (status.to_string(), status.message()),
    };
    SchemaNode {
        id: node.id,
        name: node.name.into(),
        address: node.address.into(),
        schema: node.level.schema,
        api_extensions: node.level.api_extensions,
        status: status.into(),
        message: message.into(),
    }
}

/// Returns the name of the row that a member of a Quire cluster has in its own gate.
#[doc(hidden)]
pub fn name_of_member(id: u64) -> String {
    format!("node-{id}")
}

/// Returns the time without a heartbeat after which a node is offline.
pub async fn offline_threshold(tx: &mut dyn Tx) -> Result<Duration, Error> {
    let Some(text) = config(tx, OFFLINE_KEY).await? else { return Ok(OFFLINE_THRESHOLD) };
    let wrong = |_| Error::other(format!("{OFFLINE_KEY} is \"{text}\", not a number of seconds"));
    text.parse().map(Duration::from_secs).map_err(wrong)
}
