//! Checks of the read levels. In a *quorum round*, the leader asks the voters, and a quorum
//! confirms that it still leads. The round's *index* is a log index that covers every commit before
//! the round.
//!
//! *Linearizable*: a read waits for a round that began after the read arrived. Reads share rounds.
//!
//! *Lease*: a read needs no round if a quorum answered so recently that no other leader can exist.
//! This assumes that clock drift is bounded. If the lease has run out, the read waits for a round.
//!
//! *Invariant*: a linearizable read depends on no clock.

mod rounds;
mod waivers;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::{Failure, Leader, Shared};
use crate::raft::config::without_drift;
use crate::raft::messages::{PeerQuestion, PeerRefusal};
use crate::raft::terms::{TermRounds, own_term};
use quire_base::limits::COMMIT_TIMEOUT;
use quire_base::planted::{Bug, planted};
use quire_base::{Freshness, ReadLevel};
use rounds::{QueuedRead, Rounds, SuspendWatch};
pub(crate) use waivers::LeaseWaivers;

/// Time limit of [`Reads::try_to_catch_up`], which takes up to four round trips.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// Time limit of [`Reads::outwait_election`].
const ELECTION_WAIT_MAX: Duration = Duration::from_millis(400);

/// A quorum round has two forms. The *cheap round* only asks the fastest voters for their term.
/// *openraft's round* asks all voters. A round waits this long for the cheap round, and then
/// starts openraft's round as well.
const CHEAP_ROUND_MAX: Duration = Duration::from_millis(10);

pub(crate) struct Reads {
    shared: Arc<Shared>,
    leader: Arc<Leader>,
    rounds: Rounds,
    /// True once this node has again applied all entries that it had applied before its restart.
    recovered: watch::Sender<bool>,
    /// Time when a local read last began a successful check with the leader, on the monotonic
    /// clock. A later local read skips that check if this time is within the read's maximum age.
    fresh_at: Mutex<Option<Duration>>,
    awake: Mutex<SuspendWatch>,
    pub waivers: LeaseWaivers,
}

impl Reads {
    pub(crate) fn new(shared: Arc<Shared>, leader: Arc<Leader>) -> Arc<Reads> {
        Arc::new(Reads {
            waivers: LeaseWaivers::new(shared.clone()),
            shared,
            leader,
            rounds: Rounds::default(),
            recovered: watch::Sender::new(false),
            fresh_at: Mutex::default(),
            awake: Mutex::default(),
        })
    }

    /// Runs the quorum rounds. On the clients' runtime, a round and its reads can share a thread.
    pub(crate) async fn run_rounds(self: Arc<Self>) {
        let mut terms = TermRounds::new(self.shared.log.clone(), self.shared.network.clone());
        let mut last = 0;
        // One timer is reused: a new earliest timer costs a system call, and a reset does not.
        let mut cheap_round_timeout = pin!(sleep(CHEAP_ROUND_MAX));
        loop {
            let waiting = self.rounds.gather(last).await;
            last = waiting.len();
            // Skips the cheap round if a read of a follower is waiting. That follower must learn
            // the commit index before it can apply entries and answer. Only openraft's round sends
            // the commit index to followers.
            let terms = (!waiting.iter().any(|reader| reader.is_remote)).then_some(&mut terms);
            cheap_round_timeout.as_mut().reset(Instant::now() + CHEAP_ROUND_MAX);
            let round = self.round(terms, cheap_round_timeout.as_mut());
            let index = timeout(COMMIT_TIMEOUT, round).await.ok().flatten();
            for reader in waiting {
                // An error means that the reader has stopped waiting.
                let _ = reader.reply.send(index.ok_or(Failure::NotLeader));
            }
        }
    }

