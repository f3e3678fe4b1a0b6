//! Reads the log at start: finds the valid segments, their content, and the torn tail.
//!
//! In this file, the *head* is the segment with the highest number and a valid header. Each header
//! names the segment before it and the number of valid bytes there. All records before the head
//! were acknowledged, so a bad record there is damage. Such damage is ignored if the checkpoint
//! covers all entries of the damaged segment.
//!
//! A *group* is the records that share one sync. A *torn tail* is what an interrupted write left at
//! the end of the log. Only the last group can be torn. So a bad record in the head is damage if a
//! later group was written. Each of these proves that a later group was written:
//!
//! - the head contains a record of a later group;
//! - a later segment with a bad header contains such a record;
//! - the head's header has a higher group number than the bad record. This is possible because a
//!   start writes the header *after* the segment's first group (see the copy below).
//!
//! Without such proof, the bad record belongs to the last group. If just one byte of the record has
//! changed, the record is restored. Otherwise the record begins a torn tail, if an interrupted
//! write can explain it. If not, the record begins a *damaged tail*: the node may have acknowledged
//! it.
//!
//! The last group may exist only in the page cache, because the earlier process may have died
//! before its sync. Earlier groups are durable: each was synced before the next was written. So the
//! caller (`writer::start`) copies the last group into a *new segment* and syncs that segment. The
//! header of the new segment says where the valid bytes of the segment before it end.
//!
//! *Invariant*: changes nothing on the disk. The same bytes give the same result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::entry::{LogError, LogId, LogState, index_of};
use super::index::{Index, IndexChange, RecordLocation};
use super::record::{
    BadHeader, DecodedRecord, Record, SEGMENT_HEADER_BYTES, SegmentHeader, chain_after, decode,
    find_later, may_be_torn, seal, single_byte_fixes,
};
use quire_base::planted::{Bug, planted};
use quire_disk::{Disk, DiskFile};

pub(super) const DIR: &str = "log";

pub(super) fn segment_path(number: u64) -> String {
    format!("{DIR}/{number:016x}.seg")
}

pub(super) fn segment_number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".seg").filter(|digits| digits.len() == 16)?;
    // No real log reaches segment `u32::MAX`, so a file with such a number is not part of the log.
    u64::from_str_radix(digits, 16).ok().filter(|number| *number < u64::from(u32::MAX))
}

pub(super) fn segment_numbers(disk: &dyn Disk) -> std::io::Result<BTreeSet<u64>> {
    Ok(disk.list(DIR)?.iter().filter_map(|name| segment_number(name)).collect())
}

/// Result of the recovery.
#[derive(Default)]
pub(super) struct RecoveredLog {
    /// Lacks the last group until [`RecoveredLog::apply_last_group`].
    pub replay: LogReplay,
    /// Valid segments, by number.
    pub segments: BTreeMap<u64, Arc<dyn DiskFile>>,
    /// Number of the segment before the new one, for the new segment's header.
    pub previous: u64,
    pub previous_end: u64,
    /// Records of the last group, to be copied.
    pub last_group: Vec<u8>,
    /// Group number that the copy of `last_group` gets.
    pub group: u64,
    /// Number of the new segment: higher than any existing one.
    pub next_segment: u64,
    /// True when no entry precedes the oldest segment in `segments`.
    pub from_the_start: bool,
    /// Last entry that the checkpoint covers. Entries up to this one are not needed.
    covered: Option<LogId>,
    /// Entry up to which the caller must purge. Set when the oldest entries are lost, but the
    /// checkpoint contains their changes.
    pub purge_covered_to: Option<LogId>,
    /// Segments after the head, which have no valid header. They can be removed at once.
    pub unused: Vec<u64>,
    /// Segments that are not needed after the new segment's header is durable.
    pub superseded: Vec<u64>,
    /// Files of the valid segments, each with the length to which the caller may truncate it.
    pub truncatable: Vec<(Arc<dyn DiskFile>, u64)>,
    /// Segment number and file length of the head.
    pub newest: Option<(u64, u64)>,
    /// Offset of the damaged tail in the head, if there is one.
    pub damaged_tail: Option<u64>,
    /// File of the head, and the offset at which its valid records end.
    pub newest_end: Option<(Arc<dyn DiskFile>, u64)>,
}

