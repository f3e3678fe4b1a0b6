//! Finds the pages that a file's commits have changed, and collects them for the next sync.
//!
//! The *full comparison* compares each page of one snapshot with its remembered hash. The *fast
//! path* reads only the new frames of the WAL. It is taken only if those hold each commit since the
//! last capture.
//!
//! *Invariant*: between two calls, the hashes are those of the file at the remembered WAL index
//! header, and the spool has each page that has changed since the last batch.

mod file;
mod snapshot;
mod spool;
#[cfg(test)]
mod tests;
pub mod wal;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use quire_base::sqlite_file::VERSIONS;
use quire_store::pages::{PageNo, page_hash};

pub(crate) use file::WalFile;
pub(crate) use snapshot::WalSnapshot;
pub(crate) use spool::PageSpool;
use wal::WalIndexHeader;

/// Bytes that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// The hash of each page of a database. An added page has 0 until its content is known.
#[derive(Default)]
pub(crate) struct FileHashes {
    of_pages: Vec<u128>,
    /// XOR of them all.
    pub digest: u128,
}

impl FileHashes {
    /// Reads a database that has no WAL.
    pub(crate) fn of_file(path: &Path, page_size: usize) -> io::Result<FileHashes> {
        let file = File::open(path)?;
        let mut hashes = FileHashes::default();
        let count = file.metadata()?.len() / page_size as u64;
        hashes.resize(count.try_into().map_err(io::Error::other)?);
        read_pages(&file, page_size, hashes.count(), |number, page| {
            hashes.set(number, page);
            Ok(())
        })?;
        Ok(hashes)
    }

    fn count(&self) -> PageNo {
        self.of_pages.len() as PageNo
    }

    fn resize(&mut self, count: PageNo) {
        self.digest =
            self.of_pages.iter().skip(count as usize).fold(self.digest, |all, it| all ^ it);
        self.of_pages.resize(count as usize, 0);
    }

    /// Returns true if the page has changed. Rewrites `page` into the form that it has in the
    /// cluster.
    fn set(&mut self, number: PageNo, page: &mut [u8]) -> bool {
        let hash = hash_in_cluster(number, page);
        let before = std::mem::replace(&mut self.of_pages[number as usize - 1], hash);
        self.digest ^= before ^ hash;
        before != hash
    }
}

fn hash_in_cluster(number: PageNo, page: &mut [u8]) -> u128 {
    if number == 1 {
        page[VERSIONS].fill(1);
    }
    page_hash(number, page)
}

