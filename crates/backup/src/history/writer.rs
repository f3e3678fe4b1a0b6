//! Adds the files of one run. It merges small segments from what it still has in memory.
//!
//! *Invariant*: a segment is written only after the one before it was read back. So the files of a
//! run have no hole, wherever it ends.

use anyhow::Result;
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::directory::ArchiveListing;
use super::name::{ArchiveFileKind, ArchiveFileName, RANDOM_BITS, RunLink, began_ms};
use super::segment::{CommitBatch, put_record};
use crate::encryption::{self, ByteStream, Recipients};
use crate::format::{Header, compress};
use crate::storage_path::StoragePath;
use crate::threads::blocking;

/// Number of segments of one level that are merged into one.
pub(super) const MERGE_FAN_IN: usize = if cfg!(test) { 3 } else { 16 };

/// Size of the records that a writer keeps for merging. A segment of this size is large enough.
const KEPT_BYTES_MAX: usize = 1 << 20;

/// The limit for all writers of a leader together.
const ALL_KEPT_BYTES_MAX: usize = 64 << 20;

/// What one leader writes to one archive without a break. The name of each file has its run.
#[derive(Clone)]
pub struct ArchiveRun {
    pub directory: StoragePath,
    /// The time at which the run began, and then random bits.
    pub id: u64,
    pub(super) link: RunLink,
}

impl ArchiveRun {
    /// Begins a run in a directory. Its id is above all that `listed` has, even with a wrong clock.
    pub fn begin(listed: &ArchiveListing, link: RunLink, now_ms: u64, random: u64) -> ArchiveRun {
        let began = now_ms.max(began_ms(listed.last_run()) + 1);
        let id = (began << RANDOM_BITS) | (random >> (64 - RANDOM_BITS));
        ArchiveRun { directory: listed.path.clone(), id, link }
    }

    /// Adds a backup of the version that was the newest at `time_ms`. Returns the file's name.
    pub fn back_up<'a>(
        &'a self,
        header: &'a Header,
        time_ms: u64,
        pages: ByteStream<'a>,
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<String>> {
        let name = ArchiveFileName {
            run: self.id,
            link: self.link,
            from: header.version,
            to: header.version,
            earliest_ms: time_ms,
            latest_ms: time_ms,
            database: header.database.clone(),
            kind: ArchiveFileKind::Backup,
            is_encrypted: !to.is_empty(),
        };
        let file = name.to_string();

        Box::pin(async move {
            crate::file::write_to(&self.directory.join(&file), header, pages, to).await?;
            Ok(file)
        })
    }
}

/// A segment that is written, and stays in memory because it may still be merged.
struct RecentSegment {
    file: String,
    /// Name of the file before it.
    previous: String,
    batch: CommitBatch,
    /// Number of merges that it has been through.
    level: u32,
}

/// Adds the segments of one run. The head of each segment names the file before it.
pub struct SegmentWriter {
    run: ArchiveRun,
    database: String,
    /// Name of the last file.
    previous: String,
    /// The newest segments, consecutive and the oldest first.
    kept: Vec<RecentSegment>,
    kept_bytes_max: usize,
}

impl SegmentWriter {
    /// `previous` is the name of the file that the first segment follows.
    pub fn new(run: ArchiveRun, database: String, previous: String) -> SegmentWriter {
        SegmentWriter { run, database, previous, kept: Vec::new(), kept_bytes_max: KEPT_BYTES_MAX }
    }

    /// Returns the database's name, as the next file will have it.
    pub fn database(&self) -> &str {
        &self.database
    }

    /// Sets the database's name for later files.
    pub fn rename(&mut self, database: String) {
        self.database = database;
        // A merge would give the new name to older commits too.
        self.kept.clear();
    }

    /// Keeps commits from before `start_ms` out of later merges. A merged file is a new one, so it
    /// would bring back commits that have expired.
    pub fn merge_nothing_before(&mut self, start_ms: u64) {
        let old = self.kept.iter().take_while(|kept| kept.batch.earliest_ms < start_ms).count();
        self.kept.drain(..old);
    }

    /// Limits its merge buffer to an equal share among `writers`.
    pub fn share_memory_among(&mut self, writers: usize) {
        self.kept_bytes_max = KEPT_BYTES_MAX.min(ALL_KEPT_BYTES_MAX / writers.max(1));
    }

    /// Returns the name of the last file if that is gone, as after a change of the mounted storage.
    pub async fn missing_file(&self) -> Result<Option<String>> {
        let size = self.run.directory.join(&self.previous).size().await?;
        Ok(size.is_none().then(|| self.previous.clone()))
    }

    /// Adds a segment. An empty one records that its period had no commit.
    pub fn append<'a>(
        &'a mut self,
        batch: CommitBatch,
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let frames = one_frame(&batch);
            let file =
                self.write(ArchiveFileKind::Segment, &self.previous, &batch, frames, to).await?;

