//! The error of a statement, and functions that add details to it.

use std::time::Duration;

use rusqlite::ffi;

use quire_base::phrases;
use quire_client::wire::code::INTERRUPTED;
use quire_store::pages::PagesError;

use super::super::link::VfsLink;

/// Error of a statement: an SQLite error code, and a message from SQLite or from Quire.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct SqlError {
    pub code: i32,
    pub message: String,
    /// Error of the database file that caused this one, if there is one.
    pub cause: Option<Box<PagesError>>,
    pub detail: ErrorDetail,
}

/// What the node needs to know about an error, besides its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorDetail {
    None,
    /// The statement has exceeded [`super::StepBudget::Short`]. No client sees this error.
    OverBudget,
    /// The request's id belongs to another request.
    IdReused,
    /// A batch has failed at this statement. The first one has the number 1.
    InBatch {
        number: u32,
    },
}

impl SqlError {
    pub fn new(code: i32, message: &str) -> SqlError {
        SqlError { code, message: message.to_owned(), cause: None, detail: ErrorDetail::None }
    }

    pub(super) fn over_budget() -> SqlError {
        SqlError { detail: ErrorDetail::OverBudget, ..SqlError::new(ffi::SQLITE_INTERRUPT, "") }
    }

    pub fn is_over_budget(&self) -> bool {
        self.detail == ErrorDetail::OverBudget
    }

    pub(crate) fn is_id_reused(&self) -> bool {
        self.detail == ErrorDetail::IdReused
    }

    /// Makes this the error of the statement `number` of a batch.
    pub(crate) fn in_batch(self, number: u32) -> SqlError {
        let message = phrases::in_batch(number, &self.message);
        SqlError { message, detail: ErrorDetail::InBatch { number }, ..self }
    }

    /// Returns the index of the statement at which a batch has failed.
    pub(crate) fn batch_index(&self) -> Option<usize> {
        match self.detail {
            ErrorDetail::InBatch { number } => Some(number as usize - 1),
            ErrorDetail::None | ErrorDetail::OverBudget | ErrorDetail::IdReused => None,
        }
    }

    pub fn primary(&self) -> i32 {
        self.code & 0xff
    }

    pub(crate) fn is_no_table(&self) -> bool {
        self.code == ffi::SQLITE_ERROR && self.message.starts_with("no such table:")
    }

    /// True when this error can make SQLite roll back the transaction, even in a statement that
    /// only reads.
    pub(super) fn may_roll_back(&self) -> bool {
        matches!(self.primary(), ffi::SQLITE_NOMEM | ffi::SQLITE_IOERR | ffi::SQLITE_FULL)
    }

    /// True when a `Cancel` stopped the statement. An interrupt by the time limit has another
    /// message, so it does not count.
    pub fn is_interrupted(&self) -> bool {
        self.primary() == ffi::SQLITE_INTERRUPT && self.message == INTERRUPTED
    }
}

impl From<rusqlite::Error> for SqlError {
    fn from(error: rusqlite::Error) -> SqlError {
        let fallback = error.to_string();
        match error {
            rusqlite::Error::SqliteFailure(error, message) => {
                SqlError::new(error.extended_code.into(), &message.unwrap_or(fallback))
            }
            rusqlite::Error::SqlInputError { error, msg, .. } => {
                SqlError::new(error.extended_code.into(), &msg)
            }
            _ => SqlError::new(ffi::SQLITE_ERROR, &fallback),
        }
    }
}

/// Sets the cause of `error` to the store's error that the VFS has recorded in `link`, if any.
pub(super) fn with_cause(link: &VfsLink, error: SqlError) -> SqlError {
    let cause = link.take_error().map(Box::new).or(error.cause);
    SqlError { cause, ..error }
}

/// Returns the error that a connection gives after a rewind dropped a version that it has seen.
pub(super) fn rewound() -> SqlError {
    let cause = PagesError::Rewound;
    let error = SqlError::new(ffi::SQLITE_IOERR, &cause.to_string());
    SqlError { cause: Some(Box::new(cause)), ..error }
}

/// Replaces the message of an interrupt error by one that names the time limit.
pub(super) fn timed_out(error: SqlError, max: Duration) -> SqlError {
    if error.primary() != ffi::SQLITE_INTERRUPT {
        return error;
    }
    let message =
        format!("the statement was interrupted: it ran longer than {max:?} {}", phrases::TOO_SLOW);
    SqlError { message, ..error }
}
