//! A node that may have forgotten votes or acknowledged entries is *recovering*: it neither votes
//! nor acknowledges until a leader has removed its vote ([`crate::raft::high_water_marks`]). This
//! module stores that state. It also stores the other voters' *high-water marks*: the term and the
//! log length that each has acknowledged.
//!
//! *Invariant*: a node that has lost log entries is marked as recovering in `node.toml` before it
//! continues without them. The exception is `--accept-loss`.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::raft::connection::LocalIdentity;
use crate::raft::membership::MemberSet;
use quire_base::{Executor, NodeId, limits};
use quire_disk::{self, Disk};
use quire_store::log::repair;
use quire_store::pages::Catalog;

use super::offline::failed;
use super::{checked_content, with_checksum};
use crate::node::startup::identity::StoredIdentity;
use crate::node::{NodeError, REJOIN_ADVICE, cannot_open};
use quire_config::Config;

/// File with the voters' high-water marks that this node remembers.
const PATH: &str = "promises";

/// Reads the membership from the checkpoint record, or from a newer readable entry of the log.
pub(crate) fn members(disk: &dyn Disk) -> Result<MemberSet, NodeError> {
    let newest = repair::newest_membership(disk).map_err(failed)?;
    let (recorded, _) = Catalog::read_checkpoint(disk).map_err(cannot_open)?;
    let record = MemberSet::of_record(recorded.membership.into());
    let (recorded, members) = record.map_err(failed)?;
    match newest.filter(|newest| Some(newest.id) > recorded) {
        Some(newest) => MemberSet::of_entry(newest.payload).map_err(failed),
        None => Ok(members),
    }
}

/// True when this node was the only voter, as far as it knows.
fn votes_alone(voters: &[BTreeSet<NodeId>], stored: &StoredIdentity) -> bool {
    !voters.is_empty() && voters.iter().flatten().all(|id| *id == stored.id)
}

/// Ends the recovering state if the operator gave `--accept-loss` and this node is known to be the
/// only voter. The node then continues without its lost log entries.
pub(crate) fn accept_loss(
    disk: &dyn Disk,
    stored: &mut StoredIdentity,
    config: &Config,
) -> Result<(), NodeError> {
    if !config.accept_loss || !stored.recovering || !votes_alone(&members(disk)?.voters, stored) {
        return Ok(());
    }
    tracing::warn!("this node continues without the lost entries (--accept-loss)");
    *stored = StoredIdentity { recovering: false, entries_needed: None, ..stored.clone() };
    stored.store(disk).map_err(crate::node::failed("node.toml"))
}

/// Marks the node as recovering, because it has lost log entries or votes. `why` describes the
/// loss.
///
/// Returns a configuration error instead in two cases. Either the node knows no other node that
/// could remove its vote, or the node was the only voter and `--accept-loss` is set. The caller
/// then decides if the node starts without the lost entries.
pub(crate) fn begin(
    disk: &dyn Disk,
    stored: &mut StoredIdentity,
    config: &Config,
    why: &str,
) -> Result<(), NodeError> {
    if stored.recovering {
        return Ok(());
    }
    let MemberSet { addresses, voters } = members(disk)?;
    // Every other member counts here, not only the known voters. A lost log entry may have made any
    // member a voter.
    let others = addresses.keys().any(|id| *id != stored.id);
    // The entries that added the other members may be lost too. Then only the configuration names
    // these members.
    let may_have_others = !config.known_addresses().is_empty();
    if !others && !may_have_others || config.accept_loss && votes_alone(&voters, stored) {
        return Err(NodeError::Configuration(format!("{why}: {REJOIN_ADVICE}")));
    }
    let unless = match votes_alone(&voters, stored) {
        true => {
            ". If no other node votes, `quire serve --accept-loss` starts the node without the \
             lost entries"
        }
        false => "",
    };
    tracing::error!(
        "{why}. This node neither votes nor acknowledges entries until a leader has removed its \
         vote. Then it catches up and can vote again{unless}"
    );
    *stored = StoredIdentity { recovering: true, ..stored.clone().with_entries_needed() };
    stored.store(disk).map_err(crate::node::failed("node.toml"))
}

