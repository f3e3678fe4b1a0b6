//! Plays one [`Story`] in one [`Setting`] with Quire's default timeouts, and measures it on the
//! simulation's clock.
//!
//! The cluster forms in its setting. After the story everything is healed, and the invariants and
//! histories are checked as in any simulation.

mod probe;
mod stories;

use std::fmt;
use std::time::Duration;

use clap::{Args, ValueEnum};
use quire::node::config::Timeouts;
use quire_base::NodeId;

use super::delays::Delays;
use probe::Probe;
use stories::Stage;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Story {
    /// The leader's process dies, so its port refuses connections.
    Killed,
    /// The leader answers nobody.
    Frozen,
    /// The leader reaches only its clients.
    CutOff,
    /// The leader receives nothing from its followers.
    Deaf,
    /// The followers receive nothing from the leader.
    Mute,
    /// The leader reaches only one follower, the bridge. Of five voters, another one is dead.
    Bridge,
    /// Links are cut at random, except between the members of one majority.
    Partial,
    /// The leader loses its quorum. Then a follower returns that lacks some entries.
    ShorterLog,
    /// The leader can dial out, but nobody can dial it.
    Undialable,
    /// The same, and it is also cut off from half of its followers.
    UndialableAndCut,
    /// The leader's syncs never end.
    StalledDisk,
    /// No member reaches another. Then the leader reaches its followers again.
    Healed,
    /// All members lose power, and start again.
    Restart,
    /// An operator moves leadership, and then stops the new leader.
    Handover,
    /// A follower is killed, and starts again.
    FollowerRestart,
    /// The last member joins while clients work.
    Join,
    /// Nothing fails, and a client comes only now and then.
    Idle,
    /// Nothing fails, and clients work all the time.
    Busy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Setting {
    /// A round trip of 30 ms.
    Near,
    /// A round trip of 300 ms.
    Far,
    /// Syncs of 500 ms.
    SlowSyncs,
    /// Lookups of 5 s.
    SlowNames,
    /// A round trip of 400 ms, just below the default lease.
    Farther,
    /// A round trip of 1 s, with election timeouts of 1 s and 2.5 s.
    VeryFar,
    /// Syncs of 2 s, once the cluster has formed.
    VerySlowSyncs,
}

impl Setting {
    fn delays(self) -> Delays {
        let none = Delays::default();
        match self {
            Setting::Near => Delays { round_trip: Duration::from_millis(30), ..none },
            Setting::Far => Delays { round_trip: Duration::from_millis(300), ..none },
            Setting::SlowSyncs => Delays { sync: Duration::from_millis(500), ..none },
            Setting::SlowNames => Delays { lookup: Duration::from_secs(5), ..none },
            Setting::Farther => Delays { round_trip: Duration::from_millis(400), ..none },
            Setting::VeryFar => Delays { round_trip: Duration::from_secs(1), ..none },
            Setting::VerySlowSyncs => Delays { sync: Duration::from_secs(2), ..none },
        }
    }

    fn timeouts(self) -> Timeouts {
        let mut timeouts = Timeouts::default();
        // A leader appends only under its lease, which must therefore outlast a round trip.
        if self == Setting::VeryFar {
            timeouts.election_min = Duration::from_secs(1);
            timeouts.election_max = Duration::from_millis(2_500);
        }
        timeouts
    }

    /// Time within which writes must resume. `None` if they only must resume at last.
    fn outage_max(self) -> Option<Duration> {
        match self {
            Setting::Near => Some(Duration::from_secs(4)),
            Setting::Far | Setting::SlowSyncs | Setting::SlowNames => Some(Duration::from_secs(10)),
            Setting::Farther | Setting::VeryFar | Setting::VerySlowSyncs => None,
        }
    }
}

#[derive(Clone, Copy, Debug, Args)]
pub struct Case {
    #[arg(long)]
    pub story: Story,
    #[arg(long)]
    pub setting: Setting,
    #[arg(long, default_value_t = 3)]
    pub nodes: NodeId,
    /// Clients also read by lease.
    #[arg(long)]
    pub lease_reads: bool,
}

/// Writes the arguments of the command that plays the case.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let story = self.story.to_possible_value().ok_or(fmt::Error)?;
        let setting = self.setting.to_possible_value().ok_or(fmt::Error)?;
        write!(f, "--story {} --setting {}", story.get_name(), setting.get_name())?;
        write!(f, " --nodes {}{}", self.nodes, if self.lease_reads { " --lease-reads" } else { "" })
    }
}

/// Plays a case, and returns its times as a line. With `print`, the trace goes to standard error.
///
/// # Errors
///
/// A required property does not hold. The text says which one, after the times until then.
pub fn run(case: Case, seed: u64, print: bool) -> Result<String, String> {
    let mut stage = Stage::new(case, seed, print);
    match stage.play() {
        Ok(()) => Ok(stage.times()),
        Err(what) => Err(format!("{}; at {:.3?}: {what}", stage.times(), stage.now())),
    }
}
