//! The event store in memory, for tests. It refuses the same messages as a store on a database.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures::StreamExt as _;
use parking_lot::RwLock;
use uuid::Uuid;

use super::traits::{EventStore, EventStream, ReadOnlyEventStore, check_append, check_stream_name};
use crate::projections::error::Error;
use crate::projections::message::{AggregateId, Message};
use crate::projections::metadata::Matcher;

/// Keeps its messages as they are, without encoding them.
#[derive(Default)]
pub struct MemoryEventStore(RwLock<BTreeMap<String, MemoryStream>>);

#[derive(Default)]
struct MemoryStream {
    messages: Vec<Message>,
    ids: BTreeSet<Uuid>,
    /// Highest version of each aggregate.
    versions: BTreeMap<(String, AggregateId), u64>,
}

#[async_trait]
impl ReadOnlyEventStore for MemoryEventStore {
    async fn has_stream(&self, stream: &str) -> Result<bool, Error> {
        Ok(self.0.read().contains_key(stream))
    }

    async fn load(
        &self,
        stream: &str,
        from: u64,
        count: Option<usize>,
        matcher: &Matcher,
    ) -> Result<EventStream, Error> {
        matcher.check()?;
        let streams = self.0.read();
        let kept = streams.get(stream).ok_or_else(|| Error::UnknownStream(stream.to_owned()))?;
        let numbered = kept.messages.iter().zip(1..);
        let matching = numbered.filter(|(it, no)| *no >= from && matcher.matches(&it.metadata));
        let found = matching.take(count.unwrap_or(usize::MAX)).map(|(it, no)| Ok((it.clone(), no)));
        Ok(futures::stream::iter(found.collect::<Vec<_>>()).boxed())
    }
}

#[async_trait]
impl EventStore for MemoryEventStore {
    async fn create(&self, stream: &str) -> Result<(), Error> {
        check_stream_name(stream)?;
        let mut streams = self.0.write();
        if streams.contains_key(stream) {
            return Err(Error::StreamExists(stream.to_owned()));
        }
        streams.insert(stream.to_owned(), MemoryStream::default());
        Ok(())
    }

    async fn append_to(&self, stream: &str, messages: &[Message]) -> Result<(), Error> {
        check_append(messages)?;
        let mut streams = self.0.write();
        let kept =
            streams.get_mut(stream).ok_or_else(|| Error::UnknownStream(stream.to_owned()))?;
        let mut new = MemoryStream::default();
        for message in messages {
            let changed = message.check()?;
            if kept.ids.contains(&message.uuid) || !new.ids.insert(message.uuid) {
                return Err(Error::DuplicateMessage(message.uuid));
            }
            let Some(changed) = changed else { continue };
            let key = (changed.aggregate_type.to_owned(), changed.aggregate_id);
            if new.versions.get(&key).or(kept.versions.get(&key)) >= Some(&changed.version) {
                return Err(changed.conflict());
            }
            new.versions.insert(key, changed.version);
        }
        kept.messages.extend_from_slice(messages);
        kept.ids.extend(new.ids);
        kept.versions.extend(new.versions);
        Ok(())
    }
}
