//! Runs seeds of the simulation (`cluster_tests::sim`).

use std::collections::BTreeMap;
use std::path::Path;

use cluster_tests::sim::many::SeedRunner;
use cluster_tests::tier::size;

fn many(bug: Option<&'static str>) -> SeedRunner<'static> {
    let program = Path::new(env!("CARGO_BIN_EXE_cluster-tests"));
    SeedRunner { program, seconds: 60, at_once: 2, bug }
}

#[test]
fn what_must_hold_holds_in_every_simulation() {
    // Seeds 13, 16 and 17 cover the schema gate: their nodes restart one by one with a newer schema.
    let seeds = size(13..=14, 1..=50, 1..=5_000);
    let (mut done, mut acknowledged, mut simulated) = (0, 0, 0.0);
    let (mut violations, mut traces) = (Vec::new(), BTreeMap::new());
    many(None).run(seeds.clone(), |ended| {
        match ended.report {
            Ok(report) => {
                done += 1;
                traces.insert(ended.seed, report.trace);
                acknowledged += report.operations.0;
                simulated += report.simulated.as_secs_f64();
            }
            Err(what) => violations.push(what),
        }
        violations.len() < 3
    });
    println!("{done} seeds, {simulated:.0} simulated seconds, {acknowledged} acknowledged");
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    assert!(traces.keys().copied().eq(seeds), "a seed did not run");
    // Checks that the clients got work done, because an idle cluster would pass all other checks.
    assert!(acknowledged > done * 100);
    // A seed must give the same trace again, or a bug could not be reproduced.
    for seed in [13, 1, 2, 16, 3, 17].into_iter().take(size(1, 6, 6)) {
        assert_eq!(many(None).one(seed).report.map(|report| report.trace), Ok(traces[&seed]));
    }
}
