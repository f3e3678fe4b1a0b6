//! Applies committed deltas on every member. A large delta arrives in *parts*, in several log
//! entries.
//!
//! If the delta is this node's own and still pending, its pages exist already, and only `applied`
//! moves up. Any other delta is patched into new page images. Parts are patched as they arrive and
//! gathered in the *stage* of the database. The stage is not durable: after a restart, replaying
//! the log builds the stage again. Another delta of this database discards the stage. So does an
//! entry of a later term, or a `Discard` command for the staged delta.
//!
//! *Invariant*: `applied` moves only over a delta that was made on the applied version of this
//! database: the delta's `base_version`, `parent` and digests must match. Readers see nothing of a
//! stage until its last part is applied.

use std::sync::Arc;

use quire_base::codec::{Malformed, Reader};
use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, DeltaId, limits};
use quire_disk::{OpenError as _, with_descriptor};

use super::encoded::{DeltaParts, EncodedDelta};
use super::{ChangedPage, DeltaHeader};
use crate::pages::page::{Image, PageNo, page_hash};
use crate::pages::spill::Spill;
use crate::pages::store::snapshot::ALWAYS_VALID;
use crate::pages::store::{ApplyOutcome, PendingVersion, State, Store};
use crate::pages::{AppliedState, LogPosition, PagesError, Point};

/// One part of a delta, as a log entry contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeltaPart<'a> {
    pub database: DatabaseId,
    pub id: DeltaId,
    /// Number of the part, from 0.
    pub number: u32,
    /// True for the last part, which completes the delta.
    pub last: bool,
    /// Encoded changed pages. No page is split between two parts. The first part begins with the
    /// delta's header.
    pub bytes: &'a [u8],
}

/// The parts of one delta that have arrived so far.
pub(crate) struct Stage {
    id: DeltaId,
    next: u32,
    /// Applied state before the first part. To build the stage again, the log must be replayed from
    /// there.
    before: AppliedState,
    gathered: StagedPages,
}

enum StagedPages {
    /// This node made the delta, which is still pending.
    Own(Arc<DeltaParts>),
    /// New images, which no reader sees yet.
    Foreign(Box<DeltaPatch>),
}

/// New images of a delta that is being patched.
struct DeltaPatch {
    header: DeltaHeader,
    before: Point,
    digest: u128,
    /// Last changed page. Changed pages come in ascending order.
    last: PageNo,
    images: Vec<(PageNo, Image)>,
    spill: Spill,
}

impl Store {
    /// Applies a committed delta, unless the copy is damaged. `bytes` is the whole encoded delta,
    /// including `header`.
    pub fn apply(
        &self,
        header: &DeltaHeader,
        bytes: &[u8],
        position: LogPosition,
    ) -> Result<ApplyOutcome, PagesError> {
        if self.is_skipping() {
            return Ok(ApplyOutcome::Skipped);
        }
        self.apply_committed(header, bytes, position)
    }

    // ANCHOR: apply
    /// Applies a committed delta, on the leader and on followers. Nearly all calls come from
    /// [`Store::apply`], which skips a damaged copy. Only a repair and the offline salvage of a
    /// stopped node's data call this directly: a repaired copy counts as damaged until it has
    /// replayed the log.
    pub fn apply_committed(
        &self,
        header: &DeltaHeader,
        bytes: &[u8],
        position: LogPosition,
    ) -> Result<ApplyOutcome, PagesError> {
        // The stage buffers the parts of a large delta. If another delta follows, it was abandoned.
        *self.stage.lock() = None;
        if !self.fence(header) {
            return Ok(ApplyOutcome::Refused);
        }

        // The node that made the delta has its pages already, as the oldest pending version.
        if self.advance_own(header.id, header.digest_after, position) {
            return Ok(ApplyOutcome::Applied);
        }

        // Any other node drops its pending versions, if it has some, and patches the pages.
        self.rewind();
        let patched = || -> Result<(), PagesError> {
            let mut patch = self.begin_patch(header, limits::TRANSACTION_HEAP_BYTES_MAX)?;
            self.patch(&mut patch, pages_of(0, bytes))?;
            self.finish_patch(patch, position)
        };
        patched().map_err(|error| self.mark_apply_failure(error))?;
        Ok(ApplyOutcome::Applied)
    }
    // ANCHOR_END: apply

