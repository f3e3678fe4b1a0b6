//! What can be restored, and the commits that an operator may look for. It needs no private key.

use std::cmp::Reverse;
use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};

use super::name::RunLink;
use super::root::REQUESTS_MAX;
use super::segment::{CommitSummary, SegmentHead, read_head};
use super::timeline::{Timeline, TimelineFile};
use crate::storage_path::DestinationError;

/// A summary has the newest changes of the schema, the largest other commits, and the first faults.
const SCHEMA_CHANGES_MAX: usize = 100;
const LARGEST_MAX: usize = 10;
const FAULTS_MAX: usize = 10;

const YEAR_10000_MS: u64 = 253_402_300_800_000;

pub fn show_time(ms: u64) -> impl fmt::Display {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms.min(YEAR_10000_MS - 1)))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SpanEnd {
    /// The archive may still grow.
    Open,
    /// The archive was turned off.
    Off,
    /// The database was dropped or replaced.
    Dropped,
    /// The next commits never reached the archive.
    Gap,
    MissingFile,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VersionSpan {
    #[serde(rename = "line")]
    pub timeline: String,
    pub database: String,
    pub first_version: u64,
    pub first_ms: u64,
    pub last_version: u64,
    pub last_ms: u64,
    pub end: SpanEnd,
}

impl fmt::Display for VersionSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let VersionSpan { timeline, database, first_version, last_version, .. } = self;
        let first = show_time(self.first_ms);
        let last = show_time(self.last_ms);
        write!(f, "{database} from version {first_version} at {first} ")?;
        write!(f, "to version {last_version} at {last} (timeline {timeline})")
    }
}

/// Returns the ranges of versions that a timeline can restore. Each begins with a backup.
pub fn spans(timeline: &Timeline) -> Vec<VersionSpan> {
    let mut spans: Vec<VersionSpan> = Vec::new();
    for backup in timeline.backups() {
        if spans.last().is_some_and(|span| backup.to <= span.last_version) {
            continue;
        }
        let (_, last_version) = timeline.chain(backup.to, u64::MAX);
        let inside = timeline.files.iter().filter(|it| (backup.to..=last_version).contains(&it.to));
        spans.push(VersionSpan {
            timeline: timeline.name.clone(),
            database: timeline.database().to_owned(),
            first_version: backup.to,
            first_ms: backup.file.name.latest_ms,
            last_version,
            last_ms: inside.map(|it| it.file.name.latest_ms).max().unwrap_or(0),
            end: match timeline.replaced_by {
                _ if timeline.segments().any(|it| it.to > last_version) => SpanEnd::MissingFile,
                _ if timeline.is_dropped() => SpanEnd::Dropped,
                Some(RunLink::Gap(_)) => SpanEnd::Gap,
                Some(_) => SpanEnd::Off,
                None if timeline.is_off() => SpanEnd::Off,
                None => SpanEnd::Open,
            },
        });
    }
    spans
}

/// A commit that an operator may look for. Its details are `None` until a replay has found them.
#[derive(Serialize, Deserialize)]
pub struct NotableCommit {
    #[serde(flatten)]
    pub commit: CommitSummary,
    #[serde(rename = "line")]
    pub timeline: String,
    /// Statements that lead from the schema before the commit to the one after it.
    pub sql: Option<String>,
    /// The tables that it wrote to, first those with the most changed pages.
    pub tables: Option<Vec<String>>,
}

/// What an archive can restore, and its notable commits.
#[derive(Default, Serialize, Deserialize)]
pub struct HistoryReport {
    pub spans: Vec<VersionSpan>,
    /// Ordered by time.
    pub commits: Vec<NotableCommit>,
    /// Errors of files that cannot be read.
    pub faults: Vec<String>,
    /// Why details are missing.
    pub notes: Vec<String>,
}

impl HistoryReport {
    pub(super) fn add_fault(&mut self, text: String) {
        if self.faults.len() < FAULTS_MAX && !self.faults.contains(&text) {
            self.faults.push(text);
        }
    }

    pub fn add_note(&mut self, text: String) {
        if self.notes.len() < FAULTS_MAX && !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }
}

/// Returns the name of the timeline, and the notable commits that one of its segments has for it.
async fn notable_in(
    (timeline, piece): (String, TimelineFile),
) -> Result<(String, Vec<CommitSummary>)> {
    let SegmentHead { mut notable, .. } = read_head(&piece.file.path, piece.file.bytes).await?;
    notable.retain(|commit| commit.version <= piece.to);
    Ok((timeline, notable))
}

/// Reads the head of each segment.
pub async fn report(timelines: &[Timeline]) -> Result<HistoryReport> {
    let mut report = HistoryReport {
        spans: timelines.iter().flat_map(spans).collect(),
        ..HistoryReport::default()
    };
    let mut pieces = Vec::new();
    for timeline in timelines {
        for backup in timeline.backups().filter(|it| it.file.bytes == 0).take(FAULTS_MAX) {
            report.faults.push(format!("{} is cut short: it is empty", backup.file.path));
        }
        pieces.extend(timeline.segments().map(|piece| (timeline.name.clone(), piece.clone())));
    }

    let mut heads = stream::iter(pieces).map(notable_in).buffered(REQUESTS_MAX);
    let mut changes = Vec::<NotableCommit>::new();
    let mut largest = Vec::<NotableCommit>::new();
    while let Some(read) = heads.next().await {
        let (timeline, commits) = match read {
            Ok(read) => read,
            // It was merged or has expired meanwhile.
            Err(error) if DestinationError::is_missing(&error) => continue,
            Err(error) if error.is::<DestinationError>() => return Err(error),
            Err(error) => {
                report.add_fault(error.to_string());
                continue;
            }
        };
        for commit in commits {
            let list = if commit.changes_schema { &mut changes } else { &mut largest };
            // Two timelines share the commits before their fork.
            if list.iter().all(|known| known.commit != commit) {
                list.push(NotableCommit {
                    commit,
                    timeline: timeline.clone(),
                    sql: None,
                    tables: None,
                });
            }
        }
        changes.sort_by_key(|it| Reverse((it.commit.time_ms, it.commit.version)));
        changes.truncate(SCHEMA_CHANGES_MAX);
        largest.sort_by_key(|it| Reverse((it.commit.pages, it.commit.time_ms)));
        largest.truncate(LARGEST_MAX);
    }

    report.commits = changes.into_iter().chain(largest).collect();
    report.commits.sort_by_key(|it| (it.commit.time_ms, it.commit.version));
    Ok(report)
}
