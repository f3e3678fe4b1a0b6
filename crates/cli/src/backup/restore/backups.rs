//! The survey of backups: one file, or a directory with a directory for each database.

mod choice;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use futures::{StreamExt as _, stream};

use quire_backup::encryption::Identities;
use quire_backup::history::{Survey, show_time};
use quire_backup::{BackupReader, Header, Place, listing};
use quire_base::DatabaseName;

use super::Request;
use super::doubts::{Doubt, Kind};
use super::source::{Saved, Source, Unsaved};
use crate::backup::backups::{LAYOUT, names_file};
use crate::backup::identity::Identity;
use crate::backup::room::AT_ONCE;
use crate::data::sets::some_of;
use choice::{Asked, Candidates};

/// Finds the file that the command names, or the database's newest backup in that directory.
pub(super) async fn one(
    request: &Request<'_>,
    name: &DatabaseName,
    keys: &Identities,
) -> Result<Source> {
    let text = request.place.unwrap_or_default();
    let place = Place::parse(text).await?;
    // The key of a bucket may be valid only below the prefix. So the listing comes first there.
    let is_local = matches!(place, Place::Local(_));
    if names_file(text) || is_local && place.size().await?.is_some() {
        return read_file(request, name, place, keys).await;
    }

    let found = match Candidates::find(&place, name.clone()).await {
        Ok(Some(found)) => found,
        _ if place.size().await.is_ok_and(|size| size.is_some()) => {
            return read_file(request, name, place, keys).await;
        }
        Ok(None) => bail!(
            "there is no backup of {name} in {place}: {LAYOUT}, or a backup's file to restore it \
             under another name; a continuous archive needs --as-of"
        ),
        Err(error) => return Err(error),
    };
    let mut source = choose(request, &place, vec![found]).await?;
    if let Ok(survey) = Survey::read_one(&place, name.as_str(), &[]).await {
        source.doubts.extend(doubt_about_archives(&place, &survey, |_| true));
    }
    Ok(source)
}

async fn read_file(
    request: &Request<'_>,
    name: &DatabaseName,
    file: Place,
    keys: &Identities,
) -> Result<Source> {
    let reader = BackupReader::open_with(&file, keys).await?;
    let header @ Header { cluster, cluster_name, database, .. } = reader.header();
    if let Some((asked, of)) = request.args.from_cluster.as_ref().zip(cluster.as_ref()) {
        let is_asked = of == asked || cluster_name.as_ref() == Some(asked);
        ensure!(is_asked, "{file} is a backup of the cluster {of}, not of {asked}");
    }

    let mut doubts = Vec::new();
    if request.args.into.is_none() && database != name.as_str() {
        let text = format!("{file} is a backup of the database {database:?}");
        doubts.push(Doubt::new(Kind::Remark, text));
    }
    Ok(Source {
        cluster: cluster.clone().unwrap_or_default(),
        cluster_name: cluster_name.clone(),
        saved: vec![Saved::of_backup(request.target_of(name), file, header, reader.is_encrypted())],
        doubts,
        ..Source::default()
    })
}

