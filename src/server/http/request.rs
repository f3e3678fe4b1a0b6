//! One HTTP request: its caller and its body. `name` parses the database in its path, and `leader`
//! forwards it to the member that must serve it.
//!
//! *Invariant*: only a member can name the caller of a request. A forwarded request is not
//! forwarded again. A request that waits while it counts as a client is in the list of sessions,
//! and an operator can end it.

mod leader;
mod name;
mod surrogates;
mod upgraded;

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use base64::Engine as _;
use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use hyper::http::header::{AUTHORIZATION, CONTENT_ENCODING};
use hyper::http::request::Parts;
use hyper::http::{Method, StatusCode, Version, header::AsHeaderName};
use parking_lot::Mutex;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use crate::access::{Access, AccessNeed, Caller};
use crate::member::events::lags::Lags;
use crate::member::{Failure, Member};
use crate::metrics::series;
use crate::server::client::records::SessionRecord;
use crate::server::client::{Client, Protocol, memory};
use crate::server::context::ConnectionContext;
use crate::server::hrana::Streams;
use crate::server::net::accepted::CallerOrigin;
use crate::server::net::sockets::ConnectionPermit;
use quire_backup::owner::cluster_name;
use quire_base::memory::Reservation;
use quire_base::{DatabaseName, Freshness, Permission, limits};
use quire_client::wire::CLUSTER_HEADER;

use super::options::{self, Options};
use super::origins;
use super::problem::Problem;
use super::relay::attempt::RunningAttempt;
use super::relay::forward::Forwarder;
use super::relay::transactions::RelayedTransactions;
use super::routes::replicas::generations::Generations;

/// Header of a forwarded request, with the [`Caller`] as JSON.
pub(super) const CALLER_HEADER: &str = "quire-caller";

/// Header of a forwarded GET, with the [`ConnectionId`] of its client.
const CONNECTION_HEADER: &str = "quire-connection";

pub(crate) const KEY_HEADER: &str = "idempotency-key";

/// Header that marks a retry: an earlier attempt of this request may still be in flight.
const REPEAT_HEADER: &str = "quire-repeat";

/// Pause between two attempts to reach a leader.
const LEADER_PAUSE: Duration = Duration::from_millis(25);

/// Longest wait for the body of a refused request: before the answer, and after it.
const DISCARD_BEFORE_MAX: Duration = Duration::from_secs(1);
const DISCARD_AFTER_MAX: Duration = Duration::from_secs(10);

/// Largest JSON that is parsed on a thread that serves sockets.
pub(super) const QUICK_JSON_BYTES_MAX: usize = 256 << 10;

/// Memory that a parsed item of a JSON array or object is assumed to need.
const ITEM_BYTES: usize = 128;

/// The parts of a node that all HTTP connections share.
pub(crate) struct Services {
    pub context: Arc<ConnectionContext>,
    pub stopping: watch::Receiver<bool>,
    pub streams: Arc<Streams>,
    pub forwarder: Forwarder,
    pub relayed: RelayedTransactions,
    pub generations: Generations,
    pub event_lags: tokio::sync::Mutex<Lags>,
}

/// A random number that tells the connections of all members apart.
pub(crate) type ConnectionId = u64;

pub(crate) struct HttpConnection {
    pub id: ConnectionId,
    pub services: Arc<Services>,
    pub permit: ConnectionPermit,
    /// The caller's identity from the connection alone, such as its certificate.
    pub caller: Caller,
    pub origin: CallerOrigin,
    /// Gets the work that serves the connection after an upgrade.
    pub after_upgrade: mpsc::Sender<BoxFuture<'static, ()>>,
    /// Tells a WebSocket that one of its requests has given up waiting for a leader.
    pub found_no_leader: Notify,
}

/// The body of a request, until a route takes it.
#[derive(Clone)]
pub(crate) struct UnreadBody(Arc<Mutex<Option<Body>>>);

/// What the node adds to a request before the router gets it.
#[derive(Clone)]
pub(super) struct RequestSource {
    pub connection: Arc<HttpConnection>,
    pub body: UnreadBody,
}

/// A route's properties, from the table of routes.
#[derive(Clone, Copy)]
pub(crate) struct Traits {
    pub(super) resend: ResendRule,
    pub(super) runs_sql: bool,
    pub(super) options: &'static Options,
}

