//! Lists the archived commits of a database, with what each has changed.
//!
//! *Invariant*: only the database that has the name now is read. A role on a name gives no right
//! to the rows of a dropped database.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use tokio::time::timeout;

use super::requests::{REPLAY_MAX, ReplayTurn, timelines_of};
pub(crate) use super::rows::ChangeKind;
use super::rows::{self, RowBudget, TableChange};
use super::status;
use super::waiting::{flush_all, list_archives};
use crate::member::archives::Archive;
use crate::member::{Failure, Member};
use quire_backup::history::{Timeline, Walk, WalkStep, is_outdated, version_near};
use quire_backup::owner::cluster_name;
use quire_base::DatabaseName;

const COMMITS_MAX: u64 = 25;

/// Each range of versions that a search replays is this many times as long as the previous one.
const SEARCH_GROWTH: u64 = 8;

/// Longest wait for the newest commits to reach the archive.
const FLUSH_MAX: Duration = Duration::from_secs(3);

const TOO_SLOW: &str = "the leader has no time for this replay";

#[derive(Clone, Copy)]
pub(crate) enum CommitQuery {
    /// The newest commits up to this version.
    Until(u64),
    /// The commits near a time, in milliseconds since 1970.
    Around { ms: u64 },
    /// The commit that made this version, with its rows.
    RowsOf(u64),
}

/// Chooses the commits that have changed one table.
#[derive(Clone)]
pub(crate) struct CommitFilter {
    pub table: String,
    /// Only rows with this change count. `None` stands for any.
    pub change: Option<ChangeKind>,
    pub rows_min: u64,
}

impl CommitFilter {
    /// True if `change` matches. A table whose rows were not compared matches any count.
    fn admits(&self, change: &TableChange) -> bool {
        change.name.eq_ignore_ascii_case(&self.table)
            && change.count(self.change).is_none_or(|rows| rows >= self.rows_min)
    }
}

#[derive(Default, Serialize)]
pub(crate) struct CommitListing {
    /// `None` if the database has no archive.
    archive: Option<ArchiveHealth>,
    /// The version of the live database.
    version: u64,
    /// The newest first.
    commits: Vec<ListedCommit>,
    /// Cursor for pagination: the version with which the next older page begins.
    next: Option<u64>,
    /// Why the commits are missing.
    note: Option<String>,
}

#[derive(Serialize)]
struct ArchiveHealth {
    /// The last version in the archive.
    version: Option<u64>,
    trouble: Option<String>,
}

#[derive(Serialize)]
struct ListedCommit {
    version: u64,
    time_ms: u64,
    pages: usize,
    sql: Option<String>,
    /// `None` if there was no time to compare the rows.
    tables: Option<Vec<TableChange>>,
}

pub(crate) async fn list(
    member: &Arc<Member>,
    name: &DatabaseName,
    wanted: CommitQuery,
    filter: Option<&CommitFilter>,
) -> Result<CommitListing, Failure> {
    let store = member.existing(name).await?;
    let version = store.applied().version;
    let all = list_archives(member).await?;
    let Some(archive) = all.iter().find(|it| it.id == store.id()) else {
        return Ok(CommitListing { version, ..CommitListing::default() });
    };

    // The commit that the user looks for may be a moment old. A failure shows in the health.
    if health(member, archive).version < Some(version) {
        let _ = timeout(FLUSH_MAX, flush_all(member, std::slice::from_ref(archive))).await;
    }

    let mut found = read(member, archive, wanted, filter).await;
    if found.as_ref().is_err_and(is_outdated) {
        // The archiver has merged some of the listed files.
        found = read(member, archive, wanted, filter).await;
    }
    let with_note =
        |error| CommitListing { note: Some(format!("{error:#}")), ..CommitListing::default() };
    Ok(CommitListing {
        archive: Some(health(member, archive)),
        version,
        ..found.unwrap_or_else(with_note)
    })
}

fn health(member: &Member, archive: &Archive) -> ArchiveHealth {
    let status = status::all(member).into_iter().find(|it| it.id == archive.id);
    ArchiveHealth {
        version: status.as_ref().and_then(|it| it.version),
        trouble: status.and_then(|it| it.error.or(it.alarm)),
    }
}

