//! A delta: the bytes that one transaction changed. This module defines the format, as described in
//! docs/format.md. The module knows neither files nor Raft.
//!
//! A changed page is stored as *runs*: the ranges of bytes that differ from the previous version. A
//! page is stored whole if the transaction added it, or if its runs would fill a page.
//!
//! *Invariant*: decoding never panics. For any two pages `old` and `new`, patching `old` with the
//! output of `encode_changed` gives `new`.

pub(super) mod apply;
pub(super) mod encoded;
pub(super) mod freeze;

use bytes::BufMut as _;

use quire_base::codec::{Malformed, Reader};
use quire_base::{DatabaseId, DeltaId};

use super::page::PageNo;
use super::position::put_bytes;

/// Smallest number of equal bytes between two runs. Closer runs are joined, which saves a header.
const GAP_BYTES_MIN: usize = 8;

const KIND_RUNS: u8 = 0;
const KIND_WHOLE: u8 = 1;

// ANCHOR: header
/// Header of a delta, before its pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeltaHeader {
    /// Id of the database: the log index of the entry that created it.
    pub database: DatabaseId,
    pub id: DeltaId,
    /// Id of the delta that made `base_version`.
    pub parent: DeltaId,
    /// Version that this delta changes. The delta makes the next one.
    pub base_version: u64,
    /// Number of pages in the database after the delta.
    pub page_count: u32,
    /// Digest of the whole database before the delta.
    pub digest_before: u128,
    pub digest_after: u128,
    /// Number of changed pages that follow.
    pub changed_count: u32,
}
// ANCHOR_END: header

impl DeltaHeader {
    pub const BYTES: usize = 8 + 16 + 16 + 8 + 4 + 16 + 16 + 4;

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.database);
        out.put_u64_le(self.id.term);
        out.put_u64_le(self.id.sequence);
        out.put_u64_le(self.parent.term);
        out.put_u64_le(self.parent.sequence);
        out.put_u64_le(self.base_version);
        out.put_u32_le(self.page_count);
        out.put_u128_le(self.digest_before);
        out.put_u128_le(self.digest_after);
        out.put_u32_le(self.changed_count);
    }

    pub fn decode(reader: &mut Reader<&[u8]>) -> Result<DeltaHeader, Malformed> {
        Ok(DeltaHeader {
            database: reader.u64()?,
            id: DeltaId { term: reader.u64()?, sequence: reader.u64()? },
            parent: DeltaId { term: reader.u64()?, sequence: reader.u64()? },
            base_version: reader.u64()?,
            page_count: reader.u32()?,
            digest_before: reader.u128()?,
            digest_after: reader.u128()?,
            changed_count: reader.u32()?,
        })
    }
}

/// One changed page of a delta, still encoded.
#[derive(Clone, Copy, Debug)]
pub struct ChangedPage<'a> {
    pub number: PageNo,
    change: PageChange<'a>,
}

