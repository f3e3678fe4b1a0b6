//! One field of a file, and the literals for values that plain CSV cannot hold.
//!
//! | value | field |
//! |---|---|
//! | NULL | empty; `\N` where the row would otherwise be skipped |
//! | blob | `x'00ff'`; a BLOB column also takes the shell's `00ff` |
//! | text | in quotes where it could mean something else |
//! | text that even quotes cannot keep, such as bytes that are not UTF-8 | `CAST(x'e9' AS TEXT)` |

use quire_client::Value;

use crate::output::table::needs_guard;

use super::plan::Options;
use super::values::numbers::{self, Decimal, ParsedNumber};

pub(super) const NULL: &str = "\\N";

/// How a field is quoted, which shows whether it is meant as text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Notation {
    Bare,
    /// In quotes, like all else in the file.
    AlwaysQuoted,
    /// In quotes that need not mark it as text, as when it contains a separator.
    Quoted,
    /// In quotes that have no other purpose than to mark it as text.
    MarkedText,
    JsonString,
    /// A number or a boolean of JSON.
    JsonValue,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RawField<'a> {
    pub text: &'a str,
    pub notation: Notation,
}

impl<'a> RawField<'a> {
    /// Returns the text without the `'` that an export puts before a formula in CSV.
    #[inline]
    pub(super) fn unguarded(self, options: &Options) -> &'a str {
        let is_guarded = |rest: &&str| {
            let has_guards = !options.exact && (options.guarded || !options.as_sqlite3);
            has_guards && self.notation != Notation::JsonString && needs_guard(rest.as_bytes())
        };
        self.text.strip_prefix('\'').filter(is_guarded).unwrap_or(self.text)
    }

    /// Parses a number. A JSON number always has a decimal point, whatever `decimal` is.
    #[inline]
    pub(super) fn number(self, decimal: Decimal) -> Option<ParsedNumber<'a>> {
        let is_json = self.notation == Notation::JsonValue;
        numbers::parse(self.text, if is_json { Decimal::Point } else { decimal })
    }

    /// Reads a value for a BLOB column: hex digits are bytes, and only a signed value is a number.
    pub(super) fn bytes_or_number(self) -> Option<Value> {
        if self.notation == Notation::JsonValue || self.text.starts_with(['+', '-']) {
            return Some(self.number(Decimal::Point)?.amount.into());
        }
        let bytes = hex::decode(self.text.strip_prefix("\\x").unwrap_or(self.text)).ok()?;
        Some(Value::Blob(bytes.into()))
    }
}

/// Parses the literals `\N`, `x'..'` and `CAST(x'..' AS TEXT)`.
#[inline]
pub(super) fn literal(text: &str) -> Option<Value> {
    let bytes = |text: &str| hex::decode(text.strip_prefix("x'")?.strip_suffix('\'')?).ok();
    match text.strip_prefix("CAST(") {
        Some(cast) => Some(Value::Text(bytes(cast.strip_suffix(" AS TEXT)")?)?.into())),
        None if text == NULL => Some(Value::Null),
        None => Some(Value::Blob(bytes(text)?.into())),
    }
}

/// True when CSV can hold the text only in quotes.
pub(super) fn needs_quotes(text: &str, separator: u8) -> bool {
    text.bytes().any(|byte| byte == separator || matches!(byte, b'"' | b'\r' | b'\n'))
}

/// True when a value begins and ends with a single quote.
#[inline]
pub(super) fn has_single_quotes(text: &str) -> bool {
    matches!(text.as_bytes(), [b'\'', .., b'\''])
}
