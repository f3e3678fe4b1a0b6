//! `quire schema check` with real data: runs the missing updates on a private copy of a cluster's
//! database, or of a dump.
//!
//! *Invariant*: the cluster and the dump are only read.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow};
use bytesize::ByteSize;
use clap::Args;

use crate::NodeRules;
use crate::args::ServerArgs;
use crate::data::import::source::SqliteSource;
use crate::process::{progress_bar, say, unless_interrupted};
use quire_client::Options;
use quire_schema::{Database, Module, RehearsalReport};

/// A private copy of a database that is being filled with the bytes of its file. The finished copy
/// runs SQL by the rules of a node.
pub trait NewCopy {
    fn append(&mut self, bytes: &[u8]) -> Result<()>;

    fn finish(self: Box<Self>) -> Result<Box<dyn Database>>;
}

/// Begins a copy of that many bytes, in files without a name in this directory.
pub type BeginCopy = fn(&Path, u64) -> Result<Box<dyn NewCopy>>;

#[derive(Clone, Debug, Args)]
pub struct DataArgs {
    /// Try the missing updates on a private copy of this database of the cluster
    #[arg(long, value_name = "NAME", group = "data")]
    database: Option<String>,
    /// Try the missing updates on a private copy of this SQLite file, as `quire dump` writes it
    #[arg(long, value_name = "FILE", group = "data")]
    dump: Option<PathBuf>,
    /// Number of updates that a database from before the gate already contains
    #[arg(long, value_name = "N", requires = "data")]
    schema_baseline: Option<u64>,
    #[command(flatten)]
    server: ServerArgs,
}

impl DataArgs {
    /// Returns the name of the data, if the user has given any.
    pub(super) fn name(&self) -> Option<String> {
        self.database.clone().or_else(|| Some(self.dump.as_ref()?.display().to_string()))
    }

    /// Returns the copy and its size.
    async fn copy(&self, scratch: &Path, node: NodeRules) -> Result<(Box<dyn Database>, u64)> {
        if let Some(name) = &self.database {
            let client = self.server.client(Options::default())?;
            let mut dump = client.dump(name).await.with_context(|| format!("database {name}"))?;
            let mut copy = (node.begin_copy)(scratch, dump.bytes())?;
            let progress = progress_bar(dump.bytes());
            while let Some(piece) = dump.piece().await? {
                copy.append(&piece)?;
                progress.inc(piece.len() as u64);
            }
            return Ok((copy.finish()?, dump.bytes()));
        }

        let path = self.dump.as_deref().context("no data")?;
        let name = path.display().to_string();
        let mut source = SqliteSource::open(path, &name, &scratch.join("copy.db"), node.functions)?;
        let bytes = u64::from(source.pages) * u64::from(source.page_size);
        let mut copy = (node.begin_copy)(scratch, bytes)?;
        while let Some(pages) = source.next().with_context(|| name.clone())? {
            copy.append(&pages)?;
            // Yields, so that Ctrl-C can cancel the copy.
            tokio::task::yield_now().await;
        }
        Ok((copy.finish()?, bytes))
    }
}

/// `name` is the database or the dump, for messages.
pub(super) async fn run(
    dir: &Path,
    module: Module,
    (data, name): (&DataArgs, &str),
    node: NodeRules,
) -> Result<()> {
    let module = module.with_baseline(data.schema_baseline.unwrap_or(0));
    let scratch = crate::scratch::new_directory()?;
    let rehearse = async {
        let (copy, bytes) = data.copy(scratch.path(), node).await?;
        match quire_schema::rehearse(module, &*copy).await {
            Ok(rehearsed) => Ok((rehearsed, bytes)),
            Err(error) if error.is_transient() => {
                let directory = crate::scratch::directory();
                Err(anyhow!(
                    "the copy in {} has failed, not the update: {error}",
                    directory.display()
                ))
            }
            Err(error) => Err(anyhow!("on a copy of {name}: {error}")),
        }
    };
    let (rehearsed, bytes): (RehearsalReport, u64) = unless_interrupted(rehearse).await?;

    for (update, took) in &rehearsed.updates {
        say(format_args!("{update}: {:.2} s", took.as_secs_f64()));
    }
    let dir = dir.display();
    let size = ByteSize(bytes);
    let took = rehearsed.took().as_secs_f64();
    match rehearsed.updates.len() {
        0 => say(format_args!("{dir}: ok: {name} has all updates")),
        count => say(format_args!(
            "{dir}: ok: {count} of the updates ran in {took:.2} s on a copy of {name} ({size})"
        )),
    }
    Ok(())
}
