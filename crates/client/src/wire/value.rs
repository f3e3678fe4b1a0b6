//! Encoding of values: their type codes, and the parameters of a request ([`Params`]).
//!
//! Decoding a request leaves the values of its parameters encoded. The server decodes them when it
//! runs the statement. So a bad value fails only that statement ([`BadParameter`]). The type codes
//! precede the values and are read with the request: a frame that ends within the type codes is
//! malformed.
//!
//! *Invariant*: a text may be any bytes and need not be UTF-8, as in SQLite.

use bytes::{BufMut, Bytes, BytesMut};

use super::code;
use super::error::{ErrorReaction, WireError};
use super::field::{Fields, WORD, find_nul, len_u64, padding, put_blob, put_text_without_nul};

pub use crate::types::value::{Text, Value, ValueRef};

pub(super) const INTEGER: u8 = 1;
pub(super) const FLOAT: u8 = 2;
pub(super) const TEXT: u8 = 3;
pub(super) const BLOB: u8 = 4;
pub(super) const NULL: u8 = 5;
pub(super) const UNIXTIME: u8 = 9;
pub(super) const ISO8601: u8 = 10;
pub(super) const BOOLEAN: u8 = 11;
/// Type code of a text that contains a NUL. Such a text is encoded like a blob. Only Quire has this
/// code: dqlite cuts the text off at the NUL.
pub(super) const TEXT_WITH_NUL: u8 = 12;

impl<'a> ValueRef<'a> {
    /// Cuts a text off at its first NUL, as clients of dqlite expect. Other values stay unchanged.
    pub fn cut(self) -> ValueRef<'a> {
        let cut = |text: &'a [u8]| text.split(|byte| *byte == 0).next().unwrap_or_default();
        match self {
            ValueRef::Text(text) if find_nul(text).is_some() => ValueRef::Text(cut(text)),
            ValueRef::Iso8601(text) if find_nul(text).is_some() => ValueRef::Iso8601(cut(text)),
            value => value,
        }
    }

    /// Returns the type code of the value.
    pub fn code(self) -> u8 {
        match self {
            ValueRef::Text(text) | ValueRef::Iso8601(text) if find_nul(text).is_some() => {
                TEXT_WITH_NUL
            }
            ValueRef::Integer(_) => INTEGER,
            ValueRef::Float(_) => FLOAT,
            ValueRef::Text(_) => TEXT,
            ValueRef::Blob(_) => BLOB,
            ValueRef::Null => NULL,
            ValueRef::UnixTime(_) => UNIXTIME,
            ValueRef::Iso8601(_) => ISO8601,
            ValueRef::Boolean(_) => BOOLEAN,
        }
    }

    /// Appends the value, and returns its type code.
    #[inline]
    pub(super) fn put(self, out: &mut BytesMut) -> u8 {
        let code = self.code();
        match self {
            ValueRef::Integer(value) | ValueRef::UnixTime(value) => out.put_i64_le(value),
            ValueRef::Float(value) => out.put_f64_le(value),
            ValueRef::Text(text) | ValueRef::Iso8601(text) if code != TEXT_WITH_NUL => {
                put_text_without_nul(out, text);
            }
            ValueRef::Text(bytes) | ValueRef::Iso8601(bytes) | ValueRef::Blob(bytes) => {
                put_blob(out, bytes);
            }
            ValueRef::Null => out.put_u64_le(0),
            ValueRef::Boolean(value) => out.put_u64_le(u64::from(value)),
        }
        code
    }

    /// Returns an upper bound of the bytes that [`ValueRef::put`] appends.
    pub(super) fn put_bytes_max(self) -> usize {
        match self {
            ValueRef::Text(bytes) | ValueRef::Iso8601(bytes) | ValueRef::Blob(bytes) => {
                bytes.len().saturating_add(2 * WORD)
            }
            _ => WORD,
        }
    }

    pub(super) fn get(code: u8, reader: &mut Fields<'a>) -> Result<ValueRef<'a>, WireError> {
        Ok(match code {
            INTEGER => ValueRef::Integer(reader.i64("an integer")?),
            FLOAT => ValueRef::Float(f64::from_bits(reader.u64("a float")?)),
            TEXT => ValueRef::Text(reader.text("a text value")?),
            TEXT_WITH_NUL => ValueRef::Text(reader.blob("a text value")?),
            BLOB => ValueRef::Blob(reader.blob("a blob value")?),
            NULL => {
                reader.u64("a null")?;
                ValueRef::Null
            }
            UNIXTIME => ValueRef::UnixTime(reader.i64("a time")?),
            ISO8601 => ValueRef::Iso8601(reader.text("a time text")?),
            BOOLEAN => ValueRef::Boolean(reader.u64("a boolean")? != 0),
            _ => return Err(WireError::Malformed("type code of a value")),
        })
    }
}

