//! The bytes of a segment: a skippable frame with the [`Head`], and compressed frames of records. A
//! record is a delta with its time, or a part of a large delta.
//!
//! *Invariant*: [`read`] succeeds only if the deltas lead from the head's `begin` to its `end`.

use anyhow::{Result, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};

use quire_base::codec::{Malformed, Reader, put_bytes_u32};
use quire_store::pages::{ChangedPage, DeltaHeader, is_page_size};

use crate::encryption::{self, Identities};
use crate::format::{hexadecimal, read_skippable, skippable};
use crate::place::{Place, blocking};
use crate::stream::Collected;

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

/// Time does not go back by less than this. Two leaders' clocks are never equal.
const SKEW_MAX_MS: u64 = 1000;

/// Places of the number of free pages and of the schema cookie in page 1.
const FREE_PAGES: std::ops::Range<usize> = 36..40;
const COOKIE: std::ops::Range<usize> = 40..44;

/// Bits of a record.
const IS_KNOWN: u8 = 1;
const IS_LAST: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Time {
    /// Milliseconds since 1970.
    pub ms: u64,
    /// False for a commit without a stamp. `ms` is then the last known time before it.
    pub is_known: bool,
}

/// All that the next leader needs to go on from a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub version: u64,
    #[serde(with = "hexadecimal")]
    pub digest: u128,
    /// Term and sequence of the delta that made the version.
    pub delta: (u64, u64),
    pub page_size: usize,
    pub cookie: [u8; 4],
    pub time: Time,
    /// No later commit, and none of their stamps, is before this index of the log.
    pub index: u64,
    /// Changed pages since the last backup.
    pub replay: u64,
}

/// A commit that an operator may look for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub version: u64,
    pub time_ms: u64,
    /// The pages that it changed, or those that it freed if they are more.
    pub pages: u32,
    pub changes_schema: bool,
}

/// The size of a database. SQLite frees pages without writing to them, so only a change of these
/// numbers shows that a `DELETE` was large.
#[doc(hidden)]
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

#[derive(Serialize, Deserialize)]
pub(super) struct Head {
    format: u32,
    /// Name of the file before this one.
    pub previous: String,
    pub begin: Position,
    pub end: Position,
    pub notable: Vec<Commit>,
}

/// Consecutive commits on their way into a segment.
pub struct Batch {
    pub begin: Position,
    pub end: Position,
    /// Number of changed pages.
    pub pages: u64,
    /// That of the last version, if the caller has set it for the first one.
    #[doc(hidden)]
    pub page_use: Option<PageUse>,
    pub(super) earliest_ms: u64,
    pub(super) latest_ms: u64,
    pub(super) records: Vec<u8>,
    notable: Vec<Commit>,
    /// Room for page 1. Only its cookie and its number of free pages are right.
    first_page: Vec<u8>,
}

