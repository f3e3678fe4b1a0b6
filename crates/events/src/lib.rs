//! The state of an event-driven application: an event log, leases and checkpoints, and three
//! libraries on them. They run on a Quire cluster, an SQLite file, PostgreSQL and MariaDB.
//! `docs/events.md` says when to use which.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let url = format!("sqlite:{}/shop.db", dir.path().display());
//! use quire_events::log::{Filter, Log, NewEvent};
//! use quire_events::{db, schema};
//!
//! let db = db::connect(&url, db::PoolOptions::default())?; // or "quire://a,b,c/shop"
//! schema::create_schema(&*db).await?;
//! let orders = Log::open(db, "orders").await?;
//! orders.append(vec![NewEvent::new("Placed", r#"{"item":"tea"}"#)]).await?;
//!
//! let mut follower = orders.follow(0, Filter::default());
//! assert_eq!(follower.next().await?.kind, "Placed");
//! # Ok(()) }
//! ```
//!
//! | module | does | never does |
//! |---|---|---|
//! | [`db`] | runs batches once, reads, transactions, watches | knows what an event is |
//! | [`schema`] | creates and checks the tables | changes an event |
//! | [`log`] | appends with conditions; reads by number, type, source, tag | decodes a payload |
//! | [`feed`] | reads and follows any store, and notices a restore | writes, or takes a lock |
//! | [`consumer`] | runs a handler on a feed, with its effects | runs in two processes at once |
//! | [`poison`] | records events that a consumer cannot handle | drops an event unasked |
//! | [`lease`] | gives a name one owner, and fences its writes | protects other effects |
//! | [`checkpoint`] | saves a position and state, if the position is as expected | runs handlers |
//! | [`snapshot`] | loads an aggregate from its snapshot and later events | writes in a load |
//! | [`payload`] | turns old versions of events into the present one | uses a database |
//! | [`erasure`] | encrypts with a key for each person, and erases keys | changes the log |
//! | [`persistence`] | data stores with seven operations and a queue | runs handlers |
//! | `conductor` | runs processors and reactors | shares its log with other writers |
//! | `projections` | event stores, aggregates, and read models | skips a failing event unasked |
//! | `http` | answers the node's routes for events | opens a socket |
//!
//! *Invariant*: every write is one transaction that contains its own conditions, and has an id. So
//! a retry never writes twice, and never conflicts with its own first attempt.

#![warn(missing_docs, unreachable_pub)]

pub mod backoff;
pub mod checkpoint;
pub mod clock;
mod combine;
#[cfg(feature = "conductor")]
pub mod conductor;
pub mod consumer;
pub mod db;
pub mod erasure;
pub mod feed;
#[cfg(feature = "http")]
pub mod http;
pub mod lease;
pub mod limits;
pub mod log;
pub mod payload;
pub mod persistence;
pub mod poison;
#[cfg(feature = "projections")]
pub mod projections;
pub mod schema;
pub mod snapshot;

/// The attribute for implementations of this crate's traits.
pub use async_trait::async_trait;

/// An error of the application's own code.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Compiles the Rust code of docs/events.md as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/events.md")]
struct EventsDocument;

/// Compiles the Rust code of docs/projections.md as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/projections.md")]
struct ProjectionsDocument;
