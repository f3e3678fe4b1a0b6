//! Runs a statement on the session's *own* connection, which it borrows for a transaction, and
//! gives that connection and the write slot back when the transaction has ended.
//!
//! *Invariant*: after every statement, also a failed one, SQLite's autocommit flag decides if the
//! session keeps its slot and connection.

use std::time::Duration;

use rusqlite::ffi;

use crate::sqlite::{RowSink, SqlError, SqlText};
use quire_base::limits;
use quire_base::planted::{Bug, planted};
use quire_base::sql::Verb;

use super::super::Failure;
use super::exit::{Draft, DraftResult};
use super::route::Route;
use super::work::{Work, WriteSummary};
use super::{OwnConnection, QueryAnswer, QueryConnection, Session};

impl Session {
    /// Runs one statement on the own connection. Takes the write slot first if the statement needs
    /// it, and gives it back afterwards unless an open transaction needs it.
    pub(super) async fn run_on_own<S: RowSink + Send + 'static>(
        &mut self,
        mut work: Box<Work<S>>,
    ) -> DraftResult<QueryAnswer<S>> {
        // For the COMMIT of a concurrent transaction, this includes the replay.
        let writes = self.prepare_own(&work).await?;

        // The request id of a transaction is looked up before BEGIN, and stored before COMMIT.
        let begins = work.verb == Verb::Begin;
        let commits = work.verb == Verb::Commit;
        if begins {
            self.check_duplicate_begin()?;
        }
        if commits {
            self.remember_transaction()?;
        }

        if !writes && matches!(work.verb, Verb::Select | Verb::With) && !self.in_transaction() {
            return Box::pin(self.query_autocommit(work)).await;
        }
        let Some(own) = self.own.take() else { return Err(Failure::NotLeader.into()) };
        if !writes && work.route == Route::Reader {
            return self.query_on_own(own, work).await;
        }

        // Only a write stores a request id of its own.
        if !writes || begins {
            work.request = None;
        }
        let is_first_write = writes && own.connection().close_transcript();

        // This thread also serves sockets, so it runs a write only if that write was fast before.
        // It runs another statement, such as COMMIT, only if the transaction had no slow statement.
        // A statement that turns out slow cannot be interrupted and restarted on another thread,
        // because an interrupt would end the whole transaction. And while the statement runs, this
        // thread cannot receive the client's request to stop it.
        let shape = work.shape();
        let is_quick = if writes { self.database.quick.has(shape) } else { !self.is_long };
        let may_run_inline = is_quick && work.is_small();
        let (done, work, took) = self.step_on_own(own, work, may_run_inline).await?;

        // SQLite refuses a plain transaction's first write if others have committed since its first
        // read. If a replay gets the transaction to head, the write runs again.
        let error = done.result.as_ref().err();
        if is_first_write && Box::pin(self.catch_up(error, &work.cancel)).await? {
            // The refused attempt has set `changes()` to 0, and the client knows of no such
            // attempt.
            self.restore_counters();
            return Box::pin(self.run_on_own(work)).await;
        }

        let was_quick = took <= limits::SHORT_STATEMENT_MAX;
        self.is_long |= !was_quick;
        self.database.quick.set(shape, was_quick && done.result.is_ok());

        self.usage.add(&done);
        self.update_counters(work.verb, done.counters);
        self.clean_up_request_id(work.request.is_some(), commits);
        if begins && done.result.is_ok() {
            self.begin_transcript(work.statement());
        }
        self.after_own(work.statement(), done.result.as_ref().err());

        let has_written = self.own_connection().is_some_and(|connection| connection.is_writing());
        if writes && !has_written && !self.contention.must_keep_slot() {
            // The statement changed only a temp table, or failed early.
            self.release_slot();
        }
        Ok(Draft::new(QueryAnswer::Done(done.result?, work.sink)))
    }

    /// Runs a query outside of a transaction. Like a reader, it reads the applied version, and so
    /// waits for no other session's commit.
    async fn query_autocommit<S: RowSink + Send + 'static>(
        &mut self,
        work: Box<Work<S>>,
    ) -> DraftResult<QueryAnswer<S>> {
        self.wait_until_fresh().await?;

        let own = self.own.take().ok_or(Failure::NotLeader)?;
        let link = own.connection().link().clone();
        link.set_reads_applied(true);
        let answer = self.query_on_own(own, work).await;
        link.set_reads_applied(false);
        answer
    }

    /// Runs a query on this thread if it is short, and else reads its first slice on a thread for
    /// SQL. Puts `own` back into the session.
    async fn query_on_own<S: RowSink + Send + 'static>(
        &mut self,
        own: OwnConnection,
        mut work: Box<Work<S>>,
    ) -> DraftResult<QueryAnswer<S>> {
        let short = match self.member.executor.try_inline() {
            Some(_permit) => work.try_short_read(own.connection()),
            None => None,
        };
        let Some(ran) = short else {
            let (query, cancel, sink) = work.into_query();
            return Box::pin(self.read_own(own, Some(query), &cancel, sink)).await;
        };

        self.usage.has_scanned |= own.connection().take_has_scanned();
        self.own = Some(own);
        self.after_own(work.statement(), ran.as_ref().err());
        Ok(Draft::new(QueryAnswer::Done(ran?, work.sink)))
    }

    /// Runs any other statement to its end, and puts `own` back into the session. Returns the
    /// result, the work, and the time that the statement took.
    async fn step_on_own<S: RowSink + Send + 'static>(
        &mut self,
        own: OwnConnection,
        mut work: Box<Work<S>>,
        may_run_inline: bool,
    ) -> Result<(WriteSummary, Box<Work<S>>, Duration), Failure> {
        let clock = self.member.env().clock.clone();
        let cancel = work.cancel.clone();
        let write = move || {
            let began = clock.monotonic();
            let done = work.write(own.connection());
            let took = clock.monotonic().saturating_sub(began);
            (done, (own, work, took))
        };

        let (done, (own, work, took)) =
            if may_run_inline && let Some(_permit) = self.member.executor.try_inline() {
                write()
            } else {
                self.offload_write(&cancel, write).await?
            };
        self.own = Some(own);
        Ok((done, work, took))
    }

    /// Updates the session's settings and transaction state after a statement on the own
    /// connection.
    fn after_own(&mut self, sql: SqlText<'_>, error: Option<&SqlError>) {
        self.copy_settings();

        let has_old_snapshot = error.is_some_and(|error| error.code == ffi::SQLITE_BUSY_SNAPSHOT);
        if has_old_snapshot {
            self.member.metrics().conflicts.inc();
            self.usage.has_conflicted = true;
        }
        if let Some(error) = error {
            self.contention.record_error(error);
        }

        let Some(connection) = self.own_connection() else { return };
        // The answer to BEGIN or SAVEPOINT reveals no data, so it waits for no version. If the
        // transaction has a snapshot, its next statement depends on that. If not, a version that
        // BEGIN has read, as for its request id, does not matter to the transaction.
        let shows_nothing = error.is_none() && self.in_transaction() && sql.control().is_some();
        if !shows_nothing {
            self.collect_dependencies();
        } else if !self.holds_snapshot() {
            connection.take_read_version();
        }
        if self.dependencies.has_published() {
            if self.contention.began_concurrent() {
                // The commits of many concurrent transactions can share an entry of the log.
                self.database.wake_proposer_soon();
            } else {
                self.database.wake_proposer();
            }
        }

        self.client_transaction.after_statement(sql, self.in_transaction(), error);
        if !self.in_transaction() {
            if error.is_none() && sql.verb == Verb::Commit {
                // Return the connection now, so that the next writer can use it while this answer
                // waits for the quorum.
                self.release_connection();
            }
            self.release_slot();

            // Reset the transaction's state now: a later statement of this request may begin
            // another transaction.
            self.once = None;
            self.is_long = false;
            self.is_exempt = false;
        } else if has_old_snapshot {
            // Another session has written since this transaction's snapshot. So this transaction
            // can never write, and must not keep the slot.
            self.release_slot();
        }
    }

    /// Copies to the session what the last statement has set on the own connection.
    pub(super) fn copy_settings(&mut self) {
        let Some(own) = &self.own else { return };
        self.has_client_state |= own.connection().has_client_state();
        self.busy_timeout = own.connection().findings().busy_timeout.unwrap_or(self.busy_timeout);
    }

    /// Takes a connection from the pool as the session's own, unless the session has one. Fails if
    /// this node does not lead.
    pub(super) fn ensure_own(&mut self) -> Result<(), Failure> {
        if self.own.is_some() {
            return Ok(());
        }
        self.member.leading_term()?;

        let borrowed = self.database.own(&self.account, self.permission)?;
        borrowed.connection.set_counters(&self.counters);
        borrowed.connection.set_busy_timeout(self.busy_timeout)?;
        self.own = Some(OwnConnection { borrowed, slot: None });
        Ok(())
    }

    /// Releases the write slot, and keeps the connection.
    pub(super) fn release_slot(&mut self) {
        if let Some(own) = &mut self.own {
            own.connection().clean_up_if_autocommit();
            // The connection loses its right to write before the next holder can get the slot.
            own.connection().link().allow_write(false);
            own.slot = None;
        }
    }

    /// Returns the connection to the pool, unless it has client state. Then releases the slot.
    pub(super) fn release_connection(&mut self) {
        if self.has_client_state {
            self.release_slot();
        } else if let Some(OwnConnection { borrowed, slot }) = self.own.take() {
            self.database.return_own(borrowed);
            drop(slot);
        }
    }

    /// Releases the slot and the connection after a request, if no transaction is open.
    pub(super) fn release_if_no_transaction(&mut self, failed: bool) {
        if matches!(self.reading, Some(QueryConnection::Session)) {
            // The next slice of the query needs the connection.
            return;
        }

        if !self.in_transaction() {
            // After a COMMIT or ROLLBACK, `after_own` has already closed the client's transaction.
            // So if that is still open, a failed statement has ended the transaction.
            self.client_transaction.end("a statement in it failed");
            self.drain_guard = None;
            self.once = None;
            self.is_long = false;
            if self.own.is_some() {
                self.release_connection();
            }
            self.contention.end_transaction();
        }

        // A connection of an older epoch may have seen versions that a rewind has dropped.
        let epoch = self.database.store().epoch();
        if failed && self.own.as_ref().is_some_and(|own| own.borrowed.epoch != epoch) {
            self.drop_own();
        }
    }

    /// Closes the own connection, for example because it may have seen dropped versions. The
    /// transaction and the client's state on that connection are lost.
    pub(super) fn drop_own(&mut self) {
        if planted(Bug::DependenciesDropped) {
            self.dependencies = Default::default();
        }
        self.state_lost |= self.has_client_state;
        self.own = None;
        self.drain_guard = None;
        self.has_client_state = false;
        self.once = None;
        self.reading = None;
        self.is_exempt = false;

        let why = self.database.why_gone();
        self.client_transaction.end(why.as_deref().unwrap_or("the leadership changed"));
    }
}
