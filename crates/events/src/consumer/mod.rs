//! A consumer gives each event of a [`Feed`] to a handler, in order, in one process at a time. The
//! handler's statements are committed with the checkpoint, and so happen exactly once. Its other
//! effects happen at least once.
//!
//! *Invariant*: a consumer handles only events that its feed had before it took its lease. So a
//! restore that loses one of them also loses the lease, and the fencing check refuses its effects.

mod turn;

use std::sync::Arc;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
/// The signal that stops a consumer.
pub use tokio_util::sync::CancellationToken;

use crate::backoff::Backoff;
use crate::checkpoint::{Checkpoint, Progress};
use crate::db::{Database, DbError, Statement};
use crate::feed::{Feed, Position};
use crate::lease::{Lease, LeaseOptions};
use crate::limits::{self, KEY_BYTES_MAX, PAGE_EVENTS_MAX};
use crate::log::{self, Event, Filter};
use crate::poison::{self, Poisons, State};
use crate::{BoxError, schema};
use turn::{ConsumerTurn, TurnEnd};

/// Beginning of the names of a consumer's checkpoint and lease.
pub(crate) const PREFIX: &str = "reactor:";

/// The application's side of a [`Consumer`].
#[async_trait]
pub trait Handler: Send + Sync {
    /// Handles the next event. Statements in `effects` run later, with the commit of the
    /// checkpoint. After an error or a crash, the handler gets events again.
    async fn handle(&self, event: &Event, effects: &mut Vec<Statement>) -> Result<(), BoxError>;
}

/// Reason why a consumer cannot continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The handler has failed at the event with this number, or the database refused its effects.
    #[error("the consumer has stopped at event {0}: {1}")]
    Stopped(u64, #[source] BoxError),
    /// The feed or the database failed. After [`log::Error::BeyondHead`], the feed has lost events
    /// that were handled: choose a position with [`Consumer::seek`].
    #[error(transparent)]
    Log(#[from] log::Error),
}

impl From<DbError> for Error {
    fn from(error: DbError) -> Error {
        Error::Log(error.into())
    }
}

/// State of a consumer's checkpoint.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ConsumerState {
    /// See [`Feed::name`].
    pub(crate) feed: String,
    pub(crate) position: String,
}

impl ConsumerState {
    pub(crate) fn of(progress: &Progress) -> ConsumerState {
        let state = progress.state.as_deref().unwrap_or_default();
        serde_json::from_slice(state).unwrap_or_default()
    }
}

/// A named reader of a feed. Any number of processes may run the same consumer.
pub struct Consumer {
    feed: Arc<dyn Feed>,
    db: Arc<dyn Database>,
    /// Name for messages and logs.
    name: String,
    checkpoint: Checkpoint,
    /// The records of failed events. `poisons.consumer` is also the name of the lease.
    poisons: Poisons,
    any_of: Vec<Filter>,
    park_after: u32,
    lease: LeaseOptions,
    events_per_commit: usize,
    backoff: Backoff,
}

impl Consumer {
    /// Makes a consumer that keeps its checkpoint in `db`, where its effects run too. A new name
    /// begins with the first event.
    pub fn new(feed: impl Feed, db: Arc<dyn Database>, name: &str) -> Consumer {
        let stored = format!("{PREFIX}{name}");
        Consumer::stored_as(Arc::new(feed), db, name, Checkpoint::new(&stored, ""), &stored)
    }

    pub(crate) fn stored_as(
        feed: Arc<dyn Feed>,
        db: Arc<dyn Database>,
        name: &str,
        checkpoint: Checkpoint,
        lease: &str,
    ) -> Consumer {
        Consumer {
            feed,
            db,
            name: name.to_owned(),
            checkpoint,
            poisons: Poisons::of(lease),
            any_of: Vec::new(),
            park_after: 0,
            lease: LeaseOptions::default(),
            events_per_commit: PAGE_EVENTS_MAX,
            backoff: Backoff::default(),
        }
    }

    /// Adds a filter. With filters, the handler gets only events that match one of them.
    #[must_use]
    pub fn filter(mut self, filter: Filter) -> Consumer {
        self.any_of.push(filter);
        self
    }

    /// After so many failed attempts, sets an event aside for an operator, and continues.
    #[must_use]
    pub fn park_after(self, attempts: u32) -> Consumer {
        Consumer { park_after: attempts.max(1), ..self }
    }

    /// Sets the lease that a process holds while it works.
    #[must_use]
    pub fn lease(self, lease: LeaseOptions) -> Consumer {
        Consumer { lease, ..self }
    }

    /// Sets how many events may share a commit, and so be repeated after a crash. Default: 1,000.
    #[must_use]
    pub fn events_per_commit(self, events: usize) -> Consumer {
        Consumer { events_per_commit: events.max(1), ..self }
    }

    /// Sets the pauses after failures.
    #[must_use]
    pub fn backoff(self, backoff: Backoff) -> Consumer {
        Consumer { backoff, ..self }
    }

