//! Values that a member's tasks share with its requests. The modules `lead`, `keeper` and `entry`
//! change them.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tokio::sync::Notify;

use quire_base::{MemberInfo, NodeId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Id and address of the leader. This node names itself only while it accepts writes.
    pub leader: Option<(NodeId, String)>,
    /// Term in which this node may execute writes.
    pub open_term: Option<u64>,
    pub members: Vec<MemberInfo>,
}

#[derive(Default)]
pub(crate) struct Keeper {
    /// Members that have just joined, and may still need a promotion.
    pub joined: Mutex<BTreeSet<NodeId>>,
    /// Failure domain and weight that each member last reported. The values are kept while a member
    /// does not answer.
    pub described: Mutex<BTreeMap<NodeId, Traits>>,
    pub wake: Notify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Traits {
    pub failure_domain: u64,
    pub weight: u64,
}

pub(crate) enum Entry {
    /// Clients are admitted.
    Open,
    /// No client is admitted, for this reason.
    Shut(String),
}
