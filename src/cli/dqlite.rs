//! `quire import-dqlite` and `quire export-dqlite` convert between dqlite's data directory and that
//! of a node in [Quire's libdqlite](crate::node::hosted). `quire compare-dqlite` only says which of
//! several is the newest.
//!
//! *Invariant*: an import only reads its sources. The new directory appears whole, or not at all.

mod choice;
mod encoding;
mod export;
mod import;
mod newest;
mod pages;
mod schema;
mod segment;
mod snapshot;
mod source;
mod target;

use std::path::PathBuf;

use clap::Args;

use crate::node::hosted::HostDir;
use quire_cli::process::CommandError;

pub(crate) use export::{ExportArgs, export};
pub(crate) use import::{ImportArgs, import};
use newest::MemberDirectory;

#[derive(Clone, Debug, Args)]
pub(crate) struct CompareArgs {
    /// Directories of the stopped members, or copies of them: all of Quire's library, or all of
    /// dqlite's
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// After a power cut: accept a log of dqlite that ends in an unfinished write
    #[arg(long)]
    drop_torn_end: bool,
}

pub(crate) fn compare(args: &CompareArgs) -> Result<(), CommandError> {
    // Raft terms of dqlite and Quire cannot be compared, so all directories must be of one kind.
    let is_quire = args.dirs.iter().any(|dir| HostDir::new(dir).data().exists());
    let read = |dir: &PathBuf| {
        if is_quire {
            return MemberDirectory::of_quire(dir);
        }
        import::open(dir, args.drop_torn_end).map(|source| MemberDirectory::of_dqlite(&source))
    };
    let logs = args.dirs.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    newest::choose(&logs).map(drop)
}
