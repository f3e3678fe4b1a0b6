//! Transactions that run without the write slot, and get to head by a replay when they need it.
//!
//! A plain transaction needs the slot at its first write. A concurrent one needs it at COMMIT, or
//! for a statement that cannot be replayed. Then it goes on like any holder of the slot.
//!
//! *Invariant*: only the holder of the slot replays writes. A session takes the slot at BEGIN after
//! [`CONFLICTS_MAX`] conflicts, so none starves.

use rusqlite::ffi;

use crate::sqlite::{Cancel, Connection, SqlError};
use quire_base::Permission;
use quire_base::sql::{self, Control, Verb};

use super::super::Failure;
use super::super::executor::{Job, explain_displaced};
use super::Session;
use super::pending::PendingVersions;
use super::work::Work;

/// Conflicts of a session's concurrent transactions in a row.
const CONFLICTS_MAX: u8 = 2;

const CONFLICTED: &str = "another transaction has changed what it had read";

impl Session {
    pub(super) fn transcribing(&self) -> Option<&Connection> {
        self.own.as_ref().map(|own| &*own.borrowed.connection).filter(|it| it.has_transcript())
    }

    fn concurrent(&self) -> Option<&Connection> {
        self.transcribing().filter(|it| it.link().is_private())
    }

    /// Follows a BEGIN that has succeeded.
    pub(super) fn begin_transcript(&mut self, begin: &str) {
        let Some(own) = self.own.as_ref().filter(|_| self.permission > Permission::Read) else {
            return;
        };
        if own.slot.is_some() {
            self.conflicts = 0;
            return;
        }
        let concurrency = &self.database.concurrency;
        let is_default = self.database.is_concurrent_by_default(&self.account);
        let is_concurrent =
            (is_default || sql::concurrent_word(begin).is_some()) && concurrency.admits();
        if is_concurrent {
            self.counting = Some(concurrency.rowids.count());
        }
        own.borrowed.connection.begin_transcript(is_concurrent, self.account.hold_nothing());
    }

    /// A concurrent transaction's pages count as its session's memory. With the slot they do not.
    pub(super) fn note_error(&mut self, error: &SqlError) {
        let is_overtaken = error.code == ffi::SQLITE_BUSY_SNAPSHOT;
        if is_overtaken {
            self.member.metrics().conflicts.inc();
        }
        let is_too_large = error.code == ffi::SQLITE_NOMEM && self.counting.is_some();
        self.begins_with_slot |= is_overtaken || is_too_large;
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
        let commits = sql::control(&work.sql) == Some(Control::Commit);
        self.leave_transcript((writes, commits), &work.cancel, pending).await.map(|()| false)
    }

    /// Must come before `sql` is prepared, because that changes the setting of a PRAGMA already.
    pub(super) async fn before_setting(
        &mut self,
        sql: &str,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        match self.transcribing().is_some_and(|it| it.would_change_replay(sql)) {
            true => Box::pin(self.leave_transcript((false, false), cancel, pending)).await,
            false => Ok(()),
        }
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

    /// Ends the transcript. A concurrent transaction that has written, or `writes` next, first takes
    /// the slot.
    async fn leave_transcript(
        &mut self,
        (writes, commits): (bool, bool),
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        if self.concurrent().is_some_and(|it| it.is_writing() || writes && it.is_replay_short()) {
            self.concurrent().filter(|_| !commits).inspect(|it| it.expect_more());
            self.validate(cancel, pending).await?;
        }
        self.transcribing().inspect(|it| it.end_transcript());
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
            if self.database.slot().is_used() && !self.replay(cancel).await? {
                return Ok(false);
            }
            self.take_slot(Verb::Other, cancel, pending).await?;
        }
        let is_overtaken = self.transcribing().is_some_and(|it| it.link().is_overtaken());
        Ok(!is_overtaken || self.replay(cancel).await?)
    }

    /// Takes the slot for a concurrent transaction, and replays it. A conflict rolls it back.
    async fn validate(
        &mut self,
        cancel: &Cancel,
        pending: &mut PendingVersions,
    ) -> Result<(), Failure> {
        self.take_slot(Verb::Other, cancel, pending).await?;
        let is_valid = self.replay(cancel).await.inspect_err(|failure| {
            self.abort(&format!("its replay failed ({failure})"), pending);
        })?;
        self.database.concurrency.note_replay(!is_valid);
        if is_valid {
            self.conflicts = 0;
            return Ok(());
        }
        self.member.metrics().conflicts.inc();
        self.conflicts = self.conflicts.saturating_add(1);
        self.begins_with_slot = self.conflicts >= CONFLICTS_MAX;
        self.abort(CONFLICTED, pending);
        // Programs know a conflict by the start of SQLite's message.
        let text =
            format!("database is locked: the transaction was rolled back because {CONFLICTED}");
        Err(SqlError::new(ffi::SQLITE_BUSY_SNAPSHOT, &text).into())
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

    /// Returns false for a conflict.
    async fn replay(&mut self, cancel: &Cancel) -> Result<bool, Failure> {
        self.member.metrics().replays.inc();
        let own = self.own.take().ok_or(Failure::NotLeader)?;
        let permit = self.member.executor.try_inline().filter(|_| !self.is_long);
        let quick = permit.and_then(|_permit| own.borrowed.connection.try_short_replay(cancel));
        let (replayed, own) = match quick {
            Some(replayed) => (replayed, own),
            None => {
                let job = if own.slot.is_some() { Job::Write } else { Job::Query };
                let stop = cancel.clone();
                let replay = move || (own.borrowed.connection.replay(&stop), own);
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
