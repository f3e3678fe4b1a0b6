//! `quire archive verify`: reads and replays one archive, a set or a whole destination.
//!
//! *Invariant*: it succeeds only if it has checked the content of each file. One fault does not
//! hide the next.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use anyhow::{Result, ensure};
use futures::{StreamExt as _, stream};
use hyper::Method;
use serde_json::Value as Json;

use quire_backup::destination::find_same;
use quire_backup::encryption::{Identities, KeyError};
use quire_backup::history::{
    self, ArchiveSurvey, AsOf, MissingDatabase, PlanScope, SpanEnd, Timeline, VersionSpan,
    show_time,
};
use quire_backup::{BackupReader, StoragePath, listing};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};

use super::absolute;
use super::past;
use super::settings::ArchivedSettings;
use crate::api::Api;
use crate::api::answers::{ArchiveList, ArchiveStatus, DatabaseNames, FlushedArchives};
use crate::backup::brief::{TopicSummary, lists_each};
use crate::backup::room::{CONCURRENT_READS, ReadBudget};
use crate::backup::statuses::{SYSTEM, route_of};
use crate::data::sets::{self, progress_bar};
use crate::process::{note, say};
use crate::scratch;

/// Attempts to check a timeline. The leader may merge and remove its files meanwhile.
const ATTEMPTS_MAX: usize = 3;

async fn flush(api: &Api, path: &str) -> Result<FlushedArchives> {
    api.call_as(Method::POST, path, Json::Null).await
}

/// The result of checking one timeline.
#[derive(Default)]
struct TimelineVerdict {
    /// What can be restored.
    spans: Vec<String>,
    gaps: Vec<String>,
    faults: Vec<String>,
    lacks_key: bool,
}

/// Checks a timeline, and removes its damaged files from `timeline`. An error of this machine's
/// disk says nothing about the archive, so it is returned.
async fn check_timeline(timeline: &mut Timeline, keys: &Identities) -> Result<TimelineVerdict> {
    let directory = scratch::directory();
    let mut checked = history::verify(timeline, keys, &directory).await;
    for _ in 1..ATTEMPTS_MAX {
        if !checked.as_ref().is_err_and(history::is_outdated)
            || timeline.list_again().await.is_err()
        {
            break;
        }
        checked = history::verify(timeline, keys, &directory).await;
    }

    let (faults, is_read) = match checked {
        Ok(checked) => checked,
        Err(error) if error.is::<KeyError>() => return check_end(timeline, keys, &error).await,
        Err(error) if error.is::<io::Error>() => return Err(error),
        Err(error) => {
            return Ok(TimelineVerdict {
                faults: vec![format!("{error:#}")],
                ..TimelineVerdict::default()
            });
        }
    };
    let mut verdict = TimelineVerdict { faults, lacks_key: !is_read, ..TimelineVerdict::default() };
    let how = if is_read { "can restore" } else { "has the files of" };
    for span in history::spans(timeline) {
        verdict.spans.push(format!("{how} {span}"));
        if span.end == SpanEnd::Gap {
            let VersionSpan { database: name, last_version: version, .. } = &span;
            verdict.gaps.push(format!("the archive of {name} has a gap after version {version}"));
        }
    }
    Ok(verdict)
}

/// Checks whether the last version can be restored, when some files need another key.
async fn check_end(
    timeline: &Timeline,
    keys: &Identities,
    error: &anyhow::Error,
) -> Result<TimelineVerdict> {
    let name = timeline.database();
    let version = timeline.last_version();
    let mut verdict = TimelineVerdict::default();
    match history::rebuild(timeline, version, keys, &scratch::directory()).await {
        Ok(_) => {
            let timeline = &timeline.name;
            verdict.spans.push(format!(
                "can restore {name} at its last version {version} (timeline {timeline})"
            ));
            verdict.faults.push(format!("some files of {name} need another key: {error:#}"));
        }
        Err(local) if local.is::<io::Error>() => return Err(local),
        Err(_) => verdict.faults.push(format!("this key cannot restore {name}: {error:#}")),
    }
    Ok(verdict)
}

