//! Error answer to a request: the code and the text that the client gets.

use crate::access::Denial;
use crate::member::Failure;
use crate::server::client::ClientError;
use quire_client::wire::code;

pub(super) struct Refusal {
    pub(super) code: u64,
    pub(super) text: String,
}

impl Refusal {
    pub(super) fn new(code: u64, text: impl ToString) -> Refusal {
        Refusal { code, text: text.to_string() }
    }

    pub(super) fn not_open() -> Refusal {
        Refusal::new(code::NOTFOUND, code::NO_DATABASE)
    }
}

impl<E: Into<ClientError>> From<E> for Refusal {
    fn from(error: E) -> Refusal {
        let error = error.into();
        let code = match &error {
            // This code makes clients look for another member.
            ClientError::NotServing(_) | ClientError::Denied(Denial::Outdated) => code::NOT_LEADER,
            ClientError::Denied(_) => code::AUTH,
            ClientError::TooManyClients(_) => code::CANTOPEN,
            ClientError::Failed(failure) => code_of(failure),
        };
        Refusal::new(code, error)
    }
}

fn code_of(failure: &Failure) -> u64 {
    match failure {
        Failure::Sql(error) => u64::try_from(error.code).unwrap_or(code::ERROR),
        Failure::NotLeader => code::NOT_LEADER,
        Failure::LeadershipLost => code::OUTCOME_UNKNOWN,
        Failure::TransactionEnded(_) => code::TRANSACTION_ENDED,
        Failure::Busy => code::BUSY,
        Failure::EmptyStatement => code::NONE,
        Failure::Interrupted => code::INTERRUPT,
        Failure::BindParameters | Failure::NonemptyTail => code::ERROR,
        Failure::RequestIdMisuse(_) | Failure::AlreadyExecuted { .. } => code::ERROR,
        Failure::TooManyDatabases(_) | Failure::Refused(_) => code::ERROR,
        Failure::NoDatabase(_) | Failure::DatabaseGone(_) => code::CANTOPEN,
        Failure::Damaged(_) => code::CORRUPT,
        Failure::Stopped(_) => code::IOERR,
    }
}