struct HeadSegment {
    header: SegmentHeader,
    file: Arc<dyn DiskFile>,
    bytes: Vec<u8>,
}

/// True when `covered` includes all entries before the segment `next`.
fn is_covered(next: &SegmentHeader, covered: Option<LogId>) -> bool {
    next.state.last.is_some() && index_of(next.state.last) <= index_of(covered)
}

/// Reads all segments of the log. `covered` is the last entry that the checkpoint contains, so the
/// entries up to `covered` may be missing.
pub(super) fn recover(disk: &dyn Disk, covered: Option<LogId>) -> Result<RecoveredLog, LogError> {
    let numbers = segment_numbers(disk)?;
    let mut recovered = RecoveredLog {
        next_segment: numbers.last().map_or(1, |last| last + 1),
        ..RecoveredLog::default()
    };

    let mut head = None;
    for number in numbers.iter().rev() {
        let file = disk.open(&segment_path(*number))?;
        if let Some(header) = read_header(&*file, *number)? {
            head = Some(HeadSegment { header, bytes: read(&*file, None)?, file });
            break;
        }
        recovered.unused.push(*number);
    }
    let Some(head) = head else {
        check_no_later_group(disk, &recovered.unused, 0, LogState::default(), None)?;
        recovered.from_the_start = true;
        return Ok(recovered);
    };

    // Replays the segments before the head, from the state in the oldest one's header.
    recovered.newest = Some((head.header.segment, head.bytes.len() as u64));
    let before = segments_before(disk, &numbers, &head, covered)?;
    let oldest = before.first().map_or(&head.header, |(header, ..)| header);
    recovered.from_the_start = oldest.state.last.is_none();
    recovered.covered = covered;
    recovered.replay = LogReplay::before(oldest);
    for (i, (header, file, end)) in before.iter().enumerate() {
        let next = before.get(i + 1).map_or(&head.header, |(next, ..)| next);
        let bytes = read(&**file, Some(*end))?;
        let whole = recovered.replay.apply_closed_segment(header, &bytes, *end, next);
        if whole.is_err() && is_covered(next, covered) {
            // The checkpoint has all entries up to here, so the log may begin after the damage.
            recovered.replay = LogReplay::before(next);
            recovered.from_the_start = false;
            recovered.segments.clear();
            recovered.truncatable.clear();
            continue;
        }
        whole?;
        recovered.segments.insert(header.segment, file.clone());
        recovered.truncatable.push((file.clone(), *end));
    }

    read_head(disk, head, &mut recovered)?;
    let is_superseded = |number: &u64| {
        !recovered.segments.contains_key(number) && !recovered.unused.contains(number)
    };
    recovered.superseded = numbers.into_iter().filter(is_superseded).collect();
    Ok(recovered)
}

impl RecoveredLog {
    /// Seals `last_group` for its position at the start of the new segment, and replays it from
    /// there. Fails if a needed entry is missing.
    pub(super) fn apply_last_group(&mut self) -> Result<(), LogError> {
        let (segment, offset) = (self.next_segment, SEGMENT_HEADER_BYTES as u64);
        seal(&mut self.last_group, self.group, segment, offset);

        let replay = &mut self.replay;
        let mut at = 0;
        while at < self.last_group.len() {
            let record_offset = offset + at as u64;
            let decoded = decode(&self.last_group[at..], segment, record_offset)
                .filter(|decoded| replay.apply(decoded, segment, record_offset))
                .ok_or_else(|| damaged(segment, record_offset, replay.state, None))?;
            at += decoded.bytes;
        }

        let first_needed = index_of(replay.state.purged).map_or(0, |purged| purged + 1);
        let (last, covered) = (index_of(replay.state.last), index_of(self.covered));
        match replay.index.first() {
            Some(first) if first <= first_needed => Ok(()),
            // The first entry of a log may have any index.
            Some(_) if self.from_the_start && replay.state.purged.is_none() => Ok(()),
            None if last < Some(first_needed) => Ok(()),
            // Missing first entries are harmless if the checkpoint covers them all. But the log
            // must reach `covered`. Otherwise its last entries are lost too, which is damage.
            first
                if last >= covered
                    && first.or(last.map(|last| last + 1)) <= covered.map(|of| of + 1) =>
            {
                self.purge_covered_to = self.covered;
                Ok(())
            }
            first => Err(LogError::Damaged {
                first_index: first_needed,
                last_index: first.map_or(last.unwrap_or(0), |first| first - 1),
                segment,
                offset: 0,
            }),
        }
    }
}

