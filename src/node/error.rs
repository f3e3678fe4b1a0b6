//! Reasons why a node does not start.

use quire_store::pages::PagesError;

#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The operator has to fix the configuration, the environment or the data directory.
    #[error("{0}")]
    Configuration(String),
    #[error("{0}")]
    Failed(String),
}

impl NodeError {
    /// True when the operator has to fix the configuration, the environment or the data directory.
    pub fn is_configuration(&self) -> bool {
        matches!(self, NodeError::Configuration(_))
    }
}

/// Advice for a data directory that cannot be repaired.
pub(super) const REJOIN_ADVICE: &str = "remove this member from the cluster, empty its data directory, and \
                             join the cluster again with another id";

/// Explains why the databases of a data directory cannot be opened, and what to do.
pub(super) fn cannot_open(error: PagesError) -> NodeError {
    match error {
        PagesError::Damaged { .. } | PagesError::Directory(_) => NodeError::Configuration(format!(
            "{error}: in a cluster of one, keep the directory, because its databases/*.db are \
                 SQLite files of the last checkpoint; otherwise {REJOIN_ADVICE}"
        )),
        error => NodeError::Failed(error.to_string()),
    }
}

pub(super) fn failed(what: &str) -> impl Fn(std::io::Error) -> NodeError {
    move |error| NodeError::Failed(format!("{what}: {error}"))
}
