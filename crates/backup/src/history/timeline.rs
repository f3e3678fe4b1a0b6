//! A timeline, and the files that it consists of.

use std::collections::BTreeSet;
use std::sync::Arc;

use quire_base::DatabaseId;

use super::manifest::{Manifest, ManifestEntry};
use super::name::{ArchiveFileKind, ArchiveFileName, RunLink};
use super::segment::ArchivePosition;
use crate::storage_path::StoragePath;

/// A backup or a segment, as a listing shows it.
pub(super) struct ArchiveFile {
    pub name: ArchiveFileName,
    pub path: StoragePath,
    pub bytes: u64,
}

/// A file of a timeline. Its versions above `to` belong to another timeline.
#[derive(Clone)]
pub(super) struct TimelineFile {
    pub file: Arc<ArchiveFile>,
    pub to: u64,
}

impl TimelineFile {
    pub(super) fn is_backup(&self) -> bool {
        self.file.name.kind == ArchiveFileKind::Backup
    }
}

/// The clusters that have replaced a lost one. Its *successor* was restored from it.
pub(crate) struct Succession {
    /// The successor, and all that were restored or recovered from it in turn.
    pub clusters: BTreeSet<String>,
    pub since_ms: u64,
}

/// One unbroken history of a database: a run, with the runs that it continues.
#[derive(Clone)]
pub struct Timeline {
    /// `CLUSTER-ID`, and the run if the database has several timelines.
    pub name: String,
    pub(super) directory: StoragePath,
    /// If a later timeline has replaced this one: the link of its first run.
    pub(super) replaced_by: Option<RunLink>,
    /// Ordered by their first version, and the longest first.
    pub(super) files: Vec<TimelineFile>,
    /// Its runs, the newest first.
    pub(super) runs: Vec<u64>,
    /// How its oldest run began.
    pub(super) link: RunLink,
    /// The segment that was written last.
    pub(super) tip: Option<Arc<ArchiveFile>>,
    /// True when its database has several histories, of which none has replaced the others.
    pub(super) is_forked: bool,
    /// The end of `tip`, and the manifest of its cluster. Only a survey of the destination reads
    /// them.
    pub(super) end: Option<ArchivePosition>,
    pub(super) manifest: Option<Arc<Manifest>>,
    /// After a fork of the cluster: this timeline's first version that another side lacks.
    pub(super) diverged_from: Option<u64>,
    /// If its cluster was recovered: the index after the last log entry that the recovery has kept.
    pub(super) recovered_until: Option<u64>,
    /// If its cluster has come from a recovery: the start of its first segment.
    pub(super) begin: Option<ArchivePosition>,
    /// Set if its cluster has a successor, which was restored to replace it.
    pub(super) succession: Option<Arc<Succession>>,
    /// In a survey of one name: other clusters that had the name, but no timeline here.
    pub(super) clusters_without_files: Vec<Arc<Manifest>>,
}

impl Timeline {
    pub fn cluster(&self) -> &str {
        self.name.split('-').next().unwrap_or_default()
    }

    /// Returns the id of the database.
    pub fn id(&self) -> DatabaseId {
        self.name.split('-').nth(1).and_then(|id| id.parse().ok()).unwrap_or(0)
    }

    /// Returns its newest run.
    pub(crate) fn run(&self) -> u64 {
        self.runs.first().copied().unwrap_or(0)
    }

    pub(crate) fn first_version(&self) -> u64 {
        self.files.first().map_or(0, |it| it.file.name.from)
    }

    /// True when this timeline is one side of a fork.
    pub fn is_fork(&self) -> bool {
        self.is_forked && self.replaced_by.is_none()
    }

    pub(crate) fn manifest_entry(&self) -> Option<&ManifestEntry> {
        self.manifest.as_ref()?.database(self.id())
    }

    /// True when the manifest says that the database is no longer archived at this destination.
    pub fn is_off(&self) -> bool {
        self.manifest_entry().is_some() && self.manifest_version().is_none()
    }

    /// Returns the version that the archive must have, according to the manifest.
    pub(super) fn manifest_version(&self) -> Option<u64> {
        self.manifest.as_ref()?.archived.get(&self.id()).copied()
    }

    /// Returns the file of its last backup.
    pub fn last_backup(&self) -> Option<&StoragePath> {
        self.backups().next_back().map(|it| &it.file.path)
    }

    /// Returns the destination that has its archive.
    pub fn destination(&self) -> Option<StoragePath> {
        self.directory.parent()?.parent()
    }

    pub(super) fn backups(&self) -> impl DoubleEndedIterator<Item = &TimelineFile> {
        self.files.iter().filter(|it| it.is_backup())
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = &TimelineFile> {
        self.files.iter().filter(|it| !it.is_backup())
    }

    pub fn last_version(&self) -> u64 {
        self.files.iter().map(|it| it.to).max().unwrap_or(0)
    }

    /// True when clients have written to the database. A restore or a first migration gives version
    /// 1.
    pub fn was_written(&self) -> bool {
        let is_unwritten = self.manifest_entry().is_some_and(|it| it.is_unwritten);
        self.last_version() > 1 && !is_unwritten && !self.database().starts_with('_')
    }

    pub fn latest_ms(&self) -> u64 {
        self.files.iter().map(|it| it.file.name.latest_ms).max().unwrap_or(0)
    }

    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|it| it.file.bytes).sum()
    }

    /// Returns the last name of the database.
    pub fn database(&self) -> &str {
        let backup = self.backups().next_back().map(|it| &it.file);
        // A backup can be ahead of the segments.
        let newest = backup.into_iter().chain(&self.tip).max_by_key(|it| it.name.to);
        newest.map_or("", |it| &it.name.database)
    }

    /// True when the database was dropped or replaced.
    pub fn is_dropped(&self) -> bool {
        self.tip.as_ref().is_some_and(|it| it.name.kind == ArchiveFileKind::Last)
    }

    /// Returns the segments that lead from version `from` towards `to`, and how far they get.
    pub(super) fn chain(&self, from: u64, to: u64) -> (Vec<&TimelineFile>, u64) {
        let mut chain = Vec::new();
        let mut reached = from;
        // A merged segment sorts before its inputs, so they are skipped.
        for piece in self.segments() {
            let has_next_commit = (piece.file.name.from..piece.to).contains(&reached);
            if reached < to && has_next_commit {
                chain.push(piece);
                reached = piece.to.min(to);
            }
        }
        (chain, reached)
    }
}
