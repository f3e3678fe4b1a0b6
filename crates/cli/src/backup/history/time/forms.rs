//! The formats of a time: a date, a time of day, or both, with or without a zone. `jiff` parses
//! them. They cover ISO 8601, and what `date` and `git log` print in English.
//!
//! *Invariant*: no format is ambiguous. So `01/02/2026` is not accepted.

use anyhow::{Context as _, Result, anyhow, ensure};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::fmt::strtime::BrokenDownTime;

use super::FORMS;
use super::zone::{self, LocalZone};

/// Formats of the date. They are matched against the text in lower case.
const DATE_FORMATS: [&str; 14] = [
    "",
    "today",
    "yesterday",
    "%A",
    "last %A",
    "%F",
    "%Ft",
    "%a %F",
    "%d.%m.%Y",
    "%b %d",
    "%a %b %d",
    "%a %d %b",
    "%a %d %b %Y",
    "%a, %d %b %Y",
];

/// Formats of the time of day. `date` and `git log` print the year after it.
const TIME_FORMATS: [&str; 7] =
    ["", "%R", "%T%.f", "%T %Y", "%I:%M %p", "%I:%M:%S %p", "%I:%M:%S %p %Y"];

/// A time without its zone.
struct WrittenTime {
    /// The entry of [`DATE_FORMATS`] that fits.
    date_format: &'static str,
    fields: BrokenDownTime,
}

/// Finds the moment that `text` means. One blank separates its words.
pub(super) fn parse(text: &str, now: Timestamp, local: &LocalZone) -> Result<Timestamp> {
    // ISO 8601 would read the `14-05` in the name of a file as 14:00 with an offset.
    if text.contains([':', 'Z'])
        && let Ok(time) = text.parse()
    {
        return Ok(time);
    }

    let (written, zone_word) = split_zone(text).context(FORMS)?;
    // A day without a time of day means its start.
    let time_of_day = written.fields.to_time().unwrap_or_default();
    let zone = match zone_word {
        None => local.get()?.clone(),
        Some(word) => match zone::parse(word) {
            Some(zone) => zone,
            None => {
                ensure!(
                    written.fields.year().is_some(),
                    "{word} is no known time zone, or it needs a date with a year: {FORMS}"
                );
                let clock = calendar_date(&written.fields)?.to_datetime(time_of_day);
                return zone::locate_abbreviated(word, clock, local);
            }
        },
    };

    let has_day = !written.date_format.is_empty();
    let clock = written.date(zone.to_datetime(now).date())?.to_datetime(time_of_day);
    let time = zone.to_ambiguous_timestamp(clock).unambiguous().map_err(|_| {
        anyhow!("the clocks were changed at that time: add the offset, such as +01:00")
    })?;
    ensure!(
        has_day || time <= now,
        "that time of today is in the future: add \"yesterday\", or check the time zone"
    );
    Ok(time)
}

/// Returns the time, and the word for its zone. That is the last word, or stands before the year.
fn split_zone(text: &str) -> Option<(WrittenTime, Option<&str>)> {
    if let Some(written) = WrittenTime::parse(text) {
        return Some((written, None));
    }
    let words: Vec<&str> = text.split(' ').collect();
    (1..words.len()).rev().take(2).find_map(|at| {
        let mut others = words.clone();
        let zone = others.remove(at);
        if zone.starts_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        Some((WrittenTime::parse(&others.join(" "))?, Some(zone)))
    })
}

fn calendar_date(fields: &BrokenDownTime) -> Result<Date> {
    fields.to_date().map_err(|error| anyhow!("there is no such day: {error}"))
}

impl WrittenTime {
    fn parse(text: &str) -> Option<WrittenTime> {
        let text = text.to_lowercase().replace("noon", "12:00").replace("midnight", "00:00");
        for date_format in DATE_FORMATS {
            for time_format in TIME_FORMATS {
                let form = format!("{date_format} {time_format}");
                let Ok(fields) = BrokenDownTime::parse(&form, &text) else { continue };
                // jiff takes 26 for the year 26.
                if !text.is_empty() && fields.year().is_none_or(|year| year >= 1000) {
                    return Some(WrittenTime { date_format, fields });
                }
            }
        }
        None
    }

    /// Returns the date. Missing parts come from the recent past.
    fn date(mut self, today: Date) -> Result<Date> {
        if let Some(month_and_day) = self.fields.month().zip(self.fields.day()) {
            // A date from a log file without years, read in January, may be of last December.
            let is_to_come = month_and_day > (today.month(), today.day());
            let recent_year = today.year() - i16::from(is_to_come);
            self.fields.set_year(self.fields.year().or(Some(recent_year)))?;
            return calendar_date(&self.fields);
        }
        ensure!(self.fields.year().is_none(), FORMS);

        // `nth_weekday` excludes the day on which it starts.
        let date = match (self.date_format, self.fields.weekday()) {
            ("last %A", Some(weekday)) => today.nth_weekday(-1, weekday)?,
            (_, Some(weekday)) => today.tomorrow()?.nth_weekday(-1, weekday)?,
            ("yesterday", None) => today.yesterday()?,
            (_, None) => today,
        };
        Ok(date)
    }
}
