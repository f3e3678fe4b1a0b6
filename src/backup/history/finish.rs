//! On a leader that stops: writes the commits that the archives still lack.
//!
//! *Invariant*: it needs no quorum, because the other members may be stopping too. An archive that
//! stays behind gets a warning.

use std::sync::Arc;
use std::time::Duration;

use super::waiting::{POLL_EVERY, SharedArchiveState, send_request, state_of};
use crate::member::{ArchiveState, Failure, Member, archives};
use quire_base::DatabaseId;

/// Longest time by which the archives delay a stop.
const FINISH_MAX: Duration = Duration::from_secs(1);

/// Waits briefly until each archive has the commits that are applied now.
pub(crate) async fn finish(member: &Arc<Member>) {
    let states = member.archiving().states.lock().clone();
    if states.is_empty() {
        return;
    }

    let mut behind = Vec::new();
    for ((id, _), state) in states {
        behind.extend(LaggingArchive::wake(member, id, state));
    }

    let written = async {
        // This needs a quorum. Without one, the archivers that run can still finish.
        let _ = wake_new_archives(member, &mut behind).await;
        while !behind.iter().all(LaggingArchive::has_caught_up) {
            tokio::time::sleep(POLL_EVERY).await;
        }
    };
    let _ = tokio::time::timeout(FINISH_MAX, written).await;

    for late in behind.iter().filter(|it| !it.has_caught_up()) {
        let database = late.state.borrow().database.clone();
        tracing::warn!(
            database,
            version = late.version,
            "the node stops before an archive has all commits: the next leader adds them"
        );
    }
}

/// Adds the archives of databases that are too new to have an archiver.
async fn wake_new_archives(
    member: &Arc<Member>,
    behind: &mut Vec<LaggingArchive>,
) -> Result<(), Failure> {
    for archive in archives::reconcile_with_catalog(member).await? {
        let state = state_of(member, &archive).await?;
        if !behind.iter().any(|it| Arc::ptr_eq(&it.state, &state)) {
            behind.extend(LaggingArchive::wake(member, archive.id, state));
        }
    }
    Ok(())
}

/// An archive that has not reached `version`.
struct LaggingArchive {
    state: SharedArchiveState,
    /// `None` for a dropped database, whose archive must record the drop.
    version: Option<u64>,
}

impl LaggingArchive {
    /// Has the archiver write at once. Returns `None` if its archive is complete.
    fn wake(member: &Member, id: DatabaseId, state: SharedArchiveState) -> Option<LaggingArchive> {
        let version = member.catalog().by_id(id).map(|store| store.applied().version);
        let behind = LaggingArchive { state, version };
        if behind.has_caught_up() {
            return None;
        }

        // A check archives new commits first. Unlike a request for a segment, it needs no quorum.
        send_request(&behind.state, ArchiveState::ask_for_check);
        Some(behind)
    }

    fn has_caught_up(&self) -> bool {
        let state = self.state.borrow();
        match self.version {
            Some(version) => state.version >= Some(version),
            None => state.is_dropped,
        }
    }
}
