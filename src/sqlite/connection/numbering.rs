//! Gives the rows of an INSERT their rowids from the database's [`Rowids`].
//!
//! A statement that runs as the client wrote it is always right: at worst its replay gets other
//! rowids, and conflicts. So it is rewritten only where nothing but the numbers can differ.
//!
//! *Invariant*: a number is free when its row is inserted. Otherwise REPLACE and upserts would
//! overwrite another row, and still give the same answer.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rusqlite::ffi;

use quire_base::planted::{Bug, planted};
use quire_base::sql::Verb;

use super::super::insert::{Insert, Rewrite};
use super::super::reporter::Reporter;
use super::super::rowids::{Largest, Rowids};
use super::super::tokens::is_any;
use super::targets::{Claim, Numbered, Plan, Standing, Target, read_target};
use super::{Connection, SqlError, Value, with_cause};

impl Connection {
    /// Makes the connection use `rowids`, and report its rows there.
    pub(crate) fn counting_in(mut self, rowids: &Arc<Rowids>) -> Result<Connection, SqlError> {
        let reporter = Reporter::hook(&self.raw, self.link.clone(), rowids.clone());
        self.numbering.reporter = Some(reporter.clone());

        let refuses_commit = self.refuses_commit.clone();
        self.raw.commit_hook(Some(move || {
            let refuses = refuses_commit.load(Ordering::Relaxed);
            if !refuses {
                reporter.note_commit();
            }
            refuses
        }))?;
        Ok(self)
    }

    /// Makes the open transaction, which holds the slot, leave reserved rowids alone.
    pub(crate) fn spare_reserved_rowids(&self) {
        self.numbering.spares_reserved.set(true);
    }

    /// True when SQLite would choose the statement's rowids, so that a replay would get others.
    pub(crate) fn chooses_rowids(&self, sql: &str, params: &[Value]) -> bool {
        matches!(self.plan(sql, params), Ok(Plan::NeedsSlot))
    }

    /// Returns the statement with rowids, if it needs them.
    #[inline]
    pub(super) fn number(&self, sql: &str, params: &[Value]) -> Result<Option<Numbered>, SqlError> {
        let Some(reporter) = &self.numbering.reporter else { return Ok(None) };
        let spares_reserved = reporter.is_reporting()
            && (reporter.rowids.is_for_all() || self.numbering.spares_reserved.get());
        if self.link.is_private() || spares_reserved {
            self.number_from(reporter, sql, params)
        } else {
            Ok(None)
        }
    }

    fn number_from(
        &self,
        reporter: &Reporter,
        sql: &str,
        params: &[Value],
    ) -> Result<Option<Numbered>, SqlError> {
        let rowids = &reporter.rowids;
        let is_private = self.link.is_private();
        let Plan::Numbered { table, sql, rows } = self.plan(sql, params)? else { return Ok(None) };
        if !is_private && !rowids.is_contended(&table.name) {
            return Ok(None);
        }

        let read = |it: &mut rusqlite::Statement<'_>| it.query_row([], |row| row.try_into());
        let (rowid, sequence) = self.ask(|| self.run_own_statement(&table.largest, read))?;
        let largest = Largest { rowid, sequence, own: reporter.largest_inserted(&table.name) };
        if !is_private {
            let first = rowids.take(&table.name, largest, rows);
            return Ok(first.map(|first_rowid| Numbered { sql, first_rowid, claim: None }));
        }
        Ok(rowids.reserve(&table.name, largest, rows).map(|reserved| {
            let first_rowid = *reserved.numbers.start();
            Numbered { sql, first_rowid, claim: Some(Claim { table, reserved }) }
        }))
    }

    /// Checks the reserved numbers of `sql` before a replay inserts its rows. `schema_version` keeps
    /// that version for the replay's later claims.
    pub(super) fn claim(
        &self,
        sql: &str,
        claim: &mut Claim,
        schema_version: &mut Option<i64>,
    ) -> Result<Standing, SqlError> {
        let Claim { table, reserved } = claim;
        self.before_statement(sql)?;
        if planted(Bug::RowidTaken) {
            return Ok(Standing::Largest);
        }
        if schema_version.is_none() {
            *schema_version = Some(self.ask(|| self.read_schema_version())?);
        }
        if *schema_version != Some(table.schema_version) {
            return Ok(Standing::Lost);
        }

        let first = *reserved.numbers.start();
        let read = |it: &mut rusqlite::Statement<'_>| it.query_row([first], |row| row.try_into());
        let (next_stored, sequence): (Option<i64>, i64) =
            self.ask(|| self.run_own_statement(&table.first_from, read))?;
        let is_taken = next_stored.is_some_and(|rowid| reserved.numbers.contains(&rowid));
        Ok(if is_taken || !reserved.claim(sequence) {
            Standing::Lost
        } else if next_stored.is_some() || sequence >= first {
            Standing::Overtaken
        } else {
            Standing::Largest
        })
    }

    fn plan(&self, sql: &str, params: &[Value]) -> Result<Plan, SqlError> {
        if !matches!(Verb::of(sql), Verb::Insert | Verb::With) {
            return Ok(Plan::AsWritten);
        }
        self.before_statement(sql)?;
        self.numbering.plan(sql, params, || self.make_plan(sql, params))
    }

    fn make_plan(&self, sql: &str, params: &[Value]) -> Result<Plan, SqlError> {
        let Some(insert) = Insert::parse(sql) else { return Ok(Plan::AsWritten) };
        if insert.schema.as_ref().is_some_and(|schema| !is_any(schema, &["main"])) {
            return Ok(Plan::AsWritten);
        }
        let table = match self.target(&insert.table)? {
            Target::Table(table) => table,
            Target::Closed => return Ok(Plan::NeedsSlot),
            Target::WithoutRowids => return Ok(Plan::AsWritten),
        };
        let (sql, rows) = match insert.rewrite(&table.layout, params) {
            Rewrite::Needless => return Ok(Plan::AsWritten),
            Rewrite::Impossible => return Ok(Plan::NeedsSlot),
            Rewrite::Done { sql, rows } => (Arc::<str>::from(sql), rows),
        };
        // Between the statement's start and a row's insert, a number can be taken: by the triggers
        // or the upsert of an earlier row, or by the triggers of a row that is replaced.
        let may_lose_number = match rows {
            1 => table.is_in_trigger && (table.has_replace_rule || insert.has_word("REPLACE")),
            _ => table.is_in_trigger || insert.has_word("UPDATE"),
        };
        if may_lose_number {
            return Ok(Plan::NeedsSlot);
        }

        // The new text is longer, deeper and wider, so it can pass a limit of SQLite that the
        // client's text keeps. If that is wrong too, it gets its own error.
        match self.with_prepared(&sql, |_| Ok(())) {
            Err(error) if matches!(error.code, ffi::SQLITE_ERROR | ffi::SQLITE_TOOBIG) => {
                return Ok(Plan::AsWritten);
            }
            prepared => prepared?,
        }
        Ok(Plan::Numbered { table, sql, rows: i64::try_from(rows).unwrap_or(i64::MAX) })
    }

    fn target(&self, name: &str) -> Result<Target, SqlError> {
        let read = || {
            let version = self.read_schema_version()?;
            Ok(self.unjudged(|| read_target(&self.raw, name, version))?)
        };
        self.numbering.target(name, || self.ask(read))
    }

    /// Runs a read of the node before a client's statement.
    pub(super) fn ask<T>(&self, read: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
        let read = || if self.is_autocommit() { self.keeping_deferral(read) } else { read() };
        self.stop.uncounted(read).map_err(|error| with_cause(&self.link, error))
    }
}
