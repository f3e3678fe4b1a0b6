//! Repairs a damaged log if the hash chain proves that the restored records are the original ones.
//!
//! A *gap* is the lost part of a segment, between a good record and the next good record or segment
//! header. Each record has a hash of itself and all records before it (the *hash chain*). So the
//! good record or header after the gap also depends on every lost record. Records that fill the gap
//! exactly *and* lead to that hash are the original ones. The source of the records does not
//! matter:
//!
//! - a peer sends entries;
//! - a search finds a single changed byte, a vote, or a record of the committed index.
//!
//! A search hashes at most `SEARCH_BYTES_MAX`. With so few attempts, wrong records are very
//! unlikely to match the 64 bits of the chain.
//!
//! If no records fit the chain, the repair fails. Skipping the gap is unsafe: it may have contained
//! a vote, and a node that forgets its vote could vote twice. See
//! docs/decisions/0011-a-damaged-log-is-repaired-by-proof.md.
//!
//! A copy of the damaged segment is kept under `KEPT_DIR`.
//!
//! *Invariant*: a segment is replaced as a whole, by one rename. The hash chain of the new content
//! fits the good records on both sides of the gap.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use super::entry::{Entry, EntryKind, LogError, LogId, LogState, Vote, index_of};
use super::record::{
    ALIGN_BYTES, DecodedRecord, RECORD_HEADER_BYTES, Record, SEGMENT_HEADER_BYTES, SegmentHeader,
    chain_after, decode, find, push, record_bytes, seal, seal_one,
};
use super::recover::{
    DIR, Tail, read, read_header, scan, segment_number, segment_numbers, segment_path,
};
use quire_disk::{self, Disk};

/// Directory for copies of damaged segments.
pub(crate) const KEPT_DIR: &str = "log/damaged";

/// Limit of the kept copies. Beyond it, those with the lowest segment numbers are removed.
const KEPT_MAX: usize = 8;

/// Longest gap that is searched for a single changed byte.
const PATCH_BYTES_MAX: usize = SEGMENT_HEADER_BYTES;

/// Approximate number of bytes that a search for the content of a gap may hash.
const SEARCH_BYTES_MAX: u64 = 256 << 20;

/// Greatest number of records without payload (votes and committed indices) that a search puts in a
/// gap. Peers send only entries, so the search has to guess these records.
const SHORT_RECORDS_MAX: usize = 4;

pub enum RepairVerdict {
    /// The log is repaired and can be opened again.
    Done(RepairReport),
    /// Entries from a peer may repair the log.
    Needs(Box<Gap>),
    /// The original content cannot be proved.
    Unprovable,
}

#[derive(Debug)]
pub struct RepairReport {
    /// Description of the restored records, for the operator.
    pub what: String,
    /// Path of the copy of the damaged segment.
    pub kept: String,
}

/// Lost part of a segment, with the known values on both sides.
pub struct Gap {
    segment: u64,
    bytes: Vec<u8>,
    lost: Range<usize>,
    header: SegmentHeader,
    /// End of the good records before the gap.
    before: Tail,
    /// Entries before the gap that a lost record may have marked as committed.
    uncommitted: Vec<LogId>,
    after_gap: AfterGap,
    /// Index of the first entry after the gap, if known.
    next_entry: Option<u64>,
    /// Votes that were found before or after the gap.
    votes: Vec<Vote>,
}

/// What follows a gap.
enum AfterGap {
    Record { group: u64, chain: u64 },
    Segment(SegmentHeader),
}

