//! Encodes and decodes records and segment headers. `docs/format.md` describes the bytes.
//!
//! Each record stores a hash of its content, seeded with the hash of the previous record. These
//! hashes are the *hash chain*. Records that are synced together form a *group*.
//!
//! A record is written in two steps. First [`push`] appends the record and its hash to a buffer.
//! When the group's position in the log is known, [`seal`] completes all records of the group. It
//! adds the group number, a mark on the last record, and the checksums.
//!
//! A record's checksum covers its segment number and offset, so the record is valid only at that
//! position. This rejects misplaced blocks, and client data that looks like a record.
//!
//! *Invariant*: no I/O. Decoding never panics: invalid bytes give `None` or an error.

use std::ops::Range;

use bytes::{Buf as _, Bytes};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::entry::{Entry, EntryKind, LogId, LogState, Vote, index_of};

/// Bytes of a record before its payload.
pub(super) const RECORD_HEADER_BYTES: usize = 48;

/// Smallest unit that a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// Bytes of a segment before its first record. One sector, so that the header is never torn.
pub(super) const SEGMENT_HEADER_BYTES: usize = SECTOR_BYTES;

/// Alignment of records.
pub(super) const ALIGN_BYTES: usize = 8;

/// Largest payload of an entry.
pub(super) const PAYLOAD_BYTES_MAX: usize = 1 << 30;

/// Indices and group numbers must be below this limit, so that adding 1 never overflows. No real
/// log reaches the limit.
pub(super) const INDEX_LIMIT: u64 = 1 << 63;

const FORMAT: u32 = 1;
const SEGMENT_MAGIC: [u8; 8] = *b"QUIRELOG";
const RECORD_MAGIC: [u8; 2] = *b"QR";
/// Position of the magic number in a record's header.
const MAGIC_AT: Range<usize> = 24..26;
const LAST_OF_GROUP: u8 = 1;

const KIND_ENTRY: u8 = 1;
const KIND_VOTE: u8 = 2;
const KIND_TRUNCATE_AFTER: u8 = 3;
const KIND_PURGE: u8 = 4;
const KIND_COMMITTED: u8 = 5;

const HAS_VOTE: u8 = 1;
const VOTE_COMMITTED: u8 = 2;
const HAS_COMMITTED: u8 = 4;
const HAS_PURGED: u8 = 8;
const HAS_LAST: u8 = 16;

const _: () = assert!(RECORD_HEADER_BYTES.is_multiple_of(ALIGN_BYTES));
const _: () = assert!(SEGMENT_HEADER_BYTES.is_multiple_of(ALIGN_BYTES));
const _: () = assert!(quire_base::limits::ENTRY_BYTES_MAX < PAYLOAD_BYTES_MAX);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Record<'a> {
    Entry {
        id: LogId,
        kind: EntryKind,
        payload: &'a [u8],
    },
    Vote(Vote),
    /// Drops all entries after this one.
    TruncateAfter(Option<LogId>),
    /// Drops all entries up to this one.
    Purge(LogId),
    /// Last committed entry.
    Committed(Option<LogId>),
}

impl Record<'_> {
    pub(super) fn to_entry(self) -> Option<Entry> {
        let Record::Entry { id, kind, payload } = self else { return None };
        Some(Entry { id, kind, payload: Bytes::copy_from_slice(payload) })
    }
}

