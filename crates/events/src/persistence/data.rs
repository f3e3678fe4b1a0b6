//! The records of a data store. A revision counts the saves of a record: 0 means that it is
//! missing.

use std::collections::BTreeMap;
use std::time::SystemTime;

use super::envelope::Envelope;
use crate::payload::Packet;

/// Revision of an aggregate. Its state is in its events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AggregateMetaData {
    /// Key of the aggregate's handler.
    pub handler_key: String,
    /// Id of the aggregate.
    pub instance_id: String,
    /// The stored revision.
    pub revision: u64,
    /// Id of the aggregate's last event.
    pub last_event_id: String,
}

/// State of a process manager: a workflow that reacts to events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessInstance {
    /// Key of the process's handler.
    pub handler_key: String,
    /// Id of the process.
    pub instance_id: String,
    /// The stored revision.
    pub revision: u64,
    /// The state.
    pub packet: Packet,
}

/// A stored event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Number of the event in its application, from 0.
    pub offset: u64,
    /// The message.
    pub envelope: Envelope,
}

impl Event {
    /// Returns the message's id.
    pub fn id(&self) -> &str {
        &self.envelope.message_id
    }
}

/// A message in the queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueMessage {
    /// The stored revision.
    pub revision: u64,
    /// Number of failed attempts to handle the message.
    pub failure_count: u32,
    /// Time of the next attempt. Microseconds are kept.
    pub next_attempt_at: SystemTime,
    /// The message. It never changes after the first save.
    pub envelope: Envelope,
}

impl QueueMessage {
    /// Makes a message that is not stored yet.
    pub fn new(envelope: Envelope, next_attempt_at: SystemTime) -> QueueMessage {
        QueueMessage { revision: 0, failure_count: 0, next_attempt_at, envelope }
    }

    /// Returns the message's id.
    pub fn id(&self) -> &str {
        &self.envelope.message_id
    }
}

/// Result of a committed batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BatchResult {
    /// Offsets of the batch's events, by their message ids.
    pub event_offsets: BTreeMap<String, u64>,
}
