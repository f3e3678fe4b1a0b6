//! Queries that are read slice by slice, so that no thread waits for a slow client.

use rusqlite::ffi;

use super::super::query::{OpenQuery, Prepared, Row};
use super::rows::tell_columns;
use super::{
    Cancel, Connection, QueryProgress, Ran, RowSink, SqlError, Surplus, Value, note_blocking,
};

impl Connection {
    /// Begins a query that [`Connection::read_on`] reads. The statement must only read.
    pub fn open_query(
        &self,
        sql: &str,
        params: Vec<Value>,
        surplus: Surplus,
    ) -> Result<(), SqlError> {
        let given = params.len();
        self.transcribe(sql, &params, surplus, &mut None);
        let query = self.prepare(sql).and_then(|Prepared { statement, .. }| {
            if surplus == Surplus::Refused && given > statement.parameters() {
                return Err(SqlError::new(ffi::SQLITE_ERROR, "bind parameters"));
            }
            self.report_statement(sql, &params)?;
            OpenQuery::new(statement, params)
        });
        let query = query.map_err(|error| self.explain(self.note_refusal(error)))?;
        *self.query.borrow_mut() =
            Some(QueryProgress { query, has_columns: false, rows: 0, until: self.stop.deadline() });
        Ok(())
    }

    /// Reads the open query until the sink is full. Returns `None` when more rows follow.
    pub fn read_on(
        &self,
        cancel: &Cancel,
        sink: &mut dyn RowSink,
    ) -> Result<Option<Ran>, SqlError> {
        let Some(mut reading) = self.query.borrow_mut().take() else {
            return Err(SqlError::new(ffi::SQLITE_MISUSE, "there is no open query"));
        };
        self.enter();
        note_blocking();
        let until = reading.until;
        let slice = || self.listen(sink, |sink| self.read_slice(&mut reading, sink));
        let read = self.stop.watch_until(until, cancel, slice);
        self.follow_transaction();
        let read = self.within_time(read.map_err(|error| self.explain(error)))?;
        if read.is_none() {
            *self.query.borrow_mut() = Some(reading);
            // The connection now waits for the client to read the rows. Many connections may wait
            // like this, each with a page cache. So the cache is freed if memory is scarce.
            if self.heap.is_scarce() {
                self.release_cache();
            }
        }
        Ok(read)
    }

    fn read_slice(
        &self,
        reading: &mut QueryProgress,
        sink: &mut dyn RowSink,
    ) -> Result<Option<Ran>, SqlError> {
        let QueryProgress { query, has_columns, rows, .. } = reading;
        let statement = query.statement();
        loop {
            let found = statement.step()?;
            if !std::mem::replace(has_columns, true) {
                tell_columns(statement, sink)?;
            }
            if !found {
                let parameters = statement.parameters();
                return Ok(Some(Ran { parameters, rows: *rows, ..Ran::default() }));
            }
            let mut row = Row::new();
            statement.read_row(&mut row)?;
            sink.row(&row)?;
            *rows += 1;
            if sink.is_full() {
                return Ok(None);
            }
        }
    }
}
