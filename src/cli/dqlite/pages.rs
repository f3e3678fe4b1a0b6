//! SQLite files that are put together from dqlite's pages.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use quire_store::pages::is_page_size;

/// Offsets in SQLite's header.
const PAGE_SIZE_AT: u64 = 16;
const PAGE_COUNT_AT: u64 = 28;
const USER_VERSION_AT: u64 = 60;
const APPLICATION_ID_AT: u64 = 68;
/// The number of rows of `sqlite_schema` that are in the first page.
const SCHEMA_CELLS_AT: u64 = 103;
/// Two bytes: each is 1 with a rollback journal, and 2 with a write-ahead log.
pub(super) const JOURNAL_AT: usize = 18;

pub(super) struct PageFiles {
    dir: PathBuf,
    /// A name in dqlite may be invalid as a file name, so the files are numbered.
    paths: BTreeMap<String, PathBuf>,
    /// Only the last file stays open: there may be more databases than file descriptors.
    last: Option<(String, File)>,
}

pub(super) struct ExtractedFile {
    pub name: String,
    pub path: PathBuf,
    pub page_size: u32,
    pub pages: u32,
}

/// Decodes a page size. 65,536 does not fit into its field.
pub(super) fn page_size(field: u16) -> Result<usize> {
    let size = if field <= 1 { 1 << 16 } else { field.into() };
    ensure!(is_page_size(size), "it is damaged: no page has {size} bytes");
    Ok(size)
}

impl ExtractedFile {
    pub(super) fn measure(name: String, path: PathBuf, page_size: u32) -> Result<ExtractedFile> {
        let pages = u32::try_from(path.metadata()?.len() / u64::from(page_size))?;
        Ok(ExtractedFile { name, path, page_size, pages })
    }

    /// True if nothing was ever stored in the database.
    pub(super) fn is_empty(&self) -> Result<bool> {
        let file = File::open(&self.path)?;
        let mut is_empty = self.pages == 1;
        for (at, length) in [(USER_VERSION_AT, 4), (APPLICATION_ID_AT, 4), (SCHEMA_CELLS_AT, 2)] {
            let mut field = [0; 4];
            file.read_exact_at(&mut field[..length], at)?;
            is_empty &= field == [0; 4];
        }
        Ok(is_empty)
    }
}

impl PageFiles {
    pub(super) fn new(dir: &Path) -> PageFiles {
        PageFiles { dir: dir.to_owned(), paths: BTreeMap::new(), last: None }
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.paths.keys().map(String::as_str).collect()
    }

    pub(super) fn file(&mut self, name: &str) -> Result<&File> {
        let last = match self.last.take() {
            Some(last) if last.0 == name => last,
            _ => {
                let new = self.dir.join(self.paths.len().to_string());
                let path = self.paths.entry(name.to_owned()).or_insert(new);
                let file = File::options().write(true).create(true).truncate(false).open(path)?;
                (name.to_owned(), file)
            }
        };
        Ok(&self.last.insert(last).1)
    }

    pub(super) fn write(&mut self, name: &str, number: u64, page: &[u8]) -> Result<()> {
        ensure!(
            (1..=u32::MAX.into()).contains(&number),
            "it is damaged: there is no page {number}"
        );
        Ok(self.file(name)?.write_all_at(page, (number - 1) * page.len() as u64)?)
    }

    /// Truncates a file to the size in its header. Returns `None` for a deleted database: no pages.
    pub(super) fn finish(&self, name: &str) -> Result<Option<ExtractedFile>> {
        let Some(path) = self.paths.get(name) else { return Ok(None) };
        let file = File::options().read(true).write(true).open(path)?;
        let bytes = file.metadata()?.len();
        let (mut size, mut count) = ([0; 2], [0; 4]);
        if bytes > 0 {
            file.read_exact_at(&mut size, PAGE_SIZE_AT)?;
            file.read_exact_at(&mut count, PAGE_COUNT_AT)?;
        }
        let pages = u32::from_be_bytes(count);
        if pages == 0 {
            return Ok(None);
        }

        let page_size = u32::try_from(page_size(u16::from_be_bytes(size))?)?;
        let wanted = u64::from(pages) * u64::from(page_size);
        ensure!(wanted <= bytes, "it lacks some of its {pages} pages");
        file.set_len(wanted)?;
        file.write_all_at(&[1, 1], JOURNAL_AT as u64)?;
        Ok(Some(ExtractedFile { name: name.to_owned(), path: path.clone(), page_size, pages }))
    }
}
