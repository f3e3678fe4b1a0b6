//! [`Cluster`]: the handle that an application holds.
//!
//! *Invariant*: a failed `open` keeps the previous database. A transaction with an unknown outcome
//! is never retried, except by [`Cluster::ensure_schema`], which first checks what was committed.

mod client_transaction;
mod derived;
mod instance;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio::sync::{OwnedRwLockWriteGuard, watch};
use tokio::time::{Instant, timeout};

use super::builder::{Builder, FileSystem, Opener, SchemaProvider};
use super::database::retry::{Deadline, Retries, Sleeper};
use super::database::transaction::{Work, run};
use super::database::{Database, id_of};
use super::error::{Context, DatabaseErrorKind, Error};
use super::gate::join::Registration;
use super::gate::level::{ApiExtensions, Level};
use super::gate::status::Gate;
use super::gate::wait::{Notify, WaitOptions, Watch, WhenBehind, pause};
use super::gate::{GateResult, OwnNode, UNCLUSTERED, attempt, initial_row, lower_own_row};
use super::nodes;
use super::schema::{Module, Schema};
use derived::DerivedIdentity;
use instance::InstanceState;
use quire_base::Fate;
use quire_client::{Options, ServerStore};
use quire_disk::Disk;

const PING_PAUSE: Duration = Duration::from_secs(2);

/// Time limit for notifying other nodes of a migration. A node that is not notified notices the
/// migration at its next check.
const NOTIFY_MAX: Duration = Duration::from_secs(5);

const EXCLUSIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// State of the gate after a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The schema is the one that this program was built for.
    Ready,
    /// This many nodes have a lower schema level. This node has written its own into `quire_nodes`.
    Waiting(usize),
}

pub(super) struct ClusterParts {
    pub(super) extensions: Arc<dyn ApiExtensions>,
    pub(super) provider: Arc<dyn SchemaProvider>,
    pub(super) modules: Vec<Module>,
    pub(super) files: Arc<dyn FileSystem>,
    pub(super) sleeper: Arc<dyn Sleeper>,
    pub(super) opener: Arc<dyn Opener>,
    pub(super) name: String,
    pub(super) registration: Option<Registration>,
    pub(super) is_member: bool,
    pub(super) notify: Option<Arc<dyn Notify>>,
    pub(super) timeout: Duration,
}

/// Handle of a cluster's shared database and its schema gate. Clones share their state.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

struct Inner {
    parts: ClusterParts,
    database: RwLock<Option<Arc<dyn Database>>>,
    /// Id of this node, once it is known.
    node: RwLock<Option<u64>>,
    gate: watch::Sender<Gate>,
    /// [`Cluster::transaction`] holds this lock for reading; [`Exclusive`] holds it for writing.
    /// [`Cluster::ensure_schema`] does not take the lock.
    exclusive: Arc<tokio::sync::RwLock<()>>,
    /// A check of the gate holds this lock for reading, and a heartbeat for writing.
    passing: tokio::sync::RwLock<()>,
    /// Nodes that the last check had to wait for.
    awaited: Mutex<Vec<nodes::NodeRow>>,
    /// True when the last check has failed while it changed the schema.
    has_update_failed: AtomicBool,
    /// True when the gate last refused this node only because of other nodes' levels.
    fits_database: AtomicBool,
    instance: Mutex<InstanceState>,
    derived: Mutex<Option<DerivedIdentity>>,
}

impl Cluster {
    /// Creates a builder with a default for everything.
    pub fn builder() -> Builder {
        Builder::default()
    }

    pub(super) fn of(parts: ClusterParts, database: Option<Arc<dyn Database>>) -> Cluster {
        let node = parts.registration.as_ref().map(|registration| registration.id);
        Cluster {
            inner: Arc::new(Inner {
                parts,
                database: RwLock::new(database),
                node: RwLock::new(node),
                gate: watch::Sender::new(Gate::Starting),
                exclusive: Arc::default(),
                passing: tokio::sync::RwLock::default(),
                awaited: Mutex::default(),
                has_update_failed: AtomicBool::new(false),
                fits_database: AtomicBool::new(false),
                instance: Mutex::default(),
                derived: Mutex::default(),
            }),
        }
    }

