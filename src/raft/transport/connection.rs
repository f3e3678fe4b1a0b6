//! Opens connections to other nodes: dials, sends the hello, and checks the answer.
//!
//! `admission.rs` is the other side of the hello, and `framing.rs` carries the frames after it.

mod admission;
mod framing;
mod identity;

use std::any::Any;
use std::future::Future;
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rustix::net::sockopt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

pub(crate) use super::dialing::CONNECT_MAX;
use super::dialing::first_to_end;
use crate::raft::codec::frames::{
    Channel, Hello, HelloAnswer, HelloRejection, PREAMBLE, RejectionCause, VERSION,
};
use quire_base::{address, limits};
use quire_client::{Dial, PlainDial, Stream};

pub use admission::admit;
pub(crate) use admission::{UNKNOWN_CHANNEL, lost_its_data, not_listed_yet, read_hello};
pub use framing::{FrameReader, FrameWriter, PeerConnection};
pub use identity::LocalIdentity;

/// Connects as a client does, and sets TCP connections up with [`prepare_tcp`].
pub struct NodeDial;

impl Dial for NodeDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let stream = PlainDial.dial(address).await?;
            if let Some(tcp) = (&*stream as &dyn Any).downcast_ref::<TcpStream>() {
                prepare_tcp(tcp)?;
            }
            Ok(stream)
        })
    }
}

/// Sets up a TCP connection of a node. Small writes leave at once. The connection ends when the
/// other machine vanishes.
pub fn prepare_tcp(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let timeout_ms = u32::try_from(limits::TCP_UNACKED_MAX.as_millis()).unwrap_or(u32::MAX);
    sockopt::set_tcp_user_timeout(stream, timeout_ms)?;
    sockopt::set_tcp_keepidle(stream, limits::TCP_PROBE_AFTER)?;
    sockopt::set_tcp_keepintvl(stream, limits::TCP_PROBE_AFTER / 3)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(())
}

/// Address of a peer, shared by everything on this node that connects to the peer. A new address
/// applies to the next connection.
#[derive(Clone)]
pub struct PeerAddress(Arc<Mutex<String>>);

impl PeerAddress {
    pub fn get(&self) -> String {
        self.0.lock().clone()
    }

    pub fn set(&self, address: &str) {
        address.clone_into(&mut self.0.lock());
    }
}

impl From<String> for PeerAddress {
    fn from(address: String) -> PeerAddress {
        PeerAddress(Arc::new(Mutex::new(address)))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("cannot reach {address}: {error}")]
    Unreachable { address: String, error: io::Error },
    #[error("{address} belongs to another cluster")]
    WrongCluster { address: String },
    #[error("{address} refused: {reason}")]
    Refused { address: String, reason: String },
}

/// Retries after a relay (the host program's proxy, in libdqlite) has closed a connection. With Go
/// 1.19, go-dqlite's relay fails at each TLS handshake that resumes a session.
const RELAY_REPEATS: u32 = 3;

