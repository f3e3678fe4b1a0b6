//! Reads the comments by which Liquibase decides whether a changeset runs.
//!
//! *Invariant*: no SQL is skipped. A changeset that Liquibase would leave out is an objection.

use super::Script;
use crate::error::DatabaseError;
use quire_client::params;
use quire_client::sql::lexer;

enum Condition<'a> {
    Fails,
    /// It depends on how Liquibase is called, or we cannot evaluate it.
    Unknown,
    Query {
        query: &'a str,
        expected: &'a str,
    },
}

fn comments(text: &str) -> impl Iterator<Item = &str> {
    lexer::with_comments(text).filter(|token| token.starts_with("--")).map(str::trim_end)
}

pub(super) fn is_changelog(text: &str) -> bool {
    comments(text).any(|comment| comment.to_ascii_lowercase().contains("liquibase formatted"))
}

impl Script<'_> {
    /// Checks the conditions in `text`, which ends with the statement that runs next.
    pub(super) async fn check_conditions(&mut self, text: &str) -> Result<(), DatabaseError> {
        let comments: Vec<&str> = comments(text).collect();
        for comment in comments {
            let holds = match condition(comment) {
                None => true,
                Some(Condition::Fails) => false,
                Some(Condition::Query { query, expected }) if !self.is_as_written => {
                    let query = format!("SELECT CAST(({query}\n) AS TEXT) IS ?");
                    self.number(&query, params![expected]).await? == 1
                }
                Some(_) => {
                    self.warn("each changeset runs once, whatever its conditions say".to_owned());
                    true
                }
            };
            if !holds {
                self.object(format!(
                    "the SQL after {comment:?} would run against this condition of Liquibase: keep \
                     only the SQL that must run"
                ))?;
            }
        }
        Ok(())
    }
}

/// Returns `None` for a comment that lets the SQL run once on SQLite.
fn condition(comment: &str) -> Option<Condition<'_>> {
    let lower = comment.trim_start_matches('-').to_ascii_lowercase();
    let lower = lower.replace('"', "").replace(", ", ",").replace(": ", ":");
    let mut words = lower.split_whitespace();
    match words.next()? {
        "changeset" => {}
        "precondition-sql-check" => return sql_check(comment).or(Some(Condition::Fails)),
        first if first.starts_with("precondition-") => return Some(Condition::Unknown),
        first => return first.starts_with("ignorelines:").then_some(Condition::Fails),
    }

    let mut found = None;
    for attribute in words.skip(1).filter_map(|word| word.split_once(':')) {
        match attribute {
            ("dbms", list) if !includes_sqlite(list) => return Some(Condition::Fails),
            ("ignore", "true") => return Some(Condition::Fails),
            ("context" | "contextfilter" | "labels", _) | ("runalways", "true") => {
                found = Some(Condition::Unknown);
            }
            _ => {}
        }
    }
    found
}

/// Reads `--precondition-sql-check expectedResult:0 SELECT ...`.
fn sql_check(comment: &str) -> Option<Condition<'_>> {
    let (expected, query) = comment.split_once(':')?.1.trim_start().split_once(' ')?;
    let expected = expected.trim_matches(['\'', '"']);
    Some(Condition::Query { query: query.trim_end_matches(';'), expected })
}

/// Evaluates a list such as `h2,sqlite` or `!oracle`.
fn includes_sqlite(list: &str) -> bool {
    let has = |name| list.split(',').any(|entry| entry == name);
    let only_excludes = list.split(',').all(|entry| entry.starts_with('!'));
    has("all") || !has("none") && !has("!sqlite") && (has("sqlite") || only_excludes)
}
