//! On the leader: keeps the cluster's facts in each place of its archives. They tell a restore the
//! cluster's name, which databases it had, which are archived there, and who has led it.
//!
//! *Invariant*: the file is written only when a fact has changed, or a quarter of the shortest kept
//! time has passed. So a bucket that removes files by their age spares it, and idleness costs little.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::forks::{FORK, ForkWatch};
use super::tenure::{Tenure, read_entry};
use crate::member::archives::{self, Archive};
use crate::member::{ArchiveState, Failure, Member, copies, naming};
use crate::raft::command::{Decoded, decode};
use quire_backup::Place;
use quire_backup::history::{Ancestor, Facts, Origin, check_mark};
use quire_backup::owner::{UNNAMED, cluster_name};
use quire_base::{DatabaseId, DatabaseName, millis};
use quire_store::log::LogId;
use quire_store::pages::Change;

/// Pause after an error, and the same for a place that the cluster has left.
const RETRY: Duration = Duration::from_secs(1);
const RETRY_AFTER_LEAVING: Duration = Duration::from_secs(10);

/// Shortest time between two files that differ only in the versions of the users' databases. It
/// grows with the file.
const VERSIONS_EVERY: Duration = Duration::from_secs(5);
const PAUSE_PER_DATABASE: Duration = Duration::from_millis(2);

/// An archive with this lag counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// Longest wait for a change to reach the places, and the pause between two looks.
const WRITING_MAX: Duration = Duration::from_secs(3);
const WRITING_LOOK: Duration = Duration::from_millis(50);

/// What the task of one place must write.
#[derive(Clone, PartialEq)]
struct Wanted {
    facts: Facts,
    /// The shortest time that is kept there. `None` after the last archive was turned off.
    keep_ms: Option<u64>,
    /// It grows when an archive is turned on, which may be in an emptied place.
    since: u64,
    /// Time of the last gap. A place that has lost other files may have lost the newest facts too.
    gap_ms: Option<u64>,
}

/// What the last write of a place has found.
#[derive(Default)]
struct Outcome {
    error: Option<String>,
    /// The last time at which another copy of the cluster wrote there, or 0.
    rival_ms: u64,
}

struct Publisher {
    wanted: watch::Sender<Wanted>,
    /// When the task last got work, and the versions that it got.
    sent_at: Instant,
    sent_versions: BTreeMap<DatabaseId, u64>,
    outcome: Arc<Mutex<Outcome>>,
    _task: RemoteHandle<()>,
}

/// What one leader has seen in its term.
struct Term {
    tenure: Tenure,
    facts: Facts,
    /// The state of the catalog and of the node's own database that `facts` has.
    catalog: Option<(Option<LogId>, usize)>,
    system_version: Option<u64>,
    /// The imports that were running at the last look.
    imports: Vec<DatabaseId>,
    /// By destination. That of a place that was left stays, until it has written that.
    publishers: BTreeMap<String, Publisher>,
    forks: ForkWatch,
}

#[derive(Default)]
pub(super) struct Keeper(Option<Term>);

impl Keeper {
    /// Notes the changes since the last call. It does not wait for any place. `term` is that in
    /// which this member leads.
    pub(super) async fn follow(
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
            None => Tenure::begin(member, &cluster, number).await,
        };
        let term = self.0.get_or_insert_with(|| Term {
            tenure,
            facts: Facts::new(&cluster),
            catalog: None,
            system_version: None,
            imports: Vec::new(),
            publishers: BTreeMap::new(),
            forks: ForkWatch::start(member.clone(), cluster.clone()),
        });
        term.look_at_catalog(member).await;
        // After an error, as at the end of the term, the next call tries again.
        if term.look_at_settings(member).await.is_ok() {
            term.publish(member, all).await;
        }
    }

    /// Returns `None` unless this member leads, and has had an archive since it began to.
    pub(super) fn tenure(&self) -> Option<Tenure> {
        self.0.as_ref().map(|it| it.tenure)
    }

    /// Returns `other`, which is the concern of the archivers, with that of a fork or of the facts.
    pub(super) fn concern(&self, other: Option<String>) -> Option<String> {
        let Some(term) = &self.0 else { return other };
        let mut is_failing = false;
        let mut has_rival = false;
        for publisher in term.publishers.values() {
            let Some(keep_ms) = publisher.wanted.borrow().keep_ms else { continue };
            let outcome = publisher.outcome.lock();
            is_failing |= outcome.error.is_some();
            has_rival |= outcome.rival_ms > term.facts.written_ms.saturating_sub(keep_ms);
        }

        let rival = format!(
            "the archive of this cluster {FORK}, because two copies of it have written to one \
             place: see `quire archive verify --all`, and turn off the archives of a copy that runs"
        );
        let fork = term.forks.concern().or(has_rival.then_some(rival));
        let failure = "the list of databases cannot be archived: see the leader's log";
        let other = other.or_else(|| is_failing.then(|| failure.to_owned()));
        match (fork, other) {
            (Some(fork), Some(other)) => Some(format!("{fork}; {other}")),
            (fork, other) => fork.or(other),
        }
    }
}

