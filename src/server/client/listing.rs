//! Hides the node's tables of request ids (idempotency keys) when a client lists tables.
//!
//! Drivers and followers add request ids to the writes of programs that know nothing of such ids.
//! The tools of those programs drop, empty or compare all tables that they find, and would fail on
//! the node's tables.
//!
//! *Invariant*: a query keeps its columns. It is not rewritten if that could change its meaning.

use std::borrow::Cow;

use crate::sqlite::SqlText;
use crate::sqlite::connection::ID_TABLES;
use crate::sqlite::tokens::{is_any, offset, tokens, unquote};
use quire_base::sql::{self, Verb};

/// The lists of tables, each with its column for the name of a table.
const LISTS: [(&str, &str); 3] =
    [("sqlite_master", "tbl_name"), ("sqlite_schema", "tbl_name"), ("pragma_table_list", "name")];

/// Words that work with a table, but not with a common table expression that shadows it.
const TABLE_ONLY_WORDS: [&str; 4] = ["_rowid_", "oid", "INDEXED", "arg"];

/// Condition with which drizzle-kit leaves out the tables of libSQL's server. All of the node's
/// tables are hidden from such a query. Otherwise drizzle-kit would try to drop them.
const WITHOUT_SERVER_TABLES: &str = r"NOT LIKE 'libsql\_%' ESCAPE";

/// A longer query is not rewritten.
const TOKENS_MAX: usize = 10_000;

