//! Who this node is, and what it has learned about the members from their connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use crate::raft::codec::frames::{HelloRejection, ListedRole, RejectionCause};
use crate::raft::codec::messages::PeerRequest;
use crate::raft::config::RaftTimeouts;
use crate::raft::divergence::TermHistory;
use crate::raft::high_water::{HighWaterMarks, RecoveringError};
use crate::raft::lease::LeaseGuard;
use crate::raft::transport::clusters::OtherClusters;
use crate::raft::transport::dialing::AbandonedDials;
use crate::raft::transport::names::{HostNames, NameFailure};
use quire_base::{MemberInfo, NodeId, address};

/// Identity of this node, and its knowledge of the members. The cluster id is set once, when the
/// node joins a cluster.
#[derive(Default)]
pub struct LocalIdentity {
    node: u64,
    /// Address with which the node has started. The membership may still list an earlier one.
    address: OnceLock<String>,
    cluster: AtomicU64,
    pub(super) members: Mutex<KnownMembers>,
    pub(super) high_water_marks: HighWaterMarks,
    history: OnceLock<Arc<TermHistory>>,
    pub(super) other_clusters: OtherClusters,
    /// Lease that this node grants a leader, in milliseconds.
    lease_ms: AtomicU32,
    /// Not set if the node's dialer resolves names itself.
    pub(super) names: OnceLock<HostNames>,
    pub(super) abandoned_dials: AbandonedDials,
}

#[derive(Default)]
pub(super) struct KnownMembers {
    listed_roles: BTreeMap<NodeId, ListedRole>,
    /// Last refusal by each member, so that a repeated reason is logged once.
    refusals: BTreeMap<NodeId, String>,
    /// Members that have refused the last connection, also for a reason that is not logged.
    refusing: BTreeSet<NodeId>,
    /// Lease that each member grants a leader, in milliseconds; 0 for a member that reports none.
    pub(super) leases: BTreeMap<NodeId, u32>,
}

impl LocalIdentity {
    /// Creates the identity of `node`. `cluster` is 0 until the node joins a cluster.
    pub fn new(node: u64, cluster: u64) -> Arc<LocalIdentity> {
        let identity =
            LocalIdentity { node, cluster: AtomicU64::new(cluster), ..LocalIdentity::default() };
        identity.set_lease(RaftTimeouts::default().lease());
        Arc::new(identity)
    }

    pub(crate) fn set_lease(&self, lease: Duration) {
        self.lease_ms.store(u32::try_from(lease.as_millis()).unwrap_or(0), Ordering::Relaxed);
    }

    pub fn lease_ms(&self) -> u32 {
        self.lease_ms.load(Ordering::Relaxed)
    }

    /// Shortest lease of the other voters; `None` if one of them has not reported its lease.
    pub(crate) fn shortest_lease(&self) -> Option<Duration> {
        let members = self.members.lock();
        let voters = members
            .listed_roles
            .iter()
            .filter(|(_, listed_role)| **listed_role == ListedRole::Votes);
        let others = voters.filter(|(id, _)| **id != self.node);
        let mut leases = others.map(|(id, _)| members.leases.get(id).filter(|ms| **ms > 0));
        let shortest = leases.try_fold(u32::MAX, |shortest, ms| Some(shortest.min(*ms?)))?;
        Some(Duration::from_millis(shortest.into()))
    }

    pub fn node(&self) -> u64 {
        self.node
    }

    /// Cluster id of this node; 0 until the node joins a cluster.
    pub fn cluster(&self) -> u64 {
        self.cluster.load(Ordering::Acquire)
    }

    pub fn high_water_marks(&self) -> &HighWaterMarks {
        &self.high_water_marks
    }

    /// Fails while this node is recovering: it may have forgotten votes or acknowledgements.
    pub(in crate::raft::transport) fn check_not_recovering(&self) -> Result<(), RecoveringError> {
        self.high_water_marks.check(self.node)
    }

    /// Fails unless this node knows enough of its earlier votes and leases to send or answer this
    /// request of an election.
    pub(in crate::raft::transport) fn check_election(
        &self,
        lease: &LeaseGuard,
        request: &PeerRequest,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        self.check_not_recovering()?;
        self.high_water_marks.trust().check_election(request)?;
        Ok(lease.check()?)
    }

    pub(crate) fn set_history(&self, history: Arc<TermHistory>) {
        self.history.get_or_init(|| history);
    }

    pub(crate) fn history(&self) -> Option<&TermHistory> {
        self.history.get().map(Arc::as_ref)
    }

