//! Faults in which nothing reports an error: distance, slow syncs, slow names, stalled disks, and
//! silent cuts.

use std::time::Duration;

use quire_base::NodeId;
use turmoil::Sim;

use super::{Faults, Repair};
use crate::sim::delays::STALLED;
use crate::sim::links::{BlackHole, BlackHoleKind, apply_distances};

/// A delay lasts up to so much longer than other faults, so that elections happen during it, and a
/// stalled disk is noticed.
const LONGER_MS: u64 = 15_000;

#[derive(Clone, Copy, Debug)]
pub enum Delay {
    RoundTrip,
    Sync,
    Lookup,
}

impl Faults {
    /// Call this before the nodes start.
    pub fn add_slow_kinds(&mut self) {
        self.has_slow_kinds = true;
        for machine in &self.machines {
            machine.use_name_server();
        }
    }

    pub(super) fn begin_slow(
        &mut self,
        sim: &Sim<'_>,
        id: NodeId,
        until: Duration,
    ) -> &'static str {
        let ids = if self.below(2) == 0 { vec![id] } else { (1..=self.nodes()).collect() };
        let drawn = Duration::from_millis(30 + self.below(600));
        match self.below(10) {
            0 | 1 => {
                self.delay(sim, Delay::RoundTrip, ids, drawn, until);
                "distance"
            }
            2 | 3 => {
                self.delay(sim, Delay::Sync, ids, drawn, until);
                "slow syncs"
            }
            4 => {
                self.delay(sim, Delay::Lookup, ids, Duration::from_secs(5), until);
                "slow names"
            }
            5 => {
                self.delay(sim, Delay::Sync, vec![id], STALLED, until);
                "stalled disk"
            }
            _ => self.black_hole(sim, id, until),
        }
    }

    fn delay(
        &mut self,
        sim: &Sim<'_>,
        delay: Delay,
        ids: Vec<NodeId>,
        time: Duration,
        until: Duration,
    ) {
        self.trace.record(|| format!("{delay:?} of the nodes {ids:?} takes {time:?}"));
        self.set_delay(sim, delay, &ids, time);
        let until = until + Duration::from_millis(self.below(LONGER_MS));
        self.repairs.push((until, Repair::Delay(delay, ids)));
    }

    pub(super) fn set_delay(&self, sim: &Sim<'_>, delay: Delay, ids: &[NodeId], time: Duration) {
        for id in ids {
            self.machine(*id).delay(|delays| match delay {
                Delay::RoundTrip => delays.round_trip = time,
                Delay::Sync => delays.sync = time,
                Delay::Lookup => delays.lookup = time,
            });
        }
        // A link keeps its own latency for good. After that, `Faults::slow` hits only the clients.
        if matches!(delay, Delay::RoundTrip) {
            apply_distances(sim, &self.machines);
        }
    }

    fn black_hole(&mut self, sim: &Sim<'_>, id: NodeId, until: Duration) -> &'static str {
        if self.has_broken_link() {
            return "nothing";
        }
        let (kind, name) = match self.below(4) {
            0 => (BlackHoleKind::CutOff, "silent cut"),
            1 => (BlackHoleKind::Deaf, "silent one-way cut"),
            2 => (BlackHoleKind::Mute, "silent one-way cut"),
            _ => (BlackHoleKind::Frozen, "freeze"),
        };
        self.trace.record(|| format!("node {id} is {kind:?}"));
        let black_hole = BlackHole::begin(sim, kind, id, self.nodes());
        self.repairs.push((until, Repair::BlackHole(black_hole)));
        name
    }
}
