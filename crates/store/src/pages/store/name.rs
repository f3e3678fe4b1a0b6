//! Name of a database, and the cleanup after a database was dropped or replaced.
//!
//! *Invariant*: a removed database takes no transaction and no new reader. Its memory and its disk
//! space are freed when its files are removed and its last reader has ended.

use std::sync::atomic::Ordering;

use quire_base::DatabaseName;

use super::Store;
use crate::pages::error::Removal;
use crate::pages::overlay::Overlay;

impl Store {
    pub fn name(&self) -> DatabaseName {
        self.name.read().clone()
    }

    /// Returns the name of the database's files without their extension: see `moves.rs`.
    pub(in crate::pages) fn stem(&self) -> DatabaseName {
        self.stem.lock().clone()
    }

    /// Returns a counter that grows when the database is renamed or dropped. Running statements
    /// must then stop. After a replacement they may finish their reads, so the counter stays.
    #[inline]
    pub fn name_changes(&self) -> u64 {
        self.name_changes.load(Ordering::Acquire)
    }

    pub fn removal(&self) -> Option<Removal> {
        self.removal.get().copied()
    }

    pub(in crate::pages) fn set_name(&self, name: DatabaseName) {
        *self.name.write() = name;
        self.name_changes.fetch_add(1, Ordering::AcqRel);
    }

    /// Retires the store after a log entry has removed it from the catalog.
    pub(in crate::pages) fn mark_removed(&self, removal: Removal) {
        self.removal.set(removal).expect("a store leaves the catalog only once");
        if removal == Removal::Dropped {
            self.name_changes.fetch_add(1, Ordering::AcqRel);
        }
        *self.stage.lock() = None;
        self.retired.store(true, Ordering::Release);
        let _permit = self.take_permit();
        // Pending deltas come after that log entry, so no member will apply them.
        self.state.lock().mark_unappliable_from(|_| true);
        self.rewind_locked(None);
    }

    /// Prepares for the removal of the files. Running readers of a replaced database keep the files
    /// open. Readers of a dropped database fail.
    pub(in crate::pages) fn prepare_file_removal(&self) {
        if self.removal() == Some(Removal::Dropped) {
            self.base.mark_replaced();
            return self.free();
        }
        if !self.state.lock().readers.is_empty() {
            // After an error the readers fail at their next read of the base.
            let _ = self.base.open();
        }
        self.base.mark_replaced();
        self.free_if_no_readers();
    }

    /// Frees the page images and closes the files, if this store is no longer needed. Idle sessions
    /// can hold a retired store for a long time, so dropping the store would be too late.
    pub(in crate::pages) fn free_if_no_readers(&self) {
        if self.is_retired() && self.base.is_replaced() && self.state.lock().readers.is_empty() {
            self.free();
        }
    }

    fn free(&self) {
        // Makes all snapshots invalid first, also one that is just being taken.
        self.invalidate_below(u64::MAX);
        let empty = Overlay::new(self.applied().version);
        let images = std::mem::replace(&mut *self.overlay.write(), empty);
        drop(images);
        self.base.close();
    }
}
