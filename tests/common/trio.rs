//! Three whole nodes on one thread, which also runs the jobs of their worker threads. Connections
//! are pipes in memory that a test can cut, and disks are fake. The clock moves only while no task
//! has work.

// Each test uses only a part of this module.
#![allow(dead_code)]

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quire::internal::Listener;
use quire::internal::member::Member;
use quire::node::{Config, Node, NodeError, Surroundings};
use quire_base::{Clock, DatabaseName, Env, Executor, NodeId, SplitMix};
use quire_client::{Client, Dial, Options, Stream};
use quire_fake_disk::FakeDisk;
use quire_store::pages::Store;
use tokio::io::{
    AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, copy_bidirectional, duplex,
    split,
};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

const PIPE_BYTES: usize = 64 << 10;

const PATIENCE: Duration = Duration::from_secs(60);

pub struct Stopped(pub Instant);

impl Clock for Stopped {
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn unix(&self) -> Duration {
        self.0.elapsed()
    }
}

#[derive(Default)]
pub struct Net {
    accept_queues: Mutex<BTreeMap<String, mpsc::Sender<Box<dyn Stream>>>>,
    /// Addresses of the nodes that are cut off from their peers.
    cut: Mutex<BTreeSet<String>>,
    /// Pipes between peers: source address, target address, and the task that copies the bytes.
    pipes: Mutex<Vec<(String, String, JoinHandle<()>)>>,
    /// The round trip of new pipes between peers.
    pub round_trip: Mutex<Option<Duration>>,
}

impl Net {
    pub fn listen(&self, address: &str) -> Listener {
        let (sender, receiver) = mpsc::channel(64);
        self.accept_queues.lock().insert(address.to_owned(), sender);
        Listener::Streams(receiver)
    }

