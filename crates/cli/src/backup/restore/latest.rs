//! Chooses between the archives and the backups of one destination. Scheduled backups can continue
//! while an archive is off or fails, and an archive usually has the commits since the last backup.
//!
//! A missing database gets the later of the two. But a named file, time or version, `--into`, and
//! the replacement of a live database use exactly what the command names: they may be a rollback.
//!
//! *Invariant*: only ids, versions and positions in the log say which state is later, never a clock.

use anyhow::{Context as _, Result};

use quire_backup::encryption::Identities;
use quire_backup::history::{ArchiveSurvey, AsOf, DatabaseOrigin, Timeline};
use quire_backup::listing::{self, ListedBackup};
use quire_backup::{Header, StoragePath};
use quire_base::DatabaseName;

use super::archives::PriorChoice;
use super::diagnostics::{Diagnostic, DiagnosticKind};
use super::running::{read_identity, written_names};
use super::source::{RestoreSource, SavedFiles, SavedVersion};
use super::{RestoreExtent, RestoreRequest, archives, backups};

pub(super) async fn survey(
    request: &RestoreRequest<'_>,
    keys: &Identities,
) -> Result<RestoreSource> {
    match (request.args.past.as_of, &request.extent) {
        (Some(AsOf::Latest), RestoreExtent::One(name)) => {
            one_from_archive(request, name, keys).await
        }
        (Some(as_of), RestoreExtent::One(name)) => {
            archives::one(request, name, as_of, PriorChoice::default(), keys).await
        }
        (Some(as_of), _) => archives::several(request, as_of, None, keys).await,
        (None, RestoreExtent::One(name)) => one_from_backups(request, name, keys).await,
        (None, _) => several_from_backups(request, keys).await,
    }
}

/// False if the operator may want an earlier state of the database `name` of `cluster`.
async fn wants_latest(
    request: &RestoreRequest<'_>,
    cluster: &str,
    name: &DatabaseName,
) -> Result<bool> {
    let args = request.args;
    if args.into.is_some() || !args.replace {
        return Ok(args.into.is_none());
    }
    let is_own = read_identity(&args.cluster.api()).await?.continues(cluster);
    Ok(!is_own || !written_names(request).await?.contains(name.as_str()))
}

/// True when `timeline` has a later state of the name than `backup` has.
fn is_ahead_of(timeline: &Timeline, backup: &Header) -> bool {
    let Some((cluster, id)) = backup.cluster.as_deref().zip(backup.database_id) else {
        return false;
    };
    if timeline.cluster() != cluster {
        return timeline.is_derived_from(cluster);
    }
    if timeline.id() == id {
        return timeline.last_version() > backup.version;
    }
    let is_later = match timeline.end_index().zip(backup.log_index) {
        Some((of_timeline, of_backup)) => of_timeline > of_backup,
        None => timeline.id() > id,
    };
    is_later && timeline.database() == backup.database && timeline.last_version() > 0
}

/// True when no archive of its name is ahead of `backup`, or still archives its database.
fn supersedes_archives(backup: &Header, survey: &ArchiveSurvey) -> bool {
    let is_superseded = |timeline: &Timeline| {
        let goes_on = Some(timeline.id()) == backup.database_id && timeline.why_stale().is_none();
        Some(timeline.cluster()) == backup.cluster.as_deref()
            && !(goes_on || timeline.is_fork() || is_ahead_of(timeline, backup))
    };
    let manifest = backup.cluster.as_ref().and_then(|cluster| survey.manifests.get(cluster));
    let is_outdated = manifest.zip(backup.database_id).is_some_and(|(manifest, id)| {
        let mut holders = manifest.databases.iter().filter(|it| it.name == backup.database);
        manifest.archived.get(&id).is_some_and(|version| *version > backup.version)
            || holders.any(|it| it.id > id && it.until_ms.is_none() && !it.is_empty)
    });
    survey.timelines.iter().all(is_superseded)
        && survey.unreadable_directories.is_empty()
        && !is_outdated
}

async fn one_from_archive(
    request: &RestoreRequest<'_>,
    name: &DatabaseName,
    keys: &Identities,
) -> Result<RestoreSource> {
    let from_archive = || archives::one(request, name, AsOf::Latest, PriorChoice::default(), keys);
    let Some(destination) = request.destination.filter(|_| request.args.past.line.is_empty())
    else {
        return from_archive().await;
    };
    let destination = StoragePath::parse(destination).await?;
    // A backup that cannot be read never stops the restore of an archive.
    let found = listing::survey(&destination, name).await.unwrap_or_default();
    if let Some(ListedBackup { header: Ok(newest), .. }) = found.last()
        && supersedes_archives(
            newest,
            &ArchiveSurvey::read_one(&destination, name.as_str(), &[]).await?,
        )
        && wants_latest(request, newest.cluster_or_unnamed(), name).await?
    {
        return backups::one(request, name, keys).await;
    }

    let mut source = from_archive().await?;
    let Some(timeline) = source.saved.first().and_then(SavedVersion::timeline).cloned() else {
        return Ok(source);
    };
    let readable = || found.iter().filter_map(|it| Some((&it.backup, it.header.as_ref().ok()?)));
    if let Some((backup, _)) = readable().rfind(|it| backups::may_succeed(it.0, it.1, &timeline)) {
        let text = format!("another cluster has made the later backup {}", backup.file);
        source.diagnostics.push(Diagnostic::new(DiagnosticKind::LaterBackup, text));
    }

    let later = readable().filter(|(_, header)| timeline.is_continued_by(header));
    if let Some((backup, header)) = later.max_by_key(|(_, header)| header.version) {
        if wants_latest(request, timeline.cluster(), name).await? {
            source.saved = vec![SavedVersion::of_listed(name.clone(), backup, header)];
        } else {
            let text = format!("the backup {} is later than the archive", backup.file);
            source.diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
        }
    }
    Ok(source)
}

