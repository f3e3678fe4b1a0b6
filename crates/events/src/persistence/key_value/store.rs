//! The data store on a [`Storage`].
//!
//! *Invariant*: a running batch holds the [`PartitionLock`]. So the next owner sees all earlier
//! batches, even one whose caller was cancelled.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::RwLock;

use super::apply::apply;
use super::layout::{Counters, Instance, Key, QueueRecord, Table};
use super::storage::{Storage, View};
use crate::clock::from_micros;
use crate::db::DbError;
use crate::limits::{PAGE_BYTES_MAX, PAGE_EVENTS_MAX};
use crate::log::Filter;
use crate::payload::Packet;
use crate::persistence::batch::{Batch, check_application_key};
use crate::persistence::data::{
    AggregateMetaData, BatchResult, Event, ProcessInstance, QueueMessage,
};
use crate::persistence::envelope::Envelope;
use crate::persistence::error::Error;
use crate::persistence::store::{
    AggregateRepository, DataStore, EventRepository, EventResult, OffsetRepository, Persister,
    ProcessRepository, QueueRepository,
};

/// A storage, and the applications that have their stores open.
#[derive(Default)]
pub(crate) struct Stores<S> {
    storage: S,
    open: Mutex<BTreeSet<String>>,
}

/// One application's part of a storage.
struct Partition<S> {
    stores: Arc<Stores<S>>,
    application: String,
}

/// The right to write to a partition. A drop lets the application be opened again.
struct PartitionLock<S>(Arc<Partition<S>>);

impl<S> Drop for PartitionLock<S> {
    fn drop(&mut self) {
        self.0.stores.open.lock().remove(&self.0.application);
    }
}

struct Store<S> {
    part: Arc<Partition<S>>,
    /// `None` after the store was closed.
    partition_lock: Arc<RwLock<Option<PartitionLock<S>>>>,
}

impl<S: Storage> Stores<S> {
    #[cfg(feature = "redb")]
    pub(crate) fn new(storage: S) -> Arc<Stores<S>> {
        Arc::new(Stores { storage, open: Mutex::default() })
    }

    pub(crate) fn open(self: &Arc<Self>, application: &str) -> Result<Arc<dyn DataStore>, Error> {
        check_application_key(application)?;
        if !self.open.lock().insert(application.to_owned()) {
            return Err(Error::DataStoreLocked);
        }
        let part =
            Arc::new(Partition { stores: self.clone(), application: application.to_owned() });
        Ok(Arc::new(Store {
            partition_lock: Arc::new(RwLock::new(Some(PartitionLock(part.clone())))),
            part,
        }))
    }
}

impl<S: Storage> Partition<S> {
    fn key(&self, table: Table) -> Key {
        Key::new(&self.application, table)
    }

    /// Runs `work`, on a thread that may block if the storage needs that.
    async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        if !S::BLOCKS {
            return work(self);
        }
        let part = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&part)).await;
        done.map_err(|error| DbError::OutcomeUnknown(error.to_string()))?
    }

    async fn read<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &dyn View) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.run(|part| part.stores.storage.read(|view| work(part, view))).await
    }
}

impl<S: Storage> Store<S> {
    async fn load<M: prost::Message + Default + 'static>(
        &self,
        key: Key,
    ) -> Result<Option<M>, Error> {
        self.part.read(move |_, view| key.load(view)).await
    }

    async fn instance(&self, table: Table, handler: &str, id: &str) -> Result<Instance, Error> {
        Ok(self.load(self.part.key(table).text(handler).text(id)).await?.unwrap_or_default())
    }

    async fn events(&self, indices: Vec<Key>, next: u64) -> Result<Box<dyn EventResult>, Error> {
        let (part, end) = (self.part.clone(), self.next_event_offset().await?);
        Ok(Box::new(Events { part, indices: indices.into(), next, end, page: VecDeque::new() }))
    }
}

#[async_trait]
impl<S: Storage> DataStore for Store<S> {
    async fn close(&self) -> Result<(), Error> {
        self.partition_lock.write().await.take().map(drop).ok_or(Error::DataStoreClosed)
    }
}

#[async_trait]
impl<S: Storage> Persister for Store<S> {
    async fn persist(&self, batch: Batch) -> Result<BatchResult, Error> {
        batch.must_validate();
        let partition_lock = self.partition_lock.clone().read_owned().await;
        partition_lock.as_ref().ok_or(Error::DataStoreClosed)?;
        batch.validate(&self.part.application)?;
        let write = move |part: &Partition<S>| {
            let _partition_lock = partition_lock;
            part.stores.storage.write(|map| apply(map, &part.application, &batch))
        };
        self.part.run(write).await
    }
}

