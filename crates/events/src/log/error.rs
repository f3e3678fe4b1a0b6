//! Errors of logs.

use super::event::Source;
use crate::db::DbError;

/// An error of a log. A failed append has written nothing, unless its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An event, a name or a filter is malformed or too large.
    #[error("{0}")]
    Invalid(String),
    /// A condition does not hold.
    #[error("condition {} of append {} does not hold: read again", condition + 1, append + 1)]
    Conflict {
        /// Index of the append. It is 0 if there is only one.
        append: usize,
        /// Index of the condition in that append.
        condition: usize,
    },
    /// The source has an event with this or a higher version, or is not at the expected one.
    #[error("{} {} has reached version {} already, or has changed: read again", .0.kind, .0.id, .0.version.unwrap_or(0))]
    VersionTaken(Source),
    /// The log has an event with this id.
    #[error("the log has an event with the id {0} already")]
    DuplicateEvent(String),
    /// The lease's fencing token is outdated.
    #[error("the lease has another owner")]
    Fenced,
    /// The log's row is missing.
    #[error("there is no log {0}, or it is gone by a drop or a restore: open it again")]
    Gone(String),
    /// The log lacks the event at a reader's position, or has another event there now.
    #[error("the log ends at {head}, {} position {position}: was the database restored, \
        or the log dropped?",
        if head < position { "before" } else { "and no longer has the event at" })]
    BeyondHead {
        /// The reader's position.
        position: u64,
        /// Number of the log's last event.
        head: u64,
    },
    /// The database failed.
    #[error(transparent)]
    Db(#[from] DbError),
}
