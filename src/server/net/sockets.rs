//! Limits of connections. Each socket takes one *permit* from accept to close. Only a client with
//! an open database counts for `limits.connections`. So health checks, administration and members
//! can still connect when clients have reached that limit.
//!
//! *Invariant*: the number of sockets is bounded. If there are too many, the node closes the socket
//! that has been idle longest. It never chooses a socket that has an open database, or that carries
//! log entries or snapshots.

use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;

use quire_base::{limits, millis};
use quire_client::Stream;

/// Reason in the log when an idle connection is closed to make room for another one.
pub(crate) const CLOSED_FOR_ANOTHER: &str =
    "the node needed room for another connection, and this one was idle and had no database open";

pub(crate) struct Sockets {
    clients_max: usize,
    clients_per_address_max: usize,
    began: Instant,
    taken: Mutex<PermitTable>,
}

#[derive(Default)]
struct PermitTable {
    next_id: u64,
    sockets: BTreeMap<u64, Arc<SocketState>>,
    clients: usize,
    /// Number of clients by address. `None`: Unix sockets and streams from the application.
    by_address: BTreeMap<Option<IpAddr>, usize>,
}

pub(crate) struct SocketState {
    began: Instant,
    last_active_ms: AtomicU64,
    /// Set while the socket must not be evicted for another one.
    pinned: AtomicBool,
    /// Set if the socket's file descriptor is in the second half of the reserve.
    pub(super) has_critical_fd: AtomicBool,
    /// Number of clients on this socket that use a database. They also prevent its eviction.
    requests: AtomicUsize,
    /// Set if the other side would mistake a normal close for the end of an answer.
    needs_reset: AtomicBool,
    close: Notify,
}

/// Permit of one socket. Dropping it frees the permit.
pub(crate) struct ConnectionPermit {
    sockets: Arc<Sockets>,
    /// The socket's id. `None` if this permit counts a client on the socket instead.
    id: Option<u64>,
    state: Arc<SocketState>,
    from: Option<IpAddr>,
    /// Set if few file descriptors were left when the socket was accepted. Such a socket cannot be
    /// counted as a client, so [`ConnectionPermit::for_request`] fails.
    scarce: bool,
}

/// Reason why a client cannot open a database, with advice.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LimitReached {
    #[error(
        "this node has {max} connections of clients (limits.connections): close unused ones, or \
         raise the setting"
    )]
    Clients {
        /// Value of `limits.connections`.
        max: usize,
    },
    #[error(
        "this node has {max} connections from {from} (limits.connections_per_address): close \
         unused ones, or raise the setting"
    )]
    Address {
        /// Value of `limits.connections_per_address`, or its default.
        max: usize,
        /// The address, or "Unix sockets".
        from: String,
    },
    #[error(
        "this node has no file descriptors for more clients: raise the limit of its process \
         (ulimit -n, or LimitNOFILE of its service)"
    )]
    Descriptors,
}

impl Sockets {
    /// Creates permits for `clients_max` clients. Each address gets at most `per_address_max` of
    /// them. A `per_address_max` of 0 means three quarters of the permits.
    pub(crate) fn new(clients_max: usize, per_address_max: usize) -> Arc<Sockets> {
        let clients_per_address_max = match per_address_max {
            0 => (clients_max - clients_max / 4).max(1),
            set => set,
        };
        let (began, taken) = (Instant::now(), Mutex::default());
        Arc::new(Sockets { clients_max, clients_per_address_max, began, taken })
    }

    /// Gives a new socket its permit. If too many are open, or file descriptors are `scarce`,
    /// closes an idle socket first. `None`: the caller has to close the new socket.
    pub(crate) fn admit(
        self: &Arc<Self>,
        from: Option<IpAddr>,
        scarce: bool,
    ) -> Option<ConnectionPermit> {
        let mut taken = self.taken.lock();
        let now_ms = millis(self.began.elapsed());
        if taken.sockets.len() >= self.clients_max.saturating_add(limits::SOCKETS_SPARE) {
            if !taken.close_idle(now_ms, false) {
                return None;
            }
        } else if scarce {
            // Closes a socket only if it has been idle for `SOCKET_IDLE_MIN`. If there is no
            // such socket, the new socket is still accepted.
            taken.close_idle(now_ms.saturating_sub(millis(limits::SOCKET_IDLE_MIN)), false);
        }
        let state = SocketState::new(self.began);
        let id = taken.next_id;
        taken.next_id += 1;
        taken.sockets.insert(id, state.clone());
        let sockets = self.clone();
        Some(ConnectionPermit { sockets, id: Some(id), state, from, scarce })
    }

