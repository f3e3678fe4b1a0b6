//! What both projectors share: one attempt for a notification, and building and removing
//! generations.
//!
//! *Invariant*: a new generation becomes active only after it has caught up without a failure.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use futures::{StreamExt as _, stream};
use tokio::sync::{Mutex, Notify};
use tokio_util::sync::CancellationToken;

use super::batches::{EventFailure, Job};
use super::load::{EventOrigin, EventRange};
use super::options::{ProjectionErrorAction, ProjectorOptions};
use super::storage::{ProjectionRawState, ProjectorStorage, ProjectorTransaction};
use crate::backoff::Backoff;
use crate::db::{DbError, Dialect, Statement};
use crate::feed::SqlFeed;
use crate::payload::Registry;
use crate::poison::{self, FailedAttempt, State};
use crate::projections::error::{Error, retry_while_temporary};
use crate::projections::instances::{Presence, Types};
use crate::projections::message::ProjectionNotification;
use crate::projections::notify::delay_or_default;
use crate::projections::query::{Effects, Projection, check_handlers};
use crate::projections::registration::ProjectionRow;
use crate::projections::store::SqlEventStore;

/// Most attempts for one notification.
const ATTEMPTS_MAX: u32 = 32_767;

/// Checkpoints of an outdated generation that one write deletes.
const REMOVED_AT_ONCE: usize = 5000;

/// Result of an attempt.
pub(super) enum ProjectorOutcome {
    Done,
    /// A handler's error was ignored, or the attempt was stopped or is obsolete.
    Ignored,
    /// The callback has chosen to retry, or an event is parked or will be.
    Retry,
    /// Another projector has the lease, or the database cannot be reached.
    Later,
    /// The stream or the aggregate cannot continue. The failure is recorded.
    Failed(Error),
}

pub(super) struct Core<P> {
    pub(super) projection: P,
    pub(super) storage: ProjectorStorage,
    pub(super) options: ProjectorOptions,
    pub(super) registry: Arc<Registry>,
    pub(super) source: EventOrigin,
    pub(super) presence: Presence,
    /// Attempts after which an event is parked, or 0.
    pub(super) park_after: AtomicU32,
    /// Held during a run.
    running: Mutex<()>,
    /// Says that an operator may have asked for a reset or a rebuild.
    rebuild_requested: Notify,
    /// The active generation of the last attempt.
    pub(super) attempted_generation: AtomicU64,
    /// Set when a rebuild has stopped at an ignored error.
    is_interrupted: AtomicBool,
}

impl<P: Projection> Core<P> {
    pub(super) fn new(
        store: SqlEventStore,
        projection: P,
        aggregate_type: Option<&str>,
        options: ProjectorOptions,
    ) -> Result<Arc<Core<P>>, Error> {
        let storage = ProjectorStorage::new(store.clone(), &projection, aggregate_type, &options)?;
        let (registry, stream) = (store.registry.clone(), projection.from_stream().to_owned());
        Core::with(storage, registry, EventOrigin::Store(store, stream), projection, options)
    }

    pub(super) fn on(
        feed: SqlFeed,
        registry: Registry,
        projection: P,
        aggregate_type: Option<&str>,
        options: ProjectorOptions,
    ) -> Result<Arc<Core<P>>, Error> {
        let storage = ProjectorStorage::on(feed.clone(), &projection, aggregate_type, &options)?;
        let types = projection.handled().iter().map(|name| (*name).to_owned()).collect();
        Core::with(storage, Arc::new(registry), EventOrigin::Feed(feed, types), projection, options)
    }

