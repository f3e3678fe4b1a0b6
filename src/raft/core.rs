//! Interface of the *core*, the running openraft instance, for the rest of the node. [`Core`]
//! appends commands to the log, confirms leadership for reads, reports the leader and changes the
//! membership.
//!
//! *Invariant*: `NotAppended` is returned only for a command that is in no log.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{MaybeDone, maybe_done};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::metrics::WaitError;
use openraft::raft::ReadPolicy;
use openraft::raft::linearizable_read::LinearizerOption;
use openraft::type_config::alias::{OneshotReceiverOf, SerdeInstantOf, WatchReceiverOf};
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

use quire_base::{MemberInfo, NodeId, Role, limits};
use quire_store::log::LogId;
use quire_store::pages::Store;

use super::codec::membership::MemberSet;
use super::contact::{answer_age_max, is_lapse};
use super::machine::Machine;
use super::types::{
    Command, CommandOutcome, Membership, Metrics, Peer, RaftOf, RaftWriteResult, ServerMetrics,
    TransferRequest, TypeConfig, leading_term, log_id,
};

const RECOVERY_WAIT: Duration = Duration::from_secs(5);

/// For a transfer of leadership, the leader prefers voters that answered within this time.
const NEXT_LEADER_ANSWER_AGE_MAX: Duration = Duration::from_secs(1);

pub(crate) type Raft = RaftOf<Machine>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteFailure {
    /// This node does not lead in the term given to `Core::write`, or its lease has run out. The
    /// command is in no log. `Core::read_index` also returns this error, when it cannot confirm
    /// that this node leads.
    #[error("not leader")]
    NotAppended,
    /// The command may be in a log. It may still be committed.
    #[error("leadership lost")]
    Unknown,
}

pub struct PendingWrite(MaybeDone<OneshotReceiverOf<TypeConfig, RaftWriteResult>>);

impl PendingWrite {
    /// Waits until the command is applied here. Returns its outcomes.
    pub async fn applied(mut self) -> Result<Vec<CommandOutcome>, WriteFailure> {
        (&mut self.0).await;
        match Pin::new(&mut self.0).take_output().and_then(Result::ok) {
            Some(Ok(response)) => Ok(response.data),
            Some(Err(ClientWriteError::ForwardToLeader(_))) => Err(WriteFailure::NotAppended),
            Some(Err(_)) | None => Err(WriteFailure::Unknown),
        }
    }

    /// True if openraft has refused the command already, because the lease has lapsed.
    async fn was_refused_for_lease(&mut self) -> bool {
        let _ = futures::poll!(tokio::task::unconstrained(&mut self.0));
        matches!(&self.0, MaybeDone::Done(Ok(Err(error))) if is_lapse(error))
    }
}

/// Last known state of the core.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoreView {
    pub term: u64,
    pub leader: Option<(NodeId, String)>,
    /// True when this node is the leader, elected by a quorum.
    pub leads: bool,
    pub members: Vec<MemberInfo>,
    /// Index of the last entry applied on this node.
    pub applied: Option<u64>,
    pub fatal: Option<String>,
}

/// True when this node leads. The saved vote alone would also be true for a restarted leader.
fn leads(server: &ServerMetrics) -> bool {
    let is_own_vote = server.vote.committed && server.vote.leader_id.voted_for == server.id;
    is_own_vote && server.state == ServerState::Leader
}

fn age_of(acked: &SerdeInstantOf<TypeConfig>) -> Duration {
    acked.into_inner().elapsed()
}

pub(crate) fn members_of(membership: &Membership) -> Vec<MemberInfo> {
    let voters: BTreeSet<NodeId> = membership.voter_ids().collect();
    let role = |id: &NodeId, peer: &Peer| if voters.contains(id) { Role::Voter } else { peer.role };
    let member = |(id, peer): (&NodeId, &Peer)| MemberInfo {
        id: *id,
        address: peer.address.clone(),
        role: role(id, peer),
    };
    membership.nodes().map(member).collect()
}

