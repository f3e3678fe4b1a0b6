//! Runs a closure in a `quire_client::Transaction`, after the gate's check of the schema.

use parking_lot::Mutex;
use quire_client::{Begin, DriverError, Rows, Transaction, TransactionOptions, Value};

use super::Cluster;
use crate::database::retry::RETRIES_MAX;
use crate::{Answer, DatabaseError, DatabaseErrorKind, Error, Tx, with_present_names};

impl Cluster {
    /// Like [`Cluster::transaction`], but the closure gets a [`quire_client::Transaction`], and
    /// returns an error of your own. [`Builder::timeout`](crate::Builder::timeout) limits each
    /// statement.
    ///
    /// ```no_run
    /// # async fn example(cluster: quire_schema::Cluster) -> Result<(), Box<dyn std::error::Error>> {
    /// type Error = Box<dyn std::error::Error + Send + Sync>;
    ///
    /// let names: Result<Vec<String>, Error> = cluster
    ///     .client_transaction(|mut tx| async move {
    ///         Ok(tx.query_as("SELECT name FROM item WHERE stock < ?", (5,)).await?)
    ///     })
    ///     .await;
    /// # let _ = names; Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// As for [`Cluster::transaction`]. A database in a local file has no client, and is refused.
    pub async fn client_transaction<T, E, F>(
        &self,
        work: impl FnMut(Transaction) -> F,
    ) -> Result<T, E>
    where
        E: From<Error> + From<DriverError>,
        F: Future<Output = Result<T, E>>,
    {
        let shared = async { Ok(self.inner.exclusive.read().await) };
        let _shared = self.deadline().limit(DatabaseErrorKind::Busy, shared).await?;
        let database = self.database()?;
        let Some(replicated) = database.replicated() else {
            return Err(Error::other("client_transaction needs the database of a cluster").into());
        };

        let options = TransactionOptions { begin: Begin::Immediate, retries_max: RETRIES_MAX };
        let work = &Mutex::new(work);
        let checked = |mut tx: Transaction| async move {
            let mut gate_tx = with_present_names(Box::new(BorrowedTx(&mut tx))).await?;
            self.check_still_usable(&mut *gate_tx).await?;
            drop(gate_tx);
            let running = work.lock()(tx);
            running.await
        };
        let driver = replicated.driver().timeout(self.inner.parts.timeout);
        driver.transaction_with(options, checked).await
    }
}

/// A transaction that the gate may use, but not end.
struct BorrowedTx<'t>(&'t mut Transaction);

impl Tx for BorrowedTx<'_> {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Tx::execute(self.0, sql, params)
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Tx::query(self.0, sql, params)
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(async { Err(DatabaseError::refused("only its owner ends this transaction")) })
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        self.commit()
    }
}
