//! `quire dump`: copies a database of a running cluster to a SQLite file.
//!
//! *Invariant*: the file appears whole and synced, or not at all. No existing file is changed.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use tokio::fs::{self, File, OpenOptions};
use tokio::io::AsyncWriteExt;

use quire_client::side_files::{beside, check_none_beside};
use quire_client::{Dump, Options};
use quire_disk::directory_of;

use crate::args::ServerArgs;
use crate::ask;
use crate::piped::{self, PipeSpool};
use crate::process::{CommandError, say, unless_interrupted};

#[derive(Clone, Debug, Args)]
pub struct DumpArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Copy from this member instead of the leader; its data may be older
    #[arg(long, value_name = "ADDRESS")]
    at: Option<String>,
    /// Name of the database
    database: String,
    /// File to write, which must not exist; or - for standard output
    file: PathBuf,
}

pub(crate) async fn run(args: &DumpArgs) -> Result<(), CommandError> {
    if args.file == Path::new(piped::NAME) {
        // Spools to a file: the node aborts a stalled dump, and the pipe's reader may be slow.
        let spool = PipeSpool::for_output()?;
        let mut dump = begin(args).await?;
        let copy = async {
            write(&mut dump, Path::new(&spool.path)).await?;
            spool.send().await
        };
        return Ok(unless_interrupted(copy).await?);
    }

    let file = args.file.display();
    let exists =
        CommandError::Usage(format!("{file} exists: name another file, or move it away first"));
    // This check only avoids a useless download. The hard link below prevents overwriting.
    if args.file.symlink_metadata().is_ok() {
        return Err(exists);
    }
    let check_beside =
        || check_none_beside(&args.file).map_err(|error| CommandError::Usage(error.to_string()));
    check_beside()?;

    let mut dump = begin(args).await?;
    let partial = beside(&args.file, &format!(".{}.partial", std::process::id()));
    let written = unless_interrupted(write(&mut dump, &partial)).await;
    // A program may have opened a database of that name during the download.
    let written = written.map_err(CommandError::from).and_then(|()| check_beside());
    // A hard link fails if the file was created meanwhile. A rename would replace the file.
    let placed = match written {
        Ok(()) => fs::hard_link(&partial, &args.file).await.map_err(|error| match error.kind() {
            std::io::ErrorKind::AlreadyExists => exists,
            _ => CommandError::Operation(anyhow::Error::new(error).context(file.to_string())),
        }),
        Err(error) => Err(error),
    };
    // After a success this removes only the temporary name. After a failure it removes the copy.
    let _ = fs::remove_file(&partial).await;
    placed?;
    sync_directory(&args.file).await?;
    say(format_args!("{file}: {} bytes", dump.bytes()));
    Ok(())
}

async fn begin(args: &DumpArgs) -> Result<Dump, CommandError> {
    let usage = |error: quire_client::DriverError| CommandError::Usage(error.to_string());
    let mut client = args.server.client(Options::default()).map_err(usage)?;
    if let Some(address) = &args.at {
        client = client.at(address).map_err(usage)?;
        ask::check_responsive(address).await?;
    }
    let database = &args.database;
    Ok(client.dump(database).await.with_context(|| format!("database {database}"))?)
}

async fn write(dump: &mut Dump, path: &Path) -> Result<()> {
    let name = || path.display().to_string();
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .await
        .map_err(quire_base::owners::explain(path))
        .with_context(name)?;
    while let Some(piece) = dump.piece().await? {
        file.write_all(&piece).await.with_context(name)?;
    }
    file.flush().await.with_context(name)?;
    file.sync_all().await.with_context(name)
}

/// Syncs the directory of `file`, so that the file's name survives a power loss.
async fn sync_directory(file: &Path) -> Result<()> {
    let directory = directory_of(file);
    let name = || directory.display().to_string();
    File::open(directory).await.with_context(name)?.sync_all().await.with_context(name)
}
