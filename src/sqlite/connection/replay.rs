//! Writes the [`Transcript`] of a transaction. A *replay* runs its statements again at head. If the
//! client would be told the same, the transaction goes on there, as if it had begun there.
//!
//! A plain transaction has a transcript until its first write. A *concurrent* one also writes, to
//! pages that stay private. docs/decisions/0060-validate-by-replay.md has the reasons.
//!
//! *Invariant*: private pages are never published. A transaction that goes on after a replay has run
//! each statement at head, with the same answer. After a conflict, nothing of a replay is kept.

use rusqlite::ffi;

use quire_base::planted::{Bug, planted};
use quire_base::sql;
use quire_store::pages::Snapshot;

use super::super::inputs::ReplayTime;
use super::answer_hash::{AnswerHasher, Listener, is_stop};
use super::targets::Standing;
use super::transcript::{Step, Transcript};
use super::{Cancel, Connection, SqlError, note_blocking};

const BEGIN: &str = "/* quire */ BEGIN";

/// Who has held the write slot since a transaction began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Company {
    None,
    OtherWriters,
}

/// How a replay runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Run {
    /// With the original times, which no other writer can contradict.
    Plain,
    /// With the original times, although other writers came later. It counts as overtaken.
    Backdated,
    /// With the present time.
    Now,
}

/// Result of a replay.
#[derive(Debug)]
pub(crate) enum Replayed {
    /// The client would be told the same, so the transaction goes on at head.
    Equal,
    Conflict,
    /// A statement that has succeeded before now breaks this constraint.
    Violation(SqlError),
}

impl Replayed {
    pub(crate) fn is_equal(&self) -> bool {
        matches!(self, Replayed::Equal)
    }
}

impl Connection {
    /// Moves the transaction to head.
    ///
    /// A concurrent transaction must hold the write slot. Afterwards it is a plain one without a
    /// transcript, or it is rolled back. A plain transaction stays at its snapshot if this fails.
    pub(crate) fn replay(&self, company: Company, cancel: &Cancel) -> Result<Replayed, SqlError> {
        let replayed = self.stop.watch(cancel, || self.replay_or_undo(company));
        self.after_replay();
        match self.within_time(replayed) {
            Err(error) if error.primary() == ffi::SQLITE_TOOBIG => Ok(Replayed::Conflict),
            replayed => replayed,
        }
    }

    /// Like [`Connection::replay`]. Returns `None` if it takes too many steps: call that one next.
    pub(crate) fn try_short_replay(
        &self,
        company: Company,
        cancel: &Cancel,
    ) -> Option<Result<Replayed, SqlError>> {
        self.within_budget(cancel, || self.replay_or_undo(company)).inspect(|_| self.after_replay())
    }

    fn after_replay(&self) {
        self.transcript.borrow_mut().take_if(|it| it.is_concurrent || self.is_autocommit());
        if self.is_autocommit() {
            self.link.set_private(false);
        }
    }

    fn replay_or_undo(&self, company: Company) -> Result<Replayed, SqlError> {
        note_blocking();
        let Some(mut transcript) = self.transcript.take() else { return Ok(Replayed::Conflict) };
        transcript.snapshot = transcript.snapshot.or(self.link.held().map(|held| held.version));
        let counters = self.counters();
        let (replayed, is_open) = match self.begin_again(&mut transcript) {
            Ok(snapshot) => match self.run_in_time(&mut transcript, company) {
                Ok(Replayed::Equal) => (Ok(Replayed::Equal), true),
                failed if transcript.is_concurrent => (failed, false),
                failed => match self.go_back(&mut transcript, snapshot) {
                    Ok(()) => (failed, true),
                    Err(error) => (Err(error), false),
                },
            },
            Err(error) => (Err(error), false),
        };
        let replayed = replayed.map_err(|error| self.explain(error));
        if !is_open {
            self.roll_back();
        }
        self.seed(&counters);
        *self.transcript.borrow_mut() = Some(transcript);
        replayed
    }

    /// Rolls back, and begins a plain transaction. Returns the snapshot of the old one.
    fn begin_again(&self, transcript: &mut Transcript) -> Result<Option<Snapshot>, SqlError> {
        self.query.take();
        let defers_keys = self.stop.uncounted(|| self.defers_keys());
        let snapshot = self.link.taking_snapshot(|| self.stop.uncounted(|| self.roll_back()));
        // With pages that are still private, this fails.
        self.stop.uncounted(|| self.run_own_statement(BEGIN, |it| it.execute([])))?;
        self.link.set_private(false);
        transcript.defers_keys |= defers_keys?;
        self.stop.uncounted(|| self.defer_keys(transcript.defers_keys))?;
        self.seed(&transcript.counters);
        Ok(snapshot)
    }

