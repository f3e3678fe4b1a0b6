//! Dates and times as people write them, and their rewriting for SQLite's functions.
//!
//! A [`DateFormat`] describes the day. Any usual time of day may follow it, so one format reads
//! both `31/01/2026` and `31/01/2026 2:05 PM`.
//!
//! *Invariant*: no part of a date is dropped. A text with a part that has no meaning here, such as
//! the zone `CST`, does not fit.

use std::fmt;
use std::sync::LazyLock;

use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

use crate::data::files::plan::Options;
use quire_base::sql::lexer::is_any;

/// The format of spreadsheet serial dates: days since 1900.
pub(crate) const SPREADSHEET: &str = "spreadsheet";

/// The format of a time without a date.
pub(crate) const TIME: &str = "%H:%M";

/// The detected formats, separated by `|`. With dots the month never comes first, so the version
/// `1.13.2020` is no date.
const DETECTED: &str = "%Y-%m-%d|%Y/%m/%d|%Y.%m.%d|%d/%m/%Y|%m/%d/%Y|%d-%m-%Y|%m-%d-%Y|%d.%m.%Y|\
                        %d/%m/%y|%m/%d/%y|%y/%m/%d|%d-%m-%y|%m-%d-%y|%y-%m-%d|%d.%m.%y|\
                        %d %B %Y|%d-%B-%Y|%d/%B/%Y|%d %B, %Y|%d %B %y|%d-%B-%y|%Y-%B-%d|\
                        %B %d %Y|%B %d, %Y|%B-%d-%Y|%a, %d %B %Y|%a %d %B %Y|%a, %B %d, %Y|\
                        %a %B %d %Y|%a %B %d %T %Z %Y|%H:%M";

const TIME_PATTERNS: [&str; 5] =
    ["%I:%M:%S%.f %p", "%I:%M %p", "%H:%M:%S,%f", "%H:%M:%S%.f", "%H:%M"];
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const UTC_NAMES: [&str; 3] = ["UTC", "GMT", "Z"];

/// Patterns for `+0530`, and for `+05:30` or `+00`.
const OFFSETS: [&str; 2] = ["%z", "%:::z"];

/// The longest date has a weekday, a month, nanoseconds and a zone.
const DATE_BYTES_MAX: usize = 64;

static DETECTED_FORMATS: LazyLock<Vec<DateFormat>> =
    LazyLock::new(|| DETECTED.split('|').map(|text| DateFormat::new(text, &[])).collect());

/// A value of `--date-format`.
#[derive(Clone, Debug)]
pub(crate) struct DateFormat {
    pub text: String,
    /// The strptime patterns that the format expands to, each with the offset of its named zone.
    patterns: Vec<(String, Option<Offset>)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct ParsedDate {
    date: Option<Date>,
    time: Option<Time>,
    offset: Option<Offset>,
    has_seconds: bool,
    /// True when it is stored with a `T` before its time.
    has_t: bool,
    /// The year, if the file has only its last two digits.
    pub short_year: Option<i16>,
}

impl DateFormat {
    /// `zones` gives the offsets of the names that `%Z` stands for.
    pub(crate) fn new(text: &str, zones: &[(String, Offset)]) -> DateFormat {
        let utc = UTC_NAMES.map(|name| (name.to_owned(), None));
        let named = zones.iter().map(|(name, offset)| (name.clone(), Some(*offset)));
        let mut patterns = vec![(text.replace("%b", "%B").replace("%A", "%a"), None)];
        if text.contains("%Z") {
            let with_name =
                |(name, offset): (String, _)| (patterns[0].0.replace("%Z", &name), offset);
            patterns = named.chain(utc).map(with_name).collect();
        }

        // As in C's strptime, one code reads both the long and the short spelling.
        for (code, other) in [("%B", "%b"), ("%a", "%A"), ("%z", "%:::z"), ("%z", "Z")] {
            let with_code = patterns.iter().filter(|(pattern, _)| pattern.contains(code));
            let utc = (other == "Z").then_some(Offset::UTC);
            let others: Vec<_> =
                with_code.map(|(it, offset)| (it.replace(code, other), offset.or(utc))).collect();
            patterns.extend(others);
        }
        DateFormat { text: text.to_owned(), patterns }
    }

