//! Damages files of stopped nodes, and starts the nodes again. A file is cut, emptied, removed or
//! changed, as by a bad disk, a person or a bad copy. The file belongs to a follower, the leader, a
//! single node, or all three nodes. If a node refuses to start, the test follows
//! the advice in the node's last log line. A *drill* tests one combination of file, damage and
//! node.
//!
//! [`super::super::storage::damage`] tests many more kinds of damage, on a disk in memory. Here the
//! files, the processes and the messages for the operator are real.
//!
//! *Invariant*: no acknowledged row is lost, except on a single node with `--accept-loss`. A node
//! that does not serve says why, and what to do.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quire_client::{Client, Options as ClientOptions, Value};

use super::Chance;
use crate::{Cluster, Options, PATIENCE, wait_for};

const FILES: [&str; 11] = [
    "node.toml",
    "checkpoint",
    "checkpoint.copy",
    "log.end",
    "promises",
    "the newest segment",
    "the oldest segment",
    "databases/shop.db",
    "databases/shop.sum",
    "log",
    CHECKPOINT_FILE,
];

/// This file exists only during a checkpoint.
const CHECKPOINT_FILE: &str = "databases/shop.ckpt";

/// A node must recover from the loss of any of these files, even without help from other members.
const REPLACEABLE: [&str; 6] = [
    "checkpoint",
    "checkpoint.copy",
    "log.end",
    "promises",
    "the oldest segment",
    "databases/shop.sum",
];

const HOWS: [&str; 4] = ["flipped", "cut", "emptied", "removed"];

const NODES: [&str; 4] = ["a follower", "the leader", "a single node", "all"];

pub const DRILLS: u64 = (FILES.len() * HOWS.len() * NODES.len()) as u64;

/// Longest time that the test waits for the nodes to serve again. A damaged node may never serve.
const WAITS_MAX: Duration = Duration::from_secs(20);

/// Phrases of advice. A node that refuses to start has one of them in its last log line.
const ADVICE: [&str; 6] = [
    "--accept-loss",
    "empty the directory",
    "move the directory away",
    "remove this member",
    "restore",
    "join the cluster again",
];

