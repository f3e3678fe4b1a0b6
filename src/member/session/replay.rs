//! Transactions that run without the write slot, and get to head by a replay when they need it.
//!
//! A plain transaction needs the slot at its first write. A concurrent one needs it at COMMIT, or
//! for a statement that cannot be replayed. Then it goes on like any holder of the slot.
//!
//! *Invariant*: only the holder of the slot replays writes.

use rusqlite::ffi;

use crate::metrics::series;
use crate::sqlite::connection::{Company, Replayed};
use crate::sqlite::{Cancel, Connection, SqlError};
use quire_base::Permission;
use quire_base::sql::{self, Control, Verb};

use super::super::Failure;
use super::super::executor::{Job, explain_displaced};
use super::Session;
use super::client_transaction::ended_because;
use super::contention::Fallback;
use super::pending::PendingVersions;
use super::route::begins_writing;
use super::work::Work;

const CONFLICTED: &str = "another transaction has changed what it had read";

const CAME_FIRST: &str = "another transaction has committed first";

/// The statement for which a transcript must end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Commit,
    Write,
    /// A query or a setting.
    Other,
}

impl Session {
    pub(super) fn transcribing(&self) -> Option<&Connection> {
        self.own.as_ref().map(|own| &*own.borrowed.connection).filter(|it| it.has_transcript())
    }

    fn concurrent(&self) -> Option<&Connection> {
        self.transcribing().filter(|it| it.link().is_private())
    }

    /// Starts to record the statements of a transaction after its BEGIN, so that they can be
    /// replayed. A transaction that holds the slot needs no record.
    pub(super) fn begin_transcript(&mut self, begin: &str) {
        let Some(own) = self.own.as_ref().filter(|_| self.permission > Permission::Read) else {
            return;
        };
        let connection = &own.borrowed.connection;
        if own.slot.is_some() {
            self.contention.note_progress();
            if let Some(reason) = self.contention.fallback
                && !begins_writing(begin)
                && self.wants_concurrency()
            {
                self.fall_back(reason);
            }
            return;
        }

        let concurrency = &self.database.concurrency;
        let wants_concurrency = self.wants_concurrency();
        let is_concurrent = wants_concurrency && concurrency.admits();
        if is_concurrent {
            self.contention.counting = Some(concurrency.rowids.count());
        } else if wants_concurrency {
            self.fall_back(Fallback::Conflicts);
        }
        self.contention.turns_before = self.database.slot().turns();
        connection.begin_transcript(is_concurrent, self.account.hold_nothing());
    }

    fn wants_concurrency(&self) -> bool {
        self.database.is_concurrent_by_default(&self.account) || self.contention.is_explicit
    }

    /// Notes that a transaction which was to be concurrent writes with the slot.
    fn fall_back(&self, reason: Fallback) {
        series(&self.member.metrics().slot_fallbacks, &[("reason", reason.label())]).inc();
        if let Some(own) = &self.own {
            own.borrowed.connection.spare_reserved_rowids();
        }
    }

    /// A concurrent transaction's pages count as its session's memory. With the slot they do not.
    pub(super) fn note_error(&mut self, error: &SqlError) {
        let is_overtaken = error.code == ffi::SQLITE_BUSY_SNAPSHOT;
        if is_overtaken {
            self.member.metrics().conflicts.inc();
        }
        let is_too_large = error.code == ffi::SQLITE_NOMEM && self.contention.counting.is_some();
        if is_overtaken || is_too_large {
            self.contention.retry_with_slot();
        }
    }

    /// A concurrent transaction reads the applied version. So, like a reader, it first waits for the
    /// writes of its own request, and checks its read level.
    pub(super) async fn before_snapshot(
        &mut self,
        sql: &str,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        if self.concurrent().is_none_or(|it| it.link().holds_version())
            || sql::control(sql).is_some()
        {
            return Ok(());
        }
        if !pending.is_empty() {
            Box::pin(pending.wait_applied(&self.member, self.database.store(), self.level)).await?;
        }
        pending.check_level(&self.member, self.level).await
    }

    /// Prepares a transaction with a transcript for its next statement. Returns true if the statement
    /// goes into the transcript, and needs no slot.
    pub(super) async fn follow_transcript<S>(
        &mut self,
        work: &Work<S>,
        writes: bool,
        pending: &mut PendingVersions,
    ) -> Result<bool, Failure> {
        let Some(connection) = self.transcribing() else { return Ok(false) };
        if writes && !connection.link().is_private() {
            // See `catch_up`.
            return Ok(false);
        }
        let stays = match sql::control(&work.sql) {
            Some(Control::Rollback) => true,
            Some(Control::Commit) => false,
            _ => {
                (!writes || work.changes_only_rows())
                    && connection.can_transcribe(&work.sql, work.params())
            }
        };
        if stays && !(writes && self.chooses_rowids(work).await?) {
            return Ok(true);
        }
        let next = match sql::control(&work.sql) {
            Some(Control::Commit) => Next::Commit,
            _ if writes => Next::Write,
            _ => Next::Other,
        };
        self.leave_transcript(next, &work.cancel, pending).await.map(|()| false)
    }

    /// Must come before `sql` is prepared, because that changes the setting of a PRAGMA already.
    pub(super) async fn before_setting(
        &mut self,
        sql: &str,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        if self.transcribing().is_some_and(|it| it.would_change_replay(sql)) {
            Box::pin(self.leave_transcript(Next::Other, cancel, pending)).await?;
        }
        Ok(())
    }

