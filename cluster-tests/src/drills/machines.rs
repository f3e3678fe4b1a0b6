//! Drills with faults of a node's machine: its disk, its clock, or another program.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rusqlite::OpenFlags;
use tempfile::TempDir;

use quire_client::{DriverError, ReadLevel};

use super::drill::Drill;
use crate::chaos::ledger::FULL;
use crate::raw::{Raw, open};
use crate::{Options, wait_for};

/// Faults of disks and clocks. Each node preloads the library `machine.c`, which causes them.
pub struct Faults(TempDir);

impl Faults {
    pub async fn start() -> Result<(Drill, Faults)> {
        Faults::start_with(Options::new(3)).await
    }

    async fn start_with(mut options: Options) -> Result<(Drill, Faults)> {
        let dir = tempfile::tempdir()?;
        let (source, library) = (dir.path().join("machine.c"), dir.path().join("machine.so"));
        fs::write(&source, include_str!("machine.c"))?;
        let built = Command::new("cc")
            .args(["-shared", "-fPIC", "-o"])
            .args([&library, &source])
            .output()?;
        ensure!(built.status.success(), "{built:?}");
        let variables = [("LD_PRELOAD", library.as_path()), ("QUIRE_TEST_FAULTS", dir.path())];
        options
            .environment
            .extend(variables.map(|(name, path)| (name.to_owned(), path.display().to_string())));
        Ok((Drill::start_with(options).await?, Faults(dir)))
    }

    /// Begins a fault of node `id` by creating a file that `machine.c` looks for. Returns the
    /// file's path. The fault lasts until the file is removed or the node's process ends.
    pub fn begin(&self, drill: &Drill, id: usize, fault: &str) -> Result<PathBuf> {
        let pid = drill.cluster.pid(id).context("the node does not run")?;
        let file = self.0.path().join(format!("{pid}.{fault}"));
        fs::write(&file, "")?;
        Ok(file)
    }
}

/// Restarts node `id` with a disk of this size.
fn resize_disk(drill: &mut Drill, id: usize, size: &str) -> Result<()> {
    drill.cluster.kill(id)?;
    drill.cluster.flag(id, &["--set", &format!("limits.disk_budget={size}")]);
    drill.cluster.restart(id)
}

const SMALL_DISK: &str = "160 MiB";
const MEGABYTE: &str = "CREATE TABLE IF NOT EXISTS b(x); INSERT INTO b VALUES(randomblob(1000000))";

fn short_log() -> Options {
    Options::new(3).set("limits.log_keep_bytes", "32 MiB")
}

pub async fn one_disk_full() -> Result<()> {
    let mut drill = Drill::start_with(short_log()).await?;
    let (leader, full) = drill.leader_and_follower().await?;
    resize_disk(&mut drill, full, SMALL_DISK)?;
    let mut raw = drill.cluster.raw("shop").await?;
    for _ in 0..200 {
        raw.run(MEGABYTE).await?;
    }
    drill
        .logs(leader, "disks are full up to their reserve: these nodes get no new entries")
        .await?;
    for _ in 0..3 {
        resize_disk(&mut drill, full, SMALL_DISK)?;
        drill.prints(full, "health", 1, "its disk is full").await?;
        drill
            .prints(leader, "cluster list", 0, &format!("Member {full}: its disk is full"))
            .await?;
        drill.wait_for_writes().await?;
    }
    resize_disk(&mut drill, full, "4 GiB")?;
    drill.finish().await
}

pub async fn all_disks_full() -> Result<()> {
    let mut drill = Drill::start_with(short_log().set("limits.disk_budget", SMALL_DISK)).await?;
    let shop = drill.cluster.client()?.database("shop");
    // A checkpoint frees some space, so the first refusals are temporary.
    let (mut refusals, mut said) = (0, String::new());
    wait_for("the disks to stay full", async || {
        let error = shop.execute(MEGABYTE, ()).await.err();
        let is_full = matches!(error, Some(DriverError::Sqlite { code: FULL, .. }));
        refusals = if is_full { refusals + 1 } else { 0 };
        said = error.map(|error| error.to_string()).unwrap_or_default();
        Ok((refusals == 100).then_some(()))
    })
    .await?;
    let leader = drill.cluster.wait_for_leader().await?;
    for size in [SMALL_DISK; 7].into_iter().chain(["4 GiB"]) {
        (1..=3).try_for_each(|id| resize_disk(&mut drill, id, size))?;
        drill.cluster.wait_for_leader().await?;
        shop.query("SELECT count(*) FROM b", ()).await?;
    }
    ensure!(said.contains("space on the nodes"), "{said}");
    drill.logs(leader, "writes are refused until there is free space").await?;
    drill.finish().await
}

