//! Drills in which members stop, move, come and go.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quire::internal::node::open_at_rest;
use quire::internal::raft::membership::decode_membership;
use quire_store::log::{EntryKind, ReadOnlyLog};

use super::Size;
use super::drill::Drill;
use crate::{Options, program, wait_for};

const FORGETFUL: &str = "neither votes nor acknowledges";
const REMOVED: &str = "this node was removed from the cluster";

pub async fn node_killed() -> Result<()> {
    let mut drill = Drill::start().await?;
    let (leader, follower) = drill.leader_and_follower().await?;
    drill.cluster.kill(follower)?;
    drill.logs(leader, "a member does not answer; writes stop if another voter fails").await?;
    drill.prints(leader, "cluster list", 0, "does not answer").await?;
    drill.cluster.restart(follower)?;
    drill.logs(leader, "a member answers again").await?;
    drill.finish().await
}

pub async fn leader_killed() -> Result<()> {
    let mut drill = Drill::start().await?;
    let leader = drill.cluster.wait_for_leader().await?;
    drill.cluster.kill(leader)?;
    drill.prints(leader, "health", 1, "refused the connection").await?;
    drill.logs(drill.cluster.wait_for_leader().await?, "this node leads").await?;
    drill.wait_for_writes().await?;
    drill.cluster.restart(leader)?;
    drill.finish().await
}

pub async fn all_killed() -> Result<()> {
    let mut drill = Drill::start().await?;
    drill.cluster.kill_all()?;
    drill.cluster.restart(2)?;
    let why = "no leader: 1 of 3 members answers";
    drill.logs(2, why).await?;
    drill.prints(2, "health", 1, why).await?;
    drill.prints(2, "health --live", 0, "it answers").await?;
    drill.cluster.restart(1)?;
    drill.cluster.restart(3)?;
    drill.logs(2, "there is a leader").await?;
    drill.finish().await?;
    drill.never_logged(FORGETFUL)
}

pub async fn leader_paused() -> Result<()> {
    let mut drill = Drill::start().await?;
    let leader = drill.cluster.wait_for_leader().await?;
    drill.cluster.pause(leader)?;
    drill.wait_for_writes().await?;
    drill.cluster.resume(leader)?;
    drill.logs(leader, "this node does not lead any more").await?;
    drill.finish().await
}

/// Log files of 16 MiB must not pile up with each start. They would fill the small disk budget.
pub async fn restarts(size: Size) -> Result<()> {
    let mut drill = Drill::start_with(Options::new(3).set("limits.disk_budget", "160 MiB")).await?;
    for _ in 0..size.pick(12, 100) {
        drill.cluster.kill(3)?;
        drill.cluster.restart(3)?;
        drill.prints(3, "health", 0, "ok").await?;
        drill.wait_for_writes().await?;
    }
    drill.finish().await?;
    drill.never_logged("disks are full")?;
    drill.never_logged(FORGETFUL)
}

pub async fn quorum_lost() -> Result<()> {
    let mut drill = Drill::start().await?;
    let left = drill.cluster.wait_for_leader().await?;
    let lost: Vec<usize> = drill.cluster.all().filter(|id| *id != left).collect();
    lost.iter().try_for_each(|id| drill.cluster.kill(*id))?;
    drill.prints(left, "health", 1, "2 votes are needed, 1 more is missing").await?;
    let errors = String::from_utf8(drill.cluster.quire(&["health"])?.stderr)?;
    ensure!(errors.lines().count() == 3, "each node needs one line: {errors}");
    drill.cluster.kill(left)?;
    let mut recover = Command::new(program()?);
    let done =
        recover.args(["cluster", "recover", "--yes"]).arg(drill.cluster.dir(left)).output()?;
    let said = String::from_utf8_lossy(&done.stdout);
    ensure!(said.contains("is now the only member of a new cluster"), "{done:?}");
    drill.cluster.restart(left)?;
    drill.wait_for_writes().await?;
    for id in lost {
        drill.cluster.restart(id)?;
        drill.cluster.wait_for_end(id).await?;
        drill.logs(id, "was recovered without this node").await?;
        std::fs::remove_dir_all(drill.cluster.dir(id))?;
        drill.cluster.join(id);
        drill.cluster.restart(id)?;
    }
    drill.cluster.wait_for_roles("VVV").await?;
    drill.finish().await
}

