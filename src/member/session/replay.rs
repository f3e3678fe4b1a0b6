//! Transactions that run without the write slot, and take it only when they need it. A *replay*
//! then runs their statements again on the head version.
//!
//! A *plain* transaction needs the slot at its first write. A *concurrent* one needs it at COMMIT,
//! or for a statement that cannot be replayed. From then on it is an ordinary holder of the slot.
//!
//! # The path of a concurrent transaction
//!
//! Read this file first, and then the others in the order of the steps. A *transcript* is the
//! record of a transaction's statements and answers. A bare file name is in this folder, and
//! `concurrent/` is `sqlite/connection/concurrent/`.
//!
//! 1. **BEGIN** runs without the slot. [`Session::begin_transcript`] asks `contention.rs`
//!    whether the transaction is concurrent.
//! 2. **Recording.** The statements read the applied version, and write to pages that stay private
//!    in SQLite's cache. `concurrent/transcript.rs` records each statement, and
//!    `concurrent/answer_hash.rs` hashes its answer. Before each statement,
//!    [`Session::continue_transcript`] checks that a replay could repeat it.
//! 3. **Reserved rowids.** SQLite would give the same new rowid to all concurrent transactions. So
//!    `concurrent/numbering.rs` rewrites an INSERT to use numbers from
//!    `sqlite/concurrent/rowids.rs`.
//! 4. **COMMIT** ends the recording. Before it runs, [`Session::validate`] takes the slot.
//! 5. **Replay.** `concurrent/replay.rs` throws the private pages away, runs the statements again
//!    at head, and compares the answers. If a higher rowid was committed meanwhile,
//!    `concurrent/order.rs` decides whether that matters. If all is well, the transaction is now an
//!    ordinary holder of the slot, and `own.rs` runs its COMMIT. The client gets its answer
//!    only once that commit is applied: see `exit.rs`.
//! 6. **Conflict.** Otherwise [`Session::validate`] rolls back, and the client gets an error in
//!    place of the COMMIT. `client_transaction.rs` refuses a repeated COMMIT. After two
//!    conflicts in a row, the session's next BEGIN takes the slot.
//!
//! A plain transaction records only its reads. If SQLite refuses its first write because others
//! have committed since, [`Session::catch_up`] replays those reads, and the write runs again.
//!
//! *Invariant*: only the holder of the slot replays writes.

use rusqlite::ffi;

use crate::metrics::series;
use crate::sqlite::connection::ReplayResult;
use crate::sqlite::{Cancel, Connection, SqlError, SqlText, StepBudget};
use quire_base::Permission;
use quire_base::sql::{Control, Verb};

use super::super::Failure;
use super::super::executor::{SqlJobKind, explain_displaced};
use super::Session;
use super::client_transaction::ended_because;
use super::contention::{ConcurrencyMode, Fallback};
use super::work::{Work, if_within_budget};

// Both reasons complete `phrases::CONFLICT`, so they begin with "another transaction".
const CONFLICTED: &str = "another transaction has changed what it had read";

const CAME_FIRST: &str = "another transaction has committed first";

/// The statement for which a transcript must end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextStatement {
    Commit,
    Write,
    QueryOrSetting,
}

impl Session {
    /// Returns the own connection, if its transaction has a transcript.
    pub(super) fn transcribing(&self) -> Option<&Connection> {
        self.own_connection().filter(|connection| connection.has_transcript())
    }

    /// Returns the own connection, if its transaction is concurrent and not yet replayed.
    fn concurrent(&self) -> Option<&Connection> {
        self.transcribing().filter(|connection| connection.link().is_private())
    }

    // ---- BEGIN

    /// Starts to record the transaction that the statement `begin` has just begun, so that it can
    /// be replayed. A transaction that holds the slot, or that may not write, needs no record.
    pub(super) fn begin_transcript(&mut self, begin: SqlText<'_>) {
        if self.permission <= Permission::Read {
            return;
        }
        let Some(own) = &self.own else { return };

        if own.slot.is_some() {
            let fallback = self.contention.begin_with_slot(begin, &self.database, &self.account);
            if let Some(reason) = fallback {
                self.fall_back(reason);
            }
            return;
        }

        let mode = self.contention.begin_without_slot(&self.database, &self.account);
        if mode == ConcurrencyMode::Demoted {
            self.fall_back(Fallback::Conflicts);
        }
        let is_concurrent = mode == ConcurrencyMode::Concurrent;
        own.connection().begin_transcript(is_concurrent, self.account.empty_reservation());
    }

    /// Counts a transaction which was to be concurrent, but writes with the slot.
    fn fall_back(&self, reason: Fallback) {
        series(&self.member.metrics().slot_fallbacks, &[("reason", reason.label())]).inc();

        // If its inserts took the rowids that others have reserved, those others would conflict.
        if let Some(connection) = self.own_connection() {
            connection.avoid_reserved_rowids();
        }
    }

