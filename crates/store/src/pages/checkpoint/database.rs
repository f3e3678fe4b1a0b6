//! The checkpoint of one database: copies applied pages into the base file. The version to
//! which the base moves is the *target*. While a version is *pinned*, the overlay keeps its page
//! images.
//!
//! 1. pin the applied version as the target and reserve space for the growth of the base;
//! 2. write all changed pages and their hashes to `NAME.ckpt.tmp`; fsync;
//! 3. rename it to `NAME.ckpt`, fsync the directory: *the commit point*;
//! 4. copy the pages into the base and `NAME.sum`, set the length, fsync;
//! 5. the caller writes the node's checkpoint record;
//! 6. remove `NAME.ckpt`.
//!
//! After a crash past the commit point, the next start repeats step 4 from `NAME.ckpt`. So the
//! content that step 4 overwrites is never needed for recovery.
//!
//! *Invariant*: a page in the base is overwritten only after its new image is durable in
//! `NAME.ckpt`. Before the overwrite, the overlay saves the old image for readers that need it. If
//! the old image cannot be saved, the snapshots of these readers become invalid.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use quire_base::codec::{Malformed, Reader};
use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, DatabaseName, limits};
use quire_disk::{Disk, DiskFile, SqliteLock, if_found, read_exact_at};

use super::moves::remove;
use crate::pages::base_file::{BaseFile, BaseRead};
use crate::pages::page::{Image, PageNo, page_hash};
use crate::pages::position::{
    DatabaseDescription, DatabasePosition, POSITION_BYTES, Point, put_len,
};
use crate::pages::{PagesError, Store};

pub(crate) const MAGIC: &[u8; 8] = b"QUIRECK1";
const CHUNK_BYTES: usize = 1 << 20;

/// Number of blocked checkpoints in a row before a warning is logged.
const BLOCKED_BEFORE_WARNING: u32 = 10;

/// Bytes before the pages of a checkpoint file.
const HEADER_BYTES: usize = MAGIC.len() + 8 + POSITION_BYTES + 4 + 4;

/// Bytes before each page of a checkpoint file: number and hash.
const PAGE_HEADER_BYTES: usize = 4 + 16;

/// Bytes between two progress messages while a starting node finishes a checkpoint.
const REDO_PROGRESS_BYTES: u64 = 256 << 20;

/// Checkpoint of one database. Pins its target until it is dropped.
pub(crate) struct DatabaseCheckpoint {
    store: Arc<Store>,
    position: DatabasePosition,
}

impl DatabaseCheckpoint {
    /// Carries out steps 1 to 4. Returns true if the base has reached the target.
    pub(crate) fn run(&self) -> Result<bool, PagesError> {
        let base = self.store.write_back(self).map_err(|error| match error {
            PagesError::Io(error) => {
                let (name, stem) = (self.store.name(), self.store.stem());
                let what = format!("database {name} (databases/{stem}.*): {error}");
                PagesError::Io(io::Error::new(error.kind(), what))
            }
            other => other,
        })?;
        self.store.blocked_checkpoints.store(0, Ordering::Relaxed);
        Ok(base >= self.position.point.version)
    }

    /// Counts a checkpoint that another program has blocked by reading the base file. Logs one
    /// warning after `BLOCKED_BEFORE_WARNING` blocked checkpoints in a row.
    pub(crate) fn count_blocked(&self, error: &io::Error) {
        if self.store.blocked_checkpoints.fetch_add(1, Ordering::Relaxed) + 1
            == BLOCKED_BEFORE_WARNING
        {
            tracing::warn!(database = %self.store.name(), %error,
                "another program reads the database's file and blocks its checkpoints: close that \
                 program, or the log grows");
        }
    }
}

impl Drop for DatabaseCheckpoint {
    fn drop(&mut self) {
        self.store.state.lock().unpin(self.position.point.version);
    }
}

pub(crate) fn ckpt_path(name: &str) -> String {
    format!("databases/{name}.ckpt")
}

pub(crate) fn temporary_path(name: &str) -> String {
    format!("databases/{name}.ckpt.tmp")
}

impl Store {
    /// Pins the applied version as the target of a checkpoint.
    pub(crate) fn begin_checkpoint(self: &Arc<Store>) -> DatabaseCheckpoint {
        let mut state = self.state.lock();
        let point = if planted(Bug::CheckpointOfHead) { state.head } else { state.applied };
        let position = DatabasePosition { point, log_position: state.log_position };
        state.pin(position.point.version);
        DatabaseCheckpoint { store: self.clone(), position }
    }

