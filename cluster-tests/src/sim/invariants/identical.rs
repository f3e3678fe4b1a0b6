//! Replicas are byte-identical at equal versions.

use std::collections::BTreeMap;
use std::rc::Rc;

use quire_base::NodeId;

use super::{ClusterView, Invariant};
use crate::check::Violation;
use crate::sim::load::Histories;
use crate::sim::machine::SimMachine;

/// For each pair of database id and version: the first digest seen, and the node that had it.
#[derive(Default)]
pub struct Identical(BTreeMap<(u64, u64), (u128, NodeId)>);

impl Invariant for Identical {
    fn name(&self) -> &'static str {
        "replicas are identical"
    }

    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        for member in &look.running {
            for store in member.catalog().all() {
                let point = store.applied();
                self.has(member.id(), store.id(), point.version, point.digest)?;
            }
        }
        Ok(())
    }

    /// Reads every page and computes its hash again.
    fn end(&mut self, machines: &[Rc<SimMachine>], _: &Histories) -> Result<(), Violation> {
        for member in machines.iter().filter_map(|machine| machine.member()) {
            for store in member.catalog().all() {
                let damaged = |what: String| {
                    Violation(format!("node {}, database {}: {what}", member.id(), store.name()))
                };
                if let Some(what) = store.damage() {
                    return Err(damaged(what));
                }
                let point = store.verify().map_err(|error| damaged(error.to_string()))?;
                if point != store.applied() {
                    return Err(damaged("its pages do not have the digest that it tells".into()));
                }
            }
        }
        Ok(())
    }
}

impl Identical {
    pub fn has(
        &mut self,
        node: NodeId,
        database: u64,
        version: u64,
        digest: u128,
    ) -> Result<(), Violation> {
        let (first, on) = *self.0.entry((database, version)).or_insert((digest, node));
        match first == digest {
            true => Ok(()),
            false => Err(Violation(format!(
                "version {version} of database {database} has digest {first:032x} on node {on} and \
                 {digest:032x} on node {node}"
            ))),
        }
    }
}
