//! The base file of a database, opened on demand. A node may have more databases than its process
//! may open files. So the node closes unused bases when too many are open.
//!
//! An open base holds SQLite's RESERVED lock, so other programs can read the file but not write it.
//! A closed base has no lock. If another program changes a page of a closed base, the page no
//! longer matches its hash in `NAME.sum`. The next read of the page finds the damage, and the
//! database is repaired from another member.
//!
//! *Invariant*: a base is not closed while a caller uses it. A replaced base is never opened again.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::RwLock;

use quire_disk::{OpenError as _, SqliteLock};

use super::base_file::BaseFile;
use super::error::PagesError;
use super::node_wide::NodeResources;

/// Pause between two checks for running reads.
const READ_PAUSE: Duration = Duration::from_millis(1);

pub(super) struct Base {
    slot: Arc<BaseSlot>,
    node: Arc<NodeResources>,
}

/// Entry of a base in the node's list of open bases.
pub(super) struct BaseSlot {
    /// Directory to sync after a file is created.
    dir: Option<&'static str>,
    page_size: usize,
    state: RwLock<BaseState>,
    /// True when the base was used since the last check by [`NodeResources::close_bases`].
    used: AtomicBool,
}

struct BaseState {
    /// Paths of the pages and of their hashes.
    paths: [String; 2],
    open: Option<Arc<BaseFile>>,
    /// True when the files were created. A missing file is then an error.
    is_created: bool,
    /// True when another copy of the database has replaced the files.
    is_replaced: bool,
}

impl Base {
    /// Creates a closed base. If `is_created` is false, the first open creates missing files, and
    /// syncs their directory `dir`. Without `dir`, that is left to the caller.
    pub(super) fn new(
        node: &Arc<NodeResources>,
        dir: Option<&'static str>,
        paths: [String; 2],
        page_size: usize,
        is_created: bool,
    ) -> Base {
        let state = RwLock::new(BaseState { paths, open: None, is_created, is_replaced: false });
        let slot = BaseSlot { dir, page_size, state, used: AtomicBool::new(false) };
        Base { slot: Arc::new(slot), node: node.clone() }
    }

    /// Returns the files, and opens them first if they are closed. They stay open while the caller
    /// holds the returned `Arc`.
    pub(super) fn open(&self) -> Result<Arc<BaseFile>, PagesError> {
        let slot = &self.slot;
        slot.used.store(true, Ordering::Relaxed);
        if let Some(file) = &slot.state.read().open {
            return Ok(file.clone());
        }
        self.node.close_bases(self.node.bases_open_max.saturating_sub(1));
        let mut state = slot.state.write();
        if let Some(file) = &state.open {
            return Ok(file.clone());
        }
        if state.is_replaced {
            return Err(PagesError::SnapshotTooOld);
        }
        let file = self.open_files(&state)?;
        state.is_created = true;
        state.open = Some(file.clone());
        drop(state);
        self.node.open_bases.lock().push_back(Arc::downgrade(slot));
        Ok(file)
    }

    fn open_files(&self, state: &BaseState) -> io::Result<Arc<BaseFile>> {
        let (BaseSlot { dir, page_size, .. }, BaseState { paths, is_created, .. }) =
            (&*self.slot, state);
        let disk = &*self.node.disk;
        let open = || BaseFile::open_at(disk, *dir, paths, *page_size, !is_created);
        let file = match open() {
            // Retries only this error. Retrying any other could hide a failed sync.
            Err(error) if error.lacks_descriptor() => {
                self.node.close_bases(0);
                open()?
            }
            opened => opened?,
        };
        file.lock(SqliteLock::Reserved)?;
        Ok(Arc::new(file))
    }

    /// Records that another copy of the database replaces the files. Open files can still be read,
    /// but closed files are never opened again.
    pub(super) fn mark_replaced(&self) {
        self.slot.state.write().is_replaced = true;
    }

    pub(super) fn is_replaced(&self) -> bool {
        self.slot.state.read().is_replaced
    }

    /// Gives the files new paths by calling `rename` for each. Open files stay usable.
    pub(super) fn rename(
        &self,
        paths: [String; 2],
        rename: impl Fn(&str, &str) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut state = self.slot.state.write();
        for (from, to) in state.paths.iter_mut().zip(paths) {
            rename(from, &to)?;
            *from = to;
        }
        Ok(())
    }

    /// Closes the files as soon as the running reads have ended. Does not wait.
    pub(super) fn close(&self) {
        let open = self.slot.state.write().open.take();
        drop(open);
    }

    /// Closes the files permanently after the running reads have ended. Blocks.
    pub(super) fn close_permanently(&self) {
        self.mark_replaced();
        let open = self.slot.state.write().open.take();
        while open.as_ref().is_some_and(|file| Arc::strong_count(file) > 1) {
            std::thread::sleep(READ_PAUSE);
        }
    }
}

impl BaseSlot {
    /// Closes the files unless a caller uses them. Returns true if they are closed.
    fn close(&self) -> bool {
        let Some(mut state) = self.state.try_write() else { return false };
        let is_free = state.open.as_ref().is_none_or(|file| Arc::strong_count(file) == 1);
        if is_free {
            state.open = None;
        }
        is_free
    }
}

impl NodeResources {
    /// Closes bases that no caller uses, until at most `max` are open. Prefers bases that were not
    /// used recently.
    pub(super) fn close_bases(&self, max: usize) {
        let mut open = self.open_bases.lock();
        // Two rounds over the list: the first only clears the `used` flag of a recently used base,
        // so only the second can close that base.
        for _ in 0..2 * open.len() {
            if open.len() <= max {
                return;
            }
            let Some(slot) = open.pop_front() else { return };
            let is_closed =
                |slot: &BaseSlot| !slot.used.swap(false, Ordering::Relaxed) && slot.close();
            if slot.upgrade().is_some_and(|slot| !is_closed(&slot)) {
                open.push_back(slot);
            }
        }
    }
}