struct ArchiveCheck<'a> {
    keys: &'a Identities,
    /// The databases to check.
    set: &'a DatabaseSet,
    is_verbose: bool,
    faults: usize,
    lacks_key: bool,
    /// Warnings that may repeat for many databases, by topic.
    warnings: TopicSummary<&'static str>,
}

impl<'a> ArchiveCheck<'a> {
    fn new(keys: &'a Identities, set: &'a DatabaseSet, is_verbose: bool) -> ArchiveCheck<'a> {
        let warnings = TopicSummary::new(is_verbose);
        ArchiveCheck { keys, set, is_verbose, faults: 0, lacks_key: false, warnings }
    }

    /// True for the databases to check. `_quire` always is: a restore needs its list of archives.
    fn wants(&self, name: &str) -> bool {
        self.set.is_all() || self.set.contains(name) || name == SYSTEM
    }

    fn fault(&mut self, text: impl std::fmt::Display) {
        note(format_args!("error: {text}"));
        self.faults += 1;
    }

    fn warn(&mut self, topic: &'static str, text: &str) {
        self.warnings.add(topic, format!("warning: {text}"));
    }

    /// Checks several timelines at a time. Of many databases, it prints only a summary.
    async fn timelines(&mut self, timelines: Vec<&mut Timeline>) -> Result<()> {
        let names = timelines.iter().map(|it| it.database()).filter(|it| *it != SYSTEM);
        let databases = BTreeSet::from_iter(names).len();
        let is_listed = lists_each(databases, self.is_verbose);
        let progress = progress_bar(timelines.len());
        for timeline in &timelines {
            self.check_staleness(timeline);
        }

        let room = ReadBudget::new();
        let keys = self.keys;
        let check = async |timeline: &mut Timeline| {
            let _room = room.wait_for(timeline.bytes()).await?;
            let verdict = check_timeline(timeline, keys).await?;
            anyhow::Ok((verdict, history::spans(timeline)))
        };
        let checks: Vec<_> = timelines.into_iter().map(check).collect();
        let mut verdicts = stream::iter(checks).buffered(CONCURRENT_READS);
        let mut times_ms = Vec::new();
        while let Some(checked) = verdicts.next().await {
            let (verdict, spans) = checked?;
            progress.inc(1);
            times_ms.extend(spans.iter().flat_map(|it| [it.first_ms, it.last_ms]));
            progress.suspend(|| self.record(verdict, is_listed));
        }

        progress.finish_and_clear();
        if let Some((first, last)) = times_ms.iter().min().zip(times_ms.iter().max())
            && !is_listed
        {
            say(format_args!(
                "checked the archives of {}, from {} to {} (--verbose lists each)",
                sets::count(databases),
                show_time(*first),
                show_time(*last)
            ));
        }
        Ok(())
    }

    fn record(&mut self, verdict: TimelineVerdict, is_listed: bool) {
        for span in verdict.spans.iter().filter(|_| is_listed) {
            say(span);
        }
        for gap in &verdict.gaps {
            self.warn("gaps", gap);
        }
        for fault in verdict.faults {
            self.fault(fault);
        }
        self.lacks_key |= verdict.lacks_key;
    }

    /// Checks that the cluster can be restored as a whole: that its users and settings are there,
    /// and each database that they say is archived with them. `timelines` are those of the cluster.
    /// Returns those settings.
    async fn cluster(
        &mut self,
        survey: &ArchiveSurvey,
        cluster: &str,
        timelines: &[&Timeline],
        given: &str,
    ) -> Option<ArchivedSettings> {
        let Some(system) = timelines.iter().rfind(|timeline| timeline.database() == SYSTEM) else {
            self.fault(format_args!("the users and settings of the cluster {cluster} are missing"));
            return None;
        };
        // An error here was reported by the check of that timeline.
        let settings = last_settings(system, self.keys).await.ok()?;
        if settings.implies_manifest(system) && !survey.has_manifest_file(cluster) {
            self.fault(format_args!("the file _archive/{cluster}-*-facts.json is missing"));
        }

        let mut archives = BTreeMap::<&str, BTreeMap<DatabaseId, &str>>::new();
        for archive in &settings.archives {
            archives.entry(&archive.destination).or_default().insert(archive.id, &archive.database);
        }

        // The files may have been copied from the destination that the settings name.
        let present: BTreeSet<DatabaseId> =
            timelines.iter().map(|timeline| timeline.id()).collect();
        let is_seen = |id: &DatabaseId| present.contains(id) && *id != system.id();
        for (destination, databases) in &archives {
            let is_here = archives.len() == 1
                || databases.keys().any(is_seen)
                || find_same(&absolute(given), vec![(*destination).to_owned()]).await == [true];
            let missing = databases.iter().filter(|(id, _)| is_here && !present.contains(id));
            for (_, name) in missing {
                self.report_missing_files(cluster, name);
            }
        }
        Some(settings)
    }

    /// Checks that a restore of all databases would not refuse the destination. `running` is the
    /// cluster that has just flushed to it, unless that has an alarm or a recent fork.
    fn check_restorable(&mut self, survey: &ArchiveSurvey, running: Option<&str>) {
        let mut forked = BTreeSet::new();
        for (cluster, copies) in &survey.copies {
            for copy in copies {
                note(format_args!("--line {}: {}", copy.copy_name(), survey.describe_copy(copy)));
            }
            forked.insert(cluster.as_str());
        }
        // Under leaders of 0.15, only the timelines of a database show a fork.
        for timeline in survey.timelines.iter().filter(|it| it.is_fork()) {
            if !survey.copies.contains_key(timeline.cluster()) {
                note(format_args!("--line {}: {}", timeline.name, timeline.describe()));
                forked.insert(timeline.cluster());
            }
        }

        for cluster in forked {
            let text = format!("the cluster {cluster} has a fork, so a restore needs --line");
            if running == Some(cluster) {
                note(format_args!("warning: {text}"));
            } else {
                self.fault(text);
            }
        }

        // A cluster of 0.15 has no manifest, and may still write here.
        let is_turned_off = |cluster: &str| {
            let has_fork = survey.copies.contains_key(cluster);
            !has_fork && survey.manifests.get(cluster).is_some_and(|it| it.archived.is_empty())
        };
        let mut of_databases = survey.timelines.iter().filter(|it| it.database() != SYSTEM);
        let has_only_settings = of_databases.clone().any(Timeline::is_off)
            && of_databases.all(|it| it.is_off() || it.is_dropped());
        if has_only_settings
            || survey.timelines.iter().all(|timeline| is_turned_off(timeline.cluster()))
        {
            self.fault(
                "all archives here were turned off, so this destination lacks what came later",
            );
        }
    }

    /// Checks that the destination does not end after the drop of a replaced database, but before
    /// its replacement's files, as a copied destination can. Only a restore's plan detects that.
    async fn check_last_replacement(&mut self, survey: &ArchiveSurvey, cluster: &str) {
        let scope = PlanScope {
            as_of: AsOf::Latest,
            from_cluster: Some(cluster),
            own: None,
            timelines: &[],
            allows_stale: false,
            may_continue: false,
        };
        // Without a plan, a restore asks the operator. That is no fault of the files.
        let Ok(plan) = history::plan(survey, &scope, self.keys, |_| true).await else { return };
        for MissingDatabase { id, database, why, .. } in &plan.missing {
            let is_own =
                |timeline: &&Timeline| timeline.cluster() == cluster && timeline.id() == *id;
            if self.wants(database)
                && survey.timelines.iter().rfind(is_own).is_some_and(Timeline::is_dropped)
            {
                self.fault(format_args!("a restore would lack {database}: {why}"));
            }
        }
    }

    /// Checks that `timelines` are not only those of earlier databases with this name.
    fn check_last_holder(&mut self, name: &str, timelines: &[&Timeline]) {
        let holders: BTreeSet<(&str, DatabaseId)> =
            timelines.iter().filter_map(|it| Some((it.cluster(), it.holder_of(name)?))).collect();
        for (cluster, id) in holders {
            if timelines.iter().all(|it| (it.cluster(), it.id()) != (cluster, id)) {
                self.fault(format_args!(
                    "the last database {name} of the cluster {cluster} has no files here, only an \
                     earlier one of that name"
                ));
            }
        }
    }

    /// Checks that no running cluster fails to write the archive of `name` to `destination`.
    async fn check_live_status(&mut self, api: &Api, name: &str, destination: &str) {
        let Ok(listed) = ArchiveList::get(api, Some(name)).await else { return };
        for status in listed.archives.iter().filter(|it| it.database == name) {
            if find_same(&absolute(destination), vec![status.destination.clone()]).await == [true] {
                self.status(status);
            }
        }
    }

    fn status(&mut self, status: &ArchiveStatus) {
        if !self.wants(&status.database) {
            return;
        }
        if let Some(error) = &status.error {
            self.fault(format_args!("the archive of {} fails: {error}", status.database));
        } else if let Some(warning) = status.warning() {
            self.warn("status", &warning);
        }
    }

    /// Checks the manifests of the clusters that have timelines in the `survey` of one database. If
    /// the `running` one is among them, the others do not matter.
    fn manifest(&mut self, survey: &ArchiveSurvey, name: &str, running: Option<&str>) {
        let mut clusters: BTreeSet<&str> = survey.timelines.iter().map(Timeline::cluster).collect();
        if let Some(running) = running.filter(|it| clusters.contains(*it)) {
            clusters.retain(|it| *it == running);
        } else if !clusters.is_empty() {
            self.clusters_without_timelines(survey, Some(name));
        }
        for cluster in clusters {
            if let Some(error) = survey.unreadable_manifests.get(cluster) {
                self.fault(format_args!("{error:#}"));
            } else if survey.copies.contains_key(cluster) {
                note(format_args!("warning: the cluster {cluster} has a fork"));
            } else if !survey.manifests.contains_key(cluster) {
                warn_of_missing_manifest(cluster);
            }
        }
    }

    /// Checks the clusters of which `survey` has a manifest but no timeline. `only` is the name of
    /// the database, if the survey is of one.
    fn clusters_without_timelines(&mut self, survey: &ArchiveSurvey, only: Option<&str>) {
        for (cluster, manifest) in &survey.manifests {
            if survey.timelines.iter().any(|timeline| timeline.cluster() == cluster) {
                continue;
            }
            let archived = manifest.archived.keys().filter_map(|id| manifest.database(*id));
            let names = archived.filter(|it| it.until_ms.is_none()).map(|it| it.name.as_str());
            for name in names.filter(|name| only.is_none_or(|only| only == *name)) {
                self.report_missing_files(cluster, name);
            }
        }
    }

    fn report_missing_files(&mut self, cluster: &str, name: &str) {
        if self.wants(name) {
            self.fault(format_args!(
                "the cluster {cluster} archives {name} here, but it has no files"
            ));
        }
    }

    /// Reports an archive that is stale, unless it was turned off.
    fn check_staleness(&mut self, timeline: &Timeline) {
        let Some(text) = past::why_outdated(timeline) else { return };
        if timeline.has_gap_before_drop() {
            self.warn("ends", &text);
        } else if !timeline.is_off() {
            self.fault(text);
        }
    }

    fn warn_if_off(&mut self, timeline: &Timeline) {
        if let Some(text) =
            past::why_outdated(timeline).filter(|_| timeline.is_off() && !timeline.is_dropped())
        {
            self.warn("ends", &text);
        }
    }

    /// Reads the plain backups that share the destination.
    async fn backups(&mut self, destination: &StoragePath) -> Result<()> {
        let mut databases = listing::databases(destination).await?;
        databases.retain(|it| self.wants(it.as_str()));
        let room = ReadBudget::new();
        let checks =
            databases.iter().map(|name| check_backups(destination, name, self.keys, &room));
        let checked: Vec<_> = stream::iter(checks).buffered(CONCURRENT_READS).collect().await;
        for errors in checked {
            for (file, error) in errors? {
                if error.is::<KeyError>() {
                    self.warn("backups", &format!("{file} is not checked: {error:#}"));
                } else {
                    self.fault(format_args!("{error:#}"));
                }
            }
        }
        Ok(())
    }

    fn finish(mut self, what: &str) -> Result<()> {
        for warning in self.warnings.take() {
            note(warning);
        }
        ensure!(self.faults == 0, "{what} has faults: {}", self.faults);
        ensure!(!self.lacks_key, "the archive is encrypted: give --identity to check its content");
        Ok(())
    }
}

