//! Reasons why a request fails, and what the client may do after each failure.

use crate::sqlite::SqlError;
use quire_base::{DatabaseName, Fate};
use quire_client::wire::code;
use quire_store::pages::PagesError;

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    Sql(SqlError),
    /// This node does not lead. The request was not executed.
    #[error("not leader")]
    NotLeader,
    /// This node lost leadership while the request ran. The request may have been executed.
    #[error(
        "leadership was lost while the request ran: it may have been executed or not; check that \
         before you repeat it"
    )]
    LeadershipLost,
    /// The node has ended the client's transaction. The text says why.
    #[error("{0}")]
    TransactionEnded(String),
    /// The busy timeout expired in the wait for the write slot, or for pending versions to commit.
    #[error("database is locked")]
    Busy,
    /// A request about a whole database is not possible. The text says why.
    #[error("{0}")]
    Refused(String),
    #[error("{} {}", code::MISSING_DATABASE, .0)]
    NoDatabase(DatabaseName),
    /// The session's database was dropped, renamed or replaced. The text says which.
    #[error("{0}")]
    DatabaseGone(String),
    /// No database can be created, because the limit is reached. Holds the number of databases.
    #[error(
        "there are {0} databases, as many as limits.databases allows: raise it on every node, or \
         use a database that exists"
    )]
    TooManyDatabases(usize),
    /// The request has parameters, but its SQL text has no statement.
    #[error("bind parameters")]
    BindParameters,
    #[error("{}", code::NONEMPTY_TAIL)]
    NonemptyTail,
    #[error("{}", code::EMPTY_STATEMENT)]
    EmptyStatement,
    /// The client or an operator cancelled the request.
    #[error("interrupted")]
    Interrupted,
    /// Wrong use of a request id, or of the outcome stored with that id. The text says what is
    /// wrong. A client sends a request id with a write, so that a retry is not executed twice.
    #[error("{0}")]
    RequestIdMisuse(&'static str),
    /// Answer to BEGIN: a transaction with this request id was committed before.
    #[error("the transaction of this request id was executed before")]
    AlreadyExecuted {
        last_insert_rowid: i64,
        changes: u64,
        /// Bytes that the client stored with [`super::Session::set_outcome`]. A retry gets them.
        outcome: Vec<u8>,
    },
    /// This member's copy of the database is damaged, so it answers nothing from that copy.
    #[error("{0}; it is being repaired: retry later, or ask another member")]
    Damaged(String),
    /// The node cannot serve: for example, it is stopping, has failed or was removed. The text says
    /// why.
    #[error("{0}")]
    Stopped(String),
}

impl Failure {
    /// Returns the index of the statement at which a batch has failed.
    pub(crate) fn batch_index(&self) -> Option<usize> {
        match self {
            Failure::Sql(error) => error.batch_index(),
            _ => None,
        }
    }

    pub fn fate(&self) -> Fate {
        match self {
            Failure::NotLeader => Fate::RetryElsewhere,
            Failure::LeadershipLost => Fate::OutcomeUnknown,
            Failure::Busy => Fate::RetryHere,
            Failure::Damaged(_) | Failure::Stopped(_) => Fate::RetryElsewhere,
            _ => Fate::Reject,
        }
    }
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Failure {
        match error.cause.as_deref() {
            Some(PagesError::NotLeader | PagesError::Rewound) => Failure::NotLeader,
            Some(damaged @ PagesError::Damaged { .. }) => Failure::Damaged(damaged.to_string()),
            Some(PagesError::Ended) => Failure::LeadershipLost,
            _ if error.is_interrupted() => Failure::Interrupted,
            _ => Failure::Sql(error),
        }
    }
}

impl From<PagesError> for Failure {
    fn from(error: PagesError) -> Failure {
        match error {
            PagesError::NotLeader | PagesError::Rewound => Failure::NotLeader,
            PagesError::Damaged { .. } => Failure::Damaged(error.to_string()),
            other => Failure::Stopped(other.to_string()),
        }
    }
}
