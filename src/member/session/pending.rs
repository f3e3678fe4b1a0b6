//! Pending versions that an answer depends on: those that its request has read (*seen*) or written
//! (*published*). If the request only read, the node also checks its read level before it answers.
//! One check serves a whole transaction, because its snapshot is never older afterwards.
//!
//! *Invariant*: the wait succeeds only when each version is applied in the epoch in which the
//! request saw it. Otherwise the request fails.

use std::sync::Arc;
use std::time::Duration;

use crate::sqlite::{Connection, Published, Seen};
use quire_base::planted::{Bug, planted};
use quire_base::wake_pipe::woken_by_pipe;
use quire_base::{Freshness, ReadLevel};
use quire_store::pages::{Resolution, Store, Waiting};

use super::super::{Failure, Member};

#[derive(Default)]
pub(crate) struct PendingVersions {
    published: Vec<Published>,
    /// Last version seen in each epoch, in the order of the epochs.
    seen: Vec<Seen>,
    /// Set after the read level was checked for this request.
    level_checked: bool,
    /// Set while a transaction is open for which an earlier request has checked the level.
    level_checked_before: bool,
    /// Set after a delta of this request was applied.
    has_applied: bool,
}

impl PendingVersions {
    /// Takes the versions that `connection` has published and seen since the last call.
    pub(crate) fn of(connection: &Connection) -> PendingVersions {
        let seen = connection.take_seen().into_iter().collect();
        PendingVersions {
            published: connection.take_published(),
            seen,
            ..PendingVersions::default()
        }
    }

    /// Like [`PendingVersions::of`], for a statement that was only prepared. SQLite may prepare a
    /// statement from its cached schema, and then sees no version. That schema may come from the
    /// last version that the connection read. So this version counts too, unless it is applied.
    pub(crate) fn of_description(connection: &Connection) -> PendingVersions {
        let mut pending = PendingVersions::of(connection);
        let link = connection.link();
        let is_applied = |held: &Seen| {
            let waiting = link.store().wait_applied(held.version, held.epoch);
            matches!(waiting, Waiting::Now(Resolution::Applied))
        };
        if pending.seen.is_empty() {
            pending.seen.extend(link.held().filter(|held| !is_applied(held)));
        }
        pending
    }

