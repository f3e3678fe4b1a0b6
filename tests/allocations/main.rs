//! Tests that count the bytes taken from the allocator. The counter covers all threads of a
//! process, so these tests are a program of their own, and run one at a time.

use std::alloc::System;
use std::sync::{Mutex, MutexGuard, PoisonError};

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[path = "../../fuzz/src/lib.rs"]
#[allow(dead_code, unused_imports, missing_docs, reason = "a crate of its own, in one module")]
mod fuzz;
mod noise;
mod targets;
#[path = "../common/tier.rs"]
mod tier;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Waits until no other test is counting allocations.
fn alone() -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner)
}
