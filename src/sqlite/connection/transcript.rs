//! The *transcript* of a transaction that has no write slot: its statements, their inputs, and a
//! hash of all that the client was told.

use std::sync::Arc;

use quire_base::limits;
use quire_base::memory::Held;
use quire_base::sql::{self, Control};

use super::super::inputs::Inputs;
use super::super::pragma;
use super::answer_hash::{AnswerHash, AnswerHasher, Listener};
use super::targets::{Claim, Numbered};
use super::{
    Connection, Counters, Ran, RowSink, STEPS_BETWEEN_CHECKS, SqlError, Surplus, Value, ValueRef,
};

pub(super) struct Transcript {
    pub steps: Vec<Step>,
    pub is_concurrent: bool,
    /// Set before a plain transaction's first write, which is no part of the transcript.
    pub is_closed: bool,
    /// Set if more statements will follow the replay. They may rely on the order of rowids.
    pub goes_on: bool,
    /// The version on which the statements have run first. It is known once a replay has begun.
    pub snapshot: Option<u64>,
    /// `PRAGMA defer_foreign_keys`, as a replay has found it. Each rollback resets that.
    pub defers_keys: bool,
    /// The session's counters at BEGIN.
    pub counters: Counters,
    /// Value of `Stop::checks` up to which the transcript takes more statements.
    pub checks_max: u64,
    pub bytes: usize,
    /// Below `bytes` if the client has no more memory.
    pub held: Held,
    /// The answer to the last step, while more rows may follow.
    pub hearing: Option<AnswerHasher>,
}

pub(super) struct Step {
    pub sql: Arc<str>,
    pub params: Vec<Value>,
    pub surplus: Surplus,
    pub inputs: Inputs,
    pub claim: Option<Claim>,
    pub told: AnswerHash,
}

/// Memory that a statement takes in a transcript.
pub(super) fn bytes_of(sql: &str, params: &[Value]) -> usize {
    let bytes = params.iter().map(|value| match value.as_ref().stored() {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => size_of::<Value>() + bytes.len(),
        _ => size_of::<Value>(),
    });
    size_of::<Step>() + sql.len() + bytes.sum::<usize>()
}

impl Transcript {
    pub(super) fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        // Without the memory, the transcript takes no further statement.
        let _ = self.held.resize(self.bytes as u64);
    }
}

/// True for a statement that a rollback does not undo, so that a replay must leave it out.
fn is_lasting(sql: &str) -> bool {
    sql::leaves_state(sql)
        || pragma::is_setting(sql)
        || quire_schema::foreign_keys_switch(sql).is_some()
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
            goes_on: false,
            snapshot: None,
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

    /// Comes before a write. Returns true if it is the first of a plain transaction, which a replay
    /// may take to head. The write is no part of the transcript, and the caller ends that afterwards.
    pub(crate) fn close_transcript(&self) -> bool {
        if self.link.is_private() {
            return false;
        }
        if !self.is_replay_short() {
            self.end_transcript();
        }
        self.transcript.borrow_mut().as_mut().map(|it| it.is_closed = true).is_some()
    }

    #[inline]
    pub(crate) fn has_transcript(&self) -> bool {
        self.transcript.borrow().is_some()
    }

    /// True when other writers may wait for a replay of the statements so far.
    pub(crate) fn is_replay_short(&self) -> bool {
        self.transcript.borrow().as_ref().is_some_and(|it| self.stop.checks() <= it.checks_max)
    }

    /// Notes that more statements will follow the replay. They may rely on the order of rowids.
    pub(crate) fn expect_more(&self) {
        if let Some(transcript) = self.transcript.borrow_mut().as_mut() {
            transcript.goes_on = true;
        }
    }

    /// True for a setting with which a replay would run the earlier statements.
    pub(crate) fn would_change_replay(&self, sql: &str) -> bool {
        let has_steps = self.transcript.borrow().as_ref().is_some_and(|it| !it.steps.is_empty());
        has_steps && is_lasting(sql) && !pragma::is_harmless(sql)
    }

    /// True when the transcript has room for this statement.
    pub(crate) fn can_transcribe(&self, sql: &str, params: &[Value]) -> bool {
        let fits = |it: &Transcript| {
            it.held.bytes() == it.bytes as u64
                && it.bytes + bytes_of(sql, params) <= limits::TRANSCRIPT_BYTES_MAX
        };
        self.is_replay_short() && self.transcript.borrow().as_deref().is_some_and(fits)
    }

    /// Adds a statement to the transcript, and takes its claim. Returns false if the statement
    /// belongs into no transcript. Otherwise it must run through [`Connection::listen`].
    pub(super) fn transcribe(
        &self,
        sql: &str,
        params: &[Value],
        surplus: Surplus,
        numbered: &mut Option<Numbered>,
    ) -> bool {
        let mut transcript = self.transcript.borrow_mut();
        let Some(transcript) = transcript.as_mut() else { return false };
        let is_outer =
            matches!(sql::control(sql), Some(Control::Begin | Control::Commit | Control::Rollback));
        transcript.hearing =
            (!transcript.is_closed && !is_outer && !is_lasting(sql)).then(AnswerHasher::default);
        if transcript.hearing.is_none() {
            return false;
        }

        let sql = numbered.as_ref().map_or_else(|| sql.into(), |it| it.sql.clone());
        let inputs = Inputs::new(numbered.as_ref().map(|it| it.first_rowid));
        let claim = numbered.as_mut().and_then(|it| it.claim.take());
        transcript.grow(bytes_of(&sql, params));
        // A copy, because a parameter may keep the buffer of its whole request alive.
        let params = params.iter().map(|value| value.as_ref().stored().to_value()).collect();
        let told = AnswerHash { cut_after: Some(0), ..AnswerHash::default() };
        transcript.steps.push(Step { sql, params, surplus, inputs, claim, told });
        true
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
}
