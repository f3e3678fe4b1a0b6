//! Renames and removes the files of databases after changes of the catalog (`changes.rs`).
//!
//! The files of a database share a *stem*: `STEM.db`, `STEM.sum` and `STEM.ckpt`. Normally the stem
//! is the database's name. After a change, the stem differs from the name until the next
//! checkpoint. That checkpoint works in rounds:
//!
//! 1. choose *moves*: remove the files of removed databases, and rename files to unused stems;
//! 2. write the checkpoint record with the moves and the new stems: *the commit point*;
//! 3. make the moves, and fsync the directory.
//!
//! A stem that one round frees is used in the next round. A starting node repeats the moves of its
//! record. A move that was already made changes nothing.
//!
//! *Invariant*: no stem occurs twice in the moves of one record. A freed stem is used again only
//! after a later record is durable, so repeating a move never touches another database's files.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use quire_base::DatabaseName;
use quire_disk::{Disk, if_found};

use super::database::{ckpt_path, temporary_path};
use super::record::FileMove;
use crate::pages::base_file::{pages_path, sums_path};
use crate::pages::store::Store;

/// A move of the files of `store`.
#[derive(Clone)]
pub(crate) struct StoreMove {
    pub(crate) store: Arc<Store>,
    /// New stem. `None` removes the files.
    pub(crate) to: Option<DatabaseName>,
}

impl StoreMove {
    pub(crate) fn to_file_move(&self) -> FileMove {
        FileMove { from: self.store.stem(), to: self.to.clone() }
    }

    /// Makes the move while the store may have readers. Can be repeated after an error.
    pub(crate) fn make(&self, disk: &dyn Disk) -> io::Result<()> {
        let store = &self.store;
        let _no_other_use = store.checkpointing.lock();
        match &self.to {
            Some(to) if store.stem() == *to => {}
            Some(to) => {
                let paths = [pages_path(to.as_str()), sums_path(to.as_str())];
                store.base.rename(paths, |from, to| rename(disk, from, to))?;
                self.to_file_move().make(disk)?;
                *store.stem.lock() = to.clone();
            }
            None => {
                store.prepare_file_removal();
                self.to_file_move().make(disk)?;
            }
        }
        Ok(())
    }
}

impl FileMove {
    /// Renames or removes the files that are still at the old stem.
    pub(crate) fn make(&self, disk: &dyn Disk) -> io::Result<()> {
        for path in [pages_path, sums_path, ckpt_path, temporary_path] {
            let from = path(self.from.as_str());
            match &self.to {
                Some(to) => rename(disk, &from, &path(to.as_str()))?,
                None => remove(disk, &from)?,
            }
        }
        Ok(())
    }
}

/// Chooses the moves of the next round. `listed` has each database with its name. `removed` has the
/// databases that are gone but still have files.
pub(crate) fn choose(
    listed: &[(Arc<Store>, DatabaseName)],
    removed: &[Arc<Store>],
) -> Vec<StoreMove> {
    let misplaced = || listed.iter().filter(|(store, name)| store.stem() != *name);
    // Some file systems ignore case.
    let lower = |stem: &DatabaseName| stem.as_str().to_ascii_lowercase();
    let leaving = misplaced().map(|(store, _)| store).chain(removed);
    let used: BTreeSet<String> = leaving.map(|store| lower(&store.stem())).collect();
    let to = |store: &Arc<Store>, to| StoreMove { store: store.clone(), to };
    let removals = removed.iter().map(|store| to(store, None));
    let free = misplaced().filter(|(_, name)| !used.contains(&lower(name)));
    let moves: Vec<_> =
        removals.chain(free.map(|(store, name)| to(store, Some(name.clone())))).collect();
    if !moves.is_empty() {
        return moves;
    }
    // Databases have exchanged their names, so each waits for the stem of another one. They first
    // move to the temporary stem `_ID`, which no other database can use.
    let hidden = misplaced().map(|(store, _)| (store, DatabaseName::hidden(store.id())));
    let hidden = hidden.filter(|(store, hidden)| store.stem() != *hidden);
    hidden.map(|(store, hidden)| to(store, Some(hidden))).collect()
}

/// Returns the stems of the node's files in `databases/`. A crash can leave files of a database
/// that no record lists yet. A `NAME.db` on its own may be an operator's file, so it does not
/// count.
pub(crate) fn stems_on(disk: &dyn Disk) -> io::Result<BTreeSet<DatabaseName>> {
    let stem = |file: &String| {
        let hidden = file.strip_suffix(".db").filter(|stem| stem.starts_with('_'));
        DatabaseName::stored(file.strip_suffix(".sum").or(hidden)?).ok()
    };
    Ok(disk.list("databases")?.iter().filter_map(stem).collect())
}

/// Removes a file, if it exists.
pub(crate) fn remove(disk: &dyn Disk, path: &str) -> io::Result<()> {
    if_found(disk.remove(path)).map(drop)
}

/// Renames a file, if it exists.
fn rename(disk: &dyn Disk, from: &str, to: &str) -> io::Result<()> {
    if from != to && disk.exists(from)? { disk.rename(from, to) } else { Ok(()) }
}
