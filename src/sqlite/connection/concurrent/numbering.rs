//! Gives the rows of an INSERT their rowids from the database's [`Rowids`].
//!
//! [`Connection::assign_rowids`] rewrites the INSERT so that it names its rowids, and reserves them.
//! Before a replay repeats the INSERT, [`Connection::check_claim`] checks that they are still free.
//!
//! Running the client's text unchanged is always safe: at worst its replay gets other rowids, and
//! conflicts. So an INSERT is rewritten only if that changes nothing but its rowids.
//!
//! *Invariant*: a number is free when its row is inserted. Otherwise REPLACE and upserts would
//! overwrite another row, and still give the same answer.

use std::sync::Arc;

use rusqlite::ffi;

use quire_base::planted::{Bug, planted};
use quire_base::sql::Verb;

use super::targets::{
    ClaimStatus, InsertTarget, NumberedInsert, RowidClaim, RowidPlan, read_target,
};
use crate::sqlite::concurrent::insert::{InsertOutline, InsertRewrite};
use crate::sqlite::concurrent::reporter::Reporter;
use crate::sqlite::concurrent::rowids::{LargestRowids, Rowids};
use crate::sqlite::connection::{
    Connection, SqlError, SqlText, Value, ValueRef, insert_bounded, with_cause,
};
use crate::sqlite::tokens::is_any;

/// Limit of the names in `Numbering::targets`.
const TARGETS_MAX: usize = 256;

/// Limits of `Numbering::plans`, and of the text of each.
const PLANS_MAX: usize = 32;
const PLAN_BYTES_MAX: usize = 2 << 10;

impl Connection {
    /// Makes the connection use `rowids`, and report its rows there.
    pub(crate) fn with_rowids(mut self, rowids: &Arc<Rowids>) -> Result<Connection, SqlError> {
        let reporter = Reporter::hook(&self.raw, self.link.clone(), rowids.clone());
        self.numbering.reporter = Some(reporter.clone());

        // SQLite has only one commit hook, so this one also does the work of `commit_veto.rs`.
        let is_vetoed = self.commit_veto.hook();
        self.raw.commit_hook(Some(move || {
            let refuses = is_vetoed();
            if !refuses {
                reporter.report_commit();
            }
            refuses
        }))?;
        Ok(self)
    }

    /// Makes the open transaction, which holds the slot, leave reserved rowids alone.
    pub(crate) fn avoid_reserved_rowids(&self) {
        self.numbering.avoids_reserved.set(true);
    }

    /// True when SQLite would choose the statement's rowids, so that a replay would get others.
    pub(crate) fn chooses_rowids(&self, sql: &str, params: &[Value]) -> bool {
        matches!(self.plan(SqlText::new(sql), params), Ok(RowidPlan::NeedsSlot))
    }

    /// Returns the statement with rowids from the counters. `None` if it should run as written.
    #[inline]
    pub(crate) fn assign_rowids(
        &self,
        sql: SqlText<'_>,
        params: &[Value],
    ) -> Result<Option<NumberedInsert>, SqlError> {
        let Some(reporter) = &self.numbering.reporter else { return Ok(None) };

        // The holder of the slot uses the counters only to avoid reserved rowids: if the database
        // makes each BEGIN concurrent, or if this transaction began as concurrent and fell back to
        // the slot.
        let spares_reserved = reporter.is_reporting()
            && (reporter.rowids.binds_slot_holders() || self.numbering.avoids_reserved.get());
        if self.link.is_private() || spares_reserved {
            self.draw_rowids(reporter, sql, params)
        } else {
            Ok(None)
        }
    }

    /// Rewrites an INSERT, and draws a rowid for each of its rows.
    fn draw_rowids(
        &self,
        reporter: &Reporter,
        sql: SqlText<'_>,
        params: &[Value],
    ) -> Result<Option<NumberedInsert>, SqlError> {
        let rowids = &reporter.rowids;
        let is_private = self.link.is_private();
        let RowidPlan::Numbered { table, sql, rows } = self.plan(sql, params)? else {
            return Ok(None);
        };
        if !is_private && !rowids.is_contended(&table.name) {
            // No rowid of this table is reserved, so SQLite's choice can harm no other transaction.
            return Ok(None);
        }

        let (rowid, sequence) = self.read_internal(|| {
            self.run_own_statement(&table.largest, |query| {
                query.query_row([], |row| row.try_into())
            })
        })?;
        let largest =
            LargestRowids { rowid, sequence, own: reporter.largest_inserted(&table.name) };

        if !is_private {
            // The holder of the slot is never replayed, so it needs no claim.
            let Some(first_rowid) = rowids.take(&table.name, largest, rows) else {
                return Ok(None);
            };
            return Ok(Some(NumberedInsert { sql, first_rowid, claim: None }));
        }

        let Some(reserved) = rowids.reserve(&table.name, largest, rows) else { return Ok(None) };
        let first_rowid = *reserved.numbers.start();
        Ok(Some(NumberedInsert { sql, first_rowid, claim: Some(RowidClaim { table, reserved }) }))
    }

