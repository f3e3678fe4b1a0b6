//! State that a connection shares with its database file in the VFS. A `VfsLink` has the store, the
//! `DatabaseView`, the permission to write, and the versions that the connection read and
//! published.
//!
//! A transaction *holds* the version that it reads. After a commit, it holds the new version.
//!
//! *Invariant*: each version that a connection reads or creates is recorded in the link before
//! SQLite answers from that version, also if SQLite uses only its cached schema.

use std::ffi::c_int;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use quire_base::planted::{Bug, planted};
use quire_base::sqlite_file::SCHEMA_COOKIE;
use quire_store::pages::{PagesError, Point, Snapshot, Store, VersionWait};

use super::SqlText;
use super::concurrent::loaded::LoadedPages;

pub(crate) fn schema_cookie(snapshot: &Snapshot) -> Result<i64, PagesError> {
    let mut cookie = [0; 4];
    snapshot.read(1, SCHEMA_COOKIE.start, &mut cookie)?;
    Ok(i64::from(i32::from_be_bytes(cookie)))
}

/// Version that a connection's transactions begin on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseView {
    /// The head, which Raft may not have committed. Only this view can change the database.
    Head,
    /// The applied version. This view never writes.
    Applied,
    /// The applied version, as a private copy. A transaction may write, but its commit drops the
    /// changed pages. The connection is of no use afterwards.
    Copy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReadVersion {
    pub epoch: u64,
    pub version: u64,
}

pub struct PublishedDelta {
    pub point: Point,
    pub epoch: u64,
    /// Handle to wait until the delta is applied, or dropped by a rewind.
    pub waiting: VersionWait,
}

#[derive(Default)]
struct VfsLinkState {
    /// Newest version that was read since [`VfsLink::take_read_version`]. A replay can return to an
    /// older one.
    read_version: Option<ReadVersion>,
    /// Last version that the connection held. Unlike `read_version`, this field is never cleared.
    held: Option<ReadVersion>,
    /// Version for which the connection's cached schema is valid.
    schema: Option<ReadVersion>,
    published: Vec<PublishedDelta>,
    error: Option<PagesError>,
    /// Snapshot that a replay takes from one transaction, or gives to the next.
    moved: Option<Snapshot>,
}

pub struct VfsLink {
    store: Arc<Store>,
    /// [`Store::names_lost`] at opening. That counter grows if the database is dropped or renamed.
    names_lost: u64,
    view: DatabaseView,
    may_write: AtomicBool,
    is_private: AtomicBool,
    /// Set while a connection with the view `Head` runs a query outside of a transaction.
    reads_applied: AtomicBool,
    /// Set while the file takes its snapshot from `VfsLinkState::moved`, and leaves it there. So a
    /// replay can return to the snapshot of a transaction that it has rolled back.
    moves_snapshot: AtomicBool,
    transaction_bytes_max: u64,
    /// Set when a transaction has exceeded that limit, until the error is reported.
    is_too_large: AtomicBool,
    state: Mutex<VfsLinkState>,
    /// Copy of the epoch of `VfsLinkState::held`, or 0. Each statement checks it without a lock.
    held_epoch: AtomicU64,
    /// Set while the connection's transaction holds a version.
    holds: AtomicBool,
    /// Set while `VfsLinkState::error` has an error.
    failed: AtomicBool,
    /// Set when the running statement has committed and published a new version.
    committed: AtomicBool,
    pub(super) loaded: LoadedPages,
}

