//! The faults that a chaos run injects.
//!
//! A [`Nemesis`] is a kind of fault, and a *strike* causes one fault of that kind. A strike chooses
//! the affected nodes at random, and prefers the leader. A fault lasts until it is healed (undone).
//!
//! No nemesis changes clocks, because all processes share the machine's clock. A Linux time
//! namespace would not help: it adds a fixed offset to the monotonic clock, so durations stay the
//! same. Clocks that jump are tested in the simulation.
//!
//! *Invariant*: after [`World::heal`] of each fault, no link is cut or slow, all members run, and
//! no disk is full or slow.

mod leaders;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quire_client::{Client, Options as ClientOptions};
use tokio::task::block_in_place;

use super::machines::Machines;
use super::relay::{CLIENTS, Link, Relay};
use super::{Chance, Plan};
use crate::{Cluster, Options, leader_known_to, wait_for};

/// One strike in this many targets the leader. The other strikes hit a random member.
const LEADER_ONE_IN: u64 = 2;

/// Free bytes that remain on a "full" disk. A node then refuses the writes of clients, but can
/// still append to its Raft log.
const LEFT_BYTES: u64 = 24 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Nemesis {
    None,
    /// Kills a minority of the nodes (one of three, up to two of five), or sometimes all nodes.
    Kill,
    /// Stops a node gracefully.
    Stop,
    Pause,
    /// Cuts a minority off from the majority. The leader is often in the minority.
    Majority,
    /// Cuts one member off from all others.
    Member,
    /// Cuts all links from one member, or all links to it.
    OneWay,
    /// Leaves each member only the links to two neighbours. With three members, one link is cut.
    Ring,
    /// Makes all links slow, including the links of clients. Adds stalls and connection resets.
    Slow,
    /// Fills the disk of one node, or of a majority of the nodes.
    Full,
    /// Adds a node, and removes another permanently.
    Members,
    /// Kills a node while another is cut off.
    KillInPartition,
    /// Pauses a node while the disk of another is full.
    PauseInFull,
    /// Cuts the leader off from its followers, in one direction or both, but not from its clients.
    Leader,
    /// Puts a round trip of 300 ms between the members. Then kills, pauses or cuts off the leader.
    Distance,
    /// The same with syncs of 500 ms.
    SlowSyncs,
    /// The same with lookups of 5 s.
    SlowNames,
    /// Lets no write to the leader's disk end.
    StalledDisk,
    /// Stops and starts all nodes, one after the other.
    Upgrade,
}

impl Nemesis {
    /// The nemeses that the long runs of `crate::soak` choose from: all except `Upgrade`.
    pub const ALL: [Nemesis; 18] = [
        Nemesis::None,
        Nemesis::Kill,
        Nemesis::Stop,
        Nemesis::Pause,
        Nemesis::Majority,
        Nemesis::Member,
        Nemesis::OneWay,
        Nemesis::Ring,
        Nemesis::Slow,
        Nemesis::Full,
        Nemesis::Members,
        Nemesis::KillInPartition,
        Nemesis::PauseInFull,
        Nemesis::Leader,
        Nemesis::Distance,
        Nemesis::SlowSyncs,
        Nemesis::SlowNames,
        Nemesis::StalledDisk,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Nemesis::None => "none",
            Nemesis::Kill => "kill",
            Nemesis::Stop => "stop",
            Nemesis::Pause => "pause",
            Nemesis::Majority => "majority",
            Nemesis::Member => "member",
            Nemesis::OneWay => "one-way",
            Nemesis::Ring => "ring",
            Nemesis::Slow => "slow",
            Nemesis::Full => "full",
            Nemesis::Members => "members",
            Nemesis::KillInPartition => "kill-in-partition",
            Nemesis::PauseInFull => "pause-in-full",
            Nemesis::Leader => "leader",
            Nemesis::Distance => "distance",
            Nemesis::SlowSyncs => "slow-syncs",
            Nemesis::SlowNames => "slow-names",
            Nemesis::StalledDisk => "stalled-disk",
            Nemesis::Upgrade => "upgrade",
        }
    }

    pub fn named(name: &str) -> Option<Nemesis> {
        let all = Nemesis::ALL.into_iter().chain([Nemesis::Upgrade]);
        all.into_iter().find(|nemesis| nemesis.name() == name)
    }
}

