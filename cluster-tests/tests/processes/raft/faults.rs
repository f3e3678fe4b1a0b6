//! Nodes are killed and paused while clients write. Acknowledged rows must be kept, and no row may
//! appear that no client wrote. Reads must not be stale, and writes must succeed again soon.
//! `QUIRE_TEST_SOAK=1` runs more rounds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::{Raw, RawResponse, exec_sql, query_sql};
use cluster_tests::{Cluster, wait_for};
use quire_client::params;
use quire_client::wire::Response;
use quire_client::{Begin, Client, DriverError, Value};
use tokio::task::JoinSet;

const WRITERS: usize = 64;

/// Longest time from a fault to the next acknowledged write, even on a busy machine. The target is
/// three seconds, and the tests print the measured time.
const RECOVERY_MAX: Duration = Duration::from_secs(10);

/// Time for which a test pauses the leader. It is longer than any election.
const PAUSE: Duration = Duration::from_secs(5);

fn rounds(short: usize) -> usize {
    if cluster_tests::tier::is_soak() { 10.max(short) } else { short }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Told {
    Acknowledged,
    Unknown,
    Refused,
}

/// 64 clients that insert their own rows, and a ledger of the results.
struct Load {
    stop: Arc<AtomicBool>,
    began: Instant,
    /// Times at which the newest acknowledged write began and was acknowledged, since `began`.
    newest: Arc<std::sync::Mutex<(Duration, Duration)>>,
    writers: JoinSet<Result<Vec<(i64, Told)>>>,
}

impl Load {
    async fn start(client: &Client) -> Result<Load> {
        let database = client.database("ledger");
        database
            .execute("CREATE TABLE t(id INTEGER PRIMARY KEY, writer INTEGER, note TEXT)", vec![])
            .await?;
        let mut load = Load {
            stop: Arc::default(),
            began: Instant::now(),
            newest: Arc::default(),
            writers: JoinSet::new(),
        };
        for writer in 0..WRITERS {
            let (client, stop) = (client.clone(), load.stop.clone());
            let (began, newest) = (load.began, load.newest.clone());
            load.writers.spawn(write(client, i64::try_from(writer)?, stop, began, newest));
        }
        Ok(load)
    }

    /// Waits until a write that began after `since` is acknowledged. Returns the time from `since`
    /// to the acknowledgement of the newest such write.
    async fn acknowledged_again(&self, since: Instant) -> Result<Duration> {
        let since = since.duration_since(self.began);
        wait_for("a write to be acknowledged", async || {
            let (begun, acknowledged) = *self.newest.lock().expect("not poisoned");
            Ok((begun >= since).then(|| acknowledged - since))
        })
        .await
    }

    async fn finish(mut self) -> Result<BTreeMap<i64, Told>> {
        self.stop.store(true, Ordering::Release);
        let mut ledger = BTreeMap::new();
        while let Some(writer) = self.writers.join_next().await {
            ledger.extend(writer??);
        }
        Ok(ledger)
    }
}

/// Inserts one writer's rows one after the other, and returns their results.
async fn write(
    client: Client,
    writer: i64,
    stop: Arc<AtomicBool>,
    began: Instant,
    newest: Arc<std::sync::Mutex<(Duration, Duration)>>,
) -> Result<Vec<(i64, Told)>> {
    let database = client.database("ledger");
    let mut told = Vec::new();
    for row in 0.. {
        if stop.load(Ordering::Acquire) {
            break;
        }
        let id = writer * 1_000_000 + row;
        let begun = began.elapsed();
        let params = params![id, writer, format!("row {row} of {writer}")];
        let what = match database.execute("INSERT INTO t VALUES(?, ?, ?)", params).await {
            Ok(_) => {
                let mut newest = newest.lock().expect("not poisoned");
                if newest.0 <= begun {
                    *newest = (begun, began.elapsed());
                }
                Told::Acknowledged
            }
            Err(DriverError::OutcomeUnknown { .. }) => Told::Unknown,
            Err(error @ (DriverError::NoLeader { .. } | DriverError::TimedOut(_))) => {
                eprintln!("writer {writer}: {error}");
                Told::Refused
            }
            Err(error) => return Err(error).with_context(|| format!("writer {writer}, row {row}")),
        };
        told.push((id, what));
    }
    Ok(told)
}

/// Compares the ledger with the rows on the leader, and checks that all members have equal copies.
async fn check(cluster: &Cluster, ledger: &BTreeMap<i64, Told>) -> Result<()> {
    let client = cluster.client()?;
    let rows = client.database("ledger").query("SELECT id, writer FROM t", vec![]).await?.rows;
    let mut found = BTreeMap::new();
    for row in &rows {
        let [Value::Integer(id), Value::Integer(writer)] = row[..] else {
            anyhow::bail!("a row that no client wrote: {row:?}")
        };
        ensure!(writer == id / 1_000_000, "row {id} is not as it was written");
        found.insert(id, ());
    }
    let count = |told: Told| ledger.values().filter(|what| **what == told).count();
    let (acknowledged, unknown) = (count(Told::Acknowledged), count(Told::Unknown));
    eprintln!("{} rows: {acknowledged} acknowledged, {unknown} of unknown outcome", found.len());
    for (id, told) in ledger {
        match told {
            Told::Acknowledged => ensure!(found.contains_key(id), "acknowledged row {id} is lost"),
            Told::Refused => ensure!(!found.contains_key(id), "refused row {id} is there"),
            Told::Unknown => {}
        }
    }
    for id in found.keys() {
        ensure!(ledger.contains_key(id), "row {id} was never attempted");
    }
    ensure!(acknowledged > 0, "nothing was written");
    let digest = cluster.quire(&["digest", "ledger", "--deep"])?;
    ensure!(digest.status.success(), "{digest:?}");
    Ok(())
}

fn report(what: &str, mut gaps: Vec<Duration>) {
    gaps.sort();
    let median = gaps[gaps.len() / 2];
    let max = gaps[gaps.len() - 1];
    eprintln!("{what}: writes back after p50 {median:.2?}, max {max:.2?} of {gaps:.2?}");
    assert!(max < RECOVERY_MAX, "{what}: writes were back only after {max:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn no_acknowledged_row_is_lost_when_the_leader_is_killed_ten_times() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let load = Load::start(&cluster.client()?).await?;
    let mut gaps = Vec::new();
    for _ in 0..10 {
        load.acknowledged_again(Instant::now()).await?;
        let leader = cluster.wait_for_leader().await?;
        let killed = Instant::now();
        cluster.kill(leader)?;
        gaps.push(load.acknowledged_again(killed).await?);
        cluster.restart(leader)?;
    }
    cluster.wait_for_leader().await?;
    check(&cluster, &load.finish().await?).await?;
    report("leader killed", gaps);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_acknowledged_row_is_lost_when_the_killed_leader_comes_back_at_once() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let load = Load::start(&cluster.client()?).await?;
    let mut gaps = Vec::new();
    for _ in 0..rounds(5) {
        load.acknowledged_again(Instant::now()).await?;
        let leader = cluster.wait_for_leader().await?;
        let killed = Instant::now();
        cluster.kill(leader)?;
        cluster.restart(leader)?;
        gaps.push(load.acknowledged_again(killed).await?);
    }
    cluster.wait_for_leader().await?;
    check(&cluster, &load.finish().await?).await?;
    report("leader killed and restarted at once", gaps);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_acknowledged_row_is_lost_when_all_three_nodes_are_killed_at_once() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let load = Load::start(&cluster.client()?).await?;
    let mut gaps = Vec::new();
    for _ in 0..rounds(3) {
        load.acknowledged_again(Instant::now()).await?;
        cluster.kill_all()?;
        let killed = Instant::now();
        for id in 1..=3 {
            cluster.restart(id)?;
        }
        gaps.push(load.acknowledged_again(killed).await?);
    }
    cluster.wait_for_leader().await?;
    check(&cluster, &load.finish().await?).await?;
    report("all killed and restarted", gaps);
    Ok(())
}

/// The last acknowledged value of each register. A register is a row of the table `r`, with a
/// number that a single writer increases.
#[derive(Default)]
struct Registers {
    acknowledged: [AtomicI64; REGISTERS],
    reads: AtomicUsize,
    stop: AtomicBool,
}

const REGISTERS: usize = 8;

impl Registers {
    async fn create(client: &Client) -> Result<Arc<Registers>> {
        let database = client.database("registers");
        database.execute("CREATE TABLE r(k INTEGER PRIMARY KEY, v INTEGER)", vec![]).await?;
        database.execute("CREATE TABLE stray(id TEXT PRIMARY KEY)", vec![]).await?;
        for key in 0..REGISTERS {
            database.execute("INSERT INTO r VALUES(?, 0)", params![i64::try_from(key)?]).await?;
        }
        Ok(Arc::default())
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    fn floor(&self, key: usize) -> i64 {
        self.acknowledged[key].load(Ordering::Acquire)
    }

    /// Checks a read of `key` that began when the acknowledged value was `floor`.
    fn saw(&self, who: &str, key: usize, floor: i64, value: i64) -> Result<()> {
        ensure!(value >= floor, "{who}: register {key} was read as {value}, after {floor}");
        self.reads.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// Sets a register to 1, 2, 3, ... After an error, writes the same value again.
async fn grow(client: Client, registers: Arc<Registers>, key: usize) -> Result<()> {
    // The short timeout makes this writer give up on a paused leader and write through the new one.
    // So the paused leader's values become stale, as the test needs.
    let database = client.database("registers").timeout(Duration::from_secs(2));
    let mut value = 1;
    while !registers.stopped() {
        let params = params![value, i64::try_from(key)?];
        match database.execute("UPDATE r SET v = ? WHERE k = ?", params).await {
            Ok(_) => {
                registers.acknowledged[key].store(value, Ordering::Release);
                value += 1;
            }
            Err(error) => eprintln!("register {key}: {error}"),
        }
    }
    Ok(())
}

/// Reads one register through the client again and again, until the test stops.
async fn watch(client: Client, registers: Arc<Registers>, key: usize) -> Result<()> {
    let database = client.database("registers").timeout(Duration::from_secs(2));
    while !registers.stopped() {
        let floor = registers.floor(key);
        let params = params![i64::try_from(key)?];
        match database.query("SELECT v FROM r WHERE k = ?", params).await {
            Ok(rows) => match rows.rows[0][0] {
                Value::Integer(value) => registers.saw("driver", key, floor, value)?,
                ref other => anyhow::bail!("{other:?}"),
            },
            Err(error) => eprintln!("reader of {key}: {error}"),
        }
    }
    Ok(())
}

/// Connections that were opened to the leader before the test paused it.
struct Held {
    /// For each reader: its connection, its register, and the value that was acknowledged when it
    /// sent its last read.
    readers: Vec<(Raw, usize, i64)>,
    writers: Vec<Raw>,
    transactions: Vec<Raw>,
}

fn read_of(key: usize) -> quire_client::wire::Request {
    query_sql(&format!("SELECT v FROM r WHERE k = {key}"))
}

impl Held {
    async fn open(address: &str) -> Result<Held> {
        let mut held = Held { readers: vec![], writers: vec![], transactions: vec![] };
        for key in 0..REGISTERS {
            let mut raw = Raw::open(address, "registers").await?;
            raw.integer(&format!("SELECT v FROM r WHERE k = {key}")).await?;
            held.readers.push((raw, key, 0));
            held.writers.push(Raw::open(address, "registers").await?);
        }
        let mut reading = Raw::open(address, "registers").await?;
        reading.run("BEGIN").await?;
        reading.integer("SELECT v FROM r WHERE k = 0").await?;
        held.transactions.push(reading);
        Ok(held)
    }

    /// Sends requests to the paused leader. They wait in its sockets until it resumes.
    async fn speak(&mut self, registers: &Registers) -> Result<()> {
        for (raw, key, floor) in &mut self.readers {
            *floor = registers.floor(*key);
            raw.send(&[read_of(*key)]).await?;
        }
        for (at, raw) in self.writers.iter_mut().enumerate() {
            raw.send(&[exec_sql(&format!("INSERT INTO stray VALUES('paused {at}')"))]).await?;
        }
        self.transactions[0].send(&[exec_sql("INSERT INTO stray VALUES('transaction')")]).await
    }

    /// Reads the resumed leader's answers and sends it more requests. Returns the ids of the rows
    /// in `stray` that this leader has acknowledged.
    async fn hear(mut self, registers: &Registers) -> Result<Vec<String>> {
        let mut acknowledged = Vec::new();
        for (raw, key, floor) in &mut self.readers {
            for _ in 0..50 {
                if let Some(value) = raw.answer().await?.integer() {
                    registers.saw("old leader", *key, *floor, value)?;
                }
                *floor = registers.floor(*key);
                raw.send(&[read_of(*key)]).await?;
            }
        }
        for (at, raw) in self.writers.iter_mut().enumerate() {
            if matches!(raw.answer().await?, RawResponse::Message(Response::Result { .. })) {
                acknowledged.push(format!("paused {at}"));
            }
            let sql = format!("INSERT INTO stray VALUES('resumed {at}')");
            if matches!(raw.exec(&sql).await?, RawResponse::Message(Response::Result { .. })) {
                acknowledged.push(format!("resumed {at}"));
            }
        }
        let transaction = &mut self.transactions[0];
        let inserted =
            matches!(transaction.answer().await?, RawResponse::Message(Response::Result { .. }));
        let committed = transaction.exec("COMMIT").await?;
        if inserted && matches!(committed, RawResponse::Message(Response::Result { .. })) {
            acknowledged.push("transaction".to_owned());
        }
        Ok(acknowledged)
    }
}

/// A leader is paused until the others have elected a new one. When the old leader resumes, it
/// still believes that it leads. It must neither return stale values nor acknowledge a write that
/// is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_paused_leader_that_goes_on_acknowledges_nothing_that_is_lost_and_reads_nothing_stale()
-> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let registers = Registers::create(&client).await?;
    let mut tasks = JoinSet::new();
    for key in 0..REGISTERS {
        tasks.spawn(grow(client.clone(), registers.clone(), key));
        tasks.spawn(watch(client.clone(), registers.clone(), key));
    }
    let mut acknowledged = Vec::new();
    for round in 0..rounds(2) {
        client.database("registers").execute("DELETE FROM stray", vec![]).await?;
        let leader = cluster.wait_for_leader().await?;
        let mut held = Held::open(cluster.address(leader)).await?;
        cluster.pause(leader)?;
        let paused = Instant::now();
        let before = registers.floor(0);
        held.speak(&registers).await?;
        let grown = async || Ok((registers.floor(0) > before).then(|| paused.elapsed()));
        let back = wait_for("writes through another leader", grown).await?;
        eprintln!("round {round}: leader paused: writes back after {back:.2?}");
        tokio::time::sleep(PAUSE.saturating_sub(paused.elapsed())).await;
        cluster.resume(leader)?;
        acknowledged = held.hear(&registers).await?;
        let rows = client.database("registers").query("SELECT id FROM stray", vec![]).await?.rows;
        for name in &acknowledged {
            let there = rows.iter().any(|row| row[0] == Value::from(name.as_str()));
            ensure!(there, "{name}: acknowledged by the old leader, and lost");
        }
    }
    registers.stop.store(true, Ordering::Release);
    while let Some(task) = tasks.join_next().await {
        task??;
    }
    let digest = cluster.quire(&["digest", "registers", "--deep"])?;
    ensure!(digest.status.success(), "{digest:?}");
    let reads = registers.reads.load(Ordering::Relaxed);
    eprintln!("{reads} reads, none stale; the old leader acknowledged {acknowledged:?}");
    ensure!(reads > 100);
    Ok(())
}

/// When its leader is killed, an open transaction fails, and the client's next one works.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_leader_loses_its_open_transactions() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let database = cluster.client()?.database("bank");
    database.execute("CREATE TABLE t(id INTEGER PRIMARY KEY)", vec![]).await?;
    let mut open = database.begin_with(Begin::Immediate).await?;
    open.execute("INSERT INTO t VALUES(1)", vec![]).await?;
    let leader = cluster.wait_for_leader().await?;
    cluster.kill(leader)?;
    let error = open.execute("INSERT INTO t VALUES(2)", vec![]).await.unwrap_err();
    ensure!(matches!(error, DriverError::TransactionLost { .. }), "{error:?}");
    let error = open.commit().await.unwrap_err();
    ensure!(matches!(error, DriverError::Invalid(_)), "{error:?}");
    let mut next = database.begin_with(Begin::Immediate).await?;
    next.execute("INSERT INTO t VALUES(3)", vec![]).await?;
    next.commit().await?;
    let rows = database.query("SELECT id FROM t", vec![]).await?.rows;
    assert_eq!(rows, [[Value::Integer(3)]]);
    Ok(())
}
