//! `quire restore`: imports backups.
//!
//! A database must always come back as it was. So the leader refuses only pages that do not match
//! the backup's digest. A fault that an import would refuse gives a warning.
//!
//! *Invariant*: a damaged backup changes nothing. An older backup is never used in its place.

mod choice;
mod past;

use std::path::PathBuf;

use anyhow::{Result, anyhow, ensure};
use bytes::Bytes;
use clap::Args;

use quire_backup::{BackupReader, Header, Place, archive};
use quire_base::DatabaseName;
use quire_client::{Client, ImportTarget};

use super::backup::{LAYOUT, Selection, cluster_name, names_file};
use super::upload::{UNCHANGED, upload};
use crate::data::database::{ClusterArgs, granted_on, look_up};
use crate::data::erasures::{Erasures, RepeatArgs};
use crate::data::history::past::PastArgs;
use crate::process::{CommandError, say, unless_interrupted};
use choice::Candidates;

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire restore [OPTIONS] <DATABASE|--all> <PLACE>\n       \
                            quire restore [OPTIONS] <DATABASE> [PLACE] --as-of <TIME|VERSION>")]
pub struct RestoreArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Replace a database that exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// Take the backups of this cluster, as `quire backup list --clusters` names it
    #[arg(long, value_name = "NAME")]
    from_cluster: Option<String>,
    /// Skip PRAGMA integrity_check, which only warns
    #[arg(long)]
    no_check: bool,
    #[command(flatten)]
    repeat: RepeatArgs,
    #[command(flatten)]
    past: PastArgs,
    /// Restore under this name
    #[arg(long, value_name = "NAME", value_parser = DatabaseName::new, conflicts_with = "all")]
    into: Option<DatabaseName>,
    /// With --as-of: write a plain SQLite file instead; with a PLACE, no cluster is needed
    #[arg(long, requires = "as_of", conflicts_with_all = ["all", "into", "replace"])]
    file: Option<PathBuf>,
    /// With --all and --as-of: leave archives and schedules off, as for a trial
    #[arg(long, requires_all = ["all", "as_of"])]
    no_archives: bool,
    #[command(flatten)]
    which: Selection,
}

impl RestoreArgs {
    /// Returns the line or the cluster that the operator has chosen in an archive.
    fn only(&self) -> Option<&str> {
        self.past.line.as_deref().or(self.from_cluster.as_deref())
    }
}

pub(crate) async fn run(args: &RestoreArgs) -> Result<(), CommandError> {
    if let Some((as_of, (name, place))) = args.past.as_of.zip(args.which.one()) {
        return Ok(past::restore_one(args, name, place, as_of).await?);
    }
    let (database, source) = args.which.split()?;
    if database.is_none() && args.repeat.erasures.is_some() {
        let why = "a list of erasures is for one database: name it, or use `quire erasures repeat` \
                   after the restore";
        return Err(CommandError::Usage(why.to_owned()));
    }
    match args.past.as_of {
        Some(as_of) => past::restore_cluster(args, source, as_of).await?,
        None => restore_all(args, database, source).await?,
    }
    Ok(())
}

async fn restore_all(args: &RestoreArgs, database: Option<&str>, source: &str) -> Result<()> {
    let client = args.cluster.client()?;
    let files = match database {
        Some(name) => unless_interrupted(choose_one(args, &client, name, source)).await?,
        None => unless_interrupted(choose_all(args, &client, source)).await?,
    };
    let mut unrepeated = Vec::new();
    for (done, (name, file)) in files.iter().enumerate() {
        let erasures = match restore(args, &client, name, file).await {
            Err(error) if done > 0 => {
                let (error, all) = (format!("{error:#}"), files.len());
                let error = error.trim_end_matches(UNCHANGED);
                return Err(anyhow!("{name}: {error}; {done} of {all} databases are restored"));
            }
            restored => restored?,
        };
        match erasures.repeat().await {
            Err(error) if database.is_none() && !is_interruption(&error) => {
                eprintln!("error: {error:#}");
                unrepeated.push(name.as_str());
            }
            repeated => repeated?,
        }
    }
    let users = unless_interrupted(look_up(&client, None, "/users")).await.unwrap_or_default();
    let mut names = files.iter().map(|(name, _)| name.as_str());
    if users["access"] == "users"
        && let Some(name) = names.find(|name| granted_on(&users, name).is_empty())
    {
        eprintln!(
            "note: a backup has no roles, and only roles on all databases reach {name}: see \
             `quire user import`"
        );
    }
    ensure!(
        unrepeated.is_empty(),
        "all databases are restored, but the erasures were not repeated in {}: see above",
        unrepeated.join(", ")
    );
    Ok(())
}

