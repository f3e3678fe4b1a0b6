//! Commands that manage databases, and copy them into and out of a cluster.

pub(super) mod backup;
pub(super) mod database;
pub(super) mod dump;
pub(super) mod import;
pub(super) mod projections;
pub(super) mod restore;
pub(super) mod salvage;
pub(super) mod schema;
