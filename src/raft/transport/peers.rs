//! Answers the requests of other nodes. The listener recognizes a peer by its first eight bytes
//! ([`crate::raft::codec::frames::PREAMBLE`]) and passes the rest of the stream to [`serve`].
//!
//! Appends go to consensus as they arrive, without waiting for earlier ones. They are answered in
//! order, each when its entries are on disk. Other requests are answered in any order. This node
//! refuses votes, pre-votes and leadership transfers while a lease that it granted before its
//! restart may still be valid. While the node is recovering ([`crate::raft::high_water`]), it
//! refuses these three kinds of request too, and acknowledges no append. [`crate::raft::trust`] has
//! the rules for a node that may run on an older copy.
//!
//! *Invariant*: requests reach consensus only from connections that passed the handshake and sent
//! the cluster's id in it. No request for a vote reaches consensus while this node belongs to no
//! cluster. Each connection has a bounded number of running requests.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use openraft::EntryPayload;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::storage::RaftStateMachine;
use parking_lot::Mutex;

use super::connection::{
    LocalIdentity, PeerConnection, admit, lost_its_data, not_listed_yet, read_hello,
};
use crate::raft::campaigns::Campaigns;
use crate::raft::codec::frames::{
    Channel, Hello, HelloAnswer, HelloRejection, ListedRole, RejectionCause, kind,
};
use crate::raft::codec::messages::{
    PeerQuestion, PeerRefusal, PeerRequest, decode_append, decode_request, encode_answer,
    encode_appended, encode_transfer_answer, encode_vote_answer,
};
use crate::raft::contact::{answer_age_max, quorum_answer_age};
use crate::raft::high_water::HighWaterMark;
use crate::raft::lease::LeaseGuard;
use crate::raft::snapshot::transfer::{self, TransferError};
use crate::raft::snapshot::{ReadySnapshot, SnapshotHandle, SnapshotSink};
use crate::raft::types::{
    AppendAnswer, AppendRequest, Command, RaftOf, RaftVote, Snapshot, SnapshotMeta, TransferAnswer,
    TransferRequest, TypeConfig, VoteAnswer, VoteRequest, log_vote,
};
use quire_base::{Executor, NodeId, limits};
use quire_client::Stream;

/// Error: consensus has stopped on this node permanently. The text gives the reason.
#[derive(Clone, Debug, thiserror::Error)]
#[error("consensus has stopped: {0}")]
pub(crate) struct ConsensusStopped(pub String);

fn stopped(error: impl ToString) -> ConsensusStopped {
    ConsensusStopped(error.to_string())
}

type RaftReply<T> = BoxFuture<'static, Result<T, ConsensusStopped>>;

/// Consensus, as peers use it. Every [`RaftOf`] implements it.
pub(crate) trait PeerRaft: Send + Sync + 'static {
    /// Appends entries. The first poll of the future passes the request to consensus. So the caller
    /// keeps requests in order by polling each future once, in order. The answer comes when the
    /// entries are on disk.
    fn append(&self, request: AppendRequest) -> RaftReply<AppendAnswer>;

    fn vote(&self, request: VoteRequest) -> RaftReply<VoteAnswer>;

    /// Returns the answer that [`PeerRaft::vote`] would give, without casting the vote.
    fn pre_vote(&self, request: VoteRequest) -> RaftReply<VoteAnswer>;

    /// Handles the leader's request to transfer leadership. If this node is the target, it starts
    /// an election. Otherwise it gets ready to vote for the target.
    fn transfer(&self, request: TransferRequest) -> RaftReply<TransferAnswer>;

    /// Installs a received snapshot and returns this node's vote.
    fn install(&self, vote: RaftVote, snapshot: Snapshot) -> RaftReply<RaftVote>;
}

