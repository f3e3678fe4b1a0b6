//! Errors of the client. [`DriverError::fate`] says what the caller can do about each error.
//!
//! *Invariant*: after an error, the statement has changed nothing, except in these cases:
//! - [`DriverError::OutcomeUnknown`]: the statement may have been executed.
//! - [`DriverError::Row`], [`DriverError::NotOneRow`], [`DriverError::ResultTooLarge`]: the
//!   statement was executed, and only its result was refused.
//! - In a text of several statements, the statements before the failed one may be committed.
//! - A statement with `OR FAIL` keeps the rows that it changed before its error.

use std::fmt;
use std::time::Duration;

use crate::wire::code;
use quire_base::Fate;
use quire_base::phrases;
use quire_base::quorum::Reachability;

/// Result of asking one address, in a search for the leader or in a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The address that was asked.
    pub address: String,
    /// The result.
    pub outcome: Outcome,
}

/// Kinds of results of an [`Attempt`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The address refused the connection.
    Refused,
    /// No connection was possible. Holds the system's reason.
    Unreachable(String),
    /// No connection or no answer came within this time.
    TimedOut(Duration),
    /// The connection broke, or the answer was malformed. Holds the reason.
    Broke(String),
    /// The node named another node as the leader.
    NamedLeader(String),
    /// The node knows no leader.
    KnowsNoLeader,
    /// The node refused a request with "not leader". Also used if the node lost its leadership
    /// during a read, or no longer has the connection's database or prepared statement.
    NotLeader,
    /// The node refuses clients, because its schema gate is closed. Holds the node's error message.
    ClientsRefused(String),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Refused => f.write_str("refused the connection"),
            Outcome::Unreachable(reason) => write!(f, "cannot be reached ({reason})"),
            // The attempt had less than a millisecond left, and "in 0 s" would confuse the user.
            Outcome::TimedOut(within) if within.as_millis() == 0 => {
                f.write_str("did not answer in time")
            }
            Outcome::TimedOut(within) if within.subsec_millis() == 0 => {
                write!(f, "did not answer in {} s", within.as_secs())
            }
            Outcome::TimedOut(within) => {
                write!(f, "did not answer in {} ms", within.as_millis())
            }
            Outcome::Broke(reason) => write!(f, "broke off ({reason})"),
            Outcome::NamedLeader(leader) => write!(f, "named {leader}"),
            Outcome::KnowsNoLeader => f.write_str("knows no leader"),
            Outcome::NotLeader => f.write_str("does not lead"),
            Outcome::ClientsRefused(text) => write!(f, "refused: {text}"),
        }
    }
}

impl Outcome {
    /// Returns whether the server answered, so that an error can say how many voters are reachable.
    /// A refused request counts as an answer, a refused connection does not.
    pub(super) fn reachability(&self) -> Reachability {
        match self {
            Outcome::NamedLeader(_)
            | Outcome::KnowsNoLeader
            | Outcome::NotLeader
            | Outcome::ClientsRefused(_) => Reachability::Answers,
            failure => Reachability::Unreachable(failure.to_string()),
        }
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.address, self.outcome)
    }
}

/// An error of the driver.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DriverError {
    /// No leader was found, or the leader lets no clients in. Nothing was executed.
    #[error("{why}")]
    NoLeader {
        /// The reason: which members answer, which do not, and how many votes are missing.
        why: String,
        /// Last result of each address.
        attempts: Vec<Attempt>,
    },
    /// SQLite or the server refused the statement.
    #[error("{message}")]
    Sqlite {
        /// SQLite's extended code, or one of [`code`].
        code: u64,
        /// The error message from SQLite or from the server.
        message: String,
    },
    /// The statement was sent, and it is unknown if it was executed.
    #[error("the outcome of the statement is unknown: {cause}")]
    OutcomeUnknown {
        /// The reason.
        cause: String,
    },
    /// The transaction was rolled back because its connection or its leader was lost.
    #[error("the transaction was rolled back: {cause}")]
    TransactionLost {
        /// The reason.
        cause: String,
    },
    /// The call had to go to one specific member, and that member cannot serve it. Nothing was
    /// executed. Such calls come from a client made by [`super::Client::at`], or from a session
    /// that must keep its connection.
    #[error("{attempt}")]
    Member {
        /// The member's address, and why the call failed there.
        attempt: Attempt,
    },
    /// A stream of rows or a dump ended early. The data before the error is valid but incomplete.
    #[error("the rows broke off: {cause}")]
    StreamBroken {
        /// The reason.
        cause: String,
    },
    /// The deadline passed before the statement was executed, or before a read had its answer.
    /// [`super::RowStream::interrupt`] also returns this error for any failure.
    #[error("timed out: {0}")]
    TimedOut(String),
    /// Too many calls wait for a connection of the pool. Nothing was executed.
    #[error(
        "{waiters_max} calls wait for a connection already; allow more connections, or send less"
    )]
    Overloaded {
        /// The limit, from [`super::Options`].
        waiters_max: usize,
    },
    /// The client was closed by [`super::Client::close`]. Nothing was executed.
    #[error("the client is closed")]
    Closed,
    /// A row does not fit the requested type. The statement was executed.
    #[error("row {row}: {problem}")]
    Row {
        /// Number of the row, from 1.
        row: usize,
        /// The column, the expected type, and the actual type.
        problem: String,
    },
    /// The statement has no row or several rows, and the caller asked for one.
    #[error("expected one row, not {rows}")]
    NotOneRow {
        /// Number of rows that the statement returned.
        rows: usize,
    },
    /// The rows exceed the size limit for a result that is collected in memory.
    #[error("the result has more than {bytes_max} bytes; read it as a stream")]
    ResultTooLarge {
        /// The limit, from [`super::Options`].
        bytes_max: usize,
    },
    /// The call is invalid, for example because of a malformed address.
    #[error("{0}")]
    Invalid(String),
}

