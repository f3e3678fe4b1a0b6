//! The survey of backups: one file, or a directory with a directory for each database.

mod choice;
mod lists;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Result, anyhow, bail, ensure};
use futures::{StreamExt as _, stream};

use quire_backup::encryption::Identities;
use quire_backup::history::{ArchiveSurvey, Timeline};
use quire_backup::listing::Backup;
use quire_backup::{BackupReader, Header, StoragePath, listing};
use quire_base::{DatabaseId, DatabaseName};

use super::RestoreRequest;
use super::diagnostics::{Diagnostic, DiagnosticKind};
use super::source::{RestoreSource, SavedFiles, SavedVersion, UnsavedDatabase};
use crate::backup::backups::{LAYOUT, names_file};
use crate::backup::history::is_among;
use crate::backup::room::CONCURRENT_READS;
use choice::choose;
pub(super) use choice::{BackupCandidate, BackupCandidates};
pub(super) use lists::Inventories;

/// Finds the file that the command names, or the database's newest backup in that directory.
pub(super) async fn one(
    request: &RestoreRequest<'_>,
    name: &DatabaseName,
    keys: &Identities,
) -> Result<RestoreSource> {
    let text = request.destination.unwrap_or_default();
    let destination = StoragePath::parse(text).await?;
    // A bucket's credentials may allow only paths below the prefix, so try a listing first there.
    let is_local = matches!(destination, StoragePath::Local { .. });
    if names_file(text) || is_local && destination.size().await?.is_some() {
        return read_file(request, name, destination, keys).await;
    }

    let found = match BackupCandidates::find(&destination, name.clone()).await {
        Ok(Some(found)) => found,
        _ if destination.size().await.is_ok_and(|size| size.is_some()) => {
            return read_file(request, name, destination, keys).await;
        }
        Ok(None) => bail!(
            "there is no backup of {name} in {destination}: {LAYOUT}, or a backup's file to \
             restore it under another name; a continuous archive needs --as-of"
        ),
        Err(error) => return Err(error),
    };
    choose(request, &destination, vec![found], &Inventories::default()).await
}

async fn read_file(
    request: &RestoreRequest<'_>,
    name: &DatabaseName,
    file: StoragePath,
    keys: &Identities,
) -> Result<RestoreSource> {
    let reader = BackupReader::open(&file, keys).await?;
    let header @ Header { cluster, cluster_name, database, .. } = reader.header();
    if let Some((asked, of)) = request.args.from_cluster.as_ref().zip(cluster.as_ref()) {
        let is_asked = of == asked || cluster_name.as_ref() == Some(asked);
        ensure!(is_asked, "{file} is a backup of the cluster {of}, not of {asked}");
    }

    let mut diagnostics = Vec::new();
    if request.args.into.is_none() && database != name.as_str() {
        let text = format!("{file} is a backup of the database {database:?}");
        diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
    }
    Ok(RestoreSource {
        cluster: cluster.clone().unwrap_or_default(),
        cluster_name: cluster_name.clone(),
        saved: vec![SavedVersion::of_backup(
            request.target_of(name),
            file,
            header,
            reader.is_encrypted(),
        )],
        diagnostics,
        is_chosen: true,
        ..RestoreSource::default()
    })
}

/// Reads the headers under each name that the command covers. Also returns why some cannot be listed.
pub(super) async fn find_all(
    request: &RestoreRequest<'_>,
    destination: &StoragePath,
) -> Result<(Vec<BackupCandidates>, Vec<Diagnostic>)> {
    let mut names = listing::databases(destination).await?;
    names.retain(|name| request.covers(name.as_str()));
    let searches =
        stream::iter(names.clone()).map(|name| BackupCandidates::find(destination, name));
    let results: Vec<_> = searches.buffered(CONCURRENT_READS).collect().await;

    let mut found = Vec::new();
    let mut unlisted = Vec::new();
    for (name, result) in names.into_iter().zip(results) {
        match result {
            Ok(candidates) => found.extend(candidates),
            Err(error) => unlisted.push(Diagnostic::of_error(name, &error)),
        }
    }
    Ok((found, unlisted))
}

/// Returns the last backup of each database of `cluster`, under whichever name.
pub(super) fn newest_by_id<'a>(
    found: &'a [BackupCandidates],
    cluster: &str,
) -> BTreeMap<DatabaseId, (&'a BackupCandidates, &'a BackupCandidate)> {
    let mut all = Vec::new();
    for candidates in found {
        let is_own = |it: &&BackupCandidate| {
            it.header.cluster.as_deref() == Some(cluster)
                && it.header.database == candidates.name.as_str()
        };
        all.extend(candidates.all.iter().filter(is_own).map(|it| (candidates, it)));
    }
    all.sort_by_key(|(_, it)| (it.header.version, it.header.log_index, it.backup.taken));
    all.into_iter().filter_map(|it| Some((it.1.header.database_id?, it))).collect()
}

