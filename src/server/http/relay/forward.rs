//! Passes a request on to another member, over HTTP/2 on a connection between the two members. So
//! clients need no redirects, and work behind a load balancer.
//!
//! The member sends the caller's credentials along, and the receiver checks them again.
//!
//! A frozen leader closes no connection. So a request stops waiting for its member when another
//! member leads, or none has led for some seconds, unless its member still answers `/livez`.
//!
//! *Invariant*: [`RelayError::NotExecuted`] only if the request was not sent, or was refused.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::http::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::member::Leadership;
use crate::server::context::ConnectionContext;
use quire_base::{NodeId, limits};

/// Header of `/livez`. Without it, a follower of release 0.17 adds no ids to forwarded writes.
pub(crate) const HONOURS_IDS_HEADER: &str = "quire-attempts";

/// Header of `/livez`: this member honours `Idempotency-Key` for Hrana, unlike release 0.17.
pub(crate) const HRANA_KEYS_HEADER: &str = "quire-hrana-keys";

/// HTTP/2 flow control window of a connection between members: the largest possible. So one slow
/// client cannot hold up the others. The window of each request is the real limit.
pub(crate) const WINDOW_BYTES: u32 = (1 << 31) - 1;

const ANSWER_WINDOW_BYTES: u32 = 128 << 10;

/// Interval of pings while requests wait, and the time in which the member must answer one.
const PING_EVERY: Duration = Duration::from_secs(2);
const PING_MAX: Duration = Duration::from_secs(8);

/// Time for a new connection: a lookup and four round trips. A new leader ends it earlier.
const CONNECT_MAX: Duration = Duration::from_secs(8);

/// Time that a member has to finish a request after another member has become the leader. Then it
/// is asked for `/livez`.
const REPLACED_WAIT: Duration = Duration::from_millis(100);

/// Time in which a replaced leader must answer `/livez`, beyond its usual round trip, and the pause
/// after its answer.
const LIVE_MAX: Duration = Duration::from_millis(500);
const LIVE_PAUSE: Duration = Duration::from_secs(1);

/// Cap of the measured round trip. A slower first answer means load, not network latency.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Time without any leader after which the last one is asked for `/livez`. Chosen so that this
/// probe ends within the request's time limit for finding a leader.
const NO_LEADER_MAX: Duration =
    limits::HTTP_LEADER_WAIT_MAX.saturating_sub(REPLACED_WAIT).saturating_sub(LIVE_MAX);

#[derive(Clone)]
pub(crate) struct MemberLink {
    pub to: Recipient,
    pub honours_hrana_keys: bool,
    sender: SendRequest<Full<Bytes>>,
    /// Time that the first `/livez` took, up to [`ROUND_TRIP_MAX`].
    round_trip: Duration,
}

#[derive(Default)]
pub(crate) struct Forwarder {
    links: Mutex<BTreeMap<NodeId, MemberLink>>,
    /// Held while a connection is made, so that waiting requests share that connection. Each member
    /// has its own lock, or a frozen leader would hold up the connection to the next one.
    connecting: Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>,
}

pub(crate) enum RelayError {
    NotExecuted,
    /// The member may have executed the request.
    Lost,
}

#[derive(Clone, Copy)]
pub(crate) struct Recipient {
    pub id: NodeId,
    /// False if the request is for that member's own copy. Then a new leader changes nothing.
    pub is_leader: bool,
}

/// Waits until another member leads instead of `to`, or none has led for [`NO_LEADER_MAX`].
async fn wait_until_replaced(context: &ConnectionContext, to: Recipient) {
    if !to.is_leader {
        return std::future::pending().await;
    }
    let mut leadership = context.member.watch_leadership();
    let is_other = |now: &Leadership| now.leader.as_ref().is_some_and(|it| it.0 != to.id);
    let other_leads = async { leadership.wait_for(is_other).await.is_ok() };
    tokio::select! {
        biased;
        true = other_leads => {}
        // Without a majority, nobody replaces a frozen leader.
        () = context.member.wait_without_leader(NO_LEADER_MAX) => {}
    }
}

