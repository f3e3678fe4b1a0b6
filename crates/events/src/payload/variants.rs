//! The variants of an enum in serde's JSON.

use serde::de::{self, DeserializeOwned, Deserializer, Visitor};
use serde::forward_to_deserialize_any;
use serde_json::Value;

/// Where the JSON of an enum names its variant.
#[derive(Clone, Copy)]
pub(super) enum Tagging {
    /// `{"Deposited": CONTENT}`, or `"Closed"` without content.
    External,
    /// `{"type": "Deposited", ...}`.
    Field(&'static str),
}

impl Tagging {
    /// Returns the variant's name and its content.
    pub(super) fn split(self, json: Value) -> Option<(String, Value)> {
        match (self, json) {
            (Tagging::External, Value::String(name)) => Some((name, Value::Null)),
            (Tagging::External, Value::Object(outer)) => outer.into_iter().next(),
            (Tagging::Field(tag), Value::Object(mut fields)) => {
                Some((fields.remove(tag)?.as_str()?.to_owned(), fields.into()))
            }
            _ => None,
        }
    }

    pub(super) fn join(self, name: &str, mut content: Value) -> Value {
        match self {
            Tagging::External => Value::from_iter([(name, content)]),
            Tagging::Field(tag) => {
                // Other content is left for the enum to refuse.
                if content.is_object() || content.is_null() {
                    content[tag] = name.into();
                }
                content
            }
        }
    }
}

/// Returns the names of an enum's variants, which serde passes to `deserialize_enum`.
pub(super) fn names<T: DeserializeOwned>() -> Option<&'static [&'static str]> {
    let mut names = None;
    let _ = T::deserialize(NameFinder(&mut names));
    names
}

struct NameFinder<'a>(&'a mut Option<&'static [&'static str]>);

impl<'de> Deserializer<'de> for NameFinder<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("there is no value"))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = Some(names);
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}
