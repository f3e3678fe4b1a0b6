//! Position of each entry on the disk: segment, offset and length. Takes 16 bytes for each entry.
//!
//! *Invariant*: [`Index`] lists only entries that are written to the disk, without gaps.

use std::collections::VecDeque;

use super::record::Record;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordLocation {
    pub segment: u64,
    pub offset: u64,
    pub bytes: u64,
}

#[derive(Clone, Copy)]
struct IndexEntry {
    segment: u32,
    offset: u32,
    /// Total size of the records of all earlier entries, without the truncated entries. The size of
    /// this entry's record is the difference to the next entry's `bytes_before`.
    bytes_before: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum IndexChange {
    Entry {
        index: u64,
        location: RecordLocation,
    },
    /// Drops the entries from this index on.
    TruncateFrom(u64),
    /// Drops the entries up to this index.
    PurgeTo(u64),
}

impl IndexChange {
    /// Returns the effect on the index of `record`, which is stored at `location`.
    pub(super) fn of(record: &Record<'_>, location: RecordLocation) -> Option<IndexChange> {
        Some(match *record {
            Record::Entry { id, .. } => IndexChange::Entry { index: id.index, location },
            Record::TruncateAfter(kept) => {
                IndexChange::TruncateFrom(kept.map_or(0, |id| id.index + 1))
            }
            Record::Purge(upto) => IndexChange::PurgeTo(upto.index),
            Record::Vote(_) | Record::Committed(_) => return None,
        })
    }
}

#[derive(Default)]
pub(super) struct Index {
    first: u64,
    slots: VecDeque<IndexEntry>,
    bytes_end: u64,
}

impl Index {
    pub(super) fn first(&self) -> Option<u64> {
        (!self.slots.is_empty()).then_some(self.first)
    }

    pub(super) fn change(&mut self, change: IndexChange) {
        match change {
            IndexChange::Entry { index, location } => self.push(index, location),
            IndexChange::TruncateFrom(index) => self.truncate_from(index),
            IndexChange::PurgeTo(index) => self.purge_to(index),
        }
    }

    fn push(&mut self, index: u64, location: RecordLocation) {
        if self.slots.is_empty() {
            self.first = index;
        }
        assert_eq!(index, self.first + self.slots.len() as u64, "log indexes are contiguous");

        // `u32` is enough: no real log reaches segment `u32::MAX` or has a segment of 4 GiB. That
        // is not asserted, because both numbers come from the disk at a start.
        let segment = u32::try_from(location.segment).unwrap_or(u32::MAX);
        let offset = u32::try_from(location.offset).unwrap_or(u32::MAX);
        self.slots.push_back(IndexEntry { segment, offset, bytes_before: self.bytes_end });
        self.bytes_end += location.bytes;
    }

    fn truncate_from(&mut self, index: u64) {
        let keep = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        if let Some(slot) = self.slots.get(keep) {
            self.bytes_end = slot.bytes_before;
            self.slots.truncate(keep);
        }
    }

    fn purge_to(&mut self, index: u64) {
        if index < self.first {
            return;
        }
        let gone = usize::try_from(index + 1 - self.first).unwrap_or(usize::MAX);
        let gone = gone.min(self.slots.len());
        self.slots.drain(..gone);
        self.first += gone as u64;
    }

    pub(super) fn get(&self, index: u64) -> Option<RecordLocation> {
        let i = usize::try_from(index.checked_sub(self.first)?).ok()?;
        let slot = self.slots.get(i)?;
        let end = self.slots.get(i + 1).map_or(self.bytes_end, |next| next.bytes_before);
        Some(RecordLocation {
            segment: slot.segment.into(),
            offset: slot.offset.into(),
            bytes: end - slot.bytes_before,
        })
    }

    /// Bytes of the records from `index` (or the first entry) to the end.
    pub(super) fn bytes_since(&self, index: u64) -> u64 {
        let i = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        self.slots.get(i).map_or(0, |slot| self.bytes_end - slot.bytes_before)
    }
}

#[cfg(test)]
mod tests {
    use super::{Index, IndexChange, RecordLocation};

    #[test]
    fn locations_and_sums_follow_the_changes() {
        let mut index = Index::default();
        let location = |offset: u64, bytes: u64| RecordLocation { segment: 1, offset, bytes };
        for i in 0..10 {
            index.change(IndexChange::Entry { index: 5 + i, location: location(100 * i, 10 + i) });
        }
        assert_eq!(index.get(7), Some(location(200, 12)));
        assert_eq!((index.get(4), index.get(15)), (None, None));
        assert_eq!(index.bytes_since(13), 18 + 19);
        index.change(IndexChange::TruncateFrom(12));
        index.change(IndexChange::Entry { index: 12, location: location(2000, 50) });
        assert_eq!((index.get(12), index.get(13)), (Some(location(2000, 50)), None));
        index.change(IndexChange::PurgeTo(10));
        assert_eq!((index.first(), index.get(10)), (Some(11), None));
        assert_eq!(index.bytes_since(0), 16 + 50);
        index.change(IndexChange::PurgeTo(99));
        assert_eq!((index.first(), index.bytes_since(0)), (None, 0));
        index.change(IndexChange::Entry { index: 100, location: location(0, 8) });
        assert_eq!(index.get(100), Some(location(0, 8)));
    }
}
