//! Three nodes in this process with real connections. Log, network and consensus are the real ones.
//! The disk and the state machine are test doubles.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::impls::ProgressResponder;
use parking_lot::Mutex;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::super::config::{RaftTimeouts, raft_config};
use super::super::lease::LeaseGuard;
use super::super::log_store::LogStore;
use super::super::snapshot::SnapshotSink;
use super::super::types::*;
use super::toy::{Toy, ToySink};
use crate::raft::codec::frames::PREAMBLE;
use crate::raft::codec::messages::{PeerQuestion, PeerRefusal};
use crate::raft::transport::connection::{LocalIdentity, NodeDial, prepare_tcp};
use crate::raft::transport::network::Network;
use crate::raft::transport::peers::{PeerHandler, PeerHooks, serve};
use crate::raft::transport::terms::{TermRounds, own_term};
use quire_base::{Env, Executor};
use quire_client::{Dial, Stream};
use quire_fake_disk::FakeDisk;
use quire_store::log::{Log, LogId, LogOptions, Vote};

const CLUSTER: u64 = 0xC0FFEE;
const PATIENCE: Duration = Duration::from_secs(20);

#[derive(Default)]
struct CountingDialer(AtomicU64);

impl Dial for CountingDialer {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        NodeDial.dial(address)
    }
}

struct Hooks(Log, Network);

impl PeerHooks for Hooks {
    fn call(
        &self,
        _: u64,
        kind: u8,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, PeerRefusal>> {
        let term = own_term(&self.0, &self.1).filter(|_| kind == PeerQuestion::Term as u8);
        let body = term.map_or(body, |term| Bytes::copy_from_slice(&term.to_le_bytes()));
        Box::pin(async { Ok(body) })
    }

    fn open_sink(&self, _: u64) -> io::Result<Box<dyn SnapshotSink>> {
        Ok(Box::new(ToySink::default()))
    }

    fn join_cluster(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn room_bytes(&self) -> u64 {
        1 << 30
    }
}

struct Running {
    raft: RaftOf<Toy>,
    toy: Toy,
    log: Log,
    network: Network,
    dialer: Arc<CountingDialer>,
    serving: JoinSet<()>,
}

struct Node {
    id: u64,
    address: SocketAddr,
    disk: FakeDisk,
    running: Option<Running>,
}

impl Node {
    /// Starts the node from the content of its disk. Rebuilds the state machine from the log.
    async fn start(&mut self) {
        let listener = TcpListener::bind(self.address).await.unwrap();
        self.address = listener.local_addr().unwrap();
        let env = Env::real();
        let log = Log::open(Arc::new(self.disk.clone()), env.executor, LogOptions::default());
        let log = log.unwrap();
        log.set_purge_limit(Some(u64::MAX));
        let timeouts = RaftTimeouts::default();
        let state = log.state();
        let fresh = state.last.is_none() && state.vote.is_none();
        let lease = Arc::new(LeaseGuard::at_start(env.clock.clone(), &timeouts, fresh));
        let identity = LocalIdentity::new(self.id, if fresh { 0 } else { CLUSTER });
        identity.join(CLUSTER);
        let dialer = Arc::new(CountingDialer::default());
        let network = Network::new(dialer.clone(), identity.clone(), lease.clone(), env.executor);
        let toy = Toy::default();
        let config = Arc::new(raft_config(&timeouts).unwrap());
        let store = LogStore::new(log.clone(), env.executor).with_campaigns(network.campaigns());
        let raft = RaftOf::<Toy>::new(self.id, config, network.clone(), store, toy.clone());
        let raft = raft.await.unwrap();
        let handler = Arc::new(PeerHandler {
            raft: Arc::new(raft.clone()),
            identity,
            lease,
            campaigns: network.campaigns(),
            hooks: Arc::new(Hooks(log.clone(), network.clone())),
            executor: Executor::Threads,
            refused: Mutex::default(),
        });
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                prepare_tcp(&stream).unwrap();
                let handler = handler.clone();
                connections.spawn(async move {
                    let mut preamble = [0; 8];
                    if stream.read_exact(&mut preamble).await.is_ok() {
                        assert_eq!(preamble, PREAMBLE);
                        let _ = serve(stream, handler, |_| Ok(()), |_| ()).await;
                    }
                });
            }
        });
        self.running = Some(Running { raft, toy, log, network, dialer, serving });
    }

    fn raft(&self) -> &RaftOf<Toy> {
        &self.running.as_ref().unwrap().raft
    }

    fn content(&self) -> Vec<u8> {
        self.running.as_ref().unwrap().toy.0.lock().content.clone()
    }

    async fn kill(&mut self) {
        let mut running = self.running.take().unwrap();
        running.serving.shutdown().await;
        running.raft.shutdown().await.unwrap();
        running.log.stop();
    }
}

