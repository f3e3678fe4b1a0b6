//! The properties that every simulation must keep, during the run and at its end. Each property has
//! its own file.

pub mod bank;
pub mod committed;
pub mod ends;
pub mod gate;
pub mod identical;
pub mod lists;
pub mod membership;
pub mod once;
pub mod one_leader;
pub mod registers;
pub mod set;
pub mod uncommitted;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quire::internal::member::Member;

use super::load::Histories;
use super::machine::SimMachine;
use crate::check::Violation;

/// State of the simulation between two steps.
pub struct ClusterView<'a> {
    pub now: Duration,
    pub machines: &'a [Rc<SimMachine>],
    pub running: Vec<Arc<Member>>,
}

pub trait Invariant {
    fn name(&self) -> &'static str;

    /// Checks the running nodes between two steps.
    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        let _ = look;
        Ok(())
    }

    /// Checks the final state: all nodes run and agree, and all clients have ended.
    fn end(&mut self, machines: &[Rc<SimMachine>], histories: &Histories) -> Result<(), Violation> {
        let _ = (machines, histories);
        Ok(())
    }
}

pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(one_leader::OneLeader::default()),
        Box::new(committed::Committed::default()),
        Box::new(identical::Identical::default()),
        Box::new(registers::Registers),
        Box::new(lists::Lists),
        Box::new(bank::Bank),
        Box::new(set::Set),
        Box::new(once::Once),
        Box::new(uncommitted::Uncommitted),
        Box::new(gate::Gate::default()),
        Box::new(ends::Ends),
        Box::new(membership::Membership::default()),
    ]
}
