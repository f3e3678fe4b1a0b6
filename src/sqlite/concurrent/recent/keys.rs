//! The keys that recent transactions have searched for, and the rows that they have written. Two
//! customers who each count their own orders and add one cannot notice each other.
//!
//! *Invariant*: an evicted search or write has a version of at most `forgotten_until`.

use std::collections::VecDeque;
use std::sync::Arc;

use super::super::footprint::TableId;

/// Limit of the searches, of the writes, and of the pairs that one commit tests.
const USES_MAX: usize = 1024;

/// One execution of a query that finds its rows by one key of an index.
pub(crate) struct KeySearch {
    pub table: TableId,
    /// SQL that returns a row if the row with rowid `?1` has the key `?2`.
    pub match_sql: Arc<str>,
    pub key: rusqlite::types::Value,
    pub version: u64,
}

struct KeyWrite {
    table: TableId,
    /// `None` for an update or a delete, because the row's former key is gone.
    inserted: Option<i64>,
    version: u64,
}

#[derive(Default)]
pub(in crate::sqlite) struct KeyUse {
    searches: VecDeque<Arc<KeySearch>>,
    writes: VecDeque<KeyWrite>,
    forgotten_until: u64,
}

impl KeyUse {
    pub(super) fn record_search(&mut self, search: KeySearch) {
        if self.searches.len() == USES_MAX
            && let Some(oldest) = self.searches.pop_front()
        {
            self.forgotten_until = self.forgotten_until.max(oldest.version);
        }
        self.searches.push_back(Arc::new(search));
    }

    pub(in crate::sqlite) fn record_write(
        &mut self,
        table: TableId,
        inserted: Option<i64>,
        version: u64,
    ) {
        if self.writes.len() == USES_MAX
            && let Some(oldest) = self.writes.pop_front()
        {
            self.forgotten_until = self.forgotten_until.max(oldest.version);
        }
        self.writes.push_back(KeyWrite { table, inserted, version });
    }

    pub(super) fn is_complete_since(&self, snapshot: u64) -> bool {
        self.forgotten_until <= snapshot
    }

    /// Pairs the searches of the transaction of `version` with the rowids that others have inserted
    /// since its `snapshot`, and their searches with its rowids. `None` means a conflict: there are
    /// too many pairs, or a searched table had an update or a delete.
    pub(in crate::sqlite) fn pairs(
        &self,
        snapshot: u64,
        version: u64,
    ) -> Option<Vec<(Arc<KeySearch>, i64)>> {
        let recent = self.writes.iter().filter(|write| write.version > snapshot);
        let (own, others): (Vec<&KeyWrite>, Vec<&KeyWrite>) =
            recent.partition(|write| write.version == version);

        let mut pairs = Vec::new();
        for search in self.searches.iter().filter(|search| search.version > snapshot) {
            let writes = if search.version == version { &others } else { &own };
            for write in writes.iter().filter(|write| write.table == search.table) {
                pairs.push((Arc::clone(search), write.inserted?));
            }
            if pairs.len() > USES_MAX {
                return None;
            }
        }
        Some(pairs)
    }
}