/// Returns the backups of one database that cannot be read, with the errors.
async fn check_backups(
    destination: &StoragePath,
    database: &DatabaseName,
    keys: &Identities,
    room: &ReadBudget,
) -> Result<Vec<(StoragePath, anyhow::Error)>> {
    let mut errors = Vec::new();
    for backup in listing::backups(destination, database).await? {
        let _room = room.wait_for(backup.bytes).await?;
        let read = async { BackupReader::open(&backup.file, keys).await?.verify().await };
        // Its schedule may have removed it meanwhile.
        if let Err(error) = read.await
            && backup.file.size().await?.is_some()
        {
            errors.push((backup.file, error));
        }
    }
    Ok(errors)
}

/// Reads the last version of `_quire`.
async fn last_settings(system: &Timeline, keys: &Identities) -> Result<ArchivedSettings> {
    let directory = scratch::directory();
    let rebuilt = history::rebuild(system, system.last_version(), keys, &directory).await?;
    ArchivedSettings::read(rebuilt.file.path())
}

fn warn_of_missing_manifest(cluster: &str) {
    note(format_args!(
        "warning: the destination has no list of the databases of the cluster {cluster}, so the \
         loss of an archive's last files cannot be noticed"
    ));
}

/// Checks the archive of one database. With `destination`, no cluster need answer.
pub(super) async fn one(
    api: &Api,
    database: &DatabaseName,
    destination: Option<&str>,
    keys: &Identities,
) -> Result<()> {
    let name = database.as_str();
    let all = DatabaseSet::all();
    let mut check = ArchiveCheck::new(keys, &all, true);
    let flushed = flush(api, &format!("/db/{database}/archive")).await;
    let ids = flushed.as_ref().map(|it| it.databases.clone()).unwrap_or_default();
    let (destinations, cluster, is_complete) = match (destination, flushed) {
        (Some(destination), Err(_)) => (vec![destination.to_owned()], None, false),
        (Some(destination), Ok(FlushedArchives { destinations, cluster, .. })) => {
            let is_same =
                find_same(&absolute(destination), destinations).await.last() == Some(&true);
            (vec![destination.to_owned()], Some(cluster), is_same)
        }
        (None, Ok(FlushedArchives { destinations, cluster, .. })) => {
            (destinations, Some(cluster), true)
        }
        (None, Err(error)) => {
            // A destination that rejects writes can still be read.
            let Ok(listed) = ArchiveList::get(api, Some(name)).await else { return Err(error) };
            let destinations: Vec<String> =
                listed.destinations_of(name).map(str::to_owned).collect();
            if destinations.is_empty() {
                return Err(error);
            }
            check.fault(format_args!("{error:#}"));
            (destinations, listed.cluster, false)
        }
    };

    let mut found = Vec::new();
    for text in &destinations {
        check.check_live_status(api, name, text).await;
        let destination = StoragePath::parse(text).await?;
        let survey = ArchiveSurvey::read_one(&destination, name, &ids).await?;
        let survey = survey.require_directories()?;
        check.manifest(&survey, name, cluster.as_deref());
        found.extend(survey.timelines);
    }
    let is_own = |timeline: &Timeline| Some(timeline.cluster()) == cluster.as_deref();
    if found.iter().any(is_own) {
        past::print_skipped(found.iter().filter(|timeline| !is_own(timeline)));
        found.retain(is_own);
    }
    ensure!(!found.is_empty(), "{} has no archive of {database}", destinations.join(" or "));

    check.check_last_holder(name, &Vec::from_iter(&found));
    for timeline in &found {
        check.warn_if_off(timeline);
    }
    check.timelines(found.iter_mut().collect()).await?;
    if let Some(timeline) = found.last().filter(|timeline| !(is_complete && is_own(timeline))) {
        note(format_args!("note: {}", past::open_end_note(timeline)));
    }
    check.finish(&format!("the archive of {database}"))
}

