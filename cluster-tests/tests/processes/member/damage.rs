//! A byte changes in a member's base file. The member finds the damage, stops serving that
//! database, and gives up its leadership. Then it gets the correct page from another member. The
//! rest of the cluster continues.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::Raw;
use cluster_tests::{Cluster, wait_for};
use quire_client::params;
use quire_client::wire::Request;
use quire_client::{Client, DriverError, Options, ReadLevel};

const PAGE: u64 = 4096;

async fn start() -> Result<(Cluster, Client)> {
    let cluster = Cluster::start(3).await?;
    let client = Client::new(cluster.addresses(), Options::default())?;
    let shop = client.database("shop");
    shop.execute("CREATE TABLE goods(id INTEGER PRIMARY KEY, name TEXT)", params![]).await?;
    let many = "INSERT INTO goods(name) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 \
                FROM n WHERE i < 20000) SELECT printf('a name of goods %06d', i) FROM n";
    shop.execute(many, params![]).await?;
    let other = client.database("other");
    other.execute("CREATE TABLE t(x)", params![]).await?;
    for address in cluster.addresses() {
        // Makes a checkpoint on every member, so that the followers' base files have the rows, too.
        client.at(&address)?.checkpoint("shop").await?;
    }
    Ok((cluster, client))
}

fn base(cluster: &Cluster, id: usize) -> PathBuf {
    cluster.dir(id).join("databases/shop.db")
}

fn damage(cluster: &Cluster, id: usize) -> Result<u64> {
    damage_after(cluster, id, 0)
}

/// Changes a byte in the base file, `pages` pages after its middle. Returns the page's number.
fn damage_after(cluster: &Cluster, id: usize, pages: u64) -> Result<u64> {
    let path = base(cluster, id);
    let file = std::fs::File::options().read(true).write(true).open(&path)?;
    let page = file.metadata()?.len() / PAGE / 2 + pages;
    let mut byte = [0];
    let offset = page * PAGE + PAGE / 2;
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ 0x40], offset)?;
    Ok(page + 1)
}

async fn repaired(cluster: &Cluster, id: usize) -> Result<()> {
    wait_for("the repair", async || {
        let log = cluster.log(id);
        Ok(log.contains("repaired and serves again").then_some(()))
    })
    .await?;
    wait_for("deep digests to agree", async || {
        let output = cluster.quire(&["digest", "--deep", "shop"])?;
        Ok(output.status.success().then_some(()))
    })
    .await?;
    let client = Client::new(cluster.addresses(), Options::default())?;
    for address in cluster.addresses() {
        client.at(&address)?.checkpoint("shop").await?;
    }
    let others = (1..=3).find(|other| *other != id).context("another member")?;
    let (repaired, good) =
        (std::fs::read(base(cluster, id))?, std::fs::read(base(cluster, others))?);
    ensure!(repaired == good, "the base files differ");
    Ok(())
}

