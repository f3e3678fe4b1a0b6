//! Record of lost writes: a row in the node's own database for each member that was found with
//! committed entries which the cluster lacks. So every member knows of a loss, also after restarts.
//!
//! *Invariant*: only an operator removes a row.

use std::sync::Arc;

use crate::sqlite::Value;
use quire_base::NodeId;
use quire_store::log::LogId;

use super::{read, write};
use crate::member::{Failure, Member};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS lost_writes(node INTEGER PRIMARY KEY, \
    term INTEGER, entry INTEGER, noticed INTEGER)";

/// On the leader: stores that `holder` has committed entries up to `last` that the cluster lacks.
pub(crate) async fn record(
    member: &Arc<Member>,
    holder: NodeId,
    last: LogId,
) -> Result<(), Failure> {
    let row = [holder, last.term, last.index, member.env().clock.unix().as_secs()];
    let row = row.map(|number| Value::Integer(number.cast_signed()));
    write(member, CREATE, "REPLACE INTO lost_writes VALUES(?, ?, ?, ?)", row.into()).await
}

/// On the leader: removes all rows. Returns the members that they named.
pub(crate) async fn clear(member: &Arc<Member>) -> Result<Vec<NodeId>, Failure> {
    member.confirm_by_quorum().await?;
    let holders = holders(member).await?;
    for holder in &holders {
        let node = vec![Value::Integer(holder.cast_signed())];
        write(member, CREATE, "DELETE FROM lost_writes WHERE node = ?", node).await?;
    }
    Ok(holders)
}

/// Reads the members with lost writes from this member's copy. Needs no leader.
pub(crate) async fn holders(member: &Member) -> Result<Vec<NodeId>, Failure> {
    let node = |row: &Vec<Value>| match row.first() {
        Some(Value::Integer(node)) => Some(node.cast_unsigned()),
        _ => None,
    };
    let rows = read(member, "SELECT node FROM lost_writes ORDER BY node".to_owned()).await?;
    Ok(rows.iter().filter_map(node).collect())
}

/// True if this node is the only member of a cluster that it may have founded by mistake: a running
/// cluster, which has at least one more member, lists it too.
pub(crate) fn is_second_cluster(member: &Member) -> bool {
    let identity = member.network().identity();
    member.config().bootstrap
        && identity.other_clusters().is_listed_outside(identity.cluster())
        && member.leadership().members.len() <= 1
}
