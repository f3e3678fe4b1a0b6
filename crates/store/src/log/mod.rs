//! Raft log on disk: one append-only stream of records in *segments* (preallocated files).
//!
//! This log is the only write-ahead log of the node. Its records are entries, votes, truncations,
//! purges and the committed index. Calls are queued. One thread (a *lane*) writes all queued
//! records as one *group*, syncs the group once, and then runs the [`LogCallback`] of each call.
//! `Ok` there means: this record *and every record before it* are durable.
//!
//! Written records are never overwritten. After a power cut the last group may be incomplete (a
//! "torn tail"). The torn tail is cut off, because no callback has reported its records as durable.
//! A bad record before later groups is damage: [`Log::open`] then fails. Each record has a hash of
//! itself and all records before it (the *hash chain*). [`repair`] replaces damaged records, for
//! example with entries from a peer. The chain must prove that the replacements are the original
//! records.
//!
//! After an error of a write or a sync, every later call fails, because the state of the disk is
//! unknown.
//!
//! The log does not know Raft or the meaning of entries, and does not decide when to purge.
//! `docs/format.md` describes the files byte by byte.
//!
//! *Invariant*: group n+1 is written only after group n is synced. No callback gets `Ok` before
//! the sync of its group.

mod end;
mod entry;
mod front;
mod index;
mod read_only;
mod record;
mod recover;
pub mod repair;
mod store;
mod writer;

#[cfg(test)]
mod tests;

pub use end::forget_end;
pub use entry::{Entry, EntryKind, LogCallback, LogError, LogId, LogState, Vote};
pub use read_only::ReadOnlyLog;
pub use recover::newer_format;
pub use store::{Log, LogMetrics, LogOptions};
