//! One machine of the simulation: its host in the simulated network, its disk, its clock, and its
//! running node, if any.
//!
//! *Invariant*: only the disk's content survives a crash and reaches the next start.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use quire::internal::Listener;
use quire::internal::member::Member;
use quire::node::config::{Timeouts, WhenBehind};
use quire::node::{Config, Node, Surroundings};
use quire_base::{Clock, Env, Executor, NodeId, SplitMix};
use quire_client::{Dial, Stream};
use quire_disk::Disk as _;
use quire_fake_disk::FakeDisk;
use quire_fake_disk::PowerCut;
use quire_schema::Gate;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use turmoil::net::{TcpListener, TcpStream};

use super::TICK;
use super::delays::{DelayedIo, Delays};
use super::trace::Trace;

const PORT: u16 = 9000;

/// Limit of connections that wait to be accepted.
const BACKLOG: usize = 64;

/// Wall-clock time at the beginning of the simulation.
const BEGIN: Duration = Duration::from_secs(1_800_000_000);

/// Time after which an absent member loses its role.
const OFFLINE_AFTER: Duration = Duration::from_secs(8);

/// Pause between two probes of a deployed node.
const PROBE_PAUSE: Duration = Duration::from_millis(200);

/// Schema directories of the old and of the new version of an application (the "program").
#[derive(Clone)]
pub struct Program(pub [PathBuf; 2]);

pub fn host(id: NodeId) -> String {
    format!("n{id}")
}

pub fn address(id: NodeId) -> String {
    format!("n{id}:{PORT}")
}

pub struct SimMachine {
    /// Number in the host's name. It is also the node's id, except after [`SimMachine::replace`]
    /// and in a machine that [`SimMachine::twin`] created.
    pub number: NodeId,
    seed: u64,
    /// Number of machines in the cluster.
    machine_count: NodeId,
    program: Option<Program>,
    /// Schema directory of the next start, from [`SimMachine::deploy`].
    deployed: RefCell<Option<PathBuf>>,
    probe: RefCell<Option<Result<(), String>>>,
    node: Cell<NodeId>,
    /// Program of the next start: 0 is the old one, 1 the new one.
    schema: Cell<usize>,
    /// Program of the last start: 0 is the old one, 1 the new one.
    runs: Cell<usize>,
    /// Simulated time at which the node went down. `None` while the node runs.
    down: Cell<Option<Duration>>,
    disk: RefCell<FakeDisk>,
    /// A copy of the disk, made while the node ran.
    copy: RefCell<Option<FakeDisk>>,
    /// True when the disk was emptied or the log was cut. The node is then configured to join the
    /// cluster, even if it was the founder.
    joins: Cell<bool>,
    member: RefCell<Option<Arc<Member>>>,
    gate: RefCell<Option<watch::Receiver<Gate>>>,
    stop: RefCell<Arc<Notify>>,
    /// True when the node was asked to stop since the last start.
    stopping: Cell<bool>,
    starts: Cell<u64>,
    /// True when the disk was set to fail or to be full, so the node is allowed to end by itself.
    struck: Cell<bool>,
    /// True when the disk has no faults any more. The next start then clears `struck`.
    repaired: Cell<bool>,
    /// Reason why the node ended by itself.
    ended: RefCell<Option<String>>,
    /// Seconds by which a fault has shifted the node's wall clock.
    off: Arc<AtomicI64>,
    delays: watch::Sender<Delays>,
    has_name_server: Cell<bool>,
    timeouts: RefCell<Option<Timeouts>>,
    is_vacant: Cell<bool>,
    is_undialable: Rc<Cell<bool>>,
    trace: Rc<Trace>,
}

