//! How an empty node finds its cluster through the addresses of `cluster` and `join`. Another
//! cluster may call the node too, because a dead member had the same address.
//!
//! *Invariant*: a node with such a list takes data only from the cluster that it has found there.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use crate::raft::calls::CallClient;
use crate::raft::clusters::Fingerprint;
use crate::raft::connection::LocalIdentity;
use crate::raft::messages::{PeerQuestion, PeerRequest};
use quire_base::NodeId;
use quire_client::Dial;
use quire_config::Config;

use super::founding::{FoundingState, FoundingStatus};

/// Node id under which the search connects. No member has it.
const ASKER: NodeId = u64::MAX;

/// A cluster that an empty node has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FoundCluster {
    pub cluster: Fingerprint,
    /// Id under which the cluster lists the node's address.
    pub id: Option<NodeId>,
}

/// Asks all listed addresses, each for about `limit`. An error says that they disagree.
pub(crate) async fn find(
    config: &Config,
    dialer: &Arc<dyn Dial>,
    limit: Duration,
) -> Result<Option<FoundCluster>, String> {
    let listed = config.known_addresses();
    let answers = join_all(listed.iter().map(|at| ask(config, dialer, at, limit))).await;
    choose(listed.into_iter().zip(answers).filter_map(|(at, it)| Some((at, it.ok()?))).collect())
}

/// Returns the cluster of the node at `address`. An error says why there is none.
pub(crate) async fn ask(
    config: &Config,
    dialer: &Arc<dyn Dial>,
    address: &str,
    limit: Duration,
) -> Result<FoundCluster, String> {
    let own = FoundingStatus {
        state: FoundingState::Empty,
        cluster: 0,
        id: 0,
        address: config.address.clone(),
        founders: config.cluster.clone(),
    };
    let client =
        CallClient::new(dialer.clone(), LocalIdentity::new(ASKER, 0), 0, address.to_owned());
    let answer = client.ask(PeerRequest::of(PeerQuestion::Found, own.encode()), limit).await;
    let answer = answer.map_err(|error| error.to_string())?;
    match FoundingStatus::decode(&answer).map_err(|error| error.to_string())? {
        FoundingStatus { state: FoundingState::Joined, cluster, id, .. } => {
            Ok(FoundCluster { cluster: Fingerprint(cluster), id: (id != 0).then_some(id) })
        }
        _ => Err(format!("{address} belongs to no cluster yet")),
    }
}

fn choose(mut answers: Vec<(String, FoundCluster)>) -> Result<Option<FoundCluster>, String> {
    if answers.iter().any(|(_, it)| it.id.is_some()) {
        answers.retain(|(_, it)| it.id.is_some());
    }
    let mut seen = BTreeSet::new();
    let mut told =
        answers.iter().filter(|(_, it)| it.cluster.is_known() && seen.insert(it.cluster));
    match (told.next(), told.next()) {
        (Some((one, _)), Some((other, _))) => Err(format!(
            "{one} and {other} belong to different clusters, so this empty node joins neither: \
             name the members of only one in --cluster or --join"
        )),
        (first, _) => Ok(first.or(answers.first()).map(|(_, found)| *found)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each answer is a fingerprint and an id, where 0 means none.
    fn chosen(answers: &[(u64, NodeId)]) -> Result<Option<(u64, NodeId)>, String> {
        let answer = |&(cluster, id): &(u64, NodeId)| {
            let found = FoundCluster { cluster: Fingerprint(cluster), id: (id != 0).then_some(id) };
            (format!("c{cluster}:1"), found)
        };
        let found = choose(answers.iter().map(answer).collect())?;
        Ok(found.map(|it| (it.cluster.0, it.id.unwrap_or(0))))
    }

    #[test]
    fn the_cluster_that_lists_the_node_wins_and_no_majority() {
        assert_eq!(chosen(&[]), Ok(None));
        assert_eq!(chosen(&[(7, 0), (7, 0)]), Ok(Some((7, 0))));
        assert_eq!(chosen(&[(7, 0), (7, 0), (8, 3)]), Ok(Some((8, 3))));
        for answers in [[(7, 0), (7, 0), (8, 0)], [(7, 3), (7, 3), (8, 3)]] {
            assert!(chosen(&answers).unwrap_err().starts_with("c7:1 and c8:1 belong to different"));
        }
    }

    #[test]
    fn a_member_that_tells_no_fingerprint_contradicts_nobody() {
        assert_eq!(chosen(&[(0, 0), (7, 0)]), Ok(Some((7, 0))));
        assert_eq!(chosen(&[(7, 0), (0, 3)]), Ok(Some((0, 3))));
    }
}
