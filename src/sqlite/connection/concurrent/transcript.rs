//! Records the *transcript* of a transaction that has no write slot: its statements, their inputs,
//! and a hash of each answer. [`super::replay`] runs a transcript again.
//!
//! A plain transaction has a transcript until its first write. A *concurrent* one also records its
//! writes, which go to pages that stay private in SQLite's cache.
//!
//! *Invariant*: private pages are never published. If the transcript ends without a replay, they
//! are rolled back.

use std::cell::RefCell;
use std::sync::Arc;

use quire_base::limits;
use quire_base::memory::Reservation;
use quire_base::sql::{self, Control, Verb};

use super::answer_hash::{AnswerHash, AnswerHasher};
use super::targets::{NumberedInsert, RowidClaim};
use crate::sqlite::connection::{
    Connection, ExecSummary, ExtraParams, RowSink, SessionCounters, SqlError, SqlText, Value,
    ValueRef,
};
use crate::sqlite::inputs::Inputs;
use crate::sqlite::pragma;
use crate::sqlite::stop::STEPS_BETWEEN_CHECKS;

/// The record of one transaction. Only the fields that a replay needs are visible to it.
pub(crate) struct Transcript {
    pub steps: Vec<TranscriptStep>,
    pub is_concurrent: bool,
    /// Set if more statements will follow the replay. They may rely on the order of rowids.
    pub expects_more: bool,
    /// The version on which the statements have run first. It is known once a replay has begun.
    pub snapshot: Option<u64>,
    /// How many of the first loaded pages are unchanged at head. `None` if the schema differs.
    pub unchanged_pages: Option<usize>,
    /// `PRAGMA defer_foreign_keys`, as a replay has found it. Each rollback resets that setting.
    pub defers_foreign_keys: bool,
    /// The session's counters at BEGIN.
    pub counters: SessionCounters,
    /// Set before a plain transaction's first write, which is no part of the transcript.
    is_closed: bool,
    /// Work limit: no statement is added once `StopCheck::checks` exceeds this.
    checks_max: u64,
    /// Memory that the steps take.
    bytes: usize,
    /// Memory that is charged to the client. Less than `bytes` if the client is at its limit.
    held: Reservation,
    /// Hashes the answer of the last step. `None` while a statement runs that is not recorded.
    hasher: Option<AnswerHasher>,
}

/// One statement of a transcript.
pub(crate) struct TranscriptStep {
    /// The text as it ran. For an INSERT with reserved rowids, that is the rewritten text.
    pub sql: Arc<str>,
    pub params: Vec<Value>,
    pub extra_params: ExtraParams,
    /// The time, random bytes and rowids that the statement got.
    pub inputs: Inputs,
    /// The reserved rowids of an INSERT.
    pub claim: Option<RowidClaim>,
    pub answer: AnswerHash,
    /// Number of [loaded pages](crate::sqlite::concurrent::loaded) at its end. `None` if it had no
    /// snapshot.
    pub pages: Option<usize>,
}

impl Transcript {
    /// Charges `bytes` more to the client.
    fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        // If the client lacks the memory, `has_room_for` refuses the next statement.
        let _ = self.held.resize(self.bytes as u64);
    }

    fn has_room_for(&self, sql: &str, params: &[Value]) -> bool {
        let is_charged = self.held.bytes() == self.bytes as u64;
        is_charged && self.bytes + bytes_of(sql, params) <= limits::TRANSCRIPT_BYTES_MAX
    }

    /// Runs the last step with its inputs, or fetches its next rows. Updates its answer's hash.
    fn run_last_step(
        &mut self,
        sink: &mut dyn RowSink,
        connection: &Connection,
        work: impl FnOnce(&mut dyn RowSink) -> Result<Option<ExecSummary>, SqlError>,
    ) -> Result<Option<ExecSummary>, SqlError> {
        let Some(hasher) = &mut self.hasher else { return work(sink) };
        debug_assert!(!self.steps.is_empty(), "a hasher is made only together with a step");
        let Some(step) = self.steps.last_mut() else { return work(sink) };

        let bytes_before = step.inputs.bytes();
        let mut hashing = hasher.forwarding_to(sink);
        let ran = step.inputs.supply(|| work(&mut hashing));

        step.answer = hasher.digest(ran.as_ref(), connection.last_write.get());
        step.pages = connection.link.holds_version().then(|| connection.link.loaded.count());

        // The inputs keep the random bytes that the statement has drawn.
        let drawn = step.inputs.bytes() - bytes_before;
        self.grow(drawn);
        ran
    }
}

