//! No reader on any member sees uncommitted data. The clients only add elements to their set. So
//! each element that a reader saw must also be in the last read of the set.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::Invariant;
use crate::check::{SetOp, Violation};
use crate::sim::load::Histories;
use crate::sim::machine::SimMachine;

pub struct Uncommitted;

impl Invariant for Uncommitted {
    fn name(&self) -> &'static str {
        "no reader sees what is not committed"
    }

    fn end(&mut self, _: &[Rc<SimMachine>], histories: &Histories) -> Result<(), Violation> {
        let last = histories.set.iter().rev().find_map(|event| match &event.op {
            SetOp::Read { elements } => Some(elements.iter().copied().collect::<BTreeSet<i64>>()),
            SetOp::Add { .. } => None,
        });
        let gone: Vec<i64> =
            histories.seen.difference(&last.unwrap_or_default()).copied().collect();
        match gone.is_empty() {
            true => Ok(()),
            false => Err(Violation(format!("seen by a reader, and gone at the end: {gone:?}"))),
        }
    }
}
