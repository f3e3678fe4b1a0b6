//! Embedded replicas. This file has our own, and `clients` the ordinary work of those of others.

mod frames;
mod programs;
mod pushes;

use std::os::unix::fs::FileExt as _;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options, PATIENCE};
use quire_client::{Client, Replica};
use serde_json::json;

use super::{Http, Secure, control, execute};

const FILL: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, n, filler); \
    INSERT INTO t SELECT value, 0, zeroblob(1000) FROM generate_series(1, 2000)";

fn sum(replica: &Replica) -> Result<i64> {
    Ok(replica.read(|db| db.query_row("SELECT sum(n) FROM t", [], |row| row.get(0)))?)
}

async fn kill_leader(cluster: &mut Cluster) -> Result<()> {
    let leader = cluster.wait_for_leader().await?;
    cluster.kill(leader)?;
    cluster.wait_for_leader().await?;
    cluster.restart(leader)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_gets_only_what_it_lacks_also_from_the_next_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (shop, path) = (cluster.client()?.database("shop"), cluster.scratch("shop.db"));
    shop.query("SELECT 1", ()).await?;
    let replica = Replica::open(shop.clone(), &path).await?;
    ensure!(sum(&replica).is_err_and(|error| error.to_string().contains("before a sync")));
    ensure!(Replica::open(shop.clone(), &path).await.is_err(), "the file is in use");
    assert_eq!(replica.sync().await?.version, 0);
    shop.execute(FILL, ()).await?;
    ensure!(replica.sync().await?.bytes > 2_000_000);
    replica.execute("UPDATE t SET n = 1 WHERE id = 7", ()).await?;
    assert_eq!(sum(&replica)?, 1);
    ensure!(replica.sync().await?.bytes < 100);

    shop.execute("UPDATE t SET n = 1 WHERE id % 500 = 0", ()).await?;
    cluster.checkpoint("shop").await?;
    shop.execute("UPDATE t SET n = 1 WHERE id = 1", ()).await?;
    kill_leader(&mut cluster).await?;
    let synced = replica.sync().await?;
    ensure!(synced.bytes < 8 * 4096 && sum(&replica)? == 6, "{synced:?}");

    let write = shop.execute("DELETE FROM t WHERE id > 10", ());
    tokio::try_join!(replica.sync_next(PATIENCE), write)?;
    assert_eq!(sum(&replica)?, 2);
    shop.execute("VACUUM", ()).await?;
    replica.sync().await?;
    ensure!(std::fs::metadata(&path)?.len() < 50_000 && sum(&replica)? == 2);

    cluster.kill_all()?;
    drop(replica);
    assert_eq!(sum(&Replica::open(shop, &path).await?)?, 2, "without the network");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_starts_again_after_damage_and_after_a_restore() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (shop, path) = (cluster.client()?.database("shop"), cluster.scratch("shop.db"));
    let mut http = Http::plain(cluster.address(1));
    http.create("shop", FILL).await?;
    let backup = http.send("GET /db/shop/backup", "").await?.body;
    std::fs::write(&path, "a file of the user")?;
    ensure!(Replica::open(shop.clone(), &path).await.is_err());
    std::fs::remove_file(&path)?;
    let replica = Replica::open(shop.clone(), &path).await?;
    replica.sync().await?;

    let damage = |at| std::fs::File::options().write(true).open(&path)?.write_all_at(b"!", at);
    damage(2000)?;
    shop.execute("UPDATE t SET n = 1 WHERE id = 1", ()).await?;
    ensure!(replica.sync().await?.bytes > 2_000_000 && sum(&replica)? == 1);
    drop(replica);
    damage(1_000_000)?;
    let replica = Replica::open(shop.clone(), &path).await?;
    ensure!(sum(&replica).is_err() && replica.sync().await?.bytes > 2_000_000);

    ensure!(http.send_bytes("PUT /db/shop/backup?replace", backup).await?.status == 200);
    shop.execute("UPDATE t SET n = 5 WHERE id = 2000", ()).await?;
    replica.sync().await?;
    assert_eq!(sum(&replica)?, 5);
    http.ok("DELETE /db/shop", "").await?;
    ensure!(replica.sync().await.is_err_and(|error| error.to_string().contains("no database")));
    http.ok("PUT /db/shop", "").await?;
    replica.sync().await?;
    ensure!(sum(&replica).is_err_and(|error| error.to_string().contains("no such table")));
    Ok(())
}

/// Pages hold deleted rows and the answers of other users, so a reader needs an admin's consent.
#[tokio::test(flavor = "multi_thread")]
async fn a_reader_keeps_a_replica_only_after_quire_replicas_on() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    secure.as_admin().await?.create("shop", FILL).await?;
    let token = Some(secure.user("reader", json!({ "*": "read" })).await?);
    let options = quire_client::Options { dial: secure.tls()?, token, ..Default::default() };
    let (client, dir) = (Client::new(secure.cluster.addresses(), options)?, secure.cluster.dir(1));
    let may_sync = async |name: &str| {
        let synced = Replica::open(client.database(name), secure.file(name)).await?.sync().await;
        let is_refusal =
            |error: &quire_client::DriverError| error.to_string().contains("replicas on");
        ensure!(synced.as_ref().err().is_none_or(is_refusal), "{synced:?}");
        Ok(synced.is_ok())
    };
    ensure!(!may_sync("shop").await?);
    control(dir, "replicas on shop")?;
    ensure!(may_sync("shop").await?);
    control(dir, "database rename shop store")?;
    control(dir, "database create shop")?;
    ensure!(may_sync("store").await? && !may_sync("shop").await?);
    control(dir, "database drop store")?;
    control(dir, "database create store")?;
    ensure!(!may_sync("store").await?);
    Ok(())
}

/// Turso's SDK leaves two streams open at each push.
#[tokio::test(flavor = "multi_thread")]
async fn forgotten_streams_make_room_and_an_open_transaction_stays() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    let mut run = async |baton: &serde_json::Value, sql| {
        let body = json!({ "baton": baton, "requests": [execute(sql)] });
        let mut answer = http.ok("POST /v2/pipeline", body).await?;
        ensure!(answer["results"][0]["type"] == "ok", "{answer}");
        Ok(answer["baton"].take())
    };
    let (mut open, first) =
        (run(&json!(null), "BEGIN").await?, run(&json!(null), "SELECT 1").await?);
    for turn in 0..1100 {
        run(&json!(null), "SELECT 1").await?;
        if turn % 50 == 0 {
            open = run(&open, "SELECT 1").await?;
        }
    }
    run(&first, "SELECT 1").await?;
    run(&open, "COMMIT").await.map(drop)
}
