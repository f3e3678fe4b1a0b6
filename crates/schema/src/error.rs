//! Errors of the schema gate and of the code that applies schema updates. Operators and tests rely
//! on the error texts, so the texts must not change.
//!
//! Three terms occur here. A *module* is a named list of schema updates. A *version* is a number of
//! schema updates. An *unclustered* node is a node that uses its database alone.
//!
//! *Invariant*: callers tell errors apart by the variant ([`Error::root`]), never by the text.

use quire_base::Fate;
use quire_base::phrases;
use quire_client::DriverError;
use quire_client::wire::code;

/// Kind of a database error. The gate uses the kind to decide whether to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseErrorKind {
    /// The database was busy, locked or too slow, or its disk was full.
    Busy,
    /// No leader was found. Nothing was executed.
    NoLeader,
    /// The transaction was lost, for example because the connection broke or the leader changed.
    Lost,
    /// A commit got no answer, so the transaction may or may not be committed.
    OutcomeUnknown,
    /// The database refused the request; a retry changes nothing.
    Refused,
}

/// Error of a [`Database`](super::Database).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct DatabaseError {
    /// Kind of the error, which decides whether the caller retries.
    pub kind: DatabaseErrorKind,
    /// Error message of SQLite or of `quire_client`.
    pub text: String,
}

impl DatabaseError {
    /// Creates an error of this kind.
    pub fn new(kind: DatabaseErrorKind, text: impl Into<String>) -> DatabaseError {
        DatabaseError { kind, text: text.into() }
    }

    /// Creates an error of the kind `Refused`, for which a retry is useless.
    pub fn refused(text: impl Into<String>) -> DatabaseError {
        DatabaseError::new(DatabaseErrorKind::Refused, text)
    }
}

impl From<DriverError> for DatabaseError {
    fn from(error: DriverError) -> DatabaseError {
        const LOCKED: u64 = 6;
        const FULL: u64 = 13;
        const IOERR: u64 = code::IOERR;
        const CORRUPT: u64 = code::CORRUPT;
        const ABORT: u64 = 4;
        let kind = match (&error, error.fate()) {
            (DriverError::NoLeader { .. }, _) => DatabaseErrorKind::NoLeader,
            // A configured limit can look like a lost transaction or a full disk, but would recur.
            _ if phrases::is_limit_error(&error.to_string()) => DatabaseErrorKind::Refused,
            // A retry may succeed after a lock conflict, a full disk, an I/O error, a damaged copy
            // of the database, or an aborted statement. SQLite's other errors are final.
            (DriverError::Sqlite { code, .. }, _) => match code & 0xFF {
                LOCKED | code::BUSY | FULL => DatabaseErrorKind::Busy,
                IOERR | CORRUPT | ABORT => DatabaseErrorKind::Lost,
                _ => DatabaseErrorKind::Refused,
            },
            (_, Fate::RetryHere) => DatabaseErrorKind::Busy,
            (_, Fate::RetryElsewhere) => DatabaseErrorKind::Lost,
            (_, Fate::OutcomeUnknown) => DatabaseErrorKind::OutcomeUnknown,
            (_, Fate::Reject | Fate::Fatal) => DatabaseErrorKind::Refused,
        };
        DatabaseError { kind, text: error.to_string() }
    }
}

#[cfg(feature = "local")]
impl From<rusqlite::Error> for DatabaseError {
    fn from(error: rusqlite::Error) -> DatabaseError {
        use rusqlite::ErrorCode::{DatabaseBusy, DatabaseLocked};
        let busy = matches!(error.sqlite_error_code(), Some(DatabaseBusy | DatabaseLocked));
        let kind = if busy { DatabaseErrorKind::Busy } else { DatabaseErrorKind::Refused };
        let text = match error {
            // Omits the SQL text, because the caller adds the statement to the error.
            rusqlite::Error::SqlInputError { msg, .. } => msg,
            error => error.to_string(),
        };
        DatabaseError { kind, text }
    }
}

