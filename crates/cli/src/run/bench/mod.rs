//! `quire bench`: speed of a cluster, compared with one local SQLite file that syncs every commit.
//!
//! A *case* is a workload with a number of clients, and for reads a read level. A *round*
//! measures every case once: on the cluster, and right afterwards on the local file. So other load
//! on the machine affects both measurements alike. Cases that differ only in the read level share
//! one local measurement, and `ping` has none. The results are medians over the rounds. Each client
//! waits for the answer to an operation before it sends the next operation.
//!
//! *Invariant*: the cluster and the local file are never under load at the same time.

mod baseline;
mod measure;
mod published;
mod remote;
mod report;
mod workload;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum as _};
use indicatif::{ProgressBar, ProgressStyle};

use crate::args::LogArgs;
use crate::process::{CommandError, block_on_detached, note, say};
use crate::run::local::{self, LocalCluster};
use crate::run::ports;
use crate::run::signals::StopSignals;
use quire_base::ReadLevel;

use baseline::BaselineFile;
use measure::Figures;
use report::Measurement;
use workload::{Case, Workload};

/// Time limit for the start of the cluster that the benchmark creates if `--server` is not given.
const START_MAX: Duration = Duration::from_secs(60);

/// Shortest plausible time of a sync to disk, in microseconds.
const SYNC_US_LEAST: f64 = 5.0;

#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// Operations to measure [default: all; with --check those that have a minimum]
    #[arg(long, value_name = "WORKLOADS", value_delimiter = ',')]
    workload: Vec<Workload>,
    /// Numbers of concurrent clients [default: 1,8,64,256; for transfers 32; for page, tpcb and
    /// readwrite 1,16]
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',',
          value_parser = clap::value_parser!(u16).range(1..=1000))]
    clients: Vec<u16>,
    /// Read levels of `select` and `page` [default: all]
    #[arg(long, value_name = "LEVELS", value_delimiter = ',')]
    read: Vec<ReadLevel>,
    /// Length of each measurement, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 2.0, value_parser = seconds)]
    seconds: f64,
    /// Number of rounds; the results are medians
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=99))]
    rounds: u16,
    /// Print a JSON object for each case, one on a line
    #[arg(long)]
    json: bool,
    /// Exit with 1 if a result is below its minimum
    #[arg(long)]
    check: bool,
    /// Do not measure the local file
    #[arg(long, conflicts_with = "check")]
    cluster_only: bool,
    /// Members of a running cluster [default: start one, and stop it at the end]
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    server: Vec<String>,
    /// Directory for the local file, and for the data of a started cluster
    /// [default: the system's directory for temporary files]
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Number of nodes of a started cluster
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=15))]
    nodes: u16,
    /// Configuration key for the started nodes, such as limits.overlay_bytes=1MiB; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
}

fn seconds(text: &str) -> Result<f64, String> {
    let seconds: f64 = text.parse().map_err(|_| "it is not a number of seconds".to_owned())?;
    if (0.05..=3600.0).contains(&seconds) {
        Ok(seconds)
    } else {
        Err("it must be from 0.05 to 3600".to_owned())
    }
}

pub(crate) fn run(args: &BenchArgs, log: &LogArgs) -> Result<(), CommandError> {
    local::check_settings(&args.set, log)?;
    let base = args.dir.clone().unwrap_or_else(crate::scratch::directory);
    if !base.is_dir() {
        return Err(CommandError::Usage(format!(
            "--dir {}: there is no such directory",
            base.display()
        )));
    }
    let path = base.join(format!("quire-bench-{}", std::process::id()));
    std::fs::create_dir(&path).with_context(|| path.display().to_string())?;
    let scratch = Scratch(path);
    let (outcomes, disk) = block_on_detached(until_stopped(args, log, &scratch.0))??;
    if disk.p50_us < SYNC_US_LEAST {
        tracing::warn!(target: "quire_cli::bench", p50_us = disk.p50_us, dir = %base.display(), "fdatasync takes no time: is this memory, not a disk?");
    }

    if args.json {
        report::json(&outcomes, disk)?.iter().for_each(say);
    } else {
        say(report::table(&outcomes, disk));
    }
    if args.check {
        let (lines, passed) = report::check(&outcomes);
        // The result of the check goes to stderr, because programs may parse stdout.
        lines.iter().for_each(note);
        if !passed {
            return Err(anyhow::anyhow!("a result is below its minimum").into());
        }
    }
    Ok(())
}

/// Temporary directory, removed at the end.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(target: "quire_cli::bench", path = %self.0.display(), %error, "cannot remove");
        }
    }
}

type BenchResults = (Vec<Measurement>, Figures);

async fn until_stopped(
    args: &BenchArgs,
    log: &LogArgs,
    scratch: &Path,
) -> Result<BenchResults, CommandError> {
    let mut stop = StopSignals::listen(false)?;
    if !args.server.is_empty() {
        return tokio::select! {
            measured = measure(args, &args.server, scratch) => Ok(measured?),
            why = stop.requested() => Err(anyhow::anyhow!("interrupted by {why}").into()),
        };
    }

    let found = ports::find(args.nodes).context("no free ports")?;
    let addresses: Vec<String> =
        found.iter().map(|port| format!("{}:{port}", ports::HOST)).collect();
    let mut cluster =
        LocalCluster::start(local::plan(scratch, &addresses, &log.serve_flags(&args.set)))?;
    let work = async {
        tokio::time::timeout(START_MAX, local::leader(&addresses))
            .await
            .map_err(|_| anyhow::anyhow!("no leader within {} s", START_MAX.as_secs()))?;
        measure(args, &addresses, scratch).await
    };
    let outcome = tokio::select! {
        measured = work => measured,
        error = cluster.wait_until_broken() => Err(error),
        why = stop.requested() => Err(anyhow::anyhow!("interrupted by {why}")),
    };
    cluster.stop().await;
    Ok(outcome?)
}

