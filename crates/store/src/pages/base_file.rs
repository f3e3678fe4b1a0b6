//! The base: a database's ordinary SQLite file on disk, and the hash of each page in `NAME.sum`. A
//! hash has 16 bytes, little-endian, and the hashes are in the order of the pages.
//!
//! *Invariant*: a page is served only if it matches its hash.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use quire_base::planted::{Bug, planted};
use quire_disk::{Disk, DiskFile, SqliteLock, read_exact_at};

use super::page::{PageNo, page_hash};

pub(crate) const HASH_BYTES: u64 = 16;

/// Offset of two bytes in SQLite's header: the file format's write version and read version.
const VERSIONS_AT: usize = 18;

/// Invalid values for the two bytes at `VERSIONS_AT`. They make SQLite refuse the file.
const INVALID_VERSIONS: [u8; 2] = [0xFF; 2];

/// Most bytes of neighbouring pages that a checkpoint writes with one call.
const RUN_BYTES_MAX: usize = 1 << 20;

/// The files of one copy of a database: its pages and their hashes.
pub(crate) struct BaseFile {
    pages: Arc<dyn DiskFile>,
    sums: Arc<dyn DiskFile>,
    page_size: usize,
}

/// Copies pages of another version into a base, in ascending order. Until all pages are copied, the
/// first page has invalid header bytes (the *mark*), so that SQLite in another program refuses the
/// file. The first page is always among the copied pages, because every transaction changes it.
/// After a crash the mark may stay until the node starts again.
pub(crate) struct BaseWriter<'base> {
    base: &'base BaseFile,
    /// Correct values of the two bytes that the mark replaces. `finish` writes them.
    versions: Option<[u8; 2]>,
    run: PageRun,
}

/// Neighbouring pages that are not written yet, and their hashes.
#[derive(Default)]
struct PageRun {
    first: PageNo,
    count: u32,
    pages: Vec<u8>,
    hashes: Vec<u8>,
}

/// Result of reading a page from the base.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum BaseRead {
    /// The page matches this hash.
    Good(u128),
    /// The page is incomplete or does not match its hash.
    Mismatch,
}

pub(crate) fn pages_path(name: &str) -> String {
    format!("databases/{name}.db")
}

pub(crate) fn sums_path(name: &str) -> String {
    format!("databases/{name}.sum")
}

impl BaseFile {
    /// Opens the files of database `name`, and creates missing ones.
    pub(crate) fn open(disk: &dyn Disk, name: &str, page_size: usize) -> io::Result<BaseFile> {
        let paths = [pages_path(name), sums_path(name)];
        BaseFile::open_at(disk, Some("databases"), &paths, page_size, true)
    }

