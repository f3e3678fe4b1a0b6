//! Replaces this member's databases with the databases that it has received (`incoming.rs`). The
//! files are only renamed, so large databases take no longer. A *whole snapshot* replaces all
//! databases, and drops each database that it does not contain.
//!
//! 1. write and fsync `incoming/install`, the install record: *the commit point*. It contains the
//!    received and the dropped databases, and the new checkpoint record;
//! 2. remove the `NAME.ckpt` of each replaced database, because it belongs to the old base;
//! 3. rename `databases/.ID.db` and `.ID.sum` to `NAME.db` and `NAME.sum`, remove the files of
//!    dropped databases, fsync the directory;
//! 4. write the checkpoint record;
//! 5. for a whole snapshot, the caller purges the log up to the snapshot's last entry;
//! 6. remove the install record, fsync its directory.
//!
//! If a starting node finds an install record, it first repeats the steps from 2 on. A step that
//! was already done changes nothing.
//!
//! An open reader of a replaced database continues to read the old files. The node may close those
//! files when other databases need the file descriptors. It cannot open them again, because the new
//! files have their names. The reader then gets `SnapshotTooOld`. A reader of a kept database
//! (`kept.rs`) gets that error at once, because the new store's checkpoints will change those
//! files.
//!
//! *Invariant*: after a power cut at any point, the node starts with either the old databases or
//! the new ones. The checkpoint record never pairs an old base with the new version, or the
//! reverse.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use crate::log::LogId;
use quire_base::codec::{Malformed, Reader};
use quire_base::{DatabaseId, DatabaseName};
use quire_disk::{self, Disk, if_found, with_descriptor};

use super::incoming::{DIR, ReadyTransfer, TransferScope, staged_paths, take_back_staged};
use crate::pages::base_file::{pages_path, sums_path};
use crate::pages::checkpoint::database::{ckpt_path, temporary_path};
use crate::pages::checkpoint::moves::{StoreMove, remove, stems_on};
use crate::pages::checkpoint::record::{
    CheckpointRecord, FileMove, decode_record, encode_record, write_record,
};
use crate::pages::position::{put_bytes, put_len, put_name, read_name};
use crate::pages::{Catalog, DatabaseDescription, EndOnPanic, PagesError, Store};

pub(crate) const MAGIC: &[u8; 8] = b"QUIREIN1";

const REMOVED: &str = "the database was dropped or replaced during its repair";

pub(crate) fn record_path() -> String {
    format!("{DIR}/install")
}

/// Changes that an install makes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InstallPlan {
    /// True for a whole snapshot: all databases and the node's applied state are replaced.
    whole: bool,
    /// The received databases. The install renames their files into place. A whole snapshot keeps
    /// the files of the record's other databases.
    moved: BTreeSet<DatabaseId>,
    /// Stems (names without extension) of the files that the install removes.
    dropped: Vec<DatabaseName>,
    record: CheckpointRecord,
}

impl InstallPlan {
    /// Carries out steps 2 to 4.
    fn carry_out(&self, disk: &dyn Disk) -> Result<(), PagesError> {
        let moved = || self.record.databases.iter().filter(|entry| self.moved.contains(&entry.id));
        for stem in moved().map(|entry| self.record.stem_of(entry)) {
            remove(disk, &ckpt_path(stem.as_str()))?;
            remove(disk, &temporary_path(stem.as_str()))?;
        }
        for entry in moved() {
            let stem = self.record.stem_of(entry);
            let [pages, sums] = staged_paths(entry.id);
            put_in_place(disk, &pages, &pages_path(stem.as_str()))?;
            put_in_place(disk, &sums, &sums_path(stem.as_str()))?;
        }
        for stem in &self.dropped {
            FileMove { from: stem.clone(), to: None }.make(disk)?;
        }
        with_descriptor(|| disk.sync_dir("databases"))?;
        write_record(disk, &self.record)?;
        Ok(())
    }

    /// True if the database `id` gets a new store, or is dropped.
    fn replaces(&self, id: DatabaseId) -> bool {
        self.whole || self.moved.contains(&id)
    }

