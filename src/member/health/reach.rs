//! Finds out if the other members can dial this one. A leader opens all connections that consensus
//! needs. So it can keep leading although no follower and no client can connect to it.
//!
//! A leader therefore keeps asking the others to dial it. If no voter can, it hands over. A member
//! without a leader asks too, for its diagnosis.
//!
//! *Invariant*: only a reported failure counts. A member that refuses the question, as one of 0.17
//! does, may be able to dial.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join, join_all, ready};
use futures::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::contacts::ping_error;
use crate::member::{Leader, Shared};
use crate::raft::calls::CallError;
use crate::raft::messages::{PeerQuestion, PeerRefusal};
use quire_base::codec::Reader;
use quire_base::{MemberInfo, NodeId, address, quorum};

const ASK_EVERY: Duration = Duration::from_secs(2);

/// A member tries to dial for this long before it reports a failure, so a busy leader stays.
const DIAL_TIMEOUT_MIN: Duration = Duration::from_secs(3);
const DIAL_TIMEOUT_LEASES: u32 = 6;
const DIAL_PAUSE: Duration = Duration::from_millis(250);

/// A leader does not wait for the answer of a member that has been unresponsive for this long.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(1);

/// What a member has said about its attempt to dial another.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DialReport {
    Dialed,
    Failed(String),
    CannotTell,
}

/// Returns how the dials have failed, if each of `reports` is a failure.
fn common_failure(reports: &[DialReport]) -> Option<&str> {
    match reports.first()? {
        DialReport::Failed(how) if reports.iter().all(|it| matches!(it, DialReport::Failed(_))) => {
            Some(how)
        }
        _ => None,
    }
}

pub(crate) struct DialCheck {
    shared: Arc<Shared>,
    leader: Arc<Leader>,
    /// How the other voters fail to dial this member.
    undialable: Mutex<Option<String>>,
    /// The leader that this member has failed to dial, and how.
    unreachable_leader: Mutex<Option<(NodeId, String)>>,
}

impl DialCheck {
    pub(crate) fn new(shared: Arc<Shared>, leader: Arc<Leader>) -> Arc<DialCheck> {
        Arc::new(DialCheck {
            shared,
            leader,
            undialable: Mutex::default(),
            unreachable_leader: Mutex::default(),
        })
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let mut next = Instant::now() + ASK_EVERY;
        loop {
            sleep_until(next).await;
            next = Instant::now() + ASK_EVERY;

            let failure = self.check_own_address().await;
            let was_dialable = self.undialable.lock().is_none();
            *self.undialable.lock() = failure;
            let Some(why) = self.why_undialable() else { continue };
            if was_dialable {
                tracing::error!(node = self.shared.id, "this node is not healthy, because {why}");
            }
            self.try_hand_over().await;
        }
    }

    pub(super) fn why_undialable(&self) -> Option<String> {
        let how = self.undialable.lock().clone().filter(|_| self.may_be_undialable())?;
        Some(format!(
            "no other voter can connect to it: {how}. Check its --address, its --listen and the \
             firewall"
        ))
    }

    /// Says why this follower cannot forward requests to its leader.
    pub(super) fn why_leader_unreachable(&self) -> Option<String> {
        let (missed, how) = self.unreachable_leader.lock().clone()?;
        let is_followed = self.is_leader(missed) && !self.shared.core.is_cut_off();
        is_followed.then(|| format!("it hears the leader, but cannot connect to it: {how}"))
    }

    /// Answers [`PeerQuestion::Dial`].
    pub(crate) async fn answer_dial(
        &self,
        from: NodeId,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let id = Reader::new(body).u64().map_err(PeerRefusal::new)?;
        let target = self.shared.find_member(from).and(self.shared.find_member(id));
        let target = target.ok_or_else(|| PeerRefusal::new("this node knows no such member"))?;

        let failure = self.dial(&target).await.err();
        if self.is_leader(id) {
            *self.unreachable_leader.lock() = failure.clone().map(|how| (id, how));
        }
        Ok(failure.unwrap_or_default().into())
    }

    fn is_leader(&self, id: NodeId) -> bool {
        self.shared.core.view().leader.is_some_and(|(leader, _)| leader == id)
    }

    /// False for a follower that hears its leader, because that proves that it can be dialed.
    fn may_be_undialable(&self) -> bool {
        self.shared.core.leads_in().is_some() || self.shared.core.is_cut_off()
    }

    fn dial_timeout(&self) -> Duration {
        DIAL_TIMEOUT_MIN.max(self.shared.core.lease() * DIAL_TIMEOUT_LEASES)
    }

