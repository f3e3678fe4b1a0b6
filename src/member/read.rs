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

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::database::Database;
use super::rounds::Reader;
use super::{Failure, Member};
use crate::raft::config::without_drift;
use crate::raft::messages::{PeerRefusal, Question};
use crate::raft::terms::{TermRounds, own_term};
use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseName, Freshness, ReadLevel};

/// Time limit of [`Member::try_to_catch_up`].
const CATCH_UP_MAX: Duration = Duration::from_secs(1);

/// A quorum round has two forms. The *cheap round* only asks the fastest voters for their term.
/// *openraft's round* asks all voters. [`round`] waits this long for the cheap round, and then
/// starts openraft's round as well.
const TERMS_ALONE_MAX: Duration = Duration::from_millis(10);

/// Starts the task that runs the quorum rounds. `runtime` is the runtime of the clients, so that a
/// round and its reads can run on one thread.
pub(crate) fn spawn_rounds(member: &Arc<Member>, runtime: &Handle) -> JoinHandle<()> {
    let member = member.clone();
    let mut terms = TermRounds::new(member.log.clone(), member.network.clone());
    runtime.spawn(async move {
        let mut last = 0;
        loop {
            let waiting = member.reads.gather(last).await;
            last = waiting.len();
            let limit = member.options.commit_timeout;
            // Skips the cheap round if a read of a follower is waiting. That follower must learn
            // the commit index before it can apply entries and answer. Only openraft's round sends
            // the commit index to followers.
            let terms = (!waiting.iter().any(|reader| reader.is_remote)).then_some(&mut terms);
            let index = timeout(limit, round(&member, terms)).await.ok().flatten();
            for reader in waiting {
                // An error means that the reader has stopped waiting.
                let _ = reader.tell.send(index.ok_or(Failure::NotLeader));
            }
        }
    })
}

/// Runs one quorum round, and waits until its index is applied. With `terms`, first tries the cheap
/// round, which asks the fastest voters for their term. If that fails or is slow, openraft's round
/// follows, which asks all voters.
async fn round(member: &Member, terms: Option<&mut TermRounds>) -> Option<u64> {
    let by_openraft = async { member.core.read_index().await.ok() };
    let by_terms = async {
        let term = member.leading_term().ok()?;
        terms?.read_index(term, &member.core.other_voters(term)?).await
    };
    let mut by_terms = pin!(by_terms.fuse());
    let index = match timeout(TERMS_ALONE_MAX, &mut by_terms).await {
        Ok(Some(index)) => index,
        Ok(None) | Err(_) => tokio::select! {
            biased;
            Some(index) = by_terms => index,
            applied = by_openraft => return applied,
        },
    };
    member.core.wait_applied(index, member.options.commit_timeout).await.then_some(index)
}

/// Starts the task that waits until everything applied before the last stop is applied again. Until
/// then, a local read could return older data than the node served before the stop.
pub(crate) fn spawn_recovery(member: &Arc<Member>) -> JoinHandle<()> {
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
        self.wait_for_round(false).await
    }

    /// On the leader: does [`Member::confirm_by_quorum`] for a follower that wants to read.
    pub async fn confirm_for_follower(&self) -> Result<u64, Failure> {
        self.leading_term()?;
        self.wait_for_round(true).await
    }

    async fn wait_for_round(&self, is_remote: bool) -> Result<u64, Failure> {
        if planted(Bug::StaleRead) {
            return Ok(self.core.applied_index().unwrap_or(0));
        }
        let (tell, receiver) = oneshot::channel();
        self.reads.join(Reader { tell, is_remote });
        self.reads.expect_the_crowd();
        let confirmed = receiver.await;
        // If many clients read, `expect_the_crowd` lets a client program on the same core send
        // several requests before Linux runs this thread again. The thread reads them together.
        // The call affects only the next sleep of the calling thread. During the wait above, the
        // thread may have slept, or the task may have changed threads. So the call is repeated.
        self.reads.expect_the_crowd();
        confirmed.unwrap_or(Err(Failure::NotLeader))
    }

    /// Answers [`Question::Term`].
    pub fn answer_term(&self) -> Result<Bytes, PeerRefusal> {
        let term = own_term(&self.log, &self.network);
        let term = term.ok_or_else(|| PeerRefusal::new("this node does not know its term"))?;
        Ok(Bytes::copy_from_slice(&term.to_le_bytes()))
    }

    /// On a follower: asks the leader for a new quorum round, and waits until the round's index is
    /// applied on this node.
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

    /// Finds a database for reads at `level`. If the database is missing here, checks `level` and
    /// looks again: the entry that creates the database may be committed but not yet applied here.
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

    /// Waits until this node may answer a read at `level`. Fails if the level cannot be met.
    pub async fn check_level(&self, level: Freshness) -> Result<(), Failure> {
        match level.level {
            ReadLevel::Local => self.confirm_local(level.staleness_max).await,
            ReadLevel::Lease if self.lease_holds() => Ok(()),
            ReadLevel::Lease | ReadLevel::Linearizable => self.confirm().await,
        }
    }

    /// On a follower: waits a moment until all acknowledged writes are applied here. Errors are
    /// ignored, because an operator must be able to use a member without a leader.
    pub async fn try_to_catch_up(&self) {
        let _ = Box::pin(timeout(CATCH_UP_MAX, self.confirm_by_leader())).await;
    }

    async fn confirm(&self) -> Result<(), Failure> {
        if self.leading_term().is_ok() {
            self.wait_for_round(false).await.map(drop)
        } else {
            // The future is boxed because it is large. Without the box it would enlarge the future
            // of every read, even on the leader.
            Box::pin(self.confirm_by_leader()).await
        }
    }

    /// Waits until everything applied before the last stop is applied again. With `staleness_max`,
    /// also confirms that this node's data is at most that old.
    pub async fn confirm_local(&self, staleness_max: Option<Duration>) -> Result<(), Failure> {
        let limit = self.options.commit_timeout;
        let mut recovered = self.reads.recovered.subscribe();
        let recovery = timeout(limit, recovered.wait_for(|done| *done));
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
