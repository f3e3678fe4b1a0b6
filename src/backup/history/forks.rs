//! On the leader: notices that a copy of the cluster writes to the same archives. Only a listing
//! shows that, because neither side reads the other's files.
//!
//! *Invariant*: an archive is listed once for each leader, and then only after a commit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::member::{ArchiveKey, ArchiveState, Member};
use quire_backup::Place;
use quire_backup::history::{Directory, Line, directory_of};
use quire_base::millis;

/// The words of each concern about a fork.
pub(super) const FORK: &str = "has a fork";

const LOOK: Duration = Duration::from_secs(1);

/// Time between two listings of an archive that changes. It grows with the number of its files,
/// and with that of the archives.
const PAUSE_MIN: Duration = Duration::from_secs(3);
const PAUSE_PER_FILE: Duration = Duration::from_millis(50);
const PAUSE_PER_ARCHIVE: Duration = Duration::from_millis(100);

/// Limit of that time.
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// The task ends when this is dropped.
pub(super) struct ForkWatch {
    /// Name of a database with a fork.
    forked: Arc<Mutex<Option<String>>>,
    _task: RemoteHandle<()>,
}

/// The last listing of one archive.
struct Listing {
    at: Instant,
    pause: Duration,
    /// The archive's version.
    version: u64,
    /// The last time that two histories have. It is 0 without a fork.
    forked_until_ms: u64,
}

impl ForkWatch {
    pub(super) fn start(member: Arc<Member>, cluster: String) -> ForkWatch {
        let forked = Arc::new(Mutex::new(None));
        let (work, _task) = watch(member, cluster, forked.clone()).remote_handle();
        tokio::spawn(work);
        ForkWatch { forked, _task }
    }

    pub(super) fn concern(&self) -> Option<String> {
        let database = self.forked.lock().clone()?;
        Some(format!(
            "the archive of {database} {FORK}, because two copies of this cluster have written \
             to it: see `quire history {database}`, and turn off the archives of a copy that runs"
        ))
    }
}

async fn watch(member: Arc<Member>, cluster: String, forked: Arc<Mutex<Option<String>>>) {
    let mut listings: BTreeMap<ArchiveKey, Listing> = BTreeMap::new();
    loop {
        tokio::time::sleep(LOOK).await;
        let states = member.archiving().states.lock().clone();
        listings.retain(|key, _| states.contains_key(key));

        let archives = u32::try_from(states.len()).unwrap_or(u32::MAX);
        let pause_min = PAUSE_MIN + PAUSE_PER_ARCHIVE * archives;

        let mut names = Vec::new();
        for (key, state) in states {
            let ArchiveState { version, keep, database, .. } = state.borrow().clone();
            let last = listings.get(&key);
            let mut forked_until_ms = last.map_or(0, |last| last.forked_until_ms);
            // An idle archive must cause no requests, so only a commit makes a listing due.
            let is_due = |version| {
                last.is_none_or(|last| last.version != version && last.at.elapsed() >= last.pause)
            };
            if let Some(version) = version
                && is_due(version)
            {
                // The archiver reports a destination that fails.
                let mut files = 0;
                if let Ok(listed) = list(&cluster, &key).await {
                    forked_until_ms = forked_until(&listed);
                    files = u32::try_from(listed.count_files()).unwrap_or(u32::MAX);
                }
                let pause = PAUSE_MAX.min(pause_min + PAUSE_PER_FILE.saturating_mul(files));
                let listing = Listing { at: Instant::now(), pause, version, forked_until_ms };
                listings.insert(key, listing);
            }

            // An older fork stays in the files, but no time that is kept is in doubt.
            if forked_until_ms > millis(member.env().clock.unix().saturating_sub(keep)) {
                names.push(database);
            }
        }
        // An operator knows the other databases better than `_quire`.
        *forked.lock() = names.into_iter().min_by_key(|name| name.starts_with('_'));
    }
}

async fn list(cluster: &str, (id, destination): &ArchiveKey) -> Result<Directory> {
    let place = Place::parse(destination).await?;
    Directory::list(directory_of(&place, cluster, *id)).await
}

/// Returns the last time that two sides of a fork have, or 0.
fn forked_until(listed: &Directory) -> u64 {
    let sides = listed.lines().into_iter().filter(Line::is_fork);
    let mut ends: Vec<u64> = sides.map(|line| line.latest_ms()).collect();
    ends.sort_unstable();
    ends.into_iter().nth_back(1).unwrap_or(0)
}
