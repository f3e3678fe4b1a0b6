//! What the archives at one destination share, so that a thousand of them need one client of a
//! bucket, and do not all begin at once.

use anyhow::Result;
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};

use quire_backup::Place;
use quire_backup::history::Directory;

use super::pace::Pace;

/// Listings, rounds of archivers, and backups that run at the same time.
const LISTINGS_MAX: usize = 16;
const ROUNDS_MAX: usize = 16;
const BACKUPS_MAX: usize = 4;

pub(super) struct Storage {
    destination: String,
    place: OnceCell<Place>,
    listings: Semaphore,
    rounds: Semaphore,
    backups: Semaphore,
    pub pace: Pace,
}

impl Storage {
    pub(super) fn new(destination: String) -> Storage {
        Storage {
            destination,
            place: OnceCell::new(),
            listings: Semaphore::new(LISTINGS_MAX),
            rounds: Semaphore::new(ROUNDS_MAX),
            backups: Semaphore::new(BACKUPS_MAX),
            pace: Pace::default(),
        }
    }

    pub(super) async fn place(&self) -> Result<&Place> {
        self.place.get_or_try_init(|| Place::parse(&self.destination)).await
    }

    pub(super) async fn list(&self, directory: &Place) -> Result<Directory> {
        let _permit = self.listings.acquire().await?;
        Directory::list(directory.clone()).await
    }

    /// A round needs memory for a batch, and an open file.
    pub(super) async fn wait_for_room_for_round(&self) -> Result<SemaphorePermit<'_>> {
        Ok(self.rounds.acquire().await?)
    }

    /// Take the snapshot only after this: it keeps old pages in memory while it waits.
    pub(super) async fn wait_for_turn_to_back_up(&self) -> Result<SemaphorePermit<'_>> {
        Ok(self.backups.acquire().await?)
    }
}
