//! Simulates a whole cluster in one process and on one thread, from one seed. The node, the Rust
//! client and SQLite are real. The crate `turmoil` simulates the network and the clock.
//! [`FakeDisk`] simulates a disk that can lose power. Faults are drawn from the seed. The
//! [`invariants`] are checked after each step of the simulation, or at its end.
//!
//! Nodes start and form a cluster. Clients create tables and work while faults come and go. Then
//! all faults are healed, and every client must get an answer within thirty simulated seconds. At
//! the end the replicas must agree, and the recorded operations of the clients are checked.
//!
//! Two runs of one seed are identical. To check that, each run reports a hash of its trace (the
//! list of its events). A process runs only one seed. Clocks and random numbers come from the seed,
//! also the random numbers of openraft.
//!
//! The simulation does not test real disks, real networks or several threads. The tests in
//! `crate::chaos` do.
//!
//! *Invariant*: the simulation inspects nodes only between two network steps, when no node runs.
//!
//! [`FakeDisk`]: quire_fake_disk::FakeDisk

// RUSTFLAGS in the environment replaces the flags of .cargo/config.toml. Without this check,
// turmoil would then run without `tokio_unstable` and give no warning.
#[cfg(not(tokio_unstable))]
compile_error!("the simulation needs `--cfg tokio_unstable`, which .cargo/config.toml gives");

mod delays;
pub mod deployments;
pub mod failover;
mod faults;
pub mod invariants;
mod links;
mod load;
mod machine;
pub mod many;
pub mod moments;
mod trace;

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use quire::internal::member::Member;
use quire_base::{NodeId, Randomness as _, SplitMix};
use serde::{Deserialize, Serialize};
use turmoil::Sim;

use crate::check::Violation;
use faults::{Faults, LATENCY};
use invariants::{ClusterView, Invariant};
pub use load::Histories;
use load::{MIGRATION_IDLE_MAX, Mix, OperatorRequest, Shared};
use machine::{Program, SimClock, SimMachine, host};
use trace::Trace;

/// The host of all clients.
const CLIENTS: &str = "clients";

/// Simulated time of one step.
const TICK: Duration = Duration::from_millis(1);

const LATENCY_MIN: Duration = Duration::from_micros(200);

/// Time limit for forming the cluster.
const TOGETHER_MAX: Duration = Duration::from_secs(60);

/// Time limit from the last fault to an answer for every client.
const RECOVERY_MAX: Duration = Duration::from_secs(30);

/// Time limit for each of the last two waits: until all nodes have joined, and until the clients
/// have ended and the replicas agree.
const LAST_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub seed: u64,
    /// Length of the phase with faults, in simulated seconds.
    pub seconds: u64,
    pub print: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    pub nodes: NodeId,
    /// Numbers of acknowledged operations and of all operations.
    pub operations: (u64, u64),
    pub faults: BTreeMap<String, u64>,
    /// Time from the last fault's end until every client had an answer.
    pub recovery: Duration,
    pub simulated: Duration,
    /// Hash of the run's events. A second run of the seed has the same hash.
    pub trace: u64,
}

/// Runs one seed.
///
/// # Errors
///
/// A required property does not hold. The text says which one, and when.
pub fn run(options: &Options) -> Result<Report, String> {
    let dir = tempfile::tempdir().map_err(|error| format!("a directory: {error}"))?;
    let programs = programs(dir.path()).map_err(|error| format!("the programs: {error}"))?;
    let (mut run, faults) = Run::new(options, &programs);
    let done = run.whole(options, faults);
    let now = run.trace.now();
    done.map_err(|what| format!("seed {} at {:.3} s: {what}", options.seed, now.as_secs_f64()))
}

/// Writes two schema directories, for an old and a new version of an application. The new version
/// has one more schema update.
fn programs(dir: &Path) -> io::Result<Program> {
    const FIRST: &str = "CREATE TABLE words(word TEXT PRIMARY KEY);";
    const SECOND: &str = "ALTER TABLE words ADD COLUMN meaning TEXT;";
    let (old, new) = (dir.join("old"), dir.join("new"));
    for dir in [&old, &new] {
        fs::create_dir(dir)?;
        fs::write(dir.join("0001_words.sql"), FIRST)?;
    }
    fs::write(new.join("0002_meaning.sql"), SECOND)?;
    Ok(Program([old, new]))
}

