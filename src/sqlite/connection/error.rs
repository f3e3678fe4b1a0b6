//! The error of a statement, and functions that add details to it.

use std::time::Duration;

use rusqlite::ffi;

use quire_client::wire::code::INTERRUPTED;
use quire_store::pages::PagesError;

use super::super::link::Link;

/// Error of a statement: an SQLite error code, and a message from SQLite or from Quire.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct SqlError {
    pub code: i32,
    pub message: String,
    /// Error of the database file that caused this one, if there is one.
    pub cause: Option<Box<PagesError>>,
}

impl SqlError {
    pub fn new(code: i32, message: &str) -> SqlError {
        SqlError { code, message: message.to_owned(), cause: None }
    }

    pub fn primary(&self) -> i32 {
        self.code & 0xff
    }

    pub fn is_no_table(&self) -> bool {
        self.code == ffi::SQLITE_ERROR && self.message.starts_with("no such table:")
    }

    /// True when this error can make SQLite roll back the transaction, even in a statement that
    /// only reads.
    pub(super) fn undoes(&self) -> bool {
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
            rusqlite::Error::SqliteFailure(error, message) => SqlError {
                code: error.extended_code.into(),
                message: message.unwrap_or(fallback),
                cause: None,
            },
            rusqlite::Error::SqlInputError { error, msg, .. } => {
                SqlError { code: error.extended_code.into(), message: msg, cause: None }
            }
            _ => SqlError { code: ffi::SQLITE_ERROR, message: fallback, cause: None },
        }
    }
}

/// Sets the cause of `error` to the store's error that the VFS has recorded in `link`, if any.
pub(super) fn with_cause(link: &Link, error: SqlError) -> SqlError {
    let cause = link.take_error().map(Box::new).or(error.cause);
    SqlError { cause, ..error }
}

/// Returns the error that a connection gives after a rewind dropped a version that it has seen.
pub(super) fn rewound() -> SqlError {
    let error = PagesError::Rewound;
    SqlError { code: ffi::SQLITE_IOERR, message: error.to_string(), cause: Some(Box::new(error)) }
}

/// Replaces the message of an interrupt error by one that names the time limit.
pub(super) fn timed_out(error: SqlError, max: Duration) -> SqlError {
    if error.primary() != ffi::SQLITE_INTERRUPT {
        return error;
    }
    let message =
        format!("the statement was interrupted: it ran longer than {max:?} (timeouts.statement)");
    SqlError { message, ..error }
}
