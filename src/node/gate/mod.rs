//! Schema gate of the node: no client is let in to the gate's database until it has a schema that
//! this node's build can use.
//!
//! [`quire_schema`] implements the gate, and this module runs it on a node. The *table of nodes*
//! (`quire_nodes`) has a row for each node, with its schema level and its *heartbeat*: the time
//! when the node was last seen.
//!
//! | file | content |
//! |---|---|
//! | `program` | the updates of this build |
//! | `notice` | what the node says about its closed gate |
//! | `rehearsal` | while it waits, the node tries its updates on a private copy |
//! | `awaited` | the members that it waits for |
//! | `rows` | the leader writes heartbeats, and corrects the table of nodes |
//!
//! The gate uses that table through a database client. A member with a closed gate refuses ordinary
//! clients, so the gate's client connects as a peer, on `Channel::Client`.
//!
//! *Invariant*: a node never opens the gate's database for a client before the gate is open. Only
//! the gate's first check can end the node. So a later upgrade of other nodes never stops this one,
//! which would cost the cluster a vote.

mod awaited;
mod notice;
mod program;
mod rehearsal;
mod rows;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::NodeError;
use super::in_process::KnownServers;
use crate::member::{Leadership, Member, gate_commits};
use crate::raft::messages::PeerQuestion;
use crate::raft::network::Network;
use crate::server::SchemaReporter;
use quire_base::{DatabaseId, DatabaseName, NodeId};
use quire_client::{Client, Dial, Options, ReadLevel};
use quire_config::{Config, WhenBehind};
use quire_disk::Disk;
use quire_schema::nodes::{HEARTBEAT_EVERY, NodeRow, OFFLINE_MIN, name_of_member};
use quire_schema::{
    self, Cluster, Error, FileSystem, Gate, Module, Notify, Registration, Replicated, Signal,
    Status, Watch,
};
use quire_store::pages::Store;

use notice::{GateCheck, GateNotice};
pub(crate) use program::BuildSchema;

/// Pause after which a closed gate checks again, although no row has changed.
const RECHECK: Duration = Duration::from_secs(30);

/// A failing update blocks all writers. So the retry waits at least this many times its duration.
const PAUSE_PER_FAILURE: u32 = 100;

/// Shortest pause between two reads of this replica's table of nodes.
const POLL_MIN: Duration = Duration::from_millis(250);

/// Longest wait for a change before this replica's table of nodes is read again. Also the timeout
/// of one read.
const POLL_MAX: Duration = Duration::from_secs(5);

const NOTIFY_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct NodeGate {
    member: Arc<Member>,
    cluster: Cluster,
    client: Client,
    database: String,
    module: Module,
    disk: Arc<dyn Disk>,
    /// Changes only through [`NodeGate::announce`].
    notice: Mutex<GateNotice>,
    state: watch::Sender<Gate>,
    failures: watch::Sender<BTreeMap<NodeId, String>>,
    /// Wakes the waiting gate, so that it checks the schema levels again. `watch_schema_levels` and
    /// `wake_for_upgrade` send this signal.
    signal: Arc<Signal>,
    /// True once the gate has opened, or a check has left it closed without stopping the node.
    has_started: AtomicBool,
    /// Why the process that runs the node should exit.
    failed: watch::Sender<Option<String>>,
}

