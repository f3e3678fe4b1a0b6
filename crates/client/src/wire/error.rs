//! Errors in received bytes, and the server's reaction to each. For most errors the server closes
//! the connection without an answer. After a malformed frame, the bytes that follow may be wrong
//! too.
//!
//! *Invariant*: every error has a [`WireError::answer`].

use super::code;

/// Reaction of a server to a request that it cannot decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorReaction {
    /// Close the connection without an answer.
    Close,
    /// Send a Failure and keep the connection.
    Failure {
        /// Code of the Failure.
        code: u64,
        /// Text of the Failure.
        text: &'static str,
    },
}

/// Error in received bytes, or in a message to be sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// Frame that is longer than the current limit, received or to be sent.
    #[error("a frame of {bytes} bytes, more than the {bytes_max} allowed")]
    TooLong {
        /// Length of header and body together.
        bytes: u64,
        /// Limit in bytes.
        bytes_max: u64,
    },
    /// Frame without a body.
    #[error("a frame without a body")]
    EmptyBody,
    /// Body that ends in the middle of a field. The string names the field.
    #[error("the body ends within {0}")]
    Truncated(&'static str),
    /// Field with an impossible value.
    #[error("malformed {0}")]
    Malformed(&'static str),
    /// Request type that this build does not know.
    #[error("unknown request type {0}")]
    UnknownRequest(u8),
    /// Known request type with a schema (version of the layout) that this build does not know.
    #[error("unknown schema {schema} of request type {kind}")]
    UnknownSchema {
        /// Request type.
        kind: u8,
        /// Schema of the request.
        schema: u8,
        /// True when the type has two schemas. The Failure then has the code `ERROR`, not `PARSE`.
        two_schemas: bool,
    },
    /// Batch with too many statements.
    #[error("{}", code::BATCH_TOO_LONG)]
    BatchTooLong,
    /// Response type that this build does not know.
    #[error("unknown response type {0}")]
    UnknownResponse(u8),
}

impl WireError {
    /// Returns the server's reaction to the error.
    pub fn answer(&self) -> ErrorReaction {
        match self {
            WireError::UnknownRequest(_) => {
                ErrorReaction::Failure { code: code::PARSE, text: code::UNKNOWN_REQUEST }
            }
            WireError::UnknownSchema { two_schemas, .. } => ErrorReaction::Failure {
                code: if *two_schemas { code::ERROR } else { code::PARSE },
                text: code::UNKNOWN_SCHEMA,
            },
            WireError::BatchTooLong => {
                ErrorReaction::Failure { code: code::TOOBIG, text: code::BATCH_TOO_LONG }
            }
            WireError::TooLong { .. }
            | WireError::EmptyBody
            | WireError::Truncated(_)
            | WireError::Malformed(_)
            | WireError::UnknownResponse(_) => ErrorReaction::Close,
        }
    }
}