/// Checks the archives of `set` in `destination`, or in each destination that has some.
pub(super) async fn set(
    api: &Api,
    set: &DatabaseSet,
    destination: Option<&str>,
    keys: &Identities,
    is_verbose: bool,
) -> Result<()> {
    let running = match ArchiveList::get(api, None).await {
        Ok(listed) => Some(listed),
        Err(_) if destination.is_some() => None,
        Err(error) => {
            let advice = "give the directory or bucket, to check it without a cluster";
            return Err(error.context(advice));
        }
    };
    let destinations: Vec<&str> = match destination {
        Some(destination) => vec![destination],
        None => {
            let archives = running.iter().flat_map(|listed| &listed.archives);
            let own = archives.filter(|it| set.is_all() || set.contains(&it.database));
            BTreeSet::from_iter(own.map(|it| it.destination.as_str())).into_iter().collect()
        }
    };
    let of = if set.is_all() { String::new() } else { format!(" of {set}") };
    ensure!(
        !destinations.is_empty(),
        "the cluster has no archive{of}: give the directory or bucket to check"
    );

    let mut check = ArchiveCheck::new(keys, set, is_verbose);
    for destination in &destinations {
        check_destination(api, running.as_ref(), destination, &mut check).await?;
    }
    check.finish(&destinations.join(" or "))
}

