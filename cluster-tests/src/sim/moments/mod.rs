//! Tries a fault at every moment of a client's work, and judges every answer.
//!
//! A random fault seldom hits the one step at which a shortcut forgets to wait. So `cases` lists
//! all combinations of a protocol, a way to begin, a connection and a script, and puts each
//! `Fault` before each step in turn, and inside each statement. `oracle` knows what a plain SQLite
//! database answers.
//!
//! A failover takes thousands of simulated steps, so many cases share one. Each has a database of
//! its own, works up to its moment, and waits there until the fault strikes for all.

mod cases;
mod inside;
mod oracle;
mod protocols;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use futures::future::join_all;
use quire::internal::member::Member;
use quire::node::config::Timeouts;
use quire_base::DatabaseName;
use tokio::time::{sleep, timeout};

use super::delays::STALLED;
use super::machine::{SimMachine, address, host};
use super::trace::Trace;
use super::{CLIENTS, TOGETHER_MAX, simulation};
use crate::raw::{Raw, exec_sql};
use cases::{Case, Connection, SETUP, SendMode, cases};
use oracle::Oracle;
use protocols::{Client, open_dqlite};

const NODES: u64 = 3;

/// Time in which a request reaches the leader and runs there.
const ARRIVAL: Duration = Duration::from_millis(30);

/// How long the quorum still confirms a leader whose commits it does not store.
const STALL_BEFORE_CUT: Duration = Duration::from_millis(400);

/// The number of parts in which all cases fit into the limit of databases.
pub const PARTS: usize = 97;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// Shows that the oracle expects what a healthy cluster answers.
    None,
    /// Another client's commit is pending, because the followers' disks stall. Their leader still
    /// passes each check of a read level. Then it is cut off, and drops the commit.
    DroppedCommit,
    /// The leader is cut off, and does not know yet that its successor has acknowledged a write.
    Successor,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct Part {
    /// Plays the cases whose number leaves this remainder, if it is divided by 97.
    #[arg(long)]
    pub part: usize,
}

/// Plays a part of the cases with each fault, and returns their counts as a line. With `print`, each
/// answer goes to standard error.
///
/// # Errors
///
/// An answer was wrong. The text has a line for each case that got one.
pub fn run(Part { part }: Part, print: bool) -> Result<String, String> {
    let chosen: Vec<Case> = cases().into_iter().skip(part).step_by(PARTS).collect();
    let mut wrong = Vec::new();
    for fault in [Fault::None, Fault::DroppedCommit, Fault::Successor] {
        let played = chosen.iter().filter(|case| fault != Fault::None || case.inside.is_none());
        let found = simulate(fault, played.cloned().collect(), part as u64, print);
        wrong.extend(found.map_err(|error| format!("{fault:?}: {error}"))?);
    }
    if !wrong.is_empty() {
        return Err(wrong.join("\n"));
    }
    Ok(format!("{} cases, {} rewinds inside a statement", chosen.len(), inside::rewinds()))
}

/// Plays `cases` on a new cluster. Returns a line for each wrong answer.
fn simulate(
    fault: Fault,
    cases: Vec<Case>,
    seed: u64,
    print: bool,
) -> turmoil::Result<Vec<String>> {
    let trace = Rc::new(Trace::new(print));
    let mut sim = simulation(seed, seed);
    sim.set_max_message_latency(Duration::from_millis(1));
    let machines: Vec<Rc<SimMachine>> =
        (1..=NODES).map(|number| SimMachine::new(number, NODES, seed, None, &trace)).collect();
    for machine in &machines {
        machine.use_defaults_with(Timeouts::default());
        let machine = machine.clone();
        sim.host(host(machine.number), move || machine.clone().software());
    }

    let wrong = Rc::new(RefCell::default());
    let episode = Episode { fault, machines, trace: trace.clone() };
    let found = wrong.clone();
    sim.client(CLIENTS, async move {
        found.replace(episode.play(cases).await.map_err(|error| format!("{error:#}"))?);
        Ok(())
    });
    while !sim.step()? {
        trace.set_now(sim.elapsed());
    }
    Ok(wrong.take())
}

/// One cluster, and the one fault that it meets.
struct Episode {
    fault: Fault,
    machines: Vec<Rc<SimMachine>>,
    trace: Rc<Trace>,
}

/// A case that has reached its moment.
struct Player {
    number: usize,
    case: Case,
    client: Client,
    /// The client whose commit is dropped.
    other: Raw<turmoil::net::TcpStream>,
    oracle: Oracle,
}

fn database_of(number: usize) -> String {
    format!("case{number}")
}

impl Episode {
    async fn play(&self, cases: Vec<Case>) -> Result<Vec<String>> {
        let leader = self.wait_for_leader(has_all_voters).await?;
        inside::install()?;
        let starts = cases.into_iter().enumerate();
        let starts = starts.map(|(number, case)| self.reach_moment(&leader, number, case));
        let players = join_all(starts).await.into_iter().collect::<Result<Vec<Player>>>()?;

        let successor = self.strike(&leader).await?;
        let ends = players.into_iter().map(|player| self.go_on(&leader, &successor, player));
        let (ends, ()) = tokio::join!(join_all(ends), self.drop_commits(&leader));
        Ok(ends.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect())
    }