/// Examines damage that [`super::Log::open`] reported, and repairs it if no peer is needed.
pub fn examine(disk: &dyn Disk, segment: u64, offset: u64) -> Result<RepairVerdict, LogError> {
    if let Some(repaired) = repair_header(disk)? {
        return Ok(RepairVerdict::Done(repaired));
    }
    let gap = find_gap(disk, segment, offset)?;
    if let Some(gap) = &gap {
        if let Some(bytes) = gap.patched() {
            let repaired = replace(disk, segment, &bytes, "one changed byte")?;
            return Ok(RepairVerdict::Done(repaired));
        }
        if let Some(repaired) = gap.repair(disk, &[])? {
            return Ok(RepairVerdict::Done(repaired));
        }
    }
    if let Some(bytes) = recopy_first_group(disk, segment)? {
        let repaired =
            replace(disk, segment, &bytes, "the first group, from the previous segment")?;
        return Ok(RepairVerdict::Done(repaired));
    }
    match gap.filter(|gap| !gap.missing_indices().is_empty()) {
        Some(gap) => Ok(RepairVerdict::Needs(Box::new(gap))),
        None => Ok(RepairVerdict::Unprovable),
    }
}

/// Returns the newest readable membership entry, which has the addresses of the peers.
pub fn newest_membership(disk: &dyn Disk) -> Result<Option<Entry>, LogError> {
    let mut newest: Option<Entry> = None;
    each_readable(disk, |record| {
        if let Record::Entry { id, kind: EntryKind::Membership, .. } = record
            && newest.as_ref().is_none_or(|newest| newest.id < id)
        {
            newest = record.to_entry();
        }
    })?;
    Ok(newest)
}

/// Reads consecutive entries from a damaged log, starting at `wanted.start`. Returns about
/// `bytes_max` bytes. The entries are sent to a peer that repairs its own log. They may include
/// entries that were truncated later, so the peer must check them against its hash chain.
pub fn read_intact_entries(
    disk: &dyn Disk,
    mut wanted: Range<u64>,
    bytes_max: usize,
) -> Result<Vec<Entry>, LogError> {
    let mut found = BTreeMap::new();
    each_readable(disk, |record| {
        if let Record::Entry { id, .. } = record
            && wanted.contains(&id.index)
        {
            found.extend(record.to_entry().map(|entry| (id.index, entry)));
        }
    })?;
    let mut bytes = 0;
    let consecutive = std::iter::from_fn(|| found.remove(&wanted.next()?));
    let fits = |entry: &Entry| {
        let before = bytes;
        bytes += entry.payload.len();
        before == 0 || bytes <= bytes_max
    };
    Ok(consecutive.take_while(fits).collect())
}

