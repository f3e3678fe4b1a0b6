//! On the leader: reads the log once for all archives, and indexes which entries mention which
//! database. Otherwise each of a thousand tenants would read the commits of all the others.
//!
//! *Invariant*: a cursor finds the same commits and times in the entries that are selected here as
//! in all entries. Where the index does not cover the log, the cursor reads all entries.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::Result;
use tokio::sync::Mutex;

use super::entries::{first_index, read_entries};
use crate::member::Member;
use crate::raft::command::{DecodedCommand, TIMESTAMP_ID, decode};
use quire_base::DatabaseId;
use quire_base::codec::Reader;
use quire_store::log::{Entry, EntryKind};
use quire_store::pages::{CatalogChange, DeltaHeader};

/// With no more archives than this, it is cheaper for each to read the whole log.
const FEW_ARCHIVES: usize = 4;

/// Most mentions in the index, 8 bytes each, and the count up to which purged ones are not swept.
const MENTIONS_MAX: usize = 8 << 20;
const MENTIONS_UNSWEPT: usize = 1 << 16;

/// Most mentions of a database that one call selects.
const SELECTED_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Mentions(Mutex<MentionIndex>);

impl Mentions {
    /// Returns the indexes that the cursor of `database` must read next in `wanted`, which is not
    /// empty. Returns `None` if it must read all entries.
    pub(super) async fn select(
        &self,
        member: &Member,
        database: DatabaseId,
        wanted: Range<u64>,
    ) -> Result<Option<Vec<u64>>> {
        let has_few = member.archiving().count() <= FEW_ARCHIVES;
        let mut indexed = self.0.lock().await;
        if has_few || wanted.start < indexed.forgotten_before.max(first_index(member)) {
            return Ok(None);
        }

        if !(indexed.range.start..=indexed.range.end).contains(&wanted.start) {
            indexed.begin_at(wanted.start);
        }
        while indexed.range.end < wanted.end {
            let entries = read_entries(member, indexed.range.end..wanted.end).await?;
            if entries.is_empty() {
                return Ok(None);
            }
            entries.iter().try_for_each(|entry| indexed.add(entry))?;
            indexed.shrink(first_index(member));
        }
        Ok(indexed.select(database, wanted))
    }
}

/// What the entries of one range of the log mention.
#[derive(Default)]
struct MentionIndex {
    range: Range<u64>,
    /// The indexes for each database, and for [`TIMESTAMP_ID`], in their order.
    by_database: BTreeMap<DatabaseId, Vec<u64>>,
    /// The number of all these indexes: now, and after the last sweep.
    count: usize,
    swept_count: usize,
    /// Earlier entries are not indexed again, because there was no room for them.
    forgotten_before: u64,
}

impl MentionIndex {
    fn begin_at(&mut self, index: u64) {
        let forgotten_before = self.forgotten_before;
        *self = MentionIndex { range: index..index, forgotten_before, ..MentionIndex::default() };
    }

    /// Indexes the entry at the end of the range.
    fn add(&mut self, entry: &Entry) -> Result<()> {
        let index = entry.id.index;
        debug_assert_eq!(index, self.range.end, "no entry is left out");
        for database in mentioned_in(entry)? {
            let indexes = self.by_database.entry(database).or_default();
            if indexes.last() != Some(&index) {
                indexes.push(index);
                self.count += 1;
            }
        }
        self.range.end = index + 1;
        Ok(())
    }

    /// From time to time, forgets the entries before `first_index`. If too many are left, it forgets
    /// the older half.
    fn shrink(&mut self, first_index: u64) {
        if self.count > (2 * self.swept_count).clamp(MENTIONS_UNSWEPT, MENTIONS_MAX) {
            self.forget_before(first_index);
        }
        if self.count > MENTIONS_MAX {
            self.forget_before(self.range.start.midpoint(self.range.end));
        }
    }

