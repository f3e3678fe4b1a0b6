//! Text forms of durations, sizes and optional values in the configuration.
//!
//! *Invariant*: a written value reads back as the same value.

use std::path::PathBuf;
use std::time::Duration;

use serde::de::IntoDeserializer as _;
use serde::{Deserialize, Deserializer};

/// Text for a missing value.
const NONE: &str = "none";

fn is_none(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case(NONE)
}

/// Reads the variant of an enum, in any letter case.
pub(crate) fn word<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    let word = String::deserialize(from)?.trim().to_lowercase();
    T::deserialize(word.into_deserializer())
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let advice = format!("\"{text}\" is not a duration: write one such as 500ms or 5s");
    crate::duration::parse(text, &advice)
}

fn write_duration(value: Duration) -> String {
    humantime::format_duration(value).to_string()
}

fn parse_size(text: &str) -> Result<u64, String> {
    text.trim()
        .parse::<bytesize::ByteSize>()
        .map(|size| size.as_u64())
        .map_err(|_| format!("\"{text}\" is not a size: write one such as 64 MiB or 1048576"))
}

fn write_size(bytes: u64) -> String {
    for (unit, name) in [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")] {
        if bytes >= unit && bytes.is_multiple_of(unit) {
            return format!("{} {name}", bytes / unit);
        }
    }
    bytes.to_string()
}

/// Makes a serde `with` module from a function that parses and a function that writes.
macro_rules! as_text {
    ($(#[$doc:meta])* $name:ident, $type:ty, $parse:expr, $write:expr) => {
        $(#[$doc])*
        pub(crate) mod $name {
            #[allow(unused_imports)]
            use super::*;
            use serde::{Deserialize, Deserializer, Serializer, de::Error};

            pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<$type, D::Error> {
                let parse: fn(&str) -> Result<$type, String> = $parse;
                parse(&String::deserialize(from)?).map_err(D::Error::custom)
            }

            pub(crate) fn serialize<S: Serializer>(value: &$type, to: S) -> Result<S::Ok, S::Error> {
                let write: fn(&$type) -> String = $write;
                to.serialize_str(&write(value))
            }
        }
    };
}

as_text!(duration, Duration, parse_duration, |value| write_duration(*value));
as_text!(
    optional_duration,
    Option<Duration>,
    |text| if is_none(text) { Ok(None) } else { parse_duration(text).map(Some) },
    |value| value.map_or(NONE.to_owned(), write_duration)
);
as_text!(
    /// A duration; zero means none.
    duration_or_none, Duration,
    |text| if is_none(text) { Ok(Duration::ZERO) } else { parse_duration(text) },
    |value| if value.is_zero() { NONE.to_owned() } else { write_duration(*value) }
);
as_text!(size, u64, parse_size, |value| write_size(*value));
as_text!(
    optional_size,
    Option<u64>,
    |text| if is_none(text) { Ok(None) } else { parse_size(text).map(Some) },
    |value| value.map_or(NONE.to_owned(), write_size)
);

as_text!(
    /// A path; empty text means none.
    path, Option<PathBuf>,
    |text| Ok(Some(text).filter(|text| !text.is_empty()).map(PathBuf::from)),
    |value| value.as_ref().map_or(String::new(), |path| path.to_string_lossy().into_owned())
);

as_text!(
    /// A text; an empty one means none.
    optional, Option<String>,
    |text| Ok(Some(text.to_owned()).filter(|text| !text.is_empty())),
    |value| value.clone().unwrap_or_default()
);

/// A node's id; 0 means none.
pub(crate) mod id {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serializer};

    #[derive(Deserialize)]
    #[serde(untagged, expecting = "it must be a whole number from 0 to 18446744073709551615")]
    enum IdForm {
        Number(u64),
        /// TOML's integers end below 2^63, so a larger id is a string.
        Digits(String),
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
        let id = match IdForm::deserialize(from)? {
            IdForm::Number(id) => id,
            IdForm::Digits(id) => {
                id.parse().map_err(|_| D::Error::custom("it must be a whole number"))?
            }
        };
        Ok(Some(id).filter(|id| *id != 0))
    }

    pub(crate) fn serialize<S: Serializer>(value: &Option<u64>, to: S) -> Result<S::Ok, S::Error> {
        let id = value.unwrap_or(0);
        if i64::try_from(id).is_ok() { to.serialize_u64(id) } else { to.collect_str(&id) }
    }
}

#[cfg(test)]
mod tests {
    use super::{parse_size, write_size};

    #[test]
    fn sizes_survive_a_round_trip() {
        for bytes in [0, 1, 1023, 1024, 1 << 20, (1 << 20) + 1, 3 << 30, 4 << 30] {
            assert_eq!(parse_size(&write_size(bytes)), Ok(bytes));
        }
        assert_eq!(write_size(64 << 20), "64 MiB");
    }
}
