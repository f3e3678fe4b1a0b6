//! Turns a CSV field into a value for its column, and a value into a field.
//!
//! | value | field |
//! |---|---|
//! | NULL | empty; `\N` where the row would else be empty |
//! | blob | `x'00ff'`; a BLOB column also takes the shell's `00ff` |
//! | text | in quotes where it could mean something else |
//! | text that even quotes cannot keep, such as bytes that are not UTF-8 | `CAST(x'e9' AS TEXT)` |
//!
//! *Invariant*: [`write_row`] chooses a form by asking `read`, so each value comes back equal.

use std::fmt::Write as _;
use std::net::Ipv4Addr;

use crate::output::table::{is_formula, needs_guard};
use quire_base::codec::hexadecimal;
use quire_base::sql::lexer::is_any;
use quire_client::Value;
use quire_client::wire::ValueRef;

use super::column::{Column, Kind};
use super::csv::layout::{SEPARATORS, is_data};
use super::plan::Options;
use super::remarks::Remark;
use super::values::spelling::{self, Amount, Decimal, Number, Plain};
use super::values::{booleans, dates};

pub(super) const NULL: &str = "\\N";

impl From<Amount> for Value {
    fn from(amount: Amount) -> Value {
        match amount {
            Amount::Integer(integer) => Value::Integer(integer),
            Amount::Float(float) => Value::Float(float),
        }
    }
}

/// What the first pass has found out about a column.
#[derive(Clone, Copy, Default)]
pub(super) struct Reading {
    pub decimal: Option<Decimal>,
    /// True when the column has a word for NULL with and without quotes, which then mark a text.
    pub keeps_quoted_null: bool,
}

pub(super) fn read(
    (text, is_quoted): (&str, bool),
    column: &Column,
    reading: Reading,
    options: &Options,
) -> (Value, Option<Remark>) {
    let kind = column.kind;
    let trimmed = text.trim();
    let text = if options.trim && !is_quoted { trimmed } else { text };
    let is_bare = !is_quoted && !options.keeps_text;
    let is_marked_text = is_quoted && !options.quotes_all;

    let is_null = if trimmed.is_empty() {
        // With escapes, only `\N` means NULL among texts.
        let is_text = options.escapes || column.is_not_null && kind == Kind::Text;
        is_bare && text.is_empty() && !is_text || kind == Kind::Number && !options.keeps_text
    } else {
        options.means_null(trimmed, &column.name) && !(is_quoted && reading.keeps_quoted_null)
    };
    if is_null {
        return (Value::Null, None);
    }

    if is_bare && let Some(value) = literal(text) {
        let remark = match (&value, kind) {
            (_, Kind::Blob) => None,
            (Value::Blob(_), Kind::Text | Kind::Number) => Some(Remark::Bytes),
            _ => Some(Remark::Literal),
        };
        return (value, remark);
    }
    if kind == Kind::Blob
        && (is_bare || text.is_empty() && !options.keeps_text)
        && let Some(blob) = from_hexadecimal(text.strip_prefix("\\x").unwrap_or(text))
    {
        let is_doubtful = column.may_lack_type && !text.starts_with('\\');
        return (Value::Blob(blob.into()), is_doubtful.then_some(Remark::ViewBytes));
    }
    if kind != Kind::Number
        && let Some((date, remark)) = dates::read(trimmed, column, options)
    {
        return (date.into(), Some(remark));
    }
    if let Some(boolean) = booleans::read(trimmed, column, &options.booleans) {
        return boolean;
    }

    let number = || number(trimmed, column, reading.decimal);
    let number = match kind {
        Kind::Number | Kind::Loose => number(),
        Kind::Any if is_bare && column.is_searched => {
            number().filter(|(number, _)| is_usual_spelling(trimmed, number.amount))
        }
        Kind::Any if is_bare => number().filter(|(number, _)| !number.may_be_code),
        Kind::Blob if is_bare => number().filter(|(number, _)| !number.loses_digits),
        _ => None,
    };
    if let Some((number, remark)) = number {
        return (number.amount.into(), remark);
    }
    if (column.is_boolean || column.is_integer)
        && !is_marked_text
        && let Some(boolean) = truth_word(trimmed)
    {
        return (Value::Integer(boolean.into()), Some(Remark::TruthNumbers));
    }
    // The shell writes these.
    if kind == Kind::Number
        && is_bare
        && let "Inf" | "-Inf" = text
    {
        return (Value::Float(if text == "Inf" { f64::INFINITY } else { f64::NEG_INFINITY }), None);
    }

    match text.strip_prefix('\'').filter(|rest| is_formula(rest.as_bytes())) {
        Some(rest) if options.guarded => (rest.into(), None),
        Some(_) => (text.into(), Some(Remark::Guarded)),
        None if !is_marked_text && !options.escapes && is_null_word(trimmed, column) => {
            let is_meant_as_text = is_quoted && reading.keeps_quoted_null;
            (text.into(), (!is_meant_as_text).then_some(Remark::NullWord))
        }
        None => {
            let padded = (!is_quoted && text.len() > trimmed.len()).then_some(Remark::Padded);
            let remark = remark_on_text(trimmed, column).or_else(|| day_count(trimmed, column));
            (text.into(), remark.or(padded))
        }
    }
}