/// Gives each of the first `count` pages to `each`. Those beyond the file's end have only zeros.
fn read_pages(
    file: &File,
    page_size: usize,
    count: PageNo,
    mut each: impl FnMut(PageNo, &mut [u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    for first in (0..count).step_by(CHUNK_BYTES / page_size) {
        let start = u64::from(first) * page_size as u64;
        let mut filled = 0;
        while let more @ 1.. = file.read_at(&mut chunk[filled..], start + filled as u64)? {
            filled += more;
        }
        chunk[filled..].fill(0);
        for (index, page) in (first..count).zip(chunk.chunks_mut(page_size)) {
            each(index + 1, page)?;
        }
    }
    Ok(())
}

pub(crate) struct Capture {
    /// `None` before the first capture.
    header: Option<WalIndexHeader>,
    hashes: FileHashes,
    spool: PageSpool,
    /// Directory for the temporary file of a large spool.
    directory: PathBuf,
}

/// The pages that lead from the previous batch to the file at `header`.
pub(crate) struct PageBatch {
    pub header: WalIndexHeader,
    pub page_count: PageNo,
    pub digest: u128,
    pub pages: PageSpool,
}

impl Capture {
    /// `hashes` are those of the cluster's version.
    pub(crate) fn new(hashes: FileHashes, directory: &Path) -> Capture {
        Capture {
            header: None,
            hashes,
            spool: PageSpool::new(directory),
            directory: directory.into(),
        }
    }

    pub(crate) fn digest(&self) -> u128 {
        self.hashes.digest
    }

    /// Captures all that the file has committed before the call. Returns the header after that.
    pub(crate) fn advance(&mut self, file: &WalFile) -> Result<WalIndexHeader> {
        let header = file.header()?;
        if self.read_frames(file, header)? {
            return self.finish(file, header);
        }
        let header = self.compare(&WalSnapshot::begin(file)?)?;
        self.finish(file, header)
    }

    /// Captures all commits up to a new snapshot, and returns the snapshot.
    pub(crate) fn advance_to_snapshot<'a>(&mut self, file: &'a WalFile) -> Result<WalSnapshot<'a>> {
        let snapshot = WalSnapshot::begin(file)?;
        if !self.read_frames(file, snapshot.header)? {
            self.compare(&snapshot)?;
        }
        self.finish(file, snapshot.header).map(|_| snapshot)
    }

    pub(crate) fn take_batch(&mut self, file: &WalFile) -> Result<PageBatch> {
        let header = self.advance(file)?;
        let pages = std::mem::replace(&mut self.spool, PageSpool::new(&self.directory));
        Ok(PageBatch { header, page_count: self.hashes.count(), digest: self.hashes.digest, pages })
    }

    /// Remembers `header` as captured. Fails if the database, WAL or index file was replaced.
    fn finish(&mut self, file: &WalFile, header: WalIndexHeader) -> Result<WalIndexHeader> {
        file.check_not_replaced()?;
        Ok(*self.header.insert(header))
    }

    /// The fast path. Returns false if the WAL no longer has each commit up to `now`. Overwritten
    /// frames may then have been captured as pages, which [`Capture::compare`] corrects.
    fn read_frames(&mut self, file: &WalFile, now: WalIndexHeader) -> Result<bool> {
        let Some(before) = self.header else { return Ok(false) };
        if before == now {
            return Ok(true);
        }
        let commits = now.commits_since(&before);
        let is_same_log = now.salt() == before.salt();
        let first = if is_same_log { before.frames() } else { 0 };
        // The index has gone backwards, so the file has lost commits. A sync would make the cluster
        // lose them too.
        ensure!(commits >= 0 && first <= now.frames(), "SQLite has rebuilt the index of its WAL");

        let known = self.hashes.count();
        if first < now.frames() {
            self.hashes.resize(now.page_count());
        }
        let mut commit_frames = 0;
        let mut previous = 0;
        let is_whole = file.read_frames(first..now.frames(), now.salt(), |frame| {
            if frame.page <= self.hashes.count() {
                self.put(frame.page, frame.content)?;
            }
            // SQLite may repeat the last frame of a commit, to fill a sector. To count too few
            // commits is safe: it only causes a full comparison.
            let index = frame.page as usize - 1;
            let hash = self.hashes.of_pages.get(index).copied().unwrap_or_default();
            let is_padding = std::mem::replace(&mut previous, hash) == hash;
            commit_frames += i32::from(frame.ends_commit && !is_padding);
            Ok(())
        })?;

        // SQLite publishes a new salt before it overwrites a frame.
        if file.header()?.salt() != now.salt() {
            return Ok(false);
        }
        ensure!(is_whole, "its WAL lacks frames that SQLite has committed");

        // SQLite never writes its lock-byte page. So an added page without a frame has only zeros.
        for number in known + 1..=self.hashes.count() {
            if self.hashes.of_pages[number as usize - 1] == 0 {
                self.put(number, &mut vec![0; file.page_size])?;
            }
        }

        // If SQLite has restarted the WAL, its frames suffice only if they have all new commits.
        Ok(is_same_log || commit_frames == commits)
    }

    /// The full comparison. Returns the snapshot's header.
    fn compare(&mut self, snapshot: &WalSnapshot<'_>) -> Result<WalIndexHeader> {
        self.hashes.resize(snapshot.page_count);
        snapshot.read_pages(|number, page| self.put(number, page))?;
        Ok(snapshot.header)
    }

    fn put(&mut self, number: PageNo, page: &mut [u8]) -> io::Result<()> {
        if self.hashes.set(number, page) { self.spool.put(number, page) } else { Ok(()) }
    }
}
