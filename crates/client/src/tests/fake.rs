//! A server for tests. It gives the answers that a test has queued, and records the requests that
//! it receives.
//!
//! A test that depends on a short timeout uses [`Fake::memory`] and a paused clock. The others have
//! long timeouts. So a stall of the machine changes no result.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener};
use tokio::task::JoinHandle;

use crate::wire::{
    FrameDecoder, Handshake, Header, NodeInfo, Request, Response, RowsEncoder, RowsEnd, Status,
    Value, ValueRef, code,
};
use crate::{ClusterId, Dial, Role, Stream};

#[derive(Clone, Debug)]
pub(crate) enum Reply {
    One(Response),
    /// An answer that takes this long.
    Late(Duration, Response),
    /// A query result in parts: `[2, 3]` sends a message with two rows, then one with three. The
    /// only column, `n`, counts up from 0 across all messages.
    Parts(Vec<usize>),
    /// The first half of the answer's bytes. Then the connection closes.
    Half(Response),
    Close,
    /// No answer to this request or to later requests on the connection.
    Hang,
    /// No answer until an Interrupt arrives. Then the server sends this response, if there is one,
    /// and answers the Interrupt with Empty.
    Stall(Option<Response>),
}

pub(crate) struct Fake {
    pub address: String,
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct Shared {
    leader: Mutex<String>,
    /// Queued answers by request type. If none is queued, the function `usual` makes the answer.
    replies: Mutex<HashMap<u8, VecDeque<Reply>>>,
    log: Mutex<Vec<Request>>,
    members: Mutex<Vec<NodeInfo>>,
    status: Mutex<Option<Status>>,
    accepted: AtomicUsize,
    open: AtomicUsize,
    is_frozen: AtomicBool,
    /// Dropping this sender closes all open connections.
    cut: Mutex<Option<tokio::sync::broadcast::Sender<()>>>,
    /// Version of Quire's extension of the dqlite protocol that the server supports. With `None`
    /// the server refuses Hello, as dqlite does.
    extension: Mutex<Option<u64>>,
    address: String,
    node: u64,
    cluster: Mutex<Option<ClusterId>>,
}

thread_local! {
    /// The running servers in memory, by address.
    static IN_MEMORY: RefCell<HashMap<String, Arc<Shared>>> = RefCell::default();
}

/// Connects to the servers that [`Fake::memory`] has made on this thread.
pub(crate) struct MemoryDial;

impl MemoryDial {
    /// Refuses new connections to `address`. Open connections stay.
    pub(crate) fn refuse(address: &str) {
        IN_MEMORY.with_borrow_mut(|servers| servers.remove(address));
    }
}

impl Dial for MemoryDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let shared = IN_MEMORY.with_borrow(|servers| servers.get(address).cloned());
            let (client, server) = tokio::io::duplex(64 << 10);
            connected(Box::new(server), &shared.ok_or(io::ErrorKind::ConnectionRefused)?);
            Ok(Box::new(client) as Box<dyn Stream>)
        })
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

/// Returns an address that refuses connections. Its port stays taken until the process ends,
/// because a client may still search after its test. It must not reach the server of another test.
pub(crate) fn reserve_port() -> SocketAddr {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    // This lets a listener bind the same port.
    socket.set_reuse_address(true).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    std::mem::forget(socket);
    address
}

impl Fake {
    /// Makes a server without sockets, for a test with a paused clock.
    pub(crate) fn memory() -> Fake {
        static MADE: AtomicUsize = AtomicUsize::new(0);
        let address = format!("memory-{}:1", MADE.fetch_add(1, Ordering::Relaxed));
        let fake = Fake::start(address.clone(), async |_| {});
        IN_MEMORY.with_borrow_mut(|servers| servers.insert(address, fake.shared.clone()));
        fake
    }

    pub(crate) fn is_in_memory(&self) -> bool {
        self.address.starts_with("memory-")
    }

    pub(crate) async fn tcp() -> Fake {
        let listener = TcpListener::bind(reserve_port()).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        Fake::start(address, async move |shared| {
            loop {
                connected(Box::new(listener.accept().await.unwrap().0), &shared);
            }
        })
    }

    pub(crate) async fn unix(address: &str) -> Fake {
        let path = match address.strip_prefix('@') {
            Some(name) => format!("\0{name}"),
            None => address.strip_prefix("unix:").unwrap_or(address).to_owned(),
        };
        let listener = UnixListener::bind(path).unwrap();
        Fake::start(address.to_owned(), async move |shared| {
            loop {
                connected(Box::new(listener.accept().await.unwrap().0), &shared);
            }
        })
    }

