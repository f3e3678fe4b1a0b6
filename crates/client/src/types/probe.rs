//! Recognises the type that asks a deserializer for a value.
//!
//! serde tells a deserializer only "I want a string", and hands it a visitor. Each type of
//! `chrono`, `time` and `serde_json` has a visitor of its own, so the visitor says who asks. A
//! field with `deserialize_with` has another visitor, and so gets its column unchanged.

use std::any::TypeId;

use serde::de::{self, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

/// True when `V` is the visitor that `deserialize` uses.
pub(super) fn is_visitor_of<V, T>(deserialize: fn(VisitorProbe) -> Result<T, VisitorId>) -> bool {
    matches!(deserialize(VisitorProbe), Err(VisitorId(Some(visitor))) if visitor == typeid::of::<V>())
}

/// A deserializer that only finds out which visitor it is given.
pub(super) struct VisitorProbe;

#[derive(Debug, thiserror::Error)]
#[error("a probe has no value")]
pub(super) struct VisitorId(Option<TypeId>);

impl de::Error for VisitorId {
    fn custom<T: std::fmt::Display>(_: T) -> VisitorId {
        VisitorId(None)
    }
}

impl<'de> Deserializer<'de> for VisitorProbe {
    type Error = VisitorId;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, VisitorId> {
        Err(VisitorId(Some(typeid::of::<V>())))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
        unit unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier
        ignored_any
    }
}
