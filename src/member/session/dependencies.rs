//! What the answers of a session depend on: the versions that its statements have read or
//! published, and a check of the read level for each snapshot.
//!
//! This belongs to the session, and not to a connection or a transaction. Those can end before the
//! answer leaves.
//!
//! *Invariant*: a wait succeeds only when each version is applied in the epoch in which it was
//! read, and each read was fresh enough for the read level.

use std::sync::Arc;
use std::time::Duration;

use crate::sqlite::{Connection, PublishedDelta, ReadVersion};
use quire_base::limits::COMMIT_TIMEOUT;
use quire_base::planted::{Bug, planted};
use quire_base::{Freshness, ReadLevel};
use quire_store::pages::{Resolution, Store};

use super::super::shared::resolve;
use super::super::{Failure, Member};

/// The versions that one connection has published and read since it was last asked.
pub(super) struct UsedVersions {
    pub published: Vec<PublishedDelta>,
    seen: Option<ReadVersion>,
}

impl UsedVersions {
    pub(super) fn take_from(connection: &Connection) -> UsedVersions {
        UsedVersions {
            published: connection.take_published(),
            seen: connection.take_read_version(),
        }
    }
}

/// The reads that the last check of the read level covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LevelCheck {
    #[default]
    Nothing,
    /// All further reads of this request, because the check began after it had arrived.
    Request,
    /// The reads of the open transaction, whose first read was checked. A replay may move its
    /// snapshot, but never to an older version.
    Snapshot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct VersionRead {
    seen: ReadVersion,
    /// True if the read is known to meet the read level.
    is_fresh: bool,
}

#[derive(Default)]
pub(super) struct Dependencies {
    published: Vec<PublishedDelta>,
    /// The last version that was read in each epoch. Once it is applied, so are the earlier ones.
    reads: Vec<VersionRead>,
    checked: LevelCheck,
    /// Set once a commit of this request is applied.
    has_committed: bool,
}

impl Dependencies {
    pub(super) fn add(&mut self, UsedVersions { published, seen }: UsedVersions) {
        self.published.extend(published);

        let Some(seen) = seen else { return };
        let is_fresh = self.checked != LevelCheck::Nothing;
        match self.reads.iter_mut().find(|read| read.seen.epoch == seen.epoch) {
            Some(read) => {
                *read =
                    VersionRead { seen: read.seen.max(seen), is_fresh: read.is_fresh && is_fresh };
            }
            None => self.reads.push(VersionRead { seen, is_fresh }),
        }
    }

    /// True if there is nothing to wait for.
    pub(super) fn is_empty(&self) -> bool {
        self.published.is_empty() && self.reads.is_empty()
    }

    pub(super) fn has_published(&self) -> bool {
        !self.published.is_empty()
    }

    pub(super) fn has_committed(&self) -> bool {
        self.has_committed
    }

    /// Forgets the check of the last snapshot, because the next statement may take a new one.
    pub(super) fn leave_snapshot(&mut self) {
        if self.checked == LevelCheck::Snapshot && !planted(Bug::ReadCheckReused) {
            self.checked = LevelCheck::Nothing;
        }
    }

    /// After its request, a level check stays valid only for an open snapshot that was read.
    pub(super) fn end_request(&mut self, has_read_snapshot: bool) {
        let is_covered = has_read_snapshot && self.checked != LevelCheck::Nothing;
        self.checked = if is_covered { LevelCheck::Snapshot } else { LevelCheck::Nothing };
        self.has_committed = false;
    }

    /// Checks the read level for the snapshots that this request takes from now on. The session
    /// must hold none: a follower passes by catching up, and an open one would stay stale.
    pub(super) async fn check_level(
        &mut self,
        member: &Member,
        level: Freshness,
    ) -> Result<(), Failure> {
        if self.checked == LevelCheck::Nothing {
            member.check_level(level).await?;
            self.checked = LevelCheck::Request;
        }
        Ok(())
    }

