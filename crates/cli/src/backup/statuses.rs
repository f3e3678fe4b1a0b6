//! What the leader says about its archives, and `quire archive status`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, bail};
use tokio::time::Instant;

use crate::api::answers::{ArchiveList, ArchiveRule, ArchiveStatus};
use crate::output::table::{Output, OutputMode};
use quire_backup::bucket::RequestCounts;
use quire_backup::history::show_time;
use quire_base::DatabaseSet;
use quire_client::Value;

use crate::api::Api;
use crate::data::sets::join_truncated;
use crate::process::note;

/// The name under which the users and settings are archived.
pub(crate) const SYSTEM: &str = "_quire";

/// Warnings that `quire archive status` prints. Its table has all archives.
const WARNINGS_MAX: usize = 10;

impl ArchiveList {
    /// With `only`, it may lack the archives of other databases, but has those of [`SYSTEM`].
    pub(crate) async fn get(api: &Api, only: Option<&str>) -> Result<ArchiveList> {
        let filter = only.map(|name| format!("?database={name}")).unwrap_or_default();
        api.get_as(&format!("/archives{filter}")).await
    }

    /// Returns the rule that `quire archive on` has set for `set`.
    pub(crate) fn rule_of(&self, set: &DatabaseSet) -> Option<&ArchiveRule> {
        self.rules.iter().find(|it| it.pattern == set.to_string() && it.destination.is_some())
    }

    /// Returns the rule that gives an archive to a new database with this name.
    pub(crate) fn rule_for_name(&self, name: &str) -> Option<&ArchiveRule> {
        let find = |pattern| self.rules.iter().find(|it| it.pattern == pattern);
        DatabaseSet::patterns_of(name).find_map(find).filter(|it| it.destination.is_some())
    }

    /// True when the name's narrowest pattern is an exception.
    pub(crate) fn leaves_out(&self, name: &str) -> bool {
        let find = |pattern| self.rules.iter().find(|it| it.pattern == pattern);
        DatabaseSet::patterns_of(name).find_map(find).is_some_and(|it| it.destination.is_none())
    }

    pub(crate) fn exceptions(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().filter(|it| it.destination.is_none()).map(|it| it.pattern.as_str())
    }

    /// Returns the destinations of the databases that have or last had this name.
    pub(crate) fn destinations_of(&self, name: &str) -> impl Iterator<Item = &str> {
        let own = self.archives.iter().filter(|it| it.database == name);
        own.map(|it| it.destination.as_str()).collect::<BTreeSet<_>>().into_iter()
    }

    /// Returns the time to wait before asking again. A long list is much work for the leader.
    pub(crate) fn pause(&self) -> Duration {
        Duration::from_millis(100 + self.archives.len() as u64)
    }
}

impl ArchiveStatus {
    /// Returns what an operator should know, other than an error.
    pub(crate) fn warning(&self) -> Option<String> {
        let gap = |ms: &u64| {
            format!("the archive of {} has a gap before {}", self.database, show_time(*ms))
        };
        self.alarm.clone().or_else(|| self.gaps.last().map(gap))
    }
}

pub(crate) fn route_of(set: &DatabaseSet) -> String {
    if set.is_all() { "/archives".to_owned() } else { format!("/archives/{set}") }
}

/// Formats a duration as `--keep` accepts it.
pub(crate) fn show_duration(seconds: u64) -> String {
    if seconds.is_multiple_of(86_400) {
        return format!("{}d", seconds / 86_400);
    }
    humantime::format_duration(Duration::from_secs(seconds)).to_string()
}

