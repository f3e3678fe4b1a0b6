//! Assembles a running node. Applications embed a node with [`Node::start`]. The node has its own
//! threads ([`Threads`]), so that the node and the application do not wait for each other.
//!
//! A start binds the address first, so it writes nothing if the address is in use. Then the node
//! locks the directory, recovers the log, and opens the databases at their last checkpoint.
//! Consensus applies the rest of the log. Then the node accepts connections, founds or joins a
//! cluster (`registration`), and passes its schema gate (`gate`).
//!
//! *Invariant*: nothing is written before the configuration is valid and the address is bound. No
//! client reads a database before the versions that were applied before the last stop are applied
//! again. Dropping a node or cancelling its start releases all resources. A node never ends the
//! process.

mod ancestry;
mod calls;
mod checkpoints;
mod error;
mod gate;
pub(crate) mod hosted;
mod in_process;
mod memory_limit;
mod outdated;
pub(crate) mod recovery;
pub(crate) mod security;
pub(crate) mod startup;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::{AbortHandle, JoinHandle};

use crate::access::Access;
use crate::backup::history::finish::finish as finish_archives;
use crate::backup::schedule;
use crate::member::{DiskWatch, Member, MemberParts};
use crate::raft::clusters::JoinTarget;
use crate::raft::config::{RaftTimeouts, raft_config};
use crate::raft::connection::{LocalIdentity, MemberDial, NodeDial};
use crate::raft::holds::PurgeHolds;
use crate::raft::lease::LeaseGuard;
use crate::raft::log_store::LogStore;
use crate::raft::machine::{Machine, applied_members, purge as purge_log};
use crate::raft::names::{HostNames, NameService, NamedDial};
use crate::raft::network::Network;
use crate::raft::peers::PeerHandler;
use crate::raft::{Core, Raft};
use crate::server::{
    self, ConnectionContext, Listener, Listeners, NameWatcher, SessionRecords, Sockets,
};
use crate::sqlite::TempSpace;
use crate::tls::{Tls, marks};
use quire_base::threads::{Threads, enter_consensus};
use quire_base::{Env, Executor, Memory, limits};
use quire_client::{Client, Dial, Options};
use quire_disk::Disk;
use quire_schema::{Gate, Module};
use quire_store::log::Log;
use quire_store::pages::Catalog;

use calls::Hooks;
use error::{REJOIN_ADVICE, cannot_open, failed};
use gate::{BuildSchema, NodeGate};
use hosted::emptied;
use hosted::founder::{self, Founder};
use in_process::InProcess;
use recovery::losses::LossWatch;
use recovery::{ended, losses, reconfigure, recovering};
use startup::checks::{
    NO_IDENTITY, at_own_address, check_id, check_log_reaches, check_not_ended, claim,
    covered_beyond_log, finish_install, identify, refuse_newer_formats,
};
use startup::founding::Founding;
use startup::identity::StoredIdentity;
use startup::registration::MembershipTask;
use startup::unverified_copy::CopyVerification;
use startup::{
    Startup, founding, log_repair, moves, other_clusters, registration, unverified_copy,
};

pub use error::NodeError;
pub use quire_config::{Config, ConfigError};
pub(crate) use recovery::{offline, salvage};

/// Settings of a node. Values come from a TOML file, then from the environment, then from flags.
pub mod config {
    pub use quire_config::*;
}

/// Time limit in [`Node::stop`] for making another member a voter in place of this node.
const LEAVE_MAX: Duration = Duration::from_secs(3);

/// Network, disk, clock, randomness and executor that a node uses. Tests pass their own.
#[doc(hidden)]
pub struct Surroundings {
    pub listener: Listener,
    pub dialer: Arc<dyn Dial>,
    /// Resolves host names in the background. Without it, `dialer` gets the names.
    pub lookup: Option<Arc<dyn NameService>>,
    pub disk: Arc<dyn Disk>,
    pub env: Env,
}

/// Running node. Dropping it ends it at once. [`Node::stop`] first answers the requests that are in
/// progress.
pub struct Node {
    address: String,
    member: Arc<Member>,
    disk: Arc<dyn Disk>,
    gate: Option<Arc<NodeGate>>,
    in_process: InProcess,
    stopping: watch::Sender<bool>,
    serving: JoinHandle<()>,
    tasks: Vec<AbortHandle>,
    tls: Option<Arc<Tls>>,
    /// Declared before `running`, so that the file is removed while the directory is locked.
    control: Option<security::ControlFile>,
    running: ThreadsGuard,
}

