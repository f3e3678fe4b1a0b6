//! Requests of clients. Types 0 to 19 are dqlite's, types from 128 on are Quire's own. dqlite and
//! Quire answer an unknown type with Failure 1005, `unrecognized request type`. Quire does not know
//! type 2 (Heartbeat), which dqlite removed.
//!
//! Decoding checks the type, then the schema (the version of the layout), then the body. The order
//! decides which error a client gets. Any eight-byte words after the last field are ignored.
//!
//! *Invariant*: [`Request::decode`] returns the request that [`Request::encode`] wrote, if its
//! texts hold no NUL. One exception: a Batch always sends its [`Params`] in schema 1. So parameters
//! in schema 0 come back with the same values, but in schema 1.

use bytes::{BufMut, Bytes, BytesMut};

use super::databases::{CatalogAction, DatabaseVersion, ImportAction, ScheduleAction};
use super::error::WireError;
use super::field::{Fields, len_u64, padding, put_blob, put_text};
use super::frame::{self, Frame};
use super::supervisor::SupervisorRequest;
use super::value::Params;
use crate::types::value::Text;

pub use quire_base::{ReadLevel, Role};

/// Request types. Each is named after its variant of [`Request`].
pub mod kind {
    pub const LEADER: u8 = 0;
    pub const CLIENT: u8 = 1;
    pub const OPEN: u8 = 3;
    pub const PREPARE: u8 = 4;
    pub const EXEC: u8 = 5;
    pub const QUERY: u8 = 6;
    pub const FINALIZE: u8 = 7;
    pub const EXEC_SQL: u8 = 8;
    pub const QUERY_SQL: u8 = 9;
    pub const INTERRUPT: u8 = 10;
    pub const CONNECT: u8 = 11;
    pub const ADD: u8 = 12;
    pub const ASSIGN: u8 = 13;
    pub const REMOVE: u8 = 14;
    pub const DUMP: u8 = 15;
    pub const CLUSTER: u8 = 16;
    pub const TRANSFER: u8 = 17;
    pub const DESCRIBE: u8 = 18;
    pub const WEIGHT: u8 = 19;
    pub const HELLO: u8 = 128;
    pub const READ_LEVEL: u8 = 129;
    pub const DIGEST: u8 = 130;
    pub const DATABASES: u8 = 131;
    pub const CHECKPOINT: u8 = 132;
    pub const STATUS: u8 = 134;
    pub const REQUEST_ID: u8 = 133;
    pub const OUTCOME: u8 = 135;
    pub const SCHEMA: u8 = 136;
    pub const SESSIONS: u8 = 137;
    pub const END_SESSION: u8 = 138;
    pub const BATCH: u8 = 139;
    pub const REPLACE: u8 = 140;
    pub const CATALOG: u8 = 141;
    pub const IMPORT: u8 = 142;
    pub const BACKUP: u8 = 143;
    pub const SCHEDULE: u8 = 144;
    pub const WATCH: u8 = 145;
    pub const AUTH: u8 = 146;
    pub const SUPERVISE: u8 = 147;
    /// Highest type of our own requests.
    pub const LAST: u8 = SUPERVISE;
}

/// Flag of Hello: the connection may use Open and Query on a node that does not lead.
pub const HELLO_FOLLOWER_READS: u64 = 1;

/// Flag of Hello: exempts the connection's open transaction from the server's time limits for
/// transactions. To use the flag, a client sends Hello again inside the transaction. Schema
/// migrations need this flag, because they can take long.
pub const HELLO_NO_TIME_LIMIT: u64 = 2;

/// Flag of Hello: Open fails if the database is missing. Without the flag, Open creates it.
pub const HELLO_NO_CREATE: u64 = 4;

/// Flag of Digest: read and check the pages themselves, not only their stored hashes.
pub const DIGEST_DEEP: u64 = 1;

/// Statement of a Batch.
#[derive(Clone, Debug, PartialEq)]
pub struct BatchItem {
    /// SQL text.
    pub sql: Text,
    /// Number of rows that the statement must change, or a query must return. `None` allows any
    /// number.
    pub changes: Option<u64>,
    /// Parameters of the statement.
    pub params: Params,
}

/// Encoding of `None` in [`BatchItem::changes`].
const ANY_CHANGES: u64 = u64::MAX;

