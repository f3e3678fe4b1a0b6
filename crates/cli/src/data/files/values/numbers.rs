//! Numbers as people write them: `1,250.50`, `1.250,50 €`, `(42.75)`, `9.5%`.

use std::borrow::Cow;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use quire_client::Value;

/// The units allowed before or after a number. No single letter is one, because of `12a` and `5k`.
const UNITS: &[&str] = &[
    "$", "€", "£", "¥", "￥", "₹", "₽", "₩", "₺", "₪", "₫", "₴", "₦", "₱", "฿", "US$", "R$", "A$",
    "C$", "kr", "kr.", "zł", "Kč", "Ft", "Rs", "Rs.", "AUD", "BRL", "CAD", "CHF", "CNY", "CZK",
    "DKK", "EUR", "GBP", "HKD", "HUF", "INR", "JPY", "MXN", "NOK", "NZD", "PLN", "SEK", "SGD",
    "USD", "ZAR", "%", "‰", "°", "°C", "°F", "kg", "mg", "lb", "lbs", "oz", "km", "cm", "mm", "ml",
    "kW", "kWh",
];

/// Units that count only after a blank.
const LETTER_UNITS: [&str; 3] = ["g", "m", "l"];

const GROUP_BLANKS: [char; 3] = [' ', '\u{a0}', '\u{202f}'];

/// An amount of money has at most this many decimals. A longer fraction was measured or computed.
const EXACT_DECIMALS_MAX: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Decimal {
    /// 1,234.5
    #[value(alias = ".")]
    Point,
    /// 1.234,5
    #[value(alias = ",")]
    Comma,
}

impl Decimal {
    pub(crate) fn name(self) -> &'static str {
        if self == Decimal::Point { "point" } else { "comma" }
    }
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

    pub(crate) fn to_float(self) -> f64 {
        match self {
            Amount::Integer(integer) => integer as f64,
            Amount::Float(float) => float,
        }
    }
}

impl From<Amount> for Value {
    fn from(amount: Amount) -> Value {
        match amount {
            Amount::Integer(integer) => Value::Integer(integer),
            Amount::Float(float) => Value::Float(float),
        }
    }
}

/// What the spelling of a number says about its meaning.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum NumberStyle {
    /// Digits with at most a minus, a decimal mark and an exponent.
    Plain,
    /// With thousands separators, a unit, or an unusual sign such as parentheses.
    Formatted,
    /// `+49`, `12E3` and `(212)` are ids, unless the column has fractions, negatives or units.
    Ambiguous,
    /// `555 123 456` is an id if all values of its column have that length.
    Spaced,
    /// An id, such as `007`: as a number, it would lose leading zeros or precision.
    Code,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ParsedNumber<'a> {
    pub amount: Amount,
    pub style: NumberStyle,
    /// Empty if there is none.
    pub unit: &'a str,
    /// The digits after the decimal mark.
    pub fraction: &'a str,
}

pub(crate) fn parse_any_decimal(text: &str) -> Option<ParsedNumber<'_>> {
    parse(text, Decimal::Point).or_else(|| parse(text, Decimal::Comma))
}

/// Reads a number with this decimal mark. The other mark may group thousands.
#[inline]
pub(crate) fn parse(text: &str, decimal: Decimal) -> Option<ParsedNumber<'_>> {
    let Ok(integer) = text.parse() else {
        return match NumberShape::of(text) {
            NumberShape::Short { fraction } if decimal == Decimal::Point => {
                let amount = Amount::Float(text.parse().ok()?);
                Some(ParsedNumber { amount, style: NumberStyle::Plain, unit: "", fraction })
            }
            // As a thousands separator, the point needs three digits after it.
            NumberShape::Short { fraction } if fraction.len() != 3 => None,
            NumberShape::NoNumber => None,
            _ => parse_formatted(text, decimal),
        };
    };
    let style = if has_leading_zeros(text.trim_start_matches(['-', '+'])) {
        NumberStyle::Code
    } else if text.starts_with('+') {
        NumberStyle::Ambiguous
    } else {
        NumberStyle::Plain
    };
    Some(ParsedNumber { amount: Amount::Integer(integer), style, unit: "", fraction: "" })
}

/// The result of a quick scan of a text. For most fields it spares the full parser.
enum NumberShape<'a> {
    /// Such as `-12.50`, with so few digits that a float keeps them.
    Short {
        fraction: &'a str,
    },
    NoNumber,
    Unclear,
}

