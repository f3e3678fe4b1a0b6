//! Changes of the membership: members, roles and addresses. They run on the leader, one at a time.
//! Once a change holds the lock, it runs to its end, even if the caller stops waiting.
//!
//! Before a member gets a vote, it *catches up*: it receives the log entries that it lacks. The
//! change waits for that before it takes the lock, so other changes may run meanwhile.
//!
//! openraft knows voters and learners. Quire has two roles without a vote: *stand-by* (the first
//! choice for a new voter) and *spare*. To openraft both are learners, so Quire stores the role
//! with the member's address. A change of the voters passes through a *joint* membership, which
//! needs a majority of both the old and the new voters. A new leader first ends a joint membership
//! that the previous leader left.
//!
//! Other modules decide which member should have which role.
//!
//! *Invariant*: there is always a voter, and a member gets a vote only after it has caught up.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::codec::messages::PeerRefusal;
use super::contact::{answer_age_max, is_lapse};
use super::core::Core;
use super::joint::JointChange;
use super::types::{Peer, TypeConfig, leading_term};
use quire_base::phrases;
use quire_base::planted::{Bug, planted};
use quire_base::{Fate, MemberInfo, NodeId, Role, address, limits};

/// Longest wait for the commit of a change. After a timeout the outcome is reported as unknown.
const COMMIT_MAX: Duration = Duration::from_secs(30);

/// Longest wait for the previous change.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(30);

/// The wait for a member to catch up fails if the member does not answer for this long.
const UNRESPONSIVE_MAX: Duration = Duration::from_secs(10);

/// A member has caught up when one *round* takes less than this time. In a round the member
/// receives all entries that the leader had at the start of the round. The limit grows by this much
/// with each round, because a round of a distant member never takes less than a round trip.
const ROUND_MAX: Duration = Duration::from_millis(200);

/// A member that has not caught up after this many rounds gets no vote.
const ROUNDS_MAX: u32 = 100;

/// Interval between two checks of a member's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Reason why a change of the membership failed. The texts are dqlite's where dqlite has one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeFailure {
    #[error("not leader")]
    NotLeader,
    /// Leadership was lost, or the wait for the commit ended. The change may still be committed.
    #[error("server has lost leadership")]
    LeadershipLost,
    #[error("{}", quire_client::wire::code::MEMBERSHIP_BUSY)]
    InProgress,
    /// The member already has that role, or the role is unknown.
    #[error("server role is not valid")]
    RoleNotValid,
    /// A role was assigned to an unknown member.
    #[error("Resource not found")]
    NotFound,
    /// The id names no member, or names a member for which this change is not allowed.
    #[error("server ID is not valid")]
    IdNotValid,
    #[error("server ID already in use")]
    IdInUse,
    #[error("server address already in use")]
    AddressInUse,
    /// The change would leave no voter.
    #[error("node {0} is the only voter: make another one a voter first")]
    LastVoter(NodeId),
    #[error("{}", phrases::TRANSFER_FAILED)]
    TransferFailed,
    #[error("node {0} has not caught up and keeps its role: {1}")]
    NotCaughtUp(NodeId, &'static str),
    #[error(
        "node {0} keeps its vote: no member that could replace it answers and has caught up yet \
         (quire cluster list)"
    )]
    SuccessorNotReady(NodeId),
    /// Any other reason. Nothing was changed.
    #[error("{0}")]
    Refused(String),
}

impl ChangeFailure {
    pub(crate) fn from_refusal(refusal: PeerRefusal) -> ChangeFailure {
        match refusal.fate {
            Fate::RetryElsewhere => ChangeFailure::NotLeader,
            Fate::OutcomeUnknown => ChangeFailure::LeadershipLost,
            Fate::RetryHere => ChangeFailure::InProgress,
            Fate::Reject | Fate::Fatal => ChangeFailure::Refused(refusal.reason),
        }
    }

    /// True when a retry may succeed a moment later.
    pub fn is_temporary(&self) -> bool {
        self.fate() != Fate::Reject
    }