    /// Opens the shared database and replaces the one that is open. No network request is sent.
    ///
    /// # Errors
    ///
    /// The database cannot be opened. The previous one stays open.
    pub fn open(&self, store: Arc<dyn ServerStore>, options: Options) -> Result<(), Error> {
        let ClusterParts { opener, name, .. } = &self.inner.parts;
        let opened = opener.open(store, options, name);
        let opened = opened.within("cannot open cluster database")?;
        *self.inner.database.write() = Some(opened);
        *self.inner.instance.lock() = InstanceState::default();
        Ok(())
    }

    /// Closes the database, and waits for the running transactions of this handle. Later calls fail
    /// with [`Error::NotOpen`] until the next [`Cluster::open`]. With a [`Registration`], this node
    /// keeps its row, so upgrades wait for its return: see [`Cluster::leave`].
    pub async fn close(&self) {
        let database = self.inner.database.write().take();
        // The write lock is free once all transactions have ended, which takes at most
        // `parts.timeout`. The wait has that limit, because an `Exclusive` can hold the lock
        // longer.
        drop(timeout(self.inner.parts.timeout, self.inner.exclusive.write()).await);
        *self.inner.instance.lock() = InstanceState::default();
        if let Some(database) = database {
            self.remove_derived_row(&*database).await;
        }
    }

    fn deadline(&self) -> Deadline {
        Deadline::after(self.inner.parts.timeout)
    }

    /// Returns the open database.
    ///
    /// # Errors
    ///
    /// [`Error::NotOpen`].
    pub fn database(&self) -> Result<Arc<dyn Database>, Error> {
        self.inner.database.read().clone().ok_or(Error::NotOpen)
    }

    /// Returns the schema of this program with all modules.
    ///
    /// # Errors
    ///
    /// An error of the [`SchemaProvider`], or of [`Schema::add_module`].
    pub fn schema(&self) -> Result<Schema, Error> {
        let mut schema = self.inner.parts.provider.schema()?;
        for module in &self.inner.parts.modules {
            schema.add_module(module.clone())?;
        }
        Ok(schema)
    }

    /// Returns the number of updates in this program.
    ///
    /// # Errors
    ///
    /// See [`Cluster::schema`].
    pub fn schema_version(&self) -> Result<u64, Error> {
        Ok(self.schema()?.len())
    }

    /// Returns the level of this program.
    ///
    /// # Errors
    ///
    /// See [`Cluster::schema`].
    pub fn level(&self) -> Result<Level, Error> {
        Ok(Level::of(self.schema()?.versions(), &*self.inner.parts.extensions))
    }

    /// Returns the id of this node, once it is known.
    pub fn node_id(&self) -> Option<u64> {
        *self.inner.node.read()
    }

    /// Returns a receiver for the state of the gate and its later changes.
    ///
    /// On a cluster, an open gate becomes [`Gate::Failed`] if this node's row is removed,
    /// or the database is replaced by one that this build cannot use. Stop working then, and exit
    /// or call [`Cluster::wait_ready`] again.
    pub fn gate(&self) -> watch::Receiver<Gate> {
        self.inner.gate.subscribe()
    }

    /// True when the gate is closed, but will open once the other nodes have this build.
    #[doc(hidden)]
    pub fn waits_for_others(&self) -> bool {
        match *self.inner.gate.borrow() {
            Gate::Waiting(_) => true,
            Gate::Behind => self.inner.fits_database.load(Ordering::Relaxed),
            _ => false,
        }
    }

    /// Returns the nodes that the last successful check had to wait for.
    #[doc(hidden)]
    pub fn awaited(&self) -> Vec<nodes::NodeRow> {
        self.inner.awaited.lock().clone()
    }

    /// True when the last check has failed in an update, or in the patch file.
    #[doc(hidden)]
    pub fn has_update_failed(&self) -> bool {
        self.inner.has_update_failed.load(Ordering::Relaxed)
    }

