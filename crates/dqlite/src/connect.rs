//! Connections to other members, through the host program's connect function.
//!
//! That function blocks, and go-dqlite runs only one call at a time, for up to 5 s. An election
//! cannot wait that long. So reachable members are dialed first, a slow failure causes a backoff,
//! and a socket that arrives after its dial has timed out is kept for the next dial.
//!
//! *Invariant*: one thread makes the calls, and none after the node's stop.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use futures::channel::oneshot;
use futures::future::BoxFuture;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};
use rustix::net::{AddressFamily, getsockname};
use tokio::net::{TcpStream, UnixStream};

use quire::client::{Dial, Stream};
use quire::internal::raft::connection::{NodeDial, prepare_tcp};

use crate::bind::with_port;

/// The function from `dqlite_node_set_connect_func`.
pub(crate) type ConnectFn = Arc<dyn Fn(&CStr) -> Option<OwnedFd> + Send + Sync>;

/// After a failed call, its address waits this many times as long as the call took.
const BACKOFF: u32 = 3;
const BACKOFF_MAX: Duration = Duration::from_secs(15);

/// Delay of the first call to an address, which may hang. A new leader dials all members at once,
/// and must reach those that have voted for it before their election timeout.
const FIRST_CALL_DELAY: Duration = Duration::from_millis(100);

/// Maximum age of a socket kept for the next dial. The other member soon closes an idle one.
const LATE_SOCKET_AGE_MAX: Duration = Duration::from_secs(3);

/// Above this number, addresses without a waiting attempt are forgotten.
const ADDRESSES_MAX: usize = 256;

#[derive(Default)]
struct Peer {
    /// A cancelled dial stays here, until the next dial replaces it.
    waiting: VecDeque<oneshot::Sender<OwnedFd>>,
    late_socket: Option<(Instant, OwnedFd)>,
    /// Set if the last call failed.
    retry_at: Option<Instant>,
    called_at: Option<Instant>,
    first_asked_at: Option<Instant>,
}

#[derive(Default)]
struct Queue {
    /// `None` after the stop.
    peers: Mutex<Option<BTreeMap<String, Peer>>>,
    changed: Condvar,
}

pub(crate) struct HostDialer {
    /// The node's address, and where it listens.
    own: (String, String),
    /// `None` if the program has set no connect function.
    queue: Option<Arc<Queue>>,
}

/// Dropping it waits for a running call, and ends the thread.
pub(crate) struct ConnectThread(Arc<Queue>, Option<JoinHandle<()>>);

impl Drop for ConnectThread {
    fn drop(&mut self) {
        *self.0.peers.lock() = None;
        self.0.changed.notify_one();
        let _ = self.1.take().map(JoinHandle::join);
    }
}

impl HostDialer {
    pub(crate) fn start(
        own: (String, String),
        connect: Option<ConnectFn>,
    ) -> io::Result<(HostDialer, Option<ConnectThread>)> {
        let Some(connect) = connect else { return Ok((HostDialer { own, queue: None }, None)) };
        let queue =
            Arc::new(Queue { peers: Mutex::new(Some(BTreeMap::new())), ..Queue::default() });
        let of = queue.clone();
        let thread =
            Builder::new().name("quire-connect".into()).spawn(move || of.serve(&connect))?;
        Ok((
            HostDialer { own, queue: Some(queue.clone()) },
            Some(ConnectThread(queue, Some(thread))),
        ))
    }
}

impl Dial for HostDialer {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            match &self.queue {
                // The program may be unable to dial itself: a single-node LXD has the address `1`.
                _ if address == self.own.0 => NodeDial.dial(&with_port(&self.own.1)).await,
                None => NodeDial.dial(&with_port(address)).await,
                // The function gives no reason. `ConnectionRefused` starts an election at once.
                Some(queue) => stream_of(queue.enqueue(address).await.map_err(|_| {
                    io::Error::new(
                        io::ErrorKind::ConnectionRefused,
                        "the host program cannot connect",
                    )
                })?),
            }
        })
    }

    fn has_relay(&self) -> bool {
        self.queue.is_some()
    }
}

fn stream_of(socket: OwnedFd) -> io::Result<Box<dyn Stream>> {
    ioctl_fionbio(&socket, true)?;
    if getsockname(&socket)?.address_family() == AddressFamily::UNIX {
        return Ok(Box::new(UnixStream::from_std(socket.into())?));
    }
    let tcp = TcpStream::from_std(socket.into())?;
    prepare_tcp(&tcp)?;
    Ok(Box::new(tcp))
}

impl Queue {
    /// Queues a dial. The receiver fails if no connection can be made.
    fn enqueue(&self, address: &str) -> oneshot::Receiver<OwnedFd> {
        let ((sender, receiver), mut peers) = (oneshot::channel(), self.peers.lock());
        let Some(peers) = peers.as_mut() else { return receiver };
        if peers.len() > ADDRESSES_MAX {
            peers.retain(|_, peer| !peer.waiting.is_empty());
        }
        let peer = peers.entry(address.to_owned()).or_default();
        if let Some((_, socket)) =
            peer.late_socket.take().filter(|(at, _)| at.elapsed() < LATE_SOCKET_AGE_MAX)
        {
            let _ = sender.send(socket);
        } else if peer.retry_at.is_none_or(|at| at <= Instant::now()) {
            peer.waiting.retain(|it| !it.is_canceled());
            peer.waiting.push_back(sender);
            peer.first_asked_at.get_or_insert_with(Instant::now);
            self.changed.notify_one();
        }
        receiver
    }

