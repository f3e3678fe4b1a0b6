//! Copy of the whole database before a migration: the file `global.bak`. The copy is made only if a
//! single node uses the database.
//!
//! The copy is made while the migration holds the write lock and has committed nothing. So the copy
//! has the state before the migration. It replaces the earlier copy only after the commit, so a
//! failed migration leaves that one alone.
//!
//! *Invariant*: if `global.bak` exists, it is a complete copy. A failed backup leaves no partial
//! file under this name.

use std::sync::Arc;

use super::database::Database;
use super::error::Error;
use quire_disk::Disk;

/// Name of the copy, in the directory given to [`ensure_schema`](super::Cluster::ensure_schema).
pub const FILE: &str = "global.bak";

const TEMPORARY: &str = "global.bak.new";

/// Writes the copy under a temporary name. Returns false if there is nothing to copy.
pub(super) async fn write(database: &dyn Database, disk: &Arc<dyn Disk>) -> Result<bool, Error> {
    let mut pieces = database.copy().await?;
    let mut next = pieces.next().await?;
    if next.is_none() {
        return Ok(false);
    }
    let file = blocking(disk, |disk| disk.create(TEMPORARY)).await?;
    let mut at = 0;
    while let Some(bytes) = next {
        let (len, to) = (bytes.len() as u64, file.clone());
        blocking(disk, move |_| to.write_at(&bytes, at)).await?;
        at += len;
        next = pieces.next().await?;
    }
    blocking(disk, move |disk| file.sync().and_then(|()| disk.sync_dir(""))).await?;
    Ok(true)
}

/// Renames the temporary copy to [`FILE`].
pub(super) async fn rename_into_place(disk: &Arc<dyn Disk>) -> Result<(), Error> {
    blocking(disk, |disk| disk.rename(TEMPORARY, FILE).and_then(|()| disk.sync_dir(""))).await
}

async fn blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce(&dyn Disk) -> std::io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let disk = disk.clone();
    let done = tokio::task::spawn_blocking(move || work(&*disk)).await;
    let done = done.unwrap_or_else(|error| Err(std::io::Error::other(error)));
    done.map_err(|error| Error::File(format!("{FILE}: {error}")))
}
