//! Jobs that the leader gives to a member: make the backups of a schedule, or test a destination.
//! The member reads its own copy of the database, so no page crosses the network twice.
//!
//! *Invariant*: a member makes one backup at a time. A job ends when the leader stops waiting for
//! it. A job never runs on the consensus thread.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _};
use serde::{Deserialize, Serialize};

use super::history::origin::Provenance;
use crate::member::{Failure, Member, archives, cluster_info};
use crate::raft::messages::PeerRefusal;
use quire_base::{DatabaseId, DatabaseName, DatabaseSet, Freshness, limits};
use quire_store::pages::Snapshot;

use quire_backup::encryption::Recipients;
use quire_backup::history::ProbeFile;
use quire_backup::inventory::{Inventory, InventoryEntry};
use quire_backup::listing::{self, ListedBackup};
use quire_backup::owner::{cluster_name, schedule_name};
use quire_backup::retention::{NOT_REMOVED, Retention};
use quire_backup::{DestinationError, Header, StoragePath, blocking, is_sound};

/// Failed databases that the error of a run names. The log has all.
const NAMED_MAX: usize = 10;

/// Most listings of a database set in one run. A service may create tenants without end.
const LISTINGS_MAX: usize = 4;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum BackupJob {
    Probe {
        destination: String,
        /// If set, the member must only find the leader's [`ProbeFile`] with this number.
        witness: Option<u64>,
    },
    #[serde(rename = "own_backup")]
    Backup {
        database: String,
        destination: String,
        keep: u64,
        /// A database is skipped if this schedule has a sound backup of it that is younger than
        /// this. A retry sets it, so that extra backups do not evict older ones.
        recent_ms: u64,
        /// The interval of the schedule.
        every_ms: u64,
        /// Databases of a set that have their own schedule at this destination, after a renaming.
        #[serde(default)]
        except: Vec<String>,
    },
}

/// Answers [`PeerQuestion::Backup`](crate::raft::messages::PeerQuestion::Backup).
pub(crate) async fn answer(member: &Arc<Member>, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let job = serde_json::from_slice(body).map_err(PeerRefusal::new)?;
    run(member, job).await.map(|()| Bytes::new()).map_err(PeerRefusal::new)
}

/// Runs a job on the clients' runtime. Dropping the future ends the job.
pub(super) async fn run(member: &Arc<Member>, job: BackupJob) -> Result<(), String> {
    if member.config().hosted.is_some() {
        // Each client could write files with the rights of the program that embeds the node.
        return Err("a node of libdqlite runs no schedules: use `quire backup`".to_owned());
    }
    let of = member.clone();
    let work = std::panic::AssertUnwindSafe(async move { execute(&of, job).await });
    let (task, result) = work.catch_unwind().remote_handle();
    member.clients.spawn(task);
    match result.await {
        Ok(done) => done.map_err(|error| format!("{error:#}")),
        Err(_) => Err("the backup panicked: this is a bug".to_owned()),
    }
}

async fn execute(member: &Member, job: BackupJob) -> Result<()> {
    match job {
        BackupJob::Probe { destination, witness: Some(number) } => {
            let witness = ProbeFile::at(&StoragePath::parse(&destination).await?, number);
            ensure!(
                witness.is_there().await?,
                "it does not see a file that the leader has just written there. Backups need \
                 the same storage on all members, such as a bucket or a network file system"
            );
            Ok(())
        }
        BackupJob::Probe { destination, witness: None } => {
            let name = format!(".quire-probe-{}-{:x}", member.id(), member.env().random.next_u64());
            listing::probe(&StoragePath::parse(&destination).await?, &name).await
        }
        BackupJob::Backup { database, destination, keep, recent_ms, every_ms, except } => {
            let _one_at_a_time = member.backup_permit.acquire().await?;
            // The backups contain every write that was acknowledged before this moment.
            member.check_level(Freshness::default()).await?;

            let set = DatabaseSet::parse(&database)?;
            let skips_unchanged = set.as_ref().is_some_and(|set| !set.is_all());
            let window = Duration::from_millis(every_ms.saturating_mul(keep));
            let run = ScheduleRun {
                set,
                except,
                window: skips_unchanged.then_some(window),
                destination: StoragePath::parse(&destination).await?,
                schedule: schedule_name(&destination),
                retention: Retention { keep, of_any_cluster: false },
                recent: Duration::from_millis(recent_ms),
                to: recipients(member).await?,
            };
            run.back_up_each(member, &database).await
        }
    }
}

/// True when the error of a job says that all backups are made, and that only the retention failed.
pub(super) fn has_made_all(error: &str) -> bool {
    error.starts_with(NOT_REMOVED)
}

/// One run of a schedule.
struct ScheduleRun {
    /// `None` for a schedule of one database.
    set: Option<DatabaseSet>,
    except: Vec<String>,
    /// Set if unchanged databases are skipped: the interval times `keep`, which the backups cover.
    window: Option<Duration>,
    destination: StoragePath,
    schedule: String,
    retention: Retention,
    recent: Duration,
    to: Recipients,
}

