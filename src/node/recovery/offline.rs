//! Reads a data directory while its node does not run, and recovers a cluster after a permanent
//! quorum loss. [`OfflineNode::take_over`] makes the node the only member of a cluster with a new
//! id, so that the members of the old cluster cannot connect to the node. The whole log is kept,
//! even entries that this node does not know to be committed: the old leader may have acknowledged
//! them.
//!
//! *Invariant*: [`OfflineNode::open`] changes no data. `take_over` first makes a durable copy of
//! the log, `node.toml` and the checkpoint record. After a power cut `take_over` can be called
//! again.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, mpsc};

use crate::raft::command::{DecodedCommand, decode};
use crate::raft::core::members_of;
use crate::raft::membership::{MemberSet, decode_membership, read_stored_membership};
use crate::raft::types::Membership;
use quire_base::codec::Reader;
use quire_base::{DatabaseId, DatabaseName, Executor, MemberInfo, NodeId, Randomness};
use quire_disk::{self, Disk, RealDisk};
use quire_store::log::{
    self, Entry, EntryKind, Log, LogCallback, LogError, LogId, LogOptions, LogState, ReadOnlyLog,
    Vote,
};
use quire_store::pages::{Catalog, CatalogChange, DeltaHeader};

use super::ended::old_member;
use super::{losses, recovering};
use crate::node::startup::identity::StoredIdentity;
use crate::node::startup::{moves, stamp};
use crate::node::{NodeError, check_log_reaches, finish_install};

/// Name prefix of the directories that keep the files from before a recovery.
const KEPT: &str = "before-recovery";

pub struct OfflineNode {
    disk: Arc<dyn Disk>,
    stored: StoredIdentity,
    state: LogState,
    /// Last known membership.
    pub members: MemberSet,
    /// The same with roles.
    pub(crate) listed: Vec<MemberInfo>,
    /// Databases and their versions, after all entries of the log.
    pub databases: BTreeMap<String, u64>,
}

/// With a pending recovery and a damaged log, a node cannot start, and so cannot repair that log.
fn advice_on_damage(disk: &dyn Disk) -> &'static str {
    if matches!(super::reconfigure::pending(disk), Ok(Some(_))) {
        "move this directory away, and put a copy of the newest member's in its place. A copy over \
         the old files mixes two logs"
    } else {
        "start its node, which repairs the log if it can, stop the node, and run this command again"
    }
}

impl OfflineNode {
    /// Reads the data directory at `path`. Fails if its node runs or never belonged to a cluster,
    /// or if its log or checkpoint record cannot be read.
    pub fn open(path: &Path) -> Result<OfflineNode, NodeError> {
        let disk = open_at_rest(path)?;
        OfflineNode::from_disk(disk).map_err(|error| wrong(path, &error))
    }

    /// Reads the data directory on `disk`.
    pub fn from_disk(disk: Arc<dyn Disk>) -> Result<OfflineNode, NodeError> {
        let stored = StoredIdentity::load(&*disk)?.unwrap_or_default();
        if stored.cluster_id() == 0 {
            return Err(failed("it has never been a member of a cluster"));
        }
        let (recorded, described) = Catalog::read_checkpoint(&*disk).map_err(failed)?;
        let look = ReadOnlyLog::at(&*disk, recorded.last).map_err(|error| match error {
            LogError::Damaged { segment, offset, .. } => failed(format!(
                "segment {segment:016x} of its Raft log is damaged at byte {offset}: {}",
                advice_on_damage(&*disk)
            )),
            error => failed(error),
        })?;
        let mut membership = Membership::default();
        if !recorded.membership.is_empty() {
            let stored = read_stored_membership(&mut Reader::shared(recorded.membership.into()));
            membership = stored.map_err(failed)?.membership().clone();
        }
        let mut versions = LoggedVersions::default();
        versions.known.extend(
            described
                .into_iter()
                .map(|it| (it.id, (it.name.as_str().to_owned(), it.position.point.version))),
        );
        let (first, last) = look.indices().unwrap_or((1, 0));
        for index in first..=last {
            let entry = look.entry(index).map_err(failed)?;
            let Some(Entry { kind, payload, id }) = entry else { continue };
            match kind {
                EntryKind::Blank => {}
                EntryKind::Membership => membership = decode_membership(payload).map_err(failed)?,
                EntryKind::Command if Some(id) <= recorded.last => {}
                EntryKind::Command => versions.record(index, &payload),
            }
        }
        let visible = |(name, _): &(String, u64)| DatabaseName::new(name).is_ok();
        let databases = versions.known.into_values().filter(visible).collect();
        let (members, listed) = (MemberSet::of(&membership), members_of(&membership));
        Ok(OfflineNode { disk, stored, state: look.state(), members, listed, databases })
    }

