//! The Rust client against real nodes: abandoned statements, reads that are spread over all
//! members, transactions during a change of leader, and errors that say why there is no leader.

mod commits;
mod conversions;
mod everyday;
mod loops;
mod orm;

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, PATIENCE, wait_for};
use quire_base::{Fate, Randomness as _, SplitMix};
use quire_client::params;
use quire_client::{
    Client, Database, DriverError, Options, ReadFrom, ReadLevel, Transaction, TransactionOptions,
    Value,
};

const ENDLESS: &str = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) \
                       SELECT count(*) FROM c";

/// An abandoned query ends at the server, and its connection serves the next caller.
#[tokio::test]
async fn a_query_that_is_given_up_ends_at_the_server() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let options = Options { connections_max: 1, cancel_timeout: PATIENCE, ..Options::default() };
    let client = Client::new(cluster.addresses(), options)?;
    let db = client.database("given_up");
    db.execute_batch("CREATE TABLE t(n)").await?;
    for late in [false, true] {
        let dials = client.metrics().dials;
        let moment = Duration::from_millis(300);
        let call_max = if late { moment } else { PATIENCE };
        let endless = db.clone().timeout(call_max);
        let call = tokio::time::timeout(PATIENCE, async {
            if late {
                let error = endless.query(ENDLESS, vec![]).await.unwrap_err();
                assert!(matches!(error, DriverError::TimedOut(_) | DriverError::NoLeader { .. }));
            } else {
                let call = tokio::time::timeout(moment, endless.query(ENDLESS, vec![]));
                assert!(call.await.is_err());
            }
        });
        call.await?;
        let rows = db.clone().timeout(PATIENCE).query("SELECT 1", vec![]).await?.rows;
        assert_eq!(rows, [[Value::Integer(1)]]);
        let probes = client.metrics().searches;
        assert!(client.metrics().dials <= dials + probes, "the connection was kept");
    }
    assert!(client.metrics().cancels >= 2);
    // The same must hold when the caller drops a stream of rows before its end.
    let sql = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT n FROM c";
    let mut stream = db.query_stream(sql, vec![]).await?;
    assert!(stream.next_batch().await?.is_some());
    drop(stream);
    db.timeout(PATIENCE).query("SELECT 1", vec![]).await?;
    Ok(())
}

/// Linearizable reads go to each member in turn, and must see every acknowledged write. Halfway
/// through the test, a follower is killed.
#[tokio::test]
async fn spread_reads_see_what_was_acknowledged() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let db = client.database("spread");
    db.execute_batch("CREATE TABLE r(v INTEGER); INSERT INTO r VALUES (0)").await?;
    wait_for("the driver to know the members", async || {
        Ok((client.metrics().refreshes > 0).then_some(()))
    })
    .await?;
    // The local reads below would fail on a member that has not applied the CREATE TABLE yet. A
    // linearizable read on each member waits for that.
    for address in cluster.addresses() {
        client.at(&address)?.database("spread").query("SELECT v FROM r", ()).await?;
    }
    let anywhere = db.clone().read_from(ReadFrom::Any).timeout(PATIENCE);
    let local = anywhere.clone().read_level(ReadLevel::Local);
    let leader = cluster.wait_for_leader().await?;
    for round in 1..=60_i64 {
        db.execute("UPDATE r SET v = ?", params![round]).await?;
        let read: Vec<i64> = anywhere.query_as("SELECT v FROM r", vec![]).await?;
        assert_eq!(read, [round]);
        let read: Vec<i64> = local.query_as("SELECT v FROM r", vec![]).await?;
        ensure!(read.first().context("a row")? <= &round);
        if round == 30 {
            let follower = if leader == 1 { 2 } else { 1 };
            cluster.kill(follower)?;
        }
    }
    let metrics = client.metrics();
    assert!(metrics.spread_reads >= 60, "{metrics:?}");
    assert!(metrics.spread_fallbacks >= 1, "{metrics:?}");
    Ok(())
}

