//! Changes of the membership on request. The requests come from clients, from nodes that join or
//! have moved, and from nodes that are about to stop.
//!
//! A leader does not remove or demote itself. The leader hands leadership over, and then asks the
//! new leader to make the change. So a leader can be removed like any other member.
//!
//! *Invariant*: when a request succeeds, the leader's membership contains the change. A removed
//! node neither leads nor serves.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures::stream::{FuturesOrdered, StreamExt as _};
use tokio::time::Instant;

use super::{Failure, Member};
use crate::raft::calls::CallError;
use crate::raft::machine::applied_members;
use crate::raft::messages::{PeerRefusal, Question};
use crate::raft::{ChangeFailure, ChangeTurn};
use quire_base::codec::{Malformed, Reader};
use quire_base::{MemberInfo, NodeId, Role, address};

/// Values of the first byte of a [`Question::Change`]. The sender asks the leader to remove the
/// sender, to assign it a role, or to replace it because it is stopping.
const REMOVE: u8 = 1;
const ASSIGN: u8 = 2;
const STOPPING: u8 = 3;

/// Time limit of a handover of leadership. After a timeout this node stays the leader.
pub(crate) const TRANSFER_MAX: Duration = Duration::from_secs(3);

/// After a handover: longest wait until this node knows the new leader, and the new leader accepts
/// writes.
const SUCCESSION_MAX: Duration = Duration::from_secs(5);

/// Time limit of a change that a member asks of the leader.
const CHANGE_MAX: Duration = Duration::from_secs(20);

/// Largest number of log entries that a voter may lack when it is chosen as the next leader. Writes
/// are paused while that voter receives the missing entries.
const SUCCESSOR_LAG_MAX: u64 = 1000;

/// Time limit of a member's answer to [`Question::Describe`] or [`Question::Ping`]. The ping of a
/// node that is not a member yet uses `JOINER_MAX` instead.
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// Time limit of the leader's ping of a node that asks to join.
const JOINER_MAX: Duration = Duration::from_secs(2);

/// Interval between checks that the new leader is ready.
const PAUSE: Duration = Duration::from_millis(5);

/// Pause before a retry when the leader does not accept membership changes yet.
const ASK_PAUSE: Duration = Duration::from_millis(50);

/// Pause before the leader asks the voters again if they can take over leadership.
const FITNESS_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// True while the member leads and accepts writes.
    pub leads: bool,
    /// True if the member would accept a handover of leadership.
    pub may_lead: bool,
    /// True if the member admits clients, and is not giving up its vote.
    pub lets_in: bool,
    /// True if the member's build can apply changes of the catalog.
    pub changes_catalog: bool,
    /// True if the member's build checks users and records changes.
    pub checks_access: bool,
    /// Number of the member's failure domain. Nodes with the same number can fail together.
    pub failure_domain: u64,
    /// Weight for the choice of voters. Lower weights are preferred.
    pub weight: u64,
}

/// Bits of the first byte of a description.
const LEADS: u8 = 1;
const MAY_LEAD: u8 = 2;
const LETS_IN: u8 = 4;
const CHANGES_CATALOG: u8 = 8;
const CHECKS_ACCESS: u8 = 16;

fn encode_description(description: Description) -> Bytes {
    let mut out = BytesMut::with_capacity(17);
    let Description { leads, may_lead, lets_in, changes_catalog, .. } = description;
    let bits = [
        (leads, LEADS),
        (may_lead, MAY_LEAD),
        (lets_in, LETS_IN),
        (changes_catalog, CHANGES_CATALOG),
        (description.checks_access, CHECKS_ACCESS),
    ];
    out.put_u8(bits.iter().filter(|(set, _)| *set).map(|(_, bit)| bit).sum());
    out.put_u64_le(description.failure_domain);
    out.put_u64_le(description.weight);
    out.freeze()
}

