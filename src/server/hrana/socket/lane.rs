//! Runs the requests of one stream of a WebSocket, one after the other.
//!
//! On the leader, the stream has a session of its own. In three cases it becomes a client of Hrana
//! over HTTP instead: on a follower, after a change of leader, and from its first cursor on. It
//! then holds a *baton*, the text by which each HTTP request names its stream. So the socket
//! outlives an election, as a stream over HTTP does.
//!
//! A request passes [`Lane::run`], [`Lane::answer`] and [`Lane::execute`]. With a baton, it goes on
//! to [`Lane::relay`]. The futures of the rarer paths are boxed, to keep an idle stream small.
//!
//! *Invariant*: after a request has failed as a whole, the stream runs no further one. The client
//! may have sent the rest of its transaction already.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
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
use crate::server::hrana::run::StreamRunner;
use crate::server::hrana::streams::{Baton, HranaStream, StreamEnd};
use crate::server::http::output::{Output, PIECE_BYTES};
use crate::server::http::problem::{
    HttpResult, NOT_LEADER, OUTCOME_UNKNOWN, Problem, TRANSACTION_LOST,
};
use crate::server::http::request::HttpRequest;
use crate::server::http::statement::JsonSession;
use crate::server::net::sockets::ConnectionPermit;
use quire_base::limits;
use quire_base::memory::{Account, Reservation};

use super::transport::Reply;
use crate::server::client::one_shot::late::{CLOSE_WAIT_MAX, StreamLeftover};
use crate::server::client::one_shot::order::OrderGuard;

/// Interval of the empty requests that keep a baton valid.
const RENEW_EVERY: Duration = Duration::from_secs(limits::STREAM_IDLE_MAX.as_secs() / 3);

pub(super) struct LaneJob {
    pub id: i32,
    pub request: StreamRequest,
    /// Has the token that the client had sent when the request arrived.
    pub call: HttpRequest,
    /// Counts the request among the socket's unanswered ones, until its answer is sent.
    pub permit: OwnedSemaphorePermit,
    /// The memory that is charged for the request.
    pub held: Reservation,
    pub order_guard: OrderGuard,
}

