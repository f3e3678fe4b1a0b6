//! Finds a member that holds committed entries which the leader lacks.
//!
//! Raft rules that out, unless voters have forgotten votes or acknowledgements. The leader would
//! then overwrite the member's entries, or ignore them. So a member sends a summary of its
//! committed entries ([`CommitClaim`]) when a leader connects, and the leader sends nothing to a
//! member whose summary contradicts its log.
//!
//! The log alone cannot decide that, because it is purged. So each member keeps a [`TermSpan`] for
//! each term. Log ids alone cannot decide it either, because forgetful voters can elect a second
//! leader in a term. So checksums of commands are compared too.
//!
//! *Invariant*: spans describe only committed entries. A span may be missing or too short. That
//! can hide a loss, but never makes a healthy member a suspect.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::io;

use bytes::{Buf as _, BufMut as _, Bytes};
use parking_lot::Mutex;

use super::codec::fields::{ReadFields as _, put_log_id};
use quire_base::codec::{Malformed, Reader};
use quire_base::{Executor, NodeId};
use quire_store::log::{Entry, EntryKind, Log, LogId};

/// Number of the newest terms that a member remembers.
const SPANS_MAX: usize = 1000;

/// Number of the newest terms in a claim. The answer to a hello has at most 1 KiB.
const CLAIMED_SPANS_MAX: usize = 24;

/// The first command of a term is looked for among this many entries after the term's first one.
const FIRST_COMMAND_WITHIN: u64 = 16;

/// Placeholder for the checksum of an entry that is purged or not in memory.
const UNKNOWN: u32 = 0;

/// Checksum of an entry without a command. Builds encode the same membership in different ways.
const NO_COMMAND: u32 = 1;

fn checksum(entry: &Entry) -> u32 {
    match entry.kind {
        EntryKind::Command => crc32c::crc32c(&entry.payload).max(NO_COMMAND + 1),
        EntryKind::Blank | EntryKind::Membership => NO_COMMAND,
    }
}

fn differ(one: u32, other: u32) -> bool {
    one != other && one != UNKNOWN && other != UNKNOWN
}

/// Consecutive committed entries of one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TermSpan {
    term: u64,
    first: u64,
    last: u64,
    /// Checksum of the term's first command.
    first_command_crc: u32,
}

impl TermSpan {
    const BYTES: usize = 28;

    fn of(id: LogId) -> TermSpan {
        TermSpan { term: id.term, first: id.index, last: id.index, first_command_crc: UNKNOWN }
    }

    /// True if no log can have both spans.
    fn contradicts(&self, other: &TermSpan) -> bool {
        match self.term.cmp(&other.term) {
            Ordering::Less => self.last >= other.first,
            Ordering::Greater => other.last >= self.first,
            Ordering::Equal => differ(self.first_command_crc, other.first_command_crc),
        }
    }
}

fn put_spans(out: &mut Vec<u8>, spans: &[TermSpan]) {
    for span in spans {
        [span.term, span.first, span.last].into_iter().for_each(|number| out.put_u64_le(number));
        out.put_u32_le(span.first_command_crc);
    }
}

fn decode_spans(bytes: &[u8]) -> Vec<TermSpan> {
    let span = |mut bytes: &[u8]| TermSpan {
        term: bytes.get_u64_le(),
        first: bytes.get_u64_le(),
        last: bytes.get_u64_le(),
        first_command_crc: bytes.get_u32_le(),
    };
    bytes.chunks_exact(TermSpan::BYTES).map(span).collect()
}

/// Entries that a member knows to be committed.
#[derive(Debug)]
struct CommitClaim {
    /// Current term of the member.
    term: u64,
    committed: LogId,
    /// Checksum of the entry `committed`.
    sum: u32,
    spans: Vec<TermSpan>,
}

impl CommitClaim {
    fn decode(bytes: Bytes) -> Result<CommitClaim, Malformed> {
        let mut reader = Reader::shared(bytes);
        let (term, committed, sum) = (reader.u64()?, reader.log_id()?, reader.u32()?);
        Ok(CommitClaim { term, committed, sum, spans: decode_spans(&reader.rest()) })
    }
}