/// Holds the transcript of a connection's open transaction, if it has one, and writes to it.
#[derive(Default)]
pub(crate) struct Transcriber {
    transcript: RefCell<Option<Box<Transcript>>>,
}

impl Transcriber {
    /// Removes the transcript. Until it is put back, nothing is recorded, and a rollback does not
    /// end it.
    pub(crate) fn take(&self) -> Option<Box<Transcript>> {
        self.transcript.take()
    }

    pub(crate) fn put(&self, transcript: Box<Transcript>) {
        *self.transcript.borrow_mut() = Some(transcript);
    }

    /// True if there is a transcript, and it passes `test`.
    #[inline]
    pub(crate) fn has(&self, test: impl FnOnce(&Transcript) -> bool) -> bool {
        self.transcript.borrow().as_deref().is_some_and(test)
    }

    /// Adds a statement that is about to run, and takes the claim of its rowids from `numbered`.
    /// Returns false if the statement is not recorded. Otherwise it must run through
    /// [`Transcriber::run_step`].
    pub(crate) fn add_step(
        &self,
        sql: SqlText<'_>,
        params: &[Value],
        extra_params: ExtraParams,
        numbered: Option<&mut NumberedInsert>,
    ) -> bool {
        let mut transcript = self.transcript.borrow_mut();
        let Some(transcript) = transcript.as_mut() else { return false };

        // A replay has its own BEGIN, and must leave the transaction open. Savepoints are recorded.
        let begins_or_ends =
            matches!(sql.control(), Some(Control::Begin | Control::Commit | Control::Rollback));
        if transcript.is_closed || begins_or_ends || outlasts_rollback(sql) {
            transcript.hasher = None;
            return false;
        }

        let mut step = TranscriptStep {
            sql: numbered.as_ref().map_or_else(|| sql.text.into(), |numbered| numbered.sql.clone()),
            // A copy, because a parameter may keep the buffer of its whole request alive.
            params: params.iter().map(|value| value.as_ref().stored().to_value()).collect(),
            extra_params,
            inputs: Inputs::new(None),
            claim: None,
            answer: AnswerHash::NOTHING,
            pages: None,
        };
        if let Some(numbered) = numbered {
            step.inputs = Inputs::new(Some(numbered.first_rowid));
            step.claim = numbered.claim.take();
        }

        transcript.grow(bytes_of(&step.sql, params));
        transcript.steps.push(step);
        transcript.hasher = Some(AnswerHasher::default());
        true
    }

    /// Calls `work`, which runs a statement or fetches its next rows, and returns `None` if more
    /// follow. If the statement is recorded, hashes what `sink` gets.
    pub(crate) fn run_step(
        &self,
        sink: &mut dyn RowSink,
        connection: &Connection,
        work: impl FnOnce(&mut dyn RowSink) -> Result<Option<ExecSummary>, SqlError>,
    ) -> Result<Option<ExecSummary>, SqlError> {
        // The transcript leaves its cell meanwhile, because a rollback in `work` uses that cell.
        let recording = self.transcript.borrow_mut().take_if(|it| it.hasher.is_some());
        let Some(mut transcript) = recording else { return work(sink) };

        let ran = transcript.run_last_step(sink, connection, work);
        self.put(transcript);
        ran
    }

    /// Records `error` as the answer of a statement that could not begin.
    pub(crate) fn record_refusal(&self, error: &SqlError) {
        if let Some(transcript) = self.transcript.borrow_mut().as_deref_mut()
            && let Some(hasher) = &mut transcript.hasher
            && let Some(step) = transcript.steps.last_mut()
        {
            step.answer = hasher.digest(Err(error), None);
        }
    }
}

