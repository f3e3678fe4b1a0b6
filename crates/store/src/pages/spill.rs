//! Temporary files for page images and encoded deltas that do not fit into memory. To *spill* data
//! is to write it to such a file. The files have no name on the disk, so each is freed when its
//! last `Arc` is dropped.
//!
//! These files need not survive a crash: their data is in the log, or can be computed again.
//!
//! *Invariant*: the node's [`SpillSpace`] counts all bytes before they are appended to a file. When
//! a file is dropped, its bytes are subtracted from that count.

use std::io;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use quire_base::{NodeEnd, limits};
use quire_disk::{Disk, DiskFile, Room, read_exact_at};

use super::page::Body;

/// File size at which a [`SharedSpill`] begins another file. A file is freed only as a whole, so
/// without this limit one old page could keep an ever larger file on the disk.
const SHARED_BYTES_MAX: u64 = 64 << 20;

/// Space for spilled images and deltas. All databases of a node share it.
pub struct SpillSpace {
    end: NodeEnd,
    disk: Arc<dyn Disk>,
    room: Arc<Room>,
    used_bytes: AtomicU64,
    bytes_max: u64,
    /// Bytes of pages in memory, over all databases.
    heap_bytes: AtomicUsize,
    /// Bytes of pending deltas, over all databases.
    ahead_bytes: AtomicUsize,
}

/// A page in memory. Its bytes count in `heap_bytes` until it is dropped.
pub struct HeapPage {
    content: Box<[u8]>,
    space: Arc<SpillSpace>,
}

impl HeapPage {
    pub fn new(space: &Arc<SpillSpace>, content: &[u8]) -> Arc<HeapPage> {
        space.heap_bytes.fetch_add(content.len(), Ordering::Relaxed);
        Arc::new(HeapPage { content: content.into(), space: space.clone() })
    }
}

impl Deref for HeapPage {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.content
    }
}

impl Drop for HeapPage {
    fn drop(&mut self) {
        self.space.heap_bytes.fetch_sub(self.content.len(), Ordering::Relaxed);
    }
}

/// Counts the size of a pending delta in `ahead_bytes`, until the delta is applied or dropped.
pub(crate) struct PendingBytes {
    bytes: usize,
    space: Arc<SpillSpace>,
}

impl PendingBytes {
    pub(crate) fn new(space: &Arc<SpillSpace>, bytes: usize) -> PendingBytes {
        space.ahead_bytes.fetch_add(bytes, Ordering::Relaxed);
        PendingBytes { bytes, space: space.clone() }
    }
}

impl Drop for PendingBytes {
    fn drop(&mut self) {
        self.space.ahead_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl SpillSpace {
    /// Creates space for `bytes_max` bytes on `disk`. `room` knows the free space of the disk.
    pub fn new(disk: Arc<dyn Disk>, room: Arc<Room>, bytes_max: u64) -> Arc<SpillSpace> {
        Arc::new(SpillSpace {
            end: NodeEnd::default(),
            disk,
            room,
            used_bytes: AtomicU64::new(0),
            bytes_max,
            heap_bytes: AtomicUsize::new(0),
            ahead_bytes: AtomicUsize::new(0),
        })
    }

    pub fn node_end(&self) -> &NodeEnd {
        &self.end
    }

    /// Returns the [`Room`] that knows the free space of the disk.
    pub fn room(&self) -> &Arc<Room> {
        &self.room
    }

    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes.load(Ordering::Relaxed)
    }

    pub fn ahead_bytes(&self) -> usize {
        self.ahead_bytes.load(Ordering::Relaxed)
    }

    /// Counts `bytes` as used. If `bounded`, fails above the limit or when free space is short.
    fn take(&self, bytes: u64, bounded: bool) -> io::Result<()> {
        let used = self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        if bounded && (used + bytes > self.bytes_max || self.room.is_short()) {
            self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
            let what = "no temporary space is left for large transactions: try again later, or use \
                        smaller ones";
            return Err(io::Error::new(io::ErrorKind::StorageFull, what));
        }
        Ok(())
    }
}

/// An unlinked file that only grows.
pub struct SpillFile {
    file: Arc<dyn DiskFile>,
    space: Arc<SpillSpace>,
    bytes: AtomicU64,
    bounded: bool,
}

impl SpillFile {
    /// Creates an empty file for an uncommitted transaction. An append fails if the [`SpillSpace`]
    /// is full, or if the disk has little free space.
    pub fn new(space: &Arc<SpillSpace>) -> io::Result<Arc<SpillFile>> {
        SpillFile::with(space, true)
    }

