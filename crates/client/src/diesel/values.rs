//! Rust's types in Diesel's columns.
//!
//! *Invariant*: a value that does not fit its type is an error, and no error text contains a value.

use diesel::deserialize::{self, FromSql, FromSqlRef};
use diesel::serialize::{self, IsNull, Output, ToSql};
use diesel::sql_types::{BigInt, Binary, Bool, Double, Float, Integer, Numeric, SmallInt, Text};

use super::backend::Quire;
use super::row::QuireValue;
use crate::Value;
use crate::types::typed::kind;
use crate::wire::ValueRef;

fn mismatch<T: ?Sized>(value: &Value) -> Box<dyn std::error::Error + Send + Sync> {
    format!("the column holds {}, which is no {}", kind(value), std::any::type_name::<T>()).into()
}

macro_rules! writes {
    ($($type:ty as $sql:ty: $write:expr;)*) => {$(
        impl ToSql<$sql, Quire> for $type {
            fn to_sql<'b>(&'b self, out: &mut Output<'b, '_, Quire>) -> serialize::Result {
                out.set_value($write(self));
                Ok(IsNull::No)
            }
        }
    )*};
}

macro_rules! reads {
    ($($type:ty as $sql:ty: $read:expr;)*) => {$(
        impl FromSql<$sql, Quire> for $type {
            fn from_sql(QuireValue(value): QuireValue<'_>) -> deserialize::Result<$type> {
                $read(value).ok_or_else(|| mismatch::<$type>(value))
            }
        }
    )*};
}

writes! {
    bool as Bool: Value::from;
    i16 as SmallInt: Value::from;
    i32 as Integer: Value::from;
    i64 as BigInt: Value::from;
    f32 as Float: Value::from;
    f64 as Double: Value::from;
    str as Text: Value::from;
    [u8] as Binary: Value::from;
}

reads! {
    bool as Bool: |value| integer::<i64>(value).map(|number| number != 0);
    i16 as SmallInt: integer;
    i32 as Integer: integer;
    i64 as BigInt: integer;
    f32 as Float: |value| float(value).map(|number| number as f32);
    f64 as Double: float;
    i64 as Numeric: integer;
    f64 as Numeric: float;
}

fn integer<T: TryFrom<i64>>(value: &Value) -> Option<T> {
    match value.as_ref().stored() {
        ValueRef::Integer(number) => number.try_into().ok(),
        _ => None,
    }
}

fn float(value: &Value) -> Option<f64> {
    match value.as_ref().stored() {
        ValueRef::Float(number) => Some(number),
        ValueRef::Integer(number) => Some(number as f64),
        _ => None,
    }
}

fn bytes(value: &Value) -> Option<&[u8]> {
    match value.as_ref().stored() {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(bytes),
        _ => None,
    }
}

fn text(value: &Value) -> Option<&str> {
    str::from_utf8(bytes(value)?).ok()
}

/// Adds to a time in UTC the offset that Diesel's SQLite writes.
#[cfg(any(feature = "chrono", feature = "time"))]
fn with_offset(time: Value) -> Value {
    text(&time).map(|text| Value::from(format!("{text}+00:00"))).unwrap_or(time)
}

impl<'a> FromSqlRef<'a, Binary, Quire> for &'a [u8] {
    fn from_sql(value: &'a mut QuireValue<'_>) -> deserialize::Result<&'a [u8]> {
        bytes(value.0).ok_or_else(|| mismatch::<[u8]>(value.0))
    }
}

/// A time can also be read as its text.
macro_rules! reads_text {
    ($($sql:ident)*) => {$(
        impl<'a> FromSqlRef<'a, diesel::sql_types::$sql, Quire> for &'a str {
            fn from_sql(value: &'a mut QuireValue<'_>) -> deserialize::Result<&'a str> {
                text(value.0).ok_or_else(|| mismatch::<str>(value.0))
            }
        }
    )*};
}

reads_text!(Text Date Time Timestamp);

#[cfg(feature = "chrono")]
mod of_chrono {
    use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
    use diesel::sql_types::{Date, Time, Timestamp, Timestamptz};

    use super::*;
    use crate::SqliteTime;
    use crate::types::times::of_chrono::date_time;

    writes! {
        NaiveDate as Date: Value::from;
        NaiveTime as Time: Value::from;
        NaiveDateTime as Timestamp: |time: &NaiveDateTime| SqliteTime(*time);
        NaiveDateTime as Timestamptz: |time: &NaiveDateTime| SqliteTime(*time);
        DateTime<Utc> as Timestamptz: |time: &DateTime<Utc>| with_offset(SqliteTime(*time).into());
    }

    reads! {
        NaiveDate as Date: |value| text(value).and_then(|text| text.parse().ok());
        NaiveTime as Time: |value| text(value).and_then(|text| text.parse().ok());
        NaiveDateTime as Timestamp: |value| date_time(value).map(|time| time.naive_utc());
        NaiveDateTime as Timestamptz: |value| date_time(value).map(|time| time.naive_utc());
        DateTime<Utc> as Timestamp: |value| date_time(value).map(|time| time.to_utc());
        DateTime<Utc> as Timestamptz: |value| date_time(value).map(|time| time.to_utc());
    }
}

#[cfg(feature = "time")]
mod of_time {
    use diesel::sql_types::{Date, Time, Timestamp, Timestamptz};
    use time::{OffsetDateTime, PrimitiveDateTime};

    use super::*;
    use crate::SqliteTime;
    use crate::types::times::of_time::{clock, date, date_time, in_utc};

    writes! {
        time::Date as Date: Value::from;
        time::Time as Time: Value::from;
        PrimitiveDateTime as Timestamp: |time: &PrimitiveDateTime| SqliteTime(*time);
        OffsetDateTime as Timestamptz: |time: &OffsetDateTime| with_offset(SqliteTime(*time).into());
    }

    reads! {
        time::Date as Date: date;
        time::Time as Time: clock;
        PrimitiveDateTime as Timestamp: |value| date_time(value).and_then(in_utc);
        OffsetDateTime as Timestamp: date_time;
        OffsetDateTime as Timestamptz: date_time;
    }
}

#[cfg(feature = "serde_json")]
mod of_json {
    use diesel::sql_types::Json;

    use super::*;

    writes! { serde_json::Value as Json: serde_json::Value::to_string; }
    reads! { serde_json::Value as Json: json; }

    /// A column that is declared JSON stores the text `5` as a number.
    fn json(value: &Value) -> Option<serde_json::Value> {
        match value.as_ref().stored() {
            ValueRef::Integer(number) => Some(number.into()),
            ValueRef::Float(number) => Some(number.into()),
            _ => serde_json::from_slice(bytes(value)?).ok(),
        }
    }
}
