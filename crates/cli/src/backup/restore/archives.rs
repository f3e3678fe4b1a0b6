//! The survey of continuous archives. `quire_backup::history` finds the versions that `--as-of`
//! means, and this turns its findings into a [`RestoreSource`].
//!
//! *Invariant*: it fails while the cluster or a fork is unclear. A problem with one of several
//! databases only becomes a diagnostic.

mod backups;
mod fresh;
mod missing;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Result, anyhow, ensure};
use hyper::Method;
use serde_json::Value as Json;

use quire_backup::encryption::Identities;
use quire_backup::history::{
    self, AmbiguityError, ArchiveSurvey, AsOf, ClusterPlan, PlanScope, Timeline, VersionChoice,
    show_time,
};
use quire_backup::{StoragePath, listing};
use quire_base::{DatabaseName, DatabaseSet};

use super::RestoreRequest;
use super::backups::Inventories;
use super::diagnostics::{Diagnostic, DiagnosticKind};
use super::running::{read_identity, written_names};
use super::source::{RestoreSource, SavedFiles, SavedVersion, TimelineEnd};
use crate::api::answers::ArchiveList;
use crate::api::{Api, unless_refused};
use crate::backup::history::past::{self, print_alternatives};
use crate::backup::history::settings::ArchivedSettings;
use crate::backup::statuses::{SYSTEM, show_duration};

/// Most archives that are flushed with a request each.
const SINGLE_FLUSHES_MAX: usize = 20;

const AMBIGUOUS_FORK: &str = "this destination fits several histories, and does not show all that \
    each copy of the cluster has written or dropped: check each database with `quire history`";

/// The cluster and the timeline that the backups imply. They replace `--from-cluster` and `--line`.
#[derive(Clone, Copy, Default)]
pub(super) struct PriorChoice<'a> {
    pub cluster: Option<&'a str>,
    pub timeline: Option<&'a String>,
}

pub(super) async fn one(
    request: &RestoreRequest<'_>,
    name: &DatabaseName,
    as_of: AsOf,
    PriorChoice { cluster, timeline }: PriorChoice<'_>,
    keys: &Identities,
) -> Result<RestoreSource> {
    let args = request.args;
    let wanted = past::VersionRequest {
        database: name,
        destination: request.destination,
        as_of,
        from_cluster: cluster.or(args.from_cluster.as_deref()),
        timelines: timeline.map_or(&args.past.line, std::slice::from_ref),
        // A new cluster's own last version is seldom what an operator wants back.
        is_own_meant: request.destination.is_none() && as_of != AsOf::Latest,
        accepts_off: true,
        keys,
    };
    let past::ChosenVersion { timeline, version, earlier, notes } =
        wanted.choose(&args.cluster.api()).await?;

    let mut diagnostics: Vec<_> =
        notes.into_iter().map(|it| Diagnostic::new(DiagnosticKind::Info, it)).collect();
    if request.destination.is_some() && as_of == AsOf::Latest && !timeline.has_manifest() {
        let text = format!(
            "this destination has no list of that cluster's databases, so nothing shows whether it \
             has lost later files of {name}"
        );
        diagnostics.push(Diagnostic::new(DiagnosticKind::NoList, text));
    }

    let mut saved = saved_of(name, &timeline, version, as_of == AsOf::Latest, earlier);
    if request.target_of(name) != *name {
        saved.name = request.target_of(name);
        saved.lineage = None;
    }
    Ok(RestoreSource {
        cluster: timeline.cluster().to_owned(),
        cluster_name: timeline.cluster_name().map(str::to_owned),
        saved: vec![saved],
        diagnostics,
        is_chosen: !args.past.line.is_empty(),
        ..RestoreSource::default()
    })
}

/// `is_end` is true if the version was chosen only as the archive's last, and so may be stale.
pub(super) fn saved_of(
    name: &DatabaseName,
    timeline: &Timeline,
    version: u64,
    is_end: bool,
    earlier: Option<String>,
) -> SavedVersion {
    let renamed = past::why_renamed(name.as_str(), timeline)
        .map(|it| Diagnostic::new(DiagnosticKind::Renamed, it));
    let emptied =
        past::why_emptied(timeline).map(|it| Diagnostic::new(DiagnosticKind::BeganEmpty, it));
    let stale = past::why_outdated(timeline).filter(|_| is_end);
    let stale = stale.map(|it| Diagnostic::new(DiagnosticKind::StaleEnd, it));
    let end = if timeline.is_dropped() {
        TimelineEnd::Dropped
    } else if timeline.is_off() {
        TimelineEnd::Off
    } else {
        TimelineEnd::Open
    };

    SavedVersion {
        name: name.clone(),
        cluster: Some(timeline.cluster().to_owned()),
        id: Some(timeline.id()),
        lineage: Some(timeline.lineage()),
        version,
        digest: timeline.digest_of(version),
        restore_key: format!("{}@{version}", timeline.name),
        is_encrypted: timeline.is_encrypted(),
        end: is_end.then_some(end),
        diagnostics: [renamed, emptied, stale].into_iter().flatten().collect(),
        files: SavedFiles::Timeline { timeline: Box::new(timeline.clone()), earlier },
    }
}

