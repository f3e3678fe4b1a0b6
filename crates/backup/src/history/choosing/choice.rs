//! Finds the version that an operator means. [`select`] takes these steps:
//!
//! 1. It keeps the lines that the operator's flags allow, which must be of one cluster. Of a lost
//!    cluster and the successor that was restored from it, the time says which one is meant
//!    (`succession.rs`).
//! 2. It finds all *readings* in those lines: the versions that `--as-of` could mean.
//! 3. It drops the readings of databases that did not have the name then.
//! 4. It looks for a reason why the only reading may be the wrong one.
//!
//! A name is not enough to find a database. Several clusters may write to one place. And within a
//! cluster, a name passes from one database to another by a drop, a rename or an import. Each such
//! database is a *holder* of the name, and has its own id and its own lines.
//! A *family* is a cluster with the clusters that it was recovered from.
//!
//! *Invariant*: if a target fits several versions, or none for certain, nothing is chosen. The
//! error then lists what the archive has.

use anyhow::{Result, bail};

use super::as_of::AsOf;
use super::lineage::show_cluster;
use super::readings::{Choice, readings, rival_by_clock};
use super::unclear::{Alternative, Unclear, listed};
use crate::encryption::Identities;
use crate::history::facts::{Facts, Known};
use crate::history::line::Line;
use crate::history::summary::spans;

/// What an operator has asked for.
pub struct Wanted<'a> {
    pub database: &'a str,
    pub as_of: AsOf,
    /// The id or the name of a cluster.
    pub from_cluster: Option<&'a str>,
    /// Names of lines.
    pub lines: &'a [String],
    /// The running cluster. A line of an unrelated one is then taken only if it is asked for.
    pub own: Option<&'a str>,
    /// True when the operator means the archive of `own`, whatever else its place has.
    pub is_own_meant: bool,
    /// True when `latest` may give the end of an archive that was turned off. The caller then
    /// judges that.
    pub accepts_off: bool,
}

impl Wanted<'_> {
    fn is_explicit(&self) -> bool {
        self.from_cluster.is_some() || !self.lines.is_empty()
    }
}

/// Lists what can be restored.
pub(super) fn list_spans(lines: &[&Line]) -> String {
    listed(lines.iter().flat_map(|line| spans(line)).map(|span| span.to_string()))
}

/// Returns the lines that a value of `--line` names. A line's present name goes before an earlier
/// name of another line.
pub(crate) fn named<'a>(lines: &[&'a Line], word: &str) -> Vec<&'a Line> {
    let is_exact = lines.iter().any(|it| it.name == word);
    let is_meant = |line: &&Line| {
        if is_exact { line.name == word } else { line.is_named(word) || line.is_of(word) }
    };
    lines.iter().copied().filter(is_meant).collect()
}

/// True when the cluster of `own` has gone on from that of `line`. After a restore the versions
/// begin again, so a version means none from before it.
fn is_past_of(line: &Line, own: &Line, as_of: AsOf) -> bool {
    let is_restored = line.succeeded_ms(own.cluster()).is_some();
    own.descends_from(line.cluster()) || (is_restored && !matches!(as_of, AsOf::Version(_)))
}

/// Returns the lines among which the operator wants to choose.
fn narrow<'a>(all: &'a [Line], wanted: &Wanted<'_>) -> Result<Vec<&'a Line>> {
    let mut lines: Vec<&Line> = all.iter().collect();
    if !wanted.lines.is_empty() {
        let asked: Vec<&Line> = wanted.lines.iter().flat_map(|it| named(&lines, it)).collect();
        lines.retain(|line| asked.iter().any(|it| it.name == line.name));
    }
    if let Some(cluster) = wanted.from_cluster {
        let is_own = |line: &Line| Some(line.cluster()) == wanted.own;
        // A new cluster that nobody has written to is the target of the restore, and no source.
        let own_awaits_data = !all.iter().any(|line| is_own(line) && line.was_written());

        // Suppose that `prod` was lost, and restored into a cluster that got no name. If that one
        // is lost too, the name `prod` alone would miss all its writes. So its lines stay.
        let is_successor = |line: &Line| {
            let mut named = all.iter().filter_map(|it| it.facts.as_deref());
            let facts = line.facts.as_deref().filter(|_| !(is_own(line) && own_awaits_data));
            facts.is_some_and(|facts| named.any(|named| facts.may_stand_for(cluster, named)))
        };
        lines.retain(|line| line.is_of(cluster) || line.is_named(cluster) || is_successor(line));
    }
    if lines.is_empty() && !all.is_empty() {
        let words: Vec<&str> =
            wanted.lines.iter().map(String::as_str).chain(wanted.from_cluster).collect();
        let why =
            format!("there is no archive of {} with {}", wanted.database, words.join(" and "));
        bail!(Unclear { why, options: all.iter().map(Alternative::of_line).collect() });
    }

    // An operator who means the running cluster's archive need not choose among the other clusters
    // in its place.
    let own = lines.iter().copied().find(|line| Some(line.cluster()) == wanted.own);
    if let Some(own) = own.filter(|_| wanted.is_own_meant && !wanted.is_explicit()) {
        let cluster = own.cluster();
        lines.retain(|line| line.cluster() == cluster || is_past_of(line, own, wanted.as_of));
    }

    let all = lines.clone();
    lines.retain(|line| !all.iter().any(|other| line.yields_to(other, wanted.as_of)));
    Ok(lines)
}

