//! An operator pauses the leader with SIGSTOP, so its connections stay open. When another member
//! leads, neither the driver nor a follower may wait for its whole timeout. `--nocapture` shows the
//! measured times. The aim is 2 s; the asserted limit is generous.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, PATIENCE, wait_for};
use quire_client::{DatabaseVersion, DriverError};
use serde_json::json;

use crate::protocols::{Http, follower};

/// Shorter than the 8 s after which a follower closes an idle connection to another member.
const LEFT_WITHIN: Duration = Duration::from_millis(7500);

const QUERY: &str = "POST /db/shop/query";

async fn timed<T>(what: &str, call: impl Future<Output = T>) -> Result<T> {
    let began = Instant::now();
    let (done, took) = (call.await, began.elapsed());
    println!("{what}: {took:.2?}");
    ensure!(took < LEFT_WITHIN, "{what} took {took:?}");
    Ok(done)
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_leave_a_frozen_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let db = client.database("shop").timeout(PATIENCE);
    db.execute_once(&client.request_id(), "CREATE TABLE t(n)", ()).await?;
    let address = cluster.address(follower(&cluster).await?).to_owned();
    let [mut get, mut plain] = [Http::plain(&address), Http::plain(&address)];
    let mut keyed = Http::plain(&address).with("idempotency-key", "row-3");

    // The follower and the driver must have open connections to the leader that is paused.
    let (leader, seen, mut open) = wait_for("one leader for all connections", async || {
        let leader = cluster.wait_for_leader().await?;
        let is_forwarded = Http::plain(&address).send(QUERY, "SELECT 1").await?.status == 200;
        let seen = db.changed(DatabaseVersion::default()).await?;
        let open = db.begin().await?;
        let is_same = cluster.leader().await == Some(leader) && cluster.address(leader) != address;
        if !is_same {
            // An election may have made the chosen follower the leader.
            client.transfer(None).await.ok();
        }
        Ok((is_forwarded && is_same).then_some((leader, seen, open)))
    })
    .await?;
    cluster.pause(leader)?;

    let id = client.request_id();
    let (read, once, statement, watch, got, repeated, unkeyed) = tokio::try_join!(
        timed("a read", db.query("SELECT count(*) FROM t", ())),
        timed("a write with an id", db.execute_once(&id, "INSERT INTO t VALUES(1)", ())),
        timed("a transaction", open.execute("INSERT INTO t VALUES(2)", ())),
        timed("a watch", db.changed(seen)),
        timed("HTTP: a GET", get.send("GET /db", "")),
        timed("HTTP: a write with a key", keyed.send(QUERY, "INSERT INTO t VALUES(3)")),
        timed("HTTP: a write without a key", plain.send(QUERY, "INSERT INTO t VALUES(4)")),
    )?;
    read?;
    once?;
    ensure!(matches!(statement, Err(DriverError::TransactionLost { .. })), "{statement:?}");
    ensure!(watch? != seen);
    for reply in [got?, repeated?, unkeyed?] {
        ensure!(reply.status == 200, "{} {}", reply.status, reply.text());
    }

    // The old leader now reads the first attempts. It must not execute them.
    cluster.resume(leader)?;
    cluster.wait_for_leader().await?;
    assert_eq!(plain.rows("shop", "SELECT n FROM t ORDER BY n").await?, json!([[1], [3], [4]]));
    Ok(())
}
