//! Quire: replicated SQLite. Three or more nodes hold the same SQLite databases. Write transactions
//! run on real SQLite at the leader, on a virtual file system. Raft replicates the bytes of the
//! pages that they change: *the Raft log is the write-ahead log*.
//!
//! This crate is the node. It uses the crates `quire-base`, `quire-config`, `quire-disk`, `quire-store`
//! (log and pages), [`client`] and [`schema`]. None of them depends on this crate.
//!
//! `driver` and `cluster` are the names of [`client`] and [`schema`] in version 0.1.
//!
//! A module uses only modules above it in this list:
//!
//! | module | content |
//! |---|---|
//! | [`metrics`] | counters, gauges and histograms for Prometheus |
//! | [`tls`] | certificates and TLS, for clients and peers |
//! | [`sqlite`] | SQLite over the page store |
//! | [`raft`] | openraft adapters, no policy and no SQL |
//! | [`member`] | one member: writes, reads, leadership, membership |
//! | [`backup`] | backup files, their places, and their schedules |
//! | [`access`] | users, tokens and roles |
//! | [`server`] | listener, sessions, connections of clients and peers, HTTP |
//! | [`node`] | assembly of a running node |
//! | [`cli`] | subcommands of `quire` |

#![warn(unreachable_pub)]
#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod access;
pub mod backup;
#[allow(clippy::disallowed_methods, reason = "a command works on the files that its user names")]
pub mod cli;
mod console;
pub mod member;
pub mod metrics;
pub mod node;
pub mod raft;
pub mod server;
pub mod sqlite;
#[allow(clippy::disallowed_methods, reason = "certificates and secrets are outside of the data")]
pub mod tls;

pub use quire_base::codec;
pub use quire_client as client;
pub use quire_client as driver;
pub use quire_client::{params, wire};
pub use quire_schema as cluster;
pub use quire_schema as schema;

/// The crate `quire-base`, with the paths of version 0.1.
pub mod base {
    pub use quire_base::{self as exec, self as ids, *};

    pub mod quorum {
        pub use quire_base::quorum::{Reachability as Voice, *};
    }
}

/// The crate `quire-disk`, with the paths of version 0.1.
pub mod disk {
    pub use quire_disk::{self as real, *};
}

/// The log of the crate `quire-store`, with the names of version 0.1.
pub mod log {
    pub use quire_store::log::{ReadOnlyLog as Look, *};
}

/// The pages of the crate `quire-store`, with the paths of version 0.1.
pub mod pages {
    pub use quire_store::pages::{
        self as catalog, self as delta, self as encoded, self as incoming, self as page,
        self as store, self as view, *,
    };
}
