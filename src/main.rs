//! The `quire` program.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod static_nss;

use std::process::ExitCode;

use tikv_jemallocator::Jemalloc;

/// Replaces the system's allocator. That allocator does not return freed memory to the system: it
/// keeps over 100 MB after a thousand clients have disconnected.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

/// jemalloc's options. `slab_sizes` puts many page images in one slab, which makes transactions 5 %
/// faster. `tcache_gc_incr_bytes` avoids reading the clock and trimming caches after each 64 KiB,
/// more than once for each small commit. `dirty_decay_ms` returns freed memory sooner than after
/// ten seconds, in which large requests could add up far beyond `limits.memory`.
#[allow(unsafe_code, reason = "jemalloc looks for this name, and reads it as a C string")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &[u8; 72] =
    b"slab_sizes:4096-5120:40,tcache_gc_incr_bytes:1048576,dirty_decay_ms:100\0";

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    static_nss::use_built_in_sources();
    quire::internal::main()
}
