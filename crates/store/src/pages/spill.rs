//! Temporary files for page images and encoded deltas that do not fit into memory. To *spill* data
//! is to write it to such a file. The files have no name on the disk, so each is freed when its
//! last `Arc` is dropped.
//!
//! These files need not survive a crash: their data is in the log, or can be computed again.
//!
//! Each file takes a file descriptor until a checkpoint has written its last page back. So all
//! databases share the files ([`SharedSpill`]), and only a large transaction or delta gets one of
//! its own.
//!
//! *Invariant*: the node's [`SpillSpace`] counts all bytes before they are appended to a file. When
//! a file is dropped, its bytes are subtracted from that count.

use std::io;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use quire_base::{NodeEnd, limits};
use quire_disk::{Disk, DiskFile, DiskRoom, read_exact_at};

use super::page::PageBody;

/// File size at which a [`SharedSpill`] begins another file. A file is freed only as a whole, so
/// without this limit one old page could keep an ever larger file on the disk.
const SHARED_BYTES_MAX: u64 = 64 << 20;

/// A shared file may also grow to this part (1/8) of all spilled bytes. So the number of files
/// grows only with the logarithm of those bytes.
const SHARED_PART_MAX: u64 = 8;

/// Space for spilled images and deltas. All databases of a node share it.
pub struct SpillSpace {
    end: NodeEnd,
    disk: Arc<dyn Disk>,
    room: Arc<DiskRoom>,
    used_bytes: AtomicU64,
    bytes_max: AtomicU64,
    /// Size above which a new delta moves from memory to a file.
    delta_bytes_max: AtomicUsize,
    /// Bytes of pages in memory, over all databases.
    heap_bytes: AtomicUsize,
    heap_bytes_max: AtomicUsize,
    /// Bytes of pending deltas, over all databases.
    pending_bytes: AtomicUsize,
    /// Files for overlay images that no checkpoint has written to the base yet.
    waiting: SharedSpill,
    /// Files for pages that a checkpoint has overwritten and that older snapshots still read. They
    /// are separate from `waiting`, so that a long reader does not pin files of checkpointed
    /// images.
    preserved: SharedSpill,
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

/// Reserves `heap_bytes` for pages outside of the store, such as a journal's, until it is dropped.
pub struct HeapLoan {
    bytes: usize,
    space: Arc<SpillSpace>,
}

impl HeapLoan {
    pub fn new(space: &Arc<SpillSpace>) -> HeapLoan {
        HeapLoan { bytes: 0, space: space.clone() }
    }

    /// Raises the loan to at least `bytes`. Returns false if the node's memory for pages is full.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        if more > 0 {
            if !self.space.fits_in_memory(more) {
                return false;
            }
            self.space.heap_bytes.fetch_add(more, Ordering::Relaxed);
            self.bytes = bytes;
        }
        true
    }
}

