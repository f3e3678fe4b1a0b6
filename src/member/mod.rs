//! Core of one member: writes, reads, client sessions and changes of leadership. It opens no
//! socket: other modules call it with the requests of clients and peers.
//!
//! | file | contents |
//! |---|---|
//! | `start`, `state` | the start of all tasks; values that they share |
//! | [`mod@write`] | the write slot of a database |
//! | `propose` | the task that appends deltas to the log |
//! | `read`, `rounds` | checks that this node still leads, before a read |
//! | `catalog`, `import` | creating, renaming and dropping databases; imports of files |
//! | `room` | free disk space for writes |
//! | `lead` | gain and loss of leadership |
//! | [`membership`] | requests to add, remove and change members |
//! | [`roles`], `keeper` | choice of the next change of a role; the task that makes it |
//! | [`repair`] | repair of a damaged copy from other members |
//! | [`diagnosis`] | reasons why there is no leader |
//! | `concerns` | lasting failures of background tasks |
//! | `builds` | members that lack SQLite's preupdate hook |
//! | `losses` | the record of acknowledged writes that the cluster lacks |
//! | `options`, `failure` | settings; reasons why a request fails |
//! | `entry` | admission of clients |
//! | `places`, `sql_threads` | limits on the threads that short and other statements use |
//! | [`database`] | slot and connections of one database |
//! | [`session`] | statements, transactions and answers of one client |
//!
//! *Invariant*: no answer, not even an error, depends on a version above applied. Only one task
//! appends deltas to the log. A connection that has seen a dropped version is never used again.

pub(crate) mod builds;
mod catalog;
mod concerns;
pub(crate) mod database;
pub(crate) mod diagnosis;
mod entry;
mod failure;
mod import;
mod keeper;
mod lead;
pub(crate) mod losses;
pub(crate) mod membership;
mod options;
mod places;
mod propose;
mod read;
pub(crate) mod repair;
mod reports;
pub(crate) mod roles;
mod room;
mod rounds;
pub mod session;
mod sql_threads;
mod start;
mod state;
pub(crate) mod write;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::AbortHandle;

use crate::metrics::Metrics;
use crate::raft::lease::LeaseGuard;
use crate::raft::network::Network;
use crate::raft::trust::Progress;
use crate::raft::{Command, Core, Outcome, WriteFailure};
use crate::sqlite::{RequestClock, TempSpace};
use quire_base::memory::Account;
use quire_base::{DatabaseId, DatabaseName, Env, Memory, NodeId, Worker, limits};
use quire_store::log::Log;
use quire_store::pages::{Catalog, Store};

pub(crate) use concerns::{Concern, Concerns};
use database::Database;
pub use failure::Failure;
pub use import::ImportTarget;
pub use options::{MemberOptions, RoleOptions};
use places::Places;
pub use session::Session;
use sql_threads::SqlThreads;
pub use start::MemberParts;
pub use state::Leadership;

/// Waits until everything appended so far is durable. The log finishes appends in order, so it is
/// enough to wait for an empty append.
pub(crate) fn wait_durable(log: &Log) -> std::io::Result<()> {
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let on_durable = move |result| {
        // The receiver below waits for this message.
        let _ = sender.send(result);
    };
    log.append(Vec::new(), Box::new(on_durable));
    receiver.recv().unwrap_or_else(|_| Err(std::io::ErrorKind::BrokenPipe.into()))
}

