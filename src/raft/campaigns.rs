//! Lets a campaign finish before the next one begins.
//!
//! openraft begins a campaign after each election timeout. But a campaign takes several round trips
//! and four syncs, one after the other. Between distant members, or on slow disks, each campaign
//! would therefore end the one before it. Three rules prevent that:
//!
//! 1. A node that stores a vote, or learns of a handover, *waits* for the result. Meanwhile it asks
//!    for no pre-vote, and grants one only to the node that it waits for.
//! 2. The wait ends when a leader is heard, when this node's own campaign has failed, or after a
//!    time that doubles with each term without a leader.
//! 3. A node that grants a pre-vote to a lower id *yields*: it lets that node campaign first. So
//!    two that begin together do not split the votes. It yields only once for each term, because
//!    the other node may be unable to win.
//!
//! *Invariant*: these rules hold back only pre-votes, and only for a bounded time after the last
//! sync. Neither the safety of Raft nor a lease depends on them.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::config::RaftTimeouts;
use quire_base::NodeId;
use quire_store::log::Vote;

/// Length of the first wait, in leases. A round trip is shorter than a lease, and a new leader
/// needs four of them to get the vote, connect with TLS, and be heard.
const FIRST_WAIT_LEASES: u32 = 4;
const DOUBLINGS_MAX: u32 = 2;

pub(crate) struct Campaigns {
    node: NodeId,
    first_wait: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    wait: Option<Wait>,
    /// Terms in which this node has voted since it last knew a leader.
    leaderless_terms: u32,
    /// End of this node's yield (rule 3). Stays set after it, until the next vote or leader.
    yields_until: Option<Instant>,
}

struct Wait {
    /// Term whose leader is expected.
    term: u64,
    /// The candidate, or the leader that hands over. Only that node knows if the attempt failed.
    node: NodeId,
    /// `None` while the vote is being stored.
    until: Option<Instant>,
    /// Requests of this node's own campaign that have no answer yet.
    open_requests: usize,
}

impl State {
    fn waits_for(&self) -> Option<NodeId> {
        let wait = self.wait.as_ref()?;
        wait.until.is_none_or(|until| Instant::now() < until).then_some(wait.node)
    }

    fn wait_in(&mut self, term: u64) -> Option<&mut Wait> {
        self.wait.as_mut().filter(|wait| wait.term == term)
    }
}

impl Default for Campaigns {
    fn default() -> Campaigns {
        Campaigns::new(0, RaftTimeouts::default().lease())
    }
}

impl Campaigns {
    pub(crate) fn new(node: NodeId, lease: Duration) -> Campaigns {
        Campaigns { node, first_wait: lease * FIRST_WAIT_LEASES, state: Mutex::default() }
    }

    /// Returns the longest time that a campaign gets.
    pub(crate) fn longest_wait(&self) -> Duration {
        self.first_wait * 2_u32.pow(DOUBLINGS_MAX)
    }

    /// True if this node may ask for pre-votes, and count them.
    pub(crate) fn may_begin(&self) -> bool {
        let state = self.state.lock();
        let yields = state.yields_until.is_some_and(|until| Instant::now() < until);
        !yields && state.waits_for().is_none()
    }

    /// Decides on a pre-vote for `candidate` that Raft's own rules allow.
    pub(crate) fn grant_pre_vote(&self, candidate: NodeId) -> bool {
        let mut state = self.state.lock();
        if state.waits_for().is_some_and(|node| node != candidate) {
            return false;
        }
        if candidate < self.node {
            state.yields_until.get_or_insert(Instant::now() + self.first_wait);
        }
        true
    }

    pub(crate) fn record_vote_storing(&self, vote: Vote) {
        let mut state = self.state.lock();
        state.wait = Some(Wait { term: vote.term, node: vote.node, until: None, open_requests: 0 });
        state.yields_until = None;
    }

    pub(crate) fn record_vote_stored(&self, vote: Vote) {
        let mut state = self.state.lock();
        let length = self.first_wait * 2_u32.pow(state.leaderless_terms.min(DOUBLINGS_MAX));
        if let Some(wait) = state.wait_in(vote.term) {
            wait.until = Some(Instant::now() + length);
        }
        state.leaderless_terms =
            if vote.committed { 0 } else { state.leaderless_terms.saturating_add(1) };
    }

