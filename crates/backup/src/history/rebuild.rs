//! Makes an SQLite file of one version: a backup, and the commits after it.
//!
//! *Invariant*: the pages of a result have the digest that the leader gave that version. A damaged
//! file is skipped only if other files have the same commits.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use tempfile::NamedTempFile;

use quire_base::codec::Reader;
use quire_store::pages::{ChangedPage, PageNo, page_hash};

use super::segment::{self, DeltaRecord, read_head};
use super::summary::{show_time, spans};
use super::timeline::{Timeline, TimelineFile};
use crate::encryption::{Identities, KeyError};
use crate::file::{BackupReader, read_header};
use crate::format::Header;
use crate::scratch;
use crate::storage_path::{DestinationError, StoragePath};

/// Size of the changed pages that wait in memory.
const CHANGED_BYTES_MAX: usize = 64 << 20;

/// Bytes that are hashed at a time. Each page size divides it.
const READ_BYTES: usize = 1 << 20;

/// The files of a timeline do not lead to the wanted version.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct Hole {
    text: String,
    /// False if a file is damaged.
    is_missing: bool,
    /// The last version before the hole.
    reached: Option<u64>,
}

/// True for the error of a timeline that has lost its start.
pub fn lacks_start(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(|hole: &Hole| hole.reached.is_none())
}

/// True for an error that listing again may fix, because a leader has merged files meanwhile.
pub fn is_outdated(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(|hole: &Hole| hole.is_missing)
        || DestinationError::is_missing(error)
}

/// True for an error about a file's content. Another file cannot cure a failure of the storage, of
/// the keys or of the local disk.
pub(super) fn is_damage(error: &anyhow::Error) -> bool {
    !(error.is::<DestinationError>() || error.is::<KeyError>() || error.is::<io::Error>())
}

/// A temporary SQLite file with one version of a database.
pub struct RebuiltFile {
    pub file: NamedTempFile,
    pub version: u64,
    pub digest: u128,
    pub page_size: u32,
    pub pages: u32,
    /// A time at which this was the newest version.
    pub time_ms: u64,
    /// The errors of the damaged files that were skipped.
    pub faults: Vec<String>,
    /// Pages that are newer than those in `file`.
    changed: HashMap<PageNo, Vec<u8>>,
}

impl RebuiltFile {
    /// Copies the pages of a backup into a new temporary file in `directory`.
    async fn from_backup(
        backup: &TimelineFile,
        keys: &Identities,
        directory: &Path,
    ) -> Result<RebuiltFile> {
        let mut reader = BackupReader::open(&backup.file.path, keys).await?;
        let Header { version, digest, page_size, pages, .. } = *reader.header();
        // The backup was chosen by its name alone.
        ensure!(version == backup.to, "{} has the version {version}", backup.file.path);

        let mut file = tempfile::Builder::new().prefix(".quire-").tempfile_in(directory)?;
        while let Some(pages) = reader.next().await? {
            file.write_all(&pages)?;
        }

        Ok(RebuiltFile {
            file,
            version,
            digest,
            page_size,
            pages,
            time_ms: backup.file.name.latest_ms,
            faults: Vec::new(),
            changed: HashMap::new(),
        })
    }

    pub(super) fn offset(&self, page: PageNo) -> u64 {
        u64::from(page - 1) * u64::from(self.page_size)
    }

    /// Applies a record of the segment `file`. The version moves with the last record of a delta.
    pub(super) fn apply(&mut self, record: &DeltaRecord<'_>, file: &StoragePath) -> Result<()> {
        let header = &record.header;
        let page_size = self.page_size as usize;
        let misfit = || anyhow!("{file} does not fit version {}", header.base_version);

        // The delta's fence: a segment of another history may have the same versions.
        let is_next = header.base_version == self.version && header.digest_before == self.digest;
        ensure!(is_next, misfit());

        let mut reader = Reader::new(record.pages);
        while !reader.is_empty() {
            let change = ChangedPage::decode(&mut reader).map_err(|_| misfit())?;
            ensure!((1..=header.page_count).contains(&change.number), misfit());

            // A change may have only some bytes, so it needs the page as it was before.
            let offset = self.offset(change.number);
            let is_new = change.number > self.pages;
            let page = match self.changed.entry(change.number) {
                Entry::Occupied(occupied) => occupied.into_mut(),
                Entry::Vacant(vacant) => {
                    let page = vacant.insert(vec![0; page_size]);
                    if !is_new && !change.is_whole() {
                        self.file.as_file().read_exact_at(page, offset)?;
                    }
                    page
                }
            };
            // A database that has shrunk and grows again must not get its old bytes back.
            if is_new {
                page.fill(0);
            }
            change.patch(page).map_err(|_| misfit())?;
        }

        if record.is_last {
            self.version += 1;
            self.digest = header.digest_after;
            self.pages = header.page_count;
            self.time_ms = record.time.ms;
        }
        if self.changed.len() * page_size > CHANGED_BYTES_MAX {
            self.flush()?;
        }
        Ok(())
    }