impl Batch {
    pub fn after(begin: Position) -> Batch {
        Batch {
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

    pub fn is_full(&self) -> bool {
        self.records.len() >= BATCH_BYTES || self.schema_changes() >= SCHEMA_CHANGES_MAX / 2
    }

    fn schema_changes(&self) -> usize {
        self.notable.iter().filter(|it| it.changes_schema).count()
    }

    /// The fence: true when the delta was made on the last version of this batch.
    pub fn is_followed_by(&self, header: &DeltaHeader) -> bool {
        let Position { version, digest, delta, .. } = self.end;
        (header.base_version, header.digest_before) == (version, digest)
            && (header.parent.term, header.parent.sequence) == delta
    }

    /// Notes that there was no further commit until this time.
    pub fn pass_time(&mut self, ms: u64) {
        let before = self.end.time.ms;
        let ms = if before.saturating_sub(ms) < SKEW_MAX_MS { ms.max(before) } else { ms };
        self.end.time = Time { ms, is_known: true };
        (self.earliest_ms, self.latest_ms) = (self.earliest_ms.min(ms), self.latest_ms.max(ms));
    }

    /// Adds a whole delta.
    pub fn push(&mut self, header: &DeltaHeader, delta: &[u8], time_ms: Option<u64>) {
        self.note(header, delta, time_ms);
        put_record(&mut self.records, self.end.time, true, delta);
    }

    /// Adds a delta without its record. `start` is its first part.
    pub fn note(&mut self, header: &DeltaHeader, start: &[u8], time_ms: Option<u64>) {
        match time_ms {
            Some(ms) => self.pass_time(ms),
            None => self.end.time.is_known = false,
        }
        let cookie = self.patch_first_page(start).unwrap_or(self.end.cookie);
        let freed = self.count_freed(header.page_count);
        let version = header.base_version + 1;
        let pages = header.changed_count.max(freed);
        let changes_schema = cookie != self.end.cookie;
        self.list(Commit { version, time_ms: self.end.time.ms, pages, changes_schema });
        let (digest, delta) = (header.digest_after, (header.id.term, header.id.sequence));
        self.end = Position { version, digest, delta, cookie, ..self.end };
        self.pages += u64::from(header.changed_count);
    }

    /// Applies a delta to `first_page`. Returns the cookie, if the delta changes that page.
    fn patch_first_page(&mut self, delta: &[u8]) -> Option<[u8; 4]> {
        let free = self.page_use.map_or(0, |it| it.free);
        self.first_page.resize(self.end.page_size, 0);
        self.first_page.get_mut(FREE_PAGES)?.copy_from_slice(&free.to_be_bytes());
        self.first_page.get_mut(COOKIE)?.copy_from_slice(&self.end.cookie);

        let page = ChangedPage::decode(&mut Reader::new(delta.get(DeltaHeader::BYTES..)?)).ok();
        let page = page.filter(|page| page.number == 1)?;
        page.patch(&mut self.first_page).ok()?;
        self.first_page[COOKIE].try_into().ok()
    }

    /// Returns by how many the pages in use have shrunk, now that `first_page` is patched.
    fn count_freed(&mut self, page_count: u32) -> u32 {
        let Some(before) = self.page_use else { return 0 };
        self.page_use = PageUse::read(page_count, &self.first_page);
        self.page_use.map_or(0, |after| before.used().saturating_sub(after.used()))
    }

    fn list(&mut self, commit: Commit) {
        let changes = self.schema_changes();
        let has_room = match commit.changes_schema {
            true => changes < SCHEMA_CHANGES_MAX,
            false => self.notable.len() - changes < LARGEST_MAX,
        };
        if has_room {
            return self.notable.push(commit);
        }
        let others = self.notable.iter_mut().filter(|it| !it.changes_schema);
        if let Some(least) = others.min_by_key(|it| it.pages).filter(|it| it.pages < commit.pages)
            && !commit.changes_schema
        {
            *least = commit;
        }
    }

    /// Joins consecutive batches. `None` if one head cannot list their changes of the schema.
    pub(super) fn join(all: &[&Batch]) -> Option<Batch> {
        let mut joined = Batch::after(all.first()?.begin);
        for batch in all {
            joined.end = batch.end;
            joined.earliest_ms = joined.earliest_ms.min(batch.earliest_ms);
            joined.latest_ms = joined.latest_ms.max(batch.latest_ms);
            joined.records.extend_from_slice(&batch.records);
            batch.notable.iter().for_each(|commit| joined.list(*commit));
        }
        let changes: usize = all.iter().map(|it| it.schema_changes()).sum();
        (changes <= SCHEMA_CHANGES_MAX).then_some(joined)
    }

    pub(super) fn head(&self, previous: &str) -> Result<Vec<u8>> {
        let (previous, notable) = (previous.to_owned(), self.notable.clone());
        let head = Head { format: FORMAT, previous, begin: self.begin, end: self.end, notable };
        Ok(skippable(&serde_json::to_vec(&head)?, b""))
    }
}

pub(super) fn put_record(out: &mut Vec<u8>, time: Time, is_last: bool, bytes: &[u8]) {
    out.extend_from_slice(&time.ms.to_le_bytes());
    out.push((u8::from(time.is_known) * IS_KNOWN) | (u8::from(is_last) * IS_LAST));
    // A log entry is much smaller than the limit.
    let _ = put_bytes_u32(out, bytes);
}

fn decode_head(file: &Place, start: &[u8]) -> Result<(Head, usize)> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let damaged = || anyhow!("{file} is damaged or cut short in its header");
    let (json, length) = read_skippable(start, b"").ok_or_else(damaged)?;
    let Format { format } = serde_json::from_slice(json).map_err(|_| damaged())?;
    ensure!(format <= FORMAT, "{file} has format {format}, of a newer version of quire");
    let head = serde_json::from_slice::<Head>(json).ok();
    Ok((head.filter(|it| is_page_size(it.end.page_size)).ok_or_else(damaged)?, length))
}

/// Needs no private key.
pub(super) async fn read_head(file: &Place, size: u64) -> Result<Head> {
    let start = file.read(0..size.min(HEAD_BYTES_MAX)).await?;
    Ok(decode_head(file, &encryption::plain_start(&start))?.0)
}

/// Changed pages of one delta: all, or those of one part.
pub(super) struct Record<'a> {
    pub header: DeltaHeader,
    pub time: Time,
    pub is_last: bool,
    pub pages: &'a [u8],
}

