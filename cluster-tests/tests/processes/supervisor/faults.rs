//! Two machines run a writer, while supervisors, programs, members and the network fail at random.
//! No acknowledged row may be lost, and no two machines may answer at once.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::chaos::relay::{CLIENTS, Link, Relay};
use cluster_tests::commands::run;
use cluster_tests::{Cluster, Options, tier, tools, wait_for};
use quire_base::{Randomness as _, SplitMix};
use rustix::process::{Pid, Signal, kill_process};

use super::{Machine, supervise};

const WRITER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/supervised/writer.py");
const NAMES: [&str; 2] = ["a", "b"];

const SHORT: Duration = Duration::from_millis(1500);
const BEYOND_THE_LEASE: Duration = Duration::from_secs(12);

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillSupervisor,
    KillProgram,
    KillLeader,
    FreezeSupervisor(Duration),
    FreezeMachine(Duration),
    FreezeProgram,
    FreezeLeader,
    CutLeader,
    CutMachines(Duration),
    ResetConnections,
    RemoveWal,
    Handover,
}

const FAULTS: [Fault; 15] = [
    Fault::KillProgram,
    Fault::KillLeader,
    Fault::FreezeMachine(BEYOND_THE_LEASE),
    Fault::CutLeader,
    Fault::RemoveWal,
    Fault::ResetConnections,
    Fault::KillSupervisor,
    Fault::FreezeLeader,
    Fault::Handover,
    Fault::FreezeProgram,
    Fault::FreezeMachine(SHORT),
    Fault::FreezeSupervisor(SHORT),
    Fault::FreezeSupervisor(BEYOND_THE_LEASE),
    Fault::CutMachines(SHORT),
    Fault::CutMachines(BEYOND_THE_LEASE),
];

struct Site {
    cluster: Cluster,
    relay: Arc<Relay>,
    machines: Vec<Machine>,
    answers: String,
}

impl Site {
    fn start_machine(&self, name: &str) -> Result<Machine> {
        let python = tools::python()?;
        let words = [&python.to_string_lossy(), WRITER, &self.answers];
        Machine::start_with(&self.cluster, name, &["--machine", name, "shop=app.db"], &words)
    }

    /// Does the work of the service managers.
    fn restart_ended(&mut self) -> Result<()> {
        for (index, name) in NAMES.into_iter().enumerate() {
            if let Some(status) = self.machines[index].supervisor.try_wait()? {
                let log = self.machines[index].log();
                ensure!(matches!(status.code(), None | Some(75 | 137)), "{status}: {log}");
                ensure!(!log.contains("without SQLite"), log);
                self.machines[index] = self.start_machine(name)?;
            }
        }
        Ok(())
    }

    /// Waits for further answers. Returns the machine that has given the last, and its program.
    async fn progress(&mut self, count: usize) -> Result<(usize, Pid)> {
        let lines = |site: &Site| fs::read_to_string(&site.answers);
        let before = lines(self)?.lines().count();
        let found = wait_for("further answers", async || {
            self.restart_ended()?;
            let text = lines(self)?;
            let last = text.lines().skip(before + count).last();
            let Some((pid, _)) = last.and_then(|line| line.split_once('-')) else {
                return Ok(None);
            };
            let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            let is_parent = |it: &Machine| {
                status.contains(&format!("PPid:\t{}\n", it.supervisor.id().unwrap_or(0)))
            };
            Ok(self.machines.iter().position(is_parent).zip(Pid::from_raw(pid.parse()?)))
        });
        found.await.with_context(|| self.machines.iter().map(Machine::log).collect::<String>())
    }

    /// Lets a fault last for a time.
    async fn hold(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        wait_for("the end of a fault", async || {
            self.restart_ended().map(|()| (Instant::now() >= end).then_some(()))
        })
        .await
    }

