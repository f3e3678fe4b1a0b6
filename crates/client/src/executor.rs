//! One trait for everything that runs statements.

use serde::de::DeserializeOwned;

use crate::{Database, DriverError, ExecResult, IntoParams, Row, Rows};
use crate::{Savepoint, Session, Transaction};

/// A database, a session or a transaction. A function that takes this trait runs on its own, or as
/// a part of its caller's transaction.
///
/// ```no_run
/// use quire_client::{Database, DriverError, Executor};
///
/// async fn stock(mut shop: impl Executor, item: &str) -> Result<u32, DriverError> {
///     shop.query_one("SELECT stock FROM item WHERE name = ?", (item,)).await?.get(0)
/// }
///
/// async fn example(shop: Database) -> Result<(), DriverError> {
///     println!("{}", stock(&shop, "tea").await?);
///     shop.concurrent_transaction(|mut tx| async move {
///         let left = stock(&mut tx, "tea").await?;
///         tx.execute("UPDATE item SET stock = ? WHERE name = 'tea'", (left + 1,)).await
///     })
///     .await?;
///     Ok(())
/// }
/// ```
pub trait Executor: Send {
    /// See [`Database::execute`].
    fn execute(
        &mut self,
        sql: &str,
        params: impl IntoParams + Send,
    ) -> impl Future<Output = Result<ExecResult, DriverError>> + Send;

    /// See [`Database::query`].
    fn query(
        &mut self,
        sql: &str,
        params: impl IntoParams + Send,
    ) -> impl Future<Output = Result<Rows, DriverError>> + Send;

    /// See [`Database::query_one`].
    fn query_one(
        &mut self,
        sql: &str,
        params: impl IntoParams + Send,
    ) -> impl Future<Output = Result<Row, DriverError>> + Send {
        async move { self.query(sql, params).await?.one() }
    }

    /// See [`Database::query_optional`].
    fn query_optional(
        &mut self,
        sql: &str,
        params: impl IntoParams + Send,
    ) -> impl Future<Output = Result<Option<Row>, DriverError>> + Send {
        async move { self.query(sql, params).await?.optional() }
    }

    /// See [`Database::query_as`].
    fn query_as<T: DeserializeOwned>(
        &mut self,
        sql: &str,
        params: impl IntoParams + Send,
    ) -> impl Future<Output = Result<Vec<T>, DriverError>> + Send {
        async move { self.query(sql, params).await?.to() }
    }
}

/// Defines the two required methods as those of `$target`.
macro_rules! delegate_to {
    ($target:ty) => {
        fn execute(
            &mut self,
            sql: &str,
            params: impl IntoParams + Send,
        ) -> impl Future<Output = Result<ExecResult, DriverError>> + Send {
            <$target>::execute(self, sql, params)
        }

        fn query(
            &mut self,
            sql: &str,
            params: impl IntoParams + Send,
        ) -> impl Future<Output = Result<Rows, DriverError>> + Send {
            <$target>::query(self, sql, params)
        }
    };
}

impl Executor for Database {
    delegate_to!(Database);
}

impl Executor for &Database {
    delegate_to!(Database);
}

impl Executor for Session {
    delegate_to!(Session);
}

impl Executor for Transaction {
    delegate_to!(Transaction);
}

impl Executor for Savepoint<'_> {
    delegate_to!(Transaction);
}

impl<E: Executor> Executor for &mut E {
    delegate_to!(E);
}
