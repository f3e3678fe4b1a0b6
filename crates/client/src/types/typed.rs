//! Converts rows to Rust types through serde. A struct takes columns by name, a tuple by position.
//! A type with a single value, such as `i64`, needs a row with exactly one column.
//!
//! *Invariant*: only a conversion to a float can lose precision. No error text contains a value,
//! unless the `Deserialize` code of the target type puts it there.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::de::value::{SeqDeserializer, StrDeserializer};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, Expected, IntoDeserializer, MapAccess,
    SeqAccess, Unexpected, Visitor,
};
use serde::{Deserialize, forward_to_deserialize_any};

use super::rows::Rows;
#[cfg(any(feature = "chrono", feature = "time"))]
use super::times::VisitorTime;
use crate::error::DriverError;
use crate::wire::Value;

/// One row of a result. A row dereferences to the list of its values, so `row[0]` works.
#[derive(Clone, Debug)]
pub struct Row {
    columns: Arc<[String]>,
    values: Vec<Value>,
    /// Position of the row in its result, counted from 1. Error messages show this number.
    number: usize,
}

impl Deref for Row {
    type Target = Vec<Value>;

    fn deref(&self) -> &Vec<Value> {
        &self.values
    }
}

impl<'r> IntoIterator for &'r Row {
    type Item = &'r Value;
    type IntoIter = std::slice::Iter<'r, Value>;

    fn into_iter(self) -> Self::IntoIter {
        self.values.iter()
    }
}

impl AsRef<[Value]> for Row {
    fn as_ref(&self) -> &[Value] {
        &self.values
    }
}

/// Compares only the values. Column names and the row's number are ignored.
impl<R: AsRef<[Value]>> PartialEq<R> for Row {
    fn eq(&self, other: &R) -> bool {
        self.values == other.as_ref()
    }
}

/// Selects a column of a row, by position (counted from 0) or by name.
pub trait Column: Copy {
    /// Returns the position of this column in `columns`; `None` if there is no such column.
    fn position(self, columns: &[String]) -> Option<usize>;
    /// Returns the column's position or name as text, for error messages.
    fn describe(self) -> String;
}

impl Column for usize {
    fn position(self, columns: &[String]) -> Option<usize> {
        (self < columns.len()).then_some(self)
    }

    fn describe(self) -> String {
        self.to_string()
    }
}

impl Column for &str {
    fn position(self, columns: &[String]) -> Option<usize> {
        columns.iter().position(|name| name == self)
    }

    fn describe(self) -> String {
        format!("`{self}`")
    }
}

impl Row {
    pub(crate) fn new(columns: Arc<[String]>, values: Vec<Value>, number: usize) -> Row {
        Row { columns, values, number }
    }

    /// Returns the names of the columns.
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Borrows the values.
    pub fn values(&self) -> &[Value] {
        &self.values
    }

    /// Returns the values without conversion.
    pub fn into_values(self) -> Vec<Value> {
        self.values
    }

    /// Returns one column as a `T`. The module [`types`](crate::types) lists the conversions.
    ///
    /// # Errors
    ///
    /// [`DriverError::Row`]: the column does not exist, or its value does not fit `T`.
    pub fn get<'r, T: Deserialize<'r>>(&'r self, column: impl Column) -> Result<T, DriverError> {
        let at = column.position(&self.columns);
        let found = at.and_then(|at| Some((self.columns.get(at)?, self.values.get(at)?)));
        let Some((name, value)) = found else {
            let what = format!("there is no column {}", column.describe());
            return Err(self.error(Mismatch::new(what)));
        };
        T::deserialize(ValueDe::new(value))
            .map_err(|mismatch| self.error(mismatch.in_column(name, value)))
    }

    /// Converts the whole row to a `T`. A struct takes the columns by name, a tuple by position. A
    /// type with a single value needs a row with exactly one column.
    ///
    /// # Errors
    ///
    /// [`DriverError::Row`]: the row does not fit `T`.
    pub fn to<'r, T: Deserialize<'r>>(&'r self) -> Result<T, DriverError> {
        T::deserialize(RowDe(self)).map_err(|mismatch| self.error(mismatch))
    }