/// Finds the newest backup of each database. Fails if the operator must choose a cluster first.
pub(super) async fn several(request: &Request<'_>) -> Result<Source> {
    let place = Place::parse(request.place.unwrap_or_default()).await?;
    let mut names = listing::databases(&place).await?;
    names.retain(|name| request.covers(name.as_str()));
    let searches = stream::iter(names.clone()).map(|name| Candidates::find(&place, name));
    let results: Vec<_> = searches.buffered(AT_ONCE).collect().await;

    let mut found = Vec::new();
    let mut unlisted = Vec::new();
    for (name, result) in names.into_iter().zip(results) {
        match result {
            Ok(candidates) => found.extend(candidates),
            Err(error) => unlisted.push(Doubt::about(name, Kind::Lacking, format!("{error:#}"))),
        }
    }
    if found.is_empty() {
        let of = request.set().filter(|it| !it.is_all()).map(|it| format!(" of {it}"));
        return Err(match unlisted.first() {
            Some(doubt) => anyhow!("{doubt}"),
            None => anyhow!(
                "there are no backups{} in {place}: {LAYOUT}; a continuous archive needs --as-of",
                of.unwrap_or_default()
            ),
        });
    }

    let mut source = choose(request, &place, found).await?;
    if let Place::Local(path) = &place {
        unlisted.extend(find_emptied(request, path)?);
    }
    source.unsaved.extend(unlisted.into_iter().map(Unsaved::of));
    // The backups do not depend on the archives, so a fault there must not keep them away.
    if let Ok(survey) = Survey::read(&place, None).await {
        source.doubts.extend(doubt_about_archives(&place, &survey, |name| request.covers(name)));
        add_without_backup(request, &mut source, &survey);
    }
    Ok(source)
}

async fn choose(request: &Request<'_>, place: &Place, found: Vec<Candidates>) -> Result<Source> {
    let cluster = request.args.from_cluster.as_deref();
    let own = match cluster {
        Some(_) => Identity::read(&request.args.cluster.api()).await.ok(),
        None => None,
    };
    choice::choose(request, place, found, Asked { cluster, own: own.as_ref() })
}

/// Finds the databases of which only an empty directory is left, or a link to a missing one.
fn find_emptied(request: &Request<'_>, backups: &Path) -> Result<Vec<Doubt>> {
    let mut doubts = Vec::new();
    for entry in backups.read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        let is_empty = path.read_dir().is_ok_and(|mut files| files.next().is_none());
        if request.covers(&name) && (is_empty || path.is_symlink() && !path.exists()) {
            let text = format!("{} has no backup: remove it if you expect none", path.display());
            doubts.push(Doubt::about(name, Kind::Lacking, text));
        }
    }
    Ok(doubts)
}

/// The archives in a place list all databases of their cluster. Adds each one without a backup.
fn add_without_backup(request: &Request<'_>, source: &mut Source, survey: &Survey) {
    let Some(facts) = survey.facts.get(&source.cluster) else { return };
    let saved = source.saved.iter().map(|it| it.name.to_string());
    let settled: BTreeSet<String> =
        saved.chain(source.unsaved.iter().map(|it| it.doubt.about.clone())).collect();

    for known in facts.databases.iter().filter(|it| it.until_ms.is_none()) {
        let name = &known.name;
        if !request.covers(name) || settled.contains(name) {
            continue;
        }
        let (kind, text) = if facts.archived.contains_key(&known.id) {
            (Kind::Lacking, "it has no backup, but an archive: use `--as-of latest`")
        } else if known.is_empty {
            (Kind::NotKept, "it is not restored, because it was never written")
        } else {
            (Kind::Unarchived, "this place has no file of it (--allow-unarchived accepts that)")
        };
        let doubt = Doubt::about(name, kind, text);
        source.unsaved.push(Unsaved { id: Some(known.id), doubt, may_stay: !known.is_empty });
    }
}

/// Names the continuous archives beside the backups. They usually have later commits.
fn doubt_about_archives(
    place: &Place,
    survey: &Survey,
    is_wanted: impl Fn(&str) -> bool,
) -> Option<Doubt> {
    let end_ms = survey.lines.iter().map(|line| line.end_ms()).max()?;
    let living = survey.lines.iter().filter(|line| !line.is_dropped()).map(|line| line.database());
    let names: BTreeSet<&str> = living.filter(|it| is_wanted(it)).collect();
    let names: Vec<String> = names.into_iter().map(str::to_owned).collect();

    let text = format!(
        "this takes the backups, but {place} also has continuous archives of {}, up to {}: add \
         `--as-of latest` to restore those",
        some_of(&names),
        show_time(end_ms)
    );
    (!names.is_empty()).then(|| Doubt::new(Kind::Surprise, text))
}
