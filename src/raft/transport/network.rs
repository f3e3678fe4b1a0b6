//! openraft's network. Appends use pipelined connections ([`super::append`]). Votes and leadership
//! transfers use the shared request connection of each peer ([`super::calls`]). Each snapshot uses
//! its own connection ([`crate::raft::snapshot::transfer`]). Heartbeats and replication have
//! separate append connections, so a large batch cannot delay the heartbeats that renew the
//! leader's lease.
//!
//! This module never retries. It reports a peer that it cannot reach as `Unreachable`, and openraft
//! tries again after a pause.
//!
//! *Invariant*: after a restart, this node asks for no vote until any lease that it granted before
//! has expired ([`crate::raft::lease`]). The node also asks for no vote while it is recovering
//! ([`crate::raft::high_water`]). A leader without a quorum sends no append or snapshot during its
//! quiet period ([`crate::raft::quiet`]).

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{AppendError as Refused, ConflictHint, SnapshotResponse};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::append::{AppendClient, AppendError};
use super::calls::{CallClient, CallError};
use super::connection::{LocalIdentity, PeerAddress, connect};
use super::pause::Pauses;
use crate::raft::campaigns::Campaigns;
use crate::raft::codec::frames::Channel;
use crate::raft::codec::messages::{
    PeerQuestion, PeerRequest, decode_transfer_answer, decode_vote_answer,
};
use crate::raft::high_water::HighWaterMarks;
use crate::raft::lease::LeaseGuard;
use crate::raft::quiet::QuietPeriod;
use crate::raft::snapshot::{SnapshotHandle, transfer};
use crate::raft::types::{
    AppendRequest, AppendResult, Peer, RaftLogId, RaftVote, Snapshot, TransferAnswer,
    TransferRequest, TypeConfig, VoteAnswer, VoteRequest, log_vote,
};
use quire_base::{Executor, MemberInfo, NodeId, limits};
use quire_client::Dial;

type RpcError = RPCError<TypeConfig>;
type RpcFailure = StreamingError<TypeConfig>;
type Answers<'s> = BoxStream<'s, Result<AppendResult, RpcError>>;

/// Pauses between attempts to reach a peer, in milliseconds. All further attempts use the last
/// value.
const PAUSES_MS: [u64; 4] = [50, 100, 200, 400];

/// Connections of this node to its peers. Clones share everything.
#[derive(Clone)]
pub(crate) struct Network {
    shared: Arc<Shared>,
}

struct Shared {
    dialer: Arc<dyn Dial>,
    identity: Arc<LocalIdentity>,
    lease: Arc<LeaseGuard>,
    campaigns: Arc<Campaigns>,
    executor: Executor,
    /// Runtime of all connections to peers.
    runtime: Handle,
    peers: Mutex<BTreeMap<NodeId, PeerState>>,
    pauses: Arc<Pauses>,
    quiet: QuietPeriod,
    /// Highest commit index that this node has put into an append request.
    announced_commit: AtomicU64,
}

/// State of a peer that is kept when openraft replaces the peer's [`PeerClient`].
#[derive(Clone)]
struct PeerState {
    /// Address in the last known membership.
    listed: String,
    /// Address that is dialed. It differs from `listed` after the peer has reported a new address.
    address: PeerAddress,
    calls: CallClient,
    room_bytes: Arc<AtomicU64>,
    log_end: Arc<LogEnd>,
}

/// The last log entry that a peer reported in its vote response, until the peer stores or refuses
/// an entry.
///
/// After a conflict, a new leader resumes replication there. Otherwise openraft would bisect the
/// whole log, with a round trip and up to a megabyte for each step. openraft verifies this hint.
#[derive(Default)]
struct LogEnd(Mutex<Option<RaftLogId>>);

impl LogEnd {
    fn set(&self, last: Option<RaftLogId>) {
        *self.0.lock() = last;
    }

    fn add_hint(&self, mut answer: AppendResult) -> AppendResult {
        match &mut answer {
            Err(Refused::Conflict { hint, .. }) => {
                *hint = self.0.lock().take().map(|last| ConflictHint::new(vec![last]));
            }
            Ok(Some(_)) => self.set(None),
            _ => {}
        }
        answer
    }
}

