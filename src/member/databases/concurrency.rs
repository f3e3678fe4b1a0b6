//! Decides which transactions of a database run as BEGIN CONCURRENT: by its setting, and by its
//! conflicts. Also lets the commits of many concurrent transactions share an entry of the log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::sqlite::Rowids;

/// Weight of one commit or conflict in [`Concurrency::conflicts`].
const WEIGHT: u32 = 16;

/// Above this score, new transactions are not concurrent. Each lowers the score by 1.
const CONFLICTS_MAX: u32 = 8 * WEIGHT;

/// Limit of the score, and so of the non-concurrent transactions before the next concurrent one.
const SCORE_MAX: u32 = CONFLICTS_MAX + 512;

/// With at least this many concurrent transactions, a commit waits for more commits.
const BATCHING_MIN: usize = 12;

/// Longest such wait.
const GATHER_MAX: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(crate) struct Concurrency {
    pub rowids: Arc<Rowids>,
    /// The applied schema version, and whether it makes transactions concurrent by default.
    setting: Mutex<Option<(i64, bool)>>,
    /// A score that rises while most concurrent transactions conflict.
    conflicts: AtomicU32,
    /// Commits for which the proposer has not been woken yet.
    gathered: Arc<AtomicUsize>,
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
        self.rowids.set_binds_slot_holders(is_on);
        Ok(is_on)
    }

    /// Returns false while a concurrent transaction would most likely end in a conflict.
    pub(crate) fn admits(&self) -> bool {
        let lowered = |score: u32| (score > CONFLICTS_MAX).then(|| score - 1);
        self.conflicts.fetch_update(Ordering::Relaxed, Ordering::Relaxed, lowered).is_err()
    }

    /// Wakes the proposer for the commit of a concurrent transaction. An entry costs the members as
    /// much processor time as a transaction. So if many are open, this waits a moment until a
    /// quarter of them have committed.
    pub(super) fn gather(&self, proposer: &Arc<Notify>) {
        let (open_count, count) =
            (self.rowids.users(), self.gathered.fetch_add(1, Ordering::SeqCst) + 1);
        let (gathered, proposer) = (self.gathered.clone(), proposer.clone());
        let wake = move || {
            gathered.store(0, Ordering::SeqCst);
            proposer.notify_one();
        };
        if open_count < BATCHING_MIN || count * 4 >= open_count {
            wake();
        } else if count == 1 {
            tokio::spawn(async move {
                tokio::time::sleep(GATHER_MAX).await;
                wake();
            });
        }
    }

    pub(crate) fn count_replay(&self, has_conflict: bool) {
        let changed = |score: u32| match has_conflict {
            true => Some(SCORE_MAX.min(score + WEIGHT)),
            false => (score > 0).then(|| score.saturating_sub(WEIGHT)),
        };
        let _ = self.conflicts.fetch_update(Ordering::Relaxed, Ordering::Relaxed, changed);
    }
}
