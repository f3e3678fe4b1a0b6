//! Carries out a plan. The encryption keys come first, then the databases, and last the other
//! settings and the users. A dry run reads and checks the same files, and changes nothing.
//!
//! *Invariant*: each import that has begun is finished or cancelled, also after a signal.

mod database;
mod settings;

use std::cell::Cell;
use std::collections::BTreeSet;

use anyhow::{Result, anyhow};
use futures::{StreamExt as _, stream};
use hyper::Method;
use serde_json::json;
use tokio::sync::Semaphore;

use quire_backup::encryption::Identities;
use quire_backup::history::Predecessor;
use quire_base::{DatabaseSet, limits};
use quire_client::Client;

use super::RestoreRequest;
use super::diagnostics::{Diagnostic, DiagnosticKind};
use super::plan::RestorePlan;
use super::report::RestoreReport;
use super::running::TargetCluster;
use super::source::{RestoreSource, SETTINGS, SavedVersion};
use crate::api::{Api, UnansweredRequest};
use crate::backup::brief::lists_each;
use crate::backup::room::{CONCURRENT_READS, ReadBudget};
use crate::data::sets::{join_truncated, progress_bar};
use crate::data::upload::{UnchangedError, UnknownOutcome, is_interruption};
use crate::events::erasures::{ErasureSources, UnrepeatedErasures};
use crate::process::{note, say, unless_interrupted};
use settings::SettingsChanges;

/// Imports that run at the same time. Half of the node's limit is left to other clients.
const UPLOADS_MAX: usize = limits::IMPORTS_MAX / 2;

struct RestoreApplier<'a> {
    request: &'a RestoreRequest<'a>,
    source: &'a RestoreSource,
    running: &'a TargetCluster,
    keys: &'a Identities,
    api: Api,
    client: Client,
    erasures: ErasureSources<'a>,
    read_budget: ReadBudget,
    uploads: Semaphore,
    /// Set after a signal, or when the cluster is gone. No further database begins then.
    is_aborted: Cell<bool>,
}

pub(super) async fn apply(
    request: &RestoreRequest<'_>,
    plan: RestorePlan<'_>,
    source: &RestoreSource,
    running: &TargetCluster,
    keys: &Identities,
) -> Result<()> {
    let RestorePlan { steps, done, settings, keys: recipients, without_keys, diagnostics } = plan;
    let mut report = RestoreReport::begin(request, diagnostics, done.len())?;
    let applier = RestoreApplier {
        request,
        source,
        running,
        keys,
        api: request.args.cluster.api(),
        client: request.args.cluster.client()?,
        erasures: ErasureSources::new(&request.args.cluster, keys)?,
        read_budget: ReadBudget::new(),
        uploads: Semaphore::new(UPLOADS_MAX),
        is_aborted: Cell::new(false),
    };

    // An archive that is on already would write the restored databases without encryption.
    let changes = match settings {
        Some(settings) => {
            Some(unless_interrupted(SettingsChanges::begin(&applier, settings)).await)
        }
        None => None,
    };
    if !recipients.is_empty() {
        unless_interrupted(applier.set_keys(recipients)).await.map_err(UnchangedError)?;
    }
    let has_keys = matches!(&changes, Some(Ok(changes)) if changes.is_encryption_sound());
    if let Some(diagnostic) = without_keys.filter(|_| !has_keys) {
        return Err(UnchangedError(anyhow!("{diagnostic}")).into());
    }

    let restored = applier.restore_databases(&steps, &mut report).await;
    report.print_diagnostics();
    let back = [done, restored?].concat();
    if request.is_all() && !back.is_empty() {
        unless_interrupted(applier.record_predecessors(&mut report)).await?;
    }
    if let Some(changes) = changes {
        applier.restore_settings(changes, &back, &mut report).await?;
    }
    applier.report_unrestored(&back, &mut report);
    report.finish()
}

