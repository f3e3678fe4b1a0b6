//! Distance and black holes between the machines of a simulation.
//!
//! A partition of turmoil refuses new connections, from which followers conclude that their leader
//! has died. A real cut gives no such hint: packets vanish, and TCP sends them again later. So a
//! [`Silence`] holds the messages, and delivers them when it ends.

use std::rc::Rc;

use quire_base::NodeId;
use turmoil::{Protocol, Segment, Sim};

use super::faults::LATENCY;
use super::place::{Place, host};
use super::{CLIENTS, LATENCY_MIN};

/// Gives each link between members the latency of its more distant end.
pub fn apply_distances(sim: &Sim<'_>, places: &[Rc<Place>]) {
    for (index, a) in places.iter().enumerate() {
        for b in &places[..index] {
            let one_way = a.delays().round_trip.max(b.delays().round_trip) / 2;
            sim.set_link_latency(host(a.number), host(b.number), one_way + LATENCY_MIN);
            sim.set_link_max_message_latency(host(a.number), host(b.number), one_way + LATENCY);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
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
pub struct Silence {
    kind: Kind,
    host: String,
    others: Vec<String>,
}

impl Silence {
    /// Puts a black hole around the machine `number`, in a cluster of `places`.
    pub fn begin(sim: &Sim<'_>, kind: Kind, number: NodeId, places: NodeId) -> Silence {
        let mut others: Vec<String> = (1..=places).filter(|n| *n != number).map(host).collect();
        if kind == Kind::Frozen {
            others.push(CLIENTS.to_owned());
        }
        for other in &others {
            sim.hold(host(number), other.as_str());
        }
        Silence { kind, host: host(number), others }
    }

    /// Cuts only the link between two machines.
    pub fn between(sim: &Sim<'_>, a: NodeId, b: NodeId) -> Silence {
        sim.hold(host(a), host(b));
        Silence { kind: Kind::CutOff, host: host(a), others: vec![host(b)] }
    }

    /// Call this before each step. It delivers what the cut spares, without latency.
    pub fn let_pass(&self, sim: &Sim<'_>) {
        let silenced = sim.lookup(self.host.as_str());
        sim.links(|links| {
            for message in links.flatten() {
                let (from, to) = message.pair();
                // A new connection needs both directions.
                let connects = matches!(message.protocol(), Protocol::Tcp(Segment::Syn(_)));
                let passes = match self.kind {
                    Kind::CutOff => false,
                    Kind::Deaf => from.ip() == silenced && !connects,
                    Kind::Mute => to.ip() == silenced && !connects,
                    Kind::Frozen => to.ip() == silenced && connects,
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