/// Visits each record that matches its checksum, oldest first, also those after damage.
fn each_readable(disk: &dyn Disk, mut visit: impl FnMut(Record<'_>)) -> Result<(), LogError> {
    for number in segment_numbers(disk)? {
        let bytes = read(&*disk.open(&segment_path(number))?, None)?;
        let mut at = SEGMENT_HEADER_BYTES;
        while let Some((offset, decoded)) = find(&bytes, number, at, |_| true) {
            visit(decoded.record);
            at = offset + decoded.bytes;
        }
    }
    Ok(())
}

/// Repairs a segment header with a single changed byte, if there is one.
fn repair_header(disk: &dyn Disk) -> Result<Option<RepairReport>, LogError> {
    for number in segment_numbers(disk)? {
        let file = disk.open(&segment_path(number))?;
        if read_header(&*file, number)?.is_some() {
            continue;
        }
        let mut bytes = read(&*file, None)?;
        if let Some(header) = patched_header(&bytes, number) {
            bytes[..SEGMENT_HEADER_BYTES].copy_from_slice(&header);
            let what = "one changed byte of a segment's header";
            return Ok(Some(replace(disk, number, &bytes, what)?));
        }
    }
    Ok(None)
}

/// Finds a valid header that differs from the damaged one in one byte and fits the first record.
/// Returns `None` unless there is exactly one such header.
fn patched_header(bytes: &[u8], number: u64) -> Option<[u8; SEGMENT_HEADER_BYTES]> {
    let first = bytes.get(SEGMENT_HEADER_BYTES..)?;
    let decoded = decode(first, number, SEGMENT_HEADER_BYTES as u64)?;
    let header = unique_byte_fix(&bytes[..SEGMENT_HEADER_BYTES], |patched| {
        SegmentHeader::decode(patched).is_ok_and(|header| {
            header.segment == number
                && header.first_group == decoded.group
                && chain_after(first, header.chain) == decoded.chain
        })
    });
    header?.try_into().ok()
}

/// Tries every change of one byte in `bytes`. Returns the result that `good` accepts, if there is
/// exactly one.
fn unique_byte_fix(bytes: &[u8], good: impl Fn(&[u8]) -> bool) -> Option<Vec<u8>> {
    let mut work = bytes.to_vec();
    let mut found = Vec::new();
    for at in 0..work.len() {
        for change in 1..=u8::MAX {
            work[at] ^= change;
            if good(&work) {
                found.push(work.clone());
            }
            work[at] ^= change;
        }
    }
    found.pop().filter(|_| found.is_empty())
}

/// Restores the first group of `segment` from the end of the previous segment. This is possible
/// because `Log::open` copies the last group (the records of the last sync) into a new segment.
/// Returns the repaired bytes of `segment`, but only if it contains nothing after that group.
fn recopy_first_group(disk: &dyn Disk, segment: u64) -> Result<Option<Vec<u8>>, LogError> {
    if !disk.exists(&segment_path(segment))? {
        return Ok(None);
    }
    let file = disk.open(&segment_path(segment))?;
    let Some(header) = read_header(&*file, segment)? else { return Ok(None) };
    let path = segment_path(header.previous);
    if header.group <= header.first_group || !disk.exists(&path)? {
        return Ok(None);
    }
    let mut bytes = read(&*file, None)?;
    let before = read(&*disk.open(&path)?, None)?;
    let mut at = usize::try_from(header.previous_end).unwrap_or(usize::MAX);
    let (mut group, mut chain) = (Vec::new(), header.chain);
    loop {
        let decoded = before.get(at..).and_then(|rest| decode(rest, header.previous, at as u64));
        let Some(decoded) = decoded else { return Ok(None) };
        chain = push(&mut group, &decoded.record, chain);
        if chain != decoded.chain {
            return Ok(None);
        }
        at += decoded.bytes;
        if decoded.last_of_group {
            break;
        }
    }
    seal(&mut group, header.first_group, segment, SEGMENT_HEADER_BYTES as u64);
    let end = SEGMENT_HEADER_BYTES + group.len();
    if bytes.get(end..).is_none_or(|rest| rest.iter().any(|byte| *byte != 0)) {
        return Ok(None);
    }
    bytes[SEGMENT_HEADER_BYTES..end].copy_from_slice(&group);
    Ok(Some(bytes))
}

/// Finds the gap at `offset` of `segment`. `None` when the damage is of another kind.
fn find_gap(disk: &dyn Disk, segment: u64, offset: u64) -> Result<Option<Gap>, LogError> {
    let numbers = segment_numbers(disk)?;
    if !numbers.contains(&segment) {
        return Ok(None);
    }
    let file = disk.open(&segment_path(segment))?;
    let Some(header) = read_header(&*file, segment)? else { return Ok(None) };
    let bytes = read(&*file, None)?;

    // The next segment's header says where the records of this segment end.
    let mut next = None;
    for number in numbers.into_iter().filter(|number| *number > segment) {
        let header = read_header(&*disk.open(&segment_path(number))?, number)?;
        next = header.filter(|header| header.previous == segment).or(next);
    }
    let limit = next.map_or(u64::MAX, |next| next.previous_end);
    let limit = usize::try_from(limit).unwrap_or(usize::MAX).min(bytes.len());

    // The gap begins where the good records end, which must be at the reported damage.
    let mut ids = Vec::from_iter(header.state.last);
    let scanned = scan(&header, &bytes[..limit], &mut |_, decoded| {
        match decoded.record {
            Record::Entry { id, .. } => ids.push(id),
            Record::TruncateAfter(kept) => ids.retain(|id| Some(id.index) <= index_of(kept)),
            _ => {}
        }
        true
    });
    let Ok(tail) = scanned else { return Ok(None) };
    if tail.end as u64 != offset {
        return Ok(None);
    }

    // It ends at the next good record, or at the end of the segment.
    let (end, after_gap) = match find(&bytes[..limit], segment, tail.end + ALIGN_BYTES, |_| true) {
        Some((at, DecodedRecord { group, chain, .. })) => (at, AfterGap::Record { group, chain }),
        None => match next {
            Some(next) if limit > tail.end => (limit, AfterGap::Segment(next)),
            _ => return Ok(None),
        },
    };
    let (next_entry, votes) = scan_after_gap(&bytes[..limit], segment, end, next.as_ref());
    ids.retain(|id| Some(id.index) > index_of(tail.state.committed));
    Ok(Some(Gap {
        segment,
        lost: tail.end..end,
        header,
        uncommitted: ids,
        after_gap,
        next_entry,
        votes: votes.into_iter().chain(tail.state.vote).collect(),
        before: tail,
        bytes,
    }))
}

/// Reads the good records after the gap, from `at` up to the first entry. Returns the index of that
/// entry, if known, and the votes that were found. `next` is the header of the next segment. Its
/// vote is returned too, and it gives the index if this segment ends without an entry.
fn scan_after_gap(
    bytes: &[u8],
    segment: u64,
    mut at: usize,
    next: Option<&SegmentHeader>,
) -> (Option<u64>, Vec<Vote>) {
    let mut votes = Vec::from_iter(next.and_then(|next| next.state.vote));
    while let Some(decoded) = bytes.get(at..).and_then(|rest| decode(rest, segment, at as u64)) {
        match decoded.record {
            Record::Entry { id, .. } => return (Some(id.index), votes),
            Record::TruncateAfter(_) => return (None, votes),
            Record::Vote(vote) => votes.push(vote),
            Record::Purge(_) | Record::Committed(_) => {}
        }
        at += decoded.bytes;
    }
    let at_the_end = at == bytes.len();
    (next.filter(|_| at_the_end).map(|next| next.state.next_index().unwrap_or(0)), votes)
}

impl Gap {
    /// Indices of the entries that may be lost.
    pub fn missing_indices(&self) -> Range<u64> {
        let first = self.before.state.next_index().unwrap_or(0);
        let most = first + (self.lost.len() / RECORD_HEADER_BYTES) as u64;
        first..self.next_entry.unwrap_or(u64::MAX).min(most)
    }

    /// Size of the gap in bytes. A repair needs at most this many bytes of entries.
    pub fn bytes_lost(&self) -> usize {
        self.lost.len()
    }

    /// Repairs the log if `entries`, perhaps with guessed votes and committed indices, fill the
    /// gap. `entries` must begin at the start of [`Gap::missing_indices`].
    pub fn repair(&self, disk: &dyn Disk, entries: &[Entry]) -> io::Result<Option<RepairReport>> {
        let Some(records) = self.search(entries) else { return Ok(None) };
        let count = records.iter().filter(|record| matches!(record, Record::Entry { .. })).count();
        let Some(bytes) = self.filled(&records) else { return Ok(None) };
        let what = format!("entries: {count}, other records: {}", records.len() - count);
        replace(disk, self.segment, &bytes, &what).map(Some)
    }

    fn patched(&self) -> Option<Vec<u8>> {
        let Range { start, end } = self.lost;
        if self.lost.len() > PATCH_BYTES_MAX {
            return None;
        }
        let record = unique_byte_fix(&self.bytes[start..end], |patched| {
            let Some(decoded) = decode(patched, self.segment, start as u64) else { return false };
            let mut state = self.before.state;
            state.apply(&decoded.record);
            decoded.bytes == patched.len()
                && chain_after(patched, self.before.chain) == decoded.chain
                && self.continues_chain(decoded.chain, state)
        })?;
        Some([&self.bytes[..start], &record, &self.bytes[end..]].concat())
    }

    /// True when the record or segment header after the gap follows from `chain`, the hash chain at
    /// the gap's end. A segment header must also contain `state`.
    fn continues_chain(&self, chain: u64, state: LogState) -> bool {
        match &self.after_gap {
            AfterGap::Record { chain: after, .. } => {
                chain_after(&self.bytes[self.lost.end..], chain) == *after
            }
            AfterGap::Segment(next) => next.chain == chain && next.state == state,
        }
    }

    /// Finds the records that fill the gap: the first few of `entries`, and guessed records without
    /// payload.
    fn search<'a>(&'a self, entries: &'a [Entry]) -> Option<Vec<Record<'a>>> {
        let first = self.missing_indices().start;
        if entries.iter().zip(first..).any(|(entry, index)| entry.id.index != index) {
            return None;
        }
        let mut search = GapSearch {
            gap: self,
            entries: &[],
            bytes_left: SEARCH_BYTES_MAX,
            path: Vec::new(),
            scratch: Vec::new(),
        };
        let all = self.next_entry.map(|next| next.saturating_sub(first));
        let mut room = self.lost.len();
        for used in 0..=entries.len() {
            let exact = all.is_none_or(|all| all == used as u64);
            let short = room / RECORD_HEADER_BYTES;
            if exact && room.is_multiple_of(RECORD_HEADER_BYTES) && short <= SHORT_RECORDS_MAX {
                search.entries = &entries[..used];
                if search.run(0, self.before.chain, self.before.state, short) {
                    return Some(search.path);
                }
            }
            let Some(entry) = entries.get(used) else { break };
            room = room.checked_sub(record_bytes(entry.payload.len()))?;
        }
        None
    }

    fn filled(&self, records: &[Record<'_>]) -> Option<Vec<u8>> {
        let mut bytes = self.bytes.clone();
        let Tail { end: mut at, mut chain, mut group, .. } = self.before;
        // The hash chain does not show where the lost groups ended. Any split will do, because all
        // these groups were synced. Only the count matters: the group numbers must continue up to
        // the group after the gap. `ends` is the number of groups that must end in the gap. Each of
        // the last `ends` records becomes the last record of a group.
        let next_group = |group: u64| group.max(self.header.group) + 1;
        let mut ends = match self.after_gap {
            AfterGap::Segment(_) => 1,
            AfterGap::Record { group: after_gap, .. } => {
                let mut ends = 0;
                let mut reached = group;
                while reached < after_gap {
                    reached = next_group(reached);
                    ends += 1;
                }
                (reached == after_gap).then_some(ends)?
            }
        };
        for (i, record) in records.iter().enumerate() {
            let mut buf = Vec::new();
            chain = push(&mut buf, record, chain);
            let last = records.len() - i <= ends;
            seal_one(&mut buf, group, last, self.segment, at as u64);
            bytes[at..at + buf.len()].copy_from_slice(&buf);
            at += buf.len();
            if last {
                group = next_group(group);
                ends -= 1;
            }
        }
        (ends == 0 && at == self.lost.end).then_some(bytes)
    }
}

/// Search for records that continue the chain through a gap.
struct GapSearch<'a> {
    gap: &'a Gap,
    /// Entries that must all be used.
    entries: &'a [Entry],
    bytes_left: u64,
    path: Vec<Record<'a>>,
    scratch: Vec<u8>,
}

impl<'a> GapSearch<'a> {
    /// Continues the search at `entries[next]`. `short` is the number of records without payload
    /// that must still be added.
    fn run(&mut self, mut next: usize, mut chain: u64, mut state: LogState, short: usize) -> bool {
        let start = self.path.len();
        loop {
            if short > 0 {
                for record in self.candidates(next, state) {
                    let Some(after) = self.step(&record, chain) else { return false };
                    let mut then = state;
                    then.apply(&record);
                    self.path.push(record);
                    if self.run(next, after, then, short - 1) {
                        return true;
                    }
                    self.path.pop();
                }
            }
            let Some(Entry { id, kind, payload }) = self.entries.get(next) else { break };
            let record = Record::Entry { id: *id, kind: *kind, payload };
            let Some(after) = self.step(&record, chain) else { return false };
            chain = after;
            state.apply(&record);
            self.path.push(record);
            next += 1;
        }
        if short == 0 && self.gap.continues_chain(chain, state) {
            return true;
        }
        self.path.truncate(start);
        false
    }

    /// Hash chain after one more record. `None` when the search limit is reached.
    fn step(&mut self, record: &Record<'_>, chain: u64) -> Option<u64> {
        self.scratch.clear();
        let chain = push(&mut self.scratch, record, chain);
        self.bytes_left = self.bytes_left.checked_sub(self.scratch.len() as u64)?;
        Some(chain)
    }

    /// Lists the votes and committed indices that the log may have written just before
    /// `entries[next]`.
    fn candidates(&self, next: usize, state: LogState) -> Vec<Record<'a>> {
        let lost = self.entries[..next].iter().map(|entry| entry.id);
        let committed = lost.rev().chain(self.gap.uncommitted.iter().rev().copied());
        let committed = committed
            .filter(|id| Some(id.index) > index_of(state.committed))
            .map(|id| Record::Committed(Some(id)));
        let votes = self.gap.votes.iter().flat_map(|vote| {
            [false, true].map(|committed| Record::Vote(Vote { committed, ..*vote }))
        });
        votes.chain(committed).collect()
    }
}

