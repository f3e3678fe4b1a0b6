//! Commands that manage databases, and copy them into and out of a cluster.

pub mod database;
pub(super) mod dump;
pub mod erasures;
pub(super) mod events;
pub(super) mod export;
pub mod import;
pub(super) mod leases;
pub(super) mod migrate;
pub(super) mod projections;
pub(super) mod schema;
pub(crate) mod sql_dump;
