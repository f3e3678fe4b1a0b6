//! The traits of event stores.

use async_trait::async_trait;
use futures::stream::BoxStream;

use crate::limits::{APPEND_EVENTS_MAX, NAME_BYTES_MAX, check_count, check_name};
use crate::projections::error::Error;
use crate::projections::message::Message;
use crate::projections::metadata::Matcher;

/// Messages with their numbers, in order. It ends after an error. To close it, drop it.
pub type EventStream = BoxStream<'static, Result<(Message, u64), Error>>;

/// Reads streams.
#[async_trait]
pub trait ReadOnlyEventStore: Send + Sync {
    /// Returns true if the stream exists.
    async fn has_stream(&self, stream: &str) -> Result<bool, Error>;

    /// Loads up to `count` matching messages from the number `from` on. Later appends are not among
    /// them.
    async fn load(
        &self,
        stream: &str,
        from: u64,
        count: Option<usize>,
        matcher: &Matcher,
    ) -> Result<EventStream, Error>;
}

/// Reads and writes streams.
#[async_trait]
pub trait EventStore: ReadOnlyEventStore {
    /// Creates an empty stream.
    async fn create(&self, stream: &str) -> Result<(), Error>;

    /// Creates an empty stream, unless it exists. Any number of processes may call this at once.
    async fn create_if_missing(&self, stream: &str) -> Result<(), Error> {
        match self.create(stream).await {
            Err(Error::StreamExists(_)) => Ok(()),
            // The faster process may have made the stream's table.
            Err(Error::TableExists(_)) if self.has_stream(stream).await? => Ok(()),
            created => created,
        }
    }

    /// Appends up to 500 messages: all, or none. The versions of each aggregate must increase.
    async fn append_to(&self, stream: &str, messages: &[Message]) -> Result<(), Error>;

    /// Like [`EventStore::append_to`], but each version must be the next of its aggregate. So an
    /// aggregate that was loaded before a restore cannot be saved. The default allows a gap.
    async fn append_next(&self, stream: &str, messages: &[Message]) -> Result<(), Error> {
        self.append_to(stream, messages).await
    }
}

pub(super) fn check_stream_name(stream: &str) -> Result<(), Error> {
    check_name("", stream, NAME_BYTES_MAX).map_err(|_| Error::InvalidArgument("streamName"))
}

pub(super) fn check_append(messages: &[Message]) -> Result<(), Error> {
    check_count("messages in the append", messages.len(), APPEND_EVENTS_MAX).map_err(Error::Invalid)
}
