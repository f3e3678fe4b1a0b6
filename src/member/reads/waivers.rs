//! Fast failover. When the leader's process dies, its port refuses connections at once. That is no
//! proof, so a follower must still wait out the lease, on which the leader's lease reads rely.
//!
//! While no client asks for such reads, the leader *waives* the lease: it tells the followers that
//! it does not rely on it. A follower with such a *waiver* ends its lease when the leader refuses a
//! connection, and campaigns. The pre-vote succeeds only if a quorum has done the same.
//!
//! Before its next lease read, the leader revokes the waivers. A revocation lasts only a short
//! time, the *short lease*, and is renewed while clients read. If the leader dies, its followers
//! wait out the short lease, and then have their waivers again.
//!
//! *Invariant*: a lease read relies on no answer of a member that may have had a waiver at any time
//! since it answered.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::super::shared::{ANSWER_MAX, Shared};
use crate::raft::calls::CallError;
use crate::raft::config::without_drift;
use crate::raft::connection::ConnectError;
use crate::raft::messages::{PeerQuestion, PeerRefusal};
use quire_base::codec::{Malformed, Reader};
use quire_base::planted::{Bug, planted};
use quire_base::{MemberInfo, NodeId, millis};

/// Time without a lease read after which the leader waives the lease.
const UNUSED_FOR: Duration = Duration::from_secs(10);

/// The leader repeats its notice, because a member forgets it at a restart.
const REPEAT_EVERY: Duration = Duration::from_millis(500);

/// Renewals within the time of one short lease.
const RENEWALS: u32 = 4;

/// A dying process may close its connections before its port.
const PROBES: usize = 3;
const PROBE_PAUSE: Duration = Duration::from_millis(5);

/// Time between the campaigns of two followers, and the number of campaigns of each. Afterwards the
/// election timeout applies.
const CAMPAIGN_STAGGER: Duration = Duration::from_millis(30);
const CAMPAIGN_ROUNDS: u32 = 2;

/// The leader's message that grants or revokes a waiver. Notices are ordered by their term and
/// their number, so that a delayed one cannot replace a newer one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct WaiverNotice {
    term: u64,
    number: u64,
    is_waived: bool,
    /// Time after which a revoked waiver is valid again.
    short_lease: Duration,
}

impl WaiverNotice {
    fn encode(self) -> Bytes {
        let term = self.term.to_le_bytes();
        let number = self.number.to_le_bytes();
        let is_waived = [u8::from(self.is_waived)];
        let short_lease = millis(self.short_lease).to_le_bytes();
        [&term[..], &number, &is_waived, &short_lease].concat().into()
    }

    fn decode(body: &[u8]) -> Result<WaiverNotice, Malformed> {
        let mut reader = Reader::new(body);
        Ok(WaiverNotice {
            term: reader.u64()?,
            number: reader.u64()?,
            is_waived: reader.u8()? == 1,
            short_lease: Duration::from_millis(reader.u64()?),
        })
    }
}

#[derive(Default)]
struct LeaderWaivers {
    /// The last notice that this member has made.
    notice: WaiverNotice,
    /// Each member that got a notice in this term, with the time from which it may have a waiver.
    holders: BTreeMap<NodeId, Duration>,
    /// When a member that may have had a waiver last confirmed its revocation.
    revoked_at: Duration,
    /// Time until which lease reads are expected.
    wanted_until: Duration,
}

#[derive(Default)]
struct FollowerWaiver {
    /// The newest notice that this member has received.
    notice: WaiverNotice,
    /// Time at which that notice arrived.
    received_at: Duration,
    /// Term in which this member has ended its lease. It stays ended for that term.
    used_in: u64,
}

impl FollowerWaiver {
    /// Returns the time from which this member has a waiver for `term`, unless a further notice
    /// arrives. `None` if it will get none, or has used it.
    fn waived_from(&self, term: u64) -> Option<Duration> {
        if self.notice.term != term || self.used_in >= term {
            return None;
        }
        let is_waived = self.notice.is_waived || planted(Bug::ShortLeaseCut);
        let wait = if is_waived { Duration::ZERO } else { self.notice.short_lease };
        self.received_at.checked_add(wait)
    }
}

/// Both sides of the waivers: `given` is used while this member leads, and `held` while it follows.
pub(crate) struct LeaseWaivers {
    shared: Arc<Shared>,
    given: Mutex<LeaderWaivers>,
    /// Wakes the leader to revoke the waivers, because a client wants a lease read.
    wanted: Notify,
    held: Mutex<FollowerWaiver>,
    disconnected: Notify,
    /// The leader, while this follower probes it or campaigns against it.
    pub(super) suspect: watch::Sender<Option<NodeId>>,
}

