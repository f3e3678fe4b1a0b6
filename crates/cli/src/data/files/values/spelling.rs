//! Numbers and dates as people write them.

use std::fmt;

/// Most digits that the shortest form of a float has.
const FLOAT_DIGITS_MAX: usize = 17;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Decimal {
    /// 1,234.5
    #[value(alias = ".")]
    Point,
    /// 1.234,5
    #[value(alias = ",")]
    Comma,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Amount {
    Integer(i64),
    Float(f64),
}

impl Amount {
    /// True for an integer that a float may not hold.
    pub(crate) fn is_large(self) -> bool {
        matches!(self, Amount::Integer(it) if it.unsigned_abs() > 1 << f64::MANTISSA_DIGITS)
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Integer(integer) => integer.fmt(f),
            Amount::Float(float) => float.fmt(f),
        }
    }
}

/// Digits with at most a sign and one point or comma.
pub(crate) struct Plain<'a> {
    whole: &'a [u8],
    pub has_point: bool,
    pub fraction: &'a [u8],
}

impl Plain<'_> {
    #[inline]
    pub(crate) fn of(text: &str) -> Option<Plain<'_>> {
        let digits = match text.as_bytes() {
            [b'-' | b'+', digits @ ..] | digits => digits,
        };
        let (whole, rest) =
            digits.split_at(digits.iter().take_while(|byte| byte.is_ascii_digit()).count());
        match rest {
            [] if !whole.is_empty() => Some(Plain { whole, has_point: false, fraction: rest }),
            [mark @ (b'.' | b','), fraction @ ..]
                if !fraction.is_empty() && fraction.iter().all(u8::is_ascii_digit) =>
            {
                Some(Plain { whole, has_point: *mark == b'.', fraction })
            }
            _ => None,
        }
    }

    /// True when there are neither leading zeros nor more digits than a float holds.
    #[inline]
    pub(crate) fn loses_no_digits(&self) -> bool {
        !matches!(self.whole, [b'0', _, ..])
            && self.whole.len() + self.fraction.len() <= f64::DIGITS as usize
    }

    /// True for `12.500`, which is also twelve thousand five hundred.
    pub(crate) fn may_group_by_point(&self) -> bool {
        let is_first_group = (1..=3).contains(&self.whole.len()) && self.whole[0] != b'0';
        self.has_point && is_first_group && self.fraction.len() == 3
    }

    /// True when the fraction may be a count of its own: of a version, a month, a day, or a week
    /// after its year. It may also be the year after those.
    pub(super) fn may_be_label(&self) -> bool {
        let value = |digits: &[u8]| str::from_utf8(digits).ok()?.parse::<u16>().ok();
        match (value(self.whole), value(self.fraction), self.fraction.len()) {
            (_, Some(_), 1) | (_, Some(1..=31), 2) => true,
            (Some(1900..2100), Some(week), 2) => (1..=53).contains(&week),
            (Some(1900..2100), Some(day), 3) => (1..=366).contains(&day),
            (Some(1..=53), Some(year), 4) => (1900..2100).contains(&year),
            _ => false,
        }
    }

    /// True for `1.10`, but not for `1.00`.
    pub(crate) fn is_padded(&self) -> bool {
        self.fraction.ends_with(b"0") && self.fraction.iter().any(|digit| *digit != b'0')
    }
}

/// Returns the digits of a number, without its leading zeros and its exponent.
pub(crate) fn significant(text: &str) -> String {
    let mantissa = text.chars().take_while(|c| !matches!(c, 'e' | 'E'));
    mantissa.filter(char::is_ascii_digit).skip_while(|digit| *digit == '0').collect()
}

/// True for `4.00638E+12`, which a spreadsheet writes for any number of 13 digits that begins so.
#[inline]
pub(crate) fn is_shortened(text: &str, is_for_integer: bool) -> bool {
    // Spreadsheets shorten a number from 12 digits on, and a smaller one in a narrow column.
    const EXPONENT_MIN: usize = 11;
    let Some(at) = text.bytes().position(|byte| matches!(byte, b'e' | b'E')) else { return false };
    let Ok(exponent) = text[at + 1..].parse::<usize>() else { return false };
    if significant(text).len() > exponent {
        return false;
    }

    if is_for_integer {
        text[at..].starts_with('E') || exponent >= EXPONENT_MIN && text[at..].starts_with("e+")
    } else {
        text[at..].starts_with("E+") && exponent >= EXPONENT_MIN
    }
}

