//! Keeps a restarted node out of elections until its earlier lease has expired. A follower that
//! hears from the leader grants it a lease, in memory. For that time the follower helps no other
//! node to become leader. The leader relies on this when it answers lease reads.
//!
//! A restarted node has forgotten its leases. openraft assumes a fresh lease only if the node was a
//! follower, and leaves no room for clock drift. So [`LeaseGuard`] keeps every node out of
//! elections for the length of a lease plus the clock drift. The node refuses votes, pre-votes and
//! leader transfers. It also sends no requests for votes. A candidate counts its own vote, and that
//! vote could break the lease too.
//!
//! A node without log and vote has granted no lease, so it does not wait. The only voter of a
//! cluster sends no requests for votes, so the guard does not delay its election.
//!
//! *Invariant*: only this module decides if a lease from before the restart may still be valid.
//! [`super::transport::network`] and [`super::transport::peers`] check the guard before they send
//! or handle a request for a vote.

use std::sync::Arc;
use std::time::Duration;

use super::config::RaftTimeouts;
use quire_base::Clock;
use quire_base::planted::{Bug, planted};

/// Keeps a restarted node out of elections for the length of a lease.
pub(crate) struct LeaseGuard {
    clock: Arc<dyn Clock>,
    until: Duration,
}

/// Error: this node restarted recently and must not vote yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node restarted a moment ago: it takes no part in elections for another {} ms",
    left.as_millis()
)]
pub(crate) struct LeaseOutstanding {
    pub left: Duration,
}

impl LeaseGuard {
    /// Begins the guard at the start of a node. `uninitialised`: the node has neither log nor vote.
    pub(crate) fn at_start(
        clock: Arc<dyn Clock>,
        timeouts: &RaftTimeouts,
        uninitialised: bool,
    ) -> LeaseGuard {
        let free = uninitialised || planted(Bug::LeaseForgotten);
        let wait = if free { Duration::ZERO } else { timeouts.restart_wait() };
        let until = clock.monotonic() + wait;
        LeaseGuard { clock, until }
    }

    /// Fails while a lease that this node granted before its restart may still be valid.
    pub(crate) fn check(&self) -> Result<(), LeaseOutstanding> {
        match self.until.checked_sub(self.clock.monotonic()) {
            Some(left) if !left.is_zero() => Err(LeaseOutstanding { left }),
            _ => Ok(()),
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
            Duration::from_millis(self.0.load(Ordering::SeqCst))
        }
        fn unix(&self) -> Duration {
            self.monotonic()
        }
    }

    #[test]
    fn a_restarted_node_waits_a_lease_and_the_drift() {
        let clock = Arc::new(Hand(AtomicU64::new(5_000)));
        let timeouts = RaftTimeouts::default();
        let guard = LeaseGuard::at_start(clock.clone(), &timeouts, false);
        assert_eq!(guard.check(), Err(LeaseOutstanding { left: Duration::from_millis(495) }));
        clock.0.store(5_494, Ordering::SeqCst);
        assert!(guard.check().is_err());
        clock.0.store(5_495, Ordering::SeqCst);
        assert_eq!(guard.check(), Ok(()));
    }

    #[test]
    fn a_fresh_node_waits_for_nothing() {
        let clock = Arc::new(Hand(AtomicU64::new(0)));
        assert_eq!(LeaseGuard::at_start(clock, &RaftTimeouts::default(), true).check(), Ok(()));
    }
}