/// The survey of a set or of a whole cluster.
struct ClusterSurvey<'a> {
    request: &'a RestoreRequest<'a>,
    keys: &'a Identities,
    as_of: AsOf,
    /// With `--only-missing`: the databases that exist.
    existing: BTreeSet<String>,
    destination: StoragePath,
    /// After a fork, only the files of the chosen side.
    survey: &'a ArchiveSurvey,
    plan: &'a ClusterPlan<'a>,
    /// False if the last leader wrote no manifest, as in Quire 0.15.
    has_current_manifest: bool,
    /// The timelines of the chosen cluster, by their databases.
    timelines: BTreeMap<u64, Vec<&'a Timeline>>,
}

/// Surveys the archives of a set or a whole cluster. `cluster` is that of [`PriorChoice`].
pub(super) async fn several(
    request: &RestoreRequest<'_>,
    as_of: AsOf,
    cluster: Option<&str>,
    keys: &Identities,
) -> Result<RestoreSource> {
    fresh::await_files(async || survey_several(request, as_of, cluster, keys).await).await
}

async fn survey_several(
    request: &RestoreRequest<'_>,
    as_of: AsOf,
    cluster: Option<&str>,
    keys: &Identities,
) -> Result<RestoreSource> {
    ensure!(
        !matches!(as_of, AsOf::Version(_)),
        "each database has its own versions: name a time, or latest"
    );
    let args = request.args;
    let api = args.cluster.api();
    let destination = StoragePath::parse(request.destination.unwrap_or_default()).await?;
    let own = read_identity(&api).await?;
    let existing = if args.only_missing { written_names(request).await? } else { BTreeSet::new() };
    let scope = PlanScope {
        as_of,
        from_cluster: cluster.or(args.from_cluster.as_deref()),
        own: Some(&own.cluster),
        timelines: &args.past.line,
        allows_stale: request.accepts_stale(),
        may_continue: request.is_all() && !args.replace,
    };
    let explain = |error: anyhow::Error| {
        let error = if error.is::<AmbiguityError>() { print_alternatives(error) } else { error };
        anyhow!("{destination}: {error:#}")
    };

    let is_completed = flush_archives(&api, request).await?;
    let whole = ArchiveSurvey::read(&destination, None).await?;
    // Never replace a live database with a backup that the operator has not asked for.
    let takes_backups =
        |cluster: &str| as_of == AsOf::Latest && !(args.replace && own.continues(cluster));
    if takes_backups("") && has_only_backups(request, &destination, &whole).await? {
        let mut source = super::backups::several(request, &destination).await?;
        if takes_backups(&source.cluster) {
            let text =
                format!("{destination} has no current archive, so no users or settings come back");
            source.diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
            return Ok(source);
        }
    }

    // After a fork of the cluster, all databases must come from the same side, or *copy*.
    let copy = whole.copy_for(&scope).map_err(explain)?;
    let of_copy = match &copy {
        Some(copy) => Some(whole.read_copy(&destination, copy).await?),
        None => None,
    };
    let survey = of_copy.as_ref().unwrap_or(&whole);
    let is_needed =
        |name: &str| name == SYSTEM || (request.covers(name) && !existing.contains(name));
    let plan = history::plan(survey, &scope, keys, is_needed).await.map_err(explain)?;

    let mut source = RestoreSource {
        cluster: plan.cluster.clone(),
        cluster_name: survey.manifests.get(&plan.cluster).and_then(|it| it.name.clone()),
        predecessors: whole.predecessors(&plan.cluster),
        // After a fork, the running cluster may be the other side.
        is_flushed: is_completed && own.cluster == plan.cluster && copy.is_none(),
        is_chosen: copy.is_some(),
        ..RestoreSource::default()
    };
    if let Some(copy) = &copy {
        for other in whole.copies.get(&copy.cluster).into_iter().flatten() {
            let verb = if Arc::ptr_eq(other, copy) { "took" } else { "passed over" };
            let text =
                format!("{verb} --line {}: {}", other.copy_name(), whole.describe_copy(other));
            source.diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
        }
    }

    let mut timelines: BTreeMap<u64, Vec<&Timeline>> = BTreeMap::new();
    for timeline in survey.timelines.iter().filter(|it| it.cluster() == plan.cluster) {
        timelines.entry(timeline.id()).or_default().push(timeline);
    }
    let has_current_manifest = survey.has_current_manifest(&plan.cluster);
    let plan = &plan;
    let several = ClusterSurvey {
        request,
        keys,
        as_of,
        existing,
        destination,
        survey,
        plan,
        has_current_manifest,
        timelines,
    };
    // Either side of a fork may have made a backup.
    let takes_backups = takes_backups(&plan.cluster) && !source.is_chosen;
    several.fill(&mut source, takes_backups).await?;
    Ok(source)
}