/// Guard that ends the node's threads and statements when the guard is dropped.
struct ThreadsGuard {
    /// `None` once the node has ended.
    member: Option<Arc<Member>>,
    /// `None` while the node starts, and in a simulation.
    threads: Option<Threads>,
}

impl ThreadsGuard {
    /// Ends the node and waits until it has released everything.
    async fn end(mut self) {
        let Some(member) = self.member.take() else { return };
        match self.threads.take() {
            Some(threads) => {
                member.catalog().node_end().stop();
                threads.end(move || member.release()).await;
            }
            None => member.release(),
        }
    }
}

impl Drop for ThreadsGuard {
    fn drop(&mut self) {
        let Some(member) = self.member.take() else { return };
        if member.env().executor == Executor::Inline {
            return;
        }
        // Interrupts the running statements, because a thread cannot end while it runs one.
        member.catalog().node_end().stop();
        match self.threads.take() {
            Some(mut threads) => threads.begin_end(move || member.release()),
            None => member.release(),
        }
    }
}

impl Node {
    /// Starts a node on its own threads. It runs until it is stopped or dropped.
    pub async fn start(config: Config) -> Result<Node, NodeError> {
        Node::start_with(config, None).await
    }

    /// Starts a node with a schema gate for these updates, instead of `schema.dir`. The last member
    /// that gets new updates applies them for all. Call [`Node::wait_ready`] before you use the
    /// gate's database, which is `main` unless `config.schema.database` names another.
    ///
    /// ```no_run
    /// # async fn example(config: quire::node::Config) -> anyhow::Result<()> {
    /// use quire::client::Options;
    /// use quire::node::Node;
    /// use quire::schema::Module;
    ///
    /// let updates = Module::files("app", [("0001_note.sql", "CREATE TABLE note(text TEXT);")])?;
    /// let node = Node::start_with_schema(config, updates).await?;
    /// node.wait_ready().await?;
    /// let main = node.client(Options::default()).database("main");
    /// main.execute("INSERT INTO note VALUES ('replicated')", ()).await?;
    /// node.stop().await;
    /// # Ok(()) }
    /// ```
    ///
    /// If an update fails, the node keeps its vote, and [`Node::gate`] has the error.
    pub async fn start_with_schema(mut config: Config, updates: Module) -> Result<Node, NodeError> {
        config.schema.is_embedded = true;
        Node::start_with(config, Some(updates)).await
    }

    async fn start_with(config: Config, updates: Option<Module>) -> Result<Node, NodeError> {
        let wrong = |error: ConfigError| NodeError::Configuration(error.to_string());
        config.validate().map_err(wrong)?;
        on_own_threads(|clients| async move {
            let names = HostNames::of_system();
            let config = at_own_address(config, &names).await?;
            config.validate().map_err(wrong)?;
            let program = BuildSchema::of(&config, updates)?;
            security::check(&config)?;
            let (listener, disk) = claim(&config, &names).await?;
            let config = security::with_secret(config, &*disk, &names).await?;
            let on = Surroundings {
                listener,
                dialer: Arc::new(NodeDial),
                lookup: None,
                disk,
                env: Env::real(),
            };
            Node::assemble(config, program, on, Some(names), Some(clients), true).await
        })
        .await
    }

    /// Starts a node with the caller's surroundings: on its own threads, or on the caller's runtime
    /// if the executor is [`Executor::Inline`]. The caller must check the configuration with
    /// [`Config::validate`].
    #[doc(hidden)]
    pub async fn start_on(config: Config, on: Surroundings) -> Result<Node, NodeError> {
        let names = on.lookup.clone().map(HostNames::new);
        let program = BuildSchema::of(&config, None)?;
        if on.env.executor == Executor::Inline {
            return Node::assemble(config, program, on, names, None, false).await;
        }
        on_own_threads(|clients| async move {
            let listener = on.listener.move_here().map_err(failed("the listener"))?;
            let on = Surroundings { listener, ..on };
            Node::assemble(config, program, on, names, Some(clients), false).await
        })
        .await
    }

