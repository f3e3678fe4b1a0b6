//! `quire import-dqlite` and `quire export-dqlite` convert between dqlite's data directory and that
//! of a [hosted](crate::node::hosted) node.
//!
//! *Invariant*: an import only reads its sources. The new directory appears whole, or not at all.

mod encoding;
mod pages;
mod segment;
mod snapshot;
mod source;

use std::fs::{File, Permissions};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow};
use clap::Args;
use tempfile::{Builder, TempDir};

use crate::node::hosted::HostDir;
use crate::node::salvage;
use crate::raft::connection::NodeDial;
use crate::server::Listener;
use quire_admin::process::{CommandError, block_on, note, say, unless_interrupted};
use quire_base::{MemberInfo, limits};
use quire_client::wire::ImportTarget;
use quire_client::{Client, Options};

use pages::{Extracted, Pages};
use source::Source;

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
}

#[derive(Clone, Debug, Args)]
pub(crate) struct ExportArgs {
    /// Directories of the stopped members, each with a `quire` in it. The newest one is converted
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Directory to create. Each member then gets a copy of it
    #[arg(long, value_name = "NEW")]
    to: PathBuf,
}

pub(crate) fn import(args: &ImportArgs) -> Result<(), CommandError> {
    let target = Target::new(&args.to, &args.dirs)?;
    let sources = args.dirs.iter().map(|dir| Source::open(dir, args.drop_torn_end));
    let sources = sources.collect::<Result<Vec<_>>>()?;
    let logs = sources.iter().map(|it| (it.dir.as_path(), it.last, it.members.as_slice()));
    let source = &sources[choose_newest(logs.collect())?];
    let dir = HostDir::new(target.building.path());
    let first = &source.members[0];
    let fill = async {
        let (source, scratch) = (source.clone(), tempfile::tempdir_in(dir.path())?);
        let mut pages = Pages::new(scratch.path());
        let extract = move || source.extract(&mut pages).and_then(|()| pages.finish());
        let databases = tokio::task::spawn_blocking(extract).await??;
        fill(&dir, first, databases).await
    };
    block_on(unless_interrupted(fill))?.with_context(|| source.describe())?;
    dir.recover(&source.members)?;
    target.finish(&source.members)
}

/// Runs a lone node without a socket, and gives it the databases.
async fn fill(dir: &HostDir, member: &MemberInfo, databases: Vec<Extracted>) -> Result<()> {
    let mut config = dir.config(member.id, &member.address);
    (config.bootstrap, config.wait) = (true, false);
    config.limits.log_keep_bytes = limits::LOG_SEGMENT_BYTES;
    let (_unused, connections) = tokio::sync::mpsc::channel(1);
    let node = dir.start(config, Listener::Streams(connections), Arc::new(NodeDial)).await?;
    let client = node.client(Options::default());
    let sent = async {
        for database in databases {
            let name = &database.name;
            send(&client, &database).await.with_context(|| format!("the database {name}"))?;
            say(format_args!("{name}: {} pages, checked", database.pages));
        }
        Ok(node.member().checkpoint().await.map(drop)?)
    };
    let sent = sent.await;
    node.stop_with_cluster().await;
    sent
}

async fn send(client: &Client, database: &Extracted) -> Result<()> {
    let Extracted { name, path, page_size, pages } = database;
    let (name, page_size, pages) = (name.as_str().into(), *page_size, *pages);
    let target = ImportTarget { name, page_size, pages, replace: false, check: true };
    let (mut import, file) = (client.import(target).await?, File::open(path)?);
    loop {
        let mut piece = Vec::with_capacity(limits::IMPORT_PIECE_BYTES);
        if (&file).take(limits::IMPORT_PIECE_BYTES as u64).read_to_end(&mut piece)? == 0 {
            std::fs::remove_file(path)?;
            return Ok(import.finish(None).await?);
        }
        import.send(piece.into()).await?;
    }
}

pub(crate) fn export(args: &ExportArgs) -> Result<(), CommandError> {
    let target = Target::new(&args.to, &args.dirs)?;
    let mut found = Vec::new();
    for dir in args.dirs.iter().map(HostDir::new) {
        let last = dir.last_entry()?.map_or((0, 0), |last| (last.term, last.index));
        found.push((last, dir.members()?, dir));
    }
    let logs = found.iter().map(|(last, members, dir)| (dir.path(), *last, members.as_slice()));
    let (_, members, dir) = &found[choose_newest(logs.collect())?];
    let databases = salvage::open(&dir.data())?;
    snapshot::write(target.building.path(), members, &databases)?;
    target.finish(members)
}

/// A directory, the term and the index of its last entry, and its members.
type Log<'a> = (&'a Path, (u64, u64), &'a [MemberInfo]);

fn choose_newest(logs: Vec<Log<'_>>) -> Result<usize, CommandError> {
    let newest = (0..logs.len()).rev().max_by_key(|at| logs[*at].1).unwrap_or(0);
    let (chosen, _, members) = logs[newest];
    if members.is_empty() {
        return Err(CommandError::Usage(format!("{} has no cluster's data", chosen.display())));
    }
    let is_listed = |it: &MemberInfo| members.iter().any(|other| other.address == it.address);
    for (at, (dir, (term, index), own)) in logs.iter().enumerate() {
        // A cluster begins with one member, which may have left since.
        if own.len() > 1 && !own.iter().any(is_listed) {
            let (one, other) = (chosen.display(), dir.display());
            return Err(CommandError::Usage(format!(
                "{one} and {other} are of different clusters"
            )));
        }
        let mark = if at == newest { ", the newest" } else { "" };
        say(format_args!("{}: term {term}, entry {index}{mark}", dir.display()));
    }
    let voters = members.iter().filter(|it| it.votes()).count();
    if logs.len() <= voters / 2 {
        note(format_args!(
            "warning: the cluster has {voters} voters, and one that you did not name may have newer \
             writes: name the directories of all"
        ));
    }
    Ok(newest)
}

/// A new directory. It gets its name when it is complete.
struct Target<'a> {
    path: &'a Path,
    building: TempDir,
}

impl Target<'_> {
    fn new<'a>(path: &'a Path, sources: &[PathBuf]) -> Result<Target<'a>, CommandError> {
        let wrong = |why: &dyn std::fmt::Display| {
            CommandError::Usage(format!("--to {}: {why}", path.display()))
        };
        if path.exists() && !path.read_dir().is_ok_and(|mut names| names.next().is_none()) {
            return Err(wrong(&"it exists: name a new directory"));
        }
        let parent =
            quire_disk::directory_of(path).canonicalize().map_err(|error| wrong(&error))?;
        if sources.iter().any(|it| it.canonicalize().is_ok_and(|it| parent.starts_with(it))) {
            return Err(wrong(&"it is inside of a source: name a directory beside that"));
        }
        let building = Builder::new()
            .prefix(".quire-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)
            .map_err(|error| wrong(&error))?;
        Ok(Target { path, building })
    }

    fn finish(self, members: &[MemberInfo]) -> Result<(), CommandError> {
        let sync = |dir: &Path| File::open(dir)?.sync_all();
        sync(self.building.path())
            .and_then(|()| std::fs::rename(self.building.path(), self.path))
            .and_then(|()| sync(quire_disk::directory_of(self.path)))
            .map_err(|error| anyhow!("{}: {error}", self.path.display()))?;
        say(format_args!("{} is ready. Give a copy of it to each member:", self.path.display()));
        for MemberInfo { id, address, role } in members {
            say(format_args!("  {id} at {}, {role}", address.escape_debug()));
        }
        Ok(())
    }
}