fn is_usual_spelling(text: &str, amount: Amount) -> bool {
    match amount {
        Amount::Integer(integer) => integer.to_string() == text,
        Amount::Float(value) => float(value) == text,
    }
}

/// Reads a number for `column`, with the remark for what that changes.
#[inline]
pub(crate) fn number(
    text: &str,
    column: &Column,
    decimal: Option<Decimal>,
) -> Option<(Number, Option<Remark>)> {
    let by_mark = spelling::number(text, decimal);
    let number = by_mark.or_else(|| decimal.and_then(|_| spelling::number(text, None)))?;

    let (is_rounded, has_fraction) = match number.amount {
        Amount::Integer(_) => (column.is_real && number.amount.is_large(), false),
        Amount::Float(float) => {
            (spelling::is_rounded(text, float), column.is_integer && float.fract().abs() > 0.0)
        }
    };
    let is_float = matches!(number.amount, Amount::Float(_));
    let is_code = match column.kind {
        _ if decimal.is_some() && text.parse::<Ipv4Addr>().is_ok() => true,
        // SQLite converts `+49` and `1.10` even in a column of the type STRING.
        Kind::Loose => number.may_be_code || Plain::of(text).is_some_and(|it| it.is_padded()),
        _ => column.is_integer && number.may_be_code && !text.starts_with('+'),
    };

    let remark = if number.loses_digits || is_rounded {
        Some(Remark::LostDigits)
    } else if by_mark.is_none() {
        Some(Remark::OtherMark)
    } else if is_code {
        Some(Remark::Code)
    } else if text == "-0" {
        // It may be the degrees or the hours of an amount whose minutes are in the next column.
        Some(Remark::MinusZero)
    } else if is_float && spelling::is_shortened(text, column.is_integer) {
        Some(Remark::Shortened)
    } else if has_fraction {
        Some(Remark::Fraction)
    } else if column.kind == Kind::Blob && !text.starts_with(['+', '-']) {
        // Its neighbours with an even number of digits are read as bytes.
        Some(Remark::NotBlob)
    } else if column.kind == Kind::Loose && column.is_date && dates::is_compact(text) {
        // SQLite's functions would take it for a Julian day.
        Some(Remark::OtherDate)
    } else {
        day_count(text, column)
    };
    Some((number, remark))
}

/// Returns the remark for a value that is stored as text.
pub(super) fn remark_on_text(text: &str, column: &Column) -> Option<Remark> {
    match column.kind {
        Kind::Number if column.is_boolean => Some(Remark::NotBoolean),
        Kind::Number => Some(Remark::NotNumber),
        Kind::Blob => Some(Remark::NotBlob),
        Kind::Loose if column.is_date && spelling::is_unreadable_time(text) => {
            Some(Remark::OtherDate)
        }
        _ => spelling::is_other_date(text).then_some(Remark::OtherDate),
    }
}

