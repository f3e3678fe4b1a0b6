//! Snapshots: versions of a database that stay readable while a reader holds them.
//!
//! This module only reads pages. It holds no lock while it reads a file.
//!
//! *Invariant*: a new snapshot reads its version and registers as a reader of that version without
//! releasing the state's lock in between. A read succeeds only if the snapshot is still valid after
//! the bytes are copied.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::pages::base_file::BaseRead;
use crate::pages::page::{PageBody, PageNo, page_hash};
use crate::pages::read_ahead::ReadAhead;

use super::Store;
use crate::pages::{PagesError, Point};

/// Callback that returns an error if the version being read is no longer valid.
pub(in crate::pages) type StillValid<'a> = &'a dyn Fn() -> Result<(), PagesError>;

/// The callback for reads made while a delta is applied. It never fails, because these reads use
/// the applied version, which stays valid.
pub(in crate::pages) const ALWAYS_VALID: StillValid<'static> = &|| Ok(());

impl Store {
    pub fn snapshot_applied(self: &Arc<Store>) -> Result<Snapshot, PagesError> {
        self.check_damage()?;
        let mut state = self.state.lock();
        let (point, epoch) = (state.applied, state.epoch);
        state.pin(point.version);
        Ok(Snapshot { store: self.clone(), point, epoch, was_applied: true })
    }

    /// Returns a snapshot of the head. An answer that was read from this snapshot must not be sent
    /// before the snapshot's version is applied.
    pub fn snapshot_head(self: &Arc<Store>) -> Result<Snapshot, PagesError> {
        self.check_damage()?;
        let mut state = self.state.lock();
        let (point, epoch) = (state.head, state.epoch);
        state.pin(point.version);
        let was_applied = state.pending.is_empty();
        Ok(Snapshot { store: self.clone(), point, epoch, was_applied })
    }

    /// Reads every page of the applied version and checks the hashes and the digest. A mismatch is
    /// an error and counts as damage.
    pub fn verify(self: &Arc<Store>) -> Result<Point, PagesError> {
        let snapshot = self.snapshot_applied()?;
        self.forget_cached_hashes();
        let mut page_bytes = vec![0; self.page_size];
        let version = snapshot.point.version;
        let mut digest = 0;
        for page in 1..=snapshot.point.page_count {
            digest ^= self.read_page(page, version, &|| snapshot.check(), &mut page_bytes)?;
            // If the snapshot became invalid meanwhile, the page may belong to another version.
            snapshot.check()?;
        }
        if digest != snapshot.point.digest {
            let what = "the digest of its pages differs from the recorded one";
            return Err(self.report_damaged_page(what.to_owned()));
        }
        Ok(snapshot.point)
    }

    /// True when this member remembers that the database had `digest` at `version`.
    pub fn had_digest(&self, version: u64, digest: u128) -> bool {
        let state = self.state.lock();
        state.digests.had(&state.applied, version, digest)
    }

    /// True when it is certain that no rewind has dropped `version`. `epoch` is the epoch in which
    /// the caller got that version.
    pub fn survives(&self, epoch: u64, version: u64) -> bool {
        epoch == self.epoch() || self.state.lock().survives(epoch, version)
    }

    /// Reads a page at `version` into `out` (one page long) and returns its hash. A wrong hash in
    /// the base counts as damage only if `still_valid` confirms that `version` is valid. The base
    /// need not contain the pages of a dropped version.
    pub(in crate::pages) fn read_page(
        &self,
        page: PageNo,
        version: u64,
        still_valid: StillValid<'_>,
        out: &mut [u8],
    ) -> Result<u128, PagesError> {
        self.read_page_ahead(page, version, still_valid, &mut ReadAhead::default(), out)
    }

