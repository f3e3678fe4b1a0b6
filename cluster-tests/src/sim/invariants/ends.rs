//! A node may exit, fail to start or find damage only after a disk error or a full disk. A power
//! cut must cause none of these. A node may also exit because the gate refuses its schema.

use quire_base::NodeId;

use super::{ClusterView, Invariant};
use crate::check::Violation;

/// Beginning of the message with which the gate refuses a node's schema.
pub const REFUSED: &str = "schema version mismatch";

pub struct Ends;

impl Invariant for Ends {
    fn name(&self) -> &'static str {
        "a node ends or a copy is damaged only after a disk fault"
    }

    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        for machine in look.machines.iter().filter(|machine| !machine.is_struck()) {
            let node = machine.node();
            if let Some(why) = machine.ended() {
                check(node, machine.schema().is_some(), &why)?;
            }
            let Some(member) = machine.member() else { continue };
            for store in member.catalog().all() {
                if let Some(what) = store.damage() {
                    let name = store.name();
                    return Err(Violation(format!("node {node}, database {name}: {what}")));
                }
            }
        }
        Ok(())
    }
}

/// Checks the exit reason of a node that had no disk fault.
pub fn check(node: NodeId, gated: bool, why: &str) -> Result<(), Violation> {
    match gated && why.starts_with(REFUSED) {
        true => Ok(()),
        false => Err(Violation(format!("node {node} has ended: {why}"))),
    }
}
