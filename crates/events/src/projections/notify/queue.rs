//! The queue of notifications in memory.
//!
//! *Invariant*: only `queue` waits for room, and delayed notifications take none. So workers never
//! block each other, and failing aggregates do not hold up the others.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::projections::error::Error;
use crate::projections::message::ProjectionNotification;

/// Pause before a retry, if the caller sets zero.
pub(in crate::projections) const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Longest pause before a retry. It keeps all sums of times in range.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(24 * 60 * 60);

pub(in crate::projections) fn delay_or_default(delay: Duration) -> Duration {
    if delay.is_zero() { RETRY_DELAY } else { delay.min(RETRY_DELAY_MAX) }
}

/// A notification that a worker has taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queued {
    /// The notification.
    pub notification: ProjectionNotification,
    /// Time since it became due.
    pub waited: Duration,
    /// An id that only the queue interprets.
    pub id: String,
}

/// A queue of notifications.
#[async_trait]
pub trait NotificationQueuer: Send + Sync {
    /// Opens the queue. A queue in memory is then empty.
    fn open(&self);

    /// Closes the queue. All waiting calls return.
    fn close(&self);

    /// Returns true if no notification waits, is delayed, or was taken and is not done.
    async fn is_empty(&self) -> Result<bool, Error>;

    /// Waits for a notification that is due. Returns `None` after the queue was closed.
    async fn next(&self) -> Result<Option<Queued>, Error>;

    /// Reports that a worker is done with a notification.
    async fn done(&self, queued: Queued) -> Result<(), Error>;

    /// Adds a notification, and waits for room if necessary.
    async fn queue(&self, notification: ProjectionNotification) -> Result<(), Error>;

    /// Adds a notification that is due after the delay for retries. It never waits for room.
    async fn requeue(&self, notification: ProjectionNotification) -> Result<(), Error>;
}

/// The queue in memory. It is closed until it is opened.
pub struct NotificationQueue {
    buffer: usize,
    retry_delay: Duration,
    /// `None` while the queue is closed.
    state: Mutex<Option<State>>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    ready: VecDeque<(Instant, ProjectionNotification)>,
    /// Aggregates by the time at which they are due. Each occurs once.
    delayed: VecDeque<(Instant, String)>,
    /// Highest event number of each delayed aggregate.
    numbers: BTreeMap<String, u64>,
    taken: usize,
}

impl State {
    /// Takes the notification that has been due for the longest time.
    fn take(&mut self) -> Option<Queued> {
        let first = self.ready.front().map_or(Instant::now(), |(since, _)| *since);
        let (since, notification) = match self.delayed.pop_front_if(|(due, _)| *due <= first) {
            Some((due, aggregate_id)) => {
                let no = self.numbers.remove(&aggregate_id).unwrap_or_default();
                (due, ProjectionNotification { no, aggregate_id })
            }
            None => self.ready.pop_front()?,
        };
        self.taken += 1;
        Some(Queued { notification, waited: since.elapsed(), id: String::new() })
    }
}

impl NotificationQueue {
    /// Makes a queue with room for `buffer` notifications, at least one. A zero delay means 50 ms.
    pub fn new(buffer: usize, retry_delay: Duration) -> NotificationQueue {
        let (buffer, retry_delay) = (buffer.max(1), delay_or_default(retry_delay));
        NotificationQueue { buffer, retry_delay, state: Mutex::default(), changed: Notify::new() }
    }

    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> Result<T, Error> {
        self.state.lock().as_mut().map(work).ok_or(Error::ProcessorStopped)
    }
}

#[async_trait]
impl NotificationQueuer for NotificationQueue {
    fn open(&self) {
        *self.state.lock() = Some(State::default());
    }

    fn close(&self) {
        *self.state.lock() = None;
        self.changed.notify_waiters();
    }

    async fn is_empty(&self) -> Result<bool, Error> {
        Ok(self.with(|it| it.ready.len() + it.delayed.len() + it.taken == 0).unwrap_or(true))
    }

    async fn next(&self) -> Result<Option<Queued>, Error> {
        loop {
            let changed = self.changed.notified();
            match self.with(|state| (state.take(), state.delayed.front().map(|(due, _)| *due))) {
                Err(_) => return Ok(None),
                Ok((Some(queued), _)) => {
                    self.changed.notify_waiters();
                    return Ok(Some(queued));
                }
                Ok((None, Some(due))) => drop(timeout_at(due, changed).await),
                Ok((None, None)) => changed.await,
            }
        }
    }

    async fn done(&self, _: Queued) -> Result<(), Error> {
        self.with(|state| state.taken = state.taken.saturating_sub(1)).or(Ok(()))
    }

    async fn queue(&self, notification: ProjectionNotification) -> Result<(), Error> {
        loop {
            let changed = self.changed.notified();
            let add = |state: &mut State| {
                let has_room = state.ready.len() < self.buffer;
                state.ready.extend(has_room.then(|| (Instant::now(), notification.clone())));
                has_room
            };
            if self.with(add)? {
                self.changed.notify_waiters();
                return Ok(());
            }
            changed.await;
        }
    }

    async fn requeue(&self, notification: ProjectionNotification) -> Result<(), Error> {
        let ProjectionNotification { no, aggregate_id } = notification;
        self.with(|state| {
            let highest = state.numbers.entry(aggregate_id.clone()).or_insert_with(|| {
                state.delayed.push_back((Instant::now() + self.retry_delay, aggregate_id));
                no
            });
            *highest = no.max(*highest);
        })?;
        self.changed.notify_waiters();
        Ok(())
    }
}
