//! Test R3 of docs/reliability.md: the power fails after any call to a disk. Data that was not
//! synced is lost, kept, or kept only in some of its sectors of 512 bytes. Then every node must
//! start, hold the right transactions, and take writes. Each transaction that a node holds must be
//! complete, and must have been sent by a client. No acknowledged transaction may be missing.
//!
//! A *cut* is one such power failure, and a *sweep* is a series of cuts. There are three sweeps:
//! for a single node, for three nodes at once, and for a follower that receives a snapshot.
//!
//! *Invariant*: the disk calls of a run are recorded once. Each cut builds new disks from the calls
//! up to some moment, and leaves the recording unchanged.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use quire_base::{DatabaseName, NodeId};
use quire_client::Client;
use quire_fake_disk::FakeDisk;

use super::run::{self, Bounds, CHAINS, ContentVerdict, Ledger, Reader};
use super::{Counts, Dice, RepeatHint, count, on_a_stopped_clock};
use crate::memory::Trio;

/// Number of cuts of one recorded run.
const CUTS_OF_A_RUN: u64 = 100;

/// One run in this many has a transaction that is too large for one log entry.
const LARGE_EVERY: u64 = 8;

pub(super) struct Run {
    pub(super) ledger: Ledger,
    pub(super) disks: BTreeMap<NodeId, FakeDisk>,
    /// Cuts happen between `from` and `to`. Both are counts of the calls to all disks.
    pub(super) from: u64,
    pub(super) to: u64,
}

/// Records runs and cuts them, until `cuts` cuts are checked in total. `what` names the sweep.
fn sweep(
    what: &'static str,
    seed: u64,
    cuts: u64,
    record: impl Fn(u64) -> Result<Run>,
    check: impl Fn(&Run, u64, u64) -> Result<()>,
) -> Result<Counts> {
    let mut counts = Counts::new();
    let mut done = 0;
    for number in 0.. {
        if done >= cuts {
            break;
        }
        let seed = seed.wrapping_mul(1000) + number;
        let run = {
            let _repeat = RepeatHint(format!("R3 {what}, run {seed}"));
            record(seed).with_context(|| format!("R3 {what}, run {seed}"))?
        };
        let of_this = CUTS_OF_A_RUN.min(cuts - done);
        for cut in 0..of_this {
            // The cuts are spread over the whole run. `check` also uses the number `cut` as a seed,
            // which decides what happens to unsynced data.
            let span = run.to - run.from;
            let tick = run.from + (span * cut / of_this + Dice::nth(seed, cut).below(7)).min(span);
            let said = format!("R3 {what}, run {seed}, cut {cut} after {tick} of {}", run.to);
            let _repeat = RepeatHint(said.clone());
            check(&run, tick, cut).context(said)?;
        }
        count(&mut counts, "runs", 1);
        count(&mut counts, "calls", run.to - run.from);
        count(&mut counts, "acknowledged", run.ledger.acknowledged());
        count(&mut counts, what, of_this);
        done += of_this;
    }
    Ok(counts)
}

/// Checks `cuts` power cuts of a single node.
pub fn alone(seed: u64, cuts: u64) -> Result<Counts> {
    let record = |seed| on_a_stopped_clock(record_alone(seed));
    sweep("cuts of one node", seed, cuts, record, |run, tick, cut| {
        let disk = &run.disks[&1];
        let after = disk.after_cut(disk.calls_before(tick), cut);
        on_a_stopped_clock(opens(run::nodes([(1, after)]), &run.ledger, &run.ledger.at(tick)))
    })
}

/// Checks `cuts` power cuts that hit three nodes together.
pub fn together(seed: u64, cuts: u64) -> Result<Counts> {
    let record = |seed| on_a_stopped_clock(record_three(seed));
    sweep("cuts of three nodes", seed, cuts, record, |run, tick, cut| {
        let after = run.disks.iter().map(|(id, disk)| {
            (*id, disk.after_cut(disk.calls_before(tick), cut.wrapping_mul(3) + id * (cut % 5)))
        });
        let nodes = run::nodes(after.collect::<Vec<_>>());
        on_a_stopped_clock(open_together(nodes, &run.ledger, &run.ledger.at(tick), cut))
    })
}

