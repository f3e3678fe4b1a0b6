//! Rules for a node that cannot know that its data directory is current, such as a copy.
//!
//! Such a node is an *unverified copy*. It may have forgotten votes and acknowledgements, and the
//! members that it can reach may not remember them either ([`super::high_water`]). So it neither
//! votes nor acknowledges until all voters have told it their [`LogProgress`]. Their answers give a
//! [`Floor`]: the node cannot have voted in a later term, or acknowledged a later entry. From then
//! on the node acts as if it had gone that far.
//!
//! `tests/forgotten/unverified.rs` checks these rules in a model, and that each of them is needed.
//!
//! *Invariant*: the floor is in memory only. So the directory must count as a copy until its own
//! log has reached the floor.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{BufMut as _, Bytes};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::codec::fields::{ReadFields as _, put_log_id_option};
use super::codec::membership::MemberSet;
use super::codec::messages::PeerRequest;
use super::types::{VoteRequest, log_id, log_vote};
use quire_base::NodeId;
use quire_base::codec::{Malformed, Reader};
use quire_store::log::{LogId, LogState};

/// State of a member's log: the answer to `PeerQuestion::Progress`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogProgress {
    pub node: NodeId,
    pub term: u64,
    pub last: Option<LogId>,
    pub committed: Option<LogId>,
    /// Newest membership in the log.
    pub members: MemberSet,
}

impl LogProgress {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        out.put_u64_le(self.node);
        out.put_u64_le(self.term);
        put_log_id_option(&mut out, self.last);
        put_log_id_option(&mut out, self.committed);
        out.extend(self.members.encode().unwrap_or_default());
        out.into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<LogProgress, Malformed> {
        let mut reader = Reader::shared(bytes);
        let (node, term) = (reader.u64()?, reader.u64()?);
        let (last, committed) = (reader.log_id_option()?, reader.log_id_option()?);
        Ok(LogProgress {
            node,
            term,
            last,
            committed,
            members: MemberSet::of_entry(reader.rest())?,
        })
    }
}

/// Upper bound of all that a node may have voted for or acknowledged before its directory was
/// replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Floor {
    /// The node gives no vote up to this term, and follows no leader of an earlier term.
    pub term: u64,
    /// The node votes for no candidate with an older log, not even for itself.
    pub last: Option<LogId>,
}

impl Floor {
    /// Computes the floor from the progress of this node and of the members that have answered. The
    /// newest log among them says who votes. An error lists the voters that have not answered.
    pub(crate) fn of(answers: &[LogProgress]) -> Result<Floor, MemberSet> {
        let newest = answers.iter().max_by_key(|answer| answer.last).ok_or(MemberSet::default())?;
        let votes = |id: &NodeId| newest.members.voters.iter().any(|voters| voters.contains(id));
        let mut missing = newest.members.clone();
        missing.addresses.retain(|id, _| votes(id) && answers.iter().all(|it| it.node != *id));
        if !missing.addresses.is_empty() || missing.voters.is_empty() {
            return Err(missing);
        }
        // A member without a vote may have entries that no voter has stored. No candidate would
        // reach such a floor, so only its committed entries count.
        let counts = |it: &LogProgress| if votes(&it.node) { it.last } else { it.committed };
        let last = answers.iter().filter_map(counts).max();
        let terms = answers.iter().filter(|it| votes(&it.node)).map(|it| it.term);
        Ok(Floor { term: terms.chain(last.map(|last| last.term)).max().unwrap_or(0), last })
    }

