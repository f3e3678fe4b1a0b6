//! The databases that sessions use now or have used lately. Each keeps SQLite connections, so that
//! its next request need not read the schema again.
//!
//! *Invariant*: a database that is in use stays here, so that a database has only one write slot.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::database::Database;
use quire_base::DatabaseId;

/// Most databases that are checked for eviction when one more is opened. Many may be in use, and
/// the search holds the lock that each request takes.
const EVICTION_CHECKS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct OpenDatabases {
    by_id: BTreeMap<DatabaseId, Entry>,
    /// The ids by their last use, the least recent first.
    by_use: BTreeMap<u64, DatabaseId>,
    uses: u64,
}

struct Entry {
    database: Arc<Database>,
    last_use: u64,
}

impl OpenDatabases {
    pub(super) fn get(&self, id: DatabaseId) -> Option<&Arc<Database>> {
        self.by_id.get(&id).map(|entry| &entry.database)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Database>> {
        self.by_id.values().map(|entry| &entry.database)
    }

    /// Marks a database as the most recently used.
    pub(super) fn mark_used(&mut self, id: DatabaseId) {
        let Some(entry) = self.by_id.get_mut(&id) else { return };
        if entry.last_use != self.uses {
            self.uses += 1;
            self.by_use.remove(&std::mem::replace(&mut entry.last_use, self.uses));
            self.by_use.insert(self.uses, id);
        }
    }

    /// Adds a database. Returns those evicted to keep at most `count_max`. The caller drops them
    /// after it has released the lock, because that closes their connections.
    pub(super) fn add(&mut self, database: Arc<Database>, count_max: usize) -> Vec<Arc<Database>> {
        // A repair may have replaced the store. Its connections close when their sessions end.
        let id = database.store().id();
        let mut closed = Vec::from_iter(self.remove(id));

        for _ in 0..EVICTION_CHECKS_MAX {
            let oldest = self.by_use.values().next().filter(|_| self.by_id.len() >= count_max);
            let Some(&oldest) = oldest else { break };
            if self.get(oldest).is_some_and(Database::is_used) {
                self.mark_used(oldest);
            } else {
                closed.extend(self.remove(oldest));
            }
        }

        self.uses += 1;
        self.by_use.insert(self.uses, id);
        self.by_id.insert(id, Entry { database, last_use: self.uses });
        closed
    }

    /// Removes and returns the databases that were dropped, replaced or renamed.
    pub(super) fn take_gone(&mut self) -> Vec<Arc<Database>> {
        let departed = self.all().filter(|database| database.why_gone().is_some());
        let ids: Vec<_> = departed.map(|database| database.store().id()).collect();
        ids.into_iter().filter_map(|id| self.remove(id)).collect()
    }

    fn remove(&mut self, id: DatabaseId) -> Option<Arc<Database>> {
        let entry = self.by_id.remove(&id)?;
        self.by_use.remove(&entry.last_use);
        Some(entry.database)
    }
}