    fn forget_before(&mut self, index: u64) {
        self.forgotten_before = self.forgotten_before.max(index);
        self.range.start = index.clamp(self.range.start, self.range.end);
        self.by_database.retain(|_, indexes| {
            indexes.retain(|it| *it >= index);
            indexes.shrink_to_fit();
            !indexes.is_empty()
        });
        self.count = self.by_database.values().map(Vec::len).sum();
        self.swept_count = self.count;
    }

    fn within(&self, database: DatabaseId, range: Range<u64>) -> &[u64] {
        let all = self.by_database.get(&database).map_or(&[][..], Vec::as_slice);
        let position = |index| all.partition_point(|it| *it < index);
        &all[position(range.start)..position(range.end)]
    }

    /// Selects the first entries in `wanted` that mention the database, each after its timestamp
    /// entry. The last entry of `wanted` is added at the end, so that the cursor learns the term.
    fn select(&self, database: DatabaseId, wanted: Range<u64>) -> Option<Vec<u64>> {
        if wanted.start < self.range.start {
            return None;
        }
        let own = self.within(database, wanted.clone()).iter().copied();

        let mut selected = Vec::new();
        let mut next = wanted.start;
        for index in own.chain([wanted.end - 1]).take(SELECTED_MAX) {
            if index >= next {
                selected.extend(self.within(TIMESTAMP_ID, next..index).last());
                selected.push(index);
                next = index + 1;
            }
        }
        Some(selected)
    }
}

/// Returns the databases whose cursors may take something from `entry`, or [`TIMESTAMP_ID`].
fn mentioned_in(entry: &Entry) -> Result<Vec<DatabaseId>> {
    if entry.kind != EntryKind::Command {
        return Ok(Vec::new());
    }
    Ok(match decode(&entry.payload)? {
        DecodedCommand::Deltas(deltas) => {
            let headers = deltas.into_iter().map(|it| DeltaHeader::decode(&mut Reader::new(it)));
            headers.map(|header| Ok(header?.database)).collect::<Result<_>>()?
        }
        DecodedCommand::Part(part) => vec![part.database],
        DecodedCommand::Discard { database, .. } => vec![database],
        DecodedCommand::Change(CatalogChange::Drop { id, .. }) => vec![id],
        DecodedCommand::Change(CatalogChange::Rename { id, replaces, .. }) => {
            [id].into_iter().chain(replaces).collect()
        }
        DecodedCommand::Create { .. } | DecodedCommand::Change(CatalogChange::Create { .. }) => {
            Vec::new()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The entries 10 to 29. Each fifth is a stamp.
    fn indexed() -> MentionIndex {
        let by_database =
            [(TIMESTAMP_ID, vec![10, 15, 20, 25]), (1, vec![11, 12, 22]), (2, vec![12, 16, 29])]
                .into();
        MentionIndex { range: 10..30, by_database, count: 10, ..MentionIndex::default() }
    }

    #[test]
    fn a_cursor_gets_its_entries_with_their_stamps_and_the_last_entry() {
        let select = |database, wanted| indexed().select(database, wanted).unwrap();
        assert_eq!(select(1, 10..30), [10, 11, 12, 20, 22, 25, 29]);
        assert_eq!(select(2, 11..30), [12, 15, 16, 25, 29]);
        assert_eq!(select(1, 13..21), [15, 20]);
        assert_eq!(select(3, 26..27), [26]);
    }

    #[test]
    fn a_long_selection_ends_with_an_entry_of_the_database() {
        let by_database = [(1, Vec::from_iter((0..3000).map(|it| 2 * it)))].into();
        let indexed = MentionIndex { range: 0..6000, by_database, ..MentionIndex::default() };
        assert_eq!(indexed.select(1, 0..6000).unwrap().last(), Some(&2046));
    }

    #[test]
    fn a_cursor_reads_forgotten_entries_by_itself() {
        let mut indexed = indexed();
        indexed.forget_before(16);
        assert_eq!((indexed.select(1, 15..30), indexed.count), (None, 5));
        assert_eq!(indexed.select(2, 16..29).unwrap(), [16, 25, 28]);
    }
}
