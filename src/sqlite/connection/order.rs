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

use super::super::tokens::{is_any, offset, tokens, unquote};
use super::targets::{Claim, Table};
use super::transcript::Step;

const DEFINITIONS: &str = "SELECT type, name, tbl_name, sql \
    FROM (SELECT * FROM main.sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema) \
    WHERE rootpage = 0";

/// The ways in which a statement can read one table.
pub(super) struct Onlookers {
    /// Those of the table, of its sequence, and of the views and virtual tables on it.
    names: Vec<String>,
    /// The views among them. Each may have an order of its own.
    views: Vec<String>,
    /// A trigger may compare its rowids.
    has_trigger: bool,
}

impl Onlookers {
    pub(super) fn read(raw: &rusqlite::Connection, table: &str) -> rusqlite::Result<Onlookers> {
        let mut query = raw.prepare(DEFINITIONS)?;
        let all = query.query_map([], |row| row.try_into())?;
        let all = all.collect::<Result<Vec<(String, String, String, String)>, _>>()?;
        let (triggers, mut others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|it| it.0 == "trigger");
        let names = vec![table.to_owned(), "sqlite_sequence".to_owned()];
        let mut found = Onlookers { names, views: Vec::new(), has_trigger: false };
        while let Some(at) = others.iter().position(|it| mentions(&it.3, &found.names) > 0) {
            let (kind, name, ..) = others.swap_remove(at);
            found.views.extend((kind == "view").then(|| name.clone()));
            found.names.push(name);
        }
        // A trigger on one of the views runs only for a write that names the view.
        let compares = |(_, _, on, sql): &(_, _, String, String)| {
            !found.views.contains(on) && found.are_compared(sql, is_any(on, &[table]))
        };
        found.has_trigger = triggers.iter().any(compares);
        Ok(found)
    }

    /// `is_target`: the first mention of the table is no read.
    fn are_compared(&self, sql: &str, is_target: bool) -> bool {
        (may_compare(sql) || mentions(sql, &self.views) > 0)
            && mentions(sql, &self.names) > usize::from(is_target)
    }
}

/// True if `sql` has a query, a join or a comparison of order.
fn may_compare(sql: &str) -> bool {
    let mut before = "";
    tokens(sql).any(|token| {
        let before = std::mem::replace(&mut before, token);
        let after = &sql[offset(sql, token) + token.len()..];
        match token {
            // These signs are also part of `<>`, `<<`, `>>` and `->`.
            "<" | ">" => !matches!(before, "<" | ">" | "-") && !after.starts_with(['<', '>']),
            _ if is_any(token, &["FROM"]) => !is_any(before, &["DELETE", "DISTINCT"]),
            _ => is_any(token, &["SELECT", "BETWEEN"]),
        }
    })
}

fn mentions(sql: &str, names: &[String]) -> usize {
    let is_named = |word: String| names.iter().any(|it| it.eq_ignore_ascii_case(&word));
    if names.is_empty() { 0 } else { tokens(sql).filter(|it| is_named(unquote(it))).count() }
}

/// Sets [`Claim::must_be_largest`] for each step.
pub(super) fn mark_claims(steps: &mut [Step]) {
    let tables = steps.iter().filter_map(|step| Some(&step.claim.as_ref()?.table));
    let tables: BTreeMap<&str, &Arc<Table>> = tables.map(|it| (it.name.as_str(), it)).collect();
    if tables.is_empty() {
        return;
    }
    let distinct = steps.chunk_by(|a, b| a.sql == b.sql).map(|equal| &equal[0]);
    let writes: Vec<&Step> = distinct.filter(|step| !sql::is_read_only(&step.sql)).collect();
    let is_compared = |table: &&Arc<Table>| {
        table.onlookers.has_trigger
            || writes.iter().any(|step| {
                let is_target = step.claim.as_ref().is_some_and(|it| it.table.name == table.name);
                table.onlookers.are_compared(&step.sql, is_target)
            })
    };
    let compared: Vec<Arc<Table>> = tables.into_values().filter(is_compared).cloned().collect();
    for Claim { table, must_be_largest, .. } in steps.iter_mut().filter_map(|it| it.claim.as_mut())
    {
        *must_be_largest |= compared.iter().any(|it| it.name == table.name);
    }
}
