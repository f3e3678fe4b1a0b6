//! Answers to the requests of one client, and the state of its connection: database, prepared
//! statements and session.
//!
//! *Invariant*: a request is checked in this order, and the first failed check gives the error:
//! the client has the role, this node leads, the database is open, the statement exists, the
//! parameters are valid. The second check is skipped for a client that also reads on followers.

mod deletion;
mod node;
mod open;
mod permit;
mod python;
mod sql;
mod stores;
mod supervisor;

use std::io::{self, ErrorKind::InvalidData};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;

use crate::member::supervisors::PartialCommit;
use crate::server::client::records::SessionRecord;
use crate::server::client::{
    BY_OPERATOR, Client, ClientRequestId, ClientSession, ReplicaChoice, SessionOptions,
};
use crate::server::net::accepted::GaugeGuard;
use crate::server::net::sockets::ConnectionPermit;
use crate::sqlite::{Cancel, Retention};
use quire_backup::owner::cluster_name;
use quire_base::memory::Reservation;
use quire_base::sql::is_read_only;
use quire_base::{Freshness, ReadLevel, RequestId};
use quire_client::wire::error::ErrorReaction;
use quire_client::wire::request::{HELLO_FOLLOWER_READS, HELLO_NO_CREATE, HELLO_NO_TIME_LIMIT};
use quire_client::wire::{self, Handshake, Request, Response, Text, WireError, code};

use self::deletion::Deletion;
use super::dump::DumpStream;
use super::members;
use super::refusal::Refusal;
use super::sink::{RowExtensions, RowsSink};
use super::statements::PreparedTexts;

/// Heartbeat timeout in the answer to the Client request, as in dqlite. It is not enforced.
const HEARTBEAT_TIMEOUT_MS: u64 = 15_000;

/// Flag of Hello: the columns of a query come with their declared types.
const HELLO_DECLARED_TYPES: u64 = 8;

/// Flag of Hello: many rows may come column by column.
const HELLO_COLUMNS: u64 = 16;

/// Id of a connection's open database. There is at most one.
const DATABASE_ID: u64 = 0;

pub(crate) enum SendState {
    All,
    /// A part is written, and [`DqliteConnection::answer_more`] writes the next one.
    Part,
    /// An Interrupt request stopped the query, and nothing is written. The answer to the Interrupt
    /// also ends the answer to the query.
    Interrupted,
    /// The client broke the protocol, or the answer cannot be finished. The connection is closed.
    Failed(io::Error),
}

/// Source of the remaining messages of an answer.
enum AnswerRest {
    Rows(Box<RowsSink>),
    Dump(DumpStream),
}

struct OpenedDatabase {
    session: ClientSession,
    statements: PreparedTexts,
    deletion: Deletion,
    _permit: Option<ConnectionPermit>,
}

pub(crate) struct DqliteConnection {
    client: Client,
    _counted: GaugeGuard,
    record: Arc<SessionRecord>,
    socket: ConnectionPermit,
    /// Set when Open was refused because of a limit on clients or file descriptors. The gateway
    /// then closes the connection.
    pub is_refused: bool,
    legacy: bool,
    /// Version of Quire's extensions that Hello agreed on. 0 if the client has sent no Hello.
    version: u64,
    extensions: RowExtensions,
    /// True if the client has given itself an id, as dqlite's Python client does.
    has_client_id: bool,
    /// True if that Python client had a transaction when its current request began.
    is_python_transaction: bool,
    /// Options for the next Open.
    options: SessionOptions,
    /// True if this node claimed to lead in its last answer to a Leader request here.
    claimed_to_lead: bool,
    /// Memory that is charged to the client for the answer that is being sent.
    answer_memory: Option<Reservation>,
    open: Option<Box<OpenedDatabase>>,
    more: Option<AnswerRest>,
    /// The pieces of a commit that `quire run` has sent so far.
    pieces: Option<Box<PartialCommit>>,
    /// Idempotency key for the next statement.
    request_id: Option<ClientRequestId>,
    /// Time of the last answer, or of the connection's start, on the monotonic clock. The node
    /// assumes that the next request was sent after this time. That gives an upper bound for the
    /// time that the request spent in transit.
    answered_at: Duration,
}

