//! Data stores on a [`Database`](crate::db::Database): a cluster, an SQLite file, PostgreSQL or
//! MariaDB. A store's lock is a lease, its events are a log, and its offsets are checkpoints.
//!
//! | file | content |
//! |---|---|
//! | `driver` | the SQL of the six concerns |
//! | `plan` | a batch of operations as a batch of statements |
//! | `store` | the data store |
//! | `provider` | [`SqlProvider`] |
//!
//! *Invariant*: the first statement of every batch checks the lock's fence. So an owner that was
//! paused cannot commit after another has taken over.

mod driver;
mod plan;
mod provider;
mod store;

pub use driver::{
    AggregateDriver, Driver, EventDriver, LockDriver, OffsetDriver, ProcessDriver, QueueDriver,
};
pub use provider::SqlProvider;
