//! Errors of event stores, aggregates and projectors. Most texts are from the Go library goengine.

use uuid::Uuid;

use crate::backoff::Backoff;
use crate::db::DbError;
use crate::{BoxError, log, payload, persistence};

/// An error. A failed append has written nothing, except after [`DbError::OutcomeUnknown`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The argument with this name is empty, zero or malformed.
    #[error("goengine: invalid argument: {0}")]
    InvalidArgument(&'static str),
    /// A message or a value is malformed or too large, or an operator's request is not possible.
    #[error("goengine: {0}")]
    Invalid(String),
    /// A matcher has constraints that no store can check. Holds the reason for each.
    #[error("goengine: incompatible metadata.Matcher: {}", .0.join("; "))]
    IncompatibleMatcher(Vec<String>),
    /// The metadata lacks this key.
    #[error("goengine: metadata key {0} is not set or nil")]
    MissingMetadata(&'static str),
    /// The metadata has this key, with this value instead of one of this type.
    #[error("goengine: metadata key {0} with value {1} was expected to be of type {2}")]
    MistypedMetadata(&'static str, serde_json::Value, &'static str),
    /// A text is no aggregate's id.
    #[error("goengine: an aggregate.ID must be a valid UUID")]
    InvalidAggregateId,
    /// The payload's Rust type, named here, is not in the registry.
    #[error("goengine: payload is not registered: {0}")]
    PayloadNotRegistered(&'static str),
    /// A stored event has this name, which is not in the registry.
    #[error("goengine: unknown payload type provided: {0}")]
    UnknownPayload(String),
    /// A payload cannot be encoded or decoded.
    #[error("goengine: {0}")]
    Payload(#[source] payload::Error),
    /// The store has no stream with this name.
    #[error("goengine: unknown stream: {0}")]
    UnknownStream(String),
    /// The store has a stream with this name.
    #[error("goengine: stream already exists: {0}")]
    StreamExists(String),
    /// Another stream or the application has a table with this name.
    #[error("goengine: table already exists: {0}")]
    TableExists(String),
    /// The aggregate has no events. `Repository::find` returns `None` instead.
    #[error("goengine: unsupported empty event stream: there is no aggregate with this id")]
    EmptyEventStream,
    /// Another writer has changed the aggregate. Load it again, and retry.
    #[error("goengine: the aggregate {aggregate} has reached version {version} already")]
    ConcurrencyConflict {
        /// Id of the aggregate.
        aggregate: String,
        /// The version that is taken.
        version: u64,
    },
    /// The stream has this message. After an unknown outcome, that means: the append was committed.
    #[error("goengine: the stream has the message {0} already")]
    DuplicateMessage(Uuid),
    /// The projection has handled the notification's event.
    #[error("goengine: no projection acquisition required")]
    NoProjectionRequired,
    /// Another projector has the lease, or has taken it over.
    #[error("goengine: unable to acquire projection lock")]
    ProjectionFailedToLock,
    /// The aggregate has failed, or a projector with `lock_field` has died. An operator must act.
    #[error("goengine: unable to lock projection due to a previous lock being in place")]
    ProjectionPreviouslyLocked,
    /// A projection has handled more events than its stream has.
    #[error(
        "goengine: the stream ends at {head}, before position {position}: reset the projection"
    )]
    PositionBeyondEnd {
        /// The projection's position.
        position: u64,
        /// Number of the stream's last event.
        head: u64,
    },
    /// A handler has failed or panicked, or the database has refused its statements.
    #[error("goengine: the projection handler returned with an error. ({0})")]
    ProjectionHandler(#[source] BoxError),
    /// A projection's state cannot be encoded or decoded.
    #[error("goengine: the projection's state: {0}")]
    State(#[source] BoxError),
    /// A stream projector has retried one notification too often.
    #[error(
        "seriously 32767 retries is enough! maybe it's time to fix your projection or error \
         handling code"
    )]
    TooManyRetries,
    /// The queue of notifications is closed.
    #[error("goengine: unable to queue notification because the processor was stopped")]
    ProcessorStopped,
    /// The durable queue's data store failed.
    #[error("goengine: the durable queue: {0}")]
    Queue(#[from] persistence::Error),
    /// The database is busy or cannot be reached.
    #[error("goengine: unable to acquire a database connection: {0}")]
    ConnFailedToAcquire(#[source] DbError),
    /// The database refused a call, or its outcome is unknown.
    #[error(transparent)]
    Db(DbError),
}

impl Error {
    /// Returns true if a projector tries again after this error.
    pub fn is_temporary(&self) -> bool {
        match self {
            Error::ProjectionFailedToLock | Error::ConnFailedToAcquire(_) => true,
            Error::Db(error) | Error::Queue(persistence::Error::Db(error)) => error.is_temporary(),
            _ => false,
        }
    }

    /// Returns the inner cause of a handler's or a payload's error, without this type's prefix.
    pub(super) fn reason(&self) -> &(dyn std::error::Error + Send + Sync + 'static) {
        match self {
            Error::ProjectionHandler(cause) => &**cause,
            Error::Payload(cause) => cause,
            other => other,
        }
    }
}

/// Repeats a call for as long as its errors are temporary.
pub(super) async fn retry_while_temporary<T, F>(mut call: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut failures = 0_u32;
    loop {
        match call().await {
            Err(error) if error.is_temporary() => tracing::warn!(%error, "a projector tries again"),
            result => return result,
        }
        failures = failures.saturating_add(1);
        tokio::time::sleep(Backoff::default().pause(failures)).await;
    }
}

impl From<DbError> for Error {
    fn from(error: DbError) -> Error {
        match error {
            DbError::Busy(_) | DbError::Lost(_) => Error::ConnFailedToAcquire(error),
            other => Error::Db(other),
        }
    }
}

impl From<log::Error> for Error {
    fn from(error: log::Error) -> Error {
        match error {
            log::Error::Db(error) => error.into(),
            log::Error::Gone(name) => Error::UnknownStream(name),
            other => Error::Invalid(other.to_string()),
        }
    }
}

impl From<payload::Error> for Error {
    fn from(error: payload::Error) -> Error {
        match error {
            payload::Error::NotRegistered(rust_type) => Error::PayloadNotRegistered(rust_type),
            payload::Error::UnknownName(name) => Error::UnknownPayload(name),
            other => Error::Payload(other),
        }
    }
}
