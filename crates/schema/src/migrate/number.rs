//! The number at the start of a file's name, and the date that it may stand for.
//!
//! *Invariant*: the history stores names, so two names whose numbers differ must always differ.

use std::time::{Duration, UNIX_EPOCH};

/// Digits of a time of day, down to milliseconds.
const TIME_DIGITS: usize = 9;

/// A whole number of any length.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NumberPart {
    length: usize,
    /// Without zeros at the start.
    digits: String,
}

impl NumberPart {
    fn of(digits: &str) -> NumberPart {
        let digits = digits.trim_start_matches('0');
        NumberPart { length: digits.len(), digits: digits.to_owned() }
    }
}

/// Identity of a file. A version such as `V1.2` and a date have several parts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileNumber {
    parts: Vec<NumberPart>,
    /// Number of a file within a numbered directory, as in `1.4/02_b.sql`.
    inner: Vec<NumberPart>,
}

impl FileNumber {
    /// Reads the number of a path within the folder.
    pub fn of(path: &str) -> Option<FileNumber> {
        let mut numbered = numbered_components(path).map(|name| parse(&digit_groups(name)));
        let parts = numbered.next()?;
        let inner = numbered.flatten().collect();
        Some(FileNumber { parts, inner })
    }

    /// Returns the number that all files of a numbered directory share.
    pub(super) fn outer(&self) -> FileNumber {
        FileNumber { parts: self.parts.clone(), inner: Vec::new() }
    }

    /// Returns the number without the zeros at its end, because Flyway takes 1.0 for 1.
    pub(super) fn trimmed(&self) -> FileNumber {
        let mut number = self.clone();
        while number.parts.len() > 1 && number.parts.last() == Some(&NumberPart::of("0")) {
            number.parts.pop();
        }
        number
    }
}

/// True for a name such as `V1.2__first.sql`.
pub(super) fn is_flyway(path: &str) -> bool {
    let name = file_name(path);
    name.starts_with(['V', 'v']) && name.contains("__") && !digit_groups(name).is_empty()
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Returns a file's number as a user would type it: `2` for `0002_b.sql`.
pub(super) fn short_version(path: &str) -> String {
    let name = numbered_components(path).next().unwrap_or_default();
    let groups = digit_groups(name);
    match groups.as_slice() {
        [only] => format!("{:0>1}", NumberPart::of(only).digits),
        [first, ..] if is_year_or_day(first) => groups.join("-"),
        _ => groups.join("."),
    }
}

/// Returns what stands between the number and the next dot: `_a` for `2_a.up.sql` or `2_a/up.sql`.
pub(super) fn title(path: &str) -> &str {
    let name = numbered_components(path).last().unwrap_or_default();
    let rest = name.trim_start_matches(|c| matches!(c, 'V' | 'v' | '.' | '0'..='9'));
    rest.split_once('.').map_or(rest, |(title, _)| title)
}

/// Returns the parts of a path that begin with a number. Flyway's versions ignore directories.
fn numbered_components(path: &str) -> impl Iterator<Item = &str> {
    let path = if is_flyway(path) { file_name(path) } else { path };
    path.split('/').filter(|name| !digit_groups(name).is_empty())
}

fn parse(groups: &[&str]) -> Vec<NumberPart> {
    groups.iter().map(|digits| NumberPart::of(digits)).collect()
}

fn is_year_or_day(digits: &str) -> bool {
    matches!(digits.len(), 4 | 8) && digits.starts_with("20")
}

/// Returns the digits of each part of the number at the start of a name.
fn digit_groups(name: &str) -> Vec<&str> {
    let (first, mut rest) = split_digits(name.strip_prefix(['V', 'v']).unwrap_or(name));
    if first.is_empty() {
        return Vec::new();
    }
    let is_version = name.starts_with(['V', 'v']) && name.contains("__");
    let has_more_separators = is_version || is_year_or_day(first);
    let is_separator = |c| c == '.' || has_more_separators && matches!(c, '_' | '-' | 'T');

    let mut groups = vec![first];
    while let Some((digits, after)) = rest.strip_prefix(is_separator).map(split_digits)
        && !digits.is_empty()
        // The digit in `20240101_2fa.sql` belongs to a word.
        && !after.starts_with(char::is_lowercase)
    {
        groups.push(digits);
        rest = after;
    }
    groups
}

pub(super) fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// Date and time in a file's number, normalized so that all formats compare.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Date {
    /// YYYYMMDD.
    day: u64,
    /// HHMMSS and milliseconds.
    time: u64,
}

impl Date {
    /// Reads `20240131`, `202401311200`, `2024-01-31-120000`, or seconds since 1970.
    pub(super) fn of(path: &str) -> Option<Date> {
        let groups = digit_groups(numbered_components(path).next()?);
        let (digits, later) = match groups.as_slice() {
            [year, month, day, later @ ..] if year.len() == 4 => {
                (format!("{year}{month:0>2}{day:0>2}"), later)
            }
            [epoch] if matches!(epoch.len(), 10 | 13) && epoch.starts_with('1') => {
                (calendar_digits(epoch)?, &[][..])
            }
            [first, later @ ..] => ((*first).to_owned(), later),
            [] => return None,
        };

        let (day, time) = digits.split_at_checked(8)?;
        let day: u64 = day.parse().ok()?;
        let is_day = day / 1_000_000 == 20
            && (1..=12).contains(&(day / 100 % 100))
            && (1..=31).contains(&(day % 100));

        // A part of another width after the day is a counter, which the number itself orders.
        let time = match later.first() {
            Some(clock) if time.is_empty() && matches!(clock.len(), 4 | 6) => clock,
            _ => time,
        };
        let time = format!("{time:0<TIME_DIGITS$.TIME_DIGITS$}").parse().ok()?;
        is_day.then_some(Date { day, time })
    }
}

/// Turns seconds or milliseconds since 1970 into YYYYMMDDHHMMSS and milliseconds.
fn calendar_digits(epoch: &str) -> Option<String> {
    let millis = format!("{epoch:0<13}").parse().ok()?;
    let moment = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(millis));
    Some(moment.to_string().chars().filter(char::is_ascii_digit).collect())
}