impl<M> PeerRaft for RaftOf<M>
where
    M: RaftStateMachine<TypeConfig, SnapshotData = SnapshotHandle>,
{
    fn append(&self, request: AppendRequest) -> RaftReply<AppendAnswer> {
        let raft = self.clone();
        Box::pin(async move { raft.append_entries(request).await.map(Into::into).map_err(stopped) })
    }

    fn vote(&self, mut request: VoteRequest) -> RaftReply<VoteAnswer> {
        // The frame implies only the term of the leader that hands over. A term has one leader. So
        // this node has the same term only if it follows that leader.
        if let Some(from) = &mut request.leadership_transfer_from {
            let metrics = self.server_metrics();
            from.leader_id.voted_for = metrics.borrow_watched().vote.leader_id.voted_for;
        }
        let raft = self.clone();
        Box::pin(async move { raft.vote(request).await.map_err(stopped) })
    }

    fn pre_vote(&self, request: VoteRequest) -> RaftReply<VoteAnswer> {
        let raft = self.clone();
        Box::pin(async move {
            let mut answer = raft.pre_vote(request).await.map_err(stopped)?;
            // An openraft leader grants pre-votes whenever its lease has lapsed, even briefly.
            // Refuse them while a quorum still answers.
            let answer_age = quorum_answer_age(&raft.metrics().borrow_watched());
            let has_quorum =
                answer_age.is_some_and(|answer_age| answer_age < answer_age_max(raft.config()));
            answer.vote_granted &= !has_quorum;
            Ok(answer)
        })
    }

    fn transfer(&self, request: TransferRequest) -> RaftReply<TransferAnswer> {
        let raft = self.clone();
        Box::pin(async move { raft.handle_transfer_leader(request).await.map_err(stopped) })
    }

    fn install(&self, vote: RaftVote, snapshot: Snapshot) -> RaftReply<RaftVote> {
        let raft = self.clone();
        Box::pin(async move {
            let installed = raft.install_full_snapshot(vote, snapshot).await;
            installed.map(|answer| answer.vote).map_err(stopped)
        })
    }
}

/// Functions of higher layers that this node needs to answer its peers.
pub(crate) trait PeerHooks: Send + Sync + 'static {
    /// Answers a call of node `from`; see [`super::network::Network::call`].
    fn call(
        &self,
        from: NodeId,
        kind: u8,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, PeerRefusal>>;

    /// Opens a sink for a snapshot that node `from` is about to send. May block.
    fn open_sink(&self, from: NodeId) -> io::Result<Box<dyn SnapshotSink>>;

    /// Returns why this node may not take over leadership, such as a damaged database.
    fn why_unfit(&self) -> Option<&'static str> {
        None
    }

    /// True when this build can apply `command`. An unknown command must not enter the log. The
    /// node would exit when it tries to apply the command, and again after each restart. Must be
    /// cheap.
    fn supports_command(&self, command: &Command) -> bool {
        let _ = command;
        true
    }

    /// Reports that an append of the leader `from` was accepted. Must be cheap.
    fn heard_leader(&self, from: NodeId) {
        let _ = from;
    }

    /// Reports that a connection for appends has ended. Must be cheap.
    fn lost_leader(&self) {}

    /// True when this node's log has a vote or an entry. Purged entries count too. Must be cheap.
    fn has_history(&self) -> bool {
        true
    }

    /// True while this node takes part in founding a cluster.
    fn is_founding(&self) -> bool {
        false
    }

    /// Durably stores `cluster` as the id of this node's cluster. Called when this node belongs to
    /// no cluster yet, and a member of `cluster` connects to send data. After an error the node
    /// still belongs to no cluster. May block.
    fn join_cluster(&self, cluster: u64) -> io::Result<()>;

    /// True when the disk has enough space for more log entries. Must be cheap.
    fn has_room(&self) -> bool {
        true
    }

    /// Free space of this node's disk. Each acknowledgement reports this number to the leader. Must
    /// be cheap.
    fn room_bytes(&self) -> u64;

    /// Size of the appends that may wait in memory for the log. Must be cheap.
    fn append_bytes_max(&self) -> usize {
        limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX
    }
}

pub(crate) struct PeerHandler {
    pub raft: Arc<dyn PeerRaft>,
    pub identity: Arc<LocalIdentity>,
    pub lease: Arc<LeaseGuard>,
    pub campaigns: Arc<Campaigns>,
    pub hooks: Arc<dyn PeerHooks>,
    pub executor: Executor,
    /// Reason of the last refusal, so that a repeated reason is logged once.
    pub refused: Mutex<String>,
}

