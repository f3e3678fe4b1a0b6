//! Settings of an engine.

use std::num::NonZero;
use std::time::Duration;

/// Settings of a database's pool of connections. A zero selects the default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolOptions {
    /// Most connections that stay open while unused. Default: the number of cores.
    pub idle_max: usize,
    /// Most open connections. Default: ten for each core.
    pub open_max: usize,
    /// Age after which a connection is closed. Default: 10 minutes.
    pub lifetime_max: Duration,
    /// Time limit of an attempt, and the time after which no retry begins. Default: 15 s.
    /// A third of it is the time limit for a new connection.
    pub timeout: Duration,
    /// Interval at which a watch polls, if the engine does not report commits. Default: 100 ms.
    pub poll_every: Duration,
}

impl Default for PoolOptions {
    fn default() -> PoolOptions {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        PoolOptions {
            idle_max: cores,
            open_max: 10 * cores,
            lifetime_max: Duration::from_secs(10 * 60),
            timeout: Duration::from_secs(15),
            poll_every: Duration::from_millis(100),
        }
    }
}

impl PoolOptions {
    /// Replaces each zero by its default.
    #[must_use]
    pub fn or_default(self) -> PoolOptions {
        fn or<T: Default + PartialEq>(given: T, default: T) -> T {
            if given == T::default() { default } else { given }
        }
        let default = PoolOptions::default();
        PoolOptions {
            idle_max: or(self.idle_max, default.idle_max),
            open_max: or(self.open_max, default.open_max),
            lifetime_max: or(self.lifetime_max, default.lifetime_max),
            timeout: or(self.timeout, default.timeout),
            poll_every: or(self.poll_every, default.poll_every),
        }
    }
}