impl NodeGate {
    /// Builds the closed gate. From now on the member lets no clients in.
    pub(crate) fn new(
        program: BuildSchema,
        member: &Arc<Member>,
        dial: Arc<dyn Dial>,
        disk: &Arc<dyn Disk>,
    ) -> Result<Arc<NodeGate>, NodeError> {
        let config = member.config();
        let given = [vec![config.address.clone()], config.known_addresses()].concat();
        let known = KnownServers::new(member, given);
        let random = member.env().random.clone();
        let token = Some(gate_commits::TOKEN.to_owned());
        let options = Options { dial, random, token, ..Options::default() };
        let client = Client::with_store(Arc::new(known), options);
        let database = config.schema.database.clone();
        let address = config.address.clone();
        let registration =
            Registration { id: member.id(), name: name_of_member(member.id()), address };
        let cluster = Cluster::builder()
            .module(program.module.clone())
            .api_extensions(Arc::new(program.extensions))
            .file_system(Arc::new(DataDirectory(disk.clone())))
            .database_name(&database)
            .database(Arc::new(Replicated::new(client.clone(), &database)))
            .registration(registration)
            .of_member()
            .notify(Arc::new(MigrationNotifier(member.network().clone())))
            .build();
        // `level` fails if a module has an invalid name. So the start reports that error before the
        // gate contacts any other node.
        let level = cluster.level().map_err(|e| NodeError::Configuration(e.to_string()))?;
        tracing::info!(
            node = member.id(),
            database,
            schema = level.schema,
            api_extensions = level.api_extensions,
            "clients are refused until all nodes have this schema level"
        );
        let gate = NodeGate {
            member: member.clone(),
            cluster,
            client,
            database,
            module: program.module,
            disk: disk.clone(),
            notice: Mutex::new(GateNotice::starting()),
            state: watch::Sender::new(Gate::Starting),
            failures: watch::Sender::default(),
            signal: Arc::default(),
            has_started: AtomicBool::new(false),
            failed: watch::Sender::new(None),
        };
        gate.close();
        Ok(Arc::new(gate))
    }

    /// Changes the notice, and passes it on to the member and to all watchers. The member refuses
    /// clients unless the notice says that the gate is open.
    fn announce(&self, change: impl FnOnce(&mut GateNotice)) {
        let mut notice = self.notice.lock();
        change(&mut notice);
        let gate = notice.gate();
        if notice.lets_rollout_go_on() {
            self.member.close_gate_while_waiting(&notice.text());
        } else if gate != Gate::Ready {
            self.member.close_gate(&notice.text());
        }
        self.failures.send_replace(notice.failures(self.member.id()));
        self.state.send_if_modified(|state| std::mem::replace(state, gate.clone()) != gate);
    }

    fn close(&self) {
        self.announce(|notice| *notice = GateNotice::starting());
    }

    fn open(&self, checked_id: Option<DatabaseId>) {
        self.announce(|notice| {
            *notice = GateNotice { verdict: Gate::Ready.into(), ..GateNotice::starting() };
            match DatabaseName::new(&self.database).ok().zip(checked_id) {
                Some((name, id)) => self.member.admit_clients_to(name, id),
                None => self.member.admit_clients(),
            }
        });
    }

    /// Handler for clients' requests about the schema gate.
    pub(crate) fn reporter(&self) -> Arc<SchemaReporter> {
        Arc::new(SchemaReporter {
            member: self.member.clone(),
            cluster: self.cluster.clone(),
            client: self.client.clone(),
            database: self.database.clone(),
            offline_min: OFFLINE_MIN,
            failures: self.failures.subscribe(),
        })
    }

    pub(crate) fn state(&self) -> watch::Receiver<Gate> {
        self.state.subscribe()
    }