/// Fails if an archive fails, and with `is_strict` also if one has a warning, or none is on.
pub(crate) async fn show(api: &Api, mode: OutputMode, is_strict: bool) -> Result<()> {
    let mut listed = ArchiveList::get(api, None).await?;
    listed.archives.sort_by(|a, b| a.database.cmp(&b.database));
    let row = |it: &ArchiveStatus| -> [Value; 7] {
        let lag =
            if it.is_dropped { "dropped".to_owned() } else { format!("{:.1}s", it.lag_seconds) };
        [
            it.database.clone().into(),
            it.destination.clone().into(),
            show_duration(it.keep_seconds).into(),
            it.version.map_or(Value::Null, |version| version.cast_signed().into()),
            lag.into(),
            (it.gaps.len() as i64).into(),
            it.error.clone().unwrap_or_default().into(),
        ]
    };
    let columns = ["database", "destination", "keep", "version", "lag", "gaps", "error"];
    Output::stdout(mode).table(&columns, &listed.archives.iter().map(row).collect::<Vec<_>>())?;

    for ArchiveRule { pattern, destination, every_seconds, .. } in &listed.rules {
        let Some(destination) = destination else { continue };
        let Ok(Some(set)) = DatabaseSet::parse(pattern) else {
            note(format_args!(
                "note: the next database named {pattern} is archived to {destination}"
            ));
            continue;
        };
        let of = if set.is_all() { String::new() } else { format!(" of {set}") };
        let names = Vec::from_iter(listed.exceptions().filter(|it| set.includes(it))).join(", ");
        let except = if names.is_empty() { names } else { format!(", except {names}") };
        let every = Some(*every_seconds).filter(|seconds| *seconds > 1);
        let every = every.map(|it| format!(" every {}", show_duration(it))).unwrap_or_default();
        note(format_args!(
            "note: each new database{of} is archived to {destination}{every}{except}"
        ));
    }
    print_own_intervals(&listed);
    for (bucket, requests) in &listed.requests {
        note(format_args!("note: s3://{bucket}: {}", describe_requests(requests)));
    }
    if let Some(failing) = listed.archives.iter().find(|it| it.error.is_some()) {
        let error = failing.error.as_deref().unwrap_or_default();
        bail!("the archive of {} fails: {error}", failing.database);
    }

    let has_database = listed.archives.iter().any(|it| it.database != SYSTEM && !it.is_dropped);
    let covers_all =
        listed.rule_of(&DatabaseSet::all()).is_some() && listed.exceptions().next().is_none();
    if is_strict && !has_database && !covers_all {
        bail!("no database is archived: see `quire archive on --all DESTINATION`");
    }

    let warnings: Vec<String> = listed.archives.iter().filter_map(ArchiveStatus::warning).collect();
    for warning in warnings.iter().take(WARNINGS_MAX) {
        note(format_args!("warning: {warning}"));
    }
    if is_strict && !warnings.is_empty() {
        bail!("archives with a warning: {}", warnings.len());
    }
    Ok(())
}

/// Names the archives with another interval than their rule has, or than the default.
fn print_own_intervals(listed: &ArchiveList) {
    let mut names_by_seconds: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for status in listed.archives.iter().filter(|it| !it.is_dropped && it.database != SYSTEM) {
        let of_rule = listed.rule_for_name(&status.database).map_or(1, |it| it.every_seconds);
        if status.every_seconds != of_rule {
            names_by_seconds.entry(status.every_seconds).or_default().push(status.database.clone());
        }
    }
    for (seconds, names) in names_by_seconds {
        note(format_args!(
            "note: archived every {}: {}",
            show_duration(seconds),
            join_truncated(&names)
        ));
    }
}

/// Describes the requests to a bucket, extrapolated to a day. A new leader's first minutes would
/// make that far too high, because it then lists and checks each archive.
fn describe_requests(requests: &RequestCounts) -> String {
    const DAY_SECONDS: u64 = 86_400;
    const START_SECONDS: u64 = 600;
    let RequestCounts { seconds, writes, listings, reads, removals } = *requests;
    if seconds < START_SECONDS {
        return format!(
            "{writes} writes, {listings} listings, {reads} reads and {removals} removals so far. \
             The estimate for a day needs {}",
            show_duration(START_SECONDS)
        );
    }

    let a_day = |count: u64| count * DAY_SECONDS / seconds;
    let counted = show_duration(seconds / 60 * 60);
    format!(
        "a day has {} writes, {} listings, {} reads and {} removals, at the leader's rate of the \
         last {counted}",
        a_day(writes),
        a_day(listings),
        a_day(reads),
        a_day(removals)
    )
}

/// After a change of keys: waits until each archive has a backup for them, at most for the time
/// limit of a request. The keys are set in any case, so a timeout is only a warning.
pub(crate) async fn wait_for_new_keys(api: &Api) {
    let deadline = Instant::now() + api.timeout;
    let advice = "`quire archive verify --all --identity KEY` shows what a key can restore";
    loop {
        let listed = match ArchiveList::get(api, None).await {
            Ok(listed) => listed,
            Err(error) => {
                return note(format_args!("warning: cannot see the archives ({error}): {advice}"));
            }
        };
        let mut waiting = Vec::from_iter(&listed.archives);
        waiting.retain(|it| !it.is_dropped && !it.has_current_keys);
        let Some(first) = waiting.first() else { return };

        if waiting.iter().all(|it| it.error.is_some()) || Instant::now() >= deadline {
            return note(format_args!(
                "warning: {} archives have no backup for the new keys yet, first that of {}: {advice}",
                waiting.len(),
                first.database
            ));
        }
        tokio::time::sleep(listed.pause()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_is_estimated_only_after_the_start() {
        let after = |seconds| {
            describe_requests(&RequestCounts {
                seconds,
                writes: 10,
                listings: 2,
                reads: 1,
                removals: 0,
            })
        };
        assert!(after(15).starts_with("10 writes, 2 listings, 1 reads and 0 removals so far"));
        assert!(after(3600).starts_with("a day has 240 writes, 48 listings, 24 reads and 0 rem"));
    }
}
