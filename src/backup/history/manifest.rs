//! On the leader: keeps the cluster's manifest at each destination of its archives. It tells a
//! restore the cluster's name, which databases it had, which are archived there, and who has led
//! it.
//!
//! *Invariant*: the file is written only when its content has changed, or a quarter of the shortest
//! retention period has passed. So a bucket's lifecycle rule spares it, and an idle cluster costs
//! little.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use tokio::time::Instant;

use super::origin::Provenance;
use super::tenure::{LeaderTenure, read_entry};
use crate::member::archives::{self, Archive, INTERVAL_MIN};
use crate::member::gate_commits::GateProof;
use crate::member::{ArchiveState, Failure, Member, cluster_info, origins};
use quire_backup::StoragePath;
use quire_backup::history::{Ancestor, Manifest, Predecessor, check_mark};
use quire_backup::owner::{UNNAMED, cluster_name};
use quire_base::{DatabaseId, DatabaseName, millis};
use quire_store::log::LogId;

/// Pause after an error, and the same for a destination that is no longer used.
const RETRY: Duration = Duration::from_secs(1);
const RETRY_AFTER_LEAVING: Duration = Duration::from_secs(10);

/// Shortest time between two files that differ only in the versions of the users' databases. Each
/// database makes the file larger, and so adds to the pause, up to a limit.
const VERSIONS_EVERY: Duration = Duration::from_secs(5);
const PAUSE_PER_DATABASE: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// An archive with this lag counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// Longest wait for a change to reach the destinations, and the pause between two checks.
const WRITING_MAX: Duration = Duration::from_secs(3);
const WRITING_POLL: Duration = Duration::from_millis(50);

/// What the task of one destination must write.
#[derive(Clone, Default, PartialEq)]
struct ManifestUpdate {
    manifest: Manifest,
    /// The shortest retention period there. `None` after the last archive was turned off.
    keep_ms: Option<u64>,
    /// The log index of the last `archive on`. It forces a write: the destination may be empty.
    since: u64,
    /// Time of the last gap. A destination that has lost other files may lack the last manifest.
    gap_ms: Option<u64>,
    /// True while an archive there is stuck. The manifest must soon record what that lacks.
    has_stuck: bool,
    /// The shortest interval between segments of the users' databases there.
    every: Option<Duration>,
}

/// What the last write of a destination has found.
#[derive(Default)]
struct PublishResult {
    error: Option<String>,
    /// The last time at which a fork of this cluster wrote there, or 0.
    other_copy_ms: u64,
}

struct Publisher {
    wanted: watch::Sender<ManifestUpdate>,
    /// When the task was last told to write, and the versions that it got.
    sent_at: Instant,
    sent_versions: BTreeMap<DatabaseId, u64>,
    outcome: Arc<Mutex<PublishResult>>,
    _task: RemoteHandle<()>,
}

/// What one leader has seen in its term.
struct TermState {
    tenure: LeaderTenure,
    manifest: Manifest,
    /// The state of the catalog and the version of `_quire` that `manifest` reflects.
    catalog: Option<(Option<LogId>, usize)>,
    system_version: Option<u64>,
    /// By destination. That of an unused destination stays, to write a last manifest.
    publishers: BTreeMap<String, Publisher>,
}

#[derive(Default)]
pub(super) struct ManifestKeeper(Option<TermState>);

impl ManifestKeeper {
    /// Records the changes since the last call. It does not wait for any destination. `term` is
    /// that in which this member leads.
    pub(super) async fn refresh(
        &mut self,
        member: &Arc<Member>,
        all: &[Archive],
        term: Option<u64>,
    ) {
        self.0.take_if(|it| Some(it.tenure.term) != term);
        let Some((number, cluster)) = term.zip(cluster_name(member.network().cluster())) else {
            return;
        };
        if all.is_empty() && self.0.is_none() {
            return;
        }

        let tenure = match self.tenure() {
            Some(tenure) => tenure,
            None => LeaderTenure::begin(member, &cluster, number).await,
        };
        let term = self.0.get_or_insert_with(|| TermState {
            tenure,
            manifest: Manifest::new(&cluster),
            catalog: None,
            system_version: None,
            publishers: BTreeMap::new(),
        });
        // After an error, as at the end of the term, the next call tries again.
        if term.refresh_catalog(member).await.is_ok() && term.refresh_settings(member).await.is_ok()
        {
            term.publish(member, all).await;
        }
    }

