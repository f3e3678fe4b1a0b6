//! Traits for the database that the schema gate uses ([`Database`]) and its transactions ([`Tx`]).
//! There are three implementations. [`Replicated`] reaches a cluster through `quire_client`.
//! `Local` (in `local.rs`) uses an SQLite file on this machine. Tests use a fake with prepared
//! answers.
//!
//! *Invariant*: a transaction holds the write lock from its beginning, so no other writer can
//! change what the transaction has read. A dropped transaction is rolled back.

#[cfg(feature = "local")]
pub(crate) mod local;
pub(crate) mod query;
pub(crate) mod retry;
pub(crate) mod transaction;

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::error::{DatabaseError, DatabaseErrorKind, Error};
use quire_client::wire::{DatabaseVersion, code};
use quire_client::{Begin, Client, DriverError, Dump, Rows, Transaction, Value};

/// Future result of a database call.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, DatabaseError>>;

/// Database that all nodes share, or that this node uses alone.
pub trait Database: Send + Sync + 'static {
    /// Checks that the database can be reached.
    fn ping(&self) -> Answer<'_, ()>;

    /// Begins a transaction that holds the write lock.
    fn begin(&self) -> Answer<'_, Box<dyn Tx>>;

    /// Copies the committed state of the database, without the changes of an open transaction. For
    /// an in-memory database, which has no file, the copy has no bytes.
    fn copy(&self) -> Answer<'_, Box<dyn Pieces>>;

    /// Returns this database, if it is that of a cluster.
    #[doc(hidden)]
    fn replicated(&self) -> Option<&Replicated> {
        None
    }
}

/// Returns the id of a database, which an import or a restore changes. A local file has the id 0,
/// and so has a database whose server reports no ids.
pub(crate) async fn id_of(database: &dyn Database) -> Result<u64, Error> {
    let Some(driver) = database.replicated().map(Replicated::driver) else { return Ok(0) };
    match driver.changed(DatabaseVersion::default()).await.map_err(DatabaseError::from) {
        Ok(version) => Ok(version.database),
        Err(error) if error.kind == DatabaseErrorKind::Refused => Ok(0),
        Err(error) => Err(error.into()),
    }
}

/// Transaction in which foreign keys are enforced. Only an update or a [`script`](super::script)
/// can switch them off.
pub trait Tx: Send {
    /// Runs one statement and returns the number of changed rows.
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64>;

    /// Runs one statement and collects its rows.
    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows>;

    /// Lets the transaction stay open without a time limit, as a long migration needs. Does nothing
    /// if the database has no time limits for transactions.
    fn exempt(&mut self) -> Answer<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Sets the timeout of each later statement, if the database has timeouts.
    fn set_statement_timeout(&mut self, limit: Duration) {
        let _ = limit;
    }

    /// Translates the gate's table names in `sql`, if this database has those of Quire 0.1.
    #[doc(hidden)]
    fn gate_sql<'s>(&self, sql: &'s str) -> Cow<'s, str> {
        Cow::Borrowed(sql)
    }

    /// Commits the transaction.
    fn commit(self: Box<Self>) -> Answer<'static, ()>;

    /// Rolls the transaction back.
    fn rollback(self: Box<Self>) -> Answer<'static, ()>;
}

/// Content of a database file, piece by piece.
pub trait Pieces: Send {
    /// Returns the next bytes; `None` at the end.
    fn next(&mut self) -> Answer<'_, Option<Bytes>>;
}

/// Database of a cluster, reached through a `quire_client::Client`.
pub struct Replicated {
    client: Client,
    name: String,
}

impl Replicated {
    /// Creates a handle of the database with this name.
    pub fn new(client: Client, name: &str) -> Replicated {
        Replicated { client, name: name.to_owned() }
    }

    pub(crate) fn driver(&self) -> quire_client::Database {
        self.client.database(&self.name)
    }

    /// Returns the database's id. Unlike [`id_of`], this does not create a missing database.
    pub(crate) async fn existing_id(&self) -> Result<Option<u64>, DatabaseError> {
        match self.client.digest(&self.name, false).await {
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => Ok(None),
            digest => Ok(Some(digest?.database)),
        }
    }

    /// False when the caller's role does not allow [`Database::copy`].
    pub(crate) async fn may_copy(&self) -> bool {
        let begun = self.client.dump(&self.name).await;
        !matches!(begun, Err(DriverError::Sqlite { code: code::AUTH, .. }))
    }
}

impl Database for Replicated {
    fn ping(&self) -> Answer<'_, ()> {
        Box::pin(async { Ok(self.client.ping().await?) })
    }

    fn begin(&self) -> Answer<'_, Box<dyn Tx>> {
        Box::pin(async {
            let transaction = self.driver().begin_with(Begin::Immediate).await?;
            Ok(Box::new(transaction) as Box<dyn Tx>)
        })
    }

    fn copy(&self) -> Answer<'_, Box<dyn Pieces>> {
        Box::pin(async { Ok(Box::new(self.client.dump(&self.name).await?) as Box<dyn Pieces>) })
    }

    fn replicated(&self) -> Option<&Replicated> {
        Some(self)
    }
}

impl Tx for Transaction {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Box::pin(async move { Ok(Transaction::execute(self, sql, params).await?.rows_affected) })
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Box::pin(async move { Ok(Transaction::query(self, sql, params).await?) })
    }

    fn exempt(&mut self) -> Answer<'_, ()> {
        Box::pin(async move { Ok(Transaction::exempt(self).await?) })
    }

    fn set_statement_timeout(&mut self, limit: Duration) {
        self.set_timeout(limit);
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(async move { Ok(Transaction::commit(*self).await?) })
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(async move { Ok(Transaction::rollback(*self).await?) })
    }
}

impl Pieces for Dump {
    fn next(&mut self) -> Answer<'_, Option<Bytes>> {
        Box::pin(async move { Ok(self.piece().await?) })
    }
}

/// Commits `tx` if `done` is `Ok`, else rolls `tx` back.
pub(super) async fn end<T>(tx: Box<dyn Tx>, done: Result<T, Error>) -> Result<T, Error> {
    match done {
        Ok(value) => {
            tx.commit().await?;
            Ok(value)
        }
        Err(error) => match tx.rollback().await {
            Ok(()) => Err(error),
            Err(rollback) => Err(Error::Rollback { error: Box::new(error), rollback }),
        },
    }
}