/// Serves one connection until the peer closes it (`Ok`) or an error occurs. `screen` may refuse
/// the peer's hello. Calls `admitted` after the handshake, with the channel (the purpose of the
/// connection). Returns the stream if the peer is going to use a client's protocol.
pub(crate) async fn serve(
    stream: impl Stream,
    handler: Arc<PeerHandler>,
    screen: impl FnOnce(&Hello) -> Result<(), String>,
    admitted: impl FnOnce(Channel),
) -> Result<Option<Box<dyn Stream>>, TransferError> {
    let mut connection = PeerConnection::new(Box::new(stream));
    let handshake = admit_peer(&mut connection, &handler, screen);
    let limited = tokio::time::timeout(limits::HANDSHAKE_TIMEOUT, handshake).await;
    let peer = limited.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
    let Some((hello, channel)) = peer else { return Ok(None) };
    let from = hello.from;
    admitted(channel);
    match channel {
        Channel::Append => {
            let served = serve_appends(connection, &handler, from).await;
            handler.hooks.lost_leader();
            served?;
        }
        Channel::Requests => serve_requests(connection, &handler, &hello).await?,
        Channel::Snapshot => serve_snapshots(connection, &handler, from).await?,
        Channel::Client | Channel::Application => return Ok(Some(connection.into_stream()?)),
    }
    Ok(None)
}

/// Reads the peer's first frame, the [`Hello`], and admits or refuses the peer. Returns `None` if
/// the peer was refused.
async fn admit_peer(
    connection: &mut PeerConnection,
    handler: &PeerHandler,
    screen: impl FnOnce(&Hello) -> Result<(), String>,
) -> io::Result<Option<(Hello, Channel)>> {
    let hello = read_hello(connection).await?;
    let identity = &handler.identity;
    let entered = match screen(&hello) {
        Ok(()) => admit_and_join(handler, &hello).await,
        Err(reason) => Err(reason.into()),
    };
    match entered {
        Ok(channel) => {
            // Only members may know the cluster's id. So the answer contains the id only if the
            // peer has sent the id itself.
            let cluster = if hello.cluster == 0 { 0 } else { identity.cluster() };
            let node = identity.node();
            let mark = identity.high_water_marks().of(hello.from);
            let lease_ms = identity.lease_ms();
            let is_leader = matches!(channel, Channel::Append | Channel::Snapshot);
            let claim = identity.history().filter(|_| is_leader).map(|history| history.claim());
            let claim = claim.unwrap_or_default().into();
            let admitted = HelloAnswer::Admitted { cluster, node, mark, lease_ms, claim };
            connection.send(admitted.encode()).await?;
            match channel {
                Channel::Requests => connection.admit_up_to(limits::PEER_REQUEST_BYTES_MAX),
                _ => connection.admit(),
            }
            Ok(Some((hello, channel)))
        }
        Err(rejection) => {
            if rejection.cause != RejectionCause::NotListedYet {
                handler.log_refusal(hello.from, &rejection.reason);
            }
            connection.send(HelloAnswer::Refused(rejection).encode()).await?;
            Ok(None)
        }
    }
}

impl PeerHandler {
    fn check_term(&self, from: NodeId, vote: &RaftVote) -> io::Result<()> {
        self.identity.high_water_marks().check_term(log_vote(vote).term).map_err(|error| {
            self.log_refusal(from, &error.to_string());
            io::Error::other(error)
        })
    }

    /// Checks that this node may follow the leader with this vote.
    fn check_leader(&self, from: NodeId, vote: &RaftVote) -> io::Result<()> {
        self.check_term(from, vote)?;
        self.identity
            .high_water_marks()
            .trust()
            .check_leader(log_vote(vote).term)
            .map_err(io::Error::other)
    }

