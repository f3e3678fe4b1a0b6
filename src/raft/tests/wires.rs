//! Both sides of the peer protocol over pipes in memory. The test replaces consensus with a fake.

mod appends;
mod core;
mod requests;
mod snapshots;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use openraft::RaftNetworkFactory;
use openraft::network::RPCOption;
use openraft::network::v2::RaftNetworkV2;
use parking_lot::Mutex;
use tokio::io::AsyncReadExt;
use tokio::sync::oneshot;

use super::super::config::RaftTimeouts;
use super::super::lease::LeaseGuard;
use super::super::snapshot::*;
use super::super::types::*;
use crate::raft::codec::frames::{Channel, PREAMBLE};
use crate::raft::codec::messages::{PeerRefusal, PeerRequest};
use crate::raft::snapshot::transfer;
use crate::raft::transport::append::AppendClient;
use crate::raft::transport::calls::{CallClient, CallError};
use crate::raft::transport::connection::{LocalIdentity, PeerConnection, connect};
use crate::raft::transport::network::Network;
use crate::raft::transport::pause::Pauses;
use crate::raft::transport::peers::{ConsensusStopped, PeerHandler, PeerHooks, PeerRaft, serve};
use quire_base::{DatabaseId, Env, Executor, MemberInfo, Role};
use quire_client::{Dial, Stream};
use quire_fake_disk::FakeDisk;
use quire_store::log::{Log, LogId, LogOptions, Vote};

const CLUSTER: u64 = 77;

/// Beginning of a command that the receiver does not know.
const UNKNOWN: &[u8] = b"from next year";

/// Test double for consensus. Answers appends at once, or when the test says so.
#[derive(Default)]
struct FakeRaft {
    handed: Mutex<Vec<u64>>,
    /// Number of appends with the first entries of a log.
    firsts: AtomicU64,
    /// Index of the last entry, if the log is behind. The next matching append clears it.
    log_end: Mutex<Option<u64>>,
    held: Mutex<Option<Vec<oneshot::Sender<AppendAnswer>>>>,
    installed: Mutex<Option<Vec<u8>>>,
}

impl PeerRaft for FakeRaft {
    fn append(
        &self,
        request: AppendRequest,
    ) -> BoxFuture<'static, Result<AppendAnswer, ConsensusStopped>> {
        let index = request.entries.first().map_or(0, |entry| entry.log_id.index);
        self.handed.lock().push(index);
        let is_first = request.prev_log_id.is_none() && !request.entries.is_empty();
        self.firsts.fetch_add(is_first.into(), Ordering::SeqCst);
        let mut log_end = self.log_end.lock();
        if log_end.is_some_and(|last| index > last + 1) {
            return Box::pin(async { Ok(AppendAnswer::Conflict) });
        }
        log_end.take_if(|_| index > 0);
        match &mut *self.held.lock() {
            None => Box::pin(async { Ok(AppendAnswer::Success) }),
            Some(held) => {
                let (tell, receiver) = oneshot::channel();
                held.push(tell);
                Box::pin(async { receiver.await.map_err(|_| ConsensusStopped("test".to_owned())) })
            }
        }
    }

    fn vote(
        &self,
        request: VoteRequest,
    ) -> BoxFuture<'static, Result<VoteAnswer, ConsensusStopped>> {
        let behind = self.log_end.lock().map(|index| raft_log_id(LogId { term: 1, index }));
        let last = behind.or(request.last_log_id);
        Box::pin(async move { Ok(VoteAnswer::new(request.vote, last, true)) })
    }

    fn pre_vote(
        &self,
        request: VoteRequest,
    ) -> BoxFuture<'static, Result<VoteAnswer, ConsensusStopped>> {
        self.vote(request)
    }

    fn transfer(
        &self,
        _: TransferRequest,
    ) -> BoxFuture<'static, Result<TransferAnswer, ConsensusStopped>> {
        Box::pin(async { Ok(Ok(())) })
    }

    fn install(
        &self,
        vote: RaftVote,
        snapshot: Snapshot,
    ) -> BoxFuture<'static, Result<RaftVote, ConsensusStopped>> {
        let SnapshotHandle::Ready(ReadySnapshot(token)) = snapshot.snapshot else { panic!() };
        *self.installed.lock() = Some(*token.downcast().unwrap());
        Box::pin(async move { Ok(vote) })
    }
}

