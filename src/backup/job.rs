//! Jobs that the leader gives to a member: make the backups of a schedule, or test a destination.
//! The member reads its own copy of the database, so no page crosses the network twice.
//!
//! *Invariant*: a member makes one backup at a time. A job ends when the leader stops waiting for
//! it. A job never runs on the consensus thread.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _};
use serde::{Deserialize, Serialize};

use crate::member::Member;
use crate::raft::messages::PeerRefusal;
use quire_base::{DatabaseName, Freshness, limits};
use quire_store::pages::Snapshot;

use super::archive;
use super::format::Header;
use super::place::{Place, blocking};

/// Name in a schedule that stands for all databases.
pub(super) const ALL: &str = "*";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Job {
    Probe {
        destination: String,
    },
    Backup {
        database: String,
        destination: String,
        keep: u64,
        /// A database is skipped if the destination has a backup of it that is younger than this.
        /// A repeated job sets it, so that its extra backups do not push older ones out.
        recent_ms: u64,
    },
}

/// Answers [`Question::Backup`](crate::raft::messages::Question::Backup).
pub(crate) async fn answer(member: &Arc<Member>, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let job = serde_json::from_slice(body).map_err(PeerRefusal::new)?;
    run(member, job).await.map(|()| Bytes::new()).map_err(PeerRefusal::new)
}

/// Runs a job on the clients' runtime. Dropping the future ends the job.
pub(super) async fn run(member: &Arc<Member>, job: Job) -> Result<(), String> {
    let of = member.clone();
    let work = std::panic::AssertUnwindSafe(async move { carry_out(&of, job).await });
    let (task, result) = work.catch_unwind().remote_handle();
    member.clients.spawn(task);
    match result.await {
        Ok(done) => done.map_err(|error| format!("{error:#}")),
        Err(_) => Err("the backup panicked: this is a bug".to_owned()),
    }
}

async fn carry_out(member: &Member, job: Job) -> Result<()> {
    let (database, destination, keep, recent_ms) = match job {
        Job::Probe { destination } => {
            let name = format!(".quire-probe-{}-{:x}", member.id(), member.env().random.next_u64());
            return archive::probe(&Place::parse(&destination).await?, &name).await;
        }
        Job::Backup { database, destination, keep, recent_ms } => {
            (database, destination, keep, recent_ms)
        }
    };
    let _one_at_a_time = member.backup_permit.acquire().await?;
    // The backups contain every write that was acknowledged before this moment.
    member.check_level(Freshness::default()).await?;
    let archive = Place::parse(&destination).await?;
    let names = match database.as_str() {
        ALL => {
            member.catalog().all().iter().map(|it| it.name()).filter(|it| !it.is_hidden()).collect()
        }
        name => vec![DatabaseName::new(name)?],
    };
    let (mut first, mut failed) = (None, 0);
    for name in names {
        // A database may be dropped while the others are copied.
        if database == ALL && member.catalog().by_name(&name).is_none() {
            continue;
        }
        let made = back_up(member, &name, &archive, keep, Duration::from_millis(recent_ms)).await;
        if let Err(error) = made {
            first.get_or_insert(error.context(format!("database {name}")));
            failed += 1;
        }
    }
    match first {
        None => Ok(()),
        Some(first) if failed == 1 => Err(first),
        Some(first) => bail!("{failed} databases failed, first {first:#}"),
    }
}

async fn back_up(
    member: &Member,
    name: &DatabaseName,
    archive: &Place,
    keep: u64,
    recent: Duration,
) -> Result<()> {
    let now = member.env().clock.unix();
    if !recent.is_zero() {
        let is_recent = |backup: &archive::Backup| {
            (UNIX_EPOCH + now).duration_since(backup.taken).is_ok_and(|age| age < recent)
        };
        if archive::backups(archive, name).await?.iter().any(is_recent) {
            return Ok(());
        }
    }
    let store = member.catalog().by_name(name).context("it does not exist")?;
    let snapshot = store.snapshot_applied()?;
    let point = snapshot.point();
    if point.page_count == 0 {
        // A client's Open may have created this empty database after a drop by mistake. Backups of
        // it would push the useful ones out.
        return Ok(());
    }
    let mut header = header_of(&snapshot, name, now);
    let (file, bytes) = archive::add(archive, &mut header, pieces(snapshot), Some(keep)).await?;
    tracing::info!(database = %name, version = point.version, %file, bytes, "made a backup");
    Ok(())
}

pub(crate) fn header_of(snapshot: &Snapshot, name: &DatabaseName, now: Duration) -> Header {
    let (point, page_size) = (snapshot.point(), snapshot.store().page_size());
    let size = (u32::try_from(page_size).unwrap_or(0), point.page_count);
    Header::new(name.as_str(), now, point.version, size, point.digest)
}

pub(crate) fn pieces(snapshot: Snapshot) -> impl Stream<Item = Result<Bytes>> {
    let (pages, page_size) = (snapshot.point().page_count, snapshot.store().page_size());
    let (snapshot, step) = (Arc::new(snapshot), limits::PART_BYTES_MAX / page_size);
    futures::stream::iter((1..=pages).step_by(step)).then(move |first| {
        let count = (pages - first + 1).min(u32::try_from(step).unwrap_or(1));
        let snapshot = snapshot.clone();
        async move { Ok(blocking(move || Ok(snapshot.read_pages(first, count))).await??.into()) }
    })
}
