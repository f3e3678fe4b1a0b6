//! The concurrency limits and the retry backoff that all archives at one destination share.

use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell, Semaphore, SemaphorePermit};
use tokio::time::Instant;

use quire_backup::StoragePath;
use quire_backup::history::ArchiveListing;
use quire_base::Memory;

use super::pace::Pace;

/// Most concurrent listings, rounds (calls of an archiver's `catch_up`), and backups.
const LISTINGS_MAX: usize = 16;
const ROUNDS_MAX: usize = 16;
const BACKUPS_MAX: usize = 4;

/// Time between two retries, across all failing archives.
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// After one archiver finds its last file in a bucket, the others skip that check for this time.
const SKIP_CHECK_FOR: Duration = Duration::from_secs(2);

pub(super) struct SharedDestination {
    destination: String,
    path: OnceCell<StoragePath>,
    listings: Semaphore,
    rounds: Semaphore,
    backups: Semaphore,
    /// Held during the pause before a retry, so that retries take turns.
    retries: tokio::sync::Mutex<()>,
    recovered: Notify,
    /// When an archiver last found its last file, unless another one has missed its own since.
    found_at: Mutex<Option<Instant>>,
    pub pace: Pace,
}

impl SharedDestination {
    pub(super) fn new(destination: String, memory: &Memory) -> SharedDestination {
        SharedDestination {
            destination,
            path: OnceCell::new(),
            listings: Semaphore::new(LISTINGS_MAX),
            rounds: Semaphore::new(memory.scaled(ROUNDS_MAX)),
            backups: Semaphore::new(memory.scaled(BACKUPS_MAX)),
            retries: tokio::sync::Mutex::default(),
            recovered: Notify::new(),
            found_at: Mutex::default(),
            pace: Pace::default(),
        }
    }

    pub(super) async fn path(&self) -> Result<&StoragePath> {
        self.path.get_or_try_init(|| StoragePath::parse(&self.destination)).await
    }

    pub(super) async fn list(&self, directory: &StoragePath) -> Result<ArchiveListing> {
        let _permit = self.listings.acquire().await?;
        ArchiveListing::list(directory.clone()).await
    }

    /// After an error: waits for this archive's turn to try again, or until another one succeeds.
    pub(super) async fn wait_to_retry(&self) {
        let turn = async {
            let _turn = self.retries.lock().await;
            tokio::time::sleep(RETRY_EVERY).await;
        };
        tokio::select! {
            biased;
            () = self.recovered.notified() => {}
            () = turn => {}
        }
    }

    /// An archive that had failed works again, so the others probably will.
    pub(super) fn wake_failed_archives(&self) {
        self.recovered.notify_waiters();
    }

    /// True if an archiver need not check that its last file exists. In a bucket that costs a
    /// request, and no mount can vanish. An inspection finds a single lost file later.
    pub(super) fn may_skip_file_check(&self) -> bool {
        let is_bucket = matches!(self.path.get(), Some(StoragePath::Bucket { .. }));
        is_bucket && self.found_at.lock().is_some_and(|at| at.elapsed() < SKIP_CHECK_FOR)
    }

    pub(super) fn record_last_file(&self, is_found: bool) {
        *self.found_at.lock() = is_found.then(Instant::now);
    }

    /// Limits concurrent rounds. Each needs memory for a batch, and an open file.
    pub(super) async fn acquire_round_permit(&self) -> Result<SemaphorePermit<'_>> {
        Ok(self.rounds.acquire().await?)
    }

    /// Limits concurrent backups. Take the snapshot only after this: it pins old pages in memory.
    pub(super) async fn acquire_backup_permit(&self) -> Result<SemaphorePermit<'_>> {
        Ok(self.backups.acquire().await?)
    }
}