/// Reads the high-water marks that this node remembered before this start. A damaged file is
/// ignored.
pub(crate) fn load_high_water_marks(disk: &dyn Disk, identity: &LocalIdentity) -> io::Result<()> {
    if !disk.exists(PATH)? {
        return Ok(());
    }
    match checked_content(&quire_disk::read_all(disk, PATH)?) {
        Some(marks) => identity.high_water_marks().merge_encoded(identity.node(), marks),
        None => tracing::warn!("the file {PATH:?} is damaged and ignored"),
    }
    Ok(())
}

/// Keeps the file of high-water marks up to date until the node stops.
pub(crate) async fn persist_high_water_marks(
    disk: Arc<dyn Disk>,
    identity: Arc<LocalIdentity>,
    executor: Executor,
    mut stopping: watch::Receiver<bool>,
) {
    let mut written = None;
    loop {
        if timeout(limits::HIGH_WATER_MARKS_EVERY, stopping.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
        let marks = identity.high_water_marks().encode(identity.node());
        if marks.is_empty() || written.as_ref() == Some(&marks) {
            continue;
        }
        let (content, on) = (with_checksum(&marks), disk.clone());
        // `blocking` returns `None` if the node is stopping. Then no retry is needed.
        match executor.blocking(move || quire_disk::replace(&*on, PATH, &content)).await {
            Some(Err(error)) => tracing::warn!(%error, "cannot store the voters' high-water marks"),
            _ => written = Some(marks),
        }
    }
}

/// Removes the file of high-water marks. Called when a recovery makes this node the only member of
/// a new cluster.
pub(crate) fn forget_high_water_marks(disk: &dyn Disk) -> io::Result<()> {
    quire_disk::discard(disk, PATH)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_fake_disk::FakeDisk;
    use quire_store::log::{Entry, EntryKind, Log, LogId, LogOptions};

    /// A founder loses the log entries that made other nodes voters, so it knows no other voter. It
    /// must not ask for `--accept-loss`. With that flag it would lead alone, while the other voters
    /// elect a second leader.
    #[test]
    fn a_listed_member_may_be_a_voter() {
        let begin = |others: &[u64], accept_loss, join| {
            let disk = FakeDisk::new();
            let log = Log::open(Arc::new(disk.clone()), Executor::Inline, LogOptions::default());
            let ids = others.iter().chain(&[1]);
            let addresses = ids.map(|id| (*id, format!("n:{id}"))).collect();
            let members = MemberSet { addresses, voters: vec![[1].into()] };
            let (id, kind) = (LogId { term: 1, index: 0 }, EntryKind::Membership);
            let entry = Entry { id, kind, payload: members.encode().unwrap() };
            log.unwrap().append(vec![entry], Box::new(|written| written.unwrap()));
            let mut stored = StoredIdentity::new(1, "n:1").in_cluster(5);
            let config = Config { accept_loss, join, ..Config::default() };
            begin(&disk, &mut stored, &config, "its end is lost").map(|()| stored.recovering)
        };
        assert!(begin(&[2, 3], false, vec![]).unwrap());
        assert!(begin(&[], false, vec![]).unwrap_err().is_configuration());
        assert!(
            begin(&[2], true, vec![]).unwrap_err().is_configuration(),
            "an operator has decided"
        );
        // The node must not ask for `--join` if the operator has given it.
        assert!(begin(&[], false, vec!["n:2".to_owned()]).unwrap());
        // `--accept-loss` has no effect on a recovering node that does not know the voters.
        let disk = FakeDisk::new();
        let config = Config { accept_loss: true, ..Config::default() };
        let mut stored = StoredIdentity {
            recovering: true,
            ..StoredIdentity::new(1, "n:1").with_entries_needed()
        };
        accept_loss(&disk, &mut stored, &config).unwrap();
        assert!(stored.recovering, "the voters are unknown");
    }
}