/// Whether a follower may send a request again, after the leader's answer was lost.
#[derive(Clone, Copy)]
pub(super) enum ResendRule {
    Always,
    /// If it has the header `Idempotency-Key`. Otherwise as the handler says.
    WithKey,
    /// Never, unless the handler finds that the request's SQL allows it.
    HandlerDecides,
}

/// A request of an identified caller. Clones share it.
#[derive(Clone)]
pub(crate) struct HttpRequest(Arc<RequestParts>);

pub(crate) struct RequestParts {
    connection: Arc<HttpConnection>,
    pub head: Parts,
    pub client: Client,
    /// The variable `{name}` of the route's path, if it has one.
    name: Option<String>,
    /// `None` for a request that has not passed the router.
    variables: Option<RawPathParams>,
    resend: ResendRule,
    pub is_forwarded: bool,
    unread: UnreadBody,
    body: OnceLock<Bytes>,
    /// Memory of a large body, before and after it is parsed.
    held: Mutex<Option<Reservation>>,
    /// Set once the request counts as a client. A client of the control socket needs no permit.
    permit: OnceLock<Option<ConnectionPermit>>,
    /// Entry in the list of sessions. A request that runs SQL here has the entry of its session.
    record: Mutex<Option<Arc<SessionRecord>>>,
    /// Set while the request runs here with the request id of a follower.
    attempt: Mutex<Option<Arc<RunningAttempt>>>,
    /// Set once this member has sent the request with the client's key, and lost the answer.
    has_lost_answer: AtomicBool,
}

impl std::ops::Deref for HttpRequest {
    type Target = RequestParts;

    fn deref(&self) -> &RequestParts {
        &self.0
    }
}

impl UnreadBody {
    pub(crate) fn new(body: Body) -> UnreadBody {
        UnreadBody(Arc::new(Mutex::new(Some(body))))
    }

    /// Reads and drops the rest of the body, within a time limit. Otherwise the request would be
    /// reset, and a client that is still sending would not show the answer.
    pub(crate) async fn discard(&self, access: &Arc<Access>, version: Version) {
        let Some(mut body) = self.0.lock().take().filter(|it| !it.is_end_stream()) else { return };
        let read = async move { while let Some(Ok(_)) = body.frame().await {} };
        if version == Version::HTTP_2 {
            Box::pin(access.wait_unadmitted(DISCARD_BEFORE_MAX, read)).await;
        } else {
            // The answer goes first, or `Expect: 100-continue` would ask the client for the body.
            let access = access.clone();
            tokio::spawn(async move { access.wait_unadmitted(DISCARD_AFTER_MAX, read).await });
        }
    }
}

impl FromRequest<Traits> for HttpRequest {
    type Rejection = Problem;

    /// Checks the head of a request, and identifies its caller.
    async fn from_request(request: Request, traits: &Traits) -> Result<HttpRequest, Problem> {
        let (mut head, _) = request.into_parts();
        let Some(arrival) = head.extensions.remove::<RequestSource>() else {
            return Err(Problem::unavailable("UNAVAILABLE", "the request has no connection"));
        };
        let Ok(variables) = RawPathParams::from_request_parts(&mut head, traits).await else {
            return Err(Problem::bad_request("the path is not UTF-8"));
        };
        let name = variables.iter().find(|(key, _)| *key == "name").map(|(_, it)| it.to_owned());

        // Only a member may name the caller. It has made the checks before forwarding the request.
        let connection = &arrival.connection;
        let forwarded =
            head.headers.get(CALLER_HEADER).filter(|_| connection.origin == CallerOrigin::Member);
        let is_forwarded = forwarded.is_some();
        let caller: Caller = match forwarded {
            Some(caller) => serde_json::from_slice(caller.as_bytes()).map_err(malformed)?,
            None => {
                check_head(connection, &head)?;
                if head.method != Method::HEAD {
                    traits.options.check(&head.uri)?;
                }
                identify(connection, &head).await?
            }
        };

        let origin = match connection.origin {
            // A member passes requests on. Those of its control socket have a trusted caller.
            CallerOrigin::Member if caller.is_trusted() => CallerOrigin::Control,
            CallerOrigin::Member => CallerOrigin::Client,
            origin => origin,
        };
        let context = connection.services.context.clone();
        let client = Client { context, caller, origin, protocol: Protocol::Http };
        Ok(HttpRequest(Arc::new(RequestParts {
            variables: Some(variables),
            resend: traits.resend,
            is_forwarded,
            ..RequestParts::new(arrival, head, client, name)
        })))
    }
}

