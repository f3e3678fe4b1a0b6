//! How a command finds the node of its machine: by its addresses, or by its data directory.

use std::io;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs as _};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use tokio::net::UnixStream;

/// Files in the data directory.
pub const IDENTITY_FILE: &str = "node.toml";
pub const CONTROL_SOCKET: &str = "control.sock";

/// First bytes of a tunnel through the control socket to another member. One byte with a length
/// follows, and then the address of a member. The node answers with one byte when it is connected.
pub const TUNNEL: [u8; 8] = *b"QUIREVIA";

/// Returns the data directory of the node whose control socket is in `dir`. In the container image,
/// that socket is a link if the node has another directory.
pub fn data_dir(dir: &Path) -> PathBuf {
    let target = dir.join(CONTROL_SOCKET).read_link().ok();
    target.and_then(|socket| Some(dir.join(socket.parent()?))).unwrap_or_else(|| dir.to_owned())
}

/// Reads the address at which the directory's node last started, if possible.
pub fn last_address(dir: &Path) -> Option<String> {
    let text = std::fs::read_to_string(dir.join(IDENTITY_FILE)).ok()?;
    // A struct, because `toml::Table` cannot hold an id of 2^63 or more.
    #[derive(serde::Deserialize)]
    struct Identity {
        address: String,
        #[serde(rename = "id")]
        _id: Option<u64>,
    }
    toml::from_str(&text).ok().map(|it: Identity| it.address)
}

/// Returns the addresses that belong to this machine. May block, because it looks up names.
pub fn on_this_machine(addresses: &[String]) -> Vec<String> {
    let can_bind = |at: SocketAddr| TcpListener::bind((at.ip(), 0)).is_ok();
    let is_here = |name: &&String| name.to_socket_addrs().is_ok_and(|mut all| all.any(can_bind));
    addresses.iter().filter(is_here).cloned().collect()
}

/// Returns a short path to a socket, and the directory that must stay open while it is used. The
/// path of a socket has at most 107 bytes, and the path of a data directory may have more.
pub fn short_path(socket: &Path) -> io::Result<(PathBuf, rustix::fd::OwnedFd)> {
    let dir = socket.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let dir =
        rustix::fs::open(dir, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    if socket.as_os_str().len() < 100 {
        return Ok((socket.to_owned(), dir));
    }
    let short = Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string());
    Ok((short.join(socket.file_name().unwrap_or_default()), dir))
}

pub async fn connect_control(socket: &Path) -> io::Result<UnixStream> {
    let (short, _dir) = short_path(socket)?;
    UnixStream::connect(short).await
}
