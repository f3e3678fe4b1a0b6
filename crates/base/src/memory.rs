//! Memory that clients may use on a node. The node has one budget, and each connection has an
//! account. So a client that takes too much is refused, and other clients are not.
//!
//! *Invariant*: bytes are taken from the account before they are allocated, and given back once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::phrases::OUT_OF_MEMORY;

/// Part of the budget that one account may take (1/2).
const ACCOUNT_SHARE: u64 = 2;

/// Part of the budget that SQLite's page cache of one connection may take (1/16).
const CACHE_SHARE: u64 = 16;

/// Part of the budget that requests may not take while they are being received (1/4). This part
/// stays free for running statements.
const SPARE_SHARE: u64 = 4;

/// Part of the budget above which an account counts as large (1/16).
const LARGE_SHARE: u64 = 16;

/// Part of the budget that large accounts leave for the small ones (1/8).
const OTHERS_SHARE: u64 = 8;

/// Part of the budget that idle SQLite connections in the pools may keep (1/4).
const IDLE_SHARE: u64 = 4;

#[derive(Debug)]
pub struct Memory {
    bytes_max: u64,
    used_bytes: AtomicU64,
}

#[derive(Debug)]
pub struct Account {
    memory: Arc<Memory>,
    used_bytes: AtomicU64,
}

/// Error: the budget, or the account's share of it, is used up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{OUT_OF_MEMORY} ({bytes_max} bytes), and one connection gets at most half of it: request \
     less at a time, or raise the limit"
)]
pub struct MemoryExhausted {
    pub bytes_max: u64,
}

/// Bytes taken from an account. Dropping this gives them back.
#[derive(Debug)]
pub struct Reservation {
    account: Arc<Account>,
    bytes: u64,
}

fn take(used: &AtomicU64, bytes: u64, max: u64) -> bool {
    let add = |used: u64| used.checked_add(bytes).filter(|sum| *sum <= max);
    used.fetch_update(Ordering::AcqRel, Ordering::Relaxed, add).is_ok()
}

impl Memory {
    pub fn new(bytes_max: u64) -> Arc<Memory> {
        Arc::new(Memory { bytes_max, used_bytes: AtomicU64::new(0) })
    }

    pub fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    /// Returns the buffer size `full`, [scaled](crate::limits::scaled) to this budget.
    pub fn scaled(&self, full: usize) -> usize {
        crate::limits::scaled(full, self.bytes_max)
    }

    pub fn open_account(self: &Arc<Memory>) -> Arc<Account> {
        Arc::new(Account { memory: self.clone(), used_bytes: AtomicU64::new(0) })
    }

    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Acquire)
    }
}

impl Account {
    pub fn take(&self, bytes: u64) -> Result<(), MemoryExhausted> {
        let Memory { bytes_max, used_bytes } = &*self.memory;
        if !take(&self.used_bytes, bytes, bytes_max / ACCOUNT_SHARE) {
            return Err(MemoryExhausted { bytes_max: *bytes_max });
        }
        let is_large = self.used_bytes() > bytes_max / LARGE_SHARE;
        let left = if is_large { bytes_max / OTHERS_SHARE } else { 0 };
        if !take(used_bytes, bytes, bytes_max - left) {
            self.used_bytes.fetch_sub(bytes, Ordering::AcqRel);
            return Err(MemoryExhausted { bytes_max: *bytes_max });
        }
        Ok(())
    }