impl Network {
    /// Creates the network of the node `identity`. Its connections run on the current runtime.
    pub(crate) fn new(
        dialer: Arc<dyn Dial>,
        identity: Arc<LocalIdentity>,
        lease: Arc<LeaseGuard>,
        executor: Executor,
    ) -> Network {
        let granted = Duration::from_millis(identity.lease_ms().into());
        let shared = Shared {
            dialer,
            campaigns: Arc::new(Campaigns::new(identity.node(), granted)),
            identity,
            lease,
            executor,
            runtime: Handle::current(),
            peers: Mutex::default(),
            pauses: Arc::default(),
            quiet: QuietPeriod::default(),
            announced_commit: AtomicU64::new(0),
        };
        Network { shared: Arc::new(shared) }
    }

    pub(crate) fn campaigns(&self) -> Arc<Campaigns> {
        self.shared.campaigns.clone()
    }

    pub(crate) fn quiet(&self) -> QuietPeriod {
        self.shared.quiet.clone()
    }

    /// Sends a request that is not part of Raft (a [`PeerQuestion`]) to the peer `target`.
    pub(crate) async fn call(
        &self,
        target: NodeId,
        address: &str,
        question: PeerQuestion,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let known = self.shared.peer_state(target, address);
        known.calls.ask(PeerRequest::of(question, body), limit).await
    }

    /// Sends a request to node `target` at exactly this address. If `target` is 0, any node may
    /// answer: a joining node knows no ids yet.
    pub(crate) async fn call_address(
        &self,
        target: NodeId,
        address: &str,
        question: PeerQuestion,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let calls = self.shared.new_call_client(target, address.to_owned().into());
        calls.ask(PeerRequest::of(question, body), limit).await
    }

    /// Sends a request to any node at `address`. The answer may take long: see
    /// [`CallClient::ask_with_pings`].
    pub(crate) async fn call_with_pings(
        &self,
        address: &str,
        question: PeerQuestion,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let calls = self.shared.new_call_client(0, address.to_owned().into());
        calls.ask_with_pings(PeerRequest::of(question, body), limit).await
    }

    /// Makes a client for requests to the member `target`. The client has its own connection, which
    /// runs on the caller's runtime. Returns `None` if `target` is not a known peer.
    pub(crate) fn new_call_client(&self, target: NodeId) -> Option<CallClient> {
        let Shared { dialer, identity, peers, .. } = &*self.shared;
        let address = peers.lock().get(&target)?.address.clone();
        Some(CallClient::new(dialer.clone(), identity.clone(), target, address))
    }

    /// Highest commit index that this node may have sent to a follower.
    pub(crate) fn announced_commit(&self) -> u64 {
        self.shared.announced_commit.load(Ordering::Acquire)
    }

    /// Records that a reader on a follower waits for the newest entries.
    pub(crate) fn record_reader(&self) {
        self.shared.pauses.record_reader();
    }

    /// True while this node may have forgotten a vote or an acknowledgement.
    pub(crate) fn is_recovering(&self) -> bool {
        self.high_water_marks().is_recovering()
    }

    /// Copies the addresses from the membership, and forgets removed members.
    pub(crate) fn set_members(&self, members: &[MemberInfo]) {
        self.shared.identity.set_members(members);
        self.shared.peers.lock().retain(|id, _| members.iter().any(|member| member.id == *id));
        for member in members.iter().filter(|member| member.id != self.shared.identity.node()) {
            self.shared.peer_state(member.id, &member.address);
        }
    }

    /// Id of this node's cluster; 0 until the node joins a cluster.
    pub(crate) fn cluster(&self) -> u64 {
        self.shared.identity.cluster()
    }

    pub(crate) fn high_water_marks(&self) -> &HighWaterMarks {
        self.shared.identity.high_water_marks()
    }

    pub(crate) fn dialer(&self) -> &Arc<dyn Dial> {
        &self.shared.dialer
    }

    pub(crate) fn identity(&self) -> &Arc<LocalIdentity> {
        &self.shared.identity
    }

    pub(crate) fn shortest_lease(&self) -> Option<Duration> {
        self.shared.identity.shortest_lease()
    }