impl VfsLink {
    /// Creates a link to `store`. The link may write only after [`VfsLink::allow_write`].
    pub fn new(store: Arc<Store>, view: DatabaseView, transaction_bytes_max: u64) -> Arc<VfsLink> {
        Arc::new(VfsLink {
            names_lost: store.name_changes(),
            store,
            view,
            may_write: AtomicBool::new(false),
            is_private: AtomicBool::new(false),
            reads_applied: AtomicBool::new(false),
            moves_snapshot: AtomicBool::new(false),
            transaction_bytes_max,
            is_too_large: AtomicBool::new(false),
            state: Mutex::default(),
            held_epoch: AtomicU64::new(0),
            holds: AtomicBool::new(false),
            failed: AtomicBool::new(false),
            committed: AtomicBool::new(false),
            loaded: LoadedPages::default(),
        })
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// True when running statements must stop: the node has ended, or the database was dropped or
    /// renamed.
    #[inline]
    pub(crate) fn is_ended(&self) -> bool {
        self.store.node_end().has_ended() || self.store.name_changes() != self.names_lost
    }

    pub fn view(&self) -> DatabaseView {
        self.view
    }

    pub fn page_size(&self) -> usize {
        self.store.page_size()
    }

    /// Fails with SQLite's code if a transaction may not change this many bytes.
    pub(super) fn check_size(&self, bytes: u64) -> Result<(), c_int> {
        if bytes > self.transaction_bytes_max {
            self.is_too_large.store(true, Ordering::Relaxed);
            return Err(rusqlite::ffi::SQLITE_FULL);
        }
        Ok(())
    }

    pub(super) fn take_too_large(&self) -> bool {
        self.is_too_large.swap(false, Ordering::Relaxed)
    }

    /// True while the connection holds the write slot, or has a `Copy` view that is not abandoned.
    pub fn may_write(&self) -> bool {
        self.may_write.load(Ordering::Acquire)
    }

    pub fn allow_write(&self, allowed: bool) {
        self.may_write.store(allowed, Ordering::Release);
    }

    /// True while the transaction is concurrent. It reads the applied version, and may change pages
    /// in SQLite's cache without the write slot. It can never write them to the file.
    #[inline]
    pub(crate) fn is_private(&self) -> bool {
        self.is_private.load(Ordering::Relaxed)
    }

    pub(super) fn set_private(&self, is_private: bool) {
        self.is_private.store(is_private, Ordering::Relaxed);
    }

    pub(crate) fn set_reads_applied(&self, reads_applied: bool) {
        self.reads_applied.store(reads_applied, Ordering::Relaxed);
    }

    fn reads_head(&self) -> bool {
        self.view == DatabaseView::Head
            && !self.is_private()
            && !self.reads_applied.load(Ordering::Relaxed)
    }

    /// Returns the snapshot for a new transaction.
    pub(super) fn take_snapshot(&self) -> Result<Snapshot, PagesError> {
        let reads_head = self.reads_head() || planted(Bug::HeadServed);
        if reads_head { self.store.snapshot_head() } else { self.store.snapshot_applied() }
    }

    /// Runs `end`, which ends the transaction. Returns the snapshot that the transaction had.
    pub(super) fn detach_snapshot(&self, end: impl FnOnce()) -> Option<Snapshot> {
        self.moves_snapshot.store(true, Ordering::Relaxed);
        end();
        self.moves_snapshot.store(false, Ordering::Relaxed);
        self.state.lock().moved.take()
    }

    /// Runs `read`, the first read of a transaction. The transaction gets `snapshot`.
    pub(super) fn begin_on_snapshot<T>(
        &self,
        snapshot: Option<Snapshot>,
        read: impl FnOnce() -> T,
    ) -> T {
        self.state.lock().moved = snapshot;
        self.moves_snapshot.store(true, Ordering::Relaxed);
        let done = read();
        self.detach_snapshot(|| ());
        done
    }

    /// While [`VfsLink::detach_snapshot`] or [`VfsLink::begin_on_snapshot`] runs, swaps the file's
    /// snapshot with the one that they move.
    #[inline]
    pub(super) fn move_snapshot(&self, of_file: Option<Snapshot>) -> Option<Snapshot> {
        let moves = self.moves_snapshot.load(Ordering::Relaxed);
        moves.then(|| std::mem::replace(&mut self.state.lock().moved, of_file)).flatten()
    }

    /// Records that a transaction began on this snapshot.
    pub(crate) fn record_snapshot(&self, snapshot: &Snapshot) {
        let seen = ReadVersion { version: snapshot.point().version, epoch: snapshot.epoch() };
        self.hold(&mut self.state.lock(), seen);
    }

    /// Counts the version that `sql` is about to begin on as read. SQLite can answer from its
    /// cached schema alone, with an error, a plan or a description, and then takes no snapshot.
    #[inline]
    pub(super) fn record_schema_read(&self, sql: SqlText<'_>) {
        // A snapshot was recorded when it was taken, and a reader has only applied versions.
        if self.view == DatabaseView::Applied || self.holds_version() || sql.control().is_some() {
            return;
        }
        let newest = Some(self.newest()).filter(|_| !planted(Bug::SchemaDependencyMissed));
        let mut state = self.state.lock();
        state.read_version = state.read_version.max(newest);
    }

    pub(crate) fn record_published(&self, snapshot: &Snapshot, waiting: VersionWait) {
        let (point, epoch) = (snapshot.point(), snapshot.epoch());
        let mut state = self.state.lock();
        // A cached schema that was valid before the commit is also valid for the new version,
        // because this connection made all the changes itself.
        if state.schema.is_some() && state.schema == state.held {
            state.schema = Some(ReadVersion { version: point.version, epoch });
        }
        self.hold(&mut state, ReadVersion { version: point.version, epoch });
        state.published.push(PublishedDelta { point, epoch, waiting });
        self.committed.store(true, Ordering::Relaxed);
    }

    /// True when the running statement has committed. The statement must then not be interrupted,
    /// because the client would get an error for a committed change.
    pub(crate) fn has_committed(&self) -> bool {
        self.committed.load(Ordering::Relaxed)
    }

    fn hold(&self, state: &mut VfsLinkState, seen: ReadVersion) {
        state.read_version = state.read_version.max(Some(seen));
        state.held = Some(seen);
        self.holds.store(true, Ordering::Relaxed);
        self.held_epoch.store(seen.epoch, Ordering::Relaxed);
    }

    /// Records that the connection's transaction has ended.
    pub(crate) fn transaction_ended(&self) {
        self.holds.store(false, Ordering::Relaxed);
    }

    /// True when the connection's transaction has taken its snapshot.
    pub(crate) fn holds_version(&self) -> bool {
        self.holds.load(Ordering::Relaxed)
    }

    /// Returns the schema cookie that a new transaction would see.
    pub(crate) fn newest_schema(&self) -> Result<i64, PagesError> {
        schema_cookie(&self.take_snapshot()?)
    }

    /// True if this connection has the view `Head` but now reads the applied version, and the
    /// head's schema cookie may differ from `cookie`.
    pub(super) fn head_schema_differs(&self, cookie: i64) -> bool {
        let of_head = || self.store.snapshot_head().and_then(|head| schema_cookie(&head));
        self.view == DatabaseView::Head && !self.reads_head() && of_head().ok() != Some(cookie)
    }

    /// True when the open transaction no longer reads the newest version. It can commit a write
    /// only after a replay has moved it to head.
    pub(crate) fn is_behind_head(&self) -> bool {
        self.holds_version() && self.held() != Some(self.newest())
    }

    /// True if a rewind dropped a version that the connection has held. The connection must then
    /// never be used again, because SQLite may have cached a dropped schema. SQLite checks its
    /// cached schema, statements and virtual tables only by the schema cookie. Under another
    /// leader, a different schema can have the same cookie.
    #[inline]
    pub fn was_rewound(&self) -> bool {
        // Applied versions are never dropped. Neither are versions of the current epoch.
        self.view == DatabaseView::Head
            && self.held_epoch.load(Ordering::Relaxed) != self.store.epoch()
            && self.held().is_some_and(|held| !self.store.survives(held.epoch, held.version))
            && !planted(Bug::ConnectionReused)
    }

    /// Records why a call to the database file failed. The VFS can give SQLite only an error code.
    pub(crate) fn record_error(&self, error: PagesError) {
        let recorded = &mut self.state.lock().error;
        // A later error must not replace `Ended` (the node stopped during a commit). That error
        // tells the client that the outcome of the commit is unknown.
        if !matches!(recorded, Some(PagesError::Ended)) {
            *recorded = Some(error);
        }
        self.failed.store(true, Ordering::Relaxed);
    }

    /// Returns the newest version that was read since [`VfsLink::take_read_version`] was called.
    pub fn read_version(&self) -> Option<ReadVersion> {
        self.state.lock().read_version
    }

    /// Returns the newest version that was read since the previous call.
    pub fn take_read_version(&self) -> Option<ReadVersion> {
        self.state.lock().read_version.take()
    }

    /// Returns the last version that the connection held. The connection loaded its schema from
    /// this version or from one of its ancestors.
    pub fn held(&self) -> Option<ReadVersion> {
        self.state.lock().held
    }

    /// Returns the version that a new transaction would begin on.
    pub(super) fn newest(&self) -> ReadVersion {
        let epoch = self.store.epoch();
        let point = if self.reads_head() { self.store.head() } else { self.store.applied() };
        ReadVersion { version: point.version, epoch }
    }

    /// True when the cached schema is known to be valid for the version that the next statement
    /// reads.
    pub(crate) fn knows_schema(&self) -> bool {
        let (schema, held) = {
            let state = self.state.lock();
            (state.schema, state.held)
        };
        let next = if self.holds_version() { held } else { Some(self.newest()) };
        schema == next
    }

    /// Records that the cached schema is valid for the last version that the connection held.
    pub(crate) fn mark_schema_valid(&self) {
        let mut state = self.state.lock();
        state.schema = state.held;
    }

    pub fn take_published(&self) -> Vec<PublishedDelta> {
        std::mem::take(&mut self.state.lock().published)
    }

    /// Returns the last error of the file since the previous call.
    pub(crate) fn take_error(&self) -> Option<PagesError> {
        self.failed.store(false, Ordering::Relaxed);
        self.state.lock().error.take()
    }

    /// Clears the state of the previous statement.
    #[inline]
    pub(crate) fn begin_statement(&self) {
        self.committed.store(false, Ordering::Relaxed);
        if self.failed.load(Ordering::Relaxed) {
            self.take_error();
        }
    }

    /// Ends the node after a bug that could lose or corrupt data, and marks the database as
    /// damaged. This function returns: it does not exit the process. The caller must then fail the
    /// running statement, because it is unknown if the statement committed.
    pub fn stop_node(&self, what: &str) {
        let damaged = self.store.set_damaged(format!("{what}: this is a bug"));
        self.store.node_end().fail(&damaged.to_string());
        self.record_error(PagesError::Ended);
    }
}