impl SimMachine {
    /// Creates a machine with an empty disk. Node 1 founds the cluster, and the others join.
    pub fn new(
        number: NodeId,
        machine_count: NodeId,
        seed: u64,
        program: Option<Program>,
        trace: &Rc<Trace>,
    ) -> Rc<SimMachine> {
        Rc::new(SimMachine {
            number,
            seed: seed ^ (number << 32),
            machine_count,
            program,
            deployed: RefCell::default(),
            probe: RefCell::default(),
            node: Cell::new(number),
            schema: Cell::new(0),
            runs: Cell::new(0),
            down: Cell::new(Some(Duration::ZERO)),
            disk: RefCell::new(FakeDisk::unrecorded()),
            copy: RefCell::default(),
            joins: Cell::new(false),
            member: RefCell::default(),
            gate: RefCell::default(),
            stop: RefCell::default(),
            stopping: Cell::new(false),
            starts: Cell::new(0),
            struck: Cell::new(false),
            repaired: Cell::new(false),
            ended: RefCell::default(),
            off: Arc::default(),
            delays: watch::Sender::new(Delays::default()),
            has_name_server: Cell::new(false),
            timeouts: RefCell::default(),
            is_vacant: Cell::new(false),
            is_undialable: Rc::default(),
            trace: trace.clone(),
        })
    }

    /// Returns the running node, once it has started.
    pub fn member(&self) -> Option<Arc<Member>> {
        self.member.borrow().clone()
    }

    pub fn disk(&self) -> FakeDisk {
        self.disk.borrow().clone()
    }

    pub fn node(&self) -> NodeId {
        self.node.get()
    }

    pub fn down_since(&self) -> Option<Duration> {
        self.down.get()
    }

    /// Returns the schema version of the running program, or `None` without a schema gate.
    pub fn schema(&self) -> Option<u64> {
        self.program.as_ref().map(|_| self.runs.get() as u64 + 1)
    }

    pub fn is_migrating(&self) -> bool {
        self.gate.borrow().as_ref().is_some_and(|gate| matches!(*gate.borrow(), Gate::Migrating(_)))
    }

    pub fn has_gate_failed(&self) -> bool {
        self.gate.borrow().as_ref().is_some_and(|gate| {
            matches!(*gate.borrow(), Gate::Behind | Gate::Inconsistent | Gate::Failed(_))
        })
    }

    /// From its next start, the node has this schema directory, is probed, and stays up if its gate
    /// fails.
    pub fn deploy(&self, dir: PathBuf) {
        self.deployed.replace(Some(dir));
    }

    /// Returns the running node's last answer to the probe for rollouts.
    pub fn probe(&self) -> Option<Result<(), String>> {
        self.probe.borrow().clone()
    }

    /// Returns true when the next start would use another program.
    pub fn is_old(&self) -> bool {
        self.runs != self.schema
    }

    /// Makes the next start use the new program.
    pub fn upgrade(&self) {
        self.schema.set(1);
    }

    /// Replaces the node by a new one with another id and an empty disk.
    pub fn replace(&self) {
        self.disk.replace(FakeDisk::unrecorded());
        self.copy.take();
        self.node.set(self.node.get() + 10);
    }

    pub fn copy(&self) {
        self.copy.replace(Some(self.disk().cut(PowerCut::Keep)));
    }

    /// Creates another machine with the same node id and a copy of this machine's disk.
    pub fn twin(&self, number: NodeId) -> Rc<SimMachine> {
        let twin = SimMachine::new(
            number,
            self.machine_count,
            self.seed,
            self.program.clone(),
            &self.trace,
        );
        twin.node.set(self.node.get());
        twin.schema.set(self.schema.get());
        twin.disk.replace(self.disk().cut(PowerCut::Keep));
        twin
    }