    /// Writes the changed pages to the file, in their order.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let mut changed: Vec<_> = self.changed.drain().collect();
        changed.sort_unstable_by_key(|(number, _)| *number);
        for (number, page) in &changed {
            self.file.as_file().write_all_at(page, self.offset(*number))?;
        }
        Ok(())
    }

    /// Applies the commits of a segment, but none after the version `to`.
    async fn replay(&mut self, segment: &TimelineFile, to: u64, keys: &Identities) -> Result<()> {
        let file = &segment.file.path;
        // A segment can begin before the backup, and end after the wanted version.
        let wanted = self.version..segment.to.min(to);
        let mut apply_if_wanted =
            |_: &segment::SegmentHead, record: DeltaRecord<'_>| -> Result<()> {
                if wanted.contains(&record.header.base_version) {
                    self.apply(&record, file)?;
                }
                Ok(())
            };
        segment::read(file, segment.file.bytes, keys, &mut apply_if_wanted).await?;

        ensure!(self.version == wanted.end, "{file} lacks version {}", self.version + 1);
        Ok(())
    }

    /// Completes the file, and compares its pages with the leader's digest of this version.
    /// Hashing each changed page would take most of a replay's time, so all are hashed once, here.
    pub(super) fn finish(&mut self) -> Result<()> {
        self.flush()?;
        let file = self.file.as_file();
        let page_size = self.page_size as usize;
        let size = u64::from(self.pages) * page_size as u64;
        file.set_len(size)?;

        let mut digest = 0;
        let mut numbers = 1..;
        let mut buffer = vec![0; READ_BYTES];
        for offset in (0..size).step_by(READ_BYTES) {
            let length = (size - offset).min(READ_BYTES as u64) as usize;
            let pages = &mut buffer[..length];
            file.read_exact_at(pages, offset)?;
            for (page, number) in pages.chunks(page_size).zip(&mut numbers) {
                digest ^= page_hash(number, page);
            }
        }

        let version = self.version;
        ensure!(digest == self.digest, "the pages of version {version} do not match its digest");
        Ok(())
    }
}

/// Makes a temporary file in `directory` with a version of the timeline.
pub async fn rebuild(
    timeline: &Timeline,
    version: u64,
    keys: &Identities,
    directory: &Path,
) -> Result<RebuiltFile> {
    // Each attempt that meets a damaged file takes it out of this copy of the timeline.
    let mut timeline = timeline.clone();
    let mut faults = Vec::new();
    loop {
        // Begin with the newest backup that is not past the version.
        let Some(backup) = timeline.backups().rev().find(|backup| backup.to <= version) else {
            return Err(explain_hole(&timeline, None, &faults).await);
        };
        let (segments, reached) = timeline.chain(backup.to, version);
        if reached != version {
            return Err(explain_hole(&timeline, Some(reached), &faults).await);
        }

        let BuildError { piece, error } =
            match build(backup, &segments, version, keys, directory).await {
                Ok(rebuilt) => return Ok(RebuiltFile { faults, ..rebuilt }),
                Err(failed) => failed,
            };

        // After a change of keys, the older files may lead to the same version.
        let earlier = timeline.backups().rev().filter(|it| it.to <= version).nth(1);
        if error.is::<KeyError>()
            && !keys.is_empty()
            && piece.is_some_and(TimelineFile::is_backup)
            && earlier.is_some_and(|earlier| timeline.chain(earlier.to, version).1 == version)
        {
            let locked = backup.file.clone();
            timeline.files.retain(|piece| !Arc::ptr_eq(&piece.file, &locked));
            continue;
        }

        // An older backup or an overlapping segment may have the commits of a damaged file.
        if let Some(piece) = piece
            && is_damage(&error)
        {
            faults.push(format!("{error:#}"));
            let damaged = piece.file.clone();
            timeline.files.retain(|piece| !Arc::ptr_eq(&piece.file, &damaged));
        } else if error.is::<io::Error>() {
            return Err(error).context(scratch::cannot_write(directory));
        } else {
            return Err(error);
        }
    }
}

struct BuildError<'a> {
    /// The file that was being read. `None` if the last step has failed, which checks the result.
    piece: Option<&'a TimelineFile>,
    error: anyhow::Error,
}

/// Applies `segments` to `backup`, up to `version`.
async fn build<'a>(
    backup: &'a TimelineFile,
    segments: &[&'a TimelineFile],
    version: u64,
    keys: &Identities,
    directory: &Path,
) -> Result<RebuiltFile, BuildError<'a>> {
    let copied = RebuiltFile::from_backup(backup, keys, directory).await;
    let mut rebuilt = copied.map_err(|error| BuildError { piece: Some(backup), error })?;

    for &segment in segments {
        let replayed = rebuilt.replay(segment, version, keys).await;
        replayed.map_err(|error| BuildError { piece: Some(segment), error })?;
    }

    // The reader of a backup has checked its digest already.
    if !segments.is_empty() {
        rebuilt.finish().map_err(|error| BuildError { piece: None, error })?;
    }
    Ok(rebuilt)
}

