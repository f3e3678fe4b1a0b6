//! Hrana over a WebSocket. One task reads messages, runs all streams of the socket, and writes the
//! answers. A `lane` runs the requests of one stream, and `transport` has the socket itself.
//!
//! *Invariant*: the requests of one stream run in their order. Only the first may wait for another
//! stream. The node stops reading while too many requests have no answer.

mod lane;
mod transport;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_websockets::Message;

use crate::access::AccessNeed;
use crate::server::client::memory::request_charge;
use crate::server::http::problem::{HttpResult, Problem};
use crate::server::http::request::HttpRequest;
use quire_base::memory::{Account, Reservation};
use quire_base::wake_self::repoll_on_self_wake;
use quire_base::{Permission, limits};

use super::messages::{RequestKind, StreamRequest};
use crate::server::client::one_shot::late::{LostLeftover, StreamLeftover};
use crate::server::client::one_shot::order::{OrderGuard, RequestOrder};
use lane::{Lane, LaneJob};
use transport::{Reader, Reply, SocketEnd};

/// Limit of the unanswered requests of a socket. Each [`PERMIT_BYTES`] of a request count as one.
const PERMITS: usize = 1024;
const PERMIT_BYTES: usize = 4 << 10;

#[derive(Deserialize)]
struct ClientMessage {
    #[serde(rename = "type")]
    kind: MessageKind,
    jwt: Option<String>,
    request_id: Option<i32>,
    request: Option<StreamRequest>,
}

/// A request without its SQL and values. It can be read even if one of those is bad.
#[derive(Deserialize)]
struct RequestEnvelope {
    #[serde(rename = "type")]
    kind: MessageKind,
    request_id: i32,
    request: RequestHead,
}

#[derive(Deserialize)]
struct RequestHead {
    #[serde(rename = "type")]
    kind: RequestKind,
    stream_id: Option<i32>,
    cursor_id: Option<i32>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum MessageKind {
    Hello,
    Request,
}

/// Upgrades the connection. The caller sends its token in its first message.
pub(in crate::server) async fn upgrade(call: HttpRequest) -> HttpResult {
    call.database()?;
    let (response, upgraded) = transport::accept(&call)?;
    let opening = call.clone();
    let serve = async move {
        repoll_on_self_wake(pin!(transport::run(&opening, upgraded))).await;
    };
    call.continue_with(Box::pin(serve));
    Ok(response)
}

/// A stream, as the reader of the socket knows it.
struct OpenStream {
    queue: mpsc::UnboundedSender<LaneJob>,
    leftover: StreamLeftover,
    /// Set once the stream has had a request after its opening.
    has_request: bool,
}

struct HranaSocket {
    /// The request that has opened the socket, with the token of the last hello.
    call: HttpRequest,
    account: Arc<Account>,
    /// Limits the unanswered requests.
    permits: Arc<Semaphore>,
    open: BTreeMap<i32, OpenStream>,
    /// Session state that has ended, unused, with a closed stream.
    lost: LostLeftover,
    order: RequestOrder,
    /// The stream of each open cursor.
    cursors: BTreeMap<i32, i32>,
    /// The SQL texts that the client has stored, and the memory that is charged for them.
    texts: BTreeMap<i32, String>,
    texts_held: Reservation,
}

impl HranaSocket {
    /// Checks the first message, which must be a hello.
    async fn open(
        call: &HttpRequest,
        account: &Arc<Account>,
        first: Message,
    ) -> Result<HranaSocket, SocketEnd> {
        let hello = call.parse_message::<ClientMessage>(&first.into_payload().into()).await;
        let (hello, _) = hello.map_err(|problem| SocketEnd::Violation(problem.message))?;
        if hello.kind != MessageKind::Hello {
            return Err(SocketEnd::violation("the first message must be a hello"));
        }
        Ok(HranaSocket {
            call: identify(call, hello.jwt).await?,
            account: account.clone(),
            permits: Arc::new(Semaphore::new(PERMITS)),
            open: BTreeMap::new(),
            lost: LostLeftover::default(),
            order: RequestOrder::default(),
            cursors: BTreeMap::new(),
            texts: BTreeMap::new(),
            texts_held: account.empty_reservation(),
        })
    }