impl Term {
    async fn look_at_catalog(&mut self, member: &Member) {
        let now_ms = millis(member.env().clock.unix());
        let catalog = Some((member.catalog().last_change(), member.catalog().count()));
        if self.catalog == catalog {
            self.facts.written_ms = now_ms;
            return;
        }
        self.catalog = catalog;

        let mut present = BTreeMap::new();
        let mut imports = Vec::new();
        for store in member.catalog().all() {
            let name = store.name();
            if name.is_hidden() && name != DatabaseName::system() {
                imports.push(store.id());
            } else {
                present.insert(store.id(), name.to_string());
            }
        }

        let new = self.facts.observe(present, now_ms);
        for known in self.facts.databases.iter_mut().filter(|it| new.binary_search(&it.id).is_ok())
        {
            // A long import may outlast the log's entry that began it.
            known.origin = if self.imports.contains(&known.id) {
                copies::origin_of_import(member, known.id).await
            } else {
                origin_in_log(member, known.id).await
            };
        }
        self.imports = imports;
    }

    async fn look_at_settings(&mut self, member: &Arc<Member>) -> Result<(), Failure> {
        let system = member.catalog().by_name(&DatabaseName::system());
        let version = system.map(|it| it.applied().version);
        if self.system_version == version {
            return Ok(());
        }

        let mut clusters = naming::clusters(member).await?;
        if clusters.iter().all(|(cluster, _)| *cluster != self.facts.cluster) {
            naming::note_cluster(member, &self.facts.cluster, self.facts.written_ms).await?;
            clusters = naming::clusters(member).await?;
        }
        let ancestor =
            |two: &[(String, u64)]| Ancestor { cluster: two[0].0.clone(), until_ms: two[1].1 };
        let earlier = clusters.windows(2).map(ancestor);
        self.facts.recovered_from =
            earlier.take_while(|it| it.cluster != self.facts.cluster).collect();
        self.facts.leaders = self.tenure.note(member, &self.facts.cluster).await?;
        self.facts.name = naming::name(member).await?;
        self.system_version = version;
        Ok(())
    }