impl ScheduleRun {
    /// Backs up `database`, or each one of the set, and removes their old backups.
    async fn back_up_each(&self, member: &Member, database: &str) -> Result<()> {
        let mut names = match &self.set {
            Some(_) => Vec::new(),
            None => vec![DatabaseName::new(database)?],
        }
        .into_iter();
        let mut listed = BTreeSet::new();
        let mut listings = 0;

        let mut saved = BTreeMap::new();
        let mut failed = Vec::new();
        let mut first_error = None;
        let mut first_retention_error = None;
        loop {
            // A database may be renamed while the others are copied, so the set is listed again.
            if names.as_slice().is_empty() && listings < LISTINGS_MAX {
                listings += 1;
                names = self.list_new(member, &mut listed).into_iter();
            }
            let Some(name) = names.next() else { break };
            // A database may be dropped while the others are copied.
            if self.set.is_some() && member.catalog().by_name(&name).is_none() {
                continue;
            }
            match self.back_up(member, &name).await {
                Ok(None) => {}
                Ok(Some((header, earlier))) => {
                    saved.extend(header.database_id.map(|id| (id, header.version)));
                    if let Err(error) = self.remove_old(member, &header, earlier).await {
                        first_retention_error.get_or_insert(error);
                    }
                }
                // One failure must not stop the other backups. But if the whole destination is
                // down, they would only fail one by one.
                Err(error) => {
                    let is_down = error.is::<DestinationError>()
                        && listing::databases(&self.destination).await.is_err();
                    let error = error.context(format!("database {name}"));
                    if is_down {
                        return Err(error);
                    }
                    tracing::warn!(error = format!("{error:#}"), "a database got no backup");
                    first_error.get_or_insert(error);
                    failed.push(name.to_string());
                }
            }
        }

        // The list is written after failures too, so that a restore can name the missing backups.
        let listed = self.write_inventory(member, &saved, &failed).await;
        match first_error {
            Some(first) if failed.len() == 1 => Err(first),
            Some(first) => {
                let next = failed[1..failed.len().min(NAMED_MAX)].join(", ");
                bail!("{} databases failed, first {first:#}; then {next}", failed.len())
            }
            None if !saved.is_empty() => listed.and(first_retention_error.map_or(Ok(()), Err)),
            None if self.set.is_some() => bail!("no backup was made: no database has content"),
            None => bail!("no backup was made: the database {database} is empty"),
        }
    }

    /// Writes the [`Inventory`] of a set. `saved` has the version of each backup of this run.
    async fn write_inventory(
        &self,
        member: &Member,
        saved: &BTreeMap<DatabaseId, u64>,
        failed: &[String],
    ) -> Result<()> {
        let cluster = cluster_name(member.network().cluster());
        let Some((set, cluster)) = self.set.as_ref().zip(cluster) else { return Ok(()) };

        // The index is read first, so the catalog has all changes up to it.
        let log_index = member.core().applied_index().unwrap_or(0);
        let mut databases = Vec::new();
        for store in member.catalog().all() {
            let (id, name) = (store.id(), store.name().to_string());
            let version = saved.get(&id).copied().unwrap_or(failed.contains(&name).into());
            databases.extend(set.contains(&name).then_some(InventoryEntry { id, name, version }));
        }
        let now = member.env().clock.unix();
        let mut list = Inventory::new(cluster, set, now, log_index, databases);
        let archived = archives::list(member).await?.into_iter();
        list.archived_to
            .extend(archived.filter(|it| set.contains(&it.database)).map(|it| it.destination));
        list.write(&self.destination).await
    }

    /// Returns the databases of the set that are not `listed` under their present names, and adds
    /// them there.
    fn list_new(
        &self,
        member: &Member,
        listed: &mut BTreeSet<(DatabaseId, DatabaseName)>,
    ) -> Vec<DatabaseName> {
        let Some(set) = &self.set else { return Vec::new() };
        let mut names = Vec::new();
        for store in member.catalog().all() {
            let name = store.name();
            let is_own =
                set.contains(name.as_str()) && !self.except.iter().any(|it| it == name.as_str());
            if is_own && listed.insert((store.id(), name.clone())) {
                names.push(name);
            }
        }
        names
    }

