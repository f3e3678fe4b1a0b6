//! Promises of members, as other members remember them.
//!
//! A member's acknowledgements and votes are promises, and its log stores them. A log can lose some
//! of them: it was cut short, emptied, or replaced by an older copy. The node itself cannot detect
//! that. So every member remembers how far each voter once was. The leader learns this from
//! acknowledgements, and the others learn it from the leader. When two nodes connect, each sends
//! what it remembers of the other.
//!
//! A member becomes *silent* when a peer remembers a later promise than the member's log holds. A
//! silent member gives no vote, asks for none and acknowledges nothing until its vote is removed.
//! After that removal, every majority that could elect a leader knows that the vote is gone. So the
//! forgotten promises do not matter any more.
//!
//! *Invariant*: a remembered promise was durable on its member when it was noted. So a restart
//! alone never makes a member silent.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::Notify;

use quire_base::{MemberInfo, NodeId};
use quire_store::log::{Log, LogState};

/// Progress of a member. Within a term its log only grows, and its term never falls. So the greater
/// of two promises is the later one.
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

    /// Reads a promise. Returns the default if bytes are missing, as from a build without promises.
    pub fn take(bytes: &mut impl Buf) -> Promise {
        if bytes.remaining() < Promise::BYTES {
            return Promise::default();
        }
        Promise { term: bytes.get_u64_le(), entries: bytes.get_u64_le() }
    }
}

/// Error: this node may have forgotten a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {0} may have forgotten votes or log entries, because its data directory is incomplete or \
     an older copy: it neither votes nor acknowledges until the leader removes its vote"
)]
pub struct Silent(pub NodeId);

/// Largest accepted difference between the terms of two members. An election adds only one.
const TERM_STEP_MAX: u64 = 1_000_000;

/// Error: a message has an impossible term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("refused term {term}: this node is in term {own}, and no member can be that far ahead")]
pub struct TermTooHigh {
    term: u64,
    own: u64,
}

/// Promises that this node remembers of the members, and its own silence.
#[derive(Default)]
pub struct Promises {
    log: OnceLock<Log>,
    remembered: Mutex<BTreeMap<NodeId, Remembered>>,
    is_silent: AtomicBool,
    fell_silent: Notify,
}

#[derive(Clone, Copy, Debug, Default)]
struct Remembered {
    promise: Promise,
    votes: bool,
}

impl Promises {
    /// Sets the log that holds the promises of this node.
    pub fn keep(&self, log: Log) {
        // A second call passes the same log.
        let _ = self.log.set(log);
    }

    pub fn note(&self, member: NodeId, promise: Promise) {
        let mut remembered = self.remembered.lock();
        let known = remembered.entry(member).or_default();
        known.promise = known.promise.max(promise);
    }

    pub fn of(&self, member: NodeId) -> Promise {
        self.remembered.lock().get(&member).copied().unwrap_or_default().promise
    }

    /// Forgets the promise of a member, because its vote was removed.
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

    /// Encodes the promises of the voters, for other members or a file. `own`: this node's id.
    pub fn encode(&self, own: NodeId) -> Bytes {
        let mut out = BytesMut::new();
        for (id, known) in self.remembered.lock().iter().filter(|(_, known)| known.votes) {
            let promise = if *id == own { self.own_durable() } else { known.promise };
            out.put_u64_le(*id);
            promise.put(&mut out);
        }
        out.freeze()
    }

    /// Reads the output of [`Promises::encode`], and skips this node's own promise. This node reads
    /// its own promise from its log. A peer sends what it remembers of that promise when the two
    /// connect.
    pub fn take_in(&self, own: NodeId, mut bytes: &[u8]) {
        while bytes.remaining() >= 8 + Promise::BYTES {
            let member = bytes.get_u64_le();
            let promise = Promise::take(&mut bytes);
            if member != own {
                self.note(member, promise);
                // The encoding contains voters only.
                self.remembered.lock().entry(member).or_default().votes = true;
            }
        }
    }

    /// Promise of this node as leader: its own durable entries.
    fn own_durable(&self) -> Promise {
        let last = self.log.get().and_then(Log::durable_last);
        last.map_or(Promise::default(), |last| Promise { term: last.term, entries: last.index + 1 })
    }

    /// Fails for a term that no election of this cluster can have reached. After such a term, the
    /// cluster could run out of term numbers.
    pub fn check_term(&self, term: u64) -> Result<(), TermTooHigh> {
        let own = self.log.get().map_or(0, |log| Promise::of(&log.state()).term);
        // A new node knows no term yet.
        match own > 0 && term > own.saturating_add(TERM_STEP_MAX) {
            true => Err(TermTooHigh { term, own }),
            false => Ok(()),
        }
    }

    /// Makes this node silent if `remembered` is later than its log. Fails while the node is
    /// silent.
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

    /// Fails while this node is silent.
    pub fn check(&self, own: NodeId) -> Result<(), Silent> {
        if self.is_silent() { Err(Silent(own)) } else { Ok(()) }
    }

    pub fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Acquire)
    }

    pub fn fall_silent(&self) {
        self.is_silent.store(true, Ordering::Release);
        self.fell_silent.notify_waiters();
    }

    /// Ends the silence, after the vote of this node was removed.
    pub fn end_silence(&self) {
        self.is_silent.store(false, Ordering::Release);
    }

    pub async fn wait_until_silent(&self) {
        loop {
            let fell = self.fell_silent.notified();
            if self.is_silent() {
                return;
            }
            fell.await;
        }
    }
}
