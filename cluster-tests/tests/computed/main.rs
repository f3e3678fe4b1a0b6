//! Simulated nodes, nodes on fake disks, and the checkers of histories. No test here waits in real
//! time: each test keeps a processor busy.

mod check;
mod planted;
mod sim;
mod storage;

/// The node's allocator. These tests allocate a lot.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
