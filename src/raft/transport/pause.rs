//! Batches the entries for a follower that the quorum does not need.
//!
//! The [append client](super::append) of such a follower *pauses*: it takes no request from
//! openraft. So the next entries share one request, and one sync on the follower. A pause lasts
//! while commits go on without the follower.
//!
//! *Invariant*: one client of a leader pauses at a time, so that the other peers can form a quorum.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, Sleep};

use crate::raft::types::RaftLogId;

/// A pause ends this long after the last commit. So if the quorum suddenly needs the follower, or a
/// reader waits there, that is the longest delay.
const PAUSE: Duration = Duration::from_millis(2);

/// Longest pause, and so the greatest lag that pausing causes.
const PAUSE_MAX: Duration = Duration::from_millis(10);

/// What the append clients of one node share.
#[derive(Default)]
pub(crate) struct Pauses(Mutex<State>);

#[derive(Default)]
struct State {
    committed: Option<RaftLogId>,
    read_at: Option<Instant>,
    running: Option<PauseDeadline>,
}

struct PauseDeadline {
    until: Instant,
    /// No commit moves `until` beyond this.
    limit: Instant,
}

impl Pauses {
    /// Begins a pause after a request that left at `sent`, unless another client pauses.
    pub(crate) fn begin(self: &Arc<Self>, sent: Instant) -> Option<Pause> {
        let (running, until) = (&mut self.0.lock().running, sent + PAUSE);
        running.is_none().then(|| {
            *running = Some(PauseDeadline { until, limit: sent + PAUSE_MAX });
            Pause { pauses: self.clone(), timer: Box::pin(tokio::time::sleep_until(until)) }
        })
    }

    /// Records the commit index of a request to any peer. A new commit makes the pause longer.
    pub(crate) fn record_commit(&self, committed: Option<RaftLogId>) {
        let state = &mut *self.0.lock();
        if committed <= state.committed {
            return;
        }
        state.committed = committed;
        let now = Instant::now();
        let reader_waits = state.read_at.is_some_and(|at| now < at + PAUSE_MAX);
        if let Some(running) = state.running.as_mut().filter(|_| !reader_waits) {
            running.until = running.limit.min(now + PAUSE);
        }
    }

    /// Records that a reader on a follower waits for the newest entries, and then for their commit.
    pub(crate) fn record_reader(&self) {
        self.0.lock().read_at = Some(Instant::now());
    }
}

/// Dropping it lets another client pause.
pub(crate) struct Pause {
    pauses: Arc<Pauses>,
    /// Is moved only when it has fired, because a reset costs system calls.
    timer: Pin<Box<Sleep>>,
}

impl Pause {
    pub(crate) async fn end(&mut self) {
        loop {
            self.timer.as_mut().await;
            let until = self.pauses.0.lock().running.as_ref().map(|running| running.until);
            let Some(until) = until.filter(|until| *until > Instant::now()) else { return };
            self.timer.as_mut().reset(until);
        }
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.pauses.0.lock().running = None;
    }
}

#[cfg(test)]
mod tests {
    use quire_store::log::LogId;

    use super::*;
    use crate::raft::types::raft_log_id;

    /// Returns the milliseconds of a pause. After each, a request reports `committed` of that time.
    async fn length(committed: fn(u64) -> u64, reader_at: Option<u64>) -> u128 {
        let (pauses, began) = (Arc::new(Pauses::default()), Instant::now());
        let mut pause = pauses.begin(began).unwrap();
        for ms in 1.. {
            tokio::select! {
                biased;
                () = pause.end() => break,
                () = tokio::time::sleep(Duration::from_millis(1)) => {}
            }
            pauses.record_commit(Some(raft_log_id(LogId { term: 1, index: committed(ms) })));
            if reader_at == Some(ms) {
                pauses.record_reader();
            }
        }
        began.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_lasts_while_the_quorum_commits_and_no_reader_waits() {
        assert_eq!(length(|ms| ms, None).await, 10);
        assert_eq!(length(|ms| ms.min(4), None).await, 6);
        assert_eq!(length(|ms| ms, Some(3)).await, 5);
    }
}