async fn check_destination(
    api: &Api,
    running: Option<&ArchiveList>,
    text: &str,
    check: &mut ArchiveCheck<'_>,
) -> Result<()> {
    // The archives that the running cluster writes to this destination.
    let mut live: Vec<&ArchiveStatus> = Vec::new();
    let mut is_complete = false;
    if let Some(listed) = running {
        let destinations: Vec<String> = listed.destinations_of(SYSTEM).map(str::to_owned).collect();
        let same = find_same(&absolute(text), destinations.clone()).await;
        if let Some((destination, _)) = destinations.iter().zip(same).find(|(_, is_same)| *is_same)
        {
            live.extend(&listed.archives);
            live.retain(|it| it.destination == *destination && !it.is_dropped);
            is_complete = flush_and_check(api, &live, check).await;
            warn_of_others(api, check.set, listed, &live, text).await;
        }
    }

    let destination = StoragePath::parse(text).await?;
    let mut survey = history::ArchiveSurvey::read(&destination, None).await?;
    for error in survey.unreadable_manifests.values().chain(survey.unreadable_directories.values())
    {
        check.fault(format_args!("{error:#}"));
    }
    ensure!(!survey.timelines.is_empty(), "{text} has no archive");
    let set = check.set;
    let is_in_set = |timeline: &Timeline| timeline.names().any(|name| set.contains(name));
    ensure!(
        set.is_all() || survey.timelines.iter().any(is_in_set),
        "{text} has no archive of {set}"
    );

    // First check the destination as a whole, and then the files of each timeline.
    let confirmed = running.and_then(|listed| listed.cluster.as_deref()).filter(|_| is_complete);
    let system = live.iter().find(|it| it.database == SYSTEM);
    let has_alarm =
        system.is_some_and(|it| it.alarm.is_some() || has_recent_fork(&survey, confirmed, it));
    check.check_restorable(&survey, confirmed.filter(|_| !has_alarm));
    check.clusters_without_timelines(&survey, None);
    check.backups(&destination).await?;
    for cluster in survey.manifests.keys().filter(|it| Some(it.as_str()) != confirmed) {
        check.check_last_replacement(&survey, cluster).await;
    }

    let is_wanted =
        |timeline: &&mut Timeline| check.wants(timeline.database()) || is_in_set(timeline);
    let timelines = survey.timelines.iter_mut().filter(is_wanted).collect();
    check.timelines(timelines).await?;

    // Last, check that each cluster could be restored with all its databases.
    let mut clusters = BTreeMap::<&str, Vec<&Timeline>>::new();
    for timeline in &survey.timelines {
        clusters.entry(timeline.cluster()).or_default().push(timeline);
    }
    for (cluster, timelines) in clusters {
        if !survey.manifests.contains_key(cluster) {
            warn_of_missing_manifest(cluster);
        }
        let settings = check.cluster(&survey, cluster, &timelines, text).await;
        // A cluster that a restored one has replaced needs none of the following warnings.
        if timelines.iter().any(|it| it.count_successors() > 0) {
            continue;
        }
        let is_left_out = |name: &str| settings.as_ref().is_some_and(|it| it.is_left_out(name));
        for timeline in &timelines {
            if check.wants(timeline.database()) && !is_left_out(timeline.database()) {
                check.warn_if_off(timeline);
            }
        }
        if Some(cluster) == confirmed {
            continue;
        }

        let with_files: BTreeSet<DatabaseId> = timelines.iter().map(|it| it.id()).collect();
        let listed = survey.manifests.get(cluster).into_iter().flat_map(|it| &it.databases);
        let lacking = listed.filter(|it| it.until_ms.is_none() && !with_files.contains(&it.id));
        let mut names =
            Vec::from_iter(lacking.filter(|it| !it.is_empty).map(|it| it.name.as_str()));
        names.retain(|it| check.wants(it) && !is_left_out(it));
        warn_of_unarchived(&names, text);
        if let Some(timeline) = timelines.iter().max_by_key(|timeline| timeline.latest_ms()) {
            note(format_args!("note: {}", past::open_end_note(timeline)));
        }
    }
    Ok(())
}