/// Pages that the receiver of a snapshot keeps between attempts.
type Incoming = Arc<Mutex<HashMap<(DatabaseId, u32), Vec<u8>>>>;

#[derive(Default)]
struct Hooks {
    is_full: AtomicBool,
    incoming: Incoming,
    received: Arc<AtomicU64>,
}

impl PeerHooks for Hooks {
    fn call(
        &self,
        from: u64,
        kind: u8,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, PeerRefusal>> {
        Box::pin(async move {
            match kind {
                0 => Err(PeerRefusal::new(format!("not for node {from}"))),
                ms => {
                    tokio::time::sleep(Duration::from_millis(ms.into())).await;
                    Ok(body)
                }
            }
        })
    }

    fn open_sink(&self, _: u64) -> io::Result<Box<dyn SnapshotSink>> {
        let (incoming, received) = (self.incoming.clone(), self.received.clone());
        Ok(Box::new(Sink { offer: None, incoming, received }))
    }

    fn supports_command(&self, command: &Command) -> bool {
        !command.0.starts_with(UNKNOWN)
    }

    fn join_cluster(&self, cluster: u64) -> io::Result<()> {
        if cluster == CLUSTER { Ok(()) } else { Err(io::Error::other("not asked to join")) }
    }

    fn room_bytes(&self) -> u64 {
        if self.is_full.load(Ordering::SeqCst) { 0 } else { 4_321_000 }
    }
}

fn handler(node: u64, cluster: u64, fresh: bool) -> (Arc<PeerHandler>, Arc<FakeRaft>, Arc<Hooks>) {
    let (fake_raft, hooks) = (Arc::new(FakeRaft::default()), Arc::new(Hooks::default()));
    let lease = LeaseGuard::at_start(Env::real().clock, &RaftTimeouts::default(), fresh);
    let handler = PeerHandler {
        raft: fake_raft.clone(),
        identity: LocalIdentity::new(node, cluster),
        lease: Arc::new(lease),
        campaigns: Arc::default(),
        hooks: hooks.clone(),
        executor: Executor::Threads,
        refused: Mutex::default(),
    };
    (Arc::new(handler), fake_raft, hooks)
}

/// Connects to a handler in this process. Can cut a stream after a number of bytes.
struct Pipes {
    handler: Arc<PeerHandler>,
    buffer_bytes: usize,
    down: AtomicBool,
    cut_after: Mutex<Option<u64>>,
}

impl Pipes {
    fn to(handler: &Arc<PeerHandler>) -> Arc<Pipes> {
        let handler = handler.clone();
        let (down, cut_after) = (AtomicBool::new(false), Mutex::new(None));
        Arc::new(Pipes { handler, buffer_bytes: 4096, down, cut_after })
    }
}

impl Dial for Pipes {
    fn dial<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        if self.down.load(Ordering::SeqCst) {
            return Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) });
        }
        let (mut near, far) = tokio::io::duplex(self.buffer_bytes);
        let (ours, mut relay) = tokio::io::duplex(self.buffer_bytes);
        let handler = self.handler.clone();
        let cut = self.cut_after.lock().take();
        tokio::spawn(async move {
            let mut far = far;
            let mut preamble = [0; 8];
            far.read_exact(&mut preamble).await.unwrap();
            assert_eq!(preamble, PREAMBLE);
            let _ = serve(far, handler, |_| Ok(()), |_| ()).await;
        });
        tokio::spawn(async move {
            match cut {
                None => drop(tokio::io::copy_bidirectional(&mut near, &mut relay).await),
                Some(bytes) => {
                    let (mut near_read, mut near_write) = tokio::io::split(near);
                    let (relay_read, mut relay_write) = tokio::io::split(relay);
                    let mut some = relay_read.take(bytes);
                    tokio::select! {
                        () = async {
                            let _ = tokio::io::copy(&mut some, &mut near_write).await;
                            tokio::time::sleep(Duration::from_millis(20)).await;
                        } => {}
                        _ = tokio::io::copy(&mut near_read, &mut relay_write) => {}
                    }
                }
            }
        });
        Box::pin(async move { Ok(Box::new(ours) as Box<dyn Stream>) })
    }
}

