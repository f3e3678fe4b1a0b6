//! `quire archive verify`: reads and replays the files of one archive, a set or a whole place.
//!
//! *Invariant*: it succeeds only if it has checked the content of each file. One fault does not
//! hide the next.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use anyhow::{Result, ensure};
use hyper::Method;
use serde::Deserialize;
use serde_json::Value as Json;

use quire_backup::destination::find_same;
use quire_backup::encryption::{Identities, KeyError};
use quire_backup::history::{self, AsOf, Line, Missing, Scope, SpanEnd, Survey, show_time};
use quire_backup::{BackupReader, Place, listing};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};

use super::absolute;
use super::settings::Archived;
use crate::api::{Api, text};
use crate::backup::statuses::{Archives, SYSTEM, Status, route_of};
use crate::process::{note, say};
use crate::scratch;

/// The leader merges and removes files while they are read. This is the most checks of one line.
const ATTEMPTS_MAX: usize = 3;

/// Databases without an archive that a warning names.
const NAMED_MAX: usize = 10;

/// What a running cluster has answered to the request to complete its archives.
#[derive(Deserialize)]
struct Flushed {
    destinations: Vec<String>,
    cluster: String,
}

async fn flush(api: &Api, path: &str) -> Result<Flushed> {
    Ok(serde_json::from_value(api.call(Method::POST, path, Json::Null).await?)?)
}

/// A line's name begins with its cluster and the id of its database.
fn id_of(line: &Line) -> Option<DatabaseId> {
    line.name.split('-').nth(1)?.parse().ok()
}

struct Check<'a> {
    keys: &'a Identities,
    /// The databases to check.
    set: &'a DatabaseSet,
    faults: usize,
    lacks_key: bool,
}