impl NumberShape<'_> {
    #[inline]
    fn of(text: &str) -> NumberShape<'_> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let digits = unsigned.bytes().take_while(u8::is_ascii_digit).count();
        match &unsigned.as_bytes()[digits..] {
            [b'.', fraction @ ..] if digits > 0 && !fraction.is_empty() => {
                let is_short = unsigned.len() <= f64::DIGITS as usize
                    && fraction.iter().all(u8::is_ascii_digit)
                    && !has_leading_zeros(unsigned);
                let fraction = &unsigned[digits + 1..];
                if is_short { NumberShape::Short { fraction } } else { NumberShape::Unclear }
            }
            // A date or a time.
            [b'-' | b'/' | b':', b'0'..=b'9', ..] if digits > 0 => NumberShape::NoNumber,
            // Four letters in a row are no unit, and begin no number except `Infinity`.
            [a, b, c, d, ..] if [a, b, c, d].iter().all(|it| it.is_ascii_alphabetic()) => {
                if unsigned == "Infinity" {
                    NumberShape::Unclear
                } else {
                    NumberShape::NoNumber
                }
            }
            _ => NumberShape::Unclear,
        }
    }
}

fn has_leading_zeros(digits: &str) -> bool {
    matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..])
}

fn parse_formatted(text: &str, decimal: Decimal) -> Option<ParsedNumber<'_>> {
    let mark = if decimal == Decimal::Comma { ',' } else { '.' };
    let Some(first_digit) = text.bytes().position(|byte| byte.is_ascii_digit()) else {
        return without_digits(text);
    };
    let end = text.bytes().rposition(|byte| byte.is_ascii_digit())? + 1;
    let before = &text[..first_digit];
    let has_bare_mark = before.ends_with(mark) && !before.contains(char::is_alphabetic);
    let start = first_digit - usize::from(has_bare_mark);
    let digits = &text[start..end];
    let affixes = Affixes::parse(&text[..start], &text[end..])?;

    let mantissa = digits.split(['e', 'E']).next()?;
    let fraction = mantissa.split_once(mark).map_or("", |(_, fraction)| fraction);
    let plain = ungrouped(digits, mark)?;
    let is_grouped = plain.len() < digits.len();
    if is_grouped && digits.parse::<Ipv4Addr>().is_ok() {
        return None;
    }

    let mut loses_digits = has_leading_zeros(&plain);
    let amount = if let Ok(integer) = plain.parse::<i64>() {
        Amount::Integer(if affixes.is_negative { -integer } else { integer })
    } else {
        let float: f64 = plain.parse().ok()?;
        loses_digits |= loses_precision(&plain, fraction, float);
        Amount::Float(if affixes.is_negative { -float } else { float })
    };

    let has_odd_exponent = mantissa.len() < digits.len() && !digits.contains(['+', '-']);
    let is_whole = fraction.is_empty() && affixes.unit.is_empty();
    let style = if loses_digits {
        NumberStyle::Code
    } else if is_whole && (has_odd_exponent || text.starts_with(['+', '('])) {
        NumberStyle::Ambiguous
    } else if is_whole && digits.contains(' ') {
        NumberStyle::Spaced
    } else if is_grouped || !matches!(&text[..start], "" | "-" | "+") || end < text.len() {
        NumberStyle::Formatted
    } else {
        NumberStyle::Plain
    };
    Some(ParsedNumber { amount, style, unit: affixes.unit, fraction })
}

/// Reads the infinity of R, pandas and the shell, and the zero of an accountant: `$ -`.
fn without_digits(text: &str) -> Option<ParsedNumber<'_>> {
    let formatted = |amount, unit| {
        Some(ParsedNumber { amount, style: NumberStyle::Formatted, unit, fraction: "" })
    };
    if matches!(text.strip_prefix('-').unwrap_or(text), "Inf" | "inf" | "Infinity") {
        return formatted(Amount::Float(text.parse().ok()?), "");
    }
    let affixes = text.contains('-').then(|| Affixes::parse(text, "")).flatten();
    formatted(Amount::Integer(0), affixes.filter(|it| !it.unit.is_empty())?.unit)
}

/// The sign and the unit around the digits of a number.
struct Affixes<'a> {
    is_negative: bool,
    unit: &'a str,
}

impl<'a> Affixes<'a> {
    fn parse(before: &'a str, after: &'a str) -> Option<Affixes<'a>> {
        if matches!(after, "" | ".") && matches!(before, "" | "-") {
            return Some(Affixes { is_negative: before == "-", unit: "" });
        }

        let is_sign = |c: char| "+-−()".contains(c);
        let bare = |side: &'a str| side.trim_matches(|c| is_sign(c) || GROUP_BLANKS.contains(&c));
        let unit = match (bare(before), bare(after)) {
            ("", "") => "",
            ("", unit) if LETTER_UNITS.contains(&unit) && after.starts_with(GROUP_BLANKS) => unit,
            (unit, "") | ("", unit) => UNITS.contains(&unit).then_some(unit)?,
            _ => return None,
        };

