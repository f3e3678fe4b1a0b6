//! Batches, and the checks that every provider makes before it writes.
//!
//! *Invariant*: this module does no I/O. A batch that passes fits every provider.

use std::collections::BTreeSet;

use prost::Message as _;

use super::data::ProcessInstance;
use super::error::Error;
use super::operation::{Operation, OperationVisitor};
use crate::limits::{
    BATCH_OPERATIONS_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX, PAYLOAD_BYTES_MAX, check_count,
    check_name, check_size, check_text,
};

/// Size of all envelopes and states of a batch. The rest of a write's limit is for their keys.
const CONTENT_BYTES_MAX: usize = 12 << 20;

/// Operations that are committed together or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch(pub Vec<Operation>);

impl From<Operation> for Batch {
    fn from(operation: Operation) -> Batch {
        Batch(vec![operation])
    }
}

impl FromIterator<Operation> for Batch {
    fn from_iter<I: IntoIterator<Item = Operation>>(operations: I) -> Batch {
        Batch(operations.into_iter().collect())
    }
}

impl Batch {
    /// Visits the operations in order, until the first error.
    pub fn accept<V: OperationVisitor>(&self, visitor: &mut V) -> Result<(), V::Error> {
        self.0.iter().try_for_each(|operation| operation.accept(visitor))
    }

    /// Checks that each entity occurs once. Two operations on one entity are a bug of the caller.
    ///
    /// # Panics
    ///
    /// With `batch contains multiple operations for the same entity (queue ID)` or the like.
    pub fn must_validate(&self) {
        let mut seen = BTreeSet::new();
        for entity in self.0.iter().map(entity) {
            assert!(
                seen.insert(entity.clone()),
                "batch contains multiple operations for the same entity ({})",
                entity.join(" ")
            );
        }
    }

    /// Checks the content of the operations for the store of `application_key`.
    pub fn validate(&self, application_key: &str) -> Result<(), Error> {
        check_count("operations in the batch", self.0.len(), BATCH_OPERATIONS_MAX)
            .map_err(Error::Invalid)?;
        for (number, operation) in (1..).zip(&self.0) {
            check(operation, application_key).map_err(|why| {
                Error::Invalid(format!("operation {number} ({}): {why}", operation.name()))
            })?;
        }
        let bytes = self.0.iter().map(content_bytes).sum();
        check_size("the batch", bytes, CONTENT_BYTES_MAX).map_err(Error::Invalid)
    }
}

pub(super) fn check_application_key(key: &str) -> Result<(), Error> {
    check_name("the application key", key, KEY_BYTES_MAX).map_err(Error::Invalid)
}

/// Returns the key of the entity that an operation changes.
fn entity(operation: &Operation) -> Vec<&str> {
    fn process(it: &ProcessInstance) -> Vec<&str> {
        vec!["handler", &it.handler_key, &it.instance_id]
    }
    match operation {
        Operation::SaveAggregateMetaData(it) => {
            vec!["handler", &it.meta_data.handler_key, &it.meta_data.instance_id]
        }
        Operation::SaveProcessInstance(it) => process(&it.instance),
        Operation::RemoveProcessInstance(it) => process(&it.instance),
        Operation::SaveEvent(it) => vec!["event", &it.envelope.message_id],
        Operation::SaveQueueMessage(it) => vec!["queue", it.message.id()],
        Operation::RemoveQueueMessage(it) => vec!["queue", it.message.id()],
        Operation::SaveOffset(it) => vec!["offset", &it.application_key],
    }
}

/// Returns the size of an operation's envelope or state.
pub(super) fn content_bytes(operation: &Operation) -> usize {
    match operation {
        Operation::SaveProcessInstance(it) => it.instance.packet.data.len(),
        Operation::SaveEvent(it) => it.envelope.encoded_len(),
        Operation::SaveQueueMessage(it) => it.message.envelope.encoded_len(),
        _ => 0,
    }
}

fn check(operation: &Operation, application_key: &str) -> Result<(), String> {
    match operation {
        Operation::SaveAggregateMetaData(it) => {
            check_text("the last event's id", &it.meta_data.last_event_id, NAME_BYTES_MAX)?;
        }
        Operation::SaveProcessInstance(it) => {
            let packet = &it.instance.packet;
            check_text("the media type", &packet.media_type, NAME_BYTES_MAX)?;
            check_size("the data", packet.data.len(), PAYLOAD_BYTES_MAX)?;
        }
        Operation::SaveEvent(it) => {
            it.envelope.validate()?;
            let source = &it.envelope.source_application.key;
            if source != application_key {
                return Err(format!(
                    "the event is from the application '{source}', not from '{application_key}'"
                ));
            }
        }
        Operation::SaveQueueMessage(it) => it.message.envelope.validate()?,
        _ => {}
    }
    entity(operation).iter().try_for_each(|key| check_name("a key or id", key, NAME_BYTES_MAX))
}
