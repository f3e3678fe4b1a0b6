//! Workers that take notifications from a queue. One more task runs the full catch-ups.
//!
//! *Invariant*: no worker waits for room in the queue. Only the catch-up task and the listener do.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::listener::ProjectionTrigger;
use super::queue::NotificationQueuer;
use crate::projections::error::Error;
use crate::projections::message::ProjectionNotification;
use crate::projections::metrics::Metrics;

/// Pause after the queue could not be reached.
const QUEUE_PAUSE: Duration = Duration::from_millis(200);

/// Handles a notification, or a full catch-up if that is `None`. The second argument adds further
/// notifications to the queue. During a catch-up they are due at once. Otherwise they count as
/// retries, and are due after the retry delay.
pub type ProcessHandler = Arc<
    dyn Fn(
            Option<ProjectionNotification>,
            ProjectionTrigger,
        ) -> BoxFuture<'static, Result<(), Error>>
        + Send
        + Sync,
>;

/// A pool of workers with their queue. Start it only once at a time.
#[derive(Clone)]
pub struct ProjectionNotificationProcessor {
    workers: usize,
    queue: Arc<dyn NotificationQueuer>,
    metrics: Arc<dyn Metrics>,
}

/// A started processor. Dropping it aborts the workers.
pub struct Running {
    shared: Arc<Shared>,
    tasks: JoinSet<Result<(), Error>>,
}

struct Shared {
    queue: Arc<dyn NotificationQueuer>,
    metrics: Arc<dyn Metrics>,
    handler: ProcessHandler,
    /// Also signalled after each finished notification, to wake [`Running::idle`].
    catch_up: watch::Sender<CatchUp>,
    stopped: CancellationToken,
}

#[derive(Default)]
struct CatchUp {
    /// Time of the oldest request that no catch-up has begun to serve.
    requested_at: Option<Instant>,
    is_running: bool,
}

impl ProjectionNotificationProcessor {
    /// Makes a processor with this many workers.
    pub fn new(
        workers: usize,
        queue: Arc<dyn NotificationQueuer>,
        metrics: Arc<dyn Metrics>,
    ) -> Result<ProjectionNotificationProcessor, Error> {
        if workers == 0 {
            return Err(Error::Invalid("workers must be greater than zero".to_owned()));
        }
        Ok(ProjectionNotificationProcessor { workers, queue, metrics })
    }

    /// Opens the queue and starts the workers. A handler's error is logged, and stops nothing.
    pub fn start(&self, handler: ProcessHandler) -> Running {
        self.queue.open();
        let (queue, metrics) = (self.queue.clone(), self.metrics.clone());
        let (catch_up, stopped) = (watch::Sender::default(), CancellationToken::new());
        let shared = Arc::new(Shared { queue, metrics, handler, catch_up, stopped });
        let mut tasks = JoinSet::new();
        tasks.spawn(shared.clone().run_catch_ups());
        for _ in 0..self.workers {
            tasks.spawn(shared.clone().work());
        }
        Running { shared, tasks }
    }

    /// Handles a notification and all that it causes, and then stops.
    pub async fn execute(
        &self,
        handler: ProcessHandler,
        notification: Option<ProjectionNotification>,
    ) -> Result<(), Error> {
        let mut running = self.start(handler);
        running.trigger()(notification).await?;
        running.idle().await?;
        running.stop().await;
        Ok(())
    }
}

impl Running {
    /// Returns a trigger whose notifications are due at once.
    pub fn trigger(&self) -> ProjectionTrigger {
        self.shared.trigger(false)
    }

