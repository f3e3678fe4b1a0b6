//! A killed node starts from its last checkpoint and the log after it. The start time does not
//! depend on the size or number of databases.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::Raw;
use cluster_tests::{Cluster, Options, wait_for};
use quire_client::{Database, Value};

const LARGE_BYTES: usize = 200 << 20;

const ROW_BYTES: usize = 2 << 20;

/// Limit of how many more bytes a node may read at its start with a large database than with a
/// small one. The extra bytes are log segments and page hashes.
const MORE_BYTES_MAX: u64 = 64 << 20;

fn bytes_read(pid: u32) -> Result<u64> {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    let line = io.lines().find(|line| line.starts_with("rchar:")).context("rchar")?;
    Ok(line.split_whitespace().nth(1).context("a number")?.parse()?)
}

/// Kills the only node and starts it again. Returns the bytes that the start has read.
async fn restart(cluster: &mut Cluster) -> Result<u64> {
    cluster.kill(1)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    bytes_read(cluster.pid(1).context("it runs")?)
}

/// Returns the number after `name=` in the node's last message about replaying the Raft log.
fn replayed(cluster: &Cluster, name: &str) -> Result<u64> {
    let log = cluster.log(1);
    let line = log
        .lines()
        .rfind(|line| line.contains("after the last checkpoint again"))
        .context("no line")?;
    let field = line.split_whitespace().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    Ok(field.context("no such field")?.parse()?)
}

async fn count(database: &Database) -> Result<Value> {
    Ok(database.query("SELECT count(*) FROM t", vec![]).await?.rows[0][0].clone())
}

fn bytes_in(dir: &Path) -> Result<u64> {
    std::fs::read_dir(dir)?.map(|entry| Ok(entry?.metadata()?.len())).sum()
}

#[tokio::test]
#[ignore = "long"]
async fn a_start_replays_the_logs_tail_and_does_not_grow_with_the_database() -> Result<()> {
    let options = Options::new(1).set("limits.log_keep_bytes", "1 MiB");
    let mut cluster = Cluster::start_with(options).await?;
    let database = cluster.client()?.database("large");
    database.execute("CREATE TABLE t(a BLOB)", vec![]).await?;
    database.execute("INSERT INTO t VALUES(x'00')", vec![]).await?;
    cluster.checkpoint("large").await?;
    let small = restart(&mut cluster).await?;

    let rows = LARGE_BYTES / ROW_BYTES;
    for _ in 0..rows {
        let params = vec![Value::from(i64::try_from(ROW_BYTES)?)];
        database.execute("INSERT INTO t VALUES(randomblob(?))", params).await?;
    }
    cluster.checkpoint("large").await?;
    let dir = cluster.dir(1).to_owned();
    // The node purges the log in the background. The test writes once more and waits for the purge.
    database.execute("INSERT INTO t VALUES(zeroblob(2000000))", vec![]).await?;
    wait_for("the log to be purged", async || {
        Ok((bytes_in(&dir.join("log"))? <= 64 << 20).then_some(()))
    })
    .await?;
    ensure!(bytes_in(&dir.join("databases"))? > LARGE_BYTES as u64);
    database.execute("INSERT INTO t VALUES(x'01')", vec![]).await?;
    let large = restart(&mut cluster).await?;
    let (entries, bytes) = (
        replayed(&cluster, "last")?.saturating_sub(replayed(&cluster, "first")?) + 1,
        replayed(&cluster, "bytes")?,
    );
    eprintln!(
        "a start reads {small} bytes with a small database, {large} with one of 200 MB; \
        {entries} entries of {bytes} bytes are applied again"
    );
    ensure!(
        large < small + MORE_BYTES_MAX,
        "a start reads {large} bytes, with a small one {small}"
    );
    assert_eq!(count(&database).await?, Value::Integer(i64::try_from(rows)? + 3));

    // Changes after the last checkpoint are only in the log.
    cluster.kill(1)?;
    cluster.restart(1)?;
    assert_eq!(count(&database).await?, Value::Integer(i64::try_from(rows)? + 3));
    ensure!(replayed(&cluster, "bytes")? > 0, "nothing was applied again");
    Ok(())
}

/// Inserts `number` through the node `leader`. After a failure, stores the current leader in
/// `leader` and tries again. The SQL is safe to repeat.
async fn add(cluster: &Cluster, leader: &mut usize, database: &str, number: usize) -> Result<()> {
    let text = format!(
        "CREATE TABLE IF NOT EXISTS t(n PRIMARY KEY); INSERT OR IGNORE INTO t VALUES ({number})"
    );
    wait_for("a write", async || {
        if let Ok(mut raw) = Raw::open(cluster.address(*leader), database).await
            && raw.exec(&text).await.is_ok_and(|said| said.failure().is_none())
        {
            return Ok(Some(()));
        }
        *leader = cluster.wait_for_leader().await?;
        Ok(None)
    })
    .await
}

fn threads(cluster: &Cluster, id: usize) -> Result<usize> {
    let pid = cluster.pid(id).context("a node that runs")?;
    Ok(std::fs::read_dir(format!("/proc/{pid}/task"))?.count())
}

