//! Explicit transactions. A [`Transaction`] ends with a commit, a rollback or a drop, which rolls
//! back. A [`Savepoint`] is a part of a transaction and ends in the same ways.
//!
//! Dropping a transaction closes its connection, and then the server rolls back. The exception is a
//! transaction that was passed to a closure: see [`Transaction`]. A dropped savepoint is rolled
//! back before the next statement of its transaction.
//!
//! *Invariant*: changes of a dropped savepoint are undone before the next statement or commit.

pub(crate) mod batch;
pub(crate) mod closure;
pub(crate) mod once;

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::database::Database;
use super::error::DriverError;
use super::session::Session;
use super::sql::{self, Control};
use super::statements::statement_methods;
use super::types::rows::{ExecResult, RowStream, Rows};
use crate::wire::Params;
use batch::{BatchResult, BatchStatement, check_all};
use quire_base::Fate;

const SAVEPOINTS_MAX: usize = 64;

const BEGIN_CONCURRENT: &str = "BEGIN CONCURRENT";

/// Time at which a transaction takes its locks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Begin {
    /// Locks at the first read and at the first write. A write after a read fails with
    /// SQLITE_BUSY_SNAPSHOT if another transaction has changed what was read.
    #[default]
    Deferred,
    /// Takes the write lock at once.
    Immediate,
    /// Does the same as [`Begin::Immediate`]. Readers are never blocked.
    Exclusive,
}

impl Begin {
    fn sql(self) -> &'static str {
        match self {
            Begin::Deferred => "BEGIN",
            Begin::Immediate => "BEGIN IMMEDIATE",
            Begin::Exclusive => "BEGIN EXCLUSIVE",
        }
    }
}

/// State of a transaction that was passed to a closure.
pub(super) enum ClosureTransaction {
    /// The closure still owns the transaction.
    Lent,
    /// The closure dropped its handle. The transaction is still open, and can be committed.
    Returned(Box<Transaction>),
    /// The closure committed the transaction or rolled it back.
    Ended,
}

/// A transaction. Dropping it rolls it back, except in the closure of [`Database::transaction`] and
/// its variants. There `Ok` from the closure commits, and `Err` rolls back.
pub struct Transaction {
    session: Session,
    /// Number of open savepoints.
    depth: usize,
    /// Depth of the outermost savepoint that was dropped and is not undone yet. The transaction
    /// undoes that savepoint before its next statement.
    undo: Option<usize>,
    /// True when the last recorded error allows a retry of the transaction, after a rollback.
    worth_repeating: bool,
    /// Cell into which `drop` moves the transaction. Set only while a closure owns the transaction.
    owner: Option<Arc<Mutex<ClosureTransaction>>>,
}

debug_fields!(Transaction { session, depth, undo });

/// Returns the name of the savepoint at a depth. Depths begin at 1.
fn name(depth: usize) -> String {
    format!("quire_savepoint_{depth}")
}

impl Database {
    /// Begins a transaction that takes its locks when it needs them.
    pub async fn begin(&self) -> Result<Transaction, DriverError> {
        self.begin_with(Begin::Deferred).await
    }

    /// Begins a transaction that takes its locks as `begin` says.
    pub async fn begin_with(&self, begin: Begin) -> Result<Transaction, DriverError> {
        Transaction::begin(self.session(), begin.sql()).await
    }

    /// Begins a transaction that blocks no other writer before its commit. If another transaction
    /// changes what it has read, it fails with a [conflict](DriverError::is_conflict), and nothing
    /// of it is kept.
    /// [`Database::concurrent_transaction`] repeats it then.
    pub async fn begin_concurrent(&self) -> Result<Transaction, DriverError> {
        Transaction::begin(self.session(), BEGIN_CONCURRENT).await
    }
}

