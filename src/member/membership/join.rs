//! Requests of nodes that join the cluster, come back without their data, or have a new address.

use std::time::Duration;

use super::Membership;
use crate::member::shared::ANSWER_MAX;
use crate::raft::calls::CallError;
use crate::raft::machine::applied_members;
use crate::raft::{ChangeFailure, IfBusy};
use quire_base::{MemberInfo, NodeId, Role, address};

/// Time limit of the leader's ping of a node that asks to join.
const JOINER_MAX: Duration = Duration::from_secs(2);

/// History of a node that asks to be a member, as that node reports it. Here a "vote" is a Raft
/// vote that the node has stored on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinerHistory {
    /// The node has a log or a vote, but has never seen itself in a membership.
    Unknown,
    /// The node has no log and no vote.
    Fresh,
    /// The node has no log and no vote, but a leader has told the node that it is a member.
    Notified,
    /// The node has seen itself in a membership. Or the node has a log or a vote, and a leader has
    /// told the node that it is a member.
    Member,
    /// The node is a member that may have forgotten its votes or acknowledgements.
    LostState,
}

/// Answer to a node that asks to be a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JoinAnswer {
    /// The node is a member, and the membership lists the address that the node gave.
    Member {
        /// Number of log entries that the leader has applied.
        entries: u64,
    },
    /// The node was a member and was removed.
    Removed,
    /// The node is not a member, for this reason.
    Refused(String),
    /// Another process already runs as this member, at the address in this variant. So the asking
    /// node runs on a copy of the member's data directory.
    AlreadyRunning(String),
}

impl Membership {
    /// On the leader: admits a node as a member, or stores its new address. Returns `None` if this
    /// leader is not yet sure that the node is a committed member, or that the node was removed.
    /// The node must then ask again.
    pub(crate) async fn admit_node(
        &self,
        id: NodeId,
        past: JoinerHistory,
        address: &str,
    ) -> Option<JoinAnswer> {
        let members = self.leader.leadership().members;
        // True if the node's data directory has no log and no stored vote. If such a node is listed
        // as a voter, it has lost entries that it had acknowledged.
        let is_empty = matches!(past, JoinerHistory::Fresh | JoinerHistory::Notified);
        let known = members.iter().find(|member| member.id == id);
        // In libdqlite, only the host program adds members and gives them addresses.
        let is_hosted = self.shared.config.hosted.is_some();
        let address = known.filter(|_| is_hosted).map_or(address, |it| &it.address);

        let changed = match known {
            None if matches!(
                past,
                JoinerHistory::Member | JoinerHistory::Notified | JoinerHistory::LostState
            ) =>
            {
                return self.is_certainly_not_member(id).await.then_some(JoinAnswer::Removed);
            }
            None if is_hosted => return None,
            // A request can name any id and any address. So the leader adds the node only if a node
            // with that id answers a ping at `address`.
            None if !self.answers_at(id, address).await => {
                return Some(JoinAnswer::Refused(format!(
                    "node {id} does not answer at {address}: set its `address` to one that the \
                     other members can reach"
                )));
            }
            None => match self.shared.core.add(id, address, IfBusy::Wait).await {
                Ok(()) => {
                    tracing::info!(node = id, address, "a node has joined");
                    self.mark_joined(id);
                    Ok(())
                }
                // A concurrent request of the same node has added it already.
                Err(ChangeFailure::IdInUse) => Ok(()),
                Err(failure) => Err(failure),
            },
            Some(known)
                if known.address != address && self.runs_elsewhere(known, address).await =>
            {
                return Some(JoinAnswer::AlreadyRunning(known.address.clone()));
            }
            Some(known) if past == JoinerHistory::LostState || is_empty && known.votes() => {
                self.remove_vote(known, address).await
            }
            Some(known) if known.address != address => {
                self.move_member(&members, known, address).await
            }
            Some(_) => Ok(()),
        };

        match changed {
            // Checks the applied membership, because the newest one may not be committed yet.
            Ok(()) => {
                let entries = self.shared.core.applied_index().map_or(0, |index| index + 1);
                if !self.is_committed_member(id).await {
                    return None;
                }
                self.unnotified.lock().remove(&id);
                Some(JoinAnswer::Member { entries })
            }
            Err(ChangeFailure::AddressInUse) => Some(JoinAnswer::Refused(format!(
                "another member has the address {address}: give node {id} another address, or \
                 remove that member first"
            ))),
            Err(failure) => Some(JoinAnswer::Refused(failure.to_string())),
        }
    }

    /// Returns true if the node answers a ping at `address`. A refusal counts as an answer, because
    /// a node that is starting refuses every question.
    async fn answers_at(&self, id: NodeId, address: &str) -> bool {
        matches!(
            self.shared.ping(id, address, JOINER_MAX).await,
            Ok(_) | Err(CallError::Refused(_))
        )
    }

