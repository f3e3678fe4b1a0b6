//! Store of one node: the Raft log on disk ([`log`]), and the versioned pages that its entries
//! change ([`pages`]).
//!
//! The two share only a disk and the type [`log::LogId`]. Neither calls SQLite or Raft.

#![warn(unreachable_pub)]
#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod log;
pub mod pages;
