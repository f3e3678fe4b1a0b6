//! Checks of the read levels. *Linearizable*: a quorum round confirms the leadership. Reads share
//! rounds, and each read waits for a round that began after it arrived. *Lease*: a quorum answered
//! so recently that no other leader can exist, if clock drift is bounded. If the lease has run out,
//! a round confirms the leadership.
//!
//! *Invariant*: a linearizable read depends on no clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use super::database::Database;
use super::{Failure, Member};
use crate::raft::config::without_drift;
use crate::raft::messages::Question;
use quire_base::planted::{Bug, planted};
use quire_base::threads::expect_requests;
use quire_base::wake_pipe::woken_by_pipe;
use quire_base::{DatabaseName, Freshness, ReadLevel};

/// Number of concurrent reads from which a round waits for more of them.
const CROWD_MIN: usize = 12;

/// Longest wait of a round for more reads.
const GATHER_MAX: Duration = Duration::from_millis(1);

/// Time limit of [`Member::try_to_catch_up`].
const CATCH_UP_MAX: Duration = Duration::from_secs(1);

type Reader = oneshot::Sender<Result<u64, Failure>>;

#[derive(Default)]
struct Waiting {
    readers: Vec<Reader>,
    /// Number of readers at which the task of the rounds is woken.
    wanted: usize,
}

#[derive(Default)]
pub struct Rounds {
    waiting: Mutex<Waiting>,
    wake: Notify,
    /// True while at least [`CROWD_MIN`] clients read.
    is_crowded: AtomicBool,
    /// True once everything applied before the last stop is applied again.
    recovered: watch::Sender<bool>,
    /// Start of the last confirmation for a bounded local read, on the monotonic clock.
    fresh_at: Mutex<Option<Duration>>,
    awake: Mutex<Awake>,
}

/// Time since which this machine has not been suspended, as far as this node noticed.
#[derive(Default)]
struct Awake {
    /// Total time that the machine has been suspended.
    slept: Duration,
    /// End of the last suspension, on the monotonic clock.
    since: Duration,
}

/// Shorter suspensions are ignored: the system's two clocks are not read at the same moment.
const SLEEP_MIN: Duration = Duration::from_millis(10);

impl Awake {
    /// True if the machine was awake for the last `age`. Leases run out while it is suspended.
    fn for_the_last(&mut self, age: Duration, slept: Duration, now: Duration) -> bool {
        if slept > self.slept + SLEEP_MIN {
            *self = Awake { slept, since: now };
        }
        age <= now.saturating_sub(self.since)
    }
}

impl Rounds {
    fn join(&self, reader: Reader) {
        let mut waiting = self.waiting.lock();
        waiting.readers.push(reader);
        if waiting.readers.len() == waiting.wanted {
            drop(waiting);
            self.wake.notify_one();
        }
    }

