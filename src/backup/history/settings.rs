//! On the leader: turns archives and encryption on and off.
//!
//! *Invariant*: an archive begins only at a destination that the members share. A shorter retention
//! period needs no write to the destination, because it is how a full one is freed.

pub(crate) mod sets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::manifest::wait_until_written;
use super::waiting::{
    POLL_EVERY, archives_named, check_all, flush_all, list_archives, refuse, running, while_leading,
};
use crate::backup::schedule::{check_destination, test_destination};
use crate::member::archives::{self, Archive, ArchiveEdit, ArchiveSettings, ArchiveTarget};
use crate::member::{Failure, Member};
use quire_backup::encryption::Recipients;
use quire_backup::history::{ArchiveListing, Manifest, directory_of, mark, spans};
use quire_backup::owner::cluster_name;
use quire_backup::{StoragePath, destination};
use quire_base::{DatabaseId, DatabaseName, limits, millis};
use quire_cli::api::answers::ArchiveChange;

/// The allowed retention periods, in seconds: up to a hundred years.
const KEEP: std::ops::RangeInclusive<u64> = 1..=36_500 * 86_400;
const KEEP_DEFAULT_MS: u64 = 30 * 86_400_000;

/// The time between two segments, in seconds. The log must hold the commits meanwhile.
const EVERY: std::ops::RangeInclusive<u64> = 1..=3600;

/// The arguments of `quire archive on`.
pub(crate) struct ArchiveRequest {
    pub destination: String,
    /// The retention period. `None` leaves that of an existing archive unchanged.
    pub keep_seconds: Option<u64>,
    /// The interval between segments. `None` leaves it unchanged.
    pub every_seconds: Option<u64>,
    /// If true, a request that would remove history changes nothing, so the client can confirm.
    pub keeps_history: bool,
}

impl ArchiveRequest {
    /// Returns the edit that gives the interval to a name or a set.
    fn interval_for(&self, pattern: String) -> Option<ArchiveEdit> {
        Some(ArchiveEdit::PutInterval { pattern, every_ms: self.every_seconds? * 1000 })
    }
}

fn unchanged(kept_ms: u64) -> ArchiveChange {
    ArchiveChange { warning: None, kept_seconds: Some(kept_ms.div_ceil(1000)) }
}

/// An [`ArchiveRequest`] that is valid.
struct CheckedRequest {
    /// In the spelling that the cluster knows already, if it does.
    destination: String,
    keep_ms: Option<u64>,
}

impl CheckedRequest {
    async fn check(request: &ArchiveRequest, all: &[Archive]) -> Result<CheckedRequest, Failure> {
        let ArchiveRequest { destination: to, keep_seconds, .. } = request;
        check_destination(to)?;
        if keep_seconds.is_some_and(|seconds| !KEEP.contains(&seconds)) {
            return refuse("an archive keeps from one second to 100 years");
        }
        if request.every_seconds.is_some_and(|seconds| !EVERY.contains(&seconds)) {
            return refuse("an archive's interval is from one second to one hour");
        }
        let known: BTreeSet<&String> = all.iter().map(|it| &it.destination).collect();
        let texts = known.iter().map(|it| it.to_string()).collect();
        let same = destination::find_same(to, texts).await;
        let found = known.into_iter().zip(same).find(|(_, is_same)| *is_same);
        let destination =
            found.map_or_else(|| destination::normalize(to), |(known, _)| known.clone());
        Ok(CheckedRequest { destination, keep_ms: keep_seconds.map(|seconds| seconds * 1000) })
    }

    /// `kept_ms` is the current retention period, which applies without `--keep`.
    fn target(&self, kept_ms: Option<u64>) -> ArchiveTarget {
        let keep_ms = self.keep_ms.or(kept_ms).unwrap_or(KEEP_DEFAULT_MS);
        ArchiveTarget { destination: self.destination.clone(), keep_ms }
    }

    /// Returns the last retention period of each database's archive at the destination. Without
    /// `--keep`, one that is turned on again must not get a shorter one.
    async fn earlier_retentions(
        &self,
        member: &Member,
    ) -> Result<BTreeMap<DatabaseId, u64>, Failure> {
        if self.keep_ms.is_some() {
            return Ok(BTreeMap::new());
        }
        self.stored_retentions(member).await
    }

