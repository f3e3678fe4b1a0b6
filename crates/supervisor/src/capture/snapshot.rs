//! A consistent view of all pages of a file. A read transaction keeps SQLite from changing them.

use std::collections::HashMap;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::Instant;

use anyhow::{Result, ensure};
use rusqlite::Connection;

use quire_base::sqlite_file::PAGE_COUNT_AT;
use quire_store::pages::PageNo;

use super::file::{HEADER_WAIT_MAX, WalFile};
use super::wal::{self, FRAME_HEADER_BYTES, WalIndexHeader};

pub(crate) struct WalSnapshot<'a> {
    file: &'a WalFile,
    _reading: Connection,
    pub(super) header: WalIndexHeader,
    pub(super) page_count: PageNo,
    /// The frames before this one are in the database, and SQLite may overwrite them.
    backfilled: u32,
}

impl<'a> WalSnapshot<'a> {
    pub(super) fn begin(file: &'a WalFile) -> Result<WalSnapshot<'a>> {
        let began = Instant::now();
        let reading = file.begin_reading()?;
        // SQLite does not say which header a read transaction sees. So the header is read before
        // and after the transaction begins, until no commit comes in between.
        let (header, backfilled) = loop {
            reading.execute_batch("ROLLBACK; BEGIN")?;
            let header = file.header()?;
            reading.pragma_query(None, "schema_version", |_| Ok(()))?;
            let backfilled = file.backfilled()?;
            if file.header()? == header {
                break (header, backfilled);
            }
            ensure!(began.elapsed() < HEADER_WAIT_MAX, "its writers leave no moment to read it");
        };

        let page_count = if header.frames() > 0 {
            header.page_count()
        } else {
            let mut count = [0; 4];
            file.database.file.read_exact_at(&mut count, PAGE_COUNT_AT as u64)?;
            PageNo::from_be_bytes(count)
        };
        Ok(WalSnapshot { file, _reading: reading, header, page_count, backfilled })
    }

    /// Gives each page to `each`, in order.
    pub(super) fn read_pages(
        &self,
        mut each: impl FnMut(PageNo, &mut [u8]) -> io::Result<()>,
    ) -> Result<()> {
        let WalFile { database, wal_file: log, page_size, .. } = self.file;
        let mut newest = HashMap::new();
        let mut next = self.backfilled;
        let frames = self.backfilled..self.header.frames();
        let is_whole = self.file.read_frames(frames, self.header.salt(), |frame| {
            newest.insert(frame.page, next);
            next += 1;
            Ok(())
        })?;
        ensure!(is_whole, "its WAL lacks frames that SQLite has committed");

        Ok(super::read_pages(&database.file, *page_size, self.page_count, |number, page| {
            if let Some(frame) = newest.get(&number) {
                let at = wal::frame_offset(*frame, *page_size) + FRAME_HEADER_BYTES as u64;
                log.file.read_exact_at(page, at)?;
            }
            each(number, page)
        })?)
    }

    /// Returns the digest that the cluster would have with these pages.
    pub(crate) fn digest(&self) -> Result<u128> {
        let mut digest = 0;
        self.read_pages(|number, page| {
            digest ^= super::hash_in_cluster(number, page);
            Ok(())
        })?;
        Ok(digest)
    }
}