impl RequestParts {
    fn new(
        arrival: RequestSource,
        head: Parts,
        client: Client,
        name: Option<String>,
    ) -> RequestParts {
        RequestParts {
            unread: arrival.body,
            connection: arrival.connection,
            head,
            client,
            name,
            variables: None,
            resend: ResendRule::HandlerDecides,
            is_forwarded: false,
            body: OnceLock::new(),
            held: Mutex::default(),
            permit: OnceLock::new(),
            record: Mutex::default(),
            attempt: Mutex::default(),
            has_lost_answer: AtomicBool::new(false),
        }
    }
}

/// Returns a body as text. The error names the first line that is not UTF-8.
pub(super) fn as_text(body: &[u8]) -> Result<&str, Problem> {
    str::from_utf8(body).map_err(|error| {
        let mut line = quire_base::text::LineCounter::default();
        line.advance(body.get(..error.valid_up_to()).unwrap_or_default());
        let why = format!("the body: line {} is not UTF-8: save the text as UTF-8", line.number());
        Problem::bad_request(why)
    })
}

fn from_json<T: DeserializeOwned>(json: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(json)
        .or_else(|why| serde_json::from_slice(&surrogates::replace_unpaired(json).ok_or(why)?))
        .map_err(|why| as_text(json).err().unwrap_or_else(|| malformed(why)))
}

fn malformed(error: impl std::fmt::Display) -> Problem {
    Problem::bad_request(format!("the JSON is wrong: {error}"))
}

/// Refuses requests for another cluster, compressed bodies, and requests that another site has
/// forged (CSRF).
fn check_head(connection: &HttpConnection, head: &Parts) -> Result<(), Problem> {
    let context = &connection.services.context;
    let refuse = |status, reason, why: String| {
        series(&context.member.metrics().refused, &[("door", "http"), ("reason", reason)]).inc();
        Err(Problem::new(status, "REFUSED", why))
    };
    if let Some(meant) = head.headers.get(CLUSTER_HEADER)
        && cluster_name(context.member.network().cluster()).is_some_and(|own| own != *meant)
    {
        let why =
            "this node belongs to another cluster than the request names: try another address";
        return Err(Problem::unavailable("UNAVAILABLE", why));
    }
    if head.headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity") {
        let why = "this node takes no compressed bodies".to_owned();
        return refuse(StatusCode::UNSUPPORTED_MEDIA_TYPE, "compressed", why);
    }
    if let Some(why) = origins::refusal(context, head) {
        return refuse(StatusCode::FORBIDDEN, "origin", why.to_owned());
    }
    // Without access control, only the host name reveals DNS rebinding.
    if connection.caller.is_trusted() || !context.access.rules().is_open() {
        return Ok(());
    }
    let Some(host) = origins::foreign_host(context, head) else { return Ok(()) };
    let why = format!("this node does not know its name {host}: add it to extra_names");
    refuse(StatusCode::MISDIRECTED_REQUEST, "host", why)
}

/// Returns the caller, with the credentials from the header `Authorization`.
async fn identify(connection: &HttpConnection, head: &Parts) -> Result<Caller, Problem> {
    let mut caller = connection.caller.clone();
    let header = head.headers.get(AUTHORIZATION).and_then(|it| str::from_utf8(it.as_bytes()).ok());
    let shown = header.and_then(|header| header.split_once(' '));
    let Some((scheme, shown)) = shown.filter(|_| connection.origin.heeds_token_of(&caller)) else {
        return Ok(caller);
    };
    if !scheme.eq_ignore_ascii_case("Basic") {
        caller.set_token(shown);
        return Ok(caller);
    }
    let decoded =
        base64::engine::general_purpose::STANDARD.decode(shown.trim()).unwrap_or_default();
    let decoded = String::from_utf8_lossy(&decoded);
    let (user, password) = decoded.split_once(':').unwrap_or_default();
    let access = &connection.services.context.access;
    if Caller::is_token(password) {
        caller.set_token(password);
    } else if !access.rules().is_open() && !caller.is_exposed {
        let shown = access.authenticate_password(
            &mut caller,
            connection.permit.address(),
            (user, password),
        );
        if !Box::pin(shown).await {
            let why = "too many wrong passwords come from this address: wait, or use a token";
            return Err(Problem::unavailable("UNAVAILABLE", why));
        }
    }
    Ok(caller)
}

