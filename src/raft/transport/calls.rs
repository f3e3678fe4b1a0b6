//! Client for requests to one peer: votes, leader transfers, and the requests that other modules
//! send (`PeerQuestion`). Many tasks share one connection. Answers come in any order, and each
//! names the id of its request.
//!
//! One task owns the connection and opens it when there is a request. The task tries once to
//! connect. If that fails, all waiting requests fail. The next request starts a new attempt.
//!
//! A caller's timeout does not include connecting, and is never shorter than the longest round
//! trip. A request that needs a new connection gets more time, unless the peer was unresponsive at
//! the last attempt.
//!
//! *Invariant*: each request gets one answer or one error. After an error with unknown outcome the
//! peer may have executed the request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::connection::{ConnectError, LocalIdentity, PeerAddress, PeerConnection, connect};
use crate::raft::codec::frames::{Channel, kind};
use crate::raft::codec::messages::{
    PeerQuestion, PeerRefusal, PeerRequest, decode_answer, encode_request,
};
use quire_base::limits;
use quire_client::Dial;

/// Round trips of a new connection: TCP, TLS and the hello.
const HANDSHAKE_ROUND_TRIPS: u32 = 3;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The peer was not reached, so it has done nothing.
    #[error("{0}")]
    Unreachable(Arc<ConnectError>),
    #[error("refused: {0}")]
    Refused(PeerRefusal),
    /// The connection broke before the answer arrived.
    #[error("the connection broke before the answer arrived")]
    Lost,
    #[error("the answer did not arrive in time")]
    TimedOut,
}

struct PendingCall {
    request: PeerRequest,
    answer: WaitingCaller,
}

struct WaitingCaller {
    reply: oneshot::Sender<Result<Bytes, CallError>>,
    deadline: Instant,
}

impl WaitingCaller {
    fn reply(self, result: Result<Bytes, CallError>) {
        // The caller may have stopped waiting.
        let _ = self.reply.send(result);
    }
}

/// Client that sends requests to one peer. It opens its connection when there is a request. The
/// connection closes when the last clone of this client is dropped.
#[derive(Clone)]
pub(crate) struct CallClient {
    queue: mpsc::Sender<PendingCall>,
    /// Longest expected round trip. It equals the lease, because a slower cluster could not write.
    round_trip_max: Duration,
    /// True while there is no connection, and no reason to believe that the peer is frozen or gone.
    expects_handshake: Arc<AtomicBool>,
}

impl CallClient {
    /// Creates a client of node `target` at `address`. If `target` is 0, any node may answer. Must
    /// be called on the asynchronous runtime.
    pub(crate) fn new(
        dialer: Arc<dyn Dial>,
        identity: Arc<LocalIdentity>,
        target: u64,
        address: impl Into<PeerAddress>,
    ) -> CallClient {
        let address = address.into();
        let (asked, mut requests) = mpsc::channel(limits::PEER_REQUESTS_IN_FLIGHT_MAX);
        let expects_handshake = Arc::new(AtomicBool::new(true));
        let client = CallClient {
            queue: asked,
            round_trip_max: Duration::from_millis(identity.lease_ms().into()),
            expects_handshake: expects_handshake.clone(),
        };
        tokio::spawn(async move {
            while let Some(first) = requests.recv().await {
                let to = connect(&dialer, &identity, target, &address.get(), Channel::Requests);
                let was_unresponsive = match to.await {
                    Ok(connection) => {
                        expects_handshake.store(false, Ordering::Relaxed);
                        ask(connection, first, &mut requests)
                            .await
                            .is_err_and(|it| is_unresponsive(&it))
                    }
                    Err(error) => {
                        let error = Arc::new(error);
                        fail(&error, first, &mut requests);
                        matches!(&*error, ConnectError::Unreachable { error, .. } if is_unresponsive(error))
                    }
                };
                expects_handshake.store(!was_unresponsive, Ordering::Relaxed);
            }
        });
        client
    }