/// A member that has a committed entry which this leader lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Suspect {
    /// Term of this node when it compared the logs.
    pub term: u64,
    /// Last committed entry of the member.
    pub committed: LogId,
}

pub(crate) struct TermHistory {
    log: Log,
    executor: Executor,
    spans: Mutex<Vec<TermSpan>>,
    /// Last committed entry at the start, and its checksum. Newer entries are in the log's cache.
    at_start: Option<(LogId, u32)>,
    suspects: Mutex<BTreeMap<NodeId, Suspect>>,
}

impl TermHistory {
    /// Continues from `stored`, an earlier result of [`TermHistory::encode`]. Drops the spans
    /// beyond the committed entries, because the log may have lost its end. Blocks.
    pub(crate) fn open(log: Log, executor: Executor, stored: &[u8]) -> TermHistory {
        let (spans, suspects) = (Mutex::default(), Mutex::default());
        let history = TermHistory { log, executor, spans, at_start: None, suspects };
        let Some(committed) = history.committed() else { return history };
        let mut spans = decode_spans(stored);
        spans.retain(|span| span.first <= committed.index && span.term <= committed.term);
        if let Some(span) = spans.last_mut().filter(|span| span.last > committed.index) {
            span.last = committed.index;
            if span.last - span.first < FIRST_COMMAND_WITHIN {
                span.first_command_crc = UNKNOWN;
            }
        }
        let sum = history.entry(committed.index).map_or(UNKNOWN, |entry| checksum(&entry));
        TermHistory { spans: Mutex::new(spans), at_start: Some((committed, sum)), ..history }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_spans(&mut out, &self.spans.lock());
        out
    }

    /// Last entry that this node knows to be committed.
    pub(crate) fn committed(&self) -> Option<LogId> {
        let state = self.log.state();
        state.committed.max(state.purged)
    }

    fn entry(&self, index: u64) -> io::Result<Entry> {
        let entry = self.log.read(index, index + 1, 0)?.pop();
        entry.filter(|entry| entry.id.index == index).ok_or(io::ErrorKind::NotFound.into())
    }

    /// Extends the spans up to the last committed entry. Returns true if they should be saved. A
    /// last span that only grew need not be: a restart recomputes it from the log. Blocks.
    pub(crate) fn extend_spans(&self) -> io::Result<bool> {
        let Some(committed) = self.committed() else { return Ok(false) };
        let mut spans = self.spans.lock().clone();
        let shape =
            |spans: &[TermSpan]| spans.last().map(|span| (span.term, span.first_command_crc));
        let before = shape(&spans);
        let extend = |spans: &mut Vec<TermSpan>, first: LogId, last: u64| match spans.last_mut() {
            Some(span) if span.term == first.term => span.last = last,
            _ => spans.push(TermSpan { last, ..TermSpan::of(first) }),
        };
        let mut next = spans.last().map_or(0, |span| span.last + 1);
        if let Some(purged) = self.log.state().purged.filter(|purged| purged.index >= next) {
            extend(&mut spans, purged, purged.index);
            next = purged.index + 1;
        }
        while next <= committed.index {
            let term = match spans.last() {
                Some(span) if span.term == committed.term => span.term,
                _ => self.entry(next)?.id.term,
            };
            let first = LogId { term, index: next };
            let last = self.end_of_term(first, committed)?;
            extend(&mut spans, first, last);
            if let Some(span) = spans.last_mut()
                && span.first_command_crc == UNKNOWN
                && next - span.first <= FIRST_COMMAND_WITHIN
            {
                span.first_command_crc = self.first_command_crc_of(span).unwrap_or(UNKNOWN);
            }
            next = last + 1;
        }
        spans.drain(..spans.len().saturating_sub(SPANS_MAX));
        let is_new = shape(&spans) != before;
        *self.spans.lock() = spans;
        Ok(is_new)
    }

