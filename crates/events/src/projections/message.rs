//! Messages, the events of aggregates among them, and notifications of new ones.
//!
//! *Invariant*: a message has all three metadata keys of an aggregate, or none of them.

use std::any::Any;
use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_128;

use super::error::Error;
use super::metadata::{Matcher, Metadata, Operator};
use crate::db::WriteId;
use crate::limits::{KEY_BYTES_MAX, NAME_BYTES_MAX, check_name};
use crate::log::{Event, Source};
use crate::payload::{Payload, Registry};

pub(super) const AGGREGATE_TYPE: &str = "_aggregate_type";
pub(super) const AGGREGATE_ID: &str = "_aggregate_id";
pub(super) const AGGREGATE_VERSION: &str = "_aggregate_version";

/// The key that an aggregate has if its id is no UUID. It holds a hash of that id.
const AGGREGATE_UUID: &str = "_aggregate_uuid";

/// Makes a UUID of version 4.
pub fn random_uuid() -> Uuid {
    uuid::Builder::from_random_bytes(WriteId::random().bytes()).into_uuid()
}

fn hash_as_uuid(text: &str) -> Uuid {
    uuid::Builder::from_custom_bytes(xxh3_128(text.as_bytes()).to_be_bytes()).into_uuid()
}

/// The usual id of an aggregate: a UUID. Its text is in lower case, with hyphens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AggregateId(pub Uuid);

impl AggregateId {
    /// Makes a new id.
    pub fn random() -> AggregateId {
        AggregateId(random_uuid())
    }

    /// Parses a UUID, but only in its canonical form. A store finds an aggregate by the text of its
    /// id, so an id must have one spelling.
    fn parse_canonical(text: &str) -> Option<AggregateId> {
        let id: Uuid = text.parse().ok()?;
        (text == id.hyphenated().encode_lower(&mut Uuid::encode_buffer()))
            .then_some(AggregateId(id))
    }

    /// Returns `text` as a UUID if it is a canonical one, and else its hash.
    pub(super) fn parse_or_hash(text: &str) -> AggregateId {
        AggregateId::parse_canonical(text).unwrap_or_else(|| AggregateId(hash_as_uuid(text)))
    }
}

impl FromStr for AggregateId {
    type Err = Error;

    fn from_str(text: &str) -> Result<AggregateId, Error> {
        text.parse().map(AggregateId).map_err(|_| Error::InvalidAggregateId)
    }
}

impl fmt::Display for AggregateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An event with its id, its time and its metadata. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Message {
    /// Id of the message. A stream refuses a second message with the same id.
    pub uuid: Uuid,
    /// Time of the event. A database keeps microseconds.
    pub created_at: SystemTime,
    /// The content.
    pub payload: Payload,
    /// Data for matchers and for people.
    pub metadata: Metadata,
}

impl Message {
    /// Makes a message of this moment, with a new id.
    pub fn new<T: Any + Send + Sync>(payload: T) -> Message {
        let (payload, metadata) = (Payload::new(payload), Metadata::default());
        Message { uuid: random_uuid(), created_at: SystemTime::now(), payload, metadata }
    }

    /// Returns a copy with one more value in its metadata.
    #[must_use]
    pub fn with_metadata(&self, key: impl Into<String>, value: impl Into<Value>) -> Message {
        Message { metadata: self.metadata.with(key, value), ..self.clone() }
    }

    /// Returns a copy that is this version of an aggregate.
    #[must_use]
    pub fn with_aggregate(&self, kind: &str, id: AggregateId, version: u64) -> Message {
        self.with_source(kind, &id.to_string(), version)
    }

    /// Like [`Message::with_aggregate`], for an id of any type.
    #[must_use]
    pub fn with_source(&self, kind: &str, id: &str, version: u64) -> Message {
        let mut metadata = self.metadata.with(AGGREGATE_TYPE, kind).with(AGGREGATE_ID, id);
        if AggregateId::parse_canonical(id).is_none() {
            metadata = metadata.with(AGGREGATE_UUID, hash_as_uuid(id).to_string());
        }
        Message { metadata: metadata.with(AGGREGATE_VERSION, version), ..self.clone() }
    }

