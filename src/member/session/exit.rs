//! The one way by which rows, counts, descriptions and errors leave a session.
//!
//! Whatever runs or prepares a statement returns a [`Draft`]. Only [`Session::deliver`] can unwrap
//! one, and it first waits for the session's [dependencies](super::dependencies).
//!
//! A protocol that gets a whole transaction in one request can *hold* the answers: it gets them
//! without a wait, buffers them, and waits once, after the write slot is free again.
//!
//! *Invariant*: an answer is delivered only when all that it depends on is applied and fresh. A
//! held one is released only then.

use quire_base::Fate;
use quire_base::planted::{Bug, planted};

use super::super::Failure;
use super::super::databases::queue::WriterKind;
use super::Session;
use super::client_transaction::RequestEnding;
use super::dependencies::UsedVersions;
use crate::sqlite::SqlError;

/// A result or an error that may reveal uncommitted data.
#[must_use]
pub(super) struct Draft<T>(T);

pub(super) type DraftResult<T> = Result<Draft<T>, Draft<Failure>>;

impl<T> Draft<T> {
    pub(super) fn new(value: T) -> Draft<T> {
        Draft(value)
    }

    pub(super) fn map<U>(self, change: fn(T) -> U) -> Draft<U> {
        Draft(change(self.0))
    }
}

impl From<Failure> for Draft<Failure> {
    fn from(failure: Failure) -> Draft<Failure> {
        Draft(failure)
    }
}

impl From<SqlError> for Draft<Failure> {
    fn from(error: SqlError) -> Draft<Failure> {
        Draft(error.into())
    }
}

/// What the caller of a session does with an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AnswerMode {
    /// The caller may send each answer at once.
    Sent,
    /// The caller buffers the answers until [`Session::release_answers`].
    Held,
    /// A wait has failed, so the held answers may show what was never committed.
    Failed { is_outcome_unknown: bool },
}

impl Session {
    // ANCHOR: deliver
    /// Ends a request. Returns its answer once the client may see it, or else the reason why not.
    /// `ending` says whether the request was meant to end the client's transaction.
    pub(super) async fn deliver<T>(
        &mut self,
        draft: DraftResult<T>,
        ending: impl FnOnce() -> RequestEnding,
    ) -> Result<T, Failure> {
        // A request id is valid for one request only.
        self.request = None;
        self.writer = WriterKind::Client;

        let result = draft.map(|Draft(answer)| answer).map_err(|Draft(failure)| failure);
        if result.is_err() {
            // An error can come from any step, and can reveal data just as a row does.
            self.collect_dependencies();
        }

        // The caller may buffer a transaction's answers and wait once, later. But a commit waits
        // now, because the next statements must know its outcome.
        let is_held = self.answers == AnswerMode::Held
            && self.in_transaction()
            && !self.dependencies.has_published();
        let waited = if is_held || self.dependencies.is_empty() {
            Ok(())
        } else {
            Box::pin(self.wait_for_dependencies()).await
        };

        self.release_if_no_transaction(result.is_err());
        let has_committed = self.dependencies.has_committed();
        self.dependencies.end_request(self.has_read_snapshot());

        let failure = match (result, waited) {
            (Ok(answer), Ok(())) => return Ok(answer),
            (Err(failure), _) if failure.fate() == Fate::OutcomeUnknown => failure,
            (_, Err(failure)) | (Err(failure), Ok(())) => failure,
        };
        let failure = match failure {
            // `NotLeader` would tell the client that nothing was executed.
            Failure::NotLeader if has_committed => Failure::LeadershipLost,
            other => other,
        };
        self.fail_held_answers_if_in_doubt(&failure);
        Err(self.after_failure(ending(), failure))
    }
    // ANCHOR_END: deliver

    /// The caller must send no answer to its client until [`Session::release_answers`] succeeds.
    pub(crate) fn hold_answers(&mut self) {
        self.answers = AnswerMode::Held;
    }

    /// Waits until all answers so far may be sent. Later answers are not held.
    pub(crate) async fn release_answers(&mut self) -> Result<(), Failure> {
        let draft = match std::mem::replace(&mut self.answers, AnswerMode::Sent) {
            AnswerMode::Failed { is_outcome_unknown: true } => Err(Failure::LeadershipLost.into()),
            AnswerMode::Failed { is_outcome_unknown: false } => Err(Failure::NotLeader.into()),
            _ if self.dependencies.is_empty() || planted(Bug::HeldAnswerSent) => return Ok(()),
            AnswerMode::Held | AnswerMode::Sent => Ok(Draft(())),
        };
        Box::pin(self.deliver(draft, || RequestEnding::None)).await
    }

    /// Makes the answers depend on what the own connection has read and published. Call this after
    /// each statement on it.
    pub(super) fn collect_dependencies(&mut self) {
        if let Some(own) = &self.own {
            self.depend_on(UsedVersions::take_from(own.connection()));
        }
    }

    pub(super) fn depend_on(&mut self, versions: UsedVersions) {
        if self.is_gate {
            for delta in &versions.published {
                let database = self.database.store().id();
                self.member.gate_commits.add(database, delta.point.version, delta.epoch);
            }
        }
        self.dependencies.add(versions);
    }

    /// Waits until the applied version meets the read level, and has the request's own writes.
    pub(super) async fn wait_until_fresh(&mut self) -> Result<(), Failure> {
        if !self.dependencies.is_empty() {
            Box::pin(self.wait_for_dependencies()).await?;
        }
        self.dependencies.check_level(&self.member, self.level).await
    }

    /// If the wait fails, the held answers become invalid and the transaction is rolled back.
    async fn wait_for_dependencies(&mut self) -> Result<(), Failure> {
        let waited = self.dependencies.wait(&self.member, self.database.store(), self.level).await;
        if waited.is_err() {
            if self.answers == AnswerMode::Held {
                self.answers = AnswerMode::Failed { is_outcome_unknown: false };
            }
            if self.in_transaction() {
                self.drop_own();
            }
        }
        waited
    }

    /// After a commit with an unknown outcome, `release_answers` must not say that nothing was
    /// executed.
    fn fail_held_answers_if_in_doubt(&mut self, failure: &Failure) {
        if self.answers != AnswerMode::Sent && failure.fate() == Fate::OutcomeUnknown {
            self.answers = AnswerMode::Failed { is_outcome_unknown: true };
        }
    }

    /// True if the own connection holds a snapshot.
    pub(super) fn holds_snapshot(&self) -> bool {
        self.own_connection().is_some_and(|connection| connection.link().holds_version())
            || planted(Bug::CheckWithoutSnapshot) && self.in_transaction()
    }

    /// True if an answer has come from that snapshot. BEGIN IMMEDIATE takes one, but shows no data.
    fn has_read_snapshot(&self) -> bool {
        self.holds_snapshot()
            && self.own_connection().is_some_and(|it| it.link().read_version().is_none())
    }
}