    /// Runs one quorum round, and waits until its index is applied. With `terms`, first tries the
    /// cheap round, which asks the fastest voters for their term. If that fails or is slow,
    /// openraft's round follows, which asks all voters.
    async fn round(
        &self,
        terms: Option<&mut TermRounds>,
        cheap_round_timeout: Pin<&mut Sleep>,
    ) -> Option<u64> {
        let by_openraft = async { self.shared.core.read_index().await.ok() };
        let cheap_round = async {
            let term = self.leader.leading_term().ok()?;
            terms?.read_index(term, &self.shared.core.other_voters(term)?).await
        };
        let mut cheap_round = pin!(cheap_round.fuse());
        let in_time = tokio::select! {
            biased;
            index = &mut cheap_round => index,
            () = cheap_round_timeout => None,
        };
        let index = match in_time {
            Some(index) => index,
            None => tokio::select! {
                biased;
                Some(index) = cheap_round => index,
                applied = by_openraft => return applied,
            },
        };
        self.shared.core.wait_applied(index, COMMIT_TIMEOUT).await.then_some(index)
    }

    /// Waits until everything applied before the last stop is applied again. Until
    /// then, a local read could return older data than the node served before the stop.
    pub(crate) async fn await_recovery(self: Arc<Self>) {
        while let Some(recovered) = self.shared.core.recovered().await {
            if recovered {
                self.recovered.send_replace(true);
                return;
            }
        }
    }

    /// Confirms by a quorum that this node leads, and that everything committed before is applied
    /// here. Returns the index of the last such entry.
    pub(crate) async fn confirm_by_quorum(&self) -> Result<u64, Failure> {
        self.leader.leading_term()?;
        self.wait_for_round(false).await
    }

    /// On the leader: does [`Reads::confirm_by_quorum`] for a follower that wants to read.
    pub(crate) async fn confirm_for_follower(&self) -> Result<u64, Failure> {
        self.leader.leading_term()?;
        let index = self.wait_for_round(true).await?;
        self.shared.network.record_reader();
        Ok(index)
    }

    async fn wait_for_round(&self, is_remote: bool) -> Result<u64, Failure> {
        if planted(Bug::StaleRead) {
            return Ok(self.shared.core.applied_index().unwrap_or(0));
        }
        let (reply, receiver) = oneshot::channel();
        self.rounds.join(QueuedRead { reply, is_remote });
        self.rounds.batch_requests_if_busy();
        let confirmed = receiver.await;
        // If many clients read, `batch_requests_if_busy` lets a client program on the same core
        // send several requests before Linux runs this thread again. The thread reads them
        // together. The call affects only the next sleep of the calling thread. During the wait
        // above, the thread may have slept, or the task may have changed threads. So the call is
        // repeated.
        self.rounds.batch_requests_if_busy();
        confirmed.unwrap_or(Err(Failure::NotLeader))
    }

    /// Waits for the end of a fast failover (see `waivers`), if one is under way. A client that is
    /// told of no leader, or of the dead one, would sleep much longer before it asks again.
    pub(crate) async fn outwait_election(&self) {
        let mut suspect = self.waivers.suspect.subscribe();
        let Some(old) = *suspect.borrow() else { return };
        let mut leadership = self.leader.watch_leadership();
        tokio::select! {
            biased;
            _ = leadership.wait_for(|now| now.leader.as_ref().is_some_and(|it| it.0 != old)) => {}
            _ = suspect.wait_for(Option::is_none) => {}
            () = sleep(ELECTION_WAIT_MAX) => {}
        }
    }

    /// Answers [`PeerQuestion::Term`].
    pub(crate) fn answer_term(&self) -> Result<Bytes, PeerRefusal> {
        let term = own_term(&self.shared.log, &self.shared.network);
        let term = term.ok_or_else(|| PeerRefusal::new("this node does not know its term"))?;
        Ok(Bytes::copy_from_slice(&term.to_le_bytes()))
    }

