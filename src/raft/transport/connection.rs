//! Connections between nodes: opens them, reads frames and writes queued frames.
//!
//! Reading and writing can be cancelled at any await and continued later. The partial state is in
//! [`PeerConnection`], not in a future. So one task can wait for a frame, for room to write and
//! for new data at the same time.
//!
//! *Invariant*: frames leave in the order in which they were queued. Every returned body matches
//! its checksum.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rustix::net::sockopt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;

use super::clusters::{Fingerprint, OtherClusters};
pub(crate) use super::dialing::CONNECT_MAX;
use super::dialing::{AbandonedDials, first_to_end};
use super::names::{HostNames, NameFailure};
use crate::raft::codec::frames::{
    Channel, FrameQueue, HEADER_BYTES, HELLO_BYTES_MAX, Header, Hello, HelloAnswer, HelloRejection,
    ListedRole, PREAMBLE, PeerFrame, RejectionCause, VERSION, kind,
};
use crate::raft::codec::messages::PeerRequest;
use crate::raft::config::RaftTimeouts;
use crate::raft::divergence::TermHistory;
use crate::raft::high_water::{HighWaterMarks, RecoveringError};
use crate::raft::lease::LeaseGuard;
use crate::raft::trust::{Certainty, UnverifiedCopy};
use quire_base::{MemberInfo, NodeId, address, limits};
use quire_client::{Dial, PlainDial, Stream};

/// Connects as a client does, and sets TCP connections up with [`prepare_tcp`].
pub struct NodeDial;

impl Dial for NodeDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let stream = PlainDial.dial(address).await?;
            if let Some(tcp) = (&*stream as &dyn Any).downcast_ref::<TcpStream>() {
                prepare_tcp(tcp)?;
            }
            Ok(stream)
        })
    }
}

/// Sets up a TCP connection of a node. Small writes leave at once. The connection ends when the
/// other machine vanishes.
pub fn prepare_tcp(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let timeout_ms = u32::try_from(limits::TCP_UNACKED_MAX.as_millis()).unwrap_or(u32::MAX);
    sockopt::set_tcp_user_timeout(stream, timeout_ms)?;
    sockopt::set_tcp_keepidle(stream, limits::TCP_PROBE_AFTER)?;
    sockopt::set_tcp_keepintvl(stream, limits::TCP_PROBE_AFTER / 3)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(())
}

/// Address of a peer, shared by everything on this node that connects to the peer. A new address
/// applies to the next connection.
#[derive(Clone)]
pub struct PeerAddress(Arc<Mutex<String>>);

impl PeerAddress {
    pub fn get(&self) -> String {
        self.0.lock().clone()
    }

    pub fn set(&self, address: &str) {
        address.clone_into(&mut self.0.lock());
    }
}

impl From<String> for PeerAddress {
    fn from(address: String) -> PeerAddress {
        PeerAddress(Arc::new(Mutex::new(address)))
    }
}

/// Identity of this node, and its knowledge of the members. The cluster id is set once, when the
/// node joins a cluster.
#[derive(Default)]
pub struct LocalIdentity {
    node: u64,
    /// Address with which the node has started. The membership may still list an earlier one.
    address: OnceLock<String>,
    cluster: AtomicU64,
    members: Mutex<KnownMembers>,
    high_water_marks: HighWaterMarks,
    history: OnceLock<Arc<TermHistory>>,
    other_clusters: OtherClusters,
    /// Lease that this node grants a leader, in milliseconds.
    lease_ms: AtomicU32,
    /// Not set if the node's dialer resolves names itself.
    names: OnceLock<HostNames>,
    abandoned_dials: AbandonedDials,
}

#[derive(Default)]
struct KnownMembers {
    listed_roles: BTreeMap<NodeId, ListedRole>,
    /// Last refusal by each member, so that a repeated reason is logged once.
    refusals: BTreeMap<NodeId, String>,
    /// Members that have refused the last connection, also for a reason that is not logged.
    refusing: BTreeSet<NodeId>,
    /// Lease that each member grants a leader, in milliseconds; 0 for a member that reports none.
    leases: BTreeMap<NodeId, u32>,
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
    pub(super) fn check_not_recovering(&self) -> Result<(), RecoveringError> {
        self.high_water_marks.check(self.node)
    }

