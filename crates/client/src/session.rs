//! Runs statements in order, as one client. A [`Session`] accepts BEGIN and COMMIT like any other
//! statement. A [`Transaction`](super::Transaction) is built on a session.
//!
//! While a transaction is open, the session keeps its connection. Otherwise it borrows one from the
//! pool for each statement. Nothing is retried within a transaction. If its connection is lost
//! before COMMIT was sent, the transaction was rolled back ([`DriverError::TransactionLost`]). A
//! COMMIT without an answer is [`DriverError::OutcomeUnknown`].
//!
//! When a statement fails, SQLite may end the transaction. Later statements then commit on their
//! own. So after a failed statement, a lost connection is [`DriverError::OutcomeUnknown`] even
//! before COMMIT.
//!
//! After a COMMIT that SQLite has refused, nothing runs until ROLLBACK or BEGIN.
//!
//! Some statements leave state in their connection, such as a PRAGMA or a temporary table
//! ([`sql::leaves_state`]). The session then keeps that connection too. If the connection is lost,
//! later statements are refused, because they may depend on that state.
//!
//! *Invariant*: a connection with an open transaction never returns to the pool. Dropping the
//! connection closes it, and the server rolls back. After a transaction is lost, the session
//! refuses all statements until the caller ends the transaction.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::database::{Database, SqlShape};
use super::error::DriverError;
use super::retry::attempt::{
    AttemptError, CallEffect, SendFault, classify_failure, classify_fault, unexpected,
};
use super::retry::op::Op;
use super::retry::request_id::RequestId;
use super::sql::{self, Control};
use super::statements::statement_methods;
use super::transaction::batch::{self, BatchResult};
use super::transport::pool::LentConnection;
use super::types::rows::{ExecResult, RowOrigin, RowStream, Rows};
use crate::wire::{self, EXTENSION_VERSION_BATCH, Params, Request, Response, code};

/// Transaction that the caller has begun and not ended. The variant says how it began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum OpenTransaction {
    #[default]
    No,
    /// Begun by BEGIN. COMMIT or ROLLBACK ends it.
    ByBegin,
    /// Begun by SAVEPOINT. RELEASE of that savepoint also ends the transaction. Holds the open
    /// savepoints, oldest first.
    BySavepoint(Vec<String>),
}

impl OpenTransaction {
    /// Returns the transaction that is open after all statements of `sql` have succeeded.
    fn after(&self, sql: &str) -> OpenTransaction {
        let mut begun = self.clone();
        for piece in sql::pieces(sql) {
            let Some(control) = sql::control(piece.text) else { continue };
            begun = match (control, begun) {
                (Control::Begin, _) => OpenTransaction::ByBegin,
                (Control::Commit | Control::Rollback, _) => OpenTransaction::No,
                (Control::Savepoint, OpenTransaction::No) => {
                    OpenTransaction::BySavepoint(sql::savepoint(piece.text).into_iter().collect())
                }
                (Control::Savepoint, OpenTransaction::BySavepoint(mut open)) => {
                    open.extend(sql::savepoint(piece.text));
                    OpenTransaction::BySavepoint(open)
                }
                (Control::Release, OpenTransaction::BySavepoint(open)) => {
                    released(open, piece.text)
                }
                (_, begun) => begun,
            };
        }
        begun
    }
}

/// Returns the transaction that is open after `sql`, which is a RELEASE or a ROLLBACK TO. `pinned`
/// lists the savepoints before that statement.
fn released(mut open: Vec<String>, sql: &str) -> OpenTransaction {
    let name = sql::savepoint(sql);
    // ROLLBACK TO keeps the savepoint itself.
    let kept = usize::from(sql::operation(sql).eq_ignore_ascii_case("ROLLBACK"));
    if let Some(at) = open.iter().rposition(|savepoint| Some(savepoint) == name.as_ref()) {
        open.truncate(at + kept);
    }
    if open.is_empty() { OpenTransaction::No } else { OpenTransaction::BySavepoint(open) }
}

/// True when `text` begins a transaction and does not end it.
pub(super) fn leaves_transaction(text: &str) -> bool {
    OpenTransaction::No.after(text) != OpenTransaction::No
}

fn leaves_state(text: &str) -> bool {
    sql::pieces(text).any(|piece| sql::leaves_state(piece.text))
}

/// True for a statement that controls a transaction or leaves state in its connection. The session
/// returns no rows for such a statement.
fn changes_session(statement: &str) -> bool {
    sql::control(statement).is_some() || sql::leaves_state(statement)
}

