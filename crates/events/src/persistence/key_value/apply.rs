//! The seven operations on keys and records.
//!
//! *Invariant*: a record and its entries in the indices change in the same transaction.

use prost::Message;

use super::layout::{Counters, Instance, Key, QueueRecord, Table};
use super::storage::WriteView;
use crate::clock::to_micros;
use crate::persistence::batch::Batch;
use crate::persistence::data::BatchResult;
use crate::persistence::error::Error;
use crate::persistence::operation::{
    OperationVisitor, RemoveProcessInstance, RemoveQueueMessage, SaveAggregateMetaData, SaveEvent,
    SaveOffset, SaveProcessInstance, SaveQueueMessage,
};

/// Applies a batch. After an error the caller must undo the changes.
pub(super) fn apply(
    map: &mut dyn WriteView,
    application: &str,
    batch: &Batch,
) -> Result<BatchResult, Error> {
    let key = Key::new(application, Table::Counters);
    let counters = key.load(map)?.unwrap_or_default();
    let mut applier = Applier { map, application, counters, result: BatchResult::default() };
    for operation in &batch.0 {
        operation.accept(&mut applier).map_err(|stop| match stop {
            OperationError::Unmet => Error::caused_by(operation),
            OperationError::Failed(error) => error,
        })?;
    }
    applier.map.set(key.bytes(), Some(&applier.counters.encode_to_vec()))?;
    Ok(applier.result)
}

#[derive(Debug, thiserror::Error)]
enum OperationError {
    #[error("the operation's condition does not hold")]
    Unmet,
    #[error(transparent)]
    Failed(#[from] Error),
}

fn require(holds: bool) -> Result<(), OperationError> {
    if holds { Ok(()) } else { Err(OperationError::Unmet) }
}

struct Applier<'a> {
    map: &'a mut dyn WriteView,
    application: &'a str,
    counters: Counters,
    result: BatchResult,
}

impl Applier<'_> {
    fn key(&self, table: Table) -> Key {
        Key::new(self.application, table)
    }

    fn put(&mut self, key: &Key, record: &impl Message) -> Result<(), OperationError> {
        Ok(self.map.set(key.bytes(), Some(&record.encode_to_vec()))?)
    }

    /// Stores an instance with the revision after `instance.revision`.
    fn save_instance(&mut self, key: &Key, instance: Instance) -> Result<(), OperationError> {
        let stored: Instance = key.load(self.map)?.unwrap_or_default();
        require(stored.revision == instance.revision)?;
        self.put(key, &Instance { revision: stored.revision + 1, ..instance })
    }

    /// Returns the keys of a queued message in the indices.
    fn indices(&self, queued: &QueueRecord) -> Vec<Key> {
        let order = self.key(Table::QueueOrder).time(queued.next_attempt_at).number(queued.number);
        let envelope = &queued.envelope;
        let timeout = envelope.is_timeout().then(|| {
            let handler = self.key(Table::Timeouts).text(&envelope.source_handler.key);
            handler.text(&envelope.source_instance_id).text(&envelope.message_id)
        });
        [order].into_iter().chain(timeout).collect()
    }

    /// Removes a message from the queue and the indices, and returns it.
    fn dequeue(&mut self, id: &str) -> Result<Option<QueueRecord>, OperationError> {
        let key = self.key(Table::Queue).text(id);
        let Some(queued) = key.load(self.map)? else { return Ok(None) };
        for key in self.indices(&queued).iter().chain([&key]) {
            self.map.set(key.bytes(), None)?;
        }
        Ok(Some(queued))
    }
}

impl OperationVisitor for Applier<'_> {
    type Error = OperationError;

    fn visit_save_aggregate_meta_data(
        &mut self,
        it: &SaveAggregateMetaData,
    ) -> Result<(), OperationError> {
        let it = &it.meta_data;
        let key = self.key(Table::Aggregates).text(&it.handler_key).text(&it.instance_id);
        let (revision, last_event_id) = (it.revision, it.last_event_id.clone());
        self.save_instance(&key, Instance { revision, last_event_id, ..Instance::default() })
    }

    fn visit_save_event(
        &mut self,
        SaveEvent { envelope }: &SaveEvent,
    ) -> Result<(), OperationError> {
        let (by_id, offset) =
            (self.key(Table::EventIds).text(&envelope.message_id), self.counters.events);
        require(self.map.get(by_id.bytes())?.is_none())?;
        self.put(&by_id, &offset)?;
        self.put(&self.key(Table::Events).number(offset), envelope)?;
        self.put(&self.key(Table::EventTypes).text(&envelope.portable_name).number(offset), &())?;
        let handler = self.key(Table::EventSources).text(&envelope.source_handler.key);
        self.put(&handler.text(&envelope.source_instance_id).number(offset), &())?;
        self.result.event_offsets.insert(envelope.message_id.clone(), offset);
        self.counters.events += 1;
        Ok(())
    }

    fn visit_save_process_instance(
        &mut self,
        it: &SaveProcessInstance,
    ) -> Result<(), OperationError> {
        let it = &it.instance;
        let key = self.key(Table::Processes).text(&it.handler_key).text(&it.instance_id);
        let (media_type, data) = (it.packet.media_type.clone(), it.packet.data.clone());
        let instance = Instance { revision: it.revision, media_type, data, ..Instance::default() };
        self.save_instance(&key, instance)
    }

    fn visit_remove_process_instance(
        &mut self,
        it: &RemoveProcessInstance,
    ) -> Result<(), OperationError> {
        let it = &it.instance;
        let [key, timeouts] = [Table::Processes, Table::Timeouts]
            .map(|table| self.key(table).text(&it.handler_key).text(&it.instance_id));
        let stored: Option<Instance> = key.load(self.map)?;
        require(stored.is_some_and(|stored| stored.revision == it.revision))?;
        self.map.set(key.bytes(), None)?;
        let ids: Vec<String> = timeouts.list(self.map, usize::MAX)?;
        ids.iter().try_for_each(|id| self.dequeue(id).map(drop))
    }

    fn visit_save_queue_message(&mut self, it: &SaveQueueMessage) -> Result<(), OperationError> {
        let message = &it.message;
        let stored = self.dequeue(message.id())?.unwrap_or_else(|| {
            let (number, envelope) = (self.counters.queued, message.envelope.clone());
            self.counters.queued += 1;
            QueueRecord { number, envelope, ..QueueRecord::default() }
        });
        require(stored.revision == message.revision)?;
        let queued = QueueRecord {
            revision: stored.revision + 1,
            failure_count: message.failure_count,
            next_attempt_at: to_micros(message.next_attempt_at),
            ..stored
        };
        for key in self.indices(&queued) {
            self.put(&key, &queued.envelope.message_id)?;
        }
        self.put(&self.key(Table::Queue).text(message.id()), &queued)
    }

    fn visit_remove_queue_message(
        &mut self,
        it: &RemoveQueueMessage,
    ) -> Result<(), OperationError> {
        let stored = self.dequeue(it.message.id())?;
        require(stored.is_some_and(|stored| stored.revision == it.message.revision))
    }

    fn visit_save_offset(&mut self, it: &SaveOffset) -> Result<(), OperationError> {
        let key = self.key(Table::Offsets).text(&it.application_key);
        require(key.load(self.map)?.unwrap_or(0) == it.current_offset)?;
        self.put(&key, &it.next_offset)
    }
}
