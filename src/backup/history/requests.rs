//! On the leader: requests to flush, renew and describe archives.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::{OwnedMutexGuard, oneshot};

use super::status;
use super::waiting::{
    POLL_EVERY, archives_named, flush_all, list_archives, refuse, running, send_request, state_of,
    while_leading,
};
use crate::backup::job::recipients;
use crate::member::archives::{self, Archive, Intervals};
use crate::member::{ArchiveState, Failure, Member};
use quire_backup::StoragePath;
use quire_backup::encryption::Identities;
use quire_backup::history::{
    ArchiveListing, HistoryReport, Manifest, REPLAYED_BYTES_MAX, Timeline,
};
use quire_backup::history::{add_details, check_mark, directory_of, report};
use quire_backup::owner::cluster_name;
use quire_base::{DatabaseName, DatabaseSet};
use quire_cli::api::answers::{ArchiveStatus, FlushedArchives};

/// Longest time for which a drop waits for a check of the archive's files.
const CHECK_MAX: Duration = Duration::from_secs(2);

/// Longest time for which the leader replays an archive for one request.
pub(super) const REPLAY_MAX: Duration = Duration::from_secs(10);

fn flushed(member: &Member, all: Vec<Archive>) -> FlushedArchives {
    let databases = all.iter().map(|it| it.id).collect();
    let mut destinations: Vec<String> = all.into_iter().map(|it| it.destination).collect();
    destinations.dedup();
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    FlushedArchives { destinations, cluster, databases }
}

