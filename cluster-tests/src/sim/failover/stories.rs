//! What happens in each [`Story`], and what must hold in it.

mod partial;

use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use quire_base::{NodeId, Randomness as _, SplitMix};
use quire_client::ReadLevel;
use quire_fake_disk::PowerCut;

use super::{Case, Probe, Setting, Story};
use crate::sim::delays::{Delays, STALLED};
use crate::sim::links::{BlackHole, BlackHoleKind, apply_distances};
use crate::sim::load::{self, Mix, Shared};
use crate::sim::machine::{SimMachine, host};
use crate::sim::trace::Trace;
use crate::sim::{CLIENTS, Run, invariants, simulation};

/// Limit of each wait. It is far above the promised times, so that a miss is still measured.
const WAIT_MAX: Duration = Duration::from_secs(90);

/// Time from a cut until the leader stops naming itself.
const NAMES_ITSELF_FOR: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_millis(3_500);

/// How long a healthy cluster is watched. It outlasts the periods of lookups and of waivers.
const HEALTHY_FOR: Duration = Duration::from_secs(24);

/// A start waits for its lookups before the election begins.
const RESTART_MAX: Duration = Duration::from_secs(20);

/// A stall must last a while before it differs from a slow sync.
const STALL_MAX: Duration = Duration::from_secs(30);

/// Steps between two checks of the invariants, which cost more than a quiet cluster does.
const STEPS_PER_LOOK: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Leader {
    node: NodeId,
    term: u64,
}

pub struct Stage {
    case: Case,
    run: Run,
    probe: Rc<Probe>,
    dice: SplitMix,
    black_holes: Vec<BlackHole>,
    times: Vec<String>,
    /// The terms and leaders as last traced.
    traced: String,
    /// When the asked member first did not name itself.
    unnamed_at: Option<Duration>,
}

impl Stage {
    pub fn new(case: Case, seed: u64, print: bool) -> Stage {
        let dice = SplitMix::new(seed);
        let trace = Rc::new(Trace::new(print));
        let mut sim = simulation(seed, dice.next_u64());
        let machine = |number| SimMachine::new(number, case.nodes, seed, None, &trace);
        let machines: Vec<Rc<SimMachine>> = (1..=case.nodes).map(machine).collect();
        for machine in &machines {
            machine.use_defaults_with(case.setting.timeouts());
            machine.set_vacant(case.story == Story::Join && machine.number == case.nodes);
            machine.use_name_server();
            let machine = machine.clone();
            sim.host(host(machine.number), move || machine.clone().software());
        }

        let shared = Rc::new(Shared::default());
        let probe = Rc::new(Probe::default());
        let level = if case.lease_reads { ReadLevel::Lease } else { ReadLevel::Linearizable };
        let mix = if case.story == Story::Idle { Mix::NONE } else { Mix::LIGHT };
        let mix = Mix { lease_reads: case.lease_reads, ..mix };
        let probing = probe.clone().run(dice.next_u64(), case.nodes, level, trace.clone());
        let working =
            load::clients(dice.next_u64(), case.nodes, mix, shared.clone(), trace.clone());
        sim.client(CLIENTS, async move {
            tokio::select! {
                biased;
                ended = working => ended,
                Err(error) = probing => Err(error.into()),
            }
        });

        Stage {
            case,
            run: Run { sim, machines, shared, trace, invariants: invariants::all() },
            probe,
            dice,
            black_holes: Vec::new(),
            times: Vec::new(),
            traced: String::new(),
            unnamed_at: None,
        }
    }

    pub fn now(&self) -> Duration {
        self.run.trace.now()
    }

    pub fn times(&self) -> String {
        self.times.join(", ")
    }

