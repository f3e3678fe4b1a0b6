//! A *view* keeps the databases readable as they were at one log position, so that another
//! member can copy them. Clients do not read through views.
//!
//! *Invariant*: all databases of a view are at the same applied entry. Each successful read of a
//! page returns the same bytes. A read fails if the version is no longer kept.

use quire_base::DatabaseId;

use crate::log::LogId;
use crate::pages::base_file::{BaseFile, BaseRead, pages_path};
use crate::pages::{
    AppliedState, Catalog, DatabaseDescription, DatabasePosition, PageNo, PagesError, Snapshot,
    Store, page_hash,
};

/// One database of a view.
pub struct ViewedDatabase {
    snapshot: Snapshot,
    description: DatabaseDescription,
}

impl ViewedDatabase {
    pub fn description(&self) -> &DatabaseDescription {
        &self.description
    }

    /// Returns the hashes of `count` pages, from `first` on.
    pub fn hashes(&self, first: PageNo, count: u32) -> Result<Vec<u128>, PagesError> {
        self.snapshot.check()?;
        let hashes = (0..count).map(|at| self.snapshot.hash(first + at)).collect();
        // Checks again: the snapshot may have become invalid during the read.
        self.snapshot.check()?;
        hashes
    }

    /// Appends the content of `count` pages to `out`, from `first` on.
    pub fn read(&self, first: PageNo, count: u32, out: &mut Vec<u8>) -> Result<(), PagesError> {
        let page_size = self.description.page_size;
        for page in first..first + count {
            let start = out.len();
            out.resize(start + page_size, 0);
            if !self.snapshot.read(page, 0, &mut out[start..])? {
                return Err(PagesError::Refused("the page is beyond the end of the database"));
            }
        }
        Ok(())
    }
}

pub struct CatalogView {
    applied: AppliedState,
    last_change: Option<LogId>,
    /// Sorted by id.
    databases: Vec<ViewedDatabase>,
}

impl CatalogView {
    /// Returns the log entry after which the receiving member replays the log, and the membership
    /// at that entry. Usually this is the last applied entry. But a large delta takes several
    /// entries (*parts*). If such a delta is incomplete, a view of all databases returns the entry
    /// before its first part. During the replay, each database skips the entries that it already
    /// contains.
    pub fn applied(&self) -> &AppliedState {
        &self.applied
    }

    /// Returns the log entry of the last change of the catalog that this view includes.
    pub fn last_change(&self) -> Option<LogId> {
        self.last_change
    }

    pub fn databases(&self) -> &[ViewedDatabase] {
        &self.databases
    }

    pub fn by_id(&self, id: DatabaseId) -> Option<&ViewedDatabase> {
        let at = self.databases.binary_search_by_key(&id, |viewed| viewed.description.id).ok()?;
        self.databases.get(at)
    }
}

impl Catalog {
    /// Returns a view of all databases, or of the database `only`, at the applied version. Fails if
    /// this member's copy of a requested database is damaged.
    pub fn view(&self, only: Option<DatabaseId>) -> Result<CatalogView, PagesError> {
        // While this lock is held, no entry is half applied, and no database is created or removed.
        let applied = self.applied();
        let stores = match only {
            Some(id) => Vec::from_iter(self.by_id(id)),
            None => self.all(),
        };
        let databases = stores.into_iter().map(|store| {
            let snapshot = store.snapshot_applied()?;
            let position =
                DatabasePosition { point: snapshot.point(), log_position: store.log_position() };
            let (id, name, page_size) = (store.id(), store.name(), store.page_size());
            Ok(ViewedDatabase {
                snapshot,
                description: DatabaseDescription { id, name, page_size, position },
            })
        });
        let databases = databases.collect::<Result<_, PagesError>>()?;
        let last_change = self.last_change();
        let applied = match only {
            // The receiver's replay of the log must include all parts of an incomplete delta.
            None => self.replay_floor(&applied),
            Some(_) => applied.clone(),
        };
        Ok(CatalogView { applied, last_change, databases })
    }
}

impl Store {
    /// Returns the hashes of `count` pages from `first` on, as `NAME.sum` contains them.
    pub fn base_hashes(&self, first: PageNo, count: u32) -> Result<Vec<u128>, PagesError> {
        let base = self.base.open()?;
        // A missing hash is returned as 0, which matches no page.
        let hash = |page| Ok(base.hash(page)?.unwrap_or(0));
        (first..first + count).map(hash).collect()
    }

    /// Computes the page hashes again from the pages of the base file. Writes them to `NAME.sum` if
    /// they match the base's digest and differ from the stored hashes. Returns true if it wrote
    /// them.
    pub fn rebuild_hashes(&self) -> Result<bool, PagesError> {
        // The lock keeps a checkpoint from renaming or removing the files meanwhile.
        let _files_stay = self.checkpointing.lock();
        let (DatabaseDescription { page_size, position, .. }, stem) =
            (self.description(), self.stem());
        let has_pages = position.point.page_count > 0 && !self.is_retired();
        if !has_pages || !self.node.disk.exists(&pages_path(stem.as_str()))? {
            return Ok(false);
        }
        let base = BaseFile::open(&*self.node.disk, stem.as_str(), page_size)?;
        Ok(base.rebuild_hashes(position.point.page_count, position.point.digest)?)
    }

    /// Reads a page into `out` (one page long). Returns true if the content has the hash `wanted`.
    /// Tries the applied version, then the base. Works even if other pages of this copy are
    /// damaged.
    pub fn page_with_hash(
        &self,
        page: PageNo,
        wanted: u128,
        out: &mut [u8],
    ) -> Result<bool, PagesError> {
        let version = self.applied().version;
        let image = self.overlay.read().find(page, version).cloned();
        if let Some(image) = image.filter(|image| image.hash == wanted) {
            image.body.read(0, out)?;
            return Ok(page_hash(page, out) == wanted);
        }
        // A read error counts as "not found": the page can then be fetched from another member.
        let read = self.base.open().and_then(|base| match base.hash(page)? {
            Some(hash) if hash == wanted => Ok(base.read(page, out)?),
            _ => Ok(BaseRead::Mismatch),
        });
        Ok(read.is_ok_and(|read| read == BaseRead::Good(wanted)))
    }
}
