//! Aggregates: state that changes only by events, and is loaded by replaying them.
//!
//! *Invariant*: a [`Root`] keeps its new events until a save has succeeded.

use std::any::Any;
use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;

use futures::TryStreamExt as _;

use super::error::Error;
use super::message::{AGGREGATE_VERSION, AggregateId, Changed, Message, aggregate_matcher};
use super::metadata::Operator;
use super::store::EventStore;

/// The state of one type of aggregates.
pub trait AggregateRoot: Default + Send + Sync {
    /// Name of the type in the events. It must never change.
    const TYPE: &str;

    /// Changes the state by the next event. It must not refuse: the event has happened.
    fn apply(&mut self, change: Changed<'_>);
}

/// One aggregate with its unsaved events. It dereferences to its state.
#[derive(Clone, Debug)]
pub struct Root<A, Id = AggregateId> {
    id: Id,
    state: A,
    version: u64,
    pending: Vec<Message>,
}

impl<A, Id> std::ops::Deref for Root<A, Id> {
    type Target = A;

    fn deref(&self) -> &A {
        &self.state
    }
}

impl<A: AggregateRoot, Id: Clone + Display> Root<A, Id> {
    /// Makes an aggregate without events.
    pub fn new(id: Id) -> Root<A, Id> {
        Root { id, state: A::default(), version: 0, pending: Vec::new() }
    }

    /// Returns the id.
    pub fn id(&self) -> Id {
        self.id.clone()
    }

    /// Returns the version of the last event, saved or not.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the events that are not saved yet.
    pub fn pending(&self) -> &[Message] {
        &self.pending
    }

    /// Applies a new event, and keeps it for the next save.
    pub fn record<T: Any + Send + Sync>(&mut self, payload: T) {
        self.record_message(&Message::new(payload));
    }

    /// Like [`Root::record`], for a message with the caller's metadata.
    pub fn record_message(&mut self, message: &Message) {
        self.version += 1;
        let (id, version) = (self.id.to_string(), self.version);
        let message = message.with_source(A::TYPE, &id, version);
        self.state.apply(Changed {
            aggregate_type: A::TYPE,
            aggregate_id: AggregateId::parse_or_hash(&id),
            version,
            message: &message,
        });
        self.pending.push(message);
    }
}

/// Loads and saves the aggregates of one type in one stream.
///
/// An id is a UUID by default. `Repository<Order, u64>` has numbers instead. Any type can be an id
/// if its text is unique, and has at most 255 bytes.
pub struct Repository<A, Id = AggregateId> {
    store: Arc<dyn EventStore>,
    stream: String,
    of: PhantomData<(A, Id)>,
}

impl<A: AggregateRoot, Id: Clone + Display> Repository<A, Id> {
    /// Makes a repository. The stream must exist before the first call.
    pub fn new(store: Arc<dyn EventStore>, stream: &str) -> Result<Repository<A, Id>, Error> {
        match (stream, A::TYPE) {
            ("", _) => Err(Error::InvalidArgument("streamName")),
            (_, "") => Err(Error::InvalidArgument("aggregateType")),
            _ => Ok(Repository { store, stream: stream.to_owned(), of: PhantomData }),
        }
    }

    /// Appends the root's new events. After an error the root still has them, and a call with the
    /// same root is safe, also after an unknown outcome.
    pub async fn save(&self, root: &mut Root<A, Id>) -> Result<(), Error> {
        while let Some(first) = root.pending.first() {
            match self.store.append_next(&self.stream, &root.pending).await {
                Ok(()) => root.pending.clear(),
                Err(Error::DuplicateMessage(id)) if id == first.uuid && self.has(first).await? => {
                    root.pending.remove(0);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns true if an earlier save has stored this message as this version of its aggregate.
    async fn has(&self, message: &Message) -> Result<bool, Error> {
        let change = Changed::of(message)?;
        let matcher = aggregate_matcher(A::TYPE, change.id());
        let matcher = matcher.with(AGGREGATE_VERSION, Operator::Equals, change.version);
        let stored = self.store.load(&self.stream, 1, Some(1), &matcher).await?.try_next().await?;
        Ok(stored.is_some_and(|(stored, _)| stored.uuid == message.uuid))
    }

    /// Loads an aggregate. One without events is [`Error::EmptyEventStream`].
    pub async fn get(&self, id: Id) -> Result<Root<A, Id>, Error> {
        self.find(id).await?.ok_or(Error::EmptyEventStream)
    }

    /// Loads an aggregate, or returns `None` if it has no events.
    pub async fn find(&self, id: Id) -> Result<Option<Root<A, Id>>, Error> {
        let matcher = aggregate_matcher(A::TYPE, &id.to_string());
        let mut root = Root::<A, Id>::new(id);
        let mut events = self.store.load(&self.stream, 1, None, &matcher).await?;
        while let Some((message, _)) = events.try_next().await? {
            let change = Changed::of(&message)?;
            root.version = change.version;
            root.state.apply(change);
        }
        Ok((root.version > 0).then_some(root))
    }
}
