//! Checks backups against the *inventories*: the lists of databases that a set's backup writes.
//!
//! *Invariant*: a list is evidence only for the names that it covers, and for earlier backups.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use quire_backup::inventory::{Inventory, InventoryEntry};
use quire_backup::{Header, StoragePath};
use quire_base::DatabaseId;

use super::super::RestoreRequest;
use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::{RestoreSource, UnsavedDatabase};

/// One list, with its databases by id and by name.
pub(in crate::backup::restore) struct IndexedInventory {
    pub inventory: Inventory,
    by_id: BTreeMap<DatabaseId, usize>,
    by_name: BTreeMap<String, usize>,
}

impl IndexedInventory {
    pub fn by_id(&self, id: DatabaseId) -> Option<&InventoryEntry> {
        self.by_id.get(&id).map(|at| &self.inventory.databases[*at])
    }

    pub fn by_name(&self, name: &str) -> Option<&InventoryEntry> {
        self.by_name.get(name).map(|at| &self.inventory.databases[*at])
    }
}

/// The lists of a destination, the oldest of each cluster first.
#[derive(Default)]
pub(in crate::backup::restore) struct Inventories {
    all: Vec<IndexedInventory>,
    /// The clusters with a list that cannot be read, and why.
    unreadable: Vec<(String, anyhow::Error)>,
}

impl Inventories {
    /// Call this before listing the backups. A concurrent backup then adds only later files.
    pub async fn read(destination: &StoragePath) -> Result<Inventories> {
        let mut lists = Inventories::default();
        for (cluster, read) in Inventory::read_all(destination).await? {
            match read {
                Ok(inventory) => {
                    let positions = || inventory.databases.iter().enumerate();
                    let by_id = positions().map(|(at, it)| (it.id, at)).collect();
                    let by_name = positions().map(|(at, it)| (it.name.clone(), at)).collect();
                    lists.all.push(IndexedInventory { inventory, by_id, by_name });
                }
                Err(error) => lists.unreadable.push((cluster, error)),
            }
        }
        lists.all.sort_by_key(|it| it.inventory.log_index);
        Ok(lists)
    }

    pub fn of<'a>(
        &'a self,
        cluster: &str,
    ) -> impl DoubleEndedIterator<Item = &'a IndexedInventory> {
        self.all.iter().filter(move |it| it.inventory.cluster == cluster)
    }

    /// Returns the cluster and the name of each backed-up database of clusters other than `own`.
    pub fn of_others(&self, own: &str) -> BTreeSet<(String, String)> {
        let mut found = BTreeSet::new();
        for Inventory { cluster, databases, .. } in self.all.iter().map(|it| &it.inventory) {
            let saved = databases.iter().filter(|it| cluster != own && it.version > 0);
            found.extend(saved.map(|it| (cluster.clone(), it.name.clone())));
        }
        found
    }

    /// Returns the last list of `cluster` that covers the name.
    pub fn covering(&self, cluster: &str, name: &str) -> Option<&IndexedInventory> {
        self.of(cluster).rfind(|it| it.inventory.covers(name))
    }

    /// Says whether a later list shows the database of `backup` as renamed, replaced or dropped.
    pub(crate) fn why_gone(&self, backup: &Header) -> Option<String> {
        let list = self.covering(backup.cluster.as_ref()?, &backup.database)?;
        if !list.inventory.is_later_than(backup) {
            return None;
        }
        match (list.by_id(backup.database_id?), list.by_name(&backup.database)) {
            (Some(own), _) if own.name == backup.database => None,
            (Some(own), _) => Some(format!("was renamed to {}", own.name)),
            // After a drop by mistake, any client can have created that empty database.
            (None, Some(holder)) if holder.version == 0 => None,
            (None, Some(_)) => Some("was replaced".to_owned()),
            (None, None) => Some(format!("no longer existed at {}", list.inventory.taken)),
        }
    }

    /// Reports the listed databases and versions that `source` lacks. `is_settled` is true for a
    /// database whose state after that list is known.
    pub(crate) fn add_lacking(
        &self,
        request: &RestoreRequest<'_>,
        source: &mut RestoreSource,
        is_settled: impl Fn(&IndexedInventory, &InventoryEntry) -> bool,
    ) {
        let cluster = source.cluster.clone();
        for (_, error) in self.unreadable.iter().filter(|(of, _)| *of == cluster) {
            let text =
                format!("{error:#}, so databases may be missing (--allow-stale accepts that)");
            source.diagnostics.push(Diagnostic::about(
                "the list of databases",
                DiagnosticKind::NoList,
                text,
            ));
        }

        let own =
            source.saved.iter().enumerate().filter(|it| it.1.cluster.as_ref() == Some(&cluster));
        let by_id: BTreeMap<_, _> = own.filter_map(|(at, it)| Some((it.id?, at))).collect();
        let failed =
            BTreeSet::from_iter(source.unsaved.iter().map(|it| it.diagnostic.about.clone()));
        for list in self.of(&cluster) {
            for listed @ InventoryEntry { id, name, version } in &list.inventory.databases {
                let is_last =
                    self.covering(&cluster, name).is_some_and(|it| std::ptr::eq(it, list));
                if *version == 0 || !is_last || !request.covers(name) || failed.contains(name) {
                    continue;
                }
                match by_id.get(id).map(|at| &mut source.saved[*at]) {
                    Some(saved) if saved.version < *version => {
                        let text = format!(
                            "its backup of version {version} is missing (--allow-stale restores \
                             version {})",
                            saved.version
                        );
                        saved.diagnostics.push(Diagnostic::about(
                            name,
                            DiagnosticKind::Outdated,
                            text,
                        ));
                    }
                    None if !is_settled(list, listed) => {
                        let text = "its backups are missing (--allow-unarchived accepts that)";
                        let diagnostic = Diagnostic::about(name, DiagnosticKind::Unarchived, text);
                        let unsaved = UnsavedDatabase {
                            id: Some(*id),
                            may_stay: true,
                            ..UnsavedDatabase::of(diagnostic)
                        };
                        source.unsaved.push(unsaved);
                    }
                    Some(_) | None => {}
                }
            }
        }
    }
}
