//! Errors of all engines.

use quire_base::Fate;

/// An error of a database. Except after [`DbError::OutcomeUnknown`], the call has written nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DbError {
    /// A statement changed or returned another number of rows than it expected.
    #[error("the condition of statement {} does not hold", statement + 1)]
    Unmet {
        /// Index of the statement in its batch.
        statement: usize,
    },
    /// A unique index refused a row.
    #[error("statement {} repeats a unique value", statement + 1)]
    Duplicate {
        /// Index of the statement in its batch.
        statement: usize,
    },
    /// The write may have been committed. A call with the same id finds out.
    #[error("it is unknown if the write was committed: {0}")]
    OutcomeUnknown(String),
    /// The database is busy. A retry may succeed.
    #[error("the database is busy: {0}")]
    Busy(String),
    /// The connection or the leader is lost. A retry may succeed.
    #[error("the database cannot be reached: {0}")]
    Lost(String),
    /// The call is wrong, or the database refuses it. A retry changes nothing.
    #[error("{0}")]
    Refused(String),
}

impl DbError {
    /// Returns what the caller can do about the error.
    pub fn fate(&self) -> Fate {
        match self {
            DbError::Unmet { .. } | DbError::Duplicate { .. } | DbError::Refused(_) => Fate::Reject,
            DbError::OutcomeUnknown(_) => Fate::OutcomeUnknown,
            DbError::Busy(_) => Fate::RetryHere,
            DbError::Lost(_) => Fate::RetryElsewhere,
        }
    }

    /// Returns true if another attempt may end differently.
    pub(crate) fn is_temporary(&self) -> bool {
        self.fate() != Fate::Reject
    }

    /// Returns the statement's index for [`DbError::Unmet`] and [`DbError::Duplicate`].
    pub fn statement(&self) -> Option<usize> {
        match self {
            DbError::Unmet { statement } | DbError::Duplicate { statement } => Some(*statement),
            _ => None,
        }
    }
}
