//! The clients' operations on registers (rows that each hold one value) are linearizable.

use std::rc::Rc;

use super::Invariant;
use crate::check::{Violation, register};
use crate::sim::load::Histories;
use crate::sim::machine::SimMachine;

pub struct Registers;

impl Invariant for Registers {
    fn name(&self) -> &'static str {
        "registers are linearizable"
    }

    fn end(&mut self, _: &[Rc<SimMachine>], histories: &Histories) -> Result<(), Violation> {
        register::check(&histories.registers)
    }
}
