//! Responses of servers. Types 0 to 10 are dqlite's, types from 128 on are Quire's own.
//!
//! The layout of two responses depends on what the client sent before. The response Node has no id
//! after the legacy handshake. The response Nodes has roles only if the request Cluster asked for
//! format 1. The caller of the decoder passes the expected layouts as a [`ResponseDialect`].
//!
//! *Invariant*: the body of a Failure is its code and then its text.

use std::num::NonZeroU64;

use bytes::{BufMut, Bytes, BytesMut};

use super::databases::{DatabaseVersion, ScheduleStatus, put_schedules, read_schedules};
use super::error::WireError;
use super::field::{Fields, len_u64, padding, put_blob, put_text};
use super::files::put_file_head;
use super::frame::{self, Frame};
use super::schema::{self, SchemaStatus};
use super::sessions::{self, Sessions};
use super::supervisor::SupervisorResponse;
use crate::types::value::Text;

/// Response types. Each is named after its variant of [`Response`].
pub mod kind {
    pub const FAILURE: u8 = 0;
    pub const NODE: u8 = 1;
    pub const WELCOME: u8 = 2;
    pub const NODES: u8 = 3;
    pub const DB: u8 = 4;
    pub const STMT: u8 = 5;
    pub const RESULT: u8 = 6;
    pub const ROWS: u8 = 7;
    pub const EMPTY: u8 = 8;
    pub const FILES: u8 = 9;
    pub const METADATA: u8 = 10;
    /// Type of a message that replaces a [`super::Response::Rows`]. This client never asks for it.
    pub const COLUMNS: u8 = 147;
    pub const HELLO_OK: u8 = 128;
    pub const DIGEST_OK: u8 = 130;
    pub const DATABASES_OK: u8 = 131;
    pub const STATUS_OK: u8 = 134;
    pub const SCHEMA_OK: u8 = 136;
    pub const SESSIONS_OK: u8 = 137;
    pub const SESSION_ENDED: u8 = 138;
    pub const ALREADY_EXECUTED: u8 = 133;
    pub const IMPORT_OK: u8 = 142;
    pub const SCHEDULES_OK: u8 = 144;
    pub const WATCH_OK: u8 = 145;
    pub const SUPERVISE_OK: u8 = 148;
}

/// Value of [`Digest::state`]: the member's copy of the database is healthy.
pub const DIGEST_HEALTHY: u64 = 0;
/// Value of [`Digest::state`]: the member's copy is damaged, and is not served to clients.
pub const DIGEST_DAMAGED: u64 = 1;

/// Layouts that the decoder expects for the responses Node and Nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponseDialect {
    /// True if the connection began with the legacy handshake. The response Node then has no id.
    pub legacy: bool,
    /// True if the request Cluster asked for format 1. The response Nodes then has roles.
    pub roles: bool,
}

impl Default for ResponseDialect {
    fn default() -> ResponseDialect {
        ResponseDialect { legacy: false, roles: true }
    }
}

/// Node in an answer to Cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// Id of the node.
    pub id: u64,
    /// Address where the node listens.
    pub address: Text,
    /// Code of the node's [`quire_base::Role`]; `None` unless the request asked for format 1.
    pub role: Option<u64>,
}

/// File in an answer to Dump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpFile {
    /// Name of the file.
    pub name: Text,
    /// Bytes of the file. The encoder pads them to a multiple of 8 bytes.
    pub content: Bytes,
}

/// Digest of one member's copy of a database, in DigestOk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    /// Member that answers.
    pub member: u64,
    /// Id of the database.
    pub database: u64,
    /// Version to which the digest belongs.
    pub version: u64,
    /// Index of the last applied log entry.
    pub log_index: u64,
    /// Digest, low word first.
    pub digest: [u64; 2],
    /// Number of pages in the database.
    pub pages: u64,
    /// State [`DIGEST_HEALTHY`] or [`DIGEST_DAMAGED`].
    pub state: u64,
}

impl Digest {
    /// Returns the digest as one number.
    pub fn value(&self) -> u128 {
        let [low, high] = self.digest;
        u128::from(high) << 64 | u128::from(low)
    }
}

/// Value of a time field when its event never happened, in StatusOk and SessionsOk.
pub const NEVER_MS: u64 = u64::MAX;

/// Value of a field that the answering node does not know, in StatusOk.
pub const UNKNOWN: u64 = u64::MAX;

