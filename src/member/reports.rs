//! What a member has heard of the other members' builds. `builds.rs` fills and reads it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use quire_base::{DatabaseName, NodeId};

#[derive(Default)]
pub(super) struct Builds {
    pub reports: Mutex<Reports>,
    /// Wakes the task that judges the reports.
    pub reported: Notify,
}

/// Reports of the members without the hook, each with its time on the monotonic clock.
#[derive(Default)]
pub(super) struct Reports(pub BTreeMap<NodeId, (Option<DatabaseName>, Duration)>);
