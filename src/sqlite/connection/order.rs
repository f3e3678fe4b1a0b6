//! Finds the transactions that may rely on the order of rowids.
//!
//! SQLite gives a new row the largest rowid, but a reserved number may be overtaken before its
//! COMMIT. A query that notices this gets another answer, and conflicts. A write tells nothing:
//! `(SELECT max(id) FROM t)` would silently mean another writer's row.
//!
//! *Invariant*: a transaction with such a write commits only while its rowids are the largest. The
//! test goes by words, and errs on the side of a conflict.

use std::collections::BTreeMap;
use std::sync::Arc;

use quire_base::sql;

use super::super::tokens::{is_any, tokens, unquote};
use super::targets::{Claim, Table};
use super::transcript::Step;

const DEFINITIONS: &str = "SELECT type = 'view', sql \
    FROM (SELECT * FROM main.sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema) \
    WHERE type IN ('view', 'trigger') ORDER BY 1 DESC";

/// The ways in which a statement can read a table without its name.
#[derive(Clone, Copy, Default)]
pub(super) struct Onlookers {
    has_view: bool,
    /// A trigger may compare its rowids.
    has_trigger: bool,
}

impl Onlookers {
    pub(super) fn read(raw: &rusqlite::Connection, table: &str) -> rusqlite::Result<Onlookers> {
        let (mut found, mut definitions) = (Onlookers::default(), raw.prepare(DEFINITIONS)?);
        for definition in definitions.query_map([], |row| row.try_into())? {
            let (is_view, sql): (bool, String) = definition?;
            if is_view {
                found.has_view |= mentions(&sql, table) > 0;
            } else {
                let on = tokens(&sql).skip_while(|it| !is_any(it, &["ON"])).nth(1);
                let is_on_table = on.is_some_and(|it| is_any(&unquote(it), &[table]));
                found.has_trigger |=
                    may_compare(&sql) && found.are_reached(&sql, table, is_on_table);
            }
        }
        Ok(found)
    }

    /// True when `sql` may read `table`. `is_target`: its first mention is no read.
    fn are_reached(self, sql: &str, table: &str, is_target: bool) -> bool {
        mentions(sql, table) > usize::from(is_target)
            || self.has_view && tokens(sql).any(|it| is_any(it, &["SELECT"]))
    }
}

fn may_compare(sql: &str) -> bool {
    tokens(sql).any(|it| is_any(it, &["SELECT", "<", ">", "BETWEEN"]))
}

fn mentions(sql: &str, table: &str) -> usize {
    tokens(sql).filter(|it| is_any(&unquote(it), &[table, "sqlite_sequence"])).count()
}

/// Sets [`Claim::must_be_largest`] for each step.
pub(super) fn mark_claims(steps: &mut [Step]) {
    let tables = steps.iter().filter_map(|step| Some(&step.claim.as_ref()?.table));
    let tables: BTreeMap<&str, &Arc<Table>> = tables.map(|it| (it.name.as_str(), it)).collect();
    if tables.is_empty() {
        return;
    }
    let distinct = steps.chunk_by(|a, b| a.sql == b.sql).map(|equal| &equal[0]);
    let writes: Vec<&Step> =
        distinct.filter(|step| !sql::is_read_only(&step.sql) && may_compare(&step.sql)).collect();
    let is_compared = |table: &&Arc<Table>| {
        table.onlookers.has_trigger
            || writes.iter().any(|step| {
                let is_target = step.claim.as_ref().is_some_and(|it| it.table.name == table.name);
                table.onlookers.are_reached(&step.sql, &table.name, is_target)
            })
    };
    let compared: Vec<Arc<Table>> = tables.into_values().filter(is_compared).cloned().collect();
    for Claim { table, must_be_largest, .. } in steps.iter_mut().filter_map(|it| it.claim.as_mut())
    {
        *must_be_largest |= compared.iter().any(|it| it.name == table.name);
    }
}