/// Request of a client. Variants from [`Request::Hello`] on are Quire's own. Names such as Node, Db
/// and Stmt in the comments below are variants of `Response`.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Asks for the leader. Answered by Node.
    Leader,
    /// Registers a client. Answered by Welcome.
    Client {
        /// Id that the client chooses for itself. The server ignores it.
        id: u64,
    },
    /// Opens a database. Answered by Db.
    Open {
        /// Name of the database.
        name: Text,
        /// Ignored.
        flags: u64,
        /// Ignored.
        vfs: Text,
    },
    /// Prepares a statement. Answered by Stmt.
    Prepare {
        /// Database id from Db.
        database: u64,
        /// SQL text.
        sql: Text,
        /// True when `sql` may hold more than one statement. Only the first is prepared, and the
        /// answer has the offset of the next one. On the wire, true is sent as schema 1.
        tail: bool,
    },
    /// Runs a prepared statement that returns no rows. Answered by Result.
    Exec {
        /// Database id from Db.
        database: u32,
        /// Statement id from Stmt.
        statement: u32,
        /// Parameters of the statement.
        params: Params,
    },
    /// Runs a prepared statement and returns its rows. Answered by Rows.
    Query {
        /// Database id from Db.
        database: u32,
        /// Statement id from Stmt.
        statement: u32,
        /// Parameters of the statement.
        params: Params,
    },
    /// Drops a prepared statement. Answered by Empty.
    Finalize {
        /// Database id from Db.
        database: u32,
        /// Statement id from Stmt.
        statement: u32,
    },
    /// Runs any number of statements that return no rows. Answered by Result.
    ExecSql {
        /// Database id from Db.
        database: u64,
        /// SQL text.
        sql: Text,
        /// Parameters of all statements, in order.
        params: Params,
    },
    /// Runs one statement and returns its rows. Answered by Rows.
    QuerySql {
        /// Database id from Db.
        database: u64,
        /// SQL text.
        sql: Text,
        /// Parameters of the statement.
        params: Params,
    },
    /// Stops the request that was sent directly before this one. Answered by Empty.
    Interrupt {
        /// Database id from Db.
        database: u64,
    },
    /// Message between dqlite's nodes; no client sends it.
    Connect {
        /// Id of the sender.
        id: u64,
        /// Address of the sender.
        address: Text,
    },
    /// Adds a node to the cluster with the role [`Role::Spare`]. Answered by Empty.
    Add {
        /// Id of the node.
        id: u64,
        /// Address of the node.
        address: Text,
    },
    /// Gives a node a role. Answered by Empty.
    Assign {
        /// Id of the node.
        id: u64,
        /// Code of a [`Role`]. Older clients omit this field; `None` means voter.
        role: Option<u64>,
    },
    /// Removes a node. Answered by Empty.
    Remove {
        /// Id of the node.
        id: u64,
    },
    /// Copies a database to the client. Answered by Files.
    Dump {
        /// Name of the database.
        name: Text,
    },
    /// Lists the nodes. Answered by Nodes.
    Cluster {
        /// Format of the answer: 0 for id and address, 1 to add the role.
        format: u64,
    },
    /// Transfers leadership. Answered by Empty.
    Transfer {
        /// Id of the new leader; 0 for any voter.
        id: u64,
    },
    /// Asks for this node's failure domain and weight. Answered by Metadata.
    Describe {
        /// Format of the answer. The only valid format is 0.
        format: u64,
    },
    /// Sets this node's weight. Answered by Empty.
    Weight {
        /// Weight of the node. A node with a lower weight is preferred as a voter.
        weight: u64,
    },
    /// Agrees on the version of Quire's own requests. Answered by HelloOk.
    Hello {
        /// Version that the client asks for.
        version: u64,
        /// Bits [`HELLO_FOLLOWER_READS`], [`HELLO_NO_TIME_LIMIT`] and [`HELLO_NO_CREATE`]. Unknown
        /// bits are ignored.
        flags: u64,
    },
    /// Sets the read level for the connection's later reads. Answered by Empty.
    ReadLevel {
        /// Number of a [`ReadLevel`].
        level: u64,
        /// Maximum age in milliseconds of the data that a local read may return; 0 for no limit.
        max_staleness_ms: u64,
    },
    /// Asks for the digest of a database on this node. Answered by DigestOk.
    Digest {
        /// Name of the database.
        database: Text,
        /// Bit [`DIGEST_DEEP`]; unknown bits are ignored.
        flags: u64,
    },
    /// Lists the databases. Answered by DatabasesOk.
    Databases,
    /// Makes a checkpoint of all databases on this node now. Answered by Empty.
    Checkpoint {
        /// Name of a database. The request fails if this database is unknown, or if another program
        /// blocks its checkpoint by reading its file.
        database: Text,
    },
    /// Asks for this node's view of leader and members. Answered by StatusOk.
    Status,
    /// Asks for the state of this node's schema gate. Answered by SchemaOk.
    Schema,
    /// Lists the sessions of this node's clients. Answered by SessionsOk.
    Sessions,
    /// Ends a session's statement and transaction. If the session has neither, closes its
    /// connection. Answered by SessionEnded.
    EndSession {
        /// Session id from SessionsOk.
        id: u64,
    },
    /// Removes a member and makes another member a voter in its place. Answered by Empty.
    Replace {
        /// Id of the member to remove.
        old: u64,
        /// Id of the new voter. With 0 the leader chooses among the members that do not vote yet.
        new: u64,
    },
    /// Gives a request id to the next statement or Batch. If the statement is BEGIN, the id covers
    /// the whole transaction. The server executes a write only once for each id, so the client can
    /// safely retry with the same id. Answered by Empty.
    RequestId {
        /// Database id from Db.
        database: u64,
        /// Request id.
        id: [u8; 16],
        /// Milliseconds since the id was first sent; 0 for the first time.
        age_ms: u64,
    },
    /// Stores bytes of the client with the open transaction, which must have a request id. If the
    /// client repeats the transaction after it was committed, the response AlreadyExecuted returns
    /// these bytes. Answered by Empty.
    Outcome {
        /// Database id from Db.
        database: u64,
        /// Any bytes.
        outcome: Bytes,
    },
    /// Runs statements as one transaction, or as a part of the open transaction. Answered by Rows,
    /// with one row for each statement: the last insert row id and the number of changed rows.
    Batch {
        /// Database id from Db.
        database: u64,
        /// Statements in order.
        statements: Vec<BatchItem>,
    },
    /// Creates, renames or drops a database.
    Catalog(CatalogAction),
    /// Carries out one step of an import.
    Import(ImportAction),
    /// Copies a database to the client, like Dump. Answered by two messages: DigestOk for the
    /// version of the copy, then Files.
    Backup {
        /// Name of the database.
        name: Text,
    },
    /// Lists, adds or removes schedules of backups.
    Schedule(ScheduleAction),
    /// Waits until the open database changes, but at most 2 s. Answered by WatchOk.
    Watch {
        /// Database id from Db.
        database: u64,
        /// Version that the client knows. With any other applied version, the answer comes at once.
        seen: DatabaseVersion,
    },
    /// Sets the token for all later requests. Answered by Empty, even if the token is wrong: each
    /// later request is checked.
    Auth {
        /// The token.
        token: Text,
    },
    /// Takes, renews or releases the lease of supervised databases, or commits pages to one.
    Supervise(SupervisorRequest),
}

