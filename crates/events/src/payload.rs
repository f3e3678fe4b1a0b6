//! JSON payloads: the names of their Rust types ([`Registry`]), and their versions.
//! An *upcaster* turns one version of an event type into the next.
//!
//! A type's present version is 1 plus the number of its upcasters. A payload's version is a part of
//! its media type: `application/json; version=2`. Without that part, the version is 1.
//!
//! ```
//! # fn main() -> Result<(), quire_events::payload::Error> {
//! use quire_events::payload::Upcasters;
//!
//! #[derive(serde::Deserialize)]
//! struct Deposited {
//!     cents: u64,
//! }
//! let upcasters = Upcasters::default().register("Deposited", 1, |old| {
//!     Ok(serde_json::json!({ "cents": old["euros"].as_u64().ok_or("no euros")? * 100 }))
//! });
//! let event: Deposited = upcasters.decode("Deposited", "application/json", br#"{"euros":3}"#)?;
//! assert_eq!(event.cents, 300);
//! # Ok(()) }
//! ```
//!
//! *Invariant*: stored events never change. They are converted each time that they are read.

mod registry;
mod variants;

use std::any::{Any, type_name};
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::BoxError;
pub use registry::Registry;

const JSON: &str = "application/json";

/// Bytes and their format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Packet {
    /// Format of the bytes.
    pub media_type: String,
    /// The bytes.
    pub data: Bytes,
}

/// Reason why a payload cannot be encoded or decoded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The Rust type with this name is not registered.
    #[error("payload is not registered: {0}")]
    NotRegistered(&'static str),
    /// No type is registered under this name.
    #[error("unknown payload type provided: {0}")]
    UnknownName(String),
    /// This name, or its type, is registered already.
    #[error("payload type is already registered: {0}")]
    AlreadyRegistered(String),
    /// This name is empty, too long, or has a NUL or spaces at an end.
    #[error("{0:?} cannot be the name of an event")]
    InvalidName(String),
    /// The media type is not JSON with a version.
    #[error("event {kind:?} has the unknown media type {media_type:?}")]
    MediaType {
        /// Type of the event.
        kind: String,
        /// Its media type.
        media_type: String,
    },
    /// A newer program has written the event.
    #[error("event {kind:?} has version {version}, which this program does not know: upgrade it")]
    TooNew {
        /// Type of the event.
        kind: String,
        /// Its version.
        version: usize,
    },
    /// The JSON does not fit the Rust type, or an upcaster has failed.
    #[error("event {kind:?} of version {version}: {cause}")]
    Content {
        /// Type of the event.
        kind: String,
        /// The version at which the conversion failed.
        version: usize,
        /// The reason.
        cause: BoxError,
    },
}

type Upcaster = Arc<dyn Fn(Value) -> Result<Value, BoxError> + Send + Sync>;

/// The upcasters of all event types.
#[derive(Clone, Default)]
pub struct Upcasters(BTreeMap<String, Vec<Upcaster>>);

impl Upcasters {
    /// Adds the step from version `from` to the next one.
    ///
    /// # Panics
    ///
    /// The steps of a type are not registered in order, from version 1 on.
    #[must_use]
    pub fn register(
        mut self,
        kind: &str,
        from: usize,
        step: impl Fn(Value) -> Result<Value, BoxError> + Send + Sync + 'static,
    ) -> Upcasters {
        let next = self.version(kind);
        assert!(from == next, "the next upcaster of event {kind:?} must be from version {next}");
        self.0.entry(kind.to_owned()).or_default().push(Arc::new(step));
        self
    }

    /// Returns the present version of a type.
    pub fn version(&self, kind: &str) -> usize {
        1 + self.steps(kind).len()
    }

    /// Encodes a value as the present version of its type.
    pub fn encode<T: Serialize>(&self, kind: &str, value: &T) -> Result<Packet, Error> {
        let version = self.version(kind);
        let data = serde_json::to_vec(value).map_err(|why| content(kind, version, why))?.into();
        let media_type =
            if version == 1 { JSON.into() } else { format!("{JSON}; version={version}") };
        Ok(Packet { media_type, data })
    }

    /// Decodes a payload of any version up to the present one.
    pub fn decode<T: DeserializeOwned>(
        &self,
        kind: &str,
        media_type: &str,
        data: &[u8],
    ) -> Result<T, Error> {
        let unknown = || Error::MediaType { kind: kind.into(), media_type: media_type.into() };
        let version = version_of(media_type).ok_or_else(unknown)?;
        let steps = self.steps(kind).get(version - 1..);
        let steps = steps.ok_or_else(|| Error::TooNew { kind: kind.into(), version })?;
        if steps.is_empty() {
            return serde_json::from_slice(data).map_err(|why| content(kind, version, why));
        }
        let mut value = serde_json::from_slice(data).map_err(|why| content(kind, version, why))?;
        for (step, from) in steps.iter().zip(version..) {
            value = step(value).map_err(|why| content(kind, from, why))?;
        }
        serde_json::from_value(value).map_err(|why| content(kind, self.version(kind), why))
    }

    fn steps(&self, kind: &str) -> &[Upcaster] {
        self.0.get(kind).map_or(&[], Vec::as_slice)
    }
}

/// A value of any Rust type. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Payload {
    value: Arc<dyn Any + Send + Sync>,
    rust_type: &'static str,
}

impl Payload {
    /// Wraps a value.
    pub fn new<T: Any + Send + Sync>(value: T) -> Payload {
        Payload { value: Arc::new(value), rust_type: type_name::<T>() }
    }

    /// Returns the value if it has the type `T`.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.value.downcast_ref()
    }
}

fn content(kind: &str, version: usize, cause: impl Into<BoxError>) -> Error {
    Error::Content { kind: kind.to_owned(), version, cause: cause.into() }
}

fn version_of(media_type: &str) -> Option<usize> {
    let mut parts = media_type.split(';').map(str::trim);
    parts.next().filter(|name| name.eq_ignore_ascii_case(JSON))?;
    let version = parts.find_map(|part| part.strip_prefix("version=")).unwrap_or("1");
    version.parse().ok().filter(|version| *version > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upcasters() -> Upcasters {
        let add = |n: u64| move |old: Value| Ok((old.as_u64().ok_or("no number")? * 10 + n).into());
        Upcasters::default().register("N", 1, add(1)).register("N", 2, add(2))
    }

    #[test]
    fn each_version_passes_the_steps_after_it() {
        let decode = |media_type: &str| upcasters().decode::<u64>("N", media_type, b"7").unwrap();
        assert_eq!(decode("application/json"), 712);
        assert_eq!(decode("application/json;charset=utf-8; version=2"), 72);
        assert_eq!(decode(&upcasters().encode("N", &7).unwrap().media_type), 7);
    }

    #[test]
    fn what_cannot_be_decoded_is_explained() {
        for (media_type, data, text) in [
            ("application/json; version=4", "7", "has version 4, which this program does not know"),
            ("application/json; version=0", "7", "unknown media type"),
            ("text/plain", "7", "unknown media type"),
            ("application/json; version=2", "[]", "event \"N\" of version 2: no number"),
            ("application/json", "{", "of version 1: EOF"),
        ] {
            let error = upcasters().decode::<u64>("N", media_type, data.as_bytes()).unwrap_err();
            assert!(error.to_string().contains(text), "{error}");
        }
    }

    #[test]
    #[should_panic(expected = "must be from version 3")]
    fn a_missing_step_is_refused() {
        let _ = upcasters().register("N", 4, Ok);
    }
}