#[derive(Clone)]
pub struct Core {
    pub(super) id: NodeId,
    pub(super) raft: Raft,
    pub(super) metrics: WatchReceiverOf<TypeConfig, Metrics>,
    /// Metrics of the leader, the term and the membership. On a follower they also change with each
    /// request of the leader.
    pub(super) server: WatchReceiverOf<TypeConfig, ServerMetrics>,
    /// Allows one change of the membership at a time.
    pub(super) changes: Arc<tokio::sync::Mutex<()>>,
    /// Runs changes of the membership to their end, even if the caller stops waiting.
    pub(super) runtime: Handle,
    pub(super) started: Instant,
    blocks: Arc<Mutex<CampaignBlocks>>,
}

/// Reasons why this node must not campaign.
#[derive(Default)]
struct CampaignBlocks {
    /// Set while another node should lead, for example because a database is damaged here.
    is_ineligible: bool,
    /// Length that the applied part of the log must reach before this node may campaign. `None`
    /// after this node has caught up.
    entries_needed: Option<u64>,
    /// Set while the log may be older than what this node has acknowledged ([`super::trust`]).
    is_unverified: bool,
}

impl CampaignBlocks {
    fn any(&self) -> bool {
        self.is_ineligible || self.entries_needed.is_some() || self.is_unverified
    }
}

impl Core {
    /// Wraps `raft`. Must be called on the runtime that `raft` was built on.
    pub fn new(id: NodeId, raft: Raft) -> Core {
        Core {
            id,
            metrics: raft.metrics(),
            server: raft.server_metrics(),
            raft,
            changes: Arc::default(),
            runtime: Handle::current(),
            started: Instant::now(),
            blocks: Arc::default(),
        }
    }

    /// openraft's own handle, which answers the requests of peers.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Queues a command for the log if this node leads in `term`. Returns once the command is
    /// queued, so commands are appended in the order of the calls.
    ///
    /// openraft refuses appends while the lease has lapsed. A refused command would be lost,
    /// together with all transactions executed on top of it. So near the end of the lease, this
    /// call waits for openraft's decision, and repeats a refused command when a quorum has renewed
    /// the lease.
    pub async fn write(&self, command: Command, term: u64) -> Result<PendingWrite, WriteFailure> {
        if !self.lease_may_lapse() {
            return self.submit(command, term).await;
        }
        let repeating = async {
            loop {
                let mut written = self.submit(command.clone(), term).await?;
                // openraft handles requests in order, so it has decided when it answers this one.
                let _ = self.raft.with_raft_state(|_| ()).await;
                if !written.was_refused_for_lease().await || !self.wait_for_lease(term).await {
                    return Ok(written);
                }
            }
        };
        let repeated = Box::pin(timeout(limits::COMMIT_TIMEOUT, repeating)).await;
        repeated.unwrap_or(Err(WriteFailure::Unknown))
    }

    async fn submit(&self, command: Command, term: u64) -> Result<PendingWrite, WriteFailure> {
        let (responder, completed) = ProgressResponder::complete_only();
        match self.raft.write(command).with_leader(term).responder(responder).await {
            Ok(()) => Ok(PendingWrite(maybe_done(completed))),
            Err(_) => Err(WriteFailure::Unknown),
        }
    }

    /// Confirms with a new round of messages to a quorum that this node leads. Then waits until all
    /// earlier commits are applied here. Returns the index that it waited for.
    pub(crate) async fn read_index(&self) -> Result<u64, WriteFailure> {
        let round = LinearizerOption::from(ReadPolicy::ReadIndex)
            .with_wait_timeout(answer_age_max(self.raft.config()));
        let linearizer =
            self.raft.get_read_linearizer(round).await.map_err(|_| WriteFailure::NotAppended)?;
        let state =
            linearizer.await_ready(&self.raft).await.map_err(|_| WriteFailure::NotAppended)?;
        Ok(state.read_log_id().index())
    }

