//! Schedules of backups. They are rows in the node's own database, so every leader has them.
//!
//! The leader gives each run to the follower that lags least. If that member fails, the other
//! members try in turn, and the leader tries last. Runs take place one after the other.
//!
//! A schedule belongs to a name. While no database has that name, the schedule *waits*.
//!
//! *Invariant*: a schedule's row shows a success only after its backups were read back. A failed
//! run is logged, shown in its row, and repeated. Every member reports it as an alarm.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::member::rows::{FromRow, params};
use crate::member::tables::{self, BACKUP_SCHEDULES};
use crate::member::{Alarm, Failure, Member, Session};
use crate::raft::calls::CallError;
use crate::raft::messages::PeerQuestion;
use crate::sqlite::{Cancel, Value};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet, MemberInfo, NodeId, ReadLevel};
use quire_base::{limits, millis};
use quire_client::wire::{Schedule, ScheduleStatus, Text};

use super::job::{self, BackupJob};
use quire_backup::history::ProbeFile;
use quire_backup::{StoragePath, destination};

const ADD: &str = "INSERT INTO backup_schedules(database, destination, every_ms, keep) \
    VALUES(?1, ?2, ?3, ?4) ON CONFLICT DO UPDATE SET every_ms = ?3, keep = ?4";
const REMOVE: &str = "DELETE FROM backup_schedules WHERE database = ?1 AND destination = ?2";
const LIST: &str = "SELECT database, destination, every_ms, keep, succeeded_ms, member, error \
    FROM backup_schedules ORDER BY 1, 2";
const SUCCEEDED: &str = "UPDATE backup_schedules SET succeeded_ms = ?3, member = ?4, error = ?5 \
    WHERE database = ?1 AND destination = ?2";
const FAILED: &str =
    "UPDATE backup_schedules SET error = ?3 WHERE database = ?1 AND destination = ?2";
/// Copies schedules to a new name. If that has one already, the safer values of the two apply.
const COPY: &str = "INSERT INTO backup_schedules(database, destination, every_ms, keep) \
    SELECT ?2, destination, every_ms, keep FROM backup_schedules WHERE database = ?1 \
    ON CONFLICT DO UPDATE \
    SET every_ms = min(every_ms, excluded.every_ms), keep = max(keep, excluded.keep)";
const RESET: &str = "UPDATE backup_schedules SET succeeded_ms = 0, member = 0, error = '' \
    WHERE database IN (?1, ?2)";

/// Interval between two checks for runs that are due, and the shortest interval of a schedule.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Longest pause before a failed run is repeated.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Time limit of a test of a destination.
const PROBE_MAX: Duration = Duration::from_secs(20);

/// Time limit of a run. A run that makes no progress fails much earlier.
const RUN_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Longest destination, and longest stored error, in bytes or characters.
const TEXT_MAX: usize = 1000;

/// Returns the schedules that write to the destination `to`, however it is spelled. Those with that
/// very spelling come first.
async fn find_at(schedules: Vec<ScheduleStatus>, to: &str) -> Vec<Schedule> {
    let destinations = schedules.iter().map(|it| it.schedule.destination.to_string()).collect();
    let verdicts = destination::find_same(to, destinations).await;
    let same = schedules.into_iter().zip(verdicts).filter(|(_, is_same)| *is_same);
    let mut found: Vec<Schedule> = same.map(|(status, _)| status.schedule).collect();
    found.sort_by_key(|it| it.destination.as_str() != Some(to));
    found
}

/// Runs one statement as a transaction of its own. Unlike [`tables::write`], it creates no table.
async fn write(member: &Arc<Member>, sql: &str, params: Vec<Value>) -> Result<(), Failure> {
    let mut session = Session::new(member.clone(), member.open_system_database().await?);
    session.exec(sql, params, &Cancel::default()).await.map(drop)
}

pub(crate) async fn read(
    member: &Arc<Member>,
    level: ReadLevel,
) -> Result<Vec<ScheduleStatus>, Failure> {
    tables::read_at(member, level, LIST).await
}