    pub(crate) async fn ask(
        &self,
        request: PeerRequest,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let mut deadline = Instant::now() + limit.max(self.round_trip_max);
        if self.expects_handshake.load(Ordering::Relaxed) {
            deadline += self.round_trip_max * HANDSHAKE_ROUND_TRIPS;
        }
        let (tell, receiver) = oneshot::channel();
        let asked = PendingCall { request, answer: WaitingCaller { reply: tell, deadline } };
        let answer = async {
            if self.queue.send(asked).await.is_err() {
                // This node is stopping.
                return Err(CallError::Lost);
            }
            receiver.await.unwrap_or(Err(CallError::Lost))
        };
        tokio::time::timeout_at(deadline, answer).await.unwrap_or(Err(CallError::TimedOut))
    }

    /// Sends a request that may take long. Also fails when the peer stops answering pings, for
    /// example because its machine was switched off.
    pub(crate) async fn ask_with_pings(
        &self,
        request: PeerRequest,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let is_gone = async {
            loop {
                tokio::time::sleep(limits::PEER_UNANSWERED_MAX).await;
                let ping = PeerRequest::of(PeerQuestion::Ping, Bytes::new());
                match self.ask(ping, limits::PEER_UNANSWERED_MAX).await {
                    Ok(_) | Err(CallError::Refused(_)) => {}
                    Err(error) => return error,
                }
            }
        };
        tokio::select! {
            biased;
            answer = self.ask(request, limit) => answer,
            error = is_gone => Err(error),
        }
    }
}

fn is_unresponsive(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::TimedOut | io::ErrorKind::HostUnreachable)
}

/// Fails all waiting requests, because the peer was not reached.
fn fail(error: &Arc<ConnectError>, first: PendingCall, requests: &mut mpsc::Receiver<PendingCall>) {
    for asked in iter::once(first).chain(iter::from_fn(|| requests.try_recv().ok())) {
        asked.answer.reply(Err(CallError::Unreachable(error.clone())));
    }
}

/// Sends requests over a connection until it breaks or all clients are dropped.
async fn ask(
    connection: PeerConnection,
    first: PendingCall,
    requests: &mut mpsc::Receiver<PendingCall>,
) -> io::Result<()> {
    let mut waiting = BTreeMap::new();
    let ended = exchange(connection, first, requests, &mut waiting).await;
    for caller in waiting.into_values() {
        caller.reply(Err(CallError::Lost));
    }
    ended
        .inspect_err(|error| tracing::debug!(%error, "the connection for requests to a peer ended"))
}

async fn exchange(
    mut connection: PeerConnection,
    first: PendingCall,
    requests: &mut mpsc::Receiver<PendingCall>,
    waiting: &mut BTreeMap<u64, WaitingCaller>,
) -> io::Result<()> {
    let mut next_id = 0;
    let mut heard = Instant::now();
    let mut ticks = tokio::time::interval(limits::PEER_UNANSWERED_MAX / 3);
    let mut next = Some(first);
    loop {
        // A request whose caller has given up during the dial may be outdated.
        if let Some(PendingCall { request, answer }) = next.take()
            && Instant::now() < answer.deadline
        {
            connection.writer.push(encode_request(next_id, &request));
            waiting.insert(next_id, answer);
            next_id += 1;
        }
        let room = waiting.len() < limits::PEER_REQUESTS_IN_FLIGHT_MAX
            && connection.writer.queued_bytes() < limits::PEER_QUEUE_BYTES_MAX;
        tokio::select! {
            biased;
            frame = connection.reader.next() => {
                heard = Instant::now();
                let (id, answer) = match frame? {
                    Some((kind::ANSWER, body)) => decode_answer(body)?,
                    Some(_) => return Err(io::ErrorKind::InvalidData.into()),
                    None => return Err(io::ErrorKind::UnexpectedEof.into()),
                };
                if let Some(waiting) = waiting.remove(&id) {
                    waiting.reply(answer.map_err(CallError::Refused));
                }
            }
            asked = requests.recv(), if room => match asked {
                Some(asked) => next = Some(asked),
                None => return Ok(()),
            },
            written = connection.writer.write_some() => written?,
            now = ticks.tick() => {
                let late = waiting.values().any(|waiting| waiting.deadline <= now);
                waiting.retain(|_, waiting| waiting.deadline > now);
                if late && heard + limits::PEER_UNANSWERED_MAX <= now {
                    return Err(io::ErrorKind::TimedOut.into());
                }
            }
        }
    }
}