/// With a limit of 260 open files, a node cannot keep two files open for each of 150 databases. It
/// must still apply the log entries that create them, also after a restart.
#[tokio::test]
#[ignore = "long"]
async fn names_without_end_do_not_end_a_node() -> Result<()> {
    const DATABASES: usize = 150;
    let mut options = Options::new(3).set("limits.databases", &DATABASES.to_string());
    options.files_max = Some(260);
    let mut cluster = Cluster::start_with(options).await?;
    let mut leader = cluster.wait_for_leader().await?;
    let name = |number: usize| format!("name{number}");
    let mut before = 0;
    for number in 0..DATABASES {
        add(&cluster, &mut leader, &name(number), 1).await?;
        if number == 10 {
            before = threads(&cluster, leader)?;
        }
    }
    let more = threads(&cluster, leader)?.saturating_sub(before);
    // Threads for SQL and files start on demand, up to a bound.
    ensure!(more <= 36, "{DATABASES} databases started {more} threads");

    let why =
        format!("there are {DATABASES} databases, as many as limits.databases allows: raise it");
    wait_for("the answer that there are too many", async || {
        let refused = cluster.raw("one_more").await.err();
        Ok(refused.filter(|error| error.to_string().contains(&why)))
    })
    .await?;

    // A checkpoint writes all databases to files. All databases must still work after a restart.
    cluster.checkpoint(&name(0)).await?;
    cluster.kill_all()?;
    for id in 1..=3 {
        cluster.restart(id)?;
    }
    for number in 0..DATABASES {
        add(&cluster, &mut leader, &name(number), 2).await?;
        let count = Raw::open(cluster.address(leader), &name(number))
            .await?
            .integer("SELECT count(*) FROM t")
            .await?;
        ensure!(count == 2, "{number}: {count} rows");
    }
    cluster.checkpoint(&name(0)).await?;
    for id in 1..=3 {
        ensure!(cluster.has_ended(id)?.is_none(), "node {id} has ended");
    }
    Ok(())
}

/// A directory that has a log must not count as new.
#[tokio::test]
async fn a_log_without_its_node_toml_is_not_used() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    cluster.raw("main").await?.run("CREATE TABLE t(n)").await?;
    cluster.kill(1)?;
    let (identity, aside) = (cluster.dir(1).join("node.toml"), cluster.dir(1).join("aside"));
    std::fs::rename(&identity, &aside)?;
    cluster.restart(1)?;
    assert_eq!(cluster.wait_for_end(1).await?, Some(2));
    let says = "has a log, but no node.toml";
    ensure!(cluster.log(1).contains(says) && !identity.exists(), "{}", cluster.log(1));
    std::fs::rename(&aside, &identity)?;
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    cluster.raw("main").await?.run("INSERT INTO t VALUES (1)").await?;
    Ok(())
}

/// `data/first-build.tar.gz` is the directory of a killed node of an early build (commit 30eaa2b).
/// It has a checkpoint and two later rows.
#[tokio::test]
async fn a_directory_of_an_early_build_opens() -> Result<()> {
    // A founder must not warn of a missing leader while it listens for an existing cluster.
    let mut cluster = Cluster::start_with(Options::new(1).set("timeouts.bootstrap", "2s")).await?;
    ensure!(!cluster.log(1).contains("WARN"), "{}", cluster.log(1));
    cluster.kill(1)?;
    let dir = cluster.dir(1).to_owned();
    std::fs::remove_dir_all(&dir)?;
    std::fs::create_dir(&dir)?;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("data/first-build.tar.gz");
    let unpacked = Command::new("tar").arg("-xzf").arg(file).arg("-C").arg(&dir).status()?;
    ensure!(unpacked.success(), "tar: {unpacked}");
    cluster.restart(1)?;
    cluster.wait_for_leader().await?;
    let mut raw = cluster.raw("shop").await?;
    assert_eq!(raw.integer("SELECT count(*) FROM t WHERE word > ''").await?, 5);
    raw.run("INSERT INTO t(word) VALUES('and goes on')").await?;
    // The node must read the old files without a warning.
    ensure!(!cluster.log(1).contains("WARN"), "{}", cluster.log(1));
    Ok(())
}

/// `quire health` fails if it is given the addresses of two different clusters.
#[tokio::test]
async fn two_leaders_are_not_healthy() -> Result<()> {
    let (one, other) = (Cluster::start(1).await?, Cluster::start(1).await?);
    let both = format!("{},{}", one.address(1), other.address(1));
    let output = cluster_tests::quire_on(&both, &["health"])?;
    let said = String::from_utf8(output.stderr)?;
    assert!(output.status.code() == Some(1) && said.contains("different leaders"), "{said}");
    Ok(())
}

#[tokio::test]
async fn the_files_of_a_node_are_private() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    cluster.raw("shop").await?.run("CREATE TABLE t(x)").await?;
    cluster.checkpoint("shop").await?;
    for path in ["", "node.toml", "log", "databases", "databases/shop.db"] {
        let mode = std::fs::metadata(cluster.dir(1).join(path))?.mode();
        ensure!(mode & 0o077 == 0, "`{path}` has the mode {mode:o}");
    }
    Ok(())
}