    /// Runs the statements with times that SQLite could have given them. They must not go back in
    /// time behind another writer: a bid would count after the auction has closed, and the newest
    /// row would not be the last.
    fn run_in_time(
        &self,
        transcript: &mut Transcript,
        company: Company,
    ) -> Result<Replayed, SqlError> {
        let mut times = transcript.steps.iter().filter_map(|step| step.inputs.original_time());
        let Some(first) = times.next().filter(|_| company == Company::OtherWriters) else {
            return self.run_again(transcript, Run::Plain);
        };
        // The present would make several times equal: a stored duration would be 0, and rows would
        // lose their order. A plain transaction has only read, so any such change shows.
        let may_move = !transcript.is_concurrent || times.all(|time| time == first);

        if transcript.is_concurrent && !transcript.goes_on && !self.is_behind_clock(transcript) {
            let replayed = self.run_again(transcript, Run::Backdated)?;
            if replayed.is_equal() || !may_move {
                return Ok(replayed);
            }
            self.begin_again(transcript)?;
        }
        if may_move { self.run_again(transcript, Run::Now) } else { Ok(Replayed::Conflict) }
    }

    fn run_again(&self, transcript: &mut Transcript, run: Run) -> Result<Replayed, SqlError> {
        let time = if run == Run::Now { ReplayTime::Present } else { ReplayTime::Original };
        let mut schema_version = None;
        let mut is_overtaken = run == Run::Backdated;
        for (number, step) in transcript.steps.iter_mut().enumerate() {
            if step.told.cut_after == Some(0) {
                continue;
            }
            if let Some(claim) = &mut step.claim {
                match self.claim(&step.sql, claim, &mut schema_version)? {
                    Standing::Largest => {}
                    Standing::Overtaken => is_overtaken = true,
                    Standing::Lost => return Ok(Replayed::Conflict),
                }
            }
            let is_compared = number > 0 || !planted(Bug::AnswerNotCompared);
            match self.run_step_again(step, time, is_compared)? {
                Replayed::Equal => {}
                different => return Ok(different),
            }
        }

        if is_overtaken && (transcript.goes_on || self.order_matters(transcript)?) {
            return Ok(Replayed::Conflict);
        }
        Ok(Replayed::Equal)
    }

    fn run_step_again(
        &self,
        step: &mut Step,
        time: ReplayTime,
        is_compared: bool,
    ) -> Result<Replayed, SqlError> {
        let Step { sql, params, surplus, inputs, told, .. } = step;
        let mut hearing = AnswerHasher::default();
        let mut listener =
            Listener { hearing: &mut hearing, client: None, cut_after: told.cut_after };
        inputs.rewind(time);
        let ran = inputs.supply(|| self.step_text(sql, params, *surplus, &mut listener));

        let told_now = hearing.told(Some(ran.as_ref().map(drop)), self.ran.get());
        if (told_now == *told || !is_compared) && !self.is_autocommit() {
            return Ok(Replayed::Equal);
        }
        let Err(error) = ran else { return Ok(Replayed::Conflict) };
        if is_stop(&error) || error.undoes() || error.primary() == ffi::SQLITE_CORRUPT {
            // These errors say nothing about other writers.
            return Err(error);
        }
        if error.primary() == ffi::SQLITE_CONSTRAINT && !told.has_failed {
            return Ok(Replayed::Violation(error));
        }
        Ok(Replayed::Conflict)
    }

    /// Gives a transaction that has only read its snapshot and its savepoints again.
    fn go_back(
        &self,
        transcript: &mut Transcript,
        snapshot: Option<Snapshot>,
    ) -> Result<(), SqlError> {
        self.begin_again(transcript)?;
        self.stop.uncounted(|| {
            self.link.beginning_on(snapshot, || self.read_schema_version())?;
            for step in transcript.steps.iter().filter(|it| sql::control(&it.sql).is_some()) {
                match self.internally(&step.sql) {
                    // It names no savepoint, and has failed before.
                    Err(error) if error.code == ffi::SQLITE_ERROR => {}
                    done => done?,
                }
            }
            Ok(())
        })
    }
}