impl FromRow for ScheduleStatus {
    fn from_row(row: Vec<Value>) -> Option<ScheduleStatus> {
        let (database, destination, every_ms, keep, succeeded_ms, member, error) =
            FromRow::from_row(row)?;
        let schedule = Schedule { database, destination, every_ms, keep };
        Some(ScheduleStatus { schedule, succeeded_ms, member, error })
    }
}

pub(crate) async fn list(member: &Arc<Member>) -> Result<Vec<ScheduleStatus>, Failure> {
    member.confirm_by_quorum().await?;
    read(member, ReadLevel::Local).await
}

/// Adds or changes a schedule, if every member that answers can write to its destination.
pub(crate) async fn add(member: &Arc<Member>, schedule: &Schedule) -> Result<(), Failure> {
    let refuse = |why: String| Err(Failure::Refused(why));
    let Schedule { database, destination, every_ms, keep } = schedule;
    let to = destination.as_str().unwrap_or_default();
    check_destination(to)?;
    if *every_ms < millis(CHECK_EVERY) || !(1..=i64::MAX.cast_unsigned()).contains(keep) {
        return refuse("a schedule needs an interval of 1s or more, and keeps 1 or more".into());
    }
    let set = DatabaseSet::parse(&database.to_string_lossy());
    if set.map_err(|error| Failure::Refused(error.to_string()))?.is_none() {
        let name = DatabaseName::new(&database.to_string_lossy());
        member.existing(&name.map_err(|error| Failure::Refused(error.to_string()))?).await?;
    }

    member.confirm_by_quorum().await?;
    // The test comes first, because it makes the directory that a link or `..` may lead to.
    test_destination(member, &destination::normalize(to)).await?;
    let schedules = list(member).await?;
    let count = schedules.len();
    let here = find_at(schedules, to).await;

    let overlaps =
        |other: &&Schedule| covers(database, &other.database) || covers(&other.database, database);
    let stored = here.iter().find(|it| it.database == *database).map(|it| it.destination.clone());
    if stored.is_none() {
        if let Some(other) = here.iter().find(overlaps) {
            return refuse(format!(
                "the schedule for {} has this destination, and each would remove the other's \
                 backups: choose another destination",
                other.database
            ));
        }
        if count >= limits::SCHEDULES_MAX {
            return refuse("there are too many schedules: use one for all databases".into());
        }
    }

    let stored = stored.unwrap_or_else(|| destination::normalize(to).as_str().into());
    write(member, &BACKUP_SCHEDULES.create_sql(), Vec::new()).await?;
    write(member, ADD, params![database, stored, every_ms, keep]).await
}

/// True if `set` is a database set such as `t_*`, and `other` is another set within it or one of
/// its databases.
fn covers(set: &Text, other: &Text) -> bool {
    let Ok(Some(parsed)) = DatabaseSet::parse(&set.to_string_lossy()) else { return false };
    set != other && other.to_string_lossy().starts_with(parsed.prefix())
}

pub(super) fn check_destination(to: &str) -> Result<(), Failure> {
    let is_valid = (to.starts_with('/') || to.starts_with("s3://")) && to.len() <= TEXT_MAX;
    let why = "the destination must be an absolute path, or s3://bucket/prefix";
    if is_valid { Ok(()) } else { Err(Failure::Refused(why.to_owned())) }
}

/// Fails if a member that answers cannot use the destination `to`, or has other storage there than
/// this one.
pub(super) async fn test_destination(member: &Arc<Member>, to: &str) -> Result<(), Failure> {
    probe_everywhere(member, &BackupJob::Probe { destination: to.into(), witness: None }).await?;

    let refused = |error: anyhow::Error| Failure::Refused(format!("{error:#}"));
    let number = member.env().random.next_u64();
    let witness = ProbeFile::at(&StoragePath::parse(to).await.map_err(refused)?, number);
    witness.write().await.map_err(refused)?;

    let probe = BackupJob::Probe { destination: to.into(), witness: Some(number) };
    let seen = probe_everywhere(member, &probe).await;
    let removed = witness.remove().await.map_err(refused);
    seen.and(removed)
}

