//! Prepares statements without running them, to learn their parameters and whether they write.
//!
//! *Invariant*: preparing never blocks all threads that serve clients, although it can take
//! seconds. It runs on such a thread only with an inline permit, and there are fewer permits
//! than threads. If no permit is free, it runs on a thread for SQL.

use std::sync::Arc;

use crate::sqlite::connection::StatementInfo;
use crate::sqlite::{Cancel, Connection, RowSink, SqlError, SqlText};
use quire_base::sql::{self, Verb};

use super::super::Failure;
use super::super::database::BorrowedConnection;
use super::client_transaction::RequestEnding;
use super::exit::{Draft, DraftResult};
use super::no_rows::NoRows;
use super::route::{Route, begins_writing};
use super::work::Work;
use super::{OwnConnection, Session, only_statement};

/// SQLite's description of a statement, or its reason to refuse the statement.
type DescribeResult = Result<StatementInfo, SqlError>;

impl Session {
    /// Prepares the first statement of `sql`. Returns its description, and the byte offset in `sql`
    /// at which the statement ends.
    pub async fn describe(&mut self, sql: &str) -> Result<(StatementInfo, usize), Failure> {
        let first = sql::pieces(sql).next().ok_or(Failure::EmptyStatement)?;
        let draft = self.draft_description(first.text.into(), None::<NoRows>).await;
        let (described, _) = self.deliver(draft, || RequestEnding::None).await?;
        Ok((described, first.start + first.text.len()))
    }

