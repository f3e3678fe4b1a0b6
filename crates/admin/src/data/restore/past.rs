//! `quire restore --as-of`: restores from a continuous archive.
//!
//! *Invariant*: a version reaches the cluster only after it was rebuilt whole, and has matched its digest.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};

use quire_backup::Place;
use quire_backup::encryption::Identities;
use quire_backup::history::{self, AsOf, Line, Rebuilt};
use quire_base::DatabaseName;
use quire_client::Client;
use quire_client::side_files::check_none_beside;
use quire_disk::directory_of;

use super::RestoreArgs;
use crate::data::erasures::Erasures;
use crate::data::history::past::{Source, describe};
use crate::data::history::settings;
use crate::data::keys::persist;
use crate::data::upload::UNCHANGED;
use crate::process::{note, say, unless_interrupted};

/// Bytes that are sent at a time. Each page size divides it.
const PIECE_BYTES: u64 = 4 << 20;

pub(super) async fn restore_one(
    args: &RestoreArgs,
    name: &str,
    place: Option<&str>,
    as_of: AsOf,
) -> Result<()> {
    let (name, keys) = (DatabaseName::new(name)?, args.past.identity.read()?);
    let (temporary, target) = (std::env::temp_dir(), args.into.as_ref().unwrap_or(&name));
    args.file.as_deref().map(check_none_beside).transpose()?;
    match &args.file {
        Some(path) => ensure!(
            path.symlink_metadata().is_err(),
            "{} exists: name another file",
            path.display()
        ),
        None => check_free(args, &args.cluster.client()?, [target]).await?,
    }
    let rebuilt = unless_interrupted(async {
        let source = Source::find(&args.cluster.api(), &name, place).await?;
        let directory = args.file.as_deref().map_or(temporary.as_path(), directory_of);
        source.rebuild((&name, args.only()), as_of, &keys, directory).await
    });
    let rebuilt = rebuilt.await?;
    match &args.file {
        Some(path) => save(rebuilt, path),
        None => import(args, &args.cluster.client()?, target, &rebuilt).await?.repeat().await,
    }
}

fn save(rebuilt: Rebuilt, path: &Path) -> Result<()> {
    let what = describe(&rebuilt);
    check_none_beside(path)?;
    persist(rebuilt.file, path).with_context(|| format!("cannot write {}", path.display()))?;
    say(format_args!("{}: restored {what}", path.display()));
    Ok(())
}

async fn check_free(
    args: &RestoreArgs,
    client: &Client,
    names: impl IntoIterator<Item = &DatabaseName>,
) -> Result<()> {
    let existing = client.databases().await?;
    match names
        .into_iter()
        .find(|name| !args.replace && existing.iter().any(|it| it == name.as_str()))
    {
        Some(name) => {
            let or = if args.which.one().is_some() { ", or --into with a free name" } else { "" };
            bail!("the database {name} exists: use --replace to replace it{or}{UNCHANGED}")
        }
        None => Ok(()),
    }
}

async fn import(
    args: &RestoreArgs,
    client: &Client,
    name: &DatabaseName,
    rebuilt: &Rebuilt,
) -> Result<Erasures> {
    let file = rebuilt.file.reopen()?;
    let next = async || {
        let mut pages = Vec::with_capacity(PIECE_BYTES as usize);
        Ok(((&file).take(PIECE_BYTES).read_to_end(&mut pages)? > 0).then(|| pages.into()))
    };
    let erasures =
        super::import(args, client, name, (rebuilt.page_size, rebuilt.pages, rebuilt.digest), next)
            .await?;
    say(format_args!("{name}: restored {}", describe(rebuilt)));
    Ok(erasures)
}

/// Returns what to restore of one line, with the name that it then had. `None` if its database did
/// not exist.
async fn target_in(line: &Line, as_of: AsOf, keys: &Identities) -> Result<Option<(String, AsOf)>> {
    let begins = history::spans(line).first().map_or(0, |span| span.first_ms);
    Ok(match as_of {
        AsOf::Time(ms) if ms < begins => None,
        AsOf::Time(ms) if ms < line.latest_ms() => {
            let choice =
                history::choose(std::slice::from_ref(line), line.database(), as_of, keys).await?;
            Some((choice.database.to_owned(), AsOf::Version(choice.version)))
        }
        _ if line.is_dropped() => None,
        _ => Some((line.database().to_owned(), AsOf::Latest)),
    })
}

/// Brings back each database of one cluster, and then its users and settings.
pub(super) async fn restore_cluster(args: &RestoreArgs, place: &str, as_of: AsOf) -> Result<()> {
    ensure!(
        !matches!(as_of, AsOf::Version(_)),
        "each database has its own versions: name a time, or latest"
    );
    let (client, keys, place) =
        (args.cluster.client()?, args.past.identity.read()?, Place::parse(place).await?);
    let mut lines = history::lines_of(&place, None).await?;
    lines.retain(|line| args.from_cluster.as_ref().is_none_or(|wanted| wanted == line.cluster()));
    let ends: BTreeMap<&str, u64> =
        lines.iter().map(|line| (line.cluster(), line.latest_ms())).collect();
    let ends: Vec<String> = ends
        .iter()
        .map(|(name, ms)| format!("{name} (until {})", history::show_time(*ms)))
        .collect();
    ensure!(!ends.is_empty(), "{place} has no archive of such a cluster");
    ensure!(
        ends.len() == 1,
        "{place} has archives of several clusters: give --from-cluster with one of {}",
        ends.join(", ")
    );

    // Of two lines with one name, the later one counts.
    let mut targets = BTreeMap::new();
    for line in &lines {
        if let Some((name, as_of)) = target_in(line, as_of, &keys).await? {
            targets.insert(DatabaseName::stored(&name)?, (line, as_of));
        }
    }
    let is_back = |line: &Line| {
        targets.iter().any(|(name, it)| name.as_str() == line.database() || it.0.name == line.name)
    };
    for line in lines.iter().filter(|line| !is_back(line)) {
        note(format_args!(
            "note: line {} of {} is left out: that database was dropped, replaced or not made yet",
            line.name,
            line.database()
        ));
    }
    let (source, temporary) = (Source::at(place), std::env::temp_dir());
    let rebuild = async |name: &DatabaseName, (line, as_of): (&Line, AsOf)| {
        let rebuilt = source.rebuild((name, Some(&line.name)), as_of, &keys, &temporary);
        unless_interrupted(rebuilt).await.with_context(|| name.to_string())
    };
    let system = DatabaseName::system();
    let system = rebuild(
        &system,
        targets.remove(&system).context("the archive has no users and settings of that time")?,
    )
    .await?;
    check_free(args, &client, targets.keys()).await?;
    let (mut restored, mut failures) = (Vec::new(), Vec::new());
    for (name, target) in targets {
        // One bad archive must not keep the others away.
        match async {
            import(args, &client, &name, &rebuild(&name, target).await?).await?.repeat().await
        }
        .await
        {
            Ok(()) => restored.push(name),
            Err(error)
                if super::is_interruption(&error)
                    || ["interrupted", "terminated"]
                        .contains(&&*error.root_cause().to_string()) =>
            {
                return Err(error);
            }
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    let settled =
        settings::restore(&args.cluster.api(), system.file.path(), &restored, !args.no_archives)
            .await;
    failures.extend(settled.err().map(|error| format!("{error:#}")));
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}