    pub fn play(&mut self) -> Result<(), String> {
        let leader = self.form()?;
        self.run.trace.record(|| format!("story {:?} begins under {leader:?}", self.case.story));
        self.probe.failure.take();
        self.probe.asked.set(Some(leader.node));
        match self.case.story {
            Story::Killed => self.kill(leader),
            Story::Frozen => self.freeze(leader),
            Story::CutOff => self.cut(leader, BlackHoleKind::CutOff),
            Story::Deaf => self.cut(leader, BlackHoleKind::Deaf),
            Story::Mute => self.cut(leader, BlackHoleKind::Mute),
            Story::Bridge => self.leave_bridge(leader),
            Story::Partial => self.cut_at_random(),
            Story::ShorterLog => self.return_with_shorter_log(leader),
            Story::Undialable | Story::UndialableAndCut => self.make_undialable(leader),
            Story::StalledDisk => self.stall(leader),
            Story::Healed => self.cut_and_heal(leader),
            Story::Restart => self.restart(leader),
            Story::Handover => self.hand_over(leader),
            Story::FollowerRestart => self.restart_follower(leader),
            Story::Join => self.join(leader),
            Story::Idle | Story::Busy => self.stay_healthy(leader),
        }?;

        self.run.trace.record(|| "all is healed".to_owned());
        self.set_delays(Delays::default());
        for black_hole in self.black_holes.drain(..) {
            black_hole.end(&self.run.sim);
        }
        for machine in &self.run.machines {
            machine.set_vacant(false);
            machine.set_undialable(false);
        }
        self.run.finish()
    }

    fn form(&mut self) -> Result<Leader, String> {
        let setting = self.case.setting;
        if setting != Setting::VerySlowSyncs {
            self.set_delays(setting.delays());
        }
        self.until("the cluster to form", |stage| match stage.case.story {
            Story::Join => stage.run.shared.ready.get(),
            _ => stage.run.is_together(),
        })?;
        self.measure("formed", Duration::ZERO);
        self.set_delays(setting.delays());

        // The seed decides where between two heartbeats and two syncs the story begins.
        self.serves()?;
        let begin = self.now() + Duration::from_millis(1_000 + self.dice.next_u64() % 1_000);
        self.until("a leader", |stage| stage.now() >= begin && stage.leader().is_some())?;
        self.leader().ok_or_else(|| "no leader".to_owned())
    }

    fn kill(&mut self, leader: Leader) -> Result<(), String> {
        self.kill_node(leader.node);
        self.fails_over(leader, self.case.setting.outage_max())
    }

    fn freeze(&mut self, leader: Leader) -> Result<(), String> {
        self.black_hole(leader.node, BlackHoleKind::Frozen);
        self.fails_over(leader, self.case.setting.outage_max())
    }

    fn cut(&mut self, leader: Leader, kind: BlackHoleKind) -> Result<(), String> {
        let begun = self.now();
        self.black_hole(leader.node, kind);
        self.fails_over(leader, self.case.setting.outage_max())?;
        self.stops_naming_itself(begun).map(drop)
    }

    fn stall(&mut self, leader: Leader) -> Result<(), String> {
        self.machine(leader.node).delay(|delays| delays.sync = STALLED);
        self.fails_over(leader, Some(STALL_MAX))
    }

    /// The followers stay cut off from each other, so they cannot elect without the old leader.
    fn cut_and_heal(&mut self, leader: Leader) -> Result<(), String> {
        let begun = self.now();
        for node in 1..=self.case.nodes {
            self.black_hole(node, BlackHoleKind::CutOff);
        }
        let named_for = self.stops_naming_itself(begun)?;
        if !NAMES_ITSELF_FOR.contains(&named_for) {
            return Err(format!("the leader should name itself for {NAMES_ITSELF_FOR:?}"));
        }

        let healed = self.now();
        self.run.trace.record(|| "the leader's links are healed".to_owned());
        self.black_holes[leader.node as usize - 1].end(&self.run.sim);
        self.until("it to name a leader again", |stage| stage.probe.named.get() != Some(0))?;
        self.measure("named again", healed);
        self.resumes(healed, self.partial_outage_max())
    }

