//! A cheap way to confirm leadership before a read. In one *round*, the leader asks the fastest
//! voters for their term.
//!
//! A new leader needs the votes of a quorum, and each voter stores the new term before it votes. So
//! if a quorum is still in this leader's term, no later leader existed when the round began.
//!
//! openraft is not involved. A round renews no lease. A failed round does not prove that another
//! node leads: a voter may just be slow.
//!
//! *Invariant*: an answer counts only in the round that asked for it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::Instant;

use super::calls::CallClient;
use super::network::Network;
use crate::raft::codec::messages::{PeerQuestion, PeerRequest};
use quire_base::NodeId;
use quire_store::log::Log;

/// Longest wait for the answer of one voter.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Each round lowers every voter's recorded answer time (`Voter::latency`) by 1/1024. So a voter
/// that was slow once counts as fast after many rounds, and is asked again.
const LATENCY_DECAY_PART: u32 = 1024;

pub(crate) struct TermRounds {
    log: Log,
    network: Network,
    /// Voters other than this node. `read_index` starts a connection task for each voter on the
    /// caller's tokio runtime. So a round does not need the consensus thread.
    voters: BTreeMap<NodeId, Voter>,
}

struct Voter {
    calls: CallClient,
    /// Time that the voter's last answer took, or [`ANSWER_MAX`] if the voter did not confirm the
    /// term.
    latency: Duration,
}

impl Voter {
    async fn confirms_term(&mut self, term: u64) -> bool {
        // Set before asking, so that the voter counts as slow if the round is cancelled.
        self.latency = ANSWER_MAX;
        let began = Instant::now();
        let asked =
            self.calls.ask(PeerRequest::of(PeerQuestion::Term, Bytes::new()), ANSWER_MAX).await;
        let confirms_term = asked.is_ok_and(|answer| answer[..] == term.to_le_bytes());
        if confirms_term {
            self.latency = began.elapsed();
        }
        confirms_term
    }
}

/// Term of this node. `None` if it has none, or if it may have forgotten a vote.
pub(crate) fn own_term(log: &Log, network: &Network) -> Option<u64> {
    let remembers = !network.is_recovering() && network.high_water_marks().trust().is_verified();
    log.state().vote.map(|vote| vote.term).filter(|_| remembers)
}

impl TermRounds {
    pub(crate) fn new(log: Log, network: Network) -> TermRounds {
        TermRounds { log, network, voters: BTreeMap::new() }
    }

    /// Confirms that this node, the leader of `term`, has not been replaced. `others` are the other
    /// voters. Returns the index of the last entry that any member may have applied, or `None` if
    /// the round failed.
    pub(crate) async fn read_index(&mut self, term: u64, others: &[NodeId]) -> Option<u64> {
        self.voters.retain(|id, _| others.contains(id));
        for id in others {
            if !self.voters.contains_key(id) {
                let calls = self.network.new_call_client(*id)?;
                self.voters.insert(*id, Voter { calls, latency: Duration::ZERO });
            }
        }
        // openraft may announce a commit to the followers before it records the commit in this
        // node's log. So take the higher of the two indexes.
        let index = self.log.state().committed?.index.max(self.network.announced_commit());
        let mut voters: Vec<&mut Voter> = self.voters.values_mut().collect();
        voters.iter_mut().for_each(|voter| voter.latency -= voter.latency / LATENCY_DECAY_PART);
        voters.sort_by_key(|voter| voter.latency);
        // This node and half of the others (rounded up) are a quorum.
        voters.truncate(others.len().div_ceil(2));
        let answers = join_all(voters.into_iter().map(|voter| voter.confirms_term(term))).await;
        let is_confirmed =
            !answers.contains(&false) && own_term(&self.log, &self.network) == Some(term);
        is_confirmed.then_some(index)
    }
}
