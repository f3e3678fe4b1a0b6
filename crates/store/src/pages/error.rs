//! Error of the page store, and the reasons why a database is gone.

use std::io;

use quire_base::{NodeEnd, phrases};
use quire_disk::OpenError;

#[derive(Debug, thiserror::Error)]
pub enum PagesError {
    #[error("the disk failed: {0}")]
    Io(#[from] io::Error),
    /// Bytes do not match their hash, digest or format.
    #[error("database {database} {} on this member: {what}", phrases::DAMAGED)]
    Damaged {
        database: String,
        /// Description of the damage.
        what: String,
    },
    /// The checkpoint record or the install record is damaged. No node can start on this directory.
    #[error("the data directory is damaged: {0}")]
    Directory(String),
    /// A snapshot was open for too long, and its pages were dropped.
    #[error("this snapshot is too old; begin a new transaction")]
    SnapshotTooOld,
    /// A rewind dropped the snapshot's version, or this copy of the database was replaced.
    #[error("leadership lost")]
    Rewound,
    /// This node does not lead, so it must not publish.
    #[error("not leader")]
    NotLeader,
    /// The node stopped in the middle of a commit, so the outcome of the transaction is unknown.
    #[error("this node stopped during the commit: check whether the transaction was committed")]
    Ended,
    /// The request is not allowed: for example, a transaction changes the page size.
    #[error("{0}")]
    Refused(&'static str),
}

impl OpenError for PagesError {
    fn lacks_descriptor(&self) -> bool {
        matches!(self, PagesError::Io(error) if error.lacks_descriptor())
    }
}

/// Stops the node if the thread panics while this guard lives. Needed where the caller would treat
/// the panic as an ordinary error, and continue with a broken invariant.
pub struct EndOnPanic<'a>(pub &'a NodeEnd);

impl Drop for EndOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail("the page store panicked: this is a bug");
        }
    }
}

/// Reason why a database is no longer in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    Dropped,
    /// Another database has taken its name.
    Replaced,
}