    fn restart(&mut self, leader: Leader) -> Result<(), String> {
        for machine in &self.run.machines {
            machine.cut(PowerCut::from_seed(self.dice.next_u64() % 50));
            self.run.sim.bounce(host(machine.number));
        }
        self.fails_over(leader, self.case.setting.outage_max().map(|_| RESTART_MAX))
    }

    fn hand_over(&mut self, leader: Leader) -> Result<(), String> {
        let outage_max = self.case.setting.outage_max();
        let heir = leader.node % self.case.nodes + 1;
        self.probe.transfer_to.set(Some(heir));
        self.fails_over(leader, outage_max)?;
        self.until("the transfer's answer", |stage| stage.probe.transfer_to.get().is_none())?;
        self.has_no_failure()?;
        let leader = self.leader().filter(|leader| leader.node == heir);
        let leader = leader.ok_or_else(|| format!("node {heir} has not taken over"))?;

        self.run.trace.record(|| format!("stop of node {heir}"));
        self.machine(heir).set_vacant(true);
        self.machine(heir).stop();
        self.fails_over(leader, outage_max)?;
        self.has_no_failure()
    }

    fn stay_healthy(&mut self, leader: Leader) -> Result<(), String> {
        let begun = self.now();
        for _ in 0..2 {
            self.probe.rests.set(self.case.story == Story::Idle);
            self.pass(HEALTHY_FOR / 2)?;
            self.probe.rests.set(false);
            self.is_undisturbed(leader)?;
        }
        self.measure("healthy", begun);
        self.probe.named.get().map(drop).ok_or_else(|| "the leader has never answered".to_owned())
    }

    /// The first restart is quick. Before the second, the follower misses some writes.
    fn restart_follower(&mut self, leader: Leader) -> Result<(), String> {
        let follower = leader.node % self.case.nodes + 1;
        for down_for in [Duration::ZERO, Duration::from_secs(3)] {
            self.kill_node(follower);
            self.pass(down_for)?;
            let started = self.now();
            self.machine(follower).set_vacant(false);
            let applied =
                |stage: &Stage, node| stage.machine(node).member()?.core().applied_index();
            let target = applied(self, leader.node);
            self.until("the follower to catch up", |stage| applied(stage, follower) > target)?;
            self.measure("caught up", started);
            self.pass(Duration::from_secs(2))?;
            self.is_undisturbed(leader)?;
        }
        Ok(())
    }

    fn join(&mut self, leader: Leader) -> Result<(), String> {
        let begun = self.now();
        self.machine(self.case.nodes).set_vacant(false);
        self.until("the new member's vote", |stage| stage.run.is_together())?;
        self.measure("votes", begun);
        self.pass(Duration::from_secs(3))?;
        self.is_undisturbed(leader)
    }

    fn is_undisturbed(&mut self, leader: Leader) -> Result<(), String> {
        self.serves()?;
        let mut members = self.run.machines.iter().filter_map(|machine| machine.member());
        if members.any(|member| member.core().view().term != leader.term) {
            return Err(format!("an election after {leader:?}; {}", self.run.versions()));
        }
        if let Some(at) = self.unnamed_at {
            return Err(format!("the leader did not name itself at {at:.3?}"));
        }
        self.has_no_failure()
    }

    fn fails_over(&mut self, old: Leader, within: Option<Duration>) -> Result<(), String> {
        let begun = self.now();
        self.until("a new leader", |stage| stage.leader().is_some_and(|new| new.term > old.term))?;
        let terms = self.leader().map_or(0, |new| new.term - old.term);
        self.measure(&format!("leader (term +{terms})"), begun);
        self.resumes(begun, within)
    }