/// Connects to node `to` at `address`, within five seconds. If `to` is 0, any node may answer. The
/// caller decides about later retries.
pub fn connect(
    dialer: &Arc<dyn Dial>,
    identity: &Arc<LocalIdentity>,
    to: u64,
    address: &str,
    channel: Channel,
) -> impl Future<Output = Result<PeerConnection, ConnectError>> + Send + 'static {
    let address = address::for_members(address).to_owned();
    let (dialer, identity) = (dialer.clone(), identity.clone());
    async move {
        let attempt = || handshake(&*dialer, &identity, to, &address, channel);
        let attempts = async {
            // A relay may connect one at a time, so overlapping attempts would delay other peers.
            if !dialer.has_relay() {
                return first_to_end(attempt).await;
            }
            let is_closed = |error: &io::Error| {
                use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
                matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
            };
            let mut repeats = RELAY_REPEATS;
            loop {
                match attempt().await {
                    Err(error) if repeats > 0 && is_closed(&error) => repeats -= 1,
                    done => return done,
                }
            }
        };

        let limited = tokio::time::timeout(CONNECT_MAX, attempts).await;
        let handshake_result = limited.unwrap_or_else(|_| Err(timed_out(&identity, &address)));
        let is_admitted = matches!(
            handshake_result,
            Ok(PeerHandshake { answer: HelloAnswer::Admitted { .. }, .. })
        );
        if !is_admitted && let Some(names) = identity.names.get() {
            names.mark_not_admitted(&address);
        }
        let PeerHandshake { connection, answer } = match handshake_result {
            Ok(handshake_result) => handshake_result,
            Err(error) => return Err(ConnectError::Unreachable { address, error }),
        };

        match answer {
            HelloAnswer::Admitted { cluster, node, mark, lease_ms, claim } => {
                let local = identity.cluster();
                if to != 0 && node != to {
                    let reason = format!("expected node {to}, but node {node} answered");
                    return Err(ConnectError::Refused { address, reason });
                }
                if cluster != 0 && local != 0 && cluster != local {
                    return Err(ConnectError::WrongCluster { address });
                }

                identity.record_answer(to, &address, None);
                identity.members.lock().leases.insert(node, lease_ms);
                // This node begins recovering if the peer remembers more than this node's log
                // has. The error is ignored, because a recovering node may still connect. Before
                // this node asks for a vote, `network.rs` checks that it is not recovering.
                let _ = identity.high_water_marks.check_own_mark(identity.node(), mark);
                if let Some(history) = identity.history().filter(|_| !claim.is_empty())
                    && history.is_contradicted(node, claim).await
                {
                    let reason = "it has committed entries that this node lacks".to_owned();
                    return Err(ConnectError::Refused { address, reason });
                }
                Ok(connection)
            }
            HelloAnswer::Refused(HelloRejection {
                cause: RejectionCause::WrongCluster,
                reason,
            }) => {
                identity.other_clusters.record_refusal(&reason);
                Err(ConnectError::WrongCluster { address })
            }
            HelloAnswer::Refused(rejection) => {
                identity.record_answer(to, &address, Some(&rejection));
                Err(ConnectError::Refused { address, reason: rejection.reason })
            }
        }
    }
}

/// A new connection, and the peer's answer to its hello.
struct PeerHandshake {
    connection: PeerConnection,
    answer: HelloAnswer,
}

async fn handshake(
    dialer: &dyn Dial,
    identity: &LocalIdentity,
    to: u64,
    address: &str,
    channel: Channel,
) -> io::Result<PeerHandshake> {
    let mut stream = dialer.dial(address).await?;
    stream.write_all(&PREAMBLE).await?;
    let mut connection = PeerConnection::new(stream);
    let hello = Hello {
        version: VERSION,
        cluster: identity.cluster(),
        from: identity.node(),
        to,
        channel: channel as u8,
        listed_role: identity.listed_role_of(to),
        mark: identity.high_water_marks.of(to),
    };
    connection.send(hello.encode()).await?;

    let (frame_kind, body) = connection.expect().await?;
    let answer = HelloAnswer::decode(frame_kind, body)?;
    connection.admit();
    Ok(PeerHandshake { connection, answer })
}

/// Returns the error of a connection that took too long: the failed lookup, if the name has no
/// address.
fn timed_out(identity: &LocalIdentity, address: &str) -> io::Error {
    match identity.name_failure(address) {
        Some(failure) if !failure.has_addresses => io::Error::other(failure.why),
        _ => io::ErrorKind::TimedOut.into(),
    }
}

/// Connects to a member on [`Channel::Client`]. The member trusts such a client, and serves it even
/// while its schema gate is closed. If a caller gives up, the next one continues its dial.
pub struct MemberDial {
    pub dialer: Arc<dyn Dial>,
    pub identity: Arc<LocalIdentity>,
}

impl Dial for MemberDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        let connecting = connect(&self.dialer, &self.identity, 0, address, Channel::Client);
        let dial = async move {
            let connection = connecting.await.map_err(io::Error::other)?;
            Ok(Box::new(connection.into_stream()?) as Box<dyn Stream>)
        };
        Box::pin(self.identity.abandoned_dials.continue_or(address, dial))
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// By default, TCP keepalive starts after two hours. Sockets to a machine without power would
    /// stay open that long.
    #[tokio::test]
    async fn a_machine_that_vanishes_is_noticed() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        prepare_tcp(&stream).unwrap();
        assert!(sockopt::socket_keepalive(&stream).unwrap());
        assert_eq!(sockopt::tcp_keepidle(&stream).unwrap(), limits::TCP_PROBE_AFTER);
        let timeout_ms = u128::from(sockopt::tcp_user_timeout(&stream).unwrap());
        assert_eq!(timeout_ms, limits::TCP_UNACKED_MAX.as_millis());
    }
}