    /// Moves `applied` over all `deltas` of the entry at `index`, if they are the oldest pending
    /// deltas. Never waits: if another thread holds a lock, changes nothing and returns `false`.
    /// Also returns `false` for deltas that were sent in parts, because dropping their parts may
    /// close a file, which can block.
    pub fn try_advance_own(&self, deltas: &[DeltaHeader], index: u64) -> bool {
        if self.damage().is_some() || self.stage.try_lock().is_none_or(|stage| stage.is_some()) {
            return false;
        }
        let Some(mut state) = self.state.try_lock() else { return false };
        let own = |(pending, delta): (&PendingVersion, &DeltaHeader)| {
            let Point { delta: id, digest, .. } = pending.point;
            let whole = matches!(pending.encoded, EncodedDelta::Whole(_));
            whole && id == delta.id && digest == delta.digest_after
        };
        if state.pending.len() < deltas.len() || !state.pending.iter().zip(deltas).all(own) {
            return false;
        }
        for (_, ordinal) in deltas.iter().zip(1..) {
            state.advance(LogPosition { index, ordinal });
        }
        let resolved = state.take_resolved();
        drop(state);
        self.notify_applied(resolved);
        true
    }

    /// Marks the copy as damaged because a committed delta could not be applied. Later deltas are
    /// then skipped. Without the mark, the fence would report later deltas as refused, although the
    /// other members apply them.
    fn mark_apply_failure(&self, error: PagesError) -> PagesError {
        match error {
            // A lack of file descriptors is no damage, and would fail a repair too. The node stops.
            _ if error.lacks_descriptor() => error,
            PagesError::Io(_) | PagesError::SnapshotTooOld => {
                self.set_damaged(format!("cannot apply a delta: {error}"))
            }
            PagesError::Damaged { what, .. } => self.set_damaged(what),
            other => other,
        }
    }

    /// Applies one part of a committed delta. `before` is the applied state before the log entry
    /// that contains the part.
    pub fn apply_part(
        &self,
        part: &DeltaPart<'_>,
        position: LogPosition,
        before: &AppliedState,
    ) -> Result<ApplyOutcome, PagesError> {
        if self.is_skipping() {
            return Ok(ApplyOutcome::Skipped);
        }
        self.apply_committed_part(part, position, before)
    }

    /// Applies a part even while [`Store::apply_part`] skips parts; see [`Store::apply_committed`].
    pub fn apply_committed_part(
        &self,
        part: &DeltaPart<'_>,
        position: LogPosition,
        before: &AppliedState,
    ) -> Result<ApplyOutcome, PagesError> {
        self.stage_part(part, position, before).map_err(|error| self.mark_apply_failure(error))
    }

    /// True when the copy is marked as damaged, so deltas are skipped. In that case also discards
    /// the stage. But a repaired copy that is catching up keeps its stage, because
    /// [`Store::apply_committed_part`] still needs it.
    fn is_skipping(&self) -> bool {
        let skips = self.damage().is_some();
        if skips && !self.is_catching_up() {
            *self.stage.lock() = None;
        }
        skips
    }

    fn stage_part(
        &self,
        part: &DeltaPart<'_>,
        position: LogPosition,
        before: &AppliedState,
    ) -> Result<ApplyOutcome, PagesError> {
        let taken = self.stage.lock().take();
        let stage = match taken {
            _ if part.number == 0 => self.begin_stage(part, before)?,
            Some(stage) if stage.id == part.id && stage.next == part.number => Some(stage),
            _ => None,
        };
        let Some(mut stage) = stage else {
            self.rewind_refused(part.id);
            return Ok(ApplyOutcome::Refused);
        };
        stage.next += 1;
        self.gather(&mut stage, part)?;
        self.count_progress();
        if !part.last {
            *self.stage.lock() = Some(stage);
            return Ok(ApplyOutcome::Staged);
        }
        match stage.gathered {
            StagedPages::Foreign(patch) if !self.fence(&patch.header) => {
                return Ok(ApplyOutcome::Refused);
            }
            StagedPages::Foreign(patch) => self.finish_patch(*patch, position)?,
            StagedPages::Own(parts) => {
                let header = self.decode_header(parts.header())?;
                let advanced = self.advance_own(header.id, header.digest_after, position);
                // `gather` has just found the delta pending, and only this thread rewinds.
                assert!(advanced, "a delta that was not patched is the oldest pending one");
            }
        }
        Ok(ApplyOutcome::Applied)
    }