impl Transaction {
    /// Sets the time limit of later calls; see [`Database::timeout`](super::Database::timeout).
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.session.set_timeout(timeout);
    }

    /// Exempts the transaction from the server's limits `timeouts.transaction` and
    /// `timeouts.idle_writer`. The transaction can then block other writers without a time limit.
    /// This is meant for schema migrations.
    pub async fn exempt(&mut self) -> Result<(), DriverError> {
        self.session.exempt().await
    }

    async fn begin(mut session: Session, sql: &str) -> Result<Transaction, DriverError> {
        session.execute(sql, ()).await?;
        Ok(Transaction::of(session))
    }

    fn of(session: Session) -> Transaction {
        Transaction { session, depth: 0, undo: None, worth_repeating: false, owner: None }
    }

    /// Prepares the transaction for a closure, and returns it with a shared cell. Dropping the
    /// transaction moves it into the cell.
    pub(super) fn lend(mut self) -> (Transaction, Arc<Mutex<ClosureTransaction>>) {
        let owner = Arc::new(Mutex::new(ClosureTransaction::Lent));
        self.owner = Some(owner.clone());
        (self, owner)
    }

    /// Marks the transaction as ended, so that a drop does not move it into `owner`.
    fn mark_ended(&mut self) {
        if let Some(owner) = self.owner.take() {
            *owner.lock() = ClosureTransaction::Ended;
        }
    }

    statement_methods!(self: &mut Self, (sql), sql, '_);

    async fn run_execute(&mut self, sql: &str, params: Params) -> Result<ExecResult, DriverError> {
        self.prepare_for_sql(sql).await?;
        let result = self.session.run_execute(sql, params).await;
        self.record_error(result)
    }

    async fn run_query(&mut self, sql: &str, params: Params) -> Result<Rows, DriverError> {
        self.prepare_for_sql(sql).await?;
        let result = self.session.run_query(sql, params).await;
        self.record_error(result)
    }

    async fn run_stream(
        &mut self,
        sql: &str,
        params: Params,
    ) -> Result<RowStream<'_>, DriverError> {
        self.prepare_for_sql(sql).await?;
        let result = self.session.run_stream(sql, params).await;
        result.inspect_err(|error| self.worth_repeating = is_worth_repeating(error))
    }

    /// Runs several statements in one round trip. All of them take effect in the transaction, or
    /// none. Returns the result of the last one. Fails if the server does not know batches.
    pub async fn batch(
        &mut self,
        statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
    ) -> Result<ExecResult, DriverError> {
        let statements = check_all(statements)?;
        self.prepare_next().await?;
        if statements.is_empty() {
            return Ok(ExecResult::default());
        }
        let result = self.session.batch(statements).await;
        self.record_error(result)
    }

    /// Runs a [`Transaction::batch`], and returns the result of each statement.
    pub async fn batch_results(
        &mut self,
        statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
    ) -> Result<Vec<BatchResult>, DriverError> {
        let statements = check_all(statements)?;
        self.prepare_next().await?;
        if statements.is_empty() {
            return Ok(Vec::new());
        }
        let result = self.session.batch_results(statements).await;
        self.record_error(result)
    }

    /// Begins a savepoint, which can be undone without the rest of the transaction. Until it ends,
    /// run the statements on the returned [`Savepoint`].
    pub async fn savepoint(&mut self) -> Result<Savepoint<'_>, DriverError> {
        if self.depth >= SAVEPOINTS_MAX {
            let text = format!("savepoints nest at most {SAVEPOINTS_MAX} deep");
            return Err(DriverError::Invalid(text));
        }
        self.control(&format!("SAVEPOINT {}", name(self.depth + 1))).await?;
        self.depth += 1;
        let depth = self.depth;
        Ok(Savepoint { transaction: self, depth, ended: false })
    }

    /// Commits the transaction.
    ///
    /// # Errors
    ///
    /// [`DriverError::OutcomeUnknown`]: the transaction may have been committed. After any other
    /// error it was not committed.
    pub async fn commit(mut self) -> Result<(), DriverError> {
        self.mark_ended();
        self.end().await
    }

    pub(super) async fn end(&mut self) -> Result<(), DriverError> {
        self.control("COMMIT").await
    }

    /// Commits a transaction that has a request id ([`super::Database::begin_once`]), and saves
    /// `outcome` with it. A later `begin_once` with the same id returns these bytes. `outcome` must
    /// be smaller than 64 KiB.
    ///
    /// # Errors
    ///
    /// [`DriverError::OutcomeUnknown`]: the transaction may have been committed; begin again with
    /// the same id to find out, as [`Database::begin_once`] describes. After any other error it was
    /// not committed.
    pub async fn commit_with(mut self, outcome: &[u8]) -> Result<(), DriverError> {
        self.mark_ended();
        self.end_with(outcome).await
    }

    pub(super) async fn end_with(&mut self, outcome: &[u8]) -> Result<(), DriverError> {
        self.prepare_next().await?;
        if !outcome.is_empty() {
            let result = self.session.set_outcome(outcome).await;
            self.record_error(result)?;
        }
        self.end().await
    }

    /// Rolls the transaction back.
    pub async fn rollback(mut self) -> Result<(), DriverError> {
        self.mark_ended();
        if self.session.in_transaction() {
            self.session.execute("ROLLBACK", ()).await?;
        }
        Ok(())
    }

    /// Checks that `sql` may run, and undoes a dropped savepoint. Refuses BEGIN, COMMIT and
    /// ROLLBACK without TO. Refuses all statements after the transaction was lost.
    async fn prepare_for_sql(&mut self, sql: &str) -> Result<(), DriverError> {
        let ends = |piece: sql::Piece<'_>| {
            matches!(
                sql::control(piece.text),
                Some(Control::Begin | Control::Commit | Control::Rollback)
            )
        };
        if sql::pieces(sql).any(ends) {
            let text = "a transaction ends by commit(), rollback() or a drop";
            return Err(DriverError::Invalid(text.to_owned()));
        }
        self.prepare_next().await
    }

    async fn control(&mut self, sql: &str) -> Result<(), DriverError> {
        self.prepare_next().await?;
        let result = self.session.execute(sql, ()).await.map(drop);
        self.record_error(result)
    }

    /// Undoes a dropped savepoint. Fails if the transaction is lost.
    async fn prepare_next(&mut self) -> Result<(), DriverError> {
        if let Some(depth) = self.undo {
            self.check_alive()?;
            self.session.execute(&undo(depth), ()).await?;
            // `undo` is cleared only after success. So after a failure or a dropped future, no
            // statement can run with the savepoint's changes still in place.
            self.undo = None;
        }
        self.check_alive()
    }

    fn record_error<T>(&mut self, result: Result<T, DriverError>) -> Result<T, DriverError> {
        result.inspect_err(|error| self.worth_repeating = is_worth_repeating(error))
    }

    fn check_alive(&self) -> Result<(), DriverError> {
        if self.session.in_transaction() && !self.session.is_lost() {
            return Ok(());
        }
        Err(DriverError::Invalid("the transaction was lost by an earlier error".to_owned()))
    }
}