    /// Time since a quorum last confirmed this node as the leader of `term`. `None` if this node
    /// does not lead in `term`, or if no quorum has answered yet.
    pub fn quorum_age(&self, term: u64) -> Option<Duration> {
        let metrics = self.metrics.borrow_watched();
        let leads = leading_term(&metrics) == Some(term);
        metrics.last_quorum_acked.as_ref().filter(|_| leads).map(age_of)
    }

    /// Other voters that acknowledged a message of this leader within `age`. Empty if this node
    /// does not lead.
    pub(crate) fn voters_acked_within(&self, age: Duration) -> Vec<NodeId> {
        let metrics = self.metrics.borrow_watched();
        let Some(heartbeat) = &metrics.heartbeat else { return Vec::new() };
        let voters = metrics.membership_config.membership().voter_ids();
        voters
            .filter(|id| {
                let acked = heartbeat.get(id).and_then(Option::as_ref);
                *id != self.id && acked.is_some_and(|at| age_of(at) <= age)
            })
            .collect()
    }

    pub(crate) fn is_self(&self, id: NodeId) -> bool {
        id == self.id
    }

    /// Time since each other member last answered this leader; `None` for a member that never did.
    /// Empty if this node does not lead.
    pub fn answer_ages(&self) -> BTreeMap<NodeId, Option<Duration>> {
        let metrics = self.metrics.borrow_watched();
        let Some(heartbeat) = &metrics.heartbeat else { return BTreeMap::new() };
        let age = |acked: &Option<_>| acked.as_ref().map(age_of);
        heartbeat
            .iter()
            .filter(|(id, _)| **id != self.id)
            .map(|(id, acked)| (*id, age(acked)))
            .collect()
    }

    /// Waits until the leader, the term or the membership may have changed. `false` when the core
    /// has ended.
    pub async fn changed(&mut self) -> bool {
        self.server.changed().await.is_ok()
    }

    /// Term in which this node leads, if it does.
    pub fn leads_in(&self) -> Option<u64> {
        let server = self.server.borrow_watched();
        leads(&server).then_some(server.vote.leader_id.term)
    }

    /// Voters other than this node. `None` if this node does not lead in `term`, if this node is
    /// not a voter, or if a change of the voters is under way.
    pub(crate) fn other_voters(&self, term: u64) -> Option<Vec<NodeId>> {
        let server = self.server.borrow_watched();
        let [voters] = &server.membership_config.membership().get_joint_config()[..] else {
            return None;
        };
        let is_leader = leads(&server) && server.vote.leader_id.term == term;
        let others = || voters.iter().copied().filter(|id| *id != self.id).collect();
        (is_leader && voters.contains(&self.id)).then(others)
    }

    pub fn view(&self) -> CoreView {
        let server = self.server.borrow_watched().clone();
        self.view_of(&server)
    }

    /// Returns the view, and a wait until its leader, term or membership is outdated. The wait
    /// returns `false` when the core has ended.
    pub(crate) fn watch_view(&self) -> (CoreView, impl Future<Output = bool> + use<>) {
        let mut server = self.server.clone();
        let seen = server.borrow_and_update().clone();
        let leadership_state = |it: &ServerMetrics| {
            (it.vote, it.state, it.current_leader, *it.membership_config.log_id())
        };
        (self.view_of(&seen), async move {
            while server.changed().await.is_ok() {
                if leadership_state(&server.borrow_watched()) != leadership_state(&seen) {
                    return true;
                }
            }
            false
        })
    }

    fn view_of(&self, server: &ServerMetrics) -> CoreView {
        let (applied, fatal) = {
            let metrics = self.metrics.borrow_watched();
            let applied = metrics.last_applied.as_ref().map(|id| id.index);
            (applied, metrics.running_state.as_ref().err().map(ToString::to_string))
        };
        let membership = server.membership_config.membership();
        let members = members_of(membership);
        let leader = server.current_leader.and_then(|leader| {
            let found = members.iter().find(|member| member.id == leader);
            found.map(|member| (member.id, member.address.clone()))
        });
        CoreView {
            term: server.vote.leader_id.term,
            leads: leads(server),
            leader,
            members,
            applied,
            fatal,
        }
    }

