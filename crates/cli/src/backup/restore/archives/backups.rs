//! Adds what the plain backups at the same destination have: later versions, databases without an
//! archive, and the later drops and renames that their inventories show.
//!
//! *Invariant*: a backup is used instead of a timeline only if it is of the same database, and its
//! cluster has no fork. A backup that cannot be read never stops the restore of an archive.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use quire_base::{DatabaseId, DatabaseName};

use super::super::backups::{self, BackupCandidate, BackupCandidates, Inventories};
use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::{RestoreSource, SavedFiles, SavedVersion, TimelineEnd, UnsavedDatabase};
use super::ClusterSurvey;

/// The name of a database at one position of the log. It is `None` after a drop.
struct Sighting {
    name: Option<String>,
    log_index: u64,
}

impl Sighting {
    /// Updates the name from the database's last backup and the inventories, where those are later.
    fn follow(
        mut self,
        (cluster, id): (&str, DatabaseId),
        backup: Option<&BackupCandidate>,
        lists: &Inventories,
    ) -> Sighting {
        if let Some(BackupCandidate { header, .. }) = backup
            && let Some(log_index) = header.log_index.filter(|it| *it > self.log_index)
        {
            self = Sighting { name: Some(header.database.clone()), log_index };
        }
        for list in lists.of(cluster) {
            let log_index = list.inventory.log_index;
            let name = list.by_id(id).map(|it| it.name.clone());
            let is_covered = self.name.as_ref().is_some_and(|it| list.inventory.covers(it));
            if log_index > self.log_index && (name.is_some() || is_covered) {
                self = Sighting { name, log_index };
            }
        }
        self
    }
}

