//! The bytes of a segment: a skippable frame with the [`SegmentHead`], and compressed frames of
//! records. A record is a delta with its time, or a part of a large delta. A [`CommitBatch`]
//! collects the records of the next segment in memory.
//!
//! *Invariant*: [`read`] succeeds only if the deltas lead from the head's `begin` to its `end`.

use anyhow::{Result, anyhow, ensure};
use serde::{Deserialize, Serialize};

use quire_base::codec::{Malformed, Reader, put_bytes_u32};
use quire_base::sqlite_file::SCHEMA_COOKIE;
use quire_store::pages::{ChangedPage, DeltaHeader, is_page_size};

use crate::encryption::{self, Identities};
use crate::format::{format_of, hexadecimal, read_skippable, skippable};
use crate::storage_path::StoragePath;
use crate::stream::StreamBuffer;
use crate::threads::blocking;

const FORMAT: u32 = 1;

/// Size of the records at which a batch is full.
const BATCH_BYTES: usize = 4 << 20;

/// Limit of a frame, plain or compressed. A batch may exceed its size by one log entry.
const FRAME_BYTES_MAX: usize = 16 << 20;

/// Limit of a head, also as a stanza of `age`.
const HEAD_BYTES_MAX: u64 = 16 << 10;

/// A head lists this many changes of the schema, and this many of the largest other commits.
const SCHEMA_CHANGES_MAX: usize = 64;
const LARGEST_MAX: usize = 3;

/// A smaller step back in time is ignored, because two leaders' clocks are never equal.
const SKEW_MAX_MS: u64 = 1000;

/// Position of the number of free pages in page 1.
const FREE_PAGES: std::ops::Range<usize> = 36..40;

/// Flags of a record: its time is known (see [`CommitTime`]), and it completes its delta.
const IS_KNOWN: u8 = 1;
const IS_LAST: u8 = 2;

/// The time of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitTime {
    /// Milliseconds since 1970.
    pub ms: u64,
    /// False for a commit without a stamp, the log entry in which a leader records its clock. `ms`
    /// is then the last known time before it.
    pub is_known: bool,
}

/// All that the next leader needs to resume the archive from a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivePosition {
    pub version: u64,
    #[serde(with = "hexadecimal")]
    pub digest: u128,
    /// Term and sequence of the delta that made the version.
    pub delta: (u64, u64),
    pub page_size: usize,
    /// SQLite's schema cookie, which changes with each change of the schema.
    pub cookie: [u8; 4],
    pub time: CommitTime,
    /// The log index to resume from: no later commit or its timestamp entry comes before it.
    pub index: u64,
    /// Changed pages since the last backup.
    pub replay: u64,
}

/// A notable commit: a schema change, or one of the largest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitSummary {
    pub version: u64,
    pub time_ms: u64,
    /// The pages that it changed, or those that it freed if they are more.
    pub pages: u32,
    pub changes_schema: bool,
}

/// The size of a database. SQLite frees pages without writing to them, so only a change of these
/// numbers shows that a `DELETE` was large.
#[derive(Clone, Copy, Debug)]
pub struct PageUse {
    all: u32,
    free: u32,
}

impl PageUse {
    /// `start` is the start of page 1.
    pub fn read(page_count: u32, start: &[u8]) -> Option<PageUse> {
        let free = u32::from_be_bytes(start.get(FREE_PAGES)?.try_into().ok()?);
        Some(PageUse { all: page_count, free })
    }

    fn used(self) -> u32 {
        self.all.saturating_sub(self.free)
    }
}

/// A segment's header. It is readable even if the records are encrypted.
#[derive(Serialize, Deserialize)]
pub(super) struct SegmentHead {
    format: u32,
    /// Name of the file before this one.
    pub previous: String,
    pub begin: ArchivePosition,
    pub end: ArchivePosition,
    /// The changes of the schema and the largest other commits.
    pub notable: Vec<CommitSummary>,
}

/// Consecutive commits on their way into a segment.
pub struct CommitBatch {
    pub begin: ArchivePosition,
    pub end: ArchivePosition,
    /// Number of changed pages.
    pub pages: u64,
    /// The size of the database at `end`, if the caller has set it for `begin`.
    pub page_use: Option<PageUse>,
    pub(super) earliest_ms: u64,
    pub(super) latest_ms: u64,
    pub(super) records: Vec<u8>,
    notable: Vec<CommitSummary>,
    /// A buffer for page 1. Only its schema cookie and its count of free pages are valid.
    first_page: Vec<u8>,
}