/// False only if the database of this line certainly did not have the target.
fn may_fit(line: &Line, as_of: AsOf) -> bool {
    match as_of {
        AsOf::Latest => true,
        AsOf::Version(version) => (line.first_version()..=line.last_version()).contains(&version),
        AsOf::Time(ms) => {
            let times = line.pieces.iter().map(|it| it.file.name.earliest_ms);
            let since_ms = times.chain(line.known().map(|it| it.since_ms)).min().unwrap_or(0);
            since_ms <= ms && !(line.was_dropped_by(ms) && line.latest_ms() <= ms)
        }
    }
}

/// Leaves the lines of one cluster, and of those that it was recovered from. It reads no file, so
/// it needs no key of another cluster.
fn keep_one_family(lines: &mut Vec<&Line>, as_of: AsOf) -> Result<()> {
    let possible: Vec<&Line> = lines.iter().copied().filter(|it| may_fit(it, as_of)).collect();
    if possible.iter().any(|a| possible.iter().any(|b| !a.is_related(b))) {
        let option = |line: &&Line| Alternative::of_cluster(line.cluster(), line.describe());
        let why = format!("{as_of} fits several histories, of different clusters");
        bail!(Unclear { why, options: possible.iter().map(option).collect() });
    }

    lines.retain(|line| possible.iter().all(|it| it.is_related(line)));
    Ok(())
}

/// Removes the readings of the databases that had the name before another one.
fn keep_last_holders(found: &mut Vec<Choice<'_>>) {
    let lines: Vec<&Line> = found.iter().map(|it| it.line).collect();
    found.retain(|choice| {
        // Any client can create a dropped database again, and the operator may want the dropped
        // one. But an import, a copy or a rename was an operator's decision.
        let is_empty = choice.line.last_version() == 0;
        let takes_place = |later: &&Line| {
            let is_deliberate = later.is_named_on_purpose(choice.database);
            later.follows(choice.line) && (is_empty || is_deliberate)
        };
        !lines.iter().any(takes_place)
    });
}

/// Removes the readings of databases that did not have the name at the wanted moment.
fn keep_by_name(found: &mut Vec<Choice<'_>>, database: &str, as_of: AsOf) {
    // If none had the name then, the operator has used an earlier or a later name of the database.
    // `doubt_about_name` decides whether that is safe.
    if found.iter().all(|it| it.database != database) {
        return;
    }
    let (mut named, renamed): (Vec<_>, Vec<_>) =
        std::mem::take(found).into_iter().partition(|it| it.database == database);

    if as_of == AsOf::Latest {
        keep_last_holders(&mut named);
        // A database may have replaced the dropped one, and have been renamed since. It stays
        // beside the dropped one, so that the operator has to choose.
        let is_last_holder = |other: &Choice<'_>| {
            named.iter().all(|it| it.line.is_dropped() && other.line.id() > it.line.id())
        };
        found.extend(renamed.into_iter().filter(is_last_holder));
    } else {
        // A line that was turned off stays open. It yields to a later database that had the name at
        // the wanted time.
        let exact: Vec<&Line> =
            named.iter().filter(|it| !it.is_past_end).map(|it| it.line).collect();
        let is_over = |line: &Line| exact.iter().any(|it| it.id() != line.id() && it.follows(line));
        named.retain(|it| !(it.is_past_end && is_over(it.line)));
    }
    found.append(&mut named);
}

