//! An event store with handlers that run in the append's transaction.
//!
//! *Invariant*: the messages and all writes of their handlers are committed together, or not at
//! all.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;

use super::sql::SqlEventStore;
use super::traits::{EventStore, EventStream, ReadOnlyEventStore};
use crate::BoxError;
use crate::db::{Batch, DbError, Tx, transaction};
use crate::log::LogTable;
use crate::projections::error::Error;
use crate::projections::message::Message;
use crate::projections::metadata::Matcher;

/// Keeps a read model that is never behind. Other writers of the stream wait while it runs.
#[async_trait]
pub trait ConjoinedHandler: Send + Sync {
    /// Handles a message after its insert. An error undoes the append. If the transaction is lost,
    /// the handler runs again in a new one.
    async fn handle(&self, message: &Message, tx: &mut Tx) -> Result<(), BoxError>;
}

/// A [`SqlEventStore`] with handlers.
#[derive(Clone)]
pub struct ConjoinedEventStore {
    store: SqlEventStore,
    handlers: BTreeMap<String, Vec<Arc<dyn ConjoinedHandler>>>,
}

enum Failure {
    Append(DbError),
    Other(Error),
}

impl From<DbError> for Failure {
    fn from(error: DbError) -> Failure {
        Failure::Other(error.into())
    }
}

impl ConjoinedEventStore {
    /// Makes a store without handlers.
    pub fn new(store: SqlEventStore) -> ConjoinedEventStore {
        ConjoinedEventStore { store, handlers: BTreeMap::new() }
    }

    /// Adds a handler for the events with this registered name.
    pub fn on(mut self, name: &str, handler: Arc<dyn ConjoinedHandler>) -> Result<Self, Error> {
        if !self.store.registry.has(name) {
            return Err(Error::UnknownPayload(name.to_owned()));
        }
        self.handlers.entry(name.to_owned()).or_default().push(handler);
        Ok(self)
    }

    async fn try_append(&self, tx: &mut Tx, batch: Batch, all: &[Message]) -> Result<(), Failure> {
        tx.run(batch).await.map_err(Failure::Append)?;
        for message in all {
            let name = self.store.registry.name_of(&message.payload).unwrap_or_default();
            for handler in self.handlers.get(name).into_iter().flatten() {
                let handled = handler.handle(message, tx).await;
                handled.map_err(|why| Failure::Other(Error::ProjectionHandler(why)))?;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl ReadOnlyEventStore for ConjoinedEventStore {
    async fn has_stream(&self, stream: &str) -> Result<bool, Error> {
        self.store.has_stream(stream).await
    }

    async fn load(
        &self,
        stream: &str,
        from: u64,
        count: Option<usize>,
        matcher: &Matcher,
    ) -> Result<EventStream, Error> {
        self.store.load(stream, from, count, matcher).await
    }
}

#[async_trait]
impl EventStore for ConjoinedEventStore {
    async fn create(&self, stream: &str) -> Result<(), Error> {
        self.store.create(stream).await
    }

    async fn append_to(&self, stream: &str, messages: &[Message]) -> Result<(), Error> {
        self.store.with_stream(stream, |log| self.append(log, messages, false)).await
    }

    async fn append_next(&self, stream: &str, messages: &[Message]) -> Result<(), Error> {
        self.store.with_stream(stream, |log| self.append(log, messages, true)).await
    }
}

impl ConjoinedEventStore {
    async fn append(
        &self,
        stream: LogTable,
        messages: &[Message],
        is_next: bool,
    ) -> Result<(), Error> {
        if messages.is_empty() {
            return Ok(());
        }
        let (batch, owners) = self.store.plan(&stream, messages, is_next)?;
        let attempt = transaction(&*self.store.db, |mut tx| {
            let batch = batch.clone();
            async move { (self.try_append(&mut tx, batch, messages).await, tx) }
        });
        match attempt.await {
            Ok(()) => Ok(()),
            Err(Failure::Other(error)) => Err(error),
            Err(Failure::Append(why)) => {
                Err(self.store.explain(&stream, messages, &owners, why).await)
            }
        }
    }
}
