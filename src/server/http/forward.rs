//! Passes a request on to another member, over HTTP/2 on a connection between the two members. So
//! clients need no redirects, and work behind any load balancer.
//!
//! The member sends the caller's proof along, and the receiver judges that proof again.
//!
//! A frozen leader closes no connection. So a request stops waiting for its member when another
//! member leads, unless its member still answers `/livez`.
//!
//! *Invariant*: [`Unanswered::NotExecuted`] only if the request was not sent, or was refused.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::http::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::server::context::ConnectionContext;
use quire_base::NodeId;

/// Window of a connection between members: the largest possible. So one slow client cannot hold up
/// the others. The window of each request is the real limit.
pub(crate) const WINDOW_BYTES: u32 = (1 << 31) - 1;

const ANSWER_WINDOW_BYTES: u32 = 128 << 10;

/// Interval of pings while requests wait, and the time in which the member must answer one.
const PING_EVERY: Duration = Duration::from_secs(2);
const PING_MAX: Duration = Duration::from_secs(8);

/// Time that a member has to finish a request after another member has become the leader. Then it
/// is asked for `/livez`.
const REPLACED_WAIT: Duration = Duration::from_millis(100);

/// Time in which a replaced leader must answer `/livez`, and the pause after its answer.
const LIVE_MAX: Duration = Duration::from_millis(500);
const LIVE_PAUSE: Duration = Duration::from_secs(1);

type Sender = SendRequest<Full<Bytes>>;

#[derive(Default)]
pub(crate) struct Forwarder {
    senders: Mutex<BTreeMap<NodeId, Sender>>,
    /// Held while a connection is made, so that waiting requests share that connection.
    connecting: tokio::sync::Mutex<()>,
}

pub(crate) enum Unanswered {
    NotExecuted,
    /// The member may have executed the request.
    Lost,
}

/// The member that gets a request.
#[derive(Clone, Copy)]
pub(crate) struct Recipient {
    pub id: NodeId,
    /// False if the request is for that member's own copy. Then a new leader changes nothing.
    pub is_leader: bool,
}

/// Waits until another member leads in the place of `to`.
async fn replaced(context: &ConnectionContext, to: Recipient) {
    let mut leadership = context.member.watch_leadership();
    let other = leadership.wait_for(|now| now.leader.as_ref().is_some_and(|it| it.0 != to.id));
    let is_replaced = to.is_leader && other.await.is_ok();
    if !is_replaced {
        std::future::pending::<()>().await;
    }
}

impl Forwarder {
    pub(crate) async fn send(
        &self,
        context: &ConnectionContext,
        to: Recipient,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Unanswered> {
        let mut sender = match self.open_sender(to.id) {
            Some(sender) => sender,
            None => {
                let connect = timeout(PING_EVERY, Box::pin(self.connect(context, to.id)));
                let too_late = async {
                    replaced(context, to).await;
                    sleep(LIVE_MAX).await;
                };
                let connected = tokio::select! {
                    biased;
                    connected = connect => connected.ok().flatten(),
                    () = too_late => None,
                };
                connected.ok_or(Unanswered::NotExecuted)?
            }
        };
        context.member.metrics().forwarded.inc();
        let answer = tokio::select! {
            biased;
            answer = sender.try_send_request(request) => answer,
            () = self.wait_until_frozen(context, to) => return Err(Unanswered::Lost),
        };
        answer.map_err(|mut error| match error.take_message() {
            Some(_) => Unanswered::NotExecuted,
            None => Unanswered::Lost,
        })
    }

    /// Waits until another member leads, and `to` does not answer.
    pub(crate) async fn wait_until_frozen(&self, context: &ConnectionContext, to: Recipient) {
        loop {
            replaced(context, to).await;
            sleep(REPLACED_WAIT).await;
            // A connection that is closing ends its requests by itself.
            if let Some(mut sender) = self.open_sender(to.id) {
                let mut live = Request::new(Full::<Bytes>::default());
                *live.uri_mut() = Uri::from_static("http://member/livez");
                if timeout(LIVE_MAX, sender.send_request(live)).await.is_err() {
                    return;
                }
            }
            sleep(LIVE_PAUSE).await;
        }
    }

    fn open_sender(&self, to: NodeId) -> Option<Sender> {
        self.senders.lock().get(&to).filter(|sender| !sender.is_closed()).cloned()
    }

    async fn connect(&self, context: &ConnectionContext, to: NodeId) -> Option<Sender> {
        let _one_at_a_time = self.connecting.lock().await;
        if let Some(sender) = self.open_sender(to) {
            return Some(sender);
        }
        let listed = context.member.leadership().members.into_iter().find(|it| it.id == to)?;
        let address = context.member.network().address_of(to).unwrap_or(listed.address);
        let stream = context.members.dial(&address).await.ok()?;
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_MAX);
        builder.initial_connection_window_size(WINDOW_BYTES);
        builder.initial_stream_window_size(ANSWER_WINDOW_BYTES);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.ok()?;
        quire_base::spawn(connection);
        let mut senders = self.senders.lock();
        senders.retain(|_, sender| !sender.is_closed());
        senders.insert(to, sender.clone());
        Some(sender)
    }
}
