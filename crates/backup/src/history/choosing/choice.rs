//! Finds the version that an operator means. [`select`] takes these steps:
//!
//! 1. It keeps the timelines that the operator's flags allow, which must be of one cluster. The
//!    wanted time decides between a lost cluster and the successor that was restored from it
//!    (`succession.rs`).
//! 2. It finds all *readings* in those timelines: the versions that `--as-of` could mean.
//! 3. It drops the readings of databases that did not have the name then.
//! 4. It checks that the remaining reading is not stale, or of another cluster or database.
//!
//! A name is not enough to find a database. Several clusters may write to one destination. And
//! within a cluster, a name passes from one database to another by a drop, a rename or an import.
//! Each such database is a *holder* of the name, and has its own id and its own timelines. A
//! *family* is a cluster with the clusters that it was recovered from.
//!
//! *Invariant*: if `--as-of` fits several versions, or none for certain, nothing is chosen. The
//! error then lists what the archive has.

use anyhow::{Result, bail};

use super::as_of::AsOf;
use super::lineage::show_cluster;
use super::readings::{VersionChoice, clock_step_candidate, find_candidates};
use super::unclear::{Alternative, AmbiguityError, listed};
use crate::encryption::Identities;
use crate::history::manifest::{Manifest, ManifestEntry};
use crate::history::summary::spans;
use crate::history::timeline::Timeline;

/// What an operator has asked for.
pub struct VersionQuery<'a> {
    pub database: &'a str,
    pub as_of: AsOf,
    /// The id or the name of a cluster.
    pub from_cluster: Option<&'a str>,
    /// Names of timelines.
    pub timelines: &'a [String],
    /// The running cluster. An unrelated cluster's timeline is then used only if a flag names it.
    pub own: Option<&'a str>,
    /// True when the operator means the archive of `own`, whatever else its destination has.
    pub is_own_meant: bool,
    /// True when `latest` may give the end of an archive that was turned off. The caller must then
    /// check whether it is stale.
    pub accepts_off: bool,
}

impl VersionQuery<'_> {
    fn is_explicit(&self) -> bool {
        self.from_cluster.is_some() || !self.timelines.is_empty()
    }
}

/// Lists what can be restored.
pub(super) fn list_spans(timelines: &[&Timeline]) -> String {
    listed(timelines.iter().flat_map(|timeline| spans(timeline)).map(|span| span.to_string()))
}

/// Returns the timelines that a value of `--line` names. A timeline's present name takes precedence
/// over an earlier name of another timeline.
pub(crate) fn named<'a>(timelines: &[&'a Timeline], word: &str) -> Vec<&'a Timeline> {
    let is_exact = timelines.iter().any(|it| it.name == word);
    let is_meant = |timeline: &&Timeline| {
        if is_exact {
            timeline.name == word
        } else {
            timeline.is_named(word) || timeline.is_of(word)
        }
    };
    timelines.iter().copied().filter(is_meant).collect()
}

/// True when the cluster of `own` was recovered or restored from that of `timeline`. A restore
/// resets the versions, so it does not count if `as_of` is a version.
fn is_ancestor_of(timeline: &Timeline, own: &Timeline, as_of: AsOf) -> bool {
    let is_restored = timeline.succeeded_ms(own.cluster()).is_some();
    own.descends_from(timeline.cluster()) || (is_restored && !matches!(as_of, AsOf::Version(_)))
}