    /// Returns the position of the last event that is done.
    pub async fn position(&self) -> Result<Position, Error> {
        let progress = self.checkpoint.load(&*self.db).await?;
        let ConsumerState { feed, position } = ConsumerState::of(&progress);
        if !feed.is_empty() && feed != self.feed.name() {
            let why = format!("the consumer {} reads {feed}: choose another name", self.name);
            return Err(log::Error::Invalid(why).into());
        }
        // Another program may have changed only the number. The stored event hash is then stale.
        let marked = position.parse().ok().filter(|it: &Position| it.number() == progress.position);
        Ok(marked.unwrap_or(Position::unmarked(progress.position)))
    }

    /// Moves the checkpoint to `to`. Later events are handled again, even parked or skipped ones.
    pub async fn seek(&self, to: Position) -> Result<(), Error> {
        let mut statements = self.save(self.position().await?, to)?;
        let forget = "DELETE FROM ev_checkpoint WHERE name IN (?1, ?2) AND position > ?3";
        let [parked, skipped] = [State::Parked, State::Skipped].map(|it| self.poisons.name(it));
        statements.push(Statement::new(forget).bind(parked).bind(skipped).bind(to.number()));
        let batch = crate::db::Batch { statements, topics: vec![poison::TOPIC.to_owned()] };
        Ok(self.db.write_new(batch).await.map(drop)?)
    }

    /// Handles the events up to the present head, or until `stop`. Returns false if another process
    /// runs the consumer now.
    pub async fn catch_up(
        &self,
        handler: &dyn Handler,
        stop: &CancellationToken,
    ) -> Result<bool, Error> {
        self.check().await?;
        self.catch_up_to(u64::MAX, handler, stop).await
    }

    /// Catches up, and then follows the feed until `stop`. Waits out outages of the database.
    /// Retries a failing event until it succeeds or an operator skips it.
    pub async fn run(&self, handler: &dyn Handler, stop: &CancellationToken) -> Result<(), Error> {
        let (events, requests) = (self.feed.watch(), self.db.watch(poison::TOPIC));
        let (mut failures, mut is_checked) = (0_u32, false);
        while !stop.is_cancelled() {
            let seen = (events.version(), requests.version());
            let attempt = async {
                if !is_checked {
                    self.check().await?;
                    is_checked = true;
                }
                self.catch_up_to(u64::MAX, handler, stop).await
            };
            failures = match attempt.await {
                Ok(true) => 0,
                Ok(false) | Err(Error::Stopped(..)) => failures.saturating_add(1),
                Err(Error::Log(log::Error::Db(error))) if error.is_temporary() => {
                    tracing::warn!(%error, consumer = self.name, "a consumer tries again");
                    failures.saturating_add(1)
                }
                Err(error) => return Err(error),
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = sleep(self.backoff.pause(failures)), if failures > 0 => {}
                () = events.changed(seen.0), if failures == 0 => {}
                () = requests.changed(seen.1), if failures == 0 => {}
            }
        }
        Ok(())
    }

    async fn check(&self) -> Result<(), Error> {
        limits::check_name("the consumer's name", &self.name, KEY_BYTES_MAX)
            .map_err(log::Error::Invalid)?;
        Ok(schema::check(&*self.db).await?)
    }

    pub(crate) async fn catch_up_to(
        &self,
        last: u64,
        handler: &dyn Handler,
        stop: &CancellationToken,
    ) -> Result<bool, Error> {
        let (db, mut failures) = (&*self.db, 0_u32);
        while !stop.is_cancelled() {
            // Checks for work first, because taking and releasing the lease costs writes.
            let at = self.position().await?;
            let peeked = match self.feed.read(at, &self.any_of, 1).await {
                // A restore between the two reads may have moved the checkpoint back too.
                Err(log::Error::BeyondHead { .. }) if self.position().await? != at => continue,
                peeked => peeked?,
            };
            let last = last.min(peeked.head);
            if at.number() >= last && self.poisons.operator_requests(db).await?.due.is_empty() {
                break;
            }
            let lease =
                Lease::acquire(self.db.clone(), &self.poisons.consumer, &self.lease).await?;
            let Some(lease) = lease else { return Ok(false) };
            let turn = ConsumerTurn { consumer: self, handler, lease: &lease, stop, at };
            let ended = turn.run(last, peeked.next).await;
            if let Err(error) = lease.release().await {
                tracing::debug!(%error, consumer = self.name, "a lease was not released");
            }
            match ended {
                Ok(()) => break,
                Err(TurnEnd::Replaced) => return Ok(false),
                Err(TurnEnd::Failed(Error::Log(log::Error::BeyondHead { .. }))) => {}
                Err(TurnEnd::Failed(error)) => return Err(error),
                Err(TurnEnd::Retry) => failures = failures.saturating_add(1),
            }
            stop.run_until_cancelled(sleep(self.backoff.pause(failures))).await;
        }
        Ok(true)
    }

    /// Returns the statements that move the checkpoint, and delete the record of a blocking event.
    fn save(&self, from: Position, to: Position) -> Result<Vec<Statement>, DbError> {
        let saved = ConsumerState { feed: self.feed.name(), position: to.to_string() };
        let state = serde_json::to_vec(&saved).ok().map(Into::into);
        let progress = Progress { position: to.number(), state };
        let mut all = self.checkpoint.statements(self.db.dialect(), from.number(), progress)?;
        all.push(Checkpoint::new(self.poisons.name(State::Stopped), "").delete());
        Ok(all)
    }
}
