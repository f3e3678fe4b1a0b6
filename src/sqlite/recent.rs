//! How the holders of the write slot have recently used a database's tables and rows.
//!
//! A concurrent transaction is *overtaken* if a higher rowid was committed before its own. Its rows
//! then seem older than rows that were committed earlier. This record tells if that can matter.
//!
//! Each use is noted with the version that its transaction would make. Uses that were rolled back
//! stay in the record.
//!
//! *Invariant*: the record may show a use that never was, but a use that it lacks is no later than
//! `unknown_until`.

use std::collections::BTreeMap;

use super::footprint::{Footprint, TableId};

/// Limit of each of the two generations of rows.
const ROWS_MAX: usize = 4096;

const TABLES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct RecentUse {
    tables: BTreeMap<TableId, TableUse>,
    rows: Rows,
    /// The rows before `rows` began, and the last version among them.
    older_rows: Rows,
    older_until: u64,
    unknown_until: u64,
}

type Rows = BTreeMap<(TableId, i64), Writes>;

#[derive(Default)]
struct TableUse {
    /// The last versions with such a use: see [`Footprint`].
    scanned: u64,
    inspected: u64,
    /// The last writer of the table, and the latest of the earlier writers of its rows.
    writes: Writes,
}

/// The versions of the last writer, and of the one before it.
#[derive(Clone, Copy, Default)]
struct Writes {
    last: u64,
    earlier: u64,
}

impl RecentUse {
    pub(super) fn note_statement(&mut self, footprint: &Footprint, version: u64) {
        for table in &footprint.scanned {
            self.table(*table, version).scanned = version;
        }
        for table in &footprint.inspected {
            self.table(*table, version).inspected = version;
        }
    }

    pub(super) fn note_row(&mut self, table: TableId, rowid: i64, version: u64) {
        if self.rows.len() >= ROWS_MAX {
            self.note_unknown(self.older_until);
            self.older_rows = std::mem::take(&mut self.rows);
            self.older_until = version;
        }

        let older = || self.older_rows.get(&(table, rowid)).copied().unwrap_or_default();
        let row = self.rows.entry((table, rowid)).or_insert_with(older);
        if row.last != version {
            *row = Writes { last: version, earlier: row.last };
        }
        let earlier = row.earlier;

        let writes = &mut self.table(table, version).writes;
        if writes.last != version {
            *writes = Writes { last: version, earlier: 0 };
        }
        writes.earlier = writes.earlier.max(earlier);
    }

    /// Notes that the transaction of this version may have used any table in any way.
    pub(super) fn note_unknown(&mut self, version: u64) {
        self.unknown_until = self.unknown_until.max(version);
    }

    fn table(&mut self, table: TableId, version: u64) -> &mut TableUse {
        if self.tables.len() >= TABLES_MAX && !self.tables.contains_key(&table) {
            self.tables.clear();
            self.note_unknown(version);
        }
        self.tables.entry(table).or_default()
    }

    /// Returns true if it can matter that the writes to `table`, by the transaction of `version`,
    /// come after the commits since its `snapshot`. The record must have its own statements, too.
    pub(super) fn shows_order(&self, table: TableId, snapshot: u64, version: u64) -> bool {
        if self.unknown_until > snapshot {
            return true;
        }
        let Some(used) = self.tables.get(&table) else { return false };

        // "The newest row" would be another one than the last that was committed.
        let is_scanned = used.scanned > snapshot;
        // The row keeps the value of this transaction, though a higher rowid says that another came
        // later. That is harmless for a sum that no writer has looked at.
        let shares_a_row = used.writes.last == version && used.writes.earlier > snapshot;
        is_scanned || (shares_a_row && used.inspected > snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A bulk insert pushes the contested row out of the record.
    #[test]
    fn a_forgotten_row_counts_as_shared() {
        let account = TableId::of("account");
        let reads = Footprint { inspected: [account].into(), ..Footprint::default() };
        for bulk in [0, 5000, 20_000] {
            let mut recent = RecentUse::default();
            recent.note_row(account, 1, 11);
            (0..bulk).for_each(|rowid| recent.note_row(TableId::of("bulk"), rowid, 12));
            recent.note_statement(&reads, 13);
            recent.note_row(account, 1, 13);
            assert!(recent.shows_order(account, 10, 13), "{bulk}");
            assert!(!recent.shows_order(account, 12, 13), "{bulk}");
        }
    }
}