    fn error(&self, mismatch: Mismatch) -> DriverError {
        let problem = if mismatch.has_column {
            mismatch.text
        } else {
            format!("{} (its columns are {})", mismatch.text, self.columns.join(", "))
        };
        DriverError::Row { row: self.number, problem }
    }
}

impl Rows {
    /// Makes a result from the names of its columns and the values of its rows.
    pub fn new(columns: Vec<String>, rows: Vec<Vec<Value>>) -> Rows {
        let names = Arc::<[String]>::from(columns.as_slice());
        let row = |(number, values)| Row::new(names.clone(), values, number);
        Rows { rows: (1..).zip(rows).map(row).collect(), columns }
    }

    /// Returns an iterator over the rows.
    pub fn iter(&self) -> std::slice::Iter<'_, Row> {
        self.rows.iter()
    }

    /// Returns the only row, or `None` if there is no row.
    ///
    /// # Errors
    ///
    /// [`DriverError::NotOneRow`]: there are several rows.
    pub fn optional(mut self) -> Result<Option<Row>, DriverError> {
        match self.rows.len() {
            0 | 1 => Ok(self.rows.pop()),
            rows => Err(DriverError::NotOneRow { rows }),
        }
    }

    /// Returns the only row.
    ///
    /// # Errors
    ///
    /// [`DriverError::NotOneRow`]: there is no row, or there are several.
    pub fn one(self) -> Result<Row, DriverError> {
        self.optional()?.ok_or(DriverError::NotOneRow { rows: 0 })
    }

    /// Converts all rows to a type; see [`Row::to`].
    ///
    /// # Errors
    ///
    /// [`DriverError::Row`]: a row does not fit `T`.
    pub fn to<T: DeserializeOwned>(&self) -> Result<Vec<T>, DriverError> {
        self.iter().map(Row::to).collect()
    }

    /// Converts each row with the function `row`. Stops at the first error and returns that error.
    pub fn map<T>(
        &self,
        row: impl FnMut(&Row) -> Result<T, DriverError>,
    ) -> Result<Vec<T>, DriverError> {
        self.iter().map(row).collect()
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct Mismatch {
    text: String,
    /// True when the text names the column.
    has_column: bool,
}

impl Mismatch {
    fn new(text: String) -> Mismatch {
        Mismatch { text, has_column: false }
    }

    fn in_column(self, name: &str, value: &Value) -> Mismatch {
        if self.has_column {
            return self;
        }
        let kind = kind(value);
        Mismatch { text: format!("column `{name}` holds {kind}: {}", self.text), has_column: true }
    }
}

pub(crate) fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "NULL",
        Value::Integer(_) => "INTEGER",
        Value::Float(_) => "REAL",
        Value::Text(_) => "TEXT",
        Value::Blob(_) => "BLOB",
        Value::Boolean(_) => "BOOLEAN",
        Value::UnixTime(_) | Value::Iso8601(_) => "a date",
        Value::Refused(_) => "nothing",
    }
}

impl de::Error for Mismatch {
    fn custom<T: fmt::Display>(text: T) -> Mismatch {
        Mismatch::new(text.to_string())
    }

    // The next three methods replace serde's default messages, which would show the column's value.
    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Mismatch {
        Mismatch::new(format!("expected {expected}"))
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Mismatch {
        Mismatch::new(format!("out of the range of what is expected: {expected}"))
    }

    fn unknown_variant(_: &str, variants: &'static [&'static str]) -> Mismatch {
        Mismatch::new(format!("expected one of {}", variants.join(", ")))
    }

    fn missing_field(field: &'static str) -> Mismatch {
        Mismatch::new(format!("there is no column `{field}`"))
    }

    fn duplicate_field(field: &'static str) -> Mismatch {
        Mismatch::new(format!("there are several columns `{field}`"))
    }
}

macro_rules! as_i64 {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            self.deserialize_i64(visitor)
        }
    )*};
}

