//! The checks of a start: the address and the directory are free, the directory belongs to this
//! node and cluster, and its log fits its checkpoint.
//!
//! *Invariant*: each refusal says what the operator can do.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::raft::connection::LocalIdentity;
use crate::raft::machine::purge as purge_log;
use crate::raft::names::{HostNames, LOOKUP_MAX};
use crate::server::Listener;
use quire_base::address::{has_host_name, is_local};
use quire_base::{limits, threads};
use quire_config::local::last_address;
use quire_disk::{Disk, RealDisk};
use quire_store::log::{Log, LogId};
use quire_store::pages::Catalog;

use super::identity::StoredIdentity;
use super::{Startup, founding, search};
use crate::node::error::{NodeError, failed};
use crate::node::recovery::ended;
use crate::node::security::widened_address;
use quire_config::Config;

/// Pause between attempts to bind the address and lock the directory, while another node of this
/// process is ending.
const CLAIM_PAUSE: Duration = Duration::from_millis(5);

/// Binds the address and locks the directory. Retries for a limited time while another node of this
/// process is ending, because that node may still hold both.
pub(crate) async fn claim(
    config: &Config,
    names: &HostNames,
) -> Result<(Listener, Arc<dyn Disk>), NodeError> {
    let deadline = Instant::now() + limits::PREVIOUS_NODE_END_MAX;
    loop {
        let wait = threads::is_any_ending() && Instant::now() < deadline;
        let claimed =
            bind(config, names).await.and_then(|bound| Ok((bound, open_directory(config)?)));
        match claimed {
            Err(_) if wait => tokio::time::sleep(CLAIM_PAUSE).await,
            Err(error) => return Err(error),
            Ok((listener, disk)) => {
                if let Listener::Tcp(tcp) = &listener
                    && let Ok(bound) = tcp.local_addr()
                {
                    log_bound_address(config, bound, names).await;
                }
                return Ok((listener, disk));
            }
        }
    }
}

/// Binds the address. A transient error is no error of the configuration, so a service manager
/// starts the node again.
async fn bind(config: &Config, names: &HostNames) -> Result<Listener, NodeError> {
    let key = if config.listen.is_some() { "listen" } else { "address" };
    let at = widened_address(config).unwrap_or(config.listens_at());
    let transient = |error| {
        NodeError::Failed(format!(
            "{key} {at}: {error}: check the network and the name server, and start the node again"
        ))
    };
    let permanent = |error| {
        NodeError::Configuration(format!("{key} {at}: {error}: choose another with --{key}"))
    };
    // After a reboot, a name or an interface that worked before may not be up yet.
    let has_worked = || last_address(&config.data_dir).is_some_and(|it| it == at);
    let candidates = match has_host_name(at) {
        false => vec![at.to_owned()],
        true => match names.addresses(at).await {
            Ok(found) => found.iter().map(SocketAddr::to_string).collect(),
            Err(error) if founding::may_resolve_later(&error) || has_worked() => {
                return Err(transient(error));
            }
            Err(error) => return Err(permanent(error)),
        },
    };
    let mut error = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for candidate in candidates {
        match Listener::bind(&candidate).await {
            Ok(listener) => return Ok(listener),
            // A name may also resolve to other machines. Keep "address in use" over their errors.
            Err(_) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(last) => error = last,
        }
    }
    let is_transient = error.kind() == io::ErrorKind::AddrNotAvailable && has_worked();
    Err(if is_transient { transient(error) } else { permanent(error) })
}

/// Logs where the node listens, if its address does not show that. Warns if other members cannot
/// connect there. The node does not choose a wider address, because the operator may rely on
/// loopback.
async fn log_bound_address(config: &Config, bound: SocketAddr, names: &HostNames) {
    let at = config.listens_at();
    if has_host_name(at) || config.listen.is_some() || bound.ip().is_unspecified() {
        tracing::info!(%bound, "listening");
    }
    // An operator who has chosen loopback with `listen` has a proxy in front of the node.
    if !bound.ip().is_loopback() || config.listen.is_some() && is_local(at) {
        return;
    }
    let mut others = config.known_addresses();
    // A founder knows no members yet. Only its name shows that it expects other machines.
    let expects_others = others.is_empty() && !is_local(at);
    others.retain(|address| !is_local(address));
    if expects_others || !are_on_this_machine(&others, names).await {
        let port = bound.port();
        tracing::warn!(
            "{at} is the loopback address {} here, so other machines cannot reach this node: \
             correct --address or /etc/hosts, or add --listen 0.0.0.0:{port}",
            bound.ip()
        );
    }
}

