//! Drills with large amounts of data, up to gigabytes. Most of them print what they measured.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quire_base::limits;
use quire_client::{Client, ReadLevel, Value};

use super::Size;
use super::drill::Drill;
use crate::raw::Raw;
use crate::{Options, PATIENCE, wait_for};

const CATCH_UP_MAX: Duration = Duration::from_secs(120);

/// Creates the database `name` and writes `megabytes` MB to its table `b`, in rows of 2,000 bytes.
/// Returns a connection to the database on the leader.
async fn fill(drill: &Drill, name: &str, megabytes: u64) -> Result<Raw> {
    // With a slow build, an election may happen while the rows are written. Unlike `Raw`, this
    // client then retries, so the drill can continue.
    let client = drill.cluster.client()?;
    let database = client.database(name).timeout(PATIENCE);
    let create = "CREATE TABLE b(id INTEGER PRIMARY KEY, x)".to_owned();
    for sql in [create].into_iter().chain((0..megabytes / 2).map(write_part)) {
        database.execute_once(&client.request_id(), &sql, ()).await?;
    }
    drill.cluster.raw(name).await
}

/// Returns the statement that writes or overwrites part number `part` of table `b`. A part is 1,000
/// rows, or 2 MB.
fn write_part(part: u64) -> String {
    // This avoids `generate_series`, so that the drills also run on Quire 0.1.
    format!(
        "REPLACE INTO b WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 1000) \
         SELECT {part} * 1000 + i, randomblob(2000) FROM n"
    )
}

/// Waits until the node at the address `member` has the last row that the leader had one second
/// earlier. Returns how long the wait took.
async fn wait_level(cluster: &Client, member: &str) -> Result<Duration> {
    const LAST: &str = "SELECT max(id) FROM b";
    let copy = cluster.at(member)?.database("big").read_level(ReadLevel::Local);
    let begun = Instant::now();
    loop {
        let wanted: Vec<i64> = cluster.database("big").query_as(LAST, ()).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let there = copy.query_as::<i64>(LAST, ()).await;
        ensure!(begun.elapsed() < CATCH_UP_MAX, "{member} has row {there:?} of {wanted:?}");
        if there.is_ok_and(|there| there >= wanted) {
            return Ok(begun.elapsed());
        }
    }
}

/// A member catches up from a snapshot, because the log was purged while the member was down.
pub async fn far_behind(size: Size) -> Result<()> {
    let mut drill = start_with_short_log(size).await?;
    let (leader, away) = drill.leader_and_follower().await?;
    drill.cluster.kill(away)?;
    let megabytes = size.pick(200, 3000);
    let raw = fill(&drill, "big", megabytes).await?;
    drill.prints(leader, "cluster list", 0, "does not answer").await?;
    catch_up(drill, away, raw, megabytes).await
}

/// A new member joins a cluster that has a large database, and catches up.
pub async fn late_join(size: Size) -> Result<()> {
    let mut drill = start_with_short_log(size).await?;
    let megabytes = size.pick(200, 3000);
    let raw = fill(&drill, "big", megabytes).await?;
    let new = drill.cluster.prepare()?;
    catch_up(drill, new, raw, megabytes).await
}

async fn start_with_short_log(size: Size) -> Result<Drill> {
    let log = format!("{} MiB", size.pick(32, 128));
    Drill::start_with(Options::new(3).set("limits.log_keep_bytes", &log)).await
}

/// Starts node `id`, and writes 2 MB transactions without pause until that node has caught up. The
/// leader's checkpoints must not end the transfer of the snapshot.
async fn catch_up(mut drill: Drill, id: usize, mut raw: Raw, megabytes: u64) -> Result<()> {
    drill.cluster.restart(id)?;
    let (client, address) = (drill.cluster.client()?, drill.cluster.address(id).to_owned());
    let level = tokio::spawn(async move { wait_level(&client, &address).await });
    let (parts, mut turns, mut said) = (megabytes / 2, 0, String::new());
    while !level.is_finished() {
        // The second statement overwrites pages that the snapshot still needs.
        raw.run(&write_part(parts + turns)).await?;
        raw.run(&write_part(parts - 1 - turns % parts)).await?;
        turns += 1;
        if !said.contains("it receives a snapshot") {
            said = String::from_utf8(drill.cluster.quire_at(id, &["health"])?.stderr)?;
        }
    }
    let (written, took) = (turns * 4, level.await??);
    println!("{megabytes} MB, {written} MB written meanwhile: level after {took:.0?}");
    ensure!(said.contains("its copy is behind: it receives a snapshot"), "health: {said}");
    drill.logs(id, "the snapshot is installed").await?;
    drill.finish().await
}

