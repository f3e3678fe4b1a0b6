//! One interface, [`Database`], over four engines. Each engine is a feature of the crate.
//!
//! | engine | made by | watches |
//! |---|---|---|
//! | Quire, also an embedded node | `Cluster::new` | the leader reports each commit |
//! | SQLite file | `sqlite` | at once within a handle; polls for other processes |
//! | PostgreSQL | `postgres` | LISTEN and NOTIFY; polls behind a pooler |
//! | MariaDB, MySQL | `mysql` | at once within a handle; polls for other processes |
//!
//! [`connect`] chooses by a URL. On all engines, SQL names its parameters `?1`, `?2` and so on.
//!
//! *Invariant*: a write with an id is committed at most once, and a repeat gets the first answer.

mod database;
mod dialect;
mod engines;
mod error;
mod options;
mod retry;
mod statement;
pub(crate) mod transaction;
mod tx;
mod url;
mod value;
mod watch;

pub use database::{Begun, Database, Status, WriteId};
pub use dialect::Dialect;
#[cfg(feature = "cluster")]
pub use engines::cluster::Cluster;
#[cfg(feature = "mysql")]
pub use engines::mysql::mysql;
#[cfg(feature = "postgres")]
pub use engines::postgres::postgres;
#[cfg(feature = "sqlite")]
pub use engines::sqlite::sqlite;
pub use error::DbError;
pub use options::PoolOptions;
pub use quire_base::{Fate, ReadLevel};
pub use retry::Retries;
pub use statement::{Batch, Done, Statement};
pub use transaction::transaction;
pub use tx::{Access, EngineTx, Tx};
pub use url::connect;
pub use value::{FromValue, Row, Value};
pub use watch::{Signals, Watch};
