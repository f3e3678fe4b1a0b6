//! What the rest of a member must know of the continuous archives, which `backup::history` writes.
//!
//! *Invariant*: until a member knows which entries each archive has, it purges none of its log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use quire_base::DatabaseId;

/// An archive remembers this many of its newest gaps.
const GAPS_MAX: usize = 1000;

/// A database's id, and a destination.
pub(crate) type ArchiveKey = (DatabaseId, String);

#[derive(Default)]
pub(crate) struct Archiving {
    is_on: AtomicBool,
    needed_index: AtomicU64,
    /// On the leader: the state of each archive.
    pub states: Mutex<BTreeMap<ArchiveKey, Arc<watch::Sender<ArchiveState>>>>,
    /// On the leader: the warning, if a copy of the cluster writes to the same archives.
    pub fork: Mutex<Option<String>>,
    /// On the leader: held while the archives' settings are changed.
    pub settings: tokio::sync::Mutex<()>,
    /// On the leader: held while an archive is replayed for `quire history`.
    pub replays: Arc<tokio::sync::Mutex<()>>,
}

impl Archiving {
    /// True while any database has an archive. The leader then puts timestamps into the log.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    pub(crate) fn set_on(&self, is_on: bool) {
        let was_on = self.is_on.swap(is_on, Ordering::Relaxed);
        if !(is_on && was_on) {
            self.set_needed_index(if is_on { 0 } else { u64::MAX });
        }
    }

    /// Returns the number of archives that this member writes.
    pub(crate) fn count(&self) -> usize {
        self.states.lock().len()
    }

    /// Returns the first index of the log that an archive may lack.
    pub(crate) fn needed_index(&self) -> u64 {
        self.needed_index.load(Ordering::Relaxed)
    }

    pub(crate) fn set_needed_index(&self, index: u64) {
        self.needed_index.store(index, Ordering::Relaxed);
    }
}

/// The end of what this member has applied of its log.
#[derive(Clone, Copy)]
pub(crate) struct AppliedEnd {
    /// Index after the last applied entry.
    pub index: u64,
    pub term: u64,
    pub time_ms: u64,
}

/// An archive's task, idle until its database changes.
#[derive(Clone)]
pub(crate) struct ParkedArchiver {
    /// The database's name and version, as last archived.
    pub database: String,
    pub version: u64,
    /// Before this position, the log has no unarchived change of the database.
    pub unchanged_until: Option<AppliedEnd>,
    pub has_changed: bool,
}

#[derive(Clone, Default)]
pub(crate) struct ArchiveState {
    pub database: String,
    /// The database set, such as `t_*`, whose rule covers the database's name at this destination.
    pub set: Option<String>,
    /// Retention.
    pub retention: Duration,
    /// The shortest time between two segments with commits.
    pub interval: Duration,
    pub start_index: u64,
    /// First index of the log that this archive may lack.
    pub needed_index: u64,
    /// The archive's last version, once verified to be in the database's history.
    pub version: Option<u64>,
    /// Time on the monotonic clock up to which the archive has all commits.
    pub complete_at: Duration,
    /// Monotonic time at which the archiver's last scheduled wait ends, or has ended.
    pub next_due_at: Duration,
    /// Pages changed since the last backup, which a restore would have to replay.
    pub replay_pages: u64,
    /// At the last check, the archive had a backup that leads to its last version.
    pub has_backup: bool,
    pub parked: Option<ParkedArchiver>,
    pub is_dropped: bool,
    /// Times at which the archive began again after a gap, in milliseconds since 1970.
    pub gaps: BTreeSet<u64>,
    /// If two clusters have written this archive: the end of their overlap, as last checked.
    pub forked_until_ms: u64,
    /// Fingerprints of the keys that decrypt the newest version, if known, and of the current keys.
    pub keys: Option<String>,
    pub wanted_keys: String,
    /// Why commits are not written, and why backups and expiry fail.
    pub error: Option<String>,
    pub upkeep_error: Option<String>,
    /// Sequence numbers of requests to write a segment now: the last requested, and the last that
    /// the current attempt, a successful one, and a failed one covers.
    pub segments_requested: u64,
    pub segments_tried: u64,
    pub segments_done: u64,
    pub segments_failed: u64,
    /// Sequence numbers of requests to check for lost files: the last requested and completed.
    pub checks_requested: u64,
    pub checks_done: u64,
    /// The same for requests to write a new backup, and the last one whose attempt has failed.
    pub backups_requested: u64,
    pub backups_done: u64,
    pub backups_failed: u64,
}

impl ArchiveState {
    /// Returns the number of the request.
    pub(crate) fn ask_for_segment(&mut self) -> u64 {
        self.segments_requested += 1;
        self.segments_requested
    }

    /// Returns the number of the request.
    pub(crate) fn ask_for_check(&mut self) -> u64 {
        self.checks_requested += 1;
        self.checks_requested
    }

    /// Returns the number of the request.
    pub(crate) fn ask_for_backup(&mut self) -> u64 {
        self.backups_requested += 1;
        self.backups_requested
    }

    /// Returns how long commits may have waited, beyond the scheduled wait.
    pub(crate) fn overdue(&self, now: Duration) -> Duration {
        now.saturating_sub(self.complete_at.max(self.next_due_at))
    }

    pub(crate) fn has_requests(&self) -> bool {
        self.segments_requested > self.segments_done || self.checks_requested > self.checks_done
    }

    pub(crate) fn add_gaps(&mut self, times_ms: impl IntoIterator<Item = u64>) {
        self.gaps.extend(times_ms);
        while self.gaps.len() > GAPS_MAX {
            self.gaps.pop_first();
        }
    }
}