    /// Writes this node's level into `quire_nodes`. Then updates the schema, unless other nodes
    /// must be upgraded first. They need not be for [compatible](Module::with_compatible) updates.
    /// A registered node whose build can use the database may start beside newer nodes.
    ///
    /// `address` is where this node listens. It is ignored if the node has a [`Registration`], or
    /// uses a local file alone (is *unclustered*). `dir` is the directory of the operator's patch
    /// file (`patch.global.sql`), and of the backup that is made before a migration.
    ///
    /// # Errors
    ///
    /// [`Error::NodeBehind`], [`Error::Inconsistent`], a refusal to add this node's row, and errors
    /// of the updates. The database is unchanged then, with three exceptions. A commit with an
    /// unknown outcome may have taken effect. A registered node may have lowered the level in its
    /// row. And an unclustered node inserts its row into `quire_nodes` after the updates are
    /// committed, so the updates stay if that insert fails.
    pub async fn ensure_schema(&self, address: &str, dir: &Path) -> Result<Status, Error> {
        self.pass_gate(address, dir, &mut self.deadline()).await
    }

    /// Does the work of [`Cluster::ensure_schema`]: calls `ensure`, records the result as the state
    /// of the gate, and notifies other nodes of a migration.
    async fn pass_gate(
        &self,
        address: &str,
        dir: &Path,
        deadline: &mut Deadline,
    ) -> Result<Status, Error> {
        let passing = async { Ok(self.inner.passing.read().await) };
        let _passing = deadline.limit(DatabaseErrorKind::Busy, passing).await?;
        let done = self.ensure(address, dir, deadline).await;
        let (done, migrated) = match done {
            Ok((status, own)) => (Ok(status), own),
            Err(error) => (Err(error), None),
        };
        self.inner.gate.send_modify(|gate| match &done {
            Ok(Status::Ready) => *gate = Gate::Ready,
            Ok(Status::Waiting(behind)) => *gate = Gate::Waiting(*behind),
            // A transient error does not end the state `Waiting`.
            Err(error) if error.is_transient() && matches!(gate, Gate::Waiting(_)) => {}
            Err(error) => *gate = Gate::of_error(error),
        });
        if let Some(own) = migrated
            && timeout(NOTIFY_MAX.min(deadline.left() / 2), self.notify_nodes(&own)).await.is_err()
        {
            tracing::warn!(
                "notifying the other nodes of the migration timed out; they notice it later by \
                 themselves"
            );
        }
        done
    }

    /// Tries to pass the gate, with retries, and returns the status. If this node has or may have
    /// migrated the schema, also returns this node's level and identity ([`OwnNode`]).
    async fn ensure(
        &self,
        address: &str,
        dir: &Path,
        deadline: &mut Deadline,
    ) -> Result<(Status, Option<Arc<OwnNode>>), Error> {
        let database = self.database()?;
        let ClusterParts { files, sleeper, .. } = &self.inner.parts;
        let failed = |error| Error::File(format!("{}: {error}", dir.display()));
        let disk = files.open(dir).map_err(failed)?;
        let mut own = Arc::new(OwnNode {
            level: self.level()?,
            address: address.to_owned(),
            dir: dir.to_owned(),
            registration: None,
            is_derived: false,
            database_id: 0,
        });

        // True once a commit got no answer: this node may then have migrated. A retry is still
        // safe, because each attempt applies only the updates that the database lacks.
        let mut in_doubt = false;
        let mut retries = Retries::default();
        let result = loop {
            let error = match self.attempt(&mut own, &database, &disk, deadline).await {
                Ok(result) => break result,
                Err(error) => error,
            };
            in_doubt |= error.is_outcome_unknown();
            retries.wait(&**sleeper, *deadline, retriable(error)?).await?;
        };

        self.record_awaited(&result.awaited);
        let status = result.behind.map_or(Status::Ready, Status::Waiting);
        self.manage_row(&own, status);
        if status != Status::Ready {
            return Ok((status, None));
        }

        if own.registration.is_none() && (result.initial == 0 || result.no_nodes || in_doubt) {
            // A retry is safe, because `initial_row` inserts only if `quire_nodes` is empty.
            let mut retries = Retries::default();
            while let Err(error) = initial_row(&*database, *deadline, &own).await {
                retries.wait(&**sleeper, *deadline, retriable(error)?).await?;
            }
        }
        if result.has_migrated || in_doubt {
            let (from, to) = (result.initial, own.level.schema);
            tracing::info!(from, to, "the schema was brought up to date");
            return Ok((Status::Ready, Some(own)));
        }
        Ok((Status::Ready, None))
    }

