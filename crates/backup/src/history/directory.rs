//! The files of one database, and the timelines that they form.
//!
//! No file lists them. The name of each file has its run, its versions, and the run before it. So
//! a listing gives the runs, and [`ArchiveListing::timeline`] follows them back from the newest
//! one.
//!
//! *Invariant*: a timeline has one history. The newest backup before the retention period stays,
//! with all files after it. So does a timeline that no later run has replaced: another cluster may
//! still write it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use anyhow::Result;
use futures::future::BoxFuture;

use quire_base::millis;

use super::forks;
use super::name::{ArchiveFileKind, ArchiveFileName, RunLink};
use super::segment::{ArchivePosition, read_head};
use super::timeline::{ArchiveFile, Timeline, TimelineFile};
use crate::storage_path::{DestinationError, StoragePath};

/// A file that is written to learn the time of the destination's own clock.
const CLOCK: &str = "clock";

/// Leaves out the copies that other programs make beside a file, such as `…_shop-copy.log.zst`.
/// They would look like a rename. `files` are those of one run.
fn remove_stray_copies(files: &mut Vec<Arc<ArchiveFile>>) {
    // A copy differs only in a longer name of the database, so it sorts right after its original.
    let key =
        |name: &ArchiveFileName| (name.kind, name.from, name.to, name.earliest_ms, name.latest_ms);
    files.sort_by(|a, b| (key(&a.name), &a.name.database).cmp(&(key(&b.name), &b.name.database)));
    files.dedup_by(|copy, original| {
        let suffix = copy.name.database.strip_prefix(&original.name.database);
        key(&copy.name) == key(&original.name) && suffix.is_some_and(|it| !it.is_empty())
    });
}

impl Timeline {
    /// Lists its files again, because a leader may have merged some. New runs are ignored.
    pub async fn list_again(&mut self) -> Result<()> {
        let mut listed = ArchiveListing::list_names(self.directory.clone()).await?;
        listed.retain_runs(|run| self.runs.contains(&run));
        self.files = listed.timeline(self.run()).files;
        Ok(())
    }
}

/// The last segment of a timeline, where the next run resumes.
pub struct ArchiveEnd {
    pub run: u64,
    pub position: ArchivePosition,
    pub database: String,
    pub file: String,
    pub is_dropped: bool,
}

/// One listing of the files of a database.
pub struct ArchiveListing {
    /// `CLUSTER-ID`.
    name: String,
    pub(super) path: StoragePath,
    /// The files of each run. A later run has a higher id.
    runs: BTreeMap<u64, Vec<Arc<ArchiveFile>>>,
    /// The segment that each run wrote last.
    tips: BTreeMap<u64, Arc<ArchiveFile>>,
    /// The last run of each timeline, the newest first.
    ends: Vec<u64>,
    /// The modification time of the file [`CLOCK`].
    clock_ms: Option<u64>,
    /// The latest modification time of any file.
    newest_file_ms: Option<u64>,
}

