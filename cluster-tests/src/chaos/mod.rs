//! Chaos tests: real node processes run under faults. The history of a run lists all operations of
//! the clients, with their answers. The checkers of `crate::check` verify that this history meets
//! Quire's guarantees.
//!
//! | module | content |
//! |---|---|
//! | [`relay`] | the network between nodes, and its faults |
//! | [`machines`] | slow disks and slow name servers |
//! | [`nemesis`] | the kinds of faults |
//! | [`workload`] | the operations of clients |
//! | [`clients`] | clients in Go and Python |
//! | [`ledger`] | the answers that clients got |
//! | [`mod@run`] | a whole run, and its report |
//! | [`failover`] | the time without writes after a leader stops |
//! | [`hostile`] | clients that try to exhaust resources |
//! | [`files`] | damaged files of stopped nodes |
//!
//! *Invariant*: under a fault, an operation may fail or have an unknown outcome. The history must
//! still pass the checkers.

pub mod clients;
pub mod failover;
pub mod files;
pub mod hostile;
pub mod ledger;
pub mod machines;
pub mod nemesis;
pub mod relay;
pub mod run;
pub mod workload;

use quire_base::{Randomness, SplitMix};

pub use nemesis::Nemesis;
pub use run::{Plan, Report, Work, run};

/// Random numbers from a seed.
pub struct Chance(SplitMix);

impl Chance {
    pub fn new(seed: u64) -> Chance {
        Chance(SplitMix::new(seed))
    }

    /// Returns a number below `end`, or 0 if `end` is 0.
    pub fn below(&self, end: u64) -> u64 {
        self.0.next_u64() % end.max(1)
    }

    /// Returns true once in `times` calls on average.
    pub fn one_in(&self, times: u64) -> bool {
        self.below(times) == 0
    }

    pub fn pick<'a, T>(&self, of: &'a [T]) -> Option<&'a T> {
        of.get(usize::try_from(self.below(of.len() as u64)).unwrap_or(0))
    }
}
