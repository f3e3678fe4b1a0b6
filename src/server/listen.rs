//! Listener and addresses: `host:port`, the path of a Unix socket (`/run/q.sock`, `unix:q.sock`),
//! or an abstract Unix name (`@name`). The first eight bytes of a connection name its protocol, and
//! must arrive within a time limit.
//!
//! An application that embeds the node, or a test, can also hand over connected streams through a
//! channel (`Listener::Streams`).
//!
//! *Invariant*: [`Sockets`] counts each connection from accept to close. Clients cannot use up the
//! file descriptors: some are reserved for the rest of the node.

use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use rustix::process::{Resource, getrlimit};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, watch};

use crate::member::Member;
use crate::raft::connection::{Identity, prepare_tcp};
use crate::raft::frames::{Channel, PREAMBLE};
use crate::raft::messages::PeerRefusal;
use crate::raft::peers::{self, PeerHandler};
use quire_base::limits;
use quire_client::wire::Handshake;

use super::closings::Closings;
use super::gateway;
use super::request::Origin;
use super::schema::SchemaReporter;
use super::sessions::SessionRecords;
use super::sockets::{SocketPlace, Sockets, WatchedStream, unbox};
use quire_base::address::Kind;
use quire_client::Stream;

/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Pause of the accept loop after it told an idle connection to close. The pause lets that
/// connection's task free its file descriptor.
const CLOSE_PAUSE: Duration = Duration::from_millis(1);

/// Most connections that `Listener::lend_entries` serves at a time.
const BORROWERS_MAX: usize = 32;

/// Reason in the log when an idle connection is closed to make room for another one.
pub(super) const CLOSED_FOR_ANOTHER: &str =
    "the node needed room for another connection, and this one was silent and had no database open";

pub enum Listener {
    Tcp(TcpListener),
    /// A Unix socket with a path or an abstract name.
    Unix(UnixListener),
    /// Streams that the application hands over. After the channel's sender is dropped, `accept`
    /// never returns.
    Streams(mpsc::Receiver<Box<dyn Stream>>),
}

struct Accepted {
    stream: Box<dyn Stream>,
    /// Address of the other side. `None` for Unix sockets and streams from the application.
    from: Option<IpAddr>,
    descriptors: Descriptors,
}

/// How close the process is to its limit of file descriptors. The last descriptors below the limit
/// are a reserve for the node's own use.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Descriptors {
    Plenty,
    /// The process has begun to use the reserve.
    Scarce,
    /// At least half of the reserve is in use.
    Last,
}

impl Descriptors {
    /// Estimates the state from the descriptor number of a new `socket`. The system assigns the
    /// lowest free number, so all lower numbers are in use.
    fn at(socket: &impl AsRawFd) -> Descriptors {
        let Some(max) = getrlimit(Resource::Nofile).current else { return Descriptors::Plenty };
        let left = max.saturating_sub(u64::try_from(socket.as_raw_fd()).unwrap_or_default());
        match limits::DESCRIPTORS_RESERVED.min(max / 4) {
            reserve if left <= reserve / 2 => Descriptors::Last,
            reserve if left <= reserve => Descriptors::Scarce,
            _ => Descriptors::Plenty,
        }
    }
}

impl Listener {
    /// Listens at `address`. Replaces a Unix socket file that a crashed node has left behind.
    pub async fn bind(address: &str) -> io::Result<Listener> {
        match Kind::of(address) {
            Kind::Tcp => {
                let listener = TcpListener::bind(address).await?;
                // The socket already listens. This call only makes its accept queue longer.
                rustix::net::listen(&listener, limits::CONNECTING_MAX)?;
                Ok(Listener::Tcp(listener))
            }
            Kind::Path(path) => {
                if UnixStream::connect(path).await.is_ok() {
                    return Err(io::ErrorKind::AddrInUse.into());
                }
                // Only the socket of an earlier run is removed, never another file.
                if std::fs::symlink_metadata(path).is_ok_and(|old| old.file_type().is_socket()) {
                    std::fs::remove_file(path)?;
                }
                Ok(Listener::Unix(UnixListener::bind(path)?))
            }
            Kind::Abstract(name) => Ok(Listener::Unix(UnixListener::bind(format!("\0{name}"))?)),
        }
    }