    /// Serves until the socket must close. Its streams then end, and roll back.
    async fn serve(
        mut self,
        mut reader: Reader,
        replies: mpsc::UnboundedSender<Reply>,
    ) -> SocketEnd {
        let call = self.call.clone();
        let permits = self.permits.clone();

        // One future runs the lanes of all streams. The reader adds a lane for each new stream.
        let (add, mut added) = mpsc::unbounded::<BoxFuture<'static, ()>>();
        let mut run = pin!(async {
            let mut lanes = FuturesUnordered::new();
            loop {
                tokio::select! {
                    biased;
                    Some(lane) = added.next() => lanes.push(lane),
                    Some(()) = lanes.next() => {}
                    else => break,
                }
            }
        });

        // The other future reads. It waits for permits, which is backpressure on the client.
        let read = async move {
            let _ = replies.unbounded_send(Reply::new(HELLO_OK.into(), None));
            loop {
                let message = reader.next().await?;
                let count = (1 + message.as_payload().len() / PERMIT_BYTES).min(PERMITS) as u32;
                let permit = permits.clone().acquire_many_owned(count).await;
                let permit = permit.map_err(|_| SocketEnd::Gone)?;

                let reply = if message.is_text() {
                    self.dispatch(message, permit, &replies, &add).await?
                } else {
                    // The writer gives the permit back when it has sent the answer to a ping.
                    Some(Reply::new(Vec::new(), Some(permit)))
                };
                if let Some(reply) = reply {
                    let _ = replies.unbounded_send(reply);
                }
            }
        };
        let read: BoxFuture<'_, Result<(), SocketEnd>> = Box::pin(read);

        let closing = tokio::select! {
            biased;
            read = read => return read.err().unwrap_or(SocketEnd::Gone),
            () = &mut run => return SocketEnd::Gone,
            closing = call.must_close() => SocketEnd::GoingAway(closing),
        };

        // The queues were dropped with `read`. The requests that have begun get a moment for their
        // answers.
        let _ = tokio::time::timeout(limits::SHUTDOWN_CLOSE_MAX, run).await;
        closing
    }

    /// Returns the answer to a message, or passes the message on to its stream.
    async fn dispatch(
        &mut self,
        message: Message,
        mut permit: OwnedSemaphorePermit,
        replies: &mpsc::UnboundedSender<Reply>,
        lanes: &mpsc::UnboundedSender<BoxFuture<'static, ()>>,
    ) -> Result<Option<Reply>, SocketEnd> {
        let json = Bytes::from(message.into_payload());
        let (message, parsed) = match self.call.parse_message::<ClientMessage>(&json).await {
            Ok(parsed) => parsed,
            Err(problem) => return Box::pin(self.refuse(&json, problem, permit)).await.map(Some),
        };
        let bytes = json.len();
        drop(json);

        // A later hello changes the token, for the requests after it.
        if message.kind == MessageKind::Hello {
            self.call = identify(&self.call, message.jwt).await?;
            return Ok(Some(Reply::new(HELLO_OK.into(), Some(permit))));
        }
        let Some((id, mut request)) = message.request_id.zip(message.request) else {
            return Err(SocketEnd::violation("a request lacks its id or its content"));
        };
        let mut held = parsed.unwrap_or_else(|| self.account.empty_reservation());

        // `open_stream` does not count as the first request: its stream is not open yet.
        let stream = request.stream_id.and_then(|id| self.open.get(&id));
        let is_first = stream.is_some_and(|stream| !stream.has_request);

        // Stored texts belong to the socket. All other requests go to a stream.
        match request.kind {
            RequestKind::StoreSql | RequestKind::CloseSql => {
                return Ok(Some(match self.change_texts(&mut request)? {
                    Ok(()) => lane::done(id, request.kind, permit),
                    Err(problem) => refusal(id, &problem, permit),
                }));
            }
            RequestKind::Close => {
                return Err(SocketEnd::violation("a socket ends streams by close_stream"));
            }
            RequestKind::OpenStream => self.open_stream(&request, replies, lanes)?,
            _ => {}
        }
        let (queue, leftover) = self.stream_of(&request)?;

        let text_bytes = match self.resolve(&mut request, bytes, &mut held) {
            Ok(text_bytes) => text_bytes,
            Err(problem) => return Ok(Some(refusal(id, &problem, permit))),
        };
        // A write must not run without a setting that has ended, unused, with an earlier stream.
        if let Err(missed) = self.lost.check(request.statements(|_| None), &leftover) {
            return Ok(Some(refusal(id, &missed.into(), permit)));
        }

        // The stored texts have made the request larger, so it needs more permits.
        let count = (text_bytes / PERMIT_BYTES).min(PERMITS - permit.num_permits()) as u32;
        if let Ok(more) = self.permits.clone().acquire_many_owned(count).await {
            permit.merge(more);
        }

        let call = self.call.clone();
        let order_guard = if is_first {
            self.order.add(|| request.statements(|_| None), request.leftovers())
        } else {
            OrderGuard::default()
        };
        // A stream reads its queue until the queue is closed.
        let _ = queue.unbounded_send(LaneJob { id, request, call, permit, held, order_guard });
        Ok(None)
    }

