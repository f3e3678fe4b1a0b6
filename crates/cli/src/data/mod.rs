//! Commands that copy rows into and out of a cluster.

pub(super) mod export;
pub(crate) mod import;
pub(crate) mod sql_dump;
