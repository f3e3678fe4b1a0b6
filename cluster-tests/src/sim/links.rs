//! Distance and black holes between the machines of a simulation.
//!
//! A partition of turmoil refuses new connections, from which followers conclude that their leader
//! has died. A real cut gives no such hint: packets vanish, and TCP sends them again later. So a
//! [`BlackHole`] holds the messages, and delivers them when it ends.

use std::rc::Rc;

use quire_base::NodeId;
use turmoil::{Protocol, Segment, Sim};

use super::faults::LATENCY;
use super::machine::{SimMachine, host};
use super::{CLIENTS, LATENCY_MIN};

/// Gives each link between members the latency of its more distant end.
pub fn apply_distances(sim: &Sim<'_>, machines: &[Rc<SimMachine>]) {
    for (index, a) in machines.iter().enumerate() {
        for b in &machines[..index] {
            let one_way = a.delays().round_trip.max(b.delays().round_trip) / 2;
            sim.set_link_latency(host(a.number), host(b.number), one_way + LATENCY_MIN);
            sim.set_link_max_message_latency(host(a.number), host(b.number), one_way + LATENCY);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlackHoleKind {
    /// The member is cut off from the other members, but not from clients.
    CutOff,
    /// It receives nothing from the other members.
    Deaf,
    /// They receive nothing from it.
    Mute,
    /// It answers nobody, but its kernel accepts connections. Its timers go on.
    Frozen,
}

#[derive(Clone, Debug)]
pub struct BlackHole {
    kind: BlackHoleKind,
    host: String,
    others: Vec<String>,
}

impl BlackHole {
    /// Puts a black hole around the machine `number`, in a cluster of `machines`.
    pub fn begin(
        sim: &Sim<'_>,
        kind: BlackHoleKind,
        number: NodeId,
        machines: NodeId,
    ) -> BlackHole {
        let mut others: Vec<String> = (1..=machines).filter(|n| *n != number).map(host).collect();
        if kind == BlackHoleKind::Frozen {
            others.push(CLIENTS.to_owned());
        }
        for other in &others {
            sim.hold(host(number), other.as_str());
        }
        BlackHole { kind, host: host(number), others }
    }

    /// Cuts only the link between two machines.
    pub fn between(sim: &Sim<'_>, a: NodeId, b: NodeId) -> BlackHole {
        sim.hold(host(a), host(b));
        BlackHole { kind: BlackHoleKind::CutOff, host: host(a), others: vec![host(b)] }
    }

    /// Call this before each step. It delivers what the cut spares, without latency.
    pub fn let_pass(&self, sim: &Sim<'_>) {
        let isolated = sim.lookup(self.host.as_str());
        sim.links(|links| {
            for message in links.flatten() {
                let (from, to) = message.pair();
                // A new connection needs both directions.
                let connects = matches!(message.protocol(), Protocol::Tcp(Segment::Syn(_)));
                let passes = match self.kind {
                    BlackHoleKind::CutOff => false,
                    BlackHoleKind::Deaf => from.ip() == isolated && !connects,
                    BlackHoleKind::Mute => to.ip() == isolated && !connects,
                    BlackHoleKind::Frozen => to.ip() == isolated && connects,
                };
                if passes {
                    message.deliver();
                }
            }
        });
    }

    pub fn end(&self, sim: &Sim<'_>) {
        for other in &self.others {
            sim.release(self.host.as_str(), other.as_str());
        }
    }
}