/// Class of the type that a column has in `CREATE TABLE`. The class decides with which type code
/// the column's values are sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeclaredType {
    /// Any other declared type, or none. Values are sent with the type that SQLite stored.
    #[default]
    Plain,
    /// Declared type DATETIME, DATE or TIMESTAMP.
    Time,
    /// Declared type BOOLEAN.
    Boolean,
}

impl DeclaredType {
    /// Returns the variant for a declared type. The whole name must match, ignoring case. So
    /// `DATETIME(6)` gives `Plain`.
    pub fn of(declared: Option<&str>) -> DeclaredType {
        let Some(declared) = declared else { return DeclaredType::Plain };
        if ["DATETIME", "DATE", "TIMESTAMP"].iter().any(|t| t.eq_ignore_ascii_case(declared)) {
            DeclaredType::Time
        } else if "BOOLEAN".eq_ignore_ascii_case(declared) {
            DeclaredType::Boolean
        } else {
            DeclaredType::Plain
        }
    }

    /// Converts an integer or a text in a `Time` column to a time, and 0 or 1 in a `Boolean`
    /// column to a boolean. All other values stay unchanged.
    pub fn convert(self, value: ValueRef<'_>) -> ValueRef<'_> {
        match (self, value) {
            (DeclaredType::Time, ValueRef::Integer(seconds)) => ValueRef::UnixTime(seconds),
            // dqlite's clients read an empty time as NULL.
            (DeclaredType::Time, ValueRef::Text(text)) if !text.is_empty() => {
                ValueRef::Iso8601(text)
            }
            (DeclaredType::Boolean, ValueRef::Integer(value @ (0 | 1))) => {
                ValueRef::Boolean(value == 1)
            }
            (_, value) => value,
        }
    }
}

/// Parameter that cannot be bound: its value is cut short, or its type is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("bind parameters")]
pub struct BadParameter;

impl BadParameter {
    /// Returns the failure that the server sends to the client for this error.
    pub fn answer(self) -> ErrorReaction {
        ErrorReaction::Failure { code: code::ERROR, text: code::BIND_PARAMETERS }
    }
}

/// Encoded parameters of a request. Cloning them is cheap. `Debug` shows their number only.
///
/// The protocol has two layouts of parameters, and calls them *schema* 0 and 1. The number of
/// parameters has 8 bits in schema 0, and 32 bits in schema 1.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Params {
    /// True for schema 1, false for schema 0.
    wide: bool,
    codes: Bytes,
    values: Bytes,
}

impl std::fmt::Debug for Params {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} parameters", self.len())
    }
}

impl Params {
    /// Largest number of parameters in schema 0.
    pub const NARROW_MAX: usize = 255;

