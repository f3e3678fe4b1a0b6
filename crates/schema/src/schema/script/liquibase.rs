//! Reads the comments by which Liquibase decides whether a changeset runs.
//!
//! *Invariant*: no SQL is skipped. A changeset that Liquibase would leave out is an objection.

use super::Script;
use crate::error::DatabaseError;
use crate::statement::line_comments;
use quire_client::params;

enum Condition {
    /// It fails, or we cannot evaluate it.
    Fails,
    /// The changeset runs unless the caller of Liquibase selects others.
    Context,
    Query {
        query: String,
        expected: String,
    },
}

pub(super) fn is_changelog(text: &str) -> bool {
    line_comments(text).any(|comment| comment.to_ascii_lowercase().contains("liquibase formatted"))
}

impl Script<'_> {
    /// Checks the conditions in `text`, which ends with the statement that runs next.
    pub(super) async fn check_conditions(&mut self, text: &str) -> Result<(), DatabaseError> {
        let comments: Vec<&str> = line_comments(text).collect();
        for comment in comments {
            let holds = match condition(comment) {
                None => true,
                Some(Condition::Fails) => false,
                Some(Condition::Query { query, expected }) if !self.is_as_written => {
                    let query = format!("SELECT CAST(({query}\n) AS TEXT) IS ?");
                    self.query_integer(&query, params![expected]).await? == 1
                }
                Some(Condition::Query { .. }) => true,
                Some(Condition::Context) => {
                    self.warn(
                        "each changeset runs, whatever its context and labels are".to_owned(),
                    );
                    true
                }
            };
            if !holds {
                self.raise_objection(format!(
                    "the SQL after {comment:?} would run against this condition of Liquibase: keep \
                     only the SQL that must run"
                ))?;
            }
        }
        Ok(())
    }
}

/// Returns `None` for a comment that lets the SQL run once on SQLite.
fn condition(comment: &str) -> Option<Condition> {
    let lower = comment.trim_start_matches('-').to_ascii_lowercase();
    let lower = lower.replace('"', "").replace(", ", ",").replace(": ", ":");
    let mut words = lower.split_whitespace();
    match words.next()? {
        "changeset" => {}
        "precondition-sql-check" => return sql_check(comment).or(Some(Condition::Fails)),
        "precondition-table-exists" => return Some(exists("table", words)),
        "precondition-view-exists" => return Some(exists("view", words)),
        first if first.starts_with("precondition-") => return Some(Condition::Fails),
        first => return first.starts_with("ignorelines:").then_some(Condition::Fails),
    }

    let mut found = None;
    for attribute in words.skip(1).filter_map(|word| word.split_once(':')) {
        match attribute {
            ("dbms", list) if !includes_sqlite(list) => return Some(Condition::Fails),
            ("ignore" | "runalways", "true") => return Some(Condition::Fails),
            // Such a changeset runs only if the caller of Liquibase asks for it.
            ("context" | "contextfilter" | "labels", names) if names.starts_with('@') => {
                return Some(Condition::Fails);
            }
            ("context" | "contextfilter" | "labels", _) => found = Some(Condition::Context),
            _ => {}
        }
    }
    found
}

/// Reads `--precondition-sql-check expectedResult:0 SELECT ...`.
fn sql_check(comment: &str) -> Option<Condition> {
    let (expected, query) = comment.split_once(':')?.1.trim_start().split_once(' ')?;
    let expected = expected.trim_matches(['\'', '"']);
    let query = query.trim_end_matches(';').to_owned();
    Some(Condition::Query { query, expected: expected.to_owned() })
}

/// Reads the attributes of `--precondition-table-exists table:NAME`, or of the same for a view.
fn exists<'a>(kind: &str, mut attributes: impl Iterator<Item = &'a str>) -> Condition {
    let name = attributes.find_map(|it| it.strip_prefix(kind)?.split_once(':'));
    let Some((_, name)) = name else { return Condition::Fails };
    let query = format!(
        "SELECT count(*) FROM sqlite_master WHERE type = '{kind}' AND lower(name) = '{}'",
        name.replace('\'', "''")
    );
    Condition::Query { query, expected: "1".to_owned() }
}

/// Evaluates a list such as `h2,sqlite` or `!oracle`.
fn includes_sqlite(list: &str) -> bool {
    let has = |name| list.split(',').any(|entry| entry == name);
    let only_excludes = list.split(',').all(|entry| entry.starts_with('!'));
    has("all") || !has("none") && !has("!sqlite") && (has("sqlite") || only_excludes)
}
