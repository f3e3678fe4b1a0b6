//! Makes an SQLite file of one version: a backup, and the commits after it.
//!
//! *Invariant*: the pages of a result have the digest that the leader gave that version. A damaged
//! file is passed over only if other files have the same commits.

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

use super::directory::{Line, Piece};
use super::segment::{self, Record, read_head};
use super::summary::spans;
use crate::encryption::{Identities, KeyError};
use crate::file::{BackupReader, read_header};
use crate::format::Header;
use crate::place::{Place, PlaceError};

/// Size of the changed pages that wait in memory.
const CHANGED_BYTES_MAX: usize = 64 << 20;

/// Bytes that are hashed at a time. Each page size divides it.
const READ_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Missing(String);

/// True for an error that a new listing may cure, because a leader has merged files meanwhile.
pub fn is_outdated(error: &anyhow::Error) -> bool {
    error.is::<Missing>() || PlaceError::is_missing(error)
}

pub(super) fn is_damage(error: &anyhow::Error) -> bool {
    !(error.is::<PlaceError>() || error.is::<KeyError>() || error.is::<io::Error>())
}

pub struct Rebuilt {
    pub file: NamedTempFile,
    pub version: u64,
    pub digest: u128,
    pub page_size: u32,
    pub pages: u32,
    /// A time at which this was the newest version.
    pub time_ms: u64,
    /// The damaged files that were passed over.
    pub faults: Vec<String>,
    changed: HashMap<PageNo, Vec<u8>>,
}

impl Rebuilt {
    async fn from_backup(backup: &Piece, keys: &Identities, directory: &Path) -> Result<Rebuilt> {
        let mut reader = BackupReader::open_with(&backup.file.place, keys).await?;
        let Header { version, digest, page_size, pages, .. } = *reader.header();
        ensure!(version == backup.to, "{} has the version {version}", backup.file.place);
        let mut file = tempfile::Builder::new().prefix(".quire-").tempfile_in(directory)?;
        while let Some(pages) = reader.next().await? {
            file.write_all(&pages)?;
        }
        let (time_ms, faults, changed) = (backup.file.name.latest_ms, Vec::new(), HashMap::new());
        Ok(Rebuilt { file, version, digest, page_size, pages, time_ms, faults, changed })
    }

    fn offset(&self, page: PageNo) -> u64 {
        u64::from(page - 1) * u64::from(self.page_size)
    }

    pub(super) fn apply(&mut self, record: &Record<'_>, file: &Place) -> Result<()> {
        let (header, page_size) = (&record.header, self.page_size as usize);
        let wrong = || anyhow!("{file} does not fit version {}", header.base_version);
        ensure!(
            (header.base_version, header.digest_before) == (self.version, self.digest),
            wrong()
        );
        let mut reader = Reader::new(record.pages);
        while !reader.is_empty() {
            let change = ChangedPage::decode(&mut reader).map_err(|_| wrong())?;
            ensure!((1..=header.page_count).contains(&change.number), wrong());
            let (offset, is_new) = (self.offset(change.number), change.number > self.pages);
            let page = match self.changed.entry(change.number) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    let page = place.insert(vec![0; page_size]);
                    if !is_new && !change.is_whole() {
                        self.file.as_file().read_exact_at(page, offset)?;
                    }
                    page
                }
            };
            if is_new {
                page.fill(0);
            }
            change.patch(page).map_err(|_| wrong())?;
        }
        if record.is_last {
            (self.version, self.digest) = (self.version + 1, header.digest_after);
            (self.pages, self.time_ms) = (header.page_count, record.time.ms);
        }
        if self.changed.len() * page_size > CHANGED_BYTES_MAX {
            self.flush()?;
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        let mut changed: Vec<_> = self.changed.drain().collect();
        changed.sort_unstable_by_key(|(number, _)| *number);
        let file = self.file.as_file();
        changed.iter().try_for_each(|(number, page)| file.write_all_at(page, self.offset(*number)))
    }

    async fn replay(&mut self, segment: &Piece, to: u64, keys: &Identities) -> Result<()> {
        let (file, wanted) = (&segment.file.place, self.version..segment.to.min(to));
        let mut each = |_: &segment::Head, record: Record<'_>| match record.header.base_version {
            version if wanted.contains(&version) => self.apply(&record, file),
            _ => Ok(()),
        };
        segment::read(file, segment.file.bytes, keys, &mut each).await?;
        ensure!(self.version == wanted.end, "{file} lacks version {}", self.version + 1);
        Ok(())
    }

    /// Hashing each changed page would take most of a replay's time. So all are hashed once.
    fn check(&mut self) -> Result<()> {
        self.flush()?;
        let (file, page_size) = (self.file.as_file(), self.page_size as usize);
        let size = u64::from(self.pages) * page_size as u64;
        file.set_len(size)?;
        let (mut digest, mut numbers, mut buffer) = (0, 1.., vec![0; READ_BYTES]);
        for offset in (0..size).step_by(READ_BYTES) {
            let pages = &mut buffer[..(size - offset).min(READ_BYTES as u64) as usize];
            file.read_exact_at(pages, offset)?;
            let hashes = pages.chunks(page_size).zip(&mut numbers);
            digest = hashes.fold(digest, |sum, (page, number)| sum ^ page_hash(number, page));
        }
        ensure!(
            digest == self.digest,
            "the pages of version {} do not match its digest",
            self.version
        );
        Ok(())
    }
}