/// Returns the answer to a request that has no result.
pub(super) fn done(id: i32, kind: RequestKind, permit: OwnedSemaphorePermit) -> Reply {
    let mut out =
        format!(r#"{{"type":"response_ok","request_id":{id},"response":{{"type":"#).into();
    crate::sqlite::json::put(&mut out, &kind);
    out.extend_from_slice(b"}}");
    Reply::receipt(out, permit)
}

pub(super) fn failed(id: i32, error: &Value) -> Vec<u8> {
    format!(r#"{{"type":"response_error","request_id":{id},"error":{error}}}"#).into()
}

/// An error as JSON, because it may come from another member.
enum LaneError {
    /// Only this request has failed. The stream stays usable.
    OfRequest(Value),
    /// The stream ends. Each later request gets the same error.
    OfStream(Value),
}

impl<E: Into<Problem>> From<E> for LaneError {
    fn from(error: E) -> LaneError {
        LaneError::OfStream(json!(error.into()))
    }
}

/// Where the stream's session is.
enum State {
    /// There is none. A new session would behave like this stream.
    Blank,
    /// This lane has it, on the leader.
    Local { run: Box<StreamRunner>, _permit: Option<ConnectionPermit> },
    /// It is reached by HTTP requests with this baton.
    Baton(String),
    /// It has ended with this error.
    Failed(Value),
}

pub(super) struct Lane {
    call: HttpRequest,
    account: Arc<Account>,
    state: State,
    /// The lines of an open cursor.
    cursor: Option<AnswerBody>,
    leftover: StreamLeftover,
}

impl Lane {
    pub(super) fn new(call: HttpRequest, account: Arc<Account>, leftover: StreamLeftover) -> Lane {
        Lane { call, account, state: State::Blank, cursor: None, leftover }
    }

    pub(super) async fn run(
        mut self,
        mut jobs: mpsc::UnboundedReceiver<LaneJob>,
        replies: mpsc::UnboundedSender<Reply>,
    ) {
        let mut next = None;
        loop {
            if next.is_none() {
                next = self.wait(&mut jobs).await;
            }
            let Some(mut job) = next else { return };

            // Look one request ahead. A setting has no effect if the stream closes right after it,
            // so such a request waits briefly for a `close_stream` that is still on its way.
            next = jobs.try_recv().ok();
            let leaves_state = !job.order_guard.leftovers.is_empty();
            if leaves_state && next.is_none() {
                next = tokio::time::timeout(CLOSE_WAIT_MAX, jobs.next()).await.ok().flatten();
            }
            let closes_next =
                next.as_ref().is_some_and(|next| next.request.kind == RequestKind::CloseStream);

            // If the stream closes later with this state unused, the socket's next write must fail.
            if leaves_state && !closes_next {
                self.leftover.record(&job.order_guard.leftovers);
                job.order_guard.mark_open();
            }

            let reply = self.answer(job, closes_next).await;
            // The socket may have closed meanwhile.
            let _ = replies.unbounded_send(reply);
        }
    }

    /// Waits for the next request. Meanwhile renews the baton, and enforces the idle timeouts.
    async fn wait(&mut self, jobs: &mut mpsc::UnboundedReceiver<LaneJob>) -> Option<LaneJob> {
        let idle_max = self.call.member().config().timeouts.idle_transaction;
        let mut idle_at_renewal = RENEW_EVERY;
        loop {
            // A renewal must not keep an idle transaction beyond its limit.
            let is_within_limit = idle_max.is_zero() || idle_at_renewal < idle_max;
            let may_renew = self.cursor.is_none() && is_within_limit;

            let state = &mut self.state;
            let idle_event = async {
                match state {
                    State::Local { run, .. } => run.supervise_idle().await,
                    State::Baton(baton) if may_renew && !is_replaceable(baton) => {
                        tokio::time::sleep(RENEW_EVERY).await;
                    }
                    _ => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                job = jobs.next() => return job,
                () = idle_event => idle_at_renewal += RENEW_EVERY,
            }

            if let State::Local { .. } = self.state {
                // The supervision of a session returns only when an operator has ended it.
                self.state = State::Failed(json!(StreamEnd::ByOperator.problem()));
                continue;
            }
            // An empty pipeline renews the baton.
            if let Err(LaneError::OfStream(error)) = Box::pin(self.send(&[])).await {
                self.state = State::Failed(error);
            }
        }
    }

    /// Runs a request, and returns its answer. `closes_next` is true when the stream's next request
    /// is `close_stream`.
    async fn answer(&mut self, job: LaneJob, closes_next: bool) -> Reply {
        let LaneJob { id, request, call, permit, held, mut order_guard } = job;

        // After a new hello, the request runs with the rights of the new token.
        if !call.is_same(&self.call) {
            if let State::Local { run, .. } = &mut self.state {
                run.authenticate(&call.client);
            }
            self.call = call;
        }

        // The field `type` comes last, because the request can still fail after its first rows.
        let mut out = Output::whole(self.account.empty_reservation());
        out.put_json(r#"{"request_id":"#, &id, ",");

        let refusal = order_guard.wait().await.err().map(Problem::from);
        let ran = match (request.kind, &self.state) {
            // These requests succeed even on a stream that has failed.
            (RequestKind::CloseStream, _) => {
                if let Some(close) = self.close() {
                    Box::pin(close).await;
                }
                return done(id, request.kind, permit);
            }
            (RequestKind::OpenStream | RequestKind::CloseCursor, _) => {
                self.cursor = None;
                return done(id, request.kind, permit);
            }

            // A write must not run without the setting that its client has sent before it.
            _ if refusal.is_some() => Err(LaneError::OfRequest(json!(refusal))),
            // In a new session, the rest of a lost transaction would commit statement by statement.
            (_, State::Failed(error)) => Err(LaneError::OfRequest(error.clone())),

            (RequestKind::FetchCursor, _) => Box::pin(self.fetch(&request, &mut out)).await,
            _ if self.cursor.is_some() => {
                Err(LaneError::OfRequest(json!(Problem::bad_request("close the cursor first"))))
            }
            (RequestKind::OpenCursor, _) => Box::pin(self.open_cursor(&request, &mut out)).await,
            _ => self.execute(&request, closes_next, &mut out).await,
        };
        drop(request);
        drop(held);

        if ran.is_err() {
            // The client gets this error, so no later write needs to report the lost state. But the
            // writes that it has sent already must fail.
            self.leftover.mark_used();
            order_guard.fail_waiting_writes();
        }

        out.put(r#""type":"response_ok"}"#);
        // The request may have committed, so a lack of memory must not cause a retry.
        let whole =
            |()| out.into_whole().map_err(|it| LaneError::from(Problem::unknown(it.message)));
        let (json, held) = match ran.and_then(whole) {
            Ok(whole) => whole,
            Err(LaneError::OfRequest(error)) => (failed(id, &error), None),
            Err(LaneError::OfStream(error)) => {
                let json = failed(id, &error);
                if let Some(close) = self.close() {
                    tokio::spawn(close);
                }
                self.state = State::Failed(error);
                (json, None)
            }
        };
        let mut reply = Reply::new(json, Some(permit));
        reply.held = held;
        reply
    }

    /// Runs a request here if that is possible, and else with a baton. Writes its field `response`,
    /// with a comma.
    async fn execute(
        &mut self,
        request: &StreamRequest,
        closes_next: bool,
        out: &mut Output,
    ) -> Result<(), LaneError> {
        let start = out.bytes.len();
        if matches!(self.state, State::Blank) {
            self.try_open_here().await?;
        }

        if let State::Local { run, .. } = &mut self.state {
            if let Some(baton) = run.baton_after_lost_leader() {
                // The baton tells the next leader what the session had, such as a transaction.
                self.state = State::Baton(baton);
            } else {
                let ran = run.socket_request(request, closes_next, out).await;
                match ran {
                    Ok(Ok(())) => return Ok(()),
                    Ok(Err(problem)) => return Err(LaneError::OfRequest(json!(problem))),
                    // Nothing has run, so the request can begin again at the leader.
                    Err(problem) if problem.code == NOT_LEADER => self.state = State::Blank,
                    Err(problem) => return Err(LaneError::from(problem)),
                }
            }
            out.bytes.truncate(start);
        }

        Box::pin(self.relay(request, closes_next, out)).await
    }

    /// Gives a blank stream a session of its own, if this member can run its requests.
    async fn try_open_here(&mut self) -> Result<(), LaneError> {
        let call = &self.call;
        if !call.is_local() && call.member().leading_term().is_err() {
            return Ok(());
        }

        let permit = call.permit_for_stream()?;
        let name = call.database()?;
        // After an error the stream stays blank. The relay finds the leader, or gives the error.
        if let Ok(mut session) =
            JsonSession::open(&call.client, &name, call.session_options()).await
        {
            session.prepare_for(call);
            let is_new = true;
            let run = Box::new(StreamRunner::new(HranaStream::new(session, None), is_new));
            self.state = State::Local { run, _permit: permit };
        }
        Ok(())
    }

    /// Runs a request as a pipeline of Hrana over HTTP, which finds the leader.
    async fn relay(
        &mut self,
        request: &StreamRequest,
        closes_next: bool,
        out: &mut Output,
    ) -> Result<(), LaneError> {
        let was_replaceable = match &self.state {
            State::Baton(baton) => is_replaceable(baton),
            _ => true,
        };

        // With the close in the same pipeline, the leader can refuse a setting that has no effect.
        let close = StreamRequest::of_kind(RequestKind::Close);
        let with_close = [request, &close];
        let requests = if closes_next { &with_close[..] } else { &with_close[..1] };
        let (outcome, _held) = self.send(requests).await?;
        let RequestResult { response, error } = outcome.unwrap_or_default();

        if let Some(error) = error {
            // The request may have held a BEGIN, of which the new baton knows nothing. The requests
            // after it would then run outside of a transaction, so the stream must end.
            let lost = [OUTCOME_UNKNOWN, TRANSACTION_LOST, NOT_LEADER];
            let is_fatal = was_replaceable && lost.iter().any(|code| error["code"] == *code);
            return Err(if is_fatal {
                LaneError::OfStream(error)
            } else {
                LaneError::OfRequest(error)
            });
        }

        out.put_json(r#""response":"#, &response, ",");
        Ok(())
    }

    /// Sends a pipeline with the stream's baton. Returns the outcome of its first request.
    async fn send(
        &mut self,
        requests: &[&StreamRequest],
    ) -> Result<(Option<RequestResult>, Reservation), LaneError> {
        let body = json!({ "baton": self.baton()?, "requests": requests });
        let answer = pipeline(self.call.post("v3/pipeline", &body)).await;
        let mut body = AnswerBody::of(answer, &self.account).await?;
        body.read_to_end().await?;

        // Each answer has the next baton, or none if the stream is closed.
        let PipelineResults { baton, results } = parse(&body.unread)?;
        self.state = baton.map_or(State::Blank, State::Baton);
        Ok((results.into_iter().next(), body.held))
    }

    /// Returns the stream's baton. A session of this lane becomes a stream that has one.
    fn baton(&mut self) -> Result<Option<String>, Problem> {
        if let State::Local { .. } = self.state
            && let State::Local { run, .. } = std::mem::replace(&mut self.state, State::Blank)
        {
            let ticket = self.call.services().streams.reserve(&self.call.client)?;
            self.state = State::Baton(run.into_baton(ticket));
        }

        match &self.state {
            State::Baton(baton) => Ok(Some(baton.clone())),
            _ => Ok(None),
        }
    }

    /// Begins a cursor over HTTP, and keeps the body of its answer for [`Lane::fetch`].
    async fn open_cursor(
        &mut self,
        request: &StreamRequest,
        out: &mut Output,
    ) -> Result<(), LaneError> {
        let body = json!({ "baton": self.baton()?, "batch": request.batch });
        let answer = cursor(self.call.post("v3/cursor", &body)).await;
        let mut entries = AnswerBody::of(answer, &self.account).await?;

        // The first line has the next baton, and each later line has an entry.
        let PipelineResults { baton, .. } = parse(entries.line().await?.unwrap_or_default())?;
        self.state = baton.map_or(State::Blank, State::Baton);
        self.cursor = Some(entries);

        out.put(r#""response":{"type":"open_cursor"},"#);
        Ok(())
    }

    /// Writes the next entries of the open cursor, until they are enough or fill a piece of output.
    async fn fetch(&mut self, request: &StreamRequest, out: &mut Output) -> Result<(), LaneError> {
        let not_open = || Problem::bad_request("the cursor is not open");
        let entries = self.cursor.as_mut().ok_or_else(not_open)?;

        let mut is_done = false;
        out.put(r#""response":{"type":"fetch_cursor","entries":["#);
        for at in 0..request.max_count.unwrap_or(u32::MAX) {
            let Some(line) = entries.line().await? else {
                is_done = true;
                break;
            };
            if at > 0 {
                out.bytes.push(b',');
            }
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
        self.cursor = None;
        let State::Baton(baton) = std::mem::replace(&mut self.state, State::Blank) else {
            return None;
        };
        let body = json!({ "baton": baton, "requests": [{ "type": "close" }] });
        let close = pipeline(self.call.post("v3/pipeline", &body));
        // If this request fails, the stream expires at the leader.
        Some(async { drop(close.await) })
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        // Without this, the leader would keep the stream's transaction until the baton expires.
        if let Some(close) = self.close()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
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
struct PipelineResults {
    baton: Option<String>,
    #[serde(default)]
    results: Vec<RequestResult>,
}

#[derive(Default, Deserialize)]
struct RequestResult {
    response: Option<Box<RawValue>>,
    error: Option<Value>,
}

fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Problem> {
    serde_json::from_slice(json).map_err(Problem::unknown)
}

/// The body of an answer over HTTP, as far as it is read.
struct AnswerBody {
    body: Body,
    unread: Vec<u8>,
    /// Bytes of `unread` that were returned as lines.
    used: usize,
    held: Reservation,
}

impl AnswerBody {
    /// Fails with the error of an answer that is no success.
    async fn of(answer: HttpResult, account: &Arc<Account>) -> Result<AnswerBody, LaneError> {
        let (head, body) = answer?.into_parts();
        let mut body =
            AnswerBody { body, unread: Vec::new(), used: 0, held: account.empty_reservation() };
        if head.status.is_success() {
            return Ok(body);
        }
        body.read_to_end().await?;
        Err(LaneError::OfStream(parse(&body.unread)?))
    }

    async fn read_to_end(&mut self) -> Result<(), Problem> {
        while self.read_on().await? {}
        Ok(())
    }

    /// Reads the next piece, and drops the lines that are used. Returns false at the end.
    async fn read_on(&mut self) -> Result<bool, Problem> {
        let Some(frame) = self.body.frame().await else { return Ok(false) };
        let piece = frame.map_err(Problem::unknown)?.into_data().unwrap_or_default();
        self.unread.drain(..std::mem::take(&mut self.used));
        // The answer is copied once more before it is sent. Its request may have committed.
        charge_result(&mut self.held, 2 * (self.unread.len() + piece.len()))
            .map_err(Problem::unknown)?;
        self.unread.extend_from_slice(&piece);
        Ok(true)
    }

    /// Returns the next line without its end, or `None` at the end of the body.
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