    /// True when Raft's own rules refuse all that the floor refuses.
    pub(crate) fn is_reached(&self, log: &LogState) -> bool {
        let vote = log.vote.map(|vote| (vote.term, vote.committed));
        log.last >= self.last && vote >= Some((self.term, true))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Certainty {
    #[default]
    Verified,
    /// Not all voters have answered yet.
    UnverifiedCopy,
    /// The node takes part in Raft, but only above this floor.
    Above(Floor),
}

/// Error: the request may contradict a vote or an acknowledgement that this node has forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data directory of this node may be an older copy")]
pub(crate) struct UnverifiedCopy;

#[derive(Default)]
pub(crate) struct Trust {
    /// True unless the directory is verified. Each append reads this flag instead of taking the
    /// lock.
    is_limited: AtomicBool,
    /// The certainty, and the text for [`Trust::waits_for`].
    state: Mutex<(Certainty, Option<String>)>,
    /// True from a start on a copied directory until the node is *settled*: another voter has shown
    /// that not all members were started from copies, or the cluster has recorded that all were.
    /// See `node/ancestry.rs`.
    is_unsettled: watch::Sender<bool>,
}

impl Trust {
    pub(crate) fn set_settled(&self, is_settled: bool) {
        self.is_unsettled.send_replace(!is_settled);
    }

    pub(crate) fn is_settled(&self) -> bool {
        !*self.is_unsettled.borrow()
    }

    pub(crate) async fn wait_until_settled(&self) {
        // This cannot fail, because we hold the sender.
        let _ = self.is_unsettled.subscribe().wait_for(|is_unsettled| !is_unsettled).await;
    }

    pub(crate) fn set(&self, certainty: Certainty, waits_for: Option<String>) {
        let mut state = self.state.lock();
        *state = (certainty, waits_for);
        self.is_limited.store(certainty != Certainty::Verified, Ordering::Release);
    }

    /// Like [`Trust::set`], but a verified node stays so.
    pub(crate) fn advance(&self, certainty: Certainty, waits_for: Option<String>) {
        let mut state = self.state.lock();
        if state.0 != Certainty::Verified {
            *state = (certainty, waits_for);
        }
    }

    pub(crate) fn certainty(&self) -> Certainty {
        if self.is_limited.load(Ordering::Acquire) {
            self.state.lock().0
        } else {
            Certainty::Verified
        }
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.certainty() == Certainty::Verified
    }

    /// Text for the operator, while the node waits for other members.
    pub(crate) fn waits_for(&self) -> Option<String> {
        self.state.lock().1.clone()
    }

    /// Fails unless this node may acknowledge a leader of `term`.
    pub(crate) fn check_leader(&self, term: u64) -> Result<(), UnverifiedCopy> {
        match self.certainty() {
            Certainty::Verified => Ok(()),
            Certainty::Above(floor) if term >= floor.term => Ok(()),
            _ => Err(UnverifiedCopy),
        }
    }

    /// Fails unless this node may send or answer `request`. A pre-vote is allowed in any term: it
    /// binds nobody, and its answer informs the candidate of a higher term.
    pub(crate) fn check_election(&self, request: &PeerRequest) -> Result<(), UnverifiedCopy> {
        let floor = match self.certainty() {
            Certainty::Verified => return Ok(()),
            Certainty::UnverifiedCopy => return Err(UnverifiedCopy),
            Certainty::Above(floor) => floor,
        };
        let has_log = |asked: &VoteRequest| asked.last_log_id.as_ref().map(log_id) >= floor.last;
        let passes = match request {
            PeerRequest::PreVote(asked) => has_log(asked),
            PeerRequest::Vote(asked) => has_log(asked) && log_vote(&asked.vote).term > floor.term,
            PeerRequest::Transfer(_) | PeerRequest::Call { .. } => false,
        };
        passes.then_some(()).ok_or(UnverifiedCopy)
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{raft_log_id, raft_vote};
    use super::*;
    use quire_store::log::Vote;

    fn id(term: u64, index: u64) -> Option<LogId> {
        Some(LogId { term, index })
    }

    fn progress(node: NodeId, term: u64, last: Option<LogId>, voters: &[&[NodeId]]) -> LogProgress {
        let addresses = (1..=4).map(|id| (id, format!("n:{id}"))).collect();
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        LogProgress {
            node,
            term,
            last,
            committed: id(1, 1),
            members: MemberSet { addresses, voters },
        }
    }

    #[test]
    fn all_voters_of_the_newest_log_must_answer() {
        let missing = |answers: &[LogProgress]| {
            Floor::of(answers).unwrap_err().addresses.into_keys().collect::<Vec<_>>()
        };
        let copy = progress(2, 1, id(1, 5), &[&[1, 2, 3]]);
        let lagging = progress(3, 4, id(1, 6), &[&[1, 2, 3]]);
        assert_eq!(missing(&[copy.clone(), lagging.clone()]), [1]);
        let changing = progress(1, 2, id(2, 9), &[&[1, 2, 3], &[1, 2, 4]]);
        assert_eq!(missing(&[copy.clone(), lagging.clone(), changing]), [4]);
        let newest = progress(1, 2, id(2, 9), &[&[1, 2, 3]]);
        let spare = progress(4, 7, id(2, 10), &[&[1, 2, 3]]);
        let floor = Floor::of(&[copy, lagging, newest, spare]);
        assert_eq!(floor, Ok(Floor { term: 4, last: id(2, 9) }), "the spare does not count");
    }

    #[test]
    fn committed_entries_count_on_any_member() {
        let voter = progress(1, 1, id(1, 5), &[&[1]]);
        let standby = LogProgress { committed: id(2, 8), ..progress(2, 2, id(2, 9), &[&[1]]) };
        assert_eq!(Floor::of(&[voter, standby]), Ok(Floor { term: 2, last: id(2, 8) }));
    }

    #[test]
    fn nothing_below_the_floor_is_promised() {
        let ask = |term, last: Option<LogId>| {
            let vote = raft_vote(Vote { term, node: 3, committed: false });
            VoteRequest::new(vote, last.map(raft_log_id))
        };
        let trust = Trust::default();
        let votes = |term, last| trust.check_election(&PeerRequest::Vote(ask(term, last))).is_ok();
        trust.set(Certainty::UnverifiedCopy, None);
        assert!(!votes(9, id(9, 99)) && trust.check_leader(9).is_err());
        let floor = Floor { term: 4, last: id(2, 9) };
        trust.advance(Certainty::Above(floor), None);
        assert!(votes(5, id(2, 9)) && !votes(4, id(2, 9)) && !votes(5, id(2, 8)));
        assert!(trust.check_election(&PeerRequest::PreVote(ask(3, id(2, 9)))).is_ok());
        assert!(trust.check_leader(4).is_ok() && trust.check_leader(3).is_err());
        let reaches = |term, committed, last| {
            let vote = Some(Vote { term, node: 3, committed });
            floor.is_reached(&LogState { vote, last, ..LogState::default() })
        };
        assert!(reaches(4, true, id(2, 9)) && reaches(5, false, id(2, 9)));
        assert!(!reaches(4, false, id(2, 9)) && !reaches(5, true, id(2, 8)));
    }

    /// The expected bytes are those of docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let members = MemberSet::alone(7, "a:1");
        let progress = LogProgress { node: 7, term: 3, last: id(2, 9), committed: None, members };
        let mut bytes = [7u64, 3].map(u64::to_le_bytes).concat();
        bytes.push(1);
        bytes.extend([2u64, 9].map(u64::to_le_bytes).concat());
        bytes.extend([0; 17]);
        bytes.extend(progress.members.encode().unwrap());
        assert_eq!(progress.encode(), bytes);
        assert_eq!(LogProgress::decode(bytes.into()), Ok(progress));
    }
}