#[async_trait]
impl<S: Storage> AggregateRepository for Store<S> {
    async fn load_aggregate_meta_data(
        &self,
        handler_key: &str,
        instance_id: &str,
    ) -> Result<AggregateMetaData, Error> {
        let Instance { revision, last_event_id, .. } =
            self.instance(Table::Aggregates, handler_key, instance_id).await?;
        let (handler_key, instance_id) = (handler_key.to_owned(), instance_id.to_owned());
        Ok(AggregateMetaData { handler_key, instance_id, revision, last_event_id })
    }
}

#[async_trait]
impl<S: Storage> ProcessRepository for Store<S> {
    async fn load_process_instance(
        &self,
        handler_key: &str,
        instance_id: &str,
    ) -> Result<ProcessInstance, Error> {
        let Instance { revision, media_type, data, .. } =
            self.instance(Table::Processes, handler_key, instance_id).await?;
        let (handler_key, instance_id) = (handler_key.to_owned(), instance_id.to_owned());
        Ok(ProcessInstance {
            handler_key,
            instance_id,
            revision,
            packet: Packet { media_type, data },
        })
    }
}

#[async_trait]
impl<S: Storage> OffsetRepository for Store<S> {
    async fn load_offset(&self, application_key: &str) -> Result<u64, Error> {
        Ok(self.load(self.part.key(Table::Offsets).text(application_key)).await?.unwrap_or(0))
    }
}

#[async_trait]
impl<S: Storage> QueueRepository for Store<S> {
    async fn load_queue_messages(&self, count: usize) -> Result<Vec<QueueMessage>, Error> {
        let read = move |part: &Partition<S>, view: &dyn View| {
            let ids: Vec<String> = part.key(Table::QueueOrder).list(view, count)?;
            let message = |id: &String| {
                let QueueRecord { revision, failure_count, next_attempt_at, envelope, .. } =
                    part.key(Table::Queue).text(id).load_known(view)?;
                let next_attempt_at = from_micros(next_attempt_at);
                Ok(QueueMessage { revision, failure_count, next_attempt_at, envelope })
            };
            ids.iter().map(message).collect()
        };
        self.part.read(read).await
    }
}

#[async_trait]
impl<S: Storage> EventRepository for Store<S> {
    async fn next_event_offset(&self) -> Result<u64, Error> {
        let counters: Option<Counters> = self.load(self.part.key(Table::Counters)).await?;
        Ok(counters.unwrap_or_default().events)
    }

    async fn load_events_by_type(
        &self,
        portable_names: &[&str],
        from: u64,
    ) -> Result<Box<dyn EventResult>, Error> {
        Filter::types(portable_names.iter().copied()).check().map_err(Error::Invalid)?;
        let index = |name: &&str| self.part.key(Table::EventTypes).text(name);
        self.events(portable_names.iter().map(index).collect(), from).await
    }

    async fn load_events_by_source(
        &self,
        handler_key: &str,
        instance_id: &str,
        barrier: Option<&str>,
    ) -> Result<Box<dyn EventResult>, Error> {
        Filter::source(handler_key, instance_id).check().map_err(Error::Invalid)?;
        let mut from = 0;
        if let Some(id) = barrier {
            let offset: Option<u64> = self.load(self.part.key(Table::EventIds).text(id)).await?;
            from = offset.ok_or_else(|| Error::UnknownMessage(id.to_owned()))? + 1;
        }
        let index = self.part.key(Table::EventSources).text(handler_key).text(instance_id);
        self.events(vec![index], from).await
    }
}

/// The events from offset `next` to before `end` that are in any of the indices.
struct Events<S> {
    part: Arc<Partition<S>>,
    indices: Arc<[Key]>,
    next: u64,
    end: u64,
    page: VecDeque<Event>,
}

#[async_trait]
impl<S: Storage> EventResult for Events<S> {
    async fn next(&mut self) -> Result<Option<Event>, Error> {
        if self.page.is_empty() && self.next < self.end {
            let (indices, offsets) = (self.indices.clone(), self.next..self.end);
            self.page = self.part.read(move |it, view| page(it, view, &indices, offsets)).await?;
            self.next = self.page.back().map_or(self.end, |last| last.offset + 1);
        }
        Ok(self.page.pop_front())
    }

    fn close(&mut self) {
        (self.next, self.page) = (self.end, VecDeque::new());
    }
}

fn page<S: Storage>(
    part: &Partition<S>,
    view: &dyn View,
    indices: &[Key],
    offsets: std::ops::Range<u64>,
) -> Result<VecDeque<Event>, Error> {
    let mut found = BTreeSet::new();
    for index in indices {
        found.extend(index.numbers(view, offsets.start, PAGE_EVENTS_MAX)?);
    }
    let (mut page, mut bytes) = (VecDeque::new(), 0);
    for &offset in found.range(offsets).take(PAGE_EVENTS_MAX) {
        let envelope: Envelope = part.key(Table::Events).number(offset).load_known(view)?;
        bytes += envelope.encoded_len();
        page.push_back(Event { offset, envelope });
        if bytes >= PAGE_BYTES_MAX {
            break;
        }
    }
    Ok(page)
}