/// Transactions move money while the leader is killed. None may be lost or kept in part.
#[tokio::test]
async fn transactions_outlive_a_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let db = client.database("bank").timeout(PATIENCE);
    db.batch([
        ("CREATE TABLE account(id INTEGER PRIMARY KEY, sum INTEGER, moves INTEGER)", vec![]),
        ("INSERT INTO account VALUES (1, 1000, 0), (2, 1000, 0)", vec![]),
    ])
    .await?;
    let stop = Arc::new(AtomicBool::new(false));
    let (kept, unknown) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let mut tasks = Vec::new();
    for _ in 0..4 {
        let (db, stop) = (db.clone(), stop.clone());
        let (kept, unknown) = (kept.clone(), unknown.clone());
        tasks.push(tokio::spawn(async move {
            let options = TransactionOptions { retries_max: 1000, ..Default::default() };
            while !stop.load(Ordering::Relaxed) {
                let moved = db
                    .transaction_with(options, |mut tx| async move {
                        let sums: Vec<(i64, i64)> =
                            tx.query_as("SELECT id, sum FROM account ORDER BY id", vec![]).await?;
                        let set = "UPDATE account SET sum = ?, moves = moves + 1 WHERE id = ?";
                        tx.execute(set, params![sums[0].1 - 1, 1]).await?;
                        let mut second = tx.savepoint().await?;
                        second.execute("DELETE FROM account", vec![]).await?;
                        second.rollback().await?;
                        tx.execute(set, params![sums[1].1 + 1, 2]).await.map(drop)
                    })
                    .await;
                match moved {
                    Ok(()) => kept.fetch_add(1, Ordering::Relaxed),
                    Err(error) if error.fate() == Fate::OutcomeUnknown => {
                        unknown.fetch_add(1, Ordering::Relaxed)
                    }
                    Err(error) => return Err(error),
                };
            }
            Ok(())
        }));
    }
    let more = async |than: u64| {
        wait_for("transactions to go on", async || {
            Ok((kept.load(Ordering::Relaxed) > than).then_some(()))
        })
        .await
    };
    more(10).await?;
    let leader = cluster.wait_for_leader().await?;
    cluster.kill(leader)?;
    more(kept.load(Ordering::Relaxed) + 10).await?;
    cluster.restart(leader)?;
    stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await??;
    }
    let rows: Vec<(i64, i64, u64)> =
        db.query_as("SELECT id, sum, moves FROM account ORDER BY id", vec![]).await?;
    let [(1, first, moves), (2, second, same)] = rows[..] else { panic!("{rows:?}") };
    assert_eq!((first + second, moves), (2000, same), "no transaction was kept half");
    assert_eq!(1000 - first, i64::try_from(moves)?);
    let (kept, unknown) = (kept.load(Ordering::Relaxed), unknown.load(Ordering::Relaxed));
    ensure!((kept..=kept + unknown).contains(&moves), "{kept} kept, {unknown} unknown: {moves}");
    Ok(())
}

