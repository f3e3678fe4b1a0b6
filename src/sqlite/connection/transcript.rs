//! The *transcript* of a transaction that has no write slot: its statements, their inputs, and a
//! hash of all that the client was told. A *replay* runs the statements again at head. If the
//! client would be told the same, the transaction goes on there, as if it had begun there.
//!
//! A plain transaction has a transcript until its first write. A *concurrent* one also writes, to
//! pages that stay private. docs/decisions/0060-validate-by-replay.md has the reasons.
//!
//! *Invariant*: private pages are never published. A transaction that goes on after a replay has run
//! each statement at head, with the same answer. After a conflict, nothing of a replay is kept.

use rusqlite::ffi;
use xxhash_rust::xxh3::Xxh3;

use quire_base::limits;
use quire_base::memory::Held;
use quire_base::planted::{Bug, planted};
use quire_base::sql::{self, Control};
use quire_store::pages::Snapshot;

use super::super::inputs::Inputs;
use super::super::pragma;
use super::numbering::{Claim, Numbered};
use super::once::hash_value;
use super::{
    Cancel, Columns, Connection, Counters, Delivery, Ran, RowSink, STEPS_BETWEEN_CHECKS, SqlError,
    Surplus, Value, ValueRef, note_blocking,
};

const BEGIN: &str = "/* quire */ BEGIN";
const TAKE_SNAPSHOT: &str = "/* quire */ PRAGMA main.schema_version";

pub(super) struct Transcript {
    steps: Vec<Step>,
    is_concurrent: bool,
    /// Set before a plain transaction's first write, which is no part of the transcript.
    is_closed: bool,
    /// `PRAGMA defer_foreign_keys`, as a replay has found it. Each rollback resets that.
    defers_keys: bool,
    /// The session's counters at BEGIN.
    counters: Counters,
    /// Value of `Stop::checks` up to which the transcript takes more statements.
    checks_max: u64,
    bytes: usize,
    /// Below `bytes` if the client has no more memory.
    held: Held,
    /// The answer to the last step, while more rows may follow.
    hearing: Option<Hearing>,
}

struct Step {
    sql: String,
    params: Vec<Value>,
    surplus: Surplus,
    inputs: Inputs,
    claim: Option<Claim>,
    told: Told,
}

/// What a client was told about a statement.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Told {
    hash: u128,
    /// Set if the client did not get the end of the answer, but only this many parts: the columns,
    /// and each row.
    cut_after: Option<u64>,
}

#[derive(Default)]
struct Hearing {
    hash: Xxh3,
    parts: u64,
    /// Set once a part was refused.
    is_cut: bool,
}

/// Hashes an answer. In the first run it passes the answer on, and in a replay it cuts it.
struct Listener<'a> {
    hearing: &'a mut Hearing,
    client: Option<&'a mut dyn RowSink>,
    cut_after: Option<u64>,
}

impl Listener<'_> {
    fn pass_on(
        &mut self,
        part: impl FnOnce(&mut dyn RowSink) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        self.hearing.parts += 1;
        let passed = match &mut self.client {
            Some(client) => part(*client),
            None if self.cut_after == Some(self.hearing.parts) => {
                Err(SqlError::new(ffi::SQLITE_ERROR, "the client has read no further"))
            }
            None => Ok(()),
        };
        self.hearing.is_cut |= passed.is_err();
        passed
    }
}

impl RowSink for Listener<'_> {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        for column in columns.iter() {
            for text in [column.name, column.declared.unwrap_or_default()] {
                hash_value(&mut self.hearing.hash, ValueRef::Text(text.as_bytes()));
            }
        }
        self.pass_on(|client| client.columns(columns))
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        values.iter().for_each(|value| hash_value(&mut self.hearing.hash, *value));
        self.pass_on(|client| client.row(values))
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        self.client.as_mut().is_none_or(|client| client.begin(delivery))
    }

    fn is_full(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.is_full())
    }
}

/// True for an error that says nothing about the data.
fn is_stop(error: &SqlError) -> bool {
    matches!(error.primary(), ffi::SQLITE_INTERRUPT | ffi::SQLITE_TOOBIG)
}

