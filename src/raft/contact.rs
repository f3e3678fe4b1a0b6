//! Decides from the time since a node last heard its quorum or its leader whether it is cut off.
//!
//! After a short time, the leader's lease has *lapsed*. openraft then appends nothing until the
//! next answer. That is no fault: a lease runs from the sending of a heartbeat, so between distant
//! members it lapses before each answer.
//!
//! After about two seconds, the node is *cut off*, and reports that it knows no leader.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::type_config::alias::InstantOf;
use tokio::time::{sleep, timeout};

use super::core::Core;
use super::types::{Metrics, TypeConfig, leading_term};
use quire_base::limits;

/// Pause of a leader that waits for its lease.
const RENEWAL_PAUSE: Duration = Duration::from_millis(5);

/// True if openraft has appended nothing, only because the lease has lapsed.
pub(super) fn is_lapse(error: &ClientWriteError<TypeConfig>) -> bool {
    matches!(error, ClientWriteError::ForwardToLeader(to) if to.reason == ForwardReason::LeaseExpired)
}

/// Time since the sending of the last request that a quorum has answered. `None` if this node does
/// not lead, needs no answer, or has had none.
pub(super) fn quorum_answer_age(metrics: &Metrics) -> Option<Duration> {
    leading_term(metrics)?;
    let acked = metrics.last_quorum_acked.as_ref()?;
    has_other_voters(metrics).then(|| acked.into_inner().elapsed())
}

fn has_other_voters(metrics: &Metrics) -> bool {
    metrics.membership_config.membership().voter_ids().any(|id| id != metrics.id)
}

/// Returns the longest time that a healthy quorum leaves the leader without an answer: two round
/// trips.
pub(super) fn answer_age_max(config: &openraft::Config) -> Duration {
    limits::QUORUM_WAIT_MAX.max(2 * Duration::from_millis(config.election_timeout_max))
}

/// A leader's term, and the last request that a quorum has answered in it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct QuorumContact {
    pub term: u64,
    answered: Option<InstantOf<TypeConfig>>,
}

impl QuorumContact {
    pub(super) fn is_confirmed(self) -> bool {
        self.answered.is_some()
    }
}

impl Core {
    /// Returns `None` if this node does not lead, or needs no answer.
    pub(super) fn quorum_contact(&self) -> Option<QuorumContact> {
        let metrics = self.metrics.borrow_watched();
        let term = leading_term(&metrics).filter(|_| has_other_voters(&metrics))?;
        let answered = metrics.last_quorum_acked.as_ref().map(|sent| sent.into_inner());
        Some(QuorumContact { term, answered })
    }

    pub(crate) fn lease(&self) -> Duration {
        Duration::from_millis(self.raft.config().election_timeout_max)
    }

    /// True if this leader's lease may lapse before openraft handles the next request.
    pub(super) fn lease_may_lapse(&self) -> bool {
        quorum_answer_age(&self.metrics.borrow_watched()).is_some_and(|age| age > self.lease() / 2)
    }

    /// True if this leader's quorum has not answered for over two round trips. It may be cut off
    /// soon.
    pub(crate) fn is_quorum_late(&self) -> bool {
        quorum_answer_age(&self.metrics.borrow_watched()).is_some_and(|age| age > 2 * self.lease())
    }

    /// Waits until a quorum has renewed the lapsed lease. Returns false if that takes too long, or
    /// if this node does not lead in `term`.
    pub(super) async fn wait_for_lease(&self, term: u64) -> bool {
        let answer_age_max = answer_age_max(self.raft.config());
        let renewed = async {
            loop {
                // The next heartbeat is sent after the answer to the last, but its lease counts
                // from when it was triggered. So triggering it again gives a later expiry.
                let _ = self.raft.trigger().heartbeat().await;
                sleep(RENEWAL_PAUSE).await;
                match self.quorum_age(term) {
                    Some(age) if age < self.lease() => return true,
                    Some(age) if age < answer_age_max => {}
                    _ => return false,
                }
            }
        };
        timeout(answer_age_max, renewed).await.unwrap_or(false)
    }

    fn time_until_cut_off(&self) -> Duration {
        let metrics = self.metrics.borrow_watched();
        let answer_age = match &metrics.last_leader_contact {
            _ if leading_term(&metrics).is_some() => {
                quorum_answer_age(&metrics).unwrap_or_default()
            }
            Some(heard) => heard.into_inner().elapsed(),
            None => self.started.elapsed(),
        };
        self.cut_off_after().saturating_sub(answer_age)
    }

    /// Returns the time without contact after which a node is cut off. Writes that wait for the
    /// lease time out a heartbeat earlier. So their clients learn that nothing was written, before
    /// the rewind turns every open write into an unknown outcome.
    pub(super) fn cut_off_after(&self) -> Duration {
        let config = self.raft.config();
        answer_age_max(config) + Duration::from_millis(config.heartbeat_interval)
    }

    /// True if this node has heard no leader for too long or, as the leader, no quorum.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.time_until_cut_off().is_zero()
    }

    pub(crate) async fn wait_until_cut_off(&self) {
        while !self.is_cut_off() {
            sleep(self.time_until_cut_off()).await;
        }
    }

    /// Waits until this node is not cut off, or the core has ended.
    pub(crate) async fn wait_for_contact(&self) {
        let mut metrics = self.metrics.clone();
        while self.is_cut_off() && metrics.changed().await.is_ok() {}
    }
}
