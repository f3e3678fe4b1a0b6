//! Clients inside the process of a node: the application's, and the schema gate's.
//!
//! *Invariant*: a connection in the process has the same limits and checks as one over a socket.

use std::io;
use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use tokio::sync::mpsc;

use super::config::Config;
use crate::member::Member;
use crate::server::Listener;
use quire_base::address;
use quire_client::{Client, Dial, Options, Server, ServerStore, Stream};

/// Bytes that a connection buffers in each direction.
const BUFFER_BYTES: usize = 64 << 10;

/// Limit of the connections that wait until the node accepts them.
const WAITING_MAX: usize = 16;

/// Source of clients that reach this node without a socket.
#[derive(Clone)]
pub(crate) struct InProcess {
    /// Address of this node for clients.
    address: String,
    connections: mpsc::Sender<Box<dyn Stream>>,
}

impl InProcess {
    /// Creates the source, and the listener at which its connections arrive.
    pub(crate) fn new(config: &Config) -> (InProcess, Listener) {
        let (connections, arriving) = mpsc::channel(WAITING_MAX);
        let address = address::for_clients(&config.listed_address()).to_owned();
        (InProcess { address, connections }, Listener::Streams(arriving))
    }

    pub(crate) fn client(&self, member: &Arc<Member>, options: Options) -> Client {
        let known = KnownServers::new(member, vec![self.address.clone()]);
        let dial = Arc::new(InProcessDial { own: self.clone(), others: options.dial.clone() });
        Client::with_store(Arc::new(known), Options { dial, ..options })
    }
}

struct InProcessDial {
    own: InProcess,
    others: Arc<dyn Dial>,
}

impl Dial for InProcessDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        let address = address::for_clients(address);
        if address != self.own.address {
            return self.others.dial(address);
        }
        Box::pin(async move {
            let (client, node) = tokio::io::duplex(BUFFER_BYTES);
            match self.own.connections.send(Box::new(node)).await {
                Ok(()) => Ok(Box::new(client) as Box<dyn Stream>),
                // The node has stopped. It may have been started again at the same address.
                Err(_) => self.others.dial(address).await,
            }
        })
    }

    fn needs_callers_runtime(&self) -> bool {
        self.others.needs_callers_runtime()
    }
}

/// Addresses of the members that this node knows, and those from the configuration.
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
        // The list comes from the membership.
        Box::pin(std::future::ready(Ok(())))
    }
}
