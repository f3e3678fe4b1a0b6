//! The part of the simulation that CI has time for: see `cluster_tests::sim`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster_tests::sim::many::Many;

/// Numbers of seeds: by default, in CI, and with `QUIRE_LONG=1`. 17 seeds find all planted bugs.
const SEEDS: u64 = 17;
const SEEDS_CI: u64 = 50;
const SEEDS_LONG: u64 = 5_000;

/// In CI no further seed begins after this time, so a slow machine runs fewer.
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
    // An idle cluster would violate nothing.
    assert!(acknowledged > done * 100);
    // A seed must give the same trace again, or a bug could not be reproduced. Seeds 13, 16 and 17
    // start with nodes that have an older schema and wait for each other.
    for seed in [1, 13, 2, 16, 3, 17].into_iter().take(crate::short_or_ci(2, 6) as usize) {
        assert_eq!(many(None).one(seed).report.map(|report| report.trace), Ok(traces[&seed]));
    }
}