    async fn cause(&mut self, fault: Fault, primary: usize, program: Pid) -> Result<()> {
        let leader = self.cluster.wait_for_leader().await?;
        let signal_program = |signal| _ = kill_process(program, signal);
        match fault {
            Fault::KillSupervisor => self.machines[primary].signal(Signal::KILL)?,
            Fault::KillProgram => signal_program(Signal::KILL),
            Fault::KillLeader => {
                self.cluster.kill(leader)?;
                self.hold(SHORT).await?;
                self.cluster.restart(leader)?;
            }
            Fault::FreezeSupervisor(time) | Fault::FreezeMachine(time) => {
                self.machines[primary].signal(Signal::STOP)?;
                if let Fault::FreezeMachine(_) = fault {
                    signal_program(Signal::STOP);
                }
                self.hold(time).await?;
                signal_program(Signal::CONT);
                self.machines[primary].signal(Signal::CONT)?;
            }
            Fault::FreezeProgram => {
                signal_program(Signal::STOP);
                self.hold(SHORT).await?;
                signal_program(Signal::CONT);
            }
            Fault::FreezeLeader => {
                self.cluster.pause(leader)?;
                self.hold(2 * SHORT).await?;
                self.cluster.resume(leader)?;
            }
            Fault::CutLeader => {
                self.cluster.all().for_each(|other| self.relay.set_both(leader, other, Link::CUT));
                self.hold(2 * SHORT).await?;
            }
            Fault::CutMachines(time) => {
                // The leader still gets commits, and their answers are lost.
                self.cluster.all().for_each(|member| self.relay.set(member, CLIENTS, Link::CUT));
                self.hold(time).await?;
            }
            Fault::ResetConnections => self.relay.reset(CLIENTS, leader),
            Fault::RemoveWal => _ = fs::remove_file(self.machines[primary].path("app.db-wal")),
            Fault::Handover => _ = self.cluster.quire(&["supervised", "handover", "shop"])?,
        }
        self.relay.heal();
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn no_acknowledged_row_is_lost_and_no_two_machines_answer() -> Result<()> {
    let (faults, answers_between) = tier::size((7, 100), (30, 300), (100, 1000));
    let (relay, random) = (Arc::new(Relay::new(1)), SplitMix::new(1));
    let cluster = Cluster::start_with(Options::new(3).relay(&relay)).await?;
    supervise(&cluster)?;
    let answers = cluster.scratch("answers");
    fs::write(&answers, "")?;
    let mut site = Site { cluster, relay, machines: Vec::new(), answers };
    site.machines = NAMES.iter().map(|name| site.start_machine(name)).collect::<Result<_>>()?;

    for number in 0..faults {
        let (primary, program) = site.progress(answers_between).await?;
        let drawn = FAULTS[random.next_u64() as usize % FAULTS.len()];
        let fault = FAULTS.get(number).copied().unwrap_or(drawn);
        site.cause(fault, primary, program).await.with_context(|| format!("{fault:?}"))?;
    }
    site.progress(answers_between).await?;
    site.machines.clear();

    let (text, copy) = (fs::read_to_string(&site.answers)?, site.cluster.scratch("copy.db"));
    run(&site.cluster, &["dump", "shop", &copy])?;
    let copy = rusqlite::Connection::open(copy)?;
    assert_eq!(copy.query_row("PRAGMA integrity_check", [], |row| row.get::<_, String>(0))?, "ok");
    let mut keys = copy.prepare("SELECT substr(a, 1, instr(a, ' ') - 1) FROM t")?;
    let keys = keys.query_map([], |row| row.get(0))?.collect::<Result<BTreeSet<String>, _>>()?;

    // For each run of the program: when its first and its last answered transaction began.
    let mut runs = BTreeMap::<&str, (u64, u64)>::new();
    for line in text.lines() {
        let [life, key, began] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        ensure!(keys.contains(key), "the acknowledged row {key} is lost");
        let began = began.parse()?;
        let (first, last) = runs.entry(life).or_insert((began, began));
        (*first, *last) = (began.min(*first), began.max(*last));
    }
    let runs = Vec::from_iter(BTreeSet::from_iter(runs.into_values()));
    ensure!(runs.len() > 3 && runs.windows(2).all(|pair| pair[0].1 < pair[1].0), "{runs:?}");
    println!("{faults} faults, {} runs, {} answers", runs.len(), text.lines().count());
    Ok(())
}
