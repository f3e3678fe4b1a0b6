//! A relay between nodes, and between clients and nodes, that causes network faults. Each node
//! announces the relay's address and listens at another one (`quire serve --listen`). So all
//! traffic to a node passes the relay.
//!
//! The first frame of a node's connection names the node (the hello of docs/format.md, "Peer
//! frames"). The relay passes this frame on unchanged. A connection without a hello belongs to a
//! client. A *party* is one node, or all clients together. Each direction between two parties has
//! its own [`Link`]: open or cut, quick or slow. A *stall* delays data, as a lost TCP packet does.
//! A *reset* breaks the connection.
//!
//! A cut link loses no bytes, like TCP. The bytes wait in the relay and in the kernel until the
//! link is healed or the connection is reset. A new connection over a cut link waits, too.
//!
//! *Invariant*: bytes leave in the order in which they came, or the connection breaks. The relay
//! stops reading from one side while it holds [`HELD_BYTES_MAX`] from that side.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::TcpListener as StdListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use quire::internal::raft::frames::{HEADER_BYTES, HELLO_BYTES_MAX, Header, Hello, PREAMBLE, kind};
use quire_base::{Randomness, SplitMix};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

/// Party number that all clients share. The party number of a node is its id.
pub const CLIENTS: usize = 0;

/// Limit of bytes that the relay holds for one direction, besides the kernel's buffers.
pub const HELD_BYTES_MAX: usize = 1 << 20;

const READ_BYTES: usize = 32 << 10;

/// Extra delay of stalled data. It imitates TCP's retransmission timeout after a lost packet.
const STALL: Duration = Duration::from_millis(200);

/// Behaviour of one direction between two parties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// True when bytes pass, false when the link is cut.
    pub open: bool,
    pub latency: Duration,
    /// Limit of a random delay on top of `latency`. The delay is drawn for each piece of data,
    /// which is the bytes of one read from the socket.
    pub jitter: Duration,
    /// Chance that a piece of data stalls, per 1,000.
    pub stalls: u64,
    /// Chance that a piece of data causes a reset, per 10,000.
    pub resets: u64,
}

/// Current state of a link. Each connection over the link watches this state for changes.
#[derive(Clone, Copy)]
struct RelayLinkState {
    link: Link,
    /// Number of calls of `Relay::reset` for this link. A connection breaks when it sees this
    /// number change.
    epoch: u64,
}

impl Link {
    pub const QUICK: Link =
        Link { open: true, latency: Duration::ZERO, jitter: Duration::ZERO, stalls: 0, resets: 0 };

    pub const CUT: Link = Link { open: false, ..Link::QUICK };
}

/// The relay, with a listener for each node. Dropping the relay ends the listeners.
pub struct Relay {
    shared: Arc<Shared>,
    /// The host in the addresses that nodes announce.
    host: &'static str,
    listeners: Mutex<BTreeMap<usize, (String, AbortHandle)>>,
}

struct Shared {
    links: Mutex<BTreeMap<(usize, usize), watch::Sender<RelayLinkState>>>,
    chance: SplitMix,
    bytes: AtomicU64,
    stalls: AtomicU64,
    resets: AtomicU64,
}

impl Relay {
    /// Creates a relay without nodes. Random faults are drawn from `seed`.
    pub fn new(seed: u64) -> Relay {
        let shared = Shared {
            links: Mutex::default(),
            chance: SplitMix::new(seed),
            bytes: AtomicU64::new(0),
            stalls: AtomicU64::new(0),
            resets: AtomicU64::new(0),
        };
        Relay { shared: Arc::new(shared), host: "127.0.0.1", listeners: Mutex::default() }
    }

    /// Makes the nodes announce a name, which their peers must look up.
    pub fn use_names(&mut self) {
        self.host = "localhost";
    }

    /// Starts a listener that forwards connections to node `to` at the address `target`. Returns
    /// the listener's address, which the node must announce as its own. Must run within a tokio
    /// runtime.
    pub fn add(&self, to: usize, target: &str) -> io::Result<String> {
        let listener = StdListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let address = format!("{}:{}", self.host, listener.local_addr()?.port());
        let listener = TcpListener::from_std(listener)?;
        let accepting = accept(listener, to, target.to_owned(), self.shared.clone());
        let task = tokio::spawn(accepting).abort_handle();
        if let Some((_, before)) = self.listeners.lock().insert(to, (address.clone(), task)) {
            before.abort();
        }
        Ok(address)
    }

