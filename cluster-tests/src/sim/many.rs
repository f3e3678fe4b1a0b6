//! Runs the simulation for many seeds, each in its own process, and several at a time.
//!
//! *Invariant*: every process that is started here has ended when [`SeedRunner::run`] returns.

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use super::Report;

/// Limit of real time for the run of one seed. A run that takes longer counts as stuck, and is
/// killed.
const SEED_MAX: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub struct SeedResult {
    pub seed: u64,
    /// Report of the run. After a failure: the run's output, and the command that repeats the run.
    pub report: Result<Report, String>,
}

#[derive(Clone, Debug)]
pub struct SeedRunner<'a> {
    /// Path of the `cluster-tests` executable.
    pub program: &'a Path,
    /// Length of the phase with faults, in simulated seconds.
    pub seconds: u64,
    /// Number of processes at a time.
    pub at_once: usize,
    pub bug: Option<&'a str>,
}

impl SeedRunner<'_> {
    /// Runs the seeds, and calls `told` with each result. `told` returns false to stop.
    pub fn run(
        &self,
        seeds: impl IntoIterator<Item = u64>,
        told: impl FnMut(SeedResult) -> bool + Send,
    ) {
        let left = Mutex::new(seeds.into_iter().collect::<VecDeque<u64>>());
        let told = Mutex::new(told);
        let take = || left.lock().ok().and_then(|mut left| left.pop_front());
        thread::scope(|scope| {
            for _ in 0..self.at_once {
                scope.spawn(|| {
                    while let Some(seed) = take() {
                        let ended = self.one(seed);
                        let on = told.lock().is_ok_and(|mut told| told(ended));
                        if !on && let Ok(mut left) = left.lock() {
                            left.clear();
                        }
                    }
                });
            }
        });
    }

    pub fn one(&self, seed: u64) -> SeedResult {
        let mut command = Command::new("timeout");
        command.arg(SEED_MAX.as_secs().to_string()).arg(self.program);
        command.args(["sim", "--seed", &seed.to_string(), "--seconds", &self.seconds.to_string()]);
        command.args(self.bug.iter().flat_map(|bug| ["--bug", bug]));
        command.env("RUST_BACKTRACE", "0").stdin(Stdio::null());
        SeedResult { seed, report: self.report(seed, command.output()) }
    }

    fn report(&self, seed: u64, output: io::Result<Output>) -> Result<Report, String> {
        let output = output.map_err(|error| format!("seed {seed} was not run: {error}"))?;
        let said = String::from_utf8_lossy(&output.stdout);
        if output.status.success()
            && let Some(report) = said.lines().find_map(|line| serde_json::from_str(line).ok())
        {
            return Ok(report);
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let seconds = self.seconds;
        let bug = self.bug.map(|bug| format!(" --bug {bug}")).unwrap_or_default();
        Err(format!(
            "seed {seed} ended with {}\n{said}{errors}\nagain: target/debug/cluster-tests sim \
             --seed {seed} --seconds {seconds}{bug}",
            output.status
        ))
    }
}
