//! The events, the aggregate and the helpers of these tests.

use std::sync::Arc;

use anyhow::Result;
use futures::TryStreamExt as _;
use quire_events::projections::{
    AggregateId, AggregateRoot, Changed, Error, EventStore, Matcher, Message, Registry,
    SqlEventStore, TablePerStream,
};
use serde::{Deserialize, Serialize};

use crate::engines::TestDb;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Deposited(pub u64);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Credited(pub u64);

pub fn registry() -> Registry {
    let registry = Registry::default().register::<Deposited>("deposited").unwrap();
    registry.register::<Credited>("credited").unwrap()
}

/// Holds the version and the amount of each deposit that was applied.
#[derive(Clone, Debug, Default)]
pub struct Account(pub Vec<(u64, u64)>);

impl AggregateRoot for Account {
    const TYPE: &str = "account";

    fn apply(&mut self, change: Changed<'_>) {
        self.0.extend(change.message.get::<Deposited>().map(|it| (change.version, it.0)));
    }
}

pub fn deposit(amount: u64) -> Message {
    Message::new(Deposited(amount))
}

/// Makes a version of an account. The amount is the version.
pub fn change(id: AggregateId, version: u64) -> Message {
    deposit(version).with_aggregate(Account::TYPE, id, version)
}

/// Asserts that a call has failed with an error that contains `text`.
#[track_caller]
pub fn refused<T, E: ToString>(result: Result<T, E>, text: &str) {
    let error = result.err().unwrap_or_else(|| panic!("no error {text:?}")).to_string();
    assert!(error.contains(text), "{error:?} lacks {text:?}");
}

/// Returns a store for each strategy, with a name for its stream.
pub fn sql_stores(test: &TestDb) -> [(&'static str, SqlEventStore); 2] {
    [
        ("shared", SqlEventStore::new(test.db.clone(), registry())),
        ("own", SqlEventStore::with_strategy(test.db.clone(), registry(), TablePerStream)),
    ]
}

/// A store with one stream.
pub struct Subject {
    pub store: Arc<dyn EventStore>,
    pub stream: &'static str,
}

impl Subject {
    pub async fn create(store: Arc<dyn EventStore>, stream: &'static str) -> Result<Subject> {
        store.create(stream).await?;
        Ok(Subject { store, stream })
    }

    pub async fn append(&self, messages: &[Message]) -> Result<(), Error> {
        self.store.append_to(self.stream, messages).await
    }

    pub async fn all(&self) -> Result<Vec<(Message, u64)>, Error> {
        self.store.load(self.stream, 1, None, &Matcher::default()).await?.try_collect().await
    }

    pub async fn numbers(
        &self,
        from: u64,
        count: Option<usize>,
        matcher: &Matcher,
    ) -> Result<Vec<u64>, Error> {
        let events = self.store.load(self.stream, from, count, matcher).await?;
        events.map_ok(|(_, no)| no).try_collect().await
    }
}
