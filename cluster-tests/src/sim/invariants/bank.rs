//! Transfers neither create nor lose money.

use std::rc::Rc;

use super::Invariant;
use crate::check::Violation;
use crate::check::bank::{self, Rules};
use crate::sim::load::{ACCOUNTS, BALANCE, Histories};
use crate::sim::machine::SimMachine;

pub struct Bank;

impl Invariant for Bank {
    fn name(&self) -> &'static str {
        "no money is made or lost"
    }

    fn end(&mut self, _: &[Rc<SimMachine>], histories: &Histories) -> Result<(), Violation> {
        let rules = Rules { start: vec![BALANCE; ACCOUNTS as usize], may_overdraw: false };
        bank::check(&rules, &histories.bank)?.suffices()
    }
}
