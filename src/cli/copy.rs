//! A private copy of a database's file, for `quire schema check`. It is a page store without a log
//! or a checkpoint, so its pages stay in unnamed temporary files.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, anyhow, ensure};
use bytesize::ByteSize;

use crate::member::session::PrivateCopy;
use crate::sqlite::{ConnectionOptions, DatabaseView, TempSpace};
use quire_base::sqlite_file::{FileHeader, HEADER_BYTES};
use quire_base::{DatabaseName, DeltaId, Executor, Memory, limits};
use quire_cli::data::schema::rehearsal::NewCopy;
use quire_disk::{Disk, RealDisk};
use quire_schema::Database;
use quire_store::pages::{
    ApplyOutcome, Catalog, DeltaHeader, LogPosition, PAGE_SIZE, Store, encode_whole, page_hash,
};

/// Limit of the pages that stay in memory.
const HEAP_BYTES_MAX: usize = 32 << 20;

struct CopyBuilder {
    disk: Arc<dyn Disk>,
    catalog: Catalog,
    /// `None` until the file's header, which has the page size, has arrived.
    store: Option<Arc<Store>>,
    /// Bytes that are no whole page yet.
    rest: Vec<u8>,
}

pub(super) fn begin(dir: &Path, bytes: u64) -> Result<Box<dyn NewCopy>> {
    let disk: Arc<dyn Disk> = RealDisk::open(dir)?;
    let needed = ByteSize(bytes);
    let free = ByteSize(disk.available_bytes()?);
    let parent = dir.parent().unwrap_or(dir).display();
    ensure!(needed < free, "the copy needs {needed}, but {parent} has {free}: set TMPDIR");

    let catalog = Catalog::open(disk.clone())?;
    catalog.spill_space().set_heap_bytes_max(HEAP_BYTES_MAX);
    catalog.spill_space().set_bytes_max(u64::MAX);
    Ok(Box::new(CopyBuilder { disk, catalog, store: None, rest: Vec::new() }))
}

impl CopyBuilder {
    fn create(&self, page_size: usize) -> Result<Arc<Store>> {
        Ok(self.catalog.create(1, DatabaseName::new("copy")?, page_size))
    }
}

impl NewCopy for CopyBuilder {
    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.rest.extend_from_slice(bytes);
        if self.store.is_none() && self.rest.len() >= HEADER_BYTES {
            let header = FileHeader::read(&self.rest[..HEADER_BYTES], rusqlite::version());
            let page_size = header.map_err(|why| anyhow!("the file {why}"))?.page_size;
            self.store = Some(self.create(usize::try_from(page_size)?)?);
        }
        if let Some(store) = &self.store {
            let whole = self.rest.len() - self.rest.len() % store.page_size();
            append_pages(store, &self.rest[..whole])?;
            self.rest.drain(..whole);
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<Box<dyn Database>> {
        ensure!(self.rest.is_empty(), "the file ends within a page");
        let store = self.store.clone().map_or_else(|| self.create(PAGE_SIZE), Ok)?;
        let options = ConnectionOptions {
            view: DatabaseView::Copy,
            shared: false,
            transaction_bytes_max: quire_config::Limits::default().transaction_bytes,
            cache_kib: limits::CACHE_KIB,
            space: TempSpace::with_spill_space(
                self.catalog.spill_space(),
                self.disk,
                limits::TEMP_BYTES_MAX,
            ),
            time_limit: None,
            requests: Arc::default(),
        };
        let account = Memory::new(limits::CLIENTS_MEMORY_BYTES_MAX).open_account();
        let executor = Executor::Threads;
        Ok(Box::new(PrivateCopy { store, options, room_bytes: u64::MAX, account, executor }))
    }
}

/// Applies a delta that adds `pages`, as a follower would.
fn append_pages(store: &Store, pages: &[u8]) -> Result<()> {
    let before = store.applied();
    let mut page_count = before.page_count;
    let mut digest = before.digest;
    let mut encoded = Vec::new();
    for page in pages.chunks(store.page_size()) {
        page_count += 1;
        digest ^= page_hash(page_count, page);
        encode_whole(page_count, page, &mut encoded);
    }

    let version = before.version + 1;
    let header = DeltaHeader {
        database: store.id(),
        id: DeltaId { term: 1, sequence: version },
        parent: before.delta,
        base_version: before.version,
        page_count,
        digest_before: before.digest,
        digest_after: digest,
        changed_count: page_count - before.page_count,
    };
    let mut delta = Vec::with_capacity(DeltaHeader::BYTES + encoded.len());
    header.encode(&mut delta);
    delta.append(&mut encoded);
    let outcome = store.apply(&header, &delta, LogPosition { index: 1 + version, ordinal: 1 })?;
    ensure!(outcome == ApplyOutcome::Applied, "the copy has refused its pages");
    Ok(())
}