    pub(crate) fn read(&self, text: &str, options: &Options) -> Option<ParsedDate> {
        let mut moment = match &*self.text {
            SPREADSHEET => parse_serial_date(text)?,
            TIME => parse_time(text, options)?,
            _ => self.patterns.iter().find_map(|it| by_pattern(text, it, options))?,
        };

        if self.text.contains("%y") || self.text.contains("%D") {
            let date = moment.date?;
            let first = options.first_year.unwrap_or(1970);
            let year = first + (date.year() - first).rem_euclid(100);
            moment.date = Some(Date::new(year, date.month(), date.day()).ok()?);
            moment.short_year = Some(year);
        }
        // `%Y` also reads the years 24 and 202, and `%Y%m%d` a day that has lost a digit.
        let is_cut = moment.date.is_some_and(|date| date.year() < 1000) || self.lacks_digits(text);
        (!is_cut).then_some(moment)
    }

    /// True when the format has adjacent numbers, as in `%Y%m%d`, and the text lacks a digit there.
    fn lacks_digits(&self, text: &str) -> bool {
        let has_joined_numbers = ["%m%d", "%d%m", "%H%M"].iter().any(|it| self.text.contains(it));
        let mut runs = text.split(|c: char| !c.is_ascii_digit());
        has_joined_numbers && runs.any(|run| run.len() > 2 && run.len() % 2 == 1)
    }
}

fn by_pattern(
    text: &str,
    pattern: &(String, Option<Offset>),
    options: &Options,
) -> Option<ParsedDate> {
    let (parsed, length) = BrokenDownTime::parse_prefix(&pattern.0, text).ok()?;
    let rest = text.get(length..)?;
    if let Some(timestamp) = parsed.timestamp() {
        let moment = ParsedDate::at(Offset::UTC.to_datetime(timestamp), Some(Offset::UTC));
        return rest.is_empty().then_some(moment);
    }

    let mut moment = ParsedDate::of(&parsed, parsed.offset().or(pattern.1))?;
    if !rest.is_empty() && moment.time.is_none() {
        let gap = ["T", ", ", " at ", " "].into_iter().find(|gap| rest.starts_with(gap))?;
        moment = parse_time(rest[gap.len()..].trim_start(), options)?;
        // Keeps the `T`, so that this time sorts with the file's others, which may be unconverted.
        if options.date_format.is_empty() {
            moment.has_t = gap == "T";
        }
    } else if !rest.is_empty() {
        return None;
    }
    moment.date = Some(parsed.to_date().ok()?);
    Some(moment)
}

/// Reads a time of day, and perhaps its zone.
fn parse_time(text: &str, options: &Options) -> Option<ParsedDate> {
    // The scores `2:1` and `2:1:0` are no times.
    let has_two_digits = |part: &str| part.bytes().take_while(u8::is_ascii_digit).count() == 2;
    if !text.split(':').skip(1).all(has_two_digits) {
        return None;
    }

    let by_clock = |pattern: &str| {
        let (parsed, length) = BrokenDownTime::parse_prefix(pattern, text).ok()?;
        // Go writes `+0000 UTC`.
        let zone = text.get(length..)?.trim_start().trim_end_matches(" UTC");
        let named = options.zone.iter().find(|(name, _)| name.eq_ignore_ascii_case(zone));
        let offset = match named {
            Some((_, offset)) => Some(*offset),
            None if zone.is_empty() || UTC_NAMES.contains(&zone) => None,
            None => OFFSETS.iter().find_map(|it| BrokenDownTime::parse(it, zone).ok())?.offset(),
        };
        ParsedDate::of(&parsed, offset)
    };
    let has_meridiem = text.contains(['m', 'M']);
    TIME_PATTERNS.into_iter().filter(|it| has_meridiem || !it.contains("%p")).find_map(by_clock)
}

fn parse_serial_date(text: &str) -> Option<ParsedDate> {
    const SECONDS_OF_DAY: f64 = 86_400.0;

    // Spreadsheets disagree about the days before March 1900. The last day is in 9999.
    let days: f64 = text.replacen(',', ".", 1).parse().ok()?;
    if !(61.0..2_958_466.0).contains(&days) {
        return None;
    }
    let passed = SignedDuration::from_secs((days * SECONDS_OF_DAY).round() as i64);
    let start = jiff::civil::date(1899, 12, 30).to_datetime(Time::midnight());
    let moment = ParsedDate::at(start.checked_add(passed).ok()?, None);
    Some(ParsedDate { time: moment.time.filter(|_| days.fract() != 0.0), ..moment })
}

/// True for a spreadsheet serial date in the years 1954 to 2064.
pub(crate) fn may_be_serial_date(text: &str) -> bool {
    !text.starts_with('+')
        && text.parse().is_ok_and(|days: f64| (20_000.0..60_000.0).contains(&days))
}

/// True when a two-digit year, read as `year`, is so far ahead that it may mean a century earlier.
pub(crate) fn is_ambiguous_year(year: i16) -> bool {
    const YEARS_AHEAD_MAX: i16 = 5;
    year > this_year() + YEARS_AHEAD_MAX
}

pub(crate) fn this_year() -> i16 {
    Offset::UTC.to_datetime(Timestamp::now()).year()
}

impl ParsedDate {
    fn at(at: DateTime, offset: Option<Offset>) -> ParsedDate {
        ParsedDate {
            date: Some(at.date()),
            time: Some(at.time()),
            offset,
            has_t: offset.is_some(),
            ..ParsedDate::default()
        }
    }

