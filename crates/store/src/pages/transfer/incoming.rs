//! Receives databases from another member. `incoming/ID.db` and `incoming/ID.sum` have the layout
//! of a base file and its page hashes. ID is the id of the database, in decimal.
//!
//! The sender first offers the hash of each page. A page that `incoming/` already has with that
//! hash is not requested, so an interrupted transfer continues where it stopped. If this member's
//! own copy of the database has the page with that hash, the page is copied locally. Every page is
//! read and hashed before it is accepted.
//!
//! When all pages have arrived, the files are synced and moved to `databases/.ID.db` and
//! `databases/.ID.sum`. These names are free, because no database name begins with a dot. Then
//! `install.rs` renames the files to `NAME.db` and `NAME.sum`.
//!
//! *Invariant*: there is one transfer at a time. A [`Ready`] transfer is complete, durable, and
//! verified against page hashes and digests.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use quire_base::DatabaseId;
use quire_base::planted::{Bug, planted};
use quire_disk::Disk;

use crate::log::LogId;
use crate::pages::base::Base;
use crate::pages::base_file::BaseRead;
use crate::pages::checkpoint::moves::remove;
use crate::pages::{
    Applied, Catalog, DatabaseDescription, PageNo, PagesError, Store, is_page_size, page_hash,
};

/// Directory of the databases that are being received.
pub(crate) const DIR: &str = "incoming";

/// Path of a received file before the install. `kind` is `db` or `sum`.
pub(super) fn staged_path(id: DatabaseId, kind: &str) -> String {
    format!("databases/.{id}.{kind}")
}

fn incoming_path(id: DatabaseId, kind: &str) -> String {
    format!("{DIR}/{id}.{kind}")
}

/// Guard of `incoming/`: only one transfer may write there.
#[derive(Default)]
pub(crate) struct Claims {
    state: Mutex<ClaimState>,
    /// Progress of the transfer. Has its own lock, because `state` is locked during file writes.
    progress: Mutex<Option<Progress>>,
}

/// Progress of a transfer: the number of pages that this member has, and the total.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub pages: u64,
    pub pages_total: u64,
}

impl Catalog {
    /// Returns the progress of the transfer to this member, if one is running.
    pub fn incoming_progress(&self) -> Option<Progress> {
        *self.claims().progress.lock()
    }
}

#[derive(Default)]
struct ClaimState {
    /// Number of the newest transfer. Older ones must stop.
    newest: u64,
    /// True while there is a transfer.
    open: bool,
    /// True while a complete transfer waits for its install. No other transfer may begin then.
    ready: bool,
}

/// Right to write under `incoming/`, until a newer transfer takes it.
struct Claim {
    claims: Arc<Claims>,
    number: u64,
}

impl Claim {
    /// Takes the right to write. If `whole` (a transfer of all databases), cancels an incomplete
    /// transfer. Fails while a complete transfer waits for its install. Without `whole`, also fails
    /// while another transfer is running.
    fn take(claims: &Arc<Claims>, whole: bool) -> io::Result<Claim> {
        let mut state = claims.state.lock();
        if state.ready || state.open && !whole {
            return Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                "another transfer is running; try again later",
            ));
        }
        state.newest += 1;
        state.open = true;
        Ok(Claim { claims: claims.clone(), number: state.newest })
    }

    /// Locks out all other transfers while the guard lives. Fails if a newer transfer has begun.
    fn enter(&self) -> io::Result<MutexGuard<'_, ClaimState>> {
        let state = self.claims.state.lock();
        if state.newest == self.number {
            Ok(state)
        } else {
            Err(io::Error::other("a newer transfer has replaced this one"))
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut state = self.claims.state.lock();
        if state.newest == self.number {
            (state.open, state.ready) = (false, false);
            *self.claims.progress.lock() = None;
        }
    }
}

