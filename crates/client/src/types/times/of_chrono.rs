//! The times of the crate `chrono`.

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeZone};
use serde::Deserialize as _;

use super::{SqliteTime, VisitorTime, as_rfc3339, seconds, text};
use crate::types::probe::is_visitor_of;
use crate::wire::Value;

impl From<NaiveDate> for Value {
    fn from(date: NaiveDate) -> Value {
        Value::from(date.to_string())
    }
}

impl From<NaiveTime> for Value {
    fn from(time: NaiveTime) -> Value {
        Value::from(time.to_string())
    }
}

impl From<NaiveDateTime> for Value {
    fn from(time: NaiveDateTime) -> Value {
        // `Debug` writes a `T` between date and time, and `Display` a blank.
        Value::from(format!("{time:?}"))
    }
}

impl<Z: TimeZone> From<DateTime<Z>> for Value {
    fn from(time: DateTime<Z>) -> Value {
        Value::from(time.to_rfc3339())
    }
}

impl From<SqliteTime<NaiveDateTime>> for Value {
    fn from(SqliteTime(time): SqliteTime<NaiveDateTime>) -> Value {
        Value::from(time.to_string())
    }
}

impl<Z: TimeZone> From<SqliteTime<DateTime<Z>>> for Value {
    fn from(SqliteTime(time): SqliteTime<DateTime<Z>>) -> Value {
        SqliteTime(time.naive_utc()).into()
    }
}

/// Dates and times of day need nothing here: their own parsers take SQLite's forms.
pub(super) fn for_visitor<V>(value: &Value) -> Option<VisitorTime> {
    if is_visitor_of::<V, _>(NaiveDateTime::deserialize) {
        // A naive time drops the offset, so accept only UTC.
        let time = date_time(value).filter(|time| time.offset().local_minus_utc() == 0);
        let time = time.filter(|_| text(value).is_some())?;
        return Some(VisitorTime::Text(format!("{:?}", time.naive_utc())));
    }
    // All zones share this visitor.
    if is_visitor_of::<V, _>(DateTime::<FixedOffset>::deserialize) {
        return Some(VisitorTime::Text(date_time(value)?.to_rfc3339()));
    }
    None
}

pub(crate) fn date_time(value: &Value) -> Option<DateTime<FixedOffset>> {
    if let Some(seconds) = seconds(value) {
        return Some(DateTime::from_timestamp(seconds, 0)?.fixed_offset());
    }
    let text = text(value)?;
    text.parse().or_else(|_| as_rfc3339(text).parse()).ok()
}
