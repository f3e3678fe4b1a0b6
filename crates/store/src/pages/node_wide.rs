//! State that the databases of a node share: the disk, the space for temporary files (`spill`), the
//! open base files, and the lists `outgoing` and `changed`. These two lists name the databases that
//! have work to do, so that tasks need not check every database. A node may have 10,000 databases,
//! of which only 100 get writes.
//!
//! Crash safety does not depend on the lists, because a checkpoint checks every database.
//!
//! *Invariant*: after each change of a database, the database is added to the matching list. No
//! other lock is taken while a list is locked.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use quire_base::{DatabaseId, limits};
use quire_disk::Disk;

use super::base::BaseSlot;
use super::hash_cache::HashCache;
use super::spill::SpillSpace;

pub(super) struct NodeResources {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) spill: Arc<SpillSpace>,
    pub(super) hashes: HashCache,
    /// Open bases, in the order in which they may be closed.
    pub(super) open_bases: Mutex<VecDeque<Weak<BaseSlot>>>,
    pub(super) bases_open_max: usize,
    /// Databases that may have deltas for the proposer, the task that appends deltas to the log.
    /// The list holds ids and not `Store`s, because a repair replaces the database's `Store`.
    pub(super) outgoing: Mutex<BTreeSet<DatabaseId>>,
    /// Databases that may have versions above their base file, or a damaged copy.
    pub(super) changed: Mutex<BTreeSet<DatabaseId>>,
}

impl NodeResources {
    pub(super) fn new(disk: Arc<dyn Disk>) -> Arc<NodeResources> {
        // Each base has two files, so dividing by 16 gives bases at most 1/8 of the descriptors.
        let bases_open_max = limits::BASES_OPEN_MAX.min(disk.files_max() / 16).max(1);
        Arc::new(NodeResources {
            spill: SpillSpace::new(disk.clone(), Arc::default(), limits::SPILL_BYTES_MAX),
            disk,
            hashes: HashCache::new(),
            open_bases: Mutex::default(),
            bases_open_max,
            outgoing: Mutex::default(),
            changed: Mutex::default(),
        })
    }

    pub(super) fn take_outgoing(&self) -> BTreeSet<DatabaseId> {
        std::mem::take(&mut self.outgoing.lock())
    }

    pub(super) fn changed(&self) -> Vec<DatabaseId> {
        self.changed.lock().iter().copied().collect()
    }
}
