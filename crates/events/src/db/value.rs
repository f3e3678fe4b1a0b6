//! Values in parameters and rows.

use bytes::Bytes;

use super::error::DbError;

/// An SQL value.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// NULL.
    #[default]
    Null,
    /// An integer. A `u64` is stored with the same 64 bits, so a very large one becomes negative.
    Integer(i64),
    /// A floating-point number.
    Real(f64),
    /// A text.
    Text(String),
    /// Bytes.
    Blob(Bytes),
}

impl Value {
    /// Returns the size of the content.
    pub fn bytes(&self) -> usize {
        match self {
            Value::Text(text) => text.len(),
            Value::Blob(blob) => blob.len(),
            _ => size_of::<i64>(),
        }
    }
}

macro_rules! value_from {
    ($($name:ident: $type:ty => $value:expr;)*) => {$(
        impl From<$type> for Value {
            fn from($name: $type) -> Value {
                $value
            }
        }
    )*};
}

value_from! {
    number: i32 => Value::Integer(number.into());
    number: u32 => Value::Integer(number.into());
    number: i64 => Value::Integer(number);
    number: u64 => Value::Integer(number.cast_signed());
    number: f64 => Value::Real(number);
    text: &str => Value::Text(text.to_owned());
    text: &String => Value::Text(text.clone());
    text: String => Value::Text(text);
    blob: &[u8] => Value::Blob(Bytes::copy_from_slice(blob));
    blob: Vec<u8> => Value::Blob(blob.into());
    blob: Bytes => Value::Blob(blob);
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, T::into)
    }
}

/// A type that a [`Row`] can return.
pub trait FromValue: Sized {
    /// Converts the value. Returns `None` if it has another type.
    fn from_value(value: Value) -> Option<Self>;
}

macro_rules! from_value {
    ($($type:ty { $($pattern:pat => $result:expr),* })*) => {$(
        impl FromValue for $type {
            fn from_value(value: Value) -> Option<$type> {
                match value {
                    $($pattern => $result,)*
                    _ => None,
                }
            }
        }
    )*};
}

from_value! {
    i64 { Value::Integer(number) => Some(number) }
    u64 { Value::Integer(number) => Some(number.cast_unsigned()) }
    u32 { Value::Integer(number) => number.try_into().ok() }
    f64 { Value::Real(number) => Some(number) }
    // MariaDB stores names as bytes, so that it compares them exactly.
    String { Value::Text(text) => Some(text), Value::Blob(it) => String::from_utf8(it.into()).ok() }
    Bytes { Value::Blob(blob) => Some(blob), Value::Text(text) => Some(text.into()) }
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: Value) -> Option<Option<T>> {
        if value == Value::Null { Some(None) } else { T::from_value(value).map(Some) }
    }
}

/// A row of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct Row(pub Vec<Value>);

impl Row {
    /// Moves the value out of a column. The first column is 0.
    pub fn take<T: FromValue>(&mut self, column: usize) -> Result<T, DbError> {
        self.0.get_mut(column).map(std::mem::take).and_then(T::from_value).ok_or_else(|| {
            DbError::Refused(format!("column {column} is no {}", std::any::type_name::<T>()))
        })
    }

    /// Returns the first value, if it is an integer.
    pub fn first_integer(&self) -> Option<i64> {
        match self.0.first() {
            Some(Value::Integer(number)) => Some(*number),
            _ => None,
        }
    }

    /// Returns the size of all values.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(Value::bytes).sum()
    }
}