    fn start<F, A>(address: String, accept: F) -> Fake
    where
        F: FnOnce(Arc<Shared>) -> A,
        A: Future<Output = ()> + Send + 'static,
    {
        static NODES: AtomicU64 = AtomicU64::new(100);
        let node = NODES.fetch_add(1, Ordering::Relaxed);
        let shared = Arc::new(Shared { address: address.clone(), node, ..Shared::default() });
        *shared.leader.lock() = address.clone();
        *shared.cut.lock() = Some(tokio::sync::broadcast::channel(1).0);
        let task = tokio::spawn(accept(shared.clone()));
        Fake { address, shared, task }
    }

    /// Sets the leader that the server names. "" means that it knows none.
    pub(crate) fn follow(&self, leader: &str) {
        *self.shared.leader.lock() = leader.to_owned();
    }

    /// Sets the members that the server lists. Their ids count from 1.
    pub(crate) fn list(&self, members: &[(&str, Role)]) {
        let node = |(id, (address, role)): (u64, &(&str, Role))| NodeInfo {
            id,
            address: (*address).into(),
            role: Some(role.code()),
        };
        *self.shared.members.lock() = (1..).zip(members).map(node).collect();
    }

    /// Sets the answer to Status.
    pub(crate) fn tell(&self, status: Status) {
        *self.shared.status.lock() = Some(status);
    }

    pub(crate) fn extend(&self) {
        self.extend_to(1);
    }

    /// Makes the server support this version of Quire's extension of the dqlite protocol.
    pub(crate) fn extend_to(&self, version: u64) {
        *self.shared.extension.lock() = Some(version);
    }

    /// Makes the server report this cluster id.
    pub(crate) fn join(&self, cluster: u64) {
        self.extend_to(crate::wire::EXTENSION_VERSION);
        *self.shared.cluster.lock() = ClusterId::new(cluster);
    }

    /// Queues the answer to one request of this type. Queued answers are used in order.
    pub(crate) fn next(&self, kind: u8, reply: Reply) {
        self.shared.replies.lock().entry(kind).or_default().push_back(reply);
    }

    pub(crate) fn fail_next(&self, kind: u8, code: u64, text: &str) {
        self.next(kind, Reply::One(Response::failure(code, text)));
    }

    /// Closes all connections. The server still accepts new connections.
    pub(crate) fn cut(&self) {
        *self.shared.cut.lock() = Some(tokio::sync::broadcast::channel(1).0);
    }

    /// Stops reading and answering, like a paused process. New connections are still accepted.
    pub(crate) fn freeze(&self) {
        self.shared.is_frozen.store(true, Ordering::SeqCst);
    }

    /// Returns the received requests, except Leader, Cluster and Status.
    pub(crate) fn log(&self) -> Vec<Request> {
        let log = self.shared.log.lock();
        let search = |request: &&Request| {
            matches!(request, Request::Leader | Request::Cluster { .. } | Request::Status)
        };
        log.iter().filter(|request| !search(request)).cloned().collect()
    }

    pub(crate) fn sql(&self) -> Vec<String> {
        let sql = |request: &Request| match request {
            Request::ExecSql { sql, .. } | Request::QuerySql { sql, .. } => Some(sql.to_string()),
            _ => None,
        };
        self.shared.log.lock().iter().filter_map(sql).collect()
    }

    pub(crate) fn count(&self, kind: u8) -> usize {
        self.shared.log.lock().iter().filter(|request| request.kind() == kind).count()
    }

    pub(crate) fn accepted(&self) -> usize {
        self.shared.accepted.load(Ordering::SeqCst)
    }

    pub(crate) fn open(&self) -> usize {
        self.shared.open.load(Ordering::SeqCst)
    }

    /// Stops the server. No new connection is possible.
    pub(crate) async fn stop(mut self) -> String {
        self.task.abort();
        let _ = (&mut self.task).await;
        self.cut();
        self.address.clone()
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        self.task.abort();
        MemoryDial::refuse(&self.address);
    }
}

fn connected(stream: Box<dyn Stream>, shared: &Arc<Shared>) {
    shared.accepted.fetch_add(1, Ordering::SeqCst);
    shared.open.fetch_add(1, Ordering::SeqCst);
    let mut cut = shared.cut.lock().as_ref().unwrap().subscribe();
    let shared = shared.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = serve(stream, &shared) => {}
            _ = cut.recv() => {}
        }
        shared.open.fetch_sub(1, Ordering::SeqCst);
    });
}

