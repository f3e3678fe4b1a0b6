//! The table that the clients use as a set holds the elements that they added, and nothing else.

use std::rc::Rc;

use super::Invariant;
use crate::check::{Violation, set};
use crate::sim::load::Histories;
use crate::sim::machine::SimMachine;

pub struct Set;

impl Invariant for Set {
    fn name(&self) -> &'static str {
        "what was added is in the set"
    }

    fn end(&mut self, _: &[Rc<SimMachine>], histories: &Histories) -> Result<(), Violation> {
        set::check(&histories.set)
    }
}
