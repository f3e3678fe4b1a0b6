//! Test R5 of docs/reliability.md: the N-th call to a disk fails with EIO or ENOSPC, once or from
//! then on. The node must refuse the requests that it cannot serve, or stop. Then the test cuts the
//! power, and restarts the nodes on disks that no longer fail. The nodes must hold all acknowledged
//! transactions, and no transaction that was never sent.
//!
//! The failing disk belongs to a single node, a single node that is starting, or the leader or a
//! follower of three nodes.
//!
//! *Invariant*: an unacknowledged transaction is either complete or absent.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quire_base::NodeId;
use quire_client::Client;
use quire_fake_disk::{DiskFault, FakeDisk};
use tokio::time::timeout;

use super::run::{self, Bounds, CHAINS, ContentVerdict, End, Ledger, Reader};
use super::{Counts, Dice, RepeatHint, count, on_a_stopped_clock};
use crate::memory::Trio;

/// Number of transactions to try after the failing call.
const MORE: u64 = 14;

/// Limit of transactions if the failing call is never made.
const TRANSACTIONS_MAX: u64 = 1500;

/// For N below this number, the N-th call is made to fail on every kind of [`FailingNode`]. For a
/// larger N, only one kind is tested.
const ALL_MEET: u64 = 400;

/// Time after which a node without an answer counts as stuck.
const PATIENCE: Duration = Duration::from_secs(30);

/// Node with the failing disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FailingNode {
    Alone,
    Starting,
    Leader,
    Follower,
}

const ALL: [FailingNode; 4] =
    [FailingNode::Alone, FailingNode::Starting, FailingNode::Leader, FailingNode::Follower];

/// A planned failure of calls to a disk.
#[derive(Clone, Copy, Debug)]
struct PlannedFailure {
    nth: u64,
    fault: DiskFault,
    /// True when all later calls fail, too. With `reads`, 1000 reads in a row fail.
    stays: bool,
    reads: bool,
}

/// Runs the test for each N below `upto`, with the N-th call to the disk as the failing call.
/// `ALL_MEET` says on which kinds of node.
pub fn calls(seed: u64, upto: u64) -> Result<Counts> {
    let mut counts = Counts::new();
    for nth in 0..upto {
        let dice = Dice::nth(seed, nth);
        let failing = PlannedFailure {
            nth,
            fault: *dice.pick(&[DiskFault::Io, DiskFault::Full]),
            stays: dice.below(3) == 0,
            reads: dice.below(4) == 0,
        };
        let one_of_them = [ALL[nth as usize % ALL.len()]];
        for node in if nth < ALL_MEET { &ALL[..] } else { &one_of_them } {
            let node = *node;
            let said = format!("R5 seed {seed}, call {nth}, {node:?}: {failing:?}");
            let _repeat = RepeatHint(said.clone());
            let seed = seed.wrapping_mul(1000) + nth;
            let done = match node {
                FailingNode::Starting => {
                    on_a_stopped_clock(starting(seed, nth, failing, &mut counts))
                }
                _ => on_a_stopped_clock(one(seed, nth, node, failing, &mut counts)),
            };
            done.context(said)?;
        }
    }
    Ok(counts)
}

async fn one(
    seed: u64,
    cut: u64,
    node: FailingNode,
    failing: PlannedFailure,
    counts: &mut Counts,
) -> Result<()> {
    let (ticks, disks) = run::disks(if node == FailingNode::Alone { 1 } else { 3 });
    let ledger = Ledger::new(ticks, seed, 14, 0)?;
    let mut nodes = run::nodes(disks.clone());
    for id in disks.keys() {
        nodes.run(*id).await;
    }
    nodes.all_vote().await;
    let client = run::client(&nodes)?;
    run::make_set(&client).await?;
    let leader = run::leader(&nodes).await.id();
    let sick = match node {
        FailingNode::Follower => disks.keys().copied().find(|id| *id != leader).unwrap_or(leader),
        FailingNode::Alone | FailingNode::Starting | FailingNode::Leader => leader,
    };
    plan(&disks[&sick], failing);
    let ended = work(&nodes, sick, &client, &ledger, failing, seed).await?;
    if node == FailingNode::Follower {
        // The two other nodes are a quorum, so they must continue.
        ensure!(ended.acknowledged_last, "the other two nodes accept no writes");
    }
    *counts.entry("acknowledged").or_default() += ledger.acknowledged();
    count(counts, if ended.stopped { "nodes that stopped" } else { "nodes that continued" }, 1);
    count(counts, "transactions not acknowledged", ended.failed);
    count_reached(counts, ended.reached);

    // The power fails on all nodes. They restart on disks that no longer fail.
    drop(nodes);
    let after = disks.iter().map(|(id, disk)| {
        disk.heal();
        (*id, disk.after_cut(u64::MAX, cut.wrapping_mul(3) + id % 3))
    });
    let nodes = run::nodes(after.collect::<Vec<_>>());
    opens(nodes, sick, &ledger, &ledger.at_end()).await
}

