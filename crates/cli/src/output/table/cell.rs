//! Formats one value for each output mode.

use std::collections::BTreeSet;
use std::io::{self, Write as _};

use base64::prelude::*;
use itoa::Buffer as Digits;

use quire_client::wire::Value;

use crate::output::escape::printable;
use crate::output::float::shortest;

/// Adds a number to repeated column names, because a JSON object has each key only once. The new
/// key is never the name of another column.
pub fn make_unique(columns: &mut [String]) {
    let mut taken: BTreeSet<String> = columns.iter().cloned().collect();
    let mut seen = BTreeSet::new();
    for name in columns.iter_mut().filter(|name| !seen.insert(String::clone(name))) {
        let mut numbered = (2_u32..).map(|number| format!("{name}_{number}"));
        *name = numbered.find(|key| taken.insert(key.clone())).unwrap_or_default();
    }
}

/// Formats a float so that it never looks like an integer: `2.0`, `1e16`, `Inf`.
fn float(value: f64) -> String {
    match value {
        f64::INFINITY => "Inf".to_owned(),
        f64::NEG_INFINITY => "-Inf".to_owned(),
        value => shortest(value),
    }
}

pub(super) fn table_cell(value: &Value) -> String {
    match value {
        Value::Null | Value::Refused(_) => "NULL".to_owned(),
        Value::Integer(value) | Value::UnixTime(value) => Digits::new().format(*value).to_owned(),
        Value::Float(value) => float(*value),
        Value::Text(text) | Value::Iso8601(text) => printable(text.as_bytes()),
        Value::Blob(blob) => format!("x'{}'", hex::encode(blob)),
        Value::Boolean(value) => u8::from(*value).to_string(),
    }
}

/// Returns what precedes a column's value in an object of JSON.
pub(super) fn json_key(name: &str) -> String {
    format!("{}:", serde_json::Value::from(name))
}

pub(super) fn put_json_object(out: &mut Vec<u8>, keys: &[String], row: &[Value]) -> io::Result<()> {
    out.push(b'{');
    for (at, (key, value)) in keys.iter().zip(row).enumerate() {
        out.extend((at > 0).then_some(b','));
        out.extend_from_slice(key.as_bytes());
        put_json(out, value)?;
    }
    out.write_all(b"}")
}

fn put_json(out: &mut Vec<u8>, value: &Value) -> io::Result<()> {
    match value {
        Value::Null | Value::Refused(_) => out.write_all(b"null"),
        // JSON has no infinity. Like SQLite, writes a number that is too large for a float.
        Value::Float(f64::INFINITY) => out.write_all(b"9.0e999"),
        Value::Float(f64::NEG_INFINITY) => out.write_all(b"-9.0e999"),
        Value::Float(value) if value.is_nan() => out.write_all(b"null"),
        Value::Integer(_) | Value::UnixTime(_) | Value::Float(_) => {
            put_plain(out, value, "");
            Ok(())
        }
        Value::Text(text) | Value::Iso8601(text) => match text.as_str() {
            Some(text) => Ok(serde_json::to_writer(out, text)?),
            None => write!(out, r#"{{"base64":"{}"}}"#, BASE64_STANDARD.encode(text.as_bytes())),
        },
        Value::Blob(blob) => write!(out, "\"{}\"", hex::encode(blob)),
        Value::Boolean(value) => write!(out, "{value}"),
    }
}

/// Appends the bytes of a text or a blob unchanged.
pub(super) fn put_plain(out: &mut Vec<u8>, value: &Value, null: &str) {
    match value {
        Value::Null => out.extend_from_slice(null.as_bytes()),
        Value::Integer(value) => out.extend_from_slice(Digits::new().format(*value).as_bytes()),
        Value::Text(text) | Value::Iso8601(text) => out.extend_from_slice(text.as_bytes()),
        Value::Blob(blob) => out.extend_from_slice(blob),
        value => out.extend_from_slice(table_cell(value).as_bytes()),
    }
}

pub(super) fn html(text: String) -> String {
    replace_each(
        text,
        &[('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&#39;")],
    )
}

pub(super) fn markdown(text: String) -> String {
    replace_each(text, &[('|', "\\|"), ('\n', "<br>")])
}

fn replace_each(text: String, replacements: &[(char, &str)]) -> String {
    if !text.contains(|c| replacements.iter().any(|(old, _)| c == *old)) {
        return text;
    }
    replacements.iter().fold(text, |text, (old, new)| text.replace(*old, new))
}

/// Quotes a value if RFC 4180 requires it, if it begins or ends with white space, or if it would
/// look like NULL.
pub(super) fn put_csv(out: &mut Vec<u8>, value: &Value, separator: &str, null: &str) {
    let start = out.len();
    match value {
        Value::Null => return out.extend_from_slice(null.as_bytes()),
        Value::Blob(blob) => out.extend_from_slice(hex::encode(blob).as_bytes()),
        value => put_plain(out, value, null),
    }
    if needs_quotes(&out[start..], separator, null) {
        let text = out.split_off(start);
        let parts: Vec<&[u8]> = text.split(|byte| *byte == b'"').collect();
        out.extend([&b"\""[..], &parts.join(&b"\"\""[..]), b"\""].concat());
    }
}

fn needs_quotes(text: &[u8], separator: &str, null: &str) -> bool {
    let Some(&initial) = separator.as_bytes().first() else { return true };
    if text.iter().all(|&byte| byte.is_ascii_graphic() && byte != b'"' && byte != initial) {
        return text.is_empty() || text == null.as_bytes();
    }
    let shown = String::from_utf8_lossy(text);
    let has_syntax = shown.contains(['"', '\r', '\n']) || shown.contains(separator);
    has_syntax || shown == null || shown.trim() != shown
}
