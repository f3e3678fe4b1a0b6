//! Disk that is a directory of the machine's file system.
//!
//! One process owns a data directory at a time. The [`RealDisk`] holds an exclusive lock on the
//! file `lock` in its root until it is dropped.
//!
//! SQLite locks a database file by locking certain bytes of it, the *lock bytes*. This module locks
//! the same bytes with Linux's open-file-description locks. These locks conflict with the POSIX
//! locks of other programs that use SQLite. Unlike POSIX locks, they are not released when this
//! process closes another descriptor of the same file.
//!
//! The setting `limits.disk_budget` limits the bytes in the directory and in temporary files. A
//! call that would exceed the budget fails with `StorageFull`, as on a full disk.
//!
//! *Invariant*: no path leaves the root (`..` and absolute paths are refused).

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt, OpenOptionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, UNIX_EPOCH};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use parking_lot::Mutex;
use rustix::fs::FallocateFlags;
use rustix::io::retry_on_intr;

use super::closing::OpenFile;
use super::{Disk, DiskFile, SqliteLock, if_found};
use quire_base::threads::check_may_block;
use quire_base::{limits, owners};

/// Position of SQLite's lock bytes in every database file.
const PENDING_BYTE: i64 = 0x4000_0000;
const RESERVED_BYTE: i64 = PENDING_BYTE + 1;
const SHARED_FIRST: i64 = PENDING_BYTE + 2;
const SHARED_BYTES: i64 = 510;

const UNLIMITED: u64 = u64::MAX;

pub struct RealDisk {
    root: PathBuf,
    /// The file `lock`, kept open to hold the directory's lock. `None` after `open_shared`.
    _lock: Option<File>,
    budget: Arc<DiskBudget>,
    temp_count: AtomicU64,
}

/// Creates a directory and its missing parents. Only this user can access them.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(owners::explain(path))
}

/// Options that create or empty a file. Only this user can access the file.
fn new_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(true).mode(0o600);
    options
}

fn create_root(root: &Path) -> io::Result<()> {
    if !root.exists() {
        create_private_dir(root)?;
        if let Some(parent) = root.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            File::open(parent)?.sync_all()?;
        }
    }
    Ok(())
}

impl RealDisk {
    /// Opens a data directory and takes its lock. `WouldBlock` when another node holds the lock.
    pub fn open(root: &Path) -> io::Result<Arc<RealDisk>> {
        create_root(root)?;
        let path = root.join("lock");
        let lock = new_file().truncate(false).open(&path).map_err(owners::explain(&path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(
                io::ErrorKind::WouldBlock,
                format!("another node uses the data directory {}", root.display()),
            ),
            TryLockError::Error(error) => error,
        })?;
        let disk = RealDisk::at_root(root, Some(lock));
        disk.empty_tmp()?;
        Ok(Arc::new(disk))
    }

    /// Opens a directory that several processes may use. Unlike `open`, takes no lock and does not
    /// empty the subdirectory `tmp`.
    pub fn open_shared(root: &Path) -> io::Result<Arc<RealDisk>> {
        create_root(root)?;
        Ok(Arc::new(RealDisk::at_root(root, None)))
    }

    fn at_root(root: &Path, lock: Option<File>) -> RealDisk {
        RealDisk {
            root: root.to_owned(),
            _lock: lock,
            budget: Arc::new(DiskBudget {
                root: root.to_owned(),
                bytes_max: AtomicU64::new(UNLIMITED),
                growing: Mutex::new(()),
                temp_files: Mutex::default(),
            }),
            temp_count: AtomicU64::new(0),
        }
    }

    /// Removes the temporary files that an earlier process left in `tmp`.
    fn empty_tmp(&self) -> io::Result<()> {
        for name in self.list("tmp")? {
            std::fs::remove_file(self.root.join("tmp").join(name))?;
        }
        Ok(())
    }

    fn at(&self, path: &str) -> io::Result<PathBuf> {
        check_may_block();
        let path = Path::new(path);
        if path.components().all(|part| matches!(part, Component::Normal(_))) {
            Ok(self.root.join(path))
        } else {
            Err(io::Error::new(io::ErrorKind::InvalidInput, "path outside of the data directory"))
        }
    }