/// A read transaction keeps its snapshot, however many of its pages writers overwrite.
pub async fn long_reader(size: Size) -> Result<()> {
    const SEEN: &str = "SELECT sum(unicode(hex(substr(x, 1, 1))) * id) FROM b";
    // A small overlay makes the checkpoints overwrite the reader's pages early.
    let overlay = format!("{} MiB", size.pick(8, 64));
    let mut drill =
        Drill::start_with(Options::new(3).set("limits.overlay_bytes", &overlay)).await?;
    let (mut writer, mut reader) =
        (fill(&drill, "big", 100).await?, drill.cluster.raw("big").await?);
    reader.run("BEGIN").await?;
    let seen = reader.integer(SEEN).await?;
    for part in 0..size.pick(100, 10_000) / 2 {
        writer.run(&write_part(part % 50)).await?;
    }
    ensure!(reader.integer(SEEN).await? == seen, "the reader's version has changed");
    drill.prints(drill.cluster.wait_for_leader().await?, "sessions", 0, "SELECT sum(").await?;
    ensure!(writer.integer(SEEN).await? != seen, "nothing was overwritten");
    drill.finish().await
}

/// A long read transaction keeps old page images. They must not make a checkpoint seem due, and
/// checkpoints must not leave more and more files open.
pub async fn old_reader() -> Result<()> {
    let mut drill = Drill::start().await?;
    let (mut writer, mut reader) =
        (fill(&drill, "big", 400).await?, drill.cluster.raw("big").await?);
    let leader = drill.cluster.wait_for_leader().await?;
    drill.cluster.checkpoint("big").await?;
    reader.run("BEGIN").await?;
    for part in 0..150 {
        reader.integer("SELECT max(id) FROM b").await?;
        writer.run(&write_part(part)).await?;
    }
    let files =
        || fs::read_dir(format!("/proc/{}/fd", drill.cluster.pid(leader).unwrap_or_default()));
    let files_before = files()?.count();
    for part in 150..200 {
        reader.integer("SELECT max(id) FROM b").await?;
        writer.run(&write_part(part)).await?;
        drill.cluster.checkpoint("big").await?;
    }
    let more = files()?.count().saturating_sub(files_before);
    ensure!(more < 25, "50 checkpoints have left {more} files open");
    let mut records = BTreeSet::new();
    for _ in 0..50 {
        reader.integer("SELECT max(id) FROM b").await?;
        drill.wait_for_writes().await?;
        records.insert(fs::read(drill.cluster.dir(leader).join("checkpoint"))?);
    }
    ensure!(records.len() <= 3, "{} checkpoints for a few small rows", records.len());
    drill.finish().await
}

/// Runs a statement on `big`, while clients read that database and write to another one.
async fn run_long(drill: &Drill, size: Size, sql: &str) -> Result<()> {
    let (mut writer, mut reader) =
        (drill.cluster.raw("shop").await?, drill.cluster.raw("big").await?);
    writer.run("CREATE TABLE IF NOT EXISTS u(x)").await?;
    reader.run("CREATE TABLE IF NOT EXISTS r AS SELECT 1 AS x").await?;
    let big = drill.cluster.client()?.database("big").timeout(Duration::from_secs(1200));
    let text = sql.to_owned();
    let long = tokio::spawn(async move { big.query(&text, ()).await });
    let (begun, mut turns, mut slowest) = (Instant::now(), 0, Duration::ZERO);
    while !long.is_finished() {
        let sent = Instant::now();
        writer.run("INSERT INTO u VALUES(1)").await?;
        reader.integer("SELECT x FROM r").await?;
        (turns, slowest) = (turns + 1, slowest.max(sent.elapsed()));
    }
    long.await??;
    let took = begun.elapsed();
    println!("{sql}: {took:.1?}; {turns} other writes and reads, the slowest pair {slowest:.0?}");
    ensure!(took < Duration::from_millis(250) || turns >= 5, "{sql} kept the others waiting");
    // The limit is generous: all members share one disk, and in CI other tests use it too.
    let wait_max = Duration::from_secs(size.pick(30, 2));
    ensure!(slowest < wait_max, "{sql} stopped the others for {slowest:.1?}");
    Ok(())
}

/// Long statements must not block the thread of consensus, or the leader would lose its leadership.
pub async fn long_statements(size: Size) -> Result<()> {
    let mut drill = Drill::start().await?;
    let mut raw = fill(&drill, "big", size.pick(100, 1000)).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    let term = drill.term(leader).await?;
    raw.run("CREATE TABLE n(i)").await?;
    for _ in 0..size.pick(1, 10) {
        raw.run("INSERT INTO n SELECT random() FROM generate_series(1, 1000000)").await?;
    }
    // The longest possible blob, less 100 bytes for the row's header.
    let largest = limits::VALUE_BYTES_MAX - 100;
    run_long(&drill, size, &format!("INSERT INTO b VALUES(-1, randomblob({largest}))")).await?;
    let read =
        drill.cluster.client()?.database("big").query("SELECT x FROM b WHERE id = -1", ()).await?;
    ensure!(matches!(&read.rows[0][0], Value::Blob(x) if x.len() == largest as usize));
    for sql in ["SELECT count(*) FROM b", "CREATE INDEX n_i ON n(i)", "DROP TABLE b"] {
        run_long(&drill, size, sql).await?;
    }
    drill.finish().await?;
    ensure!(drill.term(leader).await? == term, "there was an election");
    Ok(())
}