/// True when `float`, which was read from `text`, gives other digits back.
#[inline]
pub(crate) fn is_rounded(text: &str, float: f64) -> bool {
    // SQLite writes infinity as 9.0e999.
    if float.is_infinite() {
        return !(text.ends_with("999") && significant(text).trim_end_matches('0') == "9");
    }
    if text.len() <= f64::DIGITS as usize {
        return false;
    }

    // A program writes the shortest digits of a float, or a fixed number of them.
    let digits = significant(text);
    let shortest = digits.trim_end_matches('0');
    shortest.len() > f64::DIGITS as usize
        && significant(&format!("{float:e}")) != shortest
        && significant(&format!("{float:.*e}", shortest.len().min(100) - 1)) != shortest
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Number {
    pub amount: Amount,
    /// True for `007`, and for more digits than SQLite stores.
    pub loses_digits: bool,
    /// True when the text may be a code, which must stay text: also `+49` and `12E3`.
    pub may_be_code: bool,
}

/// Reads a number. Thousands may be grouped only if the decimal mark is known.
pub(crate) fn number(text: &str, decimal: Option<Decimal>) -> Option<Number> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.' || c == ',') {
        return None;
    }
    let has_zeros = matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..]);
    let (amount, is_long, is_odd) = if let Ok(integer) = text.parse() {
        (Amount::Integer(integer), false, text.starts_with('+'))
    } else if let Some(decimal) = decimal {
        return number(&ungrouped(text, decimal)?, None);
    } else {
        let amount = Amount::Float(text.parse().ok()?);
        let significant = digits.trim_start_matches(['0', '.']).bytes();
        let significant = significant.filter(|byte| *byte != b'.').take_while(u8::is_ascii_digit);
        let is_long = match significant.count() {
            1.. if amount == Amount::Float(0.0) => true,
            count => count > FLOAT_DIGITS_MAX && !digits.contains(['e', 'E']),
        };
        (amount, is_long, !digits.contains(['.', '+', '-']))
    };
    let loses_digits = has_zeros || is_long;
    Some(Number { amount, loses_digits, may_be_code: loses_digits || is_odd })
}

/// Rewrites a number with a decimal point and without groups.
fn ungrouped(text: &str, decimal: Decimal) -> Option<String> {
    let (mark, other) = if decimal == Decimal::Comma { (',', '.') } else { ('.', ',') };
    let (whole, fraction) = text.split_at(text.find(mark).unwrap_or(text.len()));
    let mut groups = whole.split([other, ' ', '\u{a0}', '\u{202f}', '\'', '’']);
    let mut plain = groups.next()?.to_owned();
    let first = plain.trim_start_matches(['-', '+']);
    let may_group = (1..=3).contains(&first.len()) && !first.starts_with('0');
    for group in groups {
        let is_group = may_group && group.len() == 3 && group.bytes().all(|it| it.is_ascii_digit());
        plain.push_str(is_group.then_some(group)?);
    }
    Some(plain + &fraction.replacen(mark, ".", 1))
}

/// True for what people read as a number, but SQLite may not: `$5`, `(3)`, `12 kg`.
pub(crate) fn is_like_number(text: &str) -> bool {
    let bare = text.trim_end_matches(char::is_alphabetic);
    let bare = Some(bare).filter(|bare| text.len() <= 32 && text.len() - bare.len() <= 4);
    bare.is_some_and(|bare| {
        let inner = bare.trim_matches(|c: char| !c.is_alphanumeric());
        !inner.is_empty() && !inner.contains(|c: char| c.is_alphabetic() || "-/:".contains(c))
    }) && !is_date(text)
}

/// True for digits that are no amount, whatever their unit and decimal mark: `007`, `A12`,
/// `+49 30 1234`, `10.0.0.1`.
pub(crate) fn is_code(text: &str) -> bool {
    let bare = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let bare = bare.trim_start_matches(|c: char| !c.is_alphanumeric() && !"+.".contains(c));
    let is_amount = |mark| number(bare, Some(mark)).is_some_and(|number| !number.may_be_code);
    // Blanks may also separate the columns of a file.
    let blanks = bare.matches(' ').count();
    let is_list = bare.contains(',') || blanks > 5 || blanks > 0 && bare.contains('.');
    !(bare.is_empty() || is_list || is_amount(Decimal::Point) || is_amount(Decimal::Comma))
}