pub struct Member {
    id: NodeId,
    env: Env,
    core: Core,
    log: Log,
    network: Network,
    catalog: Arc<Catalog>,
    options: MemberOptions,
    /// Longest idle time of any transaction, if there is such a limit.
    pub(crate) idle_transaction_max: std::sync::OnceLock<std::time::Duration>,
    metrics: Metrics,
    space: Arc<TempSpace>,
    memory: Arc<Memory>,
    /// Memory account of the connections that no client uses.
    idle: Arc<Account>,
    /// Clock that measures the age of request ids. A client sends such an id with a write, so that
    /// a retry of the write is not executed twice.
    requests: Arc<RequestClock>,
    /// Start of this node's leadership, in ms of the monotonic clock.
    leads_since_ms: AtomicU64,
    /// Databases that sessions use now or have used lately. Each database keeps connections open,
    /// so the unused databases are dropped when the map has too many entries.
    databases: Mutex<BTreeMap<DatabaseId, Arc<Database>>>,
    /// Wakes the proposer, the task that appends deltas to the log.
    published: Arc<Notify>,
    proposer_looks: AtomicU64,
    leadership: watch::Sender<Leadership>,
    /// Wakes the task in `lead`, which then checks leadership again.
    reconfirmation: Arc<Notify>,
    /// The apply thread. Applies log entries and opens and closes write slots, one job at a time.
    apply: Worker,
    /// Set while this node hands leadership over. The slots stay closed.
    paused: AtomicBool,
    /// Locked for writing while this leader has its successor remove it or change its role.
    leaving: tokio::sync::RwLock<()>,
    /// Set while writes are refused because disks are full.
    short_of_room: AtomicBool,
    /// Set after [`Member::stop`] was called.
    stopping: AtomicBool,
    reads: rounds::Rounds,
    repairs: repair::Repairs,
    diagnosis: diagnosis::Diagnosis,
    concerns: Concerns,
    builds: reports::Builds,
    keeper: state::Keeper,
    entry: watch::Sender<state::Entry>,
    weight: AtomicU64,
    /// Random number chosen at each start. Tells two processes with the same node id apart.
    run: u64,
    /// Keeps a restarted node out of elections until any lease from before the restart has expired.
    lease: Arc<LeaseGuard>,
    /// Set when the leader says that this node is not a member any more.
    removed: AtomicBool,
    tasks: Mutex<Vec<AbortHandle>>,
    /// Free places for short statements on the threads that serve clients.
    places: Places,
    sql_threads: SqlThreads,
    /// Runtime that serves the clients.
    pub(crate) clients: Handle,
    /// Permit of the one scheduled backup that this member makes at a time.
    pub(crate) backup_permit: Semaphore,
}

impl Member {
    pub fn id(&self) -> NodeId {
        self.id
    }

    pub fn env(&self) -> &Env {
        &self.env
    }

    /// Reads all pages of `store` and checks their hashes. The store records any damage.
    pub async fn verify(&self, store: Arc<Store>) {
        self.sql_threads.scan(move || drop(store.verify())).await;
    }

    pub fn options(&self) -> &MemberOptions {
        &self.options
    }

    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    pub(crate) fn concerns(&self) -> &Concerns {
        &self.concerns
    }

    pub fn core(&self) -> &Core {
        &self.core
    }

    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the state of this member's log. `None` when consensus has ended.
    pub(crate) async fn progress(&self) -> Option<Progress> {
        let state = self.log.state();
        let (term, committed) = (state.vote.map_or(0, |vote| vote.term), state.committed);
        let members = self.core.newest_members().await?;
        Some(Progress { node: self.id, term, last: state.last, committed, members })
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Returns how many times the proposer has checked a database for new deltas. A single INSERT
    /// should add only 1, however many databases there are.
    pub fn proposer_looks(&self) -> u64 {
        self.proposer_looks.load(Ordering::Relaxed)
    }

    pub fn memory(&self) -> &Arc<Memory> {
        &self.memory
    }

    pub fn leadership(&self) -> Leadership {
        self.leadership.borrow().clone()
    }

    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    /// Waits until a fatal error ends the node, and returns the reason.
    pub async fn wait_fatal(&self) -> String {
        self.catalog.node_end().failure().await
    }

    /// Returns the term in which this node may execute writes, else `NotLeader`.
    pub fn leading_term(&self) -> Result<u64, Failure> {
        self.leadership.borrow().open_term.ok_or(Failure::NotLeader)
    }

    pub fn find_database(&self, name: &DatabaseName) -> Option<Arc<Database>> {
        let store = self.catalog.by_name(name)?;
        let mut databases = self.databases.lock();
        if let Some(known) = databases.get(&store.id())
            && Arc::ptr_eq(known.store(), &store)
            && known.departure().is_none()
        {
            return Some(known.clone()).filter(|known| known.name() == name);
        }
        let mut unused = Vec::new();
        if databases.len() >= limits::IDLE_DATABASES_MAX {
            unused.extend(databases.extract_if(.., |_, database| !Database::is_used(database)));
        }
        let (id, env) = (store.id(), &self.env);
        let (space, published) = (&self.space, &self.published);
        let (idle, requests) = (&self.idle, &self.requests);
        let database = Database::new(store, env, &self.options, space, published, idle, requests);
        if database.name() != name {
            // The database was renamed since the lookup.
            return None;
        }
        // The map may have an entry with this id for a store that was replaced, for example by a
        // repair. That entry is overwritten. Its connections close when their sessions end.
        databases.insert(id, database.clone());
        // Releases the lock before the unused databases close their connections.
        drop(databases);
        drop(unused);
        Some(database)
    }

    /// Returns the holder and the waiting writers of each write slot.
    pub fn write_slots(&self) -> Vec<write::SlotUse> {
        self.databases.lock().values().map(|database| database.slot().used_by()).collect()
    }

    /// Closes the unused connections of databases that were dropped, replaced or renamed.
    fn forget_departed(&self) {
        let has_left = |_: &DatabaseId, it: &mut Arc<Database>| it.departure().is_some();
        let departed: Vec<_> = self.databases.lock().extract_if(.., has_left).collect();
        drop(departed);
        self.requests.retain(|id| self.catalog.by_id(id).is_some());
    }

    /// Opens a database on the leader. A missing database is created by a log entry.
    pub async fn open_database(&self, name: &DatabaseName) -> Result<Arc<Database>, Failure> {
        let term = self.leading_term()?;
        if self.catalog.by_name(name).is_none() {
            self.check_database_count()?;
            let command = crate::raft::command::create(name, quire_store::pages::PAGE_SIZE);
            self.propose(command, term).await?;
        }
        self.open_existing(name).await
    }

    /// Opens a database on the leader. Fails if the database is missing.
    pub async fn open_existing(&self, name: &DatabaseName) -> Result<Arc<Database>, Failure> {
        let term = self.leading_term()?;
        if self.catalog.by_name(name).is_none() {
            self.existing(name).await?;
        }
        let database = self.find_database(name).ok_or(Failure::NotLeader)?;
        database.store().open_new(term);
        match self.closed_again(vec![database.store().clone()]).await {
            true => Err(Failure::NotLeader),
            false => Ok(database),
        }
    }

    pub async fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        self.core.stop().await;
        for task in self.tasks.lock().drain(..) {
            task.abort();
        }
    }