    /// Checks that this node can take the entries of `request`. A node with a full disk still takes
    /// entries without a command, such as a new leader's first entry. Otherwise no node could lead
    /// while most disks are full.
    fn check_entries(&self, from: NodeId, request: &AppendRequest) -> io::Result<()> {
        let commands = || {
            request.entries.iter().filter_map(|entry| match &entry.payload {
                EntryPayload::Normal(command) => Some(command),
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            })
        };
        if !self.hooks.has_room() && commands().next().is_some() {
            // This error closes only this connection. Heartbeats still arrive, because they use a
            // separate connection.
            return Err(io::ErrorKind::StorageFull.into());
        }
        if commands().all(|command| self.hooks.supports_command(command)) {
            return Ok(());
        }
        let reason =
            "the leader sends a command that this build does not know: start a newer quire here";
        self.log_refusal(from, reason);
        Err(io::Error::other(reason))
    }

    fn log_refusal(&self, from: NodeId, reason: &str) {
        // A node connects to itself if its `join` or `cluster` setting has its own address in
        // another spelling. That refusal needs no warning.
        if from == self.identity.node() {
            return tracing::debug!(from, reason, "refused a connection from another node");
        }
        let mut last = self.refused.lock();
        if *last != reason {
            tracing::warn!(from, reason, "refused a connection from another node");
            reason.clone_into(&mut last);
        }
    }
}

async fn admit_and_join(handler: &PeerHandler, hello: &Hello) -> Result<Channel, HelloRejection> {
    let channel = admit(&handler.identity, hello)?;
    // A new member stores the cluster's id and gets log entries before it becomes a voter. So if
    // the peer lists this node as a voter, but the id or the log is missing, this node has lost its
    // data. The exception is a node that is still founding the cluster.
    let is_empty = handler.identity.cluster() == 0 || !handler.hooks.has_history();
    if hello.listed_role == ListedRole::Votes && is_empty {
        if handler.hooks.is_founding() {
            return Err(not_listed_yet());
        }
        return Err(lost_its_data(handler.identity.node()).into());
    }
    if channel != Channel::Requests && handler.identity.cluster() == 0 {
        let (hooks, cluster) = (handler.hooks.clone(), hello.cluster);
        let joined = handler.executor.blocking(move || hooks.join_cluster(cluster)).await;
        match joined {
            Some(Ok(())) if handler.identity.join(cluster) => {}
            Some(Err(error)) => {
                return Err(format!("this node cannot join a cluster now: {error}").into());
            }
            _ => return Err("this node cannot join a cluster now".to_owned().into()),
        }
    }
    Ok(channel)
}

enum AppendSlot {
    Done(AppendAnswer),
    Running(RaftReply<AppendAnswer>),
}

/// Running appends, oldest first: sequence number, size of the frame, state.
#[derive(Default)]
struct Appends {
    slots: VecDeque<(u64, usize, AppendSlot)>,
    bytes: usize,
}

impl Appends {
    /// True if another request may be read. The running appends must fit into `free_bytes`, the
    /// free disk space. So on a full disk only one append runs at a time. Without this rule, the
    /// node would accept many entries before its log notices that they do not fit.
    fn has_room(&self, free_bytes: u64, bytes_max: usize) -> bool {
        self.slots.len() < limits::PEER_APPENDS_IN_FLIGHT_MAX
            && self.bytes as u64 <= free_bytes
            && self.bytes < bytes_max
    }

    /// Hands a request to consensus immediately.
    async fn push(
        &mut self,
        sequence: u64,
        bytes: usize,
        mut append: RaftReply<AppendAnswer>,
    ) -> io::Result<()> {
        let slot = match futures::poll!(append.as_mut()) {
            Poll::Ready(answer) => AppendSlot::Done(answer.map_err(io::Error::other)?),
            Poll::Pending => AppendSlot::Running(append),
        };
        self.bytes += bytes;
        self.slots.push_back((sequence, bytes, slot));
        Ok(())
    }

    /// Returns the answer to the oldest append. Stays pending if no append is running. Dropping the
    /// future loses no answer.
    async fn next(&mut self) -> io::Result<(u64, AppendAnswer)> {
        let Some((sequence, bytes, slot)) = self.slots.front_mut() else {
            return std::future::pending().await;
        };
        let answer = match slot {
            AppendSlot::Done(answer) => answer.clone(),
            AppendSlot::Running(append) => append.await.map_err(io::Error::other)?,
        };
        let answer = (*sequence, answer);
        self.bytes -= *bytes;
        self.slots.pop_front();
        Ok(answer)
    }
}

