//! What the functions share: their flags, and the reading of their arguments.

use std::borrow::Cow;

use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Error, Result};

pub(super) const FLAGS: FunctionFlags = FunctionFlags::SQLITE_UTF8
    .union(FunctionFlags::SQLITE_DETERMINISTIC)
    .union(FunctionFlags::SQLITE_INNOCUOUS);

/// A scalar function: its name, its number of arguments, and its code.
pub(super) type Scalar = (&'static str, i32, fn(&Context<'_>) -> Result<Option<Value>>);

pub(super) fn register_all(connection: &Connection, all: &[Scalar]) -> Result<()> {
    all.iter().try_for_each(|&(name, arguments, function)| {
        connection.create_scalar_function(name, arguments, FLAGS, move |context| function(context))
    })
}

pub(super) fn fail<T>(why: impl Into<String>) -> Result<T> {
    Err(Error::UserFunctionError(why.into().into()))
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Number {
    Integer(i64),
    Real(f64),
}

impl Number {
    pub(super) fn as_real(self) -> f64 {
        match self {
            Number::Integer(integer) => integer as f64,
            Number::Real(real) => real,
        }
    }
}

pub(super) fn real(context: &Context<'_>, argument: usize) -> Option<f64> {
    number(context.get_raw(argument)).map(Number::as_real)
}

/// Converts a value to a number. A text is accepted if it is a number, such as `'2.5'`.
pub(super) fn number(value: ValueRef<'_>) -> Option<Number> {
    match value {
        ValueRef::Integer(integer) => Some(Number::Integer(integer)),
        ValueRef::Real(real) => Some(Number::Real(real)),
        ValueRef::Text(text) => {
            let is_blank = |c| matches!(c, ' ' | '\t'..='\r');
            let text = str::from_utf8(text).ok()?.trim_matches(is_blank);
            if let Ok(integer) = text.parse() {
                return Some(Number::Integer(integer));
            }
            // Rust also parses "inf" and "nan", but SQLite does not. `plain` excludes these words.
            let plain = text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte));
            text.parse().ok().filter(|_| plain).map(Number::Real)
        }
        ValueRef::Null | ValueRef::Blob(_) => None,
    }
}

pub(super) fn text(value: ValueRef<'_>) -> Option<Cow<'_, [u8]>> {
    match value {
        ValueRef::Null => None,
        ValueRef::Integer(integer) => Some(integer.to_string().into_bytes().into()),
        ValueRef::Real(real) => Some(format!("{real:?}").into_bytes().into()),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(bytes.into()),
    }
}
