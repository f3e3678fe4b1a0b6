//! Adds the files of one run. It merges small segments from what it still has in memory.
//!
//! *Invariant*: a segment is written only after the one before it was read back. So the files of a
//! run have no hole, wherever it ends.

use anyhow::Result;
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::directory::Directory;
use super::name::{Kind, Link, Name, RANDOM_BITS, began_ms};
use super::segment::{Batch, put_record};
use crate::encryption::{self, Pieces, Recipients};
use crate::format::{Header, compress};
use crate::place::{Place, blocking};

/// This many segments become one, and this many of those become one again.
pub(super) const MERGED: usize = if cfg!(test) { 3 } else { 16 };

/// Size of the records that a writer keeps for merging. A segment of this size is large enough.
const KEPT_BYTES_MAX: usize = 1 << 20;

#[derive(Clone)]
pub struct Run {
    pub directory: Place,
    pub id: u64,
    pub(super) link: Link,
}

impl Run {
    /// The id is above all that `listed` has, even with a wrong clock.
    pub fn begin(listed: &Directory, link: Link, now_ms: u64, random: u64) -> Run {
        let began = now_ms.max(began_ms(listed.last_run()) + 1);
        let id = began << RANDOM_BITS | random >> (64 - RANDOM_BITS);
        Run { directory: listed.place.clone(), id, link }
    }

    fn name(&self, kind: Kind, database: &str, to: &Recipients) -> Name {
        let (run, link, database) = (self.id, self.link, database.to_owned());
        let is_encrypted = !to.is_empty();
        Name {
            run,
            link,
            from: 0,
            to: 0,
            earliest_ms: 0,
            latest_ms: 0,
            database,
            kind,
            is_encrypted,
        }
    }

    /// Adds a backup of the version that was the newest at `time_ms`. Returns the file's name.
    pub fn back_up<'a>(
        &'a self,
        header: &'a Header,
        time_ms: u64,
        pages: Pieces<'a>,
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<String>> {
        let mut name = self.name(Kind::Backup, &header.database, to);
        (name.from, name.to) = (header.version, header.version);
        (name.earliest_ms, name.latest_ms) = (time_ms, time_ms);
        let name = name.to_string();
        Box::pin(async move {
            crate::file::write_to(&self.directory.join(&name), header, pages, to).await?;
            Ok(name)
        })
    }
}

/// A segment that may still be merged.
struct Kept {
    file: String,
    previous: String,
    batch: Batch,
    /// Number of merges that it has been through.
    level: u32,
}

pub struct Writer {
    run: Run,
    database: String,
    /// Name of the last file.
    previous: String,
    kept: Vec<Kept>,
}

impl Writer {
    /// `previous` is the name of the file that the first segment follows.
    pub fn new(run: Run, database: String, previous: String) -> Writer {
        Writer { run, database, previous, kept: Vec::new() }
    }

    pub fn database(&self) -> &str {
        &self.database
    }

    pub fn rename(&mut self, database: String) {
        self.database = database;
        self.kept.clear();
    }

    /// Keeps commits from before `start_ms` out of later merges. A merged file is a new one, so it
    /// would bring back commits that have expired.
    #[doc(hidden)]
    pub fn merge_nothing_before(&mut self, start_ms: u64) {
        let old = self.kept.iter().take_while(|it| it.batch.earliest_ms < start_ms).count();
        self.kept.drain(..old);
    }

    /// Returns the name of the last file if that is gone, as after a change of the mounted storage.
    pub async fn missing_file(&self) -> Result<Option<String>> {
        let size = self.run.directory.join(&self.previous).size().await?;
        Ok(size.is_none().then(|| self.previous.clone()))
    }

