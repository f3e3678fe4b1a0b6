//! Commands that inspect a cluster and change its members.

pub(super) mod digest;
pub(super) mod health;
pub(super) mod members;
pub(super) mod recover;
pub(super) mod sessions;
pub(super) mod top;