    pub fn fate(&self) -> Fate {
        match self {
            ChangeFailure::NotLeader => Fate::RetryElsewhere,
            ChangeFailure::LeadershipLost => Fate::OutcomeUnknown,
            ChangeFailure::InProgress | ChangeFailure::SuccessorNotReady(_) => Fate::RetryHere,
            _ => Fate::Reject,
        }
    }
}

type MembershipChange = ChangeMembers<NodeId, Peer>;
type MembershipResult = Result<(), ChangeFailure>;

/// Behaviour of a new change while another change is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfBusy {
    /// The new change is refused.
    Refuse,
    /// The new change waits for the running change, for at most `LOCK_WAIT_MAX`.
    Wait,
}

impl Core {
    /// Adds a member as a spare.
    pub async fn add(&self, id: NodeId, address: &str, if_busy: IfBusy) -> MembershipResult {
        let address = address.to_owned();
        self.run_exclusive(if_busy, move |core| async move {
            core.check_address_free(id, &address)?;
            if core.member(id).is_some() {
                return Err(ChangeFailure::IdInUse);
            }
            let change = MembershipChange::AddNodes(BTreeMap::from([(id, Peer::spare(&address))]));
            core.change(change, true).await
        })
        .await
    }

    /// Gives a member another role. A member catches up before it gets a vote, and other changes
    /// may run meanwhile.
    pub async fn assign(&self, id: NodeId, role: Role, if_busy: IfBusy) -> MembershipResult {
        if role == Role::Voter {
            self.leading()?;
            self.member_not_in_role(role, id)?;
            self.catch_up(id).await?;
        }
        self.run_exclusive(if_busy, move |core| async move {
            let member = core.member_not_in_role(role, id)?;
            if role == Role::Voter {
                // The member must also get the entries that the leader has appended while this
                // change waited for the lock.
                core.catch_up_to(id, core.leading()?, core.progress().0, UNRESPONSIVE_MAX).await?;
                return core
                    .change(MembershipChange::AddVoterIds(BTreeSet::from([id])), true)
                    .await;
            }
            core.demote(&member, Peer { address: member.address.clone(), role }).await
        })
        .await
    }

    /// Gives `new` a vote and makes the voter `old` a spare, in one change of the voters. Two
    /// changes would leave one voter too few or too many in between.
    pub async fn swap(&self, old: NodeId, new: NodeId, if_busy: IfBusy) -> MembershipResult {
        self.leading()?;
        self.member_not_in_role(Role::Voter, new)?;
        self.catch_up(new).await?;
        self.run_exclusive(if_busy, move |core| async move {
            let address = core.member(old).ok_or(ChangeFailure::NotFound)?.address;
            core.member_not_in_role(Role::Voter, new)?;
            core.catch_up_to(new, core.leading()?, core.progress().0, UNRESPONSIVE_MAX).await?;
            let changes = vec![
                MembershipChange::SetNodes(BTreeMap::from([(old, Peer::spare(&address))])),
                MembershipChange::AddVoterIds(BTreeSet::from([new])),
                MembershipChange::RemoveVoters(BTreeSet::from([old])),
            ];
            core.change(MembershipChange::Batch(changes), true).await
        })
        .await
    }

    /// Sets the address and role of `member` to `peer`, and removes its vote if it has one.
    async fn demote(&self, member: &MemberInfo, peer: Peer) -> MembershipResult {
        let set = MembershipChange::SetNodes(BTreeMap::from([(member.id, peer)]));
        if !member.votes() {
            return self.change(set, true).await;
        }
        self.check_not_last(member.id)?;
        self.check_remaining_quorum(member.id).await?;
        let remove = MembershipChange::RemoveVoters(BTreeSet::from([member.id]));
        self.change(MembershipChange::Batch(vec![set, remove]), true).await
    }

    pub async fn remove(&self, id: NodeId, if_busy: IfBusy) -> MembershipResult {
        self.run_exclusive(if_busy, move |core| async move {
            let member = core.member(id).ok_or(ChangeFailure::IdNotValid)?;
            let only = BTreeSet::from([id]);
            if !member.votes() {
                return core.change(MembershipChange::RemoveNodes(only), true).await;
            }
            core.check_not_last(id)?;
            core.check_remaining_quorum(id).await?;
            core.change(MembershipChange::RemoveVoters(only), false).await
        })
        .await
    }