    /// Returns `None` unless this member leads, and has had an archive since it began to.
    pub(super) fn tenure(&self) -> Option<LeaderTenure> {
        self.0.as_ref().map(|it| it.tenure)
    }

    /// True when a fork of this cluster has written its manifest to a destination within the
    /// retention period.
    pub(super) fn has_fork(&self) -> bool {
        let Some(term) = &self.0 else { return false };
        term.publishers.values().any(|publisher| {
            let Some(keep_ms) = publisher.wanted.borrow().keep_ms else { return false };
            publisher.outcome.lock().other_copy_ms
                > term.manifest.written_ms.saturating_sub(keep_ms)
        })
    }

    /// True when the manifest cannot be written to a destination that is in use.
    pub(super) fn is_failing(&self) -> bool {
        let mut publishers = self.0.iter().flat_map(|term| term.publishers.values());
        publishers
            .any(|it| it.wanted.borrow().keep_ms.is_some() && it.outcome.lock().error.is_some())
    }
}

impl TermState {
    async fn refresh_catalog(&mut self, member: &Arc<Member>) -> Result<(), Failure> {
        let now_ms = millis(member.env().clock.unix());
        let catalog = Some((member.catalog().last_change(), member.catalog().count()));
        if self.catalog != catalog {
            self.list_databases(member, now_ms).await?;
            self.catalog = catalog;
        }
        self.manifest.written_ms = now_ms;

        for known in self.manifest.databases.iter_mut().filter(|it| it.is_empty) {
            if let Some(store) = member.catalog().by_id(known.id) {
                known.is_empty = store.applied().version == 0;
            }
        }
        for known in self.manifest.databases.iter_mut().filter(|it| it.is_unwritten) {
            if let Some(store) = member.catalog().by_id(known.id) {
                let version = store.applied().version;
                known.is_unwritten = GateProof::read(member).await?.covers(known.id, version);
            }
        }
        Ok(())
    }

    async fn list_databases(&mut self, member: &Member, now_ms: u64) -> Result<(), Failure> {
        let mut present = BTreeMap::new();
        for store in member.catalog().all() {
            let name = store.name();
            // An import has a hidden name until it is complete.
            if !name.is_hidden() || name == DatabaseName::system() {
                present.insert(store.id(), name.to_string());
            }
        }
        let first_new = present.keys().find(|id| self.manifest.database(**id).is_none());
        let mut imports = match first_new {
            Some(id) => origins::from_id(member, *id).await?,
            None => BTreeMap::new(),
        };

        let new = self.manifest.observe(present, now_ms);
        for known in
            self.manifest.databases.iter_mut().filter(|it| new.binary_search(&it.id).is_ok())
        {
            let id = known.id;
            let provenance = Provenance::from_record(member, id, imports.remove(&id)).await;
            known.origin = provenance.origin;
            known.lineage = provenance.lineage;
            known.is_empty = member.catalog().by_id(id).is_some_and(|it| it.applied().version == 0);
            known.is_unwritten = member.config().schema.guards(&known.name);
        }
        Ok(())
    }

    async fn refresh_settings(&mut self, member: &Arc<Member>) -> Result<(), Failure> {
        let system = member.catalog().by_name(&DatabaseName::system());
        let version = system.map(|it| it.applied().version);
        if self.system_version == version {
            return Ok(());
        }

        let mut clusters = cluster_info::clusters(member).await?;
        if clusters.iter().all(|(cluster, _)| *cluster != self.manifest.cluster) {
            cluster_info::record_cluster(member, &self.manifest.cluster, self.manifest.written_ms)
                .await?;
            clusters = cluster_info::clusters(member).await?;
        }
        let ancestor =
            |two: &[(String, u64)]| Ancestor { cluster: two[0].0.clone(), until_ms: two[1].1 };
        let earlier = clusters.windows(2).map(ancestor);
        self.manifest.recovered_from =
            earlier.take_while(|it| it.cluster != self.manifest.cluster).collect();
        self.manifest.leaders = self.tenure.record(member, &self.manifest.cluster).await?;
        self.manifest.name = cluster_info::name(member).await?;
        self.manifest.restored_from = cluster_info::predecessors(member).await?;
        self.system_version = version;
        Ok(())
    }