#[inline]
pub(super) fn truth_word(text: &str) -> Option<bool> {
    let is_true = text.eq_ignore_ascii_case("true");
    (is_true || text.eq_ignore_ascii_case("false")).then_some(is_true)
}

/// True for a word that programs write for a missing value. Among texts, `NA` may be a country, and
/// `Null` a name.
#[inline]
pub(super) fn is_null_word(text: &str, column: &Column) -> bool {
    const ALWAYS: [&str; 9] =
        ["NULL", "null", "(null)", "(NULL)", "<null>", "[NULL]", "#N/A", "NaN", NULL];
    const AMONG_VALUES: [&str; 7] = ["null", "na", "n/a", "nan", "nat", "none", "nil"];
    if text.len() > 6 {
        return false;
    }
    let is_for_values = column.is_date || matches!(column.kind, Kind::Number | Kind::Loose);
    ALWAYS.contains(&text) || is_for_values && is_any(text, &AMONG_VALUES)
}

/// True when a value begins and ends with a quote.
#[inline]
pub(super) fn has_quotes(text: &str) -> bool {
    matches!(text.as_bytes(), [b'\'', .., b'\''] | [b'"', .., b'"'])
}

/// Spreadsheets count days since 1900. These are the years 1954 to 2064.
pub(super) fn day_count(text: &str, column: &Column) -> Option<Remark> {
    (column.is_date && text.parse().is_ok_and(|days: f64| (20_000.0..60_000.0).contains(&days)))
        .then_some(Remark::DayCount)
}

/// Reads the forms for values that plain CSV cannot hold.
pub(super) fn literal(text: &str) -> Option<Value> {
    let bytes = |text: &str| from_hexadecimal(text.strip_prefix("x'")?.strip_suffix('\'')?);
    match text.strip_prefix("CAST(") {
        Some(cast) => Some(Value::Text(bytes(cast.strip_suffix(" AS TEXT)")?)?.into())),
        None if text == NULL => Some(Value::Null),
        None => Some(Value::Blob(bytes(text)?.into())),
    }
}

fn from_hexadecimal(text: &str) -> Option<Vec<u8>> {
    let (pairs, []) = text.as_bytes().as_chunks() else { return None };
    let half = |digit: u8| char::from(digit).to_digit(16);
    pairs.iter().map(|&[high, low]| u8::try_from(half(high)? << 4 | half(low)?).ok()).collect()
}

/// True when a field has the text of a header's field, in any letter case. Joined files repeat
/// their header, with its byte order mark.
pub(super) fn repeats(field: &str, name: &str) -> bool {
    let is_edge = |c: char| c == '"' || c.is_whitespace() || quire_text::is_invisible(c);
    let (field, name) = (field.trim_matches(is_edge), name.trim_matches(is_edge));
    field.eq_ignore_ascii_case(name)
        || !name.is_ascii() && field.to_lowercase() == name.to_lowercase()
}

/// True when a row that repeats these names is no data.
pub(super) fn is_telling<'a>(names: impl Iterator<Item = &'a str>) -> bool {
    let is_word = |name: &&str| name.contains(char::is_alphabetic) && !is_data(name.trim());
    names.filter(is_word).nth(1).is_some()
}

/// True for a name that a header can have without quotes.
pub(super) fn is_word(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_')
}

/// How a CSV file is written.
#[derive(Clone, Copy)]
pub struct Style {
    pub separator: char,
    /// Puts `'` before a text that a spreadsheet would run.
    pub guards: bool,
}

pub fn write_header(out: &mut String, columns: &[Column], style: Style) {
    let Style { separator, guards } = style;
    for Column { name, .. } in columns {
        let guard = if guards && needs_guard(name.as_bytes()) { "'" } else { "" };
        put_text(out, &format!("{guard}{name}"), !is_word(name));
        out.push(separator);
    }
    end_line(out);
}

