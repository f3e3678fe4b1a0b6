//! Writes rowids into the text of an INSERT, as calls of [`ROWID_FUNCTION`].
//!
//! Only the outline of the statement is read: its table, its columns, and where each value ends.
//! All other text stays as it is, and so do the numbers of parameters and the names of results.
//!
//! *Invariant*: the functions are pure. A statement that is not understood is not rewritten.

use std::iter::Peekable;
use std::ops::Range;

use crate::sqlite::inputs::ROWID_FUNCTION;
use crate::sqlite::layout::Layout;
use crate::sqlite::tokens::{is_any, offset, quoted, tokens, unquote};
use crate::sqlite::{Value, ValueRef};
use quire_base::sql;

/// A list in parentheses, as ranges of the statement's text. No item is empty.
type List = Vec<Range<usize>>;

pub(crate) struct InsertOutline<'a> {
    sql: &'a str,
    pub schema: Option<String>,
    pub table: String,
    columns: Option<List>,
    /// Offset of the text after the table and its columns.
    source_at: usize,
    source: InsertSource,
}

enum InsertSource {
    /// DEFAULT VALUES, and where it ends.
    Defaults(usize),
    Values(Vec<List>),
    Query,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum InsertRewrite {
    /// The client has given the rowids, as far as the text tells.
    Needless,
    /// The statement cannot be rewritten, so SQLite will choose the rowids.
    Impossible,
    Done {
        sql: String,
        rows: usize,
    },
}

struct Reader<'a, T: Iterator> {
    sql: &'a str,
    tokens: Peekable<T>,
    /// End of the last token that was taken.
    end: usize,
}

impl<'a, T: Iterator<Item = &'a str>> Reader<'a, T> {
    fn next(&mut self) -> Option<&'a str> {
        self.tokens.next().inspect(|token| self.end = offset(self.sql, token) + token.len())
    }

    /// Takes the next token if it is `word`.
    fn takes(&mut self, word: &str) -> bool {
        self.tokens.peek().is_some_and(|next| is_any(next, &[word])) && self.next().is_some()
    }

    fn ends_or_has(&mut self, words: &[&str]) -> bool {
        self.tokens.peek().is_none_or(|next| *next == ";" || is_any(next, words))
    }

    /// Reads a list, after its opening parenthesis.
    fn list(&mut self) -> Option<List> {
        let (mut items, mut item, mut depth) = (List::new(), None::<Range<usize>>, 0_usize);
        loop {
            let token = self.next()?;
            match token {
                "," if depth == 0 => items.push(item.take()?),
                ")" if depth == 0 => {
                    items.push(item?);
                    return Some(items);
                }
                _ => {
                    depth = depth + usize::from(token == "(") - usize::from(token == ")");
                    item = Some(item.map_or(self.end - token.len(), |it| it.start)..self.end);
                }
            }
        }
    }

    /// Returns `None` for a query, and for VALUES that are a part of one.
    fn source(&mut self) -> Option<InsertSource> {
        if self.takes("DEFAULT") {
            let is_whole = self.takes("VALUES") && self.ends_or_has(&["RETURNING"]);
            return is_whole.then_some(InsertSource::Defaults(self.end));
        }
        let mut rows = Vec::new();
        while self.takes(if rows.is_empty() { "VALUES" } else { "," }) {
            rows.push(self.takes("(").then(|| self.list())??);
        }
        (!rows.is_empty() && self.ends_or_has(&["ON", "RETURNING"]))
            .then_some(InsertSource::Values(rows))
    }
}

