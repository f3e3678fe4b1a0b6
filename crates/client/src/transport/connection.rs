//! One connection to one server. It sends a request and reads the answer. After a failure, a
//! [`SendFault`] tells the caller whether the request may have been executed.
//!
//! A connection remembers its state on the server: the open database, the read level, the prepared
//! statements. So the pool can lend a connection that already fits a call.
//!
//! *Invariant*: an answer is *pending* from the sending of its request until its last message is
//! read. While an answer is pending, only an Interrupt request may be sent, and no other caller
//! gets the connection. But requests may be sent together: a statement with its request id, or the
//! reads of a [`Pipeline`](crate::Pipeline).

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime;
use tokio::time::{Instant, Sleep, sleep_until, timeout_at};

use super::address::Stream;
use super::background::callers_runtime;
use super::leader::Leaders;
use super::leader::frozen::{FROZEN, unless_frozen};
use super::polling::Polling;
use super::vote::ClusterId;
use crate::metrics::{Counters, OpenConnectionGuard};
use crate::retry::attempt::SendFault;
use crate::retry::request_id::OnceAttempt;
use crate::wire::request::{HELLO_FOLLOWER_READS, HELLO_NO_CREATE, HELLO_NO_TIME_LIMIT};
use crate::wire::{
    EXTENSION_VERSION, Frame, FrameDecoder, Handshake, Request, Response, RowsEnd, Text, WireError,
    code,
};
use crate::{Options, Outcome};
use quire_base::{Freshness, limits, millis, phrases};

/// What a server says about itself in its answer to Hello. A dqlite server says nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServerIdentity {
    pub(crate) node: Option<u64>,
    pub(crate) cluster: Option<ClusterId>,
}

#[derive(Clone, Debug)]
pub(crate) struct PreparedHandle {
    pub(crate) sql: Arc<str>,
    pub(crate) id: u32,
    pub(crate) params: u64,
}

pub(crate) struct Connection {
    /// Number that no other connection of this process has.
    number: u64,
    address: Arc<str>,
    /// The runtime that dialled the connection. The stream works only while this runtime runs.
    runtime: Option<runtime::Id>,
    stream: Box<dyn Stream>,
    decoder: FrameDecoder,
    out: BytesMut,
    /// Number of pending answers, including one that was read in part.
    pending_answers: usize,
    /// True when the last request is a statement and was sent completely. An Interrupt request can
    /// then stop that statement.
    interruptible: bool,
    /// True when an answer missed its deadline. The answer may still come.
    answer_overdue: bool,
    in_transaction: bool,
    /// Generation of the pool's `PoolPragmas` that this connection has.
    pub(crate) pragma_generation: u64,
    /// True when this connection may read from a server that is not the leader. The Hello request
    /// sends this as a flag.
    follower: bool,
    /// True when Open may create a database. The Hello request sends this as a flag.
    create: bool,
    database: Option<(String, u32)>,
    /// Version of Quire's extension of the protocol, from the answer to Hello. `None` for dqlite.
    extension_version: Option<u64>,
    identity: ServerIdentity,
    has_sent_token: bool,
    level: Option<Freshness>,
    /// Prepared statements, least recently used first.
    statements: VecDeque<PreparedHandle>,
    last_answer_at: Instant,
    /// Timer for the deadline of the next answer. It is reused, because resetting a timer is cheap
    /// and adding a new timer would wake the runtime.
    timer: Pin<Box<Sleep>>,
    polling: Polling,
    /// Set if calls use this connection to reach the leader. They stop waiting if the leader hangs.
    pub(crate) leaders: Option<Arc<Leaders>>,
    _open: OpenConnectionGuard,
}

const STATEMENTS_MAX: usize = 64;

/// Maximum age of the last answer on a connection when the client sends a request id.
///
/// The server refuses a request id that is too old. It cannot know how long a request was delayed
/// in the network. So it adds the time since its last answer on this connection to the id's age.
/// After a long pause, even a new id could seem too old. The client then first sends a Leader
/// request, only to get a recent answer.
const ID_AFTER_ANSWER_MAX: Duration = Duration::from_secs(1);

