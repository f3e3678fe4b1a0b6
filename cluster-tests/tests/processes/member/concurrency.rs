//! Many sessions at once: waiting and open transactions, and slow readers.

mod ended;
mod greedy;
mod interrupts;
mod python;
mod refused;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::{INTERRUPT, Raw, RawResponse, add_rows, exec_sql, query_sql};
use cluster_tests::{Cluster, Options, Shared, wait_for};
use quire_client::wire::sessions::SESSION_NO_TIME_LIMIT;
use quire_client::wire::{Params, Request, Response, RowsEnd};
use quire_client::{Begin, Database, DriverError, Value};
use tokio::task::JoinSet;

/// A shared cluster with timeouts so long that no test reaches them.
static PATIENT: Shared = Shared::new(|| {
    let options = Options::new(3).set("timeouts.busy", "40s");
    options.set("timeouts.idle_writer", "30s").set("timeouts.transaction", "60s")
});

/// A shared cluster with timeouts so short that a test can wait until they expire.
static HASTY: Shared = Shared::new(|| {
    let options = Options::new(3).set("timeouts.busy", "20s");
    let options = options.set("timeouts.statement", "1s");
    options.set("timeouts.idle_writer", "300ms").set("timeouts.transaction", "1500ms")
});

/// An operation that takes less than this time did not wait for any timeout of [`PATIENT`].
const AT_ONCE: Duration = Duration::from_secs(15);

const CLIENTS: i64 = 64;

/// SQLite's code for a write on a snapshot that is no longer the newest.
const BUSY_SNAPSHOT: u64 = 517;

const TRANSACTION_ENDED: u64 = 10753;

fn failure(code: u64, text: &str) -> Option<(u64, String)> {
    Some((code, text.to_owned()))
}

fn locked() -> Option<(u64, String)> {
    failure(5, "database is locked")
}

async fn counter(database: &Database) -> Result<i64> {
    match database.query("SELECT v FROM c", vec![]).await?.rows[0][0] {
        Value::Integer(value) => Ok(value),
        ref other => anyhow::bail!("{other:?}"),
    }
}

/// Adds one to the counter in a transaction, and retries after each `BUSY_SNAPSHOT`. Returns the
/// number of retries.
async fn add_one(database: &Database, begin: Begin) -> Result<usize> {
    for again in 0.. {
        let mut transaction = database.begin_with(begin).await?;
        let read = transaction.query("SELECT v FROM c", vec![]).await?.rows;
        let Value::Integer(value) = read[0][0] else { anyhow::bail!("{read:?}") };
        let written =
            transaction.execute("UPDATE c SET v = ?", vec![Value::Integer(value + 1)]).await;
        match written {
            Ok(_) => {
                transaction.commit().await?;
                return Ok(again);
            }
            Err(DriverError::Sqlite { code: BUSY_SNAPSHOT, .. }) => transaction.rollback().await?,
            Err(error) => return Err(error.into()),
        }
    }
    anyhow::bail!("never")
}

async fn add_in_parallel(name: &str, begin: Begin, each: i64) -> Result<usize> {
    let cluster = PATIENT.get().await?;
    let database = cluster.client()?.database(name);
    database.execute("CREATE TABLE c(v INTEGER); INSERT INTO c VALUES(0)", vec![]).await?;
    let mut tasks = JoinSet::new();
    for _ in 0..CLIENTS {
        let database = database.clone();
        tasks.spawn(async move {
            let mut again = 0;
            for _ in 0..each {
                again += add_one(&database, begin).await?;
            }
            anyhow::Ok(again)
        });
    }
    let mut again = 0;
    while let Some(task) = tasks.join_next().await {
        again += task??;
    }
    assert_eq!(counter(&database).await?, CLIENTS * each, "an update was lost");
    Ok(again)
}

#[tokio::test]
#[ignore = "long"]
async fn transactions_that_begin_immediate_lose_no_update_and_never_begin_again() -> Result<()> {
    let again = add_in_parallel("immediate", Begin::Immediate, 4).await?;
    assert_eq!(again, 0, "it had its turn and was refused");
    Ok(())
}

#[tokio::test]
async fn deferred_transactions_that_retry_on_517_lose_no_update() -> Result<()> {
    let again = add_in_parallel("deferred", Begin::Deferred, 2).await?;
    ensure!(again > 0, "no snapshot was ever overtaken: nothing was tested");
    Ok(())
}

