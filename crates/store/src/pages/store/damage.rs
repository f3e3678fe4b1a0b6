//! State of this member's copy of a database: damaged, catching up after a repair, or replaced.
//!
//! *Invariant*: a damaged copy serves nothing and applies nothing until it is repaired.

use std::sync::atomic::Ordering;

use crate::pages::error::PagesError;

use super::Store;

impl Store {
    /// Returns the reason why this copy is not served, or `None` if it is served.
    pub fn damage(&self) -> Option<String> {
        if !self.damaged.load(Ordering::Acquire) {
            return None;
        }
        self.damage.lock().clone()
    }

    /// True if this copy is in use, and needs no check or repair.
    pub(in crate::pages) fn is_healthy(&self) -> bool {
        self.check_damage().is_ok()
            && !self.serves_undamaged_pages()
            && !self.maybe_diverged.load(Ordering::Acquire)
    }

    /// Marks this copy as damaged. From then on it serves nothing and applies nothing.
    pub fn set_damaged(&self, what: String) -> PagesError {
        // The damaged copy may be a repaired one that is still catching up. Clearing the flag makes
        // its repair begin again from the start.
        let was_catching_up = self.catching_up.swap(false, Ordering::AcqRel);
        let mut damage = self.damage.lock();
        if !self.damaged.load(Ordering::Acquire) || was_catching_up {
            tracing::error!(database = %self.name(), %what,
                "this member's copy of the database is damaged; the member stops serving it");
            *damage = Some(what.clone());
        }
        self.damaged.store(true, Ordering::Release);
        drop(damage);
        self.mark_changed();
        PagesError::Damaged { database: self.name().to_string(), what }
    }

    /// Records that this copy may have diverged from the others, because the fence refused a delta.
    pub fn mark_maybe_diverged(&self) {
        self.maybe_diverged.store(true, Ordering::Release);
        self.mark_changed();
    }

    /// Returns and clears the flag of [`Store::mark_maybe_diverged`]. If it was set, the caller
    /// compares this copy with the leader's.
    pub fn take_maybe_diverged(&self) -> bool {
        self.maybe_diverged.swap(false, Ordering::AcqRel)
    }

    /// Returns the error for a damaged page, and marks the whole copy as damaged. After
    /// [`Store::serve_undamaged_pages`] it does not mark the copy, so only this read fails.
    pub(in crate::pages) fn report_damaged_page(&self, what: String) -> PagesError {
        if !self.serves_undamaged_pages() || self.damaged.load(Ordering::Acquire) {
            return self.set_damaged(what);
        }
        PagesError::Damaged { database: self.name().to_string(), what }
    }

    /// From now on, a damaged page fails only its own read, and the other pages are still served.
    /// For a copy that no other member can repair.
    pub fn serve_undamaged_pages(&self) {
        self.partial.store(true, Ordering::Release);
        self.mark_changed();
    }

    /// True after [`Store::serve_undamaged_pages`].
    pub fn serves_undamaged_pages(&self) -> bool {
        self.partial.load(Ordering::Acquire)
    }

    /// Marks a repaired copy as catching up with the log, until [`Store::finish_catching_up`].
    /// Meanwhile the copy serves nothing, and only [`Store::apply_committed`] and
    /// [`Store::apply_committed_part`] apply deltas to it. [`Store::damage`] returns `why`, though
    /// the copy is intact.
    pub(in crate::pages) fn begin_catching_up(&self, why: &str) {
        self.catching_up.store(true, Ordering::Release);
        *self.damage.lock() = Some(why.to_owned());
        self.damaged.store(true, Ordering::Release);
        self.mark_changed();
    }

    /// True while a repaired copy has not yet applied the log entries that it missed.
    pub fn is_catching_up(&self) -> bool {
        self.catching_up.load(Ordering::Acquire)
    }

    /// Serves a repaired copy again, after it has caught up. See `Store::begin_catching_up`.
    pub fn finish_catching_up(&self) {
        self.catching_up.store(false, Ordering::Release);
        *self.damage.lock() = None;
        self.damaged.store(false, Ordering::Release);
    }

    /// Takes over the sequence number of `old`, the store that this store replaces, so that no
    /// delta id is used twice.
    ///
    /// Raft may still commit deltas of `old`, so the write slot must stay closed until leadership
    /// is confirmed again. But a new store is in epoch 0, where [`Store::open_slot_if_new`] opens
    /// the slot without that confirmation. So this method also begins a new epoch.
    pub(in crate::pages) fn continue_ids_of(&self, old: Option<&Store>) {
        let _permit = self.take_permit();
        self.rewind_locked(None);
        let used = old.map_or(0, |old| old.state.lock().sequence);
        self.state.lock().sequence = used;
    }

    /// Invalidates all snapshots and closes the files, which another store is about to use. Blocks.
    pub(in crate::pages) fn release_files(&self) {
        self.invalidate_below(u64::MAX);
        self.base.close_permanently();
    }

    /// Marks this store as replaced or dropped. Only its current readers still use it.
    pub(in crate::pages) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
        let permit = self.take_permit();
        self.rewind_locked(None);
        drop(permit);
        self.free_if_no_readers();
    }

    /// True when another store has replaced this one, or the database was dropped.
    #[inline]
    pub fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }

    pub(in crate::pages) fn check_damage(&self) -> Result<(), PagesError> {
        if self.is_retired() {
            return Err(PagesError::Rewound);
        }
        match self.damage() {
            None => Ok(()),
            Some(what) => Err(PagesError::Damaged { database: self.name().to_string(), what }),
        }
    }
}
