//! Finds the version of each database that a cluster had at one time. [`plan`] takes these steps:
//!
//! 1. It looks up that time in the timelines of each database.
//! 2. It gives each name to one of the databases that may have had it.
//! 3. It adds the databases that have no timeline, from the cluster's manifest.
//!
//! *Invariant*: each database that existed then is a target, or is missing with its reason. There
//! is no plan while it is unclear which cluster or fork is meant. An ambiguity in one database
//! leaves out only that one.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};
use futures::{StreamExt as _, stream};

use quire_base::{DatabaseId, DatabaseName};

use super::as_of::AsOf;
use super::choice::{explain, list_spans};
use super::clusters::PlanScope;
use super::lineage::{last_timelines, show_cluster};
use super::readings::{CLOCK_STEP_MIN_MS, VersionChoice, clock_step_candidate, find_candidates};
use super::survey::ArchiveSurvey;
use super::unclear::{Alternative, AmbiguityError};
use crate::encryption::Identities;
use crate::history::manifest::{DatabaseOrigin, Manifest};
use crate::history::root::REQUESTS_MAX;
use crate::history::summary::show_time;
use crate::history::timeline::Timeline;

const DROPPED: &str = "was dropped or replaced";

pub struct ClusterPlan<'a> {
    pub cluster: String,
    /// The cluster as lists show it.
    pub title: String,
    /// By the name that each database had then.
    pub targets: BTreeMap<&'a str, VersionChoice<'a>>,
    pub missing: Vec<MissingDatabase>,
    /// Timelines of databases that did not exist then, with the reason.
    pub absent: Vec<(&'a Timeline, &'static str)>,
}

/// A database that existed, or may have, and has no version to restore.
#[derive(Clone)]
pub struct MissingDatabase {
    pub id: DatabaseId,
    pub database: String,
    pub why: String,
    pub cause: MissingCause,
}

impl MissingDatabase {
    fn new(id: DatabaseId, database: &str, why: String, lack: MissingCause) -> MissingDatabase {
        MissingDatabase { id, database: database.to_owned(), why, cause: lack }
    }

    pub fn without_files(id: DatabaseId, database: &str) -> MissingDatabase {
        let why = "this destination has no file of it".to_owned();
        MissingDatabase::new(id, database, why, MissingCause::Files)
    }
}

#[derive(Clone)]
pub enum MissingCause {
    /// The destination has no file of it.
    Files,
    /// Its archive at this destination was turned off. It may continue at another one.
    Off,
    /// Its archive lacks the wanted time, or cannot be read.
    Version,
    /// Several databases may be meant by its name.
    Choice(Vec<Alternative>),
}

/// The timelines that the wanted time may mean for one name.
struct NameConflict<'a> {
    name: &'a str,
    timelines: Vec<&'a Timeline>,
}

