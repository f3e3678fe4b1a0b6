//! Faults that take the leader away from a majority that can still talk, though perhaps slowly.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::block_in_place;

use super::{Fault, Nemesis, UndoStep, World};
use crate::chaos::relay::Link;
use crate::wait_for;

/// Half of the round trip between distant members.
const ONE_WAY: Duration = Duration::from_millis(150);

#[derive(Clone, Copy, Debug)]
enum Loss {
    CutOff,
    Deaf,
    Mute,
    Killed,
    Frozen,
}

/// Clients still reach the leader in these.
const CUTS: [Loss; 3] = [Loss::CutOff, Loss::Deaf, Loss::Mute];

const LOSSES: [Loss; 5] = [Loss::Killed, Loss::CutOff, Loss::Frozen, Loss::Deaf, Loss::Mute];

impl World {
    pub(super) async fn cut_leader(&mut self) -> Result<Fault> {
        self.lose_leader(&CUTS).await
    }

    pub(super) async fn lose_distant_leader(&mut self) -> Result<Fault> {
        for a in &self.members {
            for b in self.members.range(a + 1..) {
                self.relay.set_both(*a, *b, Link { latency: ONE_WAY, ..Link::QUICK });
            }
        }
        self.lose_leader(&LOSSES).await
    }

    pub(super) async fn lose_slow_leader(&mut self, nemesis: Nemesis) -> Result<Fault> {
        let undo = self.delay(nemesis, &self.cluster.running()).await?;
        let mut fault = self.lose_leader(&LOSSES).await?;
        fault.undo.push(undo);
        Ok(fault)
    }

    pub(super) async fn stall_leader(&mut self) -> Result<Fault> {
        let leader = self.wait_for_leader_other_than(None).await?;
        let undo = vec![self.delay(Nemesis::StalledDisk, &[leader]).await?];
        Ok(Fault { label: format!("stall {leader} (leader)"), lost_leader: Some(leader), undo })
    }

    pub async fn wait_for_leader_other_than(&self, old: Option<usize>) -> Result<usize> {
        wait_for("a leader", async || Ok(self.leader().await.filter(|new| Some(*new) != old))).await
    }

    async fn delay(&self, nemesis: Nemesis, ids: &[usize]) -> Result<UndoStep> {
        let machines = self.machines.as_ref().context("the plan has another nemesis")?;
        let pids: Vec<u32> = ids.iter().filter_map(|id| self.cluster.pid(*id)).collect();
        Ok(UndoStep::Delays(machines.delay(nemesis, &pids).await?))
    }

    /// The kinds take turns, so that a short run meets several.
    async fn lose_leader(&mut self, kinds: &[Loss]) -> Result<Fault> {
        let leader = self.wait_for_leader_other_than(None).await?;
        let loss = kinds[self.turn % kinds.len()];
        self.turn += 1;

        let mut undo = vec![UndoStep::Links];
        let followers = self.members.iter().filter(|id| **id != leader);
        match loss {
            Loss::CutOff => self.cut_off(&[leader]),
            Loss::Deaf => followers.for_each(|id| self.relay.set(*id, leader, Link::CUT)),
            Loss::Mute => followers.for_each(|id| self.relay.set(leader, *id, Link::CUT)),
            Loss::Killed => {
                block_in_place(|| self.cluster.kill(leader))?;
                undo.push(UndoStep::Restart(leader));
            }
            Loss::Frozen => {
                block_in_place(|| self.cluster.pause(leader))?;
                undo.push(UndoStep::Resume(leader));
            }
        }
        Ok(Fault { label: format!("{loss:?} {leader} (leader)"), lost_leader: Some(leader), undo })
    }
}
