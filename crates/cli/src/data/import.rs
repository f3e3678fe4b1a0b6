//! `quire import`: makes a database from an SQLite file, or from a dump of the sqlite3 shell.
//!
//! `source` reads the file, and `dump` first turns a dump into a file. [`upload`] sends the pages,
//! also for `quire restore`.
//!
//! *Invariant*: the cluster's databases change in one step at the end, or not at all. The user's
//! file is only read.

mod dump;
mod source;

use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use bytesize::ByteSize;
use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use quire_base::DatabaseName;
use quire_client::{Client, DriverError, Import, ImportTarget};

use super::database::{ClusterArgs, explain};
use crate::process::{progress_bar, say};
use source::Source;

#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Replace the database if it exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// Accept a file that fails PRAGMA integrity_check, or that needs missing extensions
    #[arg(long)]
    no_check: bool,
    /// Name of the database
    #[arg(value_parser = DatabaseName::new)]
    database: DatabaseName,
    /// SQLite file, or output of sqlite3's .dump (- reads a dump from standard input)
    file: PathBuf,
}

/// Adds the SQL functions of a node to a connection.
pub type Functions = fn(&rusqlite::Connection) -> rusqlite::Result<()>;

pub(crate) async fn run(args: &ImportArgs, functions: Functions) -> Result<()> {
    let temporary = tempfile::tempdir().context("cannot create a temporary directory")?;
    let (file, copy) = (args.file.clone(), temporary.path().join("copy.db"));
    let open = tokio::task::spawn_blocking(move || Source::open(&file, &copy, functions));
    let mut source = unless_interrupted(async { open.await? }).await?;
    let target = ImportTarget {
        name: args.database.as_str().into(),
        page_size: source.page_size,
        pages: source.pages,
        replace: args.replace,
        check: !args.no_check,
    };
    let next = async || source.next().with_context(|| args.file.display().to_string());
    let bytes = upload(&args.cluster.client()?, target, None, next).await?;
    say(format_args!("{}: imported {}", args.database, ByteSize(bytes)));
    Ok(())
}

/// Imports the pages that `next` returns, and shows the progress. Returns the number of bytes.
/// A restore has a `digest`. It only warns if the database fails its check.
pub async fn upload(
    client: &Client,
    target: ImportTarget,
    digest: Option<u128>,
    next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<u64> {
    let (name, bytes) =
        (target.name.clone(), u64::from(target.pages) * u64::from(target.page_size));
    let mut import =
        unless_interrupted(async { client.import(target).await.map_err(explain) }).await?;
    let mut is_finishing = false;
    let sent = unless_interrupted(async {
        let progress = send(&mut import, bytes, next).await?;
        progress.set_message("checking");
        is_finishing = true;
        match digest {
            Some(_) => Ok(import.finish_leniently(digest).await?),
            None => Ok(import.finish(None).await.map(|()| None)?),
        }
    });
    let error = match sent.await {
        Ok(finding) => {
            finding
                .inspect(|it| eprintln!("warning: {name} is back as it was, with a fault: {it}"));
            return Ok(bytes);
        }
        Err(error) => error,
    };
    let is_refused = matches!(error.downcast_ref(), Some(DriverError::Sqlite { .. }));
    // If this fails, the leader removes the import after `timeouts.import`.
    let _ = tokio::time::timeout(CANCEL_MAX, import.cancel()).await;
    if is_finishing && !is_refused {
        bail!("it is unknown if {name} was imported ({error:#}): see `quire database list`");
    }
    Err(anyhow!("{error:#}{UNCHANGED}"))
}

/// End of the error of an upload that had no effect.
pub const UNCHANGED: &str = "; nothing was changed";

/// Time limit for removing a failed import.
const CANCEL_MAX: std::time::Duration = std::time::Duration::from_secs(5);

async fn send(
    import: &mut Import,
    bytes: u64,
    mut next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<indicatif::ProgressBar> {
    let progress = progress_bar(bytes);
    while let Some(pages) = next().await? {
        let bytes = pages.len() as u64;
        import.send(pages).await?;
        progress.inc(bytes);
    }
    Ok(progress)
}

/// Runs `work`. Ctrl-C and SIGTERM end it with an error, so that the caller can clean up.
pub async fn unless_interrupted<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        done = work => done,
        Some(()) = terminate.recv() => bail!("terminated"),
        Ok(()) = tokio::signal::ctrl_c() => bail!("interrupted"),
    }
}
