//! A closed gate keeps clients from one database. It costs no vote, and stops no operator.

use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::Options;
use cluster_tests::commands::{refused, run};
use cluster_tests::tools::last_release;

use super::fleet::{BEHIND, DATABASE, Fleet, Writer, waits_for};

/// The last node migrates with a corrected update. The two that have waited with the failing text
/// must go on voting, even without any option.
#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_update_ends_no_running_node() -> Result<()> {
    let mut fleet = Fleet::unrehearsed().await?;
    let fixed = fleet.new.clone();
    let updates = [("0001_words.sql", "INSERT INTO absent VALUES (1);")];
    let bad = fleet.builds.make("bad", &["base", "words"], &updates)?;
    for id in [3, 2] {
        fleet.upgrade(id, &bad)?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    fleet.upgrade(1, &fixed)?;
    for id in [3, 2] {
        fleet.wait_says(id, "another text of 0001_words.sql").await?;
        // The last node was restarted. During an election, the probe would say that instead.
        fleet.cluster.wait_for_leader().await?;
        refused(&fleet.cluster.quire_at(id, &["health", "--rollout"])?, "restart this node")?;
    }

    let status = run(&fleet.cluster, &["schema", "status"])?;
    assert_eq!(status.matches("Blocked: its gate is closed").count(), 2, "{status}");

    let mut writer = Writer::start(fleet.database()?).await?;
    for id in [3, 2] {
        writer.wait_progress().await?;
        fleet.upgrade(id, &fixed)?;
        fleet.wait_open(&[id]).await?;
    }
    writer.finish(&fleet.database()?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_and_other_databases_work_while_no_gate_is_open() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    fleet.database()?.execute("CREATE TABLE t AS SELECT 7 AS x", ()).await?;
    for id in [3, 2] {
        fleet.upgrade(id, &fleet.new.clone())?;
        fleet.wait_gate(id, &waits_for(id - 1)).await?;
    }
    fleet.cluster.kill(1)?;
    let cluster = &fleet.cluster;
    let follower = if cluster.wait_for_leader().await? == 2 { 3 } else { 2 };
    let mut http = TcpStream::connect(cluster.address(follower))?;
    let head = "POST /db/main/query HTTP/1.0\r\nHost: localhost\r\nContent-Length: 8";
    write!(http, "{head}\r\n\r\nSELECT 1")?;
    let answer = std::io::read_to_string(http)?;
    ensure!(answer.contains(&waits_for(1)), "{answer}");

    let [dump, backup] = ["main.db", "main.db.zst"].map(|name| cluster.scratch(name));
    run(cluster, &["dump", DATABASE, &dump])?;
    run(cluster, &["backup", DATABASE, &backup])?;
    run(cluster, &["import", "dumped", &dump])?;
    run(cluster, &["restore", "restored", &backup])?;
    run(cluster, &["database", "copy", DATABASE, "copied"])?;
    for name in ["dumped", "restored", "copied"] {
        let database = cluster.client()?.database(name);
        assert_eq!(database.execute("DELETE FROM t WHERE x = 7", ()).await?.rows_affected, 1);
    }
    ensure!(run(cluster, &["schema", "status"])?.contains("Blocked"));
    let removed = cluster.quire(&["schema", "remove", "1", "--database", DATABASE])?;
    refused(&removed, "quire cluster remove 1")
}

/// Follows docs/upgrades.md: after a migration, the old build comes first, and then the copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_takes_a_migration_back() -> Result<()> {
    let mut fleet = Fleet::old_with(Options::new(3).set("schema.when_gate_fails", "wait")).await?;
    let copy = fleet.cluster.scratch("before.db");
    run(&fleet.cluster, &["dump", DATABASE, &copy])?;
    fleet.upgrade_all(&fleet.new.clone()).await?;
    for id in [3, 2, 1] {
        fleet.upgrade(id, &fleet.old.clone())?;
        fleet.wait_gate(id, BEHIND).await?;
    }
    run(&fleet.cluster, &["import", DATABASE, &copy, "--replace"])?;
    fleet.wait_open(&[1, 2, 3]).await?;
    fleet.check_migrated(&[2]).await
}

/// An old copy is imported while a node is down, so its migration must wait. A client that is
/// already connected must not write into the old schema meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_gate_that_closes_holds_connected_clients_back() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let copy = fleet.cluster.scratch("before.db");
    fleet.database()?.execute("CREATE TABLE t(x)", ()).await?;
    run(&fleet.cluster, &["dump", DATABASE, &copy])?;
    fleet.upgrade_all(&fleet.new.clone()).await?;
    fleet.cluster.stop(3)?;
    let connected = fleet.database()?;
    connected.execute("INSERT INTO t VALUES (1)", ()).await?;

    run(&fleet.cluster, &["import", DATABASE, &copy, "--replace"])?;
    let hasty = connected.clone().timeout(Duration::from_secs(1));
    ensure!(hasty.execute("INSERT INTO t VALUES (2)", ()).await.is_err());
    fleet.cluster.restart(3)?;
    assert_eq!(connected.query_as::<u64>("SELECT count(*) FROM t, words", ()).await?, [0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_have_lost_their_rows_register_again() -> Result<()> {
    let fleet = Fleet::old().await?;
    fleet.database()?.execute("DELETE FROM quire_nodes WHERE id > 1", ()).await?;
    fleet.wait_all_online((2, 1)).await?;
    fleet.wait_open(&[1, 2, 3]).await
}

/// A node of the last release serves and leads beside new ones. It knows the marks too, so a
/// compatible update does not wait for it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_gate_of_the_last_release_works_beside_new_ones() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let old = fleet.old.clone();
    let new = fleet.builds.make("listed", &["base"], &[("0001_words.sql", super::WORDS)])?;
    std::fs::write(new.join("compatible"), "0001_words.sql\n")?;
    let mut writer = Writer::start(fleet.database()?).await?;

    fleet.cluster.run_program(last_release()?);
    fleet.upgrade(1, &old)?;
    fleet.wait_open(&[1]).await?;
    fleet.cluster.transfer(Some(1)).await?;
    fleet.cluster.upgrade();
    fleet.upgrade(3, &new)?;
    fleet.wait_open(&[1, 2, 3]).await?;
    writer.wait_progress().await?;
    assert_eq!(fleet.words().await?, ["first"]);
    writer.finish(&fleet.database()?).await
}
