//! The names of Rust's types of events.

use std::any::{Any, TypeId, type_name};
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::variants::{self, Tagging};
use super::{Error, Packet, Payload, Upcasters, content};
use crate::limits::{NAME_BYTES_MAX, check_name};

type Encode = fn(&Upcasters, &str, &dyn Any) -> Option<Result<Packet, Error>>;
type ToJson = fn(&dyn Any) -> Option<serde_json::Result<Value>>;
type Decode = fn(&Upcasters, &str, &str, &[u8]) -> Result<Payload, Error>;
type FromJson = fn(Value) -> serde_json::Result<Payload>;

#[derive(Clone)]
enum Encoder {
    /// A type with one name.
    Named(String, Encode),
    /// An enum with a name for each variant.
    Variants(Tagging, ToJson),
}

#[derive(Clone)]
enum Decoder {
    Named(Decode),
    Variant(Tagging, FromJson),
}

/// The application's event types, each with the name under which it is stored.
#[derive(Clone, Default)]
pub struct Registry {
    upcasters: Upcasters,
    encoders: BTreeMap<TypeId, Encoder>,
    decoders: BTreeMap<String, Decoder>,
}

impl Registry {
    /// Adds a type.
    pub fn register<T>(self, name: &str) -> Result<Registry, Error>
    where
        T: Serialize + DeserializeOwned + Any + Send + Sync,
    {
        let encode: Encode = |all, name, value| Some(all.encode(name, value.downcast_ref::<T>()?));
        let decode: Decode =
            |all, name, media, data| all.decode::<T>(name, media, data).map(Payload::new);
        self.add::<T>(&[name], Encoder::Named(name.to_owned(), encode), &Decoder::Named(decode))
    }

    /// Adds an enum. Each variant is a type of events, under the name that serde gives it. Only the
    /// variant's content is stored, so a struct of that name would read the same events.
    ///
    /// ```
    /// # fn main() -> Result<(), quire_events::payload::Error> {
    /// use quire_events::payload::{Payload, Registry};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// enum AccountEvent {
    ///     Deposited { cents: u64 },
    ///     Closed,
    /// }
    /// let registry = Registry::default().register_enum::<AccountEvent>()?;
    /// let (name, packet) = registry.encode(&Payload::new(AccountEvent::Deposited { cents: 5 }))?;
    /// assert_eq!((name, &*packet.data), ("Deposited", &br#"{"cents":5}"#[..]));
    /// # Ok(()) }
    /// ```
    pub fn register_enum<T>(self) -> Result<Registry, Error>
    where
        T: Serialize + DeserializeOwned + Any + Send + Sync,
    {
        let why = "it is no enum, or it has a `tag` and needs `register_tagged_enum`";
        let names = variants::names::<T>().ok_or_else(|| content(type_name::<T>(), 1, why))?;
        self.add_enum::<T>(names, Tagging::External)
    }

    /// Like [`Registry::register_enum`], for an enum with `#[serde(tag = "...")]`. serde does not
    /// expose the variants of such an enum, so the caller lists their `names`.
    pub fn register_tagged_enum<T>(
        self,
        tag: &'static str,
        names: &[&str],
    ) -> Result<Registry, Error>
    where
        T: Serialize + DeserializeOwned + Any + Send + Sync,
    {
        self.add_enum::<T>(names, Tagging::Field(tag))
    }

    fn add_enum<T>(self, names: &[&str], tagging: Tagging) -> Result<Registry, Error>
    where
        T: Serialize + DeserializeOwned + Any + Send + Sync,
    {
        let to_json: ToJson = |value| Some(serde_json::to_value(value.downcast_ref::<T>()?));
        let from_json: FromJson = |json| serde_json::from_value::<T>(json).map(Payload::new);
        self.add::<T>(
            names,
            Encoder::Variants(tagging, to_json),
            &Decoder::Variant(tagging, from_json),
        )
    }