impl InsertOutline<'_> {
    /// Returns `None` for another kind of statement.
    pub(crate) fn parse(sql: &str) -> Option<InsertOutline<'_>> {
        let mut reader = Reader { sql, tokens: tokens(sql).peekable(), end: 0 };
        while !is_any(reader.next()?, &["INTO"]) {}
        let (mut schema, mut table) = (None, unquote(reader.next()?));
        if reader.takes(".") {
            schema = Some(std::mem::replace(&mut table, unquote(reader.next()?)));
        }
        if reader.takes("AS") {
            reader.next()?;
        }
        let columns = if reader.takes("(") { Some(reader.list()?) } else { None };
        let source_at = reader.end;
        let source = reader.source().unwrap_or(InsertSource::Query);
        Some(InsertOutline { sql, schema, table, columns, source_at, source })
    }

    pub(crate) fn has_word(&self, word: &str) -> bool {
        sql::words(self.sql).any(|found| is_any(found, &[word]))
    }

    /// Gives a rowid to each row, if no row has one.
    pub(crate) fn rewrite(&self, layout: &Layout, params: &[Value]) -> InsertRewrite {
        let stored = layout.columns.iter().filter(|(_, is_stored)| *is_stored);
        let names: Vec<String> = match &self.columns {
            Some(listed) => listed.iter().map(|name| unquote(&self.sql[name.clone()])).collect(),
            None => stored.map(|(name, _)| name.clone()).collect(),
        };
        let is_key = |at: &usize| layout.rowid_names().any(|it| is_any(it, &[&names[*at]]));
        let keys: Vec<usize> = (0..names.len()).filter(is_key).collect();
        let Some(rowid) = layout.rowid() else { return InsertRewrite::Impossible };
        let number = |row: usize| format!("{}({row})", ROWID_FUNCTION.to_string_lossy());
        let before = |at: usize, text: String| (at..at, text);

        // `keys` has the indexes of the listed columns that name the rowid.
        match (&self.source, &keys[..]) {
            (InsertSource::Defaults(end), _) if self.columns.is_none() => self
                .edited([(self.source_at..*end, format!(" ({rowid}) VALUES ({})", number(0)))], 1),
            // SQLite refuses such a statement. Its message must not count a column of ours.
            (InsertSource::Values(rows), _) if rows.iter().any(|row| row.len() != names.len()) => {
                InsertRewrite::Needless
            }
            // No column names the rowid: add one, with a value in each row.
            (InsertSource::Values(rows), []) => {
                let columns = match self.columns.as_ref().and_then(|listed| listed.last()) {
                    Some(last) => before(last.end, format!(", {rowid}")),
                    None => {
                        let all: Vec<String> = names.iter().map(|name| quoted(name)).collect();
                        before(self.source_at, format!(" ({}, {rowid}) ", all.join(", ")))
                    }
                };
                let ends = rows.iter().filter_map(|row| row.last()).enumerate();
                let values = ends.map(|(row, last)| before(last.end, format!(", {}", number(row))));
                self.edited([columns].into_iter().chain(values), rows.len())
            }
            // One column names it: fill it in, if it is NULL in all rows.
            (InsertSource::Values(rows), [key]) => {
                let parameters = sql::parameter_list(self.sql);
                let keys = rows.iter().map(|row| row[*key].clone());
                let is_null =
                    |key: &Range<usize>| is_null(&self.sql[key.clone()], &parameters, params);
                // A parameter stays in the text, so that the later ones keep their numbers.
                let filled = |(row, key): (usize, Range<usize>)| {
                    (key.clone(), format!("ifnull({}, {})", &self.sql[key], number(row)))
                };
                match keys.clone().filter(is_null).count() {
                    0 => InsertRewrite::Needless,
                    all if all == rows.len() => self.edited(keys.enumerate().map(filled), all),
                    _ => InsertRewrite::Impossible,
                }
            }
            (_, []) => InsertRewrite::Impossible,
            _ => InsertRewrite::Needless,
        }
    }

    /// Replaces ranges of the text. `edits` must be in ascending order.
    fn edited(
        &self,
        edits: impl IntoIterator<Item = (Range<usize>, String)>,
        rows: usize,
    ) -> InsertRewrite {
        let (mut sql, mut copied) = (String::new(), 0);
        for (replaced, text) in edits {
            sql.extend([&self.sql[copied..replaced.start], &text]);
            copied = replaced.end;
        }
        InsertRewrite::Done { sql: sql + &self.sql[copied..], rows }
    }
}