/// Filters the timelines by `--line`, `--from-cluster` and the running cluster.
fn narrow<'a>(all: &'a [Timeline], wanted: &VersionQuery<'_>) -> Result<Vec<&'a Timeline>> {
    let mut timelines: Vec<&Timeline> = all.iter().collect();
    if !wanted.timelines.is_empty() {
        let asked: Vec<&Timeline> =
            wanted.timelines.iter().flat_map(|it| named(&timelines, it)).collect();
        timelines.retain(|timeline| asked.iter().any(|it| it.name == timeline.name));
    }
    if let Some(cluster) = wanted.from_cluster {
        let is_own = |timeline: &Timeline| Some(timeline.cluster()) == wanted.own;
        // A new cluster that nobody has written to is the target of the restore, and no source.
        let is_own_unwritten =
            !all.iter().any(|timeline| is_own(timeline) && timeline.was_written());

        // Suppose that `prod` was lost, and restored into a cluster that got no name. If that one
        // is lost too, the name `prod` alone would miss all its writes. So its timelines stay.
        let is_successor = |timeline: &Timeline| {
            let mut named = all.iter().filter_map(|it| it.manifest.as_deref());
            let manifest =
                timeline.manifest.as_deref().filter(|_| !(is_own(timeline) && is_own_unwritten));
            manifest.is_some_and(|manifest| {
                named.any(|named| manifest.may_have_replaced(cluster, named))
            })
        };
        timelines.retain(|timeline| {
            timeline.is_of(cluster) || timeline.is_named(cluster) || is_successor(timeline)
        });
    }
    if timelines.is_empty() && !all.is_empty() {
        let words: Vec<&str> =
            wanted.timelines.iter().map(String::as_str).chain(wanted.from_cluster).collect();
        let why =
            format!("there is no archive of {} with {}", wanted.database, words.join(" and "));
        bail!(AmbiguityError { why, options: all.iter().map(Alternative::of_timeline).collect() });
    }

    // An operator who means the running cluster's archive need not choose among the other clusters
    // at its destination.
    let own = timelines.iter().copied().find(|timeline| Some(timeline.cluster()) == wanted.own);
    if let Some(own) = own.filter(|_| wanted.is_own_meant && !wanted.is_explicit()) {
        let cluster = own.cluster();
        timelines.retain(|timeline| {
            timeline.cluster() == cluster || is_ancestor_of(timeline, own, wanted.as_of)
        });
    }

    let all = timelines.clone();
    timelines
        .retain(|timeline| !all.iter().any(|other| timeline.is_superseded_by(other, wanted.as_of)));
    Ok(timelines)
}

/// False only if this timeline's database certainly had no state that `as_of` means.
fn may_fit(timeline: &Timeline, as_of: AsOf) -> bool {
    match as_of {
        AsOf::Latest => true,
        AsOf::Version(version) => {
            (timeline.first_version()..=timeline.last_version()).contains(&version)
        }
        AsOf::Time(ms) => {
            let times = timeline.files.iter().map(|it| it.file.name.earliest_ms);
            let since_ms =
                times.chain(timeline.manifest_entry().map(|it| it.since_ms)).min().unwrap_or(0);
            since_ms <= ms && !(timeline.was_dropped_by(ms) && timeline.latest_ms() <= ms)
        }
    }
}

/// Keeps only the timelines of one cluster, and of those that it was recovered from. It reads no
/// file, so it needs no key of another cluster.
fn retain_related_clusters(timelines: &mut Vec<&Timeline>, as_of: AsOf) -> Result<()> {
    let possible: Vec<&Timeline> =
        timelines.iter().copied().filter(|it| may_fit(it, as_of)).collect();
    if possible.iter().any(|a| possible.iter().any(|b| !a.is_related(b))) {
        let option =
            |timeline: &&Timeline| Alternative::of_cluster(timeline.cluster(), timeline.describe());
        let why = format!("{as_of} fits several histories, of different clusters");
        bail!(AmbiguityError { why, options: possible.iter().map(option).collect() });
    }

    timelines.retain(|timeline| possible.iter().all(|it| it.is_related(timeline)));
    Ok(())
}

/// Removes the readings of the databases that had the name before another one.
fn keep_last_holders(found: &mut Vec<VersionChoice<'_>>) {
    let timelines: Vec<&Timeline> = found.iter().map(|it| it.timeline).collect();
    found.retain(|choice| {
        // Any client can create a dropped database again, and the operator may want the dropped
        // one. But an import, a copy or a rename was an operator's decision.
        let is_empty = choice.timeline.last_version() == 0;
        let replaces = |later: &&Timeline| {
            let is_deliberate = later.is_named_on_purpose(choice.database);
            later.follows(choice.timeline) && (is_empty || is_deliberate)
        };
        !timelines.iter().any(replaces)
    });
}

