//! Values of clients and SQLite: owned ([`Value`]), or borrowed for speed ([`ValueRef`]).
//!
//! *Invariant*: a text may hold bytes that are not UTF-8, because SQLite allows them.

use std::fmt;

use bytes::Bytes;

/// Text, usually UTF-8. Only a text inside a value may contain a NUL. On the wire every other text
/// ends at its first NUL.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(Bytes);

impl Text {
    /// Text as bytes, UTF-8 or not.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Text as a string; `None` when it is not UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        str::from_utf8(&self.0).ok()
    }

    /// Text with U+FFFD in place of invalid bytes.
    pub fn to_string_lossy(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.0)
    }

    /// Value as SQLite stores it: integer, float, text, blob or NULL.
    pub fn stored(self) -> ValueRef<'a> {
        match self {
            ValueRef::UnixTime(seconds) => ValueRef::Integer(seconds),
            ValueRef::Iso8601(text) => ValueRef::Text(text),
            ValueRef::Boolean(value) => ValueRef::Integer(i64::from(value)),
            stored => stored,
        }
    }
}
