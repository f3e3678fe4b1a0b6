//! Sessions, databases and membership on a running cluster.

pub mod concurrency;
pub mod damage;
pub mod databases;
pub mod large;
pub mod levels;
pub mod membership;
pub mod once;
pub mod voters;
