//! On the leader: a rate limit for the segments of a database set, such as `t_*`, whose tenants
//! take turns. A bucket charges for each request, and a thousand busy tenants would make a thousand
//! files a second.
//!
//! *Invariant*: no commit waits longer than [`WAIT_MAX`] for its turn. A flush never waits for one.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// Time between two turns in one set.
const SLOT_INTERVAL: Duration = Duration::from_millis(50);

/// Unused turns accumulate for this time, as in a token bucket. So a few tenants never wait.
const BURST_MAX: Duration = Duration::from_secs(1);

const WAIT_MAX: Duration = Duration::from_secs(60);

/// The next free turn of each set, on the monotonic clock.
#[derive(Default)]
pub(super) struct Pace(Mutex<BTreeMap<String, Duration>>);

impl Pace {
    /// Returns the time at which a tenant of `set` that has changed may write. It may be past.
    pub(super) fn reserve_slot(&self, set: &str, now: Duration) -> Duration {
        let mut sets = self.0.lock();
        let next = sets.entry(set.to_owned()).or_default();
        let turn = (*next).clamp(now.saturating_sub(BURST_MAX), now + WAIT_MAX);
        *next = turn + SLOT_INTERVAL;
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twenty_tenants_write_in_a_second_and_none_waits_over_a_minute() {
        let (pace, now) = (Pace::default(), Duration::from_secs(100));
        let waits: Vec<u128> = (0..2000)
            .map(|_| pace.reserve_slot("t_*", now).saturating_sub(now).as_millis())
            .collect();
        assert_eq!([20, 21, 1020, 1999].map(|it| waits[it]), [0, 50, 50_000, 60_000]);
        assert!(pace.reserve_slot("other_*", now) < now);
    }
}