fn cases(args: &BenchArgs) -> Vec<Case> {
    if args.check && args.workload.is_empty() && args.clients.is_empty() {
        return report::checked_cases();
    }
    let workloads = match &args.workload[..] {
        [] => Workload::value_variants(),
        given => given,
    };
    let levels = if args.read.is_empty() {
        vec![ReadLevel::Linearizable, ReadLevel::Lease, ReadLevel::Local]
    } else {
        args.read.clone()
    };
    let mut cases = Vec::new();
    for workload in workloads.iter().copied() {
        let levels: Vec<Option<ReadLevel>> = match workload {
            Workload::Select | Workload::Page => levels.iter().copied().map(Some).collect(),
            _ => vec![None],
        };
        let clients = match &args.clients[..] {
            [] => workload.usual_clients(),
            given => given,
        };
        for level in levels {
            let case = |clients: &u16| Case { workload, level, clients: usize::from(*clients) };
            cases.extend(clients.iter().map(case));
        }
    }
    cases
}

#[derive(Default)]
struct Measurements {
    cluster: Vec<(Case, Figures)>,
    local: Vec<(Case, Figures)>,
    disk: Vec<Figures>,
    errors: Vec<(Case, u64)>,
}

/// Returns the case to measure on the local file, which has no read levels.
fn local_case(case: Case) -> Case {
    Case { level: None, ..case }
}

async fn measure(args: &BenchArgs, addresses: &[String], scratch: &Path) -> Result<BenchResults> {
    let cases = cases(args);
    let length = Duration::from_secs_f64(args.seconds);
    let file = Arc::new(BaselineFile::create(&scratch.join("local.db"))?);
    remote::prepare(addresses).await?;
    for script in cases.iter().filter_map(|case| case.workload.tables()).collect::<BTreeSet<_>>() {
        file.add_tables(script)?;
        remote::add_tables(addresses, script).await?;
    }

    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} {msg} (about {eta} more)")?;
    let bar = ProgressBar::new(cases.len() as u64 * u64::from(args.rounds)).with_style(style);

    let mut rounds = Measurements::default();
    for round in 1..=usize::from(args.rounds) {
        let mut done: Vec<Case> = Vec::new();
        rounds.disk.push(baseline::fdatasync(&scratch.join("sync"))?);
        for case in &cases {
            bar.set_message(format!(
                "round {round}: {}, {} clients",
                case.workload.name(),
                case.clients
            ));
            let (figures, errors) = remote::run(addresses, *case, round, length).await?;
            rounds.cluster.push((*case, figures));
            rounds.errors.push((*case, errors));
            let local = local_case(*case);
            if !args.cluster_only && case.workload != Workload::Ping && !done.contains(&local) {
                done.push(local);
                let file = file.clone();
                let work = move || file.run(local.workload, local.clients, round, length);
                rounds.local.push((local, tokio::task::spawn_blocking(work).await??));
            }
            bar.inc(1);
        }
    }
    bar.finish_and_clear();
    rounds.outcomes(&cases)
}

impl Measurements {
    fn outcomes(&self, cases: &[Case]) -> Result<BenchResults> {
        let medians = |of: &[(Case, Figures)], case: Case| {
            let rounds: Vec<Figures> =
                of.iter().filter(|(c, _)| *c == case).map(|(_, figures)| *figures).collect();
            Figures::medians(&rounds)
        };
        let mut outcomes = Vec::new();
        for case in cases {
            let cluster = medians(&self.cluster, *case).context("nothing was measured")?;
            let local = medians(&self.local, local_case(*case));
            let errors = self.errors.iter().filter(|(c, _)| c == case).map(|(_, n)| n).sum();
            outcomes.push(Measurement { case: *case, cluster, local, errors });
        }
        Ok((outcomes, Figures::medians(&self.disk).context("nothing was measured")?))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Case, ReadLevel, Workload, cases};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: super::BenchArgs,
    }

    fn cases_of(words: &[&str]) -> Vec<Case> {
        cases(&Line::try_parse_from(["bench"].iter().chain(words)).unwrap().args)
    }

    #[test]
    fn cases_are_what_was_asked_for() {
        let all = cases_of(&[]);
        assert_eq!(all.len(), 4 * (1 + 1 + 1 + 3 + 1) + 3 + 2 * (3 + 1 + 1) + 2);
        let one = cases_of(&["--workload", "select", "--clients", "8", "--read", "lease"]);
        let level = Some(ReadLevel::Lease);
        assert_eq!(one, [Case { workload: Workload::Select, level, clients: 8 }]);
        assert_eq!(cases_of(&["--check"]).len(), 4);
        assert_eq!(cases_of(&["--check", "--clients", "2"]).len(), 17);
    }
}
