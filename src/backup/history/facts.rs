//! On the leader: keeps the cluster's facts in each place of its archives. They tell a restore the
//! cluster's name, which databases it had, and which clusters it was recovered from.
//!
//! *Invariant*: the file is written only when a fact has changed, or a quarter of the shortest kept
//! time has passed. So a bucket that removes files by their age spares it, and idleness costs little.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt as _;
use futures::future::RemoteHandle;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::forks::ForkWatch;
use crate::member::archives::{self, Archive};
use crate::member::{Failure, Member, naming};
use crate::raft::command::{Decoded, decode};
use quire_backup::Place;
use quire_backup::history::{Ancestor, Facts, Origin, check_mark};
use quire_backup::owner::{UNNAMED, cluster_name};
use quire_base::{DatabaseId, DatabaseName, millis};
use quire_store::log::LogId;
use quire_store::pages::Change;

/// Pause after an error.
const RETRY: Duration = Duration::from_secs(1);

/// Longest wait for a new name to reach the places, and the pause between two looks.
const NAMING_MAX: Duration = Duration::from_secs(3);
const NAMING_LOOK: Duration = Duration::from_millis(100);

/// What the task of one place must write.
#[derive(Clone)]
struct Wanted {
    facts: Facts,
    renewal: Duration,
    /// It grows when an archive is turned on, which may be in an emptied place.
    since: u64,
}

struct Publisher {
    wanted: watch::Sender<Wanted>,
    error: Arc<Mutex<Option<String>>>,
    task: RemoteHandle<()>,
}

/// What one leader has seen in its term.
struct Term {
    number: u64,
    facts: Facts,
    /// The state of the catalog and of the node's own database that `facts` has.
    catalog: Option<(Option<LogId>, usize)>,
    system_version: Option<u64>,
    /// The imports that were running at the last look.
    imports: Vec<DatabaseId>,
    /// By destination.
    publishers: BTreeMap<String, Publisher>,
    /// Tasks that write their last change, after the archives of their place were turned off.
    ending: Vec<RemoteHandle<()>>,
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
        self.0.take_if(|it| Some(it.number) != term);
        let Some((number, cluster)) = term.zip(cluster_name(member.network().cluster())) else {
            return;
        };
        if all.is_empty() && self.0.is_none() {
            return;
        }

        let term = self.0.get_or_insert_with(|| Term {
            number,
            facts: Facts::new(&cluster),
            catalog: None,
            system_version: None,
            imports: Vec::new(),
            publishers: BTreeMap::new(),
            ending: Vec::new(),
            forks: ForkWatch::start(member.clone(), cluster.clone()),
        });
        term.look_at_catalog(member).await;
        // After an error, as at the end of the term, the next call tries again.
        if term.look_at_settings(member).await.is_ok() {
            term.publish(all);
        }
    }

    /// Returns `other`, which is the concern of the archivers, with that of a fork or of the facts.
    pub(super) fn concern(&self, other: Option<String>) -> Option<String> {
        let Some(term) = &self.0 else { return other };
        let is_failing = term.publishers.values().any(|it| it.error.lock().is_some());
        let failure = "the list of databases cannot be archived: see the leader's log";
        let other = other.or_else(|| is_failing.then(|| failure.to_owned()));
        match (term.forks.concern(), other) {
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
                Some(Origin::Imported)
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
        self.facts.name = naming::name(member).await?;
        self.system_version = version;
        Ok(())
    }

    /// Gives the facts to the task of each place.
    fn publish(&mut self, all: &[Archive]) {
        let mut places: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for archive in all {
            let (keep_ms, since) = places.entry(&archive.destination).or_insert((u64::MAX, 0));
            *keep_ms = archive.keep_ms.min(*keep_ms);
            *since = archive.since.max(*since);
        }

        self.ending.retain_mut(|task| task.now_or_never().is_none());
        for (destination, publisher) in std::mem::take(&mut self.publishers) {
            if places.contains_key(destination.as_str()) {
                self.publishers.insert(destination, publisher);
            } else {
                self.ending.push(publisher.task);
            }
        }

        for (destination, (keep_ms, since)) in places {
            let renewal = Duration::from_millis(keep_ms / 4).max(RETRY);
            let wanted = || Wanted { facts: self.facts.clone(), renewal, since };
            let Some(publisher) = self.publishers.get(destination) else {
                let publisher = Publisher::start(destination.to_owned(), wanted());
                self.publishers.insert(destination.to_owned(), publisher);
                continue;
            };
            publisher.wanted.send_if_modified(|old| {
                old.facts.written_ms = self.facts.written_ms;
                let has_changed =
                    old.facts != self.facts || (old.renewal, old.since) != (renewal, since);
                if has_changed {
                    *old = wanted();
                }
                has_changed
            });
        }
    }
}

/// A database's id is the index of the entry that made it.
async fn origin_in_log(member: &Member, id: DatabaseId) -> Option<Origin> {
    let log = member.log().clone();
    let read = move || log.read(id, id + 1, quire_base::limits::LOG_READ_BYTES_MAX);
    let entries = member.env().executor.blocking(read).await?.ok()?;
    let entry = entries.first().filter(|it| it.id.index == id)?;
    match decode(&entry.payload).ok()? {
        Decoded::Change(Change::Create { name: None, .. }) => Some(Origin::Imported),
        Decoded::Change(Change::Create { .. }) | Decoded::Create { .. } => Some(Origin::Created),
        _ => None,
    }
}

impl Publisher {
    fn start(destination: String, wanted: Wanted) -> Publisher {
        let (wanted, changes) = watch::channel(wanted);
        let error = Arc::new(Mutex::new(None));
        let (work, task) = keep_written(destination, changes, error.clone()).remote_handle();
        quire_base::spawn(work);
        Publisher { wanted, error, task }
    }
}

/// Ends when the sender of `changes` is gone, and its last value was tried.
async fn keep_written(
    destination: String,
    mut changes: watch::Receiver<Wanted>,
    last_error: Arc<Mutex<Option<String>>>,
) {
    loop {
        let Wanted { facts, renewal, .. } = changes.borrow_and_update().clone();
        let error = write(&destination, facts).await.err().map(|error| format!("{error:#}"));
        let pause = if error.is_some() { RETRY } else { renewal };
        if error.is_some() && *last_error.lock() != error {
            tracing::warn!(error, "cannot archive the list of databases");
        }
        *last_error.lock() = error;

        if let Ok(Err(_)) = tokio::time::timeout(pause, changes.changed()).await {
            return;
        }
    }
}

async fn write(destination: &str, facts: Facts) -> Result<()> {
    let place = Place::parse(destination).await?;
    // Nothing may go into a mount point without its storage.
    check_mark(&place).await?;
    facts.publish(&place).await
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

    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    let mut destinations: Vec<String> =
        archives::list(member).await?.into_iter().map(|it| it.destination).collect();
    destinations.sort();
    destinations.dedup();
    let deadline = Instant::now() + NAMING_MAX;
    for destination in &destinations {
        let written = async {
            let place = Place::parse(destination).await?;
            while Facts::read(&place, &cluster)
                .await?
                .is_none_or(|it| it.name.as_deref() != Some(name))
            {
                tokio::time::sleep(NAMING_LOOK).await;
            }
            anyhow::Ok(())
        };
        // A place that fails gets the name later, and is a concern until then.
        let _ = tokio::time::timeout_at(deadline, written).await;
    }
    Ok(())
}
