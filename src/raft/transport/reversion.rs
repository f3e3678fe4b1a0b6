//! Drops a peer's late answers after the peer has lost entries.
//!
//! A follower can restart without the end of its log (decision 10). It then reports a conflict for
//! an entry that it has acknowledged, and the leader resets its progress. But heartbeats, entries
//! and snapshots use separate connections. So an acknowledgement from before the restart can arrive
//! after that conflict. openraft would count the lost entries for a quorum again.
//!
//! *Invariant*: a success counts only if its exchange began after the last reversion was seen.

use parking_lot::Mutex;

use crate::raft::types::RaftLogId;

#[derive(Default)]
pub(crate) struct Reversions(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    count: u64,
    /// Highest index that the peer has acknowledged since the last reversion.
    acknowledged: Option<u64>,
}

/// Error: the peer may have lost the entries since it sent this answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the answer is from before the peer lost log entries")]
pub(crate) struct Outdated;

impl Reversions {
    /// Number of reversions so far. An exchange reads it before it sends its first request.
    pub(crate) fn count(&self) -> u64 {
        self.0.lock().count
    }

    /// Notes that the peer has acknowledged `last`, in an exchange that began at count `began`.
    pub(super) fn note_success(&self, began: u64, last: Option<RaftLogId>) -> Result<(), Outdated> {
        let mut seen = self.0.lock();
        if seen.count != began {
            return Err(Outdated);
        }
        seen.acknowledged = seen.acknowledged.max(last.map(|id| id.index));
        Ok(())
    }

    /// Notes that the peer lacks the entry `missing`. Only an acknowledged entry makes that a
    /// reversion. Other conflicts repeat during a snapshot, which must still be able to succeed.
    pub(super) fn note_conflict(&self, missing: RaftLogId) {
        let mut seen = self.0.lock();
        if Some(missing.index) <= seen.acknowledged {
            *seen = Seen { count: seen.count + 1, acknowledged: None };
        }
    }
}
