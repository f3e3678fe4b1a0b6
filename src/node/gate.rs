//! Schema gate of the node (`schema.dir`): no client is let in until all nodes of the cluster have
//! this node's schema level. The last node to reach that level migrates the database.
//!
//! [`quire_schema`] implements the gate, and this module runs it on a node. The *table of nodes*
//! (`quire_nodes`) has a row for each node, with its level and its *heartbeat*: the time when the
//! node was last seen. The leader writes the heartbeats of all nodes.
//!
//! The gate uses that table through a database client. A member with a closed gate refuses ordinary
//! clients, so the gate's client connects as a peer, on `Channel::Client`.
//!
//! *Invariant*: a node with a gate never serves a client before the gate is open.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::NodeError;
use super::in_process::KnownServers;
use crate::member::{Leadership, Member};
use crate::raft::messages::Question;
use crate::raft::network::Network;
use crate::server::SchemaReporter;
use quire_base::{DatabaseId, DatabaseName, MemberInfo, NodeId, address};
use quire_client::{Client, Dial, Options, ReadLevel};
use quire_config::{Config, WhenBehind};
use quire_disk::Disk;
use quire_schema::nodes::{self, NodeRow};
use quire_schema::{
    self, Cluster, EXTENSIONS, Error, Extensions, FileSystem, Gate, MODULE, Module, Notify,
    Registration, Replicated, Signal, WaitOptions, read_extensions, stray_extensions,
};
use quire_store::pages::Store;

/// Interval of the heartbeats that the leader writes to the table of nodes.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(4);

/// A member gets a heartbeat only if it answered the leader within this time.
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// Shortest time without a heartbeat after which a node counts as offline. It overrides a shorter
/// time in the table `quire_config`, because a change of leader can delay a heartbeat this long.
const OFFLINE_MIN: Duration = Duration::from_secs(10);

/// Shortest pause between two reads of this replica's table of nodes.
const LOOK_MIN: Duration = Duration::from_millis(250);

/// Longest wait for a change before this replica's table of nodes is read again. Also the timeout
/// of one read.
const LOOK_MAX: Duration = Duration::from_secs(5);

const TELL_MAX: Duration = Duration::from_secs(2);

/// Content of the directory `schema.dir`.
pub(crate) struct Program {
    module: Module,
    extensions: Extensions,
}

impl Program {
    /// Reads `schema.dir`; `None` if the node has no gate.
    pub(crate) fn read(config: &Config) -> Result<Option<Program>, NodeError> {
        let Some(dir) = &config.schema.dir else { return Ok(None) };
        let wrong = |error: &Error| {
            NodeError::Configuration(format!("schema.dir {}: {error}", dir.display()))
        };
        let module = Module::read(MODULE, dir).map_err(|error| wrong(&error))?;
        let extensions = read_extensions(&dir.join(EXTENSIONS)).map_err(|error| wrong(&error))?;
        let module = module.with_baseline(config.schema.baseline.into());
        quire_schema::Schema::of([module.clone()]).map_err(|error| wrong(&error))?;
        Ok(Some(Program { module, extensions }))
    }
}

pub(crate) struct NodeGate {
    member: Arc<Member>,
    cluster: Cluster,
    client: Client,
    database: String,
    /// Wakes the waiting gate, so that it checks the levels again. `follow` and `note_upgraded`
    /// send this signal.
    signal: Arc<Signal>,
    failed: watch::Sender<Option<String>>,
}

impl NodeGate {
    /// Builds the closed gate. From now on the member lets no clients in.
    pub(crate) fn new(
        program: Program,
        member: &Arc<Member>,
        dial: Arc<dyn Dial>,
        disk: &Arc<dyn Disk>,
    ) -> Result<Arc<NodeGate>, NodeError> {
        let config = member.config();
        let given = [vec![config.address.clone()], config.known_addresses()].concat();
        let known = KnownServers::new(member, given);
        let random = member.env().random.clone();
        let options = Options { dial, random, ..Options::default() };
        let client = Client::with_store(Arc::new(known), options);
        let database = config.schema.database.clone();
        let address = config.address.clone();
        let registration = Registration { id: member.id(), name: name_of(member.id()), address };
        let cluster = Cluster::builder()
            .module(program.module)
            .api_extensions(Arc::new(program.extensions))
            .file_system(Arc::new(Here(disk.clone())))
            .database_name(&database)
            .database(Arc::new(Replicated::new(client.clone(), &database)))
            .registration(registration)
            .notify(Arc::new(Tell(member.network().clone())))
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
        for file in config.schema.dir.iter().flat_map(|dir| stray_extensions(dir)) {
            tracing::warn!(file, "this file is not read: API extensions are in `{EXTENSIONS}`");
        }
        let gate = NodeGate {
            member: member.clone(),
            cluster,
            client,
            database,
            signal: Arc::default(),
            failed: watch::Sender::new(None),
        };
        gate.member.shut(&Gate::Starting.to_string());
        Ok(Arc::new(gate))
    }