    /// Opens a new connection, because an old one may outlive the address or a rule of the
    /// firewall.
    async fn dial(&self, MemberInfo { id, address, .. }: &MemberInfo) -> Result<(), String> {
        let network = &self.shared.network;
        network.identity().wait_for_name(address).await;
        let deadline = Instant::now() + self.dial_timeout();
        loop {
            let at = network.present_address(*id, address);
            let ping = self.shared.ping(*id, &at, self.dial_timeout());
            let pinged = timeout_at(deadline, ping).await.unwrap_or(Err(CallError::TimedOut));
            let Some(how) = ping_error(pinged.err()) else { return Ok(()) };
            if Instant::now() + 2 * DIAL_PAUSE >= deadline {
                return Err(format!("{} {how}", address::for_members(&at)));
            }
            sleep(DIAL_PAUSE).await;
        }
    }

    /// Has `member` dial `target`. Returns `None` if it does not answer.
    async fn ask_to_dial(&self, member: &MemberInfo, target: NodeId) -> Option<DialReport> {
        let body = Bytes::copy_from_slice(&target.to_le_bytes());
        let limit = self.dial_timeout() + UNRESPONSIVE_AFTER;
        let network = &self.shared.network;
        match network.call(member.id, &member.address, PeerQuestion::Dial, body, limit).await {
            Ok(how) if how.is_empty() => Some(DialReport::Dialed),
            Ok(how) => Some(DialReport::Failed(how.escape_ascii().to_string())),
            Err(CallError::Refused(_)) => Some(DialReport::CannotTell),
            Err(_) => None,
        }
    }

    /// Returns the other members, without those that this leader knows to be absent.
    fn others_present(&self) -> Vec<MemberInfo> {
        let unheard = self.shared.core.answer_ages();
        let is_absent =
            |unheard_for: &Option<Duration>| unheard_for.is_none_or(|it| it > UNRESPONSIVE_AFTER);
        let mut others = self.shared.others();
        others.retain(|member| !unheard.get(&member.id).is_some_and(is_absent));
        others
    }

    /// Returns how the other voters fail to dial this member, if they all do. The remaining members
    /// are asked too, so that each learns if it reaches its leader.
    async fn check_own_address(&self) -> Option<String> {
        let others = self.may_be_undialable().then(|| self.others_present())?;
        let ask = async |member: &MemberInfo| {
            self.ask_to_dial(member, self.shared.id).await.filter(|_| member.votes())
        };
        let reports: Vec<DialReport> =
            join_all(others.iter().map(ask)).await.into_iter().flatten().collect();
        common_failure(&reports).map(str::to_owned)
    }

    async fn try_hand_over(&self) {
        if self.leader.leading_term().is_err() {
            return;
        }
        let Some(to) = self.find_dialable_successor().await else { return };
        tracing::warn!(to, "handing leadership over, because no follower can connect to this node");
        if let Err(failure) = self.leader.transfer_to(to).await {
            // The next check tries again.
            tracing::debug!(to, %failure, "the handover of leadership failed");
        }
    }

    async fn find_dialable_successor(&self) -> Option<NodeId> {
        let mut present = self.others_present();
        present.retain(MemberInfo::votes);
        let examine = async |candidate: &MemberInfo| {
            self.has_majority(candidate, &present).await.then_some(())?;
            self.leader.find_successor(&[candidate.id], Duration::ZERO).await.ok()
        };
        let examined: FuturesUnordered<_> = present.iter().map(examine).collect();
        pin!(examined.filter_map(ready)).next().await
    }

    /// True if `candidate` can connect to a majority, not counting this undialable member. The
    /// majority may include voters that this member cannot reach, which are tested one way.
    async fn has_majority(&self, candidate: &MemberInfo, present: &[MemberInfo]) -> bool {
        let is_linked = async |voter: NodeId| {
            let back = async {
                let asked = present.iter().find(|member| member.id == voter)?;
                self.ask_to_dial(asked, candidate.id).await
            };
            let (there, back) = join(self.ask_to_dial(candidate, voter), back).await;
            there == Some(DialReport::Dialed) && !matches!(back, Some(DialReport::Failed(_)))
        };
        let voters = self.shared.voters();
        let needed = quorum::votes_needed(voters.len()) - 1;

        let others = voters.into_iter().filter(|id| ![self.shared.id, candidate.id].contains(id));
        let links: FuturesUnordered<_> = others.map(is_linked).collect();
        links.filter(|is_linked| ready(*is_linked)).take(needed).count().await == needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reported_failures_count() {
        let failed = || DialReport::Failed("refused".to_owned());
        assert_eq!(common_failure(&[failed(), failed()]), Some("refused"));
        assert_eq!(common_failure(&[failed(), DialReport::Dialed]), None);
        assert_eq!(common_failure(&[failed(), DialReport::CannotTell]), None);
        assert_eq!(common_failure(&[]), None);
    }
}