    /// Replaces the disk by the copy that [`SimMachine::copy`] made, if there is one. Returns a
    /// description of what was done.
    pub fn restore(&self) -> &'static str {
        let Some(copy) = self.copy.take() else { return "nothing" };
        // With a stamp but no birth times, the node knows that it may be a copy. Without a stamp,
        // the other members' memory must expose the copy.
        if self.starts.get().is_multiple_of(2) {
            let _ = quire_disk::replace(&copy, "stamp", b"1.000000000\n");
        }
        self.disk.replace(copy);
        "older copy"
    }

    /// Replaces the disk by an empty one.
    pub fn empty(&self) -> &'static str {
        self.disk.replace(FakeDisk::unrecorded());
        self.joins.set(true);
        "emptied"
    }

    /// Shortens or removes one of the two newest files of the log. The random number `how` selects
    /// the file, the action and the new length. Returns a description of what was done.
    pub fn cut_log(&self, how: u64) -> &'static str {
        let disk = self.disk();
        let files = disk.list("log").unwrap_or_default();
        let newest: Vec<&String> = files.iter().rev().take(2).collect();
        let Some(name) = newest.get(how as usize % 2) else { return "nothing" };
        let path = format!("log/{name}");
        self.joins.set(true);
        let lost = match how >> 1 & 1 {
            0 => disk.remove(&path),
            _ => disk.open(&path).and_then(|file| file.set_len((how >> 2) % file.len()?.max(1))),
        };
        lost.map_or("nothing", |()| "log cut short")
    }

    fn set_member(&self, member: Option<Arc<Member>>) {
        self.down.set(member.is_none().then(|| self.trace.now()));
        self.member.replace(member);
        self.probe.take();
    }

    /// Returns the reason if the node ended by itself since the last start.
    pub fn ended(&self) -> Option<String> {
        self.ended.borrow().clone()
    }

    pub fn is_struck(&self) -> bool {
        self.struck.get()
    }

    /// Notes that the disk will fail or be full.
    pub fn strike(&self) {
        self.struck.set(true);
        self.repaired.set(false);
    }

    /// Stops the disk's errors and removes the limit on its space.
    pub fn repair_disk(&self) {
        let disk = self.disk();
        disk.set_budget(None);
        disk.heal();
        self.repaired.set(true);
    }

    pub fn delays(&self) -> Delays {
        *self.delays.borrow()
    }

    /// Changes the delays. A new distance also needs [`super::links::apply_distances`].
    pub fn delay(&self, change: impl FnOnce(&mut Delays)) {
        self.delays.send_modify(change);
    }

    /// From its next start, the node looks up the names of its peers.
    pub fn use_name_server(&self) {
        self.has_name_server.set(true);
    }

    /// From its next start, the node has these timeouts, and the default of each other limit.
    pub fn use_defaults_with(&self, timeouts: Timeouts) {
        self.timeouts.replace(Some(timeouts));
    }

    /// A vacant machine starts no node. It refuses connections, whereas a crashed one drops them.
    pub fn set_vacant(&self, is_vacant: bool) {
        self.is_vacant.set(is_vacant);
    }

    /// While this is set, new connections get no answer. Old ones stay, as behind a firewall.
    pub fn set_undialable(&self, is_undialable: bool) {
        self.is_undialable.set(is_undialable);
    }

    pub fn set_clock_off(&self, seconds: i64) {
        self.off.store(seconds, Ordering::Relaxed);
    }

    /// Cuts the power: later writes of the node do not reach the disk. `cut` decides what happens
    /// to unsynced data. The caller may then crash the host.
    pub fn cut(&self, cut: PowerCut) {
        self.set_member(None);
        let old = self.disk();
        old.halt();
        self.disk.replace(old.cut(cut));
        // The new disk has no faults.
        self.repaired.set(true);
    }

    pub fn stop(&self) {
        self.stopping.set(true);
        self.stop.borrow().notify_one();
    }

    pub fn is_stopping(&self) -> bool {
        self.stopping.get()
    }

    fn config(&self) -> Config {
        let founds = self.node.get() == 1 && !self.joins.get();
        let others = (1..=self.machine_count).filter(|other| *other != self.number);
        let mut config = Config {
            id: Some(self.node.get()),
            address: address(self.number),
            bootstrap: founds,
            join: if founds { Vec::new() } else { others.map(address).collect() },
            ..Config::default()
        };
        config.roles.voters = u32::try_from(self.machine_count).unwrap_or(3);
        if let Some(timeouts) = &*self.timeouts.borrow() {
            config.timeouts.clone_from(timeouts);
            return config;
        }
        config.roles.offline_after = OFFLINE_AFTER;
        if let Some(program) = &self.program {
            config.schema.dir = Some(program.0[self.schema.get()].clone());
            config.schema.when_behind = WhenBehind::Wait;
        }
        if let Some(dir) = self.deployed.borrow().clone() {
            config.schema.dir = Some(dir);
            config.schema.when_gate_fails = WhenBehind::Wait;
        }
        // Nodes keep only a short log, so a member that was down for seconds needs a snapshot.
        config.limits.log_keep_bytes = 64 << 10;
        config.limits.overlay_bytes = 256 << 10;
        config.limits.log_segment_bytes = 256 << 10;
        config
    }

    /// Runs one node on the host, until the node stops or fails.
    pub async fn software(self: Rc<SimMachine>) -> turmoil::Result {
        while self.is_vacant.get() {
            tokio::time::sleep(TICK).await;
        }
        self.starts.set(self.starts.get() + 1);
        self.runs.set(self.schema.get());
        self.ended.take();
        if self.repaired.take() {
            self.struck.set(false);
        }
        let stop = Arc::new(Notify::new());
        self.stop.replace(stop.clone());
        self.stopping.set(false);
        let delayed = DelayedIo(self.delays.subscribe());
        let on = Surroundings {
            listener: listen(self.is_undialable.clone()).await?,
            dialer: Arc::new(delayed.clone()),
            lookup: self.has_name_server.get().then(|| Arc::new(delayed.clone()) as _),
            disk: Arc::new(self.disk()),
            env: Env {
                clock: Arc::new(Wall { begun: Instant::now(), off: self.off.clone() }),
                random: Arc::new(SplitMix::new(self.seed ^ self.starts.get())),
                executor: Executor::Inline,
            },
        };
        let started = Node::start_on(self.config(), on).await;
        let node = match started {
            Ok(node) => node,
            Err(error) => {
                self.end(&format!("did not start: {error}"));
                return Ok(());
            }
        };
        self.trace.record(|| format!("node {} runs", self.node.get()));
        tokio::task::spawn_local(delayed.pace(node.member().log().clone()));
        self.gate.replace(node.gate());
        self.set_member(Some(node.member().clone()));
        let is_deployed = self.deployed.borrow().is_some();
        let ended = tokio::select! {
            biased;
            () = stop.notified() => None,
            why = node.wait_fatal() => Some(why),
            why = node.wait_gate_failed() => Some(why),
            never = self.keep_probing(node.member()), if is_deployed => match never {},
        };
        match ended {
            None => {
                node.stop().await;
                self.set_member(None);
                self.trace.record(|| format!("node {} has stopped", self.node.get()));
            }
            Some(why) => self.end(&why),
        }
        Ok(())
    }

    async fn keep_probing(&self, member: &Member) -> Infallible {
        loop {
            let why_not = member.why_not_rolled_out().await;
            self.probe.replace(Some(why_not.map_or(Ok(()), Err)));
            tokio::time::sleep(PROBE_PAUSE).await;
        }
    }

    fn end(&self, why: &str) {
        self.set_member(None);
        self.trace.record(|| format!("node {} has ended: {why}", self.node.get()));
        self.ended.replace(Some(why.to_owned()));
    }
}

