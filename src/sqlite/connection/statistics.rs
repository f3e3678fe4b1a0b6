//! Lets all connections of a database plan with the statistics of its last ANALYZE. SQLite loads
//! them only with the schema, and a pooled connection may never load that again.
//!
//! The leader notes the commit in memory. A follower's connections get new statistics with the
//! next change of the schema. A new leader opens new connections.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quire_base::sql;
use rusqlite::TransactionState;

use super::super::link::Published;
use super::super::pragma;
use super::{Connection, SqlError};

/// The last version of a database that may have new statistics.
#[derive(Clone, Default)]
pub(crate) struct Analyzed(Arc<AtomicU64>);

#[derive(Default)]
pub(super) struct Statistics {
    analyzed: Analyzed,
    /// Its value when the connection last loaded them.
    loaded: Cell<u64>,
    /// Set from a statement that may run ANALYZE until its transaction has ended.
    may_change: Cell<bool>,
}

impl Statistics {
    pub(super) fn note_statement(&self, sql: &str) {
        let is_analyze =
            sql::words(sql).next().is_some_and(|it| it.eq_ignore_ascii_case("ANALYZE"));
        if is_analyze || pragma::writes(sql) {
            self.may_change.set(true);
        }
    }
}

impl Connection {
    /// Makes the connection follow the statistics of all others that are given `analyzed`.
    pub(crate) fn planning_with(mut self, analyzed: &Analyzed) -> Connection {
        self.statistics.analyzed = analyzed.clone();
        self
    }

    /// Makes SQLite load newer statistics. Call this before anything that may take a snapshot, such
    /// as `BEGIN IMMEDIATE`: a transaction that has read or written keeps its statistics.
    pub(super) fn follow_statistics(&self) -> Result<(), SqlError> {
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
    pub(super) fn announce_statistics(&self, published: &[Published]) {
        let Statistics { analyzed, may_change, .. } = &self.statistics;
        if !may_change.get() {
            return;
        }
        if let Some(last) = published.last() {
            analyzed.0.store(last.point.version, Ordering::Relaxed);
            may_change.set(false);
        } else if self.is_autocommit() {
            // `ANALYZE sqlite_schema` changes no page. It loads the statistics that were edited
            // before. Without the write slot, another ANALYZE may have noted a later version.
            analyzed.0.fetch_max(self.link.newest().version, Ordering::Relaxed);
            may_change.set(false);
        }
    }

    /// Returns a `PRAGMA optimize` for all tables. Under `query_only`, that would only fail more often.
    pub(super) fn widen_optimize(&self, sql: &str) -> Result<Option<String>, SqlError> {
        let Some(widened) = pragma::optimize_all_tables(sql) else { return Ok(None) };
        let ask = || self.raw.pragma_query_value(None, "query_only", |row| row.get(0));
        let is_query_only: bool = self.unjudged(ask)?;
        Ok((!is_query_only).then_some(widened))
    }
}
