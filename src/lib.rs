//! Quire: replicated SQLite. Three or more nodes hold the same SQLite databases. Write transactions
//! run on real SQLite at the leader, on a virtual file system. Raft replicates the bytes of the
//! pages that they change: *the Raft log is the write-ahead log*.
//!
//! This crate is the node. An application embeds one with [`node::Node`], and uses it through
//! [`client`] and [`schema`].

// Each module uses only those above it in the table of ARCHITECTURE.md.

#![warn(unreachable_pub)]
#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod access;
mod backup;
#[allow(clippy::disallowed_methods, reason = "a command works on the files that its user names")]
mod cli;
mod console;
#[doc(hidden)]
pub mod internal;
mod member;
mod metrics;
pub mod node;
mod raft;
mod server;
mod sqlite;
#[allow(clippy::disallowed_methods, reason = "certificates and secrets are outside of the data")]
mod tls;

pub use quire_client as client;
pub use quire_schema as schema;