    async fn write(
        &self,
        (kind, previous): (Kind, &str),
        batch: &Batch,
        frames: Pieces<'_>,
        to: &Recipients,
    ) -> Result<String> {
        let mut name = self.run.name(kind, &self.database, to);
        (name.from, name.to) = (batch.begin.version, batch.end.version);
        (name.earliest_ms, name.latest_ms) = (batch.earliest_ms, batch.latest_ms);
        let (name, head) = (name.to_string(), batch.head(previous)?);
        let frames = frames.and_then(compressed).boxed();
        encryption::write(&self.run.directory.join(&name), head, frames, to).await?;
        Ok(name)
    }

    /// Adds a segment. One without commits says that the database had none in its time.
    pub fn append<'a>(&'a mut self, batch: Batch, to: &'a Recipients) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let file =
                self.write((Kind::Segment, &self.previous), &batch, records(&batch), to).await?;
            let previous = std::mem::replace(&mut self.previous, file.clone());
            self.kept.push(Kept { file, previous, batch, level: 0 });
            Ok(())
        })
    }

    /// Adds the segment that ends with the drop or the replacement of the database.
    pub fn append_last<'a>(
        &'a self,
        batch: &'a Batch,
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<String>> {
        Box::pin(self.write((Kind::Last, &self.previous), batch, records(batch), to))
    }

    /// Adds a segment with the one large delta that `batch` has noted, which has `count` parts.
    pub fn append_parts<'a>(
        &'a mut self,
        batch: &'a Batch,
        (count, parts): (usize, Pieces<'a>),
        to: &'a Recipients,
    ) -> BoxFuture<'a, Result<()>> {
        let time = batch.end.time;
        let frames = parts.enumerate().map(move |(number, part)| {
            let mut record = Vec::new();
            put_record(&mut record, time, number + 1 == count, &part?);
            Ok(record.into())
        });
        Box::pin(async move {
            self.previous =
                self.write((Kind::Segment, &self.previous), batch, frames.boxed(), to).await?;
            self.kept.clear();
            Ok(())
        })
    }

    /// Merges the last segments, if they are many. After an error they stay as they are.
    pub fn merge<'a>(&'a mut self, to: &'a Recipients) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut kept = std::mem::take(&mut self.kept);
            if kept.iter().map(|it| it.batch.records.len()).sum::<usize>() > KEPT_BYTES_MAX {
                return if kept.len() < MERGED / 2 {
                    Ok(())
                } else {
                    self.join(&kept, to).await.map(drop)
                };
            }
            while let Some(from) = kept.len().checked_sub(MERGED)
                && kept[from].level == kept[kept.len() - 1].level
            {
                let Some(joined) = self.join(&kept.split_off(from), to).await? else {
                    return Ok(());
                };
                kept.push(joined);
            }
            self.kept = kept;
            Ok(())
        })
    }

    /// Replaces the last segments by one, if its head has room for them.
    async fn join(&mut self, inputs: &[Kept], to: &Recipients) -> Result<Option<Kept>> {
        let batches: Vec<&Batch> = inputs.iter().map(|it| &it.batch).collect();
        let Some((first, batch)) = inputs.first().zip(Batch::join(&batches)) else {
            return Ok(None);
        };
        let file =
            self.write((Kind::Segment, &first.previous), &batch, records(&batch), to).await?;
        self.previous.clone_from(&file);
        let old = inputs.iter().filter(|it| it.file != file);
        let old: Vec<Place> = old.map(|it| self.run.directory.join(&it.file)).collect();
        try_join_all(old.iter().map(Place::remove).collect::<Vec<_>>()).await?;
        Ok(Some(Kept { file, previous: first.previous.clone(), batch, level: first.level + 1 }))
    }
}

fn records(batch: &Batch) -> Pieces<'static> {
    let records = Some(Bytes::copy_from_slice(&batch.records)).filter(|it| !it.is_empty());
    stream::iter(records.map(Ok)).boxed()
}

async fn compressed(records: Bytes) -> Result<Bytes> {
    Ok(blocking(move || compress(&records)).await?.0.into())
}
