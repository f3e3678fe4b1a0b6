//! Drills in which a node's data directory is changed while the node is down.

use std::fs;

use anyhow::Result;

use super::drill::Drill;
use crate::{Cluster, Options, copy_dir};

const RECOVERING: &str = "neither votes nor acknowledges";
const CATCHES_UP: &str = "this node's vote was removed until it has caught up";

/// Restarts node 1 with an empty directory. With `--bootstrap`, the node must refuse to found a
/// second cluster at its old address.
pub async fn founder_emptied() -> Result<()> {
    let mut drill = Drill::start_with(Options { listed: true, ..Options::new(3) }).await?;
    drill.cluster.kill(1)?;
    fs::remove_dir_all(drill.cluster.dir(1))?;
    drill.cluster.flag(1, &["--bootstrap"]);
    drill.cluster.restart(1)?;
    drill.exits(1, 2, "this one would found a second").await?;
    drill.cluster.clear_flags(1);
    drill.cluster.restart(1)?;
    drill.logs(1, "this node has joined the cluster").await?;
    drill.cluster.wait_for_roles("VVV").await?;
    drill.finish().await
}

pub async fn copied() -> Result<()> {
    let mut drill = Drill::start().await?;
    let copy = drill.cluster.prepare()?;
    copy_running(&mut drill.cluster, 3, copy)?;
    drill.start_writers();
    drill.cluster.restart_as(copy, 3)?;
    drill.exits(copy, 2, "Do not start a copy").await?;
    let original = drill.cluster.address(3).to_owned();
    drill.cluster.flag(copy, &["--moved-from", &original]);
    drill.cluster.restart_as(copy, 3)?;
    drill.exits(copy, 2, "and this is a copy of its data directory").await?;
    // The other members must not keep the copy's address for node 3, or the next leader could not
    // reach it. Node 1 or 2 is killed, so that writes need node 3.
    let killed = if drill.cluster.wait_for_leader().await? == 2 { 2 } else { 1 };
    drill.cluster.kill(killed)?;
    drill.wait_for_writes().await?;
    drill.cluster.restart(killed)?;
    drill.finish().await
}

/// Copies the directory of a running node at one moment, as a snapshot of its volume does.
fn copy_running(cluster: &mut Cluster, from: usize, to: usize) -> Result<()> {
    cluster.pause(from)?;
    copy_dir(cluster.dir(from), cluster.dir(to))?;
    cluster.resume(from)
}

pub async fn restored() -> Result<()> {
    let mut drill = Drill::start().await?;
    let ((_, id), yesterday) = (drill.leader_and_follower().await?, drill.cluster.prepare()?);
    copy_running(&mut drill.cluster, id, yesterday)?;
    // With the third node down, each acknowledged write must be on node `id`.
    let third = 6 - id - drill.cluster.wait_for_leader().await?;
    drill.cluster.kill(third)?;
    drill.wait_for_writes().await?;
    drill.cluster.kill(id)?;
    fs::remove_dir_all(drill.cluster.dir(id))?;
    fs::rename(drill.cluster.dir(yesterday), drill.cluster.dir(id))?;
    drill.cluster.restart(id)?;
    drill.logs(id, "this node's data directory holds less than other members remember").await?;
    drill.cluster.restart(third)?;
    drill.logs(id, CATCHES_UP).await?;
    drill.cluster.wait_for_roles("VVV").await?;
    drill.finish().await
}

pub async fn swapped() -> Result<()> {
    let mut drill = Drill::start().await?;
    let [two, three] = [2, 3].map(|id| drill.cluster.dir(id).to_owned());
    let aside = two.with_extension("aside");
    drill.cluster.kill(2)?;
    drill.cluster.kill(3)?;
    for (from, to) in [(&two, &aside), (&three, &two), (&aside, &three)] {
        fs::rename(from, to)?;
    }
    for (machine, owner) in [(2, 3), (3, 2)] {
        drill.cluster.restart(machine)?;
        let why = format!("the data directory belongs to node {owner}, not {machine}");
        drill.exits(machine, 2, &why).await?;
    }
    // Now each node starts with the id that is stored in its new directory. To the cluster, this
    // looks as if two members had swapped addresses.
    for (machine, owner) in [(2, 3), (3, 2)] {
        let old = drill.cluster.address(owner).to_owned();
        drill.cluster.flag(machine, &["--moved-from", &old]);
        drill.cluster.restart_as(machine, owner)?;
        drill.logs(machine, "this node has a new address").await?;
    }
    drill.finish().await
}

pub async fn incomplete() -> Result<()> {
    let mut drill = Drill::start().await?;
    drill.cluster.checkpoint("shop").await?;
    for (id, missing, sentence) in
        [(3, "log", RECOVERING), (2, "databases", "the damaged copy is repaired")]
    {
        drill.cluster.kill(id)?;
        fs::remove_dir_all(drill.cluster.dir(id).join(missing))?;
        drill.cluster.restart(id)?;
        drill.logs(id, sentence).await?;
        drill.prints(id, "health", 0, "ok").await?;
        drill.cluster.wait_for_roles("VVV").await?;
    }
    drill.finish().await
}
