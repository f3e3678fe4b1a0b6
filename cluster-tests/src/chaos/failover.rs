//! Measures the gap in writes after a leader is killed, is stopped, or transfers its leadership.
//! Also checks that a healthy cluster keeps its leader. The measurements use the Rust client and
//! three node processes with the default timeouts.
//!
//! *Invariant*: a gap is measured at the client, and ends when a write is acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use parking_lot::Mutex;
use quire_client::params;
use quire_client::{Client, DriverError, Options};
use tokio::task::{JoinSet, block_in_place};

use crate::{Cluster, PATIENCE, wait_for};

/// Number of lines that are printed from the end of each node's log after a failed write.
const LINES_TOLD: usize = 60;

/// Time to keep measuring after a transfer or a stop, because the gap may begin a little later.
const AFTERWARDS: Duration = Duration::from_millis(700);

/// Durations without an acknowledged write, shortest first.
#[derive(Clone, Debug, Default)]
pub struct Gaps(Vec<Duration>);

impl Gaps {
    fn push(&mut self, gap: Duration) {
        self.0.push(gap);
        self.0.sort();
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the smallest gap that `percent` percent of the gaps do not exceed.
    pub fn percentile(&self, percent: usize) -> Duration {
        let at = (self.0.len() * percent).div_ceil(100).max(1) - 1;
        self.0.get(at).copied().unwrap_or_default()
    }

    pub fn summary(&self) -> String {
        let ms = |percent| self.percentile(percent).as_millis();
        format!("{} times: p50 {} ms, p99 {} ms, max {} ms", self.len(), ms(50), ms(99), ms(100))
    }
}

/// Writers that run until [`Load::finish`], each with one statement at a time.
struct Load {
    stop: Arc<AtomicBool>,
    told: Arc<WriterAnswers>,
    writers: JoinSet<()>,
}

/// Answers that the writers got.
#[derive(Default)]
struct WriterAnswers {
    /// Start time and acknowledgement time of each acknowledged write.
    acks: Mutex<Vec<(Instant, Instant)>>,
    failures: Mutex<Vec<DriverError>>,
}

impl Load {
    async fn start(cluster: &Cluster, writers: usize) -> Result<Load> {
        let options = Options { connections_max: writers.max(16), ..Options::default() };
        let client = Client::new(cluster.addresses(), options)?;
        let create = "CREATE TABLE IF NOT EXISTS w(id INTEGER PRIMARY KEY, at INTEGER)";
        client.database("load").execute(create, vec![]).await?;
        let mut load = Load { stop: Arc::default(), told: Arc::default(), writers: JoinSet::new() };
        for writer in 0..writers {
            let (client, stop) = (client.clone(), load.stop.clone());
            load.writers.spawn(write(client, writer, stop, load.told.clone()));
        }
        Ok(load)
    }

    /// Waits for a write that began after `since`, and returns the time of its acknowledgement.
    async fn acknowledged_since(&self, since: Instant) -> Result<Instant> {
        wait_for("a write to be acknowledged", async || {
            let acks = self.told.acks.lock();
            let after = acks.iter().rev().take_while(|(_, acked)| *acked > since);
            Ok(after.filter(|(begun, _)| *begun >= since).map(|(_, acked)| *acked).min())
        })
        .await
    }

    /// Drops the recorded acknowledgements, and returns their number.
    fn forget(&self) -> u64 {
        std::mem::take(&mut *self.told.acks.lock()).len() as u64
    }

    /// Waits for [`AFTERWARDS`], then returns the longest gap between acknowledgements since
    /// `from`.
    async fn longest_gap(&self, from: Instant) -> Result<Duration> {
        tokio::time::sleep(AFTERWARDS).await;
        self.acknowledged_since(Instant::now()).await?;
        let mut acked: Vec<Instant> = self.told.acks.lock().iter().map(|(_, at)| *at).collect();
        acked.push(from);
        acked.sort();
        let gap = acked.windows(2).map(|pair| pair[1] - pair[0]).max();
        gap.context("no write was acknowledged")
    }

