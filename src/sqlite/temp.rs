//! Temporary files of SQLite: sorters, temp tables, statement journals, and the copy that VACUUM
//! makes. Small files stay in memory. Larger ones move to an unlinked file in the data directory.
//! The total size on a node is bounded, and the files leave the disk's reserve free.
//!
//! One process can run several nodes, and SQLite opens these files without a name that could
//! identify the node. So a thread-local variable says which node owns a new file. A connection sets
//! the variable with [`TempSpace::enter`] before each statement. The variable is never cleared,
//! because the next statement sets it again.
//!
//! *Invariant*: a temporary file has no name. Once the file is closed, its size no longer counts
//! against the node's limit.

mod chunks;

use std::cell::RefCell;
use std::ffi::c_int;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rusqlite::ffi;

use quire_base::limits;
use quire_disk::{Disk, DiskFile, DiskRoom};
use quire_store::pages::{HeapLoan, SpillSpace};

use chunks::Chunks;

thread_local! {
    static CURRENT: RefCell<Weak<TempSpace>> = const { RefCell::new(Weak::new()) };
}

/// Space for the temporary files of one node.
pub struct TempSpace {
    disk: Arc<dyn Disk>,
    used_bytes: AtomicU64,
    bytes_max: u64,
    room: Arc<DiskRoom>,
    measured: Mutex<SpaceMeasurement>,
    /// The memory budget for page images, from which large journals may borrow.
    pages: Option<Arc<SpillSpace>>,
}

/// Last seen measurement of the free space, and the size of all temporary files at that time.
#[derive(Default)]
struct SpaceMeasurement {
    free_bytes: u64,
    used_bytes: u64,
}

impl TempSpace {
    pub fn new(disk: Arc<dyn Disk>, bytes_max: u64) -> Arc<TempSpace> {
        let (used_bytes, measured) = (AtomicU64::new(0), Mutex::default());
        let room = Arc::default();
        Arc::new(TempSpace { disk, used_bytes, bytes_max, room, measured, pages: None })
    }

    /// Creates the space of a node that holds its page images in `pages`. It writes no files while
    /// `pages` reports low disk space.
    pub(crate) fn with_spill_space(
        pages: &Arc<SpillSpace>,
        disk: Arc<dyn Disk>,
        bytes_max: u64,
    ) -> Arc<TempSpace> {
        let (used_bytes, measured) = (AtomicU64::new(0), Mutex::default());
        let (room, pages) = (pages.room().clone(), Some(pages.clone()));
        Arc::new(TempSpace { disk, used_bytes, bytes_max, room, measured, pages })
    }

    /// Assigns the temporary files that SQLite opens on this thread to this node, from now on.
    #[inline]
    pub fn enter(self: &Arc<TempSpace>) {
        CURRENT.with_borrow_mut(|current| {
            // A thread usually keeps working for the same node, so most calls need no update.
            if current.as_ptr() != Arc::as_ptr(self) {
                *current = Arc::downgrade(self);
            }
        });
    }

    fn take(&self, bytes: u64) -> Result<(), c_int> {
        let used = self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        if used + bytes > self.bytes_max {
            self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
            return Err(ffi::SQLITE_FULL);
        }
        Ok(())
    }

    /// True when only the disk's reserve is free. Counts the growth since the last measurement:
    /// until the next one, a fast statement could use up the space that the log needs.
    fn is_disk_full(&self) -> bool {
        let mut measured = self.measured.lock();
        let (free_bytes, used_bytes) =
            (self.room.bytes_above_reserve(), self.used_bytes.load(Ordering::Relaxed));
        if measured.free_bytes != free_bytes {
            *measured = SpaceMeasurement { free_bytes, used_bytes };
        }
        used_bytes.saturating_sub(measured.used_bytes) >= free_bytes
    }

    fn file(&self) -> Result<Arc<dyn DiskFile>, c_int> {
        if self.is_disk_full() {
            return Err(ffi::SQLITE_FULL);
        }
        self.disk.temp().map_err(|error| code_of(&error))
    }
}

pub(crate) struct TempFile {
    space: Option<Arc<TempSpace>>,
    content: Content,
    size: u64,
    /// Size up to which the file stays in memory.
    heap_bytes_max: u64,
    /// Lets a journal stay in memory beyond that size.
    loan: Option<HeapLoan>,
}

enum Content {
    Heap(Chunks),
    File(Arc<dyn DiskFile>),
}

impl TempFile {
    /// Creates an empty file for the node that last called [`TempSpace::enter`] on this thread.
    pub(crate) fn new(heap_bytes_max: usize) -> TempFile {
        let space = CURRENT.with_borrow(Weak::upgrade);
        let content = Content::Heap(Chunks::default());
        TempFile { space, content, size: 0, heap_bytes_max: heap_bytes_max as u64, loan: None }
    }

    /// Creates a rollback journal. It may borrow from the memory budget for page images, because on
    /// disk each page would cost three system calls.
    pub(crate) fn journal() -> TempFile {
        let mut file = TempFile::new(limits::JOURNAL_HEAP_BYTES_MAX);
        file.loan = file.space.as_ref().and_then(|space| space.pages.as_ref()).map(HeapLoan::new);
        file
    }

    pub(crate) fn size(&self) -> i64 {
        i64::try_from(self.size).unwrap_or(i64::MAX)
    }

