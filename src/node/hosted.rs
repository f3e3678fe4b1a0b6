//! A *hosted* node runs inside a *host program*, such as LXD, that was written for libdqlite. The
//! crate `quire-dqlite` has the C functions, and docs/libdqlite.md says what such a program can
//! expect.
//!
//! The program has files of its own in the directory that it names. The node's are below `quire/`.
//!
//! *Invariant*: neither Quire nor dqlite starts an empty node in a directory with the other's data.
//! A node founds no cluster if its directory shows that it was a member of one.

pub(super) mod emptied;
pub(super) mod founder;
mod guard;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::raft::names::NameService;
use crate::server::Listener;
use quire_base::{Env, MemberInfo, NodeId, address};
use quire_client::Dial;
use quire_config::local::IDENTITY_FILE;
use quire_config::{Config, Hosted};
use quire_disk::{Disk, RealDisk};
use quire_store::log::LogId;

use self::founder::ELECTION_MAX;
pub(crate) use self::founder::FOUNDERS;
use super::offline::{OfflineNode, open_at_rest, wrong};
use super::recovery::losses;
use super::recovery::reconfigure::{self, PendingRecovery};
use super::{Node, NodeError, StoredIdentity, Surroundings};

const DATA: &str = "quire";

/// go-dqlite's list of the members. A new founder has only itself there.
const MEMBERS_FILE: &str = "cluster.yaml";

/// Transaction timeout that never expires in practice: host programs do not retry an aborted one.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The clients of a host program all come from one address: its own.
const CONNECTIONS_MAX: u32 = 8192;

/// dqlite has no such limit, and Juju has a database for each model.
const DATABASES_MAX: u32 = 100_000;

/// Has room for SQLite's largest value. `limits.memory` still applies.
const FRAME_BYTES_MAX: u64 = 1 << 30;

/// Returns a node id: the top bit, the Unix time in ms, and 21 random bits. A node lists members by
/// id, and host programs expect them in the order in which they joined.
pub fn new_id() -> NodeId {
    let env = Env::real();
    let now = u64::try_from(env.clock.unix().as_millis()).unwrap_or_default();
    1 << 63 | now << 21 | env.random.next_u64() >> 43
}