    /// Removes the vote of a member that may have forgotten its acknowledgements, and makes it a
    /// spare. Writes a new log entry even if the member had no vote. The leader still counts the
    /// old acknowledgements, so without a new entry the member could look caught up although it has
    /// lost entries.
    pub(crate) async fn remove_vote(&self, id: NodeId, address: &str) -> MembershipResult {
        let peer = Peer::spare(address);
        self.run_exclusive(IfBusy::Wait, move |core| async move {
            let member = core.member(id).ok_or(ChangeFailure::IdNotValid)?;
            core.demote(&member, peer).await
        })
        .await
    }

    /// Stores the current address of a member. The caller must know that the member is at
    /// `address`. Does not check if another member is listed with that address: two members may
    /// have swapped addresses, and they are updated one at a time.
    pub(crate) async fn set_address(&self, id: NodeId, address: &str) -> MembershipResult {
        let address = address.to_owned();
        self.run_exclusive(IfBusy::Wait, move |core| async move {
            let role = match core.member(id).ok_or(ChangeFailure::IdNotValid)?.role {
                Role::Standby => Role::Standby,
                Role::Voter | Role::Spare => Role::Spare,
            };
            let peer = Peer { address, role };
            core.change(MembershipChange::SetNodes(BTreeMap::from([(id, peer)])), true).await
        })
        .await
    }

    /// Ends a change of the voters that a previous leader began.
    pub(crate) async fn finish_change(&self) -> MembershipResult {
        if !self.is_joint() {
            return Ok(());
        }
        self.run_exclusive(IfBusy::Refuse, |_| async { Ok(()) }).await
    }

    /// Number of entries that each member lacks, the leader included. Contains only members that
    /// have acknowledged an entry. Empty if this node does not lead.
    pub fn lags(&self) -> BTreeMap<NodeId, u64> {
        let metrics = self.metrics.borrow_watched();
        let last = metrics.last_log_index.map_or(0, |index| index + 1);
        let Some(replication) = &metrics.replication else { return BTreeMap::new() };
        let lag = |matched: u64| last.saturating_sub(matched + 1);
        replication
            .iter()
            .filter_map(|(id, matched)| Some((*id, lag(matched.as_ref()?.index))))
            .collect()
    }

    /// Waits until member `id` has all entries of this leader, or until this node does not lead.
    /// Returns at once if the member has acknowledged no entry yet.
    pub async fn wait_caught_up(&self, id: NodeId) {
        let mut metrics = self.metrics.clone();
        while self.lags().get(&id).is_some_and(|lag| *lag > 0) && metrics.changed().await.is_ok() {}
    }

    /// Runs `change` to its end while no other change runs. First ends a joint membership, if there
    /// is any.
    async fn run_exclusive<F>(
        &self,
        if_busy: IfBusy,
        change: impl FnOnce(Core) -> F,
    ) -> MembershipResult
    where
        F: Future<Output = MembershipResult> + Send + 'static,
    {
        let lock_guard = self.lock_changes(if_busy).await?;
        let core = self.clone();
        let change = change(core.clone());
        // A separate task runs the change, so it is finished even if the caller stops waiting.
        let task = self.runtime.spawn(async move {
            let _lock_guard = lock_guard;
            if core.is_joint() {
                core.change(JointChange::finish().0, true).await?;
            }
            change.await
        });
        let stopping = |_| Err(ChangeFailure::Refused("the node is stopping".to_owned()));
        task.await.unwrap_or_else(stopping)
    }

    async fn lock_changes(&self, if_busy: IfBusy) -> Result<OwnedMutexGuard<()>, ChangeFailure> {
        self.leading()?;
        let changes = self.changes.clone();
        match if_busy {
            IfBusy::Refuse => changes.try_lock_owned().map_err(|_| ChangeFailure::InProgress),
            IfBusy::Wait => {
                let waited = tokio::time::timeout(LOCK_WAIT_MAX, changes.lock_owned()).await;
                waited.map_err(|_| ChangeFailure::InProgress)
            }
        }
    }

