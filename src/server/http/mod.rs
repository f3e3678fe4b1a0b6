//! HTTP/1.1 and HTTP/2 on the node's port. docs/http.md describes the routes for users.
//!
//! | file | content |
//! |---|---|
//! | `routes` | the table of routes, and their handlers |
//! | `router` | makes a router of axum from that table |
//! | `request` | one request: its caller, its body, and the way to the leader |
//! | `options` | options of a URL: flags, and those that must not be ignored |
//! | `origins` | requests of web pages |
//! | `relay` | a follower passes a request on to the leader, and may send it again |
//! | `problem` | errors as answers |
//! | `output` | an answer that is sent while it is made |
//! | `unchunked` | gives such an answer a length, for HTTP/1.0 |
//! | `statement`, `sink` | runs one statement, and writes its rows as JSON |
//! | `database`, `value_sink` | a session as a database of `quire-events` |
//! | `once` | the header `Idempotency-Key` |
//!
//! *Invariant*: no body is kept before its caller is known. A request that uses a database counts
//! as one client for `limits.connections`. No answer is held in memory as a whole, unless its
//! statement writes, it lists several results, it is one page of events or commits, or the client
//! speaks HTTP/1.0.

mod database;
pub(super) mod once;
mod options;
mod origins;
pub(super) mod output;
pub(super) mod problem;
pub(super) mod relay;
pub(super) mod request;
mod router;
pub(super) mod routes;
pub(super) mod sink;
pub(super) mod statement;
mod unchunked;
mod value_sink;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use hyper::http::{Method, StatusCode, Version};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::sync::{Notify, mpsc, watch};
use tower_service::Service as _;

use crate::metrics::{Histogram, series};
use quire_base::limits;

use super::context::ConnectionContext;
use super::hrana::Streams;
use super::net::accepted::{CallerOrigin, GaugeGuard, NewConnection};
use super::net::sockets::{CLOSED_FOR_ANOTHER, WatchedStream};
use request::{HttpConnection, RequestSource, Services, UnreadBody};
use router::{FinalSlashes, SqlMarker};

/// Bytes of a request that a client of HTTP/2 may send before the node reads them.
const WINDOW_BYTES: u32 = 256 << 10;

/// Limit of the requests that one connection of HTTP/2 has at a time.
const REQUESTS_MAX: u32 = 128;

pub(super) struct Http {
    services: Arc<Services>,
    router: axum::Router,
    /// The same routes with CORS headers, for the origins in `cors_origins`.
    router_for_pages: axum::Router,
    sql_durations: Histogram,
    other_durations: Histogram,
}

impl Http {
    pub(super) fn new(
        context: Arc<ConnectionContext>,
        stopping: watch::Receiver<bool>,
    ) -> Arc<Http> {
        let durations = &context.member.metrics().request_duration_seconds;
        let durations_of = |kind| series(durations, &[("door", "http"), ("kind", kind)]);
        let sql_durations = durations_of("sql");
        let other_durations = durations_of("other");

        let router = router::build(routes::routes());
        let router_for_pages = router.clone().layer(origins::cors());
        let services = Arc::new(Services {
            streams: Streams::new(&context.member),
            context,
            stopping,
            forwarder: Default::default(),
            relayed: Default::default(),
            generations: Default::default(),
            event_lags: Default::default(),
        });
        Arc::new(Http { services, router, router_for_pages, sql_durations, other_durations })
    }

    /// Ends the transactions that clients of this member have left open at the leader.
    pub(super) async fn close_relayed(&self) {
        let Services { relayed, forwarder, context, .. } = &*self.services;
        relayed.close(forwarder, context).await;
    }

    /// Serves one connection until it ends.
    pub(super) async fn serve(self: Arc<Http>, accepted: NewConnection) -> Option<()> {
        let NewConnection { stream, permit, caller, origin } = accepted;
        let _counted = GaugeGuard::connection(&self.services.context.member, "http");
        permit.state().set_pinned(origin == CallerOrigin::Member);

        let services = self.services.clone();
        let (next, mut upgraded) = mpsc::channel(1);
        let id = rand::random();
        let connection = Arc::new(HttpConnection {
            id,
            services,
            permit,
            caller,
            origin,
            after_upgrade: next,
            found_no_leader: Notify::new(),
        });
        Box::pin(self.serve_requests(stream, connection)).await?;

        // A request may have turned the connection into a WebSocket.
        upgraded.try_recv().ok()?.await;
        Some(())
    }

