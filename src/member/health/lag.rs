//! How far this member's copy is behind the cluster's commits.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::member::Shared;

/// A follower is not healthy if its copy is older than this: see [`CopyAge`].
const BEHIND_MAX: Duration = Duration::from_secs(5);

/// Age of this node's copy of the data: how far it lags behind the cluster's commits. The lag is
/// measured in time and not in log entries, because entries differ in size.
#[derive(Debug, Default)]
struct CopyAge {
    /// A log index that is committed but not applied here yet, and the time when this node first
    /// saw that index.
    awaited: Option<(u64, Instant)>,
    /// Everything that was known to be committed at this time is applied on this node. The age of
    /// the copy counts from this time.
    caught_up_at: Option<Instant>,
    first_caught_up_at: Option<Instant>,
}

impl CopyAge {
    /// Records the current applied and committed log indices. Returns true if the copy is older
    /// than [`BEHIND_MAX`], or has never caught up.
    fn is_too_old(&mut self, applied: u64, committed: u64, now: Instant) -> bool {
        if applied >= committed {
            self.awaited = None;
            self.caught_up_at = Some(now);
        } else {
            if let Some((_, at)) = self.awaited.take_if(|(index, _)| *index <= applied) {
                self.caught_up_at = Some(at);
            }
            self.awaited.get_or_insert((committed, now));
        }
        if self.caught_up_at.is_some() {
            self.first_caught_up_at.get_or_insert(now);
        }
        self.caught_up_at.is_none_or(|at| now - at > BEHIND_MAX)
    }
}

pub(super) struct Lag {
    shared: Arc<Shared>,
    copy_age: Mutex<CopyAge>,
}

impl Lag {
    pub(super) fn new(shared: Arc<Shared>) -> Lag {
        Lag { shared, copy_age: Mutex::default() }
    }

    /// Compares the copy with the commits. Returns the time since it first caught up, if it has.
    pub(super) fn check(&self) -> Option<Duration> {
        self.entries_behind();
        self.copy_age.lock().first_caught_up_at.map(|at| at.elapsed())
    }

    pub(super) fn why_just_started(&self) -> Option<String> {
        self.check().is_none().then(|| "it has just started, and has not caught up yet".to_owned())
    }

    pub(super) fn what_is_missing(&self) -> Option<String> {
        let catalog = &self.shared.catalog;
        let failure = catalog.incoming_failure(self.shared.core.applied_index());
        if let Some(progress) = catalog.incoming_progress() {
            let earlier = failure.map(|why| format!("; the attempt before failed: {why}"));
            return Some(format!(
                "its copy is behind: it receives a snapshot, and has {} of {} pages{}",
                progress.pages,
                progress.pages_total,
                earlier.unwrap_or_default()
            ));
        }
        let entries = self.entries_behind()?;
        Some(match failure {
            Some(why) => format!("its copy is behind, and it cannot receive a snapshot: {why}"),
            None => format!("its copy is behind: it lacks {entries} log entries, and catches up"),
        })
    }

    /// Returns the number of committed entries that this node lacks, if its copy is too old.
    fn entries_behind(&self) -> Option<u64> {
        let (applied, committed) =
            (self.shared.core.applied_index().unwrap_or(0), self.shared.core.committed_index()?);
        let is_too_old = self.copy_age.lock().is_too_old(applied, committed, Instant::now());
        is_too_old.then(|| committed - applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A follower that is far behind must not say that it is healthy.
    #[test]
    fn a_copy_is_judged_by_its_age() {
        let (mut age, start) = (CopyAge::default(), Instant::now());
        let mut is_too_old = |applied, committed, seconds| {
            age.is_too_old(applied, committed, start + Duration::from_secs(seconds))
        };
        assert!(is_too_old(10, 1000, 0), "it has just started");
        assert!(is_too_old(1000, 3000, 20), "it has what was committed 20 s ago");
        assert!(!is_too_old(3000, 9000, 21), "under load it always lacks some entries");
        assert!(is_too_old(3000, 9000, 30));
        assert!(!is_too_old(9000, 9000, 90));
    }
}
