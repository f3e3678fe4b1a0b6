//! The `quire` program: calls [`quire::cli`].

use std::process::ExitCode;

use tikv_jemallocator::Jemalloc;

/// Replaces the system's allocator. That allocator did not return freed memory to the system: it
/// kept over 100 MB after a thousand clients had disconnected.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

fn main() -> ExitCode {
    quire::cli::main()
}
