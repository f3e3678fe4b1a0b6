//! Three simulated nodes, and all that a deployment does to them: it restarts them, and waits.
//! Kills come on top, at random.
//!
//! *Invariant*: time passes only in `Fleet::step`, which asks the oracle.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use quire_base::{Randomness as _, SplitMix};
use quire_fake_disk::PowerCut;
use tempfile::TempDir;
use turmoil::Sim;

use super::builds::{Build, names};
use super::oracle::Oracle;
use super::writer::Writer;
use super::{KillOccasion, NODES, Report};
use crate::sim::invariants::gate::query_applied;
use crate::sim::machine::{SimMachine, host};
use crate::sim::trace::Trace;

/// Time limit of each wait. A failed gate also tries again on a timer. This limit is shorter, so
/// that the timer cannot hide a change that the gate has missed.
const WAIT_MAX: Duration = Duration::from_secs(25);

pub struct Installation {
    pub machine: Rc<SimMachine>,
    /// The build of the last start.
    pub build: Build,
}

/// A `node` is an index of `installations`.
pub struct Fleet {
    sim: Sim<'static>,
    installations: Vec<Installation>,
    dir: TempDir,
    dice: SplitMix,
    writer: Rc<Writer>,
    has_writer_ended: bool,
    /// If set, the next migration is interrupted by a kill.
    hunts_migration: bool,
    /// While this is set, no restart comes with a kill.
    is_calm: bool,
    met: BTreeMap<String, u64>,
    pub oracle: Oracle,
    pub trace: Rc<Trace>,
}

impl Fleet {
    pub fn new(seed: u64, trace: Rc<Trace>) -> Result<Fleet> {
        let dice = SplitMix::new(seed);
        let mut sim = crate::sim::simulation(seed, dice.next_u64());
        let writer = Rc::new(Writer::default());
        sim.client("writer", writer.clone().run(dice.next_u64()));

        let installation = |number| {
            let machine = SimMachine::new(number, NODES, seed, None, &trace);
            Installation { machine, build: Build::default() }
        };
        Ok(Fleet {
            sim,
            installations: (1..=NODES).map(installation).collect(),
            dir: tempfile::tempdir()?,
            dice,
            writer,
            has_writer_ended: false,
            hunts_migration: false,
            is_calm: false,
            met: BTreeMap::new(),
            oracle: Oracle::default(),
            trace,
        })
    }

    pub fn found(&mut self, build: &Build) -> Result<()> {
        for node in self.order() {
            self.install(node, build)?;
            let machine = self.machine(node).clone();
            self.sim.host(host(machine.number), move || machine.clone().software());
        }
        self.wait_all_serve()
    }

    /// Stops the writer, and compares its notes with each replica.
    pub fn finish(&mut self) -> Result<Report> {
        self.writer.stop();
        self.wait("the writer to end", |fleet| fleet.has_writer_ended)?;
        self.wait("the replicas to agree", |fleet| {
            let applied = |node| fleet.machine(node).member()?.core().applied_index();
            applied(0) == applied(1) && applied(1) == applied(2)
        })?;

        for installation in &self.installations {
            let member = installation.machine.member().context("a node is down")?;
            let stored = query_applied(&member, "SELECT n FROM written");
            self.writer.check(&stored.map_err(anyhow::Error::msg)?)?;
        }
        Ok(Report {
            met: self.met.clone(),
            acknowledged: self.writer.acknowledged(),
            simulated: self.trace.now(),
            trace: self.trace.digest(),
        })
    }

    /// Counts a kind of event for the report.
    pub fn count(&mut self, kind: impl std::fmt::Debug) {
        *self.met.entry(format!("{kind:?}")).or_default() += 1;
    }

    /// Describes the state of each node for a person.
    pub fn describe(&self) -> String {
        let mut text = format!("the database has {}", names(self.oracle.applied()));
        for Installation { machine, build } in &self.installations {
            let state = machine.member().map_or("down".to_owned(), |member| {
                let gate = member.refusal_reason().unwrap_or("open".to_owned());
                format!("leads: {}, gate: {gate}", member.leading_term().is_ok())
            });
            text += &format!(
                "\nnode {}: {build}, {state}, probe: {:?}",
                machine.node(),
                machine.probe()
            );
        }
        text
    }