    /// Extracts the time of day. Returns `None` if it is invalid, or SQLite cannot read its offset.
    fn of(parsed: &BrokenDownTime, offset: Option<Offset>) -> Option<ParsedDate> {
        let time = parsed.to_time().ok()?;
        let has_time = parsed.hour().is_some();
        let lacks_hour = !has_time
            && (parsed.meridiem().is_some() || offset.is_some_and(|it| it.seconds() != 0));
        if lacks_hour || offset.is_some_and(|it| it.seconds() % 60 != 0) {
            return None;
        }
        let has_seconds = parsed.second().is_some();
        let time = has_time.then_some(time);
        Some(ParsedDate {
            time,
            offset,
            has_seconds,
            has_t: offset.is_some(),
            ..ParsedDate::default()
        })
    }
}

impl fmt::Display for ParsedDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(date) = self.date {
            write!(f, "{date}")?;
        }
        let Some(time) = self.time else { return Ok(()) };
        if self.date.is_some() {
            f.write_str(if self.has_t { "T" } else { " " })?;
        }

        let pattern = match time.subsec_nanosecond() {
            0 if self.date.is_none() && !self.has_seconds => "%H:%M",
            0 => "%T",
            nanoseconds if nanoseconds % 1_000_000 == 0 => "%T%.3f",
            nanoseconds if nanoseconds % 1000 == 0 => "%T%.6f",
            _ => "%T%.9f",
        };
        write!(f, "{}", time.strftime(pattern))?;

        let Some(offset) = self.offset else { return Ok(()) };
        let minutes = offset.seconds().abs() / 60;
        let sign = if offset.is_negative() { '-' } else { '+' };
        write!(f, "{sign}{:02}:{:02}", minutes / 60, minutes % 60)
    }
}