pub async fn disk_read_only() -> Result<()> {
    let (mut drill, faults) = Faults::start().await?;
    let (leader, follower) = drill.leader_and_follower().await?;
    for id in [follower, leader] {
        faults.begin(&drill, id, "read-only")?;
        drill.exits(id, 1, "Read-only file system").await?;
        drill.wait_for_writes().await?;
        drill.cluster.restart(id)?;
        drill.prints(id, "health", 0, "ok").await?;
    }
    drill.finish().await
}

/// Stalls the disks of both followers for a short time. The leader must keep leading, and no client
/// may get an error.
pub async fn disks_stalled() -> Result<()> {
    let (mut drill, faults) = Faults::start().await?;
    let leader = drill.cluster.wait_for_leader().await?;
    let term = drill.term(leader).await?;
    drill.cluster.raw("shop").await?.run("CREATE TABLE u(x)").await?;
    // `Raw` connections never retry, so the drill sees every error.
    let client = async |sql| -> Result<()> {
        let mut raw = Raw::open(drill.cluster.address(leader), "shop").await?;
        loop {
            raw.run(sql).await?;
            raw.integer("SELECT max(rowid) FROM u").await?;
        }
    };
    let statements =
        ["INSERT INTO u VALUES(1)", "BEGIN IMMEDIATE; INSERT INTO u VALUES(2); COMMIT"];
    let clients = futures::future::try_join_all(statements.repeat(4).into_iter().map(&client));
    let stalls = async {
        for _ in 0..5 {
            let followers = (1..=3).filter(|id| *id != leader);
            let stalls = followers.map(|id| faults.begin(&drill, id, "stalled"));
            let stalls = stalls.collect::<Result<Vec<_>>>()?;
            tokio::time::sleep(Duration::from_millis(650)).await;
            stalls.iter().try_for_each(fs::remove_file)?;
            drill.wait_for_writes().await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        done = stalls => done?,
        failed = clients => drop(failed.context("a client got an error")?),
    }
    ensure!(drill.term(leader).await? == term, "there was an election");
    drill.finish().await
}

/// A repeated request runs only once, even if the leader's clock jumps.
pub async fn clock_wrong() -> Result<()> {
    let (mut drill, faults) = Faults::start().await?;
    let (leader, follower) = drill.leader_and_follower().await?;
    let client = drill.cluster.client()?;
    let (shop, id) = (client.database("shop"), client.request_id());
    // This statement fails if the cluster executes the repeated request a second time.
    let sql = "CREATE TABLE once(x)";
    shop.execute_once(&id, sql, ()).await?;
    faults.begin(&drill, leader, "day-ahead")?;
    faults.begin(&drill, follower, "day-behind")?;
    for next in [follower, leader] {
        shop.execute_once(&client.request_id(), "INSERT INTO once VALUES(1)", ()).await?;
        shop.execute_once(&id, sql, ()).await?;
        drill.command(&format!("cluster transfer {next}"))?;
        drill.wait_for_writes().await?;
    }
    let log = drill.cluster.log(leader);
    let date = |line: Option<&str>| line.and_then(|line| line.get(..10)).map(str::to_owned);
    ensure!(date(log.lines().next()) < date(log.lines().last()), "the clock did not jump: {log}");
    drill.finish().await
}

/// After its machine has slept, a leader must not trust its lease. Its reads could be stale.
pub async fn machine_slept() -> Result<()> {
    ensure!(cfg!(target_arch = "x86_64"), "this drill can change the clock only on x86-64");
    let environment = [("QUIRE_TEST_VDSO".to_owned(), "1".to_owned())].into();
    let (mut drill, faults) =
        Faults::start_with(Options { environment, ..Options::new(3) }).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    let shop = drill.cluster.client()?.at(drill.cluster.address(leader))?.database("shop");
    let shop = shop.read_level(ReadLevel::Lease).timeout(Duration::from_secs(3));
    // The drill's writers are stopped. Otherwise the last read below would wait for their pending
    // commits, and time out even if the leader trusted its lease.
    drill.stop_writers().await;
    shop.execute("CREATE TABLE u(x)", ()).await?;
    shop.query("SELECT * FROM u", ()).await?;
    let followers = (1..=3).filter(|id| *id != leader);
    followers.clone().try_for_each(|id| drill.cluster.pause(id))?;
    faults.begin(&drill, leader, "slept")?;
    let read = shop.query("SELECT * FROM u", ()).await;
    ensure!(read.is_err(), "a read was answered under a lease from before the sleep");
    followers.clone().try_for_each(|id| drill.cluster.resume(id))?;
    drill.start_writers();
    drill.finish().await
}

/// Kills a follower while a checkpoint copies an UPDATE of all rows into `big.db`.
async fn die_in_checkpoint() -> Result<(Drill, usize)> {
    let (mut drill, faults) = Faults::start().await?;
    let (_, follower) = drill.leader_and_follower().await?;
    let client = drill.cluster.client()?;
    let (big, member) = (client.database("big"), client.at(drill.cluster.address(follower))?);
    let copy = member.database("big").read_level(ReadLevel::Linearizable);
    big.execute_batch(
        "CREATE TABLE b AS WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 5000)
         SELECT 10 AS version, randomblob(2000) AS x FROM n",
    )
    .await?;
    copy.query("SELECT 1 FROM b LIMIT 1", ()).await?;
    member.checkpoint("big").await?;
    faults.begin(&drill, follower, "dying")?;
    big.execute("UPDATE b SET version = 20", ()).await?;
    // The follower may already have died in an automatic checkpoint. Then this query fails.
    // Otherwise the requested checkpoint kills the follower.
    if copy.query("SELECT 1 FROM b LIMIT 1", ()).await.is_ok() {
        ensure!(member.checkpoint("big").await.is_err(), "the follower has survived");
    }
    drill.cluster.wait_for_end(follower).await?;
    Ok((drill, follower))
}

/// A crash in a checkpoint leaves old and new pages in the database file. Stock SQLite must not
/// read that mixture.
pub async fn checkpoint_torn() -> Result<()> {
    let (mut drill, killed) = die_in_checkpoint().await?;
    let file = drill.cluster.dir(killed).join("databases/big.db");
    let stock = rusqlite::Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let versions = stock.query_row("SELECT count(DISTINCT version) FROM b", (), |row| row.get(0));
    ensure!(versions != Ok(2), "stock SQLite has read half of an UPDATE");
    drop(stock);
    drill.cluster.restart(killed)?;
    drill.finish().await
}

/// After a crash in a checkpoint, the next start finishes it. That can take long, so the node logs
/// what it does.
pub async fn checkpoint_resumed() -> Result<()> {
    let (mut drill, killed) = die_in_checkpoint().await?;
    drill.cluster.restart(killed)?;
    drill.prints(killed, "health", 0, "ok").await?;
    let log = drill.cluster.log(killed);
    ensure!(log.contains("finishing an interrupted checkpoint"), "{log}");
    drill.finish().await
}

pub async fn connections_leaked() -> Result<()> {
    let mut drill = Drill::start_with(Options::new(3).set("limits.connections", "200")).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    let mut leaked = Vec::new();
    let why = loop {
        let mut raw =
            Raw::connect_from([127, 0, 0, 2].into(), drill.cluster.address(leader)).await?;
        if let Some((_, why)) = raw.ask(&open("shop")).await?.failure() {
            break why;
        }
        leaked.push(raw);
    };
    ensure!(
        why.contains("150 connections from 127.0.0.2 (limits.connections_per_address)"),
        "{why}"
    );
    drill.logs(leader, &why).await?;
    drill.prints(leader, "sessions", 0, "127.0.0.2").await?;
    drill.start_writers();
    drill.finish().await
}
