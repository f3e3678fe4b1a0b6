//! One stream of a WebSocket. On the leader it has its own session. Elsewhere, after a change of
//! leader, and from its first cursor on, it is a client of Hrana over HTTP, with a baton. So the
//! socket outlives an election, by the rules of batons.
//!
//! *Invariant*: after a request has failed as a whole, the stream runs no further one. The client
//! may have sent the rest of its transaction already.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract;
use futures::StreamExt as _;
use futures::channel::mpsc;
use http_body_util::BodyExt as _;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;

use crate::server::client::memory::charge_result;
use crate::server::hrana::messages::{RequestKind, StreamRequest};
use crate::server::hrana::requests::{cursor, pipeline};
use crate::server::hrana::run::Run;
use crate::server::hrana::streams::{Baton, Stream, StreamEnd, Streams};
use crate::server::http::output::{Output, PIECE_BYTES};
use crate::server::http::problem::{
    Answer, NOT_LEADER, OUTCOME_UNKNOWN, Problem, TRANSACTION_LOST,
};
use crate::server::http::request::HttpRequest;
use crate::server::http::statement::JsonSession;
use crate::server::net::sockets::ConnectionPermit;
use quire_base::limits;
use quire_base::memory::{Account, Held};

use super::lone::{CLOSE_WAIT_MAX, Lone};
use super::order::Turn;
use super::transport::Reply;

/// Interval of the empty requests that keep a baton valid.
const RENEW_EVERY: Duration = Duration::from_secs(limits::STREAM_IDLE_MAX.as_secs() / 3);

pub(super) struct Job {
    pub id: i32,
    pub request: StreamRequest,
    /// Has the token that the client had shown when the request arrived.
    pub call: HttpRequest,
    pub place: OwnedSemaphorePermit,
    pub held: Held,
    pub turn: Turn,
}