    /// Closes the longest idle socket that may be evicted. Returns false if there is none.
    pub(crate) fn close_idle(&self) -> bool {
        self.taken.lock().close_idle(u64::MAX, false)
    }

    /// Like [`Sockets::close_idle`]. If `max` idle sockets have one of the last file descriptors,
    /// closes one of those: a lower descriptor would only go to the next socket.
    pub(super) fn free_critical_fd(&self, max: u64) -> bool {
        let mut taken = self.taken.lock();
        let idle = taken.sockets.values().filter(|it| !it.is_pinned());
        let last: u64 = idle.map(|it| u64::from(it.has_critical_fd.load(Ordering::Relaxed))).sum();
        taken.close_idle(u64::MAX, last >= max)
    }
}

impl PermitTable {
    /// Like [`Sockets::close_idle`], but only for sockets with no activity after `last_active_ms`.
    fn close_idle(&mut self, last_active_ms: u64, only_critical: bool) -> bool {
        let last_active = |state: &SocketState| state.last_active_ms.load(Ordering::Relaxed);
        let others = self.sockets.iter().filter(|(_, state)| !state.is_pinned());
        let others =
            others.filter(|(_, it)| !only_critical || it.has_critical_fd.load(Ordering::Relaxed));
        let longest = others.min_by_key(|(_, state)| last_active(state));
        let Some(id) =
            longest.filter(|(_, state)| last_active(state) <= last_active_ms).map(|(id, _)| *id)
        else {
            return false;
        };
        if let Some(state) = self.sockets.remove(&id) {
            state.close.notify_one();
        }
        true
    }
}

impl SocketState {
    fn new(began: Instant) -> Arc<SocketState> {
        Arc::new(SocketState {
            began,
            last_active_ms: AtomicU64::new(millis(began.elapsed())),
            pinned: AtomicBool::new(false),
            has_critical_fd: AtomicBool::new(false),
            requests: AtomicUsize::new(0),
            needs_reset: AtomicBool::new(false),
            close: Notify::new(),
        })
    }

    fn is_pinned(&self) -> bool {
        self.pinned.load(Ordering::Relaxed) || self.requests.load(Ordering::Relaxed) > 0
    }

    /// Waits until the socket has to be closed to make room for another one.
    pub(crate) async fn evicted(&self) {
        self.close.notified().await;
    }

    /// Sets whether the socket is exempt from eviction.
    pub(crate) fn set_pinned(&self, pinned: bool) {
        self.pinned.store(pinned, Ordering::Relaxed);
        self.touch();
    }

    /// From the next write on, the connection ends with a reset, unless it is shut down. The kernel
    /// also does that if the node is killed.
    pub(crate) fn reset_unless_shut_down(&self) {
        self.needs_reset.store(true, Ordering::Relaxed);
    }

    fn touch_if_ready<T>(&self, polled: Poll<T>) -> Poll<T> {
        if polled.is_ready() {
            self.touch();
        }
        polled
    }

    fn touch(&self) {
        if !self.pinned.load(Ordering::Relaxed) {
            self.last_active_ms.store(millis(self.began.elapsed()), Ordering::Relaxed);
        }
    }
}

impl ConnectionPermit {
    pub(crate) fn state(&self) -> &Arc<SocketState> {
        &self.state
    }