    // ---- before each statement

    /// Ends the transcript if `sql` changes a setting, because a replay would run the earlier
    /// statements with that setting. Call this before `sql` is prepared: a PRAGMA takes effect
    /// then.
    pub(super) async fn before_setting(
        &mut self,
        sql: SqlText<'_>,
        cancel: &Cancel,
    ) -> Result<(), Failure> {
        if self.transcribing().is_some_and(|connection| connection.would_change_replay(sql)) {
            Box::pin(self.leave_transcript(NextStatement::QueryOrSetting, cancel)).await?;
        }
        Ok(())
    }

    /// Waits until the applied version is fresh enough, if `sql` is about to take the snapshot of a
    /// concurrent transaction. Like a reader, such a transaction reads that version, and not head.
    pub(super) async fn before_snapshot(&mut self, sql: SqlText<'_>) -> Result<(), Failure> {
        let lacks_snapshot = self.concurrent().is_some() && !self.holds_snapshot();
        if !lacks_snapshot || sql.control().is_some() {
            return Ok(());
        }
        self.wait_until_fresh().await
    }

    /// Prepares a transaction with a transcript for its next statement. Returns true if the
    /// recording continues, so that the statement needs no slot. Fails after a conflict.
    pub(super) async fn continue_transcript<S>(
        &mut self,
        work: &Work<S>,
        writes: bool,
    ) -> Result<bool, Failure> {
        let Some(connection) = self.transcribing() else { return Ok(false) };
        if writes && !connection.link().is_private() {
            // This is the first write of a plain transaction. `catch_up` may need the transcript
            // after that write, and ends it then.
            return Ok(false);
        }

        // Keep recording as long as a replay can repeat the statement.
        let control = work.statement().control();
        let can_record = match control {
            Some(Control::Rollback) => true,
            Some(Control::Commit) => false,
            _ => {
                let is_repeatable = !writes || work.changes_only_rows();
                is_repeatable && connection.can_transcribe(&work.sql, work.params())
            }
        };
        if can_record && !(writes && self.sqlite_chooses_rowids(work).await?) {
            return Ok(true);
        }

        let next = match control {
            Some(Control::Commit) => NextStatement::Commit,
            _ if writes => NextStatement::Write,
            _ => NextStatement::QueryOrSetting,
        };
        self.leave_transcript(next, &work.cancel).await?;
        Ok(false)
    }

    /// True for an INSERT that cannot use reserved rowids. Its replay would get other rowids.
    async fn sqlite_chooses_rowids<S>(&mut self, work: &Work<S>) -> Result<bool, Failure> {
        if !matches!(work.verb, Verb::Insert | Verb::With) {
            return Ok(false);
        }

        let own = self.own.take().ok_or(Failure::NotLeader)?;
        let sql = work.sql.clone();
        let params = work.params().to_vec();
        let ask = move || (own.connection().chooses_rowids(&sql, &params), own);
        let (chooses, own) = self.inline_or_offload(ask).await?;
        self.own = Some(own);
        Ok(chooses)
    }

    // ---- COMMIT of a concurrent transaction, or a statement that cannot be replayed

    /// Ends the transcript. A concurrent transaction that has written, or writes next, first takes
    /// the slot and is replayed.
    async fn leave_transcript(
        &mut self,
        next: NextStatement,
        cancel: &Cancel,
    ) -> Result<(), Failure> {
        // Private writes can only be kept by a replay. A transaction that has only read is replayed
        // for its first write, unless its reads would hold the slot for too long.
        let needs_replay = self.concurrent().is_some_and(|connection| {
            connection.is_writing()
                || (next == NextStatement::Write && connection.is_replay_short())
        });

        if needs_replay {
            let goes_on = next != NextStatement::Commit;
            // Later statements may rely on our rows having the largest rowids.
            if goes_on && let Some(connection) = self.concurrent() {
                connection.expect_more();
            }
            self.validate(next, cancel).await?;
            if goes_on {
                self.fall_back(Fallback::Statement);
            }
        }

        if let Some(connection) = self.transcribing() {
            connection.end_transcript();
        }
        Ok(())
    }

    /// Takes the slot for a concurrent transaction, and replays it. A conflict rolls it back.
    async fn validate(&mut self, next: NextStatement, cancel: &Cancel) -> Result<(), Failure> {
        self.take_slot(cancel).await?;
        let replayed = match self.replay(cancel).await {
            Ok(replayed) => replayed,
            Err(failure) => {
                // The private writes are gone, so the transaction must not go on.
                self.abort(&format!("its replay failed ({failure})"));
                return Err(failure);
            }
        };
        self.database.concurrency.count_replay(!replayed.is_equal());

        let (why, error) = match replayed {
            ReplayResult::Equal => {
                self.contention.reset_conflicts();
                return Ok(());
            }
            ReplayResult::Conflict => (CONFLICTED.to_owned(), conflict(CONFLICTED)),
            ReplayResult::Violation(broken) => {
                let why = format!("{CAME_FIRST} ({broken})");
                let error =
                    if self.reports_violation(next) { violation(broken) } else { conflict(&why) };
                (why, error)
            }
        };

        self.member.metrics().conflicts.inc();
        self.usage.has_conflicted = true;
        self.contention.count_conflict();
        self.abort(&why);
        Err(error.into())
    }