/// Appends a line. Returns the number of texts that got a guard.
pub fn write_row(out: &mut String, columns: &[Column], row: &[Value], style: Style) -> u64 {
    let Style { separator, guards } = style;
    // Only between other separators than commas can a reader find a decimal comma.
    let decimals: &[_] = if separator == ',' { &[None] } else { &[None, Some(Decimal::Comma)] };
    let options = Options { guarded: guards, ..Options::default() };
    let cells = || row.iter().map(|value| value.as_ref().stored()).zip(columns);
    let is_name = |text: &&str| columns.iter().any(|column| repeats(text, &column.name));
    let is_like_header = is_telling(cells().map_while(|(value, _)| match value {
        ValueRef::Text(text) => str::from_utf8(text).ok().filter(is_name),
        _ => Some(""),
    }));
    if row.iter().all(|value| *value == Value::Null) {
        out.push_str(NULL);
    }
    let mut guarded = 0;
    for (value, column) in cells() {
        let comes_back = |text: &str, is_quoted: bool| {
            decimals.iter().all(|&decimal| {
                let reading = Reading { decimal, ..Reading::default() };
                read((text, is_quoted), column, reading, &options).0.as_ref() == value
            })
        };
        // In a BLOB column, digits alone mean bytes.
        let sign = |is_positive| if column.kind == Kind::Blob && is_positive { "+" } else { "" };
        let _infallible = match value {
            ValueRef::Integer(number) => write!(out, "{}{number}", sign(number >= 0)),
            ValueRef::Float(number) => {
                let text = float(number);
                // A fourth digit shows that the point of 1.125 groups no thousands.
                let is_doubtful = (column.is_integer || separator != ',')
                    && !column.is_searched
                    && Plain::of(&text).is_some_and(|plain| plain.may_group_by_point());
                let zero = if is_doubtful { "0" } else { "" };
                write!(out, "{}{text}{zero}", sign(number.is_sign_positive()))
            }
            ValueRef::Blob(blob) => write!(out, "x'{}'", hexadecimal(blob)),
            ValueRef::Text(bytes) => {
                let guard = if guards && needs_guard(bytes) { "'" } else { "" };
                let text = [guard, &String::from_utf8_lossy(bytes)].concat();
                let is_quoted =
                    needs_quotes(&text) || is_null_word(&text, column) || !comes_back(&text, false);
                if is_like_header || is_quoted && !comes_back(&text, true) {
                    write!(out, "CAST(x'{}' AS TEXT)", hexadecimal(bytes))
                } else {
                    guarded += guard.len() as u64;
                    put_text(out, &text, is_quoted);
                    Ok(())
                }
            }
            _ => Ok(()),
        };
        out.push(separator);
    }
    end_line(out);
    guarded
}

/// Returns the shortest text that reads as this float. As in SQLite, infinity is a huge number.
pub(super) fn float(value: f64) -> String {
    match format!("{value:?}") {
        text if value.is_infinite() => text.replace("inf", "9.0e999"),
        text if !text.contains('.') => text.replace('e', ".0e"),
        text => text,
    }
}

fn needs_quotes(text: &str) -> bool {
    let is_special = |byte: u8| matches!(byte, b'"' | b'\\') || byte.is_ascii_control();
    text.bytes().any(|byte| SEPARATORS.contains(&byte) || is_special(byte))
        || has_quotes(text)
        || text.trim() != text
        || text.starts_with(quire_text::is_invisible)
}

fn put_text(out: &mut String, text: &str, is_quoted: bool) {
    match is_quoted {
        true => out.extend(["\"", &text.replace('"', "\"\""), "\""]),
        false => out.push_str(text),
    }
}

/// Replaces the separator after the last field.
fn end_line(out: &mut String) {
    out.pop();
    out.push_str("\r\n");
}
