//! Gives events to a handler, and commits state, position and effects in batches.
//!
//! A failed handler may have changed the state halfway. So its batch is dropped, and its events are
//! repeated from the stored state. If the database refuses effects, each event gets its own commit.
//!
//! *Invariant*: when an event's failure is returned, all events before the failing one are
//! committed.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::load::{EventRange, LoadedEvent};
use super::storage::{ProjectionRawState, ProjectorTransaction};
use crate::limits::{BATCH_OPERATIONS_MAX, BATCH_TIME_MAX, PAGE_BYTES_MAX};
use crate::log::dropped;
use crate::poison::{OperatorRequests, Poison};
use crate::projections::error::Error;
use crate::projections::message::Message;
use crate::projections::query::{Effects, Projection, ProjectionStateSerialization, handle};

/// The handling of one notification.
pub(super) struct Job<'a, P> {
    pub(super) core: &'a Core<P>,
    pub(super) wanted: EventRange<'a>,
    pub(super) stop: &'a CancellationToken,
}

/// An event that cannot be decoded or handled.
pub(super) struct EventFailure {
    pub(super) no: u64,
    pub(super) kind: String,
    pub(super) error: Error,
}

/// The work since the last commit.
struct UncommittedWork<S> {
    state: S,
    effects: Effects,
    position: u64,
    scanned_to: u64,
    /// Type of the last event.
    kind: String,
    /// Events that were looked at, and those among them that the handler has got.
    events: usize,
    calls: usize,
    begun: Instant,
}

/// What a failed batch means for the next pass over the events.
#[derive(Default)]
struct RetryHints {
    /// Events up to this number get a commit each.
    unbatched_to: u64,
    /// The pass ends before this event. Its handler is not called twice.
    failed: Option<EventFailure>,
}