    fn record_awaited(&self, awaited: &[nodes::NodeRow]) {
        let names = |rows: &[nodes::NodeRow]| {
            Vec::from_iter(rows.iter().map(|row| format!("{} (id {})", row.name, row.id)))
                .join(", ")
        };
        let before = std::mem::replace(&mut *self.inner.awaited.lock(), awaited.to_vec());
        let nodes = names(awaited);
        if !awaited.is_empty() && names(&before) != nodes {
            let command = if self.inner.parts.is_member { "cluster" } else { "schema" };
            tracing::info!(
                behind = awaited.len(),
                nodes,
                "waiting for other nodes to be upgraded; if one is gone for good, use `quire \
                 {command} remove`"
            );
        }
    }

    /// Makes one attempt to pass the gate. The deadline no longer applies once the attempt changes
    /// the schema.
    async fn attempt(
        &self,
        own: &mut Arc<OwnNode>,
        database: &Arc<dyn Database>,
        disk: &Arc<dyn Disk>,
        deadline: &mut Deadline,
    ) -> Result<GateResult, Error> {
        let id = deadline.limit(DatabaseErrorKind::Busy, id_of(&**database)).await;
        Arc::make_mut(own).database_id = id.within("failed to begin")?;
        self.identify(Arc::make_mut(own), &**database, deadline).await?;
        let own = &*own;

        let migrating = Arc::new(OnceLock::new());
        let (since, gate) = (migrating.clone(), self.inner.gate.clone());
        let on_change = move || {
            gate.send_replace(Gate::Migrating(*since.get_or_init(Instant::now)));
        };
        let mut running = Box::pin(attempt(self.schema()?, own, database, disk, on_change));
        let result = match timeout(deadline.left(), &mut running).await {
            Ok(result) => result,
            Err(_) if migrating.get().is_some() => running.await,
            Err(_) => Err(deadline.error(DatabaseErrorKind::Busy)),
        };
        deadline.extend(migrating.get().map(Instant::elapsed).unwrap_or_default());
        let is_final = result.as_ref().is_err_and(|error| error.fate() == Fate::Reject);
        let has_update_failed = is_final && migrating.get().is_some();
        self.inner.has_update_failed.store(has_update_failed, Ordering::Relaxed);

        if let Err(Error::NodeBehind | Error::Inconsistent) = result
            && let Some(registration) = &own.registration
        {
            let lower = |mut tx: Work| async move {
                lower_own_row(&mut *tx, &self.schema()?, registration, &own.level).await
            };
            let fits = run(&**database, *deadline, lower).await?;
            self.inner.fits_database.store(fits, Ordering::Relaxed);
        }
        result
    }

