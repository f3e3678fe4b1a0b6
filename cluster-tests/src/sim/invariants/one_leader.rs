//! Each term has at most one leader.

use std::collections::BTreeMap;

use quire_base::NodeId;

use super::{ClusterView, Invariant};
use crate::check::Violation;

/// First leader that was seen in each term.
#[derive(Default)]
pub struct OneLeader(BTreeMap<u64, NodeId>);

impl Invariant for OneLeader {
    fn name(&self) -> &'static str {
        "one leader a term"
    }

    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        for member in &look.running {
            if let Some(term) = member.core().leads_in() {
                self.leads(term, member.id())?;
            }
        }
        Ok(())
    }
}

impl OneLeader {
    pub fn leads(&mut self, term: u64, node: NodeId) -> Result<(), Violation> {
        let first = *self.0.entry(term).or_insert(node);
        match first == node {
            true => Ok(()),
            false => Err(Violation(format!("nodes {first} and {node} both led term {term}"))),
        }
    }
}