impl ClusterSurvey<'_> {
    /// Merges in the backups. Returns the names that other databases took after the archives' end.
    pub(super) async fn add_backups(&self, source: &mut RestoreSource) -> Result<BTreeSet<String>> {
        let lists = Inventories::read(&self.destination).await.unwrap_or_default();
        let (found, _) =
            backups::find_all(self.request, &self.destination).await.unwrap_or_default();
        self.diagnose_successors(source, &found);

        let cluster = self.plan.cluster.as_str();
        let mut newest = backups::newest_by_id(&found, cluster);
        let manifest = self.survey.manifests.get(cluster);
        let listed_index = manifest.map_or(0, |it| it.next_index.saturating_sub(1));

        // An archived database gets its backup instead, if that is a later state.
        let mut all = Vec::new();
        let archived =
            BTreeMap::from_iter(source.saved.iter().map(|it| (it.name.to_string(), it.id)));
        for saved in std::mem::take(&mut source.saved) {
            let (Some(id), Some(timeline)) = (saved.id, saved.timeline()) else { continue };
            let backup = newest.remove(&id).map(|(_, backup)| backup);
            let log_index = match saved.end {
                // The operator has asked for this dropped database, so nothing may remove it.
                Some(TimelineEnd::Dropped) => u64::MAX,
                _ => timeline.end_index().unwrap_or(0).max(listed_index),
            };
            let seen = Sighting { name: Some(saved.name.to_string()), log_index };
            let saved = match backup.filter(|it| timeline.is_continued_by(&it.header)) {
                Some(later) => SavedVersion::of_listed(saved.name, &later.backup, &later.header),
                None => saved,
            };
            all.push((saved, seen.follow((cluster, id), backup, &lists)));
        }

        // The remaining backups are of databases for which the archives gave no version.
        let planned = self.plan.ids();
        for (id, (candidates, backup)) in newest {
            let BackupCandidate { header, .. } = backup;
            let seen = match manifest.and_then(|manifest| manifest.database(id)) {
                Some(known) => {
                    let name = known.until_ms.is_none().then(|| known.name.clone());
                    Sighting { name, log_index: listed_index }
                }
                None if id < listed_index => Sighting { name: None, log_index: listed_index },
                None => Sighting { name: Some(header.database.clone()), log_index: id },
            };
            let seen = seen.follow((cluster, id), Some(backup), &lists);
            let is_for = |it: &UnsavedDatabase| match it.id {
                Some(own) => own == id,
                None => seen.name.as_ref() == Some(&it.diagnostic.about),
            };
            let unsaved = source.unsaved.iter().position(is_for);
            if unsaved.is_none() && planned.contains(&id) {
                continue;
            }

            let mut saved =
                SavedVersion::of_listed(candidates.name.clone(), &backup.backup, header);
            if let Some(error) = candidates.damage_after(backup) {
                saved.diagnostics.push(Diagnostic::of_error(&candidates.name, error));
            }
            match unsaved.map(|at| (at, source.unsaved[at].version_min)) {
                Some((at, None)) => {
                    let diagnostic = &mut source.unsaved[at].diagnostic;
                    if diagnostic.options.is_empty() {
                        diagnostic.text += " (--allow-stale restores its backup here)";
                    }
                    continue;
                }
                // The archive has a later version that it cannot restore, and that stays a failure.
                Some(_)
                    if self
                        .timelines_of(id)
                        .iter()
                        .any(|it| it.last_version() > header.version) =>
                {
                    continue;
                }
                Some((at, Some(version))) if header.version < version && seen.name.is_some() => {
                    let text = format!(
                        "{} (--allow-stale restores its backup of version {})",
                        source.unsaved.remove(at).diagnostic.text,
                        header.version
                    );
                    saved.diagnostics.push(Diagnostic::about(
                        &candidates.name,
                        DiagnosticKind::Outdated,
                        text,
                    ));
                }
                Some((at, Some(_))) => drop(source.unsaved.remove(at)),
                None => {}
            }
            all.push((saved, seen));
        }

        let mut reassigned_names = self.assign_names(source, all)?;
        lists.add_lacking(self.request, source, |list, listed| {
            let is_known = manifest.is_some_and(|it| it.database(listed.id).is_some());
            is_known || list.inventory.log_index <= listed_index || !self.wants(&listed.name)
        });
        let is_replacement = |saved: &SavedVersion| {
            let is_import =
                matches!(&saved.files, SavedFiles::Backup { header, .. } if header.is_imported);
            is_import || archived.get(saved.name.as_str()) == Some(&saved.id)
        };
        // An import keeps the tokens of the database that it replaces.
        for saved in source.saved.iter().filter(|it| is_replacement(it)) {
            reassigned_names.remove(saved.name.as_str());
        }
        Ok(reassigned_names)
    }

    /// Gives each name to the database that was last seen with it. Returns the names that a
    /// database of the manifest has lost since.
    fn assign_names(
        &self,
        source: &mut RestoreSource,
        mut all: Vec<(SavedVersion, Sighting)>,
    ) -> Result<BTreeSet<String>> {
        let manifest = self.survey.manifests.get(&self.plan.cluster);
        let mut lost = BTreeSet::new();
        let mut holders: BTreeMap<String, SavedVersion> = BTreeMap::new();
        all.sort_by_key(|(_, seen)| seen.log_index);
        for (mut saved, Sighting { name, .. }) in all {
            let known = manifest.zip(saved.id).and_then(|(manifest, id)| manifest.database(id));
            let listed = known.filter(|it| it.until_ms.is_none()).map(|it| &it.name);
            lost.extend(listed.filter(|it| Some(*it) != name.as_ref()).cloned());

            let Some(name) = name else {
                let text = format!("{} is left out, because that database {GONE}", saved.name);
                source.diagnostics.push(Diagnostic::new(DiagnosticKind::LeftOut, text));
                continue;
            };
            if !self.wants(&name) {
                continue;
            }
            if let Some(earlier) = holders.remove(&name) {
                lost.insert(name.clone());
                saved.diagnostics.push(diagnose_reused_name(&name, &earlier, &saved));
            }
            saved.rename(DatabaseName::new(&name)?);
            holders.insert(name, saved);
        }

        // Use no backup for a name that is ambiguous: the operator must choose first.
        let failing = source.unsaved.iter().filter(|it| it.version_min.is_none());
        for UnsavedDatabase { diagnostic, .. } in failing {
            holders
                .extract_if(.., |name, it| *name == diagnostic.about && it.timeline().is_none())
                .count();
        }
        source.saved = holders.into_values().collect();
        Ok(lost)
    }

    /// Reports later backups by a cluster that was restored from this one, and may have no archive.
    fn diagnose_successors(&self, source: &mut RestoreSource, found: &[BackupCandidates]) {
        if source.is_flushed || self.request.accepts_stale() {
            return;
        }
        for candidates in found.iter().filter(|it| self.wants(it.name.as_str())) {
            let Some(choice) = self.plan.targets.get(candidates.name.as_str()) else { continue };
            let is_later = |it: &&BackupCandidate| {
                backups::may_succeed(&it.backup, &it.header, choice.timeline)
            };
            if let Some(BackupCandidate { backup, header }) = candidates.all.iter().rfind(is_later)
            {
                let text = format!(
                    "another cluster has made the later backup {}: restore with --from-cluster {} \
                     and without --as-of, or give --allow-stale",
                    backup.file,
                    header.cluster_or_unnamed()
                );
                let about = format!("the last commits of {}", candidates.name);
                source.diagnostics.push(Diagnostic::about(
                    about,
                    DiagnosticKind::LaterBackup,
                    text,
                ));
            }
        }
    }
}

const GONE: &str = "was dropped or replaced";

/// Reports two databases with one name. Any client can recreate a dropped database, and the
/// operator may want the dropped one.
fn diagnose_reused_name(name: &str, earlier: &SavedVersion, later: &SavedVersion) -> Diagnostic {
    match &later.files {
        SavedFiles::Backup { header, file, .. } if !header.is_imported && later.id > earlier.id => {
            let text = format!(
                "two databases have had this name, and the earlier one may have been dropped by \
                 mistake: restore it alone, with --as-of {} or from the file {file}",
                earlier.version
            );
            Diagnostic::about(name, DiagnosticKind::Unrestorable, text)
        }
        _ => Diagnostic::new(DiagnosticKind::SkippedTimeline, format!("an earlier {name} {GONE}")),
    }
}
