//! Receives databases from another member. `incoming/ID.db` and `incoming/ID.sum` have the layout
//! of a base file and its page hashes. ID is the id of the database, in decimal.
//!
//! The sender first offers the hash of each page. A page that `incoming/` already has with that
//! hash is not requested, so an interrupted transfer continues where it stopped. If this member's
//! own copy of the database has the page with that hash, the page is copied locally. Every page is
//! read and hashed before it is accepted. A snapshot leaves out the databases that this member
//! already has as a whole: see `kept.rs`.
//!
//! When all pages have arrived, the files are synced and moved to `databases/.ID.db` and
//! `databases/.ID.sum`. These names are free, because no database name begins with a dot. Then
//! `install.rs` renames the files to `NAME.db` and `NAME.sum`.
//!
//! *Invariant*: a [`ReadyTransfer`] is complete, durable, and verified against page hashes and
//! digests.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use quire_base::DatabaseId;
use quire_base::planted::{Bug, planted};
use quire_disk::Disk;

use super::claim::{TransferClaim, TransferProgress};
use super::kept::KeptDatabases;
use crate::log::LogId;
use crate::pages::PagesError::Refused;
use crate::pages::base::Base;
use crate::pages::base_file::{BaseRead, HASH_BYTES};
use crate::pages::checkpoint::moves::remove;
use crate::pages::overlap::overlap;
use crate::pages::{
    AppliedState, Catalog, DatabaseDescription, PageNo, PagesError, Store, is_page_size, page_hash,
};

/// Directory of the databases that are being received.
pub(crate) const DIR: &str = "incoming";

/// Paths of the received pages and of their hashes before the install.
pub(super) fn staged_paths(id: DatabaseId) -> [String; 2] {
    ["db", "sum"].map(|kind| format!("databases/.{id}.{kind}"))
}

fn incoming_paths(id: DatabaseId) -> [String; 2] {
    ["db", "sum"].map(|kind| format!("{DIR}/{id}.{kind}"))
}

struct IncomingDatabase {
    description: DatabaseDescription,
    /// The files in `incoming/`. `None` if this member already has the database (`kept.rs`).
    file: Option<Base>,
    /// This member's own copy, from which pages can be taken.
    own: Option<Arc<Store>>,
    /// Next page for which a hash is expected.
    next: PageNo,
    /// XOR of the received hashes.
    digest: u128,
    /// Requested pages that have not arrived yet, with their hashes.
    awaited: BTreeMap<PageNo, u128>,
}

/// A transfer of databases to this member.
pub struct IncomingTransfer {
    claim: TransferClaim,
    disk: Arc<dyn Disk>,
    scope: TransferScope,
    databases: BTreeMap<DatabaseId, IncomingDatabase>,
    kept: KeptDatabases,
    count: PageCount,
}

/// Number of pages of a transfer, by source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PageCount {
    pub received: u64,
    /// Pages from an earlier attempt, or from this member's own copy.
    pub found: u64,
}

/// Databases that a transfer replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransferScope {
    /// All databases of this member. Afterwards the member's applied state is `applied`.
    /// `last_change` is the log entry of the last change of the catalog that the databases include.
    Whole { applied: AppliedState, last_change: Option<LogId> },
    /// Only the offered databases, for a repair. The member's applied state does not change.
    Part,
}

/// Received databases: complete, verified and durable. Dropping this value allows another transfer.
pub struct ReadyTransfer {
    pub(crate) scope: TransferScope,
    /// All offered databases, including those that this member already had.
    pub(crate) databases: Vec<DatabaseDescription>,
    pub(super) kept: KeptDatabases,
    _claim: TransferClaim,
}

impl IncomingTransfer {
    /// Begins to receive `databases`. [`TransferScope::Whole`] cancels an unfinished transfer.
    /// [`TransferScope::Part`] is refused while there is another transfer.
    pub fn begin(
        catalog: &Catalog,
        scope: TransferScope,
        databases: Vec<DatabaseDescription>,
    ) -> Result<IncomingTransfer, PagesError> {
        let whole = scope != TransferScope::Part;
        let claim = TransferClaim::take(&catalog.claims, whole)?;
        let entered = claim.lock_if_newest()?;
        // An install that stopped at a disk error must finish first. It still needs its install
        // record and its received files, and this transfer would remove or overwrite them.
        if catalog.unfinished_install.lock().is_some() {
            let _no_checkpoint = catalog.checkpointing.lock();
            catalog.finish_install()?;
        }
        let disk = catalog.disk().clone();
        disk.create_dir(DIR)?;
        disk.sync_dir("")?;
        check_offer(catalog, &scope, &databases)?;

        // A repair keeps no files: a damaged copy may have the offered version and digest.
        let kept = KeptDatabases::choose(catalog, if whole { &databases } else { &[] });
        let differing: Vec<_> = databases.iter().filter(|it| !kept.contains(it.id)).collect();
        if whole {
            remove_others(&*disk, &differing)?;
        }
        check_room(&*disk, &differing)?;

        let pages_total =
            databases.iter().map(|one| u64::from(one.position.point.page_count)).sum();
        *claim.claims.progress.lock() = Some(TransferProgress { pages: 0, pages_total });
        let mut receiving = BTreeMap::new();
        for description in databases {
            let id = description.id;
            let file = (!kept.contains(id)).then(|| allocate(catalog, &description)).transpose()?;
            let own = catalog.by_id(id).filter(|store| store.page_size() == description.page_size);
            let awaited = BTreeMap::new();
            receiving.insert(
                id,
                IncomingDatabase { description, file, own, next: 1, digest: 0, awaited },
            );
        }
        drop(entered);
        let count = PageCount::default();
        Ok(IncomingTransfer { claim, disk, scope, databases: receiving, kept, count })
    }