    /// True if a constraint that breaks only in the replay is reported with its own code. Otherwise
    /// it is reported as a conflict.
    fn reports_violation(&self, next: NextStatement) -> bool {
        // Our clients, which send a request id, repeat a BEGIN CONCURRENT only after a conflict.
        // The program then meets the constraint at the statement that breaks it.
        let client_retries = self.contention.is_explicit && self.once.is_some();
        // A statement other than COMMIT would be blamed for a constraint that it has not broken.
        next == NextStatement::Commit && !client_retries
    }

    /// Rolls back after a replay that has failed, and releases the slot.
    fn abort(&mut self, why: &str) {
        self.client_transaction.end(why);

        // The error waits for the version that the replay has seen. So a retry sees it, too.
        self.collect_dependencies();
        self.roll_back();
        self.release_connection();
    }

    // ---- the first write of a plain transaction

    /// Ends the transcript of a plain transaction after its first write. If SQLite has refused that
    /// write for an old snapshot, first tries to move the transaction to head. Returns true if that
    /// has succeeded, so that the write should run again.
    pub(super) async fn catch_up(
        &mut self,
        error: Option<&SqlError>,
        cancel: &Cancel,
    ) -> Result<bool, Failure> {
        let has_old_snapshot = error.is_some_and(|error| error.code == ffi::SQLITE_BUSY_SNAPSHOT);
        let caught_up = if has_old_snapshot { self.get_to_head(cancel).await } else { Ok(false) };

        if let Some(connection) = self.transcribing() {
            connection.end_transcript();
        }
        if caught_up.is_err() {
            // The transaction has written nothing, so it must not block other writers.
            self.release_slot();
        }

        match caught_up {
            // Return SQLite's original error: a retry of the statement could not succeed.
            Err(Failure::Busy) => Ok(false),
            caught_up => caught_up,
        }
    }

    /// Takes the slot for a plain transaction, and replays its reads. Returns false if an answer
    /// has changed. The transaction then still reads its old snapshot.
    async fn get_to_head(&mut self, cancel: &Cancel) -> Result<bool, Failure> {
        if !self.holds_write_slot() {
            // Replay once before the wait, so that a transaction that will be refused does not
            // wait.
            if self.database.slot().is_used() && !self.replay(cancel).await?.is_equal() {
                return Ok(false);
            }
            self.take_slot(cancel).await?;
        }

        // Head may have moved during the wait. It cannot move now that the slot is ours.
        let is_behind_head =
            self.transcribing().is_some_and(|connection| connection.link().is_behind_head());
        if !is_behind_head {
            return Ok(true);
        }
        Ok(self.replay(cancel).await?.is_equal())
    }

    // ---- both kinds

    /// Runs the replay: on this thread if it is short, else on a thread for SQL.
    async fn replay(&mut self, cancel: &Cancel) -> Result<ReplayResult, Failure> {
        self.member.metrics().replays.inc();
        let writers = self.contention.other_writers(&self.database);
        let own = self.own.take().ok_or(Failure::NotLeader)?;

        if !self.is_long
            && let Some(_permit) = self.member.executor.try_inline()
            && let Some(replayed) =
                if_within_budget(own.connection().replay(writers, StepBudget::Short, cancel))
        {
            self.own = Some(own);
            return Ok(replayed?);
        }

        let job = if own.slot.is_some() { SqlJobKind::Write } else { SqlJobKind::Query };
        let stop = cancel.clone();
        let replay = move || (own.connection().replay(writers, StepBudget::Unlimited, &stop), own);
        let running = Box::pin(self.member.executor.run(job, None, cancel, replay));
        let ((replayed, own), is_displaced) = running.await?;
        self.own = Some(own);

        match replayed {
            Err(error) if is_displaced => Err(explain_displaced(error, cancel).into()),
            replayed => Ok(replayed?),
        }
    }
}

/// Returns the error for a conflict. Programs recognize it by the start of SQLite's message.
fn conflict(why: &str) -> SqlError {
    let text = format!("database is locked: {}", ended_because(why));
    SqlError::new(ffi::SQLITE_BUSY_SNAPSHOT, &text)
}

/// Returns the error for a constraint that breaks only in the replay. SQLite's own text comes last,
/// because programs read the columns from its end.
fn violation(broken: SqlError) -> SqlError {
    SqlError { message: format!("{}: {broken}", ended_because(CAME_FIRST)), ..broken }
}
