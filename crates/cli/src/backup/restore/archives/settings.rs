//! Reads the users and settings that the archived cluster had at the wanted time.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, anyhow};

use quire_backup::history::{AsOf, DatabaseOrigin, MissingCause, Timeline, VersionChoice};
use quire_base::DatabaseId;

use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::{RestoreSource, SETTINGS, SavedSettings};
use super::ClusterSurvey;
use crate::backup::history::settings::{ArchivedKeys, ArchivedSettings};
use crate::backup::history::{is_among, past};
use crate::backup::statuses::SYSTEM;
use crate::scratch;

impl ClusterSurvey<'_> {
    async fn read_version(&self, timeline: &Timeline, version: u64) -> Result<ArchivedSettings> {
        let rebuilt = past::rebuild(timeline, version, self.keys, &scratch::directory()).await?;
        ArchivedSettings::read(rebuilt.file.path())
    }

    /// Reads the archived settings. An error becomes a diagnostic, if the restore needs them.
    pub(super) async fn read_settings(
        &self,
        source: &mut RestoreSource,
    ) -> Option<ArchivedSettings> {
        let missing = self.plan.missing.iter().find(|it| it.database == SYSTEM);
        let read = match (self.plan.targets.get(SYSTEM), missing) {
            (Some(choice), _) => self.read_version(choice.timeline, choice.version).await,
            (None, Some(missing)) => Err(anyhow!("{}", missing.why)),
            (None, None) => Err(anyhow!("this destination has none of that time")),
        };

        // A restore of a set, such as `t_*`, needs the settings only to name missing databases, and
        // only if there is no current manifest.
        if let Err(error) = &read
            && self.request.args.past.as_of.is_some()
            && (self.request.is_all() || !self.has_current_manifest)
        {
            source.diagnostics.push(Diagnostic::of_error(SETTINGS, error));
        }
        read.ok()
    }

    /// `reassigned_names` has the names that other databases have got since the archives ended.
    pub(super) async fn add_settings(
        &self,
        source: &mut RestoreSource,
        archived: ArchivedSettings,
        reassigned_names: BTreeSet<String>,
    ) {
        let Some(system) = self.plan.targets.get(SYSTEM) else { return };
        if self.request.args.past.as_of.is_none() {
            if let ArchivedKeys::Known(keys) = self.newest_keys(system, &archived).await {
                source.keys = keys;
            }
            let text = format!("`--as-of latest` would bring back {SETTINGS} too");
            return source.diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
        }

        source.diagnostics.extend(self.check_write_to(&archived).await);
        if let Some(why) = system.timeline.why_stale().filter(|_| system.is_open_end()) {
            let text = format!("{SETTINGS} may be outdated, because {why}");
            source.diagnostics.push(Diagnostic::new(DiagnosticKind::Warning, text));
        }
        source.settings = Some(SavedSettings {
            keys: self.newest_keys(system, &archived).await,
            is_open_end: system.is_open_end(),
            ambiguous_names: &self.ambiguous_names(&archived) | &reassigned_names,
            archived,
        });
    }

    /// Finds a destination of `--write-to` that no setting has, as after a typing error.
    async fn check_write_to(&self, archived: &ArchivedSettings) -> Option<Diagnostic> {
        for given in &self.request.args.write_to {
            let mut is_known = false;
            for destination in archived.destinations() {
                is_known |= is_among(destination, std::slice::from_ref(given)).await;
            }
            if !is_known {
                let known = Vec::from_iter(archived.destinations()).join(", ");
                let text =
                    format!("--write-to {given}: the archived cluster wrote only to {known}");
                return Some(Diagnostic::new(DiagnosticKind::UnknownDestination, text));
            }
        }
        None
    }

    /// Returns the keys that the archived cluster had last. Earlier ones may have been retired.
    async fn newest_keys(
        &self,
        system: &VersionChoice<'_>,
        then: &ArchivedSettings,
    ) -> ArchivedKeys {
        let cluster = system.timeline.cluster();
        let is_later = |timeline: &&Timeline| {
            let is_same_or_successor = timeline.cluster() == cluster
                || timeline.descends_from(cluster)
                || system.timeline.succeeded_ms(timeline.cluster()).is_some();
            is_same_or_successor
                && timeline.database() == system.database
                && !system.timeline.is_fork()
        };
        let later = self.survey.timelines.iter().filter(is_later);
        // Of clusters that have replaced each other, the last has the fewest successors.
        let timeline = later.max_by_key(|it| std::cmp::Reverse(it.count_successors()));
        let timeline = timeline.unwrap_or(system.timeline);

        let mut recipients = Vec::new();
        if timeline.name != system.timeline.name || timeline.last_version() != system.version {
            match self.read_version(timeline, timeline.last_version()).await.context(SETTINGS) {
                Ok(newest) => recipients = newest.recipients,
                Err(error) => return ArchivedKeys::Unknown(format!("{error:#}")),
            }
        }
        if recipients.is_empty() {
            recipients.clone_from(&then.recipients);
        }

        // The settings name no key, but later files are encrypted: the segment that added the key
        // may be lost.
        let mut others =
            self.survey.timelines.iter().filter(|it| it.cluster() == timeline.cluster());
        if recipients.is_empty()
            && others.any(|it| it.is_encrypted() && it.end_ms() > timeline.end_ms())
        {
            return ArchivedKeys::Unknown("files after its last settings are encrypted".to_owned());
        }
        ArchivedKeys::Known(recipients)
    }

    /// Returns the names whose archived tokens and roles may be those of another database than the
    /// one that gets the name. The operator may choose a dropped database, or the archive of the
    /// users may end before or after a rename. The table `archives` has the names as of then.
    fn ambiguous_names(&self, archived: &ArchivedSettings) -> BTreeSet<String> {
        let mut ids_by_name: BTreeMap<&str, Vec<DatabaseId>> = BTreeMap::new();
        for archive in &archived.archives {
            ids_by_name.entry(&archive.database).or_default().push(archive.id);
        }

        let unsettled =
            self.plan.missing.iter().filter(|it| matches!(it.cause, MissingCause::Choice(_)));
        let mut names: BTreeSet<String> = unsettled.map(|it| it.database.clone()).collect();
        for (name, VersionChoice { timeline, .. }) in self.targets() {
            let known_name = archived.archive_by_id(timeline.id()).map(|it| it.database.as_str());
            let is_ambiguous = match known_name {
                Some(known) => {
                    known != name || (self.as_of == AsOf::Latest && timeline.is_dropped())
                }
                // An import keeps the tokens of the database that it replaces. A copy inherits none.
                None => timeline.origin() != Some(DatabaseOrigin::Imported),
            };
            let mut namesakes = ids_by_name.get(name).into_iter().flatten();
            if is_ambiguous && namesakes.any(|id| *id != timeline.id()) {
                names.insert(name.to_owned());
            }
            names.extend(known_name.filter(|it| *it != name).map(str::to_owned));
        }
        names
    }
}
