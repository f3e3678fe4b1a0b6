//! Sets up the security of a node: its secret, its TLS, and its control socket.
//!
//! *Invariant*: a node that can be reached from other machines starts only with TLS between peers,
//! or with `insecure`. Only the node's own user and root can use the control socket.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UnixListener;

use crate::access::{Access, PEERS_UNCHECKED};
use crate::member::{Alarm, Member};
use crate::raft::connection::NodeDial;
use crate::raft::names::{HostNames, NamedDial};
use crate::tls::join::{self, JoinReply, JoinRequest};
use crate::tls::{Secret, Tls, TlsFiles, random_text};
use quire_base::{address, limits};
pub(crate) use quire_config::local::CONTROL_SOCKET;
use quire_config::local::short_path;
use quire_disk::Disk;

use super::error::{NodeError, failed};
use quire_config::{Config, PeerTls};

/// File in the data directory with a secret that the node generated or was sent.
pub(crate) const SECRET_FILE: &str = "secret";

/// Interval at which the node looks for changed certificate files.
const RELOAD_EVERY: Duration = Duration::from_secs(5);

/// Returns the first address of the node that other machines can reach, with its key.
fn public_address(config: &Config) -> Option<(&'static str, &str)> {
    let addresses = [("address", &*config.address), ("listen", config.listens_at())];
    addresses.into_iter().find(|(_, address)| !address::is_local(address))
}

fn has_peer_files(config: &Config) -> bool {
    config.secret_file.is_some() || config.peer_cert_file.is_some()
}

/// True when the node founds a cluster alone, on a network. It then generates a secret.
fn generates_secret(config: &Config) -> bool {
    let is_new = !config.data_dir.join("node.toml").exists();
    config.bootstrap
        && config.cluster.is_empty()
        && !config.insecure
        && is_new
        && public_address(config).is_some()
}

fn has_tls(config: &Config) -> bool {
    let has_secret = config.data_dir.join(SECRET_FILE).exists() || config.invite_file.is_some();
    has_peer_files(config) || has_secret || generates_secret(config)
}

/// True in a container with the default address, which is loopback and so cannot be published.
fn needs_all_addresses(config: &Config) -> bool {
    config.in_container && config.listen.is_none() && config.address == Config::default().address
}

/// Returns the address to bind in place of the default, if TLS protects it. Access control can be
/// turned off at any time, so the dispatcher checks that for each connection.
pub(super) fn widened_address(config: &Config) -> Option<&'static str> {
    let demands_tls = || !config.insecure && config.peer_tls == PeerTls::Demand && has_tls(config);
    (needs_all_addresses(config) && demands_tls()).then_some("0.0.0.0:9001")
}

/// Checks the files of TLS, and refuses plain text on a network. Writes nothing.
pub(super) fn check(config: &Config) -> Result<(), NodeError> {
    load(config)?;
    let Some((key, address)) = public_address(config).filter(|_| !config.insecure) else {
        return Ok(());
    };
    Err(NodeError::Configuration(match (has_tls(config), config.peer_tls) {
        (true, PeerTls::Demand) => return Ok(()),
        (true, PeerTls::Accept) => {
            "peer_tls: `accept` allows plain text on the network: add --insecure".to_owned()
        }
        (false, _) => format!(
            "{key}: {address} is not a loopback address, so this node needs TLS: give all members \
             the same --secret-file (`quire cert secret FILE` makes one), or allow plain text on \
             the network with --insecure (insecure = true)"
        ),
    }))
}

/// Without `secret_file` or `peer_cert_file`, uses the secret in the data directory. A founder
/// generates that secret, and an invited node fetches it.
pub(super) async fn with_secret(
    config: Config,
    disk: &dyn Disk,
    names: &HostNames,
) -> Result<Config, NodeError> {
    if has_peer_files(&config) {
        return Ok(config);
    }
    if !disk.exists(SECRET_FILE).map_err(failed(SECRET_FILE))? {
        let secret = match &config.invite_file {
            Some(file) => fetch_secret(&config, file, names).await?,
            None if generates_secret(&config) => Secret::generate(),
            None => return Ok(config),
        };
        quire_disk::replace(disk, SECRET_FILE, secret.as_bytes()).map_err(failed(SECRET_FILE))?;
    }
    Ok(Config { secret_file: Some(config.data_dir.join(SECRET_FILE)), ..config })
}

