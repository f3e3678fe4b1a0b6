//! Decides which transactions of a database are concurrent: by its setting, and by its conflicts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;

use crate::sqlite::Rowids;

/// Weight of one commit or conflict in [`Concurrency::conflicts`].
const WEIGHT: u32 = 16;

/// Above this score, transactions begin as plain ones. Each lowers the score by 1.
const CONFLICTS_MAX: u32 = 8 * WEIGHT;

/// Limit of the score, and so of the plain transactions until the next concurrent one.
const SCORE_MAX: u32 = CONFLICTS_MAX + 512;

#[derive(Default)]
pub(crate) struct Concurrency {
    pub rowids: Arc<Rowids>,
    /// The applied schema version, and true if it has the setting.
    setting: Mutex<Option<(i64, bool)>>,
    /// Rises while most concurrent transactions conflict.
    conflicts: AtomicU32,
}

impl Concurrency {
    /// Returns true if a plain BEGIN is concurrent. Calls `read` once for each schema version.
    pub(super) fn is_default<E>(
        &self,
        schema_version: i64,
        read: impl FnOnce() -> Result<bool, E>,
    ) -> Result<bool, E> {
        if let Some((_, is_on)) = self.setting.lock().filter(|(of, _)| *of == schema_version) {
            return Ok(is_on);
        }
        let is_on = read()?;
        *self.setting.lock() = Some((schema_version, is_on));
        self.rowids.set_for_all(is_on);
        Ok(is_on)
    }

    /// Returns false while a concurrent transaction would most likely do its work in vain.
    pub(crate) fn admits(&self) -> bool {
        let lowered = |score: u32| (score > CONFLICTS_MAX).then(|| score - 1);
        self.conflicts.fetch_update(Ordering::Relaxed, Ordering::Relaxed, lowered).is_err()
    }

    pub(crate) fn note_replay(&self, has_conflict: bool) {
        let changed = |score: u32| match has_conflict {
            true => Some(SCORE_MAX.min(score + WEIGHT)),
            false => (score > 0).then(|| score.saturating_sub(WEIGHT)),
        };
        let _ = self.conflicts.fetch_update(Ordering::Relaxed, Ordering::Relaxed, changed);
    }
}
