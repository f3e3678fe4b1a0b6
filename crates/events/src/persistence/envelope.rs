//! A message with its origin. Its bytes are the protocol buffer `dogma.interop.v1.envelope`.
//!
//! *Invariant*: every provider stores and returns all fields.

use bytes::Bytes;

use crate::limits::{NAME_BYTES_MAX, PAYLOAD_BYTES_MAX, check_name, check_size, check_text};
use crate::log::NewEvent;

/// Size limit of an encoded envelope without its data.
const HEADER_BYTES_MAX: usize = 64 << 10;

/// Name and key of an application, a handler or a site.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Identity {
    /// Name for people. It may change.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Key for programs, usually a UUID. It never changes.
    #[prost(string, tag = "2")]
    pub key: String,
}

impl Identity {
    /// Makes an identity.
    pub fn new(name: impl Into<String>, key: impl Into<String>) -> Identity {
        Identity { name: name.into(), key: key.into() }
    }

    fn check(&self, what: &str) -> Result<(), String> {
        check_name(&format!("the {what}'s name"), &self.name, NAME_BYTES_MAX)?;
        check_name(&format!("the {what}'s key"), &self.key, NAME_BYTES_MAX)
    }
}

/// A command, an event or a timeout, with its origin.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Envelope {
    /// Unique id of the message.
    #[prost(string, tag = "1")]
    pub message_id: String,
    /// Id of the message that has caused this one, or else its own id.
    #[prost(string, tag = "2")]
    pub causation_id: String,
    /// Id of the first message in the chain of causes.
    #[prost(string, tag = "3")]
    pub correlation_id: String,
    /// The application that has produced the message.
    #[prost(message, required, tag = "4")]
    pub source_application: Identity,
    /// The handler that has produced the message. Empty if there is none.
    #[prost(message, required, tag = "5")]
    pub source_handler: Identity,
    /// The handler's instance. Empty if it has no instances.
    #[prost(string, tag = "6")]
    pub source_instance_id: String,
    /// Time of creation, as in RFC 3339.
    #[prost(string, tag = "7")]
    pub created_at: String,
    /// Time at which a timeout is due, as in RFC 3339. Empty for other messages.
    #[prost(string, tag = "8")]
    pub scheduled_for: String,
    /// Description for people.
    #[prost(string, tag = "9")]
    pub description: String,
    /// Name of the message's type, independent of the programming language.
    #[prost(string, tag = "10")]
    pub portable_name: String,
    /// Format of the data.
    #[prost(string, tag = "11")]
    pub media_type: String,
    /// The content.
    #[prost(bytes = "bytes", tag = "12")]
    pub data: Bytes,
    /// The installation that has produced the message.
    #[prost(message, optional, tag = "13")]
    pub source_site: Option<Identity>,
}

impl Envelope {
    /// Checks that the required fields are set, and that no field is too long.
    pub fn validate(&self) -> Result<(), String> {
        for (what, text) in [
            ("the message id", &self.message_id),
            ("the causation id", &self.causation_id),
            ("the correlation id", &self.correlation_id),
            ("the time of creation", &self.created_at),
            ("the portable name", &self.portable_name),
            ("the media type", &self.media_type),
        ] {
            check_name(what, text, NAME_BYTES_MAX)?;
        }
        self.source_application.check("source application")?;
        self.source_site.iter().try_for_each(|site| site.check("source site"))?;
        check_text("the source instance id", &self.source_instance_id, NAME_BYTES_MAX)?;
        if self.source_handler != Identity::default() {
            self.source_handler.check("source handler")?;
        } else if !self.source_instance_id.is_empty() {
            return Err("a source instance id needs a source handler".to_owned());
        }
        if self.is_timeout() && self.source_instance_id.is_empty() {
            return Err("a timeout needs a source instance id".to_owned());
        }
        check_size("the data", self.data.len(), PAYLOAD_BYTES_MAX)?;
        let header_bytes = prost::Message::encoded_len(self) - self.data.len();
        check_size("the envelope without its data", header_bytes, HEADER_BYTES_MAX)
    }

    /// Makes the data of a stored envelope the event's payload, and its other fields the metadata.
    /// A damaged envelope stays as it is.
    pub(crate) fn unpack(event: &mut NewEvent) {
        let Ok(it) = <Envelope as prost::Message>::decode(event.payload.clone()) else { return };
        let identity = |it: &Identity| serde_json::json!({ "name": it.name, "key": it.key });
        let meta = serde_json::json!({
            "causation_id": it.causation_id,
            "correlation_id": it.correlation_id,
            "created_at": it.created_at,
            "description": it.description,
            "source_application": identity(&it.source_application),
            "source_handler": identity(&it.source_handler),
            "source_site": it.source_site.as_ref().map(identity),
        });
        (event.meta, event.media_type, event.payload) = (meta.to_string(), it.media_type, it.data);
    }

    /// Returns true for a message that a process has scheduled for itself.
    pub fn is_timeout(&self) -> bool {
        !self.scheduled_for.is_empty()
    }
}
