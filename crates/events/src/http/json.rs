//! The JSON of events, filters and positions.
//!
//! *Invariant*: no text that this module writes has a line break. A line break would split a
//! server-sent event.

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::refusal::Refusal;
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
pub(super) fn position(json: &serde_json::Value) -> Result<Position, Refusal> {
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

/// Returns `text` as a JSON string.
fn quote(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}

/// Returns `bytes` without line breaks, if they are JSON. No string in JSON has a raw line break.
fn one_line(bytes: &[u8]) -> Option<String> {
    let json = serde_json::from_slice::<&RawValue>(bytes).ok()?;
    Some(json.get().replace(['\n', '\r'], ""))
}

/// Returns the field `NAME` with `bytes` as JSON, or else the field `NAME_base64`.
pub(super) fn bytes_field(name: &str, bytes: &[u8], may_be_json: bool) -> String {
    match may_be_json.then_some(bytes).and_then(one_line) {
        Some(json) => format!(r#""{name}":{json}"#),
        None => format!(r#""{name}_base64":"{}""#, STANDARD.encode(bytes)),
    }
}

pub(super) fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

fn number_or_null(number: Option<u64>) -> String {
    number.map_or_else(|| "null".to_owned(), |number| number.to_string())
}

/// Returns an event as one line of JSON. Metadata that is not JSON becomes a string.
pub fn event_json(event: &Event) -> String {
    let source = event.source.as_ref().map(|source| {
        let (kind, id) = (quote(&source.kind), quote(&source.id));
        format!(r#"{{"type":{kind},"id":{id},"version":{}}}"#, number_or_null(source.version))
    });
    let time = event.created_at.clamp(UNIX_EPOCH, UNIX_EPOCH + TIME_MAX);
    format!(
        "{{\"position\":\"{}\",\"id\":{},\"type\":{},\"source\":{},\"tags\":{},\"time\":\"{}\",\
         \"media_type\":{},\"meta\":{},{}}}",
        Position::of(event),
        event.id.as_deref().map(quote).as_deref().unwrap_or("null"),
        quote(&event.kind),
        source.as_deref().unwrap_or("null"),
        serde_json::to_string(&event.tags).unwrap_or_default(),
        humantime::format_rfc3339_micros(time),
        quote(&event.media_type),
        one_line(event.meta.as_bytes()).unwrap_or_else(|| quote(&event.meta)),
        bytes_field("data", &event.payload, is_json_type(&event.media_type)),
    )
}