/// State of one member, in StatusOk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatusMember {
    /// Id of the member.
    pub id: u64,
    /// Address of the member.
    pub address: Text,
    /// Code of the member's [`quire_base::Role`].
    pub role: u64,
    /// Milliseconds since the member last answered the node that sends this status. The value is 0
    /// for that node itself, and [`NEVER_MS`] if the member has never answered.
    pub answered_ms: u64,
    /// Error of the last contact; empty if the member answered or was never asked.
    pub last_error: Text,
    /// Number of log entries that the member lacks; [`UNKNOWN`] unless the leader sent this status.
    pub missing_entries: u64,
    /// Free bytes on the member's disk; [`UNKNOWN`] unless the leader sent this status.
    pub room_bytes: u64,
}

/// State of leader and members as one node knows it, in StatusOk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Node that answers.
    pub node: u64,
    /// Current term of the node.
    pub term: u64,
    /// Last known leader; 0 for none.
    pub leader: u64,
    /// Milliseconds since the node last heard from `leader`. The value is 0 if the node itself
    /// leads, and [`NEVER_MS`] if it has never heard from a leader.
    pub heard_ms: u64,
    /// Members of the cluster.
    pub members: Vec<StatusMember>,
    /// Reason why there is no leader, as a sentence; empty if there is a leader.
    pub why: Text,
    /// Reason why the node does not serve clients, as a sentence; empty if there is no such
    /// problem. A missing leader is reported in `why` instead.
    pub wrong: Text,
}

/// Answer of a server. Variants from [`Response::HelloOk`] on are Quire's own.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    /// Failure of a request.
    Failure {
        /// Code of SQLite, or one of [`super::code`].
        code: u64,
        /// Text of SQLite, or one of [`super::code`].
        message: Text,
    },
    /// Answer to Leader. Without a known leader the id is 0 and the address is empty.
    Node {
        /// Id of the leader.
        id: u64,
        /// Address of the leader, exactly as clients dial it.
        address: Text,
    },
    /// Answer to Leader after the legacy handshake.
    NodeLegacy {
        /// Address of the leader.
        address: Text,
    },
    /// Answer to Client.
    Welcome {
        /// Heartbeat timeout in milliseconds. dqlite and Quire send 15000, but neither enforces it.
        heartbeat_timeout_ms: u64,
    },
    /// Answer to Cluster.
    Nodes {
        /// Nodes, all with a role or all without.
        nodes: Vec<NodeInfo>,
    },
    /// Answer to Open.
    Db {
        /// Database id, always 0.
        id: u32,
    },
    /// Answer to Prepare.
    Stmt {
        /// Id of the database.
        database: u32,
        /// Id of the statement on this connection.
        statement: u32,
        /// Number of parameters, as SQLite counts them: the highest parameter index in the SQL.
        params: u64,
        /// Byte offset of the next statement in the SQL text; `None` unless Prepare set `tail`.
        tail: Option<u64>,
    },
    /// Answer to Exec and ExecSql.
    Result {
        /// Last insert row id of the connection.
        last_insert_id: i64,
        /// Number of rows changed by the last INSERT, UPDATE or DELETE.
        rows_affected: u64,
    },
    /// Encoded rows, read with [`super::RowsDecoder`] and written with [`super::RowsEncoder`].
    Rows(Bytes),
    /// Success without a result.
    Empty,
    /// Answer to Dump. Large answers are written and read piece by piece: [`super::files`].
    Files {
        /// Files of the database.
        files: Vec<DumpFile>,
    },
    /// Answer to Describe.
    Metadata {
        /// Number shared by nodes that may fail together, such as the nodes of one rack.
        failure_domain: u64,
        /// Weight of the node. A node with a lower weight is preferred as a voter.
        weight: u64,
    },
    /// Answer to Hello.
    HelloOk {
        /// Version of Quire's own requests on this connection.
        version: u64,
        /// Node that answers.
        node: u64,
        /// Public id of its cluster. `None` before it has one, and up to Quire 0.17.
        cluster: Option<NonZeroU64>,
    },
    /// Answer to Digest.
    DigestOk(Digest),
    /// Answer to Databases.
    DatabasesOk {
        /// Names of the databases.
        names: Vec<Text>,
    },
    /// Answer to Status.
    StatusOk(Status),
    /// Answer to Schema.
    SchemaOk(SchemaStatus),
    /// Answer to Sessions.
    SessionsOk(Sessions),
    /// Answer to EndSession.
    SessionEnded {
        /// Code of the thing that was ended: [`sessions::ENDED_CONNECTION`],
        /// [`sessions::ENDED_STATEMENT`] or [`sessions::ENDED_TRANSACTION`].
        what: u64,
    },
    /// Answer to a BEGIN that repeats the request id of a committed transaction. The server has not
    /// begun a new transaction.
    AlreadyExecuted {
        /// Last insert row id after the earlier commit.
        last_insert_id: i64,
        /// Rows changed by the transaction's last INSERT, UPDATE or DELETE.
        rows_affected: u64,
        /// Bytes that the client sent in an Outcome request during the committed transaction.
        outcome: Bytes,
    },
    /// Answer to the first step of an import, and to its pages.
    ImportOk {
        /// Id of the import.
        id: u64,
        /// Number of pages that the cluster has committed.
        pages: u32,
    },
    /// Answer to Watch: the applied version.
    WatchOk(DatabaseVersion),
    /// Answer to the request for the schedules of backups.
    SchedulesOk(Vec<ScheduleStatus>),
    /// Answer to Supervise.
    SuperviseOk(SupervisorResponse),
}

