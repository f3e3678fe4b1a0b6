//! A key is the application's key, the table's byte, and the parts before the colon in that table's
//! comment. A text is its length and bytes. Numbers are 8 big-endian bytes, so keys sort by them.
//!
//! *Invariant*: files hold these bytes. Tables and fields may be added, but never changed.

use bytes::Bytes;
use prost::Message;

use super::storage::View;
use crate::persistence::envelope::Envelope;
use crate::persistence::error::Error;

#[derive(Clone, Copy)]
pub(super) enum Table {
    /// No parts: [`Counters`].
    Counters = 0,
    /// Handler and instance: [`Instance`].
    Aggregates = 1,
    /// Handler and instance: [`Instance`].
    Processes = 2,
    /// Source application: the offset.
    Offsets = 3,
    /// Offset: [`Envelope`].
    Events = 4,
    /// Message id: the offset.
    EventIds = 5,
    /// Portable name and offset: nothing.
    EventTypes = 6,
    /// Handler, instance and offset: nothing.
    EventSources = 7,
    /// Message id: [`QueueRecord`].
    Queue = 8,
    /// Next attempt and [`QueueRecord::number`]: the message id.
    QueueOrder = 9,
    /// Handler, instance and message id: the message id.
    Timeouts = 10,
}

#[derive(Clone)]
pub(super) struct Key(Vec<u8>);

impl Key {
    pub(super) fn new(application: &str, table: Table) -> Key {
        let mut key = Key(Vec::new()).text(application);
        key.0.push(table as u8);
        key
    }

    pub(super) fn text(self, text: &str) -> Key {
        let mut key = self.number(text.len() as u64);
        key.0.extend_from_slice(text.as_bytes());
        key
    }

    pub(super) fn number(mut self, number: u64) -> Key {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    /// Adds a time. Flipping the sign's bit sorts negative numbers first.
    pub(super) fn time(self, micros: i64) -> Key {
        self.number(micros.cast_unsigned() ^ 1 << 63)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn load<M: Message + Default>(&self, view: &dyn View) -> Result<Option<M>, Error> {
        Ok(view.get(&self.0)?.map(|bytes| M::decode(Bytes::from(bytes))).transpose()?)
    }

    /// Loads a record that another record refers to.
    pub(super) fn load_known<M: Message + Default>(&self, view: &dyn View) -> Result<M, Error> {
        let missing = || crate::db::DbError::Refused("a stored record is missing".to_owned());
        Ok(self.load(view)?.ok_or_else(missing)?)
    }

    /// Returns up to `count` records with keys that begin with this one.
    pub(super) fn list<M: Message + Default>(
        &self,
        view: &dyn View,
        count: usize,
    ) -> Result<Vec<M>, Error> {
        let mut found = Vec::new();
        view.scan(&self.0, &mut |key, value| {
            let is_wanted = key.starts_with(&self.0) && found.len() < count;
            if is_wanted {
                found.push(M::decode(value)?);
            }
            Ok(is_wanted)
        })?;
        Ok(found)
    }

    /// Returns up to `count` numbers, from `from` on, that end the index keys with this prefix.
    pub(super) fn numbers(
        &self,
        view: &dyn View,
        from: u64,
        count: usize,
    ) -> Result<Vec<u64>, Error> {
        let mut found = Vec::new();
        view.scan(self.clone().number(from).bytes(), &mut |key, _| {
            let number = key.strip_prefix(&self.0[..]).and_then(|rest| rest.try_into().ok());
            found.extend(number.map(u64::from_be_bytes));
            Ok(number.is_some() && found.len() < count)
        })?;
        Ok(found)
    }
}

#[derive(Message)]
pub(super) struct Counters {
    /// Number of events.
    #[prost(uint64, tag = "1")]
    pub(super) events: u64,
    /// Number of messages that were ever queued.
    #[prost(uint64, tag = "2")]
    pub(super) queued: u64,
}

#[derive(Message)]
pub(super) struct Instance {
    #[prost(uint64, tag = "1")]
    pub(super) revision: u64,
    #[prost(string, tag = "2")]
    pub(super) last_event_id: String,
    #[prost(string, tag = "3")]
    pub(super) media_type: String,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) data: Bytes,
}

#[derive(Message)]
pub(super) struct QueueRecord {
    #[prost(uint64, tag = "1")]
    pub(super) revision: u64,
    #[prost(uint32, tag = "2")]
    pub(super) failure_count: u32,
    /// Microseconds since 1970.
    #[prost(int64, tag = "3")]
    pub(super) next_attempt_at: i64,
    /// Number of messages that were queued before this one.
    #[prost(uint64, tag = "4")]
    pub(super) number: u64,
    #[prost(message, required, tag = "5")]
    pub(super) envelope: Envelope,
}