/// A step that undoes a part of a fault.
enum UndoStep {
    Links,
    Restart(usize),
    Resume(usize),
    /// Removes the disk limits of these nodes.
    Room(Vec<usize>),
    /// Removes an old member. The number is the id of the node that has just joined.
    Shrink(usize),
    /// Removes these files of [`Machines::delay`].
    Delays(Vec<PathBuf>),
}

pub struct Fault {
    pub label: String,
    /// A leader that the others must replace while the fault lasts.
    pub lost_leader: Option<usize>,
    undo: Vec<UndoStep>,
}

/// Everything that a fault can affect: the cluster, its network and its disks.
pub struct World {
    pub cluster: Cluster,
    pub relay: Arc<Relay>,
    /// Nodes that should run: all that have joined and have not left.
    pub members: BTreeSet<usize>,
    pub operator: Client,
    chance: Chance,
    machines: Option<Machines>,
    /// Selects how the next leader is lost.
    turn: usize,
    /// See [`Plan::beside`].
    beside: Option<PathBuf>,
    /// Configuration file that all nodes share. Only `limits.disk_budget` in it changes.
    config: PathBuf,
    _dir: tempfile::TempDir,
}

impl World {
    pub async fn start(plan: &Plan) -> Result<World> {
        let Plan { nodes, seed, nemesis, .. } = *plan;
        let dir = tempfile::tempdir()?;
        let config = dir.path().join("quire.toml");
        write_budget(&config, None)?;
        let mut relay = Relay::new(seed);
        if nemesis == Nemesis::SlowNames {
            relay.use_names();
        }
        let relay = Arc::new(relay);
        // Nodes keep only a short log, so a node that was down sometimes needs a snapshot.
        let mut options = Options::new(nodes)
            .relay(&relay)
            .config(&config)
            .set("limits.log_keep_bytes", "8 MiB")
            .set("limits.overlay_bytes", "8 MiB");
        let machines = match nemesis {
            Nemesis::SlowSyncs | Nemesis::SlowNames | Nemesis::StalledDisk => {
                Some(Machines::install(&mut options)?)
            }
            _ => None,
        };
        options.program.clone_from(&plan.beside);
        let cluster = Cluster::start_with(options).await?;

        let options =
            ClientOptions { call_timeout: Duration::from_secs(5), ..ClientOptions::default() };
        let operator = Client::new(cluster.addresses(), options)?;
        let members = (1..=nodes).collect();
        let chance = Chance::new(seed ^ 0x6e65_6d65);
        let mut world = World {
            cluster,
            relay,
            members,
            operator,
            chance,
            machines,
            turn: usize::from(seed as u8),
            beside: plan.beside.clone(),
            config,
            _dir: dir,
        };
        if world.beside.is_some() {
            world.restart_one_by_one().await?;
            // The first fault hits a leader of that release.
            world.cluster.transfer(Some(2)).await?;
        }
        Ok(world)
    }

    /// Starts a member with its own program, unless it runs.
    fn restart(&mut self, id: usize) -> Result<()> {
        match &self.beside {
            Some(program) if id.is_multiple_of(2) => self.cluster.run_program(program.clone()),
            _ => self.cluster.upgrade(),
        }
        self.cluster.restart(id)
    }

    /// Asks each running node for the leader, and returns the most frequent answer.
    pub async fn leader(&self) -> Option<usize> {
        let mut known = Vec::new();
        for id in self.cluster.running() {
            if let Some(address) = leader_known_to(self.cluster.direct(id)).await {
                let leader = self.members.iter().find(|id| self.cluster.address(**id) == address);
                known.extend(leader.copied());
            }
        }
        known.iter().copied().max_by_key(|id| known.iter().filter(|other| *other == id).count())
    }

    /// Chooses a member to hit, often the leader. Skips the members in `but`.
    async fn victim(&self, but: &[usize]) -> Result<usize> {
        let leader = self.leader().await.filter(|leader| !but.contains(leader));
        if let Some(leader) = leader
            && self.chance.one_in(LEADER_ONE_IN)
        {
            return Ok(leader);
        }
        let all: Vec<usize> = self.members.iter().copied().filter(|id| !but.contains(id)).collect();
        self.chance.pick(&all).copied().context("no member is left for the fault")
    }

