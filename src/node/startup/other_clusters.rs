//! At a member's start: looks for nodes of other clusters at the addresses of `cluster` and `join`.
//!
//! Any node can get the address of a member that is down, so a node of another cluster proves
//! nothing. It stops the start only if its cluster was recovered or restored from this one, or if
//! the configuration is not this cluster's at all.

use std::sync::Arc;

use futures::stream::{FuturesUnordered, StreamExt as _};

use crate::raft::connection::{ConnectError, LocalIdentity, connect};
use crate::raft::frames::Channel;
use quire_base::address::for_members;
use quire_base::limits;
use quire_client::Dial;

use super::Startup;
use super::checks::check_not_ended;
use super::identity::StoredIdentity;
use crate::node::NodeError;
use crate::node::offline::OfflineNode;

/// The result of connecting to one address.
struct ClusterProbe {
    address: String,
    is_foreign: bool,
    /// The identity used for the probe. It records whether the other cluster descends from ours.
    asker: Arc<LocalIdentity>,
}

pub(crate) async fn check(start: Startup<'_>, stored: &StoredIdentity) -> Result<(), NodeError> {
    let Startup { config, disk, dialer, .. } = start;
    let mut known = config.known_addresses();
    // A recovered node must start although old members run, because it tells them to stop.
    let old = || stored.old_members.iter().filter_map(|member| Some(member.split_once(' ')?.1));
    known.retain(|address| old().all(|old| for_members(old) != address));
    if stored.cluster_id() == 0 {
        return Ok(());
    }
    let answers = ask(&known, stored, dialer).await;
    let foreign: Vec<&ClusterProbe> = answers.iter().filter(|it| it.is_foreign).collect();
    let Some(first) = foreign.first() else { return Ok(()) };

    foreign.iter().try_for_each(|it| check_not_ended(&**disk, stored, &it.asker))?;
    if let Some(successor) =
        foreign.iter().find(|it| it.asker.other_clusters().has_met_descendant())
    {
        return Err(NodeError::Configuration(format!(
            "the data directory belongs to another cluster than {}, which was recovered or restored \
             from this one. If that cluster is the one to go on, move the directory away, and start \
             with an empty one. Otherwise stop that node",
            successor.address
        )));
    }
    if foreign.len() == answers.len() && is_misplaced(start, &known, stored).await {
        return Err(NodeError::Configuration(format!(
            "the data directory belongs to another cluster than {}, which is none of its members: \
             correct --dir, --join or --cluster",
            first.address
        )));
    }
    for ClusterProbe { address, .. } in foreign {
        tracing::warn!("{address} belongs to another cluster: this node goes on without it");
    }
    Ok(())
}

/// True if no address in `known` is a member of the directory's cluster, and no member answers.
async fn is_misplaced(start: Startup<'_>, known: &[String], stored: &StoredIdentity) -> bool {
    let Startup { disk, dialer, .. } = start;
    // A damaged log is repaired later, from the members.
    let Ok(OfflineNode { listed, .. }) = OfflineNode::from_disk(disk.clone()) else { return false };
    let others = listed.iter().filter(|member| member.id != stored.id);
    let others: Vec<String> = others.map(|it| for_members(&it.address).to_owned()).collect();
    !listed.is_empty()
        && !others.iter().any(|address| known.contains(address))
        && ask(&others, stored, dialer).await.iter().all(|it| it.is_foreign)
}

/// Waits only a moment for answers, because members may be starting too.
async fn ask(
    addresses: &[String],
    stored: &StoredIdentity,
    dialer: &Arc<dyn Dial>,
) -> Vec<ClusterProbe> {
    let ask = |address: &String| {
        let (address, asker) =
            (address.clone(), LocalIdentity::new(stored.id, stored.cluster_id()));
        async move {
            let is_foreign = match connect(dialer, &asker, 0, &address, Channel::Requests).await {
                Ok(_) => false,
                Err(ConnectError::WrongCluster { .. }) => true,
                Err(_) => return None,
            };
            Some(ClusterProbe { address, is_foreign, asker })
        }
    };
    let asked: FuturesUnordered<_> = addresses.iter().map(ask).collect();
    let answers: Vec<_> =
        asked.take_until(tokio::time::sleep(limits::JOIN_CHECK_MAX)).collect().await;
    answers.into_iter().flatten().collect()
}
