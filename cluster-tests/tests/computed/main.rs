//! Tests of simulated nodes, of nodes on fake disks, and of the checkers that verify the recorded
//! operations of clients. No test here waits in real time: each test keeps a processor busy.

mod check;
mod invariants;
mod planted;
mod sim;
mod storage;

/// Chooses a number of test cases: `in_ci` if the environment variable `CI` is set, else `short`.
/// Callers pass a `short` that is still enough to find the known bugs of `planted.rs`.
fn short_or_ci(short: u64, in_ci: u64) -> u64 {
    if std::env::var_os("CI").is_some() { in_ci } else { short }
}

/// The same allocator as in the `quire` program, because these tests allocate a lot.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
