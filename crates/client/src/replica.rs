//! A local copy of a database, which is read without the network (feature `replica`). `pull`
//! downloads pages, and `file` checks and stores them.
//!
//! *Invariant*: a read sees one whole version of the database.

mod file;
mod pull;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::wire::pull::Revision;
use crate::{Database, DriverError, ExecResult, IntoParams};
use file::{DownloadResult, LocalFile};

/// An SQLite file that follows a database of the cluster. Clones share the file.
///
/// ```no_run
/// # async fn example(shop: quire_client::Database) -> Result<(), quire_client::DriverError> {
/// let replica = quire_client::Replica::open(shop, "shop.db").await?;
/// replica.sync().await?;
/// replica.execute("INSERT INTO item(name) VALUES (?)", ("tea",)).await?;
/// let count = "SELECT count(*) FROM item";
/// let items: i64 = replica.read(|db| db.query_row(count, [], |row| row.get(0)))?;
/// # let _ = items; Ok(()) }
/// ```
#[derive(Clone)]
pub struct Replica {
    database: Database,
    file: Arc<Mutex<LocalFile>>,
    /// Held from the request of a sync until its pages are stored.
    syncing: Arc<tokio::sync::Mutex<()>>,
}

debug_fields!(Replica { database });

/// Result of [`Replica::sync`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Synced {
    /// Version that the replica has now.
    pub version: u64,
    /// Size of the downloaded answer.
    pub bytes: u64,
}

impl Replica {
    /// Opens or creates a replica, without the network. Checks all pages of an existing one. If
    /// they are damaged, the next sync downloads all pages. The files `PATH-revision` and
    /// `PATH-pull` belong to the replica, and no other program may open it.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: the file is in use, is no replica, or cannot be read. Or a log or
    /// journal of SQLite lies beside it.
    pub async fn open(database: Database, path: impl AsRef<Path>) -> Result<Replica, DriverError> {
        let path = path.as_ref().to_owned();
        let file = blocking(move || LocalFile::open(path)).await?;
        Ok(Replica { database, file: Arc::new(Mutex::new(file)), syncing: Arc::default() })
    }

    /// Returns the database in the cluster, for transactions. Sync after them.
    pub fn database(&self) -> &Database {
        &self.database
    }

    /// Downloads the pages that have changed, and checks the digest of the result. The replica
    /// then has all writes that were acknowledged before the call.
    pub async fn sync(&self) -> Result<Synced, DriverError> {
        self.sync_next(Duration::ZERO).await
    }

    /// Like [`Replica::sync`]. If nothing has changed, waits up to `wait` for the next commit.
    pub async fn sync_next(&self, wait: Duration) -> Result<Synced, DriverError> {
        let mut syncing = self.syncing.clone().lock_owned().await;
        loop {
            let file = self.file.clone();
            let (known, staging) = blocking(move || Ok(file.lock().stage(syncing))).await?;
            let (staging, synced) = pull::pull(&self.database, known, wait, staging).await?;
            let file = self.file.clone();
            match blocking(move || file.lock().apply(staging)).await? {
                DownloadResult::Done => return Ok(synced),
                DownloadResult::NeedsAllPages(guard) => syncing = guard,
            }
        }
    }

    /// Returns the revision of the file (its version, digest and history), if it has one.
    #[doc(hidden)]
    pub fn revision(&self) -> Option<Revision> {
        self.file.lock().revision
    }

    /// Makes a replica of a SQLite file that has the pages of `revision`.
    #[doc(hidden)]
    pub fn adopt(path: &Path, revision: Revision) -> std::io::Result<()> {
        file::adopt(path, revision)
    }

    /// Moves the file to `to`, where it is a replica no longer. No sync may run.
    #[doc(hidden)]
    pub fn move_out(self, to: &Path) -> std::io::Result<()> {
        self.file.lock().move_out(to)
    }

    /// Runs a write at the leader, and then a sync, so that the next read sees it.
    ///
    /// # Errors
    ///
    /// Those of [`Database::execute`]. If only the sync fails, the write's result is returned.
    pub async fn execute(
        &self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<ExecResult, DriverError> {
        let done = self.database.execute(sql, params).await?;
        if let Err(error) = self.sync().await {
            tracing::warn!(%error, "the replica lacks a write until its next sync");
        }
        Ok(done)
    }

    /// Runs queries on the local file, which `work` cannot change. Blocks meanwhile.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`] before the first sync, and [`DriverError::Sqlite`] from `work`.
    pub fn read<T>(
        &self,
        work: impl FnOnce(&rusqlite::Connection) -> rusqlite::Result<T>,
    ) -> Result<T, DriverError> {
        self.file.lock().read(work)
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, DriverError> {
    crate::transport::background::callers_runtime()?;
    let done = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(error.into()));
    done.map_err(|error| DriverError::Invalid(format!("the replica's file: {error}")))
}