fn lost_state() -> DriverError {
    let text = "the session lost its connection, and with it its PRAGMAs and temporary tables; the \
                statement was not executed: begin a new session";
    DriverError::Invalid(text.to_owned())
}

/// Runs statements in order, BEGIN and COMMIT among them. Made by [`Database::session`].
pub struct Session {
    database: Database,
    begun: OpenTransaction,
    /// Connection that the session keeps during a transaction, or while `has_state` is set. `None`
    /// at such a time means that the connection is lost.
    pinned: Option<LentConnection>,
    /// True after a statement that left state in the connection.
    has_state: bool,
    /// True while the transaction is known to be open on the server. False after a statement has
    /// failed, because SQLite may then have ended the transaction.
    certain: bool,
    /// Set after a COMMIT that SQLite has refused. The server has rolled back, but SQLite would not
    /// have, so the caller's next statements may be meant for that transaction.
    has_failed_commit: bool,
    /// The reason why the transaction was lost.
    cause: String,
}

debug_fields!(Session { database, begun, certain });

impl Database {
    /// Makes a session: it runs statements in order, BEGIN and COMMIT among them.
    pub fn session(&self) -> Session {
        let mut database = self.clone();
        database.last_writes = Some(Arc::default());
        Session {
            database,
            begun: OpenTransaction::No,
            pinned: None,
            has_state: false,
            certain: true,
            has_failed_commit: false,
            cause: String::new(),
        }
    }
}

impl Session {
    /// Returns the session's `Database`, unless a transaction or state pins it to one connection.
    pub(super) fn unpinned(&self) -> Option<&Database> {
        (!self.in_transaction() && !self.has_state).then_some(&self.database)
    }

