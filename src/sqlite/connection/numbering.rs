//! Gives the rows of an INSERT their rowids from the database's [`Rowids`].
//!
//! A statement that runs as the client wrote it is always right: at worst its replay gets other
//! rowids, and conflicts. So it is rewritten only where nothing but the numbers can differ.
//!
//! *Invariant*: a number is free when its row is inserted. Otherwise REPLACE and upserts would
//! overwrite another row, and still give the same answer.

use std::sync::Arc;

use quire_base::planted::{Bug, planted};
use quire_base::sql::Verb;

use super::super::insert::{Insert, Rewrite};
use super::super::rowids::{Largest, Reporter, Rowids};
use super::super::tokens::is_any;
use super::targets::{Claim, Numbered, Plan, Target, read_target};
use super::{Connection, SqlError, Value, with_cause};

impl Connection {
    /// Makes the connection use `rowids`, and report its rows there.
    pub(crate) fn counting_in(mut self, rowids: &Arc<Rowids>) -> Connection {
        self.numbering.reporter =
            Some(Reporter::hook(&self.raw, self.link.clone(), rowids.clone()));
        self
    }

    /// True when SQLite would choose the statement's rowids, so that a replay would get others.
    pub(crate) fn chooses_rowids(&self, sql: &str, params: &[Value]) -> bool {
        matches!(self.plan(sql, params), Ok(Plan::NeedsSlot))
    }

    /// Returns the statement with rowids, if it needs them.
    #[inline]
    pub(super) fn number(&self, sql: &str, params: &[Value]) -> Result<Option<Numbered>, SqlError> {
        match &self.numbering.reporter {
            Some(it)
                if self.link.is_private() || it.rowids.concern_all() && self.link.may_write() =>
            {
                self.number_from(&it.rowids, sql, params)
            }
            _ => Ok(None),
        }
    }

    fn number_from(
        &self,
        rowids: &Arc<Rowids>,
        sql: &str,
        params: &[Value],
    ) -> Result<Option<Numbered>, SqlError> {
        let is_private = self.link.is_private();
        let Plan::Numbered { table, sql, rows } = self.plan(sql, params)? else { return Ok(None) };
        if !is_private && !rowids.is_contended(&table.name) {
            return Ok(None);
        }
        let read =
            |row: &rusqlite::Row<'_>| Ok(Largest { rowid: row.get(0)?, sequence: row.get(1)? });
        let largest =
            self.ask(|| self.run_own_statement(&table.largest, |it| it.query_row([], read)))?;
        if !is_private {
            let first = rowids.take(&table.name, largest, rows);
            return Ok(first.map(|first_rowid| Numbered { sql, first_rowid, claim: None }));
        }
        Ok(rowids.reserve(&table.name, largest, rows).map(|reserved| {
            let first_rowid = *reserved.numbers.start();
            Numbered {
                sql,
                first_rowid,
                claim: Some(Claim { table, reserved, must_be_largest: false }),
            }
        }))
    }

    /// Returns true if a replay may insert the rows of `sql` with their reserved numbers now.
    /// `schema_version` keeps that version for the replay's later claims.
    pub(super) fn claim(
        &self,
        sql: &str,
        claim: &mut Claim,
        schema_version: &mut Option<i64>,
    ) -> Result<bool, SqlError> {
        let Claim { table, reserved, must_be_largest } = claim;
        self.before_statement(sql)?;
        if planted(Bug::RowidTaken) {
            return Ok(true);
        }
        if schema_version.is_none() {
            *schema_version = Some(self.ask(|| self.read_schema_version())?);
        }
        if *schema_version != Some(table.schema_version) {
            return Ok(false);
        }
        let (first, last) = reserved.numbers.clone().into_inner();
        let numbers = [first, if *must_be_largest { i64::MAX } else { last }];
        let read = |it: &mut rusqlite::Statement<'_>| it.query_row(numbers, |row| row.try_into());
        let (is_taken, sequence): (bool, i64) =
            self.ask(|| self.run_own_statement(&table.within, read))?;
        Ok(!(is_taken || *must_be_largest && sequence >= first) && reserved.claim(sequence))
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
            Rewrite::Done { sql, rows } => (sql.into(), rows),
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
    fn ask<T>(&self, read: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
        let read = || if self.is_autocommit() { self.keeping_deferral(read) } else { read() };
        self.stop.uncounted(read).map_err(|error| with_cause(&self.link, error))
    }
}