impl CommitBatch {
    /// Returns an empty batch for the commits after `begin`.
    pub fn after(begin: ArchivePosition) -> CommitBatch {
        CommitBatch {
            begin,
            end: begin,
            pages: 0,
            page_use: None,
            earliest_ms: begin.time.ms,
            latest_ms: begin.time.ms,
            records: Vec::new(),
            notable: Vec::new(),
            first_page: Vec::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.begin.version == self.end.version
    }

    /// True when the batch should be written: it is large, or has many schema changes.
    pub fn is_full(&self) -> bool {
        self.records.len() >= BATCH_BYTES || self.schema_changes() >= SCHEMA_CHANGES_MAX / 2
    }

    fn schema_changes(&self) -> usize {
        self.notable.iter().filter(|it| it.changes_schema).count()
    }

    /// Checks the delta's fence: true when the delta was made on the last version of this batch.
    pub fn is_followed_by(&self, header: &DeltaHeader) -> bool {
        header.base_version == self.end.version
            && header.digest_before == self.end.digest
            && (header.parent.term, header.parent.sequence) == self.end.delta
    }

    /// Records that there was no further commit until this time.
    pub fn advance_time(&mut self, ms: u64) {
        // A small step back is the skew between two leaders. A large one means that a clock was
        // set, and a restore must see that the times are ambiguous.
        let before = self.end.time.ms;
        let is_clock_set_back = before.saturating_sub(ms) >= SKEW_MAX_MS;
        let ms = if is_clock_set_back { ms } else { ms.max(before) };

        self.end.time = CommitTime { ms, is_known: true };
        self.earliest_ms = self.earliest_ms.min(ms);
        self.latest_ms = self.latest_ms.max(ms);
    }

    /// Adds a whole delta.
    pub fn push(&mut self, header: &DeltaHeader, delta: &[u8], time_ms: Option<u64>) {
        self.add_without_record(header, delta, time_ms);
        let is_last = true;
        put_record(&mut self.records, self.end.time, is_last, delta);
    }

    /// Moves the end past a delta, but adds no record. `start` is its first part.
    pub fn add_without_record(&mut self, header: &DeltaHeader, start: &[u8], time_ms: Option<u64>) {
        match time_ms {
            Some(ms) => self.advance_time(ms),
            None => self.end.time.is_known = false,
        }

        // Page 1 shows whether the commit has changed the schema, and how many pages it has freed.
        let cookie = self.patch_first_page(start).unwrap_or(self.end.cookie);
        let freed = self.count_freed(header.page_count);
        let version = header.base_version + 1;
        self.list_if_notable(CommitSummary {
            version,
            time_ms: self.end.time.ms,
            pages: header.changed_count.max(freed),
            changes_schema: cookie != self.end.cookie,
        });

        self.end.version = version;
        self.end.digest = header.digest_after;
        self.end.delta = (header.id.term, header.id.sequence);
        self.end.cookie = cookie;
        self.pages += u64::from(header.changed_count);
    }

    /// Applies a delta to `first_page`. Returns the cookie, if the delta changes that page.
    fn patch_first_page(&mut self, delta: &[u8]) -> Option<[u8; 4]> {
        // A delta has only the changed bytes, so the old values must be in the page first.
        let free = self.page_use.map_or(0, |it| it.free);
        self.first_page.resize(self.end.page_size, 0);
        self.first_page.get_mut(FREE_PAGES)?.copy_from_slice(&free.to_be_bytes());
        self.first_page.get_mut(SCHEMA_COOKIE)?.copy_from_slice(&self.end.cookie);

        // If the delta changes page 1, that page comes first.
        let page = ChangedPage::decode(&mut Reader::new(delta.get(DeltaHeader::BYTES..)?)).ok()?;
        if page.number != 1 {
            return None;
        }
        page.patch(&mut self.first_page).ok()?;
        self.first_page[SCHEMA_COOKIE].try_into().ok()
    }

    /// Returns by how many the pages in use have shrunk, now that `first_page` is patched.
    fn count_freed(&mut self, page_count: u32) -> u32 {
        let Some(before) = self.page_use else { return 0 };
        self.page_use = PageUse::read(page_count, &self.first_page);
        self.page_use.map_or(0, |after| before.used().saturating_sub(after.used()))
    }

    /// Lists a commit for the head, if it changes the schema or is one of the largest.
    fn list_if_notable(&mut self, commit: CommitSummary) {
        let schema_changes = self.schema_changes();
        if commit.changes_schema {
            if schema_changes < SCHEMA_CHANGES_MAX {
                self.notable.push(commit);
            }
            return;
        }

        if self.notable.len() - schema_changes < LARGEST_MAX {
            self.notable.push(commit);
            return;
        }
        let largest = self.notable.iter_mut().filter(|listed| !listed.changes_schema);
        if let Some(least) = largest.min_by_key(|listed| listed.pages)
            && least.pages < commit.pages
        {
            *least = commit;
        }
    }

    /// Joins consecutive batches. `None` if one head cannot list their changes of the schema.
    pub(super) fn join(all: &[&CommitBatch]) -> Option<CommitBatch> {
        let schema_changes: usize = all.iter().map(|batch| batch.schema_changes()).sum();
        if schema_changes > SCHEMA_CHANGES_MAX {
            return None;
        }

        let mut joined = CommitBatch::after(all.first()?.begin);
        for batch in all {
            joined.end = batch.end;
            joined.earliest_ms = joined.earliest_ms.min(batch.earliest_ms);
            joined.latest_ms = joined.latest_ms.max(batch.latest_ms);
            joined.records.extend_from_slice(&batch.records);
            for commit in &batch.notable {
                joined.list_if_notable(*commit);
            }
        }
        Some(joined)
    }

    /// Returns the first frame of this batch's segment, which follows the file `previous`.
    pub(super) fn head(&self, previous: &str) -> Result<Vec<u8>> {
        let head = SegmentHead {
            format: FORMAT,
            previous: previous.to_owned(),
            begin: self.begin,
            end: self.end,
            notable: self.notable.clone(),
        };
        Ok(skippable(&serde_json::to_vec(&head)?, b""))
    }
}

/// Adds a record to `out`. `is_last` is true for a whole delta, and for a large one's last part.
pub(super) fn put_record(out: &mut Vec<u8>, time: CommitTime, is_last: bool, bytes: &[u8]) {
    let mut bits = 0;
    if time.is_known {
        bits |= IS_KNOWN;
    }
    if is_last {
        bits |= IS_LAST;
    }

    out.extend_from_slice(&time.ms.to_le_bytes());
    out.push(bits);
    // A log entry is much smaller than the limit.
    let _ = put_bytes_u32(out, bytes);
}

/// Returns the head at the `start` of a file, and its length in bytes.
fn decode_head(file: &StoragePath, start: &[u8]) -> Result<(SegmentHead, usize)> {
    let damaged = || anyhow!("{file} is damaged or cut short in its header");
    let (json, length) = read_skippable(start, b"").ok_or_else(damaged)?;

    let format = format_of(json).map_err(|_| damaged())?;
    ensure!(format <= FORMAT, "{file} has format {format}, of a newer version of quire");

    let head: SegmentHead = serde_json::from_slice(json).map_err(|_| damaged())?;
    if !is_page_size(head.end.page_size) {
        return Err(damaged());
    }
    Ok((head, length))
}

/// Reads only the head of a segment. That needs no private key.
pub(super) async fn read_head(file: &StoragePath, size: u64) -> Result<SegmentHead> {
    let start = file.read(0..size.min(HEAD_BYTES_MAX)).await?;
    let (head, _) = decode_head(file, &encryption::plain_start(&start))?;
    Ok(head)
}

/// Changed pages of one delta: all, or those of one part.
pub(super) struct DeltaRecord<'a> {
    pub header: DeltaHeader,
    pub time: CommitTime,
    /// True when this record completes its delta.
    pub is_last: bool,
    pub pages: &'a [u8],
}

