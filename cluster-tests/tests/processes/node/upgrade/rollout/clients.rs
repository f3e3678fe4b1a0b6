//! Our clients at work during a rollout, with their default options and no retries of their own.
//!
//! A client works in numbered *rounds*. A round inserts three rows: by a single write, in a plain
//! transaction, and in a concurrent one. It then reads them. The first error ends the client.
//! The programs in `clients/rollout` do that in Go and Python, and print a line for each round.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::python;
use cluster_tests::{Cluster, wait_for};
use quire_client::{Client, Database, Options, Transaction, params};
use tokio::task::JoinSet;

use super::DATABASE;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/rollout");
const PYTHON_PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python");

/// No constraint hides a row that is stored twice.
pub const TABLE: &str = "CREATE TABLE written(round INTEGER NOT NULL, way TEXT NOT NULL);";
const INSERT: &str = "INSERT INTO written(round, way) VALUES (?, ?)";

/// Time for which a transaction stays open, so that most stops of a leader meet one.
const THINKING: Duration = Duration::from_millis(20);

pub trait Worker {
    /// Returns the number of completed rounds.
    fn rounds(&self) -> Result<usize>;

    /// Returns the client's error, if it has ended with one.
    fn has_ended(&mut self) -> Result<bool>;

    /// Makes the client end after its round.
    fn stop(&mut self);

    async fn wait_progress(&mut self) -> Result<()> {
        let before = self.rounds()?;
        wait_for("a whole round of the client", async || {
            ensure!(!self.has_ended()?, "the client has ended");
            Ok((self.rounds()? >= before + 2).then_some(()))
        })
        .await
    }

    /// Stops the client, and checks that the database has each of its rows once.
    async fn finish(&mut self, database: &Database) -> Result<()> {
        self.stop();
        wait_for("the client to end", async || Ok(self.has_ended()?.then_some(()))).await?;

        let sql = "SELECT round, way FROM written ORDER BY rowid";
        let stored: Vec<(usize, String)> = database.query_as(sql, ()).await?;
        let rows_of = |round| ["lone", "plain", "concurrent"].map(|way| (round, way.to_owned()));
        assert_eq!(stored, (0..self.rounds()?).flat_map(rows_of).collect::<Vec<_>>());
        Ok(())
    }
}

/// The Rust client. Dropping it ends it.
#[derive(Default)]
pub struct Task {
    rounds: Arc<AtomicUsize>,
    is_stopping: Arc<AtomicBool>,
    running: JoinSet<Result<()>>,
}

impl Task {
    pub fn rust(cluster: &Cluster) -> Result<Task> {
        let database = Client::new(cluster.addresses(), Options::default())?.database(DATABASE);
        let mut task = Task::default();
        let (rounds, is_stopping) = (task.rounds.clone(), task.is_stopping.clone());
        task.running.spawn(async move {
            while !is_stopping.load(Ordering::SeqCst) {
                play(&database, rounds.load(Ordering::SeqCst) as i64).await?;
                rounds.fetch_add(1, Ordering::SeqCst);
            }
            Ok(())
        });
        Ok(task)
    }
}

async fn play(database: &Database, round: i64) -> Result<()> {
    database.execute(INSERT, params![round, "lone"]).await.context("a single write")?;

    let work = |way: &'static str| {
        move |mut tx: Transaction| async move {
            let inserted = tx.execute(INSERT, params![round, way]).await;
            tokio::time::sleep(THINKING).await;
            inserted
        }
    };
    database.transaction(work("plain")).await.context("a transaction")?;
    database
        .concurrent_transaction(work("concurrent"))
        .await
        .context("a concurrent transaction")?;

    let sql = "SELECT count(*) FROM written WHERE round = ?";
    let rows: Vec<u64> = database.query_as(sql, params![round]).await.context("a read")?;
    ensure!(rows == [3], "round {round} has {rows:?} rows");
    Ok(())
}

impl Worker for Task {
    fn rounds(&self) -> Result<usize> {
        Ok(self.rounds.load(Ordering::SeqCst))
    }

    fn has_ended(&mut self) -> Result<bool> {
        if let Some(ended) = self.running.try_join_next() {
            ended??;
        }
        Ok(self.running.is_empty())
    }

    fn stop(&mut self) {
        self.is_stopping.store(true, Ordering::SeqCst);
    }
}

/// A client in another language. Dropping it kills it.
pub struct Program {
    child: Child,
    output_path: String,
    errors_path: String,
}

impl Program {
    pub fn go(cluster: &Cluster) -> Result<Program> {
        let program = cluster.scratch("client");
        let built = Command::new("go")
            .args(["build", "-buildvcs=false", "-o", &program])
            .current_dir(PROGRAMS)
            .env("CGO_ENABLED", "0")
            .output()?;
        ensure!(built.status.success(), "go build: {}", String::from_utf8_lossy(&built.stderr));
        Program::start(&mut Command::new(program), cluster)
    }

    pub fn python(cluster: &Cluster) -> Result<Program> {
        let mut command = Command::new(python()?);
        command.args(["-B", &format!("{PROGRAMS}/main.py")]).env("PYTHONPATH", PYTHON_PACKAGE);
        Program::start(&mut command, cluster)
    }

    fn start(command: &mut Command, cluster: &Cluster) -> Result<Program> {
        let (output_path, errors_path) = (cluster.scratch("rounds"), cluster.scratch("errors"));
        let child = command
            .arg(format!("quire://{}/{DATABASE}", cluster.servers()))
            .stdin(Stdio::piped())
            .stdout(File::create(&output_path)?)
            .stderr(File::create(&errors_path)?)
            .spawn()?;
        Ok(Program { child, output_path, errors_path })
    }
}

impl Worker for Program {
    fn rounds(&self) -> Result<usize> {
        Ok(fs::read_to_string(&self.output_path)?.lines().count())
    }

    fn has_ended(&mut self) -> Result<bool> {
        let Some(status) = self.child.try_wait()? else { return Ok(false) };
        ensure!(status.success(), "{status}: {}", fs::read_to_string(&self.errors_path)?);
        Ok(true)
    }

    fn stop(&mut self) {
        drop(self.child.stdin.take());
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // An error means that the program has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