/// True when the cluster says that another database had the name last, and the place lacks that.
fn is_name_taken(choice: &Choice<'_>, all: &[Line], database: &str) -> bool {
    let line = choice.line;
    let Some(facts) = &line.facts else { return false };
    let has_name = line.known().is_some_and(|it| it.name == database && it.until_ms.is_none());
    let has_lines = |id| all.iter().any(|it| it.id() == id && it.cluster() == line.cluster());

    let mut holders = facts.databases.iter().filter(|it| it.name == database);
    !has_name && holders.any(|it| (it.until_ms.is_none() || it.id > line.id()) && !has_lines(it.id))
}

/// True when another database existed at the time `ms`, which has had the name `database`.
fn has_listed_holder(line: &Line, database: &str, ms: u64) -> bool {
    let Some(facts) = &line.facts else { return false };
    let existed = |it: &Known| it.since_ms <= ms && it.until_ms.is_none_or(|until| ms < until);
    facts.databases.iter().any(|it| it.has_had_name(database) && it.id != line.id() && existed(it))
}

/// Returns the last version of `line` that all copies of its cluster have.
fn last_shared_version(line: &Line) -> Option<u64> {
    match line.disputed_from {
        Some(first) => (first > line.first_version()).then(|| first - 1),
        None => Some(line.last_version()),
    }
}

/// Fails if `choice` is after a fork. The other copy has no line of its own for a database that it
/// has not changed, so it gives no second reading. `lines` are those of the cluster.
fn check_undisputed(choice: &Choice<'_>, lines: &[&Line], wanted: &Wanted<'_>) -> Result<()> {
    let is_disputed = choice.line.disputed_from.is_some_and(|first| choice.version >= first);
    if !is_disputed || !wanted.lines.is_empty() {
        return Ok(());
    }

    // If one copy has replaced the database, the other one still has an earlier line.
    let mut candidates = [choice.line].into_iter().chain(lines.iter().rev().copied());
    let shared = candidates.find_map(|line| Some((line, last_shared_version(line)?)));
    let mut options = vec![choice.option()];
    if let Some((line, version)) = shared {
        options.push(Alternative {
            flags: format!("--line {} --as-of {version}", line.name),
            description: "the last version that all copies have".to_owned(),
        });
    }
    let why = format!(
        "{} fits only one side of a fork, because two copies of the cluster wrote here",
        wanted.as_of
    );
    bail!(Unclear { why, options })
}

/// Says why the operator may mean another cluster than that of `choice`.
fn doubt_about_cluster(choice: &Choice<'_>, all: &[Line], wanted: &Wanted<'_>) -> Option<String> {
    if !wanted.lines.is_empty() {
        return None;
    }
    let Wanted { database, as_of, .. } = *wanted;
    let line = choice.line;

    if let Some(own) = wanted.own.filter(|own| *own != line.cluster() && !wanted.is_explicit()) {
        let is_ancestor = all.iter().any(|it| it.cluster() == own && is_past_of(line, it, as_of));
        if !is_ancestor {
            return Some(format!("{as_of} fits only the archive of another cluster"));
        }
    }

    // Production may have lost its files, so that only those of staging are left. `--from-cluster
    // prod` does not settle that if a restored cluster may have replaced `prod`.
    let may_be_meant = |other: &Facts| {
        let Some(name) = wanted.from_cluster else { return !wanted.is_own_meant };
        let is_successor = line.facts.as_ref().is_some_and(|it| other.may_stand_for(name, it));
        (other.name.as_deref() == Some(name) || is_successor) && wanted.own != Some(&other.cluster)
    };
    let came_later = |other: &Facts| match (as_of, line.succeeded_ms(&other.cluster)) {
        (AsOf::Time(ms), Some(since_ms)) => ms < since_ms,
        _ => other.descends_from(line.cluster()),
    };
    let other = line.namesakes.iter().find(|it| !came_later(it) && may_be_meant(it))?;
    Some(format!(
        "{as_of} fits only {}. But {} had a database {database} too, of which this place has no file",
        show_cluster(line.cluster(), line.facts.as_deref()),
        show_cluster(&other.cluster, Some(other))
    ))
}

