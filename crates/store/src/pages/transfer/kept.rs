//! The databases of a snapshot that the receiver already has. It *keeps* their files, so they need
//! no room for a second copy, and no write.
//!
//! The receiver compares its files with the offer three times: first, to choose what to keep; when
//! all pages have arrived, where a difference only fails the transfer; and before the install's
//! commit point.
//!
//! *Invariant*: from the second comparison until the install, no checkpoint runs. Only a checkpoint
//! could change or rename the files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;

use quire_base::DatabaseId;
use quire_base::planted::{Bug, planted};

use super::claim::TransferClaim;
use crate::pages::{Catalog, DatabaseDescription, PagesError, Store};

pub(super) struct KeptDatabases {
    databases: BTreeMap<DatabaseId, (Arc<Store>, DatabaseDescription)>,
    /// The catalog's lock for checkpoints.
    checkpointing: Arc<Mutex<()>>,
}

impl KeptDatabases {
    /// Chooses those of the `offered` databases whose files can stay.
    pub(super) fn choose(catalog: &Catalog, offered: &[DatabaseDescription]) -> KeptDatabases {
        let mut databases = BTreeMap::new();
        for offered in offered {
            if let Some(store) = catalog.by_id(offered.id).filter(|it| it.has_files_of(offered)) {
                databases.insert(offered.id, (store, offered.clone()));
            }
        }
        KeptDatabases { databases, checkpointing: catalog.checkpointing.clone() }
    }

    pub(super) fn contains(&self, id: DatabaseId) -> bool {
        self.databases.contains_key(&id)
    }

    /// Compares again, and prevents checkpoints until `claim` is dropped. Blocks.
    pub(super) fn hold(&self, claim: &TransferClaim) -> Result<(), PagesError> {
        if self.databases.is_empty() {
            return Ok(());
        }
        let _no_checkpoint = self.checkpointing.lock();
        if !self.databases.values().all(|(store, offered)| store.has_files_of(offered)) {
            return Err(CHANGED);
        }
        claim.claims.keeps_files.store(true, Ordering::Release);
        Ok(())
    }

    /// Checks that the files are still the offered ones. A damage flag set meanwhile is ignored:
    /// the install reopens the databases, so reads will detect that damage again.
    pub(super) fn check_files(&self) -> Result<(), PagesError> {
        let mut databases = self.databases.values();
        if databases.all(|(store, offered)| store.has_base_of(offered)) {
            Ok(())
        } else {
            Err(CHANGED)
        }
    }
}

const CHANGED: PagesError = PagesError::Refused("a database has changed during the transfer");

impl Store {
    /// True if this copy is undamaged, and its files are those of `offered`.
    fn has_files_of(&self, offered: &DatabaseDescription) -> bool {
        self.is_healthy() && self.applied() == offered.position.point && self.has_base_of(offered)
    }

    /// True if the base file has the offered version and name. Versions in the overlay do not
    /// count: only the log could bring them back after a restart, and the install purges the log.
    fn has_base_of(&self, offered: &DatabaseDescription) -> bool {
        let base = self.description();
        (base.position == offered.position || planted(Bug::SnapshotKeepsOverlay))
            && base.page_size == offered.page_size
            && !self.half_copied.load(Ordering::Acquire)
            // The install removes and overwrites files by their names.
            && self.stem() == offered.name
    }
}
