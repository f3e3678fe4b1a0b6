//! Commands that inspect a cluster, and change its members.

pub(super) mod digest;
pub(super) mod health;
pub mod members;
mod roles;
pub(super) mod sessions;
pub(super) mod statements;
pub(super) mod top;