impl Request {
    /// Returns the type on the wire.
    pub fn kind(&self) -> u8 {
        match self {
            Request::Leader => kind::LEADER,
            Request::Client { .. } => kind::CLIENT,
            Request::Open { .. } => kind::OPEN,
            Request::Prepare { .. } => kind::PREPARE,
            Request::Exec { .. } => kind::EXEC,
            Request::Query { .. } => kind::QUERY,
            Request::Finalize { .. } => kind::FINALIZE,
            Request::ExecSql { .. } => kind::EXEC_SQL,
            Request::QuerySql { .. } => kind::QUERY_SQL,
            Request::Interrupt { .. } => kind::INTERRUPT,
            Request::Connect { .. } => kind::CONNECT,
            Request::Add { .. } => kind::ADD,
            Request::Assign { .. } => kind::ASSIGN,
            Request::Remove { .. } => kind::REMOVE,
            Request::Dump { .. } => kind::DUMP,
            Request::Cluster { .. } => kind::CLUSTER,
            Request::Transfer { .. } => kind::TRANSFER,
            Request::Describe { .. } => kind::DESCRIBE,
            Request::Weight { .. } => kind::WEIGHT,
            Request::Hello { .. } => kind::HELLO,
            Request::ReadLevel { .. } => kind::READ_LEVEL,
            Request::Digest { .. } => kind::DIGEST,
            Request::Databases => kind::DATABASES,
            Request::Checkpoint { .. } => kind::CHECKPOINT,
            Request::Status => kind::STATUS,
            Request::Schema => kind::SCHEMA,
            Request::Sessions => kind::SESSIONS,
            Request::EndSession { .. } => kind::END_SESSION,
            Request::Replace { .. } => kind::REPLACE,
            Request::RequestId { .. } => kind::REQUEST_ID,
            Request::Outcome { .. } => kind::OUTCOME,
            Request::Batch { .. } => kind::BATCH,
            Request::Catalog(_) => kind::CATALOG,
            Request::Import(_) => kind::IMPORT,
            Request::Backup { .. } => kind::BACKUP,
            Request::Schedule(_) => kind::SCHEDULE,
            Request::Watch { .. } => kind::WATCH,
            Request::Auth { .. } => kind::AUTH,
            Request::Supervise(_) => kind::SUPERVISE,
        }
    }

