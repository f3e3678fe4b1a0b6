//! Record of lost writes: a row in the node's own database for each member that was found with
//! committed entries which the cluster lacks. So every member knows of a loss, also after restarts.
//!
//! *Invariant*: only an operator removes a row.

use std::sync::Arc;

use quire_base::NodeId;
use quire_store::log::LogId;

use super::tables::{self, LOST_WRITES};
use crate::member::rows::params;
use crate::member::{Failure, Member};

/// On the leader: stores that `holder` has committed entries up to `last` that the cluster lacks.
pub(crate) async fn record(
    member: &Arc<Member>,
    holder: NodeId,
    last: LogId,
) -> Result<(), Failure> {
    let row = params![holder, last.term, last.index, member.env().clock.unix().as_secs()];
    LOST_WRITES.write(member, "REPLACE INTO lost_writes VALUES(?, ?, ?, ?)", row).await
}

/// On the leader: removes all rows. Returns the members that they named.
pub(crate) async fn clear(member: &Arc<Member>) -> Result<Vec<NodeId>, Failure> {
    member.confirm_by_quorum().await?;
    let holders = holders(member).await?;
    for holder in &holders {
        LOST_WRITES
            .write(member, "DELETE FROM lost_writes WHERE node = ?", params![holder])
            .await?;
    }
    Ok(holders)
}

/// Reads the members with lost writes from this member's copy. Needs no leader.
pub(crate) async fn holders(member: &Member) -> Result<Vec<NodeId>, Failure> {
    tables::read(member, "SELECT node FROM lost_writes ORDER BY node", Vec::new()).await
}

/// True if this node is the only member of a cluster that it may have bootstrapped by mistake: a
/// running cluster, which has at least one more member, lists it too.
pub(crate) fn is_second_cluster(member: &Member) -> bool {
    let identity = member.network().identity();
    member.config().bootstrap
        && identity.other_clusters().is_listed_outside(identity.cluster())
        && member.leadership().members.len() <= 1
}
