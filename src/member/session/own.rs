//! Runs a statement on the session's *own* connection, and gives that connection and the write slot
//! back when the transaction has ended.
//!
//! *Invariant*: after every statement, also a failed one, SQLite's autocommit flag decides if the
//! session keeps its slot and connection.

use rusqlite::ffi;

use crate::sqlite::{RowSink, SqlError};
use quire_base::limits;
use quire_base::sql::Verb;

use super::super::Failure;
use super::pending::PendingVersions;
use super::route::Kind;
use super::work::Work;
use super::{Answer, Own, Reading, Session};

impl Session {
    pub(super) async fn run_on_own<S: RowSink + Send + 'static>(
        &mut self,
        mut work: Box<Work<S>>,
        pending: &mut PendingVersions,
    ) -> Result<Answer<S>, Failure> {
        let writes = self.prepare_own(&work, pending).await?;
        let (begins, commits) = (work.verb == Verb::Begin, work.verb == Verb::Commit);
        if begins {
            self.begin_once(pending)?;
        }
        if commits {
            self.remember_transaction()?;
        }
        let Some(own) = self.own.take() else { return Err(Failure::NotLeader) };
        if !writes && work.kind == Kind::ProbablyRead {
            let quick = match self.member.executor.try_inline() {
                Some(_permit) => work.try_short_read(&own.borrowed.connection),
                None => None,
            };
            let Some(ran) = quick else {
                let (query, cancel, sink) = work.into_query();
                return Box::pin(self.read_own(own, Some(query), &cancel, sink)).await;
            };
            self.own = Some(own);
            self.after_own(&work.sql, ran.as_ref().err(), pending);
            return Ok(Answer::Done(ran?, work.sink));
        }
        work.request = work.request.filter(|_| writes && !begins);
        let is_first_write = writes && own.borrowed.connection.close_transcript();
        // This thread also serves sockets, so it runs a write only if that write was fast before.
        // It runs another statement, such as COMMIT, only if the transaction had no slow statement.
        // A statement that turns out slow cannot be interrupted and restarted on another thread,
        // because an interrupt would end the whole transaction. And while the statement runs, this
        // thread cannot receive the client's request to stop it.
        let shape = work.shape();
        let is_quick = if writes { self.database.is_quick(shape) } else { !self.is_long };
        let is_quick = is_quick && work.is_small();
        let (clock, cancel) = (self.member.env().clock.clone(), work.cancel.clone());
        let write = move || {
            let began = clock.monotonic();
            let done = work.write(&own.borrowed.connection);
            (done, (own, work, clock.monotonic().saturating_sub(began)))
        };
        let here = match self.member.executor.try_inline().filter(|_| is_quick) {
            Some(_permit) => Ok(write()),
            None => Err(write),
        };
        let (done, (own, work, took)) = match here {
            Ok(written) => written,
            Err(write) => self.offload_write(&cancel, write).await?,
        };
        self.own = Some(own);
        let error = done.result.as_ref().err();
        if is_first_write && Box::pin(self.catch_up(error, &cancel, pending)).await? {
            // The refused attempt has set `changes()` to 0, and the client knows of no such attempt.
            if let Some(own) = &self.own {
                own.borrowed.connection.seed(&self.counters);
            }
            return Box::pin(self.run_on_own(work, pending)).await;
        }
        let was_quick = took <= limits::SHORT_STATEMENT_MAX;
        self.is_long |= !was_quick;
        self.database.note_quick(shape, was_quick && done.result.is_ok());
        pending.add(done.pending);
        self.count(&work.sql, done.ran);
        self.after_once(work.request.is_some(), commits);
        if begins && done.result.is_ok() {
            self.begin_transcript(&work.sql);
        }
        self.after_own(&work.sql, done.result.as_ref().err(), pending);
        let has_written = self.own.as_ref().is_some_and(|own| own.borrowed.connection.is_writing());
        if writes && !has_written && self.contention.fallback.is_none() {
            // The statement changed only a temp table, or failed early. A transaction that must not
            // conflict keeps the slot all the same.
            self.give_back_slot();
        }
        Ok(Answer::Done(done.result?, work.sink))
    }

    /// Updates the session's settings and transaction state, and `pending`, after a statement on
    /// the own connection.
    fn after_own(&mut self, sql: &str, error: Option<&SqlError>, pending: &mut PendingVersions) {
        self.follow_settings();
        error.inspect(|error| self.note_error(error));
        let Some(own) = &self.own else { return };
        pending.add(PendingVersions::of(&own.borrowed.connection));
        match self.contention.counting {
            _ if !pending.any_published() => {}
            Some(_) => self.database.wake_proposer_soon(),
            None => self.database.wake_proposer(),
        }
        let overtaken = error.is_some_and(|error| error.code == ffi::SQLITE_BUSY_SNAPSHOT);
        self.client_transaction.follow(sql, self.in_transaction(), error);
        if !self.in_transaction() {
            if error.is_none() && Verb::of(sql) == Verb::Commit {
                // Return the connection now, so that the next writer can use it while this answer
                // waits for the quorum.
                self.give_back();
            }
            self.give_back_slot();
            // Reset the transaction's state now: a later statement of this request may begin
            // another transaction.
            (self.once, self.is_long, self.is_exempt) = (None, false, false);
        } else if overtaken {
            // Another session has written since this transaction's snapshot. So this transaction
            // can never write, and must not keep the slot.
            self.give_back_slot();
        }
    }

    /// Notes what the last statement has set on the own connection.
    pub(super) fn follow_settings(&mut self) {
        let Some(own) = &self.own else { return };
        let connection = &own.borrowed.connection;
        self.keeps |= connection.has_client_state();
        self.busy_timeout = connection.notes().busy_timeout.unwrap_or(self.busy_timeout);
    }

    pub(super) fn pin(&mut self) -> Result<(), Failure> {
        if self.own.is_some() {
            return Ok(());
        }
        self.member.leading_term()?;
        let borrowed = self.database.own(&self.account, self.permission)?;
        borrowed.connection.seed(&self.counters);
        borrowed.connection.set_busy_timeout(self.busy_timeout)?;
        self.own = Some(Own { borrowed, slot: None });
        Ok(())
    }

    pub(super) fn give_back_slot(&mut self) {
        if let Some(own) = &mut self.own {
            own.borrowed.connection.follow_transaction();
            own.borrowed.connection.link().allow_write(false);
            own.slot = None;
        }
    }

    /// Returns the connection to the pool, unless it has client state. Then releases the slot.
    pub(super) fn give_back(&mut self) {
        match self.own.take_if(|_| !self.keeps) {
            Some(Own { borrowed, slot }) => {
                self.database.return_own(borrowed);
                drop(slot);
            }
            None => self.give_back_slot(),
        }
    }

    /// Releases the slot and the connection after a request, if no transaction is open.
    pub(super) fn follow_transaction(&mut self, failed: bool) {
        if matches!(self.reading, Some(Reading::Own)) {
            return;
        }
        if !self.in_transaction() {
            // After a COMMIT or ROLLBACK, `after_own` has already closed the client's transaction.
            // So if that is still open, a failed statement has ended the transaction.
            self.client_transaction.end("a statement in it failed");
            (self.once, self.is_long) = (None, false);
            if self.own.is_some() {
                self.give_back();
            }
            self.contention.counting = None;
        }
        let epoch = self.database.store().epoch();
        if failed && self.own.as_ref().is_some_and(|own| own.borrowed.epoch != epoch) {
            self.drop_own();
        }
    }

    /// Ends the open transaction if the wait for its versions failed. The connection reports each
    /// version only once. If the transaction stayed open, its later answers would not wait for
    /// these versions, and could show uncommitted data.
    pub(super) fn abandon_unless_applied(&mut self, applied: &Result<(), Failure>) {
        if applied.is_err() && self.in_transaction() {
            self.drop_own();
        }
    }

    /// Closes the own connection, for example because it may have seen dropped versions. The
    /// transaction and the client's state on that connection are lost.
    pub(super) fn drop_own(&mut self) {
        self.state_lost |= self.keeps;
        (self.own, self.keeps, self.once, self.reading) = (None, false, None, None);
        self.is_exempt = false;
        let why = self.database.departure();
        self.client_transaction.end(why.as_deref().unwrap_or("the leadership changed"));
    }
}
