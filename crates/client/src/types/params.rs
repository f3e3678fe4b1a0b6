//! Parameters of statements: every type that becomes a [`Value`], and lists of them.
//!
//! *Invariant*: no conversion loses data.

use std::fmt;

use bytes::Bytes;

use super::parameter_count::ParameterCount;
use crate::wire::{Params, Text, Value};
use crate::{DriverError, sql};

/// Parameters of a statement: `()`, a tuple of up to 16 values, an array, a `Vec<Value>`,
/// [`params!`](crate::params!) or [`named_params!`](crate::named_params). The module
/// [`types`](crate::types) lists the types of the values.
pub trait IntoParams {
    /// Returns the values by position. Named parameters take their positions from `sql`.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: a name is missing or unknown.
    fn into_params(self, sql: &str) -> Result<Vec<Value>, DriverError>;
}

pub(crate) fn encode(sql: &str, params: impl IntoParams) -> Result<Params, DriverError> {
    let values = params.into_params(sql)?;
    for (number, value) in (1..).zip(&values) {
        if let Value::Refused(why) = value {
            return Err(DriverError::Invalid(format!("parameter {number} {why}")));
        }
    }
    Ok(Params::new(values.iter().map(Value::as_ref)))
}

/// Like [`encode`], but also refuses a call that lacks a value.
pub(crate) fn encode_counted(
    sql: &str,
    params: impl IntoParams,
) -> Result<(Params, ParameterCount), DriverError> {
    let params = encode(sql, params)?;
    let count = ParameterCount::check(sql, &params)?;
    Ok((params, count))
}

/// Builds the `Vec<Value>` of a statement's parameters: `params![1, "two", None::<i64>]`.
#[macro_export]
macro_rules! params {
    () => {
        Vec::<$crate::wire::Value>::new()
    };
    ($($value:expr),+ $(,)?) => {
        vec![$($crate::wire::Value::from($value)),*]
    };
}

/// Builds parameters by name: `named_params! { ":id": 1, ":name": "tea" }`. Write each name as in
/// the statement, with its `:`, `@` or `$`.
#[macro_export]
macro_rules! named_params {
    ($($name:literal : $value:expr),* $(,)?) => {
        $crate::NamedParams::new([$(($name, $crate::wire::Value::from($value))),*])
    };
}

/// Parameters by name, made by [`named_params!`](crate::named_params).
#[derive(Clone, PartialEq)]
pub struct NamedParams(Vec<(String, Value)>);

impl NamedParams {
    /// Makes parameters from names such as `:id`, and their values.
    pub fn new<N: Into<String>>(named: impl IntoIterator<Item = (N, Value)>) -> NamedParams {
        NamedParams(named.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }
}

impl fmt::Debug for NamedParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}

impl IntoParams for NamedParams {
    fn into_params(self, sql: &str) -> Result<Vec<Value>, DriverError> {
        let invalid = |text: String| Err(DriverError::Invalid(text));
        let (mut values, mut names) = (Vec::new(), Vec::new());
        // Parameter numbers start again in each statement of the text. So the values of a statement
        // follow those of the previous statement.
        for piece in sql::pieces(sql) {
            let start = values.len();
            for (name, number) in sql::parameter_list(piece.text) {
                if name == "?" || number > sql::PARAMETERS_MAX {
                    return invalid(format!("`{name}` is a parameter without a name"));
                }
                let Some((_, value)) = self.0.iter().find(|(known, _)| known == name) else {
                    return invalid(format!("the parameter {name} has no value"));
                };
                values.resize(values.len().max(start + number), Value::Null);
                if let Some(slot) = values.get_mut(start + number - 1) {
                    slot.clone_from(value);
                }
                names.push(name);
            }
        }
        match self.0.iter().find(|(name, _)| !names.contains(&name.as_str())) {
            Some((name, _)) => {
                let known = names.join(", ");
                invalid(format!("the statement has no parameter {name}; it has: {known}"))
            }
            None => Ok(values),
        }
    }
}

impl IntoParams for Vec<Value> {
    fn into_params(self, _: &str) -> Result<Vec<Value>, DriverError> {
        Ok(self)
    }
}

impl IntoParams for &[Value] {
    fn into_params(self, _: &str) -> Result<Vec<Value>, DriverError> {
        Ok(self.to_vec())
    }
}

impl<T: Into<Value>, const N: usize> IntoParams for [T; N] {
    fn into_params(self, _: &str) -> Result<Vec<Value>, DriverError> {
        Ok(self.into_iter().map(T::into).collect())
    }
}

impl IntoParams for () {
    fn into_params(self, _: &str) -> Result<Vec<Value>, DriverError> {
        Ok(Vec::new())
    }
}