    /// Answers a message that could not be parsed. A bad value, such as an unpaired surrogate,
    /// fails only its request. Anything else closes the socket.
    async fn refuse(
        &mut self,
        json: &Bytes,
        problem: Problem,
        permit: OwnedSemaphorePermit,
    ) -> Result<Reply, SocketEnd> {
        let envelope = self.call.parse_message::<RequestEnvelope>(json).await;
        let Ok((RequestEnvelope { kind: MessageKind::Request, request_id, request: head }, _)) =
            envelope
        else {
            return Err(SocketEnd::Violation(problem.message));
        };
        match head.kind {
            RequestKind::Execute
            | RequestKind::Batch
            | RequestKind::Sequence
            | RequestKind::Describe
            | RequestKind::StoreSql => {}
            // The client will still fetch from this cursor and close it, so register it.
            RequestKind::OpenCursor => {
                let mut request = StreamRequest::of_kind(head.kind);
                request.stream_id = head.stream_id;
                request.cursor_id = head.cursor_id;
                self.stream_of(&request)?;
            }
            _ => return Err(SocketEnd::Violation(problem.message)),
        }
        Ok(refusal(request_id, &problem, permit))
    }

    fn open_stream(
        &mut self,
        request: &StreamRequest,
        replies: &mpsc::UnboundedSender<Reply>,
        lanes: &mpsc::UnboundedSender<BoxFuture<'static, ()>>,
    ) -> Result<(), SocketEnd> {
        let id = needed(request.stream_id)?;
        if self.open.len() >= limits::STREAMS_MAX {
            return Err(SocketEnd::violation(
                "too many streams are open: close each after its use",
            ));
        }

        let (queue, jobs) = mpsc::unbounded();
        let leftover = StreamLeftover::default();
        let stream = OpenStream { queue, leftover: leftover.clone(), has_request: false };
        if self.open.insert(id, stream).is_some() {
            return Err(SocketEnd::violation("a stream with this stream_id is open"));
        }

        let lane = Lane::new(self.call.clone(), self.account.clone(), leftover);
        lanes.unbounded_send(Box::pin(lane.run(jobs, replies.clone()))).map_err(|_| SocketEnd::Gone)
    }