/// The directory that a host program passes to libdqlite.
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
        (config.timeouts.idle_writer, config.timeouts.transaction) = (NO_TIMEOUT, NO_TIMEOUT);
        config.limits.connections = CONNECTIONS_MAX;
        config.limits.connections_per_address = CONNECTIONS_MAX;
        config.limits.databases = DATABASES_MAX;
        config.limits.frame_bytes = FRAME_BYTES_MAX;
        "warn".clone_into(&mut config.log.level);
        config
    }

    /// Starts a node with the settings of [`HostDir::config`]. A new first member founds its
    /// cluster only when a client has come, and no existing cluster has called it soon after.
    /// With a `lookup`, the node resolves the names of other members.
    pub async fn start(
        &self,
        mut config: Config,
        listener: Listener,
        dialer: Arc<dyn Dial>,
        lookup: Option<Arc<dyn NameService>>,
    ) -> Result<Node, NodeError> {
        address::check_opaque(&config.address).map_err(NodeError::Configuration)?;
        self.refuse_dqlite()?;
        let disk = RealDisk::open(&self.data()).map_err(|error| wrong(&self.0, error))?;
        disk.set_budget(config.limits.disk_budget);
        if self.data().join(losses::MARK).exists() && reconfigure::pending(&*disk)?.is_none() {
            return Err(NodeError::Configuration(losses::advice_for_host(&self.data())));
        }

        let stored = StoredIdentity::load(&*disk)?.unwrap_or_default();
        let has_cluster = stored.cluster.is_some();
        let was_called = stored.joined || stored.recovering;
        if config.bootstrap && !has_cluster && (was_called || self.was_member()) {
            tracing::warn!(
                "{} has no data, but was a member's: this node founds no cluster, and waits for the \
                 data of the others. To begin a new, empty cluster instead, stop the program, and \
                 remove {} and go-dqlite's info.yaml and {MEMBERS_FILE} there",
                self.0.display(),
                guard::NAME,
            );
            config.bootstrap = false;
            config.wait = true;
        }
        if has_cluster || !config.bootstrap {
            self.write_guard()?;
        }

        let on = Surroundings { listener, dialer, lookup, disk, env: Env::real() };
        let node = Node::start_on(config, on).await?;
        let member = node.member();
        if !member.network().identity().other_clusters().listening().is_over() {
            return Ok(node);
        }
        self.write_guard()?;

        // In dqlite a single voter leads at once, so host programs do not wait for an election.
        let members = member.core().view().members;
        let is_founding = members.is_empty() && member.config().bootstrap;
        if is_founding || members.iter().filter(|it| it.votes()).map(|it| it.id).eq([member.id()]) {
            member.wait_for_leader(ELECTION_MAX).await;
        }
        Ok(node)
    }

    /// True if the files beside the node's data show that it has belonged to a cluster.
    #[allow(clippy::disallowed_methods, reason = "this file is the host's")]
    fn was_member(&self) -> bool {
        let listed = std::fs::read_to_string(self.0.join(MEMBERS_FILE)).unwrap_or_default();
        self.has_guard() || listed.matches("Address:").count() > 1
    }

    pub(crate) fn has_guard(&self) -> bool {
        guard::is_in(&self.0)
    }

    fn write_guard(&self) -> Result<(), NodeError> {
        guard::write(&self.0).map_err(|error| wrong(&self.0, error))
    }

    /// Makes `members` the cluster from the next start on.
    pub fn recover(&self, members: &[MemberInfo]) -> Result<(), NodeError> {
        reconfigure::schedule(&self.at_rest()?, members)
    }

    /// Returns the last entry of the log. Writes nothing into a directory without data.
    pub fn last_entry(&self) -> Result<Option<LogId>, NodeError> {
        self.refuse_dqlite()?;
        if !self.data().join(IDENTITY_FILE).exists() {
            return Ok(None);
        }
        let disk = self.at_rest()?;
        let has_cluster = StoredIdentity::load(&*disk)?.is_some_and(|it| it.cluster.is_some());
        Ok(has_cluster.then(|| OfflineNode::from_disk(disk)).transpose()?.and_then(|it| it.last()))
    }

    /// Returns the log's last entry as the next start would leave it. A recovery appends one.
    pub(crate) fn last_entry_after_start(&self, last: LogId) -> Result<LogId, NodeError> {
        Ok(match reconfigure::pending(&*self.at_rest()?)? {
            Some((PendingRecovery { term, .. }, _)) if term > last.term => {
                LogId { term, index: last.index + 1 }
            }
            _ => last,
        })
    }

    /// Returns the id of the cluster and the members that the next start would know.
    pub(crate) fn cluster(&self) -> Result<(u64, Vec<MemberInfo>), NodeError> {
        let disk = self.at_rest()?;
        if let Some((pending, members)) = reconfigure::pending(&*disk)? {
            return Ok((pending.cluster, members));
        }
        let offline = OfflineNode::from_disk(disk)?;
        Ok((offline.cluster(), offline.listed))
    }

    /// Returns the name of one of dqlite's files in the directory.
    pub(crate) fn file_of_dqlite(&self) -> Result<Option<String>, NodeError> {
        for entry in self.0.read_dir().map_err(|error| wrong(&self.0, error))? {
            let name = entry.map_err(|error| wrong(&self.0, error))?.file_name();
            let name = name.to_string_lossy();
            if is_of_dqlite(&name) && !(name == guard::NAME && self.has_guard()) {
                return Ok(Some(name.into_owned()));
            }
        }
        Ok(None)
    }

    fn at_rest(&self) -> Result<Arc<dyn Disk>, NodeError> {
        self.refuse_dqlite()?;
        open_at_rest(&self.data())
    }

    fn refuse_dqlite(&self) -> Result<(), NodeError> {
        let Some(name) = self.file_of_dqlite()? else { return Ok(()) };
        Err(NodeError::Configuration(format!(
            "{} has dqlite's file {name}, and this libdqlite is Quire's: stop all members, run \
             `quire import-dqlite DIRECTORIES --to NEW` once with the directories of all, and give \
             each a copy of NEW",
            self.0.display()
        )))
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
