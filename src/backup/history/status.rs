//! The state of the archives, as the leader shows it to operators.

use std::time::Duration;

use serde::Serialize;

use crate::member::{ArchiveState, Member};
use quire_backup::history::show_time;
use quire_base::millis;

/// Lag at which an archive is a concern.
const LAG_MAX: Duration = Duration::from_secs(10);

/// Time for which a gap is a concern.
const GAP_TOLD_FOR: Duration = Duration::from_secs(24 * 3600);

#[derive(Serialize)]
pub(crate) struct Status {
    pub database: String,
    pub destination: String,
    pub keep_seconds: u64,
    /// The last version in the archive. `None` until the archive is known to follow the database.
    pub version: Option<u64>,
    /// All commits that are older than this are in the archive.
    pub lag_seconds: f64,
    pub is_dropped: bool,
    /// Milliseconds since 1970.
    pub gaps: Vec<u64>,
    pub error: Option<String>,
}

/// Returns none on a follower.
pub(crate) fn all(member: &Member) -> Vec<Status> {
    let (states, now) = (member.archiving().states.lock().clone(), member.env().clock.monotonic());
    let mut all = Vec::new();
    for ((id, destination), state) in states {
        let ArchiveState {
            database,
            keep,
            version,
            complete_at,
            is_dropped,
            gaps,
            error,
            upkeep_error,
            ..
        } = state.borrow().clone();
        let applied = member.catalog().by_id(id).map(|store| store.applied().version);
        let is_complete = is_dropped || version.is_some() && version == applied;
        let lag = if is_complete { Duration::ZERO } else { now.saturating_sub(complete_at) };
        let (keep_seconds, lag_seconds, error) =
            (keep.as_secs(), lag.as_secs_f64(), error.or(upkeep_error));
        all.push(Status {
            database,
            destination,
            keep_seconds,
            version,
            lag_seconds,
            is_dropped,
            gaps,
            error,
        });
    }
    all
}

/// Any user may read a concern, so it has neither the destination nor the error.
pub(super) fn concern(member: &Member) -> Option<String> {
    let recent = millis(member.env().clock.unix().saturating_sub(GAP_TOLD_FOR));
    let mut all = all(member);
    all.sort_by_key(|it| it.database.starts_with('_'));
    let late = all.iter().find(|it| it.lag_seconds > LAG_MAX.as_secs_f64());
    let late = late.map(|it| (it, format!("is {:.0} s behind", it.lag_seconds)));
    let failing = || all.iter().find(|it| it.error.is_some()).map(|it| (it, "fails".to_owned()));
    let has_gap = |it: &Status| {
        Some(format!("has a gap before {}", show_time(*it.gaps.last().filter(|ms| **ms > recent)?)))
    };
    let (status, what) =
        late.or_else(failing).or_else(|| all.iter().find_map(|it| Some((it, has_gap(it)?))))?;
    Some(format!("the archive of {} {what}: see `quire archive status`", status.database))
}
