//! Finds all versions that a time, a version or `latest` may mean. Each one is a *reading*.
//!
//! *Invariant*: nothing is chosen here. If a clock was set back from 12:00 to 11:00, the time 11:30
//! has passed twice, and so has two readings. That jump is called a *step*.

use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};

use super::as_of::AsOf;
use super::lineage::last_timelines;
use super::unclear::Alternative;
use crate::encryption::Identities;
use crate::history::rebuild::is_damage;
use crate::history::segment::{self, CommitTime};
use crate::history::summary::{SpanEnd, spans};
use crate::history::timeline::{ArchiveFile, Timeline, TimelineFile};

/// A step back of this size means that a clock was set. A smaller one is skew between members.
pub(super) const CLOCK_STEP_MIN_MS: u64 = 1000;

/// How much older than its versions the timestamp of a busy leader's manifest may be.
const MANIFEST_LEAD_MAX_MS: u64 = 10_000;

/// One version of one timeline.
pub struct VersionChoice<'a> {
    pub timeline: &'a Timeline,
    pub version: u64,
    /// Name that the database had then.
    pub database: &'a str,
    /// The file with this version. Two timelines share the files before their fork.
    file: Option<&'a Arc<ArchiveFile>>,
    /// True if the wanted time is after the timeline's end. The database may have changed by then.
    pub(super) is_past_end: bool,
    /// For a wanted time: the first timestamp in the archive after it.
    pub(crate) until_ms: Option<u64>,
    /// For a wanted time: from the last timestamp in the archive before it, up to the wanted time.
    unseen_ms: Option<RangeInclusive<u64>>,
}

impl<'a> VersionChoice<'a> {
    fn new(timeline: &'a Timeline, piece: &'a TimelineFile, version: u64) -> VersionChoice<'a> {
        let database = &piece.file.name.database;
        VersionChoice {
            version,
            database,
            file: Some(&piece.file),
            ..VersionChoice::last(timeline)
        }
    }

    pub(crate) fn last(timeline: &'a Timeline) -> VersionChoice<'a> {
        let version = timeline.last_version();
        VersionChoice {
            timeline,
            version,
            database: timeline.database(),
            file: None,
            is_past_end: false,
            until_ms: None,
            unseen_ms: None,
        }
    }

    /// True when it is the end of its timeline, and the database may have had later commits.
    pub fn is_open_end(&self) -> bool {
        self.file.is_none() && self.timeline.replaced_by.is_none()
    }

    pub(super) fn option(&self) -> Alternative {
        let flags = format!("--line {} --as-of {}", self.timeline.name, self.version);
        Alternative { flags, description: self.timeline.describe() }
    }

    /// True if both are the same state. `other` is of the same timeline, or of a later one.
    fn equals(&self, other: &VersionChoice<'_>) -> bool {
        let shares_file = self.file.zip(other.file).is_some_and(|(a, b)| Arc::ptr_eq(a, b));
        let is_joint =
            self.version == self.timeline.last_version() && self.timeline.adjoins(other.timeline);
        self.version == other.version
            && (shares_file || is_joint || self.timeline.name == other.timeline.name)
    }
}

/// A version, with one time at which it was the newest.
#[derive(Clone, Copy)]
struct TimedVersion {
    version: u64,
    time: CommitTime,
}

/// A version, and the period in which it was the newest.
struct VersionPeriod {
    version: u64,
    from: CommitTime,
    until_ms: u64,
}

/// Returns the periods of a segment that `is_wanted` accepts.
async fn periods(
    piece: &TimelineFile,
    keys: &Identities,
    is_wanted: impl Fn(&VersionPeriod) -> bool,
) -> Result<Vec<VersionPeriod>> {
    let mut found = Vec::new();
    let mut previous: Option<TimedVersion> = None;
    // Each commit ends the period of the version before it, and so does the segment's end.
    let mut end_period = |head: &segment::SegmentHead, next: TimedVersion| {
        let first = TimedVersion { version: head.begin.version, time: head.begin.time };
        let begin = previous.replace(next).unwrap_or(first);
        let period =
            VersionPeriod { version: begin.version, from: begin.time, until_ms: next.time.ms };
        if next.version <= piece.to && is_wanted(&period) {
            found.push(period);
        }
    };
    let mut each = |head: &segment::SegmentHead, record: segment::DeltaRecord<'_>| {
        end_period(
            head,
            TimedVersion { version: record.header.base_version + 1, time: record.time },
        );
        Ok(())
    };

    let head = segment::read(&piece.file.path, piece.file.bytes, keys, &mut each).await?;
    end_period(&head, TimedVersion { version: head.end.version, time: head.end.time });
    Ok(found)
}