    fn with(
        storage: ProjectorStorage,
        registry: Arc<Registry>,
        source: EventOrigin,
        projection: P,
        mut options: ProjectorOptions,
    ) -> Result<Arc<Core<P>>, Error> {
        check_handlers(&projection, &registry)?;
        if options.events_per_commit == 0 {
            return Err(Error::InvalidArgument("eventsPerCommit"));
        }
        options.retry_delay = delay_or_default(options.retry_delay);
        let (running, asked) = (Mutex::default(), Notify::new());
        let presence = Presence::new(
            storage.db().clone(),
            &storage.name,
            storage.types.clone(),
            &options.lease,
        );
        Ok(Arc::new(Core {
            projection,
            presence,
            storage,
            registry,
            source: options.loader.clone().map_or(source, EventOrigin::Loader),
            options,
            park_after: 0.into(),
            running,
            rebuild_requested: asked,
            attempted_generation: 1.into(),
            is_interrupted: false.into(),
        }))
    }

    /// Registers the projection, this projector, and the types that it handles.
    pub(super) async fn register(&self) -> Result<(), Error> {
        self.storage.create_projection().await?;
        self.presence.register().await?;
        let projection = self.storage.registration().await?;
        let tallies = projection.tallies(projection.active);
        Ok(tallies.register_types(&**self.storage.db(), &self.storage.types).await.map(drop)?)
    }

    /// Waits for an earlier run to end. Then does `work`, and meanwhile sends heartbeats.
    pub(super) async fn run(
        &self,
        stop: &CancellationToken,
        work: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let Some(_running) = stop.run_until_cancelled(self.running.lock()).await else {
            return Ok(());
        };
        let done = tokio::select! {
            biased;
            never = self.presence.run_heartbeats() => match never {},
            done = work => done,
        };
        self.presence.deregister().await;
        done
    }

    /// Like [`Core::register`], but retries during an outage of the database, until `stop`.
    pub(super) async fn register_with_retries(
        &self,
        stop: &CancellationToken,
    ) -> Result<(), Error> {
        let register = retry_while_temporary(|| self.register());
        stop.run_until_cancelled(register).await.unwrap_or(Ok(()))
    }

    /// Returns the committed state of the active generation, and its position.
    pub(super) async fn state(&self, aggregate_id: &str) -> Result<(P::State, u64), Error> {
        let stored = self.storage.load_state(aggregate_id).await?;
        Ok((stored.decode()?, stored.position))
    }

    /// Reads the lag of the active generation, and reports it to the metrics.
    pub(super) async fn lag(&self) -> Result<u64, Error> {
        let projection = self.storage.registration().await?;
        let lag = projection.lag(&**self.storage.db(), projection.active).await?;
        self.options.metrics.lag(&projection.name, lag);
        Ok(lag)
    }

    /// Makes one attempt, in the generation `building`, or else in the active one.
    pub(super) async fn attempt(
        &self,
        building: Option<u64>,
        notification: Option<&ProjectionNotification>,
        stop: &CancellationToken,
    ) -> Result<ProjectorOutcome, Error> {
        match self.try_attempt(building, notification, stop).await {
            Err(Error::NoProjectionRequired) => Ok(ProjectorOutcome::Done),
            Err(error @ Error::ProjectionPreviouslyLocked) => Ok(ProjectorOutcome::Failed(error)),
            Err(error) if error.is_temporary() => {
                tracing::debug!(%error, projection = self.storage.name, "a projector tries again");
                Ok(ProjectorOutcome::Later)
            }
            outcome => outcome,
        }
    }

