//! Tests of simulated nodes, of nodes on fake disks, and of the checkers that verify the recorded
//! operations of clients. No test here waits in real time: each test keeps a processor busy.

mod check;
mod deployments;
mod failover;
mod invariants;
mod moments;
mod planted;
mod sim;
mod storage;

/// The same allocator as in the `quire` program, because these tests allocate a lot.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