fn found_once(cluster: &Cluster, id: usize, page: u64) -> Result<()> {
    let log = cluster.log(id);
    ensure!(log.contains(&format!("page {page} does not match its hash")), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followers_page_is_found_by_the_deep_digest_and_repaired() -> Result<()> {
    let (cluster, client) = start().await?;
    let leader = cluster.wait_for_leader().await?;
    let damaged = (1..=3).find(|id| *id != leader).context("a follower")?;
    let page = damage(&cluster, damaged)?;
    let output = cluster.quire(&["digest", "--deep", "shop"])?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(!output.status.success() && said.contains("DAMAGED"), "{said}");
    found_once(&cluster, damaged, page)?;
    // The other members continue undisturbed.
    client.database("shop").execute("INSERT INTO goods(name) VALUES ('more')", params![]).await?;
    ensure!(cluster.wait_for_leader().await? == leader);
    repaired(&cluster, damaged).await?;
    ensure!(cluster.wait_for_leader().await? == leader, "it was not the leader that was damaged");
    let count = client
        .at(cluster.address(damaged))?
        .database("shop")
        .read_level(ReadLevel::Local)
        .query("SELECT count(*) FROM goods", params![])
        .await?;
    ensure!(format!("{count:?}").contains("20001"), "{count:?}");
    Ok(())
}

/// Writes continue all the time, so that the repaired copy must follow the log.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_repaired_under_a_write_load() -> Result<()> {
    let (cluster, client) = start().await?;
    let leader = cluster.wait_for_leader().await?;
    let damaged = (1..=3).find(|id| *id != leader).context("a follower")?;
    let stop = Arc::new(AtomicBool::new(false));
    let until = stop.clone();
    let shop = client.database("shop");
    let load = tokio::spawn(async move {
        let mut written = 0;
        while !until.load(Ordering::SeqCst) {
            shop.execute("INSERT INTO goods(name) VALUES ('more')", params![]).await?;
            shop.execute("UPDATE goods SET name = 'x' WHERE id % 97 = ?", params![written % 97])
                .await?;
            written += 1;
        }
        Ok::<i64, DriverError>(written)
    });
    let page = damage(&cluster, damaged)?;
    let at = client.at(cluster.address(damaged))?;
    wait_for("the damage to be found", async || {
        let digest = at.digest("shop", true).await?;
        let log = cluster.log(damaged);
        Ok((digest.state != 0 || log.contains("is damaged")).then_some(()))
    })
    .await?;
    found_once(&cluster, damaged, page)?;
    wait_for("the repair", async || {
        Ok(cluster.log(damaged).contains("repaired and serves again").then_some(()))
    })
    .await?;
    stop.store(true, Ordering::SeqCst);
    ensure!(load.await?? > 0, "writes stopped");
    ensure!(cluster.wait_for_leader().await? == leader, "the others were disturbed");
    repaired(&cluster, damaged).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leaders_page_is_found_by_a_read_and_it_hands_over_first() -> Result<()> {
    let (mut cluster, _) = start().await?;
    // Restarts all nodes to empty their page caches, so that reads go to the base files.
    cluster.kill_all()?;
    for id in 1..=3 {
        cluster.restart(id)?;
    }
    let leader = cluster.wait_for_leader().await?;
    let page = damage(&cluster, leader)?;
    let client = Client::new(cluster.addresses(), Options::default())?;
    let all = "SELECT count(*), sum(length(name)) FROM goods";
    match client.at(cluster.address(leader))?.database("shop").query(all, params![]).await {
        Err(DriverError::Sqlite { code, message }) => {
            ensure!(code & 0xff == 11 && message.contains("damaged"), "{code} {message}");
        }
        other => anyhow::bail!("read from a damaged page: {other:?}"),
    }
    found_once(&cluster, leader, page)?;
    // The new leader answers, also for writes.
    let shop = client.database("shop");
    wait_for("another member to lead", async || {
        Ok(cluster.leader().await.filter(|now| *now != leader))
    })
    .await?;
    ensure!(cluster.log(leader).contains("handing leadership over"));
    shop.execute("INSERT INTO goods(name) VALUES ('more')", params![]).await?;
    let rows = shop.query("SELECT count(*) FROM goods", params![]).await?;
    ensure!(format!("{rows:?}").contains("20001"), "{rows:?}");
    client.database("other").execute("INSERT INTO t VALUES (1)", params![]).await?;
    repaired(&cluster, leader).await?;
    Ok(())
}

/// The copies of the leader and of one follower are damaged, and the third member is down. The
/// damaged follower would refuse a handover, and all databases would lose their leader.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_damaged_leader_keeps_leading_without_a_successor() -> Result<()> {
    let (mut cluster, _) = start().await?;
    // Restarts all nodes to empty their page caches, so that reads go to the base files.
    cluster.kill_all()?;
    for id in 1..=3 {
        cluster.restart(id)?;
    }
    let leader = cluster.wait_for_leader().await?;
    let mut followers = (1..=3).filter(|id| *id != leader);
    let damaged = followers.next().context("a follower")?;
    let away = followers.next().context("another follower")?;
    cluster.kill(away)?;
    damage(&cluster, damaged)?;
    let page = damage(&cluster, leader)?;
    let client = Client::new(cluster.addresses(), Options::default())?;
    // The follower finds its damage and asks the leader for the page. That makes the leader find
    // its own damage.
    let at = client.at(cluster.address(damaged))?;
    wait_for("the damage to be found", async || {
        // The deep digest makes the member read all pages. The request may fail if the member has
        // found the damage already.
        let _ = at.digest("shop", true).await;
        Ok(cluster.log(leader).contains("a copy is damaged here").then_some(()))
    })
    .await?;
    found_once(&cluster, damaged, page)?;
    found_once(&cluster, leader, page)?;
    let text = "none of the voters";
    wait_for("the leader to look for another one", async || {
        let log = cluster.log(leader);
        ensure!(
            !log.contains("handing leadership over"),
            "the leader hands over to a damaged member"
        );
        Ok(log.contains(text).then_some(()))
    })
    .await?;
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    for to in [0, damaged as u64] {
        client.database("other").execute("INSERT INTO t VALUES (1)", params![]).await?;
        let (code, refused) =
            raw.ask(&Request::Transfer { id: to }).await?.failure().context("")?;
        ensure!(code == 1 && refused.contains(text), "{code} {refused}");
    }
    client.database("other").execute("INSERT INTO t VALUES (1)", params![]).await?;
    ensure!(cluster.leader().await == Some(leader));

    // The cluster recovers when the member with the undamaged copy returns.
    cluster.restart(away)?;
    repaired(&cluster, leader).await?;
    repaired(&cluster, damaged).await?;
    ensure!(!cluster.log(leader).contains("no other node became leader"), "a handover failed");
    let shop = client.database("shop");
    shop.execute("INSERT INTO goods(name) VALUES ('more')", params![]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn different_damage_on_all_members_is_repaired() -> Result<()> {
    let (mut cluster, _) = start().await?;
    // Restarts all nodes to empty their page caches, so that reads go to the base files.
    cluster.kill_all()?;
    let mut pages = Vec::new();
    for id in 1..=3 {
        pages.push(damage_after(&cluster, id, id as u64)?);
        cluster.restart(id)?;
    }
    // The old client may not have noticed yet that its connections are closed.
    let client = cluster.client()?;
    client.database("other").execute("INSERT INTO t VALUES (1)", params![]).await?;
    for (id, page) in (1..=3).zip(pages) {
        let at = client.at(cluster.address(id))?;
        wait_for("the damage to be found", async || {
            // The deep digest makes the member read all pages. The request may fail if the member
            // has found the damage already.
            let _ = at.digest("shop", true).await;
            Ok(cluster.log(id).contains(&format!("page {page} does not match")).then_some(()))
        })
        .await?;
    }
    for id in 1..=3 {
        repaired(&cluster, id).await?;
    }
    let count = client.database("shop").query("SELECT count(*) FROM goods", params![]).await?;
    ensure!(format!("{count:?}").contains("20000"), "{count:?}");
    Ok(())
}

fn salvage(dir: &str) -> Result<std::process::Output> {
    Ok(std::process::Command::new(cluster_tests::program()?).args(["salvage", dir]).output()?)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_serves_what_is_whole_and_the_rest_can_be_salvaged() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let shop = client.database("shop");
    shop.execute("CREATE TABLE goods(id INTEGER PRIMARY KEY, name TEXT)", params![]).await?;
    let many = "INSERT INTO goods(name) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 \
                FROM n WHERE i < 20000) SELECT printf('a name of goods %06d', i) FROM n";
    shop.execute(many, params![]).await?;
    shop.execute("CREATE TABLE orders(id INTEGER PRIMARY KEY, n)", params![]).await?;
    client.at(cluster.address(1))?.checkpoint("shop").await?;
    cluster.kill(1)?;
    let page = damage(&cluster, 1)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    let all = "SELECT sum(length(name)) FROM goods";
    ensure!(cluster.raw("shop").await?.integer(all).await.is_err());
    // The node serves the undamaged pages only after its attempt at a repair has failed.
    wait_for("the rest to be served", async || {
        Ok(cluster.log(1).contains("the rest is served").then_some(()))
    })
    .await?;
    let mut raw = cluster.raw("shop").await?;
    for _ in 0..2 {
        let error = raw.integer(all).await.unwrap_err().to_string();
        ensure!(error.contains(&format!("page {page} does not match its hash")), "{error}");
        raw.run("INSERT INTO orders(n) VALUES (1)").await?;
        ensure!(raw.integer("SELECT count(*) FROM orders").await? > 0);
        ensure!(raw.integer("SELECT count(*) FROM goods WHERE id < 100").await? == 99);
    }
    let health = cluster.quire(&["health"])?;
    ensure!(
        !health.status.success() && format!("{health:?}").contains("quire salvage"),
        "{health:?}"
    );
    let dir = cluster.dir(1).to_str().context("a path")?.to_owned();
    let running = salvage(&dir)?;
    ensure!(running.status.code() == Some(2), "{running:?}");
    cluster.kill(1)?;
    let salvaged = salvage(&dir)?;
    let said = String::from_utf8_lossy(&salvaged.stdout).into_owned();
    ensure!(salvaged.status.success() && said.contains("1 of "), "{salvaged:?}");
    let file = format!("{dir}-salvaged/shop.db");
    let whole = rusqlite::Connection::open(&file)?;
    let orders: i64 = whole.query_row("SELECT count(*) FROM orders", [], |row| row.get(0))?;
    ensure!(orders == 2, "also what only the log had");
    ensure!(whole.query_row("SELECT sum(length(name)) FROM goods", [], |_| Ok(())).is_err());
    let again = salvage(&dir)?;
    ensure!(again.status.code() == Some(2), "it would overwrite something: {again:?}");
    Ok(())
}
