//! Errors of providers and data stores.

use super::operation::Operation;
use crate::db::DbError;
use crate::lease::Loss;
use crate::log;

/// An error of a data store. A failed batch has written nothing, unless its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The stored revision differs from that of this operation. Load again, and retry.
    #[error("optimistic concurrency conflict in persistence.{} operation", .0.name())]
    Conflict(Box<Operation>),
    /// The store has no event with this message id.
    #[error("message with ID '{0}' does not exist")]
    UnknownMessage(String),
    /// The store has an event with this message id.
    #[error("event with ID '{0}' exists already")]
    DuplicateEvent(String),
    /// An operation or a key is malformed or too large.
    #[error("{0}")]
    Invalid(String),
    /// The store was closed.
    #[error("data store is closed")]
    DataStoreClosed,
    /// The application's store is open elsewhere.
    #[error("data store is locked")]
    DataStoreLocked,
    /// The store's lock has expired. Close the store, and open it again.
    #[error("unable to renew expired data-store lock")]
    LockExpired,
    /// The store's lock was lost by this error. Close the store, and open it again.
    #[error("unable to renew data-store lock: {0}")]
    LockNotRenewed(DbError),
    /// The database or the file failed.
    #[error(transparent)]
    Db(#[from] DbError),
    /// Several stores of a set failed to close.
    #[error("{}", .0.iter().map(Error::to_string).collect::<Vec<_>>().join("; "))]
    Several(Vec<Error>),
}

impl Error {
    /// Returns true for [`Error::Conflict`].
    pub fn is_conflict(&self) -> bool {
        matches!(self, Error::Conflict(_))
    }

    /// Makes the error of an operation that has found another revision, or a duplicate event id.
    pub(super) fn caused_by(operation: &Operation) -> Error {
        match operation {
            Operation::SaveEvent(it) => Error::DuplicateEvent(it.envelope.message_id.clone()),
            other => Error::Conflict(Box::new(other.clone())),
        }
    }
}

impl From<Loss> for Error {
    fn from(loss: Loss) -> Error {
        match loss {
            Loss::Expired => Error::LockExpired,
            Loss::RenewalFailed(error) => Error::LockNotRenewed(error),
        }
    }
}

impl From<log::Error> for Error {
    fn from(error: log::Error) -> Error {
        match error {
            log::Error::Invalid(why) => Error::Invalid(why),
            log::Error::Db(error) => Error::Db(error),
            other => DbError::Refused(other.to_string()).into(),
        }
    }
}

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Error {
        DbError::Refused(format!("a stored record is damaged: {error}")).into()
    }
}
