//! Codes and texts of Failure answers. The codes are SQLite's extended ones, except for a few of
//! dqlite's and of Quire's own. Clients compare some of the texts, so the wording must not change.
//!
//! *Invariant*: a Failure with code 0 is sent for an empty statement only. Clients treat code 0 as
//! a lost connection and repeat the request.

/// Code of [`EMPTY_STATEMENT`] only.
pub const NONE: u64 = 0;
/// SQLITE_ERROR: a wrong statement, or any error without a code of its own.
pub const ERROR: u64 = 1;
/// SQLITE_BUSY: another session writes, or a membership change is running.
pub const BUSY: u64 = 5;
/// SQLITE_BUSY_SNAPSHOT: another transaction committed after this one's first read.
pub const BUSY_SNAPSHOT: u64 = 517;
/// Quire's own: the server has rolled the transaction back. SQLite's codes for a rollback are
/// unsafe here: after them dqlite's Python client forgets its transaction. Its `commit()` then
/// reports success without asking the server.
pub const TRANSACTION_ENDED: u64 = 1 | 42 << 8;
/// Code that earlier builds sent for [`TRANSACTION_ENDED`]; this build only reads it.
pub const ABORT_ROLLBACK: u64 = 516;
/// SQLITE_NOMEM: the node's memory for clients is used up.
pub const NOMEM: u64 = 7;
/// SQLITE_INTERRUPT: the statement was interrupted.
pub const INTERRUPT: u64 = 9;
/// SQLITE_IOERR: the node cannot serve the request, for example because it is stopping.
pub const IOERR: u64 = 10;
/// SQLITE_CORRUPT: the member's copy of the database is damaged.
pub const CORRUPT: u64 = 11;
/// SQLITE_NOTFOUND: the connection has no open database, or a statement or session id is unknown.
pub const NOTFOUND: u64 = 12;
/// SQLITE_CANTOPEN: the node has no place for another client, or a follower lacks the database.
/// dqlite's clients do not repeat the request.
pub const CANTOPEN: u64 = 14;
/// SQLITE_PROTOCOL, sent only with [`BAD_FORMAT`] in answers to Describe.
pub const PROTOCOL: u64 = 15;
/// SQLITE_TOOBIG: a value, a row or a dump is too large for a message.
pub const TOOBIG: u64 = 18;
/// SQLITE_CONSTRAINT. The extended codes say which kind.
pub const CONSTRAINT: u64 = 19;
/// dqlite's code for an unknown database in Dump.
pub const DUMP_NOTFOUND: u64 = 1002;
/// dqlite's code for an unknown request type, schema or format.
pub const PARSE: u64 = 1005;
/// Quire's own: a repeated request is so old that the server may have forgotten its id. The first
/// attempt may have been executed or not.
pub const REQUEST_FORGOTTEN: u64 = 1101;
/// Quire's own: a statement of a batch changed a wrong number of rows. The batch changed nothing.
pub const WRONG_ROW_COUNT: u64 = 1102;
/// Code of a node that does not lead. The request was not executed.
pub const NOT_LEADER: u64 = 10 | 40 << 8;
/// Quire's own: the node lost leadership during the request, which may have been executed or not.
/// dqlite's clients show this code to their caller. After [`LEADERSHIP_LOST`] they would repeat the
/// request.
pub const OUTCOME_UNKNOWN: u64 = 10 | 42 << 8;
/// Code of dqlite and earlier builds for [`OUTCOME_UNKNOWN`]; this build only reads it.
pub const LEADERSHIP_LOST: u64 = 10 | 41 << 8;
/// Old code for [`NOT_LEADER`], from servers with an older SQLite patch. This build only reads it.
pub const NOT_LEADER_OLD: u64 = 10 | 32 << 8;
/// Old code for [`LEADERSHIP_LOST`], from servers with an older SQLite patch. This build only reads
/// it.
pub const LEADERSHIP_LOST_OLD: u64 = 10 | 33 << 8;

/// True when this code leaves it unknown if the request was executed.
pub const fn is_outcome_unknown(code: u64) -> bool {
    matches!(code, OUTCOME_UNKNOWN | LEADERSHIP_LOST | LEADERSHIP_LOST_OLD)
}

/// Text of [`NOT_LEADER`].
pub const NOT_LEADER_TEXT: &str = "not leader";
/// Text of [`LEADERSHIP_LOST`].
pub const LEADERSHIP_LOST_TEXT: &str = "leadership lost";
/// Part of the [`NOT_LEADER`] text of a node with a closed schema gate.
pub const NO_CLIENTS: &str = "lets no clients in yet";
/// Text of [`NOTFOUND`]: the connection has no open database. Clients compare this text.
pub const NO_DATABASE: &str = "no database opened";
/// Text of [`NOTFOUND`] for an unknown statement id.
pub const NO_STATEMENT: &str = "no statement with the given id";
/// Text of [`BUSY`] for a second Open.
pub const ALREADY_OPEN: &str = "a database for this connection is already open";
/// Text of [`BUSY`] and [`BUSY_SNAPSHOT`].
pub const LOCKED: &str = "database is locked";
/// Text of [`BUSY`] during a membership change.
pub const MEMBERSHIP_BUSY: &str = "a configuration change is already in progress";
/// Text of [`ERROR`] for a bad or surplus parameter.
pub const BIND_PARAMETERS: &str = "bind parameters";
/// Text of [`ERROR`] for several statements where one is expected.
pub const NONEMPTY_TAIL: &str = "nonempty statement tail";
/// Text of [`ERROR`] for Exec of a statement that returns rows.
pub const ROWS_YIELDED: &str = "rows yielded when none expected for EXEC request";
/// Text of [`NONE`].
pub const EMPTY_STATEMENT: &str = "empty statement";
/// Text that dqlite sends with [`IOERR`]. Quire only reads it.
pub const EXEC_FAILED: &str = "leader exec failed";
/// Text of [`INTERRUPT`].
pub const INTERRUPTED: &str = "interrupted";
/// Text of [`PROTOCOL`], for Describe.
pub const BAD_FORMAT: &str = "bad format version";
/// Text of [`PARSE`] for Cluster with an unknown format.
pub const BAD_CLUSTER_FORMAT: &str = "unrecognized cluster format";
/// Text of [`PARSE`] for an unknown request type.
pub const UNKNOWN_REQUEST: &str = "unrecognized request type";
/// Text of [`PARSE`], or of [`ERROR`] for request types that have two schemas.
pub const UNKNOWN_SCHEMA: &str = "unrecognized schema version";
/// Text of [`DUMP_NOTFOUND`].
pub const NO_SUCH_DATABASE: &str = "database does not exists";
/// Text of [`ERROR`] for Open with an invalid name.
pub const INVALID_NAME: &str = "invalid database name";
/// Text of [`TOOBIG`].
pub const TOO_BIG_TEXT: &str = "string or blob too big";
/// Text for a batch beyond `BATCH_STATEMENTS_MAX`.
pub const BATCH_TOO_LONG: &str =
    "a batch has at most 100,000 statements: send several batches in one transaction";
