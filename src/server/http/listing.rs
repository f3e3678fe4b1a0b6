//! Leaves the table of request ids out of a client's list of tables.
//!
//! A follower gives ids to the writes of clients that know nothing of them. Their tools drop, empty
//! or compare all tables that they find, and would fail on the node's table.
//!
//! *Invariant*: a query keeps its columns. It stays as it is if it could notice the change.

use std::borrow::Cow;

use crate::sqlite::tokens::{tokens, unquote};
use quire_base::sql::{self, Verb};

/// The lists of tables, each with its column for the name of a table.
const LISTS: [(&str, &str); 3] =
    [("sqlite_master", "tbl_name"), ("sqlite_schema", "tbl_name"), ("pragma_table_list", "name")];

/// Words that work with a table, but not with a common table expression that stands for it.
const OF_TABLES: [&str; 5] = ["rowid", "_rowid_", "oid", "INDEXED", "arg"];

const HIDDEN: &str = "_quire_requests";

/// Returns `sql`, with a filter before each list of tables that it reads.
pub(super) fn without_request_ids(sql: &str) -> Cow<'_, str> {
    match Verb::of(sql) {
        Verb::Select if may_name_list(sql) => filtered(sql).map_or(sql.into(), Cow::Owned),
        Verb::Pragma if is_table_list(sql) => {
            format!("SELECT * FROM main.pragma_table_list WHERE name <> '{HIDDEN}'").into()
        }
        _ => sql.into(),
    }
}

/// A quick check, so that other queries are not split into tokens.
fn may_name_list(sql: &str) -> bool {
    sql.match_indices('_').any(|(at, _)| {
        let before = sql.get(at.saturating_sub("sqlite".len())..at).unwrap_or_default();
        before.eq_ignore_ascii_case("sqlite") || before.eq_ignore_ascii_case("pragma")
    })
}

fn is_table_list(sql: &str) -> bool {
    let mut rest = tokens(sql::skip_blank(sql)).skip(1);
    rest.next().is_some_and(|name| name.eq_ignore_ascii_case("table_list"))
        && rest.all(|token| token == ";")
}

fn filtered(sql: &str) -> Option<String> {
    let mut is_read = [false; LISTS.len()];
    let mut before = "";
    let mut rest = tokens(sql).peekable();
    while let Some(token) = rest.next() {
        let word = unquote(token);
        let needs_table = OF_TABLES.iter().any(|it| it.eq_ignore_ascii_case(&word));
        if needs_table || sql::is_reserved(&word) {
            return None;
        }
        if let Some(at) = LISTS.iter().position(|(list, _)| list.eq_ignore_ascii_case(&word)) {
            // A name with a schema, or with arguments, means the table itself.
            if before == "." || rest.peek() == Some(&"(") {
                return None;
            }
            is_read[at] = true;
        }
        before = token;
    }

    let filter = |(list, column): &(&str, &str)| {
        format!(
            "{list} AS NOT MATERIALIZED (SELECT * FROM main.{list} WHERE {column} <> '{HIDDEN}')"
        )
    };
    let read = LISTS.iter().zip(is_read).filter(|(_, is_read)| *is_read);
    let filters: Vec<String> = read.map(|(list, _)| filter(list)).collect();
    (!filters.is_empty()).then(|| format!("WITH {} {}", filters.join(", "), sql::skip_blank(sql)))
}
