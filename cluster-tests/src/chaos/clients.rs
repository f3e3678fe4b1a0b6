//! Clients in other languages: the programs in `clients/go` and `clients/python` run a workload.
//! They print each operation as a line of JSON. These operations go into the same history as the
//! operations of the Rust clients.
//!
//! If a language or its package is missing, a message says so, and the run continues.
//!
//! *Invariant*: a program that fails, or prints an unreadable line, fails the run.

use std::path::{Path, PathBuf};
use std::process::{Command as Blocking, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::ledger::Ledger;
use super::workload::Workload;
use crate::PATIENCE;
use crate::check::Event;

/// Directory of Go package sources on Debian.
const GOPATH: &str = "/usr/share/gocode";

const GO_INSTALL: &str =
    "apt-get install -y --no-install-recommends golang-go golang-github-canonical-go-dqlite-dev";

const PYTHON_INSTALL: &str = "python3.13 -m venv target/python && target/python/bin/pip install \
                              -r cluster-tests/clients/python/requirements.txt, then \
                              QUIRE_TEST_PYTHON=target/python/bin/python";

/// Directory of this package.
const HERE: &str = env!("CARGO_MANIFEST_DIR");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// go-dqlite through `database/sql`.
    Go,
    /// dqlite's asyncio client.
    Python,
}

/// Work for a client program.
pub struct Job {
    pub addresses: String,
    pub lasting: Duration,
    pub clients: u32,
    pub seed: u64,
}

impl Language {
    /// Returns the number of this language's first client in the history. The Rust clients count
    /// from 1, and never reach this number.
    fn first(self) -> u32 {
        match self {
            Language::Go => 100_000_000,
            Language::Python => 200_000_000,
        }
    }

    /// Returns the name of the counter of operations that this language's clients completed.
    pub(super) fn done(self) -> &'static str {
        match self {
            Language::Go => "done by Go",
            Language::Python => "done by Python",
        }
    }

    /// Returns the command that starts the client program. If the language or its package is
    /// missing, prints why and returns `None`.
    fn command(self) -> Result<Option<Command>> {
        match self {
            Language::Go => {
                let Some(program) = go_clients()? else { return Ok(None) };
                Ok(Some(Command::new(program)))
            }
            Language::Python => {
                let Some(python) = python() else { return Ok(None) };
                let mut command = Command::new(python);
                command.arg("cluster-tests/clients/python/workload.py");
                command.env("PYTHONDONTWRITEBYTECODE", "1");
                Ok(Some(command))
            }
        }
    }

    /// Runs the client program until it ends. Returns false if the language or its package is
    /// missing.
    pub async fn work<W: Workload>(self, job: Job, ledger: Arc<Ledger<W::Op>>) -> Result<bool> {
        let Some(mut command) = self.command()? else { return Ok(false) };
        command.arg(&job.addresses);
        if self == Language::Go {
            command.arg("workload");
        }
        command.args([
            W::NAME.to_owned(),
            job.lasting.as_secs().max(1).to_string(),
            self.first().to_string(),
            job.clients.to_string(),
            (job.seed % 1_000_000).to_string(),
            ledger.start().to_string(),
        ]);
        ledger.count(self.done(), 0);
        let mut child = command
            .current_dir(format!("{HERE}/.."))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        listen::<W>(self, &mut child, &ledger).await.with_context(|| format!("{self:?}"))?;
        Ok(true)
    }
}

/// One line of the program's output.
#[derive(Deserialize)]
#[serde(untagged)]
enum Line<Op> {
    Event(Event<Op>),
    Surprise { surprise: String },
}

async fn listen<W: Workload>(
    language: Language,
    child: &mut Child,
    ledger: &Ledger<W::Op>,
) -> Result<()> {
    let mut lines = BufReader::new(child.stdout.take().context("its output")?).lines();
    while let Some(line) = lines.next_line().await? {
        match serde_json::from_str(&line).with_context(|| format!("what it printed: {line}"))? {
            Line::Event(event) => {
                let event: Event<W::Op> = event;
                let writes = W::writes(&event.op);
                ledger.count(
                    language.done(),
                    u64::from(event.outcome == crate::check::Outcome::Done),
                );
                ledger.push(event, writes);
            }
            Line::Surprise { surprise } => ledger.surprise(surprise),
        }
    }
    let status = timeout(PATIENCE, child.wait()).await.context("it does not end")??;
    ensure!(status.success(), "it ended with {status}");
    Ok(())
}

/// Builds the Go program once. If Go or its package is missing, prints why and returns `None`.
pub fn go_clients() -> Result<Option<&'static Path>> {
    static BUILT: OnceLock<Result<Option<PathBuf>, String>> = OnceLock::new();
    let built = BUILT.get_or_init(|| build_go_clients().map_err(|error| format!("{error:#}")));
    match built {
        Ok(built) => Ok(built.as_deref()),
        Err(error) => Err(anyhow!("{error}")),
    }
}

fn build_go_clients() -> Result<Option<PathBuf>> {
    let missing = |what: &str| {
        eprintln!(
            "SKIPPED, go-dqlite is not tested: {what} is not there. To install: {GO_INSTALL}"
        );
        Ok(None)
    };
    if Blocking::new("go").arg("version").output().is_err() {
        return missing("the program go");
    }
    let package = Path::new(GOPATH).join("src/github.com/canonical/go-dqlite");
    if !package.is_dir() {
        return missing(&package.display().to_string());
    }
    // Several test executables may build the Go program at the same time. So each executable names
    // the output file after itself.
    let mut name = std::env::current_exe()?.into_os_string();
    name.push("-go-clients");
    let program = PathBuf::from(name);
    build_go(Path::new(&format!("{HERE}/clients/go")), &program)?;
    Ok(Some(program))
}

/// Builds the Go package in `dir`. The build uses only installed packages, and no network.
pub fn build_go(dir: &Path, program: &Path) -> Result<()> {
    let output = Blocking::new("go")
        .args(["build", "-tags", "nosqlite3", "-o"])
        .arg(program)
        .arg(".")
        .current_dir(dir)
        .envs([("GO111MODULE", "off"), ("GOPATH", GOPATH), ("GOFLAGS", ""), ("CGO_ENABLED", "0")])
        .output()?;
    ensure!(output.status.success(), "go build: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Returns the Python interpreter: `QUIRE_TEST_PYTHON`, else `python3`. If the interpreter or a
/// package is missing, prints why and returns `None`.
pub fn python() -> Option<String> {
    let python = std::env::var("QUIRE_TEST_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let check = "import sys; assert sys.version_info >= (3, 13), sys.version; \
                 import dqliteclient, dqlitedbapi, sqlalchemydqlite";
    // Tests run in this package's directory, but a path in `QUIRE_TEST_PYTHON` is relative to the
    // repository's root. So Python is started in the root.
    let output = Blocking::new(&python)
        .args(["-c", check])
        .current_dir(format!("{HERE}/.."))
        .stdin(Stdio::null())
        .output();
    let why = match output {
        Ok(output) if output.status.success() => return Some(python),
        Ok(output) => {
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            said.lines().last().unwrap_or_default().to_owned()
        }
        Err(error) => error.to_string(),
    };
    eprintln!(
        "SKIPPED, the Python stack is not tested: {python}: {why}. To install: {PYTHON_INSTALL}"
    );
    None
}
