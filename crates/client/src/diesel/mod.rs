//! A backend for [Diesel](https://diesel.rs) 2.4 (feature `diesel`). [`QuireConnection`] replaces
//! `SqliteConnection`, and [`Quire`] replaces `Sqlite`.
//!
//! ```no_run
//! use diesel::prelude::*;
//! use quire_client::diesel::QuireConnection;
//!
//! diesel::table! {
//!     item (id) {
//!         id -> Integer,
//!         name -> Text,
//!         stock -> Integer,
//!     }
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let mut shop = QuireConnection::establish("quire://a:9001,b:9001,c:9001/shop")?;
//! let left: i32 = shop.transaction(|shop| {
//!     diesel::update(item::table.filter(item::name.eq("tea")))
//!         .set(item::stock.eq(item::stock - 1))
//!         .returning(item::stock)
//!         .get_result(shop)
//! })?;
//! # let _ = left; Ok(()) }
//! ```
//!
//! The URL is that of [`Database::connect`](crate::Database::connect). Diesel's pool works too:
//! `diesel::r2d2::ConnectionManager<QuireConnection>`. Each call blocks its thread, so async code
//! makes it in `tokio::task::spawn_blocking`.
//!
//! # When the leader changes
//!
//! A statement outside of a transaction is repeated on the next leader, and executed once. A
//! transaction cannot move: it fails, and the caller runs it again. If the answer to its COMMIT is
//! lost, the connection asks the next leader whether it was committed.
//!
//! | `DatabaseErrorKind` | Meaning | What to do |
//! |---|---|---|
//! | `SerializationFailure` | The transaction was lost, or met another writer. Nothing is kept. | Run it again. |
//! | `UnableToSendCommand` | No leader answered within the time limit. Nothing was executed. | Try later. |
//! | `ClosedConnection` | The write was sent, and no leader could tell whether it was committed. | Repeat it only if that is harmless. |
//!
//! # Differences from Diesel's SQLite
//!
//! - `transaction` begins with `BEGIN IMMEDIATE`, so a write after a read never finds the database
//!   locked. [`QuireConnection::deferred_transaction`] only reads without blocking writers.
//! - Foreign keys are on, unless the URL has `foreign_keys=false`.
//! - `RETURNING` always works, also when many rows are inserted or upserted at once.
//! - The SQL types are `Bool`, `SmallInt`, `Integer`, `BigInt`, `Float`, `Double`, `Text` and
//!   `Binary`. The features `chrono` and `time` add `Date`, `Time` and `Timestamp`, and
//!   `serde_json` adds `Json`. A `Timestamp` is written as `2027-01-02 03:04:05`.
//! - To write a `DateTime<Utc>` or an `OffsetDateTime`, give the column the type `Timestamptz`. It
//!   is stored like a `TimestamptzSqlite`: `2027-01-02 03:04:05+00:00`.
//! - Many rows are inserted by one statement only while they set the same columns. So sort a large
//!   batch whose rows have `None` in different columns.
//! - The results of `sum` and `avg` can be read as `i64` or `f64`.
//! - A value that does not fit its Rust type is an error. Diesel's SQLite would cut a large number,
//!   or read a text as 0.
//! - What Diesel offers for `Sqlite` alone is missing: its JSON functions, `Jsonb`, `BigDecimal`,
//!   `TimestamptzSqlite`, casts, collations, batch updates, an upsert from a SELECT, and functions
//!   that are written in Rust. `diesel::dsl::sql` can name whatever SQL has.
//! - `diesel_migrations` and the command `diesel` do not connect. `quire migrate` and
//!   `quire_schema::embed_migrations!` run their folders.

mod backend;
mod clauses;
mod connection;
mod errors;
mod row;
mod statements;
mod transaction;
mod values;

pub use backend::Quire;
pub use connection::QuireConnection;
pub use row::QuireValue;