    /// Returns the id of the delta in the stage, and the applied state before its first part.
    pub fn stage(&self) -> Option<(DeltaId, AppliedState)> {
        self.stage.lock().as_ref().map(|stage| (stage.id, stage.before.clone()))
    }

    /// Discards the stage if its delta is from a term before `term`. Called for an entry of `term`:
    /// after that entry, the missing parts from an earlier term can no longer arrive.
    pub fn discard_stage_before(&self, term: u64) {
        self.stage.lock().take_if(|stage| stage.id.term < term);
    }

    /// Discards the stage if it belongs to the delta `id`.
    pub fn discard_stage_of(&self, id: DeltaId) {
        self.stage.lock().take_if(|stage| stage.id == id);
    }

    /// Begins a stage with the first part. Returns `None` if the fence refuses the delta.
    fn begin_stage(
        &self,
        part: &DeltaPart<'_>,
        before: &AppliedState,
    ) -> Result<Option<Stage>, PagesError> {
        let header = self.decode_header(part.bytes)?;
        if header.id != part.id || !self.fence(&header) {
            return Ok(None);
        }
        let own = own_parts(&self.state.lock(), &header);
        let gathered = match own {
            Some(parts) => StagedPages::Own(parts),
            None => {
                self.rewind();
                StagedPages::Foreign(Box::new(self.begin_patch(&header, 0)?))
            }
        };
        Ok(Some(Stage { id: part.id, next: 0, before: before.clone(), gathered }))
    }

    fn gather(&self, stage: &mut Stage, part: &DeltaPart<'_>) -> Result<(), PagesError> {
        if let StagedPages::Own(parts) = &stage.gathered {
            if is_oldest_pending(&self.state.lock(), part.id) {
                return Ok(());
            }
            // A rewind has dropped the pending delta and its page images. The earlier parts were
            // not patched when they arrived, so they are patched now.
            let parts = parts.clone();
            let mut patch = self.begin_patch(&self.decode_header(parts.header())?, 0)?;
            for number in 0..part.number {
                let bytes = parts.read(number)?;
                self.patch(&mut patch, pages_of(number, &bytes))?;
            }
            stage.gathered = StagedPages::Foreign(Box::new(patch));
        }
        match &mut stage.gathered {
            StagedPages::Own(_) => Ok(()),
            StagedPages::Foreign(patch) => self.patch(patch, pages_of(part.number, part.bytes)),
        }
    }

    /// Decodes the header of a committed delta. Marks the copy as damaged if that fails.
    pub fn decode_header(&self, delta: &[u8]) -> Result<DeltaHeader, PagesError> {
        DeltaHeader::decode(&mut Reader::new(delta)).map_err(|error| self.mark_malformed(error))
    }

    fn mark_malformed(&self, error: Malformed) -> PagesError {
        self.set_damaged(format!("cannot decode a committed delta: {error}"))
    }

    // ANCHOR: fence
    /// True when the delta was made on the applied version. All members get the same result. If the
    /// refused delta is this node's own, the versions above applied are dropped.
    fn fence(&self, header: &DeltaHeader) -> bool {
        let applied = self.applied();
        let is_next = header.base_version == applied.version && header.parent == applied.delta;
        let passes = (header.database == self.id() && is_next) || planted(Bug::AppliedTwice);
        if !passes {
            self.mark_maybe_diverged();
            self.rewind_refused(header.id);
        }
        passes
    }
    // ANCHOR_END: fence