/// Existing segments before the head, oldest first, each with its number of valid bytes.
#[allow(clippy::type_complexity)]
fn segments_before(
    disk: &dyn Disk,
    numbers: &BTreeSet<u64>,
    head: &HeadSegment,
    covered: Option<LogId>,
) -> Result<Vec<(SegmentHeader, Arc<dyn DiskFile>, u64)>, LogError> {
    let mut before = Vec::new();
    let mut next = head.header;
    // A missing segment counts as purged. `apply_last_group` fails if its entries are still needed.
    while numbers.contains(&next.previous) && next.previous < next.segment {
        let file = disk.open(&segment_path(next.previous))?;
        let Some(header) = read_header(&*file, next.previous)? else {
            if is_covered(&next, covered) {
                break;
            }
            return Err(LogError::Damaged {
                first_index: next.state.purged.map_or(0, |purged| purged.index + 1),
                last_index: index_of(next.state.last).unwrap_or(0),
                segment: next.previous,
                offset: 0,
            });
        };
        before.push((header, file, next.previous_end));
        next = header;
    }
    before.reverse();
    Ok(before)
}

/// Reads the head. The last group goes to `recovered.last_group`, and all before it is replayed.
fn read_head(
    disk: &dyn Disk,
    head: HeadSegment,
    recovered: &mut RecoveredLog,
) -> Result<(), LogError> {
    let HeadSegment { header, file, mut bytes } = head;
    recovered.replay.check_header(&header)?;

    // Finds the end of the valid records. A bad record there is damage if a later group exists.
    let mut tail = scan(&header, &bytes, &mut |_, _| true)?;
    let later = find_later(&bytes, header.segment, tail.end, tail.group);
    let is_damaged = later.is_some() || header.group > tail.group;
    let lost = later.and_then(last_lost);
    let damage = is_damaged.then(|| damaged(header.segment, tail.end as u64, tail.state, lost));
    if !is_damaged && restore_byte(&mut bytes, header.segment, &tail) {
        tracing::warn!("one byte at the end of the Raft log had changed, and is restored");
        tail = scan(&header, &bytes, &mut |_, _| true)?;
    }

    // Replays all but the last group, which the caller copies first.
    let kept_end = tail.last_group_start;
    let replayed = recovered.replay.apply_segment(&header, &bytes[..kept_end])?;
    if replayed.end < kept_end {
        return Err(damaged(header.segment, replayed.end as u64, recovered.replay.state, None));
    }

    if let Some(damage) = damage.filter(|_| !planted(Bug::DamageAsTornTail)) {
        return Err(damage);
    }
    let at = Some((header.segment, tail.end as u64));
    check_no_later_group(disk, &recovered.unused, tail.group, tail.state, at)?;

    recovered.damaged_tail = (!may_be_torn(&bytes, tail.end)).then_some(tail.end as u64);
    recovered.last_group = bytes[kept_end..tail.end].to_vec();
    recovered.group = tail.group;
    recovered.newest_end = Some((file.clone(), tail.end as u64));
    if kept_end == SEGMENT_HEADER_BYTES {
        // The head has no records before the last group, so the head's header may never have been
        // synced. Therefore the new segment replaces the head: the new header names the segment
        // before the head.
        recovered.previous = header.previous;
        recovered.previous_end = header.previous_end;
    } else {
        recovered.previous = header.segment;
        recovered.previous_end = kept_end as u64;
        // The caller may shorten the head's file, but must keep the last group in it. If the new
        // segment is lost later, the head has the only copy of that group.
        recovered.truncatable.push((file.clone(), tail.end as u64));
        recovered.segments.insert(header.segment, file);
    }
    Ok(())
}

