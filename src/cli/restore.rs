//! `quire restore`: imports backups.
//!
//! The node does not judge the content of a backup, because a database must always come back as it
//! was. The node only compares the digest.
//!
//! *Invariant*: a damaged backup changes nothing. An older backup is never used in its place.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use crate::backup::{BackupReader, Header, Place, archive};
use quire_base::DatabaseName;
use quire_client::{Client, ImportTarget};

use super::args::LogArgs;
use super::backup::{LAYOUT, Which};
use super::database::ClusterArgs;
use super::import::{unless_interrupted, upload};
use super::logging;
use super::process::{CommandError, runtime, say};

/// Largest difference between the clocks of two machines that counts as normal.
const CLOCKS_APART_MAX: Duration = Duration::from_secs(600);

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire restore [OPTIONS] <DATABASE|--all> <PLACE>")]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Replace a database that exists; its present content is lost
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    which: Which,
}

pub(crate) fn run(args: &RestoreArgs, log: &LogArgs) -> Result<(), CommandError> {
    logging::start_client(log)?;
    let (database, source) = args.which.split()?;
    Ok(runtime()?.block_on(restore_all(args, database, source))?)
}

async fn restore_all(args: &RestoreArgs, database: Option<&str>, source: &str) -> Result<()> {
    let client = args.cluster.client()?;
    let files = match database {
        Some(name) => vec![unless_interrupted(choose(DatabaseName::new(name)?, source)).await?],
        None => unless_interrupted(choose_all(args, &client, source)).await?,
    };
    for (name, file) in files {
        let mut reader = unless_interrupted(BackupReader::open(&file)).await?;
        let Header { page_size, pages, digest, version, taken, .. } = reader.header().clone();
        let (replace, check) = (args.replace, false);
        let target = ImportTarget { name: name.as_str().into(), page_size, pages, replace, check };
        upload(&client, target, Some(digest), async || reader.next().await).await?;
        say(format_args!("{name}: restored version {version} of {taken}, digest {digest:032x}"));
    }
    Ok(())
}

/// Returns the file `source`, or the database's newest backup in the directory `source`.
async fn choose(name: DatabaseName, source: &str) -> Result<(DatabaseName, Place)> {
    let place = Place::parse(source).await?;
    if source.ends_with(".zst") || place.size().await?.is_some() {
        return Ok((name, place));
    }
    let file = newest(&place, &name).await?;
    let file =
        file.with_context(|| format!("there is no backup of {name} in {place}: {LAYOUT}"))?;
    Ok((name, file))
}

/// Returns the newest backup of each database. Checks everything that can be checked before the
/// first database is changed.
async fn choose_all(
    args: &RestoreArgs,
    client: &Client,
    source: &str,
) -> Result<Vec<(DatabaseName, Place)>> {
    let source = Place::parse(source).await?;
    let (existing, mut files) = (client.databases().await?, Vec::new());
    for name in archive::databases(&source).await? {
        let Some(file) = newest(&source, &name).await? else { continue };
        ensure!(
            args.replace || !existing.iter().any(|other| other == name.as_str()),
            "the database {name} exists: use --replace to replace it; nothing was changed"
        );
        BackupReader::open(&file).await?.verify().await?;
        files.push((name, file));
    }
    ensure!(!files.is_empty(), "there are no backups in {source}: {LAYOUT}");
    Ok(files)
}

/// Returns the newest backup of a database. Fails if that file is probably not the wanted one.
async fn newest(archive: &Place, name: &DatabaseName) -> Result<Option<Place>> {
    const ADVICE: &str = "name a file of `quire backup list`";
    let Some(backup) = archive::backups(archive, name).await?.pop() else { return Ok(None) };
    let file = backup.file;
    let is_past = backup.taken <= SystemTime::now() + CLOCKS_APART_MAX;
    ensure!(is_past, "{file} has a date in the future, so it may not be the newest: {ADVICE}");
    let of = BackupReader::open(&file).await?.header().database.clone();
    ensure!(of == name.as_str(), "{file} is a backup of {of}, not of {name}: {ADVICE}");
    Ok(Some(file))
}
