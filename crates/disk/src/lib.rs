//! Access to a node's files. A [`Disk`] is rooted at the node's data directory. Tests can replace
//! the disk, and so cause power cuts, damage and full disks at each call.
//!
//! Paths are relative to the data directory. The only part of a path that comes from a client is a
//! database name, which is validated first.
//!
//! The content of a file is sure to survive a power cut only after [`DiskFile::sync`]. A created,
//! renamed or removed name is sure to survive only after [`Disk::sync_dir`].
//!
//! *Invariant*: the store opens, renames and removes its files only through a [`Disk`].

#![warn(unreachable_pub)]

mod closing;
mod descriptors;
mod real;
mod room;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use descriptors::{OpenError, with_descriptor};
pub use real::{RealDisk, create_private_dir};
pub use room::DiskRoom;

use quire_base::planted::{Bug, planted};

pub trait Disk: Send + Sync + 'static {
    /// Creates an empty file for reading and writing. Empties an existing one.
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens an existing file for reading and writing. `NotFound` when there is none.
    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Creates a nameless file under `tmp/`. It disappears when dropped, and after a crash.
    fn temp(&self) -> io::Result<Arc<dyn DiskFile>>;

    /// Renames a file, replacing `to`. Durable after `sync_dir` of both directories.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. `NotFound` when there is none. Durable after `sync_dir`.
    fn remove(&self, path: &str) -> io::Result<()>;

    /// True when a file or directory of that name exists.
    fn exists(&self, path: &str) -> io::Result<bool>;

    /// Sorted names (not paths) of the files in a directory. Empty when there is no directory.
    fn list(&self, dir: &str) -> io::Result<Vec<String>>;

    /// Creates a directory and its parents, if they are missing. "" is the data directory itself.
    fn create_dir(&self, dir: &str) -> io::Result<()>;

    /// Makes the names in a directory durable. "" is the data directory itself.
    fn sync_dir(&self, dir: &str) -> io::Result<()>;

    /// Returns the free space of the disk in bytes.
    fn available_bytes(&self) -> io::Result<u64>;

    /// Time since 1970 at which a file was created. A rename keeps that time, and a copy does not.
    /// `None` if the disk does not store it.
    fn birth_time(&self, path: &str) -> io::Result<Option<Duration>> {
        let _ = path;
        Ok(None)
    }

    /// Number of files that may be open at a time.
    fn files_max(&self) -> usize {
        usize::MAX
    }

    /// Number of threads that may write and sync files at the same time. With 1, the disk gets its
    /// calls in the same order in each run.
    fn syncs_max(&self) -> usize {
        1
    }

    /// Limits the sum of all file sizes. A write beyond the limit fails as on a full disk. `None`
    /// removes the limit.
    fn set_budget(&self, bytes_max: Option<u64>);
}

/// Open file. Each read and write takes an offset, so that threads can share a file.
pub trait DiskFile: Send + Sync + 'static {
    /// Reads into `buf` from `offset`. Returns the number of bytes read. Only the end of the file
    /// causes a short read.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes all of `data` at `offset`. The file grows if necessary.
    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()>;

    /// Makes the file's bytes and length durable (fdatasync).
    fn sync(&self) -> io::Result<()>;

    /// Sets the length. New bytes read as zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;

    fn len(&self) -> io::Result<u64>;

    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Reserves space for `len` bytes, so that writing them cannot fail on a full disk. A shorter
    /// file grows; new bytes read as zeros.
    fn allocate(&self, len: u64) -> io::Result<()>;

    /// Locks or unlocks the bytes of a database file that SQLite uses for its own file locks. So
    /// another program that opens the file with SQLite cannot write, and sees no half-written page.
    ///
    /// The store holds `Reserved` while the file is open, and `Exclusive` while a checkpoint copies
    /// pages into the file. Never waits: fails with `WouldBlock` when another process holds a
    /// conflicting lock.
    fn sqlite_lock(&self, level: SqliteLock) -> io::Result<()>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqliteLock {
    Unlocked,
    /// RESERVED: other processes may read but not write.
    Reserved,
    /// EXCLUSIVE: other processes can neither read nor write.
    Exclusive,
}

/// Reads exactly `buf.len()` bytes, or fails with `UnexpectedEof`.
pub fn read_exact_at(file: &dyn DiskFile, buf: &mut [u8], offset: u64) -> io::Result<()> {
    let got = file.read_at(buf, offset)?;
    if got < buf.len() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

/// Turns the error `NotFound` into `None`.
pub fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

pub fn read_all(disk: &dyn Disk, path: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(path)?;
    let len = usize::try_from(file.len()?).map_err(|_| io::ErrorKind::FileTooLarge)?;
    let mut bytes = vec![0; len];
    read_exact_at(&*file, &mut bytes, 0)?;
    Ok(bytes)
}

/// Removes a file of the top directory durably, if it exists.
pub fn discard(disk: &dyn Disk, name: &str) -> io::Result<()> {
    if disk.exists(name)? {
        disk.remove(name)?;
        disk.sync_dir("")?;
    }
    Ok(())
}

/// Replaces a small file as a whole, durably: new file, fsync, rename, fsync of the directory.
/// Waits if no file descriptor is free.
pub fn replace(disk: &dyn Disk, path: &str, bytes: &[u8]) -> io::Result<()> {
    let new = format!("{path}.new");
    let file = with_descriptor(|| disk.create(&new))?;
    file.write_at(bytes, 0)?;
    file.sync()?;
    disk.rename(&new, path)?;
    if planted(Bug::RenameNotSynced) {
        return Ok(());
    }
    let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
    with_descriptor(|| disk.sync_dir(dir))
}

pub fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