/// True when two copies of the `running` cluster have archived their settings within the retention
/// period. An idle leader does not know that yet.
fn has_recent_fork(survey: &ArchiveSurvey, running: Option<&str>, system: &ArchiveStatus) -> bool {
    let own = survey.timelines.iter().filter(|it| Some(it.cluster()) == running);
    let sides = own.filter(|it| it.database() == SYSTEM && it.is_fork());
    let mut ends: Vec<u64> = sides.map(Timeline::latest_ms).collect();
    ends.sort_unstable();
    matches!(ends[..], [.., other, newest] if (newest - other) / 1000 < system.keep_seconds)
}

/// Has the cluster check and flush its archives. Returns false if one of `live` may be behind.
async fn flush_and_check(api: &Api, live: &[&ArchiveStatus], check: &mut ArchiveCheck<'_>) -> bool {
    let flushed = flush(api, &route_of(check.set)).await;
    // The cluster may have found a loss just now. An archive elsewhere is no fault here.
    let Ok(listed) = ArchiveList::get(api, None).await else { return false };
    let destination = live.first().map(|it| &it.destination);
    for status in listed.archives.iter().filter(|it| Some(&it.destination) == destination) {
        check.status(status);
    }
    flushed.is_ok()
}

/// Names the cluster's databases that a restore from this destination would not bring back, unless
/// an operator has left them out.
async fn warn_of_others(
    api: &Api,
    set: &DatabaseSet,
    archives: &ArchiveList,
    live: &[&ArchiveStatus],
    destination: &str,
) {
    let Ok(DatabaseNames { databases }) = api.get_as("/db").await else { return };
    let archived: BTreeSet<&str> = live.iter().map(|it| it.database.as_str()).collect();
    let names = databases.iter().map(String::as_str);
    let others: Vec<&str> = names
        .filter(|it| set.contains(it) && !archived.contains(it) && !archives.leaves_out(it))
        .collect();
    warn_of_unarchived(&others, destination);
}

fn warn_of_unarchived(others: &[&str], destination: &str) {
    if !others.is_empty() {
        let names = sets::join_truncated(&Vec::from_iter(others.iter().map(|it| it.to_string())));
        note(format_args!("warning: these databases are not archived to {destination}: {names}"));
    }
}
