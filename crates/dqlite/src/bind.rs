//! The socket at which a node listens. The host program binds it before any runtime exists.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixListener};

use quire::internal::Listener;
use quire_base::{Env, limits};

use crate::failure::ApiFailure;
use crate::parked;

const DEFAULT_PORT: u16 = 8080;

/// Attempts to find a free name for an abstract socket.
const NAMES_MAX: usize = 100;

pub(crate) enum BoundSocket {
    Tcp(TcpListener),
    Abstract(UnixListener),
}

/// Adds dqlite's default port to a bare IP address.
pub(crate) fn with_port(address: &str) -> String {
    let bare = address.trim_matches(['[', ']']).parse::<IpAddr>();
    bare.map_or(address.to_owned(), |ip| SocketAddr::new(ip, DEFAULT_PORT).to_string())
}

impl BoundSocket {
    /// Also returns the address. For a bare `@`, that is a random abstract name.
    pub(crate) fn at(address: &str) -> Result<(BoundSocket, String), ApiFailure> {
        parked::free(address);
        let named = |name: &str| {
            let listener = UnixListener::bind_addr(&net::SocketAddr::from_abstract_name(name)?)?;
            Ok((BoundSocket::Abstract(listener), format!("@{name}")))
        };
        // Linux's autobind names also have five hexadecimal digits.
        let free = |_| named(&format!("{:05x}", Env::real().random.next_u64() >> 44)).ok();
        let bound: io::Result<_> = match address.strip_prefix('@') {
            Some("") => (0..NAMES_MAX).find_map(free).ok_or(io::ErrorKind::AddrInUse.into()),
            Some(name) => named(name),
            None => TcpListener::bind(with_port(address))
                .map(|it| (BoundSocket::Tcp(it), address.into())),
        };
        bound.map_err(|error| {
            let why = format!("cannot bind {address}: {error}");
            let is_misuse = error.kind() == io::ErrorKind::InvalidInput;
            if is_misuse { ApiFailure::Misuse(why) } else { ApiFailure::Error(why) }
        })
    }

    /// Must run within a runtime.
    pub(crate) fn into_listener(self) -> io::Result<Listener> {
        Ok(match self {
            BoundSocket::Tcp(tcp) => {
                rustix::net::listen(&tcp, limits::CONNECTING_MAX)?;
                tcp.set_nonblocking(true)?;
                Listener::Tcp(tcp.try_into()?)
            }
            BoundSocket::Abstract(unix) => {
                unix.set_nonblocking(true)?;
                Listener::Unix(unix.try_into()?)
            }
        })
    }
}