    pub fn node(&self) -> NodeId {
        self.stored.id
    }

    pub fn address(&self) -> &str {
        &self.stored.address
    }

    pub fn cluster(&self) -> u64 {
        self.stored.cluster_id()
    }

    pub fn last(&self) -> Option<LogId> {
        self.state.last
    }

    /// Last entry that the node knows to be committed.
    pub fn committed(&self) -> Option<LogId> {
        self.state.committed
    }

    /// Makes the node the only member of a new cluster. Returns the name of the subdirectory that
    /// keeps a copy of the files from before the recovery.
    pub fn take_over(self, random: &dyn Randomness) -> Result<String, NodeError> {
        let alone = MemberSet::alone(self.stored.id, &self.stored.address);
        let payload = alone.encode().ok_or_else(|| failed("a membership without an address"))?;
        let kept = self.keep_a_copy().map_err(failed)?;
        let (disk, id, address) = (self.disk.clone(), self.stored.id, self.stored.address.clone());
        let log = self.enter_cluster(random.next_u64().max(1), id, address, |it| it == id)?;
        let LogState { vote, last, .. } = log.state();
        let term = vote.map_or(0, |vote| vote.term).max(last.map_or(0, |last| last.term)) + 1;
        let index = last.map_or(0, |last| last.index + 1);
        let entry = Entry { id: LogId { term, index }, kind: EntryKind::Membership, payload };
        // Writes the vote and the entry as if this node had won an election in `term`. That is
        // safe, because the new cluster has no other member that could lead in `term`.
        durable(|done| log.save_vote(Vote { term, node: id, committed: true }, done))?;
        durable(|done| log.append(vec![entry], done))?;
        log.stop();
        // The operator has chosen this directory, even if it is a copy or has lost writes.
        losses::unmark(&*disk).map_err(failed)?;
        stamp::renew(&*disk).map_err(failed)?;
        moves::allow_next(&*disk).map_err(failed)?;
        Ok(kept)
    }

    /// Makes the directory that of node `id` in `cluster`, and opens its log for the new
    /// membership. Old members will be told that their cluster has ended, unless `stays` is true.
    pub(super) fn enter_cluster(
        self,
        cluster: u64,
        id: NodeId,
        address: String,
        stays: impl Fn(NodeId) -> bool,
    ) -> Result<Log, NodeError> {
        let OfflineNode { disk, mut stored, members, .. } = self;
        let old = stored.cluster_id();
        let gone = members.addresses.iter().filter(|(id, _)| old != cluster && !stays(**id));
        stored.old_members.extend(gone.map(|(_, address)| old_member(old, address)));
        log::forget_end(&*disk).map_err(failed)?;
        recovering::forget_high_water_marks(&*disk).map_err(failed)?;
        let (recorded, _) = Catalog::read_checkpoint(&*disk).map_err(failed)?;
        let options = LogOptions { covered: recorded.last, ..LogOptions::default() };
        let log = Log::open(disk.clone(), Executor::Inline, options).map_err(failed)?;
        // An interrupted install may have left a snapshot that is newer than the log.
        let catalog = Catalog::open(disk.clone()).map_err(failed)?;
        finish_install(&log, &catalog)?;
        check_log_reaches(&log, &catalog)?;
        // Stores the new cluster id before the new membership. After a crash in between, the node
        // still has the old membership. But the old members refuse the new cluster id, so the node
        // cannot form a quorum with them.
        let (recovering, entries_needed, recovered_at) = (false, None, None);
        let stored =
            StoredIdentity { id, address, recovering, entries_needed, recovered_at, ..stored };
        stored.in_cluster(cluster).store(&*disk).map_err(failed)?;
        Ok(log)
    }