    async fn notify_nodes(&self, own: &OwnNode) {
        let Some(notify) = &self.inner.parts.notify else { return };
        let read = async {
            // This read avoids [`Cluster::transaction`], which would block if the caller of
            // `ensure_schema` holds the exclusive lock.
            let database = self.database()?;
            run(&*database, self.deadline(), |mut tx| async move { nodes::all(&mut *tx).await })
                .await
        };
        let peers = read.await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot notify the other nodes of the migration; they notice it \
                                    later by themselves");
            Vec::new()
        });
        let is_other = |peer: &&nodes::NodeRow| match &own.registration {
            Some(own) => peer.id != own.id,
            None => peer.address != own.address && peer.address != UNCLUSTERED,
        };
        let notify_peer = async |peer: &nodes::NodeRow| {
            if let Err(error) = notify.upgraded(peer).await {
                tracing::warn!(
                    peer = peer.address,
                    error,
                    "cannot notify a node of the migration; it notices it later by itself"
                );
            }
        };
        futures::future::join_all(peers.iter().filter(is_other).map(notify_peer)).await;
    }

    /// Waits until the gate is open. Calls [`Cluster::ensure_schema`] after each change that
    /// `watch` reports, and at least every 30 s.
    ///
    /// # Errors
    ///
    /// [`Error::Cancelled`], and errors of [`Cluster::ensure_schema`] that waiting does not fix.
    pub async fn wait_ready(
        &self,
        address: &str,
        dir: &Path,
        watch: &dyn Watch,
        options: &WaitOptions,
    ) -> Result<(), Error> {
        // Last logged message, so that the log does not repeat it.
        let mut said = String::new();
        loop {
            // The count of changes is read before the check. So a change during the check ends the
            // `pause` below early.
            let seen = watch.version();
            let done = tokio::select! {
                biased;
                () = options.cancel.cancelled() => return Err(Error::Cancelled),
                done = self.ensure_schema(address, dir) => done,
            };
            match done {
                Ok(Status::Ready) => return Ok(()),
                Ok(Status::Waiting(_)) => said.clear(),
                Err(error) if self.worth_waiting(&error, options) => {
                    if said != error.to_string() {
                        tracing::warn!(%error, "the schema check failed; retrying");
                        said = error.to_string();
                    }
                }
                Err(error) => return Err(error),
            }
            pause(watch, seen, &*self.inner.parts.sleeper, options).await?;
        }
    }

    fn worth_waiting(&self, error: &Error, options: &WaitOptions) -> bool {
        let behind = matches!(error.root(), Error::NodeBehind);
        behind && options.when_behind == WhenBehind::Wait
            || error.is_transient()
            || error.is_outcome_unknown()
    }

    /// Starts a node: waits for a leader, passes the gate and finds the node's row. Returns the
    /// node's id. `timeout` limits the whole call, except the time in which this node runs updates.
    ///
    /// # Errors
    ///
    /// [`Error::SomeNodesAreBehind`]: this node must wait until other nodes are upgraded. The
    /// database stays open, so the caller can still write this node's heartbeats. Also
    /// [`Error::NotRegistered`], and errors of [`Cluster::ensure_schema`].
    pub async fn start(&self, address: &str, dir: &Path, timeout: Duration) -> Result<u64, Error> {
        let mut deadline = Deadline::after(timeout);
        self.connect(timeout).await?;
        let status =
            self.pass_gate(address, dir, &mut deadline).await.within("failed to ensure schema")?;
        let id = match self.node_id() {
            Some(id) => id,
            None => {
                let find = |mut tx| async move { own_id(&mut tx, address).await };
                self.transaction_until(deadline, find).await?
            }
        };
        *self.inner.node.write() = Some(id);
        match status {
            Status::Ready => Ok(id),
            Status::Waiting(_) => Err(Error::SomeNodesAreBehind),
        }
    }

    /// Waits for a leader.
    ///
    /// # Errors
    ///
    /// There is no leader within `timeout`, or the ping fails for another reason.
    pub async fn connect(&self, timeout: Duration) -> Result<(), Error> {
        let database = self.database()?;
        let deadline = Deadline::after(timeout);
        for attempt in 0_u64.. {
            let ping = async { Ok(database.ping().await?) };
            let error = match deadline.limit(DatabaseErrorKind::NoLeader, ping).await {
                Err(Error::Database(error)) if error.kind == DatabaseErrorKind::NoLeader => error,
                done => return done,
            };
            if attempt <= 5 {
                tracing::debug!(attempt, %error, "the cluster database does not answer");
            } else if attempt <= 15 || attempt.is_multiple_of(5) {
                tracing::warn!(attempt, %error, "the cluster database does not answer");
            }
            self.inner.parts.sleeper.sleep(PING_PAUSE.min(deadline.left())).await;
            if deadline.left().is_zero() {
                return Err(Error::from(error).context("failed to connect to cluster database"));
            }
        }
        Ok(())
    }

    /// Runs a closure in a transaction: commits after `Ok`, rolls back after `Err`. After a
    /// transient error the closure runs again, at most ten times. [`Builder::timeout`] limits the
    /// whole call. For your own tables, [`Cluster::client_transaction`] is more convenient.
    ///
    /// ```no_run
    /// # async fn example(cluster: quire_schema::Cluster) -> Result<(), quire_schema::Error> {
    /// use quire_schema::nodes;
    ///
    /// let node = cluster
    ///     .transaction(|mut tx| async move { nodes::by_name(&mut *tx, "one").await })
    ///     .await?;
    /// # let _ = node; Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Errors of the closure and the database. After an unknown outcome
    /// ([`Error::is_outcome_unknown`]) the closure does not run again. With a [`Registration`], it
    /// does not run at all if the gate was open, and this build can no longer use the schema.
    pub async fn transaction<T, F>(&self, work: impl FnMut(Work) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.transaction_until(self.deadline(), work).await
    }

    async fn transaction_until<T, F>(
        &self,
        deadline: Deadline,
        mut work: impl FnMut(Work) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let shared = async { Ok(self.inner.exclusive.read().await) };
        let _shared = deadline.limit(DatabaseErrorKind::Busy, shared).await?;
        self.run_checked(deadline, &mut work).await
    }

    /// Runs a closure in a transaction that has checked the schema. Retries after transient errors.
    async fn run_checked<T, F>(
        &self,
        deadline: Deadline,
        mut work: impl FnMut(Work) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let database = self.database()?;
        let sleeper = &*self.inner.parts.sleeper;
        let mut retries = Retries::default();
        loop {
            let work = &mut work;
            let checked = move |mut tx: Work| async move {
                self.check_still_usable(&mut *tx).await?;
                work(tx).await
            };
            match run(&*database, deadline, checked).await {
                Err(error) if error.is_transient() => {
                    retries.wait(sleeper, deadline, error).await?
                }
                done => return done,
            }
        }
    }

    /// Waits for the running transactions of this handle, and keeps new ones out.
    ///
    /// # Errors
    ///
    /// [`Error::ExclusiveTimeout`]: a transaction still runs after 20 s. The lock is not held then.
    pub async fn enter_exclusive(&self) -> Result<Exclusive, Error> {
        let lock = self.inner.exclusive.clone().write_owned();
        let guard = timeout(EXCLUSIVE_TIMEOUT, lock).await;
        let guard = guard.map_err(|_| Error::ExclusiveTimeout)?;
        Ok(Exclusive { cluster: self.clone(), guard })
    }
}

