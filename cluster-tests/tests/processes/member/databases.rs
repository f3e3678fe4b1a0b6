//! Creating, renaming and dropping whole databases: what their clients are told, and what happens
//! to their files on every member.

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::raw::query_sql;
use cluster_tests::{Cluster, Options, wait_for};
use quire_client::ReadLevel;

use crate::cli::import::{CLUSTER, failed, integer};

async fn exists(cluster: &Cluster, name: &str) -> Result<bool> {
    Ok(cluster.client()?.databases().await?.iter().any(|other| other == name))
}

/// Creates a database with one row that holds `n`.
async fn create(cluster: &Cluster, name: &str, n: i64) -> Result<()> {
    cluster.raw(name).await?.run(&format!("CREATE TABLE t AS SELECT {n} AS n")).await.map(drop)
}

/// A user misspells a name in each command that takes one. Here `--create` creates the database,
/// and so does the Open of a dqlite client.
#[tokio::test(flavor = "multi_thread")]
async fn a_typing_error_creates_nothing() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let path = cluster.scratch("sohp");
    refused(&cluster.quire(&["sql", "sohp", "INSERT INTO t VALUES(1)"])?, "--create")?;
    for command in [
        &["sql", "sohp", "SELECT 1"][..],
        &["sql", "--read", "local", "sohp", ".tables"],
        &["dump", "sohp", &path],
        &["backup", "sohp", &path],
        &["database", "rename", "sohp", "other"],
        &["database", "drop", "sohp"],
    ] {
        refused(&cluster.quire(command)?, "sohp")?;
    }
    ensure!(!cluster.quire(&["digest", "sohp"])?.status.success());
    ensure!(!exists(&cluster, "sohp").await? && !fs::exists(&path)?);

    run(&cluster, &["sql", "--create", "sohp", "CREATE TABLE t(a)"])?;
    cluster.raw("opened").await?;
    ensure!(exists(&cluster, "sohp").await? && exists(&cluster, "opened").await?);
    Ok(())
}

/// A user manages databases without leaving the shell. A name that is in use is never taken.
#[tokio::test(flavor = "multi_thread")]
async fn the_shell_lists_creates_renames_and_drops() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    run(&cluster, &["database", "create", "home"])?;
    let shell = |text: &str| run(&cluster, &["sql", "--mode", "csv", "home", text]);
    let has = |listed: &str, name: &str| listed.contains(&format!("\n{name},"));
    let listed = shell(".database create draft\n.databases")?;
    ensure!(has(&listed, "home") && has(&listed, "draft"), "{listed}");
    for taken in [".database create draft", ".database rename draft home"] {
        refused(&cluster.quire(&["sql", "home", taken])?, "exists already")?;
    }
    let listed = shell(".database rename draft final\n.databases")?;
    ensure!(has(&listed, "final") && !has(&listed, "draft"), "{listed}");
    shell(".database drop final")?;
    let listed = run(&cluster, &["database", "list", "--mode", "csv"])?;
    ensure!(has(&listed, "home") && !has(&listed, "final"), "{listed}");
    Ok(())
}

/// An operator drops a database that three clients use. One runs an endless query, one has an open
/// transaction, and one is idle. Each is told why it fails, and none brings the database back.
#[tokio::test(flavor = "multi_thread")]
async fn a_drop_ends_statements_transactions_and_idle_sessions() -> Result<()> {
    const ENDLESS: &str = "WITH RECURSIVE endless(i) AS \
        (SELECT n FROM t UNION ALL SELECT i + 1 FROM endless) SELECT count(*) FROM endless";
    let cluster = CLUSTER.get().await?;
    create(&cluster, "used", 1).await?;
    let mut idle = cluster.raw("used").await?;
    assert_eq!(idle.integer("SELECT n FROM t").await?, 1);
    let mut running = cluster.raw("used").await?;
    running.send(&[query_sql(ENDLESS)]).await?;
    wait_for("the query to run", async || {
        Ok(run(&cluster, &["sessions"])?.contains("RECURSIVE endless").then_some(()))
    })
    .await?;
    let mut writer = cluster.raw("used").await?;
    writer.run("BEGIN; INSERT INTO t VALUES(2)").await?;

    run(&cluster, &["database", "drop", "used"])?;
    failed(&running.answer().await?, "the database used was dropped")?;
    failed(&writer.exec("COMMIT").await?, "the database used was dropped")?;
    failed(&idle.query("SELECT n FROM t").await?, "the database used was dropped")?;
    failed(&idle.exec("CREATE TABLE u(n)").await?, "the database used was dropped")?;
    ensure!(!exists(&cluster, "used").await?);

    run(&cluster, &["database", "create", "used"])?;
    assert_eq!(integer(&cluster, "used", "SELECT count(*) FROM sqlite_schema").await?, 0);
    Ok(())
}

