//! Finds the transactions for which the order of rowids matters.
//!
//! SQLite gives a new row the largest rowid, but a reserved number may be *overtaken*: a higher one
//! is committed first. Equal answers in the replay do not prove that this is harmless: a balance
//! can return to its old value, and a write with a subquery tells the client nothing. So each
//! holder of the slot reports the [`Footprint`] of its statements (how they use each table), and
//! [`RecentUse`] decides if the order matters.
//!
//! *Invariant*: an overtaken transaction commits only if neither it nor a writer that overtook it
//! can have noticed. The test errs on the side of a conflict.
//!
//! [`RecentUse`]: crate::sqlite::concurrent::recent::RecentUse

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use rusqlite::config::DbConfig;
use rusqlite::ffi;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use quire_base::sql::Verb;

use super::transcript::Transcript;
use crate::sqlite::concurrent::footprint::{Footprint, Roots};
use crate::sqlite::concurrent::recent::KeySearch;
use crate::sqlite::connection::{Connection, SqlError, SqlText, Value, insert_bounded};

/// Limit of [`Footprints::known`].
const FOOTPRINTS_MAX: usize = 128;

/// The footprints that a connection has read with the present schema.
#[derive(Default)]
pub(crate) struct Footprints {
    roots: RefCell<Option<Roots>>,
    /// By the hash of the statement's text.
    known: RefCell<BTreeMap<u128, Option<Arc<Footprint>>>>,
}

impl Footprints {
    /// Forgets all footprints, because the schema has changed.
    pub(crate) fn forget(&self) {
        self.roots.take();
        self.known.take();
    }

    /// Reads the footprint from the program that SQLite compiles for `sql`.
    fn read(&self, raw: &rusqlite::Connection, sql: &str) -> rusqlite::Result<Option<Footprint>> {
        let mut roots = self.roots.borrow_mut();
        let roots = match &mut *roots {
            Some(roots) => roots,
            None => roots.insert(Roots::read(raw)?),
        };
        Footprint::read(raw, roots, sql)
    }
}

/// True for the statements that read or change rows.
fn uses_rows(sql: SqlText<'_>) -> bool {
    sql.verb == Verb::Select || sql.verb.counts_changes()
}

/// True if, in any pair, the row with that rowid has the key that was searched for.
fn finds_any(
    raw: &rusqlite::Connection,
    pairs: &[(Arc<KeySearch>, i64)],
) -> rusqlite::Result<bool> {
    for alike in pairs.chunk_by(|(one, _), (next, _)| one.match_sql == next.match_sql) {
        let Some((first, _)) = alike.first() else { continue };
        let mut test = raw.prepare(&first.match_sql)?;
        for (search, rowid) in alike {
            if test.exists((*rowid, &search.key))? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Connection {
    /// Reports a client's statement before it runs, if its transaction may overtake another.
    #[inline]
    pub(crate) fn report_statement(
        &self,
        sql: SqlText<'_>,
        params: &[Value],
    ) -> Result<(), SqlError> {
        let Some(reporter) = &self.numbering.reporter else { return Ok(()) };

        // A statement outside of a transaction and without the slot leads to no commit.
        if self.is_autocommit() && !self.link.may_write() {
            return Ok(());
        }
        // `CREATE TEMP TABLE .. AS SELECT` reads rows too, but has no footprint.
        if !uses_rows(sql) && sql.verb != Verb::Create {
            return Ok(());
        }

        // A statement that is reported without a footprint counts as using every table.
        let is_known = reporter.is_reporting() && uses_rows(sql);
        let footprint = if is_known { self.footprint(sql.text)? } else { None };
        reporter.report_statement(footprint.as_deref(), params);
        Ok(())
    }

    /// True if another writer may have used a later time than the transaction that is replayed.
    pub(super) fn is_behind_clock(&self, transcript: &Transcript) -> bool {
        let Some(reporter) = &self.numbering.reporter else { return true };
        let Some(snapshot) = transcript.snapshot else { return true };
        let version = reporter.next_version();
        reporter.rowids.recent().has_read_clock(snapshot, version)
    }

    /// Returns true if the transaction must not commit with rowids or times that make it seem
    /// earlier than the last commits. It has just been replayed.
    pub(super) fn order_matters(&self, transcript: &Transcript) -> Result<bool, SqlError> {
        // Wherever something is unknown, the answer is true: a needless conflict loses no data.
        let Some(reporter) = &self.numbering.reporter else { return Ok(true) };
        let Some(snapshot) = transcript.snapshot else { return Ok(true) };

        let version = reporter.next_version();
        for step in transcript.steps.iter().filter(|step| uses_rows(SqlText::new(&step.sql))) {
            let Some(footprint) = self.footprint(&step.sql)? else { return Ok(true) };
            if reporter.rowids.recent().order_matters(&footprint, &step.params, snapshot, version) {
                return Ok(true);
            }
        }

        let pairs = reporter.rowids.recent().keys.pairs(snapshot, version);
        let Some(pairs) = pairs else { return Ok(true) };
        match self.read_internal(|| Ok(self.unguarded(|| finds_any(&self.raw, &pairs))?)) {
            // The table or its column has been renamed meanwhile.
            Err(error) if error.code == ffi::SQLITE_ERROR => Ok(true),
            found => found,
        }
    }

    /// Returns the footprint of `sql`, or `None` if the statement may use any table in any way.
    pub(crate) fn footprint(&self, sql: &str) -> Result<Option<Arc<Footprint>>, SqlError> {
        if self.numbering.has_uncommitted_schema.get() {
            // A rollback could bring back the old schema, and make a cached footprint wrong.
            return Ok(None);
        }

        // With foreign keys, a program also has their checks and actions.
        let has_foreign_keys = self.raw.db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY)?;
        let hash = xxh3_128_with_seed(sql.as_bytes(), has_foreign_keys.into());
        let footprints = &self.numbering.footprints;
        if let Some(known) = footprints.known.borrow().get(&hash) {
            return Ok(known.clone());
        }

        // The EXPLAIN of a write sets `changes()` to 0.
        let counters = self.counters();
        let read = self.read_internal(|| Ok(self.unguarded(|| footprints.read(&self.raw, sql))?));
        self.set_counters(&counters);
        let footprint = match read {
            Err(error) if error.code == ffi::SQLITE_ERROR => None,
            read => read?.map(Arc::new),
        };

        insert_bounded(&footprints.known, FOOTPRINTS_MAX, hash, footprint.clone());
        Ok(footprint)
    }
}
