//! The projector with a state for each aggregate. A failing aggregate does not stop the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::core::{Core, ProjectorOutcome};
use super::options::ProjectorOptions;
use crate::feed::SqlFeed;
use crate::payload::Registry;
use crate::projections::error::Error;
use crate::projections::message::{AggregateId, ProjectionNotification};
use crate::projections::notify::{
    Listener, NotificationQueue, ProcessHandler, ProjectionNotificationProcessor, ProjectionTrigger,
};
use crate::projections::query::Projection;
use crate::projections::registration::SCANNED_AT_ONCE;
use crate::projections::store::SqlEventStore;

/// Notifications for which the default queue has room.
const QUEUE_BUFFER: usize = 32;

/// Runs a projection for each aggregate of a type. The events of one aggregate come in order.
pub struct AggregateProjector<P> {
    core: Arc<Core<P>>,
    processor: ProjectionNotificationProcessor,
}

/// State of one call of `run` or `run_and_listen`.
struct Run<P> {
    core: Arc<Core<P>>,
    stop: CancellationToken,
    /// The first error of an aggregate that is neither temporary nor a handler's.
    error: Mutex<Option<Error>>,
    /// The error of a full catch-up. It stops the run.
    fatal: Mutex<Option<Error>>,
    /// Head of the stream at the last full catch-up.
    reconciled: AtomicU64,
}

impl<P: Projection> AggregateProjector<P> {
    /// Makes a projector. It uses the database only when it runs.
    pub fn new(
        store: SqlEventStore,
        aggregate_type: &str,
        projection: P,
        options: ProjectorOptions,
    ) -> Result<AggregateProjector<P>, Error> {
        AggregateProjector::with(Core::new(store, projection, Some(aggregate_type), options)?)
    }

    /// Makes a projector for a store of any kind. Each source of the type `aggregate_type` is an
    /// aggregate, unless its id is empty. It reads only the types that the projection handles.
    pub fn on(
        feed: SqlFeed,
        registry: Registry,
        aggregate_type: &str,
        projection: P,
        options: ProjectorOptions,
    ) -> Result<AggregateProjector<P>, Error> {
        let core = Core::on(feed, registry, projection, Some(aggregate_type), options)?;
        AggregateProjector::with(core)
    }

    fn with(core: Arc<Core<P>>) -> Result<AggregateProjector<P>, Error> {
        let ProjectorOptions { workers, queue, metrics, retry_delay, .. } = core.options.clone();
        let queue =
            queue.unwrap_or_else(|| Arc::new(NotificationQueue::new(QUEUE_BUFFER, retry_delay)));
        Ok(AggregateProjector {
            core,
            processor: ProjectionNotificationProcessor::new(workers, queue, metrics)?,
        })
    }

    /// After so many failed attempts, sets an event aside for an operator, and continues.
    #[must_use]
    pub fn park_after(self, attempts: u32) -> AggregateProjector<P> {
        self.core.park_after.store(attempts.max(1), Ordering::Relaxed);
        self
    }

    /// Like [`AggregateProjector::state`], for an id that need not be a UUID.
    pub async fn state_of(&self, id: &str) -> Result<(P::State, u64), Error> {
        self.core.state(id).await
    }

    /// Returns an aggregate's committed state, and the number of its last handled event.
    pub async fn state(&self, id: AggregateId) -> Result<(P::State, u64), Error> {
        self.core.state(&id.to_string()).await
    }

    /// Returns the number of events that are left, and reports it to the metrics. A listening
    /// projector does not report it by itself.
    pub async fn lag(&self) -> Result<u64, Error> {
        self.core.lag().await
    }

    /// Brings all aggregates up to date, and finishes a rebuild. A second call waits for the first.
    /// A failed aggregate is no error. Another error, such as an unknown payload, is returned after
    /// all other aggregates are done.
    pub async fn run(&self, stop: &CancellationToken) -> Result<(), Error> {
        self.core.run(stop, self.catch_up(stop)).await
    }

    async fn catch_up(&self, stop: &CancellationToken) -> Result<(), Error> {
        self.core.register().await?;
        let rebuild_result = self.core.maintain_generations(stop).await;
        let (run, handler) = self.begin(stop);
        let mut workers = self.processor.start(handler);
        workers.trigger()(None).await?;
        let idle = run.stop.run_until_cancelled(workers.idle()).await;
        run.stop.cancel();
        workers.stop().await;
        if idle.transpose()?.is_some() {
            self.lag().await?;
        }
        run.fatal.lock().take().or(run.error.lock().take()).map_or(rebuild_result, Err)
    }

