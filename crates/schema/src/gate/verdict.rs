//! Decides whether a node passes the gate, waits or fails.
//!
//! Schema levels are compared by what their builds can use. So an applied update with a
//! compatibility mark counts as if every build had it. A lower level makes the node wait. A higher
//! or an incomparable one is an error.
//!
//! *Invariant*: this module does no I/O. A node passes only if the build of every non-pending node
//! can use the updates that the node would apply.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::level::Level;
use crate::error::Error;
use crate::nodes::NodeRow;
use crate::schema::{AppliedUpdates, Schema};
use quire_base::planted::{Bug, planted};

/// What one transaction has read.
pub(super) struct GateSnapshot {
    pub(super) applied: AppliedUpdates,
    /// All rows, after this node has written its own.
    pub(super) rows: Vec<NodeRow>,
    /// Ids of the nodes that support compatible updates, and have published in this database.
    pub(super) published: BTreeSet<u64>,
    pub(super) arrival: GateArrival,
}

/// Whether this node is new, or has passed the gate before.
pub(super) enum GateArrival {
    Unregistered,
    /// It has never passed the gate.
    Joins,
    /// It has passed before, and its row had this level.
    Returns(Level),
}

impl GateSnapshot {
    /// Returns the nodes that this node must wait for. Without any, it may migrate and open.
    pub(super) fn awaited(&self, own: &Level, schema: &Schema) -> Result<Vec<&NodeRow>, Error> {
        if planted(Bug::GateOpensEarly) || self.allow_early_migration(own, schema) {
            return Ok(Vec::new());
        }

        let own = own.usable_on(&self.applied);
        let order = |row: &NodeRow| row.level.usable_on(&self.applied).compare(&own);
        if self.non_pending_rows().any(|row| order(row).is_none()) {
            return Err(Error::Inconsistent);
        }
        let has_newer = self.non_pending_rows().any(|row| order(row) == Some(Ordering::Greater));
        if has_newer && !self.allow_old_build(&own, schema) {
            return Err(Error::NodeBehind);
        }
        Ok(self.non_pending_rows().filter(|row| order(row) == Some(Ordering::Less)).collect())
    }

    /// Returns the rows that are not pending. A joining node serves nobody, so nobody waits for it.
    pub(super) fn non_pending_rows(&self) -> impl Iterator<Item = &NodeRow> {
        self.rows.iter().filter(|row| !row.pending)
    }

    /// True when this build differs from all others only by compatible updates. All must be in
    /// `published`: an older Quire could not start again after them.
    fn allow_early_migration(&self, own: &Level, schema: &Schema) -> bool {
        let after = self.applied.after(schema);
        let own = own.usable_on(&after);
        let is_level =
            |row: &NodeRow| row.level.usable_on(&after).compare(&own) == Some(Ordering::Equal);

        self.applied.lacks_only_compatible(schema)
            && self.rows.iter().all(|row| self.published.contains(&row.id))
            && self.non_pending_rows().all(is_level)
    }

    /// True when this node may serve beside newer ones: it needs no migration, and is not being
    /// upgraded. The newer ones cannot migrate past its row.
    fn allow_old_build(&self, own: &Level, schema: &Schema) -> bool {
        let is_not_upgrading = match &self.arrival {
            GateArrival::Unregistered => false,
            GateArrival::Joins => true,
            GateArrival::Returns(before) => {
                own.compare(&before.usable_on(&self.applied)).is_some_and(Ordering::is_le)
            }
        };
        let build = schema.versions();
        is_not_upgrading && self.applied.is_compatible_with(&build) && self.applied.contains(&build)
    }
}
