//! Each member's task for the archives. On the leader it runs an archiver for each, and wakes those
//! of idle databases. A follower asks the leader which log entries they still need, because it may
//! be the next to lead.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use tokio::sync::watch;

use super::archiver::Archiver;
use super::cursor::applied_end;
use super::storage::SharedDestination;
use super::tenure::LeaderTenure;
use super::upkeep::Upkeep;
use super::waiting::SharedArchiveState;
use super::{manifest, status};
use crate::backup::job::recipients;
use crate::member::archives::{self, Archive, ArchiveRules, Intervals};
use crate::member::{Alarm, ArchiveKey, ArchiveState, Member, ParkedArchiver, tables};
use crate::raft::messages::PeerQuestion;
use quire_base::DatabaseId;

/// Pause between two polls. Each archive adds to it.
const POLL_EVERY: Duration = Duration::from_millis(250);
const POLL_PER_ARCHIVE: Duration = Duration::from_micros(50);

/// Archivers stop waiting to write when they retain this much log, or `limits.log_keep_bytes`.
const WAITING_BYTES_MAX: u64 = 64 << 20;

/// Databases that are checked under one lock of the state machine.
const WATCHED_AT_ONCE: usize = 256;

/// Time limit of a member's answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// An archiver, with the settings that it was started with. It ends when this is dropped.
struct ArchiverTask {
    upkeep: Upkeep,
    _task: RemoteHandle<()>,
}

impl ArchiverTask {
    fn start(upkeep: Upkeep) -> ArchiverTask {
        let (task, handle) = Archiver { upkeep: upkeep.clone() }.run().remote_handle();
        tokio::spawn(task);
        ArchiverTask { upkeep, _task: handle }
    }

    fn has_settings_of(&self, archive: &Archive) -> bool {
        let own = &self.upkeep.archive;
        own.keep_ms == archive.keep_ms && own.since == archive.since
    }
}

/// The settings that all archives share.
#[derive(Default)]
struct CommonSettings {
    rules: ArchiveRules,
    intervals: Intervals,
    key_fingerprint: String,
}

impl CommonSettings {
    async fn read(member: &Member) -> anyhow::Result<CommonSettings> {
        Ok(CommonSettings {
            rules: archives::rules(member).await?,
            intervals: Intervals::read(member).await?,
            key_fingerprint: recipients(member).await?.fingerprint().to_owned(),
        })
    }
}

/// Starts and stops archivers as settings and leadership change, until the node stops.
pub(crate) async fn supervise_archivers(member: Arc<Member>) {
    let mut all = Vec::new();
    let mut common = CommonSettings::default();
    let mut running = BTreeMap::new();
    let mut manifest = manifest::ManifestKeeper::default();
    // The state at which the settings were last read. They are read again when it changes.
    let mut seen = None;
    loop {
        // The settings are rows of `_quire`, and must track changes of the catalog.
        let catalog = member.catalog();
        let term = member.leading_term().ok();
        let system_version = tables::version(&member);
        let current = Some((system_version, catalog.last_change(), catalog.count(), term));

        let has_changed = seen != current;
        if has_changed {
            if let Ok(listed) = archives::list(&member).await {
                member.archiving().set_on(!listed.is_empty());
                all = listed;
                // Only the leader can bring the rows up to date with the catalog.
                if term.is_none() || archives::reconcile_with_catalog(&member).await.is_ok() {
                    seen = current;
                }
            }
            match CommonSettings::read(&member).await {
                Ok(read) => common = read,
                Err(_) => seen = None,
            }
        }

        // A drop waits for its archiver, so the manifest misses no archived database.
        manifest.refresh(&member, &all, term).await;
        if has_changed {
            run_archivers(&member, &mut running, &all, &common, manifest.tenure());
        }

        // Find out how much of the log the archives need, and whether one of them fails.
        if all.is_empty() {
            member.alarms().report(Alarm::Archive, None);
        } else if term.is_some() {
            // This waits for the lock of the state machine, so it needs a thread that may block.
            let leader = member.clone();
            member.env().executor.blocking(move || release_log(&leader)).await;
            let fork = status::fork(&member, &manifest);
            *member.archiving().fork.lock() = fork;
            member.alarms().report(Alarm::Archive, status::alarm(&member, &manifest));
        } else {
            sync_with_leader(&member).await;
        }

        let count = u32::try_from(all.len()).unwrap_or(u32::MAX);
        tokio::time::sleep(POLL_EVERY + POLL_PER_ARCHIVE * count).await;
    }
}

