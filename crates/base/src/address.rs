//! Address of a node for members and clients: `host:port`, the path of a Unix socket, or `@name`.
//!
//! A member's entry in the list of members may hold two addresses, separated by a space. Other
//! members connect to the first address, and clients to the second.
//!
//! *Invariant*: this module does not resolve host names and does not rewrite addresses.

use std::net::IpAddr;

/// Longest path of a Unix socket: the size of `sockaddr_un.sun_path` without the final NUL.
const SOCKET_PATH_BYTES_MAX: usize = 107;

/// The longest address: a host name of the greatest length (255), a colon, a port.
const ADDRESS_BYTES_MAX: usize = 261;

/// Form of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressKind<'a> {
    /// `host:port`.
    Tcp,
    /// Path of a Unix socket: `/run/q.sock` or `unix:q.sock`.
    Path(&'a str),
    /// Unix socket in Linux's abstract namespace, which has no file: `@name`.
    Abstract(&'a str),
}

impl AddressKind<'_> {
    pub fn of(address: &str) -> AddressKind<'_> {
        let path = address.strip_prefix("unix:").unwrap_or(address);
        if let Some(name) = path.strip_prefix('@') {
            AddressKind::Abstract(name)
        } else if path.len() < address.len() || path.starts_with('/') {
            AddressKind::Path(path)
        } else {
            AddressKind::Tcp
        }
    }
}

/// Returns the address for members. `listed` holds a member's one or two addresses.
pub fn for_members(listed: &str) -> &str {
    listed.split_once(' ').map_or(listed, |(members, _)| members)
}

/// Returns the address for clients. `listed` holds a member's one or two addresses.
pub fn for_clients(listed: &str) -> &str {
    listed.split_once(' ').map_or(listed, |(_, clients)| clients)
}

/// Checks that other nodes can reach `address`. The error says what is wrong and how to fix it.
pub fn check(address: &str) -> Result<(), String> {
    check_listen(address)?;
    if is_wildcard(address) {
        return Err(format!(
            "other nodes cannot connect to {address}: write this node's host name or IP address \
             instead"
        ));
    }
    Ok(())
}

/// Checks an address that only the host program interprets. A space would make it two addresses.
pub fn check_opaque(address: &str) -> Result<(), String> {
    if !(1..=ADDRESS_BYTES_MAX).contains(&address.len()) || address.contains(char::is_whitespace) {
        return Err(format!("an address has 1 to {ADDRESS_BYTES_MAX} bytes, and no blank"));
    }
    Ok(())
}

/// True when the address means all addresses of a machine, as in `0.0.0.0:9001`.
fn is_wildcard(address: &str) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_unspecified())
}

/// IP address of the host; `None` when the host is a name.
fn ip_of(address: &str) -> Option<IpAddr> {
    let (host, _) = address.rsplit_once(':')?;
    host.trim_matches(['[', ']']).parse().ok()
}

/// Checks that a node can listen at `address` (wildcards allowed). The error says how to fix it.
pub fn check_listen(address: &str) -> Result<(), String> {
    if address.len() > ADDRESS_BYTES_MAX {
        let bytes = address.len();
        return Err(format!(
            "an address has at most {ADDRESS_BYTES_MAX} bytes, this one has {bytes}"
        ));
    }
    let unclear = |why: &str| {
        Err(format!("\"{address}\" {why}: write host:port, the path of a Unix socket, or @name"))
    };
    if address.is_empty() || address.contains(char::is_whitespace) || address.contains('\0') {
        return unclear("is not an address");
    }
    if let AddressKind::Path(name) | AddressKind::Abstract(name) = AddressKind::of(address) {
        return match name.len() {
            0 => unclear("has no name"),
            1..=SOCKET_PATH_BYTES_MAX => Ok(()),
            _ => unclear("is too long"),
        };
    }
    if address.contains('/') {
        return unclear("is a path that does not begin with / or unix:");
    }
    let Some((host, port)) = address.rsplit_once(':') else { return unclear("has no port") };
    if host.is_empty() {
        return unclear("has no host");
    }
    match port.parse::<u16>() {
        Ok(0) => return unclear("has port 0, to which nothing can connect"),
        Ok(_) => {}
        Err(_) => return unclear("has no valid port"),
    }
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if host.contains(':') && bare.is_none() {
        return Err(format!(
            "\"{address}\" is not clear: put an IPv6 address in brackets, as in [::1]:9001"
        ));
    }
    Ok(())
}

/// Returns the host of an address, without brackets. A Unix socket has the host `localhost`.
pub fn host(address: &str) -> &str {
    match address.rsplit_once(':') {
        Some((host, _)) if AddressKind::of(address) == AddressKind::Tcp => {
            host.trim_matches(['[', ']'])
        }
        _ => "localhost",
    }
}

/// True when the host is a name, which a name service must resolve.
pub fn has_host_name(address: &str) -> bool {
    AddressKind::of(address) == AddressKind::Tcp && ip_of(address).is_none()
}

/// True when traffic to this address stays on the machine.
pub fn is_local(address: &str) -> bool {
    let is_localhost = |(host, _): (&str, _)| host.eq_ignore_ascii_case("localhost");
    AddressKind::of(address) != AddressKind::Tcp
        || ip_of(address).is_some_and(|ip| ip.is_loopback())
        || address.rsplit_once(':').is_some_and(is_localhost)
}
