//! A probe passes only on a member that clients, or the next step of a rollout, can count on.

use std::fs;
use std::time::Instant;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, PATIENCE, free_address, wait_for};
use serde_json::json;

use crate::protocols::{Http, follower};

/// Returns the text of a probe's answer: `ok`, or the reason.
async fn probe(address: &str, path: &str) -> Option<String> {
    let reply = Http::plain(address).send(&format!("GET {path}"), "").await.ok()?;
    Some(reply.text().trim_end().to_owned())
}

/// Asks without a pause, because a wrong answer may last only for milliseconds.
async fn first_answer(address: &str, path: &str, is_wanted: fn(&str) -> bool) -> Result<String> {
    let began = Instant::now();
    loop {
        match probe(address, path).await {
            Some(answer) if is_wanted(&answer) => return Ok(answer),
            last => ensure!(began.elapsed() < PATIENCE, "{path}: {last:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_has_just_started_is_ready_once_it_has_caught_up() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let db = cluster.client()?.database("shop").timeout(PATIENCE);
    db.execute("CREATE TABLE t(a)", ()).await?;
    let behind = follower(&cluster).await?;
    let address = cluster.address(behind).to_owned();
    cluster.kill(behind)?;
    for _ in 0..8 {
        db.execute("INSERT INTO t VALUES(randomblob(1000000))", ()).await?;
    }

    // Alone, it still names the leader that it has last followed.
    cluster.kill_all()?;
    cluster.restart(behind)?;
    let alone = first_answer(&address, "/readyz", |it| it == "ok" || it.contains("no leader:"));
    ensure!(alone.await? != "ok");

    cluster.kill(behind)?;
    for id in (1..=3).filter(|id| *id != behind) {
        cluster.restart(id)?;
    }
    db.query("SELECT 1 FROM t", ()).await?;
    cluster.restart(behind)?;
    first_answer(&address, "/readyz", |it| it == "ok").await?;
    let local = "POST /db/shop/query?level=local";
    let counted = Http::plain(&address).send(local, "SELECT count(*) FROM t").await?;
    assert_eq!(counted.json()["rows"], json!([[8]]), "{}", counted.text());
    Ok(())
}

/// Each follower in turn loses its directory, as a container with an anonymous volume does.
#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_waits_until_a_refilled_member_votes_again() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let db = cluster.client()?.database("shop").timeout(PATIENCE);
    db.execute("CREATE TABLE t(a)", ()).await?;

    let leader = cluster.wait_for_leader().await?;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id)?;
        fs::remove_dir_all(cluster.dir(id))?;
        cluster.join(id);
        cluster.restart(id)?;
        first_answer(cluster.address(id), "/readyz?rollout", |it| it == "ok").await?;
        assert_eq!(cluster.roles().await, "VVV");
    }
    db.execute("INSERT INTO t VALUES(1)", ()).await?;
    Ok(())
}

/// A member listens at a wrong port, as with a forgotten `--publish`. After the leader's death it is
/// the only one that can ask for both votes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_member_that_nobody_can_dial_says_so_and_does_not_stay_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let db = cluster.client()?.database("shop").timeout(PATIENCE);
    db.execute("CREATE TABLE t(a)", ()).await?;
    let (leader, hidden) = (cluster.wait_for_leader().await?, follower(&cluster).await?);
    let other = 6 - leader - hidden;

    let wrong = free_address()?;
    cluster.kill(hidden)?;
    cluster.flag(hidden, &["--listen", &wrong]);
    cluster.restart(hidden)?;
    cluster.kill(leader)?;
    wait_for("its health to name the cause", async || {
        let health = cluster_tests::quire_on(&wrong, &["health"])?;
        let said = String::from_utf8([health.stdout, health.stderr].concat())?;
        Ok(said.find("no other voter can connect to it").filter(|_| !health.status.success()))
    })
    .await?;
    let ready = probe(cluster.address(other), "/readyz").await;
    ensure!(ready.as_ref().is_some_and(|it| it.starts_with("unavailable")), "{ready:?}");

    cluster.restart(leader)?;
    db.execute("INSERT INTO t VALUES(1)", ()).await?;
    first_answer(cluster.address(other), "/readyz", |it| it == "ok").await?;
    ensure!(cluster.client()?.transfer(Some(hidden as u64)).await.is_err());
    Ok(())
}