    /// Drops the cached databases and stops the log. Blocks the calling thread until the log has
    /// stopped.
    pub fn release(&self) {
        self.databases.lock().clear();
        self.log.stop();
    }

    /// Stops writes before a handover of leadership, and waits until all pending versions are
    /// applied. A transaction that tries to commit during the pause fails with `NotLeader`.
    pub async fn pause_writes(&self) {
        self.paused.store(true, Ordering::Release);
        self.stop_leading();
        let stores = self.catalog.all();
        self.closed_again(stores.clone()).await;
        for store in stores {
            if store.damage().is_some() {
                // A damaged store applies nothing, so the wait would not end.
                continue;
            }
            let head = store.head();
            let waiting = store.wait_applied(head.version, store.epoch());
            waiting.resolved().await;
        }
    }

    /// If writes are paused, closes the slots of `stores` and returns true. Every function that
    /// opens slots calls this afterwards, because a pause may have begun while it opened them.
    async fn closed_again(&self, stores: Vec<Arc<Store>>) -> bool {
        let paused = self.paused.load(Ordering::Acquire);
        if paused {
            let close = |stores: &[Arc<Store>]| {
                stores.iter().for_each(|store| store.close_slot());
                true
            };
            self.change_slots(stores, close).await;
        }
        paused
    }

    /// Ends [`Member::pause_writes`]. If this member still leads, its slots open again.
    pub(crate) fn resume_writes(&self) {
        self.paused.store(false, Ordering::Release);
        self.reconfirmation.notify_one();
    }

    /// Copies all applied pages into the base files. Returns the index of the last log entry that
    /// the checkpoint includes.
    pub async fn checkpoint(&self) -> Result<Option<u64>, Failure> {
        let (catalog, log) = (self.catalog.clone(), self.log.clone());
        let checkpoint = move || catalog.checkpoint_after_log_sync(&|| wait_durable(&log));
        let began = self.env.clock.monotonic();
        let done = self.env.executor.blocking(checkpoint).await;
        let took = self.env.clock.monotonic().saturating_sub(began);
        self.metrics.checkpoint_duration_seconds.observe(took.as_secs_f64());
        let covered = match done {
            Some(Ok(covered)) => covered,
            Some(Err(error)) => return Err(error.into()),
            None => return Err(Failure::Stopped("the node is stopping".to_owned())),
        };
        let index = covered.last.map(|last| last.index);
        self.log.set_purge_limit(index);
        self.core.note_checkpoint().await;
        Ok(index)
    }

    /// Appends a command that is not a delta and waits until it is applied.
    async fn propose(&self, command: Command, term: u64) -> Result<Outcome, Failure> {
        let written = self.core.write(command, term).await;
        let applied = async { written?.applied().await };
        match tokio::time::timeout(self.options.commit_timeout, applied).await {
            Ok(Ok(outcomes)) => outcomes.first().copied().ok_or(Failure::LeadershipLost),
            Ok(Err(WriteFailure::NotAppended)) => Err(Failure::NotLeader),
            Ok(Err(WriteFailure::Unknown)) | Err(_) => Err(Failure::LeadershipLost),
        }
    }
}
