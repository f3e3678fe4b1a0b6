//! Checks whether an archive's last version is stale, by comparing it with the running cluster.
//!
//! *Invariant*: no database is set back to the end of its own archive while it has later commits.
//! An archive can lag, after an outage of its destination or if its files were copied.

use super::super::RestoreExtent;
use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::running::{Relation, TargetDatabase};
use super::super::source::{SavedVersion, TimelineEnd};
use super::RestorePlanner;

pub(super) const NEWER: &str = "it is newer than all that this destination knows of its cluster";

impl RestorePlanner<'_, '_> {
    pub(super) fn diagnose_end(&self, saved: &SavedVersion) -> Option<Diagnostic> {
        let end = saved.end.filter(|_| !self.source.is_chosen)?;
        let name = &saved.name;
        let present = self.present(name.as_str());

        if present.is_some_and(|it| self.is_newer_than_destination(it)) {
            return Some(self.outdated(saved, NEWER));
        }
        if end == TimelineEnd::Dropped {
            return self.diagnose_drop(saved, present?);
        }
        if let Some(since) = self.evidence_of_later_commits(saved) {
            let last = saved.version;
            let why = format!(
                "this archive lacks the last commits: it ends with version {last}, but {since}"
            );
            return Some(self.outdated(saved, &why));
        }

        if end == TimelineEnd::Off && self.request.is_one() && !self.is_missing(name.as_str()) {
            let why = format!("this is an outdated state of {name}, because its archive is off");
            return Some(Diagnostic {
                kind: DiagnosticKind::ReplacesWithStale,
                ..self.outdated(saved, &why)
            });
        }
        let is_successor =
            matches!(self.running.relation, Relation::Recovered | Relation::SameName);
        let keeps_original = is_successor && !self.replaces_original(saved);
        (keeps_original && self.request.destination.is_some()).then(|| {
            // Only warn: the old data may be wanted, or the new cluster may have none yet.
            let text = "the running cluster has taken the place of the archived one. What it has \
                        written since is not in this timeline";
            Diagnostic::new(DiagnosticKind::Warning, text)
        })
    }

    fn outdated(&self, saved: &SavedVersion, why: &str) -> Diagnostic {
        if !self.request.is_one() {
            let text = format!("{why} (--allow-stale restores its last version)");
            return Diagnostic::about(&saved.name, DiagnosticKind::Outdated, text);
        }
        let timeline =
            saved.timeline().map(|it| format!("--line {} ", it.name)).unwrap_or_default();
        let text =
            format!("{why}. To go back all the same, give {timeline}--as-of {}", saved.version);
        Diagnostic::new(DiagnosticKind::Outdated, text)
    }

    /// Refuses to replace a later database with a dropped one, as when a restore is repeated.
    fn diagnose_drop(&self, saved: &SavedVersion, present: &TargetDatabase) -> Option<Diagnostic> {
        let is_related = self.request.is_one() && self.running.relation != Relation::Unrelated;
        let has_other_data =
            !self.has_nothing_to_lose(saved, present) && present.digest != saved.digest;
        (is_related && self.has_own_name(saved) && has_other_data).then(|| {
            let name = &saved.name;
            let why = format!(
                "this archive ends with a drop, and the running cluster has a later {name}"
            );
            self.outdated(saved, &why)
        })
    }

    /// Returns the evidence that the database has, or may have, commits after the saved version.
    fn evidence_of_later_commits(&self, saved: &SavedVersion) -> Option<String> {
        let running = self.running;
        let name = saved.name.as_str();
        let replaces_original = self.replaces_original(saved);
        // If its archive here still works, later commits came after this restore had read it.
        let is_current = |name: &str| running.archived_here.contains(name);

        match running.relation {
            Relation::Unrelated => None,
            Relation::Same => {
                // A complete archive would record the drop, so this one lacks its end.
                let Some((live_name, live)) = running.by_id(saved.id?) else {
                    return Some("that database was dropped or replaced since".to_owned());
                };
                if replaces_original && live_name != name {
                    return Some(format!("that database has been renamed to {live_name} since"));
                }
                let is_harmless = !replaces_original && is_current(live_name);
                (live.version > saved.version && !is_harmless)
                    .then(|| format!("{live_name} has version {}", live.version))
            }
            // Versions prove nothing here. A recovery can lose some, and then use them again.
            Relation::Recovered | Relation::SameName => {
                let awaits_data = running.relation == Relation::SameName
                    && self.present(name).is_some_and(|it| self.has_nothing_to_lose(saved, it));
                let has_later_commits = replaces_original && running.knows(name) && !awaits_data;
                (has_later_commits && !is_current(name)).then(|| {
                    format!(
                        "{name} has gone on in the running cluster, which does not archive it here"
                    )
                })
            }
        }
    }

    fn has_own_name(&self, saved: &SavedVersion) -> bool {
        !matches!(&self.request.extent, RestoreExtent::One(name) if *name != saved.name)
    }

    /// False if the restore makes a copy under another name, and so keeps the original.
    fn replaces_original(&self, saved: &SavedVersion) -> bool {
        let name = saved.name.as_str();
        let is_renamed_original =
            self.present(name).is_some_and(|it| self.is_original(saved.id, it));
        !self.request.is_one()
            || (self.has_own_name(saved) && self.running.knows(name))
            || is_renamed_original
    }

    /// True if `present` has no data that a restore could lose, as in a new cluster. An import may
    /// have brought newer data than `saved` has. Earlier releases forget imports after a while, so
    /// a database with an archive counts as imported too.
    fn has_nothing_to_lose(&self, saved: &SavedVersion, present: &TargetDatabase) -> bool {
        let is_archived = self.running.archived.contains(saved.name.as_str());
        let has_other_data = present.is_imported && present.digest != saved.digest;
        present.version == 0
            || present.has_no_data()
            || !(present.was_written() || is_archived || has_other_data)
    }

    pub(super) fn is_newer_than_destination(&self, present: &TargetDatabase) -> bool {
        let is_unknown = self.source.known_ids.as_ref().is_some_and(|it| !it.contains(&present.id));
        is_unknown
            && !present.has_no_data()
            && self.running.relation == Relation::Same
            && !self.source.is_chosen
    }

    /// True when the running cluster may have a later state of the archived one.
    pub(super) fn may_have_later_state(&self) -> bool {
        match self.running.relation {
            _ if self.source.is_chosen => false,
            Relation::Unrelated => false,
            Relation::Same | Relation::Recovered => true,
            Relation::SameName => self.running.databases.values().any(TargetDatabase::was_written),
        }
    }
}