    /// Copies the log, `node.toml` and the checkpoint record into a new directory.
    fn keep_a_copy(&self) -> std::io::Result<String> {
        let disk = &*self.disk;
        let name = |n: u32| format!("{KEPT}-{n}");
        let mut number = 1;
        while disk.exists(&name(number))? {
            number += 1;
        }
        let kept = name(number);
        disk.create_dir(&format!("{kept}/log"))?;
        let mut paths: Vec<String> =
            disk.list("log")?.into_iter().map(|name| format!("log/{name}")).collect();
        paths.extend(["node.toml".to_owned(), "checkpoint".to_owned()]);
        for path in paths {
            if disk.exists(&path)? {
                let file = disk.create(&format!("{kept}/{path}"))?;
                file.write_at(&quire_disk::read_all(disk, &path)?, 0)?;
                file.sync()?;
            }
        }
        for dir in [&format!("{kept}/log"), &kept, ""] {
            disk.sync_dir(dir)?;
        }
        Ok(kept)
    }
}

pub(crate) fn wrong(path: &Path, what: impl std::fmt::Display) -> NodeError {
    NodeError::Configuration(format!("{}: {what}", path.display()))
}

/// Opens the data directory of a node that does not run.
pub fn open_at_rest(path: &Path) -> Result<Arc<dyn Disk>, NodeError> {
    let identity = path.join("node.toml");
    let is_there = identity.try_exists().map_err(quire_base::owners::explain(&identity));
    if !is_there.map_err(|error| wrong(path, error))? {
        return Err(wrong(path, "this is not a data directory: it has no node.toml"));
    }
    let disk = RealDisk::open(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::WouldBlock => wrong(path, "its node runs: stop it first"),
        _ => wrong(path, error),
    })?;
    Ok(disk)
}

/// Databases and their versions, according to the log.
#[derive(Default)]
struct LoggedVersions {
    known: BTreeMap<DatabaseId, (String, u64)>,
    /// A large delta is split into parts, one in each log entry. For each database with such a
    /// delta in progress, this is the version that the database has after the last part.
    staged: BTreeMap<DatabaseId, u64>,
}

impl LoggedVersions {
    fn record(&mut self, index: u64, command: &[u8]) {
        let header = |bytes| DeltaHeader::decode(&mut Reader::new(bytes)).ok();
        match decode(command) {
            Ok(DecodedCommand::Deltas(deltas)) => {
                for header in deltas.into_iter().filter_map(header) {
                    self.raise_version(header.database, header.base_version + 1);
                }
            }
            Ok(DecodedCommand::Part(part)) => {
                if part.number == 0
                    && let Some(header) = header(part.bytes)
                {
                    self.staged.insert(part.database, header.base_version + 1);
                }
                if part.last
                    && let Some(version) = self.staged.remove(&part.database)
                {
                    self.raise_version(part.database, version);
                }
            }
            Ok(DecodedCommand::Create { name, .. }) => {
                let name = name.as_str().to_owned();
                if self.known.values().all(|(other, _)| *other != name) {
                    self.known.insert(index, (name, 0));
                }
            }
            Ok(DecodedCommand::Change(CatalogChange::Create { .. })) => {
                self.known.entry(index).or_insert((DatabaseName::hidden(index).to_string(), 0));
            }
            Ok(DecodedCommand::Change(
                CatalogChange::Drop { id, name } | CatalogChange::Rename { id, from: name, .. },
            )) if self.known.get(&id).is_none_or(|(has, _)| has != name.as_str()) => {}
            Ok(DecodedCommand::Change(CatalogChange::Drop { id, .. })) => {
                drop(self.known.remove(&id))
            }
            Ok(DecodedCommand::Change(CatalogChange::Rename { id, name, replaces, .. })) => {
                let other = self.known.iter().find(|(_, (other, _))| other == name.as_str());
                if other.is_none_or(|(other, _)| Some(*other) == replaces)
                    && let Some(known) = self.known.get_mut(&id)
                {
                    known.0 = name.to_string();
                    self.known.remove(&replaces.unwrap_or(0));
                }
            }
            Ok(DecodedCommand::Discard { .. }) | Err(_) => {}
        }
    }

    fn raise_version(&mut self, database: DatabaseId, made: u64) {
        if let Some((_, version)) = self.known.get_mut(&database) {
            *version = made.max(*version);
        }
    }
}

pub(super) fn durable(call: impl FnOnce(LogCallback)) -> Result<(), NodeError> {
    let (tell, receiver) = mpsc::sync_channel(1);
    call(Box::new(move |result| drop(tell.send(result))));
    receiver.recv().map_err(failed)?.map_err(failed)
}

