//! Test R4 of docs/reliability.md, without an undamaged node: each of three stopped nodes has a
//! damaged file.
//!
//! Each node must do one of three things: start, refuse to start and say why, or wait for a peer to
//! repair its log. If copies of a database are damaged, the nodes repair them from each other, or
//! refuse reads with an error that names the damage. The undamaged databases must stay readable and
//! writable, also after a change of leader.
//!
//! This test skips damage to the end of a log, which looks like a write that a power failure
//! interrupted. [`super::alone`] tests such damage.
//!
//! The *ledger* is the test's list of attempted and acknowledged transactions.
//!
//! *Invariant*: a database that the leader serves contains every write that the ledger lists as
//! acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::join_all;
use quire::node::NodeError;
use quire_base::NodeId;
use quire_disk::Disk;
use quire_fake_disk::FakeDisk;
use tokio::time::{sleep, timeout};

use super::{Damage, LAST_GROUP_BYTES_MAX, START_MAX};
use super::{choose, end_of_log, end_the_log, inflict_on, refusal};
use crate::memory::Trio;
use crate::storage::cuts::{self, Run};
use crate::storage::run::{self, Bounds, CHAINS, ContentVerdict, Ledger, Reader, SET};
use crate::storage::{Counts, Dice, RepeatHint, count, on_a_stopped_clock};

/// Number of damage cases that are tried on one recorded run.
const OF_A_RUN: u64 = 30;

/// Time after which every possible repair is done, on the simulated clock.
const REPAIRED_WITHIN: Duration = Duration::from_secs(20);

type Damages = BTreeMap<NodeId, Damage>;

/// Checks `damages` cases. In each case, all three nodes have a damaged file.
pub fn all_three(seed: u64, damages: u64) -> Result<Counts> {
    let mut counts = Counts::new();
    let mut done = 0;
    for number in 0.. {
        if done >= damages {
            break;
        }
        let seed = seed.wrapping_mul(1000) + number;
        let said = format!("R4 all three nodes, run {seed}");
        let _repeat = RepeatHint(said.clone());
        let run = on_a_stopped_clock(cuts::record_three(seed)).context(said.clone())?;
        for nth in 0..OF_A_RUN {
            if done == damages {
                break;
            }
            let disks: BTreeMap<NodeId, FakeDisk> =
                run.disks.iter().map(|(id, disk)| (*id, disk.after_cut(u64::MAX, 1))).collect();
            let Some((hurt, how)) = inflict_on_all(&run, &disks, seed, nth)? else { continue };
            let said = format!("{said}, damage {nth} at {how}: {hurt:?}");
            let _repeat = RepeatHint(said.clone());
            let nodes = run::nodes_again(disks);
            let end = on_a_stopped_clock(judge(nodes, &run.ledger, &run.ledger.at_end(), &hurt));
            count(&mut counts, end.context(said)?, 1);
            count(&mut counts, how, 1);
            count(&mut counts, "damages", 1);
            done += 1;
        }
    }
    Ok(counts)
}

/// Damages a file of each node. Returns `None` to skip the case if a file stayed the same, or if
/// the damage hit the end of a log.
fn inflict_on_all(
    run: &Run,
    disks: &BTreeMap<NodeId, FakeDisk>,
    seed: u64,
    nth: u64,
) -> Result<Option<(Damages, &'static str)>> {
    let dice = Dice::nth(seed, nth);
    let same = dice.below(2) == 0;
    let path = choose(&disks[&1], &dice);
    let mut damages = Damages::new();
    for (id, disk) in disks {
        end_the_log(disk)?;
        let dice = Dice::nth(seed ^ if same { 0xa11 } else { 0xa11 + id }, nth);
        // `path` was chosen on node 1. If it is a log file, or missing on this node, pick one of
        // this node's log segments instead: each node has its own segments.
        let path = if path.starts_with("log/") || !disk.exists(&path)? {
            let mut paths = disk.paths();
            paths.retain(|path| path.starts_with("log/") && path.ends_with(".seg"));
            dice.pick(&paths).clone()
        } else {
            path.clone()
        };
        let calls = run.disks[id].calls();
        let earlier = run.disks[id].after_cut(calls - dice.below(calls / 3), 1);
        let end = end_of_log(disk)?;
        let Some(damage) = inflict_on(disk, &earlier, &dice, &path)? else { return Ok(None) };
        let at_the_end = |(segment, end): (String, u64)| {
            segment == path && damage.to + LAST_GROUP_BYTES_MAX + 8 >= end
        };
        if end.is_some_and(at_the_end) {
            return Ok(None);
        }
        damages.insert(*id, damage);
    }
    Ok(Some((damages, if same { "the same place" } else { "other places" })))
}

/// Returns the databases that may be refused: those with damaged files. If a checkpoint record is
/// damaged, returns all databases, because that record holds the versions of all of them.
fn hurt_by(damages: &Damages) -> Vec<&'static str> {
    let hurts = |damage: &Damage, name: &str| {
        let of = damage.path.strip_prefix("databases/").and_then(|file| file.split('.').next());
        damage.path.starts_with("checkpoint") || of == Some(name)
    };
    let all = CHAINS.into_iter().chain([SET]);
    all.filter(|name| damages.values().any(|damage| hurts(damage, name))).collect()
}

