//! One database on this member: its write slot, and pools of connections that sessions borrow.
//!
//! *Invariant*: a connection returns to a pool only without an open transaction and without state
//! of a session. A connection that works on the head version is reused only in the epoch in which
//! it was opened.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::ThreadId;
use std::time::Duration;

use futures::future::{self, BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::sqlite::connection::statistics::StatisticsVersion;
use crate::sqlite::link::schema_cookie;
use crate::sqlite::{
    AllRows, CONCURRENT_TABLE, Cancel, Connection, ConnectionOptions, DatabaseView, ExtraParams,
    Invocation, SqlError, StepBudget, TimeLimit, Value,
};
use quire_base::memory::Account;
use quire_base::{DatabaseId, DatabaseName, Permission, ReadLevel, limits};
use quire_client::wire::Text;
use quire_store::pages::{Removal, Store};

use super::Databases;
use super::concurrency::Concurrency;
use super::queue::WriterKind;
use super::write::{SlotGuard, WriteSlot};
use crate::member::{Failure, Shared};

/// Set of statement shapes. A shape is the hash of a statement's text without its literals. The set
/// is a table of fixed size: if two shapes map to the same index, the newer replaces the older.
pub(crate) struct Shapes {
    buckets: Box<[AtomicU64]>,
    /// Number of buckets that hold a shape.
    used: AtomicU64,
}

impl Shapes {
    const COUNT: usize = 1024;

    fn new() -> Shapes {
        let buckets = (0..Shapes::COUNT).map(|_| AtomicU64::new(0)).collect();
        Shapes { buckets, used: AtomicU64::new(0) }
    }

    fn bucket(&self, shape: u64) -> Option<&AtomicU64> {
        self.buckets.get(usize::try_from(shape % Self::COUNT as u64).unwrap_or(0))
    }

    fn is_empty(&self) -> bool {
        self.used.load(Ordering::Relaxed) == 0
    }

    pub(crate) fn has(&self, shape: u64) -> bool {
        self.bucket(shape).is_some_and(|known| known.load(Ordering::Relaxed) == shape)
    }

    pub(crate) fn set(&self, shape: u64, is_member: bool) {
        use Ordering::Relaxed;
        let Some(known) = self.bucket(shape).filter(|_| shape != 0) else { return };
        if is_member {
            if known.swap(shape, Relaxed) == 0 {
                self.used.fetch_add(1, Relaxed);
            }
        } else if known.compare_exchange(shape, 0, Relaxed, Relaxed).is_ok() {
            self.used.fetch_sub(1, Relaxed);
        }
    }
}

pub struct Database {
    store: Arc<Store>,
    /// Name under which sessions have opened the database.
    name: DatabaseName,
    /// Value of [`Store::names_lost`] at opening. A rename or a drop changes it.
    names_lost: u64,
    slot: WriteSlot,
    pub(crate) concurrency: Concurrency,
    analyzed: StatisticsVersion,
    options: ConnectionOptions,
    readers: Pool,
    /// Connections on the head version, which a session borrows for a transaction.
    own: Pool,
    /// Wakes the proposer.
    published: Arc<Notify>,
    /// Shapes of the statements that were fast the last time they ran in a transaction.
    pub(crate) quick: Shapes,
    /// Shapes of the statements that ran too long on a thread that serves sockets.
    pub(crate) slow: Shapes,
    /// Memory account of the connections that no client uses.
    idle: Arc<Account>,
    /// The version that watchers wait for, its epoch, and the one wait that they share.
    watched: Mutex<Option<((u64, u64), NextVersion)>>,
    /// In the node's own database: the rows of `foreign_keys_off`, and their version.
    pub(crate) foreign_keys_off: Mutex<Option<(u64, CachedRows)>>,
    /// The read level for clients that name none, and the version of `_quire` that it was read
    /// from.
    pub(crate) read_level: Mutex<Option<(u64, ReadLevel)>>,
    /// Cache: the last position in a table of stored request ids, with the name of that table and
    /// the version at which it was read.
    pub(crate) requests_end: Mutex<Option<((&'static str, u64), i64)>>,
}

/// A row of the table of foreign keys that are off: `database`, `user`, `only_drops`, `expires`.
pub(crate) type ForeignKeysRow = (DatabaseId, Text, i64, i64);

type CachedRows = Arc<[ForeignKeysRow]>;

type NextVersion = future::Shared<BoxFuture<'static, ()>>;

#[derive(Default)]
struct Pool {
    /// Connections in the order of their return, each with the thread that returned it.
    idle: Mutex<Vec<(ThreadId, BorrowedConnection)>>,
}

thread_local! {
    static THIS_THREAD: ThreadId = std::thread::current().id();
}

impl Pool {
    /// Takes a connection of `epoch`. Prefers the one that this thread used last, because its
    /// memory is probably still in this core's cache.
    fn take(&self, epoch: u64) -> Option<Box<Connection>> {
        let (mut idle, here) = (self.idle.lock(), THIS_THREAD.with(|id| *id));
        idle.retain(|(_, borrowed)| borrowed.epoch == epoch);
        let last = idle.len().checked_sub(1)?;
        let at = idle.iter().rposition(|(thread, _)| *thread == here).unwrap_or(last);
        Some(idle.remove(at).1.connection)
    }

    fn put(&self, borrowed: BorrowedConnection, idle_max: usize) {
        let mut idle = self.idle.lock();
        if idle.len() < idle_max {
            idle.push((THIS_THREAD.with(|id| *id), borrowed));
        }
    }
}

pub struct BorrowedConnection {
    /// Boxed so that moves are cheap: the futures of a request move the connection many times.
    pub connection: Box<Connection>,
    /// Epoch in which the connection was opened. A connection on the head version is valid only in
    /// that epoch. No pool lends a connection of an earlier one.
    pub epoch: u64,
}

impl Database {
    pub(super) fn new(store: Arc<Store>, databases: &Databases) -> Arc<Database> {
        let Databases { shared, leader, space, idle, requests, .. } = databases;
        let Shared { env, config, .. } = &**shared;
        let base = ConnectionOptions {
            view: DatabaseView::Head,
            shared: true,
            transaction_bytes_max: config.limits.transaction_bytes,
            cache_kib: limits::WRITER_CACHE_KIB.min(idle.cache_kib_max()),
            space: space.clone(),
            time_limit: config
                .timeouts
                .statement
                .map(|max| TimeLimit { clock: env.clock.clone(), max }),
            requests: requests.clone(),
        };

        let (of, writer, idle_account) = (store.clone(), base.clone(), idle.clone());
        let concurrency = Concurrency::default();
        let rowids = concurrency.rowids.clone();
        let analyzed = StatisticsVersion::default();
        let for_writer = analyzed.clone();
        let connect = Box::new(move || {
            let opened =
                Connection::open(of.clone(), &writer).map(|it| it.with_statistics(&for_writer));
            match opened.and_then(|it| it.with_idle_account(&idle_account).with_rowids(&rowids)) {
                Ok(connection) => Some(Box::new(connection)),
                Err(error) => {
                    tracing::error!(database = %of.name(), %error, "cannot open a connection");
                    None
                }
            }
        });

        // A renaming changes the name before the counter. So the counter must be read first.
        let (names_lost, name) = (store.name_changes(), store.name());
        Arc::new(Database {
            name,
            names_lost,
            slot: WriteSlot::new(env.clock.clone(), store.clone(), connect),
            concurrency,
            analyzed,
            store,
            options: ConnectionOptions { cache_kib: limits::CACHE_KIB.min(base.cache_kib), ..base },
            readers: Pool::default(),
            own: Pool::default(),
            published: leader.proposer().clone(),
            idle: idle.clone(),
            quick: Shapes::new(),
            slow: Shapes::new(),
            watched: Mutex::default(),
            foreign_keys_off: Mutex::default(),
            read_level: Mutex::default(),
            requests_end: Mutex::default(),
        })
    }

    /// Returns true if a session uses the database or its write slot.
    pub fn is_used(database: &Arc<Database>) -> bool {
        Arc::strong_count(database) > 1 || database.slot.is_used()
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub fn name(&self) -> &DatabaseName {
        &self.name
    }

    /// True when sessions must look their database up again, because its name now has another store
    /// or none.
    #[inline]
    pub fn is_outdated(&self) -> bool {
        self.store.is_retired() || self.store.name_changes() != self.names_lost
    }

    /// Waits for the write slot. Fails if the database was renamed, dropped or replaced meanwhile.
    pub(crate) async fn take_slot(
        &self,
        writer: WriterKind,
        session: u64,
        timeout: Duration,
        cancel: &Cancel,
    ) -> Result<SlotGuard, Failure> {
        let slot = self.slot.take_as(writer, session, timeout, cancel).await;
        if self.is_outdated() { Err(Failure::NotLeader) } else { slot }
    }

    /// Returns a message if the database was dropped, replaced or renamed.
    pub(crate) fn why_gone(&self) -> Option<String> {
        let what = match self.store.removal() {
            Some(Removal::Dropped) => "dropped",
            Some(Removal::Replaced) => "replaced",
            None if self.store.name_changes() != self.names_lost => "renamed",
            None => return None,
        };
        Some(format!("the database {} was {what}", self.name))
    }

    /// Returns a future that ends when the next version is applied, or at the next rewind. Callers
    /// share one wait, so cancelled callers leak no waiter in the store.
    pub(crate) fn next_version(&self) -> NextVersion {
        let mut watched = self.watched.lock();
        let next = (self.store.applied().version + 1, self.store.epoch());
        match &*watched {
            Some((awaited, wait)) if *awaited == next => wait.clone(),
            _ => {
                let wait = self.store.wait_applied(next.0, next.1).resolved().map(drop);
                watched.insert((next, wait.boxed().shared())).1.clone()
            }
        }
    }

    pub fn slot(&self) -> &WriteSlot {
        &self.slot
    }

    /// Returns true if the database makes a plain BEGIN concurrent. An error counts as false: the
    /// transaction's first read will report it.
    pub(crate) fn is_concurrent_by_default(&self, account: &Arc<Account>) -> bool {
        let Ok(version) = self.store.snapshot_applied().and_then(|it| schema_cookie(&it)) else {
            return false;
        };
        let read = || self.has_table(account, CONCURRENT_TABLE.0);
        self.concurrency.is_default(version, read).unwrap_or(false)
    }

    /// Returns true if a statement of this shape ran too long on a thread that serves sockets. To
    /// save work, the closure `shape` is called only while some statement is marked as slow.
    pub(crate) fn is_slow(&self, shape: impl FnOnce() -> u64) -> bool {
        !self.slow.is_empty() && self.slow.has(shape())
    }

    pub(crate) fn wake_proposer(&self) {
        self.published.notify_one();
    }

    /// Like [`Database::wake_proposer`], for the commit of a concurrent transaction.
    pub(crate) fn wake_proposer_soon(&self) {
        self.concurrency.gather(&self.published);
    }

    /// Returns a handle with which another thread can wake the proposer, the task that appends
    /// deltas to the log.
    pub fn proposer(&self) -> Arc<Notify> {
        self.published.clone()
    }

    /// Borrows a connection that reads the applied version. The connection's memory is charged to
    /// `account` until [`Database::return_reader`].
    pub fn reader(
        &self,
        account: &Arc<Account>,
        permission: Permission,
    ) -> Result<BorrowedConnection, SqlError> {
        // A reader of an earlier epoch is valid, but may have missed another leader's ANALYZE.
        let options = || ConnectionOptions { view: DatabaseView::Applied, ..self.options.clone() };
        self.borrow(&self.readers, options).inspect(|it| it.connection.lend(account, permission))
    }

    /// Borrows a connection on the head version, for the use of one session alone. The connection's
    /// memory is charged to `account` until [`Database::return_own`].
    pub fn own(
        &self,
        account: &Arc<Account>,
        permission: Permission,
    ) -> Result<BorrowedConnection, SqlError> {
        let options = || ConnectionOptions { shared: false, ..self.options.clone() };
        self.borrow(&self.own, options).inspect(|it| it.connection.lend(account, permission))
    }

    fn borrow(
        &self,
        pool: &Pool,
        options: impl FnOnce() -> ConnectionOptions,
    ) -> Result<BorrowedConnection, SqlError> {
        let epoch = self.store.epoch();
        let connection = match pool.take(epoch) {
            Some(connection) => connection,
            None => {
                let opened = Connection::open(self.store.clone(), &options())?
                    .with_statistics(&self.analyzed);
                opened.with_idle_account(&self.idle).with_rowids(&self.concurrency.rowids)?.into()
            }
        };
        Ok(BorrowedConnection { connection, epoch })
    }

    pub(crate) fn return_reader(&self, borrowed: BorrowedConnection) {
        borrowed.connection.take_read_version();
        borrowed.connection.mark_idle();
        // Reads from the disk keep many threads busy, and a new connection must load the schema.
        let idle_max = match self.idle.exceeds_idle_share() {
            true => limits::IDLE_CONNECTIONS_MAX,
            false => limits::READING_THREADS_MAX,
        };
        self.readers.put(borrowed, idle_max);
    }

    /// Closes the unused connections of writers, and so frees their page caches.
    pub(super) fn close_idle_writers(&self) {
        self.slot.close_idle();
        let idle = std::mem::take(&mut *self.own.idle.lock());
        drop(idle);
    }

    /// Runs a query on this member's copy, without a session. A missing table has no rows.
    pub(crate) fn read_all(
        &self,
        account: &Arc<Account>,
        sql: &str,
        params: &[Value],
    ) -> Result<Vec<Vec<Value>>, SqlError> {
        let (reader, mut rows) = (self.reader(account, Permission::Admin)?, AllRows::default());
        let ran = reader.connection.execute(
            Invocation::new(sql, params, ExtraParams::Refused),
            StepBudget::Unlimited,
            &Cancel::default(),
            &mut rows,
        );
        self.return_reader(reader);
        match ran {
            Err(error) if error.is_no_table() => Ok(Vec::new()),
            ran => ran.map(|_| rows.0),
        }
    }

    /// True if this member's copy has a table with this name.
    pub(crate) fn has_table(&self, account: &Arc<Account>, name: &str) -> Result<bool, SqlError> {
        let find = "SELECT 1 FROM sqlite_schema WHERE name = ?";
        Ok(!self.read_all(account, find, &[name.into()])?.is_empty())
    }

    /// Takes back a connection that [`Database::own`] lent, and rolls back any open transaction.
    /// The connection must have no other state of its session, such as temporary tables.
    pub(crate) fn return_own(&self, borrowed: BorrowedConnection) {
        let BorrowedConnection { connection, epoch } = borrowed;
        connection.roll_back();
        connection.link().allow_write(false);
        connection.mark_idle();
        // If the rollback failed, the transaction is still open. The connection then does not go
        // into the pool: it is dropped, which ends the transaction. Nor may another client get the
        // settings of this one.
        let is_clean = connection.is_autocommit() && !connection.has_client_state();
        if epoch == self.store.epoch() && is_clean {
            self.own
                .put(BorrowedConnection { connection, epoch }, limits::IDLE_OWN_CONNECTIONS_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Shapes;

    /// A busy machine makes a statement slow once. Later statements must not keep paying for that.
    #[test]
    fn a_set_is_empty_again_without_its_last_shape() {
        let (shapes, colliding) = (Shapes::new(), 7 + Shapes::COUNT as u64);
        for (shape, is_member) in [(7, true), (7, true), (colliding, true), (7, false), (8, false)]
        {
            shapes.set(shape, is_member);
            assert!(!shapes.is_empty());
        }
        assert!(shapes.has(colliding) && !shapes.has(7));
        shapes.set(colliding, false);
        assert!(shapes.is_empty());
    }
}