/// Restores the bad record at the end of `tail`, if one changed byte explains it. That record may
/// have been acknowledged, so it must not be cut off as a torn tail. A change is accepted only if
/// the record then continues the hash chain.
fn restore_byte(bytes: &mut [u8], segment: u64, tail: &Tail) -> bool {
    let (Some(rest), offset) = (bytes.get_mut(tail.end..), tail.end as u64) else { return false };
    single_byte_fixes(rest, segment, offset).into_iter().any(|(at, mask)| {
        rest[at] ^= mask;
        let is_original = decode(rest, segment, offset).is_some_and(|decoded| {
            decoded.group == tail.group && decoded.chain == chain_after(rest, tail.chain)
        });
        if !is_original {
            rest[at] ^= mask;
        }
        is_original
    })
}

/// Fails if one of `segments`, which have no valid header, contains a record of a group after
/// `group`. `state` and `bad` (segment and offset of the bad record) go into the error.
fn check_no_later_group(
    disk: &dyn Disk,
    segments: &[u64],
    group: u64,
    state: LogState,
    bad: Option<(u64, u64)>,
) -> Result<(), LogError> {
    for number in segments.iter().rev() {
        let bytes = read(&*disk.open(&segment_path(*number))?, None)?;
        if let Some(later) = find_later(&bytes, *number, SEGMENT_HEADER_BYTES, group) {
            let (segment, offset) = bad.unwrap_or((*number, 0));
            return Err(damaged(segment, offset, state, last_lost(later)));
        }
    }
    Ok(())
}

