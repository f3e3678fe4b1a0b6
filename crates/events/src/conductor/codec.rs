//! Converts between the application's Rust types and stored events.
//!
//! *Invariant*: a payload has only the event's own fields. So they may have any names.

use std::any::{Any, type_name};
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Error;
use super::tx::Event;
use crate::payload::{self, Packet, Payload, Registry, Upcasters};

/// A decoded event.
#[derive(Debug)]
pub struct Message {
    /// Number of the event. Before the commit: the number that it will get.
    pub version: u64,
    /// Registered name of the event's type.
    pub type_name: String,
    /// Time of the append.
    pub time: SystemTime,
    /// Revision of the writer's source code.
    pub revision_vcs: String,
    payload: Payload,
}

impl Message {
    /// Returns the content if it has the type `T`.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.payload.get()
    }
}

/// The application's event types.
#[derive(Default)]
pub struct Codec {
    revision_vcs: String,
    registry: Registry,
}

impl Codec {
    /// Makes a codec without types. Each new event gets this revision of the source code.
    pub fn new(revision_vcs: impl Into<String>) -> Codec {
        Codec { revision_vcs: revision_vcs.into(), ..Codec::default() }
    }

    /// Adds a type.
    ///
    /// # Panics
    ///
    /// The name is empty or has spaces at an end, or the name or the type is registered.
    #[must_use]
    pub fn register<T: Serialize + DeserializeOwned + Any + Send + Sync>(
        self,
        name: &str,
    ) -> Codec {
        assert!(!name.is_empty(), "empty event name");
        assert!(name == name.trim(), "event name {name:?} has leading or trailing spaces");
        assert!(!self.registry.has(name), "event {name:?} already registered");
        match self.registry.register::<T>(name) {
            Ok(registry) => Codec { registry, ..self },
            Err(payload::Error::AlreadyRegistered(_)) => {
                panic!("type {} already registered", type_name::<T>())
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Sets the upcasters, which turn old versions of events into the registered types.
    #[must_use]
    pub fn upcasters(self, upcasters: Upcasters) -> Codec {
        Codec { registry: self.registry.upcasters(upcasters), ..self }
    }

    /// Encodes a value of a registered type as an event of this moment.
    pub fn encode<T: Any>(&self, value: &T) -> Result<Event, Error> {
        let (name, Packet { media_type, data }) =
            self.registry.encode_any(value, type_name::<T>())?;
        let event = Event::new(name, String::from_utf8_lossy(&data));
        Ok(Event { media_type, revision_vcs: self.revision_vcs.clone(), ..event })
    }

    /// Decodes an event of a registered type.
    pub fn decode(&self, event: Event) -> Result<Message, Error> {
        self.decode_for(None, event)
    }

    /// Decodes an event for a plug-in that reads only `types`. Other payloads are not decoded.
    pub(super) fn decode_for(
        &self,
        types: Option<&[&str]>,
        event: Event,
    ) -> Result<Message, Error> {
        let Event { version, type_name, payload, media_type, time, revision_vcs } = event;
        let payload = match types.is_none_or(|types| types.contains(&&*type_name)) {
            true => self.registry.decode(&type_name, &media_type, payload.as_bytes())?,
            false => Payload::new(UnreadPayload),
        };
        Ok(Message { version, type_name, time, revision_vcs, payload })
    }
}

struct UnreadPayload;
