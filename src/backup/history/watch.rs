//! Each member's task for the archives. On the leader it runs an archiver for each. A follower asks
//! the leader what they still need of the log, because it may be the next to lead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use tokio::sync::watch;

use super::archiver::Archiver;
use super::status;
use crate::member::archives::{self, Archive};
use crate::member::{ArchiveKey, ArchiveState, Concern, Member};
use crate::raft::calls::CallError;
use crate::raft::messages::Inquiry;
use quire_base::DatabaseName;

const LOOK: Duration = Duration::from_millis(250);

/// Time limit of a member's answer.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// An archiver ends when this is dropped.
struct Running {
    term: u64,
    keep_ms: u64,
    since: u64,
    _task: RemoteHandle<()>,
}

/// Runs until the node stops.
pub(crate) async fn keep(member: Arc<Member>) {
    let (mut all, mut seen, mut running) = (Vec::new(), None, BTreeMap::new());
    loop {
        let (catalog, term) = (member.catalog(), member.leading_term().ok());
        let system =
            catalog.by_name(&DatabaseName::system()).map(|it| (it.id(), it.applied().version));
        let now = Some((system, catalog.last_change(), catalog.count(), term));
        if seen != now
            && let Ok(listed) = archives::list(&member).await
        {
            member.archiving().turn(!listed.is_empty());
            all = listed;
            if all.is_empty() || term.is_none() || archives::follow_catalog(&member).await.is_ok() {
                seen = now;
            }
        }
        run_archivers(&member, &mut running, &all, term);
        match term {
            _ if all.is_empty() => member.concerns().report(Concern::Archive, None),
            Some(_) => {
                let states = member.archiving().states.lock().clone();
                member
                    .archiving()
                    .set_needs(states.values().map(|it| it.borrow().needs).min().unwrap_or(0));
                member.concerns().report(Concern::Archive, status::concern(&member));
            }
            None => ask_leader(&member).await,
        }
        tokio::time::sleep(LOOK).await;
    }
}

fn run_archivers(
    member: &Arc<Member>,
    running: &mut BTreeMap<ArchiveKey, Running>,
    all: &[Archive],
    term: Option<u64>,
) {
    let wanted: BTreeMap<_, _> =
        all.iter().map(|it| ((it.id, it.destination.clone()), it)).collect();
    running.retain(|key, it| {
        Some(it.term) == term
            && wanted.get(key).is_some_and(|row| (row.keep_ms, row.since) == (it.keep_ms, it.since))
    });
    let mut states = member.archiving().states.lock();
    states.retain(|key, _| running.contains_key(key));
    let Some(term) = term else { return };
    for (key, archive) in wanted {
        let state = states.entry(key.clone()).or_insert_with(|| {
            let (needs, complete_at) = (member.archiving().needs(), member.env().clock.monotonic());
            let keep = Duration::from_millis(archive.keep_ms);
            // If only archives of dropped databases ran, the log was not held.
            let needs = if needs == u64::MAX { 0 } else { needs };
            Arc::new(watch::Sender::new(ArchiveState {
                keep,
                since: archive.since,
                needs,
                complete_at,
                ..Default::default()
            }))
        });
        state.send_if_modified(|state| {
            state.database.clone_from(&archive.database);
            false
        });
        running.entry(key).or_insert_with(|| {
            let archiver =
                Archiver { member: member.clone(), archive: archive.clone(), state: state.clone() };
            let (task, _task) = archiver.run().remote_handle();
            quire_base::spawn(task);
            Running { term, keep_ms: archive.keep_ms, since: archive.since, _task }
        });
    }
}

/// Answers [`Inquiry::Archive`].
pub(crate) fn answer(member: &Member) -> Bytes {
    let concern = member.concerns().text(Concern::Archive).unwrap_or_default();
    [&member.archiving().needs().to_le_bytes(), concern.as_bytes()].concat().into()
}

async fn ask_leader(member: &Member) {
    let Some((leader, address)) = member.leadership().leader else { return };
    let concern = match member
        .network()
        .inquire(leader, &address, Inquiry::Archive, ANSWER_MAX)
        .await
    {
        Ok(answer) => {
            let Some((needs, concern)) = answer.split_first_chunk() else { return };
            // A leader that has not seen the setting yet needs nothing.
            let needs =
                u64::from_le_bytes(*needs).min(member.core().applied_index().unwrap_or(0) + 1);
            member.archiving().set_needs(needs);
            Some(String::from_utf8_lossy(concern).into_owned()).filter(|it| !it.is_empty())
        }
        Err(CallError::Refused(_)) => Some(format!(
            "the archives wait for the upgrade of node {leader}, which leads with an earlier version \
             of quire"
        )),
        Err(_) => return,
    };
    member.concerns().report(Concern::Archive, concern);
}