    async fn serve_requests(
        self: Arc<Http>,
        stream: WatchedStream,
        connection: Arc<HttpConnection>,
    ) -> Option<()> {
        let context = &self.services.context;
        let state = connection.permit.state();
        let has_request = AtomicBool::new(false);
        let is_plain_tcp = stream.is_plain_tcp();
        let service = service_fn(|request| {
            has_request.store(true, Ordering::Relaxed);
            self.clone().answer(connection.clone(), is_plain_tcp, request)
        });
        let builder = builder(connection.origin);
        let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        let mut serving = std::pin::pin!(serving);

        let is_too_slow = async {
            tokio::time::sleep(limits::HTTP_FIRST_REQUEST_MAX).await;
            !has_request.load(Ordering::Relaxed)
        };
        // In a task of its own, so that requests do not poll the signal that all connections share.
        let mut stopping = self.services.stopping.clone();
        let stop = tokio::spawn(async move { drop(stopping.wait_for(|stop| *stop).await) });
        let stop = tokio_util::task::AbortOnDropHandle::new(stop);

        tokio::select! {
            biased;
            served = &mut serving => return served.ok(),
            () = state.evicted() => context.closings.record(CLOSED_FOR_ANOTHER),
            true = is_too_slow => {
                context.closings.record("the head of an HTTP request did not arrive in time");
            }
            _ = stop => {
                serving.as_mut().graceful_shutdown();
                return serving.await.ok();
            }
        }
        None
    }

    async fn answer(
        self: Arc<Http>,
        connection: Arc<HttpConnection>,
        is_plain_tcp: bool,
        mut request: hyper::Request<hyper::body::Incoming>,
    ) -> Result<Response, Infallible> {
        let context = &self.services.context;
        let clock = &context.member.env().clock;
        let began = clock.monotonic();
        FinalSlashes::record(&mut request);
        if let Err(problem) = router::skip_empty_parts(request.uri_mut(), routes::routes) {
            return Ok(problem.into_response());
        }

        // The body does not pass the router, so that it can still be read after any refusal.
        let (mut head, body) = request.into_parts();
        let version = head.version;
        let is_from_console = origins::is_from_console(&head.headers);
        let body = UnreadBody::new(Body::new(body));
        let socket = (version == Version::HTTP_10).then(|| connection.permit.state().clone());
        head.extensions.insert(RequestSource { connection, body: body.clone() });

        let mut response = self.route(hyper::Request::from_parts(head, Body::empty())).await?;
        body.discard(&context.access, version).await;
        if is_from_console {
            origins::suppress_password_dialog(response.headers_mut());
        }

        let has_run_sql = response.extensions().get::<SqlMarker>().is_some();
        if let Some(socket) = socket {
            let held = context.member.memory().open_account().empty_reservation();
            let plain = is_plain_tcp.then_some(&*socket);
            response = Box::pin(unchunked::make_truncation_detectable(response, held, plain)).await;
        }

        let durations = if has_run_sql { &self.sql_durations } else { &self.other_durations };
        durations.observe(clock.monotonic().saturating_sub(began).as_secs_f64());
        Ok(response)
    }

    async fn route(&self, request: hyper::Request<Body>) -> Result<Response, Infallible> {
        if !origins::is_listed(&self.services.context, request.headers()) {
            return self.router.clone().call(request).await;
        }

        let is_preflight = request.method() == Method::OPTIONS;
        let mut response = self.router_for_pages.clone().call(request).await?;
        if is_preflight {
            *response.status_mut() = StatusCode::NO_CONTENT;
        }
        Ok(response)
    }
}

fn builder(origin: CallerOrigin) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(limits::HTTP_IDLE_MAX);
    builder.http1().max_buf_size(limits::HTTP_HEAD_BYTES_MAX);
    let mut http2 = builder.http2();
    http2.timer(TokioTimer::new()).keep_alive_interval(Duration::from_secs(60));
    http2.initial_stream_window_size(WINDOW_BYTES);
    if origin == CallerOrigin::Member {
        // One connection carries the requests of all clients of a follower.
        http2
            .max_concurrent_streams(None)
            .initial_connection_window_size(relay::forward::WINDOW_BYTES);
        http2.max_pending_accept_reset_streams(usize::MAX);
    } else {
        http2.max_concurrent_streams(REQUESTS_MAX).initial_connection_window_size(WINDOW_BYTES);
    }
    builder
}
