//! The one way to run a client's SQL: an [`Invocation`] says what runs, and [`StepBudget`] for how
//! long.

use quire_client::wire::code::INTERRUPTED;
use rusqlite::ffi;
use rusqlite::limits::Limit;

use super::error::timed_out;
use super::{
    BatchStatement, Cancel, Connection, Delivery, ExecSummary, OnceRequest, RowSink, SqlError,
};
use super::{ExtraParams, SqlText, Value, limits};

#[derive(Clone, Copy)]
pub struct Invocation<'a> {
    pub statements: InvokedSql<'a>,
    /// With an id, the statements run at most once, as a transaction of their own: see `once.rs`.
    pub request: Option<&'a OnceRequest>,
}

#[derive(Clone, Copy)]
pub enum InvokedSql<'a> {
    /// One statement. Missing parameters are NULL.
    One { sql: SqlText<'a>, params: &'a [Value], extra_params: ExtraParams },
    /// One statement that any error undoes, also under the conflict rule FAIL.
    Atomic { sql: SqlText<'a>, params: &'a [Value] },
    /// For each statement, the sink gets a row with `last_insert_rowid()` and `changes()`.
    Batch(&'a [BatchStatement]),
}

impl<'a> Invocation<'a> {
    /// One statement without a request id.
    pub fn new(sql: &'a str, params: &'a [Value], extra_params: ExtraParams) -> Invocation<'a> {
        let sql = SqlText::new(sql);
        Invocation { statements: InvokedSql::One { sql, params, extra_params }, request: None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepBudget {
    /// Few steps, small values, and rows that fit into one message. More than that fails with
    /// [`SqlError::is_over_budget`], and changes nothing. Not for a transaction that has written,
    /// because the interrupt may roll all of it back.
    Short,
    /// Only the client's `Cancel` and `timeouts.statement` end the work.
    Unlimited,
}

impl Connection {
    pub fn execute(
        &self,
        invocation: Invocation<'_>,
        budget: StepBudget,
        cancel: &Cancel,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        if budget == StepBudget::Short && !sink.begin(Delivery::OneMessage) {
            return Err(SqlError::over_budget());
        }
        self.with_budget(budget, cancel, || match (invocation.statements, invocation.request) {
            (InvokedSql::One { sql, params, extra_params }, None) => {
                self.prepare_and_step(sql, params, extra_params, sink)
            }
            (InvokedSql::One { sql, params, extra_params }, Some(request)) => {
                self.execute_once(request, sql, params, extra_params, sink)
            }
            (InvokedSql::Atomic { sql, params }, request) => {
                self.execute_atomic(request, sql, params, sink)
            }
            (InvokedSql::Batch(batch), request) => self.batch(request, batch, sink),
        })
    }

    /// Runs `work`, and interrupts it when `budget` is used up.
    pub(super) fn with_budget<T>(
        &self,
        budget: StepBudget,
        cancel: &Cancel,
        work: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        if budget == StepBudget::Unlimited {
            let done = self.stop.watch_until(self.stop.deadline(), cancel, work);
            return self.explain_timeout(done);
        }

        // One step can take seconds with a huge value, and cannot be interrupted.
        let usual = self.raw.set_limit(Limit::SQLITE_LIMIT_LENGTH, limits::VALUE_BYTES_MAX)?;
        let done = self.stop.with_short_budget(work);
        // This fails only for a negative limit.
        let _ = self.raw.set_limit(Limit::SQLITE_LIMIT_LENGTH, usual);

        done.map_err(|error| match error.primary() {
            // A statement that its client has cancelled must not run again.
            ffi::SQLITE_INTERRUPT if cancel.is_cancelled() => {
                SqlError::new(ffi::SQLITE_INTERRUPT, INTERRUPTED)
            }
            ffi::SQLITE_INTERRUPT | ffi::SQLITE_TOOBIG => SqlError::over_budget(),
            _ => error,
        })
    }

    /// Adds the time limit to the error message if that limit stopped the statement.
    pub(super) fn explain_timeout<T>(&self, done: Result<T, SqlError>) -> Result<T, SqlError> {
        match self.stop.take_timed_out() {
            Some(max) => done.map_err(|error| timed_out(error, max)),
            None => done,
        }
    }
}
