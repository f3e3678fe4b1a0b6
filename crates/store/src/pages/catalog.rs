//! All databases of a node, and the node's checkpoint record. The record says which version each
//! base file has, and where replay of the log begins.
//!
//! The files `checkpoint` and `checkpoint.copy` both contain the record. Each is replaced by a
//! rename; the newer readable file is used. The record contains the id of the last log entry that
//! it covers, called L here, and the membership at L. For each database it contains id, name, page
//! size and *position*: the version of the base, and that version's place in the log. At start a
//! database opens at that position, or at a newer position in its `NAME.ckpt`. Then the entries
//! after L are replayed.
//!
//! A large delta arrives in parts, in several log entries. Until its last part is applied, L stays
//! before its first part, so that a replay sees all parts. In a replay, each database skips the
//! deltas at or below its own position.
//!
//! *Invariant*: before the record says L, all changes at or below L are durable in the base files.
//! No unfinished delta has a part at or below L.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};

use super::position::Applied;
use crate::log::LogId;
use quire_base::codec::{Malformed, Reader, put_bytes_u32};
use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, DatabaseName, NodeEnd, limits};
use quire_disk::{self, Disk, Room};

use super::error::PagesError;
use super::fold::{Target, redo};
use super::incoming::Claims;
use super::install;
use super::node_wide::NodeWide;
use super::page::is_page_size;
use super::position::{DatabaseDescription, Folded, Place, Point};
use super::spill::SpillSpace;
use super::store::Store;

pub(super) const MAGIC: &[u8; 8] = b"QUIRECP1";
pub(super) const RECORD_PATH: &str = "checkpoint";
const COPY_PATH: &str = "checkpoint.copy";

/// Page size of a new database, in bytes.
pub const PAGE_SIZE: usize = 4096;

pub struct Catalog {
    pub(super) node: Arc<NodeWide>,
    pub(super) databases: RwLock<Databases>,
    applied: Mutex<Applied>,
    pub(super) recorded: Mutex<Applied>,
    pub(super) checkpointing: Mutex<()>,
    claims: Arc<Claims>,
    /// Plan of an install of received databases that stopped at a disk error (see `install.rs`).
    pub(super) unfinished: Mutex<Option<Arc<install::Plan>>>,
    /// Set if opening the catalog completed the install of a snapshot of all databases. The value
    /// is the last log entry that the snapshot covers.
    pub(super) installed_at_start: Mutex<Option<LogId>>,
}

#[derive(Default)]
pub(super) struct Databases {
    pub(super) by_id: BTreeMap<DatabaseId, Arc<Store>>,
    ids: BTreeMap<DatabaseName, DatabaseId>,
}

impl Databases {
    /// Adds a store. Returns the former store with the same id.
    pub(super) fn insert(&mut self, store: Arc<Store>) -> Option<Arc<Store>> {
        self.ids.insert(store.name().clone(), store.id());
        self.by_id.insert(store.id(), store)
    }

    pub(super) fn take(&mut self) -> impl Iterator<Item = Arc<Store>> + use<> {
        self.ids.clear();
        std::mem::take(&mut self.by_id).into_values()
    }
}

impl Catalog {
    /// Opens the databases of a data directory as its checkpoint record describes them.
    pub fn open(disk: Arc<dyn Disk>) -> Result<Catalog, PagesError> {
        Catalog::open_with(disk, Arc::default())
    }

