//! Errors of the conductor and its log.

use crate::db::DbError;
use crate::{BoxError, log, payload};

/// An error of the conductor. A failed append has written nothing, unless its outcome is unknown.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The log has another version than the append assumed.
    #[error("version mismatch")]
    VersionMismatch,
    /// Another event was appended while the processors validated this one.
    #[error("projection is out of sync")]
    OutOfSync,
    /// A processor has refused the event.
    #[error("a processor refused the event: {0}")]
    Veto(#[source] BoxError),
    /// A stateful processor could not catch up.
    #[error("synchronizing stateful processors: {0}")]
    Stateful(#[source] BoxError),
    /// The reactor with this id failed. The next sync gives it the same event again.
    #[error("synchronizing reactor {0}: {1}")]
    Reactor(i32, #[source] BoxError),
    /// The projection with this id has no stored position. A reactor counts as a projection.
    #[error("projection {0} has no version: call init_projection_version")]
    UnknownProjection(i32),
    /// Two reactors have this id.
    #[error("projection identifier must be globally unique")]
    ProjectionIdCollision(i32),
    /// An append or another sync is running.
    #[error("sync already in progress")]
    SyncInProgress,
    /// Another call of `listen` is running.
    #[error("already listening")]
    AlreadyListening,
    /// `listen` has neither a listener nor a poller.
    #[error("database doesn't satisfy Listener interface and polling is disabled")]
    NothingToListenTo,
    /// The iterator is at an end of the log.
    #[error("no more events")]
    NoMoreEvents,
    /// The codec does not know this type.
    #[error("event {0:?} not registered")]
    NotRegistered(String),
    /// A payload cannot be encoded or decoded.
    #[error(transparent)]
    Payload(payload::Error),
    /// The log or the database failed, or an event is too large.
    #[error(transparent)]
    Log(log::Error),
}

impl Error {
    /// Returns the database's error, if this is one.
    pub fn db(&self) -> Option<&DbError> {
        match self {
            Error::Log(log::Error::Db(error)) => Some(error),
            _ => None,
        }
    }
}

impl From<log::Error> for Error {
    fn from(error: log::Error) -> Error {
        match error {
            log::Error::Conflict { .. } => Error::VersionMismatch,
            other => Error::Log(other),
        }
    }
}

impl From<DbError> for Error {
    fn from(error: DbError) -> Error {
        Error::Log(error.into())
    }
}

impl From<payload::Error> for Error {
    fn from(error: payload::Error) -> Error {
        match error {
            payload::Error::NotRegistered(rust_type) => Error::NotRegistered(rust_type.to_owned()),
            payload::Error::UnknownName(name) => Error::NotRegistered(name),
            other => Error::Payload(other),
        }
    }
}
