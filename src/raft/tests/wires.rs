//! Both sides of the peer protocol over pipes in memory. The test plays the part of consensus.

mod core;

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
use crate::raft::transport::connection::{Identity, PeerConnection, connect};
use crate::raft::transport::network::Network;
use crate::raft::transport::pause::Pauses;
use crate::raft::transport::peers::{PeerHandler, PeerHooks, PeerRaft, Stopped, serve};
use quire_base::{DatabaseId, Env, Executor, MemberInfo, Role};
use quire_client::{Dial, Stream};
use quire_fake_disk::FakeDisk;
use quire_store::log::{Log, LogId, LogOptions, Vote};

const CLUSTER: u64 = 77;

/// Beginning of a command that the receiver does not know.
const UNKNOWN: &[u8] = b"from next year";

/// Test double for consensus. Answers appends at once, or when the test says so.
#[derive(Default)]
struct Door {
    handed: Mutex<Vec<u64>>,
    /// Number of appends with the first entries of a log.
    firsts: AtomicU64,
    /// Index of the last entry, if the log is behind. The next append that fits ends that.
    log_end: Mutex<Option<u64>>,
    held: Mutex<Option<Vec<oneshot::Sender<AppendAnswer>>>>,
    installed: Mutex<Option<Vec<u8>>>,
}

impl PeerRaft for Door {
    fn append(&self, request: AppendRequest) -> BoxFuture<'static, Result<AppendAnswer, Stopped>> {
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
                Box::pin(async { receiver.await.map_err(|_| Stopped("test".to_owned())) })
            }
        }
    }

    fn vote(&self, request: VoteRequest) -> BoxFuture<'static, Result<VoteAnswer, Stopped>> {
        let behind = self.log_end.lock().map(|index| raft_log_id(LogId { term: 1, index }));
        let last = behind.or(request.last_log_id);
        Box::pin(async move { Ok(VoteAnswer::new(request.vote, last, true)) })
    }

    fn pre_vote(&self, request: VoteRequest) -> BoxFuture<'static, Result<VoteAnswer, Stopped>> {
        self.vote(request)
    }

    fn transfer(&self, _: TransferRequest) -> BoxFuture<'static, Result<TransferAnswer, Stopped>> {
        Box::pin(async { Ok(Ok(())) })
    }

    fn install(
        &self,
        vote: RaftVote,
        snapshot: Snapshot,
    ) -> BoxFuture<'static, Result<RaftVote, Stopped>> {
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

    fn knows(&self, command: &Command) -> bool {
        !command.0.starts_with(UNKNOWN)
    }

    fn join_cluster(&self, cluster: u64) -> io::Result<()> {
        if cluster == CLUSTER { Ok(()) } else { Err(io::Error::other("not asked to join")) }
    }

    fn room_bytes(&self) -> u64 {
        if self.is_full.load(Ordering::SeqCst) { 0 } else { 4_321_000 }
    }
}

fn handler(node: u64, cluster: u64, fresh: bool) -> (Arc<PeerHandler>, Arc<Door>, Arc<Hooks>) {
    let (door, hooks) = (Arc::new(Door::default()), Arc::new(Hooks::default()));
    let lease = LeaseGuard::at_start(Env::real().clock, &RaftTimeouts::default(), fresh);
    let handler = PeerHandler {
        raft: door.clone(),
        identity: Identity::new(node, cluster),
        lease: Arc::new(lease),
        campaigns: Arc::default(),
        hooks: hooks.clone(),
        executor: Executor::Threads,
        refused: Mutex::default(),
    };
    (Arc::new(handler), door, hooks)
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
    let (identity, address) = (Identity::new(1, CLUSTER), "pipe".to_owned());
    (AppendClient::new(pipes.clone(), identity, 2, address, room.clone(), shared), room)
}

