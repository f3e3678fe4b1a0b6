//! Prepares statements without running them, to learn their parameters and whether they write.
//!
//! *Invariant*: preparing never blocks all threads that serve clients, although it can take
//! seconds. It runs on such a thread only with an inline permit, and there are fewer permits
//! than threads. If no permit is free, it runs on a thread for SQL.

use std::sync::Arc;

use crate::sqlite::connection::Described;
use crate::sqlite::{Cancel, RowSink, SqlError};
use quire_base::sql::{self, Verb};

use super::super::Failure;
use super::super::database::{Borrowed, Database};
use super::pending::PendingVersions;
use super::route::{Kind, begins_writing};
use super::work::Work;
use super::{Session, only_statement};

/// SQLite's description of a statement, or its reason to refuse the statement.
type Prepared = Result<Described, SqlError>;

impl Session {
    /// Prepares the first statement of `sql`. Returns its description, and the byte offset in `sql`
    /// at which the statement ends.
    pub async fn describe(&mut self, sql: &str) -> Result<(Described, usize), Failure> {
        let first = sql::pieces(sql).next().ok_or(Failure::EmptyStatement)?;
        let statement = &Arc::from(first.text);
        let bytes = first.start + first.text.len();

        self.leave_old_epoch()?;
        if self.transcribing().is_some() {
            // Preparing a PRAGMA can change a setting, and so end the transcript.
            let mut pending = std::mem::take(&mut self.carried);
            let left = self.before_setting(statement, &Cancel::default(), &mut pending).await;
            Box::pin(self.finish(left, pending)).await?;
        }

        if self.own.is_none() {
            self.follow_replacement(&PendingVersions::default())?;
            let described = match self.describe_on_reader(statement).await {
                // The error may come from an outdated schema: this node may have lost leadership
                // without knowing it. So make sure that this node's data is fresh enough for the
                // session's read level, then try again.
                Err(_) => {
                    self.member.check_level(self.level).await?;
                    self.describe_on_reader(statement).await?
                }
                Ok(described) => described,
            };
            if !described.needs_own_connection {
                return Ok((described, bytes));
            }
        }
        if let Some(described) = self.describe_before_snapshot(statement).await {
            return Ok((described, bytes));
        }

        self.ensure_own()?;
        let described = self.describe_on_own(statement).await?;
        let borrowed = &self.own.as_ref().ok_or(Failure::NotLeader)?.borrowed;
        self.has_client_state |= borrowed.connection.has_client_state();

        let mut pending = PendingVersions::of_description(&borrowed.connection);
        let applied = pending.wait_applied(&self.member, self.database.store(), self.level).await;
        self.abandon_unless_applied(&applied);
        self.follow_transaction(applied.is_err() || described.is_err());
        applied?;
        Ok((described?, bytes))
    }

    /// Gives the columns of the one statement in `sql` to `sink`, without running the statement.
    pub async fn describe_columns<S: RowSink + Send + 'static>(
        &mut self,
        sql: &str,
        mut sink: S,
    ) -> Result<(Described, S), Failure> {
        let statement: Arc<str> = only_statement(sql)?.into();
        let (described, _) = self.describe(&statement).await?;
        if described.columns == 0 {
            return Ok((described, sink));
        }

        // A pooled reader knows neither temporary tables nor the schema of an open transaction.
        let mut own = self.own.take_if(|own| {
            let connection = &own.borrowed.connection;
            connection.is_autocommit()
                || connection.link().holds_version()
                || described.needs_own_connection
                || self.has_client_state
        });
        let borrow = if described.needs_own_connection { Database::own } else { Database::reader };
        let pooled = match own {
            Some(_) => None,
            None => Some(borrow(&self.database, &self.account, self.permission)?),
        };

        let describe = move || {
            let borrowed = own.as_ref().map(|own| &own.borrowed).or(pooled.as_ref());
            let result = match borrowed {
                Some(borrowed) => borrowed.connection.describe_columns(&statement, &mut sink),
                None => Ok(()),
            };
            (result, sink, own.take(), pooled)
        };
        let (result, sink, own, pooled) = self.inline_or_offload(describe).await?;
        self.own = own.or(self.own.take());

        match pooled {
            Some(pooled) if described.needs_own_connection => self.database.return_own(pooled),
            Some(pooled) => self.database.return_reader(pooled),
            None => {}
        }
        result?;
        Ok((described, sink))
    }

    async fn describe_on_reader(&mut self, statement: &Arc<str>) -> Result<Described, Failure> {
        let (described, reader) = self.reader_for(statement).await?;
        self.database.return_reader(reader);
        Ok(described?)
    }

    /// Describes a statement on a pooled reader while the open transaction has no snapshot yet.
    /// Preparing the statement on the transaction's connection would take the snapshot. But a
    /// transaction that writes must get the write slot before its snapshot, or another session
    /// could write in between. Returns `None` if no transaction is open, if the snapshot is already
    /// taken, or if the reader cannot describe the statement.
    async fn describe_before_snapshot(&mut self, statement: &Arc<str>) -> Option<Described> {
        let own = self.own.as_ref()?;
        if !self.in_transaction() || own.borrowed.connection.link().holds_version() {
            return None;
        }
        let described = self.describe_on_reader(statement).await.ok();
        described.filter(|described| !described.needs_own_connection)
    }

    /// Returns true if the statement will write on the session's own connection.
    pub(super) async fn will_write<S>(&mut self, work: &Work<S>) -> Result<bool, Failure> {
        if work.kind != Kind::ProbablyRead {
            return Ok(work.kind == Kind::Write || begins_writing(&work.sql));
        }
        if work.verb == Verb::Select && work.request.is_none() {
            return Ok(false);
        }
        let described = if !sql::is_read_only(&work.sql)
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

    async fn describe_on_own(&mut self, statement: &Arc<str>) -> Result<Prepared, Failure> {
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
    ) -> Result<(Prepared, Borrowed), Failure> {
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