struct ValueDe<'r> {
    value: &'r Value,
    /// False in a row that is read as a map or a list. Its caller does not know the columns, so
    /// cannot tell the text `5` from JSON.
    #[cfg_attr(not(feature = "serde_json"), expect(dead_code))]
    may_be_json: bool,
}

impl<'r> ValueDe<'r> {
    fn new(value: &'r Value) -> ValueDe<'r> {
        ValueDe { value, may_be_json: true }
    }
}

impl<'r> Deserializer<'r> for ValueDe<'r> {
    type Error = Mismatch;

    fn deserialize_any<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        #[cfg(any(feature = "chrono", feature = "time"))]
        if let Some(time) = VisitorTime::of::<V>(self.value) {
            return time.visit(visitor);
        }
        #[cfg(feature = "serde_json")]
        if self.may_be_json
            && let Some(json) = super::json::for_visitor::<V>(self.value)
        {
            let json = json.map_err(<Mismatch as de::Error>::custom)?;
            return json.deserialize_any(visitor).map_err(de::Error::custom);
        }

        match self.value {
            Value::Null | Value::Refused(_) => visitor.visit_unit(),
            Value::Integer(value) | Value::UnixTime(value) => visitor.visit_i64(*value),
            Value::Boolean(value) => visitor.visit_bool(*value),
            Value::Float(value) => visitor.visit_f64(*value),
            Value::Text(text) | Value::Iso8601(text) => match text.as_str() {
                Some(text) => visitor.visit_borrowed_str(text),
                None => visitor.visit_borrowed_bytes(text.as_bytes()),
            },
            Value::Blob(bytes) => visitor.visit_borrowed_bytes(bytes),
        }
    }

    fn deserialize_bool<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Integer(value @ (0 | 1)) => visitor.visit_bool(*value == 1),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_i64<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Boolean(value) => visitor.visit_i64(i64::from(*value)),
            _ => self.deserialize_any(visitor),
        }
    }

    as_i64! {
        deserialize_i8 deserialize_i16 deserialize_i32
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    fn deserialize_option<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    /// Presents a BLOB as a sequence of bytes, so that it converts to `Vec<u8>`.
    fn deserialize_seq<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Blob(bytes) => visitor.visit_seq(SeqDeserializer::new(bytes.iter().copied())),
            _ => self.deserialize_any(visitor),
        }
    }

    /// Presents a BLOB of the right length as an array of bytes.
    fn deserialize_tuple<V: Visitor<'r>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Blob(bytes) if bytes.len() == len => self.deserialize_seq(visitor),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'r>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'r>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        match self.value {
            Value::Text(text) if let Some(name) = text.as_str() => {
                visitor.visit_enum(StrDeserializer::new(name))
            }
            _ => Err(Mismatch::new("expected the name of a variant as TEXT".to_owned())),
        }
    }

    forward_to_deserialize_any! {
        <V: Visitor<'r>>
        i128 u128 f32 f64 char str string bytes byte_buf unit unit_struct tuple_struct map
        struct identifier ignored_any
    }
}

#[derive(Clone, Copy)]
struct RowDe<'r>(&'r Row);

impl<'r> RowDe<'r> {
    fn fields(self) -> RowFields<'r> {
        RowFields { columns: &self.0.columns, values: &self.0.values, at: 0, may_be_json: true }
    }

    /// The fields for a type that takes any columns.
    fn untyped_fields(self) -> RowFields<'r> {
        RowFields { may_be_json: false, ..self.fields() }
    }

    /// True when `V` visits a time, and the only column has one. Some times are read as tuples.
    #[cfg(any(feature = "chrono", feature = "time"))]
    fn is_time_for<V>(self) -> bool {
        matches!(&*self.0.values, [value] if VisitorTime::of::<V>(value).is_some())
    }

    #[cfg(not(any(feature = "chrono", feature = "time")))]
    fn is_time_for<V>(self) -> bool {
        let _ = std::marker::PhantomData::<V>;
        false
    }

    /// Converts the value of the only column.
    fn single<V: Visitor<'r>>(
        self,
        visit: impl FnOnce(ValueDe<'r>, V) -> Result<V::Value, Mismatch>,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        match (&*self.0.columns, &*self.0.values) {
            ([name], [value]) => visit(ValueDe::new(value), visitor)
                .map_err(|mismatch| mismatch.in_column(name, value)),
            _ => Err(Mismatch::new("a single value needs a row of one column".to_owned())),
        }
    }
}