    fn read_page_ahead(
        &self,
        page: PageNo,
        version: u64,
        still_valid: StillValid<'_>,
        ahead: &mut ReadAhead,
        out: &mut [u8],
    ) -> Result<u128, PagesError> {
        loop {
            let before = self.write_back_count.load(Ordering::Acquire);
            if let Some(found) = self.find_image(page, version, out) {
                return found;
            }
            let (base, edition) = (self.base()?, self.hash_cache_key.load(Ordering::Acquire));
            let expected = self.node.hashes.hash(&base, edition, page)?;
            let read = match expected {
                Some(hash) if ahead.read(&base, page, hash, out)? => BaseRead::Good(hash),
                _ => base.read_expecting(page, expected, out)?,
            };
            // A checkpoint may have run during this read. Then the page may be newer or torn.
            if self.write_back_count.load(Ordering::Acquire) != before {
                continue;
            }
            return match read {
                BaseRead::Good(hash) => Ok(hash),
                BaseRead::Mismatch => {
                    still_valid()?;
                    Err(self.report_damaged_page(format!("page {page} does not match its hash")))
                }
            };
        }
    }

    /// Invalidates this database's cached hashes, so that the next reads load them from `NAME.sum`.
    pub(in crate::pages) fn forget_cached_hashes(&self) {
        self.hash_cache_key.store(self.node.hashes.new_cache_key(), Ordering::Release);
    }

    /// Like [`Store::read_page`], for bytes from `offset` on. Each transaction reads SQLite's
    /// header this way.
    fn read_part(
        &self,
        page: PageNo,
        version: u64,
        still_valid: StillValid<'_>,
        offset: usize,
        out: &mut [u8],
    ) -> Result<(), PagesError> {
        let mut copy = |whole: &[u8]| {
            let part = whole.get(offset..offset.saturating_add(out.len()));
            let crosses = PagesError::Refused("a read crosses the end of a page");
            part.map(|part| out.copy_from_slice(part)).ok_or(crosses)
        };
        if let Some(PageBody::Heap(bytes)) =
            self.overlay.read().find(page, version).map(|it| &it.body)
        {
            return copy(bytes);
        }
        let mut whole = vec![0; self.page_size];
        self.read_page(page, version, still_valid, &mut whole)?;
        copy(&whole)
    }

    /// Reads a page from the base, ignoring the overlay. A checkpoint calls this before it
    /// overwrites the page, to keep the old content for readers of older versions.
    pub(in crate::pages) fn read_base(
        &self,
        page: PageNo,
        out: &mut [u8],
    ) -> Result<u128, PagesError> {
        match self.base()?.read(page, out)? {
            BaseRead::Good(hash) => Ok(hash),
            BaseRead::Mismatch => {
                Err(self.report_damaged_page(format!("page {page} does not match its hash")))
            }
        }
    }

    /// Copies the page's image from the overlay into `out`.
    fn find_image(
        &self,
        page: PageNo,
        version: u64,
        out: &mut [u8],
    ) -> Option<Result<u128, PagesError>> {
        let overlay = self.overlay.read();
        let image = overlay.find(page, version)?;
        if let PageBody::Heap(bytes) = &image.body {
            out.copy_from_slice(bytes);
            return Some(Ok(image.hash));
        }
        // Releases the lock before the file is read.
        let image = image.clone();
        drop(overlay);
        Some(match image.body.read(0, out) {
            Ok(()) if page_hash(page, out) == image.hash => Ok(image.hash),
            Ok(()) => Err(self.report_damaged_page(format!(
                "the temporary image of page {page} does not match its hash"
            ))),
            Err(error) => Err(error.into()),
        })
    }

    /// Returns the hash of a page at a version without reading the page.
    pub(in crate::pages) fn hash_of(
        &self,
        page: PageNo,
        version: u64,
        still_valid: StillValid<'_>,
    ) -> Result<u128, PagesError> {
        loop {
            let before = self.write_back_count.load(Ordering::Acquire);
            if let Some(image) = self.overlay.read().find(page, version) {
                return Ok(image.hash);
            }
            let hash = self.base()?.hash(page)?;
            if self.write_back_count.load(Ordering::Acquire) != before {
                continue;
            }
            if hash.is_none() {
                still_valid()?;
            }
            return hash.ok_or_else(|| {
                self.report_damaged_page(format!("the hash of page {page} is missing"))
            });
        }
    }
}