impl<P: Projection> Job<'_, P> {
    pub(super) async fn run(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        requests: &OperatorRequests,
    ) -> Result<Option<EventFailure>, Error> {
        for poison in &requests.due {
            if poison.part == tx.checkpoint.part {
                self.retry(tx, poison).await?;
            }
        }
        let mut hints = RetryHints::default();
        while !self.run_pass(tx, &requests.skipped, &mut hints).await? {}
        Ok(hints.failed)
    }

    /// Gives a parked event to the handler again. The checkpoint stays.
    async fn retry(&self, tx: &mut ProjectorTransaction<'_>, poison: &Poison) -> Result<(), Error> {
        let (poisons, no) = (tx.poisons(), poison.position);
        let after = dropped::number_before(no, tx.projection.last_dropped);
        let wanted = EventRange { after, last: no, ..self.wanted };
        let item = self.core.source.load(&self.core.registry, wanted).await?.try_next().await?;
        let mut pending = UncommittedWork::<P::State>::after(tx)?;
        pending.effects.push(poisons.delete(poison).expect(1));
        let error = match item.filter(|item| item.no == no).and_then(|it| it.message).transpose() {
            Err(error) => error,
            Ok(message) => {
                let (stored, mut hints) = (tx.stored.clone(), RetryHints::default());
                match self.step(tx, &mut pending, message.as_ref(), no).await {
                    Err(error @ Error::ProjectionHandler(_)) => error,
                    stepped => {
                        stepped?;
                        pending.position = pending.position.max(stored.position);
                        pending.scanned_to = stored.scanned_to;
                        self.commit(tx, &mut pending, &mut hints).await?;
                        let Some(failure) = hints.failed else { return Ok(()) };
                        failure.error
                    }
                }
            }
        };
        tx.write_fenced(vec![poisons.park_again(poison, error.reason())]).await
    }

    /// Handles events from the stored state on. Returns false if a batch must be repeated.
    async fn run_pass(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        skipped: &BTreeSet<u64>,
        hints: &mut RetryHints,
    ) -> Result<bool, Error> {
        let mut pending = UncommittedWork::<P::State>::after(tx)?;
        let wanted = EventRange { after: pending.scanned_to, ..self.wanted };
        let mut events = self.core.source.load(&self.core.registry, wanted).await?;
        let ended = loop {
            let LoadedEvent { no, kind, message } = match events.try_next().await {
                Ok(Some(next)) => next,
                ended => break ended.map(drop),
            };
            if hints.failed.as_ref().is_some_and(|it| no >= it.no) {
                break Ok(());
            }
            if self.stop.is_cancelled() {
                // Earlier events are still unhandled, so the failed one must not be parked yet.
                hints.failed = None;
                break Ok(());
            }
            if no <= pending.scanned_to {
                continue;
            }
            let message = match message.filter(|_| !skipped.contains(&no)).transpose() {
                Ok(message) => message,
                Err(error) => {
                    hints.failed = Some(EventFailure { no, kind, error });
                    break Ok(());
                }
            };
            match self.step(tx, &mut pending, message.as_ref(), no).await {
                Err(error @ Error::ProjectionHandler(_)) => {
                    hints.failed = Some(EventFailure { no, kind, error });
                    return Ok(pending.events == 0);
                }
                stepped => stepped?,
            }
            pending.kind = kind;
            if (no <= hints.unbatched_to || self.is_full(&pending))
                && !self.commit(tx, &mut pending, hints).await?
            {
                return Ok(false);
            }
        };
        Ok(self.commit(tx, &mut pending, hints).await? && ended.map(|()| true)?)
    }

    async fn step(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        pending: &mut UncommittedWork<P::State>,
        message: Option<&Message>,
        no: u64,
    ) -> Result<(), Error> {
        if tx.is_lost() || self.core.presence.is_paused() {
            return Err(Error::ProjectionFailedToLock);
        }
        tx.acquire_state().await?;
        let Core { projection, registry, .. } = self.core;
        let UncommittedWork { state, effects, .. } = pending;
        if let Some(message) = message
            && handle(projection, registry, state, (message, no), effects).await?
        {
            (pending.position, pending.calls) = (no, pending.calls + 1);
            tx.is_uncommitted = true;
        }
        (pending.scanned_to, pending.events) = (no, pending.events + 1);
        Ok(())
    }

    fn is_full(&self, pending: &UncommittedWork<P::State>) -> bool {
        pending.events >= self.core.options.events_per_commit
            || self.core.options.lock_field && pending.calls > 0
            || pending.effects.statements.len() >= BATCH_OPERATIONS_MAX
            || pending.effects.bytes >= PAGE_BYTES_MAX
            || pending.begun.elapsed() >= BATCH_TIME_MAX
    }

    /// Returns false if the database has refused the effects.
    async fn commit(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        pending: &mut UncommittedWork<P::State>,
        hints: &mut RetryHints,
    ) -> Result<bool, Error> {
        let UncommittedWork { position, scanned_to, events, calls, .. } = *pending;
        if events == 0 {
            return Ok(true);
        }
        let state = match calls {
            0 => tx.stored.state.clone(),
            _ => Some(pending.state.encode_state().map_err(Error::State)?.into()),
        };
        let effects = std::mem::replace(&mut pending.effects, Effects::new(tx.generation));
        let new = ProjectionRawState { position, scanned_to, state };
        match tx.commit_state(new, effects.statements).await {
            Err(Error::ProjectionHandler(_)) if events > 1 => {
                hints.unbatched_to = scanned_to;
                return Ok(false);
            }
            Err(error @ Error::ProjectionHandler(_)) => {
                hints.failed =
                    Some(EventFailure { no: scanned_to, kind: pending.kind.clone(), error });
                return Ok(false);
            }
            committed => committed?,
        }
        (pending.events, pending.calls, pending.begun) = (0, 0, Instant::now());
        Ok(true)
    }
}

impl<S: ProjectionStateSerialization> UncommittedWork<S> {
    fn after(tx: &ProjectorTransaction<'_>) -> Result<UncommittedWork<S>, Error> {
        Ok(UncommittedWork {
            state: tx.stored.decode()?,
            effects: Effects::new(tx.generation),
            position: tx.stored.position,
            scanned_to: tx.stored.scanned_to,
            kind: String::new(),
            events: 0,
            calls: 0,
            begun: Instant::now(),
        })
    }
}