    /// Finds the last entry with the term of `first`, up to `limit`.
    fn end_of_term(&self, first: LogId, limit: LogId) -> io::Result<u64> {
        if first.term == limit.term {
            return Ok(limit.index);
        }
        let (mut inside, mut beyond) = (first.index, limit.index);
        while inside + 1 < beyond {
            let middle = inside.midpoint(beyond);
            if self.entry(middle)?.id.term == first.term {
                inside = middle;
            } else {
                beyond = middle;
            }
        }
        Ok(inside)
    }

    fn first_command_crc_of(&self, span: &TermSpan) -> Option<u32> {
        // Only a leader's first entry is blank. Without it, earlier commands may be missing.
        self.entry(span.first).ok().filter(|entry| entry.kind == EntryKind::Blank)?;
        let indices = span.first + 1..=span.last.min(span.first + FIRST_COMMAND_WITHIN);
        let mut entries = indices.map_while(|index| self.entry(index).ok());
        entries.find(|entry| entry.kind == EntryKind::Command).map(|entry| checksum(&entry))
    }

    /// Encodes the claim of this node. Empty without a committed entry. Does not block.
    pub(crate) fn claim(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let Some(committed) = self.committed() else { return out };
        let cached = self.log.read_cached(committed.index, committed.index + 1, 0);
        let cached = cached.and_then(|mut entries| entries.pop()).filter(|it| it.id == committed);
        let at_start = self.at_start.filter(|(id, _)| *id == committed).map(|(_, sum)| sum);
        out.put_u64_le(self.log.state().vote.map_or(0, |vote| vote.term).max(committed.term));
        put_log_id(&mut out, committed);
        out.put_u32_le(at_start.or(cached.as_ref().map(checksum)).unwrap_or(UNKNOWN));
        let spans = self.spans.lock();
        put_spans(&mut out, &spans[spans.len().saturating_sub(CLAIMED_SPANS_MAX)..]);
        out
    }

    /// On the leader: returns true if the claim of `member` contradicts this log, and records the
    /// member as a suspect.
    pub(crate) async fn is_contradicted(&self, member: NodeId, claim: Bytes) -> bool {
        let (state, Ok(claim)) = (self.log.state(), CommitClaim::decode(claim)) else {
            return false;
        };
        let (term, committed) = (state.vote.map_or(0, |vote| vote.term), claim.committed);
        // A leader has all entries that were committed up to its own term, but no later ones.
        let is_lost = claim.term <= term && self.lacks(claim).await;
        let mut suspects = self.suspects.lock();
        if is_lost {
            suspects.insert(member, Suspect { term, committed });
        } else {
            suspects.remove(&member);
        }
        is_lost
    }

    async fn lacks(&self, claim: CommitClaim) -> bool {
        let CommitClaim { committed, sum, spans: mut theirs, .. } = claim;
        let state = self.log.state();
        if state.last.is_none_or(|last| last.index < committed.index) {
            return true;
        }
        theirs.push(TermSpan::of(committed));
        let mut own = self.spans.lock().clone();
        own.extend(state.purged.into_iter().chain(state.last).map(TermSpan::of));
        if own.iter().any(|own| theirs.iter().any(|span| span.contradicts(own))) {
            return true;
        }
        let (log, index) = (self.log.clone(), committed.index);
        let entries = match log.read_cached(index, index + 1, 0) {
            Some(entries) => Some(entries),
            None => {
                self.executor.blocking(move || log.read(index, index + 1, 0).ok()).await.flatten()
            }
        };
        let mut entries = entries.iter().flatten().filter(|entry| entry.id.index == index);
        entries.any(|entry| entry.id != committed || differ(checksum(entry), sum))
    }

    /// Returns the suspects that this node has found as the leader of `term`, and forgets others.
    pub(crate) fn suspects(&self, term: Option<u64>) -> BTreeMap<NodeId, Suspect> {
        let mut suspects = self.suspects.lock();
        suspects.retain(|_, suspect| Some(suspect.term) == term);
        suspects.clone()
    }

