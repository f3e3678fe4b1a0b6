//! Read levels, mostly on a follower. For a linearizable read, the follower asks the leader how far
//! the log is committed. A local read uses the follower's applied version, and the client may limit
//! how old that version is.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};
use quire_client::{ReadLevel, Value};

/// Number of writes, each followed by reads on the followers.
const ROUNDS: i64 = 60;

/// The follower asks the leader what is committed, and then serves the read itself.
#[tokio::test]
async fn a_follower_answers_linearizable_reads_with_what_was_acknowledged_before() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let register = client.database("levels");
    register.execute_batch("CREATE TABLE r(v INTEGER); INSERT INTO r VALUES (0)").await?;
    let leader = cluster.wait_for_leader().await?;
    for round in 1..=ROUNDS {
        register.execute("UPDATE r SET v = ?", vec![Value::Integer(round)]).await?;
        for follower in (1..=3).filter(|id| *id != leader) {
            let there = client.at(cluster.address(follower))?.database("levels");
            let fresh = there.read_level(ReadLevel::Linearizable);
            let rows = fresh.query("SELECT v FROM r", vec![]).await?.rows;
            assert_eq!(rows, [[Value::Integer(round)]], "node {follower}");
        }
    }
    let follower = if leader == 1 { 2 } else { 1 };
    let there = client.at(cluster.address(follower))?.database("levels");
    let bounded = there.read_level(ReadLevel::Local).max_staleness(Duration::from_millis(1));
    let rows = bounded.query("SELECT v FROM r", vec![]).await?.rows;
    assert_eq!(rows, [[Value::Integer(ROUNDS)]], "confirmed at most a millisecond ago");
    Ok(())
}

/// The followers grant shorter leases than the leader's own settings say. When those end, they may
/// elect another leader, so the old leader's reads could be stale.
#[tokio::test]
async fn a_lease_ends_with_the_shortest_that_a_voter_granted() -> Result<()> {
    let mut cluster = Cluster::start_with(
        Options::new(3).set("timeouts.election_max", "20s").set("roles.offline_after", "60s"),
    )
    .await?;
    let leader = cluster.wait_for_leader().await?;
    let followers: Vec<usize> = cluster.all().filter(|id| *id != leader).collect();
    for id in &followers {
        cluster.kill(*id)?;
        cluster.flag(*id, &["--set", "timeouts.election_max=1s"]);
        cluster.restart(*id)?;
        let is_healthy =
            async || Ok(cluster.quire_at(*id, &["health"])?.status.success().then_some(()));
        wait_for("the follower", is_healthy).await?;
    }
    let shop = cluster.client()?.database("shop").read_level(ReadLevel::Lease);
    shop.execute("CREATE TABLE t(x)", ()).await?;
    shop.query("SELECT * FROM t", ()).await?;
    followers.iter().try_for_each(|id| cluster.pause(*id))?;
    // Waits until the leases that the followers have granted are over.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let read = shop.timeout(Duration::from_secs(3)).query("SELECT * FROM t", ()).await;
    ensure!(read.is_err(), "a read was answered without a lease");
    Ok(())
}