    async fn named(&self, id: usize) -> String {
        match self.leader().await {
            Some(leader) if leader == id => format!("{id} (leader)"),
            _ => id.to_string(),
        }
    }

    /// Causes a fault of this kind.
    pub async fn strike(&mut self, nemesis: Nemesis) -> Result<Fault> {
        let fault = |label: String, undo: Vec<UndoStep>| Fault { label, lost_leader: None, undo };
        Ok(match nemesis {
            Nemesis::None => fault("no fault".to_owned(), Vec::new()),
            Nemesis::Kill => self.kill().await?,
            Nemesis::Stop => {
                let id = self.victim(&[]).await?;
                let label = format!("stop {}", self.named(id).await);
                let code = block_in_place(|| self.cluster.stop(id))?;
                ensure!(code == Some(0), "node {id} stopped with exit code {code:?}");
                fault(label, vec![UndoStep::Restart(id)])
            }
            Nemesis::Pause => {
                let id = self.victim(&[]).await?;
                let label = format!("pause {}", self.named(id).await);
                block_in_place(|| self.cluster.pause(id))?;
                fault(label, vec![UndoStep::Resume(id)])
            }
            Nemesis::Majority => {
                let minority = self.minority().await?;
                self.cut_off(&minority);
                fault(format!("cut off {}", list(&minority)), vec![UndoStep::Links])
            }
            Nemesis::Member => {
                let id = self.victim(&[]).await?;
                let label = format!("cut off {}", self.named(id).await);
                self.cut_off(&[id]);
                fault(label, vec![UndoStep::Links])
            }
            Nemesis::OneWay => self.cut_one_way().await?,
            Nemesis::Ring => fault(self.make_ring(), vec![UndoStep::Links]),
            Nemesis::Slow => fault(self.slow_down(), vec![UndoStep::Links]),
            Nemesis::Full => {
                let first = self.victim(&[]).await?;
                let most = self.members.len() / 2 + 1;
                let count = if self.chance.one_in(2) { 1 } else { most };
                let full = self.some(count, first);
                self.fill(&full).await?;
                fault(format!("disk full {}", list(&full)), vec![UndoStep::Room(full)])
            }
            Nemesis::Members => self.grow().await?,
            Nemesis::KillInPartition => {
                let cut = self.victim(&[]).await?;
                let label = format!("cut off {}", self.named(cut).await);
                self.cut_off(&[cut]);
                let killed = self.victim(&[cut]).await?;
                block_in_place(|| self.cluster.kill(killed))?;
                let undo = self.either_first(UndoStep::Links, UndoStep::Restart(killed));
                fault(format!("{label}, kill {killed}"), undo)
            }
            Nemesis::PauseInFull => {
                let full = self.victim(&[]).await?;
                let label = format!("disk full {}", self.named(full).await);
                self.fill(&[full]).await?;
                let paused = self.victim(&[full]).await?;
                block_in_place(|| self.cluster.pause(paused))?;
                let undo = self.either_first(UndoStep::Room(vec![full]), UndoStep::Resume(paused));
                fault(format!("{label}, pause {paused}"), undo)
            }
            Nemesis::Leader => self.cut_leader().await?,
            Nemesis::Distance => self.lose_distant_leader().await?,
            Nemesis::SlowSyncs | Nemesis::SlowNames => self.lose_slow_leader(nemesis).await?,
            Nemesis::StalledDisk => self.stall_leader().await?,
            Nemesis::Upgrade => {
                self.restart_one_by_one().await?;
                fault("rolling upgrade".to_owned(), Vec::new())
            }
        })
    }

    pub async fn heal(&mut self, fault: Fault) -> Result<()> {
        for undo in fault.undo {
            match undo {
                UndoStep::Links => {
                    if self.chance.one_in(2) {
                        self.reset_all();
                    }
                    self.relay.heal();
                }
                UndoStep::Restart(id) => self.restart(id)?,
                UndoStep::Resume(id) => self.cluster.resume(id)?,
                UndoStep::Room(ids) => self.set_budgets(&ids, None).await?,
                UndoStep::Delays(files) => files.iter().try_for_each(std::fs::remove_file)?,
                UndoStep::Shrink(new) => self.shrink(new).await?,
            }
        }
        Ok(())
    }

