//! The client for programs that are not async. Each call waits until it is done. The client's own
//! thread serves the sockets meanwhile.
//!
//! ```no_run
//! # fn main() -> Result<(), quire_client::DriverError> {
//! let shop = quire_client::blocking::Database::connect("quire://127.0.0.1:9001/shop")?;
//! shop.transaction(|tx| {
//!     tx.execute("UPDATE account SET sum = sum - 5 WHERE id = ?", (1,))?;
//!     tx.execute("UPDATE account SET sum = sum + 5 WHERE id = ?", (2,))
//! })?;
//! # Ok(()) }
//! ```
//!
//! *Invariant*: async code must not run statements through this module, because tokio would panic.

use serde::de::DeserializeOwned;
use tokio::runtime::Handle;

use super::{Begin, DriverError, ExecResult, IntoParams, Row, Rows};

macro_rules! blocking_methods {
    ($self:ident: $receiver:ty) => {
        /// Runs the statement and returns what it changed.
        pub fn execute(
            $self: $receiver,
            sql: &str,
            params: impl IntoParams,
        ) -> Result<ExecResult, DriverError> {
            $self.runtime.block_on($self.inner.execute(sql, params))
        }

        /// Runs one statement and collects its rows.
        pub fn query(
            $self: $receiver,
            sql: &str,
            params: impl IntoParams,
        ) -> Result<Rows, DriverError> {
            $self.runtime.block_on($self.inner.query(sql, params))
        }

        /// Runs one statement and returns its only row. Zero rows or several rows are an error.
        pub fn query_one(
            $self: $receiver,
            sql: &str,
            params: impl IntoParams,
        ) -> Result<Row, DriverError> {
            $self.query(sql, params)?.one()
        }

        /// Runs one statement and returns its only row, or `None`. Several rows are an error.
        pub fn query_optional(
            $self: $receiver,
            sql: &str,
            params: impl IntoParams,
        ) -> Result<Option<Row>, DriverError> {
            $self.query(sql, params)?.optional()
        }

        /// Runs one statement and converts each row to a `T`; see [`Row::to`].
        pub fn query_as<T: DeserializeOwned>(
            $self: $receiver,
            sql: &str,
            params: impl IntoParams,
        ) -> Result<Vec<T>, DriverError> {
            $self.query(sql, params)?.to()
        }
    };
}

/// A handle on a database of a cluster.
#[derive(Clone, Debug)]
pub struct Database {
    inner: super::Database,
    runtime: Handle,
}

impl Database {
    /// Makes a handle from a connection string; see [`super::Database::connect`].
    pub fn connect(text: &str) -> Result<Database, DriverError> {
        Database::new(super::Database::connect(text)?)
    }

    /// Makes a blocking handle from an async handle, and keeps its settings.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: the system cannot start a thread.
    pub fn new(inner: super::Database) -> Result<Database, DriverError> {
        let runtime = inner.client().inner.pool.background().own_runtime();
        let none = || DriverError::Invalid("the client cannot start its thread".to_owned());
        Ok(Database { runtime: runtime.ok_or_else(none)?, inner })
    }

    blocking_methods!(self: &Self);

    /// Runs a closure in a transaction. `Ok` commits, `Err` rolls back.
    ///
    /// # Errors
    ///
    /// The closure's error. [`DriverError::OutcomeUnknown`]: the transaction may be committed or
    /// not.
    pub fn transaction<T, E: From<DriverError>>(
        &self,
        work: impl FnOnce(&mut Transaction) -> Result<T, E>,
    ) -> Result<T, E> {
        let inner = self.runtime.block_on(self.inner.begin_with(Begin::Deferred))?;
        let mut transaction = Transaction { inner, runtime: self.runtime.clone() };
        let done = work(&mut transaction);
        match done {
            Ok(value) => {
                self.runtime.block_on(transaction.inner.commit())?;
                Ok(value)
            }
            Err(error) => {
                // If the rollback fails, the server rolls back when the connection closes.
                let _ = self.runtime.block_on(transaction.inner.rollback());
                Err(error)
            }
        }
    }
}

/// The transaction that [`Database::transaction`] passes to its closure.
#[derive(Debug)]
pub struct Transaction {
    inner: super::Transaction,
    runtime: Handle,
}

impl Transaction {
    blocking_methods!(self: &mut Self);
}
