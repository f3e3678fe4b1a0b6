//! Connects to a host name through its last known addresses.
//!
//! *Invariant*: an address that does not answer never keeps the others from being tried.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::sleep;

use super::{HostName, HostNames, needs_lookup};
use quire_client::{Dial, Stream};

/// Time after which the next address of a name is tried in parallel with the earlier ones.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Dialer that resolves host names through the cache, and passes IP addresses to `plain`.
pub(crate) struct NamedDial {
    pub names: HostNames,
    pub plain: Arc<dyn Dial>,
    /// An address that `plain` reaches without a lookup.
    pub exempt: Option<String>,
}

impl Dial for NamedDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        if !needs_lookup(address) || self.exempt.as_deref() == Some(address) {
            return self.plain.dial(address);
        }
        Box::pin(async move {
            let name = self.names.name(address)?;
            name.refresh.notify_one();
            let mut addresses = name.addresses().await?;
            name.order.lock().sort(&mut addresses);
            self.dial_any(&name, &addresses).await
        })
    }

    fn needs_callers_runtime(&self) -> bool {
        self.plain.needs_callers_runtime()
    }

    fn has_relay(&self) -> bool {
        self.plain.has_relay()
    }
}

impl NamedDial {
    /// Returns the first connection that succeeds.
    async fn dial_any(
        &self,
        name: &HostName,
        addresses: &[SocketAddr],
    ) -> io::Result<Box<dyn Stream>> {
        let mut untried = 0..addresses.len();
        let mut attempts = FuturesUnordered::new();
        let mut error = io::Error::from(io::ErrorKind::AddrNotAvailable);
        loop {
            if let Some(index) = untried.next() {
                let address = addresses[index].to_string();
                attempts.push(async move { (index, self.plain.dial(&address).await) });
            }
            let ended = tokio::select! {
                biased;
                ended = attempts.next() => ended,
                () = sleep(NEXT_ADDRESS_AFTER), if !untried.is_empty() => continue,
            };
            match ended {
                Some((index, Ok(stream))) => {
                    name.order.lock().record_connected(addresses[index], &addresses[..index]);
                    return Ok(stream);
                }
                // A refusal shows that the node is down. Report it, not a missing IPv6 route.
                Some((_, Err(_))) if error.kind() == io::ErrorKind::ConnectionRefused => {}
                Some((_, Err(last))) => error = last,
                None => return Err(error),
            }
        }
    }
}

/// The order in which the addresses of a name are tried: that of the name service, but with those
/// that have failed at the end.
#[derive(Default)]
pub(super) struct AddressOrder {
    /// The latest failure is the last.
    failed: Vec<SocketAddr>,
    connected: Option<SocketAddr>,
}

impl AddressOrder {
    fn sort(&mut self, addresses: &mut [SocketAddr]) {
        self.failed.retain(|failed| addresses.contains(failed));
        addresses.sort_by_key(|address| self.failed.iter().position(|failed| failed == address));
    }

    fn record_connected(&mut self, address: SocketAddr, slower: &[SocketAddr]) {
        self.connected = Some(address);
        for other in slower {
            self.put_last(*other);
        }
    }

    pub(super) fn mark_not_admitted(&mut self) {
        if let Some(address) = self.connected.take() {
            self.put_last(address);
        }
    }

    fn put_last(&mut self, address: SocketAddr) {
        self.failed.retain(|failed| *failed != address);
        self.failed.push(address);
    }
}