#[tokio::test]
async fn a_second_begin_immediate_waits_its_turn() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut first, mut second) = (cluster.raw("turns").await?, cluster.raw("turns").await?);
    first.run("CREATE TABLE t(a)").await?;
    first.run("BEGIN IMMEDIATE").await?;
    second.send(&[exec_sql("BEGIN IMMEDIATE")]).await?;
    let waiting = tokio::spawn(async move {
        let answer = second.answer().await?;
        anyhow::Ok((second, answer, Instant::now()))
    });
    for row in 0..50 {
        first.run(&format!("INSERT INTO t VALUES({row})")).await?;
    }
    let before = Instant::now();
    first.run("COMMIT").await?;
    let (mut second, answer, begun) = waiting.await??;
    ensure!(matches!(answer, RawResponse::Message(Response::Result { .. })), "{answer:?}");
    ensure!(begun >= before, "it did not wait for the first to commit");
    assert_eq!(second.integer("SELECT count(*) FROM t").await?, 50);
    second.run("COMMIT").await?;
    Ok(())
}

#[tokio::test]
async fn a_writer_that_waits_longer_than_its_busy_timeout_is_told_locked() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut first, mut second) = (cluster.raw("busy").await?, cluster.raw("busy").await?);
    first.run("CREATE TABLE t(a)").await?;
    assert_eq!(second.integer("PRAGMA busy_timeout = 300").await?, 300);
    first.run("BEGIN IMMEDIATE").await?;
    let began = Instant::now();
    for sql in ["BEGIN IMMEDIATE", "INSERT INTO t VALUES(1)"] {
        assert_eq!(second.exec(sql).await?.failure(), locked(), "{sql}");
    }
    let returning = second.query("INSERT INTO t VALUES(1) RETURNING a").await?;
    assert_eq!(returning.failure(), locked());
    let waited = began.elapsed();
    ensure!(waited >= Duration::from_millis(900) && waited < AT_ONCE, "{waited:?}");
    assert_eq!(second.integer("PRAGMA busy_timeout").await?, 300);
    first.run("COMMIT").await?;
    second.run("INSERT INTO t VALUES(2)").await?;
    assert_eq!(first.integer("SELECT count(*) FROM t").await?, 1);
    Ok(())
}

/// Taking a free write slot does not count as waiting.
#[tokio::test]
async fn a_busy_timeout_of_zero_gets_a_slot_that_is_free() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut raw = cluster.raw("zero").await?;
    raw.run("CREATE TABLE t(a)").await?;
    raw.integer("PRAGMA busy_timeout = 0").await?;
    for row in 0..50 {
        raw.run(&format!("INSERT INTO t VALUES({row})")).await?;
        raw.run("BEGIN IMMEDIATE").await?;
        raw.run("COMMIT").await?;
    }
    let mut other = cluster.raw("zero").await?;
    other.run("BEGIN IMMEDIATE").await?;
    assert_eq!(raw.exec("INSERT INTO t VALUES(1)").await?.failure(), locked());
    other.run("ROLLBACK").await?;
    Ok(())
}

const IDLE: &str = "the transaction was rolled back because other sessions waited too long for it \
                    (their busy timeout, or timeouts.idle_writer)";

fn told_lost() -> Option<(u64, String)> {
    failure(TRANSACTION_ENDED, &format!("{IDLE}: send ROLLBACK first"))
}