async fn read(
    member: &Member,
    archive: &Archive,
    wanted: CommitQuery,
    filter: Option<&CommitFilter>,
) -> Result<CommitListing> {
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    let timelines = timelines_of(archive, &cluster).await?;

    let turn = ReplayTurn::wait(member).await.context(TOO_SLOW)?;
    let data_dir = member.config().data_dir.clone();
    let filter = filter.cloned();
    let work = move || async move {
        timeout(REPLAY_MAX, replay(&timelines, wanted, filter.as_ref(), &data_dir)).await
    };
    turn.run(work).await?.ok().context(TOO_SLOW)?
}

async fn replay(
    timelines: &[Timeline],
    wanted: CommitQuery,
    filter: Option<&CommitFilter>,
    data_dir: &Path,
) -> Result<CommitListing> {
    let last = match wanted {
        CommitQuery::Until(version) => Walk::newest(timelines, version),
        CommitQuery::Around { ms } => {
            Walk::newest(timelines, version_near(timelines, ms).unwrap_or(u64::MAX))
        }
        CommitQuery::RowsOf(version) => Some(version),
    };
    let Some(last) = last else { return Ok(CommitListing::default()) };
    if let Some(filter) = filter {
        return search(timelines, last, filter, data_dir).await;
    }
    let wants_rows = matches!(wanted, CommitQuery::RowsOf(_));
    let walk = Walk::plan(timelines, last, if wants_rows { 1 } else { COMMITS_MAX }).await?;

    let began = Instant::now();
    let mut commits = Vec::new();
    let mut visit = |WalkStep { version, time_ms, pages, connection, sql, tables }| {
        // A timeout cannot interrupt the commits of one segment.
        ensure!(began.elapsed() < REPLAY_MAX, TOO_SLOW);
        let has_time = version == last || began.elapsed() < REPLAY_MAX / 3;
        let room = if wants_rows { RowBudget::FOR_ONE_COMMIT } else { RowBudget::NONE };
        let tables = has_time.then(|| rows::compare(&connection, tables, room));
        commits.push(ListedCommit { version, time_ms, pages, sql, tables });
        Ok(())
    };
    walk.run(&quire_backup::scratch::directory(Some(data_dir)), &mut visit).await?;

    commits.reverse();
    let next = commits.last().and_then(|oldest| Walk::newest(timelines, oldest.version - 1));
    Ok(CommitListing { commits, next, ..CommitListing::default() })
}

/// Finds the newest commits of one table up to the version `last`.
///
/// Replay runs forwards, so the search goes back in ranges of versions. These grow, because a table
/// with few commits needs long ones, which would be too slow for a busy table. After the time
/// limit, the listing's `next` says where to resume.
async fn search(
    timelines: &[Timeline],
    last: u64,
    filter: &CommitFilter,
    data_dir: &Path,
) -> Result<CommitListing> {
    let began = Instant::now();
    let scratch = quire_backup::scratch::directory(Some(data_dir));
    let mut listing = CommitListing { next: Some(last), ..CommitListing::default() };
    let mut length = None;

    while let Some(end) = listing.next
        && (listing.commits.len() as u64) < COMMITS_MAX
        && began.elapsed() < REPLAY_MAX / 4
    {
        let mut found = Vec::new();
        let mut visit = |WalkStep { version, time_ms, pages, connection, sql, tables }| {
            ensure!(length.is_none() || began.elapsed() < REPLAY_MAX / 2, TOO_SLOW);
            let tables = rows::compare(&connection, tables, RowBudget::NONE);
            if tables.iter().any(|change| filter.admits(change)) {
                found.push(ListedCommit { version, time_ms, pages, sql, tables: Some(tables) });
            }
            Ok(())
        };
        let stretch = async {
            let walk =
                Walk::plan(timelines, end, COMMITS_MAX).await?.of_table(&filter.table, length);
            walk.run(&scratch, &mut visit).await?;
            anyhow::Ok(walk.start())
        };
        let start = match stretch.await {
            Ok(start) => start,
            // The next page begins with this range, and so reports the error if it persists.
            Err(error) if length.is_some() && !is_outdated(&error) => break,
            Err(error) => return Err(error),
        };
        listing.commits.extend(found.into_iter().rev());
        listing.next = Walk::newest(timelines, start);
        length = Some((end - start).saturating_mul(SEARCH_GROWTH));
    }

    if let Some(first_left_out) = listing.commits.get(COMMITS_MAX as usize) {
        listing.next = Some(first_left_out.version);
        listing.commits.truncate(COMMITS_MAX as usize);
    }
    Ok(listing)
}