/// Returns `sql`, with a filtering common table expression for each list of tables that it reads.
pub(super) fn without_request_ids(sql: &str) -> Cow<'_, str> {
    let statement = SqlText::new(sql);
    match statement.verb {
        Verb::Select | Verb::With if may_name_list(sql) && statement.is_read_only() => {
            filtered(without_schema(sql).as_deref().unwrap_or(sql)).map_or(sql.into(), Cow::Owned)
        }
        Verb::Pragma => table_list(sql).map_or(sql.into(), Cow::Owned),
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

/// Returns the query that replaces `PRAGMA table_list` or `PRAGMA main.table_list`.
fn table_list(sql: &str) -> Option<String> {
    let rest = tokens(sql::skip_blank(sql)).skip(1).filter(|token| *token != ";");
    let words: Vec<&str> = rest.take(4).collect();
    let of_schema = match words[..] {
        [name] if is_any(name, &["table_list"]) => "",
        [schema, ".", name] if is_any(schema, &["main"]) && is_any(name, &["table_list"]) => {
            " AND schema = 'main'"
        }
        _ => return None,
    };
    let is_shown = is_shown("name", sql);
    Some(format!("SELECT * FROM main.pragma_table_list WHERE {is_shown}{of_schema}"))
}

/// Removes the schema from `SELECT .. FROM main.sqlite_master`, which ORMs send. To see all tables,
/// a user reads `main.sqlite_schema`.
fn without_schema(sql: &str) -> Option<String> {
    let words: Vec<&str> = tokens(sql).take(TOKENS_MAX).collect();
    // A subquery's text can be a column's name, so editing it could rename the column.
    if Verb::of(sql) != Verb::Select || words.iter().skip(1).any(|word| is_any(word, &["SELECT"])) {
        return None;
    }

    let from = words.iter().position(|word| is_any(word, &["FROM"]))?;
    let [schema, ".", list, ..] = words[from + 1..] else { return None };
    if !is_any(&unquote(schema), &["main"]) || !is_any(&unquote(list), &["sqlite_master"]) {
        return None;
    }

    Some(format!("{} {}", sql.get(..offset(sql, schema))?, sql.get(offset(sql, list)..)?))
}

/// Returns the condition that `column` names no table that is hidden from `query`.
fn is_shown(column: &str, query: &str) -> String {
    if query.contains(WITHOUT_SERVER_TABLES) {
        return format!(r"{column} NOT LIKE '\_quire\_%' ESCAPE '\'");
    }
    format!("{column} NOT IN ('{}')", ID_TABLES.join("', '"))
}

/// True when a column may belong to `sqlite_schema` under its other name, as in
/// `SELECT sqlite_master.name FROM sqlite_schema`. Only the table itself has both names.
fn may_use_other_name(words: &[&str]) -> bool {
    let names = |word: &str, list: &str| unquote(word).eq_ignore_ascii_case(list);
    let qualifies = |list| words.windows(2).any(|two| names(two[0], list) && two[1] == ".");
    let has = |list| words.iter().any(|word| names(word, list));
    qualifies("sqlite_master") && has("sqlite_schema")
        || qualifies("sqlite_schema") && has("sqlite_master")
}

/// True for a query of `sqlite_schema` alone that names its columns. An added column `rowid` cannot
/// change its result.
fn may_get_rowid(words: &[&str]) -> bool {
    let count = |any: &[&str]| words.iter().filter(|word| is_any(word, any)).count();
    let is_only_source = |three: &[&str]| {
        matches!(three, [from, list, next] if is_any(from, &["FROM"])
            && is_any(&unquote(list), &["sqlite_master", "sqlite_schema"])
            && is_any(next, &["WHERE", "ORDER"]))
    };
    // `IN sqlite_schema` would compare all columns, as `*` would show them.
    let names =
        words.iter().filter(|word| LISTS.iter().any(|(list, _)| is_any(&unquote(word), &[list])));
    count(&["SELECT", "FROM"]) == 2
        && count(&["*"]) == 0
        && names.count() == 1
        && words.windows(3).any(is_only_source)
}

fn filtered(sql: &str) -> Option<String> {
    let sql = sql::skip_blank(sql);
    let words: Vec<&str> = tokens(sql).take(TOKENS_MAX + 1).collect();
    if words.len() > TOKENS_MAX || may_use_other_name(&words) {
        return None;
    }

    // Find the lists that the query reads. Give up at anything that a filter could break.
    let mut is_read = [false; LISTS.len()];
    let mut has_arguments = [false; LISTS.len()];
    let mut needs_rowid = false;
    let mut before = "";
    for (at, token) in words.iter().enumerate() {
        let word = unquote(token);
        if is_any(&word, &TABLE_ONLY_WORDS) || sql::is_reserved(&word) {
            return None;
        }
        needs_rowid |= word.eq_ignore_ascii_case("rowid");
        if let Some(list) = LISTS.iter().position(|(list, _)| list.eq_ignore_ascii_case(&word)) {
            let is_defined = matches!(&words[at + 1..], [next, after, ..]
                if is_any(next, &["AS"]) && is_any(after, &["(", "NOT", "MATERIALIZED"]));
            // A name with a schema means the table itself. A query may also define the name.
            if before == "." || is_defined {
                return None;
            }
            is_read[list] = true;
            // A filter takes no arguments, so this list stays as it is.
            has_arguments[list] |= words.get(at + 1) == Some(&"(");
        }
        before = token;
    }
    if needs_rowid && !may_get_rowid(&words) {
        return None;
    }

    // A common table expression with the name of a list hides the list itself.
    let columns = if needs_rowid { "rowid AS rowid, *" } else { "*" };
    let filter = |(list, column): &(&str, &str)| {
        let is_shown = is_shown(column, sql);
        format!("{list} AS NOT MATERIALIZED (SELECT {columns} FROM main.{list} WHERE {is_shown})")
    };
    let read = (0..LISTS.len()).filter(|at| is_read[*at] && !has_arguments[*at]);
    let filters: Vec<String> = read.map(|at| filter(&LISTS[at])).collect();
    if filters.is_empty() {
        return None;
    }

    let filters = filters.join(", ");
    if Verb::of(sql) == Verb::Select {
        return Some(format!("WITH {filters} {sql}"));
    }
    // The filters join the query's own WITH. SQLite needs no RECURSIVE.
    let mut rest = sql::skip_blank(sql.get("WITH".len()..)?);
    if words.get(1).is_some_and(|word| is_any(word, &["RECURSIVE"])) {
        rest = rest.get("RECURSIVE".len()..)?;
    }
    Some(format!("WITH {filters}, {rest}"))
}