    /// Handler for clients' requests about the schema gate.
    pub(crate) fn reporter(&self) -> Arc<SchemaReporter> {
        Arc::new(SchemaReporter {
            member: self.member.clone(),
            cluster: self.cluster.clone(),
            client: self.client.clone(),
            database: self.database.clone(),
            offline_min: OFFLINE_MIN,
        })
    }

    pub(crate) fn state(&self) -> watch::Receiver<Gate> {
        self.cluster.gate()
    }

    /// Waits until the node must stop because of its gate, and returns the reason.
    pub(crate) async fn wait_failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let why = failed.wait_for(Option::is_some).await.map(|why| why.clone());
        why.ok().flatten().unwrap_or_default()
    }

    /// Wakes the gate, because a peer says that the schema is up to date.
    pub(crate) fn note_upgraded(&self) {
        self.signal.notify();
    }

    pub(crate) fn spawn(self: &Arc<NodeGate>) -> Vec<JoinHandle<()>> {
        let [passing, keeping] = [(); 2].map(|()| self.clone());
        vec![
            tokio::spawn(async move { passing.guard().await }),
            tokio::spawn(async move { keeping.keep_nodes().await }),
        ]
    }

    /// Passes the gate. Closes it and passes it again after an import or a restore has replaced the
    /// database, because the new database may have another schema.
    async fn guard(&self) {
        let mut was_replaced = false;
        loop {
            let judged = OnceLock::new();
            tokio::select! {
                biased;
                () = self.wait_replaced(&judged) => {}
                () = self.pass(was_replaced, &judged) => return,
            }
            was_replaced = true;
            self.member.shut(&Gate::Starting.to_string());
            let (node, database) = (self.member.id(), &self.database);
            tracing::warn!(node, database, "the database was replaced: checking its schema again");
        }
    }

    fn store(&self) -> Option<Arc<Store>> {
        self.member.catalog().by_name(&DatabaseName::new(&self.database).ok()?)
    }

    /// Creates the database if it is missing, and notes its id before the gate reads it. Otherwise
    /// a replacement right after its creation would pass for the database that the gate has judged.
    async fn note_database(&self, judged: &OnceLock<DatabaseId>) {
        const ANY: &str = "SELECT 1";
        if self.store().is_none() {
            // After an error, the gate's own requests fail too, or `wait_replaced` notes the id.
            let _ = self.client.database(&self.database).timeout(LOOK_MAX).query(ANY, ()).await;
            self.read_here::<i64>(ReadLevel::Linearizable, ANY).await;
        }
        if let Some(store) = self.store() {
            judged.get_or_init(|| store.id());
        }
    }

    /// Waits until the database has another id than `judged`.
    async fn wait_replaced(&self, judged: &OnceLock<DatabaseId>) {
        loop {
            if self.store().is_some_and(|store| *judged.get_or_init(|| store.id()) != store.id()) {
                return;
            }
            tokio::time::sleep(LOOK_MIN).await;
        }
    }

    /// Waits until the gate opens, and lets clients in. Sets `failed` if the gate cannot open, or
    /// if this node later loses its row in the table of nodes.
    async fn pass(&self, was_replaced: bool, judged: &OnceLock<DatabaseId>) {
        let node = self.member.id();
        let is_listed = |now: &Leadership| now.members.iter().any(|member| member.id == node);
        let passed = loop {
            // Every query of the gate fails until this node belongs to a cluster with a leader.
            self.wait_for_leadership(|now| now.leader.is_some() && is_listed(now)).await;
            let leader = self.member.leadership().leader;
            let is_other = |now: &Leadership| now.leader.is_some() && now.leader != leader;
            tokio::select! {
                biased;
                passed = self.try_to_pass(judged) => break passed,
                // Starts again when the leader changes, because the attempt may be waiting for an
                // answer from the old leader.
                () = self.wait_for_leadership(is_other) => {}
                never = self.follow() => match never {},
                never = self.tell() => match never {},
            }
        };
        match passed {
            Ok(()) => {
                match DatabaseName::new(&self.database).ok().zip(judged.get()) {
                    Some((name, id)) => self.member.admit_clients_to(name, *id),
                    None => self.member.admit_clients(),
                }
                tracing::info!(node, "the schema gate is open: clients are accepted");
                let why = self.wait_row_lost().await;
                tracing::error!(node, "{why}");
                self.failed.send_replace(Some(why));
            }
            // The node stays up, so that the operator can restore another backup.
            Err(error) if was_replaced => {
                let why = format!("the restored database does not fit: {error}");
                tracing::error!(node, "{why}; restore another backup");
                self.member.shut(&why);
                std::future::pending().await
            }
            Err(error) => {
                tracing::error!(node, %error, "the schema gate stays closed");
                self.failed.send_replace(Some(error.to_string()));
            }
        }
    }

    async fn try_to_pass(&self, judged: &OnceLock<DatabaseId>) -> Result<(), Error> {
        self.note_database(judged).await;

        // An operator may put a patch file into the data directory: SQL that the gate runs once.
        let Config { address, data_dir, schema, .. } = self.member.config();
        let when_behind = match schema.when_behind {
            WhenBehind::Wait => quire_schema::WhenBehind::Wait,
            WhenBehind::Exit => quire_schema::WhenBehind::Exit,
        };
        let options = WaitOptions { when_behind, ..WaitOptions::default() };
        loop {
            let passed = self.cluster.wait_ready(address, data_dir, &*self.signal, &options).await;
            match passed {
                Ok(()) => break,
                // Another row in the table of nodes has this node's address or name. That row may
                // belong to a member that was removed or has a new address. The leader then deletes
                // or corrects the row (`keep_rows`), so the loop retries.
                Err(error)
                    if matches!(error.root(), Error::AddressTaken(_) | Error::NameTaken(_)) =>
                {
                    let node = self.member.id();
                    tracing::info!(node, %error, "the schema gate waits until the leader removes \
                                                  or corrects that row");
                    tokio::time::sleep(HEARTBEAT_EVERY).await;
                }
                Err(error) => return Err(error),
            }
        }
        // The leader has the new schema. Waits until this replica has applied the new schema too.
        let level = self.cluster.level()?;
        while self.version_here().await != Some(level.schema) {
            tokio::time::sleep(LOOK_MIN).await;
        }
        Ok(())
    }

    /// Reads the schema's version on this replica, after it has caught up with the leader.
    async fn version_here(&self) -> Option<u64> {
        const SQL: &str = "SELECT coalesce(max(version), 0) FROM quire_schema";
        self.read_here(ReadLevel::Linearizable, SQL).await?.pop()
    }

    /// Reads a table of the gate on this replica.
    async fn read_here<T: DeserializeOwned>(&self, level: ReadLevel, sql: &str) -> Option<Vec<T>> {
        let here = self.client.at(&self.member.config().address).ok()?;
        let database = here.database(&self.database).read_level(level).timeout(LOOK_MAX);
        // In a database made by Quire 0.1, the tables' names lack the prefix `quire_`.
        let old: Vec<i64> = database.query_as(quire_schema::OLD_NAMES_QUERY, ()).await.ok()?;
        let sql = if old == [1] { sql.replace("quire_", "") } else { sql.to_owned() };
        database.query_as(&sql, ()).await.ok()
    }

    /// Waits until this member's row is gone from the table of nodes, and returns an error message.
    /// Without the row, other nodes could migrate the schema without waiting for this member.
    async fn wait_row_lost(&self) -> String {
        let id = self.member.id();
        loop {
            tokio::time::sleep(LOOK_MAX).await;
            let belongs = self.member.check_belongs().is_ok();
            let rows = self.nodes_here().await.filter(|_| belongs).unwrap_or_default();
            if !rows.is_empty() && rows.iter().all(|(node, ..)| node.cast_unsigned() != id) {
                return format!(
                    "node {id} has lost its row in the table quire_nodes of database {}, so other \
                     nodes do not wait for it: start it again to restore the row",
                    self.database
                );
            }
        }
    }

    async fn wait_for_leadership(&self, is_wanted: impl FnMut(&Leadership) -> bool) {
        // This cannot fail: the member owns the channel's sender, and `self` holds the member.
        let _ = self.member.watch_leadership().wait_for(is_wanted).await;
    }

    /// Updates the reason that clients get while the gate is closed.
    async fn tell(&self) -> Infallible {
        let mut state = self.cluster.gate();
        loop {
            let gate = state.borrow_and_update().clone();
            // `pass` lets clients in, once this replica has the new schema.
            if gate != Gate::Ready {
                self.member.shut(&gate.to_string());
            }
            // This cannot fail: `self.cluster` owns the channel's sender.
            let _ = state.changed().await;
        }
    }

    /// Wakes the gate whenever the result of `nodes_here` changes. That result has each node's id,
    /// level and `pending` flag, but no heartbeats.
    async fn follow(&self) -> Infallible {
        let mut last = None;
        loop {
            let applied = self.store();
            let seen = applied.as_ref().map(|store| (store.applied().version, store.epoch()));
            if let Some(found) = self.nodes_here().await
                && last.as_ref() != Some(&found)
            {
                last = Some(found);
                self.signal.notify();
            }
            tokio::time::sleep(LOOK_MIN).await;
            let next = async {
                if let (Some(store), Some((version, epoch))) = (applied, seen) {
                    store.wait_applied(version + 1, epoch).resolved().await;
                }
            };
            // Waits for the database's next version, or for the timeout. In both cases the loop
            // reads the table again.
            let _ = tokio::time::timeout(LOOK_MAX, next).await;
        }
    }

    async fn nodes_here(&self) -> Option<Vec<(i64, i64, i64, i64)>> {
        const SQL: &str = "SELECT id, schema, api_extensions, pending FROM quire_nodes ORDER BY id";
        self.read_here(ReadLevel::Local, SQL).await
    }

    /// Writes heartbeats and removes the rows of removed members, while this node leads.
    async fn keep_nodes(&self) {
        let mut every = tokio::time::interval(HEARTBEAT_EVERY);
        every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            every.tick().await;
            let asked = *self.cluster.gate().borrow() != Gate::Starting;
            if !asked || self.member.leading_term().is_err() {
                continue;
            }
            let now = i64::try_from(self.member.env().clock.unix().as_secs()).unwrap_or(i64::MAX);
            let written = self
                .cluster
                .transaction(|mut tx| async move {
                    // Reads the members inside the closure. A retry of the transaction runs the
                    // closure again, possibly much later, and needs the current members.
                    let (alive, members) = self.alive();
                    if self.member.leading_term().is_err() {
                        return Ok(Vec::new());
                    }
                    keep_rows(&mut *tx, &alive, &members, now).await
                })
                .await;
            for id in written.iter().flatten() {
                tracing::info!(
                    node = id,
                    "the row of a removed member was deleted from quire_nodes"
                );
            }
            if let Err(error) = written {
                tracing::debug!(%error, "the heartbeats of the nodes were not written");
            }
        }
    }

    /// Returns the members that answered recently, and all members with their addresses.
    fn alive(&self) -> (BTreeSet<NodeId>, BTreeMap<NodeId, String>) {
        let own = self.member.id();
        let silences = self.member.core().silences();
        let heard = |id: &NodeId| {
            let silence = silences.get(id).copied().flatten();
            *id == own || silence.is_some_and(|silence| silence <= SILENCE_MAX)
        };
        let members = self.member.leadership().members;
        let listed = |of: &MemberInfo| (of.id, address::for_members(&of.address).to_owned());
        let members: BTreeMap<NodeId, String> = members.iter().map(listed).collect();
        (members.keys().copied().filter(heard).collect(), members)
    }
}