/// Returns the deepest nesting of a JSON text, and its number of items.
fn measure(json: &[u8]) -> (usize, usize) {
    let (mut depth, mut deepest, mut items, mut in_string) = (0_usize, 0, 0, false);
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match (byte, in_string) {
            (b'"', _) => in_string = !in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'{', false) if hides_json(bytes.as_slice()) => return (usize::MAX, items),
            (b'[' | b'{', false) => {
                (depth, deepest, items) = (depth + 1, deepest.max(depth + 1), items + 1)
            }
            (b']' | b'}', false) => depth = depth.saturating_sub(1),
            (b',', false) => items += 1,
            _ => {}
        }
    }
    (deepest, items)
}

/// True if an object begins with the key that makes `serde_json::Value` parse a string as more
/// JSON. That JSON would escape all limits of nesting.
fn hides_json(object: &[u8]) -> bool {
    let object = object.trim_ascii_start();
    let key = || String::deserialize(&mut serde_json::Deserializer::from_slice(object));
    matches!(object, [b'"', b'$' | b'\\', ..])
        && key().is_ok_and(|key| key == "$serde_json::private::RawValue")
}

impl RequestParts {
    pub(crate) fn context(&self) -> &ConnectionContext {
        &self.client.context
    }

    pub(crate) fn member(&self) -> &Arc<Member> {
        &self.context().member
    }

    pub(crate) fn services(&self) -> &Services {
        &self.connection.services
    }