    /// Returns the databases that get a new store on their old files.
    fn kept(&self) -> impl Iterator<Item = DatabaseId> {
        let ids = self.record.databases.iter().map(|entry| entry.id);
        ids.filter(|id| self.whole && !self.moved.contains(id))
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.push(u8::from(self.whole));
        put_len(&mut out, self.moved.len());
        for id in &self.moved {
            out.extend_from_slice(&id.to_le_bytes());
        }
        put_len(&mut out, self.dropped.len());
        for name in &self.dropped {
            put_name(&mut out, name);
        }
        put_bytes(&mut out, &encode_record(&self.record));
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    fn decode(bytes: &[u8]) -> Result<InstallPlan, PagesError> {
        let damaged = |what: &str| PagesError::Directory(format!("the install record {what}"));
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(damaged("is too short"))?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
            return Err(damaged("does not match its checksum"));
        }
        let body = body.strip_prefix(MAGIC).ok_or(damaged("has an unknown format"))?;
        let (plan, record) =
            InstallPlan::decode_body(body).map_err(|error| damaged(&error.to_string()))?;
        Ok(InstallPlan { record: decode_record(record)?, ..plan })
    }

    /// Returns the plan with an empty checkpoint record, and the bytes of that record.
    fn decode_body(body: &[u8]) -> Result<(InstallPlan, &[u8]), Malformed> {
        let mut reader = Reader::new(body);
        let whole = reader.u8()? != 0;
        let moved = (0..reader.u32()?).map(|_| reader.u64()).collect::<Result<_, _>>()?;
        let dropped =
            (0..reader.u32()?).map(|_| read_name(&mut reader)).collect::<Result<_, _>>()?;
        let record = reader.bytes_u32()?;
        reader.finish()?;
        Ok((InstallPlan { whole, moved, dropped, record: CheckpointRecord::default() }, record))
    }
}

/// Renames a file, unless that was already done.
fn put_in_place(disk: &dyn Disk, from: &str, to: &str) -> io::Result<()> {
    if !disk.exists(from)? && disk.exists(to)? {
        return Ok(());
    }
    disk.rename(from, to)
}

fn remove_install_record(disk: &dyn Disk) -> io::Result<()> {
    remove(disk, &record_path())?;
    // Without this sync, a power cut could bring the install record back. The next start would then
    // overwrite the checkpoint record with the outdated one in the install record.
    with_descriptor(|| disk.sync_dir(DIR))
}

/// Finishes an interrupted install at start. If it was a whole snapshot, returns the last log entry
/// that the snapshot covers. The log must then still be purged up to that entry.
pub(crate) fn recover(disk: &dyn Disk) -> Result<Option<LogId>, PagesError> {
    let Some(bytes) = if_found(quire_disk::read_all(disk, &record_path()))? else {
        take_back_staged(disk)?;
        return Ok(None);
    };
    let plan = InstallPlan::decode(&bytes)?;
    tracing::info!(databases = plan.moved.len(), "finishing an interrupted install");
    plan.carry_out(disk)?;
    if plan.whole && plan.record.applied.last.is_some() {
        // The install record stays until the log is purged.
        return Ok(plan.record.applied.last);
    }
    remove_install_record(disk)?;
    Ok(None)
}

impl Catalog {
    /// Puts received databases in place and returns their new stores. Blocks. The databases of a
    /// whole snapshot are served at once. For a whole snapshot, `purge_log` is called with the last
    /// log entry that the snapshot covers, and must purge the log up to that entry. The databases
    /// of a [`TransferScope::Part`] are not served until [`Store::finish_catching_up`].
    pub fn install(
        &self,
        ready: ReadyTransfer,
        purge_log: impl FnOnce(LogId) -> io::Result<()>,
    ) -> Result<Vec<Arc<Store>>, PagesError> {
        let _guard = EndOnPanic(self.node_end());
        let _no_checkpoint = self.checkpointing.lock();
        self.finish_install()?;
        ready.kept.check_files()?;
        let stems = with_descriptor(|| stems_on(&**self.disk()))?;
        let Some(plan) = self.plan(&ready, stems).map(Arc::new) else {
            // The database is gone, so nothing will ever use the received files.
            for path in ready.databases.iter().flat_map(|it| staged_paths(it.id)) {
                remove(&**self.disk(), &path)?;
            }
            return Err(PagesError::Refused(REMOVED));
        };
        // Even a failed write may leave the install record, so the plan is saved first.
        *self.unfinished_install.lock() = Some(plan.clone());
        let stores = self.carry_out(&plan, purge_log)?;
        *self.unfinished_install.lock() = None;
        Ok(stores)
    }

