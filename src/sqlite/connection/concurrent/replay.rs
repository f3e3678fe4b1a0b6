//! A *replay* runs the recorded statements of a transaction, its [`Transcript`], again at head. If
//! the client would get the same answers, the transaction continues as if it had begun at head.
//!
//! `member/session/replay.rs` decides when that happens, and describes the whole path of a
//! concurrent transaction. docs/decisions/0060-validate-by-replay.md has the reasons.
//!
//! *Invariant*: a concurrent transaction's private pages are never published. A replay succeeds
//! only if each statement gives the same answer at head; queries on unchanged pages are skipped.
//! After a conflict, nothing of a replay is kept.

use rusqlite::ffi;

use quire_base::planted::{Bug, planted};
use quire_base::sql::{self, Verb};
use quire_store::pages::Snapshot;

use super::answer_hash::{AnswerHasher, is_stop};
use super::targets::ClaimStatus;
use super::transcript::{Transcript, TranscriptStep};
use crate::sqlite::connection::{
    Cancel, Connection, SqlError, SqlText, StepBudget, check_may_block,
};
use crate::sqlite::inputs::ReplayTime;
use crate::sqlite::link::schema_cookie;

const BEGIN: &str = "/* quire */ BEGIN";

/// Whether any other writer has held the write slot since a transaction began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherWriters {
    None,
    Some,
}

/// Result of a replay.
#[derive(Debug)]
pub(crate) enum ReplayResult {
    /// The client would get the same answers, so the transaction continues at head.
    Equal,
    /// An answer has changed, a reserved rowid is lost, or the order of rowids or times is wrong.
    Conflict,
    /// A statement that has succeeded before now breaks this constraint.
    Violation(SqlError),
}

impl ReplayResult {
    pub(crate) fn is_equal(&self) -> bool {
        matches!(self, ReplayResult::Equal)
    }
}

impl Connection {
    /// Moves the transaction to head.
    ///
    /// A concurrent transaction must hold the write slot. Afterwards it is a plain one without a
    /// transcript, or it is rolled back. A plain transaction stays at its snapshot if this fails.
    ///
    /// If the step budget runs out, the caller must replay again: the private writes are gone.
    pub(crate) fn replay(
        &self,
        writers: OtherWriters,
        budget: StepBudget,
        cancel: &Cancel,
    ) -> Result<ReplayResult, SqlError> {
        let replayed = self.with_budget(budget, cancel, || self.replay_transcript(writers));
        if replayed.as_ref().is_err_and(SqlError::is_over_budget) {
            return replayed;
        }
        self.after_replay();

        match replayed {
            // A value that is too large only at head has changed since the first run.
            Err(error) if error.primary() == ffi::SQLITE_TOOBIG => Ok(ReplayResult::Conflict),
            replayed => replayed,
        }
    }

    fn replay_transcript(&self, writers: OtherWriters) -> Result<ReplayResult, SqlError> {
        check_may_block();

        // The replay takes the transcript, so that its own rollbacks do not end it.
        let Some(mut transcript) = self.transcriber.take() else {
            return Ok(ReplayResult::Conflict);
        };
        let replayed = Replay { connection: self, transcript: &mut transcript }.run(writers);
        self.transcriber.put(transcript);
        replayed
    }

    /// Drops the transcript, unless it belongs to a plain transaction that is still open. Such a
    /// transaction may be replayed again after its wait for the slot.
    fn after_replay(&self) {
        if self.transcriber.has(|transcript| transcript.is_concurrent || self.is_autocommit()) {
            drop(self.transcriber.take());
        }
        if self.is_autocommit() {
            self.link.set_private(false);
        }
    }
}

/// One replay of a transcript.
struct Replay<'a> {
    connection: &'a Connection,
    transcript: &'a mut Transcript,
}

/// What is left of a transaction after its replay.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TransactionRemains {
    /// It is open: at head, or on its old snapshot again.
    Open,
    /// It must be rolled back.
    Nothing,
}

