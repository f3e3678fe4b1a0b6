//! The state of the archives, as the leader shows it to operators.

use std::time::Duration;

use super::manifest::ManifestKeeper;
use crate::member::archives::INTERVAL_MIN;
use crate::member::{ArchiveKey, ArchiveState, Member};
use quire_backup::history::show_time;
use quire_base::{DatabaseId, millis};
use quire_cli::api::answers::ArchiveStatus;

/// Lag at which an archive raises an alarm. Waits for its interval or the rate limit do not count.
const LAG_MAX: Duration = Duration::from_secs(10);

/// Time for which a gap raises an alarm.
const GAP_ALARM_FOR: Duration = Duration::from_secs(24 * 3600);

/// What is wrong with an archive.
enum Trouble {
    Late { seconds: u64 },
    Failing,
    Gap { ms: u64 },
}

impl Trouble {
    /// The worst has the lowest rank.
    fn rank(&self) -> u8 {
        match self {
            Trouble::Late { .. } => 0,
            Trouble::Failing => 1,
            Trouble::Gap { .. } => 2,
        }
    }

    fn describe(&self, database: &str) -> String {
        let what = match self {
            Trouble::Late { seconds } => format!("is {seconds} s behind"),
            Trouble::Failing => "fails".to_owned(),
            Trouble::Gap { ms } => format!("has a gap before {}", show_time(*ms)),
        };
        format!("the archive of {database} {what}")
    }
}

fn lag(member: &Member, id: DatabaseId, state: &ArchiveState) -> Duration {
    let applied = member.catalog().by_id(id).map(|store| store.applied().version);
    if state.is_dropped || (state.version.is_some() && state.version == applied) {
        return Duration::ZERO;
    }
    member.env().clock.monotonic().saturating_sub(state.complete_at)
}

fn trouble(member: &Member, id: DatabaseId, state: &ArchiveState) -> Option<Trouble> {
    let recent_ms = millis(member.env().clock.unix().saturating_sub(GAP_ALARM_FOR));
    let lag = lag(member, id, state);
    if lag.min(state.overdue(member.env().clock.monotonic())) > LAG_MAX {
        Some(Trouble::Late { seconds: lag.as_secs() })
    } else if state.error.is_some() || state.upkeep_error.is_some() {
        Some(Trouble::Failing)
    } else {
        state.gaps.last().filter(|ms| **ms > recent_ms).map(|ms| Trouble::Gap { ms: *ms })
    }
}

fn status(member: &Member, (id, destination): ArchiveKey, state: &ArchiveState) -> ArchiveStatus {
    // A run's file names record its gap for as long as the run lasts, so hide old gaps.
    let since = member.env().clock.unix().saturating_sub(state.retention.max(GAP_ALARM_FOR));
    ArchiveStatus {
        id,
        database: state.database.clone(),
        destination,
        keep_seconds: state.retention.as_secs(),
        every_seconds: state.interval.as_secs(),
        version: state.version,
        lag_seconds: lag(member, id, state).as_secs_f64(),
        is_dropped: state.is_dropped,
        gaps: state.gaps.iter().copied().filter(|ms| *ms > millis(since)).collect(),
        error: state.error.clone().or_else(|| state.upkeep_error.clone()),
        alarm: trouble(member, id, state).map(|it| it.describe(&state.database)),
        has_current_keys: state.keys.as_ref() == Some(&state.wanted_keys),
        keys: state.keys.clone(),
    }
}

/// Returns the status of each archive, or nothing on a follower.
pub(crate) fn all(member: &Member) -> Vec<ArchiveStatus> {
    let states = member.archiving().states.lock().clone();
    states.into_iter().map(|(key, state)| status(member, key, &state.borrow())).collect()
}

/// Returns the lag beyond an interval that the operator has chosen, for alerts.
pub(crate) fn unexpected_lag_seconds(status: &ArchiveStatus) -> f64 {
    let chosen = Duration::from_secs(status.every_seconds).saturating_sub(INTERVAL_MIN);
    (status.lag_seconds - chosen.as_secs_f64()).max(0.0)
}

/// Returns an alarm if a clone of this cluster has also written to an archive within the retention
/// period. That is found at the next write of the manifest, or the archive's next inspection.
pub(super) fn fork(member: &Member, manifest: &ManifestKeeper) -> Option<String> {
    let now = member.env().clock.unix();
    let mut names = Vec::new();
    for state in member.archiving().states.lock().values() {
        let state = state.borrow();
        if state.forked_until_ms > millis(now.saturating_sub(state.retention)) {
            names.push(state.database.clone());
        }
    }

    // Prefer to name a user's database over `_quire`.
    let (of, command) = match names.into_iter().min_by_key(|name| name.starts_with('_')) {
        Some(name) => (name.clone(), format!("history {name}")),
        None if manifest.has_fork() => {
            ("this cluster".to_owned(), "archive verify --all".to_owned())
        }
        None => return None,
    };
    Some(format!(
        "the archive of {of} has a fork, because two copies of the cluster have written to it: see \
         `quire {command}`, and turn off the archives of a copy that runs"
    ))
}

/// Any user may read an alarm, so it has neither the destination nor the error.
pub(super) fn alarm(member: &Member, manifest: &ManifestKeeper) -> Option<String> {
    let failure = "the list of databases cannot be archived: see the leader's log";
    let trouble =
        worst_trouble(member).or_else(|| manifest.is_failing().then(|| failure.to_owned()));
    match (member.archiving().fork.lock().clone(), trouble) {
        (Some(fork), Some(trouble)) => Some(format!("{fork}; {trouble}")),
        (fork, trouble) => fork.or(trouble),
    }
}

fn worst_trouble(member: &Member) -> Option<String> {
    let states = member.archiving().states.lock();
    let troubles = states.iter().filter_map(|((id, _), state)| {
        let state = state.borrow();
        Some((trouble(member, *id, &state)?, state.database.clone()))
    });
    // Of equal troubles, that of a user's database says more than that of `_quire`.
    let (trouble, database) =
        troubles.min_by_key(|(trouble, database)| (trouble.rank(), database.starts_with('_')))?;
    Some(format!("{}: see `quire archive status`", trouble.describe(&database)))
}