    fn leading(&self) -> Result<u64, ChangeFailure> {
        leading_term(&self.metrics.borrow_watched()).ok_or(ChangeFailure::NotLeader)
    }

    fn member(&self, id: NodeId) -> Option<MemberInfo> {
        self.view().members.into_iter().find(|member| member.id == id)
    }

    /// Returns the member `id`. Fails if it already has `role`.
    fn member_not_in_role(&self, role: Role, id: NodeId) -> Result<MemberInfo, ChangeFailure> {
        let member = self.member(id).ok_or(ChangeFailure::NotFound)?;
        if member.role == role { Err(ChangeFailure::RoleNotValid) } else { Ok(member) }
    }

    /// True while a change of the voters is unfinished.
    pub fn is_joint(&self) -> bool {
        let server = self.server.borrow_watched();
        server.membership_config.membership().get_joint_config().len() > 1
    }

    fn check_address_free(&self, id: NodeId, address: &str) -> MembershipResult {
        let same = |other: &str| address::for_members(other) == address::for_members(address);
        let taken = |member: &MemberInfo| member.id != id && same(&member.address);
        let is_taken = self.view().members.iter().any(taken);
        if is_taken { Err(ChangeFailure::AddressInUse) } else { Ok(()) }
    }

    fn check_not_last(&self, id: NodeId) -> MembershipResult {
        let others = |member: &MemberInfo| member.id != id && member.votes();
        let has_others = self.view().members.iter().any(others);
        if has_others { Ok(()) } else { Err(ChangeFailure::LastVoter(id)) }
    }

