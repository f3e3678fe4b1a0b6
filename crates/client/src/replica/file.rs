//! The files of a replica. A download goes to `PATH-pull`, and reaches `PATH` only if the result
//! has the leader's digest. `PATH-revision` holds the *revision* of `PATH` (its version, digest and
//! history), and carries the lock.
//!
//! *Invariant*: `revision` is set only while the pages have its digest. So after a crash in the
//! middle of a change, the replica downloads all pages.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use quire_base::sqlite_file::{PAGE_SIZE_AT, VERSIONS};
use rusqlite::{Connection, OpenFlags};
use tokio::sync::OwnedMutexGuard;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::DriverError;
use crate::side_files::{beside, check_none_beside};
use crate::wire::pull::{PulledPage, Revision};

/// The lock of a sync. The blocking file work holds it, so it outlasts a cancelled call.
type SyncGuard = OwnedMutexGuard<()>;

pub(super) struct LocalFile {
    path: PathBuf,
    revision_file: File,
    pub revision: Option<Revision>,
    connection: Option<Connection>,
}

/// A download that has not reached the replica yet.
pub(super) struct Staging {
    path: PathBuf,
    file: Option<File>,
    /// Revision and page count that the download leads to.
    pub target: Option<(Revision, u64)>,
    /// Numbers of the pages in `file`, from 0.
    indexes: Vec<u64>,
    page_size: usize,
    /// XOR of the hashes of these pages.
    digest: u128,
    sync_guard: SyncGuard,
}

pub(super) enum DownloadResult {
    Done,
    /// The changed pages do not fit the file, so the next download must bring all pages.
    NeedsAllPages(SyncGuard),
}

fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let opened = options.read(true).write(true).create(true).truncate(false).open(path);
    opened.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

fn hash(index: u64, page: &[u8]) -> u128 {
    xxh3_128_with_seed(page, index + 1)
}

/// Returns the XOR of the hashes of those pages that the file has.
fn digest_of(file: &mut File, indexes: impl Iterator<Item = u64>) -> io::Result<u128> {
    let (bytes, mut size, mut digest) = (file.metadata()?.len(), [0; 2], 0);
    if bytes == 0 {
        return Ok(0);
    }
    file.seek(SeekFrom::Start(PAGE_SIZE_AT as u64))?;
    file.read_exact(&mut size)?;
    let size = if size == [0, 1] { 1 << 16 } else { u64::from(u16::from_be_bytes(size).max(512)) };
    let mut page = vec![0; size as usize];
    for index in indexes.take_while(|index| index * size < bytes) {
        file.seek(SeekFrom::Start(index * size))?;
        file.read_exact(&mut page)?;
        digest ^= hash(index, &page);
    }
    Ok(digest)
}

pub(super) fn adopt(path: &Path, revision: Revision) -> io::Result<()> {
    fs::write(beside(path, "-revision"), revision.to_string())?;
    let mut file = open_or_create(path)?;
    file.seek(SeekFrom::Start(VERSIONS.start as u64))?;
    file.write_all(&[1, 1])
}

impl Drop for LocalFile {
    /// Unlocks explicitly: a child process that another thread is spawning shares the descriptor.
    fn drop(&mut self) {
        let _ = self.revision_file.unlock();
    }
}

impl LocalFile {
    pub(super) fn open(path: PathBuf) -> io::Result<LocalFile> {
        let (named, mut text) = (beside(&path, "-revision"), Vec::new());
        let refuse = |why| io::Error::other(format!("{} {why}", path.display()));
        if !named.exists() && fs::metadata(&path).is_ok_and(|file| file.len() > 0) {
            return Err(refuse("exists, and is no replica: name another file"));
        }
        check_none_beside(&path)?;
        let mut revision_file = open_or_create(&named)?;
        revision_file.try_lock().map_err(|_| refuse("is in use by another replica"))?;
        revision_file.read_to_end(&mut text)?;
        let digest = digest_of(&mut open_or_create(&path)?, 0..).ok();
        let revision = str::from_utf8(&text).ok().and_then(Revision::parse);
        let revision = revision.filter(|revision| Some(revision.digest) == digest);
        Ok(LocalFile { path, revision_file, revision, connection: None })
    }

