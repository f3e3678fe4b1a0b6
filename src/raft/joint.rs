//! Makes each change of the voters pass through a joint membership.
//!
//! openraft itself would add or remove one voter in a single entry. That needs no majority of the
//! old voters: with voters 1 and 2, nodes 1 and 3 could commit the promotion of 3, and then writes,
//! without node 2. Restored from an older copy, node 1 would then ask only node 2, and trust its
//! stale answer ([`super::trust`]).

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt;

use openraft::errors::MembershipError;
use openraft::membership::{RaftMembership as _, RaftMembershipEdit};
use openraft::{ChangeMembers, Membership, Node};

use quire_base::NodeId;

/// A membership change that yields a joint membership whenever it changes the voters.
#[derive(Clone, Debug)]
pub struct JointChange<N: Node>(pub(super) ChangeMembers<NodeId, N>);

impl<N: Node> JointChange<N> {
    /// The change that ends a joint membership.
    pub(super) fn finish() -> Self {
        JointChange(ChangeMembers::AddVoterIds(BTreeSet::new()))
    }
}

impl<N: Node> fmt::Display for JointChange<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<N: Node> RaftMembershipEdit<Membership<NodeId, N>> for JointChange<N> {
    type Error = Infallible;

    fn apply(
        self,
        now: &Membership<NodeId, N>,
        retain: bool,
    ) -> Result<Membership<NodeId, N>, MembershipError<NodeId, Infallible>> {
        let goal = self.0.apply(now, retain)?;
        let keeps_voters = goal.get_joint_config().last() == now.get_joint_config().last();
        Ok(if keeps_voters { goal } else { now.joint_with(&goal) })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// The old voters must agree to each change of the voters, even if it concerns only one.
    #[test]
    fn each_change_of_the_voters_is_joint() {
        let nodes: BTreeMap<_, _> = (1..=3).map(|id| (id, ())).collect();
        let old = BTreeSet::from([1, 2]);
        let now = Membership::new(vec![old.clone()], nodes).unwrap();
        for (change, retain, new, members) in [
            (ChangeMembers::AddVoterIds([3].into()), true, BTreeSet::from([1, 2, 3]), 3),
            (ChangeMembers::RemoveVoters([2].into()), true, BTreeSet::from([1]), 3),
            (ChangeMembers::RemoveVoters([2].into()), false, BTreeSet::from([1]), 2),
        ] {
            let joint = JointChange(change).apply(&now, retain).unwrap();
            assert_eq!(joint.get_joint_config(), &[old.clone(), new.clone()]);
            let ended = JointChange::finish().apply(&joint, retain).unwrap();
            assert_eq!((ended.get_joint_config(), ended.nodes().count()), (&vec![new], members));
        }
        let smaller =
            JointChange(ChangeMembers::RemoveNodes([3].into())).apply(&now, true).unwrap();
        assert_eq!(smaller.get_joint_config(), &[old]);
    }
}
