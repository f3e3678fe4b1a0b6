//! openraft's settings and timing.
//!
//! # Timing, as openraft computes it
//!
//! With `h` the heartbeat interval, `[min, max)` the election timeout and a tick every `h * 13/64`:
//!
//! - The *lease* lasts `max`, on leader and followers. A follower renews it when a request of the
//!   leader *arrives*. The leader's lease runs from the *sending* of the newest request that a
//!   quorum has acknowledged.
//! - A follower acknowledges a request, even a heartbeat, only after all earlier appends are on its
//!   disk.
//! - A leader without a lease refuses writes (`LeaseExpired`) but stays leader. It accepts writes
//!   again when acknowledgements arrive.
//! - A follower campaigns when `lease + timeout` have passed since the leader's last request. It
//!   draws the timeout from `[min, max)` for each campaign. So it waits at least `max + min`, and
//!   at most `2 * max` and a tick.
//! - A campaign is a pre-vote, then a vote: two round trips and one fsync at each end. Then the new
//!   leader's first entry has to be committed.
//! - A campaign fails if the votes split or a lease refuses it. The node repeats it after another
//!   timeout.
//! - A node that has seen a longer log in a campaign waits `2 * max` more, so that another follower
//!   campaigns first. A restarted node waits until its guard ends ([`super::lease`]).
//!
//! After the leader is killed, writes resume within `2 * max` plus a few round trips. If the first
//! campaign fails, they resume within `3 * max`. By default this is 0.9 s and 1.4 s, and the node
//! promises 3 s. The median is a sum: `max`, the shorter timeout of the two followers, and the time
//! for votes and clients. The median must stay below the promised 1 s, so `max` must not exceed 0.5
//! s. A much smaller `max` breaks leases on machines with slow disks.
//!
//! Measured medians of 30 kills each, on two cores with ten other busy processes:
//!
//! - timeouts of 400 to 800 ms: 1.5 s
//! - timeouts of 250 to 500 ms: 0.96 s
//! - the defaults: 0.88 s, and no election in a minute of full load
//!
//! *Invariant*: only this module builds an openraft configuration.

use std::time::Duration;

use openraft::{Config, ConfigError, SnapshotPolicy};

use quire_base::planted::{Bug, planted};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    pub election_min: Duration,
    /// Longest election timeout (excluded). The lease is equally long.
    pub election_max: Duration,
}

impl Default for RaftTimeouts {
    fn default() -> RaftTimeouts {
        RaftTimeouts {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(450),
        }
    }
}

/// Assumed largest difference in speed between the clocks of two nodes: one part in this many.
const LEASE_DRIFT_PARTS: u32 = 10;

/// Time for which a leader may rely on a granted `lease`.
pub(crate) fn without_drift(lease: Duration) -> Duration {
    lease - lease / LEASE_DRIFT_PARTS
}

impl RaftTimeouts {
    /// Lease that each follower grants the leader.
    pub fn lease(&self) -> Duration {
        self.election_max
    }

    /// Time that a restarted node stays out of elections: one lease plus the clock drift.
    pub fn lease_guard(&self) -> Duration {
        self.lease() + self.lease() / LEASE_DRIFT_PARTS
    }

    /// Longest time from the last message of a killed leader to the second campaign.
    #[cfg(test)]
    fn failover_max(&self) -> Duration {
        self.lease() + 2 * self.election_max + self.heartbeat * 13 / 64
    }
}

/// Builds openraft's configuration. Fails if the intervals contradict each other.
pub(crate) fn raft_config(timeouts: &RaftTimeouts) -> Result<Config, ConfigError> {
    Config {
        cluster_name: "quire".to_owned(),
        heartbeat_interval: millis(timeouts.heartbeat),
        election_timeout_min: millis(timeouts.election_min),
        election_timeout_max: millis(timeouts.election_max),

        // Safety: a restored leader would continue in its old term with its old first entry. Its
        // linearizable reads could then miss acknowledged writes.
        enable_leader_restore: Some(planted(Bug::LeaderRestored)),
        // Without a pre-vote, a node back from a partition raises the term of a healthy cluster.
        enable_pre_vote: Some(true),
        // A follower cannot tell a damaged last record from one that was cut off. So it may start
        // without an entry that it acknowledged. This setting lets the leader send that entry
        // again. Otherwise replication to this follower would stop until the next leader, and with
        // debug assertions the leader would panic.
        allow_log_reversion: Some(true),
        // This node asks for snapshots itself: a snapshot is its last checkpoint.
        snapshot_policy: SnapshotPolicy::Never,
        // Stops openraft from purging by the number of entries. This node purges by bytes.
        max_in_snapshot_log_to_keep: u64::MAX,

        // After the loss of a quorum openraft's quorum probe would stop heartbeats and force an
        // election. It would do so even if both followers only wait for their disks.
        quorum_loss_probe_interval: None,

        // One request carries the entries of one read of the log, which is bounded by bytes.
        max_payload_entries: 4096,
        max_append_entries: Some(4096),
        // Replication reads from the log's cache while the append is being synced.
        broadcast_submitted_on_append: Some(true),
        // Apply may be slow for a moment. A full channel would stop heartbeats.
        state_machine_channel_size: Some(16_384),
        ..Config::default()
    }
    .validate()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_safety_needs_is_set() {
        let config = raft_config(&RaftTimeouts::default()).unwrap();
        assert_eq!(config.enable_leader_restore, Some(false));
        assert_eq!(config.enable_pre_vote, Some(true));
        assert_eq!(config.allow_log_reversion, Some(true));
        assert_eq!(config.snapshot_policy, SnapshotPolicy::Never);
    }

    #[test]
    fn writes_come_back_within_three_seconds_of_a_kill() {
        let left = Duration::from_secs(3) - RaftTimeouts::default().failover_max();
        assert!(left >= Duration::from_millis(500), "{left:?} left for votes and the first entry");
    }

    /// A typical failover takes the lease and the shorter timeout of two followers. The rest of the
    /// second must suffice for a tick, votes, the first entry and the client's search for the
    /// leader.
    #[test]
    fn in_the_middle_they_come_back_within_a_second() {
        let timeouts = RaftTimeouts::default();
        let spread = timeouts.election_max - timeouts.election_min;
        let campaign = timeouts.lease() + timeouts.election_min + spread / 3;
        let left = Duration::from_secs(1) - campaign;
        assert!(left >= Duration::from_millis(150), "{left:?} left");
    }

    #[test]
    fn timeouts_that_make_no_sense_are_refused() {
        let timeouts =
            RaftTimeouts { election_min: Duration::from_millis(50), ..RaftTimeouts::default() };
        assert!(raft_config(&timeouts).is_err());
    }
}