    fn expect_the_crowd(&self) {
        if self.is_crowded.load(Ordering::Relaxed) {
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

    /// Takes the readers of the next round. `last` is the size of the round that has just ended. A
    /// round costs as much processor time as several reads. So if many clients read, it waits a
    /// moment for most of them.
    async fn gather(&self, last: usize) -> Vec<Reader> {
        let crowd = last + self.waiting.lock().readers.len();
        self.is_crowded.store(crowd >= CROWD_MIN, Ordering::Relaxed);
        if crowd >= CROWD_MIN {
            // After the timeout, the round begins with fewer readers.
            let _ = tokio::time::timeout(GATHER_MAX, self.until_waiting(crowd * 7 / 8)).await;
        }
        self.until_waiting(1).await;
        std::mem::take(&mut self.waiting.lock().readers)
    }
}

pub fn spawn_rounds(member: &Arc<Member>) -> JoinHandle<()> {
    let member = member.clone();
    tokio::spawn(async move {
        let mut last = 0;
        loop {
            let waiting = member.reads.gather(last).await;
            last = waiting.len();
            let limit = member.options.commit_timeout;
            let round = tokio::time::timeout(limit, member.core.read_index());
            let index = match round.await {
                Ok(Ok(index)) => Some(index),
                Ok(Err(_)) | Err(_) => None,
            };
            for reader in waiting {
                // An error means that the reader has gone.
                let _ = reader.send(index.ok_or(Failure::NotLeader));
            }
        }
    })
}

/// Starts the task that waits until everything applied before the last stop is applied again.
/// Before that, a local read could return older data than the node has served.
pub fn spawn_recovery(member: &Arc<Member>) -> JoinHandle<()> {
    let member = member.clone();
    tokio::spawn(async move {
        while let Some(recovered) = member.core.recovered().await {
            if recovered {
                member.reads.recovered.send_replace(true);
                return;
            }
        }
    })
}

impl Member {
    /// Confirms by a quorum that this node leads, and that everything committed before is applied
    /// here. Returns the index of the last such entry.
    pub async fn confirm_by_quorum(&self) -> Result<u64, Failure> {
        self.leading_term()?;
        if planted(Bug::StaleRead) {
            return Ok(self.core.applied_index().unwrap_or(0));
        }
        let (sender, receiver) = oneshot::channel();
        self.reads.join(sender);
        self.reads.expect_the_crowd();
        let confirmed = woken_by_pipe(receiver).await;
        // The thread has slept meanwhile, or this is another thread.
        self.reads.expect_the_crowd();
        confirmed.unwrap_or(Err(Failure::NotLeader))
    }

    /// On a follower: asks the leader for a new quorum round, and waits until its index is applied.
    pub async fn confirm_by_leader(&self) -> Result<(), Failure> {
        let Some((id, address)) = self.leadership().leader.filter(|(id, _)| *id != self.id) else {
            return Err(Failure::NotLeader);
        };
        let limit = self.options.commit_timeout;
        let asked = self.network.call(id, &address, Question::ReadIndex, Bytes::new(), limit).await;
        let answer = asked.map_err(|error| {
            tracing::debug!(leader = id, %error, "the leader gave no read index");
            Failure::NotLeader
        })?;
        let bytes: [u8; 8] = answer.as_ref().try_into().map_err(|_| Failure::NotLeader)?;
        if self.core.wait_applied(u64::from_le_bytes(bytes), limit).await {
            Ok(())
        } else {
            Err(Failure::NotLeader)
        }
    }

    /// Finds a database for reads at `level`. "No such database" is the result of a read, too: the
    /// entry that creates it may be acknowledged and not yet applied here.
    pub async fn find_on_follower(
        &self,
        name: &DatabaseName,
        level: Freshness,
    ) -> Result<Option<Arc<Database>>, Failure> {
        if self.catalog.by_name(name).is_none() {
            self.check_level(level).await?;
        }
        Ok(self.find_database(name))
    }

    /// Checks what the read level requires of this node now.
    pub async fn check_level(&self, level: Freshness) -> Result<(), Failure> {
        match level.level {
            ReadLevel::Local => self.confirm_local(level.staleness_max).await,
            ReadLevel::Lease if self.lease_holds() => Ok(()),
            ReadLevel::Lease | ReadLevel::Linearizable => self.confirm().await,
        }
    }

    /// On a follower: waits a moment until all acknowledged writes are applied here. It never
    /// fails, because an operator also needs a member that has no leader.
    pub async fn try_to_catch_up(&self) {
        let _ = Box::pin(tokio::time::timeout(CATCH_UP_MAX, self.confirm_by_leader())).await;
    }

    async fn confirm(&self) -> Result<(), Failure> {
        if self.leading_term().is_ok() {
            self.confirm_by_quorum().await.map(drop)
        } else {
            // Without the box, the future of every read on the leader would be larger.
            Box::pin(self.confirm_by_leader()).await
        }
    }

    /// Waits until everything applied before the last stop is applied again. With `staleness_max`,
    /// also confirms that this node's data is at most that old.
    pub async fn confirm_local(&self, staleness_max: Option<Duration>) -> Result<(), Failure> {
        let limit = self.options.commit_timeout;
        let mut recovered = self.reads.recovered.subscribe();
        let recovery = tokio::time::timeout(limit, recovered.wait_for(|done| *done));
        if !matches!(recovery.await, Ok(Ok(_))) {
            let what = "this node has just started and has not applied its log again yet: retry \
                        later";
            return Err(Failure::Stopped(what.to_owned()));
        }
        let Some(max) = staleness_max else { return Ok(()) };
        let now = self.env.clock.monotonic();
        if self.reads.fresh_at.lock().is_some_and(|at| now.saturating_sub(at) < max) {
            return Ok(());
        }
        self.confirm().await?;
        *self.reads.fresh_at.lock() = Some(now);
        Ok(())
    }

    /// Returns true while the leader's lease is valid, so that no other node can lead. Voters may
    /// have different leases; the leader uses the shortest lease.
    pub fn lease_holds(&self) -> bool {
        if planted(Bug::LeaseOutlived) {
            return self.leading_term().is_ok();
        }
        let Ok(term) = self.leading_term() else { return false };
        let Some(granted) = self.network.shortest_lease() else { return false };
        let Some(age) = self.core.quorum_age(term) else { return false };
        let clock = &self.env.clock;
        age < self.options.lease.min(without_drift(granted))
            && self.reads.awake.lock().for_the_last(age, clock.asleep(), clock.monotonic())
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
            (0..readers).for_each(|_| rounds.join(oneshot::channel().0));
            assert_eq!(rounds.gather(last).await.len(), readers);
            assert_eq!(began.elapsed(), GATHER_MAX * u32::from(waits));
        }
    }

    /// Past bug: a leader's machine was suspended for a minute, and its clock stopped. Afterwards
    /// the node still trusted its lease, though another node had led for most of that minute.
    #[test]
    fn what_a_quorum_said_before_the_machine_slept_counts_no_more() {
        let ms = Duration::from_millis;
        let mut awake = Awake::default();
        assert!(awake.for_the_last(ms(100), ms(0), ms(5000)));
        assert!(!awake.for_the_last(ms(100), ms(60_000), ms(5010)));
        assert!(!awake.for_the_last(ms(150), ms(60_001), ms(5060)));
        assert!(awake.for_the_last(ms(40), ms(60_000), ms(5060)));
    }
}