    pub fn give_back(&self, bytes: u64) {
        self.used_bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.memory.used_bytes.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Takes `bytes` even beyond the limits, for work that must not fail.
    pub fn take_beyond_limit(&self, bytes: u64) {
        self.used_bytes.fetch_add(bytes, Ordering::AcqRel);
        self.memory.used_bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    /// Moves `bytes` to another account of the same budget.
    pub fn hand_over(&self, to: &Account, bytes: u64) {
        debug_assert!(Arc::ptr_eq(&self.memory, &to.memory));
        self.used_bytes.fetch_sub(bytes, Ordering::AcqRel);
        to.used_bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    /// True when the account uses more than the part of the budget that idle SQLite connections may
    /// keep.
    pub fn exceeds_idle_share(&self) -> bool {
        self.used_bytes() > self.memory.bytes_max / IDLE_SHARE
    }

    /// True when more than half of the budget is in use.
    pub fn is_scarce(&self) -> bool {
        self.memory.used_bytes() > self.memory.bytes_max / 2
    }

    /// Takes `bytes` until the returned value is dropped.
    pub fn reserve(self: &Arc<Account>, bytes: u64) -> Result<Reservation, MemoryExhausted> {
        self.take(bytes)?;
        Ok(Reservation { account: self.clone(), bytes })
    }

    /// Returns a value that holds 0 bytes and can grow.
    pub fn empty_reservation(self: &Arc<Account>) -> Reservation {
        Reservation { account: self.clone(), bytes: 0 }
    }

    /// Greatest size of SQLite's page cache of one connection, in KiB.
    pub fn cache_kib_max(&self) -> u32 {
        u32::try_from((self.memory.bytes_max / CACHE_SHARE) >> 10).unwrap_or(u32::MAX)
    }

    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Acquire)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let bytes = self.used_bytes();
        if bytes > 0 {
            tracing::error!(bytes, "a closed memory account was not empty: this is a bug");
        }
    }
}

impl Reservation {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn is_scarce(&self) -> bool {
        self.account.is_scarce()
    }

    /// Takes or gives back bytes until `bytes` are held.
    pub fn resize(&mut self, bytes: u64) -> Result<(), MemoryExhausted> {
        if bytes > self.bytes {
            self.account.take(bytes - self.bytes)?;
        } else if bytes < self.bytes {
            self.account.give_back(self.bytes - bytes);
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Same as [`Reservation::resize`], for a request that is still arriving. Refuses growth that
    /// would leave less than a quarter of the budget free.
    pub fn resize_arriving(&mut self, bytes: u64) -> Result<(), MemoryExhausted> {
        if bytes == self.bytes {
            return Ok(());
        }
        let memory = &self.account.memory;
        let bytes_max = memory.bytes_max;
        let more = bytes.saturating_sub(self.bytes);
        let used = memory.used_bytes().saturating_add(more);
        if more > 0 && used > bytes_max - bytes_max / SPARE_SHARE {
            return Err(MemoryExhausted { bytes_max });
        }
        self.resize(bytes)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        // Even giving back 0 bytes would write to the counter that all threads share.
        if self.bytes > 0 {
            self.account.give_back(self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greedy_account_is_refused_and_the_others_are_not() {
        let memory = Memory::new(1000);
        let (greedy, modest) = (memory.open_account(), memory.open_account());
        let mut held = greedy.reserve(400).unwrap();
        assert_eq!(held.resize(501), Err(MemoryExhausted { bytes_max: 1000 }));
        assert_eq!(held.resize(500), Ok(()));
        assert!(modest.take(375).is_ok() && modest.take(1).is_err());
        let small = memory.open_account();
        assert!(small.reserve(62).is_ok(), "two large accounts leave memory for others");
        drop(held);
        assert_eq!((memory.used_bytes(), greedy.used_bytes(), modest.used_bytes()), (375, 0, 375));
        modest.give_back(375);
        assert_eq!(memory.used_bytes(), 0);
    }

    #[test]
    fn requests_that_arrive_leave_a_quarter_to_statements() {
        let memory = Memory::new(1000);
        let accounts = [(); 3].map(|()| memory.open_account());
        let mut held = accounts.each_ref().map(|account| account.reserve(0).unwrap());
        assert_eq!(held[0].resize_arriving(400), Ok(()));
        assert_eq!(held[1].resize_arriving(350), Ok(()));
        assert_eq!(held[2].resize_arriving(1), Err(MemoryExhausted { bytes_max: 1000 }));
        assert_eq!(accounts[2].take(125), Ok(()));
        assert_eq!(held[0].resize_arriving(100), Ok(()), "an account can always shrink");
        accounts[2].give_back(125);
    }
}
