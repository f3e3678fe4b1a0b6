//! Transactions in which code of the application runs between statements.
//!
//! *Invariant*: the first error or cancelled call rolls the transaction back. All later calls fail.
//! So a program that ignores an error cannot commit a part of its work.

use async_trait::async_trait;

use super::error::DbError;
use super::statement::{Batch, Done, Statement};
use super::value::Row;
use crate::limits::{OUTCOME_BYTES_MAX, check_size};

/// Kind of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// All reads see one state of the database. Writes are refused.
    Read,
    /// Each statement sees all that was committed before it.
    Write,
}

/// An engine's side of a [`Tx`]. Dropping it must roll back.
#[async_trait]
pub trait EngineTx: Send {
    /// Runs statements until one fails.
    async fn run(&mut self, batch: Batch) -> Result<Vec<Done>, DbError>;

    /// Runs one statement and returns its rows.
    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError>;

    /// Commits. If the transaction has an id, stores `outcome` with the id.
    async fn commit(self: Box<Self>, outcome: Vec<u8>) -> Result<(), DbError>;

    /// Rolls back. Unlike a drop, it lets the connection be used again.
    async fn rollback(self: Box<Self>);
}

/// An open transaction. Dropping it rolls it back.
pub struct Tx {
    /// The transaction, or the error that has ended it.
    state: Result<Box<dyn EngineTx>, DbError>,
    access: Access,
}

impl Tx {
    /// Wraps an engine's transaction.
    pub fn new(open: Box<dyn EngineTx>, access: Access) -> Tx {
        Tx { state: Ok(open), access }
    }

    /// Runs a batch, and returns the result of each statement.
    pub async fn run(&mut self, batch: impl Into<Batch>) -> Result<Vec<Done>, DbError> {
        let (batch, mut open) = (batch.into(), self.take()?);
        let allowed = batch.statements.iter().try_for_each(|statement| self.allow(statement));
        let result = match allowed.and_then(|()| batch.check()) {
            Ok(()) => open.run(batch).await,
            Err(error) => Err(error),
        };
        self.put_back_or_abort(open, result).await
    }

    /// Runs one statement and returns its rows.
    pub async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError> {
        let mut open = self.take()?;
        let result = match self.allow(&query) {
            Ok(()) => open.read(query).await,
            Err(error) => Err(error),
        };
        self.put_back_or_abort(open, result).await
    }

    /// Commits. A later `begin_once` with the same id returns `outcome`, which is at most 60 KiB.
    pub async fn commit(self, outcome: Vec<u8>) -> Result<(), DbError> {
        check_size("the outcome", outcome.len(), OUTCOME_BYTES_MAX).map_err(DbError::Refused)?;
        self.state?.commit(outcome).await
    }

    /// Rolls back.
    pub async fn rollback(self) {
        if let Ok(open) = self.state {
            open.rollback().await;
        }
    }

    /// Rolls back. If an error had aborted the transaction already, returns that error.
    pub(crate) async fn abort(self) -> Option<DbError> {
        let failure = self.failure().cloned();
        self.rollback().await;
        failure
    }

    /// Returns the error that has ended the transaction.
    pub fn failure(&self) -> Option<&DbError> {
        self.state.as_ref().err()
    }

    fn allow(&self, statement: &Statement) -> Result<(), DbError> {
        match self.access {
            Access::Read => statement.check_reads(),
            Access::Write => statement.check_no_transaction_control(),
        }
    }

    fn take(&mut self) -> Result<Box<dyn EngineTx>, DbError> {
        if let Err(error) = &self.state {
            return Err(error.clone());
        }
        let text = "the transaction was rolled back, because one of its calls was given up";
        std::mem::replace(&mut self.state, Err(DbError::Refused(text.to_owned())))
    }

    async fn put_back_or_abort<T>(
        &mut self,
        open: Box<dyn EngineTx>,
        result: Result<T, DbError>,
    ) -> Result<T, DbError> {
        match &result {
            Ok(_) => self.state = Ok(open),
            Err(error) => {
                self.state = Err(error.clone());
                open.rollback().await;
            }
        }
        result
    }
}
