//! Listener and addresses: `host:port`, the path of a Unix socket (`/run/q.sock`, `unix:q.sock`),
//! or an abstract Unix name (`@name`). The accept loop hands each connection to the dispatcher.
//!
//! An application that embeds the node, or a test, can also hand over connected streams through a
//! channel (`Listener::Streams`).
//!
//! *Invariant*: [`Sockets`](crate::server::Sockets) counts each connection from accept to close.
//! Clients cannot use up the file descriptors: some are reserved for the rest of the node.

use std::any::Any;
use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt as _;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use rustix::process::{Resource, geteuid, getpid, getrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};

use crate::access::Caller;
use crate::raft::connection::{LocalIdentity, prepare_tcp};
use crate::raft::frames::{HelloAnswer, PREAMBLE};
use crate::raft::messages::PeerRefusal;
use crate::raft::peers;
use crate::server::context::ConnectionContext;
use crate::tls::{Tls, Visitor};
use quire_base::address::AddressKind;
use quire_base::limits;
use quire_client::Stream;
use quire_client::wire::Handshake;
use quire_config::Config;

use super::accepted::{CallerOrigin, NewConnection};
use super::dispatch::Dispatcher;
use super::own_name::{self, NameWatcher};
use super::sockets::WatchedStream;

/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Pause of the accept loop after it told an idle connection to close. The pause lets that
/// connection's task free its file descriptor.
const CLOSE_PAUSE: Duration = Duration::from_millis(1);

/// Maximum number of connections that `Listener::lend_entries` serves at a time.
const REPAIR_CONNECTIONS_MAX: usize = 32;

pub enum Listener {
    Tcp(TcpListener),
    /// A Unix socket with a path or an abstract name.
    Unix(UnixListener),
    /// Streams that the application hands over. After the channel's sender is dropped, `accept`
    /// never returns.
    Streams(mpsc::Receiver<Box<dyn Stream>>),
}

/// The processes that may connect to a Unix socket. The connections of others are closed.
#[derive(Clone, Copy)]
pub(crate) enum Callers {
    Any,
    ThisUserOrRoot,
    ThisProcess,
}

impl Callers {
    /// A host program of libdqlite authenticates clients and peers itself, and proxies them here.
    pub(crate) fn of_node(config: &Config) -> Callers {
        if config.hosted.is_some() { Callers::ThisProcess } else { Callers::Any }
    }

    fn allows(self, stream: &UnixStream) -> bool {
        let peer = || stream.peer_cred().ok();
        match self {
            Callers::Any => true,
            Callers::ThisUserOrRoot => {
                peer().is_some_and(|it| [0, geteuid().as_raw()].contains(&it.uid()))
            }
            Callers::ThisProcess => peer().and_then(|it| it.pid()) == Some(getpid().as_raw_pid()),
        }
    }
}

struct IncomingSocket {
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
    /// At least half of the reserve is in use. Idle sockets may hold this many of the rest.
    Critical(u64),
}

impl Descriptors {
    /// Estimates the state from the descriptor number of a new `socket`. The system assigns the
    /// lowest free number, so all lower numbers are in use.
    fn at(socket: &impl AsRawFd) -> Descriptors {
        let Some(max) = getrlimit(Resource::Nofile).current else { return Descriptors::Plenty };
        let left = max.saturating_sub(u64::try_from(socket.as_raw_fd()).unwrap_or_default());
        match limits::DESCRIPTORS_RESERVED.min(max / 4) {
            reserve if left <= reserve / 2 => Descriptors::Critical(reserve / 4),
            reserve if left <= reserve => Descriptors::Scarce,
            _ => Descriptors::Plenty,
        }
    }
}

impl Listener {
    /// Listens at `address`. Replaces a Unix socket file that a crashed node has left behind.
    #[allow(clippy::disallowed_methods, reason = "a socket has no data")]
    pub async fn bind(address: &str) -> io::Result<Listener> {
        match AddressKind::of(address) {
            AddressKind::Tcp => {
                let listener = TcpListener::bind(address).await?;
                // The socket already listens. This call only makes its accept queue longer.
                rustix::net::listen(&listener, limits::CONNECTING_MAX)?;
                Ok(Listener::Tcp(listener))
            }
            AddressKind::Path(path) => {
                if UnixStream::connect(path).await.is_ok() {
                    return Err(io::ErrorKind::AddrInUse.into());
                }
                // Only the socket of an earlier run is removed, never another file.
                if std::fs::symlink_metadata(path).is_ok_and(|old| old.file_type().is_socket()) {
                    std::fs::remove_file(path)?;
                }
                Ok(Listener::Unix(UnixListener::bind(path)?))
            }
            AddressKind::Abstract(name) => {
                Ok(Listener::Unix(UnixListener::bind(format!("\0{name}"))?))
            }
        }
    }

