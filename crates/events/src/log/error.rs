//! Errors of logs.

use super::event::Source;
use crate::db::DbError;

/// An error of a log. An append has kept nothing, except after [`DbError::OutcomeUnknown`].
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
    /// The source has an event with this or a higher version.
    #[error("{} {} has reached version {} already: read again", .0.kind, .0.id, .0.version.unwrap_or(0))]
    VersionTaken(Source),
    /// The log has an event with this id.
    #[error("the log has an event with the id {0} already")]
    DuplicateEvent(String),
    /// The fence refused the append.
    #[error("the lease has another owner")]
    Fenced,
    /// The log's row is missing.
    #[error("the log {0} is gone, perhaps by a restore of the database: open it again")]
    Gone(String),
    /// A follower is ahead of its log.
    #[error("the log ends at {head}, before position {position}: was the database restored?")]
    BeyondHead {
        /// The follower's position.
        position: u64,
        /// Number of the log's last event.
        head: u64,
    },
    /// The database failed.
    #[error(transparent)]
    Db(#[from] DbError),
}