/// After the node has rolled a transaction back, every statement fails until the client ends it.
/// Otherwise later statements would be committed one by one, and a ROLLBACK would undo nothing.
#[tokio::test]
async fn an_idle_transaction_that_was_rolled_back_stays_ended() -> Result<()> {
    let cluster = HASTY.get().await?;
    let (mut idle, mut other) = (cluster.raw("idle").await?, cluster.raw("idle").await?);
    idle.run("CREATE TABLE t(a)").await?;
    for end in ["ROLLBACK", "COMMIT", "RELEASE s"] {
        let begin = if end == "RELEASE s" { "SAVEPOINT s" } else { "BEGIN IMMEDIATE" };
        idle.run(begin).await?;
        idle.run("INSERT INTO t VALUES('idle')").await?;
        other.run("INSERT INTO t VALUES('other')").await?;
        for refused in ["INSERT INTO t VALUES('late')", "SELECT 1", "BEGIN", "ROLLBACK TO s"] {
            assert_eq!(idle.exec(refused).await?.failure(), told_lost(), "{refused}");
        }
        let ended = idle.exec(end).await?.failure();
        let told = if end == "ROLLBACK" { None } else { failure(TRANSACTION_ENDED, IDLE) };
        assert_eq!(ended, told, "{end}");
        idle.run("INSERT INTO t VALUES('again')").await?;
    }
    let rows = other.query("SELECT a, count(*) FROM t GROUP BY a ORDER BY a").await?;
    let expected = vec![vec!["again".into(), 3.into()], vec!["other".into(), 3.into()]];
    assert_eq!(rows, RawResponse::Rows(expected, 1));
    Ok(())
}

#[tokio::test]
async fn a_transaction_is_ended_only_when_others_wait_for_it() -> Result<()> {
    let cluster = HASTY.get().await?;
    let (mut writer, mut reader) = (cluster.raw("think").await?, cluster.raw("think").await?);
    writer.run("CREATE TABLE t(a)").await?;
    reader.run("BEGIN").await?;
    assert_eq!(reader.integer("SELECT count(*) FROM t").await?, 0);
    writer.run("BEGIN IMMEDIATE").await?;
    writer.run("INSERT INTO t VALUES(1)").await?;
    // Longer than both `timeouts.idle_writer` and `timeouts.transaction`.
    tokio::time::sleep(Duration::from_secs(2)).await;
    writer.run("COMMIT").await?;
    assert_eq!(reader.integer("SELECT count(*) FROM t").await?, 0);
    reader.run("COMMIT").await?;
    Ok(())
}

/// A client runs BEGIN IMMEDIATE, and then one SELECT after another. It never counts as idle, but
/// must not block other writers for ever.
#[tokio::test]
async fn a_busy_transaction_reaches_its_time_limit() -> Result<()> {
    let cluster = HASTY.get().await?;
    let (mut busy, mut other) = (cluster.raw("hog").await?, cluster.raw("hog").await?);
    busy.run("CREATE TABLE t(a)").await?;
    busy.run("BEGIN IMMEDIATE").await?;
    let writing = tokio::spawn(async move { other.run("INSERT INTO t VALUES(1)").await });
    let deadline = Instant::now() + AT_ONCE;
    while busy.query("SELECT 1").await?.integer() == Some(1) {
        ensure!(Instant::now() < deadline, "the transaction goes on");
    }
    writing.await??;
    let (code, why) = busy.exec("COMMIT").await?.failure().context("it has committed")?;
    ensure!(code == TRANSACTION_ENDED && why.contains("waited too long"), "{code}: {why}");
    Ok(())
}

/// A schema migration may take long, so its client can exempt the transaction from
/// `timeouts.idle_writer` and `timeouts.transaction`. The next transaction is not exempt.
#[tokio::test]
async fn an_exempt_transaction_is_not_ended() -> Result<()> {
    let cluster = HASTY.get().await?;
    let (client, mut other) = (cluster.client()?, cluster.raw("exempt").await?);
    other.run("CREATE TABLE t(a)").await?;
    let mut migration = client.database("exempt").begin_with(Begin::Immediate).await?;
    migration.exempt().await?;
    other.send(&[exec_sql("INSERT INTO t VALUES(1)")]).await?;
    wait_for("a wait beyond both limits", async || {
        let mut sessions = client.sessions().await?.sessions.into_iter();
        Ok(sessions.find(|it| it.flags & SESSION_NO_TIME_LIMIT != 0 && it.others_waited_ms > 2000))
    })
    .await?;
    migration.commit().await?;
    assert_eq!(other.answer().await?.failure(), None);
    let next = client.database("exempt").begin_with(Begin::Immediate).await?;
    other.run("INSERT INTO t VALUES(2)").await?;
    ensure!(matches!(next.commit().await, Err(DriverError::TransactionLost { .. })));
    Ok(())
}

