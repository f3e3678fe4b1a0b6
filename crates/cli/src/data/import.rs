//! `quire import`: makes a database from an SQLite file or a dump, or fills a table.
//!
//! `source` reads the file, and `dump` first turns a dump into a file. [`upload`] sends the pages,
//! also for `quire restore`. `rows` fills a table.
//!
//! *Invariant*: the cluster's databases change in one step at the end, or not at all. The user's
//! file is only read.

mod dump;
pub(crate) mod rows;
mod source;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use bytesize::ByteSize;
use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use quire_base::DatabaseName;
use quire_client::{Client, DriverError, Import, ImportTarget};

use super::database::{ClusterArgs, explain, is_missing_database};
use super::erasures::{Erasures, RepeatArgs};
use crate::files::input::{Format, Input, name_of};
use crate::files::plan::Options;
use crate::process::{note, progress_bar, say};
use rows::{Load, Table};
use source::Source;

#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Add the rows of a CSV, TSV or JSON file to this table; it is created if it is missing
    #[arg(long, value_name = "NAME")]
    #[arg(conflicts_with_all = ["replace", "no_check", "erasures", "no_erasures"])]
    table: Option<String>,
    /// Format of a text file [default: detected]
    #[arg(long)]
    format: Option<Format>,
    /// Replace the database if it exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// Accept a file that fails PRAGMA integrity_check, or that needs missing extensions
    #[arg(long)]
    no_check: bool,
    #[command(flatten)]
    repeat: RepeatArgs,
    /// Name of the database
    #[arg(value_parser = DatabaseName::new)]
    database: DatabaseName,
    /// SQLite file, SQL dump, CSV, TSV or JSON, also with gzip or zstd (- for standard input)
    file: PathBuf,
    #[command(flatten)]
    options: Options,
}

/// Adds the SQL functions of a node to a connection.
pub type Functions = fn(&rusqlite::Connection) -> rusqlite::Result<()>;

pub(crate) async fn run(args: &ImportArgs, functions: Functions) -> Result<()> {
    if let Some(table) = &args.table {
        return fill(args, table).await;
    }
    let temporary = tempfile::tempdir().context("cannot create a temporary directory")?;
    let (own, copy) = (args.clone(), temporary.path().join("copy.db"));
    let open = tokio::task::spawn_blocking(move || open(&own, &copy, functions));
    let mut source = unless_interrupted(async { open.await? }).await?;
    let target = ImportTarget {
        name: args.database.as_str().into(),
        page_size: source.page_size,
        pages: source.pages,
        replace: args.replace,
        check: !args.no_check,
    };
    let name = args.database.as_str();
    let erasures = Erasures::save(&args.cluster, name, &args.repeat, args.replace).await?;
    let next = async || source.next().with_context(|| args.file.display().to_string());
    let uploaded = upload(&args.cluster.client()?, target, None, next).await;
    let bytes = uploaded.map_err(|error| erasures.abandon(error))?;
    say(format_args!("{name}: imported {}", ByteSize(bytes)));
    erasures.repeat().await
}

/// Opens an SQLite file or a dump. Uses the path `copy` if a temporary file is needed.
fn open(args: &ImportArgs, copy: &Path, functions: Functions) -> Result<Source> {
    let (input, name, encoding) =
        (Input::open(&args.file)?, name_of(&args.file), args.options.encoding);
    ensure!(!input.is_empty(), "{name} is empty");
    ensure!(
        args.options == Options { encoding, ..Options::default() },
        "the options for rows need --table NAME"
    );
    if input.is_database() && input.is_plain() {
        drop(input);
        return Source::open(&args.file, &name, copy, functions);
    }
    if input.is_database() {
        let copied = std::io::copy(&mut input.into_stream(), &mut std::fs::File::create(copy)?);
        copied.with_context(|| name.clone())?;
    } else {
        ensure!(
            [args.format.unwrap_or(input.format()), input.format_of_words()].contains(&Format::Sql),
            "{name} is neither an SQLite database nor a dump of one: for CSV or JSON, use --table \
             NAME (or is it encrypted?)"
        );
        let mut text = quire_text::Reader::with_encoding(input.into_stream(), encoding);
        dump::load(&mut text, copy, functions).map_err(|error| rows::refusal(&name, &error))?;
    }
    Source::open(copy, &name, &copy.with_extension("2"), functions)
}

async fn fill(args: &ImportArgs, name: &str) -> Result<()> {
    let options = quire_client::Options { create: false, ..quire_client::Options::default() };
    let (client, database) = (args.cluster.client_with(options)?, args.database.as_str());
    let mut session = client.database(database).session();
    let (table, is_missing) = match Table::look_up(&mut session, name).await {
        Err(error) if is_missing_database(&error) => (Table::missing(name), true),
        found => (found?, false),
    };
    ensure!(
        !table.quoted.to_lowercase().starts_with("temp."),
        "a temporary table would end with this command"
    );
    let load = Load::check(&args.file, args.format, table, args.options.clone()).await?;
    if is_missing {
        client.create_database(database).await.map_err(explain)?;
        eprintln!("created the database {database}");
    }
    let rows = load.insert(&mut session).await?;
    let plural = if rows == 1 { "" } else { "s" };
    say(format_args!("{database}: imported {rows} row{plural} into {name}"));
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
            finding.inspect(|it| {
                note(format_args!("warning: {name} is back as it was, with a fault: {it}"))
            });
            return Ok(bytes);
        }
        Err(error) => error,
    };
    let is_refused = matches!(error.downcast_ref(), Some(DriverError::Sqlite { .. }));
    // If this fails, the leader removes the import after `timeouts.import`.
    let _ = tokio::time::timeout(CANCEL_MAX, import.cancel()).await;
    if is_finishing && !is_refused {
        bail!("{UNKNOWN} {name} was imported ({error:#}): see `quire database list`");
    }
    Err(anyhow!("{error:#}{UNCHANGED}"))
}

/// End of the error of an upload that had no effect.
pub const UNCHANGED: &str = "; nothing was changed";

/// Start of the error of an upload that may have had its effect.
pub(super) const UNKNOWN: &str = "it is unknown if";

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
