//! Keeps the listener at the address of the node's host name. A container that is connected to its
//! network again gets another IP address, and the other members dial that one.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};

use super::listen::Listener;
use crate::raft::names::HostNames;
use quire_base::address::has_host_name;

const LOOKUP_EVERY: Duration = Duration::from_secs(2);

/// Periodically resolves the host name at which a node listens.
pub(crate) struct NameWatcher(BoxStream<'static, Vec<SocketAddr>>);

impl NameWatcher {
    /// Yields nothing if `address` has no name, or without `names`.
    pub(crate) fn watch(address: &str, names: Option<HostNames>) -> NameWatcher {
        let Some(names) = names.filter(|_| has_host_name(address)) else {
            return NameWatcher(stream::pending().boxed());
        };
        let found = stream::unfold((names, address.to_owned()), async |(names, address)| {
            tokio::time::sleep(LOOKUP_EVERY).await;
            let found = names.look_up_again(&address).await.unwrap_or_default();
            Some((found, (names, address)))
        });
        NameWatcher(found.boxed())
    }

    /// This is cancel-safe.
    pub(super) async fn next_addresses(&mut self) -> Vec<SocketAddr> {
        self.0.next().await.unwrap_or_default()
    }
}

/// Moves `listener` to one of `addresses`, unless it is there. It stays if none is this machine's.
pub(super) async fn rebind(listener: &mut Option<Listener>, addresses: &[SocketAddr]) {
    match listener {
        None => {}
        Some(Listener::Tcp(tcp)) if tcp.local_addr().is_ok_and(|at| !addresses.contains(&at)) => {}
        Some(_) => return,
    }

    for address in addresses {
        match Listener::bind(&address.to_string()).await {
            Ok(moved) => {
                tracing::info!(bound = %address, "this node's name has another address: listening");
                *listener = Some(moved);
                return;
            }
            // Two nodes of one machine that swap their addresses would each wait for the other.
            Err(error) if error.kind() == ErrorKind::AddrInUse && listener.is_some() => {
                tracing::warn!(%address, "this node's name has moved to an address in use");
                *listener = None;
            }
            Err(_) => {}
        }
    }
}