fn name_of(id: NodeId) -> String {
    format!("node-{id}")
}

/// Updates the rows of nodes that registered themselves: corrects addresses, writes heartbeats, and
/// deletes the rows of removed members. Returns the ids of the removed members.
async fn keep_rows(
    tx: &mut dyn quire_schema::Tx,
    alive: &BTreeSet<NodeId>,
    members: &BTreeMap<NodeId, String>,
    now: i64,
) -> Result<Vec<NodeId>, Error> {
    let mut rows = nodes::all(tx).await?;
    rows.extend(nodes::pending(tx).await?);
    // A node that registers itself is named `node-ID`. The application manages all other rows.
    rows.retain(|row| row.name == name_of(row.id));
    let (rows, gone): (Vec<NodeRow>, Vec<NodeRow>) =
        rows.into_iter().partition(|row| members.contains_key(&row.id));
    for row in &gone {
        nodes::remove(tx, row.id).await?;
    }
    let listed = |row: &NodeRow| members.get(&row.id).cloned().unwrap_or_default();
    let moved: Vec<&NodeRow> = rows.iter().filter(|row| row.address != listed(row)).collect();
    // Sets temporary addresses first, because two members may have swapped addresses.
    for row in &moved {
        nodes::update(tx, row.id, &row.name, &format!("moving:{}", row.id)).await?;
    }
    for row in &moved {
        nodes::update(tx, row.id, &row.name, &listed(row)).await?;
    }
    for row in rows.iter().filter(|row| alive.contains(&row.id)) {
        nodes::heartbeat(tx, &listed(row), now).await?;
    }
    Ok(gone.into_iter().map(|row| row.id).collect())
}

/// File system for the gate. It ignores the requested path and opens the node's data directory.
struct Here(Arc<dyn Disk>);

impl FileSystem for Here {
    fn open(&self, _: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(self.0.clone())
    }
}

/// Tells the other members about a migration.
struct Tell(Network);

impl Notify for Tell {
    fn upgraded<'a>(&'a self, peer: &'a NodeRow) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let reply = self
                .0
                .call_address(peer.id, &peer.address, Question::Upgraded, Bytes::new(), TELL_MAX)
                .await;
            reply.map(drop).map_err(|error| error.to_string())
        })
    }
}