    /// Waits for a failure of the gate that is configured to stop the node. Returns the reason.
    pub(crate) async fn wait_failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let why = failed.wait_for(Option::is_some).await.map(|why| why.clone());
        why.ok().flatten().unwrap_or_default()
    }

    /// Wakes the gate, because a peer says that the schema is up to date.
    pub(crate) fn wake_for_upgrade(&self) {
        self.signal.notify();
    }

    pub(crate) fn spawn(self: &Arc<NodeGate>) -> Vec<JoinHandle<()>> {
        let for_gate = self.clone();
        let for_heartbeats = self.clone();
        vec![
            tokio::spawn(async move { for_gate.run().await }),
            tokio::spawn(async move { for_heartbeats.run_heartbeats().await }),
        ]
    }

    /// Runs the gate. Closes it and checks again after an import or a restore has replaced the
    /// database, because the new database may have another schema.
    async fn run(&self) {
        let mut was_replaced = false;
        loop {
            let checked_id = OnceLock::new();
            tokio::select! {
                biased;
                () = self.wait_replaced(&checked_id) => {}
                never = self.admit_while_open(was_replaced, &checked_id) => match never {},
            }
            was_replaced = true;
            self.close();
            let (node, database) = (self.member.id(), &self.database);
            tracing::warn!(node, database, "the database was replaced: checking its schema again");
        }
    }

    fn store(&self) -> Option<Arc<Store>> {
        self.member.catalog().by_name(&DatabaseName::new(&self.database).ok()?)
    }

    /// Creates the database if it is missing, and records its id in `checked_id` before the gate
    /// reads it. Otherwise a restore right after its creation would go unnoticed.
    async fn record_database_id(&self, checked_id: &OnceLock<DatabaseId>) {
        const ANY: &str = "SELECT 1";
        if self.store().is_none() {
            // After an error, the gate's own requests fail too, or `wait_replaced` records the id.
            let _ = self.client.database(&self.database).timeout(POLL_MAX).query(ANY, ()).await;
            self.read_here::<i64>(ReadLevel::Linearizable, ANY).await;
        }
        if let Some(store) = self.store() {
            checked_id.get_or_init(|| store.id());
        }
    }

    /// Waits until the database has another id than `checked_id`.
    async fn wait_replaced(&self, checked_id: &OnceLock<DatabaseId>) {
        loop {
            let id = self.store().map(|store| store.id());
            if id.is_some_and(|id| *checked_id.get_or_init(|| id) != id) {
                return;
            }
            tokio::time::sleep(POLL_MIN).await;
        }
    }

    /// Lets clients in whenever the gate is open.
    async fn admit_while_open(
        &self,
        was_replaced: bool,
        checked_id: &OnceLock<DatabaseId>,
    ) -> Infallible {
        let node = self.member.id();
        loop {
            tokio::select! {
                biased;
                () = self.wait_open(was_replaced, checked_id) => {}
                never = self.rehearse_while_waiting() => match never {},
                never = self.watch_awaited() => match never {},
            }
            self.open(checked_id.get().copied());
            tracing::info!(node, "the schema gate is open: clients are accepted");

            self.wait_row_lost().await;
            self.close();
            tracing::warn!(
                node,
                "this node has lost its row in quire_nodes: passing the gate again"
            );
        }
    }

    async fn wait_open(&self, was_replaced: bool, checked_id: &OnceLock<DatabaseId>) {
        let node = self.member.id();
        let is_listed = |now: &Leadership| now.members.iter().any(|member| member.id == node);
        loop {
            // Every query of the gate fails until this node belongs to a cluster with a leader.
            self.wait_for_leadership(|now| now.leader.is_some() && is_listed(now)).await;
            let leader = self.member.leadership().leader;
            let is_other = |now: &Leadership| now.leader.is_some() && now.leader != leader;
            tokio::select! {
                biased;
                () = self.try_to_pass(was_replaced, checked_id) => return,
                // Starts again when the leader changes, because the attempt may be waiting for an
                // answer from the old leader.
                () = self.wait_for_leadership(is_other) => {}
                never = self.watch_schema_levels() => match never {},
                never = self.announce_migration() => match never {},
            }
        }
    }

    async fn try_to_pass(&self, was_replaced: bool, checked_id: &OnceLock<DatabaseId>) {
        self.record_database_id(checked_id).await;

        // An operator may put a patch file into the data directory: SQL that the gate runs once.
        let Config { address, data_dir, .. } = self.member.config();
        let node = self.member.id();
        let mut last_error = None;
        loop {
            // This is read first, so that a change during the check ends the pause.
            let seen = self.signal.version();
            let began = Instant::now();
            let error = match self.cluster.ensure_schema(address, data_dir).await {
                Ok(Status::Ready) => break,
                Ok(Status::Waiting(_)) => None,
                Err(error) => Some(error),
            };
            let took = began.elapsed();
            let why = self.announce_check(error.as_ref(), was_replaced);
            let is_new_error = std::mem::replace(&mut last_error, error.clone()) != error;

            let pause = match &error {
                None => {
                    self.has_started.store(true, Ordering::Relaxed);
                    RECHECK
                }
                Some(error) if let Some(remark) = transient_remark(error) => {
                    if is_new_error {
                        tracing::warn!(node, %error, "{remark}");
                    }
                    HEARTBEAT_EVERY
                }
                Some(error) => {
                    if self.cluster.has_update_failed() {
                        self.broadcast_failure(&error.to_string()).await;
                    }
                    // A library cannot exit the process, so the gate keeps retrying in either case.
                    if !was_replaced && self.exits_for(error).await {
                        tracing::error!(node, %error, "the schema gate stays closed");
                        self.failed.send_replace(Some(error.to_string()));
                    } else if is_new_error {
                        tracing::error!(
                            node,
                            why,
                            "the schema gate stays closed; this node still votes"
                        );
                    }
                    self.has_started.store(true, Ordering::Relaxed);
                    RECHECK.max(took.saturating_mul(PAUSE_PER_FAILURE))
                }
            };
            tokio::time::sleep(POLL_MIN).await;
            let _ = tokio::time::timeout(pause, self.signal.changed(seen)).await;
        }
        self.has_started.store(true, Ordering::Relaxed);
        self.catch_up().await;
    }

    /// Announces the result of a check that has left the gate closed, and returns its text.
    fn announce_check(&self, error: Option<&Error>, was_replaced: bool) -> String {
        let lasting = error.filter(|error| transient_remark(error).is_none());
        let verdict = GateCheck {
            gate: self.cluster.gate().borrow().clone(),
            explanation: lasting.and_then(|error| explain(error, was_replaced)),
            waits_for_others: self.cluster.waits_for_others(),
            has_update_failed: self.cluster.has_update_failed(),
        };
        let is_waiting = matches!(verdict.gate, Gate::Waiting(_));
        self.announce(|notice| {
            notice.verdict = verdict;
            notice.await_rows(if is_waiting { self.cluster.awaited() } else { Vec::new() });
        });
        self.notice.lock().text()
    }

    /// Waits until this replica has applied all that the leader has committed.
    async fn catch_up(&self) {
        while self.version_here(ReadLevel::Linearizable).await.is_none() {
            tokio::time::sleep(POLL_MIN).await;
        }
    }

    async fn exits_for(&self, error: &Error) -> bool {
        const ANY_TABLE: &str = "SELECT 1 FROM sqlite_schema WHERE tbl_name NOT GLOB '_quire_*'";

        let schema = &self.member.config().schema;
        let is_behind = matches!(error.root(), Error::NodeBehind);
        let waits = schema.when_gate_fails == WhenBehind::Wait
            || is_behind && schema.when_behind == WhenBehind::Wait;
        if waits || self.has_started.load(Ordering::Relaxed) {
            return false;
        }
        // Stay up if the database is empty: an operator may be about to restore a backup into it.
        let tables = self.read_here::<i64>(ReadLevel::Linearizable, ANY_TABLE).await;
        tables.is_none_or(|tables| !tables.is_empty())
    }

    async fn version_here(&self, level: ReadLevel) -> Option<u64> {
        self.read_here(level, "SELECT coalesce(max(version), 0) FROM quire_schema").await?.pop()
    }

    /// Reads a table of the gate on this replica.
    async fn read_here<T: DeserializeOwned>(&self, level: ReadLevel, sql: &str) -> Option<Vec<T>> {
        let here = self.client.at(&self.member.config().address).ok()?;
        let database = here.database(&self.database).read_level(level).timeout(POLL_MAX);
        let sql = with_present_names(&database, sql).await?;
        database.query_as(&sql, ()).await.ok()
    }

    /// Waits until this member's row is gone from the table of nodes. Without the row, other nodes
    /// could migrate the schema without waiting for this member.
    async fn wait_row_lost(&self) {
        let id = self.member.id().cast_signed();
        loop {
            tokio::time::sleep(POLL_MAX).await;
            let rows = self.nodes_here().await;
            let is_lost = rows.is_some_and(|rows| rows.iter().all(|(node, ..)| *node != id));
            if is_lost && self.member.check_not_removed().is_ok() {
                return;
            }
        }
    }

    async fn wait_for_leadership(&self, is_wanted: impl FnMut(&Leadership) -> bool) {
        // This cannot fail: the member owns the channel's sender, and `self` holds the member.
        let _ = self.member.watch_leadership().wait_for(is_wanted).await;
    }

    /// Tells refused clients when this node migrates.
    async fn announce_migration(&self) -> Infallible {
        let mut state = self.cluster.gate();
        loop {
            let gate = state.borrow_and_update().clone();
            if matches!(gate, Gate::Migrating(_)) {
                self.announce(|notice| notice.verdict = gate.into());
            }
            // This cannot fail: `self.cluster` owns the channel's sender.
            let _ = state.changed().await;
        }
    }

    /// Wakes the gate when the nodes' schema levels, the schema version or the publications change.
    /// Heartbeats do not count.
    async fn watch_schema_levels(&self) -> Infallible {
        const PUBLISHED: &str = "SELECT node_id, database_id FROM quire_publications ORDER BY 1";
        let mut last = None;
        loop {
            let applied = self.store();
            let seen = applied.as_ref().map(|store| (store.applied().version, store.epoch()));
            if let Some(nodes) = self.nodes_here().await {
                let version = self.version_here(ReadLevel::Local).await;
                let published = self.read_here::<(i64, i64)>(ReadLevel::Local, PUBLISHED).await;
                let found = Some((nodes, version, published));
                if last != found {
                    last = found;
                    self.signal.notify();
                }
            }
            tokio::time::sleep(POLL_MIN).await;
            let next = async {
                if let (Some(store), Some((version, epoch))) = (applied, seen) {
                    store.wait_applied(version + 1, epoch).resolved().await;
                }
            };
            // Waits for the database's next version, or for the timeout. In both cases the loop
            // reads the table again.
            let _ = tokio::time::timeout(POLL_MAX, next).await;
        }
    }

    async fn nodes_here(&self) -> Option<Vec<(i64, i64, i64, i64)>> {
        const SQL: &str = "SELECT id, schema, api_extensions, pending FROM quire_nodes ORDER BY id";
        self.read_here(ReadLevel::Local, SQL).await
    }
}