    /// Returns true if different processes answer as this member at its listed address and at `to`.
    async fn runs_elsewhere(&self, known: &MemberInfo, to: &str) -> bool {
        let ask = |address| self.shared.ping(known.id, address, ANSWER_MAX);
        // Each process answers with its own random `run` number.
        let (listed, here) = tokio::join!(ask(&known.address), ask(to));
        listed.is_ok_and(|run| here.is_ok_and(|other| other != run))
    }

    /// Removes the vote of a member that may have forgotten its votes or acknowledgements. A
    /// majority of the voters must commit the removal without that member's help. After that the
    /// member is no longer recovering, and receives the entries that it lacks.
    async fn remove_vote(&self, known: &MemberInfo, address: &str) -> Result<(), ChangeFailure> {
        let voters = self.shared.voters().len();
        self.shared.core.remove_vote(known.id, address).await?;
        tracing::warn!(
            node = known.id,
            address,
            "a member may have forgotten votes or log entries: its vote was removed until it has \
             caught up"
        );
        self.shared.network.high_water_marks().forget(known.id);
        self.shared.network.set_members(&self.shared.core.view().members);
        self.mark_joined(known.id);
        // The member should vote again once it has caught up. The role manager arranges that
        // only if `roles.automatic` is on, and only if the number of voters was odd before the
        // removal. In the other cases the task below gives the vote back.
        if known.votes() && (!self.shared.config.roles.automatic || voters.is_multiple_of(2)) {
            let (core, id) = (self.shared.core.clone(), known.id);
            let owed_votes = self.owed_votes.clone();
            owed_votes.lock().insert(id);
            tokio::spawn(async move {
                let assigned = core.assign(id, Role::Voter, IfBusy::Wait).await;
                owed_votes.lock().remove(&id);
                if let Err(failure) = assigned {
                    let what = "a member did not get its vote back: make it a voter with `quire \
                                cluster assign`";
                    tracing::warn!(node = id, why = %failure, "{what}");
                }
            });
        }
        Ok(())
    }

    /// Stores a member's new address, `to`. If two members have moved at the same time, `to` may
    /// still be listed for the other member. In that case the address is stored only if the member
    /// `known` answers a ping at `to`.
    async fn move_member(
        &self,
        members: &[MemberInfo],
        known: &MemberInfo,
        to: &str,
    ) -> Result<(), ChangeFailure> {
        let id = known.id;
        let there = |other: &str| address::for_members(other) == address::for_members(to);
        let taken = members.iter().find(|member| member.id != id && there(&member.address));
        if taken.is_some() {
            self.shared.ping(id, to, ANSWER_MAX).await.map_err(|_| ChangeFailure::AddressInUse)?;
        }
        let of = taken.map(|member| member.id);
        tracing::info!(
            node = id,
            before = known.address,
            now = to,
            of,
            "a member has a new address"
        );
        self.shared.core.set_address(id, to).await
    }

    /// Returns true if the applied membership contains the node. Unlike the newest membership in
    /// the log, the applied membership is committed and cannot be undone.
    pub(crate) async fn is_committed_member(&self, id: NodeId) -> bool {
        // Runs on a thread that may block: the apply thread may hold the lock of the applied
        // membership while it reads pages from the disk.
        let catalog = self.shared.catalog.clone();
        let members = self.shared.env.executor.blocking(move || applied_members(&catalog)).await;
        members.unwrap_or_default().iter().any(|member| member.id == id)
    }

    /// On the leader: returns true if the node is certainly not a member. A quorum must confirm
    /// this leader first, because a deposed leader may have an outdated member list. The node must
    /// be missing from both the newest and the applied membership, because a removal that is not
    /// committed yet may still fail.
    async fn is_certainly_not_member(&self, id: NodeId) -> bool {
        let confirmed = self.reads.confirm_by_quorum().await.is_ok();
        confirmed && self.shared.find_member(id).is_none() && !self.is_committed_member(id).await
    }

    /// On the leader: stores its own new address in the membership.
    pub(crate) async fn move_self(&self, address: &str) -> Result<(), ChangeFailure> {
        self.shared.core.set_address(self.shared.id, address).await
    }

    /// Makes this node connect to member `id` at `address`, even if the membership does not list
    /// that address yet. Does nothing if another process still answers as that member at the listed
    /// address.
    pub(crate) async fn redirect_member(&self, id: NodeId, address: &str) {
        let listed = self.shared.find_member(id).filter(|_| self.shared.config.hosted.is_none());
        let Some(listed) = listed else { return };
        if listed.address == address || !self.runs_elsewhere(&listed, address).await {
            self.shared.network.record_new_address(id, &listed.address, address);
        }
    }
}
