//! `quire import-dqlite`: converts the most up-to-date data directory of dqlite into one for
//! Quire's libdqlite.
//!
//! *Invariant*: the sources are only read. Each refusal says what the user can do.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Args;

use super::choice::{DatabaseChoice, RenameOption, leave_out};
use super::newest::{self, MemberDirectory, OTHER_MEMBERS};
use super::pages::{ExtractedFile, PageFiles};
use super::schema::SchemaInspector;
use super::source::DqliteDirectory;
use super::target::OutputDirectory;
use crate::node::hosted::HostDir;
use crate::raft::connection::NodeDial;
use crate::server::Listener;
use quire_base::phrases;
use quire_base::{DatabaseName, MemberInfo, address, limits};
use quire_cli::process::{CommandError, block_on, note, say, unless_interrupted};
use quire_client::wire::ImportTarget;
use quire_client::{Client, Options};

#[derive(Clone, Debug, Args)]
pub(crate) struct ImportArgs {
    /// Data directories of the stopped members, or copies of them. The newest one is converted
    #[arg(required = true, value_name = "OLD")]
    dirs: Vec<PathBuf>,
    /// Directory to create. Each member then gets a copy of it
    #[arg(long, value_name = "NEW")]
    to: PathBuf,
    /// After a power cut: accept a log that ends in an unfinished write
    #[arg(long)]
    drop_torn_end: bool,
    /// Take the databases as they are, even with broken constraints or unknown functions
    #[arg(long)]
    no_check: bool,
    /// Give a database another name. May be repeated
    #[arg(long, value_name = "OLD=NEW", value_parser = RenameOption::parse)]
    rename: Vec<RenameOption>,
    /// Do not convert this database. May be repeated
    #[arg(long, value_name = "DATABASE")]
    leave_out: Vec<String>,
}

struct NamedDatabase {
    file: ExtractedFile,
    name: DatabaseName,
}

const WRONG_MEMBERS: &str = "correct the members with the program's own recovery, on dqlite";

pub(crate) fn import(args: &ImportArgs) -> Result<(), CommandError> {
    let target = OutputDirectory::new(&args.to, &args.dirs)?;
    let sources = args.dirs.iter().map(|dir| open(dir, args.drop_torn_end));
    let sources = sources.collect::<Result<Vec<_>, _>>()?;
    let logs: Vec<MemberDirectory> = sources.iter().map(MemberDirectory::of_dqlite).collect();
    let source = &sources[newest::choose(&logs)?];
    for member in &source.members {
        let checked = address::check_opaque(&member.address);
        checked.map_err(|why| anyhow!("member {}: {why}: {WRONG_MEMBERS}", member.id))?;
    }

    let dir = HostDir::new(target.path());
    let convert = async {
        let scratch = tempfile::tempdir_in(dir.path())?;
        let extract = {
            let (args, source, into) = (args.clone(), source.clone(), scratch.path().to_owned());
            move || extract(&args, &source, &into)
        };
        let databases = match tokio::task::spawn_blocking(extract).await? {
            Ok(databases) => databases,
            Err(refused) => return Ok(Err(refused)),
        };
        let filled = fill(&dir, &source.members[0], databases, !args.no_check).await;
        filled.with_context(|| source.describe()).map(Ok)
    };
    block_on(unless_interrupted(convert))???;

    dir.recover(&source.members).map_err(|error| anyhow!("{error}: {WRONG_MEMBERS}"))?;
    target.finish(&source.members)
}

pub(super) fn open(dir: &Path, may_be_torn: bool) -> Result<DqliteDirectory, CommandError> {
    if HostDir::new(dir).has_guard() {
        return Err(CommandError::Usage(format!(
            "{} has Quire's data already: name the directories that dqlite has used",
            dir.display()
        )));
    }
    DqliteDirectory::check_stopped(dir)?;
    Ok(DqliteDirectory::open(dir, may_be_torn)
        .map_err(|error| anyhow!("{error:#}. {OTHER_MEMBERS}"))?)
}

