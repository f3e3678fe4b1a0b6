//! The databases of this member. `database` has the connections of one database, and `write` its
//! write slot. `open` keeps the databases that were used lately. `catalog` creates, renames and
//! drops databases, and `import` fills one from a file. `supervised` lists those that only
//! `quire run` may write. `rows` gives Rust's types to the rows that the node reads for itself.

mod catalog;
mod concurrency;
pub(crate) mod database;
pub(super) mod import;
mod open;
pub(super) mod queue;
pub(crate) mod rows;
pub(super) mod supervised;
pub(crate) mod write;

use std::sync::Arc;

use parking_lot::Mutex;

use super::executor::SqlExecutor;
use super::shared::resolve;
use super::{DiskSpace, Failure, Leader, Reads, Shared};
use crate::raft::command;
use crate::sqlite::{Cancel, RequestClock, TempSpace, Value};
use database::Database;
use open::OpenDatabases;
use queue::WriterKind;
use quire_base::memory::Account;
use quire_base::{DatabaseName, Freshness, limits};
use quire_store::pages::{PAGE_SIZE, Resolution, Store};
use rows::FromRow;
use write::{SlotGuard, SlotUse};

pub(crate) struct Databases {
    shared: Arc<Shared>,
    executor: Arc<SqlExecutor>,
    leader: Arc<Leader>,
    reads: Arc<Reads>,
    disk_space: Arc<DiskSpace>,
    space: Arc<TempSpace>,
    /// Memory account of the connections that no client uses.
    idle: Arc<Account>,
    /// Clock that measures the age of request ids. A client sends such an id with a write, so that
    /// a retry of the write is not executed twice.
    requests: Arc<RequestClock>,
    open: Mutex<OpenDatabases>,
    /// Locked until a change of the catalog is applied, so that the next change sees its result.
    catalog_change: tokio::sync::Mutex<()>,
    supervised: supervised::Cache,
}

impl Databases {
    pub(crate) fn new(
        shared: Arc<Shared>,
        executor: Arc<SqlExecutor>,
        leader: Arc<Leader>,
        reads: Arc<Reads>,
        disk_space: Arc<DiskSpace>,
        space: Arc<TempSpace>,
    ) -> Arc<Databases> {
        Arc::new(Databases {
            idle: shared.memory.open_account(),
            shared,
            executor,
            leader,
            reads,
            disk_space,
            space,
            requests: Arc::default(),
            open: Mutex::default(),
            catalog_change: tokio::sync::Mutex::default(),
            supervised: supervised::Cache::default(),
        })
    }

    pub(crate) fn find_database(&self, name: &DatabaseName) -> Option<Arc<Database>> {
        let store = self.shared.catalog.by_name(name)?;
        let mut databases = self.open.lock();
        if let Some(known) = databases.get(store.id()).cloned()
            && Arc::ptr_eq(known.store(), &store)
            && known.why_gone().is_none()
        {
            databases.mark_used(store.id());
            return Some(known).filter(|known| known.name() == name);
        }
        let database = Database::new(store, self);
        if database.name() != name {
            // The database was renamed since the lookup.
            return None;
        }
        let unused = databases.add(database.clone(), self.open_max());
        // Releases the lock before the unused databases close their connections.
        drop(databases);
        drop(unused);
        Some(database)
    }

    /// Returns the number of databases that may keep their connections.
    fn open_max(&self) -> usize {
        let fitting = self.shared.memory.bytes_max() / 4 / limits::OPEN_DATABASE_BYTES;
        let allowed = match self.shared.config.limits.open_databases {
            0 => limits::IDLE_DATABASES_MAX.max(usize::try_from(fitting).unwrap_or(usize::MAX)),
            count => count as usize,
        };
        // Large schemas need more memory than the estimate, and must not take the clients' memory.
        if self.idle.exceeds_idle_share() {
            allowed.min(limits::IDLE_DATABASES_MAX)
        } else {
            allowed
        }
    }