    /// Returns the pages that this member lacks, in ascending order. `hashes` begin at page
    /// `first`. The caller passes the hash of every page once, in order.
    pub fn missing(
        &mut self,
        database: DatabaseId,
        first: PageNo,
        hashes: &[u128],
    ) -> Result<Vec<PageNo>, PagesError> {
        let _entered = self.claim.lock_if_newest()?;
        let receiving = self
            .databases
            .get_mut(&database)
            .ok_or(Refused("received page hashes of a database that was not offered"))?;
        if first != receiving.next {
            return Err(Refused("the page hashes arrived out of order"));
        }
        let mut missing = Vec::new();
        let mut content = vec![0; receiving.description.page_size];
        for (page, wanted) in (first..=PageNo::MAX).zip(hashes) {
            if page > receiving.description.position.point.page_count {
                return Err(Refused("received the hash of a page beyond the end of the database"));
            }
            if receiving.find_locally(page, *wanted, &mut content)? {
                self.count.found += 1;
            } else {
                missing.push(page);
                receiving.awaited.insert(page, *wanted);
            }
            receiving.digest ^= *wanted;
            receiving.next = page + 1;
        }
        if let Some(progress) = &mut *self.claim.claims.progress.lock() {
            progress.pages = self.count.found + self.count.received;
        }
        Ok(missing)
    }

    /// Stores missing pages, from `first` on. `pages` contains whole pages.
    pub fn receive(
        &mut self,
        database: DatabaseId,
        first: PageNo,
        pages: &[u8],
    ) -> Result<(), PagesError> {
        let _entered = self.claim.lock_if_newest()?;
        let receiving = self
            .databases
            .get_mut(&database)
            .ok_or(Refused("received pages of a database that was not offered"))?;
        for (page, content) in
            (first..=PageNo::MAX).zip(pages.chunks(receiving.description.page_size))
        {
            let wanted = receiving
                .awaited
                .get(&page)
                .copied()
                .ok_or(Refused("received a page that was not requested"))?;
            let whole = content.len() == receiving.description.page_size;
            if !whole || page_hash(page, content) != wanted {
                return Err(Refused("received a page that does not match its hash"));
            }
            if let Some(file) = &receiving.file {
                file.open()?.write(page, content, wanted)?;
            }
            receiving.awaited.remove(&page);
            self.count.received += 1;
        }
        Ok(())
    }

    pub fn page_count(&self) -> PageCount {
        self.count
    }

    /// Checks that all pages have arrived and makes them durable. Then moves the files to
    /// `databases/`, so that an install needs only renames within one directory.
    pub fn finish(self) -> Result<ReadyTransfer, PagesError> {
        let IncomingTransfer { claim, disk, scope, databases, kept, .. } = self;
        let mut entered = claim.lock_if_newest()?;
        for receiving in databases.values() {
            let point = receiving.description.position.point;
            if receiving.next != point.page_count + 1 || !receiving.awaited.is_empty() {
                return Err(Refused("the transfer ended before all pages arrived"));
            }
            if receiving.digest != point.digest {
                return Err(Refused("the received pages do not match the digest of the database"));
            }
        }

        let received: Vec<&IncomingDatabase> =
            databases.values().filter(|it| it.file.is_some()).collect();
        overlap(&*disk, &received, |it| it.sync()).into_iter().collect::<Result<(), _>>()?;
        disk.sync_dir(DIR)?;

        kept.hold(&claim)?;
        for id in received.iter().map(|it| it.description.id) {
            for (from, to) in incoming_paths(id).iter().zip(staged_paths(id)) {
                disk.rename(from, &to)?;
            }
        }
        // Syncs `databases/` first, so that a power cut cannot lose both names of a renamed file.
        disk.sync_dir("databases")?;
        disk.sync_dir(DIR)?;
        entered.ready = true;
        drop(entered);
        let databases = databases.into_values().map(|receiving| receiving.description).collect();
        Ok(ReadyTransfer { scope, databases, kept, _claim: claim })
    }
}

