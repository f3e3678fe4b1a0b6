//! Tests nodes with power cuts, damaged bytes and failing disk calls: R3 to R5 in
//! docs/reliability.md.
//!
//! The nodes run on one thread, on disks in memory, with a simulated clock ([`crate::memory`]). The
//! clock moves only while all tasks wait, so tens of thousands of restarts take minutes. [`cuts`]
//! cuts the power after a chosen disk call. [`damage`] changes bytes of a stopped node. [`fails`]
//! makes calls fail. A *sweep* is a function that tests a series of such faults. A sweep takes a
//! seed and the number of faults, and returns [`Counts`].
//!
//! A ledger ([`run`]) records when each transaction was sent and when it was acknowledged. The same
//! transactions run on plain SQLite, which gives the expected content after each one ([`ops`]).
//!
//! *Invariant*: random numbers come only from the seed, and no code here reads the machine's clock.
//! An error names the test, the seed and the case, so that the failure can be repeated.

pub mod cuts;
pub mod damage;
pub mod fails;
pub mod ops;
pub mod run;

use std::collections::BTreeMap;
use std::future::Future;

use quire_base::{Randomness, SplitMix};

/// Counters of a sweep by name, for example the number of faults and of each outcome.
pub type Counts = BTreeMap<&'static str, u64>;

pub fn add_all(counts: &mut Counts, more: Counts) {
    for (what, count) in more {
        *counts.entry(what).or_default() += count;
    }
}

fn count(counts: &mut Counts, what: &'static str, by: u64) {
    *counts.entry(what).or_default() += by;
}

/// Runs a future on this thread, with a clock that moves only while all tasks wait.
pub fn on_a_stopped_clock<T>(future: impl Future<Output = T>) -> T {
    // The fixed seed makes each run the same.
    quire::internal::raft::runtime::seed_thread(1);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    runtime
        .rng_seed(tokio::runtime::RngSeed::from_bytes(b"storage"))
        .unhandled_panic(tokio::runtime::UnhandledPanic::ShutdownRuntime);
    let runtime = runtime.enable_time().start_paused(true).build();
    runtime.expect("a runtime without threads").block_on(future)
}

/// Random numbers from a seed.
struct Dice(SplitMix);

impl Dice {
    fn new(seed: u64) -> Dice {
        Dice(SplitMix::new(seed))
    }

    /// Creates an independent sequence for each `n`.
    fn nth(seed: u64, n: u64) -> Dice {
        let mixed = SplitMix::new(seed ^ n.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        Dice(SplitMix::new(mixed.next_u64()))
    }

    fn below(&self, n: u64) -> u64 {
        self.0.next_u64() % n.max(1)
    }

    fn pick<'a, T>(&self, from: &'a [T]) -> &'a T {
        &from[self.below(from.len() as u64) as usize]
    }

    fn bytes(&self, len: u64) -> Vec<u8> {
        let words = (0..len.div_ceil(8)).flat_map(|_| self.0.next_u64().to_le_bytes());
        words.take(len as usize).collect()
    }
}

/// Prints how to repeat the test if it panics.
struct RepeatHint(String);

impl Drop for RepeatHint {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("to repeat: {}", self.0);
        }
    }
}