    /// Stores the new `address` that the member `target` has reported. New connections use
    /// `address` as long as the membership still has the old address, `listed`.
    pub(crate) fn record_new_address(&self, target: NodeId, listed: &str, address: &str) {
        self.shared.peer_state(target, listed).address.set(address);
    }

    pub(crate) fn address_of(&self, target: NodeId) -> Option<String> {
        self.shared.peers.lock().get(&target).map(|known| known.address.get())
    }

    /// Returns the address at which `member` runs now. That is `listed`, unless the member has
    /// moved, and the leader has not yet stored that in the membership.
    pub(crate) fn present_address(&self, member: NodeId, listed: &str) -> String {
        if member == self.identity().node() {
            return self.identity().address().unwrap_or(listed).to_owned();
        }
        match self.shared.peers.lock().get(&member) {
            Some(known) if known.listed == listed => known.address.get(),
            _ => listed.to_owned(),
        }
    }

    /// Free disk space that `target` reported in its last acknowledgement. `None` if `target` has
    /// acknowledged nothing yet.
    pub(crate) fn room_bytes(&self, target: NodeId) -> Option<u64> {
        let room = self.shared.peers.lock().get(&target)?.room_bytes.load(Ordering::Relaxed);
        (room != u64::MAX).then_some(room)
    }
}

impl Shared {
    /// Holds each request back during a quiet period, and records its commit index. The delay is
    /// safe: it only shortens the lease that the request earns.
    fn hold_while_quiet(
        self: Arc<Self>,
        requests: impl Stream<Item = AppendRequest> + Unpin,
    ) -> impl Stream<Item = AppendRequest> {
        futures::stream::unfold((self, requests), async |(shared, mut requests)| {
            let request = requests.next().await?;
            shared.quiet.wait_for_end(&request.vote).await;

            let committed = request.leader_commit.as_ref().map_or(0, |id| id.index);
            shared.announced_commit.fetch_max(committed, Ordering::Release);
            Some((request, (shared, requests)))
        })
    }

    fn new_call_client(&self, target: NodeId, address: PeerAddress) -> CallClient {
        let _runtime = self.runtime.enter();
        CallClient::new(self.dialer.clone(), self.identity.clone(), target, address)
    }

    fn peer_state(&self, target: NodeId, listed: &str) -> PeerState {
        let mut peers = self.peers.lock();
        let known = peers.entry(target).or_insert_with(|| {
            let address = PeerAddress::from(listed.to_owned());
            PeerState {
                listed: listed.to_owned(),
                calls: self.new_call_client(target, address.clone()),
                address,
                room_bytes: Arc::new(AtomicU64::new(u64::MAX)),
                log_end: Arc::default(),
            }
        });
        if known.listed != listed {
            known.listed = listed.to_owned();
            known.address.set(listed);
        }
        known.clone()
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, peer: &Peer) -> PeerClient {
        let known = self.shared.peer_state(target, &peer.address);
        let append = AppendClient::new(
            self.shared.dialer.clone(),
            self.shared.identity.clone(),
            target,
            known.address.clone(),
            known.room_bytes.clone(),
            self.shared.pauses.clone(),
        );
        PeerClient { shared: self.shared.clone(), target, known, append }
    }
}

pub(crate) struct PeerClient {
    shared: Arc<Shared>,
    target: NodeId,
    known: PeerState,
    append: AppendClient,
}

fn unreachable(error: impl ToString) -> Unreachable<TypeConfig> {
    Unreachable::from_string(error)
}

fn append_error(error: AppendError) -> RpcError {
    unreachable(error).into()
}

impl PeerClient {
    /// Sends a request that belongs to an election. openraft's own time limit is too short for a
    /// distant or slow peer. openraft still accepts a late answer, if that campaign still runs.
    async fn ask(&self, request: PeerRequest, limit: Duration) -> Result<Bytes, RpcError> {
        let Shared { identity, lease, .. } = &*self.shared;
        identity.check_election(lease, &request).map_err(NetworkError::from_string)?;
        self.known.calls.ask(request, limit).await.map_err(|error| match error {
            CallError::Unreachable(_) => unreachable(error).into(),
            other => NetworkError::from_string(other).into(),
        })
    }

    async fn ask_for_vote(
        &self,
        request: PeerRequest,
        limit: Duration,
    ) -> Result<VoteAnswer, RpcError> {
        let answer = self.ask(request, limit).await?;
        Ok(decode_vote_answer(answer).map_err(NetworkError::from_string)?)
    }