/// Checks `cuts` power cuts of a follower that receives a snapshot. Then the follower catches up.
pub fn receiving(seed: u64, cuts: u64) -> Result<Counts> {
    let record = |seed| on_a_stopped_clock(record_reception(seed));
    sweep("cuts of a reception", seed, cuts, record, |run, tick, cut| {
        let after = run.disks.iter().map(|(id, disk)| match id {
            3 => (*id, disk.after_cut(disk.calls_before(tick), cut)),
            _ => (*id, disk.after_cut(u64::MAX, 2 * cut + id)),
        });
        let nodes = run::nodes(after.collect::<Vec<_>>());
        let bounds = run.ledger.at_end();
        on_a_stopped_clock(open_together(nodes, &run.ledger, &bounds, u64::MAX))
    })
}

/// Runs all phases of the workload, with checkpoints and restarts.
async fn phases(nodes: &mut Trio, ledger: &Ledger, seed: u64) -> Result<()> {
    let (all, sets) = (ledger.scripts[0].ops.len(), 30);
    let dice = Dice::new(seed ^ 0xa11);
    for phase in 1..=3 {
        let client = run::client(nodes)?;
        run::make_set(&client).await.context("the set")?;
        let upto = all * phase / 3;
        let set = sets * phase as u64 / 3;
        let working = run::phase(&client, ledger, seed + phase as u64, upto, set);
        let checkpoints = checkpoints(&client, &dice);
        futures::future::try_join(working, checkpoints).await?;
        client.close(std::time::Duration::from_secs(1)).await;
        if phase < 3 {
            // A graceful restart makes the node begin a new log segment. If the node leads, it also
            // hands over its leadership.
            let id = *dice.pick(&nodes.nodes.keys().copied().collect::<Vec<_>>());
            nodes.stop(id).await;
            nodes.run(id).await;
            run::leader(nodes).await;
        }
    }
    Ok(())
}

async fn checkpoints(client: &Client, dice: &Dice) -> Result<()> {
    for _ in 0..3 {
        tokio::time::sleep(std::time::Duration::from_millis(50 + dice.below(600))).await;
        // Errors are ignored: the database may not exist yet, or have no changes to checkpoint.
        let _ = client.checkpoint(CHAINS[0]).await;
    }
    Ok(())
}

pub(super) async fn record_alone(seed: u64) -> Result<Run> {
    let (ticks, disks) = run::disks(1);
    let large = usize::from(seed % LARGE_EVERY == LARGE_EVERY - 1);
    let ledger = Ledger::new(ticks, seed, 42, large)?;
    let mut nodes = run::nodes(disks.clone());
    nodes.run(1).await;
    run::leader(&nodes).await;
    phases(&mut nodes, &ledger, seed).await?;
    nodes.stop_all().await;
    let to = ledger.now();
    Ok(Run { ledger, disks, from: 0, to })
}

/// Starts three nodes and waits until all vote.
async fn start_three(disks: &BTreeMap<NodeId, FakeDisk>) -> Trio {
    let mut nodes = run::nodes(disks.clone());
    for id in 1..=3 {
        nodes.run(id).await;
    }
    nodes.all_vote().await;
    nodes
}

pub(super) async fn record_three(seed: u64) -> Result<Run> {
    let (ticks, disks) = run::disks(3);
    let large = usize::from(seed % LARGE_EVERY == LARGE_EVERY - 1);
    let ledger = Ledger::new(ticks, seed, 36, large)?;
    let mut nodes = start_three(&disks).await;
    let from = ledger.now();
    phases(&mut nodes, &ledger, seed).await?;
    nodes.stop_all().await;
    let to = ledger.now();
    Ok(Run { ledger, disks, from, to })
}