    // ANCHOR: checkpoint
    /// Moves the base to `target`, unless the copy is damaged. Returns the base's version
    /// afterwards.
    fn write_back(&self, target: &DatabaseCheckpoint) -> Result<u64, PagesError> {
        let _one_at_a_time = self.checkpointing.lock();
        let point = target.position.point;
        let base_before = self.state.lock().base;
        if point.version <= base_before.version || self.damage().is_some() {
            // An idle database needs no work, and a damaged one stays at its version.
            return Ok(base_before.version);
        }

        let is_applied = point.version <= self.applied().version;
        assert!(
            is_applied || planted(Bug::CheckpointOfHead),
            "a checkpoint writes no pending page"
        );
        let mut pages = self.overlay.read().newest_up_to(point.version);
        pages.retain(|(page, _)| *page <= point.page_count);

        // The base stays open and locked until all pages are copied.
        let base = self.base()?;
        // Takes the exclusive lock and releases it at once, as a test. If another program is
        // reading the base, the checkpoint then fails before it has written `NAME.ckpt`.
        let free = base.lock(SqliteLock::Exclusive);
        base.lock(SqliteLock::Reserved)?;
        free?;
        base.allocate(point.page_count)?;

        // The pages become durable in `NAME.ckpt` before the first one is overwritten in the base.
        if let Err(error) = self.write_ckpt(&target.position, &pages) {
            // Frees the space, as the disk may be full. The stem is `NAME` in the file names.
            let _ = self.node.disk.remove(&temporary_path(self.stem().as_str()));
            return Err(error);
        }
        let copied = self.copy_into_base(&base, &target.position, base_before, &pages);
        base.lock(SqliteLock::Reserved)?;
        copied?;
        Ok(point.version)
    }
    // ANCHOR_END: checkpoint

    /// Removes `NAME.ckpt` (step 6), after the checkpoint record is durable. If only some pages
    /// were copied into the base, `NAME.ckpt` is still needed and stays.
    pub(crate) fn remove_ckpt(&self) -> io::Result<()> {
        if self.half_copied.load(Ordering::Acquire) || !self.has_ckpt.load(Ordering::Acquire) {
            return Ok(());
        }
        remove(&*self.node.disk, &ckpt_path(self.stem().as_str()))?;
        self.has_ckpt.store(false, Ordering::Release);
        Ok(())
    }

    fn write_ckpt(
        &self,
        position: &DatabasePosition,
        pages: &[(PageNo, Image)],
    ) -> Result<(), PagesError> {
        let path = ckpt_path(self.stem().as_str());
        let temporary = temporary_path(self.stem().as_str());
        let file = self.node.disk.create(&temporary)?;
        let mut chunk = encode_header(self.id(), position, self.page_size(), pages.len());
        let (mut offset, mut crc) = (0, 0);
        let mut flush = |chunk: &mut Vec<u8>| -> io::Result<()> {
            crc = crc32c::crc32c_append(crc, chunk);
            file.write_at(chunk, offset)?;
            offset += chunk.len() as u64;
            chunk.clear();
            Ok(())
        };
        let mut buffer = vec![0; self.page_size()];
        for (page, image) in pages {
            chunk.extend_from_slice(&page.to_le_bytes());
            chunk.extend_from_slice(&image.hash.to_le_bytes());
            chunk.extend_from_slice(image.body.load(&mut buffer)?);
            if chunk.len() >= CHUNK_BYTES {
                flush(&mut chunk)?;
            }
        }
        flush(&mut chunk)?;
        file.write_at(&crc.to_le_bytes(), offset)?;
        if !planted(Bug::CheckpointFileUnsynced) {
            file.sync()?;
        }
        self.has_ckpt.store(true, Ordering::Release);
        self.node.disk.rename(&temporary, &path)?;
        self.node.disk.sync_dir("databases")?;
        Ok(())
    }

