//! The backups at a destination, which this file calls `archive`. It has one directory for each
//! database, with files such as `shop/2026-12-17T130400Z-v123456.db.zst`: the time in UTC, and the
//! database's version.
//!
//! *Invariant*: only files with such names are listed or removed. The backup that was just made is
//! never removed, even if a wrong clock makes it look old.

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use futures::StreamExt as _;
use futures::future::BoxFuture;

use quire_base::DatabaseName;

use super::encryption::{self, ByteStream, Recipients};
use super::format::Header;
use super::storage_path::{DestinationError, StoragePath};

use super::threads::blocking;

const SUFFIX: &str = ".db.zst";

const SECOND: Duration = Duration::from_secs(1);

/// Headers that are read at the same time.
const READS_MAX: usize = 16;

/// A backup in an archive.
pub struct Backup {
    pub file: StoragePath,
    pub taken: SystemTime,
    pub version: u64,
    pub bytes: u64,
}

/// A backup with its header, or with the reason why the header cannot be read.
pub struct ListedBackup {
    pub backup: Backup,
    pub header: Result<Header>,
}

/// Returns the names of the directories that can hold backups, sorted.
pub async fn databases(archive: &StoragePath) -> Result<Vec<DatabaseName>> {
    let directories = archive.list().await?.into_iter().filter(|entry| entry.bytes.is_none());
    let mut names: Vec<_> = directories.filter_map(|it| DatabaseName::new(&it.name).ok()).collect();
    names.sort();
    Ok(names)
}

/// Returns the backups of a database, the oldest first.
pub async fn backups(archive: &StoragePath, database: &DatabaseName) -> Result<Vec<Backup>> {
    let directory = archive.join(database.as_str());
    let backup = |entry: super::storage_path::StorageEntry| {
        let (taken, version) = parse_name(&entry.name)?;
        let file = directory.join(&entry.name);
        Some(Backup { file, taken, version, bytes: entry.bytes? })
    };
    let mut backups: Vec<Backup> = directory.list().await?.into_iter().filter_map(backup).collect();
    backups.sort_by_key(|backup| (backup.taken, backup.version));
    Ok(backups)
}

/// Like [`backups`], with the headers.
pub fn survey<'a>(
    archive: &'a StoragePath,
    database: &'a DatabaseName,
) -> BoxFuture<'a, Result<Vec<ListedBackup>>> {
    Box::pin(async move {
        async fn read(backup: Backup) -> ListedBackup {
            let header = super::file::read_header(&backup.file, backup.bytes).await;
            ListedBackup { backup, header }
        }
        let reads: Vec<_> = backups(archive, database).await?.into_iter().map(read).collect();
        let mut found: Vec<ListedBackup> =
            futures::stream::iter(reads).buffered(READS_MAX).collect().await;
        // Another cluster may have removed one of its backups meanwhile. A broken link has no bytes.
        let is_gone =
            |it: &ListedBackup| it.header.as_ref().is_err_and(DestinationError::is_missing);
        found.retain(|it| it.backup.bytes == 0 || !is_gone(it));
        Ok(found)
    })
}

/// True if `found` makes a new backup with `header` for the keys `to` needless: it has the same
/// content and origin, and is [sound](super::is_sound).
pub async fn is_unchanged(found: &ListedBackup, header: &Header, to: &Recipients) -> Result<bool> {
    let Ok(old) = &found.header else { return Ok(false) };
    let is_same = old.cluster.is_some()
        && (&old.cluster, &old.schedule) == (&header.cluster, &header.schedule)
        && (&old.database, old.database_id) == (&header.database, header.database_id)
        && (old.version, old.digest) == (header.version, header.digest);
    if !is_same {
        return Ok(false);
    }

    let Backup { file, bytes, .. } = &found.backup;
    let has_same_keys = if to.is_empty() {
        !file.to_string().ends_with(encryption::SUFFIX)
    } else {
        to.match_file(file, *bytes).await?
    };
    Ok(has_same_keys && super::is_sound(file).await?)
}

/// Adds a backup. Returns the new file and its size. The header records which of `earlier` are of
/// other clusters, and its time may move forward by some seconds.
pub fn add_after<'a>(
    archive: &'a StoragePath,
    earlier: &'a [ListedBackup],
    header: &'a mut Header,
    pieces: ByteStream<'a>,
    to: &'a Recipients,
) -> BoxFuture<'a, Result<(StoragePath, u64)>> {
    Box::pin(async move {
        let file = name_next(archive, earlier, header, to.suffix()).await?;
        let bytes = if to.is_empty() {
            let upload = file.create().await?.unless_present();
            super::file::write_with(upload, &file, header, pieces).await?
        } else {
            super::file::write_to(&file, header, pieces, to).await?
        };
        Ok((file, bytes))
    })
}

async fn name_next(
    archive: &StoragePath,
    earlier: &[ListedBackup],
    header: &mut Header,
    suffix: &str,
) -> Result<StoragePath> {
    let headers: Vec<&Header> = earlier.iter().filter_map(|it| it.header.as_ref().ok()).collect();
    header.foreign_until = header.find_foreign_until(&headers);
    let database = DatabaseName::new(&header.database)?;
    // Versions begin again after an import, so only the time tells backups apart and orders them.
    let present = backups(archive, &database).await?;
    let mut taken = humantime::parse_rfc3339(&header.taken)?;
    while present.iter().any(|backup| backup.taken == taken) {
        tokio::time::sleep(SECOND).await;
        taken += SECOND;
    }
    header.taken = humantime::format_rfc3339_seconds(taken).to_string();
    let name = format!("{}-v{}{SUFFIX}{suffix}", header.taken.replace(':', ""), header.version);
    Ok(archive.join(database.as_str()).join(&name))
}

/// Writes, reads and removes a small file, to find out if backups would work.
pub fn probe<'a>(archive: &'a StoragePath, name: &'a str) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        if let StoragePath::Local { path, .. } = archive.clone() {
            // Inside a node's data directory, a directory of backups could collide with its files.
            let is_inside = move || {
                let mut above = path.ancestors();
                Ok(above.any(|dir| dir.join("node.toml").is_file() && dir.join("log").is_dir()))
            };
            ensure!(!blocking(is_inside).await?, "{archive} is in the data directory of a node");
        }
        let file = archive.join(name);
        let mut upload = file.create().await?;
        upload.write(name.into()).await?;
        upload.finish().await?;
        let read = async { file.read(0..1).await.and(archive.list().await) }.await;
        read.and(file.remove().await)
    })
}

pub(super) fn parse_name(name: &str) -> Option<(SystemTime, u64)> {
    let name = name.strip_suffix(encryption::SUFFIX).unwrap_or(name);
    let (time, version) = name.strip_suffix(SUFFIX)?.split_once("Z-v")?;
    let date_and_hour = time.get(..13)?;
    let minute = time.get(13..15)?;
    let second = time.get(15..)?;
    let taken = humantime::parse_rfc3339(&format!("{date_and_hour}:{minute}:{second}Z")).ok()?;
    Some((taken, version.parse().ok()?))
}
