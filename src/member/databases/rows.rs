//! Converts between Rust's types and the parameters and rows of the SQL that the node runs for
//! itself.
//!
//! A `u64` is stored as the `i64` with the same bits, because ids and hashes use all 64.
//!
//! *Invariant*: no value is converted to another SQL type. For example, the text `'7'` is no
//! number.

use crate::sqlite::Value;
use quire_base::DatabaseName;
use quire_client::wire::Text;

/// Returns the values of a statement's parameters, such as `params![id, name]`.
macro_rules! params {
    ($($param:expr),* $(,)?) => {
        vec![$($crate::member::rows::ToParam::to_param(&$param)),*]
    };
}
pub(crate) use params;

pub(crate) trait ToParam {
    fn to_param(&self) -> Value;
}

macro_rules! to_param {
    ($($type:ty: |$param:ident| $value:expr;)*) => {$(
        impl ToParam for $type {
            fn to_param(&self) -> Value {
                let $param = self;
                $value
            }
        }
    )*};
}

to_param! {
    i64: |number| Value::Integer(*number);
    u32: |number| Value::Integer(i64::from(*number));
    u64: |number| Value::Integer(number.cast_signed());
    bool: |flag| Value::Integer(i64::from(*flag));
    str: |text| text.into();
    String: |text| text.as_str().into();
    Text: |text| Value::Text(text.clone());
    DatabaseName: |name| name.as_str().into();
    [u8; 32]: |hash| hash.into();
}

impl<T: ToParam + ?Sized> ToParam for &T {
    fn to_param(&self) -> Value {
        (**self).to_param()
    }
}

impl<T: ToParam> ToParam for Option<T> {
    fn to_param(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::to_param)
    }
}

pub(crate) trait FromValue: Sized {
    /// Returns `None` for a value of another type.
    fn from_value(value: Value) -> Option<Self>;
}

macro_rules! from_value {
    ($($type:ty: $pattern:pat => $converted:expr;)*) => {$(
        impl FromValue for $type {
            fn from_value(value: Value) -> Option<$type> {
                if let $pattern = value { $converted } else { None }
            }
        }
    )*};
}

from_value! {
    i64: Value::Integer(number) => Some(number);
    u32: Value::Integer(number) => u32::try_from(number).ok();
    u64: Value::Integer(number) => Some(number.cast_unsigned());
    bool: Value::Integer(number) => Some(number != 0);
    String: Value::Text(text) => Some(text.to_string());
    Text: Value::Text(text) => Some(text);
}

/// Accepts each value: NULL and any other type than `T` become `None`.
impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: Value) -> Option<Option<T>> {
        Some(T::from_value(value))
    }
}

/// A single value or a tuple takes the first columns of a row. A later release may add more.
pub(crate) trait FromRow: Sized + Send + 'static {
    /// Returns `None` if a column is missing, or has another type.
    fn from_row(row: Vec<Value>) -> Option<Self>;
}

/// Any row, as it is.
impl FromRow for Vec<Value> {
    fn from_row(row: Vec<Value>) -> Option<Vec<Value>> {
        Some(row)
    }
}

impl<T: FromValue + Send + 'static> FromRow for T {
    fn from_row(row: Vec<Value>) -> Option<T> {
        T::from_value(row.into_iter().next()?)
    }
}

macro_rules! from_row_for_tuples {
    ($(($($column:ident)*))*) => {$(
        impl<$($column: FromValue + Send + 'static),*> FromRow for ($($column),*) {
            fn from_row(row: Vec<Value>) -> Option<Self> {
                let mut values = row.into_iter();
                Some(($($column::from_value(values.next()?)?),*))
            }
        }
    )*};
}

from_row_for_tuples! { (A B) (A B C) (A B C D) (A B C D E) (A B C D E F G) }

/// Converts the rows, and leaves out each that does not fit `T`.
pub(crate) fn decode<T: FromRow>(rows: Vec<Vec<Value>>) -> Vec<T> {
    rows.into_iter().filter_map(T::from_row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsigned_number_keeps_all_its_bits() {
        let row = params![u64::MAX - 6];
        assert_eq!(row, [Value::Integer(-7)]);
        assert_eq!(u64::from_row(row.clone()), Some(u64::MAX - 6));
        assert_eq!(u32::from_row(row), None);
    }

    #[test]
    fn a_row_with_another_type_or_too_few_columns_is_left_out() {
        let rows = vec![
            params![1_u64, "a"],
            params!["2", "b"],
            params![None::<u64>, "c"],
            vec![Value::Float(4.0), "d".into()],
            params![5_u64],
            params![6_u64, "f", "a later column"],
        ];
        assert_eq!(decode::<(u64, String)>(rows), [(1, "a".to_owned()), (6, "f".to_owned())]);
    }

    #[test]
    fn an_optional_column_accepts_each_type() {
        let rows = vec![params!["a"], params![None::<&str>], params![3_u64]];
        assert_eq!(decode::<Option<String>>(rows), [Some("a".to_owned()), None, None]);
    }
}
