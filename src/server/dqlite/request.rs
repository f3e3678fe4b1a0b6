//! Answers to the requests of one client, and the state of its connection: database, prepared
//! statements and session.
//!
//! *Invariant*: a request is checked in this order, and the first failed check gives the error:
//! the client has the role, this node leads, the database is open, the statement exists, the
//! parameters are valid. The second check is skipped for a client that also reads on followers.

mod batch;
mod end;
mod open;
mod permit;
mod stores;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::sync::Semaphore;

use crate::access::{Access, Caller};
use crate::member::{Failure, Member, Session, session};
use crate::sqlite::{Cancel, Ran};
use quire_base::memory::{Account, Held};
use quire_base::{Freshness, ReadLevel, RequestId, address, limits, sql};
use quire_client::wire::error::Answer;
use quire_client::wire::request::{HELLO_FOLLOWER_READS, HELLO_NO_CREATE, HELLO_NO_TIME_LIMIT};
use quire_client::wire::response::NodeInfo;
use quire_client::wire::{
    self, Handshake, Params, Request, Response, Text, Value, WireError, code,
};

use super::dump::{DumpFailure, Dumping};
use super::members::change;
use super::refusal::Refusal;
use super::sink::RowsSink;
use super::statements::Statements;
use super::status;
use crate::server::admin::schema::SchemaReporter;
use crate::server::client::denied;
use crate::server::client::records::{SessionRecord, SessionRecords};
use crate::server::context::ConnectionContext;
use crate::server::net::accepted::{Counted, Origin};
use crate::server::net::closings::Closings;
use crate::server::net::sockets::ConnectionPermit;

/// Heartbeat timeout in the answer to the Client request, as in dqlite. It is not enforced.
const HEARTBEAT_TIMEOUT_MS: u64 = 15_000;

/// Id of a connection's open database. There is at most one.
const DATABASE_ID: u64 = 0;

/// Progress of an answer.
pub(crate) enum Progress {
    All,
    /// A part is written, and [`DqliteConnection::answer_more`] writes the next one.
    Part,
    /// An Interrupt request stopped the query, and nothing is written. The answer to the Interrupt
    /// also ends the answer to the query.
    Interrupted,
    /// The client broke the protocol, so the connection is closed.
    Close(String),
    /// The answer cannot be finished, so the connection is closed in the middle of it.
    BrokenOff(String),
}

enum Served {
    Response(Response),
    /// The answer, or a part of it, is already written.
    Written(Progress),
}

/// Source of the remaining messages of an answer.
enum More {
    Rows(RowsSink),
    Dump(Dumping),
}

struct Open {
    session: Session,
    statements: Statements,
    /// Term in which the database was opened. `None` if the client also reads on followers.
    term: Option<u64>,
    /// Time that other sessions have waited for this session's transaction, as measured at the end
    /// of the last statement. Only later waiting counts against the limit for an idle transaction.
    waited: Duration,
    /// Generation of the rules of access that gave the session its permission.
    rules: Option<u64>,
}

impl Open {
    /// Gives the request id to the session's next statement, so that it runs at most once.
    fn take_request(&mut self, request: Option<Once>, member: &Member) {
        let Some(Once { id, age, sent_after }) = request else { return };
        let on_its_way = member.env().clock.monotonic().saturating_sub(sent_after);
        self.session.set_request(id, age.saturating_add(on_its_way));
    }
}

pub(crate) struct DqliteConnection {
    member: Arc<Member>,
    access: Arc<Access>,
    caller: Caller,
    _counted: Counted,
    schema: Option<Arc<SchemaReporter>>,
    sessions: Arc<SessionRecords>,
    record: Arc<SessionRecord>,
    closings: Arc<Closings>,
    changes: Arc<Semaphore>,
    origin: Origin,
    permit: ConnectionPermit,
    /// Set when Open was refused because of a limit on clients or file descriptors. The gateway
    /// then closes the connection.
    refused: bool,
    legacy: bool,
    /// Version of Quire's extensions that Hello agreed on. 0 if the client has sent no Hello.
    version: u64,
    follower_reads: bool,
    /// True when Open creates a missing database.
    creates: bool,
    /// True if this node named itself in its last answer to a Leader request on this connection.
    named_itself: bool,
    level: Freshness,
    /// Account for all memory that the client uses.
    account: Arc<Account>,
    /// Memory that is charged to `account` for the answer that is being sent.
    sending: Option<Held>,
    open: Option<Box<Open>>,
    more: Option<More>,
    /// Request id for the next statement, so that it runs at most once.
    request: Option<Once>,
    /// Time of the last answer, or of the connection's start, on the monotonic clock. The node
    /// assumes that the next request was sent after this time. That gives an upper bound for the
    /// time that the request spent in transit.
    answered: Duration,
}

