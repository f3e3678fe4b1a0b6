//! The functions for dates and times that the SQL of Django and peewee calls. With plain SQLite,
//! they run in Python. A value that is no date gives NULL.
//!
//! Several take two zones as their last arguments: the one of the result, and the one of the value.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span};
use rusqlite::functions::Context;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Error, Result};

use super::scalar::{Number, Scalar, fail, number};

pub(super) const FUNCTIONS: &[Scalar] = &[
    ("django_date_extract", 2, |it| extract(it, moment(text(it, 1)))),
    ("django_datetime_extract", 4, |it| extract(it, zoned(it, 1)?)),
    ("django_time_extract", 2, |it| extract(it, time(text(it, 1)))),
    ("django_date_trunc", 4, |it| Ok(show(truncate(it, zoned(it, 1)?)?, date_text))),
    ("django_datetime_trunc", 4, |it| Ok(show(truncate(it, zoned(it, 1)?)?, whole_text))),
    ("django_time_trunc", 4, |it| {
        let value = zoned(it, 1)?.or_else(|| time(text(it, 1)));
        Ok(show(truncate(it, value)?, time_text))
    }),
    ("django_datetime_cast_date", 3, |it| Ok(show(zoned(it, 0)?, date_text))),
    ("django_datetime_cast_time", 3, |it| Ok(show(zoned(it, 0)?, time_text))),
    ("django_time_diff", 2, |it| Ok(difference(time(text(it, 0)), time(text(it, 1))))),
    ("django_timestamp_diff", 2, |it| Ok(difference(moment(text(it, 0)), moment(text(it, 1))))),
    ("django_format_dtdelta", 3, calculate),
    ("date_part", 2, |it| extract(it, moment_or_time(text(it, 1)))),
    ("date_trunc", 2, |it| Ok(show(truncate(it, moment_or_time(text(it, 1)))?, whole_text))),
];

const DAY_MICROS: i64 = 86_400_000_000;

fn text<'a>(context: &'a Context<'_>, at: usize) -> Option<&'a str> {
    context.get_raw(at).as_str().ok()
}

fn wrong(error: jiff::Error) -> Error {
    Error::UserFunctionError(error.into())
}