/// Returns the error for a timeline that leads only to the version `reached`, or has no early
/// backup. `faults` are the damaged files that were taken out of the timeline.
async fn explain_hole(
    timeline: &Timeline,
    reached: Option<u64>,
    faults: &[String],
) -> anyhow::Error {
    let left = match reached {
        Some(last) => format!("the last version before it that can be reached is {last}"),
        None => "no version before it can be reached".to_owned(),
    };
    let is_missing = faults.is_empty();
    let cause =
        if is_missing { describe_missing(timeline, reached).await } else { faults.join("; ") };
    Hole { text: format!("{cause}: {left}"), is_missing, reached }.into()
}

/// Returns the first segment that begins later than the version `after`, or else the first of all.
fn segment_after(timeline: &Timeline, after: Option<u64>) -> Option<&TimelineFile> {
    timeline.segments().find(|segment| after.is_none_or(|after| segment.file.name.from > after))
}

/// Names the file that should follow the version `after`, or else the first backup.
async fn describe_missing(timeline: &Timeline, after: Option<u64>) -> String {
    let Some(TimelineFile { file, .. }) = segment_after(timeline, after) else {
        return "a file is missing".to_owned();
    };
    match read_head(&file.path, file.bytes).await {
        Ok(head) => format!("the file {}, before {}, is missing", head.previous, file.path),
        Err(_) => format!("the file before {} is missing", file.path),
    }
}

/// Reports each period between two segments of the same version that no segment covers. The lost
/// file had no commit, but it may have had a rename.
fn describe_time_gaps(timeline: &Timeline) -> Vec<String> {
    let first_backup =
        timeline.backups().next().map_or(u64::MAX, |backup| backup.file.name.latest_ms);
    let mut names: Vec<_> = timeline.segments().map(|segment| &segment.file.name).collect();
    names.sort_by_key(|name| name.earliest_ms);
    let Some(mut latest) = names.first().copied() else { return Vec::new() };

    let mut faults = Vec::new();
    for next in names {
        if next.from == latest.to && next.earliest_ms > latest.latest_ms.max(first_backup) {
            faults.push(format!(
                "a file without commits is missing before {next}: for a time from {} to {}, restore \
                 version {}",
                show_time(latest.latest_ms), show_time(next.earliest_ms), next.from
            ));
        }
        if next.latest_ms >= latest.latest_ms {
            latest = next;
        }
    }
    faults
}

/// Reads a file with all checks. If its content cannot be decrypted, this checks only its header.
async fn check_file(piece: &TimelineFile, keys: &Identities, can_read: bool) -> Result<()> {
    let file = &piece.file.path;
    let size = piece.file.bytes;
    match (piece.is_backup(), can_read) {
        (true, true) => BackupReader::open(file, keys).await?.verify().await.map(drop),
        (true, false) => read_header(file, size).await.map(drop),
        (false, true) => segment::read(file, size, keys, &mut |_, _| Ok(())).await.map(drop),
        (false, false) => read_head(file, size).await.map(drop),
    }
}

/// Reads each file, and replays each span. Removes the damaged files from `timeline`. Returns the
/// faults, and whether the content was checked: that needs the key of an encrypted archive.
pub async fn verify(
    timeline: &mut Timeline,
    keys: &Identities,
    directory: &Path,
) -> Result<(Vec<String>, bool)> {
    let can_read = !keys.is_empty() || timeline.files.iter().all(|it| !it.file.name.is_encrypted);
    let mut faults = Vec::new();

    // A file is missing if a segment begins after the end of a span, or if there is no backup.
    let mut ends: Vec<_> = spans(timeline).iter().map(|span| Some(span.last_version)).collect();
    if timeline.backups().next().is_none() {
        ends.push(None);
    }
    for end in ends {
        if segment_after(timeline, end).is_some() {
            faults.push(describe_missing(timeline, end).await);
        }
    }
    faults.extend(describe_time_gaps(timeline));

    // Check each file alone.
    let mut sound = Vec::new();
    for piece in &timeline.files {
        match check_file(piece, keys, can_read).await {
            Ok(()) => sound.push(piece.clone()),
            Err(error) if is_damage(&error) => faults.push(format!("{error:#}")),
            Err(error) => return Err(error),
        }
    }
    timeline.files = sound;
    if !can_read {
        return Ok((faults, can_read));
    }

    // Only a replay shows that the sound files fit together.
    for span in spans(timeline) {
        let Some(backup) = timeline.backups().find(|it| it.to == span.first_version) else {
            continue;
        };
        let (segments, _) = timeline.chain(span.first_version, span.last_version);
        match build(backup, &segments, span.last_version, keys, directory).await {
            Ok(_) => {}
            Err(BuildError { error, .. }) if is_damage(&error) => faults.push(format!("{error:#}")),
            Err(BuildError { error, .. }) if error.is::<io::Error>() => {
                return Err(error).context(scratch::cannot_write(directory));
            }
            Err(BuildError { error, .. }) => return Err(error),
        }
    }
    Ok((faults, can_read))
}
