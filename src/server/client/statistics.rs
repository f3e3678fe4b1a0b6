//! The totals of each statement, for `quire statements`. They are kept in this member's memory.
//!
//! *Invariant*: a text is kept only with its literals redacted, and only once SQLite has run it. In
//! invalid SQL, a value may lack its quotes, and escape the redaction.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::member::session::{StatementCost, shape_of};
use crate::sqlite::BatchStatement;
use quire_base::sql::redact::redact;
use quire_base::{Clock, DatabaseId};
use quire_cli::api::answers::StatementTotals;

/// Limit of the statements of all databases together.
const STATEMENTS_MAX: usize = 2000;

/// Limit of [`TotalsTable::by_shape`].
const SHAPES_MAX: usize = 4 * STATEMENTS_MAX;

/// Texts are compared only by this many of their first bytes.
const READ_BYTES_MAX: usize = 16 << 10;

/// A longer text is shown without its middle.
const SHOWN_BYTES_MAX: usize = 1000;

const NEVER_SUCCEEDED: &str = "(statements that have not succeeded before)";

/// A database, and a hash of a text.
type Key = (DatabaseId, u64);

/// Measurements of one request, or of one further slice of its rows.
#[derive(Clone, Copy, Default)]
pub(super) struct CallSample {
    pub time: Duration,
    pub rows_returned: u64,
    pub has_failed: bool,
    pub usage: StatementCost,
}

/// A call that is counted. Its later slices are added to the same totals.
#[derive(Clone, Copy)]
pub(super) struct CountedCall {
    key: Key,
    has_scanned: bool,
}

impl CallSample {
    fn add_to(&self, totals: &mut StatementTotals) {
        totals.errors += u64::from(self.has_failed);
        totals.time += self.time;
        totals.rows_returned += self.rows_returned;
        totals.rows_changed += self.usage.rows_changed;
        totals.full_scans += u64::from(self.usage.has_scanned);
        totals.conflicts += u64::from(self.usage.has_conflicted);
        if let Some(wait) = self.usage.slot_wait {
            totals.slot_waits += 1;
            totals.slot_wait += wait;
        }
    }
}

#[derive(Default)]
struct TotalsTable {
    /// By the hash of the text without its values.
    totals: BTreeMap<Key, StatementTotals>,
    /// The key of `totals` for each known [shape](shape_of). A shape is much cheaper to compute.
    by_shape: BTreeMap<Key, Key>,
}

impl TotalsTable {
    /// Adds a call to the totals of `key`. Returns `None` if it has none.
    fn count(&mut self, key: Key, sample: &CallSample) -> Option<CountedCall> {
        let totals = self.totals.get_mut(&key)?;
        totals.calls += 1;
        sample.add_to(totals);
        Some(CountedCall { key, has_scanned: sample.usage.has_scanned })
    }

    /// Evicts the quarter of the statements with the least total time.
    fn make_room(&mut self) {
        let mut by_time: Vec<_> = self.totals.iter().map(|(key, it)| (it.time, *key)).collect();
        by_time.sort_unstable();
        for (_, key) in by_time.iter().take(STATEMENTS_MAX / 4) {
            self.totals.remove(key);
        }
    }
}

pub(crate) struct StatementStatistics {
    table: Mutex<TotalsTable>,
    clock: Arc<dyn Clock>,
}

impl StatementStatistics {
    pub(super) fn new(clock: Arc<dyn Clock>) -> StatementStatistics {
        StatementStatistics { table: Mutex::default(), clock }
    }

    pub(super) fn count(
        &self,
        database: DatabaseId,
        sql: &str,
        sample: &CallSample,
    ) -> Option<CountedCall> {
        let sql = &sql[..sql.floor_char_boundary(READ_BYTES_MAX)];
        let shape = (database, shape_of(sql));
        let known = {
            let mut table = self.table.lock();
            table.by_shape.get(&shape).copied().and_then(|key| table.count(key, sample))
        };
        known.or_else(|| self.count_new_shape(shape, &redact(sql), sample))
    }

