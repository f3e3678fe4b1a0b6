//! A recovery with a list of members, as in dqlite's `dqlite_node_recover`. The operator gives the
//! same list to each member, or to one and copies its directory. That only stores the list. At its
//! next start each node appends the list to its own log, and the voters elect the newest log.
//!
//! *Invariant*: the appended entries of two nodes have the same log id only if their logs are
//! equal, and keep the order of those logs. No voter takes part before all listed voters have
//! answered.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use crate::raft::core::members_of;
use crate::raft::membership::{decode_membership, encode_listed};
use quire_base::codec::Reader;
use quire_base::{MemberInfo, address};
use quire_config::Config;
use quire_disk::Disk;
use quire_store::log::{Entry, EntryKind, LogId, LogState, Vote};

use super::offline::{OfflineNode, durable, failed};
use super::{checked_content, losses, with_checksum};
use crate::node::NodeError;
use crate::node::startup::stamp;

const PATH: &str = "recovery";

const FORMAT: u8 = 1;

/// The new membership entry gets the term of the log's last entry plus this, which no leader has
/// used. The next election starts higher by half of this again, so that no later leader reuses the
/// term of such an entry in another node's log.
const TERMS_SKIPPED: u64 = 2_000_000_000;

/// Content of the file `recovery`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PendingRecovery {
    /// Id that the cluster gets.
    pub cluster: u64,
    /// Term of the list's entry.
    pub term: u64,
    membership: Bytes,
}

impl PendingRecovery {
    fn encode(&self) -> Vec<u8> {
        let PendingRecovery { cluster, term, membership } = self;
        let body =
            [&[FORMAT][..], &cluster.to_le_bytes(), &term.to_le_bytes(), membership].concat();
        with_checksum(&body)
    }

    fn decode(bytes: &[u8]) -> Option<PendingRecovery> {
        let mut reader = Reader::new(checked_content(bytes)?);
        (reader.u8().ok()? == FORMAT).then_some(())?;
        let (cluster, term) = (reader.u64().ok()?, reader.u64().ok()?);
        Some(PendingRecovery { cluster, term, membership: Bytes::copy_from_slice(reader.rest()) })
    }
}

/// Returns the recovery that waits for the next start, if any, with its members.
pub(crate) fn pending(
    disk: &dyn Disk,
) -> Result<Option<(PendingRecovery, Vec<MemberInfo>)>, NodeError> {
    if !disk.exists(PATH).map_err(failed)? {
        return Ok(None);
    }
    let with_members = |it: PendingRecovery| {
        let members = members_of(&decode_membership(it.membership.clone()).ok()?);
        Some((it, members))
    };
    let read = PendingRecovery::decode(&quire_disk::read_all(disk, PATH).map_err(failed)?);
    let why = "the file `recovery` is damaged, or of a newer version: repeat the recovery";
    read.and_then(with_members).map(Some).ok_or(NodeError::Configuration(why.to_owned()))
}

/// True if this kind of recovery has appended to the log. Elections alone never reach such a term.
pub(crate) fn has_recovered(log: &LogState) -> bool {
    log.last.is_some_and(|last| last.term >= TERMS_SKIPPED)
}

/// Stores the member list for the next start, in place of any pending one.
pub(crate) fn schedule(disk: &Arc<dyn Disk>, members: &[MemberInfo]) -> Result<(), NodeError> {
    let wrong = |why: &str| NodeError::Configuration(format!("the list of members: {why}"));
    let ids: BTreeSet<_> = members.iter().map(|it| it.id).filter(|id| *id != 0).collect();
    let addresses: BTreeSet<_> = members.iter().map(|it| &it.address).collect();
    if ids.len() < members.len() || addresses.len() < members.len() {
        return Err(wrong("each needs an address and an id other than 0 of its own"));
    }
    addresses.iter().try_for_each(|it| address::check_opaque(it)).map_err(|why| wrong(&why))?;
    let membership = encode_listed(members).ok_or_else(|| wrong("it has no voter"))?;
    let offline = OfflineNode::from_disk(disk.clone())?;
    // All members compute the same new cluster id, and members of other clusters another one.
    let cluster = xxhash_rust::xxh3::xxh3_64_with_seed(&membership, offline.cluster()).max(1);
    let term = offline.last().map_or(0, |last| last.term) + TERMS_SKIPPED;
    quire_disk::replace(&**disk, PATH, &PendingRecovery { cluster, term, membership }.encode())
        .map_err(failed)
}