async fn one_from_backups(
    request: &RestoreRequest<'_>,
    name: &DatabaseName,
    keys: &Identities,
) -> Result<RestoreSource> {
    let source = backups::one(request, name, keys).await?;
    let Some(SavedFiles::Backup { header, .. }) = source.saved.first().map(|it| &it.files) else {
        return Ok(source);
    };
    if source.is_chosen {
        return Ok(source);
    }

    let destination = StoragePath::parse(request.destination.unwrap_or_default()).await?;
    // The credentials for a bucket may not allow reading the archives.
    let survey =
        ArchiveSurvey::read_one(&destination, name.as_str(), &[]).await.unwrap_or_default();
    let cluster = successor_of(request, &survey, header.cluster_or_unnamed());
    if !survey
        .timelines
        .iter()
        .any(|timeline| timeline.cluster() == cluster && is_ahead_of(timeline, header))
        || !wants_latest(request, cluster, name).await?
    {
        return Ok(source);
    }
    let timeline = continuation(&survey, cluster, header).map(|it| &it.name);
    let settled = PriorChoice { cluster: Some(cluster), timeline };
    archives::one(request, name, AsOf::Latest, settled, keys).await.context(
        "the archive has later commits than the backups: choose with --as-of, or name the file of \
         a backup",
    )
}

/// Returns the timeline that continues `backup`, unless a client has written another database of
/// its name since. An empty one does not count: any client can create it after a drop.
fn continuation<'a>(
    survey: &'a ArchiveSurvey,
    cluster: &str,
    backup: &Header,
) -> Option<&'a Timeline> {
    let written =
        survey.timelines.iter().filter(|it| it.cluster() == cluster && it.last_version() > 0);
    let last = written.max_by_key(|it| (it.id(), it.last_version()))?;
    let is_same =
        backup.cluster.as_deref() == Some(cluster) && backup.database_id == Some(last.id());
    let goes_on = is_same || last.origin().is_some_and(DatabaseOrigin::is_deliberate);
    (goes_on && is_ahead_of(last, backup) && last.is_unforked()).then_some(last)
}

async fn several_from_backups(
    request: &RestoreRequest<'_>,
    keys: &Identities,
) -> Result<RestoreSource> {
    let destination = StoragePath::parse(request.destination.unwrap_or_default()).await?;
    let mut source = backups::several(request, &destination).await?;
    let survey = ArchiveSurvey::read(&destination, None).await.unwrap_or_default();
    if request.args.allow_stale || survey.is_empty() {
        backups::add_without_backup(request, &mut source, &survey);
        return Ok(source);
    }

    let cluster = successor_of(request, &survey, &source.cluster);
    let is_own = read_identity(&request.args.cluster.api()).await?.continues(cluster);
    if !is_own && survey.timelines.iter().any(|timeline| timeline.cluster() == cluster) {
        return archives::several(request, AsOf::Latest, Some(cluster), keys).await.context(
            "the archives may have later commits than the backups: choose with --as-of, or give \
             --allow-stale to take only the backups",
        );
    }

    // Use a later archived version for databases that are missing here, or are of a predecessor.
    let written = written_names(request).await?;
    for saved in source.saved.iter_mut().filter(|it| !is_own || !written.contains(it.name.as_str()))
    {
        let is_later = |timeline: &&Timeline| {
            (Some(timeline.cluster()), Some(timeline.id())) == (saved.cluster.as_deref(), saved.id)
                && timeline.last_version() > saved.version
        };
        if let Some(timeline) =
            survey.timelines.iter().rfind(is_later).filter(|it| it.is_unforked())
        {
            *saved = archives::saved_of(&saved.name, timeline, timeline.last_version(), true, None);
        }
    }
    backups::add_without_backup(request, &mut source, &survey);
    Ok(source)
}

/// Returns the last cluster that has replaced `cluster`, unless `--from-cluster` names that.
fn successor_of<'a>(
    request: &RestoreRequest<'_>,
    survey: &'a ArchiveSurvey,
    cluster: &'a str,
) -> &'a str {
    let is_meant = request.args.from_cluster.as_deref() == Some(cluster);
    if is_meant { cluster } else { survey.last_successor(cluster) }
}