/// Kills a member permanently, and replaces it by a new one.
async fn replace(drill: &mut Drill, gone: usize, disks: usize) -> Result<()> {
    drill.cluster.kill(gone)?;
    drill.wait_for_writes().await?;
    let new = drill.grow()?;
    drill.command(&format!("cluster replace {gone}"))?;
    drill
        .prints(new, "cluster list", 0, &format!("An acknowledged write is on {disks} disks"))
        .await
}

pub async fn member_gone() -> Result<()> {
    let mut drill = Drill::start().await?;
    replace(&mut drill, 2, 2).await?;
    drill.cluster.wait_for_roles("V VV").await?;
    drill.finish().await
}

/// Replaces two of five voters. Once the cluster has had five voters, no membership in the log may
/// have a quorum of fewer than three.
pub async fn two_of_five_gone() -> Result<()> {
    let mut drill = Drill::start_with(Options::new(5)).await?;
    replace(&mut drill, 2, 3).await?;
    replace(&mut drill, 1, 3).await?;
    drill.cluster.wait_for_roles("  VVVVV").await?;
    drill.finish().await?;
    drill.cluster.kill_all()?;
    let log = ReadOnlyLog::at(&*open_at_rest(drill.cluster.dir(3))?, None)?;
    let (first, last) = log.indices().context("the log is empty")?;
    let mut voters = Vec::new();
    for index in first..=last {
        if let Some(entry) = log.entry(index)?.filter(|entry| entry.kind == EntryKind::Membership) {
            voters.extend(decode_membership(entry.payload)?.get_joint_config().clone());
        }
    }
    // Skips the first memberships: the cluster grew from one voter to five before its first write.
    let since: Vec<_> = voters.iter().skip_while(|voters| voters.len() < 5).collect();
    ensure!(since.first().is_some_and(|first| first.iter().copied().eq(1..=5)), "{voters:?}");
    ensure!(since.last().is_some_and(|last| last.iter().copied().eq(3..=7)), "{voters:?}");
    ensure!(since.iter().all(|voters| voters.len() / 2 + 1 >= 3), "{voters:?}");
    Ok(())
}

pub async fn addresses_changed() -> Result<()> {
    let mut drill = Drill::start().await?;
    drill.cluster.kill_all()?;
    (1..=3).try_for_each(|id| drill.cluster.readdress(id))?;
    (1..=3).try_for_each(|id| drill.cluster.restart(id))?;
    drill.start_writers();
    for id in 1..=3 {
        drill.logs(id, "this node has a new address").await?;
        drill.prints(id, "cluster list", 0, drill.cluster.address(id)).await?;
    }
    drill.finish().await
}

pub async fn half_joined() -> Result<()> {
    let mut drill = Drill::start().await?;
    let (client, new) = (drill.cluster.client()?, drill.grow()?);
    let listed = async || Ok((client.cluster().await?.len() == 4).then_some(()));
    wait_for("the new node to be listed", listed).await?;
    drill.cluster.kill(new)?;
    drill.prints(1, "cluster list", 0, "does not answer").await?;
    drill.wait_for_writes().await?;
    drill.cluster.restart(new)?;
    drill.cluster.wait_for_roles("VVVS").await?;
    drill.finish().await
}

pub async fn never_started() -> Result<()> {
    let mut drill = Drill::start().await?;
    drill.command(&format!("cluster add 9 {}", crate::free_address()?))?;
    drill.prints(1, "cluster list", 0, "does not answer").await?;
    drill.wait_for_writes().await?;
    drill.command("cluster remove 9")?;
    drill.finish().await
}

pub async fn removed_returns() -> Result<()> {
    let mut drill = Drill::start().await?;
    replace(&mut drill, 3, 2).await?;
    drill.cluster.restart(3)?;
    drill.logs(3, REMOVED).await?;
    drill.prints(3, "health", 1, "removed from the cluster").await?;
    drill.wait_for_writes().await?;
    drill.cluster.stop(3)?;
    drill.finish().await
}
