//! The WebSocket itself: its handshake, its limits, and its end.
//!
//! *Invariant*: a message is charged to the socket's account while it arrives. Before the hello, it
//! is small.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use base64::Engine as _;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt as _, StreamExt as _};
use hyper::http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use hyper::http::{HeaderValue, StatusCode};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tokio::io::{AsyncRead, Join, ReadBuf, ReadHalf, WriteHalf};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use tokio_websockets::{CloseCode, Config, Limits, Message, ServerBuilder, WebSocketStream};

use crate::server::client::memory::request_charge;
use crate::server::http::problem::Problem;
use crate::server::http::request::HttpRequest;
use quire_base::limits;
use quire_base::memory::Reservation;

use super::HranaSocket;

/// RFC 6455 defines this text for the handshake.
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

const PROTOCOLS: [&str; 3] = ["hrana3", "hrana2", "hrana1"];

/// Longest reason in a closing frame.
const REASON_BYTES_MAX: usize = 123;

/// A *receipt*, an answer without a result, waits this long to share a packet with a result. Most
/// clients open and close a stream for each statement, and wait for neither receipt.
const RECEIPT_DELAY_MAX: Duration = Duration::from_millis(1);

type Io = TokioIo<Upgraded>;
type WebSocket = WebSocketStream<Join<MeteredReader, WriteHalf<Io>>>;

pub(super) enum SocketEnd {
    /// The client has gone, or does not read.
    Gone,
    /// The client has broken the protocol or a limit.
    Violation(String),
    /// The hello has failed, with this last message.
    Refused(String),
    /// The node stops, or needs the connection for another client.
    GoingAway(&'static str),
}

impl SocketEnd {
    pub(super) fn violation(why: &str) -> SocketEnd {
        SocketEnd::Violation(why.to_owned())
    }
}

/// A message for the client. It keeps its memory and its request's permit until it is sent.
pub(super) struct Reply {
    json: Vec<u8>,
    is_receipt: bool,
    _permit: Option<OwnedSemaphorePermit>,
    pub held: Option<Reservation>,
}

impl Reply {
    pub(super) fn new(json: Vec<u8>, permit: Option<OwnedSemaphorePermit>) -> Reply {
        Reply { json, is_receipt: false, _permit: permit, held: None }
    }

