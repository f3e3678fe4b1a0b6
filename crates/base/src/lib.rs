//! Basics that all other crates use: ids, limits, clock, randomness, threads, and the classes of
//! errors ([`Fate`]).
//!
//! Reads no files but a user's [`text`], uses no sockets, and knows neither SQLite nor Raft.
//!
//! *Invariant*: a node gets its clock, randomness and threads from this crate. Tests and
//! simulations pass in their own `Env`.
//!
//! The feature `node` adds the parts that only a node needs: `Env`, threads, and the memory budget
//! for clients.

#![warn(unreachable_pub)]

pub mod address;
pub mod codec;
#[cfg(feature = "node")]
mod end;
#[cfg(feature = "node")]
mod env;
#[cfg(feature = "node")]
mod exec;
mod ids;
mod level;
pub mod limits;
#[cfg(feature = "node")]
pub mod memory;
#[cfg(feature = "node")]
pub mod owners;
mod permission;
pub mod phrases;
pub mod planted;
pub mod quorum;
mod sets;
pub mod sql;
pub mod sqlite_file;
pub mod text;
#[cfg(feature = "node")]
pub mod threads;
#[cfg(feature = "node")]
pub mod wake_pipe;
#[cfg(feature = "node")]
pub mod wake_self;

use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

#[cfg(feature = "node")]
pub use end::NodeEnd;
#[cfg(feature = "node")]
pub use env::{Clock, Env};
#[cfg(feature = "node")]
pub use exec::{Executor, Lane, Worker};
pub use ids::{DatabaseId, DatabaseName, DeltaId, MemberInfo, NodeId, RequestId, Role};
pub use level::{Freshness, ReadLevel};
#[cfg(feature = "node")]
pub use memory::Memory;
pub use permission::Permission;
pub use sets::{DatabaseSet, InvalidDatabaseSet};

/// Class of an error, which says what the caller can do. Each layer's error type returns its class
/// from `fate()`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The same request may succeed here a little later (busy, snapshot too old).
    RetryHere,
    /// The request was certainly not executed. Another node, the leader, can serve it.
    RetryElsewhere,
    /// The request is wrong or refused. Repeating it changes nothing.
    Reject,
    /// The request may or may not have been executed.
    OutcomeUnknown,
    /// This node must stop.
    Fatal,
}

/// Source of random numbers. Not for secrets.
pub trait Randomness: Send + Sync + 'static {
    fn next_u64(&self) -> u64;
}

/// Small seeded generator (SplitMix64) for ids and jitter. The same seed gives the same numbers.
pub struct SplitMix {
    state: AtomicU64,
}

impl SplitMix {
    pub fn new(seed: u64) -> SplitMix {
        SplitMix { state: AtomicU64::new(seed) }
    }

    /// Generator with a seed from the operating system.
    pub fn from_system() -> SplitMix {
        // RandomState gets its seed from the operating system, once per thread.
        SplitMix::new(RandomState::new().hash_one(std::process::id()))
    }
}

impl Randomness for SplitMix {
    fn next_u64(&self) -> u64 {
        let step = 0x9E37_79B9_7F4A_7C15_u64;
        let mut z = self.state.fetch_add(step, Ordering::Relaxed).wrapping_add(step);
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }
}

/// Returns `time` in whole milliseconds, at most `u64::MAX`.
pub fn millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