/// A transaction that has read cannot write after another transaction has committed. The refused
/// transaction must free the write slot at once, before its ROLLBACK.
#[tokio::test]
async fn a_refused_writer_blocks_no_other() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut late, mut other) = (cluster.raw("late").await?, cluster.raw("late").await?);
    late.run("CREATE TABLE t(a)").await?;
    for _ in 0..2 {
        late.run("BEGIN").await?;
        late.integer("SELECT count(*) FROM t").await?;
        other.run("INSERT INTO t VALUES(1)").await?;
        let refused = late.exec("INSERT INTO t VALUES(2)").await?.failure();
        assert_eq!(refused.map(|(code, _)| code), Some(BUSY_SNAPSHOT));
        let began = Instant::now();
        other.run("INSERT INTO t VALUES(3)").await?;
        ensure!(began.elapsed() < AT_ONCE, "it waited for a transaction that cannot write");
        late.run("ROLLBACK").await?;
        // After a `BUSY_SNAPSHOT`, the session's next transaction takes the write slot already at
        // its BEGIN. So no other session can commit first, and this time the INSERT succeeds.
        late.run("BEGIN").await?;
        late.integer("SELECT count(*) FROM t").await?;
        let writing = tokio::spawn(async move {
            other.run("INSERT INTO t VALUES(4)").await?;
            anyhow::Ok(other)
        });
        late.run("INSERT INTO t VALUES(5)").await?;
        late.run("COMMIT").await?;
        other = writing.await??;
    }
    Ok(())
}

/// A client holds the write slot and regularly sends the request Leader, as connection pools do.
/// Its transaction must still count as idle, or all other writes would fail.
#[tokio::test]
async fn a_transaction_is_idle_whatever_its_client_asks_beside_statements() -> Result<()> {
    // Only the idle limit can end the transaction.
    let options = Options::new(1).set("timeouts.idle_writer", "300ms");
    let options = options.set("timeouts.busy", "40s").set("timeouts.transaction", "10m");
    let cluster = Cluster::start_with(options).await?;
    let (mut idle, mut other) = (cluster.raw("pinged").await?, cluster.raw("pinged").await?);
    idle.run("CREATE TABLE t(a)").await?;
    idle.run("BEGIN IMMEDIATE").await?;
    let mut writing = tokio::spawn(async move { other.run("INSERT INTO t VALUES(1)").await });
    let deadline = Instant::now() + AT_ONCE;
    while !writing.is_finished() {
        ensure!(Instant::now() < deadline, "the slot is held by a client that only pings");
        idle.ask(&Request::Leader).await?;
        let _ = tokio::time::timeout(Duration::from_millis(20), &mut writing).await;
    }
    assert_eq!(idle.exec("INSERT INTO t VALUES(2)").await?.failure(), told_lost());
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn a_reader_that_stays_open_blocks_no_writer_and_sees_one_version() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut reader, mut writer) = (cluster.raw("reader").await?, cluster.raw("reader").await?);
    writer.run("CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT)").await?;
    writer.run("INSERT INTO t VALUES(0, 'first')").await?;
    reader.run("BEGIN").await?;
    assert_eq!(reader.integer("SELECT count(*) FROM t").await?, 1);
    for row in 1..=500 {
        writer.run(&format!("INSERT INTO t VALUES({row}, 'row {row}')")).await?;
        writer.run(&format!("UPDATE t SET b = 'changed {row}' WHERE a = 0")).await?;
        if row % 100 == 0 {
            cluster.checkpoint("reader").await?;
            assert_eq!(reader.integer("SELECT count(*) FROM t").await?, 1);
            assert_eq!(reader.integer("SELECT count(*) FROM t WHERE b = 'first'").await?, 1);
        }
    }
    assert_eq!(reader.exec("INSERT INTO t VALUES(-1, '')").await?.failure().unwrap().0, 517);
    reader.run("COMMIT").await?;
    assert_eq!(reader.integer("SELECT count(*) FROM t").await?, 501);
    Ok(())
}

/// Bytes of log that a node keeps after a purge (`limits.log_keep_bytes`). `LOG_MAX` is the largest
/// log that the test accepts. It adds room for the entries until the next checkpoint, for the
/// writes during that checkpoint, and for a few more segment files.
const LOG_KEPT: u64 = 32 << 20;
const LOG_MAX: u64 = 2 * LOG_KEPT + (160 << 20);

