//! A durable queue of notifications, in a data store. The listener never waits for room, and retry
//! delays survive a restart.
//!
//! *Invariant*: a notification is removed only after a worker is done with it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use tokio::sync::{Mutex, Notify};

use super::queue::{NotificationQueuer, Queued, delay_or_default};
use crate::persistence::{DataStore, Envelope, Identity, Operation, QueueMessage};
use crate::projections::error::Error;
use crate::projections::message::{ProjectionNotification, random_uuid};

/// A queue in a data store that holds no other messages. Each projector needs its own.
pub struct DurableQueue {
    store: Arc<dyn DataStore>,
    retry_delay: Duration,
    is_open: AtomicBool,
    /// Set by `open`: the workers that had taken messages before are gone.
    is_reopened: AtomicBool,
    taken: Mutex<BTreeMap<String, QueueMessage>>,
    changed: Notify,
}

impl DurableQueue {
    /// Uses an open store. A zero delay means 50 ms.
    pub fn new(store: Arc<dyn DataStore>, retry_delay: Duration) -> DurableQueue {
        DurableQueue {
            store,
            retry_delay: delay_or_default(retry_delay),
            is_open: AtomicBool::new(false),
            is_reopened: AtomicBool::new(false),
            taken: Mutex::default(),
            changed: Notify::new(),
        }
    }

    async fn save(
        &self,
        notification: ProjectionNotification,
        delay: Duration,
    ) -> Result<(), Error> {
        if !self.is_open.load(Ordering::SeqCst) {
            return Err(Error::ProcessorStopped);
        }
        let (id, now) = (random_uuid().to_string(), SystemTime::now());
        let envelope = Envelope {
            message_id: id.clone(),
            causation_id: id.clone(),
            correlation_id: id,
            source_application: Identity::new("projections", "projections"),
            created_at: humantime::format_rfc3339_nanos(now).to_string(),
            portable_name: "ProjectionNotification".to_owned(),
            media_type: "application/json".to_owned(),
            data: serde_json::json!(notification).to_string().into(),
            ..Envelope::default()
        };
        let message = QueueMessage::new(envelope, now + delay);
        self.store.persist(Operation::save_message(message).into()).await?;
        self.changed.notify_waiters();
        Ok(())
    }

    /// Takes the first message that no worker has, if it is due. Else returns the time to wait.
    async fn take(&self) -> Result<Result<Queued, Duration>, Error> {
        let mut taken = self.taken.lock().await;
        if self.is_reopened.swap(false, Ordering::SeqCst) {
            taken.clear();
        }
        let first = self.store.load_queue_messages(taken.len() + 1).await?;
        let Some(message) = first.into_iter().find(|it| !taken.contains_key(it.id())) else {
            return Ok(Err(Duration::MAX));
        };
        let waited = match message.next_attempt_at.elapsed() {
            Ok(waited) => waited,
            Err(early) => return Ok(Err(early.duration())),
        };
        let id = message.id().to_owned();
        let notification = serde_json::from_slice(&message.envelope.data).ok();
        let notification = notification.filter(|it: &ProjectionNotification| it.no > 0);
        let foreign = || Error::Invalid(format!("the queued message {id} is no notification"));
        let notification = notification.ok_or_else(foreign)?;
        taken.insert(id.clone(), message);
        Ok(Ok(Queued { notification, waited, id }))
    }
}

#[async_trait]
impl NotificationQueuer for DurableQueue {
    fn open(&self) {
        self.is_reopened.store(true, Ordering::SeqCst);
        self.is_open.store(true, Ordering::SeqCst);
    }

    fn close(&self) {
        self.is_open.store(false, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    async fn is_empty(&self) -> Result<bool, Error> {
        Ok(self.store.load_queue_messages(1).await?.is_empty())
    }

    async fn next(&self) -> Result<Option<Queued>, Error> {
        loop {
            let changed = self.changed.notified();
            if !self.is_open.load(Ordering::SeqCst) {
                return Ok(None);
            }
            match self.take().await? {
                Ok(queued) => return Ok(Some(queued)),
                Err(pause) => drop(tokio::time::timeout(pause, changed).await),
            }
        }
    }

    async fn done(&self, queued: Queued) -> Result<(), Error> {
        let Some(message) = self.taken.lock().await.get(&queued.id).cloned() else { return Ok(()) };
        let removed = self.store.persist(Operation::remove_message(message).into()).await;
        self.taken.lock().await.remove(&queued.id);
        if removed.is_err() {
            // The message may still be stored, and another worker may now take it.
            self.changed.notify_waiters();
        }
        Ok(removed.map(drop)?)
    }

    async fn queue(&self, notification: ProjectionNotification) -> Result<(), Error> {
        self.save(notification, Duration::ZERO).await
    }

    async fn requeue(&self, notification: ProjectionNotification) -> Result<(), Error> {
        self.save(notification, self.retry_delay).await
    }
}
