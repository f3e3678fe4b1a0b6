//! Finds the databases that existed, and have no version at the destination, and why.

use std::collections::BTreeSet;

use quire_backup::history::{AsOf, Manifest, MissingCause, MissingDatabase, VersionChoice};
use quire_base::{DatabaseId, DatabaseName};

use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::{RestoreSource, UnsavedDatabase};
use super::ClusterSurvey;
use super::fresh::is_fresh;
use crate::backup::history::settings::ArchivedSettings;
use crate::backup::statuses::SYSTEM;
use crate::process::shell_word;

const LIST: &str = "the list of databases";

const LIST_IS_LOST: &str = "its file `_archive/*-facts.json` is missing, so databases and commits \
    may be missing too (--allow-stale accepts that)";

impl ClusterSurvey<'_> {
    /// Returns the manifest, unless a later leader wrote none.
    fn current_manifest(&self) -> Option<&Manifest> {
        self.survey.manifest_of(&self.plan.cluster).filter(|_| self.has_current_manifest)
    }

    /// Reports an archive that the settings show as off. A leader of 0.15 wrote no manifest.
    pub(super) fn diagnose_if_off(
        &self,
        name: &DatabaseName,
        choice: &VersionChoice<'_>,
        archived: Option<&ArchivedSettings>,
    ) -> Option<Diagnostic> {
        let id = choice.timeline.id();
        let is_in_manifest = self.current_manifest().is_some_and(|it| it.database(id).is_some());
        let was_off = !self.request.accepts_stale()
            && choice.is_open_end()
            && !is_in_manifest
            && archived?.archive_of(name, id).is_none();
        let text = "its archive was off (--allow-stale restores its last version)";
        was_off.then(|| Diagnostic::about(name, DiagnosticKind::Outdated, text))
    }

    pub(super) async fn add_missing(
        &self,
        source: &mut RestoreSource,
        archived: Option<&ArchivedSettings>,
    ) {
        source.diagnostics.extend(self.check_manifest(archived));
        let destinations = archived.map(ArchivedSettings::archive_destinations).unwrap_or_default();
        let here = self.request.find_own_destination(&destinations).await;
        let elsewhere = &destinations - &here;

        for absent in self.find_absent(archived) {
            if self.may_be_wanted(&absent) {
                let unsaved = self.explain(&absent, archived, &elsewhere);
                let is_awaited = unsaved.diagnostic.kind != DiagnosticKind::NothingToRestore
                    && self.is_awaited(&absent, archived, &elsewhere);
                source.unsaved.push(UnsavedDatabase { is_awaited, ..unsaved });
            }
        }

        source.diagnostics.extend(self.find_left_behind());

        let stays = |name: &str| self.existing.contains(name) && self.request.covers(name);
        if let Some(set) = self.request.set()
            && source.saved.is_empty()
            && source.unsaved.is_empty()
            && !self.survey.timelines.iter().any(|it| stays(it.database()))
        {
            let text = "this destination has no database that had such a name at that time";
            source.diagnostics.push(Diagnostic::about(set, DiagnosticKind::Unrestorable, text));
        }
    }

    /// Finds the databases that an earlier, partial restore left out. Only the previous cluster's
    /// files have them, and they must not go missing unnoticed.
    fn find_left_behind(&self) -> Vec<Diagnostic> {
        let mut left = self.survey.left_behind(&self.plan.cluster);
        left.retain(|(name, _)| self.request.covers(name));
        let diagnostic = |(name, predecessor)| {
            let text = format!(
                "the archived cluster was restored without it. Restore it there with \
                 --from-cluster {predecessor}, or give it up with --allow-unarchived"
            );
            Diagnostic::about(name, DiagnosticKind::Unarchived, text)
        };
        left.into_iter().map(diagnostic).collect()
    }

    fn check_manifest(&self, archived: Option<&ArchivedSettings>) -> Vec<Diagnostic> {
        let cluster = &self.plan.cluster;
        let mut diagnostics = Vec::new();
        // The file that cannot be read may be the newest, or from another side of a fork.
        if let Some(error) = self.survey.unreadable_manifests.get(cluster) {
            diagnostics.push(Diagnostic::of_error(LIST, error));
        } else if self.current_manifest().is_none() {
            let text = "the destination has no list of this cluster's databases from its last \
                        leader, so those without an archive cannot be named";
            diagnostics.push(Diagnostic::new(DiagnosticKind::Warning, text));
        }

        if let Some((archived, system)) = archived.zip(self.plan.targets.get(SYSTEM))
            && archived.implies_manifest(system.timeline)
            && !self.survey.has_manifest_file(cluster)
        {
            diagnostics.push(Diagnostic::about(LIST, DiagnosticKind::NoList, LIST_IS_LOST));
        }
        diagnostics
    }

    fn find_absent(&self, archived: Option<&ArchivedSettings>) -> Vec<MissingDatabase> {
        let plan = self.plan;
        let mut all = plan.missing.clone();

        // The manifest may be missing, or older than the settings, as in a copy of a destination
        // that was in use. The settings still know the databases that had an archive.
        let planned = plan.ids();
        for archive in archived.into_iter().flat_map(|it| &it.archives) {
            let id = archive.id;
            let is_listed =
                self.current_manifest().is_some_and(|manifest| manifest.database(id).is_some());
            let name = archive.database.as_str();
            if !is_listed && !planned.contains(&id) && !plan.targets.contains_key(name) {
                all.push(MissingDatabase::without_files(id, name));
            }
        }
        all
    }

    /// True if the command covers any name that the database has had.
    fn may_be_wanted(&self, absent: &MissingDatabase) -> bool {
        let manifest = self.survey.manifests.get(&self.plan.cluster);
        let known = manifest.and_then(|manifest| manifest.database(absent.id));
        let earlier = known.into_iter().flat_map(|it| &it.earlier_names).map(String::as_str);
        let in_files = self.timelines_of(absent.id).iter().flat_map(|it| it.names());
        absent.database != SYSTEM
            && in_files.chain(earlier).chain([absent.database.as_str()]).any(|it| self.wants(it))
    }

    /// True if the database was just made or dropped, and its cluster has yet to write the rest.
    fn is_awaited(
        &self,
        absent: &MissingDatabase,
        archived: Option<&ArchivedSettings>,
        elsewhere: &BTreeSet<&str>,
    ) -> bool {
        let Some(manifest) = self.current_manifest().filter(|_| self.as_of == AsOf::Latest) else {
            return false;
        };
        match &absent.cause {
            MissingCause::Files => {
                let destination = archived.and_then(|it| it.destination_for(&absent.database));
                let is_new = manifest.database(absent.id).is_none_or(|it| is_fresh(it.since_ms));
                is_new
                    && destination.is_some_and(|it| !elsewhere.contains(it))
                    && manifest.archived.get(&absent.id).is_none_or(|version| *version == 0)
            }
            MissingCause::Version => {
                let last = self.timelines_of(absent.id).last();
                last.is_some_and(|timeline| timeline.is_dropped() && is_fresh(timeline.end_ms()))
            }
            MissingCause::Off | MissingCause::Choice(_) => false,
        }
    }

    /// Returns the last version of the database that the archives know of.
    fn last_known_version(&self, id: DatabaseId) -> u64 {
        let recorded =
            self.current_manifest().and_then(|manifest| manifest.archived.get(&id).copied());
        self.timelines_of(id).iter().map(|it| it.last_version()).chain(recorded).max().unwrap_or(0)
    }

    /// Says why a database has no version here. `elsewhere` has the cluster's other destinations.
    fn explain(
        &self,
        absent: &MissingDatabase,
        archived: Option<&ArchivedSettings>,
        elsewhere: &BTreeSet<&str>,
    ) -> UnsavedDatabase {
        let MissingDatabase { database: name, why, cause: lack, .. } = absent;
        let id = absent.id;
        let version_min = Some(self.last_known_version(id));
        let unsaved = |diagnostic| UnsavedDatabase {
            id: Some(id),
            version_min,
            ..UnsavedDatabase::of(diagnostic)
        };
        let not_kept = |why: &str| {
            let text = format!("it is not restored, because {why}");
            UnsavedDatabase {
                id: None,
                ..unsaved(Diagnostic::about(name, DiagnosticKind::NothingToRestore, text))
            }
        };
        let lacking = || unsaved(Diagnostic::about(name, DiagnosticKind::Unrestorable, why));

        let known = self.current_manifest().and_then(|manifest| manifest.database(id));
        if matches!(lack, MissingCause::Files) && known.is_some_and(|it| it.is_empty) {
            return not_kept("it was never written");
        }
        if let MissingCause::Choice(options) = lack {
            let diagnostic = Diagnostic { options: options.clone(), ..lacking().diagnostic };
            return UnsavedDatabase { version_min: None, ..unsaved(diagnostic) };
        }
        let Some(archived) = archived else { return lacking() };

        let has_several_destinations = archived.archive_destinations().len() > 1;
        match (archived.archive_by_id(id), lack) {
            (None, MissingCause::Files | MissingCause::Off) if archived.is_left_out(name) => {
                not_kept("it was left without an archive")
            }
            (None, MissingCause::Files) => {
                let text =
                    format!("{why}, because it had no archive (--allow-unarchived accepts that)");
                unsaved(Diagnostic::about(name, DiagnosticKind::Unarchived, text))
            }
            (Some(archive), MissingCause::Files | MissingCause::Off)
                if elsewhere.contains(archive.destination.as_str())
                    && (has_several_destinations || matches!(lack, MissingCause::Files)) =>
            {
                let destination = shell_word(&archive.destination);
                let why = if matches!(lack, MissingCause::Files) {
                    "it has no archive here"
                } else {
                    why.as_str()
                };
                let text = format!(
                    "{why}. It was archived to {destination}: see `quire history {name} \
                     {destination}`, unless you have restored it from there"
                );
                // A cluster with several destinations needs a restore from each.
                let may_stay = has_several_destinations && !self.request.args.replace;
                let version_min = version_min.filter(|_| self.request.args.allow_stale);
                UnsavedDatabase {
                    may_stay,
                    version_min,
                    ..unsaved(Diagnostic::about(name, DiagnosticKind::Unrestorable, text))
                }
            }
            _ => lacking(),
        }
    }
}