struct Cluster {
    nodes: Vec<Node>,
}

impl Cluster {
    async fn start() -> Cluster {
        let mut nodes = Vec::new();
        for id in 1..=3 {
            let address = SocketAddr::from(([127, 0, 0, 1], 0));
            let disk = FakeDisk::unrecorded();
            let mut node = Node { id, address, disk, running: None };
            node.start().await;
            nodes.push(node);
        }
        let peer = |node: &Node| (node.id, Peer::spare(&node.address.to_string()));
        let members: BTreeMap<u64, Peer> = nodes.iter().map(peer).collect();
        nodes[0].raft().initialize(members).await.unwrap();
        Cluster { nodes }
    }

    /// Waits for a node that leads and accepts writes. Returns its index.
    async fn leader(&self) -> usize {
        let started = Instant::now();
        while started.elapsed() < PATIENCE {
            for (index, node) in self.nodes.iter().enumerate() {
                if let Some(running) = &node.running
                    && leading_term(&running.raft.metrics().borrow_watched()).is_some()
                    && running.raft.write_blank().await.is_ok()
                {
                    return index;
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("no leader");
    }

    /// Writes numbered commands without waiting in between. All must succeed.
    async fn write(&self, leader: usize, numbers: std::ops::Range<u64>) {
        let raft = self.nodes[leader].raft();
        let term = leading_term(&raft.metrics().borrow_watched()).unwrap();
        let mut written = Vec::new();
        for number in numbers {
            let (responder, done) = ProgressResponder::complete_only();
            let command = Command(number.to_le_bytes().to_vec().into());
            raft.write(command).with_leader(term).responder(responder).await.unwrap();
            written.push(done);
        }
        for done in written {
            let result: RaftWriteResult = done.await.unwrap();
            assert_eq!(result.unwrap().data, [CommandOutcome::Applied]);
        }
    }

    /// Waits until all running nodes have applied the same as node `index`.
    async fn settle(&self, index: usize) {
        let expected = self.nodes[index].content();
        let started = Instant::now();
        for node in self.nodes.iter().filter(|node| node.running.is_some()) {
            while node.content() != expected {
                assert!(started.elapsed() < PATIENCE, "node {} is behind", node.id);
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }

    async fn stop(mut self) {
        for node in &mut self.nodes {
            if node.running.is_some() {
                node.kill().await;
            }
        }
    }
}

fn numbers(to: u64) -> Vec<u8> {
    (0..to).flat_map(u64::to_le_bytes).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_go_on_without_a_follower_which_catches_up() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let started = Instant::now();
    cluster.write(leader, 0..2000).await;
    println!("2,000 writes: {:?}", started.elapsed());
    cluster.settle(leader).await;
    let follower = (leader + 1) % 3;
    cluster.nodes[follower].kill().await;
    cluster.write(leader, 2000..3000).await;
    cluster.nodes[follower].start().await;
    cluster.write(leader, 3000..3100).await;
    cluster.settle(leader).await;
    assert_eq!(cluster.nodes[follower].content(), numbers(3100));
    let network = &cluster.nodes[leader].running.as_ref().unwrap().network;
    let id = cluster.nodes[follower].id;
    assert_eq!(network.room_bytes(id), Some(1 << 30));
    let address = cluster.nodes[follower].address.to_string();
    let body = Bytes::from_static(b"hello");
    let answer =
        network.call(id, &address, PeerQuestion::Ping, body.clone(), PATIENCE).await.unwrap();
    assert_eq!(answer, body);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_come_back_after_the_leader_is_killed() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    cluster.write(leader, 0..500).await;
    cluster.nodes[leader].kill().await;
    let killed = Instant::now();
    let next = cluster.leader().await;
    println!("writes came back after {:?}", killed.elapsed());
    assert_ne!(next, leader);
    cluster.write(next, 500..1000).await;
    // The old leader restarts at once. It must not be the leader again in its old term.
    cluster.nodes[leader].start().await;
    assert_eq!(leading_term(&cluster.nodes[leader].raft().metrics().borrow_watched()), None);
    cluster.write(next, 1000..1100).await;
    cluster.settle(next).await;
    assert_eq!(cluster.nodes[leader].content(), numbers(1100));
    cluster.stop().await;
}

/// To confirm a read, the leader asks voters for their term. One follower votes in a later term,
/// unknown to the leader. The other follower still confirms the leader's term, until it is
/// recovering.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_round_of_terms_needs_a_quorum_in_the_leaders_term() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    cluster.write(leader, 0..10).await;
    cluster.settle(leader).await;
    let running = |index: usize| cluster.nodes[index % 3].running.as_ref().unwrap();
    let Running { log, network, .. } = running(leader);
    let LogId { term, index } = log.state().last.unwrap();
    let others: Vec<u64> = (1..=3).filter(|id| *id != cluster.nodes[leader].id).collect();
    let mut rounds = TermRounds::new(log.clone(), network.clone());
    let vote_later = |index| {
        let vote = Vote { term: term + 1, node: 9, committed: false };
        running(index).log.save_vote(vote, Box::new(|_| ()));
    };
    assert_eq!(rounds.read_index(term, &others).await, Some(index));
    assert_eq!(rounds.read_index(term - 1, &others).await, None);
    vote_later(leader + 1);
    // The first round may ask the follower that is in the later term, and fail. The second round
    // then asks the other follower.
    rounds.read_index(term, &others).await;
    assert_eq!(rounds.read_index(term, &others).await, Some(index));
    // A recovering follower may have forgotten a later vote, so it confirms no term. Now neither
    // follower confirms.
    running(leader + 2).network.high_water_marks().begin_recovering();
    for _ in 0..3 {
        assert_eq!(rounds.read_index(term, &others).await, None);
    }
    assert_eq!(rounds.read_index(term, &[]).await, Some(index), "a single voter");
    vote_later(leader);
    assert_eq!(rounds.read_index(term, &[]).await, None);
    cluster.stop().await;
}

/// A restarted leader does not lead in its old term, even if no other node leads. Nor does it raise
/// the term before a quorum has answered its pre-vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_leader_does_not_go_on_in_its_term() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let before = leading_term(&cluster.nodes[leader].raft().metrics().borrow_watched()).unwrap();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    for node in followers.into_iter().chain([leader]) {
        cluster.nodes[node].kill().await;
    }

    cluster.nodes[leader].start().await;
    let raft = cluster.nodes[leader].raft();
    let term = raft.with_raft_state(|state| state.vote_ref().leader_id.term).await.unwrap();
    assert_eq!(term, before);
    assert_eq!(leading_term(&raft.metrics().borrow_watched()), None);
    assert!(raft.as_leader().is_err());

    for node in followers {
        cluster.nodes[node].start().await;
    }
    let next = cluster.leader().await;
    let after = leading_term(&cluster.nodes[next].raft().metrics().borrow_watched()).unwrap();
    assert!(after > before);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_handed_over() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    cluster.write(leader, 0..200).await;
    cluster.settle(leader).await;
    let target = (leader + 2) % 3;
    let to = cluster.nodes[target].id;
    let started = Instant::now();
    cluster.nodes[leader].raft().trigger().transfer_leader(to).await.unwrap();
    let wait = cluster.nodes[target].raft().wait(Some(PATIENCE));
    wait.state(ServerState::Leader, "handed over").await.unwrap();
    println!("handed over in {:?}", started.elapsed());
    // The new leader accepts writes after a quorum has answered.
    assert_eq!(cluster.leader().await, target);
    println!("writes in {:?}", started.elapsed());
    cluster.write(target, 200..400).await;
    cluster.settle(target).await;
    assert_eq!(cluster.nodes[leader].content(), numbers(400));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_behind_the_log_gets_a_snapshot() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    cluster.write(leader, 0..100).await;
    let follower = (leader + 1) % 3;
    cluster.nodes[follower].kill().await;
    cluster.write(leader, 100..5000).await;
    let raft = cluster.nodes[leader].raft();
    let wait = || raft.wait(Some(PATIENCE));
    let applied = cluster.nodes[leader].running.as_ref().unwrap().toy.0.lock().applied.unwrap();
    wait().applied_index(Some(applied.index), "applied").await.unwrap();
    raft.trigger().snapshot().await.unwrap();
    wait().snapshot(applied, "snapshot").await.unwrap();
    raft.trigger().purge_log(applied.index).await.unwrap();
    wait().purged(Some(applied), "purge").await.unwrap();
    cluster.nodes[follower].start().await;
    cluster.write(leader, 5000..5100).await;
    cluster.settle(leader).await;
    let toy = &cluster.nodes[follower].running.as_ref().unwrap().toy;
    assert_eq!(toy.0.lock().installed, 1);
    assert_eq!(cluster.nodes[follower].content(), numbers(5100));
    cluster.stop().await;
}

/// A stopped follower refuses each connection at once. Without a pause, openraft would dial again
/// at once and keep a processor busy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_followers_dials_them_now_and_then() {
    /// Limit of dials per second. Replication dials every 400 ms, and heartbeats every 100 ms. That
    /// makes fewer than 30 dials a second for two followers; the limit is twice that. Without a
    /// pause there would be thousands.
    const DIALS_MAX: u64 = 60;
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    cluster.write(leader, 0..100).await;
    for other in [(leader + 1) % 3, (leader + 2) % 3] {
        cluster.nodes[other].kill().await;
    }
    let dialed = &cluster.nodes[leader].running.as_ref().unwrap().dialer.0;
    // Waits until the leader has lost its connections to both followers and dials again.
    let started = Instant::now();
    let before = dialed.load(Ordering::Relaxed);
    while dialed.load(Ordering::Relaxed) < before + 4 {
        assert!(started.elapsed() < PATIENCE, "no follower was dialed");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let (before, started) = (dialed.load(Ordering::Relaxed), Instant::now());
    tokio::time::sleep(Duration::from_secs(2)).await;
    let seconds = started.elapsed().as_secs() + 1;
    let dials = dialed.load(Ordering::Relaxed) - before;
    println!("{dials} dials in {seconds} s");
    assert!(dials < DIALS_MAX * seconds, "{dials} dials in {seconds} s");
    cluster.stop().await;
}

/// Prints the cost of replication without a disk: `cargo test --release -- --ignored`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement"]
async fn manual_replication_speed() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let raft = cluster.nodes[leader].raft();
    let term = leading_term(&raft.metrics().borrow_watched()).unwrap();
    for (window, count) in [(1, 3000u64), (16, 30_000), (256, 60_000)] {
        let room = Arc::new(tokio::sync::Semaphore::new(window));
        let started = Instant::now();
        let mut acks = JoinSet::new();
        for _ in 0..count {
            let permit = room.clone().acquire_owned().await.unwrap();
            let (responder, done) = ProgressResponder::complete_only();
            let command = Command(vec![7; 341].into());
            raft.write(command).with_leader(term).responder(responder).await.unwrap();
            let sent = Instant::now();
            acks.spawn(async move {
                let result: RaftWriteResult = done.await.unwrap();
                result.unwrap();
                drop(permit);
                sent.elapsed()
            });
        }
        let mut waits = acks.join_all().await;
        let rate = count as f64 / started.elapsed().as_secs_f64();
        waits.sort();
        let (p50, p99) = (waits[waits.len() / 2], waits[waits.len() * 99 / 100]);
        println!("{window} in flight: {rate:.0} entries/s, p50 {p50:?}, p99 {p99:?}");
    }
    cluster.settle(leader).await;
    cluster.stop().await;
}
