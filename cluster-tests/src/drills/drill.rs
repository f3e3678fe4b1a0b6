//! A cluster under load, and the checks that all drills share.
//!
//! *Invariant*: each node has its own *writer*, a task that keeps sending inserts to that node. So
//! if the cluster splits into two clusters that both take writes, `Drill::finish` finds that
//! acknowledged rows are missing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::raw::Raw;
use crate::{Cluster, Options, wait_for};

const WRITE_PAUSE: Duration = Duration::from_millis(5);
const CONNECT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Rows {
    next: AtomicI64,
    acknowledged: Mutex<Vec<i64>>,
}

impl Rows {
    /// Writes rows through one connection until an error.
    async fn write(&self, address: &str) -> Result<()> {
        let mut raw = Raw::open(address, "shop").await?;
        raw.run("CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY)").await?;
        loop {
            let id = self.next.fetch_add(1, Ordering::Relaxed);
            raw.run(&format!("INSERT INTO t VALUES({id})")).await?;
            self.acknowledged.lock().push(id);
            sleep(WRITE_PAUSE).await;
        }
    }
}

pub struct Drill {
    pub cluster: Cluster,
    rows: Arc<Rows>,
    writers: JoinSet<()>,
}

impl Drill {
    pub async fn start() -> Result<Drill> {
        Drill::start_with(Options::new(3)).await
    }

    pub async fn start_with(options: Options) -> Result<Drill> {
        let cluster = Cluster::start_with(options).await?;
        let mut drill = Drill { cluster, rows: Arc::default(), writers: JoinSet::new() };
        drill.start_writers();
        drill.wait_for_writes().await?;
        Ok(drill)
    }

    /// Stops all writers, and starts one for each current address.
    pub fn start_writers(&mut self) {
        self.writers.abort_all();
        for address in self.cluster.addresses() {
            let rows = self.rows.clone();
            self.writers.spawn(async move {
                while rows.write(&address).await.is_err() {
                    sleep(CONNECT_PAUSE).await;
                }
            });
        }
    }

    pub async fn stop_writers(&mut self) {
        self.writers.shutdown().await;
    }

    /// Starts a new node with a writer.
    pub fn grow(&mut self) -> Result<usize> {
        let id = self.cluster.grow()?;
        self.start_writers();
        Ok(id)
    }

    pub async fn wait_for_writes(&self) -> Result<()> {
        let count = || self.rows.acknowledged.lock().len();
        let enough = count() + 20;
        wait_for("acknowledged writes", async || Ok((count() >= enough).then_some(()))).await
    }

    /// Returns the leader and a running follower.
    pub async fn leader_and_follower(&self) -> Result<(usize, usize)> {
        let leader = self.cluster.wait_for_leader().await?;
        let follower = self.cluster.running().into_iter().find(|id| *id != leader);
        Ok((leader, follower.context("no follower runs")?))
    }

    /// Returns the term that node `id` is in.
    pub async fn term(&self, id: usize) -> Result<u64> {
        Ok(self.cluster.client()?.at(self.cluster.address(id))?.status().await?.term)
    }

    /// Waits until the log of node `id` has this sentence.
    pub async fn logs(&self, id: usize, sentence: &str) -> Result<()> {
        let what = format!("node {id} to log `{sentence}`");
        let has = async || Ok(self.cluster.log(id).contains(sentence).then_some(()));
        wait_for(&what, has).await.with_context(|| self.cluster.log(id))
    }

    /// Waits until node `id` exits. Checks the exit code, and that `sentence` is in the last log
    /// line that begins with `quire: `.
    pub async fn exits(&mut self, id: usize, code: i32, sentence: &str) -> Result<()> {
        let ended = self.cluster.wait_for_end(id).await?;
        let log = self.cluster.log(id);
        let last = log.lines().rfind(|line| line.starts_with("quire: ")).unwrap_or_default();
        ensure!(ended == Some(code) && last.contains(sentence), "node {id}, {ended:?}: {log}");
        Ok(())
    }

    /// Repeats a command at node `id` until it exits with this code and prints this sentence.
    pub async fn prints(&self, id: usize, command: &str, code: i32, sentence: &str) -> Result<()> {
        let (words, mut last) = (command.split(' ').collect::<Vec<_>>(), String::new());
        let what = format!("`quire {command}` at node {id} to print `{sentence}`");
        let printed = wait_for(&what, async || {
            let output = self.cluster.quire_at(id, &words)?;
            last = String::from_utf8([output.stdout, output.stderr].concat())?;
            Ok((output.status.code() == Some(code) && last.contains(sentence)).then_some(()))
        });
        printed.await.context(last)
    }

    /// Runs a command that must succeed at its first try.
    pub fn command(&self, command: &str) -> Result<()> {
        let output = self.cluster.quire(&command.split(' ').collect::<Vec<_>>())?;
        ensure!(output.status.success(), "quire {command}: {output:?}");
        Ok(())
    }

    /// Fails if a node has logged this sentence.
    pub fn never_logged(&self, sentence: &str) -> Result<()> {
        for id in self.cluster.all() {
            let log = self.cluster.log(id);
            let line = log.lines().find(|line| line.contains(sentence));
            ensure!(line.is_none(), "node {id}: {line:?}");
        }
        Ok(())
    }

    /// Checks that the cluster takes writes and has all acknowledged rows, that its replicas are
    /// equal, and that each running node is healthy.
    pub async fn finish(&mut self) -> Result<()> {
        self.wait_for_writes().await?;
        self.stop_writers().await;
        for id in self.cluster.running() {
            self.prints(id, "health", 0, "ok, the leader is").await?;
        }
        let client = self.cluster.client()?;
        let rows: Vec<i64> = client.database("shop").query_as("SELECT id FROM t", ()).await?;
        let rows = BTreeSet::from_iter(rows);
        let mut lost = self.rows.acknowledged.lock().clone();
        lost.retain(|id| !rows.contains(id));
        ensure!(lost.is_empty(), "acknowledged rows are lost: {lost:?}");
        let leader = self.cluster.wait_for_leader().await?;
        for name in client.databases().await? {
            self.prints(leader, &format!("digest {name} --deep --timeout 300s"), 0, "").await?;
        }
        self.never_logged("panicked")?;
        self.never_logged("this is a bug")
    }
}