    fn machine(&self, node: usize) -> &Rc<SimMachine> {
        &self.installations[node].machine
    }

    // Chance.

    pub fn below(&self, bound: usize) -> usize {
        (self.dice.next_u64() % bound as u64) as usize
    }

    pub fn pick<T: Clone>(&self, among: &[T]) -> T {
        among[self.below(among.len())].clone()
    }

    pub fn shuffled<T, const N: usize>(&self, mut items: [T; N]) -> [T; N] {
        for last in 1..N {
            items.swap(last, self.below(last + 1));
        }
        items
    }

    /// Returns all nodes in a random order.
    pub fn order(&self) -> [usize; NODES as usize] {
        self.shuffled([0, 1, 2])
    }

    // Restarts and kills.

    /// Restarts each of these nodes with `build`, and waits for its probe before the next.
    pub fn roll(&mut self, nodes: &[usize], build: &Build) -> Result<()> {
        for &node in nodes {
            self.restart(node, build)?;
            self.wait("the probe to pass", |fleet| fleet.passes_probe(node))?;
        }
        Ok(())
    }

    /// Rolls out a build whose update fails, until the probe says so. That must be at the first node,
    /// and the writer must notice nothing. No node is killed meanwhile, or it could.
    pub fn roll_until_failure(&mut self, order: &[usize], build: &Build) -> Result<()> {
        self.wait_all_serve()?;
        let errors = self.writer.errors();
        self.is_calm = true;
        for &node in order {
            self.restart(node, build)?;
            self.wait("the probe's verdict", |it| it.passes_probe(node) || it.has_failed(node))?;
            if self.has_failed(node) {
                break;
            }
        }
        self.is_calm = false;

        let before = self.writer.acknowledged();
        self.wait("further writes", |fleet| {
            fleet.writer.acknowledged() > before + 3 || fleet.writer.errors() > errors
        })?;
        ensure!(self.writer.errors() == errors, "a client has seen an error of a failed update");
        ensure!(self.has_failed(order[0]), "the rollout has gone past its first node");
        self.check_keeps_vote(order[0])
    }

    /// Restarts a node with a build whose gate must fail.
    pub fn roll_and_fail(&mut self, node: usize, build: &Build) -> Result<()> {
        self.restart(node, build)?;
        self.wait("the gate to fail, and the probe to say so", |fleet| fleet.has_failed(node))?;
        self.check_keeps_vote(node)
    }

    /// A node with a failed gate must stay a working member.
    fn check_keeps_vote(&mut self, node: usize) -> Result<()> {
        // Without one of the others, the quorum depends on this node.
        let other = (node + 1 + self.below(2)) % self.installations.len();
        self.kill(other, KillOccasion::BesideFailedGate);
        let applied = |fleet: &Fleet| fleet.machine(node).member()?.core().applied_index();
        let logged =
            self.installations.iter().filter_map(|installation| installation.machine.member());
        let before = logged.filter_map(|member| member.core().applied_index()).max();
        self.wait("a commit that needs the node with the failed gate", |fleet| {
            applied(fleet) > before && fleet.leader().is_some()
        })?;
        ensure!(!self.passes_probe(node), "the probe passes behind a failed gate");
        self.start(other);
        Ok(())
    }

    pub fn restart(&mut self, node: usize, build: &Build) -> Result<()> {
        self.wait("the node to run", |fleet| fleet.machine(node).member().is_some())?;
        if !self.is_calm && self.below(6) == 0 {
            self.kill(node, KillOccasion::InsteadOfStop);
        } else {
            self.hunts_migration = false;
            self.machine(node).stop();
            self.wait("the node to stop", |fleet| fleet.machine(node).member().is_none())?;
        }
        self.pause(200)?;

        self.install(node, build)?;
        self.start(node);
        if self.is_calm {
            return Ok(());
        }
        self.hunts_migration = self.below(3) == 0;
        match self.below(24) {
            0 => self.kill_soon(&self.order(), KillOccasion::AllNodes),
            1..=3 => self.kill_soon(&self.order()[..1], KillOccasion::AnyNode),
            _ => Ok(()),
        }
    }

