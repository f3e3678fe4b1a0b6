//! Finds the memory that this node may use, and fits its buffers to that. It is the machine's
//! memory, or the limit of the process's control group (cgroup) if that is smaller.
//!
//! *Invariant*: a limit that cannot be read or parsed is ignored. No size that is computed here
//! makes a follower refuse a committed entry.

use std::path::Path;

use quire_base::limits::{self, scaled};
use quire_config::Limits;
use quire_store::pages::Catalog;

/// The default of `limits.memory` is the memory that this process may use, divided by this number.
const CLIENTS_PART: u64 = 4;

/// The default of `limits.overlay_bytes` is that of `limits.memory`, divided by this number.
const OVERLAY_PART: u64 = 8;
const OVERLAY_BYTES_MIN: usize = 64 << 20;
const OVERLAY_BYTES_MAX: u64 = 512 << 20;

/// Uncommitted transactions may spill this many times the node's memory to files, since each
/// spilled page still needs some memory. The files hold each page twice: as an image, and in its
/// delta.
const SPILL_TIMES: u64 = 6;

/// Returns `limits.memory`, or its default.
pub(crate) fn of_clients(settings: &Limits) -> u64 {
    settings.memory.unwrap_or_else(default_memory_limit)
}

/// Fits the buffers of the page store, and the defaults among `settings`, to the node's memory.
pub(crate) fn fit(settings: &mut Limits, catalog: &Catalog) -> OverlayLimits {
    let (default_memory, memory) = (default_memory_limit(), of_clients(settings));
    let overlay = OverlayLimits::of(settings, default_memory);
    catalog.fit_to_memory(memory);
    catalog.spill_space().set_heap_bytes_max(overlay.heap_bytes_max);
    // Transactions fail at this limit, so a low `limits.memory` must not lower it.
    let spill_max = default_memory.max(memory).saturating_mul(CLIENTS_PART * SPILL_TIMES);
    catalog.spill_space().set_bytes_max(spill_max.min(limits::SPILL_BYTES_MAX));

    if settings.run_ahead_bytes == Limits::default().run_ahead_bytes {
        settings.run_ahead_bytes = scaled(limits::RUN_AHEAD_BYTES_MAX, memory) as u64;
    }
    overlay
}

/// How large the overlay and the log may grow between checkpoints.
#[derive(Clone, Copy)]
pub(crate) struct OverlayLimits {
    /// A checkpoint is due when the page images in memory exceed this.
    pub checkpoint_bytes: u64,
    /// The same for the log since the last checkpoint, which a start has to apply again.
    pub log_bytes: u64,
    /// Page images beyond this size spill to files.
    pub heap_bytes_max: usize,
}

