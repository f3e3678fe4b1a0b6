//! Times in the forms that SQLite and its drivers store (features `chrono` and `time`).
//!
//! *Invariant*: a value that is no time in one of these forms is passed unchanged to the target
//! type, which reads or refuses it.

#[cfg(feature = "chrono")]
pub(crate) mod of_chrono;
#[cfg(feature = "time")]
pub(crate) mod of_time;

use serde::de::value::SeqDeserializer;
use serde::de::{self, Visitor};
use serde::{Deserialize, Serialize};

use crate::wire::{Value, ValueRef};

/// A time that is written as SQLite writes it: `2027-01-02 03:04:05`, in UTC. Such a parameter
/// compares correctly with `CURRENT_TIMESTAMP`. See [times](crate::types#times).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SqliteTime<T>(pub T);

/// A time in the form that the visitor of its type takes.
pub(super) enum VisitorTime {
    Text(String),
    /// `time`'s types take a tuple, whichever of its features are on.
    #[cfg_attr(not(feature = "time"), expect(dead_code))]
    Fields(Vec<i64>),
}

impl VisitorTime {
    /// Returns `None` unless `V` is the visitor of a time type, and `value` is a time.
    pub(super) fn of<V>(value: &Value) -> Option<VisitorTime> {
        #[cfg(feature = "chrono")]
        if let Some(time) = of_chrono::for_visitor::<V>(value) {
            return Some(time);
        }
        #[cfg(feature = "time")]
        if let Some(time) = of_time::for_visitor::<V>(value) {
            return Some(time);
        }
        None
    }

    pub(super) fn visit<'de, V: Visitor<'de>, E: de::Error>(
        self,
        visitor: V,
    ) -> Result<V::Value, E> {
        match self {
            VisitorTime::Text(text) => visitor.visit_str(&text),
            VisitorTime::Fields(fields) => {
                visitor.visit_seq(SeqDeserializer::new(fields.into_iter()))
            }
        }
    }
}

fn text(value: &Value) -> Option<&str> {
    match value.as_ref().stored() {
        ValueRef::Text(bytes) => str::from_utf8(bytes).ok(),
        _ => None,
    }
}

fn seconds(value: &Value) -> Option<i64> {
    match value {
        Value::Integer(seconds) | Value::UnixTime(seconds) => Some(*seconds),
        _ => None,
    }
}

/// Adds what RFC 3339 needs and SQLite lets a time leave out. The caller checks the result.
fn as_rfc3339(text: &str) -> String {
    let (date, rest) = text.split_once([' ', 'T']).unwrap_or((text, "00:00"));
    let (clock, offset) = rest.split_at(rest.find(['Z', 'z', '+', '-']).unwrap_or(rest.len()));

    let fields: Vec<&str> = clock.trim().split(':').collect();
    let clock = match fields[..] {
        [hour, minute] => format!("{hour}:{minute}:00"),
        // Early releases of rusqlite wrote a colon before the fraction.
        [hour, minute, second, fraction] => format!("{hour}:{minute}:{second}.{fraction}"),
        _ => fields.join(":"),
    };
    let offset = match offset.split_at_checked(3) {
        _ if offset.is_empty() => "Z".to_owned(),
        Some((hours, "")) => format!("{hours}:00"),
        Some((hours, minutes)) => format!("{hours}:{}", minutes.trim_start_matches(':')),
        None => offset.to_owned(),
    };
    format!("{date}T{clock}{offset}")
}
