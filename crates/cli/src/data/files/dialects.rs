//! Rewrites what other programs write and our parsers refuse: the backslash escapes of MySQL and
//! PostgreSQL, and `NaN` in JSON.
//!
//! *Invariant*: a rewritten stream has the lines of the original.

use std::io::{self, BufRead, Read};

use anyhow::{Result, bail};

use quire_base::sql::lexer;

/// Returns the byte that a backslash and `letter` stand for. Returns `None` for a letter or a digit
/// that neither MySQL nor PostgreSQL writes there.
pub(super) fn unescape(letter: u8) -> Option<u8> {
    match letter {
        b'0' => Some(0),
        b'b' => Some(0x08),
        b't' => Some(b'\t'),
        b'n' => Some(b'\n'),
        b'v' => Some(0x0B),
        b'f' => Some(0x0C),
        b'r' => Some(b'\r'),
        b'Z' => Some(0x1A),
        _ if letter.is_ascii_alphanumeric() => None,
        _ => Some(letter),
    }
}

/// True when each backslash of `text` can begin an escape, unlike those of `C:\Users`. A last
/// backslash can escape the separator after it.
pub(super) fn has_only_escapes(text: &str) -> bool {
    let mut bytes = text.bytes();
    while bytes.any(|byte| byte == b'\\') {
        if bytes.next().is_some_and(|letter| unescape(letter).is_none()) {
            return false;
        }
    }
    true
}

/// True for a string with a backslash. MySQL's strings have single or double quotes.
pub(crate) fn is_escaped_string(token: &str) -> bool {
    token.starts_with(['\'', '"']) && token.contains('\\')
}

/// Replaces the escapes in the strings of one statement from [`mysql_quotes`].
pub fn decode_strings(statement: &str) -> Result<String> {
    let mut decoded = String::with_capacity(statement.len());
    let mut copied = 0;
    for token in lexer::tokens(statement).filter(|token| is_escaped_string(token)) {
        let start = lexer::offset(statement, token);
        decoded.push_str(&statement[copied..start]);
        decoded.push_str(&decode_string(token)?);
        copied = start + token.len();
    }
    decoded.push_str(&statement[copied..]);
    Ok(decoded)
}

fn decode_string(token: &str) -> Result<String> {
    let mut text = String::with_capacity(token.len());
    let mut chars = token.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            text.push(c);
            continue;
        }
        match chars.next() {
            // MySQL keeps these, for LIKE.
            Some(sign @ ('%' | '_')) => text.extend(['\\', sign]),
            Some(letter) => match u8::try_from(letter).ok().and_then(unescape) {
                Some(byte) => text.push(byte.into()),
                None => bail!("\\{letter} is no escape of MySQL: leave out --escapes"),
            },
            None => {}
        }
    }

    // SQL cannot hold a NUL.
    if text.contains('\0') && text.ends_with(&token[..1]) {
        let bytes = hex::encode(lexer::unquote(&text));
        return Ok(format!("(CAST(x'{bytes}' AS TEXT))"));
    }
    Ok(text)
}

/// Doubles the quotes that MySQL escapes, so that the dump splits into the right statements.
pub fn mysql_quotes(input: &mut dyn BufRead) -> impl BufRead {
    #[derive(Clone, Copy)]
    enum Within {
        Code,
        Quotes(char),
        Escape(char),
        LineComment,
        BlockComment,
    }

    let mut within = Within::Code;
    let mut previous = ' ';
    Rewritten::new(input, move |c, out| {
        let before = std::mem::replace(&mut previous, c);
        within = match (within, before, c) {
            (Within::Quotes(quote @ ('\'' | '"')), _, '\\') => {
                // The next character decides what this backslash becomes.
                within = Within::Escape(quote);
                return;
            }
            (Within::Escape(quote), ..) => {
                out.push(if c == quote { quote } else { '\\' });
                Within::Quotes(quote)
            }
            (Within::Code, _, '\'' | '"' | '`') => Within::Quotes(c),
            (Within::Code, '-', '-') => Within::LineComment,
            (Within::Code, '/', '*') => {
                previous = ' ';
                Within::BlockComment
            }
            (Within::Quotes(quote), ..) if c == quote => Within::Code,
            (Within::LineComment, _, '\n') | (Within::BlockComment, '*', '/') => Within::Code,
            _ => within,
        };
        out.push(c);
    })
}

/// Turns `NaN` and `Infinity`, as Python writes them, into JSON.
pub(super) fn json_without_nan(input: &mut dyn BufRead) -> impl BufRead {
    let mut in_string = false;
    let mut is_escaped = false;
    let mut word = String::new();
    Rewritten::new(input, move |c, out| {
        if !in_string && (matches!(c, 'N' | 'I') || !word.is_empty()) {
            word.push(c);
            match word.as_str() {
                "NaN" => out.push_str("null"),
                "Infinity" => out.push_str("9.0e999"),
                start if "NaN".starts_with(start) || "Infinity".starts_with(start) => return,
                other => out.push_str(other),
            }
            word.clear();
            return;
        }
        in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        out.push(c);
    })
}

/// A text in which `rewrite` has replaced each character. `input` must return whole characters.
struct Rewritten<'a, F> {
    input: &'a mut dyn BufRead,
    rewrite: F,
    text: String,
    consumed: usize,
}

impl<'a, F: FnMut(char, &mut String)> Rewritten<'a, F> {
    fn new(input: &'a mut dyn BufRead, rewrite: F) -> Self {
        Rewritten { input, rewrite, text: String::new(), consumed: 0 }
    }
}

impl<F: FnMut(char, &mut String)> BufRead for Rewritten<'_, F> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() {
            let chunk = str::from_utf8(self.input.fill_buf()?).map_err(io::Error::other)?;
            if chunk.is_empty() {
                break;
            }
            self.text.clear();
            self.consumed = 0;
            for c in chunk.chars() {
                (self.rewrite)(c, &mut self.text);
            }
            let bytes = chunk.len();
            self.input.consume(bytes);
        }
        Ok(&self.text.as_bytes()[self.consumed..])
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }
}

impl<F: FnMut(char, &mut String)> Read for Rewritten<'_, F> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}