impl Response {
    /// Creates a Failure.
    pub fn failure(code: u64, message: &str) -> Response {
        Response::Failure { code, message: message.into() }
    }

    /// Returns the type on the wire.
    pub fn kind(&self) -> u8 {
        match self {
            Response::Failure { .. } => kind::FAILURE,
            Response::Node { .. } | Response::NodeLegacy { .. } => kind::NODE,
            Response::Welcome { .. } => kind::WELCOME,
            Response::Nodes { .. } => kind::NODES,
            Response::Db { .. } => kind::DB,
            Response::Stmt { .. } => kind::STMT,
            Response::Result { .. } => kind::RESULT,
            Response::Rows(_) => kind::ROWS,
            Response::Empty => kind::EMPTY,
            Response::Files { .. } => kind::FILES,
            Response::Metadata { .. } => kind::METADATA,
            Response::HelloOk { .. } => kind::HELLO_OK,
            Response::DigestOk(_) => kind::DIGEST_OK,
            Response::DatabasesOk { .. } => kind::DATABASES_OK,
            Response::StatusOk(_) => kind::STATUS_OK,
            Response::SchemaOk(_) => kind::SCHEMA_OK,
            Response::SessionsOk(_) => kind::SESSIONS_OK,
            Response::SessionEnded { .. } => kind::SESSION_ENDED,
            Response::AlreadyExecuted { .. } => kind::ALREADY_EXECUTED,
            Response::ImportOk { .. } => kind::IMPORT_OK,
            Response::SchedulesOk(_) => kind::SCHEDULES_OK,
            Response::WatchOk(_) => kind::WATCH_OK,
            Response::SuperviseOk(_) => kind::SUPERVISE_OK,
        }
    }

    /// Returns the message's schema (the version of its layout): 1 for Stmt with a tail, else 0.
    pub fn schema(&self) -> u8 {
        u8::from(matches!(self, Response::Stmt { tail: Some(_), .. }))
    }

    /// Reads a response with the default [`ResponseDialect`]: Node has an id, and Nodes has roles.
    pub fn decode(frame: &Frame) -> Result<Response, WireError> {
        Response::decode_as(frame, ResponseDialect::default())
    }

