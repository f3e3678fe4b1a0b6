//! The JSON of events, filters and positions.
//!
//! *Invariant*: no text that this module writes has a line break. A line break would split a
//! server-sent event.

use std::borrow::Cow;
use std::fmt::Display;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::refusal::Refusal;
use crate::db::Value;
use crate::feed::Position;
use crate::limits::{self, FILTERS_MAX};
use crate::log::{Event, Filter};

/// The answer of a request that has no result.
pub(super) const EMPTY: &str = "{}";

/// The end of the year 9999. RFC 3339 has no later time.
const TIME_MAX: Duration = Duration::from_secs(253_402_300_799);

/// Parses a body. An empty body counts as `{}`.
pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    let body = if body.is_empty() { EMPTY.as_bytes() } else { body };
    serde_json::from_slice(body).map_err(|why| Refusal::bad(format!("the JSON is wrong: {why}")))
}

/// Reads a position from a string or a number.
pub(super) fn position(json: &Json) -> Result<Position, Refusal> {
    match (json.as_str(), json.as_u64()) {
        (Some(text), _) => Ok(text.parse::<Position>()?),
        (_, Some(number)) => Ok(Position::unmarked(number)),
        _ => Err(Refusal::bad("a position is a string such as \"42-9f3a61c07be2d415\" or \"0\"")),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FilterBody {
    types: Option<Vec<String>>,
    tags: Option<Vec<String>>,
    source: Option<SourceBody>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SourceBody {
    #[serde(rename = "type")]
    kind: String,
    id: String,
}

/// Checks the filters of a query. A query without filters selects all events.
pub(super) fn filters(query: Vec<FilterBody>) -> Result<Vec<Filter>, Refusal> {
    limits::check_count("filters in the query", query.len(), FILTERS_MAX).map_err(Refusal::bad)?;
    let mut any_of = Vec::new();
    for FilterBody { types, tags, source } in query {
        let (types, tags) = (types.unwrap_or_default(), tags.unwrap_or_default());
        let filter = Filter { types, tags, source: source.map(|it| (it.kind, it.id)) };
        filter.check().map_err(Refusal::bad)?;
        any_of.push(filter);
    }
    if any_of.is_empty() {
        any_of.push(Filter::default());
    }
    Ok(any_of)
}

pub(super) fn is_json_type(media_type: &str) -> bool {
    let essence = media_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    essence.ends_with("/json") || essence.ends_with("+json")
}

pub(super) fn to_text(answer: &impl Serialize) -> String {
    serde_json::to_string(answer).unwrap_or_default()
}

/// Returns `bytes` without line breaks, if they are JSON. No string in JSON has a raw line break.
fn one_line(bytes: &[u8]) -> Option<Cow<'_, RawValue>> {
    let json = serde_json::from_slice::<&RawValue>(bytes).ok()?;
    if !bytes.contains(&b'\n') && !bytes.contains(&b'\r') {
        return Some(Cow::Borrowed(json));
    }
    RawValue::from_string(json.get().replace(['\n', '\r'], "")).ok().map(Cow::Owned)
}

/// Returns the field `NAME` with `bytes` as JSON, or else the field `NAME_base64`.
pub(super) fn bytes_field(name: &str, bytes: &[u8]) -> String {
    match one_line(bytes) {
        Some(json) => format!(r#""{name}":{json}"#),
        None => format!(r#""{name}_base64":"{}""#, STANDARD.encode(bytes)),
    }
}

pub(super) fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// Reads the value of an SQL parameter. The error is a message for the client.
pub fn sql_value(json: Json, base64: &GeneralPurpose) -> Result<Value, &'static str> {
    let blob = |object: serde_json::Map<String, Json>| {
        let text = object.get("base64").filter(|_| object.len() == 1)?.as_str()?;
        base64.decode(text).ok().map(Value::from)
    };
    let value = match json {
        Json::Null => Some(Value::Null),
        Json::Bool(flag) => Some(Value::Integer(flag.into())),
        Json::Number(number) if number.is_f64() => number.as_f64().map(Value::Real),
        Json::Number(number) => number.as_i64().map(Value::Integer),
        Json::String(text) => Some(Value::Text(text)),
        Json::Object(object) => blob(object),
        Json::Array(_) => None,
    };
    let why = r#"a value is null, true, false, a number of 64 bits, a string, or {"base64":".."}"#;
    value.ok_or(why)
}

#[derive(Serialize)]
pub(super) struct EventJson<'a> {
    #[serde(serialize_with = "as_text")]
    position: Position,
    id: Option<&'a str>,
    #[serde(rename = "type")]
    kind: &'a str,
    source: Option<SourceJson<'a>>,
    tags: &'a [String],
    #[serde(serialize_with = "as_text")]
    time: humantime::Rfc3339Timestamp,
    media_type: &'a str,
    meta: Meta<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Cow<'a, RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
}

#[derive(Serialize)]
struct SourceJson<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    id: &'a str,
    version: Option<u64>,
}

/// Metadata that is not JSON becomes a string.
#[derive(Serialize)]
#[serde(untagged)]
enum Meta<'a> {
    Json(Cow<'a, RawValue>),
    Text(&'a str),
}

fn as_text<S: Serializer>(value: &impl Display, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

impl<'a> EventJson<'a> {
    pub(super) fn of(event: &'a Event) -> EventJson<'a> {
        let source = event.source.as_ref();
        let time = event.created_at.clamp(UNIX_EPOCH, UNIX_EPOCH + TIME_MAX);
        let data = is_json_type(&event.media_type).then(|| one_line(&event.payload)).flatten();
        EventJson {
            position: Position::of(event),
            id: event.id.as_deref(),
            kind: &event.kind,
            source: source.map(|it| SourceJson { kind: &it.kind, id: &it.id, version: it.version }),
            tags: &event.tags,
            time: humantime::format_rfc3339_micros(time),
            media_type: &event.media_type,
            meta: one_line(event.meta.as_bytes()).map_or(Meta::Text(&event.meta), Meta::Json),
            data_base64: data.is_none().then(|| STANDARD.encode(&event.payload)),
            data,
        }
    }
}

/// Returns an event as one line of JSON.
pub fn event_json(event: &Event) -> String {
    to_text(&EventJson::of(event))
}