    /// Sets the time limit of later calls.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.database = self.database.clone().timeout(timeout);
    }

    /// Returns this session with its transaction, and replaces `self` with a new session.
    pub(super) fn take(&mut self) -> Session {
        let new = self.database.session();
        std::mem::replace(self, new)
    }

    /// Returns true when the caller has begun a transaction and not ended it. After a transaction
    /// is lost, the session refuses all statements until ROLLBACK or COMMIT. Such a COMMIT fails.
    pub fn in_transaction(&self) -> bool {
        self.begun != OpenTransaction::No
    }

    /// Returns true when the caller's transaction has ended on the server.
    pub fn is_lost(&self) -> bool {
        self.in_transaction() && (self.pinned.is_none() || self.has_failed_commit)
    }

    /// Rolls an open transaction back by closing its connection.
    pub fn abandon(&mut self) {
        (self.begun, self.pinned, self.has_failed_commit) = (OpenTransaction::No, None, false);
    }

    /// Lets statements run again after the session has lost its connection, and with it its PRAGMAs
    /// and temporary tables. Returns true if there was such a loss. Does nothing during a
    /// transaction.
    pub fn accept_lost_state(&mut self) -> bool {
        let is_lost = self.has_state && self.pinned.is_none() && !self.in_transaction();
        self.has_state &= !is_lost;
        is_lost
    }

    statement_methods!(self: &mut Self, (sql), sql, '_);

    pub(super) async fn run_execute(
        &mut self,
        sql: &str,
        params: Params,
    ) -> Result<ExecResult, DriverError> {
        let op = Op::Exec(sql.into(), params);
        let begins = || sql::pieces(sql).next().and_then(|it| sql::control(it.text));
        if self.has_failed_commit && begins() == Some(Control::Begin) {
            (self.begun, self.has_failed_commit) = (OpenTransaction::No, false);
        }
        if self.is_lost() {
            return self.end_lost(sql);
        }
        if self.has_state || self.in_transaction() {
            return ExecResult::from_response(&self.on_own_connection(sql, &op).await?);
        }
        let shape = SqlShape::of(sql);
        let response = if shape.controls || leaves_state(sql) {
            self.begin(sql, &op).await?
        } else {
            let call = self.database.call(shape.effect, false);
            self.database.client().inner.run(call, &op).await?.1
        };
        ExecResult::from_response(&response)
    }

    pub(super) async fn run_query(
        &mut self,
        sql: &str,
        params: Params,
    ) -> Result<Rows, DriverError> {
        if !self.in_transaction() && !self.has_state && !changes_session(sql) {
            return self.database.run_query(sql, params).await;
        }
        let bytes_max = self.database.client().inner.options.result_bytes_max;
        self.run_stream(sql, params).await?.collect(bytes_max).await
    }

    pub(super) async fn run_stream(
        &mut self,
        sql: &str,
        params: Params,
    ) -> Result<RowStream<'_>, DriverError> {
        if self.is_lost() || changes_session(sql) {
            self.run_execute(sql, params).await?;
            return Ok(RowStream::empty());
        }
        if !self.in_transaction() && !self.has_state {
            return self.database.run_stream(sql, params).await;
        }
        let first = self.on_own_connection(sql, &Op::Query(sql.into(), params)).await?;
        let timeout = self.database.call_timeout();
        let Some(lent) = &mut self.pinned else { return Err(unexpected("no connection")) };
        RowStream::new(RowOrigin::Pinned(lent), &first, SqlShape::of(sql).effect, timeout)
    }

    /// Runs SQL that controls a transaction or leaves state, while the session has no connection.
    async fn begin(&mut self, sql: &str, op: &Op) -> Result<Response, DriverError> {
        // A single statement such as BEGIN or PRAGMA changes no data, so it can be retried like a
        // read. A CREATE of a temporary object still counts as a write.
        let effect = match SqlShape::of(sql).effect {
            CallEffect::Write if sql::Verb::of(sql) != sql::Verb::Create => CallEffect::Read,
            effect => effect,
        };
        // A script (several statements in one text) may leave state and then fail. The session then
        // has no connection, and the state is lost. So `has_state` is set before the call, which
        // makes the session refuse later statements after such a failure.
        self.has_state = effect == CallEffect::Script && leaves_state(sql);
        let call = self.database.call(effect, true);
        let result = self.database.client().inner.run(call, op).await;
        let (lent, response) = result.inspect_err(|error| self.record_failed_begin(sql, error))?;
        (self.certain, self.has_state) = (true, leaves_state(sql));
        self.pin_or_release(lent, OpenTransaction::No.after(sql));
        Ok(response)
    }

    /// Records that `sql` failed while no transaction was open. If `sql` may have begun a
    /// transaction, that transaction counts as begun, and the caller has to end it.
    fn record_failed_begin(&mut self, sql: &str, error: &DriverError) {
        let SqlShape { effect, controls } = SqlShape::of(sql);
        self.begun = match error {
            DriverError::Sqlite { .. } if effect == CallEffect::Script && controls => {
                OpenTransaction::ByBegin
            }
            DriverError::OutcomeUnknown { .. } => OpenTransaction::No.after(sql),
            _ => OpenTransaction::No,
        };
        self.cause = error.to_string();
    }

    /// Runs statements on the connection that the session keeps. Nothing is retried.
    async fn on_own_connection(&mut self, sql: &str, op: &Op) -> Result<Response, DriverError> {
        op.check()?;
        self.admit(op)?;
        let Some(mut lent) = self.pinned.take() else { return Err(lost_state()) };
        if self.in_transaction() {
            self.has_state |= leaves_state(sql);
            return self.run_in_transaction(lent, sql, op).await;
        }
        let SqlShape { effect, controls } = SqlShape::of(sql);
        let failure = match self.exchange(&mut lent, op).await {
            Ok(Response::Failure { code, message }) => classify_failure(effect, code, &message),
            Ok(response) => {
                self.certain = true;
                self.pin_or_release(lent, OpenTransaction::No.after(sql));
                return Ok(response);
            }
            Err(fault) => classify_fault(effect, &fault),
        };
        let error = match failure {
            AttemptError::Fail(error) => error,
            AttemptError::Again(outcome) => {
                let address = lent.get().map(|it| it.address().to_string()).unwrap_or_default();
                DriverError::at_member(&address, outcome)
            }
        };
        self.record_failed_begin(sql, &error);
        if matches!(error, DriverError::Sqlite { .. })
            && !(controls && effect == CallEffect::Script)
        {
            self.pinned = Some(lent);
        }
        Err(error)
    }

    /// Refuses `op` if it calls `last_insert_rowid()` or `changes()` for a write that the session
    /// made on another connection. Otherwise records the writes of `op`.
    fn admit(&mut self, op: &Op) -> Result<(), DriverError> {
        match (&self.database.last_writes, self.pinned.as_mut().map(LentConnection::get)) {
            (Some(last_writes), Some(Ok(connection))) => last_writes.admit(op, connection),
            _ => Ok(()),
        }
    }

    /// Begins a transaction with a request id. If a transaction with this id was committed before,
    /// begins nothing and returns the bytes that `set_outcome` saved then.
    pub(super) async fn begin_once(
        &mut self,
        sql: &str,
        id: &RequestId,
    ) -> Result<Option<Vec<u8>>, DriverError> {
        let call = self.database.call(CallEffect::Read, true).with_id(Some(id));
        let op = Op::Exec(sql.into(), Params::default());
        let (lent, response) = self.database.client().inner.run(call, &op).await?;
        let before = match response {
            Response::AlreadyExecuted { outcome, .. } => Some(outcome.to_vec()),
            _ => None,
        };
        self.certain = true;
        let begun =
            if before.is_none() { OpenTransaction::No.after(sql) } else { OpenTransaction::No };
        self.pin_or_release(lent, begun);
        Ok(before)
    }

    /// Saves `outcome` on the server with the open transaction. After the commit, `begin_once` with
    /// the same request id returns these bytes.
    pub(super) async fn set_outcome(&mut self, outcome: &[u8]) -> Result<(), DriverError> {
        let Some(lent) = self.pinned.take() else { return Ok(()) };
        let outcome = outcome.to_vec().into();
        let op = Op::Plain(Request::Outcome { database: 0, outcome });
        self.run_in_transaction(lent, "", &op).await.map(drop)
    }

    pub(super) async fn batch(
        &mut self,
        statements: Vec<wire::BatchItem>,
    ) -> Result<ExecResult, DriverError> {
        let response = self.send_batch(&batch::op(statements), EXTENSION_VERSION_BATCH).await?;
        ExecResult::from_response(&response)
    }

    pub(super) async fn batch_results(
        &mut self,
        statements: Vec<wire::BatchItem>,
    ) -> Result<Vec<BatchResult>, DriverError> {
        let op = Op::BatchRows(Request::Batch { database: 0, statements });
        let first = self.send_batch(&op, wire::EXTENSION_VERSION_WATCH).await?;
        let timeout = self.database.call_timeout();
        let Some(lent) = &mut self.pinned else { return Err(unexpected("no connection")) };
        let rows = RowStream::new(RowOrigin::Pinned(lent), &first, CallEffect::Read, timeout)?;
        batch::results(&rows.collect(usize::MAX).await?)
    }

    async fn send_batch(&mut self, op: &Op, version_min: u64) -> Result<Response, DriverError> {
        self.admit(op)?;
        let Some(mut lent) = self.pinned.take() else { return Err(unexpected("no connection")) };
        if lent.get().is_ok_and(|connection| !connection.supports_version(version_min)) {
            self.pinned = Some(lent);
            let text = "the server does not know batches within a transaction; nothing was sent";
            return Err(DriverError::Invalid(text.to_owned()));
        }
        self.run_in_transaction(lent, "", op).await
    }

    pub(super) async fn exempt(&mut self) -> Result<(), DriverError> {
        let Some(mut lent) = self.pinned.take() else { return Ok(()) };
        match lent.get().ok().and_then(|connection| connection.exemption()) {
            Some(request) => self.run_in_transaction(lent, "", &Op::Plain(request)).await.map(drop),
            None => {
                self.pinned = Some(lent);
                Ok(())
            }
        }
    }

    /// Runs statements within the transaction. Dropping this future loses the transaction.
    async fn run_in_transaction(
        &mut self,
        mut lent: LentConnection,
        sql: &str,
        op: &Op,
    ) -> Result<Response, DriverError> {
        let after = self.begun.after(sql);
        let ends = after == OpenTransaction::No;
        // If `sql` ends the transaction, it counts as ended even when the request fails.
        let before = if ends { std::mem::take(&mut self.begun) } else { self.begun.clone() };
        "a statement in it was given up".clone_into(&mut self.cause);
        let commits = |piece: sql::Piece<'_>| match sql::control(piece.text) {
            Some(Control::Commit) => true,
            Some(Control::Release) => ends,
            _ => false,
        };
        let commits = || sql::pieces(sql).any(commits);

        let (code, message) = match self.exchange(&mut lent, op).await {
            Ok(Response::Failure { code, message }) => (code, message),
            Ok(response) => {
                self.pin_or_release(lent, after);
                return Ok(response);
            }
            Err(SendFault::NotSent(cause)) => return Err(self.record_loss(self.certain, cause)),
            Err(SendFault::Lost(cause)) => {
                return Err(self.record_loss(self.certain && !commits(), cause));
            }
        };

        let is_single = SqlShape::of(sql).effect != CallEffect::Script;
        match classify_failure(CallEffect::Write, code, &message) {
            // The server can no longer run this transaction, for example because it does not lead.
            // If `sql` has several statements, a COMMIT among them may have run first.
            AttemptError::Again(_) => {
                Err(self
                    .record_loss(self.certain && (is_single || !commits()), message.to_string()))
            }
            AttemptError::Fail(DriverError::OutcomeUnknown { cause }) => {
                Err(self.record_loss(self.certain && !commits(), cause))
            }
            // The server had already rolled the transaction back when this request arrived.
            AttemptError::Fail(DriverError::Sqlite {
                code: code::TRANSACTION_ENDED | code::ABORT_ROLLBACK,
                message,
            }) => Err(self.record_loss(true, message)),
            AttemptError::Fail(error) => {
                self.certain = false;
                if ends && !commits() {
                    // A ROLLBACK failed: SQLite may have ended the transaction already. Dropping
                    // `lent` closes the connection.
                } else if ends && is_single {
                    // The COMMIT failed. A dqlite server then keeps the transaction open, so the
                    // session rolls it back.
                    let rollback = Op::Exec("ROLLBACK".into(), Params::default());
                    if self.exchange(&mut lent, &rollback).await.is_ok() {
                        self.pin_or_release(lent, OpenTransaction::No);
                    }
                    (self.begun, self.has_failed_commit) = (before, true);
                    self.cause = format!("its COMMIT failed ({error})");
                } else if is_single || (after == before && !commits()) {
                    self.pin_or_release(lent, before);
                } else {
                    // `sql` has several statements, and one of them controls the transaction. The
                    // session cannot tell which of them ran. So it drops the connection, and the
                    // transaction counts as lost.
                    self.begun = before;
                    self.cause = error.to_string();
                }
                Err(error)
            }
        }
    }

    async fn exchange(&self, lent: &mut LentConnection, op: &Op) -> Result<Response, SendFault> {
        let deadline = Instant::now() + self.database.call_timeout();
        let connection = lent.get()?;
        if connection.is_busy() {
            let drained = connection.interrupt(deadline).await;
            drained.map_err(|fault| SendFault::NotSent(fault.cause().to_owned()))?;
        }
        op.perform(connection, None, deadline).await
    }

    /// Sets `self.begun`. Keeps the connection if it has an open transaction or state, and
    /// otherwise returns it to the pool.
    fn pin_or_release(&mut self, mut lent: LentConnection, begun: OpenTransaction) {
        self.begun = begun;
        let open = self.in_transaction() || self.has_state;
        if let Ok(connection) = lent.get() {
            connection.set_in_transaction(open);
        }
        self.pinned = open.then_some(lent);
    }

    fn record_loss(&mut self, rolled_back: bool, cause: String) -> DriverError {
        self.cause.clone_from(&cause);
        if rolled_back {
            DriverError::TransactionLost { cause }
        } else {
            DriverError::OutcomeUnknown { cause }
        }
    }

    /// Handles `sql` after the transaction was lost, without sending anything. ROLLBACK ends the
    /// transaction and succeeds. COMMIT, or RELEASE of the savepoint that began the transaction,
    /// ends it and fails. Other statements are refused.
    fn end_lost(&mut self, sql: &str) -> Result<ExecResult, DriverError> {
        let control = |piece: sql::Piece<'_>| {
            sql::control(piece.text)
                .filter(|it| *it != Control::Rollback || sql::is_bare_end(piece.text))
        };
        let controls = sql::pieces(sql).map(control);
        let only_controls = controls.clone().all(|control| control.is_some());
        // As in SQLite, a COMMIT that fails again leaves the transaction to be ended.
        let rolls_back = controls.clone().all(|control| control == Some(Control::Rollback));
        let may_end = if self.has_failed_commit { rolls_back } else { only_controls };
        if !may_end || self.begun.after(sql) != OpenTransaction::No {
            let cause = format!("{}; nothing else runs until a ROLLBACK", self.cause);
            return Err(DriverError::TransactionLost { cause });
        }
        (self.begun, self.has_failed_commit) = (OpenTransaction::No, false);
        if rolls_back {
            return Ok(ExecResult::default());
        }
        Err(DriverError::TransactionLost { cause: self.cause.clone() })
    }
}