    async fn try_attempt(
        &self,
        building: Option<u64>,
        notification: Option<&ProjectionNotification>,
        stop: &CancellationToken,
    ) -> Result<ProjectorOutcome, Error> {
        if stop.is_cancelled() {
            return Ok(ProjectorOutcome::Ignored);
        }
        let current = self.storage.find_or_register().await?;
        if building.is_some_and(|it| it != current.building) {
            return Ok(ProjectorOutcome::Ignored);
        }
        let generation = building.unwrap_or_else(|| {
            self.attempted_generation.store(current.active, Ordering::SeqCst);
            current.active
        });

        // The head was read first, so this finds each projector that started before its events.
        self.presence.refresh().await?;
        if self.presence.is_paused() {
            let is_current = self.storage.is_current(&current, generation, notification).await?;
            return Ok(if is_current { ProjectorOutcome::Done } else { ProjectorOutcome::Later });
        }
        let db = &**self.storage.db();
        let foreign = current.tallies(generation).register_types(db, &self.storage.types).await?;

        let mut tx = self.storage.acquire_in(generation, current, notification).await?;
        let outcome = self.work(&mut tx, notification, &foreign, stop).await;
        if building.is_some() && matches!(outcome, Ok(ProjectorOutcome::Ignored)) {
            self.is_interrupted.store(true, Ordering::SeqCst);
        }
        if let Err(error) = tx.close().await {
            tracing::warn!(%error, projection = self.storage.name, "a projection's lock was not released");
        }
        outcome
    }

    /// `foreign` are the types that only other builds handle.
    async fn work(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        notification: Option<&ProjectionNotification>,
        foreign: &Types,
        stop: &CancellationToken,
    ) -> Result<ProjectorOutcome, Error> {
        let aggregate_type = self.storage.aggregate_type.as_deref();
        let wanted =
            EventRange { notification, aggregate_type, after: 0, last: tx.projection.head };
        let mut requests = tx.poisons().operator_requests(&**self.storage.db()).await?;
        // A parked event of a type that this build lacks stays parked, for a build that handles it.
        requests.due.retain(|parked| !foreign.contains(&parked.kind));
        let job = Job { core: self, wanted, stop };
        match job.run(tx, &requests).await? {
            None => Ok(ProjectorOutcome::Done),
            Some(failure) => self.handle_failure(tx, failure, notification).await,
        }
    }

    /// Records an event that has failed, and decides what follows.
    async fn handle_failure(
        &self,
        tx: &mut ProjectorTransaction<'_>,
        EventFailure { no, kind, error }: EventFailure,
        notification: Option<&ProjectionNotification>,
    ) -> Result<ProjectorOutcome, Error> {
        let (poisons, park_after) = (tx.poisons(), self.park_after.load(Ordering::Relaxed));
        let part = &tx.checkpoint.part;
        let attempt = FailedAttempt { part, position: no, kind: &kind, error: error.reason() };
        let (poison, will_park) =
            poisons.classify_failure(&**self.storage.db(), attempt, park_after).await?;
        let is_undecoded = !matches!(error, Error::ProjectionHandler(_));
        let action = match &error {
            _ if will_park || poison.state == State::Parked => Some(ProjectionErrorAction::Retry),
            Error::ProjectionHandler(cause) => Some((self.options.on_error)(cause, notification)),
            // An unreadable payload is no failure of the projection: a newer program may read it.
            _ => None,
        };
        let is_due = action.is_some_and(|it| it != ProjectionErrorAction::Fail);
        if poison.state == State::Parked {
            let past = ProjectionRawState { scanned_to: no, ..tx.stored.clone() };
            tx.commit_state(past, poisons.save(&poison, false)).await?;
        } else if action == Some(ProjectionErrorAction::Fail) {
            tracing::error!(
                cause = poison.error,
                projection = self.storage.name,
                ?notification,
                "a handler has failed: fix it, and run `quire projections retry`"
            );
            tx.fail(&poison.error, poisons.save(&poison, false)).await?;
        } else {
            tx.write_fenced(poisons.save(&poison, is_due)).await?;
        }
        poison::report(&self.storage.name, &poison, is_undecoded);
        self.options.metrics.poison(&self.storage.name, &poison);
        match action {
            Some(ProjectionErrorAction::Retry) => Ok(ProjectorOutcome::Retry),
            Some(ProjectionErrorAction::IgnoreError) => Ok(ProjectorOutcome::Ignored),
            Some(ProjectionErrorAction::Fail) => Ok(ProjectorOutcome::Failed(error)),
            None => Err(error),
        }
    }

