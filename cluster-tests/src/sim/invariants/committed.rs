//! A committed entry is never lost or replaced. All nodes apply the same entry at an index, with
//! the same term. A node that takes writes has applied all committed entries.

use std::collections::BTreeMap;

use quire_base::NodeId;

use super::{ClusterView, Invariant};
use crate::check::Violation;

/// Applied entries, as seen on the nodes.
#[derive(Default)]
pub struct Committed {
    /// Term of each index, and the first node that applied it.
    entries: BTreeMap<u64, (u64, NodeId)>,
    /// Last term in which each node took writes.
    open: BTreeMap<NodeId, u64>,
    /// Highest index that any node had applied at the previous check.
    pub before: u64,
}

impl Invariant for Committed {
    fn name(&self) -> &'static str {
        "what was committed is never lost"
    }

    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        let mut most = self.before;
        for member in &look.running {
            let (_, applied) = member.core().progress();
            let Some(applied) = applied else { continue };
            self.applied(member.id(), applied.term, applied.index)?;
            most = most.max(applied.index);
            if let Ok(term) = member.leading_term() {
                self.takes_writes(member.id(), term, applied.index)?;
            }
        }
        self.before = most;
        Ok(())
    }
}

impl Committed {
    pub fn applied(&mut self, node: NodeId, term: u64, index: u64) -> Result<(), Violation> {
        let (first, on) = *self.entries.entry(index).or_insert((term, node));
        match first == term {
            true => Ok(()),
            false => Err(Violation(format!(
                "entry {index} is of term {first} on node {on} and of term {term} on node {node}"
            ))),
        }
    }

    /// Checks a node that takes writes in `term` and has applied the entries up to `index`.
    pub fn takes_writes(&mut self, node: NodeId, term: u64, index: u64) -> Result<(), Violation> {
        if self.open.insert(node, term) != Some(term) && index < self.before {
            return Err(Violation(format!(
                "node {node} takes writes in term {term} having applied {index} entries; {} were \
                 committed before",
                self.before
            )));
        }
        Ok(())
    }
}