impl LogState {
    pub(super) fn apply(&mut self, record: &Record<'_>) {
        match *record {
            Record::Entry { id, .. } => self.last = Some(id),
            Record::Vote(vote) => self.vote = Some(vote),
            Record::TruncateAfter(last_kept) => {
                self.last = last_kept;
                if index_of(self.committed) > index_of(self.last) {
                    self.committed = self.last;
                }
            }
            Record::Purge(upto) => {
                if index_of(self.purged) < Some(upto.index) {
                    self.purged = Some(upto);
                }
                if index_of(self.last) < Some(upto.index) {
                    self.last = Some(upto);
                }
            }
            Record::Committed(committed) => {
                if index_of(committed) <= index_of(self.last) {
                    self.committed = committed;
                }
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DecodedRecord<'a> {
    pub record: Record<'a>,
    pub group: u64,
    pub chain: u64,
    pub last_of_group: bool,
    /// Bytes in the segment, header and padding included.
    pub bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub segment: u64,
    /// Number of the segment before this one; 0 for the first.
    pub previous: u64,
    /// Number of valid bytes in the previous segment.
    pub previous_end: u64,
    /// Group number of the sync that made this header durable. Equals `first_group`, except in the
    /// segment that is begun when the log is opened.
    pub group: u64,
    /// Group of the first record.
    pub first_group: u64,
    /// Hash chain before the first record.
    pub chain: u64,
    /// State of the log before the first record.
    pub state: LogState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BadHeader {
    /// No header, or a damaged one.
    Invalid,
    Format(u32),
}

/// Size of a record with a payload of this length.
pub(super) fn record_bytes(payload_bytes: usize) -> usize {
    (RECORD_HEADER_BYTES + payload_bytes).next_multiple_of(ALIGN_BYTES)
}

/// Appends a record to `buf` and returns the chain after it. The record is invalid until [`seal`].
pub(super) fn push(buf: &mut Vec<u8>, record: &Record<'_>, chain: u64) -> u64 {
    let (kind, detail, term, index, payload): (u8, u8, u64, u64, &[u8]) = match *record {
        Record::Entry { id, kind, payload } => (KIND_ENTRY, kind as u8, id.term, id.index, payload),
        Record::Vote(vote) => (KIND_VOTE, u8::from(vote.committed), vote.term, vote.node, &[]),
        Record::TruncateAfter(id) => optional(KIND_TRUNCATE_AFTER, id),
        Record::Purge(id) => (KIND_PURGE, 0, id.term, id.index, &[]),
        Record::Committed(id) => optional(KIND_COMMITTED, id),
    };
    let mut header = [0; RECORD_HEADER_BYTES];
    put_u32(&mut header, 4, u32::try_from(payload.len()).expect("a payload has at most 1 GiB"));
    header[MAGIC_AT].copy_from_slice(&RECORD_MAGIC);
    header[28] = kind;
    header[29] = detail;
    put_u64(&mut header, 32, term);
    put_u64(&mut header, 40, index);
    let start = buf.len();
    buf.extend_from_slice(&header);
    buf.extend_from_slice(payload);
    let chain = chain_after(&buf[start..], chain);
    put_u64(&mut buf[start..], 16, chain);
    buf.resize(start + record_bytes(payload.len()), 0);
    chain
}

fn optional(kind: u8, id: Option<LogId>) -> (u8, u8, u64, u64, &'static [u8]) {
    let LogId { term, index } = id.unwrap_or(LogId { term: 0, index: 0 });
    (kind, u8::from(id.is_some()), term, index, &[])
}

/// Completes the records in `buf`, a whole group that will be written at `offset` of `segment`.
/// Returns the number of records.
pub(super) fn seal(buf: &mut [u8], group: u64, segment: u64, offset: u64) -> u64 {
    let mut at = 0;
    let mut records = 0;
    while at < buf.len() {
        let bytes = record_bytes(get_u32(buf, at + 4) as usize);
        let end = (at + bytes).min(buf.len());
        let last = end == buf.len();
        seal_one(&mut buf[at..end], group, last, segment, offset + at as u64);
        at = end;
        records += 1;
    }
    records
}

/// Completes one record that will be written at `offset` of `segment`. `last` is true for the last
/// record of a group.
pub(super) fn seal_one(record: &mut [u8], group: u64, last: bool, segment: u64, offset: u64) {
    put_u64(record, 8, group);
    record[26] = if last { LAST_OF_GROUP } else { 0 };
    let crc = record_crc(record, segment, offset);
    put_u32(record, 0, crc);
}

fn record_crc(record: &[u8], segment: u64, offset: u64) -> u32 {
    let mut position = [0; 16];
    put_u64(&mut position, 0, segment);
    put_u64(&mut position, 8, offset);
    crc32c::crc32c_append(crc32c::crc32c(&position), &record[4..])
}

/// Decodes the record at the start of `bytes`, which were read from `offset` of `segment`.
pub(super) fn decode(bytes: &[u8], segment: u64, offset: u64) -> Option<DecodedRecord<'_>> {
    let header = bytes.get(..RECORD_HEADER_BYTES)?;
    if header[MAGIC_AT] != RECORD_MAGIC {
        return None;
    }
    let payload_bytes = get_u32(header, 4) as usize;
    if payload_bytes > PAYLOAD_BYTES_MAX {
        return None;
    }
    let record = bytes.get(..record_bytes(payload_bytes))?;
    if get_u32(record, 0) != record_crc(record, segment, offset) {
        return None;
    }
    let payload = &record[RECORD_HEADER_BYTES..RECORD_HEADER_BYTES + payload_bytes];
    Some(DecodedRecord {
        record: decode_checked(header, payload)?,
        group: Some(get_u64(header, 8)).filter(|group| *group < INDEX_LIMIT)?,
        chain: get_u64(header, 16),
        last_of_group: header[26] & LAST_OF_GROUP != 0,
        bytes: record.len(),
    })
}

/// True if an interrupted write explains why `segment` has no valid record at byte `at`. A new
/// segment contains only zeros. So a partial write leaves zeros from some byte of the record to the
/// segment's end. A power cut leaves zeros in at least one sector of the record.
pub(super) fn may_be_torn(segment: &[u8], at: usize) -> bool {
    let rest = segment.get(at..).unwrap_or_default();
    let Some(header) = rest.get(..RECORD_HEADER_BYTES) else { return true };
    // A header with at most one non-zero byte is unused space, perhaps with one changed byte. No
    // record is lost there.
    if header.iter().filter(|byte| **byte != 0).count() <= 1 {
        return true;
    }
    // Zeros explain the bad record only if they begin inside it. `bytes` is the record's length,
    // taken from its header. If the magic or the length is wrong, the zeros must explain that too.
    // They must then begin before the end of the magic, so `bytes` is `MAGIC_AT.end`.
    let claimed = RECORD_HEADER_BYTES + get_u32(header, 4) as usize;
    let is_plausible = header[MAGIC_AT] == RECORD_MAGIC && claimed <= rest.len();
    let bytes = if is_plausible { claimed } else { MAGIC_AT.end };
    let is_zero = |bytes: &[u8]| bytes.iter().all(|byte| *byte == 0);
    let (first, others) = rest.split_at(rest.len().min(SECTOR_BYTES - at % SECTOR_BYTES));
    let count = bytes.saturating_sub(first.len()).div_ceil(SECTOR_BYTES);
    is_zero(&rest[bytes - 1..])
        || is_zero(first)
        || others.chunks(SECTOR_BYTES).take(count).any(is_zero)
}

/// Lists changes (position, XOR mask) that may restore the bad record at the start of `bytes`, if
/// only one of its bytes was changed. In the length field, only single bits are tried.
pub(super) fn single_byte_fixes(bytes: &[u8], segment: u64, offset: u64) -> Vec<(usize, u8)> {
    const CRC32C_POLYNOMIAL: u32 = 0x82F6_3B78;
    if bytes.get(..RECORD_HEADER_BYTES).is_none_or(|header| header.iter().all(|byte| *byte == 0)) {
        return Vec::new();
    }
    let mut changes: Vec<(usize, u8)> = (0..32).map(|bit| (4 + bit / 8, 1 << (bit % 8))).collect();
    let Some(record) = bytes.get(..record_bytes(get_u32(bytes, 4) as usize)) else {
        return changes;
    };
    let mut difference = get_u32(record, 0) ^ record_crc(record, segment, offset);
    // The stored checksum itself may have changed.
    changes.extend(difference.to_le_bytes().into_iter().enumerate());
    // A CRC is linear, so `difference` is the CRC of a record of zeros with only the XOR mask at
    // the changed byte. The loop runs the CRC backwards, byte by byte from the record's end. At the
    // changed byte, `difference` equals the mask. So each value that fits in one byte is a
    // candidate.
    for at in (8..record.len()).rev() {
        for _ in 0..8 {
            let carry = difference >> 31;
            difference = ((difference ^ (carry * CRC32C_POLYNOMIAL)) << 1) | carry;
        }
        changes.extend(u8::try_from(difference).ok().map(|mask| (at, mask)));
    }
    changes.retain(|(_, mask)| *mask != 0);
    changes
}

fn decode_checked<'a>(header: &[u8], payload: &'a [u8]) -> Option<Record<'a>> {
    let (detail, term, index) = (header[29], get_u64(header, 32), get_u64(header, 40));
    let id = LogId { term, index };
    if header[28] != KIND_VOTE && index >= INDEX_LIMIT {
        return None;
    }
    let record = match (header[28], detail) {
        (KIND_ENTRY, 0) => Record::Entry { id, kind: EntryKind::Blank, payload },
        (KIND_ENTRY, 1) => Record::Entry { id, kind: EntryKind::Command, payload },
        (KIND_ENTRY, 2) => Record::Entry { id, kind: EntryKind::Membership, payload },
        (KIND_VOTE, 0 | 1) => Record::Vote(Vote { term, node: index, committed: detail == 1 }),
        (KIND_TRUNCATE_AFTER, 0 | 1) => Record::TruncateAfter((detail == 1).then_some(id)),
        (KIND_PURGE, 0) => Record::Purge(id),
        (KIND_COMMITTED, 0 | 1) => Record::Committed((detail == 1).then_some(id)),
        _ => return None,
    };
    Some(record)
}

/// Hash chain after the valid record at the start of `bytes`. `chain` is the value before it.
pub(super) fn chain_after(bytes: &[u8], chain: u64) -> u64 {
    let payload_bytes = get_u32(bytes, 4) as usize;
    let end = (RECORD_HEADER_BYTES + payload_bytes).min(bytes.len());
    xxh3_64_with_seed(&bytes[28..end], chain)
}

/// Finds the first valid record at or after byte `from` with a group later than `group`. `bytes`
/// are a whole segment. Tries every aligned position.
pub(super) fn find_later(
    bytes: &[u8],
    segment: u64,
    from: usize,
    group: u64,
) -> Option<DecodedRecord<'_>> {
    find(bytes, segment, from, |decoded| decoded.group > group).map(|(_, decoded)| decoded)
}