    /// Reads a response with the layouts of `dialect`.
    pub fn decode_as(frame: &Frame, dialect: ResponseDialect) -> Result<Response, WireError> {
        let (kind, schema) = (frame.header.kind, frame.header.schema);
        if schema > u8::from(kind == kind::STMT) {
            return Err(WireError::Malformed("schema of a response"));
        }
        let reader = &mut frame.reader();
        Ok(match kind {
            kind::FAILURE => Response::Failure {
                code: reader.u64("a code")?,
                message: reader.text("a message")?.into(),
            },
            kind::NODE if dialect.legacy => {
                Response::NodeLegacy { address: reader.text("an address")?.into() }
            }
            kind::NODE => Response::Node {
                id: reader.u64("a node id")?,
                address: reader.text("an address")?.into(),
            },
            kind::WELCOME => Response::Welcome { heartbeat_timeout_ms: reader.u64("a timeout")? },
            kind::NODES => Response::Nodes { nodes: read_nodes(reader, dialect.roles)? },
            kind::DB => Response::Db { id: reader.u32("a database id")? },
            kind::STMT => Response::Stmt {
                database: reader.u32("a database id")?,
                statement: reader.u32("a statement id")?,
                params: reader.u64("a count of parameters")?,
                tail: if schema == 1 { Some(reader.u64("a tail")?) } else { None },
            },
            kind::RESULT => Response::Result {
                last_insert_id: reader.i64("a row id")?,
                rows_affected: reader.u64("a count of rows")?,
            },
            kind::ROWS => Response::Rows(frame.body.clone()),
            kind::EMPTY => Response::Empty,
            kind::FILES => Response::Files { files: read_files(&frame.body, reader)? },
            kind::METADATA => Response::Metadata {
                failure_domain: reader.u64("a failure domain")?,
                weight: reader.u64("a weight")?,
            },
            kind::HELLO_OK => Response::HelloOk {
                version: reader.u64("a version")?,
                node: reader.u64("a node id")?,
                cluster: reader.peek().and_then(NonZeroU64::new),
            },
            kind::DIGEST_OK => Response::DigestOk(read_digest(reader)?),
            kind::DATABASES_OK => Response::DatabasesOk { names: read_names(reader)? },
            kind::STATUS_OK => Response::StatusOk(read_status(reader)?),
            kind::SCHEMA_OK => Response::SchemaOk(schema::read(reader)?),
            kind::SESSIONS_OK => Response::SessionsOk(sessions::read(reader)?),
            kind::SESSION_ENDED => Response::SessionEnded { what: reader.u64("a result")? },
            kind::ALREADY_EXECUTED => Response::AlreadyExecuted {
                last_insert_id: reader.i64("a row id")?,
                rows_affected: reader.u64("a count of rows")?,
                outcome: frame.body.slice_ref(reader.blob("an outcome")?),
            },
            kind::IMPORT_OK => Response::ImportOk {
                id: reader.u64("an import id")?,
                pages: reader.u32("a count of pages")?,
            },
            kind::SCHEDULES_OK => Response::SchedulesOk(read_schedules(reader)?),
            kind::WATCH_OK => Response::WatchOk(DatabaseVersion::read(reader)?),
            kind::SUPERVISE_OK => Response::SuperviseOk(SupervisorResponse::read(reader)?),
            kind => return Err(WireError::UnknownResponse(kind)),
        })
    }

    /// Appends the response as a frame. On error nothing is appended.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), WireError> {
        let start = frame::open(out);
        self.put(out);
        frame::close(out, start, self.kind(), self.schema())
    }

    fn put(&self, out: &mut BytesMut) {
        match self {
            Response::Failure { code: number, message: text }
            | Response::Node { id: number, address: text } => {
                out.put_u64_le(*number);
                put_text(out, text.as_bytes());
            }
            Response::NodeLegacy { address } => put_text(out, address.as_bytes()),
            Response::Welcome { heartbeat_timeout_ms: number }
            | Response::SessionEnded { what: number } => out.put_u64_le(*number),
            Response::Nodes { nodes } => put_nodes(out, nodes),
            Response::Db { id } => out.put_u64_le(u64::from(*id)),
            Response::Stmt { database, statement, params, tail } => {
                out.put_u32_le(*database);
                out.put_u32_le(*statement);
                out.put_u64_le(*params);
                if let Some(tail) = tail {
                    out.put_u64_le(*tail);
                }
            }
            Response::Result { last_insert_id, rows_affected } => {
                out.put_i64_le(*last_insert_id);
                out.put_u64_le(*rows_affected);
            }
            Response::Rows(body) => out.put_slice(body),
            Response::Empty => out.put_u64_le(0),
            Response::Files { files } => put_files(out, files),
            Response::Metadata { failure_domain, weight } => {
                out.put_u64_le(*failure_domain);
                out.put_u64_le(*weight);
            }
            Response::HelloOk { version, node, cluster } => {
                out.put_u64_le(*version);
                out.put_u64_le(*node);
                cluster.iter().for_each(|cluster| out.put_u64_le(cluster.get()));
            }
            Response::DigestOk(digest) => put_digest(out, digest),
            Response::DatabasesOk { names } => {
                out.put_u64_le(len_u64(names.len()));
                names.iter().for_each(|name| put_text(out, name.as_bytes()));
            }
            Response::ImportOk { id, pages } => {
                out.put_u64_le(*id);
                out.put_u64_le(u64::from(*pages));
            }
            Response::SchedulesOk(schedules) => put_schedules(out, schedules),
            Response::WatchOk(version) => version.put(out),
            Response::SuperviseOk(answer) => answer.put(out),
            Response::StatusOk(status) => put_status(out, status),
            Response::SchemaOk(status) => schema::put(out, status),
            Response::SessionsOk(reply) => sessions::encode_sessions(out, reply),
            Response::AlreadyExecuted { last_insert_id, rows_affected, outcome } => {
                out.put_i64_le(*last_insert_id);
                out.put_u64_le(*rows_affected);
                put_blob(out, outcome);
            }
        }
    }
}