async fn probe_everywhere(member: &Arc<Member>, probe: &BackupJob) -> Result<(), Failure> {
    let members = member.core().view().members;
    let probes = members.iter().map(|runner| run_on(member, runner, probe, PROBE_MAX));
    for (runner, probed) in members.iter().zip(futures::future::join_all(probes).await) {
        match probed {
            Err(JobError::Failed(why)) => {
                let why = format!("node {} cannot use the destination: {why}", runner.id);
                return Err(Failure::Refused(why));
            }
            Err(JobError::Unreachable(why)) => {
                tracing::warn!(
                    node = runner.id,
                    why,
                    "cannot test the destination of backups there"
                );
            }
            Ok(()) => {}
        }
    }
    Ok(())
}

pub(crate) async fn remove(
    member: &Arc<Member>,
    database: &Text,
    to: &Text,
) -> Result<(), Failure> {
    let here = find_at(list(member).await?, &to.to_string()).await;
    let Some(found) = here.iter().find(|it| it.database == *database) else {
        return Err(Failure::Refused(format!("there is no schedule for {database} to {to}")));
    };
    write(member, REMOVE, params![database, found.destination]).await
}

/// Copies a renamed database's schedules to its new name. Those of the old name stay, and wait.
/// Under both names, the last backup is of another database than the one with that name, so the
/// next run is due at once.
pub(crate) async fn rename(member: &Arc<Member>, from: &str, to: &str) -> Result<(), Failure> {
    let has_name =
        |it: &ScheduleStatus| [Some(from), Some(to)].contains(&it.schedule.database.as_str());
    if list(member).await?.iter().any(has_name) {
        write(member, COPY, params![from, to]).await?;
        write(member, RESET, params![from, to]).await?;
    }
    Ok(())
}

/// Fails if [`rename`] might exceed the limit of schedules.
pub(crate) async fn check_room_to_rename(member: &Arc<Member>, from: &str) -> Result<(), Failure> {
    let all = list(member).await?;
    let copies = all.iter().filter(|it| it.schedule.database.as_str() == Some(from)).count();
    if copies == 0 || all.len() + copies <= limits::SCHEDULES_MAX {
        return Ok(());
    }
    let why = "there are too many schedules for the new name to get its own: remove one that waits \
               for a dropped or renamed database";
    Err(Failure::Refused(why.to_owned()))
}

/// Returns the database that has the name of a schedule. A set has none.
fn holder(member: &Member, schedule: &Schedule) -> Option<DatabaseId> {
    let name = DatabaseName::new(schedule.database.as_str()?).ok()?;
    Some(member.catalog().by_name(&name)?.id())
}

/// True for the schedule of a name that no database has.
pub(crate) fn lacks_database(member: &Member, schedule: &Schedule) -> bool {
    !schedule.database.as_bytes().ends_with(b"*") && holder(member, schedule).is_none()
}

enum JobError {
    Unreachable(String),
    Failed(String),
}

/// Has `runner` carry out a job, and waits for the result.
async fn run_on(
    member: &Arc<Member>,
    runner: &MemberInfo,
    job: &BackupJob,
    limit: Duration,
) -> Result<(), JobError> {
    let done = async {
        if runner.id == member.id() {
            return job::run(member, job.clone()).await.map_err(JobError::Failed);
        }
        let body = serde_json::to_vec(job).unwrap_or_default().into();
        let network = member.network();
        match network.call_with_pings(&runner.address, PeerQuestion::Backup, body, RUN_MAX).await {
            Ok(_) => Ok(()),
            Err(CallError::Refused(refusal)) => Err(JobError::Failed(refusal.reason)),
            Err(error) => Err(JobError::Unreachable(error.to_string())),
        }
    };
    let late = |_| Err(JobError::Failed("the destination does not answer".to_owned()));
    tokio::time::timeout(limit, done).await.unwrap_or_else(late)
}