    async fn wait_for_leader(&self, fits: impl Fn(&Member) -> bool) -> Result<Arc<Member>> {
        let search = async {
            loop {
                let mut members = self.machines.iter().filter_map(|machine| machine.member());
                if let Some(leader) = members.find(|it| it.leading_term().is_ok() && fits(it)) {
                    return leader;
                }
                sleep(ARRIVAL).await;
            }
        };
        timeout(TOGETHER_MAX, search).await.context("no leader")
    }

    /// Fills the case's database, and sends the steps that come before the fault.
    async fn reach_moment(&self, leader: &Member, number: usize, case: Case) -> Result<Player> {
        let database = database_of(number);
        let mut other = open_dqlite(&address(leader.id()), &database).await?;
        // These run on the connection of the write slot, so the pool stays empty.
        for statement in SETUP {
            other.run(statement).await?;
        }
        let client = Client::connect(&address(leader.id()), &database, &case).await?;
        let oracle = Oracle::new(&case, self.fault)?;
        let mut player = Player { number, case, client, other, oracle };

        for at in 0..player.case.moment {
            self.send(&mut player, at..at + 1).await.with_context(|| self.name(&player))?;
        }
        Ok(player)
    }

    /// Begins the fault. Returns the member that leads afterwards.
    async fn strike(&self, leader: &Arc<Member>) -> Result<Arc<Member>> {
        self.trace.record(|| format!("the fault {:?} begins", self.fault));
        match self.fault {
            Fault::None => {}
            Fault::DroppedCommit => {
                for follower in self.machines.iter().filter(|machine| machine.number != leader.id())
                {
                    follower.delay(|delays| delays.sync = STALLED);
                }
                sleep(ARRIVAL).await;
            }
            Fault::Successor => {
                self.cut_off(leader);
                return self.wait_for_leader(|member| member.id() != leader.id()).await;
            }
        }
        Ok(leader.clone())
    }

    async fn drop_commits(&self, leader: &Member) {
        if self.fault == Fault::DroppedCommit {
            sleep(STALL_BEFORE_CUT).await;
            self.cut_off(leader);
        }
    }

    fn cut_off(&self, leader: &Member) {
        for follower in self.machines.iter().filter(|machine| machine.number != leader.id()) {
            turmoil::hold(host(leader.id()), host(follower.number));
        }
    }

    /// Makes the other client's change, and sends the steps that are left.
    async fn go_on(&self, leader: &Member, successor: &Member, mut player: Player) -> Result<()> {
        let name = self.name(&player);
        let played = async {
            self.change(leader, successor, &mut player).await?;
            let database = DatabaseName::new(&database_of(player.number))?;
            let store = leader.catalog().by_name(&database).context("no database")?;
            inside::arm(player.number, store);

            let left = player.case.moment..player.case.steps.len();
            let at_once = if player.case.sending == SendMode::Whole { left.len() } else { 1 };
            for at in left.step_by(at_once) {
                if !self.send(&mut player, at..at + at_once).await? {
                    break;
                }
            }

            // Otherwise the oracle would have judged by a commit that was not dropped.
            if self.fault == Fault::DroppedCommit {
                let answer = player.other.answer().await?;
                ensure!(answer.failure().is_some(), "the other client got {answer:?}");
            }
            Ok(())
        };
        played.await.context(name)
    }

    async fn change(&self, leader: &Member, successor: &Member, player: &mut Player) -> Result<()> {
        let change = player.case.change;
        match self.fault {
            Fault::None => {}
            Fault::DroppedCommit => {
                // A transaction leaves its connection to the case, with the schema that it has made.
                let leaves_connection =
                    player.case.connection != Connection::New && player.case.has_transaction();
                let in_transaction = format!("BEGIN IMMEDIATE; {change}; COMMIT");
                let sql = if leaves_connection { &in_transaction } else { change };
                player.other.send(&[exec_sql(sql)]).await?;
                sleep(ARRIVAL).await;
            }
            Fault::Successor => {
                let database = database_of(player.number);
                open_dqlite(&address(successor.id()), &database).await?.run(change).await?;
                ensure!(leader.leading_term().is_ok(), "the old leader has noticed too early");
            }
        }
        Ok(())
    }

    /// Sends steps in one request, and judges their answers. Returns false if the client gives up.
    async fn send(&self, player: &mut Player, range: std::ops::Range<usize>) -> Result<bool> {
        let steps = player.case.steps_to_send(range.clone(), player.number);
        let reply = player.client.send(&steps).await?;
        self.trace.record(|| format!("case {}: {steps:?}: {reply:?}", player.number));
        player.oracle.judge(range, &reply)
    }

    fn name(&self, player: &Player) -> String {
        format!("{:?}, case {}: {}", self.fault, player.number, player.case)
    }
}

fn has_all_voters(member: &Member) -> bool {
    let members = member.leadership().members;
    members.iter().filter(|member| member.votes()).count() as u64 == NODES
        && !member.core().is_joint()
}
