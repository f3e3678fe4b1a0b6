//! Hostile clients try to exhaust a cluster's resources. All kinds run at once, while ordinary
//! clients write and read. Some hostile clients have the same IP address as the ordinary clients.
//!
//! | client | action |
//! |---|---|
//! | slow readers | request a large result and never read it |
//! | long steps | run a statement that spends two seconds in one uninterruptible SQLite step |
//! | unfinished frames | send most of a large frame, and then nothing |
//! | the collector | opens database after database |
//! | the holder | keeps a write transaction open, and sends a statement now and then |
//!
//! The holder has its own database, because it keeps the write slot. Other writers of that database
//! would be blocked for as long as `timeouts.transaction` allows.
//!
//! *Invariant*: latencies are reported, but never fail the test. So a slow machine can pass it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::{join_all, try_join_all};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use quire_client::params;
use quire_client::{self, Client, Database};
use tokio::task::JoinSet;

use crate::raw::{Raw, open};
use crate::{Cluster, Options, PATIENCE, quire_on, wait_for};

/// Loopback addresses from which hostile clients connect. Ordinary clients use the first one.
const SOURCES: [Ipv4Addr; 4] = [
    Ipv4Addr::new(127, 0, 0, 1),
    Ipv4Addr::new(127, 0, 0, 2),
    Ipv4Addr::new(127, 0, 0, 3),
    Ipv4Addr::new(127, 0, 0, 4),
];

const ORDINARY: usize = 4;

/// Value of `limits.memory`, as text and in bytes.
const MEMORY: (&str, u64) = ("512MiB", 512 << 20);
/// Resident bytes that a node may use beyond `limits.memory`.
const MEMORY_BEYOND_BYTES: u64 = 200 << 20;

/// Allowed growth of a node's resident memory over the whole test. After the hostile clients end,
/// the node has a minute to get back within this limit.
const LEFT_BYTES_MAX: u64 = 100 << 20;

/// Allowed growth of a node's numbers of threads and of file descriptors over the whole test.
const THREADS_SLACK: usize = 4;
const FILES_SLACK: usize = 24;

#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub slow_readers: usize,
    /// Number of clients that run long steps. Also the number of busy processes for `compare`.
    pub long_steps: usize,
    /// Connections that each send most of a frame of 64 MiB.
    pub unfinished_frames: usize,
    /// Duration of the hostile load, and of the comparison run (see `compare`).
    pub lasting: Duration,
    /// True to begin with a comparison run. It measures the latencies of the ordinary clients
    /// without hostile clients, while other processes keep the processor busy.
    pub compare: bool,
}

#[derive(Clone, Copy, Debug)]
struct Footprint {
    threads: usize,
    files: usize,
    resident_bytes: u64,
}

fn footprint(cluster: &Cluster, id: usize) -> Result<Footprint> {
    let pid = cluster.pid(id).context("a node that runs")?;
    let count = |what: &str| -> Result<usize> {
        Ok(std::fs::read_dir(format!("/proc/{pid}/{what}"))?.count())
    };
    let resident_bytes = cluster.memory_bytes(id, "RssAnon")?;
    Ok(Footprint { threads: count("task")?, files: count("fd")?, resident_bytes })
}

/// State that the hostile clients share.
struct Mob {
    leader: String,
    stop: AtomicBool,
    /// Number of hostile requests that got an error.
    refused: AtomicU64,
    created: AtomicU64,
    long_steps: AtomicU64,
}