    fn file(&self, file: File, synced_from: u64) -> Arc<dyn DiskFile> {
        let (file, budget) = (file.into(), self.budget.clone());
        Arc::new(RealFile { file, budget, synced_from, unsynced_bytes: 0.into() })
    }
}

impl Disk for RealDisk {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.at(path)?;
        Ok(self.file(new_file().open(&path).map_err(owners::explain(&path))?, 0))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.at(path)?;
        let opened = OpenOptions::new().read(true).write(true).open(&path);
        Ok(self.file(opened.map_err(owners::explain(&path))?, 0))
    }

    fn temp(&self) -> io::Result<Arc<dyn DiskFile>> {
        let dir = self.root.join("tmp");
        create_private_dir(&dir)?;
        let path = dir.join(format!("{}", self.temp_count.fetch_add(1, Ordering::Relaxed)));
        let file = new_file().open(&path)?;
        std::fs::remove_file(&path)?;
        let file = self.file(file, TEMP_CACHED_BYTES);
        let mut temp_files = self.budget.temp_files.lock();
        temp_files.retain(|file| file.strong_count() > 0);
        temp_files.push(Arc::downgrade(&file));
        Ok(file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.at(from)?, self.at(to)?)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        std::fs::remove_file(self.at(path)?)
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        self.at(path)?.try_exists()
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let path = self.at(dir)?;
        let entries = if_found(std::fs::read_dir(&path).map_err(owners::explain(&path)))?;
        let mut names = Vec::new();
        for entry in entries.into_iter().flatten() {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                // Skips a name that is not UTF-8: the node cannot have created that file.
                names.extend(entry.file_name().into_string().ok());
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        create_private_dir(&self.at(dir)?)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        File::open(self.at(dir)?)?.sync_all()
    }

    fn available_bytes(&self) -> io::Result<u64> {
        check_may_block();
        let stat = rustix::fs::statvfs(&self.root)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize).min(self.budget.available_bytes()?))
    }

    fn birth_time(&self, path: &str) -> io::Result<Option<Duration>> {
        let created = std::fs::metadata(self.at(path)?)?.created().ok();
        // Some file systems report 0 for every file.
        Ok(created.and_then(|at| at.duration_since(UNIX_EPOCH).ok()).filter(|at| !at.is_zero()))
    }

    fn files_max(&self) -> usize {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
    }

    fn syncs_max(&self) -> usize {
        // Each thread has up to four files open. Together they get 1/32 of the descriptors.
        (self.files_max() / 128).clamp(1, limits::SYNCS_MAX)
    }

    fn set_budget(&self, bytes_max: Option<u64>) {
        self.budget.bytes_max.store(bytes_max.unwrap_or(UNLIMITED), Ordering::SeqCst);
    }
}

/// Number of unsynced bytes at which a write also syncs the file. Without this limit, a checkpoint
/// would sync all its pages at once. That would occupy the disk for seconds and delay the syncs of
/// the Raft log.
const UNSYNCED_BYTES_MAX: u64 = 8 << 20;

/// Size of the first part of a temporary file, in which writes never cause a sync. Writes beyond
/// this part count towards `UNSYNCED_BYTES_MAX`. Without any syncs, the kernel would collect
/// gigabytes of a large temporary file and then write them all at once.
const TEMP_CACHED_BYTES: u64 = 128 << 20;

struct RealFile {
    file: OpenFile,
    budget: Arc<DiskBudget>,
    /// Only writes at or after this offset count in `unsynced_bytes`. The offset is
    /// `TEMP_CACHED_BYTES` for a temporary file, else 0.
    synced_from: u64,
    unsynced_bytes: AtomicU64,
}

