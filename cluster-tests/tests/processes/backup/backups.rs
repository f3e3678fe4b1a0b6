//! `quire backup` and `quire restore`. A backup holds a state that existed, and a damaged backup is
//! refused. The drill `backup-restored` has a schedule with retention and a killed leader.

mod accounts;
mod buckets;
mod owners;
pub mod store;

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, refused, run};
use cluster_tests::{Cluster, Options, free_address, program, wait_for};
use parking_lot::Mutex;
use quire_backup::{BackupReader, StoragePath};
use quire_client::ScheduleStatus;

use crate::cli::import::{CLUSTER, integer, state};
use crate::protocols::{Http, follower};

fn schedule(cluster: &Cluster, database: &str, to: &str, every: &str, keep: &str) -> Result<()> {
    let add = ["backup", "schedule", "add", database, to, "--every", every, "--keep", keep];
    run(cluster, &add).map(drop)
}

/// Waits until the cluster's only schedule has an error with `words`.
async fn wait_for_error(cluster: &Cluster, words: &str) -> Result<ScheduleStatus> {
    let (client, has_words) =
        (cluster.client()?, |it: &ScheduleStatus| it.error.to_string().contains(words));
    wait_for(words, async || Ok(client.schedules().await?.pop().filter(has_words))).await
}

async fn wait_for_success(cluster: &Cluster) -> Result<ScheduleStatus> {
    let client = cluster.client()?;
    let is_good = |it: &ScheduleStatus| it.succeeded_ms > 0 && it.error.as_bytes().is_empty();
    wait_for("a good run", async || Ok(client.schedules().await?.pop().filter(is_good))).await
}

/// Waits until the metrics of every member say whether a schedule fails.
async fn wait_for_alarm(cluster: &Cluster, fails: bool) -> Result<()> {
    let line = format!("quire_concerns{{kind=\"backups\"}} {}", u8::from(fails));
    for id in cluster.all() {
        let mut http = Http::plain(cluster.address(id));
        let has_line = async || Ok(http.send("GET /metrics", "").await?.text().find(&line));
        wait_for(&line, has_line).await?;
    }
    Ok(())
}

/// The follower still takes the dead node for the leader when the downloads arrive.
#[tokio::test(flavor = "multi_thread")]
async fn a_download_waits_for_the_next_leader() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    run(&cluster, &["sql", "--create", "shop", "CREATE TABLE t AS SELECT 7 AS n"])?;
    let (leader, id) = (cluster.wait_for_leader().await?, follower(&cluster).await?);
    let [mut one, mut two] = [id, id].map(|id| Http::plain(cluster.address(id)));
    cluster.kill(leader)?;
    let (backup, file) =
        tokio::try_join!(one.send("GET /db/shop/backup", ""), two.send("GET /db/shop/file", ""))?;
    ensure!((backup.status, file.status) == (200, 200), "{} {}", backup.text(), file.text());
    let restored = one.send_bytes("PUT /db/copy/backup", backup.body).await?;
    ensure!(restored.status == 200, "{}", restored.text());
    assert_eq!(integer(&cluster, "copy", "SELECT n FROM t").await?, 7);
    Ok(())
}

/// One client writes without pause, and notes the digest of each version. Meanwhile each member
/// gives a backup. Each restored database has the digest that was noted for the backup's version.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_under_load_restores_to_a_state_that_existed() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let (client, mut raw) = (cluster.client()?, cluster.raw("loaded").await?);
    raw.run(
        "CREATE TABLE t(id INTEGER PRIMARY KEY, x);
         WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 2500)
         INSERT INTO t SELECT i, randomblob(2000) FROM n",
    )
    .await?;
    let (stop, existed) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(BTreeMap::new())));
    let (stopped, noted) = (stop.clone(), existed.clone());
    let writer = tokio::spawn(async move {
        for round in (0_u64..).take_while(|_| !stopped.load(Ordering::Relaxed)) {
            // Each write changes pages at both ends of the file.
            let (low, high) = (round % 100, 2499 - round % 100);
            raw.run(&format!("UPDATE t SET x = randomblob(2000) WHERE id IN ({low}, {high})"))
                .await?;
            let digest = client.digest("loaded", false).await?;
            noted.lock().insert(digest.version, digest.value());
        }
        anyhow::Ok(())
    });
    let file = |id: usize| cluster.scratch(&format!("loaded-{id}.db.zst"));
    for id in cluster.all() {
        let enough = existed.lock().len() + 5;
        let has_written = || existed.lock().len() >= enough || writer.is_finished();
        wait_for("more writes", async || Ok(has_written().then_some(()))).await?;
        run(&cluster, &["backup", "--at", cluster.address(id), "loaded", &file(id)])?;
    }
    stop.store(true, Ordering::Relaxed);
    writer.await??;

    let mut previous = 0;
    for id in cluster.all() {
        let version =
            BackupReader::open(&StoragePath::parse(&file(id)).await?, &Default::default())
                .await?
                .header()
                .version;
        ensure!(version > previous, "the backup of node {id} has the old version {version}");
        previous = version;
        let name = format!("loaded-{id}");
        run(&cluster, &["restore", &name, &file(id)])?;
        let restored = cluster.client()?.digest(&name, true).await?.value();
        assert_eq!(existed.lock().get(&version), Some(&restored), "node {id}, version {version}");
    }
    Ok(())
}

