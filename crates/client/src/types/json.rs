//! JSON in columns (feature `serde_json`).

use serde::de::{self, DeserializeOwned, Deserializer};
use serde::{Deserialize, Serialize};

use super::probe::is_visitor_of;
use crate::wire::{Value, ValueRef};

/// A value that is stored as JSON, as a parameter and in a row.
///
/// ```no_run
/// # async fn example(shop: quire_client::Database) -> Result<(), quire_client::DriverError> {
/// use quire_client::Json;
///
/// shop.execute("UPDATE item SET tags = ?", (Json(["green", "loose"]),)).await?;
/// let Json(tags): Json<Vec<String>> = shop.query_one("SELECT tags FROM item", ()).await?.get(0)?;
/// # let _ = tags; Ok(()) }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Json<T>(pub T);

impl<T: Serialize> From<Json<T>> for Value {
    fn from(Json(value): Json<T>) -> Value {
        let text = serde_json::to_string(&value);
        text.map_or(Value::Refused("cannot be written as JSON"), Value::from)
    }
}

impl From<serde_json::Value> for Value {
    fn from(value: serde_json::Value) -> Value {
        Value::from(value.to_string())
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Json<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Json<T>, D::Error> {
        from_json(from).map(Json)
    }
}

/// Parses a field from the JSON in a TEXT column:
/// `#[serde(deserialize_with = "quire_client::from_json")]`.
pub fn from_json<'de, D, T>(from: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned,
{
    let text = from.deserialize_string(JsonText)?;
    let wrong = |error: serde_json::Error| format!("no JSON of this type ({:?})", error.classify());
    serde_json::from_slice(&text).map_err(|error| de::Error::custom(wrong(error)))
}

/// Visitor of JSON text. Also takes a number: a column declared JSON stores the text `5` as one.
struct JsonText;

impl de::Visitor<'_> for JsonText {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E>(self, text: &str) -> Result<Vec<u8>, E> {
        Ok(text.into())
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Vec<u8>, E> {
        Ok(number.to_string().into())
    }

    fn visit_f64<E>(self, number: f64) -> Result<Vec<u8>, E> {
        Ok(format!("{number:?}").into())
    }
}

/// Parses a TEXT or a BLOB, if `V` is the visitor of `serde_json::Value`.
pub(super) fn for_visitor<V>(value: &Value) -> Option<Result<serde_json::Value, String>> {
    if !is_visitor_of::<V, _>(serde_json::Value::deserialize) {
        return None;
    }
    let (ValueRef::Text(bytes) | ValueRef::Blob(bytes)) = value.as_ref().stored() else {
        return None;
    };
    // The parser's message may quote the value.
    let wrong =
        |_| "it is no JSON: to read a value of any type, take a `quire_client::Value`".into();
    Some(serde_json::from_slice(bytes).map_err(wrong))
}