#[tokio::test]
async fn appends_flow_without_waiting_and_answers_come_in_order() {
    let (handler, door, _) = handler(2, CLUSTER, true);
    *door.held.lock() = Some(Vec::new());
    let pipes = Pipes::to(&handler);
    let (mut client, room) = client(&pipes);
    let input = stream::iter((1..=200u64).map(|index| append_of(index, 3000)));
    let mut answers = Box::pin(client.session(input).await.unwrap());
    let mut next = 1;
    while next <= 200 {
        // The test answers no append until 64 are in flight, which is the limit, or all are sent.
        let due = (next + 63).min(200) as usize;
        while door.handed.lock().len() < due {
            let _ = tokio::time::timeout(Duration::from_millis(1), answers.next()).await;
        }
        tokio::task::yield_now().await;
        assert_eq!(door.handed.lock().len(), due);
        let held: Vec<_> = door.held.lock().as_mut().unwrap().drain(..).collect();
        // The last append is answered first, but the client gets the answers in order.
        let count = held.len() as u64;
        for tell in held.into_iter().rev() {
            tell.send(AppendAnswer::Success).unwrap();
        }
        for _ in 0..count {
            let last = answers.next().await.unwrap().unwrap().unwrap();
            assert_eq!(last.unwrap().index, next);
            next += 1;
        }
    }
    assert!(answers.next().await.is_none());
    assert_eq!(*door.handed.lock(), (1..=200).collect::<Vec<u64>>());
    assert_eq!(room.load(Ordering::SeqCst), 4_321_000);
}

/// A follower with a full disk restarts far behind. Many appends at once would use up the space
/// that its next start needs.
#[tokio::test(start_paused = true)]
async fn a_full_disk_takes_one_append_at_a_time() {
    let (handler, door, hooks) = handler(2, CLUSTER, true);
    hooks.is_full.store(true, Ordering::SeqCst);
    *door.held.lock() = Some(Vec::new());
    let (mut client, _) = client(&Pipes::to(&handler));
    let input = stream::iter((1..=5).map(|index| append_of(index, 10)));
    let mut answers = Box::pin(client.session(input).await.unwrap());
    assert!(tokio::time::timeout(Duration::from_secs(1), answers.next()).await.is_err());
    assert_eq!(*door.handed.lock(), [1]);
}

/// A newer member sends an unknown command. In the log it could not be applied, and would make the
/// node exit at each start.
#[tokio::test]
async fn an_unknown_command_does_not_come_into_the_log() {
    let (handler, door, _) = handler(2, CLUSTER, true);
    let (mut client, _) = client(&Pipes::to(&handler));
    let mut strange = append_of(1, 3000);
    strange.entries[0].payload = openraft::EntryPayload::Normal(Command(UNKNOWN.into()));
    let mut answers = Box::pin(client.session(stream::iter([strange])).await.unwrap());
    assert!(matches!(answers.next().await, None | Some(Err(_))));
    assert!(door.handed.lock().is_empty());
    assert!(handler.refused.lock().contains("start a newer quire here"));
}