        let signs = |side: &str| side.chars().filter(|c| is_sign(*c)).collect::<String>();
        let is_negative = match (&*signs(before), &*signs(after)) {
            ("" | "+", "") => false,
            ("-" | "−", "") | ("", "-") | ("(", ")") => true,
            _ => return None,
        };
        Some(Affixes { is_negative, unit })
    }
}

/// Rewrites digits with a decimal point and without thousands separators.
fn ungrouped(digits: &str, mark: char) -> Option<Cow<'_, str>> {
    let (whole, rest) = digits.split_at(digits.find([mark, 'e', 'E']).unwrap_or(digits.len()));
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    if mark == '.' && is_digits(whole) {
        return Some(digits.into());
    }
    if rest.contains('.') && mark == ',' {
        return None;
    }

    let is_separator = |c: char| ".,'’".contains(c) || GROUP_BLANKS.contains(&c);
    let groups: Vec<&str> = whole.split(is_separator).collect();
    if let [first, middle @ .., last] = &groups[..] {
        // India writes 12,34,567.
        let middle_digits = if mark == '.' && first.len() < 3 { 2..=3 } else { 3..=3 };
        let is_grouped = (1..=3).contains(&first.len())
            && !first.starts_with('0')
            && middle.iter().all(|group| middle_digits.contains(&group.len()))
            && last.len() == 3
            && !rest.contains(['e', 'E']);
        is_grouped.then_some(())?;
    }
    let plain = groups.concat();
    is_digits(&plain).then(|| (plain + &rest.replacen(mark, ".", 1)).into())
}

/// True when `float` cannot represent `text`: an id or an exact amount has more digits than it
/// holds, or the exponent is beyond its range.
#[inline]
fn loses_precision(text: &str, fraction: &str, float: f64) -> bool {
    if float.is_infinite() {
        // SQLite writes infinity as 9.0e999.
        return !(text.ends_with("999") && significant(text).trim_end_matches('0') == "9");
    }
    if float == 0.0 {
        return !significant(text).is_empty();
    }
    if text.len() <= f64::DIGITS as usize || fraction.len() > EXACT_DECIMALS_MAX {
        return false;
    }
    if !text.contains(['.', 'e', 'E']) {
        return true;
    }

    // Nothing is lost if `text` is the float's shortest form, or the float rounded to its length.
    let digits = significant(text);
    let shortest = digits.trim_end_matches('0');
    shortest.len() > f64::DIGITS as usize
        && significant(&format!("{float:e}")) != shortest
        && significant(&format!("{float:.*e}", shortest.len().min(100) - 1)) != shortest
}

/// Returns the digits of a number, without its leading zeros and its exponent.
pub(crate) fn significant(text: &str) -> String {
    let mantissa = text.chars().take_while(|c| !matches!(c, 'e' | 'E'));
    mantissa.filter(char::is_ascii_digit).skip_while(|digit| *digit == '0').collect()
}

/// True for `4.00638E+12`, which a spreadsheet writes for any number of 13 digits that begins so.
pub(crate) fn may_be_rounded(text: &str) -> bool {
    // Spreadsheets shorten a number from 12 digits on.
    const EXPONENT_MIN: usize = 11;
    let exponent = text.split_once("E+").and_then(|(_, exponent)| exponent.parse().ok());
    exponent.is_some_and(|it: usize| it >= EXPONENT_MIN && significant(text).len() <= it)
}

/// Returns the shortest text that reads as this float. As in SQLite, infinity is a huge number.
pub(crate) fn float_text(value: f64) -> String {
    match crate::output::float::shortest(value) {
        text if value.is_infinite() => text.replace("inf", "9.0e999"),
        text if !text.contains('.') => text.replace('e', ".0e"),
        text => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_look_changes_no_reading() {
        let parts = "|-|+|0|7|00|12|250|123456789012|.|,|/|:|e|E| |(|)|item|Infinity|EUR|kWh|%|−";
        let parts: Vec<&str> = parts.split('|').collect();
        let extend = |texts: Vec<String>| -> Vec<String> {
            texts
                .iter()
                .flat_map(|text| parts.iter().map(move |it| format!("{text}{it}")))
                .collect()
        };
        let mut numbers = 0;
        for text in (0..4).fold(vec![String::new()], |texts, _| extend(texts)) {
            if text.parse::<i64>().is_ok() || matches!(NumberShape::of(&text), NumberShape::Unclear)
            {
                continue;
            }
            for decimal in [Decimal::Point, Decimal::Comma] {
                let read = parse(&text, decimal);
                assert_eq!(read, parse_formatted(&text, decimal), "{text:?}");
                numbers += usize::from(read.is_some());
            }
        }
        assert!(numbers > 100, "{numbers}");
        assert!(UNITS.iter().all(|unit| unit.chars().count() < 4));
    }
}