    /// Gives the manifest to the task of each destination.
    async fn publish(&mut self, member: &Member, all: &[Archive]) {
        let states = member.archiving().states.lock().clone();
        // The index is read last, so it covers all that the manifest says. A member that has
        // applied a later leader's entries must not claim them.
        let applied = member.core().applied_index().unwrap_or(0);
        if self.manifest.next_index != applied + 1 {
            match read_entry(member, applied).await {
                Some(entry) if entry.id.term > self.tenure.term => return,
                Some(_) => self.manifest.next_index = applied + 1,
                None => {}
            }
        }

        let mut destinations: BTreeMap<String, ManifestUpdate> = BTreeMap::new();
        let left = || ManifestUpdate { manifest: self.manifest.clone(), ..Default::default() };
        for archive in all {
            let wanted = destinations.entry(archive.destination.clone()).or_insert_with(left);
            wanted.add(archive);
            if let Some(state) = states.get(&(archive.id, archive.destination.clone())) {
                wanted.add_state(member, archive, &state.borrow());
            }
        }
        // A destination that is no longer used gets a last manifest, with no archives.
        for (destination, publisher) in &self.publishers {
            if publisher.wanted.borrow().keep_ms.is_some() {
                destinations.entry(destination.clone()).or_insert_with(left);
            }
        }

        let system = all.iter().find(|it| it.is_system()).map(|it| it.id);
        for (destination, wanted) in destinations {
            match self.publishers.get_mut(&destination) {
                Some(publisher) => publisher.update(wanted, system),
                None => {
                    let publisher = Publisher::start(destination.clone(), wanted);
                    self.publishers.insert(destination, publisher);
                }
            }
        }
    }
}

impl ManifestUpdate {
    fn add(&mut self, archive: &Archive) {
        self.keep_ms = Some(archive.keep_ms.min(self.keep_ms.unwrap_or(u64::MAX)));
        self.since = self.since.max(archive.since);
        self.manifest.archived.insert(archive.id, 0);

        let databases = &mut self.manifest.databases;
        if let Ok(at) = databases.binary_search_by_key(&archive.id, |it| it.id) {
            databases[at].keep_ms = Some(archive.keep_ms);
            // Its files show if it is empty, so its first commit needs no new manifest.
            databases[at].is_empty = false;
        }
    }

    /// Records the version that a restore must find in an archive. A healthy one lags by its
    /// interval, which must not stop a restore. A stuck one gets the applied version, to look
    /// stale.
    fn add_state(&mut self, member: &Member, archive: &Archive, state: &ArchiveState) {
        let mut version = state.version;
        if state.error.is_some() || state.overdue(member.env().clock.monotonic()) > STUCK_AFTER {
            let applied = member.catalog().by_id(archive.id).map(|store| store.applied().version);
            version = applied.or(version);
            self.has_stuck |= applied.is_some();
        }
        self.manifest.archived.insert(archive.id, version.unwrap_or(0));

        self.gap_ms = self.gap_ms.max(state.gaps.last().copied());
        if !archive.is_system() {
            self.every = Some(state.interval.min(self.every.unwrap_or(Duration::MAX)));
        }
    }

    /// Returns the shortest time between two files that differ only in versions.
    fn pause(&self) -> Duration {
        if self.has_stuck {
            return VERSIONS_EVERY;
        }
        let count = u32::try_from(self.manifest.databases.len()).unwrap_or(u32::MAX);
        let for_size = PAUSE_PER_DATABASE.saturating_mul(count).clamp(VERSIONS_EVERY, PAUSE_MAX);
        for_size.max(self.every.unwrap_or(INTERVAL_MIN))
    }
}

impl Publisher {
    fn start(destination: String, wanted: ManifestUpdate) -> Publisher {
        let sent_versions = wanted.manifest.archived.clone();
        let (wanted, changes) = watch::channel(wanted);
        let outcome = Arc::new(Mutex::new(PublishResult::default()));
        let (work, _task) = run_publisher(destination, changes, outcome.clone()).remote_handle();
        tokio::spawn(work);
        Publisher { wanted, sent_at: Instant::now(), sent_versions, outcome, _task }
    }

    /// Stores `new` for the next write, and starts that write if it is due. `system` is the id of
    /// the node's own database.
    fn update(&mut self, new: ManifestUpdate, system: Option<DatabaseId>) {
        let versions = &new.manifest.archived;
        let has_new_settings =
            system.is_some_and(|id| versions.get(&id) != self.sent_versions.get(&id));
        let is_due = has_new_settings
            || !versions.keys().eq(self.sent_versions.keys())
            || (*versions != self.sent_versions && self.sent_at.elapsed() >= new.pause());

        let is_sent = self.wanted.send_if_modified(|old| {
            // These change all the time, and are no reason to write.
            old.manifest.written_ms = new.manifest.written_ms;
            old.manifest.next_index = new.manifest.next_index;
            old.manifest.archived.clone_from(&new.manifest.archived);
            let has_changed = *old != new;
            if has_changed {
                old.clone_from(&new);
            }
            has_changed || is_due
        });
        if is_sent {
            self.sent_at = Instant::now();
            self.sent_versions = new.manifest.archived;
        }
    }
}

