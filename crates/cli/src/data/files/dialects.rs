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
            // MySQL keeps the backslash of `\%` and `\_`, for LIKE.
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
    enum LexerState {
        Code,
        Quotes(u8),
        Escape(u8),
        LineComment,
        BlockComment,
    }

    let mut within = LexerState::Code;
    let mut previous = b' ';
    RewritingReader::new(input, move |byte, out| {
        let before = std::mem::replace(&mut previous, byte);
        within = match (within, before, byte) {
            (LexerState::Quotes(quote @ (b'\'' | b'"')), _, b'\\') => {
                // The next byte decides what this backslash becomes.
                within = LexerState::Escape(quote);
                return;
            }
            (LexerState::Escape(quote), ..) => {
                out.push(if byte == quote { quote } else { b'\\' });
                LexerState::Quotes(quote)
            }
            (LexerState::Code, _, b'\'' | b'"' | b'`') => LexerState::Quotes(byte),
            (LexerState::Code, b'-', b'-') => LexerState::LineComment,
            (LexerState::Code, b'/', b'*') => {
                previous = b' ';
                LexerState::BlockComment
            }
            (LexerState::Quotes(quote), ..) if byte == quote => LexerState::Code,
            (LexerState::LineComment, _, b'\n') | (LexerState::BlockComment, b'*', b'/') => {
                LexerState::Code
            }
            _ => within,
        };
        out.push(byte);
    })
}

/// Turns `NaN` and `Infinity`, as Python writes them, into JSON.
pub(super) fn json_without_nan(input: &mut dyn BufRead) -> impl BufRead {
    let mut in_string = false;
    let mut is_escaped = false;
    let mut word = Vec::new();
    RewritingReader::new(input, move |byte, out| {
        if !in_string && (matches!(byte, b'N' | b'I') || !word.is_empty()) {
            word.push(byte);
            match word.as_slice() {
                b"NaN" => out.extend(b"null"),
                b"Infinity" => out.extend(b"9.0e999"),
                start if b"NaN".starts_with(start) || b"Infinity".starts_with(start) => return,
                other => out.extend(other),
            }
            word.clear();
            return;
        }
        in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        out.push(byte);
    })
}

/// A reader that passes each byte of `input` through `rewrite`.
struct RewritingReader<'a, F> {
    input: &'a mut dyn BufRead,
    rewrite: F,
    text: Vec<u8>,
    consumed: usize,
}

impl<'a, F: FnMut(u8, &mut Vec<u8>)> RewritingReader<'a, F> {
    fn new(input: &'a mut dyn BufRead, rewrite: F) -> Self {
        RewritingReader { input, rewrite, text: Vec::new(), consumed: 0 }
    }
}

impl<F: FnMut(u8, &mut Vec<u8>)> BufRead for RewritingReader<'_, F> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() {
            let chunk = self.input.fill_buf()?;
            if chunk.is_empty() {
                break;
            }
            self.text.clear();
            self.consumed = 0;
            for &byte in chunk {
                (self.rewrite)(byte, &mut self.text);
            }
            let bytes = chunk.len();
            self.input.consume(bytes);
        }
        Ok(&self.text[self.consumed..])
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }
}

impl<F: FnMut(u8, &mut Vec<u8>)> Read for RewritingReader<'_, F> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}