async fn serve_appends(
    mut connection: PeerConnection,
    handler: &PeerHandler,
    from: NodeId,
) -> io::Result<()> {
    let (mut appends, bytes_max) = (Appends::default(), handler.hooks.append_bytes_max());
    loop {
        let room = appends.has_room(handler.hooks.room_bytes(), bytes_max);
        // Writing to the socket has the lowest priority. So finished answers collect in the writer,
        // and one system call sends several of them.
        tokio::select! {
            biased;
            answer = appends.next() => {
                let (sequence, answer) = answer?;
                handler.identity.check_not_recovering().map_err(io::Error::other)?;
                if !matches!(answer, AppendAnswer::HigherVote(_)) {
                    handler.hooks.heard_leader(from);
                }
                let room_bytes = handler.hooks.room_bytes();
                connection.writer.push(encode_appended(sequence, room_bytes, &answer));
            }
            frame = connection.reader.next(), if room => match frame? {
                Some((kind::APPEND, body)) => {
                    let bytes = body.len();
                    let (sequence, request) = decode_append(body)?;
                    handler.check_leader(from, &request.vote)?;
                    handler.check_entries(from, &request)?;
                    handler.campaigns.record_leader(log_vote(&request.vote).term);
                    appends.push(sequence, bytes, handler.raft.append(request)).await?;
                }
                Some(_) => return Err(io::ErrorKind::InvalidData.into()),
                None => return Ok(()),
            },
            written = connection.writer.write_some() => written?,
        }
    }
}

/// True for the requests that a node needs before it belongs to a cluster.
fn is_open_to_all(request: &PeerRequest) -> bool {
    let open = [PeerQuestion::Join, PeerQuestion::Found, PeerQuestion::Ping];
    matches!(request, PeerRequest::Call { kind, .. } if open.iter().any(|it| *it as u8 == *kind))
}

async fn serve_requests(
    mut connection: PeerConnection,
    handler: &Arc<PeerHandler>,
    hello: &Hello,
) -> io::Result<()> {
    let (from, names_cluster) = (hello.from, hello.cluster != 0);
    let mut in_flight = FuturesUnordered::new();
    loop {
        let room = in_flight.len() < limits::PEER_REQUESTS_IN_FLIGHT_MAX
            && connection.writer.queued_bytes() < limits::PEER_QUEUE_BYTES_MAX;
        tokio::select! {
            biased;
            Some((id, answer)) = in_flight.next() => {
                connection.writer.push(encode_answer(id, &answer));
            }
            frame = connection.reader.next(), if room => match frame? {
                Some((kind::REQUEST, body)) => {
                    let (id, request) = decode_request(body)?;
                    if !names_cluster && !is_open_to_all(&request) {
                        // The error closes the connection. If the peer has joined since it
                        // connected, it connects again and sends the cluster's id.
                        return Err(io::Error::other("only members may send this request"));
                    }
                    let handler = handler.clone();
                    in_flight.push(async move { (id, answer(&handler, from, request).await) });
                }
                Some(_) => return Err(io::ErrorKind::InvalidData.into()),
                None => return Ok(()),
            },
            written = connection.writer.write_some() => written?,
        }
    }
}

