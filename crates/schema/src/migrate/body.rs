//! The part of a migration's file that runs: all but its down section, BEGIN and COMMIT.
//!
//! *Invariant*: the other parts become blanks, so each statement keeps its line. No string changes.

use std::ops::Range;

use crate::error::Error;
use crate::sections::{self, DownSection, Sections};
use crate::statement::is_listed;
use quire_client::sql::{self, Control, lexer};

pub struct MigrationBody {
    pub sql: String,
    pub has_down_section: bool,
}

impl MigrationBody {
    /// Finds the down section by the text's comments alone, without `down-sections`.
    pub fn of(text: &str) -> Result<MigrationBody, Error> {
        MigrationBody::of_file("FILE", text, DownSection::ByComments, false)
    }

    pub(super) fn of_file(
        name: &str,
        text: &str,
        down: DownSection,
        is_as_written: bool,
    ) -> Result<MigrationBody, Error> {
        let text = without_bare_cr(text.trim_end_matches(quire_base::text::is_invisible));
        let sections = Sections::of(name, &text, down);
        sections.check(is_as_written)?;
        let sql = sections::blank(&sections.up, &transaction_bounds(&sections.up)?);
        Ok(MigrationBody { sql, has_down_section: sections.has_down })
    }
}

/// Replaces a CR outside of quotes by an LF, because SQLite ends a comment only at an LF.
fn without_bare_cr(text: &str) -> String {
    let lines: Vec<String> = text.split("\r\n").map(|line| line.replace('\r', "\n")).collect();
    let all = lines.join("\r\n");
    let mut fixed = all.clone();
    for quoted in lexer::tokens(&all).filter(|token| token.contains('\n')) {
        let start = lexer::offset(&all, quoted);
        fixed.replace_range(start..start + quoted.len(), &text[start..start + quoted.len()]);
    }
    fixed
}

/// Returns each BEGIN with its COMMIT. The engine refuses any other end of a transaction.
///
/// sqlx runs a file in a transaction. To switch foreign keys, such a file first commits that
/// transaction, and at its end begins one for sqlx to commit.
pub(crate) fn transaction_bounds(text: &str) -> Result<Vec<Range<usize>>, Error> {
    const WORDS: &str = "BEGIN DEFERRED IMMEDIATE EXCLUSIVE COMMIT END TRANSACTION ;";
    // After a forgotten semicolon, the piece includes the next statement.
    let is_bare = |text| lexer::tokens(text).all(|token| is_listed(token, WORDS));

    let mut bounds = Vec::new();
    let mut open_begin = None;
    let mut first_commit = None;
    for piece in sql::pieces(text).filter(|piece| is_bare(piece.text)) {
        match (sql::control(piece.text), open_begin) {
            (Some(Control::Begin), None) => open_begin = Some(piece.line),
            (Some(Control::Commit), Some(_)) => open_begin = None,
            (Some(Control::Commit), None) if bounds.is_empty() => {
                first_commit = first_commit.or(Some(piece.text));
                continue;
            }
            _ => continue,
        }
        bounds.push(piece.text);
    }
    match (open_begin, first_commit) {
        (Some(_), Some(commit)) => bounds.insert(0, commit),
        (Some(line), None) => {
            return Err(Error::other(format!("the BEGIN in line {line} has no COMMIT")));
        }
        (None, _) => {}
    }

    let range = |token: &str| {
        let start = lexer::offset(text, token);
        start..start + token.len()
    };
    Ok(bounds.into_iter().flat_map(lexer::tokens).map(range).collect())
}