/// Appends the pending member list to the log. After a power cut, the next start resumes this.
pub(crate) fn apply_pending(disk: &Arc<dyn Disk>, config: &Config) -> Result<(), NodeError> {
    let Some((PendingRecovery { cluster, term, membership }, members)) = pending(&**disk)? else {
        return Ok(());
    };

    // The directory may be a copy from another member, so its stored id says nothing.
    let is_own =
        |it: &&MemberInfo| config.id.map_or(it.address == config.address, |id| it.id == id);
    let Some(own) = members.iter().find(is_own) else {
        let names: Vec<_> =
            members.iter().map(|it| format!("{} at {}", it.id, it.address)).collect();
        return Err(NodeError::Configuration(format!(
            "the data directory was recovered or imported for other nodes: {}",
            names.join(", ")
        )));
    };

    // An entry of this term is already there if an earlier start was interrupted.
    let stays = |id| members.iter().any(|it| it.id == id);
    let offline = OfflineNode::from_disk(disk.clone())?;
    let log = offline.enter_cluster(cluster, own.id, config.address.clone(), stays)?;
    let LogState { vote, last, .. } = log.state();
    if last.is_none_or(|last| last.term < term) {
        let voted = vote.map_or(0, |vote| vote.term).max(term + TERMS_SKIPPED / 2) + 1;
        durable(|done| log.save_vote(Vote { term: voted, node: own.id, committed: false }, done))?;
        let id = LogId { term, index: last.map_or(0, |last| last.index + 1) };
        let entry = Entry { id, kind: EntryKind::Membership, payload: membership };
        durable(|done| log.append(vec![entry], done))?;
    }
    log.stop();

    losses::unmark(&**disk).map_err(failed)?;
    // With other voters, mark the directory as a copy, so that the node waits for all of them.
    match members.iter().all(|it| it.id == own.id || !it.votes()) {
        true => stamp::renew(&**disk).map(drop),
        false => stamp::mark_recovered(&**disk),
    }
    .map_err(failed)?;

    // Delete the file last, so that an interrupted start repeats all steps.
    quire_disk::discard(&**disk, PATH).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::recovery::offline::tests::{look, survivor};
    use quire_base::Role;
    use quire_fake_disk::{FakeDisk, PowerCut};

    fn list() -> Vec<MemberInfo> {
        let member = |id, address: &str, role| MemberInfo { id, address: address.into(), role };
        vec![member(2, "b:2", Role::Voter), member(u64::MAX, "z", Role::Standby)]
    }

    fn shared(disk: &FakeDisk) -> Arc<dyn Disk> {
        Arc::new(disk.clone())
    }

    fn start(disk: &FakeDisk, id: u64) -> Result<(), NodeError> {
        apply_pending(&shared(disk), &Config { id: Some(id), ..Config::default() })
    }

    /// The bytes are those that docs/format.md shows.
    #[test]
    fn format_1_is_read_and_written() {
        const STORED: &[u8] = include_bytes!("relist-1.bin");
        let disk = survivor();
        schedule(&shared(&disk), &list()).unwrap();
        assert_eq!(disk.bytes(PATH).unwrap(), STORED);
        assert_eq!(pending(&disk).unwrap().unwrap().1, list());
        for at in 0..STORED.len() {
            let mut damaged = STORED.to_vec();
            damaged[at] ^= 1;
            assert_eq!(
                (PendingRecovery::decode(&damaged), PendingRecovery::decode(&STORED[..at])),
                (None, None)
            );
        }
    }

    #[test]
    fn a_wrong_list_or_node_changes_nothing() {
        let (disk, [voter, other]) = (survivor(), list().try_into().unwrap());
        let blank = MemberInfo { address: "a b".into(), ..voter.clone() };
        for wrong in [vec![], vec![other], vec![voter.clone(), voter], vec![blank]] {
            assert!(schedule(&shared(&disk), &wrong).unwrap_err().is_configuration(), "{wrong:?}");
        }
        assert_eq!(pending(&disk).unwrap(), None);
        schedule(&shared(&disk), &list()).unwrap();
        assert!(start(&disk, 3).unwrap_err().to_string().contains("for other nodes: 2 at b:2"));
        assert_eq!(look(&disk).cluster(), 77);
    }

    #[test]
    fn the_list_is_appended_once_whenever_the_power_fails() {
        let disk = survivor();
        schedule(&shared(&disk), &list()).unwrap();
        let disk = disk.cut(PowerCut::Keep);
        start(&disk, u64::MAX).unwrap();
        let cluster = look(&disk).cluster();
        for calls in 0..=disk.calls() {
            let disk = disk.after_cut(calls, calls);
            start(&disk, u64::MAX).unwrap();
            let found = look(&disk);
            assert_eq!((found.node(), found.cluster()), (u64::MAX, cluster), "cut after {calls}");
            assert_eq!(found.last(), Some(LogId { term: 4 + TERMS_SKIPPED, index: 3 }));
            assert_eq!(found.listed, list());
        }
    }
}