impl Hearing {
    /// `end` is `None` if more rows follow. `wrote` has the counters of a statement that writes.
    fn told(&mut self, end: Option<Result<(), &SqlError>>, wrote: Option<Ran>) -> Told {
        let is_stopped = |end: &Result<(), &SqlError>| wrote.is_none() && end.is_err_and(is_stop);
        let Some(end) = end.filter(|end| !self.is_cut && !is_stopped(end)) else {
            return Told { hash: self.hash.digest128(), cut_after: Some(self.parts) };
        };
        if let Err(error) = end {
            self.hash.update(&error.code.to_le_bytes());
            self.hash.update(error.message.as_bytes());
        }
        if let Some(Ran { last_insert_rowid, changes, .. }) = wrote {
            self.hash.update(&last_insert_rowid.to_le_bytes());
            self.hash.update(&changes.to_le_bytes());
        }
        Told { hash: self.hash.digest128(), cut_after: None }
    }
}

/// Memory that a statement takes in a transcript.
fn bytes_of(sql: &str, params: &[Value]) -> usize {
    let bytes = params.iter().map(|value| match value.as_ref().stored() {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => size_of::<Value>() + bytes.len(),
        _ => size_of::<Value>(),
    });
    size_of::<Step>() + sql.len() + bytes.sum::<usize>()
}

/// True for a statement that a rollback does not undo, so that a replay must leave it out.
fn is_lasting(sql: &str) -> bool {
    sql::leaves_state(sql) || pragma::is_setting(sql)
}

impl Transcript {
    fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        // Without the memory, the transcript takes no further statement.
        let _ = self.held.resize(self.bytes as u64);
    }
}

impl Connection {
    /// Begins the transcript of a transaction, directly after its BEGIN.
    pub(crate) fn begin_transcript(&self, is_concurrent: bool, held: Held) {
        let checks = limits::TRANSCRIPT_STEPS_MAX / u64::from(STEPS_BETWEEN_CHECKS.unsigned_abs());
        self.link.set_private(is_concurrent);
        *self.transcript.borrow_mut() = Some(Box::new(Transcript {
            steps: Vec::new(),
            is_concurrent,
            is_closed: false,
            defers_keys: false,
            counters: self.counters(),
            checks_max: self.stop.checks() + checks,
            bytes: 0,
            held,
            hearing: None,
        }));
    }

    /// Ends the transcript. A transaction with private writes is rolled back.
    pub(crate) fn end_transcript(&self) {
        if self.transcript.take().is_some() {
            if self.link.is_private() && self.is_writing() {
                self.roll_back();
            }
            self.link.set_private(false);
        }
    }

    /// Keeps the next statement out of the transcript. The caller then ends the transcript.
    pub(crate) fn close_transcript(&self) {
        if let Some(transcript) = self.transcript.borrow_mut().as_mut() {
            transcript.is_closed = true;
        }
    }

    #[inline]
    pub(crate) fn has_transcript(&self) -> bool {
        self.transcript.borrow().is_some()
    }

    /// True when the transaction can still be replayed after this statement.
    pub(crate) fn can_transcribe(&self, sql: &str, params: &[Value]) -> bool {
        let transcript = self.transcript.borrow();
        let Some(Transcript { steps, bytes, held, checks_max, .. }) = transcript.as_deref() else {
            return false;
        };
        if is_lasting(sql) {
            // A replay would run the earlier statements with the new setting.
            return steps.is_empty() || pragma::is_harmless(sql);
        }
        held.bytes() == *bytes as u64
            && bytes + bytes_of(sql, params) <= limits::TRANSCRIPT_BYTES_MAX
            && self.stop.checks() <= *checks_max
    }

    /// Adds a statement to the transcript, if there is one. Its answer must go through
    /// [`Connection::listen`].
    pub(super) fn transcribe(
        &self,
        sql: &str,
        params: &[Value],
        surplus: Surplus,
        numbered: Option<Numbered>,
    ) {
        let mut transcript = self.transcript.borrow_mut();
        let Some(transcript) = transcript.as_mut() else { return };
        let is_outer =
            matches!(sql::control(sql), Some(Control::Begin | Control::Commit | Control::Rollback));
        transcript.hearing =
            (!transcript.is_closed && !is_outer && !is_lasting(sql)).then(Hearing::default);
        if transcript.hearing.is_none() {
            return;
        }
        let (sql, first_rowid, claim) = match numbered {
            Some(Numbered { sql, first_rowid, claim }) => (sql, Some(first_rowid), claim),
            None => (sql.to_owned(), None, None),
        };
        transcript.grow(bytes_of(&sql, params));
        // A copy, because a parameter may keep the buffer of its whole request alive.
        let params = params.iter().map(|value| value.as_ref().stored().to_value()).collect();
        let (inputs, told) = (Inputs::new(first_rowid), Told { hash: 0, cut_after: Some(0) });
        transcript.steps.push(Step { sql, params, surplus, inputs, claim, told });
    }