    /// Returns the message's schema: the version of its layout.
    pub fn schema(&self) -> u8 {
        match self {
            Request::Prepare { tail, .. } => u8::from(*tail),
            Request::Exec { params, .. }
            | Request::Query { params, .. }
            | Request::ExecSql { params, .. }
            | Request::QuerySql { params, .. } => params.schema(),
            _ => 0,
        }
    }

    /// Reads a request.
    pub fn decode(frame: &Frame) -> Result<Request, WireError> {
        let (kind, schema) = (frame.header.kind, frame.header.schema);
        let two_schemas = match kind {
            kind::PREPARE | kind::EXEC | kind::QUERY | kind::EXEC_SQL | kind::QUERY_SQL => true,
            kind::LEADER | kind::CLIENT | kind::OPEN => false,
            kind::FINALIZE | kind::INTERRUPT..=kind::WEIGHT => false,
            kind::HELLO..=kind::LAST => false,
            _ => return Err(WireError::UnknownRequest(kind)),
        };
        if schema > u8::from(two_schemas) {
            return Err(WireError::UnknownSchema { kind, schema, two_schemas });
        }
        if two_schemas { Request::decode_sql(frame) } else { Request::decode_plain(frame) }
    }

    /// Reads a request type that has two schemas.
    fn decode_sql(frame: &Frame) -> Result<Request, WireError> {
        let (kind, wide) = (frame.header.kind, frame.header.schema == 1);
        let mut reader = frame.reader();
        if let kind::EXEC | kind::QUERY = kind {
            let database = reader.u32("a database id")?;
            let statement = reader.u32("a statement id")?;
            let params = Params::get(&frame.body, reader, wide)?;
            return Ok(match kind {
                kind::EXEC => Request::Exec { database, statement, params },
                _ => Request::Query { database, statement, params },
            });
        }
        let database = reader.u64("a database id")?;
        let sql = Text::from(reader.text("SQL")?);
        if kind == kind::PREPARE {
            return Ok(Request::Prepare { database, sql, tail: wide });
        }
        let params = Params::get(&frame.body, reader, wide)?;
        Ok(match kind {
            kind::EXEC_SQL => Request::ExecSql { database, sql, params },
            _ => Request::QuerySql { database, sql, params },
        })
    }

