//! Store of one node: the Raft log on disk ([`log`]), and the versioned pages that its entries
//! change ([`pages`]).
//!
//! The two only share a disk. Neither knows SQLite or Raft.

#![warn(unreachable_pub)]

pub mod log;
pub mod pages;