/// The result of looking up the wanted time in one database's timelines.
enum DatabaseFinding<'a> {
    Target(VersionChoice<'a>),
    Absent(&'static str),
    /// The time is before its first version.
    TooEarly,
    Missing(String),
    /// The time matches several versions, because a clock was set back.
    SeveralVersions(Vec<VersionChoice<'a>>),
    /// The last timeline of each side.
    Fork(Vec<&'a Timeline>),
}

/// `timelines` are those of one database, and `all` those of its cluster.
async fn find<'a>(
    timelines: &[&'a Timeline],
    all: &[&'a Timeline],
    as_of: AsOf,
    keys: &Identities,
) -> DatabaseFinding<'a> {
    let last = last_timelines(timelines);
    let is_over = |timeline: &&Timeline| match as_of {
        AsOf::Time(ms) => timeline.was_dropped_by(ms),
        _ => timeline.is_dropped(),
    };
    let mut found = match find_candidates(timelines, as_of, keys).await {
        Ok(found) => found,
        Err(error) => return DatabaseFinding::Missing(format!("{error:#}")),
    };
    if as_of == AsOf::Latest {
        found.retain(|it| !it.timeline.is_dropped());
    }

    // Before the fork, both sides have one version. After it, one side may have dropped the database.
    let is_disputed = found.len() > 1 || (found.len() == 1 && last.iter().any(is_over));
    if last.len() > 1 && is_disputed {
        return DatabaseFinding::Fork(last);
    }
    if let [only] = &found[..] {
        match clock_step_candidate(only, all, keys).await {
            Ok(rival) => found.extend(rival),
            Err(error) => return DatabaseFinding::Missing(format!("{error:#}")),
        }
    }
    if found.len() > 1 {
        return DatabaseFinding::SeveralVersions(found);
    }
    if let Some(choice) = found.pop() {
        return DatabaseFinding::Target(choice);
    }
    if last.iter().all(is_over) {
        return DatabaseFinding::Absent(DROPPED);
    }

    let AsOf::Time(ms) = as_of else {
        return DatabaseFinding::Missing("it has no last version".into());
    };
    if timelines.iter().all(|it| ms < it.first_ms()) {
        return DatabaseFinding::TooEarly;
    }
    let spans = list_spans(timelines);
    DatabaseFinding::Missing(format!("{as_of} is in a gap of its archive, which has {spans}"))
}

fn fork_options<'a>(timelines: impl IntoIterator<Item = &'a Timeline>) -> Vec<Alternative> {
    timelines.into_iter().map(Alternative::of_timeline).collect()
}

/// Returns the `--line` for `timeline`, if another database of its name was dropped before the
/// cluster's recovery. A plan has only one cluster, so that one must be restored alone.
fn option_after_recovery(timeline: &Timeline, name: &str, all: &[Timeline]) -> Option<Alternative> {
    let earlier = || all.iter().filter(|it| timeline.descends_from(it.cluster()));
    let was_given_name =
        earlier().filter(|it| it.id() == timeline.id()).any(|it| it.is_named_on_purpose(name));
    let is_rival = |it: &&Timeline| {
        it.id() != timeline.id()
            && it.is_dropped()
            && it.database() == name
            && it.last_version() > 0
    };
    let dropped = earlier().rfind(is_rival).filter(|_| !was_given_name)?;

    let mut option = Alternative::of_timeline(timeline);
    option.description += &format!(
        ". An earlier {name} was dropped before the recovery: restore that one alone, with {}",
        VersionChoice::last(dropped).option().flags
    );
    Some(option)
}

/// Fails if the last state is wanted of a cluster that has turned off all its archives here.
fn check_not_turned_off(
    survey: &ArchiveSurvey,
    cluster: &str,
    scope: &PlanScope<'_>,
) -> Result<()> {
    let wants_current = scope.as_of == AsOf::Latest && !scope.allows_stale;
    let manifest = survey.manifest_of(cluster).filter(|it| it.archived.is_empty() && wants_current);
    let Some(manifest) = manifest else { return Ok(()) };

    let why = format!(
        "{} turned off its archives here at {}, so this destination lacks all that came later. \
         Restore from the destination that it used then. This one has an outdated state",
        show_cluster(cluster, Some(manifest)),
        show_time(manifest.written_ms)
    );
    let description = survey.describe_cluster(cluster);
    let options = vec![Alternative { flags: "--allow-stale".to_owned(), description }];
    bail!(AmbiguityError { why, options })
}

/// Groups `timelines` by database. A timeline of `asked` excludes its database's other ones.
fn by_database<'a>(
    timelines: &[&'a Timeline],
    asked: &[&Timeline],
) -> BTreeMap<DatabaseId, Vec<&'a Timeline>> {
    let mut databases: BTreeMap<DatabaseId, Vec<&Timeline>> = BTreeMap::new();
    for timeline in timelines.iter().copied() {
        let is_asked = asked.iter().any(|it| it.name == timeline.name);
        if is_asked || asked.iter().all(|it| it.id() != timeline.id()) {
            databases.entry(timeline.id()).or_default().push(timeline);
        }
    }
    databases
}

/// Plans the restore of the databases that have had a name which `is_wanted`. Others may be listed
/// as missing, but cause no ambiguity error.
pub async fn plan<'a>(
    survey: &'a ArchiveSurvey,
    scope: &PlanScope<'_>,
    keys: &Identities,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<ClusterPlan<'a>> {
    // A plan has the timelines of one cluster, and of one side of any fork.
    let as_of = scope.as_of;
    let asked = survey.requested_timelines(scope.timelines)?;
    let is_asked = |timeline: &Timeline| asked.iter().any(|it| it.name == timeline.name);
    let cluster = survey.cluster_for(scope, &asked)?;
    ensure!(!survey.copies.contains_key(&cluster), "the cluster has just forked: try again");
    ensure!(
        asked.iter().all(|it| it.cluster() == cluster),
        "the timelines are of several clusters"
    );
    check_not_turned_off(survey, &cluster, scope)?;

    let own = survey.timelines_in(&cluster);
    let manifest = survey.manifest_of(&cluster);
    let mut plan = ClusterPlan {
        title: show_cluster(&cluster, manifest),
        cluster,
        targets: BTreeMap::new(),
        missing: Vec::new(),
        absent: Vec::new(),
    };

    // These findings can be resolved only when all databases are known.
    let mut choices = Vec::new();
    let mut too_early = Vec::new();
    let mut ambiguous = Vec::new();
    let mut conflicts = Vec::new();
    let mut databases = by_database(&own, &asked);
    databases.retain(|_, timelines| {
        timelines.iter().flat_map(|timeline| timeline.names()).any(&is_wanted)
    });
    let searches: Vec<_> = databases.values().map(|it| find(it, &own, as_of, keys)).collect();
    let findings: Vec<_> = stream::iter(searches).buffered(REQUESTS_MAX).collect().await;
    for (timelines, finding) in databases.values().zip(findings) {
        let [.., newest] = timelines[..] else { continue };
        match finding {
            DatabaseFinding::Target(choice) => {
                choices.extend(plan.unless_stale(choice, scope, is_asked(newest)));
            }
            // An operator may want a database that was dropped by mistake.
            DatabaseFinding::Absent(_)
                if as_of == AsOf::Latest && is_asked(newest) && !newest.is_fork() =>
            {
                choices.push(VersionChoice::last(newest));
            }
            DatabaseFinding::Absent(why) => plan.absent.push((newest, why)),
            DatabaseFinding::TooEarly => too_early.push((timelines[0], newest)),
            DatabaseFinding::Missing(why) => plan.add_missing(newest.id(), newest.database(), why),
            DatabaseFinding::SeveralVersions(readings) => ambiguous.push(readings),
            DatabaseFinding::Fork(timelines) => {
                conflicts.push(NameConflict { name: newest.database(), timelines })
            }
        }
    }

    // Each name goes to one database, or the operator must choose.
    let has_forks = own.iter().any(|it| it.is_fork());
    conflicts.extend(plan.assign_names(choices, has_forks, is_asked));
    for readings in ambiguous {
        conflicts.extend(plan.add_ambiguous(&readings, as_of, is_asked));
    }
    // The other databases may be on either side of the fork too, so none is restored.
    if has_forks && !conflicts.is_empty() {
        let why = format!(
            "{as_of} fits several histories, because two copies of the cluster wrote here. Give \
             one timeline for each database"
        );
        bail!(AmbiguityError {
            why,
            options: fork_options(conflicts.into_iter().flat_map(|it| it.timelines))
        });
    }
    for rivals in conflicts {
        plan.add_conflict(rivals, as_of);
    }
    if as_of == AsOf::Latest {
        plan.leave_out_created_again(&survey.timelines, is_asked);
    }

    for (first, newest) in too_early {
        plan.add_too_early(first, newest, &own, as_of);
    }
    // `--line` may name the side of a fork on which the database was dropped.
    let is_ignored = |timeline: &Timeline| scope.timelines.contains(&timeline.name) && !has_forks;
    if let Some((timeline, why)) = plan.absent.iter().find(|(timeline, _)| is_ignored(timeline)) {
        bail!(
            "--line {} does not have {as_of}, because that database {why}: name another time, or \
             restore that timeline alone",
            timeline.name
        );
    }

    // A database without a readable timeline must not go unmentioned.
    plan.add_unreadable(survey);
    if let Some(manifest) = manifest {
        plan.add_unarchived(manifest, as_of);
        if !scope.allows_stale && survey.has_current_manifest(&plan.cluster) {
            plan.add_unexplained_ends(manifest);
        }
    }
    Ok(plan)
}