impl ArchiveListing {
    /// Lists the files, and finds their timelines.
    pub fn list(path: StoragePath) -> BoxFuture<'static, Result<ArchiveListing>> {
        Box::pin(async move {
            let mut listed = ArchiveListing::list_names(path).await?;
            listed.find_timelines().await?;
            Ok(listed)
        })
    }

    /// Lists the files, and reads none. The result has no timelines until
    /// [`ArchiveListing::find_timelines`] has run.
    pub(super) async fn list_names(path: StoragePath) -> Result<ArchiveListing> {
        let mut runs = BTreeMap::<u64, Vec<Arc<ArchiveFile>>>::new();
        let mut clock_ms = None;
        let mut newest_file_ms = None;
        for entry in path.list().await? {
            let modified = entry.modified.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
            let modified_ms = modified.map(millis);
            newest_file_ms = newest_file_ms.max(modified_ms);

            if let Some(name) = ArchiveFileName::parse(&entry.name)
                && let Some(bytes) = entry.bytes
            {
                let file = ArchiveFile { name, path: path.join(&entry.name), bytes };
                runs.entry(file.name.run).or_default().push(Arc::new(file));
            } else if entry.name == CLOCK {
                clock_ms = modified_ms;
            }
        }
        for files in runs.values_mut() {
            remove_stray_copies(files);
        }

        let name = path.to_string().rsplit('/').next().unwrap_or_default().to_owned();
        Ok(ArchiveListing {
            name,
            path,
            runs,
            tips: BTreeMap::new(),
            ends: Vec::new(),
            clock_ms,
            newest_file_ms,
        })
    }

    /// Forgets some runs. This must come before [`ArchiveListing::find_timelines`].
    pub(super) fn retain_runs(&mut self, is_kept: impl Fn(u64) -> bool) {
        self.runs.retain(|run, _| is_kept(*run));
    }

    /// Finds the runs that end a timeline. It reads a file only where the names are ambiguous.
    pub(super) async fn find_timelines(&mut self) -> Result<()> {
        for (run, files) in &self.runs {
            if let Some(tip) = forks::last_segment(files).await? {
                self.tips.insert(*run, tip);
            }
        }

        // From the newest run back: a run ends a timeline of its own, unless a timeline so far has
        // all its commits. A deposed leader may have kept writing after its successor began.
        let mut timelines: Vec<Timeline> = Vec::new();
        'runs: for (run, files) in self.runs.iter().rev() {
            let parent = self.parent(*run);
            for timeline in &timelines {
                let is_related = timeline.runs.iter().any(|it| it == run || Some(*it) == parent);
                if is_related && forks::contains(timeline, files, self.tips.get(run)).await? {
                    continue 'runs;
                }
            }
            timelines.push(self.timeline(*run));
            self.ends.push(*run);
        }
        Ok(())
    }

    pub(super) fn has_name(&self, database: &str) -> bool {
        self.runs.values().flatten().any(|it| it.name.database == database)
    }

    /// Returns the id of the newest run, or 0 if there is no file.
    pub fn last_run(&self) -> u64 {
        self.runs.keys().next_back().copied().unwrap_or(0)
    }

    /// True when the newest run has more than a backup.
    pub fn has_segments(&self) -> bool {
        let Some(newest_run) = self.runs.values().next_back() else { return false };
        newest_run.iter().any(|file| file.name.kind != ArchiveFileKind::Backup)
    }

    /// Returns how each run began.
    fn links(&self) -> impl DoubleEndedIterator<Item = (u64, RunLink)> {
        self.runs.iter().filter_map(|(run, files)| Some((*run, files.first()?.name.link)))
    }

    /// Returns the runs that began after a gap.
    pub fn gaps(&self) -> Vec<u64> {
        self.links()
            .filter(|(_, link)| matches!(link, RunLink::Gap(_)))
            .map(|(run, _)| run)
            .collect()
    }

    /// Returns the run that `run` continues.
    ///
    /// If that run has no file left, the one before it counts as the parent in two cases. Either
    /// their versions meet, and nothing is missing. Or there is no backup from `run` on, so a
    /// restore needs an earlier one. Then the timeline has a hole.
    fn parent(&self, run: u64) -> Option<u64> {
        let files = self.runs.get(&run)?;
        let RunLink::Continues(named) = files.first()?.name.link else { return None };

        // A parent is always an earlier run, whatever a name says. So no timeline has a cycle.
        let latest_possible = named.min(run.checked_sub(1)?);
        let (&found, found_files) = self.runs.range(..=latest_possible).next_back()?;
        if found == named {
            return Some(named);
        }

        // The named run has no file left. A run without commits can expire before the backup that
        // its successors need, and then the versions still meet.
        let found_end = found_files.iter().map(|file| file.name.to).max();
        let own_start = files.iter().map(|file| file.name.from).min();
        let mut later_files = self.runs.range(run..).flat_map(|(_, files)| files);
        let is_needed = found_end == own_start
            || later_files.all(|file| file.name.kind != ArchiveFileKind::Backup);
        is_needed.then_some(found)
    }

    /// Returns a timeline for each run that no other run continues or repeats, the newest last.
    pub fn timelines(&self) -> Vec<Timeline> {
        let mut timelines: Vec<Timeline> =
            self.ends.iter().rev().map(|run| self.timeline(*run)).collect();
        for at in 0..timelines.len() {
            timelines[at].replaced_by = self.replacement(&timelines[at], &timelines[at + 1..]);
        }

        // Two timelines of which neither has replaced the other are a fork.
        let has_others = timelines.len() > 1;
        let is_forked = timelines.iter().filter(|it| it.replaced_by.is_none()).count() > 1;
        for timeline in &mut timelines {
            timeline.is_forked = is_forked;
            if has_others {
                timeline.name = format!("{}-{:x}", self.name, timeline.run());
            }
        }
        timelines
    }

    /// Returns the link by which a timeline in `later` has replaced `timeline`, if any.
    fn replacement(&self, timeline: &Timeline, later: &[Timeline]) -> Option<RunLink> {
        let run = timeline.run();
        // Versions only grow. A timeline that begins lower is from a fork of the cluster.
        let mut possible = later.iter().filter(|it| it.first_version() >= timeline.last_version());
        if timeline.tip.is_none() {
            // A leader made a backup, and lost its leadership before the first segment.
            return possible.next().map(|it| it.link);
        }

        // Only a run that names this one has replaced it. Any other may be another cluster's.
        let names_run = |link: RunLink| link == RunLink::Follows(run) || link == RunLink::Gap(run);
        let (start, link) = self.links().find(|(_, link)| names_run(*link))?;
        possible.any(|it| it.runs.contains(&start)).then_some(link)
    }

    /// Returns the timeline that ends with `run`.
    fn timeline(&self, run: u64) -> Timeline {
        let mut pieces = Vec::new();
        let mut runs = Vec::new();
        let mut link = RunLink::Follows(0);

        // Walk from each run to the one that it continues.
        let mut next = Some(run);
        let mut first_version = u64::MAX;
        while let Some(id) = next
            && let Some(files) = self.runs.get(&id)
        {
            // This run counts only up to where the later ones begin. What it wrote after that is a
            // repetition, or another history.
            let end = first_version;
            for file in files.iter().filter(|it| it.name.from < end || it.name.to <= end) {
                pieces.push(TimelineFile { file: file.clone(), to: file.name.to.min(end) });
                first_version = first_version.min(file.name.from);
                link = file.name.link;
            }
            runs.push(id);
            next = self.parent(id);
        }
        pieces.sort_by_key(|it| (it.file.name.from, Reverse(it.to), it.file.name.latest_ms));

        Timeline {
            name: self.name.clone(),
            directory: self.path.clone(),
            replaced_by: None,
            files: pieces,
            tip: runs.iter().find_map(|run| self.tips.get(run)).cloned(),
            runs,
            link,
            is_forked: false,
            end: None,
            manifest: None,
            diverged_from: None,
            recovered_until: None,
            begin: None,
            succession: None,
            clusters_without_files: Vec::new(),
        }
    }

    /// Reads the end of the newest timeline. `None` if that has no segment, or a damaged last one.
    pub fn end(&self) -> BoxFuture<'_, Result<Option<ArchiveEnd>>> {
        Box::pin(async move {
            let Some(timeline) = self.timelines().pop() else { return Ok(None) };
            let Some(file) = &timeline.tip else { return Ok(None) };
            match read_head(&file.path, file.bytes).await {
                Ok(head) => Ok(Some(ArchiveEnd {
                    run: file.name.run,
                    position: head.end,
                    database: file.name.database.clone(),
                    file: file.name.to_string(),
                    is_dropped: file.name.kind == ArchiveFileKind::Last,
                })),
                // A failure of the storage may be transient. It must not begin a new timeline.
                Err(error) if error.is::<DestinationError>() => Err(error),
                Err(error) => {
                    tracing::warn!(target: "quire::backup::history", %error, "an archive is damaged");
                    Ok(None)
                }
            }
        })
    }

    /// Returns the files that no restore to a time from `start_ms` on needs, the oldest first.
    fn expired(&self, start_ms: u64) -> Vec<&Arc<ArchiveFile>> {
        let mut needed = BTreeSet::new();
        for timeline in self.timelines() {
            // Only a timeline that has ended can expire as a whole. Any other may still be written,
            // by this cluster or by a copy of it.
            let has_ended = timeline.replaced_by.is_some() || timeline.is_dropped();
            if has_ended && timeline.latest_ms() < start_ms {
                continue;
            }

            // A restore to `start_ms` begins with the newest backup before that time. Without
            // such a backup, all files are needed.
            let base =
                timeline.backups().rev().find(|backup| backup.file.name.latest_ms <= start_ms);
            if let Some(base) = base {
                needed.insert(base.file.name.to_string());
            }
            for piece in &timeline.files {
                if base.is_none_or(|base| piece.to > base.to) {
                    needed.insert(piece.file.name.to_string());
                }
            }

            // The next leader resumes from the last segment.
            if let Some(tip) = &timeline.tip {
                needed.insert(tip.name.to_string());
            }
        }

        // A file within the retention period stays, even if no timeline needs it.
        let old = self.runs.values().flatten().filter(|file| file.name.latest_ms < start_ms);
        let mut expired: Vec<_> = old.filter(|it| !needed.contains(&it.name.to_string())).collect();
        expired.sort_by_key(|file| (file.name.run, file.name.to, file.name.kind));
        expired
    }

    /// True when [`ArchiveListing::expire`] may find work, if the retention period begins at
    /// `start_ms`.
    pub fn has_expired_files(&self, start_ms: u64) -> bool {
        !self.expired(start_ms).is_empty()
    }

    /// Returns the last time up to which two sides of a fork were both written, or 0.
    pub fn forked_until_ms(&self) -> u64 {
        let sides = self.timelines().into_iter().filter(Timeline::is_fork);
        let mut ends: Vec<u64> = sides.map(|timeline| timeline.latest_ms()).collect();
        ends.sort_unstable();
        ends.into_iter().nth_back(1).unwrap_or(0)
    }

    pub fn count_files(&self) -> usize {
        self.runs.values().map(Vec::len).sum()
    }

    /// Removes what is older than `keep_ms`, by this machine's clock and by that of the
    /// destination. Returns the files that are left.
    pub fn expire(
        path: StoragePath,
        now_ms: u64,
        keep_ms: u64,
    ) -> BoxFuture<'static, Result<ArchiveListing>> {
        Box::pin(async move {
            let listed = ArchiveListing::list(path.clone()).await?;
            if !listed.has_expired_files(now_ms.saturating_sub(keep_ms)) {
                return Ok(listed);
            }

            // A clock that is far ahead would remove the whole history. So learn the time of the
            // destination too, from a new file, and take the earlier of the two.
            let stamped = path.join(CLOCK).put(now_ms.to_string().into()).await;
            let listed = ArchiveListing::list(path.clone()).await?;
            // A full disk rejects that file, and only this removal can free space. The newest
            // file's time is safe too, because the true time is later.
            let destination_ms =
                if stamped.is_ok() { listed.clock_ms } else { listed.newest_file_ms };
            let now_ms = destination_ms.unwrap_or(0).min(now_ms);

            // No restore within the retention period needs these files.
            for file in listed.expired(now_ms.saturating_sub(keep_ms)) {
                file.path.remove().await?;
            }
            path.join(CLOCK).remove().await?;
            path.remove_if_empty().await;
            ArchiveListing::list(path).await
        })
    }
}