    async fn stored_retentions(
        &self,
        member: &Member,
    ) -> Result<BTreeMap<DatabaseId, u64>, Failure> {
        let mut times = BTreeMap::new();
        let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
        let read = async {
            Manifest::read_all(&StoragePath::parse(&self.destination).await?, &cluster).await
        };
        let stored = read.await.or_else(|error| refuse(format!("{error:#}")))?;
        for known in stored.iter().flat_map(|it| &it.databases) {
            let longest_ms = times.entry(known.id).or_insert(0);
            *longest_ms = known.keep_ms.unwrap_or(0).max(*longest_ms);
        }

        // A database that has replaced another while the archive was off inherits its retention.
        let catalog = member.catalog();
        for known in stored.iter().flat_map(|it| it.databases.iter().rev()) {
            if catalog.by_id(known.id).is_none()
                && let Ok(name) = DatabaseName::new(&known.name)
                && let Some(next) = catalog.by_name(&name)
                && times.get(&next.id()).is_none_or(|ms| *ms == 0)
            {
                times.insert(next.id(), known.keep_ms.unwrap_or(0));
            }
        }
        Ok(times)
    }

    /// Returns the edit that extends the retention of `_quire` to that of the archives here that
    /// are off. Their files have stayed, and restoring them needs the users and settings of their
    /// time. `is_new` is true for the databases that are being turned on, which do not count.
    async fn extend_system_retention(
        &self,
        member: &Member,
        is_new: impl Fn(&DatabaseName) -> bool,
    ) -> Option<ArchiveEdit> {
        let times = self.stored_retentions(member).await.ok()?;
        let catalog = member.catalog();
        let system = catalog.by_name(&DatabaseName::system())?;
        let is_other =
            |id| id != system.id() && catalog.by_id(id).is_some_and(|it| !is_new(&it.name()));

        let keep_ms = times.into_iter().filter(|(it, _)| is_other(*it)).map(|(_, ms)| ms).max()?;
        let target = ArchiveTarget { destination: self.destination.clone(), keep_ms };
        Some(ArchiveEdit::Put { id: system.id(), database: system.name().to_string(), target })
    }

    /// Returns the longest retention period of `archives` here, if this request shortens it.
    fn shortened_ms<'a>(&self, archives: impl Iterator<Item = &'a Archive>) -> Option<u64> {
        let here = archives.filter(|it| it.destination == self.destination);
        let longest_ms = here.map(|it| it.keep_ms).max()?;
        (self.keep_ms? < longest_ms).then_some(longest_ms)
    }

    /// Returns the age of the files that the database `id` has left at the destination, if that is
    /// above `keep_ms`. They have stayed since its archive was turned off, and would expire now.
    async fn age_of_old_files(
        &self,
        member: &Member,
        id: DatabaseId,
        keep_ms: u64,
    ) -> Result<Option<u64>, Failure> {
        let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
        let list = async {
            let destination = StoragePath::parse(&self.destination).await?;
            ArchiveListing::list(directory_of(&destination, &cluster, id)).await
        };
        let timelines = list.await.or_else(|error| refuse(format!("{error:#}")))?.timelines();
        let oldest_ms = timelines.iter().flat_map(spans).map(|span| span.first_ms).min();
        let now_ms = millis(member.env().clock.unix());
        Ok(oldest_ms.map(|ms| now_ms.saturating_sub(ms)).filter(|age_ms| *age_ms > keep_ms))
    }

    /// Returns the edits that give the retention period to those of `archives` at this destination.
    fn change_retentions<'a>(
        &self,
        archives: impl Iterator<Item = &'a Archive>,
    ) -> Vec<ArchiveEdit> {
        let Some(keep_ms) = self.keep_ms else { return Vec::new() };
        let mut edits = Vec::new();
        let mut is_shorter = false;
        for archive in archives.filter(|it| it.destination == self.destination) {
            is_shorter |= keep_ms < archive.keep_ms;
            if archive.keep_ms != keep_ms && !archive.is_system() {
                let database = archive.database.clone();
                edits.push(ArchiveEdit::Put {
                    id: archive.id,
                    database,
                    target: self.target(None),
                });
            }
        }
        if is_shorter {
            edits.push(ArchiveEdit::ShortenSystem { destination: self.destination.clone() });
        }
        edits
    }

    /// Fails unless the members can use the destination, and see each other's files there. Writes
    /// its marker file, and checks those of `archives` that are on there. If the marker was
    /// missing, returns the edit that restarts them.
    async fn prepare(
        &self,
        member: &Arc<Member>,
        mut archives: Vec<&Archive>,
    ) -> Result<Option<ArchiveEdit>, Failure> {
        test_destination(member, &self.destination).await?;
        let marked = async { mark(&StoragePath::parse(&self.destination).await?).await };
        let is_new = marked.await.or_else(|error| refuse(format!("{error:#}")))?;
        if is_new {
            return Ok(Some(ArchiveEdit::BeginAgain { destination: self.destination.clone() }));
        }

        // The command will report that these have a backup, and the last check may be an hour old.
        archives.retain(|it| it.destination == self.destination);
        check_all(member, &archives).await?;
        Ok(None)
    }
}

