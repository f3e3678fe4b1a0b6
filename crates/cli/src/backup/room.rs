//! Lets a command read the files of many small databases at once, and a large one alone. So it
//! needs little more memory and temporary space than for the largest.

use anyhow::Result;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Small databases that are read at the same time.
pub(super) const CONCURRENT_READS: usize = 32;

/// A database takes one permit, and one more for each this many bytes of its files.
const SHARE_BYTES: u64 = 512 << 10;

pub(super) struct ReadBudget(Semaphore);

impl ReadBudget {
    pub(super) fn new() -> ReadBudget {
        ReadBudget(Semaphore::new(CONCURRENT_READS))
    }

    /// Acquires the permits for `bytes`, first come, first served.
    pub(super) async fn wait_for(&self, bytes: u64) -> Result<SemaphorePermit<'_>> {
        let shares = (1 + bytes / SHARE_BYTES).min(CONCURRENT_READS as u64);
        Ok(self.0.acquire_many(u32::try_from(shares)?).await?)
    }
}