macro_rules! single {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            self.single(|value, visitor| value.$method(visitor), visitor)
        }
    )*};
}

impl<'r> Deserializer<'r> for RowDe<'r> {
    type Error = Mismatch;

    single! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_i128 deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
        deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char deserialize_str
        deserialize_string deserialize_bytes deserialize_byte_buf deserialize_option
        deserialize_identifier
    }

    fn deserialize_any<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if self.is_time_for::<V>() {
            return self.single(ValueDe::deserialize_any, visitor);
        }
        visitor.visit_map(self.untyped_fields())
    }

    fn deserialize_struct<V: Visitor<'r>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_map(self.fields())
    }

    fn deserialize_unit<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'r>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'r>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'r>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_seq(self.untyped_fields())
    }

    fn deserialize_tuple<V: Visitor<'r>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        if self.is_time_for::<V>() {
            return self.single(ValueDe::deserialize_any, visitor);
        }
        let columns = self.0.columns.len();
        if len != columns {
            return Err(Mismatch::new(format!("a row of {columns} columns is no tuple of {len}")));
        }
        visitor.visit_seq(self.fields())
    }

    fn deserialize_tuple_struct<V: Visitor<'r>>(
        self,
        _: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_enum<V: Visitor<'r>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        self.single(|value, visitor| value.deserialize_enum(name, variants, visitor), visitor)
    }

    forward_to_deserialize_any! { <V: Visitor<'r>> map ignored_any }
}

struct RowFields<'r> {
    columns: &'r [String],
    values: &'r [Value],
    at: usize,
    may_be_json: bool,
}

impl<'r> RowFields<'r> {
    fn take<S: DeserializeSeed<'r>>(&mut self, seed: S) -> Result<Option<S::Value>, Mismatch> {
        let (Some(name), Some(value)) = (self.columns.get(self.at), self.values.get(self.at))
        else {
            return Ok(None);
        };
        self.at += 1;
        let taken = seed.deserialize(ValueDe { value, may_be_json: self.may_be_json });
        taken.map(Some).map_err(|mismatch| mismatch.in_column(name, value))
    }
}

impl<'r> SeqAccess<'r> for RowFields<'r> {
    type Error = Mismatch;

    fn next_element_seed<S: DeserializeSeed<'r>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Mismatch> {
        self.take(seed)
    }
}

