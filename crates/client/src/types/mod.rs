//! How Rust's types become parameters, and how columns become Rust's types.
//!
//! Rows are read through serde. A struct takes columns by name, and a tuple by position. A type
//! with a single value, such as `i64`, needs a row with exactly one column.
//!
//! | Rust | Feature | Is written as | Is read from |
//! |---|---|---|---|
//! | integers | | INTEGER | INTEGER, if it fits |
//! | `bool` | | 0 or 1 | 0 or 1 |
//! | floats | | REAL | REAL, INTEGER |
//! | `String`, `&str` | | TEXT | TEXT |
//! | `Vec<u8>`, `&[u8]`, `[u8; N]`, `Bytes` | | BLOB | BLOB |
//! | `Option` | | NULL for `None` | NULL, or what its content is read from |
//! | an enum without fields | | | the variant's name |
//! | `NaiveDate`; `Date` | `chrono`; `time` | `2027-01-02` | the same |
//! | `NaiveTime`; `Time` | `chrono`; `time` | `03:04:05` | the same, or `03:04` |
//! | `NaiveDateTime`; `PrimitiveDateTime` | `chrono`; `time` | `2027-01-02T03:04:05` | a [time](#times) in UTC or without an offset |
//! | `DateTime` | `chrono` | `2027-01-02T03:04:05+00:00` | a [time](#times), or seconds since 1970 |
//! | `OffsetDateTime`, `UtcDateTime` | `time` | `2027-01-02T03:04:05Z` | a [time](#times), or seconds since 1970 |
//! | `SqliteTime` of a time | `chrono`, `time` | `2027-01-02 03:04:05`, in UTC | what its content is read from |
//! | `Uuid` | `uuid` | BLOB of 16 bytes | the same, or its text |
//! | `serde_json::Value` | `serde_json` | TEXT with JSON | TEXT or BLOB with JSON, a number, NULL |
//! | `Json<T>` | `serde_json` | TEXT with JSON | TEXT or BLOB with JSON |
//!
//! # Times
//!
//! A time is read with a blank or a `T` after its date. The seconds, their fraction and the offset
//! are optional, and so is the whole time of day. No offset means UTC, as in SQLite.
//!
//! SQLite compares times as text, and a `T` sorts after a blank. So use one form in each column.
//! Wrap a parameter in `SqliteTime` if its column also gets values from `CURRENT_TIMESTAMP`,
//! `datetime()`, rusqlite or Diesel:
//!
//! ```no_run
//! # #[cfg(feature = "chrono")]
//! # async fn example(shop: quire_client::Database, since: chrono::DateTime<chrono::Utc>)
//! # -> Result<(), quire_client::DriverError> {
//! use quire_client::SqliteTime;
//!
//! let newer = "SELECT placed_at FROM orders WHERE placed_at >= ?";
//! let times: Vec<chrono::DateTime<chrono::Utc>> = shop.query_as(newer, (SqliteTime(since),)).await?;
//! # let _ = times; Ok(()) }
//! ```
//!
//! # Differences from rusqlite
//!
//! Each time, JSON text and UUID that rusqlite reads is read as the same value. The client also
//! reads the further forms in the table. These differences remain:
//!
//! - A date with a time is written with a `T`. rusqlite writes a blank.
//! - `time`'s types are written without a fraction if that is zero. rusqlite writes `.0`.
//! - JSON's `null` and its numbers are written as TEXT. rusqlite writes NULL, INTEGER and REAL.
//! - A column that is declared BOOLEAN is read as `true` or `false` of `serde_json::Value`.
//!   rusqlite gives 1 or 0.
//! - An INTEGER other than 0 and 1 is no `bool`. rusqlite reads it as `true`.
//! - A BLOB that is valid UTF-8 can be read as a `String`. rusqlite refuses it.
//!
//! If a whole row is read as a map, a `Vec` or a `serde_json::Value`, its TEXT stays a string. The
//! same holds behind `#[serde(flatten)]` and in an untagged enum, where a time must also be in the
//! form that it is written in.

#[cfg(feature = "serde_json")]
pub(crate) mod json;
pub(crate) mod parameter_count;
pub(crate) mod params;
#[cfg(any(feature = "chrono", feature = "serde_json", feature = "time"))]
mod probe;
pub(crate) mod rows;
#[cfg(any(feature = "chrono", feature = "time"))]
pub(crate) mod times;
pub(crate) mod typed;
pub(crate) mod value;