/// Stops and starts archivers, so that one runs for each of `all`, or none on a follower.
fn run_archivers(
    member: &Arc<Member>,
    running: &mut BTreeMap<ArchiveKey, ArchiverTask>,
    all: &[Archive],
    common: &CommonSettings,
    tenure: Option<LeaderTenure>,
) {
    let CommonSettings { rules, intervals, key_fingerprint } = common;
    let wanted: BTreeMap<ArchiveKey, &Archive> =
        all.iter().map(|archive| ((archive.id, archive.destination.clone()), archive)).collect();

    // An archiver of an earlier tenure, or with old settings, is stopped and started again.
    running.retain(|key, archiver| {
        Some(archiver.upkeep.tenure) == tenure
            && wanted.get(key).is_some_and(|archive| archiver.has_settings_of(archive))
    });
    let mut states = member.archiving().states.lock();
    states.retain(|key, _| running.contains_key(key));
    let Some(tenure) = tenure else { return };

    let mentions = running.values().next().map(|it| it.upkeep.mentions.clone()).unwrap_or_default();
    let mut storages = BTreeMap::new();
    for ((_, destination), archiver) in running.iter() {
        storages.insert(destination.clone(), archiver.upkeep.storage.clone());
    }

    for (key, archive) in wanted {
        let state = states
            .entry(key.clone())
            .or_insert_with(|| Arc::new(watch::Sender::new(first_state(member, archive))));
        // Only a new name, interval or encryption key needs to wake the archiver and the upkeep.
        let every = intervals.of(&archive.database);
        state.send_if_modified(|state| {
            let needs_wakeup = state.database != archive.database
                || state.interval != every
                || state.wanted_keys != *key_fingerprint;
            state.interval = every;
            state.database.clone_from(&archive.database);
            state.set = rules.set_of(archive).map(str::to_owned);
            key_fingerprint.clone_into(&mut state.wanted_keys);
            needs_wakeup
        });

        if let Entry::Vacant(vacant) = running.entry(key) {
            let storage =
                storages.entry(archive.destination.clone()).or_insert_with_key(|destination| {
                    Arc::new(SharedDestination::new(destination.clone(), member.memory()))
                });
            vacant.insert(ArchiverTask::start(Upkeep {
                member: member.clone(),
                archive: archive.clone(),
                state: state.clone(),
                storage: storage.clone(),
                mentions: Arc::clone(&mentions),
                tenure,
            }));
        }
    }
}

/// Returns the state of an archiver that has not looked at its files yet. Until it has, it needs
/// all of the log that this member has retained for the archives.
fn first_state(member: &Member, archive: &Archive) -> ArchiveState {
    let held_from = member.archiving().needed_index();
    // If only archives of dropped databases ran, the log was not retained.
    let needs = if held_from == u64::MAX { 0 } else { held_from };

    ArchiveState {
        retention: Duration::from_millis(archive.keep_ms),
        start_index: archive.since,
        needed_index: needs,
        complete_at: member.env().clock.monotonic(),
        ..Default::default()
    }
}