    /// Reads a request type that has one schema.
    fn decode_plain(frame: &Frame) -> Result<Request, WireError> {
        let reader = &mut frame.reader();
        let text = |reader: &mut Fields<'_>, field| reader.text(field).map(Text::from);
        Ok(match frame.header.kind {
            kind::LEADER => Request::Leader,
            kind::DATABASES => Request::Databases,
            kind::STATUS => Request::Status,
            kind::SCHEMA => Request::Schema,
            kind::SESSIONS => Request::Sessions,
            kind::END_SESSION => Request::EndSession { id: reader.u64("a session id")? },
            kind::REPLACE => {
                Request::Replace { old: reader.u64("a member")?, new: reader.u64("a member")? }
            }
            kind::CLIENT => Request::Client { id: reader.u64("a client id")? },
            kind::OPEN => Request::Open {
                name: text(reader, "a database name")?,
                flags: reader.u64("flags")?,
                vfs: text(reader, "a VFS name")?,
            },
            kind::FINALIZE => Request::Finalize {
                database: reader.u32("a database id")?,
                statement: reader.u32("a statement id")?,
            },
            kind::INTERRUPT => Request::Interrupt { database: reader.u64("a database id")? },
            kind::CONNECT => Request::Connect {
                id: reader.u64("a node id")?,
                address: text(reader, "an address")?,
            },
            kind::ADD => {
                Request::Add { id: reader.u64("a node id")?, address: text(reader, "an address")? }
            }
            kind::ASSIGN => {
                let id = reader.u64("a node id")?;
                let role = if reader.is_empty() { None } else { Some(reader.u64("a role")?) };
                Request::Assign { id, role }
            }
            kind::REMOVE => Request::Remove { id: reader.u64("a node id")? },
            kind::DUMP => Request::Dump { name: text(reader, "a database name")? },
            kind::CLUSTER => Request::Cluster { format: reader.u64("a format")? },
            kind::TRANSFER => Request::Transfer { id: reader.u64("a node id")? },
            kind::DESCRIBE => Request::Describe { format: reader.u64("a format")? },
            kind::WEIGHT => Request::Weight { weight: reader.u64("a weight")? },
            kind::HELLO => {
                Request::Hello { version: reader.u64("a version")?, flags: reader.u64("flags")? }
            }
            kind::READ_LEVEL => Request::ReadLevel {
                level: reader.u64("a read level")?,
                max_staleness_ms: reader.u64("a staleness")?,
            },
            kind::DIGEST => Request::Digest {
                database: text(reader, "a database name")?,
                flags: reader.u64("flags")?,
            },
            kind::CHECKPOINT => Request::Checkpoint { database: text(reader, "a database name")? },
            kind::REQUEST_ID => Request::RequestId {
                database: reader.u64("a database id")?,
                id: reader.array("a request id")?,
                age_ms: reader.u64("an age")?,
            },
            kind::OUTCOME => Request::Outcome {
                database: reader.u64("a database id")?,
                outcome: frame.body.slice_ref(reader.blob("an outcome")?),
            },
            kind::BATCH => Request::Batch {
                database: reader.u64("a database id")?,
                statements: read_statements(&frame.body, reader)?,
            },
            kind::CATALOG => Request::Catalog(CatalogAction::read(reader)?),
            kind::IMPORT => Request::Import(ImportAction::read(&frame.body, reader)?),
            kind::BACKUP => Request::Backup { name: text(reader, "a database name")? },
            kind::AUTH => Request::Auth { token: text(reader, "a token")? },
            kind::SUPERVISE => Request::Supervise(SupervisorRequest::read(&frame.body, reader)?),
            kind::SCHEDULE => Request::Schedule(ScheduleAction::read(reader)?),
            kind::WATCH => Request::Watch {
                database: reader.u64("a database id")?,
                seen: DatabaseVersion::read(reader)?,
            },
            kind => return Err(WireError::UnknownRequest(kind)),
        })
    }