async fn listen(is_undialable: Rc<Cell<bool>>) -> io::Result<Listener> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let (sender, receiver) = mpsc::channel(BACKLOG);
    tokio::task::spawn_local(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if is_undialable.get() {
                let ignore =
                    async move { tokio::io::copy(&mut stream, &mut tokio::io::sink()).await };
                tokio::task::spawn_local(ignore);
                continue;
            }
            let stream: Box<dyn Stream> = Box::new(stream);
            if sender.send(stream).await.is_err() {
                return;
            }
        }
    });
    Ok(Listener::Streams(receiver))
}

/// Opens connections over the simulated network.
pub struct SimDialer;

impl Dial for SimDialer {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        async move { Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Stream>) }.boxed()
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

/// Clock that gives the simulated time to SQLite.
pub struct SimClock;

impl Clock for SimClock {
    fn monotonic(&self) -> Duration {
        turmoil::sim_elapsed().unwrap_or_default()
    }

    fn unix(&self) -> Duration {
        BEGIN + self.monotonic()
    }
}

/// Clocks of a node: a monotonic clock, and a wall clock that is shifted by `off` seconds. At each
/// start of the node, the monotonic clock begins at zero, and the wall clock at [`BEGIN`].
struct Wall {
    begun: Instant,
    off: Arc<AtomicI64>,
}

impl Clock for Wall {
    fn monotonic(&self) -> Duration {
        self.begun.elapsed()
    }

    fn unix(&self) -> Duration {
        let now = BEGIN + self.begun.elapsed();
        let off = self.off.load(Ordering::Relaxed);
        let seconds = Duration::from_secs(off.unsigned_abs());
        if off < 0 { now.saturating_sub(seconds) } else { now + seconds }
    }
}
