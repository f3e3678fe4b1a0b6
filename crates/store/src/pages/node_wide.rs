//! State that the databases of a node share: disk, spill space, open base files, and two lists. The
//! lists name databases with pending work, so that tasks need not check every database. A node may
//! have 10,000 databases, of which 100 are written.
//!
//! Crash safety does not depend on the lists, because a checkpoint checks every database.
//!
//! *Invariant*: a database is listed after each change. No other lock is taken while a list is
//! locked.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use quire_base::{DatabaseId, limits};
use quire_disk::Disk;

use super::base::Slot;
use super::spill::SpillSpace;

pub(super) struct NodeWide {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) spill: Arc<SpillSpace>,
    /// Open bases, in the order in which they may be closed.
    pub(super) open_bases: Mutex<VecDeque<Weak<Slot>>>,
    pub(super) bases_open_max: usize,
    /// Databases that may have deltas for the proposer. By id, because a repair replaces the store.
    pub(super) outgoing: Mutex<BTreeSet<DatabaseId>>,
    /// Databases that may have versions above their base file, or a damaged copy.
    pub(super) changed: Mutex<BTreeSet<DatabaseId>>,
}

impl NodeWide {
    pub(super) fn new(disk: Arc<dyn Disk>, spill: Arc<SpillSpace>) -> Arc<NodeWide> {
        // Each base has two files, so the bases use at most an eighth of the file descriptors.
        let bases_open_max = limits::BASES_OPEN_MAX.min(disk.files_max() / 16).max(1);
        Arc::new(NodeWide {
            disk,
            spill,
            open_bases: Mutex::default(),
            bases_open_max,
            outgoing: Mutex::default(),
            changed: Mutex::default(),
        })
    }

    /// Returns the databases on the proposer's list, and clears the list.
    pub(super) fn take_outgoing(&self) -> BTreeSet<DatabaseId> {
        std::mem::take(&mut self.outgoing.lock())
    }

    pub(super) fn changed(&self) -> Vec<DatabaseId> {
        self.changed.lock().iter().copied().collect()
    }
}
