//! An operator uses the commands while a member is frozen or dead.

use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cluster_tests::commands::{printed, run};
use cluster_tests::{Cluster, quire_on, wait_for};
use serde_json::Value;

use crate::protocols::{Http, follower};

/// Far below the commands' own time limits, and generous on a busy machine.
const SOON: Duration = Duration::from_secs(15);

/// Returns all addresses, with that of `first` at the start.
fn servers_from(cluster: &Cluster, first: usize) -> String {
    let others = cluster.all().filter(|id| *id != first);
    let all: Vec<&str> = [first].into_iter().chain(others).map(|id| cluster.address(id)).collect();
    all.join(",")
}

fn soon(servers: &str, line: &str) -> Result<Output> {
    let began = Instant::now();
    let output = quire_on(servers, &line.split(' ').collect::<Vec<_>>())?;
    ensure!(began.elapsed() < SOON, "`{line}` took {:?}: {output:?}", began.elapsed());
    Ok(output)
}

/// Checks the exit code, and that stdout or stderr has `words`.
pub fn says(output: &Output, code: i32, words: &str) -> Result<()> {
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(code) && said.contains(words), "{words}: {output:?}");
    Ok(())
}

/// The leader freezes, and is the first of `--server`. The commands that use HTTP must not wait for
/// it until their time limit. They must use another member, and make each change once.
#[tokio::test(flavor = "multi_thread")]
async fn commands_pass_over_a_frozen_member() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a)"])?;
    run(&cluster, &["archive", "on", "shop", &cluster.scratch("archive")])?;
    run(&cluster, &["user", "add", "ann", "--role", "read"])?;
    // Each follower now has an open connection to the leader.
    for id in cluster.all() {
        printed(&cluster.quire_at(id, &["archive", "status"])?)?;
    }

    let frozen = cluster.wait_for_leader().await?;
    let servers = servers_from(&cluster, frozen);
    cluster.pause(frozen)?;
    says(&soon(&servers, "user token ann --valid-for 6m")?, 0, "expires in 6 minutes")?;
    for (line, words) in [
        ("user list", "ann"),
        ("archive status", "shop"),
        ("history shop", "open"),
        ("sql --as-of latest shop SELECT(41+1)", "42"),
        ("changes on shop", "recorded"),
    ] {
        says(&soon(&servers, line)?, 0, words)?;
    }

    // The old leader now reads what was sent to it.
    cluster.resume(frozen)?;
    let leader = cluster.wait_for_leader().await?;
    let users = Http::plain(cluster.address(leader)).ok("GET /users", "").await?;
    let ann = users["users"].as_array().into_iter().flatten().find(|it| it["name"] == "ann");
    assert_eq!(ann.and_then(|ann| ann["tokens"].as_array()).map(Vec::len), Some(1), "{users}");
    Ok(())
}

/// A command that needs the frozen member itself fails soon. It must not set a weight when the
/// member wakes up, long after the command has failed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn commands_name_a_frozen_member_that_they_need() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a)"])?;
    let frozen = follower(&cluster).await?;
    let address = cluster.address(frozen).to_owned();
    let servers = servers_from(&cluster, frozen);

    cluster.pause(frozen)?;
    for (line, code) in [
        (format!("cluster weight {frozen} 7"), 1),
        (format!("cluster describe {frozen}"), 1),
        (format!("sessions end {frozen}.1"), 1),
        (format!("dump shop {} --at {address}", cluster.scratch("shop.db")), 1),
        (format!("backup shop {} --at {address}", cluster.scratch("backups")), 1),
        ("digest shop".to_owned(), 1),
        ("top".to_owned(), 0),
    ] {
        says(&soon(&servers, &line)?, code, "does not answer")?;
    }
    says(&soon(&servers, "sessions")?, 0, "did not list its sessions")?;

    cluster.resume(frozen)?;
    let described = run(&cluster, &["cluster", "describe", &address, "--json"])?;
    assert_eq!(serde_json::from_str::<Value>(&described)?["weight"], 0);
    Ok(())
}

/// One of three members is dead, so the next failure stops all writes. Monitoring must see that.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_member_is_a_warning_until_it_is_back() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a)"])?;
    let dead = follower(&cluster).await?;
    let missing = format!("member {dead} ({}) does not answer", cluster.address(dead));
    cluster.kill(dead)?;

    says(&cluster.quire(&["cluster", "list"])?, 0, &format!("warning: {missing}"))?;
    says(&cluster.quire(&["cluster", "list", "--json"])?, 0, "\"answers\":false")?;
    says(&cluster.quire(&["cluster", "list", "--strict"])?, 1, &missing)?;
    let digest = cluster.quire(&["digest", "shop"])?;
    says(&digest, 1, &format!("member {dead} was not compared"))?;
    says(&digest, 1, cluster.address(cluster.running()[0]))?;

    let warning = format!("{missing}; writes stop if another voter fails");
    for id in cluster.running() {
        wait_for("a warning", async || {
            Ok(says(&cluster.quire_at(id, &["health", "--strict"])?, 1, &warning).ok())
        })
        .await?;
        // A probe must not take the remaining members out of service.
        says(&cluster.quire_at(id, &["health"])?, 0, "ok")?;
    }

    cluster.restart(dead)?;
    wait_for("the warning to end", async || {
        Ok(cluster.quire(&["health", "--strict"])?.status.success().then_some(()))
    })
    .await?;
    run(&cluster, &["cluster", "list", "--strict"]).map(drop)
}

/// Two of three members freeze. A request waits 5 s for a leader, and the third member must refuse
/// it soon after.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn http_refuses_in_time_without_a_majority() -> Result<()> {
    const REFUSED_WITHIN: Duration = Duration::from_secs(8);

    for survivor_leads in [false, true] {
        let mut cluster = Cluster::start(3).await?;
        let survivor = if survivor_leads {
            cluster.wait_for_leader().await?
        } else {
            follower(&cluster).await?
        };
        let mut http = Http::plain(cluster.address(survivor));
        http.create("shop", "CREATE TABLE t(a)").await?;
        for id in cluster.all().filter(|id| *id != survivor).collect::<Vec<_>>() {
            cluster.pause(id)?;
        }

        for sql in ["SELECT * FROM t", "INSERT INTO t VALUES(1)", "SELECT * FROM t"] {
            let began = Instant::now();
            let reply = http.send("POST /db/shop/query", sql).await?;
            let took = began.elapsed();
            println!("{sql}, at the leader: {survivor_leads}: {took:.1?}");
            reply.refuses(503, "NOT_LEADER")?;
            ensure!(took < REFUSED_WITHIN, "{sql} took {took:?}");
        }
    }
    Ok(())
}

/// Two of three members are dead. The last leader keeps its title, but no command may present it as
/// a leader, and a rehearsal of a restore must fail.
#[tokio::test(flavor = "multi_thread")]
async fn commands_name_no_leader_without_a_quorum() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let backups = cluster.scratch("backups");
    run(&cluster, &["sql", "shop", "CREATE TABLE t(a)"])?;
    run(&cluster, &["backup", "shop", &backups])?;
    let leader = cluster.wait_for_leader().await?;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id)?;
    }

    let server = cluster.address(leader);
    let refuses = || says(&soon(server, "cluster leader --timeout 1s")?, 1, "no leader");
    wait_for("the loss of the quorum", async || Ok(refuses().ok())).await?;
    says(&soon(server, "cluster list --timeout 3s")?, 0, "No member leads")?;
    let restore = format!("restore shop {backups} --replace --dry-run --timeout 1s");
    says(&soon(server, &restore)?, 1, "would refuse")
}
