//! Consensus: adapters around openraft. This module decides no policy and knows no SQL.
//!
//! | module | content |
//! |---|---|
//! | [`types`] | openraft's types under short names; conversions to the log's types |
//! | [`command`] | commands of log entries, in bytes |
//! | [`core`] | interface of the running openraft instance for the rest of the node |
//! | [`changes`] | changes of the membership |
//! | [`machine`] | state machine |
//! | [`config`] | openraft's settings and its timing |
//! | [`lease`] | keeps a restarted node out of elections until leases that it granted expire |
//! | [`terms`] | confirms leadership for reads, by asking voters for their term |
//! | [`promises`] | promises of members, and silent members |
//! | [`trust`] | rules for a node that may run on an older copy of its directory |
//! | [`history`] | finds a member with committed entries that the leader lacks |
//! | [`reversion`] | drops late answers of a peer that has lost entries |
//! | [`clusters`] | contacts with other clusters, after a recovery or a second founding |
//! | [`log_store`] | openraft's log storage over the log on disk |
//! | [`network`] | openraft's network: requests to peers |
//! | [`peers`] | answers to requests of peers |
//! | [`snapshot`] | interface between the state machine and the transfer of a snapshot |
//! | [`transfer`] | transfer of a snapshot over a connection |
//! | [`view`] | page store as source and sink of a snapshot |
//! | [`holds`] | log entries kept while a snapshot is transferred |
//! | [`append`], [`calls`] | clients that `network` uses for appends and for requests |
//! | [`connection`] | frames on a stream; handshake |
//! | [`frames`], [`messages`] | frames and their contents, in bytes |
//! | [`membership`], [`fields`] | membership in bytes; little-endian fields |
//!
//! *Invariant*: openraft's names appear in this module only. This module never accesses a file from
//! a thread of the asynchronous runtime.

pub(crate) mod append;
pub(crate) mod calls;
pub(crate) mod changes;
pub(crate) mod clusters;
pub mod command;
pub(crate) mod config;
pub mod connection;
pub(crate) mod core;
pub(crate) mod fields;
pub mod frames;
pub(crate) mod history;
pub(crate) mod holds;
pub(crate) mod lease;
pub(crate) mod log_store;
pub mod machine;
pub mod membership;
pub mod messages;
pub(crate) mod network;
pub(crate) mod peers;
pub mod promises;
pub(crate) mod reversion;
pub mod runtime;
pub(crate) mod snapshot;
pub(crate) mod terms;
pub(crate) mod transfer;
pub(crate) mod trust;
pub(crate) mod types;
pub(crate) mod view;

pub use self::changes::{ChangeFailure, ChangeTurn};
pub use self::core::{Core, CoreView, Raft, WriteFailure};
pub use types::{Command, Outcome};
#[cfg(test)]
mod tests;
