//! Compares what a destination has with the running cluster, and decides what a restore does. No
//! function here reads or changes anything.
//!
//! *Invariant*: each database that existed is in `steps` or `done`, or has a diagnostic.

mod ends;
mod existing;
mod grants;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use quire_base::DatabaseId;

use super::RestoreRequest;
use super::diagnostics::{Consequence, Diagnostic, DiagnosticKind};
use super::running::{Relation, TargetCluster, TargetDatabase};
use super::source::{RestoreSource, SETTINGS, SavedSettings, SavedVersion, UnsavedDatabase};
use crate::backup::history::settings::ArchivedKeys;

#[derive(Default)]
pub(super) struct RestorePlan<'a> {
    /// The databases to import. The one that nodes migrate at startup (the gate) is the last.
    pub steps: Vec<&'a SavedVersion>,
    /// Those that an earlier run of this restore has imported.
    pub done: Vec<&'a SavedVersion>,
    pub settings: Option<&'a SavedSettings>,
    /// The public encryption keys for a new cluster, if no settings are restored.
    pub keys: &'a [String],
    /// The error if the archived keys cannot be set, and encrypted data would be saved unencrypted.
    pub without_keys: Option<Diagnostic>,
    pub diagnostics: Vec<Diagnostic>,
}

pub(super) fn make<'a>(
    request: &RestoreRequest<'_>,
    source: &'a RestoreSource,
    running: &TargetCluster,
) -> RestorePlan<'a> {
    let planner = RestorePlanner { request, source, running };
    let mut plan =
        RestorePlan { diagnostics: source.diagnostics.clone(), ..RestorePlan::default() };

    for saved in &source.saved {
        planner.add_saved(&mut plan, saved);
    }
    for unsaved in &source.unsaved {
        plan.diagnostics.extend(planner.diagnose_unsaved(unsaved));
    }
    for (name, id) in &source.kept {
        plan.diagnostics.extend(planner.diagnose_kept(name, Some(*id)));
    }
    plan.diagnostics.extend(planner.find_left_behind());
    plan.diagnostics.extend(planner.find_unlisted());
    plan.diagnostics.extend(planner.check_cluster());
    plan.diagnostics.extend(planner.check_database_limit(&plan.steps));
    plan.diagnostics.extend(planner.check_grants(&plan.steps));
    plan.diagnostics.extend(planner.describe_access(&plan.steps));
    planner.add_settings(&mut plan);

    // An application starts once that database is ready, and then expects its other databases.
    let gated = planner.running.gated.as_deref();
    plan.steps.sort_by_key(|saved| gated == Some(saved.name.as_str()));
    plan
}

struct RestorePlanner<'a, 'b> {
    request: &'b RestoreRequest<'b>,
    source: &'a RestoreSource,
    running: &'b TargetCluster,
}