    /// Assembles a node on the current runtime, which runs consensus. `clients` is the runtime that
    /// serves the clients; `None` means the current runtime. `has_directory` is true if the disk is
    /// the real directory `config.data_dir`, which then gets a control socket.
    async fn assemble(
        mut config: Config,
        program: Option<BuildSchema>,
        on: Surroundings,
        names: Option<HostNames>,
        clients: Option<Handle>,
        has_directory: bool,
    ) -> Result<Node, NodeError> {
        let Surroundings { mut listener, mut dialer, disk, env, .. } = on;
        if let Some(names) = names.clone() {
            // In libdqlite, a node reaches itself where it listens, without a lookup.
            let exempt = config.hosted.is_some().then(|| config.address.clone());
            dialer = Arc::new(NamedDial { names, plain: dialer, exempt });
        }
        let (disk_watch, disk) = DiskWatch::wrap(disk, env.executor);

        // A command that finds this socket waits for the start, instead of trying the port.
        let of_host = config.hosted.as_ref().and_then(|hosted| hosted.control_dir.as_ref());
        let control_dir = has_directory.then_some(&config.data_dir).or(of_host);
        let (control_listener, control) =
            control_dir.and_then(|dir| security::bind_control(dir)).unzip();
        let tls = security::load(&config)?;
        let dialer = tls.as_ref().map_or(dialer.clone(), |tls| tls.dialer(dialer));

        // A directory of a newer build is refused before a pending recovery writes to it. That
        // recovery changes `node.toml`, so the file is read twice.
        StoredIdentity::load(&*disk)?;
        refuse_newer_formats(&*disk)?;
        reconfigure::apply_pending(&disk, &config)?;
        let known = StoredIdentity::load(&*disk)?;
        losses::refuse_marked(&*disk)?;
        let is_new = known.is_none();
        if let Some(successor) = known.as_ref().and_then(|known| known.recovered_at.as_ref()) {
            return Err(NodeError::Configuration(ended::ended_message(successor)));
        }
        if let Some(known) = &known {
            check_id(&config, known)?;
            moves::check_address(&disk, &config, known)?;
        }
        if let Some(tls) = &tls {
            let is_member = known.as_ref().is_some_and(|it| it.cluster.is_some() && !it.founding);
            tls.load_marks(&disk, is_member).map_err(failed(marks::FILE))?;
        }

        // Before the log is opened, other nodes are asked: this directory must not be the copy of a
        // running node, or belong to a cluster that was replaced.
        let before = known.as_ref().map(|known| known.address.clone());
        if let Some(names) = &names {
            // Resolve names first, so that the checks below do not take slow DNS for a dead node.
            let mut asked = config.known_addresses();
            asked.extend(before.clone().filter(|before| *before != config.address));
            names.wait_for(&asked).await;
        }
        let start = Startup {
            config: &config,
            disk: &disk,
            dialer: &dialer,
            tls: tls.as_deref(),
            env: &env,
        };
        let mut stored = identify(start, known).await?;
        moves::check_not_running(before, &stored, &dialer).await?;
        if let Some(names) = names.as_ref().filter(|_| has_directory) {
            moves::check_no_twin(&*disk, &stored, &listener, names, tls.as_ref()).await?;
            moves::check_copy_has_address(&disk, &config, &stored, &listener, names).await?;
        }
        other_clusters::check(start, &stored).await?;
        outdated::check(start, &stored).await?;

        let log = log_repair::open_log(start, &mut listener, &mut stored).await?;
        if is_new && !log.state().is_empty() {
            return Err(NodeError::Configuration(NO_IDENTITY.to_owned()));
        }

        // The databases open at their last checkpoint, from which the log must continue.
        let catalog = Arc::new(Catalog::open(disk.clone()).map_err(cannot_open)?);
        let overlay = memory_limit::fit(&mut config.limits, &catalog);
        finish_install(&log, &catalog)?;
        // Measures the free space now, so that a node with a full disk refuses even the first
        // entries that a leader sends.
        catalog.measure_free_space().map_err(failed("the free space of the disk"))?;
        if let Some(covered) = covered_beyond_log(&log, &catalog) {
            let why =
                format!("the log ends before entry {}, which the checkpoint covers", covered.index);
            recovering::begin(&*disk, &mut stored, &config, &why)?;
            purge_log(&log, covered).map_err(failed("the log"))?;
        }
        check_log_reaches(&log, &catalog)?;
        let recorded = catalog.checkpointed().last.map(|last| last.index);
        log.set_purge_limit(recorded);
        let first = recorded.map_or(0, |index| index + 1);
        tracing::info!(
            first,
            last = log.state().last.map_or(0, |last| last.index),
            bytes = log.bytes_since(first),
            "applying the log entries after the last checkpoint again"
        );

        // The directory has passed its checks. Record the node's address and release in it.
        if has_directory || tls.is_some() {
            marks::store(&*disk, tls.as_deref()).map_err(failed(marks::FILE))?;
        }
        stored.store(&*disk).map_err(failed("node.toml"))?;
        moves::pin_address(&*disk)?;
        outdated::record_start(&*disk)?;

        // Peers learn from the identity whether this node may vote, so it is complete before
        // consensus runs.
        let identity = LocalIdentity::new(stored.id, stored.cluster_id());
        if !config.known_addresses().is_empty() {
            identity.other_clusters().set_join_target(JoinTarget::NotFound);
        }
        if let Some(names) = names.clone() {
            identity.set_names(names);
        }
        identity.high_water_marks().set_log(log.clone());
        recovering::load_high_water_marks(&*disk, &identity).map_err(failed("promises"))?;
        if stored.recovering {
            identity.high_water_marks().begin_recovering();
        }
        let history = losses::load_history(&*disk, &log, env.executor).map_err(failed("terms"))?;
        identity.set_history(history.clone());
        identity.other_clusters().set_replaced(stored.replaced_clusters(), &stored.address);
        // A host program decides itself at which address its node is listed.
        if config.hosted.is_none() {
            identity.set_address(config.listed_address());
        }

        // A copied directory may lack entries that this node has acknowledged.
        let unverified =
            unverified_copy::examine(&*disk, &config, &log, identity.high_water_marks());
        let unverified = unverified.map_err(failed("stamp"))?;
        let is_original = unverified.is_none() && identity.high_water_marks().trust().is_settled();
        if is_original && !unverified_copy::renew_stamp(&*disk) && has_directory {
            tracing::warn!(
                "the file system stores no birth times, so this node cannot notice an older copy \
                 of its data directory: consider `member.wait_for_voters`"
            );
        }

        // A node that would lead on its own first listens for calls of an existing cluster.
        let timeouts = RaftTimeouts::from(&config.timeouts);
        let is_hosted = config.hosted.is_some();
        if is_hosted && reconfigure::has_recovered(&log.state()) {
            // An operator's recovery has listed this node, so its cluster is intended.
            config.bootstrap = false;
        }
        let listen = match 3 * timeouts.election_max {
            // The host program's first request is delayed by this time, so cap it.
            listen if is_hosted => listen.min(founder::LISTEN_MAX),
            listen if has_directory => listen,
            _ => Duration::ZERO,
        };
        let listen = config.timeouts.bootstrap.unwrap_or(listen);

        // Consensus and the member are built here, but Raft runs only when peers can be answered.
        identity.set_lease(timeouts.lease());
        let is_fresh = log.state().is_empty();
        let lease = Arc::new(LeaseGuard::at_start(env.clock.clone(), &timeouts, is_fresh));
        let network = Network::new(dialer.clone(), identity.clone(), lease.clone(), env.executor);
        let disturbed = Arc::new(Notify::new());
        let holds = PurgeHolds::new(env.clock.clone());
        let (of, notify) = (catalog.clone(), disturbed.clone());
        let machine = Machine::new(of, log.clone(), holds.clone(), env.executor, notify);
        let machine = machine.map_err(failed("the apply thread"))?;
        let core = build(&stored, &timeouts, &network, &log, &machine, &env).await?;
        machine.enable_views();
        let space = TempSpace::with_spill_space(
            catalog.spill_space(),
            disk.clone(),
            limits::TEMP_BYTES_MAX,
        );
        let parts = MemberParts {
            id: stored.id,
            env: env.clone(),
            core: core.clone(),
            log: log.clone(),
            network,
            catalog,
            space,
            memory: Memory::new(memory_limit::of_clients(&config.limits)),
            reconfirmation: disturbed,
            apply: machine.worker().clone(),
            lease: lease.clone(),
            clients: clients.clone().unwrap_or_else(Handle::current),
        };
        let member = Member::start(parts, config.clone(), disk_watch);
        // This guard comes before any further `await` or `?`: it stops the threads if the start is
        // cancelled or fails.
        let running = ThreadsGuard { member: Some(member.clone()), threads: None };

        // Consensus reports no members before it runs, so they come from the applied state.
        let applied = member.catalog().clone();
        let known = env.executor.blocking(move || applied_members(&applied)).await;
        let others = known.into_iter().flatten().filter(|member| member.id != stored.id);
        let mut unasked: Vec<String> = others.map(|member| member.address).collect();
        unasked.retain(|address| !config.known_addresses().contains(address));
        ended::ask(&unasked, &identity, &dialer).await;
        check_not_ended(&*disk, &stored, &identity)?;

        let members = Arc::new(MemberDial { dialer: dialer.clone(), identity: identity.clone() });
        let gate = program.map(|program| NodeGate::new(program, &member, members.clone(), &disk));
        let gate = gate.transpose()?;
        let founding = Arc::new_cyclic(|founding| Founding {
            member: member.clone(),
            hooks: Hooks::new(
                &member,
                gate.as_ref(),
                founding.clone(),
                disk.clone(),
                stored.clone(),
            ),
        });
        let hooks = founding.hooks.clone();
        core.set_entries_needed(stored.entries_needed);
        core.set_unverified(unverified.is_some());
        let peers = Arc::new(PeerHandler {
            raft: Arc::new(core.raft().clone()),
            identity: identity.clone(),
            lease,
            campaigns: member.network().campaigns(),
            hooks: hooks.clone(),
            executor: env.executor,
            refused: Mutex::default(),
        });
        core.raft().run();
        let listens_later =
            is_hosted && founder::prepare(&member, unverified.is_some(), listen).await;

        // From here on, the node accepts connections.
        let (stopping, _) = watch::channel(false);
        let is_secure = !config.insecure && tls.as_ref().is_some_and(|tls| tls.requires_peer_tls());
        let access = Access::open(member.clone(), tls.clone(), is_secure).await;
        security::warn_if_open(&config, &access);
        let context = ConnectionContext {
            member: member.clone(),
            access: access.clone(),
            tls: tls.clone(),
            allows_plain_text: !is_secure,
            names: security::names(&config).into(),
            peers,
            member_dialer: members,
            schema: gate.as_ref().map(|gate| gate.reporter()),
            sessions: SessionRecords::new(&member, config.log.slow_statement),
            sockets: Sockets::new(
                size(config.limits.connections),
                size(config.limits.connections_per_address),
            ),
            closings: Arc::default(),
            membership_permits: Arc::new(Semaphore::new(limits::CHANGE_REQUESTS_MAX)),
            frame_bytes_max: size(config.limits.frame_bytes),
            frame_timeout: config.timeouts.frame,
            client_runtime: clients.clone(),
        };
        let (in_process, arriving) = InProcess::new(&config);
        // Only a listener that the node has bound itself follows its host name to a new IP address.
        let at = security::widened_address(&config).unwrap_or(config.listens_at());
        let name = NameWatcher::watch(at, names.filter(|_| has_directory));
        let listeners =
            Listeners { public: listener, name, in_process: arriving, control: control_listener };
        let serving = tokio::spawn(server::serve(listeners, context, stopping.subscribe()));
        if !crate::sqlite::preupdate::IS_BUILT_IN {
            tracing::warn!(
                "this program's SQLite lacks the preupdate hook: while this node leads, writes to \
                 a database that records its changes fail"
            );
        }

        // Background tasks. A panic in any of them ends the node.
        let checkpoints = checkpoints::run(member.clone(), holds, overlay, stopping.subscribe());
        let high_water_marks = recovering::persist_high_water_marks(
            disk.clone(),
            identity.clone(),
            env.executor,
            stopping.subscribe(),
        );
        let mut tasks = vec![tokio::spawn(checkpoints), tokio::spawn(high_water_marks)];
        if listens_later {
            let founder = Founder { member: member.clone(), hooks: hooks.clone(), listen };
            tasks.push(tokio::spawn(founder.run()));
        } else {
            if founding::founds_alone(&config) {
                founding::check_not_called(listen, &hooks, &identity).await?;
            }
            registration::found(&member, &hooks).await?;
        }
        if is_hosted {
            founder::call(&member).await;
            tasks.push(tokio::spawn(founder::ping_periodically(member.clone())));
            tasks.push(tokio::spawn(emptied::invite(member.clone())));
        }
        let verification = CopyVerification {
            cause: unverified,
            listen,
            member: member.clone(),
            hooks: hooks.clone(),
            disk: disk.clone(),
        };
        tasks.push(tokio::spawn(verification.run(stopping.subscribe())));
        tasks.push(tokio::spawn(ended::stop_when_replaced(hooks.clone(), member.clone())));
        let telling =
            ended::notify_old_members(hooks.clone(), member.clone(), stopping.subscribe());
        tasks.push(tokio::spawn(telling));
        tasks.push(tokio::spawn(outdated::run(member.clone())));
        let address = config.address.clone();
        // These are recorded so that members who join later can tell an old member that its cluster
        // has ended. In libdqlite, an old member has no list that could lead it to them.
        let replaced = if is_hosted { Vec::new() } else { stored.replaced_clusters() };
        let registration = MembershipTask {
            id: stored.id,
            known: [config.known_addresses(), stored.others].concat(),
            would_found: config.bootstrap && config.known_addresses().is_empty() && !is_hosted,
            address: config.listed_address(),
            founding,
            member: member.clone(),
            hooks,
        };
        tasks.push(tokio::spawn(registration.run(stopping.subscribe())));
        {
            // The tasks of the gate and of the backups query databases. The consensus thread must
            // not do that, so they run on the clients' runtime.
            let _clients = clients.as_ref().map(Handle::enter);
            tasks.extend(gate.iter().flat_map(NodeGate::spawn));
            tasks.push(tokio::spawn(schedule::run_schedules(member.clone())));
            tasks.push(tokio::spawn(crate::backup::history::watch::supervise_archivers(
                member.clone(),
            )));
            tasks.push(tokio::spawn(crate::member::builds::run(member.clone())));
            tasks.push(tokio::spawn(crate::member::supervisors::setting::report_alerts(
                member.clone(),
            )));
            let may_have_founded = founding::founds_alone(&config);
            let of = member.clone();
            let watch = LossWatch { member: of, history, disk: disk.clone(), may_have_founded };
            tasks.push(tokio::spawn(watch.run()));
            tasks.push(tokio::spawn(ancestry::run(member.clone(), replaced)));
            tasks.push(tokio::spawn(access.run(disk.clone())));
            let reloading =
                tls.clone().map(|tls| security::reload_periodically(tls, member.clone()));
            tasks.extend(reloading.map(tokio::spawn));
        }

        let end = member.catalog().node_end();
        let serving = tokio::spawn(end.clone().join(serving));
        let tasks = tasks.into_iter().map(|task| end.watch(task)).collect();
        Ok(Node {
            address,
            member,
            disk,
            gate,
            in_process,
            stopping,
            serving,
            tasks,
            tls,
            control,
            running,
        })
    }

