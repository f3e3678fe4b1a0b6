//! What health, the probes and the clients' errors say during an upgrade must be true.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::{Options, wait_for};

use super::fleet::{DATABASE, Fleet, WORDS};
use super::rollout::{passes, roll, wait_passes};
use crate::protocols::Http;

/// A member is dead. Every probe of the rollout passes, so health and clients must name that member.
#[tokio::test(flavor = "multi_thread")]
async fn the_awaited_member_is_named() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let new = fleet.new.clone();
    fleet.cluster.kill(2)?;
    for id in [3, 1] {
        fleet.upgrade(id, &new)?;
    }
    for id in [3, 1] {
        wait_passes(&fleet, id, "/readyz?rollout").await?;
        fleet.wait_says(id, "quire cluster remove 2").await?;
    }

    let named = format!("member 2 ({}, which does not answer", fleet.cluster.address(2));
    refused(&fleet.cluster.quire_at(1, &["health"])?, &named)?;
    let database = fleet.database()?.timeout(Duration::from_secs(1));
    let error = database.query("SELECT 1", ()).await.unwrap_err().to_string();
    ensure!(error.contains(&named), "{error}");
    Ok(())
}

/// All voters are killed in turn, and get the new build. The stand-by still has the old one.
#[tokio::test(flavor = "multi_thread")]
async fn the_only_open_gate_gets_to_lead() -> Result<()> {
    let mut fleet = Fleet::old_with(Options::new(4)).await?;
    fleet.wait_open(&[4]).await?;
    let (new, roles) = (fleet.new.clone(), fleet.cluster.roles().await);
    let (voters, standby): (Vec<usize>, Vec<usize>) =
        (1..=4).partition(|id| roles.as_bytes()[id - 1] == b'V');
    for id in voters {
        fleet.cluster.kill(id)?;
        fleet.install(id, &new);
        fleet.cluster.restart(id)?;
        wait_passes(&fleet, id, "/readyz?rollout").await?;
    }

    fleet.database()?.execute("CREATE TABLE served(x)", ()).await?;
    assert_eq!([fleet.cluster.wait_for_leader().await?], standby[..]);
    Ok(())
}

/// A compatible update takes many times as long as a writer would wait for another writer.
#[tokio::test(flavor = "multi_thread")]
async fn writers_wait_for_a_slow_compatible_update() -> Result<()> {
    const SLOW: &str = "CREATE TABLE slow AS WITH RECURSIVE n(i) AS
        (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 10000000) SELECT max(i) FROM n;";
    let options =
        Options::new(3).set("timeouts.busy", "300ms").set("timeouts.idle_writer", "200ms");
    let mut fleet = Fleet::old_with(options).await?;
    let files = [("0001_slow.sql", SLOW), ("compatible", "0001_slow.sql")];
    let slow = fleet.builds.make("slow", &["base"], &files)?;
    let mut http = Http::plain(fleet.cluster.address(1));
    http.rows(DATABASE, "CREATE TABLE written(x)").await?;

    fleet.upgrade(3, &slow)?;
    fleet.wait_says(3, "being migrated").await?;
    while !fleet.has_table("slow").await? {
        http.rows(DATABASE, "INSERT INTO written VALUES (1)").await?;
    }
    Ok(())
}

/// A compatible update was applied and taken back. A hotfix then takes its number.
#[tokio::test(flavor = "multi_thread")]
async fn a_hotfix_with_a_used_number_is_told_where_to_go() -> Result<()> {
    let mut fleet = Fleet::old_with(Options::new(3).set("schema.when_gate_fails", "wait")).await?;
    let files = [("0001_words.sql", WORDS), ("compatible", "0001_words.sql")];
    let listed = fleet.builds.make("listed", &["base"], &files)?;
    let hotfix =
        fleet.builds.make("hotfix", &["base"], &[("0001_fix.sql", "CREATE TABLE f(x);")])?;
    roll(&mut fleet, &[3], &listed).await?;
    fleet.upgrade(3, &hotfix)?;
    fleet.wait_says(3, "or with another file of that number").await
}

/// A release ends two of three members. The rollout of the corrected one begins at the third, which
/// finds no leader. Its probe must let the rollout reach the others, but health must not pass.
#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_reaches_the_members_that_a_release_has_ended() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let old = fleet.old.clone();
    fleet.cluster.kill_all()?;

    fleet.cluster.restart(3)?;
    wait_passes(&fleet, 3, "/readyz?rollout&own").await?;
    ensure!(!passes(&fleet, 3, "/readyz").await);
    refused(&fleet.cluster.quire_at(3, &["health"])?, "no leader")?;
    for id in [2, 1] {
        fleet.install(id, &old);
        fleet.cluster.restart(id)?;
        wait_passes(&fleet, id, "/readyz?rollout&own").await?;
    }
    fleet.wait_open(&[1, 2, 3]).await
}

/// A removed member starts again on its old directory, as a pod does on its old volume.
#[tokio::test(flavor = "multi_thread")]
async fn health_of_a_removed_member_begins_with_the_removal() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    run(&fleet.cluster, &["cluster", "remove", "3"])?;
    fleet.cluster.stop(3)?;
    fleet.cluster.restart(3)?;
    let mut said = String::new();
    let waited = wait_for("the removal in health", async || {
        let health = fleet.cluster.quire_at(3, &["health", "--rollout"])?;
        ensure!(!health.status.success(), "a removed member lets a rollout go on");
        said = String::from_utf8(health.stderr)?;
        Ok((said.contains("delete its volume claim") && !said.contains("no leader")).then_some(()))
    });
    let waited = waited.await;
    ensure!(waited.is_ok(), "{said}");
    Ok(())
}