/// Creates the simulated network, and gives this thread seeded numbers and the simulated clock.
fn simulation(seed: u64, network_seed: u64) -> Sim<'static> {
    quire::internal::raft::runtime::seed_thread(seed);
    quire::internal::sqlite::set_thread_clock(Arc::new(SimClock));
    turmoil::Builder::new()
        .rng_seed(network_seed)
        .epoch(std::time::UNIX_EPOCH)
        .simulation_duration(Duration::MAX)
        .tick_duration(TICK)
        .min_message_latency(LATENCY_MIN)
        .max_message_latency(LATENCY)
        .tcp_capacity(1 << 16)
        .enable_random_order()
        .build()
}

struct Run {
    sim: Sim<'static>,
    machines: Vec<Rc<SimMachine>>,
    shared: Rc<Shared>,
    trace: Rc<Trace>,
    invariants: Vec<Box<dyn Invariant>>,
}

impl Run {
    fn new(options: &Options, programs: &Program) -> (Run, Faults) {
        let seed = options.seed;
        let dice = SplitMix::new(seed);
        let nodes = [3, 3, 3, 5, 5, 7][(dice.next_u64() % 6) as usize];
        let trace = Rc::new(Trace::new(options.print));
        let mut sim = simulation(seed, dice.next_u64());
        let program = dice.next_u64().is_multiple_of(4).then(|| programs.clone());
        let machine = |number| SimMachine::new(number, nodes, seed, program.clone(), &trace);
        let machines: Vec<Rc<SimMachine>> = (1..=nodes).map(machine).collect();
        for machine in &machines {
            let machine = machine.clone();
            sim.host(host(machine.number), move || machine.clone().software());
        }
        let shared = Rc::new(Shared::default());
        let clients =
            load::clients(dice.next_u64(), nodes, Mix::FULL, shared.clone(), trace.clone());
        sim.client(CLIENTS, clients);
        let mut faults = Faults::new(dice.next_u64(), &machines, &shared, &trace);
        // Little is written in slow surroundings, so most seeds do without them.
        if matches!(seed % 5, 0 | 4) {
            faults.add_slow_kinds();
        }
        (Run { sim, machines, shared, trace, invariants: invariants::all() }, faults)
    }

    fn whole(&mut self, options: &Options, mut faults: Faults) -> Result<Report, String> {
        self.until(TOGETHER_MAX, "the cluster to come together", Run::is_together)?;
        let end = self.trace.now() + Duration::from_secs(options.seconds);
        while self.trace.now() < end {
            faults.step(&mut self.sim);
            self.step()?;
        }
        self.trace.record(|| "all is healed".to_owned());
        faults.heal(&mut self.sim);
        self.start_all();
        let healed = self.trace.now();
        self.shared.healed.set(true);
        self.until(RECOVERY_MAX, "every client to have an answer", |run| {
            run.start_all();
            if run.trace.now() == healed + MIGRATION_IDLE_MAX {
                run.end_migrations();
            }
            run.shared.recovered.get() == run.shared.workers.get()
        })?;
        let recovery = self.trace.now() - healed;
        // The clients must run until all nodes have joined, because one client is the simulated
        // operator. Sometimes a new node cannot join until that operator has removed an old member.
        self.until(LAST_MAX, "every node to join", |run| {
            let mut running = run.machines.iter().filter_map(|machine| machine.member());
            running.all(|member| member.core().applied_index().is_some())
        })?;
        self.finish()?;
        Ok(Report {
            nodes: self.machines.len() as NodeId,
            operations: self.shared.histories.borrow().counts(),
            faults: faults.counts().iter().map(|(k, n)| ((*k).to_owned(), *n)).collect(),
            recovery,
            simulated: self.trace.now(),
            trace: self.trace.digest(),
        })
    }

