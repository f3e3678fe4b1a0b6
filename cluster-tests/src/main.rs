//! The program for tests that are too long for CI, and for tests that need a process per run.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, Parser, Subcommand, ValueEnum};
use cluster_tests::drills::{self, Size};
use cluster_tests::sim;
use cluster_tests::soak::{Portion, Results, Rung, soak};
use quire_base::planted::{self, Bug};

/// The same allocator as in the `quire` program. It makes the simulation faster.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Default file for the results of the `soak` command.
const RESULTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/soak/results.jsonl");

#[derive(Parser)]
struct Program {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs one seed of the simulation. The same seed repeats a violation.
    Sim {
        #[command(flatten)]
        seed: Seed,
        /// Simulated seconds with faults.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Plays one seed of random deployments on three simulated nodes.
    Deployments(Seed),
    /// Plays one failover on a simulated slow network or disk, and prints its times.
    Failover {
        #[command(flatten)]
        case: sim::failover::Case,
        #[command(flatten)]
        seed: Seed,
    },
    /// Plays one part of the cases that put a fault at every moment of a client's work.
    Moments {
        #[command(flatten)]
        part: sim::moments::Part,
        #[command(flatten)]
        watch: TraceOptions,
    },
    /// Runs one drill of docs/troubleshooting.md.
    Drill {
        name: String,
        /// Uses little data, as in CI.
        #[arg(long)]
        small: bool,
    },
    /// Runs one portion of a rung (a kind of test in docs/reliability.md), and prints its counts.
    Portion {
        #[arg(long)]
        rung: Rung,
        #[arg(long)]
        seed: u64,
        /// Number of cuts, damages, calls or seeds, or seconds of a nemesis.
        #[arg(long)]
        count: u64,
        /// Plants this bug first.
        #[arg(long)]
        bug: Option<String>,
    },
    /// Runs portions of all rungs in turn, and adds their counts to the results.
    Soak {
        /// Duration in minutes.
        #[arg(long)]
        minutes: u64,
        /// Runs only these rungs.
        #[arg(long)]
        rung: Vec<Rung>,
        /// The results file.
        #[arg(long, default_value = RESULTS)]
        results: PathBuf,
    },
    /// Adds up the results of this commit.
    Totals {
        /// The results file.
        #[arg(long, default_value = RESULTS)]
        results: PathBuf,
    },
}

#[derive(Args)]
struct Seed {
    #[arg(long)]
    seed: u64,
    #[command(flatten)]
    watch: TraceOptions,
}

#[derive(Args)]
struct TraceOptions {
    /// Prints the trace.
    #[arg(long)]
    print: bool,
    /// Plants this bug.
    #[arg(long)]
    bug: Option<String>,
    /// Prints the nodes' log with this filter.
    #[arg(long)]
    log: Option<String>,
}

fn main() -> ExitCode {
    let done = match Program::parse().command {
        Command::Sim { seed, seconds } => simulate(&seed, seconds),
        Command::Deployments(seed) => deploy(&seed),
        Command::Failover { case, seed } => fail_over(case, &seed),
        Command::Moments { part, watch } => try_moments(part, &watch),
        Command::Drill { name, small } => {
            drill(&name, if small { Size::Small } else { Size::Full })
        }
        Command::Portion { rung, seed, count, bug } => portion(rung, seed, count, bug.as_deref()),
        Command::Soak { minutes, rung, results } => run_long(minutes, &rung, &results),
        Command::Totals { results } => totals(&results),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("{error:?}");
            ExitCode::FAILURE
        }
    }
}

fn drill(name: &str, size: Size) -> Result<()> {
    tokio::runtime::Runtime::new()?.block_on(drills::run(name, size))
}

fn plant(bug: Option<&str>) -> Result<()> {
    let Some(name) = bug else { return Ok(()) };
    let bug = Bug::named(name).with_context(|| format!("there is no bug `{name}`"))?;
    ensure!(
        planted::plant(bug),
        "this process already has a planted bug: plant it before the first use"
    );
    Ok(())
}

fn prepare(watch: &TraceOptions) -> Result<()> {
    plant(watch.bug.as_deref())?;
    if let Some(filter) = &watch.log {
        let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
        log.without_time().init();
    }
    Ok(())
}

fn deploy(seed: &Seed) -> Result<()> {
    prepare(&seed.watch)?;
    let report = sim::deployments::run(seed.seed, seed.watch.print)?;
    println!("{}", serde_json::to_string(&report)?);
    Ok(())
}

fn fail_over(case: sim::failover::Case, seed: &Seed) -> Result<()> {
    prepare(&seed.watch)?;
    println!(
        "{}",
        sim::failover::run(case, seed.seed, seed.watch.print).map_err(anyhow::Error::msg)?
    );
    Ok(())
}

fn try_moments(part: sim::moments::Part, watch: &TraceOptions) -> Result<()> {
    prepare(watch)?;
    println!("{}", sim::moments::run(part, watch.print).map_err(anyhow::Error::msg)?);
    Ok(())
}

fn simulate(seed: &Seed, seconds: u64) -> Result<()> {
    prepare(&seed.watch)?;
    let options = sim::Options { seed: seed.seed, seconds, print: seed.watch.print };
    let begun = Instant::now();
    let report = sim::run(&options).map_err(anyhow::Error::msg)?;
    println!("{}", serde_json::to_string(&report)?);
    eprintln!("{:?}", begun.elapsed());
    Ok(())
}

fn portion(rung: Rung, seed: u64, count: u64, bug: Option<&str>) -> Result<()> {
    plant(bug)?;
    let program = std::env::current_exe()?;
    let counts = Portion { rung, seed, count }.run(&program, bug)?;
    println!("{}", serde_json::to_string(&counts)?);
    Ok(())
}

fn run_long(minutes: u64, rungs: &[Rung], results: &std::path::Path) -> Result<()> {
    let mut results = Results::open(results)?;
    let rungs = if rungs.is_empty() { Rung::value_variants() } else { rungs };
    let lasting = Duration::from_secs(minutes * 60);
    soak(&std::env::current_exe()?, &mut results, rungs, lasting)?;
    print_totals(&results)
}

fn totals(results: &std::path::Path) -> Result<()> {
    print_totals(&Results::open(results)?)
}

fn print_totals(results: &Results) -> Result<()> {
    let (totals, violations) = results.totals();
    println!("of {}:", results.commit());
    for (rung, counts) in totals {
        println!("{rung:?}: {}", serde_json::to_string(&counts)?);
    }
    for line in &violations {
        let violation = line.violation.as_deref().unwrap_or_default();
        println!("VIOLATION of {}: {violation}", line.portion.words().join(" "));
    }
    ensure!(violations.is_empty(), "{} violations", violations.len());
    Ok(())
}