    fn copy_into_base(
        &self,
        base: &BaseFile,
        position: &DatabasePosition,
        base_before: Point,
        pages: &[(PageNo, Image)],
    ) -> Result<(), PagesError> {
        let point = position.point;
        self.preserve_for_readers(point, base_before, pages)?;
        base.lock(SqliteLock::Exclusive)?;
        self.write_back_count.fetch_add(1, Ordering::AcqRel);
        let mut buffer = vec![0; self.page_size()];
        self.half_copied.store(true, Ordering::Release);
        let mut copying = base.writer();
        let written = pages
            .iter()
            .try_for_each(|(page, image)| {
                copying.write(*page, image.body.load(&mut buffer)?, image.hash)
            })
            .and_then(|()| copying.finish(point.page_count));
        if written.is_ok() {
            // A stale cached hash would accept the old page, if the disk has lost the write.
            if !planted(Bug::OldHashKept) {
                self.forget_cached_hashes();
            }
            let mut overlay = self.overlay.write();
            let mut state = self.state.lock();
            state.base = point;
            state.base_log_position = position.log_position;
            let keep = state.versions_in_use();
            drop(state);
            overlay.advance_base(point.version, point.page_count, &keep);
            self.half_copied.store(false, Ordering::Release);
        }
        self.write_back_count.fetch_add(1, Ordering::AcqRel);
        Ok(written?)
    }

    /// Copies old pages from the base into the overlay, before the checkpoint overwrites them or
    /// cuts them off. Copies only the pages that readers of versions below `point` still need.
    fn preserve_for_readers(
        &self,
        point: Point,
        base_before: Point,
        pages: &[(PageNo, Image)],
    ) -> Result<(), PagesError> {
        if planted(Bug::CheckpointOverReaders) {
            return Ok(());
        }
        let mut readers = self.state.lock().versions_in_use();
        readers.retain(|reader| *reader < point.version);
        if readers.is_empty() {
            return Ok(());
        }

        let cut_off = point.page_count + 1..=base_before.page_count;
        let overwritten = pages.iter().map(|(page, _)| *page);
        let mut kept_bytes = (self.overlay.read().len_below_base() * self.page_size()) as u64;
        let mut content = vec![0; self.page_size()];
        for page in overwritten.chain(cut_off).filter(|page| *page <= base_before.page_count) {
            if kept_bytes > limits::PRESERVED_BYTES_MAX || self.spill().room().is_short() {
                tracing::warn!(database = %self.name(), oldest_version = readers[0],
                    "closed old snapshots, because a checkpoint has no space to keep their pages");
                self.invalidate_below(point.version);
                return Ok(());
            }
            if !self.overlay.read().is_base_read(page, &readers) {
                continue;
            }
            let hash = match self.read_base(page, &mut content) {
                // The old page is damaged and cannot be kept, so older snapshots become invalid.
                Err(PagesError::Damaged { .. }) if self.damage().is_none() => {
                    self.invalidate_below(point.version);
                    return Ok(());
                }
                read => read?,
            };
            let image = Image { body: self.spill().spill_preserved(&content), hash };
            kept_bytes += content.len() as u64;
            self.overlay.write().preserve(page, image);
        }
        Ok(())
    }

    /// Makes snapshots below `version` invalid. No images are kept for them from now on.
    pub(crate) fn invalidate_below(&self, version: u64) {
        let mut state = self.state.lock();
        state.oldest_readable = state.oldest_readable.max(version);
        self.oldest_readable.store(state.oldest_readable, Ordering::Release);
    }
}

fn encode_header(
    id: DatabaseId,
    position: &DatabasePosition,
    page_size: usize,
    count: usize,
) -> Vec<u8> {
    let mut out = Vec::with_capacity(CHUNK_BYTES + page_size + 64);
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&id.to_le_bytes());
    position.encode(&mut out);
    put_len(&mut out, page_size);
    put_len(&mut out, count);
    out
}