    #[cold]
    fn count_new_shape(&self, shape: Key, text: &str, sample: &CallSample) -> Option<CountedCall> {
        // Clients send an empty text to read `last_insert_rowid()` and `changes()`.
        if text.is_empty() {
            return None;
        }
        let key_of = |text: &str| (shape.0, xxh3_64(text.to_ascii_lowercase().as_bytes()));
        let own_key = key_of(text);
        let mut table = self.table.lock();
        // Only a text that SQLite has accepted is kept. That includes a COMMIT with a conflict.
        let is_understood = !sample.has_failed || sample.usage.has_conflicted && text == "COMMIT";
        let (key, text) = if is_understood || table.totals.contains_key(&own_key) {
            if table.by_shape.len() >= SHAPES_MAX {
                table.by_shape.clear();
            }
            table.by_shape.insert(shape, own_key);
            (own_key, text)
        } else {
            (key_of(NEVER_SUCCEEDED), NEVER_SUCCEEDED)
        };

        if !table.totals.contains_key(&key) {
            if table.totals.len() >= STATEMENTS_MAX {
                table.make_room();
            }
            let since = self.clock.unix().as_secs();
            table.totals.insert(
                key,
                StatementTotals { statement: shown(text), since, ..StatementTotals::default() },
            );
        }
        table.count(key, sample)
    }

    pub(super) fn add_slice(&self, call: &mut CountedCall, mut sample: CallSample) {
        sample.usage.has_scanned &= !call.has_scanned;
        call.has_scanned |= sample.usage.has_scanned;
        if let Some(totals) = self.table.lock().totals.get_mut(&call.key) {
            sample.add_to(totals);
        }
    }

    /// Returns the statements of a database, first those that have taken the most time.
    pub(crate) fn list(&self, database: DatabaseId) -> Vec<StatementTotals> {
        let keys = (database, 0)..=(database, u64::MAX);
        let mut all: Vec<StatementTotals> =
            self.table.lock().totals.range(keys).map(|(_, totals)| totals.clone()).collect();
        all.sort_by_key(|totals| std::cmp::Reverse(totals.time));
        all
    }

    pub(crate) fn reset(&self, database: DatabaseId) {
        self.table.lock().totals.retain(|(of, _), _| *of != database);
    }
}

/// Returns a batch as a script, as far as [`StatementStatistics::count`] reads it.
pub(super) fn text_of_batch(statements: &[BatchStatement]) -> String {
    let mut script = String::new();
    for same in statements.chunk_by(|one, next| one.sql == next.sql) {
        let sql = &same[0].sql;
        script.push_str(&sql[..sql.floor_char_boundary(READ_BYTES_MAX)]);
        // An unclosed comment could end inside a later string, whose rest would escape redaction.
        let has_open_comment = sql.contains("/*") && quire_base::sql::check_script(sql).is_err();
        if script.len() >= READ_BYTES_MAX || sql.len() > READ_BYTES_MAX || has_open_comment {
            break;
        }
        script.push_str("\n;");
    }
    script
}

/// Cuts out the middle of a long text. Its end says more than its list of columns.
fn shown(text: &str) -> String {
    if text.len() <= SHOWN_BYTES_MAX {
        return text.to_owned();
    }
    let start = &text[..text.floor_char_boundary(SHOWN_BYTES_MAX / 2)];
    let end = &text[text.ceil_char_boundary(text.len() - SHOWN_BYTES_MAX / 2)..];
    format!("{start} .. {end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Stopped;

    impl Clock for Stopped {
        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }
        fn unix(&self) -> Duration {
            Duration::ZERO
        }
    }

    /// A program makes up a new name in each query.
    #[test]
    fn a_flood_of_texts_is_bounded_and_leaves_the_costly_ones() {
        let statistics = StatementStatistics::new(Arc::new(Stopped));
        let slow = CallSample { time: Duration::from_secs(1), ..CallSample::default() };
        statistics.count(1, &format!("SELECT {} FROM t", "é".repeat(2000)), &slow);
        for number in 0..SHAPES_MAX + 10 {
            statistics.count(2, &format!("SELECT c{number}"), &CallSample::default());
        }

        let [kept] = &statistics.list(1)[..] else { panic!("the costly statement is gone") };
        assert!(kept.statement.ends_with("é FROM t") && kept.statement.len() <= 1004);
        let table = statistics.table.lock();
        assert!(table.totals.len() <= STATEMENTS_MAX && table.by_shape.len() <= SHAPES_MAX);
    }

    #[test]
    fn an_open_comment_in_a_batch_uncovers_no_string() {
        let batch = ["SELECT a /* open", "SELECT '*/ secret'"].map(|sql| BatchStatement {
            sql: sql.to_owned(),
            params: Vec::new(),
            changes: None,
            may_return: true,
        });
        assert_eq!(redact(&text_of_batch(&batch)), "SELECT a");
    }
}
