//! SQL behaves as in SQLite, also with the bundled version.

pub mod bundled;
pub mod sql;