    /// Opens the databases, and refuses transactions while `room` reports too little free space.
    pub(crate) fn open_with(disk: Arc<dyn Disk>, room: Arc<Room>) -> Result<Catalog, PagesError> {
        disk.create_dir("databases")?;
        let spill = SpillSpace::new(disk.clone(), room, limits::SPILL_BYTES_MAX);
        let installed = install::recover(&*disk)?;
        let record = read_record(&*disk)?;
        let node = NodeWide::new(disk.clone(), spill);
        let mut databases = Databases::default();
        for mut entry in record.databases {
            let damage = match redo(&*disk, &entry) {
                Ok(redone) => {
                    entry.folded = redone.unwrap_or(entry.folded);
                    None
                }
                Err(PagesError::Damaged { what, .. }) => Some(what),
                Err(error) => return Err(error),
            };
            let store = Store::open_with(&node, entry);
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
            recorded: Mutex::new(record.applied),
            checkpointing: Mutex::new(()),
            claims: Arc::default(),
            unfinished: Mutex::new(None),
            installed_at_start: Mutex::new(installed),
        })
    }

    /// Reads the checkpoint record of a data directory without opening the databases.
    pub fn recorded_on(disk: &dyn Disk) -> Result<(Applied, Vec<DatabaseDescription>), PagesError> {
        let CheckpointRecord { applied, databases } = read_record(disk)?;
        Ok((applied, databases))
    }

    pub(super) fn disk(&self) -> &Arc<dyn Disk> {
        &self.node.disk
    }

    pub(super) fn claims(&self) -> &Arc<Claims> {
        &self.claims
    }

    /// Returns the entry and the membership that the durable checkpoint record covers.
    pub fn recorded(&self) -> Applied {
        self.recorded.lock().clone()
    }

    /// Locks and returns the applied state. While it is locked, no entry is half applied.
    pub fn applied(&self) -> MutexGuard<'_, Applied> {
        self.applied.lock()
    }

    /// Returns the applied state if its lock is free, else `None`.
    pub fn try_applied(&self) -> Option<MutexGuard<'_, Applied>> {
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

    pub fn count(&self) -> usize {
        self.databases.read().by_id.len()
    }

    /// Returns the databases that may have versions above their base file, or a damaged copy.
    pub fn changed(&self) -> Vec<Arc<Store>> {
        self.node.changed().into_iter().filter_map(|id| self.by_id(id)).collect()
    }

    /// Empties the list of databases that may have deltas for the proposer, and returns these
    /// databases. [`Store::note_outgoing`] adds a database to the list.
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
        let folded = Folded { point: Point::default(), place: Place { index: id, ordinal: 0 } };
        let store =
            Store::open_with(&self.node, DatabaseDescription { id, name, page_size, folded });
        self.databases.write().insert(store.clone());
        store
    }

    /// Returns the bytes of page images of all databases: in memory, and in files.
    pub fn overlay_held(&self) -> (u64, u64) {
        let of_each = self.changed().into_iter().map(|store| store.overlay_held());
        of_each.fold((0, 0), |sum, store| (sum.0 + store.0, sum.1 + store.1))
    }

    /// Returns the last measurement by [`Catalog::measure_free_space`].
    pub fn room(&self) -> &Arc<Room> {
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
        let (heap, _) = self.overlay_held();
        let growth: u64 = self.changed().iter().map(|store| store.growth_bytes()).sum();
        heap + self.node.spill.used_bytes() + growth
    }

    /// Discards the *stages* of terms before `term`. A stage holds the parts of a large delta that
    /// have arrived so far. The log now has an entry of `term`, so the missing parts will never
    /// arrive. A repaired database that is catching up keeps its stage, because it applies the log
    /// separately and may not have reached that entry.
    pub fn discard_stages_before(&self, term: u64) {
        for store in self.all().iter().filter(|store| !store.awaits_catching_up()) {
            store.discard_stage_before(term);
        }
    }

    /// Returns the applied state that a checkpoint would record now. A replay begins after that
    /// state. If only some parts of a delta are applied, returns the state before the first part.
    /// The caller holds the lock of [`Catalog::applied`].
    pub(crate) fn replay_floor(&self, applied: &Applied) -> Applied {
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
    pub fn checkpoint(&self) -> Result<Applied, PagesError> {
        self.checkpoint_after_log_sync(&|| Ok(()))
    }

    /// Makes a checkpoint. `log_durable` must block until this node's log is synced, because
    /// applied entries are durable on a quorum, but perhaps not yet on this node. Without the sync,
    /// a crash could leave a checkpoint record that is ahead of the log. The next start would then
    /// conclude that log entries were lost.
    pub fn checkpoint_after_log_sync(
        &self,
        log_durable: &dyn Fn() -> io::Result<()>,
    ) -> Result<Applied, PagesError> {
        let _one_at_a_time = self.checkpointing.lock();
        self.finish_install()?;
        let (cut, stores, targets, mut behind) = {
            let applied = self.applied.lock();
            let stores = self.all();
            let dirty = stores.iter().filter(|store| store.is_dirty());
            let targets: Vec<Target> = dirty.map(Store::fold_target).collect();
            // A damaged database has skipped entries that the others have applied.
            let behind = stores.iter().any(|store| store.damage().is_some());
            (self.replay_floor(&applied), stores, targets, behind)
        };
        if targets.is_empty() && cut == *self.recorded.lock() {
            return Ok(cut);
        }
        if !planted(Bug::RecordAheadOfLog) {
            log_durable()?;
        }
        let mut failed = None;
        for target in &targets {
            match target.fold() {
                Ok(is_there) => behind |= !is_there,
                // Another program is reading the base file and blocks the fold. The log keeps the
                // entries until a later fold succeeds.
                Err(PagesError::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                    target.note_blocked(&error);
                    behind = true;
                }
                // The other databases are still folded, which frees their memory.
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        if let Some(error) = failed {
            return Err(error);
        }
        // The new record covers `cut` only if no database stayed behind.
        let covered = if behind { self.recorded() } else { cut };
        // The versions of the bases cannot change before the record is written, because this thread
        // holds the `checkpointing` lock.
        let databases = stores.iter().map(|store| store.described()).collect();
        let record = CheckpointRecord { applied: covered.clone(), databases };
        write_record(&**self.disk(), &record)?;
        let covered = if planted(Bug::PurgePastRecord) { self.applied().clone() } else { covered };
        *self.recorded.lock() = covered.clone();
        drop(targets);
        for store in &stores {
            store.forget_ckpt()?;
        }
        self.changed().iter().for_each(|store| store.rest());
        Ok(covered)
    }
}

#[derive(Default, Debug, PartialEq, Eq)]
pub(super) struct CheckpointRecord {
    pub(super) applied: Applied,
    pub(super) databases: Vec<DatabaseDescription>,
}

/// Reads the record and its copy, and returns the newer readable one. Returns an empty record if
/// both are missing.
fn read_record(disk: &dyn Disk) -> Result<CheckpointRecord, PagesError> {
    let read = |path| match quire_disk::read_all(disk, path) {
        Ok(bytes) => decode_record(&bytes).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    };
    let (record, copy) = (read(RECORD_PATH), read(COPY_PATH));
    let age = |record: &CheckpointRecord| {
        let versions = record.databases.iter().map(|database| database.folded.point.version);
        (record.applied.last, versions.fold(0, u64::wrapping_add))
    };
    match (record, copy) {
        (Ok(Some(record)), Ok(Some(copy))) if age(&record) < age(&copy) => Ok(copy),
        (Ok(Some(record)), _) => Ok(record),
        (record, Ok(Some(copy))) => {
            let why = record.err().map_or("it is missing".to_owned(), |error| error.to_string());
            tracing::warn!(why, "cannot read the checkpoint record; using its copy");
            Ok(copy)
        }
        (record, _) => record.map(Option::unwrap_or_default),
    }
}

/// Replaces the copy, then the record. After a crash, the newer readable file is correct.
pub(super) fn write_record(disk: &dyn Disk, record: &CheckpointRecord) -> io::Result<()> {
    let bytes = encode_record(record);
    quire_disk::replace(disk, COPY_PATH, &bytes)?;
    quire_disk::replace(disk, RECORD_PATH, &bytes)
}

pub(super) fn encode_record(record: &CheckpointRecord) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    match record.applied.last {
        Some(last) => {
            out.push(1);
            out.extend_from_slice(&last.term.to_le_bytes());
            out.extend_from_slice(&last.index.to_le_bytes());
        }
        None => out.extend_from_slice(&[0; 17]),
    }
    // All lengths and counts here fit into `u32`.
    let _ = put_bytes_u32(&mut out, &record.applied.membership);
    let count = u32::try_from(record.databases.len()).unwrap_or(u32::MAX);
    out.extend_from_slice(&count.to_le_bytes());
    for entry in &record.databases {
        out.extend_from_slice(&entry.id.to_le_bytes());
        let _ = put_bytes_u32(&mut out, entry.name.as_str().as_bytes());
        out.extend_from_slice(&u32::try_from(entry.page_size).unwrap_or(0).to_le_bytes());
        entry.folded.encode(&mut out);
    }
    let crc = crc32c::crc32c(&out);
    out.extend_from_slice(&crc.to_le_bytes());
    out
}

pub(super) fn decode_record(bytes: &[u8]) -> Result<CheckpointRecord, PagesError> {
    let damaged = |what: &str| PagesError::Directory(format!("the checkpoint record {what}"));
    let Some((body, crc)) = bytes.split_last_chunk::<4>() else {
        return Err(damaged("is too short"));
    };
    if !body.starts_with(MAGIC) {
        return Err(damaged("has an unknown format"));
    }
    if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
        return Err(damaged("does not match its checksum"));
    }
    decode_record_body(&body[MAGIC.len()..])
        .map_err(|error| damaged(&format!("cannot be read: {error}")))
}