/// Error of the schema gate, or of applying schema updates.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Other nodes have a lower schema level: see [`Cluster::start`](super::Cluster::start).
    #[error("some nodes are behind this node's version")]
    SomeNodesAreBehind,
    /// Another node has a higher level.
    #[error("this node's version is behind, please upgrade")]
    NodeBehind,
    /// The levels of two nodes cannot be ordered. For example, one node has more schema updates and
    /// the other has more API extensions.
    #[error("nodes have inconsistent versions")]
    Inconsistent,
    /// This node must wait until the nodes with a lower level are upgraded, so no update ran. The
    /// transaction still commits what it wrote before, such as this node's level.
    #[error("schema check gracefully aborted")]
    GracefulAbort {
        /// Number of nodes with a lower level.
        behind: usize,
    },
    /// The table `quire_nodes` has more than one row of an unclustered node.
    #[error("found more than one unclustered nodes")]
    Unclustered,
    /// Writing this node's level to `quire_nodes` matched this many rows instead of one.
    #[error("updated {0} rows instead of 1")]
    LevelRows(u64),
    /// A statement that must change one row of `quire_nodes` changed this many rows.
    #[error("query updated {0} rows instead of 1")]
    UpdatedRows(u64),
    /// Writing a node's heartbeat time to `quire_nodes` changed this many rows instead of one.
    #[error("expected to update one row and not {0}")]
    HeartbeatRows(u64),
    /// A lookup in `quire_nodes` found no node.
    #[error("No such object")]
    NoSuchObject,
    /// A node cannot be renamed, because a node already has the new name.
    #[error("already exists")]
    AlreadyDefined,
    /// A lookup of one node in `quire_nodes` found several nodes.
    #[error("more than one node matches")]
    MoreThanOneNode,
    /// No row of `quire_nodes` has this node's address.
    #[error("no node registered with address \"{0}\"")]
    NotRegistered(String),
    /// This node has no row in `quire_nodes`, or its row has no level.
    #[error("inconsistency: local node not found")]
    LocalNodeNotFound,
    /// The versions in the table `quire_schema` have a gap.
    #[error("missing updates: {from} -> {to}")]
    MissingUpdates {
        /// Last version before the gap.
        from: u64,
        /// First version after the gap.
        to: u64,
    },
    /// The database has updates that this program does not know.
    #[error("schema version '{current}' is more recent than expected '{expected}'")]
    MoreRecent {
        /// Version of the database.
        current: u64,
        /// Version of this program.
        expected: u64,
    },
    /// The database has more updates of one module than this program knows. This is an error even
    /// if the database and the program have the same total number of updates.
    #[error(
        "schema version '{current}' of module {module} is more recent than expected '{expected}'"
    )]
    ModuleMoreRecent {
        /// Name of the module.
        module: String,
        /// Version of the module in the database.
        current: u64,
        /// Version of the module in this program.
        expected: u64,
    },
    /// The flattened schema cannot be made from this database, because the database does not have
    /// exactly the updates of this program.
    #[error("update level is {current}, expected {expected}")]
    UpdateLevel {
        /// Version of the database.
        current: u64,
        /// Version of this program.
        expected: u64,
    },
    /// The SQL of an update in this program differs from the SQL that was applied to the database.
    #[error(
        "update {update} of module {module} was edited after it was applied: restore its text, and \
         make the change in a new update. If another file had its number, put that file back, and \
         number this one after it"
    )]
    UpdateEdited {
        /// Name of the module.
        module: String,
        /// Name of the update.
        update: String,
    },
    /// A statement in an SQL file failed.
    #[error("{file}: statement {number} (line {line}, `{statement}`): {cause}")]
    Statement {
        /// Name of the file.
        file: String,
        /// Number of the statement, from 1.
        number: usize,
        /// Number of the statement's first line, from 1.
        line: usize,
        /// Text of the statement's first line.
        statement: String,
        /// Error of the database.
        cause: DatabaseError,
    },
    /// A node cannot join, because its schema updates differ from those of the cluster's nodes.
    #[error("schema version mismatch: cluster has {cluster}, expects {own}")]
    SchemaMismatch {
        /// Schema version of the cluster's nodes, as text.
        cluster: String,
        /// Schema version of the new node, as text.
        own: String,
    },
    /// A node cannot join, because its API extensions differ from those of the cluster's nodes.
    #[error("api version mismatch: cluster has {cluster}, expects {own}")]
    ApiMismatch {
        /// Number of extensions of the cluster's nodes.
        cluster: String,
        /// Number of extensions of the new node.
        own: String,
    },
    /// A node cannot join, because the database belongs to an unclustered node.
    #[error("clustering not enabled")]
    NotClustered,
    /// Another node already has this name.
    #[error("cluster already has node with name {0}")]
    NameTaken(String),
    /// Another node already has this address.
    #[error("cluster already has node with address {0}")]
    AddressTaken(String),
    /// `Cluster::enter_exclusive` timed out while it waited for running transactions to end.
    #[error("timeout (20s)")]
    ExclusiveTimeout,
    /// No database is open: call [`Cluster::open`](super::Cluster::open) first.
    #[error("the cluster database is not open")]
    NotOpen,
    /// The caller cancelled the wait for other nodes to be upgraded.
    #[error("the wait for other nodes was cancelled")]
    Cancelled,
    /// Error together with the name of the operation that failed.
    #[error("{what}: {cause}")]
    Context {
        /// Operation that failed.
        what: String,
        /// Cause of the failure.
        cause: Box<Error>,
    },
    /// A transaction failed, and its rollback failed too.
    #[error("{error}; and the rollback failed: {rollback}")]
    Rollback {
        /// Error of the transaction.
        error: Box<Error>,
        /// Error of the rollback.
        rollback: DatabaseError,
    },
    /// The call ran out of retries or of time. Holds the error of the last attempt.
    #[error("{0}")]
    Retries(Box<Error>),
    /// Error of the database.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// The backup or another file operation failed.
    #[error("{0}")]
    File(String),
    /// Any other error. An application's own code, such as a schema update, can return it too.
    #[error("{0}")]
    Other(String),
}