/// Keeps a copy of the segment, then replaces its content with `bytes`.
fn replace(disk: &dyn Disk, segment: u64, bytes: &[u8], what: &str) -> io::Result<RepairReport> {
    let path = segment_path(segment);
    let kept = save_damaged_copy(disk, segment, &quire_disk::read_all(disk, &path)?)?;
    quire_disk::replace(disk, &path, bytes)?;
    Ok(RepairReport { what: what.to_owned(), kept })
}

/// Moves the whole log to `KEPT_DIR`. Used when damage cannot be repaired: the lost records may
/// have changed the vote or truncated entries, so the rest cannot be trusted.
pub fn set_aside(disk: &dyn Disk) -> io::Result<()> {
    disk.create_dir(KEPT_DIR)?;
    for name in disk.list(DIR)?.iter().filter(|name| segment_number(name).is_some()) {
        disk.rename(&format!("{DIR}/{name}"), &format!("{KEPT_DIR}/{name}"))?;
    }
    disk.sync_dir(KEPT_DIR)?;
    disk.sync_dir(DIR)?;
    super::end::forget_end(disk)
}

fn save_damaged_copy(disk: &dyn Disk, segment: u64, bytes: &[u8]) -> io::Result<String> {
    disk.create_dir(KEPT_DIR)?;
    disk.sync_dir(DIR)?;
    let names = disk.list(KEPT_DIR)?;
    let gone = (names.len() + 1).saturating_sub(KEPT_MAX);
    for name in &names[..gone] {
        tracing::warn!(file = %format!("{KEPT_DIR}/{name}"),
            "removed an earlier copy of a damaged segment");
        disk.remove(&format!("{KEPT_DIR}/{name}"))?;
    }
    let mut candidates = (0..).map(|n: u32| format!("{segment:016x}-{n:08}"));
    let name = candidates.find(|name| !names.contains(name)).expect("the candidates never end");
    let path = format!("{KEPT_DIR}/{name}");
    quire_disk::replace(disk, &path, bytes)?;
    Ok(path)
}
