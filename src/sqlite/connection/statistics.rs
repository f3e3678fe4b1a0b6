//! Lets all connections of a database plan with the statistics of its last ANALYZE. SQLite loads
//! them only with the schema, and a pooled connection may never load that again.
//!
//! The leader keeps the version of that ANALYZE in memory. A follower's connections get new
//! statistics with the next change of the schema. A new leader opens new connections.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quire_base::sql::Verb;
use rusqlite::TransactionState;

use super::super::link::PublishedDelta;
use super::super::pragma::{self, OptimizePragma};
use super::super::tokens::{tokens, unquote};
use super::{Connection, SqlError, SqlText};

const IS_SHADOW: &str = "SELECT 1 FROM pragma_table_list(?1) WHERE type = 'shadow'";
const HAS_STATISTICS: &str = "SELECT 1 FROM main.sqlite_stat1 WHERE tbl = ?1";

/// The last version of a database that may have new statistics.
#[derive(Clone, Default)]
pub(crate) struct StatisticsVersion(Arc<AtomicU64>);

#[derive(Default)]
pub(super) struct PlannerStatistics {
    analyzed: StatisticsVersion,
    /// Value of `analyzed` when the connection last loaded the statistics.
    loaded: Cell<u64>,
    /// Set from a statement that may run ANALYZE until its transaction has ended.
    may_change: Cell<bool>,
    /// Set if that statement is ANALYZE itself.
    is_explicit: Cell<bool>,
}

impl PlannerStatistics {
    pub(super) fn mark_if_analyzing(&self, sql: SqlText<'_>) {
        let is_analyze = sql.verb == Verb::Analyze;
        if is_analyze || pragma::writes(sql.text) {
            self.may_change.set(true);
            self.is_explicit.update(|was| was || is_analyze);
        }
    }
}

impl Connection {
    /// Makes the connection follow the statistics of all others that are given `analyzed`.
    pub(crate) fn with_statistics(mut self, analyzed: &StatisticsVersion) -> Connection {
        self.statistics.analyzed = analyzed.clone();
        self
    }

    /// Makes SQLite load newer statistics. Call this before anything that may take a snapshot, such
    /// as `BEGIN IMMEDIATE`: a transaction that has read or written keeps its statistics.
    pub(super) fn refresh_statistics(&self) -> Result<(), SqlError> {
        let analyzed = self.statistics.analyzed.0.load(Ordering::Relaxed);
        if analyzed != self.statistics.loaded.get()
            && !self.link.holds_version()
            && self.raw.transaction_state(None::<&str>)? == TransactionState::None
            && self.link.newest().version >= analyzed
        {
            self.forget_schema()?;
            self.statistics.loaded.set(analyzed);
        }
        Ok(())
    }

    /// Tells the other connections about an ANALYZE, once its transaction has ended.
    pub(super) fn announce_statistics(&self, published: &[PublishedDelta]) {
        let PlannerStatistics { analyzed, may_change, is_explicit, .. } = &self.statistics;
        if !may_change.get() {
            return;
        }
        match published.last() {
            Some(last) => analyzed.0.store(last.point.version, Ordering::Relaxed),
            None if !self.is_autocommit() => return,
            // `ANALYZE sqlite_schema` changes no page. It loads the statistics that were edited
            // before. Without the write slot, another ANALYZE may have announced a later version.
            None if is_explicit.get() => {
                analyzed.0.fetch_max(self.link.newest().version, Ordering::Relaxed);
            }
            None => {}
        }
        may_change.set(false);
        is_explicit.set(false);
    }

    /// Returns a `PRAGMA optimize` for all tables but the shadow tables of FTS and R-tree. Their
    /// queries rely on the default estimates.
    pub(super) fn widen_optimize(&self, sql: &str) -> Result<Option<String>, SqlError> {
        let Some(optimize) = OptimizePragma::parse(sql) else { return Ok(None) };
        self.stop.uncounted(|| self.unguarded(|| self.plan_optimize(&optimize)))
    }

    fn plan_optimize(&self, optimize: &OptimizePragma) -> Result<Option<String>, SqlError> {
        if self.raw.pragma_query_value(None, "query_only", |row| row.get(0))? {
            // A read-only connection cannot ANALYZE, so adding tables would only cause more errors.
            return Ok(None);
        }
        if optimize.only_lists() || !self.link.may_write() {
            return Ok(Some(optimize.text()));
        }

        let mut listing = self.raw.prepare(&optimize.listing())?;
        let listed = listing.query_map([], |row| row.get::<_, String>(0))?;
        let (mut shadows, mut is_idle) = (Vec::new(), true);
        for analyze in listed.collect::<Result<Vec<_>, _>>()? {
            let table = tokens(&analyze).last().map(unquote).unwrap_or_default();
            let is_shadow = self.raw.prepare_cached(IS_SHADOW)?.exists([&table])?;
            // An ANALYZE that the guard skips still removes the table's statistics.
            is_idle &= is_shadow && !self.has_statistics(&table)?;
            shadows.extend(is_shadow.then_some(table));
        }
        self.guard.skip_analysis_of(shadows);
        Ok(Some(if is_idle { optimize.idle() } else { optimize.text() }))
    }

    fn has_statistics(&self, table: &str) -> Result<bool, SqlError> {
        Ok(self.raw.table_exists(Some("main"), "sqlite_stat1")?
            && self.raw.prepare_cached(HAS_STATISTICS)?.exists([table])?)
    }
}