/// True if a signal ended [`Erasures::repeat`].
fn is_interruption(error: &anyhow::Error) -> bool {
    let text = error.to_string();
    text.contains("(interrupted)") || text.contains("(terminated)")
}

/// Returns the erasures that the restored database must still get.
async fn restore(
    args: &RestoreArgs,
    client: &Client,
    name: &DatabaseName,
    file: &Place,
) -> Result<Erasures> {
    let (name, keys) = (args.into.as_ref().unwrap_or(name), args.past.identity.read()?);
    let mut reader = unless_interrupted(BackupReader::open_with(file, &keys)).await?;
    if let Some(asked) = &args.from_cluster {
        let of = reader.header().cluster.as_ref().unwrap_or(asked);
        ensure!(of == asked, "{file} is a backup of the cluster {of}, not of {asked}");
    }
    let Header { page_size, pages, digest, version, taken, .. } = reader.header().clone();
    let erasures =
        import(args, client, name, (page_size, pages, digest), async || reader.next().await)
            .await?;
    say(format_args!("{name}: restored version {version} of {taken}, digest {digest:032x}"));
    Ok(erasures)
}

async fn import(
    args: &RestoreArgs,
    client: &Client,
    name: &DatabaseName,
    (page_size, pages, digest): (u32, u32, u128),
    next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<Erasures> {
    let (replace, check) = (args.replace, !args.no_check);
    let target = ImportTarget { name: name.as_str().into(), page_size, pages, replace, check };
    let erasures = Erasures::save(&args.cluster, name.as_str(), &args.repeat, replace).await?;
    upload(client, target, Some(digest), next).await.map_err(|error| erasures.abandon(error))?;
    Ok(erasures)
}

/// Returns the file `source`, or the database's newest backup in the directory `source`.
async fn choose_one(
    args: &RestoreArgs,
    client: &Client,
    name: &str,
    source: &str,
) -> Result<Vec<(DatabaseName, Place)>> {
    let (name, place) = (DatabaseName::new(name)?, Place::parse(source).await?);
    // The key of a bucket may be valid only below the prefix. So the listing comes first there.
    let is_local = matches!(place, Place::Local(_));
    if names_file(source) || is_local && place.size().await?.is_some() {
        return Ok(vec![(name, place)]);
    }
    match Candidates::find(&place, name.clone()).await {
        Ok(Some(found)) => choose(args, client, &place, vec![found]).await,
        _ if place.size().await.is_ok_and(|size| size.is_some()) => Ok(vec![(name, place)]),
        Ok(None) => Err(anyhow!(
            "there is no backup of {name} in {place}: {LAYOUT}, or a backup's file to restore it \
             under another name; a continuous archive needs --as-of"
        )),
        Err(error) => Err(error),
    }
}

/// Returns the newest backup of each database. Checks everything that can be checked before the
/// first database is changed.
async fn choose_all(
    args: &RestoreArgs,
    client: &Client,
    source: &str,
) -> Result<Vec<(DatabaseName, Place)>> {
    let source = Place::parse(source).await?;
    let (existing, mut found) = (client.databases().await?, Vec::new());
    for name in archive::databases(&source).await? {
        found.extend(Candidates::find(&source, name).await?);
    }
    let files = choose(args, client, &source, found).await?;
    for (name, file) in &files {
        ensure!(
            args.replace || !existing.iter().any(|other| other == name.as_str()),
            "the database {name} exists: use --replace to replace it{UNCHANGED}"
        );
        BackupReader::open_with(file, &args.past.identity.read()?).await?.verify().await?;
    }
    Ok(files)
}

async fn choose(
    args: &RestoreArgs,
    client: &Client,
    archive: &Place,
    found: Vec<Candidates>,
) -> Result<Vec<(DatabaseName, Place)>> {
    let own = async { cluster_name(client, None).await.ok() };
    let files = choice::choose(archive, found, args.from_cluster.as_deref(), own).await?;
    ensure!(!files.is_empty(), "there are no backups in {archive}: {LAYOUT}");
    Ok(files)
}
