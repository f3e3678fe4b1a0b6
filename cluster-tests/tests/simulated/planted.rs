//! Turns on known bugs, one at a time, to check that the tests find them. A `Rung` is a kind of
//! test.
//!
//! `FOUND` lists the bugs that this file turns on, each with the rung that must find it. Each
//! attempt runs in its own process. `storage.rs` and `sim.rs` run the same rungs without a bug.
//!
//! `moments.rs` finds the bugs that concern answers. Nothing proves that R3 to R7 find these:
//!
//! - `vote-before-entries`, `last-group-unsynced`, `record-past-stage`: each fails a unit test.
//! - `purge-past-record`, `record-ahead-of-log`, `checkpoint-over-readers`, `repaired-too-early`,
//!   `applied-by-version`, `connection-reused`: a second guard prevents the damage.
//! - `snapshot-keeps-overlay`: it fails a test of the store, which a test there proves.
//! - `lease-forgotten`, `leader-restored`: each fails a test in `src/raft`, which a test there proves.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, anyhow, ensure};
use cluster_tests::soak::{Portion, Rung};
use quire_base::planted::Bug;

/// For each bug: name, rung, first seed, and the number of cases for each seed. After a change of
/// the code, the first seed may miss the bug. So the test also tries the next seeds.
const FOUND: &[(&str, Rung, u64, u64)] = &[
    ("ack-before-sync", Rung::Cuts, 1, 1_000),
    ("vote-not-synced", Rung::Cuts, 4, 1_000),
    ("rename-not-synced", Rung::Cuts, 1, 1_000),
    ("checkpoint-file-unsynced", Rung::Cuts, 1, 1_000),
    ("applied-twice", Rung::Cuts, 1, 1_000),
    ("record-before-bases", Rung::Cuts, 1, 1_000),
    ("snapshot-mixed", Rung::Receptions, 1, 60),
    ("damage-as-torn-tail", Rung::Damage, 1, 400),
    ("page-hash-ignored", Rung::Damage, 4, 400),
    ("sync-error-ignored", Rung::Calls, 4, 60),
    ("checkpoint-of-head", Rung::Simulation, 30, 1),
    ("answer-before-debt", Rung::Simulation, 1, 1),
    ("head-served", Rung::Simulation, 3, 1),
    ("speculation-kept", Rung::Simulation, 2, 1),
    ("request-forgotten", Rung::Simulation, 2, 1),
    ("answer-not-compared", Rung::Simulation, 12, 1),
    ("gate-alone", Rung::Simulation, 16, 1),
];

/// Number of seeds to try before a bug counts as not found. The simulation has its own number.
const SEEDS: u64 = 6;
const SEEDS_OF_SIMULATION: u64 = 180;

fn portion(bug: Option<&str>, rung: Rung, seed: u64, count: u64) -> Result<(bool, String)> {
    let mut command = Command::new(Path::new(env!("CARGO_BIN_EXE_cluster-tests")));
    command.args(Portion { rung, seed, count }.words());
    command.args(bug.iter().flat_map(|bug| ["--bug", bug]));
    let output = command.stdin(Stdio::null()).env("RUST_BACKTRACE", "0").output()?;
    let streams = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    Ok((output.status.success(), streams.concat()))
}

/// Runs `rung` with `bug` turned on, one seed after another, until a run fails. Returns an error if
/// no run fails, or if the failure has another cause than the bug.
fn find(bug: &str, rung: Rung, seed: u64, count: u64) -> Result<()> {
    let mut found = None;
    let seeds = if rung == Rung::Simulation { SEEDS_OF_SIMULATION } else { SEEDS };
    for seed in seed..seed + seeds {
        let (good, said) = portion(Some(bug), rung, seed, count)?;
        if !good {
            found = Some((seed, said));
            break;
        }
    }
    let (seed, said) = found.with_context(|| {
        format!("{bug} was not found by {rung:?}, {seeds} seeds from {seed}, count {count}")
    })?;
    let is_caused_by_bug = match rung {
        Rung::Cuts | Rung::Receptions => said.contains("R3 "),
        Rung::Damage => said.contains("R4 "),
        Rung::Calls => said.contains("R5 "),
        // Every failure of a simulation names its seed. So the seed must pass without the bug.
        _ => !said.contains("exit status: 124") && portion(None, rung, seed, count)?.0,
    };
    ensure!(is_caused_by_bug, "{bug}: {said}");
    let mut lines = said.lines().filter(|line| !line.trim().is_empty());
    let line = lines.nth(usize::from(rung == Rung::Simulation)).unwrap_or_default();
    println!("{bug}: found by {rung:?}, seed {seed}: {line}");
    Ok(())
}

#[test]
fn the_first_planted_bug_is_found() -> Result<()> {
    let (bug, rung, seed, count) = FOUND[0];
    find(bug, rung, seed, count)
}

#[test]
#[ignore = "long"]
fn each_planted_bug_is_found() -> Result<()> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut mine = std::iter::from_fn(|| FOUND.get(next.fetch_add(1, Ordering::Relaxed)));
        mine.try_for_each(|(bug, rung, seed, count)| find(bug, *rung, *seed, *count))
    };
    let found: [Result<()>; 2] = std::thread::scope(|scope| {
        let both = [scope.spawn(work), scope.spawn(work)];
        both.map(|one| one.join().unwrap_or_else(|_| Err(anyhow!("a search panicked"))))
    });
    for found in found {
        found?;
    }
    let names: BTreeSet<&str> = FOUND.iter().map(|(bug, ..)| *bug).collect();
    ensure!(names.len() == FOUND.len() && names.len() >= 12);
    ensure!(names.iter().all(|name| Bug::named(name).is_some()));
    Ok(())
}