/// Returns another version that the time of `choice` may mean, because a clock was set back. The
/// archive does not say whether that clock was wrong before the step or after it.
pub(super) async fn clock_step_candidate<'a>(
    choice: &VersionChoice<'a>,
    timelines: &[&'a Timeline],
    keys: &Identities,
) -> Result<Option<VersionChoice<'a>>> {
    match later_candidate(choice, timelines, keys).await? {
        Some(rival) => Ok(Some(rival)),
        None => earlier_candidate(choice, keys).await,
    }
}

/// A clock that was behind has stamped commits too early. If the time goes back before `choice`, and
/// has not caught up there, those commits may be from after the wanted time. Returns the version
/// before them.
async fn earlier_candidate<'a>(
    choice: &VersionChoice<'a>,
    keys: &Identities,
) -> Result<Option<VersionChoice<'a>>> {
    let Some(unseen_ms) = &choice.unseen_ms else { return Ok(None) };
    let since_ms = *unseen_ms.start();
    let may_have_step = |piece: &&TimelineFile| {
        let name = &piece.file.name;
        name.from < choice.version && (name.earliest_ms..name.latest_ms).contains(&since_ms)
    };
    let goes_back = |it: &VersionPeriod| {
        it.version < choice.version && it.until_ms < it.from.ms && unseen_ms.contains(&it.from.ms)
    };

    for piece in choice.timeline.segments().filter(may_have_step) {
        if let Some(step) = periods(piece, keys, goes_back).await?.first() {
            let rival = VersionChoice::new(choice.timeline, piece, step.version);
            return Ok(Some(VersionChoice { until_ms: Some(step.until_ms), ..rival }));
        }
    }
    Ok(None)
}

/// A clock that was ahead has stamped commits too late. If the time goes back after `choice`, those
/// commits may be from before the wanted time. Returns the version at which it goes back.
/// `timelines` are those that may have followed.
async fn later_candidate<'a>(
    choice: &VersionChoice<'a>,
    timelines: &[&'a Timeline],
    keys: &Identities,
) -> Result<Option<VersionChoice<'a>>> {
    let Some(until_ms) = choice.until_ms else { return Ok(None) };
    let is_before = |ms: u64| ms.saturating_add(CLOCK_STEP_MIN_MS) <= until_ms;

    // In the timeline of `choice`, a step is a commit that is stamped before the previous one.
    let own = choice.timeline;
    let goes_back = |it: &VersionPeriod| {
        it.version > choice.version && is_before(it.until_ms) && it.until_ms < it.from.ms
    };
    for piece in own.segments().filter(|it| it.to > choice.version) {
        if is_before(piece.file.name.earliest_ms)
            && let Some(step) = periods(piece, keys, goes_back).await?.first()
        {
            return Ok(Some(VersionChoice::new(own, piece, step.version)));
        }
    }

    // A later timeline may contain the step, or may have begun after it.
    let is_early = |it: &&TimelineFile| {
        it.file.name.database == choice.database && is_before(it.file.name.earliest_ms)
    };
    for timeline in timelines.iter().copied().filter(|it| it.follows(own)) {
        let early: Vec<&TimelineFile> = timeline.segments().filter(is_early).collect();
        let (Some(first), Some(last)) = (early.first(), early.last()) else { continue };
        // Another database may have had the name before, and end later under another one.
        let index = segment::read_head(&last.file.path, last.file.bytes).await?.end.index;
        if timeline.id() != own.id() && own.end.is_some_and(|end| index < end.index) {
            continue;
        }

        let steps = periods(first, keys, |it| it.until_ms < it.from.ms).await?;
        let version = steps.first().map_or(first.file.name.from, |it| it.version);
        let rival = VersionChoice::new(timeline, first, version);
        if !choice.equals(&rival) {
            return Ok(Some(rival));
        }
    }

    // If the database had no commit after the step, its own files do not show the step. The
    // manifest can: if it was written at 11:30, and lists a version that is stamped 12:00, the
    // clock went back in between. The wanted time may then mean the end of the timeline.
    let passed_ms = own.superseded_by_ms(choice.version).filter(|_| !own.is_fork());
    let is_early = passed_ms.is_some_and(|ms| is_before(ms.saturating_add(MANIFEST_LEAD_MAX_MS)));
    Ok(is_early.then(|| VersionChoice::last(own)))
}

