//! `quire export-dqlite`: writes a snapshot for dqlite, from the most up-to-date data directory of
//! Quire's libdqlite.
//!
//! *Invariant*: a damaged database is never written. Indexes and functions that dqlite may not
//! support get a warning.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Args;

use super::choice::{DatabaseChoice, leave_out};
use super::newest::{self, MemberDirectory};
use super::pages::ExtractedFile;
use super::schema::{SchemaInspector, reindex};
use super::snapshot::{self, PAGE_BYTES};
use super::target::OutputDirectory;
use crate::node::hosted::HostDir;
use crate::node::salvage::{self, SalvagedDatabase};
use quire_cli::process::{CommandError, note, say};

#[derive(Clone, Debug, Args)]
pub(crate) struct ExportArgs {
    /// Directories of the stopped members, each with a `quire` in it. The newest one is converted
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Directory to create. Each member then gets a copy of it
    #[arg(long, value_name = "NEW")]
    to: PathBuf,
    /// Do not convert this database. May be repeated
    #[arg(long, value_name = "DATABASE")]
    leave_out: Vec<String>,
}

pub(crate) fn export(args: &ExportArgs) -> Result<(), CommandError> {
    let target = OutputDirectory::new(&args.to, &args.dirs)?;
    let logs = args
        .dirs
        .iter()
        .map(|dir| MemberDirectory::of_quire(dir))
        .collect::<Result<Vec<_>, _>>()?;
    let MemberDirectory { dir, members, .. } = &logs[newest::choose(&logs)?];
    let data = HostDir::new(dir).data();
    let opened = salvage::open(&data);
    let databases =
        opened.map_err(|error| anyhow!("{}: {error}. {}", dir.display(), newest::OTHER_MEMBERS))?;
    let choice = DatabaseChoice { renames: &[], left_out: &args.leave_out };
    choice.check(&databases.iter().map(|it| it.name.as_str()).collect::<Vec<_>>())?;

    let scratch = tempfile::tempdir_in(target.path()).context("--to")?;
    let mut files = Vec::new();
    for database in databases.iter().filter(|it| choice.includes(&it.name)) {
        if database.pages == 0 && database.lost.is_none() {
            continue;
        }
        let path = scratch.path().join(files.len().to_string());
        copy(database, &path, dir)?;
        let name = &database.name;
        let adapted = adapt(database, path).map_err(|error| {
            anyhow!("the database {name}: {error:#}. {} goes on without it", leave_out(name))
        });
        files.push(adapted?);
    }
    snapshot::write(target.path(), members, &files)?;
    drop(scratch);
    target.finish(members)
}

/// Writes a database of the member's directory `dir` as an SQLite file.
fn copy(database: &SalvagedDatabase, path: &Path, dir: &Path) -> Result<()> {
    let name = &database.name;
    let damaged = |why: &str| {
        format!(
            "the database {name} is damaged in {dir} ({why}): name only the directories of the \
             other members. If there are none, save its rows with `quire salvage {data}`, and add \
             {option}",
            dir = dir.display(),
            data = HostDir::new(dir).data().display(),
            option = leave_out(name),
        )
    };
    if let Some(why) = &database.lost {
        bail!(damaged(why));
    }

    let mut out = BufWriter::new(File::create_new(path)?);
    let mut page = vec![0; database.page_size];
    for number in 1..=database.pages {
        if !database.read(number, &mut page)? {
            bail!(damaged(&format!("page {number}")));
        }
        out.write_all(&page)?;
    }
    Ok(out.flush()?)
}

/// Gives the file dqlite's page size, and warns of what dqlite's SQLite may see differently.
fn adapt(database: &SalvagedDatabase, mut path: PathBuf) -> Result<ExtractedFile> {
    let name = &database.name;
    let schema = SchemaInspector::open(&path)?;
    let statements: Vec<String> = schema.computed_indexes()?.iter().map(|it| reindex(it)).collect();
    if !statements.is_empty() {
        note(format_args!(
            "warning: {name} has indexes on expressions, which an older SQLite may compute \
             differently. Writes then fail with \"database disk image is malformed\". So first run \
             this on dqlite: {}",
            statements.join(" ")
        ));
    }
    let functions = Vec::from_iter(schema.functions_of_quire()?);
    if !functions.is_empty() {
        note(format_args!(
            "warning: the schema of {name} calls {}, which dqlite lacks, so statements on those \
             tables may fail there. Change the schema on Quire, and export again",
            functions.join(", ")
        ));
    }

    if database.page_size != PAGE_BYTES {
        path.set_extension("resized");
        schema.copy_to(&path, PAGE_BYTES)?;
        say(format_args!("{name}: rewritten with dqlite's page size of {PAGE_BYTES} bytes"));
    }
    ExtractedFile::measure(name.clone(), path, u32::try_from(PAGE_BYTES)?)
}