/// Repeats a checkpoint that a crash interrupted after its commit point. Returns the new position
/// of the base. Returns `None` if this database has no usable `NAME.ckpt`, or if its base is
/// already newer than that file.
///
/// If only page contents in `NAME.ckpt` are damaged, the other pages are still copied. If the whole
/// file is unusable, the base must still match the digest in `recorded`. Otherwise the function
/// fails with `PagesError::Damaged`.
pub(crate) fn redo(
    disk: &dyn Disk,
    recorded: &DatabaseDescription,
    stem: &DatabaseName,
) -> Result<Option<DatabasePosition>, PagesError> {
    let (name, page_size) = (recorded.name.as_str(), recorded.page_size);
    let Some(file) = if_found(disk.open(&ckpt_path(stem.as_str())))? else { return Ok(None) };
    tracing::info!(database = name, bytes = file.len()?, "checking an interrupted checkpoint");
    let base = BaseFile::open(disk, stem.as_str(), page_size)?;
    let Some(written) = CheckpointFile::read(&*file, page_size, &base)? else {
        // The file was complete and synced before its rename, so it was damaged later.
        let what = "its checkpoint file is damaged";
        let Point { page_count, digest, .. } = recorded.position.point;
        if base.digest_of(1..=page_count)? == Some(digest) {
            tracing::warn!(database = name, "{what}; its base file is undamaged");
            return Ok(None);
        }
        let what = format!("{what}, and its base file is incomplete");
        return Err(PagesError::Damaged { database: name.to_owned(), what });
    };
    let position = written.position;
    if written.database != recorded.id || position.point.version < recorded.position.point.version {
        return Ok(None);
    }
    base.lock(SqliteLock::Exclusive)?;
    base.allocate(position.point.page_count)?;
    written.copy_into(&base, name)?;
    // A retry of this checkpoint may have left its temporary file, and an idle database gets no
    // further checkpoint that would replace it.
    remove(disk, &temporary_path(stem.as_str()))?;
    Ok(Some(position))
}

struct CheckpointFile<'a> {
    file: &'a dyn DiskFile,
    database: DatabaseId,
    position: DatabasePosition,
    count: u32,
    page_size: usize,
}

impl<'a> CheckpointFile<'a> {
    /// Reads and checks a checkpoint file for `base`. Returns `None` if it is unusable.
    fn read(
        file: &'a dyn DiskFile,
        page_size: usize,
        base: &BaseFile,
    ) -> io::Result<Option<CheckpointFile<'a>>> {
        let mut head = [0; HEADER_BYTES];
        if file.read_at(&mut head, 0)? < HEADER_BYTES {
            return Ok(None);
        }
        let Ok((database, size, position, count)) = decode_header(&head) else { return Ok(None) };
        let written = CheckpointFile { file, database, position, count, page_size };
        let end = written.offset_of(count);
        if usize::try_from(size) != Ok(page_size) || file.len()? != end + 4 {
            return Ok(None);
        }
        let is_usable = matches_checksum(file, end)? || written.matches_digest(base)?;
        Ok(is_usable.then_some(written))
    }

    /// Returns the offset in this file of a page's header. `before` is the number of earlier pages.
    fn offset_of(&self, before: u32) -> u64 {
        let bytes = (PAGE_HEADER_BYTES + self.page_size) as u64;
        HEADER_BYTES as u64 + u64::from(before) * bytes
    }

    fn page_header(&self, before: u32) -> io::Result<(PageNo, u128)> {
        let mut head = [0; PAGE_HEADER_BYTES];
        read_exact_at(self.file, &mut head, self.offset_of(before))?;
        let mut reader = Reader::new(&head);
        Ok((reader.u32()?, reader.u128()?))
    }

    /// True when the hashes in this file, with the base's hashes of all other pages, give the
    /// digest in the header. Then page numbers and hashes are intact, and any damage is in page
    /// contents.
    fn matches_digest(&self, base: &BaseFile) -> io::Result<bool> {
        let Point { page_count, digest, .. } = self.position.point;
        let (mut next, mut sum) = (1, 0);
        for at in 0..self.count {
            let (page, hash) = self.page_header(at)?;
            if !(next..=page_count).contains(&page) {
                return Ok(false);
            }
            let Some(others) = base.digest_of(next..=page - 1)? else { return Ok(false) };
            sum ^= others ^ hash;
            next = page.saturating_add(1);
        }
        Ok(base.digest_of(next..=page_count)?.is_some_and(|others| sum ^ others == digest))
    }

    /// Writes the file's pages into the base. A damaged page is skipped if the base already has the
    /// right content. Otherwise it is written, and reads of it find the damage.
    fn copy_into(&self, base: &BaseFile, name: &str) -> io::Result<()> {
        let page_count = self.position.point.page_count;
        let mut copying = base.writer();
        let (mut content, mut there) = (vec![0; self.page_size], vec![0; self.page_size]);
        for at in 0..self.count {
            if (u64::from(at) * self.page_size as u64).is_multiple_of(REDO_PROGRESS_BYTES) {
                tracing::info!(
                    database = name,
                    page = at,
                    of = self.count,
                    "finishing an interrupted checkpoint"
                );
            }
            let (page, hash) = self.page_header(at)?;
            if !(1..=page_count).contains(&page) {
                let what = "a checkpoint file names a page outside its database";
                return Err(io::Error::new(io::ErrorKind::InvalidData, what));
            }
            read_exact_at(self.file, &mut content, self.offset_of(at) + PAGE_HEADER_BYTES as u64)?;
            let is_whole = page_hash(page, &content) == hash;
            if is_whole || base.read(page, &mut there)? != BaseRead::Good(hash) {
                copying.write(page, &content, hash)?;
            }
        }
        copying.finish(page_count)
    }
}

