//! Runs a workload on real processes for some seconds under each nemesis. A nemesis is a kind of
//! fault that the test injects, such as killing nodes or cutting links. Each run checks that no
//! acknowledged write is lost, that transactions are strictly serializable, that replicas are
//! equal, and that writes succeed again after the fault. `target/debug/cluster-tests soak` makes
//! longer runs.
//!
//! To choose a single run:
//! `CHAOS_RUN=bank,pause,3,7,60 cargo test --workspace --test processes -- --ignored manual_plan`.
//! The values are the workload, the nemesis, the number of nodes, the seed and the seconds.

use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::chaos::{Nemesis, Plan, Work, run};
use cluster_tests::tools::last_release;

async fn passes(plan: Plan) -> Result<()> {
    let report = run(&plan).await?;
    println!("{}", report.summary());
    report.verdict()
}

macro_rules! runs {
    (#[$tier:meta] $($name:ident: $work:ident, $nemesis:ident, $nodes:literal;)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[$tier]
        async fn $name() -> Result<()> {
            let plan = Plan::short(Work::$work, Nemesis::$nemesis, 1);
            passes(Plan { nodes: $nodes, ..plan }).await
        }
    )*};
}

runs! {
    #[cfg_attr(any(lacks = "go-dqlite", lacks = "python"), ignore = "needs go-dqlite and python")]
    a_node_is_killed_while_one_is_cut_off: Bank, KillInPartition, 3;
}

runs! {
    #[ignore = "long"]
    no_fault: Lists, None, 3;
    nodes_are_killed: Set, Kill, 3;
    nodes_are_stopped: Bank, Stop, 3;
    nodes_are_paused: Register, Pause, 3;
    a_minority_of_five_is_cut_off: Lists, Majority, 5;
    one_member_is_cut_off: Register, Member, 3;
    one_direction_is_cut: Lists, OneWay, 3;
    a_ring_of_five: Register, Ring, 5;
    links_are_slow_and_break: Bank, Slow, 3;
    disks_are_full: Set, Full, 3;
    members_join_and_leave: Set, Members, 3;
    a_node_is_paused_while_a_disk_is_full: Lists, PauseInFull, 3;
    all_are_restarted_one_by_one: Register, Upgrade, 3;
}

/// A plan that is long enough for several failovers. It has few clients, because a slow cluster
/// commits few transactions.
fn slow_plan(work: Work, nemesis: Nemesis, seed: u64) -> Plan {
    Plan { lasting: Duration::from_secs(15), clients: Some(8), ..Plan::short(work, nemesis, seed) }
}

/// The leader is lost. The others must replace it and take writes while the fault lasts. Beside
/// members of the last release, only the history and the recovery are checked.
macro_rules! failovers {
    ($($name:ident: $work:ident, $nemesis:ident;)*) => {$(
        mod $name {
            use super::*;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "long"]
            async fn by_default() -> Result<()> {
                passes(slow_plan(Work::$work, Nemesis::$nemesis, 4)).await
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "long"]
            async fn with_lease_reads() -> Result<()> {
                let plan = slow_plan(Work::Register, Nemesis::$nemesis, 1);
                passes(Plan { lease_reads: true, ..plan }).await
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "long"]
            async fn beside_the_last_release() -> Result<()> {
                passes(Plan {
                    lease_reads: true,
                    beside: Some(last_release()?),
                    fault: (Duration::from_secs(5), Duration::from_secs(10)),
                    ..slow_plan(Work::Register, Nemesis::$nemesis, 1)
                })
                .await
            }
        }
    )*};
}

failovers! {
    the_leader_reaches_only_clients: Lists, Leader;
    members_are_distant: Set, Distance;
    syncs_are_slow: Set, SlowSyncs;
    names_are_slow: Bank, SlowNames;
    a_disk_stalls: Lists, StalledDisk;
}

/// Tests the check of the recorded history. Clients read from a member that is cut off from the
/// others, and the check must report these reads as stale. Timing decides whether a run has such a
/// read, so the test may need several runs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn stale_reads_are_found() -> Result<()> {
    let out = tempfile::tempdir()?;
    let mut quiet = Vec::new();
    for seed in 1..=8 {
        let plan = Plan {
            stale: true,
            others: 0,
            out: out.path().to_owned(),
            ..Plan::short(Work::Register, Nemesis::Member, seed)
        };
        let report = run(&plan).await?;
        if report.violations.iter().any(|violation| violation.contains("register")) {
            anyhow::ensure!(out.path().join(plan.name()).join("history.jsonl").is_file());
            return Ok(());
        }
        quiet.push(format!("{}: {:?}", report.summary(), report.violations));
    }
    anyhow::bail!("{}", quiet.join("\n"))
}

/// Runs the plan in the environment variable `CHAOS_RUN`. The top of this file has its format.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs CHAOS_RUN"]
async fn manual_plan() -> Result<()> {
    let chosen = std::env::var("CHAOS_RUN").context("CHAOS_RUN")?;
    let parts: Vec<&str> = chosen.split(',').collect();
    let [work, nemesis, nodes, seed, seconds] = parts[..] else {
        anyhow::bail!("CHAOS_RUN is workload, nemesis, nodes, seed and seconds");
    };
    let work = Work::ALL.into_iter().find(|of| of.name() == work).context("no such workload")?;
    let nemesis = Nemesis::named(nemesis).context("no such nemesis")?;
    let plan = Plan {
        nodes: nodes.parse()?,
        lasting: Duration::from_secs(seconds.parse()?),
        fault: (Duration::from_secs(1), Duration::from_secs(8)),
        ..Plan::short(work, nemesis, seed.parse()?)
    };
    passes(plan).await
}