/// Returns the versions of `timeline` that fit `as_of`, and can be reached from a backup.
async fn matching_versions<'a>(
    timeline: &'a Timeline,
    as_of: AsOf,
    keys: &Identities,
) -> Result<Vec<VersionChoice<'a>>> {
    let mut found = match as_of {
        AsOf::Latest => return Ok(vec![VersionChoice::last(timeline)]),
        AsOf::Version(version) => {
            // A version in a missing file counts too, so that the restore can name that file.
            let piece = timeline.files.iter().find(|it| version <= it.to);
            Vec::from_iter(piece.map(|piece| VersionChoice::new(timeline, piece, version)))
        }
        AsOf::Time(ms) => {
            let mut found = in_missing_files(timeline, ms)?;
            found.append(&mut in_segments(timeline, ms, keys).await?);
            found
        }
    };

    // Unexpired segments before the first backup cannot be restored.
    let first = timeline.backups().next().map_or(0, |backup| backup.to);
    found.retain(|it| it.version >= first);
    Ok(found)
}

/// Returns a version of each missing file that had the time `ms`. Its restore names that file.
/// Fails if a backup has that version: the restore would succeed, but perhaps with a later commit.
fn in_missing_files(timeline: &Timeline, ms: u64) -> Result<Vec<VersionChoice<'_>>> {
    let mut found = Vec::new();
    let before_holes = spans(timeline).into_iter().filter(|it| it.end == SpanEnd::MissingFile);
    for span in before_holes.filter(|it| it.last_ms <= ms) {
        let next = timeline.segments().find(|it| it.file.name.from > span.last_version);
        if let Some(next) = next.filter(|it| ms < it.file.name.earliest_ms) {
            let before = span.last_version;
            ensure!(
                timeline.backups().all(|backup| backup.to != before + 1),
                "a file is missing, so the archive does not know the version at that time: the \
                 last version before it is {before}, and a backup has version {}",
                before + 1
            );
            found.push(VersionChoice::new(timeline, next, before + 1));
        }
    }
    Ok(found)
}

/// Returns the versions that were the newest at the time `ms`. A wrong clock can make several.
async fn in_segments<'a>(
    timeline: &'a Timeline,
    ms: u64,
    keys: &Identities,
) -> Result<Vec<VersionChoice<'a>>> {
    let covers =
        |it: &&TimelineFile| (it.file.name.earliest_ms..it.file.name.latest_ms).contains(&ms);
    let has_time = |it: &VersionPeriod| (it.from.ms..it.until_ms).contains(&ms);

    let mut found = Vec::new();
    for piece in timeline.segments().filter(covers) {
        let matching_versions = match periods(piece, keys, has_time).await {
            Err(error) if is_damage(&error) => {
                bail!("{error}: the last version before it is {}", piece.file.name.from)
            }
            read => read?,
        };
        for VersionPeriod { version, from, until_ms } in matching_versions {
            ensure!(
                from.is_known,
                "the commits up to version {version} have no time, because their leader ran an \
                 earlier version of quire: name a version"
            );
            found.push(VersionChoice {
                until_ms: Some(until_ms),
                unseen_ms: Some(from.ms..=ms),
                ..VersionChoice::new(timeline, piece, version)
            });
        }
    }
    Ok(found)
}

/// Returns each version that `as_of` may mean. `timelines` are in the order of a survey.
pub(crate) async fn find_candidates<'a>(
    timelines: &[&'a Timeline],
    as_of: AsOf,
    keys: &Identities,
) -> Result<Vec<VersionChoice<'a>>> {
    let last = last_timelines(timelines);
    if as_of == AsOf::Latest {
        return Ok(last.into_iter().map(VersionChoice::last).collect());
    }

    let mut found: Vec<VersionChoice<'a>> = Vec::new();
    for timeline in timelines {
        for choice in matching_versions(timeline, as_of, keys).await? {
            found.retain(|other| !other.equals(&choice));
            found.push(choice);
        }
    }

    // An idle database writes no files, so a timeline's last version may hold long after its end.
    let AsOf::Time(ms) = as_of else { return Ok(found) };
    for timeline in timelines.iter().filter(|it| !it.is_dropped() && it.end_ms() <= ms) {
        // No file says when the database was renamed between two timelines.
        let has_same_name = |next: &Timeline| {
            next.backups()
                .next()
                .is_some_and(|first| first.file.name.database == timeline.database())
        };
        let is_unchanged = timelines
            .iter()
            .any(|next| timeline.adjoins(next) && has_same_name(next) && ms < next.first_ms());
        let is_open = last.iter().any(|it| it.name == timeline.name);
        let unseen_ms = Some(timeline.end_ms()..=ms);
        let choice = VersionChoice {
            is_past_end: !is_unchanged,
            unseen_ms,
            ..VersionChoice::last(timeline)
        };

        // Several timelines in a row may have that one version.
        if (is_unchanged || is_open) && !found.iter().any(|it| choice.equals(it)) {
            found.retain(|it| !(is_unchanged && it.equals(&choice)));
            found.push(choice);
        }
    }
    Ok(found)
}
