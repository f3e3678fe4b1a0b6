//! Splits SQL text into words, strings, quoted names, comments and signs.
//!
//! *Invariant*: each token is a slice of the text. An open quote or comment runs to the text's end.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    Semicolon,
    /// Blanks and comments. `ended` is false for a `/*` without its `*/`.
    Blank {
        ended: bool,
    },
    Word(&'a str),
    /// String or quoted name. `ended` is false when the closing quote is missing.
    Quoted {
        ended: bool,
    },
    Other,
}

/// First token of `text` and its length in bytes; `None` at the end.
#[inline]
pub(super) fn token(text: &str) -> Option<(Token<'_>, usize)> {
    Some(match text.as_bytes() {
        [] => return None,
        [b';', ..] => (Token::Semicolon, 1),
        [b' ' | b'\t'..=b'\r', ..] => (Token::Blank { ended: true }, 1),
        // SQLite treats a byte order mark as a blank wherever a word could begin.
        [0xEF, 0xBB, 0xBF, ..] => (Token::Blank { ended: true }, 3),
        [b'-', b'-', ..] => {
            (Token::Blank { ended: true }, text.find('\n').map_or(text.len(), |at| at + 1))
        }
        [b'/', b'*', ..] => {
            let end = text.get(2..).and_then(|inner| inner.find("*/"));
            (Token::Blank { ended: end.is_some() }, end.map_or(text.len(), |at| at + 4))
        }
        // A string with a doubled quote is read as two adjacent strings, which cover the same text.
        [first @ (b'\'' | b'"' | b'`' | b'['), ..] => {
            let close = if *first == b'[' { ']' } else { char::from(*first) };
            let end = text.get(1..).and_then(|inner| inner.find(close));
            (Token::Quoted { ended: end.is_some() }, end.map_or(text.len(), |at| at + 2))
        }
        [first, ..] if is_word(*first) => {
            let len = text.bytes().position(|byte| !is_word(byte)).unwrap_or(text.len());
            (Token::Word(text.get(..len).unwrap_or_default()), len)
        }
        _ => (Token::Other, 1),
    })
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || !byte.is_ascii()
}

/// Returns each token of `sql` with its text, including blanks and comments.
#[inline]
pub(super) fn scan(mut sql: &str) -> impl Iterator<Item = (Token<'_>, &str)> {
    std::iter::from_fn(move || {
        let (found, len) = token(sql)?;
        let (text, rest) = sql.split_at_checked(len)?;
        sql = rest;
        Some((found, text))
    })
}

fn is_comment(token: &str) -> bool {
    token.starts_with("--") || token.starts_with("/*")
}

/// Returns the tokens and comments of `sql`, without blanks. A doubled quote continues its token.
pub fn with_comments(mut sql: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        loop {
            let (found, mut len) = token(sql)?;
            if let Some(quote @ (b'\'' | b'"' | b'`')) = sql.as_bytes().first() {
                while sql.as_bytes().get(len) == Some(quote) {
                    len += token(sql.get(len..)?)?.1;
                }
            }

            let (text, rest) = sql.split_at_checked(len)?;
            sql = rest;
            if !matches!(found, Token::Blank { .. }) || is_comment(text) {
                return Some(text);
            }
        }
    })
}

/// Like [`with_comments`], without the comments.
pub fn tokens(sql: &str) -> impl Iterator<Item = &str> {
    with_comments(sql).filter(|token| !is_comment(token))
}

/// Returns `name` in double quotes, for use in a statement.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// True when `word` is in the list `of`. Ignores case.
pub fn is_any(word: &str, of: &[&str]) -> bool {
    of.iter().any(|expected| expected.eq_ignore_ascii_case(word))
}

/// Returns the name or string in a token, without its quotes.
pub fn unquote(token: &str) -> String {
    let inner = || token.get(1..token.len() - 1).unwrap_or_default();
    match token.get(..1) {
        Some("[") => inner().to_owned(),
        Some(quote @ ("'" | "\"" | "`")) => inner().replace(&quote.repeat(2), quote),
        _ => token.to_owned(),
    }
}

/// Returns the position in `sql` of one of its tokens, in bytes.
pub fn offset(sql: &str, token: &str) -> usize {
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
