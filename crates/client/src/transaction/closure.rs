//! Transactions as closures. `Ok` commits. `Err` rolls back, and so does dropping the future. If
//! the caller allows it, a closure runs again after a temporary failure.
//!
//! A closure receives its [`Transaction`] by value, so its future borrows nothing from this module
//! and can be spawned. When the closure drops the `Transaction`, the drop hands the open
//! transaction back to this module, which then commits or rolls back.
//!
//! *Invariant*: a closure runs again only if its transaction was not committed. It never runs
//! again after [`DriverError::OutcomeUnknown`].

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{BEGIN_CONCURRENT, Begin, ClosureTransaction, Transaction};
use crate::transport::leader::Backoff;
use crate::{Database, DriverError};

/// A concurrent closure runs optimistically this often. Later runs take the write lock at BEGIN.
const CONCURRENT_RUNS_MAX: u32 = 2;
/// Most retries of a concurrent closure, of both kinds.
const CONCURRENT_RETRIES_MAX: u32 = 10;

/// Settings of [`Database::transaction_with`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionOptions {
    /// Time at which the transaction takes its locks.
    pub begin: Begin,
    /// Maximum number of retries of the closure; the default is 0. The closure runs again after a
    /// [conflict](DriverError::is_conflict), and when the leader is lost before the commit. A retry
    /// also repeats what the closure does outside the database.
    pub retries_max: u32,
}

impl Database {
    /// Runs a closure in a transaction. `Ok` commits. `Err` rolls back, and so does dropping the
    /// future before the closure has returned. If it is dropped later, the outcome is unknown. The
    /// closure may also end the transaction itself.
    ///
    /// ```no_run
    /// # async fn example(shop: quire_client::Database) -> Result<(), quire_client::DriverError> {
    /// use quire_client::params;
    ///
    /// shop.transaction(|mut tx| async move {
    ///     tx.execute("UPDATE account SET sum = sum - 5 WHERE id = ?", params![1]).await?;
    ///     tx.execute("UPDATE account SET sum = sum + 5 WHERE id = ?", params![2]).await
    /// })
    /// .await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// The closure's error, after a rollback. [`DriverError::OutcomeUnknown`]: the transaction may
    /// be committed or not. After any other error of the driver it is not committed.
    pub async fn transaction<T, E, F>(&self, work: impl FnOnce(Transaction) -> F) -> Result<T, E>
    where
        E: From<DriverError>,
        F: Future<Output = Result<T, E>>,
    {
        let (result, _) = self.run_once(Begin::Deferred.sql(), work).await;
        result
    }

    /// Runs a closure like [`Database::transaction`], with options. Returns the last run's result.
    pub async fn transaction_with<T, E, F>(
        &self,
        options: TransactionOptions,
        work: impl FnMut(Transaction) -> F,
    ) -> Result<T, E>
    where
        E: From<DriverError>,
        F: Future<Output = Result<T, E>>,
    {
        self.run_again(|_| options.begin.sql(), options.retries_max, work).await
    }

    /// Runs a closure in a [concurrent](Database::begin_concurrent) transaction, and again after a
    /// conflict or a change of the leader. From its third run on, it cannot conflict: other writers
    /// wait for it. A retry also repeats what the closure does outside the database.
    pub async fn concurrent_transaction<T, E, F>(
        &self,
        work: impl FnMut(Transaction) -> F,
    ) -> Result<T, E>
    where
        E: From<DriverError>,
        F: Future<Output = Result<T, E>>,
    {
        let begin = |runs| {
            if runs < CONCURRENT_RUNS_MAX { BEGIN_CONCURRENT } else { Begin::Immediate.sql() }
        };
        self.run_again(begin, CONCURRENT_RETRIES_MAX, work).await
    }

    /// `begin` gets the number of runs so far, and returns the BEGIN statement for the next.
    async fn run_again<T, E, F>(
        &self,
        begin: impl Fn(u32) -> &'static str,
        retries_max: u32,
        mut work: impl FnMut(Transaction) -> F,
    ) -> Result<T, E>
    where
        E: From<DriverError>,
        F: Future<Output = Result<T, E>>,
    {
        let inner = &self.client().inner;
        let mut backoff = Backoff::new(&inner.options);
        let mut runs = 0;
        loop {
            let (result, worth_repeating) = self.run_once(begin(runs), &mut work).await;
            if result.is_ok() || !worth_repeating || runs >= retries_max {
                return result;
            }
            runs += 1;
            if !backoff.wait(Instant::now() + self.call_timeout()).await {
                return result;
            }
            inner.counters.transaction_retries.add();
            tracing::debug!(runs, "a transaction is tried again");
        }
    }

    /// Runs a closure once. Returns its result, and true when another run may succeed.
    async fn run_once<T, E, F>(
        &self,
        begin: &str,
        work: impl FnOnce(Transaction) -> F,
    ) -> (Result<T, E>, bool)
    where
        E: From<DriverError>,
        F: Future<Output = Result<T, E>>,
    {
        let (transaction, owner) = match Transaction::begin(self.session(), begin).await {
            Ok(transaction) => transaction.lend(),
            Err(error) => {
                let busy = error.is_busy();
                return (Err(error.into()), busy);
            }
        };
        let done = work(transaction).await;
        let mut transaction = match take(&owner) {
            ClosureTransaction::Returned(transaction) => *transaction,
            ClosureTransaction::Ended => return (done, false),
            ClosureTransaction::Lent => {
                let text = "a closure returned and kept its transaction, which is not committed";
                let kept = |_| Err(DriverError::Invalid(text.to_owned()).into());
                return (done.and_then(kept), false);
            }
        };
        let failed = match done {
            Ok(value) => match transaction.end().await {
                Ok(()) => return (Ok(value), false),
                Err(error) => error.into(),
            },
            Err(error) => error,
        };
        let worth_repeating = transaction.worth_repeating;
        // If the rollback fails, the server rolls back when the connection closes.
        if let Err(error) = transaction.rollback().await {
            tracing::debug!(%error, "a transaction was ended by closing its connection");
        }
        (Err(failed), worth_repeating)
    }
}

pub(crate) fn take(owner: &Mutex<ClosureTransaction>) -> ClosureTransaction {
    std::mem::replace(&mut *owner.lock(), ClosureTransaction::Lent)
}
