//! How the holders of the write slot have recently used a database's tables and rows.
//!
//! A concurrent transaction is *overtaken* if a higher rowid was committed before its own. Its rows
//! then seem older than rows that were committed earlier. The same holds if it keeps a timestamp
//! from before that commit. This record shows whether the order can matter.
//!
//! Each use is recorded with the version that its transaction would make. Uses that were rolled
//! back stay in the record.
//!
//! *Invariant*: the record may have false positives. A use that is missing from it has a version of
//! at most `unknown_until`.

mod keys;

use std::collections::BTreeMap;

use super::footprint::{Footprint, Rowid, TableId};
use crate::sqlite::{Value, ValueRef};
pub(crate) use keys::KeySearch;
use keys::KeyUse;

/// Size limit of `rows` and of `older_rows`.
const ROWS_MAX: usize = 4096;

const TABLES_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct RecentUse {
    tables: BTreeMap<TableId, TableUse>,
    rows: Rows,
    /// The previous generation of `rows`. `older_until` is the last version in it.
    older_rows: Rows,
    older_until: u64,
    unknown_until: u64,
    pub keys: KeyUse,
    /// The writers that may have read the clock.
    clock: Uses,
    /// The table and the version of the last statement, if it is an addition (`SET n = n + 1`) that
    /// has changed no row so far.
    unmatched_addition: Option<(TableId, u64)>,
}

type Rows = BTreeMap<(TableId, i64), RowUse>;

#[derive(Clone, Copy, Default)]
struct RowUse {
    reads: Uses,
    writes: Uses,
}

#[derive(Default)]
struct TableUse {
    /// The last version that has [scanned](Footprint::scanned) the table.
    scanned: u64,
    /// The last version with a [keyed](Footprint::keyed) query, which `scanned` leaves out.
    searched: u64,
    /// The versions with a statement that can change the table.
    writes: Uses,
    /// The last version that has changed rows of the table.
    writer: u64,
    /// The last other version that has read such a row, or has changed one that `writer` has read.
    contender: u64,
}

/// The versions of the last two transactions with some kind of use.
#[derive(Clone, Copy, Default)]
struct Uses {
    last: u64,
    earlier: u64,
}

impl Uses {
    fn record(&mut self, version: u64) {
        if self.last != version {
            *self = Uses { last: version, earlier: self.last };
        }
    }

    /// Returns the last use by another transaction than that of `version`.
    fn other_than(self, version: u64) -> u64 {
        if self.last == version { self.earlier } else { self.last }
    }
}

impl RecentUse {
    pub(crate) fn record_statement(
        &mut self,
        footprint: &Footprint,
        params: &[Value],
        version: u64,
    ) {
        // An addition that has found no row may have missed one that an overtaken transaction
        // inserts.
        if let Some((table, version)) = self.unmatched_addition {
            self.table(table, version).scanned = version;
        }
        self.unmatched_addition = footprint.incremented.map(|table| (table, version));

        if footprint.may_read_clock {
            self.clock.record(version);
        }
        for table in &footprint.written {
            self.table(*table, version).writes.record(version);
        }
        if footprint.has_hidden_effects {
            // A DELETE of all rows shows only as a scan.
            let changed =
                if footprint.written.is_empty() { &footprint.scanned } else { &footprint.written };
            for table in changed {
                self.keys.record_write(*table, None, version);
            }
        }
        if let Some(search) = search_of(footprint, params, version) {
            self.table(search.table, version).searched = version;
            return self.keys.record_search(search);
        }
        for (table, rowid) in reads_of(footprint, params) {
            match rowid {
                Some(rowid) => self.record_read(table, rowid, version),
                None => self.table(table, version).scanned = version,
            }
        }
    }

    /// Records that a row was read or overwritten.
    pub(super) fn record_read(&mut self, table: TableId, rowid: i64, version: u64) {
        self.record_row(table, rowid, version, |row| &mut row.reads);
    }

    pub(super) fn record_write(&mut self, table: TableId, rowid: i64, version: u64) {
        if self.unmatched_addition == Some((table, version)) {
            self.unmatched_addition = None;
        }
        self.record_row(table, rowid, version, |row| &mut row.writes);
    }

    /// Records that the transaction of this version may have used any table in any way.
    pub(super) fn record_unknown(&mut self, version: u64) {
        self.unknown_until = self.unknown_until.max(version);
    }

    fn record_row(
        &mut self,
        table: TableId,
        rowid: i64,
        version: u64,
        kind: fn(&mut RowUse) -> &mut Uses,
    ) {
        if self.rows.len() >= ROWS_MAX {
            self.record_unknown(self.older_until);
            self.older_rows = std::mem::take(&mut self.rows);
            self.older_until = version;
        }
        let older = || self.older_rows.get(&(table, rowid)).copied().unwrap_or_default();
        let row = self.rows.entry((table, rowid)).or_insert_with(older);
        kind(row).record(version);
        let RowUse { reads, writes } = *row;
        if writes.last != version {
            return;
        }

        // Two additions to a value that neither transaction reads are no conflict.
        let seen_writer = if reads.last == version { writes.earlier } else { 0 };
        let contender = reads.other_than(version).max(seen_writer);
        let used = self.table(table, version);
        used.contender =
            if used.writer == version { used.contender.max(contender) } else { contender };
        used.writer = version;
    }

