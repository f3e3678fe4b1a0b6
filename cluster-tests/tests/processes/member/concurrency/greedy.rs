//! Clients that keep a thread or the write slot for as long as they can.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::{INTERRUPT, Raw, RawResponse, exec_sql, query_sql};
use cluster_tests::{Cluster, Options, wait_for};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quire_base::limits::{READING_THREADS_MAX, SQL_THREADS_MAX};
use quire_client::wire::{BatchItem, Params, Request, Response, ValueRef};

use super::TRANSACTION_ENDED;

const NUMBERS: &str = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)";

/// Returns a query that counts to `limit`, or without an end if `limit` is negative.
fn count_to(limit: i64) -> String {
    format!("{NUMBERS} SELECT count(*) FROM (SELECT x FROM c LIMIT {limit})")
}

/// Endless queries must not take all threads from other reads, in any database. An Interrupt also
/// stops a query that still waits for a thread.
#[tokio::test]
async fn endless_queries_leave_threads_to_other_clients() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (mut long, mut other) = (cluster.raw("shop").await?, cluster.raw("other").await?);
    let mut endless = Vec::new();
    for number in 0..SQL_THREADS_MAX {
        if number == READING_THREADS_MAX {
            long.send(&[query_sql(&count_to(2_000_000))]).await?;
        }
        let mut raw = cluster.raw("shop").await?;
        raw.send(&[query_sql(&count_to(-1))]).await?;
        endless.push(raw);
    }
    assert_eq!(other.integer(&count_to(5_000)).await?, 5_000);
    let large = other.query(&format!("{NUMBERS} SELECT zeroblob(9000) FROM c LIMIT 50")).await?;
    ensure!(
        matches!(&large, RawResponse::Rows(rows, 2..) if rows.len() == 50),
        "{:?}",
        large.failure()
    );
    // Only the first queries run; the last ones still wait for a thread. The loop goes backwards,
    // so that it interrupts those queries while they still wait.
    for raw in endless.iter_mut().rev() {
        assert_eq!(raw.ask(&INTERRUPT).await?, RawResponse::Message(Response::Empty));
    }
    assert_eq!(long.answer().await?.integer(), Some(2_000_000), "it has only waited");
    Ok(())
}

#[tokio::test]
async fn endless_writes_leave_threads_to_other_clients() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut writers = Vec::new();
    for number in 0..=SQL_THREADS_MAX {
        let mut raw = cluster.raw(&format!("shop{number}")).await?;
        raw.run("CREATE TABLE t(n)").await?;
        writers.push(raw);
    }
    let mut other = writers.pop().context("a client")?;
    for raw in &mut writers {
        raw.send(&[exec_sql(&format!("INSERT INTO t {}", count_to(-1)))]).await?;
    }
    let mut answers: FuturesUnordered<_> = writers.iter_mut().map(Raw::answer).collect();
    let (code, text) = answers.next().await.context("a writer")??.failure().context("an error")?;
    ensure!(code == 9 && text.contains("too many long statements"), "{code} {text}");
    other.run(&format!("INSERT INTO t {}", count_to(5_000))).await?;
    Ok(())
}

/// A request of 60 MB can decode into 500 MB of statements or values. That memory must count
/// towards `limits.memory`.
#[tokio::test]
async fn the_decoded_form_of_a_request_counts_as_memory() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.memory", "32MiB")).await?;
    let mut raw = cluster.raw("shop").await?;
    let item = BatchItem { sql: "SELECT 1".into(), changes: None, params: Params::default() };
    let batch = |count| Request::Batch { database: 0, statements: vec![item.clone(); count] };
    let params = Params::new((0..500_000).map(ValueRef::Integer));
    for (request, code) in [
        (batch(100_001), 18),
        (batch(100_000), 7),
        (Request::ExecSql { database: 0, sql: "SELECT ?".into(), params }, 7),
    ] {
        assert_eq!(raw.ask(&request).await?.failure().map(|(code, _)| code), Some(code));
    }
    assert_eq!(raw.integer("SELECT 1").await?, 1);
    Ok(())
}

/// Waits until a session of `database` holds the write slot.
async fn wait_for_holder(cluster: &Cluster, database: &str) -> Result<()> {
    let client = cluster.client()?;
    wait_for("a holder of the write slot", async || {
        let mut sessions = client.sessions().await?.sessions.into_iter();
        Ok(sessions
            .find(|it| it.database.as_str() == Some(database) && it.holds_slot_ms != u64::MAX))
    })
    .await
    .map(drop)
}

/// `timeouts.transaction` also applies within a single request that holds a whole transaction.
#[tokio::test]
async fn a_transaction_in_one_text_reaches_its_time_limit() -> Result<()> {
    // On a busy machine, the limit of a statement could end the script first.
    let options = Options::new(1).set("timeouts.busy", "60s").set("timeouts.idle_writer", "300ms");
    let options = options.set("timeouts.transaction", "1500ms");
    let cluster = Cluster::start_with(options).await?;
    let (mut script, mut other) = (cluster.raw("script").await?, cluster.raw("script").await?);
    script.run("CREATE TABLE t(n)").await?;
    let statements = format!("INSERT INTO t {};", count_to(50_000)).repeat(20_000);
    script.send(&[exec_sql(&format!("BEGIN IMMEDIATE; {statements} COMMIT"))]).await?;
    wait_for_holder(&cluster, "script").await?;
    other.run("INSERT INTO t VALUES(0)").await?;
    assert_eq!(script.answer().await?.failure().map(|(code, _)| code), Some(TRANSACTION_ENDED));
    assert_eq!(script.integer("SELECT count(*) FROM t").await?, 1);
    Ok(())
}

/// A client that reads a large result keeps its transaction. One that leaves the rows of a
/// RETURNING unread loses the write slot.
#[tokio::test]
#[ignore = "long"]
async fn a_transaction_is_idle_only_while_its_client_does_not_read() -> Result<()> {
    const IDLE: Duration = Duration::from_secs(2);
    let options = Options::new(1).set("timeouts.busy", "20s").set("timeouts.idle_writer", "2s");
    let cluster = Cluster::start_with(options).await?;
    let (mut holder, mut other) = (cluster.raw("shop").await?, cluster.raw("shop").await?);
    holder.run("CREATE TABLE t(n); BEGIN IMMEDIATE").await?;
    holder.send(&[query_sql(&format!("{NUMBERS} SELECT zeroblob(60000) FROM c"))]).await?;
    other.send(&[exec_sql("INSERT INTO t VALUES(0)")]).await?;
    let began = Instant::now();
    while began.elapsed() < 2 * IDLE {
        ensure!(matches!(holder.response().await?, Response::Rows(_)));
        // The client is slower than the node, so the socket is often full.
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    drop(holder);
    assert_eq!(other.answer().await?.failure(), None);

    let mut holder = cluster.raw("shop").await?;
    holder.run("BEGIN IMMEDIATE").await?;
    let returning = "INSERT INTO t SELECT x FROM c LIMIT 30 RETURNING zeroblob(1000000)";
    holder.send(&[query_sql(&format!("{NUMBERS} {returning}"))]).await?;
    other.run("INSERT INTO t VALUES(0)").await?;
    assert_eq!(other.integer("SELECT count(*) FROM t").await?, 2);
    Ok(())
}