fn put_nodes(out: &mut BytesMut, nodes: &[NodeInfo]) {
    out.put_u64_le(len_u64(nodes.len()));
    for node in nodes {
        out.put_u64_le(node.id);
        put_text(out, node.address.as_bytes());
        if let Some(role) = node.role {
            out.put_u64_le(role);
        }
    }
}

fn read_nodes(reader: &mut Fields<'_>, roles: bool) -> Result<Vec<NodeInfo>, WireError> {
    reader.list("a count of nodes", |reader| {
        Ok(NodeInfo {
            id: reader.u64("a node id")?,
            address: reader.text("an address")?.into(),
            role: if roles { Some(reader.u64("a role")?) } else { None },
        })
    })
}

fn read_names(reader: &mut Fields<'_>) -> Result<Vec<Text>, WireError> {
    reader.list("a count of databases", |reader| reader.text("a database name").map(Text::from))
}

fn put_status(out: &mut BytesMut, status: &Status) {
    let Status { node, term, leader, heard_ms, members, why, wrong } = status;
    for word in [node, term, leader, heard_ms, &len_u64(members.len())] {
        out.put_u64_le(*word);
    }
    for member in members {
        out.put_u64_le(member.id);
        put_text(out, member.address.as_bytes());
        out.put_u64_le(member.role);
        out.put_u64_le(member.answered_ms);
        put_text(out, member.last_error.as_bytes());
    }
    put_text(out, why.as_bytes());
    put_text(out, wrong.as_bytes());
    for member in members {
        out.put_u64_le(member.missing_entries);
        out.put_u64_le(member.room_bytes);
    }
}

fn read_status(reader: &mut Fields<'_>) -> Result<Status, WireError> {
    let mut status = Status {
        node: reader.u64("a node id")?,
        term: reader.u64("a term")?,
        leader: reader.u64("a node id")?,
        heard_ms: reader.u64("a time")?,
        members: reader.list("a count of members", |reader| {
            Ok(StatusMember {
                id: reader.u64("a node id")?,
                address: reader.text("an address")?.into(),
                role: reader.u64("a role")?,
                answered_ms: reader.u64("a time")?,
                last_error: reader.text("a text")?.into(),
                missing_entries: UNKNOWN,
                room_bytes: UNKNOWN,
            })
        })?,
        why: reader.text("a text")?.into(),
        wrong: reader.text("a text")?.into(),
    };
    for member in &mut status.members {
        member.missing_entries = reader.u64("a count of entries")?;
        member.room_bytes = reader.u64("a count of bytes")?;
    }
    Ok(status)
}

fn put_files(out: &mut BytesMut, files: &[DumpFile]) {
    out.put_u64_le(len_u64(files.len()));
    for file in files {
        put_file_head(out, file.name.as_bytes(), len_u64(file.content.len()));
        out.put_slice(&file.content);
        // Padding keeps the frame valid if the content is not a multiple of 8 bytes.
        out.put_bytes(0, padding(file.content.len()));
    }
}

fn read_files(body: &Bytes, reader: &mut Fields<'_>) -> Result<Vec<DumpFile>, WireError> {
    reader.list("a count of files", |reader| {
        let name = reader.text("a file name")?.into();
        let content = body.slice_ref(reader.blob("a file")?);
        Ok(DumpFile { name, content })
    })
}

fn put_digest(out: &mut BytesMut, digest: &Digest) {
    let Digest { member, database, version, log_index, digest: [low, high], pages, state } = digest;
    for word in [member, database, version, log_index, low, high, pages, state] {
        out.put_u64_le(*word);
    }
}

fn read_digest(reader: &mut Fields<'_>) -> Result<Digest, WireError> {
    Ok(Digest {
        member: reader.u64("a member id")?,
        database: reader.u64("a database id")?,
        version: reader.u64("a version")?,
        log_index: reader.u64("a log index")?,
        digest: [reader.u64("a digest")?, reader.u64("a digest")?],
        pages: reader.u64("a count of pages")?,
        state: reader.u64("a state")?,
    })
}