    /// Returns the id of the client's own connection, even if the request was forwarded.
    pub(super) fn client_connection(&self) -> ConnectionId {
        let named = self.header(CONNECTION_HEADER).filter(|_| self.is_forwarded);
        named.and_then(|id| id.parse().ok()).unwrap_or(self.connection.id)
    }

    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopping = self.services().stopping.clone();
        async move { drop(stopping.wait_for(|stop| *stop).await) }
    }

    pub(crate) fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }

    /// Returns a variable of the route's path, such as `{id}`. It is empty if the path lacks it.
    pub(crate) fn variable(&self, key: &str) -> &str {
        let found = self.variables.iter().flatten().find(|(name, _)| *name == key);
        found.map_or("", |(_, value)| value)
    }

    pub(crate) fn query(&self) -> &str {
        self.head.uri.query().unwrap_or_default()
    }

    /// Returns a query parameter's value, which is empty if it has none.
    pub(crate) fn option(&self, key: &str) -> Option<Cow<'_, str>> {
        options::all(&self.head.uri).find_map(|(name, value)| (name == key).then_some(value))
    }

    pub(crate) fn flag(&self, key: &str) -> Result<bool, Problem> {
        options::flag(&self.head.uri, key)
    }

    /// True when an earlier attempt with the same key may still be executed.
    pub(crate) fn is_repeat(&self) -> bool {
        self.has_lost_answer.load(Ordering::Relaxed) || self.header(REPEAT_HEADER).is_some()
    }

    /// Returns a hash of the body, to notice a key that is used for another request.
    pub(crate) fn fingerprint(&self) -> [u8; 16] {
        super::once::hash(self.body.get().map_or(&[], |body| body))
    }

    /// Returns the database of the path. Fails unless the client has `role` on it.
    pub(crate) async fn require_role(&self, role: Permission) -> Result<DatabaseName, Problem> {
        let name = self.database()?;
        self.client.require(AccessNeed::On(name.as_str(), role)).await?;
        Ok(name)
    }

    /// Fails unless the client may read the database of the path, and this node has room for it.
    pub(crate) async fn admit(&self) -> Result<DatabaseName, Problem> {
        let name = self.require_role(Permission::Read).await?;
        self.take_permit()?;
        Ok(name)
    }

    /// Like [`RequestParts::admit`], for a request that reads this member's own copy. Waits for all
    /// acknowledged writes, because the client may come from a member that was ahead of this one.
    pub(crate) async fn admit_here(&self) -> Result<DatabaseName, Problem> {
        let name = self.admit().await?;
        self.client.check_admitted(name.as_str())?;
        self.catch_up().await?;
        Ok(name)
    }

    /// Counts this request for `limits.connections` until it ends. Administration does not count.
    pub(crate) fn take_permit(&self) -> Result<(), Problem> {
        if self.permit.get().is_none() {
            let permit = self.client.take_permit(&self.connection.permit)?;
            self.permit.get_or_init(|| permit);
        }
        Ok(())
    }

    /// Puts the request into the list of sessions, if it counts as a client.
    fn add_to_session_list(&self) -> Option<Arc<SessionRecord>> {
        self.permit.get()?;
        let add = || {
            let record = self.client.register();
            record.set_database(self.database().as_ref().map_or("", DatabaseName::as_str));
            record.begin(&format!("{} {}", self.head.method, self.head.uri.path()));
            record
        };
        Some(self.record.lock().get_or_insert_with(add).clone())
    }

    pub(super) fn remove_from_session_list(&self) {
        self.record.lock().take();
    }

    /// Lists the request as a session, and runs `work` unless an operator ends that session. Only
    /// one such call may wait at a time.
    pub(crate) async fn unless_terminated<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, Problem> {
        let Some(record) = self.add_to_session_list() else { return Ok(work.await) };
        tokio::select! {
            biased;
            () = record.asked_to_end() => Err(Problem::ended_by_operator()),
            done = work => Ok(done),
        }
    }

    /// True on a leader that has lost its quorum. The others have probably elected a new leader, of
    /// which this member will not hear. So waiting here only keeps a client from that leader.
    fn is_cut_off_leader(&self) -> bool {
        let core = self.member().core();
        core.is_cut_off() && core.view().leads
    }

    /// Waits until this member has all acknowledged writes. Waits a few seconds for a leader.
    pub(crate) async fn catch_up(&self) -> Result<(), Problem> {
        let (member, deadline) = (self.member(), Instant::now() + limits::HTTP_LEADER_WAIT_MAX);
        loop {
            let (mut leadership, asked) = (member.watch_leadership(), member.leadership().leader);
            let left = deadline.saturating_duration_since(Instant::now());
            let check = async {
                tokio::select! {
                    biased;
                    checked = member.check_level(Freshness::default()) => checked,
                    // A leader that hangs would use up the whole time.
                    _ = leadership.wait_for(|now| now.leader != asked) => Err(Failure::NotLeader),
                    () = member.wait_without_leader(left) => Err(Failure::NotLeader),
                }
            };
            match self.unless_terminated(check).await? {
                Err(Failure::NotLeader)
                    if Instant::now() < deadline && !self.is_cut_off_leader() => {}
                checked => return Ok(checked?),
            }
            tokio::time::sleep(LEADER_PAUSE).await;
        }
    }

    /// Takes the body, to read it piece by piece.
    pub(crate) fn take_body(&self) -> BodyReader {
        let body = self.unread.0.lock().take().unwrap_or_default();
        let limit = self.context().frame_timeout;
        BodyReader { body, unread: self.unread.clone(), limit, time_left: limit, bytes: 0 }
    }

    /// Reads the whole body. The caller must be authorized by now.
    pub(crate) async fn read_body(&self) -> Result<&Bytes, Problem> {
        let (mut reader, max) = (self.take_body(), self.context().frame_bytes_max);
        let too_large = || {
            let why = format!("a body has at most {max} bytes (limits.frame_bytes)");
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "TOO_LARGE", why)
        };
        if reader.body.size_hint().lower() > max as u64 {
            return Err(too_large());
        }
        let mut whole = BytesMut::new();
        loop {
            // Most bodies arrive at once, and need no entry in the list of sessions.
            let piece = match reader.next().now_or_never() {
                Some(piece) => piece,
                None => Box::pin(self.unless_terminated(reader.next())).await?,
            };
            let Some(piece) = piece? else { break };
            let bytes = whole.len() + piece.len();
            if bytes > max {
                return Err(too_large());
            }
            // The buffer grows by doubling.
            self.charge_memory(2 * bytes)?;
            whole.extend_from_slice(&piece);
        }
        self.remove_from_session_list();
        Ok(self.body.get_or_init(|| whole.freeze()))
    }

    /// Decodes a body that begins with a byte order mark.
    pub(crate) async fn decode_if_bom<'a>(
        &self,
        body: &'a Bytes,
    ) -> Result<Cow<'a, Bytes>, Problem> {
        if quire_base::text::Encoding::for_bom(body).is_none() {
            return Ok(Cow::Borrowed(body));
        }
        Box::pin(self.decode(body.clone())).await.map(Cow::Owned)
    }

    async fn decode(&self, body: Bytes) -> Result<Bytes, Problem> {
        self.charge_memory(5 * body.len())?;
        let decode = move || quire_base::text::decode(&body).map(Bytes::from);
        let decoded = self.member().env().executor.blocking(decode);
        let wrong = |why: std::io::Error| Problem::bad_request(format!("the body: {why}"));
        decoded.await.ok_or_else(Problem::not_leader)?.map_err(wrong)
    }

    /// Charges `bytes` to the memory for clients, until the request has ended.
    fn charge_memory(&self, bytes: usize) -> Result<(), Problem> {
        if let Some(bytes) = memory::request_charge(bytes) {
            let mut held = self.held.lock();
            let held = held
                .get_or_insert_with(|| self.member().memory().open_account().empty_reservation());
            held.resize_arriving(bytes)?;
        }
        Ok(())
    }

    /// Charges the memory of the body, and of `items` values that were made from it.
    pub(crate) fn charge_items(&self, items: usize) -> Result<(), Problem> {
        self.charge_memory(2 * self.body.get().map_or(0, Bytes::len) + items * ITEM_BYTES)
    }

    /// Checks the nesting of a body, and charges the memory for parsing it. Returns `{}` for an
    /// empty body.
    pub(super) fn check_json(&self, body: &Bytes) -> Result<Bytes, Problem> {
        let json = if body.is_empty() { Bytes::from_static(b"{}") } else { body.clone() };
        let (depth, items) = measure(&json);
        if depth > limits::JSON_DEPTH_MAX {
            return Err(malformed(format!("it is nested deeper than {}", limits::JSON_DEPTH_MAX)));
        }
        self.charge_items(items)?;
        Ok(json)
    }

    /// Parses a body. An empty body counts as `{}`.
    pub(crate) async fn parse<T: DeserializeOwned + Send + 'static>(
        &self,
        body: &Bytes,
    ) -> Result<T, Problem> {
        let json = self.check_json(body)?;
        if json.len() <= QUICK_JSON_BYTES_MAX {
            return from_json(&json);
        }
        let parsed = self.member().env().executor.blocking(move || from_json(&json));
        Box::pin(parsed).await.ok_or_else(Problem::not_leader)?
    }

    pub(crate) async fn read_json<T: DeserializeOwned + Send + 'static>(
        &self,
    ) -> Result<T, Problem> {
        self.parse(&*self.decode_if_bom(self.read_body().await?).await?).await
    }
}

