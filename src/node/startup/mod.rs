//! Steps of a start: the node checks its directory and its identity, opens its log, and founds or
//! joins a cluster.

pub(super) mod checks;
pub(super) mod founding;
pub(crate) mod identity;
pub(super) mod log_repair;
pub(super) mod moves;
pub(super) mod other_clusters;
pub(super) mod registration;
pub(super) mod search;
pub(super) mod stamp;
pub(super) mod unverified_copy;