    pub(crate) fn other_clusters(&self) -> &OtherClusters {
        &self.other_clusters
    }

    /// Joins `cluster` permanently. `false` if this node belongs to another cluster.
    pub fn join(&self, cluster: u64) -> bool {
        let joined = self.cluster.compare_exchange(0, cluster, Ordering::AcqRel, Ordering::Acquire);
        joined.is_ok() || joined == Err(cluster)
    }

    pub(crate) fn set_address(&self, address: String) {
        self.address.get_or_init(|| address);
    }

    pub(crate) fn address(&self) -> Option<&str> {
        self.address.get().map(String::as_str)
    }

    pub(crate) fn set_names(&self, names: HostNames) {
        self.names.get_or_init(|| names);
    }

    /// Says why the last lookup of a member's host name has failed, if it has.
    pub(crate) fn name_failure(&self, listed: &str) -> Option<NameFailure> {
        self.names.get()?.failure(address::for_members(listed))
    }

    /// Waits for the first lookup of a node's host name: see [`HostNames::wait_for`].
    pub(crate) async fn wait_for_name(&self, listed: &str) {
        if let Some(names) = self.names.get() {
            names.wait_for(&[listed.to_owned()]).await;
        }
    }

    /// Copies the members and their roles from the membership.
    pub fn set_members(&self, members: &[MemberInfo]) {
        if let Some(names) = self.names.get() {
            names.pin_members(members);
        }
        let listed_role = |member: &MemberInfo| {
            if member.votes() { ListedRole::Votes } else { ListedRole::DoesNotVote }
        };
        let mut known = self.members.lock();
        known.listed_roles = members.iter().map(|of| (of.id, listed_role(of))).collect();
        let KnownMembers { listed_roles, refusals, refusing, leases } = &mut *known;
        refusing.retain(|id| listed_roles.contains_key(id));
        refusals.retain(|id, _| listed_roles.contains_key(id));
        leases.retain(|id, _| listed_roles.contains_key(id));
        self.high_water_marks.set_members(members);
    }

    pub(super) fn listed_role_of(&self, node: NodeId) -> ListedRole {
        self.members.lock().listed_roles.get(&node).copied().unwrap_or(ListedRole::Unknown)
    }

    /// True if the member has refused the last connection from this node.
    pub(crate) fn is_refused_by(&self, node: NodeId) -> bool {
        self.members.lock().refusing.contains(&node)
    }

    /// Records a member's answer to a hello, the first frame of a connection. Logs a refusal if
    /// its reason is new. A refusal with the temporary cause `NotListedYet` is never logged.
    pub(super) fn record_answer(
        &self,
        node: NodeId,
        address: &str,
        refusal: Option<&HelloRejection>,
    ) {
        let mut known = self.members.lock();
        let Some(HelloRejection { cause, reason }) = refusal else {
            known.refusals.remove(&node);
            known.refusing.remove(&node);
            return;
        };
        if known.listed_roles.contains_key(&node) {
            known.refusing.insert(node);
        }
        let new = known.refusals.get(&node).is_none_or(|before| before != reason);
        if new && *cause != RejectionCause::NotListedYet && known.listed_roles.contains_key(&node) {
            known.refusals.insert(node, reason.to_owned());
            tracing::warn!(node, address, reason, "a member refuses connections from this node");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_base::Role;

    /// A leader with an election timeout of several seconds has a long lease of its own. Nodes with
    /// short leases may elect a new leader much sooner, so the old one must not rely on it for
    /// reads.
    #[test]
    fn the_shortest_lease_of_the_voters_counts() {
        let identity = LocalIdentity::new(1, 77);
        let member = |id, role| MemberInfo { id, address: format!("a:{id}"), role };
        assert!(identity.shortest_lease().is_some(), "alone");
        identity.set_members(&[1, 2, 3].map(|id| member(id, Role::Voter)));
        let granted = |node, ms| identity.members.lock().leases.insert(node, ms);
        granted(2, 450);
        assert_eq!(identity.shortest_lease(), None, "the lease of node 3 is unknown");
        granted(3, 0);
        assert_eq!(identity.shortest_lease(), None, "a node that repairs its log may report none");
        granted(3, 300);
        assert_eq!(identity.shortest_lease(), Some(Duration::from_millis(300)));
        identity.set_members(&[
            member(1, Role::Voter),
            member(2, Role::Voter),
            member(3, Role::Spare),
        ]);
        assert_eq!(identity.shortest_lease(), Some(Duration::from_millis(450)));
    }
}