    /// Moves the listener to the current runtime: see [`WatchedStream::move_here`].
    pub fn move_here(self) -> io::Result<Listener> {
        Ok(match self {
            Listener::Tcp(tcp) => Listener::Tcp(TcpListener::from_std(tcp.into_std()?)?),
            Listener::Unix(unix) => Listener::Unix(UnixListener::from_std(unix.into_std()?)?),
            streams @ Listener::Streams(_) => streams,
        })
    }

    /// Serves log entries to other nodes while this node repairs its log at startup. The other
    /// nodes may need the entries to repair their own logs. Never returns.
    pub async fn lend_entries(
        &mut self,
        identity: &Identity,
        read: impl Fn(Bytes) -> BoxFuture<'static, Result<Bytes, PeerRefusal>>,
    ) -> Infallible {
        let serve = async |mut stream: Box<dyn Stream>| {
            let mut word = [0; Handshake::BYTES];
            let read_word =
                tokio::time::timeout(limits::HANDSHAKE_TIMEOUT, stream.read_exact(&mut word));
            if matches!(read_word.await, Ok(Ok(_))) && word == PREAMBLE {
                // The timeout ends even a busy connection. The peer can then connect again.
                let lending = peers::lend_entries(stream, identity, &read);
                let _ = tokio::time::timeout(limits::FRAME_TIMEOUT, lending).await;
            }
        };
        let mut served = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = served.next() => {}
                accepted = self.accept(), if served.len() < BORROWERS_MAX => match accepted {
                    Ok(accepted) => served.push(serve(accepted.stream)),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                }
            }
        }
    }

    async fn accept(&mut self) -> io::Result<Accepted> {
        match self {
            Listener::Tcp(listener) => {
                let (stream, from) = loop {
                    let (stream, from) = listener.accept().await?;
                    // This fails if the other side has already closed the connection.
                    if prepare_tcp(&stream).is_ok() {
                        break (stream, from);
                    }
                };
                let descriptors = Descriptors::at(&stream);
                let from = Some(from.ip().to_canonical());
                Ok(Accepted { stream: Box::new(stream), from, descriptors })
            }
            Listener::Unix(listener) => {
                let (stream, _) = listener.accept().await?;
                let descriptors = Descriptors::at(&stream);
                Ok(Accepted { stream: Box::new(stream), from: None, descriptors })
            }
            Listener::Streams(streams) => match streams.recv().await {
                Some(stream) => {
                    Ok(Accepted { stream, from: None, descriptors: Descriptors::Plenty })
                }
                None => std::future::pending().await,
            },
        }
    }
}

#[derive(Clone)]
pub struct ConnectionContext {
    pub member: Arc<Member>,
    /// Handler for the peers' connections.
    pub peers: Arc<PeerHandler>,
    /// Reports about the schema gate, if the node has one.
    pub schema: Option<Arc<SchemaReporter>>,
    pub sessions: Arc<SessionRecords>,
    pub sockets: Arc<Sockets>,
    pub closings: Arc<Closings>,
    /// Limits how many requests to change the cluster's members run at a time.
    pub changes: Arc<Semaphore>,
    /// Size limit of a frame after the client's Open request. Before Open, the limit is smaller.
    pub frame_bytes_max: usize,
    /// Time in which a frame must be complete or have grown by [`limits::FRAME_PROGRESS_BYTES`].
    pub frame_timeout: Duration,
    /// Runtime for clients' statements. `None`: the runtime that accepts connections.
    pub clients: Option<Handle>,
}

