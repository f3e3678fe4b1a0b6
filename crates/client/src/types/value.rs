//! SQL values in parameters and rows: owned ([`Value`]), or borrowed to avoid a copy
//! ([`ValueRef`]).
//!
//! *Invariant*: a text may hold bytes that are not UTF-8, because SQLite allows them.

use std::fmt;

use bytes::Bytes;

/// Text, usually UTF-8. The protocol can carry a NUL only inside a [`Value`]. Any other text,
/// such as SQL or a name, is cut at its first NUL when it is sent.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(Bytes);

impl Text {
    /// Text as bytes, UTF-8 or not.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Text as owned bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        self.0.into()
    }

    /// Returns true if the text contains a NUL.
    pub fn has_nul(&self) -> bool {
        self.0.contains(&0)
    }

    /// Text as a string; `None` when it is not UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        str::from_utf8(&self.0).ok()
    }

    /// Text with U+FFFD in place of invalid bytes.
    pub fn to_string_lossy(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.0)
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.to_string_lossy(), f)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_string_lossy())
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Text {
        Text(Bytes::copy_from_slice(text.as_bytes()))
    }
}

impl From<String> for Text {
    fn from(text: String) -> Text {
        Text(text.into())
    }
}

impl From<Vec<u8>> for Text {
    fn from(text: Vec<u8>) -> Text {
        Text(text.into())
    }
}

impl From<&[u8]> for Text {
    fn from(text: &[u8]) -> Text {
        Text(Bytes::copy_from_slice(text))
    }
}

impl From<Bytes> for Text {
    fn from(text: Bytes) -> Text {
        Text(text)
    }
}

/// Owned SQL value. The code of each variant is the number that marks its type on the wire.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Code 1.
    Integer(i64),
    /// Code 2.
    Float(f64),
    /// Code 3, or 12 when the text contains a NUL.
    Text(Text),
    /// Code 4.
    Blob(Bytes),
    /// Code 5.
    Null,
    /// Code 9: seconds since 1970, from an integer in a column declared DATETIME, DATE or
    /// TIMESTAMP. The code occurs only in rows. As a parameter, this variant is sent like
    /// [`Value::Integer`].
    UnixTime(i64),
    /// Code 10: text from a column declared DATETIME, DATE or TIMESTAMP.
    Iso8601(Text),
    /// Code 11: value of a column declared BOOLEAN.
    Boolean(bool),
    /// A parameter that SQLite cannot store, with the reason. The client refuses the statement.
    /// This variant has no code and never occurs in rows.
    Refused(&'static str),
}

impl Value {
    /// Borrows the value.
    pub fn as_ref(&self) -> ValueRef<'_> {
        match self {
            Value::Integer(value) => ValueRef::Integer(*value),
            Value::Float(value) => ValueRef::Float(*value),
            Value::Text(text) => ValueRef::Text(text.as_bytes()),
            Value::Blob(blob) => ValueRef::Blob(blob),
            Value::Null | Value::Refused(_) => ValueRef::Null,
            Value::UnixTime(seconds) => ValueRef::UnixTime(*seconds),
            Value::Iso8601(text) => ValueRef::Iso8601(text.as_bytes()),
            Value::Boolean(value) => ValueRef::Boolean(*value),
        }
    }
}

/// Borrowed [`Value`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ValueRef<'a> {
    /// As [`Value::Integer`].
    Integer(i64),
    /// As [`Value::Float`].
    Float(f64),
    /// As [`Value::Text`].
    Text(&'a [u8]),
    /// As [`Value::Blob`].
    Blob(&'a [u8]),
    /// As [`Value::Null`].
    Null,
    /// As [`Value::UnixTime`].
    UnixTime(i64),
    /// As [`Value::Iso8601`].
    Iso8601(&'a [u8]),
    /// As [`Value::Boolean`].
    Boolean(bool),
}

impl<'a> ValueRef<'a> {
    /// Returns an owned copy of the value.
    pub fn to_value(self) -> Value {
        match self {
            ValueRef::Integer(value) => Value::Integer(value),
            ValueRef::Float(value) => Value::Float(value),
            ValueRef::Text(text) => Value::Text(text.into()),
            ValueRef::Blob(blob) => Value::Blob(Bytes::copy_from_slice(blob)),
            ValueRef::Null => Value::Null,
            ValueRef::UnixTime(seconds) => Value::UnixTime(seconds),
            ValueRef::Iso8601(text) => Value::Iso8601(text.into()),
            ValueRef::Boolean(value) => Value::Boolean(value),
        }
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
