//! A *hold* prevents the purge of log entries. While a follower receives a snapshot, and for some
//! time after, a hold keeps the entries after the snapshot. Otherwise the follower would need
//! another snapshot at once.
//!
//! The code that purges the log (`node/checkpoints.rs`) ignores the holds if they would keep too
//! many bytes.
//!
//! *Invariant*: a dropped hold expires after a fixed time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use quire_base::{Clock, limits};

/// All holds of a node. Clones share them.
#[derive(Clone)]
pub struct PurgeHolds {
    clock: Arc<dyn Clock>,
    held: Arc<Mutex<HoldTable>>,
}

#[derive(Default)]
struct HoldTable {
    count: u64,
    /// Holds by number: the held index, and the expiry time if the hold was dropped.
    holds: BTreeMap<u64, (u64, Option<Duration>)>,
}

/// Keeps the log entries after an index, until some time after this value is dropped.
pub struct PurgeHold {
    holds: PurgeHolds,
    number: u64,
}

impl PurgeHolds {
    pub fn new(clock: Arc<dyn Clock>) -> PurgeHolds {
        PurgeHolds { clock, held: Arc::default() }
    }

    /// Keeps the entries after `index`.
    pub fn hold(&self, index: u64) -> PurgeHold {
        let mut held = self.held.lock();
        held.count += 1;
        let number = held.count;
        held.holds.insert(number, (index, None));
        PurgeHold { holds: self.clone(), number }
    }

    /// Returns the highest index that may be purged despite the holds; `None` without a hold.
    pub fn lowest(&self) -> Option<u64> {
        let now = self.clock.monotonic();
        let mut held = self.held.lock();
        held.holds.retain(|_, (_, end)| end.is_none_or(|end| now < end));
        held.holds.values().map(|(index, _)| *index).min()
    }
}

impl Drop for PurgeHold {
    fn drop(&mut self) {
        let end = self.holds.clock.monotonic() + limits::LOG_HELD_AFTER_TRANSFER_MAX;
        if let Some((_, of)) = self.holds.held.lock().holds.get_mut(&self.number) {
            *of = Some(end);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    struct Hand(AtomicU64);

    impl Clock for Hand {
        fn monotonic(&self) -> Duration {
            Duration::from_secs(self.0.load(Ordering::SeqCst))
        }

        fn unix(&self) -> Duration {
            self.monotonic()
        }
    }

    #[test]
    fn a_hold_lingers_and_ends() {
        let clock = Arc::new(Hand(AtomicU64::new(0)));
        let holds = PurgeHolds::new(clock.clone());
        assert_eq!(holds.lowest(), None);
        let (first, second) = (holds.hold(30), holds.hold(20));
        assert_eq!(holds.lowest(), Some(20));
        drop(second);
        assert_eq!(holds.lowest(), Some(20));
        clock.0.store(limits::LOG_HELD_AFTER_TRANSFER_MAX.as_secs(), Ordering::SeqCst);
        assert_eq!(holds.lowest(), Some(30));
        clock.0.store(1000, Ordering::SeqCst);
        assert_eq!(holds.lowest(), Some(30));
        drop(first);
    }
}