impl<'a> ClusterPlan<'a> {
    /// Returns the databases that are targets, absent or missing.
    pub fn ids(&self) -> BTreeSet<DatabaseId> {
        let targets = self.targets.values().map(|it| it.timeline.id());
        let absent = self.absent.iter().map(|(timeline, _)| timeline.id());
        targets.chain(absent).chain(self.missing.iter().map(|it| it.id)).collect()
    }

    fn add_missing(&mut self, id: DatabaseId, database: &str, why: String) {
        self.missing.push(MissingDatabase::new(id, database, why, MissingCause::Version));
    }

    /// Records that the operator must choose among several databases with one name.
    fn add_conflict(&mut self, NameConflict { name, timelines }: NameConflict<'a>, as_of: AsOf) {
        let Some((last, others)) = timelines.split_last() else { return };
        self.targets.remove(name);
        self.absent.extend(others.iter().map(|timeline| (*timeline, "may have lost its name")));
        let why = format!("{as_of} fits several histories, because a clock was set back");
        let lack = MissingCause::Choice(fork_options(timelines.iter().copied()));
        self.missing.push(MissingDatabase::new(last.id(), name, why, lack));
    }

    /// Returns `choice`, unless it is the end of an archive that is known to be stale.
    fn unless_stale(
        &mut self,
        choice: VersionChoice<'a>,
        scope: &PlanScope<'_>,
        is_asked: bool,
    ) -> Option<VersionChoice<'a>> {
        let timeline = choice.timeline;
        let is_end = scope.as_of == AsOf::Latest || choice.is_past_end;
        let Some(known) = timeline.manifest_entry().filter(|_| is_end && !timeline.is_dropped())
        else {
            return Some(choice);
        };

