//! Handles lost data and lost quorums. `offline` and `salvage` work on the directory of a stopped
//! node. The other modules run in the node.

pub(super) mod ended;
pub(super) mod losses;
pub mod offline;
pub mod salvage;
pub(super) mod silence;