    fn table(&mut self, table: TableId, version: u64) -> &mut TableUse {
        if self.tables.len() >= TABLES_MAX && !self.tables.contains_key(&table) {
            self.tables.clear();
            self.record_unknown(version);
        }
        self.tables.entry(table).or_default()
    }

    /// True if another writer than that of `version` may have read the clock since `snapshot`.
    pub(crate) fn has_read_clock(&self, snapshot: u64, version: u64) -> bool {
        self.unknown_until.max(self.clock.other_than(version)) > snapshot
    }

    /// Returns true if it can matter that this statement, of the transaction of `version`, comes
    /// after the commits since its `snapshot`. The record must have its own statements, too. The
    /// caller must also test the [pairs](KeyUse::pairs) of keyed queries.
    pub(crate) fn order_matters(
        &self,
        footprint: &Footprint,
        params: &[Value],
        snapshot: u64,
        version: u64,
    ) -> bool {
        if self.keys.is_complete_since(snapshot) && search_of(footprint, params, version).is_some()
        {
            return false;
        }

        // A value may have changed and changed back. The transaction's rowids may lie in between.
        let was_changed = |(table, rowid)| self.writes(table, rowid).other_than(version) > snapshot;
        footprint.has_hidden_effects
            || reads_of(footprint, params).any(was_changed)
            || footprint.written.iter().any(|table| self.shows_order(*table, snapshot, version))
    }

    /// Returns the writes to one row, or to any row of the table.
    fn writes(&self, table: TableId, rowid: Option<i64>) -> Uses {
        let Some(rowid) = rowid else {
            return self.tables.get(&table).map(|used| used.writes).unwrap_or_default();
        };
        let row = self.rows.get(&(table, rowid)).or_else(|| self.older_rows.get(&(table, rowid)));
        row.map(|used| used.writes).unwrap_or_default()
    }

    /// True if the writes to `table` can show that the transaction of `version` was overtaken.
    fn shows_order(&self, table: TableId, snapshot: u64, version: u64) -> bool {
        if self.unknown_until > snapshot {
            return true;
        }
        let Some(used) = self.tables.get(&table) else { return false };

        // A scan for the newest row would not find the row that was committed last.
        let is_scanned = used.scanned > snapshot
            || used.searched > snapshot && !self.keys.is_complete_since(snapshot);
        // One transaction has seen a row that the other has changed, but in the opposite order.
        let shares_a_row = used.writer == version && used.contender > snapshot;
        is_scanned || shares_a_row
    }
}

fn search_of(footprint: &Footprint, params: &[Value], version: u64) -> Option<KeySearch> {
    let keyed = footprint.keyed.as_ref()?;
    Some(KeySearch {
        table: keyed.table,
        match_sql: keyed.match_sql.clone(),
        key: keyed.key(params)?,
        version,
    })
}

/// Returns the rows that a statement reads or overwrites. `None` stands for any row of the table.
fn reads_of(
    footprint: &Footprint,
    params: &[Value],
) -> impl Iterator<Item = (TableId, Option<i64>)> {
    let looked_up = footprint.looked_up.iter().filter_map(move |(table, rowid)| match *rowid {
        Rowid::Literal(rowid) => Some((*table, Some(rowid))),
        Rowid::Parameter(number) => Some((*table, integer(params, number))),
        // No other transaction can have used that row.
        Rowid::LastInserted => None,
    });
    footprint.scanned.iter().map(|table| (*table, None)).chain(looked_up)
}

/// Returns the parameter with this number, if it is an integer.
fn integer(params: &[Value], number: i64) -> Option<i64> {
    let at = usize::try_from(number).ok()?.checked_sub(1)?;
    match params.get(at)?.as_ref().stored() {
        ValueRef::Integer(integer) => Some(integer),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A bulk insert evicts a row that two transactions use.
    #[test]
    fn a_forgotten_row_counts_as_shared() {
        let account = TableId::of("account");
        let reads =
            Footprint { looked_up: vec![(account, Rowid::Literal(1))], ..Footprint::default() };
        for bulk in [0, 5000, 20_000] {
            let mut recent = RecentUse::default();
            recent.record_write(account, 1, 11);
            (0..bulk).for_each(|rowid| recent.record_write(TableId::of("bulk"), rowid, 12));
            recent.record_statement(&reads, &[], 13);
            recent.record_write(account, 1, 13);
            assert!(recent.shows_order(account, 10, 13), "{bulk}");
            assert!(!recent.shows_order(account, 12, 13), "{bulk}");
        }
    }
}
