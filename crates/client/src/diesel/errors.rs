//! The client's errors as Diesel's. The table in `mod.rs` says what each kind promises.

use diesel::result::{DatabaseErrorKind as Kind, Error};

use crate::DriverError;

/// SQLite's extended codes.
const CONSTRAINT_CHECK: u64 = 275;
const CONSTRAINT_FOREIGN_KEY: u64 = 787;
const CONSTRAINT_NOT_NULL: u64 = 1299;

pub(super) fn for_diesel(error: DriverError) -> Error {
    let kind = match &error {
        error if error.is_conflict() => Kind::SerializationFailure,
        error if error.is_unique_violation() => Kind::UniqueViolation,
        DriverError::Sqlite { code: CONSTRAINT_CHECK, .. } => Kind::CheckViolation,
        DriverError::Sqlite { code: CONSTRAINT_FOREIGN_KEY, .. } => Kind::ForeignKeyViolation,
        DriverError::Sqlite { code: CONSTRAINT_NOT_NULL, .. } => Kind::NotNullViolation,
        DriverError::TransactionLost { .. } => Kind::SerializationFailure,
        DriverError::OutcomeUnknown { .. } => Kind::ClosedConnection,
        DriverError::NoLeader { .. }
        | DriverError::Member { .. }
        | DriverError::TimedOut(_)
        | DriverError::Overloaded { .. } => Kind::UnableToSendCommand,
        _ => Kind::Unknown,
    };
    Error::DatabaseError(kind, Box::new(error.to_string()))
}
