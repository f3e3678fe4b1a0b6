//! Reads single statements: the tables that a statement names, and how it uses them.
//!
//! *Invariant*: the functions are pure, and accept any text. SQLite reports syntax errors.

use quire_client::sql::lexer;

/// Word, punctuation, string or quoted name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    /// Text without its quotes.
    pub text: &'a str,
    is_quoted: bool,
}

impl Token<'_> {
    fn new(text: &str) -> Token<'_> {
        let is_closed = match text.get(..1) {
            Some("[") => text.ends_with(']'),
            Some(quote @ ("'" | "\"" | "`")) => text.matches(quote).count().is_multiple_of(2),
            _ => return Token { text, is_quoted: false },
        };
        let end = text.len() - usize::from(is_closed);
        Token { text: text.get(1..end).unwrap_or_default(), is_quoted: true }
    }

    /// True for a keyword or symbol in `any`, a list with spaces between its items.
    pub(super) fn is(&self, any: &str) -> bool {
        !self.is_quoted && is_listed(self.text, any)
    }
}

/// True when `word` is in `list`, which has spaces between its items. Ignores case.
pub(super) fn is_listed(word: &str, list: &str) -> bool {
    list.split(' ').any(|one| one.eq_ignore_ascii_case(word))
}

/// Returns the tokens of one statement, without comments and semicolons.
pub(super) fn tokens(statement: &str) -> Vec<Token<'_>> {
    lexer::tokens(statement).filter(|text| *text != ";").map(Token::new).collect()
}

/// Returns the comments of a text that begin with `--`.
pub(super) fn line_comments(text: &str) -> impl Iterator<Item = &str> {
    lexer::with_comments(text).filter(|token| token.starts_with("--")).map(str::trim_end)
}

/// Returns the name at the start of `tokens`, without its schema, and the tokens after the name.
fn split_name<'a, 't>(tokens: &'t [Token<'a>]) -> Option<(&'a str, &'t [Token<'a>])> {
    match tokens {
        [_, dot, name, rest @ ..] if dot.is(".") => Some((name.text, rest)),
        [name, rest @ ..] => Some((name.text, rest)),
        [] => None,
    }
}

/// Way in which a statement uses a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Use {
    Create,
    Drop,
    /// ALTER TABLE, or a new index or trigger on the table.
    Alter,
    /// The new name in ALTER TABLE RENAME TO.
    RenameTo,
    Read,
    Insert,
    /// UPDATE or DELETE.
    Change,
    /// The parent table of a foreign key.
    Refer,
}

/// Returns the names that stand where SQL expects a table. Misses the tables after a comma in FROM,
/// and includes the names of common table expressions.
pub(super) fn tables(statement: &str) -> Vec<(Use, &str)> {
    let tokens = tokens(statement);
    let mut found = Vec::new();
    let mut expects_on = tokens.iter().take(3).any(|token| token.is("INDEX TRIGGER"));
    let mut rest = tokens.as_slice();
    while let [first, others @ ..] = rest {
        let (how, mut after) = match others {
            [kind, after @ ..]
                if first.is("CREATE TEMP TEMPORARY VIRTUAL") && kind.is("TABLE VIEW") =>
            {
                (Some(Use::Create), after)
            }
            [kind, after @ ..] if first.is("DROP") && kind.is("TABLE") => (Some(Use::Drop), after),
            [kind, after @ ..] if first.is("ALTER") && kind.is("TABLE") => {
                (Some(Use::Alter), after)
            }
            [to, after @ ..] if first.is("RENAME") && to.is("TO") => (Some(Use::RenameTo), after),
            [from, after @ ..] if first.is("DELETE") && from.is("FROM") => {
                (Some(Use::Change), after)
            }
            [from, after @ ..] if first.is("DISTINCT") && from.is("FROM") => (None, after),
            [or, _, after @ ..] if first.is("UPDATE") && or.is("OR") => (Some(Use::Change), after),
            [next, ..] if first.is("UPDATE") && !next.is("ON OF SET") => {
                (Some(Use::Change), others)
            }
            _ if first.is("FROM JOIN") => (Some(Use::Read), others),
            _ if first.is("INTO") => (Some(Use::Insert), others),
            _ if first.is("REFERENCES") => (Some(Use::Refer), others),
            _ if first.is("ON") && std::mem::take(&mut expects_on) => (Some(Use::Alter), others),
            _ => (None, others),
        };
        if let Some(how) = how {
            while let [condition, more @ ..] = after
                && condition.is("IF NOT EXISTS")
            {
                after = more;
            }
            found.extend(split_name(after).map(|(name, _)| (how, name)));
        }
        rest = after;
    }
    found
}

/// True when a statement reads `table` outside of NOT IN and NOT EXISTS, which yield no rows.
pub(super) fn selects_rows_from(statement: &str, table: &str) -> bool {
    let tokens = tokens(statement);
    // One entry for each open parenthesis.
    let mut negated = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        if token.is("(") {
            negated.push(matches!(&tokens[..at], [.., a, b] if a.is("NOT") && b.is("IN EXISTS")));
        } else if token.is(")") {
            negated.pop();
        } else if token.is("FROM JOIN")
            && !negated.contains(&true)
            && split_name(&tokens[at + 1..]).is_some_and(|it| it.0.eq_ignore_ascii_case(table))
        {
            return true;
        }
    }
    false
}

/// True when a statement stores a row for each row that it reads.
pub(super) fn copies_all(statement: &str) -> bool {
    const PARTIAL: &str = "VIEW VALUES UPDATE WHERE JOIN DISTINCT GROUP LIMIT EXCEPT INTERSECT";
    const AGGREGATES: &str =
        "avg count group_concat json_group_array json_group_object max min string_agg sum total";
    let tokens = tokens(statement);
    tokens.iter().filter(|token| token.is("SELECT")).count() == 1
        && !tokens.iter().any(|token| token.is(PARTIAL))
        && !tokens.windows(2).any(|pair| pair[0].is(AGGREGATES) && pair[1].is("("))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_found_by_their_position() {
        use Use::{Alter, Change, Create, Drop, Insert, Read, Refer, RenameTo};
        for (sql, expected) in [
            (
                "create temp table if not exists `a b`(x references \"p\"(y))",
                &[(Create, "a b"), (Refer, "p")][..],
            ),
            ("DROP TABLE IF EXISTS main.[t];", &[(Drop, "t")]),
            ("ALTER TABLE n RENAME TO 'it''s'", &[(Alter, "n"), (RenameTo, "it''s")]),
            ("ALTER TABLE t RENAME COLUMN a TO b", &[(Alter, "t")]),
            (
                "INSERT INTO a SELECT 'FROM x' FROM b JOIN c ON d",
                &[(Insert, "a"), (Read, "b"), (Read, "c")],
            ),
            ("UPDATE OR IGNORE t SET a = b IS DISTINCT FROM c -- FROM d", &[(Change, "t")]),
            (
                "CREATE TRIGGER r AFTER UPDATE ON t BEGIN DELETE FROM u; END",
                &[(Alter, "t"), (Change, "u")],
            ),
            ("DROP TABLE \"ä", &[(Drop, "ä")]),
        ] {
            assert_eq!(tables(sql), expected, "{sql}");
        }
    }
}
