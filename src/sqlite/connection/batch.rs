//! Batches: several statements as one transaction, or as a part of the open one.
//!
//! *Invariant*: after an error, all changes of the batch are undone. The error message gives the
//! number of the statement that failed, unless the batch was interrupted.

use quire_client::wire::code;
use rusqlite::ffi;

use super::{
    Column, Columns, Connection, ExecSummary, ExtraParams, OnceRequest, RowSink, SqlError, SqlText,
    Statement, Value, ValueRef, check_may_block,
};

/// Columns of the answer, which has a row for each statement. The last one exists only in a batch
/// that may have queries.
const COLUMNS: [Column<'static>; 3] = [
    Column { name: "last_insert_rowid", declared: None },
    Column { name: "changes", declared: None },
    Column { name: "value", declared: None },
];

#[derive(Clone, Debug, PartialEq)]
pub struct BatchStatement {
    pub sql: String,
    /// Parameters. Missing ones are NULL.
    pub params: Vec<Value>,
    /// Number of rows that the statement must change, or that a query must return. `None`: any.
    pub changes: Option<u64>,
    /// True if the statement may return rows. Otherwise a row is an error.
    pub may_return: bool,
}

/// Sink for one statement of a batch. It keeps only the first value, if that is an integer.
struct BatchSink {
    may_return: bool,
    first: Option<ValueRef<'static>>,
}

impl RowSink for BatchSink {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        if !self.may_return {
            let text = "it returns rows, which a batch cannot return: run it alone";
            return Err(SqlError::new(ffi::SQLITE_ERROR, text));
        }
        self.first.get_or_insert(match values.first().map(|value| value.stored()) {
            Some(ValueRef::Integer(integer)) => ValueRef::Integer(integer),
            _ => ValueRef::Null,
        });
        Ok(())
    }
}

impl Connection {
    pub(super) fn batch(
        &self,
        request: Option<&OnceRequest>,
        batch: &[BatchStatement],
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        check_may_block();
        let mut running = None;
        let texts = batch.iter().map(|statement| (&*statement.sql, &*statement.params));
        let run = |sink: &mut dyn RowSink| self.run_each(batch, &mut running, sink);
        self.atomically(request, texts, sink, run).map_err(|error| match running {
            Some(number) if error.primary() != ffi::SQLITE_INTERRUPT => error.in_batch(number),
            _ => error,
        })
    }

    /// Runs the statements in order. Sets `running` to the number of the current statement (the
    /// first is 1), for the error message.
    fn run_each(
        &self,
        batch: &[BatchStatement],
        running: &mut Option<u32>,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let columns = if batch.iter().any(|statement| statement.may_return) { 3 } else { 2 };
        sink.columns(Columns::listed(&COLUMNS[..columns]))?;
        let mut all = ExecSummary { wrote: true, ..ExecSummary::default() };
        let mut number = 0;
        // Consecutive statements with the same SQL text are prepared only once.
        for same in batch.chunk_by(|one, next| one.sql == next.sql) {
            let Some(BatchStatement { sql, .. }) = same.first() else { continue };
            let sql = SqlText::new(sql);
            *running = Some(number + 1);
            let step_all = |prepared: &mut Statement| {
                let counts = sql.verb.counts_changes() && !prepared.is_readonly();
                for BatchStatement { params, changes, may_return, .. } in same {
                    number += 1;
                    *running = Some(number);
                    let mut rows = BatchSink { may_return: *may_return, first: None };
                    let ran = self.step(sql, prepared, params, ExtraParams::Refused, &mut rows)?;
                    let changed = if counts { ran.changes } else { ran.rows };
                    let verb = if ran.wrote { "changed" } else { "returned" };
                    check(verb, changed, *changes, self.guard.pins_connection())?;
                    all.last_insert_rowid = self.raw.last_insert_rowid();
                    all.total_changes += ran.total_changes;
                    if counts {
                        all.changes = changed;
                    }
                    let changed = i64::try_from(changed).unwrap_or(i64::MAX);
                    let row = [
                        ValueRef::Integer(all.last_insert_rowid),
                        ValueRef::Integer(changed),
                        rows.first.unwrap_or(ValueRef::Null),
                    ];
                    sink.row(&row[..columns])?;
                    all.rows += 1;
                }
                Ok(())
            };
            self.protecting_child_rows(sql, || self.with_prepared(sql, step_all))?;
        }
        *running = None;
        all.columns = columns;
        Ok(all)
    }
}

/// Fails if a statement changed an unexpected number of rows, or changed a setting or a temporary
/// table of the connection (`pins_connection`).
fn check(
    verb: &str,
    changed: u64,
    expected: Option<u64>,
    pins_connection: bool,
) -> Result<(), SqlError> {
    if let Some(expected) = expected
        && expected != changed
    {
        let text = format!("it {verb} {changed} rows, not {expected}; nothing was kept");
        return Err(SqlError::new(code::WRONG_ROW_COUNT as i32, &text));
    }
    if pins_connection {
        let text = "it changes a setting or a temporary table of the connection: run it alone";
        return Err(SqlError::new(ffi::SQLITE_ERROR, text));
    }
    Ok(())
}