    fn serve(&self, connect: &ConnectFn) {
        let mut guard = self.peers.lock();
        while let Some(peers) = guard.as_mut() {
            let wanted = peers.iter().filter(|(_, peer)| !peer.waiting.is_empty());
            let Some((address, peer)) = wanted.min_by_key(|(_, peer)| peer.rank()) else {
                self.changed.wait(&mut guard);
                continue;
            };
            if let Some(due) = peer.first_call_due().filter(|due| Instant::now() < *due) {
                self.changed.wait_until(&mut guard, due);
                continue;
            }

            let address = address.clone();
            let began = Instant::now();
            let call = || connect(&CString::new(address.as_str()).ok()?);
            let socket = MutexGuard::unlocked(&mut guard, call);
            if let Some(peer) = guard.as_mut().and_then(|peers| peers.get_mut(&address)) {
                peer.deliver(socket.filter(|it| fcntl_setfd(it, FdFlags::CLOEXEC).is_ok()), began);
            }
        }
    }
}

impl Peer {
    /// Sorts peers by their last call: succeeded, never called, failed.
    fn rank(&self) -> impl Ord + use<> {
        (self.retry_at.is_some(), self.called_at.is_none(), self.called_at)
    }

    fn first_call_due(&self) -> Option<Instant> {
        Some(self.first_asked_at.filter(|_| self.called_at.is_none())? + FIRST_CALL_DELAY)
    }

    fn deliver(&mut self, socket: Option<OwnedFd>, began: Instant) {
        let now = Instant::now();
        self.called_at = Some(now);
        self.retry_at = socket.is_none().then(|| now + BACKOFF_MAX.min((now - began) * BACKOFF));
        let Some(mut socket) = socket else { return self.waiting.clear() };
        while let Some(sender) = self.waiting.pop_front() {
            let Err(unsent) = sender.send(socket) else { return };
            socket = unsent;
        }
        self.late_socket = Some((now, socket));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use futures::executor::block_on;

    use super::*;

    /// A connect function that reports each address, and waits for the test to choose the result.
    fn host() -> (Arc<Queue>, Receiver<String>, Sender<bool>, ConnectThread) {
        let ((called, calls), (answer, answers)) = (channel(), channel());
        let answers = Mutex::new(answers);
        let connect: ConnectFn = Arc::new(move |address| {
            called.send(address.to_str().unwrap().to_owned()).unwrap();
            let succeeds = answers.lock().recv() == Ok(true);
            succeeds.then(|| std::os::unix::net::UnixStream::pair().unwrap().0.into())
        });
        let (connector, thread) = HostDialer::start(Default::default(), Some(connect)).unwrap();
        (connector.queue.unwrap(), calls, answer, thread.unwrap())
    }

    #[test]
    fn a_member_that_worked_comes_before_one_that_failed() {
        let (queue, calls, answer, _thread) = host();
        let past = Instant::now();
        let failed = Peer { retry_at: Some(past), ..Peer::default() };
        queue.peers.lock().as_mut().unwrap().insert("dead".to_owned(), failed);
        let busy = queue.enqueue("busy");
        assert_eq!(calls.recv().unwrap(), "busy");
        let (dead, live) = (queue.enqueue("dead"), queue.enqueue("live"));
        [true, true, false].into_iter().for_each(|succeeds| answer.send(succeeds).unwrap());
        assert_eq!([busy, live, dead].map(|it| block_on(it).is_ok()), [true, true, false]);
        assert_eq!(calls.try_iter().collect::<Vec<_>>(), ["live", "dead"]);
    }

    #[test]
    fn a_member_that_worked_comes_before_an_unknown_one() {
        let (queue, calls, answer, _thread) = host();
        let worked = Peer { called_at: Some(Instant::now()), ..Peer::default() };
        queue.peers.lock().as_mut().unwrap().insert("voter".to_owned(), worked);
        let busy = queue.enqueue("busy");
        assert_eq!(calls.recv().unwrap(), "busy");
        let unknown = queue.enqueue("unknown");
        let voter = queue.enqueue("voter");
        [true, true, false].into_iter().for_each(|succeeds| answer.send(succeeds).unwrap());
        assert_eq!([busy, voter, unknown].map(|it| block_on(it).is_ok()), [true, true, false]);
    }

    #[test]
    fn a_late_socket_serves_the_next_attempt() {
        let (queue, calls, answer, _thread) = host();
        drop(queue.enqueue("slow"));
        calls.recv().unwrap();
        let other = queue.enqueue("other");
        [true, true].into_iter().for_each(|succeeds| answer.send(succeeds).unwrap());
        block_on(other).unwrap();
        assert!(queue.enqueue("slow").try_recv().unwrap().is_some());
        assert_eq!(calls.try_iter().collect::<Vec<_>>(), ["other"]);
    }

    #[test]
    fn a_member_that_took_long_to_fail_is_not_called_for_a_while() {
        let (queue, calls, _answer, _thread) = host();
        let mut peer = Peer::default();
        peer.deliver(None, Instant::now().checked_sub(Duration::from_secs(5)).unwrap());
        queue.peers.lock().as_mut().unwrap().insert("dead".to_owned(), peer);
        assert!(queue.enqueue("dead").try_recv().is_err() && calls.try_recv().is_err());
    }
}
