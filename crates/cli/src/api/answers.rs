//! The answers of the HTTP routes that commands read. The node writes the same types.
//!
//! *Invariant*: a reader ignores unknown keys. Only a key that came after 0.17 has a default.

mod access;
mod archives;
mod cluster;
mod databases;

pub use access::*;
pub use archives::*;
pub use cluster::*;
pub use databases::*;