impl Drop for HeapLoan {
    fn drop(&mut self) {
        self.space.heap_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Counts the size of a pending delta in `pending_bytes`, until the delta is applied or dropped.
pub(crate) struct PendingBytes {
    bytes: usize,
    space: Arc<SpillSpace>,
}

impl PendingBytes {
    pub(crate) fn new(space: &Arc<SpillSpace>, bytes: usize) -> PendingBytes {
        space.pending_bytes.fetch_add(bytes, Ordering::Relaxed);
        PendingBytes { bytes, space: space.clone() }
    }
}

impl Drop for PendingBytes {
    fn drop(&mut self) {
        self.space.pending_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl SpillSpace {
    /// Creates space for `bytes_max` bytes on `disk`. `room` knows the free space of the disk.
    pub fn new(disk: Arc<dyn Disk>, room: Arc<DiskRoom>, bytes_max: u64) -> Arc<SpillSpace> {
        Arc::new(SpillSpace {
            end: NodeEnd::default(),
            disk,
            room,
            used_bytes: AtomicU64::new(0),
            bytes_max: AtomicU64::new(bytes_max),
            delta_bytes_max: AtomicUsize::new(limits::ENTRY_BYTES_MAX),
            heap_bytes: AtomicUsize::new(0),
            heap_bytes_max: AtomicUsize::new(limits::PAGES_HEAP_BYTES_MAX),
            pending_bytes: AtomicUsize::new(0),
            waiting: SharedSpill::default(),
            preserved: SharedSpill::default(),
        })
    }

    pub fn node_end(&self) -> &NodeEnd {
        &self.end
    }

    pub fn room(&self) -> &Arc<DiskRoom> {
        &self.room
    }

    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Returns the size of all files beyond which uncommitted transactions get no more space.
    pub fn bytes_max(&self) -> u64 {
        self.bytes_max.load(Ordering::Relaxed)
    }

    pub fn set_bytes_max(&self, bytes: u64) {
        self.bytes_max.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn delta_bytes_max(&self) -> usize {
        self.delta_bytes_max.load(Ordering::Relaxed)
    }

    pub(crate) fn set_delta_bytes_max(&self, bytes: usize) {
        self.delta_bytes_max.store(bytes.max(limits::PART_BYTES_MAX), Ordering::Relaxed);
    }

    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes.load(Ordering::Relaxed)
    }

    /// Sets the memory limit for pages. The default is [`limits::PAGES_HEAP_BYTES_MAX`].
    pub fn set_heap_bytes_max(&self, bytes: usize) {
        self.heap_bytes_max.store(bytes, Ordering::Relaxed);
    }

    fn fits_in_memory(&self, bytes: usize) -> bool {
        self.heap_bytes().saturating_add(bytes) <= self.heap_bytes_max.load(Ordering::Relaxed)
    }

    pub(crate) fn pending_bytes(&self) -> usize {
        self.pending_bytes.load(Ordering::Relaxed)
    }

    /// Spills an image until its checkpoint. Ignores the space limit, and cannot fail.
    pub(crate) fn spill_until_checkpoint(self: &Arc<Self>, content: &[u8]) -> PageBody {
        self.waiting.keep(self, content)
    }

    /// Stores the former content of a page for older snapshots.
    pub(crate) fn spill_preserved(self: &Arc<Self>, content: &[u8]) -> PageBody {
        self.preserved.keep(self, content)
    }

    /// Fails if `bytes` more would exceed the limit, or if the disk has little free space.
    fn check_room(&self, bytes: u64) -> io::Result<()> {
        if self.used_bytes() + bytes > self.bytes_max() || self.room.is_short() {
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
}

impl SpillFile {
    pub fn new(space: &Arc<SpillSpace>) -> io::Result<Arc<SpillFile>> {
        let file = space.disk.temp()?;
        Ok(Arc::new(SpillFile { file, space: space.clone(), bytes: AtomicU64::new(0) }))
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Appends bytes of an uncommitted transaction, and returns their offset. Fails if the
    /// [`SpillSpace`] is full, or if the disk has little free space.
    pub fn append(&self, data: &[u8]) -> io::Result<u64> {
        self.space.check_room(data.len() as u64)?;
        self.append_beyond_limit(data)
    }

    /// Several threads may append at a time: each gets its own range of the file.
    fn append_beyond_limit(&self, data: &[u8]) -> io::Result<u64> {
        self.space.used_bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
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

/// A series of files to which all databases append pages. Only the pages keep a file open.
#[derive(Default)]
struct SharedSpill {
    current: Mutex<Weak<SpillFile>>,
}

impl SharedSpill {
    fn file(&self, space: &Arc<SpillSpace>) -> io::Result<Arc<SpillFile>> {
        let bytes_max = SHARED_BYTES_MAX.max(space.used_bytes() / SHARED_PART_MAX);
        let mut current = self.current.lock();
        if let Some(file) = current.upgrade().filter(|file| file.bytes() < bytes_max) {
            return Ok(file);
        }
        let file = SpillFile::new(space)?;
        *current = Arc::downgrade(&file);
        Ok(file)
    }

    /// Stores a page regardless of the space limit. Falls back to memory if no file can be written.
    fn keep(&self, space: &Arc<SpillSpace>, content: &[u8]) -> PageBody {
        let in_file = self.file(space).and_then(|file| {
            let offset = file.append_beyond_limit(content)?;
            Ok(PageBody::File { file, offset })
        });
        in_file.unwrap_or_else(|_| PageBody::Heap(HeapPage::new(space, content)))
    }
}

/// Storage for the pages of one transaction. The *first pages* stay in memory, or go to the shared
/// files while the node's memory for pages is full. Further pages go to a file.
pub(crate) struct Spill {
    space: Arc<SpillSpace>,
    /// The file of a large transaction. A rollback frees it at once.
    own_file: Option<Arc<SpillFile>>,
    first_bytes_left: usize,
}

impl Spill {
    /// Creates storage with up to `first_bytes` in memory.
    pub(crate) fn new(space: &Arc<SpillSpace>, first_bytes: usize) -> Spill {
        Spill { space: space.clone(), own_file: None, first_bytes_left: first_bytes }
    }

    /// Stores a page of an uncommitted transaction.
    pub(crate) fn store_uncommitted(&mut self, content: &[u8]) -> io::Result<PageBody> {
        let is_first = self.count_as_first(content);
        if is_first && let Some(body) = self.keep_in_memory(content) {
            return Ok(body);
        }
        let file = match &self.own_file {
            _ if is_first => self.space.waiting.file(&self.space)?,
            Some(file) => file.clone(),
            None => self.own_file.insert(SpillFile::new(&self.space)?).clone(),
        };
        let offset = file.append(content)?;
        Ok(PageBody::File { file, offset })
    }

    /// Stores a page of a committed delta. That must not fail, so no limit applies.
    pub(crate) fn store_committed(&mut self, content: &[u8]) -> PageBody {
        if self.count_as_first(content)
            && let Some(body) = self.keep_in_memory(content)
        {
            return body;
        }
        self.space.spill_until_checkpoint(content)
    }

    /// Returns true if `content` still fits into the first pages, and counts it.
    fn count_as_first(&mut self, content: &[u8]) -> bool {
        let Some(left) = self.first_bytes_left.checked_sub(content.len()) else { return false };
        self.first_bytes_left = left;
        true
    }

    /// Returns `None` if the node's memory for pages is full.
    fn keep_in_memory(&self, content: &[u8]) -> Option<PageBody> {
        let fits = self.space.fits_in_memory(content.len());
        fits.then(|| PageBody::Heap(HeapPage::new(&self.space, content)))
    }
}
