//! [`Member`] puts the parts together, starts their tasks, and passes each call to its part.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::AbortHandle;

use super::Release;
use super::databases::{Databases, database::Database, write::SlotUse};
use super::description::MemberDescription;
use super::executor::SqlExecutor;
use super::gate_commits::GateCommits;
use super::health::builds::Builds;
use super::health::diagnosis::{ClusterStatus, Diagnosis};
use super::health::outage::Outage;
use super::health::reach::DialCheck;
use super::health::repair::Repair;
use super::health::stalls::Stalls;
use super::leader::propose::spawn_proposer;
use super::membership::{JoinAnswer, JoinerHistory, Membership};
use super::supervisors::Leases;
use super::{
    Alarms, Archiving, DiskSpace, DiskWatch, Failure, ImportTarget, Leader, Leadership, Reads,
    Shared,
};
use crate::metrics::Metrics;
use crate::raft::lease::LeaseGuard;
use crate::raft::messages::{PeerQuestion, PeerRefusal};
use crate::raft::network::Network;
use crate::raft::trust::LogProgress;
use crate::raft::{ChangeFailure, Core};
use crate::sqlite::{Cancel, TempSpace};
use quire_base::quorum::Reachability;
use quire_base::{DatabaseId, DatabaseName, Env, Freshness, Memory, NodeId, Role, Worker};
use quire_config::Config;
use quire_store::log::Log;
use quire_store::pages::{Catalog, PageNo, Store};

pub(crate) struct MemberParts {
    pub id: NodeId,
    pub env: Env,
    pub core: Core,
    pub log: Log,
    pub network: Network,
    pub catalog: Arc<Catalog>,
    pub space: Arc<TempSpace>,
    pub memory: Arc<Memory>,
    /// Wakes the task that checks the leadership and allows writes again. The state machine
    /// notifies it when an entry has stopped a database's writes, or when a repair has ended.
    pub reconfirmation: Arc<Notify>,
    pub apply: Worker,
    pub lease: Arc<LeaseGuard>,
    /// Runtime that serves the clients.
    pub clients: Handle,
}

pub struct Member {
    shared: Arc<Shared>,
    pub(super) executor: Arc<SqlExecutor>,
    pub(super) leader: Arc<Leader>,
    reads: Arc<Reads>,
    pub(super) disk_space: Arc<DiskSpace>,
    pub(super) databases: Arc<Databases>,
    membership: Arc<Membership>,
    diagnosis: Arc<Diagnosis>,
    repair: Arc<Repair>,
    stalls: Arc<Stalls>,
    reach: Arc<DialCheck>,
    pub(crate) builds: Builds,
    pub(crate) gate_commits: GateCommits,
    pub(super) supervisor_leases: Leases,
    tasks: Mutex<Vec<AbortHandle>>,
    /// Runtime that serves the clients.
    pub(crate) clients: Handle,
    /// Permit of the one scheduled backup that this member makes at a time.
    pub(crate) backup_permit: Semaphore,
}

