//! Commands that manage databases and their schemas, and copy rows into and out of them.

pub(crate) mod concurrent;
mod copy;
pub mod database;
pub(crate) mod dump;
pub(crate) mod export;
pub mod files;
pub(crate) mod import;
pub(crate) mod migrate;
pub(crate) mod readable;
pub(crate) mod reads;
pub(crate) mod replicas;
pub mod schema;
pub mod sets;
pub(crate) mod settings;
pub(crate) mod sql_dump;
pub(crate) mod supervised;
pub mod upload;

/// Adds the SQL functions of a node to a connection.
pub type Functions = fn(&rusqlite::Connection) -> rusqlite::Result<()>;