    /// Address that other nodes use for this node.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Makes a client of the cluster, which follows the leader. It reaches this node through
    /// memory, and the other members with this node's identity. So it needs no token and no
    /// certificate, and is an admin. With [`Options::token`], it has only the roles of that token.
    ///
    /// It is an ordinary client: a leader whose schema gate is closed refuses it. If you set
    /// [`Options::dial`], it reaches the other members through that, as any client would.
    pub fn client(&self, options: Options) -> Client {
        self.in_process.client(&self.member, options)
    }

    #[doc(hidden)]
    pub fn member(&self) -> &Arc<Member> {
        &self.member
    }

    /// Sets the size at which the data directory counts as a full disk; `None` for no limit.
    pub fn set_disk_budget(&self, bytes_max: Option<u64>) {
        self.disk.set_budget(bytes_max);
    }

    /// Reloads the TLS files now. The node also checks them every few seconds.
    pub fn reload_tls(&self) {
        if let Some(tls) = &self.tls {
            security::reload(tls, &self.member);
        }
    }

    /// Stops the node: hands over leadership and role, answers clients, closes connections, and
    /// ends consensus. Then port, threads and directory are free.
    pub async fn stop(self) {
        self.member.mark_stopping();
        self.hand_over().await;
        self.stop_with_cluster().await;
    }