fn is_worth_repeating(error: &DriverError) -> bool {
    error.is_conflict() || matches!(error.fate(), Fate::RetryHere | Fate::RetryElsewhere)
}

impl Drop for Transaction {
    fn drop(&mut self) {
        let Some(owner) = self.owner.take() else { return };
        let (session, undo) = (self.session.take(), self.undo);
        let (depth, worth_repeating) = (self.depth, self.worth_repeating);
        let back = Transaction { session, depth, undo, worth_repeating, owner: None };
        *owner.lock() = ClosureTransaction::Returned(Box::new(back));
    }
}

/// Returns the text that undoes and removes the savepoint at `depth`.
fn undo(depth: usize) -> String {
    let name = name(depth);
    format!("ROLLBACK TO {name}; RELEASE {name}")
}

/// A part of a transaction that can be undone alone. Dropping it undoes its changes. It has the
/// methods of its [`Transaction`].
#[derive(Debug)]
pub struct Savepoint<'t> {
    transaction: &'t mut Transaction,
    depth: usize,
    ended: bool,
}

impl Deref for Savepoint<'_> {
    type Target = Transaction;

    fn deref(&self) -> &Transaction {
        self.transaction
    }
}

impl DerefMut for Savepoint<'_> {
    fn deref_mut(&mut self) -> &mut Transaction {
        self.transaction
    }
}

impl Savepoint<'_> {
    /// Ends the savepoint and keeps its changes. They become durable when the transaction commits.
    pub async fn commit(mut self) -> Result<(), DriverError> {
        self.transaction.control(&format!("RELEASE {}", name(self.depth))).await?;
        self.ended = true;
        Ok(())
    }

    /// Undoes the changes.
    pub async fn rollback(mut self) -> Result<(), DriverError> {
        self.transaction.control(&undo(self.depth)).await?;
        self.ended = true;
        Ok(())
    }
}

impl Drop for Savepoint<'_> {
    fn drop(&mut self) {
        let transaction = &mut *self.transaction;
        transaction.depth = self.depth.saturating_sub(1);
        if !self.ended {
            // Inner savepoints are dropped first, so the last value of `undo` is the outermost.
            transaction.undo = Some(self.depth);
        }
    }
}