    /// Returns the queue of the request's stream, and what that stream's first request has left.
    /// Records the streams and cursors that begin or end.
    fn stream_of(
        &mut self,
        request: &StreamRequest,
    ) -> Result<(mpsc::UnboundedSender<LaneJob>, StreamLeftover), SocketEnd> {
        let stream = match request.kind {
            RequestKind::FetchCursor => self.cursors.get(&needed(request.cursor_id)?).copied(),
            RequestKind::CloseCursor => self.cursors.remove(&needed(request.cursor_id)?),
            _ => Some(needed(request.stream_id)?),
        };
        let stream = stream.ok_or_else(|| SocketEnd::violation("no cursor has this cursor_id"))?;
        let open = self.open.get_mut(&stream);
        let open = open.ok_or_else(|| SocketEnd::violation("no stream has this stream_id"))?;
        let found = (open.queue.clone(), open.leftover.clone());

        match request.kind {
            RequestKind::OpenStream | RequestKind::FetchCursor | RequestKind::CloseCursor => {}
            RequestKind::CloseStream => {
                self.lost.record_close(&open.leftover);
                self.cursors.retain(|_, of| *of != stream);
                self.open.remove(&stream);
            }
            _ if open.has_request => open.leftover.mark_used(),
            _ => open.has_request = true,
        }
        if request.kind == RequestKind::OpenCursor {
            let has_cursor = self.cursors.values().any(|of| *of == stream);
            if has_cursor || self.cursors.insert(needed(request.cursor_id)?, stream).is_some() {
                return Err(SocketEnd::violation(
                    "the stream or the cursor_id has a cursor already",
                ));
            }
        }
        Ok(found)
    }

    /// Stores or removes an SQL text. The outer error closes the socket, and the inner one fails
    /// the request.
    fn change_texts(
        &mut self,
        request: &mut StreamRequest,
    ) -> Result<Result<(), Problem>, SocketEnd> {
        let id = needed(request.sql_id)?;
        if request.kind == RequestKind::CloseSql {
            let freed = self.texts.remove(&id).map_or(0, |sql| sql.len() as u64);
            let resized = self.texts_held.resize(self.texts_held.bytes() - freed);
            return Ok(resized.map_err(Problem::from));
        }

        let sql = needed(request.sql.take())?;
        if self.texts.contains_key(&id) {
            return Err(SocketEnd::violation("an SQL text is already stored with this sql_id"));
        }
        if self.texts.len() >= limits::PREPARED_STATEMENTS_MAX {
            return Ok(Err(Problem::bad("SQL_STORE_TOO_MANY", "too many texts are stored")));
        }

        if let Err(error) = self.texts_held.resize(self.texts_held.bytes() + sql.len() as u64) {
            return Ok(Err(Problem::from(error)));
        }
        self.texts.insert(id, sql);
        Ok(Ok(()))
    }

    /// Puts stored texts in place of their ids, which the client may free or reuse at once. Charges
    /// them with the `bytes` of the request, and returns their size.
    fn resolve(
        &self,
        request: &mut StreamRequest,
        bytes: usize,
        held: &mut Reservation,
    ) -> Result<usize, Problem> {
        let parsed = held.bytes();
        let mut charge = |bytes| held.resize(parsed + request_charge(bytes).unwrap_or(0));

        let mut more = 0;
        for (sql, id) in request.texts().filter(|(sql, _)| sql.is_none()) {
            // The stream reports an unknown id, as the error of that statement.
            let Some(text) = id.and_then(|id| self.texts.get(&id)) else { continue };
            more += text.len();
            charge(bytes + more)?;
            *sql = Some(text.clone());
            *id = None;
        }

        charge(bytes + more)?;
        Ok(more)
    }
}

const HELLO_OK: &str = r#"{"type":"hello_ok"}"#;

/// Returns the answer to a request that has not reached its stream.
fn refusal(id: i32, problem: &Problem, permit: OwnedSemaphorePermit) -> Reply {
    Reply::new(lane::failed(id, &json!(problem)), Some(permit))
}

fn needed<T>(field: Option<T>) -> Result<T, SocketEnd> {
    field.ok_or_else(|| SocketEnd::violation("a request lacks a field that its type needs"))
}

/// Returns the request with the token of a hello, if that token may read the database.
async fn identify(call: &HttpRequest, token: Option<String>) -> Result<HttpRequest, SocketEnd> {
    let call = call.with_token(token.as_deref());
    match call.client.require(AccessNeed::On(call.database_text(), Permission::Read)).await {
        Ok(_) => Ok(call),
        Err(denied) => {
            let error = json!({ "type": "hello_error", "error": Problem::from(denied) });
            Err(SocketEnd::Refused(error.to_string()))
        }
    }
}
