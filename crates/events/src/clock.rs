//! Time for leases. A test passes a [`ManualClock`], and so decides when a lease expires.
//!
//! *Invariant*: safety never depends on a clock. A wrong one only shifts when a lease expires.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use tokio::sync::watch;
use tokio::time::Instant;

/// Source of time.
#[async_trait]
pub trait Clock: Send + Sync + 'static {
    /// Returns the time of day, which may jump.
    fn now(&self) -> SystemTime;

    /// Returns the time since an arbitrary start. It never decreases.
    fn monotonic(&self) -> Duration;

    /// Waits until [`Clock::monotonic`] has reached `time`.
    async fn sleep_until(&self, time: Duration);

    /// Returns true if leases expire by the database's time of day instead of [`Clock::now`]. The
    /// machines of the owners then need not agree on the time.
    fn defers_to_database(&self) -> bool {
        false
    }
}

/// The machine's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

#[async_trait]
impl Clock for SystemClock {
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn monotonic(&self) -> Duration {
        START.elapsed()
    }

    async fn sleep_until(&self, time: Duration) {
        tokio::time::sleep(time.saturating_sub(self.monotonic())).await;
    }

    fn defers_to_database(&self) -> bool {
        true
    }
}

/// A clock that stands still until [`ManualClock::advance`] is called.
#[derive(Debug)]
pub struct ManualClock {
    start: SystemTime,
    passed: watch::Sender<Duration>,
}

impl ManualClock {
    /// Makes a clock that shows `start`.
    pub fn new(start: SystemTime) -> ManualClock {
        ManualClock { start, passed: watch::Sender::default() }
    }

    /// Moves the clock forward, and wakes the sleepers that are due.
    pub fn advance(&self, by: Duration) {
        self.passed.send_modify(|passed| *passed += by);
    }
}

#[async_trait]
impl Clock for ManualClock {
    fn now(&self) -> SystemTime {
        self.start + self.monotonic()
    }

    fn monotonic(&self) -> Duration {
        *self.passed.borrow()
    }

    async fn sleep_until(&self, time: Duration) {
        // The wait cannot fail, because `self` holds the sender.
        let _ = self.passed.subscribe().wait_for(|passed| *passed >= time).await;
    }
}

/// Converts a time to its stored form: microseconds since 1970.
pub(crate) fn to_micros(time: SystemTime) -> i64 {
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => i64::try_from(after.as_micros()).unwrap_or(i64::MAX),
        Err(before) => i64::try_from(before.duration().as_micros()).map_or(i64::MIN, |it| -it),
    }
}

pub(crate) fn from_micros(micros: i64) -> SystemTime {
    let distance = Duration::from_micros(micros.unsigned_abs());
    let time = match micros {
        0.. => UNIX_EPOCH.checked_add(distance),
        _ => UNIX_EPOCH.checked_sub(distance),
    };
    time.unwrap_or(UNIX_EPOCH)
}