    /// Stops the clients, waits until the replicas agree, and checks the histories.
    fn finish(&mut self) -> Result<(), String> {
        self.shared.stop.set(true);
        let mut ended = false;
        let deadline = self.trace.now() + LAST_MAX;
        while !(ended && self.agree()) {
            if self.trace.now() > deadline {
                return Err(format!("the clients have ended: {ended}; {}", self.versions()));
            }
            ended |= self.step()?;
            self.start_all();
        }
        let histories = self.shared.histories.borrow();
        for invariant in &mut self.invariants {
            let held = invariant.end(&self.machines, &histories);
            held.map_err(|Violation(what)| format!("{}: {what}", invariant.name()))?;
        }
        Ok(())
    }

    /// Starts all stopped nodes. The simulation keeps calling this after the faults are healed,
    /// because a graceful stop that began earlier may finish only then.
    fn start_all(&mut self) {
        for machine in &self.machines {
            if !self.sim.is_host_running(host(machine.number)) {
                self.sim.bounce(host(machine.number));
            }
        }
    }

    /// Ends stuck schema migrations, as an operator would: ends their sessions and stops the
    /// migrating nodes. A migration has no timeout: it relies on TCP to resend lost bytes or close
    /// the connection. The simulated network does neither, so a migration can hang.
    fn end_migrations(&self) {
        self.shared.asked.borrow_mut().push_back(OperatorRequest::EndIdleMigration);
        self.machines
            .iter()
            .filter(|machine| machine.is_migrating())
            .for_each(|machine| machine.stop());
    }

    /// Runs one step and checks the invariants. Returns true when the clients have ended.
    fn step(&mut self) -> Result<bool, String> {
        let ended = self.tick()?;
        self.look()?;
        Ok(ended)
    }

    fn tick(&mut self) -> Result<bool, String> {
        let ended = self.sim.step().map_err(|error| format!("a host failed: {error}"))?;
        self.trace.set_now(self.sim.elapsed());
        Ok(ended)
    }

    fn look(&mut self) -> Result<(), String> {
        let look = ClusterView {
            now: self.trace.now(),
            machines: &self.machines,
            running: self.machines.iter().filter_map(|machine| machine.member()).collect(),
        };
        for invariant in &mut self.invariants {
            let held = invariant.look(&look);
            held.map_err(|Violation(what)| format!("{}: {what}", invariant.name()))?;
        }
        Ok(())
    }

    fn until(
        &mut self,
        within: Duration,
        what: &str,
        done: impl Fn(&mut Run) -> bool,
    ) -> Result<(), String> {
        let deadline = self.trace.now() + within;
        while !done(self) {
            if self.trace.now() > deadline {
                return Err(format!(
                    "timed out after {within:?} while waiting for {what}; {}",
                    self.versions()
                ));
            }
            self.step()?;
        }
        Ok(())
    }

    fn is_together(&mut self) -> bool {
        let votes = |member: &Arc<Member>| {
            let leadership = member.leadership();
            leadership.members.iter().filter(|member| member.votes()).count()
        };
        let leader = self.machines.iter().filter_map(|machine| machine.member());
        let leader = leader.into_iter().find(|member| member.leading_term().is_ok());
        leader.is_some_and(|leader| votes(&leader) == self.machines.len())
            && self.shared.ready.get()
    }

    /// Returns true when all nodes run and have applied the same versions.
    fn agree(&self) -> bool {
        let applied = self.machines.iter().map(|machine| {
            let member = machine.member()?;
            let stores = member.catalog().all();
            Some(stores.iter().map(|store| (store.id(), store.applied())).collect::<Vec<_>>())
        });
        let applied: Vec<_> = applied.collect();
        applied.windows(2).all(|pair| pair[0].is_some() && pair[0] == pair[1])
    }

    /// Describes the state of each node for a person.
    fn versions(&self) -> String {
        let of = |machine: &Rc<SimMachine>| match machine.member() {
            None => {
                format!(
                    "node {}: does not run {}",
                    machine.node(),
                    machine.ended().unwrap_or_default()
                )
            }
            Some(member) => {
                let view = member.core().view();
                let open = member.leadership().open_term;
                format!(
                    "node {}: term {}, applied {:?}, leads {}, takes writes {open:?}",
                    machine.node(),
                    view.term,
                    view.applied,
                    view.leads
                )
            }
        };
        self.machines.iter().map(of).collect::<Vec<_>>().join("; ")
    }
}
