//! `quire restore`: imports backups.
//!
//! The node does not judge the content of a backup, because a database must always come back as it
//! was. The node only compares the digest.
//!
//! *Invariant*: a damaged backup changes nothing. An older backup is never used in its place.

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use crate::backup::{BackupReader, Header, Place, archive};
use quire_base::DatabaseName;
use quire_client::{Client, ImportTarget};

use super::args::LogArgs;
use super::database::ClusterArgs;
use super::import::{unless_interrupted, upload};
use super::logging;
use super::process::{CommandError, runtime, say};

#[derive(Clone, Debug, Args)]
#[command(allow_missing_positional = true)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Restore the newest backup of every database in the directory or bucket
    #[arg(long, conflicts_with = "database")]
    all: bool,
    /// Replace a database that exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// Name that the restored database gets
    #[arg(required_unless_present = "all", value_parser = DatabaseName::new)]
    database: Option<DatabaseName>,
    /// Backup file; or a directory or s3://bucket/prefix, for the newest backup with that name
    source: String,
}

pub(crate) fn run(args: &RestoreArgs, log: &LogArgs) -> Result<(), CommandError> {
    logging::start_client(log)?;
    Ok(runtime()?.block_on(restore_all(args))?)
}

async fn restore_all(args: &RestoreArgs) -> Result<()> {
    let client = args.cluster.client()?;
    let files = unless_interrupted(choose(args, &client)).await?;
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

/// Returns the backup for each database. With `--all`, checks everything that can be checked before
/// the first database is changed.
async fn choose(args: &RestoreArgs, client: &Client) -> Result<Vec<(DatabaseName, Place)>> {
    let source = Place::parse(&args.source).await?;
    if let Some(name) = &args.database {
        if args.source.ends_with(".zst") || source.size().await?.is_some() {
            return Ok(vec![(name.clone(), source)]);
        }
        let newest = archive::backups(&source, name).await?.pop();
        let newest = newest.with_context(|| format!("there is no backup of {name} in {source}"))?;
        return Ok(vec![(name.clone(), newest.file)]);
    }
    let (existing, mut files) = (client.databases().await?, Vec::new());
    for name in archive::databases(&source).await? {
        let Some(newest) = archive::backups(&source, &name).await?.pop() else { continue };
        ensure!(
            args.replace || !existing.iter().any(|other| other == name.as_str()),
            "the database {name} exists: use --replace to replace it; nothing was changed"
        );
        BackupReader::open(&newest.file).await?.verify().await?;
        files.push((name, newest.file));
    }
    ensure!(!files.is_empty(), "there are no backups in {source}");
    Ok(files)
}