fn append_of(index: u64, payload: usize) -> AppendRequest {
    AppendRequest {
        vote: raft_vote(Vote { term: 1, node: 1, committed: true }),
        prev_log_id: Some(raft_log_id(LogId { term: 1, index: index - 1 })),
        entries: vec![RaftEntry {
            log_id: raft_log_id(LogId { term: 1, index }),
            payload: openraft::EntryPayload::Normal(Command(vec![1; payload].into())),
        }],
        leader_commit: None,
    }
}

fn client(pipes: &Arc<Pipes>) -> (AppendClient, Arc<AtomicU64>) {
    client_with(pipes, Arc::default())
}

fn client_with(pipes: &Arc<Pipes>, shared: Arc<Pauses>) -> (AppendClient, Arc<AtomicU64>) {
    let room = Arc::new(AtomicU64::new(0));
    let (identity, address) = (LocalIdentity::new(1, CLUSTER), "pipe".to_owned());
    (AppendClient::new(pipes.clone(), identity, 2, address, room.clone(), shared), room)
}

fn hash(number: u32, content: &[u8]) -> PageHash {
    xxhash_rust::xxh3::xxh3_128_with_seed(content, u64::from(number))
}

struct Sink {
    offer: Option<SnapshotOffer>,
    incoming: Incoming,
    received: Arc<AtomicU64>,
}

impl SnapshotSink for Sink {
    fn begin(&mut self, offer: &SnapshotOffer) -> io::Result<()> {
        if offer.databases.iter().any(|database| &database.description[..] == b"refuse me") {
            return Err(io::Error::other("this disk is too small"));
        }
        self.offer = Some(offer.clone());
        Ok(())
    }

    fn missing(
        &mut self,
        database: DatabaseId,
        first: u32,
        hashes: &[PageHash],
    ) -> io::Result<Vec<PageRange>> {
        let incoming = self.incoming.lock();
        let mut missing: Vec<PageRange> = Vec::new();
        for (number, wanted) in (first..).zip(hashes) {
            let have = incoming.get(&(database, number));
            if have.is_some_and(|content| hash(number, content) == *wanted) {
                continue;
            }
            match missing.last_mut() {
                Some(range) if range.first + range.count == number => range.count += 1,
                _ => missing.push(PageRange { first: number, count: 1 }),
            }
        }
        Ok(missing)
    }

    fn receive(&mut self, database: DatabaseId, first: u32, pages: &[u8]) -> io::Result<()> {
        let offer = self.offer.as_ref().unwrap();
        let database = offer.databases.iter().find(|offer| offer.id == database).unwrap();
        let mut incoming = self.incoming.lock();
        for (number, page) in (first..).zip(pages.chunks(database.page_bytes as usize)) {
            self.received.fetch_add(1, Ordering::SeqCst);
            incoming.insert((database.id, number), page.to_vec());
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> io::Result<ReadySnapshot> {
        let incoming = self.incoming.lock();
        let mut all: Vec<u8> = Vec::new();
        for database in &self.offer.as_ref().unwrap().databases {
            for number in 1..=database.page_count {
                all.extend(incoming.get(&(database.id, number)).unwrap());
            }
        }
        Ok(ReadySnapshot(Box::new(all)))
    }
}
