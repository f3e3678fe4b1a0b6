//! Clients repeat POSTs with keys until they are answered, and a consumer follows the changes,
//! while the leader is killed every 3 s. They send 6,000 rows, or with `QUIRE_TEST_SOAK=1` 100,000.

mod repeats;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::{Options, PATIENCE};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Events, Http, Secure};

const WRITERS: u64 = 16;
const KILL_EVERY: Duration = Duration::from_secs(3);
const KILLS_MIN: u64 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Inserts the row `n`, at one node after another. Returns the number of repeats.
async fn insert(nodes: &mut [Http], n: u64, position: &mut String) -> Result<u64> {
    // Half of the keys begin with a position, and a quarter of the requests have two statements.
    let key = if n.is_multiple_of(2) { format!("{position}.{n}") } else { n.to_string() };
    let sql = format!(
        "{}INSERT INTO t(n) VALUES({n}) RETURNING n",
        if n % 8 < 2 { "SELECT 1; " } else { "" }
    );
    let deadline = Instant::now() + PATIENCE;
    for repeats in 0.. {
        nodes[0].set("idempotency-key", &key);
        match nodes[0].send("POST /db/shop/query", &sql).await {
            Ok(reply) if reply.status == 200 => {
                ensure!(reply.json()["rows"] == json!([[n]]), "{}", reply.text());
                *position = reply.headers["quire-position"].to_str()?.to_owned();
                return Ok(repeats);
            }
            Ok(reply) if !matches!(reply.status, 503 | 504) => {
                bail!("{} {}", reply.status, reply.text())
            }
            failed => ensure!(Instant::now() < deadline, "row {n} is not answered: {failed:?}"),
        }
        nodes.rotate_left(1);
        sleep(RETRY_PAUSE).await;
    }
    unreachable!()
}

/// Returns the rows of all events up to a change of the schema, and the number of connections.
async fn consume(mut nodes: Vec<Http>, mut id: String) -> Result<(Vec<Value>, u64)> {
    let (mut rows, mut connections) = (Vec::new(), 0);
    loop {
        nodes.rotate_left(1);
        let mut events = match Events::open(&mut nodes[0], "shop", &id).await {
            Ok(events) => events,
            Err(error) if error.to_string().contains("status 4") => return Err(error),
            Err(_) => {
                sleep(RETRY_PAUSE).await;
                continue;
            }
        };
        connections += 1;
        while let Ok(Some(event)) = events.next().await {
            if event["kind"] == "schema" {
                return Ok((rows, connections));
            }
            rows.push(json!([event["after"]["id"], event["after"]["n"]]));
            id.clone_from(&events.id);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn each_row_is_there_once_and_the_consumer_has_seen_each_in_order() -> Result<()> {
    let rows_min = if cluster_tests::tier::is_soak() { 100_000 } else { 6_000 };
    let mut secure = Secure::start(Options::new(3)).await?;
    let mut admin = secure.as_admin().await?;
    admin.create("shop", "CREATE TABLE t(id INTEGER PRIMARY KEY, n)").await?;
    admin.ok("PUT /db/shop/changes", "").await?;
    let token = secure.user("app", json!({ "shop": "write" })).await?;
    let nodes = |first: u64| {
        (first..first + 3)
            .map(|at| secure.http(at as usize % 3 + 1, &token))
            .collect::<Result<Vec<_>>>()
    };
    let consumer =
        tokio::spawn(consume(nodes(0)?, Events::open(&mut admin, "shop", "now").await?.id));
    let clients = (0..WRITERS).map(nodes).collect::<Result<Vec<_>>>()?;

    let (next, kills, repeats) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
    let write = async |mut nodes: Vec<Http>| {
        let mut position = "none".to_owned();
        while next.load(Ordering::Relaxed) < rows_min || kills.load(Ordering::Relaxed) < KILLS_MIN {
            let repeated =
                insert(&mut nodes, next.fetch_add(1, Ordering::Relaxed), &mut position).await?;
            repeats.fetch_add(repeated, Ordering::Relaxed);
        }
        anyhow::Ok(())
    };
    let kill = async {
        let mut times = tokio::time::interval(KILL_EVERY);
        times.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            times.tick().await;
            let leader = secure.cluster.wait_for_leader().await?;
            secure.cluster.kill(leader)?;
            secure.cluster.restart(leader)?;
            kills.fetch_add(1, Ordering::Relaxed);
        }
    };
    let began = Instant::now();
    tokio::select! {
        written = futures::future::try_join_all(clients.into_iter().map(write)) => drop(written?),
        failed = kill => return failed,
    }
    let (took, rows) = (began.elapsed(), next.into_inner());

    let mut admin = secure.as_admin().await?;
    let counted =
        admin.rows("shop", "SELECT count(*), count(DISTINCT n), max(n) + 1 FROM t").await?;
    assert_eq!(counted, json!([[rows, rows, rows]]));
    admin.rows("shop", "CREATE TABLE done(n)").await?;
    let (seen, connections) =
        tokio::time::timeout(PATIENCE, consumer).await.context("the consumer")???;
    ensure!(
        json!(seen) == admin.rows("shop", "SELECT id, n FROM t ORDER BY id").await?,
        "the consumer saw other rows"
    );
    println!(
        "{rows} rows in {took:?}, {kills:?} kills, {repeats:?} repeats, {connections} consumers"
    );
    Ok(())
}