impl Replay<'_> {
    /// Replays the transaction, and undoes the replay unless it is equal.
    fn run(mut self, writers: OtherWriters) -> Result<ReplayResult, SqlError> {
        let connection = self.connection;
        debug_assert!(
            !self.transcript.is_concurrent || connection.link.may_write(),
            "only the holder of the slot replays writes"
        );

        // Only at the first replay does the connection still hold the version that the client read.
        if self.transcript.snapshot.is_none() {
            self.transcript.snapshot = connection.link.held().map(|held| held.version);
        }
        let counters = connection.counters();

        let (replayed, remains) = self.attempt(writers);
        let replayed = replayed.map_err(|error| connection.add_details(error));
        if remains == TransactionRemains::Nothing {
            connection.roll_back();
        }

        // The client knows of only one run, so `changes()` and the like must not count the second.
        connection.set_counters(&counters);
        connection.has_scanned.set(false);
        replayed
    }

    /// Begins the transaction again at head, and runs its statements there.
    fn attempt(
        &mut self,
        writers: OtherWriters,
    ) -> (Result<ReplayResult, SqlError>, TransactionRemains) {
        let was_private = self.connection.link.is_private();
        let old_snapshot = match self.begin_again() {
            Ok(snapshot) => snapshot,
            Err(error) => return (Err(error), TransactionRemains::Nothing),
        };

        // Only a concurrent transaction is sure to hold the slot, so that head stays as it is.
        if was_private && let Some(old) = &old_snapshot {
            self.transcript.unchanged_pages = self.count_unchanged_pages(old);
        }

        let replayed = self.run_with_timestamps(writers);
        if matches!(replayed, Ok(ReplayResult::Equal)) {
            return (replayed, TransactionRemains::Open);
        }
        if self.transcript.is_concurrent {
            // Its private writes are gone, and those of the replay must not be kept.
            return (replayed, TransactionRemains::Nothing);
        }

        // As in SQLite, a plain transaction can still read its snapshot after a refused write.
        match self.go_back(old_snapshot) {
            Ok(()) => (replayed, TransactionRemains::Open),
            Err(error) => (Err(error), TransactionRemains::Nothing),
        }
    }

    /// Must be called before the first read at head, which empties SQLite's cache.
    fn count_unchanged_pages(&self, old: &Snapshot) -> Option<usize> {
        let link = &self.connection.link;
        let has_same_schema = schema_cookie(old).ok()? == link.newest_schema().ok()?;
        has_same_schema.then(|| link.loaded.count_unchanged(old))
    }

    /// Rolls back, and begins a plain transaction with the settings and counters of the client's
    /// BEGIN. Returns the snapshot of the old transaction.
    fn begin_again(&mut self) -> Result<Option<Snapshot>, SqlError> {
        let connection = self.connection;
        let stop = &connection.stop;

        // An open query would keep the old snapshot. The rollback resets `defer_foreign_keys`.
        connection.cursor.take();
        let defers = stop.uncounted(|| connection.defers_foreign_keys());
        let snapshot =
            connection.link.detach_snapshot(|| stop.uncounted(|| connection.roll_back()));

        // If the rollback has failed, this BEGIN fails too, and the pages stay private.
        stop.uncounted(|| connection.run_own_statement(BEGIN, |begin| begin.execute([])))?;
        debug_assert!(!connection.is_writing(), "private pages are never published");
        connection.link.set_private(false);

        self.transcript.defers_foreign_keys |= defers?;
        stop.uncounted(|| connection.defer_foreign_keys(self.transcript.defers_foreign_keys))?;
        connection.set_counters(&self.transcript.counters);
        Ok(snapshot)
    }

    /// Runs the statements with their original timestamps, or else with the current time. A
    /// timestamp must not precede that of an earlier commit: a bid could count after its auction
    /// has closed.
    fn run_with_timestamps(&mut self, writers: OtherWriters) -> Result<ReplayResult, SqlError> {
        let transcript = &*self.transcript;
        let mut times = transcript.steps.iter().filter_map(|step| step.inputs.original_time());
        let Some(first_time) = times.next() else {
            // No statement has read the clock.
            return self.run_steps(ReplayTime::Original);
        };
        if writers == OtherWriters::None {
            return self.run_steps(ReplayTime::Original);
        }

        // Using the current time would make distinct timestamps equal: a stored duration would be
        // 0. A plain transaction has only read, so there the answers would show the difference.
        let may_use_present = !transcript.is_concurrent || times.all(|time| time == first_time);
        // The old times can stay if the transaction commits now, and no other writer has read the
        // clock since. `run_steps` then checks that the order of the commits cannot matter.
        let may_backdate = transcript.is_concurrent
            && !transcript.expects_more
            && !self.connection.is_behind_clock(transcript);

        if may_backdate {
            let replayed = self.run_steps(ReplayTime::Backdated)?;
            if replayed.is_equal() || !may_use_present {
                return Ok(replayed);
            }
            self.begin_again()?;
        }
        if may_use_present {
            self.run_steps(ReplayTime::Present)
        } else {
            Ok(ReplayResult::Conflict)
        }
    }

    /// Runs all statements in order, and stops at the first difference.
    fn run_steps(&mut self, time: ReplayTime) -> Result<ReplayResult, SqlError> {
        let connection = self.connection;
        let mut schema_version = None;
        let mut is_overtaken = time == ReplayTime::Backdated;
        let mut unchanged_pages = self.transcript.unchanged_pages;

        for (number, step) in self.transcript.steps.iter_mut().enumerate() {
            if step.answer.is_nothing() {
                // The client has learned nothing from this statement.
                continue;
            }

            let sql = SqlText::new(&step.sql);
            if sql.verb == Verb::Select {
                if let Some(count) = unchanged_pages
                    && skip_query(connection, sql, step, count)?
                {
                    continue;
                }
            } else if sql.control().is_none() {
                // Later queries may see what this statement writes, and that can differ at head.
                unchanged_pages = None;
            }

            // Equal answers do not prove that a rowid is free: REPLACE would overwrite its row.
            if let Some(claim) = &mut step.claim {
                match connection.check_claim(sql, claim, &mut schema_version)? {
                    ClaimStatus::Largest => {}
                    ClaimStatus::Overtaken => is_overtaken = true,
                    ClaimStatus::Lost => return Ok(ReplayResult::Conflict),
                }
            }

            let is_compared = number > 0 || !planted(Bug::AnswerNotCompared);
            let replayed = run_step(connection, step, time, is_compared)?;
            if !replayed.is_equal() {
                return Ok(replayed);
            }
        }

        // The rows of an overtaken transaction seem older than rows that were committed before
        // them. That is a conflict if a statement may have relied on the order, or still may.
        if is_overtaken
            && (self.transcript.expects_more || connection.order_matters(self.transcript)?)
        {
            return Ok(ReplayResult::Conflict);
        }
        Ok(ReplayResult::Equal)
    }

    /// Restores the snapshot and the savepoints of a transaction that has not written.
    fn go_back(&mut self, snapshot: Option<Snapshot>) -> Result<(), SqlError> {
        let connection = self.connection;
        self.begin_again()?;

        connection.stop.uncounted(|| {
            // The first read of a transaction takes its snapshot, so any read will do.
            connection.link.begin_on_snapshot(snapshot, || connection.read_schema_version())?;

            let steps = &self.transcript.steps;
            for step in steps.iter().filter(|step| sql::control(&step.sql).is_some()) {
                match connection.execute_internal(&step.sql) {
                    // The statement names no savepoint, and has failed in its first run too.
                    Err(error) if error.code == ffi::SQLITE_ERROR => {}
                    done => done?,
                }
            }
            Ok(())
        })
    }
}

