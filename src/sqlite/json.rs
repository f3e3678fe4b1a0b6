//! SQLite's values as JSON, for answers over HTTP and for recorded changes.
//!
//! *Invariant*: the output is valid JSON without control characters, so it fits on one line.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::ValueRef;

/// Appends a value in its natural form. A blob is `{"base64":"..."}`. So is a text that is not
/// UTF-8, because a string cannot hold its bytes.
pub(crate) fn put_value(out: &mut Vec<u8>, value: ValueRef<'_>) {
    match value.stored() {
        ValueRef::Integer(integer) => put(out, &integer),
        ValueRef::Float(float) => put_float(out, float),
        ValueRef::Text(text) if let Ok(text) = str::from_utf8(text) => put(out, text),
        ValueRef::Text(blob) | ValueRef::Blob(blob) => {
            out.extend_from_slice(b"{\"base64\":");
            put_base64(out, blob);
            out.push(b'}');
        }
        _ => out.extend_from_slice(b"null"),
    }
}

/// Like [`put_value`], for a client that may write the value back, and so must know its type. A
/// text that is not UTF-8 also has `"type":"text"`. A text or blob above `bytes_max` is
/// `{"omitted":BYTES,"start":VALUE}`, which no route takes as a parameter.
pub(crate) fn put_excerpt(out: &mut Vec<u8>, value: ValueRef<'_>, bytes_max: usize) {
    let value = value.stored();
    match value {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) if bytes.len() > bytes_max => {
            out.extend_from_slice(format!("{{\"omitted\":{},\"start\":", bytes.len()).as_bytes());
            let start = bytes.get(..bytes_max).unwrap_or_default();
            if matches!(value, ValueRef::Text(_)) {
                // The cut may have split a character.
                put(out, start.utf8_chunks().next().map_or("", |chunk| chunk.valid()));
            } else {
                put_value(out, ValueRef::Blob(start));
            }
            out.push(b'}');
        }
        ValueRef::Text(text) if str::from_utf8(text).is_err() => {
            out.extend_from_slice(b"{\"base64\":");
            put_base64(out, text);
            out.extend_from_slice(b",\"type\":\"text\"}");
        }
        _ => put_value(out, value),
    }
}

pub(crate) fn put(out: &mut Vec<u8>, value: &(impl serde::Serialize + ?Sized)) {
    // Writing numbers, texts and plain structs to a vector cannot fail.
    let _ = serde_json::to_writer(out, value);
}

/// Appends a number. JSON has no infinity, so that is written as `9e999`, as in SQLite.
pub(crate) fn put_float(out: &mut Vec<u8>, float: f64) {
    match float {
        f64::INFINITY => out.extend_from_slice(b"9e999"),
        f64::NEG_INFINITY => out.extend_from_slice(b"-9e999"),
        _ => put(out, &float),
    }
}

/// Appends a string. Bytes that are not UTF-8 become U+FFFD.
pub(crate) fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    put(out, &String::from_utf8_lossy(text));
}

pub(crate) fn put_base64(out: &mut Vec<u8>, blob: &[u8]) {
    out.push(b'"');
    out.extend_from_slice(STANDARD.encode(blob).as_bytes());
    out.push(b'"');
}
