//! A node may exit, fail to start or find damage only after a disk error or a full disk. A power
//! cut must cause none of these. A node may also exit because the gate refuses its schema.

use quire_base::NodeId;

use super::{Invariant, Look};
use crate::check::Violation;

/// Beginning of the message with which the gate refuses a node's schema.
pub const REFUSED: &str = "schema version mismatch";

pub struct Ends;

impl Invariant for Ends {
    fn name(&self) -> &'static str {
        "a node ends or a copy is damaged only after a disk fault"
    }

    fn look(&mut self, look: &Look<'_>) -> Result<(), Violation> {
        for place in look.places.iter().filter(|place| !place.is_struck()) {
            let node = place.node();
            if let Some(why) = place.ended() {
                check(node, place.schema().is_some(), &why)?;
            }
            let Some(member) = place.member() else { continue };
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
