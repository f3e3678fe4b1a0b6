//! Errors of the C functions. The host program gets a code, and can ask for the message.

use quire::node::NodeError;

pub(crate) enum ApiFailure {
    Error(String),
    /// The program has broken a rule of the interface.
    Misuse(String),
}

impl ApiFailure {
    pub(crate) fn misuse(why: &str) -> ApiFailure {
        ApiFailure::Misuse(why.to_owned())
    }
}

impl From<NodeError> for ApiFailure {
    fn from(error: NodeError) -> ApiFailure {
        ApiFailure::Error(error.to_string())
    }
}
