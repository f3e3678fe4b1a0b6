//! The faults of a simulation, drawn from the seed. Each lasts a limited time, and some overlap.
//!
//! *Invariant*: after [`Faults::heal`] every node can start, every network link works, nothing is
//! slow, and no clock is shifted. Data that a fault has removed from a disk is not restored.

mod slow;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use quire::internal::raft::machine::applied_members;
use quire_base::{NodeId, Randomness as _, SplitMix};
use quire_disk::Disk as _;
use quire_fake_disk::{DiskFault, PowerCut};
use turmoil::Sim;

use super::links::BlackHole;
use super::load::{OperatorRequest, Shared};
use super::machine::{SimMachine, host};
use super::trace::Trace;
use slow::Delay;

/// Highest latency of a link without faults.
pub const LATENCY: Duration = Duration::from_millis(8);

/// Longest time between the beginnings of two faults. Each run uses one of these values.
const PAUSES_MS: [u64; 4] = [2_000, 4_000, 8_000, 16_000];

/// Time allowed for a graceful stop. If the stop takes longer, the node's restart waits for it.
const STOP_MAX: Duration = Duration::from_secs(8);

/// Limit of requests that wait for the simulated operator, such as a leadership transfer.
const ASKED_MAX: usize = 8;

/// A fault lasts 100 ms plus a random time below this limit.
const LASTS_MS: u64 = 9_000;

/// Pause between the end of a *twin* and the next fault. A twin is a second node that runs on a
/// copy of a member's directory.
const AFTER_TWIN: Duration = Duration::from_secs(2);

/// A scheduled step. It ends a fault, or upgrades a node.
#[derive(Clone, Debug)]
enum Repair {
    Start(NodeId),
    /// Repairs the link from one node to another.
    Link(NodeId, NodeId),
    /// Delivers the messages between two nodes that `Faults::hold` has delayed.
    Release(NodeId, NodeId),
    /// Restores the normal latency.
    Latency,
    /// Removes the disk's size limit and ends its I/O errors.
    Room(NodeId),
    Clock(NodeId),
    /// Stops the node, and schedules its start with the new program, which has one more schema
    /// update.
    Upgrade(NodeId),
    /// Stops the node that runs on a copy of another's directory.
    Twin(NodeId),
    Delay(Delay, Vec<NodeId>),
    BlackHole(BlackHole),
}

pub struct Faults {
    machines: Vec<Rc<SimMachine>>,
    random: SplitMix,
    trace: Rc<Trace>,
    pause_ms: u64,
    next: Duration,
    repairs: Vec<(Duration, Repair)>,
    shared: Rc<Shared>,
    /// True when a member was replaced, which happens at most once in a run.
    replaced: bool,
    /// Node that will crash and lose data as soon as `is_settled` is true, and the time of its
    /// restart.
    forgets: Option<(NodeId, Duration)>,
    /// Number of nodes that were started on a copy of another's directory.
    twins: u64,
    /// True when the upgrade has begun.
    upgraded: bool,
    /// Time at which the nodes begin to restart with a newer schema. Only for runs with a gate.
    upgrade_at: Duration,
    /// True if half of the faults come from [`slow`].
    has_slow_kinds: bool,
    counts: BTreeMap<&'static str, u64>,
}

impl Faults {
    pub fn new(
        seed: u64,
        machines: &[Rc<SimMachine>],
        shared: &Rc<Shared>,
        trace: &Rc<Trace>,
    ) -> Faults {
        Faults {
            shared: shared.clone(),
            replaced: false,
            forgets: None,
            twins: 0,
            upgraded: false,
            upgrade_at: Duration::from_millis(1_000 + seed % 30_000),
            machines: machines.to_vec(),
            pause_ms: PAUSES_MS[(seed % 4) as usize],
            random: SplitMix::new(seed),
            trace: trace.clone(),
            next: Duration::ZERO,
            repairs: Vec::new(),
            has_slow_kinds: false,
            counts: BTreeMap::new(),
        }
    }

    pub fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    fn below(&self, bound: u64) -> u64 {
        self.random.next_u64() % bound
    }

    fn machine(&self, id: NodeId) -> &Rc<SimMachine> {
        &self.machines[id as usize - 1]
    }

    fn nodes(&self) -> u64 {
        self.machines.len() as u64
    }