#[tokio::test]
async fn a_dropped_session_leaves_the_connection_usable() {
    let (handler, door, _) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    for round in 0..20u64 {
        *door.held.lock() = Some(Vec::new());
        {
            let input = stream::iter((1..=3).map(|index| append_of(round * 10 + index, 10)));
            let mut answers = Box::pin(client.session(input).await.unwrap());
            let cut = Duration::from_millis(5);
            assert!(tokio::time::timeout(cut, answers.next()).await.is_err());
        }
        if let Some(held) = door.held.lock().take() {
            held.into_iter().for_each(|tell| tell.send(AppendAnswer::Conflict).unwrap());
        }
        let input = stream::iter([append_of(round * 10 + 9, 10)]);
        let answers: Vec<_> = client.session(input).await.unwrap().collect().await;
        assert_eq!(answers.len(), 1);
        let last = answers[0].as_ref().unwrap().as_ref().unwrap();
        assert_eq!(last.unwrap().index, round * 10 + 9);
        pipes.down.store(true, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn a_connection_that_broke_idle_is_opened_again() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    for round in 1..=3u64 {
        // The three numbers are the bytes of the preamble, the handshake frame and one append. The
        // pipe passes these bytes and closes 20 ms later, while the connection is idle.
        *pipes.cut_after.lock() = Some(8 + 55 + 103);
        let input = stream::iter([append_of(round, 10)]);
        let answers: Vec<_> = client.session(input).await.unwrap().collect().await;
        assert!(matches!(&answers[..], [Ok(Ok(_))]), "{answers:?}");
        tokio::time::sleep(Duration::from_millis(60)).await;
    }
}

/// The append client may pause before its next request, so that more entries share that request. It
/// pauses only after a small request with entries that are already committed. So a pause delays
/// neither the quorum nor a peer that is far behind.
#[tokio::test(start_paused = true)]
async fn only_small_requests_to_a_peer_behind_the_commit_cause_a_pause() {
    for (index, bytes, pauses) in [(4, 10, false), (5, 10, true), (5, 100_000, false)] {
        let (handler, ..) = handler(2, CLUSTER, true);
        let (mut client, _) = client(&Pipes::to(&handler));
        let leader_commit = Some(raft_log_id(LogId { term: 1, index }));
        let requests = [5, 6].map(|at| AppendRequest { leader_commit, ..append_of(at, bytes) });
        let answers = client.session(stream::iter(requests)).await.unwrap();
        let begun = tokio::time::Instant::now();
        assert_eq!(answers.count().await, 2);
        assert_eq!(!begun.elapsed().is_zero(), pauses, "committed {index}, {bytes} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn the_commit_of_a_write_after_a_quiet_time_is_reported_at_once() {
    for (quiet, lingers) in [(0, true), (10, false)] {
        let (handler, ..) = handler(2, CLUSTER, true);
        let (mut client, _) = client(&Pipes::to(&handler));
        let report = AppendRequest { entries: Vec::new(), ..append_of(6, 10) };
        let requests = stream::iter([append_of(5, 10), report]).chain(stream::pending());
        let answers = client.session(requests).await.unwrap();
        tokio::time::sleep(Duration::from_millis(quiet)).await;
        let begun = tokio::time::Instant::now();
        assert_eq!(answers.take(2).count().await, 2);
        assert_eq!(!begun.elapsed().is_zero(), lingers, "after {quiet} ms");
    }
}

/// Both followers lack committed entries, so the append client of each could pause. Only one client
/// may: the next write needs the other follower for its quorum.
#[tokio::test(start_paused = true)]
async fn only_one_peer_pauses_at_a_time() {
    let shared = Arc::<Pauses>::default();
    let pauses = async || {
        let (handler, ..) = handler(2, CLUSTER, true);
        let (mut client, _) = client_with(&Pipes::to(&handler), shared.clone());
        let leader_commit = Some(raft_log_id(LogId { term: 1, index: 5 }));
        let requests = [5, 6].map(|at| AppendRequest { leader_commit, ..append_of(at, 10) });
        let begun = tokio::time::Instant::now();
        client.session(stream::iter(requests)).await.unwrap().count().await;
        !begun.elapsed().is_zero()
    };
    let (one, other) = tokio::join!(pauses(), pauses());
    assert_ne!(one, other);
}

/// A member loses its log and gets a snapshot. The leader's old stream of appends looks for purged
/// entries, and sends only empty requests. It must end, or the member would never catch up.
#[tokio::test(start_paused = true)]
async fn a_session_ends_when_its_entries_are_purged() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let (mut client, _) = client(&Pipes::to(&handler));
    let leader_commit = Some(raft_log_id(LogId { term: 1, index: 90 }));
    let empty = AppendRequest { entries: Vec::new(), leader_commit, ..append_of(5, 0) };
    let answers = client.session(stream::iter([empty]).chain(stream::pending())).await.unwrap();
    assert_eq!(tokio::time::timeout(Duration::from_secs(60), answers.count()).await, Ok(1));
}

/// A large append to a distant peer takes seconds. A new connection would only start it again.
#[tokio::test(start_paused = true)]
async fn a_large_append_gets_more_time() {
    for (bytes, seconds) in [(10, 3), (1 << 20, 19)] {
        let (handler, door, _) = handler(2, CLUSTER, true);
        *door.held.lock() = Some(Vec::new());
        let (mut client, _) = client(&Pipes::to(&handler));
        let begun = tokio::time::Instant::now();
        let answers = client.session(stream::iter([append_of(5, bytes)])).await.unwrap();
        assert!(matches!(answers.collect::<Vec<_>>().await[..], [Err(_)]));
        assert_eq!(begun.elapsed().as_secs(), seconds);
    }
}

#[tokio::test]
async fn a_conflict_ends_the_session() {
    let (handler, door, _) = handler(2, CLUSTER, true);
    *door.held.lock() = Some(Vec::new());
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    let input = stream::iter((5..=6).map(|index| append_of(index, 10)));
    let mut answers = Box::pin(client.session(input).await.unwrap());
    let cut = Duration::from_millis(5);
    assert!(tokio::time::timeout(cut, answers.next()).await.is_err());
    let tell = door.held.lock().as_mut().unwrap().remove(0);
    tell.send(AppendAnswer::Conflict).unwrap();
    assert!(answers.next().await.unwrap().unwrap().is_err());
    assert!(answers.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_is_given_up() {
    let (handler, door, _) = handler(2, CLUSTER, true);
    *door.held.lock() = Some(Vec::new());
    let pipes = Pipes::to(&handler);
    let (mut client, _) = client(&pipes);
    let started = tokio::time::Instant::now();
    let mut answers = Box::pin(client.session(stream::iter([append_of(1, 10)])).await.unwrap());
    assert!(answers.next().await.unwrap().is_err());
    let waited = started.elapsed();
    assert!((Duration::from_secs(3)..Duration::from_secs(5)).contains(&waited), "{waited:?}");
}

#[tokio::test]
async fn who_is_not_admitted_hears_why() {
    for (node, cluster, to, why) in
        [(2, CLUSTER + 1, 2, "another cluster"), (3, CLUSTER, 2, "this is node 3"), (2, 0, 2, "")]
    {
        let (handler, ..) = handler(node, cluster, true);
        let dialer: Arc<dyn Dial> = Pipes::to(&handler);
        let identity = member_knowing(2, Role::Spare);
        match connect(&dialer, &identity, to, "pipe", Channel::Append).await {
            Ok(_) => {
                assert_eq!(why, "");
                assert_eq!(handler.identity.cluster(), CLUSTER, "it has joined");
            }
            Err(error) => assert!(!why.is_empty() && error.to_string().contains(why), "{error}"),
        }
    }
    let (outsider, ..) = handler(2, 0, true);
    let dialer: Arc<dyn Dial> = Pipes::to(&outsider);
    let stranger = Identity::new(1, CLUSTER + 5);
    stranger.learn(&[listed(2, Role::Spare)]);
    let refused = connect(&dialer, &stranger, 2, "pipe", Channel::Append).await;
    assert!(refused.err().unwrap().to_string().contains("not asked to join"));
}

fn listed(id: u64, role: Role) -> MemberInfo {
    MemberInfo { id, address: "pipe".to_owned(), role }
}

fn member_knowing(id: u64, role: Role) -> Arc<Identity> {
    let identity = Identity::new(1, CLUSTER);
    identity.learn(&[listed(id, role)]);
    identity
}

/// A voter that loses its data and returns with the same id must not vote a second time. So a
/// connection for votes and other requests never makes a node join; one for appends or snapshots
/// does. A node that is listed as a voter never joins this way.
#[tokio::test]
async fn a_node_without_a_cluster_neither_votes_nor_joins_as_a_voter() {
    let (handler, door, _) = handler(2, 0, true);
    let pipes = Pipes::to(&handler);
    let dialer: Arc<dyn Dial> = pipes.clone();
    let voter = member_knowing(2, Role::Voter);
    for channel in [Channel::Append, Channel::Requests, Channel::Snapshot] {
        let refused = connect(&dialer, &voter, 2, "pipe", channel).await.err().unwrap();
        assert!(refused.to_string().contains("node 2 has voted in this cluster"), "{refused}");
    }
    let ignorant = Identity::new(1, CLUSTER);
    for channel in [Channel::Append, Channel::Snapshot] {
        let refused = connect(&dialer, &ignorant, 2, "pipe", channel).await.err().unwrap();
        assert!(refused.to_string().contains("not listed as a member yet"), "{refused}");
    }
    let limit = Duration::from_secs(5);
    let vote = VoteRequest::new(raft_vote(Vote { term: 1, node: 1, committed: false }), None);
    for known in [ignorant, member_knowing(2, Role::Standby)] {
        let client = CallClient::new(pipes.clone(), known, 2, "pipe".to_owned());
        for request in [PeerRequest::Vote(vote.clone()), PeerRequest::PreVote(vote.clone())] {
            let refused = client.ask(request, limit).await;
            assert!(matches!(refused, Err(CallError::Refused(_))), "{refused:?}");
        }
        let call = PeerRequest::Call { kind: 1, body: Bytes::new() };
        assert!(client.ask(call, limit).await.is_ok(), "it is asked who it is");
    }
    assert_eq!(handler.identity.cluster(), 0, "a call made it join");
    let spare = member_knowing(2, Role::Spare);
    assert!(connect(&dialer, &spare, 2, "pipe", Channel::Append).await.is_ok());
    assert_eq!(handler.identity.cluster(), CLUSTER);
    assert!(connect(&dialer, &voter, 2, "pipe", Channel::Requests).await.is_ok(), "it votes now");
    assert!(door.handed.lock().is_empty());
}

fn calls(pipes: &Arc<Pipes>) -> CallClient {
    let identity = Identity::new(1, CLUSTER);
    // No call gets less time than a lease.
    identity.set_lease(Duration::from_millis(1));
    CallClient::new(pipes.clone(), identity, 2, "pipe".to_owned())
}

#[tokio::test(start_paused = true)]
async fn calls_overtake_each_other() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let client = calls(&pipes);
    let limit = Duration::from_secs(5);
    let ask = |ms: u8, len: usize| {
        let body = Bytes::from(vec![ms; len]);
        client.ask(PeerRequest::Call { kind: ms, body }, limit)
    };
    let slow = ask(200, 60_000);
    let quick = async {
        for _ in 0..50 {
            assert_eq!(ask(1, 10).await.unwrap(), vec![1; 10]);
        }
    };
    tokio::select! {
        biased;
        _ = slow => panic!("the slow one came first"),
        () = quick => {}
    }
    let refused = ask(0, 0).await.unwrap_err();
    assert!(matches!(refused, CallError::Refused(why) if why.reason == "not for node 1"));
    let body = Bytes::new();
    let late = client.ask(PeerRequest::Call { kind: 200, body }, Duration::from_millis(20)).await;
    assert!(matches!(late, Err(CallError::Late)));
}

#[tokio::test]
async fn an_unreachable_peer_is_said_to_be_so_and_tried_again() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    pipes.down.store(true, Ordering::SeqCst);
    let client = calls(&pipes);
    let call = || PeerRequest::Call { kind: 1, body: Bytes::new() };
    let limit = Duration::from_secs(5);
    let error = client.ask(call(), limit).await.unwrap_err();
    assert!(matches!(error, CallError::Unreachable(_)), "{error}");
    pipes.down.store(false, Ordering::SeqCst);
    client.ask(call(), limit).await.unwrap();
}

#[tokio::test]
async fn a_restarted_node_takes_no_part_in_elections() {
    let vote = raft_vote(Vote { term: 1, node: 1, committed: false });
    for (fresh, granted) in [(true, true), (false, false)] {
        let (handler, ..) = handler(2, CLUSTER, fresh);
        let client = calls(&Pipes::to(&handler));
        for request in [
            PeerRequest::Vote(VoteRequest::new(vote, None)),
            PeerRequest::PreVote(VoteRequest::new(vote, None)),
            PeerRequest::Transfer(TransferRequest::new(vote, 2, None)),
        ] {
            let answer = client.ask(request, Duration::from_secs(5)).await;
            assert_eq!(answer.is_ok(), granted, "{answer:?}");
        }
    }
}

/// Any computer may reach the port. A vote in the highest possible term would make every node exit.
#[tokio::test]
async fn strangers_ask_for_no_votes_and_no_term_comes_from_nowhere() {
    let ask = |term| {
        let vote = raft_vote(Vote { term, node: 1, committed: false });
        PeerRequest::Vote(VoteRequest::new(vote, None))
    };
    let limit = Duration::from_secs(5);
    let (handler, ..) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let stranger = CallClient::new(pipes.clone(), Identity::new(9, 0), 2, "pipe".to_owned());
    let answer = stranger.ask(ask(1), limit).await;
    assert!(matches!(answer, Err(CallError::Lost)), "{answer:?}");

    let log = Log::open(Arc::new(FakeDisk::unrecorded()), Executor::Threads, LogOptions::default());
    let log = log.unwrap();
    let (tell, receiver) = oneshot::channel();
    let vote = Vote { term: 5, node: 1, committed: true };
    log.save_vote(vote, Box::new(move |saved| drop(tell.send(saved))));
    receiver.await.unwrap().unwrap();
    handler.identity.promises().keep(log);
    let member = calls(&pipes);
    assert!(member.ask(ask(1000), limit).await.is_ok());
    let refused = member.ask(ask(u64::MAX), limit).await;
    assert!(
        matches!(&refused, Err(CallError::Refused(why)) if why.reason.contains("refused term")),
        "{refused:?}"
    );
    let mut append = append_of(1, 10);
    append.vote = raft_vote(Vote { term: u64::MAX, node: 1, committed: true });
    let (mut client, _) = client(&pipes);
    let mut answers = Box::pin(client.session(stream::iter([append])).await.unwrap());
    assert!(answers.next().await.unwrap().is_err());
}

#[tokio::test]
async fn a_restarted_node_asks_for_no_vote() {
    let vote = VoteRequest::new(raft_vote(Vote { term: 1, node: 1, committed: false }), None);
    let (handler, ..) = handler(2, CLUSTER, true);
    for (fresh, asked) in [(true, true), (false, false)] {
        let lease = LeaseGuard::at_start(Env::real().clock, &RaftTimeouts::default(), fresh);
        let identity = Identity::new(1, CLUSTER);
        let dialer = Pipes::to(&handler);
        let mut network = Network::new(dialer, identity, Arc::new(lease), Executor::Threads);
        let peer = Peer::spare("pipe");
        let mut client = network.new_client(2, &peer).await;
        let option = RPCOption::new(Duration::from_secs(5));
        assert_eq!(client.vote(vote.clone(), option.clone()).await.is_ok(), asked);
        assert_eq!(client.pre_vote(vote.clone(), option).await.is_ok(), asked);
    }
}

/// Snapshot source that computes each page from its database and page number.
struct Source {
    databases: Vec<DatabaseOffer>,
    reads: AtomicU64,
}

fn page(database: DatabaseId, number: u32, page_bytes: u32) -> Vec<u8> {
    let mut state = database.wrapping_mul(31).wrapping_add(u64::from(number));
    (0..page_bytes)
        .map(|byte| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            // Every second byte is zero, so that the page is partly compressible.
            if byte % 2 == 0 { (state >> 33) as u8 } else { 0 }
        })
        .collect()
}

fn hash(number: u32, content: &[u8]) -> PageHash {
    xxhash_rust::xxh3::xxh3_128_with_seed(content, u64::from(number))
}

impl Source {
    fn page_bytes(&self, database: DatabaseId) -> u32 {
        self.databases.iter().find(|offer| offer.id == database).unwrap().page_bytes
    }
}

impl SnapshotSource for Source {
    fn databases(&self) -> Vec<DatabaseOffer> {
        self.databases.clone()
    }

    fn hashes(&self, database: DatabaseId, pages: PageRange) -> io::Result<Vec<PageHash>> {
        let size = self.page_bytes(database);
        let numbers = pages.first..pages.first + pages.count;
        Ok(numbers.map(|number| hash(number, &page(database, number, size))).collect())
    }

    fn read(&self, database: DatabaseId, pages: PageRange, out: &mut Vec<u8>) -> io::Result<()> {
        self.reads.fetch_add(u64::from(pages.count), Ordering::SeqCst);
        let size = self.page_bytes(database);
        let numbers = pages.first..pages.first + pages.count;
        numbers.for_each(|number| out.extend(page(database, number, size)));
        Ok(())
    }
}

struct Sink {
    offer: Option<SnapshotOffer>,
    incoming: Incoming,
    received: Arc<AtomicU64>,
}

impl SnapshotSink for Sink {
    fn begin(&mut self, offer: &SnapshotOffer) -> io::Result<()> {
        if offer.databases.iter().any(|database| &database.about[..] == b"refuse me") {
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

fn source(about: &'static [u8]) -> Arc<Source> {
    let offer = |id, page_bytes, page_count| DatabaseOffer {
        id,
        page_bytes,
        page_count,
        about: Bytes::from_static(about),
    };
    let databases = vec![offer(3, 1024, 9001), offer(4, 65_536, 40), offer(9, 512, 0)];
    Arc::new(Source { databases, reads: AtomicU64::new(0) })
}

async fn transfer(pipes: &Arc<Pipes>, source: &Arc<Source>) -> Result<RaftVote, String> {
    let dialer: Arc<dyn Dial> = pipes.clone();
    let identity = Identity::new(1, CLUSTER);
    let dial = connect(&dialer, &identity, 2, "pipe", Channel::Snapshot);
    let mut connection: PeerConnection = dial.await.map_err(|error| error.to_string())?;
    let vote = raft_vote(Vote { term: 5, node: 1, committed: true });
    let meta = SnapshotMeta {
        last_log_id: Some(raft_log_id(LogId { term: 5, index: 99 })),
        ..Default::default()
    };
    let source = source.clone();
    let sent = transfer::send(&mut connection, 1, &vote, meta, source, Executor::Threads).await;
    sent.map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_snapshot_goes_over_and_goes_on_after_a_cut() {
    let (handler, door, hooks) = handler(2, CLUSTER, true);
    let pipes = Pipes::to(&handler);
    let source = source(b"about");
    *pipes.cut_after.lock() = Some(3 << 20);
    assert!(transfer(&pipes, &source).await.is_err(), "cut in the middle");
    assert!(door.installed.lock().is_none());
    let first = hooks.received.load(Ordering::SeqCst);
    assert!((1000..9041).contains(&first), "{first}");

    let vote = transfer(&pipes, &source).await.unwrap();
    assert_eq!(vote.leader_id.term, 5);
    let received = hooks.received.load(Ordering::SeqCst);
    // Only pages that were in flight at the cut may come twice.
    assert!(received <= 9041 + 8 * 1024, "{received}");
    assert!(received < 9041 + first, "{received}");
    let mut expected = Vec::new();
    for database in &source.databases {
        for number in 1..=database.page_count {
            expected.extend(page(database.id, number, database.page_bytes));
        }
    }
    assert!(door.installed.lock().take().unwrap() == expected);

    // A follower that has all pages gets none.
    let before = source.reads.load(Ordering::SeqCst);
    transfer(&pipes, &source).await.unwrap();
    assert_eq!(source.reads.load(Ordering::SeqCst), before);
    assert!(door.installed.lock().take().unwrap() == expected);
}

#[tokio::test]
async fn a_receiver_that_refuses_says_why() {
    let (handler, ..) = handler(2, CLUSTER, true);
    let error = transfer(&Pipes::to(&handler), &source(b"refuse me")).await.unwrap_err();
    assert!(error.contains("this disk is too small"), "{error}");
}

/// The receiver's last answer is lost. If the quorum needs that member, all writes wait as long as
/// the leader does.
#[tokio::test(start_paused = true)]
async fn a_silent_receiver_of_a_snapshot_is_given_up_soon() {
    let (near, _silent) = tokio::io::duplex(1 << 20);
    let mut connection = PeerConnection::new(Box::new(near));
    let (vote, meta) = (append_of(1, 0).vote, SnapshotMeta::default());
    let sent = transfer::send(&mut connection, 1, &vote, meta, source(b""), Executor::Inline);
    assert!(matches!(tokio::time::timeout(Duration::from_secs(20), sent).await, Ok(Err(_))));
}