    /// On a follower: asks the leader for a new quorum round, and waits until the round's index is
    /// applied on this node.
    pub(crate) async fn confirm_by_leader(&self) -> Result<(), Failure> {
        let (id, address) = self.leader.other_leader().ok_or(Failure::NotLeader)?;
        let asking = self.shared.ask(id, &address, PeerQuestion::ReadIndex, COMMIT_TIMEOUT);
        let mut leadership = self.leader.watch_leadership();
        let replaced = leadership.wait_for(|now| now.leader.as_ref().is_none_or(|it| it.0 != id));
        let asked = tokio::select! {
            biased;
            asked = asking => asked,
            // A frozen leader would block the read until the timeout.
            _ = replaced => return Err(Failure::NotLeader),
        };
        let answer = asked.map_err(|error| {
            tracing::debug!(leader = id, %error, "the leader gave no read index");
            Failure::NotLeader
        })?;
        let bytes: [u8; 8] = answer.as_ref().try_into().map_err(|_| Failure::NotLeader)?;
        let is_applied =
            self.shared.core.wait_applied(u64::from_le_bytes(bytes), COMMIT_TIMEOUT).await;
        is_applied.then_some(()).ok_or(Failure::NotLeader)
    }

    /// Waits until this node may answer a read at `level`. Fails if the level cannot be met.
    pub(crate) async fn check_level(&self, level: Freshness) -> Result<(), Failure> {
        match level.level {
            ReadLevel::Local => self.confirm_local(level.staleness_max).await,
            ReadLevel::Lease if self.lease_holds() => {
                self.shared.metrics.lease_reads.inc();
                Ok(())
            }
            ReadLevel::Lease | ReadLevel::Linearizable => self.confirm().await,
        }
    }

    /// On a follower: waits a moment until all acknowledged writes are applied here. Errors are
    /// ignored, because an operator must be able to use a member without a leader.
    pub(crate) async fn try_to_catch_up(&self) {
        let _ = Box::pin(timeout(CATCH_UP_MAX, self.confirm_by_leader())).await;
    }

    async fn confirm(&self) -> Result<(), Failure> {
        if self.leader.leading_term().is_ok() {
            self.wait_for_round(false).await.map(drop)
        } else {
            // The future is boxed because it is large. Without the box it would enlarge the future
            // of every read, even on the leader.
            Box::pin(self.confirm_by_leader()).await
        }
    }

    /// Waits until everything applied before the last stop is applied again. With `staleness_max`,
    /// also confirms that this node's data is at most that old.
    pub(crate) async fn confirm_local(
        &self,
        staleness_max: Option<Duration>,
    ) -> Result<(), Failure> {
        let mut recovered = self.recovered.subscribe();
        let recovery = timeout(COMMIT_TIMEOUT, recovered.wait_for(|done| *done));
        if !matches!(recovery.await, Ok(Ok(_))) {
            let what = "this node has just started, and serves no read until it has caught up with \
                        a leader: retry later";
            return Err(Failure::Stopped(what.to_owned()));
        }
        let Some(max) = staleness_max else { return Ok(()) };
        let now = self.shared.now();
        if self.fresh_at.lock().is_some_and(|at| now.saturating_sub(at) < max) {
            return Ok(());
        }
        self.confirm().await?;
        *self.fresh_at.lock() = Some(now);
        Ok(())
    }

    /// Returns true while the leader's lease is valid, so that no other node can lead. Voters may
    /// have different leases; the leader uses the shortest lease.
    pub(crate) fn lease_holds(&self) -> bool {
        if planted(Bug::LeaseOutlived) {
            return self.leader.leading_term().is_ok();
        }
        let Ok(term) = self.leader.leading_term() else { return false };
        let Some(granted) = self.shared.network.shortest_lease() else { return false };
        // Read `now` first, so that `now - age` is not after the heartbeat that was answered.
        let (clock, now) = (&self.shared.env.clock, self.shared.now());
        let Some(age) = self.shared.core.quorum_age(term) else { return false };
        // The monotonic clock stops while the machine is suspended. So the machine must also have
        // been awake for the last short lease (see `waivers`).
        let relied_on = age.max(self.waivers.short_lease());
        self.waivers.allow_lease(term, age, now)
            && age < self.shared.lease().min(without_drift(granted))
            && self.awake.lock().was_awake_for(relied_on, clock.asleep(), clock.monotonic())
    }
}
