//! Reads a PRAGMA statement, and interprets its argument by SQLite's rules.
//!
//! The rules for arguments are those of `sqlite3GetBoolean`, `sqlite3GetInt32` and `getAutoVacuum`
//! in SQLite's source.
//!
//! *Invariant*: the functions are pure, accept any text, and do not allocate.

use super::lexer::{self, is_any, offset};
use super::{Verb, is_blank, skip_blank};

/// A statement of the form `PRAGMA [schema.]name [= argument]` or `PRAGMA [schema.]name(argument)`.
/// Its parts have no outer quotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pragma<'a> {
    pub schema: Option<&'a str>,
    pub name: &'a str,
    /// A number keeps its minus sign, and loses its plus sign.
    pub argument: Option<&'a str>,
    /// True when no part is missing, and only blanks, comments and semicolons follow.
    is_whole: bool,
}

impl<'a> Pragma<'a> {
    /// Reads the PRAGMA at the start of `text`, whatever follows it.
    pub fn parse(text: &'a str) -> Option<Pragma<'a>> {
        if Verb::of(text) != Verb::Pragma {
            return None;
        }
        let mut reader = Reader { rest: skip_blank(text) };
        let _keyword = reader.token()?;

        let mut schema = None;
        let mut name = unquoted(reader.token()?)?;
        if reader.skip(".") {
            schema = Some(name);
            name = unquoted(reader.token()?)?;
        }

        let mut argument = None;
        let mut has_all_parts = true;
        if reader.skip("=") {
            // SQLite reads `==` as `=`.
            reader.skip("=");
            argument = reader.argument();
            has_all_parts = argument.is_some();
        } else if reader.skip("(") {
            argument = reader.argument();
            has_all_parts = argument.is_some() && reader.skip(")");
        }

        let is_whole = has_all_parts && is_blank(reader.rest);
        Some(Pragma { schema, name, argument, is_whole })
    }

    /// Reads a text that is one whole PRAGMA, and nothing else.
    pub fn parse_exact(text: &'a str) -> Option<Pragma<'a>> {
        Pragma::parse(text).filter(|pragma| pragma.is_whole)
    }

    /// Like [`Pragma::parse`], but EXPLAIN or EXPLAIN QUERY PLAN may precede the PRAGMA.
    pub fn parse_after_explain(text: &'a str) -> Option<Pragma<'a>> {
        if Verb::of(text) != Verb::Explain {
            return Pragma::parse(text);
        }
        let mut reader = Reader { rest: skip_blank(text) };
        for keyword in ["EXPLAIN", "QUERY", "PLAN"] {
            reader.skip(keyword);
        }
        Pragma::parse(reader.rest)
    }

    /// True when the PRAGMA has this name. Ignores case.
    pub fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// Returns the argument as a boolean. An unknown word and a negative number mean false.
    pub fn boolean(&self) -> Option<bool> {
        let argument = self.argument?;
        if argument.starts_with(|first: char| first.is_ascii_digit()) {
            return Some(self.small_number() != 0);
        }
        Some(is_any(argument, &["on", "yes", "true"]))
    }

    /// Returns the argument as a mode of `auto_vacuum`: 0 is none, 1 is full and 2 is incremental.
    /// An unknown mode means none.
    pub fn auto_vacuum_mode(&self) -> Option<i64> {
        let argument = self.argument?;
        let number = self.small_number();
        if number == 1 || argument.eq_ignore_ascii_case("full") {
            Some(1)
        } else if number == 2 || argument.eq_ignore_ascii_case("incremental") {
            Some(2)
        } else {
            Some(0)
        }
    }

    /// Returns the decimal or hexadecimal number with which the argument begins. A negative number
    /// gives `None`.
    pub fn unsigned_number(&self) -> Option<u64> {
        let argument = self.argument?;
        let hexadecimal = argument.strip_prefix("0x").or_else(|| argument.strip_prefix("0X"));
        let (text, radix) = match hexadecimal {
            Some(digits) => (digits, 16),
            None => (argument.strip_prefix('+').unwrap_or(argument), 10),
        };
        let digits = text.split(|c: char| !c.is_digit(radix)).next()?;
        u64::from_str_radix(digits, radix).ok()
    }

    /// Like [`Pragma::unsigned_number`]. As in SQLite, a word or a number above 31 bits is 0.
    fn small_number(&self) -> i32 {
        self.unsigned_number().and_then(|number| i32::try_from(number).ok()).unwrap_or(0)
    }
}

/// Takes the tokens of one statement from the front of a text.
struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    /// Returns the next token and the text after it. Returns `None` at the end of the statement.
    fn peek(&self) -> Option<(&'a str, &'a str)> {
        let token = lexer::tokens(self.rest).next().filter(|token| *token != ";")?;
        let after = self.rest.get(offset(self.rest, token) + token.len()..)?;
        Some((token, after))
    }

    fn token(&mut self) -> Option<&'a str> {
        let (token, after) = self.peek()?;
        self.rest = after;
        Some(token)
    }

    /// Takes the next token if it is `expected`, and returns true if so.
    fn skip(&mut self, expected: &str) -> bool {
        match self.peek() {
            Some((token, after)) if token.eq_ignore_ascii_case(expected) => {
                self.rest = after;
                true
            }
            _ => false,
        }
    }

    /// Takes a word, a string, or a number with its sign.
    fn argument(&mut self) -> Option<&'a str> {
        self.skip("+");
        let text = self.rest;
        let first = self.token()?;
        let value = if first == "-" { self.token()? } else { first };

        let mut end = offset(text, value) + value.len();
        if value.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            // The lexer splits a number such as `1.5e-3` into several tokens.
            let start = offset(text, value);
            end = start + number_bytes(text.get(start..)?);
        }
        self.rest = text.get(end..)?;
        unquoted(text.get(offset(text, first)..end)?)
    }
}

