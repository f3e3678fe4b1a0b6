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
pub struct Promise {
    /// Last term in which the member voted or acknowledged a leader.
    pub term: u64,
    /// Number of entries of its log, including purged ones.
    pub entries: u64,
}

impl Promise {
    pub const BYTES: usize = 16;

    pub fn of(state: &LogState) -> Promise {
        let term = state.vote.map_or(0, |vote| vote.term);
        Promise { term, entries: state.next_index().unwrap_or(0) }
    }

    pub fn put(self, out: &mut impl BufMut) {
        out.put_u64_le(self.term);
        out.put_u64_le(self.entries);
    }

    pub fn read(reader: &mut Reader<impl Input>) -> Result<Promise, Malformed> {
        Ok(Promise { term: reader.u64()?, entries: reader.u64()? })
    }
}

/// Error: this node is recovering: it may have forgotten a vote or an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {0} may have forgotten votes or log entries, because its data directory is incomplete or \
     an older copy: it neither votes nor acknowledges until the leader removes its vote"
)]
pub struct Silent(pub NodeId);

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
pub struct Promises {
    log: OnceLock<Log>,
    remembered: Mutex<BTreeMap<NodeId, Remembered>>,
    is_silent: AtomicBool,
    fell_silent: Notify,
    trust: Trust,
}

#[derive(Clone, Copy, Debug, Default)]
struct Remembered {
    promise: Promise,
    votes: bool,
}

impl Promises {
    /// Sets the log from which this node reads its own mark.
    pub fn keep(&self, log: Log) {
        // `set` fails only on a second call, which passes the same log.
        let _ = self.log.set(log);
    }

    pub(crate) fn trust(&self) -> &Trust {
        &self.trust
    }

    pub fn note(&self, member: NodeId, promise: Promise) {
        let mut remembered = self.remembered.lock();
        let known = remembered.entry(member).or_default();
        known.promise = known.promise.max(promise);
    }

    pub fn of(&self, member: NodeId) -> Promise {
        self.remembered.lock().get(&member).copied().unwrap_or_default().promise
    }

    /// Forgets the mark of a member, because its vote was removed.
    pub fn release(&self, member: NodeId) {
        self.remembered.lock().remove(&member);
    }

    /// Updates the list of voters. Forgets members that were removed or lost their vote.
    pub fn learn(&self, members: &[MemberInfo]) {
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
            let promise = if *id == own { self.own_durable() } else { known.promise };
            out.put_u64_le(*id);
            promise.put(&mut out);
        }
        out.freeze()
    }

    /// Reads the output of [`Promises::encode`], and skips this node's own mark. This node reads
    /// that from its log. A peer sends what it remembers of that mark when the two connect.
    pub(crate) fn take_in(&self, own: NodeId, bytes: &[u8]) {
        let mut reader = Reader::new(bytes);
        while let Ok(member) = reader.u64()
            && let Ok(promise) = Promise::read(&mut reader)
        {
            if member != own {
                self.note(member, promise);
                // The encoding contains voters only.
                self.remembered.lock().entry(member).or_default().votes = true;
            }
        }
    }

    /// Returns this node's own mark, made from the last entry that is durable in its log.
    fn own_durable(&self) -> Promise {
        let last = self.log.get().and_then(Log::durable_last);
        last.map_or(Promise::default(), |last| Promise { term: last.term, entries: last.index + 1 })
    }

    /// Fails for a term that no election of this cluster can have reached. Terms never fall, so
    /// accepting a huge term could leave the cluster without further term numbers.
    pub(crate) fn check_term(&self, term: u64) -> Result<(), TermTooHigh> {
        let own = self.log.get().map_or(0, |log| Promise::of(&log.state()).term);
        // A new node (`own` is 0) has no term to compare with, so it accepts any term.
        let is_too_high = own > 0 && term > own.saturating_add(TERM_STEP_MAX);
        if is_too_high { Err(TermTooHigh { term, own }) } else { Ok(()) }
    }

    /// Checks `remembered`, the mark that a peer remembers of this node. This node begins
    /// recovering if its own log is below that mark. Fails while this node is recovering.
    pub fn hear(&self, own: NodeId, remembered: Promise) -> Result<(), Silent> {
        let kept = self.log.get().map(|log| Promise::of(&log.state()));
        if let Some(kept) = kept.filter(|kept| remembered > *kept)
            && !self.is_silent()
        {
            tracing::warn!(
                had = remembered.entries,
                in_term = remembered.term,
                has = kept.entries,
                "this node's data directory holds less than other members remember: it is \
                 incomplete or an older copy. This node neither votes nor acknowledges until the \
                 leader removes its vote. Then it receives the missing entries"
            );
            self.fall_silent();
        }
        self.check(own)
    }

    /// Fails while this node is recovering.
    pub fn check(&self, own: NodeId) -> Result<(), Silent> {
        if self.is_silent() { Err(Silent(own)) } else { Ok(()) }
    }

    pub fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Acquire)
    }

    pub(crate) fn fall_silent(&self) {
        self.is_silent.store(true, Ordering::Release);
        self.fell_silent.notify_waiters();
    }

    /// Ends the recovering, after the vote of this node was removed. No earlier vote or
    /// acknowledgement matters any more, so a copied directory needs no verification either.
    pub(crate) fn end_silence(&self) {
        self.trust.set(Certainty::Sure, None);
        self.is_silent.store(false, Ordering::Release);
    }

    pub(crate) async fn wait_until_silent(&self) {
        loop {
            let fell = self.fell_silent.notified();
            if self.is_silent() {
                return;
            }
            fell.await;
        }
    }
}
