//! Addresses of servers: `host:port`, `/path/of/socket`, `unix:path`, or an abstract name `@name`.
//!
//! [`Dial`] hides the network, so that a test or a TLS wrapper can replace it.
//!
//! *Invariant*: the client compares and shows an address exactly as it was given.

use std::any::Any;
use std::io;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
#[cfg(unix)]
use tokio::net::UnixStream;

use super::names;
use crate::error::DriverError;
use quire_base::address::{AddressKind, check_listen};

/// A connection that reads and writes.
pub trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin + Any {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin + Any> Stream for T {}

/// Connects to servers.
pub trait Dial: Send + Sync {
    /// Connects to an address. The caller limits the time.
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>>;

    /// Waits for the first DNS lookup of `address`, so that a slow lookup does not count towards
    /// the time limit for connecting. The caller limits the time.
    #[doc(hidden)]
    fn prefetch_dns<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Returns true for the dialer of the default options.
    #[doc(hidden)]
    fn is_default(&self) -> bool {
        false
    }

    /// Returns true when connections work only in the tokio runtime from which the client is
    /// called, as with a simulated network. The client then runs its background tasks in that
    /// runtime, and not on a thread of its own.
    fn needs_callers_runtime(&self) -> bool {
        false
    }

    /// Returns true if connections are safe from eavesdropping. Otherwise the client first asks
    /// whether the node accepts plain text, before it sends a token.
    fn is_encrypted(&self) -> bool {
        false
    }

    /// Returns true if connections go through a proxy. It may accept addresses of any form, and may
    /// close a new connection because its own upstream connection has failed.
    fn has_relay(&self) -> bool {
        false
    }
}

/// TCP and Unix sockets in plain text.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlainDial;

impl Dial for PlainDial {
    fn is_default(&self) -> bool {
        true
    }

    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            Ok(match AddressKind::of(address) {
                AddressKind::Tcp => {
                    let found = names::SYSTEM.resolve(address).await?;
                    let stream = TcpStream::connect(found.as_slice()).await?;
                    stream.set_nodelay(true)?;
                    Box::new(stream) as Box<dyn Stream>
                }
                #[cfg(unix)]
                AddressKind::Path(path) => Box::new(UnixStream::connect(path).await?),
                #[cfg(unix)]
                AddressKind::Abstract(name) => {
                    Box::new(UnixStream::connect(format!("\0{name}")).await?)
                }
                #[cfg(not(unix))]
                AddressKind::Path(_) | AddressKind::Abstract(_) => {
                    return Err(io::Error::other("only Unix has sockets with a path"));
                }
            })
        })
    }

    fn prefetch_dns<'a>(&'a self, address: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if matches!(AddressKind::of(address), AddressKind::Tcp) {
                names::SYSTEM.prefetch(address).await;
            }
        })
    }
}

/// Refuses a malformed address, so that a typo is reported before any attempt to connect.
pub(crate) fn check(address: &str) -> Result<(), DriverError> {
    check_listen(address).map_err(DriverError::Invalid)
}

/// Like [`check`], but accepts any address if `dial` uses a proxy, which may know other forms.
pub(crate) fn check_for(dial: &dyn Dial, address: &str) -> Result<(), DriverError> {
    if dial.has_relay() { Ok(()) } else { check(address) }
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn addresses() {
        for good in ["127.0.0.1:9001", "db.example:1", "[::1]:9001", "/run/q", "unix:q", "@q"] {
            assert!(check(good).is_ok(), "{good}");
        }
        for bad in ["", "localhost", ":9001", "a:b", "a:70000", "@", "unix:"] {
            assert!(check(bad).is_err(), "{bad}");
        }
    }
}