    fn resumes(&mut self, since: Duration, within: Option<Duration>) -> Result<(), String> {
        let writes = self.probe.writes.get();
        self.until("a write", |stage| stage.probe.writes.get() > writes)?;
        let outage = self.measure("write", since);
        match within {
            Some(limit) if outage > limit => Err(format!("writes should resume within {limit:?}")),
            _ => self.serves(),
        }
    }

    fn serves(&mut self) -> Result<(), String> {
        let writes = self.probe.writes.get();
        let reads = self.probe.reads.get();
        self.until("a write", |stage| stage.probe.writes.get() > writes)?;
        self.until("a read", |stage| stage.probe.reads.get() > reads)
    }

    fn stops_naming_itself(&mut self, since: Duration) -> Result<Duration, String> {
        self.until("the old leader to stop naming itself", |stage| stage.unnamed_at.is_some())?;
        let named_for = self.unnamed_at.unwrap_or(since) - since;
        self.times.push(format!("named itself {:.2} s", named_for.as_secs_f64()));
        Ok(named_for)
    }

    fn has_no_failure(&self) -> Result<(), String> {
        self.probe.failure.take().map_or(Ok(()), Err)
    }

    fn measure(&mut self, what: &str, since: Duration) -> Duration {
        let time = self.now() - since;
        self.times.push(format!("{what} {:.2} s", time.as_secs_f64()));
        time
    }

    fn machine(&self, node: NodeId) -> &SimMachine {
        &self.run.machines[node as usize - 1]
    }

    /// Returns the newest leader that takes writes.
    fn leader(&self) -> Option<Leader> {
        let leaders = self.run.machines.iter().filter_map(|machine| {
            Some(Leader { node: machine.number, term: machine.member()?.leading_term().ok()? })
        });
        leaders.max_by_key(|leader| leader.term)
    }

    fn set_delays(&self, new: Delays) {
        for machine in &self.run.machines {
            machine.delay(|delays| *delays = new);
        }
        apply_distances(&self.run.sim, &self.run.machines);
    }

    fn kill_node(&mut self, node: NodeId) {
        self.run.trace.record(|| format!("kill of node {node}"));
        self.machine(node).cut(PowerCut::Keep);
        self.machine(node).set_vacant(true);
        self.run.sim.bounce(host(node));
    }

    fn black_hole(&mut self, node: NodeId, kind: BlackHoleKind) {
        self.black_holes.push(BlackHole::begin(&self.run.sim, kind, node, self.case.nodes));
    }

    fn pass(&mut self, time: Duration) -> Result<(), String> {
        let end = self.now() + time;
        self.until("time to pass", |stage| stage.now() >= end)
    }

    fn until(&mut self, what: &str, done: impl Fn(&mut Stage) -> bool) -> Result<(), String> {
        let deadline = self.now() + WAIT_MAX;
        while !done(self) {
            if self.now() > deadline {
                return Err(format!("waited {WAIT_MAX:?} for {what}; {}", self.run.versions()));
            }
            for _ in 0..STEPS_PER_LOOK {
                for black_hole in &self.black_holes {
                    black_hole.let_pass(&self.run.sim);
                }
                self.run.tick()?;
            }
            self.run.look()?;
            // The machine of a stopped node must run, to refuse connections.
            self.run.start_all();
            self.observe();
        }
        Ok(())
    }

    fn observe(&mut self) {
        let named = self.probe.named.get();
        if self.unnamed_at.is_none() && named.is_some() && named != self.probe.asked.get() {
            self.unnamed_at = Some(self.now());
        }

        let term =
            |machine: &Rc<SimMachine>| match machine.member().map(|member| member.core().view()) {
                Some(view) => format!("{}{}", view.term, if view.leads { " (leads)" } else { "" }),
                None => "down".to_owned(),
            };
        let terms = self.run.machines.iter().map(term).collect::<Vec<_>>().join(", ");
        if terms != self.traced {
            self.run.trace.record(|| format!("terms: {terms}"));
            self.traced = terms;
        }
    }
}
