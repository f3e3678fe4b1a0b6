//! openraft's settings and timing.
//!
//! # Timing, as openraft computes it
//!
//! Below, `h` is the heartbeat interval and `[min, max)` is the range of the election timeout.
//!
//! - A *lease* is the time in which a follower helps no other node to become leader. It lasts
//!   `max`, on leader and followers. A follower renews the lease when a request of the leader
//!   *arrives*. The leader's lease runs from the *sending* of the newest request that a quorum has
//!   acknowledged.
//! - A follower acknowledges a request when the request's last entry is on its disk. A heartbeat
//!   names an entry that is there already. The leader sends no further heartbeat before the answer.
//! - A leader without a lease refuses writes (`LeaseExpired`) but stays leader. It accepts writes
//!   again when acknowledgements arrive ([`super::contact`]). So writes need a round trip to a
//!   quorum that is shorter than `max`.
//! - A follower campaigns when `lease + timeout` have passed since the leader's last request. It
//!   draws the timeout from `[min, max)` for each campaign. So it waits at least `max + min`, and
//!   at most `2 * max`.
//! - A campaign is a pre-vote, then a vote: two round trips and one fsync at each end. Then the new
//!   leader's first entry has to be committed.
//! - A campaign fails if the votes split or if voters refuse because their leases have not expired.
//!   The node campaigns again after another timeout. A campaign that is only slow gets more time
//!   ([`super::campaigns`]).
//! - If a campaigning node learns that a voter has a longer log, the node waits `2 * max` more, so
//!   that another follower campaigns first. A restarted node waits until any lease from before its
//!   restart has expired ([`super::lease`]).
//!
//! After the leader is killed, writes resume within `2 * max` plus a few round trips. If the first
//! campaign fails, they resume within `3 * max`. With the defaults these times are 0.9 s and 1.4 s.
//! Quire promises at most 3 s, and a median below 1 s. With three nodes, the typical time is the
//! sum of `max`, the shorter timeout of the two followers, and the time for the votes and for
//! clients to find the new leader. For this sum to stay below 1 s, `max` must not exceed 500 ms.
//! With a much smaller `max`, leases would expire while followers wait for slow disks.
//!
//! Measured time from killing the leader until writes resume. Each value is the median of 30 kills,
//! on two cores with ten other busy processes:
//!
//! - timeouts of 400 to 800 ms: 1.5 s
//! - timeouts of 250 to 500 ms: 0.96 s
//! - the defaults: 0.88 s, and no election in a minute of full load
//!
//! *Invariant*: only this module builds an openraft configuration.

use std::time::Duration;

use openraft::{Config, ConfigError, SnapshotPolicy};

use quire_base::millis;
use quire_base::planted::{Bug, planted};
use quire_config::Timeouts;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RaftTimeouts {
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    pub election_min: Duration,
    /// Longest election timeout (excluded). The lease is equally long.
    pub election_max: Duration,
}

impl From<&Timeouts> for RaftTimeouts {
    fn from(&Timeouts { heartbeat, election_min, election_max, .. }: &Timeouts) -> RaftTimeouts {
        RaftTimeouts { heartbeat, election_min, election_max }
    }
}

impl Default for RaftTimeouts {
    fn default() -> RaftTimeouts {
        RaftTimeouts::from(&Timeouts::default())
    }
}

/// Assumed largest difference in speed between the clocks of two nodes: one part in this many.
const LEASE_DRIFT_PARTS: u32 = 10;

/// Time for which a leader may rely on a granted `lease`: the lease minus the clock drift.
pub(crate) fn without_drift(lease: Duration) -> Duration {
    lease - lease / LEASE_DRIFT_PARTS
}

impl RaftTimeouts {
    /// Lease that each follower grants the leader.
    pub(crate) fn lease(&self) -> Duration {
        self.election_max
    }

    /// Time that a restarted node stays out of elections: one lease plus the clock drift.
    pub(crate) fn restart_wait(&self) -> Duration {
        self.lease() + self.lease() / LEASE_DRIFT_PARTS
    }

    /// Longest time from the last message of a killed leader to the second campaign.
    #[cfg(test)]
    fn failover_max(&self) -> Duration {
        self.lease() + 2 * self.election_max
    }
}

/// Builds openraft's configuration. Fails if the intervals contradict each other.
pub(crate) fn raft_config(timeouts: &RaftTimeouts) -> Result<Config, ConfigError> {
    Config {
        cluster_name: "quire".to_owned(),
        heartbeat_interval: millis(timeouts.heartbeat),
        election_timeout_min: millis(timeouts.election_min),
        election_timeout_max: millis(timeouts.election_max),

        // Must be off. With this setting a restarted leader would campaign at once, without a
        // pre-vote, and even if `Core` has forbidden its campaigns.
        enable_leader_restore: Some(planted(Bug::LeaderRestored)),
        // Without a pre-vote, a node back from a partition raises the term of a healthy cluster.
        enable_pre_vote: Some(true),
        // Damage that leaves zeros at the end of a log can look like a write that a crash cut
        // short. A follower drops such records at its start. So it may lack an entry that it
        // acknowledged. This setting lets the leader send that entry again. Otherwise replication
        // to this follower would stop until the next leader, and with debug assertions the leader
        // would panic.
        allow_log_reversion: Some(true),
        // openraft must not decide when to make a snapshot. This node reports each of its
        // checkpoints to openraft as a snapshot (`Core::report_checkpoint`).
        snapshot_policy: SnapshotPolicy::Never,
        // Stops openraft from purging by the number of entries. This node purges by bytes.
        max_in_snapshot_log_to_keep: u64::MAX,

        // Turns off openraft's quorum probe, which stops the heartbeats at each lapse of the lease.
        // That also happens in a healthy cluster. `super::quiet` waits until the leader is cut off.
        quorum_loss_probe_interval: None,

        // These counts can be high, because a request carries the entries of one read of the log,
        // and such a read is limited in bytes.
        max_payload_entries: 4096,
        max_append_entries: Some(4096),
        // The leader sends entries to followers while it still syncs them to its own disk. It reads
        // them from the log's cache.
        broadcast_submitted_on_append: Some(true),
        // The channel to the state machine is large, because applying entries may be slow for a
        // moment. If the channel were full, openraft would wait and send no heartbeats.
        state_machine_channel_size: Some(16_384),
        ..Config::default()
    }
    .validate()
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
    /// second must suffice for votes, the first entry and the client's search for the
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