/// Starts the three damaged nodes and returns how the test ended. Fails if a node gives a wrong
/// answer, or if the leader refuses an undamaged database.
async fn judge(
    mut nodes: Trio,
    ledger: &Ledger,
    bounds: &Bounds,
    damages: &Damages,
) -> Result<&'static str> {
    let starts = damages.keys().map(|id| {
        let start = nodes.start_of(*id);
        async move { (*id, timeout(START_MAX, start).await) }
    });
    let (mut refused, mut wait) = (Vec::new(), 0);
    for (id, started) in join_all(starts).await {
        match started {
            Ok(Ok(node)) => drop(nodes.nodes.insert(id, node)),
            Ok(Err(error)) => refused.push(names_what(&error, &damages[&id])?),
            Err(_) => {
                let of = &damages[&id].path;
                ensure!(of.starts_with("log/"), "node {id} waits, and {of} is damaged");
                wait += 1;
            }
        }
    }
    for node in nodes.nodes.values() {
        told(&Reader::local(node.member()), ledger).await?;
    }
    // A recovering node takes no part until the other members have removed its vote. That needs a
    // quorum, so the case ends here if fewer than two running nodes can take part.
    let forgot = |wrong: String| wrong.contains("forgotten");
    let speaks = |node: &&quire::node::Node| !node.member().status().wrong.is_some_and(forgot);
    if nodes.nodes.len() >= 2 && nodes.nodes.values().filter(speaks).count() < 2 {
        nodes.stop_all().await;
        return Ok("nodes are recovering");
    }
    if nodes.nodes.len() < 2 {
        nodes.stop_all().await;
        return Ok(match (refused.len(), wait) {
            (3, _) => "all refuse",
            (_, 0) => "too few start",
            _ => "nodes wait for each other",
        });
    }
    let all_started = nodes.nodes.len() == damages.len();
    served(nodes, ledger, bounds, &hurt_by(damages), all_started).await
}

/// Checks that a refusal names the damaged file.
fn names_what(error: &NodeError, damage: &Damage) -> Result<&'static str> {
    let what = refusal(error)?;
    let of = [
        ("log/", "refused: log"),
        ("node.toml", "refused: node.toml"),
        ("checkpoint", "refused: checkpoint record"),
        ("checkpoint", "refused: log"),
    ];
    let fits = of.iter().any(|(path, about)| damage.path.starts_with(path) && *about == what);
    ensure!(fits, "{} is damaged, and it says: {error}", damage.path);
    Ok(what)
}

/// Checks that a member answers with current or older content, or not at all. Returns true if the
/// member reports damage.
async fn told(reader: &Reader<'_>, ledger: &Ledger) -> Result<bool> {
    match reader.compare(ledger, &ledger.at_least_nothing()).await {
        Ok(found) => Ok(found.contains(&ContentVerdict::Damaged)),
        Err(error) if run::is_wrong(&error) => Err(error),
        Err(_) => Ok(false),
    }
}

/// Checks that databases are served correctly. Only those in `hurt` may be refused.
async fn served(
    mut nodes: Trio,
    ledger: &Ledger,
    bounds: &Bounds,
    hurt: &[&str],
    all: bool,
) -> Result<&'static str> {
    compare(&nodes, ledger, bounds, hurt).await?;
    let mut noticed = false;
    for node in nodes.nodes.values() {
        for store in node.member().catalog().all() {
            // Reads every page.
            noticed |= store.verify().is_err();
        }
        noticed |= told(&Reader::local(node.member()), ledger).await?;
    }
    sleep(REPAIRED_WITHIN).await;
    let found = compare(&nodes, ledger, bounds, hurt).await?;
    write(&nodes, hurt).await?;
    let lost = found.contains(&ContentVerdict::Damaged);
    if !lost && all {
        run::agree(&nodes).await?;
    }
    if all {
        let leader = run::leader(&nodes).await.id();
        nodes.stop(leader).await;
        write(&nodes, hurt).await.context("the leader went")?;
        compare(&nodes, ledger, bounds, hurt).await.context("the leader went")?;
    }
    nodes.stop_all().await;
    Ok(match (lost, noticed) {
        (true, _) => "what is damaged is not served",
        (false, true) => "whole from what the others had",
        (false, false) if all => "no effect",
        (false, false) => "enough start",
    })
}

/// Reads all databases from the leader and compares them with the ledger. Only the databases in
/// `hurt` may be refused.
async fn compare(
    nodes: &Trio,
    ledger: &Ledger,
    bounds: &Bounds,
    hurt: &[&str],
) -> Result<Vec<ContentVerdict>> {
    let mut why = anyhow!("no attempt was made");
    for _ in 0..100 {
        // Look for the leader in each attempt: a leader with a damaged copy may hand over to
        // another member.
        let member = run::leader(nodes).await;
        match Reader::linearizable(&member).compare(ledger, bounds).await {
            Ok(found) => {
                for (name, found) in CHAINS.iter().chain([&SET]).zip(&found) {
                    let served = matches!(found, ContentVerdict::Right(_)) || hurt.contains(name);
                    ensure!(served, "{name} is whole and not served: {found:?}");
                }
                return Ok(found);
            }
            Err(error) if run::is_wrong(&error) => return Err(error),
            Err(error) => why = error,
        }
        sleep(Duration::from_millis(100)).await;
    }
    Err(why.context("no member answered in time"))
}

/// Writes to an undamaged database, but not to the tables that the ledger compares.
async fn write(nodes: &Trio, hurt: &[&str]) -> Result<()> {
    let whole = if hurt.contains(&SET) { "later" } else { SET };
    let client = run::client(nodes)?;
    let sql = "CREATE TABLE IF NOT EXISTS later(id INTEGER)";
    client.database(whole).execute(sql, vec![]).await.context("they take no writes")?;
    Ok(())
}