/// With two of three members down, the client's error and the remaining node both say why there is
/// no leader, and how many votes are missing.
#[tokio::test]
#[ignore = "long"]
async fn everybody_says_why_there_is_no_leader() -> Result<()> {
    for leader_stays in [false, true] {
        let mut cluster = Cluster::start(3).await?;
        let client = cluster.client()?;
        let db = client.database("why");
        db.execute_batch("CREATE TABLE t(n)").await?;
        wait_for("the driver to know the members", async || {
            Ok((client.metrics().refreshes > 0).then_some(()))
        })
        .await?;
        let leader = cluster.wait_for_leader().await?;
        let stays = if leader_stays { leader } else { 1 + leader % 3 };
        for id in (1..=3).filter(|id| *id != stays) {
            cluster.kill(id)?;
        }
        let alone = format!("1 of 3 members answers ({})", cluster.address(stays));
        let missing = "2 votes are needed, 1 more is missing";
        let error = db.clone().timeout(Duration::from_secs(25)).query("SELECT 1", vec![]).await;
        let text = error.unwrap_err().to_string();
        for part in [&alone, missing, "refused the connection"] {
            ensure!(text.contains(part), "leader stays: {leader_stays}: {text}\nlacks {part}");
        }
        let lines = || cluster.log(stays).lines().filter(|line| line.contains(&alone)).count();
        wait_for("the node's own sentence", async || Ok((lines() > 0).then_some(()))).await?;
        let status = client.at(cluster.address(stays))?.status().await?;
        ensure!(status.why.to_string().contains(missing), "{status:?}");
        ensure!(lines() == 1, "said {} times", lines());
        // When the members are back, the status must no longer give a reason for a missing leader.
        for id in 1..=3 {
            cluster.restart(id)?;
        }
        db.timeout(PATIENCE).query("SELECT 1", vec![]).await?;
        let leader = cluster.wait_for_leader().await?;
        let status = client.at(cluster.address(leader))?.status().await?;
        ensure!(status.why.as_bytes().is_empty(), "{status:?}");
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Told {
    Kept,
    NotKept,
    Unknown,
}

impl Told {
    fn of<T>(answer: &Option<Result<T, DriverError>>) -> Told {
        match answer {
            Some(Ok(_)) => Told::Kept,
            Some(Err(error)) if error.fate() != Fate::OutcomeUnknown => Told::NotKept,
            _ => Told::Unknown,
        }
    }
}

/// A caller that abandons many of its calls. It writes keys that no other caller writes.
struct Hasty {
    client: Client,
    db: Database,
    random: SplitMix,
    /// For each write: the keys of its rows, and the outcome that the caller was told. The database
    /// must have all rows of a write, or none.
    written: Vec<(Vec<i64>, Told)>,
}

impl Hasty {
    /// Runs a call in one of three random ways: with a long timeout, with a timeout below 15 ms, or
    /// dropped within 15 ms. A dropped call returns `None`.
    async fn call<T>(
        &self,
        call: impl AsyncFnOnce(Database) -> Result<T, DriverError>,
    ) -> Option<Result<T, DriverError>> {
        let moment = Duration::from_micros(self.random.next_u64() % 15_000);
        let patient = self.db.clone().timeout(PATIENCE);
        match self.random.next_u64() % 3 {
            0 => Some(Ok(call(patient).await.expect("a call that has time"))),
            1 => Some(call(patient.timeout(moment)).await),
            _ => tokio::time::timeout(moment, call(patient)).await.ok(),
        }
    }

    async fn read(&self, key: i64) -> Result<()> {
        let rows = self.call(async |db| db.query("SELECT ?", params![key]).await).await;
        if let Some(Ok(rows)) = rows {
            ensure!(rows.rows == [[Value::Integer(key)]], "{key} was answered {rows:?}");
        }
        let many = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 9000) \
                    SELECT ? FROM c";
        let batches = self.random.next_u64() % 4;
        let read = async |db: Database| {
            let mut stream = db.query_stream(many, params![key]).await?;
            for _ in 0..batches {
                for row in stream.next_batch().await?.unwrap_or_default() {
                    assert_eq!(row, [Value::Integer(key)]);
                }
            }
            Ok(())
        };
        self.call(read).await;
        Ok(())
    }

    async fn write(&mut self, key: i64) -> Result<()> {
        const INSERT: &str = "INSERT INTO t VALUES(?)";
        let (one, two) = ((INSERT, params![key]), (INSERT, params![key + 1]));
        let pair = [one.clone(), two.clone()];
        let id = self.client.request_id();
        let kind = self.random.next_u64() % 7;
        let answer = match kind {
            0 => self.call(async |db| db.execute(INSERT, one.1).await).await,
            1 => self.call(async |db| db.batch(pair).await).await,
            2 => {
                let work = |mut tx: Transaction| async move {
                    tx.execute(INSERT, one.1).await?;
                    tx.batch([two]).await
                };
                self.call(async |db| db.transaction(work).await).await
            }
            // The first call may be abandoned. The second call has the same request id, so the row
            // is inserted exactly once, and the second call returns the result of that insert.
            3 => {
                self.call(async |db| db.execute_once(&id, INSERT, params![key]).await).await;
                let patient = self.db.clone().timeout(PATIENCE);
                Some(Ok(patient.execute_once(&id, INSERT, one.1).await?))
            }
            4 => self.call(async |db| db.session().execute(INSERT, one.1).await).await,
            5 => {
                let work = |mut tx: Transaction| async move {
                    tx.execute(INSERT, params![key]).await.map(|_| key.to_le_bytes().to_vec())
                };
                self.call(async |db| db.transaction_once(&id, work).await).await;
                let kept = self.db.clone().timeout(PATIENCE).transaction_once(&id, work).await?;
                ensure!(kept == key.to_le_bytes(), "{key} was answered {kept:?}");
                self.written.push((vec![key], Told::Kept));
                return Ok(());
            }
            _ => {
                self.call(async |db| db.batch_once(&id, pair.clone()).await).await;
                let patient = self.db.clone().timeout(PATIENCE);
                Some(Ok(patient.batch_once(&id, pair).await?))
            }
        };
        let keys = if let 0 | 3 | 4 = kind { vec![key] } else { vec![key, key + 1] };
        if let Some(Ok(result)) = &answer {
            ensure!(Some(&result.last_insert_id) == keys.last(), "{keys:?}: {result:?}");
        }
        if let Some(Err(DriverError::Sqlite { code, message })) = &answer {
            ensure!(*code == 9, "{keys:?}: {message}");
        }
        self.written.push((keys, Told::of(&answer)));
        Ok(())
    }
}

/// The answer to an abandoned call must not go to the next caller on the same pooled connection.
/// Here about 10,000 calls have a very short timeout or are dropped early.
#[tokio::test]
#[ignore = "long"]
async fn no_caller_gets_the_answer_of_an_abandoned_call() -> Result<()> {
    const CALLERS: i64 = 16;
    const ROUNDS: i64 = 320;
    const CONNECTIONS: usize = 6;
    let cluster = Cluster::start(1).await?;
    let client = |request_ids| {
        let options = Options { connections_max: CONNECTIONS, request_ids, ..Options::default() };
        Client::new(cluster.addresses(), options)
    };
    let clients = [client(false)?, client(true)?];
    clients[0].database("hasty").execute("CREATE TABLE t(n INTEGER PRIMARY KEY)", vec![]).await?;
    let callers = (0..CALLERS).map(async |caller| {
        let client = clients[usize::from(caller % 2 == 1)].clone();
        let (db, random) = (client.database("hasty"), SplitMix::new(caller.unsigned_abs()));
        let mut hasty = Hasty { client, db, random, written: Vec::new() };
        for round in 0..ROUNDS {
            let key = (caller * ROUNDS + round) * 2;
            hasty.read(key).await?;
            hasty.write(key).await?;
        }
        anyhow::Ok(hasty.written)
    });
    let written = futures::future::try_join_all(callers).await?.concat();

    // Checks that no abandoned call still holds a connection of the pool.
    for client in &clients {
        let db = client.database("hasty").timeout(PATIENCE);
        let begun = (0..CONNECTIONS).map(|_| db.begin());
        futures::future::try_join_all(begun).await?;
    }
    let db = clients[0].database("hasty").timeout(PATIENCE);
    let kept: HashSet<i64> = db.query_as("SELECT n FROM t", vec![]).await?.into_iter().collect();
    for (keys, told) in &written {
        let found = keys.iter().filter(|key| kept.contains(key)).count();
        let right = match told {
            Told::Kept => found == keys.len(),
            Told::NotKept => found == 0,
            Told::Unknown => found == 0 || found == keys.len(),
        };
        ensure!(right, "{keys:?} were {told:?}, and {found} of them are there");
    }
    for told in [Told::Kept, Told::NotKept, Told::Unknown] {
        let count = written.iter().filter(|(_, each)| *each == told).count();
        println!("{told:?}: {count}");
    }
    Ok(())
}

/// A script switches foreign keys off, and loses its connection. On a new connection they are on
/// again. There its DROP TABLE would also delete the rows of another table, through ON DELETE
/// CASCADE.
#[tokio::test]
async fn a_session_does_not_go_on_without_its_settings() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let shop = cluster.client()?.database("shop").timeout(PATIENCE);
    shop.execute_batch(
        "CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES(1);
         CREATE TABLE child(id REFERENCES parent ON DELETE CASCADE); INSERT INTO child VALUES(1)",
    )
    .await?;
    let mut session = shop.session();
    session.query("PRAGMA foreign_keys = OFF", ()).await?;
    for kept in ["BEGIN", "COMMIT", "SELECT nothing", "BEGIN; ROLLBACK"] {
        assert_eq!(session.execute(kept, ()).await.is_err(), kept == "SELECT nothing");
        assert_eq!(session.query_as::<i64>("PRAGMA foreign_keys", ()).await?, [0], "{kept}");
    }
    // If the NUL byte cut off the statement, this DELETE would run without its WHERE clause.
    session.execute("DELETE FROM child\0 WHERE id = 2", ()).await.err().context("a NUL")?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    session.query("SELECT 1", ()).await.err().context("the connection is lost")?;
    let refused = session.execute("DROP TABLE parent", ()).await.err().context("refused")?;
    ensure!(refused.to_string().contains("PRAGMAs and temporary tables"), "{refused}");
    assert!(session.accept_lost_state() && !session.accept_lost_state());
    assert_eq!(session.query_as::<i64>("SELECT count(*) FROM child", ()).await?, [1]);
    Ok(())
}