    /// Stops the node without handing over its leadership or its vote. Use it when all nodes of the
    /// cluster stop. It does not stop the other nodes.
    pub async fn stop_with_cluster(self) {
        founder::finish_listening(&self.member).await;
        let Node { member, disk, gate, stopping, serving, tasks, control, running, .. } = self;
        stopping.send_replace(true);
        // Waits until the clients have their answers. An error means that the serving task
        // panicked, and the panic is already logged.
        let _ = serving.await;
        finish_archives(&member).await;
        member.stop().await;
        for task in tasks {
            task.abort();
        }
        drop((control, member, disk, gate));
        running.end().await;
    }

    /// Makes another voter the leader, and another member a voter in place of this node, if
    /// possible.
    pub async fn hand_over(&self) {
        let leave = async {
            let _drained = self.member.drain_transactions().await;
            // The next leader may be stopping too, and then cannot finish the archives.
            finish_archives(&self.member).await;
            self.member.leave_leadership().await
        };
        let began = tokio::time::Instant::now();
        let handed = tokio::time::timeout(limits::HANDOVER_AT_STOP_MAX, leave);
        let made_voter = handed.await.unwrap_or_else(|_| {
            tracing::warn!("no other node became leader in time; stopping without a handover");
            false
        });
        let left = limits::HANDOVER_AT_STOP_MAX.saturating_sub(began.elapsed());
        self.member.leave_role(made_voter, left.min(LEAVE_MAX)).await;
    }