impl RestoreApplier<'_> {
    async fn set_keys(&self, recipients: &[String]) -> Result<()> {
        let is_dry_run = self.request.args.dry_run;
        if !is_dry_run {
            self.api.call(Method::PUT, "/encryption", json!({ "recipients": recipients })).await?;
        }
        let verb = if is_dry_run { "would set" } else { "set" };
        say(format_args!("{verb} encryption for {}", recipients.join(", ")));
        Ok(())
    }

    /// Returns the restored databases. Fails after a signal, or if the cluster is unreachable.
    async fn restore_databases<'s>(
        &self,
        steps: &[&'s SavedVersion],
        report: &mut RestoreReport<'_>,
    ) -> Result<Vec<&'s SavedVersion>> {
        let is_listed = lists_each(steps.len(), self.request.args.verbose);
        let progress = progress_bar(steps.len());
        let mut restored = Vec::new();
        let mut end = None;

        // The database with the schema gate comes last: the application starts once it is there.
        let is_gated = |it: &&SavedVersion| self.running.gated.as_deref() == Some(it.name.as_str());
        for group in steps.chunk_by(|a, b| is_gated(a) == is_gated(b)) {
            let restore =
                async |saved: &'s SavedVersion| (saved, self.restore_database(saved).await);
            let mut results =
                stream::iter(group.iter().copied()).map(restore).buffered(CONCURRENT_READS);
            while let Some((saved, result)) = results.next().await {
                progress.inc(1);
                match result {
                    Ok(None) => {}
                    Ok(Some(outcome)) => {
                        if is_listed {
                            progress.suspend(|| say(&outcome.summary));
                        }
                        report.add_restored(outcome.time_ms);
                        for diagnostic in outcome.diagnostics {
                            report.add(diagnostic);
                        }
                        restored.push(saved);
                    }
                    Err(error) if self.request.is_one() => return Err(error),
                    Err(error) => {
                        let failure = Diagnostic::of_error(&saved.name, &error);
                        if end.is_none() && self.is_fatal(&error).await {
                            self.is_aborted.set(true);
                            end = Some(failure);
                        } else if end.is_some() {
                            // Such an error may name a file with erasures that are still due.
                            if error.is::<UnknownOutcome>() || error.is::<UnrepeatedErasures>() {
                                note(format_args!("error: {failure}"));
                            }
                        } else {
                            report.add(failure);
                        }
                    }
                }
            }
        }

        progress.finish_and_clear();
        let Some(failure) = end else { return Ok(restored) };
        let done = format!("{} of {} databases are done", restored.len(), steps.len());
        Err(anyhow!("{failure}; {done}: run the command again"))
    }

    /// True if each further database would fail too, many only after their time limit.
    async fn is_fatal(&self, error: &anyhow::Error) -> bool {
        if is_interruption(error) {
            return true;
        }
        let answer = unless_interrupted(self.api.get("/db?limit=1")).await;
        answer.is_err_and(|error| error.is::<UnansweredRequest>() || is_interruption(&error))
    }

    /// Records in this cluster that it has replaced the saved one, for later restores.
    async fn record_predecessors(&self, report: &mut RestoreReport<'_>) -> Result<()> {
        let args = self.request.args;
        let identity = &self.running.identity;
        let is_trial = args.dry_run || args.no_archives;
        let is_own = |it: &&Predecessor| identity.continues(&it.cluster);
        let recorded =
            |it: &Predecessor| Predecessor { is_partial: report.has_failures(), ..it.clone() };
        let all: Vec<_> =
            self.source.predecessors.iter().filter(|it| !is_own(it)).map(recorded).collect();
        if is_trial || all.is_empty() || identity.continues(&self.source.cluster) {
            return Ok(());
        }

        // A restore of backups has no settings, and so does not pass on the old cluster's name.
        let lacks_name = identity.name.is_none() && self.source.settings.is_none();
        if let Some(name) = self.source.cluster_name.as_deref().filter(|_| lacks_name) {
            report.add(Diagnostic::new(DiagnosticKind::Info, settings::advise_name(name)));
        }

        let body = json!({ "predecessors": all });
        if let Err(error) = self.api.call(Method::PUT, "/cluster/predecessors", body).await {
            let text = format!(
                "this cluster cannot note what it was restored from, so a later restore will ask \
                 which cluster is meant: {error:#}"
            );
            report.add(Diagnostic::new(DiagnosticKind::Warning, text));
        }
        Ok(())
    }

    async fn restore_settings(
        &self,
        changes: Result<SettingsChanges<'_>>,
        back: &[&SavedVersion],
        report: &mut RestoreReport<'_>,
    ) -> Result<()> {
        let with_id = |saved: &&SavedVersion| Some((saved.name.clone(), saved.id?));
        let restored: Vec<_> = back.iter().filter_map(with_id).collect();
        let ids: BTreeSet<_> = restored.iter().map(|(_, id)| *id).collect();

        let saved = self.source.saved.iter().map(|it| (it.name.as_str(), it.id));
        let unsaved = self.source.unsaved.iter().map(|it| (it.diagnostic.about.as_str(), it.id));
        let mut failed: Vec<_> =
            saved.chain(unsaved).filter_map(|(name, id)| Some((name, id?))).collect();
        failed.retain(|(_, id)| !ids.contains(id));

        match unless_interrupted(async { changes?.finish(&restored, &failed).await }).await {
            Ok(failures) => {
                for (what, why) in failures {
                    report.add(Diagnostic::about(what, DiagnosticKind::Unrestorable, why));
                }
            }
            Err(error) if is_interruption(&error) => return Err(error.context(SETTINGS)),
            Err(error) => report.add(Diagnostic::of_error(SETTINGS, &error)),
        }
        Ok(())
    }

    /// Names the existing databases that the restore has left unchanged.
    fn report_unrestored(&self, back: &[&SavedVersion], report: &mut RestoreReport<'_>) {
        let all = DatabaseSet::all();
        let is_partial = self.request.args.only_missing;
        let Some(set) = self.request.set().or(is_partial.then_some(&all)) else { return };
        let back: BTreeSet<&str> = back.iter().map(|it| it.name.as_str()).collect();
        let mut names: Vec<String> = self.running.databases.keys().cloned().collect();
        names.retain(|name| set.contains(name) && !back.contains(name.as_str()));
        if names.is_empty() {
            return;
        }

        let verb = if self.request.args.dry_run { "would be restored" } else { "restored" };
        let left = format!("{} left as they are: {}", names.len(), join_truncated(&names));
        report.add(Diagnostic::new(
            DiagnosticKind::Info,
            format!("{set}: {} {verb}, {left}", back.len()),
        ));
    }
}