/// Returns true if a query need not run, because its answer depends only on unchanged pages. The
/// query then counts as made at head.
fn skip_query(
    connection: &Connection,
    sql: SqlText<'_>,
    step: &TranscriptStep,
    unchanged_pages: usize,
) -> Result<bool, SqlError> {
    let has_same_pages = step.pages.is_some_and(|pages| pages <= unchanged_pages);
    if !has_same_pages || step.answer.has_failed() || step.inputs.original_time().is_some() {
        return Ok(false);
    }

    connection.before_statement(sql)?;
    if !connection.link.holds_version() {
        // The query would have taken the transaction's snapshot.
        connection.read_internal(|| connection.read_schema_version())?;
    }
    // A virtual table can answer from the file's header, or from its own memory.
    if connection.footprint(&step.sql)?.is_none_or(|footprint| footprint.has_virtual_table) {
        return Ok(false);
    }
    connection.report_statement(sql, &step.params)?;
    Ok(true)
}

/// Runs one statement with its recorded inputs, and compares the answer with the client's.
fn run_step(
    connection: &Connection,
    step: &mut TranscriptStep,
    time: ReplayTime,
    is_compared: bool,
) -> Result<ReplayResult, SqlError> {
    let TranscriptStep { sql, params, extra_params: surplus, inputs, answer: original, .. } = step;
    let mut hasher = AnswerHasher::default();
    let mut sink = hasher.repeating(original);
    inputs.rewind(time);
    let sql = SqlText::new(sql);
    let ran = inputs.supply(|| connection.step_text(sql, params, *surplus, &mut sink)).map(Some);

    let answer = hasher.digest(ran.as_ref(), connection.last_write.get());
    let is_equal = answer == *original || !is_compared;
    // If the statement has ended the transaction, the next ones would commit one by one.
    if is_equal && !connection.is_autocommit() {
        return Ok(ReplayResult::Equal);
    }

    let Err(error) = ran else { return Ok(ReplayResult::Conflict) };
    if is_stop(&error) || error.may_roll_back() || error.primary() == ffi::SQLITE_CORRUPT {
        // These errors say nothing about other writers.
        return Err(error);
    }
    if error.primary() == ffi::SQLITE_CONSTRAINT && !original.has_failed() {
        return Ok(ReplayResult::Violation(error));
    }
    Ok(ReplayResult::Conflict)
}
