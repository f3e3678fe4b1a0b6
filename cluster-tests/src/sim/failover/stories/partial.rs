//! The stories in which a leader lives on, but reaches only some members or is reached by none.

use std::time::Duration;

use quire_base::{NodeId, Randomness as _};

use super::{Leader, Setting, Stage, Story};
use crate::sim::links::BlackHole;

/// Time within which writes resume, if a majority can all talk to each other.
const OUTAGE_MAX: Duration = Duration::from_secs(10);

/// An election at these round trips and syncs takes some seconds by itself.
const SLOW_OUTAGE_MAX: Duration = Duration::from_secs(15);

/// Longer than one round of a leader's sending and quiet.
const ROUND: Duration = Duration::from_secs(7);

impl Stage {
    pub(super) fn leave_bridge(&mut self, leader: Leader) -> Result<(), String> {
        let mut followers = self.shuffled_without(leader.node);
        let _bridge = followers.pop();
        if followers.len() > 2 {
            self.kill_node(followers[0]);
        }
        for follower in followers {
            self.cut_link(leader.node, follower);
        }
        self.resumes_for_good()
    }

    pub(super) fn cut_at_random(&mut self) -> Result<(), String> {
        let nodes = self.shuffled_without(0);
        for (at, node) in nodes.iter().enumerate().skip(nodes.len() / 2 + 1) {
            for other in &nodes[..at] {
                if !self.dice.next_u64().is_multiple_of(3) {
                    self.cut_link(*node, *other);
                }
            }
        }
        self.resumes_for_good()
    }

    pub(super) fn return_with_shorter_log(&mut self, leader: Leader) -> Result<(), String> {
        let followers = self.shuffled_without(leader.node);
        let behind = followers[0];
        self.kill_node(behind);
        self.serves()?;
        self.serves()?;
        for follower in &followers[1..=followers.len() / 2] {
            self.kill_node(*follower);
        }

        // It may return at any moment of the leader's round.
        let share = (self.dice.next_u64() % 100) as u32;
        self.pass(ROUND * (50 + share) / 100)?;
        self.run.trace.record(|| format!("node {behind} returns"));
        self.machine(behind).set_vacant(false);
        self.resumes(self.now(), self.partial_outage_max())
    }

    pub(super) fn make_undialable(&mut self, leader: Leader) -> Result<(), String> {
        let begun = self.now();
        self.machine(leader.node).set_undialable(true);
        // It keeps a bare quorum, so its successor needs a voter that it does not reach.
        if self.case.story == Story::UndialableAndCut {
            let followers = self.shuffled_without(leader.node);
            for follower in &followers[..followers.len() / 2] {
                self.cut_link(leader.node, *follower);
            }
        }

        let member = self.machine(leader.node).member().ok_or("the leader is down")?;
        let says_so = || member.status().wrong.is_some_and(|why| why.contains("can connect to it"));
        self.until("its health to say so", |_| says_so())?;
        self.until("a successor", |stage| {
            stage.leader().is_some_and(|new| new.node != leader.node)
        })?;
        self.resumes(begun, self.partial_outage_max())?;
        self.keeps_leader()
    }

    /// A write that was under way at the cut may still succeed, so this first lets that end.
    fn resumes_for_good(&mut self) -> Result<(), String> {
        let begun = self.now();
        self.pass(Duration::from_secs(2))?;
        self.resumes(begun, self.partial_outage_max())?;
        self.keeps_leader()
    }

    fn keeps_leader(&mut self) -> Result<(), String> {
        let leader = self.leader();
        self.pass(2 * ROUND)?;
        self.serves()?;
        match self.leader() {
            now if now == leader => Ok(()),
            now => Err(format!("{now:?} has replaced {leader:?}, although no link has changed")),
        }
    }

    pub(super) fn partial_outage_max(&self) -> Option<Duration> {
        let max = if self.case.setting == Setting::Near { OUTAGE_MAX } else { SLOW_OUTAGE_MAX };
        self.case.setting.outage_max().map(|_| max)
    }

    fn cut_link(&mut self, a: NodeId, b: NodeId) {
        self.run.trace.record(|| format!("cut between the nodes {a} and {b}"));
        self.black_holes.push(BlackHole::between(&self.run.sim, a, b));
    }

    fn shuffled_without(&self, left_out: NodeId) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = (1..=self.case.nodes).filter(|it| *it != left_out).collect();
        nodes.sort_by_cached_key(|_| self.dice.next_u64());
        nodes
    }
}