fn length_at(bytes: &[u8], at: usize) -> Result<usize> {
    Ok(usize::try_from(u32::from_le_bytes(bytes[at..at + 4].try_into()?))?)
}

/// A backup of three frames is damaged in each of its parts, and is cut at several offsets. `zstd`
/// would accept a cut between two frames. Each refusal says where the damage is.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_backup_is_refused_with_the_location_and_changes_nothing() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("hurt").await?;
    raw.run("CREATE TABLE t AS SELECT zeroblob(9000000) AS x").await?;
    let [good, bad] = ["good.db.zst", "bad.db.zst"].map(|name| cluster.scratch(name));
    run(&cluster, &["backup", "hurt", &good])?;
    raw.run("UPDATE t SET x = 'changed'").await?;
    let before = state(&cluster, "hurt").await?;

    // docs/format.md draws the file. The closing frame lists the length of each frame.
    let bytes = fs::read(&good)?;
    let (size, first) = (bytes.len(), 8 + length_at(&bytes, 4)?);
    let closing = size - (8 + 3 * 8 + 4 + 8);
    let second = first + length_at(&bytes, closing + 8)?;
    let third = second + length_at(&bytes, closing + 16)?;
    assert_eq!(third + length_at(&bytes, closing + 24)?, closing);
    let flipped = |at: usize| [&bytes[..at], &[bytes[at] ^ 1], &bytes[at + 1..]].concat();
    let cut = |at: usize| (bytes[..at].to_vec(), format!("at its end, at byte {at}"));
    for (damaged, location) in [
        (flipped(0), "at byte 0".to_owned()),
        (flipped(first / 2), "in its header".to_owned()),
        (flipped(first), format!("bytes {first} to {second}, which hold the pages 1 to 1024")),
        (flipped(second.midpoint(third)), format!("bytes {second} to {third}")),
        (flipped(closing - 1), format!("bytes {third} to {closing}")),
        (flipped(closing + 9), format!("closing frame, in the bytes {closing} to {size}")),
        cut(second),
        cut(second + 10),
        cut(closing),
        cut(size - 1),
    ] {
        fs::write(&bad, damaged)?;
        refused(&cluster.quire(&["backup", "verify", &bad])?, &location)?;
        refused(&cluster.quire(&["restore", "--replace", "hurt", &bad])?, &location)?;
    }
    assert_eq!(state(&cluster, "hurt").await?, before);

    run(&cluster, &["backup", "verify", &good])?;
    run(&cluster, &["restore", "--replace", "hurt", &good])?;
    assert_eq!(raw.integer("SELECT length(x) FROM t").await?, 9_000_000);
    Ok(())
}

/// An operator learns at once that backups would fail, and not when one is needed.
#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_with_an_unusable_destination_is_refused() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    run(&cluster, &["database", "create", "planned"])?;
    let file = cluster.scratch("no-directory");
    fs::write(&file, "")?;
    for (database, destination, words) in [
        ("planned", format!("{file}/backups"), "cannot use the destination"),
        ("planned", "relative/path".to_owned(), "must be an absolute path"),
        ("planned", format!("{}/log", cluster.dir(1).display()), "in the data directory"),
        ("plannde", cluster.scratch("usable"), "plannde"),
    ] {
        let add = ["backup", "schedule", "add", "--every", "1h", "--keep", "1"];
        refused(&cluster.quire(&[&add[..], &[database, &destination]].concat())?, words)?;
    }
    ensure!(cluster.client()?.schedules().await?.is_empty());
    Ok(())
}