    async fn chooses_rowids<S>(&mut self, work: &Work<S>) -> Result<bool, Failure> {
        if !matches!(work.verb, Verb::Insert | Verb::With) {
            return Ok(false);
        }
        let own = self.own.take().ok_or(Failure::NotLeader)?;
        let (sql, params) = (work.sql.clone(), work.params().to_vec());
        let ask = move || (own.borrowed.connection.chooses_rowids(&sql, &params), own);
        let (chooses, own) = self.inline_or_offload(ask).await?;
        self.own = Some(own);
        Ok(chooses)
    }

    /// Ends the transcript. A concurrent transaction that has written, or writes next, first takes
    /// the slot.
    async fn leave_transcript(
        &mut self,
        next: Next,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        if let Some(connection) = self.concurrent()
            && (connection.is_writing() || next == Next::Write && connection.is_replay_short())
        {
            if next != Next::Commit {
                connection.expect_more();
            }
            self.validate(next, cancel, pending).await?;
            if next != Next::Commit {
                self.fall_back(Fallback::Statement);
            }
        }
        if let Some(connection) = self.transcribing() {
            connection.end_transcript();
        }
        Ok(())
    }

    /// Follows the first write of a plain transaction, and ends its transcript. Returns true if
    /// SQLite has refused the write for an old snapshot, and the transaction is now at head.
    pub(super) async fn catch_up(
        &mut self,
        error: Option<&SqlError>,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<bool, Failure> {
        let caught_up = match error {
            Some(error) if error.code == ffi::SQLITE_BUSY_SNAPSHOT => {
                self.get_to_head(cancel, pending).await
            }
            _ => Ok(false),
        };
        self.transcribing().inspect(|it| it.end_transcript());
        match caught_up.inspect_err(|_| self.give_back_slot()) {
            // SQLite's refusal stands: a retry of the statement could not succeed.
            Err(Failure::Busy) => Ok(false),
            caught_up => caught_up,
        }
    }

    async fn get_to_head(
        &mut self,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<bool, Failure> {
        if !self.holds_write_slot() {
            // A transaction that will be refused does not wait for the slot.
            if self.database.slot().is_used() && !self.replay(cancel).await?.is_equal() {
                return Ok(false);
            }
            self.take_slot(Verb::Other, cancel, pending).await?;
        }
        let is_overtaken = self.transcribing().is_some_and(|it| it.link().is_overtaken());
        Ok(!is_overtaken || self.replay(cancel).await?.is_equal())
    }

    /// Takes the slot for a concurrent transaction, and replays it. A conflict rolls it back.
    async fn validate(
        &mut self,
        next: Next,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        self.take_slot(Verb::Other, cancel, pending).await?;
        let replayed = self.replay(cancel).await.inspect_err(|failure| {
            self.abort(&format!("its replay failed ({failure})"), pending);
        })?;
        self.database.concurrency.note_replay(!replayed.is_equal());

        // A constraint's code would blame a statement other than COMMIT for it. And our clients,
        // which send a request id, repeat a BEGIN CONCURRENT only after 517. The program then
        // meets the constraint at the statement that breaks it.
        let is_repeated = self.contention.is_explicit && self.once.is_some();
        let (why, error) = match replayed {
            Replayed::Equal => {
                self.contention.note_progress();
                return Ok(());
            }
            Replayed::Conflict => (CONFLICTED.to_owned(), conflict(CONFLICTED)),
            Replayed::Violation(broken) => {
                let why = format!("{CAME_FIRST} ({broken})");
                if next == Next::Commit && !is_repeated {
                    (why, violation(broken))
                } else {
                    let error = conflict(&why);
                    (why, error)
                }
            }
        };
        self.member.metrics().conflicts.inc();
        self.contention.note_conflict();
        self.abort(&why, pending);
        Err(error.into())
    }

    /// The error waits for the version that the replay has seen. So a retry sees that version, too.
    fn abort(&mut self, why: &str, pending: &mut PendingVersions) {
        self.client_transaction.end(why);
        if let Some(own) = &self.own {
            pending.add(PendingVersions::of(&own.borrowed.connection));
        }
        self.roll_back();
        self.give_back();
    }

    async fn replay(&mut self, cancel: &Cancel) -> Result<Replayed, Failure> {
        self.member.metrics().replays.inc();
        let company = if self.database.slot().turns() == self.contention.turns_before {
            Company::None
        } else {
            Company::OtherWriters
        };

        let own = self.own.take().ok_or(Failure::NotLeader)?;
        let permit = self.member.executor.try_inline().filter(|_| !self.is_long);
        let quick =
            permit.and_then(|_permit| own.borrowed.connection.try_short_replay(company, cancel));
        let (replayed, own) = match quick {
            Some(replayed) => (replayed, own),
            None => {
                let job = if own.slot.is_some() { Job::Write } else { Job::Query };
                let stop = cancel.clone();
                let replay = move || (own.borrowed.connection.replay(company, &stop), own);
                match Box::pin(self.member.executor.run(job, None, cancel, replay)).await? {
                    ((Err(error), own), true) => (Err(explain_displaced(error, cancel)), own),
                    (done, _) => done,
                }
            }
        };
        self.own = Some(own);
        Ok(replayed?)
    }
}

/// Programs know a conflict by the start of SQLite's message.
fn conflict(why: &str) -> SqlError {
    let text = format!("database is locked: {}", ended_because(why));
    SqlError::new(ffi::SQLITE_BUSY_SNAPSHOT, &text)
}

/// SQLite's own text comes last, because programs read the columns from its end.
fn violation(broken: SqlError) -> SqlError {
    SqlError { message: format!("{}: {broken}", ended_because(CAME_FIRST)), ..broken }
}
