//! Gives stateful processors and reactors the events that they lack.
//!
//! *Invariant*: a reactor's version moves only after it has handled the event, and that write
//! checks its lease's fencing token. No write lock is held while a reactor runs.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use futures::future::join_all;
use tokio::sync::MutexGuard;
use tokio_util::sync::CancellationToken;

use super::codec::Codec;
use super::error::Error;
use super::plugins::{ApplyError, Reactor, StatefulProcessor};
use super::state::{Conductor, PacedPlugin};
use super::tx::{Event, Reader, projection};
use crate::BoxError;
use crate::consumer::{self, Consumer, Handler};
use crate::db::Statement;
use crate::log::{self, Filter};

/// Events that a plug-in reads at once.
const READ_AHEAD: usize = 32;

/// Times in a row that a processor may answer `OutOfSync` for the version that it has reported.
const OUT_OF_SYNC_MAX: u32 = 8;

/// The version that a plug-in must reach, unless it is stopped before.
#[derive(Clone, Copy)]
pub(super) struct SyncGoal<'a> {
    pub(super) version: u64,
    pub(super) stop: Option<&'a CancellationToken>,
}

impl SyncGoal<'_> {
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

    /// Like [`Conductor::sync`], but waits for a running append or sync.
    pub(super) async fn wait_and_sync(&self, stop: &CancellationToken) -> Result<bool, Error> {
        let _syncing = self.syncing.lock().await;
        self.sync_all(self.processing.lock().await, Some(stop)).await
    }

    async fn sync_all(
        &self,
        processing: MutexGuard<'_, ()>,
        stop: Option<&CancellationToken>,
    ) -> Result<bool, Error> {
        let (goal, mut all) = (SyncGoal { version: self.version().await?, stop }, Vec::new());
        for processor in &self.stateful {
            all.push(async move {
                let position = catch_up(&self.codec, processor, &mut &self.db.0, goal).await?;
                // Instances may share a processor's state, so it may be ahead of the goal.
                let head = if position > goal.version { self.version().await? } else { position };
                let lost = Error::from(log::Error::BeyondHead { position, head });
                if position > head { Err(lost) } else { Ok(()) }
            });
        }
        let processed = join_all(all).await.into_iter().collect::<Result<(), _>>();
        drop(processing);
        // A reactor that names no types may read the processors' state, so it waits for them.
        let (are_current, mut all) = (processed.is_ok(), processed.map(|()| true));
        for reactor in &self.reactors {
            if are_current || reactor.plugin.event_types().is_some() {
                // A failing reactor does not stop the others.
                let one = self.sync_reactor(reactor, goal).await;
                all = all.and_then(|are_done| Ok(one? && are_done));
            }
        }
        all
    }

    /// Returns false if another instance runs the reactor, or has moved its version.
    async fn sync_reactor(
        &self,
        reactor: &PacedPlugin<dyn Reactor>,
        goal: SyncGoal<'_>,
    ) -> Result<bool, Error> {
        let (mut tables, id) = (&self.db.0, reactor.plugin.projection_id());
        if goal.ends_at(tables.read_projection_version(id).await?.unwrap_or(0)) {
            return Ok(true);
        }
        let (log, feed) = (&tables.log, Arc::new(self.db.feed()));
        let (name, lease) = (format!("{}/{id}", log.name), format!("conductor:{}:{id}", log.id()));
        let consumer =
            Consumer::stored_as(feed, tables.db.clone(), &name, projection(log, id), &lease);
        let mut consumer = consumer.lease(self.reactor_lease.clone()).events_per_commit(1);
        if let Some(types) = reactor.plugin.event_types() {
            // A filter without types matches all events, so add the type "", which no event has.
            consumer = consumer.filter(Filter::types(types.iter().copied().chain([""])));
        }
        let (handler, stop) = (Reaction(self, reactor), goal.stop.cloned().unwrap_or_default());
        reactor.pause().await;
        match consumer.catch_up_to(goal.version, &handler, &stop).await {
            Ok(is_done) => {
                reactor.reset_backoff();
                Ok(is_done)
            }
            Err(consumer::Error::Stopped(_, why)) => Err(match why.downcast::<TxFailed>() {
                Ok(failed) => failed.0,
                Err(why) => Error::Reactor(id, why),
            }),
            Err(consumer::Error::Log(error)) => Err(error.into()),
        }
    }
}

/// A reactor as the handler of a consumer.
struct Reaction<'a>(&'a Conductor, &'a PacedPlugin<dyn Reactor>);

/// Error of a reactor, or a [`TxFailed`].
struct ReactorError(BoxError);

/// Error of the transaction around a reactor.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct TxFailed(Error);

impl From<Error> for ReactorError {
    fn from(error: Error) -> ReactorError {
        ReactorError(TxFailed(error).into())
    }
}

#[async_trait]
impl Handler for Reaction<'_> {
    async fn handle(&self, event: &log::Event, _: &mut Vec<Statement>) -> Result<(), BoxError> {
        let Reaction(Conductor { db, codec, .. }, reactor) = *self;
        let event = &codec.decode(Event::of(event))?;
        let reacted = db.tx_read_only(|tx| {
            Box::pin(async move { reactor.plugin.react(event, tx).await.map_err(ReactorError) })
        });
        reacted.await.map_err(|ReactorError(why)| why)?;
        reactor.reset_backoff();
        Ok(())
    }
}

/// Brings a stateful processor to its goal. Returns its version.
pub(super) async fn catch_up(
    codec: &Codec,
    processor: &PacedPlugin<dyn StatefulProcessor>,
    log: &mut impl Reader,
    goal: SyncGoal<'_>,
) -> Result<u64, Error> {
    let (mut ahead, mut committed, mut refusals) = (VecDeque::new(), 0, 0);
    loop {
        processor.pause().await;
        let own = processor.plugin.version().await.map_err(Error::Stateful)?;
        if goal.ends_at(own) {
            processor.reset_backoff();
            return Ok(own);
        }
        if own < committed || refusals == OUT_OF_SYNC_MAX {
            return Err(Error::Stateful(format!("a processor stays at version {own}").into()));
        }
        let event = next_event(log, &mut ahead, own).await?;
        let event = codec.decode_for(processor.plugin.event_types(), event);
        let event = event.map_err(|why| Error::Stateful(why.into()))?;
        match processor.plugin.apply(own, &event).await {
            Ok(commit) => {
                commit.await.map_err(Error::Stateful)?;
                (committed, refusals) = (event.version, 0);
                processor.reset_backoff();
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
