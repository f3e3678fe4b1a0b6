//! Runs as many seeds of the simulation (`cluster_tests::sim`) as CI has time for.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster_tests::sim::many::Many;

/// Numbers of seeds: by default, in CI, and with `QUIRE_LONG=1`. The first 17 seeds are enough to
/// find each bug that `planted.rs` expects the simulation to find.
const SEEDS: u64 = 17;
const SEEDS_CI: u64 = 50;
const SEEDS_LONG: u64 = 5_000;

/// No further seed begins after this time, so a slow machine runs fewer seeds. With `QUIRE_LONG=1`
/// there is no time limit.
const TIME_MAX: Duration = Duration::from_secs(8 * 60);

fn many(bug: Option<&'static str>) -> Many<'static> {
    let program = Path::new(env!("CARGO_BIN_EXE_cluster-tests"));
    Many { program, seconds: 60, at_once: 2, bug }
}

#[test]
fn what_must_hold_holds_in_every_simulation() {
    let long = std::env::var("QUIRE_LONG").is_ok();
    let seeds = if long { SEEDS_LONG } else { crate::short_or_ci(SEEDS, SEEDS_CI) };
    let began = Instant::now();
    let (mut done, mut acknowledged, mut simulated) = (0, 0, 0.0);
    let (mut violations, mut traces) = (Vec::new(), BTreeMap::new());
    many(None).run(1..=seeds, |ended| {
        match ended.report {
            Ok(report) => {
                done += 1;
                traces.insert(ended.seed, report.trace);
                acknowledged += report.operations.0;
                simulated += report.simulated.as_secs_f64();
            }
            Err(what) => violations.push(what),
        }
        violations.len() < 3 && (long || began.elapsed() < TIME_MAX)
    });
    println!(
        "{done} of {seeds} seeds, {simulated:.0} simulated seconds, {acknowledged} acknowledged"
    );
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    // Checks that the clients got work done, because an idle cluster would pass all other checks.
    assert!(acknowledged > done * 100);
    // A seed must give the same trace again, or a bug could not be reproduced. Seeds 13, 16 and 17
    // also cover the schema gate: their nodes restart one by one with a newer schema.
    for seed in [1, 13, 2, 16, 3, 17].into_iter().take(crate::short_or_ci(2, 6) as usize) {
        assert_eq!(many(None).one(seed).report.map(|report| report.trace), Ok(traces[&seed]));
    }
}
