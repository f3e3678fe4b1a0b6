//! A *turn* is a consumer's work from taking its lease to releasing it.
//!
//! *Invariant*: when an event stops the consumer, all events before it are committed.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::time::Instant;

use super::{CancellationToken, Consumer, Error, Handler};
use crate::BoxError;
use crate::db::{DbError, Statement, Value};
use crate::feed::{PageSize, Position};
use crate::lease::Lease;
use crate::limits::{BATCH_OPERATIONS_MAX, BATCH_TIME_MAX, PAGE_BYTES_MAX};
use crate::log::{self, Event};
use crate::poison::{self, FailedAttempt, Poison, State};

/// Reason why a turn ends early.
pub(super) enum TurnEnd {
    /// The lease is lost, or the checkpoint was moved.
    Replaced,
    /// An event has failed, and must be retried. After enough failures it is parked.
    Retry,
    Failed(Error),
}

impl<E: Into<Error>> From<E> for TurnEnd {
    fn from(error: E) -> TurnEnd {
        TurnEnd::Failed(error.into())
    }
}

pub(super) struct ConsumerTurn<'a> {
    pub(super) consumer: &'a Consumer,
    pub(super) handler: &'a dyn Handler,
    pub(super) lease: &'a Lease,
    pub(super) stop: &'a CancellationToken,
    /// The committed position.
    pub(super) at: Position,
}

/// Handled events with their effects, before the commit.
#[derive(Default)]
struct HandledEvents<'a> {
    events: Vec<(&'a Event, Vec<Statement>)>,
    statements: usize,
    bytes: usize,
    time: Duration,
}