    pub fn connect(&self, from: Option<&str>, to: &str) -> io::Result<DuplexStream> {
        let (near, mut a) = duplex(PIPE_BYTES);
        let (mut b, far) = duplex(PIPE_BYTES);
        let cut = self.cut.lock();
        if let Some(from) = from
            && (cut.contains(from) || cut.contains(to))
        {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let accept_queue = self.accept_queues.lock().get(to).cloned().ok_or_else(refused)?;
        accept_queue.try_send(Box::new(far)).map_err(|_| refused())?;
        let round_trip = self.round_trip.lock().filter(|_| from.is_some());
        let pipe = tokio::spawn(async move {
            if let Some(round_trip) = round_trip {
                let (a, b) = (split(a), split(b));
                let one_way = round_trip / 2;
                tokio::join!(delay(a.0, b.1, one_way), delay(b.0, a.1, one_way));
                return;
            }
            // Ends when both sides have closed, or when a write to a closed side fails.
            let _ = copy_bidirectional(&mut a, &mut b).await;
        });
        if let Some(from) = from {
            self.pipes.lock().push((from.to_owned(), to.to_owned(), pipe));
        }
        Ok(near)
    }

    /// Cuts a node off from its peers. Clients still reach the node.
    pub fn cut(&self, address: &str) {
        self.cut.lock().insert(address.to_owned());
        self.pipes.lock().retain(|(from, to, pipe)| {
            let through = from == address || to == address;
            if through {
                pipe.abort();
            }
            !through
        });
    }

    pub fn heal(&self) {
        self.cut.lock().clear();
    }
}

/// Reads on while earlier bytes wait, so it adds latency without limiting the rate.
async fn delay(mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>, by: Duration) {
    let (sender, mut waiting) = mpsc::channel(1024);
    let read = async move {
        let mut bytes = Vec::new();
        while from.read_buf(&mut bytes).await.is_ok_and(|count| count > 0)
            && sender.send((Instant::now() + by, std::mem::take(&mut bytes))).await.is_ok()
        {
        }
    };
    let write = async move {
        while let Some((due, bytes)) = waiting.recv().await {
            sleep_until(due).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    let _ = tokio::join!(read, write);
}

pub struct From(Arc<Net>, String);

impl Dial for From {
    fn dial<'a>(&'a self, to: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        let stream = self.0.connect(Some(&self.1), to);
        async move { Ok(Box::new(stream?) as Box<dyn Stream>) }.boxed()
    }
}

pub struct Outside(pub Arc<Net>);

impl Dial for Outside {
    fn dial<'a>(&'a self, to: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        async move { Ok(Box::new(self.0.connect(None, to)?) as Box<dyn Stream>) }.boxed()
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

/// A test cluster with one node for each entry of `disks`, usually three.
pub struct Trio {
    pub net: Arc<Net>,
    pub clock: Arc<Stopped>,
    pub disks: BTreeMap<NodeId, FakeDisk>,
    pub nodes: BTreeMap<NodeId, Node>,
    pub configure: fn(&mut Config),
}

pub fn address(id: NodeId) -> String {
    format!("node:{id}")
}

impl Trio {
    pub async fn start() -> Trio {
        let mut trio = Trio::on((1..=3).map(|id| (id, FakeDisk::new())).collect());
        for id in 1..=3 {
            trio.run(id).await;
        }
        trio.all_vote().await;
        trio
    }

    /// Prepares nodes on their disks without starting them.
    pub fn on(disks: BTreeMap<NodeId, FakeDisk>) -> Trio {
        let clock = Arc::new(Stopped(Instant::now()));
        let (net, nodes) = (Arc::default(), BTreeMap::new());
        Trio { net, clock, disks, nodes, configure: |_| {} }
    }

    /// Waits until the leader counts as many voters as there are entries in `disks`.
    pub async fn all_vote(&self) {
        until("all to vote", || {
            let member = self.nodes.values().find(|node| node.member().leading_term().is_ok())?;
            let leadership = member.member().leadership();
            let voters = leadership.members.iter().filter(|member| member.votes()).count();
            (voters == self.disks.len()).then_some(())
        })
        .await;
    }

    pub async fn run(&mut self, id: NodeId) {
        self.try_run(id).await.unwrap();
    }

    pub async fn try_run(&mut self, id: NodeId) -> Result<(), NodeError> {
        let started = self.start_of(id).await?;
        self.nodes.insert(id, started);
        Ok(())
    }

    /// Returns a future that starts node `id`. A test can do other work while that future runs.
    pub fn start_of(&self, id: NodeId) -> BoxFuture<'static, Result<Node, NodeError>> {
        let join = if id == 1 { vec![] } else { (1..=3).map(address).collect() };
        let mut config = Config {
            id: Some(id),
            address: address(id),
            bootstrap: id == 1,
            join,
            ..Config::default()
        };
        (self.configure)(&mut config);
        let on = Surroundings {
            listener: self.net.listen(&address(id)),
            dialer: Arc::new(From(self.net.clone(), address(id))),
            lookup: None,
            disk: Arc::new(self.disks[&id].clone()),
            env: Env {
                clock: self.clock.clone(),
                random: Arc::new(SplitMix::new(id)),
                executor: Executor::Inline,
            },
        };
        Node::start_on(config, on).boxed()
    }

    pub async fn stop(&mut self, id: NodeId) {
        self.net.accept_queues.lock().remove(&address(id));
        self.nodes.remove(&id).unwrap().stop().await;
    }

    pub async fn stop_all(self) {
        for node in self.nodes.into_values() {
            node.stop_with_cluster().await;
        }
    }

    pub fn client(&self) -> Client {
        Client::new((1..=3).map(address), self.options()).unwrap()
    }

    pub fn options(&self) -> Options {
        let dial = Arc::new(Outside(self.net.clone()));
        Options { dial, random: Arc::new(SplitMix::new(7)), ..Options::default() }
    }

    pub fn member(&self, id: NodeId) -> &Arc<Member> {
        self.nodes[&id].member()
    }

    pub async fn leader(&self) -> NodeId {
        until("a leader", || {
            let leads = |node: &&Node| node.member().leading_term().is_ok();
            self.nodes.values().find(leads).map(|node| node.member().id())
        })
        .await
    }

    pub fn store(&self, id: NodeId) -> Arc<Store> {
        self.member(id).catalog().by_name(&shop()).unwrap()
    }

    /// Waits until all nodes have applied the same version, and checks that their copies are equal.
    pub async fn agree(&self) {
        until("all to have applied the same", || {
            let mut points = self.nodes.keys().map(|id| {
                let store = self.member(*id).catalog().by_name(&shop())?;
                Some(store.applied())
            });
            let first = points.next()??;
            points.all(|point| point == Some(first)).then_some(())
        })
        .await;
        let digests: BTreeSet<u128> =
            self.nodes.keys().map(|id| self.store(*id).verify().unwrap().digest).collect();
        assert_eq!(digests.len(), 1);
    }

    /// Cuts the leader off, waits until its lease has expired, and returns its term. The node stays
    /// the leader, because this function forbids the other nodes to campaign.
    pub async fn without_a_lease(&self, leader: NodeId) -> u64 {
        let term = self.member(leader).leading_term().unwrap();
        self.isolate(leader);
        sleep(Duration::from_secs(1)).await;
        assert!(self.member(leader).core().view().leads);
        assert_eq!(self.member(leader).leading_term().ok(), Some(term), "nothing was refused yet");
        term
    }

    /// Cuts the leader off, and keeps the others from electing a successor.
    pub fn isolate(&self, leader: NodeId) {
        for id in self.nodes.keys().filter(|id| **id != leader) {
            self.member(*id).core().set_may_campaign(false);
        }
        self.net.cut(&address(leader));
    }
}

pub fn shop() -> DatabaseName {
    DatabaseName::new("shop").unwrap()
}

pub async fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out while waiting for {what}");
        sleep(Duration::from_millis(5)).await;
    }
}