/// True if the destination has no archive, or if all were turned off before the last backup of the
/// requested databases.
async fn has_only_backups(
    request: &RestoreRequest<'_>,
    destination: &StoragePath,
    survey: &ArchiveSurvey,
) -> Result<bool> {
    if survey.is_empty() {
        return Ok(!listing::databases(destination).await?.is_empty());
    }
    let mut heirs = survey.timelines.iter().map(|it| survey.last_successor(it.cluster()));
    let last = heirs.next().filter(|first| heirs.all(|it| it == *first));
    let manifest = last.and_then(|it| survey.manifests.get(it)).filter(|it| it.archived.is_empty());
    let Some(manifest) = manifest.filter(|_| !request.accepts_stale()) else { return Ok(false) };

    let lists = Inventories::read(destination).await.unwrap_or_default();
    let list = lists.covering(&manifest.cluster, request.set().map_or("", DatabaseSet::prefix));
    Ok(list.is_some_and(|it| it.inventory.log_index + 1 >= manifest.next_index))
}

/// Has the running cluster flush its archives at this destination. They may lack the last second,
/// and an idle archive shows no fork until it is written. Returns true if all were flushed.
async fn flush_archives(api: &Api, request: &RestoreRequest<'_>) -> Result<bool> {
    let Some(listed) = unless_refused(ArchiveList::get(api, None).await)? else { return Ok(false) };
    let destinations = BTreeSet::from_iter(listed.archives.iter().map(|it| &*it.destination));
    let here = request.find_own_destination(&destinations).await;

    // A database outside of the set may have been in it at the wanted time.
    let mut live = Vec::from_iter(&listed.archives);
    live.retain(|it| !it.is_dropped && here.contains(it.destination.as_str()));
    let is_sound = !live.is_empty() && live.iter().all(|it| it.error.is_none());
    live.retain(|it| it.error.is_none());

    // One request is much faster for many, but it would also wait for other destinations.
    if live.len() > SINGLE_FLUSHES_MAX
        && here.len() == destinations.len()
        && api.call(Method::POST, "/archives", Json::Null).await.is_ok()
    {
        return Ok(is_sound);
    }
    for status in live {
        let name = DatabaseName::stored(&status.database)?;
        if !past::try_flush(api, &name).await {
            return Ok(false);
        }
    }
    Ok(is_sound)
}

