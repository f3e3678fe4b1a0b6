//! For the container image: handles a data directory other than the image's volume.
//!
//! *Invariant*: a node never silently ignores data in the volume.

use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::path::{self, Path};

use crate::node::Config;
use crate::node::startup::identity::StoredIdentity;
use quire_cli::process::CommandError;
use quire_config::local::{CONTROL_SOCKET, IDENTITY_FILE};
use quire_disk::RealDisk;

/// Fails if `volume` holds a node, and the chosen directory is new. `is_from_file` is true if the
/// configuration file has chosen it. Release 0.17 ignored that setting and used the volume, so
/// another cluster there fails too.
pub(super) fn check_volume(
    config: &Config,
    volume: &Path,
    is_from_file: bool,
) -> Result<(), CommandError> {
    let Some(in_volume) = cluster_in(volume) else { return Ok(()) };
    let (content, and_then) = match cluster_in(&config.data_dir) {
        None => ("is new", ""),
        Some(chosen) if is_from_file && chosen != in_volume => {
            ("holds another cluster", " once you have moved that cluster's files away")
        }
        Some(_) => return Ok(()),
    };
    let (chosen, volume) = (config.data_dir.display(), volume.display());
    Err(CommandError::Usage(format!(
        "the data directory {chosen} {content}, but {volume} holds a node: start with --dir \
         {volume}, or move its files to {chosen}{and_then}. To give that node up, empty {volume}"
    )))
}

/// Returns the cluster of the node in `dir`, which is 0 if that is unknown.
fn cluster_in(dir: &Path) -> Option<u64> {
    let read = || StoredIdentity::load(&*RealDisk::open_shared(dir).ok()?).ok()?;
    dir.join(IDENTITY_FILE).exists().then(|| read().map_or(0, |it| it.cluster_id()))
}

/// Lets the image's health check and other commands find the node, because they look in `volume`.
pub(super) fn link_control_socket(config: &Config, volume: &Path) {
    let link = volume.join(CONTROL_SOCKET);
    if UnixStream::connect(&link).is_ok() {
        return;
    }
    let _ = std::fs::remove_file(&link);
    let socket = path::absolute(config.data_dir.join(CONTROL_SOCKET));
    if let Err(error) = socket.and_then(|socket| symlink(socket, &link)) {
        tracing::warn!(%error, "commands in this container need --control: cannot link {link:?}");
    }
}