#[derive(Clone, Copy, Debug)]
enum PageChange<'a> {
    Runs { count: u16, bytes: &'a [u8] },
    Whole(&'a [u8]),
}

impl<'a> ChangedPage<'a> {
    /// True when the delta contains the whole page. Then the old image does not matter.
    pub fn is_whole(&self) -> bool {
        matches!(self.change, PageChange::Whole(_))
    }

    pub fn decode(reader: &mut Reader<&'a [u8]>) -> Result<ChangedPage<'a>, Malformed> {
        let number = reader.u32()?;
        let offset = reader.offset();
        let change = match reader.u8()? {
            KIND_RUNS => {
                let count = reader.u16()?;
                let start = reader.rest();
                let before = reader.offset();
                for _ in 0..count {
                    reader.u16()?;
                    let len = reader.u16()?;
                    reader.take(usize::from(len))?;
                }
                PageChange::Runs { count, bytes: &start[..reader.offset() - before] }
            }
            KIND_WHOLE => PageChange::Whole(reader.bytes_u32()?),
            _ => return Err(Malformed { offset, what: "the kind of a changed page" }),
        };
        Ok(ChangedPage { number, change })
    }

    /// Turns the old image in `page` into the new one. `page` is one page long.
    pub fn patch(&self, page: &mut [u8]) -> Result<(), Malformed> {
        match self.change {
            PageChange::Whole(bytes) if bytes.len() == page.len() => page.copy_from_slice(bytes),
            PageChange::Whole(_) => return Err(Malformed::expected("a page of this size")),
            PageChange::Runs { count, bytes } => {
                let mut reader = Reader::new(bytes);
                for _ in 0..count {
                    let start = usize::from(reader.u16()?);
                    let run = usize::from(reader.u16()?);
                    let new = reader.take(run)?;
                    let malformed = Malformed { offset: start, what: "a run inside the page" };
                    let target = page.get_mut(start..start + run).ok_or(malformed)?;
                    target.copy_from_slice(new);
                }
            }
        }
        Ok(())
    }
}

pub fn encode_whole(number: PageNo, content: &[u8], out: &mut Vec<u8>) {
    out.put_u32_le(number);
    out.push(KIND_WHOLE);
    put_bytes(out, content);
}

/// Appends the runs of bytes in which `new` differs from `old`, or the whole page if the runs
/// would fill a page. `old` and `new` are each one page long. Returns false if nothing differs.
pub fn encode_changed(number: PageNo, old: &[u8], new: &[u8], out: &mut Vec<u8>) -> bool {
    assert_eq!(old.len(), new.len(), "both images have the size of a page");
    let start = out.len();
    out.put_u32_le(number);
    out.push(KIND_RUNS);
    let count_at = out.len();
    out.extend_from_slice(&[0, 0]);
    let mut count = 0_u16;
    let mut from = 0;
    while let Some((run_start, run_end)) = next_run(old, new, from) {
        let run = &new[run_start..run_end];
        // Stores the whole page if a run is too long for `u16`, or if the runs would fill a page.
        match (u16::try_from(run_start), u16::try_from(run.len())) {
            (Ok(at), Ok(len)) if out.len() - start + 4 + run.len() < new.len() => {
                out.extend_from_slice(&at.to_le_bytes());
                out.extend_from_slice(&len.to_le_bytes());
                out.extend_from_slice(run);
            }
            _ => {
                out.truncate(start);
                encode_whole(number, new, out);
                return true;
            }
        }
        count += 1;
        from = run_end;
    }
    if count == 0 {
        out.truncate(start);
        return false;
    }
    out[count_at..count_at + 2].copy_from_slice(&count.to_le_bytes());
    true
}

/// Returns the start and the end (exclusive) of the next run of changed bytes at or after `from`. A
/// run ends where at least [`GAP_BYTES_MIN`] equal bytes follow.
fn next_run(old: &[u8], new: &[u8], from: usize) -> Option<(usize, usize)> {
    let start = first_difference(old, new, from)?;
    // For speed, first skips the words (`WORD` bytes each) that contain a changed byte. If two
    // adjacent words both contain one, at most 6 equal bytes lie between the changed bytes. That is
    // less than `GAP_BYTES_MIN`, so the run cannot end there.
    const WORD: usize = GAP_BYTES_MIN / 2;
    let words = old[start..].as_chunks::<WORD>().0.iter().zip(new[start..].as_chunks::<WORD>().0);
    let differing = words.take_while(|(old, new)| old != new).count();
    let mut end = start + differing.saturating_sub(1) * WORD;
    while let Some(last) = last_difference_near(old, new, end) {
        end = last + 1;
    }
    Some((start, end))
}

/// Returns the last index that differs among the [`GAP_BYTES_MIN`] bytes from `from` on.
fn last_difference_near(old: &[u8], new: &[u8], from: usize) -> Option<usize> {
    let (old, new) = (old.get(from..)?, new.get(from..)?);
    let near = match (old.first_chunk::<GAP_BYTES_MIN>(), new.first_chunk::<GAP_BYTES_MIN>()) {
        (Some(old), Some(new)) => {
            let difference = u64::from_le_bytes(*old) ^ u64::from_le_bytes(*new);
            // Index of the last byte that differs, at most 7.
            (difference != 0).then(|| 7 - (difference.leading_zeros() / 8) as usize)
        }
        _ => old.iter().zip(new).rposition(|(old, new)| old != new),
    };
    near.map(|within| from + within)
}

/// Returns the first index at or after `from` that differs. Compares many bytes at a time, because
/// most bytes of a changed page are equal.
fn first_difference(old: &[u8], new: &[u8], from: usize) -> Option<usize> {
    const BLOCK: usize = 32;
    let blocks =
        old.get(from..)?.as_chunks::<BLOCK>().0.iter().zip(new.get(from..)?.as_chunks::<BLOCK>().0);
    let mut at = from + BLOCK * blocks.take_while(|(old, new)| old == new).count();
    let (old_rest, new_rest) = (&old[at..], &new[at..]);
    let ((old_words, old_tail), (new_words, new_tail)) =
        (old_rest.as_chunks::<8>(), new_rest.as_chunks::<8>());
    for (o, n) in old_words.iter().zip(new_words) {
        let difference = u64::from_le_bytes(*o) ^ u64::from_le_bytes(*n);
        if difference != 0 {
            // Index of the first byte that differs, at most 7.
            return Some(at + (difference.trailing_zeros() / 8) as usize);
        }
        at += 8;
    }
    old_tail.iter().zip(new_tail).position(|(x, y)| x != y).map(|within| at + within)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn slow_runs(old: &[u8], new: &[u8]) -> Vec<(usize, usize)> {
        let mut runs: Vec<(usize, usize)> = vec![];
        for at in (0..old.len()).filter(|at| old[*at] != new[*at]) {
            match runs.last_mut() {
                Some((_, end)) if at - *end < GAP_BYTES_MIN => *end = at + 1,
                _ => runs.push((at, at + 1)),
            }
        }
        runs
    }

    fn round_trip(old: &[u8], new: &[u8]) -> usize {
        let runs = std::iter::successors(next_run(old, new, 0), |run| next_run(old, new, run.1));
        assert_eq!(runs.collect::<Vec<_>>(), slow_runs(old, new));
        let mut out = vec![];
        let changed = encode_changed(7, old, new, &mut out);
        assert_eq!(changed, old != new);
        if changed {
            let mut reader = Reader::new(&out);
            let page = ChangedPage::decode(&mut reader).unwrap();
            reader.finish().unwrap();
            assert_eq!(page.number, 7);
            let mut patched = old.to_vec();
            page.patch(&mut patched).unwrap();
            assert_eq!(patched, new);
        }
        out.len()
    }

    #[test]
    fn nothing_changed_is_nothing() {
        assert_eq!(round_trip(&[3; 4096], &[3; 4096]), 0);
    }

    #[test]
    fn one_byte_costs_one_run() {
        let old = [0; 4096];
        let mut new = old;
        new[4095] = 1;
        assert_eq!(round_trip(&old, &new), 4 + 1 + 2 + 4 + 1);
    }

    #[test]
    fn near_changes_share_a_run_and_far_ones_do_not() {
        let old = [0; 4096];
        let mut new = old;
        (new[10], new[17]) = (1, 1);
        assert_eq!(round_trip(&old, &new), 7 + 4 + 8);
        new[200] = 1;
        assert_eq!(round_trip(&old, &new), 7 + 4 + 8 + 4 + 1);
    }

    #[test]
    fn a_page_all_new_goes_whole() {
        assert_eq!(round_trip(&[0; 4096], &[1; 4096]), 4 + 1 + 4 + 4096);
        round_trip(&[0; 65536], &[1; 65536]);
    }

    /// Compares the bytes with docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let header = DeltaHeader {
            database: 0x11,
            id: DeltaId { term: 0x22, sequence: 0x33 },
            parent: DeltaId { term: 0x44, sequence: 0x55 },
            base_version: 0x66,
            page_count: 0x77,
            digest_before: 0x88 << 64 | 0x99,
            digest_after: 0xaa << 64 | 0xbb,
            changed_count: 2,
        };
        let mut out = vec![];
        header.encode(&mut out);
        let (words, rest) = out.as_chunks::<8>();
        let word = |low: u32, high: u32| (u64::from(high) << 32 | u64::from(low)).to_le_bytes();
        let mut expected: Vec<[u8; 8]> = (1..=6).map(|n| word(n * 0x11, 0)).collect();
        // The fields after the page count are not aligned.
        expected.extend([
            word(0x77, 0x99),
            word(0, 0x88),
            word(0, 0xbb),
            word(0, 0xaa),
            word(0, 2),
        ]);
        assert_eq!((words, rest), (&expected[..], &[][..]));
        assert_eq!(out.len(), DeltaHeader::BYTES);
        let mut reader = Reader::new(&out);
        assert_eq!(DeltaHeader::decode(&mut reader).unwrap(), header);

        let mut new = [0; 64];
        (new[2], new[3], new[60]) = (7, 8, 9);
        let mut out = vec![];
        assert!(encode_changed(5, &[0; 64], &new, &mut out));
        assert_eq!(out, [5, 0, 0, 0, 0, 2, 0, 2, 0, 2, 0, 7, 8, 60, 0, 1, 0, 9]);
        out.clear();
        encode_whole(6, &[1, 2, 3, 4], &mut out);
        assert_eq!(out, [6, 0, 0, 0, 1, 4, 0, 0, 0, 1, 2, 3, 4]);
    }

    proptest! {
        #[test]
        fn patch_undoes_diff(edits in prop::collection::vec((0_usize..4096, 1_usize..300, any::<u8>()), 0..40)) {
            let old: Vec<u8> = (0..4096_u32).map(|i| (i.wrapping_mul(31) >> 3).to_le_bytes()[0]).collect();
            let mut new = old.clone();
            for (at, len, byte) in edits {
                for slot in new.iter_mut().skip(at).take(len) { *slot = byte; }
            }
            round_trip(&old, &new);
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut reader = Reader::new(&bytes);
            let _ = DeltaHeader::decode(&mut reader);
            let mut reader = Reader::new(&bytes);
            if let Ok(page) = ChangedPage::decode(&mut reader) {
                let _ = page.patch(&mut [0; 512]);
            }
        }
    }
}