        let is_gone = known.until_ms.is_some_and(|until_ms| match scope.as_of {
            AsOf::Time(ms) => until_ms <= ms,
            AsOf::Latest | AsOf::Version(_) => true,
        });
        if is_gone && !is_asked {
            self.absent.push((timeline, "was dropped or replaced after the end of its archive"));
            return None;
        }

        // An application must not start on stale rows unnoticed.
        let Some(why) = timeline.why_stale().filter(|_| !scope.allows_stale) else {
            return Some(choice);
        };
        let why = format!("{why} (--allow-stale restores that version)");
        let lack = if timeline.is_off() { MissingCause::Off } else { MissingCause::Version };
        self.missing.push(MissingDatabase::new(known.id, &known.name, why, lack));
        None
    }

    /// Leaves out each database that a client may have created after a drop. It may be empty, and
    /// the operator may want the dropped one. `all` are the timelines of the destination.
    fn leave_out_created_again(&mut self, all: &[Timeline], is_asked: impl Fn(&Timeline) -> bool) {
        let mut dropped: BTreeMap<&str, Vec<&Timeline>> = BTreeMap::new();
        for (timeline, _) in self.absent.iter().filter(|(timeline, _)| timeline.last_version() > 0)
        {
            dropped.entry(timeline.database()).or_default().push(timeline);
        }

        self.targets.retain(|name, choice| {
            let timeline = choice.timeline;
            if timeline.is_named_on_purpose(name) || is_asked(timeline) {
                return true;
            }
            let options = match dropped.remove(name) {
                Some(rivals) => fork_options(rivals.into_iter().chain([timeline])),
                None => Vec::from_iter(option_after_recovery(timeline, name, all)),
            };
            if options.is_empty() {
                return true;
            }

            let why = "a last version fits several histories, because that database was dropped, \
                       and a client may have created it again";
            let lack = MissingCause::Choice(options);
            self.missing.push(MissingDatabase::new(timeline.id(), name, why.to_owned(), lack));
            false
        });
    }

    /// Gives each name to one of the databases that may have had it. Returns the names for which
    /// the operator must choose.
    fn assign_names(
        &mut self,
        choices: Vec<VersionChoice<'a>>,
        has_forks: bool,
        is_asked: impl Fn(&Timeline) -> bool,
    ) -> Vec<NameConflict<'a>> {
        let mut claims: BTreeMap<&str, Vec<VersionChoice<'a>>> = BTreeMap::new();
        for choice in choices {
            claims.entry(choice.database).or_default().push(choice);
        }

        let mut conflicts = Vec::new();
        for (name, mut rivals) in claims {
            // An archive that was turned off does not record that its database lost the name.
            let beats = |a: &VersionChoice<'_>, b: &VersionChoice<'_>| {
                if is_asked(a.timeline) || is_asked(b.timeline) {
                    return !is_asked(b.timeline);
                }
                !has_forks && b.is_open_end() && a.timeline.follows(b.timeline)
            };
            let wins =
                |a: &VersionChoice<'_>| rivals.iter().all(|b| std::ptr::eq(a, b) || beats(a, b));
            let Some(winner) = rivals.iter().position(wins) else {
                conflicts.push(NameConflict {
                    name,
                    timelines: rivals.iter().map(|it| it.timeline).collect(),
                });
                continue;
            };

            self.targets.insert(name, rivals.swap_remove(winner));
            for VersionChoice { timeline, .. } in rivals {
                match timeline
                    .manifest_entry()
                    .filter(|it| it.name != name && it.until_ms.is_none())
                {
                    Some(known) => {
                        let why =
                            format!("its timeline {} ends before it got this name", timeline.name);
                        self.add_missing(known.id, &known.name, why);
                    }
                    None => self.absent.push((timeline, "had lost its name to another one")),
                }
            }
        }
        conflicts
    }

    /// Records a database of which the wanted time fits several versions. If it also fits another
    /// database with that name, returns both.
    fn add_ambiguous(
        &mut self,
        readings: &[VersionChoice<'a>],
        as_of: AsOf,
        is_asked: impl Fn(&Timeline) -> bool,
    ) -> Option<NameConflict<'a>> {
        let [VersionChoice { timeline, database, .. }, ..] = *readings else { return None };
        match self.targets.get(database).map(|it| it.timeline) {
            Some(other) if is_asked(other) => {
                self.absent.push((timeline, "had lost its name to another one"));
                return None;
            }
            Some(other) if !is_asked(timeline) => {
                return Some(NameConflict { name: database, timelines: vec![timeline, other] });
            }
            _ => {}
        }

        self.targets.remove(database);
        let flags: Vec<String> = readings.iter().map(|it| it.option().flags).collect();
        // The users and settings cannot be restored alone.
        let advice = if database == DatabaseName::system().as_str() {
            "name another time, or latest".to_owned()
        } else {
            format!("restore it alone, with {}", flags.join(" or "))
        };
        let why = format!("{as_of} fits several histories{}: {advice}", explain(readings));
        self.add_missing(timeline.id(), database, why);
        None
    }

    /// Decides whether a database existed at a time before its first version. `first` and `newest`
    /// are its timelines, and `all` those of the cluster.
    fn add_too_early(
        &mut self,
        first: &'a Timeline,
        newest: &'a Timeline,
        all: &[&Timeline],
        as_of: AsOf,
    ) {
        // Its times are too late if the clock was set back after the database was made.
        let since_ms = first.manifest_entry().map_or(0, |it| it.since_ms);
        let own_times = first.files.iter().map(|it| it.file.name.earliest_ms);
        let ends = all.iter().filter_map(|it| it.end).filter(|end| end.index > first.id());
        let mut later_times = own_times.chain(ends.map(|end| end.time.ms));
        let is_clock_sound = later_times.all(|ms| since_ms < ms.saturating_add(CLOCK_STEP_MIN_MS));

        let is_later = matches!(as_of, AsOf::Time(ms) if ms <= since_ms);
        let was_empty = first.backups().next().is_some_and(|it| it.to == 0);

        // A replacement gets its name, and its archive, when the earlier database is dropped.
        let name = first.files.first().map_or("", |it| &it.file.name.database);
        let replaces = |target: &VersionChoice<'_>| {
            let may_be_import = first.origin() != Some(DatabaseOrigin::Created) || since_ms == 0;
            may_be_import && target.timeline.is_dropped() && first.id() > target.timeline.id()
        };

        let is_absent = is_later || was_empty || self.targets.get(name).is_some_and(replaces);
        if is_absent && is_clock_sound {
            self.absent.push((newest, "was made later"));
        } else {
            let why = format!(
                "{as_of} is before the start of its archive, version {} at {}{}",
                first.first_version(),
                show_time(first.first_ms()),
                if is_clock_sound { "" } else { ", but a clock was set back" }
            );
            self.add_missing(newest.id(), newest.database(), why);
        }
    }

    fn add_unreadable(&mut self, survey: &ArchiveSurvey) {
        let prefix = format!("{}-", self.cluster);
        for (directory, error) in &survey.unreadable_directories {
            let Some(id) = directory.strip_prefix(&prefix).and_then(|id| id.parse().ok()) else {
                continue;
            };
            let known =
                survey.manifest_of(&self.cluster).and_then(|manifest| manifest.database(id));
            self.add_missing(id, known.map_or(directory, |it| &it.name), format!("{error:#}"));
        }
    }

    /// Reports as missing each database whose drop is later than the manifest. It may have been
    /// replaced, and the destination copied or the cluster lost before the new files arrived.
    fn add_unexplained_ends(&mut self, manifest: &Manifest) {
        let is_unexplained = |timeline: &Timeline| {
            let is_listed =
                manifest.database(timeline.id()).is_some_and(|it| it.until_ms.is_none());
            let has_successor = self.targets.contains_key(timeline.database())
                || self.missing.iter().any(|it| it.database == timeline.database());
            is_listed && !has_successor
        };
        let unexplained: Vec<&Timeline> = self
            .absent
            .extract_if(.., |(timeline, why)| *why == DROPPED && is_unexplained(timeline))
            .map(|(timeline, _)| timeline)
            .collect();

        for timeline in unexplained {
            let why = format!(
                "it was dropped or replaced at the very end of this destination, which lacks what \
                 followed (--line {} restores it as it was before, and --allow-stale leaves it out)",
                timeline.name
            );
            self.add_missing(timeline.id(), timeline.database(), why);
        }
    }

    /// Adds the databases that the cluster had, and of which the destination has no file.
    fn add_unarchived(&mut self, manifest: &Manifest, as_of: AsOf) {
        let planned = self.ids();
        for known in &manifest.databases {
            let existed = match as_of {
                AsOf::Time(ms) => known.since_ms < ms && known.until_ms.is_none_or(|end| ms < end),
                _ => known.until_ms.is_none(),
            };
            if existed && !planned.contains(&known.id) {
                self.missing.push(MissingDatabase::without_files(known.id, &known.name));
            }
        }
    }
}
