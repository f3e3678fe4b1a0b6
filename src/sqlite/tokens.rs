//! Tokens of an SQL text, for the few statements in which the node reads a name or a value.
//!
//! *Invariant*: each token is a slice of the text. SQLite itself reports syntax errors.

/// Returns the words, strings, quoted names, comments and signs of `sql`, without blanks.
pub(crate) fn with_comments(sql: &str) -> impl Iterator<Item = &str> {
    let mut rest = sql;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r', '\u{feff}']);
        let token;
        (token, rest) = rest.split_at_checked(first_bytes(rest)?)?;
        Some(token)
    })
}

/// Like [`with_comments`], without the comments.
pub(crate) fn tokens(sql: &str) -> impl Iterator<Item = &str> {
    with_comments(sql).filter(|token| !token.starts_with("--") && !token.starts_with("/*"))
}

/// Returns the length of the first token. An open quote or comment runs to the end of the text.
fn first_bytes(sql: &str) -> Option<usize> {
    let through = |from: usize, end: &str| {
        let found = sql.get(from..).and_then(|rest| rest.find(end));
        found.map_or(sql.len(), |at| from + at + end.len())
    };
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || b"_$".contains(&byte) || byte > 127;
    Some(match sql.as_bytes() {
        [] => return None,
        [b'-', b'-', ..] => through(2, "\n"),
        [b'/', b'*', ..] => through(2, "*/"),
        [b'[', ..] => through(1, "]"),
        [b'\'' | b'"' | b'`', ..] => {
            let (quote, mut end) = (sql.get(..1)?, 0);
            // A doubled quote continues the token.
            while sql.get(end..)?.starts_with(quote) {
                end = through(end + 1, quote);
            }
            end
        }
        _ => sql.bytes().take_while(|byte| is_word(*byte)).count().max(1),
    })
}

/// Returns the name or string in a token, without its quotes.
pub(crate) fn unquote(token: &str) -> String {
    let inner = || token.get(1..token.len() - 1).unwrap_or_default();
    match token.get(..1) {
        Some("[") => inner().to_owned(),
        Some(quote @ ("'" | "\"" | "`")) => inner().replace(&quote.repeat(2), quote),
        _ => token.to_owned(),
    }
}

/// Returns the position in `sql` of one of its tokens, in bytes.
pub(crate) fn offset(sql: &str, token: &str) -> usize {
    token.as_ptr().addr() - sql.as_ptr().addr()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_comments_are_one_token_each() {
        let sql = "é.\"a\"\"b\"('--', [x y]) /* ' */ -- end; '";
        let all = ["é", ".", "\"a\"\"b\"", "(", "'--'", ",", "[x y]", ")", "/* ' */", "-- end; '"];
        assert_eq!(with_comments(sql).collect::<Vec<_>>(), all);
        assert_eq!(tokens(sql).map(unquote).collect::<String>(), "é.a\"b(--,x y)");
        assert_eq!(tokens("a 'open é").map(unquote).count(), 2);
        assert_eq!(unquote("'"), "");
    }
}
