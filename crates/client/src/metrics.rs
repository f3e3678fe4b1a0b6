//! Counters of a client: searches, retries, redirects, waits, connections, unknown outcomes.
//!
//! With the feature `metrics` the counters also go to the recorder of the crate `metrics`. There
//! they are summed over all clients of the process, as `quire_client_calls` and so on.
//!
//! *Invariant*: counting never waits and never fails. A counter never decreases.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        #[derive(Debug)]
        pub(super) struct Counters {
            $(pub(super) $name: Count,)*
            pub(super) open: Arc<AtomicU64>,
        }

        impl Default for Counters {
            fn default() -> Counters {
                let name = |name| Count { name, value: AtomicU64::new(0) };
                Counters {
                    $($name: name(concat!("quire_client_", stringify!($name))),)*
                    open: Arc::default(),
                }
            }
        }

        /// Snapshot of the counters of a client since its start.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Metrics {
            $($(#[$doc])* pub $name: u64,)*
            /// Connections that are open now: in use by a call, idle in the pool, or in use to find
            /// the leader or the members.
            pub connections_open: u64,
            /// Connections that are idle in the pool now.
            pub connections_idle: u64,
        }

        impl Counters {
            pub(super) fn snapshot(&self, idle: usize) -> Metrics {
                Metrics {
                    $($name: self.$name.get(),)*
                    connections_open: self.open.load(Ordering::Relaxed),
                    connections_idle: u64::try_from(idle).unwrap_or(u64::MAX),
                }
            }
        }
    };
}

counters! {
    /// Calls: statements and administrative requests. Retries do not count.
    calls,
    /// Attempts of calls after their first attempt.
    retries,
    /// Searches for the leader.
    searches,
    /// Searches that found no leader.
    searches_failed,
    /// Answers in which a node named another node as the leader.
    redirects,
    /// Lists of members received from a leader.
    refreshes,
    /// Calls that waited for a connection of the pool.
    pool_waits,
    /// Calls that failed because too many calls waited already.
    pool_refusals,
    /// Connections dialled.
    dials,
    /// Statements that the client tried to interrupt, because the caller stopped waiting for them.
    cancels,
    /// Reads that went to a member picked by [`ReadFrom::Any`](super::ReadFrom).
    spread_reads,
    /// Reads counted in `spread_reads` that failed on the picked member and were retried.
    spread_fallbacks,
    /// Calls that ended with [`OutcomeUnknown`](super::DriverError::OutcomeUnknown).
    outcomes_unknown,
    /// Runs of transaction closures after their first run.
    transaction_retries,
}

#[derive(Debug)]
pub(super) struct Count {
    /// Name under which the counter is reported to the crate `metrics`.
    #[cfg_attr(not(feature = "metrics"), expect(dead_code, reason = "only that crate needs it"))]
    name: &'static str,
    value: AtomicU64,
}

impl Count {
    pub(super) fn add(&self) {
        self.value.fetch_add(1, Ordering::Relaxed);
        #[cfg(feature = "metrics")]
        ::metrics::counter!(self.name).increment(1);
    }

    pub(super) fn get(&self) -> u64 {
        self.value.load(Ordering::Relaxed)
    }
}

#[cfg(feature = "metrics")]
const CONNECTIONS_OPEN: &str = "quire_client_connections_open";

/// Guard that counts one connection as open.
#[derive(Debug)]
pub(super) struct OpenConnectionGuard(Arc<AtomicU64>);

impl OpenConnectionGuard {
    pub(super) fn new(counters: &Counters) -> OpenConnectionGuard {
        counters.dials.add();
        counters.open.fetch_add(1, Ordering::Relaxed);
        #[cfg(feature = "metrics")]
        ::metrics::gauge!(CONNECTIONS_OPEN).increment(1.0);
        OpenConnectionGuard(counters.open.clone())
    }
}

impl Drop for OpenConnectionGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
        #[cfg(feature = "metrics")]
        ::metrics::gauge!(CONNECTIONS_OPEN).decrement(1.0);
    }
}
