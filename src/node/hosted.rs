//! A node in a *host*: a program that was written for dqlite's library. The crate `quire-dqlite` has
//! the C functions, and docs/libdqlite.md says what a host can expect.
//!
//! The host has files of its own in the directory that it names. The node's are below `quire/`.
//!
//! *Invariant*: neither Quire nor dqlite starts empty beside the other's data.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::server::Listener;
use quire_base::{Env, MemberInfo, NodeId, address};
use quire_client::Dial;
use quire_config::local::IDENTITY_FILE;
use quire_config::{Config, Hosted};
use quire_disk::{Disk, RealDisk};
use quire_store::log::LogId;

use super::offline::{Offline, open_at_rest};
use super::recovery::relist;
use super::{Node, NodeError, Surroundings};

/// A node with one of these ids founds a cluster, as in dqlite.
const FOUNDERS: [NodeId; 2] = [1, 0x2dc1_7185_8c31_55be];

const DATA: &str = "quire";

/// dqlite reads this file first, and fails unless it begins with its format's number.
const GUARD: (&str, &[u8; 32]) = ("metadata1", b"Quire has this data, in quire/.\n");

/// A host does not retry a transaction that the node has ended, so it gets all the time it wants.
const PATIENCE: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The clients of a host all come from one address: its own.
const CONNECTIONS_MAX: u32 = 8192;

/// Time for which a start waits until the only voter leads.
const ELECTION_MAX: Duration = Duration::from_secs(3);

/// Returns the milliseconds since 1970, between a set bit and 21 random ones. Hosts expect the
/// members in the order in which they have joined, and a node lists them by their ids.
pub fn new_id() -> NodeId {
    let env = Env::real();
    let now = u64::try_from(env.clock.unix().as_millis()).unwrap_or_default();
    1 << 63 | now << 21 | env.random.next_u64() >> 43
}

/// The directory that a host names.
#[derive(Clone, Debug)]
pub struct HostDir(PathBuf);

impl HostDir {
    pub fn new(path: impl Into<PathBuf>) -> HostDir {
        HostDir(path.into())
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.0.join(DATA)
    }

    /// Returns the settings with which a node behaves like dqlite's.
    pub fn config(&self, id: NodeId, address: &str) -> Config {
        let bootstrap = FOUNDERS.contains(&id);
        let mut config = Config {
            data_dir: self.data(),
            id: Some(id),
            address: address.to_owned(),
            bootstrap,
            wait: !bootstrap,
            hosted: Some(Hosted::default()),
            insecure: true,
            ..Config::default()
        };
        config.roles.automatic = false;
        (config.timeouts.idle_writer, config.timeouts.transaction) = (PATIENCE, PATIENCE);
        config.limits.connections = CONNECTIONS_MAX;
        config.limits.connections_per_address = CONNECTIONS_MAX;
        config
    }

    /// Starts a node with the settings of [`HostDir::config`].
    pub async fn start(
        &self,
        config: Config,
        listener: Listener,
        dialer: Arc<dyn Dial>,
    ) -> Result<Node, NodeError> {
        address::check_opaque(&config.address).map_err(NodeError::Configuration)?;
        self.refuse_dqlite()?;
        let disk = RealDisk::open(&self.data()).map_err(|error| self.wrong(error))?;
        let (name, content) = GUARD;
        if !self.0.join(name).exists() {
            let beside = RealDisk::open_shared(&self.0).map_err(|error| self.wrong(error))?;
            quire_disk::replace(&*beside, name, content).map_err(|error| self.wrong(error))?;
        }
        let on = Surroundings { listener, dialer, disk, env: Env::real() };
        let node = Node::start_on(config, on).await?;
        // In dqlite a lone voter leads at once, and hosts do not wait for that.
        let (member, members) = (node.member(), node.member().core().view().members);
        let is_founding = members.is_empty() && member.config().bootstrap;
        if is_founding || members.iter().filter(|it| it.votes()).map(|it| it.id).eq([member.id()]) {
            member.wait_for_leader(ELECTION_MAX).await;
        }
        Ok(node)
    }

    /// Makes `members` the cluster from the next start on.
    pub fn recover(&self, members: &[MemberInfo]) -> Result<(), NodeError> {
        relist::ask(&self.at_rest()?, members)
    }

    /// Returns the last entry of the log. Writes nothing into a directory without data.
    pub fn last_entry(&self) -> Result<Option<LogId>, NodeError> {
        self.refuse_dqlite()?;
        if !self.data().join(IDENTITY_FILE).exists() {
            return Ok(None);
        }
        let disk = self.at_rest()?;
        let has_cluster =
            super::StoredIdentity::load(&*disk)?.is_some_and(|it| it.cluster.is_some());
        Ok(has_cluster.then(|| Offline::look_at(disk)).transpose()?.and_then(|it| it.last()))
    }

    /// Returns the members that the next start would know.
    pub(crate) fn members(&self) -> Result<Vec<MemberInfo>, NodeError> {
        let disk = self.at_rest()?;
        relist::pending(&*disk)?.map_or_else(|| Ok(Offline::look_at(disk)?.listed), Ok)
    }

    fn at_rest(&self) -> Result<Arc<dyn Disk>, NodeError> {
        self.refuse_dqlite()?;
        open_at_rest(&self.data())
    }

    fn refuse_dqlite(&self) -> Result<(), NodeError> {
        let is_guard = |path: &Path| std::fs::read(path).is_ok_and(|it| it == GUARD.1);
        for entry in self.0.read_dir().map_err(|error| self.wrong(error))? {
            let path = entry.map_err(|error| self.wrong(error))?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if is_of_dqlite(&name) && !(name == GUARD.0 && is_guard(&path)) {
                let dir = self.0.display();
                return Err(NodeError::Configuration(format!(
                    "{dir} has dqlite's file {name}, and this libdqlite is Quire's: stop all \
                     members, run `quire import-dqlite DIRECTORIES --to NEW` once with the directories \
                     of all, and give each a copy of NEW"
                )));
            }
        }
        Ok(())
    }

    fn wrong(&self, error: io::Error) -> NodeError {
        NodeError::Configuration(format!("{}: {error}", self.0.display()))
    }
}

/// True for the names of segments, snapshots and votes.
fn is_of_dqlite(name: &str) -> bool {
    let are_numbers = |text: &str, count| {
        text.split('-').count() == count && text.split('-').all(|it| it.parse::<u64>().is_ok())
    };
    let after = |prefix| name.trim_end_matches(".meta").strip_prefix(prefix).unwrap_or_default();
    name.len() == 33 && are_numbers(name, 2)
        || are_numbers(after("open-"), 1)
        || are_numbers(after("snapshot-"), 3)
        || matches!(name, "metadata1" | "metadata2")
}
