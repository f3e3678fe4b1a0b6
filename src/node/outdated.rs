//! Detects members that run a release before [`Release::OLDEST`], which this node cannot work with.
//!
//! *Invariant*: such a member fails only a directory's first start with this release. Later it only
//! raises an alarm. Otherwise an old spare that comes back could keep the voters from restarting.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::member::{Alarm, Member, MemberDescription, Release};
use crate::raft::calls::{CallClient, CallError};
use crate::raft::connection::LocalIdentity;
use crate::raft::messages::{PeerQuestion, PeerRequest};
use quire_base::{MemberInfo, NodeId};
use quire_client::Dial;
use quire_disk::Disk;

use super::error::{NodeError, failed};
use super::offline::OfflineNode;
use super::startup::Startup;
use super::startup::identity::StoredIdentity;

/// File with the release that has last started in the directory.
const PATH: &str = "release";

/// Time for a connection to a member, and for all its answers.
const ANSWERS_MAX: Duration = Duration::from_secs(3);

const ASK_EVERY: Duration = Duration::from_secs(5);

fn own_line() -> String {
    format!("{}\n", Release::OWN)
}

fn is_first_start(disk: &dyn Disk) -> bool {
    !quire_disk::read_all(disk, PATH).is_ok_and(|line| line == own_line().as_bytes())
}

/// Fails at a directory's first start with this release, if an outdated member answers.
pub(super) async fn check(start: Startup<'_>, stored: &StoredIdentity) -> Result<(), NodeError> {
    let Startup { disk, dialer, .. } = start;
    if !is_first_start(&**disk) {
        return Ok(());
    }
    // A new directory lists no members, and a damaged log is repaired later.
    let Ok(OfflineNode { mut listed, .. }) = OfflineNode::from_disk(disk.clone()) else {
        return Ok(());
    };
    listed.retain(|member| member.id != stored.id);

    let asker = LocalIdentity::new(stored.id, stored.cluster_id());
    let answers = ask_all(&listed, &asker, dialer).await;
    let remedy = format!("upgrade all members to {} first", Release::OLDEST);
    complaint(&answers, &remedy).map_or(Ok(()), |text| Err(NodeError::Configuration(text)))
}

/// Records that this release has started in the directory.
pub(super) fn record_start(disk: &dyn Disk) -> Result<(), NodeError> {
    if !is_first_start(disk) {
        return Ok(());
    }
    quire_disk::replace(disk, PATH, own_line().as_bytes()).map_err(failed(PATH))
}

/// Keeps [`Alarm::Release`] up to date. A member is asked until it has shown a current release.
pub(super) async fn run(member: Arc<Member>) {
    let identity = member.network().identity();
    let mut current = BTreeSet::from([identity.node()]);
    loop {
        sleep(ASK_EVERY).await;
        let mut members = member.core().view().members;
        current.retain(|id| *id == identity.node() || members.iter().any(|it| it.id == *id));
        members.retain(|it| !current.contains(&it.id));

        let answers = ask_all(&members, identity, member.network().dialer()).await;
        current.extend(answers.iter().filter(|(_, is_outdated)| !is_outdated).map(|(id, _)| *id));
        let text = complaint(&answers, "upgrade or stop it");
        if let Some(text) = text.as_ref().filter(|_| !member.alarms().has(Alarm::Release)) {
            tracing::warn!("{text}");
        }
        member.alarms().report(Alarm::Release, text);
    }
}

fn complaint(answers: &[(NodeId, bool)], remedy: &str) -> Option<String> {
    let (id, _) = answers.iter().find(|(_, is_outdated)| *is_outdated)?;
    Some(format!("node {id} runs a release before {}: {remedy}", Release::OLDEST))
}

/// Returns each member that has answered, and whether it is outdated.
async fn ask_all(
    members: &[MemberInfo],
    asker: &Arc<LocalIdentity>,
    dialer: &Arc<dyn Dial>,
) -> Vec<(NodeId, bool)> {
    let ask = async |MemberInfo { id, address, .. }: &MemberInfo| {
        let calls = CallClient::new(dialer.clone(), asker.clone(), *id, address.clone());
        let answer = timeout(ANSWERS_MAX, is_outdated(&calls)).await.ok().flatten();
        answer.map(|is_outdated| (*id, is_outdated))
    };
    join_all(members.iter().map(ask)).await.into_iter().flatten().collect()
}

/// Returns `None` if the member does not answer.
async fn is_outdated(calls: &CallClient) -> Option<bool> {
    let ask = |question| calls.ask(PeerRequest::of(question, Bytes::new()), ANSWERS_MAX);
    let describe =
        async || MemberDescription::decode(&ask(PeerQuestion::Describe).await.ok()?).ok();
    if describe().await?.release > Release::OLDEST {
        return Some(false);
    }

    // Releases before 0.17 also report 0.17 here, but do not know `PeerQuestion::Disk`.
    match ask(PeerQuestion::Disk).await {
        Ok(_) => Some(false),
        // A node that is stopping refuses each question.
        Err(CallError::Refused(_)) => describe().await.map(|_| true),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use quire_fake_disk::FakeDisk;

    use super::*;

    #[test]
    fn only_the_stored_line_of_this_release_ends_the_first_start() {
        let disk = FakeDisk::unrecorded();
        assert!(is_first_start(&disk));

        let sample = include_bytes!("../../cluster-tests/data/release-1.txt");
        quire_disk::replace(&disk, PATH, sample).unwrap();
        assert_eq!(is_first_start(&disk), Release::OWN != Release { major: 0, minor: 18 });

        record_start(&disk).unwrap();
        assert!(!is_first_start(&disk));
    }
}
