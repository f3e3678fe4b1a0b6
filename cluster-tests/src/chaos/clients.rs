//! Clients in other languages: the programs in `clients/go` and `clients/python` run a workload.
//! They print each operation as a line of JSON. These operations go into the same history as the
//! operations of the Rust clients.
//!
//! *Invariant*: a program that fails, or prints an unreadable line, fails the run.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::ledger::Ledger;
use super::workload::Workload;
use crate::PATIENCE;
use crate::check::Event;
use crate::tools::{go_clients, python};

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

    /// Runs the client program until it ends.
    pub async fn work<W: Workload>(self, job: Job, ledger: Arc<Ledger<W::Op>>) -> Result<()> {
        let mut command = match self {
            Language::Go => Command::new(go_clients()?),
            Language::Python => Command::new(python()?),
        };
        if self == Language::Python {
            command.args(["-B", "cluster-tests/clients/python/workload.py"]);
        }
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
        listen::<W>(self, &mut child, &ledger).await.with_context(|| format!("{self:?}"))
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