/// Runs the schedules and reports their failures, until the node stops.
pub(crate) async fn run_schedules(member: Arc<Member>) {
    futures::future::join(start_runs(member.clone()), report_failures(member)).await;
}

/// Raises and clears this member's alarm, according to the schedules' rows.
async fn report_failures(member: Arc<Member>) {
    let mut seen = None;
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let version = tables::version(&member);
        if version == seen {
            continue;
        }
        let Ok(schedules) = read(&member, ReadLevel::Local).await else { continue };
        seen = version;
        // Any user may read an alarm, so it has neither the destination nor the error.
        let failed = schedules.iter().find(|it| !it.error.as_bytes().is_empty());
        let text = failed.map(|it| {
            let database = &it.schedule.database;
            format!("the backup schedule for {database} fails: see `quire backup schedule list`")
        });
        member.alarms().report(Alarm::Backups, text);
    }
}

/// Starts the runs that are due, while this node leads.
async fn start_runs(member: Arc<Member>) {
    // Start and result of each schedule's last run under this leader. The rows alone would not do,
    // because they cannot be written while the disks are full.
    let mut last_runs: BTreeMap<(String, String), LastRun> = BTreeMap::new();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let Ok(term) = member.leading_term() else { continue };
        let Ok(schedules) = read(&member, ReadLevel::Local).await else { continue };
        let name = |it: &Schedule| (it.database.to_string(), it.destination.to_string());
        last_runs.retain(|known, _| schedules.iter().any(|it| name(&it.schedule) == *known));
        for status in &schedules {
            let began = member.env().clock.monotonic();
            if lacks_database(&member, &status.schedule) {
                forget_failure(&member, status).await;
                continue;
            }

            let database = holder(&member, &status.schedule);
            let last = last_runs.get(&name(&status.schedule));
            let last = last.filter(|last| (last.term, last.database) == (term, database));
            // If the row lacks the success that this leader stored, the schedule was removed and
            // added again.
            let last =
                last.filter(|last| last.outcome != RunOutcome::Recorded || status.succeeded_ms > 0);
            if !is_due(&member, status, last) {
                continue;
            }

            let every = Duration::from_millis(status.schedule.every_ms);
            let failing_for = match last {
                Some(last) => last.failing_for.map(|time| time + began.saturating_sub(last.at)),
                // A new leader does not know when the failures began.
                None => (!status.error.as_bytes().is_empty()).then_some(every),
            };
            let mut leadership = member.watch_leadership();
            let outcome = tokio::select! {
                biased;
                _ = leadership.wait_for(|now| now.open_term != Some(term)) => break,
                outcome = run(&member, status, &schedules, failing_for) => outcome,
            };

            let succeeded = outcome != RunOutcome::Failed;
            let at = if succeeded { began } else { member.env().clock.monotonic() };
            let failing_for =
                (!succeeded).then(|| failing_for.unwrap_or_default() + at.saturating_sub(began));
            last_runs.insert(
                name(&status.schedule),
                LastRun { term, database, outcome, at, failing_for },
            );
        }
    }
}

