//! What the node's own database stores about the cluster itself: its name, and the clusters that
//! have had this database. A recovery keeps the database, and gives the cluster a new id.
//!
//! *Invariant*: a cluster is noted once, after all that it was recovered from.

use std::sync::Arc;

use crate::member::{Failure, Member};
use crate::sqlite::Value;

use super::{read, write};

const NAME: &str = "CREATE TABLE IF NOT EXISTS cluster_name(name TEXT)";

const CLUSTERS: &str = "CREATE TABLE IF NOT EXISTS clusters(cluster TEXT UNIQUE, since_ms INTEGER)";

/// Reads this member's copy.
pub(crate) async fn name(member: &Member) -> Result<Option<String>, Failure> {
    Ok(match &read(member, "SELECT name FROM cluster_name".to_owned()).await?.concat()[..] {
        [Value::Text(name)] => Some(name.to_string()),
        _ => None,
    })
}

/// On the leader.
pub(crate) async fn set_name(member: &Arc<Member>, name: &str) -> Result<(), Failure> {
    let replace = "REPLACE INTO cluster_name(rowid, name) VALUES(1, ?)";
    write(member, NAME, replace, vec![name.into()]).await
}

/// Returns each cluster with the time at which it was noted, the oldest first.
pub(crate) async fn clusters(member: &Member) -> Result<Vec<(String, u64)>, Failure> {
    let sql = "SELECT cluster, since_ms FROM clusters ORDER BY rowid";
    let cluster = |row: Vec<Value>| match &row[..] {
        [Value::Text(cluster), Value::Integer(ms)] => {
            Some((cluster.to_string(), ms.cast_unsigned()))
        }
        _ => None,
    };
    Ok(read(member, sql.to_owned()).await?.into_iter().filter_map(cluster).collect())
}

/// On the leader.
pub(crate) async fn note_cluster(
    member: &Arc<Member>,
    cluster: &str,
    now_ms: u64,
) -> Result<(), Failure> {
    let row = vec![cluster.into(), Value::Integer(now_ms.cast_signed())];
    write(member, CLUSTERS, "INSERT OR IGNORE INTO clusters VALUES(?, ?)", row).await
}