/// True when this is a later backup by a cluster that may have replaced that of `timeline`.
pub(super) fn may_succeed(backup: &Backup, header: &Header, timeline: &Timeline) -> bool {
    let has_same_name =
        header.cluster_name.as_deref().is_some_and(|it| timeline.cluster_name() == Some(it));
    let is_heir = header.restored_from.iter().any(|it| it.cluster == timeline.cluster());
    // Only clocks can order the files of two clusters.
    header.cluster.as_deref() != Some(timeline.cluster())
        && (has_same_name || (is_heir && header.cluster_name.is_none()))
        && header.database == timeline.database()
        && backup.taken > UNIX_EPOCH + Duration::from_millis(timeline.end_ms())
        && !timeline.ends_with(header.digest)
}

/// Finds the newest backup of each database. Fails if the operator must choose a cluster first.
pub(super) async fn several(
    request: &RestoreRequest<'_>,
    destination: &StoragePath,
) -> Result<RestoreSource> {
    let lists = Inventories::read(destination).await?;
    let (found, mut unlisted) = find_all(request, destination).await?;
    if found.is_empty() {
        let of = request.set().filter(|it| !it.is_all()).map(|it| format!(" of {it}"));
        return Err(match unlisted.first() {
            Some(diagnostic) => anyhow!("{diagnostic}"),
            None => anyhow!(
                "there are no backups{} in {destination}: {LAYOUT}; a continuous archive needs \
                 --as-of",
                of.unwrap_or_default()
            ),
        });
    }

    let mut source = choose(request, destination, found, &lists).await?;
    if let StoragePath::Local { path, .. } = destination {
        unlisted.extend(find_emptied(request, path)?);
    }
    source.unsaved.extend(unlisted.into_iter().map(UnsavedDatabase::of));

    // The inventories show which databases, or which later versions, have lost their backups.
    let headers = source.saved.iter().filter_map(|it| match &it.files {
        SavedFiles::Backup { header, .. } => Some((it.name.to_string(), header.clone())),
        SavedFiles::Timeline { .. } => None,
    });
    let holders = BTreeMap::from_iter(headers);
    lists.add_lacking(request, &mut source, |list, listed| {
        holders.get(&listed.name).is_some_and(|it| {
            it.cluster.as_ref() == Some(&list.inventory.cluster)
                && !list.inventory.is_later_than(it)
        })
    });
    source.listed_by_others = lists.of_others(&source.cluster);
    let last_list = lists.of(&source.cluster).next_back();
    for elsewhere in last_list.iter().flat_map(|it| &it.inventory.archived_to) {
        if !is_among(elsewhere, &[destination.to_string()]).await {
            let text = format!(
                "that cluster also archived to {elsewhere}, which may have later commits: \
                 restore from there with --as-of latest"
            );
            source.diagnostics.push(Diagnostic::new(DiagnosticKind::Info, text));
        }
    }
    // A predecessor's backup must not be used for a database whose own backups are lost.
    let failed = BTreeSet::from_iter(source.unsaved.iter().map(|it| it.diagnostic.about.clone()));
    source.saved.retain(|it| !failed.contains(it.name.as_str()));

    let is_all_gone = source.saved.is_empty() && source.unsaved.is_empty();
    if is_all_gone && source.diagnostics.iter().any(|it| it.kind == DiagnosticKind::LeftOut) {
        let text = "all were dropped before the last run of backups: restore each by its name";
        source.diagnostics.push(Diagnostic::about(
            "the databases",
            DiagnosticKind::Unrestorable,
            text,
        ));
    }
    Ok(source)
}

/// Finds the databases of which only an empty directory is left, or a link to a missing one.
fn find_emptied(request: &RestoreRequest<'_>, backups: &Path) -> Result<Vec<Diagnostic>> {
    let mut diagnostics = Vec::new();
    for entry in backups.read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        let is_empty = path.read_dir().is_ok_and(|mut files| files.next().is_none());
        if request.covers(&name) && (is_empty || path.is_symlink() && !path.exists()) {
            let text = format!("{} has no backup: remove it if you expect none", path.display());
            diagnostics.push(Diagnostic::about(name, DiagnosticKind::Unrestorable, text));
        }
    }
    Ok(diagnostics)
}

/// Reports each database of the cluster's manifest that has no backup.
pub(super) fn add_without_backup(
    request: &RestoreRequest<'_>,
    source: &mut RestoreSource,
    survey: &ArchiveSurvey,
) {
    let Some(manifest) = survey.manifests.get(&source.cluster) else { return };
    let saved = source.saved.iter().map(|it| it.name.to_string());
    let settled: BTreeSet<String> =
        saved.chain(source.unsaved.iter().map(|it| it.diagnostic.about.clone())).collect();

    for known in manifest.living() {
        let name = &known.name;
        if !request.covers(name) || settled.contains(name) {
            continue;
        }
        let (kind, text) = if manifest.archived.contains_key(&known.id) {
            (DiagnosticKind::Unrestorable, "it has no backup, but an archive: use `--as-of latest`")
        } else if known.is_empty {
            (DiagnosticKind::NothingToRestore, "it is not restored, because it was never written")
        } else {
            (
                DiagnosticKind::Unarchived,
                "this destination has no file of it (--allow-unarchived accepts that)",
            )
        };
        let diagnostic = Diagnostic::about(name, kind, text);
        source.unsaved.push(UnsavedDatabase {
            id: Some(known.id),
            may_stay: !known.is_empty,
            ..UnsavedDatabase::of(diagnostic)
        });
    }
}
