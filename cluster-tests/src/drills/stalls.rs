//! Drills with disks that hang, and with disks and networks that are only slow.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::drill::Drill;
use super::machines::Faults;
use crate::chaos::relay::{Link, Relay};
use crate::{Options, wait_for};

const STALLED: &str = "its disk is stalled";

/// Returns how many of the two probes of load balancers node `id` passes.
async fn passed_probes(drill: &Drill, id: usize) -> Result<usize> {
    let mut passed = 0;
    for path in ["/readyz", "/readyz?rollout&own"] {
        let mut stream = TcpStream::connect(drill.cluster.direct(id)).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).await?;
        passed += usize::from(status.ends_with(b"200"));
    }
    Ok(passed)
}

/// The leader's disk hangs: in a write, in a sync, and only in a checkpoint. Each time the leader
/// says so and leaves service, and another member leads while the stall lasts.
pub async fn leader_stalled() -> Result<()> {
    for fault in ["stalled", "syncs-stalled", "checkpoint-stalled"] {
        let (mut drill, faults) = Faults::start().await?;
        let mut big = drill.cluster.raw("big").await?;
        big.run("CREATE TABLE b(x)").await?;
        let (leader, follower) = drill.leader_and_follower().await?;
        let member = drill.cluster.client()?.at(drill.cluster.address(leader))?;
        let term = drill.term(follower).await?;

        let stall = faults.begin(&drill, leader, fault)?;
        // A large write needs the leader's own disk, and holds the write slot meanwhile.
        let hanging = tokio::spawn(async move {
            let _ = big.run("INSERT INTO b VALUES(randomblob(20000000))").await;
            let _ = member.checkpoint("big").await;
        });
        drill.prints(leader, "health", 1, STALLED).await?;
        drill.logs(leader, STALLED).await?;
        let has_moved = async || Ok((drill.term(follower).await? > term).then_some(()));
        wait_for("a handover", has_moved).await?;
        drill.start_writers();
        drill.wait_for_writes().await?;
        drill.prints(follower, "cluster list", 0, &format!("Member {leader}: {STALLED}")).await?;
        ensure!(passed_probes(&drill, leader).await? == 0, "{fault}: it is still in service");

        fs::remove_file(stall)?;
        drill.logs(leader, "disk works again").await?;
        hanging.await?;
        drill.finish().await?;
    }
    Ok(())
}

/// The disk of a follower hangs in an idle cluster. It gets no handover, even before anybody has
/// noticed the stall. Then all members report it.
pub async fn follower_stalled() -> Result<()> {
    let (mut drill, faults) = Faults::start().await?;
    drill.stop_writers().await;
    let (leader, follower) = drill.leader_and_follower().await?;
    let term = drill.term(leader).await?;

    let stall = faults.begin(&drill, follower, "syncs-stalled")?;
    drill.prints(leader, &format!("cluster transfer {follower}"), 1, "stalled disk").await?;
    ensure!(drill.term(leader).await? == term, "there was an election");
    drill.prints(follower, "health", 1, STALLED).await?;
    let warning = format!("the disk of member {follower} is stalled");
    drill.prints(leader, "health --strict", 1, &warning).await?;
    drill.prints(leader, "health", 0, "ok").await?;
    for id in drill.cluster.all().filter(|id| *id != follower) {
        drill.prints(id, "health --rollout", 1, "before you stop another voter").await?;
        ensure!(passed_probes(&drill, id).await? == 2, "node {id} is out of service");
    }

    fs::remove_file(stall)?;
    drill.prints(leader, "health --strict", 0, "ok").await?;

    // Now no request and no checkpoint touches the disk.
    let stall = faults.begin(&drill, follower, "stalled")?;
    drill.prints(follower, "health", 1, STALLED).await?;
    fs::remove_file(stall)?;
    drill.start_writers();
    drill.finish().await
}

/// All disks hang, as on shared storage. Health says so, but no member is better than another: the
/// leader stays, and all stay in service.
pub async fn all_stalled() -> Result<()> {
    let (mut drill, faults) = Faults::start().await?;
    let term = drill.term(drill.cluster.wait_for_leader().await?).await?;
    let stalls = drill.cluster.all().map(|id| faults.begin(&drill, id, "syncs-stalled"));
    let stalls = stalls.collect::<Result<Vec<_>>>()?;
    for id in 1..=3 {
        drill.prints(id, "health", 1, STALLED).await?;
        drill.logs(id, &format!("the disk of member {} is stalled", id % 3 + 1)).await?;
    }
    for id in 1..=3 {
        ensure!(passed_probes(&drill, id).await? == 2, "node {id} is out of service");
    }

    stalls.iter().try_for_each(fs::remove_file)?;
    drill.finish().await?;
    drill.never_logged("handing leadership over")?;
    ensure!(drill.term(1).await? == term, "there was an election");
    Ok(())
}

/// Each sync takes 500 ms. That is no stall, and planned handovers work.
pub async fn disks_slow() -> Result<()> {
    let (drill, faults) = Faults::start().await?;
    for id in drill.cluster.all() {
        faults.begin(&drill, id, "syncs-slow")?;
    }
    hand_over_and_stop(drill).await
}

/// A round trip between members takes 300 ms. They are healthy, and planned handovers work.
pub async fn members_distant() -> Result<()> {
    let relay = Arc::new(Relay::new(1));
    let drill = Drill::start_with(Options::new(3).relay(&relay)).await?;
    for id in 1..=3 {
        relay.set_both(id, id % 3 + 1, Link { latency: Duration::from_millis(150), ..Link::QUICK });
    }
    hand_over_and_stop(drill).await
}

async fn hand_over_and_stop(mut drill: Drill) -> Result<()> {
    drill.wait_for_writes().await?;
    drill.command("health --strict")?;
    drill.command("health --rollout")?;
    for _ in 0..3 {
        let next = drill.cluster.wait_for_leader().await? % 3 + 1;
        drill.command(&format!("cluster transfer {next}"))?;
    }

    let leader = drill.cluster.wait_for_leader().await?;
    ensure!(drill.cluster.stop(leader)? == Some(0), "the stop has failed");
    drill.never_logged("without a handover")?;
    drill.never_logged(STALLED)?;
    drill.never_logged("check the network")?;
    drill.cluster.restart(leader)?;
    drill.finish().await
}
