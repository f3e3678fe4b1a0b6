//! The files of one database, and the lines that they form.
//!
//! *Invariant*: a line has one history. The newest backup before the kept time stays, with all
//! files after it. So does a line that no later run has replaced: another cluster may have it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use anyhow::{Result, ensure};
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use quire_base::{DatabaseId, millis};

use super::name::{Kind, Link, Name, began_ms};
use super::segment::{Position, read_head};
use crate::place::{Place, PlaceError};

/// No database can have this name, so backups may use the same prefix.
const ROOT: &str = "_archive";

/// A file that is written to learn the time of the place.
const CLOCK: &str = "clock";

/// A file that tells the place from an empty one, such as a mount point without its storage.
const MARK: &str = "mark";

/// Requests that are made at the same time.
pub(super) const REQUESTS_MAX: usize = 16;

/// A run with a commit this long after the start of the run that continues it is a fork.
const OVERLAP_MAX_MS: u64 = 5000;

pub fn directory_of(archive: &Place, cluster: &str, id: DatabaseId) -> Place {
    archive.join(ROOT).join(&format!("{cluster}-{id}"))
}

/// Returns false if the place has its mark already.
pub async fn mark(archive: &Place) -> Result<bool> {
    let is_new = archive.join(ROOT).join(MARK).size().await?.is_none();
    if is_new {
        renew_mark(archive).await?;
    }
    Ok(is_new)
}

/// Writes the mark, so that a rule that removes files by their age spares it.
#[doc(hidden)]
pub async fn renew_mark(archive: &Place) -> Result<()> {
    archive.join(ROOT).join(MARK).put("Quire keeps archives here.\n".into()).await
}

pub async fn check_mark(archive: &Place) -> Result<()> {
    let mark = archive.join(ROOT).join(MARK);
    ensure!(
        mark.size().await?.is_some(),
        "{mark} is missing: mount its storage, or begin again with `quire archive on`"
    );
    Ok(())
}

pub(super) struct File {
    pub name: Name,
    pub place: Place,
    pub bytes: u64,
}

/// A file of a line. Its versions above `to` belong to another line.
#[derive(Clone)]
pub(super) struct Piece {
    pub file: Arc<File>,
    pub to: u64,
}

impl Piece {
    pub(super) fn is_backup(&self) -> bool {
        self.file.name.kind == Kind::Backup
    }
}

#[derive(Clone)]
pub struct Line {
    /// `CLUSTER-ID`, and the run if the database has several lines.
    pub name: String,
    /// Start of the run that has taken the place of this line.
    pub(super) replaced_by: Option<Link>,
    /// Ordered by their first version, and the longest first.
    pub(super) pieces: Vec<Piece>,
}

impl Line {
    pub fn cluster(&self) -> &str {
        self.name.split('-').next().unwrap_or_default()
    }

    pub(super) fn backups(&self) -> impl DoubleEndedIterator<Item = &Piece> {
        self.pieces.iter().filter(|it| it.is_backup())
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = &Piece> {
        self.pieces.iter().filter(|it| !it.is_backup())
    }

    fn newest<'a>(pieces: impl Iterator<Item = &'a Piece>) -> Option<&'a Piece> {
        let order = |it: &&Piece| {
            (it.to, it.file.name.kind, it.file.name.latest_ms, it.file.name.earliest_ms)
        };
        pieces.max_by_key(order)
    }

    pub fn last_version(&self) -> u64 {
        self.pieces.iter().map(|it| it.to).max().unwrap_or(0)
    }

    pub fn latest_ms(&self) -> u64 {
        self.pieces.iter().map(|it| it.file.name.latest_ms).max().unwrap_or(0)
    }

    /// True when `next` begins with a backup of the same database at this line's last version.
    pub(super) fn meets(&self, next: &Line) -> bool {
        self.name.split('-').take(2).eq(next.name.split('-').take(2))
            && self.replaced_by.is_some()
            && next.backups().next().is_some_and(|first| first.to == self.last_version())
    }

    /// Returns the last name of the database.
    pub fn database(&self) -> &str {
        Line::newest(self.pieces.iter()).map_or("", |it| &it.file.name.database)
    }

    /// True when the database was dropped or replaced.
    pub fn is_dropped(&self) -> bool {
        self.pieces.iter().any(|it| it.file.name.kind == Kind::Last)
    }

    /// Returns the segments that lead from version `from` towards `to`, and how far they get.
    pub(super) fn chain(&self, from: u64, to: u64) -> (Vec<&Piece>, u64) {
        let (mut chain, mut at) = (Vec::new(), from);
        for piece in self.segments() {
            if at < to && (piece.file.name.from..piece.to).contains(&at) {
                chain.push(piece);
                at = piece.to.min(to);
            }
        }
        (chain, at)
    }

    /// Returns the version and time of the newest backup, if it leads to the last version.
    pub fn useful_backup(&self) -> Option<(u64, u64)> {
        let (backup, last) = (self.backups().next_back()?, self.last_version());
        (self.chain(backup.to, last).1 == last).then_some((backup.to, backup.file.name.latest_ms))
    }
}

