//! Data stores for an engine of aggregates, processes and queued messages. Each application has
//! one store, and one process at a time may open it. All writes are atomic batches of seven
//! operations, each with the revision that its caller has loaded.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), quire_events::persistence::Error> {
//! use quire_events::persistence::{MemoryProvider, Operation, Provider as _};
//!
//! let store = MemoryProvider::default().open("bank").await?;
//! let account = store.load_aggregate_meta_data("accounts", "alice").await?;
//! store.persist(Operation::save_aggregate(account.clone()).into()).await?;
//!
//! // The revision is outdated now.
//! let again = store.persist(Operation::save_aggregate(account).into()).await;
//! assert!(again.is_err_and(|error| error.is_conflict()));
//! store.close().await
//! # }
//! ```
//!
//! | file | content |
//! |---|---|
//! | `envelope`, `data` | what a store holds |
//! | `operation`, `batch`, `error` | writes, their checks, and their errors |
//! | `store`, `set` | the traits of providers and stores; [`DataStoreSet`] |
//! | `key_value` | a store on ordered keys, for `memory` and `redb` |
//! | [`sql`] | a store on a [`Database`](crate::db::Database) |
//! | [`provider_tests`] | the cases that every provider must pass |
//!
//! *Invariant*: operations take effect in the order of their batch. The first one that fails is the
//! cause, and undoes all others. This is the same in every provider.

mod batch;
mod data;
mod envelope;
mod error;
mod key_value;
mod memory;
mod operation;
pub mod provider_tests;
#[cfg(feature = "redb")]
mod redb;
mod set;
pub mod sql;
mod store;

#[cfg(feature = "redb")]
pub use self::redb::RedbProvider;
pub use crate::payload::Packet;
pub use batch::Batch;
pub use data::{AggregateMetaData, BatchResult, Event, ProcessInstance, QueueMessage};
pub use envelope::{Envelope, Identity};
pub use error::Error;
pub use memory::MemoryProvider;
pub use operation::{
    AsyncOperationVisitor, Operation, OperationVisitor, RemoveProcessInstance, RemoveQueueMessage,
    SaveAggregateMetaData, SaveEvent, SaveOffset, SaveProcessInstance, SaveQueueMessage,
};
pub use set::DataStoreSet;
pub use sql::SqlProvider;
pub use store::{
    AggregateRepository, DataStore, EventRepository, EventResult, OffsetRepository, Persister,
    ProcessRepository, Provider, QueueRepository,
};