/// Returns false also if the name server is too slow to tell.
async fn are_on_this_machine(addresses: &[String], names: &HostNames) -> bool {
    let are_all_here = async {
        for address in addresses {
            if founding::addresses_here(address, names).await.unwrap_or_default().is_empty() {
                return false;
            }
        }
        true
    };
    tokio::time::timeout(LOOKUP_MAX, are_all_here).await.unwrap_or(false)
}

pub(crate) const NO_IDENTITY: &str = "the data directory has a log, but no node.toml, the file with \
                           the node's id and cluster: restore that file from a backup; or empty the \
                           directory, and start the node with its --id and --join ADDRESS: it then \
                           copies its data from the other members";

const NO_STARTUP_MODE: &str = "the data directory is new: name the nodes of its cluster with --cluster \
                          A,B,C (the same on each), or use --join ADDRESS to join one, --bootstrap \
                          to found one alone, or --wait to be added to one";

/// True when the configuration says how an empty node gets into a cluster.
fn has_startup_mode(config: &Config) -> bool {
    config.bootstrap || config.wait || !config.join.is_empty() || !config.cluster.is_empty()
}

/// If `address` has its default value and `cluster` is set, takes the address from `cluster`.
pub(crate) async fn at_own_address(config: Config, names: &HostNames) -> Result<Config, NodeError> {
    // All lookups of a start run at once, so a slow name server delays it only once.
    names.begin(config.listens_at());
    for address in config.known_addresses() {
        names.begin(&address);
    }
    let address = founding::own_address(&config, last_address(&config.data_dir), names).await?;
    Ok(Config { address, ..config })
}

fn open_directory(config: &Config) -> Result<Arc<dyn Disk>, NodeError> {
    let path = config.data_dir.display();
    if !has_startup_mode(config) && !config.data_dir.exists() {
        return Err(NodeError::Configuration(NO_STARTUP_MODE.to_owned()));
    }
    let disk = RealDisk::open(&config.data_dir).map_err(|error| match error.kind() {
        std::io::ErrorKind::WouldBlock => NodeError::Configuration(format!(
            "data directory {path}: another node uses it: stop that node, or choose another with \
             --dir"
        )),
        _ => NodeError::Configuration(format!("data directory {path}: {error}")),
    })?;
    disk.set_budget(config.limits.disk_budget);
    Ok(disk)
}

/// Refuses a log or databases of a newer build, before anything is written. The format number in
/// `node.toml` covers the other files. `StoredIdentity::load` checks that number.
pub(crate) fn refuse_newer_formats(disk: &dyn Disk) -> Result<(), NodeError> {
    let newer = match quire_store::log::newer_format(disk).map_err(failed("the log"))? {
        Some(what) => Some(what),
        None => quire_store::pages::newer_format(disk).map_err(failed("the databases"))?,
    };
    match newer {
        Some(what) => Err(NodeError::Configuration(format!(
            "the data directory was written by a newer version of quire ({what}, which this one \
             cannot read): start that version"
        ))),
        None => Ok(()),
    }
}

/// True if the stored id is binding. With a `cluster` list, the id comes from the list or from the
/// other nodes until the node belongs to a cluster.
fn is_id_fixed(known: &StoredIdentity, config: &Config) -> bool {
    config.cluster.is_empty() || known.cluster.is_some()
}

/// Fails if the directory belongs to another node than the configuration names.
pub(crate) fn check_id(config: &Config, known: &StoredIdentity) -> Result<(), NodeError> {
    match config.id {
        Some(id) if id != known.id && is_id_fixed(known, config) => {
            Err(NodeError::Configuration(format!(
                "the data directory belongs to node {}, not {id}: choose its own with --dir, or leave \
             --id out",
                known.id
            )))
        }
        _ => Ok(()),
    }
}