    fn with(space: &Arc<SpillSpace>, bounded: bool) -> io::Result<Arc<SpillFile>> {
        let (file, bytes) = (space.disk.temp()?, AtomicU64::new(0));
        Ok(Arc::new(SpillFile { file, space: space.clone(), bytes, bounded }))
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Appends bytes and returns their offset. Only one thread may append at a time.
    pub fn append(&self, data: &[u8]) -> io::Result<u64> {
        self.space.take(data.len() as u64, self.bounded)?;
        let offset = self.bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
        self.file.write_at(data, offset)?;
        Ok(offset)
    }

    /// Overwrites the bytes at `offset`. The caller must be the only reader of these bytes.
    pub fn overwrite(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(data, offset)
    }

    pub fn read(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        read_exact_at(&*self.file, out, offset)
    }
}

impl Drop for SpillFile {
    fn drop(&mut self) {
        self.space.used_bytes.fetch_sub(self.bytes.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

/// The current file that many transactions or checkpoints append pages to. Sharing one file saves
/// file descriptors.
#[derive(Default)]
pub(crate) struct SharedSpill(Weak<SpillFile>);

impl SharedSpill {
    /// Stores a page in the shared file. If the file cannot be written, stores the page in memory.
    pub(crate) fn keep(&mut self, space: &Arc<SpillSpace>, content: &[u8]) -> Body {
        let file = self.0.upgrade().filter(|file| file.bytes() < SHARED_BYTES_MAX);
        let body = Spill { file, ..Spill::unbounded(space, 0) }.keep_or_use_memory(content);
        if let Body::File { file, .. } = &body {
            self.0 = Arc::downgrade(file);
        }
        body
    }
}

/// Storage for the pages of one transaction: the first ones in memory, the others in a file.
pub(crate) struct Spill {
    space: Arc<SpillSpace>,
    file: Option<Arc<SpillFile>>,
    heap_left: usize,
    bounded: bool,
}

impl Spill {
    /// Creates storage for an uncommitted transaction, with up to `heap_bytes` in memory.
    pub(crate) fn new(space: &Arc<SpillSpace>, heap_bytes: usize) -> Spill {
        let heap_left = heap_bytes.min(limits::TRANSACTION_HEAP_BYTES_MAX);
        Spill { space: space.clone(), file: None, heap_left, bounded: true }
    }

    /// Creates storage that ignores the limit of the [`SpillSpace`]. It is for data that must not
    /// be refused, such as committed pages.
    pub(crate) fn unbounded(space: &Arc<SpillSpace>, heap_bytes: usize) -> Spill {
        Spill { bounded: false, ..Spill::new(space, heap_bytes) }
    }

    /// Stores a page in memory. Returns `None` if the page would exceed the memory limit of the
    /// transaction or of the node.
    pub(crate) fn keep_in_memory(&mut self, content: &[u8]) -> Option<Body> {
        let heap_bytes = self.space.heap_bytes().saturating_add(content.len());
        if self.heap_left < content.len() || heap_bytes > limits::PAGES_HEAP_BYTES_MAX {
            return None;
        }
        self.heap_left -= content.len();
        Some(Body::Heap(HeapPage::new(&self.space, content)))
    }

    pub(crate) fn keep(&mut self, content: &[u8]) -> io::Result<Body> {
        if let Some(body) = self.keep_in_memory(content) {
            return Ok(body);
        }
        let file = match &self.file {
            Some(file) => file.clone(),
            None => {
                let file = SpillFile::with(&self.space, self.bounded)?;
                self.file = Some(file.clone());
                file
            }
        };
        let offset = file.append(content)?;
        Ok(Body::File { file, offset })
    }

    /// Stores a page like `keep`, but uses memory if the file cannot be written. Applying a
    /// committed page must not fail.
    fn keep_or_use_memory(&mut self, content: &[u8]) -> Body {
        let kept = self.keep(content);
        kept.unwrap_or_else(|_| Body::Heap(HeapPage::new(&self.space, content)))
    }
}
