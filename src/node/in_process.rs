//! Clients that run in the same process as a node. An application's client reaches the node through
//! memory, and the other members as a peer, on [`Channel::Application`]. The schema gate's client
//! uses only [`KnownServers`] from here.
//!
//! *Invariant*: a connection through memory has the same limits and checks as a socket connection.

use std::io;
use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use tokio::sync::mpsc;

use crate::member::Member;
use crate::raft::connection::{ConnectError, UNKNOWN_CHANNEL, connect};
use crate::raft::frames::Channel;
use crate::server::Listener;
use quire_base::address;
use quire_client::{Client, Dial, Options, Server, ServerStore, Stream};
use quire_config::Config;

/// Bytes that a connection buffers in each direction.
const BUFFER_BYTES: usize = 64 << 10;

/// Limit of the connections that wait until the node accepts them.
const WAITING_MAX: usize = 16;

/// Factory for clients that reach this node without a socket.
#[derive(Clone)]
pub(crate) struct InProcess {
    /// Address of this node for clients.
    address: String,
    connections: mpsc::Sender<Box<dyn Stream>>,
}

impl InProcess {
    /// Creates the factory, and the listener that receives the connections of its clients.
    pub(crate) fn new(config: &Config) -> (InProcess, Listener) {
        let (connections, arriving) = mpsc::channel(WAITING_MAX);
        let address = address::for_clients(&config.listed_address()).to_owned();
        (InProcess { address, connections }, Listener::Streams(arriving))
    }

    pub(crate) fn client(&self, member: &Arc<Member>, options: Options) -> Client {
        let known = KnownServers::new(member, vec![self.address.clone()]);
        let (member, given) = (Arc::downgrade(member), options.dial.clone());
        let dial = Arc::new(InProcessDial { own: self.clone(), member, given });
        Client::with_store(Arc::new(known), Options { dial, ..options })
    }
}

struct InProcessDial {
    own: InProcess,
    member: Weak<Member>,
    /// The dialer of the client's options.
    given: Arc<dyn Dial>,
}

impl InProcessDial {
    async fn dial_other(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        // The application's own dialer may present a certificate, whose roles must then apply.
        let Some(member) = self.member.upgrade().filter(|_| self.given.is_default()) else {
            return self.given.dial(address).await;
        };
        let mut listed = member.leadership().members.into_iter().map(|it| it.address);
        let listed = listed.find(|listed| address::for_clients(listed) == address);
        let (network, to) = (member.network().clone(), listed.as_deref().unwrap_or(address));
        // A node that stops must not wait for this attempt.
        drop(member);
        match connect(network.dialer(), network.identity(), 0, to, Channel::Application).await {
            Ok(connection) => connection.into_stream(),
            // A member of release 0.17 lacks this channel, so connect as an ordinary client.
            Err(ConnectError::Refused { reason, .. }) if reason.starts_with(UNKNOWN_CHANNEL) => {
                self.given.dial(address).await
            }
            Err(ConnectError::Unreachable { error, .. }) => Err(error),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

impl Dial for InProcessDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        let address = address::for_clients(address);
        Box::pin(async move {
            if address != self.own.address {
                return self.dial_other(address).await;
            }
            let (client, node) = tokio::io::duplex(BUFFER_BYTES);
            match self.own.connections.send(Box::new(node)).await {
                Ok(()) => Ok(Box::new(client) as Box<dyn Stream>),
                // The node has stopped. Try a socket: a new node may run at the same address.
                Err(_) => self.given.dial(address).await,
            }
        })
    }

    fn needs_callers_runtime(&self) -> bool {
        self.given.needs_callers_runtime()
    }
}

/// Servers that a client may try: the members that this node knows, and the addresses in `given`.
pub(crate) struct KnownServers {
    member: Weak<Member>,
    given: Vec<String>,
}

impl KnownServers {
    pub(crate) fn new(member: &Arc<Member>, given: Vec<String>) -> KnownServers {
        KnownServers { member: Arc::downgrade(member), given }
    }
}

impl ServerStore for KnownServers {
    fn get(&self) -> BoxFuture<'_, io::Result<Vec<Server>>> {
        let members = self.member.upgrade().map(|member| member.leadership().members);
        let members = members.unwrap_or_default().into_iter().map(|member| member.address);
        let mut all: Vec<String> = members.collect();
        let given = self.given.iter().filter(|given| !all.contains(given));
        let given: Vec<String> = given.cloned().collect();
        all.extend(given);
        Box::pin(std::future::ready(Ok(all.into_iter().map(Server::at).collect())))
    }

    fn set(&self, _: Vec<Server>) -> BoxFuture<'_, io::Result<()>> {
        // Stores nothing, because `get` always reads the node's current membership.
        Box::pin(std::future::ready(Ok(())))
    }
}
