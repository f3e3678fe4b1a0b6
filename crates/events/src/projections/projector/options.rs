//! Settings of a projector.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::lease::LeaseOptions;
use crate::projections::error::Error;
use crate::projections::message::{ProjectionNotification, aggregate_matcher};
use crate::projections::metadata::Matcher;
use crate::projections::metrics::{Metrics, NopMetrics};
use crate::projections::notify::{NotificationQueuer, RETRY_DELAY};
use crate::projections::store::{EventStream, ReadOnlyEventStore};

/// Loads the events for a notification that come after a position.
pub type EventStreamLoader = Arc<
    dyn Fn(Option<&ProjectionNotification>, u64) -> BoxFuture<'static, Result<EventStream, Error>>
        + Send
        + Sync,
>;

/// Makes the default loader of a stream projector: all later events.
pub fn stream_projection_event_stream_loader(
    store: Arc<dyn ReadOnlyEventStore>,
    stream: &str,
) -> EventStreamLoader {
    loader(store, stream, |_| Matcher::default())
}

/// Makes the default loader of an aggregate projector: the later events of the notified aggregate.
pub fn aggregate_projection_event_stream_loader(
    store: Arc<dyn ReadOnlyEventStore>,
    stream: &str,
    aggregate_type: &str,
) -> EventStreamLoader {
    let kind = aggregate_type.to_owned();
    loader(store, stream, move |id| aggregate_matcher(&kind, id))
}

fn loader(
    store: Arc<dyn ReadOnlyEventStore>,
    stream: &str,
    matcher: impl Fn(&str) -> Matcher + Send + Sync + 'static,
) -> EventStreamLoader {
    let stream = stream.to_owned();
    Arc::new(move |notification, position| {
        let matcher = matcher(notification.map_or("", |it| &it.aggregate_id));
        let (store, stream) = (store.clone(), stream.clone());
        Box::pin(
            async move { store.load(&stream, position.saturating_add(1), None, &matcher).await },
        )
    })
}

/// What a projector does after a handler's error. No action skips the event: see `park_after`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectionErrorAction {
    /// A stream projector returns the error. An aggregate stops until an operator retries it.
    Fail,
    /// The handler gets the event again after the delay for retries.
    Retry,
    /// The handler gets the event again with the next notification.
    IgnoreError,
}

/// Chooses the action for the cause of a handler's error.
pub type ProjectionErrorCallback = Arc<
    dyn Fn(&crate::BoxError, Option<&ProjectionNotification>) -> ProjectionErrorAction
        + Send
        + Sync,
>;

/// Settings of a projector.
#[derive(Clone)]
pub struct ProjectorOptions {
    /// Decides after a handler's error. Default: fail.
    pub on_error: ProjectionErrorCallback,
    /// Pause before a retry. Default, also for zero: 50 ms.
    pub retry_delay: Duration,
    /// If true, the checkpoint's column `locked` is set during the work, so that a projector's
    /// crash needs an operator. Use it for effects outside of the database that must not be
    /// repeated unnoticed. Each handled event then has its own commit. Default: false.
    pub lock_field: bool,
    /// The lease that a projector holds while it works. Its time to live delays a takeover.
    pub lease: LeaseOptions,
    /// Most events of one commit. With 1, a handler sees all earlier effects. Default: 1,000.
    pub events_per_commit: usize,
    /// Replaces the default loader. An event that it cannot decode is not recorded, and so cannot
    /// be parked or skipped.
    pub loader: Option<EventStreamLoader>,
    /// Receives measurements.
    pub metrics: Arc<dyn Metrics>,
    /// Aggregates that are handled at the same time. Default: 10.
    pub workers: usize,
    /// Replaces the aggregate projector's queue, which is in memory and has room for 32.
    pub queue: Option<Arc<dyn NotificationQueuer>>,
}

impl Default for ProjectorOptions {
    fn default() -> ProjectorOptions {
        ProjectorOptions {
            on_error: Arc::new(|_, _| ProjectionErrorAction::Fail),
            retry_delay: RETRY_DELAY,
            lock_field: false,
            lease: LeaseOptions::default(),
            events_per_commit: 1000,
            loader: None,
            metrics: Arc::new(NopMetrics),
            workers: 10,
            queue: None,
        }
    }
}