    /// Reads into `out`. If the file is too short, fills the rest with zeros and returns false.
    pub(crate) fn read(&self, offset: i64, out: &mut [u8]) -> Result<bool, c_int> {
        let offset = u64::try_from(offset).map_err(|_| ffi::SQLITE_IOERR_READ)?;
        let got = match &self.content {
            Content::Heap(bytes) => bytes.read(usize::try_from(offset).unwrap_or(usize::MAX), out),
            Content::File(file) => file.read_at(out, offset).map_err(|_| ffi::SQLITE_IOERR_READ)?,
        };
        out[got..].fill(0);
        Ok(got == out.len())
    }

    /// Writes `data`, and grows the file if needed.
    pub(crate) fn write(&mut self, offset: i64, data: &[u8]) -> Result<(), c_int> {
        let offset = u64::try_from(offset).map_err(|_| ffi::SQLITE_IOERR_WRITE)?;
        let end = offset + data.len() as u64;
        if end > self.size {
            match &self.space {
                // Only growth is refused. A rollback must be able to write, because it frees space.
                Some(space) if matches!(self.content, Content::File(_)) && space.is_disk_full() => {
                    return Err(ffi::SQLITE_FULL);
                }
                Some(space) => space.take(end - self.size)?,
                None if end > self.heap_bytes_max => return Err(ffi::SQLITE_FULL),
                None => {}
            }
            self.size = end;
        }
        self.move_to_disk_if_large()?;
        match &mut self.content {
            Content::Heap(bytes) => {
                // The cast cannot truncate: a file in memory is small.
                bytes.write(offset as usize, data);
                Ok(())
            }
            Content::File(file) => file.write_at(data, offset).map_err(|error| code_of(&error)),
        }
    }

    fn move_to_disk_if_large(&mut self) -> Result<(), c_int> {
        let (Content::Heap(bytes), Some(space)) = (&self.content, &self.space) else {
            return Ok(());
        };
        if self.size <= self.heap_bytes_max {
            return Ok(());
        }
        let size = usize::try_from(self.size).unwrap_or(usize::MAX);
        let may_borrow = size <= limits::TRANSACTION_HEAP_BYTES_MAX;
        if may_borrow && self.loan.as_mut().is_some_and(|loan| loan.grow_to(size)) {
            return Ok(());
        }
        let file = space.file()?;
        let mut offset = 0;
        for chunk in bytes.iter() {
            file.write_at(chunk, offset).map_err(|error| code_of(&error))?;
            offset += chunk.len() as u64;
        }
        (self.content, self.loan) = (Content::File(file), None);
        Ok(())
    }

    pub(crate) fn truncate(&mut self, size: i64) -> Result<(), c_int> {
        let size = u64::try_from(size).map_err(|_| ffi::SQLITE_IOERR_TRUNCATE)?;
        if size >= self.size {
            return Ok(());
        }
        match &mut self.content {
            Content::Heap(bytes) => bytes.truncate(usize::try_from(size).unwrap_or(usize::MAX)),
            Content::File(file) => {
                file.set_len(size).map_err(|_| ffi::SQLITE_IOERR_TRUNCATE)?;
            }
        }
        self.give_back(self.size - size);
        self.size = size;
        Ok(())
    }

    fn give_back(&self, bytes: u64) {
        if let Some(space) = &self.space {
            space.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

fn code_of(error: &std::io::Error) -> c_int {
    match error.kind() {
        std::io::ErrorKind::StorageFull => ffi::SQLITE_FULL,
        _ => ffi::SQLITE_IOERR_WRITE,
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        self.give_back(self.size);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_journal_stays_in_memory_while_that_of_pages_has_room() {
        const MIB: usize = 1 << 20;
        let dir = tempfile::tempdir().unwrap();
        let disk = quire_disk::RealDisk::open(dir.path()).unwrap();
        let pages = SpillSpace::new(disk.clone(), Arc::default(), 0);
        pages.set_heap_bytes_max(5 * MIB);
        let space = TempSpace::with_spill_space(&pages, disk, u64::MAX);
        space.enter();

        let mut journal = TempFile::journal();
        for (at, borrowed) in [0, 0, 3, 4, 5, 0].into_iter().enumerate() {
            journal.write((at * MIB) as i64, &vec![at as u8; MIB]).unwrap();
            assert_eq!(pages.heap_bytes(), borrowed * MIB, "at {at} MiB");
        }
        let mut read = [0; 2];
        assert_eq!(journal.read(4 * MIB as i64 - 1, &mut read), Ok(true));
        assert_eq!(read, [3, 4]);
    }

    #[test]
    fn a_file_leaves_the_reserve_free_between_two_measurements() {
        let (dir, room) = (tempfile::tempdir().unwrap(), Arc::new(DiskRoom::default()));
        let disk = quire_disk::RealDisk::open(dir.path()).unwrap();
        let space = TempSpace::with_spill_space(
            &SpillSpace::new(disk.clone(), room.clone(), 0),
            disk,
            u64::MAX,
        );
        space.enter();
        room.set(110_000, 100_000, 0);
        let mut file = TempFile::new(0);
        let refused = (0..100).find(|page| file.write(page * 1000, &[1; 1000]).is_err());
        assert_eq!(refused, Some(11));
        assert_eq!(file.write(0, &[2; 1000]), Ok(()));
        drop(file);
        assert_eq!(TempFile::new(0).write(0, &[1; 1000]), Ok(()));
    }
}