impl<'a> RestorePlanner<'a, '_> {
    fn present(&self, name: &str) -> Option<&TargetDatabase> {
        self.running.databases.get(name)
    }

    fn is_missing(&self, name: &str) -> bool {
        self.present(name).is_none_or(TargetDatabase::has_no_data)
    }

    /// True when `present` is the saved database `id` itself.
    fn is_original(&self, id: Option<DatabaseId>, present: &TargetDatabase) -> bool {
        id == Some(present.id) && self.running.identity.continues(&self.source.cluster)
    }

    fn add_saved(&self, plan: &mut RestorePlan<'a>, saved: &'a SavedVersion) {
        let stays = |it: &&TargetDatabase| !it.has_no_data() || self.is_already_restored(saved, it);
        let present = self.present(saved.name.as_str()).filter(stays);
        if let Some(present) = present.filter(|_| !self.request.args.replace) {
            return self.add_existing(plan, saved, present);
        }

        let mut diagnostics = saved.diagnostics.clone();
        diagnostics.extend(self.diagnose_end(saved));
        let fails = |diagnostic: &Diagnostic| {
            diagnostic.kind.consequence(self.request) == Consequence::Fail
        };
        if let Some(failure) = diagnostics.iter().position(fails) {
            plan.diagnostics.push(diagnostics.swap_remove(failure));
        } else {
            plan.diagnostics.append(&mut diagnostics);
            plan.steps.push(saved);
        }
    }

    fn diagnose_unsaved(
        &self,
        UnsavedDatabase { id, diagnostic, may_stay, .. }: &UnsavedDatabase,
    ) -> Option<Diagnostic> {
        let name = &diagnostic.about;
        let Some(present) = self.present(name) else { return Some(diagnostic.clone()) };
        if self.request.args.only_missing && !present.has_no_data() {
            return self
                .diagnose_kept(name, *id)
                .filter(|_| diagnostic.kind != DiagnosticKind::NothingToRestore);
        }

        // Only the original counts. Another database of that name may be empty, even if imported.
        if *may_stay && self.is_original(*id, present) {
            return Some(Diagnostic::new(
                DiagnosticKind::LeftUnchanged,
                format!("{name} stays as it is: {}", diagnostic.text),
            ));
        }
        Some(diagnostic.clone())
    }

    /// Finds the running cluster's databases that the destination does not know. They would
    /// otherwise look restored.
    fn find_unlisted(&self) -> Vec<Diagnostic> {
        let RestorePlanner { request, source, running } = *self;
        let saved = source.saved.iter().map(|it| it.name.as_str());
        let unsaved = source.unsaved.iter().map(|it| it.diagnostic.about.as_str());
        let listed: BTreeSet<&str> = saved.chain(unsaved).collect();
        let replaces_set =
            request.args.past.as_of.is_none() && request.set().is_some() && request.args.replace;

        let mut diagnostics = Vec::new();
        for (name, present) in &running.databases {
            if !request.covers(name) || listed.contains(name.as_str()) || request.args.only_missing
            {
                continue;
            }
            if self.is_newer_than_destination(present) {
                diagnostics.push(Diagnostic::about(
                    name,
                    DiagnosticKind::Unrestorable,
                    ends::NEWER,
                ));
            } else if replaces_set && present.version > 0 {
                let text = "it has no backup there, and stays as it is";
                diagnostics.push(Diagnostic::about(name, DiagnosticKind::Unarchived, text));
            }
        }
        diagnostics
    }

    /// The only backups or archives at a destination may be those of staging. So another cluster's
    /// data replaces no database of a named cluster, unless the operator says so.
    fn check_cluster(&self) -> Option<Diagnostic> {
        let RestorePlanner { request, source, running } = *self;
        let args = request.args;
        let is_chosen = args.from_cluster.is_some() || !args.past.line.is_empty();
        if is_chosen || source.cluster.is_empty() || running.relation == Relation::Same {
            return None;
        }

        let shown = source.cluster_name.as_ref().unwrap_or(&source.cluster);
        let what = if args.past.as_of.is_some() { "an archive" } else { "a backup" };
        let what = format!("that is {what} of the cluster {shown}");
        match &running.identity.name {
            Some(own) if args.replace && running.relation == Relation::Unrelated => {
                let text = format!(
                    "{what}, and this one is {own}: to use it, give --from-cluster {shown}"
                );
                Some(Diagnostic::new(DiagnosticKind::OtherCluster, text))
            }
            // The survey of an archive has named its cluster.
            _ if args.past.as_of.is_some()
                || source.saved.iter().any(|it| it.timeline().is_some()) =>
            {
                None
            }
            _ => Some(Diagnostic::new(DiagnosticKind::Info, what)),
        }
    }

    fn check_database_limit(&self, steps: &[&SavedVersion]) -> Option<Diagnostic> {
        let new = steps.iter().filter(|it| self.present(it.name.as_str()).is_none()).count();
        let room = self.running.databases_left.filter(|room| *room < new)?;
        let text = format!(
            "that makes {new} more databases, but limits.databases allows only {room} more: raise \
             it on every node"
        );
        Some(Diagnostic::new(DiagnosticKind::TooManyDatabases, text))
    }

    fn add_settings(&self, plan: &mut RestorePlan<'a>) {
        let args = self.request.args;
        plan.settings = self.source.settings.as_ref();

        // A user who was removed after the end of the archive would come back.
        let is_wanted = (args.with_users || args.with_keys) && !args.allow_stale;
        let may_be_outdated = self.may_have_later_state() && !self.source.is_flushed;
        if plan.settings.take_if(|it| is_wanted && may_be_outdated && it.is_open_end).is_some() {
            let text = "the running cluster may have changed them since the end of this archive \
                        (--allow-stale restores their last version)";
            plan.diagnostics.push(Diagnostic::about(SETTINGS, DiagnosticKind::Outdated, text));
        }

        let is_own = self.running.identity.continues(&self.source.cluster);
        let lacks_keys = !is_own && !self.running.has_keys && !args.allow_plain;
        // Do not turn on encryption for the archives and backups of other databases.
        let takes_keys = self.request.is_all() || !self.running.makes_backups;
        if takes_keys && self.source.settings.is_none() && lacks_keys {
            plan.keys = &self.source.keys;
        }

        let is_exposed =
            |it: &&&SavedVersion| self.running.saved_unencrypted.contains(it.name.as_str());
        let exposed = plan.steps.iter().filter(|it| it.is_encrypted).find(is_exposed);
        let Some(SavedVersion { name, .. }) = exposed.filter(|_| plan.keys.is_empty()) else {
            return;
        };
        let text = format!(
            "{name} comes from encrypted files, but this cluster would archive it or back it up \
             without encryption: run `quire backup encrypt` first, or give --allow-plain"
        );
        let diagnostic = Diagnostic::new(DiagnosticKind::UnencryptedCopies, text);
        let gets_keys =
            |it: &SavedSettings| matches!(&it.keys, ArchivedKeys::Known(keys) if !keys.is_empty());
        if plan.settings.is_some_and(gets_keys) && (!is_own || args.with_keys) && !args.allow_plain
        {
            plan.without_keys = Some(diagnostic);
        } else {
            plan.diagnostics.push(diagnostic);
        }
    }
}