/// Fails a call while a node starts after a power cut. The next start has a good disk.
async fn starting(seed: u64, nth: u64, failing: PlannedFailure, counts: &mut Counts) -> Result<()> {
    let run = super::cuts::record_alone(seed % 64).await?;
    let tick = Dice::nth(seed, 1).below(run.to);
    let disk = &run.disks[&1];
    let start = disk.after_cut(disk.calls_before(tick), nth);
    // A start makes few calls to the disk. So let one of the first 40 calls fail.
    let failing = PlannedFailure { nth: nth % 40, ..failing };
    let at = failing.made(&start) + failing.nth;
    plan(&start, failing);
    let mut nodes = run::nodes([(1, start.clone())]);
    let started =
        timeout(PATIENCE, nodes.try_run(1)).await.context("the node did not start in time")?;
    let bounds = run.ledger.at(tick);
    match &started {
        Err(error) => ensure!(!error.to_string().is_empty(), "it does not say why"),
        Ok(()) => {
            // The node may fail to answer. If it answers, the content must have existed at some
            // time.
            let member = nodes.member(1).clone();
            let (local, any) = (Reader::local(&member), run.ledger.at_least_nothing());
            let told = timeout(PATIENCE, local.compare(&run.ledger, &any)).await;
            if let Ok(Err(error)) = told {
                ensure!(
                    !run::is_wrong(&error),
                    "the node answered with content that never existed: {error:#}"
                );
            }
        }
    }
    let what = if started.is_ok() { "starts that continued" } else { "starts that were refused" };
    count(counts, what, 1);
    count_reached(counts, failing.made(&start) > at);
    drop(nodes);
    start.heal();
    let after = start.after_cut(u64::MAX, nth.wrapping_mul(7) % 5);
    opens(run::nodes([(1, after)]), 1, &run.ledger, &bounds).await
}

/// Counts one case, by whether the node reached the call that was planned to fail.
fn count_reached(counts: &mut Counts, reached: bool) {
    count(counts, if reached { "failing calls" } else { "calls that were not reached" }, 1);
}

impl PlannedFailure {
    /// Returns the disk's number of reads so far if a read is to fail. Otherwise returns the number
    /// of calls that changed the disk.
    fn made(&self, disk: &FakeDisk) -> u64 {
        if self.reads { disk.reads() } else { disk.calls() }
    }
}

fn plan(disk: &FakeDisk, failing: PlannedFailure) {
    let PlannedFailure { nth, fault, stays, reads } = failing;
    match (reads, stays) {
        (true, false) => disk.fail_read(disk.reads() + nth),
        (true, true) => (0..1000).for_each(|more| disk.fail_read(disk.reads() + nth + more)),
        (false, true) => disk.fail_from(disk.calls() + nth, fault),
        (false, false) => disk.fail_call(disk.calls() + nth, fault),
    }
}

struct FailureOutcome {
    stopped: bool,
    /// True when the failing call was made.
    reached: bool,
    failed: u64,
    acknowledged_last: bool,
}

/// Writes, checkpoints and reads while calls fail.
async fn work(
    nodes: &Trio,
    sick: NodeId,
    client: &Client,
    ledger: &Ledger,
    failing: PlannedFailure,
    seed: u64,
) -> Result<FailureOutcome> {
    let dice = Dice::new(seed);
    let (mut failed, mut acknowledged_last, mut given_up) = (0, false, 0);
    let disk = &nodes.disks[&sick];
    let (at, mut more) = (failing.made(disk) + failing.nth, 0);
    for number in 0..TRANSACTIONS_MAX {
        more += u64::from(failing.made(disk) > at);
        // After the failing call, run only `MORE` further transactions. Transactions rarely read
        // from the disk, so give up on a failing read after about 40 transactions.
        if more > MORE || failing.reads && number > 40 {
            break;
        }
        if number % 7 == 3 {
            // The checkpoint may fail. A later round repeats it.
            let at = client.at(&crate::memory::address(sick))?;
            let _ = timeout(PATIENCE, at.checkpoint(CHAINS[0])).await;
        }
        if number % 5 == 0 {
            let _ = timeout(PATIENCE, run::chain_step(client, ledger, 0)).await;
        }
        let answered = timeout(PATIENCE, run::add_to_set(client, ledger)).await;
        acknowledged_last = matches!(answered, Ok((End::Acknowledged, _)));
        if !acknowledged_last {
            failed += 1;
            given_up += 1;
        }
        if dice.below(6) == 0 {
            tokio::time::sleep(Duration::from_millis(dice.below(700))).await;
        }
        // A single node that has stopped gives no more answers.
        if given_up > 3 && nodes.disks.len() == 1 {
            break;
        }
    }
    let fatal = timeout(Duration::from_millis(1), nodes.nodes[&sick].wait_fatal()).await;
    let reached = failing.made(disk) > at;
    Ok(FailureOutcome { stopped: fatal.is_ok(), reached, failed, acknowledged_last })
}

async fn opens(mut nodes: Trio, sick: NodeId, ledger: &Ledger, bounds: &Bounds) -> Result<()> {
    for id in nodes.disks.keys().copied().filter(|id| *id != sick).collect::<Vec<_>>() {
        nodes.try_run(id).await.with_context(|| format!("node {id} does not open"))?;
    }
    let opened = timeout(PATIENCE, nodes.try_run(sick)).await;
    opened.context("it does not open in time")?.context("it does not open")?;
    let member = run::leader(&nodes).await;
    let reader = Reader::linearizable(&member);
    let found = reader.compare(ledger, bounds).await?;
    ensure!(!found.contains(&ContentVerdict::Damaged), "a copy is damaged: {found:?}");
    reader.check_sound().await?;
    let client = run::client(&nodes)?;
    let after = "CREATE TABLE IF NOT EXISTS later(id INTEGER)";
    client.database(CHAINS[0]).execute(after, vec![]).await.context("it takes no writes")?;
    run::agree(&nodes).await?;
    nodes.stop_all().await;
    Ok(())
}
