//! Handles the databases of the running cluster that have the name of a saved one.
//!
//! *Invariant*: no restore succeeds while a saved database stays empty.

use quire_base::DatabaseId;

use super::super::RestoreExtent;
use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::running::TargetDatabase;
use super::super::source::SavedVersion;
use super::{RestorePlan, RestorePlanner};

impl<'a> RestorePlanner<'a, '_> {
    /// For a database that exists, and may not be replaced.
    pub(super) fn add_existing(
        &self,
        plan: &mut RestorePlan<'a>,
        saved: &'a SavedVersion,
        present: &TargetDatabase,
    ) {
        let name = &saved.name;
        let only_missing = self.request.args.only_missing;
        if self.is_already_restored(saved, present) {
            if present.was_written() && !only_missing {
                let text = format!(
                    "{name} was restored before, and keeps what was written to it since \
                     (--replace sets it back)"
                );
                plan.diagnostics.push(Diagnostic::new(DiagnosticKind::WrittenSince, text));
            }
            plan.done.push(saved);
        } else if only_missing {
            plan.diagnostics.extend(self.diagnose_kept(name.as_str(), saved.id));
        } else {
            plan.diagnostics.push(self.exists(saved, present));
        }
    }

    /// True when an earlier attempt of this restore has imported the database.
    pub(super) fn is_already_restored(
        &self,
        saved: &SavedVersion,
        present: &TargetDatabase,
    ) -> bool {
        let is_same = present.restore_key.as_ref() == Some(&saved.restore_key);
        !self.request.is_one() && is_same
    }

    fn exists(&self, saved: &SavedVersion, present: &TargetDatabase) -> Diagnostic {
        let or = match self.request.extent {
            RestoreExtent::One(_) => ", or --into with a free name",
            _ if self.is_client_created(saved.id, present) => ", or rename it",
            RestoreExtent::Set(_) | RestoreExtent::All => {
                ", or --only-missing to restore just those that do not exist"
            }
        };
        let name = &saved.name;
        let text = format!("the database {name} exists: use --replace to replace it{or}");
        Diagnostic::new(DiagnosticKind::Exists, text)
    }

    /// True when a client has created `present`: it is neither the saved `id` nor imported.
    fn is_client_created(&self, id: Option<DatabaseId>, present: &TargetDatabase) -> bool {
        // An old backup has no id to compare.
        !self.is_original(id, present) && !present.is_imported && id.is_some()
    }

    /// Finds the databases that an earlier, partial restore left out. Once this cluster has its own
    /// backups at the destination, only the inventories of its predecessors list them.
    pub(super) fn find_left_behind(&self) -> Vec<Diagnostic> {
        let predecessors = self.running.identity.restored_from.iter();
        let partial = Vec::from_iter(predecessors.filter(|it| it.is_partial).map(|it| &it.cluster));
        let is_left = |(cluster, name): &&(String, String)| {
            self.request.args.only_missing
                && self.request.covers(name)
                && partial.contains(&cluster)
                && self.present(name).is_some_and(|it| !it.is_imported)
        };
        let diagnostic = |(cluster, name): &(String, String)| {
            let text = format!(
                "this cluster was restored without it. Restore it alone, with --from-cluster \
                 {cluster} --replace, or give it up with --allow-unarchived"
            );
            Diagnostic::about(name, DiagnosticKind::Unarchived, text)
        };
        self.source.listed_by_others.iter().filter(is_left).map(diagnostic).collect()
    }

    /// Reports a client-created database that `--only-missing` keeps instead of the saved `id`.
    pub(super) fn diagnose_kept(&self, name: &str, id: Option<DatabaseId>) -> Option<Diagnostic> {
        let present = self.present(name).filter(|it| self.is_client_created(id, it))?;
        let takes_over = self.request.is_all()
            && !self.request.args.no_archives
            && !self.running.identity.continues(&self.source.cluster);
        let is_gated = self.running.gated.as_deref() == Some(name);

        // Advise `--from-cluster`: this cluster may soon have its own archive at that destination.
        let text = format!(
            "it exists here, but it began empty, and lacks the saved rows: restore it alone, with \
             --from-cluster {} --replace",
            self.source.cluster
        );
        let is_failure = takes_over || is_gated || present.has_rows != Some(true);
        Some(Diagnostic::about(
            name,
            if is_failure { DiagnosticKind::Unrestorable } else { DiagnosticKind::LeftUnchanged },
            text,
        ))
    }
}
