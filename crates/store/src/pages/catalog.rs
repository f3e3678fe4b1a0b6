//! All databases of a node, and the node's checkpoint.
//!
//! The checkpoint record (`record.rs`) contains the id of the last log entry that it covers, called
//! L here, and the membership at L. For each database it contains id, name, page size and
//! *position*: the version of the base, and that version's log position. At start a database
//! opens at that position, or at a newer position in its `NAME.ckpt`. Then the entries after L are
//! replayed.
//!
//! A large delta arrives in parts, in several log entries. Until its last part is applied, L stays
//! before its first part, so that a replay sees all parts. In a replay, each database skips the
//! deltas at or below its own position.
//!
//! *Invariant*: before the record says L, all changes at or below L are durable in the base files.
//! No unfinished delta has a part at or below L.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};

use crate::log::LogId;
use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, DatabaseName, NodeEnd, limits};
use quire_disk::{Disk, DiskRoom};

use super::checkpoint::database::{DatabaseCheckpoint, redo};
use super::checkpoint::moves::{self, StoreMove};
use super::checkpoint::record::{CheckpointRecord, make_record_durable, read_record, write_record};
use super::error::{EndOnPanic, PagesError};
use super::node_wide::NodeResources;
use super::overlap::overlap;
use super::position::{AppliedState, DatabaseDescription, DatabasePosition, LogPosition, Point};
use super::spill::SpillSpace;
use super::store::Store;
use super::transfer::claim::TransferClaims;
use super::transfer::incoming::remove_received;
use super::transfer::install;

/// Page size of a new database, in bytes.
pub const PAGE_SIZE: usize = 4096;

pub struct Catalog {
    pub(super) node: Arc<NodeResources>,
    pub(super) databases: RwLock<DatabaseMap>,
    applied: Mutex<AppliedState>,
    pub(super) checkpointed: Mutex<AppliedState>,
    pub(super) checkpointing: Arc<Mutex<()>>,
    pub(super) claims: Arc<TransferClaims>,
    /// Plan of a snapshot or repair install that stopped at a disk error (see `install.rs`).
    pub(super) unfinished_install: Mutex<Option<Arc<install::InstallPlan>>>,
    /// File renames and removals in the durable checkpoint record that are not durable yet.
    pending_moves: Mutex<Vec<StoreMove>>,
    /// Set if opening the catalog completed the install of a snapshot of all databases. The value
    /// is the last log entry that the snapshot covers.
    pub(super) installed_at_start: Mutex<Option<LogId>>,
}

#[derive(Default)]
pub(super) struct DatabaseMap {
    pub(super) by_id: BTreeMap<DatabaseId, Arc<Store>>,
    pub(super) ids: BTreeMap<DatabaseName, DatabaseId>,
    /// Log entry of the last [`super::CatalogChange`].
    pub(super) last_change: Option<LogId>,
    /// Dropped and replaced databases that still have files.
    pub(super) removed: Vec<Arc<Store>>,
}

/// The catalog's content at one moment, for a checkpoint record.
pub(super) struct CatalogListing {
    /// Each database with its name at that moment.
    pub(super) listed: Vec<(Arc<Store>, DatabaseName)>,
    pub(super) removed: Vec<Arc<Store>>,
    last_change: Option<LogId>,
}

impl CatalogListing {
    /// Returns the checkpoint record that covers `applied`, with the *stems* (file names without
    /// their extension) after `moves`. The caller holds the `checkpointing` lock, so the bases and
    /// their stems cannot change.
    pub(super) fn record(&self, applied: AppliedState, moves: &[StoreMove]) -> CheckpointRecord {
        let moved: BTreeMap<_, _> =
            moves.iter().filter_map(|it| Some((it.store.id(), it.to.clone()?))).collect();
        let mut record = CheckpointRecord {
            applied,
            last_change: self.last_change,
            moves: moves.iter().map(StoreMove::to_file_move).collect(),
            ..CheckpointRecord::default()
        };
        for (store, name) in &self.listed {
            record
                .databases
                .push(DatabaseDescription { name: name.clone(), ..store.description() });
            let stem = moved.get(&store.id()).cloned().unwrap_or_else(|| store.stem());
            if stem != *name {
                record.stems.insert(store.id(), stem);
            }
        }
        record
    }
}