    /// True if the projector must wait for an operator after this error, instead of returning it.
    pub(super) fn needs_operator(&self, error: &Error) -> bool {
        matches!(self.source, EventOrigin::Feed(..))
            && matches!(error, Error::ProjectionHandler(_) | Error::Payload(_))
    }

    /// Repeats attempts until one asks for no retry. Waiting for a lease has no limit.
    pub(super) async fn repeat(
        &self,
        building: Option<u64>,
        notification: Option<&ProjectionNotification>,
        stop: &CancellationToken,
    ) -> Result<ProjectorOutcome, Error> {
        let (mut retries, mut waits) = (0, 0_u32);
        while retries < ATTEMPTS_MAX {
            let pause = match self.attempt(building, notification, stop).await? {
                ProjectorOutcome::Retry => {
                    retries += 1;
                    self.options.retry_delay
                }
                ProjectorOutcome::Later => {
                    waits = waits.saturating_add(1);
                    Backoff::SHORT.pause(waits)
                }
                outcome => return Ok(outcome),
            };
            stop.run_until_cancelled(tokio::time::sleep(pause)).await;
        }
        Err(Error::TooManyRetries)
    }

    /// Counts a listener's notification. Wakes [`Core::maintain_on_request`] if it may be an
    /// operator's request, or if an interrupted rebuild can continue.
    pub(super) fn record_notification(&self, notification: Option<&ProjectionNotification>) {
        self.options.metrics.received_notification(notification.is_some());
        if self.is_interrupted.swap(false, Ordering::SeqCst) || notification.is_none() {
            self.rebuild_requested.notify_one();
        }
    }

    /// Waits before a retry. Returns false after a stop.
    pub(super) async fn pause(&self, stop: &CancellationToken) -> bool {
        stop.run_until_cancelled(tokio::time::sleep(self.options.retry_delay)).await.is_some()
    }

    /// Calls [`Core::maintain_generations`] whenever an operator may have asked for something,
    /// until the stop.
    pub(super) async fn maintain_on_request(&self, stop: &CancellationToken) {
        while stop.run_until_cancelled(self.rebuild_requested.notified()).await.is_some() {
            match self.maintain_generations(stop).await {
                Err(error) if error.is_temporary() && self.pause(stop).await => {
                    self.rebuild_requested.notify_one()
                }
                Err(error) if !error.is_temporary() => {
                    tracing::error!(%error, projection = self.storage.name, "a rebuild has stopped");
                }
                _ => {}
            }
        }
    }

    /// Finishes a rebuild, and removes outdated generations.
    pub(super) async fn maintain_generations(&self, stop: &CancellationToken) -> Result<(), Error> {
        let before = self.storage.find_or_register().await?;
        let is_built = before.building != 0 && self.build(before.building, stop).await?;
        if is_built {
            let swap = before.set_generations(before.building, 0);
            ignore_unmet(0, before.write_and_notify(&**self.storage.db(), swap).await)?;
        }
        let now = if is_built { self.storage.registration().await? } else { before };
        for generation in now.oldest..now.active {
            if let Err(error) = self.remove(&now, generation).await {
                tracing::warn!(%error, projection = now.name, generation,
                    "the rows of an old generation stay until the projector's next start");
                break;
            }
        }
        Ok(())
    }