    /// Records a leadership transfer by `leader`. Its successor's vote request may have come first.
    pub(crate) fn record_handover(&self, leader: Vote) {
        let mut state = self.state.lock();
        let term = leader.term + 1;
        if state.wait.as_ref().is_none_or(|wait| wait.term < term) {
            let until = Some(Instant::now() + self.first_wait);
            state.wait = Some(Wait { term, node: leader.node, until, open_requests: 0 });
        }
    }

    /// Counts a request to a peer: for its vote in `term`, or that it become the leader of `term`.
    pub(crate) fn count_request(&self, term: u64) {
        if let Some(wait) = self.state.lock().wait_in(term).filter(|wait| wait.node == self.node) {
            wait.open_requests += 1;
        }
    }

    /// Counts the end of such a request. One denial shows another candidate or a living leader, so
    /// it ends the wait without the other answers, which a frozen member would never send.
    pub(crate) fn count_answer(&self, term: u64, is_denied: bool) {
        let mut state = self.state.lock();
        // After a won election, storing the committed vote has begun a new wait, without requests.
        let Some(wait) = state.wait_in(term).filter(|wait| wait.open_requests > 0) else { return };
        wait.open_requests -= 1;
        if is_denied || wait.open_requests == 0 {
            state.wait = None;
        }
    }

    /// Records that an append of the leader of `term` has arrived.
    pub(crate) fn record_leader(&self, term: u64) {
        let mut state = self.state.lock();
        // While a vote is being stored, the leader gets no answer, and so sends no next heartbeat.
        if state.wait.as_ref().is_none_or(|wait| wait.term <= term && wait.until.is_some()) {
            *state = State::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const LEASE: Duration = Duration::from_millis(250);

    fn store(campaigns: &Campaigns, term: u64, node: NodeId, committed: bool) {
        let vote = Vote { term, node, committed };
        campaigns.record_vote_storing(vote);
        campaigns.record_vote_stored(vote);
    }

    async fn seconds_until_it_may_begin(campaigns: &Campaigns) -> u64 {
        let began = Instant::now();
        while !campaigns.may_begin() {
            sleep(LEASE).await;
        }
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn failed_campaigns_wait_longer_until_a_leader_is_heard() {
        let campaigns = Campaigns::new(2, LEASE);
        for (term, seconds) in [(1, 1), (2, 2), (3, 4), (4, 4)] {
            store(&campaigns, term, 3, false);
            assert_eq!(seconds_until_it_may_begin(&campaigns).await, seconds);
        }
        campaigns.record_leader(4);
        store(&campaigns, 5, 3, false);
        assert_eq!(seconds_until_it_may_begin(&campaigns).await, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_voter_helps_no_rival_of_its_candidate() {
        let campaigns = Campaigns::new(1, LEASE);
        store(&campaigns, 7, 3, false);
        campaigns.record_leader(6);
        assert!(!campaigns.grant_pre_vote(2));
        assert!(campaigns.grant_pre_vote(3));
        campaigns.record_leader(7);
        assert!(campaigns.grant_pre_vote(2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_denial_ends_a_campaign_but_no_victory() {
        for has_won in [false, true] {
            let campaigns = Campaigns::new(1, LEASE);
            store(&campaigns, 7, 1, false);
            campaigns.count_request(7);
            campaigns.count_request(7);
            if has_won {
                store(&campaigns, 7, 1, true);
            }
            campaigns.count_answer(7, true);
            assert_eq!(campaigns.grant_pre_vote(2), !has_won);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_yields_to_a_lower_id_once() {
        let campaigns = Campaigns::new(2, LEASE);
        for (candidate, seconds) in [(3, 0), (1, 1), (1, 0)] {
            assert!(campaigns.grant_pre_vote(candidate));
            assert_eq!(seconds_until_it_may_begin(&campaigns).await, seconds);
        }
    }
}