fn log_bytes(cluster: &Cluster) -> Result<u64> {
    let mut most = 0;
    for id in cluster.running() {
        let mut bytes = 0;
        for entry in std::fs::read_dir(cluster.dir(id).join("log"))? {
            // A file that was purged meanwhile does not count.
            bytes += entry?.metadata().map_or(0, |data| data.len());
        }
        most = most.max(bytes);
    }
    Ok(most)
}

/// A read transaction stays open for at least 5 s (`QUIRE_TEST_SOAK=1`: 60 s) while its rows change all
/// the time. The reader always sees the version that it began with. Writes, checkpoints and the
/// purging of the log do not wait for the reader.
#[tokio::test]
#[ignore = "long"]
async fn a_reader_that_stays_long_holds_up_neither_writes_nor_the_purging_of_the_log() -> Result<()>
{
    let long = cluster_tests::tier::is_soak();
    let lasts = Duration::from_secs(if long { 60 } else { 5 });
    let options = Options::new(3).set("limits.log_keep_bytes", "32 MiB");
    let cluster = Cluster::start_with(options.set("limits.overlay_bytes", "8 MiB")).await?;
    let (mut reader, mut writer) = (cluster.raw("long").await?, cluster.raw("long").await?);
    writer.run("CREATE TABLE t(id INTEGER PRIMARY KEY, v INTEGER, x BLOB)").await?;
    const FILL: &str = "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n \
                        WHERE i < 40) INSERT INTO t SELECT i, 0, randomblob(60000) FROM n";
    writer.run(FILL).await?;
    reader.run("BEGIN").await?;
    const SEEN: &str = "SELECT count(*) + 100 * total(v) + total(length(x)) FROM t";
    let seen = reader.query(SEEN).await?;
    let (began, mut looked) = (Instant::now(), Instant::now());
    let (mut slowest, mut most, mut writes) = (Duration::ZERO, 0, 0_u64);
    while began.elapsed() < lasts || writes * 240_000 < LOG_MAX * 3 / 2 {
        let start = Instant::now();
        let first = writes * 4 % 40 + 1;
        let sql = "UPDATE t SET v = v + 1, x = randomblob(60000) WHERE id BETWEEN";
        writer.run(&format!("{sql} {first} AND {}", first + 3)).await?;
        slowest = slowest.max(start.elapsed());
        writes += 1;
        most = most.max(log_bytes(&cluster)?);
        ensure!(most < LOG_MAX, "the log has {most} bytes");
        if looked.elapsed() > Duration::from_secs(1) {
            looked = Instant::now();
            assert_eq!(reader.query(SEEN).await?, seen);
        }
    }
    assert_eq!(reader.query(SEEN).await?, seen);
    println!(
        "{} s, {} MB written in {writes} writes, the slowest {} ms; the log at most {} MiB",
        began.elapsed().as_secs(),
        writes * 240_000 / 1_000_000,
        slowest.as_millis(),
        most >> 20,
    );
    ensure!(slowest < AT_ONCE, "a write waited {slowest:?}");
    reader.run("COMMIT").await?;
    assert_ne!(reader.query(SEEN).await?, seen);
    // A purge follows a checkpoint, also without further writes.
    cluster.checkpoint("long").await?;
    wait_for("the log to be purged", async || {
        Ok((log_bytes(&cluster)? <= LOG_KEPT + (48 << 20)).then_some(()))
    })
    .await?;
    Ok(())
}

#[tokio::test]
async fn counters_belong_to_the_session() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut one, mut two) = (cluster.raw("counters").await?, cluster.raw("counters").await?);
    one.run("CREATE TABLE t(a INTEGER PRIMARY KEY)").await?;
    const COUNTERS: &str = "SELECT last_insert_rowid(), changes(), total_changes()";
    let counters =
        |a: i64, b: i64, c: i64| RawResponse::Rows(vec![[a, b, c].map(Value::Integer).to_vec()], 1);
    assert_eq!(one.run("INSERT INTO t VALUES(10), (11), (12)").await?, (12, 3));
    assert_eq!(two.query(COUNTERS).await?, counters(0, 0, 0));
    assert_eq!(two.run("INSERT INTO t VALUES(20)").await?, (20, 1));
    assert_eq!(one.query(COUNTERS).await?, counters(12, 3, 3));
    assert_eq!(two.query(COUNTERS).await?, counters(20, 1, 1));
    one.run("BEGIN").await?;
    assert_eq!(one.run("DELETE FROM t WHERE a < 20").await?, (12, 3));
    assert_eq!(one.query(COUNTERS).await?, counters(12, 3, 6));
    one.run("COMMIT").await?;
    assert_eq!(two.run("UPDATE t SET a = a + 1 WHERE a > 100").await?, (20, 0));
    assert_eq!(two.query(COUNTERS).await?, counters(20, 0, 1));
    assert_eq!(one.query(COUNTERS).await?, counters(12, 3, 6));
    // Inside an INSERT, too, `last_insert_rowid()` returns this session's last rowid (20).
    assert_eq!(two.run("INSERT INTO t VALUES(last_insert_rowid() + 100)").await?, (120, 1));
    Ok(())
}

