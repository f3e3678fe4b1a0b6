//! Changes of the membership that a client asks for, or a node that is about to stop.
//!
//! A leader does not remove or demote itself. The leader hands leadership over, and then asks the
//! new leader to make the change. So a leader can be removed like any other member.
//!
//! *Invariant*: when a request succeeds, the leader's membership contains the change. A removed
//! node neither leads nor serves.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::Membership;
use crate::member::leader::handover::TRANSFER_MAX;
use crate::raft::calls::CallError;
use crate::raft::messages::{PeerQuestion, PeerRefusal};
use crate::raft::{ChangeFailure, IfBusy};
use quire_base::codec::Reader;
use quire_base::quorum::votes_needed;
use quire_base::{MemberInfo, NodeId, Role};

/// Values of the first byte of a [`PeerQuestion::Change`]. The sender asks the leader to remove the
/// sender, to assign it a role, or to replace it because it is stopping.
const REMOVE: u8 = 1;
const ASSIGN: u8 = 2;
const STOPPING: u8 = 3;

/// Time limit of a change that a member asks of the leader.
const CHANGE_MAX: Duration = Duration::from_secs(20);

/// Time in which a member must answer before it gets a vote.
const ALIVE_MAX: Duration = Duration::from_secs(2);

/// Pause before a retry when the leader does not accept membership changes yet.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Membership {
    /// Adds a member as a spare, which has no vote. The new node need not be running yet.
    pub(crate) async fn add_member(&self, id: NodeId, address: &str) -> Result<(), ChangeFailure> {
        self.leader.check_leads()?;
        if id == 0 {
            return Err(ChangeFailure::IdNotValid);
        }

        // The new node may ask to join before the change returns, so it is added to `unnotified`
        // first.
        let is_new = self.shared.find_member(id).is_none() && self.unnotified.lock().insert(id);
        let added = self.shared.core.add(id, address, IfBusy::Refuse).await;
        if is_new && added.is_err() {
            self.unnotified.lock().remove(&id);
        }
        added
    }

    pub(crate) async fn assign_role(&self, id: NodeId, role: Role) -> Result<(), ChangeFailure> {
        self.leader.check_leads()?;
        if id == self.shared.id && role != Role::Voter {
            return self.hand_over_and_ask(ASSIGN, role).await;
        }
        if role == Role::Voter {
            self.check_ready_to_vote(id).await?;
        }
        self.shared.core.assign(id, role, IfBusy::Refuse).await
    }

    async fn check_ready_to_vote(&self, id: NodeId) -> Result<(), ChangeFailure> {
        self.wait_until_notified(id).await;
        self.check_alive(id).await
    }

    /// A new node cannot campaign until it is told that it is a member. A libdqlite program
    /// promotes it at once, so if the leader then died, no voter might take over.
    async fn wait_until_notified(&self, id: NodeId) {
        let deadline = Instant::now() + ALIVE_MAX;
        while self.unnotified.lock().contains(&id) && Instant::now() < deadline {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.unnotified.lock().remove(&id);
    }

    /// Fails if a member that is to get a vote has died. In an idle cluster it lacks no entry, so
    /// it would count as caught up, and its vote could cost the cluster its quorum.
    async fn check_alive(&self, id: NodeId) -> Result<(), ChangeFailure> {
        // Any other member must answer in order to catch up, and may still be starting.
        let is_caught_up = self.shared.core.lags().get(&id) == Some(&0);
        if !is_caught_up || self.shared.voters().contains(&id) {
            return Ok(());
        }

        let deadline = Instant::now() + ALIVE_MAX;
        while self.shared.describe(id).await.1.is_none() {
            if Instant::now() >= deadline {
                return Err(ChangeFailure::NotCaughtUp(id, "it does not answer"));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    pub(crate) async fn remove_member(&self, id: NodeId) -> Result<(), ChangeFailure> {
        self.leader.check_leads()?;
        if self.shared.config.hosted.is_none() {
            self.check_disks_without(id)?;
        }
        if id != self.shared.id {
            self.unnotified.lock().remove(&id);
            return self.shared.core.remove(id, IfBusy::Refuse).await;
        }
        self.hand_over_and_ask(REMOVE, Role::Spare).await?;
        self.set_removed(true);
        Ok(())
    }

    /// Refuses to remove voter `id` if writes would then be on too few disks. A write is on the
    /// disks of a majority of the voters. The removal is refused if that majority would shrink, and
    /// would also be smaller than a majority of the setting `roles.voters`.
    fn check_disks_without(&self, id: NodeId) -> Result<(), ChangeFailure> {
        let voters = self.shared.voters();
        let now = votes_needed(voters.len());
        let then = votes_needed(voters.len().saturating_sub(1));
        let enough = votes_needed(self.shared.config.roles.voters as usize).min(now);
        if !voters.contains(&id) || voters.len() == 1 || then >= enough {
            return Ok(());
        }
        Err(ChangeFailure::Refused(format!(
            "without node {id} writes would be on {then} instead of {now} disks: replace it with \
             another member (quire cluster replace {id}), or accept that and remove its vote first \
             (quire cluster assign {id} spare)"
        )))
    }

    /// Makes `new` vote instead of `old`, and removes `old`. If `new` is 0, chooses the best member
    /// without a vote.
    pub(crate) async fn replace_member(
        &self,
        old: NodeId,
        new: NodeId,
    ) -> Result<(), ChangeFailure> {
        self.leader.check_leads()?;
        let refuse = |why: &str| Err(ChangeFailure::Refused(format!("node {old} {why}")));
        let members = self.shared.core.view().members;
        let known =
            members.iter().find(|member| member.id == old).ok_or(ChangeFailure::NotFound)?;
        if old == self.shared.id {
            return refuse("is the leader: hand leadership over first (quire cluster transfer)");
        }
        if known.votes() {
            let successor = if new == 0 { self.find_successor_of(old).await } else { Some(new) };
            if successor.is_none() && members.iter().all(MemberInfo::votes) {
                return refuse("is a voter, and no other member can replace it: start a new one");
            }
            let successor = successor.ok_or(ChangeFailure::SuccessorNotReady(old))?;
            self.check_ready_to_vote(successor).await?;
            self.shared.core.swap(old, successor, IfBusy::Wait).await?;
        }
        self.shared.core.remove(old, IfBusy::Wait).await
    }

    /// Hands leadership over, then asks the new leader to remove this member or change its role.
    async fn hand_over_and_ask(&self, kind: u8, role: Role) -> Result<(), ChangeFailure> {
        let voters = self.leader.leadership().members.into_iter().filter(MemberInfo::votes);
        if voters.filter(|voter| voter.id != self.shared.id).count() == 0 {
            return Err(ChangeFailure::LastVoter(self.shared.id));
        }
        // Check the remaining quorum now: the next leader would refuse only after the handover.
        self.shared.core.check_remaining_quorum(self.shared.id).await?;

        let _leaving = self.leaving.write().await;
        self.leader.transfer_to(0).await?;
        self.ask_leader(kind, role, CHANGE_MAX).await
    }

    async fn ask_leader(&self, kind: u8, role: Role, limit: Duration) -> Result<(), ChangeFailure> {
        let (id, address) = self.leader.other_leader().ok_or(ChangeFailure::NotLeader)?;
        let role = u8::try_from(role.code()).unwrap_or_default();
        let body = Bytes::copy_from_slice(&[kind, role]);
        match self.shared.network.call(id, &address, PeerQuestion::Change, body, limit).await {
            Ok(_) => Ok(()),
            Err(CallError::Unreachable(_)) => Err(ChangeFailure::NotLeader),
            Err(CallError::Refused(refusal)) => Err(ChangeFailure::from_refusal(refusal)),
            Err(CallError::Lost | CallError::TimedOut) => Err(ChangeFailure::LeadershipLost),
        }
    }

    /// Before a stop: hands leadership over if another member can take it. If this node is the only
    /// voter, it first tries to make another member a voter. Returns true if it made such a voter.
    pub(crate) async fn leave_leadership(&self) -> bool {
        if self.leader.leading_term().is_err() {
            return false;
        }
        let mut made_voter = false;
        if self.shared.core.successors().is_empty() {
            match self.replace(self.shared.id).await {
                Ok(made) => made_voter = made,
                Err(failure) => tracing::info!(why = %failure, "no other member could be made a \
                                                                voter"),
            }
        }
        let candidates = self.shared.core.successors();
        if candidates.is_empty() {
            return made_voter;
        }
        let to = match self.leader.find_successor(&candidates, TRANSFER_MAX).await {
            Ok(to) => to,
            Err(why) => {
                tracing::warn!(
                    why,
                    "no member can take over leadership; stopping without a handover"
                );
                return made_voter;
            }
        };
        if self.leader.hand_over(to, TRANSFER_MAX).await {
            // Waits until this node knows the new leader, because `leave_role` sends its request
            // there next. The new leader need not accept writes yet.
            self.leader.wait_for_other_leader().await;
        } else {
            tracing::warn!(to, "no other node became leader in time; stopping without a handover");
        }
        made_voter
    }

    /// Before a stop: asks the leader to make another member vote instead of this node, if
    /// possible. `made_voter` is the result of [`Self::leave_leadership`]. If it is true, the
    /// replacement already votes, and this node only gives up its own vote.
    pub(crate) async fn leave_role(&self, made_voter: bool, limit: Duration) {
        let leadership = self.leader.leadership();
        let own = leadership.members.iter().find(|member| member.id == self.shared.id);
        if !own.is_some_and(MemberInfo::votes) || leadership.open_term.is_some() {
            return;
        }
        let voters = leadership.members.iter().filter(|member| member.votes()).count();
        if !made_voter && voters == leadership.members.len() {
            return;
        }
        let kind = if made_voter { ASSIGN } else { STOPPING };
        let deadline = Instant::now() + limit;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.ask_leader(kind, Role::Spare, left).await {
                Ok(()) => return,
                // Retries, because a new leader refuses membership changes for a short time.
                Err(failure)
                    if failure.is_temporary() && Instant::now() + RETRY_PAUSE < deadline =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(failure) => {
                    tracing::info!(why = %failure, "no other member took over this node's vote");
                    return;
                }
            }
        }
    }

    pub(crate) async fn answer_change(
        self: &Arc<Self>,
        from: NodeId,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let mut reader = Reader::new(body);
        let kind = reader.u8().map_err(PeerRefusal::new)?;
        let role = Role::from_code(reader.u8().map_err(PeerRefusal::new)?.into());
        let done = match (kind, role) {
            (REMOVE, _) => self.shared.core.remove(from, IfBusy::Wait).await,
            (ASSIGN, Some(role)) => self.shared.core.assign(from, role, IfBusy::Wait).await,
            // Runs in a task of its own, so that the change is completed even if the asking node
            // stops and its connection closes.
            (STOPPING, _) => {
                let this = self.clone();
                let replaced = tokio::spawn(async move { this.replace(from).await }).await;
                replaced.unwrap_or(Err(ChangeFailure::LeadershipLost)).map(drop)
            }
            _ => return Err(PeerRefusal::new("unknown kind of membership change")),
        };
        done.map(|()| Bytes::new())
            .map_err(|failure| PeerRefusal { reason: failure.to_string(), fate: failure.fate() })
    }
}