impl LeaseWaivers {
    pub(super) fn new(shared: Arc<Shared>) -> LeaseWaivers {
        LeaseWaivers {
            shared,
            given: Mutex::default(),
            wanted: Notify::new(),
            held: Mutex::default(),
            disconnected: Notify::new(),
            suspect: watch::Sender::default(),
        }
    }

    pub(crate) async fn run(&self) {
        tokio::join!(self.grant_and_revoke(), self.watch_leader());
    }

    /// Returns the short lease: how long a revocation lasts, in whole milliseconds.
    pub(super) fn short_lease(&self) -> Duration {
        Duration::from_millis(millis(self.shared.lease() / 2))
    }

    /// Returns true if a lease read in `term` may rely on a quorum that has answered a heartbeat
    /// sent `age` ago. That is so if no member of the quorum can end its lease early. Also records
    /// that lease reads are wanted.
    pub(super) fn allow_lease(&self, term: u64, age: Duration, now: Duration) -> bool {
        let mut given = self.given.lock();
        let was_unused = given.wanted_until <= now;
        given.wanted_until = now + UNUSED_FOR;
        if was_unused {
            self.wanted.notify_one();
        }

        if given.notice.term != term || planted(Bug::LeaseWaived) {
            // If the last notice is of an earlier term, this term has no waivers yet. If it is of a
            // later one, the read's term is over.
            return given.notice.term <= term;
        }

        // A member may have answered that heartbeat before it confirmed the revocation.
        if given.revoked_at + age > now {
            return false;
        }
        let has_waiver = |from: &Duration| *from <= now && !planted(Bug::ShortLeaseOutlived);
        if !given.holders.values().any(has_waiver) {
            return true;
        }

        // A holder does no harm if it has not answered for so long that it is not in the quorum.
        let may_be_in_quorum = |(id, unheard_for): (NodeId, Option<Duration>)| {
            given.holders.get(&id).is_some_and(has_waiver)
                && unheard_for.is_some_and(|unheard_for| unheard_for <= age + self.shared.lease())
        };
        !self.shared.core.answer_ages().into_iter().any(may_be_in_quorum)
    }

    /// Sends notices to the other members, at intervals and whenever this member leads.
    async fn grant_and_revoke(&self) {
        loop {
            let (view, changed) = self.shared.core.watch_view();
            let began = self.shared.now();
            let mut interval = REPEAT_EVERY;
            if view.leads {
                let mut others = view.members;
                others.retain(|member| member.id != self.shared.id);
                let notice = self.next_notice(view.term, &mut others);
                join_all(others.iter().map(|member| self.send(member, notice))).await;
                if !notice.is_waived {
                    interval = self.short_lease() / RENEWALS;
                }
            }

            let pause = (began + interval).saturating_sub(self.shared.now());
            tokio::select! {
                biased;
                is_running = changed => if !is_running { return },
                _ = timeout(pause, self.wanted.notified()) => {}
            }
        }
    }

    /// Makes the next notice, and keeps in `others` only the members that must get it.
    fn next_notice(&self, term: u64, others: &mut Vec<MemberInfo>) -> WaiverNotice {
        let mut given = self.given.lock();
        if given.notice.term != term {
            // A waiver is valid for one term only.
            given.holders.clear();
        }

        let now = self.shared.now();
        let is_waived = given.wanted_until <= now;
        let number = given.notice.number + 1;
        given.notice = WaiverNotice { term, number, is_waived, short_lease: self.short_lease() };

        // A member counts as a holder before the notice leaves, because its answer may be lost.
        others.retain(|member| member.votes() || given.holders.contains_key(&member.id));
        for member in others {
            if is_waived {
                given.holders.insert(member.id, Duration::ZERO);
            } else {
                given.holders.entry(member.id).or_insert(self.end_of_short_lease(now));
            }
        }
        given.notice
    }

    /// Returns the time until which the leader may rely on a notice that leaves at `sent_at`.
    fn end_of_short_lease(&self, sent_at: Duration) -> Duration {
        sent_at + without_drift(self.short_lease())
    }