pub(crate) fn failed(error: impl ToString) -> NodeError {
    NodeError::Failed(error.to_string())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::raft::command::create;
    use quire_base::SplitMix;
    use quire_fake_disk::FakeDisk;

    /// Node 2 of a cluster of three. Its log has a vote and three entries that are not known to be
    /// committed. One entry creates a database.
    pub(crate) fn survivor() -> FakeDisk {
        let disk = FakeDisk::new();
        let stored = StoredIdentity::new(2, "b:2").in_cluster(77);
        stored.store(&disk).unwrap();
        // Small segments make these tests faster, because each recovery copies the log.
        let options = LogOptions { segment_bytes: 64 << 10, ..LogOptions::default() };
        let log = Log::open(Arc::new(disk.clone()), Executor::Inline, options).unwrap();
        let addresses = [(1, "a:1"), (2, "b:2"), (3, "c:3")];
        let addresses = addresses.map(|(id, address)| (id, address.to_owned())).into();
        let members = MemberSet { addresses, voters: vec![[1, 2, 3].into()] };
        let name = DatabaseName::new("shop").unwrap();
        let entry = |index, kind, payload| Entry { id: LogId { term: 4, index }, kind, payload };
        let entries = vec![
            entry(0, EntryKind::Membership, members.encode().unwrap()),
            entry(1, EntryKind::Command, create(&name, 4096).0),
            entry(2, EntryKind::Blank, bytes::Bytes::new()),
        ];
        durable(|done| log.append(entries, done)).unwrap();
        durable(|done| log.save_vote(Vote { term: 9, node: 3, committed: false }, done)).unwrap();
        disk
    }

    pub(crate) fn look(disk: &FakeDisk) -> OfflineNode {
        OfflineNode::from_disk(Arc::new(disk.clone())).unwrap()
    }

    #[test]
    fn the_survivor_goes_on_alone_in_a_cluster_of_its_own() {
        let disk = survivor();
        let before = look(&disk);
        assert_eq!((before.node(), before.address(), before.cluster()), (2, "b:2", 77));
        assert_eq!(before.last(), Some(LogId { term: 4, index: 2 }));
        assert_eq!(before.members.voters, [[1, 2, 3].into()]);
        assert_eq!(before.databases, [("shop".to_owned(), 0)].into());
        let log = disk.list("log").unwrap();
        assert_eq!(before.take_over(&SplitMix::new(5)).unwrap(), "before-recovery-1");
        assert_eq!(disk.list("before-recovery-1/log").unwrap(), log);
        let after = look(&disk);
        assert_eq!(after.stored.old_members, ["000000000000004d a:1", "000000000000004d c:3"]);
        assert_eq!(after.members, MemberSet::alone(2, "b:2"));
        assert_eq!(after.last(), Some(LogId { term: 10, index: 3 }), "above every vote");
        assert_eq!(after.state.vote, Some(Vote { term: 10, node: 2, committed: true }));
        assert!(after.cluster() != 77 && after.cluster() != 0);
        assert_eq!(after.databases, [("shop".to_owned(), 0)].into());
    }

    /// Cuts the power at each disk call of a recovery. No log entry is lost, and a second recovery
    /// works.
    #[test]
    #[ignore = "long"]
    fn a_power_cut_on_the_way_leaves_a_directory_to_be_asked_again() {
        let disk = survivor().cut(quire_fake_disk::PowerCut::Keep);
        look(&disk).take_over(&SplitMix::new(5)).unwrap();
        let calls = disk.calls();
        for n in 0..=calls {
            for seed in 0..4 {
                let disk = disk.after_cut(n, seed);
                let found = look(&disk);
                assert!(found.last() >= Some(LogId { term: 4, index: 2 }), "cut after {n}");
                if found.members != MemberSet::alone(2, "b:2") {
                    assert!(found.members.voters == [[1, 2, 3].into()], "cut after {n}");
                }
                found.take_over(&SplitMix::new(6)).unwrap();
                let done = look(&disk);
                assert_eq!(done.members, MemberSet::alone(2, "b:2"), "cut after {n}, seed {seed}");
                assert_eq!(done.databases, [("shop".to_owned(), 0)].into());
            }
        }
    }
}