    /// Brings a new generation up to date. Returns false if it was stopped or has failed.
    async fn build(&self, generation: u64, stop: &CancellationToken) -> Result<bool, Error> {
        // The second round handles the events that were appended during the first.
        for _ in 0..2 {
            let projection = self.storage.registration().await?;
            let is_complete = match projection.aggregate_type {
                None => matches!(
                    self.repeat(Some(generation), None, stop).await?,
                    ProjectorOutcome::Done
                ),
                Some(_) => self.build_aggregates(&projection, generation, stop).await?,
            };
            if !is_complete || stop.is_cancelled() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn build_aggregates(
        &self,
        projection: &ProjectionRow,
        generation: u64,
        stop: &CancellationToken,
    ) -> Result<bool, Error> {
        let (db, mut is_complete) = (&**self.storage.db(), true);
        let head = self.storage.check_head(projection).await?;
        for range in projection.ranges(projection.low_watermark(db, generation).await?) {
            let behind = projection.lagging_aggregates(db, generation, range.clone()).await?;
            let mut attempts = Vec::new();
            for aggregate in &behind {
                attempts.push(Box::pin(self.repeat(
                    Some(generation),
                    Some(&aggregate.notification),
                    stop,
                )));
            }
            // All attempts end before an error is returned, so that none keeps its lease.
            let outcomes: Vec<_> =
                stream::iter(attempts).buffer_unordered(self.options.workers).collect().await;
            for outcome in outcomes {
                is_complete &= matches!(outcome?, ProjectorOutcome::Done);
            }
            if stop.is_cancelled() {
                return Ok(false);
            }
            if is_complete {
                self.save_watermark(projection, generation, *range.end(), head.clone()).await?;
            }
        }
        Ok(is_complete)
    }

    /// Records that all aggregates have looked at their events up to `no`, so that later scans
    /// begin there. `head` comes from [`ProjectorStorage::check_head`], before this scan.
    pub(super) async fn save_watermark(
        &self,
        of: &ProjectionRow,
        generation: u64,
        no: u64,
        head: Statement,
    ) -> Result<(), Error> {
        let db = self.storage.db();
        let mut batch = vec![of.check_generation(db.dialect(), generation), head];
        batch.extend(of.raise_watermark(db.dialect(), generation, no));
        match db.write_new(batch).await {
            // An operator has replaced the generation, or restored the database.
            Ok(_) | Err(DbError::Unmet { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn remove_rows(&self, name: &str) -> Result<(), DbError> {
        let (db, some) = (self.storage.db(), format!("name = ?1 LIMIT {REMOVED_AT_ONCE}"));
        let delete = Statement::new(match db.dialect() {
            Dialect::MariaDb => format!("DELETE FROM ev_checkpoint WHERE {some}"),
            _ => format!(
                "DELETE FROM ev_checkpoint WHERE name = ?1 AND part IN \
                 (SELECT part FROM ev_checkpoint WHERE {some})"
            ),
        });
        loop {
            let done = db.write_new(delete.clone().bind(name)).await?;
            if done.iter().all(|it| it.rows == 0) {
                return Ok(());
            }
        }
    }

    /// Deletes the rows of an outdated generation.
    async fn remove(&self, of: &ProjectionRow, generation: u64) -> Result<(), Error> {
        let (db, tallies) = (self.storage.db(), of.tallies(generation));
        for name in [of.checkpoint(generation, "").name, tallies.marks_name(), tallies.name()] {
            self.remove_rows(&name).await?;
        }
        let (mut effects, poisons) = (Effects::new(generation), of.poisons(generation));
        let forget = Statement::new("DELETE FROM ev_checkpoint WHERE name IN (?1, ?2, ?3)");
        let forget = forget.bind(of.watermark_past_stops(generation).name);
        effects.push(forget.bind(poisons.name(State::Stopped)).bind(poisons.name(State::Parked)));
        self.projection.remove_generation(&mut effects);
        // This statement is last, because it locks a row that the active generation's commits need.
        let (claim, last) = (
            "UPDATE ev_projection SET oldest = oldest + 1 WHERE name = ?1 AND oldest = ?2",
            effects.statements.len(),
        );
        effects.push(Statement::new(claim).bind(&of.name).bind(generation).expect(1));
        ignore_unmet(last, db.write_new(effects.statements).await)
    }
}

/// Ignores a wrong row count of the statement at `index`: another projector or operator was faster.
fn ignore_unmet<T>(index: usize, written: Result<T, DbError>) -> Result<(), Error> {
    match written {
        Err(error) if error != (DbError::Unmet { statement: index }) => Err(error.into()),
        _ => Ok(()),
    }
}