/// True when the first `end` bytes match the checksum after them. The file may be large.
pub(crate) fn matches_checksum(file: &dyn DiskFile, end: u64) -> io::Result<bool> {
    let mut chunk = vec![0; CHUNK_BYTES];
    let (mut at, mut crc) = (0, 0);
    while at < end {
        let len = usize::try_from(end - at).unwrap_or(usize::MAX).min(CHUNK_BYTES);
        read_exact_at(file, &mut chunk[..len], at)?;
        crc = crc32c::crc32c_append(crc, &chunk[..len]);
        at += len as u64;
    }
    let mut stored = [0; 4];
    read_exact_at(file, &mut stored, end)?;
    Ok(crc == u32::from_le_bytes(stored))
}

fn decode_header(bytes: &[u8]) -> Result<(DatabaseId, u32, DatabasePosition, u32), Malformed> {
    let mut reader = Reader::new(bytes);
    if reader.take(MAGIC.len())? != MAGIC {
        return Err(Malformed::expected("a known format"));
    }
    let database = reader.u64()?;
    let position = DatabasePosition::decode(&mut reader)?;
    Ok((database, reader.u32()?, position, reader.u32()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::position::LogPosition;
    use quire_base::DeltaId;
    use quire_disk::read_all;

    /// Compares the header with docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let point = Point {
            version: 3,
            page_count: 2,
            digest: 0x55 << 64 | 0x44,
            delta: DeltaId { term: 1, sequence: 6 },
        };
        let position =
            DatabasePosition { point, log_position: LogPosition { index: 11, ordinal: 7 } };
        let header = encode_header(8, &position, 4096, 2);
        let word = |number: u64| number.to_le_bytes();
        let half = |number: u32| number.to_le_bytes();
        let expected = [
            &b"QUIRECK1"[..],
            &word(8),
            &word(3),
            &half(2),
            &word(0x44),
            &word(0x55),
            &word(1),
            &word(6),
            &word(11),
            &half(7),
            &half(4096),
            &half(2),
        ]
        .concat();
        assert_eq!((header, expected.len()), (expected, 80));
    }

    /// A starting node can read a checkpoint file with the layout of docs/format.md.
    #[test]
    fn a_start_reads_the_drawn_bytes() {
        let disk = quire_fake_disk::FakeDisk::new();
        disk.create_dir("databases").unwrap();
        let page = [7; 512];
        let hash = page_hash(1, &page);
        let point = Point { version: 1, page_count: 1, digest: hash, delta: DeltaId::NONE };
        let position =
            DatabasePosition { point, log_position: LogPosition { index: 4, ordinal: 1 } };
        let mut bytes = encode_header(8, &position, 512, 1);
        bytes.extend([&1_u32.to_le_bytes()[..], &hash.to_le_bytes(), &page].concat());
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        disk.create("databases/shop.ckpt").unwrap().write_at(&bytes, 0).unwrap();
        let before = DatabasePosition {
            point: Point::default(),
            log_position: LogPosition { index: 4, ordinal: 0 },
        };
        let name = quire_base::DatabaseName::new("shop").unwrap();
        let recorded =
            |id| DatabaseDescription { id, name: name.clone(), page_size: 512, position: before };
        assert_eq!(redo(&disk, &recorded(8), &name).unwrap(), Some(position));
        assert_eq!(read_all(&disk, "databases/shop.db").unwrap(), page);
        assert_eq!(read_all(&disk, "databases/shop.sum").unwrap(), hash.to_le_bytes());
        assert_eq!(redo(&disk, &recorded(9), &name).unwrap(), None, "the file of another database");
    }
}
