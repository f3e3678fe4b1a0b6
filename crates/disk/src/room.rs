//! Free space of a disk beyond the *reserve*. The reserve is the space that the node needs for the
//! next files of its Raft log and for its next checkpoint. One task measures the free space
//! periodically; many tasks read the result.
//!
//! *Invariant*: reading the value costs no system call.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Result of the last measurement.
pub struct DiskRoom {
    bytes_above_reserve: AtomicU64,
    reserve_low: AtomicBool,
}

impl Default for DiskRoom {
    fn default() -> DiskRoom {
        DiskRoom {
            bytes_above_reserve: AtomicU64::new(DiskRoom::UNKNOWN),
            reserve_low: AtomicBool::new(false),
        }
    }
}

impl DiskRoom {
    /// Value of `bytes_above_reserve` before the first measurement.
    pub const UNKNOWN: u64 = u64::MAX - 1;

    /// Stores a measurement. `available_bytes` is the free space, and `reserve_bytes` is the size
    /// of the reserve. `needed_bytes` is the part of the reserve that the Raft log needs for its
    /// next file. If less than `needed_bytes` is free, `is_reserve_low` returns true.
    pub fn set(&self, available_bytes: u64, reserve_bytes: u64, needed_bytes: u64) {
        self.reserve_low.store(available_bytes < needed_bytes, Ordering::Relaxed);
        let beyond = available_bytes.saturating_sub(reserve_bytes).min(DiskRoom::UNKNOWN);
        self.bytes_above_reserve.store(beyond, Ordering::Relaxed);
    }

    /// Free bytes beyond the reserve.
    pub fn bytes_above_reserve(&self) -> u64 {
        self.bytes_above_reserve.load(Ordering::Relaxed)
    }

    /// True when the reserve is nearly used up. The Raft log may then lack space for its next file.
    pub fn is_reserve_low(&self) -> bool {
        self.reserve_low.load(Ordering::Relaxed)
    }

    /// True when there is no free space beyond the reserve.
    pub fn is_short(&self) -> bool {
        self.bytes_above_reserve() == 0
    }
}