fn decode_record_body(body: &[u8]) -> Result<CheckpointRecord, Malformed> {
    let mut reader = Reader::new(body);
    let present = reader.u8()? != 0;
    let id = LogId { term: reader.u64()?, index: reader.u64()? };
    let membership = reader.bytes_u32()?.to_vec();
    let mut databases = Vec::new();
    for _ in 0..reader.u32()? {
        let id = reader.u64()?;
        let offset = reader.offset();
        let name = DatabaseName::new(reader.text_u32()?)
            .map_err(|_| Malformed { offset, what: "a database name" })?;
        let offset = reader.offset();
        let page_size = usize::try_from(reader.u32()?).unwrap_or(0);
        if !is_page_size(page_size) {
            return Err(Malformed { offset, what: "a page size" });
        }
        databases.push(DatabaseDescription {
            id,
            name,
            page_size,
            folded: Folded::decode(&mut reader)?,
        });
    }
    reader.finish()?;
    Ok(CheckpointRecord { applied: Applied { last: present.then_some(id), membership }, databases })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_base::DeltaId;

    /// Compares the layout with docs/format.md. The values have no meaning.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let point = Point {
            version: 3,
            page_count: 2,
            digest: 0x55 << 64 | 0x44,
            delta: DeltaId { term: 1, sequence: 6 },
        };
        let folded = Folded { point, place: Place { index: 11, ordinal: 7 } };
        let name = DatabaseName::new("shop").unwrap();
        let last = Some(LogId { term: 1, index: 11 });
        let record = CheckpointRecord {
            applied: Applied { last, membership: vec![0xee; 3] },
            databases: vec![DatabaseDescription { id: 8, name, page_size: 4096, folded }],
        };
        let word = |number: u64| number.to_le_bytes();
        let half = |number: u32| number.to_le_bytes();
        let position = [
            &word(3)[..],
            &half(2),
            &word(0x44),
            &word(0x55),
            &word(1),
            &word(6),
            &word(11),
            &half(7),
        ]
        .concat();
        assert_eq!(position.len(), 56);
        let mut expected = [
            &b"QUIRECP1\x01"[..],
            &word(1),
            &word(11),
            b"\x03\0\0\0\xee\xee\xee",
            &half(1),
            &word(8),
            b"\x04\0\0\0shop",
            &half(4096),
            &position,
        ]
        .concat();
        expected.extend(crc32c::crc32c(&expected).to_le_bytes());
        assert_eq!(encode_record(&record), expected);
        assert_eq!(decode_record(&expected).unwrap(), record);

        let empty = encode_record(&CheckpointRecord::default());
        assert_eq!(empty[..33], [&b"QUIRECP1"[..], &[0; 25]].concat());
        assert_eq!(
            (empty.len(), decode_record(&empty).unwrap()),
            (37, CheckpointRecord::default())
        );
    }
}