/// Waits until the archive has all acknowledged commits, and records that it is complete up to now.
pub(crate) async fn flush(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<FlushedArchives, Failure> {
    let all = archives_named(member, name).await?;
    flush_all(member, &all).await?;
    Ok(flushed(member, all))
}

/// Adds a backup to the archive, so that its later versions need none of its present files. Waits for
/// as long as that takes.
pub(crate) async fn renew(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    let id = member.existing(name).await?.id();
    let mut all = archives_named(member, name).await?;
    all.retain(|it| it.id == id);

    for archive in &all {
        // The files are checked only up to the archive's version, so that must be current.
        flush_all(member, std::slice::from_ref(archive)).await?;
        let state = state_of(member, archive).await?;
        let asked = send_request(&state, ArchiveState::ask_for_backup);

        while state.borrow().backups_done < asked {
            member.leading_term()?;
            if !running(member, archive).is_some_and(|it| Arc::ptr_eq(&it, &state)) {
                return refuse("the archive's setting has changed meanwhile: try again");
            }
            let error = {
                let state = state.borrow();
                let of_upkeep =
                    state.upkeep_error.clone().filter(|_| state.backups_failed >= asked);
                let dropped = || state.is_dropped.then(|| format!("{name} was dropped meanwhile"));
                of_upkeep.or_else(|| state.error.clone()).or_else(dropped)
            };
            if let Some(error) = error {
                return refuse(format!("the archive has no new backup: {error}"));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }
    Ok(())
}

/// Like [`flush`], for the archives of a database set, and those of the users and settings.
pub(crate) async fn flush_set(
    member: &Arc<Member>,
    set: &DatabaseSet,
) -> Result<FlushedArchives, Failure> {
    let mut all = list_archives(member).await?;
    all.retain(|it| it.is_system() || set.contains(&it.database));
    flush_all(member, &all).await?;
    all.retain(Archive::is_system);
    Ok(flushed(member, all))
}

/// Before a drop or a replacement: waits until the database's archive has a backup. Without one,
/// its commits in the log could never be restored. The destination need not be writable.
pub(crate) async fn wait_for_backup(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<(), Failure> {
    let Some(id) = member.catalog().by_name(name).map(|store| store.id()) else { return Ok(()) };
    let all = archives::reconcile_with_catalog(member).await?;
    let Some(archive) = all.iter().find(|it| it.id == id) else { return Ok(()) };

    let mut error = None;
    let begun = async {
        // Files may be lost since the last inspection, and this is the last chance for a backup.
        let state = state_of(member, archive).await?;
        let asked = send_request(&state, ArchiveState::ask_for_check);
        let is_over = |state: &ArchiveState| state.checks_done >= asked || state.error.is_some();
        let checked = async { drop(state.subscribe().wait_for(is_over).await) };
        let _ = tokio::time::timeout(CHECK_MAX, checked).await;

        loop {
            let state = state_of(member, archive).await?;
            error.clone_from(&state.borrow().error);
            // Until an archiver has caught up or failed, the files may be of another history.
            let has_begun = state.borrow().version.is_some() || error.is_some();
            if has_begun && state.borrow().has_backup {
                return Ok(());
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    };
    if while_leading(member, begun).await?.is_some() {
        return Ok(());
    }
    let why = error.map(|error| format!(" ({error})")).unwrap_or_default();
    refuse(format!(
        "the archive may have no backup of {name} yet{why}: see `quire archive status`, and try \
         again or turn it off"
    ))
}

/// With `only`, returns the archives with that name, and those of the node's own database.
pub(crate) async fn statuses(
    member: &Arc<Member>,
    only: Option<&str>,
) -> Result<Vec<ArchiveStatus>, Failure> {
    let mut all = list_archives(member).await?;
    all.retain(|it| it.is_system() || only.is_none_or(|name| it.database == name));
    let started = async {
        for archive in &all {
            state_of(member, archive).await?;
        }
        Ok(())
    };
    while_leading(member, started).await?;

    // The archivers may not have seen the newest keys and intervals yet.
    let keys = recipients(member).await.or_else(|error| refuse(format!("{error:#}")))?;
    let intervals = Intervals::read(member).await?;
    let rows: BTreeSet<_> = all.iter().map(|it| (it.id, &it.destination)).collect();
    let mut found = status::all(member);
    found.retain(|it| rows.contains(&(it.id, &it.destination)));
    // A fork concerns the whole cluster, so it is shown on the archive of `_quire`.
    let fork = member.archiving().fork.lock().clone();
    for status in &mut found {
        if fork.is_some() && status.database.starts_with('_') {
            status.alarm.clone_from(&fork);
        }
        status.every_seconds = intervals.of(&status.database).as_secs();
        status.has_current_keys = status.keys.as_deref() == Some(keys.fingerprint());
    }
    Ok(found)
}

/// For which commits the leader finds the SQL and the tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Details {
    None,
    /// A role on a name gives no right to the dropped databases that had the name before.
    OfCurrentDatabase,
    All,
}

/// Describes the archives that this cluster has of the name.
pub(crate) async fn describe(
    member: &Arc<Member>,
    name: &DatabaseName,
    details: Details,
) -> Result<HistoryReport, Failure> {
    let all = archives_named(member, name).await?;
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    let read = async {
        let mut timelines = Vec::new();
        let mut readable = Vec::new();
        for directory in forgotten_directories(member, &cluster, &all).await {
            timelines.extend(ArchiveListing::list(directory).await?.timelines());
        }
        if details == Details::All {
            readable.clone_from(&timelines);
        }

        for archive in &all {
            let found = timelines_of(archive, &cluster).await?;
            if details == Details::All || member.catalog().by_id(archive.id).is_some() {
                readable.extend(found.iter().cloned());
            }
            timelines.extend(found);
        }

        let mut report = report(&timelines).await?;
        if details == Details::None {
            return Ok(report);
        }
        if readable.len() < timelines.len() {
            let why = "SQL and tables of dropped databases need the role admin on all databases";
            report.add_note(why.to_owned());
        }
        replay(member, report, readable).await
    };
    read.await.or_else(|error| refuse(format!("{error:#}")))
}

/// Lists the timelines of `archive`. A mount point without its storage is an error, and not empty.
pub(super) async fn timelines_of(
    archive: &Archive,
    cluster: &str,
) -> anyhow::Result<Vec<Timeline>> {
    let destination = StoragePath::parse(&archive.destination).await?;
    let timelines =
        ArchiveListing::list(directory_of(&destination, cluster, archive.id)).await?.timelines();
    if timelines.is_empty() {
        check_mark(&destination).await?;
    }
    Ok(timelines)
}

/// `archive off` deletes the rows of a name's dropped databases, but not their files. Returns the
/// directories of the newest ones, as the destination's manifest lists them.
async fn forgotten_directories(
    member: &Member,
    cluster: &str,
    named: &[Archive],
) -> Vec<StoragePath> {
    const FORGOTTEN_MAX: usize = 100;
    let Some(Archive { destination, database, .. }) = named.last() else { return Vec::new() };
    let Ok(destination) = StoragePath::parse(destination).await else { return Vec::new() };
    let manifest = Manifest::read_all(&destination, cluster).await.unwrap_or_default();

    let known = manifest.iter().flat_map(|it| &it.databases).filter(|it| it.name == *database);
    let mut ids: BTreeSet<_> = known.map(|it| it.id).collect();
    ids.retain(|id| named.iter().all(|it| it.id != *id) && member.catalog().by_id(*id).is_none());
    let newest = ids.iter().skip(ids.len().saturating_sub(FORGOTTEN_MAX));
    newest.map(|id| directory_of(&destination, cluster, *id)).collect()
}

/// Adds the SQL and the tables of the commits to `report`, as far as there is time.
async fn replay(
    member: &Member,
    mut report: HistoryReport,
    timelines: Vec<Timeline>,
) -> anyhow::Result<HistoryReport> {
    const TOO_SLOW: &str = "SQL and tables of some commits are not shown: the leader has no time \
        for that replay, which `quire history --full` makes";
    let Some(guard) = ReplayTurn::wait(member).await else {
        report.add_note(TOO_SLOW.to_owned());
        return Ok(report);
    };

    let data_dir = member.config().data_dir.clone();
    let work = move || async move {
        let keys = Identities::default();
        let directory = quire_backup::scratch::directory(Some(&data_dir));
        let added = add_details(&mut report, &timelines, &keys, &directory, REPLAYED_BYTES_MAX);
        if tokio::time::timeout(REPLAY_MAX, added).await.is_err() {
            report.add_note(TOO_SLOW.to_owned());
        }
        report
    };
    guard.run(work).await
}

/// The lock for replaying an archive. A replay blocks, so it gets a thread of its own, and one runs
/// at a time.
pub(super) struct ReplayTurn(OwnedMutexGuard<()>);

impl ReplayTurn {
    /// `None` if other replays take too long.
    pub(super) async fn wait(member: &Member) -> Option<ReplayTurn> {
        let guard = member.archiving().replays.clone().lock_owned();
        tokio::time::timeout(REPLAY_MAX, guard).await.ok().map(ReplayTurn)
    }

    pub(super) async fn run<T: Send + 'static, F: Future<Output = T>>(
        self,
        work: impl FnOnce() -> F + Send + 'static,
    ) -> anyhow::Result<T> {
        let (sender, receiver) = oneshot::channel();
        let block_on_work = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let result = runtime.block_on(work());
            // Do not wait for a disk read that hangs.
            runtime.shutdown_background();
            anyhow::Ok(result)
        };
        std::thread::Builder::new().name("quire-history".to_owned()).spawn(move || {
            // The client may have gone.
            let _ = sender.send(block_on_work());
            drop(self.0);
        })?;
        receiver.await.context("the replay has panicked: this is a bug")?
    }
}