    /// Returns an answer without a result, which can wait for [`RECEIPT_DELAY_MAX`].
    pub(super) fn receipt(json: Vec<u8>, permit: OwnedSemaphorePermit) -> Reply {
        Reply { is_receipt: true, ..Reply::new(json, Some(permit)) }
    }
}

/// Returns the answer to a request for a WebSocket, and the connection after that answer.
pub(super) fn accept(call: &HttpRequest) -> Result<(Response, OnUpgrade), Problem> {
    let asks = call.header(UPGRADE).is_some_and(|it| it.eq_ignore_ascii_case("websocket"))
        && call.header(SEC_WEBSOCKET_VERSION) == Some("13");
    let upgrade = call.head.extensions.get::<OnUpgrade>().filter(|_| asks);
    let Some((upgrade, key)) = upgrade.zip(call.header(SEC_WEBSOCKET_KEY)) else {
        let why = "this is Quire, and this path is for WebSockets: see /console or /openapi.json";
        return Err(Problem::new(StatusCode::UPGRADE_REQUIRED, "NO_ROUTE", why));
    };

    // Take the newest version of Hrana that the client offers. It need not offer any.
    let offered = call.head.headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    let offered: Vec<_> = offered.flat_map(|it| it.to_str().unwrap_or("").split(',')).collect();
    let chosen = PROTOCOLS.into_iter().find(|known| offered.iter().any(|it| it.trim() == *known));
    if chosen.is_none() && !offered.is_empty() {
        return Err(Problem::bad_request("the protocols are hrana1, hrana2 and hrana3"));
    }

    let proof = digest(&SHA1_FOR_LEGACY_USE_ONLY, format!("{key}{KEY_SUFFIX}").as_bytes());
    let proof = HeaderValue::try_from(base64::engine::general_purpose::STANDARD.encode(proof));
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    let text = HeaderValue::from_static;
    headers.extend([(CONNECTION, text("upgrade")), (UPGRADE, text("websocket"))]);
    headers.extend(proof.map(|proof| (SEC_WEBSOCKET_ACCEPT, proof)));
    headers.extend(chosen.map(|chosen| (SEC_WEBSOCKET_PROTOCOL, text(chosen))));
    Ok((response, upgrade.clone()))
}

/// Serves the socket that `call` has opened. Then closes it.
pub(super) async fn run(call: &HttpRequest, upgrade: OnUpgrade) -> Option<()> {
    let account = call.member().memory().open_account();
    let bytes_max = call.context().frame_bytes_max;
    let (from, to) = tokio::io::split(TokioIo::new(upgrade.await.ok()?));
    let arrived = Arc::new(AtomicUsize::new(0));
    let held = account.empty_reservation();
    let io = tokio::io::join(MeteredReader { from, arrived: arrived.clone(), held }, to);

    // Until the hello has shown who the client is, it gets little memory and little time.
    let small = Limits::default().max_payload_len(Some(limits::FRAME_BYTES_BEFORE_OPEN_MAX));
    let config = Config::default().flush_threshold(64 << 10);
    let mut socket = ServerBuilder::new().limits(small).config(config).serve(io);
    let first = first_message(&mut socket, &arrived);
    let first = timeout(limits::HTTP_FIRST_REQUEST_MAX, first).await.ok()??;
    let greeted = HranaSocket::open(call, &account, first).await;

    // The WebSocket library's error would not name `limits.frame_bytes`, so `Reader` checks first.
    socket.limits_mut().set_max_payload_len(Some(bytes_max.saturating_mul(2)));
    let (mut sink, messages) = socket.split();
    let (replies, queued) = mpsc::unbounded();

    let closing = match greeted {
        Ok(greeted) => {
            let mut writing = pin!(write(&mut sink, queued));
            let closing = tokio::select! {
                biased;
                closing = greeted.serve(Reader { messages, arrived, bytes_max }, replies) => closing,
                _ = &mut writing => return None,
            };
            // The answers that are ready still go out before the closing frame.
            let _ = timeout(limits::SHUTDOWN_CLOSE_MAX, writing).await;
            closing
        }
        Err(closing) => closing,
    };
    timeout(limits::SHUTDOWN_CLOSE_MAX, close(sink, closing)).await.ok()?
}

async fn first_message(socket: &mut WebSocket, arrived: &AtomicUsize) -> Option<Message> {
    loop {
        let message = socket.next().await?.ok()?;
        if !message.is_ping() && !message.is_pong() {
            return Some(message);
        }
        arrived.store(0, Ordering::Relaxed);
        // The library has queued a pong. Pongs must not pile up for a client that does not read.
        socket.flush().await.ok()?;
    }
}

/// Sends the replies, many at a time. Returns `None` if the client has gone, or does not read.
async fn write(
    sink: &mut SplitSink<WebSocket, Message>,
    mut queued: mpsc::UnboundedReceiver<Reply>,
) -> Option<()> {
    let mut sending = Vec::new();
    while let Some(first) = queued.next().await {
        sending.push(first);

        // Receipts wait briefly for a result. Then all that is ready goes out together.
        let result = async {
            while sending.last()?.is_receipt {
                sending.push(queued.next().await?);
            }
            Some(())
        };
        let _ = timeout(RECEIPT_DELAY_MAX, result).await;
        sending.extend(std::iter::from_fn(|| queued.try_recv().ok()));

        let send = async {
            for reply in sending.iter_mut().filter(|reply| !reply.json.is_empty()) {
                sink.feed(Message::text(Bytes::from(std::mem::take(&mut reply.json)))).await?;
            }
            sink.flush().await
        };
        timeout(limits::WRITE_STALL_MAX, send).await.ok()?.ok()?;

        // This gives back the permits and the memory of the replies.
        sending.clear();
    }
    Some(())
}

async fn close(mut sink: SplitSink<WebSocket, Message>, closing: SocketEnd) -> Option<()> {
    let (code, why) = match &closing {
        SocketEnd::Gone => return sink.flush().await.ok(),
        SocketEnd::Violation(why) => (CloseCode::POLICY_VIOLATION, why.as_str()),
        SocketEnd::GoingAway(why) => (CloseCode::GOING_AWAY, *why),
        SocketEnd::Refused(last) => {
            sink.feed(Message::text(last.clone())).await.ok()?;
            (CloseCode::POLICY_VIOLATION, "the hello was refused")
        }
    };
    let why = &why[..why.floor_char_boundary(REASON_BYTES_MAX)];
    sink.send(Message::close(Some(code), why)).await.ok()?;
    // This reads until the client closes too. Unread requests would reset the connection.
    sink.close().await.ok()
}

pub(super) struct Reader {
    messages: SplitStream<WebSocket>,
    arrived: Arc<AtomicUsize>,
    bytes_max: usize,
}

impl Reader {
    /// Returns the next text, ping or pong.
    pub(super) async fn next(&mut self) -> Result<Message, SocketEnd> {
        let message = self.messages.next().await.and_then(Result::ok).ok_or(SocketEnd::Gone)?;
        self.arrived.store(0, Ordering::Relaxed);

        if message.is_close() {
            return Err(SocketEnd::Gone);
        }
        if message.is_binary() {
            return Err(SocketEnd::violation("messages must be JSON in text frames"));
        }
        if message.as_payload().len() > self.bytes_max {
            return Err(SocketEnd::Violation(format!(
                "a message has at most {} bytes (limits.frame_bytes)",
                self.bytes_max
            )));
        }
        Ok(message)
    }
}

/// Charges the bytes that have arrived since the last whole message.
struct MeteredReader {
    from: ReadHalf<Io>,
    arrived: Arc<AtomicUsize>,
    held: Reservation,
}

impl AsyncRead for MeteredReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let charge = request_charge(self.arrived.load(Ordering::Relaxed)).unwrap_or(0);
        self.held.resize_arriving(charge).map_err(io::Error::other)?;
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.from).poll_read(context, buffer))?;
        self.arrived.fetch_add(buffer.filled().len() - before, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}