    async fn finish(mut self) -> Vec<DriverError> {
        self.stop.store(true, Ordering::Release);
        while self.writers.join_next().await.is_some() {}
        std::mem::take(&mut *self.told.failures.lock())
    }
}

async fn write(client: Client, writer: usize, stop: Arc<AtomicBool>, told: Arc<WriterAnswers>) {
    let database = client.database("load");
    for at in 0_i64.. {
        if stop.load(Ordering::Acquire) {
            return;
        }
        let id = ((writer as i64) << 40) + at;
        let begun = Instant::now();
        match database.execute("INSERT INTO w VALUES(?, ?)", params![id, at]).await {
            Ok(_) => told.acks.lock().push((begun, Instant::now())),
            Err(error) => told.failures.lock().push(error),
        }
    }
}

/// Prints the end of each node's log if a write failed.
fn explain(cluster: &Cluster, failures: &[DriverError]) {
    for id in cluster.all().filter(|_| !failures.is_empty()) {
        let log = cluster.log(id);
        let lines: Vec<&str> = log.lines().collect();
        let from = lines.len().saturating_sub(LINES_TOLD);
        eprintln!("node {id}, the end of its log:\n{}", lines[from..].join("\n"));
    }
}

/// Kills the leader `kills` times. Each gap ends with the first acknowledgement of a later write.
pub async fn leader_kills(kills: usize) -> Result<Gaps> {
    let mut cluster = Cluster::start(3).await?;
    let load = Load::start(&cluster, 8).await?;
    let mut gaps = Gaps::default();
    for _ in 0..kills {
        load.acknowledged_since(Instant::now()).await?;
        let leader = cluster.wait_for_leader().await?;
        load.forget();
        let killed = Instant::now();
        block_in_place(|| cluster.kill(leader))?;
        // The leader may still acknowledge writes until its process has ended. So only a write that
        // begins after `kill` has returned ends the gap.
        gaps.push(load.acknowledged_since(Instant::now()).await? - killed);
        cluster.restart(leader)?;
    }
    for failure in load.finish().await {
        match failure {
            DriverError::OutcomeUnknown { .. } => {}
            other => bail!("a write failed for another reason than that its leader went: {other}"),
        }
    }
    Ok(gaps)
}

/// Transfers leadership `times` times. Returns the gap around each transfer, and the failed writes.
pub async fn transfers(times: usize) -> Result<(Gaps, Vec<DriverError>)> {
    let cluster = Cluster::start(3).await?;
    let load = Load::start(&cluster, 8).await?;
    let operator = cluster.client()?;
    let mut gaps = Gaps::default();
    for _ in 0..times {
        let leader = cluster.wait_for_leader().await?;
        load.acknowledged_since(Instant::now()).await?;
        load.forget();
        let from = Instant::now();
        let to = cluster.running().into_iter().find(|id| *id != leader).context("a follower")?;
        operator.transfer(Some(to as u64)).await?;
        gaps.push(load.longest_gap(from).await?);
    }
    let failures = load.finish().await;
    explain(&cluster, &failures);
    Ok((gaps, failures))
}

/// Stops the leader `times` times. Returns the gap around each stop, and the failed writes.
pub async fn stops(times: usize) -> Result<(Gaps, Vec<DriverError>)> {
    let mut cluster = Cluster::start(3).await?;
    let load = Load::start(&cluster, 64).await?;
    let mut gaps = Gaps::default();
    for _ in 0..times {
        let leader = cluster.wait_for_leader().await?;
        load.acknowledged_since(Instant::now()).await?;
        load.forget();
        let from = Instant::now();
        let code = block_in_place(|| cluster.stop(leader))?;
        ensure!(code == Some(0), "node {leader} stopped with exit code {code:?}");
        gaps.push(load.longest_gap(from).await?);
        cluster.restart(leader)?;
        cluster.wait_for_leader().await?;
    }
    let failures = load.finish().await;
    explain(&cluster, &failures);
    Ok((gaps, failures))
}

/// Result of a run without faults.
#[derive(Clone, Debug, Default)]
pub struct FaultFreeResult {
    pub writes: u64,
    pub failures: Vec<DriverError>,
    /// All Raft terms that the nodes reported. A second term means a needless election.
    pub terms: Vec<u64>,
}

/// Runs full load with the default timeouts and without faults.
pub async fn quiet(lasting: Duration) -> Result<FaultFreeResult> {
    let cluster = Cluster::start(3).await?;
    cluster.wait_for_leader().await?;
    let load = Load::start(&cluster, 64).await?;
    let mut quiet = FaultFreeResult::default();
    let start = Instant::now();
    loop {
        for id in cluster.running() {
            let client = cluster.client()?.at(cluster.address(id))?;
            let asked = tokio::time::timeout(PATIENCE, client.status());
            let status = asked.await.context("no status")??;
            if !quiet.terms.contains(&status.term) {
                quiet.terms.push(status.term);
            }
        }
        quiet.writes += load.forget();
        if start.elapsed() >= lasting {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1).min(lasting)).await;
    }
    quiet.failures = load.finish().await;
    explain(&cluster, &quiet.failures);
    Ok(quiet)
}