/// Reads three numbers with `separator` between them.
fn three(text: &str, separator: char) -> Option<(i16, i8, i8)> {
    let mut parts = text.splitn(3, separator);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Reads `HH:MM:SS[.ffffff]`, as a time of some day.
fn time(text: Option<&str>) -> Option<DateTime> {
    let (whole, fraction) = text?.split_once('.').unwrap_or((text?, ""));
    let (hour, minute, second) = three(whole, ':')?;
    let micros: i32 = format!("{fraction:0<6.6}").parse().ok()?;
    let time = Time::new(hour.try_into().ok()?, minute, second, micros * 1000).ok()?;
    Some(Date::ZERO.to_datetime(time))
}

/// Reads a date with an optional time. Ignores an offset after the time, as Django does.
fn moment(text: Option<&str>) -> Option<DateTime> {
    let (date, clock) = text?.split_once(' ').unwrap_or((text?, "0:0:0"));
    let (year, month, day) = three(date, '-')?;
    let clock = time(clock.split(['+', '-']).next())?.time();
    Some(Date::new(year, month, day).ok()?.to_datetime(clock))
}

/// Reads ISO 8601 as peewee does. A time alone is one of the first day of 1900.
fn moment_or_time(text: Option<&str>) -> Option<DateTime> {
    let text = text?.trim_end_matches('Z');
    let time_alone = || Some(Date::constant(1900, 1, 1).to_datetime(text.parse().ok()?));
    text.parse().ok().or_else(time_alone)
}

/// Reads the argument `at`, and converts it by the two zones after it.
fn zoned(context: &Context<'_>, at: usize) -> Result<Option<DateTime>> {
    let Some(value) = moment(text(context, at)) else { return Ok(None) };
    let (to, from) = (text(context, at + 1), text(context, at + 2));
    let Some(to) = to.filter(|to| Some(*to) != from) else { return Ok(Some(value)) };
    let ((to, shift), from) = (split_offset(to), from.unwrap_or("UTC"));
    let convert = || {
        let (shifted, to) = (value.checked_add(shift)?, if to.is_empty() { from } else { to });
        let source = TimeZone::get(from)?;
        // The last day of 9999 is beyond jiff's timestamps. The calendar repeats every 400 years.
        let years = Span::new().years(if shifted.year() > 9000 { 400 } else { 0 });
        let instant = source.to_timestamp(shifted.checked_sub(years)?)?;
        TimeZone::get(to)?.to_datetime(instant).checked_add(years)
    };
    convert().map(Some).map_err(wrong)
}

/// Splits `UTC+05:30` into the name and the offset. The sign in `Etc/GMT+5` belongs to the name.
fn split_offset(zone: &str) -> (&str, SignedDuration) {
    let split = || {
        let (name, offset) = zone.split_at(zone.rfind(['+', '-'])?);
        let (hours, minutes) = match offset[1..].split_once(':') {
            None if offset.len() == 3 => (&offset[1..], "0"),
            parts => parts?,
        };
        let minutes =
            i64::from(hours.parse::<u8>().ok()?) * 60 + i64::from(minutes.parse::<u8>().ok()?);
        let sign = if offset.starts_with('-') { -1 } else { 1 };
        Some((name, SignedDuration::from_mins(sign * minutes)))
    };
    split().filter(|_| !zone.starts_with("Etc/")).unwrap_or((zone, SignedDuration::ZERO))
}

fn extract(context: &Context<'_>, value: Option<DateTime>) -> Result<Option<Value>> {
    let Some(value) = value else { return Ok(None) };
    let part: i64 = match text(context, 0).unwrap_or_default() {
        "year" => value.year().into(),
        "iso_year" => value.iso_week_date().year().into(),
        "quarter" => ((value.month() + 2) / 3).into(),
        "month" => value.month().into(),
        "week" => value.iso_week_date().week().into(),
        "day" => value.day().into(),
        "week_day" => value.weekday().to_sunday_one_offset().into(),
        "iso_week_day" => value.weekday().to_monday_one_offset().into(),
        "hour" => value.hour().into(),
        "minute" => value.minute().into(),
        "second" => value.second().into(),
        "microsecond" => (value.subsec_nanosecond() / 1000).into(),
        other => return fail(format!("a date has no part {other:?}")),
    };
    Ok(Some(part.into()))
}

fn truncate(context: &Context<'_>, value: Option<DateTime>) -> Result<Option<DateTime>> {
    let Some(value) = value else { return Ok(None) };
    let (date, monday) = (value.date(), i64::from(value.weekday().to_monday_zero_offset()));
    let day = |date: Result<Date, jiff::Error>| date.map(DateTime::from).map_err(wrong);
    Ok(Some(match text(context, 0).unwrap_or_default() {
        "year" => date.first_of_year().into(),
        "quarter" => day(Date::new(date.year(), date.month() - (date.month() - 1) % 3, 1))?,
        "month" => date.first_of_month().into(),
        "week" => day(date.checked_sub(SignedDuration::from_hours(24 * monday)))?,
        "day" => date.into(),
        "hour" => date.at(value.hour(), 0, 0, 0),
        "minute" => date.at(value.hour(), value.minute(), 0, 0),
        "second" => date.at(value.hour(), value.minute(), value.second(), 0),
        other => return fail(format!("a date has no part {other:?}")),
    }))
}

fn show(value: Option<DateTime>, form: fn(DateTime) -> String) -> Option<Value> {
    value.map(form).map(Value::Text)
}

fn date_text(value: DateTime) -> String {
    format!("{:04}-{:02}-{:02}", value.year(), value.month(), value.day())
}

fn time_text(value: DateTime) -> String {
    let (hour, minute, second) = (value.hour(), value.minute(), value.second());
    let micros = value.subsec_nanosecond() / 1000;
    format!("{hour:02}:{minute:02}:{second:02}{}", fraction_text(micros.into()))
}

fn whole_text(value: DateTime) -> String {
    format!("{} {}", date_text(value), time_text(value))
}

fn fraction_text(micros: i64) -> String {
    if micros == 0 { String::new() } else { format!(".{micros:06}") }
}

/// Writes microseconds as Python writes a `timedelta`.
fn duration_text(micros: i64) -> String {
    let (days, rest) = (micros.div_euclid(DAY_MICROS), micros.rem_euclid(DAY_MICROS));
    let (seconds, fraction) = (rest / 1_000_000, fraction_text(rest % 1_000_000));
    let clock =
        format!("{}:{:02}:{:02}{fraction}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    match days.abs() {
        0 => clock,
        1 => format!("{days} day, {clock}"),
        _ => format!("{days} days, {clock}"),
    }
}

fn micros_between(left: DateTime, right: DateTime) -> i64 {
    // The cast cannot truncate: dates are at most 20,000 years apart.
    left.duration_since(right).as_micros() as i64
}

fn difference(left: Option<DateTime>, right: Option<DateTime>) -> Option<Value> {
    Some(micros_between(left?, right?).into())
}

/// `+` and `-` take microseconds and dates, and give Python's text. `*` and `/` take numbers.
fn calculate(context: &Context<'_>) -> Result<Option<Value>> {
    use ValueRef::Integer;
    let (left, right) = (context.get_raw(1), context.get_raw(2));
    let Some(sign) = text(context, 0).map(str::trim) else { return Ok(None) };
    let signed = |micros: i64| if sign == "-" { micros.saturating_neg() } else { micros };
    let shifted = |at, micros: i64| {
        let Some(start) = moment(text(context, at)) else { return Ok(None) };
        // A date without a time moves by the whole days of the duration.
        let is_date = text(context, at).is_some_and(|text| !text.contains(' '));
        let micros =
            if is_date { micros.saturating_sub(micros.rem_euclid(DAY_MICROS)) } else { micros };
        let end = start.checked_add(SignedDuration::from_micros(signed(micros))).map_err(wrong)?;
        Ok(Some(if is_date { date_text(end) } else { whole_text(end) }.into()))
    };
    match (sign, left, right) {
        ("+" | "-", Integer(left), Integer(right)) => {
            Ok(Some(duration_text(left.saturating_add(signed(right))).into()))
        }
        ("+" | "-", _, Integer(micros)) => shifted(1, micros),
        ("+", Integer(micros), _) => shifted(2, micros),
        ("-", ..) => {
            let both = moment(text(context, 1)).zip(moment(text(context, 2)));
            Ok(both.map(|(left, right)| duration_text(micros_between(left, right)).into()))
        }
        ("*", Integer(left), Integer(right)) => left
            .checked_mul(right)
            .map_or_else(|| fail("integer overflow"), |it| Ok(Some(it.into()))),
        ("*" | "/", ..) => {
            let [left, right] = [left, right].map(|it| number(it).map(Number::as_real));
            match left.zip(right) {
                Some((_, 0.0)) if sign == "/" => fail("division by zero"),
                both => Ok(both.map(|(x, y)| if sign == "*" { x * y } else { x / y }.into())),
            }
        }
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use crate::sqlite::functions::tests::ask;

    /// The expected values are those of Django's own functions.
    #[test]
    fn the_functions_answer_as_djangos() {
        for (value, answer) in [
            ("datetime_extract('hour', '2024-03-31 01:30:00', 'Europe/Berlin', 'UTC')", "3"),
            ("datetime_extract('minute', '2024-01-01 00:00:00', 'UTC-05:17', 'UTC')", "43"),
            ("date_extract('iso_year', '2021-01-03')", "2020"),
            ("date_extract('week_day', '2021-01-03')", "1"),
            ("date_extract('year', 'soon')", "NULL"),
            ("date_trunc('week', '2021-01-03 10:00:00', NULL, NULL)", "'2020-12-28'"),
            ("time_trunc('minute', '10:11:12.5', NULL, NULL)", "'10:11:00'"),
            ("datetime_cast_time('2021-01-03 10:00:00.25+02', NULL, NULL)", "'10:00:00.250000'"),
            ("datetime_cast_date('9999-12-31 23:00:00', 'America/Chicago', 'UTC')", "'9999-12-31'"),
            ("timestamp_diff('2021-01-02', '2021-01-01')", "86400000000"),
            ("format_dtdelta('-', '2021-01-03', 1)", "'2021-01-03'"),
            ("format_dtdelta('+', 1, '2021-01-03 00:00:00')", "'2021-01-03 00:00:00.000001'"),
            ("format_dtdelta('-', 0, 1)", "'-1 day, 23:59:59.999999'"),
            ("format_dtdelta('/', 3, 2)", "1.5"),
        ] {
            assert_eq!(ask(&format!("django_{value}")).unwrap(), answer, "{value}");
        }
        assert!(ask("django_datetime_cast_date('2021-01-03 00:00:00', 'Mars', 'UTC')").is_err());
        assert!(ask("django_format_dtdelta('+', '2021-01-03', 9223372036854775807)").is_err());
    }
}