pub(crate) fn decode_description(bytes: &[u8]) -> Result<Description, Malformed> {
    let mut reader = Reader::new(bytes);
    let bits = reader.u8()?;
    Ok(Description {
        leads: bits & LEADS != 0,
        may_lead: bits & MAY_LEAD != 0,
        lets_in: bits & LETS_IN != 0,
        changes_catalog: bits & CHANGES_CATALOG != 0,
        checks_access: bits & CHECKS_ACCESS != 0,
        failure_domain: reader.u64()?,
        weight: reader.u64()?,
    })
}

/// History of a node that asks to be a member, as that node reports it. Here a "vote" is a Raft
/// vote that the node has stored on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Past {
    /// The node has a log or a vote, but has never seen itself in a membership.
    Unknown,
    /// The node has no log and no vote.
    Fresh,
    /// The node has no log and no vote, but a leader has told the node that it is a member.
    Told,
    /// The node has seen itself in a membership. Or the node has a log or a vote, and a leader has
    /// told the node that it is a member.
    Member,
    /// The node is a member that may have forgotten its votes or acknowledgements.
    Forgot,
}

/// Answer to a node that asks to be a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinAnswer {
    /// The node is a member, and the membership lists the address that the node gave.
    Member {
        /// Number of log entries that the leader has applied. 0 if the leader runs an older build
        /// of Quire, which does not send this number.
        entries: u64,
    },
    /// The node was a member and was removed.
    Removed,
    /// The node is not a member, for this reason.
    Refused(String),
    /// Another process already runs as this member, at the address in this variant. So the asking
    /// node runs on a copy of the member's data directory.
    Runs(String),
}

impl Member {
    pub fn description(&self) -> Description {
        Description {
            leads: self.leading_term().is_ok(),
            may_lead: self.may_lead(),
            // A successor with a shut gate must not hand leadership back to a leaving member.
            lets_in: self.admits_clients() && self.leaving.try_read().is_ok(),
            changes_catalog: true,
            checks_access: true,
            failure_domain: self.options.failure_domain,
            weight: self.weight.load(Ordering::Relaxed),
        }
    }

    /// Sets this node's weight until it stops.
    pub fn set_weight(&self, weight: u64) {
        self.weight.store(weight, Ordering::Relaxed);
    }

    pub fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Records the leader's report that this node was removed, or is a member. Logs each change.
    pub fn note_removed(&self, removed: bool) {
        match (self.removed.swap(removed, Ordering::AcqRel), removed) {
            (false, true) => tracing::error!(
                node = self.id,
                "this node was removed from the cluster and does not serve: stop it; to join \
                 again, start it with an empty data directory"
            ),
            (true, false) => tracing::info!(node = self.id, "this node is a member again"),
            _ => {}
        }
    }

    /// Returns an error if this node was removed.
    pub fn check_belongs(&self) -> Result<(), Failure> {
        match self.is_removed() {
            true => Err(Failure::Stopped("this node was removed from the cluster".to_owned())),
            false => Ok(()),
        }
    }

    fn check_leads(&self) -> Result<(), ChangeFailure> {
        self.leading_term().map(drop).map_err(|_| ChangeFailure::NotLeader)
    }

    /// Adds a member as a spare, which has no vote. The new node need not be running yet.
    pub async fn add_member(&self, id: NodeId, address: &str) -> Result<(), ChangeFailure> {
        self.check_leads()?;
        if id == 0 {
            return Err(ChangeFailure::IdNotValid);
        }
        self.core.add(id, address, ChangeTurn::Now).await
    }

    pub async fn assign_role(
        self: &Arc<Member>,
        id: NodeId,
        role: Role,
    ) -> Result<(), ChangeFailure> {
        self.check_leads()?;
        if id == self.id && role != Role::Voter {
            return self.have_successor_change(ASSIGN, role).await;
        }
        self.core.assign(id, role, ChangeTurn::Now).await
    }

