//! High-water marks: the term and the log length that each voter has acknowledged, as the other
//! members remember them.
//!
//! Raft relies on a member's log to keep its votes and acknowledgements. A log loses them if it is
//! cut short, emptied, or replaced by an older copy. The node itself cannot always detect such a
//! loss. So every member remembers the high-water mark of each voter. The leader learns the marks
//! from acknowledgements, and passes them on to the other members. When two nodes connect, each
//! sends the mark that it remembers of the other.
//!
//! A member is *recovering* when a peer remembers a higher mark than the member's log holds. It
//! does not vote, campaign or acknowledge until the leader *removes its vote*, that is, makes it a
//! non-voter. Once that change is committed, every majority that could elect a leader includes a
//! member that knows of the change. So what the member has forgotten does not matter any more.
//!
//! *Invariant*: a remembered mark was durable on its member when it was recorded. So a restart
//! alone never makes a member a recovering one.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::trust::{Certainty, Trust};
use quire_base::codec::{Input, Malformed, Reader};
use quire_base::{MemberInfo, NodeId};
use quire_store::log::{Log, LogState};

/// Progress of a member. Within a term its log only grows, and its term never falls. So the greater
/// of two marks is the later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HighWaterMark {
    /// Last term in which the member voted or acknowledged a leader.
    pub term: u64,
    /// Number of entries of its log, including purged ones.
    pub entries: u64,
}

impl HighWaterMark {
    pub const BYTES: usize = 16;

    pub fn of(state: &LogState) -> HighWaterMark {
        let term = state.vote.map_or(0, |vote| vote.term);
        HighWaterMark { term, entries: state.next_index().unwrap_or(0) }
    }

    pub fn put(self, out: &mut impl BufMut) {
        out.put_u64_le(self.term);
        out.put_u64_le(self.entries);
    }

    pub fn read(reader: &mut Reader<impl Input>) -> Result<HighWaterMark, Malformed> {
        Ok(HighWaterMark { term: reader.u64()?, entries: reader.u64()? })
    }
}

/// Error: this node is recovering: it may have forgotten a vote or an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {0} may have forgotten votes or log entries, because its data directory is incomplete or \
     an older copy: it neither votes nor acknowledges until the leader removes its vote"
)]
pub struct RecoveringError(pub NodeId);

/// Largest accepted difference between a peer's term and this node's term. An election raises the
/// term by only 1, so real differences are much smaller.
const TERM_STEP_MAX: u64 = 1_000_000;

/// Error: a message has an impossible term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("refused term {term}: this node is in term {own}, and no member can be that far ahead")]
pub struct TermTooHigh {
    term: u64,
    own: u64,
}

/// Marks that this node remembers of the members, and the flag that this node is recovering.
#[derive(Default)]
pub struct HighWaterMarks {
    log: OnceLock<Log>,
    remembered: Mutex<BTreeMap<NodeId, RememberedMark>>,
    is_recovering: AtomicBool,
    began_recovering: Notify,
    trust: Trust,
}

#[derive(Clone, Copy, Debug, Default)]
struct RememberedMark {
    mark: HighWaterMark,
    votes: bool,
}

impl HighWaterMarks {
    /// Sets the log from which this node reads its own mark.
    pub fn set_log(&self, log: Log) {
        // `set` fails only on a second call, which passes the same log.
        let _ = self.log.set(log);
    }

    pub(crate) fn trust(&self) -> &Trust {
        &self.trust
    }

    pub fn record(&self, member: NodeId, mark: HighWaterMark) {
        let mut remembered = self.remembered.lock();
        let known = remembered.entry(member).or_default();
        known.mark = known.mark.max(mark);
    }

    pub fn of(&self, member: NodeId) -> HighWaterMark {
        self.remembered.lock().get(&member).copied().unwrap_or_default().mark
    }

    /// Forgets the mark of a member, because its vote was removed.
    pub fn forget(&self, member: NodeId) {
        self.remembered.lock().remove(&member);
    }