/// Waits for a write until `deadline`, or until the leader is found frozen. Makes no timer for a
/// write that completes at once, as most do. The error is the cause of the failure.
async fn write_by(
    leaders: Option<&Arc<Leaders>>,
    address: &Arc<str>,
    deadline: Instant,
    write: impl Future<Output = io::Result<()>>,
) -> Result<(), String> {
    let mut write = pin!(write);
    let written = match futures_util::future::poll_immediate(&mut write).await {
        Some(written) => written,
        None => {
            let (since, write) = (Instant::now(), timeout_at(deadline, write));
            let written = Box::pin(unless_frozen(leaders, address, since, write)).await;
            written.ok_or(FROZEN)?.map_err(|_| "the server takes no bytes")?
        }
    };
    written.map_err(|error| error.to_string())
}

/// Decodes a message. The second value says if more messages of the same answer follow.
fn decode(frame: &Frame) -> Result<(Response, RowsEnd), WireError> {
    let response = Response::decode(frame)?;
    let end = match &response {
        Response::Rows(body) => RowsEnd::of(body)?,
        _ => RowsEnd::Done,
    };
    Ok((response, end))
}

/// Waits for the first DNS lookup of `address`. Returns the deadline for connecting to it.
pub(crate) async fn dial_deadline(options: &Options, address: &str, deadline: Instant) -> Instant {
    match timeout_at(deadline, options.dial.prefetch_dns(address)).await {
        Ok(()) => deadline.min(Instant::now() + options.dial_timeout),
        Err(_) => deadline,
    }
}

impl Connection {
    /// Connects to an address. The handshake is sent together with the first request.
    pub(crate) async fn dial(
        options: &Options,
        address: &Arc<str>,
        follower: bool,
        counters: &Counters,
        deadline: Instant,
    ) -> Result<Box<Connection>, Outcome> {
        let began = Instant::now();
        let stream = match timeout_at(deadline, options.dial.dial(address)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                return Err(Outcome::Refused);
            }
            Ok(Err(error)) => return Err(Outcome::Unreachable(error.to_string())),
            Err(_) => return Err(Outcome::TimedOut(deadline.saturating_duration_since(began))),
        };
        static DIALLED: AtomicU64 = AtomicU64::new(0);
        Ok(Box::new(Connection {
            number: DIALLED.fetch_add(1, Ordering::Relaxed),
            address: address.clone(),
            runtime: callers_runtime().ok(),
            stream,
            decoder: FrameDecoder::new(limits::FRAME_BYTES_MAX),
            out: BytesMut::from(&Handshake::Current.bytes()[..]),
            pending_answers: 0,
            interruptible: false,
            answer_overdue: false,
            in_transaction: false,
            pragma_generation: 0,
            follower,
            create: true,
            database: None,
            extension_version: None,
            identity: ServerIdentity::default(),
            has_sent_token: false,
            level: None,
            statements: VecDeque::new(),
            last_answer_at: Instant::now(),
            timer: Box::pin(sleep_until(deadline)),
            polling: Polling::default(),
            leaders: None,
            _open: OpenConnectionGuard::new(counters),
        }))
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn address(&self) -> &Arc<str> {
        &self.address
    }

    pub(crate) fn identity(&self) -> ServerIdentity {
        self.identity
    }

    /// Returns the stream, to read an answer that is too large for a frame, such as a dump.
    pub(crate) fn into_stream(self) -> Box<dyn Stream> {
        self.stream
    }

    pub(crate) fn runtime(&self) -> Option<runtime::Id> {
        self.runtime
    }

    pub(crate) fn database(&self) -> Option<&str> {
        self.database.as_ref().map(|(name, _)| name.as_str())
    }

    pub(crate) fn level(&self) -> Option<Freshness> {
        self.level
    }

    /// Returns true while an answer is pending.
    pub(crate) fn is_busy(&self) -> bool {
        self.pending_answers > 0
    }

    pub(crate) fn pending_answers(&self) -> usize {
        self.pending_answers
    }

    pub(crate) fn is_quire(&self) -> bool {
        self.extension_version.is_some()
    }

    pub(crate) fn database_id(&self) -> u32 {
        self.database.as_ref().map_or(0, |(_, id)| *id)
    }

    pub(crate) fn set_in_transaction(&mut self, open: bool) {
        self.in_transaction = open;
    }

    pub(super) fn is_follower(&self) -> bool {
        self.follower
    }

