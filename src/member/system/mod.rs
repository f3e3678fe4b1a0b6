//! SQL that the node runs for itself. It uses a member and its sessions as a client does.

pub(crate) mod builds;
pub(crate) mod losses;
mod recording;