impl Error {
    /// Creates an `Error::Other` with this text.
    pub fn other(text: impl Into<String>) -> Error {
        Error::Other(text.into())
    }

    /// Wraps the error with the name of the failed operation.
    pub fn context(self, what: impl Into<String>) -> Error {
        Error::Context { what: what.into(), cause: Box::new(self) }
    }

    /// Returns the innermost error, without the wrappers `Context`, `Rollback` and `Retries`.
    pub fn root(&self) -> &Error {
        match self {
            Error::Context { cause: inner, .. }
            | Error::Rollback { error: inner, .. }
            | Error::Retries(inner) => inner.root(),
            error => error,
        }
    }

    pub(crate) fn database(&self) -> Option<&DatabaseError> {
        match self.root() {
            Error::Database(error) | Error::Statement { cause: error, .. } => Some(error),
            _ => None,
        }
    }

    /// True when a retry may succeed: busy, no leader, or a lost leader or connection.
    pub fn is_transient(&self) -> bool {
        use DatabaseErrorKind::{Busy, Lost, NoLeader};
        self.database().is_some_and(|error| matches!(error.kind, Busy | NoLeader | Lost))
    }

    /// True when it is unknown whether the transaction was committed.
    pub fn is_outcome_unknown(&self) -> bool {
        self.database().is_some_and(|error| error.kind == DatabaseErrorKind::OutcomeUnknown)
    }

    /// True when the call ran out of retries or of time ([`Error::Retries`]).
    pub fn is_retries(&self) -> bool {
        match self {
            Error::Retries(_) => true,
            Error::Context { cause: inner, .. } | Error::Rollback { error: inner, .. } => {
                inner.is_retries()
            }
            _ => false,
        }
    }

    /// Returns what the caller can do about this error, such as retry.
    pub fn fate(&self) -> Fate {
        match self.database() {
            _ if matches!(self.root(), Error::SomeNodesAreBehind) => Fate::RetryHere,
            Some(error) => match error.kind {
                DatabaseErrorKind::Busy => Fate::RetryHere,
                DatabaseErrorKind::NoLeader | DatabaseErrorKind::Lost => Fate::RetryElsewhere,
                DatabaseErrorKind::OutcomeUnknown => Fate::OutcomeUnknown,
                DatabaseErrorKind::Refused => Fate::Reject,
            },
            None => Fate::Reject,
        }
    }
}

pub(crate) trait Context<T> {
    fn within(self, what: impl Into<String>) -> Result<T, Error>;
}

impl<T, E: Into<Error>> Context<T> for Result<T, E> {
    fn within(self, what: impl Into<String>) -> Result<T, Error> {
        self.map_err(|error| error.into().context(what))
    }
}