    pub(super) fn read<T>(
        &mut self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, DriverError> {
        if self.revision.is_none() {
            return Err(DriverError::Invalid("the replica has no data before a sync".to_owned()));
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let opened = self.connection.take();
        let opened = opened.map_or_else(|| Connection::open_with_flags(&self.path, flags), Ok);
        opened.and_then(|opened| work(self.connection.insert(opened))).map_err(|error| {
            let code = error
                .sqlite_error()
                .map_or(1, |it| i64::from(i32::from(it.extended_code)).unsigned_abs());
            DriverError::Sqlite { code, message: error.to_string() }
        })
    }

    pub(super) fn move_out(&mut self, to: &Path) -> io::Result<()> {
        (self.revision, self.connection) = (None, None);
        fs::rename(&self.path, to)?;
        fs::remove_file(beside(&self.path, "-revision"))
    }

    /// Begins a download. Returns the revision that it starts from.
    pub(super) fn stage(&self, sync_guard: SyncGuard) -> (Option<Revision>, Staging) {
        let (path, indexes) = (beside(&self.path, "-pull"), Vec::new());
        let (file, target, page_size, digest) = (None, None, 0, 0);
        (self.revision, Staging { path, file, target, indexes, page_size, digest, sync_guard })
    }

    pub(super) fn apply(&mut self, mut staged: Staging) -> io::Result<DownloadResult> {
        let (revision, page_count) = staged.target.ok_or(io::ErrorKind::UnexpectedEof)?;
        if self.revision == Some(revision) {
            return Ok(DownloadResult::Done);
        }

        let (is_whole, mut file) =
            (staged.indexes.len() as u64 == page_count, open_or_create(&self.path)?);

        // Digest of the unchanged pages. XORed with that of the new ones, it must be the leader's.
        let kept = match self.revision {
            // For an empty database the node sends a synthetic first page. Cancel its hash.
            _ if revision.version == 0 => Some(staged.digest),
            Some(known) if !is_whole => {
                let lost = digest_of(&mut file, staged.indexes.iter().copied().chain(page_count..));
                lost.ok().map(|lost| known.digest ^ lost)
            }
            _ => is_whole.then_some(0),
        };
        if kept.map(|kept| kept ^ staged.digest) != Some(revision.digest) {
            if is_whole || self.revision.take().is_none() {
                return Err(io::Error::other("the download does not have the leader's digest"));
            }
            return Ok(DownloadResult::NeedsAllPages(staged.sync_guard));
        }

        // Close the connection: the schema may change while the schema cookie stays the same.
        (self.revision, self.connection) = (None, None);
        match staged.file.take().filter(|_| revision.version > 0) {
            Some(pages) if is_whole => {
                pages.sync_data()?;
                fs::rename(&staged.path, &self.path)?;
            }
            Some(pages) => staged.patch(pages, &mut file, page_count)?,
            None => file.set_len(0)?,
        }
        // The next download would overwrite the file anyway.
        let _ = fs::remove_file(&staged.path);

        // The revision comes last, after its pages are synced.
        let text = revision.to_string();
        self.revision_file.rewind()?;
        self.revision_file.write_all(text.as_bytes())?;
        self.revision_file.set_len(text.len() as u64)?;
        self.revision_file.sync_data()?;
        self.revision = Some(revision);
        Ok(DownloadResult::Done)
    }
}

impl Staging {
    /// Forgets the pages of a download that broke off.
    pub(super) fn restart(&mut self) {
        (self.file, self.target, self.digest) = (None, None, 0);
        self.indexes.clear();
    }

    pub(super) fn add(&mut self, pages: Vec<PulledPage>) -> io::Result<()> {
        let mut bytes = Vec::new();
        for PulledPage { index, content } in pages {
            let is_next = self.indexes.last().is_none_or(|last| *last < index)
                && self.target.is_some_and(|(_, page_count)| index < page_count);
            if !is_next || content.len() < VERSIONS.end {
                return Err(io::Error::other("the node sent a page that does not fit"));
            }
            let start = bytes.len();
            bytes.extend_from_slice(&content);
            if index == 0 {
                bytes[start..][VERSIONS].fill(1);
            }
            self.digest ^= hash(index, &bytes[start..]);
            self.indexes.push(index);
            self.page_size = content.len();
        }
        if self.file.is_none() && !bytes.is_empty() {
            self.file.insert(open_or_create(&self.path)?).set_len(0)?;
        }
        self.file.iter_mut().try_for_each(|file| file.write_all(&bytes))
    }

    fn patch(&self, mut pages: File, file: &mut File, page_count: u64) -> io::Result<()> {
        pages.rewind()?;
        let (mut pages, mut page) = (BufReader::new(pages), vec![0; self.page_size]);
        for index in &self.indexes {
            pages.read_exact(&mut page)?;
            file.seek(SeekFrom::Start(index * page.len() as u64))?;
            file.write_all(&page)?;
        }
        file.set_len(page_count * page.len() as u64)?;
        file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::LocalFile;

    /// A program had its own database at the path, and crashed. SQLite would read that log as a
    /// part of the replica.
    #[test]
    fn the_log_of_an_earlier_database_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("shop.db-wal"), "frames").unwrap();
        let error = LocalFile::open(dir.path().join("shop.db")).err().unwrap();
        assert!(error.to_string().ends_with("shop.db-wal"), "{error}");
    }

    #[test]
    fn a_copy_of_its_descriptor_does_not_keep_a_closed_replica_locked() {
        let dir = tempfile::tempdir().unwrap();
        let open = || LocalFile::open(dir.path().join("shop.db"));
        let first = open().unwrap();
        let _inherited = first.revision_file.try_clone().unwrap();
        assert!(open().is_err());
        drop(first);
        assert!(open().is_ok());
    }
}
