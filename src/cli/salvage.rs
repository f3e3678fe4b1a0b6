//! `quire salvage`: copies the databases of a stopped node to SQLite files. The command also
//! copies a damaged database. That is the last resort if no other member has a good copy.
//!
//! A damaged page is written as zeros. SQLite can still read every table that has no damaged
//! page. To get all undamaged rows, use `.recover` of the sqlite3 shell on the file.
//!
//! *Invariant*: no existing file changes, except to finish a checkpoint or a snapshot install.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;

use crate::node::salvage::{self, SalvagedDatabase};
use quire_client::side_files::beside;

use quire_cli::process::{CommandError, say};

#[derive(Clone, Debug, Args)]
pub(crate) struct SalvageArgs {
    /// Data directory of a stopped node
    dir: PathBuf,
    /// New directory, for a file NAME.db of each database [default: DIR-salvaged]
    to: Option<PathBuf>,
}

pub(crate) fn run(args: &SalvageArgs) -> Result<(), CommandError> {
    let to = args.to.clone();
    let to = to.unwrap_or_else(|| beside(args.dir.components().as_path(), "-salvaged"));
    let databases = salvage::open(&args.dir)?;
    DirBuilder::new().mode(0o700).create(&to).map_err(quire_base::owners::explain(&to)).map_err(
        |error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                CommandError::Usage(format!("{} exists: name another directory", to.display()))
            }
            _ => {
                CommandError::Operation(anyhow::Error::new(error).context(to.display().to_string()))
            }
        },
    )?;
    if databases.is_empty() {
        say(format_args!("{}: no databases", args.dir.display()));
    }
    for database in databases {
        let file = to.join(format!("{}.db", database.name));
        let damaged = write(&database, &file).with_context(|| file.display().to_string())?;
        say(report(&database, &file, damaged));
    }
    File::open(&to).and_then(|to| to.sync_all()).with_context(|| to.display().to_string())?;
    Ok(())
}

/// Writes a database to `file`. Returns the number of damaged pages.
fn write(database: &SalvagedDatabase, file: &Path) -> Result<u32> {
    let mut out =
        BufWriter::new(OpenOptions::new().write(true).create_new(true).mode(0o600).open(file)?);
    let mut content = vec![0; database.page_size];
    let mut damaged = 0;
    for page in 1..=database.pages {
        if !database.read(page, &mut content)? {
            content.fill(0);
            damaged += 1;
        }
        out.write_all(&content)?;
    }
    out.into_inner()?.sync_all()?;
    Ok(damaged)
}

fn report(database: &SalvagedDatabase, file: &Path, damaged: u32) -> String {
    let (pages, at) = (database.pages, file.display());
    let mut line = match damaged {
        0 => format!("{at}: all {pages} pages are undamaged"),
        _ => format!(
            "{at}: {damaged} of {pages} pages are damaged and left empty; to get every undamaged \
             row: sqlite3 {at} .recover | sqlite3 NEW.db"
        ),
    };
    if let Some(why) = &database.lost {
        line.push_str(&format!("; later transactions may be missing: {why}"));
    }
    line
}