/// Returns the files of the database `name` that node `id` has on its disk, or has open. An open
/// file takes disk space even after it is deleted.
fn traces(cluster: &Cluster, id: usize, name: &str) -> Result<Vec<String>> {
    let mut paths: Vec<String> =
        cluster.database_files(id)?.iter().map(|file| format!("/databases/{file}")).collect();
    for descriptor in fs::read_dir(format!("/proc/{}/fd", cluster.pid(id).unwrap_or(0)))? {
        // The node may close a descriptor at any moment.
        let target = fs::read_link(descriptor?.path()).unwrap_or_default();
        paths.push(target.display().to_string());
    }
    paths.retain(|path| path.contains(&format!("/databases/{name}.")));
    Ok(paths)
}

async fn wait_until_gone(cluster: &Cluster, name: &str) -> Result<()> {
    for id in cluster.running() {
        let what = format!("node {id} to give up the files of {name}");
        let gone =
            wait_for(&what, async || Ok(traces(cluster, id, name)?.is_empty().then_some(())));
        ensure!(gone.await.is_ok(), "node {id} still has {:?}", traces(cluster, id, name)?);
    }
    Ok(())
}

/// Two databases are dropped while a member is down, and while idle sessions have them open on the
/// other members. The member learns of one drop from the log, and of the other from a snapshot.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_files_of_a_dropped_database_leave_every_member() -> Result<()> {
    const INSTALLED: &str = "the snapshot is installed";
    let options =
        Options::new(3).set("limits.log_keep_bytes", "2MiB").set("limits.overlay_bytes", "2MiB");
    let mut cluster = Cluster::start_with(options).await?;
    let (client, mut idle) = (cluster.client()?, Vec::new());
    for name in ["stays", "early", "late"] {
        create(&cluster, name, 1).await?;
        run(&cluster, &["digest", name])?;
        cluster.checkpoint(name).await?;
        for id in cluster.all() {
            let there = client.at(cluster.address(id))?.database(name).read_level(ReadLevel::Local);
            there.query("SELECT n FROM t", ()).await?;
            idle.push(there);
            ensure!(cluster.database_files(id)?.contains(&format!("{name}.db")));
        }
    }
    let away = cluster.wait_for_leader().await? % 3 + 1;
    let before = cluster.log(away).len();

    cluster.kill(away)?;
    run(&cluster, &["database", "drop", "early"])?;
    wait_until_gone(&cluster, "early").await?;
    cluster.restart(away)?;
    wait_until_gone(&cluster, "early").await?;
    ensure!(!cluster.log(away)[before..].contains(INSTALLED), "the log was not enough");

    cluster.kill(away)?;
    run(&cluster, &["database", "drop", "late"])?;
    for _ in 0..40 {
        client.database("stays").execute("INSERT INTO t VALUES(randomblob(1000000))", ()).await?;
    }
    let segment = cluster.dir(cluster.wait_for_leader().await?).join("log/0000000000000001.seg");
    wait_for("the log to be purged", async || Ok((!segment.exists()).then_some(()))).await?;
    cluster.restart(away)?;
    wait_for("a snapshot", async || Ok(cluster.log(away)[before..].find(INSTALLED))).await?;
    wait_until_gone(&cluster, "late").await?;
    run(&cluster, &["digest", "--deep", "stays"])?;
    assert_eq!(client.databases().await?, ["stays"]);
    Ok(())
}

/// An operator renames one database, and exchanges the names of two others. All nodes are killed
/// at once afterwards. In the end each file has the name of its database, and holds its data.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn renamed_databases_keep_their_data_and_their_files_follow() -> Result<()> {
    const AFTER: [(&str, i64); 3] = [("blue", 2), ("green", 1), ("new", 3)];
    let mut cluster = Cluster::start(3).await?;
    for (name, n) in [("blue", 1), ("green", 2), ("old", 3)] {
        create(&cluster, name, n).await?;
        run(&cluster, &["digest", name])?;
        cluster.checkpoint(name).await?;
    }
    let mut idle = cluster.raw("old").await?;
    for (from, to) in [("old", "new"), ("blue", "aside"), ("green", "blue"), ("aside", "green")] {
        cluster.client()?.rename_database(from, to).await?;
    }
    failed(&idle.query("SELECT n FROM t").await?, "the database old was renamed")?;
    // The first restart has the renamings in its log. The second one has them in its checkpoint.
    for round in 1..=2 {
        for (name, _) in AFTER {
            cluster.client()?.database(name).execute("UPDATE t SET n = n + 10", ()).await?;
        }
        cluster.kill_all()?;
        (1..=3).try_for_each(|id| cluster.restart(id))?;
        cluster.wait_for_leader().await?;
        for (name, n) in AFTER {
            assert_eq!(integer(&cluster, name, "SELECT n FROM t").await?, n + 10 * round, "{name}");
            run(&cluster, &["digest", "--deep", name])?;
        }
        cluster.checkpoint("new").await?;
    }
    for id in cluster.all() {
        let mut files = cluster.database_files(id)?;
        files.retain(|file| !file.ends_with(".sum"));
        assert_eq!(files, ["blue.db", "green.db", "new.db"], "node {id}");
        for (name, n) in AFTER {
            let file =
                rusqlite::Connection::open(cluster.dir(id).join(format!("databases/{name}.db")))?;
            assert_eq!(
                file.query_row("SELECT n FROM t", [], |row| row.get(0)),
                Ok(n + 20),
                "{name}"
            );
        }
    }
    Ok(())
}