    /// Sends `notice` to `member`, and records if the member has confirmed a revocation.
    async fn send(&self, member: &MemberInfo, notice: WaiverNotice) {
        let network = &self.shared.network;
        let body = notice.encode();
        // A frozen member must not hold up the renewals for the others.
        let limit = if notice.is_waived { ANSWER_MAX } else { self.short_lease() / 2 };
        let sent_at = self.shared.now();
        let inquiry = network.call(member.id, &member.address, PeerQuestion::Waiver, body, limit);
        let has_no_waiver = match timeout(limit, inquiry).await.unwrap_or(Err(CallError::TimedOut))
        {
            Ok(answer) => answer[..] == [0],
            // The member has just started.
            Err(CallError::Refused(_)) => true,
            // Without an answer, the member may still have its waiver.
            Err(_) => false,
        };

        if has_no_waiver && !notice.is_waived {
            let mut given = self.given.lock();
            let now = self.shared.now();
            let before = given.holders.insert(member.id, self.end_of_short_lease(sent_at));
            let is_renewed_in_time = before.is_some_and(|end| now < end);
            if !is_renewed_in_time {
                given.revoked_at = now;
            }
        }
    }

    /// Answers [`PeerQuestion::Waiver`] with 1 if this member has a waiver, or has used one.
    pub(crate) fn answer(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let notice = WaiverNotice::decode(body).map_err(PeerRefusal::new)?;

        let mut held = self.held.lock();
        if notice > held.notice {
            held.notice = notice;
            held.received_at = self.shared.now();
        }
        // A waiver that was used cannot be revoked: the lease stays ended for its term.
        let has_waiver = held.notice.is_waived || held.used_in >= notice.term;
        Ok(vec![u8::from(has_waiver)].into())
    }

    /// Wakes the probe of the leader, because a leader's connection to this member has ended.
    pub(crate) fn probe_after_disconnect(&self) {
        self.disconnected.notify_one();
    }

    /// If the leader's process has died, begins an election as soon as this member has a waiver.
    async fn watch_leader(&self) {
        loop {
            self.suspect.send_replace(None);
            self.disconnected.notified().await;

            let view = self.shared.core.view();
            if self.held.lock().waived_from(view.term).is_none() {
                continue;
            }
            let Some((leader, address)) = view.leader else { continue };

            self.suspect.send_replace(Some(leader));
            if !self.refuses_connections(leader, &address).await {
                continue;
            }
            self.outwait_short_lease(view.term).await;
            // A leader behind a firewall may still run, and have revoked the waiver meanwhile.
            if !self.use_waiver(view.term) {
                continue;
            }

            tracing::info!(leader, "the leader refuses connections: the election begins at once");
            self.shared.core.end_lease(view.term).await;

            let voters = view.members.iter().filter(|member| member.votes());
            let followers: Vec<NodeId> =
                voters.map(|member| member.id).filter(|id| *id != leader).collect();
            self.campaign_in_turn(view.term, &followers).await;
        }
    }

    async fn outwait_short_lease(&self, term: u64) {
        let end = self.held.lock().waived_from(term);
        if let Some(left) = end.and_then(|end| end.checked_sub(self.shared.now())) {
            // If the leader's settings make it longer, the election timeout comes first.
            sleep(left.min(self.shared.lease())).await;
        }
    }

    /// Campaigns whenever it is this member's turn among `followers`, until `term` has ended. The
    /// turns keep two followers from splitting the votes.
    async fn campaign_in_turn(&self, term: u64, followers: &[NodeId]) {
        // The others need a moment to end their leases.
        sleep(PROBE_PAUSE).await;

        for _ in 0..CAMPAIGN_ROUNDS {
            for id in followers {
                if self.shared.core.view().term != term {
                    return;
                }
                if *id == self.shared.id {
                    self.shared.core.campaign().await;
                }
                sleep(CAMPAIGN_STAGGER).await;
            }
        }
    }

    /// Marks the waiver for `term` as used. Returns false if this member has none.
    fn use_waiver(&self, term: u64) -> bool {
        let mut held = self.held.lock();
        if held.waived_from(term).is_none_or(|from| self.shared.now() < from) {
            return false;
        }
        held.used_in = term;
        true
    }

    /// Probes the leader. Returns true only if its port refuses a connection.
    async fn refuses_connections(&self, leader: NodeId, address: &str) -> bool {
        for _ in 0..PROBES {
            match self.shared.ping(leader, address, ANSWER_MAX).await {
                Err(CallError::Unreachable(failed))
                    if matches!(&*failed, ConnectError::Unreachable { error, .. }
                        if error.kind() == io::ErrorKind::ConnectionRefused) =>
                {
                    return true;
                }
                Err(CallError::Unreachable(_) | CallError::Lost) => sleep(PROBE_PAUSE).await,
                _ => break,
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiver_comes_back_after_the_short_lease() {
        let ms = Duration::from_millis;
        let notice = WaiverNotice { term: 3, number: 9, is_waived: false, short_lease: ms(200) };
        let notice = WaiverNotice::decode(&notice.encode()).unwrap();
        let held = FollowerWaiver { notice, received_at: ms(1000), used_in: 0 };
        assert_eq!(held.waived_from(3), Some(ms(1200)));
    }
}
