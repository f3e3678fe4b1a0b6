//! Administrative operations that the protocols share.

pub(super) mod databases;
pub(super) mod schema;
