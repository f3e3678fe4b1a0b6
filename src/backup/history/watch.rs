//! Each member's task for the archives. On the leader it runs an archiver for each, and wakes
//! those of idle databases. A follower asks the leader what they still need of the log, because it
//! may be the next to lead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use tokio::sync::watch;

use super::archiver::Archiver;
use super::storage::Storage;
use super::tenure::Tenure;
use super::upkeep::Upkeep;
use super::{facts, status};
use crate::backup::job::recipients;
use crate::member::archives::{self, Archive};
use crate::member::{AppliedEnd, ArchiveKey, ArchiveState, Concern, Member, Parked};
use crate::raft::calls::CallError;
use crate::raft::messages::Inquiry;
use quire_base::{DatabaseId, DatabaseName, millis};

const LOOK: Duration = Duration::from_millis(250);

/// Databases that are looked at while the state machine waits.
const WATCHED_AT_ONCE: usize = 256;

/// Time limit of a member's answer.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// An archiver ends when this is dropped.
struct Running {
    tenure: Tenure,
    keep_ms: u64,
    since: u64,
    storage: Arc<Storage>,
    _task: RemoteHandle<()>,
}

/// Runs until the node stops.
pub(crate) async fn keep(member: Arc<Member>) {
    let mut all = Vec::new();
    let mut keys = String::new();
    let mut seen = None;
    let mut running = BTreeMap::new();
    let mut facts = facts::Keeper::default();
    loop {
        let (catalog, term) = (member.catalog(), member.leading_term().ok());
        let system =
            catalog.by_name(&DatabaseName::system()).map(|it| (it.id(), it.applied().version));
        let now = Some((system, catalog.last_change(), catalog.count(), term));
        let has_changed = seen != now;
        if has_changed {
            if let Ok(listed) = archives::list(&member).await {
                member.archiving().turn(!listed.is_empty());
                all = listed;
                if term.is_none() || archives::follow_catalog(&member).await.is_ok() {
                    seen = now;
                }
            }
            match recipients(&member).await {
                Ok(recipients) => keys = recipients.fingerprint().to_owned(),
                Err(_) => seen = None,
            }
        }

        // A drop waits for its archiver, so the facts miss no archived database.
        facts.follow(&member, &all, term).await;
        if has_changed {
            run_archivers(&member, &mut running, &all, &keys, facts.tenure());
        }

        match term {
            _ if all.is_empty() => member.concerns().report(Concern::Archive, None),
            Some(_) => {
                let of = member.clone();
                // It waits for the lock of the state machine.
                member.env().executor.blocking(move || watch_idle_databases(&of)).await;
                member.concerns().report(Concern::Archive, facts.concern(status::concern(&member)));
            }
            None => ask_leader(&member).await,
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// `keys` is the fingerprint of the cluster's public keys.
fn run_archivers(
    member: &Arc<Member>,
    running: &mut BTreeMap<ArchiveKey, Running>,
    all: &[Archive],
    keys: &str,
    tenure: Option<Tenure>,
) {
    let wanted: BTreeMap<_, _> =
        all.iter().map(|it| ((it.id, it.destination.clone()), it)).collect();
    running.retain(|key, it| {
        Some(it.tenure) == tenure
            && wanted.get(key).is_some_and(|row| (row.keep_ms, row.since) == (it.keep_ms, it.since))
    });
    let mut states = member.archiving().states.lock();
    states.retain(|key, _| running.contains_key(key));
    let Some(tenure) = tenure else { return };

    let mut storages: BTreeMap<String, Arc<Storage>> =
        running.iter().map(|((_, to), it)| (to.clone(), it.storage.clone())).collect();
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
            let has_new_keys = state.wanted_keys != keys;
            keys.clone_into(&mut state.wanted_keys);
            has_new_keys
        });

        running.entry(key).or_insert_with(|| {
            let storage = storages.entry(archive.destination.clone());
            let storage = storage.or_insert_with_key(|to| Arc::new(Storage::new(to.clone())));
            let files = Upkeep {
                member: member.clone(),
                archive: archive.clone(),
                state: state.clone(),
                storage: storage.clone(),
                tenure,
            };
            let (task, _task) = Archiver { files }.run().remote_handle();
            tokio::spawn(task);
            let Archive { keep_ms, since, .. } = *archive;
            Running { tenure, keep_ms, since, storage: storage.clone(), _task }
        });
    }
}

/// Wakes the parked archivers of databases that have changed. For the others, it notes that the log
/// has nothing for them. Then it releases the log that no archive needs.
fn watch_idle_databases(member: &Member) {
    let states = member.archiving().states.lock();
    let all: Vec<_> = states.iter().map(|((id, _), state)| (*id, state.clone())).collect();
    drop(states);

    for some in all.chunks(WATCHED_AT_ONCE) {
        // Nothing is applied meanwhile.
        let applied = member.catalog().applied();
        let (index, term) = applied.last.map_or((0, 0), |last| (last.index + 1, last.term));
        let end = AppliedEnd { index, term, time_ms: millis(member.env().clock.unix()) };
        let now = member.env().clock.monotonic();

        for (id, state) in some {
            state.send_if_modified(|state| {
                let Some(parked) = state.parked.as_mut().filter(|it| !it.has_changed) else {
                    return false;
                };
                parked.has_changed = has_changed(member, *id, parked);
                if !parked.has_changed {
                    parked.quiet_until = Some(end);
                    state.needs = state.needs.max(end.index);
                    state.complete_at = now;
                }
                parked.has_changed
            });
        }
    }
    let needs = all.iter().map(|(_, state)| state.borrow().needs).min();
    member.archiving().set_needs(needs.unwrap_or(0));
}

fn has_changed(member: &Member, id: DatabaseId, parked: &Parked) -> bool {
    let Some(store) = member.catalog().by_id(id) else { return true };
    store.stage().is_some()
        || store.applied().version != parked.version
        || store.name().as_str() != parked.database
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
