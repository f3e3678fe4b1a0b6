//! Start of a member: puts its parts together and spawns its tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};

use crate::raft::Core;
use crate::raft::lease::LeaseGuard;
use crate::raft::network::Network;
use crate::sqlite::TempSpace;
use quire_base::{Env, Memory, NodeId, Worker};
use quire_store::log::Log;
use quire_store::pages::Catalog;

use super::places::Places;
use super::rounds::Rounds;
use super::sql_threads::SqlThreads;
use super::state::{Entry, Keeper, Leadership};
use super::{Member, MemberOptions, diagnosis, import, keeper, lead, propose, read, repair, room};

pub struct MemberParts {
    pub id: NodeId,
    pub env: Env,
    pub core: Core,
    pub log: Log,
    pub network: Network,
    pub catalog: Arc<Catalog>,
    pub space: Arc<TempSpace>,
    pub memory: Arc<Memory>,
    pub options: MemberOptions,
    /// Wakes the task that checks the leadership and allows writes again. The state machine
    /// notifies it when an entry has stopped a database's writes, or when a repair has ended.
    pub disturbed: Arc<Notify>,
    pub apply: Worker,
    pub lease: Arc<LeaseGuard>,
    /// Runtime that serves the clients.
    pub clients: Handle,
}

impl Member {
    /// Starts a member. Its tasks run on the caller's runtime. Only the task that confirms the
    /// leadership for reads runs on the clients' runtime.
    pub fn start(parts: MemberParts) -> Arc<Member> {
        let MemberParts { id, env, core, log, network, catalog, space, .. } = parts;
        let MemberParts { options, disturbed, apply, lease, memory, clients, .. } = parts;
        let (weight, run) = (AtomicU64::new(options.weight), env.random.next_u64());
        let sql_threads = SqlThreads::new(env.executor);
        let metrics = crate::metrics::Metrics::default();
        let syncs = metrics.log_fsync_duration_seconds.clone();
        let on_sync = move |took: std::time::Duration| syncs.observe(took.as_secs_f64());
        log.metrics().on_sync.get_or_init(|| (env.clock.clone(), Box::new(on_sync)));
        let member = Arc::new(Member {
            id,
            env,
            core,
            log,
            network,
            catalog,
            options,
            idle_transaction_max: std::sync::OnceLock::new(),
            metrics,
            space,
            idle: memory.open_account(),
            memory,
            databases: Mutex::default(),
            published: Arc::new(Notify::new()),
            proposer_looks: AtomicU64::new(0),
            leadership: watch::Sender::new(Leadership::default()),
            reconfirmation: disturbed,
            apply,
            requests: Arc::default(),
            leads_since_ms: AtomicU64::new(0),
            paused: AtomicBool::new(false),
            leaving: tokio::sync::RwLock::default(),
            short_of_room: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            reads: Rounds::default(),
            repairs: repair::Repairs::default(),
            diagnosis: diagnosis::Diagnosis::default(),
            concerns: super::Concerns::default(),
            builds: super::reports::Builds::default(),
            keeper: Keeper::default(),
            entry: watch::Sender::new(Entry::Open),
            weight,
            run,
            lease,
            removed: AtomicBool::new(false),
            tasks: Mutex::default(),
            places: Places::default(),
            sql_threads,
            clients: clients.clone(),
            backup_permit: Semaphore::new(1),
        });
        let [proposer, outcomes] = propose::spawn_proposer(&member);
        let recovery = read::spawn_recovery(&member);
        let room = room::spawn_room_keeper(&member);
        let reads = read::spawn_rounds(&member, &clients);
        let tasks = [lead::spawn(&member), proposer, outcomes, reads, recovery, room];
        let others = [
            repair::spawn(&member),
            keeper::spawn(&member),
            diagnosis::spawn(&member),
            import::spawn_cleaner(&member),
        ];
        let watch = |task| member.catalog.node_end().watch(task);
        member.tasks.lock().extend(tasks.into_iter().chain(others).map(watch));
        member.tasks.lock().push(lead::spawn_ender(&member).abort_handle());
        member
    }
}