/// Returns the answer to a request that has no result.
pub(super) fn done(id: i32, kind: RequestKind, place: OwnedSemaphorePermit) -> Reply {
    let mut out =
        format!(r#"{{"type":"response_ok","request_id":{id},"response":{{"type":"#).into();
    crate::sqlite::json::put(&mut out, &kind);
    out.extend_from_slice(b"}}");
    Reply::receipt(out, place)
}

pub(super) fn failed(id: i32, error: &Value) -> Vec<u8> {
    format!(r#"{{"type":"response_error","request_id":{id},"error":{error}}}"#).into()
}

/// An error as JSON, because it may come from another member.
enum Fault {
    OfRequest(Value),
    OfStream(Value),
}

impl<E: Into<Problem>> From<E> for Fault {
    fn from(error: E) -> Fault {
        Fault::OfStream(json!(error.into()))
    }
}

enum State {
    /// A new session would behave like this stream.
    Blank,
    Here {
        run: Box<Run>,
        _permit: Option<ConnectionPermit>,
    },
    Baton(String),
    Failed(Value),
}

pub(super) struct Lane {
    streams: Arc<Streams>,
    call: HttpRequest,
    account: Arc<Account>,
    state: State,
    /// The lines of an open cursor.
    entries: Option<Collected>,
    lone: Lone,
}

impl Lane {
    pub(super) fn new(
        streams: Arc<Streams>,
        call: HttpRequest,
        account: Arc<Account>,
        lone: Lone,
    ) -> Lane {
        Lane { streams, call, account, state: State::Blank, entries: None, lone }
    }

    pub(super) async fn run(
        mut self,
        mut jobs: mpsc::UnboundedReceiver<Job>,
        replies: mpsc::UnboundedSender<Reply>,
    ) {
        let mut next = None;
        loop {
            let Some(mut job) = (if next.is_some() { next } else { self.wait(&mut jobs).await })
            else {
                return;
            };
            next = jobs.try_recv().ok();

            let left = &job.turn.left;
            if !left.is_empty() && next.is_none() {
                next = tokio::time::timeout(CLOSE_WAIT_MAX, jobs.next()).await.ok().flatten();
            }

            let closes =
                next.as_ref().is_some_and(|it| it.request.kind == RequestKind::CloseStream);
            if !left.is_empty() && !closes {
                self.lone.note(left);
                job.turn.note_open();
            }
            let _ = replies.unbounded_send(self.answer(job, closes).await);
        }
    }

    /// Waits for the next request. Keeps the stream, within the limits of its transaction.
    async fn wait(&mut self, jobs: &mut mpsc::UnboundedReceiver<Job>) -> Option<Job> {
        let (limit, mut idle) =
            (self.call.member().config().timeouts.idle_transaction, RENEW_EVERY);
        loop {
            let renews = self.entries.is_none() && (limit.is_zero() || idle < limit);
            let state = &mut self.state;
            let is_due = async {
                match state {
                    State::Here { run, .. } => run.supervise_idle().await,
                    State::Baton(baton) if renews && !is_replaceable(baton) => {
                        tokio::time::sleep(RENEW_EVERY).await;
                    }
                    _ => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                job = jobs.next() => return job,
                () = is_due => idle += RENEW_EVERY,
            }
            if let State::Here { .. } = self.state {
                self.state = State::Failed(json!(StreamEnd::ByOperator.problem()));
            } else if let Err(Fault::OfStream(error)) = Box::pin(self.send(&[])).await {
                self.state = State::Failed(error);
            }
        }
    }

    /// `closes`: the stream's next request is `close_stream`.
    async fn answer(&mut self, job: Job, closes: bool) -> Reply {
        let Job { id, request, call, place, held, mut turn } = job;
        if !call.is_same(&self.call) {
            if let State::Here { run, .. } = &mut self.state {
                run.authenticate(&call.client);
            }
            self.call = call;
        }
        let mut out = Output::whole(self.account.hold_nothing());
        out.put_json(r#"{"request_id":"#, &id, ",");
        let refusal = turn.wait().await.err();
        let ran = match (request.kind, &self.state) {
            (RequestKind::CloseStream, _) => {
                if let Some(close) = self.close() {
                    Box::pin(close).await;
                }
                return done(id, request.kind, place);
            }
            (RequestKind::OpenStream | RequestKind::CloseCursor, _) => {
                self.entries = None;
                return done(id, request.kind, place);
            }
            _ if refusal.is_some() => Err(Fault::OfRequest(json!(refusal))),
            (_, State::Failed(error)) => Err(Fault::OfRequest(error.clone())),
            (RequestKind::FetchCursor, _) => Box::pin(self.fetch(&request, &mut out)).await,
            _ if self.entries.is_some() => {
                Err(Fault::OfRequest(json!(Problem::bad("BAD_REQUEST", "close the cursor first"))))
            }
            (RequestKind::OpenCursor, _) => Box::pin(self.open_cursor(&request, &mut out)).await,
            _ => self.execute(&request, closes, &mut out).await,
        };
        drop((request, held));
        if ran.is_err() {
            // The client hears of this failure, so no later write has to tell it.
            self.lone.note_use();
            turn.note_failure();
        }
        out.put(r#""type":"response_ok"}"#);
        let (json, held) = match ran.and_then(|()| Ok(out.into_whole()?)) {
            Ok(whole) => whole,
            Err(Fault::OfRequest(error)) => (failed(id, &error), None),
            Err(Fault::OfStream(error)) => {
                let json = failed(id, &error);
                self.close().map(quire_base::spawn);
                self.state = State::Failed(error);
                (json, None)
            }
        };
        let mut reply = Reply::new(json, Some(place));
        reply.held = held;
        reply
    }

    /// Runs a request. Writes its field `response`, with a comma.
    async fn execute(
        &mut self,
        request: &StreamRequest,
        closes: bool,
        out: &mut Output,
    ) -> Result<(), Fault> {
        let (call, start) = (&self.call, out.bytes.len());
        if matches!(self.state, State::Blank)
            && (call.is_local() || call.member().leading_term().is_ok())
        {
            let (permit, name) = (call.permit_for_stream()?, call.database()?);
            match JsonSession::open(&call.client, &name, call.session_options()).await {
                Ok(mut session) => {
                    session.serve(call);
                    let run = Box::new(Run::new(Stream::new(session, None), true));
                    self.state = State::Here { run, _permit: permit };
                }
                // The way through a baton finds the leader, or gives the error.
                Err(_) => drop(permit),
            }
        }
        if let State::Here { run, .. } = &mut self.state {
            self.state = match run.baton_after_lost_leader() {
                Some(baton) => State::Baton(baton),
                None => match run.alone(request, closes, out).await {
                    Err(problem) if problem.code == NOT_LEADER => State::Blank,
                    ran => return ran?.map_err(|problem| Fault::OfRequest(json!(problem))),
                },
            };
            out.bytes.truncate(start);
        }
        Box::pin(self.relay(request, closes, out)).await
    }

    async fn relay(
        &mut self,
        request: &StreamRequest,
        closes: bool,
        out: &mut Output,
    ) -> Result<(), Fault> {
        let was_replaceable = !matches!(&self.state, State::Baton(it) if !is_replaceable(it));
        let close = StreamRequest::of_kind(RequestKind::Close);
        let requests = [request, &close];
        let (outcome, _held) = self.send(&requests[..1 + usize::from(closes)]).await?;
        match outcome.unwrap_or_default() {
            Outcome { error: Some(error), .. } => {
                let lost = [OUTCOME_UNKNOWN, TRANSACTION_LOST, NOT_LEADER];
                // The request may have held a BEGIN, of which the new baton knows nothing.
                let is_fatal = was_replaceable && lost.iter().any(|code| error["code"] == *code);
                Err(if is_fatal { Fault::OfStream(error) } else { Fault::OfRequest(error) })
            }
            Outcome { response, .. } => {
                out.put_json(r#""response":"#, &response, ",");
                Ok(())
            }
        }
    }

    /// Sends a pipeline with the stream's baton. Returns the outcome of its first request.
    async fn send(
        &mut self,
        requests: &[&StreamRequest],
    ) -> Result<(Option<Outcome>, Held), Fault> {
        let body = json!({ "baton": self.baton()?, "requests": requests });
        let answer =
            pipeline(extract::State(self.streams.clone()), self.call.post("v3/pipeline", &body))
                .await;
        let mut body = Collected::of(answer, &self.account).await?;
        while body.read_on().await? {}
        let Results { baton, results } = parse(&body.unread)?;
        self.state = baton.map_or(State::Blank, State::Baton);
        Ok((results.into_iter().next(), body.held))
    }

    /// Returns the stream's baton. A session of this lane becomes a stream that has one.
    fn baton(&mut self) -> Result<Option<String>, Problem> {
        if let State::Here { .. } = self.state
            && let State::Here { run, .. } = std::mem::replace(&mut self.state, State::Blank)
        {
            self.state = State::Baton(run.into_baton(self.streams.reserve(&self.call.client)?));
        }
        Ok(if let State::Baton(baton) = &self.state { Some(baton.clone()) } else { None })
    }

    async fn open_cursor(
        &mut self,
        request: &StreamRequest,
        out: &mut Output,
    ) -> Result<(), Fault> {
        let body = json!({ "baton": self.baton()?, "batch": request.batch });
        let answer =
            cursor(extract::State(self.streams.clone()), self.call.post("v3/cursor", &body)).await;
        let mut entries = Collected::of(answer, &self.account).await?;
        let Results { baton, .. } = parse(entries.line().await?.unwrap_or_default())?;
        (self.state, self.entries) = (baton.map_or(State::Blank, State::Baton), Some(entries));
        out.put(r#""response":{"type":"open_cursor"},"#);
        Ok(())
    }

    async fn fetch(&mut self, request: &StreamRequest, out: &mut Output) -> Result<(), Fault> {
        let not_open = || Problem::bad("BAD_REQUEST", "the cursor is not open");
        let (entries, mut is_done) = (self.entries.as_mut().ok_or_else(not_open)?, false);
        out.put(r#""response":{"type":"fetch_cursor","entries":["#);
        for at in 0..request.max_count.unwrap_or(u32::MAX) {
            let Some(line) = entries.line().await? else {
                is_done = true;
                break;
            };
            out.bytes.extend((at > 0).then_some(b','));
            out.bytes.extend_from_slice(line);
            if out.bytes.len() >= PIECE_BYTES {
                break;
            }
        }
        out.put_json(r#"],"done":"#, &is_done, "},");
        Ok(())
    }

    /// Ends the stream. Returns the work that ends it at the leader, if it has a baton.
    fn close(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        self.entries = None;
        let State::Baton(baton) = std::mem::replace(&mut self.state, State::Blank) else {
            return None;
        };
        let body = json!({ "baton": baton, "requests": [{ "type": "close" }] });
        let close =
            pipeline(extract::State(self.streams.clone()), self.call.post("v3/pipeline", &body));
        // After a failure, the stream expires.
        Some(async { drop(close.await) })
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        if let Some((close, runtime)) = self.close().zip(tokio::runtime::Handle::try_current().ok())
        {
            runtime.spawn(close);
        }
    }
}

/// True when a new session can continue the stream of this baton.
fn is_replaceable(baton: &str) -> bool {
    Baton::parse(baton).is_ok_and(|it| !it.carried.in_transaction && !it.carried.is_irreplaceable)
}

/// The answer to a pipeline, or the first line of a cursor.
#[derive(Deserialize)]
struct Results {
    baton: Option<String>,
    #[serde(default)]
    results: Vec<Outcome>,
}

#[derive(Default, Deserialize)]
struct Outcome {
    response: Option<Box<RawValue>>,
    error: Option<Value>,
}

fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Problem> {
    serde_json::from_slice(json).map_err(Problem::unknown)
}

/// The body of an answer over HTTP, as far as it is read.
struct Collected {
    body: Body,
    unread: Vec<u8>,
    /// Bytes of `unread` that were returned as lines.
    used: usize,
    held: Held,
}

impl Collected {
    /// Fails with the error of an answer that is no success.
    async fn of(answer: Answer, account: &Arc<Account>) -> Result<Collected, Fault> {
        let (head, body) = answer?.into_parts();
        let mut body =
            Collected { body, unread: Vec::new(), used: 0, held: account.hold_nothing() };
        if head.status.is_success() {
            return Ok(body);
        }
        while body.read_on().await? {}
        Err(Fault::OfStream(parse(&body.unread)?))
    }

    /// Returns false at the end of the body.
    async fn read_on(&mut self) -> Result<bool, Problem> {
        let Some(frame) = self.body.frame().await else { return Ok(false) };
        let piece = frame.map_err(Problem::unknown)?.into_data().unwrap_or_default();
        self.unread.drain(..std::mem::take(&mut self.used));
        // The answer is copied once more before it is sent.
        charge_result(&mut self.held, 2 * (self.unread.len() + piece.len()))?;
        self.unread.extend_from_slice(&piece);
        Ok(true)
    }

    async fn line(&mut self) -> Result<Option<&[u8]>, Problem> {
        let mut searched = 0;
        loop {
            let rest = &self.unread[self.used..];
            if let Some(at) = rest[searched..].iter().position(|byte| *byte == b'\n') {
                let start = self.used;
                self.used += searched + at + 1;
                return Ok(Some(&self.unread[start..self.used - 1]));
            }
            searched = rest.len();
            if !self.read_on().await? {
                return Ok(None);
            }
        }
    }
}