    /// State of the schema gate; `None` if the node has none.
    pub fn gate(&self) -> Option<watch::Receiver<Gate>> {
        self.gate.as_ref().map(|gate| gate.state())
    }

    /// Waits until this node knows a leader, and its schema gate is open if it has one. During an
    /// upgrade, it waits until all members have this build. It keeps waiting if an update fails.
    ///
    /// # Errors
    ///
    /// A fatal error has ended the node.
    pub async fn wait_ready(&self) -> Result<(), NodeError> {
        let ready = async {
            // These waits cannot fail, because this node holds the senders.
            if let Some(mut gate) = self.gate() {
                let _ = gate.wait_for(|gate| *gate == Gate::Ready).await;
            }
            let _ = self.member.watch_leadership().wait_for(|now| now.leader.is_some()).await;
        };
        tokio::select! {
            biased;
            why = self.wait_fatal() => Err(NodeError::Failed(why)),
            () = ready => Ok(()),
        }
    }

    /// Waits until the schema gate fails in a way for which `quire serve` would exit, and returns
    /// the reason. The node itself keeps running: it votes, and retries.
    pub async fn wait_gate_failed(&self) -> String {
        match &self.gate {
            Some(gate) => gate.wait_failed().await,
            None => std::future::pending().await,
        }
    }