    /// True when [`Connection::interrupt`] can end the statement and no transaction is open.
    pub(super) fn is_interruptible(&self) -> bool {
        self.is_busy() && self.interruptible && !self.in_transaction
    }

    pub(super) fn is_late(&self) -> bool {
        self.answer_overdue
    }

    /// Returns true when another caller can use the connection: no transaction is open, no answer
    /// is pending and no bytes are left.
    pub(super) fn is_reusable(&self) -> bool {
        !self.is_busy() && !self.in_transaction && self.decoder.buffered_bytes() == 0
    }

    /// Returns false when the server closed the idle connection or sent unexpected bytes.
    pub(super) fn is_alive(&mut self) -> bool {
        let mut buffer = [0; 1];
        self.stream.read(&mut buffer).now_or_never().is_none()
    }

    /// Sends a request and reads the first message of its answer. Only an answer with rows can have
    /// further messages.
    pub(crate) async fn request(
        &mut self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, SendFault> {
        self.send(&[request], deadline).await?;
        self.response(deadline).await
    }

    /// Like [`Connection::request`], but sends the statement's request id with it, if it has one.
    pub(crate) async fn request_once(
        &mut self,
        sending: Option<&OnceAttempt<'_>>,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, SendFault> {
        let Some(sending) = sending else { return self.request(request, deadline).await };
        if self.last_answer_at.elapsed() > ID_AFTER_ANSWER_MAX {
            let asked = self.request(&Request::Leader, deadline).await;
            asked.map_err(|fault| SendFault::NotSent(fault.cause().to_owned()))?;
        }
        let (database, age_ms) = (u64::from(self.database_id()), sending.mark_sent());
        let named = Request::RequestId { database, id: sending.bytes(), age_ms };
        self.send(&[&named, request], deadline).await?;
        if self.response(deadline).await? != Response::Empty {
            return Err(SendFault::Lost("the server broke the protocol: an id refused".to_owned()));
        }
        self.response(deadline).await
    }

    /// Sends requests, and reads no answer.
    pub(crate) async fn send_ahead(
        &mut self,
        requests: &[Request],
        deadline: Instant,
    ) -> Result<(), SendFault> {
        self.send(&Vec::from_iter(requests), deadline).await?;
        // An Interrupt would stop only the last of them.
        self.interruptible = false;
        Ok(())
    }

    /// Sends requests. Each adds a pending answer, even if this future is dropped halfway.
    async fn send(&mut self, requests: &[&Request], deadline: Instant) -> Result<(), SendFault> {
        if self.is_busy() && !matches!(requests, [Request::Interrupt { .. }]) {
            return Err(SendFault::NotSent("an earlier answer was not read".to_owned()));
        }
        callers_runtime().map_err(|error| SendFault::NotSent(error.to_string()))?;
        self.pending_answers += requests.len();
        self.interruptible = false;
        for request in requests {
            let encoded = request.encode(&mut self.out);
            encoded.map_err(|error| SendFault::NotSent(error.to_string()))?;
        }

        let (leaders, address) = (self.leaders.as_ref(), &self.address);
        // A server executes only whole frames, so nothing runs before the last byte is written.
        let write = self.stream.write_all(&self.out);
        write_by(leaders, address, deadline, write).await.map_err(SendFault::NotSent)?;
        self.out.clear();
        // A wrapping stream such as TLS may still hold bytes.
        write_by(leaders, address, deadline, self.stream.flush()).await.map_err(SendFault::Lost)?;

        // Only requests that run statements count as interruptible. `interrupt` discards answers
        // until it reads Empty, the answer to Interrupt. Other requests may be answered with Empty
        // too, which would end that loop too early. And the answer to Prepare must not be
        // discarded: it has the id of a statement that the server keeps.
        self.interruptible = matches!(
            requests.last(),
            Some(
                Request::Exec { .. }
                    | Request::ExecSql { .. }
                    | Request::Query { .. }
                    | Request::QuerySql { .. }
                    | Request::Batch { .. }
            )
        );
        Ok(())
    }

    /// Returns true when the server supports `version` of Quire's protocol extension. Version 0 is
    /// the plain dqlite protocol, which every server supports.
    pub(crate) fn supports_version(&self, version: u64) -> bool {
        version == 0 || self.extension_version.is_some_and(|known| known >= version)
    }

    /// Makes a Hello with `flags` and the connection's own flags.
    fn hello(&self, flags: u64) -> Request {
        let flags = if self.follower { flags | HELLO_FOLLOWER_READS } else { flags };
        let flags = if self.create { flags } else { flags | HELLO_NO_CREATE };
        Request::Hello { version: EXTENSION_VERSION, flags }
    }

    /// Makes the request that exempts the open transaction from the server's time limits. Returns
    /// `None` if the server does not know Hello.
    pub(crate) fn exemption(&self) -> Option<Request> {
        self.is_quire().then(|| self.hello(HELLO_NO_TIME_LIMIT))
    }

    /// Reads the next message of the pending answers. Dropping this future loses no message.
    pub(crate) async fn response(&mut self, deadline: Instant) -> Result<Response, SendFault> {
        if !self.is_busy() {
            return Err(SendFault::Lost("the server broke the protocol: no more rows".to_owned()));
        }
        let decoded = match self.frame(deadline).await {
            Ok(frame) => decode(&frame).map_err(|error| SendFault::Lost(error.to_string())),
            Err(fault) => Err(fault),
        };
        self.last_answer_at = Instant::now();
        // After a read error or a malformed answer, the connection is unusable, even for an
        // Interrupt. After a timeout the statement can still be interrupted.
        self.interruptible &= decoded.is_ok() || self.answer_overdue;
        let (response, end) = decoded?;
        if end == RowsEnd::Done {
            self.pending_answers -= 1;
        }
        Ok(response)
    }

    async fn frame(&mut self, deadline: Instant) -> Result<Frame, SendFault> {
        let runtime = callers_runtime().map_err(|error| SendFault::Lost(error.to_string()))?;
        loop {
            match self.decoder.next_frame() {
                Ok(Some(frame)) => return Ok(frame),
                Ok(None) => {}
                Err(error) => return Err(SendFault::Lost(error.to_string())),
            }
            if self.in_transaction && self.polling.poll(&*self.stream, &mut self.decoder) {
                continue;
            }

            let (leaders, since) = (self.leaders.as_ref(), Instant::now());
            let due = leaders.map_or(deadline, |it| deadline.min(since + it.check_after()));
            let mut reading = pin!(self.stream.read_buf(self.decoder.space()));
            let mut read = if self.runtime == Some(runtime) {
                self.timer.as_mut().reset(due);
                match select(reading.as_mut(), self.timer.as_mut()).await {
                    Either::Left((read, _)) => Some(read),
                    Either::Right(_) => None,
                }
            } else {
                // Uses a new timer, because the runtime of the stored timer may have ended.
                timeout_at(due, reading.as_mut()).await.ok()
            };

            // The answer is slow. Wait on, but check meanwhile whether the leader is frozen.
            if read.is_none() && due < deadline {
                let reading = timeout_at(deadline, reading);
                let late = Box::pin(unless_frozen(leaders, &self.address, since, reading)).await;
                read = late.ok_or_else(|| SendFault::Lost(FROZEN.to_owned()))?.ok();
            }
            match read {
                Some(Ok(0)) => {
                    return Err(SendFault::Lost("the server closed the connection".into()));
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(SendFault::Lost(error.to_string())),
                None => {
                    self.answer_overdue = true;
                    return Err(SendFault::Lost("no answer in time".into()));
                }
            }
        }
    }

    /// Asks the server to stop the running statement, and reads all pending answers.
    pub(crate) async fn interrupt(&mut self, deadline: Instant) -> Result<(), SendFault> {
        let before_statement = self.pending_answers.saturating_sub(1);
        let database = u64::from(self.database_id());
        self.send(&[&Request::Interrupt { database }], deadline).await?;
        for _ in 0..before_statement {
            self.response(deadline).await?;
        }
        // Discard the statement's answer. A statement is never answered with Empty, so Empty is the
        // answer to the Interrupt, and the last message.
        while self.response(deadline).await? != Response::Empty {}
        self.pending_answers = 0;
        self.answer_overdue = false;
        Ok(())
    }

    /// Sends Hello, the first request of each connection. Without it, the server would cut each
    /// text value in a row at its first NUL. Returns the server's answer if that is a refusal.
    pub(crate) async fn greet(
        &mut self,
        create: bool,
        deadline: Instant,
    ) -> Result<Option<Response>, SendFault> {
        self.create = create;
        match self.request(&self.hello(0), deadline).await? {
            Response::HelloOk { version, node, cluster } => {
                self.extension_version = Some(version);
                self.identity = ServerIdentity { node: Some(node), cluster };
            }
            Response::Failure { code: code::PARSE, .. } => {}
            other => return Ok(Some(other)),
        }
        Ok(None)
    }

    /// Sends the token once. A node that refuses plain text does not get it, and reports that in
    /// its answer to the next request.
    pub(crate) async fn authenticate(
        &mut self,
        options: &Options,
        deadline: Instant,
    ) -> Result<(), SendFault> {
        let Some(token) = options.token.as_ref().filter(|_| !self.has_sent_token) else {
            return Ok(());
        };
        if !options.dial.is_encrypted()
            && let Response::Failure { message, .. } =
                self.request(&Request::Describe { format: 0 }, deadline).await?
            && message.to_string().contains(phrases::PLAIN_TEXT)
        {
            return Ok(());
        }
        // A token is ASCII. Its file may add a byte order mark and a line end.
        let token = token.trim_matches(|c: char| !c.is_ascii_graphic());
        if self.request(&Request::Auth { token: token.into() }, deadline).await? != Response::Empty
        {
            let why = "the server knows no tokens: it runs an earlier version";
            return Err(SendFault::NotSent(why.to_owned()));
        }
        self.has_sent_token = true;
        Ok(())
    }

    /// Sets the read level and opens the database. Skips steps that are already done.
    /// Returns the server's answer if the server refuses a step.
    pub(crate) async fn prepare_for(
        &mut self,
        database: Option<&str>,
        level: Option<Freshness>,
        create: bool,
        deadline: Instant,
    ) -> Result<Option<Response>, SendFault> {
        if self.database.is_none()
            && self.create != create
            && let Some(refusal) = self.greet(create, deadline).await?
        {
            return Ok(Some(refusal));
        }
        // No request resets a read level to the default. So once one is set, use the strictest.
        let level = level.or(self.level.map(|_| Freshness::default()));
        if let Some(level) = level
            && Some(level) != self.level
            && self.is_quire()
        {
            // The server reads `max_staleness_ms` = 0 as "no limit", so a limit is at least 1 ms.
            let max_staleness_ms = level.staleness_max.map_or(0, |max| millis(max).max(1));
            let request = Request::ReadLevel { level: level.level.code(), max_staleness_ms };
            match self.request(&request, deadline).await? {
                Response::Empty => self.level = Some(level),
                other => return Ok(Some(other)),
            }
        }
        if let (Some(name), None) = (database, &self.database) {
            let open = Request::Open { name: name.into(), flags: 0, vfs: Text::default() };
            match self.request(&open, deadline).await? {
                Response::Db { id } => self.database = Some((name.to_owned(), id)),
                other => return Ok(Some(other)),
            }
        }
        Ok(None)
    }

    /// Returns the prepared statement for a text. Prepares it if this connection does not have it.
    pub(crate) async fn prepare(
        &mut self,
        sql: &Arc<str>,
        deadline: Instant,
    ) -> Result<Result<PreparedHandle, Response>, SendFault> {
        let known = self.statements.iter().position(|prepared| prepared.sql == *sql);
        if let Some(prepared) = known.and_then(|at| self.statements.remove(at)) {
            self.statements.push_back(prepared.clone());
            return Ok(Ok(prepared));
        }
        let database = self.database_id();
        if self.statements.len() >= STATEMENTS_MAX
            && let Some(oldest) = self.statements.pop_front()
        {
            let finalize = Request::Finalize { database, statement: oldest.id };
            match self.request(&finalize, deadline).await? {
                Response::Empty => {}
                other => return Ok(Err(other)),
            }
        }
        let request =
            Request::Prepare { database: u64::from(database), sql: (&**sql).into(), tail: false };
        match self.request(&request, deadline).await? {
            Response::Stmt { statement, params, .. } => {
                let prepared = PreparedHandle { sql: sql.clone(), id: statement, params };
                self.statements.push_back(prepared.clone());
                Ok(Ok(prepared))
            }
            other => Ok(Err(other)),
        }
    }
}
