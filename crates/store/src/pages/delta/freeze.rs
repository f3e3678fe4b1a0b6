//! Freezing: turns the pages that a transaction wrote into a delta that is ready to be published.
//!
//! The *publish permit* is a lock that keeps rewinds out between freezing and publishing.
//!
//! *Invariant*: the holder of the publish permit never waits and uses no file. At most
//! [`limits::TRANSACTION_HEAP_BYTES_MAX`] of a transaction's pages are in memory. At most
//! [`limits::ENTRY_BYTES_MAX`] of its delta are in memory, plus one *part*. A delta that is too
//! large for one log entry is split into parts (see `encoded.rs`).

use std::io;
use std::sync::Arc;

use quire_base::limits;

use super::encoded::{EncodedDelta, PagesWriter};
use crate::pages::delta::{self, DeltaHeader};
use crate::pages::overlay::PageMap;
use crate::pages::page::{Image, PageBody, PageNo, page_hash};
use crate::pages::spill::{HeapPage, Spill};
use crate::pages::store::PublishPermit;
use crate::pages::store::snapshot::{Snapshot, StillValid};
use crate::pages::{EndOnPanic, PagesError, Point, Store};

/// Free space is checked each time a transaction has grown by this many bytes.
const SPACE_CHECK_BYTES: u64 = 1 << 20;

/// Disk space that a commit may need, as a multiple of the transaction's size. Covers the delta in
/// the log, the pages in a checkpoint file, and the growth of the base.
const ROOM_FACTOR: u64 = 3;

/// Pages that a transaction wrote, and the database's page count after the transaction.
pub struct DirtyPages {
    pages: PageMap<PageBody>,
    page_count: u32,
    spill: Spill,
    store: Arc<Store>,
    bytes: u64,
}

impl DirtyPages {
    pub fn new(store: &Arc<Store>, page_count: u32) -> DirtyPages {
        let spill = Spill::new(store.spill(), limits::TRANSACTION_HEAP_BYTES_MAX);
        DirtyPages { pages: PageMap::default(), page_count, spill, store: store.clone(), bytes: 0 }
    }

    pub fn page_count(&self) -> u32 {
        self.page_count
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn page(&self, page: PageNo) -> Option<&PageBody> {
        self.pages.get(&page)
    }

    /// Writes a page. Fails with `StorageFull` if free space is too small for the transaction.
    pub fn write(&mut self, page: PageNo, content: &[u8]) -> io::Result<()> {
        self.page_count = self.page_count.max(page);
        match self.pages.get_mut(&page) {
            // Overwriting in place is safe: before the freeze, only this transaction sees the page.
            Some(PageBody::File { file, offset }) => return file.overwrite(content, *offset),
            Some(PageBody::Heap(page)) => {
                *page = HeapPage::new(self.store.spill(), content);
                return Ok(());
            }
            None => {}
        }
        let before = self.bytes;
        self.bytes += content.len() as u64;
        if before / SPACE_CHECK_BYTES != self.bytes / SPACE_CHECK_BYTES
            && self.store.spill().room().bytes_above_reserve() < self.bytes * ROOM_FACTOR
        {
            let what = "the disk has too little free space for this transaction";
            return Err(io::Error::new(io::ErrorKind::StorageFull, what));
        }
        self.pages.insert(page, self.spill.store_uncommitted(content)?);
        Ok(())
    }

    pub fn truncate(&mut self, page_count: u32) {
        self.page_count = page_count;
        self.pages.retain(|page, _| *page <= page_count);
    }

    /// Takes the page count from the header in page 1, if the transaction wrote that page.
    pub fn take_page_count_from_header(&mut self) -> io::Result<()> {
        if let Some(first) = self.pages.get(&1) {
            let mut count = [0; 4];
            first.read(28, &mut count)?;
            self.page_count = u32::from_be_bytes(count);
        }
        Ok(())
    }

    /// Returns the numbers of the written pages, ascending. Includes pages by which the database
    /// grew but which were never written; `freeze` fills them with zeros.
    fn page_numbers(&self, page_count_before: u32) -> Vec<PageNo> {
        let mut numbers: Vec<PageNo> =
            self.pages.keys().copied().filter(|page| *page <= self.page_count).collect();
        let grown = page_count_before + 1..=self.page_count;
        numbers.extend(grown.filter(|page| !self.pages.contains_key(page)));
        numbers.sort_unstable();
        numbers
    }
}

/// Content of a delta that has no id yet.
struct DeltaContent {
    page_count: u32,
    digest: u128,
    pages: PagesWriter,
    images: Vec<(PageNo, Image)>,
}

impl Store {
    /// Turns the pages written on top of `snapshot` into a delta, or `None` if nothing changed. The
    /// result holds the publish permit: the caller must publish or drop it without waiting.
    pub fn freeze(
        &self,
        snapshot: &Snapshot,
        write: &DirtyPages,
    ) -> Result<Option<FrozenDelta>, PagesError> {
        let _guard = EndOnPanic(self.node_end());
        self.check_damage()?;
        let before = snapshot.point();
        let still_valid: StillValid<'_> = &|| snapshot.check();
        let page_count = write.page_count;
        let numbers = write.page_numbers(before.page_count);

        let mut out = PagesWriter::new(self.spill());
        let mut images = Vec::with_capacity(numbers.len());
        let mut digest = before.digest;
        let mut old = vec![0; self.page_size()];
        let mut new_buffer = Vec::new();
        let mut zeros: Option<PageBody> = None;
        for page in numbers {
            let body = match write.pages.get(&page) {
                Some(body) => body,
                None => zeros.get_or_insert_with(|| {
                    PageBody::Heap(HeapPage::new(self.spill(), &vec![0; self.page_size()]))
                }),
            };
            if body.is_spilled() {
                new_buffer.resize(self.page_size(), 0);
            }
            let new = body.load(&mut new_buffer)?;
            if page == 1 {
                self.check_first_page(new, page_count)?;
            }

            // XOR removes the old page's hash from the digest. The new hash is added below.
            if page <= before.page_count {
                digest ^= match self.read_page(page, before.version, still_valid, &mut old) {
                    // The old page is damaged. Storing the whole new page repairs it.
                    Err(PagesError::Damaged { .. }) if self.damage().is_none() => {
                        delta::encode_whole(page, new, out.page());
                        self.hash_of(page, before.version, still_valid)?
                    }
                    old_hash => {
                        let old_hash = old_hash?;
                        if !delta::encode_changed(page, &old, new, out.page()) {
                            continue;
                        }
                        old_hash
                    }
                };
            } else {
                delta::encode_whole(page, new, out.page());
            }
            out.page_done()?;
            let hash = page_hash(page, new);
            digest ^= hash;
            images.push((page, Image { body: body.clone(), hash }));
        }

        // Removes the hashes of truncated pages from the digest.
        for page in page_count + 1..=before.page_count {
            digest ^= self.hash_of(page, before.version, still_valid)?;
        }
        if images.is_empty() && page_count == before.page_count {
            return Ok(None);
        }

        out.end()?;
        if out.has_parts() {
            self.move_to_file(&mut images);
        }
        self.assign_id(snapshot, DeltaContent { page_count, digest, pages: out, images }).map(Some)
    }

