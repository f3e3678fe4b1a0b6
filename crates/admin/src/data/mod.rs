//! Commands that manage databases, their backups, their schemas and their events.

pub(super) mod backup;
pub(super) mod concurrent;
pub mod database;
pub(super) mod dump;
pub mod erasures;
pub(super) mod events;
pub mod history;
pub mod keys;
pub(super) mod leases;
pub(super) mod migrate;
pub(super) mod projections;
pub(super) mod replicas;
pub(super) mod restore;
pub(super) mod schema;
mod statuses;
pub mod upload;

/// Adds the SQL functions of a node to a connection.
pub type Functions = fn(&rusqlite::Connection) -> rusqlite::Result<()>;