/// On the leader: lets checkpoints purge the part of the log that no archive needs.
fn release_log(member: &Member) {
    let states = member.archiving().states.lock();
    let all: Vec<_> = states.iter().map(|((id, _), state)| (*id, state.clone())).collect();
    drop(states);

    for some in all.chunks(WATCHED_AT_ONCE) {
        watch_idle_databases(member, some);
    }

    end_waits(member, &all);

    // If no archiver has started yet, the whole log is needed.
    let needs = all.iter().map(|(_, state)| state.borrow().needed_index).min();
    member.archiving().set_needed_index(needs.unwrap_or(0));
}

/// Ends the waits for an interval or the rate limit: for a dropped database, and for all if a purge
/// could soon remove their commits from the log.
fn end_waits(member: &Member, archives: &[(DatabaseId, SharedArchiveState)]) {
    let now = member.env().clock.monotonic();
    let waiting: Vec<_> = archives.iter().filter(|(_, it)| it.borrow().next_due_at > now).collect();
    let Some(needs) = waiting.iter().map(|(_, state)| state.borrow().needed_index).min() else {
        return;
    };

    let bytes_max = WAITING_BYTES_MAX.min(member.config().limits.log_keep_bytes);
    let is_urgent =
        member.log().bytes_since(needs) > bytes_max || member.catalog().room().is_short();
    for (id, state) in waiting {
        if is_urgent || member.catalog().by_id(*id).is_none() {
            state.send_modify(|state| state.next_due_at = now);
        }
    }
}

/// Wakes the parked archivers of databases that have changed. For the other parked ones, it records
/// that the log has nothing for them.
fn watch_idle_databases(member: &Member, archives: &[(DatabaseId, SharedArchiveState)]) {
    // This guard stops the state machine. Otherwise a commit could come before `end` unnoticed.
    let applied = member.catalog().applied();
    let end = applied_end(member, applied.last);
    let now = member.env().clock.monotonic();

    for (id, state) in archives {
        // The closure returns true to wake the archiver.
        state.send_if_modified(|state| {
            let Some(parked) = &mut state.parked else { return false };
            if parked.has_changed {
                // It is woken already, and needs the log since its database was last seen idle.
                return false;
            }
            if has_changed(member, *id, parked) {
                parked.has_changed = true;
                return true;
            }

            parked.unchanged_until = Some(end);
            state.needed_index = state.needed_index.max(end.index);
            state.complete_at = now;
            false
        });
    }
}

/// True when the log has something for a parked archiver: a drop, a part of a large delta, a
/// commit or a rename.
fn has_changed(member: &Member, id: DatabaseId, parked: &ParkedArchiver) -> bool {
    let Some(store) = member.catalog().by_id(id) else { return true };
    store.stage().is_some()
        || store.applied().version != parked.version
        || store.name().as_str() != parked.database
}

/// Answers [`PeerQuestion::Archive`] with the first index that the archives need, and their alarm.
pub(crate) fn answer(member: &Member) -> Bytes {
    let alarm = member.alarms().text(Alarm::Archive).unwrap_or_default();
    [&member.archiving().needed_index().to_le_bytes(), alarm.as_bytes()].concat().into()
}

/// On a follower: retains as much of the log as the leader does, and repeats the leader's alarm.
/// Without an answer, both stay as they are.
async fn sync_with_leader(member: &Member) {
    let Some((leader, address)) = member.leadership().leader else { return };
    let answer = member
        .network()
        .call(leader, &address, PeerQuestion::Archive, Bytes::new(), ANSWER_MAX)
        .await;
    let Some((needs, alarm)) = answer.as_deref().ok().and_then(<[u8]>::split_first_chunk) else {
        return;
    };

    // A leader that has not yet seen the new archive needs no log. That must not let future entries
    // be purged.
    let next_index = member.core().applied_index().unwrap_or(0) + 1;
    member.archiving().set_needed_index(u64::from_le_bytes(*needs).min(next_index));

    let alarm = (!alarm.is_empty()).then(|| String::from_utf8_lossy(alarm).into_owned());
    member.alarms().report(Alarm::Archive, alarm);
}