    /// Moves the page images of a large delta from memory to a temporary file, as a follower does.
    /// A full overlay in memory triggers a checkpoint, so without the move the leader would
    /// checkpoint several times as often as a follower.
    fn move_to_file(&self, images: &mut [(PageNo, Image)]) {
        for (_, image) in images {
            if let PageBody::Heap(content) = &image.body {
                image.body = self.spill().spill_until_checkpoint(content);
            }
        }
    }

    /// Takes the publish permit and gives the delta its id. Fails if `snapshot` is no longer the
    /// head.
    fn assign_id(
        &self,
        snapshot: &Snapshot,
        built: DeltaContent,
    ) -> Result<FrozenDelta, PagesError> {
        let DeltaContent { page_count, digest, pages, images } = built;
        let changed_count = u32::try_from(images.len())
            .map_err(|_| PagesError::Refused("too many pages in one transaction"))?;
        let permit = PublishPermit::take(snapshot.store().clone());
        let id = self.next_delta_id(snapshot)?;
        let before = snapshot.point();
        let header = DeltaHeader {
            database: self.id(),
            id,
            parent: before.delta,
            base_version: before.version,
            page_count,
            digest_before: before.digest,
            digest_after: digest,
            changed_count,
        };
        let point = Point { version: before.version + 1, page_count, digest, delta: id };
        Ok(FrozenDelta { permit, point, images, encoded: pages.with_header(&header) })
    }

    fn check_first_page(&self, page: &[u8], page_count: u32) -> Result<(), PagesError> {
        let [.., high, low, write_version, read_version, reserved] = &page[..21] else {
            return Err(PagesError::Refused("the first page is too short"));
        };
        // SQLite's header stores the page size 65,536 as 1.
        let header_size = match u16::from_be_bytes([*high, *low]) {
            1 => 65_536,
            size => usize::from(size),
        };
        if header_size != self.page_size() {
            return Err(PagesError::Refused("the page size of a database cannot be changed"));
        }
        if (*write_version, *read_version) != (1, 1) || *reserved != 0 {
            return Err(PagesError::Refused("the file format of a database cannot be changed"));
        }
        if page[28..32] != page_count.to_be_bytes() {
            return Err(PagesError::Refused(
                "the page count in the header differs from the file size",
            ));
        }
        Ok(())
    }
}

/// A delta that is ready to be published. Dropping it rolls the transaction back.
pub struct FrozenDelta {
    pub(crate) permit: PublishPermit<Arc<Store>>,
    pub(crate) point: Point,
    pub(crate) images: Vec<(PageNo, Image)>,
    pub(crate) encoded: EncodedDelta,
}

impl FrozenDelta {
    /// Returns the version that the delta will make.
    pub fn point(&self) -> Point {
        self.point
    }
}
