//! Checks the first run on a database that has tables, but no history. Nothing says which of the
//! files have made those tables, so each may run for the second time.
//!
//! *Invariant*: no file drops a table that has rows already. None changes those rows, unless the
//! database lacks something that this file or an earlier one creates.

use super::baseline::tables_after;
use crate::database::Tx;
use crate::error::Error;
use crate::foreign_keys::has_rows;
use crate::statement::{self, Use, is_listed};
use crate::{as_written, tables};
use quire_client::sql::{self, Verb};

/// A file that is about to run.
pub(crate) struct UntrackedFile<'a> {
    pub(crate) name: &'a str,
    /// Its up section.
    pub(crate) sql: &'a str,
    pub(crate) is_as_written: bool,
}

/// Fails if one of `files` may do harm a second time. `baseline` names the option for a baseline.
pub(crate) async fn check(
    tx: &mut dyn Tx,
    files: &[UntrackedFile<'_>],
    baseline: &str,
) -> Result<(), Error> {
    let present = tables::of_application(tx).await?;
    let has = |list: &[String], table: &str| list.iter().any(|it| it.eq_ignore_ascii_case(table));
    let mut lacking = tables_after(&Vec::from_iter(files.iter().map(|file| file.sql)));
    lacking.retain(|table| !has(&present, table));

    let pieces = files.iter().flat_map(|file| sql::pieces(file.sql));
    let changes = Vec::from_iter(pieces.filter_map(|piece| column_change(piece.text)));
    // Adding or dropping a column fails if repeated, unless another statement does the opposite.
    let fails_again = |change: ColumnChange<'_>| {
        let is_opposite = |other: &ColumnChange<'_>| {
            other.table.eq_ignore_ascii_case(change.table) && other.adds != change.adds
        };
        !changes.iter().any(is_opposite)
    };

    let mut is_new = false;
    for file in files {
        let statements = || sql::pieces(file.sql).map(|piece| piece.text);
        is_new |= statements().filter_map(column_change).any(fails_again)
            || tables_after(&[file.sql]).iter().any(|table| has(&lacking, table));
        for (harm, table) in statements().filter_map(harm).filter(|_| !file.is_as_written) {
            if (harm == Use::Drop || !is_new) && has(&present, table) && has_rows(tx, table).await?
            {
                return Err(Error::other(format!(
                    "{} {} the table {table:?}, which has rows, and the database has no history \
                     that says whether this file has run: name the last file that the database \
                     contains with {baseline} NUMBER; {}",
                    file.name.escape_debug(),
                    if harm == Use::Drop { "drops" } else { "writes to" },
                    as_written::advice(file.name)
                )));
            }
        }
    }
    Ok(())
}

/// An ALTER TABLE that adds a column, or else drops or renames one.
struct ColumnChange<'a> {
    table: &'a str,
    adds: bool,
}

fn column_change(statement: &str) -> Option<ColumnChange<'_>> {
    let uses = statement::tables(statement);
    if Verb::of(statement) != Verb::Alter || uses.iter().any(|(how, _)| *how == Use::RenameTo) {
        return None;
    }
    let adds = sql::words(statement).any(|word| is_listed(word, "ADD"));
    Some(ColumnChange { table: uses.first()?.1, adds })
}

/// Returns the table whose rows a statement may change again each time that it runs.
fn harm(statement: &str) -> Option<(Use, &str)> {
    let adds_only_missing = || {
        let words: Vec<&str> = sql::words(statement).collect();
        let is_test = |two: &[&str]| is_listed(two[0], "NOT") && is_listed(two[1], "EXISTS IN");
        words.iter().any(|word| is_listed(word, "IGNORE NOTHING")) || words.windows(2).any(is_test)
    };
    // The statements of a trigger do not run with the file.
    let uses = statement::tables(statement).into_iter();
    uses.filter(|_| Verb::of(statement) != Verb::Create).find(|(how, _)| match how {
        Use::Drop | Use::Change => true,
        Use::Insert => !adds_only_missing(),
        _ => false,
    })
}