/// Clears the error of a schedule whose database does not exist.
async fn forget_failure(member: &Arc<Member>, status: &ScheduleStatus) {
    if !status.error.as_bytes().is_empty() {
        let Schedule { database, destination, .. } = &status.schedule;
        // The next check tries again.
        let _ = write(member, FAILED, params![database, destination, ""]).await;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RunOutcome {
    Failed,
    /// The backups are made, but the schedule's row does not say so.
    Made,
    Recorded,
}

struct LastRun {
    term: u64,
    outcome: RunOutcome,
    /// The result of [`holder`].
    database: Option<DatabaseId>,
    /// Start of a successful run or end of a failed one, on the monotonic clock.
    at: Duration,
    /// After a failure: time from the start of the first failed run until `at`.
    failing_for: Option<Duration>,
}

fn is_due(member: &Member, status: &ScheduleStatus, last: Option<&LastRun>) -> bool {
    let clock = &member.env().clock;
    let every = Duration::from_millis(status.schedule.every_ms);
    let has_paused = last.is_none_or(|last| {
        let pause = if last.failing_for.is_none() { every } else { every.min(RETRY_PAUSE_MAX) };
        clock.monotonic().saturating_sub(last.at) >= pause
    });
    // A success far in the future means that a clock was wrong. It must not stop the backups.
    let succeeded = Duration::from_millis(status.succeeded_ms);
    has_paused && (status.succeeded_ms == 0 || clock.unix().abs_diff(succeeded) >= every)
}

/// Makes the backups of a schedule, and records the result in its row. `failing_for` is the time
/// since the start of the failed run that this one repeats.
async fn run(
    member: &Arc<Member>,
    status: &ScheduleStatus,
    all: &[ScheduleStatus],
    failing_for: Option<Duration>,
) -> RunOutcome {
    let Schedule { database, destination, every_ms, keep } = &status.schedule;
    let clock = &member.env().clock;
    let began = clock.monotonic();
    let began_ms = millis(clock.unix());
    let first_holder = holder(member, &status.schedule);

    // Skip databases that were renamed into the set with their own schedule: it may keep more.
    let here = all.iter().map(|it| &it.schedule).filter(|it| it.destination == *destination);
    let within = here.filter(|it| covers(database, &it.database));
    let except: Vec<String> = within.map(|it| it.database.to_string()).collect();

    // Give the job to one member after the other, until one has made the backups.
    let mut made_by: Option<NodeId> = None;
    let mut error = String::new();
    for runner in runners(member) {
        // A retry reuses only backups of this run's attempts. Their times have whole seconds.
        let since = failing_for.unwrap_or_default() + clock.monotonic().saturating_sub(began);
        let is_repeated = failing_for.is_some() || !error.is_empty();
        let job = BackupJob::Backup {
            database: database.to_string(),
            destination: destination.to_string(),
            keep: *keep,
            recent_ms: if is_repeated { millis(since + CHECK_EVERY).min(*every_ms) } else { 0 },
            every_ms: *every_ms,
            except: except.clone(),
        };
        let why = match run_on(member, &runner, &job, RUN_MAX).await {
            Ok(()) => {
                made_by = Some(runner.id);
                error.clear();
                break;
            }
            Err(JobError::Unreachable(why) | JobError::Failed(why)) => why,
        };
        // The last error is the leader's own, so it is never just an unreachable member.
        error = format!("node {}: {why}", runner.id).chars().take(TEXT_MAX).collect();
        if job::has_made_all(&why) {
            made_by = Some(runner.id);
            tracing::error!(%database, %destination, error, "old scheduled backups pile up");
            break;
        }
        tracing::warn!(%database, %destination, error, "a scheduled backup failed on a member");
    }

    let unrecorded = if made_by.is_some() { RunOutcome::Made } else { RunOutcome::Failed };
    // The result says nothing about a database that has taken the name meanwhile.
    if holder(member, &status.schedule) != first_holder {
        return unrecorded;
    }
    let (sql, row) = match made_by {
        Some(id) => (SUCCEEDED, params![database, destination, began_ms, id, error]),
        None => {
            tracing::error!(
                %database, %destination, error, "a scheduled backup failed on every member"
            );
            (FAILED, params![database, destination, error])
        }
    };
    if let Err(error) = write(member, sql, row).await {
        tracing::warn!(%database, %destination, %error, "cannot record the result of a backup");
        return unrecorded;
    }
    if made_by.is_some() { RunOutcome::Recorded } else { RunOutcome::Failed }
}

/// Returns the members in the order in which they get a run: followers by lag, then this node.
fn runners(member: &Member) -> Vec<MemberInfo> {
    let mut members = member.core().view().members;
    let lags = member.core().lags();
    let lag = |id| lags.get(&id).copied().unwrap_or(u64::MAX);
    members.sort_by_key(|it| (it.id == member.id(), lag(it.id), it.id));
    members
}