/// Serves one connection while this node repairs its log and has no consensus yet. Answers only
/// requests for log entries, which come from other members that repair their logs. The caller has
/// already read the first eight bytes (the preamble) from `stream`.
pub(crate) async fn serve_entries_only(
    stream: Box<dyn Stream>,
    identity: &LocalIdentity,
    read: impl Fn(Bytes) -> BoxFuture<'static, Result<Bytes, PeerRefusal>>,
) -> io::Result<()> {
    let mut connection = PeerConnection::new(stream);
    let hello = read_hello(&mut connection).await?;
    if hello.cluster != identity.cluster() || hello.channel() != Some(Channel::Requests) {
        let reason =
            "this node repairs its log and only lends log entries: try again later".to_owned();
        return connection.send(HelloAnswer::Refused(reason.into()).encode()).await;
    }
    let (cluster, node) = (identity.cluster(), identity.node());
    let mark = HighWaterMark::default();
    let admitted = HelloAnswer::Admitted {
        cluster,
        node,
        mark,
        lease_ms: identity.lease_ms(),
        claim: Bytes::new(),
    };
    connection.send(admitted.encode()).await?;
    connection.admit_up_to(limits::PEER_REQUEST_BYTES_MAX);
    while let Some((kind::REQUEST, body)) = connection.reader.next().await? {
        let (id, request) = decode_request(body)?;
        let answer = match request {
            PeerRequest::Call { kind, body } if kind == PeerQuestion::Entries as u8 => {
                read(body).await
            }
            _ => Err(PeerRefusal::new("this node repairs its log: try again later")),
        };
        connection.send(encode_answer(id, &answer)).await?;
    }
    Ok(())
}

async fn answer(
    handler: &PeerHandler,
    from: NodeId,
    request: PeerRequest,
) -> Result<Bytes, PeerRefusal> {
    if let PeerRequest::Call { kind, body } = request {
        let answer = handler.hooks.call(from, kind, body).await?;
        if answer.len() + 64 > limits::PEER_FRAME_BYTES_MAX {
            return Err(PeerRefusal::new("the answer is too large"));
        }
        return Ok(answer);
    }

    // The rest belongs to an election. A node stays out of it unless it knows all its earlier votes
    // and leases.
    if handler.identity.cluster() == 0 {
        return Err(PeerRefusal::new("this node belongs to no cluster yet"));
    }
    if !handler.hooks.has_history() {
        return Err(PeerRefusal::new("this node has no log yet"));
    }
    handler.identity.check_election(&handler.lease, &request).map_err(PeerRefusal::new)?;
    let vote = match &request {
        PeerRequest::Vote(asked) | PeerRequest::PreVote(asked) => Some(&asked.vote),
        PeerRequest::Transfer(asked) => Some(asked.from_leader()),
        PeerRequest::Call { .. } => None,
    };
    vote.map_or(Ok(()), |vote| handler.check_term(from, vote)).map_err(PeerRefusal::new)?;
    let answer = match request {
        PeerRequest::Vote(vote) => handler.raft.vote(vote).await.map(|a| encode_vote_answer(&a)),
        PeerRequest::PreVote(vote) => handler.raft.pre_vote(vote).await.map(|mut answer| {
            answer.vote_granted = answer.vote_granted && handler.campaigns.grant_pre_vote(from);
            encode_vote_answer(&answer)
        }),
        PeerRequest::Transfer(transfer) => {
            if *transfer.to_node_id() == handler.identity.node()
                && let Some(why) = handler.hooks.why_unfit()
            {
                return Err(PeerRefusal::new(why));
            }
            handler.campaigns.record_handover(log_vote(transfer.from_leader()));
            handler.raft.transfer(transfer).await.map(|a| encode_transfer_answer(&a))
        }
        PeerRequest::Call { .. } => unreachable!("answered above"),
    };
    answer.map_err(PeerRefusal::new)
}

async fn serve_snapshots(
    mut connection: PeerConnection,
    handler: &PeerHandler,
    from: NodeId,
) -> Result<(), TransferError> {
    loop {
        let hooks = handler.hooks.clone();
        let open = move || hooks.open_sink(from);
        let install = |vote, meta, ready| install(handler, from, vote, meta, ready);
        let received =
            transfer::receive(&mut connection, from, handler.executor, open, install).await?;
        if !received {
            return Ok(());
        }
    }
}

async fn install(
    handler: &PeerHandler,
    from: NodeId,
    vote: RaftVote,
    meta: SnapshotMeta,
    ready: ReadySnapshot,
) -> io::Result<RaftVote> {
    handler.check_leader(from, &vote)?;
    let snapshot = Snapshot { meta, snapshot: SnapshotHandle::Ready(ready) };
    handler.raft.install(vote, snapshot).await.map_err(io::Error::other)
}
