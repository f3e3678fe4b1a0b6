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

use std::cell::RefCell;
use std::ffi::c_int;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rusqlite::ffi;

use quire_disk::{Disk, DiskFile, Room};

thread_local! {
    static CURRENT: RefCell<Weak<TempSpace>> = const { RefCell::new(Weak::new()) };
}

/// Space for the temporary files of one node.
pub struct TempSpace {
    disk: Arc<dyn Disk>,
    used_bytes: AtomicU64,
    bytes_max: u64,
    room: Arc<Room>,
    measured: Mutex<Measured>,
}

/// Last seen measurement of the free space, and the size of all temporary files at that time.
#[derive(Default)]
struct Measured {
    free_bytes: u64,
    used_bytes: u64,
}

impl TempSpace {
    pub fn new(disk: Arc<dyn Disk>, bytes_max: u64) -> Arc<TempSpace> {
        TempSpace::with_room(disk, bytes_max, Arc::default())
    }

    /// Creates a space that also refuses to write files while `room` reports low disk space.
    pub fn with_room(disk: Arc<dyn Disk>, bytes_max: u64, room: Arc<Room>) -> Arc<TempSpace> {
        let (used_bytes, measured) = (AtomicU64::new(0), Mutex::default());
        Arc::new(TempSpace { disk, used_bytes, bytes_max, room, measured })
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
            (self.room.beyond_bytes(), self.used_bytes.load(Ordering::Relaxed));
        if measured.free_bytes != free_bytes {
            *measured = Measured { free_bytes, used_bytes };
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
}

enum Content {
    Heap(Vec<u8>),
    File(Arc<dyn DiskFile>),
}

impl TempFile {
    /// Creates an empty file for the node that last called [`TempSpace::enter`] on this thread.
    pub(crate) fn new(heap_bytes_max: usize) -> TempFile {
        let space = CURRENT.with_borrow(Weak::upgrade);
        // The journal of a small transaction fits, so it is never copied to grow.
        let content = Content::Heap(Vec::with_capacity(heap_bytes_max.min(28 << 10)));
        TempFile { space, content, size: 0, heap_bytes_max: heap_bytes_max as u64 }
    }

    pub(crate) fn size(&self) -> i64 {
        i64::try_from(self.size).unwrap_or(i64::MAX)
    }

    /// Reads into `out`. If the file is too short, fills the rest with zeros and returns false.
    pub(crate) fn read(&self, offset: i64, out: &mut [u8]) -> Result<bool, c_int> {
        let offset = u64::try_from(offset).map_err(|_| ffi::SQLITE_IOERR_READ)?;
        let got = match &self.content {
            Content::Heap(bytes) => {
                let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
                let got = out.len().min(bytes.len() - start);
                out[..got].copy_from_slice(&bytes[start..start + got]);
                got
            }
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
            Content::Heap(bytes) if offset == bytes.len() as u64 => {
                bytes.extend_from_slice(data);
                Ok(())
            }
            Content::Heap(bytes) => {
                // The casts cannot truncate: a file in memory has at most `heap_bytes_max` bytes.
                let (start, end) = (offset as usize, end as usize);
                if bytes.len() < end {
                    bytes.resize(end, 0);
                }
                bytes[start..end].copy_from_slice(data);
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
        let file = space.file()?;
        file.write_at(bytes, 0).map_err(|error| code_of(&error))?;
        self.content = Content::File(file);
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
    fn a_file_leaves_the_reserve_free_between_two_measurements() {
        let (dir, room) = (tempfile::tempdir().unwrap(), Arc::new(Room::default()));
        let disk = quire_disk::RealDisk::open(dir.path()).unwrap();
        let space = TempSpace::with_room(disk, u64::MAX, room.clone());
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
