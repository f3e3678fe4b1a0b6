//! Gives stateful processors and reactors the events that they lack.
//!
//! *Invariant*: a reactor's version moves only after it has handled the event, and only under the
//! fence of its lease. No write lock is held while a reactor runs.

use std::collections::VecDeque;

use futures::future::join_all;
use tokio::sync::MutexGuard;
use tokio_util::sync::CancellationToken;

use super::codec::Codec;
use super::error::Error;
use super::plugins::{ApplyError, Reactor, StatefulProcessor};
use super::state::{Conductor, Paced};
use super::tx::{Event, Reader, projection};
use crate::checkpoint::{self, Progress};
use crate::lease::Lease;

/// Events that a plug-in reads at once.
const READ_AHEAD: usize = 32;

/// Times in a row that a stateful processor may refuse the event after its own version.
const OUT_OF_SYNC_MAX: u32 = 8;

/// The version that a plug-in must reach, unless it is stopped before.
#[derive(Clone, Copy)]
pub(super) struct Goal<'a> {
    pub(super) version: u64,
    pub(super) stop: Option<&'a CancellationToken>,
}

impl Goal<'_> {
    fn ends_at(&self, version: u64) -> bool {
        version >= self.version || self.stop.is_some_and(CancellationToken::is_cancelled)
    }
}

impl Conductor {
    /// Brings the stateful processors, and then the reactors, to the log's version. Returns false
    /// if it skipped a reactor that another instance runs now. Fails with
    /// [`Error::SyncInProgress`] instead of waiting.
    pub async fn sync(&self) -> Result<bool, Error> {
        let _syncing = self.syncing.try_lock().map_err(|_| Error::SyncInProgress)?;
        self.sync_all(self.processing.try_lock().map_err(|_| Error::SyncInProgress)?, None).await
    }

    /// Like [`Conductor::sync`], but waits for its turn.
    pub(super) async fn sync_in_turn(&self, stop: &CancellationToken) -> Result<bool, Error> {
        let _syncing = self.syncing.lock().await;
        self.sync_all(self.processing.lock().await, Some(stop)).await
    }

    async fn sync_all(
        &self,
        processing: MutexGuard<'_, ()>,
        stop: Option<&CancellationToken>,
    ) -> Result<bool, Error> {
        let (goal, mut all) = (Goal { version: self.version().await?, stop }, Vec::new());
        for processor in &self.stateful {
            all.push(async move { catch_up(&self.codec, processor, &mut &self.db.0, goal).await });
        }
        join_all(all).await.into_iter().collect::<Result<(), _>>()?;
        drop(processing);
        // A failing reactor does not stop the others.
        let mut all = Ok(true);
        for reactor in &self.reactors {
            let one = self.sync_reactor(reactor, goal).await;
            all = all.and_then(|are_done| Ok(one? && are_done));
        }
        all
    }

    async fn sync_reactor(
        &self,
        reactor: &Paced<dyn Reactor>,
        goal: Goal<'_>,
    ) -> Result<bool, Error> {
        let (mut tables, id) = (&self.db.0, reactor.plugin.projection_id());
        if goal.ends_at(tables.read_projection_version(id).await?.unwrap_or(0)) {
            return Ok(true);
        }
        let name = format!("conductor:{}:{id}", tables.log.id());
        let Some(lease) = Lease::acquire(tables.db.clone(), &name, &self.reactor_lease).await?
        else {
            return Ok(false);
        };
        let reacted = self.react_up_to(reactor, &lease, goal).await;
        if let Err(error) = lease.release().await {
            tracing::debug!(%error, id, "a reactor's lease was not released; it will expire");
        }
        reacted
    }

    /// Returns false if the lease was lost, or another caller has moved the reactor's version.
    async fn react_up_to(
        &self,
        reactor: &Paced<dyn Reactor>,
        lease: &Lease,
        goal: Goal<'_>,
    ) -> Result<bool, Error> {
        let (mut tables, id) = (&self.db.0, reactor.plugin.projection_id());
        let checkpoint = projection(&tables.log, id);
        let (mut done, mut ahead) = (checkpoint.load(&*tables.db).await?.position, VecDeque::new());
        while !goal.ends_at(done) {
            let event = self.codec.decode(next_event(&mut tables, &mut ahead, done).await?);
            let event = &event.map_err(|why| Error::Reactor(id, why.into()))?;
            reactor.pause().await;
            if lease.loss().is_some() {
                return Ok(false);
            }
            let failed = move |why| Error::Reactor(id, why);
            self.db
                .tx_read_only(|tx| {
                    Box::pin(async move { reactor.plugin.react(event, tx).await.map_err(failed) })
                })
                .await?;
            reactor.note_success();
            let to = Progress { position: event.version, state: None };
            match checkpoint.save(&*tables.db, done, to, Some(lease.fence())).await {
                Ok(()) => done = event.version,
                Err(checkpoint::Error::Db(error)) => return Err(error.into()),
                Err(checkpoint::Error::Moved | checkpoint::Error::Fenced) => return Ok(false),
            }
        }
        Ok(true)
    }
}

/// Brings a stateful processor to its goal.
pub(super) async fn catch_up(
    codec: &Codec,
    processor: &Paced<dyn StatefulProcessor>,
    log: &mut impl Reader,
    goal: Goal<'_>,
) -> Result<(), Error> {
    let (mut ahead, mut committed, mut refusals) = (VecDeque::new(), 0, 0);
    loop {
        processor.pause().await;
        let own = processor.plugin.version().await.map_err(Error::Stateful)?;
        if goal.ends_at(own) {
            processor.note_success();
            return Ok(());
        }
        if own < committed || refusals == OUT_OF_SYNC_MAX {
            return Err(Error::Stateful(format!("a processor stays at version {own}").into()));
        }
        let event = codec.decode(next_event(log, &mut ahead, own).await?);
        let event = event.map_err(|why| Error::Stateful(why.into()))?;
        match processor.plugin.apply(own, &event).await {
            Ok(commit) => {
                commit.await.map_err(Error::Stateful)?;
                (committed, refusals) = (event.version, 0);
                processor.note_success();
            }
            Err(ApplyError::OutOfSync) => refusals += 1,
            Err(ApplyError::Failed(why)) => return Err(Error::Stateful(why)),
        }
    }
}

/// Returns the event after the version `after`. `ahead` keeps later events for the next call.
async fn next_event(
    log: &mut impl Reader,
    ahead: &mut VecDeque<Event>,
    after: u64,
) -> Result<Event, Error> {
    if ahead.front().is_none_or(|event| event.version != after + 1) {
        *ahead = log.read_events(after + 1, false, READ_AHEAD).await?.into();
    }
    ahead.pop_front().ok_or(Error::NoMoreEvents)
}