/// Returns the length of the number at the start of `text`, with its fraction and its exponent.
fn number_bytes(text: &str) -> usize {
    let mut follows_e = false;
    for (at, byte) in text.bytes().enumerate() {
        let is_sign_of_exponent = follows_e && matches!(byte, b'+' | b'-');
        if !byte.is_ascii_alphanumeric() && byte != b'.' && !is_sign_of_exponent {
            return at;
        }
        follows_e = byte.eq_ignore_ascii_case(&b'e');
    }
    text.len()
}

/// Returns a token without its outer quotes. Returns `None` if the closing quote is missing.
fn unquoted(token: &str) -> Option<&str> {
    let close = match token.chars().next()? {
        '[' => ']',
        quote @ ('\'' | '"' | '`') => quote,
        _ => return Some(token),
    };
    token.get(1..)?.strip_suffix(close)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{pragma_argument, turns_foreign_keys_off};

    #[test]
    fn the_parts_are_found_in_each_spelling() {
        for (text, schema, name, argument) in [
            ("PRAGMA a", None, "a", None),
            ("; /* b */ pragma main . \"A\" ; -- c", Some("main"), "A", None),
            ("PRAGMA/**/[a]==`b`;", None, "a", Some("b")),
            ("PRAGMA a /* ; */ ( 'b c' )", None, "a", Some("b c")),
            ("PRAGMA a = ''", None, "a", Some("")),
            ("PRAGMA a(+2)", None, "a", Some("2")),
            ("PRAGMA a = -2000", None, "a", Some("-2000")),
            ("PRAGMA a = 1.5e-3-- b", None, "a", Some("1.5e-3")),
            ("PRAGMA a(.5)", None, "a", Some(".5")),
        ] {
            let expected = Pragma { schema, name, argument, is_whole: true };
            assert_eq!(Pragma::parse_exact(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn only_one_whole_pragma_is_exact() {
        for text in ["", "SELECT 1", "PRAGMA", "PRAGMA; a", "PRAGMAa", "PRAGMA a.", "PRAGMA 'a"] {
            assert_eq!(Pragma::parse(text), None, "{text}");
        }
        for rest in ["=", "= ;", "= -", "= 'é", "()", "(1", "= 0 DROP TABLE t", "; b"] {
            let text = format!("PRAGMA a {rest}");
            assert!(Pragma::parse(&text).is_some_and(|pragma| pragma.is("A")), "{text}");
            assert_eq!(Pragma::parse_exact(&text), None, "{text}");
        }
    }

    #[test]
    fn a_boolean_is_read_as_sqlite_reads_it() {
        let on = "1 +2 01 256 0x100 0xA 0X1f 2147483647 1.5 1e-9 '1x' On 'yes' [true]";
        let off = "0 00 0x0 -1 '+1' 0.5 .5 2147483648 0x80000000 4294967297 x1 OFF no full ''";
        for (arguments, is_on) in [(on, true), (off, false)] {
            for argument in arguments.split(' ') {
                let text = format!("PRAGMA foreign_keys = {argument}");
                assert_eq!(Pragma::parse_exact(&text).unwrap().boolean(), Some(is_on), "{text}");
                assert_eq!(turns_foreign_keys_off(&text), !is_on, "{text}");
            }
        }
        assert_eq!(Pragma::parse("PRAGMA foreign_keys").unwrap().boolean(), None);
        assert!(!turns_foreign_keys_off("PRAGMA foreign_keys"));
    }

    #[test]
    fn a_mode_of_auto_vacuum_is_read_as_sqlite_reads_it() {
        for (arguments, mode) in
            [("0 none 3 257 -1 on", 0), ("1 FULL 01 '+1' 1.5", 1), ("2 'incremental' 0x2", 2)]
        {
            for argument in arguments.split(' ') {
                let text = format!("PRAGMA auto_vacuum = {argument}");
                assert_eq!(Pragma::parse(&text).unwrap().auto_vacuum_mode(), Some(mode), "{text}");
            }
        }
    }

    #[test]
    fn explain_does_not_hide_a_setting() {
        for explain in ["", "explain", "EXPLAIN QUERY PLAN"] {
            let text = format!("{explain} PRAGMA main.a('b')");
            assert_eq!(pragma_argument(&text), Some(("a", "b")), "{text}");
        }
        assert_eq!(pragma_argument("EXPLAIN SELECT a = 1"), None);
    }
}