/// Names the file that should follow version `after`, or else the first backup.
async fn name_missing(line: &Line, after: Option<u64>) -> String {
    let next = line.segments().find(|it| Some(it.file.name.from) > after);
    let Some(Piece { file, .. }) = next else { return "a file is missing".to_owned() };
    match read_head(&file.place, file.bytes).await {
        Ok(head) => format!("the file {}, before {}, is missing", head.previous, file.place),
        Err(_) => format!("the file before {} is missing", file.place),
    }
}

/// Applies `segments` to `backup`. An error about one file comes with that file.
async fn build<'a>(
    (backup, segments): (&'a Piece, &[&'a Piece]),
    version: u64,
    keys: &Identities,
    directory: &Path,
) -> Result<Rebuilt, (Option<&'a Piece>, anyhow::Error)> {
    let rebuilt = Rebuilt::from_backup(backup, keys, directory).await;
    let mut rebuilt = rebuilt.map_err(|error| (Some(backup), error))?;
    for segment in segments {
        rebuilt.replay(segment, version, keys).await.map_err(|error| (Some(*segment), error))?;
    }
    if !segments.is_empty() {
        rebuilt.check().map_err(|error| (None, error))?;
    }
    Ok(rebuilt)
}

/// Makes a temporary file in `directory` with a version of the line.
pub async fn rebuild(
    line: &Line,
    version: u64,
    keys: &Identities,
    directory: &Path,
) -> Result<Rebuilt> {
    let (mut line, mut faults) = (line.clone(), Vec::new());
    loop {
        let backup = line.backups().rev().find(|it| it.to <= version);
        let (segments, reached) = backup.map(|it| line.chain(it.to, version)).unzip();
        let Some(plan) = backup.zip(segments.as_deref()).filter(|_| reached == Some(version))
        else {
            let left = reached.map_or("no version before it can be reached".to_owned(), |last| {
                format!("the last version before it that can be reached is {last}")
            });
            ensure!(faults.is_empty(), "{}: {left}", faults.join("; "));
            return Err(Missing(format!("{}: {left}", name_missing(&line, reached).await)).into());
        };
        let damaged = match build(plan, version, keys, directory).await {
            Ok(rebuilt) => return Ok(Rebuilt { faults, ..rebuilt }),
            Err((Some(piece), error)) if is_damage(&error) => {
                faults.push(format!("{error:#}"));
                piece.file.clone()
            }
            Err((_, error)) if error.is::<io::Error>() => {
                return Err(error).context(format!("cannot write in {}", directory.display()));
            }
            Err((_, error)) => return Err(error),
        };
        line.pieces.retain(|it| !Arc::ptr_eq(&it.file, &damaged));
    }
}

async fn check_file(piece: &Piece, keys: &Identities, can_read: bool) -> Result<()> {
    let (file, size) = (&piece.file.place, piece.file.bytes);
    match (piece.is_backup(), can_read) {
        (true, true) => BackupReader::open_with(file, keys).await?.verify().await.map(drop),
        (true, false) => read_header(file, size).await.map(drop),
        (false, true) => segment::read(file, size, keys, &mut |_, _| Ok(())).await.map(drop),
        (false, false) => read_head(file, size).await.map(drop),
    }
}

/// Reads each file, and replays each span. Removes the damaged files from `line`. Returns the
/// faults, and whether the content was checked: that needs the key of an encrypted archive.
pub async fn verify(
    line: &mut Line,
    keys: &Identities,
    directory: &Path,
) -> Result<(Vec<String>, bool)> {
    let can_read = !keys.is_empty() || line.pieces.iter().all(|it| !it.file.name.is_encrypted);
    let (mut faults, mut sound) = (Vec::new(), Vec::new());
    let ends = spans(line).into_iter().map(|span| Some(span.last_version));
    for after in ends.chain(line.backups().next().is_none().then_some(None)) {
        if line.segments().any(|it| Some(it.file.name.from) > after) {
            faults.push(name_missing(line, after).await);
        }
    }
    for piece in &line.pieces {
        match check_file(piece, keys, can_read).await {
            Ok(()) => sound.push(piece.clone()),
            Err(error) if is_damage(&error) => faults.push(format!("{error:#}")),
            Err(error) => return Err(error),
        }
    }
    line.pieces = sound;
    for span in spans(line).into_iter().filter(|_| can_read) {
        let Some(backup) = line.backups().find(|it| it.to == span.first_version) else { continue };
        let segments = line.chain(span.first_version, span.last_version).0;
        match build((backup, &segments), span.last_version, keys, directory).await {
            Ok(_) => {}
            Err((_, error)) if is_damage(&error) => faults.push(format!("{error:#}")),
            Err((_, error)) => return Err(error),
        }
    }
    Ok((faults, can_read))
}
