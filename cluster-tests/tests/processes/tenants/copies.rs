//! `quire database copy`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run, warned};
use cluster_tests::{Cluster, Options, tier};
use quire_client::params;
use serde_json::json;

use super::{number, on_each, sorted_names};
use crate::protocols::{Http, follower, logged};

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_equal_and_apart() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.databases", "4")).await?;
    let client = cluster.client()?;
    on_each(&client, &["shop"], "CREATE TABLE t AS SELECT 7 AS n").await?;

    let copied = cluster.quire(&["database", "copy", "shop", "trial"])?;
    warned(&copied, "later deletions and erasures in shop do not reach trial")?;
    assert_eq!(String::from_utf8(copied.stdout)?, "trial: copied version 1 of shop, 8.0 KiB\n");
    let digest = async |name| anyhow::Ok(client.digest(name, true).await?.value());
    assert_eq!(digest("trial").await?, digest("shop").await?);
    on_each(&client, &["trial"], "UPDATE t SET n = 8").await?;
    assert_eq!(number(&cluster, "shop", "SELECT n FROM t").await?, 7);

    client.create_database("empty").await?;
    let mut http = Http::plain(cluster.address(1));
    for line in
        ["POST /db/shop/copy?replace", "POST /db/shop/copy?to=x", "POST /db/shop@local/copy"]
    {
        assert_eq!(http.send(line, json!({ "to": "other" })).await?.status, 400, "{line}");
    }
    let answer = http.ok("POST /db/empty/copy", json!({ "to": "empty2" })).await?;
    assert_eq!(answer, json!({ "bytes": 0, "version": 0 }));

    for (from, to, cause) in [
        ("shop", "trial", "trial exists: choose another name, or drop it"),
        ("shop", "shop", "shop exists"),
        ("missing", "other", "there is no database missing"),
        ("shop", "t_*", "invalid database name"),
        ("shop", "fifth", "limits.databases"),
    ] {
        refused(&cluster.quire(&["database", "copy", from, to])?, cause)?;
    }
    assert_eq!(sorted_names(&cluster).await?, ["empty", "empty2", "shop", "trial"]);
    assert_eq!(number(&cluster, "trial", "SELECT n FROM t").await?, 8);
    Ok(())
}

/// Each commit changes the first row and the last one, so a mix of two versions shows.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_under_writes_is_one_version_when_the_leader_dies() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client()?;
    let rows = tier::size(24, 500, 500);
    on_each(&client, &["shop"], "CREATE TABLE t(n, body)").await?;
    on_each(&client, &vec!["shop"; rows], "INSERT INTO t VALUES(0, randomblob(1000000))").await?;
    let leader = cluster.wait_for_leader().await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    // The answer comes when three nodes have stored every row.
    http.patience += Duration::from_secs(rows as u64);

    let is_done = AtomicBool::new(false);
    let write = async {
        let change = format!("UPDATE t SET n = n + 1 WHERE rowid IN (1, {rows})");
        while !is_done.load(Ordering::SeqCst) {
            // The outcome of one may be unknown.
            let _ = client.database("shop").execute(&change, params![]).await;
        }
        Ok(())
    };
    let copy = async {
        let answer = http.ok("POST /db/shop/copy", json!({ "to": "trial" })).await;
        is_done.store(true, Ordering::SeqCst);
        answer
    };
    let kill = async {
        logged(&cluster, leader, "an import begins").await?;
        cluster.kill(leader)
    };
    tokio::try_join!(write, copy, kill)?;

    let ends = format!("SELECT count(DISTINCT n) FROM t WHERE rowid IN (1, {rows})");
    assert_eq!(number(&cluster, "trial", &ends).await?, 1);
    assert_eq!(number(&cluster, "trial", "SELECT count(*) FROM t").await?, rows as i64);
    let checked = run(&cluster, &["sql", "trial", "--mode", "csv", "PRAGMA integrity_check"])?;
    ensure!(checked.trim_end().ends_with("ok"), "{checked}");
    Ok(())
}