    /// Waits until nothing is queued, delayed or being handled.
    pub async fn idle(&mut self) -> Result<(), Error> {
        let shared = self.shared.clone();
        let mut catch_up = shared.catch_up.subscribe();
        let idle = async {
            loop {
                let is_busy = |it: &CatchUp| it.requested_at.is_some() || it.is_running;
                let was_busy = is_busy(&catch_up.borrow_and_update());
                // A worker may ask for a catch-up just before it is done.
                if !was_busy && shared.queue.is_empty().await? && !is_busy(&catch_up.borrow()) {
                    return Ok(());
                }
                // The wait cannot fail, because `shared` holds the sender.
                let _ = catch_up.changed().await;
            }
        };
        tokio::select! {
            biased;
            error = self.failure() => Err(error),
            idle = idle => idle,
        }
    }

    /// Waits until a worker has ended, because the queue has failed or was closed.
    pub async fn failure(&mut self) -> Error {
        match self.tasks.join_next().await {
            Some(Ok(Err(error))) => error,
            Some(Err(panic)) => Error::ProjectionHandler(panic.into()),
            Some(Ok(Ok(()))) | None => Error::ProcessorStopped,
        }
    }

    /// Closes the queue, and waits until the running handlers have returned.
    pub async fn stop(mut self) {
        self.shared.close();
        while self.tasks.join_next().await.is_some() {}
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl Shared {
    fn close(&self) {
        self.stopped.cancel();
        self.queue.close();
    }

    fn trigger(self: &Arc<Shared>, is_retry: bool) -> ProjectionTrigger {
        let shared = self.clone();
        Arc::new(move |notification| Box::pin(shared.clone().add(notification, is_retry)))
    }

    async fn add(
        self: Arc<Shared>,
        notification: Option<ProjectionNotification>,
        is_retry: bool,
    ) -> Result<(), Error> {
        if self.stopped.is_cancelled() {
            return Err(Error::ProcessorStopped);
        }
        self.metrics.queue_notification(notification.as_ref());
        match notification {
            Some(notification) if is_retry => self.queue.requeue(notification).await,
            Some(notification) => self.queue.queue(notification).await,
            None => {
                self.catch_up
                    .send_modify(|it| it.requested_at = it.requested_at.or(Some(Instant::now())));
                Ok(())
            }
        }
    }

    async fn work(self: Arc<Shared>) -> Result<(), Error> {
        loop {
            match self.work_once().await {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) if error.is_temporary() => {
                    tracing::warn!(%error, "a worker tries its queue again");
                    tokio::time::sleep(QUEUE_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
            self.catch_up.send_modify(|_| ());
        }
    }

    /// Handles the next notification. Returns false after the queue was closed.
    async fn work_once(self: &Arc<Shared>) -> Result<bool, Error> {
        let Some(queued) = self.queue.next().await? else { return Ok(false) };
        self.process(Some(queued.notification.clone()), queued.waited).await;
        // A stop may have cut the handler short, so a durable queue must keep the notification.
        if !self.stopped.is_cancelled() {
            self.queue.done(queued).await?;
        }
        Ok(true)
    }

    async fn run_catch_ups(self: Arc<Shared>) -> Result<(), Error> {
        let mut catch_up = self.catch_up.subscribe();
        loop {
            let asked = async {
                catch_up.wait_for(|it| it.requested_at.is_some()).await.ok()?.requested_at
            };
            let Some(Some(since)) = self.stopped.run_until_cancelled(asked).await else {
                return Ok(());
            };
            self.catch_up.send_replace(CatchUp { requested_at: None, is_running: true });
            self.process(None, since.elapsed()).await;
            self.catch_up.send_modify(|it| it.is_running = false);
        }
    }

    async fn process(
        self: &Arc<Shared>,
        notification: Option<ProjectionNotification>,
        waited: Duration,
    ) {
        let (begun, about) = (Instant::now(), notification.as_ref());
        self.metrics.start_notification_processing(about);
        let result = (self.handler)(notification.clone(), self.trigger(about.is_some())).await;
        self.metrics.finish_notification_processing(about, result.is_ok(), waited, begun.elapsed());
        match result {
            Ok(()) | Err(Error::ProcessorStopped) => {}
            Err(error) => tracing::error!(%error, ?about, "the ProcessHandler produced an error"),
        }
    }
}