impl Check<'_> {
    /// A set cannot be restored without the list of archives in the users and settings.
    fn wants(&self, name: &str) -> bool {
        self.set.is_all() || self.set.contains(name) || name == SYSTEM
    }

    fn fault(&mut self, text: impl std::fmt::Display) {
        note(format_args!("error: {text}"));
        self.faults += 1;
    }

    /// Checks a line of `place`, and removes its damaged files from `line`. An error of this
    /// machine's disk says nothing about the archive, so it ends the check.
    async fn line(&mut self, place: &Place, line: &mut Line) -> Result<()> {
        self.currency(line);
        let directory = scratch::directory();
        let mut checked = history::verify(line, self.keys, &directory).await;
        for _ in 1..ATTEMPTS_MAX {
            if !checked.as_ref().is_err_and(history::is_outdated) {
                break;
            }
            let Some(listed) = list_again(place, line).await else { break };
            *line = listed;
            checked = history::verify(line, self.keys, &directory).await;
        }

        match checked {
            Ok((faults, is_read)) => {
                let how = if is_read { "can restore" } else { "has the files of" };
                for span in history::spans(line) {
                    say(format_args!("{how} {span}"));
                    if span.end == SpanEnd::Gap {
                        note(format_args!(
                            "warning: the archive of {} has a gap after version {}",
                            span.database, span.last_version
                        ));
                    }
                }
                self.lacks_key |= !is_read;
                for fault in faults {
                    self.fault(fault);
                }
            }
            Err(error) if error.is::<KeyError>() => self.end_of(line, &error).await?,
            Err(error) if error.is::<io::Error>() => return Err(error),
            Err(error) => self.fault(format_args!("{error:#}")),
        }
        Ok(())
    }

    /// Some files of `line` need another key. Tells whether its last version does.
    async fn end_of(&mut self, line: &Line, error: &anyhow::Error) -> Result<()> {
        let (name, version) = (line.database(), line.last_version());
        match history::rebuild(line, version, self.keys, &scratch::directory()).await {
            Ok(_) => {
                let line = &line.name;
                say(format_args!("can restore {name} at its last version {version} (line {line})"));
                self.fault(format_args!("some files of {name} need another key: {error:#}"));
            }
            Err(local) if local.is::<io::Error>() => return Err(local),
            Err(_) => self.fault(format_args!("this key cannot restore {name}: {error:#}")),
        }
        Ok(())
    }

    /// Checks that the cluster can be restored as a whole: that its users and settings are there,
    /// and each database that they say is archived with them. `lines` are those of the cluster.
    async fn cluster(&mut self, survey: &Survey, cluster: &str, lines: &[&Line], place: &str) {
        let Some(system) = lines.iter().rfind(|line| line.database() == SYSTEM) else {
            return self.fault(format_args!(
                "the users and settings of the cluster {cluster} are missing"
            ));
        };
        // The check of that line has named the cause of an error.
        let Ok(settings) = last_settings(system, self.keys).await else { return };
        if settings.implies_facts(system) && !survey.has_file_of_facts(cluster) {
            self.fault(format_args!("the file _archive/{cluster}-*-facts.json is missing"));
        }

        let mut archives = BTreeMap::<String, BTreeMap<DatabaseId, String>>::new();
        for archive in settings.archives {
            archives.entry(archive.destination).or_default().insert(archive.id, archive.database);
        }

        // In a copy of the place, the destination has another name.
        let present: BTreeSet<DatabaseId> = lines.iter().filter_map(|line| id_of(line)).collect();
        let is_seen = |id: &DatabaseId| present.contains(id) && Some(*id) != id_of(system);
        for (destination, databases) in &archives {
            let is_here = archives.len() == 1
                || databases.keys().any(is_seen)
                || find_same(&absolute(place), vec![destination.clone()]).await == [true];
            let missing = databases.iter().filter(|(id, _)| is_here && !present.contains(id));
            for (_, name) in missing {
                self.lacks_files(cluster, name);
            }
        }
    }

    /// Checks that a restore of all databases would not refuse the place. `running` is the cluster
    /// that keeps it up to date, if that knows of no recent fork.
    fn usability(&mut self, survey: &Survey, running: Option<&str>) {
        let mut forked = BTreeSet::new();
        for (cluster, copies) in &survey.copies {
            for copy in copies {
                note(format_args!("--line {}: {}", copy.copy_name(), survey.describe_copy(copy)));
            }
            forked.insert(cluster.as_str());
        }
        // Under leaders of 0.15, only the lines of a database show a fork.
        for line in survey.lines.iter().filter(|it| it.is_fork()) {
            if !survey.copies.contains_key(line.cluster()) {
                note(format_args!("--line {}: {}", line.name, line.describe()));
                forked.insert(line.cluster());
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

        // A cluster of 0.15 has no facts, and may still write here.
        let has_left = |cluster: &str| {
            let has_fork = survey.copies.contains_key(cluster);
            !has_fork && survey.facts.get(cluster).is_some_and(|it| it.archived.is_empty())
        };
        let mut of_databases = survey.lines.iter().filter(|it| it.database() != SYSTEM);
        let has_only_settings = of_databases.clone().any(Line::is_off)
            && of_databases.all(|it| it.is_off() || it.is_dropped());
        if has_only_settings || survey.lines.iter().all(|line| has_left(line.cluster())) {
            self.fault("all archives here were turned off, so this place lacks what came later");
        }
    }

    /// Checks that the place does not end between the two halves of a replacement, as a copy of it
    /// can. Only the plan of a restore tells that from a drop.
    async fn last_replacement(&mut self, survey: &Survey, cluster: &str) {
        let scope = Scope {
            as_of: AsOf::Latest,
            from_cluster: Some(cluster),
            own: None,
            lines: &[],
            allows_stale: false,
        };
        // Without a plan, a restore asks the operator. That is no fault of the files.
        let Ok(plan) = history::plan(survey, &scope, self.keys).await else { return };
        for Missing { id, database, why, .. } in &plan.missing {
            let is_own = |line: &&Line| line.cluster() == cluster && line.id() == *id;
            if self.wants(database)
                && survey.lines.iter().rfind(is_own).is_some_and(Line::is_dropped)
            {
                self.fault(format_args!("a restore would lack {database}: {why}"));
            }
        }
    }

    /// Checks that `lines` are not only those of earlier databases with this name.
    fn last_holder(&mut self, name: &str, lines: &[&Line]) {
        let holders: BTreeSet<(&str, DatabaseId)> =
            lines.iter().filter_map(|it| Some((it.cluster(), it.holder_of(name)?))).collect();
        for (cluster, id) in holders {
            if lines.iter().all(|it| (it.cluster(), it.id()) != (cluster, id)) {
                self.fault(format_args!(
                    "the last database {name} of the cluster {cluster} has no files here, only an \
                     earlier one of that name"
                ));
            }
        }
    }

    /// Checks that no running cluster fails to write the archive of `name` to `place`.
    async fn writes(&mut self, api: &Api, name: &str, place: &str) {
        let Ok(listed) = Archives::get(api, Some(name)).await else { return };
        for status in listed.archives.iter().filter(|it| it.database == name) {
            if find_same(&absolute(place), vec![status.destination.clone()]).await == [true] {
                self.status(status);
            }
        }
    }

    fn status(&mut self, status: &Status) {
        if !self.wants(&status.database) {
            return;
        }
        if let Some(error) = &status.error {
            self.fault(format_args!("the archive of {} fails: {error}", status.database));
        } else if let Some(warning) = status.warning() {
            note(format_args!("warning: {warning}"));
        }
    }

    /// Checks the facts of the clusters that have lines in the `survey` of one database. If the
    /// `running` one is among them, the others do not matter.
    fn facts(&mut self, survey: &Survey, name: &str, running: Option<&str>) {
        let mut clusters: BTreeSet<&str> = survey.lines.iter().map(Line::cluster).collect();
        if let Some(running) = running.filter(|it| clusters.contains(*it)) {
            clusters.retain(|it| *it == running);
        } else if !clusters.is_empty() {
            self.clusters_without_lines(survey, Some(name));
        }
        for cluster in clusters {
            if let Some(error) = survey.unread_facts.get(cluster) {
                self.fault(format_args!("{error:#}"));
            } else if survey.copies.contains_key(cluster) {
                note(format_args!("warning: the cluster {cluster} has a fork"));
            } else if !survey.facts.contains_key(cluster) {
                warn_of_missing_facts(cluster);
            }
        }
    }

    /// Checks the clusters of which `survey` has facts but no line. `only` is the name of the
    /// database, if the survey is of one.
    fn clusters_without_lines(&mut self, survey: &Survey, only: Option<&str>) {
        for (cluster, facts) in &survey.facts {
            if survey.lines.iter().any(|line| line.cluster() == cluster) {
                continue;
            }
            let archived = facts.archived.keys().filter_map(|id| facts.database(*id));
            let names = archived.filter(|it| it.until_ms.is_none()).map(|it| it.name.as_str());
            for name in names.filter(|name| only.is_none_or(|only| only == *name)) {
                self.lacks_files(cluster, name);
            }
        }
    }

    fn lacks_files(&mut self, cluster: &str, name: &str) {
        if self.wants(name) {
            self.fault(format_args!(
                "the cluster {cluster} archives {name} here, but it has no files"
            ));
        }
    }

    /// Checks that the archive has not ended before its database.
    fn currency(&mut self, line: &Line) {
        let Some(why) = line.why_stale() else { return };
        let text = format!("{} may be outdated, because {why}", line.database());
        if line.is_off() || line.has_gap_before_drop() {
            note(format_args!("warning: {text}"));
        } else {
            self.fault(text);
        }
    }

    /// Reads the plain backups that share the place.
    async fn backups(&mut self, place: &Place) -> Result<()> {
        let mut databases = listing::databases(place).await?;
        databases.retain(|it| self.wants(it.as_str()));
        for database in databases {
            for backup in listing::backups(place, &database).await? {
                let read = async {
                    BackupReader::open_with(&backup.file, self.keys).await?.verify().await
                };
                let Err(error) = read.await else { continue };
                if error.is::<KeyError>() {
                    note(format_args!("warning: {} is not checked: {error:#}", backup.file));
                } else if backup.file.size().await?.is_some() {
                    // Otherwise its schedule has removed it meanwhile.
                    self.fault(format_args!("{error:#}"));
                }
            }
        }
        Ok(())
    }

    fn finish(self, what: &str) -> Result<()> {
        ensure!(self.faults == 0, "{what} has faults: {}", self.faults);
        ensure!(!self.lacks_key, "the archive is encrypted: give --identity to check its content");
        Ok(())
    }
}

async fn list_again(place: &Place, line: &Line) -> Option<Line> {
    let directory = history::directory_of(place, line.cluster(), id_of(line)?);
    let lines = history::Directory::list(directory).await.ok()?.lines();
    lines.into_iter().find(|it| it.name == line.name)
}

/// Reads the last version of `_quire`.
async fn last_settings(system: &Line, keys: &Identities) -> Result<Archived> {
    let directory = scratch::directory();
    let rebuilt = history::rebuild(system, system.last_version(), keys, &directory).await?;
    Archived::read(rebuilt.file.path())
}

fn warn_of_missing_facts(cluster: &str) {
    note(format_args!(
        "warning: the place has no list of the databases of the cluster {cluster}, so the loss of \
         an archive's last files cannot be noticed"
    ));
}

/// Only a running cluster can tell that the newest file is missing.
fn note_unconfirmed(line: &Line) {
    let (name, version, time) = (line.database(), line.last_version(), show_time(line.latest_ms()));
    note(format_args!(
        "note: the archive of {name} ends with version {version} at {time}. No running cluster \
         has confirmed that, so later commits may be missing"
    ));
}

/// Checks the archive of one database. With `place`, no cluster need answer.
pub(super) async fn one(
    api: &Api,
    database: &DatabaseName,
    place: Option<&str>,
    keys: &Identities,
) -> Result<()> {
    let name = database.as_str();
    let mut check = Check { keys, set: &DatabaseSet::all(), faults: 0, lacks_key: false };
    let flushed = flush(api, &format!("/db/{database}/archive")).await;
    let (places, cluster, is_complete) = match (place, flushed) {
        (Some(place), Err(_)) => (vec![place.to_owned()], None, false),
        (Some(place), Ok(Flushed { destinations, cluster })) => {
            let is_same = find_same(&absolute(place), destinations).await.last() == Some(&true);
            (vec![place.to_owned()], Some(cluster), is_same)
        }
        (None, Ok(Flushed { destinations, cluster })) => (destinations, Some(cluster), true),
        (None, Err(error)) => {
            // A place that takes no writes can still be read.
            let Ok(listed) = Archives::get(api, Some(name)).await else { return Err(error) };
            let places: Vec<String> = listed.places_of(name).map(str::to_owned).collect();
            if places.is_empty() {
                return Err(error);
            }
            check.fault(format_args!("{error:#}"));
            (places, listed.cluster, false)
        }
    };

    let mut found = Vec::new();
    for text in &places {
        check.writes(api, name, text).await;
        let place = Place::parse(text).await?;
        let survey = Survey::read(&place, Some(name)).await?.require_directories()?;
        check.facts(&survey, name, cluster.as_deref());
        found.extend(survey.lines.into_iter().map(|line| (place.clone(), line)));
    }
    let is_own = |line: &Line| Some(line.cluster()) == cluster.as_deref();
    if found.iter().any(|(_, line)| is_own(line)) {
        super::past::note_passed(found.iter().map(|(_, line)| line).filter(|line| !is_own(line)));
        found.retain(|(_, line)| is_own(line));
    }
    ensure!(!found.is_empty(), "{} has no archive of {database}", places.join(" or "));

    check.last_holder(name, &Vec::from_iter(found.iter().map(|(_, line)| line)));
    for (place, line) in &mut found {
        check.line(place, line).await?;
    }
    if let Some((_, line)) = found.last().filter(|(_, line)| !(is_complete && is_own(line))) {
        note_unconfirmed(line);
    }
    check.finish(&format!("the archive of {database}"))
}

/// Checks the archives of `set` in `place`, or in each place of the cluster that has some.
pub(super) async fn set(
    api: &Api,
    set: &DatabaseSet,
    place: Option<&str>,
    keys: &Identities,
) -> Result<()> {
    let running = match Archives::get(api, None).await {
        Ok(listed) => Some(listed),
        Err(_) if place.is_some() => None,
        Err(error) => return Err(error.context("name the place, to check it without a cluster")),
    };
    let places: Vec<&str> = match place {
        Some(place) => vec![place],
        None => {
            let archives = running.iter().flat_map(|listed| &listed.archives);
            let own = archives.filter(|it| set.is_all() || set.contains(&it.database));
            BTreeSet::from_iter(own.map(|it| it.destination.as_str())).into_iter().collect()
        }
    };
    let of = if set.is_all() { String::new() } else { format!(" of {set}") };
    ensure!(!places.is_empty(), "the cluster has no archive{of}: name a place to check");

    let mut check = Check { keys, set, faults: 0, lacks_key: false };
    for place in &places {
        check_place(api, running.as_ref(), place, &mut check).await?;
    }
    check.finish(&places.join(" or "))
}

async fn check_place(
    api: &Api,
    running: Option<&Archives>,
    text: &str,
    check: &mut Check<'_>,
) -> Result<()> {
    // The archives that the running cluster writes to this place.
    let mut live: Vec<&Status> = Vec::new();
    let mut is_complete = false;
    if let Some(listed) = running {
        let places: Vec<String> = listed.places_of(SYSTEM).map(str::to_owned).collect();
        let same = find_same(&absolute(text), places.clone()).await;
        if let Some((destination, _)) = places.iter().zip(same).find(|(_, is_same)| *is_same) {
            live.extend(&listed.archives);
            live.retain(|it| it.destination == *destination && !it.is_dropped);
            is_complete = complete(api, &live, check).await;
            warn_of_others(api, check.set, &live, text).await;
        }
    }

    let place = Place::parse(text).await?;
    let mut survey = history::Survey::read(&place, None).await?;
    for error in survey.unread_facts.values().chain(survey.unread_directories.values()) {
        check.fault(format_args!("{error:#}"));
    }
    ensure!(!survey.lines.is_empty(), "{text} has no archive");
    let set = check.set;
    let is_in_set = |line: &Line| line.names().any(|name| set.contains(name));
    ensure!(set.is_all() || survey.lines.iter().any(is_in_set), "{text} has no archive of {set}");
    let confirmed = running.and_then(|listed| listed.cluster.as_deref()).filter(|_| is_complete);
    let system = live.iter().find(|it| it.database == SYSTEM);
    let has_concern =
        system.is_some_and(|it| it.concern.is_some() || has_recent_fork(&survey, confirmed, it));
    check.usability(&survey, confirmed.filter(|_| !has_concern));
    check.clusters_without_lines(&survey, None);
    check.backups(&place).await?;
    for (cluster, facts) in survey.facts.iter().filter(|(it, _)| Some(it.as_str()) != confirmed) {
        let own = survey.lines.iter().filter(|it| it.cluster() == cluster);
        let with_files: BTreeSet<DatabaseId> = own.map(Line::id).collect();
        let present = facts.databases.iter().filter(|it| it.until_ms.is_none());
        let lacking = present.filter(|it| check.wants(&it.name) && !with_files.contains(&it.id));
        warn_of_unarchived(&Vec::from_iter(lacking.map(|it| it.name.as_str())), text);
        check.last_replacement(&survey, cluster).await;
    }

    for line in &mut survey.lines {
        if check.wants(line.database()) || is_in_set(line) {
            check.line(&place, line).await?;
        }
    }

    let mut clusters = BTreeMap::<&str, Vec<&Line>>::new();
    for line in &survey.lines {
        clusters.entry(line.cluster()).or_default().push(line);
    }
    for (cluster, lines) in clusters {
        if !survey.facts.contains_key(cluster) {
            warn_of_missing_facts(cluster);
        }
        check.cluster(&survey, cluster, &lines, text).await;
        if Some(cluster) != confirmed
            && let Some(line) = lines.iter().max_by_key(|line| line.latest_ms())
        {
            note_unconfirmed(line);
        }
    }
    Ok(())
}

/// True when two copies of the `running` cluster have archived their settings within the kept time.
/// An idle leader does not know that yet.
fn has_recent_fork(survey: &Survey, running: Option<&str>, system: &Status) -> bool {
    let own = survey.lines.iter().filter(|it| Some(it.cluster()) == running);
    let sides = own.filter(|it| it.database() == SYSTEM && it.is_fork());
    let mut ends: Vec<u64> = sides.map(Line::latest_ms).collect();
    ends.sort_unstable();
    matches!(ends[..], [.., other, newest] if (newest - other) / 1000 < system.keep_seconds)
}

/// Has the cluster check and complete its archives. Returns false if one of `live` may be behind.
async fn complete(api: &Api, live: &[&Status], check: &mut Check<'_>) -> bool {
    let flushed = flush(api, &route_of(check.set)).await;
    // The cluster may have found a loss just now. An archive at another place is no fault here.
    let Ok(listed) = Archives::get(api, None).await else { return false };
    let destination = live.first().map(|it| &it.destination);
    for status in listed.archives.iter().filter(|it| Some(&it.destination) == destination) {
        check.status(status);
    }
    flushed.is_ok()
}

/// Names the cluster's databases that a restore from this place would not bring back.
async fn warn_of_others(api: &Api, set: &DatabaseSet, live: &[&Status], place: &str) {
    let Ok(listed) = api.get("/db").await else { return };
    let archived: BTreeSet<&str> = live.iter().map(|it| it.database.as_str()).collect();
    let names = listed["databases"].as_array().into_iter().flatten().map(text);
    let others: Vec<&str> =
        names.filter(|name| set.contains(name) && !archived.contains(name)).collect();
    warn_of_unarchived(&others, place);
}

fn warn_of_unarchived(others: &[&str], place: &str) {
    if !others.is_empty() {
        let named = others[..others.len().min(NAMED_MAX)].join(", ");
        let more = if others.len() > NAMED_MAX { ", ..." } else { "" };
        note(format_args!("warning: these databases are not archived to {place}: {named}{more}"));
    }
}