struct Receiving {
    described: DatabaseDescription,
    file: Base,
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
pub struct Incoming {
    claim: Claim,
    disk: Arc<dyn Disk>,
    scope: Scope,
    databases: BTreeMap<DatabaseId, Receiving>,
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
pub enum Scope {
    /// All databases of this member. Afterwards the member's applied state is `applied`.
    /// `last_change` is the log entry of the last change of the catalog that the databases include.
    Whole { applied: Applied, last_change: Option<LogId> },
    /// Only the offered databases, for a repair. The member's applied state does not change.
    Part,
}

/// Received databases: complete, verified and durable. Dropping this value allows another transfer.
pub struct Ready {
    pub(crate) scope: Scope,
    pub(crate) databases: Vec<DatabaseDescription>,
    _claim: Claim,
}

fn refused(what: &'static str) -> PagesError {
    PagesError::Refused(what)
}

impl Incoming {
    /// Begins to receive `databases`. [`Scope::Whole`] cancels an unfinished transfer.
    /// [`Scope::Part`] is refused while there is another transfer.
    pub fn begin(
        catalog: &Catalog,
        scope: Scope,
        databases: Vec<DatabaseDescription>,
    ) -> Result<Incoming, PagesError> {
        let whole = scope != Scope::Part;
        let claim = Claim::take(catalog.claims(), whole)?;
        let entered = claim.enter()?;
        // An install that stopped at a disk error must finish first. It still needs its install
        // record and its received files, and this transfer would remove or overwrite them.
        if catalog.unfinished.lock().is_some() {
            let _no_checkpoint = catalog.checkpointing.lock();
            catalog.finish_install()?;
        }
        let disk = catalog.disk().clone();
        disk.create_dir(DIR)?;
        disk.sync_dir("")?;
        if whole {
            remove_others(&*disk, &databases)?;
        }
        check_names(catalog, &scope, &databases)?;
        let pages_total = databases.iter().map(|one| u64::from(one.folded.point.page_count)).sum();
        *claim.claims.progress.lock() = Some(Progress { pages: 0, pages_total });
        let mut receiving = BTreeMap::new();
        for described in databases {
            if described.folded.point.page_count == PageNo::MAX {
                return Err(refused("the offered database has too many pages"));
            }
            if !is_page_size(described.page_size) {
                return Err(refused("the offered database has an invalid page size"));
            }
            let paths = [incoming_path(described.id, "db"), incoming_path(described.id, "sum")];
            let file = Base::new(&catalog.node, DIR, paths, described.page_size, false);
            // Fails early if the disk is too small.
            file.open()?.allocate(described.folded.point.page_count)?;
            let fits = |store: &Arc<Store>| store.page_size() == described.page_size;
            let own = catalog.by_id(described.id).filter(fits);
            let (id, next) = (described.id, 1);
            let awaited = BTreeMap::new();
            let one = Receiving { described, file, own, next, digest: 0, awaited };
            if receiving.insert(id, one).is_some() {
                return Err(refused("the same database was offered twice"));
            }
        }
        drop(entered);
        let count = PageCount::default();
        Ok(Incoming { claim, disk, scope, databases: receiving, count })
    }