/// Removes the readings of databases that did not have the name at the wanted moment.
fn keep_by_name(found: &mut Vec<VersionChoice<'_>>, database: &str, as_of: AsOf) {
    // If none had the name then, the operator has used an earlier or a later name of the database.
    // `why_other_database` decides whether that is safe.
    if found.iter().all(|it| it.database != database) {
        return;
    }
    let (mut named, renamed): (Vec<_>, Vec<_>) =
        std::mem::take(found).into_iter().partition(|it| it.database == database);

    if as_of == AsOf::Latest {
        keep_last_holders(&mut named);
        // A database may have replaced the dropped one, and have been renamed since. It stays
        // beside the dropped one, so that the operator has to choose.
        let is_last_holder = |other: &VersionChoice<'_>| {
            named
                .iter()
                .all(|it| it.timeline.is_dropped() && other.timeline.id() > it.timeline.id())
        };
        found.extend(renamed.into_iter().filter(is_last_holder));
    } else {
        // An archive that was turned off records no drop. So prefer a later database that had the
        // name at the wanted time.
        let exact: Vec<&Timeline> =
            named.iter().filter(|it| !it.is_past_end).map(|it| it.timeline).collect();
        let is_over = |timeline: &Timeline| {
            exact.iter().any(|it| it.id() != timeline.id() && it.follows(timeline))
        };
        named.retain(|it| !(it.is_past_end && is_over(it.timeline)));
    }
    found.append(&mut named);
}

/// True when the manifest says another database had the name last, and it has no timeline here.
fn is_name_taken(choice: &VersionChoice<'_>, all: &[Timeline], database: &str) -> bool {
    let timeline = choice.timeline;
    let Some(manifest) = &timeline.manifest else { return false };
    let has_name =
        timeline.manifest_entry().is_some_and(|it| it.name == database && it.until_ms.is_none());
    let has_timelines =
        |id| all.iter().any(|it| it.id() == id && it.cluster() == timeline.cluster());

    let mut holders = manifest.databases.iter().filter(|it| it.name == database);
    !has_name
        && holders
            .any(|it| (it.until_ms.is_none() || it.id > timeline.id()) && !has_timelines(it.id))
}

/// True when another database existed at the time `ms`, which has had the name `database`.
fn has_listed_holder(timeline: &Timeline, database: &str, ms: u64) -> bool {
    let Some(manifest) = &timeline.manifest else { return false };
    let existed =
        |it: &ManifestEntry| it.since_ms <= ms && it.until_ms.is_none_or(|until| ms < until);
    manifest
        .databases
        .iter()
        .any(|it| it.has_had_name(database) && it.id != timeline.id() && existed(it))
}

/// Returns the last version of `timeline` from before its cluster forked (see `copies.rs`).
fn last_shared_version(timeline: &Timeline) -> Option<u64> {
    match timeline.diverged_from {
        Some(first) => (first > timeline.first_version()).then(|| first - 1),
        None => Some(timeline.last_version()),
    }
}

/// Fails if `choice` is after a fork. The other copy has no timeline of its own for a database that
/// it has not changed, so it gives no second reading. `timelines` are those of the cluster.
fn check_not_diverged(
    choice: &VersionChoice<'_>,
    timelines: &[&Timeline],
    wanted: &VersionQuery<'_>,
) -> Result<()> {
    let is_disputed = choice.timeline.diverged_from.is_some_and(|first| choice.version >= first);
    if !is_disputed || !wanted.timelines.is_empty() {
        return Ok(());
    }

    // If one copy has replaced the database, the other one still has an earlier timeline.
    let mut candidates = [choice.timeline].into_iter().chain(timelines.iter().rev().copied());
    let shared = candidates.find_map(|timeline| Some((timeline, last_shared_version(timeline)?)));
    let mut options = vec![choice.option()];
    if let Some((timeline, version)) = shared {
        options.push(Alternative {
            flags: format!("--line {} --as-of {version}", timeline.name),
            description: "the last version that all copies have".to_owned(),
        });
    }
    let why = format!(
        "{} fits only one side of a fork, because two copies of the cluster wrote here",
        wanted.as_of
    );
    bail!(AmbiguityError { why, options })
}

