//! Runs seeds of the random deployments (`cluster_tests::sim::deployments`).

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::sim::deployments::{KillOccasion, Report, Story};
use cluster_tests::tier::size;

/// Limit of real time for one seed, in seconds.
const SEED_MAX: &str = "600";

/// A change of the node changes what a seed meets. So many more seeds may make up for that.
const SPARE_SEEDS: u64 = 5;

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
        "{}: {said}{errors}again: target/debug/cluster-tests {arguments} --print",
        output.status
    );
    Ok(serde_json::from_str(&said)?)
}

/// A team deploys releases forwards and backwards, some of them wrong, while nodes are killed. It
/// must lose neither the quorum nor a row, and must never need more than a restart.
#[test]
fn random_deployments_need_no_step_by_hand() -> Result<()> {
    let stories = Story::ALL.map(|story| format!("{story:?}"));
    let kills = KillOccasion::ALL.map(|kill| format!("{kill:?}"));
    let mut unmet: BTreeSet<String> = stories.into_iter().chain(kills).collect();

    let seeds = size(1, 20, 1_000);
    for seed in 1..=seeds + SPARE_SEEDS {
        let report = play(seed, "")?;
        println!("seed {seed}: {report:?}");
        // An idle cluster would lose no row.
        ensure!(report.acknowledged > 50, "seed {seed} has written too little");

        unmet.retain(|kind| !report.met.contains_key(kind));
        if seed >= seeds && unmet.is_empty() {
            return Ok(());
        }
    }
    bail!("no seed has met {unmet:?}")
}

/// A gate that migrates without waiting for the other nodes must fail the deployments.
#[test]
fn a_gate_that_decides_alone_is_found() -> Result<()> {
    for seed in 1..=1 + SPARE_SEEDS {
        let error = play(seed, "--bug gate-alone").err().context("the bug was not found")?;
        println!("{error}");
        // A story may notice the bug first, but the oracle must be able to find it too.
        if error.to_string().contains("a schema that its build cannot use") {
            return Ok(());
        }
    }
    bail!("the oracle has not found the bug")
}

/// A rollout that goes on after a failed rehearsal must fail the deployments.
#[test]
fn an_ignored_rehearsal_is_found() -> Result<()> {
    let error = play(1, "--bug rehearsal-ignored").err().context("the bug was not found")?;
    ensure!(error.to_string().contains("a client has seen an error of a failed update"), "{error}");
    Ok(())
}

/// A seed must give the same run again, or a failure could not be repeated.
#[test]
#[ignore = "long"]
fn a_seed_repeats_its_deployments() -> Result<()> {
    assert_eq!(play(2, "")?, play(2, "")?);
    Ok(())
}