    fn add<T: Any>(
        mut self,
        names: &[&str],
        encoder: Encoder,
        decoder: &Decoder,
    ) -> Result<Registry, Error> {
        let is_known = self.encoders.insert(TypeId::of::<T>(), encoder).is_some();
        for &name in names {
            if name != name.trim() || check_name("", name, NAME_BYTES_MAX).is_err() {
                return Err(Error::InvalidName(name.to_owned()));
            }
            if is_known || self.decoders.insert(name.to_owned(), decoder.clone()).is_some() {
                return Err(Error::AlreadyRegistered(name.to_owned()));
            }
        }
        Ok(self)
    }

    /// Sets the upcasters, which turn old versions of events into the registered types.
    #[must_use]
    pub fn upcasters(self, upcasters: Upcasters) -> Registry {
        Registry { upcasters, ..self }
    }

    /// Returns true if a type has this name.
    pub fn has(&self, name: &str) -> bool {
        self.decoders.contains_key(name)
    }

    /// Returns the name of a payload's type.
    pub fn name_of(&self, payload: &Payload) -> Result<&str, Error> {
        match self.encoders.get(&(*payload.value).type_id()) {
            Some(Encoder::Named(name, _)) => Ok(name),
            _ => Ok(self.variant(&*payload.value, payload.rust_type)?.0),
        }
    }

    /// Returns the name and the JSON of a payload. Refuses one that could not be decoded again,
    /// because JSON has no NaN and no infinity.
    pub fn encode(&self, payload: &Payload) -> Result<(&str, Packet), Error> {
        self.encode_any(&*payload.value, payload.rust_type)
    }

    pub(crate) fn encode_any(
        &self,
        value: &dyn Any,
        rust_type: &'static str,
    ) -> Result<(&str, Packet), Error> {
        let (name, packet) = match self.encoders.get(&value.type_id()) {
            Some(Encoder::Named(name, encode)) => {
                let packet = encode(&self.upcasters, name, value);
                (name.as_str(), packet.ok_or(Error::NotRegistered(rust_type))??)
            }
            _ => {
                let (name, json) = self.variant(value, rust_type)?;
                (name, self.upcasters.encode(name, &json)?)
            }
        };

        // serde_json writes NaN and infinity as `null`, so only such payloads need the check.
        if packet.data.windows(4).any(|word| word == b"null")
            && let Err(Error::Content { version, cause, .. }) =
                self.decode(name, &packet.media_type, &packet.data)
        {
            let why =
                format!("it could not be loaded again, as with a NaN or an infinity: {cause}");
            return Err(content(name, version, why));
        }
        Ok((name, packet))
    }

    /// Returns the name and the content of an enum's value.
    fn variant(&self, value: &dyn Any, rust_type: &'static str) -> Result<(&str, Value), Error> {
        let unknown = || Error::NotRegistered(rust_type);
        let Some(Encoder::Variants(tagging, to_json)) = self.encoders.get(&value.type_id()) else {
            return Err(unknown());
        };
        let json = to_json(value).ok_or_else(unknown)?.map_err(|why| content(rust_type, 1, why))?;
        let no_variant = || content(rust_type, 1, "its JSON names no variant");
        let (name, json) = tagging.split(json).ok_or_else(no_variant)?;
        let (name, _) = self.decoders.get_key_value(&name).ok_or(Error::UnknownName(name))?;
        Ok((name, json))
    }

    /// Decodes the JSON of the type with this name.
    pub fn decode(&self, name: &str, media_type: &str, data: &[u8]) -> Result<Payload, Error> {
        match self.decoders.get(name).ok_or_else(|| Error::UnknownName(name.to_owned()))? {
            Decoder::Named(decode) => decode(&self.upcasters, name, media_type, data),
            Decoder::Variant(tagging, from_json) => {
                let json = tagging.join(name, self.upcasters.decode(name, media_type, data)?);
                from_json(json).map_err(|why| content(name, self.upcasters.version(name), why))
            }
        }
    }
}