/// Finds a segment that a newer version of Quire wrote. Returns a text with the segment's path and
/// format. Changes nothing on the disk.
pub fn newer_format(disk: &dyn Disk) -> std::io::Result<Option<String>> {
    for number in segment_numbers(disk)? {
        let file = disk.open(&segment_path(number))?;
        match read_header(&*file, number) {
            Err(LogError::Format { segment, found }) => {
                return Ok(Some(format!("{} has format {found}", segment_path(segment))));
            }
            Err(LogError::Io(error)) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(None)
}

pub(super) fn read_header(
    file: &dyn DiskFile,
    number: u64,
) -> Result<Option<SegmentHeader>, LogError> {
    let mut bytes = [0; SEGMENT_HEADER_BYTES];
    let got = file.read_at(&mut bytes, 0)?;
    match SegmentHeader::decode(&bytes[..got]) {
        Ok(header) => Ok((header.segment == number).then_some(header)),
        Err(BadHeader::Invalid) => Ok(None),
        Err(BadHeader::Format(found)) => Err(LogError::Format { segment: number, found }),
    }
}

/// Reads up to `len` bytes from the start of a file, or the whole file.
pub(super) fn read(file: &dyn DiskFile, len: Option<u64>) -> Result<Vec<u8>, LogError> {
    let have = file.len()?;
    let len = usize::try_from(len.map_or(have, |len| len.min(have)))
        .map_err(|_| std::io::Error::from(std::io::ErrorKind::FileTooLarge))?;
    let mut bytes = vec![0; len];
    let got = file.read_at(&mut bytes, 0)?;
    bytes.truncate(got);
    Ok(bytes)
}

/// Returns the last entry that is lost before the good record `later`, if that record shows it.
fn last_lost(later: DecodedRecord<'_>) -> Option<u64> {
    match later.record {
        Record::Entry { id, .. } => Some(id.index.saturating_sub(1)),
        _ => None,
    }
}

/// Returns the error for a bad record. `state` is the state of the log before that record.
fn damaged(segment: u64, offset: u64, state: LogState, last_lost: Option<u64>) -> LogError {
    let first_index = state.next_index().unwrap_or(0);
    let last_index = last_lost.unwrap_or(first_index).max(first_index);
    LogError::Damaged { first_index, last_index, segment, offset }
}

pub(super) struct Tail {
    /// Position of the first byte after the valid records.
    pub(super) end: usize,
    /// Start of the last group; `end` if there is none.
    last_group_start: usize,
    /// Group that a record at `end` would have.
    pub(super) group: u64,
    pub(super) state: LogState,
    /// Hash chain after the valid records.
    pub(super) chain: u64,
}

/// Visits the valid records of a segment until `visit` returns `false`. Fails if a record has a
/// correct checksum, but its hash chain or group number does not follow from the record before it.
pub(super) fn scan(
    header: &SegmentHeader,
    bytes: &[u8],
    visit: &mut dyn FnMut(usize, &DecodedRecord<'_>) -> bool,
) -> Result<Tail, LogError> {
    let mut tail = Tail {
        end: SEGMENT_HEADER_BYTES,
        last_group_start: SEGMENT_HEADER_BYTES,
        group: header.first_group,
        state: header.state,
        chain: header.chain,
    };
    let mut begins = true;
    while let Some(decoded) =
        bytes.get(tail.end..).and_then(|rest| decode(rest, header.segment, tail.end as u64))
    {
        let chain = chain_after(&bytes[tail.end..], tail.chain);
        if decoded.chain != chain || decoded.group != tail.group {
            let at = tail.end as u64;
            return Err(damaged(header.segment, at, tail.state, last_lost(decoded)));
        }
        if begins {
            tail.last_group_start = tail.end;
        }
        if !visit(tail.end, &decoded) {
            break;
        }
        tail.end += decoded.bytes;
        tail.chain = chain;
        tail.state.apply(&decoded.record);
        begins = decoded.last_of_group;
        if begins {
            tail.group = tail.group.max(header.group) + 1;
        }
    }
    Ok(tail)
}

#[derive(Default)]
pub(super) struct LogReplay {
    pub state: LogState,
    pub index: Index,
    pub chain: u64,
}

impl LogReplay {
    /// Begins a replay before the first record of a segment.
    fn before(header: &SegmentHeader) -> LogReplay {
        LogReplay { state: header.state, index: Index::default(), chain: header.chain }
    }

    /// Applies the records of a segment, up to the first that is invalid or out of sequence.
    fn apply_segment(&mut self, header: &SegmentHeader, bytes: &[u8]) -> Result<Tail, LogError> {
        scan(header, bytes, &mut |at, decoded| self.apply(decoded, header.segment, at as u64))
    }

    /// Applies one record. `false` if it is out of sequence with the records before it.
    fn apply(&mut self, decoded: &DecodedRecord<'_>, segment: u64, offset: u64) -> bool {
        let LogState { purged, last, .. } = self.state;
        let fits = match decoded.record {
            Record::Entry { id, .. } => self.state.next_index().is_none_or(|next| next == id.index),
            Record::TruncateAfter(kept) => {
                (index_of(purged)..=index_of(last)).contains(&index_of(kept))
            }
            Record::Purge(_) | Record::Vote(_) | Record::Committed(_) => true,
        };
        if !fits {
            return false;
        }

        let location = RecordLocation { segment, offset, bytes: decoded.bytes as u64 };
        if let Some(change) = IndexChange::of(&decoded.record, location) {
            self.index.change(change);
        }
        self.state.apply(&decoded.record);
        self.chain = decoded.chain;
        true
    }

    /// Checks that the header's `state` and `chain` equal the values computed from earlier records.
    fn check_header(&self, header: &SegmentHeader) -> Result<(), LogError> {
        if header.state == self.state && header.chain == self.chain {
            Ok(())
        } else {
            Err(damaged(header.segment, 0, self.state, None))
        }
    }

    /// Reads a segment before the head. Its records must be valid up to byte `end`. `next` is the
    /// header of the following segment, and `end` comes from that header.
    fn apply_closed_segment(
        &mut self,
        header: &SegmentHeader,
        bytes: &[u8],
        end: u64,
        next: &SegmentHeader,
    ) -> Result<(), LogError> {
        self.check_header(header)?;
        let tail = self.apply_segment(header, bytes)?;
        if tail.end as u64 == end {
            return Ok(());
        }
        let later = find_later(bytes, header.segment, tail.end, tail.group);
        let lost = later.and_then(last_lost).or(index_of(next.state.last));
        Err(damaged(header.segment, tail.end as u64, self.state, lost))
    }
}
