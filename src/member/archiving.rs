//! What the rest of a member must know of the continuous archives, which `backup::history` writes.
//!
//! *Invariant*: until a member has learned more, the archives need its whole log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use quire_base::DatabaseId;

/// A database's id, and a destination.
pub(crate) type ArchiveKey = (DatabaseId, String);

#[derive(Default)]
pub(crate) struct Archiving {
    is_on: AtomicBool,
    needs: AtomicU64,
    /// On the leader: the state of each archive.
    pub states: Mutex<BTreeMap<ArchiveKey, Arc<watch::Sender<ArchiveState>>>>,
}

impl Archiving {
    /// True while any database has an archive. The leader then puts stamps into the log.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    pub(crate) fn turn(&self, is_on: bool) {
        let was_on = self.is_on.swap(is_on, Ordering::Relaxed);
        if !(is_on && was_on) {
            self.set_needs(if is_on { 0 } else { u64::MAX });
        }
    }

    /// Returns the first index of the log that an archive may lack.
    pub(crate) fn needs(&self) -> u64 {
        self.needs.load(Ordering::Relaxed)
    }

    pub(crate) fn set_needs(&self, index: u64) {
        self.needs.store(index, Ordering::Relaxed);
    }
}

#[derive(Clone, Default)]
pub(crate) struct ArchiveState {
    pub database: String,
    pub keep: Duration,
    pub since: u64,
    /// First index of the log that this archive may lack.
    pub needs: u64,
    /// The archive's last version, once it is known to be one of the database.
    pub version: Option<u64>,
    /// Time on the monotonic clock up to which the archive has all commits.
    pub complete_at: Duration,
    /// Changed pages since the last backup.
    pub replay: u64,
    /// A file was found missing, so a backup may be due.
    pub has_hole: bool,
    pub is_dropped: bool,
    /// Times at which the archive began again after a gap, in milliseconds since 1970.
    pub gaps: Vec<u64>,
    /// Why commits are not written, and why backups and expiry fail.
    pub error: Option<String>,
    pub upkeep_error: Option<String>,
    /// Numbers of the last request to write at once, and of the last one that was met.
    pub asked: u64,
    pub answered: u64,
}