    /// Returns the address of the other side. `None` for Unix sockets and streams.
    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.from
    }

    /// Counts an HTTP request or an open database as a client, until the result is dropped.
    pub(crate) fn for_request(&self) -> Result<ConnectionPermit, LimitReached> {
        if self.scarce {
            return Err(LimitReached::Descriptors);
        }
        let Sockets { clients_max: max, clients_per_address_max: per_address_max, .. } =
            *self.sockets;
        let mut taken = self.sockets.taken.lock();
        if taken.clients >= max {
            return Err(LimitReached::Clients { max });
        }
        let of_address = taken.by_address.entry(self.from).or_default();
        if *of_address >= per_address_max {
            let from = self.from.map_or("Unix sockets".to_owned(), |address| address.to_string());
            return Err(LimitReached::Address { max: per_address_max, from });
        }
        *of_address += 1;
        taken.clients += 1;
        self.state.requests.fetch_add(1, Ordering::Relaxed);
        let sockets = self.sockets.clone();
        Ok(ConnectionPermit { sockets, id: None, state: self.state.clone(), ..*self })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut taken = self.sockets.taken.lock();
        if let Some(id) = self.id {
            taken.sockets.remove(&id);
            return;
        }
        self.state.requests.fetch_sub(1, Ordering::Relaxed);
        taken.clients -= 1;
        if let Some(of_address) = taken.by_address.get_mut(&self.from) {
            *of_address -= 1;
            if *of_address == 0 {
                taken.by_address.remove(&self.from);
            }
        }
    }
}

/// A socket that records the time of its last read or write, so that idle sockets can be found.
pub(crate) struct WatchedStream {
    stream: Box<dyn Stream>,
    state: Arc<SocketState>,
    /// Bytes that the next read returns first.
    unread: Bytes,
}

impl WatchedStream {
    pub(crate) fn new(stream: Box<dyn Stream>, permit: &ConnectionPermit) -> WatchedStream {
        WatchedStream { stream, state: permit.state.clone(), unread: Bytes::new() }
    }

    pub(crate) fn without_permit(stream: Box<dyn Stream>) -> WatchedStream {
        WatchedStream { stream, state: SocketState::new(Instant::now()), unread: Bytes::new() }
    }

    /// False under TLS, and for a Unix socket.
    pub(crate) fn is_plain_tcp(&self) -> bool {
        (self.stream() as &dyn Any).is::<TcpStream>()
    }

    /// Gives back bytes that were just read.
    pub(crate) fn unread(&mut self, bytes: &[u8]) {
        self.unread = Bytes::copy_from_slice(bytes);
    }

    /// A lingering close: lets the other side read why it was refused. A client reads only after it
    /// has sent its whole request. If the node closed earlier, the client's write would fail and it
    /// would miss the answer. So the node reads and drops the rest.
    pub(crate) async fn linger_close(&mut self) {
        let until_closed = async {
            self.shutdown().await?;
            tokio::io::copy(self, &mut tokio::io::sink()).await
        };
        // An error means that the client has gone.
        let _ = tokio::time::timeout(limits::REFUSAL_READ_MAX, until_closed).await;
    }

    fn prepare_reset(&self) -> io::Result<()> {
        if !self.state.needs_reset.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.set_linger(Some(Duration::ZERO))
    }

    /// Does nothing under TLS: the inner `WatchedStream` has the socket, and shares the state.
    fn set_linger(&self, linger: Option<Duration>) -> io::Result<()> {
        match (self.stream() as &dyn Any).downcast_ref::<TcpStream>() {
            Some(tcp) => Ok(rustix::net::sockopt::set_socket_linger(tcp, linger)?),
            None => Ok(()),
        }
    }

    pub(crate) fn stream(&self) -> &dyn Stream {
        &*self.stream
    }

    /// Moves the socket to the current tokio runtime. Otherwise the runtime that accepted the
    /// socket would still deliver its I/O events, and would delay them when busy.
    pub(crate) fn move_here(&mut self) -> io::Result<()> {
        if let Some(tls) = (&mut *self.stream as &mut dyn Any).downcast_mut::<TlsStream<Self>>() {
            return tls.get_mut().0.move_here();
        }
        let stream = std::mem::replace(&mut self.stream, Box::new(tokio::io::empty()));
        self.stream = match unbox::<TcpStream>(stream) {
            Ok(tcp) => Box::new(TcpStream::from_std(tcp.into_std()?)?),
            Err(other) => match unbox::<UnixStream>(other) {
                Ok(unix) => Box::new(UnixStream::from_std(unix.into_std()?)?),
                // Streams from the application or a test belong to no runtime.
                Err(other) => other,
            },
        };
        Ok(())
    }
}

