//! Backups to a store that is strict, busy or faulty.

use std::process::{Command, Output};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, refused, run};
use cluster_tests::{Cluster, Options, free_address, program, wait_for};

use super::store::{self, DESTINATION, Store};
use super::{schedule, wait_for_alarm, wait_for_error, wait_for_success};
use crate::cli::import::integer;

async fn start(nodes: usize) -> Result<(Store, Cluster)> {
    let store = Store::start().await?;
    let options = Options { environment: store.environment(), ..Options::new(nodes) };
    let cluster = Cluster::start_with(options).await?;
    run(&cluster, &["sql", "--create", "shop", "CREATE TABLE t AS SELECT 7 AS n"])?;
    Ok((store, cluster))
}

fn quire(store: &Store, cluster: &Cluster, words: &str) -> Result<Output> {
    let mut command = Command::new(program()?);
    command.args(words.split(' ')).args(["--server", &cluster.servers()]);
    command.envs(store.environment()).output().context("quire")
}

/// The store damages each upload, and refuses to delete it. The second member must not take the
/// first one's file for a success. Later the store only refuses to delete, and at last it works.
/// The operator is told the truth at each step.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_schedule_succeeds_only_with_a_backup_that_was_read_back() -> Result<()> {
    let (store, cluster) = start(3).await?;
    store.bucket().changes_a_byte = true;
    store.bucket().refuses_deletes = true;
    schedule(&cluster, "shop", DESTINATION, "1h", "1")?;
    assert_eq!(wait_for_error(&cluster, "is damaged").await?.succeeded_ms, 0);
    refused(&cluster.quire(&["backup", "schedule", "list"])?, "the last backup of shop")?;
    wait_for_alarm(&cluster, true).await?;
    let logs = || cluster.all().map(|id| cluster.log(id)).collect::<String>();
    ensure!(logs().matches("a scheduled backup failed on a member").count() >= 3, "{}", logs());

    store.bucket().changes_a_byte = false;
    schedule(&cluster, "shop", DESTINATION, "1s", "1")?;
    ensure!(wait_for_error(&cluster, "old backups cannot be removed").await?.succeeded_ms > 0);
    refused(&cluster.quire(&["backup", "schedule", "list"])?, "removal of old backups")?;
    ensure!(logs().contains("old scheduled backups pile up"));

    store.bucket().refuses_deletes = false;
    wait_for_success(&cluster).await?;
    wait_for_alarm(&cluster, false).await?;
    schedule(&cluster, "shop", DESTINATION, "1h", "1")?;
    wait_for("one backup to be left", async || Ok((store.keys().len() == 1).then_some(()))).await?;

    // Another prefix, because this store mixes two uploads that have one name.
    store.bucket().refuses_deletes = true;
    printed(&quire(&store, &cluster, "backup shop s3://b/q/own")?)?;
    let output = quire(&store, &cluster, "backup shop s3://b/q/own --keep 1")?;
    refused(&output, "old backups cannot be removed")?;
    Ok(())
}

/// The store takes a small write, and never answers it. The archive must not stop for minutes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_write_that_hangs_is_repeated_within_seconds() -> Result<()> {
    let (store, cluster) = start(1).await?;
    run(&cluster, &["archive", "on", "shop", DESTINATION])?;
    store.bucket().hanging.insert("PUT", 2);
    let began = Instant::now();
    run(&cluster, &["sql", "shop", "UPDATE t SET n = 8"])?;
    printed(&quire(&store, &cluster, "restore shop --as-of latest --into copy")?)?;
    assert_eq!(integer(&cluster, "copy", "SELECT n FROM t").await?, 8);
    assert_eq!(store.bucket().hanging["PUT"], 0);
    ensure!(began.elapsed() < Duration::from_secs(60));
    Ok(())
}

/// The key may use only the prefix, and the store knows only the plainest requests.
#[tokio::test(flavor = "multi_thread")]
async fn a_strict_or_busy_store_is_enough() -> Result<()> {
    let (store, cluster) = start(1).await?;
    let succeeds = |words: &str| printed(&quire(&store, &cluster, words)?);
    // The client keeps trying, even after six busy answers.
    store.bucket().busy.insert("PUT", 6);
    succeeds("backup shop s3://b/q")?;
    assert_eq!(store.bucket().busy["PUT"], 0);
    store.bucket().busy.insert("read", 6);
    succeeds("backup shop s3://b/q --keep 1")?;
    assert_eq!(store.bucket().busy["read"], 0);
    assert_eq!(succeeds("backup list s3://b/q --mode jsonl")?.lines().count(), 1);
    run(&cluster, &["sql", "shop", "DELETE FROM t"])?;
    succeeds("restore --replace shop s3://b/q")?;
    assert_eq!(integer(&cluster, "shop", "SELECT n FROM t").await?, 7);
    succeeds("backup shop s3://b/q/one.zst")?;
    refused(&quire(&store, &cluster, "backup shop s3://b/q/one.zst")?, "exists")?;

    // An upload that cannot be read back may be sound. It stays, and so does the older backup.
    store.bucket().refuses_reads = true;
    refused(&quire(&store, &cluster, "backup shop s3://b/q --keep 1")?, "cannot be read back")?;
    store.bucket().refuses_reads = false;
    assert_eq!(store.keys().len(), 3);
    for key in store.keys() {
        succeeds(&format!("backup verify s3://b/{key}"))?;
    }
    assert_eq!(store.bucket().strayed, [""; 0]);
    Ok(())
}

/// Patience is for a store that has answered. A typing error must not cost minutes.
#[test]
fn a_wrong_address_of_a_store_fails_soon() -> Result<()> {
    for (address, words) in [
        (free_address()?, "Connection refused"),
        (format!("{} ", free_address()?), "AWS_ENDPOINT_URL_S3 is"),
    ] {
        let (mut command, began) = (Command::new(program()?), Instant::now());
        command.args(["backup", "list", DESTINATION]).envs(store::environment(&address));
        refused(&command.output()?, words)?;
        ensure!(began.elapsed() < Duration::from_secs(60), "{:?}", began.elapsed());
    }
    Ok(())
}