    /// Carries out steps 1 to 6.
    fn carry_out(
        &self,
        plan: &InstallPlan,
        purge_log: impl FnOnce(LogId) -> io::Result<()>,
    ) -> Result<Vec<Arc<Store>>, PagesError> {
        quire_disk::replace(&**self.disk(), &record_path(), &plan.encode())?;
        let mut old = self.all();
        old.extend(self.databases.read().removed.iter().cloned());
        old.retain(|store| plan.replaces(store.id()));
        // The old stores must not open their files again, because the new files get the same names.
        old.iter().for_each(|store| store.base.mark_replaced());
        for kept in plan.kept().filter_map(|id| self.by_id(id)) {
            kept.release_files();
        }
        plan.carry_out(&**self.disk())?;
        let stores = self.open_installed(plan);
        self.swap_stores(plan, &stores);
        if let (true, Some(last)) = (plan.whole, plan.record.applied.last) {
            purge_log(last)?;
        }
        remove_install_record(&**self.disk())?;
        Ok(stores)
    }

    /// Finishes the install of a [`TransferScope::Part`] that stopped at a disk error. Returns an
    /// error if a whole snapshot is unfinished, because only a restart can finish that.
    ///
    /// Also finishes the file renames and removals that a checkpoint has left.
    ///
    /// Must run before each checkpoint. Otherwise the next start would find the install record, and
    /// would overwrite the new checkpoint record with the older one in the install record.
    pub(crate) fn finish_install(&self) -> Result<(), PagesError> {
        self.finish_moves()?;
        let Some(plan) = self.unfinished_install.lock().clone() else { return Ok(()) };
        if plan.whole {
            return Err(PagesError::Refused(
                "installing a snapshot failed: restart the node to finish it",
            ));
        }
        self.carry_out(&plan, |_| Ok(()))?;
        *self.unfinished_install.lock() = None;
        Ok(())
    }

    /// Returns `None` if a repaired database was dropped or replaced meanwhile. `stems` are the
    /// stems of the files on the disk.
    fn plan(
        &self,
        ready: &ReadyTransfer,
        mut stems: BTreeSet<DatabaseName>,
    ) -> Option<InstallPlan> {
        let offered = ready.databases.iter().map(|description| description.id);
        let moved = offered.filter(|id| !ready.kept.contains(*id)).collect();
        let listing = {
            let _no_change = self.applied();
            self.listing()
        };
        if let TransferScope::Whole { applied, last_change } = &ready.scope {
            let names: BTreeSet<_> = ready.databases.iter().map(|it| &it.name).collect();
            let stores = listing.listed.iter().map(|(store, _)| store).chain(&listing.removed);
            stems.extend(stores.map(|store| store.stem()));
            let dropped = stems.into_iter().filter(|stem| !names.contains(stem)).collect();
            let record = CheckpointRecord {
                applied: applied.clone(),
                databases: ready.databases.clone(),
                last_change: *last_change,
                ..CheckpointRecord::default()
            };
            return Some(InstallPlan { whole: true, moved, dropped, record });
        }
        // The record no longer lists the removed databases, so it must name their files.
        let removal = |store: &Arc<Store>| StoreMove { store: store.clone(), to: None };
        let removals: Vec<StoreMove> = listing.removed.iter().map(removal).collect();
        let mut record = listing.record(self.checkpointed(), &removals);
        for received in &ready.databases {
            record.databases.iter_mut().find(|it| it.id == received.id)?.position =
                received.position;
        }
        Some(InstallPlan { whole: false, moved, dropped: Vec::new(), record })
    }