/// Reads a body. Each [`limits::FRAME_PROGRESS_BYTES`] must arrive within `timeouts.frame`.
pub(crate) struct BodyReader {
    body: Body,
    /// Gets the rest of the body when the reader is dropped.
    unread: UnreadBody,
    limit: Duration,
    /// Time that the node still waits for the client. The node's own work does not count.
    time_left: Duration,
    /// Bytes since `time_left` was reset.
    bytes: usize,
}

impl Drop for BodyReader {
    fn drop(&mut self) {
        *self.unread.0.lock() = Some(std::mem::take(&mut self.body));
    }
}

impl BodyReader {
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Problem> {
        if self.body.is_end_stream() {
            return Ok(None);
        }
        let began = Instant::now();
        let Ok(frame) = tokio::time::timeout(self.time_left, self.body.frame()).await else {
            let why = "the body did not arrive in time (timeouts.frame)";
            return Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "TIMEOUT", why));
        };
        let frame = frame.transpose().map_err(|_| Problem::bad_request("the body is cut short"))?;
        let piece = frame.and_then(|frame| frame.into_data().ok());
        self.bytes += piece.as_ref().map_or(0, Bytes::len);
        self.time_left = self.time_left.saturating_sub(began.elapsed());
        if self.bytes >= limits::FRAME_PROGRESS_BYTES {
            (self.bytes, self.time_left) = (0, self.limit);
        }
        Ok(piece)
    }
}
