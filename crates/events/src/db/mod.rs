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

#[cfg(feature = "cluster")]
mod cluster;
mod database;
mod dialect;
mod error;
#[cfg(feature = "mysql")]
mod mysql;
mod options;
#[cfg(any(feature = "mysql", feature = "postgres", feature = "sqlite"))]
mod pool;
#[cfg(any(feature = "mysql", feature = "postgres", feature = "sqlite"))]
mod pooled;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "postgres-tls")]
mod postgres_tls;
mod retry;
#[cfg(feature = "sqlite")]
mod sqlite;
mod statement;
#[cfg(any(feature = "mysql-tls", feature = "postgres-tls"))]
mod tls;
pub(crate) mod transaction;
mod tx;
mod url;
mod value;
mod watch;

#[cfg(feature = "cluster")]
pub use cluster::Cluster;
pub use database::{Begun, Database, Status, WriteId};
pub use dialect::Dialect;
pub use error::DbError;
#[cfg(feature = "mysql")]
pub use mysql::mysql;
pub use options::PoolOptions;
#[cfg(feature = "postgres")]
pub use postgres::postgres;
pub use quire_base::{Fate, ReadLevel};
pub use retry::Retries;
#[cfg(feature = "sqlite")]
pub use sqlite::sqlite;
pub use statement::{Batch, Done, Statement};
pub use transaction::transaction;
pub use tx::{Access, EngineTx, Tx};
pub use url::connect;
pub use value::{FromValue, Row, Value};
pub use watch::{Signals, Watch};
