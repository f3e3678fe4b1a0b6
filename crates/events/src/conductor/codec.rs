//! Converts between the application's Rust types and stored events.
//!
//! *Invariant*: a payload has only the event's own fields. So they may have any names.

use std::any::{Any, TypeId, type_name};
use std::collections::BTreeMap;
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Error;
use super::tx::Event;
use crate::payload::{self, Upcasters};

type Payload = Box<dyn Any + Send + Sync>;
type Decode = fn(&Upcasters, &Event) -> Result<Payload, payload::Error>;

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
        self.payload.downcast_ref()
    }
}

/// The application's event types.
#[derive(Default)]
pub struct Codec {
    revision_vcs: String,
    upcasters: Upcasters,
    names: BTreeMap<TypeId, String>,
    decoders: BTreeMap<String, Decode>,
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
    pub fn register<T: DeserializeOwned + Any + Send + Sync>(mut self, name: &str) -> Codec {
        assert!(!name.is_empty(), "empty event name");
        assert!(name == name.trim(), "event name {name:?} has leading or trailing spaces");
        let decode: Decode = |upcasters, Event { type_name, media_type, payload, .. }| {
            Ok(Box::new(upcasters.decode::<T>(type_name, media_type, payload.as_bytes())?))
        };
        let is_new_name = self.decoders.insert(name.to_owned(), decode).is_none();
        assert!(is_new_name, "event {name:?} already registered");
        let is_new_type = self.names.insert(TypeId::of::<T>(), name.to_owned()).is_none();
        assert!(is_new_type, "type {} already registered", type_name::<T>());
        self
    }

    /// Sets the upcasters, which turn old versions of events into the registered types.
    #[must_use]
    pub fn upcasters(self, upcasters: Upcasters) -> Codec {
        Codec { upcasters, ..self }
    }

    /// Encodes a value of a registered type as an event of this moment.
    pub fn encode<T: Serialize + Any>(&self, value: &T) -> Result<Event, Error> {
        let name = self.names.get(&TypeId::of::<T>());
        let name = name.ok_or_else(|| Error::NotRegistered(type_name::<T>().to_owned()))?;
        let payload::Packet { media_type, data } = self.upcasters.encode(name, value)?;
        let event = Event::new(name, String::from_utf8_lossy(&data));
        Ok(Event { media_type, revision_vcs: self.revision_vcs.clone(), ..event })
    }

    /// Decodes an event of a registered type.
    pub fn decode(&self, event: Event) -> Result<Message, Error> {
        let Some(decode) = self.decoders.get(&event.type_name) else {
            return Err(Error::NotRegistered(event.type_name));
        };
        let payload = decode(&self.upcasters, &event)?;
        let Event { version, type_name, time, revision_vcs, .. } = event;
        Ok(Message { version, type_name, time, revision_vcs, payload })
    }
}