#[tokio::test]
async fn requests_sent_ahead_are_answered_in_their_order() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut raw = cluster.raw("ahead").await?;
    raw.run("CREATE TABLE t(a INTEGER PRIMARY KEY)").await?;
    // Sends more requests at once than the server buffers for one connection.
    let requests: Vec<Request> = (0..200)
        .flat_map(|row| {
            let insert = exec_sql(&format!("INSERT INTO t VALUES({row})"));
            [insert, query_sql("SELECT count(*) FROM t"), Request::Leader]
        })
        .collect();
    raw.send(&requests).await?;
    for row in 0..200 {
        let inserted = raw.answer().await?;
        ensure!(
            matches!(inserted, RawResponse::Message(Response::Result { last_insert_id, .. })
                if last_insert_id == row),
            "{row}: {inserted:?}"
        );
        assert_eq!(raw.answer().await?.integer(), Some(row + 1));
        let leader = raw.answer().await?;
        ensure!(matches!(leader, RawResponse::Message(Response::Node { .. })), "{leader:?}");
    }
    Ok(())
}

const ENDLESS: &str = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)";

#[tokio::test]
async fn a_large_result_is_streamed_to_a_slow_reader_while_writes_go_on() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut reader, mut writer) = (cluster.raw("stream").await?, cluster.raw("stream").await?);
    writer.run("CREATE TABLE t(a INTEGER PRIMARY KEY, b TEXT)").await?;
    let rows = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 10000)";
    writer.run(&format!("INSERT INTO t {rows} SELECT x, hex(randomblob(512)) FROM c")).await?;
    reader.send(&[query_sql("SELECT a, b FROM t")]).await?;
    let mut read = Vec::new();
    let mut parts = 0;
    loop {
        let Response::Rows(body) = reader.response().await? else { anyhow::bail!("no rows") };
        parts += 1;
        if add_rows(&body, &mut read)? == RowsEnd::Done {
            break;
        }
        // During these writes the reader's socket is full, so its SELECT is paused. The SELECT must
        // keep its snapshot.
        if parts % 10 == 1 {
            writer.run("INSERT INTO t(b) VALUES('new')").await?;
            writer.run("DELETE FROM t WHERE a = (SELECT max(a) FROM t WHERE b <> 'new')").await?;
        }
    }
    assert_eq!(read.len(), 10_000, "not the version that it began with");
    ensure!(parts > 10, "10 MB in {parts} parts");
    assert_eq!(reader.integer("SELECT 1").await?, 1);
    Ok(())
}

#[tokio::test]
async fn databases_are_apart_and_do_not_wait_for_each_other() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut one, mut two) = (cluster.raw("apart.one").await?, cluster.raw("apart_two").await?);
    one.run("CREATE TABLE t(a)").await?;
    one.run("BEGIN IMMEDIATE").await?;
    one.run("INSERT INTO t VALUES(1)").await?;
    let absent = two.query("SELECT * FROM t").await?.failure();
    assert_eq!(absent, failure(1, "no such table: t"));
    two.run("CREATE TABLE t(b)").await?;
    two.run("INSERT INTO t VALUES(2)").await?;
    one.run("COMMIT").await?;
    assert_eq!(
        (one.integer("SELECT a FROM t").await?, two.integer("SELECT b FROM t").await?),
        (1, 2)
    );
    let names = cluster.client()?.databases().await?;
    ensure!(["apart.one", "apart_two"].iter().all(|name| names.iter().any(|n| n == name)));
    Ok(())
}

