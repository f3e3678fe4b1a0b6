//! The console in headless Chromium. The program is `clients/javascript/console.mjs`.

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, PATIENCE};
use tokio::process::Command;
use tokio::time::timeout;

use super::{Http, control, follower};

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(any(lacks = "chromium", lacks = "javascript"), ignore = "needs chromium and javascript")]
async fn each_page_works_and_another_origin_can_do_nothing() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let (leader, asked) = (cluster.wait_for_leader().await?, follower(&cluster).await?);
    let (dir, backups) = (cluster.dir(leader), cluster.scratch("backups"));
    control(dir, "database create shop")?;
    control(dir, &format!("backup schedule add shop {backups} --every 1h --keep 2"))?;
    let third = cluster.running().into_iter().find(|id| ![leader, asked].contains(id));
    let mut browser = Command::new("node");
    browser.args(["console.mjs", &format!("http://{}", cluster.address(asked))]);
    browser.args(third.and_then(|id| cluster.pid(id)).map(|pid| pid.to_string()));
    browser.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript"));
    ensure!(timeout(3 * PATIENCE, browser.kill_on_drop(true).status()).await??.success());
    Ok(())
}

/// The console's menu has the databases of this route.
#[tokio::test(flavor = "multi_thread")]
async fn each_member_names_a_new_database_to_its_caller_at_once() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut leader = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    for (number, id) in cluster.running().repeat(4).into_iter().enumerate() {
        let name = format!("shop{number}");
        leader.ok(&format!("PUT /db/{name}"), "").await?;
        let caller = Http::plain(cluster.address(id)).send("GET /caller", "").await?.json();
        ensure!(caller["roles"][&name].is_string(), "node {id} lacks {name}: {caller}");
    }
    Ok(())
}
