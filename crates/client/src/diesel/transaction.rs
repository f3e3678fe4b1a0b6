//! Diesel's transactions, and savepoints for those within them.
//!
//! *Invariant*: `transaction` returns `Ok` only after a commit. Once a transaction has ended
//! early, no statement of its closure runs, because that would commit on its own.

use std::num::NonZeroU32;

use diesel::QueryResult;
use diesel::connection::{
    InstrumentationEvent, TransactionDepthChange, TransactionManager, TransactionManagerStatus,
};
use diesel::result::Error;

use super::connection::{QuireConnection, wait};
use super::errors::for_diesel;
use super::statements::BoundSql;
use crate::{Begin, BeginOnce, DriverError, ReadLevel, RequestId};

/// State of the transactions of one connection.
#[derive(Debug, Default)]
pub struct Transactions {
    status: TransactionManagerStatus,
    /// Id of the outermost transaction, if it has begun with the write lock.
    id: Option<RequestId>,
    /// Why the transaction was rolled back before its closure returned.
    ended: Option<String>,
}

impl Transactions {
    pub(super) fn depth(&self) -> Option<NonZeroU32> {
        self.status.transaction_depth().ok().flatten()
    }

    pub(super) fn check_alive(&self) -> Result<(), DriverError> {
        match &self.ended {
            Some(cause) => Err(DriverError::TransactionLost { cause: cause.clone() }),
            None => Ok(()),
        }
    }

    fn enter(&mut self) -> QueryResult<()> {
        self.status
            .transaction_state()?
            .change_transaction_depth(TransactionDepthChange::IncreaseDepth)
    }

    /// Returns the depth of the transaction that the caller now has to end.
    fn leave(&mut self) -> QueryResult<NonZeroU32> {
        let depth = self.depth().ok_or(Error::NotInTransaction)?;
        self.status
            .transaction_state()?
            .change_transaction_depth(TransactionDepthChange::DecreaseDepth)?;
        Ok(depth)
    }
}

impl TransactionManager<QuireConnection> for Transactions {
    type TransactionStateData = Transactions;

    fn begin_transaction(connection: &mut QuireConnection) -> QueryResult<()> {
        let depth =
            connection.transactions.depth().map_or(NonZeroU32::MIN, |it| it.saturating_add(1));
        connection
            .instrumentation
            .on_connection_event(InstrumentationEvent::begin_transaction(depth));
        let begun = match depth {
            NonZeroU32::MIN => connection.begin_immediate(),
            _ => connection.control(&format!("SAVEPOINT diesel_{depth}")),
        };
        begun.map_err(for_diesel)?;
        connection.transactions.enter()
    }

    fn commit_transaction(connection: &mut QuireConnection) -> QueryResult<()> {
        let depth = connection.transactions.leave()?;
        connection
            .instrumentation
            .on_connection_event(InstrumentationEvent::commit_transaction(depth));
        let committed = match depth {
            NonZeroU32::MIN => connection.commit(),
            _ => connection.control(&format!("RELEASE diesel_{depth}")),
        };
        committed.map_err(for_diesel)
    }

    /// Does not fail, so that the closure's own error reaches the caller.
    fn rollback_transaction(connection: &mut QuireConnection) -> QueryResult<()> {
        let depth = connection.transactions.leave()?;
        connection
            .instrumentation
            .on_connection_event(InstrumentationEvent::rollback_transaction(depth));
        if depth == NonZeroU32::MIN {
            connection.roll_back();
            (connection.transactions.id, connection.transactions.ended) = (None, None);
            return Ok(());
        }
        let undone = connection.control(&format!("ROLLBACK TO diesel_{depth}"));
        if let Err(error) =
            undone.and_then(|()| connection.control(&format!("RELEASE diesel_{depth}")))
        {
            connection.end_early(&error);
        }
        Ok(())
    }

    fn transaction_manager_status_mut(
        connection: &mut QuireConnection,
    ) -> &mut TransactionManagerStatus {
        &mut connection.transactions.status
    }
}

impl QuireConnection {
    /// The same as `transaction`, under the name that `SqliteConnection` has for it.
    pub fn immediate_transaction<T, E: From<Error>>(
        &mut self,
        work: impl FnOnce(&mut QuireConnection) -> Result<T, E>,
    ) -> Result<T, E> {
        Transactions::transaction(self, work)
    }

    /// Runs a closure in a transaction that takes the write lock only at its first write. Use it
    /// for several reads that must see one version. After a write, a lost answer to its COMMIT
    /// leaves the outcome unknown.
    pub fn deferred_transaction<T, E: From<Error>>(
        &mut self,
        work: impl FnOnce(&mut QuireConnection) -> Result<T, E>,
    ) -> Result<T, E> {
        self.outermost_transaction("BEGIN", work)
    }