    /// Checks the reserved numbers of `sql` before a replay inserts its rows. `schema_version` is a
    /// cache that the replay's calls share.
    pub(super) fn check_claim(
        &self,
        sql: SqlText<'_>,
        claim: &mut RowidClaim,
        schema_version: &mut Option<i64>,
    ) -> Result<ClaimStatus, SqlError> {
        let RowidClaim { table, reserved } = claim;
        self.before_statement(sql)?;
        if planted(Bug::RowidTaken) {
            return Ok(ClaimStatus::Largest);
        }

        // The INSERT was rewritten for one schema. With another, the rewrite may be wrong.
        if schema_version.is_none() {
            *schema_version = Some(self.read_internal(|| self.read_schema_version())?);
        }
        if *schema_version != Some(table.schema_version) {
            return Ok(ClaimStatus::Lost);
        }

        // Find the lowest stored rowid that is not below ours.
        let first = *reserved.numbers.start();
        let (next_stored, sequence): (Option<i64>, i64) = self.read_internal(|| {
            self.run_own_statement(&table.first_from, |query| {
                query.query_row([first], |row| row.try_into())
            })
        })?;

        // The counters also know of numbers that were used and deleted again. AUTOINCREMENT must
        // not reuse those.
        let is_stored = next_stored.is_some_and(|rowid| reserved.numbers.contains(&rowid));
        if is_stored || !reserved.claim(sequence) {
            return Ok(ClaimStatus::Lost);
        }

        let has_higher = next_stored.is_some() || sequence >= first;
        Ok(if has_higher { ClaimStatus::Overtaken } else { ClaimStatus::Largest })
    }

    /// Returns how the statement gets its rowids. The plan is cached until the schema changes.
    fn plan(&self, sql: SqlText<'_>, params: &[Value]) -> Result<RowidPlan, SqlError> {
        if !matches!(sql.verb, Verb::Insert | Verb::With) {
            return Ok(RowidPlan::AsWritten);
        }
        self.before_statement(sql)?;
        if sql.text.len() > PLAN_BYTES_MAX || params.len() > u128::BITS as usize {
            return self.make_plan(sql.text, params);
        }

        // A cached plan is valid only if the same parameters are NULL.
        let has_value = |it: &Value| !matches!(it.as_ref().stored(), ValueRef::Null);
        let given = params.iter().rev().fold(0, |bits, it| bits << 1 | u128::from(has_value(it)));
        let plans = &self.numbering.plans;
        if let Some((_, plan)) = plans.borrow().get(sql.text).filter(|(of, _)| *of == given) {
            return Ok(plan.clone());
        }

        let plan = self.make_plan(sql.text, params)?;
        if !self.numbering.has_uncommitted_schema.get() {
            insert_bounded(plans, PLANS_MAX, sql.text.into(), (given, plan.clone()));
        }
        Ok(plan)
    }

    /// Rewrites an INSERT so that it names its rowids, if that can change nothing else.
    fn make_plan(&self, sql: &str, params: &[Value]) -> Result<RowidPlan, SqlError> {
        let Some(insert) = InsertOutline::parse(sql) else { return Ok(RowidPlan::AsWritten) };
        if insert.schema.as_ref().is_some_and(|schema| !is_any(schema, &["main"])) {
            return Ok(RowidPlan::AsWritten);
        }

        let table = match self.target(&insert.table)? {
            InsertTarget::Table(table) => table,
            InsertTarget::OnlySqliteChooses => return Ok(RowidPlan::NeedsSlot),
            InsertTarget::WithoutRowids => return Ok(RowidPlan::AsWritten),
        };
        let (sql, rows) = match insert.rewrite(&table.layout, params) {
            InsertRewrite::Needless => return Ok(RowidPlan::AsWritten),
            InsertRewrite::Impossible => return Ok(RowidPlan::NeedsSlot),
            InsertRewrite::Done { sql, rows } => (Arc::<str>::from(sql), rows),
        };

        // Between the statement's start and a row's insert, a number can be taken: by the triggers
        // or the upsert of an earlier row, or by the triggers of a row that is replaced.
        let may_lose_number = if rows == 1 {
            table.is_in_trigger && (table.has_replace_rule || insert.has_word("REPLACE"))
        } else {
            table.is_in_trigger || insert.has_word("UPDATE")
        };
        if may_lose_number {
            return Ok(RowidPlan::NeedsSlot);
        }

        // The rewritten text can exceed a limit of SQLite that the client's text does not. Then the
        // client's text runs, and reports its own error if it has one.
        match self.with_prepared(SqlText::new(&sql), |_| Ok(())) {
            Err(error) if matches!(error.code, ffi::SQLITE_ERROR | ffi::SQLITE_TOOBIG) => {
                return Ok(RowidPlan::AsWritten);
            }
            prepared => prepared?,
        }
        Ok(RowidPlan::Numbered { table, sql, rows: i64::try_from(rows).unwrap_or(i64::MAX) })
    }

    /// Returns what the schema says about the table that an INSERT names.
    fn target(&self, name: &str) -> Result<InsertTarget, SqlError> {
        if let Some(known) = self.numbering.targets.borrow().get(name) {
            return Ok(known.clone());
        }

        let target = self.read_internal(|| {
            let version = self.read_schema_version()?;
            Ok(self.unguarded(|| read_target(&self.raw, name, version))?)
        })?;
        if !self.numbering.has_uncommitted_schema.get() {
            insert_bounded(&self.numbering.targets, TARGETS_MAX, name.to_owned(), target.clone());
        }
        Ok(target)
    }

    /// Runs an internal read before a client's statement. The read does not count against the step
    /// budget, and leaves the client's `PRAGMA defer_foreign_keys` as it is.
    pub(crate) fn read_internal<T>(
        &self,
        read: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let read = || if self.is_autocommit() { self.preserving_deferral(read) } else { read() };
        self.stop.uncounted(read).map_err(|error| with_cause(&self.link, error))
    }
}