    /// Gives the columns of the one statement in `sql` to `sink`, without running the statement.
    pub(crate) async fn describe_columns<S: RowSink + Send + 'static>(
        &mut self,
        sql: &str,
        sink: S,
    ) -> Result<(StatementInfo, S), Failure> {
        let draft = self.draft_description(only_statement(sql)?.into(), Some(sink)).await;
        let (described, sink) = self.deliver(draft, || RequestEnding::None).await?;
        Ok((described, sink.expect("the draft returns the sink")))
    }

    /// A description reveals the schema, so it must be as fresh as a row.
    async fn draft_description<S: RowSink + Send + 'static>(
        &mut self,
        statement: Arc<str>,
        mut sink: Option<S>,
    ) -> DraftResult<(StatementInfo, Option<S>)> {
        self.begin_statement()?;
        // Preparing a PRAGMA can change a setting, and so end the recording for a replay.
        let sql = SqlText::new(&statement);
        self.before_setting(sql, &Cancel::default()).await?;
        let needs_schema = sql.control().is_none();
        if needs_schema && !self.holds_snapshot() {
            self.wait_until_fresh().await?;
        }

        let described = self.describe_on_any(&statement).await?;
        if let Some(columns) = sink.take_if(|_| described.columns > 0) {
            sink = Some(self.send_columns(statement, &described, columns).await?);
        }
        if needs_schema {
            self.collect_dependencies();
        }
        Ok(Draft::new((described, sink)))
    }

    /// Prepares a statement on a reader if that will do, and else on the own connection.
    async fn describe_on_any(&mut self, statement: &Arc<str>) -> Result<StatementInfo, Failure> {
        if self.own.is_none() {
            self.reopen_if_replaced()?;
            let described = self.describe_on_reader(statement).await?;
            if !described.needs_own_connection {
                return Ok(described);
            }
        }
        if let Some(described) = self.describe_before_snapshot(statement).await {
            return Ok(described);
        }

        self.ensure_own()?;
        let described = self.describe_on_own(statement).await?;
        self.has_client_state |= self.own_connection().is_some_and(Connection::has_client_state);
        Ok(described?)
    }

    async fn send_columns<S: RowSink + Send + 'static>(
        &mut self,
        statement: Arc<str>,
        described: &StatementInfo,
        mut sink: S,
    ) -> Result<S, Failure> {
        // A pooled reader knows neither temporary tables nor the schema of an open transaction.
        let needs_own = !self.in_transaction()
            || self.holds_snapshot()
            || described.needs_own_connection
            || self.has_client_state;
        let own = self.own.take_if(|_| needs_own);
        let is_own = own.is_some();
        let lent = match own {
            Some(own) => own,
            None => OwnConnection {
                borrowed: self.database.reader(&self.account, self.permission)?,
                slot: None,
            },
        };

        let fill_sink =
            move || (lent.connection().describe_columns(&statement, &mut sink), sink, lent);
        let (result, sink, lent) = self.inline_or_offload(fill_sink).await?;
        if is_own {
            self.own = Some(lent);
        } else {
            self.database.return_reader(lent.borrowed);
        }
        result?;
        Ok(sink)
    }

    async fn describe_on_reader(&mut self, statement: &Arc<str>) -> Result<StatementInfo, Failure> {
        let (described, reader) = self.reader_for(statement).await?;
        self.database.return_reader(reader);
        Ok(described?)
    }

    /// Describes a statement on a pooled reader while the open transaction has no snapshot yet.
    /// Preparing the statement on the transaction's connection would take the snapshot. But a
    /// transaction that writes must get the write slot before its snapshot, or another session
    /// could write in between. Returns `None` if no transaction is open, if the snapshot is already
    /// taken, or if the reader cannot describe the statement.
    async fn describe_before_snapshot(&mut self, statement: &Arc<str>) -> Option<StatementInfo> {
        if !self.in_transaction() || self.holds_snapshot() {
            return None;
        }
        let described = self.describe_on_reader(statement).await.ok();
        described.filter(|described| !described.needs_own_connection)
    }

    /// Returns true if the statement will write on the session's own connection.
    pub(super) async fn will_write<S>(&mut self, work: &Work<S>) -> Result<bool, Failure> {
        if work.route != Route::Reader {
            return Ok(work.route == Route::Slot || begins_writing(work.statement()));
        }
        // Preparing a query here would count as a read of the head's schema. Outside of a
        // transaction, its answer would then wait for the commits of others.
        let is_read_only = work.statement().is_read_only();
        if is_read_only && work.verb != Verb::Explain && work.request.is_none() {
            return Ok(false);
        }
        let described = if !is_read_only
            && let Some(described) = self.describe_before_snapshot(&work.sql).await
        {
            Ok(described)
        } else {
            self.describe_on_own(&work.sql).await?
        };
        // A statement that cannot be prepared counts as a read, and reports its error when it runs.
        // With a request id it counts as a write, so that its stored result is looked up. It may be
        // the retry of a committed write: after a DROP TABLE, preparing it again fails.
        Ok(described.map_or(work.request.is_some(), |it| !it.readonly && !it.explain))
    }

    async fn describe_on_own(&mut self, statement: &Arc<str>) -> Result<DescribeResult, Failure> {
        let own = self.own.take().ok_or(Failure::NotLeader)?;
        let statement = statement.clone();
        let describe = move || (own.connection().describe(&statement), own);
        let (described, own) = self.inline_or_offload(describe).await?;
        self.own = Some(own);
        Ok(described)
    }

    /// Borrows a reader and prepares the statement on it. The caller returns the reader.
    pub(super) async fn reader_for(
        &mut self,
        statement: &Arc<str>,
    ) -> Result<(DescribeResult, BorrowedConnection), Failure> {
        let reader = self.database.reader(&self.account, self.permission)?;
        let statement = statement.clone();
        self.inline_or_offload(move || (reader.connection.describe(&statement), reader)).await
    }

    /// Runs `work` on this thread if an inline permit is free, and else on a thread for SQL.
    pub(super) async fn inline_or_offload<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Failure> {
        match self.member.executor.try_inline() {
            Some(_permit) => Ok(work()),
            None => {
                // The box keeps the caller's future small for statements that never get here.
                let done = Box::pin(self.member.env().executor.blocking(work)).await;
                done.ok_or(Failure::LeadershipLost)
            }
        }
    }
}
