//! The directory `_archive` of a destination. It has a directory for each database, and the *mark*:
//! a file whose absence shows that the storage is not mounted.

use anyhow::{Result, ensure};

use quire_base::DatabaseId;

use crate::storage_path::{DestinationError, StoragePath};

/// No database can have this name, so plain backups can share the destination.
const ROOT: &str = "_archive";
/// A marker file. An empty mount point lacks it.
const MARK: &str = "mark";
const MARK_TEXT: &str = "Quire keeps archives here.\n";
/// Requests that are made at the same time.
pub(super) const REQUESTS_MAX: usize = 32;

/// Returns the directory of all archives in the destination `archive`. Only [`mark`] creates it,
/// because commits that went to a mount point without its storage would be hidden by the next
/// mount.
pub(super) fn root_of(archive: &StoragePath) -> StoragePath {
    archive.join(ROOT).never_created()
}

/// Returns the directory of one database of one cluster, in the destination `archive`.
pub fn directory_of(archive: &StoragePath, cluster: &str, id: DatabaseId) -> StoragePath {
    root_of(archive).join(&format!("{cluster}-{id}"))
}

/// Gives a destination its mark. Returns false if it has the mark already.
pub async fn mark(archive: &StoragePath) -> Result<bool> {
    let mark = archive.join(ROOT).join(MARK);
    let is_new = mark.size().await?.is_none();
    if is_new {
        mark.put(MARK_TEXT.into()).await?;
    }
    Ok(is_new)
}

/// Writes the mark again, so that a bucket's lifecycle rule spares it.
pub async fn renew_mark(archive: &StoragePath) -> Result<()> {
    root_of(archive).join(MARK).put(MARK_TEXT.into()).await
}

/// Removes the empty directories of a cluster's databases. A leader may have died between the last
/// file and its directory, and releases up to 0.17 have removed none.
pub async fn remove_empty_directories(archive: &StoragePath, cluster: &str) -> Result<()> {
    let root @ StoragePath::Local { .. } = root_of(archive) else { return Ok(()) };
    for entry in root.list().await? {
        if entry.bytes.is_none() && entry.name.starts_with(&format!("{cluster}-")) {
            root.join(&entry.name).remove_if_empty().await;
        }
    }
    Ok(())
}

/// Fails if the destination has no mark.
pub async fn check_mark(archive: &StoragePath) -> Result<()> {
    let mark = root_of(archive).join(MARK);
    ensure!(
        mark.size().await?.is_some(),
        "{mark} is missing: mount its storage, or begin again with `quire archive on`"
    );
    Ok(())
}

/// Fails if `destination` may be a mount point without its storage. If only the mark is gone, and
/// the archive's `directory` is there, this writes the mark again.
pub async fn check_storage(destination: &StoragePath, directory: &StoragePath) -> Result<()> {
    let Err(error) = check_mark(destination).await else { return Ok(()) };

    let is_mark_missing = !error.is::<DestinationError>();
    if is_mark_missing && directory.is_directory().await? {
        return renew_mark(destination).await;
    }
    Err(error)
}