    /// Heals all links, and resumes or restarts all members, at the end of a run. Does not remove
    /// disk limits.
    pub async fn heal_all(&mut self) -> Result<()> {
        self.relay.heal();
        for id in self.members.clone() {
            self.cluster.resume(id)?;
            self.restart(id)?;
        }
        self.cluster.wait_for_leader().await.map(drop)
    }

    async fn kill(&mut self) -> Result<Fault> {
        let first = self.victim(&[]).await?;
        let most = match self.members.len() {
            // Sometimes kills all members.
            len if self.chance.one_in(6) => len,
            len => 1 + self.chance.below((len as u64 - 1) / 2) as usize,
        };
        let label = format!("kill {}", self.named(first).await);
        let ids = self.some(most, first);
        for id in &ids {
            block_in_place(|| self.cluster.kill(*id))?;
        }
        let others = &ids[1..];
        let label = match others {
            [] => label,
            others => format!("{label}, {}", list(others)),
        };
        Ok(Fault {
            label,
            lost_leader: None,
            undo: ids.into_iter().map(UndoStep::Restart).collect(),
        })
    }

    /// Returns `count` random members, beginning with `first`.
    fn some(&self, count: usize, first: usize) -> Vec<usize> {
        let mut rest: Vec<usize> = self.members.iter().copied().filter(|id| *id != first).collect();
        let mut some = vec![first];
        while some.len() < count && !rest.is_empty() {
            let at = self.chance.below(rest.len() as u64) as usize;
            some.push(rest.swap_remove(at));
        }
        some
    }

    async fn minority(&self) -> Result<Vec<usize>> {
        let first = self.victim(&[]).await?;
        Ok(self.some((self.members.len() - 1) / 2, first))
    }

    /// Cuts all links between the members in `these` and the other members. Clients can still reach
    /// every member.
    fn cut_off(&self, these: &[usize]) {
        let others = self.members.iter().filter(|id| !these.contains(id));
        for other in others {
            for this in these {
                self.relay.set_both(*this, *other, Link::CUT);
            }
        }
        if self.chance.one_in(3) {
            self.reset_all();
        }
    }

    async fn cut_one_way(&self) -> Result<Fault> {
        let id = self.victim(&[]).await?;
        let named = self.named(id).await;
        let says = self.chance.one_in(2);
        for other in self.members.iter().filter(|other| **other != id) {
            let (from, to) = if says { (id, *other) } else { (*other, id) };
            self.relay.set(from, to, Link::CUT);
        }
        let label = if says { "cut all links from" } else { "cut all links to" };
        Ok(Fault {
            label: format!("{label} {named}"),
            lost_leader: None,
            undo: vec![UndoStep::Links],
        })
    }

    fn make_ring(&self) -> String {
        let mut order: Vec<usize> = self.members.iter().copied().collect();
        for at in (1..order.len()).rev() {
            order.swap(at, self.chance.below(at as u64 + 1) as usize);
        }
        let len = order.len();
        for (at, a) in order.iter().enumerate() {
            for (other, b) in order.iter().enumerate().skip(at + 1) {
                let apart = other - at;
                // The first and the last member keep their link, which closes the ring. With three
                // members that would leave no link to cut, so their ring is not closed.
                let closed = len > 3 && apart == len - 1;
                if apart > 1 && !closed {
                    self.relay.set_both(*a, *b, Link::CUT);
                }
            }
        }
        format!("ring {}", list(&order))
    }

    fn slow_down(&self) -> String {
        let ms = |ms: u64| Duration::from_millis(ms);
        let link = Link {
            latency: ms(1 + self.chance.below(25)),
            jitter: ms(1 + self.chance.below(25)),
            stalls: 1 + self.chance.below(8),
            resets: 1 + self.chance.below(10),
            ..Link::QUICK
        };
        let parties: Vec<usize> = [CLIENTS].into_iter().chain(self.members.clone()).collect();
        for (at, a) in parties.iter().enumerate() {
            for b in &parties[at + 1..] {
                self.relay.set_both(*a, *b, link);
            }
        }
        let Link { latency, stalls, .. } = link;
        format!("slow {} ms, {stalls}/1000 stalled", latency.as_millis())
    }

