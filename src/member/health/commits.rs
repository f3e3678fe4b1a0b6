//! Reasons why a leader commits nothing, although a quorum answers its heartbeats: the voters do
//! not store its entries, or they are so distant that its lease never holds.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::member::Shared;
use crate::raft::messages::PeerQuestion;
use quire_base::limits::COMMIT_TIMEOUT;
use quire_base::{MemberInfo, quorum};

/// If each check finds the lease expired for this long, the leader measures its round trips.
const LAPSE_MAX: Duration = Duration::from_secs(5);

/// Pings of a measurement. One quick answer is enough.
const PINGS: usize = 2;

#[derive(Default)]
struct Findings {
    /// The first entry that is not committed, and since when it has waited.
    uncommitted: Option<(u64, Instant)>,
    lapsed_since: Option<Instant>,
    is_too_distant: bool,
}

pub(super) struct CommitWatch {
    shared: Arc<Shared>,
    findings: Mutex<Findings>,
}

impl CommitWatch {
    pub(super) fn new(shared: Arc<Shared>) -> CommitWatch {
        CommitWatch { shared, findings: Mutex::default() }
    }

    pub(super) async fn check(&self) {
        let core = &self.shared.core;
        let Some(term) = core.leads_in().filter(|_| !core.is_cut_off()) else {
            *self.findings.lock() = Findings::default();
            return;
        };
        self.track_uncommitted();

        if self.track_lapse(term) > LAPSE_MAX {
            let is_too_distant = !self.has_near_quorum().await;
            let mut findings = self.findings.lock();
            findings.is_too_distant = is_too_distant;
            findings.lapsed_since = None;
        }
    }

    pub(super) fn why_no_commits(&self) -> Option<String> {
        if self.findings.lock().is_too_distant {
            return Some(format!(
                "writes fail, because a round trip to most voters takes over {} ms: on all \
                 members, raise timeouts.election_max above twice the round trip",
                self.shared.core.lease().as_millis()
            ));
        }

        let (index, since) = self.findings.lock().uncommitted?;
        if since.elapsed() < COMMIT_TIMEOUT || index != self.first_uncommitted() {
            return None;
        }
        let lags = self.shared.core.lags();
        let mut late = self.shared.voters();
        late.retain(|id| lags.get(id) != Some(&0));
        Some(format!(
            "writes have waited for over {} s, because the voters {late:?} do not store them: \
             check their disks and the network",
            COMMIT_TIMEOUT.as_secs()
        ))
    }

    fn first_uncommitted(&self) -> u64 {
        let core = &self.shared.core;
        core.committed_index().max(core.applied_index()).map_or(0, |index| index + 1)
    }

    fn track_uncommitted(&self) {
        let first = self.first_uncommitted();
        let (last, _) = self.shared.core.progress();
        let mut findings = self.findings.lock();
        if last < Some(first) {
            findings.uncommitted = None;
        } else if findings.uncommitted.is_none_or(|(index, _)| index != first) {
            findings.uncommitted = Some((first, Instant::now()));
        }
    }

    /// Returns for how long each check has found the lease expired.
    fn track_lapse(&self, term: u64) -> Duration {
        let has_lapsed =
            self.shared.core.quorum_age(term).is_some_and(|age| age >= self.shared.core.lease());
        let mut findings = self.findings.lock();
        if has_lapsed {
            return findings.lapsed_since.get_or_insert_with(Instant::now).elapsed();
        }
        findings.lapsed_since = None;
        findings.is_too_distant = false;
        Duration::ZERO
    }

    /// True if a quorum answers a ping within the lease time. Writes then work, even if the lease
    /// holds so briefly that the checks miss it.
    async fn has_near_quorum(&self) -> bool {
        let mut voters = self.shared.core.view().members;
        voters.retain(MemberInfo::votes);
        let verdicts = join_all(voters.iter().map(|voter| self.is_near(voter))).await;
        verdicts.into_iter().filter(|is_near| *is_near).count()
            >= quorum::votes_needed(voters.len())
    }

    async fn is_near(&self, MemberInfo { id, address, .. }: &MemberInfo) -> bool {
        if *id == self.shared.id {
            return true;
        }
        let lease = self.shared.core.lease();
        for _ in 0..PINGS {
            let began = Instant::now();
            let ping = self.shared.ask(*id, address, PeerQuestion::Ping, lease);
            if ping.await.is_ok() && began.elapsed() < lease {
                return true;
            }
        }
        false
    }
}