    /// Runs the last statement of the transcript, or its next slice. `work` returns `None` if more
    /// rows follow.
    pub(super) fn listen(
        &self,
        sink: &mut dyn RowSink,
        work: impl FnOnce(&mut dyn RowSink) -> Result<Option<Ran>, SqlError>,
    ) -> Result<Option<Ran>, SqlError> {
        let heard = self.transcript.borrow_mut().take_if(|it| it.hearing.is_some());
        let Some(mut transcript) = heard else { return work(sink) };
        let Transcript { steps, hearing: Some(hearing), .. } = &mut *transcript else {
            return work(sink);
        };
        let Some(step) = steps.last_mut() else { return work(sink) };
        let bytes_before = step.inputs.bytes();
        let mut listener = Listener { hearing, client: Some(sink), cut_after: None };
        let ran = step.inputs.supply(|| work(&mut listener));
        let end = ran.as_ref().map(|ran| ran.map(drop)).transpose();
        step.told = hearing.told(end, self.ran.get());
        let more = step.inputs.bytes() - bytes_before;
        transcript.grow(more);
        *self.transcript.borrow_mut() = Some(transcript);
        ran
    }

    /// Notes that the last statement of the transcript could not begin.
    pub(super) fn note_refusal(&self, error: SqlError) -> SqlError {
        if let Some(Transcript { steps, hearing: Some(hearing), .. }) =
            self.transcript.borrow_mut().as_deref_mut()
            && let Some(step) = steps.last_mut()
        {
            step.told = hearing.told(Some(Err(&error)), None);
        }
        error
    }

    /// Moves the transaction to head. Returns false for a conflict.
    ///
    /// A concurrent transaction must hold the write slot. Afterwards it is a plain one without a
    /// transcript, or it is rolled back. A plain transaction stays at its snapshot if this fails.
    pub(crate) fn replay(&self, cancel: &Cancel) -> Result<bool, SqlError> {
        let replayed = self.stop.watch(cancel, || self.replay_or_undo());
        self.after_replay();
        match self.within_time(replayed) {
            Err(error) if error.primary() == ffi::SQLITE_TOOBIG => Ok(false),
            replayed => replayed,
        }
    }

    /// Like [`Connection::replay`]. Returns `None` if it takes too many steps: call that one next.
    pub(crate) fn try_short_replay(&self, cancel: &Cancel) -> Option<Result<bool, SqlError>> {
        self.within_budget(cancel, || self.replay_or_undo()).inspect(|_| self.after_replay())
    }

    fn after_replay(&self) {
        self.transcript.borrow_mut().take_if(|it| it.is_concurrent || self.is_autocommit());
        if self.is_autocommit() {
            self.link.set_private(false);
        }
    }

    fn replay_or_undo(&self) -> Result<bool, SqlError> {
        note_blocking();
        let Some(mut transcript) = self.transcript.take() else { return Ok(false) };
        let counters = self.counters();
        let (replayed, is_open) = match self.begin_again(&mut transcript) {
            Ok(snapshot) => match self.run_again(&mut transcript.steps) {
                Ok(true) => (Ok(true), true),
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

    fn run_again(&self, steps: &mut [Step]) -> Result<bool, SqlError> {
        for (number, step) in steps.iter_mut().enumerate() {
            let Step { sql, params, surplus, inputs, claim, told } = step;
            if told.cut_after == Some(0) {
                continue;
            }
            if let Some(claim) = claim
                && !self.claim(sql, claim)?
            {
                return Ok(false);
            }
            let mut hearing = Hearing::default();
            let mut listener =
                Listener { hearing: &mut hearing, client: None, cut_after: told.cut_after };
            inputs.rewind();
            let ran = inputs.supply(|| self.step_text(sql, params, *surplus, &mut listener));
            let is_equal = hearing.told(Some(ran.as_ref().map(drop)), self.ran.get()) == *told;
            let is_equal = is_equal || number == 0 && planted(Bug::AnswerNotCompared);
            match ran {
                _ if is_equal && !self.is_autocommit() => {}
                Err(error)
                    if is_stop(&error)
                        || error.undoes()
                        || error.primary() == ffi::SQLITE_CORRUPT =>
                {
                    return Err(error);
                }
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Gives a transaction that has only read its snapshot and its savepoints again.
    fn go_back(
        &self,
        transcript: &mut Transcript,
        snapshot: Option<Snapshot>,
    ) -> Result<(), SqlError> {
        self.begin_again(transcript)?;
        self.stop.uncounted(|| {
            let read = || self.run_own_statement(TAKE_SNAPSHOT, |it| it.exists([]));
            self.link.beginning_on(snapshot, read)?;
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
