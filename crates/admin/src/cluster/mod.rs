//! Commands that inspect a cluster, and change its members and users.

pub(super) mod digest;
pub(super) mod health;
pub mod members;
mod name;
mod roles;
pub(super) mod sessions;
pub(super) mod top;
pub mod users;
