//! Finds the rebuilds of tables in an SQL file.
//!
//! A *rebuild* copies a table, drops it, and gives its name to the copy. With foreign keys on, the
//! DROP TABLE fires the ON DELETE actions of all child rows. Alembic writes rebuilds without
//! `PRAGMA foreign_keys = OFF`, and drizzle-kit writes that only for the first table of a file.
//!
//! *Invariant*: this module does no I/O.

use std::ops::RangeBounds;

use crate::statement::{self, Use};
use quire_client::sql::{self, Verb, lexer};

pub(super) struct Rebuilds<'a> {
    /// Uses of tables in a file, each with the number of its statement, from 1.
    uses: Vec<(usize, Use, &'a str)>,
    texts: Vec<&'a str>,
}

impl<'a> Rebuilds<'a> {
    pub(super) fn of(text: &'a str) -> Rebuilds<'a> {
        let (mut uses, mut texts) = (Vec::new(), Vec::new());
        for (number, piece) in (1..).zip(sql::pieces(text)) {
            texts.push(piece.text);
            // The statements in a trigger do not run with the file.
            if !sql::words(piece.text).take(3).any(|word| statement::is_listed(word, "TRIGGER")) {
                let tables = statement::tables(piece.text);
                uses.extend(tables.into_iter().map(|(how, table)| (number, how, table)));
            }
        }
        Rebuilds { uses, texts }
    }

    fn has(&self, numbers: impl RangeBounds<usize>, how: Use, table: &str) -> bool {
        let mut uses = self.uses.iter();
        uses.any(|it| numbers.contains(&it.0) && it.1 == how && it.2.eq_ignore_ascii_case(table))
    }

    /// Returns the first table that a statement names, and how the statement uses that table.
    fn subject(&self, number: usize) -> Option<(Use, &'a str)> {
        let first = self.uses.get(self.uses.partition_point(|it| it.0 < number));
        first.filter(|it| it.0 == number).map(|it| (it.1, it.2))
    }

    pub(super) fn drops(&self, number: usize) -> Option<&'a str> {
        self.subject(number).filter(|(how, _)| *how == Use::Drop).map(|(_, table)| table)
    }

    pub(super) fn inserts(&self, number: usize, table: &str) -> bool {
        self.has(number..=number, Use::Insert, table)
    }

    /// Returns the last statement after `number` that inserts into `table`.
    pub(super) fn last_insert(&self, number: usize, table: &str) -> Option<usize> {
        let last =
            self.uses.iter().rfind(|it| it.1 == Use::Insert && it.2.eq_ignore_ascii_case(table));
        last.map(|it| it.0).filter(|at| *at > number)
    }

    /// True when the file drops `child` after a statement, without using it or its `views`.
    pub(super) fn discards(&self, number: usize, child: &str, views: &[String]) -> bool {
        // ROLLBACK TO may bring the table back, and without its rows.
        if self.texts.iter().skip(number).any(|text| Verb::of(text) == Verb::Rollback) {
            return false;
        }
        let dropped = self.uses.iter().find(|&&(at, how, name)| {
            at > number && how == Use::Drop && name.eq_ignore_ascii_case(child)
        });
        dropped.is_some_and(|(at, ..)| !self.is_used_between(number, *at, child, views))
    }

    /// True when a statement between two others may read or change `table`, also through one of its
    /// `views`. Any word with such a name counts, because `uses` misses some. Emptying the table
    /// does not, and nor does a definition.
    pub(super) fn is_used_between(
        &self,
        first: usize,
        last: usize,
        table: &str,
        views: &[String],
    ) -> bool {
        let mut names = views.to_vec();
        names.push(table.to_owned());
        for text in self.texts.iter().take(last.saturating_sub(1)).skip(first) {
            let is_name = |word: String| names.iter().any(|it| it.eq_ignore_ascii_case(&word));
            if !lexer::tokens(text).map(lexer::unquote).any(is_name) {
                continue;
            }

            let defines = |kind| sql::words(text).take(4).any(|it| statement::is_listed(it, kind));
            let has_rows = sql::words(text).any(|word| statement::is_listed(word, "SELECT RENAME"));
            if Verb::of(text) == Verb::Update || has_rows && !defines("TRIGGER VIEW") {
                return true;
            }
            if has_rows && defines("VIEW") {
                let head = lexer::tokens(text).take_while(|it| !statement::is_listed(it, "AS ("));
                names.extend(head.last().map(lexer::unquote));
            }
        }
        false
    }

    /// Returns the table that a statement drops as a step of a rebuild.
    pub(super) fn drops_for_rebuild(&self, number: usize) -> Option<&'a str> {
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
        // The copy may also come from an earlier file.
        let is_filled = |&(at, how, _): &(usize, Use, &str)| {
            at > number && how == Use::Read && self.has(at..=at, Use::Insert, table)
        };
        let is_rebuilt = self.has(number.., Use::RenameTo, table)
            || self.has(number.., Use::Create, table)
                && (is_copied || self.uses.iter().any(is_filled))
            || self.uses.iter().any(was_replaced);
        is_rebuilt.then_some(table)
    }

    /// Returns the statements before `number` that read `child`, each with the table that it fills.
    fn copies(&self, number: usize, child: &str) -> Vec<(&'a str, &'a str)> {
        let reads = self.uses.iter().filter(|it| it.0 < number && it.1 == Use::Read);
        let reads = reads.filter(|it| it.2.eq_ignore_ascii_case(child));
        reads.filter_map(|it| Some((self.texts[it.0 - 1], self.subject(it.0)?.1))).collect()
    }

    /// True when the file saves rows of `child` before a statement, and inserts into `child`
    /// afterwards. Such a file may expect that the statement empties `child`.
    pub(super) fn may_refill(&self, number: usize, child: &str) -> bool {
        let is_used = |(text, copy): (&str, &str)| {
            statement::selects_rows_from(text, child) && self.has(number.., Use::Read, copy)
        };
        self.copies(number, child).into_iter().any(is_used)
            && self.has(number.., Use::Insert, child)
            && !self.has(.., Use::Drop, child)
    }

    /// Returns the last statement that inserts into `child`, if the file seems to save all its rows
    /// before a statement, and to insert them all again.
    pub(super) fn refilled_at(&self, number: usize, child: &str) -> Option<usize> {
        let is_insert = |&&(at, how, name): &&(usize, Use, &str)| {
            at > number && how == Use::Insert && name.eq_ignore_ascii_case(child)
        };
        let inserts: Vec<usize> = self.uses.iter().filter(is_insert).map(|it| it.0).collect();
        let comes_back = |(text, copy): (&str, &str)| {
            let takes_copy = |&at: &usize| {
                self.has(at..=at, Use::Read, copy) && statement::copies_all(self.texts[at - 1])
            };
            statement::copies_all(text) && inserts.iter().any(takes_copy)
        };
        let is_refilled = self.may_refill(number, child)
            && self.copies(number, child).into_iter().any(comes_back);
        inserts.last().copied().filter(|_| is_refilled)
    }
}