    /// Catches up, and then follows the stream until `stop`. An aggregate's errors are logged.
    pub async fn run_and_listen(
        &self,
        listener: &dyn Listener,
        stop: &CancellationToken,
    ) -> Result<(), Error> {
        self.core.run(stop, self.listen(listener, stop)).await
    }

    async fn listen(&self, listener: &dyn Listener, stop: &CancellationToken) -> Result<(), Error> {
        self.core.register_with_retries(stop).await?;
        let (run, handler) = self.begin(stop);
        let mut workers = self.processor.start(handler);
        let (queue, core) = (workers.trigger(), self.core.clone());
        let trigger: ProjectionTrigger = Arc::new(move |notification| {
            core.record_notification(notification.as_ref());
            queue(notification)
        });
        let listen = async {
            let ended = tokio::select! {
                biased;
                () = run.stop.cancelled() => run.fatal.lock().take().map_or(Ok(()), Err),
                error = workers.failure() => Err(error),
                ended = listener.listen(trigger) => ended,
            };
            run.stop.cancel();
            workers.stop().await;
            ended
        };
        tokio::join!(listen, self.core.maintain_on_request(&run.stop)).0
    }

    fn begin(&self, stop: &CancellationToken) -> (Arc<Run<P>>, ProcessHandler) {
        let run = Arc::new(Run {
            core: self.core.clone(),
            stop: stop.child_token(),
            error: Mutex::default(),
            fatal: Mutex::default(),
            reconciled: AtomicU64::new(u64::MAX),
        });
        (run.clone(), Arc::new(move |it, trigger| Box::pin(run.clone().process(it, trigger))))
    }
}

impl<P: Projection> Run<P> {
    async fn process(
        self: Arc<Self>,
        notification: Option<ProjectionNotification>,
        trigger: ProjectionTrigger,
    ) -> Result<(), Error> {
        let Some(notification) = notification else { return self.catch_up(&trigger).await };
        // A periodic full catch-up advances the settled position, so that later ones scan less.
        let is_due = |last: u64| notification.no > last.saturating_add(SCANNED_AT_ONCE);
        let due = |last| is_due(last).then_some(notification.no);
        if self.reconciled.fetch_update(Ordering::SeqCst, Ordering::SeqCst, due).is_ok() {
            trigger(None).await?;
        }
        let error = match self.core.attempt(None, Some(&notification), &self.stop).await {
            Ok(ProjectorOutcome::Retry | ProjectorOutcome::Later) => {
                // If the queue cannot take the notification, a catch-up finds the aggregate.
                return if trigger(Some(notification)).await.is_ok() {
                    Ok(())
                } else {
                    trigger(None).await
                };
            }
            Ok(_) => return Ok(()),
            Err(error) => error,
        };
        // The processor logs the text, and `run` returns the error itself.
        let logged = Error::Invalid(format!("the projection {}: {error}", self.core.storage.name));
        self.error.lock().get_or_insert(error);
        Err(logged)
    }

    async fn catch_up(&self, trigger: &ProjectionTrigger) -> Result<(), Error> {
        let Some(Err(error)) = self.stop.run_until_cancelled(self.reconcile(trigger)).await else {
            return Ok(());
        };
        if error.is_temporary() {
            self.core.pause(&self.stop).await;
            return trigger(None).await;
        }
        if !self.stop.is_cancelled() {
            *self.fatal.lock() = Some(error);
            self.stop.cancel();
        }
        Err(Error::ProcessorStopped)
    }

    /// Queues a notification for each aggregate that is behind, and has not failed.
    async fn reconcile(&self, queue: &ProjectionTrigger) -> Result<(), Error> {
        let (projection, db) =
            (self.core.storage.find_or_register().await?, &**self.core.storage.db());
        projection.check_positions(db).await?;
        self.reconciled.store(projection.head, Ordering::SeqCst);
        let (active, mut new_watermark, mut is_current) = (projection.active, None, true);
        let head = self.core.storage.check_head(&projection).await?;
        let from = projection.low_watermark(db, active).await?;
        for notification in projection.resumed_aggregates(db, active, from).await? {
            queue(Some(notification)).await?;
        }
        for range in projection.ranges(from) {
            for behind in projection.lagging_aggregates(db, active, range.clone()).await? {
                is_current &= behind.stopped_at > 0;
                if !behind.has_failed {
                    queue(Some(behind.notification)).await?;
                }
            }
            new_watermark = if is_current { Some(*range.end()) } else { new_watermark };
        }
        match new_watermark {
            Some(no) => self.core.save_watermark(&projection, active, no, head).await,
            None => Ok(()),
        }
    }
}
