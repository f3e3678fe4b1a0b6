//! What a survey has found at a destination, whether that has backups or archives.

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

use quire_backup::encryption::Identities;
use quire_backup::history::{Predecessor, Timeline};
use quire_backup::listing::Backup;
use quire_backup::{BackupReader, Header, StoragePath, encryption};
use quire_base::{DatabaseId, DatabaseName, millis};

use super::diagnostics::Diagnostic;
use crate::backup::history::settings::{ArchivedKeys, ArchivedSettings};

/// The name of the users and settings in messages.
pub(super) const SETTINGS: &str = "the users and settings";

#[derive(Default)]
pub(super) struct RestoreSource {
    /// The id of the chosen cluster, and its name. The id is empty if a backup does not record it.
    pub cluster: String,
    pub cluster_name: Option<String>,
    pub saved: Vec<SavedVersion>,
    pub unsaved: Vec<UnsavedDatabase>,
    /// With `--only-missing`: the databases that the survey has skipped, because their names exist.
    pub kept: Vec<(String, DatabaseId)>,
    /// The diagnostics that concern no single database.
    pub diagnostics: Vec<Diagnostic>,
    /// Only for a whole cluster.
    pub settings: Option<SavedSettings>,
    /// The cluster and the name of each database in the inventories of other clusters.
    pub listed_by_others: BTreeSet<(String, String)>,
    /// Without settings: the public keys that the saved cluster is known to have used last.
    pub keys: Vec<String>,
    /// What the running cluster records, if it replaces the chosen one.
    pub predecessors: Vec<Predecessor>,
    /// The ids of all databases in the manifest, if the wanted time may be after that list.
    pub known_ids: Option<BTreeSet<DatabaseId>>,
    /// True if the running cluster flushed its archives here at the start of the survey.
    pub is_flushed: bool,
    /// True if the operator has chosen a file, a timeline or a side of a fork, and so wants that
    /// state even if it is stale.
    pub is_chosen: bool,
}

/// The version of a database to restore.
pub(super) struct SavedVersion {
    /// The name that it gets.
    pub name: DatabaseName,
    /// An old backup has neither this nor `id` and `lineage`.
    pub cluster: Option<String>,
    pub id: Option<DatabaseId>,
    /// The original that it descends from, as `CLUSTER-ID`. `None` for a copy under another name.
    pub lineage: Option<String>,
    pub version: u64,
    /// `None` for an archived version other than the last.
    pub digest: Option<u128>,
    /// An idempotency key: it identifies this version, so a repeated restore can skip it.
    pub restore_key: String,
    pub is_encrypted: bool,
    /// Set if it was chosen only as the last version of an archive, and so may be stale.
    pub end: Option<TimelineEnd>,
    pub diagnostics: Vec<Diagnostic>,
    pub files: SavedFiles,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TimelineEnd {
    Open,
    Off,
    Dropped,
}

pub(super) enum SavedFiles {
    Backup {
        file: StoragePath,
        header: Box<Header>,
        taken_ms: u64,
    },
    /// `earlier` has the flags for the timeline before this one.
    Timeline {
        timeline: Box<Timeline>,
        earlier: Option<String>,
    },
}

/// A database that existed, and has no version to restore.
pub(super) struct UnsavedDatabase {
    pub id: Option<DatabaseId>,
    /// Its `about` is the database's name.
    pub diagnostic: Diagnostic,
    /// True if it is no failure while the running cluster still has this database.
    pub may_stay: bool,
    /// The lowest version that a backup needs to be used instead. `None` if no backup may be.
    pub version_min: Option<u64>,
    /// True if a running cluster may be about to write what the destination lacks.
    pub is_awaited: bool,
}

pub(super) struct SavedSettings {
    pub archived: ArchivedSettings,
    pub keys: ArchivedKeys,
    /// True if they are the last version of their archive, and so may be stale.
    pub is_open_end: bool,
    /// The names whose archived tokens and roles may be those of another database.
    pub ambiguous_names: BTreeSet<String>,
}

impl SavedVersion {
    /// `name` is the name that it gets.
    pub(super) fn of_backup(
        name: DatabaseName,
        file: StoragePath,
        header: &Header,
        is_encrypted: bool,
    ) -> SavedVersion {
        let taken = humantime::parse_rfc3339(&header.taken).unwrap_or(UNIX_EPOCH);
        let taken_ms = millis(taken.duration_since(UNIX_EPOCH).unwrap_or_default());
        SavedVersion {
            cluster: header.cluster.clone(),
            id: header.database_id,
            lineage: lineage_of(header).filter(|_| header.database == name.as_str()),
            name,
            version: header.version,
            digest: Some(header.digest),
            restore_key: format!("{:032x}", header.digest),
            is_encrypted,
            end: None,
            diagnostics: Vec::new(),
            files: SavedFiles::Backup { file, header: Box::new(header.clone()), taken_ms },
        }
    }

    pub(super) fn of_listed(name: DatabaseName, backup: &Backup, header: &Header) -> SavedVersion {
        let is_encrypted = backup.file.to_string().ends_with(encryption::SUFFIX);
        SavedVersion::of_backup(name, backup.file.clone(), header, is_encrypted)
    }

    /// Sets the name that the database was last renamed to. It is no copy, so it keeps its lineage.
    pub(super) fn rename(&mut self, name: DatabaseName) {
        if let SavedFiles::Backup { header, .. } = &self.files {
            self.lineage = lineage_of(header);
        }
        self.name = name;
    }

    /// Estimates the bytes that its restore reads and holds.
    pub(super) fn bytes(&self) -> u64 {
        match &self.files {
            SavedFiles::Backup { header, .. } => header.bytes(),
            SavedFiles::Timeline { timeline, .. } => timeline.bytes(),
        }
    }

    pub(super) fn timeline(&self) -> Option<&Timeline> {
        match &self.files {
            SavedFiles::Backup { .. } => None,
            SavedFiles::Timeline { timeline, .. } => Some(timeline),
        }
    }
}

/// Returns the public keys of those of `keys` that open the last of the saved backups.
pub(super) async fn last_keys(saved: &[SavedVersion], keys: &Identities) -> Vec<String> {
    let files = saved.iter().filter_map(|it| match &it.files {
        SavedFiles::Backup { file, taken_ms, .. } => Some((*taken_ms, it.is_encrypted, file)),
        SavedFiles::Timeline { timeline, .. } => {
            Some((timeline.latest_ms(), it.is_encrypted, timeline.last_backup()?))
        }
    });
    let Some((_, true, file)) = files.max_by_key(|it| (it.0, it.1)) else { return Vec::new() };
    let mut fitting = Vec::new();
    for (public, private) in keys.each() {
        if BackupReader::open(file, &private).await.is_ok() {
            fitting.push(public.to_owned());
        }
    }
    fitting
}

fn lineage_of(header: &Header) -> Option<String> {
    let own = header.cluster.as_ref().zip(header.database_id);
    header.lineage.clone().or(own.map(|(cluster, id)| format!("{cluster}-{id}")))
}

impl UnsavedDatabase {
    /// For a database of which only the name is known.
    pub(super) fn of(diagnostic: Diagnostic) -> UnsavedDatabase {
        UnsavedDatabase {
            id: None,
            diagnostic,
            may_stay: false,
            version_min: None,
            is_awaited: false,
        }
    }
}