/// Finds the first valid record that `fits`, with its position. Searches as [`find_later`] does.
pub(super) fn find<'a>(
    bytes: &'a [u8],
    segment: u64,
    from: usize,
    fits: impl Fn(&DecodedRecord<'a>) -> bool,
) -> Option<(usize, DecodedRecord<'a>)> {
    let mut at = from.next_multiple_of(ALIGN_BYTES);
    while let Some(magic) = bytes.get(at + 24..at + 26) {
        if magic == RECORD_MAGIC
            && let Some(decoded) = decode(&bytes[at..], segment, at as u64)
            && fits(&decoded)
        {
            return Some((at, decoded));
        }
        at += ALIGN_BYTES;
    }
    None
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> [u8; SEGMENT_HEADER_BYTES] {
        let mut out = [0; SEGMENT_HEADER_BYTES];
        out[..8].copy_from_slice(&SEGMENT_MAGIC);
        put_u32(&mut out, 8, FORMAT);
        let numbers = [
            self.segment,
            self.previous,
            self.previous_end,
            self.group,
            self.first_group,
            self.chain,
        ];
        for (i, number) in numbers.into_iter().enumerate() {
            put_u64(&mut out, 16 + 8 * i, number);
        }
        let LogState { purged, last, vote, committed } = self.state;
        if let Some(vote) = vote {
            out[64] |= HAS_VOTE | if vote.committed { VOTE_COMMITTED } else { 0 };
            put_u64(&mut out, 72, vote.term);
            put_u64(&mut out, 80, vote.node);
        }
        let ids = [(HAS_COMMITTED, committed), (HAS_PURGED, purged), (HAS_LAST, last)];
        for (i, (flag, id)) in ids.into_iter().enumerate() {
            if let Some(id) = id {
                out[64] |= flag;
                put_u64(&mut out, 88 + 16 * i, id.term);
                put_u64(&mut out, 96 + 16 * i, id.index);
            }
        }
        let crc = header_crc(&out);
        put_u32(&mut out, 12, crc);
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<SegmentHeader, BadHeader> {
        let bytes = bytes.get(..SEGMENT_HEADER_BYTES).ok_or(BadHeader::Invalid)?;
        if bytes[..8] != SEGMENT_MAGIC || get_u32(bytes, 12) != header_crc(bytes) {
            return Err(BadHeader::Invalid);
        }
        let format = get_u32(bytes, 8);
        if format != FORMAT {
            return Err(BadHeader::Format(format));
        }
        let flags = bytes[64];
        let id = |flag: u8, at: usize| {
            let id = LogId { term: get_u64(bytes, at), index: get_u64(bytes, at + 8) };
            (flags & flag != 0).then_some(id)
        };
        // Offsets of `group`, `first_group`, and the indices of `committed`, `purged` and `last`.
        if [40, 48, 96, 112, 128].iter().any(|at| get_u64(bytes, *at) >= INDEX_LIMIT) {
            return Err(BadHeader::Invalid);
        }
        let vote = Vote {
            term: get_u64(bytes, 72),
            node: get_u64(bytes, 80),
            committed: flags & VOTE_COMMITTED != 0,
        };
        Ok(SegmentHeader {
            segment: get_u64(bytes, 16),
            previous: get_u64(bytes, 24),
            previous_end: get_u64(bytes, 32),
            group: get_u64(bytes, 40),
            first_group: get_u64(bytes, 48),
            chain: get_u64(bytes, 56),
            state: LogState {
                vote: (flags & HAS_VOTE != 0).then_some(vote),
                committed: id(HAS_COMMITTED, 88),
                purged: id(HAS_PURGED, 104),
                last: id(HAS_LAST, 120),
            },
        })
    }
}

fn header_crc(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[16..SEGMENT_HEADER_BYTES])
}

fn put_u32(out: &mut [u8], at: usize, value: u32) {
    out[at..at + 4].copy_from_slice(&value.to_le_bytes());
}

fn put_u64(out: &mut [u8], at: usize, value: u64) {
    out[at..at + 8].copy_from_slice(&value.to_le_bytes());
}

fn get_u32(bytes: &[u8], at: usize) -> u32 {
    (&bytes[at..]).get_u32_le()
}

fn get_u64(bytes: &[u8], at: usize) -> u64 {
    (&bytes[at..]).get_u64_le()
}