/// Returns a warning if a member could not be asked whether it sees the destination.
async fn warn_of_members(member: &Member) -> Option<String> {
    let (id, _) = member.releases().await.into_iter().find(|(_, release)| release.is_none())?;
    Some(format!(
        "node {id} does not answer, so it may not see the destination: repeat this command when it \
         is back"
    ))
}

fn exists(member: &Member, archive: &Archive) -> bool {
    member.catalog().by_id(archive.id).is_some()
}

/// Begins the archive of one database, or changes its retention period.
pub(crate) async fn turn_on(
    member: &Arc<Member>,
    name: &DatabaseName,
    request: &ArchiveRequest,
) -> Result<ArchiveChange, Failure> {
    let all = list_archives(member).await?;
    let setting = CheckedRequest::check(request, &all).await?;
    let id = member.existing(name).await?.id();
    // The databases that this one has replaced are part of its history.
    let has_name = |it: &&Archive| it.database == name.as_str();
    let is_on = is_on_at(&all, id, &setting.destination)?;

    let off = archives::list_off(member).await?;
    let resumed = off.iter().filter(|it| it.id == id);
    let shortened_ms = setting.shortened_ms(all.iter().filter(has_name).chain(resumed));
    if request.keeps_history
        && let Some(kept_ms) = shortened_ms
    {
        return Ok(unchanged(kept_ms));
    }
    let only_shortens = is_on && shortened_ms.is_some();
    let needed = all.iter().filter(|it| it.id == id || it.is_system()).collect();
    let restart = if only_shortens { None } else { setting.prepare(member, needed).await? };

    // Without `--keep`, use the retention of a rule for this destination, but no less than before.
    let rules = archives::rules(member).await?;
    let mut targets = rules.target_of(name.as_str()).into_iter().chain(rules.targets());
    let of_rule = targets.find(|it| it.destination == setting.destination);
    let mut target = setting.target(of_rule.map(|it| it.keep_ms));
    if let Some(earlier_ms) = setting.earlier_retentions(member).await?.get(&id) {
        target.keep_ms = target.keep_ms.max(*earlier_ms);
    }
    if request.keeps_history
        && !is_on
        && let Some(age_ms) = setting.age_of_old_files(member, id, target.keep_ms).await?
    {
        return Ok(unchanged(age_ms));
    }

    let mut edits = Vec::from_iter(restart);
    if all.iter().all(|it| it.destination != setting.destination) {
        edits.extend(setting.extend_system_retention(member, |it| it == name).await);
    }

    let mut settings = ArchiveSettings::lock(member).await?;
    // Another request may have come first.
    if !is_on_at(&settings.archives, id, &setting.destination)? {
        check_archive_limit(member, &settings, name)?;
        edits.push(ArchiveEdit::Put { id, database: name.to_string(), target });
        edits.push(ArchiveEdit::RemoveRule { pattern: name.to_string() });
    }
    edits.extend(setting.change_retentions(settings.archives.iter().filter(has_name)));
    edits.extend(request.interval_for(name.to_string()));
    settings.edit(edits).await?;
    drop(settings);
    Ok(ArchiveChange { warning: warn_of_members(member).await, ..ArchiveChange::default() })
}