    /// Waits until a fatal error ends the node, and returns the reason.
    pub async fn wait_fatal(&self) -> String {
        self.member.wait_fatal().await
    }
}

/// Runs `start` on new threads, which the node keeps. If the start fails or is cancelled, the
/// threads end.
async fn on_own_threads<F>(start: impl FnOnce(Handle) -> F) -> Result<Node, NodeError>
where
    F: Future<Output = Result<Node, NodeError>> + Send + 'static,
{
    let threads = Threads::start().await.map_err(failed("the threads of the node"))?;
    let starting = start(threads.clients().clone());
    let started = threads.run(async move {
        let node = starting.await?;
        enter_consensus();
        Ok(node)
    });
    let panicked = || Err(NodeError::Failed("the start panicked: this is a bug".to_owned()));
    match started.await.unwrap_or_else(panicked) {
        Ok(mut node) => {
            node.running.threads = Some(threads);
            Ok(node)
        }
        Err(error) => {
            threads.end(|| ()).await;
            Err(error)
        }
    }
}

fn size(setting: impl TryInto<usize>) -> usize {
    setting.try_into().unwrap_or(usize::MAX)
}

async fn build(
    stored: &StoredIdentity,
    timeouts: &RaftTimeouts,
    network: &Network,
    log: &Log,
    machine: &Machine,
    env: &Env,
) -> Result<Core, NodeError> {
    let config = raft_config(timeouts)
        .map_err(|error| NodeError::Configuration(format!("timeouts: {error}")))?;
    let store = LogStore::new(log.clone(), env.executor).with_campaigns(network.campaigns());
    let built =
        Raft::build(stored.id, Arc::new(config), network.clone(), store, machine.clone()).await;
    let raft = built.map_err(|error| NodeError::Failed(format!("consensus: {error}")))?;
    Ok(Core::new(stored.id, raft))
}