    /// Opens the files of pages and hashes. If `creates`, creates missing files and syncs `dir`.
    pub(crate) fn open_at(
        disk: &dyn Disk,
        dir: Option<&str>,
        [pages, sums]: &[String; 2],
        page_size: usize,
        creates: bool,
    ) -> io::Result<BaseFile> {
        let open = |path: &str| match disk.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && creates => {
                let file = disk.create(path)?;
                if let Some(dir) = dir {
                    disk.sync_dir(dir)?;
                }
                Ok(file)
            }
            other => other,
        };
        let (pages, sums) = (open(pages)?, open(sums)?);
        Ok(BaseFile { pages, sums, page_size })
    }

    fn offset(&self, page: PageNo) -> u64 {
        // The cast loses nothing: a page size is at most 65,536.
        (u64::from(page) - 1) * self.page_size as u64
    }

    /// Reads a whole page into `out` and compares it with its hash.
    pub(crate) fn read(&self, page: PageNo, out: &mut [u8]) -> io::Result<BaseRead> {
        self.read_expecting(page, None, out)
    }

    /// Like [`BaseFile::read`], but does not read the hash if the page has the `expected` one.
    pub(crate) fn read_expecting(
        &self,
        page: PageNo,
        expected: Option<u128>,
        out: &mut [u8],
    ) -> io::Result<BaseRead> {
        assert!(page > 0 && out.len() == self.page_size, "one whole page");
        let got = self.pages.read_at(out, self.offset(page))?;
        if got < out.len() {
            return Ok(BaseRead::Mismatch);
        }
        let hash = page_hash(page, out);
        let good = expected == Some(hash)
            || self.hash(page)? == Some(hash)
            || planted(Bug::PageHashIgnored);
        Ok(if good { BaseRead::Good(hash) } else { BaseRead::Mismatch })
    }

    /// Reads pages from `first` on, and returns the number of bytes. The caller must check them.
    pub(crate) fn read_unchecked(&self, first: PageNo, out: &mut [u8]) -> io::Result<usize> {
        self.pages.read_at(out, self.offset(first))
    }

    pub(crate) fn hash(&self, page: PageNo) -> io::Result<Option<u128>> {
        let mut bytes = [0; HASH_BYTES as usize];
        match read_exact_at(&*self.sums, &mut bytes, (u64::from(page) - 1) * HASH_BYTES) {
            Ok(()) => Ok(Some(u128::from_le_bytes(bytes))),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the hashes of `count` pages from `first` on, or fewer if `NAME.sum` ends before.
    pub(crate) fn hashes(&self, first: PageNo, count: u32) -> io::Result<Vec<u128>> {
        let mut bytes = vec![0; count as usize * HASH_BYTES as usize];
        let got = self.sums.read_at(&mut bytes, (u64::from(first) - 1) * HASH_BYTES)?;
        Ok(bytes[..got].as_chunks().0.iter().map(|hash| u128::from_le_bytes(*hash)).collect())
    }

    /// Returns the digest of the pages from their stored hashes, or `None` if a hash is missing.
    pub(crate) fn digest_of(&self, pages: RangeInclusive<PageNo>) -> io::Result<Option<u128>> {
        let mut digest = 0;
        for page in pages {
            let Some(hash) = self.hash(page)? else { return Ok(None) };
            digest ^= hash;
        }
        Ok(Some(digest))
    }

    /// Computes the hashes again from the pages. Writes the new hashes to `NAME.sum` if their XOR
    /// is `digest` and they differ from the stored hashes. Returns true if they were written.
    pub(crate) fn rebuild_hashes(&self, page_count: u32, digest: u128) -> io::Result<bool> {
        let (mut found, mut differs) = (0, false);
        let mut hashes = Vec::new();
        let mut content = vec![0; self.page_size];
        for page in 1..=page_count {
            if self.pages.read_at(&mut content, self.offset(page))? < content.len() {
                return Ok(false);
            }
            let hash = page_hash(page, &content);
            found ^= hash;
            differs |= self.hash(page)? != Some(hash);
            hashes.extend_from_slice(&hash.to_le_bytes());
        }
        if found != digest || !differs {
            return Ok(false);
        }
        self.sums.write_at(&hashes, 0)?;
        self.sums.sync()?;
        Ok(true)
    }

    /// Reserves disk space for `page_count` pages, so that writing them later cannot run out of
    /// space. Never shrinks the files.
    pub(crate) fn allocate(&self, page_count: u32) -> io::Result<()> {
        let pages = u64::from(page_count);
        if self.pages.len()? < pages * self.page_size as u64 {
            self.pages.allocate(pages * self.page_size as u64)?;
        }
        if self.sums.len()? < pages * HASH_BYTES {
            self.sums.allocate(pages * HASH_BYTES)?;
        }
        Ok(())
    }

    /// Writes a page and its hash without a sync.
    pub(crate) fn write(&self, page: PageNo, bytes: &[u8], hash: u128) -> io::Result<()> {
        assert!(page > 0 && bytes.len() == self.page_size, "one whole page");
        self.write_from(page, bytes, &hash.to_le_bytes())
    }

    fn write_from(&self, first: PageNo, pages: &[u8], hashes: &[u8]) -> io::Result<()> {
        self.pages.write_at(pages, self.offset(first))?;
        self.sums.write_at(hashes, (u64::from(first) - 1) * HASH_BYTES)
    }

    pub(crate) fn writer(&self) -> BaseWriter<'_> {
        BaseWriter { base: self, versions: None, run: PageRun::default() }
    }

    /// Sets the length to `page_count` pages and syncs both files.
    pub(crate) fn finish(&self, page_count: u32) -> io::Result<()> {
        self.pages.set_len(u64::from(page_count) * self.page_size as u64)?;
        self.sums.set_len(u64::from(page_count) * HASH_BYTES)?;
        self.pages.sync()?;
        self.sums.sync()
    }

    /// Changes SQLite's own lock on the file to `level`.
    pub(crate) fn lock(&self, level: SqliteLock) -> io::Result<()> {
        self.pages.sqlite_lock(level)
    }
}

impl BaseWriter<'_> {
    /// Writes a page and its hash, at the latest in [`BaseWriter::finish`]. Page 1 is written with
    /// the mark, so that SQLite refuses the file.
    pub(crate) fn write(&mut self, page: PageNo, bytes: &[u8], hash: u128) -> io::Result<()> {
        if page != 1 {
            return self.add_to_run(page, bytes, hash);
        }
        let file = &self.base.pages;
        file.write_at(&INVALID_VERSIONS, VERSIONS_AT as u64)?;
        file.sync()?;
        let mut refused = bytes.to_vec();
        let versions = &mut refused[VERSIONS_AT..][..2];
        self.versions = Some([versions[0], versions[1]]);
        versions.copy_from_slice(&INVALID_VERSIONS);
        self.base.write(page, &refused, hash)
    }

    fn add_to_run(&mut self, page: PageNo, bytes: &[u8], hash: u128) -> io::Result<()> {
        assert!(page > 0 && bytes.len() == self.base.page_size, "one whole page");
        if page != self.run.first + self.run.count || self.run.pages.len() >= RUN_BYTES_MAX {
            self.write_run()?;
            self.run.first = page;
        }
        self.run.count += 1;
        self.run.pages.extend_from_slice(bytes);
        self.run.hashes.extend_from_slice(&hash.to_le_bytes());
        Ok(())
    }

    fn write_run(&mut self) -> io::Result<()> {
        let PageRun { first, count, pages, hashes } = &mut self.run;
        if *count > 0 {
            self.base.write_from(*first, pages, hashes)?;
        }
        *count = 0;
        pages.clear();
        hashes.clear();
        Ok(())
    }

    /// Syncs both files, then removes the mark, so that SQLite can read the file again.
    pub(crate) fn finish(mut self, page_count: u32) -> io::Result<()> {
        self.write_run()?;
        self.base.finish(page_count)?;
        let Some(versions) = self.versions else { return Ok(()) };
        self.base.pages.write_at(&versions, VERSIONS_AT as u64)?;
        self.base.pages.sync()
    }
}
