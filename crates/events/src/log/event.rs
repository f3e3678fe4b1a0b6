//! Events, and the filters and conditions that select them.
//!
//! *Invariant*: this module does no I/O, except that a new event reads the clock.

use std::time::SystemTime;

use bytes::Bytes;

use crate::clock::from_micros;
use crate::db::{DbError, Row};
use crate::limits::{
    FILTER_TYPES_MAX, NAME_BYTES_MAX, TAGS_MAX, check_count, check_name, check_size, check_text,
};

/// The aggregate or other entity that has produced an event. Its events are its *stream*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Type of the entity, such as `account`.
    pub kind: String,
    /// Id of the entity.
    pub id: String,
    /// Version of the entity after the event. An append fails unless it is higher than all earlier
    /// versions. So of two writers that have loaded the same version, only one succeeds.
    /// `Log::append_to` also refuses a gap.
    pub version: Option<u64>,
}

/// An event before its append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvent {
    /// Type of the event, such as `Deposited`.
    pub kind: String,
    /// Id of the event. A log refuses a second event with the same id.
    pub id: Option<String>,
    /// The entity that has produced the event.
    pub source: Option<Source>,
    /// Names of the things that the event concerns, such as `seat:12`.
    pub tags: Vec<String>,
    /// Time of the event. Microseconds are kept.
    pub created_at: SystemTime,
    /// Format of the payload.
    pub media_type: String,
    /// Metadata, by convention a JSON object.
    pub meta: String,
    /// The content. The log never decodes it.
    pub payload: Bytes,
}

impl NewEvent {
    /// Makes an event of this moment with a JSON payload.
    pub fn new(kind: impl Into<String>, payload: impl Into<Bytes>) -> NewEvent {
        NewEvent {
            kind: kind.into(),
            id: None,
            source: None,
            tags: Vec::new(),
            created_at: SystemTime::now(),
            media_type: "application/json".to_owned(),
            meta: "{}".to_owned(),
            payload: payload.into(),
        }
    }

    /// Sets the id.
    #[must_use]
    pub fn id(self, id: impl Into<String>) -> NewEvent {
        NewEvent { id: Some(id.into()), ..self }
    }

    /// Sets the source, and its version after this event.
    #[must_use]
    pub fn source(self, kind: impl Into<String>, id: impl Into<String>, version: u64) -> NewEvent {
        let source = Source { kind: kind.into(), id: id.into(), version: Some(version) };
        NewEvent { source: Some(source), ..self }
    }

    /// Adds a tag.
    #[must_use]
    pub fn tag(mut self, tag: impl Into<String>) -> NewEvent {
        self.tags.push(tag.into());
        self
    }

    /// Returns the size of payload and metadata.
    pub(super) fn bytes(&self) -> usize {
        self.payload.len() + self.meta.len()
    }

    pub(crate) fn check(&self, bytes_max: usize) -> Result<(), String> {
        check_name("an event's type", &self.kind, NAME_BYTES_MAX)?;
        self.id.iter().try_for_each(|id| check_name("an event's id", id, NAME_BYTES_MAX))?;
        if let Some(Source { kind, id, version }) = &self.source {
            check_source(kind, id)?;
            if version.is_some_and(|version| i64::try_from(version).is_err()) {
                return Err("a source's version must be below 2^63".to_owned());
            }
        }
        check_tags(&self.tags)?;
        check_text("an event's media type", &self.media_type, NAME_BYTES_MAX)?;
        check_text("an event's metadata", &self.meta, bytes_max)?;
        check_size("an event's payload", self.payload.len(), bytes_max)
    }
}

fn check_source(kind: &str, id: &str) -> Result<(), String> {
    check_text("a source's type", kind, NAME_BYTES_MAX)?;
    check_text("a source's id", id, NAME_BYTES_MAX)
}

fn check_tags(tags: &[String]) -> Result<(), String> {
    check_count("tags", tags.len(), TAGS_MAX)?;
    tags.iter().try_for_each(|tag| check_name("a tag", tag, NAME_BYTES_MAX))
}

/// An event of a log. It dereferences to its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Number of the event in its log, from 1.
    pub position: u64,
    /// The event as it was appended.
    pub content: NewEvent,
}

impl std::ops::Deref for Event {
    type Target = NewEvent;

    fn deref(&self) -> &NewEvent {
        &self.content
    }
}

impl Event {
    /// The columns of `ev_event` that [`Event::from_row`] reads.
    pub const COLUMNS: &str = "seq, event_id, type, source_type, source_id, source_no, \
                               created_at, media_type, tags, meta, payload";

    /// Decodes a row with [`Event::COLUMNS`].
    pub fn from_row(mut row: Row) -> Result<Event, DbError> {
        let source = match row.take(3)? {
            Some(kind) => Some(Source { kind, id: row.take(4)?, version: row.take(5)? }),
            None => None,
        };
        let tags = serde_json::from_str(&row.take::<String>(8)?);
        let content = NewEvent {
            id: row.take(1)?,
            kind: row.take(2)?,
            source,
            created_at: from_micros(row.take(6)?),
            media_type: row.take(7)?,
            tags: tags.map_err(|error| DbError::Refused(format!("an event's tags: {error}")))?,
            meta: row.take(9)?,
            payload: row.take(10)?,
        };
        Ok(Event { position: row.take(0)?, content })
    }
}

/// Selects events. An event must match every field. The default selects all events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The event has one of these types. An empty list allows any type.
    pub types: Vec<String>,
    /// The event has all of these tags. Put the rarest tag first.
    pub tags: Vec<String>,
    /// The event has a source with this type and id.
    pub source: Option<(String, String)>,
}

impl Filter {
    /// Selects the events of these types.
    pub fn types<T: Into<String>>(types: impl IntoIterator<Item = T>) -> Filter {
        Filter { types: types.into_iter().map(T::into).collect(), ..Filter::default() }
    }

    /// Selects the stream of one source.
    pub fn source(kind: impl Into<String>, id: impl Into<String>) -> Filter {
        Filter { source: Some((kind.into(), id.into())), ..Filter::default() }
    }

    /// Also requires a tag.
    #[must_use]
    pub fn tag(mut self, tag: impl Into<String>) -> Filter {
        self.tags.push(tag.into());
        self
    }

    /// Returns true if the filter selects this event.
    pub fn matches(&self, event: &NewEvent) -> bool {
        let is_source = |(kind, id): &(String, String)| {
            event.source.as_ref().is_some_and(|it| it.kind == *kind && it.id == *id)
        };
        (self.types.is_empty() || self.types.contains(&event.kind))
            && self.tags.iter().all(|tag| event.tags.contains(tag))
            && self.source.as_ref().is_none_or(is_source)
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        check_count("types in the filter", self.types.len(), FILTER_TYPES_MAX)?;
        self.types.iter().try_for_each(|it| check_text("a type", it, NAME_BYTES_MAX))?;
        self.source.iter().try_for_each(|(kind, id)| check_source(kind, id))?;
        check_tags(&self.tags)
    }
}

/// Condition of an append. It is checked before any event of the same write is inserted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The log's last event has this number. 0 means an empty log.
    Head(u64),
    /// The log has reached a position, and no later event matches a filter. Only
    /// `Log::append_since` also notices if a restore has replaced the event at that position.
    NoneSince {
        /// The events that would change the writer's decision.
        filter: Filter,
        /// The position up to which the writer has read.
        after: u64,
    },
}
