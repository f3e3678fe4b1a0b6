//! Raft's commands, frames and messages in bytes. docs/format.md has the layouts.

pub mod command;
pub(crate) mod fields;
pub mod frames;
pub mod membership;
pub mod messages;