impl DqliteConnection {
    pub(crate) fn new(
        client: Client,
        handshake: Handshake,
        socket: ConnectionPermit,
        record: Arc<SessionRecord>,
    ) -> DqliteConnection {
        DqliteConnection {
            _counted: GaugeGuard::connection(client.member(), "binary"),
            answered_at: client.member().env().clock.monotonic(),
            client,
            record,
            socket,
            is_refused: false,
            legacy: handshake == Handshake::Legacy,
            version: 0,
            extensions: RowExtensions::default(),
            has_client_id: false,
            is_python_transaction: false,
            options: SessionOptions { creates: true, ..SessionOptions::default() },
            claimed_to_lead: false,
            answer_memory: None,
            open: None,
            more: None,
            pieces: None,
            request_id: None,
        }
    }

    pub(crate) fn session(&mut self) -> Option<&mut ClientSession> {
        self.open.as_mut().map(|open| &mut open.session)
    }

    pub(crate) fn has_database(&self) -> bool {
        self.open.is_some()
    }

    pub(crate) fn holds_write_slot(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.session.holds_write_slot())
    }

    /// Closes the database. The connection no longer counts against the limits on clients.
    pub(crate) fn close(&mut self) {
        self.open = None;
    }

    /// True for a read-only query of a plain dqlite client (one that sent no Hello) that does not
    /// hold the write slot. The gateway may read such a request with `MSG_PEEK`, which saves a TCP
    /// packet. `peek.rs` explains why that is safe only for reads.
    pub(crate) fn is_dqlite_read(&self, request: &Request) -> bool {
        let Some(open) = self.open.as_ref().filter(|_| self.version == 0) else { return false };
        let only_reads = match request {
            Request::Query { statement, .. } => {
                open.statements.get(*statement).is_some_and(|sql| is_read_only(sql))
            }
            Request::QuerySql { sql, .. } => sql.as_str().is_some_and(is_read_only),
            _ => false,
        };
        only_reads && !open.session.holds_write_slot()
    }

    pub(crate) async fn answer(
        &mut self,
        request: Result<Request, WireError>,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> SendState {
        self.answer_memory = None;
        self.track_python_transaction();
        let request = match request {
            Ok(request) => request,
            Err(error) => match error.answer() {
                ErrorReaction::Close => {
                    return SendState::Failed(io::Error::new(InvalidData, error));
                }
                ErrorReaction::Failure { code, text } => {
                    self.request_id = None;
                    return self.refuse(Refusal::new(code, text), out);
                }
            },
        };
        let began = self.client.member().env().clock.monotonic();
        let served = self.serve(request, cancel, out).await;
        let progress = served.unwrap_or_else(|refusal| self.refuse(refusal, out));
        self.answered_at = self.client.member().env().clock.monotonic();
        self.client.context.sessions.timing.observe_request(self.answered_at.saturating_sub(began));
        self.finish_request(progress)
    }

    async fn serve(
        &mut self,
        request: Request,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<SendState, Refusal> {
        if self.is_hosted() {
            self.check_only_cluster().await?;
        }
        self.authorize(&request).await?;
        let response = match request {
            Request::Auth { token } => {
                self.authenticate(token.as_str().unwrap_or_default());
                Response::Empty
            }
            Request::Leader => Box::pin(self.leader()).await,
            Request::Client { id } => {
                self.has_client_id = id != 0;
                Response::Welcome { heartbeat_timeout_ms: HEARTBEAT_TIMEOUT_MS }
            }
            Request::Open { name, .. } => Box::pin(self.open(&name)).await?,
            Request::Prepare { database, sql, tail } => self.prepare(database, &sql, tail).await?,

            // A statement uses up its request id, even if it is refused.
            Request::Exec { database, statement, params } => {
                let request_id = self.request_id.take();
                let sql = self.prepared(database, statement)?;
                self.exec(request_id, &sql, &params, cancel).await?
            }
            Request::ExecSql { database, sql, params } => {
                let request_id = self.request_id.take();
                self.check_open(database)?;
                self.exec(request_id, text(&sql)?, &params, cancel).await?
            }
            Request::Query { database, statement, params } => {
                let request_id = self.request_id.take();
                let sql = self.prepared(database, statement)?;
                return self.query(request_id, &sql, &params, cancel, out).await;
            }
            Request::QuerySql { database, sql, params } => {
                let request_id = self.request_id.take();
                self.check_open(database)?;
                return self.query(request_id, text(&sql)?, &params, cancel, out).await;
            }
            Request::Finalize { database, statement } => self.finalize(database, statement)?,
            Request::Interrupt { .. } => Response::Empty,

            Request::Connect { .. } => Response::failure(code::PARSE, code::UNKNOWN_REQUEST),
            Request::Add { .. }
            | Request::Assign { .. }
            | Request::Remove { .. }
            | Request::Replace { .. }
            | Request::Transfer { .. } => {
                members::change(&self.client.context, request).await.map(|()| Response::Empty)?
            }

            Request::Dump { name } => return self.dump(&name, false, out).await,
            Request::Backup { name } => return self.dump(&name, true, out).await,
            Request::Catalog(_) | Request::Import(_) | Request::Schedule(_) => {
                Box::pin(self.manage(request, cancel)).await?
            }
            Request::Supervise(request) => Box::pin(self.supervise(request, cancel)).await?,
            Request::Cluster { format } => self.cluster(format),
            Request::Describe { format } => self.describe(format),
            Request::Weight { weight } => {
                self.client.member().set_weight(weight);
                Response::Empty
            }
            Request::Hello { version, flags } => self.hello(version, flags),
            Request::ReadLevel { level, max_staleness_ms } => {
                self.read_level(level, max_staleness_ms)
            }
            Request::Digest { database, flags } => self.digest(&database, flags).await?,
            Request::Databases => self.databases(),
            Request::Checkpoint { database } => self.checkpoint(&database).await?,
            Request::Status => Response::StatusOk(self.status()),

            // This request must never fail. The client sends the next statement without waiting for
            // this answer. After a failure here, the statement would run without its id.
            Request::RequestId { id, age_ms, .. } => {
                let (id, age) = (RequestId(id), Duration::from_millis(age_ms));
                let sent_after = Some(self.answered_at);
                let retention = Retention::default();
                self.request_id =
                    Some(ClientRequestId { id, age, sent_after, position: None, retention });
                Response::Empty
            }
            Request::Outcome { outcome, .. } => {
                self.opened()?.session.set_outcome(&outcome)?;
                Response::Empty
            }
            Request::Batch { database, statements } => {
                // Without the box, the future of every other request would be larger.
                return Box::pin(self.batch(database, &statements, cancel, out)).await;
            }
            Request::Watch { database, seen } => {
                Box::pin(self.watch(database, seen, cancel)).await?
            }
            Request::Schema => self.schema().await?,
            Request::Sessions => self.sessions(),
            Request::EndSession { id } => self.end_session(id).await?,
        };
        put(out, &response);
        Ok(SendState::All)
    }

    fn hello(&mut self, version: u64, flags: u64) -> Response {
        let has = |flag| flags & flag != 0;
        self.options.replica =
            if has(HELLO_FOLLOWER_READS) { ReplicaChoice::Any } else { ReplicaChoice::Leader };
        self.options.creates = !has(HELLO_NO_CREATE);
        self.extensions.wants_declared_types = has(HELLO_DECLARED_TYPES);
        self.extensions.accepts_columnar = has(HELLO_COLUMNS);
        if let Some(session) = self.session().filter(|_| has(HELLO_NO_TIME_LIMIT)) {
            session.exempt_transaction();
        }
        self.version = version.clamp(1, wire::EXTENSION_VERSION);
        self.extensions.accepts_nul = self.version >= wire::EXTENSION_VERSION_NUL;
        let member = self.client.member();
        let name = cluster_name(member.network().cluster());
        let cluster = name.and_then(|name| NonZeroU64::new(u64::from_str_radix(&name, 16).ok()?));
        Response::HelloOk { version: self.version, node: member.id(), cluster }
    }

    fn read_level(&mut self, level: u64, max_staleness_ms: u64) -> Response {
        let Some(level) = ReadLevel::from_code(level) else {
            return Response::failure(code::ERROR, "unknown read level");
        };
        let bound = Duration::from_millis(max_staleness_ms);
        let level = Freshness { level, staleness_max: (!bound.is_zero()).then_some(bound) };
        self.options.level = Some(level);
        if let Some(open) = &mut self.open {
            open.session.set_level(level);
        }
        Response::Empty
    }

    pub(crate) async fn answer_more(&mut self, cancel: &Cancel, out: &mut BytesMut) -> SendState {
        let progress = self.write_next(cancel, out).await.unwrap_or_else(SendState::Failed);
        self.finish_request(progress)
    }

    async fn write_next(&mut self, cancel: &Cancel, out: &mut BytesMut) -> io::Result<SendState> {
        self.check_role().map_err(io::Error::other)?;
        match (self.more.take(), self.session()) {
            (Some(AnswerRest::Rows(sink)), Some(session)) => {
                let read = session.next_rows(cancel, sink).await;
                Ok(self.rows(read, cancel, out).unwrap_or_else(|why| self.refuse(why, out)))
            }
            (Some(AnswerRest::Dump(mut dumping)), _) => {
                let (piece, is_last) = dumping.next(self.client.member()).await?;
                *out = piece;
                self.more = (!is_last).then_some(AnswerRest::Dump(dumping));
                Ok(if is_last { SendState::All } else { SendState::Part })
            }
            _ => Err(io::Error::other("no answer is in progress: this is a bug")),
        }
    }

    /// Fails unless a database is open and `database` is its id. Unless the client also reads on
    /// followers, this node must still lead in the term in which the database was opened.
    fn check_open(&mut self, database: u64) -> Result<(), Refusal> {
        self.client.check_not_removed()?;
        if self.close_if_leader_lost()
            || !self.has_database() && self.options.replica == ReplicaChoice::Leader
        {
            self.client.member().leading_term()?;
        }
        self.open.take_if(|open| open.session.has_lost_state());
        (self.has_database() && database == DATABASE_ID).then_some(()).ok_or_else(Refusal::not_open)
    }

    /// Returns true if it has closed the database.
    fn close_if_leader_lost(&mut self) -> bool {
        self.open.take_if(|open| open.session.has_lost_leader()).is_some()
    }

    fn opened(&mut self) -> Result<&mut OpenedDatabase, Refusal> {
        self.open.as_deref_mut().ok_or_else(Refusal::not_open)
    }

    /// Writes the error answer to a request. After "not leader", also closes the database, unless
    /// the client reads on followers. The client may have sent more requests of the same
    /// transaction already. With the database closed, these requests fail too.
    fn refuse(&mut self, mut refusal: Refusal, out: &mut BytesMut) -> SendState {
        if refusal.code == code::NOT_LEADER {
            self.open.take_if(|open| open.session.replica() == ReplicaChoice::Leader);
        }
        if refusal.code == code::INTERRUPT && self.record.is_asked_to_end() {
            refusal.text = format!("{}: {BY_OPERATOR}", refusal.text);
        }
        let refusal = self.adapt_for_python(refusal);
        put(out, &Response::failure(refusal.code, &refusal.text));
        SendState::All
    }

    /// Marks the request as ended in the list of sessions, unless its answer has more parts.
    fn finish_request(&self, progress: SendState) -> SendState {
        match (&progress, &self.open) {
            (SendState::Part, _) => {}
            (_, Some(open)) => open.session.finish(),
            (_, None) => self.record.finish(false),
        }
        progress
    }
}

fn put(out: &mut BytesMut, response: &Response) {
    if let Err(error) = response.encode(out) {
        tracing::error!(%error, "cannot encode an answer");
    }
}

fn text(sql: &Text) -> Result<&str, Refusal> {
    sql.as_str().ok_or_else(|| Refusal::new(code::ERROR, "the statement is not UTF-8"))
}