/// Exclusive lock of a [`Cluster`]. Dropping it admits other transactions.
pub struct Exclusive {
    cluster: Cluster,
    guard: OwnedRwLockWriteGuard<()>,
}

impl Exclusive {
    /// Runs a closure in a transaction, as [`Cluster::transaction`] does, and releases the lock.
    ///
    /// # Errors
    ///
    /// See [`Cluster::transaction`].
    pub async fn exit<T, F>(self, mut work: impl FnMut(Work) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let done = self.cluster.run_checked(self.cluster.deadline(), &mut work).await;
        drop(self.guard);
        done
    }
}

/// Returns the error as `Ok` if [`Cluster::ensure_schema`] may retry after it.
fn retriable(error: Error) -> Result<Error, Error> {
    if error.is_transient() || error.is_outcome_unknown() { Ok(error) } else { Err(error) }
}

/// Returns the id of this node's row: the only row if the node is unclustered, else the row with
/// `address`.
async fn own_id(tx: &mut Work, address: &str) -> Result<u64, Error> {
    let all = nodes::all(&mut **tx).await?;
    let own = match all.as_slice() {
        [only] if only.address == UNCLUSTERED => Some(only.id),
        all => all.iter().find(|node| node.address == address).map(|node| node.id),
    };
    own.ok_or_else(|| Error::NotRegistered(address.to_owned()))
}