/// Says why the operator may mean another database of this name. `lines` are those of the cluster.
fn doubt_about_name(
    choice: &Choice<'_>,
    all: &[Line],
    lines: &[&Line],
    wanted: &Wanted<'_>,
) -> Option<String> {
    let Wanted { database, as_of, .. } = *wanted;
    let line = choice.line;

    // A version does not say at which moment the name is meant.
    let had_name = choice.database == database && !matches!(as_of, AsOf::Version(_));
    let has_other_holder =
        line.database() != database && lines.iter().any(|it| it.database() == database);
    if !had_name && has_other_holder {
        return Some(format!("{as_of} fits only a database that was renamed"));
    }
    if !wanted.lines.is_empty() {
        return None;
    }

    match as_of {
        AsOf::Time(ms) if !had_name => {
            // Another database may have had the name then, during a gap of its archive.
            let has_had_name =
                |other: &&Line| other.pieces.iter().any(|it| it.file.name.database == database);
            let mut others = lines.iter().filter(|other| other.id() != line.id());
            if others.any(has_had_name) || has_listed_holder(line, database, ms) {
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
            let is_later = |other: &&&Line| {
                other.id() != line.id() && other.database() == database && other.follows(line)
            };
            let may_have_had = |other: &&Line| other.last_version() >= version || other.is_off();
            return lines.iter().filter(is_later).any(may_have_had).then(|| {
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

/// Says why the end of the line is not the database's last state.
fn doubt_about_end(choice: &Choice<'_>, wanted: &Wanted<'_>) -> Option<String> {
    let Wanted { database, as_of, .. } = *wanted;
    let line = choice.line;
    let is_accepted = wanted.accepts_off && line.is_off() && !line.has_gap_before_drop();
    let why = line.why_stale().filter(|_| !is_accepted).or_else(|| why_outlived(line, wanted));
    let why = why.filter(|_| as_of == AsOf::Latest)?;
    Some(format!("{as_of} fits only an outdated state of {database}, because {why}"))
}

/// Names a recovered cluster in which the database has gone on, if the place lacks its files.
fn why_outlived(line: &Line, wanted: &Wanted<'_>) -> Option<String> {
    // A recovered cluster keeps its name, so only the id says that the old one is meant.
    if !wanted.lines.is_empty() || wanted.from_cluster == Some(line.cluster()) {
        return None;
    }
    let is_living = |known: &Known| known.name == wanted.database && known.until_ms.is_none();
    let mut successors = line.namesakes.iter().filter(|it| it.descends_from(line.cluster()));
    let successor = successors.find(|it| it.databases.iter().any(is_living))?;
    let title = show_cluster(&successor.cluster, Some(successor));
    Some(format!("this place has no file of it from {title}"))
}

/// Finds the one version that `wanted` means. `all` are the lines of a survey. A time means the
/// database that had the name then. A version has no time, so it is refused if it could mean
/// several databases that have had the name.
pub async fn select<'a>(
    all: &'a [Line],
    wanted: &Wanted<'_>,
    keys: &Identities,
) -> Result<Choice<'a>> {
    let Wanted { database, as_of, .. } = *wanted;
    let mut lines = narrow(all, wanted)?;
    keep_one_family(&mut lines, as_of)?;

    let mut found = readings(&lines, as_of, keys).await?;
    if !matches!(as_of, AsOf::Version(_)) {
        keep_by_name(&mut found, database, as_of);
    }
    if let [only] = &found[..] {
        found.extend(rival_by_clock(only, &lines, keys).await?);
    }
    if found.len() > 1 {
        let why = format!("{as_of} fits several histories{}", explain(&found));
        bail!(Unclear { why, options: found.iter().map(Choice::option).collect() });
    }

    let Some(choice) = found.pop().filter(|it| !it.is_past_end) else {
        bail!("the archive of {database} does not have {as_of}. It has {}", list_spans(&lines));
    };
    check_undisputed(&choice, &lines, wanted)?;
    let doubt = doubt_about_cluster(&choice, all, wanted)
        .or_else(|| doubt_about_name(&choice, all, &lines, wanted))
        .or_else(|| doubt_about_end(&choice, wanted));
    if let Some(why) = doubt {
        bail!(Unclear { why, options: vec![choice.option()] });
    }
    Ok(choice)
}

/// Returns why there are several readings, as the end of a sentence.
pub(super) fn explain(found: &[Choice<'_>]) -> &'static str {
    let is_timed = found.iter().any(|it| it.until_ms.is_some());
    let is_one_history = found
        .windows(2)
        .all(|two| two[0].line.name == two[1].line.name || two[1].line.follows(two[0].line));
    if is_timed && is_one_history {
        ", because a clock was set back"
    } else if found.windows(2).any(|two| two[0].line.cluster() != two[1].line.cluster()) {
        ", from before and after a recovery"
    } else if found.iter().any(|it| it.line.is_fork()) {
        ", because two copies of the cluster wrote to this archive"
    } else if found.iter().any(|it| it.line.is_dropped()) {
        ", because a database of that name was dropped or replaced"
    } else {
        ""
    }
}
