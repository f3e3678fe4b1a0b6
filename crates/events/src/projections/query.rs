//! Handlers of events. A *query* computes state in memory. A *projection* is a query with a name,
//! and a projector stores its state.
//!
//! *Invariant*: a handler's panic is an error like any other.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use async_trait::async_trait;
use futures::{FutureExt as _, TryStreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Error;
use super::message::Message;
use super::metadata::Matcher;
use super::store::ReadOnlyEventStore;
use crate::BoxError;
use crate::db::{Statement, Value};
use crate::payload::Registry;
use crate::poison::panic_to_error;

/// State of a query or a projection. Implemented, with JSON, for each type that has `Default` and
/// serde's traits.
pub trait ProjectionStateSerialization: Sized + Send + Sync {
    /// Returns the state before the first event.
    fn init() -> Self;

    /// Decodes a stored state.
    fn decode_state(data: &[u8]) -> Result<Self, BoxError>;

    /// Encodes the state.
    fn encode_state(&self) -> Result<Vec<u8>, BoxError>;
}

impl<T: Default + Serialize + DeserializeOwned + Send + Sync> ProjectionStateSerialization for T {
    fn init() -> T {
        T::default()
    }

    fn decode_state(data: &[u8]) -> Result<T, BoxError> {
        Ok(serde_json::from_slice(data)?)
    }

    fn encode_state(&self) -> Result<Vec<u8>, BoxError> {
        Ok(serde_json::to_vec(self)?)
    }
}

/// Statements that are committed together with a projection's position, and so exactly once.
#[derive(Debug, Default)]
pub struct Effects {
    generation: u64,
    number: u64,
    pub(super) statements: Vec<Statement>,
    pub(super) bytes: usize,
}

impl Effects {
    /// Makes an empty list. A test of a handler can use it.
    pub fn new(generation: u64) -> Effects {
        Effects { generation, ..Effects::default() }
    }

    /// Adds a statement. It runs later, so a read in the handler does not see its result. If the
    /// database refuses it, or its expected number of rows is wrong, the handler has failed.
    pub fn push(&mut self, statement: Statement) {
        self.bytes += statement.params.iter().map(Value::bytes).sum::<usize>();
        self.statements.push(statement);
    }

    /// Returns the statements so far.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// Returns the number of the present event in its stream.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns the number of the projection's copy that is being written. Each reset or rebuild
    /// begins a new *generation*. The first one is 1.
    pub fn generation(&self) -> u64 {
        self.generation
    }
}

/// Computes state from events.
#[async_trait]
pub trait Query: Send + Sync + 'static {
    /// The state. Use `()` if the handler keeps everything in tables.
    type State: ProjectionStateSerialization;

    /// Returns the registered names of the events that the query handles. Others are skipped.
    fn handled(&self) -> &[&str];

    /// Handles the next event. After a crash or a failure, it may get events again, with the state
    /// from before them. So only `state` and `effects` change exactly once.
    async fn handle(
        &self,
        state: &mut Self::State,
        message: &Message,
        effects: &mut Effects,
    ) -> Result<(), BoxError>;
}

/// A query that a projector keeps up to date.
pub trait Projection: Query {
    /// Returns the name under which the state is stored.
    fn name(&self) -> &str;

    /// Returns the name of the stream. A projector on a feed does not call this.
    #[expect(clippy::wrong_self_convention, reason = "the name is goengine's")]
    fn from_stream(&self) -> &str;

    /// Returns true if an operator may reset or rebuild the projection, which repeats all events.
    /// The handler's rows must then carry [`Effects::generation`].
    fn can_rebuild(&self) -> bool {
        false
    }

    /// Adds the statements that delete the rows of [`Effects::generation`], which is outdated.
    fn remove_generation(&self, _effects: &mut Effects) {}
}

pub(super) fn check_handlers(query: &impl Query, registry: &Registry) -> Result<(), Error> {
    if query.handled().is_empty() {
        return Err(Error::InvalidArgument("eventHandlers"));
    }
    let unknown = query.handled().iter().find(|name| !registry.has(name));
    unknown.map_or(Ok(()), |name| Err(Error::UnknownPayload((*name).to_owned())))
}

/// Calls the handler if it wants this message. Returns true if it did.
pub(super) async fn handle<Q: Query>(
    query: &Q,
    registry: &Registry,
    state: &mut Q::State,
    (message, number): (&Message, u64),
    effects: &mut Effects,
) -> Result<bool, Error> {
    effects.number = number;
    if !query.handled().contains(&registry.name_of(&message.payload)?) {
        return Ok(false);
    }
    let handled = AssertUnwindSafe(query.handle(state, message, effects)).catch_unwind().await;
    handled.unwrap_or_else(|panic| Err(panic_to_error(panic))).map_err(Error::ProjectionHandler)?;
    Ok(true)
}

/// Runs a query on a stream, and keeps its state between runs.
pub struct QueryExecutor<Q: Query> {
    store: Arc<dyn ReadOnlyEventStore>,
    stream: String,
    registry: Registry,
    query: Q,
    /// The state after the event with this number. `None` before a run, and after an error.
    reached: Option<(Q::State, u64)>,
}

impl<Q: Query> QueryExecutor<Q> {
    /// Makes an executor that has seen no event.
    pub fn new(
        store: Arc<dyn ReadOnlyEventStore>,
        stream: &str,
        registry: Registry,
        query: Q,
    ) -> Result<QueryExecutor<Q>, Error> {
        if stream.is_empty() {
            return Err(Error::InvalidArgument("streamName"));
        }
        check_handlers(&query, &registry)?;
        Ok(QueryExecutor { store, stream: stream.to_owned(), registry, query, reached: None })
    }

    /// Handles the events since the last run. After an error, the next run begins at the start.
    pub async fn run(&mut self) -> Result<&Q::State, Error> {
        let (mut state, mut last) = self.reached.take().unwrap_or_else(|| (Q::State::init(), 0));
        let mut events = self.store.load(&self.stream, last + 1, None, &Matcher::default()).await?;
        let mut effects = Effects::default();
        while let Some((message, no)) = events.try_next().await? {
            handle(&self.query, &self.registry, &mut state, (&message, no), &mut effects).await?;
            if !effects.statements.is_empty() {
                return Err(Error::Invalid("a query cannot write: run it in a projector".into()));
            }
            last = no;
        }
        Ok(&self.reached.insert((state, last)).0)
    }

    /// Forgets the state.
    pub fn reset(&mut self) {
        self.reached = None;
    }
}
