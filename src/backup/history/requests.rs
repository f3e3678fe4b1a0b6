//! On the leader: what an operator asks of archives and encryption.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::status::{self, Status};
use super::watch::ANSWER_MAX;
use crate::backup::schedule::{check_destination, test_destination};
use crate::member::archives::{self, Archive};
use crate::member::{ArchiveState, Failure, Member};
use crate::raft::calls::CallError;
use crate::raft::messages::Inquiry;
use quire_backup::encryption::Recipients;
use quire_backup::history::{Directory, Summary, check_mark, directory_of, mark, summarize};
use quire_backup::owner::cluster_name;
use quire_backup::{Place, destination};
use quire_base::{DatabaseName, NodeId, limits};

/// Longest wait for an archiver.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// The time that an archive keeps, in seconds: from one to that of a hundred years.
const KEEP: std::ops::RangeInclusive<u64> = 1..=36_500 * 86_400;
const KEEP_DEFAULT_MS: u64 = 30 * 86_400_000;

/// Pause between two looks at the archivers.
const LOOK: Duration = Duration::from_millis(20);

fn refuse<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Refused(why.into()))
}

async fn listed(member: &Arc<Member>) -> Result<Vec<Archive>, Failure> {
    member.confirm_by_quorum().await?;
    archives::follow_catalog(member).await
}

/// Returns the archives of the databases that have or last had this name. Fails if there is none.
async fn named(member: &Arc<Member>, name: &DatabaseName) -> Result<Vec<Archive>, Failure> {
    let mut all = listed(member).await?;
    all.retain(|it| it.database == name.as_str());
    if all.is_empty() {
        refuse(format!(
            "{name} has no archive now: see `quire archive on`. `quire history` and `restore` read \
             an earlier one if you name the place"
        ))
    } else {
        Ok(all)
    }
}

/// Returns the other members that do not say that they know archives, with the reason.
async fn doubtful_members(member: &Member) -> Vec<(NodeId, CallError)> {
    let mut found = Vec::new();
    for other in member.core().view().members.into_iter().filter(|it| it.id != member.id()) {
        let asked =
            member.network().inquire(other.id, &other.address, Inquiry::Archive, ANSWER_MAX);
        found.extend(asked.await.err().map(|error| (other.id, error)));
    }
    found
}

/// Without `keep_seconds`, an archive that is on keeps its time. Returns a warning if a member runs
/// an earlier version.
pub(crate) async fn turn_on(
    member: &Arc<Member>,
    name: &DatabaseName,
    to: &str,
    keep_seconds: Option<u64>,
) -> Result<Option<String>, Failure> {
    check_destination(to)?;
    if keep_seconds.is_some_and(|seconds| !KEEP.contains(&seconds)) {
        return refuse("an archive keeps from one second to 100 years");
    }
    let (id, mut to) = (member.existing(name).await?.id(), destination::plain(to));
    test_destination(member, &to).await?;
    let all = listed(member).await?;
    let same =
        destination::find_same(&to, all.iter().map(|it| it.destination.clone()).collect()).await;
    if let Some((known, _)) = all.iter().zip(same).find(|(_, is_same)| *is_same) {
        to.clone_from(&known.destination);
    }
    match all.iter().find(|it| it.id == id) {
        Some(own) if own.destination != to => {
            return refuse(format!(
                "{name} is archived to {}: turn that off first",
                own.destination
            ));
        }
        None if all.len() >= limits::ARCHIVES_MAX => return refuse("there are too many archives"),
        own => {
            let marked = async { mark(&Place::parse(&to).await?).await };
            if marked.await.or_else(|error| refuse(format!("{error:#}")))? {
                archives::begin_again(member, &to).await?;
            }
            let keep_ms = keep_seconds.map(|seconds| seconds * 1000).or(own.map(|it| it.keep_ms));
            archives::add(member, (id, name.as_str()), &to, keep_ms.unwrap_or(KEEP_DEFAULT_MS))
                .await?;
        }
    }
    let earlier = doubtful_members(member)
        .await
        .into_iter()
        .find(|(_, why)| matches!(why, CallError::Refused(_)));
    Ok(earlier.map(|(id, _)| {
        format!("node {id} runs an earlier version of quire: while it leads, the archive waits for its upgrade")
    }))
}

