//! The projector with one state for a whole stream. It stops at an event that fails.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio_util::sync::CancellationToken;

use super::core::{Core, ProjectorOutcome};
use super::options::ProjectorOptions;
use crate::feed::SqlFeed;
use crate::payload::Registry;
use crate::projections::error::Error;
use crate::projections::message::ProjectionNotification;
use crate::projections::notify::{Listener, ProjectionTrigger};
use crate::projections::query::Projection;
use crate::projections::store::SqlEventStore;

/// Runs a projection over all events of its stream, in order.
pub struct StreamProjector<P>(Arc<Core<P>>);

impl<P: Projection> StreamProjector<P> {
    /// Makes a projector. It uses the database only when it runs.
    pub fn new(
        store: SqlEventStore,
        projection: P,
        options: ProjectorOptions,
    ) -> Result<Self, Error> {
        Core::new(store, projection, None, options).map(StreamProjector)
    }

    /// Makes a projector for a store of any kind. It reads only the types that the projection
    /// handles. While it listens, an event that fails makes it wait for an operator.
    pub fn on(
        feed: SqlFeed,
        registry: Registry,
        projection: P,
        options: ProjectorOptions,
    ) -> Result<Self, Error> {
        Core::on(feed, registry, projection, None, options).map(StreamProjector)
    }

    /// After so many failed attempts, sets an event aside for an operator, and continues.
    #[must_use]
    pub fn park_after(self, attempts: u32) -> Self {
        self.0.park_after.store(attempts.max(1), Ordering::Relaxed);
        self
    }

    /// Returns the committed state, and the number of the last handled event.
    pub async fn state(&self) -> Result<(P::State, u64), Error> {
        self.0.state("").await
    }

    /// Returns the number of events that are left, and reports it to the metrics.
    pub async fn lag(&self) -> Result<u64, Error> {
        self.0.lag().await
    }

    /// Catches up with the stream's end, and finishes a rebuild. A second call waits for the first.
    /// After `stop`, commits what is handled, and returns.
    pub async fn run(&self, stop: &CancellationToken) -> Result<(), Error> {
        self.0.run(stop, self.catch_up(stop)).await
    }

    async fn catch_up(&self, stop: &CancellationToken) -> Result<(), Error> {
        self.0.register().await?;
        // A rebuild comes first, because it may be the repair of a generation that fails.
        let rebuild_result = self.0.maintain_generations(stop).await;
        process(&self.0, None, stop).await.and(rebuild_result)
    }

    /// Catches up, and then follows the stream until `stop`, or until an event fails.
    pub async fn run_and_listen(
        &self,
        listener: &dyn Listener,
        stop: &CancellationToken,
    ) -> Result<(), Error> {
        self.0.run(stop, self.listen(listener, stop)).await
    }

    async fn listen(&self, listener: &dyn Listener, stop: &CancellationToken) -> Result<(), Error> {
        self.0.register_with_retries(stop).await?;
        // Notifications that arrive during the work are coalesced.
        let (sender, mut due) = tokio::sync::watch::channel(DueWork::default());
        let core = self.0.clone();
        let trigger: ProjectionTrigger = Arc::new(move |notification| {
            core.record_notification(notification.as_ref());
            sender.send_modify(|due| due.add(notification));
            Box::pin(async { Ok(()) })
        });
        let stop = &stop.child_token();
        let listen = async {
            let ended = stop.run_until_cancelled(listener.listen(trigger.clone())).await;
            stop.cancel();
            ended.unwrap_or(Ok(()))
        };
        let work = async {
            let (_stop_all, mut catch_ups, mut is_following) = (stop.clone().drop_guard(), 0, true);
            while stop.run_until_cancelled(due.changed()).await.is_some() {
                let now = due.borrow_and_update().clone();
                let is_catch_up = std::mem::replace(&mut catch_ups, now.catch_ups) != now.catch_ups;
                if is_following || is_catch_up {
                    is_following = self.follow(now.newest.filter(|_| !is_catch_up), stop).await?;
                }
            }
            Ok(())
        };
        let (listened, worked, ()) = tokio::join!(listen, work, self.0.maintain_on_request(stop));
        worked.and(listened)
    }

    /// Returns false if the projection waits for an operator's request.
    async fn follow(
        &self,
        notification: Option<ProjectionNotification>,
        stop: &CancellationToken,
    ) -> Result<bool, Error> {
        let error = match process(&self.0, notification.as_ref(), stop).await {
            Ok(()) => return Ok(true),
            Err(error) if self.0.needs_operator(&error) => return Ok(false),
            Err(error) => error,
        };
        // The error is not fatal if the failed generation is being rebuilt, or was replaced.
        let failed = self.0.attempted_generation.load(Ordering::SeqCst);
        if self
            .0
            .storage
            .registration()
            .await
            .is_ok_and(|it| it.building != 0 || it.active != failed)
        {
            tracing::warn!(%error, "a projection has stopped, and waits for its new generation");
            return Ok(true);
        }
        Err(error)
    }
}

/// What the listener has reported so far.
#[derive(Clone, Default)]
struct DueWork {
    catch_ups: u64,
    newest: Option<ProjectionNotification>,
}

impl DueWork {
    fn add(&mut self, notification: Option<ProjectionNotification>) {
        match notification {
            None => *self = DueWork { catch_ups: self.catch_ups + 1, newest: None },
            Some(new) if self.newest.as_ref().is_some_and(|it| it.no > new.no) => {}
            new => self.newest = new,
        }
    }
}

async fn process<P: Projection>(
    core: &Core<P>,
    notification: Option<&ProjectionNotification>,
    stop: &CancellationToken,
) -> Result<(), Error> {
    match core.repeat(None, notification, stop).await? {
        ProjectorOutcome::Failed(error) => Err(error),
        _ => Ok(()),
    }
}