impl Member {
    /// Starts a member. Its tasks run on the caller's runtime. Only the task that confirms the
    /// leadership for reads runs on the clients' runtime.
    pub(crate) fn start(parts: MemberParts, config: Config, disk_watch: DiskWatch) -> Arc<Member> {
        let MemberParts { id, env, core, log, network, catalog, memory, .. } = parts;
        let (metrics, alarms) = (Metrics::default(), Alarms::default());
        let syncs = metrics.log_fsync_duration_seconds.clone();
        let on_sync = move |took: Duration| syncs.observe(took.as_secs_f64());
        log.metrics().on_sync.get_or_init(|| (env.clock.clone(), Box::new(on_sync)));
        let shared = Shared {
            id,
            env,
            core,
            log,
            network,
            catalog,
            config,
            metrics,
            memory,
            alarms,
            archiving: Archiving::default(),
            disk_watch,
        };
        let shared = Arc::new(shared);
        let executor = Arc::new(SqlExecutor::new(shared.env.executor));
        let leader = Leader::new(shared.clone(), parts.reconfirmation, parts.apply, parts.lease);
        let reads = Reads::new(shared.clone(), leader.clone());
        let disk_space = DiskSpace::new(shared.clone(), leader.clone());
        let databases = Databases::new(
            shared.clone(),
            executor.clone(),
            leader.clone(),
            reads.clone(),
            disk_space.clone(),
            parts.space,
        );
        let membership = Membership::new(shared.clone(), leader.clone(), reads.clone());
        let stalls = Stalls::new(shared.clone(), leader.clone());
        let reach = DialCheck::new(shared.clone(), leader.clone());
        let diagnosis = Diagnosis::new(
            shared.clone(),
            disk_space.clone(),
            membership.clone(),
            stalls.clone(),
            reach.clone(),
        );
        let member = Arc::new(Member {
            repair: Repair::new(shared.clone(), leader.clone(), diagnosis.clone()),
            builds: Builds::new(shared.clone()),
            gate_commits: GateCommits::default(),
            supervisor_leases: Leases::default(),
            shared,
            executor,
            leader,
            reads,
            disk_space,
            databases,
            membership,
            diagnosis,
            stalls,
            reach,
            tasks: Mutex::default(),
            clients: parts.clients,
            backup_permit: Semaphore::new(1),
        });
        member.spawn_tasks();
        member
    }

    /// Spawns the tasks of all parts. Their order affects what each seed of the simulation does.
    fn spawn_tasks(self: &Arc<Member>) {
        let [proposer, outcomes] = spawn_proposer(&self.leader);
        let recovery = tokio::spawn(self.reads.clone().await_recovery());
        let disk = tokio::spawn(self.disk_space.clone().run());
        let rounds = self.clients.spawn(self.reads.clone().run_rounds());
        let lead = tokio::spawn(self.leader.clone().run());
        let repair = tokio::spawn(self.repair.clone().run());
        let roles = tokio::spawn(self.membership.clone().manage_roles());
        let diagnosis = tokio::spawn(self.diagnosis.clone().run());
        let cleaner = tokio::spawn(self.databases.clone().run_cleaner());
        let reads = self.reads.clone();
        let waivers = tokio::spawn(async move { reads.waivers.run().await });
        let stalls = tokio::spawn(self.stalls.clone().run());
        let quiet = tokio::spawn(self.network().quiet().alternate(self.core().clone()));
        let reach = tokio::spawn(self.reach.clone().run());
        let tasks = [
            lead, proposer, outcomes, rounds, recovery, disk, repair, roles, diagnosis, cleaner,
            waivers, stalls, quiet, reach,
        ];
        self.tasks.lock().extend(tasks.map(|task| self.shared.catalog.node_end().watch(task)));
        let member = self.clone();
        let stop_after_fatal = tokio::spawn(async move {
            member.wait_fatal().await;
            member.core().stop().await;
        });
        self.tasks.lock().push(stop_after_fatal.abort_handle());
    }

    pub(crate) fn waivers(&self) -> &super::reads::LeaseWaivers {
        &self.reads.waivers
    }

    pub(crate) fn config(&self) -> &Config {
        &self.shared.config
    }

    pub async fn stop(&self) {
        self.leader.stop().await;
        for task in self.tasks.lock().drain(..) {
            task.abort();
        }
    }

    /// Waits until a fatal error ends the node, and returns the reason.
    pub async fn wait_fatal(&self) -> String {
        self.shared.catalog.node_end().failure().await
    }

    /// Reads all pages of `store` and checks their hashes. The store records any damage.
    pub async fn verify(&self, store: Arc<Store>) {
        self.executor.scan(move || drop(store.verify())).await;
    }

    pub fn id(&self) -> NodeId {
        self.shared.id
    }

    pub fn env(&self) -> &Env {
        &self.shared.env
    }

    pub fn metrics(&self) -> &Metrics {
        &self.shared.metrics
    }

    pub(crate) fn alarms(&self) -> &Alarms {
        &self.shared.alarms
    }

    pub(crate) fn archiving(&self) -> &Archiving {
        &self.shared.archiving
    }

    pub fn core(&self) -> &Core {
        &self.shared.core
    }

    pub fn log(&self) -> &Log {
        &self.shared.log
    }