/// The files stay. Returns a warning if they may lack the last commits.
pub(crate) async fn turn_off(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<Option<String>, Failure> {
    let all = named(member, name).await?;
    let flushed = flush_all(member, &all).await;
    for archive in &all {
        archives::remove(member, archive).await?;
    }
    archives::follow_catalog(member).await?;
    // The next `turn_on` must find no file that is newer than itself.
    let stopped = async {
        while all.iter().any(|archive| running(member, archive).is_some()) {
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    };
    // The end of the term stops them too.
    let _ = while_leading(member, stopped).await;
    Ok(flushed.err().map(|why| format!("the archive may lack the last commits: {why}")))
}

/// Waits until the archive has all acknowledged commits, and knows that there are no others.
/// Returns its destinations, the newest last.
pub(crate) async fn flush(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<Vec<String>, Failure> {
    let all = named(member, name).await?;
    flush_all(member, &all).await?;
    let mut destinations: Vec<String> = all.into_iter().map(|it| it.destination).collect();
    destinations.dedup();
    Ok(destinations)
}

/// Before a drop or a replacement: waits until the database's archive has a backup. Without one,
/// its commits in the log could never be restored.
pub(crate) async fn wait_for_backup(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<(), Failure> {
    let Some(id) = member.catalog().by_name(name).map(|store| store.id()) else { return Ok(()) };
    let all = archives::follow_catalog(member).await?;
    let Some(archive) = all.iter().find(|it| it.id == id) else { return Ok(()) };
    let begun = async {
        while state_of(member, archive).await?.borrow().version.is_none() {
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    };
    match while_leading(member, begun).await? {
        Some(()) => Ok(()),
        None => refuse(format!(
            "the archive may have no backup of {name} yet: see `quire archive status`, and try again \
             or turn it off"
        )),
    }
}

fn running(member: &Member, archive: &Archive) -> Option<Arc<watch::Sender<ArchiveState>>> {
    member.archiving().states.lock().get(&(archive.id, archive.destination.clone())).cloned()
}

/// Waits until this leader runs the archiver of `archive`. Returns its state.
async fn state_of(
    member: &Member,
    archive: &Archive,
) -> Result<Arc<watch::Sender<ArchiveState>>, Failure> {
    loop {
        member.leading_term()?;
        let state = running(member, archive);
        let is_current = |it: &ArchiveState| {
            (quire_base::millis(it.keep), it.since, &it.database)
                == (archive.keep_ms, archive.since, &archive.database)
        };
        if let Some(state) = state.filter(|it| is_current(&it.borrow())) {
            return Ok(state);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Runs `work` while this node leads, at most for [`WAIT_MAX`]. `None` if that time has passed.
async fn while_leading(
    member: &Member,
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<Option<()>, Failure> {
    let (term, mut leadership) = (member.leading_term()?, member.watch_leadership());
    tokio::select! {
        biased;
        _ = leadership.wait_for(|now| now.open_term != Some(term)) => Err(Failure::NotLeader),
        done = tokio::time::timeout(WAIT_MAX, work) => done.ok().transpose(),
    }
}

async fn flush_all(member: &Member, all: &[Archive]) -> Result<(), Failure> {
    let mut error = None;
    let flush = async {
        for archive in all {
            let (state, mut asked) = (state_of(member, archive).await?, 0);
            state.send_modify(|state| (state.asked, asked) = (state.asked + 1, state.asked + 1));
            let mut changes = state.subscribe();
            let is_answered = changes.wait_for(|state| {
                error.clone_from(&state.error);
                state.answered >= asked
            });
            drop(is_answered.await);
        }
        Ok(())
    };
    match while_leading(member, flush).await? {
        Some(()) => Ok(()),
        None => refuse(format!(
            "the archive cannot be brought up to date: {}",
            error.as_deref().unwrap_or("its destination is slow or away")
        )),
    }
}

pub(crate) async fn statuses(member: &Arc<Member>) -> Result<Vec<Status>, Failure> {
    let all = listed(member).await?;
    let started = async {
        for archive in &all {
            state_of(member, archive).await?;
        }
        Ok(())
    };
    while_leading(member, started).await?;
    let mut found = status::all(member);
    found.retain(|it| {
        all.iter().any(|row| (&row.database, &row.destination) == (&it.database, &it.destination))
    });
    Ok(found)
}

/// Describes the archives that this cluster has of the name.
pub(crate) async fn summary(member: &Arc<Member>, name: &DatabaseName) -> Result<Summary, Failure> {
    let (all, cluster) =
        (named(member, name).await?, cluster_name(member.network().cluster()).unwrap_or_default());
    let read = async {
        let mut lines = Vec::new();
        for Archive { id, destination, .. } in &all {
            let place = Place::parse(destination).await?;
            let found = Directory::list(directory_of(&place, &cluster, *id)).await?.lines();
            if found.is_empty() {
                check_mark(&place).await?;
            }
            lines.extend(found);
        }
        summarize(&lines).await
    };
    read.await.or_else(|error| refuse(format!("{error:#}")))
}

/// Sets the public keys of all schedules and archives. No keys turn encryption off.
pub(crate) async fn encrypt(member: &Arc<Member>, keys: &[String]) -> Result<(), Failure> {
    Recipients::parse(keys).or_else(|error| refuse(error.to_string()))?;
    member.confirm_by_quorum().await?;
    // As the leader, an earlier build would write plain backups.
    match doubtful_members(member).await.first().filter(|_| !keys.is_empty()) {
        Some((id, CallError::Refused(_))) => {
            refuse(format!("node {id} runs an earlier version of quire: upgrade all members first"))
        }
        Some((id, _)) => {
            refuse(format!("node {id} does not answer, and may run an earlier version of quire"))
        }
        None => archives::set_recipients(member, keys).await,
    }
}