            let previous = std::mem::replace(&mut self.previous, file.clone());
            self.kept.push(RecentSegment { file, previous, batch, level: 0 });
            Ok(())
        })
    }

    /// Adds the segment that ends with the drop or the replacement of the database.
    pub fn append_last<'a>(
        &'a self,
        batch: &'a CommitBatch,
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<String>> {
        Box::pin(self.write(ArchiveFileKind::Last, &self.previous, batch, one_frame(batch), to))
    }

    /// Adds a segment with the one large delta that `batch` ends with, which has `count` parts.
    pub fn append_parts<'a>(
        &'a mut self,
        batch: &'a CommitBatch,
        (count, parts): (usize, ByteStream<'a>),
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<()>> {
        // Each part is one record in a frame of its own.
        let time = batch.end.time;
        let frames = parts.enumerate().map(move |(number, part)| {
            let is_last = number + 1 == count;
            let mut record = Vec::new();
            put_record(&mut record, time, is_last, &part?);
            Ok(record.into())
        });

        Box::pin(async move {
            let file = self
                .write(ArchiveFileKind::Segment, &self.previous, batch, frames.boxed(), to)
                .await?;
            self.previous = file;
            // This delta is not in memory, so a merge across it would leave it out.
            self.kept.clear();
            Ok(())
        })
    }

    /// Merges the last segments, if they are many. After an error they stay as they are.
    pub fn merge<'a>(&'a mut self, to: &'a Recipients) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // Each early return forgets the kept segments. Their files stay, and are never merged.
            let mut kept = std::mem::take(&mut self.kept);

            // They take too much memory. Merge them for the last time, if that saves enough files.
            let bytes: usize = kept.iter().map(|kept| kept.batch.records.len()).sum();
            if bytes > self.kept_bytes_max {
                if kept.len() >= MERGE_FAN_IN / 2 {
                    self.replace_by_one(&kept, to).await?;
                }
                return Ok(());
            }

            // Merge only segments of the same level, so that a commit is written few times. The
            // result may complete the next level, as a carry does in counting.
            while let Some(first) = kept.len().checked_sub(MERGE_FAN_IN)
                && kept[first].level == kept[kept.len() - 1].level
            {
                let inputs = kept.split_off(first);
                let Some(merged) = self.replace_by_one(&inputs, to).await? else { return Ok(()) };
                kept.push(merged);
            }

            self.kept = kept;
            Ok(())
        })
    }

    /// Replaces the last segments by one. Returns `None` if one head has no room for them.
    async fn replace_by_one(
        &mut self,
        inputs: &[RecentSegment],
        to: &Recipients,
    ) -> Result<Option<RecentSegment>> {
        let Some(first) = inputs.first() else { return Ok(None) };
        let batches: Vec<&CommitBatch> = inputs.iter().map(|input| &input.batch).collect();
        let Some(batch) = CommitBatch::join(&batches) else { return Ok(None) };

        // The new file is read back before an old one goes, so each commit is always in some file.
        let frames = one_frame(&batch);
        let file =
            self.write(ArchiveFileKind::Segment, &first.previous, &batch, frames, to).await?;
        self.previous.clone_from(&file);

        // If the new file has the name of an input, removing that input would lose all of them.
        let replaced = inputs.iter().filter(|input| input.file != file);
        let replaced: Vec<StoragePath> =
            replaced.map(|input| self.run.directory.join(&input.file)).collect();
        try_join_all(replaced.iter().map(StoragePath::remove).collect::<Vec<_>>()).await?;

        Ok(Some(RecentSegment {
            file,
            previous: first.previous.clone(),
            batch,
            level: first.level + 1,
        }))
    }

    /// Writes a segment that follows the file `previous`, and reads it back. Returns its name.
    async fn write(
        &self,
        kind: ArchiveFileKind,
        previous: &str,
        batch: &CommitBatch,
        frames: ByteStream<'_>,
        to: &Recipients,
    ) -> Result<String> {
        let name = ArchiveFileName {
            run: self.run.id,
            link: self.run.link,
            from: batch.begin.version,
            to: batch.end.version,
            earliest_ms: batch.earliest_ms,
            latest_ms: batch.latest_ms,
            database: self.database.clone(),
            kind,
            is_encrypted: !to.is_empty(),
        };
        let file = name.to_string();

        let head = batch.head(previous)?;
        let frames = frames.and_then(compress_frame).boxed();
        encryption::write(&self.run.directory.join(&file), head, frames, to).await?;
        Ok(file)
    }
}

/// Returns the records of a batch as one plain frame. A batch without records has no frame.
fn one_frame(batch: &CommitBatch) -> ByteStream<'static> {
    if batch.records.is_empty() {
        return stream::empty().boxed();
    }
    stream::iter([Ok(Bytes::copy_from_slice(&batch.records))]).boxed()
}

async fn compress_frame(records: Bytes) -> Result<Bytes> {
    let (compressed, _) = blocking(move || compress(&records)).await?;
    Ok(compressed.into())
}