impl ClusterSurvey<'_> {
    fn wants(&self, name: &str) -> bool {
        self.request.covers(name) && !self.existing.contains(name)
    }

    fn targets(&self) -> impl Iterator<Item = (&str, &VersionChoice<'_>)> {
        self.plan.targets.iter().filter(|(name, _)| self.wants(name)).map(|(name, it)| (*name, it))
    }

    fn timelines_of(&self, id: u64) -> &[&Timeline] {
        self.timelines.get(&id).map_or(&[], Vec::as_slice)
    }

    async fn fill(&self, source: &mut RestoreSource, takes_backups: bool) -> Result<()> {
        self.report_unused(&mut source.diagnostics);
        let archived = self.read_settings(source).await;
        for (name, choice) in self.targets() {
            let VersionChoice { timeline, version, .. } = *choice;
            let earlier =
                past::earlier_flags(timeline, self.timelines_of(timeline.id()).iter().copied());
            let name = DatabaseName::new(name)?;
            let mut saved = saved_of(&name, timeline, version, choice.is_open_end(), earlier);
            saved.diagnostics.extend(self.diagnose_if_off(&name, choice, archived.as_ref()));
            source.saved.push(saved);
        }

        self.add_missing(source, archived.as_ref()).await;
        let reassigned_names =
            if takes_backups { self.add_backups(source).await? } else { BTreeSet::new() };
        source.kept = self.find_kept();
        self.report_ends(source, archived.as_ref());
        source.known_ids = self.known_ids();
        let system = self.plan.targets.get(SYSTEM);
        if !source.is_chosen && system.is_some_and(|it| it.timeline.is_fork()) {
            let about = "the chosen side of the fork";
            source.diagnostics.push(Diagnostic::about(
                about,
                DiagnosticKind::Unrestorable,
                AMBIGUOUS_FORK,
            ));
        }
        if let Some(archived) = archived.filter(|_| self.request.is_all()) {
            self.add_settings(source, archived, reassigned_names).await;
        }
        Ok(())
    }

    /// Names the clusters and the timelines that the restore does not use.
    fn report_unused(&self, diagnostics: &mut Vec<Diagnostic>) {
        let ClusterSurvey { survey, plan, .. } = self;
        diagnostics.push(Diagnostic::new(
            DiagnosticKind::Info,
            format!("taking the archives of {}", plan.title),
        ));
        let mut clusters: Vec<&str> = survey.timelines.iter().map(Timeline::cluster).collect();
        clusters.dedup();
        for cluster in clusters.into_iter().filter(|it| *it != plan.cluster) {
            let text = format!(
                "passed over --from-cluster {cluster}: {}",
                survey.describe_cluster(cluster)
            );
            diagnostics.push(Diagnostic::new(DiagnosticKind::SkippedCluster, text));
        }

        // Newest first: that is most likely the one that an operator is looking for.
        for (timeline, why) in plan.absent.iter().rev() {
            let what = timeline.describe();
            let text = format!(
                "--line {} is left out, because that database {why}: {what}",
                timeline.name
            );
            diagnostics.push(Diagnostic::new(DiagnosticKind::LeftOut, text));
        }
        for (_, choice) in self.targets() {
            let others = self.timelines_of(choice.timeline.id()).iter();
            for timeline in others.filter(|it| it.name != choice.timeline.name) {
                diagnostics.push(Diagnostic::new(
                    DiagnosticKind::SkippedTimeline,
                    past::skipped_note(timeline),
                ));
            }
        }
    }

    /// Says where the archives end, if later commits may be missing.
    fn report_ends(&self, source: &mut RestoreSource, archived: Option<&ArchivedSettings>) {
        let is_open =
            |timeline: &&Timeline| !timeline.is_dropped() && timeline.why_stale().is_none();
        let ends = self.targets().filter(|(_, it)| it.is_open_end()).map(|(_, it)| it.timeline);
        let last = ends.filter(is_open).max_by_key(|timeline| timeline.end_ms());
        let Some(last) = last.filter(|_| !source.is_flushed) else { return };

        let end_ms = self.timelines.values().flatten().map(|it| it.end_ms()).max().unwrap_or(0);
        let interval = self.targets().filter_map(|(name, _)| archived?.interval_of(name)).max();
        let mut text = format!(
            "the archives end at {}. No running cluster has confirmed that, so later commits may \
             be missing",
            show_time(end_ms)
        );
        if source.saved.len() == 1 {
            text = past::open_end_note(last);
        } else if let Some(seconds) = interval.filter(|seconds| *seconds > 1) {
            text += &format!(", and those of the {} before", show_duration(seconds));
        }
        source.diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
    }

    /// Returns the saved databases that `--only-missing` has kept out of the plan.
    fn find_kept(&self) -> Vec<(String, u64)> {
        let manifest = self.survey.manifests.get(&self.plan.cluster);
        let mut known = Vec::from_iter(manifest.into_iter().flat_map(|it| &it.databases));
        known.retain(|it| {
            let is_skipped = self.request.covers(&it.name) && self.existing.contains(&it.name);
            let is_saved =
                self.timelines_of(it.id).iter().any(|timeline| timeline.last_version() > 0);
            is_skipped
                && it.until_ms.is_none()
                && (is_saved || !it.is_empty && it.keep_ms.is_some())
        });
        known.into_iter().map(|it| (it.name.clone(), it.id)).collect()
    }

    /// Returns the ids of all databases that the destination knows, so that newer ones can be
    /// found. `None` if the wanted time is not after the manifest.
    fn known_ids(&self) -> Option<BTreeSet<u64>> {
        let manifest = self.survey.manifests.get(&self.plan.cluster)?;
        if matches!(self.as_of, AsOf::Time(ms) if ms <= manifest.written_ms) {
            return None;
        }
        Some(manifest.databases.iter().map(|it| it.id).chain(self.plan.ids()).collect())
    }
}
