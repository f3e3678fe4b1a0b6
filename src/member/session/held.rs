//! Lets a transaction that arrives whole wait for the quorum once, after it has released the write
//! slot. Its statements succeed before their versions are applied, and the protocol *holds* their
//! answers back.
//!
//! *Invariant*: a release succeeds only if each version that a held answer has seen is applied.

use quire_base::planted::{Bug, planted};

use super::super::Failure;
use super::Session;
use super::client_transaction::Ending;

/// What the caller of a session does with an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answers {
    /// It may send it at once.
    Sent,
    Held,
    /// A wait has failed, so the held answers may show what was never committed.
    Void {
        is_outcome_unknown: bool,
    },
}

impl Answers {
    /// Notes the result of a wait for pending versions.
    pub(super) fn follow(&mut self, applied: &Result<(), Failure>) {
        if let (Answers::Held, Err(failure)) = (*self, applied) {
            let is_outcome_unknown = matches!(failure, Failure::LeadershipLost);
            *self = Answers::Void { is_outcome_unknown };
        }
    }
}

impl Session {
    /// The caller must send no answer to its client until [`Session::release_answers`] succeeds.
    pub(crate) fn hold_answers(&mut self) {
        self.answers = Answers::Held;
    }

    /// Waits until all answers so far may be sent. Later statements wait by themselves again.
    pub(crate) async fn release_answers(&mut self) -> Result<(), Failure> {
        let applied = match std::mem::replace(&mut self.answers, Answers::Sent) {
            Answers::Void { is_outcome_unknown: true } => Err(Failure::LeadershipLost),
            Answers::Void { is_outcome_unknown: false } => Err(Failure::NotLeader),
            _ if self.carried.is_empty() || planted(Bug::HeldAnswerSent) => return Ok(()),
            Answers::Held | Answers::Sent => {
                let pending = std::mem::take(&mut self.carried);
                Box::pin(self.finish(Ok(()), pending)).await
            }
        };
        applied.map_err(|failure| self.after_failure(Ending::None, failure))
    }
}