async fn prepare(raw: &mut Raw, sql: &str) -> Result<u32> {
    let request = Request::Prepare { database: 0, sql: sql.into(), tail: false };
    match raw.ask(&request).await? {
        RawResponse::Message(Response::Stmt { statement, .. }) => Ok(statement),
        other => anyhow::bail!("{sql}: {other:?}"),
    }
}

fn query_of(statement: u32) -> Request {
    Request::Query { database: 0, statement, params: Params::new([]) }
}

#[tokio::test]
async fn prepared_statements_follow_the_schema() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut one, mut two) = (cluster.raw("schema").await?, cluster.raw("schema").await?);
    one.run("CREATE TABLE t(a); INSERT INTO t VALUES(1)").await?;
    let all = prepare(&mut one, "SELECT * FROM t").await?;
    let insert = prepare(&mut one, "INSERT INTO t VALUES(2)").await?;
    assert_eq!(one.ask(&query_of(all)).await?, RawResponse::Rows(vec![vec![1.into()]], 1));
    two.run("ALTER TABLE t ADD COLUMN b DEFAULT 'new'").await?;
    let wider = RawResponse::Rows(vec![vec![1.into(), "new".into()]], 1);
    assert_eq!(one.ask(&query_of(all)).await?, wider);
    let exec = Request::Exec { database: 0, statement: insert, params: Params::new([]) };
    let refused = one.ask(&exec).await?.failure().context("one value for two columns")?;
    assert_eq!(refused, (1, "table t has 2 columns but 1 values were supplied".to_owned()));
    two.run("DROP TABLE t").await?;
    assert_eq!(one.ask(&query_of(all)).await?.failure(), failure(1, "no such table: t"));
    two.run("CREATE TABLE t(a, b, c)").await?;
    assert_eq!(one.ask(&query_of(all)).await?, RawResponse::Rows(vec![], 1));
    Ok(())
}

#[tokio::test]
async fn a_socket_that_closes_within_a_transaction_frees_the_slot_at_once() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut other = cluster.raw("closed").await?;
    other.run("CREATE TABLE t(a)").await?;
    let began = Instant::now();
    for _ in 0..5 {
        let mut gone = cluster.raw("closed").await?;
        gone.run("BEGIN IMMEDIATE").await?;
        gone.run("INSERT INTO t VALUES('gone')").await?;
        drop(gone);
        other.run("INSERT INTO t VALUES('other')").await?;
        // A client disconnects while its statement runs.
        let mut gone = cluster.raw("closed").await?;
        gone.run("BEGIN IMMEDIATE").await?;
        gone.send(&[exec_sql(&format!("INSERT INTO t {ENDLESS} SELECT x FROM c"))]).await?;
        drop(gone);
        other.run("INSERT INTO t VALUES('other')").await?;
        // A client disconnects while it waits for the write slot.
        let mut holder = cluster.raw("closed").await?;
        holder.run("BEGIN IMMEDIATE").await?;
        let mut gone = cluster.raw("closed").await?;
        gone.send(&[exec_sql("BEGIN IMMEDIATE")]).await?;
        drop(gone);
        holder.run("COMMIT").await?;
        other.run("INSERT INTO t VALUES('other')").await?;
    }
    ensure!(began.elapsed() < AT_ONCE, "{:?}", began.elapsed());
    assert_eq!(other.integer("SELECT count(*) FROM t WHERE a <> 'other'").await?, 0);
    assert_eq!(other.integer("SELECT count(*) FROM t").await?, 15);
    Ok(())
}

/// Creating a database must not count as a rewind, which would end the open transactions of all
/// databases.
#[tokio::test]
async fn creating_databases_does_not_disturb_transactions() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut open = cluster.raw("undisturbed").await?;
    open.run("CREATE TABLE t(a)").await?;
    for at in 0..20 {
        open.run("BEGIN IMMEDIATE").await?;
        open.run("INSERT INTO t VALUES(1)").await?;
        cluster.raw(&format!("fresh{at}")).await?.run("CREATE TABLE t(a)").await?;
        open.run("COMMIT").await?;
    }
    assert_eq!(open.integer("SELECT count(*) FROM t").await?, 20);
    Ok(())
}