/// A script inserts a parent, and loses its connection. On a new connection `last_insert_rowid()`
/// is 0, so the script would store a child without a parent.
#[tokio::test]
async fn a_session_does_not_use_the_counters_of_another_connection() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let mut session = cluster.client()?.database("shop").timeout(PATIENCE).session();
    session.execute("CREATE TABLE t(parent); INSERT INTO t VALUES(NULL)", ()).await?;
    let child = "INSERT INTO t VALUES(last_insert_rowid())";
    session.execute(child, ()).await?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    assert_eq!(session.query_as::<i64>("SELECT count(*) FROM t", ()).await?, [2]);
    session.query("SELECT changes()", ()).await.err().context("the count is lost")?;
    let copy = "CREATE TABLE u AS SELECT last_insert_rowid()";
    session.execute(copy, ()).await.err().context("the rowid is lost")?;
    session.execute("BEGIN; UPDATE t SET parent = parent", ()).await?;
    assert_eq!(session.query_as::<i64>("SELECT changes()", ()).await?, [2]);
    let refused = session.execute(child, ()).await.err().context("the rowid is lost")?;
    ensure!(refused.to_string().contains("last_insert_rowid() is lost"), "{refused}");
    session.execute("INSERT INTO t VALUES(NULL); COMMIT", ()).await?;
    session.execute(child, ()).await?;
    let parents = session.query_as::<i64>("SELECT parent FROM t WHERE parent NOT NULL", ());
    assert_eq!(parents.await?, [1, 3]);
    Ok(())
}