    /// Runs a closure in a [concurrent](crate::Database::begin_concurrent) transaction, which
    /// blocks no other writer. A conflict is a `SerializationFailure`. A lost answer to its COMMIT
    /// leaves the outcome unknown.
    pub fn concurrent_transaction<T, E: From<Error>>(
        &mut self,
        work: impl FnOnce(&mut QuireConnection) -> Result<T, E>,
    ) -> Result<T, E> {
        self.outermost_transaction("BEGIN CONCURRENT", work)
    }

    fn outermost_transaction<T, E: From<Error>>(
        &mut self,
        begin: &str,
        work: impl FnOnce(&mut QuireConnection) -> Result<T, E>,
    ) -> Result<T, E> {
        if self.transactions.depth().is_some() {
            // As in Diesel's `test_transaction`. A nested one is a savepoint, which has no kind.
            return Transactions::transaction(self, work);
        }
        self.instrumentation
            .on_connection_event(InstrumentationEvent::begin_transaction(NonZeroU32::MIN));
        self.control(begin).map_err(for_diesel)?;
        self.transactions.enter()?;

        let done = work(self);
        match done {
            Ok(_) => Transactions::commit_transaction(self)?,
            Err(_) => Transactions::rollback_transaction(self)?,
        }
        done
    }

    fn control(&mut self, sql: &str) -> Result<(), DriverError> {
        self.run(&BoundSql::plain(sql)).map(drop)
    }

    fn begin_immediate(&mut self) -> Result<(), DriverError> {
        const BEGIN: &str = "BEGIN IMMEDIATE";
        // A BEGIN with an id may be retried on another connection, so a pinned session sends none.
        if self.session.unpinned().is_none() || !self.database.client().inner.options.request_ids {
            return self.control(BEGIN);
        }
        let id = self.database.client().request_id();
        wait(&self.runtime, self.session.begin_once(BEGIN, &id)).map_err(|error| match error {
            // Even if the BEGIN has arrived, it has changed nothing.
            DriverError::OutcomeUnknown { cause } => DriverError::TransactionLost { cause },
            error => error,
        })?;
        self.transactions.id = Some(id);
        Ok(())
    }

    fn commit(&mut self) -> Result<(), DriverError> {
        let id = self.transactions.id.take();
        if let Some(cause) = self.transactions.ended.take() {
            return Err(DriverError::TransactionLost { cause });
        }
        let committed = wait(&self.runtime, self.session.execute("COMMIT", ()));
        // Diesel's caller sends no ROLLBACK after a failed commit.
        self.roll_back();
        let (Err(DriverError::OutcomeUnknown { cause }), Some(id)) = (&committed, id) else {
            return committed.map(drop);
        };

        // Both began with the write lock, so a second begin proves that the first cannot commit.
        let database = self.database.clone().read_level(ReadLevel::Linearizable);
        wait(&self.runtime, async {
            match database.begin_once(&id, Begin::Immediate).await {
                Ok(BeginOnce::AlreadyCommitted(_)) => Ok(()),
                Ok(BeginOnce::Begun(second)) => {
                    // If this fails, the closed connection rolls back.
                    let _ = second.rollback().await;
                    Err(DriverError::TransactionLost { cause: cause.clone() })
                }
                Err(_) => Err(DriverError::OutcomeUnknown { cause: cause.clone() }),
            }
        })
    }

    fn roll_back(&mut self) {
        let is_open = self.session.in_transaction();
        if is_open && wait(&self.runtime, self.session.execute("ROLLBACK", ())).is_err() {
            self.session.abandon();
        }
    }

    fn end_early(&mut self, cause: &DriverError) {
        self.roll_back();
        self.transactions.ended.get_or_insert_with(|| match cause {
            DriverError::TransactionLost { cause } => cause.clone(),
            error => error.to_string(),
        });
    }

    /// Finds out whether a failed statement has also ended its transaction.
    pub(super) fn check_transaction_after(&mut self, error: DriverError) -> DriverError {
        if self.transactions.depth().is_none() {
            return error;
        }
        // SQLite ends a transaction for `ON CONFLICT ROLLBACK`, or when the disk is full. Only then
        // does it accept another BEGIN.
        let is_open = !self.session.is_lost()
            && matches!(
                wait(&self.runtime, self.session.execute("BEGIN", ())),
                Err(DriverError::Sqlite { .. })
            );
        if is_open {
            return error;
        }

        // No COMMIT was sent, so the transaction is certainly not committed.
        let error = match error {
            DriverError::OutcomeUnknown { cause } => DriverError::TransactionLost { cause },
            error => error,
        };
        self.end_early(&error);
        error
    }
}
