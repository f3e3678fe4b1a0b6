//! Consensus: adapters around openraft. This module decides no policy and knows no SQL.
//!
//! | module | content |
//! |---|---|
//! | `types` | openraft's types under short names; conversions to the log's types |
//! | `core` | interface of the running openraft instance for the rest of the node |
//! | `changes` | changes of the membership |
//! | `joint` | makes each change of the voters a joint one |
//! | [`machine`] | state machine |
//! | `config` | openraft's settings and its timing |
//! | `campaigns` | lets a campaign finish before the next one begins |
//! | `contact` | when a lease has lapsed, and when a node is cut off |
//! | `quiet` | a leader without a quorum stops sending, so that the others can elect |
//! | `lease` | keeps a restarted node out of elections until leases that it granted expire |
//! | [`high_water`] | what each voter has acknowledged; members that have forgotten some of it |
//! | `trust` | rules for a node that may run on an older copy of its directory |
//! | `divergence` | finds a member with committed entries that the leader lacks |
//! | [`runtime`] | openraft's async runtime: tokio, with random numbers that can be seeded |
//! | `log_store` | openraft's log storage over the log on disk |
//! | `codec` | commands, frames and messages in bytes |
//! | `transport` | connections, requests to peers, and answers to their requests |
//! | `snapshot` | copies of all databases for a follower that needs purged entries |
//!
//! *Invariant*: openraft's names appear in this module only. This module never accesses a file from
//! a thread of the asynchronous runtime.

mod campaigns;
pub(crate) mod changes;
mod codec;
pub(crate) mod config;
mod contact;
pub(crate) mod core;
pub(crate) mod divergence;
pub mod high_water;
mod joint;
pub(crate) mod lease;
pub(crate) mod log_store;
pub mod machine;
mod quiet;
pub mod runtime;
pub(crate) mod snapshot;
mod transport;
pub(crate) mod trust;
pub(crate) mod types;

pub(crate) use self::changes::ChangeFailure;
pub use self::changes::IfBusy;
pub use self::core::WriteFailure;
pub(crate) use self::core::{Core, CoreView, Raft};
pub use codec::{command, frames, membership, messages};
pub(crate) use snapshot::{holds, view};
pub use transport::connection;
pub use transport::names;
pub(crate) use transport::{calls, clusters, network, peers, terms};
pub(crate) use types::Command;
pub use types::CommandOutcome;
#[cfg(test)]
mod tests;
