//! Clock, randomness and threads that a node gets at its start.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use rustix::time::{ClockId, clock_gettime};

use super::{Executor, Randomness, SplitMix};

pub trait Clock: Send + Sync + 'static {
    /// Time since an arbitrary start. This time never decreases.
    fn monotonic(&self) -> Duration;
    /// Time since the Unix epoch; may jump.
    fn unix(&self) -> Duration;
    /// Time that the machine has been suspended since boot. `monotonic` does not count this time.
    fn asleep(&self) -> Duration {
        Duration::ZERO
    }
}

/// Clock, randomness and threads of a node, passed in at its start.
#[derive(Clone)]
pub struct Env {
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Randomness>,
    /// Runs work that may block: on other threads, or on the caller's thread in a simulation.
    pub executor: Executor,
}

impl Env {
    pub fn real() -> Env {
        Env {
            clock: Arc::new(RealClock { start: Instant::now() }),
            random: Arc::new(SplitMix::from_system()),
            executor: Executor::Threads,
        }
    }
}

struct RealClock {
    start: Instant,
}

impl Clock for RealClock {
    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    fn unix(&self) -> Duration {
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
    }

    fn asleep(&self) -> Duration {
        let of = |clock| Duration::try_from(clock_gettime(clock)).unwrap_or_default();
        of(ClockId::Boottime).saturating_sub(of(ClockId::Monotonic))
    }
}