pub(crate) fn is_date(text: &str) -> bool {
    is_iso_date(text) || is_other_date(text)
}

pub(super) fn is_iso_date(text: &str) -> bool {
    matches!(text.as_bytes(), [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, b'0'..=b'9', ..])
}

/// Returns the rest of `text`, if it begins with this shape. A `0` there stands for any digit.
fn after_shape<'a>(text: &'a str, shape: &str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(shape.len())?;
    let fits = |(byte, of): (u8, u8)| if of == b'0' { byte.is_ascii_digit() } else { byte == of };
    start.bytes().zip(shape.bytes()).all(fits).then_some(rest)
}

/// True for a time of day that SQLite's functions read, such as `09:00:00.5+01:00`.
fn is_readable_clock(text: &str) -> bool {
    let Some(mut rest) = after_shape(text, "00:00") else { return false };
    if let Some(after_seconds) = after_shape(rest, ":00") {
        rest = match after_shape(after_seconds, ".0") {
            Some(fraction) => fraction.trim_start_matches(|c: char| c.is_ascii_digit()),
            None => after_seconds,
        };
    }
    let zone = rest.trim();
    ["", "Z", "z", "+00:00", "-00:00"].iter().any(|shape| after_shape(zone, shape) == Some(""))
}

/// Returns what follows a date in ISO's form and its separator.
fn after_iso_date(text: &str) -> Option<&str> {
    Some(after_shape(text, "0000-00-00")?.trim_start_matches([' ', 'T']))
}

/// For a column of dates: true when a text has digits, but SQLite's functions cannot read it.
pub(crate) fn is_unreadable_time(text: &str) -> bool {
    match after_iso_date(text) {
        Some(clock) => !clock.is_empty() && !is_readable_clock(clock),
        None => text.contains(|c: char| c.is_ascii_digit()) && !is_readable_clock(text),
    }
}

/// True for a date in ISO's form with a time that SQLite cannot read: `9:00`, `10:00+00`, `10:00 UTC`.
fn has_other_clock(text: &str) -> bool {
    let Some(clock) = after_iso_date(text) else { return false };
    let has_hour = after_shape(clock, "0:00").or(after_shape(clock, "00:00")).is_some();
    if !has_hour || is_readable_clock(clock) {
        return false;
    }

    // A text may also begin with a time, as a line of a log does.
    let mut words = clock.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
    let is_part = |word: &str| {
        let is_zone = word.len() <= 4 && word.bytes().all(|byte| byte.is_ascii_uppercase());
        is_zone || word == "am" || word == "pm"
    };
    words.all(is_part)
}

/// True for a date that SQLite's functions cannot read: `31/01/2024`, `Jan 31, 2024 10:00`.
pub(crate) fn is_other_date(text: &str) -> bool {
    const MONTHS: [&str; 12] =
        ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
    let is_month = |part: &str| {
        part.get(..3).is_some_and(|start| MONTHS.iter().any(|it| it.eq_ignore_ascii_case(start)))
    };
    if is_iso_date(text) {
        return has_other_clock(text);
    }
    // Mail and HTTP begin with the day of the week.
    let is_day = |start: &str| ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"].contains(&start);
    let text = match text.split_at_checked(3) {
        Some((start, rest)) if rest.starts_with([',', ' ']) && is_day(start) => &rest[1..],
        _ => text,
    };
    if !(6..=32).contains(&text.len()) {
        return false;
    }
    let parts = text.split(['/', '.', '-', ' ', ',']).filter(|part| !part.is_empty());
    let mut shapes = parts.map_while(|part| match (part.len(), part.parse::<u16>()) {
        (1 | 2, Ok(_)) => Some('n'),
        (4, Ok(1800..2200)) => Some('y'),
        _ => is_month(part).then_some('m'),
    });
    let mut shape = || Some([shapes.next()?, shapes.next()?, shapes.next()?]);
    match shape() {
        Some(['n', 'n', 'n']) => text.contains('/') || text.len() == 8,
        Some(['y', 'n' | 'm', 'n'] | ['n' | 'm', 'n', 'y'] | ['n', 'm', 'n' | 'y']) => true,
        _ => false,
    }
}