    /// Moves the listener to the current runtime: see `WatchedStream::move_here`.
    pub(crate) fn move_here(self) -> io::Result<Listener> {
        Ok(match self {
            Listener::Tcp(tcp) => Listener::Tcp(TcpListener::from_std(tcp.into_std()?)?),
            Listener::Unix(unix) => Listener::Unix(UnixListener::from_std(unix.into_std()?)?),
            streams @ Listener::Streams(_) => streams,
        })
    }

    /// Serves log entries to other nodes while this node repairs its log at startup. The other
    /// nodes may need the entries to repair their own logs. Never returns.
    pub(crate) async fn lend_entries(
        &mut self,
        callers: Callers,
        identity: &LocalIdentity,
        tls: Option<&Tls>,
        read: impl Fn(Bytes) -> BoxFuture<'static, Result<Bytes, PeerRefusal>>,
    ) -> Infallible {
        let serve = async |stream| {
            let peer = tokio::time::timeout(limits::HANDSHAKE_TIMEOUT, accept_peer(stream, tls));
            if let Ok(Some(stream)) = peer.await {
                // The timeout ends even a busy connection. The peer can then connect again.
                let lending = peers::serve_entries_only(stream, identity, &read);
                let _ = tokio::time::timeout(limits::FRAME_TIMEOUT, lending).await;
            }
        };
        let mut served = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = served.next() => {}
                incoming = self.accept(callers), if served.len() < REPAIR_CONNECTIONS_MAX => match incoming {
                    Ok(incoming) => served.push(serve(incoming.stream)),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                }
            }
        }
    }

    async fn accept(&mut self, callers: Callers) -> io::Result<IncomingSocket> {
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
                Ok(IncomingSocket { stream: Box::new(stream), from, descriptors })
            }
            Listener::Unix(listener) => {
                let stream = loop {
                    let (stream, _) = listener.accept().await?;
                    if callers.allows(&stream) {
                        break stream;
                    }
                };
                let descriptors = Descriptors::at(&stream);
                Ok(IncomingSocket { stream: Box::new(stream), from: None, descriptors })
            }
            Listener::Streams(streams) => match streams.recv().await {
                Some(stream) => {
                    Ok(IncomingSocket { stream, from: None, descriptors: Descriptors::Plenty })
                }
                None => std::future::pending().await,
            },
        }
    }
}

/// Reads the start of a peer's connection, with the same demand for TLS as the dispatcher has.
async fn accept_peer(stream: Box<dyn Stream>, tls: Option<&Tls>) -> Option<Box<dyn Stream>> {
    let (mut stream, mut word) = (WatchedStream::without_permit(stream), [0; Handshake::BYTES]);
    stream.read_exact(&mut word).await.ok()?;
    if word == PREAMBLE {
        return tls.is_none_or(|tls| !tls.requires_peer_tls()).then_some(Box::new(stream));
    }
    stream.unread(&word);
    let (mut stream, Visitor::Peer { .. }) = tls?.accept(stream).await.ok()? else { return None };
    stream.read_exact(&mut word).await.ok()?;
    (word == PREAMBLE).then_some(Box::new(stream))
}

/// Tells a peer without a certificate what it lacks. Discards all that the peer sends.
pub(crate) async fn refuse_plain_peer(stream: &mut WatchedStream) {
    let why = "its cluster demands TLS, and this node has shown no certificate: start this node \
               with the cluster's --secret-file, with an --invite-file, or with a --peer-cert-file";
    let refusal = HelloAnswer::Refused(why.to_owned().into()).encode().to_bytes();
    let sent = tokio::time::timeout(limits::REFUSAL_READ_MAX, stream.write_all(&refusal)).await;
    if let Ok(Ok(())) = sent {
        stream.linger_close().await;
    }
}

fn name_of(stream: &dyn Stream) -> String {
    let stream: &dyn Any = stream;
    if let Some(tcp) = stream.downcast_ref::<TcpStream>() {
        tcp.peer_addr().map_or_else(|_| "gone".to_owned(), |address| address.to_string())
    } else if let Some(unix) = stream.downcast_ref::<UnixStream>() {
        let process = unix.peer_cred().ok().and_then(|credentials| credentials.pid());
        process.map_or_else(|| "this machine".to_owned(), |id| format!("process {id}"))
    } else {
        "this process".to_owned()
    }
}

pub(crate) struct Listeners {
    pub public: Listener,
    /// Resolves the node's host name, so that `public` can move when its IP address changes.
    pub name: NameWatcher,
    /// Connections of the application that embeds the node. They are trusted.
    pub in_process: Listener,
    /// The control socket. Its connections are trusted if they come from this user or from root.
    pub control: Option<UnixListener>,
}