    /// Ends and begins faults that are due. Restarts nodes that have ended by themselves.
    pub fn step(&mut self, sim: &mut Sim<'_>) {
        let now = self.trace.now();
        self.repair_until(sim, now);
        for (_, repair) in &self.repairs {
            if let Repair::BlackHole(black_hole) = repair {
                black_hole.let_pass(sim);
            }
        }
        for id in 1..=self.nodes() {
            let ended = self.machine(id).ended().is_some() && !sim.is_host_running(host(id));
            let planned =
                self.repairs.iter().any(|(_, m)| matches!(m, Repair::Start(n) if *n == id));
            if ended && !planned {
                let pause = Duration::from_millis(200 + self.below(3_000));
                self.repairs.push((now + pause, Repair::Start(id)));
            }
        }
        if !self.upgraded && self.machines[0].schema().is_some() && now >= self.upgrade_at {
            self.upgrade();
        }
        if let Some((id, until)) = self.forgets
            && self.is_settled()
        {
            self.forgets = None;
            self.forget(sim, id, until);
        }
        if now >= self.next {
            self.next = now + Duration::from_millis(self.below(self.pause_ms));
            let until = now + Duration::from_millis(100 + self.below(LASTS_MS));
            self.begin(sim, until);
        }
    }

    fn repair_until(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let due;
        (due, self.repairs) =
            std::mem::take(&mut self.repairs).into_iter().partition(|(at, _)| *at <= now);
        for (_, repair) in due {
            self.repair(sim, &repair);
        }
    }

    fn repair(&mut self, sim: &mut Sim<'_>, repair: &Repair) {
        self.trace.record(|| format!("repair: {repair:?}"));
        match repair {
            Repair::Start(id) if !sim.is_host_running(host(*id)) => sim.bounce(host(*id)),
            Repair::Start(id) if self.machine(*id).is_stopping() => {
                // The node is still stopping.
                self.repairs.push((self.trace.now() + Duration::from_millis(500), repair.clone()));
            }
            Repair::Start(_) => {}
            Repair::Link(a, b) => sim.repair_oneway(host(*a), host(*b)),
            Repair::Release(a, b) => sim.release(host(*a), host(*b)),
            Repair::Latency => sim.set_max_message_latency(LATENCY),
            Repair::Room(id) => self.machine(*id).repair_disk(),
            Repair::Clock(id) => self.machine(*id).set_clock_off(0),
            Repair::Twin(number) => sim.crash(host(*number)),
            Repair::Delay(delay, ids) => self.set_delay(sim, *delay, ids, Duration::ZERO),
            Repair::BlackHole(black_hole) => black_hole.end(sim),
            Repair::Upgrade(id) => {
                self.machine(*id).upgrade();
                self.machine(*id).stop();
                self.repairs.push((self.trace.now() + STOP_MAX, Repair::Start(*id)));
            }
        }
    }

    fn begin(&mut self, sim: &mut Sim<'_>, until: Duration) {
        let id = self.pick();
        let kinds = if self.has_slow_kinds { 40 } else { 20 };
        let kind = match self.below(kinds) {
            0..=2 => self.crash(sim, id, until),
            3 => self.crash_all(sim, until),
            4 => self.stop(id, until),
            5 | 6 => self.partition(sim, until),
            7 => self.one_way(sim, id, until),
            8 => self.ring(sim, until),
            9 => self.hold(sim, id, until),
            10 => self.slow(sim, until),
            11 => self.fill(id, until),
            12 => self.fail(id, until),
            13 => self.ask(OperatorRequest::Transfer(1 + self.below(self.nodes()))),
            // Runs with three nodes skip role changes. A change could leave only two voters, and
            // then neither voter could safely lose its data.
            14 if self.nodes() > 3 => {
                self.ask(OperatorRequest::Assign(1 + self.below(self.nodes()), self.below(3)))
            }
            15 => self.replace(sim, id, until),
            16 | 17 => {
                self.machine(id).copy();
                self.forgets = Some((id, until));
                "nothing"
            }
            18 => self.twin(sim, id, until),
            20.. => self.begin_slow(sim, id, until),
            _ => self.clock(id, until),
        };
        *self.counts.entry(kind).or_default() += 1;
    }

    /// Chooses a node, often the leader.
    fn pick(&self) -> NodeId {
        let leads = |machine: &&Rc<SimMachine>| {
            machine.member().is_some_and(|member| member.leading_term().is_ok())
        };
        let leader = self.machines.iter().find(leads).map(|machine| machine.number);
        match leader {
            Some(leader) if self.below(2) == 0 => leader,
            _ => 1 + self.below(self.nodes()),
        }
    }

    fn cut(&self) -> PowerCut {
        PowerCut::from_seed(self.below(50))
    }

