//! The answers that the clients of a run got, as a history for the checkers.
//!
//! *Invariant*: an operation that is recorded as `Refused` certainly had no effect. An operation
//! that is recorded as `Done` certainly took effect. All other operations are `Unknown`. An error
//! that no injected fault explains is called a *surprise*, and each surprise fails the run.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use parking_lot::Mutex;
use quire_client::DriverError;
use rustix::time::{ClockId, clock_gettime};

use crate::check::{Event, Outcome};

/// SQLITE_FULL: the code with which a node refuses writes when its disk is full.
pub(crate) const FULL: u64 = 13;

/// Limit of stored surprises. One is enough to fail a run.
const SURPRISES_MAX: usize = 20;

/// Returns the nanoseconds of the machine's monotonic clock, which all processes share.
pub fn now_nanos() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let (seconds, nanos) = (u64::try_from(now.tv_sec), u64::try_from(now.tv_nsec));
    seconds.unwrap_or(0) * 1_000_000_000 + nanos.unwrap_or(0)
}

pub struct Ledger<Op> {
    start: u64,
    clients: AtomicU32,
    events: Mutex<Vec<Event<Op>>>,
    /// Call time and return time of the acknowledged write with the latest call time.
    newest: Mutex<(u64, u64)>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    surprises: Mutex<Vec<String>>,
}

/// Returns the outcome of an operation that failed with `error`. Returns `None` if no injected
/// fault explains the error.
pub fn outcome_of(error: &DriverError) -> Option<Outcome> {
    match error {
        DriverError::OutcomeUnknown { .. } => Some(Outcome::Unknown),
        DriverError::NoLeader { .. }
        | DriverError::TransactionLost { .. }
        | DriverError::Member { .. }
        | DriverError::TimedOut(_)
        | DriverError::Overloaded { .. }
        | DriverError::StreamBroken { .. } => Some(Outcome::Refused),
        DriverError::Sqlite { code: FULL, .. } => Some(Outcome::Refused),
        error if error.is_busy() => Some(Outcome::Refused),
        _ => None,
    }
}

impl<Op: Clone> Ledger<Op> {
    pub fn new() -> Ledger<Op> {
        Ledger {
            start: now_nanos(),
            clients: AtomicU32::new(1),
            events: Mutex::default(),
            newest: Mutex::default(),
            counts: Mutex::default(),
            surprises: Mutex::default(),
        }
    }

    /// Returns the ledger's start time on the clock of [`now_nanos`].
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Returns the nanoseconds since the ledger's beginning.
    pub fn now(&self) -> u64 {
        now_nanos().saturating_sub(self.start)
    }

    /// Returns a client number that was never used before.
    pub fn new_client(&self) -> u32 {
        self.clients.fetch_add(1, Ordering::Relaxed)
    }

    pub fn push(&self, event: Event<Op>, writes: bool) {
        let what = match (writes, event.outcome) {
            (false, Outcome::Done) => "reads",
            (false, _) => "failed reads",
            (true, Outcome::Done) => "acknowledged",
            (true, Outcome::Refused) => "refused",
            (true, Outcome::Unknown) => "unknown",
        };
        self.count(what, 1);
        if writes {
            self.count("attempted", 1);
        }
        if writes && event.outcome == Outcome::Done {
            let mut newest = self.newest.lock();
            if newest.0 <= event.called {
                *newest = (event.called, event.returned);
            }
        }
        self.events.lock().push(event);
    }

    pub fn count(&self, what: &'static str, more: u64) {
        *self.counts.lock().entry(what).or_default() += more;
    }

    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.counts.lock().clone()
    }

    /// Records an error that no fault explains.
    pub fn surprise(&self, what: String) {
        let mut surprises = self.surprises.lock();
        if surprises.len() < SURPRISES_MAX {
            surprises.push(what);
        }
    }

    pub fn surprises(&self) -> Vec<String> {
        self.surprises.lock().clone()
    }

    /// Takes the history out of the ledger.
    pub fn take(&self) -> Vec<Event<Op>> {
        std::mem::take(&mut *self.events.lock())
    }

    /// Returns the time from `since` to the acknowledgement of a write that was called later.
    /// Returns an error if none is acknowledged within `within`.
    pub async fn acknowledged_since(&self, since: u64, within: Duration) -> Result<Duration> {
        loop {
            let (called, returned) = *self.newest.lock();
            if called >= since {
                return Ok(Duration::from_nanos(returned.saturating_sub(since)));
            }
            if Duration::from_nanos(self.now().saturating_sub(since)) > within {
                bail!("no write was acknowledged within {} s", within.as_secs());
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

impl<Op: Clone> Default for Ledger<Op> {
    fn default() -> Ledger<Op> {
        Ledger::new()
    }
}
