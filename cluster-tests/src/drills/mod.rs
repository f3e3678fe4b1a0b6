//! Operator drills: each causes one failure from docs/troubleshooting.md on real processes, while
//! clients write. A drill checks the message that the operator sees. Then it follows the documented
//! steps.
//!
//! Damaged files have drills of their own, in [`crate::chaos::files`].
//!
//! *Invariant*: each drill ends with `Drill::finish`. That call checks that
//! all acknowledged rows exist, the replicas are equal, and the running nodes are healthy.

mod data;
mod drill;
mod machines;
mod members;
mod sizes;
mod stalls;
mod transfers;

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};

pub use drill::Drill;
pub use machines::Faults;

/// Amount of data and number of repetitions in a drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    /// For CI.
    Small,
    Full,
}

impl Size {
    fn pick(self, small: u64, full: u64) -> u64 {
        if self == Size::Small { small } else { full }
    }
}

macro_rules! drills {
    ($size:ident: $($name:literal => $drill:expr,)*) => {
        /// Names of all drills, as in docs/troubleshooting.md.
        pub const NAMES: &[&str] = &[$($name),*];

        /// Runs one drill.
        pub async fn run(name: &str, $size: Size) -> Result<()> {
            let done = match name {
                $($name => Box::pin($drill).await,)*
                _ => bail!("there is no drill `{name}`, only: {}", NAMES.join(", ")),
            };
            done.with_context(|| format!("the drill {name}"))
        }
    };
}

drills! { size:
    "node-killed" => members::node_killed(),
    "leader-killed" => members::leader_killed(),
    "all-killed" => members::all_killed(),
    "leader-paused" => members::leader_paused(),
    "restarts" => members::restarts(size),
    "quorum-lost" => members::quorum_lost(),
    "member-gone" => members::member_gone(),
    "two-of-five-gone" => members::two_of_five_gone(),
    "addresses-changed" => members::addresses_changed(),
    "half-joined" => members::half_joined(),
    "never-started" => members::never_started(),
    "removed-returns" => members::removed_returns(),
    "founder-emptied" => data::founder_emptied(),
    "directory-copied" => data::copied(),
    "directory-restored" => data::restored(),
    "directories-swapped" => data::swapped(),
    "directory-incomplete" => data::incomplete(),
    "one-disk-full" => machines::one_disk_full(),
    "all-disks-full" => machines::all_disks_full(),
    "disk-read-only" => machines::disk_read_only(),
    "disks-stalled" => machines::disks_stalled(),
    "leader-stalled" => stalls::leader_stalled(),
    "follower-stalled" => stalls::follower_stalled(),
    "all-stalled" => stalls::all_stalled(),
    "disks-slow" => stalls::disks_slow(),
    "members-distant" => stalls::members_distant(),
    "clock-wrong" => machines::clock_wrong(),
    "machine-slept" => machines::machine_slept(),
    "checkpoint-torn" => machines::checkpoint_torn(),
    "checkpoint-resumed" => machines::checkpoint_resumed(),
    "connections-leaked" => machines::connections_leaked(),
    "far-behind" => sizes::far_behind(size),
    "late-join" => sizes::late_join(size),
    "bulk-load" => sizes::bulk_load(size),
    "bulk-writes" => sizes::bulk_writes(size),
    "many-loaded" => sizes::many_loaded(),
    "long-reader" => sizes::long_reader(size),
    "old-reader" => sizes::old_reader(),
    "long-statements" => sizes::long_statements(size),
    "vacuum" => sizes::vacuum(size),
    "import" => transfers::import(size),
    "backup-restored" => transfers::backup_restored(),
}

/// Runs `count` drills in full size. Seed 1 runs the first `count` drills of `NAMES`, seed 2 the
/// next `count`, and so on, wrapping around. Returns how often each drill ran.
pub async fn portion(seed: u64, count: u64) -> Result<BTreeMap<&'static str, u64>> {
    let (first, count) = (usize::try_from((seed - 1) * count)?, usize::try_from(count)?);
    let (mut counts, mut wrong) = (BTreeMap::new(), Vec::new());
    for name in NAMES.iter().cycle().skip(first).take(count) {
        let begun = Instant::now();
        match run(name, Size::Full).await {
            Ok(()) => *counts.entry(*name).or_default() += 1,
            Err(error) => wrong.push(format!("{error:#}")),
        }
        println!("{name}: {:.0?}", begun.elapsed());
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(counts)
}
