//! Members that hold many databases: their open files, and their return after an absence.

use std::os::unix::fs::MetadataExt as _;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};

use super::{names, number, on_each, stderr};
use crate::protocols::{follower, logged};

/// Waits until the member `id` has the leader's digest of each database.
async fn catches_up(cluster: &Cluster, id: usize, names: &[String]) -> Result<()> {
    let leader = cluster.client()?;
    let member = leader.at(cluster.address(id))?;
    for name in names.iter().rev() {
        let expected = leader.digest(name, false).await?.value();
        let has_it = async || {
            let digest = member.digest(name, true).await.ok();
            Ok(digest.filter(|it| it.value() == expected).map(drop))
        };
        wait_for(name, has_it).await?;
    }
    ensure!(!cluster.log(id).contains("damaged"), "{}", cluster.log(id));
    Ok(())
}

/// Above 128 MiB, waiting pages spill to the disk. With an open file for each database, writes
/// would fail, and a returning member could not catch up.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn many_active_databases_need_few_open_files() -> Result<()> {
    // No checkpoint frees the waiting pages before they spill.
    let options = Options::new(3)
        .set("limits.databases", "5000")
        .set("limits.overlay_bytes", "1GiB")
        .set("limits.log_keep_bytes", "1GiB");
    let mut cluster = Cluster::start_with(Options { files_max: Some(1024), ..options }).await?;
    let away = follower(&cluster).await?;
    cluster.kill(away)?;

    let names = names(4000);
    on_each(&cluster.client()?, &names, "CREATE TABLE t AS SELECT randomblob(130000)").await?;
    cluster.restart(away)?;
    catches_up(&cluster, away, &names).await
}

/// Kills a follower, and changes the database `changed` until the follower needs a snapshot.
async fn leave_behind(cluster: &mut Cluster, changed: &str) -> Result<usize> {
    cluster.checkpoint(changed).await?;
    let away = follower(cluster).await?;
    cluster.kill(away)?;

    let log = cluster.dir(cluster.wait_for_leader().await?).join("log");
    let segments = cluster_tests::file_names(&log)?;
    let client = cluster.client()?;
    let is_purged = async || {
        on_each(&client, &[changed], "UPDATE t SET body = randomblob(length(body))").await?;
        let mut old = segments.iter().filter(|name| name.ends_with(".seg"));
        Ok(old.all(|name| !log.join(name).exists()).then_some(()))
    };
    wait_for("the log to be purged", is_purged).await?;
    Ok(away)
}

fn with_short_log() -> Options {
    Options::new(3).set("limits.log_keep_bytes", "2MiB").set("limits.log_segment_bytes", "1MiB")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_leaves_the_files_of_unchanged_databases() -> Result<()> {
    let mut cluster = Cluster::start_with(with_short_log()).await?;
    let names = names(20);
    let create = "CREATE TABLE t AS SELECT randomblob(300000) AS body";
    on_each(&cluster.client()?, &names, create).await?;
    for id in cluster.all() {
        catches_up(&cluster, id, &names).await?;
    }
    let away = leave_behind(&mut cluster, "t_0007").await?;

    let databases = cluster.dir(away).join("databases");
    let identity = |name: &String| -> Result<_> {
        let file = databases.join(format!("{name}.db")).metadata()?;
        Ok((file.ino(), file.modified()?))
    };
    let before: Vec<_> = names.iter().map(identity).collect::<Result<_>>()?;
    cluster.restart(away)?;
    logged(&cluster, away, "the snapshot is installed").await?;
    for (name, before) in names.iter().zip(before) {
        assert_eq!(identity(name)? == before, name != "t_0007", "{name}");
    }

    // The kept files take later writes, and are whole after a crash.
    on_each(&cluster.client()?, &names, "INSERT INTO t VALUES(1)").await?;
    cluster.checkpoint("t_0000").await?;
    cluster.kill(away)?;
    cluster.restart(away)?;
    catches_up(&cluster, away, &names).await
}

/// A member without room for a snapshot must not say that it is catching up.
#[tokio::test(flavor = "multi_thread")]
async fn health_names_the_space_that_a_snapshot_lacks() -> Result<()> {
    let mut cluster = Cluster::start_with(with_short_log()).await?;
    let client = cluster.client()?;
    on_each(&client, &["small"], "CREATE TABLE t AS SELECT randomblob(300000) AS body").await?;
    let away = leave_behind(&mut cluster, "small").await?;
    on_each(&client, &["large"], "CREATE TABLE t(body)").await?;
    // At once, the last writer could wait for longer than its busy timeout.
    for _ in 0..8 {
        on_each(&client, &["large"], "INSERT INTO t VALUES(zeroblob(7000000))").await?;
    }

    cluster.flag(away, &["--set", "limits.disk_budget=50MiB"]);
    cluster.restart(away)?;
    let cause = "cannot receive a snapshot: a second copy of the databases that differ needs 5";
    let names_cause = async || {
        let health = ["health", "--timeout", "1s", "--server", cluster.address(away)];
        let output = cluster_tests::commands::quire()?.args(health).output()?;
        Ok((!output.status.success() && stderr(&output).contains(cause)).then_some(()))
    };
    wait_for(cause, names_cause).await?;

    cluster.kill(away)?;
    cluster.clear_flags(away);
    cluster.restart(away)?;
    catches_up(&cluster, away, &["small".to_owned(), "large".to_owned()]).await?;
    assert_eq!(number(&cluster, "large", "SELECT count(*) FROM t").await?, 8);
    Ok(())
}