    fn install(&mut self, node: usize, build: &Build) -> Result<()> {
        self.trace.record(|| format!("node {} gets the build {build}", node + 1));
        let dir = self.dir.path().join(build.to_string());
        build.write(&dir)?;
        self.machine(node).deploy(dir);
        self.installations[node].build = build.clone();
        Ok(())
    }

    fn start(&mut self, node: usize) {
        self.sim.bounce(host(self.machine(node).number));
    }

    fn kill(&mut self, node: usize, kind: KillOccasion) {
        self.trace.record(|| format!("node {} is killed: {kind:?}", node + 1));
        self.count(kind);
        self.machine(node).cut(PowerCut::from_seed(self.below(50) as u64));
        self.sim.crash(host(self.machine(node).number));
        self.hunts_migration = false;
    }

    /// Kills these nodes at about the time at which a node that has just started passes its gate.
    fn kill_soon(&mut self, nodes: &[usize], kind: KillOccasion) -> Result<()> {
        self.pause(600)?;
        for &node in nodes {
            self.kill(node, kind);
        }
        for &node in nodes {
            self.pause(300)?;
            self.start(node);
        }
        Ok(())
    }

    /// At some point of a migration, kills the node that runs it, or the leader.
    fn hunt_migration(&mut self) {
        let migrates = |installation: &Installation| {
            installation.machine.member().is_some() && installation.machine.is_migrating()
        };
        let Some(migrating) = self.installations.iter().position(migrates) else { return };
        if self.below(60) == 0 {
            let victim = self.pick(&[migrating, self.leader().unwrap_or(migrating)]);
            self.kill(victim, KillOccasion::DuringMigration);
            self.start(victim);
        }
    }

    // Waits.

    fn leader(&self) -> Option<usize> {
        self.installations.iter().position(|installation| {
            installation.machine.member().is_some_and(|member| member.leading_term().is_ok())
        })
    }

    fn has_failed(&self, node: usize) -> bool {
        let machine = self.machine(node);
        machine.has_gate_failed() && matches!(machine.probe(), Some(Err(_)))
    }

    pub fn passes_probe(&self, node: usize) -> bool {
        self.machine(node).probe() == Some(Ok(()))
    }

    pub fn serves(&self, node: usize) -> bool {
        let Some(member) = self.machine(node).member() else { return false };
        let voters = || member.leadership().members.iter().filter(|member| member.votes()).count();
        member.admits_clients() && self.passes_probe(node) && voters() == self.installations.len()
    }

    /// Waits until these nodes admit clients, and the writer has got a row through.
    pub fn wait_serve(&mut self, nodes: &[usize]) -> Result<()> {
        self.wait("the gates to open", |fleet| nodes.iter().all(|node| fleet.serves(*node)))?;
        let before = self.writer.acknowledged();
        self.wait("an acknowledged row", |fleet| fleet.writer.acknowledged() > before)
    }

    pub fn wait_all_serve(&mut self) -> Result<()> {
        self.wait_serve(&self.order())
    }

    /// Has the writer run a statement that it may repeat.
    pub fn write(&mut self, sql: String) -> Result<()> {
        self.writer.errand.replace(Some(sql));
        self.wait("the writer's errand", |fleet| fleet.writer.errand.borrow().is_none())
    }

    /// Lets a random time pass.
    pub fn pause(&mut self, millis_max: usize) -> Result<()> {
        let end = self.trace.now() + Duration::from_millis(self.below(millis_max) as u64);
        self.wait("the end of a pause", |fleet| fleet.trace.now() > end)
    }

    pub fn wait(&mut self, what: &str, is_done: impl Fn(&Fleet) -> bool) -> Result<()> {
        let deadline = self.trace.now() + WAIT_MAX;
        while !is_done(self) {
            ensure!(self.trace.now() < deadline, "timed out while waiting for {what}");
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<()> {
        self.has_writer_ended |=
            self.sim.step().map_err(|error| anyhow!("a host failed: {error}"))?;
        self.trace.set_now(self.sim.elapsed());
        self.oracle.check(&self.installations, self.trace.now())?;

        if self.hunts_migration {
            self.hunt_migration();
        }
        Ok(())
    }
}