    /// Returns the pages that this member lacks, in ascending order. `hashes` begin at page
    /// `first`. The caller passes the hash of every page once, in order.
    pub fn missing(
        &mut self,
        database: DatabaseId,
        first: PageNo,
        hashes: &[u128],
    ) -> Result<Vec<PageNo>, PagesError> {
        let _entered = self.claim.enter()?;
        let receiving = self
            .databases
            .get_mut(&database)
            .ok_or(refused("received page hashes of a database that was not offered"))?;
        if first != receiving.next {
            return Err(refused("the page hashes arrived out of order"));
        }
        let mut missing = Vec::new();
        let mut content = vec![0; receiving.described.page_size];
        for (page, wanted) in (first..=PageNo::MAX).zip(hashes) {
            if page > receiving.described.folded.point.page_count {
                return Err(refused("received the hash of a page beyond the end of the database"));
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
        let _entered = self.claim.enter()?;
        let receiving = self
            .databases
            .get_mut(&database)
            .ok_or(refused("received pages of a database that was not offered"))?;
        for (page, content) in
            (first..=PageNo::MAX).zip(pages.chunks(receiving.described.page_size))
        {
            let wanted = receiving
                .awaited
                .get(&page)
                .copied()
                .ok_or(refused("received a page that was not requested"))?;
            let whole = content.len() == receiving.described.page_size;
            if !whole || page_hash(page, content) != wanted {
                return Err(refused("received a page that does not match its hash"));
            }
            receiving.file.open()?.write(page, content, wanted)?;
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
    pub fn finish(self) -> Result<Ready, PagesError> {
        let Incoming { claim, disk, scope, databases, .. } = self;
        let mut entered = claim.enter()?;
        for receiving in databases.values() {
            let point = receiving.described.folded.point;
            if receiving.next != point.page_count + 1 || !receiving.awaited.is_empty() {
                return Err(refused("the transfer ended before all pages arrived"));
            }
            if receiving.digest != point.digest {
                return Err(refused("the received pages do not match the digest of the database"));
            }
            receiving.file.open()?.finish(point.page_count)?;
        }
        disk.sync_dir(DIR)?;
        for id in databases.keys() {
            for kind in ["db", "sum"] {
                disk.rename(&incoming_path(*id, kind), &staged_path(*id, kind))?;
            }
        }
        // Syncs `databases/` first, so that a power cut cannot lose both names of a renamed file.
        disk.sync_dir("databases")?;
        disk.sync_dir(DIR)?;
        entered.ready = true;
        drop(entered);
        let databases = databases.into_values().map(|receiving| receiving.described).collect();
        Ok(Ready { scope, databases, _claim: claim })
    }
}

impl Receiving {
    /// Returns true if the file in `incoming/` or this member's own copy has the page with the hash
    /// `wanted`. Writes the page to the file in `incoming/` in both cases: after a failed sync, a
    /// page can be read although no later sync makes it durable.
    fn find_locally(
        &self,
        page: PageNo,
        wanted: u128,
        content: &mut [u8],
    ) -> Result<bool, PagesError> {
        let found = self.file.open()?.read(page, content)?;
        if found != BaseRead::Good(wanted) {
            if planted(Bug::SnapshotMixed) && found != BaseRead::Mismatch {
                return Ok(true);
            }
            let Some(own) = &self.own else { return Ok(false) };
            if !own.page_with_hash(page, wanted, content)? {
                return Ok(false);
            }
        }
        self.file.open()?.write(page, content, wanted)?;
        Ok(true)
    }
}

/// Checks that the offered databases have different names, because their files are named after
/// them. With [`Scope::Part`], each offered database must also exist here with the same id. Its
/// name may differ, because the sender may be before or after a renaming.
fn check_names(
    catalog: &Catalog,
    scope: &Scope,
    databases: &[DatabaseDescription],
) -> Result<(), PagesError> {
    let mut names = BTreeSet::new();
    if !databases.iter().all(|described| names.insert(&described.name)) {
        return Err(refused("two databases with the same name were offered"));
    }
    let is_here = |described: &DatabaseDescription| catalog.by_id(described.id).is_some();
    if *scope == Scope::Part && !databases.iter().all(is_here) {
        return Err(refused("this node does not have the offered database"));
    }
    Ok(())
}

/// Removes received files of databases that are not offered any more.
fn remove_others(disk: &dyn Disk, databases: &[DatabaseDescription]) -> io::Result<()> {
    for name in disk.list(DIR)? {
        let offered = |described: &DatabaseDescription| {
            ["db", "sum"].iter().any(|kind| name == format!("{}.{kind}", described.id))
        };
        if !databases.iter().any(offered) {
            disk.remove(&format!("{DIR}/{name}"))?;
        }
    }
    Ok(())
}

/// Removes the pages that an unfinished repair has received for a database that is now gone.
pub(crate) fn remove_received(disk: &dyn Disk, id: DatabaseId) -> io::Result<()> {
    ["db", "sum"].iter().try_for_each(|kind| remove(disk, &incoming_path(id, kind)))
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