/// The session's interface to the transcript.
impl Connection {
    /// Begins the transcript of a transaction, directly after its BEGIN. `held` takes the charge
    /// for its memory.
    pub(crate) fn begin_transcript(&self, is_concurrent: bool, held: Reservation) {
        self.link.set_private(is_concurrent);

        // Other writers wait for a replay, so the work that it repeats has a limit.
        let checks = limits::TRANSCRIPT_STEPS_MAX / u64::from(STEPS_BETWEEN_CHECKS.unsigned_abs());
        self.transcriber.put(Box::new(Transcript {
            steps: Vec::new(),
            is_concurrent,
            expects_more: false,
            snapshot: None,
            unchanged_pages: None,
            defers_foreign_keys: false,
            counters: self.counters(),
            is_closed: false,
            checks_max: self.stop.checks() + checks,
            bytes: 0,
            held,
            hasher: None,
        }));
    }

    /// Ends the transcript. A transaction with private writes is rolled back.
    pub(crate) fn end_transcript(&self) {
        if self.transcriber.take().is_none() {
            return;
        }

        // No replay has checked these writes. They must be gone before the connection may publish.
        if self.link.is_private() && self.is_writing() {
            self.roll_back();
        }
        self.link.set_private(false);
    }

    /// Stops the recording of a plain transaction, because a write comes next. Returns true if the
    /// transcript is kept, so that a replay can take the transaction to head if SQLite refuses that
    /// write. The caller then ends the transcript after the write.
    pub(crate) fn close_transcript(&self) -> bool {
        if self.link.is_private() {
            // A concurrent transaction records its writes, too.
            return false;
        }
        if !self.is_replay_short() {
            self.end_transcript();
        }
        let mut transcript = self.transcriber.transcript.borrow_mut();
        let Some(transcript) = transcript.as_mut() else { return false };
        transcript.is_closed = true;
        true
    }

    #[inline]
    pub(crate) fn has_transcript(&self) -> bool {
        self.transcriber.has(|_| true)
    }

    /// True if the work so far is small enough to be replayed while other writers wait.
    pub(crate) fn is_replay_short(&self) -> bool {
        self.transcriber.has(|transcript| self.stop.checks() <= transcript.checks_max)
    }

    /// Records that more statements will follow the replay. They may rely on the order of rowids.
    pub(crate) fn expect_more(&self) {
        if let Some(transcript) = self.transcriber.transcript.borrow_mut().as_mut() {
            transcript.expects_more = true;
        }
    }

    /// True if `sql` changes a setting, so that a replay would run the earlier statements
    /// differently.
    pub(crate) fn would_change_replay(&self, sql: SqlText<'_>) -> bool {
        let has_steps = self.transcriber.has(|transcript| !transcript.steps.is_empty());
        has_steps && outlasts_rollback(sql) && !pragma::is_harmless(sql.text)
    }

    /// True when the transcript has room for this statement.
    pub(crate) fn can_transcribe(&self, sql: &str, params: &[Value]) -> bool {
        self.is_replay_short()
            && self.transcriber.has(|transcript| transcript.has_room_for(sql, params))
    }
}

/// True for a statement that a rollback does not undo, so that a replay must leave it out.
fn outlasts_rollback(sql: SqlText<'_>) -> bool {
    matches!(sql.verb, Verb::Pragma | Verb::Explain | Verb::Create | Verb::Attach)
        && (sql::leaves_state(sql.text)
            || pragma::is_setting(sql.text)
            || quire_schema::foreign_keys_switch(sql.text).is_some())
}

/// Returns the memory that a statement takes in a transcript.
fn bytes_of(sql: &str, params: &[Value]) -> usize {
    let sizes = params.iter().map(|value| match value.as_ref().stored() {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => size_of::<Value>() + bytes.len(),
        _ => size_of::<Value>(),
    });
    size_of::<TranscriptStep>() + sql.len() + sizes.sum::<usize>()
}
