//! A leader without a quorum lets the others elect.
//!
//! Each of its requests renews a follower's lease, and that follower helps no other node to lead.
//! In a partial partition, the remaining majority may need that follower's vote. So a leader that
//! is cut off goes *quiet* for a whole election: it sends no append, heartbeat or snapshot. Then it
//! sends again, because it may have the only complete log.
//!
//! *Invariant*: any answer of a quorum, however late, ends a quiet period and postpones the next
//! one.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::contact::QuorumContact;
use super::core::Core;
use super::types::{RaftVote, log_vote};

/// Length of a quiet period. The followers' leases and timeouts take two leases, and the rest
/// allows for a candidate that yields to another one ([`super::campaigns`]).
const QUIET_LEASES: u32 = 8;

/// The term in which this node is a quiet leader, if any. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct QuietPeriod(Arc<watch::Sender<Option<u64>>>);

impl QuietPeriod {
    /// Waits until the leader with this vote may send.
    pub(super) async fn wait_for_end(&self, vote: &RaftVote) {
        let term = Some(log_vote(vote).term);
        if *self.0.borrow() == term {
            // This cannot fail, because we hold the sender.
            let _ = self.0.subscribe().wait_for(|quiet| *quiet != term).await;
        }
    }

    /// Waits until the leader with this vote must not send.
    pub(super) async fn wait_for_start(&self, vote: &RaftVote) {
        let term = Some(log_vote(vote).term);
        let _ = self.0.subscribe().wait_for(|quiet| *quiet == term).await;
    }

    /// Makes this node alternate between sending and quiet whenever it leads without a quorum.
    pub(crate) async fn alternate(self, core: Core) {
        loop {
            let Some(contact) = core.quorum_contact() else {
                sleep(check_every(&core)).await;
                continue;
            };

            // Before their first answer, the followers must store the new leader's vote.
            let patience = core.cut_off_after() * if contact.is_confirmed() { 1 } else { 2 };
            if stays_unanswered(&core, contact, patience).await {
                tracing::debug!(term = contact.term, "no quorum answers: letting the others elect");
                self.0.send_replace(Some(contact.term));
                stays_unanswered(&core, contact, core.lease() * QUIET_LEASES).await;
                self.0.send_replace(None);
            }
        }
    }
}

fn check_every(core: &Core) -> Duration {
    core.lease() / 2
}

/// Waits for `time`, and returns true if nothing has changed `contact`. It counts its checks, and
/// reads no clock: a process that was frozen has not given its quorum any time to answer.
async fn stays_unanswered(core: &Core, contact: QuorumContact, time: Duration) -> bool {
    let step = check_every(core);
    let mut waited = Duration::ZERO;
    while waited < time {
        sleep(step).await;
        waited += step;
        if core.quorum_contact() != Some(contact) {
            return false;
        }
    }
    true
}