/// Finds this node's identity, from its directory and its configuration.
pub(crate) async fn identify(
    start: Startup<'_>,
    known: Option<StoredIdentity>,
) -> Result<StoredIdentity, NodeError> {
    let Startup { config, dialer, env, .. } = start;
    let wrong = |what: String| Err(NodeError::Configuration(what));
    let Some(known) = known.filter(|known| is_id_fixed(known, config)) else {
        if !has_startup_mode(config) {
            return wrong(NO_STARTUP_MODE.to_owned());
        }
        let found = search::find(config, dialer, limits::JOIN_CHECK_MAX).await;
        let cluster =
            found.map_err(NodeError::Configuration)?.filter(|_| !config.cluster.is_empty());
        if config.bootstrap && cluster.is_some() {
            return wrong(
                "bootstrap: nodes of `cluster` belong to a cluster already, and this one would \
                 found a second: leave --bootstrap out"
                    .to_owned(),
            );
        }
        let listed = cluster.map_or_else(|| founding::number_of(config), |found| found.id);
        // A new id is random, so it is very unlikely that another node has it. The id is below
        // 2^53, so an `f64` holds it exactly.
        let new = || (env.random.next_u64() >> 11).max(1 << 32);
        let id = match config.id.or(listed) {
            Some(id) => id,
            None if config.bootstrap => 1,
            None => new(),
        };
        // A new node must catch up before it may campaign. If the node founds a cluster,
        // `entries_needed` is cleared again.
        return Ok(StoredIdentity::new(id, &config.address).with_entries_needed());
    };
    if known.joined && known.cluster.is_none() && founding::founds_alone(config) {
        return wrong(founding::SECOND_CLUSTER.to_owned());
    }
    if config.address == known.address {
        return Ok(known);
    }
    if known.cluster.is_none() && config.known_addresses().is_empty() {
        return wrong(format!(
            "the address of this node has changed from {} to {}, but it knows no cluster to \
             notify: name a member with --join ADDRESS, or start it with --address {}",
            known.address, config.address, known.address
        ));
    }
    tracing::info!(before = known.address, now = config.address, "this node has a new address");
    Ok(StoredIdentity { address: config.address.clone(), ..known })
}

/// Purges the log up to the snapshot, if this start has finished an interrupted snapshot install.
pub(crate) fn finish_install(log: &Log, catalog: &Catalog) -> Result<(), NodeError> {
    let Some(last) = catalog.installed_at_start() else { return Ok(()) };
    purge_log(log, last).map_err(failed("the log"))?;
    catalog.forget_install().map_err(failed("incoming"))
}

/// Fails if a peer has reported that an operator replaced this cluster with a new one, after it
/// lost its quorum. Stores that in `node.toml`.
pub(crate) fn check_not_ended(
    disk: &dyn Disk,
    stored: &StoredIdentity,
    identity: &LocalIdentity,
) -> Result<(), NodeError> {
    let Some(address) = identity.other_clusters().successor() else { return Ok(()) };
    let ended = StoredIdentity { recovered_at: Some(address.to_owned()), ..stored.clone() };
    ended.store(disk).map_err(failed("node.toml"))?;
    Err(NodeError::Configuration(ended::ended_message(address)))
}

/// Checks that the log fits the checkpoint record. The log must not end before the last entry that
/// the record covers, and no later entry may be purged. Otherwise part of the log was lost, or the
/// record is an old copy.
pub(crate) fn check_log_reaches(log: &Log, catalog: &Catalog) -> Result<(), NodeError> {
    let state = log.state();
    let recorded = catalog.checkpointed().last.map(|last| last.index);
    let advice = "part of the data directory is missing: restore the whole directory from a \
                  backup, or remove this member and join the cluster again";
    if let Some(purged) = state.purged.filter(|purged| recorded < Some(purged.index)) {
        let covers = recorded.map_or("nothing".to_owned(), |index| format!("entry {index}"));
        return Err(NodeError::Failed(format!(
            "the log begins after entry {}, and the checkpoint record covers {covers}: {advice}",
            purged.index
        )));
    }
    match covered_beyond_log(log, catalog) {
        None => Ok(()),
        Some(covered) => Err(NodeError::Failed(format!(
            "the log ends before entry {}, which the checkpoint covers: {advice}",
            covered.index
        ))),
    }
}

/// Returns the last entry that the checkpoint record covers, if the log ends before it.
pub(crate) fn covered_beyond_log(log: &Log, catalog: &Catalog) -> Option<LogId> {
    let state = log.state();
    let last = state.last.max(state.purged).map(|last| last.index);
    catalog.checkpointed().last.filter(|covered| last < Some(covered.index))
}