    /// Sets the link from party `from` to party `to`. Existing connections are affected, too.
    pub fn set(&self, from: usize, to: usize, link: Link) {
        self.shared.sender(from, to).send_modify(|carried| carried.link = link);
    }

    pub fn set_both(&self, a: usize, b: usize, link: Link) {
        self.set(a, b, link);
        self.set(b, a, link);
    }

    /// Resets the connections between two parties.
    pub fn reset(&self, a: usize, b: usize) {
        for (from, to) in [(a, b), (b, a)] {
            self.shared.sender(from, to).send_modify(|carried| carried.epoch += 1);
        }
    }

    /// Breaks all connections to node `to` and refuses new ones, as if its process had died.
    pub fn refuse(&self, to: usize) {
        self.listeners.lock().get(&to).inspect(|(_, task)| task.abort());
    }

    pub fn heal(&self) {
        for carried in self.shared.links.lock().values() {
            carried.send_modify(|carried| carried.link = Link::QUICK);
        }
    }

    /// Returns the numbers of relayed bytes, stalls and random resets.
    pub fn counts(&self) -> [(&'static str, u64); 3] {
        let Shared { bytes, stalls, resets, .. } = &*self.shared;
        let of = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        [("relayed bytes", of(bytes)), ("stalls", of(stalls)), ("resets", of(resets))]
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        for (_, task) in self.listeners.lock().values() {
            task.abort();
        }
    }
}

impl Shared {
    fn sender(&self, from: usize, to: usize) -> watch::Sender<RelayLinkState> {
        let mut links = self.links.lock();
        links
            .entry((from, to))
            .or_insert_with(|| watch::Sender::new(RelayLinkState { link: Link::QUICK, epoch: 0 }))
            .clone()
    }

    fn link(&self, from: usize, to: usize) -> watch::Receiver<RelayLinkState> {
        self.sender(from, to).subscribe()
    }

    /// Returns true with the probability `often / of`.
    fn happens(&self, often: u64, of: u64) -> bool {
        often > 0 && self.chance.next_u64() % of < often
    }
}

async fn accept(listener: TcpListener, to: usize, target: String, shared: Arc<Shared>) {
    // Dropping this set ends the connections.
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(carry(stream, to, target.clone(), shared.clone()));
                }
                // The process is probably out of file descriptors. Waits for connections to close,
                // then tries again.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Forwards one connection until it ends. An error on one side resets both sides.
async fn carry(mut near: TcpStream, to: usize, target: String, shared: Arc<Shared>) {
    let Ok((from, first)) = who(&mut near).await else { return abort(&near) };
    let (mut forth, mut back) = (shared.link(from, to), shared.link(to, from));
    let dialled = async {
        for link in [&mut forth, &mut back] {
            link.wait_for(|carried| carried.link.open).await.map_err(io::Error::other)?;
        }
        TcpStream::connect(target).await
    };
    let far = tokio::select! {
        far = dialled => far,
        () = gone(&near) => return,
    };
    let Ok(mut far) = far else { return abort(&near) };
    if far.set_nodelay(true).is_ok() && near.set_nodelay(true).is_ok() {
        let (near_read, near_write) = near.split();
        let (far_read, far_write) = far.split();
        let there = Flow::new(near_read, far_write, forth, &shared, first).run();
        let here = Flow::new(far_read, near_write, back, &shared, Bytes::new()).run();
        if tokio::try_join!(there, here).is_ok() {
            return;
        }
    }
    abort(&near);
    abort(&far);
}

/// Makes the stream end with a reset instead of an orderly close.
fn abort(stream: &TcpStream) {
    let _ = stream.set_zero_linger();
}

/// Waits until the dialling side closes the connection. Never returns if the socket has unread
/// data, which the relay must still forward.
async fn gone(near: &TcpStream) {
    let mut byte = [0];
    if let Ok(1..) = near.peek(&mut byte).await {
        std::future::pending::<()>().await;
    }
}

/// Returns the party that dialled, and the bytes that were read to identify this party.
async fn who(near: &mut TcpStream) -> io::Result<(usize, Bytes)> {
    let mut first = BytesMut::zeroed(PREAMBLE.len());
    near.read_exact(&mut first).await?;
    if first[..] != PREAMBLE {
        return Ok((CLIENTS, first.freeze()));
    }
    let mut bytes = [0; HEADER_BYTES];
    near.read_exact(&mut bytes).await?;
    first.put_slice(&bytes);
    let header = Header::parse(&bytes, HELLO_BYTES_MAX)?;
    let mut body = vec![0; header.body_bytes];
    near.read_exact(&mut body).await?;
    first.put_slice(&body);
    header.check(&body)?;
    if header.kind != kind::HELLO {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let from = Hello::decode(body.into())?.from;
    Ok((usize::try_from(from).map_err(io::Error::other)?, first.freeze()))
}

/// One direction of a connection.
struct Flow<'a> {
    from: ReadHalf<'a>,
    to: WriteHalf<'a>,
    link: watch::Receiver<RelayLinkState>,
    shared: &'a Shared,
    /// Waiting bytes, each with the time when they are due.
    held: VecDeque<(Instant, Bytes)>,
    held_bytes: usize,
    epoch: u64,
}

impl<'a> Flow<'a> {
    fn new(
        from: ReadHalf<'a>,
        to: WriteHalf<'a>,
        link: watch::Receiver<RelayLinkState>,
        shared: &'a Shared,
        first: Bytes,
    ) -> Flow<'a> {
        let epoch = link.borrow().epoch;
        let mut flow = Flow { from, to, link, shared, held: VecDeque::new(), held_bytes: 0, epoch };
        if !first.is_empty() {
            flow.held_bytes = first.len();
            flow.held.push_back((Instant::now(), first));
        }
        flow
    }

