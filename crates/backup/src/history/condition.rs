//! The leader's check of its own [`ArchiveRun`]: are files lost, old, or for old keys?
//!
//! *Invariant*: a [`RunCondition`] comes from one listing, and reads no file.

use anyhow::Result;

use super::directory::ArchiveListing;
use super::name::RunLink;
use super::summary::spans;
use super::timeline::{Timeline, TimelineFile};
use super::writer::ArchiveRun;
use crate::encryption::Recipients;
use crate::storage_path::{DestinationError, StoragePath};

/// The timeline that a run writes, as a listing shows it.
pub struct RunCondition {
    /// `None` if no file of it is left.
    timeline: Option<Timeline>,
}

fn run_of(piece: &TimelineFile) -> u64 {
    piece.file.name.run
}

fn time_of(piece: &TimelineFile) -> u64 {
    piece.file.name.latest_ms
}

/// Returns the timeline that leads to the last file of the run `id`, without later runs.
fn timeline_of(timelines: &[Timeline], id: u64) -> Option<Timeline> {
    let with_run =
        timelines.iter().filter(|timeline| timeline.files.iter().any(|it| run_of(it) == id));
    // After a fork, the other timeline has only the start of the run.
    let mut timeline =
        with_run.min_by_key(|timeline| timeline.files.iter().map(run_of).max())?.clone();
    // A file that was cut to nothing is as lost as a missing one.
    timeline.files.retain(|it| run_of(it) <= id && it.file.bytes > 0);
    Some(timeline)
}

impl RunCondition {
    pub fn of(run: &ArchiveRun, listed: &ArchiveListing) -> RunCondition {
        let timelines = listed.timelines();
        let timeline = timeline_of(&timelines, run.id).or_else(|| match run.link {
            // A run of an idle database has no file yet.
            RunLink::Continues(before) => timeline_of(&timelines, before),
            RunLink::Follows(_) | RunLink::Gap(_) => None,
        });

        RunCondition { timeline }
    }

    /// True when a backup and the segments after it lead to `version`.
    pub fn can_restore(&self, version: u64) -> bool {
        let spans = self.timeline.as_ref().map(spans).unwrap_or_default();
        spans.iter().any(|span| (span.first_version..=span.last_version).contains(&version))
    }

    /// True when files are missing that a restore to a time from `start_ms` on needs. The run has
    /// written all commits up to `version`.
    pub fn has_lost_history(&self, version: u64, start_ms: u64) -> bool {
        let Some(timeline) = &self.timeline else { return true };
        if !self.can_restore(version) {
            return true;
        }

        // Each span but the first begins after a hole. A backup may be ahead of the segments.
        let mut later_spans = spans(timeline).into_iter().skip(1);
        let has_hole = later_spans.any(|it| it.first_version <= version && it.first_ms > start_ms);

        // Expiry leaves no commit of the retention period without a backup before it.
        let lacks_first_backup = timeline.backups().next().is_some_and(|first| {
            let kept_time = start_ms..time_of(first);
            let mut commits = timeline.segments().filter(|it| it.file.name.from < it.to);
            commits.any(|it| it.to <= first.to && kept_time.contains(&time_of(it)))
        });
        has_hole || lacks_first_backup
    }

    /// Returns the version and the time of the backup from which a restore of the end would begin.
    pub fn newest_backup(&self) -> Option<(u64, u64)> {
        self.backup().map(|backup| (backup.to, time_of(backup)))
    }

    fn backup(&self) -> Option<&TimelineFile> {
        self.timeline.as_ref()?.backups().next_back()
    }

    fn segment(&self) -> Option<&TimelineFile> {
        self.timeline.as_ref()?.segments().max_by_key(|it| (it.to, time_of(it)))
    }

    /// Returns the age of the newest version's backup. A clock may have been set back, so this is
    /// the distance to the nearest one.
    pub fn backup_age_ms(&self, now_ms: u64) -> Option<u64> {
        let version = self.backup()?.to;
        let backups = self.timeline.as_ref()?.backups().filter(|it| it.to == version);
        backups.map(|it| now_ms.abs_diff(time_of(it))).min()
    }

    /// Like [`RunCondition::backup_age_ms`], for the segments that end with the newest version.
    pub fn segment_age_ms(&self, now_ms: u64) -> Option<u64> {
        let version = self.segment()?.to;
        let segments = self.timeline.as_ref()?.segments().filter(|it| it.to == version);
        segments.map(|it| now_ms.abs_diff(time_of(it))).min()
    }

    /// True when the newest backup was encrypted for these keys. This reads its first bytes.
    pub async fn is_backup_for(&self, keys: &Recipients) -> Result<bool> {
        is_for(self.backup(), keys).await
    }

    /// Like [`RunCondition::is_backup_for`], for the newest segment.
    pub async fn is_segment_for(&self, keys: &Recipients) -> Result<bool> {
        is_for(self.segment(), keys).await
    }
}

async fn is_for(piece: Option<&TimelineFile>, keys: &Recipients) -> Result<bool> {
    let Some(TimelineFile { file, .. }) = piece else { return Ok(false) };
    if keys.is_empty() || !file.name.is_encrypted {
        return Ok(keys.is_empty() && !file.name.is_encrypted);
    }
    match keys.match_file(&file.path, file.bytes).await {
        Err(error) if DestinationError::is_missing(&error) => Ok(false),
        checked => checked,
    }
}

/// A file that one member writes, so that the others can show that they have the same storage.
pub struct ProbeFile(StoragePath);

impl ProbeFile {
    pub fn at(path: &StoragePath, number: u64) -> ProbeFile {
        ProbeFile(path.join(&format!(".quire-probe-{number:x}")))
    }

    pub async fn write(&self) -> Result<()> {
        let mut upload = self.0.create().await?;
        upload.write("A test of whether all members of Quire see this file.\n".into()).await?;
        upload.finish().await
    }

    pub async fn is_there(&self) -> Result<bool> {
        Ok(self.0.size().await?.is_some())
    }

    pub async fn remove(&self) -> Result<()> {
        self.0.remove().await
    }
}
