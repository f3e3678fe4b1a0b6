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

use quire_base::codec::hexadecimal;
use quire_client::Value;
use quire_client::wire::ValueRef;
use quire_output::table::is_formula;

use super::column::{Column, Kind};
use super::layout::{SEPARATORS, is_data};
use super::plan::Options;
use super::remarks::Remark;
use super::spelling::{self, Amount, Decimal};

const NULL: &str = "\\N";

impl From<Amount> for Value {
    fn from(amount: Amount) -> Value {
        match amount {
            Amount::Integer(integer) => Value::Integer(integer),
            Amount::Float(float) => Value::Float(float),
        }
    }
}

pub(super) fn read(
    (text, is_quoted): (&str, bool),
    column: &Column,
    decimal: Option<Decimal>,
    options: &Options,
) -> (Value, Option<Remark>) {
    let (kind, trimmed) = (column.kind, text.trim());
    let text = if options.trim && !is_quoted { trimmed } else { text };
    let is_bare = !is_quoted && !options.keeps_text;
    let is_null = match trimmed {
        "" => {
            is_bare && text.is_empty() && !(column.is_not_null && kind == Kind::Text)
                || kind == Kind::Number && !options.keeps_text
        }
        _ => options.null.iter().any(|null| null == trimmed),
    };
    if is_null {
        return (Value::Null, None);
    }
    if is_bare && let Some(value) = literal(text) {
        return (value, (kind != Kind::Blob).then_some(Remark::Literal));
    }
    if kind == Kind::Blob
        && (is_bare || text.is_empty() && !options.keeps_text)
        && let Some(blob) = from_hexadecimal(text.strip_prefix("\\x").unwrap_or(text))
    {
        return (Value::Blob(blob.into()), None);
    }
    if kind != Kind::Number
        && let Some(date) = options.iso_date(trimmed, column)
    {
        return (date.into(), None);
    }
    let day_count = day_count(trimmed, column);
    let number = || spelling::number(trimmed, decimal).or_else(|| spelling::number(trimmed, None));
    let number = match kind {
        Kind::Number | Kind::Loose => number(),
        Kind::Any if is_bare => number().filter(|number| !number.may_be_code),
        Kind::Blob if is_bare => number().filter(|number| !number.loses_digits),
        _ => None,
    };
    if let Some(number) = number {
        let is_rounded = number.amount.is_large() && column.is_real;
        return (
            number.amount.into(),
            (number.loses_digits || is_rounded).then_some(Remark::LostDigits).or(day_count),
        );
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
        None => {
            let padded = (!is_quoted && text.len() > trimmed.len()).then_some(Remark::Padded);
            (text.into(), remark_on_text(trimmed, column).or(day_count).or(padded))
        }
    }
}

/// Returns the remark for a value that is stored as text.
pub(super) fn remark_on_text(text: &str, column: &Column) -> Option<Remark> {
    match column.kind {
        Kind::Number => Some(Remark::NotNumber),
        Kind::Blob => Some(Remark::NotBlob),
        _ => spelling::is_other_date(text).then_some(Remark::OtherDate),
    }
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

pub fn write_header(out: &mut String, columns: &[Column], guards: bool) {
    for Column { name, .. } in columns {
        let guard = if guards && is_formula(name.as_bytes()) { "'" } else { "" };
        let is_word = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        put_text(out, &format!("{guard}{name}"), !is_word);
        out.push(',');
    }
    end_line(out);
}

/// Appends a line. Returns the number of texts that got a guard.
pub fn write_row(out: &mut String, columns: &[Column], row: &[Value], guards: bool) -> u64 {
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
            read((text, is_quoted), column, None, &options).0.as_ref() == value
        };
        // In a BLOB column, digits alone mean bytes.
        let sign = |is_positive| if column.kind == Kind::Blob && is_positive { "+" } else { "" };
        let _infallible = match value {
            ValueRef::Integer(number) => write!(out, "{}{number}", sign(number >= 0)),
            ValueRef::Float(it) => write!(out, "{}{}", sign(it.is_sign_positive()), float(it)),
            ValueRef::Blob(blob) => write!(out, "x'{}'", hexadecimal(blob)),
            ValueRef::Text(bytes) => {
                let guard = if guards && is_formula(bytes) { "'" } else { "" };
                let text = [guard, &String::from_utf8_lossy(bytes)].concat();
                let is_quoted = needs_quotes(&text) || !comes_back(&text, false);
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
        out.push(',');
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
    text.bytes().any(|byte| SEPARATORS.contains(&byte) || byte == b'"' || byte.is_ascii_control())
        || text.trim() != text
        || text.starts_with(quire_text::is_invisible)
}

fn put_text(out: &mut String, text: &str, is_quoted: bool) {
    match is_quoted {
        true => out.extend(["\"", &text.replace('"', "\"\""), "\""]),
        false => out.push_str(text),
    }
}

/// Replaces the comma after the last field.
fn end_line(out: &mut String) {
    out.pop();
    out.push_str("\r\n");
}
