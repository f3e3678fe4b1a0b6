//! Codes and texts of Failure, the response to a request that failed. Most codes are SQLite's
//! extended result codes. A few come from dqlite or are Quire's own. Clients compare some of the
//! texts, so the wording must not change.
//!
//! *Invariant*: a Failure with code 0 is sent only for an empty statement. No other error may use
//! code 0, because dqlite's clients treat that code as a lost connection and repeat the request.

/// Code of the Failure with the text [`EMPTY_STATEMENT`]. No other Failure has this code.
pub const NONE: u64 = 0;
/// SQLITE_ERROR: a wrong statement, or any error without a code of its own.
pub const ERROR: u64 = 1;
/// SQLITE_BUSY: another session writes, a membership change is running, or the connection has
/// already opened a database.
pub const BUSY: u64 = 5;
/// SQLITE_BUSY_SNAPSHOT: the client's transaction cannot write, because another transaction has
/// committed since the client's first read.
pub const BUSY_SNAPSHOT: u64 = 517;
/// Quire's own: the server has rolled the client's transaction back. SQLite's codes for a rollback
/// would be unsafe here. After such a code, dqlite's Python client assumes that no transaction is
/// open. Its `commit()` then reports success without asking the server.
pub const TRANSACTION_ENDED: u64 = 1 | 42 << 8;
/// SQLITE_ABORT_ROLLBACK. Our client treats it as [`TRANSACTION_ENDED`].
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
/// SQLITE_CANTOPEN: the node has reached its limit of clients, or the database does not exist.
/// dqlite's clients do not repeat the request after this code.
pub const CANTOPEN: u64 = 14;
/// SQLITE_PROTOCOL, sent only with [`BAD_FORMAT`] in answers to Describe.
pub const PROTOCOL: u64 = 15;
/// SQLITE_TOOBIG: a value, a row or a dump is too large for a message.
pub const TOOBIG: u64 = 18;
/// SQLITE_CONSTRAINT: a constraint was violated. In an extended code, this value is the low byte,
/// and the higher bits give the kind of constraint.
pub const CONSTRAINT: u64 = 19;
/// SQLITE_AUTH: the caller has no valid token, or its role does not allow the request.
pub const AUTH: u64 = 23;
/// dqlite's code for an unknown database in Dump.
pub const DUMP_NOTFOUND: u64 = 1002;
/// dqlite's code for an unknown request type, schema or format.
pub const PARSE: u64 = 1005;
/// Quire's own: the client repeated a request so late that the server may have forgotten the
/// request id. It is unknown whether the first attempt was executed.
pub const REQUEST_FORGOTTEN: u64 = 1101;
/// Quire's own: a statement of a batch did not change the number of rows that the client required.
/// The whole batch was undone.
pub const WRONG_ROW_COUNT: u64 = 1102;
/// Quire's own: the supervisor (`quire run`) has lost its lease, or its commit is not based on the
/// cluster's version. It must stop its program.
pub const FENCED: u64 = 1103;
/// Code of a node that does not lead. The request was not executed.
pub const NOT_LEADER: u64 = 10 | 40 << 8;
/// Quire's own: the node lost leadership during the request, so it is unknown whether the request
/// was executed. dqlite's clients pass this code on to their caller. After [`LEADERSHIP_LOST`],
/// go-dqlite would repeat the request and might execute it twice.
pub const OUTCOME_UNKNOWN: u64 = 10 | 42 << 8;
/// Code that dqlite sends instead of [`OUTCOME_UNKNOWN`]. Our client
/// understands this code. Our server sends it only to dqlite's Python client, in a transaction.
pub const LEADERSHIP_LOST: u64 = 10 | 41 << 8;
/// Code that old dqlite servers send instead of [`NOT_LEADER`]. Quire never sends it.
pub const NOT_LEADER_OLD: u64 = 10 | 32 << 8;
/// Code that old dqlite servers send instead of [`LEADERSHIP_LOST`]. Quire never sends it.
pub const LEADERSHIP_LOST_OLD: u64 = 10 | 33 << 8;

/// Returns true if `code` means that the request may or may not have been executed.
pub const fn is_outcome_unknown(code: u64) -> bool {
    matches!(code, OUTCOME_UNKNOWN | LEADERSHIP_LOST | LEADERSHIP_LOST_OLD)
}

/// Text of [`NOT_LEADER`].
pub const NOT_LEADER_TEXT: &str = "not leader";
/// Text of [`LEADERSHIP_LOST`].
pub const LEADERSHIP_LOST_TEXT: &str = "leadership lost";
/// Part of the text that a node sends with [`NOT_LEADER`] while its schema gate is closed.
pub const NO_CLIENTS: &str = "lets no clients in yet";
/// Text of [`NOTFOUND`]: the connection has no open database. Clients compare this text.
pub const NO_DATABASE: &str = "no database opened";
/// Start of the text of [`CANTOPEN`] for a database that does not exist. Its name follows.
pub const MISSING_DATABASE: &str = "there is no database";
/// Text of [`NOTFOUND`] for an unknown statement id.
pub const NO_STATEMENT: &str = "no statement with the given id";
/// Text of [`BUSY`] for a second Open.
pub const ALREADY_OPEN: &str = "a database for this connection is already open";
/// Text of [`BUSY`] and [`BUSY_SNAPSHOT`].
pub const LOCKED: &str = "database is locked";
/// Text of [`BUSY`] during a membership change.
pub const MEMBERSHIP_BUSY: &str = "a configuration change is already in progress";
/// Text of [`ERROR`] for a bad or extra parameter.
pub const BIND_PARAMETERS: &str = "bind parameters";
/// Text of [`ERROR`] for several statements where one is expected.
pub const NONEMPTY_TAIL: &str = "nonempty statement tail";
/// Text of [`ERROR`] for Exec of a statement that returns rows.
pub const ROWS_YIELDED: &str = "rows yielded when none expected for EXEC request";
/// Text of [`NONE`].
pub const EMPTY_STATEMENT: &str = "empty statement";
/// Text that dqlite sends with [`IOERR`]. Our client recognizes this text; our server never sends
/// it.
pub const EXEC_FAILED: &str = "leader exec failed";
/// Text of [`INTERRUPT`].
pub const INTERRUPTED: &str = "interrupted";
/// Text of [`PROTOCOL`], for Describe.
pub const BAD_FORMAT: &str = "bad format version";
/// Text of [`PARSE`] for Cluster with an unknown format.
pub const BAD_CLUSTER_FORMAT: &str = "unrecognized cluster format";
/// Text of [`PARSE`] for an unknown request type.
pub const UNKNOWN_REQUEST: &str = "unrecognized request type";
/// Text for an unknown schema (version of a request's layout). The code is [`ERROR`] if the request
/// type has two schemas, else [`PARSE`].
pub const UNKNOWN_SCHEMA: &str = "unrecognized schema version";
/// Text of [`DUMP_NOTFOUND`].
pub const NO_SUCH_DATABASE: &str = "database does not exists";
/// Text of [`ERROR`] for Open with an invalid name.
pub const INVALID_NAME: &str = "invalid database name";
/// Text of [`TOOBIG`].
pub const TOO_BIG_TEXT: &str = "string or blob too big";
/// Text of [`TOOBIG`] for a batch with more than `limits::BATCH_STATEMENTS_MAX` statements.
pub const BATCH_TOO_LONG: &str =
    "a batch has at most 100,000 statements: send several batches in one transaction";
