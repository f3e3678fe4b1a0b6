//! Runs seeds of the random deployments (`cluster_tests::sim::deployments`).

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::sim::deployments::{Kill, Report, Story};
use cluster_tests::tier::size;

/// Limit of real time for one seed, in seconds.
const SEED_MAX: &str = "600";

/// Each seed needs a process of its own.
fn play(seed: u64, flags: &str) -> Result<Report> {
    let arguments = format!("deployments --seed {seed} {flags}");
    let mut command = Command::new("timeout");
    command
        .args([SEED_MAX, env!("CARGO_BIN_EXE_cluster-tests")])
        .args(arguments.split_whitespace());
    let output = command.env("RUST_BACKTRACE", "0").stdin(Stdio::null()).output()?;

    let [said, errors] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(
        output.status.success(),
        "{}: {said}{errors}again: cargo run -p cluster-tests -- {arguments} --print",
        output.status
    );
    Ok(serde_json::from_str(&said)?)
}

/// A team deploys releases forwards and backwards, some of them wrong, while nodes are killed. It
/// must lose neither the quorum nor a row, and must never need more than a restart.
#[test]
fn random_deployments_need_no_step_by_hand() -> Result<()> {
    let mut met = BTreeSet::new();
    for seed in 1..=size(1, 20, 1_000) {
        let report = play(seed, "")?;
        println!("seed {seed}: {report:?}");
        // An idle cluster would lose no row.
        ensure!(report.acknowledged > 50, "seed {seed} has written too little");
        met.extend(report.met.into_keys());
    }

    let stories = Story::ALL.map(|story| format!("{story:?}"));
    let kills = Kill::ALL.map(|kill| format!("{kill:?}"));
    for kind in stories.iter().chain(&kills) {
        ensure!(met.contains(kind), "no seed has met {kind}");
    }
    Ok(())
}

/// A gate that migrates without waiting for the other nodes must fail the deployments.
#[test]
fn a_gate_that_decides_alone_is_found() -> Result<()> {
    let error = play(1, "--bug gate-alone").err().context("the bug was not found")?;
    ensure!(error.to_string().contains("a schema that its build cannot use"), "{error}");
    Ok(())
}

/// A seed must give the same run again, or a failure could not be repeated.
#[test]
#[ignore = "long"]
fn a_seed_repeats_its_deployments() -> Result<()> {
    assert_eq!(play(2, "")?, play(2, "")?);
    Ok(())
}