    fn open_installed(&self, plan: &InstallPlan) -> Vec<Arc<Store>> {
        let installed = plan.record.databases.iter().filter(|entry| plan.replaces(entry.id));
        let open = |description: &DatabaseDescription| {
            let store =
                Store::open(&self.node, description.clone(), plan.record.stem_of(description));
            store.continue_ids_of(self.by_id(description.id).as_deref());
            if !plan.whole {
                store.begin_catching_up("its repaired copy is catching up");
            }
            store
        };
        installed.map(open).collect()
    }

    /// Replaces the old stores in one step, under the lock of the applied state.
    fn swap_stores(&self, plan: &InstallPlan, stores: &[Arc<Store>]) {
        let mut applied = self.applied();
        let mut databases = self.databases.write();
        let mut old = Vec::new();
        if plan.whole {
            old.extend(databases.take());
            databases.last_change = plan.record.last_change;
            *applied = plan.record.applied.clone();
            *self.checkpointed.lock() = plan.record.applied.clone();
        }
        for store in stores {
            if plan.whole {
                databases.insert(store.clone());
            } else {
                old.push(databases.exchange(store.clone()));
            }
        }
        drop((databases, applied));
        for store in old {
            store.retire();
        }
    }

    /// Opens a database again on its existing base file, after its copy was damaged. The returned
    /// store is not served until [`Store::finish_catching_up`]. Blocks.
    pub fn reopen(&self, old: &Store) -> Result<Arc<Store>, PagesError> {
        let _no_checkpoint = self.checkpointing.lock();
        self.finish_moves()?;
        if old.is_retired() {
            return Err(PagesError::Refused(REMOVED));
        }
        let store = Store::open(&self.node, old.description(), old.stem());
        store.continue_ids_of(Some(old));
        store.begin_catching_up("it is catching up");
        old.release_files();
        let _applied = self.applied();
        let unused = self.databases.write().exchange(store.clone());
        unused.retire();
        Ok(store)
    }

    /// If this start finished the install of a whole snapshot, returns the last log entry that the
    /// snapshot covers. The caller must purge the log up to that entry, and then call
    /// [`Catalog::forget_install`].
    pub fn installed_at_start(&self) -> Option<LogId> {
        *self.installed_at_start.lock()
    }

    /// Removes the install record after the log is purged.
    pub fn forget_install(&self) -> io::Result<()> {
        *self.installed_at_start.lock() = None;
        remove_install_record(&**self.disk())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::pages::position::AppliedState;

    /// Compares the bytes with docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let dropped = vec![DatabaseName::new("old").unwrap()];
        let plan = InstallPlan {
            whole: true,
            moved: [8, 9].into(),
            dropped,
            record: CheckpointRecord::default(),
        };
        let record = encode_record(&plan.record);
        let mut expected = [
            &b"QUIREIN1\x01"[..],
            b"\x02\0\0\0\x08\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0",
            b"\x01\0\0\0\x03\0\0\0old",
            b"\x25\0\0\0",
            &record,
        ]
        .concat();
        expected.extend(crc32c::crc32c(&expected).to_le_bytes());
        assert_eq!((record.len(), plan.encode()), (0x25, expected.clone()));
        assert_eq!(InstallPlan::decode(&expected).unwrap(), plan);
    }

    #[test]
    fn an_install_record_comes_back() {
        let name = |name: &str| DatabaseName::new(name).unwrap();
        let applied =
            AppliedState { last: Some(LogId { term: 3, index: 99 }), membership: vec![1, 2, 3] };
        let position = crate::pages::position::DatabasePosition {
            point: Default::default(),
            log_position: Default::default(),
        };
        let entry = DatabaseDescription { id: 7, name: name("shop"), page_size: 4096, position };
        let record = CheckpointRecord { applied, databases: vec![entry], ..Default::default() };
        let plan =
            InstallPlan { whole: true, moved: [7].into(), dropped: vec![name("old")], record };
        let bytes = plan.encode();
        assert_eq!(InstallPlan::decode(&bytes).unwrap(), plan);
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 0x10;
            assert!(InstallPlan::decode(&bad).is_err());
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(mut bytes: Vec<u8>) {
            let _ = InstallPlan::decode(&bytes);
            bytes.splice(0..0, *MAGIC);
            let crc = crc32c::crc32c(&bytes);
            bytes.extend(crc.to_le_bytes());
            let _ = InstallPlan::decode(&bytes);
        }
    }
}