impl OverlayLimits {
    /// A checkpoint writes a page once, however many commits have changed it. So a larger overlay
    /// saves most writes of an index with random keys. It grows only without `limits.memory`:
    /// an operator who sets a limit has sized the machine, which then has nothing to spare.
    pub(crate) fn of(settings: &Limits, default_memory: u64) -> OverlayLimits {
        let log_bytes = settings.log_keep_bytes;
        let memory = settings.memory.unwrap_or(default_memory);
        if settings.overlay_bytes > 0 {
            let (checkpoint_bytes, heap_bytes_max) =
                (settings.overlay_bytes, scaled(limits::PAGES_HEAP_BYTES_MAX, memory));
            return OverlayLimits { checkpoint_bytes, log_bytes, heap_bytes_max };
        }

        let spare = if settings.memory.is_none() { default_memory / OVERLAY_PART } else { 0 };
        let checkpoint_bytes =
            spare.clamp(scaled(OVERLAY_BYTES_MIN, memory) as u64, OVERLAY_BYTES_MAX);
        let is_disk_sized =
            log_bytes != Limits::default().log_keep_bytes || settings.disk_budget.is_some();
        OverlayLimits {
            checkpoint_bytes,
            log_bytes: if is_disk_sized { log_bytes } else { log_bytes.max(checkpoint_bytes) },
            // Twice as much, because writes continue during a checkpoint.
            heap_bytes_max: usize::try_from(2 * checkpoint_bytes).unwrap_or(usize::MAX),
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "these files are the kernel's")]
fn default_memory_limit() -> u64 {
    let read = |path: &str| std::fs::read_to_string(path).ok();
    let bytes = memory_bytes(&read).map(|bytes| bytes / CLIENTS_PART);
    bytes.unwrap_or(limits::CLIENTS_MEMORY_BYTES_MAX).max(limits::CLIENTS_MEMORY_BYTES_MIN)
}

/// Memory that this process may use; `None` if unknown. `read` returns a file's text.
fn memory_bytes(read: &dyn Fn(&str) -> Option<String>) -> Option<u64> {
    let machine = read("/proc/meminfo").and_then(|text| {
        let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        let kib: u64 = total.trim().strip_suffix("kB")?.trim().parse().ok()?;
        Some(kib << 10)
    });
    let groups = read("/proc/self/cgroup").unwrap_or_default();
    let limits = groups.lines().flat_map(|line| group_limits(line, read));
    machine.into_iter().chain(limits).min()
}

/// Reads the limits of a control group and all its parents. `line` is `ID:CONTROLLERS:PATH` from
/// `/proc/self/cgroup`. With cgroup version 2, CONTROLLERS is empty. In a container, the limit may
/// be in the root directory of the cgroup file system, so the root is read too.
fn group_limits(line: &str, read: &dyn Fn(&str) -> Option<String>) -> Vec<u64> {
    let mut parts = line.splitn(3, ':').skip(1);
    // Above `memory.high`, the kernel throttles a process nearly to a halt.
    let (root, files): (_, &[&str]) = match parts.next() {
        Some("") => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
        Some(names) if names.split(',').any(|name| name == "memory") => {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes", "memory.stat"])
        }
        _ => return Vec::new(),
    };
    let path = parts.next().unwrap_or_default().trim_matches('/');
    // Without a limit a file says "max", or a number that is larger than any machine's memory.
    let limit = |group: &Path, file: &str| {
        let text = read(&format!("{root}/{}/{file}", group.display()))?;
        // This line of `memory.stat` includes the parents that a container cannot see.
        let of_parents = text.lines().find_map(|it| it.strip_prefix("hierarchical_memory_limit"));
        of_parents.unwrap_or(&text).trim().parse().ok()
    };
    let groups = Path::new(path).ancestors();
    groups.flat_map(|group| files.iter().filter_map(move |file| limit(group, file))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(files: &[(&str, &str)]) -> Option<u64> {
        memory_bytes(&|path| {
            let path = path.replace("//", "/");
            files.iter().find(|(name, _)| *name == path).map(|(_, text)| (*text).to_owned())
        })
    }

    /// In a container, the memory limit must come from the container and not from the host. The
    /// kernel kills a node that uses more.
    #[test]
    fn the_smallest_limit_counts() {
        let machine = ("/proc/meminfo", "MemTotal:        2097152 kB\nMemFree:  1 kB\n");
        assert_eq!(bytes(&[machine]), Some(2 << 30));
        let group = ("/proc/self/cgroup", "0::/a.slice/b.service\n");
        let max = |limit| ("/sys/fs/cgroup/a.slice/memory.max", limit);
        assert_eq!(bytes(&[machine, group, max("536870912\n")]), Some(512 << 20));
        assert_eq!(bytes(&[machine, group, max("max\n")]), Some(2 << 30));
        let old = ("/proc/self/cgroup", "5:cpu,cpuacct:/x\n4:memory:/docker/1\n");
        let limit = ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "1048576");
        assert_eq!(bytes(&[machine, old, limit]), Some(1 << 20), "a container sees its own root");
        let high = ("/sys/fs/cgroup/a.slice/b.service/memory.high", "1073741824\n");
        assert_eq!(bytes(&[machine, group, max("max\n"), high]), Some(1 << 30));
        let parents =
            ("/sys/fs/cgroup/memory/memory.stat", "rss 7\nhierarchical_memory_limit 4096\n");
        assert_eq!(bytes(&[machine, old, limit, parents]), Some(4096), "a parent is hidden");
        assert_eq!(bytes(&[]), None);
    }

    #[test]
    fn the_overlay_takes_spare_memory_unless_a_setting_limits_it() {
        const MIB: u64 = 1 << 20;
        for (machine, memory, overlay, expected) in [
            (256, None, 0, (16, 32)),
            (512, None, 0, (32, 64)),
            (1024, None, 0, (64, 128)),
            (8192, Some(64 * MIB), 0, (16, 32)),
            (8192, None, 0, (256, 512)),
            (65_536, None, 0, (512, 1024)),
            (8192, Some(4096 * MIB), 0, (64, 128)),
            (8192, None, 8, (8, 128)),
        ] {
            let mut settings = Limits::default();
            (settings.memory, settings.overlay_bytes) = (memory, overlay * MIB);
            let found = OverlayLimits::of(&settings, machine * MIB / CLIENTS_PART);
            assert_eq!((found.checkpoint_bytes / MIB, found.heap_bytes_max as u64 / MIB), expected);
        }
    }

    #[test]
    fn the_log_grows_with_the_overlay_unless_a_setting_limits_it() {
        let log_mib = |configure: fn(&mut Limits), memory: u64| {
            let mut settings = Limits::default();
            configure(&mut settings);
            OverlayLimits::of(&settings, memory).log_bytes >> 20
        };
        assert_eq!(log_mib(|_| (), 128 << 20), 128);
        assert_eq!(log_mib(|_| (), 8 << 30), 512);
        assert_eq!(log_mib(|it| it.log_keep_bytes = 1 << 20, 8 << 30), 1);
        assert_eq!(log_mib(|it| it.disk_budget = Some(1 << 30), 8 << 30), 128);
    }
}