/// The place from which the next run goes on.
pub struct End {
    pub run: u64,
    pub position: Position,
    pub database: String,
    pub file: String,
    pub is_dropped: bool,
}

pub struct Directory {
    name: String,
    pub(super) place: Place,
    runs: BTreeMap<u64, Vec<Arc<File>>>,
    /// Time of the place when it got the file [`CLOCK`].
    clock_ms: Option<u64>,
    /// Time of the place when it got the newest file of any kind.
    newest_file_ms: Option<u64>,
}

impl Directory {
    pub fn list(place: Place) -> BoxFuture<'static, Result<Directory>> {
        Box::pin(async move {
            let (mut runs, mut clock_ms) = (BTreeMap::<u64, Vec<_>>::new(), None);
            let entries = place.list().await?;
            let times =
                entries.iter().filter_map(|it| it.modified?.duration_since(UNIX_EPOCH).ok());
            let newest_file_ms = times.max().map(millis);
            for entry in entries {
                if let Some((name, bytes)) = Name::parse(&entry.name).zip(entry.bytes) {
                    let file = File { name, place: place.join(&entry.name), bytes };
                    runs.entry(file.name.run).or_default().push(Arc::new(file));
                } else if entry.name == CLOCK {
                    clock_ms = entry.modified.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
                }
            }
            let name = place.to_string().rsplit('/').next().unwrap_or_default().to_owned();
            Ok(Directory { name, place, runs, clock_ms: clock_ms.map(millis), newest_file_ms })
        })
    }

    /// Returns 0 if there is no file.
    pub fn last_run(&self) -> u64 {
        self.runs.keys().next_back().copied().unwrap_or(0)
    }

    /// True when the newest run has more than a backup.
    pub fn has_segments(&self) -> bool {
        self.runs
            .values()
            .next_back()
            .is_some_and(|files| files.iter().any(|it| it.name.kind != Kind::Backup))
    }

    fn links(&self) -> impl DoubleEndedIterator<Item = (u64, Link)> {
        self.runs.iter().filter_map(|(run, files)| Some((*run, files.first()?.name.link)))
    }

    /// Returns the runs that began after a gap.
    pub fn gaps(&self) -> Vec<u64> {
        self.links().filter(|(_, link)| matches!(link, Link::Gap(_))).map(|(run, _)| run).collect()
    }

    /// Returns the run that `run` continues. If that has lost all its files, and no backup has made
    /// it needless, returns the run before it. The line then has a hole.
    fn parent(&self, run: u64) -> Option<u64> {
        let Link::Continues(before) = self.runs.get(&run)?.first()?.name.link else { return None };
        let found = *self.runs.range(..=before.min(run.checked_sub(1)?)).next_back()?.0;
        let mut later = self.runs.range(run..).flat_map(|(_, files)| files);
        (found == before || later.all(|it| it.name.kind != Kind::Backup)).then_some(found)
    }

    /// Returns a line for each run that no other run has taken over, the newest last.
    pub fn lines(&self) -> Vec<Line> {
        // For each run: the last version that its successors have, and the start of one of them.
        let (mut continued, mut ends) = (BTreeMap::<u64, (u64, u64)>::new(), Vec::new());
        for run in self.runs.keys().rev().copied() {
            let most = |of: fn(&Name) -> u64| self.runs[&run].iter().map(|it| of(&it.name)).max();
            let (last, latest_ms) = (most(|it| it.to), most(|it| it.latest_ms));
            let (reach, began) = continued.get(&run).copied().unzip();
            if reach < last || began.map(|ms| ms + OVERLAP_MAX_MS) < latest_ms {
                ends.push(run);
            }
            if let Some((before, reach)) = self.parent(run).zip(reach.max(last)) {
                let known = continued.entry(before).or_default();
                *known = (known.0.max(reach), known.1.max(began_ms(run)));
            }
        }
        ends.iter().rev().map(|run| self.line(*run, ends.len() > 1)).collect()
    }

    fn line(&self, run: u64, has_others: bool) -> Line {
        let (mut pieces, mut next, mut limit) = (Vec::new(), Some(run), u64::MAX);
        while let Some((id, files)) = next.take().and_then(|id| self.runs.get_key_value(&id)) {
            let end = limit;
            for file in files.iter().filter(|it| it.name.from < end || it.name.to <= end) {
                pieces.push(Piece { file: file.clone(), to: file.name.to.min(end) });
                limit = limit.min(file.name.from);
            }
            next = self.parent(*id);
        }
        pieces.sort_by_key(|it| (it.file.name.from, Reverse(it.to), it.file.name.latest_ms));
        let mut links = self.links().map(|(_, link)| link);
        let replaced_by = links.find(|it| [Link::Follows(run), Link::Gap(run)].contains(it));
        let name = if has_others { format!("{}-{run:x}", self.name) } else { self.name.clone() };
        Line { name, replaced_by, pieces }
    }

    /// Reads the end of the newest line. `None` if that has no segment, or a damaged last one.
    pub fn end(&self) -> BoxFuture<'_, Result<Option<End>>> {
        Box::pin(async move {
            let Some(line) = self.lines().pop() else { return Ok(None) };
            let Some(Piece { file, .. }) = Line::newest(line.segments()) else { return Ok(None) };
            match read_head(&file.place, file.bytes).await {
                Ok(head) => Ok(Some(End {
                    run: file.name.run,
                    position: head.end,
                    database: file.name.database.clone(),
                    file: file.name.to_string(),
                    is_dropped: file.name.kind == Kind::Last,
                })),
                Err(error) if error.is::<PlaceError>() => Err(error),
                Err(error) => {
                    tracing::warn!(target: "quire::backup::history", %error, "an archive is damaged");
                    Ok(None)
                }
            }
        })
    }

    /// Returns the files that no restore to a time from `start_ms` on needs, the oldest first.
    fn expired(&self, start_ms: u64) -> Vec<&Arc<File>> {
        let mut needed = BTreeSet::new();
        for line in self.lines() {
            if (line.replaced_by.is_some() || line.is_dropped()) && line.latest_ms() < start_ms {
                continue;
            }
            let first = line.backups().rev().find(|it| it.file.name.latest_ms <= start_ms);
            let is_later = |it: &&Piece| first.is_none_or(|first| it.to > first.to);
            let kept = line.pieces.iter().filter(is_later).chain(first);
            needed.extend(
                kept.chain(Line::newest(line.segments())).map(|it| it.file.name.to_string()),
            );
        }
        let old = self.runs.values().flatten().filter(|it| it.name.latest_ms < start_ms);
        let mut expired: Vec<_> = old.filter(|it| !needed.contains(&it.name.to_string())).collect();
        expired.sort_by_key(|it| (it.name.run, it.name.to, it.name.kind));
        expired
    }

    /// True when [`Directory::expire`] may find work, if the kept time begins at `start_ms`.
    #[doc(hidden)]
    pub fn has_expired_files(&self, start_ms: u64) -> bool {
        !self.expired(start_ms).is_empty()
    }

    #[doc(hidden)]
    pub fn count_files(&self) -> usize {
        self.runs.values().map(Vec::len).sum()
    }

    /// Removes what is older than `keep_ms`, by this machine's clock and by that of the place.
    /// Returns the files that are left.
    pub fn expire(
        place: Place,
        now_ms: u64,
        keep_ms: u64,
    ) -> BoxFuture<'static, Result<Directory>> {
        Box::pin(async move {
            let listed = Directory::list(place.clone()).await?;
            if listed.expired(now_ms.saturating_sub(keep_ms)).is_empty() {
                return Ok(listed);
            }
            // A full disk takes no file, and only this removal can make room there. The time of
            // the newest file that it has is safe too, because the true time is later.
            let stamped = place.join(CLOCK).put(now_ms.to_string().into()).await;
            let listed = Directory::list(place.clone()).await?;
            let place_ms = if stamped.is_ok() { listed.clock_ms } else { listed.newest_file_ms };
            let now_ms = place_ms.unwrap_or(0).min(now_ms);
            for file in listed.expired(now_ms.saturating_sub(keep_ms)) {
                file.place.remove().await?;
            }
            place.join(CLOCK).remove().await?;
            Directory::list(place).await
        })
    }
}

/// Returns the lines of each database that has ever had the name `database`, or of all.
pub fn lines_of<'a>(
    archive: &'a Place,
    database: Option<&'a str>,
) -> BoxFuture<'a, Result<Vec<Line>>> {
    Box::pin(async move {
        let root = archive.join(ROOT);
        let directories = root.list().await?.into_iter().filter(|entry| entry.bytes.is_none());
        let lists: Vec<_> =
            directories.map(|entry| Directory::list(root.join(&entry.name))).collect();
        let (mut lists, mut lines) = (stream::iter(lists).buffered(REQUESTS_MAX), Vec::new());
        while let Some(listed) = lists.try_next().await? {
            let mut names = listed.runs.values().flatten().map(|it| it.name.database.as_str());
            if database.is_none_or(|wanted| names.any(|name| name == wanted)) {
                lines.extend(listed.lines());
            }
        }
        lines.sort_by_key(Line::latest_ms);
        Ok(lines)
    })
}
