//! Rewrites the dates that `--date-format` describes, for SQLite's functions.
//!
//! *Invariant*: no part of a date is dropped or guessed without a remark.

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{NaiveDate, TimeDelta};

use quire_base::sql::lexer::is_any;

use crate::data::files::column::Column;
use crate::data::files::plan::Options;
use crate::data::files::remarks::Remark;

/// The form for days since 1900, as spreadsheets count them.
pub(crate) const SPREADSHEET: &str = "spreadsheet";

/// Returns the date in `text`, if one of the user's forms for this column fits.
#[inline]
pub(crate) fn read(text: &str, column: &Column, options: &Options) -> Option<(String, Remark)> {
    let mut dates = forms(column, options).filter_map(|form| by_form(text, form, options));

    let (date, remark) = dates.next()?;
    if remark != Remark::Zone && dates.any(|(other, _)| other != date) {
        return Some((date, Remark::TwoForms));
    }
    Some((date, remark))
}

/// Returns the user's forms for a column, first those that name it.
#[inline]
pub(crate) fn forms<'a>(column: &Column, options: &'a Options) -> impl Iterator<Item = &'a str> {
    let is_meant = move |name: &String| name.eq_ignore_ascii_case(&column.name);
    let all = options.date_format.iter();
    let own = all.clone().filter(move |(name, _)| name.as_ref().is_some_and(is_meant));
    let general = all.filter(|(name, _)| name.is_none());
    own.chain(general).map(|(_, form)| form.as_str())
}

/// True when `text` has the parts of a form, even if they make no date.
pub(super) fn has_parts(text: &str, form: &str) -> bool {
    parse_with_zone(text, form).is_some()
}

pub(crate) fn fits(text: &str, form: &str) -> bool {
    by_form(text, form, &Options::default()).is_some()
}

/// True when `form` would read `text` if two of day, month and short year changed places.
pub(super) fn fits_in_other_order(text: &str, form: &str) -> bool {
    let form = form.replace("%-", "%").replace("%e", "%d").replace("%F", "%Y-%m-%d");
    let form = form.replace("%D", "%m/%d/%y").replace("%x", "%m/%d/%y");
    [("%d", "%m"), ("%d", "%y"), ("%m", "%y")].into_iter().any(|(one, other)| {
        let parts: Vec<String> = form.split(one).map(|part| part.replace(other, one)).collect();
        fits(text, &parts.join(other))
    })
}

/// True for a date without separators, such as `20260131` or `20260131140500`.
pub(crate) fn is_compact(text: &str) -> bool {
    let has_year = text.starts_with("19") || text.starts_with("20");
    let has_date = || NaiveDate::parse_and_remainder(text, "%Y%m%d").is_ok();
    matches!(text.len(), 8 | 12 | 14) && has_year && has_date()
}

fn by_form(text: &str, form: &str, options: &Options) -> Option<(String, Remark)> {
    if form == SPREADSHEET {
        return Some((of_day_count(text)?, Remark::Date));
    }
    let (mut parsed, zone) = parse_with_zone(text, form)?;
    if lacks_digits(text, form, &parsed) {
        return None;
    }
    let mut remark = Remark::Date;

    if let (Some(short), None, None) = (parsed.year_mod_100(), parsed.year(), parsed.year_div_100())
    {
        match options.first_year.map(i64::from) {
            Some(first) => {
                let year = first + (i64::from(short) - first).rem_euclid(100);
                parsed.set_year(year).ok()?;
            }
            None => remark = Remark::Century,
        }
    }

    // A name such as CST has several meanings, so only the user can give its offset.
    if let Some(zone) = zone.filter(|_| parsed.offset().is_none()) {
        match options.zone.iter().find(|(name, _)| name.eq_ignore_ascii_case(zone)) {
            Some((_, offset)) => parsed.set_offset(i64::from(*offset)).ok()?,
            None if is_any(zone, &["", "UTC", "GMT", "Z"]) => {}
            None => remark = Remark::Zone,
        }
    }

    let parts = [parsed.hour_div_12(), parsed.hour_mod_12(), parsed.minute(), parsed.second()];
    let has_time = parts.iter().any(Option::is_some) || parsed.offset().is_some_and(|it| it != 0);
    let date = if let Ok(time) = parsed.to_datetime() {
        time.to_rfc3339()
    } else if has_time {
        parsed.to_naive_datetime_with_offset(0).ok()?.to_string()
    } else {
        parsed.to_naive_date().ok()?.to_string()
    };

    // SQLite reads neither a year with a sign, as milliseconds give it by `%s`, nor a leap second.
    let is_readable = !date.starts_with(['+', '-']) && date.get(17..19) != Some("60");
    // `%Y` also reads the years 24 and 202, where digits are missing.
    let is_cut = date.starts_with("00") || date.starts_with('0') && !text.contains(&date[..4]);
    (is_readable && !is_cut).then_some((date, remark))
}

