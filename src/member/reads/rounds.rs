//! Queue of the reads that wait for the next *round*. In a round, a quorum confirms that this node
//! still leads. Lease reads can skip the round, unless the machine was suspended
//! ([`SuspendWatch`]).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::channel::oneshot;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::member::Failure;
use quire_base::threads::expect_requests;

/// With at least this many concurrent reads, a round waits for more reads.
const BATCHING_MIN: usize = 12;

/// Longest wait of a round for more reads.
const GATHER_MAX: Duration = Duration::from_millis(1);

pub(crate) struct QueuedRead {
    pub reply: oneshot::Sender<Result<u64, Failure>>,
    /// Set when the read runs on a follower.
    pub is_remote: bool,
}

#[derive(Default)]
struct ReadQueue {
    readers: Vec<QueuedRead>,
    /// The task that runs the rounds wakes when this many readers wait.
    wanted: usize,
}

#[derive(Default)]
pub(crate) struct Rounds {
    waiting: Mutex<ReadQueue>,
    wake: Notify,
    /// True while at least [`BATCHING_MIN`] clients read.
    is_batching: AtomicBool,
}

/// Record of the suspensions of this machine that this node has noticed.
#[derive(Default)]
pub(crate) struct SuspendWatch {
    /// Total time that the machine has been suspended.
    slept: Duration,
    /// Time when the last suspension was noticed, on the monotonic clock.
    since: Duration,
}

/// Shorter suspensions are ignored. The suspended time is the difference between two system clocks.
/// These clocks are not read at the same moment, so the difference varies a little.
const SLEEP_MIN: Duration = Duration::from_millis(10);

impl SuspendWatch {
    /// Returns true if the machine was not suspended during the last `age`. `slept` is its total
    /// suspended time. A lease can expire during a suspension, while the monotonic clock stands
    /// still.
    pub(crate) fn was_awake_for(&mut self, age: Duration, slept: Duration, now: Duration) -> bool {
        if slept > self.slept + SLEEP_MIN {
            *self = SuspendWatch { slept, since: now };
        }
        age <= now.saturating_sub(self.since)
    }
}

impl Rounds {
    pub(crate) fn join(&self, reader: QueuedRead) {
        let mut waiting = self.waiting.lock();
        waiting.readers.push(reader);
        if waiting.readers.len() == waiting.wanted {
            drop(waiting);
            self.wake.notify_one();
        }
    }

    pub(crate) fn batch_requests_if_busy(&self) {
        if self.is_batching.load(Ordering::Relaxed) {
            expect_requests();
        }
    }

    async fn until_waiting(&self, count: usize) {
        self.waiting.lock().wanted = count;
        while self.waiting.lock().readers.len() < count {
            self.wake.notified().await;
        }
        self.waiting.lock().wanted = 0;
    }

    /// Takes the readers of the next round. `last` is the number of readers in the previous round.
    /// A round costs as much processor time as several reads. So if many clients read, this
    /// function waits a moment until most of them have queued a read. It does not wait for all
    /// clients, because the cores would be idle meanwhile.
    pub(crate) async fn gather(&self, last: usize) -> Vec<QueuedRead> {
        let reader_count = last + self.waiting.lock().readers.len();
        self.is_batching.store(reader_count >= BATCHING_MIN, Ordering::Relaxed);
        if reader_count >= BATCHING_MIN {
            // After the timeout, the round begins with fewer readers.
            let _ =
                tokio::time::timeout(GATHER_MAX, self.until_waiting(reader_count * 3 / 4)).await;
        }
        self.until_waiting(1).await;
        std::mem::take(&mut self.waiting.lock().readers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_round_waits_only_for_a_crowd_and_only_for_a_moment() {
        for (last, readers, waits) in [(1, 1, false), (8, 1, false), (60, 1, true), (4, 40, false)]
        {
            let (rounds, began) = (Rounds::default(), tokio::time::Instant::now());
            (0..readers).for_each(|_| {
                rounds.join(QueuedRead { reply: oneshot::channel().0, is_remote: false })
            });
            assert_eq!(rounds.gather(last).await.len(), readers);
            assert_eq!(began.elapsed(), GATHER_MAX * u32::from(waits));
        }
    }

    /// A leader's machine is suspended for a minute, and its clock stops. Another node may have led
    /// meanwhile, so the lease is void.
    #[test]
    fn what_a_quorum_said_before_the_machine_slept_counts_no_more() {
        let ms = Duration::from_millis;
        let mut awake = SuspendWatch::default();
        assert!(awake.was_awake_for(ms(100), ms(0), ms(5000)));
        assert!(!awake.was_awake_for(ms(100), ms(60_000), ms(5010)));
        assert!(!awake.was_awake_for(ms(150), ms(60_001), ms(5060)));
        assert!(awake.was_awake_for(ms(40), ms(60_000), ms(5060)));
    }
}