async fn serve(mut stream: Box<dyn Stream>, shared: &Shared) -> Option<()> {
    let mut decoder = FrameDecoder::new(64 << 20);
    let mut greeted = false;
    let mut statements = 0;
    let mut stalled = None;
    let unless_frozen = async || {
        if shared.is_frozen.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
    };
    loop {
        unless_frozen().await;
        if !greeted && let Some(word) = decoder.handshake_word() {
            assert_eq!(Handshake::from_word(word), Some(Handshake::Current));
            greeted = true;
        }
        let frame = if greeted { decoder.next_frame().unwrap() } else { None };
        let Some(frame) = frame else {
            if stream.read_buf(decoder.space()).await.ok()? == 0 {
                return None;
            }
            continue;
        };
        let request = Request::decode(&frame).unwrap();
        shared.log.lock().push(request.clone());
        let reported = shared.replies.lock().get_mut(&request.kind()).and_then(VecDeque::pop_front);
        let reply = reported.unwrap_or_else(|| usual(shared, &request, &mut statements));
        let mut out = BytesMut::new();
        if let Request::Interrupt { .. } = request
            && let Some(response) = stalled.take().flatten()
        {
            Response::encode(&response, &mut out).unwrap();
        }
        match &reply {
            Reply::One(response) | Reply::Half(response) => response.encode(&mut out).unwrap(),
            Reply::Late(after, response) => {
                tokio::time::sleep(*after).await;
                unless_frozen().await;
                response.encode(&mut out).unwrap();
            }
            Reply::Parts(parts) => put_parts(&mut out, parts),
            Reply::Close => return None,
            Reply::Hang => std::future::pending().await,
            Reply::Stall(response) => stalled = Some(response.clone()),
        }
        if let Reply::Half(_) = reply {
            out.truncate(out.len() / 2);
        }
        stream.write_all(&out).await.ok()?;
        if let Reply::Half(_) = reply {
            return None;
        }
    }
}

fn usual(shared: &Shared, request: &Request, statements: &mut u32) -> Reply {
    Reply::One(match request {
        Request::Leader => {
            let leader = shared.leader.lock();
            let id = if *leader == shared.address { shared.node } else { 1 };
            Response::Node { id, address: leader.as_str().into() }
        }
        Request::Open { .. } => Response::Db { id: 0 },
        Request::Prepare { .. } => {
            *statements += 1;
            let statement = *statements - 1;
            Response::Stmt { database: 0, statement, params: 1, tail: None }
        }
        Request::Exec { .. } | Request::ExecSql { .. } => {
            Response::Result { last_insert_id: 7, rows_affected: 1 }
        }
        Request::Query { .. } | Request::QuerySql { .. } => return Reply::Parts(vec![1]),
        Request::Batch { statements, .. } => {
            let mut out = BytesMut::new();
            let mut encoder = RowsEncoder::new([&b"last_insert_rowid"[..], b"changes"]);
            encoder.begin(&mut out);
            for row in 1..=statements.len() {
                let rowid = ValueRef::Integer(i64::try_from(row).unwrap());
                encoder.row(&mut out, &[rowid, ValueRef::Integer(1)]).unwrap();
            }
            encoder.finish(&mut out, RowsEnd::Done).unwrap();
            Response::Rows(out.split_off(Header::BYTES).freeze())
        }
        Request::Cluster { .. } => Response::Nodes { nodes: shared.members.lock().clone() },
        Request::Status => match shared.status.lock().clone() {
            Some(status) => Response::StatusOk(status),
            None => Response::failure(code::PARSE, code::UNKNOWN_REQUEST),
        },
        Request::Hello { .. } => match *shared.extension.lock() {
            Some(version) => {
                Response::HelloOk { version, node: shared.node, cluster: *shared.cluster.lock() }
            }
            None => Response::failure(code::PARSE, code::UNKNOWN_REQUEST),
        },
        _ => Response::Empty,
    })
}

fn put_parts(out: &mut BytesMut, parts: &[usize]) {
    let mut encoder = RowsEncoder::new([&b"n"[..]]);
    let mut n = 0;
    for (at, rows) in parts.iter().enumerate() {
        encoder.begin(out);
        for _ in 0..*rows {
            encoder.row(out, &[ValueRef::Integer(n)]).unwrap();
            n += 1;
        }
        let end = if at + 1 == parts.len() { RowsEnd::Done } else { RowsEnd::Part };
        encoder.finish(out, end).unwrap();
    }
}

/// Returns the rows that [`Reply::Parts`] sends.
pub(crate) fn counted(rows: i64) -> Vec<Vec<Value>> {
    (0..rows).map(|n| vec![Value::Integer(n)]).collect()
}
