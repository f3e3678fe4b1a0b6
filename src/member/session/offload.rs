//! Runs statements on the threads for SQL: a write as a whole, a query slice by slice. A *slice* is
//! as many rows as fit into the sink, the buffer for the answer.
//!
//! *Invariant*: between two slices a query holds its connection, but no thread.

use std::sync::Arc;
use std::time::Duration;

use rusqlite::ffi;
use tokio::sync::Notify;

use crate::sqlite::{Cancel, ExecSummary, RowSink, SqlError, SqlText};

use super::super::Failure;
use super::super::database::BorrowedConnection;
use super::super::executor::{SqlJobKind, explain_displaced};
use super::exit::{Draft, DraftResult};
use super::work::{self, SlicedQuery, WriteSummary};
use super::{OwnConnection, QueryAnswer, QueryConnection, Session};

/// Result of reading a query until its sink was full.
struct RowSlice<S> {
    own: OwnConnection,
    sink: S,
    /// `Ok(None)` if more rows follow.
    read: Result<Option<ExecSummary>, SqlError>,
    took: Duration,
}

/// Wakes the proposer if a write's session is gone when the write ends.
///
/// The session's future is dropped when its client disconnects, but the write runs on, and may
/// publish a version. Until the proposer appends that version, all that depend on it wait.
struct UnclaimedWrite(Option<Arc<Notify>>);

impl UnclaimedWrite {
    /// Leaves it to the session to wake the proposer.
    fn claim(mut self) {
        self.0 = None;
    }
}

impl Drop for UnclaimedWrite {
    fn drop(&mut self) {
        if let Some(proposer) = &self.0 {
            proposer.notify_one();
        }
    }
}

impl Session {
    /// Runs `write` on a thread for SQL. Besides its result, `write` returns the values that were
    /// moved into it and that the caller needs back.
    pub(super) async fn offload_write<T: Send + 'static>(
        &mut self,
        cancel: &Cancel,
        write: impl FnOnce() -> (WriteSummary, T) + Send + 'static,
    ) -> Result<(WriteSummary, T), Failure> {
        let unclaimed = UnclaimedWrite(Some(self.database.proposer()));
        let write = move || (write(), unclaimed);
        // The box keeps the caller's future small for short statements, which never get here.
        let running = Box::pin(self.member.executor.run(SqlJobKind::Write, None, cancel, write));
        let (((mut done, rest), unclaimed), is_displaced) = running.await?;
        unclaimed.claim();

        if is_displaced {
            done.result = done.result.map_err(|error| explain_displaced(error, cancel));
        }
        Ok((done, rest))
    }

    /// Reads a slice of a query from a pooled reader. `query` is `Some` for the first slice, and
    /// `None` for later slices.
    pub(super) async fn read_pooled<S: RowSink + Send + 'static>(
        &mut self,
        reader: BorrowedConnection,
        query: Option<SlicedQuery>,
        cancel: &Cancel,
        sink: S,
    ) -> DraftResult<QueryAnswer<S>> {
        let shape = query.as_ref().map(SlicedQuery::shape);
        let lent = OwnConnection { borrowed: reader, slot: None };
        let RowSlice { own: OwnConnection { borrowed: reader, .. }, sink, read, took } =
            self.read_slice(lent, query, cancel, sink).await?;
        if let (Some(shape), Ok(Some(_))) = (shape, &read) {
            self.unmark_slow_if_short(took, || shape);
        }
        self.busy_timeout = reader.connection.findings().busy_timeout.unwrap_or(self.busy_timeout);
        let Some(ran) = read.transpose() else {
            self.reading = Some(QueryConnection::Pooled(reader));
            return Ok(Draft::new(QueryAnswer::More(sink)));
        };
        self.database.return_reader(reader);
        Ok(Draft::new(QueryAnswer::Done(ran?, sink)))
    }

    /// Like [`Session::read_pooled`], from the session's own connection.
    pub(super) async fn read_own<S: RowSink + Send + 'static>(
        &mut self,
        own: OwnConnection,
        query: Option<SlicedQuery>,
        cancel: &Cancel,
        sink: S,
    ) -> DraftResult<QueryAnswer<S>> {
        let RowSlice { own, sink, read, took } = self.read_slice(own, query, cancel, sink).await?;
        self.is_long |= took > quire_base::limits::SHORT_STATEMENT_MAX;
        self.own = Some(own);
        self.collect_dependencies();
        self.copy_settings();
        // The read may have ended the transaction: SQLite can roll back even after a query, if
        // memory or disk space runs out.
        self.client_transaction.after_statement(
            SqlText::new(""),
            self.in_transaction(),
            read.as_ref().err(),
        );
        let Some(ran) = read? else {
            self.reading = Some(QueryConnection::Session);
            return Ok(Draft::new(QueryAnswer::More(sink)));
        };
        Ok(Draft::new(QueryAnswer::Done(ran, sink)))
    }

    /// Reads one slice. A slice that runs long is interrupted (*displaced*) if no permit for long
    /// statements is free. If this happens to the first slice, the query waits for a permit and
    /// begins again. That is safe, because its client has no rows yet. A later slice fails instead,
    /// and so does the query of a session that holds the write slot.
    async fn read_slice<S: RowSink + Send + 'static>(
        &mut self,
        mut own: OwnConnection,
        query: Option<SlicedQuery>,
        cancel: &Cancel,
        mut sink: S,
    ) -> Result<RowSlice<S>, Failure> {
        let threads = &self.member.executor;
        let clock = &self.member.env().clock;
        let job = if own.slot.is_some() { SqlJobKind::Write } else { SqlJobKind::Query };
        let mut permit = None;
        loop {
            let begins = query.clone();
            let stop = cancel.clone();
            let clock = clock.clone();
            let read = move || {
                let began = clock.monotonic();
                let read = work::read_slice(own.connection(), begins, &stop, &mut sink);
                RowSlice { own, sink, read, took: clock.monotonic().saturating_sub(began) }
            };
            let (slice, is_displaced) = threads.run(job, permit.take(), cancel, read).await?;
            self.usage.has_scanned |= slice.own.connection().take_has_scanned();
            let is_stopped = |error: &SqlError| error.primary() == ffi::SQLITE_INTERRUPT;
            if !is_displaced || !slice.read.as_ref().is_err_and(is_stopped) {
                return Ok(slice);
            }

            if query.is_some() && job == SqlJobKind::Query {
                permit = threads.wait_for_permit(cancel).await;
            }
            if permit.is_none() {
                let read = slice.read.map_err(|error| explain_displaced(error, cancel));
                return Ok(RowSlice { read, ..slice });
            }
            own = slice.own;
            sink = slice.sink;
        }
    }
}