/// True if `to` is addressed as the leader, but this member has lost contact with its leader.
fn is_out_of_contact(context: &ConnectionContext, to: Recipient) -> bool {
    to.is_leader && context.member.time_without_leader().is_some()
}

async fn is_frozen(mut link: MemberLink) -> bool {
    timeout(LIVE_MAX + link.round_trip, link.sender.send_request(livez())).await.is_err()
}

fn livez() -> Request<Full<Bytes>> {
    let mut request = Request::new(Full::default());
    *request.uri_mut() = Uri::from_static("http://member/livez");
    request
}

impl Forwarder {
    pub(crate) async fn link(
        &self,
        context: &ConnectionContext,
        to: Recipient,
    ) -> Result<MemberLink, RelayError> {
        if let Some(link) = self.open_link(to) {
            // The outcome of a request to a frozen leader would be unknown.
            if is_out_of_contact(context, to) && Box::pin(is_frozen(link.clone())).await {
                return Err(RelayError::NotExecuted);
            }
            return Ok(link);
        }
        let connect = timeout(CONNECT_MAX, Box::pin(self.connect(context, to)));
        let too_late = async {
            if !is_out_of_contact(context, to) {
                wait_until_replaced(context, to).await;
            }
            sleep(LIVE_MAX).await;
        };
        let connected = tokio::select! {
            biased;
            connected = connect => connected.ok().flatten(),
            () = too_late => None,
        };
        connected.ok_or(RelayError::NotExecuted)
    }

    pub(crate) async fn send(
        &self,
        context: &ConnectionContext,
        link: MemberLink,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, RelayError> {
        let MemberLink { to, mut sender, .. } = link;
        context.member.metrics().forwarded.inc();
        let answer = tokio::select! {
            biased;
            answer = sender.try_send_request(request) => answer,
            () = self.wait_until_frozen(context, to) => return Err(RelayError::Lost),
        };
        answer.map_err(|mut error| match error.take_message() {
            Some(_) => RelayError::NotExecuted,
            None => RelayError::Lost,
        })
    }

    /// Waits until `to` does not lead any more, and does not answer.
    pub(crate) async fn wait_until_frozen(&self, context: &ConnectionContext, to: Recipient) {
        loop {
            wait_until_replaced(context, to).await;
            sleep(REPLACED_WAIT).await;
            // A connection that is closing ends its requests by itself.
            if let Some(link) = self.open_link(to)
                && is_frozen(link).await
            {
                return;
            }
            sleep(LIVE_PAUSE).await;
        }
    }

    fn open_link(&self, to: Recipient) -> Option<MemberLink> {
        let link = self.links.lock().get(&to.id).filter(|it| !it.sender.is_closed())?.clone();
        Some(MemberLink { to, ..link })
    }

    fn lock_for_connecting(&self, to: NodeId) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.connecting.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        locks.entry(to).or_default().clone()
    }

    async fn connect(&self, context: &ConnectionContext, to: Recipient) -> Option<MemberLink> {
        let _one_at_a_time = self.lock_for_connecting(to.id).lock_owned().await;
        if let Some(link) = self.open_link(to) {
            return Some(link);
        }
        let listed = context.member.leadership().members.into_iter().find(|it| it.id == to.id)?;
        let address = context.member.network().address_of(to.id).unwrap_or(listed.address);
        let stream = context.member_dialer.dial(&address).await.ok()?;
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_MAX);
        builder.initial_connection_window_size(WINDOW_BYTES);
        builder.initial_stream_window_size(ANSWER_WINDOW_BYTES);
        let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await.ok()?;
        tokio::spawn(connection);

        let asked = Instant::now();
        let live = sender.send_request(livez()).await.ok()?;
        let round_trip = asked.elapsed().min(ROUND_TRIP_MAX);
        let honours_hrana_keys = live.headers().contains_key(HRANA_KEYS_HEADER);
        let link = MemberLink { to, honours_hrana_keys, sender, round_trip };
        let mut links = self.links.lock();
        links.retain(|_, link| !link.sender.is_closed());
        links.insert(to.id, link.clone());
        Some(link)
    }
}