    /// Finds a database for reads at `level`. If the database is missing here, checks `level` and
    /// looks again: the entry that creates the database may be committed but not yet applied here.
    pub(crate) async fn find_on_follower(
        &self,
        name: &DatabaseName,
        level: Freshness,
    ) -> Result<Option<Arc<Database>>, Failure> {
        if self.shared.catalog.by_name(name).is_none() {
            self.reads.check_level(level).await?;
        }
        Ok(self.find_database(name))
    }

    /// Opens a database on the leader. A missing database is created by a log entry.
    pub(crate) async fn open_database(
        &self,
        name: &DatabaseName,
    ) -> Result<Arc<Database>, Failure> {
        let term = self.leader.leading_term()?;
        if self.shared.catalog.by_name(name).is_none() {
            self.check_database_count()?;
            let command = command::create(name, PAGE_SIZE);
            self.leader.propose(command, term).await?;
        }
        self.open_existing(name).await
    }

    /// Opens a database on the leader. Fails if the database is missing.
    pub(crate) async fn open_existing(
        &self,
        name: &DatabaseName,
    ) -> Result<Arc<Database>, Failure> {
        let term = self.leader.leading_term()?;
        if self.shared.catalog.by_name(name).is_none() {
            self.existing(name).await?;
        }
        let database = self.find_database(name).ok_or(Failure::NotLeader)?;
        database.store().open_slot_if_new(term);
        match self.leader.close_if_paused(vec![database.store().clone()]).await {
            true => Err(Failure::NotLeader),
            false => Ok(database),
        }
    }

    /// Runs [`Database::read_all`] on a thread that may block. Leaves out rows that do not fit `T`.
    pub(crate) async fn read_rows<T: FromRow>(
        &self,
        database: Arc<Database>,
        sql: &'static str,
        params: Vec<Value>,
    ) -> Result<Vec<T>, Failure> {
        let account = self.shared.memory.open_account();
        let read = move || database.read_all(&account, sql, &params).map(rows::decode);
        Ok(self.shared.env.executor.blocking(read).await.ok_or(Failure::NotLeader)??)
    }

    /// Takes the write slot for the node itself, and waits until no version is pending.
    pub(crate) async fn take_slot_and_drain(
        &self,
        database: &Database,
        cancel: &Cancel,
    ) -> Result<SlotGuard, Failure> {
        let slot =
            database.take_slot(WriterKind::Client, 0, self.shared.config.timeouts.busy, cancel);
        let slot = slot.await?;
        self.wait_for_head(database.store()).await?;
        Ok(slot)
    }

    pub(crate) async fn wait_for_head(&self, store: &Store) -> Result<(), Failure> {
        // Read the epoch first, so that a rewind cannot be mistaken for that version's commit.
        let epoch = store.epoch();
        let waiting = store.wait_applied(store.head().version, epoch);
        match resolve(store, waiting, limits::COMMIT_TIMEOUT).await {
            Some(Resolution::Applied) => Ok(()),
            // The client asks the next leader where to continue, so nothing is done twice.
            Some(Resolution::Dropped { .. }) | None => Err(Failure::NotLeader),
        }
    }

    /// Returns the holder and the waiting writers of each write slot.
    pub(crate) fn write_slots(&self) -> Vec<SlotUse> {
        self.open.lock().all().map(|database| database.slot().used_by()).collect()
    }

    /// Closes the unused connections of writers. Blocks meanwhile.
    pub(crate) fn close_idle_writers(&self) {
        let all: Vec<_> = self.open.lock().all().cloned().collect();
        all.iter().for_each(|database| database.close_idle_writers());
    }

    /// Closes the unused connections of databases that were dropped, replaced or renamed.
    fn evict_gone(&self) {
        let departed = self.open.lock().take_gone();
        drop(departed);
        self.requests.retain(|id| self.shared.catalog.by_id(id).is_some());
    }

    /// Drops the cached databases and stops the log. Blocks the calling thread until the log has
    /// stopped.
    pub(crate) fn release(&self) {
        *self.open.lock() = OpenDatabases::default();
        self.shared.log.stop();
    }
}
