//! The `quire` program.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod static_nss;

use std::process::ExitCode;

use tikv_jemallocator::Jemalloc;

/// Replaces the system's allocator. That allocator does not return freed memory to the system: it
/// keeps over 100 MB after a thousand clients have disconnected.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// Options that the allocator reads at its start. By default it manages each page image as a region
/// of its own. With many images in one region, transactions are 5 % faster. It would also read
/// the clock, and may trim its caches, after each 64 KiB: more than once for each small commit.
/// And it would keep freed memory for ten seconds, so large requests could add up far beyond
/// `limits.memory`.
#[allow(unsafe_code, reason = "jemalloc looks for this name, and reads it as a C string")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &[u8; 72] =
    b"slab_sizes:4096-5120:40,tcache_gc_incr_bytes:1048576,dirty_decay_ms:100\0";

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    static_nss::use_built_in_sources();
    quire::internal::main()
}