impl Mob {
    fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::Acquire)
    }

    async fn connect(&self, number: usize) -> Result<Raw> {
        let source = SOURCES[number % SOURCES.len()];
        Raw::connect_from(source, &self.leader).await
    }

    /// Connects and opens a database. Retries if the node is at `limits.connections`, because the
    /// clients of this test together come close to that limit.
    async fn open(&self, number: usize, database: &str) -> Result<Raw> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let mut raw = self.connect(number).await?;
            let Some((_, why)) = raw.ask(&open(database)).await?.failure() else { return Ok(raw) };
            ensure!(why.contains("limits.connections") && Instant::now() < deadline, "{why}");
        }
    }

    /// Requests about 20 MB and reads nothing. The node disconnects such a client after
    /// `WRITE_STALL_MAX`, so the client then connects again.
    async fn read_slowly(self: Arc<Mob>, number: usize) -> Result<()> {
        while self.goes_on() {
            let mut raw = self.open(number, "shop").await?;
            raw.send(&[crate::raw::query_sql("SELECT id, hex(filling) FROM big")]).await?;
            let began = Instant::now();
            while self.goes_on() && began.elapsed() < quire_base::limits::WRITE_STALL_MAX {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }

    async fn step_long(self: Arc<Mob>, number: usize, sql: String) -> Result<()> {
        let mut raw = self.open(number, "shop").await?;
        while self.goes_on() {
            match raw.query(&sql).await?.failure() {
                Some(_) => self.refused.fetch_add(1, Ordering::Relaxed),
                None => self.long_steps.fetch_add(1, Ordering::Relaxed),
            };
        }
        Ok(())
    }

    /// Sends 63 MiB of a 64 MiB frame. The node may refuse it or close the connection.
    async fn leave_frame(self: Arc<Mob>, number: usize) -> Result<()> {
        while self.goes_on() {
            let mut raw = self.open(number, "shop").await?;
            let words = u32::try_from((64 << 20) / 8 - 1)?;
            let mut head = words.to_le_bytes().to_vec();
            // The rest of the frame's header: request type 8 (`ExecSql`), message schema 0, and two
            // unused bytes.
            head.extend([8, 0, 0, 0]);
            let piece = vec![b' '; 1 << 20];
            let mut open = raw.send_bytes(&head).await.is_ok();
            for _ in 0..63 {
                open = open && self.goes_on() && raw.send_bytes(&piece).await.is_ok();
            }
            while open && self.goes_on() {
                open = tokio::time::timeout(Duration::from_millis(100), raw.frame()).await.is_err();
            }
            self.refused.fetch_add(u64::from(!open), Ordering::Relaxed);
        }
        Ok(())
    }

    async fn collect(self: Arc<Mob>, number: usize) -> Result<()> {
        for name in 0.. {
            if !self.goes_on() {
                break;
            }
            let mut raw = self.connect(number).await?;
            match raw.ask(&open(&format!("collected{name}"))).await?.failure() {
                Some(_) => self.refused.fetch_add(1, Ordering::Relaxed),
                None => self.created.fetch_add(1, Ordering::Relaxed),
            };
        }
        Ok(())
    }

    /// Keeps a write transaction open for as long as the node allows.
    async fn hold(self: Arc<Mob>, number: usize) -> Result<()> {
        let mut raw = self.open(number, "held").await?;
        while self.goes_on() {
            raw.exec("BEGIN IMMEDIATE").await?;
            while self.goes_on() && raw.query("SELECT 1").await?.failure().is_none() {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            raw.exec("ROLLBACK").await?;
        }
        Ok(())
    }
}

/// Returns a statement that is one SQLite step of about two seconds on this machine.
///
/// # Errors
///
/// The node does not answer.
pub async fn long_step(leader: &str) -> Result<String> {
    let mut raw = Raw::open(leader, "shop").await?;
    let mut needle = 4_000_u64;
    loop {
        let sql =
            format!("SELECT instr(zeroblob(1000000), CAST(zeroblob({needle}) || x'01' AS BLOB))");
        let began = Instant::now();
        ensure!(raw.integer(&sql).await? == 0);
        let took = began.elapsed();
        if took > Duration::from_millis(500) {
            let wanted = needle as f64 * 2.0 / took.as_secs_f64();
            return Ok(sql.replace(&needle.to_string(), &(wanted as u64).to_string()));
        }
        needle *= 4;
    }
}

/// Ordinary clients, which write and read in a loop.
struct OrdinaryClients {
    database: Database,
    next: AtomicI64,
    acknowledged: AtomicI64,
    failed: Mutex<Vec<String>>,
    write_us: Mutex<Histogram<u64>>,
    read_us: Mutex<Histogram<u64>>,
}

impl OrdinaryClients {
    async fn work(self: Arc<OrdinaryClients>, lasting: Duration) -> Result<()> {
        let end = Instant::now() + lasting;
        while Instant::now() < end {
            let id = self.next.fetch_add(1, Ordering::Relaxed);
            let began = Instant::now();
            let written =
                self.database.execute("INSERT INTO sold(id) VALUES(?)", params![id]).await;
            match written {
                Ok(_) => {
                    self.acknowledged.fetch_add(1, Ordering::Relaxed);
                    let took = u64::try_from(began.elapsed().as_micros())?;
                    self.write_us.lock().saturating_record(took.max(1));
                }
                Err(error) => self.failed.lock().push(error.to_string()),
            }
            let began = Instant::now();
            let read = self.database.query("SELECT max(id) FROM sold", vec![]).await;
            self.read_us.lock().saturating_record(u64::try_from(began.elapsed().as_micros())?);
            if let Err(error) = read {
                self.failed.lock().push(error.to_string());
            }
        }
        Ok(())
    }

    /// Runs all ordinary clients. Returns the p99 latencies of their writes and of their reads, in
    /// microseconds.
    async fn measure(self: &Arc<OrdinaryClients>, lasting: Duration) -> Result<[u64; 2]> {
        let times = [&self.write_us, &self.read_us];
        times.iter().for_each(|times| times.lock().reset());
        let all = (0..ORDINARY).map(|_| tokio::spawn(self.clone().work(lasting)));
        for done in join_all(all).await {
            done??;
        }
        Ok(times.map(|times| times.lock().value_at_quantile(0.99)))
    }
}

struct Spinners(Vec<Child>);

impl Spinners {
    fn start(count: usize) -> Result<Spinners> {
        let spin =
            || Command::new("sh").args(["-c", "while :; do :; done"]).stdin(Stdio::null()).spawn();
        Ok(Spinners((0..count).map(|_| spin()).collect::<Result<_, _>>()?))
    }
}

impl Drop for Spinners {
    fn drop(&mut self) {
        for child in &mut self.0 {
            // The process may have been killed already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

pub type Counts = BTreeMap<&'static str, u64>;

/// Runs hostile and ordinary clients against three nodes.
///
/// # Errors
///
/// A check fails: for example, the leader changed, an ordinary client got an error, or a node used
/// too much memory.
pub async fn run(plan: Plan) -> Result<Counts> {
    let cluster = Cluster::start_with(Options::new(3).set("limits.memory", MEMORY.0)).await?;
    let client = Client::new(
        cluster.addresses(),
        quire_client::Options {
            connections_max: ORDINARY,
            // Longer than `timeouts.transaction`, the longest time that a transaction blocks
            // others.
            call_timeout: PATIENCE,
            ..quire_client::Options::default()
        },
    )?;
    let database = client.database("shop");
    database.execute_batch(SCHEMA).await?;
    let leader = cluster.wait_for_leader().await?;
    let term = client.at(cluster.address(leader))?.status().await?.term;
    let ordinary = Arc::new(OrdinaryClients {
        database,
        next: AtomicI64::new(1),
        acknowledged: AtomicI64::new(0),
        failed: Mutex::default(),
        write_us: Mutex::new(Histogram::new_with_bounds(1, 120_000_000, 3)?),
        read_us: Mutex::new(Histogram::new_with_bounds(1, 120_000_000, 3)?),
    });
    let mut counts = Counts::new();
    ordinary.measure(Duration::from_secs(1)).await?;
    if plan.compare {
        let _spinners = Spinners::start(plan.long_steps)?;
        let [writes, reads] = ordinary.measure(plan.lasting).await?;
        counts.insert("p99 of writes beside spinning processes, us", writes);
        counts.insert("p99 of reads beside spinning processes, us", reads);
    }
    let sql = long_step(cluster.address(leader)).await?;
    let before = [1, 2, 3].map(|id| (id, footprint(&cluster, id)));

    let mob = Arc::new(Mob {
        leader: cluster.address(leader).to_owned(),
        stop: AtomicBool::new(false),
        refused: AtomicU64::new(0),
        created: AtomicU64::new(0),
        long_steps: AtomicU64::new(0),
    });
    let mut all = JoinSet::new();
    for number in 0..plan.slow_readers {
        all.spawn(mob.clone().read_slowly(number));
    }
    for number in 0..plan.long_steps {
        all.spawn(mob.clone().step_long(number, sql.clone()));
    }
    for number in 0..plan.unfinished_frames {
        all.spawn(mob.clone().leave_frame(number));
    }
    all.spawn(mob.clone().collect(0));
    all.spawn(mob.clone().hold(1));

    let watched = watch(&cluster, leader, plan.lasting);
    let ([writes, reads], (most, longest)) =
        tokio::try_join!(ordinary.measure(plan.lasting), watched)?;
    counts.insert("slowest `health` or `cluster list`, us", u64::try_from(longest.as_micros())?);
    counts.insert("p99 of writes beside hostile clients, us", writes);
    counts.insert("p99 of reads beside hostile clients, us", reads);
    counts.insert("resident bytes at most", most);
    counts.insert("sessions at the end", client.sessions().await?.total);
    mob.stop.store(true, Ordering::Release);
    while let Some(done) = all.join_next().await {
        done?.with_context(|| {
            let log = cluster.log(leader);
            let closed = log.lines().filter(|line| line.contains("connection was closed"));
            format!("a hostile client; the node says: {:?}", closed.collect::<Vec<_>>())
        })?;
    }

    let status = client.at(cluster.address(leader))?.status().await?;
    ensure!(
        (status.leader, status.term) == (leader as u64, term),
        "node {leader} led in term {term}, and then node {} in term {}",
        status.leader,
        status.term
    );
    let long_steps = mob.long_steps.load(Ordering::Relaxed);
    ensure!(long_steps > 0 || plan.long_steps == 0, "no long step ran to its end");
    counts.insert("long steps", long_steps);
    let failed = std::mem::take(&mut *ordinary.failed.lock());
    ensure!(failed.is_empty(), "{} calls of ordinary clients failed: {}", failed.len(), failed[0]);
    let rows: Vec<i64> = ordinary.database.query_as("SELECT count(*) FROM sold", vec![]).await?;
    let acknowledged = ordinary.acknowledged.load(Ordering::Relaxed);
    ensure!(rows == [acknowledged], "{acknowledged} rows were acknowledged, {rows:?} are there");
    ensure!(most < MEMORY.1 + MEMORY_BEYOND_BYTES, "a node had {most} bytes in memory");
    try_join_all(before.map(async |(id, before)| released(&cluster, id, before?).await)).await?;
    // A node logs "this is a bug" if, for example, its consensus thread blocks or a closed
    // connection leaves memory reserved.
    for id in 1..=3 {
        let log = cluster.log(id);
        let line = log.lines().find(|line| line.contains("this is a bug"));
        ensure!(line.is_none(), "node {id}: {line:?}");
    }
    counts.insert("acknowledged", acknowledged.unsigned_abs());
    counts.insert("hostile requests refused", mob.refused.load(Ordering::Relaxed));
    counts.insert("databases created", mob.created.load(Ordering::Relaxed));
    Ok(counts)
}

const SCHEMA: &str = "
    CREATE TABLE sold(id INTEGER PRIMARY KEY);
    CREATE TABLE big(id INTEGER PRIMARY KEY, filling BLOB);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000)
    INSERT INTO big SELECT i, randomblob(500) FROM n;";

/// Runs `quire health` and `quire cluster list` in a loop. Returns the highest resident memory of
/// any node, and the longest time that one of these commands took.
async fn watch(cluster: &Cluster, leader: usize, lasting: Duration) -> Result<(u64, Duration)> {
    let end = Instant::now() + lasting;
    let (mut most, mut longest) = (0, Duration::ZERO);
    while Instant::now() < end {
        for command in ["health", "cluster list --timeout 60s"] {
            let address = cluster.address(leader).to_owned();
            let run = move || {
                let began = Instant::now();
                let output = quire_on(&address, &command.split(' ').collect::<Vec<_>>())?;
                ensure!(output.status.success(), "quire {command}: {output:?}");
                Ok(began.elapsed())
            };
            longest = longest.max(tokio::task::spawn_blocking(run).await??);
        }
        for id in cluster.running() {
            most = most.max(cluster.memory_bytes(id, "VmHWM")?);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok((most, longest))
}

/// Waits until node `id` has freed what the hostile clients used.
async fn released(cluster: &Cluster, id: usize, before: Footprint) -> Result<()> {
    let (mut now, client) = (before, cluster.client()?);
    let given_back = wait_for("a node to give back what it used", async || {
        now = footprint(cluster, id)?;
        let sessions = client.sessions().await?.sessions;
        let with_database =
            sessions.iter().filter(|session| !session.database.as_bytes().is_empty());
        let back = with_database.count() <= ORDINARY
            && now.threads <= before.threads + THREADS_SLACK
            && now.files <= before.files + FILES_SLACK
            && now.resident_bytes <= before.resident_bytes + LEFT_BYTES_MAX;
        Ok(back.then_some(()))
    });
    let given_back = given_back.await;
    println!("node {id} before: {before:?}, now: {now:?}");
    given_back
}