    /// Makes a backup, unless an earlier one is recent or has the same content. Returns the header
    /// of that backup, and all other backups of the database. `None` if the database is empty.
    async fn back_up(
        &self,
        member: &Member,
        name: &DatabaseName,
    ) -> Result<Option<(Header, Vec<ListedBackup>)>> {
        let existing = || member.catalog().by_name(name).context("it does not exist");
        if existing()?.applied().page_count == 0 {
            // A client's Open may have created this empty database after a drop by mistake. Backups
            // of it would push the useful ones out.
            return Ok(None);
        }
        let mut earlier = listing::survey(&self.destination, name).await?;
        if let Some(at) = self.find_recent(member, name, &earlier)
            && is_sound(&earlier[at].backup.file).await?
        {
            return Ok(Some((earlier.remove(at).header?, earlier)));
        }
        let snapshot = existing()?.snapshot_applied()?;
        let mut header = header_of(member, &snapshot, name);
        if header.pages == 0 {
            return Ok(None);
        }
        header.schedule = Some(self.schedule.clone());
        if let Some(newest) = earlier.last().filter(|it| !self.needs_renewal(member, it))
            && listing::is_unchanged(newest, &header, &self.to).await?
        {
            let newest = earlier.remove(earlier.len() - 1);
            return Ok(Some((newest.header?, earlier)));
        }
        add_origin(member, snapshot.store().id(), &mut header).await?;
        let (file, bytes) = listing::add_after(
            &self.destination,
            &earlier,
            &mut header,
            pieces(snapshot).boxed(),
            &self.to,
        )
        .await?;
        tracing::info!(database = %name, version = header.version, %file, bytes, "made a backup");
        Ok(Some((header, earlier)))
    }

    /// An unchanged database gets a new backup after half of the window, before a bucket's lifecycle
    /// rule can remove its last one.
    fn needs_renewal(&self, member: &Member, newest: &ListedBackup) -> bool {
        let age = now(member).duration_since(newest.backup.taken).ok();
        self.window.zip(age).is_none_or(|(window, age)| age >= window / 2)
    }

    /// Returns the position of this schedule's newest backup, if that backup is recent.
    fn find_recent(
        &self,
        member: &Member,
        name: &DatabaseName,
        all: &[ListedBackup],
    ) -> Option<usize> {
        let now = now(member);
        let cluster = cluster_name(member.network().cluster());
        let is_own = |header: &Header| {
            header.cluster == cluster
                && header.schedule.as_ref() == Some(&self.schedule)
                && header.database == name.as_str()
        };
        all.iter().rposition(|it| {
            now.duration_since(it.backup.taken).is_ok_and(|age| age < self.recent)
                && it.header.as_ref().is_ok_and(is_own)
        })
    }

    async fn remove_old(
        &self,
        member: &Member,
        newest: &Header,
        earlier: Vec<ListedBackup>,
    ) -> Result<()> {
        if !crate::member::copies::may_delete(member).await {
            return Ok(());
        }
        let mut retention = self.retention;
        if let Some(since) = self.window.and_then(|window| now(member).checked_sub(window)) {
            retention = retention.since(since, newest, &earlier);
        }
        let count = retention.apply(newest, earlier).await?;
        if count > 0 {
            tracing::info!(
                database = newest.database, archive = %self.destination, count,
                "backups that are not this schedule's stay"
            );
        }
        Ok(())
    }
}

fn now(member: &Member) -> SystemTime {
    UNIX_EPOCH + member.env().clock.unix()
}

/// Returns the cluster's public encryption keys. Without any, files are not encrypted.
pub(super) async fn recipients(member: &Member) -> Result<Recipients> {
    Recipients::parse(&archives::recipients(member).await?)
}

/// Adds the cluster's name and predecessors, and the origin of the database `id`, for a restore.
pub(crate) async fn add_origin(
    member: &Member,
    id: DatabaseId,
    header: &mut Header,
) -> Result<(), Failure> {
    let provenance = Provenance::of(member, id).await?;
    header.is_imported = provenance.is_imported();
    header.lineage = provenance.lineage;
    header.cluster_name = cluster_info::name(member).await?;
    header.restored_from = cluster_info::predecessors(member).await?;
    Ok(())
}

pub(crate) fn header_of(member: &Member, snapshot: &Snapshot, name: &DatabaseName) -> Header {
    let point = snapshot.point();
    let page_size = snapshot.store().page_size();
    let size = (u32::try_from(page_size).unwrap_or(0), point.page_count);
    let now = member.env().clock.unix();
    let mut header = Header::new(name.as_str(), now, point.version, size, point.digest);
    header.cluster = cluster_name(member.network().cluster());
    header.database_id = Some(snapshot.store().id());
    header.log_index = member.core().applied_index();
    header
}

/// Returns the pages of `snapshot`, some at a time.
pub(crate) fn pieces(snapshot: Snapshot) -> impl Stream<Item = Result<Bytes>> {
    let pages = snapshot.point().page_count;
    let step = limits::PART_BYTES_MAX / snapshot.store().page_size();
    let snapshot = Arc::new(snapshot);
    futures::stream::iter((1..=pages).step_by(step)).then(move |first| {
        let count = (pages - first + 1).min(u32::try_from(step).unwrap_or(1));
        let snapshot = snapshot.clone();
        async move { Ok(blocking(move || Ok(snapshot.read_pages(first, count))).await??.into()) }
    })
}