    /// Returns the content if it has the type `T`.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.payload.get()
    }

    /// Returns the type and the id of the event's source, such as its aggregate.
    pub fn source(&self) -> Option<(&str, &str)> {
        self.metadata.value(AGGREGATE_TYPE).as_str().zip(self.metadata.value(AGGREGATE_ID).as_str())
    }

    /// Decodes an event of any store. An id that is no UUID is hashed into one, and is kept in the
    /// metadata as `_event_id`.
    pub(super) fn of_event(registry: &Registry, event: &Event) -> Result<Message, Error> {
        let payload = registry.decode(&event.kind, &event.media_type, &event.payload)?;
        let mut map: serde_json::Map<_, _> = serde_json::from_str(&event.meta).unwrap_or_default();
        if let Some(Source { kind, id, version }) = event.source.clone() {
            map.insert(AGGREGATE_TYPE.to_owned(), kind.into());
            map.insert(AGGREGATE_ID.to_owned(), id.into());
            map.extend(version.map(|version| (AGGREGATE_VERSION.to_owned(), version.into())));
        }
        let uuid = event.id.as_deref().and_then(|id| id.parse().ok()).unwrap_or_else(|| {
            map.extend(event.id.clone().map(|id| ("_event_id".to_owned(), id.into())));
            let id =
                event.id.clone().unwrap_or_else(|| crate::feed::Position::of(event).to_string());
            hash_as_uuid(&id)
        });
        Ok(Message { uuid, created_at: event.created_at, payload, metadata: Metadata::of(map) })
    }

    /// Checks the message for an append. Returns its aggregate, if it has one.
    pub(super) fn check(&self) -> Result<Option<Changed<'_>>, Error> {
        if self.uuid.is_nil() {
            return Err(Error::Invalid("no or empty message UUID was provided".to_owned()));
        }
        let map = self.metadata.as_map();
        if map.iter().any(|(key, value)| key.contains('\0') || !is_storable(value, 0)) {
            let text = format!("metadata must have no NUL, and at most {DEPTH_MAX} levels");
            return Err(Error::Invalid(text));
        }
        let has_any =
            [AGGREGATE_TYPE, AGGREGATE_ID, AGGREGATE_VERSION].map(|it| map.contains_key(it));
        has_any.contains(&true).then(|| Changed::of(self)).transpose()
    }
}

/// Most levels of a metadata value. MariaDB reads no JSON with more than 32.
const DEPTH_MAX: usize = 16;

/// PostgreSQL cannot search in JSON that has a NUL anywhere.
fn is_storable(value: &Value, depth: usize) -> bool {
    let inner = |value| is_storable(value, depth + 1);
    depth < DEPTH_MAX
        && match value {
            Value::String(text) => !text.contains('\0'),
            Value::Array(values) => values.iter().all(inner),
            Value::Object(map) => map.iter().all(|(key, it)| !key.contains('\0') && inner(it)),
            _ => true,
        }
}

/// A message as a change of an aggregate.
#[derive(Clone, Copy, Debug)]
pub struct Changed<'a> {
    /// Type of the aggregate.
    pub aggregate_type: &'a str,
    /// Id of the aggregate. If that is no UUID, this is its hash: see [`Changed::id`].
    pub aggregate_id: AggregateId,
    /// Version of the aggregate after this change, from 1.
    pub version: u64,
    /// The message.
    pub message: &'a Message,
}

impl<'a> Changed<'a> {
    /// Reads the aggregate from a message's metadata.
    pub fn of(message: &'a Message) -> Result<Changed<'a>, Error> {
        let metadata = &message.metadata;
        let id = field(metadata, AGGREGATE_ID, "string", Value::as_str)?;
        if AggregateId::parse_canonical(id).is_none() && metadata.value(AGGREGATE_UUID).is_null() {
            return Err(Error::InvalidAggregateId);
        }
        check_name("the aggregate's id", id, NAME_BYTES_MAX).map_err(Error::Invalid)?;
        let aggregate_id = AggregateId::parse_or_hash(id);
        let version = field(metadata, AGGREGATE_VERSION, "int64", Value::as_i64)?;
        let version = u64::try_from(version).ok().filter(|version| *version > 0);
        let zero = "a changed event must have a version number greater than zero";
        let version = version.ok_or_else(|| Error::Invalid(zero.to_owned()))?;
        let aggregate_type = field(metadata, AGGREGATE_TYPE, "string", Value::as_str)?;
        check_name("the aggregate's type", aggregate_type, KEY_BYTES_MAX)
            .map_err(Error::Invalid)?;
        Ok(Changed { aggregate_type, aggregate_id, version, message })
    }

    /// Returns the text of the aggregate's id, whatever its type is.
    pub fn id(&self) -> &'a str {
        self.message.metadata.value(AGGREGATE_ID).as_str().unwrap_or_default()
    }

    pub(super) fn conflict(&self) -> Error {
        Error::ConcurrencyConflict { aggregate: self.id().to_owned(), version: self.version }
    }
}

fn field<'a, T>(
    metadata: &'a Metadata,
    key: &'static str,
    kind: &'static str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<T, Error> {
    match metadata.value(key) {
        Value::Null => Err(Error::MissingMetadata(key)),
        value => read(value).ok_or_else(|| Error::MistypedMetadata(key, value.clone(), kind)),
    }
}

/// Selects the events of one aggregate.
pub(super) fn aggregate_matcher(kind: &str, id: &str) -> Matcher {
    let of_type = Matcher::default().with(AGGREGATE_TYPE, Operator::Equals, kind);
    of_type.with(AGGREGATE_ID, Operator::Equals, id)
}

/// Says that a stream has an event. Where it is optional, `None` asks for a full catch-up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProjectionNotification {
    /// Number of the event in its stream.
    #[serde(deserialize_with = "null_as_default")]
    pub no: u64,
    /// Id of the event's aggregate. Empty if it has none.
    #[serde(deserialize_with = "null_as_default")]
    pub aggregate_id: String,
}

fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    json: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(json)?.unwrap_or_default())
}