/// Records a run in which node 3 receives a snapshot. While node 3 is stopped, nodes 1 and 2 purge
/// the log entries that node 3 lacks.
pub(super) async fn record_reception(seed: u64) -> Result<Run> {
    let (ticks, disks) = run::disks(3);
    let ledger = Ledger::new(ticks, seed, 36, 0)?;
    let mut nodes = start_three(&disks).await;
    let client = run::client(&nodes)?;
    // This database does not change after the checkpoint, so the snapshot keeps its files.
    client.database("kept").execute("CREATE TABLE t AS SELECT 1", vec![]).await?;
    run::agree(&nodes).await?;
    nodes.member(3).checkpoint().await?;
    run::make_set(&client).await?;
    run::phase(&client, &ledger, seed, 12, 6).await?;
    run::agree(&nodes).await?;
    let has = nodes.member(3).catalog().applied().last.map_or(0, |last| last.index);
    nodes.stop(3).await;
    // The purge below removes only whole log segments. So restart nodes 1 and 2, which makes each
    // begin a new segment.
    for (upto, set, again) in [(24, 18, 1), (36, 30, 2)] {
        run::phase(&client, &ledger, seed, upto, set).await?;
        nodes.stop(again).await;
        nodes.run(again).await;
        run::leader(&nodes).await;
    }
    for id in [1, 2] {
        nodes.member(id).checkpoint().await?;
        let upto = nodes.member(id).catalog().checkpointed().last.map_or(0, |last| last.index);
        nodes.member(id).core().purge(upto).await;
    }
    let from = ledger.now();
    nodes.run(3).await;
    run::agree(&nodes).await?;
    // Cuts should also hit the end of the snapshot's installation. So the recording continues until
    // node 3 has made a checkpoint. Only an installation uses the file `incoming/install`, so a
    // disk call that names this file proves that node 3 got a snapshot.
    nodes.member(3).checkpoint().await?;
    let installed =
        nodes.disks[&3].transcript().iter().any(|call| call.contains("incoming/install"));
    ensure!(installed, "node 3 was at {has} and got no snapshot");
    let kept = nodes.member(3).catalog().by_name(&DatabaseName::new("kept")?).context("kept")?;
    let staged = format!("databases/.{}.db", kept.id());
    let is_staged = nodes.disks[&3].transcript().iter().any(|call| call.contains(&staged));
    ensure!(!is_staged, "node 3 has received a database that it had");
    let to = ledger.now();
    nodes.stop_all().await;
    Ok(Run { ledger, disks, from, to })
}

/// Starts the single node, checks its content, and checks that it takes a write.
async fn opens(mut nodes: Trio, ledger: &Ledger, bounds: &Bounds) -> Result<()> {
    nodes.try_run(1).await.context("the node does not open")?;
    let member = run::leader(&nodes).await;
    healthy(&member, ledger, bounds).await?;
    let client = run::client(&nodes)?;
    let after = "CREATE TABLE IF NOT EXISTS later(id INTEGER)";
    client.database(CHAINS[0]).execute(after, vec![]).await.context("it takes no writes")?;
    nodes.stop_all().await;
    Ok(())
}

/// Checks that the content matches the ledger and passes the integrity checks.
async fn healthy(
    member: &Arc<quire::internal::member::Member>,
    ledger: &Ledger,
    bounds: &Bounds,
) -> Result<()> {
    let reader = Reader::linearizable(member);
    let found = reader.compare(ledger, bounds).await?;
    ensure!(!found.contains(&ContentVerdict::Damaged), "a copy is damaged: {found:?}");
    reader.check_sound().await
}

/// Starts two of the three nodes and checks their content: any two are a quorum, so they must have
/// all acknowledged transactions. Then starts the last node, and waits until all have applied the
/// same versions. `cut` selects the last node; `u64::MAX` selects node 3.
async fn open_together(mut nodes: Trio, ledger: &Ledger, bounds: &Bounds, cut: u64) -> Result<()> {
    let last = if cut == u64::MAX { 3 } else { 1 + cut % 3 };
    for id in (1..=3).filter(|id| *id != last) {
        nodes.try_run(id).await.with_context(|| format!("node {id} does not open"))?;
    }
    let member = run::leader(&nodes).await;
    healthy(&member, ledger, bounds).await?;
    nodes.try_run(last).await.with_context(|| format!("node {last} does not open"))?;
    let client = run::client(&nodes)?;
    let after = "CREATE TABLE IF NOT EXISTS later(id INTEGER)";
    client.database(CHAINS[0]).execute(after, vec![]).await.context("they take no writes")?;
    run::agree(&nodes).await?;
    nodes.stop_all().await;
    Ok(())
}
