//! Finds the memory that this node may use: the machine's memory, or the limit of the process's
//! control group (cgroup) if that is smaller.
//!
//! *Invariant*: a limit that cannot be read or understood is ignored.

use std::path::Path;

use quire_base::limits;

/// The default of `limits.memory` is the memory that this process may use, divided by this number.
const CLIENTS_PART: u64 = 4;

#[allow(clippy::disallowed_methods, reason = "these files are the kernel's")]
pub(crate) fn default_memory_limit() -> u64 {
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
    let (root, file) = match parts.next() {
        Some("") => ("/sys/fs/cgroup", "memory.max"),
        Some(names) if names.split(',').any(|name| name == "memory") => {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
        }
        _ => return Vec::new(),
    };
    let path = parts.next().unwrap_or_default().trim_matches('/');
    // Without a limit the file says "max", or a number that is larger than any machine's memory.
    let limit = |group: &Path| {
        let text = read(&format!("{root}/{}/{file}", group.display()))?;
        text.trim().parse().ok()
    };
    Path::new(path).ancestors().filter_map(limit).collect()
}

#[cfg(test)]
mod tests {
    use super::memory_bytes;

    fn bytes(files: &[(&str, &str)]) -> Option<u64> {
        memory_bytes(&|path| {
            let path = path.replace("//", "/");
            files.iter().find(|(name, _)| *name == path).map(|(_, text)| (*text).to_owned())
        })
    }

    /// Past bug: in a 512 MB container the node computed its memory limit from the host's 64 GB.
    /// The kernel killed the node when it used more than 512 MB.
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
        assert_eq!(bytes(&[]), None);
    }
}