/// In a database made by Quire 0.1, the tables' names lack the prefix `quire_`.
async fn with_present_names(database: &quire_client::Database, sql: &str) -> Option<String> {
    let old: Vec<i64> = database.query_as(quire_schema::OLD_NAMES_QUERY, ()).await.ok()?;
    Some(if old == [1] { sql.replace("quire_", "") } else { sql.to_owned() })
}

/// Returns a log message if the error is transient, and `None` if it needs an operator.
fn transient_remark(error: &Error) -> Option<&'static str> {
    match error.root() {
        // That row may belong to a member that was removed or has a new address: see
        // `reconcile_rows`.
        Error::AddressTaken(_) | Error::NameTaken(_) => {
            Some("the schema gate waits until the leader removes or corrects that row")
        }
        _ if error.is_transient() || error.is_outcome_unknown() => {
            Some("the schema check failed; retrying")
        }
        _ => None,
    }
}

/// Returns advice for the operator, where the error alone would mislead.
fn explain(error: &Error, was_replaced: bool) -> Option<String> {
    match error.root() {
        Error::UpdateEdited { update, .. } => Some(format!(
            "Database is not ready yet: it was migrated with another text of {update}, or with \
             another file of that number: restart this node with a build that has the applied \
             update in that place, and any new one after it"
        )),
        _ if was_replaced => Some(format!(
            "the restored database does not fit: {error}; restore another backup, or restart this \
             node with another build"
        )),
        _ => None,
    }
}

/// File system for the gate. It ignores the requested path and opens the node's data directory.
struct DataDirectory(Arc<dyn Disk>);

impl FileSystem for DataDirectory {
    fn open(&self, _: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(self.0.clone())
    }
}

/// Tells the other members about a migration.
struct MigrationNotifier(Network);

impl Notify for MigrationNotifier {
    fn upgraded<'a>(&'a self, peer: &'a NodeRow) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let reply = self
                .0
                .call_address(
                    peer.id,
                    &peer.address,
                    PeerQuestion::Upgraded,
                    Bytes::new(),
                    NOTIFY_TIMEOUT,
                )
                .await;
            reply.map(drop).map_err(|error| error.to_string())
        })
    }
}