/// Reader of one version. Its pages stay readable until it is dropped, unless a rewind drops the
/// version or the version becomes too old. See [`Snapshot::check`].
pub struct Snapshot {
    pub(super) store: Arc<Store>,
    pub(super) point: Point,
    pub(super) epoch: u64,
    /// True when the version was applied before this snapshot began. No rewind drops that version.
    pub(super) was_applied: bool,
}

impl Snapshot {
    pub fn point(&self) -> Point {
        self.point
    }

    #[inline]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// Reads bytes of a page, from `offset` within it. Returns `false` if there is no such page.
    pub fn read(&self, page: PageNo, offset: usize, out: &mut [u8]) -> Result<bool, PagesError> {
        self.read_ahead(&mut ReadAhead::default(), page, offset, out)
    }

    /// Reads like [`Snapshot::read`], and during a scan keeps the following pages in `ahead`.
    pub fn read_ahead(
        &self,
        ahead: &mut ReadAhead,
        page: PageNo,
        offset: usize,
        out: &mut [u8],
    ) -> Result<bool, PagesError> {
        self.check()?;
        if page == 0 || page > self.point.page_count {
            return Ok(false);
        }
        let version = self.point.version;
        let still_valid: StillValid<'_> = &|| self.check();
        if offset == 0 && out.len() == self.store.page_size {
            self.store.read_page_ahead(page, version, still_valid, ahead, out)?;
        } else {
            self.store.read_part(page, version, still_valid, offset, out)?;
        }
        // Checks again: the snapshot may have become invalid during the read.
        self.check()?;
        Ok(true)
    }

    /// Reads `count` whole pages, from `first` on.
    pub fn read_pages(&self, first: PageNo, count: u32) -> Result<Vec<u8>, PagesError> {
        let page_size = self.store.page_size;
        let mut out = vec![0; page_size.saturating_mul(count as usize)];
        for (page, into) in (first..).zip(out.chunks_exact_mut(page_size)) {
            if !self.read(page, 0, into)? {
                return Err(PagesError::Refused("the page is beyond the end of the database"));
            }
        }
        Ok(out)
    }

    /// Returns at least the pages that differ from those of the earlier applied `version`, in
    /// ascending order. `None` if this member does not remember that far.
    pub fn changed_since(&self, version: u64) -> Option<Vec<PageNo>> {
        let mut pages = self.store.overlay.read().changed_since(version)?;
        pages.retain(|page| *page <= self.point.page_count);
        pages.sort_unstable();
        pages.dedup();
        Some(pages)
    }

    /// True if it is known that no later version, applied or pending, has written `page`.
    pub fn is_page_current(&self, page: PageNo) -> bool {
        self.store.overlay.read().is_unchanged(page, self.point.version)
    }

    /// True when a new write transaction may begin on this snapshot.
    pub fn is_head(&self) -> bool {
        let state = self.store.state.lock();
        state.epoch == self.epoch && state.head == self.point
    }

    /// Returns the hash of an existing page without reading the page.
    pub fn hash(&self, page: PageNo) -> Result<u128, PagesError> {
        self.store.hash_of(page, self.point.version, &|| self.check())
    }

    /// Fails if a rewind dropped the version, or if its pages are no longer kept.
    pub fn check(&self) -> Result<(), PagesError> {
        if !self.was_applied && !self.store.survives(self.epoch, self.point.version) {
            return Err(PagesError::Rewound);
        }
        if self.point.version < self.store.oldest_readable.load(Ordering::Acquire) {
            return Err(PagesError::SnapshotTooOld);
        }
        Ok(())
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        self.store.state.lock().unpin(self.point.version);
        self.store.free_if_no_readers();
    }
}