/// Accepts connections until `stopping` is true. Then waits until the clients are answered and
/// their connections have ended, for at most [`limits::SHUTDOWN_CLOSE_MAX`].
pub async fn serve(
    mut listener: Listener,
    mut in_process: Listener,
    context: ConnectionContext,
    mut stopping: watch::Receiver<bool>,
) {
    // Each served client holds a clone of `serving`. So `served` closes when all have ended.
    let (serving, mut served) = mpsc::channel::<()>(1);
    let mut log_time = tokio::time::interval(limits::CLOSINGS_LOG_EVERY);
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => break,
            _ = log_time.tick() => {
                context.closings.log_repeated();
                continue;
            }
            accepted = in_process.accept() => accepted,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok(Accepted { stream, from, descriptors }) => {
                // The node needs the last descriptors for its files. So it closes the least
                // recently active socket. No minimum idle time applies here.
                if descriptors == Descriptors::Last && context.sockets.close_silent() {
                    tokio::time::sleep(CLOSE_PAUSE).await;
                }
                let scarce = descriptors != Descriptors::Plenty;
                let Some(place) = context.sockets.admit(from, scarce) else {
                    context.closings.note(
                        "too many connections are open: close some, or raise limits.connections",
                    );
                    continue;
                };
                let stream = WatchedStream::new(stream, &place);
                let (stopping, serving) = (stopping.clone(), serving.downgrade());
                tokio::spawn(welcome(stream, place, context.clone(), stopping, serving));
            }
            Err(error) => {
                // The usual reason is a lack of file descriptors.
                context.closings.note(format!(
                    "accept failed: {error}. If file descriptors ran out, raise their limit \
                     (ulimit -n)"
                ));
                // Frees a file descriptor, because more connections may be waiting.
                let closed = context.sockets.close_silent();
                tokio::time::sleep(if closed { CLOSE_PAUSE } else { ACCEPT_PAUSE }).await;
            }
        }
    }
    drop((listener, in_process, serving));
    let _ = tokio::time::timeout(limits::SHUTDOWN_CLOSE_MAX, served.recv()).await;
    context.closings.log_repeated();
}

/// Serves a connection from its first bytes on.
async fn welcome(
    stream: WatchedStream,
    place: SocketPlace,
    context: ConnectionContext,
    stopping: watch::Receiver<bool>,
    serving: mpsc::WeakSender<()>,
) {
    let state = place.state().clone();
    let client = tokio::select! {
        biased;
        () = state.closed() => return context.closings.note(CLOSED_FOR_ANOTHER),
        client = identify(stream, &place, &context) => client,
    };
    let Some((stream, handshake, origin)) = client else { return };
    // The upgrade fails if the node is stopping and no longer waits for clients.
    let Some(serving) = serving.upgrade() else { return };
    gateway::serve(stream, place, handshake, origin, context, stopping, serving).await;
}

/// Reads the first eight bytes of a connection, and returns the stream if a client sent them. If a
/// peer sent them, serves the peer here. A peer's stream is returned only if the peer switches to
/// the client protocol.
async fn identify(
    mut stream: WatchedStream,
    place: &SocketPlace,
    context: &ConnectionContext,
) -> Option<(WatchedStream, Handshake, Origin)> {
    let mut word = first_word(&mut stream, context).await?;
    let mut origin = Origin::Client;
    if word == PREAMBLE {
        // Connections for log entries and snapshots are never closed to make room, because only
        // members open them. Other kinds of peer connection may come from nodes that are not
        // members, so they may be closed.
        let admitted = |channel| {
            place.state().keep(matches!(channel, Channel::Append | Channel::Snapshot));
        };
        match peers::serve(stream, context.peers.clone(), admitted).await {
            Ok(served) => stream = *unbox::<WatchedStream>(served?).ok()?,
            Err(error) => {
                tracing::debug!(%error, "a peer's connection ended");
                return None;
            }
        }
        origin = Origin::Member;
        word = first_word(&mut stream, context).await?;
    }
    let handshake = Handshake::from_word(u64::from_le_bytes(word));
    if handshake.is_none() {
        let word = u64::from_le_bytes(word);
        context.closings.note(format!(
            "unknown protocol {word:016x}: only dqlite clients and Quire nodes can connect"
        ));
    }
    Some((stream, handshake?, origin))
}

/// Reads the eight bytes that name the protocol. `None` if they do not come in time.
async fn first_word(
    stream: &mut WatchedStream,
    context: &ConnectionContext,
) -> Option<[u8; Handshake::BYTES]> {
    let mut word = [0; Handshake::BYTES];
    match tokio::time::timeout(limits::HANDSHAKE_TIMEOUT, stream.read_exact(&mut word)).await {
        Ok(Ok(_)) => return Some(word),
        // The other side has closed the connection.
        Ok(Err(_)) => {}
        Err(_) => context.closings.note("no protocol number arrived in time"),
    }
    None
}