    /// Newest membership in the log. Unlike [`Core::view`], it never lags behind the log. `None`
    /// when the core has ended.
    pub(crate) async fn newest_members(&self) -> Option<MemberSet> {
        let read = self.raft.with_raft_state(|state| {
            MemberSet::of(state.membership_state.effective().membership())
        });
        read.await.ok()
    }

    pub fn applied_index(&self) -> Option<u64> {
        self.metrics.borrow_watched().last_applied.as_ref().map(|id| id.index)
    }

    /// Index of the last entry that the leader has reported as committed.
    pub(crate) fn committed_index(&self) -> Option<u64> {
        self.metrics.borrow_watched().cluster_committed.as_ref().map(|id| id.index)
    }

    /// Index of the last log entry, and id of the last applied entry.
    pub fn progress(&self) -> (Option<u64>, Option<LogId>) {
        let metrics = self.metrics.borrow_watched();
        (metrics.last_log_index, metrics.last_applied.as_ref().map(log_id))
    }

    /// Waits until `index` is applied here. `false` if that takes longer than `limit`.
    pub async fn wait_applied(&self, index: u64, limit: Duration) -> bool {
        if self.applied_index() >= Some(index) {
            return true;
        }
        let wait = self.raft.wait(Some(limit));
        wait.applied_index_at_least(Some(index), "a read waits for its index").await.is_ok()
    }

    /// Waits until everything applied before the last stop is applied again. `Some(false)` after
    /// `RECOVERY_WAIT` without success, `None` when the core has ended.
    pub async fn recovered(&self) -> Option<bool> {
        match self.raft.wait_for_recovery(Some(RECOVERY_WAIT)).await {
            Ok(_) => Some(true),
            Err(WaitError::Timeout(..)) => Some(false),
            Err(WaitError::ShuttingDown) => None,
        }
    }

    /// Begins the log with these voters, including this node. Does nothing if there is a log
    /// already. Several nodes may call it, with the same members.
    pub(crate) async fn begin_cluster(
        &self,
        members: &BTreeMap<NodeId, String>,
    ) -> Result<(), String> {
        if self.raft.is_initialized().await.map_err(|error| error.to_string())? {
            return Ok(());
        }
        let peer = |(id, address): (&NodeId, &String)| (*id, Peer::spare(address));
        let members: BTreeMap<NodeId, Peer> = members.iter().map(peer).collect();
        self.raft.initialize(members).await.map_err(|error| error.to_string())
    }

    /// Tells openraft which entries the last durable checkpoint covers, so that it can purge them.
    /// openraft calls this a snapshot, but no data is copied.
    pub(crate) async fn report_checkpoint(&self) {
        let _ = self.raft.trigger().snapshot().await;
    }

    /// Allows the log to purge entries up to `index`.
    pub async fn purge(&self, index: u64) {
        let _ = self.raft.trigger().purge_log(index).await;
    }

    /// Other voters, the best next leader first. Voters that answered recently come before the
    /// others. Within each group, a voter with more of the log comes first. Empty if this node does
    /// not lead.
    pub fn successors(&self) -> Vec<NodeId> {
        let answer_ages = self.answer_ages();
        let answers = |id: &NodeId| {
            let answer_age = answer_ages.get(id).copied().flatten();
            answer_age.is_some_and(|answer_age| answer_age <= NEXT_LEADER_ANSWER_AGE_MAX)
        };
        let metrics = self.metrics.borrow_watched();
        let voters: BTreeSet<NodeId> = metrics.membership_config.membership().voter_ids().collect();
        let Some(replication) = &metrics.replication else { return Vec::new() };
        let mut others: Vec<_> = replication
            .iter()
            .filter(|(id, _)| **id != self.id && voters.contains(id))
            .map(|(id, matched)| (answers(id), matched.as_ref().map(log_id), *id))
            .collect();
        others.sort_by_key(|(answers, matched, _)| Reverse((*answers, *matched)));
        others.into_iter().map(|(_, _, id)| id).collect()
    }