/// The node notices changed settings through SQLite's authorizer, which a statement from the cache
/// does not call. Even after a repeated PRAGMA, the changed connection must not go back to the
/// pool.
#[tokio::test]
async fn what_a_session_sets_is_its_own() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut setup = cluster.raw("pragmas").await?;
    setup.run("CREATE TABLE p(a INTEGER PRIMARY KEY)").await?;
    setup.run("CREATE TABLE c(a REFERENCES p(a))").await?;
    const ON: &str = "PRAGMA foreign_keys";
    for round in 0..4 {
        let mut one = cluster.raw("pragmas").await?;
        one.run("PRAGMA foreign_keys = OFF").await?;
        assert_eq!(one.integer(ON).await?, 0, "round {round}");
        one.run("BEGIN; INSERT INTO c VALUES(7); ROLLBACK").await?;
        assert_eq!(one.integer(ON).await?, 0, "round {round}: it forgot");
        let mut two = cluster.raw("pragmas").await?;
        assert_eq!(two.integer(ON).await?, 1, "round {round}: it is another's");
        two.run("BEGIN").await?;
        let refused = two.exec("INSERT INTO c VALUES(7)").await?.failure();
        assert_eq!(refused, failure(787, "FOREIGN KEY constraint failed"), "round {round}");
        two.run("ROLLBACK").await?;
        two.run("CREATE TEMP TABLE mine(a)").await?;
        two.run("INSERT INTO mine VALUES(1)").await?;
        assert_eq!(two.integer("SELECT count(*) FROM mine").await?, 1);
        let absent = one.query("SELECT count(*) FROM mine").await?.failure();
        assert_eq!(absent, failure(1, "no such table: mine"), "round {round}");
        let changed = two.exec("PRAGMA case_sensitive_like = ON").await?.failure();
        assert_eq!(changed, None, "round {round}");
        drop((one, two));
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn a_program_that_reads_a_file_holds_up_that_database_alone() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let names = ["read", "free"];
    for name in names {
        cluster.raw(name).await?.run("CREATE TABLE t(a)").await?;
    }
    cluster.checkpoint("read").await?;
    let open = |name: &str| {
        let path = cluster.dir(1).join(format!("databases/{name}.db"));
        rusqlite::Connection::open_with_flags(path, rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY)
    };
    let reader = open("read")?;
    reader.execute_batch("BEGIN; SELECT * FROM t")?;
    for name in names {
        cluster.raw(name).await?.run("INSERT INTO t VALUES(1)").await?;
    }
    let refused = cluster.checkpoint("read").await.map_err(|error| format!("{error:#}"));
    let rows =
        |name| open(name)?.query_row("SELECT count(*) FROM t", [], |row| row.get::<_, i64>(0));
    ensure!((rows("read")?, rows("free")?) == (0, 1));
    ensure!(
        refused.as_ref().is_err_and(|why| why.contains("another program reads")),
        "{refused:?}"
    );
    let said = format!("process {} holds SQLite's lock", std::process::id());
    wait_for("the node to name the program", async || {
        let log = cluster.log(1);
        Ok(log
            .lines()
            .any(|line| line.contains("blocks its checkpoints") && line.contains(&said))
            .then_some(()))
    })
    .await?;
    drop(reader);
    wait_for("the checkpoint", async || Ok((rows("read")? == 1).then_some(()))).await
}

/// `timeouts.transaction` also applies to a client that always has another request queued.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_is_never_idle_has_a_time_limit_too() -> Result<()> {
    let cluster = HASTY.get().await?;
    let (mut eager, mut other) = (cluster.raw("eager").await?, cluster.raw("eager").await?);
    eager.run("CREATE TABLE t AS SELECT 0 AS a").await?;
    let update = exec_sql("UPDATE t SET a = (SELECT count(*) FROM generate_series(1, 100000))");
    eager.run("BEGIN IMMEDIATE").await?;
    eager.send(&vec![update.clone(); 200]).await?;
    let keep_busy = async {
        while eager.answer().await?.failure().is_none() {
            eager.send(std::slice::from_ref(&update)).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(other.run("INSERT INTO t VALUES(1)"), keep_busy)?;
    assert_eq!(other.integer("SELECT sum(a) FROM t").await?, 1);
    Ok(())
}
