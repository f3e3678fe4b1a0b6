//! Gives events to a handler, and commits state, position and effects in batches.
//!
//! A failed handler may have changed the state halfway. So its batch is dropped, and its events are
//! repeated from the stored state. If the database refuses effects, each event gets its own commit.
//!
//! *Invariant*: when a handler's error is returned, all events before the failing one are committed.

use std::time::Duration;

use futures::TryStreamExt as _;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::options::{EventStreamLoader, ProjectorOptions};
use super::storage::{ProjectionRawState, ProjectorTransaction};
use crate::limits::{BATCH_OPERATIONS_MAX, PAGE_BYTES_MAX};
use crate::payload::Registry;
use crate::projections::error::Error;
use crate::projections::message::{Message, ProjectionNotification};
use crate::projections::query::{Effects, Projection, ProjectionStateSerialization, handle};

/// Time after which a batch is committed.
const BATCH_TIME_MAX: Duration = Duration::from_millis(50);

/// The handling of one notification.
pub(super) struct Job<'a, P> {
    pub(super) projection: &'a P,
    pub(super) registry: &'a Registry,
    pub(super) loader: &'a EventStreamLoader,
    pub(super) options: &'a ProjectorOptions,
    pub(super) notification: Option<&'a ProjectionNotification>,
    pub(super) stop: &'a CancellationToken,
}

/// The work since the last commit.
struct Pending<S> {
    state: S,
    effects: Effects,
    position: u64,
    scanned_to: u64,
    /// Events that were looked at, and those among them that the handler has got.
    events: usize,
    calls: usize,
    begun: Instant,
}

/// How a pass treats events that an earlier pass has failed at.
#[derive(Default)]
struct Care {
    /// Events up to this number get a commit each.
    singly_to: u64,
    /// The pass ends before this number, with this error. Its handler is not called twice.
    failed: Option<(u64, Error)>,
}

impl<P: Projection> Job<'_, P> {
    pub(super) async fn run(&self, tx: &mut ProjectorTransaction<'_>) -> Result<(), Error> {
        let mut care = Care::default();
        while !self.pass(tx, &mut care).await? {}
        care.failed.map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Handles events from the stored state on. Returns false if a batch must be repeated.
    async fn pass(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        care: &mut Care,
    ) -> Result<bool, Error> {
        let mut pending = Pending::<P::State>::after(tx)?;
        let mut events = (self.loader)(self.notification, pending.scanned_to).await?;
        let ended = loop {
            let (message, no) = match events.try_next().await {
                Ok(Some(next)) => next,
                ended => break ended.map(drop),
            };
            if self.stop.is_cancelled() || care.failed.as_ref().is_some_and(|(at, _)| no >= *at) {
                break Ok(());
            }
            if no <= pending.scanned_to {
                continue;
            }
            if let Err(error) = self.step(tx, &mut pending, &message, no).await {
                if pending.events == 0 || !matches!(error, Error::ProjectionHandler(_)) {
                    return Err(error);
                }
                care.failed = Some((no, error));
                return Ok(false);
            }
            if (no <= care.singly_to || self.is_full(&pending))
                && !self.commit(tx, &mut pending, care).await?
            {
                return Ok(false);
            }
        };
        Ok(self.commit(tx, &mut pending, care).await? && ended.map(|()| true)?)
    }

    async fn step(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        pending: &mut Pending<P::State>,
        message: &Message,
        no: u64,
    ) -> Result<(), Error> {
        if tx.is_lost() {
            return Err(Error::ProjectionFailedToLock);
        }
        tx.acquire_state().await?;
        let Pending { state, effects, .. } = pending;
        if handle(self.projection, self.registry, state, (message, no), effects).await? {
            (pending.position, pending.calls) = (no, pending.calls + 1);
            tx.is_uncommitted = true;
        }
        (pending.scanned_to, pending.events) = (no, pending.events + 1);
        Ok(())
    }

    fn is_full(&self, pending: &Pending<P::State>) -> bool {
        pending.events >= self.options.events_per_commit
            || self.options.lock_field && pending.calls > 0
            || pending.effects.statements.len() >= BATCH_OPERATIONS_MAX
            || pending.effects.bytes >= PAGE_BYTES_MAX
            || pending.begun.elapsed() >= BATCH_TIME_MAX
    }

    /// Returns false if the database has refused the effects, and it is unknown of which event.
    async fn commit(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        pending: &mut Pending<P::State>,
        care: &mut Care,
    ) -> Result<bool, Error> {
        let Pending { position, scanned_to, events, calls, .. } = *pending;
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
                care.singly_to = scanned_to;
                return Ok(false);
            }
            committed => committed?,
        }
        (pending.events, pending.calls, pending.begun) = (0, 0, Instant::now());
        Ok(true)
    }
}

impl<S: ProjectionStateSerialization> Pending<S> {
    fn after(tx: &ProjectorTransaction<'_>) -> Result<Pending<S>, Error> {
        let ProjectionRawState { position, scanned_to, state } = &tx.stored;
        let state = state.as_deref().map(S::decode_state).transpose().map_err(Error::State)?;
        Ok(Pending {
            state: state.unwrap_or_else(S::init),
            effects: Effects::new(tx.generation),
            position: *position,
            scanned_to: *scanned_to,
            events: 0,
            calls: 0,
            begun: Instant::now(),
        })
    }
}
