//! Simulated nodes, nodes on fake disks, and the checkers of histories. No test here waits in real
//! time: each test keeps a processor busy.

mod check;
mod planted;
mod sim;
mod storage;

/// Returns `in_ci` if `CI` is set. Otherwise `short`, which is enough to find each planted bug.
fn short_or_ci(short: u64, in_ci: u64) -> u64 {
    if std::env::var_os("CI").is_some() { in_ci } else { short }
}

/// The node's allocator. These tests allocate a lot.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