    /// Checks that a majority of the voters other than `id` answers. Without such a majority, the
    /// removal of the vote of `id` could be neither committed nor undone.
    pub(crate) async fn check_remaining_quorum(&self, id: NodeId) -> MembershipResult {
        if planted(Bug::MajorityUnchecked) {
            return Ok(());
        }
        let began = Instant::now();
        loop {
            self.leading()?;
            // `waited` is measured before the call of `answer_ages()`. In the other order, a delay
            // between the two could make an answer from before `began` pass the test below.
            let waited = began.elapsed();
            let answer_ages = self.answer_ages();
            // Counts only answers to messages sent after `began`. An older answer may come from a
            // voter that has stopped since.
            let answers = |member: &MemberInfo| {
                let answer_age = answer_ages.get(&member.id).copied().flatten();
                let heard = answer_age.is_some_and(|answer_age| answer_age < waited);
                self.is_self(member.id) || heard
            };
            let members = self.view().members;
            let rest = members.iter().filter(|member| member.votes() && member.id != id);
            let (answering, unresponsive): (Vec<_>, Vec<_>) =
                rest.partition(|member| answers(member));
            if answering.len() > unresponsive.len() {
                return Ok(());
            }
            if began.elapsed() >= answer_age_max(self.raft.config()) {
                let unresponsive: Vec<String> =
                    unresponsive.iter().map(|member| member.id.to_string()).collect();
                return Err(ChangeFailure::Refused(format!(
                    "without node {id}, the voters that answer are no majority (no answer from \
                     node {}): start these nodes, or remove them first",
                    unresponsive.join(", ")
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Appends a change and waits until it is committed.
    async fn change(&self, change: MembershipChange, retain: bool) -> MembershipResult {
        let term = self.leading()?;
        // Until a new leader has committed an entry of its own term, a change that an earlier
        // leader began may still replace its log.
        if self.progress().1.is_none_or(|applied| applied.term != term) {
            return Err(ChangeFailure::InProgress);
        }
        let changing = async {
            let first = self.commit_step(JointChange(change), retain, term).await?;
            if first.membership.is_some_and(|it| it.get_joint_config().len() > 1) {
                self.commit_step(JointChange::finish(), retain, term).await?;
            }
            Ok(())
        };
        let changed = tokio::select! {
            biased;
            changed = changing => changed,
            () = self.deposed(term) => return Err(ChangeFailure::LeadershipLost),
            () = tokio::time::sleep(COMMIT_MAX) => return Err(ChangeFailure::LeadershipLost),
        };
        changed.map_err(|error| failure_of(&error))
    }

    /// Commits one entry of a change. If the leader's lease has lapsed, retries after its renewal.
    async fn commit_step(
        &self,
        step: JointChange<Peer>,
        retain: bool,
        term: u64,
    ) -> Result<ClientWriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>
    {
        loop {
            let changed = self.raft.change_membership(step.clone(), retain).await;
            let has_lapsed = matches!(&changed, Err(RaftError::APIError(error)) if is_lapse(error));
            if !has_lapsed || !self.wait_for_lease(term).await {
                return changed;
            }
        }
    }

    /// Waits until this node does not lead in `term`.
    async fn deposed(&self, term: u64) {
        let mut metrics = self.metrics.clone();
        while leading_term(&metrics.borrow_watched()) == Some(term) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until a member has almost all entries of this leader.
    async fn catch_up(&self, id: NodeId) -> MembershipResult {
        let term = self.leading()?;
        for round in 1..=ROUNDS_MAX {
            let began = Instant::now();
            let last = self.progress().0;
            self.catch_up_to(id, term, last, limits::CATCH_UP_STALL_MAX).await?;
            if began.elapsed() < (ROUND_MAX * round).min(answer_age_max(self.raft.config())) {
                return Ok(());
            }
        }
        Err(ChangeFailure::NotCaughtUp(id, "new entries arrive faster than it receives them"))
    }

    /// Waits until a member has the entry `target`. Fails if the member receives no new entry for
    /// `stall_max`.
    async fn catch_up_to(
        &self,
        id: NodeId,
        term: u64,
        target: Option<u64>,
        stall_max: Duration,
    ) -> MembershipResult {
        let began = Instant::now();
        let (mut most, mut moved) = (self.matched(id), began);
        loop {
            if self.leading() != Ok(term) {
                return Err(ChangeFailure::LeadershipLost);
            }
            if self.member(id).is_none() {
                return Err(ChangeFailure::NotFound);
            }
            let matched = self.matched(id);
            if matched >= target {
                return Ok(());
            }
            if matched > most {
                (most, moved) = (matched, Instant::now());
            }
            if moved.elapsed() > stall_max {
                return Err(ChangeFailure::NotCaughtUp(
                    id,
                    "it answers, but has received no new entry for too long. Its log says if it is \
                     receiving a snapshot, or if its disk is full. Try again afterwards",
                ));
            }
            let answer_age = self.answer_ages().get(&id).copied().flatten();
            if began.elapsed().min(answer_age.unwrap_or(Duration::MAX)) > UNRESPONSIVE_MAX {
                return Err(ChangeFailure::NotCaughtUp(id, "it does not answer"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Index of the last entry that a member is known to have.
    fn matched(&self, id: NodeId) -> Option<u64> {
        let metrics = self.metrics.borrow_watched();
        metrics.replication.as_ref()?.get(&id)?.as_ref().map(|matched| matched.index)
    }
}

fn failure_of(error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeFailure {
    let RaftError::APIError(error) = error else { return ChangeFailure::LeadershipLost };
    match error {
        ClientWriteError::ForwardToLeader(_) => ChangeFailure::NotLeader,
        ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {
            ChangeFailure::InProgress
        }
        ClientWriteError::ChangeMembershipError(error) => ChangeFailure::Refused(error.to_string()),
        _ => ChangeFailure::LeadershipLost,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A newer build may change the text of a refusal. That must not turn "try again" into
    /// "refused".
    #[test]
    fn a_refusal_is_recognised_by_its_code() {
        let reworded = PeerRefusal { reason: "other words".to_owned(), fate: Fate::RetryHere };
        assert!(matches!(ChangeFailure::from_refusal(reworded), ChangeFailure::InProgress));
        let same_words = PeerRefusal::new(ChangeFailure::InProgress);
        assert!(matches!(ChangeFailure::from_refusal(same_words), ChangeFailure::Refused(_)));
    }
}