impl<'r> MapAccess<'r> for RowFields<'r> {
    type Error = Mismatch;

    fn next_key_seed<S: DeserializeSeed<'r>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Mismatch> {
        let Some(name) = self.columns.get(self.at) else { return Ok(None) };
        let name: StrDeserializer<'_, Mismatch> = name.as_str().into_deserializer();
        seed.deserialize(name).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'r>>(&mut self, seed: S) -> Result<S::Value, Mismatch> {
        let value = self.take(seed)?;
        value.ok_or_else(|| Mismatch::new("a row has fewer values than columns".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;
    use crate::params;

    fn rows(columns: &[&str], rows: Vec<Vec<Value>>) -> Rows {
        Rows::new(columns.iter().map(|name| (*name).to_owned()).collect(), rows)
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Item {
        id: u32,
        name: Option<String>,
        price: f64,
        #[serde(default)]
        sold: bool,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Kind {
        Tea,
        Salt,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Id(i64);

    #[test]
    fn structs_by_name_and_tuples_by_position() {
        let items = rows(
            &["price", "id", "name", "other", "sold"],
            vec![params![2.5, 1, "tea", 9, 1], params![3, 2, None::<i64>, 9, false]],
        );
        let tea = Item { id: 1, name: Some("tea".into()), price: 2.5, sold: true };
        let other = Item { id: 2, name: None, price: 3.0, sold: false };
        assert_eq!(items.to::<Item>().unwrap(), [tea, other]);
        let pairs = rows(&["a", "b", "c"], vec![params![1, "salt", vec![1_u8, 2]]]);
        let expected = [(Id(1), Kind::Salt, vec![1_u8, 2])];
        assert_eq!(pairs.to::<(Id, Kind, Vec<u8>)>().unwrap(), expected);
        assert_eq!(rows(&["n"], vec![params![7]]).to::<i64>().unwrap(), [7]);
        assert_eq!(rows(&["n"], vec![params![None::<i64>]]).to::<Option<Id>>().unwrap(), [None]);
        let maps = rows(&["a", "b"], vec![params![1, 2]]).to::<HashMap<String, i64>>().unwrap();
        assert_eq!(maps[0]["b"], 2);
        let names = pairs.map(|row| Ok((row.get::<i64>("a")?, row.get::<Kind>(1)?))).unwrap();
        assert_eq!(names, [(1, Kind::Salt)]);
    }

    #[test]
    fn an_error_names_row_column_and_types() {
        let two = rows(&["id", "name"], vec![params![1, "tea"], params!["secret", "salt"]]);
        let text = |error: DriverError| error.to_string();
        assert_eq!(
            text(two.to::<(i64, String)>().unwrap_err()),
            "row 2: column `id` holds TEXT: expected i64"
        );
        assert_eq!(
            text(two.to::<Item>().unwrap_err()),
            "row 1: there is no column `price` (its columns are id, name)"
        );
        assert_eq!(
            text(two.to::<(i64,)>().unwrap_err()),
            "row 1: a row of 2 columns is no tuple of 1 (its columns are id, name)"
        );
        assert_eq!(
            text(two.to::<i64>().unwrap_err()),
            "row 1: a single value needs a row of one column (its columns are id, name)"
        );
        let large = rows(&["n"], vec![params![300], params![-1]]);
        assert_eq!(
            text(large.to::<u8>().unwrap_err()),
            "row 1: column `n` holds INTEGER: out of the range of what is expected: u8"
        );
        assert!(large.to::<u64>().is_err());
        let kinds = rows(&["k"], vec![params!["sugar"]]);
        assert_eq!(
            text(kinds.to::<Kind>().unwrap_err()),
            "row 1: column `k` holds TEXT: expected one of tea, salt"
        );
        let row = two.iter().next().unwrap();
        assert_eq!(
            text(row.get::<i64>("nmae").unwrap_err()),
            "row 1: there is no column `nmae` (its columns are id, name)"
        );
        assert_eq!(
            text(row.get::<i64>(1).unwrap_err()),
            "row 1: column `name` holds TEXT: expected i64"
        );
    }

    /// Values of `chrono`, `serde_json`, `time` and `uuid` are unchanged after a conversion to
    /// parameters and back from a row.
    #[cfg(all(feature = "chrono", feature = "serde_json", feature = "time", feature = "uuid"))]
    #[test]
    fn types_of_other_crates_come_back_as_they_were() {
        #[derive(Debug, PartialEq, Deserialize)]
        struct Event {
            id: uuid::Uuid,
            at: chrono::DateTime<chrono::Utc>,
            day: chrono::NaiveDate,
            local: Option<chrono::NaiveDateTime>,
            #[serde(with = "time::serde::rfc3339")]
            sent: time::OffsetDateTime,
            #[serde(deserialize_with = "crate::from_json")]
            more: Vec<u8>,
        }
        let at = chrono::DateTime::from_timestamp(1_700_000_000, 5_000_000).unwrap();
        let event = Event {
            id: uuid::Uuid::from_u128(7),
            at,
            day: at.date_naive(),
            local: Some(at.naive_utc()),
            sent: time::OffsetDateTime::UNIX_EPOCH,
            more: vec![1, 2],
        };
        let more = serde_json::json!(event.more);
        let values = params![event.id, event.at, event.day, event.local, event.sent, more];
        assert_eq!(values[1], Value::from("2023-11-14T22:13:20.005+00:00"));
        let columns = ["id", "at", "day", "local", "sent", "more"];
        assert_eq!(rows(&columns, vec![values]).to::<Event>().unwrap(), [event]);
    }
}
