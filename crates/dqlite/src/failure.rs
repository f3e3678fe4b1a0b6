//! Why a function fails. The host program gets a code for the kind, and can ask for the text.

use quire::node::NodeError;

pub(crate) enum Failure {
    Error(String),
    /// The program has broken a rule of the interface.
    Misuse(String),
}

impl Failure {
    pub(crate) fn misuse(why: &str) -> Failure {
        Failure::Misuse(why.to_owned())
    }
}

impl From<NodeError> for Failure {
    fn from(error: NodeError) -> Failure {
        Failure::Error(error.to_string())
    }
}
