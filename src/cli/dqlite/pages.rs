//! SQLite files that are put together from dqlite's pages.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use quire_base::DatabaseName;
use quire_store::pages::is_page_size;

/// Offsets in SQLite's header.
const PAGE_SIZE_AT: u64 = 16;
const PAGE_COUNT_AT: u64 = 28;
/// Two bytes: each is 1 with a rollback journal, and 2 with a write-ahead log.
pub(super) const JOURNAL_AT: usize = 18;

pub(super) struct Pages {
    dir: PathBuf,
    files: BTreeMap<String, File>,
}

pub(super) struct Extracted {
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

impl Pages {
    pub(super) fn new(dir: &Path) -> Pages {
        Pages { dir: dir.to_owned(), files: BTreeMap::new() }
    }

    pub(super) fn file(&mut self, name: &str) -> Result<&File> {
        if !self.files.contains_key(name) {
            DatabaseName::new(name).with_context(|| format!("its database {name:?}"))?;
            self.files.insert(name.to_owned(), File::create_new(self.dir.join(name))?);
        }
        Ok(&self.files[name])
    }

    pub(super) fn write(&mut self, name: &str, number: u64, page: &[u8]) -> Result<()> {
        ensure!(
            (1..=u32::MAX.into()).contains(&number),
            "it is damaged: there is no page {number}"
        );
        Ok(self.file(name)?.write_all_at(page, (number - 1) * page.len() as u64)?)
    }

    /// Cuts each file to the size in its header. A database without pages was deleted.
    pub(super) fn finish(self) -> Result<Vec<Extracted>> {
        let mut all = Vec::new();
        for (name, file) in self.files {
            let (mut size, mut count, bytes) = ([0; 2], [0; 4], file.metadata()?.len());
            if bytes > 0 {
                file.read_exact_at(&mut size, PAGE_SIZE_AT)?;
                file.read_exact_at(&mut count, PAGE_COUNT_AT)?;
            }
            let pages = u32::from_be_bytes(count);
            if pages == 0 {
                continue;
            }
            let page_size = u32::try_from(page_size(u16::from_be_bytes(size))?)?;
            let wanted = u64::from(pages) * u64::from(page_size);
            ensure!(wanted <= bytes, "the database {name} lacks some of its {pages} pages");
            file.set_len(wanted)?;
            file.write_all_at(&[1, 1], JOURNAL_AT as u64)?;
            all.push(Extracted { path: self.dir.join(&name), name, page_size, pages });
        }
        Ok(all)
    }
}
