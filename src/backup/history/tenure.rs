//! One member's time as the leader. A cluster that was started from copied data directories has the
//! same id and terms, so only a random token in the archives tells its leaders from ours.
//!
//! *Invariant*: a leader archives no log entry of a later term. Its files would overlap the next
//! leader's, and a restore would take them for a fork.

use std::sync::Arc;

use crate::member::{Failure, Member, cluster_info};
use quire_backup::history::LeaderRecord;
use quire_base::millis;
use quire_store::log::Entry;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LeaderTenure {
    pub term: u64,
    /// The source of the token, which is also the low bits of each `ArchiveRun`'s id.
    pub random: u64,
}

impl LeaderTenure {
    pub(super) async fn begin(member: &Member, cluster: &str, term: u64) -> LeaderTenure {
        // If the earlier tokens cannot be read, a collision is still very unlikely.
        let earlier = cluster_info::leaders(member, cluster).await.unwrap_or_default();
        loop {
            let tenure = LeaderTenure { term, random: member.env().random.next_u64() };
            if earlier.iter().all(|(_, it)| it.token != tenure.token()) {
                return tenure;
            }
        }
    }

    pub(super) fn token(self) -> u64 {
        LeaderRecord::token_for(self.random)
    }

    /// Adds this leader to the cluster's list, if it is not there yet. Returns the list.
    pub(super) async fn record(
        self,
        member: &Arc<Member>,
        cluster: &str,
    ) -> Result<Vec<LeaderRecord>, Failure> {
        let mut all = cluster_info::leaders(member, cluster).await?;
        if all.last().is_none_or(|(_, last)| last.token != self.token()) {
            let next_index = member.core().applied_index().unwrap_or(0) + 1;
            // A member that has lost its quorum for a moment leads again in the same term.
            let first_index = if all.last().is_some_and(|(term, _)| *term == self.term) {
                next_index
            } else {
                self.first_index(member, next_index).await
            };
            let since_ms = millis(member.env().clock.unix());
            let leader = LeaderRecord { token: self.token(), first_index, since_ms };
            cluster_info::record_leader(member, cluster, self.term, leader).await?;
            all = cluster_info::leaders(member, cluster).await?;
        }
        Ok(all.into_iter().map(|(_, leader)| leader).collect())
    }

    /// Finds the first entry of this term before `end`. If entries are purged or unreadable, the
    /// result can be too high.
    async fn first_index(self, member: &Member, end: u64) -> u64 {
        let mut low = 0;
        let mut high = end;
        while low < high {
            let middle = low + (high - low) / 2;
            if read_entry(member, middle).await.is_some_and(|it| it.id.term >= self.term) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        high
    }
}

/// Returns `None` if this member's log no longer has the entry.
pub(super) async fn read_entry(member: &Member, index: u64) -> Option<Entry> {
    let log = member.log().clone();
    let read =
        move || log.read(index, index.saturating_add(1), quire_base::limits::LOG_READ_BYTES_MAX);
    let entries = member.env().executor.blocking(read).await?.ok()?;
    entries.into_iter().next().filter(|it| it.id.index == index)
}