    pub(crate) fn network(&self) -> &Network {
        &self.shared.network
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.shared.catalog
    }

    pub fn memory(&self) -> &Arc<Memory> {
        &self.shared.memory
    }
}

/// Defines methods that call the method with the same name of the field `$part`. Each is
/// documented there.
macro_rules! delegate {
    ($part:ident:) => {};
    ($part:ident: $vis:vis fn $name:ident(&self $(, $arg:ident: $type:ty)*)
        $(-> $out:ty)?; $($rest:tt)*) => {
        $vis fn $name(&self $(, $arg: $type)*) $(-> $out)? {
            self.$part.$name($($arg),*)
        }
        delegate! { $part: $($rest)* }
    };
    ($part:ident: $vis:vis async fn $name:ident(&self $(, $arg:ident: $type:ty)*)
        $(-> $out:ty)?; $($rest:tt)*) => {
        $vis async fn $name(&self $(, $arg: $type)*) $(-> $out)? {
            self.$part.$name($($arg),*).await
        }
        delegate! { $part: $($rest)* }
    };
}

impl Member {
    delegate! { shared:
        pub(crate) async fn releases(&self) -> Vec<(NodeId, Option<Release>)>;
        pub(crate) async fn check_release(&self, needed: Release, harm: &str) -> Result<(), Failure>;
        pub(crate) async fn describe(&self, id: NodeId) -> (NodeId, Option<MemberDescription>);
        pub(crate) async fn describe_at(&self, id: NodeId, address: &str) -> Option<MemberDescription>;
        pub(crate) async fn progress(&self) -> Option<LogProgress>;
        pub async fn checkpoint(&self) -> Result<Option<u64>, Failure>;
    }

    delegate! { leader:
        pub fn leadership(&self) -> Leadership;
        pub fn watch_leadership(&self) -> watch::Receiver<Leadership>;
        pub fn leading_term(&self) -> Result<u64, Failure>;
        pub async fn wait_for_leader(&self, limit: Duration);
        pub fn databases_polled(&self) -> u64;
        pub(crate) fn why_unfit(&self) -> Option<&'static str>;
        pub fn has_damaged_copy(&self) -> bool;
        pub async fn transfer_to(&self, to: NodeId) -> Result<(), ChangeFailure>;
        pub async fn hand_over(&self, to: NodeId, limit: Duration) -> bool;
        pub async fn pause_writes(&self);
    }

    delegate! { reads:
        pub(crate) async fn confirm_by_quorum(&self) -> Result<u64, Failure>;
        pub(crate) async fn confirm_for_follower(&self) -> Result<u64, Failure>;
        pub async fn outwait_election(&self);
        pub(crate) fn answer_term(&self) -> Result<Bytes, PeerRefusal>;
        pub async fn check_level(&self, level: Freshness) -> Result<(), Failure>;
        pub(crate) async fn try_to_catch_up(&self);
        pub(crate) async fn confirm_local(&self, staleness_max: Option<Duration>) -> Result<(), Failure>;
        pub fn lease_holds(&self) -> bool;
    }

    delegate! { databases:
        pub fn find_database(&self, name: &DatabaseName) -> Option<Arc<Database>>;
        pub(crate) async fn find_on_follower(&self, name: &DatabaseName, level: Freshness)
            -> Result<Option<Arc<Database>>, Failure>;
        pub async fn open_database(&self, name: &DatabaseName) -> Result<Arc<Database>, Failure>;
        pub(crate) async fn open_existing(&self, name: &DatabaseName) -> Result<Arc<Database>, Failure>;
        pub(crate) fn write_slots(&self) -> Vec<SlotUse>;
        pub(crate) fn close_idle_writers(&self);
        pub fn release(&self);
        pub async fn create_database(&self, name: &DatabaseName) -> Result<(), Failure>;
        pub async fn rename_database(&self, name: &DatabaseName, to: &DatabaseName)
            -> Result<(), Failure>;
        pub async fn drop_database(&self, name: &DatabaseName) -> Result<(), Failure>;
        pub(crate) async fn open_system_database(&self) -> Result<Arc<Database>, Failure>;
        pub async fn existing(&self, name: &DatabaseName) -> Result<Arc<Store>, Failure>;
        pub async fn begin_import(&self, target: &ImportTarget) -> Result<DatabaseId, Failure>;
        pub async fn import_pages(&self, id: DatabaseId, first: PageNo, pages: Bytes,
            cancel: &Cancel) -> Result<PageNo, Failure>;
        pub(crate) async fn cancel_import(&self, id: DatabaseId) -> Result<(), Failure>;
    }

