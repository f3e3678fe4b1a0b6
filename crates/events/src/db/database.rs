//! The trait that every engine implements.

use std::time::Duration;

use async_trait::async_trait;
use quire_base::ReadLevel;
use tokio::time::Instant;

use super::dialect::Dialect;
use super::error::DbError;
use super::statement::{Batch, Done, Statement};
use super::tx::{Access, Tx};
use super::value::{FromValue, Row};
use super::watch::Watch;

/// A database with its pool of connections. Calls retry by themselves until their time limit.
#[async_trait]
pub trait Database: Send + Sync + 'static {
    /// Returns the engine's SQL dialect.
    fn dialect(&self) -> Dialect;

    /// Runs a query. Only a cluster has read levels: the other engines always read the newest data.
    async fn read(&self, level: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError>;

    /// Runs a batch as one transaction, once per id. Returns the result of each statement.
    async fn write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError>;

    /// Begins a transaction without an idempotency key.
    async fn begin(&self, access: Access) -> Result<Tx, DbError>;

    /// Begins a transaction that may write, unless one with this id was committed before.
    async fn begin_once(&self, id: &WriteId) -> Result<Begun, DbError>;

    /// Watches for commits that name `topic`.
    fn watch(&self, topic: &str) -> Watch;

    /// Returns the state of the schema gate, which blocks use of a database until it is migrated.
    fn status(&self) -> Status {
        Status::Ready
    }
}

impl dyn Database {
    /// Runs a query on the newest data, and returns its first row.
    pub async fn read_one(&self, query: Statement) -> Result<Option<Row>, DbError> {
        Ok(self.read_all(query).await?.into_iter().next())
    }

    /// Runs a query on the newest data, and returns the first value of its first row.
    pub(crate) async fn read_value<T: FromValue>(
        &self,
        query: Statement,
    ) -> Result<Option<T>, DbError> {
        self.read_one(query).await?.map(|mut row| row.take(0)).transpose()
    }

    /// Runs a query on the newest data.
    pub(crate) async fn read_all(&self, query: Statement) -> Result<Vec<Row>, DbError> {
        self.read(ReadLevel::Linearizable, query).await
    }

    /// Runs a batch once, under a new id that only the engine's own retries use again.
    pub(crate) async fn write_new(&self, batch: impl Into<Batch>) -> Result<Vec<Done>, DbError> {
        self.write(&WriteId::random(), batch.into()).await
    }
}

/// Result of [`Database::begin_once`].
pub enum Begun {
    /// The transaction has begun. No earlier one with this id was committed.
    Open(Tx),
    /// A transaction with this id was committed before, with this outcome.
    Before(Vec<u8>),
}

/// State of a database's schema gate, which runs migrations once all nodes are upgraded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// The database can be used.
    Ready,
    /// This many nodes have not been upgraded yet.
    Waiting(usize),
    /// The gate is closed for this reason.
    Closed(String),
}

/// The idempotency key of a write, shared by its retries. Engines remember it for up to an hour.
#[derive(Clone, Copy, Debug)]
pub struct WriteId {
    bytes: [u8; 16],
    made: Instant,
    age_when_made: Duration,
}

impl WriteId {
    /// Makes a new id of 16 random bytes.
    pub fn random() -> WriteId {
        WriteId::given(random_bytes(), Duration::ZERO)
    }

    /// Makes an id from the caller's bytes. `age` is the longest possible time since its first use.
    pub fn given(bytes: [u8; 16], age: Duration) -> WriteId {
        WriteId { bytes, made: Instant::now(), age_when_made: age }
    }

    /// Returns the bytes of the id.
    pub fn bytes(&self) -> [u8; 16] {
        self.bytes
    }

    /// Returns the longest possible time since the id's first use.
    pub fn age(&self) -> Duration {
        self.age_when_made.saturating_add(self.made.elapsed())
    }
}

fn random_bytes() -> [u8; 16] {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the operating system has no random numbers");
    bytes
}
