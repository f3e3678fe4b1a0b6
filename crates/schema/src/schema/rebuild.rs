//! Finds the rebuilds of tables in an SQL file.
//!
//! A *rebuild* copies a table, drops it, and gives its name to the copy. With foreign keys on, the
//! DROP TABLE fires the ON DELETE actions of all child rows. Alembic writes rebuilds without
//! `PRAGMA foreign_keys = OFF`, and drizzle-kit writes that only for the first table of a file.
//!
//! *Invariant*: this module does no I/O.

use std::ops::RangeBounds;

use crate::statement::{self, Use};
use quire_client::sql;

/// Most uses of tables that [`rebuilt_tables`] compares, each with the others.
const USES_MAX: usize = 1000;

/// Returns the tables that these statements rebuild, unless they also save and restore other rows.
#[doc(hidden)]
pub fn rebuilt_tables(statements: &[&str]) -> Vec<String> {
    let all = Rebuilds::of(statements.iter().copied());
    let numbers = all.0.iter().map(|it| it.0).filter(|_| all.0.len() <= USES_MAX);
    let dropped = numbers.filter_map(|at| Some((at, all.dropped_by(at)?)));
    let lasting = dropped.filter(|&(at, table)| !all.has(at + 1.., Use::Drop, table));
    lasting.filter(|it| !all.refills(it.0, |_| true)).map(|it| it.1.to_owned()).collect()
}

/// Uses of tables in a file, each with the number of its statement.
pub(super) struct Rebuilds<'a>(Vec<(usize, Use, &'a str)>);

impl<'a> Rebuilds<'a> {
    pub(super) fn of(statements: impl Iterator<Item = &'a str>) -> Rebuilds<'a> {
        let mut uses = Vec::new();
        for (number, text) in (1..).zip(statements) {
            // The statements in a trigger do not run with the file.
            if !sql::words(text).take(3).any(|word| statement::is_listed(word, "TRIGGER")) {
                let tables = statement::tables(text);
                uses.extend(tables.into_iter().map(|(how, table)| (number, how, table)));
            }
        }
        Rebuilds(uses)
    }

    fn has(&self, numbers: impl RangeBounds<usize>, how: Use, table: &str) -> bool {
        let mut uses = self.0.iter();
        uses.any(|it| numbers.contains(&it.0) && it.1 == how && it.2.eq_ignore_ascii_case(table))
    }

    /// Returns the first table that a statement names, and how the statement uses that table.
    fn subject(&self, number: usize) -> Option<(Use, &'a str)> {
        let first = self.0.get(self.0.partition_point(|it| it.0 < number));
        first.filter(|it| it.0 == number).map(|it| (it.1, it.2))
    }

    /// Returns the table that a statement drops as a step of a rebuild.
    pub(super) fn dropped_by(&self, number: usize) -> Option<&'a str> {
        let (_, table) = self.subject(number).filter(|(how, _)| *how == Use::Drop)?;
        let is_copied = self.has(..number, Use::Read, table);
        // The table was moved aside, and a new table has taken its first name.
        let was_replaced = |&(at, how, name): &(usize, Use, &str)| {
            how == Use::RenameTo
                && name.eq_ignore_ascii_case(table)
                && self.subject(at).is_some_and(|(_, first)| {
                    self.has(at..number, Use::Create, first) || self.has(at.., Use::RenameTo, first)
                })
        };
        let is_rebuilt = self.has(number.., Use::RenameTo, table)
            || is_copied && self.has(number.., Use::Create, table)
            || is_copied && self.0.iter().any(was_replaced);
        is_rebuilt.then_some(table)
    }

    /// True when the file copies the rows of a child before a statement, and inserts them again
    /// afterwards. Such a file expects that the statement empties the child.
    pub(super) fn refills(&self, number: usize, is_child: impl Fn(&str) -> bool) -> bool {
        let mut reads = self.0.iter().filter(|it| it.0 < number && it.1 == Use::Read);
        reads.any(|&(at, _, table)| {
            is_child(table)
                // The copy goes into a table that the file reads afterwards.
                && self.subject(at).is_some_and(|(_, copy)| self.has(number.., Use::Read, copy))
                && self.has(number.., Use::Insert, table)
                && !self.has(.., Use::Drop, table)
        })
    }
}