    fn begin_patch(
        &self,
        header: &DeltaHeader,
        heap_bytes: usize,
    ) -> Result<DeltaPatch, PagesError> {
        let before = self.applied();
        if header.digest_before != before.digest {
            return Err(self.set_damaged(format!(
                "the digest of version {} differs from the leader's",
                before.version
            )));
        }
        let spill = Spill::new(self.spill(), heap_bytes);
        Ok(DeltaPatch {
            header: *header,
            before,
            digest: before.digest,
            last: 0,
            images: Vec::new(),
            spill,
        })
    }

    /// Makes new images of the changed pages in `bytes`.
    fn patch(&self, patch: &mut DeltaPatch, bytes: &[u8]) -> Result<(), PagesError> {
        let malformed = |error| self.mark_malformed(error);
        let mut reader = Reader::new(bytes);
        let mut content = vec![0; self.page_size()];
        while !reader.rest().is_empty() {
            let changed = ChangedPage::decode(&mut reader).map_err(malformed)?;
            let page = changed.number;
            let after = patch.last;
            if page <= after || page > patch.header.page_count {
                let what = format!("a committed delta has page {page} after page {after}");
                return Err(self.set_damaged(what));
            }
            patch.last = page;
            if page <= patch.before.page_count {
                let version = patch.before.version;
                patch.digest ^= with_descriptor(|| {
                    if changed.is_whole() {
                        self.hash_of(page, version, ALWAYS_VALID)
                    } else {
                        self.read_page(page, version, ALWAYS_VALID, &mut content)
                    }
                })?;
            } else {
                content.fill(0);
            }
            changed.patch(&mut content).map_err(malformed)?;
            let hash = page_hash(page, &content);
            patch.digest ^= hash;
            let body = patch.spill.store_committed(&content);
            patch.images.push((page, Image { body, hash }));
        }
        Ok(())
    }

    /// Checks the new version and moves `applied` to it.
    fn finish_patch(&self, patch: DeltaPatch, position: LogPosition) -> Result<(), PagesError> {
        let DeltaPatch { header, before, mut digest, images, .. } = patch;
        if u32::try_from(images.len()) != Ok(header.changed_count) {
            let found = images.len();
            return Err(self.set_damaged(format!("a committed delta has {found} pages")));
        }
        // The delta must contain every page by which the database grows. The pages are distinct and
        // ascending, so it is enough to count the pages above the old page count.
        let new = images.iter().rev().take_while(|(page, _)| *page > before.page_count).count();
        if u32::try_from(new) != Ok(header.page_count.saturating_sub(before.page_count)) {
            return Err(self.set_damaged(format!("a committed delta has {new} new pages")));
        }
        for page in header.page_count.saturating_add(1)..=before.page_count {
            digest ^= with_descriptor(|| self.hash_of(page, before.version, ALWAYS_VALID))?;
        }
        if digest != header.digest_after {
            return Err(self.set_damaged(format!(
                "after a delta, the digest of version {} differs from the leader's",
                before.version + 1
            )));
        }
        // Drops transactions that this node has executed on the old version since the first part.
        // The publish permit is held until the pages are in the overlay: a session with a stale
        // term could otherwise open a new database's write slot, and publish the same version.
        let _permit = self.take_permit();
        if self.may_be_ahead() {
            self.rewind_and_warn();
        }
        let point = Point {
            version: before.version + 1,
            page_count: header.page_count,
            digest,
            delta: header.id,
        };
        self.install_applied(point, images, position);
        Ok(())
    }
}

/// Returns the parts of the oldest pending delta, if `header` is the header of that delta.
fn own_parts(state: &State, header: &DeltaHeader) -> Option<Arc<DeltaParts>> {
    let front = state.pending.front()?;
    let own = front.point.delta == header.id && front.point.digest == header.digest_after;
    match &front.encoded {
        EncodedDelta::Parts(parts) if own => Some(parts.clone()),
        _ => None,
    }
}

fn is_oldest_pending(state: &State, id: DeltaId) -> bool {
    state.pending.front().is_some_and(|pending| pending.point.delta == id)
}

fn pages_of(number: u32, bytes: &[u8]) -> &[u8] {
    let from = if number == 0 { DeltaHeader::BYTES } else { 0 };
    bytes.get(from..).unwrap_or_default()
}
