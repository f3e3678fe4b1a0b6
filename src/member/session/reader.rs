//! Runs a statement on a *reader*: a pooled SQLite connection that sees the applied version. If the
//! statement needs another kind of connection, hands the statement back to the session.
//!
//! *Invariant*: the read level is checked before the reader takes its snapshot.

use crate::sqlite::{ExecSummary, RowSink, SqlError};
use quire_base::sql::Verb;

use super::super::Failure;
use super::super::database::BorrowedConnection;
use super::exit::Draft;
use super::work::Work;
use super::{QueryAnswer, Route, RouteResult, Session};

impl Session {
    pub(super) async fn run_on_reader<S: RowSink + Send + 'static>(
        &mut self,
        mut work: Box<Work<S>>,
    ) -> Result<RouteResult<S>, Draft<Failure>> {
        self.wait_until_fresh().await?;
        // While it waited, a follower may have applied a change of the database's name.
        self.reopen_if_replaced()?;
        // A SELECT without a request id is tried at once, because it cannot write. For any other
        // statement, SQLite is first asked if the statement belongs on a reader.
        let is_select = work.verb == Verb::Select && work.request.is_none();
        if is_select {
            let reader = self.database.reader(&self.account, self.permission)?;
            match self.read_inline(&mut work, &reader) {
                Some(ran) => return self.answer_short(work, reader, ran),
                None => self.database.return_reader(reader),
            }
        }
        // Without the box, the future of every short SELECT would be larger.
        Box::pin(self.describe_and_read(work, !is_select)).await
    }

    /// Asks SQLite if the statement belongs on a reader, and runs it there if so. Without
    /// `may_be_short`, the statement goes straight to a thread for SQL.
    async fn describe_and_read<S: RowSink + Send + 'static>(
        &mut self,
        mut work: Box<Work<S>>,
        may_be_short: bool,
    ) -> Result<RouteResult<S>, Draft<Failure>> {
        let (described, reader) = self.reader_for(&work.sql).await?;
        let other_route = match described {
            Ok(described) if described.needs_own_connection => Some(Route::Own),
            Ok(described) if !described.readonly => Some(Route::Slot),
            Ok(_) => None,
            // This may be a retry of a request that has changed the schema, so that preparing fails
            // now. The slot's connection looks for the request's stored result before it prepares
            // the statement.
            Err(_) if work.request.is_some() => Some(Route::Slot),
            Err(error) => {
                self.database.return_reader(reader);
                return Err(error.into());
            }
        };
        if let Some(route) = other_route {
            self.database.return_reader(reader);
            return Ok(RouteResult::Elsewhere(route, work));
        }
        if may_be_short && let Some(ran) = self.read_inline(&mut work, &reader) {
            return self.answer_short(work, reader, ran);
        }
        let (query, cancel, sink) = work.into_query();
        self.read_pooled(reader, Some(query), &cancel, sink).await.map(RouteResult::Finished)
    }

    /// Runs the statement on this thread, which also serves sockets. Returns `None`, without any
    /// effect, if the statement is slow, has many rows, or gets no permit from `inline_permit`.
    fn read_inline<S: RowSink>(
        &self,
        work: &mut Work<S>,
        reader: &BorrowedConnection,
    ) -> Option<Result<ExecSummary, SqlError>> {
        let _permit = self.inline_permit(work)?;
        let began = self.member.env().clock.monotonic();
        let ran = work.try_short_read(&reader.connection);
        self.mark_slow_if_blocked(work, began);
        ran
    }

    /// Returns the reader to its pool, and turns the result of [`Session::read_inline`] into an
    /// answer.
    fn answer_short<S>(
        &mut self,
        work: Box<Work<S>>,
        reader: BorrowedConnection,
        ran: Result<ExecSummary, SqlError>,
    ) -> Result<RouteResult<S>, Draft<Failure>> {
        self.usage.has_scanned |= reader.connection.take_has_scanned();
        let findings = reader.connection.findings();
        self.busy_timeout = findings.busy_timeout.unwrap_or(self.busy_timeout);
        self.database.return_reader(reader);
        if ran.is_err() && findings.needs_own_connection {
            return Ok(RouteResult::Elsewhere(Route::Own, work));
        }
        Ok(RouteResult::Finished(Draft::new(QueryAnswer::Done(ran?, work.sink))))
    }
}