impl DriverError {
    pub(super) fn at_member(address: &str, outcome: Outcome) -> DriverError {
        DriverError::Member { attempt: Attempt { address: address.to_owned(), outcome } }
    }

    /// Sets the reason of a `NoLeader` error to `refusal`, the message of a leader whose schema
    /// gate is closed.
    pub(super) fn with_refusal(self, refusal: Option<String>) -> DriverError {
        match (self, refusal) {
            (DriverError::NoLeader { attempts, .. }, Some(why)) => {
                DriverError::NoLeader { why, attempts }
            }
            (error, _) => error,
        }
    }

    /// Returns what the caller can do about the error.
    pub fn fate(&self) -> Fate {
        match self {
            DriverError::NoLeader { .. }
            | DriverError::Member { .. }
            | DriverError::StreamBroken { .. }
            | DriverError::TransactionLost { .. } => Fate::RetryElsewhere,
            DriverError::Sqlite { code, .. } if code & 0xFF == code::BUSY => Fate::RetryHere,
            DriverError::TimedOut(_) | DriverError::Overloaded { .. } => Fate::RetryHere,
            DriverError::OutcomeUnknown { .. } => Fate::OutcomeUnknown,
            DriverError::Sqlite { .. }
            | DriverError::ResultTooLarge { .. }
            | DriverError::Row { .. }
            | DriverError::NotOneRow { .. }
            | DriverError::Closed
            | DriverError::Invalid(_) => Fate::Reject,
        }
    }

    /// Returns true for SQLITE_BUSY and its extended codes, which usually mean a concurrent writer.
    pub fn is_busy(&self) -> bool {
        matches!(self, DriverError::Sqlite { code, .. } if code & 0xFF == code::BUSY)
    }

    /// Returns true when the statement broke a constraint: UNIQUE, NOT NULL, CHECK, FOREIGN KEY or
    /// another one.
    pub fn is_constraint(&self) -> bool {
        matches!(self, DriverError::Sqlite { code, .. } if code & 0xFF == code::CONSTRAINT)
    }

    /// Returns true when another transaction has caused the error, so that a new run of the whole
    /// transaction may succeed. That is SQLITE_BUSY, or a constraint that held until the COMMIT of
    /// a concurrent transaction.
    pub fn is_conflict(&self) -> bool {
        self.is_busy() || (self.is_constraint() && self.to_string().contains(phrases::CONFLICT))
    }

    /// Returns true when a row with this primary key or unique value exists already.
    pub fn is_unique_violation(&self) -> bool {
        // SQLITE_CONSTRAINT_PRIMARYKEY, _UNIQUE and _ROWID.
        matches!(self, DriverError::Sqlite { code: 1555 | 2067 | 2579, .. })
    }

    /// Returns the index of the statement that made a batch fail. The first statement has index 0.
    pub fn batch_statement(&self) -> Option<usize> {
        let DriverError::Sqlite { message, .. } = self else { return None };
        let (number, _) = phrases::split_batch(message)?;
        number.checked_sub(1)
    }

    /// Returns true when it is unknown if the statement was executed.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, DriverError::OutcomeUnknown { .. })
    }
}