async fn accept_if_any(
    listener: &mut Option<Listener>,
    callers: Callers,
) -> io::Result<IncomingSocket> {
    let Some(listener) = listener else { return std::future::pending().await };
    listener.accept(callers).await
}

/// In a container, also binds the node's port on loopback, where `kubectl port-forward` arrives.
async fn bind_loopback(config: &Config, public: SocketAddr) -> Option<Listener> {
    let has_loopback = public.ip().is_loopback() || public.ip().is_unspecified();
    if !config.in_container || config.listen.is_some() || has_loopback {
        return None;
    }
    // On the host's network, another node may have that port.
    TcpListener::bind((Ipv4Addr::LOCALHOST, public.port())).await.ok().map(Listener::Tcp)
}

/// Accepts connections until `stopping` is true. Then waits until the clients are answered and
/// their connections have ended, for at most [`limits::SHUTDOWN_CLOSE_MAX`].
pub(crate) async fn serve(
    listeners: Listeners,
    context: ConnectionContext,
    mut stopping: watch::Receiver<bool>,
) {
    // Each served client holds a clone of `serving`. So `served` closes when all have ended.
    let (serving, mut served) = mpsc::channel::<()>(1);
    let dispatcher = Dispatcher::new(context, stopping.clone(), serving.downgrade());
    let (context, Listeners { public, mut name, mut in_process, control }) =
        (&dispatcher.context, listeners);
    let mut control = control.map(Listener::Unix);
    let callers = Callers::of_node(context.member.config());
    let mut loopback = None;
    if let Listener::Tcp(tcp) = &public
        && let Ok(bound) = tcp.local_addr()
    {
        loopback = bind_loopback(context.member.config(), bound).await;
    }
    let mut public = Some(public);

    let mut log_time = tokio::time::interval(limits::CLOSINGS_LOG_EVERY);
    loop {
        let (incoming, origin, trusted_as) = tokio::select! {
            biased;
            () = async { _ = stopping.wait_for(|stop| *stop).await } => break,
            _ = log_time.tick() => {
                context.closings.log_repeated();
                continue;
            }
            addresses = name.next_addresses() => {
                own_name::rebind(&mut public, &addresses).await;
                continue;
            }
            incoming = in_process.accept(Callers::Any) => (incoming, CallerOrigin::Client, Some("this process")),
            incoming = accept_if_any(&mut control, Callers::ThisUserOrRoot) => {
                (incoming, CallerOrigin::Control, Some("control socket"))
            }
            incoming = accept_if_any(&mut public, callers) => (incoming, CallerOrigin::Client, None),
            incoming = accept_if_any(&mut loopback, callers) => (incoming, CallerOrigin::Client, None),
        };

        match incoming {
            Ok(IncomingSocket { stream, from, descriptors }) => {
                // The node needs the last descriptors for its files. So it closes the least
                // recently active socket. No minimum idle time applies here.
                if let Descriptors::Critical(max) = descriptors
                    && context.sockets.free_critical_fd(max)
                {
                    tokio::time::sleep(CLOSE_PAUSE).await;
                }
                let scarce = descriptors != Descriptors::Plenty;
                let Some(permit) = context.sockets.admit(from, scarce) else {
                    let why =
                        "too many connections are open: close some, or raise limits.connections";
                    dispatcher.refuse("unknown", "room", why);
                    continue;
                };

                let is_last = matches!(descriptors, Descriptors::Critical(_));
                permit.state().has_critical_fd.store(is_last, Ordering::Relaxed);
                let mut caller = Caller::anonymous(&name_of(&*stream));
                trusted_as.inspect(|name| caller.trust(name));
                let stream = WatchedStream::new(stream, &permit);
                tokio::spawn(dispatcher.clone().dispatch(NewConnection {
                    stream,
                    permit,
                    caller,
                    origin,
                }));
            }
            Err(error) => {
                // The usual reason is a lack of file descriptors.
                context.closings.record(format!(
                    "accept failed: {error}. If file descriptors ran out, raise their limit \
                     (ulimit -n)"
                ));
                // Frees a file descriptor, because more connections may be waiting.
                let closed = context.sockets.close_idle();
                tokio::time::sleep(if closed { CLOSE_PAUSE } else { ACCEPT_PAUSE }).await;
            }
        }
    }

    // Accept no more, and give the clients a moment to finish.
    drop((public, loopback, in_process, control, serving));
    let _ = tokio::time::timeout(limits::SHUTDOWN_CLOSE_MAX, served.recv()).await;
    context.closings.log_repeated();
    dispatcher.http.close_relayed().await;
}
