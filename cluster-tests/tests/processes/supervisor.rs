//! `quire run`. A *machine* is a directory with a supervisor, whose program is mostly SQLite's shell.

mod faults;
mod files;
mod life;
mod pages;
mod programs;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::{Cluster, PATIENCE, program, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

const SHELL: [&str; 4] = ["sqlite3", "-cmd", ".timeout 5000", "app.db"];

/// Makes the supervised database `shop`, with the table `t`.
fn supervise(cluster: &Cluster) -> Result<()> {
    run(cluster, &["database", "create", "shop"])?;
    run(cluster, &["sql", "shop", "CREATE TABLE t(a)"])?;
    run(cluster, &["supervised", "on", "shop"]).map(drop)
}

/// Runs a query at the cluster. Returns its rows as the shell prints them.
async fn stored(cluster: &Cluster, query: &str) -> Result<String> {
    let query = format!("SELECT coalesce(({query}), '') || ''");
    Ok(cluster.client()?.database("shop").query_one(&query, ()).await?.to::<String>()?)
}

fn directory(cluster: &Cluster, machine: &str) -> Result<PathBuf> {
    let directory = PathBuf::from(cluster.scratch(machine));
    fs::create_dir_all(&directory)?;
    Ok(directory)
}

/// Returns `quire run` in a machine's directory.
fn quire_run(cluster: &Cluster, machine: &str, flags: &[&str], words: &[&str]) -> Result<Command> {
    let mut command = Command::new(program()?);
    command.args(["run", "--server", &cluster.servers()]).args(flags).arg("--").args(words);
    command.current_dir(directory(cluster, machine)?).kill_on_drop(true).stdin(Stdio::null());
    Ok(command)
}

struct Machine {
    supervisor: Child,
    printed: Lines<BufReader<ChildStdout>>,
    directory: PathBuf,
    log: tempfile::NamedTempFile,
}

impl Machine {
    fn start(cluster: &Cluster, name: &str) -> Result<Machine> {
        Machine::start_with(cluster, name, &["--machine", name, "shop=app.db"], &SHELL)
    }

    fn start_with(
        cluster: &Cluster,
        name: &str,
        flags: &[&str],
        words: &[&str],
    ) -> Result<Machine> {
        Machine::spawn(quire_run(cluster, name, flags, words)?)
    }

    fn spawn(mut command: Command) -> Result<Machine> {
        let directory = command.as_std().get_current_dir().context("a directory")?.to_owned();
        let log = tempfile::NamedTempFile::new()?;
        command.stderr(File::options().append(true).open(log.path())?).kill_on_drop(true);
        let mut supervisor = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let printed = BufReader::new(supervisor.stdout.take().context("a pipe")?).lines();
        Ok(Machine { supervisor, printed, directory, log })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap_or_default()
    }

    async fn send(&mut self, sql: &str) -> Result<()> {
        let input = self.supervisor.stdin.as_mut().context("an open pipe")?;
        Ok(input.write_all(format!("{sql}; SELECT 'answered';\n").as_bytes()).await?)
    }

    /// Returns what the shell prints for the SQL that was sent. Fails if the shell ends instead.
    async fn answer(&mut self) -> Result<String> {
        self.answer_within(PATIENCE).await
    }

    async fn answer_within(&mut self, limit: Duration) -> Result<String> {
        let mut lines = Vec::new();
        loop {
            let line = timeout(limit, self.printed.next_line()).await;
            match line.with_context(|| self.log())??.with_context(|| self.log())? {
                line if line == "answered" => return Ok(lines.join("\n")),
                line => lines.push(line),
            }
        }
    }

    async fn ask(&mut self, sql: &str) -> Result<String> {
        self.send(sql).await?;
        self.answer().await
    }

    async fn says(&self, words: &str) -> Result<()> {
        let has_said = wait_for(words, async || Ok(self.log().contains(words).then_some(())));
        has_said.await.with_context(|| self.log())
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let pid = self.supervisor.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok(kill_process(pid.context("a running supervisor")?, signal)?)
    }

    /// Stops the supervisor until `SIGCONT`.
    async fn freeze(&self) -> Result<()> {
        self.signal(Signal::STOP)?;
        let threads = format!("/proc/{}/task", self.supervisor.id().context("a supervisor")?);
        wait_for("all its threads to stop", async || {
            let mut states = fs::read_dir(&threads)?
                .flatten()
                .flat_map(|thread| fs::read_to_string(thread.path().join("status")));
            Ok(states.all(|status| status.contains("State:\tT")).then_some(()))
        })
        .await
    }

    /// Waits until the supervisor exits by itself, with `code` and after `words`.
    async fn exits(&mut self, code: i32, words: &str) -> Result<()> {
        // `wait` would close the input, and so end the shell.
        let status = wait_for("its end", async || Ok(self.supervisor.try_wait()?)).await;
        let (status, log) = (status.with_context(|| self.log())?, self.log());
        ensure!(status.code() == Some(code) && log.contains(words), "{status}: {log}");
        Ok(())
    }

    /// Ends the shell as a user does.
    async fn quit(mut self) -> Result<()> {
        self.supervisor.stdin = None;
        self.exits(0, "").await
    }
}

/// Runs a query on a file with plain SQLite.
fn in_file(path: &Path, query: &str) -> Result<String> {
    let query = format!("SELECT coalesce(({query}), '') || ''");
    Ok(rusqlite::Connection::open(path)?.query_row(&query, [], |row| row.get(0))?)
}

const ALL: &str = "SELECT group_concat(a) FROM t";
