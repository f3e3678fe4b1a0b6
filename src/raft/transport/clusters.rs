//! Contacts with other clusters: the cluster that a recovery has replaced by this one, the cluster
//! that has replaced this one, a cluster that wrongly lists this node as a member, and the cluster
//! that an empty node should join.
//!
//! *Invariant*: only a node that was recovered from a cluster says that this cluster has ended. A
//! plain `wrong cluster` proves nothing, because any node can run at a member's address.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::listening::ListeningPeriod;
use crate::raft::codec::frames::{Hello, HelloRejection, ListedRole, RejectionCause};
use quire_backup::owner::cluster_name;
use quire_base::NodeId;
use quire_base::phrases::CLUSTER_ENDED;

/// Another cluster counts as running for this long after its last connection to this node.
const CALLER_ALIVE_FOR: Duration = Duration::from_secs(10);

/// Refusal by a *descendant*: a cluster that was recovered or restored from the caller's. The
/// caller's cluster need not have ended, because a restore may be a rehearsal.
const DESCENDANT: &str = "wrong cluster: this one was recovered or restored from yours";

/// Hash of a cluster's id, which identifies the cluster without revealing the id. Members before
/// 0.18 send none, which counts as 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint(pub u64);

impl Fingerprint {
    pub(crate) fn of(cluster: u64) -> Fingerprint {
        cluster_name(cluster).and_then(|name| Fingerprint::parse(&name)).unwrap_or(Fingerprint(0))
    }

    /// Parses the hexadecimal form, which backups and the database `_quire` store.
    pub(crate) fn parse(name: &str) -> Option<Fingerprint> {
        u64::from_str_radix(name, 16).ok().map(Fingerprint)
    }

    pub(crate) fn is_known(self) -> bool {
        self.0 != 0
    }

    /// False if the two certainly belong to different clusters.
    pub(crate) fn may_match(self, other: Fingerprint) -> bool {
        self == other || !self.is_known() || !other.is_known()
    }
}

/// The cluster that may make an empty node its member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum JoinTarget {
    /// The node has no addresses to join, and waits to be added.
    #[default]
    Any,
    NotFound,
    Found(Fingerprint),
}

#[derive(Default)]
pub(crate) struct OtherClusters {
    join_target: Mutex<JoinTarget>,
    /// Clusters that this one was recovered or restored from.
    ancestors: Mutex<Vec<Fingerprint>>,
    has_met_descendant: AtomicBool,
    /// Ids of the clusters from which this node was recovered, and this node's address.
    replaced: OnceLock<(Vec<u64>, String)>,
    /// Address of the successor: the cluster that has replaced this node's cluster.
    successor: OnceLock<String>,
    has_ended: Notify,
    was_called: AtomicBool,
    /// Time and cluster of the last call that listed this node as a member of another cluster.
    listed_at: Mutex<Option<(Instant, u64)>>,
    listening: ListeningPeriod,
}

impl OtherClusters {
    pub(crate) fn set_replaced(&self, clusters: Vec<u64>, address: &str) {
        self.replaced.get_or_init(|| (clusters, address.to_owned()));
    }

    pub(crate) fn set_ancestors(&self, clusters: Vec<Fingerprint>) {
        *self.ancestors.lock() = clusters;
    }

    pub(crate) fn set_join_target(&self, join_target: JoinTarget) {
        *self.join_target.lock() = join_target;
    }

    /// True if this node, while it is empty, may join the cluster with this fingerprint.
    pub(crate) fn may_join(&self, cluster: Fingerprint) -> bool {
        match *self.join_target.lock() {
            JoinTarget::Any => true,
            JoinTarget::NotFound => false,
            JoinTarget::Found(found) => found.may_match(cluster),
        }
    }

    /// Records the hello of another cluster's node. Fails if this cluster was recovered or restored
    /// from that one.
    pub(super) fn record_call(&self, own: NodeId, hello: &Hello) -> Result<(), HelloRejection> {
        if let Some((clusters, address)) = self.replaced.get()
            && clusters.contains(&hello.cluster)
        {
            let reason = format!("{CLUSTER_ENDED}{address}");
            return Err(RejectionCause::WrongCluster.with_reason(reason));
        }
        self.was_called.store(true, Ordering::Release);
        if hello.to == own && hello.listed_role != ListedRole::Unknown {
            *self.listed_at.lock() = Some((Instant::now(), hello.cluster));
        }
        if self.ancestors.lock().contains(&Fingerprint::of(hello.cluster)) {
            return Err(RejectionCause::WrongCluster.with_reason(DESCENDANT));
        }
        Ok(())
    }

    /// True if a cluster that was recovered or restored from this one has refused this node.
    pub(crate) fn has_met_descendant(&self) -> bool {
        self.has_met_descendant.load(Ordering::Acquire)
    }

    /// True if a node of another cluster has called since the start.
    pub(crate) fn was_called(&self) -> bool {
        self.was_called.load(Ordering::Acquire)
    }

    /// Time since another cluster that lists this node as a member last connected.
    pub(crate) fn listed_ago(&self) -> Option<Duration> {
        self.listed_at.lock().map(|(at, _)| at.elapsed())
    }

    /// True if a running cluster lists this node as its member, although the node is in `own`.
    pub(crate) fn is_listed_outside(&self, own: u64) -> bool {
        // A node that was empty at the time of the call may have joined the caller since.
        let is_other = |cluster| own != 0 && cluster != own;
        self.listed_at
            .lock()
            .is_some_and(|(at, by)| is_other(by) && at.elapsed() < CALLER_ALIVE_FOR)
    }

    pub(crate) fn listening(&self) -> &ListeningPeriod {
        &self.listening
    }

    /// Records the reason with which a node of another cluster has refused this node.
    pub(super) fn record_refusal(&self, reason: &str) {
        self.has_met_descendant.fetch_or(reason == DESCENDANT, Ordering::AcqRel);
        if let Some(address) = reason.strip_prefix(CLUSTER_ENDED) {
            self.successor.get_or_init(|| address.escape_debug().to_string());
            self.has_ended.notify_one();
        }
    }

    pub(crate) fn successor(&self) -> Option<&str> {
        self.successor.get().map(String::as_str)
    }

    /// Waits until [`OtherClusters::successor`] is known. Only one task may wait.
    pub(crate) async fn wait_for_successor(&self) -> &str {
        loop {
            match self.successor() {
                Some(address) => return address,
                None => self.has_ended.notified().await,
            }
        }
    }
}