impl DatabaseMap {
    pub(super) fn insert(&mut self, store: Arc<Store>) {
        self.ids.insert(store.name(), store.id());
        self.by_id.insert(store.id(), store);
    }

    /// Puts a repaired store in place of the store with the same id. Returns the store that is
    /// not used: the old one, or `repaired` itself if the database was removed during the repair.
    pub(super) fn exchange(&mut self, repaired: Arc<Store>) -> Arc<Store> {
        let Some(old) = self.by_id.get_mut(&repaired.id()) else {
            repaired.base.mark_replaced();
            return repaired;
        };
        // The database may have been renamed during the repair.
        repaired.set_name(old.name());
        std::mem::replace(old, repaired)
    }

    /// Removes a database. The next checkpoint removes its files.
    pub(super) fn remove(&mut self, id: DatabaseId) -> Option<Arc<Store>> {
        let store = self.by_id.remove(&id)?;
        self.ids.remove(&store.name());
        self.removed.push(store.clone());
        Some(store)
    }

    /// Empties the catalog. Returns all stores, also those of removed databases.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Arc<Store>> + use<> {
        let DatabaseMap { by_id, removed, .. } = std::mem::take(self);
        by_id.into_values().chain(removed)
    }
}

impl Catalog {
    // ANCHOR: open
    /// Opens the databases of a data directory as its checkpoint record describes them.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Catalog, PagesError> {
        disk.create_dir("databases")?;
        let installed = install::recover(&*disk)?;
        let record = read_record(&*disk)?;
        if !record.moves.is_empty() {
            // Repeats the file renames and removals that follow a renamed or dropped database.
            make_record_durable(&*disk, &record)?;
            record.moves.iter().try_for_each(|unfinished| unfinished.make(&*disk))?;
            disk.sync_dir("databases")?;
        }
        let node = NodeResources::new(disk.clone());
        let mut databases =
            DatabaseMap { last_change: record.last_change, ..DatabaseMap::default() };
        for entry in &record.databases {
            // The stem is the name of the database's files, without their extension.
            let (stem, mut entry) = (record.stem_of(entry), entry.clone());
            let damage = match redo(&*disk, &entry, &stem) {
                Ok(redone) => {
                    entry.position = redone.unwrap_or(entry.position);
                    None
                }
                Err(PagesError::Damaged { what, .. }) => Some(what),
                Err(error) => return Err(error),
            };
            let store = Store::open(&node, entry, stem);
            // The damaged database is repaired from another member, while the others are served.
            if let Some(what) = damage {
                let _ = store.set_damaged(what);
            }
            databases.insert(store);
        }
        Ok(Catalog {
            node,
            databases: RwLock::new(databases),
            applied: Mutex::new(record.applied.clone()),
            checkpointed: Mutex::new(record.applied),
            checkpointing: Arc::default(),
            claims: Arc::default(),
            unfinished_install: Mutex::new(None),
            pending_moves: Mutex::default(),
            installed_at_start: Mutex::new(installed),
        })
    }
    // ANCHOR_END: open

    /// Reads the checkpoint record of a data directory without opening the databases.
    pub fn read_checkpoint(
        disk: &dyn Disk,
    ) -> Result<(AppliedState, Vec<DatabaseDescription>), PagesError> {
        let CheckpointRecord { applied, databases, .. } = read_record(disk)?;
        Ok((applied, databases))
    }

    pub(super) fn disk(&self) -> &Arc<dyn Disk> {
        &self.node.disk
    }

    /// Returns the entry and the membership that the durable checkpoint record covers.
    pub fn checkpointed(&self) -> AppliedState {
        self.checkpointed.lock().clone()
    }

    /// Locks and returns the applied state. While it is locked, no entry is half applied.
    pub fn applied(&self) -> MutexGuard<'_, AppliedState> {
        self.applied.lock()
    }

    /// Returns the applied state if its lock is free, else `None`.
    pub fn try_applied(&self) -> Option<MutexGuard<'_, AppliedState>> {
        self.applied.try_lock()
    }

    pub fn node_end(&self) -> &NodeEnd {
        self.node.spill.node_end()
    }

    pub fn by_id(&self, id: DatabaseId) -> Option<Arc<Store>> {
        self.databases.read().by_id.get(&id).cloned()
    }

    pub fn by_name(&self, name: &DatabaseName) -> Option<Arc<Store>> {
        let databases = self.databases.read();
        databases.by_id.get(databases.ids.get(name)?).cloned()
    }

    /// Returns all databases, sorted by id. Frequent callers use [`Catalog::changed`] instead.
    pub fn all(&self) -> Vec<Arc<Store>> {
        self.databases.read().by_id.values().cloned().collect()
    }

    /// Returns the databases that no client can name: the node's own, and unfinished imports.
    pub fn hidden(&self) -> Vec<Arc<Store>> {
        let databases = self.databases.read();
        // A hidden name begins with `_`, and `_0` sorts before all others.
        let from = databases.ids.range(DatabaseName::hidden(0)..);
        let hidden = from.take_while(|(name, _)| name.is_hidden());
        hidden.filter_map(|(_, id)| databases.by_id.get(id).cloned()).collect()
    }

    pub fn count(&self) -> usize {
        self.databases.read().by_id.len()
    }

    /// Returns the number of databases without the hidden ones.
    pub fn count_visible(&self) -> usize {
        self.count().saturating_sub(self.hidden().len())
    }

    /// Returns at most `count` databases with their names, in the order of the names.
    pub fn by_names(&self, from: Bound<&str>, count: usize) -> Vec<(DatabaseName, Arc<Store>)> {
        let databases = self.databases.read();
        let named = databases.ids.range::<str, _>((from, Bound::Unbounded)).take(count);
        named
            .filter_map(|(name, id)| Some((name.clone(), databases.by_id.get(id)?.clone())))
            .collect()
    }

    /// Returns the databases that may have versions above their base file, or a damaged copy.
    pub fn changed(&self) -> Vec<Arc<Store>> {
        self.node.changed().into_iter().filter_map(|id| self.by_id(id)).collect()
    }

    /// True when dropped or replaced databases still have files. A checkpoint removes these files.
    pub fn has_files_to_remove(&self) -> bool {
        !self.databases.read().removed.is_empty()
    }

    /// Empties the list of databases that may have deltas for the proposer, and returns these
    /// databases. [`Store::mark_outgoing`] adds a database to the list.
    pub fn take_outgoing(&self) -> Vec<Arc<Store>> {
        self.node.take_outgoing().into_iter().filter_map(|id| self.by_id(id)).collect()
    }

    /// Creates an empty database. Its id is the index of the log entry that creates it. If the
    /// database exists, as in a replay, nothing changes. The files are created later, by the first
    /// checkpoint, so applying the entry cannot fail with a disk error.
    pub fn create(&self, id: DatabaseId, name: DatabaseName, page_size: usize) -> Arc<Store> {
        if let Some(store) = self.by_id(id) {
            return store;
        }
        let position = DatabasePosition {
            point: Point::default(),
            log_position: LogPosition { index: id, ordinal: 0 },
        };
        // After a rename or a drop, another database's files may still have this name.
        let stem = self.last_change().map_or(name.clone(), |_| DatabaseName::hidden(id));
        let described = DatabaseDescription { id, name, page_size, position };
        let store = Store::open(&self.node, described, stem);
        self.databases.write().insert(store.clone());
        store
    }

    /// Returns the bytes of page images of all databases: in memory, and in files.
    pub fn overlay_usage(&self) -> (u64, u64) {
        let of_each = self.changed().into_iter().map(|store| store.overlay_held());
        of_each.fold((0, 0), |sum, store| (sum.0 + store.0, sum.1 + store.1))
    }

    /// Returns the memory and the files that hold page images.
    pub fn spill_space(&self) -> &Arc<SpillSpace> {
        &self.node.spill
    }

    /// [Scales](limits::scaled) the hash cache and the delta buffer to the setting `limits.memory`.
    pub fn fit_to_memory(&self, memory: u64) {
        self.node.hashes.fit_to_memory(memory);
        self.node.spill.set_delta_bytes_max(limits::scaled(limits::ENTRY_BYTES_MAX, memory));
    }

    /// Frees the memory of cached page hashes.
    pub fn forget_cached_hashes(&self) {
        self.node.hashes.clear();
    }

    /// Returns the last measurement by [`Catalog::measure_free_space`].
    pub fn room(&self) -> &Arc<DiskRoom> {
        self.node.spill.room()
    }

    /// Measures the free disk space, and computes the *reserve*: the space that transactions must
    /// leave free. The reserve covers two log segments and the next checkpoint, which the node must
    /// be able to write even when it refuses transactions.
    pub fn measure_free_space(&self) -> io::Result<()> {
        let available = self.disk().available_bytes()?;
        let reserve = 2 * limits::LOG_SEGMENT_BYTES + self.checkpoint_bytes();
        // The last argument is the free space below which the reserve counts as nearly used up. It
        // covers a whole segment, because the log creates its next segment in advance.
        self.room().set(
            available,
            reserve,
            limits::LOG_SEGMENT_BYTES + limits::LOG_SEGMENT_BYTES / 4,
        );
        Ok(())
    }

    /// Returns the most disk space that a checkpoint needs now: its files and the bases' growth.
    fn checkpoint_bytes(&self) -> u64 {
        let (heap, _) = self.overlay_usage();
        let growth: u64 = self.changed().iter().map(|store| store.growth_bytes()).sum();
        heap + self.node.spill.used_bytes() + growth
    }

    /// Discards the *stages* of terms before `term`. A stage holds the parts of a large delta that
    /// have arrived so far. The log now has an entry of `term`, so the missing parts will never
    /// arrive. A repaired database that is catching up keeps its stage, because it applies the log
    /// separately and may not have reached that entry.
    pub fn discard_stages_before(&self, term: u64) {
        for store in self.all().iter().filter(|store| !store.is_catching_up()) {
            store.discard_stage_before(term);
        }
    }

    /// Returns the applied state that a checkpoint would record now. A replay begins after that
    /// state. If only some parts of a delta are applied, returns the state before the first part.
    /// The caller holds the lock of [`Catalog::applied`].
    pub(crate) fn replay_floor(&self, applied: &AppliedState) -> AppliedState {
        let mut floor = applied.clone();
        for store in self.all() {
            if let Some((_, before)) = store.stage()
                && before.last < floor.last
                && !planted(Bug::RecordPastStage)
            {
                floor = before;
            }
        }
        floor
    }

    /// Copies all applied pages into the base files and writes the checkpoint record. Returns the
    /// state that the record covers. Blocks: never call this on the asynchronous runtime.
    pub fn checkpoint(&self) -> Result<AppliedState, PagesError> {
        self.checkpoint_after_log_sync(&|| Ok(()))
    }

    /// Makes a checkpoint. `log_durable` must block until this node's log is synced, because
    /// applied entries are durable on a quorum, but perhaps not yet on this node. Without the sync,
    /// a crash could leave a checkpoint record that is ahead of the log. The next start would then
    /// conclude that log entries were lost.
    pub fn checkpoint_after_log_sync(
        &self,
        log_durable: &dyn Fn() -> io::Result<()>,
    ) -> Result<AppliedState, PagesError> {
        let _guard = EndOnPanic(self.node_end());
        let _one_at_a_time = self.checkpointing.lock();
        self.finish_install()?;
        if self.claims.keeps_files() {
            // A snapshot is about to be installed, and relies on the files as they are.
            return Ok(self.checkpointed());
        }

        // Pins all changed databases at one log entry. `replay_from` is where a replay would begin.
        let (replay_from, mut listing, targets, mut behind) = {
            let applied = self.applied.lock();
            let stores = self.all();
            let dirty = stores.iter().filter(|store| store.is_dirty());
            let targets: Vec<DatabaseCheckpoint> = dirty.map(Store::begin_checkpoint).collect();
            // A damaged database has skipped entries, so the record must not advance past them.
            let behind = stores.iter().any(|store| store.damage().is_some());
            (self.replay_floor(&applied), self.listing(), targets, behind)
        };
        let mut moves = moves::choose(&listing.listed, &listing.removed);
        if targets.is_empty() && moves.is_empty() && replay_from == *self.checkpointed.lock() {
            return Ok(replay_from);
        }

        if !planted(Bug::RecordAheadOfLog) {
            log_durable()?;
        }
        if planted(Bug::RecordBeforeBases) && targets.len() > 1 {
            write_record(&**self.disk(), &listing.record(replay_from.clone(), &[]))?;
        }

        let results = overlap(&**self.disk(), &targets, DatabaseCheckpoint::run);
        let mut failed = None;
        for (target, result) in targets.iter().zip(results) {
            match result {
                Ok(has_reached_target) => behind |= !has_reached_target,
                // Another program is reading the base file and blocks its checkpoint. The log keeps
                // the entries until a later one succeeds.
                Err(PagesError::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                    target.count_blocked(&error);
                    behind = true;
                }
                // The other databases are still written back, which frees their memory.
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        // Files of removed databases are removed even after an error, because the disk may be full.
        if let Some(error) = failed.take_if(|_| listing.removed.is_empty()) {
            return Err(error);
        }

        // The new record covers `replay_from` only if every base has reached it.
        let covered = if behind || failed.is_some() { self.checkpointed() } else { replay_from };
        loop {
            // A move may free the file name that another one waits for, so there can be several
            // rounds.
            write_record(&**self.disk(), &listing.record(covered.clone(), &moves))?;
            *self.pending_moves.lock() = moves;
            self.finish_moves()?;
            listing.removed.clear();
            moves = moves::choose(&listing.listed, &[]);
            if moves.is_empty() {
                break;
            }
        }

        let covered = if planted(Bug::PurgePastRecord) { self.applied().clone() } else { covered };
        *self.checkpointed.lock() = covered.clone();
        drop(targets);

        // The durable record names the new bases, so no start needs their `NAME.ckpt` again.
        for (store, _) in &listing.listed {
            store.remove_ckpt()?;
        }
        self.changed().iter().for_each(|store| store.unmark_if_idle());
        failed.map_or(Ok(covered), Err)
    }

    /// Returns the catalog's content. The caller holds the lock of [`Catalog::applied`].
    pub(super) fn listing(&self) -> CatalogListing {
        let databases = self.databases.read();
        let listed = databases.by_id.values().map(|store| (store.clone(), store.name())).collect();
        CatalogListing {
            listed,
            removed: databases.removed.clone(),
            last_change: databases.last_change,
        }
    }

    /// Renames and removes the files that the durable checkpoint record lists, if any are left.
    /// Must succeed before the next record is written. The caller holds the `checkpointing` lock.
    pub(super) fn finish_moves(&self) -> io::Result<()> {
        let mut pending_moves = self.pending_moves.lock();
        if pending_moves.is_empty() {
            return Ok(());
        }
        pending_moves.iter().try_for_each(|it| it.make(&**self.disk()))?;
        self.disk().sync_dir("databases")?;
        for removed in pending_moves.iter().filter(|it| it.to.is_none()) {
            remove_received(&**self.disk(), removed.store.id())?;
        }
        for StoreMove { store, .. } in pending_moves.drain(..).filter(|it| it.to.is_none()) {
            self.databases.write().removed.retain(|other| other.id() != store.id());
            self.node.changed.lock().remove(&store.id());
        }
        Ok(())
    }
}