    /// Waits until all versions are applied, and all reads are known to be fresh. After a failure,
    /// no answer that depends on them may leave.
    pub(super) async fn wait(
        &mut self,
        member: &Member,
        store: &Arc<Store>,
        level: Freshness,
    ) -> Result<(), Failure> {
        if planted(Bug::AnswerBeforeApply) {
            *self = Dependencies { checked: self.checked, ..Dependencies::default() };
            return Ok(());
        }

        let waited = match self.wait_for_commits(store, COMMIT_TIMEOUT).await {
            Ok(()) => self.wait_for_reads(member, store, level).await,
            Err(failure) => Err(failure),
        };
        // The reads are cleared only now: if this future is dropped, the next answer must wait for
        // them.
        self.reads.clear();
        waited
    }

    async fn wait_for_commits(&mut self, store: &Store, limit: Duration) -> Result<(), Failure> {
        let last_epoch = self.published.last().map(|delta| delta.epoch);
        for delta in self.published.drain(..) {
            match resolve(store, delta.waiting, limit).await {
                Some(Resolution::Applied) => self.has_committed = true,
                // This delta never reached Raft. The request's later deltas have the same epoch, so
                // they were dropped with it.
                Some(Resolution::Dropped { proposed: false })
                    if Some(delta.epoch) == last_epoch =>
                {
                    return Err(Failure::NotLeader);
                }
                Some(Resolution::Dropped { .. }) | None => return Err(Failure::LeadershipLost),
            }

            // A quorum has stored a commit of this request, so this node led after its arrival.
            self.checked = LevelCheck::Request;
            for read in &mut self.reads {
                read.is_fresh |= read.seen.epoch == delta.epoch;
            }
        }
        Ok(())
    }

    async fn wait_for_reads(
        &mut self,
        member: &Member,
        store: &Arc<Store>,
        level: Freshness,
    ) -> Result<(), Failure> {
        let applied = async {
            for VersionRead { seen, .. } in &self.reads {
                let waiting = store.wait_applied(seen.version, seen.epoch);
                let resolution = resolve(store, waiting, COMMIT_TIMEOUT).await;
                if resolution != Some(Resolution::Applied) {
                    return Err(Failure::NotLeader);
                }
            }
            Ok(())
        };
        let Some(unchecked) = self.reads.iter().find(|read| !read.is_fresh) else {
            return applied.await;
        };

        // Both waits take a round trip, so they overlap.
        let checked = check_level_afterwards(member, store, level, unchecked.seen.epoch);
        tokio::try_join!(biased; applied, checked)?;
        self.checked = LevelCheck::Request;
        Ok(())
    }
}

/// Checks the read level after a read of the head in `epoch`. This node must have led from the read
/// until the end of the check.
async fn check_level_afterwards(
    member: &Member,
    store: &Store,
    level: Freshness,
    epoch: u64,
) -> Result<(), Failure> {
    member.check_level(level).await?;
    let may_be_stale = level.level == ReadLevel::Local && level.staleness_max.is_none();
    let has_led = member.leading_term().is_ok() && store.epoch() == epoch;
    if may_be_stale || has_led { Ok(()) } else { Err(Failure::NotLeader) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(dependencies: &mut Dependencies, version: u64, epoch: u64) {
        dependencies.add(UsedVersions {
            published: Vec::new(),
            seen: Some(ReadVersion { version, epoch }),
        });
    }

    fn reads(dependencies: &Dependencies) -> Vec<(u64, u64, bool)> {
        let parts = |read: &VersionRead| (read.seen.version, read.seen.epoch, read.is_fresh);
        dependencies.reads.iter().map(parts).collect()
    }

    /// A later statement may read the applied version, or one of the next epoch. Neither may
    /// replace what an earlier statement has read.
    #[test]
    fn the_last_version_of_each_epoch_stays() {
        let mut dependencies = Dependencies::default();
        for (version, epoch) in [(5, 1), (7, 1), (4, 1), (6, 2)] {
            read(&mut dependencies, version, epoch);
        }
        assert_eq!(reads(&dependencies), [(7, 1, false), (6, 2, false)]);
    }

    /// A deposed leader passes the check once it has caught up, and what it has read stays old.
    #[test]
    fn a_check_does_not_cover_an_earlier_read() {
        let mut dependencies = Dependencies::default();
        read(&mut dependencies, 5, 1);
        dependencies.checked = LevelCheck::Request;
        read(&mut dependencies, 6, 1);
        read(&mut dependencies, 9, 2);
        assert_eq!(reads(&dependencies), [(6, 1, false), (9, 2, true)]);
    }
}
