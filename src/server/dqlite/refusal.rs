//! Error answer to a request: the code and the text that the client gets.

use crate::member::Failure;
use quire_client::wire::code;

pub(crate) struct Refusal {
    pub(crate) code: u64,
    pub(crate) text: String,
}

impl Refusal {
    pub(crate) fn new(code: u64, text: &str) -> Refusal {
        Refusal { code, text: text.to_owned() }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        let code = match &failure {
            Failure::Sql(error) => u64::try_from(error.code).unwrap_or(code::ERROR),
            Failure::NotLeader => code::NOT_LEADER,
            Failure::LeadershipLost => code::OUTCOME_UNKNOWN,
            Failure::TransactionEnded(_) => code::TRANSACTION_ENDED,
            Failure::Busy => code::BUSY,
            Failure::EmptyStatement => code::NONE,
            Failure::Interrupted => code::INTERRUPT,
            Failure::BindParameters | Failure::NonemptyTail => code::ERROR,
            Failure::Once(_) | Failure::AlreadyExecuted { .. } => code::ERROR,
            Failure::TooManyDatabases(_) | Failure::Refused(_) => code::ERROR,
            Failure::NoDatabase(_) | Failure::Departed(_) => code::CANTOPEN,
            Failure::Damaged(_) => code::CORRUPT,
            Failure::Stopped(_) => code::IOERR,
        };
        Refusal { code, text: failure.to_string() }
    }
}
