//! Retention of request ids. Large results are dropped first, and then the oldest ids.
//!
//! The *window* is the last [`Retention::bytes_max`] bytes, counted by `position`. A row that
//! leaves it loses its result if that is large, but still prevents a second execution.
//!
//! *Invariant*: no row is deleted before an older one, or before [`Retention::kept_at_least`].

use std::time::Duration;

use rusqlite::{OptionalExtension as _, params};

use quire_base::limits;

use super::{IdTable, NewestRow, OF_CLIENTS, OF_FOLLOWERS, OnceRequest, first, millis};
use crate::sqlite::connection::{Connection, SqlError};
use crate::sqlite::stored::{StoredResult, from_malformed};

/// Maximum number of expired rows that one request deletes. Each request also adds a row, so the
/// table can shrink only if this number exceeds 1.
const AGED_AT_ONCE: usize = 4;

/// A result up to this size is kept as long as its id.
const SMALL_BYTES_MAX: i64 = 128;

/// The rows are recounted after each such fraction of the window has been written.
const COUNTS_PER_WINDOW: i64 = 8;

const LARGE: &str = "/* quire */ SELECT position, result FROM main._quire_requests \
    WHERE position >= ?1 AND position < ?2 AND length(result) > ?3";
const REPLACE_RESULT: &str =
    "/* quire */ UPDATE main._quire_requests SET result = ?2 WHERE position = ?1";
const NTH_NEWEST: &str = "/* quire */ SELECT position FROM main._quire_requests ORDER BY position DESC LIMIT 1 OFFSET ?1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Limit of the total size of the whole results, each with [`limits::REQUEST_OVERHEAD_BYTES`].
    /// As many ids stay as there would be room for with small results.
    pub bytes_max: u64,
    /// Age below which no id is deleted, whatever `bytes_max` says.
    pub kept_at_least: Duration,
    /// Age at which a row is deleted.
    pub kept_for: Duration,
    /// The newest rows, up to this many bytes, are kept even if they are older than `kept_for`.
    pub bytes_min: u64,
}

impl Retention {
    /// Limits for the ids that followers add. A follower repeats a request within seconds. These
    /// limits also select the table of those ids, and need a [`OnceRequest::after`].
    pub(crate) const OF_FOLLOWERS: Retention = Retention {
        bytes_max: 4 << 20,
        kept_at_least: Duration::ZERO,
        kept_for: Duration::from_secs(60),
        bytes_min: 0,
    };

    /// Returns the name of the table that has these limits.
    pub(crate) fn table_name(self) -> &'static str {
        self.table().name
    }

    pub(super) fn table(self) -> &'static IdTable {
        if self == Retention::OF_FOLLOWERS { &OF_FOLLOWERS } else { &OF_CLIENTS }
    }
}

impl Default for Retention {
    fn default() -> Retention {
        Retention {
            bytes_max: limits::REQUESTS_BYTES_MAX,
            kept_at_least: limits::REQUESTS_KEPT_AT_LEAST,
            kept_for: limits::REQUESTS_KEPT_FOR,
            bytes_min: limits::REQUESTS_BYTES_MIN,
        }
    }
}

/// The oldest rows, which exceed the limit on the number of ids. That number cannot be derived from
/// positions, because they also count the bytes of dropped results.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExcessRows {
    /// End of the table when the rows were counted.
    counted_at: i64,
    /// Position of the newest such row.
    last: Option<i64>,
}

impl Connection {
    /// Removes what the row `newest` has pushed beyond the limits.
    pub(super) fn forget_old_requests(
        &self,
        retention: Retention,
        newest: &NewestRow,
    ) -> Result<(), SqlError> {
        let table = retention.table();
        let start_of =
            |bytes: u64| newest.position.min(newest.end().saturating_sub_unsigned(bytes));
        let window = start_of(retention.bytes_max);
        let is_of_follower = retention == Retention::OF_FOLLOWERS;
        if window > 0 && is_of_follower {
            self.forget(table, window - 1)?;
        } else if window > 0 {
            let before = newest.position.saturating_sub_unsigned(retention.bytes_max);
            self.drop_large_answers(before, window)?;
        }

        // No client has asked to store the results in a follower's rows, so all expired ones are
        // deleted at once. `bytes_max` bounds their number.
        let aged_max = if is_of_follower { usize::MAX } else { AGED_AT_ONCE };
        for _ in 0..aged_max {
            let Some((oldest, at)) = self.run_own_statement(table.first, first)? else { break };
            let is_older = |age: Duration| at < newest.at.saturating_sub(millis(age));
            let may_go = is_older(retention.kept_for) && oldest < start_of(retention.bytes_min)
                || is_older(retention.kept_at_least)
                    && oldest < window
                    && Some(oldest) <= self.excess(retention, newest)?.last;
            if !may_go {
                break;
            }
            self.forget(table, oldest)?;
        }
        Ok(())
    }

    /// Replaces the large answers between two positions by an error. Their ids stay, so a repeat of
    /// such a request fails, and is not executed again.
    fn drop_large_answers(&self, from: i64, until: i64) -> Result<(), SqlError> {
        let large: Vec<(i64, Vec<u8>)> = self.run_own_statement(LARGE, |statement| {
            statement.query_map([from, until, SMALL_BYTES_MAX], |row| row.try_into())?.collect()
        })?;
        for (position, result) in large {
            let fingerprint = match StoredResult::decode(&result).map_err(from_malformed)? {
                StoredResult::Statement { fingerprint, .. }
                | StoredResult::Failure { fingerprint, .. } => fingerprint,
                StoredResult::Transaction { .. } => StoredResult::OF_TRANSACTION,
            };
            let rest = StoredResult::failure(fingerprint, &OnceRequest::unstored()).encode()?;
            self.run_own_statement(REPLACE_RESULT, |it| it.execute(params![position, rest]))?;
        }
        Ok(())
    }

    /// Counts the rows, unless that was done a short while ago. An old count only keeps more rows.
    fn excess(&self, retention: Retention, newest: &NewestRow) -> Result<ExcessRows, SqlError> {
        let database = self.link.store().id();
        let known = self.requests.0.lock().get(&database).and_then(|watch| watch.excess);
        let valid_for = retention.bytes_max.cast_signed() / COUNTS_PER_WINDOW;
        if let Some(known) = known.filter(|it| newest.end() - it.counted_at <= valid_for) {
            return Ok(known);
        }

        let rows_max = (retention.bytes_max / limits::REQUEST_SMALLEST_BYTES).cast_signed();
        let last = self.run_own_statement(NTH_NEWEST, |statement| {
            statement.query_row([rows_max.max(1)], |row| row.get(0)).optional()
        })?;
        let excess = ExcessRows { counted_at: newest.end(), last };
        self.requests.0.lock().entry(database).or_default().excess = Some(excess);
        Ok(excess)
    }

    /// Deletes the rows up to `position`.
    fn forget(&self, table: &IdTable, position: i64) -> Result<(), SqlError> {
        self.run_own_statement(table.forget, |statement| statement.execute([position])).map(drop)
    }
}
