//! The forms of one value in the modes.

use std::collections::BTreeSet;

use base64::prelude::*;

use quire_client::wire::Value;

use crate::output::escape::printable;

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
        value => format!("{value:?}"),
    }
}

pub(super) fn table_cell(value: &Value) -> String {
    match value {
        Value::Null | Value::Refused(_) => "NULL".to_owned(),
        Value::Integer(value) | Value::UnixTime(value) => value.to_string(),
        Value::Float(value) => float(*value),
        Value::Text(text) | Value::Iso8601(text) => printable(text.as_bytes()),
        Value::Blob(blob) => format!("x'{}'", hex::encode(blob)),
        Value::Boolean(value) => u8::from(*value).to_string(),
    }
}

pub(super) fn json_object(columns: &[String], row: &[Value]) -> String {
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let fields: Vec<String> = columns
        .iter()
        .zip(row)
        .map(|(name, value)| format!("{}:{}", quoted(name), json_value(value)))
        .collect();
    format!("{{{}}}", fields.join(","))
}

pub(super) fn json_value(value: &Value) -> String {
    match value {
        Value::Null | Value::Refused(_) => "null".to_owned(),
        Value::Integer(value) | Value::UnixTime(value) => value.to_string(),
        // JSON has no infinity. Like SQLite, writes a number that is too large for a float.
        Value::Float(f64::INFINITY) => "9.0e999".to_owned(),
        Value::Float(f64::NEG_INFINITY) => "-9.0e999".to_owned(),
        Value::Float(value) if value.is_nan() => "null".to_owned(),
        Value::Float(value) => format!("{value:?}"),
        Value::Text(text) | Value::Iso8601(text) => match text.as_str() {
            Some(text) => serde_json::json!(text).to_string(),
            None => {
                serde_json::json!({"base64": BASE64_STANDARD.encode(text.as_bytes())}).to_string()
            }
        },
        Value::Blob(blob) => format!("\"{}\"", hex::encode(blob)),
        Value::Boolean(value) => value.to_string(),
    }
}

/// Returns the bytes of a text or a blob unchanged.
pub(super) fn plain(value: &Value, null: &str) -> Vec<u8> {
    match value {
        Value::Null => null.into(),
        Value::Text(text) | Value::Iso8601(text) => text.as_bytes().to_vec(),
        Value::Blob(blob) => blob.to_vec(),
        value => table_cell(value).into_bytes(),
    }
}

pub(super) fn html(text: &str) -> String {
    let entities = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&#39;")];
    entities.iter().fold(text.to_owned(), |text, (c, entity)| text.replace(*c, entity))
}

/// Quotes a value if RFC 4180 requires it, if it begins or ends with white space, or if it would
/// look like NULL.
pub(super) fn csv_field(value: &Value, separator: &str, null: &str) -> Vec<u8> {
    let text = match value {
        Value::Null => return null.into(),
        Value::Blob(blob) => hex::encode(blob).into_bytes(),
        value => plain(value, null),
    };
    let shown = String::from_utf8_lossy(&text);
    let has_syntax = shown.contains(['"', '\r', '\n']) || shown.contains(separator);
    if has_syntax || text.is_empty() || shown == null || shown.trim() != shown {
        let parts: Vec<&[u8]> = text.split(|byte| *byte == b'"').collect();
        [&b"\""[..], &parts.join(&b"\"\""[..]), b"\""].concat()
    } else {
        text
    }
}