impl IncomingDatabase {
    /// Returns true if the file in `incoming/` or this member's own copy has the page with the hash
    /// `wanted`. Writes the page to the file in `incoming/` in both cases: after a failed sync, a
    /// page can be read although no later sync makes it durable.
    fn find_locally(
        &self,
        page: PageNo,
        wanted: u128,
        content: &mut [u8],
    ) -> Result<bool, PagesError> {
        let Some(file) = &self.file else { return Ok(true) };
        let found = file.open()?.read(page, content)?;
        if found != BaseRead::Good(wanted) {
            if planted(Bug::SnapshotMixed) && found != BaseRead::Mismatch {
                return Ok(true);
            }
            let Some(own) = &self.own else { return Ok(false) };
            if !own.page_with_hash(page, wanted, content)? {
                return Ok(false);
            }
        }
        file.open()?.write(page, content, wanted)?;
        Ok(true)
    }

    fn sync(&self) -> Result<(), PagesError> {
        if let Some(file) = &self.file {
            file.open()?.finish(self.description.position.point.page_count)?;
        }
        Ok(())
    }
}

/// Checks that the offered databases have valid sizes and different ids. Their names must differ
/// too, because their files are named after them. With [`TransferScope::Part`], each offered
/// database must also exist here with the same id. Its name may differ, because the sender may be
/// before or after a renaming.
fn check_offer(
    catalog: &Catalog,
    scope: &TransferScope,
    databases: &[DatabaseDescription],
) -> Result<(), PagesError> {
    let mut names = BTreeSet::new();
    let mut ids = BTreeSet::new();
    for description in databases {
        if !names.insert(&description.name) {
            return Err(Refused("two databases with the same name were offered"));
        }
        if !ids.insert(description.id) {
            return Err(Refused("the same database was offered twice"));
        }
        if description.position.point.page_count == PageNo::MAX {
            return Err(Refused("the offered database has too many pages"));
        }
        if !is_page_size(description.page_size) {
            return Err(Refused("the offered database has an invalid page size"));
        }
    }
    let is_here = |description: &DatabaseDescription| catalog.by_id(description.id).is_some();
    if *scope == TransferScope::Part && !databases.iter().all(is_here) {
        return Err(Refused("this node does not have the offered database"));
    }
    Ok(())
}

/// Removes all received files but those of `databases`. Earlier transfers left them, and this one
/// needs their space.
fn remove_others(disk: &dyn Disk, databases: &[&DatabaseDescription]) -> io::Result<()> {
    let needed: BTreeSet<String> = databases.iter().flat_map(|it| incoming_paths(it.id)).collect();
    for name in disk.list(DIR)? {
        let path = format!("{DIR}/{name}");
        if !needed.contains(&path) {
            disk.remove(&path)?;
        }
    }
    Ok(())
}

/// Fails if `databases` do not fit on the disk. A transfer that tried anyway would fill the disk.
fn check_room(disk: &dyn Disk, databases: &[&DatabaseDescription]) -> io::Result<()> {
    let bytes_of = |it: &&DatabaseDescription| {
        u64::from(it.position.point.page_count) * (it.page_size as u64 + HASH_BYTES)
    };
    let needed = databases.iter().map(bytes_of).fold(0, u64::saturating_add);
    let mut room = disk.available_bytes()?;
    if needed <= room {
        return Ok(());
    }

    // An earlier attempt may have taken a part of the space.
    for path in databases.iter().flat_map(|it| incoming_paths(it.id)) {
        if disk.exists(&path)? {
            room += disk.open(&path)?.len()?;
        }
    }
    if needed <= room {
        return Ok(());
    }
    let [needed, missing] = [needed, needed - room].map(|bytes| bytes.div_ceil(1 << 20));
    let what = format!(
        "a second copy of the databases that differ needs {needed} MiB, and the disk lacks \
         {missing} MiB of that: free some space"
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, what))
}

/// Creates the files of a database in `incoming/`, and reserves their space. Their names become
/// durable in [`IncomingTransfer::finish`].
fn allocate(catalog: &Catalog, description: &DatabaseDescription) -> Result<Base, PagesError> {
    let paths = incoming_paths(description.id);
    let file = Base::new(&catalog.node, None, paths, description.page_size, false);
    file.open()?.allocate(description.position.point.page_count)?;
    Ok(file)
}

/// Removes the pages that an unfinished repair has received for a database that is now gone.
pub(crate) fn remove_received(disk: &dyn Disk, id: DatabaseId) -> io::Result<()> {
    incoming_paths(id).iter().try_for_each(|path| remove(disk, path))
}

/// Moves complete files that were never installed back to `incoming/`, for the next transfer.
pub(super) fn take_back_staged(disk: &dyn Disk) -> io::Result<()> {
    for name in disk.list("databases")? {
        let Some(received) = name.strip_prefix('.') else { continue };
        if received.ends_with(".db") || received.ends_with(".sum") {
            disk.create_dir(DIR)?;
            disk.rename(&format!("databases/{name}"), &format!("{DIR}/{received}"))?;
        }
    }
    Ok(())
}