    delegate! { membership:
        pub fn description(&self) -> MemberDescription;
        pub fn set_weight(&self, weight: u64);
        pub fn is_removed(&self) -> bool;
        pub fn set_removed(&self, removed: bool);
        pub(crate) fn check_not_removed(&self) -> Result<(), Failure>;
        pub(crate) fn answer_describe(&self, high_water_marks: &[u8]) -> Bytes;
        pub(crate) fn answer_ping(&self) -> Bytes;
        pub(crate) async fn admit_node(&self, id: NodeId, past: JoinerHistory, address: &str) -> Option<JoinAnswer>;
        pub(crate) async fn is_committed_member(&self, id: NodeId) -> bool;
        pub(crate) async fn move_self(&self, address: &str) -> Result<(), ChangeFailure>;
        pub(crate) async fn redirect_member(&self, id: NodeId, address: &str);
        pub(crate) async fn add_member(&self, id: NodeId, address: &str) -> Result<(), ChangeFailure>;
        pub(crate) async fn assign_role(&self, id: NodeId, role: Role) -> Result<(), ChangeFailure>;
        pub async fn remove_member(&self, id: NodeId) -> Result<(), ChangeFailure>;
        pub(crate) async fn replace_member(&self, old: NodeId, new: NodeId) -> Result<(), ChangeFailure>;
        pub(crate) async fn leave_leadership(&self) -> bool;
        pub(crate) async fn leave_role(&self, made_voter: bool, limit: Duration);
        pub(crate) async fn answer_change(&self, from: NodeId, body: &[u8])
            -> Result<Bytes, PeerRefusal>;
        pub fn close_gate(&self, why: &str);
        pub(crate) fn close_gate_while_waiting(&self, why: &str);
        pub(crate) fn admit_clients(&self);
        pub(crate) fn admit_clients_to(&self, name: DatabaseName, id: DatabaseId);
        pub fn admits_clients(&self) -> bool;
        pub fn refusal_reason(&self) -> Option<String>;
        pub(crate) async fn answer_promotion(&self, from: NodeId) -> Bytes;
    }

    /// Returns the reason why a rolling upgrade must not restart the next member yet.
    pub async fn why_not_rolled_out(&self) -> Option<String> {
        self.diagnosis.why_not_rolled_out(&self.reads).await
    }

    delegate! { diagnosis:
        pub(crate) fn heard_leader(&self, leader: NodeId);
        pub fn status(&self) -> ClusterStatus;
        pub(crate) fn mark_stopping(&self);
        pub(crate) fn set_founders(&self, voices: Vec<(String, Reachability)>);
        pub(crate) fn outage(&self) -> Option<Outage>;
        pub(crate) fn answer_abstention(&self, from: NodeId) -> &'static str;
        pub(crate) fn why_out_of_service(&self) -> Option<String>;
        pub(crate) fn are_writes_blocked(&self) -> bool;
        pub(crate) fn time_without_leader(&self) -> Option<Duration>;
        pub(crate) async fn wait_without_leader(&self, limit: Duration);
    }

    delegate! { stalls:
        pub(crate) fn why_no_restarts(&self) -> Option<String>;
        pub(crate) fn own_stall(&self) -> Option<String>;
        pub(crate) async fn answer_disk(&self, from: NodeId, body: &[u8]) -> Bytes;
    }

    delegate! { reach:
        pub(crate) async fn answer_dial(&self, from: NodeId, body: &[u8])
            -> Result<Bytes, PeerRefusal>;
    }

    delegate! { repair:
        pub(crate) async fn answer_repair(&self, question: PeerQuestion, body: &Bytes)
            -> Result<Bytes, PeerRefusal>;
    }
}
