//! Proves that no client has written to a database, so that a restore may replace it. The version
//! alone does not show that, because the schema gate commits its migrations at the first start.
//!
//! The leader records the version up to which all commits are the gate's. The first commit of a
//! client keeps that record from ever advancing again. A handover of leadership waits for the
//! record.
//!
//! *Invariant*: a version is recorded only after it is applied. A commit that no leader has
//! recorded, as after a crash or under a leader of 0.17, counts as a client's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::tables::{self, GATE_COMMITS};
use crate::member::rows::params;
use crate::member::{Failure, Member};
use quire_base::DatabaseId;
use quire_base::limits::COMMIT_TIMEOUT;
use quire_store::pages::{Resolution, Store};

/// The token that distinguishes a gate's connections from forwarded client connections.
pub(crate) const TOKEN: &str = "schema-gate";

const READ: &str = "SELECT * FROM gate_commits";

/// Limit of unrecorded commits. Those after a client's are never recorded, and would pile up.
const UNRECORDED_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct GateCommits {
    unrecorded: Mutex<UnrecordedCommits>,
    has_new_commits: AtomicBool,
    recording: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct UnrecordedCommits {
    database: DatabaseId,
    /// The epoch of each version.
    epochs: BTreeMap<u64, u64>,
}

impl GateCommits {
    /// Remembers that a gate has published `version`.
    pub(crate) fn add(&self, database: DatabaseId, version: u64, epoch: u64) {
        let mut unrecorded = self.unrecorded.lock();
        if unrecorded.database != database {
            *unrecorded = UnrecordedCommits { database, epochs: BTreeMap::new() };
        }
        if unrecorded.epochs.len() < UNRECORDED_MAX {
            unrecorded.epochs.insert(version, epoch);
            self.has_new_commits.store(true, Ordering::Release);
        }
    }
}

/// Runs a request of a gate, and records what it has committed, so that the next leader knows it
/// too.
pub(crate) async fn run_and_record<T>(member: &Arc<Member>, request: impl Future<Output = T>) -> T {
    let _no_handover = member.leader.delay_handover().await;
    let outcome = request.await;
    if member.gate_commits.has_new_commits.swap(false, Ordering::Acquire)
        && let Err(error) = record_commits(member).await
    {
        tracing::debug!(%error, "the commits of the schema gate were not recorded");
    }
    outcome
}

async fn record_commits(member: &Arc<Member>) -> Result<(), Failure> {
    let _turn = member.gate_commits.recording.lock().await;
    let UnrecordedCommits { database, epochs } = member.gate_commits.unrecorded.lock().clone();
    let store = member.catalog().by_id(database).filter(|_| !epochs.is_empty());
    let Some(store) = store else { return Ok(()) };

    let recorded = read(member).await?.get(&database).copied().unwrap_or(0);
    let mut last = recorded;
    while let Some(epoch) = epochs.get(&(last + 1)) {
        let resolved = store.wait_applied(last + 1, *epoch).resolved();
        match tokio::time::timeout(COMMIT_TIMEOUT, resolved).await {
            Ok(Resolution::Applied) => last += 1,
            Ok(Resolution::Dropped { .. }) | Err(_) => break,
        }
    }
    if last > recorded {
        write(member, database, last).await?;
    }

    let mut unrecorded = member.gate_commits.unrecorded.lock();
    if unrecorded.database == database {
        unrecorded.epochs.retain(|version, _| *version > last);
    }
    Ok(())
}

/// Records that the commits of `import`, the gate's future database, are not a client's.
pub(super) async fn record_import(member: &Arc<Member>, import: &Store) -> Result<(), Failure> {
    // The rows of dropped databases prove nothing any more.
    let mut gone = Vec::from_iter(read(member).await?.into_keys());
    gone.retain(|id| member.catalog().by_id(*id).is_none());
    if !gone.is_empty() {
        let remove = "DELETE FROM gate_commits WHERE database IN (SELECT value FROM json_each(?))";
        GATE_COMMITS.write(member, remove, params![format!("{gone:?}")]).await?;
    }
    write(member, import.id(), import.applied().version).await
}

/// For each database with a gate: the last version before the first commit of a client.
pub(crate) struct GateProof(BTreeMap<DatabaseId, u64>);

impl GateProof {
    /// On the leader. Read the databases' versions first: the proof lacks later gate commits.
    pub(crate) async fn read(member: &Arc<Member>) -> Result<GateProof, Failure> {
        record_commits(member).await?;
        Ok(GateProof(read(member).await?))
    }

    /// True if only an import and the gate have written `version` of the database.
    pub(crate) fn covers(&self, database: DatabaseId, version: u64) -> bool {
        version <= self.0.get(&database).copied().unwrap_or(0)
    }
}

async fn write(member: &Arc<Member>, database: DatabaseId, version: u64) -> Result<(), Failure> {
    GATE_COMMITS
        .write(member, "REPLACE INTO gate_commits VALUES(?, ?)", params![database, version])
        .await
}

async fn read(member: &Member) -> Result<BTreeMap<DatabaseId, u64>, Failure> {
    let rows: Vec<(DatabaseId, u64)> = tables::read(member, READ, Vec::new()).await?;
    Ok(rows.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    #[test]
    fn the_stored_sample_is_read() {
        let connection = open_sample("gate-commits-1.sql", &[GATE_COMMITS]);
        let rows: Vec<(DatabaseId, u64)> = query(&connection, READ, Vec::new());
        let proof = GateProof(rows.into_iter().collect());
        let asked = [(4, 7), (4, 8), (9, 0), (9, 1)];
        assert_eq!(
            asked.map(|(id, version)| proof.covers(id, version)),
            [true, false, true, false]
        );
    }
}