/// Says why the operator may mean another cluster than that of `choice`.
fn why_other_cluster(
    choice: &VersionChoice<'_>,
    all: &[Timeline],
    wanted: &VersionQuery<'_>,
) -> Option<String> {
    if !wanted.timelines.is_empty() {
        return None;
    }
    let VersionQuery { database, as_of, .. } = *wanted;
    let timeline = choice.timeline;

    if let Some(own) = wanted.own.filter(|own| *own != timeline.cluster() && !wanted.is_explicit())
    {
        let is_ancestor =
            all.iter().any(|it| it.cluster() == own && is_ancestor_of(timeline, it, as_of));
        if !is_ancestor {
            return Some(format!("{as_of} fits only the archive of another cluster"));
        }
    }

    // Production may have lost its files, so that only those of staging are left. `--from-cluster
    // prod` does not settle that if a restored cluster may have replaced `prod`.
    let may_be_meant = |other: &Manifest| {
        let Some(name) = wanted.from_cluster else { return !wanted.is_own_meant };
        let is_successor =
            timeline.manifest.as_ref().is_some_and(|it| other.may_have_replaced(name, it));
        (other.name.as_deref() == Some(name) || is_successor) && wanted.own != Some(&other.cluster)
    };
    let came_later = |other: &Manifest| match (as_of, timeline.succeeded_ms(&other.cluster)) {
        (AsOf::Time(ms), Some(since_ms)) => ms < since_ms,
        _ => other.descends_from(timeline.cluster()),
    };
    let other =
        timeline.clusters_without_files.iter().find(|it| !came_later(it) && may_be_meant(it))?;
    Some(format!(
        "{as_of} fits only {}. But {} had a database {database} too, of which this destination has \
         no file",
        show_cluster(timeline.cluster(), timeline.manifest.as_deref()),
        show_cluster(&other.cluster, Some(other))
    ))
}

/// Says why the operator may mean another database of this name. `timelines` are its cluster's.
fn why_other_database(
    choice: &VersionChoice<'_>,
    all: &[Timeline],
    timelines: &[&Timeline],
    wanted: &VersionQuery<'_>,
) -> Option<String> {
    let VersionQuery { database, as_of, .. } = *wanted;
    let timeline = choice.timeline;

    // A version does not say at which moment the name is meant.
    let had_name = choice.database == database && !matches!(as_of, AsOf::Version(_));
    let has_other_holder =
        timeline.database() != database && timelines.iter().any(|it| it.database() == database);
    if !had_name && has_other_holder {
        return Some(format!("{as_of} fits only a database that was renamed"));
    }
    if !wanted.timelines.is_empty() {
        return None;
    }

    match as_of {
        AsOf::Time(ms) if !had_name => {
            // Another database may have had the name then, during a gap of its archive.
            let has_had_name =
                |other: &&Timeline| other.files.iter().any(|it| it.file.name.database == database);
            let mut others = timelines.iter().filter(|other| other.id() != timeline.id());
            if others.any(has_had_name) || has_listed_holder(timeline, database, ms) {
                return Some(format!(
                    "{as_of} fits only a database that was called {} then. Another one has had the \
                     name {database}, and its archive lacks that time",
                    choice.database
                ));
            }
        }
        AsOf::Latest => {}
        AsOf::Time(_) => return None,
        AsOf::Version(version) => {
            let is_later = |other: &&&Timeline| {
                other.id() != timeline.id()
                    && other.database() == database
                    && other.follows(timeline)
            };
            let may_have_had =
                |other: &&Timeline| other.last_version() >= version || other.is_off();
            return timelines.iter().filter(is_later).any(may_have_had).then(|| {
                format!(
                    "{as_of} fits only an earlier database {database}, because the archive of the \
                     later one lacks that version"
                )
            });
        }
    }
    is_name_taken(choice, all, database).then(|| {
        format!(
            "the last database {database} has no archive here, only an earlier one of that name"
        )
    })
}