/// `open` is the header of a delta that lacks its last part.
fn decode_record<'a>(
    reader: &mut Reader<&'a [u8]>,
    open: Option<DeltaHeader>,
) -> Result<Record<'a>, Malformed> {
    let (ms, bits, mut bytes) = (reader.u64()?, reader.u8()?, Reader::new(reader.bytes_u32()?));
    let header = open.map_or_else(|| DeltaHeader::decode(&mut bytes), Ok)?;
    let time = Time { ms, is_known: bits & IS_KNOWN != 0 };
    Ok(Record { header, time, is_last: bits & IS_LAST != 0, pages: bytes.rest() })
}

/// Reads a whole segment with all checks, and gives each record to `each`.
pub(super) async fn read(
    file: &Place,
    size: u64,
    keys: &Identities,
    each: &mut dyn FnMut(&Head, Record<'_>) -> Result<()>,
) -> Result<Head> {
    let mut input = Collected::new(encryption::read(file, size, keys).await?);
    input.fill(HEAD_BYTES_MAX as usize).await?;
    let (head, length) = decode_head(file, &input.bytes)?;
    drop(input.bytes.split_to(length));
    let (mut at, mut open) = ((head.begin.version, head.begin.digest), None);
    while input.fill(FRAME_BYTES_MAX).await? || !input.bytes.is_empty() {
        let damaged = move || anyhow!("{file} is damaged or cut short after version {}", at.0);
        let length = zstd::zstd_safe::find_frame_compressed_size(&input.bytes);
        let frame = input.bytes.split_to(length.map_err(|_| damaged())?);
        let records = blocking(move || Ok(zstd::bulk::decompress(&frame, FRAME_BYTES_MAX).ok()));
        let records = records.await?.ok_or_else(damaged)?;
        let mut reader = Reader::new(&records[..]);
        while !reader.is_empty() {
            let record = decode_record(&mut reader, open).map_err(|_| damaged())?;
            let DeltaHeader { base_version, digest_before, digest_after, .. } = record.header;
            if (base_version, digest_before) != at {
                bail!(damaged());
            }
            open = Some(record.header).filter(|_| !record.is_last);
            at = if record.is_last { (base_version + 1, digest_after) } else { at };
            each(&head, record)?;
        }
    }
    ensure!(
        at == (head.end.version, head.end.digest),
        "{file} is cut short after version {}",
        at.0
    );
    Ok(head)
}
