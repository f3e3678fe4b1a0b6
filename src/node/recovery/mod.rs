//! Handles lost data and lost quorums. `offline`, `reconfigure` and `salvage` work on the directory
//! of a stopped node. The other modules run in the node.

pub(super) mod ended;
pub(super) mod losses;
pub(crate) mod offline;
pub(super) mod reconfigure;
pub(super) mod recovering;
pub(crate) mod salvage;
