//! Decides from a failure whether the client may send the call again.
//!
//! *Invariant*: the functions are pure. A write that may have been executed is never `Again`.

use crate::error::{DriverError, Outcome};
use crate::wire::{Text, code};

/// Effect of an SQL text. The effect decides if the client may send the text again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallEffect {
    Read,
    /// One statement that may write.
    Write,
    /// Several statements. The server may answer "not leader" after it has executed some of them.
    Script,
}

/// The reason why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SendFault {
    /// The server did not get the whole request, so it did not execute it.
    NotSent(String),
    /// The whole request was sent, and its outcome is unknown.
    Lost(String),
}

impl SendFault {
    pub(crate) fn cause(&self) -> &str {
        match self {
            SendFault::NotSent(cause) | SendFault::Lost(cause) => cause,
        }
    }
}

/// Result of a failed attempt.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// Try again, with another server if possible.
    Again(Outcome),
    /// Return the error to the caller.
    Fail(DriverError),
}

/// Decides if a call is retried or fails after the server answered with `Response::Failure`.
pub(crate) fn classify_failure(effect: CallEffect, code: u64, message: &Text) -> AttemptError {
    let text = message.to_string();
    let lost = |cause: String| AttemptError::Fail(DriverError::OutcomeUnknown { cause });
    match code {
        code::NOT_LEADER if text.contains(code::NO_CLIENTS) => {
            AttemptError::Again(Outcome::ClientsRefused(text))
        }
        code::NOT_LEADER | code::NOT_LEADER_OLD if effect == CallEffect::Script => {
            lost("the leader changed while the statements ran".to_owned())
        }
        code::NOT_LEADER | code::NOT_LEADER_OLD => AttemptError::Again(Outcome::NotLeader),
        code::NOTFOUND if text.starts_with(code::NO_DATABASE) || text == code::NO_STATEMENT => {
            AttemptError::Again(Outcome::NotLeader)
        }
        code if code::is_outcome_unknown(code) => match effect {
            CallEffect::Read => AttemptError::Again(Outcome::NotLeader),
            CallEffect::Write | CallEffect::Script => lost(text),
        },
        code::IOERR if text == code::EXEC_FAILED && effect != CallEffect::Read => lost(text),
        code => AttemptError::Fail(DriverError::Sqlite { code, message: text }),
    }
}

/// Decides if a call is retried or fails after its connection broke.
pub(crate) fn classify_fault(effect: CallEffect, fault: &SendFault) -> AttemptError {
    let cause = fault.cause().to_owned();
    match fault {
        SendFault::Lost(_) if effect != CallEffect::Read => {
            AttemptError::Fail(DriverError::OutcomeUnknown { cause })
        }
        SendFault::NotSent(_) | SendFault::Lost(_) => AttemptError::Again(Outcome::Broke(cause)),
    }
}

pub(crate) fn broke(why: impl ToString) -> AttemptError {
    AttemptError::Again(Outcome::Broke(why.to_string()))
}

/// Makes the error for a server that breaks the protocol.
pub(crate) fn unexpected(what: &str) -> DriverError {
    let cause = format!("the server broke the protocol: {what}");
    DriverError::OutcomeUnknown { cause }
}