macro_rules! tuples {
    ($first:ident $($rest:ident)*) => {
        impl<$first: Into<Value>, $($rest: Into<Value>),*> IntoParams for ($first, $($rest,)*) {
            #[allow(non_snake_case, reason = "each value has the name of its type")]
            fn into_params(self, _: &str) -> Result<Vec<Value>, DriverError> {
                let ($first, $($rest,)*) = self;
                Ok(vec![$first.into(), $($rest.into()),*])
            }
        }
        tuples!($($rest)*);
    };
    () => {};
}

tuples!(A B C D E F G H I J K L M N O P);

macro_rules! from_integers {
    ($($integer:ty),*) => {$(
        impl From<$integer> for Value {
            fn from(value: $integer) -> Value {
                const TOO_LARGE: &str = "is above 9223372036854775807, the largest INTEGER";
                i64::try_from(value).map_or(Value::Refused(TOO_LARGE), Value::Integer)
            }
        }
    )*};
}

from_integers!(i8, i16, i32, i64, isize, u8, u16, u32, u64, usize);

macro_rules! from {
    ($($type:ty: |$value:ident| $to:expr;)*) => {$(
        impl From<$type> for Value {
            fn from($value: $type) -> Value {
                $to
            }
        }
    )*};
}

from! {
    f64: |value| Value::Float(value);
    f32: |value| Value::Float(f64::from(value));
    bool: |value| Value::Boolean(value);
    &str: |value| Value::Text(Text::from(value));
    String: |value| Value::Text(Text::from(value));
    Vec<u8>: |value| Value::Blob(value.into());
    Bytes: |value| Value::Blob(value);
    &[u8]: |value| Value::Blob(Bytes::copy_from_slice(value));
}

#[cfg(feature = "uuid")]
from! { uuid::Uuid: |value| Value::from(value.into_bytes()); }

impl<const N: usize> From<[u8; N]> for Value {
    fn from(value: [u8; N]) -> Value {
        Value::from(&value[..])
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, T::into)
    }
}

impl<T: Clone + Into<Value>> From<&T> for Value {
    fn from(value: &T) -> Value {
        value.clone().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_all_kinds() {
        let name = "x".to_owned();
        let values = params![1, "two", 3.5, true, None::<i64>, Some(&name), vec![0_u8, 1], 7_usize];
        assert_eq!(values[0], Value::Integer(1));
        assert_eq!(values[1], Value::Text("two".into()));
        assert_eq!(values[2], Value::Float(3.5));
        assert_eq!(values[3], Value::Boolean(true));
        assert_eq!(values[4], Value::Null);
        assert_eq!(values[5], Value::Text("x".into()));
        assert_eq!(values[6], Value::Blob(vec![0, 1].into()));
        assert_eq!(values[7], Value::Integer(7));
        assert!(params![].is_empty());
        let tuple = (&1, "two", 3.5, &true, None::<i64>, &Some("x"), [0_u8, 1], &7_u64);
        assert_eq!(tuple.into_params("").unwrap(), values);
        assert_eq!([1, 2].into_params("").unwrap(), params![1, 2]);
    }

    /// SQLite's integers are signed. Other drivers store a number above `i64::MAX` as negative.
    #[test]
    fn a_number_that_is_too_large_is_an_error() {
        assert!(encode("", (i64::MAX as u64,)).is_ok());
        let error = encode("", ("a", u64::MAX)).unwrap_err().to_string();
        assert_eq!(error, "parameter 2 is above 9223372036854775807, the largest INTEGER");
    }

    #[test]
    fn names_have_the_positions_that_sqlite_gives_them() {
        let by_name = |sql: &str| named_params! { ":a": 1, "@b": "two" }.into_params(sql);
        assert_eq!(by_name("SELECT @b, :a, @b, ':c'").unwrap(), params!["two", 1]);
        assert_eq!(by_name("SELECT :a; SELECT @b, :a").unwrap(), params![1, "two", 1]);
        let wrong = |sql: &str| by_name(sql).unwrap_err().to_string();
        assert_eq!(wrong("SELECT :a"), "the statement has no parameter @b; it has: :a");
        assert_eq!(wrong("SELECT :a, @b, $c"), "the parameter $c has no value");
        assert_eq!(wrong("SELECT :a, ?"), "`?` is a parameter without a name");
        let numbered = named_params! { "?3": 3 }.into_params("SELECT ?3").unwrap();
        assert_eq!(numbered, params![None::<i64>, None::<i64>, 3]);
        let shown = format!("{:?}", named_params! { ":key": "secret" });
        assert_eq!(shown, "{\":key\"}");
    }
}