    /// Appends the request as a frame. On error nothing is appended.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), WireError> {
        let start = frame::open(out);
        if let Err(error) = self.put(out) {
            out.truncate(start);
            return Err(error);
        }
        frame::close(out, start, self.kind(), self.schema())
    }

    fn put(&self, out: &mut BytesMut) -> Result<(), WireError> {
        match self {
            Request::Leader
            | Request::Databases
            | Request::Status
            | Request::Schema
            | Request::Sessions => out.put_u64_le(0),
            Request::Client { id }
            | Request::Remove { id }
            | Request::Transfer { id }
            | Request::EndSession { id }
            | Request::Interrupt { database: id }
            | Request::Cluster { format: id }
            | Request::Describe { format: id }
            | Request::Weight { weight: id } => out.put_u64_le(*id),
            Request::Open { name, flags, vfs } => {
                put_text(out, name.as_bytes());
                out.put_u64_le(*flags);
                put_text(out, vfs.as_bytes());
            }
            Request::Exec { database, statement, params }
            | Request::Query { database, statement, params } => {
                out.put_u32_le(*database);
                out.put_u32_le(*statement);
                params.put(out)?;
            }
            Request::Finalize { database, statement } => {
                out.put_u32_le(*database);
                out.put_u32_le(*statement);
            }
            Request::ExecSql { database, sql, params }
            | Request::QuerySql { database, sql, params } => {
                out.put_u64_le(*database);
                put_text(out, sql.as_bytes());
                params.put(out)?;
            }
            Request::Prepare { database: id, sql: text, .. }
            | Request::Connect { id, address: text }
            | Request::Add { id, address: text } => {
                out.put_u64_le(*id);
                put_text(out, text.as_bytes());
            }
            Request::Assign { id, role } => {
                out.put_u64_le(*id);
                if let Some(role) = role {
                    out.put_u64_le(*role);
                }
            }
            Request::Dump { name } | Request::Backup { name } | Request::Auth { token: name } => {
                put_text(out, name.as_bytes())
            }
            Request::Catalog(action) => action.put(out),
            Request::Import(action) => action.put(out),
            Request::Schedule(action) => action.put(out),
            Request::Supervise(request) => request.put(out),
            Request::Watch { database, seen } => {
                out.put_u64_le(*database);
                seen.put(out);
            }
            Request::Replace { old: a, new: b }
            | Request::Hello { version: a, flags: b }
            | Request::ReadLevel { level: a, max_staleness_ms: b } => {
                out.put_u64_le(*a);
                out.put_u64_le(*b);
            }
            Request::Digest { database, flags } => {
                put_text(out, database.as_bytes());
                out.put_u64_le(*flags);
            }
            Request::Checkpoint { database } => put_text(out, database.as_bytes()),
            Request::RequestId { database, id, age_ms } => {
                out.put_u64_le(*database);
                out.put_slice(id);
                out.put_u64_le(*age_ms);
            }
            Request::Outcome { database, outcome } => {
                out.put_u64_le(*database);
                put_blob(out, outcome);
            }
            Request::Batch { database, statements } => {
                out.put_u64_le(*database);
                out.put_u64_le(len_u64(statements.len()));
                for BatchItem { sql, changes, params } in statements {
                    put_text(out, sql.as_bytes());
                    out.put_u64_le(changes.unwrap_or(ANY_CHANGES));
                    params.put_sized(out)?;
                }
            }
        }
        Ok(())
    }

    /// Returns an upper bound on the number of bytes that [`Request::encode`] appends. The client
    /// uses this bound to refuse a request that is too long, before encoding it.
    pub fn encoded_bytes_max(&self) -> u64 {
        const FIXED: u64 = 64;
        let text = |text: &Text| len_u64(text.as_bytes().len());
        FIXED.saturating_add(match self {
            Request::Exec { params, .. } | Request::Query { params, .. } => {
                params.encoded_bytes_max()
            }
            Request::ExecSql { sql, params, .. } | Request::QuerySql { sql, params, .. } => {
                text(sql).saturating_add(params.encoded_bytes_max())
            }
            Request::Prepare { sql, .. } => text(sql),
            Request::Outcome { outcome, .. } => len_u64(outcome.len()),
            Request::Batch { statements, .. } => statements.iter().fold(0, |bytes, statement| {
                let params = statement.params.encoded_bytes_max();
                bytes.saturating_add(text(&statement.sql)).saturating_add(params + FIXED)
            }),
            Request::Open { name, vfs, .. } => text(name).saturating_add(text(vfs)),
            Request::Add { address: name, .. }
            | Request::Connect { address: name, .. }
            | Request::Dump { name }
            | Request::Backup { name }
            | Request::Auth { token: name }
            | Request::Digest { database: name, .. }
            | Request::Checkpoint { database: name } => text(name),
            Request::Import(ImportAction::Pages { pages, .. }) => len_u64(pages.len()),
            Request::Supervise(request) => request.encoded_bytes_max(),
            Request::Catalog(_) | Request::Import(_) | Request::Schedule(_) => {
                // These requests are small and rare, so encoding them twice costs little.
                let mut out = BytesMut::new();
                self.put(&mut out).map_or(0, |()| len_u64(out.len()))
            }
            _ => 0,
        })
    }
}

fn read_statements(body: &Bytes, reader: &mut Fields<'_>) -> Result<Vec<BatchItem>, WireError> {
    let count = reader.u64("a count of statements")?;
    if count > quire_base::limits::BATCH_STATEMENTS_MAX {
        return Err(WireError::BatchTooLong);
    }
    let mut statements = Vec::new();
    for _ in 0..count {
        let sql = reader.text("SQL")?.into();
        let changes = Some(reader.u64("a count of rows")?).filter(|rows| *rows != ANY_CHANGES);
        let params = reader.blob("parameters")?;
        if padding(params.len()) > 0 {
            return Err(WireError::Malformed("size of parameters"));
        }
        let params = Fields::new(params);
        statements.push(BatchItem { sql, changes, params: Params::get(body, params, true)? });
    }
    Ok(statements)
}