    pub async fn remove_member(self: &Arc<Member>, id: NodeId) -> Result<(), ChangeFailure> {
        self.check_leads()?;
        self.check_disks_without(id)?;
        if id != self.id {
            return self.core.remove(id, ChangeTurn::Now).await;
        }
        self.have_successor_change(REMOVE, Role::Spare).await?;
        self.note_removed(true);
        Ok(())
    }

    /// Refuses to remove voter `id` if writes would then be on too few disks. A write is on the
    /// disks of a majority of the voters. The removal is refused if that majority would shrink, and
    /// would also be smaller than a majority of the setting `roles.voters`.
    fn check_disks_without(&self, id: NodeId) -> Result<(), ChangeFailure> {
        let members = self.core.view().members;
        let voters: Vec<NodeId> =
            members.iter().filter(|member| member.votes()).map(|member| member.id).collect();
        let majority = |voters: usize| voters / 2 + 1;
        let (now, then) = (majority(voters.len()), majority(voters.len().saturating_sub(1)));
        let enough = majority(self.options.roles.targets.voters).min(now);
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
    pub async fn replace_member(&self, old: NodeId, new: NodeId) -> Result<(), ChangeFailure> {
        self.check_leads()?;
        let refuse = |why: &str| Err(ChangeFailure::Refused(format!("node {old} {why}")));
        let members = self.core.view().members;
        let known =
            members.iter().find(|member| member.id == old).ok_or(ChangeFailure::NotFound)?;
        if old == self.id {
            return refuse("is the leader: hand leadership over first (quire cluster transfer)");
        }
        if known.votes() {
            let successor = if new == 0 { self.find_successor_of(old).await } else { Some(new) };
            if successor.is_none() && members.iter().all(MemberInfo::votes) {
                return refuse("is a voter, and no other member can replace it: start a new one");
            }
            let successor = successor.ok_or(ChangeFailure::SuccessorNotReady(old))?;
            self.core.swap(old, successor, ChangeTurn::Wait).await?;
        }
        self.core.remove(old, ChangeTurn::Wait).await
    }

    /// Hands leadership to the voter `to`, and waits until that voter leads. If `to` is 0, chooses
    /// a voter.
    pub async fn transfer_to(self: &Arc<Member>, to: NodeId) -> Result<(), ChangeFailure> {
        self.check_leads()?;
        let mut candidates = self.core.successors();
        match to {
            0 if candidates.is_empty() => return Err(ChangeFailure::NotFound),
            0 => {}
            to if candidates.contains(&to) => candidates = vec![to],
            _ => return Err(ChangeFailure::IdNotValid),
        }
        let chosen =
            self.find_successor(&candidates, TRANSFER_MAX).await.map_err(ChangeFailure::Refused)?;
        let handed = self.hand_over(chosen, TRANSFER_MAX).await;
        self.resume_writes();
        if !handed {
            return Err(ChangeFailure::TransferFailed);
        }
        match self.successor_ready().await {
            Some((leader, _)) if to == 0 || to == leader => Ok(()),
            _ => Err(ChangeFailure::TransferFailed),
        }
    }

    /// Returns the first of `candidates` that is fit to lead: it reports `may_lead`, and lacks at
    /// most `SUCCESSOR_LAG_MAX` entries. Prefers candidates that admit clients. If no candidate is
    /// fit, asks them again until `limit` has passed, because a member that has just started
    /// becomes fit soon. If no candidate answers, fails at once. The error says why no candidate
    /// was chosen.
    ///
    /// Call this before a handover. A node that is not fit ignores a handover. The cluster would
    /// then have no leader until the next election.
    pub(super) async fn find_successor(
        &self,
        candidates: &[NodeId],
        limit: Duration,
    ) -> Result<NodeId, String> {
        let deadline = Instant::now() + limit;
        loop {
            let ask = |id: &NodeId| self.ask_fitness(*id);
            let mut answers: FuturesOrdered<_> = candidates.iter().map(ask).collect();
            let (mut silent, mut fit, mut behind) = (Vec::new(), None, None);
            let lags = self.core.lags();
            while let Some((id, answer)) = answers.next().await {
                match answer {
                    Some(_) if lags.get(&id).is_none_or(|lag| *lag > SUCCESSOR_LAG_MAX) => {
                        behind = lags.get(&id).map(|lag| (id, *lag)).or(behind);
                    }
                    Some(Description { may_lead: true, lets_in: true, .. }) => return Ok(id),
                    Some(Description { may_lead: true, .. }) => fit = fit.or(Some(id)),
                    Some(_) => {}
                    None => silent.push(id),
                }
            }
            if let Some(fit) = fit {
                return Ok(fit);
            }
            if silent.len() == candidates.len() {
                return Err(format!(
                    "none of the voters {candidates:?} answers: leadership stays here"
                ));
            }
            if Instant::now() >= deadline {
                if let Some((id, lag)) = behind {
                    return Err(format!(
                        "node {id} still lacks {lag} entries: leadership stays here until it has them"
                    ));
                }
                return Err(format!(
                    "none of the voters {candidates:?} can lead now: they do not answer, have a \
                     damaged database or have just started"
                ));
            }
            tokio::time::sleep(FITNESS_PAUSE).await;
        }
    }

    /// Asks a member for its description. The result is `None` if it does not answer.
    pub(super) async fn ask_fitness(&self, id: NodeId) -> (NodeId, Option<Description>) {
        let members = self.core.view().members;
        let listed = members.into_iter().find(|member| member.id == id);
        let Some(MemberInfo { address, .. }) = listed else { return (id, None) };
        let asked = self.network.call(id, &address, Question::Describe, Bytes::new(), ANSWER_MAX);
        (id, asked.await.ok().and_then(|answer| decode_description(&answer).ok()))
    }

    /// Waits until another node says that it leads and accepts writes.
    async fn successor_ready(&self) -> Option<(NodeId, String)> {
        let ready = async {
            let mut leadership = self.watch_leadership();
            loop {
                let other = |leader: &Option<(NodeId, String)>| {
                    leader.as_ref().is_some_and(|(id, _)| *id != self.id)
                };
                let leader =
                    leadership.wait_for(|now| other(&now.leader)).await.ok()?.leader.clone();
                let (id, address) = leader?;
                let asked =
                    self.network.call(id, &address, Question::Describe, Bytes::new(), ANSWER_MAX);
                let described = asked.await.ok().and_then(|bytes| decode_description(&bytes).ok());
                if described.is_some_and(|described| described.leads) {
                    return Some((id, address));
                }
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::time::timeout(SUCCESSION_MAX, ready).await.ok().flatten()
    }

    /// Hands leadership over, then asks the new leader to remove this member or change its role.
    async fn have_successor_change(
        self: &Arc<Member>,
        word: u8,
        role: Role,
    ) -> Result<(), ChangeFailure> {
        let voters = self.leadership().members.into_iter().filter(MemberInfo::votes);
        if voters.filter(|voter| voter.id != self.id).count() == 0 {
            return Err(ChangeFailure::LastVoter(self.id));
        }
        let _leaving = self.leaving.write().await;
        self.transfer_to(0).await?;
        self.ask_leader(word, role, CHANGE_MAX).await
    }

    async fn ask_leader(&self, word: u8, role: Role, limit: Duration) -> Result<(), ChangeFailure> {
        let leader = self.leadership().leader.filter(|(id, _)| *id != self.id);
        let (id, address) = leader.ok_or(ChangeFailure::NotLeader)?;
        let role = u8::try_from(role.code()).unwrap_or_default();
        let body = Bytes::copy_from_slice(&[word, role]);
        match self.network.call(id, &address, Question::Change, body, limit).await {
            Ok(_) => Ok(()),
            Err(CallError::Unreachable(_)) => Err(ChangeFailure::NotLeader),
            Err(CallError::Refused(refusal)) => Err(ChangeFailure::from_refusal(refusal)),
            Err(CallError::Lost | CallError::Late) => Err(ChangeFailure::LeadershipLost),
        }
    }

    /// Before a stop: hands leadership over if another member can take it. If this node is the only
    /// voter, it first tries to make another member a voter. Returns true if it made such a voter.
    pub async fn leave_leadership(self: &Arc<Member>) -> bool {
        if self.leading_term().is_err() {
            return false;
        }
        let mut made_voter = false;
        if self.core.successors().is_empty() {
            match self.replace(self.id).await {
                Ok(made) => made_voter = made,
                Err(failure) => tracing::info!(why = %failure, "no other member could be made a \
                                                                voter"),
            }
        }
        let candidates = self.core.successors();
        if candidates.is_empty() {
            return made_voter;
        }
        let to = match self.find_successor(&candidates, TRANSFER_MAX).await {
            Ok(to) => to,
            Err(why) => {
                tracing::warn!(
                    why,
                    "no member can take over leadership; stopping without a handover"
                );
                return made_voter;
            }
        };
        if self.hand_over(to, TRANSFER_MAX).await {
            // Waits until this node knows the new leader, because `leave_role` sends its request
            // there next. The new leader need not accept writes yet.
            let mut leadership = self.watch_leadership();
            let other = |leader: &Option<(NodeId, String)>| {
                leader.as_ref().is_some_and(|(id, _)| *id != self.id)
            };
            // An error means that the member has stopped.
            let _ = leadership.wait_for(|now| other(&now.leader)).await;
        } else {
            tracing::warn!(to, "no other node became leader in time; stopping without a handover");
        }
        made_voter
    }

    /// Before a stop: asks the leader to make another member vote instead of this node, if
    /// possible. `made_voter` is the result of [`Member::leave_leadership`]. If it is true, the
    /// replacement already votes, and this node only gives up its own vote.
    pub async fn leave_role(&self, made_voter: bool, limit: Duration) {
        let leadership = self.leadership();
        let own = leadership.members.iter().find(|member| member.id == self.id);
        if !own.is_some_and(MemberInfo::votes) || leadership.open_term.is_some() {
            return;
        }
        let voters = leadership.members.iter().filter(|member| member.votes()).count();
        if !made_voter && voters == leadership.members.len() {
            return;
        }
        let word = if made_voter { ASSIGN } else { STOPPING };
        let deadline = Instant::now() + limit;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.ask_leader(word, Role::Spare, left).await {
                Ok(()) => return,
                // Retries, because a new leader refuses membership changes for a short time.
                Err(failure) if failure.is_temporary() && Instant::now() + ASK_PAUSE < deadline => {
                    tokio::time::sleep(ASK_PAUSE).await;
                }
                Err(failure) => {
                    tracing::info!(why = %failure, "no other member took over this node's vote");
                    return;
                }
            }
        }
    }

    pub async fn answer_change(
        self: &Arc<Member>,
        from: NodeId,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let mut reader = Reader::new(body);
        let malformed = |error: Malformed| PeerRefusal::new(error);
        let (word, role) = (reader.u8().map_err(malformed)?, reader.u8().map_err(malformed)?);
        let role = Role::from_code(u64::from(role));
        let done = match (word, role) {
            (REMOVE, _) => self.core.remove(from, ChangeTurn::Wait).await,
            (ASSIGN, Some(role)) => self.core.assign(from, role, ChangeTurn::Wait).await,
            // Runs in a task of its own, so that the change is completed even if the asking node
            // stops and its connection closes.
            (STOPPING, _) => {
                let member = self.clone();
                let replaced = tokio::spawn(async move { member.replace(from).await }).await;
                replaced.unwrap_or(Err(ChangeFailure::LeadershipLost)).map(drop)
            }
            _ => return Err(PeerRefusal::new("unknown kind of membership change")),
        };
        done.map(|()| Bytes::new())
            .map_err(|failure| PeerRefusal { reason: failure.to_string(), fate: failure.fate() })
    }

    /// Answers [`Question::Describe`]. `promises` is the body of the question. The leader's task in
    /// `keeper.rs` sends the voters' promises in it, and this node remembers them. Other callers
    /// send an empty body.
    pub fn answer_describe(&self, promises: &[u8]) -> Bytes {
        self.network.promises().take_in(self.id, promises);
        encode_description(self.description())
    }

    /// Answers [`Question::Ping`] with `run`, a random number that this node chose at its start.
    /// The number tells two processes with the same node id apart.
    pub fn answer_there(&self) -> Bytes {
        Bytes::copy_from_slice(&self.run.to_le_bytes())
    }

    /// On the leader: admits a node as a member, or stores its new address. Returns `None` if this
    /// leader is not yet sure that the node is a committed member, or that the node was removed.
    /// The node must then ask again.
    pub async fn admit_node(&self, id: NodeId, past: Past, address: &str) -> Option<JoinAnswer> {
        let members = self.leadership().members;
        // True if the node's data directory has no log and no stored vote. If such a node is listed
        // as a voter, it has lost entries that it had acknowledged.
        let is_empty = matches!(past, Past::Fresh | Past::Told);
        let changed = match members.iter().find(|member| member.id == id) {
            None if matches!(past, Past::Member | Past::Told | Past::Forgot) => {
                return self.is_certainly_not_member(id).await.then_some(JoinAnswer::Removed);
            }
            // A request can name any id and any address. So the leader adds the node only if a node
            // with that id answers a ping at `address`.
            None if !self.answers_at(id, address).await => {
                return Some(JoinAnswer::Refused(format!(
                    "node {id} does not answer at {address}: set its `address` to one that the \
                     other members can reach"
                )));
            }
            None => match self.core.add(id, address, ChangeTurn::Wait).await {
                Ok(()) => {
                    tracing::info!(node = id, address, "a node has joined");
                    self.note_joined(id);
                    Ok(())
                }
                // A concurrent request of the same node has added it already.
                Err(ChangeFailure::IdInUse) => Ok(()),
                Err(failure) => Err(failure),
            },
            Some(known)
                if known.address != address && self.runs_elsewhere(known, address).await =>
            {
                return Some(JoinAnswer::Runs(known.address.clone()));
            }
            Some(known) if past == Past::Forgot || is_empty && known.votes() => {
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
                let entries = self.core.applied_index().map_or(0, |index| index + 1);
                self.has_applied(id).await.then_some(JoinAnswer::Member { entries })
            }
            Err(ChangeFailure::AddressInUse) => Some(JoinAnswer::Refused(format!(
                "another member has the address {address}: give node {id} another address, or \
                 remove that member first"
            ))),
            Err(failure) => Some(JoinAnswer::Refused(failure.to_string())),
        }
    }

    /// Returns true if the node answers a ping at `address`. A refusal counts as an answer, because
    /// an older build of Quire may refuse the ping.
    async fn answers_at(&self, id: NodeId, address: &str) -> bool {
        let asked =
            self.network.call_address(id, address, Question::Ping, Bytes::new(), JOINER_MAX);
        matches!(asked.await, Ok(_) | Err(CallError::Refused(_)))
    }

    /// Returns true if different processes answer as this member at its listed address and at `to`.
    async fn runs_elsewhere(&self, known: &MemberInfo, to: &str) -> bool {
        let ask = |address| {
            self.network.call_address(known.id, address, Question::Ping, Bytes::new(), ANSWER_MAX)
        };
        // Each process answers with its own random `run` number. An older build of Quire sends an
        // empty answer, so the processes cannot be told apart and the result is false.
        let (listed, here) = tokio::join!(ask(&known.address), ask(to));
        listed.is_ok_and(|run| !run.is_empty() && here.is_ok_and(|other| other != run))
    }

    /// Removes the vote of a member that may have forgotten its promises. A majority of the voters
    /// must commit the removal without that member's help. After that the member is no longer
    /// silent, and receives the entries that it lacks.
    async fn remove_vote(&self, known: &MemberInfo, address: &str) -> Result<(), ChangeFailure> {
        let voters = self.core.view().members.iter().filter(|member| member.votes()).count();
        self.core.take_vote(known.id, address).await?;
        tracing::warn!(
            node = known.id,
            address,
            "a member may have forgotten votes or log entries: its vote was removed until it has \
             caught up"
        );
        self.network.promises().release(known.id);
        self.network.learn(&self.core.view().members);
        self.note_joined(known.id);
        // The member should vote again once it has caught up. The task in `keeper.rs` arranges that
        // only if `roles.automatic` is on, and only if the number of voters was odd before the
        // removal. In the other cases the task below gives the vote back.
        if known.votes() && (!self.options.roles.automatic || voters.is_multiple_of(2)) {
            let (core, id) = (self.core.clone(), known.id);
            tokio::spawn(async move {
                if let Err(failure) = core.assign(id, Role::Voter, ChangeTurn::Wait).await {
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
            let asked =
                self.network.call_address(id, to, Question::Ping, Bytes::new(), ANSWER_MAX).await;
            asked.map_err(|_| ChangeFailure::AddressInUse)?;
        }
        let of = taken.map(|member| member.id);
        tracing::info!(
            node = id,
            before = known.address,
            now = to,
            of,
            "a member has a new address"
        );
        self.core.set_address(id, to).await
    }

    /// Returns true if the applied membership contains the node. Unlike the newest membership in
    /// the log, the applied membership is committed and cannot be undone.
    pub async fn has_applied(&self, id: NodeId) -> bool {
        // Runs on a thread that may block: the apply thread may hold the lock of the applied
        // membership while it reads pages from the disk.
        let catalog = self.catalog.clone();
        let members = self.env.executor.blocking(move || applied_members(&catalog)).await;
        members.unwrap_or_default().iter().any(|member| member.id == id)
    }

    /// On the leader: returns true if the node is certainly not a member. A quorum must confirm
    /// this leader first, because a deposed leader may have an outdated member list. The node must
    /// be missing from both the newest and the applied membership, because a removal that is not
    /// committed yet may still fail.
    async fn is_certainly_not_member(&self, id: NodeId) -> bool {
        let confirmed = self.confirm_by_quorum().await.is_ok();
        let named = self.core.view().members.iter().any(|member| member.id == id);
        confirmed && !named && !self.has_applied(id).await
    }

    /// On the leader: stores its own new address in the membership.
    pub async fn move_self(&self, address: &str) -> Result<(), ChangeFailure> {
        self.core.set_address(self.id, address).await
    }

    /// Makes this node connect to member `id` at `address`, even if the membership does not list
    /// that address yet. Does nothing if another process still answers as that member at the listed
    /// address.
    pub async fn note_moved(&self, id: NodeId, address: &str) {
        let members = self.core.view().members;
        let Some(listed) = members.iter().find(|member| member.id == id) else { return };
        if listed.address == address || !self.runs_elsewhere(listed, address).await {
            self.network.moved(id, &listed.address, address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes must match the drawing in docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let (leads, may_lead, lets_in) = (false, true, false);
        let described = Description {
            checks_access: false,
            leads,
            may_lead,
            lets_in,
            changes_catalog: false,
            failure_domain: 2,
            weight: 3,
        };
        let leader = Description {
            leads: true,
            may_lead: false,
            lets_in: true,
            changes_catalog: true,
            ..described
        };
        assert_eq!(encode_description(leader)[0], 13);
        assert_eq!(decode_description(&encode_description(leader)), Ok(leader));
        let bytes = encode_description(described);
        assert_eq!(bytes, &b"\x02\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0"[..]);
        assert_eq!(decode_description(&bytes), Ok(described));
        assert!(decode_description(&bytes[1..]).is_err());
    }
}
