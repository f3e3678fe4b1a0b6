//! Checks who gets access to the restored rows. Tokens and roles are bound to a name, so a restore
//! that gives the name to another database may expose another customer's rows.

use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::running::TargetDatabase;
use super::super::source::{SavedVersion, TimelineEnd};
use super::RestorePlanner;
use crate::data::sets::join_truncated;

impl RestorePlanner<'_, '_> {
    pub(super) fn check_grants(&self, steps: &[&SavedVersion]) -> Vec<Diagnostic> {
        let mut imported = Vec::new();
        let mut others = Vec::new();
        for saved in steps.iter().filter(|it| self.running.granted.contains(it.name.as_str())) {
            let present = self.present(saved.name.as_str());
            if present.is_some_and(|it| self.is_same_tenant(saved, it)) {
                continue;
            }
            let is_missing = present.is_none_or(TargetDatabase::has_no_data);
            let names = if is_missing && self.is_restore_unfinished(saved) {
                &mut imported
            } else {
                &mut others
            };
            names.push(saved.name.to_string());
        }

        let mut diagnostics = Vec::new();
        if !imported.is_empty() {
            let text = format!(
                "the tokens and roles of {} reach the restored rows",
                join_truncated(&imported)
            );
            diagnostics.push(Diagnostic::new(DiagnosticKind::GrantsOfNewCluster, text));
        }
        if !others.is_empty() {
            let text = format!(
                "these databases may not be the saved ones of their names, as after a rename, a \
                 drop or an import: {}. Their tokens and roles would reach the restored rows. If \
                 those are another customer's, revoke them. If not, give --keep-tokens",
                join_truncated(&others)
            );
            diagnostics.push(Diagnostic::new(DiagnosticKind::GrantsOfOthers, text));
        }
        diagnostics
    }

    /// True while the restore of `saved`'s cluster into another is incomplete, so the tokens here
    /// are the saved cluster's. Otherwise a drop has removed those, and the present ones are newer.
    fn is_restore_unfinished(&self, saved: &SavedVersion) -> bool {
        let identity = &self.running.identity;
        let cluster = saved.cluster.as_deref().unwrap_or_default();
        let mut predecessors = identity.restored_from.iter();
        !identity.continues(cluster)
            && !predecessors.any(|it| it.cluster == cluster && !it.is_partial)
    }

    /// True when `present` is the saved database, or has the same lineage or content.
    fn is_same_tenant(&self, saved: &SavedVersion, present: &TargetDatabase) -> bool {
        let is_present = |cluster: &str, id: Option<u64>| {
            self.running.identity.continues(cluster) && id == Some(present.id)
        };
        let first = saved.lineage.as_deref().and_then(|it| it.split_once('-'));
        // A copy under another name has no lineage, but its `restore_key` begins with `CLUSTER-ID`.
        let copied = present.restore_key.as_deref().map(|it| it.split(['-', '@']).take(2));
        let own = saved.cluster.as_deref().zip(saved.id.map(|id| id.to_string()));

        saved.cluster.as_deref().is_some_and(|cluster| is_present(cluster, saved.id))
            || first.is_some_and(|(cluster, id)| is_present(cluster, id.parse().ok()))
            || (saved.lineage.is_some() && saved.lineage == present.lineage)
            || (saved.digest.is_some() && saved.digest == present.digest)
            || copied.zip(own).is_some_and(|(copied, (cluster, id))| copied.eq([cluster, &id]))
    }

    /// Says who can use the databases, unless the users come back with them.
    pub(super) fn describe_access(&self, steps: &[&SavedVersion]) -> Vec<Diagnostic> {
        let RestorePlanner { request, source, running } = *self;
        if source.settings.is_some() {
            return Vec::new();
        }
        let names = steps.iter().map(|it| it.name.as_str());
        let new: Vec<&str> = names.filter(|name| self.is_missing(name)).collect();
        let mut notes = running.set_roles.gains(&new, None);

        let may_lack_grants = running.has_access_control && !request.args.with_tokens;
        let lacks_grants =
            |it: &&&SavedVersion| may_lack_grants && !running.granted.contains(it.name.as_str());
        for SavedVersion { name, end, lineage, .. } in steps.iter().filter(lacks_grants) {
            let is_missing = self.is_missing(name.as_str());
            if *end == Some(TimelineEnd::Dropped) && is_missing && lineage.is_some() {
                notes.push(format!(
                    "{name} is back without the roles and tokens that its drop has removed: \
                     --with-tokens restores those too"
                ));
                break;
            }
            if request.args.past.as_of.is_none() && !running.set_roles.apply_to(name.as_str()) {
                notes.push(format!(
                    "a backup has no roles, and only roles on all databases reach {name}: see \
                     `quire user import`, or --with-tokens after a drop"
                ));
                break;
            }
        }
        notes.into_iter().map(|text| Diagnostic::new(DiagnosticKind::Info, text)).collect()
    }
}