/// Two backups in one second get different names. If a database is dropped and created again,
/// `--keep 1` must not remove the only useful backup in favour of an empty one.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_backup_never_destroys_the_last_useful_one() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let to = cluster.scratch("useful");
    run(&cluster, &["sql", "--create", "useful", "CREATE TABLE t(n)"])?;
    run(&cluster, &["backup", "useful", &to])?;
    run(&cluster, &["backup", "useful", &to])?;
    run(&cluster, &["database", "drop", "useful"])?;
    run(&cluster, &["database", "create", "useful"])?;
    run(&cluster, &["backup", "useful", "--keep", "1", &to])?;
    let listed = run(&cluster, &["backup", "list", &to, "--mode", "jsonl"])?;
    ensure!(listed.lines().count() == 2, "{listed}");
    Ok(())
}

/// Members make scheduled backups to an S3 server, with credentials from their environment. Old
/// backups are removed. An operator restores the newest one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MinIO"]
async fn a_schedule_writes_to_a_bucket_and_a_restore_reads_from_it() -> Result<()> {
    const TO: &str = "s3://bucket/nightly";
    const SECRET: &str = "top-secret";
    let minio = cluster_tests::tools::minio()?;
    let (dir, home, address) = (tempfile::tempdir()?, tempfile::tempdir()?, free_address()?);
    fs::create_dir(dir.path().join("bucket"))?;
    let mut server = tokio::process::Command::new(minio);
    server.args(["server", "--quiet", "--address", &address]).arg(dir.path());
    server.envs([("MINIO_ROOT_USER", "key"), ("MINIO_ROOT_PASSWORD", SECRET)]);
    server.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]).env("HOME", home.path());
    let _server = server.stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    wait_for("minio to listen", async || Ok(std::net::TcpStream::connect(&address).ok())).await?;
    let environment = [
        ("AWS_ENDPOINT", format!("http://{address}").as_str()),
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("NO_PROXY", "127.0.0.1"),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let options = Options { environment: environment.to_vec(), ..Options::new(3) };
    let cluster = Cluster::start_with(options).await?;
    let with_secret = |secret: &str, arguments: &[&str]| {
        let mut command = Command::new(program()?);
        command.args(arguments).args(["--server", &cluster.servers()]).envs(environment.clone());
        command.env("AWS_SECRET_ACCESS_KEY", secret).output().context("quire")
    };

    // The backup is larger than one part of an upload.
    let mut raw = cluster.raw("shop").await?;
    raw.run("CREATE TABLE t AS SELECT randomblob(9000000) AS x").await?;
    // This older backup is beyond the number to keep, once the schedule has made its first one.
    let older = printed(&with_secret(SECRET, &["backup", "shop", TO])?)?;
    raw.run("CREATE TABLE later(x)").await?;
    let (_, version, digest) = state(&cluster, "shop").await?;
    run(&cluster, &["backup", "schedule", "add", "shop", TO, "--every", "1h", "--keep", "1"])?;
    let client = cluster.client()?;
    wait_for("the first run", async || {
        let status = client.schedules().await?.pop().context("no schedule")?;
        ensure!(status.error.as_bytes().is_empty(), "{}", status.error);
        Ok((status.succeeded_ms > 0).then_some(()))
    })
    .await?;
    let listed = printed(&with_secret(SECRET, &["backup", "list", TO, "--mode", "csv"])?)?;
    let is_newest = listed.contains(&format!("-v{version}.db.zst"));
    ensure!(listed.lines().count() == 2 && is_newest, "{listed} after {older}");

    raw.run("DELETE FROM t").await?;
    let restore = ["restore", "--replace", "shop", TO];
    ensure!(!with_secret("wrong", &restore)?.status.success(), "a wrong secret was accepted");
    printed(&with_secret(SECRET, &restore)?)?;
    assert_eq!(state(&cluster, "shop").await?.2, digest);
    assert_eq!(integer(&cluster, "shop", "SELECT length(x) FROM t").await?, 9_000_000);
    Ok(())
}