    /// Allows or forbids campaigns of this node. The node votes in both cases.
    pub fn set_may_campaign(&self, candidate: bool) {
        self.update_blocks(|blocks| blocks.is_ineligible = !candidate);
    }

    /// Forbids campaigns until this node has applied the log up to index `entries - 1`. `None`
    /// lifts this ban.
    ///
    /// The ban is for a node that is new or has lost entries. While that node catches up, its log
    /// may end at an old membership. If the node is the only voter there, it could elect itself.
    pub(crate) fn set_entries_needed(&self, entries: Option<u64>) {
        self.update_blocks(|blocks| blocks.entries_needed = entries);
        let Some(entries) = entries else { return };
        let core = self.clone();
        // This task allows campaigns again once the entries are applied. It also ends when the core
        // stops, or the ban is replaced: otherwise each entry would keep waking it.
        self.runtime.spawn(async move {
            let mut metrics = core.metrics.clone();
            while core.applied_index() < Some(entries.saturating_sub(1)) {
                if metrics.changed().await.is_err()
                    || core.blocks.lock().entries_needed != Some(entries)
                {
                    return;
                }
            }
            core.update_blocks(|blocks| {
                blocks.entries_needed = blocks.entries_needed.filter(|now| *now != entries)
            });
        });
    }

    /// Forbids or allows campaigns of a node that may run on an older copy of its data directory.
    /// Refusing its requests for votes is not enough: in its own log it may be the only voter.
    pub(crate) fn set_unverified(&self, is_unverified: bool) {
        self.update_blocks(|blocks| blocks.is_unverified = is_unverified);
    }

    fn update_blocks(&self, change: impl FnOnce(&mut CampaignBlocks)) {
        let mut blocks = self.blocks.lock();
        change(&mut blocks);
        self.raft.runtime_config().elect(!blocks.any());
    }

    /// Ends this follower's lease for the leader of `term`, for the rest of that term.
    pub(crate) async fn end_lease(&self, term: u64) {
        let vote = self.server.borrow_watched().vote;
        let leader = vote.leader_id.voted_for;
        if vote.leader_id.term == term && leader != self.id {
            // A leadership transfer to another node has just this effect in openraft.
            let _ =
                self.raft.handle_transfer_leader(TransferRequest::new(vote, leader, None)).await;
        }
    }

    /// Asks for pre-votes now, unless this node may not campaign.
    pub(crate) async fn campaign(&self) {
        if !self.blocks.lock().any() {
            let _ = self.raft.trigger().elect(true).await;
        }
    }

    /// Applies the rest of the log to a repaired copy, and serves the copy again.
    pub async fn readmit(&self, store: Arc<Store>) -> io::Result<()> {
        let stopped = |error: openraft::errors::Fatal<TypeConfig>| io::Error::other(error);
        let machine = self.raft.with_state_machine(|machine| {
            let machine = machine.clone();
            Box::pin(async move { machine })
        });
        // The first step applies most entries to the copy while the state machine keeps running.
        // The last step applies the remaining entries while the state machine is paused.
        machine.await.map_err(stopped)?.catch_up_blocking(store.clone(), false).await?;
        let last_step = self.raft.with_state_machine(move |machine| {
            let machine = machine.clone();
            Box::pin(async move { machine.catch_up_blocking(store, true).await })
        });
        last_step.await.map_err(stopped)?
    }

    pub async fn transfer(&self, to: NodeId) {
        let _ = self.raft.trigger().transfer_leader(to).await;
    }

    pub async fn stop(&self) {
        let _ = self.raft.shutdown().await;
    }
}