/// Asks the members of `join` for the secret, until one of them answers.
async fn fetch_secret(
    config: &Config,
    file: &Path,
    names: &HostNames,
) -> Result<String, NodeError> {
    let wrong =
        |why: String| NodeError::Configuration(format!("invite_file {}: {why}", file.display()));
    let invitation =
        quire_base::text::read_lines(file).map_err(|error| wrong(error.to_string()))?;
    let request = JoinRequest { invitation: invitation.trim().to_owned(), run: random_text(16) };
    if !request.invitation.split('_').map(str::len).eq(join::INVITATION_PARTS) {
        return Err(wrong(
            "it has no whole invitation: make one with `quire cluster invite`".to_owned(),
        ));
    }
    let dialer = NamedDial { names: names.clone(), plain: Arc::new(NodeDial), exempt: None };
    let others = config.join.iter().filter(|address| **address != config.address);
    let (mut known, mut leader, mut said) = (others.cycle(), None, String::new());
    while let Some(address) = leader.take().or_else(|| known.next().cloned()) {
        let asked = tokio::time::timeout(
            limits::JOIN_TIMEOUT,
            join::request_secret(&dialer, &address, &request),
        );
        match asked.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(JoinReply::Secret(secret)) => {
                return Secret::parse(&secret).map(|_| secret).map_err(wrong);
            }
            Ok(JoinReply::Refused(why)) => return Err(wrong(why)),
            Ok(JoinReply::AskLeader(at)) => leader = Some(at).filter(|at| !at.is_empty()),
            Err(error) if std::mem::replace(&mut said, error.to_string()) != said => {
                tracing::warn!(address, %error, "waiting for a member that accepts the invitation");
            }
            Err(_) => {}
        }
        names.mark_not_admitted(&address);
        tokio::time::sleep(limits::JOIN_PAUSE).await;
    }
    Err(wrong("an invited node needs --join ADDRESS".to_owned()))
}

/// Returns the host names and addresses under which clients reach the node.
pub(super) fn names(config: &Config) -> Vec<String> {
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let is_name = |name: &String| rustls::pki_types::ServerName::try_from(name.as_str()).is_ok();
    let own =
        config.advertise.iter().chain([&config.address]).map(|it| address::host(it).to_owned());
    let local = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let all = own.chain([machine]).chain(local).chain(config.extra_names.iter().cloned());
    all.filter(is_name).collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}

/// Reads the files of TLS. `None` if the node has none.
pub(super) fn load(config: &Config) -> Result<Option<Arc<Tls>>, NodeError> {
    if !has_peer_files(config) && config.cert_file.is_none() {
        return Ok(None);
    }
    let files = TlsFiles {
        secret: config.secret_file.clone(),
        cert: config.cert_file.clone(),
        key: config.key_file.clone(),
        trusted_ca: config.trusted_ca_file.clone(),
        peer_cert: config.peer_cert_file.clone(),
        peer_key: config.peer_key_file.clone(),
        peer_trusted_ca: config.peer_trusted_ca_file.clone(),
    };
    let tls = Tls::load(files, names(config), config.peer_tls == PeerTls::Demand);
    let mut tls = tls.map_err(NodeError::Configuration)?;
    tls.is_cert_only_for_browsers = config.cert_only_for_browsers;
    Ok(Some(Arc::new(tls)))
}

/// Reads the files of TLS again, and logs the result. Blocks.
pub(super) fn reload(tls: &Tls, member: &Member) {
    if member.leadership().leader.is_some() {
        tls.finalize_marks();
    }
    match tls.reload() {
        Ok(true) => {
            tracing::info!("new connections use new certificates");
            tls.log_secret();
        }
        Ok(false) => {}
        Err(why) => {
            member.metrics().tls_reload_failures.inc();
            tracing::error!("{why}; the old certificates stay in use");
        }
    }
    member.alarms().report(Alarm::Certificates, tls.alarm());
}

pub(super) async fn reload_periodically(tls: Arc<Tls>, member: Arc<Member>) {
    loop {
        let (tls, of) = (tls.clone(), member.clone());
        member.env().executor.blocking(move || reload(&tls, &of)).await;
        tokio::time::sleep(RELOAD_EVERY).await;
    }
}

/// Warns if unknown clients can become admins, or if the node stays on loopback to prevent that.
pub(super) fn warn_if_open(config: &Config, access: &Access) {
    if config.hosted.is_some() {
        return;
    }
    if needs_all_addresses(config) && widened_address(config).is_none() {
        tracing::warn!(
            "no published port reaches this node, which stays on loopback without TLS and users: \
             give it a --secret-file without --insecure, or choose an address with --listen"
        );
    }
    let is_open = access.rules().is_open();
    if public_address(config).is_some() && config.insecure {
        tracing::warn!(
            "this node allows plain text on the network (insecure): see docs/security.md"
        );
    }
    if public_address(config).is_some() && is_open {
        tracing::warn!("every client that reaches this node is an admin: see docs/security.md");
    }
    if !is_open && !access.checks_peers() {
        tracing::warn!("{PEERS_UNCHECKED}");
    }
}

/// Removes the control socket's file when it is dropped.
pub(super) struct ControlFile(PathBuf);

impl Drop for ControlFile {
    #[allow(clippy::disallowed_methods, reason = "a socket has no data")]
    fn drop(&mut self) {
        // A file that stays is removed at the next start.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Binds the control socket. The caller has locked the directory. A node also runs without one.
pub(super) fn bind_control(dir: &Path) -> Option<(UnixListener, ControlFile)> {
    let path = dir.join(CONTROL_SOCKET);
    drop(ControlFile(path.clone()));
    let bound = short_path(&path).and_then(|(short, _dir)| UnixListener::bind(short));
    let private = |listener| {
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).map(|()| listener)
    };
    let bound = bound.and_then(private);
    let listener =
        bound.inspect_err(|error| tracing::warn!(%error, "this node has no control socket"));
    Some((listener.ok()?, ControlFile(path)))
}