    async fn announce_handover(
        &self,
        request: TransferRequest,
    ) -> Result<TransferAnswer, RpcError> {
        let answer = self.ask(PeerRequest::Transfer(request), limits::PEER_UNANSWERED_MAX).await?;
        Ok(decode_transfer_answer(answer).map_err(NetworkError::from_string)?)
    }

    fn check_may_campaign(&self) -> Result<(), RpcError> {
        if !self.shared.campaigns.may_begin() {
            return Err(NetworkError::from_string("another campaign runs").into());
        }
        Ok(())
    }

    async fn send_snapshot(
        &self,
        vote: RaftVote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcFailure> {
        let SnapshotHandle::Source(source) = snapshot.snapshot else {
            return Err(unreachable("the databases could not be read for the snapshot").into());
        };
        let Shared { dialer, identity, executor, .. } = &*self.shared;
        let address = self.known.address.get();
        let dial = connect(dialer, identity, self.target, &address, Channel::Snapshot);
        let mut connection = dial.await.map_err(unreachable)?;
        let from = identity.node();
        let sent =
            transfer::send(&mut connection, from, &vote, snapshot.meta, source, *executor).await;
        Ok(SnapshotResponse::new(sent.map_err(unreachable)?))
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotHandle;

    async fn append_entries(
        &mut self,
        request: AppendRequest,
        option: RPCOption,
    ) -> Result<AppendResult, RpcError> {
        let mut answers = self.stream_append(futures::stream::iter([request]), option).await?;
        answers.next().await.unwrap_or_else(|| Err(unreachable("no answer").into()))
    }

    /// Sends a stream of appends. Ignores the time limit in `_option`: that limit is meant for a
    /// heartbeat, and is too short for a sync on the peer's disk. [`super::append`] has its own
    /// timeout.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<Answers<'s>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let input = Box::pin(self.shared.clone().hold_while_quiet(input));
            let answers = self.append.session(input).await.map_err(append_error)?;
            let log_end = &self.known.log_end;
            Ok(answers.map_ok(|answer| log_end.add_hint(answer)).map_err(append_error).boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest,
        _option: RPCOption,
    ) -> Result<VoteAnswer, RpcError> {
        let campaigns = &self.shared.campaigns;
        let term = log_vote(&request.vote).term;
        campaigns.count_request(term);
        self.known.log_end.set(None);
        let answer = self.ask_for_vote(PeerRequest::Vote(request), campaigns.longest_wait()).await;
        campaigns.count_answer(term, answer.as_ref().is_ok_and(|answer| !answer.vote_granted));
        answer.inspect(|answer| self.known.log_end.set(answer.last_log_id))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest,
        _option: RPCOption,
    ) -> Result<VoteAnswer, RpcError> {
        self.check_may_campaign()?;
        let request = PeerRequest::PreVote(request);
        let answer = self.ask_for_vote(request, limits::PEER_UNANSWERED_MAX).await?;
        // Another candidate's request may have arrived meanwhile.
        self.check_may_campaign()?;
        Ok(answer)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferRequest,
        _option: RPCOption,
    ) -> Result<TransferAnswer, RpcError> {
        if *request.to_node_id() != self.target {
            return self.announce_handover(request).await;
        }
        let campaigns = &self.shared.campaigns;
        let leader = log_vote(request.from_leader());
        campaigns.record_handover(leader);
        campaigns.count_request(leader.term + 1);
        let answer = self.announce_handover(request).await;
        if !matches!(answer, Ok(Ok(()))) {
            campaigns.count_answer(leader.term + 1, true);
        }
        answer
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcFailure> {
        tokio::select! {
            biased;
            () = self.shared.quiet.wait_for_start(&vote) => {
                Err(unreachable("this leader has no quorum").into())
            }
            sent = self.send_snapshot(vote, snapshot) => sent,
            closed = cancel => Err(closed.into()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let last = PAUSES_MS[PAUSES_MS.len() - 1];
        let pauses = PAUSES_MS.into_iter().chain(std::iter::repeat(last));
        Some(Backoff::new(pauses.map(Duration::from_millis)))
    }
}