/// Runs `count` drills one after the other, and counts how they ended. `seed` starts at 1, and
/// selects the drills.
///
/// # Errors
///
/// A drill broke the invariant of this module, or could not be run.
pub async fn drills(seed: u64, count: u64) -> Result<BTreeMap<&'static str, u64>> {
    let (mut counts, mut wrong) = (BTreeMap::new(), Vec::new());
    for nth in (seed - 1) * count..seed * count {
        // Multiplying by the prime 7919 shuffles the drills, so that a short run covers different
        // files, kinds of damage and nodes. 7919 and `DRILLS` have no common divisor, so no drill
        // repeats before all have run.
        let nth = nth * 7919 % DRILLS;
        let (file, nth) = (pick(&FILES, nth), nth / FILES.len() as u64);
        let (how, node) = (pick(&HOWS, nth), pick(&NODES, nth / HOWS.len() as u64));
        let what = format!("{file} of {node} was {how}");
        *counts.entry("drills").or_default() += 1;
        match drill(node, file, how, seed).await {
            Ok(end) => {
                println!("{what}: {end}");
                *counts.entry(end).or_default() += 1;
            }
            Err(error) => wrong.push(format!("{what}: {error:#}")),
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(counts)
}

fn pick(of: &[&'static str], nth: u64) -> &'static str {
    of[usize::try_from(nth).unwrap_or(0) % of.len()]
}

struct Drill {
    cluster: Cluster,
    rows: i64,
}

impl Drill {
    async fn insert(&mut self, rows: i64) -> Result<()> {
        let options = ClientOptions { call_timeout: PATIENCE, ..ClientOptions::default() };
        let shop = Client::new(self.cluster.addresses(), options)?.database("shop");
        for _ in 0..rows {
            shop.execute("INSERT INTO t VALUES(?, randomblob(3000))", vec![Value::from(self.rows)])
                .await?;
            self.rows += 1;
        }
        Ok(())
    }

    /// Returns the number of rows, or an error while no node serves.
    async fn count(&self) -> Result<i64> {
        let call_timeout = Duration::from_secs(2);
        let options = ClientOptions { call_timeout, ..ClientOptions::default() };
        let shop = Client::new(self.cluster.addresses(), options)?.database("shop");
        // Reads every page of the table.
        let rows = shop.query("SELECT count(*) FROM t WHERE length(x) = 3000", vec![]).await?;
        match rows.rows[0][0] {
            Value::Integer(count) => Ok(count),
            ref other => bail!("no count: {other:?}"),
        }
    }
}

/// Runs one drill and returns its outcome. An outcome that breaks the invariant is an error.
async fn drill(node: &str, file: &str, how: &str, seed: u64) -> Result<&'static str> {
    let nodes = if node == "a single node" { 1 } else { 3 };
    let mut drill = Drill { cluster: Cluster::start_with(Options::new(nodes)).await?, rows: 0 };
    let create = "CREATE TABLE t(id INTEGER PRIMARY KEY, x)";
    drill.cluster.client()?.database("shop").execute(create, vec![]).await?;
    drill.insert(20).await?;
    drill.cluster.checkpoint("shop").await?;
    // Restarts all nodes to get a second log segment: each start begins a new segment.
    for id in 1..=nodes {
        drill.cluster.kill(id)?;
        drill.cluster.restart(id)?;
    }
    drill.cluster.wait_for_leader().await?;
    drill.insert(20).await?;
    let leader = drill.cluster.wait_for_leader().await?;
    let hurt: Vec<usize> = match node {
        "a follower" => vec![leader % nodes + 1],
        "all" => (1..=nodes).collect(),
        _ => vec![leader],
    };
    kill_with_file(&mut drill, &hurt, file).await?;
    for id in &hurt {
        hurt_file(drill.cluster.dir(*id), file, how, &Chance::new(seed * 10 + *id as u64))?;
    }
    if hurt.len() < nodes {
        drill.insert(5).await?;
    }
    let mut from = BTreeMap::new();
    for id in &hurt {
        from.insert(*id, drill.cluster.log(*id).len());
        drill.cluster.restart(*id)?;
    }
    let mut end = "all is served";
    let mut refused = 0;
    let served = until_well(&mut drill, &from, &mut end, &mut refused).await?;
    if !served {
        let needs_peer = !REPLACEABLE.contains(&file) && (node == "all" || nodes == 1);
        ensure!(needs_peer, "no node serves the database after the restart");
        return Ok(if refused > 0 {
            "refused, with advice"
        } else {
            "no node serves; each says why"
        });
    }
    let rows = drill.count().await?;
    let may_lose = end == "served without what the log lost";
    ensure!(rows == drill.rows || may_lose && rows < drill.rows, "{rows} rows of {}", drill.rows);
    drill.insert(1).await?;
    if nodes == 3 {
        wait_for("equal digests", async || {
            let digest = drill.cluster.quire(&["digest", "shop", "--deep"])?;
            Ok(digest.status.success().then_some(()))
        })
        .await?;
    }
    Ok(end)
}

/// Waits until the rows are readable and all members vote. Follows the advice of each node that
/// refuses to start. Returns `false` if no node serves in time, or if the test cannot fix a
/// refusal. The two fixes are `--accept-loss` for a single node, and emptying the directory of the
/// only damaged node of three.
async fn until_well(
    drill: &mut Drill,
    from: &BTreeMap<usize, usize>,
    end: &mut &'static str,
    refused: &mut usize,
) -> Result<bool> {
    let deadline = tokio::time::Instant::now() + WAITS_MAX;
    let is_one = from.len() == 1;
    let alone = drill.cluster.all().count() == 1;
    loop {
        for (id, from) in from {
            let Some(status) = drill.cluster.has_ended(*id)? else { continue };
            let said = drill.cluster.log(*id).split_off(*from);
            let last = said.lines().last().unwrap_or_default().to_owned();
            let advises = ADVICE.iter().any(|advice| last.contains(advice));
            ensure!(status.code() == Some(2) && advises, "node {id} has ended ({status}): {last}");
            drill.cluster.wait_for_end(*id).await?;
            *refused += 1;
            if alone && last.contains("--accept-loss") {
                *end = "served without what the log lost";
                drill.cluster.flag(*id, &["--accept-loss"]);
            } else if is_one && !alone {
                *end = "served, after a directory was emptied";
                fs::remove_dir_all(drill.cluster.dir(*id))?;
                drill.cluster.join(*id);
            } else {
                return Ok(false);
            }
            drill.cluster.restart(*id)?;
        }
        let is_served = drill.count().await.is_ok();
        let roles = drill.cluster.roles().await;
        if is_served && (alone || roles == "VVV") {
            return Ok(true);
        }
        if tokio::time::Instant::now() > deadline {
            ensure!(!is_served, "the rows are there, and the roles are {roles:?}");
            for id in from.keys() {
                let health = drill.cluster.quire_at(*id, &["health"])?;
                let why = String::from_utf8_lossy(&health.stderr).into_owned();
                ensure!(!health.status.success() && why.len() > 40, "node {id} says {why:?}");
                println!("  node {id}: {}", why.trim());
            }
            return Ok(false);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Kills the nodes `ids` at a time when `file` exists in their directories.
async fn kill_with_file(drill: &mut Drill, ids: &[usize], file: &str) -> Result<()> {
    let dirs: Vec<PathBuf> = ids.iter().map(|id| drill.cluster.dir(*id).to_owned()).collect();
    // `CHECKPOINT_FILE` must still exist at the kill. A node writes its checkpoint record to
    // `checkpoint.copy.new` first, and a directory with that name makes the write fail. So the
    // checkpoint never ends, and the node does not remove `CHECKPOINT_FILE`.
    let obstacles = dirs.iter().filter(|_| file == CHECKPOINT_FILE);
    let obstacles: Vec<PathBuf> = obstacles.map(|dir| dir.join("checkpoint.copy.new")).collect();
    for obstacle in &obstacles {
        wait_for("the end of a checkpoint", async || Ok(fs::create_dir(obstacle).ok())).await?;
    }
    drill.insert(1).await?;
    if file == CHECKPOINT_FILE || file == "promises" && drill.cluster.all().count() > 1 {
        let all_have_it = async || Ok(dirs.iter().all(|dir| dir.join(file).exists()).then_some(()));
        wait_for(file, all_have_it).await?;
    }
    ids.iter().try_for_each(|id| drill.cluster.kill(*id))?;
    Ok(obstacles.iter().try_for_each(fs::remove_dir)?)
}

fn path_of(dir: &Path, file: &str) -> Result<PathBuf> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(dir.join("log"))? {
        let path = entry?.path();
        // Skips a segment that begins with zeros: it is preallocated, and holds no records yet.
        if path.extension().is_some_and(|kind| kind == "seg") && fs::read(&path)?[..8] != [0; 8] {
            segments.push(path);
        }
    }
    segments.sort();
    let segment = match file {
        "the newest segment" => segments.pop(),
        "the oldest segment" => segments.into_iter().next(),
        _ => return Ok(dir.join(file)),
    };
    segment.context("a log has a segment")
}

fn hurt_file(dir: &Path, file: &str, how: &str, chance: &Chance) -> Result<()> {
    let path = path_of(dir, file)?;
    if path.is_dir() {
        // A directory is always removed, regardless of `how`.
        return Ok(fs::remove_dir_all(path)?);
    }
    if file == "promises" && !path.exists() {
        // A single node has no `promises` file, because there are no other voters to remember.
        return Ok(());
    }
    let opened = fs::File::options().read(true).write(true).open(&path)?;
    let bytes = fs::read(&path)?;
    let written = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at as u64 + 1);
    match how {
        "removed" => fs::remove_file(path)?,
        "emptied" => opened.set_len(0)?,
        "cut" => opened.set_len(written / 2)?,
        _ => {
            let at = chance.below(written);
            let byte = bytes[usize::try_from(at)?];
            opened.write_all_at(&[byte ^ 1 << chance.below(8)], at)?;
        }
    }
    Ok(())
}