    /// Encodes parameters in schema 0, or in schema 1 if there are more than schema 0 can carry.
    pub fn new<'a>(values: impl IntoIterator<Item = ValueRef<'a>>) -> Params {
        let mut codes = BytesMut::new();
        let mut bytes = BytesMut::new();
        for value in values {
            // Servers refuse a parameter of type `UNIXTIME`, so the time is sent as an integer.
            let value = match value {
                ValueRef::UnixTime(seconds) => ValueRef::Integer(seconds),
                value => value,
            };
            codes.put_u8(value.put(&mut bytes));
        }
        let wide = codes.len() > Params::NARROW_MAX;
        Params { wide, codes: codes.freeze(), values: bytes.freeze() }
    }

    /// Converts the parameters to schema 1.
    pub fn widened(mut self) -> Params {
        self.wide = true;
        self
    }

    /// Returns the number of parameters.
    pub fn len(&self) -> usize {
        self.codes.len()
    }

    /// True when there are no parameters.
    pub fn is_empty(&self) -> bool {
        self.codes.is_empty()
    }

    /// Returns the schema of a request with these parameters.
    pub fn schema(&self) -> u8 {
        u8::from(self.wide)
    }

    /// Decodes all values. Texts and blobs are not copied, but point into the request's frame. So
    /// the frame stays in memory until they are dropped.
    pub fn to_values(&self) -> Result<Vec<Value>, BadParameter> {
        let share = |part: &[u8]| self.values.slice_ref(part);
        let value = |value| match value {
            ValueRef::Text(text) => Value::Text(share(text).into()),
            ValueRef::Iso8601(text) => Value::Iso8601(share(text).into()),
            ValueRef::Blob(blob) => Value::Blob(share(blob)),
            other => other.to_value(),
        };
        self.iter().map(|param| param.map(value)).collect()
    }

    /// Returns an iterator that decodes the values. The iterator ends after its first error.
    pub fn iter(&self) -> ParamsIter<'_> {
        ParamsIter { codes: self.codes.iter(), reader: Fields::new(&self.values), failed: false }
    }

    /// Reads the parameters at the end of a body, if there are any.
    pub(super) fn get(body: &Bytes, reader: Fields<'_>, wide: bool) -> Result<Params, WireError> {
        if reader.is_empty() {
            return Ok(Params { wide, ..Params::default() });
        }
        let mut reader = reader;
        let field = "the types of the parameters";
        let (count, before) = if wide {
            let count = usize::try_from(reader.u32(field)?);
            (count.map_err(|_| WireError::Truncated(field))?, 4)
        } else {
            let [count] = reader.array(field)?;
            (usize::from(count), 1)
        };
        let codes = reader.padded(count, before, field)?;
        if codes.is_empty() {
            // The request has 0 parameters. Any remaining bytes of the body are ignored.
            return Ok(Params { wide, ..Params::default() });
        }
        Ok(Params { wide, codes: body.slice_ref(codes), values: body.slice_ref(reader.rest()) })
    }

    /// Appends the parameters; nothing when there are none.
    pub(super) fn put(&self, out: &mut BytesMut) -> Result<(), WireError> {
        if self.codes.is_empty() {
            return Ok(());
        }
        let too_many = |_| WireError::Malformed("number of parameters");
        let before = if self.wide {
            out.put_u32_le(u32::try_from(self.codes.len()).map_err(too_many)?);
            4
        } else {
            out.put_u8(u8::try_from(self.codes.len()).map_err(too_many)?);
            1
        };
        out.put_slice(&self.codes);
        out.put_bytes(0, padding(self.codes.len().saturating_add(before)));
        out.put_slice(&self.values);
        Ok(())
    }

    /// Appends the size of the encoded parameters in bytes, then the parameters in schema 1.
    pub(super) fn put_sized(&self, out: &mut BytesMut) -> Result<(), WireError> {
        let start = out.len();
        out.put_u64_le(0);
        self.clone().widened().put(out)?;
        let bytes = len_u64(out.len().saturating_sub(start).saturating_sub(WORD));
        if let Some(len) = out.get_mut(start..).and_then(<[u8]>::first_chunk_mut) {
            *len = bytes.to_le_bytes();
        }
        Ok(())
    }

    /// Returns an upper bound of the bytes that the parameters add to a request.
    pub fn encoded_bytes_max(&self) -> u64 {
        len_u64(self.codes.len()).saturating_add(len_u64(self.values.len())).saturating_add(16)
    }
}

impl<'a> IntoIterator for &'a Params {
    type Item = Result<ValueRef<'a>, BadParameter>;
    type IntoIter = ParamsIter<'a>;

    fn into_iter(self) -> ParamsIter<'a> {
        self.iter()
    }
}

/// Iterator of [`Params::iter`].
#[derive(Clone, Debug)]
pub struct ParamsIter<'a> {
    codes: std::slice::Iter<'a, u8>,
    reader: Fields<'a>,
    failed: bool,
}

impl<'a> Iterator for ParamsIter<'a> {
    type Item = Result<ValueRef<'a>, BadParameter>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let value = match *self.codes.next()? {
            UNIXTIME => Err(BadParameter),
            code => ValueRef::get(code, &mut self.reader).map_err(|_| BadParameter),
        };
        self.failed = value.is_err();
        Some(value)
    }
}