/// True when numbers follow each other in `form`, and `text` has too few digits for them. chrono
/// would read `130` by `%H%M` as 13:00, although a spreadsheet has dropped the zero of `0130`.
fn lacks_digits(text: &str, form: &str, parsed: &Parsed) -> bool {
    // The numbers that directly precede the next code, with all their digits.
    let mut joined = String::new();
    for code in form.split('%').skip(1) {
        let Some(digits) = code.chars().next().and_then(|code| all_digits(parsed, code)) else {
            joined.clear();
            continue;
        };

        let follows_number = !joined.is_empty();
        joined += &digits;
        if follows_number && !text.contains(&joined) {
            return true;
        }
        if code.len() > 1 {
            joined.clear();
        }
    }
    false
}

/// Returns the number that was read for a code such as `%d`, with its leading zeros.
fn all_digits(parsed: &Parsed, code: char) -> Option<String> {
    Some(match code {
        'Y' => format!("{:04}", parsed.year()?),
        'y' => format!("{:02}", parsed.year_mod_100()?),
        'j' => format!("{:03}", parsed.ordinal()?),
        'm' => format!("{:02}", parsed.month()?),
        'd' => format!("{:02}", parsed.day()?),
        'H' => format!("{:02}", 12 * parsed.hour_div_12()? + parsed.hour_mod_12()?),
        'M' => format!("{:02}", parsed.minute()?),
        'S' => format!("{:02}", parsed.second()?),
        _ => return None,
    })
}

/// Also returns the text for `%Z`, which chrono would skip.
fn parse_with_zone<'a>(text: &'a str, form: &str) -> Option<(Parsed, Option<&'a str>)> {
    let mut parsed = Parsed::new();
    let Some((before, after)) = form.split_once("%Z") else {
        return parse_start(&mut parsed, text, form)?.is_empty().then_some((parsed, None));
    };

    let rest = parse_start(&mut parsed, text, before)?;
    let end = rest.find(|c: char| c.is_whitespace() || c == ')').unwrap_or(rest.len());
    let (zone, rest) = rest.split_at(end);
    parse_start(&mut parsed, rest, after)?.is_empty().then_some((parsed, Some(zone)))
}

/// Reads the start of `text`, and returns the rest. `%f` is a fraction of a second, as in Python.
/// chrono would read it as a count of nanoseconds.
fn parse_start<'a>(parsed: &mut Parsed, text: &'a str, form: &str) -> Option<&'a str> {
    let Some((before, after)) = form.split_once("%f") else {
        return parse_by_chrono(parsed, text, form);
    };

    let rest = parse_by_chrono(parsed, text, before)?;
    let (fraction, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    if !(1..=9).contains(&fraction.len()) {
        return None;
    }
    parsed.set_nanosecond(format!("{fraction:0<9}").parse().ok()?).ok()?;
    parse_by_chrono(parsed, rest, after)
}

fn parse_by_chrono<'a>(parsed: &mut Parsed, text: &'a str, form: &str) -> Option<&'a str> {
    // PostgreSQL writes an offset without its minutes, which only `%#z` accepts.
    let lenient = form.contains("%z").then(|| form.replace("%z", "%#z"));
    parse_and_remainder(parsed, text, StrftimeItems::new(lenient.as_deref().unwrap_or(form))).ok()
}

fn of_day_count(text: &str) -> Option<String> {
    const SECONDS_OF_DAY: f64 = 86_400.0;

    // Spreadsheets disagree about the days before March 1900. The last day is in 9999.
    let days: f64 = text.replacen(',', ".", 1).parse().ok()?;
    if !(61.0..2_958_466.0).contains(&days) {
        return None;
    }
    let start = NaiveDate::from_ymd_opt(1899, 12, 30)?.and_hms_opt(0, 0, 0)?;
    let time = start + TimeDelta::try_seconds((days * SECONDS_OF_DAY).round() as i64)?;
    Some(if days.fract() == 0.0 { time.date().to_string() } else { time.to_string() })
}
