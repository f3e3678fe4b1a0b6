//! Temporary files of SQLite: sorters, temp tables, statement journals, and the copy that VACUUM
//! makes. Small files stay in memory. Larger ones move to an unlinked file in the data directory.
//! The total size on a node is bounded.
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
}

impl TempSpace {
    pub fn new(disk: Arc<dyn Disk>, bytes_max: u64) -> Arc<TempSpace> {
        TempSpace::with_room(disk, bytes_max, Arc::default())
    }

    /// Creates a space that also refuses to write files while `room` reports low disk space.
    pub fn with_room(disk: Arc<dyn Disk>, bytes_max: u64, room: Arc<Room>) -> Arc<TempSpace> {
        Arc::new(TempSpace { disk, used_bytes: AtomicU64::new(0), bytes_max, room })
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

    fn file(&self) -> Result<Arc<dyn DiskFile>, c_int> {
        if self.room.is_short() {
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
        let heap_bytes_max = heap_bytes_max as u64;
        TempFile { space, content: Content::Heap(Vec::new()), size: 0, heap_bytes_max }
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
            Content::File(_) if self.space.as_ref().is_some_and(|space| space.room.is_short()) => {
                Err(ffi::SQLITE_FULL)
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
