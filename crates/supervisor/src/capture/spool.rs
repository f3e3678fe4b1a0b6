//! Changed pages that are not yet sent to the cluster, in their wire format.
//!
//! *Invariant*: each page is there at most once, so a spool is no larger than its database has
//! been.

use std::collections::HashMap;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use bytes::Bytes;
use tempfile::SpooledTempFile;

use quire_client::wire::supervisor::PAGE_NUMBER_BYTES;
use quire_store::pages::PageNo;

/// A larger spool spills to an anonymous temporary file.
const MEMORY_BYTES_MAX: usize = 16 << 20;

const PIECE_BYTES_MAX: usize = 1 << 20;

pub(crate) struct PageSpool {
    records: SpooledTempFile,
    offsets: HashMap<PageNo, u64>,
    record_bytes: usize,
}

impl PageSpool {
    pub(super) fn new(directory: &Path) -> PageSpool {
        let records = SpooledTempFile::new_in(MEMORY_BYTES_MAX, directory);
        PageSpool { records, offsets: HashMap::new(), record_bytes: 0 }
    }

    pub(crate) fn bytes(&self) -> u64 {
        (self.offsets.len() * self.record_bytes) as u64
    }

    pub(super) fn put(&mut self, number: PageNo, page: &[u8]) -> io::Result<()> {
        self.record_bytes = PAGE_NUMBER_BYTES + page.len();
        let end = self.bytes();
        self.records.seek(SeekFrom::Start(*self.offsets.entry(number).or_insert(end)))?;
        self.records.write_all(&number.to_le_bytes())?;
        self.records.write_all(page)
    }

    /// Returns the spool's chunk with this number, for one request, and true if it is the last.
    pub(crate) fn piece(&mut self, number: u32) -> io::Result<(Bytes, bool)> {
        let bytes_max = (PIECE_BYTES_MAX - PIECE_BYTES_MAX % self.record_bytes.max(1)) as u64;
        let start = u64::from(number) * bytes_max;
        let mut piece = vec![0; self.bytes().saturating_sub(start).min(bytes_max) as usize];
        self.records.seek(SeekFrom::Start(start))?;
        self.records.read_exact(&mut piece)?;
        Ok((piece.into(), start + bytes_max >= self.bytes()))
    }
}