/// Request id that makes a statement run at most once.
#[derive(Clone, Copy)]
struct Once {
    id: RequestId,
    /// Age of the request, as the client says.
    age: Duration,
    /// Earliest time at which the client can have sent the request, on the monotonic clock.
    sent_after: Duration,
}

impl DqliteConnection {
    pub(crate) fn new(
        context: &ConnectionContext,
        handshake: Handshake,
        (caller, origin): (Caller, Origin),
        permit: ConnectionPermit,
        record: Arc<SessionRecord>,
    ) -> DqliteConnection {
        let answered = context.member.env().clock.monotonic();
        DqliteConnection {
            member: context.member.clone(),
            access: context.access.clone(),
            caller,
            _counted: Counted::connection(&context.member, "binary"),
            schema: context.schema.clone(),
            sessions: context.sessions.clone(),
            account: record.account().clone(),
            record,
            closings: context.closings.clone(),
            changes: context.changes.clone(),
            origin,
            permit,
            refused: false,
            legacy: handshake == Handshake::Legacy,
            version: 0,
            follower_reads: false,
            creates: true,
            named_itself: false,
            level: Freshness::default(),
            sending: None,
            open: None,
            more: None,
            request: None,
            answered,
        }
    }

    pub(crate) fn has_database(&self) -> bool {
        self.open.is_some()
    }