    /// Gives the facts to the task of each place.
    async fn publish(&mut self, member: &Member, all: &[Archive]) {
        let states = member.archiving().states.lock().clone();
        // The index is read last, so it covers all that the facts say. A member that has applied
        // entries of its successor must not claim them.
        let applied = member.core().applied_index().unwrap_or(0);
        if self.facts.next_index != applied + 1 {
            match read_entry(member, applied).await {
                Some(entry) if entry.id.term > self.tenure.term => return,
                Some(_) => self.facts.next_index = applied + 1,
                None => {}
            }
        }

        let mut places: BTreeMap<String, Wanted> = BTreeMap::new();
        let left = || Wanted { facts: self.facts.clone(), keep_ms: None, since: 0, gap_ms: None };
        for archive in all {
            let wanted = places.entry(archive.destination.clone()).or_insert_with(left);
            let state = states.get(&(archive.id, archive.destination.clone()));
            let version = state.and_then(|it| noted_version(member, archive.id, &it.borrow()));
            wanted.add(archive, version.unwrap_or(0));
            let gap_ms = state.and_then(|it| it.borrow().gaps.last().copied());
            wanted.gap_ms = wanted.gap_ms.max(gap_ms);
        }
        // A place that was left gets one last file, which says so.
        for (destination, publisher) in &self.publishers {
            if publisher.wanted.borrow().keep_ms.is_some() {
                places.entry(destination.clone()).or_insert_with(left);
            }
        }

        let system = all.iter().find(|it| it.is_system()).map(|it| it.id);
        for (destination, wanted) in places {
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

/// Returns the version that a restore must find in an archive. A sound archive lacks the last second,
/// or a tenant's last minute, which must not stop a restore. But one that is stuck must not pass for
/// current.
fn noted_version(member: &Member, id: DatabaseId, state: &ArchiveState) -> Option<u64> {
    if state.error.is_some() || state.overdue(member.env().clock.monotonic()) > STUCK_AFTER {
        let applied = member.catalog().by_id(id).map(|store| store.applied().version);
        return applied.or(state.version);
    }
    state.version
}

impl Wanted {
    /// Adds an archive that has reached `version`.
    fn add(&mut self, archive: &Archive, version: u64) {
        self.keep_ms = Some(archive.keep_ms.min(self.keep_ms.unwrap_or(u64::MAX)));
        self.since = self.since.max(archive.since);
        self.facts.archived.insert(archive.id, version);

        let databases = &mut self.facts.databases;
        if let Ok(at) = databases.binary_search_by_key(&archive.id, |it| it.id) {
            databases[at].keep_ms = Some(archive.keep_ms);
        }
    }
}

/// True if the log says that an import or a restore has made the database.
pub(crate) async fn is_imported(member: &Member, id: DatabaseId) -> bool {
    origin_in_log(member, id).await == Some(Origin::Imported)
}

/// A database's id is the index of the entry that made it.
async fn origin_in_log(member: &Member, id: DatabaseId) -> Option<Origin> {
    let entry = read_entry(member, id).await?;
    match decode(&entry.payload).ok()? {
        Decoded::Change(Change::Create { name: None, .. }) => {
            copies::origin_of_import(member, id).await
        }
        Decoded::Change(Change::Create { .. }) | Decoded::Create { .. } => Some(Origin::Created),
        _ => None,
    }
}

impl Publisher {
    fn start(destination: String, wanted: Wanted) -> Publisher {
        let sent_versions = wanted.facts.archived.clone();
        let (wanted, changes) = watch::channel(wanted);
        let outcome = Arc::new(Mutex::new(Outcome::default()));
        let (work, _task) = keep_written(destination, changes, outcome.clone()).remote_handle();
        tokio::spawn(work);
        Publisher { wanted, sent_at: Instant::now(), sent_versions, outcome, _task }
    }

    /// Stores `new` for the next write, and starts that write if it is due. `system` is the id of
    /// the node's own database.
    fn update(&mut self, new: Wanted, system: Option<DatabaseId>) {
        let versions = &new.facts.archived;
        let has_new_settings =
            system.is_some_and(|id| versions.get(&id) != self.sent_versions.get(&id));
        let count = u32::try_from(new.facts.databases.len()).unwrap_or(u32::MAX);
        let pause = VERSIONS_EVERY + PAUSE_PER_DATABASE * count;
        let is_due = has_new_settings
            || !versions.keys().eq(self.sent_versions.keys())
            || (*versions != self.sent_versions && self.sent_at.elapsed() >= pause);

        let is_sent = self.wanted.send_if_modified(|old| {
            // These change all the time, and are no reason to write.
            old.facts.written_ms = new.facts.written_ms;
            old.facts.next_index = new.facts.next_index;
            old.facts.archived.clone_from(&new.facts.archived);
            let has_changed = *old != new;
            if has_changed {
                old.clone_from(&new);
            }
            has_changed || is_due
        });
        if is_sent {
            self.sent_at = Instant::now();
            self.sent_versions = new.facts.archived;
        }
    }
}

async fn keep_written(
    destination: String,
    mut changes: watch::Receiver<Wanted>,
    outcome: Arc<Mutex<Outcome>>,
) {
    loop {
        let Wanted { facts, keep_ms, .. } = changes.borrow_and_update().clone();
        let written = write(&destination, facts).await;
        let error = written.as_ref().err().map(|error| format!("{error:#}"));
        if error.is_some() && outcome.lock().error != error {
            tracing::warn!(error, "cannot archive the list of databases");
        }
        outcome.lock().error = error;
        if let Ok(rivals) = &written {
            outcome.lock().rival_ms = rivals.iter().map(|it| it.written_ms).max().unwrap_or(0);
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

/// Returns the facts of the other copies of the cluster.
async fn write(destination: &str, facts: Facts) -> Result<Vec<Facts>> {
    let place = Place::parse(destination).await?;
    // Nothing may go into a mount point without its storage.
    check_mark(&place).await?;
    facts.publish(&place).await
}

/// Waits briefly until this leader's facts in each place of `archives` satisfy `is_done`, which
/// also gets the destination. Returns the destinations where they do not.
pub(super) async fn wait_until_written(
    member: &Member,
    archives: &[Archive],
    is_done: impl Fn(&str, &Facts) -> bool,
) -> Vec<String> {
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    let destinations: BTreeSet<&String> = archives.iter().map(|it| &it.destination).collect();
    let mut late = Vec::new();
    for destination in destinations {
        let written = async {
            let place = Place::parse(destination).await?;
            loop {
                let token = naming::leaders(member, &cluster).await?.pop().map(|(_, it)| it.token);
                let stored = Facts::read_all(&place, &cluster).await?;
                if stored.iter().any(|it| Some(it.token()) == token && is_done(destination, it)) {
                    return anyhow::Ok(());
                }
                tokio::time::sleep(WRITING_LOOK).await;
            }
        };
        if !matches!(tokio::time::timeout(WRITING_MAX, written).await, Ok(Ok(()))) {
            late.push(destination.clone());
        }
    }
    late
}

/// On the leader: names the cluster. It waits briefly until the places of the archives know that.
pub(crate) async fn set_name(member: &Arc<Member>, name: &str) -> Result<(), Failure> {
    // `--from-cluster` takes a name or an id, so they must not look alike.
    let is_like_id = name.len() == 16 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if DatabaseName::new(name).is_err() || is_like_id || name == UNNAMED {
        return Err(Failure::Refused(format!(
            "a cluster's name has letters, digits, '_', '.' and '-', at most 128. It is neither \
             `{UNNAMED}` nor 16 hexadecimal digits"
        )));
    }
    naming::set_name(member, name).await?;

    // A place that fails gets the name later, and is a concern until then.
    let all = archives::list(member).await?;
    wait_until_written(member, &all, |_, facts| facts.name.as_deref() == Some(name)).await;
    Ok(())
}