    /// Passes on all bytes and the end of the stream.
    async fn run(mut self) -> io::Result<()> {
        let mut buffer = BytesMut::new();
        let mut ended = false;
        loop {
            let RelayLinkState { link, epoch } = *self.link.borrow_and_update();
            if epoch != self.epoch {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            if link.open {
                self.write_due().await?;
            }
            if ended && self.held.is_empty() {
                return self.to.shutdown().await;
            }
            let due = self.held.front().filter(|_| link.open).map(|(due, _)| *due);
            buffer.reserve(READ_BYTES);
            let mut room = (&mut buffer).limit(READ_BYTES);
            tokio::select! {
                changed = self.link.changed() => changed.map_err(io::Error::other)?,
                read = self.from.read_buf(&mut room),
                    if !ended && self.held_bytes < HELD_BYTES_MAX => match read? {
                    0 => ended = true,
                    _ => self.hold(buffer.split().freeze(), &link)?,
                },
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now)),
                    if due.is_some() => {}
            }
        }
    }

    fn hold(&mut self, bytes: Bytes, link: &Link) -> io::Result<()> {
        let shared = self.shared;
        if shared.happens(link.resets, 10_000) {
            shared.resets.fetch_add(1, Ordering::Relaxed);
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let mut due = Instant::now() + link.latency;
        if !link.jitter.is_zero() {
            let nanos = u64::try_from(link.jitter.as_nanos()).unwrap_or(u64::MAX);
            due += Duration::from_nanos(shared.chance.next_u64() % nanos);
        }
        if shared.happens(link.stalls, 1000) {
            shared.stalls.fetch_add(1, Ordering::Relaxed);
            due += STALL;
        }
        if let Some((last, _)) = self.held.back() {
            due = due.max(*last);
        }
        self.held_bytes += bytes.len();
        self.held.push_back((due, bytes));
        Ok(())
    }

    async fn write_due(&mut self) -> io::Result<()> {
        while let Some((due, bytes)) = self.held.front() {
            if *due > Instant::now() {
                break;
            }
            self.to.write_all(bytes).await?;
            self.shared.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            self.held_bytes -= bytes.len();
            self.held.pop_front();
        }
        Ok(())
    }
}
