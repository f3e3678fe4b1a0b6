//! States for operators: of this node's gate ([`Gate`]), and of every node ([`NodeStatus`]).
//!
//! *Invariant*: this module does no I/O. The documentation and the tests quote the messages in this
//! file, so change them together.

use std::cmp::Ordering;
use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::level::Level;
use crate::error::Error;
use crate::nodes::NodeRow;

/// State of this node's gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The gate has not finished its first check of the nodes' schema levels.
    Starting,
    /// This node has been changing the schema since this instant.
    Migrating(Instant),
    /// The gate is open.
    Ready,
    /// This many nodes have a lower level.
    Waiting(usize),
    /// This node has a lower level than another.
    Behind,
    /// This node's level and another node's are incomparable: neither equal, higher nor lower.
    Inconsistent,
    /// The gate's check failed with another error. The field is the error's text.
    Failed(String),
}

impl Gate {
    pub(crate) fn of_error(error: &Error) -> Gate {
        match error.root() {
            Error::NodeBehind => Gate::Behind,
            Error::Inconsistent => Gate::Inconsistent,
            _ => Gate::Failed(error.to_string()),
        }
    }
}

impl fmt::Display for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Gate::Starting => f.write_str("Database is still starting"),
            Gate::Migrating(_) => f.write_str("Database is being migrated by this node"),
            Gate::Ready => f.write_str("Database is online"),
            Gate::Waiting(behind) => write!(
                f,
                "Database is waiting for an upgrade: {behind} cluster members have not yet \
                 received the update"
            ),
            Gate::Behind => write!(f, "Database is not ready yet: {}", Error::NodeBehind),
            Gate::Inconsistent => write!(f, "Database is not ready yet: {}", Error::Inconsistent),
            Gate::Failed(why) => write!(f, "Database is not ready yet: {why}"),
        }
    }
}

/// Status of one node in a list of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeStatus {
    /// The node works.
    Online,
    /// The node has been changing the schema for this long.
    Migrating(Duration),
    /// The last heartbeat is this old.
    Offline(Duration),
    /// The node waits, because another node has a lower level.
    Blocked,
    /// The node is online, and another node has a higher level.
    NeedsUpgrade,
    /// The node's level and another node's are incomparable: neither equal, higher nor lower.
    Broken,
}

impl fmt::Display for NodeStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NodeStatus::Online => "Online",
            NodeStatus::Migrating(_) => "Migrating",
            NodeStatus::Offline(_) => "Offline",
            NodeStatus::Blocked => "Blocked",
            NodeStatus::NeedsUpgrade => "Needs upgrade",
            NodeStatus::Broken => "Broken",
        })
    }
}

impl NodeStatus {
    /// Returns the status as a phrase.
    pub fn message(&self) -> String {
        match self {
            NodeStatus::Online => "fully operational".to_owned(),
            NodeStatus::Migrating(time) => format!("migrates the schema, for {} s", time.as_secs()),
            NodeStatus::Offline(age) => {
                format!("no heartbeat since {}", humantime::format_duration(*age))
            }
            NodeStatus::Blocked => "waiting for other nodes to be upgraded".to_owned(),
            NodeStatus::NeedsUpgrade => "runs an older version than other nodes".to_owned(),
            NodeStatus::Broken => "inconsistent version".to_owned(),
        }
    }

    /// Returns the status of each node, in the order of `nodes`. `now` is in seconds since 1970.
    pub fn of(nodes: &[NodeRow], now: i64, offline_after: Duration) -> Vec<NodeStatus> {
        let levels: Vec<Level> = nodes.iter().map(|node| node.level.clone()).collect();
        let status = |node: &NodeRow| {
            NodeStatus::offline(node, now, offline_after)
                .unwrap_or_else(|| NodeStatus::among(&node.level, &levels))
        };
        nodes.iter().map(status).collect()
    }

    pub(crate) fn offline(node: &NodeRow, now: i64, after: Duration) -> Option<NodeStatus> {
        let age = u64::try_from(now.saturating_sub(node.heartbeat)).unwrap_or(0);
        node.is_offline(now, after).then_some(NodeStatus::Offline(Duration::from_secs(age)))
    }

    /// Returns the status of a running node with the level `own`.
    pub(crate) fn among(own: &Level, all: &[Level]) -> NodeStatus {
        let orders: Vec<Option<Ordering>> = all.iter().map(|other| own.compare(other)).collect();
        if orders.contains(&None) {
            NodeStatus::Broken
        } else if orders.contains(&Some(Ordering::Greater)) {
            NodeStatus::Blocked
        } else if orders.contains(&Some(Ordering::Less)) {
            NodeStatus::NeedsUpgrade
        } else {
            NodeStatus::Online
        }
    }
}