/// Returns the detected formats that parse `text`.
pub(crate) fn detect<'a>(
    text: &'a str,
    options: &'a Options,
) -> impl Iterator<Item = &'static DateFormat> {
    // Cheap filters come first, because a failed parse is much slower.
    let is_sized = (4..=DATE_BYTES_MAX).contains(&text.len());
    let has_digits = is_sized && text.bytes().filter(u8::is_ascii_digit).nth(2).is_some();
    let separator = has_digits.then(|| text.chars().find(|c| !c.is_alphanumeric())).flatten();
    let may_be_date = separator.is_some();
    let begins_with_digit = text.starts_with(|c: char| c.is_ascii_digit());
    let mut words = text.split(|c: char| !c.is_ascii_alphabetic());
    let has_month =
        may_be_date && words.any(|it| it.get(..3).is_some_and(|it| is_any(it, &MONTHS)));
    let may_be_date = may_be_date && (begins_with_digit || has_month);
    let may_fit = move |form: &&DateFormat| {
        let begins_with_name = matches!(&form.text[..2], "%a" | "%B");
        let has_separator = form.text[2..].chars().next() == separator;
        has_separator
            && begins_with_name != begins_with_digit
            && (has_month || !form.text.contains('B'))
    };
    let forms = if may_be_date { &DETECTED_FORMATS[..] } else { &[] }.iter().filter(may_fit);
    forms.filter(move |form| !is_version(form, text) && form.read(text, options).is_some())
}

/// True for `1.2.10` and `2023.7.22`. A date in such a format would have leading zeros.
fn is_version(form: &DateFormat, text: &str) -> bool {
    let needs_zeros =
        form.text.starts_with("%y") || ["%d.%m.%y", "%Y.%m.%d"].contains(&&*form.text);
    needs_zeros && text.split(['.', '/', '-', ' ']).take(3).any(|part| part.len() < 2)
}

/// Returns the format `%Y%m%d`, if it fits `text`. It applies only to columns of a date type.
pub(crate) fn compact(text: &str, options: &Options) -> Option<DateFormat> {
    let is_recent = text.len() == 8 && (text.starts_with("19") || text.starts_with("20"));
    is_recent
        .then(|| DateFormat::new("%Y%m%d", &[]))
        .filter(|form| form.read(text, options).is_some())
}

/// True for a date in any usual format. A bare time does not count: it often names a column.
pub(crate) fn is_date(text: &str) -> bool {
    begins_with_iso_date(text) || detect(text, &Options::default()).any(|form| form.text != TIME)
}

pub(crate) fn begins_with_iso_date(text: &str) -> bool {
    after_shape(text, "0000-00-00").is_some()
}

/// True for a date or a time that SQLite's functions read as it is, such as `2026-01-31T09:00Z`.
#[inline]
pub(crate) fn is_sqlite_date(text: &str) -> bool {
    let parse_time = match after_shape(text, "0000-00-00") {
        Some("") => return true,
        Some(rest) => rest.trim_start_matches([' ', 'T']),
        None => text,
    };
    let Some(mut rest) = after_shape(parse_time, "00:00").filter(|_| parse_time < "25") else {
        return false;
    };
    if let Some(after_seconds) = after_shape(rest, ":00") {
        let fraction = after_shape(after_seconds, ".0");
        rest = fraction
            .map_or(after_seconds, |it| it.trim_start_matches(|c: char| c.is_ascii_digit()));
    }
    ["", "Z", "z", "+00:00", "-00:00"]
        .iter()
        .any(|shape| after_shape(rest.trim(), shape) == Some(""))
}

/// Returns the rest of `text`, if it begins with this shape. A `0` there stands for any digit.
fn after_shape<'a>(text: &'a str, shape: &str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(shape.len())?;
    let fits = |(byte, of): (u8, u8)| if of == b'0' { byte.is_ascii_digit() } else { byte == of };
    start.bytes().zip(shape.bytes()).all(fits).then_some(rest)
}
