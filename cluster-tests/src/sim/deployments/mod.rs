//! Plays random deployments on three simulated nodes with a schema gate, under writes and kills.
//!
//! A seed plays each [`Story`] once, in a random order and on one database. So each story meets
//! what the earlier ones have left. The team only restarts nodes, and repairs its own data.
//! `oracle` lists what must hold meanwhile. At the end, each acknowledged row must be stored once.
//!
//! The network loses nothing here, so every stall is the fault of a node.

mod builds;
mod fleet;
mod oracle;
mod stories;
mod writer;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use quire_base::NodeId;
use serde::{Deserialize, Serialize};

use super::trace::Trace;
use fleet::Fleet;
pub use stories::Story;
use stories::Team;

const NODES: NodeId = 3;

/// The database that the gate guards by default.
const DATABASE: &str = "main";

/// The occasion of a kill. Each kill also cuts the power of the node's disk.
#[derive(Clone, Copy, Debug)]
pub enum KillOccasion {
    InsteadOfStop,
    AnyNode,
    AllNodes,
    DuringMigration,
    BesideFailedGate,
}

impl KillOccasion {
    pub const ALL: [KillOccasion; 5] = [
        KillOccasion::InsteadOfStop,
        KillOccasion::AnyNode,
        KillOccasion::AllNodes,
        KillOccasion::DuringMigration,
        KillOccasion::BesideFailedGate,
    ];
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// How often each [`Story`] was completed, and each [`KillOccasion`] has happened.
    pub met: BTreeMap<String, u64>,
    pub acknowledged: usize,
    pub simulated: Duration,
    /// Hash of the run's events. A second run of the seed has the same hash.
    pub trace: u64,
}

/// Runs one seed. With `print`, the trace goes to standard error.
///
/// # Errors
///
/// A required property does not hold. The text says which one, and has the state of each node.
pub fn run(seed: u64, print: bool) -> Result<Report> {
    let mut fleet = Fleet::new(seed, Rc::new(Trace::new(print)))?;
    play(&mut fleet).map_err(|error| {
        let now = fleet.trace.now().as_secs_f64();
        anyhow!("seed {seed} at {now:.3} s: {error:#}\n{}", fleet.describe())
    })
}

fn play(fleet: &mut Fleet) -> Result<Report> {
    let stories = fleet.shuffled(Story::ALL);
    let mut team = Team::found(fleet)?;
    for story in stories {
        team.play(story).with_context(|| format!("{story:?}"))?;
    }
    fleet.finish()
}
