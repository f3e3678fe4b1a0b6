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

/// Uses of tables in a file, each with the number of its statement.
pub(super) struct Rebuilds<'a>(Vec<(usize, Use, &'a str)>);

impl<'a> Rebuilds<'a> {
    pub(super) fn of(text: &'a str) -> Rebuilds<'a> {
        let mut uses = Vec::new();
        for (number, piece) in (1..).zip(sql::pieces(text)) {
            // The statements in a trigger do not run with the file.
            if !sql::words(piece.text).take(3).any(|word| statement::is_listed(word, "TRIGGER")) {
                let tables = statement::tables(piece.text);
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

    pub(super) fn drops(&self, number: usize) -> Option<&'a str> {
        self.subject(number).filter(|(how, _)| *how == Use::Drop).map(|(_, table)| table)
    }

    /// True when the file has no use for the rows that `child` has after a statement.
    pub(super) fn discards(&self, number: usize, child: &str) -> bool {
        self.has(number.., Use::Drop, child) && !self.has(number.., Use::Read, child)
            || self.refills(number, child)
    }

    /// Returns the table that a statement drops as a step of a rebuild.
    pub(super) fn dropped_by(&self, number: usize) -> Option<&'a str> {
        let table = self.drops(number)?;
        let is_copied = self.has(..number, Use::Read, table);
        // The table was moved aside, and a new table has taken its first name.
        let was_replaced = |&(at, how, name): &(usize, Use, &str)| {
            how == Use::RenameTo
                && name.eq_ignore_ascii_case(table)
                && self.subject(at).is_some_and(|(_, first)| {
                    (is_copied || self.has(..at, Use::Read, first))
                        && (self.has(at..number, Use::Create, first)
                            || self.has(at.., Use::RenameTo, first))
                })
        };
        // An earlier file has made the copy.
        let is_filled = |&(at, how, _): &(usize, Use, &str)| {
            at > number && how == Use::Read && self.has(at..=at, Use::Insert, table)
        };
        let is_rebuilt = self.has(number.., Use::RenameTo, table)
            || self.has(number.., Use::Create, table)
                && (is_copied || self.0.iter().any(is_filled))
            || self.0.iter().any(was_replaced);
        is_rebuilt.then_some(table)
    }

    /// True when the file copies the rows of `child` before a statement, and inserts them again
    /// afterwards. Such a file expects that the statement empties `child`.
    pub(super) fn refills(&self, number: usize, child: &str) -> bool {
        // The copy goes into a table that the file reads afterwards.
        let is_copy = |&(at, how, name): &(usize, Use, &str)| {
            how == Use::Read
                && at < number
                && name.eq_ignore_ascii_case(child)
                && self.subject(at).is_some_and(|(_, copy)| self.has(number.., Use::Read, copy))
        };
        self.0.iter().any(is_copy)
            && self.has(number.., Use::Insert, child)
            && !self.has(.., Use::Drop, child)
    }
}