impl ConsumerTurn<'_> {
    /// Handles the events up to the number `last`. `peeked_to` is the end of the page that was read
    /// before the lease was taken.
    pub(super) async fn run(mut self, last: u64, peeked_to: Position) -> Result<(), TurnEnd> {
        let Consumer { feed, db, any_of, poisons, .. } = self.consumer;
        self.at = self.consumer.position().await?;
        let (requests, mut size) = (poisons.operator_requests(&**db).await?, PageSize::default());
        for poison in &requests.due {
            self.retry(poison).await?;
        }
        while self.at.number() < last && !self.stop.is_cancelled() {
            let page = feed.read(self.at, any_of, size.0).await?;
            size.adapt(&page);
            let events = page.events.iter().take_while(|event| event.position <= last);
            let end = match events.clone().last() {
                _ if page.next.number() <= last => page.next,
                Some(event) => Position::of(event),
                // The read fails if the database was restored before the lease was taken.
                None => feed.read(peeked_to, any_of, 1).await.map(|_| peeked_to)?,
            };
            let wanted = events.filter(|event| !requests.skipped.contains(&event.position));
            self.handle_all(wanted.collect()).await?;
            if (self.at.number() + 1..=last).contains(&end.number()) && !self.stop.is_cancelled() {
                self.commit(end, Vec::new()).await?.map_err(|_| TurnEnd::Replaced)?;
            }
            if page.next.number() >= last.min(page.head) {
                break;
            }
        }
        Ok(())
    }

    async fn handle_all(&mut self, events: Vec<&Event>) -> Result<(), TurnEnd> {
        let mut pending = HandledEvents::default();
        for event in events {
            if self.stop.is_cancelled() {
                break;
            }
            let begun = Instant::now();
            match self.handle(event).await? {
                Ok(effects) => pending.add(event, effects, begun.elapsed()),
                Err(why) => {
                    self.commit_all(std::mem::take(&mut pending)).await?;
                    self.fail(event, why).await?;
                }
            }
            if pending.is_full(self.consumer.events_per_commit) {
                self.commit_all(std::mem::take(&mut pending)).await?;
            }
        }
        self.commit_all(pending).await
    }

    /// Returns the effects of an event, or the handler's error.
    async fn handle(&self, event: &Event) -> Result<Result<Vec<Statement>, BoxError>, TurnEnd> {
        if self.lease.loss().is_some() {
            return Err(TurnEnd::Replaced);
        }
        let mut effects = Vec::new();
        let handled =
            AssertUnwindSafe(self.handler.handle(event, &mut effects)).catch_unwind().await;
        Ok(handled.unwrap_or_else(|panic| Err(poison::panic_to_error(panic))).map(|()| effects))
    }

    /// Commits events together. If the database refuses that, each gets its own commit.
    async fn commit_all(
        &mut self,
        HandledEvents { events, .. }: HandledEvents<'_>,
    ) -> Result<(), TurnEnd> {
        if let [_, .., (last, _)] = events[..] {
            let all = events.iter().flat_map(|(_, effects)| effects.clone()).collect();
            if self.commit(Position::of(last), all).await?.is_ok() {
                return Ok(());
            }
        }
        for (event, effects) in events {
            if let Err(why) = self.commit(Position::of(event), effects).await? {
                self.fail(event, why).await?;
            }
        }
        Ok(())
    }

    /// Moves the checkpoint, and runs `effects`. The inner error says why those were refused.
    async fn commit(
        &mut self,
        to: Position,
        effects: Vec<Statement>,
    ) -> Result<Result<(), BoxError>, TurnEnd> {
        let written = self.write(self.consumer.save(self.at, to)?, effects).await?;
        Ok(written.map(|()| self.at = to))
    }

    async fn write(
        &self,
        bookkeeping: Vec<Statement>,
        effects: Vec<Statement>,
    ) -> Result<Result<(), BoxError>, TurnEnd> {
        let (db, count, has_effects) =
            (&self.consumer.db, 1 + bookkeeping.len(), !effects.is_empty());
        let fence = self.lease.fence().check(db.dialect());
        let statements = Vec::from_iter([fence].into_iter().chain(bookkeeping).chain(effects));
        match db.write_new(statements).await {
            Ok(_) => Ok(Ok(())),
            Err(DbError::Unmet { statement }) if statement < count => Err(TurnEnd::Replaced),
            Err(error) if has_effects && !error.is_temporary() => Ok(Err(poison::refusal(error))),
            Err(error) => Err(error.into()),
        }
    }

    /// Records a failed event. Returns `Ok` if it is now parked, so that the turn continues.
    async fn fail(&mut self, event: &Event, why: BoxError) -> Result<(), TurnEnd> {
        let Consumer { db, name, poisons, park_after, .. } = self.consumer;
        let attempt =
            FailedAttempt { part: "", position: event.position, kind: &event.kind, error: &*why };
        let (poison, will_park) = poisons.classify_failure(&**db, attempt, *park_after).await?;
        let is_parked = poison.state == State::Parked;
        let to = if is_parked { Position::of(event) } else { self.at };
        let bookkeeping =
            [self.consumer.save(self.at, to)?, poisons.save(&poison, will_park)].concat();
        self.write(bookkeeping, Vec::new()).await?.map_err(|_| TurnEnd::Replaced)?;
        self.at = to;
        poison::report(name, &poison, poison::is_undecoded(&*why));
        match (is_parked, will_park) {
            (true, _) => Ok(()),
            (_, true) => Err(TurnEnd::Retry),
            _ => Err(Error::Stopped(event.position, why).into()),
        }
    }

    /// Gives a parked event to the handler again. The checkpoint stays.
    async fn retry(&self, poison: &Poison) -> Result<(), TurnEnd> {
        let Consumer { feed, poisons, .. } = self.consumer;
        // This read fails if a restore has given the event's number to another event.
        feed.read(self.at, &[], 1).await?;
        let before = Position::unmarked(poison.position.saturating_sub(1));
        let page = match feed.read(before, &[], 1).await {
            // In a recreated log, the number before the first event is the dropped log's.
            Err(log::Error::BeyondHead { .. }) => feed.read(Position::START, &[], 1).await?,
            page => page?,
        };
        let handled = match page.events.first().filter(|it| it.position == poison.position) {
            Some(event) => self.handle(event).await?,
            None => Err("the feed has no such event".into()),
        };
        let written = match handled {
            Ok(effects) => self.write(vec![poisons.delete(poison).expect(1)], effects).await?,
            Err(why) => Err(why),
        };
        let Err(why) = written else { return Ok(()) };
        let again = poisons.park_again(poison, &*why);
        self.write(vec![again], Vec::new()).await?.map_err(|_| TurnEnd::Replaced)
    }
}

impl<'a> HandledEvents<'a> {
    fn add(&mut self, event: &'a Event, effects: Vec<Statement>, took: Duration) {
        self.statements += effects.len();
        self.bytes += effects.iter().flat_map(|it| &it.params).map(Value::bytes).sum::<usize>();
        self.time += took;
        self.events.push((event, effects));
    }

    fn is_full(&self, events_max: usize) -> bool {
        self.events.len() >= events_max
            || self.statements >= BATCH_OPERATIONS_MAX
            || self.bytes >= PAGE_BYTES_MAX
            || self.time >= BATCH_TIME_MAX
    }
}