    /// Fails unless this node knows enough of its earlier votes and leases to send or answer this
    /// request of an election.
    pub(super) fn check_election(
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

    fn listed_role_of(&self, node: NodeId) -> ListedRole {
        self.members.lock().listed_roles.get(&node).copied().unwrap_or(ListedRole::Unknown)
    }

    /// True if the member has refused the last connection from this node.
    pub(crate) fn is_refused_by(&self, node: NodeId) -> bool {
        self.members.lock().refusing.contains(&node)
    }

    /// Records a member's answer to a [`Hello`], the first frame of a connection. Logs a refusal if
    /// its reason is new. A refusal with the temporary cause `NotListedYet` is never logged.
    fn record_answer(&self, node: NodeId, address: &str, refusal: Option<&HelloRejection>) {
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

/// Buffer space for one read from the stream. The rest of a partly received body does not use this
/// buffer: it is read directly into the body's own allocation.
const READ_BYTES: usize = 64 << 10;

const WRITE_SLICES: usize = 64;

pub struct FrameReader {
    stream: ReadHalf<Box<dyn Stream>>,
    buffer: BytesMut,
    partial: Option<(Header, BytesMut)>,
    body_bytes_max: usize,
}

impl FrameReader {
    /// Returns the next frame's kind and body; `None` if the peer closed the stream between two
    /// frames. Can be cancelled at any await.
    pub async fn next(&mut self) -> io::Result<Option<(u8, Bytes)>> {
        loop {
            if let Some(frame) = self.take()? {
                return Ok(Some(frame));
            }
            let read = match &mut self.partial {
                Some((header, body)) => {
                    let missing = header.body_bytes - body.len();
                    let mut rest = body.limit(missing);
                    self.stream.read_buf(&mut rest).await?
                }
                None => {
                    self.buffer.reserve(READ_BYTES);
                    self.stream.read_buf(&mut self.buffer).await?
                }
            };
            if read == 0 {
                if self.partial.is_none() && self.buffer.is_empty() {
                    return Ok(None);
                }
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Returns a frame if it was read completely. Each body has its own allocation, because a log
    /// entry that stays in memory points into its body. With a shared buffer, the entry would keep
    /// other frames in memory too.
    fn take(&mut self) -> io::Result<Option<(u8, Bytes)>> {
        if self.partial.is_none() {
            let Some(header) = self.buffer.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
            let header = Header::parse(header, self.body_bytes_max)?;
            self.buffer.advance(HEADER_BYTES);
            let mut body = BytesMut::with_capacity(header.body_bytes);
            let here = header.body_bytes.min(self.buffer.len());
            body.put_slice(&self.buffer[..here]);
            self.buffer.advance(here);
            self.partial = Some((header, body));
        }
        match self.partial.take_if(|(header, body)| body.len() == header.body_bytes) {
            Some((header, body)) => {
                header.check(&body)?;
                Ok(Some((header.kind, body.freeze())))
            }
            None => Ok(None),
        }
    }
}

pub struct FrameWriter {
    stream: WriteHalf<Box<dyn Stream>>,
    queue: FrameQueue,
    unflushed: bool,
}

impl FrameWriter {
    pub fn push(&mut self, frame: PeerFrame) {
        self.queue.push(frame);
        self.unflushed = true;
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.queue.remaining()
    }

    /// True when [`FrameWriter::write_some`] has anything to do.
    pub fn pending(&self) -> bool {
        self.unflushed
    }

    /// Writes queued frames with one system call, or flushes after the last one. Never returns if
    /// nothing is pending. Can be cancelled at any await.
    pub async fn write_some(&mut self) -> io::Result<()> {
        if self.queue.has_remaining() {
            let written = {
                let mut slices = [io::IoSlice::new(&[]); WRITE_SLICES];
                let filled = self.queue.chunks_vectored(&mut slices);
                self.stream.write_vectored(&slices[..filled]).await?
            };
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.queue.advance(written);
            Ok(())
        } else if self.unflushed {
            self.stream.flush().await?;
            self.unflushed = false;
            Ok(())
        } else {
            std::future::pending().await
        }
    }

    pub async fn write_all(&mut self) -> io::Result<()> {
        while self.pending() {
            self.write_some().await?;
        }
        Ok(())
    }
}

pub struct PeerConnection {
    pub reader: FrameReader,
    pub writer: FrameWriter,
}

impl PeerConnection {
    /// Wraps `stream`, on which [`PREAMBLE`] has already been sent or read. Accepts only bodies of
    /// up to [`HELLO_BYTES_MAX`] until [`PeerConnection::admit`] is called.
    pub fn new(stream: Box<dyn Stream>) -> PeerConnection {
        let (read, write) = tokio::io::split(stream);
        let reader = FrameReader {
            stream: read,
            buffer: BytesMut::new(),
            partial: None,
            body_bytes_max: HELLO_BYTES_MAX,
        };
        let writer = FrameWriter { stream: write, queue: FrameQueue::default(), unflushed: false };
        PeerConnection { reader, writer }
    }

    /// Accepts frames of full size from now on. Called after the hello has identified the peer.
    pub fn admit(&mut self) {
        self.admit_up_to(limits::PEER_FRAME_BYTES_MAX);
    }

    /// Accepts bodies of up to `body_bytes_max` from now on. Called after the hello has identified
    /// the peer.
    pub(crate) fn admit_up_to(&mut self, body_bytes_max: usize) {
        self.reader.body_bytes_max = body_bytes_max;
    }

    /// Returns the next frame. An end of the stream is an error.
    pub async fn expect(&mut self) -> io::Result<(u8, Bytes)> {
        self.reader.next().await?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Returns the stream, for another protocol after the hello.
    pub fn into_stream(self) -> io::Result<Box<dyn Stream>> {
        let PeerConnection { reader, writer } = self;
        if !reader.buffer.is_empty() || reader.partial.is_some() || writer.pending() {
            let what = "unexpected bytes after the hello";
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        Ok(reader.stream.unsplit(writer.stream))
    }

    /// Writes a frame and all frames queued before it.
    pub async fn send(&mut self, frame: PeerFrame) -> io::Result<()> {
        self.writer.push(frame);
        self.writer.write_all().await
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("cannot reach {address}: {error}")]
    Unreachable { address: String, error: io::Error },
    #[error("{address} belongs to another cluster")]
    WrongCluster { address: String },
    #[error("{address} refused: {reason}")]
    Refused { address: String, reason: String },
}

/// Retries after a relay (the host program's proxy, in libdqlite) has closed a connection. With Go
/// 1.19, go-dqlite's relay fails at each TLS handshake that resumes a session.
const RELAY_REPEATS: u32 = 3;

/// Connects to node `to` at `address`, within five seconds. If `to` is 0, any node may answer. The
/// caller decides about later retries.
pub fn connect(
    dialer: &Arc<dyn Dial>,
    identity: &Arc<LocalIdentity>,
    to: u64,
    address: &str,
    channel: Channel,
) -> impl Future<Output = Result<PeerConnection, ConnectError>> + Send + 'static {
    let address = address::for_members(address).to_owned();
    let (dialer, identity) = (dialer.clone(), identity.clone());
    async move {
        let attempt = || handshake(&*dialer, &identity, to, &address, channel);
        let attempts = async {
            // A relay may connect one at a time, so overlapping attempts would delay other peers.
            if !dialer.has_relay() {
                return first_to_end(attempt).await;
            }
            let is_closed = |error: &io::Error| {
                use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
                matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
            };
            let mut repeats = RELAY_REPEATS;
            loop {
                match attempt().await {
                    Err(error) if repeats > 0 && is_closed(&error) => repeats -= 1,
                    done => return done,
                }
            }
        };

        let limited = tokio::time::timeout(CONNECT_MAX, attempts).await;
        let handshake_result = limited.unwrap_or_else(|_| Err(timed_out(&identity, &address)));
        let is_admitted = matches!(
            handshake_result,
            Ok(PeerHandshake { answer: HelloAnswer::Admitted { .. }, .. })
        );
        if !is_admitted && let Some(names) = identity.names.get() {
            names.mark_not_admitted(&address);
        }
        let PeerHandshake { connection, answer } = match handshake_result {
            Ok(handshake_result) => handshake_result,
            Err(error) => return Err(ConnectError::Unreachable { address, error }),
        };

        match answer {
            HelloAnswer::Admitted { cluster, node, mark, lease_ms, claim } => {
                let local = identity.cluster();
                if to != 0 && node != to {
                    let reason = format!("expected node {to}, but node {node} answered");
                    return Err(ConnectError::Refused { address, reason });
                }
                if cluster != 0 && local != 0 && cluster != local {
                    return Err(ConnectError::WrongCluster { address });
                }

                identity.record_answer(to, &address, None);
                identity.members.lock().leases.insert(node, lease_ms);
                // This node begins recovering if the peer remembers more than this node's log
                // has. The error is ignored, because a recovering node may still connect. Before
                // this node asks for a vote, `network.rs` checks that it is not recovering.
                let _ = identity.high_water_marks.check_own_mark(identity.node(), mark);
                if let Some(history) = identity.history().filter(|_| !claim.is_empty())
                    && history.is_contradicted(node, claim).await
                {
                    let reason = "it has committed entries that this node lacks".to_owned();
                    return Err(ConnectError::Refused { address, reason });
                }
                Ok(connection)
            }
            HelloAnswer::Refused(HelloRejection {
                cause: RejectionCause::WrongCluster,
                reason,
            }) => {
                identity.other_clusters.record_refusal(&reason);
                Err(ConnectError::WrongCluster { address })
            }
            HelloAnswer::Refused(rejection) => {
                identity.record_answer(to, &address, Some(&rejection));
                Err(ConnectError::Refused { address, reason: rejection.reason })
            }
        }
    }
}

/// A new connection, and the peer's answer to its hello.
struct PeerHandshake {
    connection: PeerConnection,
    answer: HelloAnswer,
}

async fn handshake(
    dialer: &dyn Dial,
    identity: &LocalIdentity,
    to: u64,
    address: &str,
    channel: Channel,
) -> io::Result<PeerHandshake> {
    let mut stream = dialer.dial(address).await?;
    stream.write_all(&PREAMBLE).await?;
    let mut connection = PeerConnection::new(stream);
    let hello = Hello {
        version: VERSION,
        cluster: identity.cluster(),
        from: identity.node(),
        to,
        channel: channel as u8,
        listed_role: identity.listed_role_of(to),
        mark: identity.high_water_marks.of(to),
    };
    connection.send(hello.encode()).await?;

    let (frame_kind, body) = connection.expect().await?;
    let answer = HelloAnswer::decode(frame_kind, body)?;
    connection.admit();
    Ok(PeerHandshake { connection, answer })
}

/// Returns the error of a connection that took too long: the failed lookup, if the name has no
/// address.
fn timed_out(identity: &LocalIdentity, address: &str) -> io::Error {
    match identity.name_failure(address) {
        Some(failure) if !failure.has_addresses => io::Error::other(failure.why),
        _ => io::ErrorKind::TimedOut.into(),
    }
}

/// Connects to a member on [`Channel::Client`]. The member trusts such a client, and serves it even
/// while its schema gate is closed. If a caller gives up, the next one continues its dial.
pub struct MemberDial {
    pub dialer: Arc<dyn Dial>,
    pub identity: Arc<LocalIdentity>,
}

impl Dial for MemberDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        let connecting = connect(&self.dialer, &self.identity, 0, address, Channel::Client);
        let dial = async move {
            let connection = connecting.await.map_err(io::Error::other)?;
            Ok(Box::new(connection.into_stream()?) as Box<dyn Stream>)
        };
        Box::pin(self.identity.abandoned_dials.continue_or(address, dial))
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

/// Start of a refusal. Callers match it, and release 0.17 sends the same words.
pub(crate) const UNKNOWN_CHANNEL: &str = "unknown channel";

const WRONG_CLUSTER: &str = "wrong cluster: this node belongs to another one";

/// Returns a temporary refusal. This node sends the refusal in three cases:
///
/// - This node has no cluster yet, and has not found the peer's cluster at the addresses that it
///   should join.
/// - This node has no cluster yet, and the connecting peer does not list it as a member.
/// - This node is creating a cluster and has not begun its log.
pub(crate) fn not_listed_yet() -> HelloRejection {
    let reason = "this node belongs to no cluster yet, or is not listed as a member yet";
    RejectionCause::NotListedYet.with_reason(reason)
}

/// Returns the refusal text of a voter that restarted with an empty data directory. Every voter
/// once had a log, so this node has lost acknowledgements and votes.
pub(crate) fn lost_its_data(node: NodeId) -> String {
    format!(
        "node {node} has voted in this cluster, but its data directory is empty: it can join again \
         when the leader has removed its vote"
    )
}

/// Returns the channel for the sender of `hello`, or the reason why it is refused.
pub fn admit(identity: &LocalIdentity, hello: &Hello) -> Result<Channel, HelloRejection> {
    let local = identity.cluster();
    if hello.version != VERSION {
        return Err(
            format!("unknown protocol version {}, expected {VERSION}", hello.version).into()
        );
    }

    if hello.cluster != 0 && hello.cluster != local {
        identity.other_clusters.record_call(identity.node(), hello)?;
    }
    // The cluster is checked before the node ids, because other clusters may use the same ids.
    if hello.cluster != 0 && local != 0 && hello.cluster != local {
        return Err(RejectionCause::WrongCluster.with_reason(WRONG_CLUSTER));
    }
    // An empty node may have a dead member's address, and must not join that member's cluster by
    // accident. Nodes that found a cluster send `to == 0`.
    let is_sought = || identity.other_clusters.may_join(Fingerprint::of(hello.cluster));
    if local == 0 && hello.cluster != 0 && hello.to != 0 && !is_sought() {
        return Err(not_listed_yet());
    }

    let Some(channel) = hello.channel() else {
        return Err(format!("{UNKNOWN_CHANNEL} {}", hello.channel).into());
    };
    // A member may connect to itself on the client channel: its schema gate sends SQL to the
    // leader, and the member may be the leader.
    let asks_itself = channel == Channel::Client;
    if hello.from == 0 || (hello.from == identity.node() && !asks_itself) {
        return Err(format!("node {} cannot connect to itself", identity.node()).into());
    }
    if hello.to != identity.node() && hello.to != 0 {
        return Err(format!("this is node {}, not node {}", identity.node(), hello.to).into());
    }

    // A node that has not joined yet needs requests, and no other channel.
    let known = match channel {
        Channel::Requests => true,
        Channel::Append | Channel::Snapshot => hello.cluster != 0 && hello.to != 0,
        Channel::Client | Channel::Application => {
            let own = hello.from == identity.node();
            let is_member = own || identity.listed_role_of(hello.from) != ListedRole::Unknown;
            hello.cluster != 0 && local != 0 && is_member
        }
    };
    if !known {
        let why = "only members may append entries, send snapshots or use the clients' channel";
        return Err(why.to_owned().into());
    }

    let appends = matches!(channel, Channel::Append | Channel::Snapshot);
    // The hello has the high-water mark that the peer remembers of this node. If this node's log
    // has less, this node begins recovering, and refuses appends and snapshots. A peer without a
    // cluster id is not a member, so the mark in its hello is ignored.
    if hello.cluster != 0
        && let Err(recovering) =
            identity.high_water_marks.check_own_mark(identity.node(), hello.mark)
        && appends
    {
        return Err(recovering.to_string().into());
    }
    if appends && identity.high_water_marks.trust().certainty() == Certainty::UnverifiedCopy {
        // This cause is not logged, because the state usually ends within a moment.
        return Err(RejectionCause::NotListedYet.with_reason(UnverifiedCopy));
    }
    if hello.listed_role == ListedRole::Unknown && local == 0 && channel != Channel::Requests {
        return Err(not_listed_yet());
    }
    Ok(channel)
}

pub(crate) async fn read_hello(connection: &mut PeerConnection) -> io::Result<Hello> {
    match connection.expect().await? {
        (kind::HELLO, body) => Ok(Hello::decode(body)?),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the first frame is not a hello")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::codec::frames::FrameBuilder;
    use crate::raft::high_water::HighWaterMark;
    use quire_base::Role;

    fn hello(cluster: u64, from: u64, to: u64, channel: u8) -> Hello {
        let (listed_role, mark) = (ListedRole::DoesNotVote, HighWaterMark::default());
        Hello { version: VERSION, cluster, from, to, channel, listed_role, mark }
    }

    #[test]
    fn who_may_come_in() {
        let member = LocalIdentity::new(3, 77);
        assert_eq!(admit(&member, &hello(77, 1, 3, 1)), Ok(Channel::Append));
        assert_eq!(admit(&member, &hello(0, 9, 0, 2)), Ok(Channel::Requests));
        assert_eq!(admit(&member, &hello(77, 3, 0, 4)), Ok(Channel::Client));
        for (bad, why) in [
            (hello(78, 1, 3, 1), "wrong cluster"),
            (hello(77, 1, 4, 1), "not node 4"),
            (hello(77, 3, 3, 1), "itself"),
            (hello(0, 9, 3, 1), "only members"),
            (hello(0, 9, 0, 4), "only members"),
            (hello(77, 9, 0, 4), "only members"),
            (hello(77, 1, 3, 9), "unknown channel"),
            (Hello { version: 2, ..hello(77, 1, 3, 1) }, "protocol version 2"),
        ] {
            let reason = admit(&member, &bad).unwrap_err().reason;
            assert!(reason.contains(why), "{bad:?}: {reason}");
        }
        let joining = LocalIdentity::new(4, 0);
        assert_eq!(admit(&joining, &hello(77, 1, 4, 1)), Ok(Channel::Append));
        for channel in 1..=3 {
            let unknown = Hello { listed_role: ListedRole::Unknown, ..hello(77, 1, 4, channel) };
            assert_eq!(admit(&joining, &unknown).is_ok(), channel == 2);
        }
        assert!(joining.join(77) && joining.join(77) && !joining.join(78));
        assert!(admit(&joining, &hello(78, 1, 4, 1)).is_err());
        let voter = Hello { listed_role: ListedRole::Votes, ..hello(77, 1, 4, 2) };
        assert_eq!(admit(&joining, &voter), Ok(Channel::Requests), "the node votes by now");
    }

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

    /// A frame arrives complete although the read is cancelled many times.
    #[tokio::test]
    async fn reading_may_be_cut_off_anywhere() {
        let (here, there) = tokio::io::duplex(1000);
        let mut local = PeerConnection::new(Box::new(here));
        let mut theirs = PeerConnection::new(Box::new(there));
        theirs.admit();
        let payload = Bytes::from(vec![7u8; 300_000]);
        let mut frame = FrameBuilder::new(kind::PAGES, 0);
        frame.payload(&payload);
        local.writer.push(frame.finish());
        let sending = tokio::spawn(async move {
            let mut local = local;
            while local.writer.pending() {
                local.writer.write_some().await.unwrap();
                tokio::time::sleep(std::time::Duration::from_millis(2)).await;
            }
        });
        let got = loop {
            let cut = std::time::Duration::from_millis(1);
            match tokio::time::timeout(cut, theirs.reader.next()).await {
                Ok(frame) => break frame.unwrap().unwrap(),
                Err(_) => continue,
            }
        };
        assert_eq!(got, (kind::PAGES, payload));
        sending.await.unwrap();
        assert!(theirs.reader.next().await.unwrap().is_none());
    }

    /// By default, TCP keepalive starts after two hours. Sockets to a machine without power would
    /// stay open that long.
    #[tokio::test]
    async fn a_machine_that_vanishes_is_noticed() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        prepare_tcp(&stream).unwrap();
        assert!(sockopt::socket_keepalive(&stream).unwrap());
        assert_eq!(sockopt::tcp_keepidle(&stream).unwrap(), limits::TCP_PROBE_AFTER);
        let timeout_ms = u128::from(sockopt::tcp_user_timeout(&stream).unwrap());
        assert_eq!(timeout_ms, limits::TCP_UNACKED_MAX.as_millis());
    }

    #[tokio::test]
    async fn a_stranger_cannot_make_us_reserve_memory() {
        let (here, mut there) = tokio::io::duplex(1000);
        let mut local = PeerConnection::new(Box::new(here));
        there.write_all(&[0, 0, 0, 1, kind::HELLO, 0, 0, 0, 0]).await.unwrap();
        let error = local.reader.next().await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