    fn crash(&mut self, sim: &mut Sim<'_>, id: NodeId, until: Duration) -> &'static str {
        let cut = self.cut();
        self.trace.record(|| format!("crash of node {id}: {cut:?}"));
        self.machine(id).cut(cut);
        sim.crash(host(id));
        self.repairs.push((until, Repair::Start(id)));
        "crash"
    }

    fn crash_all(&mut self, sim: &mut Sim<'_>, until: Duration) -> &'static str {
        for id in 1..=self.nodes() {
            let until = until + Duration::from_millis(self.below(1_000));
            self.crash(sim, id, until);
        }
        "crash of all"
    }

    fn stop(&mut self, id: NodeId, until: Duration) -> &'static str {
        self.trace.record(|| format!("stop of node {id}"));
        self.machine(id).stop();
        self.repairs.push((until + STOP_MAX, Repair::Start(id)));
        "graceful stop"
    }

    fn sever(&mut self, sim: &mut Sim<'_>, a: NodeId, b: NodeId, until: Duration) {
        sim.partition_oneway(host(a), host(b));
        self.repairs.push((until, Repair::Link(a, b)));
    }

    /// Cuts a random part of the nodes off from the rest.
    fn partition(&mut self, sim: &mut Sim<'_>, until: Duration) -> &'static str {
        let side = self.random.next_u64();
        self.trace.record(|| format!("partition {side:b}"));
        for a in 1..=self.nodes() {
            for b in 1..=self.nodes() {
                if a != b && (side >> a & 1) != (side >> b & 1) {
                    self.sever(sim, a, b, until);
                }
            }
        }
        "partition"
    }

    /// Cuts all links from a node, or all links to it.
    fn one_way(&mut self, sim: &mut Sim<'_>, id: NodeId, until: Duration) -> &'static str {
        let deaf = self.below(2) == 0;
        self.trace.record(|| format!("node {id} is {}", if deaf { "deaf" } else { "dumb" }));
        for other in (1..=self.nodes()).filter(|other| *other != id) {
            let (from, to) = if deaf { (other, id) } else { (id, other) };
            self.sever(sim, from, to, until);
        }
        "one-way cut"
    }

    /// Arranges the nodes in a ring, and cuts all links except those between neighbours. With three
    /// nodes all are neighbours, so one random link is cut instead.
    fn ring(&mut self, sim: &mut Sim<'_>, until: Duration) -> &'static str {
        let nodes = self.nodes();
        let first = 1 + self.below(nodes);
        self.trace.record(|| format!("ring from {first}"));
        for a in 1..=nodes {
            for b in a + 1..=nodes {
                let apart = (b - a).min(nodes - (b - a));
                if apart > 1 || (nodes == 3 && a != first && b != first) {
                    self.sever(sim, a, b, until);
                    self.sever(sim, b, a, until);
                }
            }
        }
        "ring"
    }

    /// Turmoil, the network simulator, cannot hold and cut links at the same time.
    fn has_broken_link(&self) -> bool {
        self.repairs.iter().any(|(_, repair)| {
            matches!(repair, Repair::Link(..) | Repair::Release(..) | Repair::BlackHole(_))
        })
    }

    /// Delays all messages between two nodes, and then delivers them at once.
    fn hold(&mut self, sim: &mut Sim<'_>, id: NodeId, until: Duration) -> &'static str {
        let other = 1 + (id + self.below(self.nodes() - 1)) % self.nodes();
        if other == id || self.has_broken_link() {
            return "nothing";
        }
        self.trace.record(|| format!("hold between {id} and {other}"));
        sim.hold(host(id), host(other));
        self.repairs.push((until, Repair::Release(id, other)));
        "hold"
    }

    fn slow(&mut self, sim: &mut Sim<'_>, until: Duration) -> &'static str {
        let most = Duration::from_millis(20 + self.below(400));
        self.trace.record(|| format!("latency up to {most:?}"));
        sim.set_max_message_latency(most);
        self.repairs.push((until, Repair::Latency));
        "slow links"
    }

    fn fill(&mut self, id: NodeId, until: Duration) -> &'static str {
        let disk = self.machine(id).disk();
        if self.repairs.iter().any(|(_, repair)| matches!(repair, Repair::Room(of) if *of == id)) {
            return "nothing";
        }
        let used = u64::MAX - disk.available_bytes().unwrap_or(u64::MAX);
        let room = self.below(4 << 20);
        self.trace.record(|| format!("disk of node {id} has {room} bytes left"));
        disk.set_budget(Some(used + room));
        self.machine(id).strike();
        self.repairs.push((until, Repair::Room(id)));
        "full disk"
    }

    fn fail(&mut self, id: NodeId, until: Duration) -> &'static str {
        let disk = self.machine(id).disk();
        let at = disk.calls() + self.below(200);
        self.trace.record(|| format!("disk of node {id} fails at call {at}"));
        disk.fail_call(at, DiskFault::Io);
        self.machine(id).strike();
        self.repairs.push((until, Repair::Room(id)));
        "failing disk"
    }

    fn clock(&mut self, id: NodeId, until: Duration) -> &'static str {
        let off = self.below(7_200).cast_signed() - 3_600;
        self.trace.record(|| format!("clock of node {id} is {off} s off"));
        self.machine(id).set_clock_off(off);
        self.repairs.push((until, Repair::Clock(id)));
        "clock"
    }

    fn ask(&mut self, ask: OperatorRequest) -> &'static str {
        self.trace.record(|| format!("asked: {ask:?}"));
        let kind = ask.kind();
        let mut asked = self.shared.asked.borrow_mut();
        if asked.len() < ASKED_MAX {
            asked.push_back(ask);
        }
        kind
    }

    /// Returns true when all nodes are voters, have applied the same whole log, and no membership
    /// change is in progress. Then any one node may safely lose its data: the others are a majority
    /// and have all entries.
    fn is_settled(&self) -> bool {
        let last = |machine: &Rc<SimMachine>| {
            let member = machine.member()?;
            let (last, applied) = member.core().progress();
            (last == applied.map(|applied| applied.index) && !member.core().is_joint())
                .then_some(last)
        };
        let Some(first) = last(&self.machines[0]) else { return false };
        let votes = |machine: &Rc<SimMachine>| {
            let member = machine.member();
            let members =
                member.map(|member| applied_members(member.catalog())).unwrap_or_default();
            members.iter().filter(|member| member.votes()).count() == self.machines.len()
        };
        self.machines.iter().all(|machine| last(machine) == Some(first))
            && self.machines.iter().all(votes)
    }

    /// Restarts a member with an older copy of its directory, a shorter log, or an empty disk.
    fn forget(&mut self, sim: &mut Sim<'_>, id: NodeId, until: Duration) {
        self.crash(sim, id, until);
        let what = match self.below(4) {
            0 => self.machine(id).empty(),
            1 => self.machine(id).cut_log(self.random.next_u64()),
            _ => self.machine(id).restore(),
        };
        self.trace.record(|| format!("node {id}: {what}"));
        *self.counts.entry(what).or_default() += 1;
    }

    /// Starts a second node on a copy of a member's directory, while the member runs. No other
    /// fault may be active then, because a partition could keep the cluster from noticing the copy.
    fn twin(&mut self, sim: &mut Sim<'_>, id: NodeId, until: Duration) -> &'static str {
        let upgrades = self.machines[0].schema().is_some() && !self.upgraded;
        if upgrades || !self.repairs.is_empty() || !self.is_settled() {
            return "nothing";
        }
        self.twins += 1;
        let number = self.nodes() + self.twins;
        self.trace.record(|| format!("a copy of node {id} starts at {}", host(number)));
        let twin = self.machine(id).twin(number);
        sim.host(host(number), move || twin.clone().software());
        self.repairs.push((until, Repair::Twin(number)));
        self.next = until + AFTER_TWIN;
        "two of one directory"
    }

    /// Removes a member permanently, and starts a new node with another id on the same machine.
    fn replace(&mut self, sim: &mut Sim<'_>, id: NodeId, until: Duration) -> &'static str {
        if self.replaced || !self.is_settled() {
            return "nothing";
        }
        self.replaced = true;
        let gone = self.machine(id).node();
        self.trace.record(|| format!("node {gone} is gone for good"));
        self.crash(sim, id, until);
        self.machine(id).replace();
        self.shared.asked.borrow_mut().push_back(OperatorRequest::Remove(gone));
        "replacement"
    }

    /// Schedules a rolling restart of all nodes with the new program.
    fn upgrade(&mut self) {
        self.upgraded = true;
        *self.counts.entry("upgrade").or_default() += 1;
        self.trace.record(|| "upgrade".to_owned());
        for number in 1..=self.nodes() {
            let at = self.trace.now() + Duration::from_secs(5 * number);
            self.repairs.push((at, Repair::Upgrade(number)));
        }
    }

    pub fn heal(&mut self, sim: &mut Sim<'_>) {
        for due in [Duration::MAX; 2] {
            // Two passes: an upgrade in the first pass schedules a start, which the second runs.
            self.repair_until(sim, due);
        }
        if self.upgraded {
            self.machines.iter().for_each(|machine| machine.upgrade());
        }
        for id in 1..=self.nodes() {
            if self.machine(id).is_old() && sim.is_host_running(host(id)) {
                self.machine(id).cut(PowerCut::Keep);
                sim.crash(host(id));
            }
        }
        self.repairs.clear();
        self.forgets = None;
    }
}