/// Decodes the next record. `unfinished` is the header of a large delta that lacks its last part.
fn decode_record<'a>(
    reader: &mut Reader<&'a [u8]>,
    unfinished: Option<DeltaHeader>,
) -> Result<DeltaRecord<'a>, Malformed> {
    let ms = reader.u64()?;
    let bits = reader.u8()?;
    let mut delta = Reader::new(reader.bytes_u32()?);

    // Only the first part of a delta has the header.
    let header = match unfinished {
        Some(header) => header,
        None => DeltaHeader::decode(&mut delta)?,
    };
    let time = CommitTime { ms, is_known: bits & IS_KNOWN != 0 };
    Ok(DeltaRecord { header, time, is_last: bits & IS_LAST != 0, pages: delta.rest() })
}

/// Reads a whole segment with all checks, and gives each record to `each`.
pub(super) async fn read(
    file: &StoragePath,
    size: u64,
    keys: &Identities,
    each: &mut dyn FnMut(&SegmentHead, DeltaRecord<'_>) -> Result<()>,
) -> Result<SegmentHead> {
    let mut input = StreamBuffer::new(encryption::read(file, size, keys).await?);
    input.fill(HEAD_BYTES_MAX as usize).await?;
    let (head, head_length) = decode_head(file, &input.bytes)?;
    drop(input.bytes.split_to(head_length));

    // The version and the digest that the records so far lead to.
    let mut version = head.begin.version;
    let mut digest = head.begin.digest;
    let mut unfinished = None;
    while input.fill(FRAME_BYTES_MAX).await? || !input.bytes.is_empty() {
        // The message has the version at the start of the frame.
        let damaged = move || anyhow!("{file} is damaged or cut short after version {version}");

        let length = zstd::zstd_safe::find_frame_compressed_size(&input.bytes);
        let frame = input.bytes.split_to(length.map_err(|_| damaged())?);
        let decompress = move || Ok(zstd::bulk::decompress(&frame, FRAME_BYTES_MAX).ok());
        let records = blocking(decompress).await?.ok_or_else(damaged)?;

        let mut reader = Reader::new(&records[..]);
        while !reader.is_empty() {
            let record = decode_record(&mut reader, unfinished).map_err(|_| damaged())?;
            // A delta that was made on another version would give wrong pages.
            if record.header.base_version != version || record.header.digest_before != digest {
                return Err(damaged());
            }

            if record.is_last {
                version += 1;
                digest = record.header.digest_after;
                unfinished = None;
            } else {
                unfinished = Some(record.header);
            }
            each(&head, record)?;
        }
    }

    // A file that is cut between two frames has passed all other checks.
    let has_reached_end = version == head.end.version && digest == head.end.digest;
    ensure!(has_reached_end, "{file} is cut short after version {version}");
    Ok(head)
}