impl DiskFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        check_may_block();
        let mut got = 0;
        while got < buf.len() {
            match self.file.read_at(&mut buf[got..], offset + got as u64) {
                Ok(0) => break,
                Ok(n) => got += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(got)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        check_may_block();
        self.budget.growing_to(&self.file, offset.saturating_add(data.len() as u64), || {
            self.file.write_all_at(data, offset)
        })?;
        if offset >= self.synced_from
            && self.unsynced_bytes.fetch_add(data.len() as u64, Ordering::Relaxed)
                >= UNSYNCED_BYTES_MAX
        {
            self.sync()?;
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        check_may_block();
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        check_may_block();
        self.budget.growing_to(&self.file, len, || self.file.set_len(len))
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        check_may_block();
        self.budget.growing_to(&self.file, len, || allocate(&self.file, len))
    }

    fn sqlite_lock(&self, level: SqliteLock) -> io::Result<()> {
        match level {
            SqliteLock::Unlocked => self.lock_bytes(libc::F_UNLCK, PENDING_BYTE, SHARED_BYTES + 2),
            SqliteLock::Reserved => {
                self.lock_bytes(libc::F_WRLCK, RESERVED_BYTE, 1)?;
                self.lock_bytes(libc::F_UNLCK, PENDING_BYTE, 1)?;
                self.lock_bytes(libc::F_UNLCK, SHARED_FIRST, SHARED_BYTES)
            }
            SqliteLock::Exclusive => {
                // Locks the PENDING byte first, which keeps new readers out. If a reader still
                // holds the SHARED bytes, this call fails. PENDING then stays locked until the
                // caller asks for `Reserved` or `Unlocked`.
                self.lock_bytes(libc::F_WRLCK, RESERVED_BYTE, 1)?;
                self.lock_bytes(libc::F_WRLCK, PENDING_BYTE, 1)?;
                self.lock_bytes(libc::F_WRLCK, SHARED_FIRST, SHARED_BYTES)
            }
        }
    }
}

impl RealFile {
    fn lock_bytes(&self, kind: i32, start: i64, len: i64) -> io::Result<()> {
        let lock = libc::flock {
            l_type: kind as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: start,
            l_len: len,
            l_pid: 0,
        };
        match fcntl(&*self.file, FcntlArg::F_OFD_SETLK(&lock)) {
            Ok(_) => Ok(()),
            Err(nix::errno::Errno::EACCES | nix::errno::Errno::EAGAIN) => {
                let mut holder = lock;
                let asked = fcntl(&*self.file, FcntlArg::F_OFD_GETLK(&mut holder));
                // The kernel gives no process id if the lock's holder runs in another container.
                let who = match asked {
                    Ok(_) if holder.l_pid > 0 => format!("process {}", holder.l_pid),
                    _ => "another process".to_owned(),
                };
                let what = format!("{who} holds SQLite's lock on a database file");
                Err(io::Error::new(io::ErrorKind::WouldBlock, what))
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn allocate(file: &File, len: u64) -> io::Result<()> {
    if len == 0 {
        return Ok(());
    }
    match retry_on_intr(|| rustix::fs::fallocate(file, FallocateFlags::empty(), 0, len)) {
        Ok(()) => Ok(()),
        Err(rustix::io::Errno::OPNOTSUPP) => {
            // This file system has no `fallocate`, so the space is reserved by writing zeros.
            let zeros = vec![0; 64 << 10];
            let mut at = file.metadata()?.len();
            while at < len {
                let n = usize::try_from(len - at).unwrap_or(usize::MAX).min(zeros.len());
                file.write_all_at(&zeros[..n], at)?;
                at += n as u64;
            }
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}

struct DiskBudget {
    root: PathBuf,
    bytes_max: AtomicU64,
    growing: Mutex<()>,
    /// Temporary files. No listing of the directory shows them.
    temp_files: Mutex<Vec<Weak<dyn DiskFile>>>,
}

impl DiskBudget {
    /// Runs `grow`, which extends `file` to at least `len` bytes, if the budget allows it.
    fn growing_to(
        &self,
        file: &File,
        len: u64,
        grow: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let bytes_max = self.bytes_max.load(Ordering::SeqCst);
        if bytes_max == UNLIMITED {
            return grow();
        }
        let _growing = self.growing.lock();
        let growth = len.saturating_sub(file.metadata()?.len());
        if growth > 0 && self.used_bytes()?.saturating_add(growth) > bytes_max {
            let what = "limits.disk_budget is used up";
            return Err(io::Error::new(io::ErrorKind::StorageFull, what));
        }
        grow()
    }

    fn available_bytes(&self) -> io::Result<u64> {
        match self.bytes_max.load(Ordering::SeqCst) {
            UNLIMITED => Ok(UNLIMITED),
            bytes_max => Ok(bytes_max.saturating_sub(self.used_bytes()?)),
        }
    }

    fn used_bytes(&self) -> io::Result<u64> {
        let temp_files: Vec<_> = self.temp_files.lock().iter().filter_map(Weak::upgrade).collect();
        temp_files.iter().try_fold(tree_bytes(&self.root)?, |sum, file| Ok(sum + file.len()?))
    }
}

fn tree_bytes(dir: &Path) -> io::Result<u64> {
    let mut sum = 0_u64;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        // The file may have been removed after the directory was listed.
        let Some(meta) = if_found(entry.metadata())? else { continue };
        sum += if meta.is_dir() { tree_bytes(&entry.path())? } else { meta.len() };
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::{Disk, RealDisk, SqliteLock};
    use crate::{read_all, replace};

    #[test]
    fn a_second_node_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let first = RealDisk::open(dir.path()).unwrap();
        let error = RealDisk::open(dir.path()).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
        assert!(error.to_string().contains("another node"), "{error}");
        drop(first);
        RealDisk::open(dir.path()).unwrap();
    }

    #[test]
    fn files_and_names() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(&dir.path().join("new/er")).unwrap();
        disk.create_dir("a/b").unwrap();
        replace(&*disk, "a/b/c", b"hello").unwrap();
        replace(&*disk, "a/b/c", b"world").unwrap();
        assert_eq!(read_all(&*disk, "a/b/c").unwrap(), b"world");
        assert_eq!(disk.list("a/b").unwrap(), ["c"]);
        assert_eq!(disk.list("a").unwrap(), [""; 0]);
        assert_eq!(disk.list("nowhere").unwrap(), [""; 0]);
        let file = disk.open("a/b/c").unwrap();
        file.allocate(4096).unwrap();
        assert_eq!(file.len().unwrap(), 4096);
        let mut buf = [1; 8];
        assert_eq!(file.read_at(&mut buf, 4092).unwrap(), 4);
        assert_eq!(disk.open("none").err().unwrap().kind(), io::ErrorKind::NotFound);
        assert_eq!(disk.remove("none").unwrap_err().kind(), io::ErrorKind::NotFound);
        assert!(disk.create("../x").is_err() && disk.create("/x").is_err());
        let temp = disk.temp().unwrap();
        temp.write_at(b"x", 10).unwrap();
        assert_eq!((temp.len().unwrap(), disk.list("tmp").unwrap().len()), (11, 0));
        disk.sync_dir("").unwrap();
        assert!(disk.available_bytes().unwrap() > 0);
    }

    #[test]
    fn only_the_owner_reads_a_data_directory() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("new");
        let disk = RealDisk::open(&root).unwrap();
        disk.create_dir("databases").unwrap();
        replace(&*disk, "databases/shop.db", b"x").unwrap();
        let mode = |path| std::fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
        for (path, expected) in
            [("", 0o700), ("databases", 0o700), ("databases/shop.db", 0o600), ("lock", 0o600)]
        {
            assert_eq!(mode(path), expected, "{path}");
        }
    }

    #[test]
    fn the_budget_is_a_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path()).unwrap();
        disk.set_budget(Some(1000));
        let file = disk.create("f").unwrap();
        file.allocate(800).unwrap();
        assert_eq!(disk.available_bytes().unwrap(), 200);
        file.write_at(&[1; 100], 700).unwrap();
        let error = file.write_at(&[1; 300], 790).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        disk.set_budget(None);
        file.write_at(&[1; 300], 790).unwrap();
    }

    #[test]
    fn sqlite_itself_meets_the_lock_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path()).unwrap();
        let sqlite = rusqlite::Connection::open(dir.path().join("x.db")).unwrap();
        sqlite.busy_timeout(std::time::Duration::ZERO).unwrap();
        sqlite.execute_batch("create table t(a)").unwrap();
        let count = || sqlite.query_row("select count(*) from t", [], |r| r.get::<_, i64>(0));
        let file = disk.open("x.db").unwrap();
        file.sqlite_lock(SqliteLock::Reserved).unwrap();
        assert!(sqlite.execute_batch("insert into t values(1)").is_err());
        assert_eq!(count().unwrap(), 0);
        file.sqlite_lock(SqliteLock::Exclusive).unwrap();
        assert!(count().is_err());
        file.sqlite_lock(SqliteLock::Reserved).unwrap();
        assert_eq!(count().unwrap(), 0);
        file.sqlite_lock(SqliteLock::Unlocked).unwrap();
        sqlite.execute_batch("begin immediate; insert into t values(1)").unwrap();
        let error = file.sqlite_lock(SqliteLock::Reserved).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }
}