/// True when the database `id` has an archive at `destination`. Fails if it has one elsewhere.
fn is_on_at(all: &[Archive], id: DatabaseId, destination: &str) -> Result<bool, Failure> {
    match all.iter().find(|it| it.id == id) {
        Some(Archive { database, destination: other, .. }) if other != destination => {
            refuse(format!("{database} is archived to {other}: turn that off first"))
        }
        own => Ok(own.is_some()),
    }
}

/// Limits the archives that are turned on one by one. Those of dropped databases expire by
/// themselves, and `limits.databases` limits those of a rule.
fn check_archive_limit(
    member: &Member,
    settings: &ArchiveSettings<'_>,
    name: &DatabaseName,
) -> Result<(), Failure> {
    if settings.rules.targets().next().is_some() {
        return Ok(());
    }
    let own = settings.archives.iter().filter(|it| !it.is_system() && exists(member, it));
    if own.count() < limits::ARCHIVES_MAX {
        return Ok(());
    }
    refuse(format!(
        "there are too many archives to add one for {name}: use `quire archive on --all`, or a set"
    ))
}

/// Ends the archive of one database. The files stay. If the rule of a set covers the name, it gets
/// an exception. Returns a warning if the files may lack the last commits.
pub(crate) async fn turn_off(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<Option<String>, Failure> {
    let is_waiting = archives::rules(member).await?.single_names().any(|it| it == name.as_str());
    let on = match archives_named(member, name).await {
        Err(Failure::Refused(_)) if is_waiting => Vec::new(),
        on => on?,
    };
    let flushed = flush_all(member, &on).await;

    let mut settings = ArchiveSettings::lock(member).await?;
    if is_waiting {
        settings.edit(vec![ArchiveEdit::RemoveRule { pattern: name.to_string() }]).await?;
    }
    let mut ended = settings.archives.clone();
    ended.retain(|it| it.database == name.as_str());
    let mut edits = Vec::new();
    if settings.rules.target_of(name.as_str()).is_some() {
        edits.push(ArchiveEdit::PutRule { pattern: name.to_string(), target: None });
    }
    edits.extend(ended.iter().map(ArchiveEdit::turn_off));
    settings.edit(edits).await?;
    drop(settings);

    let lack = flushed.err().map(|why| format!("the archive may lack the last commits: {why}"));
    Ok(finish_ending(member, &ended, Vec::from_iter(lack)).await)
}

/// Waits until the archives have stopped, and the manifests record that. Returns `warnings`, with a
/// further one about each destination whose manifest does not.
async fn finish_ending(
    member: &Member,
    ended: &[Archive],
    mut warnings: Vec<String>,
) -> Option<String> {
    wait_until_stopped(member, ended).await;
    let is_recorded = |destination: &str, manifest: &Manifest| {
        let mut here = ended.iter().filter(|it| it.destination == destination);
        here.all(|it| !manifest.archived.contains_key(&it.id))
    };

    for destination in wait_until_written(member, ended, is_recorded).await {
        warnings.push(format!(
            "{destination} cannot be told that the archive is off, so a restore from there may \
             take its old data as current"
        ));
    }
    (!warnings.is_empty()).then(|| warnings.join("; "))
}

/// Waits until the archivers have stopped. The next `turn_on` must find no file that is newer than
/// itself.
async fn wait_until_stopped(member: &Member, ended: &[Archive]) {
    let stopped = async {
        while ended.iter().any(|archive| running(member, archive).is_some()) {
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    };
    // The end of the term stops them too.
    let _ = while_leading(member, stopped).await;
}

/// Sets the public keys of all schedules and archives. No keys turn encryption off.
pub(crate) async fn encrypt(member: &Arc<Member>, keys: &[String]) -> Result<(), Failure> {
    Recipients::parse(keys).or_else(|error| refuse(error.to_string()))?;
    member.confirm_by_quorum().await?;
    archives::set_recipients(member, keys).await
}