    pub(crate) fn holds_write_slot(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.session.holds_write_slot())
    }

    /// True when the client was refused because of a limit on clients or file descriptors.
    pub(crate) fn is_refused(&self) -> bool {
        self.refused
    }

    /// Closes the database. The connection no longer counts against the limits on clients.
    pub(crate) fn close(&mut self) {
        self.open = None;
        self.permit.give_client_back();
    }

    /// True for a read-only query of a plain dqlite client (one that sent no Hello) that does not
    /// hold the write slot. The gateway may read such a request with `MSG_PEEK`, which saves a TCP
    /// packet. `peek.rs` explains why that is safe only for reads.
    pub(crate) fn is_dqlite_read(&self, request: &Request) -> bool {
        let Some(open) = self.open.as_ref().filter(|_| self.version == 0) else { return false };
        let only_reads = match request {
            Request::Query { statement, .. } => {
                open.statements.get(*statement).is_some_and(|sql| sql::is_read_only(sql))
            }
            Request::QuerySql { sql, .. } => sql.as_str().is_some_and(sql::is_read_only),
            _ => false,
        };
        only_reads && !open.session.holds_write_slot()
    }

    pub(crate) async fn answer(
        &mut self,
        request: Result<Request, WireError>,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Progress {
        self.sending = None;
        let request = match request {
            Ok(request) => request,
            Err(error) => {
                return match error.answer() {
                    Answer::Close => Progress::Close(error.to_string()),
                    Answer::Failure { code, text } => {
                        self.request = None;
                        put(out, &failure(code, text));
                        Progress::All
                    }
                };
            }
        };
        let began = self.member.env().clock.monotonic();
        let progress = match self.serve(request, cancel, out).await {
            Ok(Served::Response(response)) => {
                put(out, &response);
                Progress::All
            }
            Ok(Served::Written(progress)) => progress,
            Err(refusal) => self.refuse(&refusal, out),
        };
        self.answered = self.member.env().clock.monotonic();
        self.record.note_request(self.answered.saturating_sub(began));
        self.note_end(progress)
    }

    async fn serve(
        &mut self,
        request: Request,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<Served, Refusal> {
        self.permit(&request).await?;
        Ok(Served::Response(match request {
            Request::Auth { token } => {
                self.show_token(token.as_str().unwrap_or_default());
                Response::Empty
            }
            Request::Leader => self.leader(),
            Request::Client { .. } => {
                Response::Welcome { heartbeat_timeout_ms: HEARTBEAT_TIMEOUT_MS }
            }
            Request::Open { name, .. } => {
                let opened = Box::pin(self.open(&name)).await;
                if self.open.is_none() {
                    self.permit.give_client_back();
                }
                opened?
            }
            Request::Prepare { database, sql, tail } => self.prepare(database, &sql, tail).await?,
            // A statement uses up its request id, even if it is refused.
            Request::Exec { database, statement, params } => {
                let (request, sql) = (self.request.take(), self.prepared(database, statement)?);
                self.exec(request, &sql, &params, cancel).await?
            }
            Request::ExecSql { database, sql, params } => {
                let (request, ()) = (self.request.take(), self.check_open(database)?);
                self.exec(request, text(&sql)?, &params, cancel).await?
            }
            Request::Query { database, statement, params } => {
                let (request, sql) = (self.request.take(), self.prepared(database, statement)?);
                return self.query(request, &sql, &params, cancel, out).await;
            }
            Request::QuerySql { database, sql, params } => {
                let (request, ()) = (self.request.take(), self.check_open(database)?);
                return self.query(request, text(&sql)?, &params, cancel, out).await;
            }
            Request::Finalize { database, statement } => self.finalize(database, statement),
            Request::Interrupt { .. } => Response::Empty,
            Request::Connect { .. } => failure(code::PARSE, code::UNKNOWN_REQUEST),
            Request::Add { .. }
            | Request::Assign { .. }
            | Request::Remove { .. }
            | Request::Replace { .. }
            | Request::Transfer { .. } => {
                change(&self.member, &self.changes, request).await.map(|()| Response::Empty)?
            }
            Request::Dump { name } => return self.dump(&name, false, out).await,
            Request::Backup { name } => return self.dump(&name, true, out).await,
            Request::Catalog(_) | Request::Import(_) | Request::Schedule(_) => {
                Box::pin(self.manage(request, cancel)).await?
            }
            Request::Cluster { format } => self.cluster(format),
            Request::Describe { format } => self.describe(format),
            Request::Weight { weight } => {
                self.member.set_weight(weight);
                Response::Empty
            }
            Request::Hello { version, flags } => {
                self.follower_reads = flags & HELLO_FOLLOWER_READS != 0;
                self.creates = flags & HELLO_NO_CREATE == 0;
                if flags & HELLO_NO_TIME_LIMIT != 0
                    && let Some(open) = &mut self.open
                    && open.session.exempt_transaction()
                {
                    self.record.note_exempt();
                }
                self.version = version.clamp(1, wire::EXTENSION_VERSION);
                Response::HelloOk { version: self.version, node: self.member.id() }
            }
            Request::ReadLevel { level, max_staleness_ms } => {
                self.read_level(level, max_staleness_ms)
            }
            Request::Digest { database, flags } => self.digest(&database, flags).await?,
            Request::Databases => self.databases(),
            Request::Checkpoint { database } => self.checkpoint(&database).await?,
            Request::Status => Response::StatusOk(status::status(&self.member)),
            // This request must never fail. The client sends the next statement without waiting for
            // this answer. After a failure here, the statement would run without its id.
            Request::RequestId { id, age_ms, .. } => {
                let (id, age) = (RequestId(id), Duration::from_millis(age_ms));
                self.request = Some(Once { id, age, sent_after: self.answered });
                Response::Empty
            }
            Request::Outcome { outcome, .. } => self.outcome(&outcome),
            Request::Batch { database, statements } => {
                // Without the box, the future of every other request would be larger.
                let served = Box::pin(self.batch(database, &statements, cancel, out)).await;
                return served.inspect_err(|refusal| self.log_denied_batch(&statements, refusal));
            }
            Request::Watch { database, seen } => {
                Box::pin(self.watch(database, seen, cancel)).await?
            }
            Request::Schema => status::tell_schema(self.schema.clone()).await?,
            Request::Sessions => {
                Response::SessionsOk(self.sessions.list(&self.member, self.record.number()))
            }
            Request::EndSession { id } => {
                status::end_session(self.sessions.clone(), self.record.number(), id).await?
            }
        }))
    }

    fn leader(&mut self) -> Response {
        let (id, address) = self.member.leadership().leader.unwrap_or_default();
        self.named_itself = id == self.member.id();
        let address = Text::from(address::for_clients(&address));
        if self.legacy { Response::NodeLegacy { address } } else { Response::Node { id, address } }
    }

    fn cluster(&self, format: u64) -> Response {
        if format > 1 {
            return failure(code::PARSE, code::BAD_CLUSTER_FORMAT);
        }
        // Reads the members directly from Raft, because `Member` learns of a role change a little
        // later. A client may ask right after such a change.
        let nodes = self.member.core().view().members.into_iter();
        let nodes = nodes.map(|member| NodeInfo {
            id: member.id,
            address: Text::from(address::for_clients(&member.address)),
            role: (format == 1).then(|| member.role.code()),
        });
        Response::Nodes { nodes: nodes.collect() }
    }

    fn describe(&self, format: u64) -> Response {
        if format != 0 {
            return failure(code::PROTOCOL, code::BAD_FORMAT);
        }
        let described = self.member.description();
        let (failure_domain, weight) = (described.failure_domain, described.weight);
        Response::Metadata { failure_domain, weight }
    }

    fn read_level(&mut self, level: u64, max_staleness_ms: u64) -> Response {
        let Some(level) = ReadLevel::from_code(level) else {
            return failure(code::ERROR, "unknown read level");
        };
        let bound = Duration::from_millis(max_staleness_ms);
        self.level = Freshness { level, staleness_max: (!bound.is_zero()).then_some(bound) };
        if let Some(open) = &mut self.open {
            open.session.set_level(self.level);
        }
        Response::Empty
    }

    fn outcome(&mut self, outcome: &[u8]) -> Response {
        let Some(open) = &mut self.open else {
            return failure(code::NOTFOUND, code::NO_DATABASE);
        };
        match open.session.set_outcome(outcome) {
            Ok(()) => Response::Empty,
            Err(failed) => failure(code::ERROR, &failed.to_string()),
        }
    }

    fn finalize(&mut self, database: u32, statement: u32) -> Response {
        let now = self.member.leading_term().ok();
        if self.open.as_ref().is_some_and(|open| open.term.is_some() && open.term != now) {
            self.open = None;
        }
        let open = self.open.as_mut().filter(|_| u64::from(database) == DATABASE_ID);
        let Some(open) = open else {
            return failure(code::NOTFOUND, code::NO_DATABASE);
        };
        if open.statements.remove(statement) {
            Response::Empty
        } else {
            failure(code::NOTFOUND, code::NO_STATEMENT)
        }
    }

    /// Writes the next part of an answer.
    pub(crate) async fn answer_more(&mut self, cancel: &Cancel, out: &mut BytesMut) -> Progress {
        let progress = self.write_next(cancel, out).await;
        self.note_end(progress)
    }

    async fn write_next(&mut self, cancel: &Cancel, out: &mut BytesMut) -> Progress {
        if let Err(refusal) = self.follow_rules() {
            return Progress::BrokenOff(refusal.text);
        }
        match self.more.take() {
            Some(More::Rows(sink)) => {
                let Some(open) = &mut self.open else {
                    return Progress::BrokenOff("the database was closed".to_owned());
                };
                let read = open.session.next_rows(cancel, sink).await;
                open.waited = open.session.waited();
                match self.rows(read, cancel, out) {
                    Ok(progress) => progress,
                    Err(refusal) => self.refuse(&refusal, out),
                }
            }
            Some(More::Dump(mut dumping)) => match dumping.next(&self.member).await {
                Ok((piece, last)) => {
                    *out = piece;
                    if last {
                        return Progress::All;
                    }
                    self.more = Some(More::Dump(dumping));
                    Progress::Part
                }
                Err(DumpFailure::Refused(refusal)) => Progress::BrokenOff(refusal.text),
                Err(DumpFailure::BrokenOff(why)) => Progress::BrokenOff(why),
            },
            None => Progress::BrokenOff("no answer is in progress: this is a bug".to_owned()),
        }
    }

    /// Fails unless a database is open and `database` is its id. Unless the client also reads on
    /// followers, this node must still lead in the term in which the database was opened.
    fn check_open(&mut self, database: u64) -> Result<(), Refusal> {
        self.check_belongs()?;
        let leading = self.member.leading_term();
        let lost = match (&self.open, leading) {
            (Some(open), Ok(term)) => open.term.is_some_and(|of| of != term),
            (Some(open), Err(_)) => open.term.is_some(),
            (None, Err(failure)) if !self.follower_reads => return Err(failure.into()),
            (None, _) => return Err(Refusal::new(code::NOTFOUND, code::NO_DATABASE)),
        };
        if lost {
            self.open = None;
            self.member.leading_term()?;
        }
        if self.open.as_ref().is_some_and(|open| open.session.has_lost_state()) {
            self.open = None;
            return Err(Refusal::new(code::NOTFOUND, code::NO_DATABASE));
        }
        if lost || database != DATABASE_ID {
            return Err(Refusal::new(code::NOTFOUND, code::NO_DATABASE));
        }
        Ok(())
    }

    /// Fails with the code of "not leader" if this node was removed from the cluster. Clients then
    /// look for another node.
    fn check_belongs(&self) -> Result<(), Refusal> {
        let failed = |failure: Failure| Refusal::new(code::NOT_LEADER, &failure.to_string());
        self.member.check_belongs().map_err(failed)
    }

    async fn prepare(
        &mut self,
        database: u64,
        sql: &Text,
        tail: bool,
    ) -> Result<Response, Refusal> {
        self.check_open(database)?;
        let sql = text(sql)?;
        let Some(open) = &mut self.open else {
            return Err(Refusal::new(code::NOTFOUND, code::NO_DATABASE));
        };
        let is_plain = open.session.is_plain();
        let mut described = open.session.describe(sql).await;
        if is_plain && open.session.met_replacement(&described) {
            described = Box::pin(open.session.describe(sql)).await;
        }
        let (described, bytes) = match described {
            Ok(described) => described,
            Err(failure) => {
                self.log_denied(sql, denied::reason(&failure));
                return Err(failure.into());
            }
        };
        let rest = sql.get(bytes..).unwrap_or_default();
        if !tail && !sql::is_blank(rest) {
            return Err(Failure::NonemptyTail.into());
        }
        let statement = open.statements.add(sql.get(..bytes).unwrap_or(sql));
        let statement = statement.map_err(|text| Refusal { code: code::ERROR, text })?;
        Ok(Response::Stmt {
            database: 0,
            statement,
            params: u64::try_from(described.parameters).unwrap_or(u64::MAX),
            tail: tail.then(|| u64::try_from(bytes).unwrap_or(u64::MAX)),
        })
    }

    fn prepared(&mut self, database: u32, statement: u32) -> Result<Arc<str>, Refusal> {
        self.check_open(u64::from(database))?;
        let sql = self.open.as_ref().and_then(|open| open.statements.get(statement).cloned());
        sql.ok_or_else(|| Refusal::new(code::NOTFOUND, code::NO_STATEMENT))
    }

    /// Returns the open database. Gives the request id, if any, to the session's next statement.
    fn opened(&mut self, request: Option<Once>) -> Result<&mut Open, Refusal> {
        let Some(open) = &mut self.open else {
            return Err(Refusal::new(code::NOTFOUND, code::NO_DATABASE));
        };
        open.take_request(request, &self.member);
        Ok(open)
    }

    /// Charges the `bytes` of a large decoded request to the client's memory account. The decoded
    /// request can be larger than its frame.
    fn hold_decoded(&self, bytes: usize) -> Result<Option<Held>, Refusal> {
        let held = (bytes > limits::REQUEST_BYTES_FREE).then(|| self.account.hold(bytes as u64));
        held.transpose().map_err(|why| Refusal::new(code::NOMEM, &why.to_string()))
    }

    async fn exec(
        &mut self,
        request: Option<Once>,
        sql: &str,
        params: &Params,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        let _decoded = self.hold_decoded(params.len() * size_of::<Value>())?;
        let given = values(params)?;
        self.record.begin(sql);
        let member = self.member.clone();
        let open = self.opened(request)?;
        let may_repeat = open.session.may_repeat(sql);
        let term = member.leading_term().ok();
        let (clock, began) = (&member.env().clock, member.env().clock.monotonic());
        let mut ran = open.session.exec(sql, given, cancel).await;
        // The statement may be retried below, but only if `commit_timeout` has not passed. After
        // that time the client would not wait for the retry.
        let may_repeat =
            may_repeat && clock.monotonic().saturating_sub(began) < member.options().commit_timeout;
        if may_repeat && term.is_some() && matches!(ran, Err(Failure::NotLeader)) {
            // `NotLeader` means that the statement was not executed, so a retry is safe. If this
            // node soon leads again in the same term, the client sees only a delay.
            member.wait_for_leader(limits::LEASE_GAP_WAIT_MAX).await;
            if member.leading_term().ok() == term {
                open.take_request(request, &member);
                ran = open.session.exec(sql, values(params)?, cancel).await;
            }
        }
        open.waited = open.session.waited();
        if matches!(ran, Err(Failure::NotLeader)) && sql::control(sql).is_some() {
            // A transaction control statement such as BEGIN failed. The client may have sent more
            // statements already. Closing the database keeps them from running without a
            // transaction.
            self.open = None;
        }
        match ran {
            Ok(Ran { last_insert_rowid: last_insert_id, changes, .. }) => {
                Ok(Response::Result { last_insert_id, rows_affected: affected(changes) })
            }
            Err(failure) => {
                self.log_denied(sql, denied::reason(&failure));
                already_executed(failure).map_err(Refusal::from)
            }
        }
    }

    fn log_denied(&self, sql: &str, reason: Option<&str>) {
        if let (Some(open), Some(reason)) = (&self.open, reason) {
            denied::log(&self.access, &self.caller, open.session.name(), sql, reason);
        }
    }

    /// Logs the statement that the refusal names: "statement 2 of the batch: ...".
    fn log_denied_batch(&self, statements: &[wire::BatchItem], refusal: &Refusal) {
        let number = refusal.text.split(' ').nth(1).and_then(|number| number.parse().ok());
        let item = statements.get(number.unwrap_or(1_usize).saturating_sub(1));
        let sql = item.and_then(|item| item.sql.as_str()).unwrap_or_default();
        self.log_denied(sql, (refusal.code == code::AUTH).then_some(&refusal.text));
    }

    async fn query(
        &mut self,
        request: Option<Once>,
        sql: &str,
        params: &Params,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<Served, Refusal> {
        let _decoded = self.hold_decoded(params.len() * size_of::<Value>())?;
        let mut may_repeat = true;
        loop {
            let values = values(params)?;
            self.record.begin(sql);
            let sink = RowsSink::new(self.version >= wire::EXTENSION_VERSION_NUL, &self.account);
            let open = self.opened(request)?;
            may_repeat &= open.session.is_plain();
            let answer = open.session.query(sql, values, cancel, sink).await;
            open.waited = open.session.waited();
            // A client of one member would not retry after "not leader", so the node does.
            if !(std::mem::take(&mut may_repeat) && open.session.met_replacement(&answer)) {
                self.log_denied(sql, answer.as_ref().err().and_then(denied::reason));
                return self.rows(answer, cancel, out).map(Served::Written);
            }
        }
    }

    fn rows(
        &mut self,
        answer: Result<session::Answer<RowsSink>, Failure>,
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<Progress, Refusal> {
        match answer {
            Ok(session::Answer::More(mut sink)) => {
                *out = sink.take_part();
                self.more = Some(More::Rows(sink));
                Ok(Progress::Part)
            }
            Ok(session::Answer::Done(_, sink)) => match sink.finish() {
                Ok((messages, held)) => {
                    (*out, self.sending) = (messages, Some(held));
                    Ok(Progress::All)
                }
                Err(error) => Ok(Progress::Close(error.to_string())),
            },
            // The answer to the client's Interrupt request will also end this query. If an operator
            // stopped the query, no Interrupt was sent, so the next arm reports the error.
            Err(Failure::Interrupted)
                if cancel.is_cancelled() && !self.record.is_asked_to_end() =>
            {
                Ok(Progress::Interrupted)
            }
            Err(failure) => {
                put(out, &already_executed(failure).map_err(Refusal::from)?);
                Ok(Progress::All)
            }
        }
    }
}

/// Turns the failure "already executed" into a normal response. Returns other failures unchanged.
fn already_executed(failure: Failure) -> Result<Response, Failure> {
    match failure {
        Failure::AlreadyExecuted { last_insert_rowid, changes, outcome } => {
            Ok(Response::AlreadyExecuted {
                last_insert_id: last_insert_rowid,
                rows_affected: affected(changes),
                outcome: outcome.into(),
            })
        }
        other => Err(other),
    }
}

/// Cuts a count of rows to the protocol's 32 bits.
fn affected(changes: u64) -> u64 {
    changes & u64::from(u32::MAX)
}

fn failure(code: u64, text: &str) -> Response {
    Response::Failure { code, message: Text::from(text) }
}

fn put(out: &mut BytesMut, response: &Response) {
    if let Err(error) = response.encode(out) {
        tracing::error!(%error, "cannot encode an answer");
    }
}

fn text(sql: &Text) -> Result<&str, Refusal> {
    sql.as_str().ok_or_else(|| Refusal::new(code::ERROR, "the statement is not UTF-8"))
}

fn values(params: &Params) -> Result<Vec<Value>, Refusal> {
    params.to_values().map_err(|_| Refusal::new(code::ERROR, code::BIND_PARAMETERS))
}