/// A VACUUM of gigabytes must not stop other databases or cause an election, even at its end.
pub async fn vacuum(size: Size) -> Result<()> {
    let mut drill = Drill::start().await?;
    let (megabytes, first_term) = (size.pick(100, 3000), drill.term(1).await?);
    let mut raw = fill(&drill, "big", megabytes).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    let term = drill.term(leader).await?;
    raw.run(&format!("DELETE FROM b WHERE id < {}", megabytes * 250)).await?;
    run_long(&drill, size, "VACUUM").await?;
    drill.finish().await?;
    ensure!(drill.term(leader).await? == term, "there was an election");
    ensure!(term == first_term, "there was an election while the database was filled");
    Ok(())
}

/// During writes with large deltas, the leader makes about as many checkpoints as a follower.
pub async fn bulk_writes(size: Size) -> Result<()> {
    let mut drill = Drill::start().await?;
    let (leader, follower) = drill.leader_and_follower().await?;
    let mut raw = fill(&drill, "big", 0).await?;
    // With this index, the delta of 2 MB of rows is too large for one log entry.
    raw.run("CREATE INDEX scattered ON b(substr(x, 1, 700))").await?;
    let mut records = [leader, follower].map(|id| (id, BTreeSet::new()));
    for part in 0..size.pick(200, 500) / 2 {
        raw.run(&write_part(part)).await?;
        for (id, seen) in &mut records {
            seen.extend(fs::read(drill.cluster.dir(*id).join("checkpoint")).ok());
        }
    }
    let [by_leader, by_follower] = records.map(|(_, seen)| seen.len());
    println!("the leader made {by_leader} checkpoints, a follower {by_follower}");
    ensure!(by_leader <= by_follower * 3 / 2, "the leader made more checkpoints than a follower");
    drill.finish().await
}

/// After a bulk insert, the leader frees its memory and its unlinked temporary files, even while
/// other clients keep writing.
pub async fn bulk_load(size: Size) -> Result<()> {
    let mut drill = Drill::start().await?;
    let (leader, follower) = drill.leader_and_follower().await?;
    let mut raw = fill(&drill, "big", 0).await?;
    raw.run("CREATE INDEX scattered ON b(substr(x, 1, 100))").await?;
    let megabytes = size.pick(200, 1000);
    for part in 0..megabytes / 2 {
        raw.run(&write_part(part)).await?;
    }
    let process = |id| format!("/proc/{}", drill.cluster.pid(id).unwrap_or_default());
    let written = |id| -> Result<u64> {
        let counts = fs::read_to_string(process(id) + "/io")?;
        let bytes = |key| {
            counts
                .lines()
                .find_map(|line| line.strip_prefix(key))
                .unwrap_or_default()
                .parse::<u64>()
        };
        // Linux counts writes as cancelled if their file is removed before they reach the disk.
        Ok(bytes("write_bytes: ")?.saturating_sub(bytes("cancelled_write_bytes: ")?) / 1_000_000)
    };
    let is_small = async || {
        let files = fs::read_dir(process(leader) + "/fd")?.flatten();
        let mut files = files.filter_map(|file| fs::metadata(file.path()).ok());
        let has_unnamed = files.any(|file| file.nlink() == 0 && file.len() > 1 << 20);
        Ok((!has_unnamed && drill.cluster.memory_bytes(leader, "RssAnon")? < 120 << 20)
            .then_some(()))
    };
    // The next checkpoint frees the memory and files. It may be a minute away, which is the timeout
    // of `wait_for`. So the first timeout is ignored.
    if wait_for("a checkpoint", is_small).await.is_err() {
        wait_for("the leader to free memory and files", is_small).await?;
    }
    let (by_leader, by_follower) = (written(leader)?, written(follower)?);
    println!("{megabytes} MB loaded: the leader wrote {by_leader} MB, a follower {by_follower} MB");
    ensure!(by_leader <= by_follower * 5 / 4, "the leader wrote more than a follower");
    drill.finish().await
}

/// A node's memory must not grow with the number of databases that are written.
pub async fn many_loaded() -> Result<()> {
    // 128 MiB is the default of `limits.memory` on a machine with 512 MiB.
    let mut drill = Drill::start_with(Options::new(3).set("limits.memory", "128 MiB")).await?;
    let names: Vec<String> = (0..10).map(|number| format!("big{number}")).collect();
    futures::future::try_join_all(names.iter().map(|name| fill(&drill, name, 100))).await?;
    for id in drill.cluster.running() {
        let peak = drill.cluster.memory_bytes(id, "VmHWM")? >> 20;
        println!("node {id} used {peak} MiB at most");
        ensure!(peak < 512, "node {id} used {peak} MiB");
    }
    drill.finish().await
}