async fn run_publisher(
    destination: String,
    mut changes: watch::Receiver<ManifestUpdate>,
    outcome: Arc<Mutex<PublishResult>>,
) {
    let path = OnceCell::new();
    loop {
        let ManifestUpdate { manifest, keep_ms, .. } = changes.borrow_and_update().clone();
        let written = write(&destination, &path, manifest).await;
        let error = written.as_ref().err().map(|error| format!("{error:#}"));
        if error.is_some() && outcome.lock().error != error {
            tracing::warn!(error, "cannot archive the list of databases");
        }
        outcome.lock().error = error;
        if let Ok(rivals) = &written {
            outcome.lock().other_copy_ms = rivals.iter().map(|it| it.written_ms).max().unwrap_or(0);
        }

        let pause = match (keep_ms, written.is_ok()) {
            (Some(keep_ms), true) => Duration::from_millis(keep_ms / 4).max(RETRY),
            (Some(_), false) => RETRY,
            (None, true) => Duration::MAX,
            (None, false) => RETRY_AFTER_LEAVING,
        };
        if let Ok(Err(_)) = tokio::time::timeout(pause, changes.changed()).await {
            return;
        }
    }
}

/// Writes the manifest. Returns those of any forks of this cluster.
async fn write(
    destination: &str,
    path: &OnceCell<StoragePath>,
    manifest: Manifest,
) -> Result<Vec<Manifest>> {
    let path = path.get_or_try_init(|| StoragePath::parse(destination)).await?;
    // Nothing may go into a mount point without its storage.
    check_mark(path).await?;
    manifest.publish(path).await
}

/// Waits briefly until this leader's manifest at each destination of `archives` satisfies
/// `is_done`, which also gets the destination. Returns the destinations where they do not.
pub(super) async fn wait_until_written(
    member: &Member,
    archives: &[Archive],
    is_done: impl Fn(&str, &Manifest) -> bool,
) -> Vec<String> {
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    let destinations: BTreeSet<&String> = archives.iter().map(|it| &it.destination).collect();
    let mut late = Vec::new();
    for destination in destinations {
        let written = async {
            let path = StoragePath::parse(destination).await?;
            loop {
                let token =
                    cluster_info::leaders(member, &cluster).await?.pop().map(|(_, it)| it.token);
                let stored = Manifest::read_all(&path, &cluster).await?;
                if stored.iter().any(|it| Some(it.token()) == token && is_done(destination, it)) {
                    return anyhow::Ok(());
                }
                tokio::time::sleep(WRITING_POLL).await;
            }
        };
        if !matches!(tokio::time::timeout(WRITING_MAX, written).await, Ok(Ok(()))) {
            late.push(destination.clone());
        }
    }
    late
}

/// On the leader: names the cluster. It waits briefly until the manifests have the name.
pub(crate) async fn set_name(member: &Arc<Member>, name: &str) -> Result<(), Failure> {
    // `--from-cluster` takes a name or an id, so they must not look alike.
    if DatabaseName::new(name).is_err() || is_like_id(name) || name == UNNAMED {
        return Err(Failure::Refused(format!(
            "a cluster's name has letters, digits, '_', '.' and '-', at most 128. It is neither \
             `{UNNAMED}` nor 16 hexadecimal digits"
        )));
    }
    cluster_info::set_name(member, name).await?;

    // A destination that fails gets the name later, and raises an alarm until then.
    let all = archives::list(member).await?;
    wait_until_written(member, &all, |_, manifest| manifest.name.as_deref() == Some(name)).await;
    Ok(())
}

/// On the leader: records the clusters that this one was restored from.
pub(crate) async fn record_predecessors(
    member: &Arc<Member>,
    all: &[Predecessor],
) -> Result<(), Failure> {
    if all.len() > cluster_info::PREDECESSORS_MAX || !all.iter().all(|it| is_like_id(&it.cluster)) {
        return Err(Failure::Refused(format!(
            "name at most {} clusters, each by its 16 hexadecimal digits",
            cluster_info::PREDECESSORS_MAX
        )));
    }
    for predecessor in all {
        cluster_info::record_predecessor(member, predecessor).await?;
    }
    Ok(())
}

fn is_like_id(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