    /// Updates the list of voters. Forgets members that were removed or lost their vote.
    pub fn set_members(&self, members: &[MemberInfo]) {
        if members.is_empty() {
            return;
        }
        let mut remembered = self.remembered.lock();
        remembered.retain(|id, known| {
            let listed = members.iter().find(|member| member.id == *id);
            listed.is_some_and(|member| member.votes() || !known.votes)
        });
        for member in members {
            remembered.entry(member.id).or_default().votes = member.votes();
        }
    }

    /// Encodes the marks of the voters, for other members or a file. `own`: this node's id.
    pub fn encode(&self, own: NodeId) -> Bytes {
        let mut out = BytesMut::new();
        for (id, known) in self.remembered.lock().iter().filter(|(_, known)| known.votes) {
            let mark = if *id == own { self.own_durable() } else { known.mark };
            out.put_u64_le(*id);
            mark.put(&mut out);
        }
        out.freeze()
    }

    /// Reads the output of [`HighWaterMarks::encode`], and skips this node's own mark. This node
    /// reads that from its log. A peer sends what it remembers of that mark when the two connect.
    pub(crate) fn merge_encoded(&self, own: NodeId, bytes: &[u8]) {
        let mut reader = Reader::new(bytes);
        while let Ok(member) = reader.u64()
            && let Ok(mark) = HighWaterMark::read(&mut reader)
        {
            if member != own {
                self.record(member, mark);
                // The encoding contains voters only.
                self.remembered.lock().entry(member).or_default().votes = true;
            }
        }
    }

    /// Returns this node's own mark, made from the last entry that is durable in its log.
    fn own_durable(&self) -> HighWaterMark {
        let last = self.log.get().and_then(Log::durable_last);
        last.map_or(HighWaterMark::default(), |last| HighWaterMark {
            term: last.term,
            entries: last.index + 1,
        })
    }

    /// Fails for a term that no election of this cluster can have reached. Terms never fall, so
    /// accepting a huge term could leave the cluster without further term numbers.
    pub(crate) fn check_term(&self, term: u64) -> Result<(), TermTooHigh> {
        let own = self.log.get().map_or(0, |log| HighWaterMark::of(&log.state()).term);
        // A new node (`own` is 0) has no term to compare with, so it accepts any term.
        let is_too_high = own > 0 && term > own.saturating_add(TERM_STEP_MAX);
        if is_too_high { Err(TermTooHigh { term, own }) } else { Ok(()) }
    }

    /// Checks `remembered`, the mark that a peer remembers of this node. This node begins
    /// recovering if its own log is below that mark. Fails while this node is recovering.
    pub fn check_own_mark(
        &self,
        own: NodeId,
        remembered: HighWaterMark,
    ) -> Result<(), RecoveringError> {
        let kept = self.log.get().map(|log| HighWaterMark::of(&log.state()));
        if let Some(kept) = kept.filter(|kept| remembered > *kept)
            && !self.is_recovering()
        {
            tracing::warn!(
                had = remembered.entries,
                in_term = remembered.term,
                has = kept.entries,
                "this node's data directory holds less than other members remember: it is \
                 incomplete or an older copy. This node neither votes nor acknowledges until the \
                 leader removes its vote. Then it receives the missing entries"
            );
            self.begin_recovering();
        }
        self.check(own)
    }

    /// Fails while this node is recovering.
    pub fn check(&self, own: NodeId) -> Result<(), RecoveringError> {
        if self.is_recovering() { Err(RecoveringError(own)) } else { Ok(()) }
    }

    pub fn is_recovering(&self) -> bool {
        self.is_recovering.load(Ordering::Acquire)
    }

    pub(crate) fn begin_recovering(&self) {
        self.is_recovering.store(true, Ordering::Release);
        self.began_recovering.notify_waiters();
    }

    /// Ends the recovering state, after the vote of this node was removed. No earlier vote or
    /// acknowledgement matters any more, so a copied directory needs no verification either.
    pub(crate) fn end_recovering(&self) {
        self.trust.set(Certainty::Verified, None);
        self.is_recovering.store(false, Ordering::Release);
    }

    pub(crate) async fn wait_until_recovering(&self) {
        loop {
            let began = self.began_recovering.notified();
            if self.is_recovering() {
                return;
            }
            began.await;
        }
    }
}
