//! The times of the crate `time`.

use serde::Deserialize as _;
use time::format_description::well_known::Rfc3339;
use time::{Date, OffsetDateTime, PrimitiveDateTime, Time, UtcDateTime, UtcOffset};

use super::{SqliteTime, VisitorTime, as_rfc3339, seconds, text};
use crate::types::probe::is_visitor_of;
use crate::wire::Value;

const NO_RFC3339: Value = Value::Refused("is no time of RFC 3339");

impl From<OffsetDateTime> for Value {
    fn from(time: OffsetDateTime) -> Value {
        time.format(&Rfc3339).map_or(NO_RFC3339, Value::from)
    }
}

impl From<UtcDateTime> for Value {
    fn from(time: UtcDateTime) -> Value {
        OffsetDateTime::from(time).into()
    }
}

impl From<PrimitiveDateTime> for Value {
    fn from(time: PrimitiveDateTime) -> Value {
        written(time, |date, clock| format!("{date}T{clock}"))
    }
}

impl From<Date> for Value {
    fn from(date: Date) -> Value {
        written(date.midnight(), |date, _| date.to_owned())
    }
}

impl From<Time> for Value {
    fn from(time: Time) -> Value {
        written(OffsetDateTime::UNIX_EPOCH.date().with_time(time), |_, clock| clock.to_owned())
    }
}

impl From<SqliteTime<PrimitiveDateTime>> for Value {
    fn from(SqliteTime(time): SqliteTime<PrimitiveDateTime>) -> Value {
        written(time, |date, clock| format!("{date} {clock}"))
    }
}

impl From<SqliteTime<OffsetDateTime>> for Value {
    fn from(SqliteTime(time): SqliteTime<OffsetDateTime>) -> Value {
        in_utc(time).map_or(NO_RFC3339, |time| SqliteTime(time).into())
    }
}

impl From<SqliteTime<UtcDateTime>> for Value {
    fn from(SqliteTime(time): SqliteTime<UtcDateTime>) -> Value {
        SqliteTime(OffsetDateTime::from(time)).into()
    }
}

/// `form` makes the text from the date and the time of day.
fn written(time: PrimitiveDateTime, form: impl Fn(&str, &str) -> String) -> Value {
    let text = time.assume_utc().format(&Rfc3339).unwrap_or_default();
    match text.trim_end_matches('Z').split_once('T') {
        Some((date, clock)) => Value::from(form(date, clock)),
        None => NO_RFC3339,
    }
}

pub(crate) fn in_utc(time: OffsetDateTime) -> Option<PrimitiveDateTime> {
    let time = time.checked_to_offset(UtcOffset::UTC)?;
    Some(time.date().with_time(time.time()))
}

pub(super) fn for_visitor<V>(value: &Value) -> Option<VisitorTime> {
    if is_visitor_of::<V, _>(time::serde::rfc3339::deserialize) {
        return date_time(value)?.format(&Rfc3339).ok().map(VisitorTime::Text);
    }
    let fields = if is_visitor_of::<V, _>(OffsetDateTime::deserialize) {
        let time = date_time(value)?;
        let offset = <[i8; 3]>::from(time.offset().as_hms()).map(i64::from).to_vec();
        [date_fields(time.date()), clock_fields(time.time()), offset].concat()
    } else if is_visitor_of::<V, _>(UtcDateTime::deserialize) {
        let time = in_utc(date_time(value)?)?;
        [date_fields(time.date()), clock_fields(time.time())].concat()
    } else if is_visitor_of::<V, _>(PrimitiveDateTime::deserialize) {
        // A `PrimitiveDateTime` drops the offset, so accept only UTC.
        let time = parse(text(value)?).filter(|time| time.offset().is_utc())?;
        [date_fields(time.date()), clock_fields(time.time())].concat()
    } else if is_visitor_of::<V, _>(Date::deserialize) {
        date_fields(date(value)?)
    } else if is_visitor_of::<V, _>(Time::deserialize) {
        clock_fields(clock(value)?)
    } else {
        return None;
    };
    Some(VisitorTime::Fields(fields))
}

fn date_fields(date: Date) -> Vec<i64> {
    vec![date.year().into(), date.ordinal().into()]
}

fn clock_fields(time: Time) -> Vec<i64> {
    vec![time.hour().into(), time.minute().into(), time.second().into(), time.nanosecond().into()]
}

fn parse(text: &str) -> Option<OffsetDateTime> {
    OffsetDateTime::parse(&as_rfc3339(text), &Rfc3339).ok()
}

pub(crate) fn date_time(value: &Value) -> Option<OffsetDateTime> {
    match seconds(value) {
        Some(seconds) => OffsetDateTime::from_unix_timestamp(seconds).ok(),
        None => parse(text(value)?),
    }
}

pub(crate) fn date(value: &Value) -> Option<Date> {
    Some(parse(&format!("{}T00:00", text(value)?))?.date())
}

pub(crate) fn clock(value: &Value) -> Option<Time> {
    let time = parse(&format!("1970-01-01T{}", text(value)?))?;
    time.offset().is_utc().then(|| time.time())
}