    pub(crate) fn add(&mut self, later: PendingVersions) {
        self.published.extend(later.published);
        for seen in later.seen {
            // Keep only the last version of each epoch: once it is applied, so are the earlier
            // versions.
            self.seen.retain(|earlier| earlier.epoch != seen.epoch);
            self.seen.push(seen);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.published.is_empty() && self.seen.is_empty()
    }

    /// True when the request has neither pending versions nor applied changes.
    pub(crate) fn is_unused(&self) -> bool {
        self.is_empty() && !self.has_applied
    }

    pub(crate) fn any_published(&self) -> bool {
        !self.published.is_empty()
    }

    /// Returns what the next request of an open transaction begins with.
    pub(crate) fn for_next_request(self) -> PendingVersions {
        let level_checked_before = self.is_level_checked();
        PendingVersions { seen: self.seen, level_checked_before, ..PendingVersions::default() }
    }

    /// Notes that a statement begins outside of a transaction.
    pub(crate) fn leave_transaction(&mut self) {
        self.level_checked_before &= planted(Bug::LevelOutlived);
    }

    pub(crate) fn is_level_checked(&self) -> bool {
        self.level_checked || self.level_checked_before
    }

    /// Returns the failure for the client. `NotLeader` says that nothing was executed, so it is
    /// wrong once any statement of the request has been applied.
    pub(crate) fn for_client(&self, failure: Failure) -> Failure {
        match failure {
            Failure::NotLeader if self.has_applied => Failure::LeadershipLost,
            other => other,
        }
    }

    /// Checks the read level now, before the statement reads anything.
    pub(crate) async fn check_level(
        &mut self,
        member: &Arc<Member>,
        level: Freshness,
    ) -> Result<(), Failure> {
        member.check_level(level).await?;
        self.level_checked = true;
        Ok(())
    }

    /// Checks the read level after a read in `epoch`.
    ///
    /// A follower meets the level by catching up, which does not renew what was read before. So
    /// this node must have led from the read until the end of the check.
    async fn check_level_afterwards(
        &mut self,
        member: &Arc<Member>,
        store: &Store,
        level: Freshness,
        epoch: u64,
    ) -> Result<(), Failure> {
        self.check_level(member, level).await?;
        let may_be_stale = level.level == ReadLevel::Local && level.staleness_max.is_none();
        let has_led = member.leading_term().is_ok() && store.epoch() == epoch;
        if may_be_stale || has_led { Ok(()) } else { Err(Failure::NotLeader) }
    }

    pub(crate) async fn wait_applied(
        &mut self,
        member: &Arc<Member>,
        store: &Arc<Store>,
        level: Freshness,
    ) -> Result<(), Failure> {
        if planted(Bug::AnswerBeforeDebt) {
            return Ok(());
        }
        let limit = member.options().commit_timeout;
        let seen = self.seen_beyond_published();
        self.seen.clear();
        let published = std::mem::take(&mut self.published);
        let any = !published.is_empty();
        let last_epoch = published.last().map(|delta| delta.epoch);
        for delta in published {
            match resolve(store, delta.waiting, limit).await {
                Some(Resolution::Applied) => self.has_applied = true,
                // This delta never reached Raft. The request's later deltas have the same epoch, so
                // they were dropped with it. `for_client` handles earlier, applied deltas.
                Some(Resolution::Dropped { proposed: false })
                    if Some(delta.epoch) == last_epoch =>
                {
                    return Err(Failure::NotLeader);
                }
                Some(Resolution::Dropped { .. }) | None => {
                    return Err(Failure::LeadershipLost);
                }
            }
        }

        // A committed write proves that this node still leads. A request that wrote nothing needs
        // the check to detect a new leader. Both waits take a round trip, so they overlap.
        let needs_check = !any && !self.is_level_checked();
        let read_in = seen.first().filter(|_| needs_check).map(|seen| seen.epoch);
        let checked = async {
            match read_in {
                Some(epoch) => self.check_level_afterwards(member, store, level, epoch).await,
                None => Ok(()),
            }
        };
        let applied = async {
            for seen in seen {
                wait_version(store, seen, limit).await?;
            }
            Ok::<(), Failure>(())
        };
        tokio::try_join!(biased; applied, checked).map(drop)
    }

    /// Returns the seen versions that need a wait of their own: the request has published no equal
    /// or later version in their epoch. For example, a statement after the request's last write may
    /// have read a newer transaction of another session.
    fn seen_beyond_published(&self) -> Vec<Seen> {
        let uncovered = |seen: &&Seen| {
            let covers = |delta: &Published| {
                delta.epoch == seen.epoch && delta.point.version >= seen.version
            };
            !self.published.iter().any(covers)
        };
        self.seen.iter().filter(uncovered).copied().collect()
    }
}

async fn wait_version(store: &Arc<Store>, seen: Seen, limit: Duration) -> Result<(), Failure> {
    let waiting = store.wait_applied(seen.version, seen.epoch);
    match resolve(store, waiting, limit).await {
        Some(Resolution::Applied) => Ok(()),
        Some(Resolution::Dropped { .. }) | None => Err(Failure::NotLeader),
    }
}

/// Waits until the version is applied or dropped. Returns `None` if nothing was applied to the
/// database for `limit`. A large transaction is replicated in parts, and each applied part counts
/// as progress. So the whole wait may be longer than `limit`.
async fn resolve(store: &Store, waiting: Waiting, limit: Duration) -> Option<Resolution> {
    let mut resolved = std::pin::pin!(waiting.resolved());
    loop {
        let progress = store.progress();
        match woken_by_pipe(tokio::time::timeout(limit, &mut resolved)).await {
            Ok(resolution) => return Some(resolution),
            Err(_) if store.progress() != progress => {}
            Err(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_store::pages::Point;

    fn published(version: u64, epoch: u64) -> Published {
        let waiting = Waiting::Now(Resolution::Applied);
        Published { point: Point { version, ..Point::default() }, epoch, waiting }
    }

    fn seen(version: u64, epoch: u64) -> PendingVersions {
        PendingVersions { seen: vec![Seen { version, epoch }], ..PendingVersions::default() }
    }

    /// A request inserts a row. Its second statement, an UPDATE without a matching row, runs on top
    /// of another session's insert. The answer "0 rows changed" must wait for that insert too,
    /// which could still be dropped.
    #[test]
    fn a_later_statement_that_changed_nothing_is_waited_for_too() {
        let mut pending = PendingVersions { published: vec![published(5, 1)], ..seen(5, 1) };
        assert_eq!(pending.seen_beyond_published(), []);
        pending.add(seen(7, 1));
        assert_eq!(pending.seen_beyond_published(), [Seen { version: 7, epoch: 1 }]);
    }

    /// After a rewind between two statements, the second version must not replace the first one.
    #[test]
    fn what_was_seen_before_a_rewind_is_not_forgotten() {
        let mut pending = seen(7, 1);
        pending.add(PendingVersions { published: vec![published(6, 2)], ..seen(6, 2) });
        assert_eq!(pending.seen_beyond_published(), [Seen { version: 7, epoch: 1 }]);
    }
}