/// True for NULL, and for a parameter that is NULL or missing. `parameters` are sorted by their
/// position in the text, of which `value` is a slice.
fn is_null(value: &str, parameters: &[(&str, usize)], params: &[Value]) -> bool {
    let by_position = parameters.binary_search_by_key(&value.as_ptr(), |(name, _)| name.as_ptr());
    let found = match by_position {
        Ok(at) => parameters.get(at),
        Err(_) if value.starts_with(['?', ':', '@', '$']) => {
            parameters.iter().find(|it| it.0 == value)
        }
        Err(_) => None,
    };
    match found.filter(|(name, _)| *name == value) {
        Some((_, number)) => {
            let bound = number.checked_sub(1).and_then(|at| params.get(at));
            bound.is_none_or(|it| matches!(it.as_ref().stored(), ValueRef::Null))
        }
        None => is_any(value, &["NULL"]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rewrites a statement for `t(id, a, generated)`, where `id` may be the INTEGER PRIMARY KEY.
    fn rewrite(sql: &str, has_key: bool, params: &[Value]) -> InsertRewrite {
        let columns = [("id", true), ("a", true), ("generated", false)];
        let columns = columns.map(|(name, is_stored)| (name.to_owned(), is_stored)).into();
        let layout = Layout { columns, key: has_key.then(|| "id".to_owned()) };
        InsertOutline::parse(sql).unwrap().rewrite(&layout, params)
    }

    #[test]
    fn each_row_without_a_rowid_gets_one() {
        for (has_key, before, after) in [
            (true, "INSERT INTO t(a) VALUES(?)", r#"INSERT INTO t(a, "id") VALUES(?, #0)"#),
            (
                true,
                "replace into main.[t] as u (a -- )\n) values (f(1,2)), (')' /* , */) returning a+1;",
                "replace into main.[t] as u (a, \"id\" -- )\n) values (f(1,2), #0), (')', #1 /* , */) \
                 returning a+1;",
            ),
            (true, "INSERT INTO t VALUES(null, ?)", "INSERT INTO t VALUES(ifnull(null, #0), ?)"),
            (
                true,
                "INSERT INTO t(a, OID) VALUES(?, :k), (1, :k) ON CONFLICT DO NOTHING",
                "INSERT INTO t(a, OID) VALUES(?, ifnull(:k, #0)), (1, ifnull(:k, #1)) ON CONFLICT DO NOTHING",
            ),
            (true, "INSERT INTO t DEFAULT VALUES", r#"INSERT INTO t ("id") VALUES (#0)"#),
            (
                false,
                "INSERT INTO t VALUES(NULL, 2)",
                r#"INSERT INTO t ("id", "a", "rowid")  VALUES(NULL, 2, #0)"#,
            ),
        ] {
            let sql = after.replace("#0", "quire_rowid(0)").replace("#1", "quire_rowid(1)");
            let rows = after.matches('#').count();
            assert_eq!(rewrite(before, has_key, &[1.into()]), InsertRewrite::Done { sql, rows });
        }
    }

    #[test]
    fn other_statements_stay_as_they_are() {
        for (sql, expected) in [
            ("INSERT INTO t VALUES(7, 1)", InsertRewrite::Needless),
            ("INSERT INTO t VALUES(?, 1)", InsertRewrite::Needless),
            ("INSERT INTO t VALUES(?2 + 1, 1)", InsertRewrite::Needless),
            ("INSERT INTO t SELECT * FROM u", InsertRewrite::Needless),
            ("INSERT INTO t(a) VALUES(1, 2)", InsertRewrite::Needless),
            ("INSERT INTO t VALUES(?, 1), (?, 2)", InsertRewrite::Impossible),
            ("INSERT INTO t(a) SELECT 1", InsertRewrite::Impossible),
            ("INSERT INTO t(a) VALUES(1) UNION ALL SELECT 2", InsertRewrite::Impossible),
            ("INSERT INTO t(a) VALUES()", InsertRewrite::Impossible),
        ] {
            assert_eq!(rewrite(sql, true, &[1.into()]), expected, "{sql}");
        }
        assert!(InsertOutline::parse("WITH a AS (SELECT 'INTO') UPDATE t SET a = 1").is_none());
    }
}
