//! Data stores on a [`Database`](crate::db::Database): a cluster, an SQLite file, PostgreSQL or
//! MariaDB. A store's lock is a lease, its events are a log, and its offsets are checkpoints.
//!
//! | file | content |
//! |---|---|
//! | `driver` | the SQL, in six traits |
//! | `plan` | an operation as statements |
//! | `writer` | batches as one transaction |
//! | `store` | the data store |
//! | `provider` | [`SqlProvider`] |
//!
//! *Invariant*: the first statement of every write checks the lock's fencing token. So an owner
//! that was paused cannot commit after another has taken over.

mod driver;
mod plan;
mod provider;
mod store;
mod writer;

pub use driver::{
    AggregateDriver, Driver, EventDriver, LockDriver, OffsetDriver, ProcessDriver, QueueDriver,
};
pub use provider::SqlProvider;