/// Writes the chosen databases into `dir`, as SQLite files that this SQLite can use.
fn extract(
    args: &ImportArgs,
    source: &DqliteDirectory,
    dir: &Path,
) -> Result<Vec<NamedDatabase>, CommandError> {
    let mut pages = PageFiles::new(dir);
    let extracted = source.extract(&mut pages);
    extracted.map_err(|error| anyhow!("{}: {error:#}. {OTHER_MEMBERS}", source.describe()))?;
    let choice = DatabaseChoice { renames: &args.rename, left_out: &args.leave_out };
    choice.check(&pages.names())?;

    let mut files = Vec::new();
    for name in pages.names().into_iter().filter(|name| choice.includes(name)) {
        let finished = pages.finish(name).map_err(|error| {
            let (from, option) = (source.describe(), leave_out(name));
            anyhow!("{from}: the database {name}: {error:#}. {OTHER_MEMBERS}. Or add {option}")
        })?;
        let Some(file) = finished else { continue };
        // dqlite makes a database for each name that a client has opened.
        if choice.new_name(name).is_none() && file.is_empty()? {
            say(format_args!(
                "{}: empty, and Quire allows no such name: skipped",
                name.escape_debug()
            ));
            continue;
        }
        files.push(file);
    }
    let old: Vec<&str> = files.iter().map(|file| file.name.as_str()).collect();
    let names = choice.new_names(&old)?;

    let mut databases = Vec::new();
    for (file, name) in files.into_iter().zip(names) {
        let file = rebuild_indexes(file, !args.no_check)?;
        databases.push(NamedDatabase { file, name });
    }
    Ok(databases)
}

/// Gives the indexes on expressions the values that this SQLite computes.
fn rebuild_indexes(file: ExtractedFile, check: bool) -> Result<ExtractedFile> {
    // If the schema is unreadable, the node's import fails later, with a better message.
    let Ok(schema) = SchemaInspector::open(&file.path) else { return Ok(file) };
    for index in schema.computed_indexes().unwrap_or_default() {
        let name = &file.name;
        match schema.rebuild(&index) {
            Ok(()) => say(format_args!("{name}: the index {} was rebuilt", index.escape_debug())),
            Err(error) if check => {
                let why = format!("the index {index} cannot be rebuilt: {error}");
                bail!("the database {name}: {why}. {}", remedies(name, true));
            }
            Err(error) => note(format_args!(
                "warning: {name}: the index {index} cannot be rebuilt ({error}), so writes to its \
                 table may fail: drop it after the start"
            )),
        }
    }
    drop(schema);
    ExtractedFile::measure(file.name, file.path, file.page_size)
}

/// Runs a single node without a socket, and gives it the databases.
async fn fill(
    dir: &HostDir,
    member: &MemberInfo,
    databases: Vec<NamedDatabase>,
    check: bool,
) -> Result<()> {
    let mut config = dir.config(member.id, &member.address);
    config.bootstrap = true;
    config.wait = false;
    config.timeouts.bootstrap = Some(Duration::ZERO);
    config.limits.databases = u32::MAX;
    config.limits.log_keep_bytes = limits::LOG_SEGMENT_BYTES;
    let (_unused, connections) = tokio::sync::mpsc::channel(1);
    let node = dir.start(config, Listener::Streams(connections), Arc::new(NodeDial), None).await?;
    let client = node.client(Options::default());

    let sent = async {
        for database in databases {
            let NamedDatabase { file, name } = &database;
            let sent = send(&client, &database, check).await;
            sent.map_err(|error| explain(&file.name, &error, check))?;
            let checked = if check { "checked" } else { "not checked" };
            say(format_args!("{name}: {} pages, {checked}", file.pages));
        }
        Ok(node.member().checkpoint().await.map(drop)?)
    };
    let sent = sent.await;
    node.stop_with_cluster().await;
    sent
}

async fn send(client: &Client, database: &NamedDatabase, check: bool) -> Result<()> {
    let ExtractedFile { path, page_size, pages, .. } = &database.file;
    let name = database.name.as_str().into();
    let target = ImportTarget { name, page_size: *page_size, pages: *pages, replace: false, check };
    let mut import = client.import(target).await?;
    let file = File::open(path)?;
    loop {
        let mut piece = Vec::with_capacity(limits::IMPORT_PIECE_BYTES);
        if (&file).take(limits::IMPORT_PIECE_BYTES as u64).read_to_end(&mut piece)? == 0 {
            std::fs::remove_file(path)?;
            return Ok(import.finish(None).await?);
        }
        import.send(piece.into()).await?;
    }
}

/// Replaces the advice in the node's error, which assumes that the user has an SQLite file.
fn explain(name: &str, error: &anyhow::Error, check: bool) -> anyhow::Error {
    let said = format!("{error:#}").replace(phrases::ADVICE_NO_CHECK, "");
    let why = said.replace(phrases::ADVICE_RECOVER, "");
    // The node refuses its reserved names even without the checks.
    let may_skip_check = check && !why.contains(phrases::NAMES_RESERVED);
    anyhow!("the database {name}: {why}. {}", remedies(name, may_skip_check))
}

fn remedies(name: &str, may_skip_check: bool) -> String {
    let as_it_is = if may_skip_check { " --no-check to take it as it is, or" } else { "" };
    format!(
        "Correct that on dqlite and import again, or add{as_it_is} {} to go on without it",
        leave_out(name)
    )
}
