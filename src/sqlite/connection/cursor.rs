//! Queries whose rows are fetched in *slices* (batches), so that no thread waits for a slow client.

use std::time::Duration;

use rusqlite::ffi;

use super::super::query::{CachedStatement, OpenQuery, Row};
use super::rows::send_columns;
use super::{
    Cancel, Connection, ExecSummary, ExtraParams, RowSink, SqlError, SqlText, Value,
    check_may_block,
};

/// A query that has begun, and how far it has come.
pub(super) struct Cursor {
    query: OpenQuery,
    /// True when the sink has received the columns.
    has_columns: bool,
    rows: u64,
    /// Deadline of all slices together: see `StopCheck::deadline`.
    until: Duration,
}

impl Cursor {
    /// Gives rows to `sink` until it is full. Returns `None` when more rows follow.
    fn read_slice(&mut self, sink: &mut dyn RowSink) -> Result<Option<ExecSummary>, SqlError> {
        let statement = self.query.statement();
        loop {
            let found = statement.step()?;
            // The first step may prepare the statement again, and so change its columns.
            if !self.has_columns {
                self.has_columns = true;
                send_columns(statement, sink)?;
            }
            if !found {
                let parameters = statement.parameters();
                return Ok(Some(ExecSummary {
                    parameters,
                    rows: self.rows,
                    ..ExecSummary::default()
                }));
            }

            let mut row = Row::new();
            statement.read_row(&mut row)?;
            sink.row(&row)?;
            self.rows += 1;
            if sink.is_full() {
                return Ok(None);
            }
        }
    }
}

impl Connection {
    /// Begins a query that [`Connection::fetch_rows`] reads. The statement must only read.
    pub(crate) fn open_query(
        &self,
        sql: &str,
        params: Vec<Value>,
        extra_params: ExtraParams,
    ) -> Result<(), SqlError> {
        let sql = SqlText::new(sql);
        let given = params.len();
        self.transcriber.add_step(sql, &params, extra_params, None);

        let query = self.prepare(sql).and_then(|CachedStatement { statement, .. }| {
            if extra_params == ExtraParams::Refused && given > statement.parameters() {
                return Err(SqlError::new(ffi::SQLITE_ERROR, "bind parameters"));
            }
            self.report_statement(sql, &params)?;
            OpenQuery::new(statement, params)
        });
        let query = match query {
            Ok(query) => query,
            Err(error) => {
                self.transcriber.record_refusal(&error);
                return Err(self.add_details(error));
            }
        };

        let cursor = Cursor { query, has_columns: false, rows: 0, until: self.stop.deadline() };
        *self.cursor.borrow_mut() = Some(cursor);
        Ok(())
    }

    /// Reads the open query until the sink is full. Returns `None` when more rows follow.
    pub(crate) fn fetch_rows(
        &self,
        cancel: &Cancel,
        sink: &mut dyn RowSink,
    ) -> Result<Option<ExecSummary>, SqlError> {
        let Some(mut cursor) = self.cursor.take() else {
            return Err(SqlError::new(ffi::SQLITE_MISUSE, "there is no open query"));
        };
        self.enter();
        check_may_block();

        let until = cursor.until;
        let slice = || self.transcriber.run_step(sink, self, |sink| cursor.read_slice(sink));
        let read = self.stop.watch_until(until, cancel, slice);
        self.record_scan(cursor.query.statement());
        self.clean_up_if_autocommit();
        let read = self.explain_timeout(read.map_err(|error| self.add_details(error)))?;

        if read.is_none() {
            *self.cursor.borrow_mut() = Some(cursor);
            // The connection now waits for the client to read the rows. Many connections may wait
            // like this, each with a page cache. So the cache is freed if memory is scarce.
            if self.heap.is_scarce() {
                self.release_cache();
            }
        }
        Ok(read)
    }
}
