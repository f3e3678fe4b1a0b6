//! State that a connection shares with its database file: the store, the view, the write slot, and
//! the versions seen and published.
//!
//! *Invariant*: a version that a connection reads or makes is noted before SQLite returns its rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use quire_base::planted::{Bug, planted};
use quire_store::pages::{PagesError, Point, Snapshot, Store, Waiting};

/// Offset in page 1 of the schema version, which SQLite calls the schema cookie.
const SCHEMA_COOKIE_OFFSET: usize = 40;

/// Version that a connection's transactions begin on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// The head, which Raft may not have committed. Only this view may write.
    Head,
    /// The applied version. This view never writes.
    Applied,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    pub version: u64,
    pub epoch: u64,
}

pub struct Published {
    pub point: Point,
    pub epoch: u64,
    /// Receives the outcome of the delta.
    pub waiting: Waiting,
}

#[derive(Default)]
struct LinkNotes {
    seen: Option<Seen>,
    /// Last version that the connection held. It is never cleared.
    held: Option<Seen>,
    /// Version for which the connection's cached schema is valid.
    schema: Option<Seen>,
    published: Vec<Published>,
    error: Option<PagesError>,
}

pub struct Link {
    store: Arc<Store>,
    view: View,
    may_write: AtomicBool,
    transaction_bytes_max: u64,
    notes: Mutex<LinkNotes>,
    /// Epoch of `held`, or 0. Each statement checks it without a lock.
    held_epoch: AtomicU64,
    /// Set while the connection's transaction holds a version.
    holds: AtomicBool,
    /// Set while the notes contain an error.
    failed: AtomicBool,
    /// Set when the running statement has committed and published a new version.
    committed: AtomicBool,
}

