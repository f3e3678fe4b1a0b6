//! Changes of the catalog: create, rename, replace and drop a database. A change happens in memory
//! when its log entry is applied, so it cannot fail with a disk error. The next checkpoint then
//! renames or removes the files (`moves.rs`).
//!
//! A checkpoint record and a snapshot list the databases as they are *now*, but the replay of the
//! log may begin earlier. So both name the last change that their list includes, and a replay skips
//! the changes up to that entry.
//!
//! *Invariant*: the result of a change depends only on the log. It does not depend on the state of
//! this member's copies or files.

use std::sync::Arc;

use quire_base::{DatabaseId, DatabaseName};

use super::catalog::Catalog;
use super::error::Removal;
use super::store::Store;
use crate::log::LogId;

/// A rename and a drop also carry the name that the leader saw. They do nothing if an earlier entry
/// has renamed the database. So cancelling an import never drops the finished database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogChange {
    /// Creates an empty database. Without a name, the database gets a hidden name from its id.
    Create {
        name: Option<DatabaseName>,
        page_size: usize,
    },
    /// Gives the database `id` a name. If the database `replaces` has that name, removes it.
    Rename {
        id: DatabaseId,
        from: DatabaseName,
        name: DatabaseName,
        replaces: Option<DatabaseId>,
    },
    Drop {
        id: DatabaseId,
        name: DatabaseName,
    },
}

/// Result of a [`CatalogChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatalogOutcome {
    /// The change was made, now or before a restart.
    Done,
    /// Nothing changed, because the database with this id has the name.
    NameTaken(DatabaseId),
    /// Nothing changed, because the database does not exist or has another name.
    Missing,
}

impl Catalog {
    /// Returns the log entry of the last [`CatalogChange`], if there was any.
    pub fn last_change(&self) -> Option<LogId> {
        self.databases.read().last_change
    }

    /// True when the list of databases already includes the effect of the log entry `entry`. A
    /// replay must then skip the entry, if that entry creates, renames or drops a database.
    pub fn includes(&self, entry: LogId) -> bool {
        self.last_change().is_some_and(|last| entry <= last)
    }

    /// Applies the change of the log entry `entry`. The caller holds the lock of
    /// [`Catalog::applied`].
    pub fn change(&self, entry: LogId, change: &CatalogChange) -> CatalogOutcome {
        if self.includes(entry) {
            return CatalogOutcome::Done;
        }
        self.databases.write().last_change = Some(entry);
        match change {
            CatalogChange::Create { name, page_size } => {
                let name = name.clone().unwrap_or_else(|| DatabaseName::hidden(entry.index));
                if let Some(other) = self.by_name(&name) {
                    return CatalogOutcome::NameTaken(other.id());
                }
                self.create(entry.index, name, *page_size);
                CatalogOutcome::Done
            }
            CatalogChange::Rename { id, from: name, .. } | CatalogChange::Drop { id, name }
                if self.by_name(name).is_none_or(|store| store.id() != *id) =>
            {
                CatalogOutcome::Missing
            }
            CatalogChange::Rename { id, name, replaces, .. } => self.rename(*id, name, *replaces),
            CatalogChange::Drop { id, .. } => {
                let Some(store) = self.databases.write().remove(*id) else {
                    return CatalogOutcome::Missing;
                };
                store.mark_removed(Removal::Dropped);
                CatalogOutcome::Done
            }
        }
    }

    fn rename(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        replaces: Option<DatabaseId>,
    ) -> CatalogOutcome {
        // One lock covers the removal and the new name. So a reader never finds the name unused.
        let mut databases = self.databases.write();
        let Some(store) = databases.by_id.get(&id).cloned() else { return CatalogOutcome::Missing };
        let replaced: Option<Arc<Store>> = match databases.ids.get(name).copied() {
            Some(other) if other == id => return CatalogOutcome::Done,
            Some(other) if Some(other) != replaces => return CatalogOutcome::NameTaken(other),
            other => other.and_then(|other| databases.remove(other)),
        };
        databases.ids.remove(&store.name());
        store.set_name(name.clone());
        databases.insert(store);
        drop(databases);
        if let Some(replaced) = replaced {
            replaced.mark_removed(Removal::Replaced);
        }
        CatalogOutcome::Done
    }
}