    fn reset_all(&self) {
        for a in &self.members {
            for b in self.members.range(a + 1..) {
                self.relay.reset(*a, *b);
            }
        }
    }

    fn either_first(&self, one: UndoStep, other: UndoStep) -> Vec<UndoStep> {
        if self.chance.one_in(2) { vec![one, other] } else { vec![other, one] }
    }

    async fn fill(&self, ids: &[usize]) -> Result<()> {
        self.set_budgets(ids, Some(LEFT_BYTES)).await
    }

    /// Leaves these nodes `left` free bytes. `None` removes the limit.
    async fn set_budgets(&self, ids: &[usize], left: Option<u64>) -> Result<()> {
        const READ: &str = "SIGHUP: the configuration was read";
        for id in ids {
            let budget = match left {
                Some(left) => Some(bytes_in(self.cluster.dir(*id))? + left),
                None => None,
            };
            write_budget(&self.config, budget)?;
            let before = self.cluster.log(*id).matches(READ).count();
            self.cluster.reload(*id)?;
            wait_for("a node to read its configuration", async || {
                Ok((self.cluster.log(*id).matches(READ).count() > before).then_some(()))
            })
            .await?;
        }
        write_budget(&self.config, None)
    }

    async fn grow(&mut self) -> Result<Fault> {
        let new = self.cluster.grow()?;
        self.members.insert(new);
        self.wait_listed(new).await?;
        if self.chance.one_in(2) {
            // The leader refuses a transfer while roles change. The transfer is optional here, so
            // the error is ignored.
            let _ = self.operator.transfer(None).await;
        }
        Ok(Fault {
            label: format!("join {new}"),
            lost_leader: None,
            undo: vec![UndoStep::Shrink(new)],
        })
    }

    /// Removes a member other than `new` and node 1. Clients know only the addresses of the initial
    /// nodes, so one of these nodes must stay.
    async fn shrink(&mut self, new: usize) -> Result<()> {
        let old = self.victim(&[1, new]).await?;
        wait_for("a member to be removed", async || {
            if self.leader().await == Some(old) {
                // The leader refuses a transfer while members or roles change. `wait_for` retries.
                let _ = self.operator.transfer(None).await;
            } else if let Ok(()) = self.operator.remove(old as u64).await {
                return Ok(Some(()));
            }
            let gone = self.operator.cluster().await;
            Ok(gone.ok().filter(|all| all.iter().all(|of| of.id != old as u64)).map(drop))
        })
        .await?;
        self.members.remove(&old);
        block_in_place(|| self.cluster.kill(old))
    }

    async fn wait_listed(&self, id: usize) -> Result<()> {
        wait_for("a node to be listed", async || {
            let all = self.operator.cluster().await.unwrap_or_default();
            Ok(all.iter().any(|of| of.id == id as u64).then_some(()))
        })
        .await
    }

    async fn restart_one_by_one(&mut self) -> Result<()> {
        for id in self.members.clone() {
            let code = block_in_place(|| self.cluster.stop(id))?;
            ensure!(code == Some(0), "node {id} stopped with exit code {code:?}");
            self.restart(id)?;
            self.cluster.wait_for_leader().await?;
        }
        Ok(())
    }
}

fn list(ids: &[usize]) -> String {
    ids.iter().map(usize::to_string).collect::<Vec<_>>().join(" ")
}

fn write_budget(config: &Path, bytes: Option<u64>) -> Result<()> {
    let text = bytes.map_or("none".to_owned(), |bytes| bytes.to_string());
    // Writes a new file and renames it, so that a node never reads a half-written configuration.
    let next = config.with_extension("next");
    std::fs::write(&next, format!("[limits]\ndisk_budget = \"{text}\"\n"))?;
    Ok(std::fs::rename(next, config)?)
}

fn bytes_in(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        // Skips a file that the node has removed since the directory was listed.
        let Ok(about) = entry.metadata() else { continue };
        bytes += if about.is_dir() { bytes_in(&entry.path())? } else { about.len() };
    }
    Ok(bytes)
}
