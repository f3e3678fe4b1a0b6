//! The traits of providers and data stores. Every read sees only the store's own application.
//!
//! To cancel a call, drop its future. A batch may then be committed or not, but never in part.

use std::sync::Arc;

use async_trait::async_trait;

use super::batch::Batch;
use super::data::{AggregateMetaData, BatchResult, Event, ProcessInstance, QueueMessage};
use super::error::Error;

/// Opens the data stores of applications.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Opens a store for exclusive use. Fails with [`Error::DataStoreLocked`] while it is open.
    async fn open(&self, application_key: &str) -> Result<Arc<dyn DataStore>, Error>;
}

/// All data of one application.
#[async_trait]
pub trait DataStore:
    AggregateRepository
    + EventRepository
    + OffsetRepository
    + ProcessRepository
    + QueueRepository
    + Persister
    + Send
    + Sync
{
    /// Waits for running batches, and releases the lock. Later batches and a second call fail with
    /// [`Error::DataStoreClosed`]. If the lock was lost, the first call returns the reason.
    async fn close(&self) -> Result<(), Error>;

    /// Returns false if all later batches will fail, because the store is closed or has lost its
    /// lock.
    fn is_usable(&self) -> bool {
        true
    }
}

/// Commits batches.
#[async_trait]
pub trait Persister {
    /// Commits all operations, or none.
    ///
    /// # Panics
    ///
    /// The batch has two operations for one entity: see [`Batch::must_validate`].
    async fn persist(&self, batch: Batch) -> Result<BatchResult, Error>;
}

/// Reads aggregates.
#[async_trait]
pub trait AggregateRepository {
    /// Loads an aggregate. A missing one has revision 0.
    async fn load_aggregate_meta_data(
        &self,
        handler_key: &str,
        instance_id: &str,
    ) -> Result<AggregateMetaData, Error>;
}

/// Reads processes.
#[async_trait]
pub trait ProcessRepository {
    /// Loads a process. A missing one has revision 0 and an empty packet.
    async fn load_process_instance(
        &self,
        handler_key: &str,
        instance_id: &str,
    ) -> Result<ProcessInstance, Error>;
}

/// Reads how far the events of applications were consumed.
#[async_trait]
pub trait OffsetRepository {
    /// Loads the offset of the next event to consume. It is 0 before the first save.
    async fn load_offset(&self, application_key: &str) -> Result<u64, Error>;
}

/// Reads the queue.
#[async_trait]
pub trait QueueRepository {
    /// Loads the `count` messages with the earliest next attempts, also those in the future.
    /// Messages with the same time are in the order of their first saves.
    async fn load_queue_messages(&self, count: usize) -> Result<Vec<QueueMessage>, Error>;
}

/// Reads events, in the order of their offsets.
#[async_trait]
pub trait EventRepository {
    /// Returns the offset that the next event will get.
    async fn next_event_offset(&self) -> Result<u64, Error>;

    /// Loads the events with these portable names, from the offset `from` on.
    async fn load_events_by_type(
        &self,
        portable_names: &[&str],
        from: u64,
    ) -> Result<Box<dyn EventResult>, Error>;

    /// Loads the events of one instance of a handler. With a `barrier`, which is the id of an
    /// event, loads only later events. An unknown barrier is [`Error::UnknownMessage`].
    async fn load_events_by_source(
        &self,
        handler_key: &str,
        instance_id: &str,
        barrier: Option<&str>,
    ) -> Result<Box<dyn EventResult>, Error>;
}

/// The events that matched when the result was made. At most two pages of them are in memory.
#[async_trait]
pub trait EventResult: Send {
    /// Returns the next event, or `None` at the end. After an error, call again.
    async fn next(&mut self) -> Result<Option<Event>, Error>;

    /// Ends the result early. A drop does the same.
    fn close(&mut self);
}

impl dyn EventResult {
    /// Reads all remaining events into memory.
    pub async fn collect(mut self: Box<Self>) -> Result<Vec<Event>, Error> {
        let mut events = Vec::new();
        while let Some(event) = self.next().await? {
            events.push(event);
        }
        Ok(events)
    }
}