/// Says why the end of the timeline is not the database's last state.
fn why_outdated(choice: &VersionChoice<'_>, wanted: &VersionQuery<'_>) -> Option<String> {
    let VersionQuery { database, as_of, .. } = *wanted;
    let timeline = choice.timeline;
    let is_accepted = wanted.accepts_off && timeline.is_off() && !timeline.has_gap_before_drop();
    let why =
        timeline.why_stale().filter(|_| !is_accepted).or_else(|| why_superseded(timeline, wanted));
    let why = why.filter(|_| as_of == AsOf::Latest)?;
    Some(format!("{as_of} fits only an outdated state of {database}, because {why}"))
}

/// Names a recovered cluster that still has the database, but no files of it at this destination.
fn why_superseded(timeline: &Timeline, wanted: &VersionQuery<'_>) -> Option<String> {
    // A recovered cluster keeps its name, so only the id says that the old one is meant.
    if !wanted.timelines.is_empty() || wanted.from_cluster == Some(timeline.cluster()) {
        return None;
    }
    let mut successors =
        timeline.clusters_without_files.iter().filter(|it| it.descends_from(timeline.cluster()));
    let successor = successors.find(|it| it.living().any(|known| known.name == wanted.database))?;
    let title = show_cluster(&successor.cluster, Some(successor));
    Some(format!("this destination has no file of it from {title}"))
}

/// Finds the one version that `wanted` means. `all` are the timelines of a survey. A time means the
/// database that had the name then. A version has no time, so it is refused if it could mean
/// several databases that have had the name.
pub async fn select<'a>(
    all: &'a [Timeline],
    wanted: &VersionQuery<'_>,
    keys: &Identities,
) -> Result<VersionChoice<'a>> {
    let VersionQuery { database, as_of, .. } = *wanted;
    let mut timelines = narrow(all, wanted)?;
    retain_related_clusters(&mut timelines, as_of)?;

    let mut found = find_candidates(&timelines, as_of, keys).await?;
    if !matches!(as_of, AsOf::Version(_)) {
        keep_by_name(&mut found, database, as_of);
    }
    if let [only] = &found[..] {
        found.extend(clock_step_candidate(only, &timelines, keys).await?);
    }
    if found.len() > 1 {
        let why = format!("{as_of} fits several histories{}", explain(&found));
        bail!(AmbiguityError { why, options: found.iter().map(VersionChoice::option).collect() });
    }

    let Some(choice) = found.pop().filter(|it| !it.is_past_end) else {
        bail!("the archive of {database} does not have {as_of}. It has {}", list_spans(&timelines));
    };
    check_not_diverged(&choice, &timelines, wanted)?;
    let diagnostic = why_other_cluster(&choice, all, wanted)
        .or_else(|| why_other_database(&choice, all, &timelines, wanted))
        .or_else(|| why_outdated(&choice, wanted));
    if let Some(why) = diagnostic {
        bail!(AmbiguityError { why, options: vec![choice.option()] });
    }
    Ok(choice)
}

/// Returns why there are several readings, as the end of a sentence.
pub(super) fn explain(found: &[VersionChoice<'_>]) -> &'static str {
    let is_timed = found.iter().any(|it| it.until_ms.is_some());
    let is_one_history = found.windows(2).all(|two| {
        two[0].timeline.name == two[1].timeline.name || two[1].timeline.follows(two[0].timeline)
    });
    if is_timed && is_one_history {
        ", because a clock was set back"
    } else if found.windows(2).any(|two| two[0].timeline.cluster() != two[1].timeline.cluster()) {
        ", from before and after a recovery"
    } else if found.iter().any(|it| it.timeline.is_fork()) {
        ", because two copies of the cluster wrote to this archive"
    } else if found.iter().any(|it| it.timeline.is_dropped()) {
        ", because a database of that name was dropped or replaced"
    } else {
        ""
    }
}