/// Returns the content of the box if it is a `T`, or else the box.
pub(crate) fn unbox<T: 'static>(stream: Box<dyn Stream>) -> Result<Box<T>, Box<dyn Stream>> {
    let content: &dyn Any = &*stream;
    if !content.is::<T>() {
        return Err(stream);
    }
    let content: Box<dyn Any> = stream;
    content.downcast().map_err(|_| unreachable!("the type was checked"))
}

impl AsyncRead for WatchedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() {
            let bytes = self.unread.len().min(buffer.remaining());
            buffer.put_slice(&self.unread.split_to(bytes));
            return Poll::Ready(Ok(()));
        }
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.state.touch_if_ready(read)
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.prepare_reset()?;
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.state.touch_if_ready(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.prepare_reset()?;
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.state.touch_if_ready(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.state.needs_reset.load(Ordering::Relaxed) {
            // A reset would drop the bytes that are not sent yet.
            self.set_linger(None)?;
        }
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures::FutureExt;

    use super::*;

    fn address(last: u8) -> Option<IpAddr> {
        Some(Ipv4Addr::new(10, 0, 0, last).into())
    }

    #[tokio::test(start_paused = true)]
    async fn one_address_leaves_permits_to_others() {
        let sockets = Sockets::new(4, 0);
        let client = |from: u8| sockets.admit(address(from), false).unwrap().for_request();
        let mut greedy: Vec<_> = (0..3).map(|_| client(1).unwrap()).collect();
        let refused = client(1).err().unwrap();
        assert_eq!(refused, LimitReached::Address { max: 3, from: "10.0.0.1".to_owned() });
        let other = client(2).unwrap();
        assert_eq!(client(3).err(), Some(LimitReached::Clients { max: 4 }));
        drop(greedy.pop());
        drop((client(3).unwrap(), other));
        assert!(client(1).is_ok());
        drop(greedy);
        let taken = sockets.taken.lock();
        assert!(taken.clients == 0 && taken.by_address.is_empty() && taken.sockets.is_empty());
    }

    /// Otherwise idle connections would use up all file descriptors.
    #[tokio::test(start_paused = true)]
    async fn the_longest_idle_socket_makes_room() {
        let sockets = Sockets::new(1, 0);
        let admit = || sockets.admit(None, false);
        let open: Vec<_> = (0..=limits::SOCKETS_SPARE).map(|_| admit().unwrap()).collect();
        tokio::time::advance(Duration::from_millis(10)).await;
        let _client = open[0].for_request().unwrap();
        open[0].state().set_pinned(true);
        open[1].state().touch();
        let new = admit().unwrap();
        let closed = |permit: &ConnectionPermit| permit.state().evicted().now_or_never().is_some();
        assert!(closed(&open[2]), "the first idle connection without a database");
        assert!(!closed(&open[0]) && !closed(&open[1]) && !closed(&open[3]) && !closed(&new));
        open.iter().for_each(|permit| permit.state().set_pinned(true));
        new.state().set_pinned(true);
        assert!(admit().is_none(), "no connection is idle");
    }

    #[tokio::test(start_paused = true)]
    async fn few_descriptors_are_left_to_those_who_need_no_database() {
        let sockets = Sockets::new(100, 0);
        let idle = sockets.admit(None, false).unwrap();
        tokio::time::advance(limits::SOCKET_IDLE_MIN).await;
        let permit = sockets.admit(None, true).unwrap();
        assert!(idle.state().evicted().now_or_never().is_some());
        assert_eq!(permit.for_request().err(), Some(LimitReached::Descriptors));
        assert!(sockets.admit(None, true).is_some(), "the new connection is served");
    }
}