impl Link {
    /// Creates a link to `store`. The link may write only after [`Link::allow_write`].
    pub fn new(store: Arc<Store>, view: View, transaction_bytes_max: u64) -> Arc<Link> {
        Arc::new(Link {
            store,
            view,
            may_write: AtomicBool::new(false),
            transaction_bytes_max,
            notes: Mutex::default(),
            held_epoch: AtomicU64::new(0),
            holds: AtomicBool::new(false),
            failed: AtomicBool::new(false),
            committed: AtomicBool::new(false),
        })
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub fn view(&self) -> View {
        self.view
    }

    pub fn page_size(&self) -> usize {
        self.store.page_size()
    }

    pub fn transaction_bytes_max(&self) -> u64 {
        self.transaction_bytes_max
    }

    /// True while the connection holds the write slot.
    pub fn may_write(&self) -> bool {
        self.may_write.load(Ordering::Acquire)
    }

    pub fn allow_write(&self, allowed: bool) {
        self.may_write.store(allowed, Ordering::Release);
    }

    /// Notes that a transaction began on this snapshot.
    pub fn note_seen(&self, snapshot: &Snapshot) {
        let seen = Seen { version: snapshot.point().version, epoch: snapshot.epoch() };
        self.hold(&mut self.notes.lock(), seen);
    }

    pub fn note_published(&self, snapshot: &Snapshot, waiting: Waiting) {
        let (point, epoch) = (snapshot.point(), snapshot.epoch());
        let mut notes = self.notes.lock();
        // The connection knows the schema changes of its own transaction.
        if notes.schema.is_some() && notes.schema == notes.held {
            notes.schema = Some(Seen { version: point.version, epoch });
        }
        self.hold(&mut notes, Seen { version: point.version, epoch });
        notes.published.push(Published { point, epoch, waiting });
        self.committed.store(true, Ordering::Relaxed);
    }

    /// True when the running statement has committed. It must not be stopped any more.
    pub fn has_committed(&self) -> bool {
        self.committed.load(Ordering::Relaxed)
    }

    fn hold(&self, notes: &mut LinkNotes, seen: Seen) {
        (notes.seen, notes.held) = (Some(seen), Some(seen));
        self.holds.store(true, Ordering::Relaxed);
        self.held_epoch.store(seen.epoch, Ordering::Relaxed);
    }

    /// Notes that the connection's transaction has ended.
    pub fn transaction_ended(&self) {
        self.holds.store(false, Ordering::Relaxed);
    }

    /// True when the connection's transaction has taken its snapshot.
    pub fn holds_version(&self) -> bool {
        self.holds.load(Ordering::Relaxed)
    }

    /// Returns the schema cookie that a new transaction would see.
    pub fn newest_schema(&self) -> Result<i64, PagesError> {
        let snapshot = match self.view {
            View::Head => self.store.snapshot_head()?,
            View::Applied => self.store.snapshot_applied()?,
        };
        let mut cookie = [0; 4];
        snapshot.read(1, SCHEMA_COOKIE_OFFSET, &mut cookie)?;
        Ok(i64::from(i32::from_be_bytes(cookie)))
    }

    /// True when the open transaction no longer reads the newest version. It can never write.
    pub fn is_overtaken(&self) -> bool {
        self.holds_version() && self.held() != Some(self.newest())
    }

    /// False if a rewind dropped a version that the connection has held. The connection must then
    /// never be used again. SQLite uses only the schema cookie to check that its cached schema,
    /// statements and virtual tables are valid. Under another leader, a different schema can have
    /// the same cookie.
    #[inline]
    pub fn stands(&self) -> bool {
        // Applied versions are never dropped. Neither are versions of the current epoch.
        self.view == View::Applied
            || self.held_epoch.load(Ordering::Relaxed) == self.store.epoch()
            || self.held_stands()
            || planted(Bug::ConnectionReused)
    }

    fn held_stands(&self) -> bool {
        let held = self.notes.lock().held;
        held.is_none_or(|held| self.store.stands(held.epoch, held.version))
    }

    /// Notes why the file refused a call. SQLite itself only gets a code.
    pub fn note_error(&self, error: PagesError) {
        let noted = &mut self.notes.lock().error;
        // Keeps `Ended`, because the errors of SQLite's later calls are less useful.
        if !matches!(noted, Some(PagesError::Ended)) {
            *noted = Some(error);
        }
        self.failed.store(true, Ordering::Relaxed);
    }

    /// Returns the last version seen since [`Link::take_seen`].
    pub fn seen(&self) -> Option<Seen> {
        self.notes.lock().seen
    }

    /// Returns the last version seen since the previous call.
    pub fn take_seen(&self) -> Option<Seen> {
        self.notes.lock().seen.take()
    }

    /// Returns the last version that the connection held. The connection loaded its schema from
    /// this version or from one of its ancestors.
    pub fn held(&self) -> Option<Seen> {
        self.notes.lock().held
    }

    /// Returns the version that a new transaction would begin on.
    fn newest(&self) -> Seen {
        let epoch = self.store.epoch();
        let point = match self.view {
            View::Head => self.store.head(),
            View::Applied => self.store.applied(),
        };
        Seen { version: point.version, epoch }
    }

    /// True when the connection knows the schema that its next statement reads.
    pub fn knows_schema(&self) -> bool {
        let (schema, held) = {
            let notes = self.notes.lock();
            (notes.schema, notes.held)
        };
        let next = if self.holds_version() { held } else { Some(self.newest()) };
        schema == next
    }

    /// Notes that the connection knows the schema of the version that it held last.
    pub fn note_schema(&self) {
        let mut notes = self.notes.lock();
        notes.schema = notes.held;
    }

    pub fn take_published(&self) -> Vec<Published> {
        std::mem::take(&mut self.notes.lock().published)
    }

    /// Returns the last error of the file since the previous call.
    pub fn take_error(&self) -> Option<PagesError> {
        self.failed.store(false, Ordering::Relaxed);
        self.notes.lock().error.take()
    }

    /// Clears the state of the previous statement.
    #[inline]
    pub fn begin_statement(&self) {
        self.committed.store(false, Ordering::Relaxed);
        if self.failed.load(Ordering::Relaxed) {
            self.take_error();
        }
    }

    /// Ends the node after an event that must be impossible, since going on could lose or corrupt
    /// data. The database is marked as damaged. The process continues. The running statement must
    /// fail: its outcome is unknown.
    pub fn stop_node(&self, what: &str) {
        let damaged = self.store.set_damaged(format!("{what}: this is a bug"));
        self.store.node_end().fail(&damaged.to_string());
        self.note_error(PagesError::Ended);
    }
}