    pub(crate) fn forget_suspect(&self, member: NodeId) {
        self.suspects.lock().remove(&member);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::machine::purge;
    use super::*;
    use quire_fake_disk::FakeDisk;
    use quire_store::log::{LogOptions, Vote};

    /// Makes a node with a committed log. A word of `entries` is a term and a command, such as
    /// `2a`. A term alone is a blank entry.
    fn node(entries: &str) -> TermHistory {
        let options = LogOptions { segment_bytes: 64 << 10, ..LogOptions::default() };
        let log = Log::open(Arc::new(FakeDisk::new()), Executor::Inline, options).unwrap();
        for (word, index) in entries.split(' ').zip(0..) {
            let (term, command) = word.split_at(1);
            let id = LogId { term: term.parse().unwrap(), index };
            let kind = if command.is_empty() { EntryKind::Blank } else { EntryKind::Command };
            let entry = Entry { id, kind, payload: Bytes::copy_from_slice(command.as_bytes()) };
            log.save_vote(Vote { term: id.term, node: 1, committed: true }, Box::new(drop));
            log.append(vec![entry], Box::new(|written| written.unwrap()));
            log.save_committed(Some(id));
        }
        let history = TermHistory::open(log, Executor::Inline, &[]);
        assert!(history.extend_spans().unwrap() && !history.extend_spans().unwrap());
        history
    }

    /// Purges the whole log, and restarts the node.
    fn purged(node: TermHistory) -> TermHistory {
        purge(&node.log, node.committed().unwrap()).unwrap();
        TermHistory::open(node.log.clone(), Executor::Inline, &node.encode())
    }

    #[tokio::test]
    async fn a_loss_is_found_and_a_lag_is_none() {
        // The member, the leader, and the verdict before and after the leader's log is purged.
        for (member, leader, is_lost, is_lost_after_purge) in [
            ("1 1a", "1 1a 1b 2 2c", false, false),
            ("1 1a 1b 2", "1 1a 1b 2 2c 4 4d", false, false),
            ("1 1a 3 3b", "1 1a 2", false, false),
            ("1 1a 1b 1c", "1 1a 2", true, true),
            ("1 1a 1b", "1 1a 2 2x 2y 2z", true, true),
            ("1 1a 2 2b", "1 1a 3 3x 3y", true, true),
            ("1 1a 2 2b", "1 1a 1x 1y 1z 3", true, true),
            ("1 2 2a 2b", "1 2 2a", true, true),
            ("1 2 2a 2b", "1 2 2x 2b 2c", true, true),
            ("1 2 2a 2b", "1 2 2a 2x 2y", true, false),
        ] {
            let (claim, judge) = (Bytes::from(node(member).claim()), node(leader));
            assert_eq!(judge.is_contradicted(2, claim.clone()).await, is_lost, "{member}|{leader}");
            let term = judge.committed().map(|id| id.term);
            assert_eq!(judge.suspects(term).contains_key(&2), is_lost);
            assert!(judge.suspects(Some(9)).is_empty());
            let found = purged(judge).is_contradicted(2, claim).await;
            assert_eq!(found, is_lost_after_purge, "{member}|{leader}, purged");
        }
        assert!(!node("1 1a").is_contradicted(2, Bytes::new()).await, "no claim");
    }

    /// A node restarted without the end of its log. Its stored spans must not describe lost
    /// entries.
    #[tokio::test]
    async fn spans_beyond_the_log_are_dropped() {
        let stored = node("1 1a 1b 2 2c").encode();
        let shortened = TermHistory::open(node("1 1a").log, Executor::Inline, &stored);
        assert!(!node("1 1a 3 3x").is_contradicted(2, shortened.claim().into()).await);
    }

    /// The expected bytes are those of docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let (node, sum) = (node("1 2 2a"), crc32c::crc32c(b"a").to_le_bytes());
        let numbers = |numbers: [u64; 3]| numbers.map(u64::to_le_bytes).concat();
        let spans = [&numbers([1, 0, 0])[..], &[0; 4], &numbers([2, 1, 2]), &sum].concat();
        assert_eq!(node.encode(), spans);
        assert_eq!(node.claim(), [&numbers([2, 2, 2])[..], &sum, &spans].concat());
    }
}
