//! Passes a request on to another member, over HTTP/2 on a connection between the two members. So
//! clients need no redirects, and work behind any load balancer.
//!
//! The member sends the caller's proof along, and the receiver judges that proof again.
//!
//! *Invariant*: [`Unanswered::NotExecuted`] only if the request was not sent, or was refused.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::{Request, Response};
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;

use crate::server::context::ConnectionContext;
use quire_base::NodeId;

/// Window of a connection between members: the largest possible. So one slow client cannot hold up
/// the others. The window of each request is the real limit.
pub(crate) const WINDOW_BYTES: u32 = (1 << 31) - 1;

const ANSWER_WINDOW_BYTES: u32 = 128 << 10;

/// Interval of pings while requests wait, and the time in which the member must answer one.
const PING_EVERY: Duration = Duration::from_secs(2);
const PING_MAX: Duration = Duration::from_secs(8);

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

impl Forwarder {
    pub(crate) async fn send(
        &self,
        context: &ConnectionContext,
        to: NodeId,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Unanswered> {
        let mut sender = match self.open_sender(to) {
            Some(sender) => sender,
            None => {
                let connect = tokio::time::timeout(PING_EVERY, Box::pin(self.connect(context, to)));
                connect.await.ok().flatten().ok_or(Unanswered::NotExecuted)?
            }
        };
        context.member.metrics().forwarded.inc();
        sender.try_send_request(request).await.map_err(|mut error| match error.take_message() {
            Some(_) => Unanswered::NotExecuted,
            None => Unanswered::Lost,
        })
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
