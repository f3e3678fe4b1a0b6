//! Tracks where this cluster comes from, as the database `_quire` records it: from copies of all
//! voters' directories ([`crate::member::copies`]), or from clusters that it was recovered or
//! restored from. A copied cluster must not delete the backups of its original.
//!
//! *Invariant*: a member that has started from a copy is *settled* (it stops counting as a copy)
//! only after a settled voter has answered it, or after the cluster has committed the record that
//! all voters are copies. A member on its original directory is settled from its start.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;

use crate::member::{Alarm, Failure, Leadership, Member, cluster_info, copies, tables};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

const COPIED: &str = "all voters have started from copies of their directories, so nothing is \
    deleted at the destinations of archives and schedules. If the original cluster is gone for \
    good, run `quire cluster confirm-copy`. Otherwise turn off this copy's archives and schedules";

/// Runs the background task. `replaced` has the clusters that this node was recovered from.
pub(super) async fn run(member: Arc<Member>, replaced: Vec<u64>) {
    tokio::join!(settle(&member), track_ancestors(&member, replaced));
}

async fn settle(member: &Arc<Member>) {
    let trust = member.network().high_water_marks().trust();
    let mut leadership = member.watch_leadership();
    while !trust.is_settled() {
        leadership.mark_unchanged();
        // Read this first: answers from before this node became leader may be stale.
        let leads = member.leading_term().is_ok();
        if is_vouched_for(member).await || leads && copies::record(member).await.is_ok() {
            return trust.set_settled(true);
        }
        pause(&mut leadership).await;
    }
}

async fn is_vouched_for(member: &Member) -> bool {
    let members = member.leadership().members;
    let voters = members.iter().filter(|it| it.votes() && it.id != member.id());
    let answers = join_all(voters.map(|it| member.describe_at(it.id, &it.address))).await;
    answers.into_iter().flatten().any(|it| !it.is_copy)
}

async fn track_ancestors(member: &Arc<Member>, mut replaced: Vec<u64>) {
    let (mut seen, mut leadership) = (None, member.watch_leadership());
    loop {
        leadership.mark_unchanged();
        // Members that join later must know these clusters too.
        if let Some(&cluster) = replaced.last()
            && member.leading_term().is_ok()
            && cluster_info::record_replaced(member, cluster).await.is_ok()
        {
            replaced.pop();
        }
        let version = tables::version(member);
        if version != seen && load_ancestry(member).await.is_ok() {
            seen = version;
        }
        pause(&mut leadership).await;
    }
}

/// Wakes early on a change of leader, so that the leader writes its records before a member joins.
async fn pause(leadership: &mut watch::Receiver<Leadership>) {
    tokio::select! {
        biased;
        Ok(()) = leadership.changed() => {}
        () = tokio::time::sleep(POLL_INTERVAL) => {}
    }
}

async fn load_ancestry(member: &Member) -> Result<(), Failure> {
    cluster_info::learn_ancestors(member).await?;
    let holds_files = copies::blocks_deletion(member).await?;
    if holds_files && !member.alarms().has(Alarm::Copied) {
        tracing::warn!("{COPIED}");
    }
    member.alarms().report(Alarm::Copied, holds_files.then(|| COPIED.to_owned()));
    Ok(())
}
